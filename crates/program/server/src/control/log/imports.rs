//! Keeps the imports of slots that the stream has begun and not ended, and lists those of a primary among the node's jobs.

use super::Log;
use apply::imports::OpenImports;
use config::Id;
use migration::{Job, Operation, SlotRanges, State, Step};
use replication::Hold;
use runtime::clock::unix_ms;
use std::cell::Ref;

impl Log {
    /// Returns the open imports.
    pub fn imports(&self) -> Ref<'_, OpenImports> {
        self.imports.borrow()
    }

    /// Returns whether the stream has to stay as it is for now.
    pub fn is_held(&self) -> bool {
        self.stream().hold != Hold::No
    }

    /// Tells replicas and the AOF of the beginning or the end of an import of this primary.
    pub fn append_import(&self, step: &Step) {
        self.imports.borrow_mut().note(Some(step));
        if self.is_kept() {
            self.append_step(step);
            self.replication.get().send_stream();
            self.storage.get().wake_writer();
        }
    }

    /// Notes a CLUSTER SYNCSLOTS in the stream of this node's primary.
    pub fn note_import(&self, step: Option<&Step>) {
        self.imports.borrow_mut().note(step);
        match step {
            Some(Step::Establish { name, ranges, .. }) => self.list_import(name, ranges),
            Some(Step::Finish { name, has_succeeded, message }) => {
                self.end_listed(name, *has_succeeded, message)
            }
            _ => {}
        }
    }

    /// Takes the imports of data that was loaded, in place of the open ones.
    pub fn load_imports(&self, imports: OpenImports) {
        for (name, _) in self.imports.replace(imports).iter() {
            self.end_listed(name, false, "Full resynchronization occurred");
        }
        self.imports().iter().for_each(|(name, ranges)| self.list_import(name, ranges));
    }

    /// Ends the imports that an earlier primary or process has left open. `has_readers` says whether the stream goes on.
    pub fn give_up_imports(&self, why: &str, has_readers: bool) {
        let steps = self.imports.borrow_mut().give_up(why);
        for step in &steps {
            if let Step::Finish { name, .. } = step {
                self.end_listed(name, false, why);
            }
        }
        steps.iter().filter(|_| has_readers).for_each(|step| self.append_step(step));
    }

    fn append_step(&self, step: &Step) {
        let mut command = Vec::new();
        step.write(&mut command);
        self.append_changes(&command);
    }

    fn list_import(&self, name: &str, ranges: &SlotRanges) {
        // A name that comes twice is listed as open once.
        self.end_listed(name, false, "");
        if self.imports().iter().any(|(open, _)| open == name) {
            let job = Job::new(
                name.to_owned(),
                Operation::Import,
                ranges.clone(),
                State::OccurringOnPrimary,
                unix_ms(),
            );
            self.env
                .node
                .migrations
                .add(job, self.env.config().number(Id::ClusterSlotMigrationLogMaxLen) as usize);
        }
    }

    fn end_listed(&self, name: &str, has_succeeded: bool, message: &str) {
        self.env.node.migrations.update(name, |job| {
            if job.state == State::OccurringOnPrimary {
                job.set_state(if has_succeeded { State::Success } else { State::Failed }, unix_ms());
                job.message = message.to_owned();
            }
        });
    }
}
