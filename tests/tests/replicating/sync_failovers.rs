//! Failovers of real processes in network namespaces, with sync commit and without. `make test-failovers` runs more of them.

use ringslot_tests::failovers::queue::{self, Victim, WORKERS};
use ringslot_tests::failovers::{balanced, firewall, run};
use ringslot_tests::namespaces::in_own_network;
use ringslot_tests::program::Program;

/// Returns the number in a variable of the environment, or else the default.
fn number(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn with_sync_commit_no_acknowledged_write_is_lost_and_no_read_is_stale() {
    in_own_network(|| {
        run(true, number("RINGSLOT_FAILOVERS", 5), number("RINGSLOT_SEED", 1) as u64, |verdict| {
            assert_eq!(verdict.findings().take(10).collect::<Vec<_>>(), [""; 0]);
            assert!(verdict.acknowledged > 0 && verdict.reads > 0 && verdict.unknown > 0, "{verdict:?}");
        });
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn without_sync_commit_the_same_run_loses_writes() {
    in_own_network(|| {
        run(false, number("RINGSLOT_FAILOVERS", 3), number("RINGSLOT_SEED", 1) as u64, |verdict| {
            assert!(!verdict.lost.is_empty(), "{verdict:?}");
        });
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn behind_a_balancer_one_shard_loses_no_acknowledged_write() {
    in_own_network(|| {
        balanced::run(number("RINGSLOT_FAILOVERS", 5), number("RINGSLOT_SEED", 1) as u64, |verdict| {
            assert_eq!(verdict.findings().take(10).collect::<Vec<_>>(), [""; 0]);
            assert!(verdict.acknowledged > 0 && verdict.reads > 0 && verdict.unknown > 0, "{verdict:?}");
        });
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_firewall_that_resets_all_links_loses_no_write_within_the_node_timeout() {
    in_own_network(firewall::reset_all_links);
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_killed_primary_is_replaced_within_the_node_timeout() {
    in_own_network(firewall::kill_the_primary);
}

#[test]
#[ignore = "needs Valkey: make test-all"]
fn a_crash_doubles_no_job_of_brpop_and_loses_at_most_one_of_each_worker() {
    let crashes = number("RINGSLOT_FAILOVERS", 1).div_ceil(10);
    let lease_ms = std::env::var("RINGSLOT_LEASE").unwrap_or("500".to_owned());
    for (victim, workers) in [(Victim::Replica, WORKERS / 3), (Victim::Primary, WORKERS)] {
        for program in [Program::subject(), Program::peer("valkey")] {
            let costs: Vec<_> = (0..crashes).map(|_| queue::crash(&program, victim, &lease_ms)).collect();
            let (lost, doubled) = costs.iter().fold((0, 0), |sum, it| (sum.0 + it.lost, sum.1 + it.doubled));
            print!("{program}, {crashes} crashes of a {victim:?}: {lost} jobs lost, {doubled} doubled");
            if program.is_subject {
                let mut held: Vec<_> = costs.iter().map(|cost| cost.held.as_millis()).collect();
                held.sort_unstable();
                print!(", clients held for {held:?} ms");
                assert!(costs.iter().all(|cost| cost.doubled == 0 && cost.lost <= workers), "{costs:?}");
            }
            println!();
        }
    }
}
