//! Failovers of real processes in network namespaces, with sync commit and without. `make test-failovers` runs more of them.

use ringslot_tests::failovers::{balanced, firewall, run};
use ringslot_tests::namespaces::in_own_network;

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
