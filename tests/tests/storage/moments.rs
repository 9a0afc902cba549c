//! Runs the table of events and jobs: a part of it in `make test-all`, and all of it in `make test-moments`.

use std::collections::BTreeMap;

use ringslot_tests::moments::{Cell, EVENTS, JOBS, run, table};
use ringslot_tests::namespaces::with_own_mounts;

/// Cells in which a flush or an eviction would tear a file or keep a job from ending, and one in which a node would lose its files.
const ALWAYS: [&str; 6] = [
    "CONFIG SET dir | loading an AOF | Middle | 1",
    "FLUSHDB | backup | Middle | 4",
    "FLUSHALL | BGSAVE | Beginning | 1",
    "eviction | export | Beginning | 4",
    "FLUSHDB | BGSAVE | Repeatedly | 4",
    "SWAPDB | AOF rewrite | Repeatedly | 1",
];

fn possible() -> Vec<Cell> {
    table().into_iter().filter(|cell| cell.impossible().is_none()).collect()
}

fn assert_pass(cells: &[Cell]) {
    assert!(!cells.is_empty(), "no cell is chosen");
    let mut failures = run(cells);
    failures.sort();
    assert!(
        failures.is_empty(),
        "{} of {} cells fail:\n{}",
        failures.len(),
        cells.len(),
        failures.join("\n")
    );
    println!("{} cells pass.", cells.len());
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn each_event_and_each_job_in_some_cells() {
    with_own_mounts(|| {
        let all = possible();
        let mut cells: Vec<Cell> =
            all.iter().filter(|cell| ALWAYS.contains(&&*cell.to_string())).copied().collect();
        assert_eq!(cells.len(), ALWAYS.len());
        // Each event meets the job that has had the fewest, at changing points and with changing cores.
        for (number, event) in EVENTS.iter().enumerate() {
            let row: Vec<Cell> = all.iter().filter(|cell| cell.event.name == event.name).copied().collect();
            let uses = |cell: &&Cell| cells.iter().filter(|other| other.job.name == cell.job.name).count();
            let job = row.iter().min_by_key(uses).expect("each event can happen").job.name;
            let choice: Vec<&Cell> = row.iter().filter(|cell| cell.job.name == job).collect();
            cells.push(*choice[number * 3 % choice.len()]);
        }
        assert!(JOBS.iter().all(|job| cells.iter().any(|cell| cell.job.name == job.name)));
        assert_pass(&cells);
    });
}

#[test]
#[ignore = "takes minutes: make test-moments"]
fn every_cell() {
    with_own_mounts(|| {
        let mut reasons = BTreeMap::new();
        table().iter().filter_map(Cell::impossible).for_each(|why| *reasons.entry(why).or_insert(0) += 1);
        reasons.iter().for_each(|(why, count)| println!("{count} cells cannot exist: {why}."));
        let wanted = std::env::var("RINGSLOT_CELLS").unwrap_or_default();
        let mut cells = possible();
        cells.retain(|cell| wanted.split(';').any(|part| cell.to_string().contains(part)));
        assert_pass(&cells);
    });
}
