//! Saves keys in slots of other nodes before the cluster has them deleted: they may exist nowhere else.
//!
//! Each time there is a new RDB file, `stray-keys-<unix ms>.rdb`. The node never reads or removes these files.

use super::places::in_directory;
use super::{SAVED, Storage, temporary};
use crate::control::snapshot::{Plan, Purpose, Way};
use ::rdb::file::PRODUCERS;
use apply::FileWriter;
use futures_lite::future::zip;
use node::SnapshotFormat;
use runtime::clock::unix_ms;
use runtime::mailbox::{Notify, mailbox};
use slot::SlotSet;
use std::path::Path;
use std::sync::Arc;

impl Storage {
    /// Returns whether no other snapshot, and no load, is under way.
    pub fn may_save_stray_keys(&self) -> bool {
        self.snapshots.purpose().is_none() && !self.loading.is_under_way()
    }

    /// Writes the keys of these slots to a new file. Returns whether that is on the disk. The caller has to be an operation, and
    /// to ask [`Storage::may_save_stray_keys`] first.
    pub async fn save_stray_keys(&self, slots: &SlotSet) -> bool {
        if self.replication.get().has_primary() {
            return false;
        }
        let (id, config, (file, items)) =
            (self.env.new_number(), self.env.config(), mailbox(usize::MAX, Notify::Task));
        let temporary = in_directory(&config, &temporary::snapshot(id));
        let path = in_directory(&config, Path::new(&format!("stray-keys-{}.rdb", unix_ms())));
        let plan = Plan {
            purpose: Purpose::StrayKeys,
            way: Way::File(file),
            members: Vec::new(),
            writer: Some(FileWriter::new(SAVED)),
            entries: Some(SnapshotFormat::Rdb(PRODUCERS)),
        };
        let cut = self.snapshots.take_planned(id, plan, Some(Arc::new(slots.clone())));
        let ((), written) = zip(cut, self.write_save(&temporary, &path, items)).await;
        self.snapshots.abort(id);
        self.snapshots.consider();
        let (count, path) = (slots.len(), path.display());
        match &written {
            Ok(true) => {
                tracing::warn!(
                    "The keys of {count} slot(s) that other nodes own are saved in {path}. If they exist nowhere else, \
                     'ringslot restore --merge' brings them back. Otherwise you can remove the file."
                );
                return true;
            }
            Ok(false) => {}
            Err(error) => tracing::error!(
                "The keys of {count} slot(s) that other nodes own cannot be saved in {path}: {error}. They are kept, and \
                 their slots stay open."
            ),
        }
        self.remove(temporary).await;
        false
    }
}
