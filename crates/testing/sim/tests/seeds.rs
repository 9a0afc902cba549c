//! Runs a small fixed set of seeds in every test run, in chunks that run side by side. `make sim` runs more seeds.

use sim::Failure;
use sim::fleet::{self, Pairs, Plot, SYNC_CANARIES, Summary, SyncRun};
use sim::world::{COMPRESSING, CROSSINGS, Way};
use state::statistics::WaitReason;

/// How long a cluster runs here, and a node with a failing disk; seconds of simulated time.
const CLUSTER_S: u64 = 120;
const DISK_S: u64 = 15;

/// Runs seeds, and returns their results. Panics if one fails.
fn run_all<T>(seeds: impl IntoIterator<Item = u64>, run: impl Fn(u64) -> Result<T, Failure>) -> Vec<T> {
    let run = |seed| run(seed).unwrap_or_else(|failure| panic!("seed {seed} fails: {}", failure.what));
    seeds.into_iter().map(run).collect()
}

/// Makes a module with a test for each chunk of seeds.
macro_rules! in_chunks {
    ($name:ident, $run:expr, $($(#[$about:meta])* $chunk:ident: $seeds:expr,)+) => {
        mod $name {
            use super::*;
            $(
                $(#[$about])*
                #[test]
                fn $chunk() {
                    $run($seeds);
                }
            )+
        }
    };
}

in_chunks!(
    a_nodes_cores_agree,
    |seeds| run_all(seeds, sim::run),
    from_0: 0..750,
    from_750: 750..1_500,
    from_1500: 1_500..2_250,
    from_2250: 2_250..3_000,
    /// Among them are a read that overtakes the end of a MIGRATE, half of an MSET in borrowed slots, and SORT without keys
    /// that another core has.
    known_seeds: [12_697, 151_530, 905_892, 2_124_157],
);

in_chunks!(
    cores_that_park_and_wake_agree,
    |seeds| run_all(seeds, sim::run_with_parking),
    from_0: 0..1_000,
    from_1000: 1_000..2_000,
);

in_chunks!(
    a_replica_has_the_rules_of_time_series,
    |seeds| run_all(seeds, sim::run_linked_keys),
    active_cores: 0..1_000,
    cores_that_park: (0..500).map(|seed| seed | sim::world::PARKING),
);

in_chunks!(
    a_library_has_one_set_of_variables,
    |seeds| run_all(seeds, sim::world::run_variables),
    active_cores: 0..100,
    cores_that_park: (0..150).map(|seed| seed | sim::world::PARKING),
);

mod with_every_value_compressed {
    use super::*;

    fn seeds(count: u64) -> impl Iterator<Item = u64> {
        (0..count).map(|seed| seed | COMPRESSING)
    }

    #[test]
    fn cores_agree() {
        run_all(seeds(600), sim::run);
        run_all(seeds(400), sim::run_with_parking);
    }

    #[test]
    fn a_cluster_survives_faults_and_moves() {
        run_all(seeds(2), |seed| fleet::run_shrunk(seed, 30));
        run_all(seeds(6), fleet::run_atomic_move);
    }

    #[test]
    fn documents_and_their_indexes_stay_as_they_are() {
        run_all(seeds(2), fleet::run_further_types);
        run_all(seeds(10), fleet::run_search);
    }

    #[test]
    fn files_have_every_write_and_jobs_make_progress() {
        run_all(seeds(4), fleet::run_kills);
        run_all(seeds(6), fleet::run_progress);
    }
}

#[test]
fn commands_that_wait_for_room_keep_their_order() {
    run_all(0..1000, sim::run_with_tight_budget);
}

#[test]
fn each_reason_to_wait_meets_each_way_across_cores() {
    let runs = run_all(0..80 * CROSSINGS, sim::run_crossing);
    let pairs = runs.iter().take(CROSSINGS as usize).map(|run| (run.reason, run.way));
    let has_met =
        |pair: &(WaitReason, Way)| runs.iter().any(|run| run.has_met && (run.reason, run.way) == *pair);
    let cannot_meet = [
        // These tours only flush or list keys. They neither publish, nor count for a turn's changes, nor wait for a key or for memory.
        (WaitReason::FullTurn, Way::Tour),
        (WaitReason::ClusterBus, Way::Tour),
        (WaitReason::Buffers, Way::Tour),
        (WaitReason::BusyKey, Way::Tour),
        // Here only scripts wait for the bus, and these are not divided.
        (WaitReason::ClusterBus, Way::Order),
        // A batch that travels needs nothing from a third core.
        (WaitReason::OtherCores, Way::Travel),
    ];
    let never_met: Vec<_> = pairs.filter(|pair| !has_met(pair) && !cannot_meet.contains(pair)).collect();
    assert_eq!(never_met, []);
}

#[test]
fn the_wait_for_a_slow_replica_meets_each_way_across_cores() {
    let runs = run_all(0..450, sim::world::run_throttled_crossing);
    for way in [Way::Travel, Way::Order, Way::Loan, Way::Tour, Way::AllKeys] {
        assert!(runs.iter().any(|run| run.has_met && run.way == way), "{way:?}");
    }
    run_all((0..150).map(|seed| seed | sim::world::PARKING), sim::world::run_throttled_crossing);
}

#[test]
fn clients_that_give_up_in_a_long_hold_make_way() {
    run_all(0..600, sim::run_with_long_hold);
}

#[test]
fn queries_find_what_a_scan_finds() {
    let runs = run_all(0..40, fleet::run_search);
    assert!(runs.iter().any(|run| run.starts_with_cores > 1 && run.promises_checked > 20), "{runs:#?}");
}

#[test]
fn a_cluster_finds_each_document_once() {
    // In seed 247 a node follows the ledger in the moment in which it becomes a replica.
    let runs = run_all((0..10).chain([247]), fleet::run_search_in_cluster);
    assert!(runs.iter().any(|run| run.moved > 0) && runs.iter().any(|run| run.failovers > 0), "{runs:#?}");
}

#[test]
fn a_full_cache_keeps_the_keys_in_use() {
    run_all(0..12, fleet::run_cache);
}

#[test]
fn a_full_cache_evicts_from_a_locked_slot() {
    run_all(0..12, fleet::run_locked_cache);
}

#[test]
fn writes_slow_down_for_a_slow_replica_and_not_for_a_frozen_one() {
    let runs = run_all(0..8, fleet::run_slow_replica);
    assert!(runs.iter().any(|run| run.starts_with_cores == 2), "{runs:#?}");
}

#[test]
fn no_core_sleeps_on_a_message_a_reply_or_a_push() {
    run_all(0..40, fleet::run_light_load);
}

#[test]
fn with_sync_commit_the_fsyncs_of_a_shard_overlap_and_serve_all_clients() {
    run_all(0..4, fleet::run_group_commit);
}

#[test]
fn a_busy_core_and_a_waiting_client_stop_nobody_on_other_cores() {
    run_all(0..200, sim::busy::run);
}

#[test]
fn clients_that_listen_are_told_of_pipelines_in_order() {
    // In the last seed, an invalidation comes for a cache whose commands are away while the core handles its connection.
    run_all((0..300).chain([5021]), sim::listeners::run);
}

#[test]
fn a_client_that_has_found_no_result_gets_the_message() {
    run_all((0..300).flat_map(|seed| [seed, seed | sim::world::PARKING]), sim::results::run);
}

#[test]
fn figures_count_each_key_once() {
    run_all((0..60).flat_map(|seed| [seed, seed | sim::world::PARKING]), sim::figures::run);
}

in_chunks!(
    a_crowd_on_the_same_keys_sees_no_write_in_part,
    |seeds| run_all(seeds, sim::crowd::run),
    from_0: 0..250,
    from_250: 250..500,
    /// These are about a loan that is logged too early, tours that let nobody else in, and a held write that overtakes a
    /// share.
    known_seeds: [8_215, 81_307, 506_672],
);

/// Fails unless these runs have had several cores, failing calls, snapshots, rewrites and confirmed writes.
fn assert_is_eventful(runs: &[Summary]) {
    let counts: [fn(&Summary) -> u64; 5] = [
        |run| run.starts_with_cores,
        |run| run.failed_calls,
        |run| run.snapshots,
        |run| run.rewrites,
        |run| run.promises_checked,
    ];
    assert!(counts.iter().all(|count| runs.iter().any(|run| count(run) > 0)), "{runs:#?}");
}

in_chunks!(
    clusters_survive_what_happens_to_them,
    |seeds| assert_is_eventful(&run_all(seeds, |seed| fleet::run(seed, CLUSTER_S))),
    from_40: 40..48,
    from_48: 48..56,
    from_56: 56..64,
    from_64: 64..72,
    from_72: (72..80).chain([0, 357]),
);

in_chunks!(
    a_node_starts_with_all_confirmed_writes_whatever_its_disk_does,
    |seeds| assert_is_eventful(&run_all(seeds, |seed| fleet::run_disk(seed, DISK_S))),
    from_0: 0..16,
    from_16: 16..32,
    from_32: 32..48,
    from_48: 48..64,
);

#[test]
fn a_full_sync_does_not_destroy_the_only_copy() {
    let runs = run_all(0..12, fleet::run_aside);
    assert!(runs.iter().all(|run| run.promises_checked > 0) && runs.iter().any(|run| run.faults > 0));
}

#[test]
fn a_node_with_an_aof_loses_no_acknowledged_write_when_it_is_killed() {
    assert!(run_all(0..16, fleet::run_kills).iter().all(|run| run.promises_checked > 0));
}

in_chunks!(
    each_background_job_ends_while_the_load_goes_on,
    |seeds| assert!(run_all(seeds, fleet::run_progress).iter().all(|run| run.acknowledged > 20)),
    from_0: 0..12,
    from_12: 12..24,
);

#[test]
fn a_cluster_with_shrunk_limits_survives_faults() {
    assert!(run_all(0..4, |seed| fleet::run_shrunk(seed, 30)).iter().all(|run| run.faults > 0));
}

#[test]
fn a_replica_of_another_server_is_stopped_before_a_write_that_it_does_not_know() {
    run_all(0..4, fleet::run_foreign_replica);
}

#[test]
fn a_replica_that_cannot_apply_a_command_neither_acknowledges_nor_takes_over() {
    run_all(0..12, fleet::run_impossible_command);
}

#[test]
fn slots_that_move_atomically_have_one_owner_with_all_keys() {
    let runs = run_all(0..16, fleet::run_atomic_move);
    let moved: u64 = runs.iter().map(|run| run.moved).sum();
    assert!((1..16).contains(&moved), "some moves succeed and some fail: {runs:?}");
}

/// These are about a replica with nothing but copies, a target that loses power in the pause, a replica that is forced to
/// take over as it changes its shard, a target that gives away all its slots, one that loses the slots again, two that draw an
/// epoch during the election of their replica, and one that meets its own epoch when it comes back.
#[test]
fn known_seeds_of_atomic_moves_pass() {
    run_all([34, 39, 312, 836, 90, 48, 469, 607], fleet::run_atomic_move);
}

#[test]
fn no_key_of_an_import_that_fails_is_seen_or_stays() {
    run_all(0..12, fleet::run_failed_import);
}

#[test]
fn a_cluster_with_a_secret_survives_faults_and_changes_of_the_secret() {
    let runs = run_all([0, 1, 1], |seed| fleet::run_secret(seed, 25));
    assert!(runs.iter().all(|run| run.faults > 0 && run.acknowledged > 0), "{runs:#?}");
    assert_eq!(runs[1], runs[2], "a seed replays its run, handshakes included");
}

#[test]
fn all_nodes_have_the_same_users_after_faults() {
    assert!(run_all(0..3, |seed| fleet::run_users(seed, 50)).iter().all(|run| run.faults > 0));
}

#[test]
fn all_nodes_have_the_same_directives_and_libraries_after_faults() {
    assert!(
        run_all([0, 1, 22], |seed| fleet::run_settings(seed, 50)).iter().any(|run| run.promises_checked > 0)
    );
}

#[test]
fn a_primary_that_was_cut_off_follows_a_successor_that_returns_a_minute_later() {
    // In the second seed, it restarts meanwhile.
    assert!(run_all([153, 21], |seed| fleet::run_settings(seed, 120)).iter().all(|run| run.acknowledged > 0));
}

#[test]
fn all_copies_of_documents_and_sketches_are_equal() {
    let runs = run_all(0..4, fleet::run_further_types);
    assert!(
        runs.iter().all(|run| run.acknowledged > 100) && runs.iter().any(|run| run.moved > 0),
        "{runs:#?}"
    );
}

#[test]
fn clusters_end_spread_and_then_change_no_role() {
    assert!(run_all(0..10, fleet::run_spreading).iter().any(|run| run.role_changes > 0));
}

#[test]
fn no_mishap_of_a_rollout_loses_a_last_copy() {
    assert!(run_all(0..16, fleet::run_rollout).iter().all(|run| run.acknowledged > 0));
}

#[test]
fn a_cluster_with_several_databases_survives_faults_and_moves() {
    let runs = run_all(0..4, |seed| fleet::run_databases(seed, 60));
    assert!(runs.iter().all(|run| run.faults > 0 && run.acknowledged > 0), "{runs:#?}");
    assert!(runs.iter().any(|run| run.moved > 0), "{runs:#?}");
}

#[test]
fn a_cluster_forms_itself_among_faults() {
    // In the last two seeds, a node crashes with an epoch that it could not save.
    let runs = run_all((0..6).chain([250, 316]), fleet::run_forming);
    assert!(runs.iter().all(|run| run.faults > 0 && run.acknowledged > 0));
}

#[test]
fn a_cluster_grows_among_faults() {
    // The first seed has no fault, the next four have a failover of a shard that grows, and the last has any faults.
    assert!(run_all(3..9, fleet::run_growing).iter().all(|run| run.acknowledged > 0));
}

#[test]
fn a_shard_grows_on_if_its_primary_dies_as_its_first_replica_joins() {
    // In the second seed, the primary has forgotten that replica, and tells it nothing.
    run_all([92, 70077], fleet::run_growing);
}

#[test]
fn a_seed_replays_a_run_exactly() {
    let run = || (run_all(1..3, |seed| fleet::run(seed, 30)), run_all(1..3, |seed| fleet::run_disk(seed, 5)));
    assert_eq!(run(), run());
}

in_chunks!(
    a_replica_leads_with_all_data_when_its_primary_dies_during_a_load,
    |seeds| run_all(seeds, fleet::run_load),
    from_0: 0..10,
    from_10: 10..20,
);

#[test]
fn a_replica_leads_with_its_old_data_when_it_cannot_read_the_new() {
    run_all(0..10, fleet::run_damaged_load);
}

#[test]
fn a_primary_whose_address_answers_under_another_name_is_replaced() {
    run_all(0..10, fleet::run_lost_disk);
}

#[test]
fn the_successor_of_a_target_has_every_slot_whose_move_was_acknowledged() {
    run_all(0..6, fleet::run_lost_target);
}

#[test]
fn a_primary_keeps_no_keys_of_slots_that_it_has_lost_before_its_load() {
    run_all(0..4, fleet::run_lost_slots);
}

#[test]
fn each_report_is_true_for_the_next_command() {
    run_all(0..4, fleet::run_reports);
}

#[test]
fn a_primary_whose_bus_stands_still_acknowledges_nothing_beside_its_successor() {
    run_all(0..4, fleet::run_standstill);
}

#[test]
fn of_two_replicas_that_stand_at_once_only_one_wins_an_epoch() {
    assert!(run_all(0..10, fleet::run_rivals).iter().all(|run| run.failovers > 0));
}

in_chunks!(
    with_sync_commit_each_history_is_linearizable,
    |seeds| assert!(run_all(seeds, |seed| SyncRun::default().run(seed)).iter().all(|run| run.acknowledged > 0)),
    from_0: 0..4,
    from_4: 4..8,
);

in_chunks!(
    small_clusters_fail_over,
    |seeds| assert!(run_all(seeds, fleet::run_small).iter().any(|run| run.failovers > 0)),
    from_0: 0..10,
    from_10: 10..20,
);

#[test]
fn with_default_settings_failovers_are_quick_and_lose_only_what_they_may() {
    // In the last seed, the replicas lose their links while the disk of their primary is full.
    let runs = run_all((0..8).chain([274]), fleet::run_failovers);
    assert!(runs.iter().any(|run| run.failovers > 0 && run.lost > 0), "{runs:#?}");
}

/// In this seed, two candidates ask in the same epoch when their disks work again.
#[test]
fn a_split_vote_after_an_outage_of_the_disks_is_repeated_soon() {
    run_all([96], fleet::run_failovers);
}

/// In this seed, a replica fails to write to its crashed primary while that one's last offsets are unread.
#[test]
fn a_replica_reads_a_link_to_its_end_before_it_counts_as_current() {
    run_all([413], fleet::run_failovers);
}

/// In this seed, the power fails soon after a replica has moved to another shard, and that replica has the best copy.
#[test]
fn after_a_power_cut_a_primary_waits_for_its_newest_replica() {
    run_all([974], fleet::run_failovers);
}

/// Plays one pair of faults of each seed. `make sim PART=pairs` plays all.
fn run_some_pairs(seeds: impl Iterator<Item = u64>) {
    run_all(seeds, |seed| Pairs::of(seed).and_then(|pairs| pairs.run(seed as usize * 31 % pairs.count())));
}

in_chunks!(
    a_cluster_that_has_its_data_comes_back_after_two_faults,
    run_some_pairs,
    from_0: (0..Pairs::seeds()).step_by(6),
    from_4: (4..Pairs::seeds()).step_by(6),
);

/// An empty primary waits for a replica with a slow disk. A primary wakes during a slow election, or before a frozen replica that has
/// declared it failed. A replaced primary starts while all other nodes are down. A primary stands still while its replica's disk is full.
#[test]
fn a_late_election_erases_nothing() {
    for (seed, second) in [
        (21, "SlowFsyncs of All"),
        (29, "SlowFsyncs of Replica"),
        (204, "Pause of Replica"),
        (25, "Crash of All"),
        (179, "7.100 s Pause of Replica"),
        (180, "12.000 s Pause of Replica"),
    ] {
        run_pairs(seed, second);
    }
}

/// Both replicas need longer for an election than a primary holds its writes. The only replica is slow, and so counts as sick.
#[test]
fn a_full_primary_hands_over_to_a_slow_replica() {
    run_pairs(582, "0.000 s HalfSlowFsyncs of Replicas");
    run_pairs(349, "0.000 s FullForGood of Voter");
}

#[test]
fn a_replica_does_not_stand_while_its_vote_for_a_sibling_waits_for_its_slow_disk() {
    run_pairs(63, "0.000 s CrashForGood of Primary");
}

/// Plays the pairs of a seed whose names end with this text.
fn run_pairs(seed: u64, second: &str) {
    let pairs = run_all([seed], Pairs::of).remove(0);
    let numbers = pairs.ending_with(second).map(|number| number as u64);
    assert!(!run_all(numbers, |number| pairs.run(number as usize)).is_empty());
}

#[test]
fn a_primary_that_stands_still_with_a_new_replica_takes_no_write_beside_it() {
    run_all(0..8, fleet::run_early_standstill);
}

#[test]
fn a_third_of_the_primaries_are_replaced_together() {
    assert!(run_all(0..2, |seed| fleet::run_mass_failure(seed, 24)).iter().all(|run| run.failovers >= 4));
}

/// In 578, a client reads from a replica that has just migrated. In the others, a shutdown outlasts the faults while
/// `min-sync-replicas` needs the node.
#[test]
fn known_seeds_of_sync_commit_pass() {
    run_all([253, 578, 871, 1_214], |seed| SyncRun::default().run(seed));
}

#[test]
fn with_sync_commit_a_dead_replica_stops_writes_for_less_than_a_node_timeout() {
    let run = SyncRun { plot: Some(Plot::DeadReplica), is_off: false };
    assert!(run_all(0..4, |seed| run.run(seed)).iter().all(|run| run.longest_stall_us > 0));
}

#[test]
fn with_sync_commit_unanswered_pops_go_back_and_a_crashed_replica_leaves_the_set() {
    run_all(0..4, |seed| SyncRun { plot: Some(Plot::LostWorkers), is_off: false }.run(seed));
}

#[test]
fn with_sync_commit_a_leader_with_a_sick_disk_hands_over() {
    let run = SyncRun { plot: Some(Plot::SickDisk), is_off: false };
    assert!(run_all(0..3, |seed| run.run(seed)).iter().any(|run| run.failovers > 0));
}

#[test]
fn with_sync_commit_old_or_spoiled_files_of_a_primary_lose_nothing() {
    for plot in [Plot::SpoiledAof, Plot::OldFiles] {
        let runs = run_all(1..4, |seed| SyncRun { plot: Some(plot), is_off: false }.run(seed));
        assert!(runs.iter().all(|run| run.accepted_losses == 0), "{plot:?}");
    }
}

#[test]
fn with_sync_commit_a_hand_over_ends_without_the_shard_that_is_lost() {
    for plot in [Plot::LostTarget, Plot::LostSource] {
        let runs = run_all(0..3, |seed| SyncRun { plot: Some(plot), is_off: false }.run(seed));
        assert!(runs.iter().any(|run| run.moved > 0), "{plot:?}");
    }
}

#[test]
fn without_sync_commit_the_same_checks_find_lost_writes_and_stale_reads() {
    for (plot, sign) in [(Plot::LeaderCutOff, "is lost"), (Plot::QuietLeaderCutOff, "a read is stale")] {
        let mut failures =
            (0..20).filter_map(|seed| SyncRun { plot: Some(plot), is_off: true }.run(seed).err());
        assert!(failures.any(|failure| failure.what.contains(sign)), "{plot:?}");
    }
}

/// Tests that the checkers find planted bugs. `make canary` runs these alone.
mod canary {
    use super::*;
    use ::canary::{Bug, with_bug};

    /// Runs seeds with a bug until one fails. Panics unless one does, with one of these `signs` in its first line, and passes
    /// without the bug.
    fn assert_found<T>(
        bug: Bug,
        mut seeds: impl Iterator<Item = u64>,
        run: impl Fn(u64) -> Result<T, Failure>,
        signs: &[&str],
    ) {
        let found = with_bug(bug, || seeds.find_map(|seed| run(seed).err()));
        let Failure { seed, what } = found.expect("a seed finds the bug, in a build with debug assertions");
        let first = what.lines().next().unwrap_or_default();
        println!("seed {seed}: {first}");
        assert!(signs.iter().any(|sign| first.contains(sign)), "seed {seed}: {what}");
        run_all([seed], run);
    }

    #[test]
    fn slices_that_move_too_early_or_without_their_waiters_are_noticed() {
        assert_found(Bug::SlicesMoveUnprepared, 0..2_000, sim::run_with_parking, &["does not come to rest"]);
        assert_found(Bug::SliceLeavesWaiters, 0..2_000, sim::run_with_parking, &["which has an element"]);
    }

    #[test]
    fn pushes_that_a_moving_client_misses_are_noticed() {
        assert_found(Bug::MoveLosesPushes, 0..2_000, sim::run_with_parking, &["is told"]);
    }

    #[test]
    fn a_moved_document_that_counts_twice_is_noticed() {
        assert_found(
            Bug::MovedKeysCountTwice,
            0..20,
            fleet::run_search_in_cluster,
            &["not each document once"],
        );
    }

    #[test]
    fn a_primary_that_serves_without_the_voters_is_noticed() {
        let signs = ["serves without a majority", "acknowledges a write behind a firewall"];
        assert_found(Bug::MinorityServes, 0..40, fleet::run_small, &signs);
    }

    #[test]
    fn a_wrong_rule_for_crashes_is_noticed() {
        assert_found(Bug::WritesWithBrokenLinks, 0..80, fleet::run_small, &["behind a firewall"]);
        // Reset links show this bug, too. Links that only break have to show it by themselves.
        let without_resets = |seed| match fleet::run_small(seed) {
            Err(failure) if failure.what.lines().next().is_some_and(|it| it.contains("were only reset")) => {
                Ok(())
            }
            other => other.map(drop),
        };
        assert_found(Bug::ClosedLinkIsCrash, 0..80, without_resets, &["have only broken"]);
        assert_found(Bug::ResetIsCrash, 0..80, fleet::run_small, &["were only reset"]);
    }

    #[test]
    fn a_successor_with_a_worse_copy_is_noticed() {
        // About one seed in a hundred has the pattern. The first one here is known to.
        for (bug, known) in [(Bug::HistoriesIgnored, 186), (Bug::FastWithoutEvidence, 73)] {
            assert_found(bug, known..1_000, fleet::run_failovers, &["a write is lost"]);
        }
    }

    #[test]
    fn a_wrong_rule_for_hand_overs_is_noticed() {
        assert_found(
            Bug::RelayRepeats,
            0..40,
            fleet::run_small,
            &["run twice", "wrong reply", "gets the error"],
        );
        assert_found(Bug::AccountLacksQueue, 0..40, fleet::run_small, &["wrong reply"]);
        assert_found(Bug::WritesPassListeners, 0..40, fleet::run_small, &["a subscriber has heard"]);
    }

    #[test]
    fn waiting_for_lost_clients_is_noticed() {
        assert_found(Bug::AwaitsAbsentListeners, 0..80, fleet::run_small, &["subscribers that had left"]);
        assert_found(Bug::LinksOutlastRelay, 0..80, fleet::run_small, &["still waits for jobs"]);
    }

    #[test]
    fn a_core_that_listens_before_it_has_caught_up_is_noticed() {
        assert_found(Bug::ListensFirst, 0..1_000, sim::run, &[""]);
    }

    #[test]
    fn a_stream_that_passes_a_late_command_is_noticed() {
        assert_found(Bug::LogPassesLateCommands, 0..3_000, sim::run, &["a state of the stream"]);
    }

    #[test]
    fn a_transaction_that_is_undone_in_part_is_noticed() {
        assert_found(Bug::TrialKeepsChanges, (1..5_000).step_by(5), sim::run, &[""]);
    }

    #[test]
    fn a_command_that_runs_without_its_further_keys_is_noticed() {
        assert_found(Bug::LoanLacksFurtherKeys, 0..3_000, sim::run_linked_keys, &["the replica"]);
    }

    #[test]
    fn a_snapshot_that_lacks_flushed_keys_is_noticed() {
        assert_found(Bug::SnapshotLosesRemovedKeys, 0..2_000, sim::run, &["not the data of its cut"]);
    }

    #[test]
    fn a_snapshot_that_swapdb_makes_begin_anew_is_noticed() {
        assert_found(Bug::ExchangeBreaksSnapshot, 0..2_000, sim::run, &["has to begin anew"]);
    }

    #[test]
    fn a_core_that_is_left_asleep_is_noticed() {
        assert_found(Bug::SenderWakesNobody, 0..40, fleet::run_light_load, &["a core sleeps on"]);
    }

    #[test]
    fn a_snapshot_that_a_loan_stops_is_noticed_and_reported() {
        let signs = ["stalled save", "stalled aof_rewrite", "stalled full_sync", "stalled slot_migration"];
        assert_found(Bug::LenderDropsAcknowledgements, 1..24, fleet::run_progress, &signs);
    }

    #[test]
    fn an_expiry_that_loans_stop_is_noticed_and_reported() {
        assert_found(Bug::LoanRestartsExpiry, 2..24, fleet::run_progress, &["stalled expiry"]);
    }

    #[test]
    fn a_rollout_that_loses_a_last_copy_is_noticed() {
        assert_found(Bug::LastCopyStops, 0..4, fleet::run_rollout, &["has stopped with the last copy"]);
        assert_found(Bug::StaleReplicaLeads, 4..8, fleet::run_rollout, &["it has missed writes"]);
    }

    #[test]
    fn roles_that_change_at_the_wrong_time_are_noticed() {
        // In the other seeds the cluster grows, and this bug may stop that first.
        let seeds = (0..40).filter(|seed| seed % 8 != 3);
        assert_found(Bug::SpreadsWhileDown, seeds, fleet::run_spreading, &["while a node is down"]);
        assert_found(
            Bug::SpreadNeverEnds,
            0..10,
            fleet::run_spreading,
            &["never stop changing", "is not spread"],
        );
    }

    #[test]
    fn a_report_ahead_of_a_core_is_noticed() {
        assert_found(Bug::ReportsAhead, 0..40, fleet::run_reports, &["contradicts its reply"]);
    }

    #[test]
    fn a_write_while_the_bus_stands_still_is_noticed() {
        assert_found(Bug::WritesWithStalledBus, 0..1, fleet::run_standstill, &["beside its successor"]);
    }

    #[test]
    fn a_lease_that_begins_late_is_noticed() {
        assert_found(Bug::LeaseBeginsLate, 0..8, fleet::run_early_standstill, &["beside its successor"]);
    }

    /// Like [`assert_found`], for the pairs of a seed that have this second fault.
    fn assert_found_in_pairs(bug: Bug, seed: u64, second: &str, sign: &str) {
        let run = |seed| {
            let pairs = Pairs::of(seed)?;

            pairs.ending_with(second).try_for_each(|number| pairs.run(number).map(drop))
        };
        assert_found(bug, seed..seed + 1, run, &[sign]);
    }

    #[test]
    fn a_former_primary_that_erases_its_successor_is_noticed() {
        assert_found_in_pairs(Bug::ReplacedPrimaryStands, 29, "Crash of Replica", "a write is erased");
    }

    #[test]
    fn a_late_claim_that_erases_a_restarted_primary_is_noticed() {
        assert_found_in_pairs(Bug::SilentWinnerStays, 29, "Pause of Replica", "a write is erased");
    }

    fn seed_of_pairs(name: &str) -> u64 {
        (0..Pairs::seeds())
            .find(|&seed| Pairs::name_of_seed(seed) == name)
            .expect("a shape and a first fault")
    }

    #[test]
    fn a_forced_step_during_a_load_is_noticed() {
        let seed = seed_of_pairs("Init 1x2: Crash of Replica");
        assert_found_in_pairs(Bug::LoadsAreIgnored, seed, "SlowLoad of Primary", "the manual's steps lose");
    }

    #[test]
    fn a_stop_that_leaves_one_member_is_noticed() {
        assert_found_in_pairs(
            Bug::StoppingMemberIsDropped,
            72,
            "CrashForGood of Primary",
            "worse than a kill",
        );
    }

    #[test]
    fn full_disks_that_end_all_memberships_are_noticed() {
        assert_found_in_pairs(Bug::FullDiskEndsName, 73, "Crash of All", "does not recover");
    }

    #[test]
    fn an_election_that_slow_disks_prevent_is_noticed() {
        assert_found_in_pairs(Bug::CandidateIsHasty, 74, "CrashForGood of Primary", "is still down");
    }

    #[test]
    fn a_second_vote_is_noticed() {
        assert_found(Bug::SecondVote, 0..50, fleet::run_rivals, &[" votes in epoch "]);
    }

    #[test]
    fn a_replica_that_skips_a_command_is_noticed() {
        assert_found(Bug::SkipsCommands, 0..1, fleet::run_impossible_command, &["acknowledges what follows"]);
    }

    #[test]
    fn a_reply_that_leaves_before_its_write_is_noticed() {
        assert_found(Bug::RepliesBeforeWrite, 0..8, fleet::run_kills, &["the end of the process loses"]);
        assert_found(Bug::CoreRepliesBeforeWrite, 0..64, fleet::run_kills, &["the end of the process loses"]);
    }

    #[test]
    fn a_successor_without_a_moved_slot_is_noticed() {
        assert_found(Bug::SuccessorLacksSlot, 0..1, fleet::run_lost_target, &["has taken over without slot"]);
    }

    #[test]
    fn a_target_that_does_not_wait_for_its_replica_is_noticed() {
        assert_found(Bug::TargetIgnoresReplicas, 0..40, fleet::run_early_claim, &["a write is lost"]);
    }

    #[test]
    fn a_source_that_deletes_its_keys_early_is_noticed() {
        assert_found(
            Bug::SourceDeletesEarly,
            0..40,
            fleet::run_unheard_target,
            &["nobody serves", "a write is lost"],
        );
    }

    #[test]
    fn a_bus_that_runs_during_the_load_is_noticed() {
        assert_found(Bug::BusRunsDuringLoad, 0..1, fleet::run_lost_slots, &["and not its slot"]);
    }

    /// Plants each of these bugs of sync commit, and plays its plot.
    fn assert_all_found(canaries: &[(Bug, Plot)]) {
        let signs = [" is lost", " is stale", " is taken back", "a member lacks a write", "does not recover"];
        for &(bug, plot) in canaries {
            println!("{bug:?}");
            assert_found(bug, 0..100, |seed| SyncRun { plot: Some(plot), is_off: false }.run(seed), &signs);
        }
    }

    in_chunks!(
        a_broken_rule_of_sync_commit_is_noticed,
        |range| assert_all_found(&SYNC_CANARIES[range]),
        of_replies_and_leases: 0..5,
        of_the_record: 5..10,
        of_copies_and_slots: 10..SYNC_CANARIES.len(),
    );

    /// Returns seeds whose nodes have an AOF.
    fn seeds_with_aof() -> impl Iterator<Item = u64> {
        (0..1_000).filter(|seed| seed % 4 != 0)
    }

    #[test]
    fn a_core_that_leaves_out_its_fsync_is_noticed() {
        let with_always = (2..1_000).step_by(4);
        assert_found(
            Bug::CoreSkipsFsync,
            with_always,
            |seed| fleet::run_disk(seed, DISK_S),
            &["is not on the disk"],
        );
    }

    #[test]
    fn a_manifest_that_names_a_missing_file_is_noticed() {
        let run = |seed| fleet::run_disk(seed, DISK_S);
        // The first seed here is known to find it.
        let seeds = [31].into_iter().chain(seeds_with_aof());
        assert_found(Bug::ManifestNamesMissingFile, seeds, run, &["the node cannot start"]);
    }

    #[test]
    fn an_fsync_that_is_believed_after_a_failed_one_is_noticed() {
        let (run, signs) = (
            |seed| fleet::run_disk(seed, DISK_S),
            ["Bad file format", "is not on the disk", "truncated file"],
        );
        // About one seed in a hundred fails that very call. The first one here is known to.
        assert_found(Bug::FsyncRetried, [63].into_iter().chain(seeds_with_aof()), run, &signs);
    }
}
