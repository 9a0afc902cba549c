//! `maxmemory` on many cores, while they park and wake, and while slots are locked.

use crate::harness::{Node, key_of};
use node::{Core, Elsewhere};
use state::statistics::WaitReason;

/// Returns a node into which more was written than fits.
fn full_cache(cores: u8) -> Node {
    let limit = ["--cluster-enabled", "no", "--maxmemory", "6mb", "--maxmemory-policy", "allkeys-lru"];
    let mut node = Node::started_with(cores, None, &limit);
    node.shares_memory = true;
    for n in 0..800 {
        assert_eq!(node.say(0, &[b"SET", format!("key:{n}").as_bytes(), &[b'v'; 8_000]]), "+OK");
        // The shell wakes the cores that have to evict.
        for core in 0..cores {
            for other in slot::ones(node.cores[usize::from(core)].take_need_of_others()) {
                node.turn(other, |_| ());
            }
        }
    }
    node
}

fn keys(node: &Node) -> usize {
    node.cores.iter().map(Core::keys).sum()
}

#[test]
fn a_small_cache_holds_as_many_keys_on_many_cores() {
    let [one, many] = [1, 16].map(|cores| keys(&full_cache(cores)));
    assert!((500..700).contains(&one) && one.abs_diff(many) < one / 20, "{one} and {many}");
}

#[test]
fn slices_that_move_change_no_count_and_evict_no_key() {
    let mut node = full_cache(8);
    let counts = |node: &Node| node.cores.iter().map(Core::counted_memory).collect::<Vec<_>>();
    let before = (keys(&node), counts(&node));
    for active in [1, 8, 3, 2] {
        node.turn(0, |core| core.set_wanted_cores(active));
        while node.step() {
            assert_eq!(counts(&node), before.1);
        }
        assert_eq!((node.cores[0].active_cores(), keys(&node)), (active, before.0));
    }
    assert_eq!(node.cores.iter().map(Core::used_memory).sum::<i64>(), before.1.iter().sum::<i64>());
}

#[test]
fn parked_cores_have_no_victims_and_are_not_woken() {
    let mut node = full_cache(4);
    node.turn(0, |core| core.set_wanted_cores(2));
    node.settle();
    node.shares_memory = false;
    for (core, has_victims, woken) in [(0, true, 0b10), (3, false, 0b11)] {
        node.cores[core].set_elsewhere(Elsewhere { used: 7 << 20, has_victims: true, merit: 1_000 });
        node.turn(core as u8, |_| ());
        let core = &mut node.cores[core];
        assert_eq!((core.merit_of_victims().is_some(), core.take_need_of_others()), (has_victims, woken));
    }
}

#[test]
fn a_core_does_not_evict_for_the_slices_that_it_has_just_sent_away() {
    let mut node = full_cache(2);
    node.turn(0, |core| core.set_wanted_cores(1));
    node.settle();
    let all = keys(&node);
    node.turn(0, |core| core.set_wanted_cores(2));
    while keys(&node) == all {
        assert!(node.step(), "the slice leaves");
    }
    let kept = keys(&node);
    node.shares_memory = false;
    let used = node.cores[1].counted_memory() + (1 << 20);
    node.cores[0].set_elsewhere(Elsewhere { used, has_victims: false, merit: 0 });
    node.turn(0, |_| ());
    assert_eq!(keys(&node), kept);
}

const MEGABYTE: usize = 1 << 20;

/// Returns a full cache of two cores. All keys that may go have the returned hash tag, which belongs to core 0.
fn cache_in_one_slot() -> (Node, String) {
    let limit = ["--cluster-enabled", "no", "--maxmemory", "20mb", "--maxmemory-policy", "volatile-lru"];
    let (mut node, tag) = (Node::started_with(2, None, &limit), format!("{{{}}}", key_of(0, "tag")));
    node.shares_memory = true;
    for n in 0..2_600 {
        let key = format!("{tag}{n}");
        assert_eq!(node.say(0, &[b"SET", key.as_bytes(), &[b'v'; 8_000], b"EX", b"1000"]), "+OK");
    }
    (node, tag)
}

/// Stores lasting values in turns of core 1 alone, until one gets no OK. Returns how many did, and the last reply.
fn store_on_core_1(node: &mut Node) -> (usize, String) {
    let replies = (0..20).map(|n| {
        let mut request = Vec::new();
        let key = key_of(1, &format!("lasting:{n}:"));
        commands::write_command(&mut request, [&b"SET"[..], key.as_bytes(), &vec![b'v'; MEGABYTE]]);
        node.receive(1, &request);
        node.turn(1, |_| ());
        node.text(1)
    });
    replies.enumerate().find(|(_, reply)| reply != "+OK\r\n").expect("the node has a limit")
}

fn used(node: &Node) -> usize {
    node.cores.iter().map(Core::counted_memory).sum::<i64>() as usize
}

#[test]
fn a_core_without_victims_takes_writes_and_then_waits_for_the_core_that_has_them() {
    let (mut node, _) = cache_in_one_slot();
    let (stored, reply) = store_on_core_1(&mut node);
    assert!((4..7).contains(&stored) && reply.is_empty(), "{stored} writes, then {reply:?}");
    assert_eq!(node.cores[1].take_need_of_others(), 0b01);
    assert_eq!(node.exchange(3, &format!("EXISTS {}\r\n", key_of(1, "lasting:0:"))), ":1\r\n");

    node.cores[0].take_need_of_others();
    node.turn(0, |_| ());
    assert_eq!(node.cores[0].take_need_of_others(), 0b10);
    node.settle();
    assert_eq!(node.text(1), "+OK\r\n");
    // The write that has waited wakes core 0 again.
    assert_eq!(node.cores[1].take_need_of_others(), 0b01);
    node.settle();
    assert!(used(&node) <= 20 * MEGABYTE, "{} bytes", used(&node));
    assert!(node.cores[1].facts().totals.waits.of(WaitReason::Eviction) > 0);
}

#[test]
fn writes_do_not_wait_for_ever_for_a_core_that_evicts_nothing() {
    let (mut node, _) = cache_in_one_slot();
    assert_eq!(store_on_core_1(&mut node).1, "");
    node.pass_ms(2_000);
    node.tick(1);
    assert!(node.text(1).starts_with("-OOM"));
    node.settle();
    assert_eq!(node.say(1, &[b"SET", key_of(1, "later").as_bytes(), b"v"]), "+OK");
}

/// At the end of each turn of core 0, the slot is lent, or locked for a command of that core.
#[test]
fn a_slot_that_is_always_locked_loses_keys_and_no_write_is_refused() {
    for runner in [0, 1] {
        let (mut node, tag) = cache_in_one_slot();
        let (other, value) = (key_of(1, "other"), [b'v'; 100_000]);
        let mut clients = [(); 4].map(|()| (node.connect(runner), 0));
        let mut replies = 0;
        for n in 0..2_000 {
            for (client, awaited) in &mut clients {
                let got = node.text(*client);
                assert!(!got.contains('-'), "{got}");
                (*awaited, replies) =
                    (*awaited - got.matches("*2").count(), replies + got.matches("*2").count());
                if *awaited == 0 {
                    let key = format!("{tag}{client}:{n}");
                    let victim: &[&[u8]] = &[b"SET", key.as_bytes(), &value, b"EX", b"1000"];
                    node.send(*client, &[&[b"MULTI"], victim, &[b"INCR", other.as_bytes()], &[b"EXEC"]]);
                    *awaited = 1;
                }
            }
            node.step();
            assert!(used(&node) < 26 * MEGABYTE, "{} bytes", used(&node));
        }
        assert!(replies > 400, "{replies} transactions of core {runner}");
    }
}

#[test]
fn no_write_is_refused_while_the_victims_move_to_a_core_that_wakes() {
    let limit = ["--cluster-enabled", "no", "--maxmemory", "6mb", "--maxmemory-policy", "allkeys-lru"];
    let (mut node, tag) = (Node::started_with(2, None, &limit), format!("{{{}}}", key_of(1, "tag")));
    node.shares_memory = true;
    node.turn(0, |core| core.set_wanted_cores(1));
    node.settle();
    for n in 0..800 {
        assert_eq!(node.say(0, &[b"SET", format!("{tag}{n}").as_bytes(), &[b'v'; 8_000]]), "+OK");
    }
    node.turn(0, |core| core.set_wanted_cores(2));
    while node.cores[0].keys() > 0 {
        assert!(node.step(), "the slice leaves");
    }
    // The other core has not told of its victims yet, while the node outgrows the leeway.
    node.shares_memory = false;
    for more in [1, 6] {
        let used = node.cores[1].counted_memory() + more * MEGABYTE as i64;
        node.cores[0].set_elsewhere(Elsewhere { used, has_victims: false, merit: 0 });
        node.turn(0, |_| ());
    }
    assert_eq!(node.exchange(0, &format!("SET {} v\r\n", key_of(0, "small"))), "");
    node.shares_memory = true;
    node.settle();
    assert_eq!(node.text(0), "+OK\r\n");
}

#[test]
fn no_write_waits_for_bytes_that_another_core_does_not_take_for_too_many() {
    let (mut node, _) = cache_in_one_slot();
    node.shares_memory = false;
    let tell_of = |node: &mut Node, used: usize| {
        node.cores[1].set_elsewhere(Elsewhere { used: used as i64, has_victims: true, merit: 0 });
        node.turn(1, |_| ());
    };
    // Core 1 has seen the node a little above a lower limit, and then at the present one.
    let with_limit = |limit: &str| {
        let mut config = config::Config::default();
        let directives = [("maxmemory", limit), ("maxmemory-policy", "volatile-lru")];
        config.set(&directives, config::SetContext::default()).expect("good values");
        std::sync::Arc::new(config)
    };
    tell_of(&mut node, 11 * MEGABYTE);
    node.configure(1, &with_limit("10mb"));
    tell_of(&mut node, 20 * MEGABYTE + 1_000);
    node.configure(1, &with_limit("20mb"));
    assert_eq!(node.exchange(1, &format!("SET {} v\r\n", key_of(1, "small"))), "+OK\r\n");
}
