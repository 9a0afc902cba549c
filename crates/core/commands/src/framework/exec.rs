//! The context of a handler that runs on a core: the keys, the session, and the record of changes.
//!
//! `node` makes an [`Exec`] for each command, from parts that live longer. A handler that changes keys
//! calls [`Exec::changed`], and the command is logged as it was sent. If the handler also calls
//! [`Exec::log`], replicas and the journal get the commands given there instead.
//!
//! ```text
//!     cx.changed(key, Event::HSET, 2)             two fields were set
//!     cx.shrunk(key, Event::HDEL, 1, is_gone)     a field was removed, and maybe the key with it
//!     cx.happened(key, Event::EXPIRE)             one more event of the same change
//!     cx.overwrite(key, value, ..)                the key gets a whole new value (`overwrite.rs`)
//!     cx.remove(key, Removal::Deleted)            the key is removed (`removal.rs`)
//! ```
//!
//! Redis's events have a fixed order: for each key first `expired`, `keymiss` or `new`, which the keyspace notes by
//! itself, and then those of the command. So a handler calls these functions directly after it has changed a key, and
//! before it goes on to the next key.
//!
//! Not here: how effects become a log entry (`engine`); on which core a command runs (`table::Run`);
//! commands that visit every core (`visit.rs`) or run on the control plane (`control.rs`).

use crate::framework::burst::Burst;
use crate::framework::event::NOT_FOR_CACHES;
use crate::framework::{Event, Happened, Removal};
use keyspace::{Entry, ExpiredKey, Key, Keyspace, Note, Place, View};
use resp::{Args, write_command};
use state::clients::Session;
use state::pushes::event_topics::Heard;
use state::pushes::subscribers::{MONITORED, Published, Push, TRACKED};
use state::pushes::tracking::{Changes, Prefixes};
use std::sync::Arc;

// These types are also in the root of the crate. Other crates still import them from here.
pub use crate::framework::{
    ClientRow, ClientTraffic, Clients, ControlAction, ExportOrder, ImportOrder, ToCount,
};

/// The time of the turn, which is the same for all its commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Wall clock, in microseconds since 1970.
    pub unix_us: u64,
}

impl Now {
    /// Returns the wall clock in milliseconds since 1970.
    pub fn unix_ms(self) -> u64 {
        self.unix_us / 1000
    }
}

/// The changes of a command, and what is logged for them.
#[derive(Debug, Default)]
pub struct Effects {
    /// Whether the log is used at all. Otherwise `logged` stays empty.
    pub wanted: bool,
    /// Whether replies wait, so that sessions keep their pops.
    pub keeps_pops: bool,
    /// The number of the last pop that was kept.
    pub(crate) last_pop: u64,
    /// How many keys or fields this command changed: Redis's `dirty`.
    pub dirty: u64,
    /// Commands to log instead of the one that was sent, as RESP arrays, one after the other.
    pub logged: Vec<u8>,
    /// How many commands `logged` holds.
    pub commands: u32,
    /// The classes of events that somebody wants to know; see [`Effects::listen`].
    pub(crate) listened: u32,
    /// The classes that are kept only for keys that a cache may have.
    pub(crate) for_caches: u32,
    /// The classes that are published.
    pub(crate) heard: Heard,
    /// The prefixes that clients track.
    pub(crate) prefixes: Prefixes,
    /// What happened to keys, oldest first, as far as somebody wants to know.
    pub(crate) happened: Vec<Happened>,
    /// What [`Audience::attention`](state::pushes::subscribers::Audience::attention) has told last.
    pub(crate) attention: u32,
    /// Keys that have changed, for clients that track by prefixes.
    pub(crate) changed: Changes,
    /// The count of `pushes` while a script or a transaction keeps them.
    burst: Burst,
    /// What clients are to be told, oldest first, until `node` takes it.
    pub pushes: Vec<Arc<Push>>,
    /// Messages for the other nodes of the cluster, until `node` takes them.
    pub published: Vec<Published>,
}

/// How much commands have told clients and other nodes at some moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Told {
    pushes: usize,
    published: usize,
}

/// The context of a handler that runs on a core.
pub struct Exec<'a> {
    /// The keys of the session's database that this core holds now.
    pub keys: View<'a>,
    /// The client's session.
    pub session: &'a mut Session,
    /// The configuration in force.
    pub config: &'a Arc<config::Config>,
    /// How large collections may grow in compact encodings.
    pub limits: &'a crate::framework::TypeLimits,
    /// Facts of the node and of this core: counters, start time, ids.
    pub facts: &'a mut state::facts::CoreFacts,
    /// The changes of this command.
    pub effects: &'a mut Effects,
    /// The time.
    pub now: Now,
    /// A source of random numbers.
    pub random: &'a mut dyn FnMut() -> u64,
    /// The command's first key, which routing has already located: its index among the arguments, and its place.
    pub first_key: Option<(usize, Place)>,
    /// Why the command gets no reply yet: see [`Exec::wait`].
    pub later: &'a mut Option<crate::framework::Later>,
    /// Whether the command may be done in steps.
    pub may_take_steps: bool,
    /// The value of the command's payload, if the payload was read in steps.
    pub restored: &'a mut Option<crate::framework::later::Restored>,
}

impl Exec<'_> {
    /// Returns the argument with the index `at` as a key. The first key is not located again.
    #[inline]
    pub fn key<'k>(&self, args: Args<'k>, at: usize) -> Key<'k> {
        let bytes = args.get(at);
        match self.first_key {
            Some((first, place)) if first == at => Key { bytes, place },
            _ => self.keys.locate(bytes),
        }
    }

    /// Returns how many bytes a string may have. What a primary or the journal sends was accepted before, maybe with another
    /// limit, and is always taken.
    pub fn longest_string(&self) -> u64 {
        match self.session.stream {
            Some(_) => i64::MAX as u64,
            None => self.config.proto_max_bulk_len(),
        }
    }

    /// Looks up a key and counts a hit or a miss, but does not update its access clock (TTL, TYPE, OBJECT).
    pub fn look(&mut self, key: &Key<'_>) -> Option<Entry<'_>> {
        if self.keys.exists(key) { self.keys.peek(key) } else { None }
    }

    /// Counts `count` changes of a key, and notes the event. The command is then logged as it was sent, unless
    /// [`Exec::log`] is called, too. If `count` is 0, nothing has happened.
    #[inline]
    pub fn changed(&mut self, key: Key<'_>, event: Event, count: u64) {
        self.shrunk(key, event, count, false);
    }

    /// Does the same as [`Exec::changed`] for elements that were taken out of a collection. If none is left, the key
    /// `is_gone`, which is an event of its own.
    #[inline]
    pub fn shrunk(&mut self, key: Key<'_>, event: Event, count: u64, is_gone: bool) {
        self.count_changes(key, count);
        if self.effects.listened != 0 {
            self.note_change(key.bytes, event, count, is_gone);
        }
    }

    /// Counts changes of a key, and notes no event.
    #[inline]
    pub(super) fn count_changes(&mut self, key: Key<'_>, count: u64) {
        self.effects.dirty += count;
        if count != 0 {
            self.keys.note_modified(self.keys.db(), key);
        }
    }

    #[cold]
    fn note_change(&mut self, key: &[u8], event: Event, count: u64, is_gone: bool) {
        if count == 0 {
            return;
        }
        self.note(self.keys.db(), key, event);
        if is_gone {
            self.note(self.keys.db(), key, Removal::Deleted.event());
        }
    }

    /// Notes an event that changes nothing, or that comes with a change that was counted before.
    #[inline]
    pub fn happened(&mut self, key: Key<'_>, event: Event) {
        self.happened_in(self.keys.db(), key, event);
    }

    /// Does the same as [`Exec::happened`] for a key of another database.
    #[inline]
    pub fn happened_in(&mut self, db: u16, key: Key<'_>, event: Event) {
        if self.effects.listened != 0 {
            self.note(db, key.bytes, event);
        }
    }

    /// Counts one change of a key in another database, and notes the event.
    pub fn changed_in(&mut self, db: u16, key: Key<'_>, event: Event) {
        self.effects.dirty += 1;
        self.keys.note_modified(db, key);
        self.happened_in(db, key, event);
    }

    /// Keeps an event if somebody wants to know its class.
    #[cold]
    fn note(&mut self, db: u16, key: &[u8], event: Event) {
        self.effects.collect(self.keys.keyspace());
        let Effects { listened, for_caches, prefixes, happened, .. } = &mut *self.effects;
        let classes = *listened & event.class();
        if classes & !*for_caches != 0
            || classes != 0 && self.facts.node.audience.caches.may_concern(key, prefixes)
        {
            happened.push(Happened { event, db, key: key.to_vec() });
        }
    }

    /// Logs `command`, given as its arguments, instead of the command that was sent (INCRBYFLOAT as SET,
    /// a relative expiry as PXAT). The commands of several calls are applied as one unit.
    pub fn log(&mut self, command: &[&[u8]]) {
        self.effects.log(command);
    }
}

impl Effects {
    /// See [`Exec::log`].
    pub fn log(&mut self, command: &[&[u8]]) {
        if self.wanted {
            write_command(&mut self.logged, command);
            self.commands += 1;
        }
    }

    /// Sets for whom events are kept: `notify` is the value of `notify-keyspace-events`, and `attention` that of
    /// [`Audience::attention`](state::pushes::subscribers::Audience::attention).
    pub fn attend(&mut self, notify: u32, attention: u32, keyspace: &mut Keyspace) {
        self.attention = attention;
        self.heard = Heard::new(notify, attention);
        let published = self.heard.by_key | self.heard.by_event;
        self.for_caches = if self.is_tracked() { !(published | NOT_FOR_CACHES) } else { 0 };
        self.listen(published | self.for_caches, keyspace);
    }

    /// Returns the attention that was set last.
    #[inline]
    pub fn attention(&self) -> u32 {
        self.attention
    }

    /// Whether some client tracks keys.
    #[inline]
    pub fn is_tracked(&self) -> bool {
        self.attention & TRACKED != 0
    }

    /// Whether some client monitors commands.
    #[inline]
    pub fn is_monitored(&self) -> bool {
        self.attention & MONITORED != 0
    }

    /// Begins to keep events of these classes, and no others. A class is a bit of [`config::events`] or
    /// [`event::UNNAMED`](crate::framework::event::UNNAMED). The keyspace must be the one on which commands run.
    pub fn listen(&mut self, classes: u32, keyspace: &mut Keyspace) {
        self.listened = classes;
        keyspace.want_notes(|what| Event::from(what).class() & classes != 0);
    }

    /// Returns what happened to keys since the last call, oldest first. That includes what no command did, such as the
    /// end of keys whose time has come.
    pub fn take_happened(&mut self, keyspace: &mut Keyspace) -> Vec<Happened> {
        self.collect(keyspace);
        std::mem::take(&mut self.happened)
    }

    /// Adds what the keyspace has noted by itself.
    fn collect(&mut self, keyspace: &mut Keyspace) {
        let notes = keyspace.take_notes().into_iter();
        self.happened.extend(notes.map(|Note { what, db, key }| Happened { event: what.into(), db, key }));
    }

    /// Whether somebody wants to know what happens to keys.
    #[inline]
    pub fn is_listening(&self) -> bool {
        self.listened != 0
    }

    /// Whether there is something to tell clients or other nodes, or may be.
    #[inline]
    pub fn has_news(&self) -> bool {
        self.listened != 0 || !self.pushes.is_empty() || !self.published.is_empty()
    }

    /// Returns how much clients and other nodes have been told by commands since `node` last looked.
    pub fn told(&self) -> Told {
        Told { pushes: self.pushes.len(), published: self.published.len() }
    }

    /// Takes back what commands have told since then, because what they did is undone. The keys that stay `expired` get their
    /// events again. Clients hear that a key in their cache may have changed only once, until they read it again, so that is not
    /// taken back.
    pub fn take_back(&mut self, told: Told, expired: Vec<ExpiredKey>, keyspace: &mut Keyspace) {
        self.collect(keyspace);
        self.happened.retain(|happened| happened.event == Event::EXPIRED);
        if self.listened & Event::EXPIRED.class() != 0 {
            let event = Event::EXPIRED;
            self.happened.extend(expired.into_iter().map(|ExpiredKey { db, key, .. }| Happened {
                event,
                db,
                key,
            }));
            self.happened.sort_by(|one, other| (one.db, &one.key).cmp(&(other.db, &other.key)));
            self.happened.dedup_by(|one, other| (one.db, &one.key) == (other.db, &other.key));
        }
        self.burst = Burst::default();
        let later = self.pushes.split_off(told.pushes.min(self.pushes.len()));
        self.pushes.extend(later.into_iter().filter(|push| push.is_invalidation()));
        self.published.truncate(told.published);
    }

    /// Keeps the messages of a script or a transaction within so many bytes.
    #[cold]
    pub fn bound_pushes(&mut self, most: usize) {
        self.burst.bound(&mut self.pushes, most);
    }

    /// Takes the pushes for clients of this node.
    pub fn take_pushes(&mut self) -> Vec<Arc<Push>> {
        self.burst = Burst::default();
        std::mem::take(&mut self.pushes)
    }

    /// Resets the changes and the log for the next command, and keeps the allocated memory. Events, pushes and
    /// published messages stay until somebody takes them.
    pub fn clear(&mut self) {
        self.dirty = 0;
        self.logged.clear();
        self.commands = 0;
    }
}
