//! Gives a snapshot to the replicas that wait for a full synchronisation.
//!
//! If a replica has to know the length before, the snapshot goes through a file; with `repl-diskless-sync no`, that is so for
//! every replica. The file has no name, so the kernel deletes it after the last replica has read it.

use super::offer::{Policy, Waiting};
use super::{Downstream, Replication};
use crate::control::log::new_id;
use crate::control::snapshot::spool::{unnamed_file, write_items};
use crate::control::snapshot::{Item, Plan, Purpose, Way};
use crate::control::storage::saved_rdb_formats;
use apply::FileWriter;
use config::Id;
use node::SnapshotFormat;
use rdb::file::{FIELD_EXPIRY, PRODUCERS};
use replication::ReplicaStage;
use runtime::mailbox::{Notify, Receiver, mailbox};
use state::replication::LinkState;
use std::rc::Rc;
use std::sync::Arc;

impl Downstream {
    /// Returns the replicas that wait for a snapshot, and not for a round trip after the `confirmed` one.
    fn waiting(&self, confirmed: u64) -> Vec<Waiting<'_>> {
        let waiting =
            self.replicas.iter().filter(|(_, replica)| replica.feeder.stage() == ReplicaStage::Waiting);
        waiting
            .filter(|(_, replica)| replica.round <= confirmed)
            .map(|(&id, replica)| Waiting {
                id,
                facts: replica.feeder.facts(),
                since_ms: replica.since_ms,
                has_returned: replica.has_returned,
                is_silent: replica.feeder.is_silent(),
            })
            .collect()
    }
}

impl Replication {
    /// Returns whether replicas have waited for a snapshot long enough. A replica gives none while its own link is down.
    pub fn wants_snapshot(&self) -> bool {
        !self.with_primary(|primary| primary.link != LinkState::Connected)
            && self
                .policy()
                .is_due(&self.downstream.borrow().waiting(self.confirmed_round()), runtime::clock::unix_ms())
    }

    /// Chooses which replicas get the snapshot with this number, and how. Returns `None` if no replica waits.
    pub fn plan_snapshot(self: &Rc<Self>, id: u64) -> Option<Plan> {
        let offer = self.policy().offer(&self.downstream.borrow().waiting(self.confirmed_round()))?;
        let (way, target) = match offer.is_marked {
            true => (Way::Marked(new_id().to_string()), "replicas sockets"),
            false => {
                let (spool, items) = mailbox(usize::MAX, Notify::Task);
                self.env.cx.spawn_kept(Rc::clone(self).spool(id, items));
                (Way::File(spool), "disk")
            }
        };
        tracing::info!(
            "Starting a snapshot for SYNC of {} replicas, with target: {target}",
            offer.members.len()
        );
        let (head, format) = match offer.rdb_version {
            _ if offer.is_backup => saved_rdb_formats(self.env.config().has_valkey_snapshots()),
            // Redis 8.0 to 8.4 cannot be told from later versions. They refuse only a snapshot that has a stream with producers.
            PRODUCERS => (SnapshotFormat::Rdb(FIELD_EXPIRY), SnapshotFormat::Rdb(PRODUCERS)),
            version => (SnapshotFormat::Rdb(version), SnapshotFormat::Rdb(version)),
        };
        let (writer, entries) = (Some(FileWriter::new(head)), offer.has_keys.then_some(format));
        Some(Plan { purpose: Purpose::FullSync, way, members: offer.members, writer, entries })
    }

    /// Tells the replicas of a snapshot the offset of its cut, which the stream has reached. From here on, these replicas
    /// get the whole stream.
    pub fn begin_full_sync(&self, plan: &Plan) {
        // The history may have begun with this snapshot. A replica is current only when the bus has told it of that.
        self.tell_cluster();
        let (mut down, id, offset) =
            (self.downstream.borrow_mut(), self.log.history().id(), self.log.offset());
        for (_, replica) in down.replicas.iter_mut().filter(|(key, _)| plan.members.contains(key)) {
            replica.feeder.begin_snapshot(offset);
            if let Some(filter) = &mut replica.filter {
                self.env.node.functions.all().0.iter().for_each(|library| filter.note_library(&library.code));
            }
            if !replica.feeder.is_silent() {
                replica.queue(Item::text(format!("+FULLRESYNC {id} {offset}\r\n")));
            }
            match &plan.way {
                Way::Marked(mark) => replica.queue(Item::text(format!("$EOF:{mark}\r\n"))),
                Way::File(_) => replica.awaits_file = true,
                Way::Target { .. } => unreachable!("an export has no replicas"),
            }
        }
    }

    /// Queues an item of a snapshot for its replicas.
    pub fn queue_for(&self, members: &[u64], item: &Item) {
        let mut down = self.downstream.borrow_mut();
        for (_, replica) in down.replicas.iter_mut().filter(|(key, _)| members.contains(key)) {
            replica.awaits_file = false;
            replica.queue(item.clone());
        }
    }

    fn policy(&self) -> Policy {
        let config = self.env.config();
        Policy {
            is_diskless: config.yes(Id::ReplDisklessSync),
            delay_ms: config.number(Id::ReplDisklessSyncDelay) as u64 * 1000,
            enough: config.number(Id::ReplDisklessSyncMaxReplicas) as usize,
        }
    }

    /// Writes a snapshot to a file, and sends the file to the replicas.
    async fn spool(self: Rc<Self>, id: u64, items: Receiver<Item>) {
        // The task of snapshots takes the plan first.
        self.env.cx.yield_now().await;
        match async { write_items(&self.env.cx, unnamed_file(&self.env).await?, items).await }.await {
            Ok(Some(file)) => {
                let Some(snapshot) = self.snapshots.finish(id) else { return };
                self.queue_for(&snapshot.plan.members, &Item::File(Arc::new(file)));
                self.queue_for(&snapshot.plan.members, &Item::SnapshotEnds { marked: false });
                self.wake_writers();
                self.snapshots.consider();
            }
            Ok(None) => {}
            Err(error) => {
                tracing::error!("A snapshot for replicas cannot be written to a file: {error}");
                self.snapshots.give_up_full_sync("its snapshot could not be written");
            }
        }
    }
}
