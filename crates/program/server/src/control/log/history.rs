//! Changes the history of the stream: its ids, its backlog, and what is appended beside the merge.

use super::Log;
use config::Id;
use replication::{Appended, History, Offsets, PING, ReplicationId};
use std::cell::{Ref, RefMut};

/// Returns a new random id for a history.
pub fn new_id() -> ReplicationId {
    ReplicationId::random(|| {
        runtime::random_u64().unwrap_or_else(|error| {
            tracing::error!("no randomness for a replication id: {error}");
            runtime::clock::unix_ms()
        })
    })
}

impl Log {
    /// Returns the history, to be read.
    pub fn history(&self) -> Ref<'_, History> {
        Ref::map(self.stream(), |stream| &stream.history)
    }

    /// Returns the replication offset.
    pub fn offset(&self) -> u64 {
        self.history().offset()
    }

    /// Returns whether there is a backlog. Without one, the offset does not count changes.
    pub fn has_backlog(&self) -> bool {
        self.history().backlog().is_some()
    }

    /// Applies `repl-backlog-size`, and the times of sync commit.
    pub fn handle_config(&self) {
        self.history_mut().resize(self.backlog_size());
        self.change_copies(|copies| copies.set_timing(self.timing()));
    }

    /// Appends a command that the AOF does not get, such as a ping.
    pub fn append_unstored(&self, command: &[u8]) {
        self.history_mut().append(command);
        self.mark_end();
    }

    /// Appends whole changes that do not come from the merge.
    pub fn append_changes(&self, commands: &[u8]) {
        if !commands.is_empty() {
            self.history_mut().append(commands);
            let storage = self.storage.get();
            storage.append(Appended::Bytes(commands));
            storage.append(Appended::Whole(self.stream().position(), None));
            self.mark_end();
        }
    }

    /// Writes the present offset into the AOF.
    pub fn store_offset(&self) {
        self.storage.get().append(Appended::Offset(self.offset()));
    }

    /// Drops what is more than the backlog has to hold, except for the bytes from `needed` on.
    pub fn trim(&self, needed: u64) {
        self.history_mut().trim(needed);
    }

    /// Compresses some of what is kept for replicas that are so many bytes behind the backlog.
    pub fn compress_some(&self, beyond: u64) {
        self.history_mut().compress_some(beyond);
    }

    /// Begins a history of this node's own, with a backlog. The caller begins the log.
    pub fn begin_history(&self) {
        self.history_mut().begin(new_id(), self.backlog_size());
        if self.env.config().cluster_enabled() {
            // A replica at offset 0 counts as one without data. Without this ping, it would neither serve nor take over
            // before the next one.
            self.append_unstored(PING);
        }
        self.store_id();
        tracing::info!("Replication backlog created, my new replication ID is '{}'", self.history().id());
    }

    /// Gives the history a new id, under which it has this node's own writes. The caller begins the log.
    pub fn branch_history(&self) {
        self.history_mut().branch(new_id());
        self.store_id();
        // These offsets of log numbers are from an earlier time as a primary, and belong to another stream.
        self.stream.borrow_mut().offsets = Offsets::default();
        tracing::info!("New replication ID is {}; the former is valid up to here", self.history().id());
    }

    /// Goes back to the former id if nothing has been written under the present one. Returns whether that is so.
    pub fn take_back_branch(&self) -> bool {
        let is_taken_back = self.history_mut().take_back_branch();
        if is_taken_back {
            self.store_id();
        }
        is_taken_back
    }

    /// Takes over the history of data that was loaded.
    pub fn adopt_history(&self, id: ReplicationId, offset: u64) {
        self.history_mut().adopt(id, offset, self.backlog_size());
    }

    /// Takes over the id under which the primary continues this history.
    pub fn continue_history(&self, id: ReplicationId) {
        self.history_mut().renamed(id, self.backlog_size());
        self.store_id();
    }

    /// Gives the history an id that no replica knows.
    pub fn rename_history(&self) {
        self.history_mut().rename(new_id());
        self.store_id();
    }

    /// Gives up the backlog and the id.
    pub fn end_history(&self) {
        self.history_mut().end(new_id());
        self.store_id();
    }

    /// Gives up the backlog, the id and the offset.
    pub fn reset_history(&self) {
        *self.history_mut() = History::new(new_id());
    }

    fn store_id(&self) {
        self.storage.get().append(Appended::Renamed(self.history().id(), self.offset()));
    }

    fn history_mut(&self) -> RefMut<'_, History> {
        RefMut::map(self.stream.borrow_mut(), |stream| &mut stream.history)
    }

    fn backlog_size(&self) -> u64 {
        self.env.config().number(Id::ReplBacklogSize) as u64
    }
}
