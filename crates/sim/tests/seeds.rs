//! Runs a small fixed set of seeds in every test run. `make sim` runs more seeds. `make canary` tests whether the
//! checkers find planted bugs.

use sim::Failure;

fn first_failure<T>(
    seeds: impl IntoIterator<Item = u64>,
    run: impl Fn(u64) -> Result<T, Failure>,
) -> Option<Failure> {
    seeds.into_iter().find_map(|seed| run(seed).err())
}

/// The last three seeds have found a read that overtook the end of a MIGRATE, half of an MSET in borrowed slots, and SORT
/// without keys that another core had.
#[cfg(not(feature = "canary"))]
#[test]
fn a_nodes_cores_agree() {
    if let Some(failure) = first_failure((0..3_000).chain([12_697, 151_530, 905_892, 2_124_157]), sim::run) {
        panic!("seed {} fails: {}", failure.seed, failure.what);
    }
}

#[cfg(not(feature = "canary"))]
#[test]
fn a_busy_core_and_a_waiting_client_stop_nobody_on_other_cores() {
    if let Some(failure) = first_failure(0..200, sim::busy::run) {
        panic!("seed {} fails: {}", failure.seed, failure.what);
    }
}

/// The last three seeds have found a loan that was logged too early, tours that let nobody else in, and a held write that
/// overtook a share.
#[cfg(not(feature = "canary"))]
#[test]
fn a_crowd_on_the_same_keys_sees_no_write_in_part() {
    if let Some(failure) = first_failure((0..500).chain([8_215, 81_307, 506_672]), sim::crowd::run) {
        panic!("seed {} fails: {}", failure.seed, failure.what);
    }
}

/// Some of these seeds have found a bug (docs/design/0013).
#[cfg(not(feature = "canary"))]
#[test]
fn clusters_survive_what_happens_to_them() {
    if let Some(failure) =
        first_failure([0, 357].into_iter().chain(40..80), |seed| sim::fleet::run(seed, 120))
    {
        panic!("seed {} fails: {}", failure.seed, failure.what);
    }
}

#[cfg(not(feature = "canary"))]
#[test]
fn a_replica_leads_with_all_data_when_its_primary_dies_during_a_load() {
    if let Some(failure) = first_failure(0..20, sim::fleet::run_load) {
        panic!("seed {} fails: {}", failure.seed, failure.what);
    }
}

#[cfg(not(feature = "canary"))]
#[test]
fn a_replica_leads_with_its_old_data_when_it_cannot_read_the_new() {
    if let Some(failure) = first_failure(0..10, sim::fleet::run_damaged_load) {
        panic!("seed {} fails: {}", failure.seed, failure.what);
    }
}

#[cfg(not(feature = "canary"))]
#[test]
fn a_primary_whose_address_answers_under_another_name_is_replaced() {
    if let Some(failure) = first_failure(0..10, sim::fleet::run_lost_disk) {
        panic!("seed {} fails: {}", failure.seed, failure.what);
    }
}

#[cfg(feature = "canary")]
#[test]
fn a_core_that_listens_before_it_has_caught_up_is_noticed() {
    let failure = first_failure(0..1_000, sim::run).expect("one of 1000 seeds finds the planted bug");
    println!("seed {}: {}", failure.seed, failure.what);
}

#[cfg(feature = "canary")]
#[test]
fn a_second_vote_is_noticed() {
    let failure = first_failure(0..200, |seed| sim::fleet::run(seed, 120))
        .expect("one of 200 seeds finds the planted bug");
    println!("seed {}: {}", failure.seed, failure.what);
    assert!(failure.what.contains(" votes in epoch "), "{}", failure.what);
}
