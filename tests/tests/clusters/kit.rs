//! Other tests rely on the kit to find lost and doubled writes. These tests plant such faults behind the back of its clients.

use std::panic::{AssertUnwindSafe, catch_unwind};

use ringslot_tests::cluster::Cluster;
use ringslot_tests::counters::Counters;
use ringslot_tests::history::{History, KEYS};
use ringslot_tests::nodes::my_id;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Answer, Request, Router, slot_of};
use ringslot_tests::server::Setup;
use ringslot_tests::values::args;

fn two_shards() -> Cluster {
    Cluster::join(vec![Setup::subject(1); 2])
}

fn say(cluster: &Cluster, line: &str) -> Value {
    Router::to(&cluster.ports()).call(Request::of(args(line))).success().expect(line)
}

/// Returns the message with which a check panics.
fn complaint(check: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(check)).expect_err("the check fails").downcast().expect("a message")
}

#[test]
fn a_history_finds_a_lost_write_and_a_doubled_one() {
    let cluster = two_shards();
    let history = History::of(&cluster.servers);
    history.write_during(|| {});
    history.assert_holds();
    for key in KEYS {
        let value = say(&cluster, &format!("GET {key}")).text();
        let last = value.split_inclusive(',').next_back().expect("the key has tokens");
        let (shorter, longer) = (&value[..value.len() - last.len()], &format!("{value}{last}")[..]);
        for (planted, finding) in [(shorter, "a write is lost"), (longer, "a write has run twice")] {
            say(&cluster, &format!("SET {key} {planted}"));
            let complaint = complaint(|| history.assert_holds());
            assert!(complaint.contains(finding) && complaint.contains(key), "{complaint}");
        }
        say(&cluster, &format!("SET {key} {value}"));
    }
}

#[test]
fn counters_find_a_lost_write_and_a_doubled_one() {
    let cluster = two_shards();
    for (key, fault) in [("a", "DECR"), ("b", "INCR")] {
        let mut counters = Counters::new(cluster.ports()[0], [key.to_owned()]);
        counters.count_up(0..1);
        say(&cluster, &format!("{fault} {key}"));
        assert!(complaint(|| counters.count_up(0..1)).contains("a write is lost or done twice"));
    }
}

#[test]
fn a_router_follows_ask_and_repeats_no_command_that_may_have_run() {
    let mut cluster = two_shards();
    let [mut source, mut target] = [0, 1].map(|node| cluster.servers[node].client());
    let (slot, ids) = (slot_of(b"b").to_string(), [&mut source, &mut target].map(my_id));
    target.call(&["CLUSTER", "SETSLOT", &slot, "IMPORTING", &ids[0]]).ok();
    source.call(&["CLUSTER", "SETSLOT", &slot, "MIGRATING", &ids[1]]).ok();
    let (mut router, increment) = (Router::to(&cluster.ports()), || Request::of(args("INCR b")));
    assert_eq!(router.call(increment()).success(), Ok(Value::Integer(1)));
    assert_eq!(router.home_of("b"), cluster.ports()[0], "ASK holds for one command");
    assert_eq!(target.call(&["DBSIZE"]).integer(), 1);

    drop(cluster.servers.remove(0));
    assert!(matches!(router.call(increment()), Answer::Unknown(_)));
}
