//! The queries of dashboards on time series, across cores and shards: groups, rights, and readers that wait.

use super::time_series::{call, check, flat};
use ringslot_tests::client::Client;
use ringslot_tests::nodes::join_halves;
use ringslot_tests::replicas::info;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::wait;
use std::time::Duration;

const HOSTS: usize = 60;

fn node() -> Setup {
    Setup::subject(4).with("min-active-cores", "all")
}

fn two_shards() -> [Server; 2] {
    let servers = [(); 2].map(|()| node().cluster().start());
    join_halves(&servers[0], &servers[1]);
    servers
}

/// Sends lines to both shards, of which one has each key.
fn write(servers: &[Server], lines: &[String]) {
    let commands = Vec::from_iter(lines.iter().map(|line| args(line)));
    let replies = servers.iter().flat_map(|server| server.client().pipeline(&commands));
    assert_eq!(replies.filter(|reply| !reply.is_error()).count(), lines.len());
}

/// Returns the value of a host at a time, if it has one.
fn sample(host: usize, time: usize) -> Option<f64> {
    let value = if (host + time).is_multiple_of(11) { f64::NAN } else { (host * time % 17) as f64 / 4.0 };
    time.is_multiple_of(1 + host % 7).then_some(value)
}

fn reduce(reducer: &str, all: &[f64]) -> f64 {
    let numbers = Vec::from_iter(all.iter().copied().filter(|value| !value.is_nan()));
    let (count, sum) = (numbers.len() as f64, numbers.iter().sum::<f64>());
    let squares: f64 = numbers.iter().map(|value| (value - sum / count).powi(2)).sum();
    let [min, max] = [f64::min, f64::max].map(|pick| numbers.iter().copied().fold(f64::NAN, pick));
    match reducer {
        "count" => count,
        "countall" => all.len() as f64,
        "countnan" => all.len() as f64 - count,
        _ if numbers.is_empty() => f64::NAN,
        "sum" => sum,
        "avg" => sum / count,
        "min" => min,
        "max" => max,
        "range" => max - min,
        "var.p" => squares / count,
        "var.s" => squares / (count - 1.0).max(1.0),
        _ => reduce(&reducer.replace("std", "var"), all).sqrt(),
    }
}

#[test]
fn every_reducer_joins_the_series_of_all_cores_and_shards() {
    let servers = two_shards();
    let add = |host, time| {
        Some(format!("TS.ADD h{host} {time} {} LABELS app shop zone {}", sample(host, time)?, host % 3))
    };
    write(&servers, &Vec::from_iter((0..HOSTS * 40).filter_map(|at| add(at % HOSTS, at / HOSTS))));
    let reducers = "sum avg min max range count countall countnan var.p var.s std.p std.s".split(' ');
    for (at, reducer) in reducers.enumerate() {
        let (command, times) = match at % 3 {
            0 => ("TS.MREVRANGE - + 0 COUNT 9", Vec::from_iter((31..40).rev())),
            _ => ("TS.MRANGE - +", Vec::from_iter(0..40)),
        };
        let line = format!("{command} FILTER app=shop GROUPBY zone REDUCE {reducer}");
        let reply = call(&mut servers[at % 2].client(), &line);
        assert_eq!(reply.items().len(), 3, "{line}");
        for (zone, group) in reply.items().iter().enumerate() {
            assert_eq!(group.items()[2].items().len(), times.len(), "{line}");
            for (row, &time) in group.items()[2].items().iter().zip(&times) {
                let values = Vec::from_iter((zone..HOSTS).step_by(3).filter_map(|host| sample(host, time)));
                let (value, expected) =
                    (row.items()[1].text().parse::<f64>().expect("a number"), reduce(reducer, &values));
                let is_right = (value - expected).abs() < 1e-12 || value.is_nan() && expected.is_nan();
                assert!(
                    is_right && row.items()[0].integer() == time as i64,
                    "{line}: {} for {expected}",
                    flat(row)
                );
            }
        }
    }
}

#[test]
fn lists_leave_out_the_series_that_a_user_may_not_read() {
    let servers = two_shards();
    let create = |at: usize| {
        let (tenant, more) = if at < 4 { ("north", "") } else { ("south", " floor 0") };
        format!(
            "TS.CREATE {tenant}:{at} LABELS kind heat room {}{more}",
            if at < 4 { "hall" } else { "cellar" }
        )
    };
    write(&servers, &Vec::from_iter((0..HOSTS).map(create)));
    for mut client in servers.iter().map(Server::client) {
        check(&mut client, "TS.QUERYLABELS LABELS", "[floor kind room]");
        call(&mut client, "ACL SETUSER north on nopass ~north:* +@all").ok();
        call(&mut client, "AUTH north any").ok();
        check(&mut client, "TS.QUERYLABELS LABELS", "[kind room]");
        check(&mut client, "TS.QUERYLABELS VALUES kind", "[heat]");
        check(&mut client, "TS.QUERYLABELS VALUES room FILTER kind=heat", "[hall]");
        check(&mut client, "TS.QUERYINDEX kind=heat", "[north:0 north:1 north:2 north:3]");
        let refusal = call(&mut client, "TS.MRANGE - + FILTER kind=heat GROUPBY kind REDUCE sum").text();
        assert!(refusal.starts_with("NOPERM"), "{refusal}");
    }
}

#[test]
fn the_timeout_of_a_reader_runs_no_other_reader_of_its_series() {
    const READERS: usize = 20;
    let server = node().start();
    let mut client = server.client();
    call(&mut client, "TS.ADD k 1 1");
    let mut readers: Vec<Client> = (0..READERS).map(|_| server.client()).collect();
    readers
        .iter_mut()
        .for_each(|reader| reader.send(&args("TS.READ k - BLOCK 0 2")).expect("the server listens"));
    wait::until_ok("the waits", Duration::from_secs(60), || {
        let blocked = info(&mut client, "clients", "blocked_clients");
        (blocked == READERS.to_string()).then_some(()).ok_or(blocked)
    });
    call(&mut client, "CONFIG RESETSTAT").ok();
    (0..8).for_each(|_| check(&mut server.client(), "TS.READ k - BLOCK 1 2", "[[1 1]]"));
    let looks: usize = info(&mut client, "stats", "keyspace_hits").parse().expect("a number");
    assert!((8..=16).contains(&looks), "{looks} looks at the key");
    call(&mut client, "TS.ADD k 2 2");
    for reader in &mut readers {
        assert_eq!(flat(&reader.try_read().expect("a reply")), "[[1 1] [2 2]]");
    }
}
