//! Pushes: what clients get without having asked for it at this moment (rule R14).
//!
//! ```text
//!     a command publishes --only clients of this core listen--> they get it before they notice anything later
//!                         --others, too--> end of the turn: an entry of the order --> each core, at its place
//! ```
//!
//! 1. All cores deliver messages in one order, that of the entries. A message of which this core alone knows passes none
//!    that waits for an entry.
//! 2. A client whose commands are under way elsewhere gets its pushes behind their replies: one of these may confirm the
//!    subscription. A client whose command runs here gets them behind its reply, as in Redis.
//! 3. Caches are told at once that a key has changed (CLIENT TRACKING): no later reply may show the change before. A client
//!    whose commands are under way is told twice, before their replies and behind them, since one of these may still have
//!    the old value. Far above `maxmemory`, an evicted key is only told behind them: they may be its cause.
//! 4. What a slow reader has not taken is kept by reference, so however many clients do not read, a message is in memory
//!    once. It counts for `client-output-buffer-limit` as if each had a copy.
//! 5. The pushes of a transaction wait for its end. Before that its changes have no number, so neither the AOF nor sync commit
//!    could hold them back.

use crate::connection::{Connection, Connections, Whereabouts};
use crate::flow::FlowControl;
use crate::flow::limit::ClientLimit;
use crate::ids::ConnId;
use crate::memory::Memory;
use crate::message::relocation::Via;
use crate::pushes::Pushes;
use crate::relocation::missed_pushes::MissedPushes;
use cluster::{ClientKind, SlotNotice};
use engine::Engine;
use replication::sync::Shown;
use resp::{Mark, Protocol, Reply};
use state::clients::Session;
use state::flow::budget::SMALL;
use state::pushes::subscribers::{Kind, Notice, Push, Receivers};
use std::sync::Arc;

/// Unsent bytes of a client from which on its pushes are kept by reference.
const COPIED: usize = 4 * 1024;
/// Bytes of such pushes that are copied to be sent together, about.
const PIECE: usize = 32 * 1024;

impl Pushes {
    /// Takes over what commands have said to clients and to other nodes since the last call.
    /// `by` is the id of the client that has sent them; 0 if none has.
    #[inline]
    pub(crate) fn pass_on(&mut self, by: u64, engine: &mut Engine) {
        if engine.effects().has_news() && !engine.has_script() {
            self.pass_on_news(by, engine);
        }
    }

    /// Takes over the news of evicted keys. Returns whether any client hears of it.
    pub(crate) fn pass_on_eviction(&mut self, engine: &mut Engine) -> bool {
        if !engine.effects().has_news() {
            return false;
        }
        let is_heard = engine.tell_evictions();
        self.pass_on_news(0, engine);
        is_heard
    }

    #[cold]
    fn pass_on_news(&mut self, by: u64, engine: &mut Engine) {
        engine.tell_all(by);
        if engine.log.has_transaction() {
            // Rule 5.
            return;
        }
        self.add_published(engine.take_published());
        let periods = engine.facts().replication.sync.periods;
        for mut push in engine.take_pushes() {
            if periods.leads() {
                Arc::make_mut(&mut push).period = periods.current();
            }
            self.add(engine.keyspace.setup().core, by, push, &engine.facts().node.budget);
        }
    }

    /// Returns the next connection whose turn it is to be sent pushes.
    pub(crate) fn next_pushed(&mut self, connections: &mut Connections) -> Option<ConnId> {
        while let Some(conn) = self.next_to_send() {
            let Some(connection) = connections.get_mut(&conn) else { continue };
            connection.is_pushed = false;
            // The end of a send notes what has come meanwhile.
            if connection.in_flight > 0 {
                continue;
            }
            copy_unsent(connection, PIECE);
            // What went out with a reply meanwhile costs nothing.
            if !connection.out.is_empty() {
                self.count_sent();
                return Some(conn);
            }
        }
        None
    }
}

/// The parts of a core with which pushes are given to their receivers.
pub(crate) struct Delivery<'a> {
    pub pushes: &'a mut Pushes,
    pub missed_pushes: &'a mut MissedPushes,
    pub connections: &'a mut Connections,
    pub flow: &'a mut FlowControl,
    pub client_limit: &'a mut ClientLimit,
    pub memory: &'a Memory,
    pub engine: &'a mut Engine,
}

impl Delivery<'_> {
    /// Gives the same pushes to each of these connections. Returns those that are above an output limit, and may have to be closed.
    pub fn give(&mut self, via: Via, pushes: &[Arc<Push>], conns: &[u64]) -> Vec<ConnId> {
        let (mut encoded, mut too_slow) = ([None, None], Vec::new());
        let mut shown = self.engine.shown_by_push();
        // The term may have ended while the pushes came from another core.
        pushes.iter().filter(|push| push.period != 0).for_each(|push| shown.add(Shown::news(push.period)));
        let is_far =
            pushes.iter().any(|push| push.is_of_eviction) && self.memory.is_far_above_limit(self.engine);
        let has_lost = pushes.iter().any(|push| matches!(push.notice, Notice::Lost));
        let has_moves = !self.missed_pushes.is_empty();
        for &conn in conns {
            let conn = ConnId(conn);
            if has_moves && self.missed_pushes.keep(conn, via, pushes) {
                continue;
            }
            let Some(connection) = self.connections.get_mut(&conn) else {
                self.pushes.keep_for_running(conn, pushes);
                continue;
            };
            if !connection.stage.is_served() {
                continue;
            }
            if has_lost {
                connection.session.has_overrun = true;
                too_slow.push(conn);
                continue;
            }
            connection.session.shown.add(shown);
            let is_under_way = !connection.is_idle();
            let is_behind = connection.output_bytes() > COPIED && !connection.has_replies;
            if is_under_way || is_behind || !connection.unsent.is_empty() {
                let budget = &self.engine.facts().node.budget;
                pushes.iter().for_each(|push| connection.unsent.add(push, budget));
            } else if pushes.iter().all(|push| connection.session.wants(push)) {
                append(&mut encoded, pushes, conns.len(), &mut connection.out);
            } else {
                let wanted = pushes.iter().filter(|push| connection.session.wants(push));
                wanted.for_each(|push| push.notice.write(&mut connection.out));
            }
            if is_under_way {
                pushes.iter().for_each(|push| tell_ahead(connection, push, is_far));
            }
            self.pushes.note(connection);
            if connection.output_bytes() > SMALL && self.engine.reply_room().is_bounded() {
                self.flow.count(connection, self.engine);
            }
            if self.engine.settings().maxmemory_clients != 0 {
                self.client_limit.count(connection);
            }
            let limit = self.engine.settings().output_limit_of(&connection.session);
            if limit.is_reached(connection.output_bytes() as u64) {
                too_slow.push(conn);
            }
        }
        too_slow
    }

    /// Gives a connection the pushes that came while it was out of the table, because its command was running.
    #[cold]
    pub fn give_kept(&mut self, connection: &mut Connection) {
        let is_far = self.memory.is_far_above_limit(self.engine);
        for push in self.pushes.take_for_running(connection.id) {
            connection.session.has_overrun |= matches!(push.notice, Notice::Lost);
            connection.unsent.add(&push, &self.engine.facts().node.budget);
            if !connection.is_idle() && !connection.stage.is_gone() {
                tell_ahead(connection, &push, is_far);
            }
        }
        connection.session.shown.add(self.engine.shown_by_push());
    }
}

/// Returns the pushes that tell of slots on their way, for those of these clients that have asked for that.
pub(crate) fn of_moving_slots(
    notice: &Arc<SlotNotice>,
    conns: &[ConnId],
    connections: &Connections,
    core: u8,
) -> Vec<Arc<Push>> {
    let for_clients = |(kind, knows_cores): (ClientKind, bool)| {
        let hears = |session: &Session| {
            session.hears_of_moves && session.kind() == kind && session.knows_cores() == knows_cores
        };
        let hearing = conns.iter().filter(|conn| connections.get(conn).is_some_and(|it| hears(&it.session)));
        let hearing: Vec<u64> = hearing.map(|conn| conn.0).collect();
        let notice = Notice::SlotsMove(Arc::clone(notice), kind, knows_cores);
        (!hearing.is_empty())
            .then(|| Arc::new(Push::new(Receivers::several(core, hearing), notice, u64::MAX)))
    };
    ClientKind::ALL
        .into_iter()
        .flat_map(|kind| [(kind, false), (kind, true)])
        .filter_map(for_clients)
        .collect()
}

/// Ends subscriptions to shard channels whose slots belong to another shard, or to the successor of this node, which stops.
pub(crate) fn end_foreign_channels(connections: &Connections, core: u8, engine: &mut Engine) {
    let audience = Arc::clone(&engine.facts().node.audience);
    for channel in audience.names(true, |channel| is_foreign(engine, channel)) {
        for conn in audience.shard_subscribers_on(core, &channel) {
            let Some(connection) = connections.get(&ConnId(conn)) else { continue };
            engine.add_pushes(unsubscribe(&connection.session, &channel));
        }
    }
}

/// Does the same for one client, which was between two cores when the slots may have left.
pub(crate) fn end_foreign_channels_of(session: &Session, engine: &mut Engine) {
    for channel in session.subscriptions.iter().flat_map(|it| it.names(Kind::Shard)) {
        if is_foreign(engine, &channel) {
            engine.add_pushes(unsubscribe(session, &channel));
        }
    }
}

/// Takes a push whose receiver is gone. If another client had redirected its invalidations there, returns the push that tells it so.
pub(crate) fn of_broken_redirect(push: &Push) -> Option<Arc<Push>> {
    let Notice::Invalidated { redirected: Some((tracker, id)), .. } = &push.notice else { return None };
    let tracker = tracker.upgrade()?;
    tracker.options().is_broken = true;
    Some(Arc::new(Push::new(Receivers::one(tracker.seat()), Notice::RedirectBroken(*id), u64::MAX)))
}

/// Returns whether this node does not serve a shard channel.
fn is_foreign(engine: &Engine, channel: &[u8]) -> bool {
    let slot = slot::slot_of(channel);
    engine.facts().routing.as_ref().is_some_and(|routing| {
        !routing.owner(slot).is_some_and(|owner| owner.is_myself)
            && !engine.serves_channels_as_replica(routing, slot)
    })
}

/// Ends a client's subscription to a shard channel, and returns the push that tells it so.
fn unsubscribe(session: &Session, channel: &Arc<[u8]>) -> Option<Arc<Push>> {
    let subscriptions = session.subscriptions.as_ref().filter(|_| !session.is_plain)?;
    subscriptions.remove(Kind::Shard, channel);
    let notice = Notice::Unsubscribed(Arc::clone(channel), subscriptions.count(Kind::Shard));
    Some(Arc::new(Push::new(Receivers::one(session.seat), notice, u64::MAX)))
}

/// Copies pushes that were kept by reference into a connection's replies, until these have about so many bytes. No push may
/// pass the replies of commands that are under way.
pub(crate) fn copy_unsent(connection: &mut Connection, most: usize) {
    while connection.is_idle() && connection.out.len() < most {
        let Some(push) = connection.unsent.next() else { break };
        if !connection.stage.is_gone() && connection.session.wants(&push) {
            push.notice.write(&mut connection.out);
        }
    }
}

/// Tells a cache of a change in front of the replies of its commands that are under way (rule 3). `is_far` says whether the node is
/// far above `maxmemory`.
fn tell_ahead(connection: &mut Connection, push: &Push, is_far: bool) {
    let may_wait = is_far && push.is_of_eviction && matches!(connection.whereabouts, Whereabouts::Away);
    if concerns_reader(push)
        && !may_wait
        && !connection.placement.is_leaving()
        && connection.session.wants(push)
    {
        push.notice.write(&mut connection.out);
    }
}

/// Whether the receiver itself may have an old value in its cache that another client has changed.
fn concerns_reader(push: &Push) -> bool {
    matches!(push.notice, Notice::Invalidated { by_reader: false, redirected: None, .. })
}

/// Appends pushes in the receiver's version of the protocol. They are encoded once for each version, and several `receivers` share many.
fn append(encoded: &mut [Option<Reply>; 2], pushes: &[Arc<Push>], receivers: usize, out: &mut Reply) {
    let protocol = out.protocol();
    let reply = encoded[usize::from(protocol == Protocol::Resp3)].get_or_insert_with(|| {
        let mut reply = Reply::new(protocol);
        pushes.iter().for_each(|push| push.notice.write(&mut reply));
        match receivers > 1 && reply.copied() > SMALL {
            true => reply.into_shared(),
            false => reply,
        }
    });
    out.append_part(reply, Mark::default(), reply.mark());
}
