//! Lets a cluster grow from three shards to five under writes. In three of four seeds, faults meet the moves.
//!
//! 1. The cluster ends with five equal shards, without an operator. Without faults each has a replica, and no write is lost.
//! 2. In every fourth seed the only fault is a failover of a shard that grows.

use super::host::Host;
use super::{Fleet, PRIMARIES, SECOND_US};
use runtime::simulated::Crash;
use slot::{SLOT_COUNT, SLOTS, SlotRange};

const SHARDS: usize = 5;
/// For how many seconds the cluster may go on growing after the last fault. A giver pauses for up to a minute.
const GROWTH_SECONDS: u64 = 150;

impl Fleet {
    /// Runs the scenario.
    pub(super) fn grow_among_faults(&mut self) -> Result<(), String> {
        self.settings.shards = PRIMARIES;
        self.start_all();
        self.wait_for_shards()?;
        self.start_writers(160_000);
        self.pass(2 * SECOND_US)?;
        self.moved_slots.extend(0..SLOTS);
        self.settings.shards = SHARDS;
        for _ in 2 * PRIMARIES..2 * SHARDS {
            self.hosts.push(Host::new(self.world.add_host()));
        }
        self.start_all();
        match self.seed / 4 % 4 {
            0 => {}
            1 => self.fail_growing_primary()?,
            _ => {
                // Several faults at once could make a new node the replica of an old shard. So each ends before the next.
                self.await_growth(|sizes| sizes.len() > PRIMARIES)?;
                for _ in 0..4 {
                    self.make_or_end_a_fault();
                    let pause = self.random(3 * SECOND_US);
                    self.pass(pause)?;
                    self.end_all_faults();
                    self.pass(2 * SECOND_US)?;
                }
            }
        }
        let is_equal = |size: &usize| size.abs_diff(SLOT_COUNT / SHARDS) <= 2;
        self.await_growth(|sizes| sizes.len() == SHARDS && sizes.iter().all(is_equal))?;
        self.wait_for_shards()?;
        self.final_checks()?;
        match self.summary.faults == 0 && self.summary.lost > 0 {
            true => Err(format!("{} writes are lost without a fault", self.summary.lost)),
            false => Ok(()),
        }
    }

    /// Rule 2.
    fn fail_growing_primary(&mut self) -> Result<(), String> {
        let is_halfway = |size: &usize| (1000..3000).contains(size);
        self.await_growth(|sizes| sizes.iter().any(is_halfway))?;
        let host = (0..self.hosts.len()).find(|&host| is_halfway(&self.slots_of_host(host)));
        self.summary.faults += 1;
        self.crash(host.ok_or("no shard is growing")?, Crash::Killed);
        self.pass(8 * SECOND_US)?;
        self.end_all_faults();
        Ok(())
    }

    /// Waits until the numbers of slots of the primaries are as wanted.
    pub(super) fn await_growth(&mut self, is_wanted: impl Fn(&[usize]) -> bool) -> Result<(), String> {
        let end = self.world.now_us() + GROWTH_SECONDS * SECOND_US;
        loop {
            let sizes = (0..self.hosts.len()).map(|host| self.slots_of_host(host));
            let sizes: Vec<usize> = sizes.filter(|&size| size > 0).collect();
            if is_wanted(&sizes) {
                return Ok(());
            }
            if self.world.now_us() > end {
                return Err(format!("the cluster stops growing, with shards of {sizes:?} slots"));
            }
            self.pass(SECOND_US / 2)?;
            self.start_all();
        }
    }

    fn slots_of_host(&mut self, host: usize) -> usize {
        let ranges = self.own_line(host).into_iter().flat_map(|line| line.slots);
        ranges.filter_map(|range| range.parse().ok()).map(SlotRange::len).sum()
    }
}
