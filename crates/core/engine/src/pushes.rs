//! Makes the pushes for clients that subscribe, track keys or monitor. The node takes and delivers them.

use crate::Engine;
use commands::Command;
use commands::table::{Flags, Trait};
use resp::Args;
use slot::SlotSet;
use state::clients::Session;
use state::pushes::subscribers::{Published, Push};
use std::sync::Arc;

impl Engine {
    /// Learns for whom events and commands have to be kept. To be called before anything that changes keys.
    #[inline]
    pub fn look_at_audience(&mut self) {
        let attention = self.audience.attention();
        if attention != self.effects.attention() {
            self.effects.attend(self.config.notify_keyspace_events(), attention, &mut self.keyspace);
        }
    }

    /// Makes messages of what happened to keys, for clients that listen to keyspace events.
    /// `by` is the id of the client whose command has run; 0 if none has.
    pub fn tell_events(&mut self, by: u64) {
        let Engine { effects, keyspace, facts, .. } = self;
        effects.tell_events(keyspace, &facts.node, by);
    }

    /// Does the same as [`Engine::tell_events`], and ends what is told of keys together.
    pub fn tell_all(&mut self, by: u64) {
        self.tell_events(by);
        self.effects.tell_broadcast(&self.facts.node, by);
    }

    /// Remembers the keys that a client has read and may keep in its cache.
    #[cold]
    pub(crate) fn remember_keys(&mut self, session: &Session, row: &Command, args: Args<'_>) {
        let Some(tracker) = &session.tracker else { return };
        let (is_wanted, most) = (tracker.options().wants_keys(session.caching), self.settings.tracked_keys);
        // Channels and the cursor of CLUSTERSCAN are only routed like keys.
        if is_wanted && !row.flags.has(Flags::PUBSUB) && !row.has(Trait::LooksAtAllKeys) {
            let (caches, pushes) = (&self.facts.node.audience.caches, &mut self.effects.pushes);
            let _ = row.for_each_key(args, |at| caches.remember(args.get(at), tracker, most, pushes));
        }
    }

    /// Shows a command to the clients that monitor.
    #[cold]
    pub fn show(&mut self, db: u16, session: &Session, args: Args<'_>) {
        if session.is_own_inquiry() {
            return;
        }
        let line = commands::monitor::line(self.now, db, session, args);
        self.facts.node.audience.monitor(line, session.listed_at(), &mut self.effects.pushes);
    }

    /// Does the same as [`Engine::tell_all`] for keys that were evicted. Returns whether any client hears of it.
    pub fn tell_evictions(&mut self) -> bool {
        let before = self.effects.pushes.len();
        self.tell_all(0);
        let pushes = &mut self.effects.pushes[before..];
        pushes.iter_mut().for_each(|push| Arc::make_mut(push).is_of_eviction = true);
        !pushes.is_empty()
    }

    /// Adds pushes behind those that commands have made.
    pub fn add_pushes(&mut self, pushes: impl IntoIterator<Item = Arc<Push>>) {
        self.effects.pushes.extend(pushes);
    }

    /// Forgets clients that have left, and invalidates tracked keys while their table is too large.
    pub fn trim_tracked_keys(&mut self) {
        self.audience.caches.sweep();
        self.audience.caches.trim(self.settings.tracked_keys, &mut self.effects.pushes);
    }

    /// Invalidates the tracked keys of these slots.
    pub fn invalidate_slots(&mut self, slots: &SlotSet) {
        self.audience.caches.invalidate_slots(slots, &mut self.effects.pushes);
    }

    /// Tells the clients that track prefixes that keys of these slots may have changed.
    pub fn invalidate_prefixes(&mut self, slots: &SlotSet) {
        self.audience.caches.invalidate_prefixes(slots, &mut self.effects.pushes);
    }

    /// Returns the pushes that have not been taken. A script or a transaction keeps its pushes until its end.
    pub fn kept_pushes(&mut self) -> &mut [Arc<Push>] {
        &mut self.effects.pushes
    }

    /// Takes the pushes for clients of this node.
    pub fn take_pushes(&mut self) -> Vec<Arc<Push>> {
        self.effects.take_pushes()
    }

    /// Takes the messages that were published for other nodes.
    pub fn take_published(&mut self) -> Vec<Published> {
        std::mem::take(&mut self.effects.published)
    }
}
