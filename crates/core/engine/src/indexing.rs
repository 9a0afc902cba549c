//! The steps of search that run between commands: building and tidying indexes, and the jobs of queries.

use crate::{Engine, IndexGate};
use state::searches::{Job, Room, Step, Task};

impl Engine {
    /// Sets what the builds of indexes may take.
    #[inline]
    pub fn set_room_for_indexes(&mut self, room: Room) {
        self.facts.indexes.set_room(room, self.facts.replication.loading);
    }

    /// Sets which writes wait for indexes. Returns which did before.
    #[inline]
    pub fn set_index_gate(&mut self, gate: IndexGate) -> IndexGate {
        std::mem::replace(&mut self.gates.indexes, gate)
    }

    /// Adds some existing keys to an index that is being built.
    pub fn scan_for_indexes(&mut self, budget: usize) {
        self.facts.indexes.scan_some(&self.keyspace, budget);
    }

    /// Brings the indexes up to date with the keys, and does some of their background work. Returns whether there was such work.
    pub fn tidy_indexes(&mut self, budget: usize) -> bool {
        let indexes = &mut self.facts.indexes;
        indexes.catch_up(&mut self.keyspace);
        indexes.forgive(self.facts.replication.is_replica);
        let has_work = indexes.has_work();
        if has_work {
            indexes.tidy(budget);
        }
        has_work
    }

    /// Does a step of a query's job, and logs the keys that it deletes.
    pub fn step_search_job(&mut self, job: &mut Job, budget: usize) {
        let deletes = matches!(job.ask().task, Task::Delete);
        if deletes && (!self.may_expire() || self.gates.slots_held) {
            // The tour behind this job waits or is refused, as a write has to.
            return job.leave_undone();
        }
        let begun = self.stopwatch.now();
        if deletes {
            self.look_at_audience();
            self.snapshot_work().before_removals();
        }
        let Engine { facts, keyspace, log, now, .. } = self;
        let deleted = &mut |key: &[u8]| {
            facts.totals.dirty += 1;
            log.append_in(log.change_of(key), 0, |bytes| {
                commands::write_command(bytes, [b"UNLINK", key]);
                1
            });
        };
        let (indexes, routing, buffers) = (&mut facts.indexes, facts.routing.as_deref(), &facts.node.budget);
        job.step(
            &mut Step { indexes, keyspace, routing, budget: buffers, now_ms: now.unix_ms(), deleted },
            budget,
        );
        if deletes {
            self.snapshot_work().after_removals();
        }
        job.spend(self.stopwatch.since(begun));
    }
}
