//! Replaces all keys of this node by those of its primary (a full synchronisation).
//!
//! ```text
//!     link --> file without a name --> can all of it be read? --> delete the old keys --> Loading
//! ```
//!
//! 1. The old keys are deleted only when all of the new data is here and this version can read it. If the new data has
//!    no keys, that has to be allowed, too, unless it continues the history of the old ones: then clients have deleted them.
//! 2. When the old keys are deleted, the load runs to its end, even if the link is lost or the role is to change. It
//!    needs nothing but the file, and the file may be the last copy of the data.
//! 3. With `repl-diskless-load`, the file is in memory.
//! 4. Unless the new data is known to have all writes of this node, the old keys are put aside first.
//! 5. A node that relies on snapshots saves one afterwards. Otherwise a restart before the next save point would find the old keys.

use super::Replication;
use super::follow::End;
use super::standing::Standing;
use crate::control::snapshot::spool::{BLOCK, unnamed_file};
use crate::control::storage::explain;
use crate::messages::ToBus;
use node::KeysHere;
use rdb::file::{Inspector, Unreadable};
use replication::{Offered, ReplicationId};
use runtime::control::DataFile;
use std::sync::Arc;

/// A snapshot that is being received into a file without a name.
pub struct Payload {
    /// The history that the snapshot belongs to, and its offset there.
    id: ReplicationId,
    offset: u64,
    /// Whether the snapshot is known to have all writes of this node.
    has_own_writes: bool,
    file: DataFile,
    /// Checks everything that is written to the file.
    inspector: Inspector,
    /// Bytes that were received and not written yet.
    block: Vec<u8>,
}

impl Replication {
    /// Makes the file for a snapshot of this history. Fails if that is not possible.
    pub(super) async fn begin_payload(&self, id: ReplicationId, offset: u64) -> Result<Payload, End> {
        // The control plane does not count keys. A node that has neither loaded nor changed any has none.
        let is_empty = self.loading.counted_keys().0 == 0 && self.env.lines.changes() == 0;
        let file = match self.env.config().loads_without_disk(is_empty) {
            true => DataFile::in_memory(),
            false => unnamed_file(&self.env).await,
        };
        let file =
            file.map_err(|error| End::Data(format!("there is no room for the master's data: {error}")))?;
        let inspector = self.loading.inspector();
        let has_own_writes = self.is_covered_by(Offered::new(id, offset)).await;
        Ok(Payload { id, offset, has_own_writes, file, inspector, block: Vec::new() })
    }

    /// Adds received bytes to a snapshot, and writes them to its file when there are enough. Fails like
    /// [`Replication::save_block`].
    pub(super) async fn receive_payload(&self, mut payload: Payload, bytes: &[u8]) -> Result<Payload, End> {
        payload.block.extend_from_slice(bytes);
        self.with_primary(|primary| primary.snapshot.1 += bytes.len() as u64);
        match payload.block.len() >= BLOCK {
            true => self.save_block(payload).await,
            false => Ok(payload),
        }
    }

    /// Deletes this node's keys, and loads those of the primary from a complete file. Fails without a change if the
    /// file cannot be read, or if it has no keys and that is not allowed.
    pub(super) async fn replace_keys(&self, payload: Payload) -> Result<(), End> {
        let Payload { id, offset, has_own_writes, file, inspector, .. } = payload;
        let keys = inspector.keys().map_err(|why| unreadable(&why, &self.env.config()))?;
        // DEBUG RELOAD saves and loads the old keys first.
        self.env.until(|| !self.upstream.borrow().is_paused).await;
        // A leader in sync commit has all that was committed.
        let accepts_empty = self.with_primary(|primary| primary.accepts_empty || primary.sync.term.is_some());
        if !accepts_empty && !has_own_writes && keys == 0 {
            self.env.tell_bus(ToBus::PrimaryIsEmpty);
            return Err(End::Link("it has no keys, and we have some".to_string()));
        }
        let had_keys = self.cores.have_keys().await;
        if had_keys && !has_own_writes {
            self.storage.put_aside(file.length()).await;
        }
        self.env.until(|| !self.upstream.borrow().is_paused).await;
        self.with_primary(|primary| primary.accepts_empty = false);
        self.delete_old_keys(file.length()).await;
        tracing::info!("MASTER <-> REPLICA sync: Loading DB in memory");
        let loaded =
            self.loading.load_inspected(Arc::new(file), KeysHere::None, inspector.left_out().cloned()).await;
        let facts =
            loaded.map_err(|error| End::Data(format!("the master's data cannot be loaded: {error}")))?;
        if self.loading.take_skipped() {
            self.storage.lose_copy("a part of the master's data was left out");
        }
        self.log.adopt_history(id, offset);
        self.log.load_imports(facts.imports);
        self.upstream.borrow_mut().standing = Standing::default();
        self.upstream.borrow_mut().db = facts.stream_db;
        self.loading.set_whole_data(true);
        self.loading.end();
        if (keys > 0 || had_keys) && !self.env.config().save().is_empty() && !self.env.config().appendonly() {
            self.storage.want_save(None);
        }
        self.snapshots.consider();
        tracing::info!("MASTER <-> REPLICA sync: Finished with success");
        // The link was not read since the end of the snapshot.
        self.with_primary(|primary| primary.heard_ms = runtime::clock::unix_ms());
        self.begin_stream();
        Ok(())
    }

    /// Deletes this node's keys, and ends its history. `length` is the size of what will be loaded.
    async fn delete_old_keys(&self, length: u64) {
        tracing::info!("MASTER <-> REPLICA sync: Flushing old data");
        // From here on, the cores let no client read incomplete data, and this node's history ends.
        self.loading.set_whole_data(false);
        self.tell_cluster_in_order();
        self.loading.begin(length).await;
        // Until the new keys are complete, the AOF on the disk keeps the old ones.
        self.storage.replace_copy();
        self.disconnect_replicas("all data is replaced");
        self.log.end_history();
        self.cores.run_everywhere(&[b"FLUSHALL"]).await;
    }

    /// Checks the received bytes and writes them to the file, on another thread. Fails if this version cannot read
    /// them, or if the file cannot be written.
    pub(super) async fn save_block(&self, mut payload: Payload) -> Result<Payload, End> {
        let config = self.env.config();
        let save = move || {
            payload.inspector.inspect(&payload.block).map_err(|why| unreadable(&why, &config))?;
            let written = payload.file.append(&payload.block);
            written.map_err(|error| End::Data(format!("the master's data cannot be written: {error}")))?;
            payload.block.clear();
            Ok(payload)
        };
        self.env.cx.spawn_blocking(save).await.unwrap_or_else(|panic| Err(End::Data(panic.to_string())))
    }
}

fn unreadable(why: &Unreadable, config: &config::Config) -> End {
    End::Data(format!("the master's data cannot be read here: {}", explain(why, config)))
}
