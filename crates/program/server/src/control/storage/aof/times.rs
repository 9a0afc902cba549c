//! What the writer of the AOF has to know for `aof-timestamp-enabled`. [`aof::times`] has the lines and their rules.
//!
//! ```text
//!     hub: the directives, the link to a primary --.
//!     bus: the routing map, the epoch -------------+--> AofTimes --before each frame--> files.rs
//! ```
//!
//! No message lies between them, so the writer knows of a change before any command that follows from it.

use crate::control::storage::Storage;
use aof::times::{Present, Role, Stamper, Standing};
use cluster::ClusterState;
use config::Id;
use runtime::clock::unix_ms;
use slot::Slot;
use state::facts::BusFacts;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

/// What the hub shares with whichever thread writes the AOF.
#[derive(Default)]
pub struct AofTimes {
    bus: Arc<BusFacts>,
    is_on: AtomicBool,
    /// Whether replaced AOFs are kept.
    keeps: AtomicBool,
    follows: AtomicBool,
    is_linked: AtomicBool,
    /// How often the last two have changed.
    changes: AtomicU64,
    /// What the file says, and the first second that this process has written. A second of 0 is none.
    stamped_second: AtomicU64,
    stamped_version: AtomicU64,
    first_second: AtomicU64,
    /// When an earlier process has last written the files. A host may start with a clock that is behind.
    stored_second: AtomicU64,
}

impl AofTimes {
    pub fn new(bus: &Arc<BusFacts>) -> AofTimes {
        AofTimes { bus: Arc::clone(bus), ..AofTimes::default() }
    }

    /// Notes when the AOF was last written that the node loads.
    pub fn handle_stored(&self, written_ms: u64) {
        self.stored_second.store(written_ms / 1000, SeqCst);
    }

    /// Returns the stamper for files that are about to be opened.
    pub fn stamper(&self) -> Stamper {
        Stamper::after(self.stored_second.load(SeqCst).max(self.stamped_second.load(SeqCst)))
    }

    pub fn keeps(&self) -> bool {
        self.keeps.load(SeqCst)
    }

    /// Returns the present, or `None` while timestamps are turned off.
    #[inline]
    pub fn present(&self) -> Option<Present> {
        let version = || self.changes.load(SeqCst) + self.bus.routing_changes();
        self.is_on.load(SeqCst).then(|| Present { second: unix_ms() / 1000, version: version() })
    }

    /// Returns the standing of the node.
    pub fn standing(&self) -> Standing {
        let role = match (self.follows.load(SeqCst), self.is_linked.load(SeqCst)) {
            (false, _) => Role::Primary,
            (true, true) => Role::Replica,
            (true, false) => Role::Unlinked,
        };
        let Some((map, epoch)) = self.bus.routing() else { return Standing::alone(role) };
        let serves = map.state == ClusterState::Ok && !map.holds_writes && !map.came_back;
        Standing {
            role: match (role, map.is_replica) {
                (Role::Primary, false) if serves => Role::Primary,
                (Role::Primary, false) => Role::Unsure,
                (Role::Replica, true) => Role::Replica,
                _ => Role::Unlinked,
            },
            epoch: Some(epoch),
            slots: Slot::all().filter(|&slot| map.mine.contains(slot) || map.replicates(slot)).collect(),
            migrating: map.migrating.keys().copied().collect(),
            importing: map.importing.keys().copied().collect(),
        }
    }

    /// Notes what has been written.
    pub fn handle_stamped(&self, present: Option<Present>) {
        let Present { second, version } = present.unwrap_or(Present { second: 0, version: 0 });
        self.stamped_second.store(second, SeqCst);
        self.stamped_version.store(version, SeqCst);
        if second == 0 || self.first_second.load(SeqCst) == 0 {
            self.first_second.store(second, SeqCst);
        }
    }

    /// Returns the second since which this process writes times.
    pub fn first_second(&self) -> Option<u64> {
        Some(self.first_second.load(SeqCst)).filter(|&second| second > 0)
    }

    fn is_stamped(&self) -> bool {
        let (second, version) = (self.stamped_second.load(SeqCst), self.stamped_version.load(SeqCst));
        self.present() == (second > 0).then_some(Present { second, version })
    }
}

impl Storage {
    /// Shows the writer the directives.
    pub(in super::super) fn configure_times(&self) {
        let config = self.env.config();
        self.times.is_on.store(config.yes(Id::AofTimestampEnabled), SeqCst);
        self.times.keeps.store(config.number(Id::AofKeepHours) > 0, SeqCst);
    }

    /// Shows the writer the role, if it has changed.
    pub(super) fn show_role(&self) {
        let (times, replication) = (&self.times, self.replication.get());
        let (follows, is_linked) = (replication.is_replica(), replication.is_linked());
        if (follows, is_linked) != (times.follows.load(SeqCst), times.is_linked.load(SeqCst)) {
            times.follows.store(follows, SeqCst);
            times.is_linked.store(is_linked, SeqCst);
            times.changes.fetch_add(1, SeqCst);
        }
    }

    /// Has the time written, if no command has brought it into the AOF.
    pub(in super::super) fn look_at_time(&self) {
        self.show_role();
        if !self.times.is_stamped() {
            self.with_appender(aof::Appender::want_time);
        }
    }
}
