//! Who listens to what: channels, patterns and shard channels, with their subscribers on all cores.
//!
//! ```text
//!     SUBSCRIBE news --> Subscriptions of the client --> Audience: news -> core 0: 5, 9; core 2: 4
//!     PUBLISH news x --> Audience::publish --> Push: x, for 5 and 9 of core 0, and 4 of core 2
//! ```
//!
//! All cores share one audience, so a subscription counts everywhere as soon as it is confirmed, and PUBLISH answers with
//! the exact number of receivers. Topics are spread over many locks. Each is held for one look-up or one change.
//!
//! A [`Push`] has the receivers of the moment at which it was made. A client may have unsubscribed since then. It gets
//! nothing after the confirmation: its session knows when it unsubscribed last
//! ([`Session::unsubscribed_at`](crate::clients::Session::unsubscribed_at)), and newer pushes than that are looked at closely.

use crate::clients::Session;
use crate::clients::core_ports::divide_move;
use crate::flow::budget::{Budget, Claim, Use};
use crate::pushes::event_topics;
use crate::pushes::tracking::{Caches, Tracker};
use cluster::{ClientKind, RoutingNode, SlotMove, SlotNotice};
use resp::{Protocol, Reply};
use slot::SlotSet;
use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasher;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{
    Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, Weak,
};

/// Locks over which channels are spread: as many as there may be cores.
const LOCKS: usize = 64;
/// The bytes that a channel or a pattern takes beside its name and its subscriptions, about.
const TOPIC_BYTES: usize = 128;

/// Where a client is: its core, and the name of its connection there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seat {
    /// The core.
    pub core: u8,
    /// The connection.
    pub conn: u64,
}

/// The ways in which a client can subscribe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// SUBSCRIBE: one channel.
    Channel,
    /// PSUBSCRIBE: all channels whose names match.
    Pattern,
    /// SSUBSCRIBE: one channel, which belongs to the shard of its slot.
    Shard,
    /// MONITOR: all commands. The name is empty.
    Monitor,
}

/// Connections that get the same, by core.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receivers(Vec<(u8, Arc<Vec<u64>>)>);

impl Receivers {
    /// Returns one connection alone.
    pub fn one(seat: Seat) -> Receivers {
        Receivers(vec![(seat.core, Arc::new(vec![seat.conn]))])
    }

    /// Returns several connections of one core.
    pub fn several(core: u8, conns: Vec<u64>) -> Receivers {
        Receivers(vec![(core, Arc::new(conns))])
    }

    /// Returns how many connections there are.
    pub fn len(&self) -> usize {
        self.0.iter().map(|(_, conns)| conns.len()).sum()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the connections of one core.
    pub fn on(&self, core: u8) -> &[u64] {
        self.0.iter().find(|(of, _)| *of == core).map_or(&[], |(_, conns)| conns)
    }

    /// Returns all connections.
    pub fn seats(&self) -> impl Iterator<Item = Seat> + '_ {
        self.0.iter().flat_map(|(core, conns)| conns.iter().map(|&conn| Seat { core: *core, conn }))
    }

    /// Whether two pushes have the same receivers on a core, as messages on one channel mostly do.
    pub fn are_same_on(core: u8, a: &Receivers, b: &Receivers) -> bool {
        let on =
            |all: &Receivers| all.0.iter().find(|(of, _)| *of == core).map(|(_, conns)| Arc::as_ptr(conns));
        on(a) == on(b)
    }

    /// Returns the cores, one bit each.
    pub fn cores(&self) -> u64 {
        self.0.iter().fold(0, |cores, (core, _)| cores | 1 << core)
    }

    /// Adds a connection.
    pub fn add(&mut self, Seat { core, conn }: Seat) {
        match self.0.iter_mut().find(|(of, _)| *of == core) {
            Some((_, conns)) => Arc::make_mut(conns).push(conn),
            None => self.0.push((core, Arc::new(vec![conn]))),
        }
    }

    fn remove(&mut self, Seat { core, conn }: Seat) {
        let Some(at) = self.0.iter().position(|(of, _)| *of == core) else { return };
        let conns = Arc::make_mut(&mut self.0[at].1);
        conns.retain(|other| *other != conn);
        if conns.is_empty() {
            self.0.remove(at);
        }
    }
}

/// Directs pushes to the new seats of clients that have moved. `moves` has the old and the new seat of each.
pub fn readdress(pushes: &mut [Arc<Push>], moves: &[(Seat, Seat)]) {
    // Messages on one channel go on sharing their lists of receivers.
    for group in pushes.chunk_by_mut(|a, b| a.to == b.to) {
        let mut to = group[0].to.clone();
        for &(old, new) in moves.iter().filter(|(old, _)| group[0].to.on(old.core).contains(&old.conn)) {
            to.remove(old);
            to.add(new);
        }
        if to != group[0].to {
            group.iter_mut().for_each(|push| Arc::make_mut(push).to = to.clone());
        }
    }
}

/// Something that clients get without having asked for it at this moment.
#[derive(Clone, Debug)]
pub struct Push {
    /// The connections that get it.
    pub to: Receivers,
    /// What they get.
    pub notice: Notice,
    /// How often clients had unsubscribed when the receivers were listed.
    pub made_at: u64,
    /// Whether it tells of evicted keys. Then it does not count for `maxmemory`: more keys would go for it, and so on.
    pub is_of_eviction: bool,
    /// The period of sync commit in which a leader has made it, or 0.
    pub period: u32,
    /// The core at whose port the push is heard, if not at the ports of all cores.
    pub of_core: Option<u8>,
    unsent: UnsentClaim,
}

/// The memory of a push, from the first time that a receiver has not taken it at once.
#[derive(Debug, Default)]
struct UnsentClaim(OnceLock<Claim>);

impl Clone for UnsentClaim {
    fn clone(&self) -> UnsentClaim {
        UnsentClaim::default()
    }
}

impl Push {
    /// Makes a push that does not tell of evicted keys.
    pub fn new(to: Receivers, notice: Notice, made_at: u64) -> Push {
        Push {
            to,
            notice,
            made_at,
            is_of_eviction: false,
            period: 0,
            of_core: None,
            unsent: UnsentClaim::default(),
        }
    }

    /// Returns how many bytes of memory the push takes, about.
    pub fn memory(&self) -> usize {
        size_of::<Push>() + self.notice.len()
    }

    /// Counts the push as unsent until it is dropped, once for all its receivers.
    pub fn count_as_unsent(&self, budget: &Arc<Budget>) {
        self.unsent.0.get_or_init(|| {
            let mut claim = Claim::default();
            claim.hold(budget, Use::Replies, self.memory());
            claim
        });
    }

    /// Whether the receivers have to drop keys from their caches.
    pub fn is_invalidation(&self) -> bool {
        matches!(self.notice, Notice::Invalidated { .. })
    }
}

/// What a push says.
#[derive(Clone, Debug)]
pub enum Notice {
    /// A message on a channel to which the receivers subscribe in this way. For a pattern, the pattern comes first.
    Message {
        /// The pattern that matches the channel.
        pattern: Option<Arc<[u8]>>,
        /// Whether the channel belongs to a shard.
        shard: bool,
        /// The channel.
        channel: Arc<[u8]>,
        /// The message.
        text: Arc<Vec<u8>>,
    },
    /// The receivers have lost this shard channel, because its slot has left the shard. Each of them has so
    /// many shard channels left.
    Unsubscribed(Arc<[u8]>, usize),
    /// What the receivers may have in their caches is no longer valid (CLIENT TRACKING).
    Invalidated {
        /// The keys; none if all are meant.
        keys: Option<Vec<Vec<u8>>>,
        /// The client that changed the keys is the one that may have them in its cache.
        by_reader: bool,
        /// The client that may have the keys, if the receiver hears instead of it, with the receiver's id.
        redirected: Option<(Weak<Tracker>, u64)>,
    },
    /// The client with this id is gone, to which the receiver has redirected its invalidations.
    RedirectBroken(u64),
    /// The line of a command, for MONITOR.
    Monitored(Vec<u8>),
    /// Slots move to other nodes (CLIENT MAINT_NOTIFICATIONS). The receivers come by this kind of address, and
    /// know the ports of cores if the flag is set.
    SlotsMove(Arc<SlotNotice>, ClientKind, bool),
    /// The receiver has moved to this seat, and no push for its old seat follows. The client does not see this notice.
    Moved(Seat),
    /// A message for the receivers was dropped for lack of memory. They are closed, and do not see this notice.
    Lost,
}

impl Notice {
    /// Writes the notice in the receiver's version of the protocol.
    pub fn write(&self, reply: &mut Reply) {
        match self {
            Notice::Message { pattern, shard, channel, text } => {
                reply.push(3 + usize::from(pattern.is_some()));
                match pattern {
                    Some(pattern) => {
                        reply.bulk(b"pmessage");
                        reply.bulk(pattern);
                    }
                    None => reply.bulk(if *shard { b"smessage" } else { b"message" }),
                }
                reply.bulk(channel);
                reply.bulk_shared(text);
            }
            Notice::Unsubscribed(channel, left) => {
                reply.push(3);
                reply.bulk(b"sunsubscribe");
                reply.bulk(channel);
                reply.integer(*left as i64);
            }
            Notice::Invalidated { keys, .. } => {
                if reply.is_resp3() {
                    reply.push(2);
                    reply.bulk(b"invalidate");
                } else {
                    reply.push(3);
                    reply.bulk(b"message");
                    reply.bulk(b"__redis__:invalidate");
                }
                match keys {
                    None => reply.null(),
                    Some(keys) => {
                        reply.array(keys.len());
                        keys.iter().for_each(|key| reply.bulk(key));
                    }
                }
            }
            Notice::RedirectBroken(id) => {
                reply.push(2);
                reply.bulk(b"tracking-redir-broken");
                reply.integer(*id as i64);
            }
            Notice::Monitored(line) => reply.raw(line),
            Notice::Moved(_) | Notice::Lost => {}
            Notice::SlotsMove(notice, client, knows_cores) => {
                write_moves(notice, *client, *knows_cores, reply)
            }
        }
    }

    /// Returns how many bytes the notice has, about.
    #[allow(clippy::len_without_is_empty, reason = "no notice is empty")]
    pub fn len(&self) -> usize {
        const HEADERS: usize = 40;
        match self {
            Notice::Message { pattern, channel, text, .. } => {
                HEADERS + pattern.as_ref().map_or(0, |pattern| pattern.len()) + channel.len() + text.len()
            }
            Notice::Unsubscribed(channel, _) => HEADERS + channel.len(),
            Notice::Invalidated { keys, .. } => {
                HEADERS + keys.iter().flatten().map(|key| key.len() + HEADERS / 4).sum::<usize>()
            }
            Notice::RedirectBroken(_) | Notice::Moved(_) | Notice::Lost => HEADERS,
            Notice::Monitored(line) => line.len(),
            Notice::SlotsMove(notice, ..) => HEADERS + notice.moves.len() * HEADERS,
        }
    }

    /// Returns the subscription without which a client does not get this notice.
    fn topic(&self) -> Option<(Kind, &[u8])> {
        match self {
            Notice::Message { pattern: Some(pattern), .. } => Some((Kind::Pattern, pattern)),
            Notice::Message { shard: true, channel, .. } => Some((Kind::Shard, channel)),
            Notice::Message { channel, .. } => Some((Kind::Channel, channel)),
            Notice::Monitored(_) => Some((Kind::Monitor, b"")),
            Notice::Unsubscribed(..)
            | Notice::Invalidated { .. }
            | Notice::RedirectBroken(_)
            | Notice::Moved(_)
            | Notice::Lost
            | Notice::SlotsMove(..) => None,
        }
    }
}

/// Writes a notice about slots, with the addresses of nodes as CLUSTER SLOTS shows them.
fn write_moves(notice: &SlotNotice, client: ClientKind, knows_cores: bool, reply: &mut Reply) {
    let text = |slots: &SlotSet| {
        let ranges = slots.ranges().map(|range| match (range.0.get(), range.1.get()) {
            (first, last) if first == last => first.to_string(),
            (first, last) => format!("{first}-{last}"),
        });
        ranges.collect::<Vec<_>>().join(",")
    };
    reply.push(3);
    if notice.is_over {
        let address = |node: &RoutingNode, port: u16| format!("{}:{port}", node.endpoint_for(client.family));
        let mut rows = Vec::new();
        for one in &notice.moves {
            let SlotMove { source, destination, slots } = one;
            let mut add = |[from, to]: [u16; 2], slots: &SlotSet| {
                rows.push([address(source, from), address(destination, to), text(slots)])
            };
            match knows_cores {
                true => divide_move(one, client).iter().for_each(|(ports, slots)| add(*ports, slots)),
                false => add([source.port_for(client), destination.port_for(client)], slots),
            }
        }
        reply.bulk(b"SMIGRATED");
        reply.integer(notice.number as i64);
        reply.array(rows.len());
        for row in rows {
            reply.array(3);
            row.iter().for_each(|field| reply.bulk(field.as_bytes()));
        }
    } else {
        let mut all = SlotSet::new();
        notice.moves.iter().for_each(|one| all.union_with(&one.slots));
        reply.bulk(b"SMIGRATING");
        reply.integer(notice.number as i64);
        reply.bulk(text(&all).as_bytes());
    }
}

type Topics = HashMap<Arc<[u8]>, Receivers>;

/// Channels with their subscribers, spread over many locks.
#[derive(Debug)]
struct Channels {
    parts: Box<[RwLock<Topics>]>,
    hasher: std::hash::RandomState,
    /// How many channels there are.
    count: AtomicUsize,
}

impl Default for Channels {
    fn default() -> Channels {
        let parts = (0..LOCKS).map(|_| RwLock::default()).collect();
        Channels { parts, hasher: std::hash::RandomState::new(), count: AtomicUsize::new(0) }
    }
}

impl Channels {
    fn part(&self, channel: &[u8]) -> &RwLock<Topics> {
        &self.parts[self.hasher.hash_one(channel) as usize % LOCKS]
    }

    fn names(&self, is_wanted: impl Fn(&[u8]) -> bool) -> Vec<Arc<[u8]>> {
        let parts = self.parts.iter();
        let names = |part: &RwLock<Topics>| -> Vec<Arc<[u8]>> {
            read(part).keys().filter(|name| is_wanted(name)).cloned().collect()
        };
        let mut all: Vec<_> = parts.flat_map(names).collect();
        all.sort_unstable();
        all
    }
}

/// All subscriptions of a node.
#[derive(Debug, Default)]
pub struct Audience {
    channels: Channels,
    shard_channels: Channels,
    patterns: RwLock<Topics>,
    pattern_count: AtomicUsize,
    monitors: RwLock<Topics>,
    monitor_count: AtomicUsize,
    clients: AtomicUsize,
    /// How often a client has unsubscribed.
    unsubscribed: AtomicU64,
    /// Which clients may have which keys in their caches.
    pub caches: Caches,
    /// How many channels and patterns need each of the bits for keyspace events.
    event_topics: Mutex<[usize; event_topics::BITS.len()]>,
    /// The bits of [`TRACKED`] and [`MONITORED`], and those for keyspace events.
    attention: AtomicU32,
    pushes_of_bus: Mutex<Vec<u64>>,
}

/// Some client tracks keys (CLIENT TRACKING): cores tell it what they change.
pub const TRACKED: u32 = 1;
/// Some client monitors commands (MONITOR): cores tell it what they run.
pub const MONITORED: u32 = 2;

/// Nobody panics while holding one of these locks, so what they guard is whole.
fn read(topics: &RwLock<Topics>) -> RwLockReadGuard<'_, Topics> {
    topics.read().unwrap_or_else(PoisonError::into_inner)
}

fn write(topics: &RwLock<Topics>) -> RwLockWriteGuard<'_, Topics> {
    topics.write().unwrap_or_else(PoisonError::into_inner)
}

impl Audience {
    /// Makes the pushes of a message, and returns how many clients get it.
    pub fn publish(&self, shard: bool, channel: &[u8], text: &[u8], pushes: &mut Vec<Arc<Push>>) -> usize {
        let (before, mut shared) = (pushes.len(), None);
        let channels = if shard { &self.shard_channels } else { &self.channels };
        let mut push = |pattern: Option<&Arc<[u8]>>, channel: &Arc<[u8]>, to: &Receivers| {
            let text = Arc::clone(shared.get_or_insert_with(|| Arc::new(text.to_vec())));
            let notice =
                Notice::Message { pattern: pattern.cloned(), shard, channel: Arc::clone(channel), text };
            // Read under the lock: whoever unsubscribes later has a higher number.
            let made_at = self.unsubscribed.load(Ordering::Acquire);
            pushes.push(Arc::new(Push::new(to.clone(), notice, made_at)));
        };
        if channels.count.load(Ordering::Acquire) > 0
            && let Some((name, to)) = read(channels.part(channel)).get_key_value(channel)
        {
            push(None, name, to);
        }
        if !shard && self.pattern_count.load(Ordering::Acquire) > 0 {
            let mut name = None;
            let patterns = read(&self.patterns);
            let mut matching: Vec<_> =
                patterns.iter().filter(|(pattern, _)| config::glob::matches(pattern, channel)).collect();
            matching.sort_unstable_by_key(|(pattern, _)| *pattern);
            for (pattern, to) in matching {
                push(Some(pattern), name.get_or_insert_with(|| Arc::from(channel)), to);
            }
        }
        pushes[before..].iter().map(|push| push.to.len()).sum()
    }

    /// Returns how many pushes the cluster bus has made for each core. The bus holds this lock while it makes pushes.
    pub fn pushes_of_bus(&self) -> MutexGuard<'_, Vec<u64>> {
        let mut counts = self.pushes_of_bus.lock().unwrap_or_else(PoisonError::into_inner);
        counts.resize(u64::BITS as usize, 0);
        counts
    }

    /// Returns what cores have to look at, as bits. Each core asks before it runs a command, so whoever has been told that it
    /// tracks or monitors misses nothing.
    #[inline]
    pub fn attention(&self) -> u32 {
        self.attention.load(Ordering::Acquire)
    }

    /// Sets one of the bits of [`Audience::attention`].
    pub fn attend(&self, bit: u32, is_wanted: bool) {
        match is_wanted {
            true => self.attention.fetch_or(bit, Ordering::AcqRel),
            false => self.attention.fetch_and(!bit, Ordering::AcqRel),
        };
    }

    /// Counts a name that gets its first subscriber or loses its last one, if it may get keyspace events.
    fn count_event_topic(&self, kind: Kind, name: &[u8], is_new: bool) {
        let bits = event_topics::bits_of(kind, name);
        if bits == 0 {
            return;
        }
        let mut counts = self.event_topics.lock().unwrap_or_else(PoisonError::into_inner);
        for (count, bit) in counts.iter_mut().zip(event_topics::BITS).filter(|(_, bit)| bits & bit != 0) {
            *count = if is_new { *count + 1 } else { *count - 1 };
            self.attend(bit, *count > 0);
        }
    }

    /// Whether a message on this channel has a receiver.
    pub fn is_heard(&self, channel: &[u8]) -> bool {
        let has_any = |count: &AtomicUsize| count.load(Ordering::Acquire) > 0;
        has_any(&self.channels.count) && read(self.channels.part(channel)).contains_key(channel)
            || has_any(&self.pattern_count)
                && read(&self.patterns).keys().any(|pattern| config::glob::matches(pattern, channel))
    }

    /// Makes the push of a command's line for the clients that monitor. The command's client is connected to `core`.
    pub fn monitor(&self, line: Vec<u8>, core: u8, pushes: &mut Vec<Arc<Push>>) {
        if let Some(to) = read(&self.monitors).get(&b""[..]) {
            let made_at = self.unsubscribed.load(Ordering::Acquire);
            let push = Push::new(to.clone(), Notice::Monitored(line), made_at);
            pushes.push(Arc::new(Push { of_core: Some(core), ..push }));
        }
    }

    /// Returns the channels that have subscribers and that `is_wanted` accepts, sorted.
    pub fn names(&self, shard: bool, is_wanted: impl Fn(&[u8]) -> bool) -> Vec<Arc<[u8]>> {
        let channels = if shard { &self.shard_channels } else { &self.channels };
        channels.names(is_wanted)
    }

    /// Returns how many clients subscribe to a channel. Those that do so by a pattern do not count.
    pub fn subscribers(&self, shard: bool, channel: &[u8]) -> usize {
        let channels = if shard { &self.shard_channels } else { &self.channels };
        read(channels.part(channel)).get(channel).map_or(0, Receivers::len)
    }

    /// Returns how many clients of one core subscribe to a channel.
    pub fn subscribers_on(&self, core: u8, channel: &[u8]) -> usize {
        read(self.channels.part(channel)).get(channel).map_or(0, |to| to.on(core).len())
    }

    /// Returns how many patterns have a subscriber on this core, and none on a lower one. So each counts for one core.
    pub fn patterns_of(&self, core: u8) -> usize {
        read(&self.patterns).values().filter(|to| to.cores().trailing_zeros() == u32::from(core)).count()
    }

    /// Returns how many channels, patterns and shard channels have subscribers.
    pub fn counts(&self) -> [usize; 3] {
        let counts = [&self.channels.count, &self.pattern_count, &self.shard_channels.count];
        counts.map(|count| count.load(Ordering::Relaxed))
    }

    /// Returns how many clients subscribe to channels. Those that monitor commands do not count.
    pub fn clients(&self) -> usize {
        let monitors = read(&self.monitors).get(&b""[..]).map_or(0, Receivers::len);
        self.clients.load(Ordering::Relaxed).saturating_sub(monitors)
    }

    /// Returns the connections of one core that subscribe to a shard channel.
    pub fn shard_subscribers_on(&self, core: u8, channel: &[u8]) -> Vec<u64> {
        read(self.shard_channels.part(channel)).get(channel).map_or(Vec::new(), |to| to.on(core).to_vec())
    }

    /// Returns the bytes of the table of tracked keys, and those of channels and patterns that no client is charged for.
    pub fn memory(&self) -> usize {
        self.caches.memory() + self.counts().iter().sum::<usize>() * TOPIC_BYTES
    }

    fn topics(&self, kind: Kind, name: &[u8]) -> (&RwLock<Topics>, &AtomicUsize) {
        match kind {
            Kind::Channel => (self.channels.part(name), &self.channels.count),
            Kind::Shard => (self.shard_channels.part(name), &self.shard_channels.count),
            Kind::Pattern => (&self.patterns, &self.pattern_count),
            Kind::Monitor => (&self.monitors, &self.monitor_count),
        }
    }

    /// Adds a subscriber, and returns the name as it is kept here.
    fn add(&self, kind: Kind, name: &[u8], seat: Seat) -> Arc<[u8]> {
        let (topics, count) = self.topics(kind, name);
        let mut topics = write(topics);
        let name = topics.get_key_value(name).map_or_else(|| Arc::from(name), |(name, _)| Arc::clone(name));
        let to = topics.entry(Arc::clone(&name)).or_default();
        if to.is_empty() {
            count.fetch_add(1, Ordering::Release);
            self.count_event_topic(kind, &name, true);
        }
        to.add(seat);
        if kind == Kind::Monitor {
            self.attend(MONITORED, true);
        }
        name
    }

    /// Removes a subscriber, and returns the number of this change.
    fn remove(&self, kind: Kind, name: &[u8], seat: Seat) -> u64 {
        let (topics, count) = self.topics(kind, name);
        let mut topics = write(topics);
        if let Some(to) = topics.get_mut(name) {
            to.remove(seat);
            if to.is_empty() {
                topics.remove(name);
                if topics.len() < topics.capacity() / 8 {
                    topics.shrink_to_fit();
                }
                count.fetch_sub(1, Ordering::Release);
                self.count_event_topic(kind, name, false);
                if kind == Kind::Monitor {
                    self.attend(MONITORED, false);
                }
            }
        }
        self.unsubscribed.fetch_add(1, Ordering::AcqRel) + 1
    }
}

/// Where a client is, and the names to which it subscribes, sorted.
#[derive(Debug, Default)]
struct Own {
    seat: Seat,
    channels: BTreeSet<Arc<[u8]>>,
    patterns: BTreeSet<Arc<[u8]>>,
    shard_channels: BTreeSet<Arc<[u8]>>,
    monitors: BTreeSet<Arc<[u8]>>,
    /// The bytes of all these names.
    bytes: usize,
}

impl Own {
    fn of(&mut self, kind: Kind) -> &mut BTreeSet<Arc<[u8]>> {
        match kind {
            Kind::Channel => &mut self.channels,
            Kind::Pattern => &mut self.patterns,
            Kind::Shard => &mut self.shard_channels,
            Kind::Monitor => &mut self.monitors,
        }
    }

    /// The number that confirmations show: channels and patterns are counted together.
    fn count(&self, kind: Kind) -> usize {
        match kind {
            Kind::Shard => self.shard_channels.len(),
            _ => self.channels.len() + self.patterns.len(),
        }
    }
}

/// The subscriptions of one client. All copies of its session share them. They end with the last copy.
#[derive(Debug)]
pub struct Subscriptions {
    audience: Arc<Audience>,
    own: Mutex<Own>,
}

impl Subscriptions {
    /// Returns the subscriptions of a client that has none.
    pub fn new(audience: &Arc<Audience>, seat: Seat) -> Subscriptions {
        audience.clients.fetch_add(1, Ordering::Relaxed);
        Subscriptions { audience: Arc::clone(audience), own: Mutex::new(Own { seat, ..Own::default() }) }
    }

    fn own(&self) -> MutexGuard<'_, Own> {
        self.own.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes, and returns how many subscriptions the client has, as confirmations count them.
    pub fn add(&self, kind: Kind, name: &[u8]) -> usize {
        let mut own = self.own();
        if !own.of(kind).contains(name) {
            let name = self.audience.add(kind, name, own.seat);
            own.bytes += name.len();
            own.of(kind).insert(name);
        }
        own.count(kind)
    }

    /// Unsubscribes. Returns the number of this change in the order of the audience, if it was one.
    pub fn remove(&self, kind: Kind, name: &[u8]) -> Option<u64> {
        let mut own = self.own();
        own.of(kind).remove(name).then(|| {
            own.bytes -= name.len();
            self.audience.remove(kind, name, own.seat)
        })
    }

    /// Changes the seat of all subscriptions at one moment: no push for the old seat is made after one for the new seat.
    fn move_to(&self, seat: Seat) {
        let mut own = self.own();
        let old = std::mem::replace(&mut own.seat, seat);
        let mut all = Vec::new();
        for kind in [Kind::Channel, Kind::Pattern, Kind::Shard, Kind::Monitor] {
            all.extend(
                own.of(kind).iter().map(|name| (self.audience.topics(kind, name).0, Arc::clone(name))),
            );
        }
        // Only this function holds several locks, and it takes them in the order of their addresses.
        all.sort_unstable_by_key(|(topics, _)| std::ptr::from_ref(*topics));
        let by_lock = all.chunk_by(|one, other| std::ptr::eq(one.0, other.0));
        let mut locked: Vec<_> = by_lock.map(|names| (write(names[0].0), names)).collect();
        for (topics, names) in &mut locked {
            for (_, name) in *names {
                let to = topics.get_mut(name).expect("the client subscribes to it");
                to.remove(old);
                to.add(seat);
            }
        }
    }

    /// Ends all of them. Returns the number of the last change in the order of the audience, if there was one.
    pub fn end(&self) -> Option<u64> {
        let mut last = None;
        for kind in [Kind::Channel, Kind::Pattern, Kind::Shard, Kind::Monitor] {
            for name in self.names(kind) {
                last = self.remove(kind, &name).or(last);
            }
        }
        last
    }

    /// Returns the names to which the client subscribes in this way.
    pub fn names(&self, kind: Kind) -> Vec<Arc<[u8]>> {
        self.own().of(kind).iter().cloned().collect()
    }

    /// Returns how many channels, patterns and shard channels the client subscribes to.
    pub fn counts(&self) -> [usize; 3] {
        let own = self.own();
        [own.channels.len(), own.patterns.len(), own.shard_channels.len()]
    }

    /// Returns how many subscriptions the client has, as confirmations count them.
    pub fn count(&self, kind: Kind) -> usize {
        self.own().count(kind)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.counts() == [0; 3]
    }

    /// Whether the client subscribes to this.
    /// Returns how many subscriptions there are, and the bytes of their names.
    pub fn size(&self) -> (usize, usize) {
        let own = self.own();
        (own.count(Kind::Channel) + own.count(Kind::Shard), own.bytes)
    }

    fn has(&self, kind: Kind, name: &[u8]) -> bool {
        self.own().of(kind).contains(name)
    }
}

/// A message that the other nodes of the cluster get, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Published {
    /// Whether only the nodes of the shard get it.
    pub shard: bool,
    /// The channel.
    pub channel: Vec<u8>,
    /// The message.
    pub text: Vec<u8>,
}

impl Session {
    /// Gives the client another seat. All pushes that are made from here on go there.
    pub fn move_to(&mut self, seat: Seat) {
        self.seat = seat;
        self.subscriptions.iter().chain(&self.monitor).for_each(|subscriptions| subscriptions.move_to(seat));
        self.tracker.iter().for_each(|tracker| tracker.move_to(seat));
    }

    /// Whether the client still wants a push that was made for it. It may have unsubscribed, or changed its protocol.
    #[inline]
    pub fn wants(&self, push: &Push) -> bool {
        match &push.notice {
            // RESP2 has pushes for subscribers only.
            Notice::Invalidated { redirected, .. } => {
                self.protocol == Protocol::Resp3 || redirected.is_some() && self.subscriptions.is_some()
            }
            Notice::RedirectBroken(_) | Notice::SlotsMove(..) => self.protocol == Protocol::Resp3,
            _ if push.of_core.is_some_and(|core| !self.asks_for_core(core)) => false,
            notice => self.unsubscribed_at <= push.made_at || self.still_wants(notice),
        }
    }

    #[cold]
    fn still_wants(&self, notice: &Notice) -> bool {
        let Some((kind, name)) = notice.topic() else { return true };
        let subscriptions = if kind == Kind::Monitor { &self.monitor } else { &self.subscriptions };
        subscriptions.as_ref().is_some_and(|subscriptions| subscriptions.has(kind, name))
    }
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        self.end();
        self.audience.clients.fetch_sub(1, Ordering::Relaxed);
    }
}
