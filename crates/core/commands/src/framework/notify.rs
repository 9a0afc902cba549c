//! What happened to keys, as clients are told of it: keyspace events, and keys that caches have to drop.
//!
//! Each keyspace event is published twice: what happened to a key, on the channel `__keyspace@0__:key`, and to which key
//! something happened, on `__keyevent@0__:set` (`notify-keyspace-events`). The messages stay on this node. Replicas and the
//! other nodes of a cluster have events of their own.
//!
//! `expired` and `evicted` belong to no command: they may happen at any time. All other events are told in the order of a
//! client's commands, which is why the node asks [`Effects::may_be_heard`] before it divides a pipeline.

use crate::framework::event::{NOT_FOR_CACHES, QUIET};
use crate::framework::table::Trait;
use crate::framework::{Command, Effects, Event, Exec, Happened};
use config::events::{EVICTED, EXPIRED, KEY_MISS};
use keyspace::Keyspace;
use resp::{Args, format_integer};
use smallvec::SmallVec;
use state::facts::NodeFacts;
use state::pushes::event_topics::Heard;
use state::pushes::subscribers::Push;
use state::pushes::tracking::Changed;
use std::sync::Arc;

impl Effects {
    /// Makes pushes of what happened to keys since the last call. `by` is the id of the client whose command runs; 0 if none
    /// does.
    pub fn tell_events(&mut self, keyspace: &mut Keyspace, node: &NodeFacts, by: u64) {
        let happened = self.take_happened(keyspace);
        if happened.is_empty() {
            return;
        }
        happened.iter().for_each(|happened| publish(happened, node, self.heard, &mut self.pushes));
        if self.is_tracked() {
            let changes = happened
                .into_iter()
                .filter(|happened| happened.event.class() & (NOT_FOR_CACHES | QUIET) == 0);
            let of = |event: Event| if event == Event::EXPIRED { 0 } else { by };
            let changed: Vec<Changed> =
                changes.map(|Happened { event, key, .. }| Changed { key, by: of(event) }).collect();
            node.audience.caches.invalidate(&changed, by, &mut self.pushes);
            if node.audience.caches.has_prefixes() {
                self.changed.extend(changed.into_iter().map(|Changed { key, by }| (key, by)));
            }
        }
    }

    /// Makes pushes of the keys that have changed since the last call, for clients that track by prefixes.
    pub fn tell_broadcast(&mut self, node: &NodeFacts, by: u64) {
        if !self.changed.is_empty() {
            node.audience.caches.broadcast(&std::mem::take(&mut self.changed), by, &mut self.pushes);
        }
    }

    /// Whether a subscriber may get an event of a command that runs in the database `db`.
    pub fn may_be_heard(&self, node: &NodeFacts, db: u16, row: &Command, args: Args<'_>) -> bool {
        let classes = if row.may_write() { !(EXPIRED | EVICTED) } else { KEY_MISS };
        let mut is_heard = self.heard.by_event & classes != 0;
        if !is_heard && self.heard.by_key & classes != 0 {
            is_heard = row.has(Trait::ReachesOtherDatabases);
            let _ = row.for_each_key(args, |at| {
                is_heard = is_heard || node.audience.is_heard(&channel(b"__keyspace@", db, args.get(at)));
            });
        }
        is_heard
    }
}

fn publish(happened: &Happened, node: &NodeFacts, heard: Heard, pushes: &mut Vec<Arc<Push>>) {
    let Happened { event, db, key } = happened;
    let (name, before) = (event.name().as_bytes(), pushes.len());
    if event.class() & heard.by_key != 0 {
        node.audience.publish(false, &channel(b"__keyspace@", *db, key), name, pushes);
    }
    if event.class() & heard.by_event != 0 {
        node.audience.publish(false, &channel(b"__keyevent@", *db, name), key, pushes);
    }
    if !node.core_ports.is_empty() {
        // Programs subscribe at every address, and expect each event once.
        let home = slot::home_of(slot::slot_of(key), node.cores);
        pushes[before..].iter_mut().for_each(|push| Arc::make_mut(push).of_core = Some(home));
    }
}

/// Returns the channel of a key or of an event.
fn channel(start: &[u8], db: u16, name: &[u8]) -> SmallVec<u8, 128> {
    let mut channel = SmallVec::from(start);
    channel.extend(&*format_integer(db.into()));
    channel.extend(b"__:");
    channel.extend(name);
    channel
}

impl Exec<'_> {
    /// Makes pushes of what has happened to keys so far, so that they come before the next one.
    pub(crate) fn tell_events(&mut self) {
        if self.effects.listened != 0 {
            self.effects.tell_events(self.keys.keyspace(), &self.facts.node, self.session.id);
        }
    }
}
