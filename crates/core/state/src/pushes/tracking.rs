//! Client-side caching: which clients may have which keys in their caches (CLIENT TRACKING).
//!
//! ```text
//!     GET user:1 by a client that tracks ----> Caches: user:1 -> client
//!     HSET user:1 ... by any client ---------> Push: "user:1 is invalid", for the client; the key is forgotten
//!     the same with BCAST PREFIX user: ------> no key is remembered; each change of a matching key is pushed
//! ```
//!
//! All cores share one table, spread over many locks, because a key may be read on another core than its own while its slot
//! is lent. Cores look here only while some client tracks ([`Audience::attention`]).
//!
//! 1. The table has at most `tracking-table-max-keys` keys, and takes an eighth of `maxmemory` at most. A key that has to make
//!    room counts as changed.
//! 2. A client that is gone hears nothing. It stays in the table until its keys change, or until [`Caches::sweep`] finds it.
//! 3. A change of a key that no cache has takes no lock, as a rule: see [`Caches::may_concern`].

mod readers;

use crate::pushes::key_filter::KeyFilter;
use crate::pushes::subscribers::{Audience, Notice, Push, Receivers, Seat, TRACKED};
use datatypes::footprint::allocated;
use indexmap::IndexMap;
use readers::Readers;
use slot::SlotSet;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Locks over which keys are spread, by slot: when a slot leaves the node, only its part has to be searched.
const LOCKS: usize = 64;

/// Keys that make room at a time after the limit was lowered, about.
const TRIMMED: usize = 1024;
/// Readers that one step of the sweep looks at, about.
const SWEPT: usize = 8192;

/// The table takes at most one of so many parts of `maxmemory`, but it may take so many bytes.
const TABLE_PART: usize = 8;
const LEAST_TABLE: usize = 1 << 20;
/// The bytes that a prefix takes beside its name, about.
const PREFIX_BYTES: usize = 256;
/// The bytes of a key's entry, with its hash and its index, in a table that is two thirds full.
const ENTRY_BYTES: usize = (size_of::<(Box<[u8]>, Readers)>() + 2 * size_of::<usize>()) * 3 / 2;

/// How a client tracks.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Whether it tracks at all.
    pub is_on: bool,
    /// BCAST: it hears of all keys with its prefixes.
    pub broadcast: bool,
    /// OPTIN: only reads behind CLIENT CACHING YES count.
    pub opt_in: bool,
    /// OPTOUT: reads behind CLIENT CACHING NO do not count.
    pub opt_out: bool,
    /// NOLOOP: it does not hear of its own changes.
    pub no_loop: bool,
    /// REDIRECT: the client that hears instead, with its id.
    pub redirect: Option<(u64, Seat)>,
    /// The other client is gone.
    pub is_broken: bool,
    /// The prefixes of BCAST.
    pub prefixes: BTreeSet<Vec<u8>>,
}

impl Options {
    /// Whether the keys that the client reads are remembered. `caching`: it has sent CLIENT CACHING before the command.
    pub fn wants_keys(&self, caching: bool) -> bool {
        self.is_on && !self.broadcast && !(self.opt_in && !caching || self.opt_out && caching)
    }
}

/// A client that tracks, or has tracked. All copies of its session share this.
#[derive(Debug)]
pub struct Tracker {
    id: u64,
    seat: Mutex<Seat>,
    options: Mutex<Options>,
    prefix_bytes: AtomicUsize,
    audience: Arc<Audience>,
}

impl Tracker {
    /// Returns a client that does not track yet.
    pub fn new(audience: &Arc<Audience>, id: u64, seat: Seat) -> Arc<Tracker> {
        Arc::new(Tracker {
            id,
            seat: Mutex::new(seat),
            options: Mutex::default(),
            prefix_bytes: AtomicUsize::new(0),
            audience: Arc::clone(audience),
        })
    }

    /// Returns how the client tracks.
    pub fn options(&self) -> MutexGuard<'_, Options> {
        lock(&self.options)
    }

    /// Returns the client's id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns about how many bytes the prefixes of the client take.
    pub(crate) fn prefix_memory(&self) -> usize {
        self.prefix_bytes.load(Ordering::Relaxed)
    }

    /// Returns where the client is.
    pub fn seat(&self) -> Seat {
        *lock(&self.seat)
    }

    pub(super) fn move_to(&self, seat: Seat) {
        *lock(&self.seat) = seat;
    }

    /// Changes how the client tracks.
    pub fn set(self: &Arc<Tracker>, new: Options) {
        let mut options = self.options();
        let mut table = lock(&self.audience.caches.trackers);
        let (was_on, is_on) = (options.is_on, new.is_on);
        table.forget_prefixes(self.id, &options.prefixes);
        table.count += usize::from(is_on);
        table.count -= usize::from(was_on);
        for prefix in &new.prefixes {
            table.prefixes.entry(prefix.clone()).or_default().push((self.id, Arc::downgrade(self)));
        }
        match is_on {
            true => drop(table.by_id.insert(self.id, Arc::downgrade(self))),
            false => drop(table.by_id.remove(&self.id)),
        }
        self.audience.count_trackers(&table);
        // The client, the node and a core each have a copy of a prefix.
        let bytes = new.prefixes.iter().map(|prefix| PREFIX_BYTES + 3 * allocated(prefix.len())).sum();
        self.prefix_bytes.store(bytes, Ordering::Relaxed);
        *options = new;
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        let options = std::mem::take(self.options.get_mut().unwrap_or_else(PoisonError::into_inner));
        let mut table = lock(&self.audience.caches.trackers);
        table.forget_prefixes(self.id, &options.prefixes);
        table.by_id.remove(&self.id);
        self.audience.caches.has_lost_tracker.store(true, Ordering::Relaxed);
        table.count -= usize::from(options.is_on);
        self.audience.count_trackers(&table);
    }
}

impl Audience {
    fn count_trackers(&self, trackers: &Trackers) {
        self.caches.prefix_count.store(trackers.prefixes.len(), Ordering::Release);
        self.caches.prefix_version.fetch_add(1, Ordering::Release);
        self.caches.clients.store(trackers.count, Ordering::Release);
        self.attend(TRACKED, trackers.count > 0);
    }
}

/// The clients that track.
#[derive(Debug, Default)]
struct Trackers {
    by_id: BTreeMap<u64, Weak<Tracker>>,
    prefixes: BTreeMap<Vec<u8>, Vec<(u64, Weak<Tracker>)>>,
    count: usize,
}

impl Trackers {
    fn forget_prefixes(&mut self, id: u64, prefixes: &BTreeSet<Vec<u8>>) {
        for prefix in prefixes {
            let Some(clients) = self.prefixes.get_mut(prefix) else { continue };
            clients.retain(|(other, _)| *other != id);
            if clients.is_empty() {
                self.prefixes.remove(prefix);
            }
        }
    }
}

/// Returns the entries whose names are prefixes of a key, the longest first.
fn prefixes_of<'a, V>(
    key: &'a [u8],
    all: &'a BTreeMap<Vec<u8>, V>,
) -> impl Iterator<Item = (&'a [u8], &'a V)> {
    // All prefixes that are still to be found are prefixes of this.
    let mut rest = Some(key);
    std::iter::from_fn(move || {
        loop {
            let (name, value) = all.range::<[u8], _>((Unbounded, Included(rest?))).next_back()?;
            let common = name.iter().zip(rest?).take_while(|(one, other)| one == other).count();
            if common == name.len() {
                rest = common.checked_sub(1).map(|shorter| &key[..shorter]);
                return Some((&name[..], value));
            }
            rest = Some(&key[..common]);
        }
    })
}

type Keys = IndexMap<Box<[u8]>, Readers>;

/// How large the table of tracked keys may be.
#[derive(Clone, Copy, Debug)]
pub struct TableLimit {
    keys: usize,
    bytes: usize,
}

impl TableLimit {
    /// Takes `tracking-table-max-keys` and `maxmemory`, of which 0 is no limit.
    pub fn new(keys: usize, maxmemory: u64) -> TableLimit {
        let bytes =
            if maxmemory == 0 { usize::MAX } else { (maxmemory as usize / TABLE_PART).max(LEAST_TABLE) };
        TableLimit { keys: if keys == 0 { usize::MAX } else { keys }, bytes }
    }
}

/// The search for readers that are gone.
#[derive(Debug, Default)]
struct Sweep {
    /// How many parts are left. The last of them is being searched.
    parts: usize,
    /// How many keys of that part are left, at most. Removals put the last key in the place of another, so the search goes backwards.
    keys: usize,
}

/// Returns the bytes that a key takes with its readers.
fn bytes_of(key: &[u8], readers: &Readers) -> usize {
    ENTRY_BYTES + allocated(key.len()) + readers.heap()
}

/// What all clients of the node may have in their caches.
#[derive(Debug, Default)]
pub struct Caches {
    parts: Parts,
    filter: KeyFilter,
    trackers: Mutex<Trackers>,
    /// How many clients track, and how many keys, readers of keys and prefixes there are.
    clients: AtomicUsize,
    keys: AtomicUsize,
    items: AtomicUsize,
    prefix_count: AtomicUsize,
    /// The sum of [`bytes_of`].
    bytes: AtomicUsize,
    sweep: Mutex<Sweep>,
    /// Whether a client has gone since the last sweep began.
    has_lost_tracker: AtomicBool,
    /// Counts the changes of `trackers`.
    prefix_version: AtomicUsize,
}

/// One core's copy of the prefixes that clients track.
#[derive(Debug, Default)]
pub struct Prefixes {
    version: usize,
    all: BTreeMap<Vec<u8>, ()>,
}

#[derive(Debug)]
struct Parts(Box<[Mutex<Keys>]>);

impl Default for Parts {
    fn default() -> Parts {
        Parts((0..LOCKS).map(|_| Mutex::default()).collect())
    }
}

/// Nobody panics while holding one of these locks, so what they guard is whole.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A key that has changed, and the client that did it; 0 if nobody did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    /// The key.
    pub key: Vec<u8>,
    /// The id of the client.
    pub by: u64,
}

/// The keys that have changed, each with the id of the client that did it last.
pub type Changes = BTreeMap<Vec<u8>, u64>;

impl Caches {
    /// Returns how many clients track.
    pub fn clients(&self) -> usize {
        self.clients.load(Ordering::Acquire)
    }

    /// Returns how many keys, readers of keys and prefixes there are.
    pub fn counts(&self) -> [usize; 3] {
        [&self.keys, &self.items, &self.prefix_count].map(|count| count.load(Ordering::Relaxed))
    }

    fn part(&self, key: &[u8]) -> &Mutex<Keys> {
        &self.parts.0[slot::slot_of(key).index() % LOCKS]
    }

    /// Whether some client has read a key, and has not been told of a change since.
    pub fn has(&self, key: &[u8]) -> bool {
        self.filter.may_have(key) && lock(self.part(key)).contains_key(key)
    }

    /// Returns false if no client has to hear of a change of this key. The caller has the key's slot, and keeps `prefixes` for
    /// the next call.
    pub fn may_concern(&self, key: &[u8], prefixes: &mut Prefixes) -> bool {
        let version = self.prefix_version.load(Ordering::Acquire);
        if prefixes.version != version {
            let all = lock(&self.trackers).prefixes.keys().map(|prefix| (prefix.clone(), ())).collect();
            *prefixes = Prefixes { version, all };
        }
        self.filter.may_have(key) || prefixes_of(key, &prefixes.all).next().is_some()
    }

    /// Returns how many bytes the table takes.
    pub fn memory(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    fn is_above(&self, most: TableLimit) -> bool {
        self.keys.load(Ordering::Relaxed) > most.keys || self.memory() > most.bytes
    }

    /// Remembers that a client has read a key. If the table is too large then, other keys make room.
    pub fn remember(
        &self,
        key: &[u8],
        tracker: &Arc<Tracker>,
        most: TableLimit,
        pushes: &mut Vec<Arc<Push>>,
    ) {
        let mut part = lock(self.part(key));
        let readers = match part.get_mut(key) {
            Some(readers) => readers,
            None => {
                self.keys.fetch_add(1, Ordering::Relaxed);
                self.bytes.fetch_add(bytes_of(key, &Readers::default()), Ordering::Relaxed);
                self.filter.add(key);
                part.entry(key.into()).or_default()
            }
        };
        if !readers.has(tracker) {
            self.change(readers, |readers| readers.add(tracker));
        }
        // The key itself is the last of its part, so it goes only if it is alone there. A long name may need the room of several.
        let (mut freed, mut all_gone) = (0, SmallVec::<_, 1>::new());
        while self.is_above(most) && freed < ENTRY_BYTES + key.len() {
            let Some((gone, readers)) = part.swap_remove_index(0) else { break };
            freed += bytes_of(&gone, &readers);
            self.count_gone(&gone, &readers);
            all_gone.push((gone, readers));
        }
        drop(part);
        all_gone.into_iter().for_each(|(gone, readers)| tell(&gone, readers, 0, pushes));
    }

    /// Changes the readers of a key, and corrects the sums.
    fn change(&self, readers: &mut Readers, change: impl FnOnce(&mut Readers)) {
        let (len, heap) = (readers.len(), readers.heap());
        change(readers);
        self.items.fetch_add(readers.len().wrapping_sub(len), Ordering::Relaxed);
        self.bytes.fetch_add(readers.heap().wrapping_sub(heap), Ordering::Relaxed);
    }

    fn count_gone(&self, key: &[u8], readers: &Readers) {
        self.filter.remove(key);
        self.keys.fetch_sub(1, Ordering::Relaxed);
        self.items.fetch_sub(readers.len(), Ordering::Relaxed);
        self.bytes.fetch_sub(bytes_of(key, readers), Ordering::Relaxed);
    }

    /// Forgets some readers that are gone, and the keys that have no others. Gives back the unused room of the table.
    pub fn sweep(&self) {
        for part in self.parts.0.iter().filter(|_| self.filter.was_used()) {
            let mut part = lock(part);
            if part.len() < part.capacity() / 4 {
                part.shrink_to_fit();
            }
        }
        let (mut sweep, mut steps) = (lock(&self.sweep), 0);
        if sweep.parts == 0 && self.has_lost_tracker.swap(false, Ordering::Relaxed) {
            *sweep = Sweep { parts: LOCKS, keys: usize::MAX };
        }
        while sweep.parts > 0 && steps < SWEPT {
            let mut part = lock(&self.parts.0[sweep.parts - 1]);
            let Some(at) = sweep.keys.min(part.len()).checked_sub(1) else {
                *sweep = Sweep { parts: sweep.parts - 1, keys: usize::MAX };
                continue;
            };
            (sweep.keys, steps) = (at, steps + part[at].len());
            self.change(&mut part[at], Readers::forget_gone);
            if part[at].len() == 0 {
                let (key, readers) = part.swap_remove_index(at).expect("just seen");
                self.count_gone(&key, &readers);
            }
        }
    }

    /// Tells clients that keys have changed; `current` is the id of the client whose command runs.
    pub fn invalidate(&self, changed: &[Changed], current: u64, pushes: &mut Vec<Arc<Push>>) {
        for Changed { key, .. } in changed.iter().filter(|changed| self.filter.may_have(&changed.key)) {
            let readers = lock(self.part(key)).swap_remove(&key[..]);
            if let Some(readers) = readers {
                self.count_gone(key, &readers);
                tell(key, readers, current, pushes);
            }
        }
    }

    /// Whether clients want to hear of all keys with some prefix.
    pub fn has_prefixes(&self) -> bool {
        self.prefix_count.load(Ordering::Acquire) > 0
    }

    /// Tells the clients of each prefix which of its keys have changed. The keys of a whole transaction come together.
    pub fn broadcast(&self, changed: &Changes, current: u64, pushes: &mut Vec<Arc<Push>>) {
        // A client that ends locks the list, so none may end before the list is free again.
        let mut concerned = BTreeMap::<&[u8], Vec<Arc<Tracker>>>::new();
        let trackers = lock(&self.trackers);
        for key in changed.keys() {
            for (prefix, clients) in prefixes_of(key, &trackers.prefixes) {
                let alive = || clients.iter().filter_map(|(_, tracker)| tracker.upgrade()).collect();
                concerned.entry(&key[..prefix.len()]).or_insert_with(alive);
            }
        }
        drop(trackers);
        for (prefix, clients) in concerned {
            let matching: Vec<_> = changed
                .range::<[u8], _>((Included(prefix), Unbounded))
                .take_while(|(key, _)| key.starts_with(prefix))
                .collect();
            let mut told = Told::new(current);
            for tracker in clients {
                let keeps = |by: u64| !(tracker.options().no_loop && by == tracker.id);
                let keys: Vec<Vec<u8>> =
                    matching.iter().filter(|(_, by)| keeps(**by)).map(|(key, _)| key.to_vec()).collect();
                if !keys.is_empty() {
                    told.add(&tracker, Some(keys));
                }
            }
            told.end(pushes);
        }
    }

    /// Tells all clients that everything has changed (FLUSHALL).
    pub fn flush(&self, current: u64, pushes: &mut Vec<Arc<Push>>) {
        if self.clients() == 0 && self.keys.load(Ordering::Relaxed) == 0 {
            return;
        }
        let Parts(parts) = &self.parts;
        for part in parts {
            let keys = std::mem::take(&mut *lock(part));
            keys.iter().for_each(|(key, readers)| self.count_gone(key, readers));
        }
        let mut told = Told::new(current);
        let trackers: Vec<_> = lock(&self.trackers).by_id.values().filter_map(Weak::upgrade).collect();
        trackers.iter().for_each(|tracker| told.add(tracker, None));
        told.end(pushes);
    }

    /// Makes room in a table that is too large, because a limit was lowered. Does no more than a part of the
    /// work at a time.
    pub fn trim(&self, most: TableLimit, pushes: &mut Vec<Arc<Push>>) {
        let Parts(parts) = &self.parts;
        for _ in 0..TRIMMED / LOCKS {
            for part in parts {
                if !self.is_above(most) {
                    return;
                }
                let gone = lock(part).swap_remove_index(0);
                if let Some((key, readers)) = gone {
                    self.count_gone(&key, &readers);
                    tell(&key, readers, 0, pushes);
                }
            }
        }
    }

    /// Tells the clients with BCAST that everything has changed, if they may have keys of these slots, which have left the node.
    /// Which keys they have is not known: also that a key is missing may be in a cache.
    pub fn invalidate_prefixes(&self, slots: &SlotSet, pushes: &mut Vec<Arc<Push>>) {
        let is_concerned = |prefix: &[u8]| {
            slot::hashed_part(prefix).len() == prefix.len() || slots.contains(slot::slot_of(prefix))
        };
        // A client that ends locks the list, so none may end before the list is free again.
        let concerned: BTreeMap<u64, Weak<Tracker>> = lock(&self.trackers)
            .prefixes
            .iter()
            .filter(|(prefix, _)| is_concerned(prefix))
            .flat_map(|(_, clients)| clients.iter().cloned())
            .collect();
        let mut told = Told::new(0);
        concerned.values().filter_map(Weak::upgrade).for_each(|tracker| told.add(&tracker, None));
        told.end(pushes);
    }

    /// Tells clients that the keys of these slots have changed, because the slots have left the node.
    pub fn invalidate_slots(&self, slots: &SlotSet, pushes: &mut Vec<Arc<Push>>) {
        let parts: BTreeSet<usize> = slots.iter().map(|slot| slot.index() % LOCKS).collect();
        for part in parts {
            let mut part = lock(&self.parts.0[part]);
            let gone: Vec<Changed> = part
                .keys()
                .filter(|key| slots.contains(slot::slot_of(key)))
                .map(|key| Changed { key: key.to_vec(), by: 0 })
                .collect();
            for Changed { key, .. } in gone {
                if let Some(readers) = part.swap_remove(&key[..]) {
                    self.count_gone(&key, &readers);
                    tell(&key, readers, 0, pushes);
                }
            }
        }
    }
}

/// Tells the readers of a key that it has changed.
fn tell(key: &[u8], readers: Readers, current: u64, pushes: &mut Vec<Arc<Push>>) {
    let mut told = Told::new(current);
    for tracker in readers.iter() {
        let hears = {
            let options = tracker.options();
            // A client that has changed to BCAST hears of this key by its prefixes.
            options.is_on && !options.broadcast && !(options.no_loop && tracker.id == current)
        };
        if hears {
            told.add(&tracker, Some(vec![key.to_vec()]));
        }
    }
    told.end(pushes);
}

/// The pushes about one change. Clients that get the same share one.
struct Told {
    current: u64,
    shared: Vec<(Option<Vec<Vec<u8>>>, Receivers)>,
    own: Vec<Push>,
}

impl Told {
    fn new(current: u64) -> Told {
        Told { current, shared: Vec::new(), own: Vec::new() }
    }

    fn add(&mut self, tracker: &Arc<Tracker>, keys: Option<Vec<Vec<u8>>>) {
        let redirect = tracker.options().redirect;
        let by_reader = tracker.id == self.current;
        if redirect.is_none() && !by_reader {
            match self.shared.iter_mut().find(|(others, _)| *others == keys) {
                Some((_, to)) => to.add(tracker.seat()),
                None => self.shared.push((keys, Receivers::one(tracker.seat()))),
            }
            return;
        }
        let to = Receivers::one(redirect.map_or(tracker.seat(), |(_, seat)| seat));
        let redirected = redirect.map(|(id, _)| (Arc::downgrade(tracker), id));
        self.own.push(Push::new(to, Notice::Invalidated { keys, by_reader, redirected }, 0));
    }

    fn end(self, pushes: &mut Vec<Arc<Push>>) {
        let shared = self.shared.into_iter().map(|(keys, to)| {
            let notice = Notice::Invalidated { keys, by_reader: false, redirected: None };
            Push::new(to, notice, 0)
        });
        pushes.extend(shared.chain(self.own).map(Arc::new));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ON: Options = Options {
        is_on: true,
        broadcast: false,
        opt_in: false,
        opt_out: false,
        no_loop: false,
        redirect: None,
        is_broken: false,
        prefixes: BTreeSet::new(),
    };

    const ANY: TableLimit = TableLimit { keys: usize::MAX, bytes: usize::MAX };

    fn tracker(audience: &Arc<Audience>, id: u64, options: Options) -> Arc<Tracker> {
        let tracker = Tracker::new(audience, id, Seat { core: 0, conn: id });
        tracker.set(options);
        tracker
    }

    fn changed(keys: &[&str], by: u64) -> Vec<Changed> {
        keys.iter().map(|key| Changed { key: key.as_bytes().to_vec(), by }).collect()
    }

    /// Returns who is told of which keys.
    fn told(pushes: Vec<Arc<Push>>) -> Vec<(Vec<u64>, String)> {
        let shown = |push: &Arc<Push>| {
            let Notice::Invalidated { keys, .. } = &push.notice else { panic!("{push:?}") };
            let keys = keys.as_ref().map_or(b"all".to_vec(), |keys| keys.join(&b' '));
            (push.to.on(0).to_vec(), String::from_utf8(keys).expect("names"))
        };
        pushes.iter().map(shown).collect()
    }

    #[test]
    fn readers_of_a_key_hear_once_that_it_has_changed() {
        let audience = Arc::new(Audience::default());
        let (one, two) = (tracker(&audience, 1, ON), tracker(&audience, 2, Options { no_loop: true, ..ON }));
        let mut pushes = Vec::new();
        for reader in [&one, &two, &one] {
            audience.caches.remember(b"k", reader, ANY, &mut pushes);
        }
        assert_eq!((audience.caches.counts(), audience.attention()), ([1, 2, 0], TRACKED));
        audience.caches.invalidate(&changed(&["k", "other"], 2), 2, &mut pushes);
        audience.caches.invalidate(&changed(&["k"], 2), 2, &mut pushes);
        assert_eq!(told(pushes), [(vec![1], "k".to_string())], "the second client changed it itself");
        drop((one, two));
        assert_eq!((audience.caches.clients(), audience.attention()), (0, 0));
    }

    #[test]
    fn only_keys_that_were_read_or_have_a_prefix_concern_caches() {
        let (audience, mut prefixes) = (Arc::new(Audience::default()), Prefixes::default());
        let mut concerned =
            || [&b"k"[..], b"user:1"].map(|key| audience.caches.may_concern(key, &mut prefixes));
        let reader = tracker(&audience, 1, ON);
        assert_eq!(concerned(), [false, false]);
        audience.caches.remember(b"k", &reader, ANY, &mut Vec::new());
        assert_eq!(concerned(), [true, false]);
        let of_users = Options { broadcast: true, prefixes: [b"user:".to_vec()].into(), ..ON };
        let listener = tracker(&audience, 2, of_users);
        audience.caches.invalidate(&changed(&["k"], 3), 3, &mut Vec::new());
        assert_eq!(concerned(), [false, true]);
        drop(listener);
        assert_eq!(concerned(), [false, false]);
    }

    #[test]
    fn a_full_table_forgets_keys_and_tells_their_readers() {
        let audience = Arc::new(Audience::default());
        let reader = tracker(&audience, 1, ON);
        let mut pushes = Vec::new();
        for number in 0..1000 {
            audience.caches.remember(
                format!("k{number}").as_bytes(),
                &reader,
                TableLimit::new(100, 0),
                &mut pushes,
            );
        }
        let [keys, ..] = audience.caches.counts();
        assert!(keys <= 100 && keys + pushes.len() == 1000, "{keys} and {}", pushes.len());
        audience.caches.trim(TableLimit::new(10, 0), &mut pushes);
        assert_eq!(audience.caches.counts()[0], 10);
        audience.caches.flush(0, &mut pushes);
        assert_eq!(audience.caches.counts()[0], 0);
        assert_eq!(told(pushes).last().expect("the flush"), &(vec![1], "all".to_string()));
    }

    #[test]
    fn clients_that_have_left_are_forgotten() {
        let audience = Arc::new(Audience::default());
        let (caches, stays, mut pushes) = (&audience.caches, tracker(&audience, 1, ON), Vec::new());
        caches.remember(b"k", &stays, ANY, &mut pushes);
        let alone = caches.memory();
        for id in 2..1000 {
            let leaves = tracker(&audience, id, ON);
            caches.remember(b"k", &leaves, ANY, &mut pushes);
            caches.remember(&id.to_le_bytes(), &leaves, ANY, &mut pushes);
        }
        assert!(caches.counts()[1] < 1010, "a key that is read forgets them at once");
        caches.sweep();
        assert_eq!((caches.counts(), caches.memory()), ([1, 1, 0], alone));
        caches.invalidate(&changed(&["k"], 0), 0, &mut pushes);
        assert_eq!((told(pushes), caches.memory()), (vec![(vec![1], "k".to_string())], 0));
    }

    #[test]
    fn the_table_takes_a_part_of_maxmemory() {
        let audience = Arc::new(Audience::default());
        let (reader, most, mut pushes) =
            (tracker(&audience, 1, ON), TableLimit::new(0, 16 << 20), Vec::new());
        for number in 0..3000 {
            audience.caches.remember(
                format!("{number:0$}", 1 + number).as_bytes(),
                &reader,
                most,
                &mut pushes,
            );
            assert!(audience.caches.memory() <= (2 << 20) + (32 << 10), "{number}");
        }
        assert!(audience.caches.memory() > 1 << 20);
        assert_eq!(audience.caches.counts()[0] + pushes.len(), 3000);
    }

    #[test]
    fn each_prefix_of_a_key_is_found_among_others() {
        let word = |number: u32| format!("{number:b}").as_bytes()[1..].to_vec();
        for step in 1..7 {
            let all: BTreeMap<Vec<u8>, ()> = (1..32).step_by(step).map(|number| (word(number), ())).collect();
            for key in (1..64).map(word) {
                let expected = all.keys().rev().filter(|prefix| key.starts_with(prefix));
                assert!(prefixes_of(&key, &all).map(|(prefix, ())| prefix).eq(expected), "{key:?}");
            }
        }
    }

    #[test]
    fn clients_with_prefixes_hear_of_all_their_keys_together() {
        let audience = Arc::new(Audience::default());
        let of = |prefix: &str, no_loop: bool| Options {
            broadcast: true,
            no_loop,
            prefixes: [prefix.as_bytes().to_vec()].into(),
            ..ON
        };
        let _trackers = [
            tracker(&audience, 1, of("a", false)),
            tracker(&audience, 2, of("a", true)),
            tracker(&audience, 3, of("", false)),
        ];
        let mut pushes = Vec::new();
        let keys = Changes::from([("a2", 5), ("a1", 2), ("b", 2)].map(|(key, by)| (key.into(), by)));
        audience.caches.broadcast(&keys, 9, &mut pushes);
        let expected = [(vec![3], "a1 a2 b"), (vec![1], "a1 a2"), (vec![2], "a2")];
        assert_eq!(told(pushes), expected.map(|(to, keys)| (to, keys.to_string())));
    }
}
