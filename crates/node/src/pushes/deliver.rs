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

use crate::clients::connection::{Connection, Whereabouts};
use crate::control::ToCluster;
use crate::core::Core;
use crate::message::ConnId;
use crate::pushes::Post;
use crate::relocation::missed_pushes::Via;
use cluster::{ClientKind, SlotNotice};
use commands::budget::SMALL;
use commands::subscribers::{Kind, Notice, Push, Receivers};
use commands::Session;
use cross_core::order::Place;
use engine::Engine;
use replication::sync::Shown;
use resp::{Mark, Protocol, Reply};
use std::sync::Arc;

/// Unsent bytes of a client from which on its pushes are kept by reference.
const COPIED: usize = 4 * 1024;
/// Bytes of such pushes that are copied to be sent together, about.
const PIECE: usize = 32 * 1024;

impl Core {
    /// Passes on what commands have said to clients and to other nodes since the last call.
    /// `by` is the id of the client that has sent them; 0 if none has.
    #[inline]
    pub(crate) fn pass_on(&mut self, by: u64) {
        if self.engine.effects().has_news() && !self.engine.has_script() {
            self.pass_on_news(by);
        }
    }

    /// Passes on which keys were evicted. Returns whether any client hears of it.
    pub(crate) fn pass_on_eviction(&mut self) -> bool {
        if !self.engine.effects().has_news() {
            return false;
        }
        let is_heard = self.engine.tell_evictions();
        self.pass_on_news(0);
        is_heard
    }

    #[cold]
    fn pass_on_news(&mut self, by: u64) {
        self.engine.tell_all(by);
        if self.engine.log.has_transaction() {
            // Rule 5.
            return;
        }
        self.pushes.add_published(self.engine.take_published());
        let periods = self.engine.facts().replication.sync.periods;
        for mut push in self.engine.take_pushes() {
            if periods.leads() {
                Arc::make_mut(&mut push).period = periods.current();
            }
            self.pushes.add(self.id, by, push, &self.engine.facts().node.budget);
        }
    }

    /// Takes the pushes of this turn that other cores have to deliver, too. To be called when the turn is sealed. They stay
    /// here while one of these cores has no room.
    pub fn take_post(&mut self) -> Option<Post> {
        self.pushes.take_post(self.id, self.entries.crowded)
    }

    /// Delivers the pushes of an entry at its place.
    pub(crate) fn deliver_post(&mut self, place: Place, from: u8, pushes: &[Arc<Push>]) {
        match from == self.id {
            // Caches have been told at once.
            true => {
                let others: Vec<_> = pushes.iter().filter(|push| !push.is_invalidation()).cloned().collect();
                self.deliver(Via::Entry(place), &others);
            }
            false => self.deliver(Via::Entry(place), pushes),
        }
    }

    /// Whether pushes wait for a later turn.
    pub fn has_pushes(&self) -> bool {
        !self.pushes.is_empty()
    }

    /// The next connection with pushes that has its turn to be sent something.
    pub(crate) fn next_pushed(&mut self) -> Option<ConnId> {
        while let Some(conn) = self.pushes.next_to_send() {
            let Some(connection) = self.connections.get_mut(&conn) else { continue };
            connection.is_pushed = false;
            // The end of a send notes what has come meanwhile.
            if connection.in_flight > 0 {
                continue;
            }
            copy_unsent(connection, PIECE);
            // What went out with a reply meanwhile costs nothing.
            if !connection.out.is_empty() {
                self.pushes.count_sent();
                return Some(conn);
            }
        }
        None
    }

    /// Gives pushes to the clients of this core that are among their receivers.
    pub(crate) fn deliver(&mut self, via: Via, pushes: &[Arc<Push>]) {
        let core = self.id;
        // Later, closing a subscriber would free nothing: the caller still has the new pushes.
        self.close_victims();
        self.pushes.note_delivery();
        for group in pushes.chunk_by(|a, b| Receivers::are_same_on(core, &a.to, &b.to)) {
            self.deliver_together(via, group, group[0].to.on(core));
        }
    }

    /// Does so for pushes that have the same receivers here: each connection is looked at once.
    pub(crate) fn deliver_together(&mut self, via: Via, pushes: &[Arc<Push>], conns: &[u64]) {
        let (mut encoded, mut too_slow) = ([None, None], Vec::new());
        let mut shown = self.engine.shown_by_push();
        // The term may have ended while the pushes came from another core.
        pushes.iter().filter(|push| push.period != 0).for_each(|push| shown.add(Shown::news(push.period)));
        let is_far = pushes.iter().any(|push| push.is_of_eviction) && self.is_far_above_limit();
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
                self.flow.count(connection, &mut self.engine);
            }
            if self.engine.settings().maxmemory_clients != 0 {
                self.clients.count(connection);
            }
            let limit = self.engine.settings().output_limit_of(&connection.session);
            if limit.is_reached(connection.output_bytes() as u64) {
                too_slow.push(conn);
            }
        }
        for conn in too_slow {
            // A client that is above a limit for long enough is closed.
            self.connections.remove(&conn).into_iter().for_each(|connection| self.put_back(connection));
        }
    }

    /// Delivers what this core alone has to. To be called before a client that may get some of it is told anything else.
    #[inline]
    pub(crate) fn deliver_here(&mut self) {
        if let Some(pushes) = self.pushes.take_here() {
            self.deliver(Via::OwnCore, &pushes);
            self.pushes.reuse(pushes);
        }
    }

    /// Gives a connection the pushes that came while its command was running.
    #[inline]
    pub(crate) fn push_behind_reply(&mut self, connection: &mut Connection) {
        if self.collect_pushes(connection) {
            self.push_unsent(connection);
        }
    }

    /// Adds the pushes that came while a connection was not in its place to its unsent ones. Returns whether there may have been any.
    #[inline]
    fn collect_pushes(&mut self, connection: &mut Connection) -> bool {
        if connection.session.gets_pushes() {
            self.deliver_here();
        }
        let are_kept = self.pushes.has_any_for_running();
        if are_kept {
            self.give_kept_pushes(connection);
        }
        are_kept
    }

    #[cold]
    fn give_kept_pushes(&mut self, connection: &mut Connection) {
        let is_far = self.is_far_above_limit();
        for push in self.pushes.take_for_running(connection.id) {
            connection.session.has_overrun |= matches!(push.notice, Notice::Lost);
            connection.unsent.add(&push, &self.engine.facts().node.budget);
            if !connection.is_idle() && !connection.stage.is_gone() {
                tell_ahead(connection, &push, is_far);
            }
        }
        connection.session.shown.add(self.engine.shown_by_push());
    }

    /// Gives a connection all pushes that it has not got, before its next command runs.
    pub(crate) fn push_unsent(&mut self, connection: &mut Connection) {
        copy_unsent(connection, usize::MAX);
        self.note_replies(connection);
    }

    /// Brings a connection up to date that goes back to its place. What came while its commands were under way leaves in one
    /// piece with their replies: a client looks at what it has received before it trusts its cache. Without replies, pushes stay
    /// references (rule 4).
    #[inline]
    pub(crate) fn refill(&mut self, connection: &mut Connection) {
        self.collect_pushes(connection);
        if connection.has_replies && !connection.unsent.is_empty() {
            copy_unsent(connection, usize::MAX);
        }
        self.pushes.note(connection);
    }

    /// Tells clients that have asked for it about slots on their way.
    pub(crate) fn tell_of_moves(&mut self, notice: &Arc<SlotNotice>) {
        self.slot_notices.handle_notice(notice);
        let hearing = self.connections.values().filter(|it| it.session.hears_of_moves).map(|it| it.id);
        let conns: Vec<_> = hearing.filter(|&conn| !self.slot_notices.has_heard(conn)).collect();
        self.tell_clients_of_moves(notice, &conns);
    }

    /// Does so for some clients.
    pub(crate) fn tell_clients_of_moves(&mut self, notice: &Arc<SlotNotice>, conns: &[ConnId]) {
        for (kind, knows_cores) in ClientKind::ALL.into_iter().flat_map(|kind| [(kind, false), (kind, true)])
        {
            let connections = conns.iter().filter_map(|conn| self.connections.get(conn));
            let hearing = connections.filter(|c| c.session.hears_of_moves && c.session.kind() == kind);
            let hearing = hearing.filter(|connection| connection.session.knows_cores() == knows_cores);
            let conns: Vec<u64> = hearing.map(|connection| connection.id.0).collect();
            if !conns.is_empty() {
                let to = Receivers::several(self.id, conns);
                let notice = Notice::SlotsMove(Arc::clone(notice), kind, knows_cores);
                self.deliver(Via::OwnCore, &[Arc::new(Push::new(to, notice, u64::MAX))]);
            }
        }
    }

    /// Ends subscriptions to shard channels whose slots belong to another shard, or to the successor of this node, which stops.
    pub(crate) fn end_foreign_channels(&mut self) {
        let audience = Arc::clone(&self.engine.facts().node.audience);
        for channel in audience.names(true, |channel| is_foreign(&self.engine, channel)) {
            for conn in audience.shard_subscribers_on(self.id, &channel) {
                let Some(connection) = self.connections.get(&ConnId(conn)) else { continue };
                self.engine.add_pushes(unsubscribe(&connection.session, &channel));
            }
        }
    }

    /// Does the same for one client, which was between two cores when the slots may have left.
    pub(crate) fn end_foreign_channels_of(&mut self, session: &Session) {
        for channel in session.subscriptions.iter().flat_map(|it| it.names(Kind::Shard)) {
            if is_foreign(&self.engine, &channel) {
                self.engine.add_pushes(unsubscribe(session, &channel));
            }
        }
    }

    /// The receiver of a push is gone. If another client had its invalidations sent there, it is told.
    fn tell_of_broken_redirect(&mut self, push: &Push) {
        let Notice::Invalidated { redirected: Some((tracker, id)), .. } = &push.notice else { return };
        let Some(tracker) = tracker.upgrade() else { return };
        tracker.options().is_broken = true;
        let (to, notice) = (Receivers::one(tracker.seat()), Notice::RedirectBroken(*id));
        self.engine.add_pushes([Arc::new(Push::new(to, notice, u64::MAX))]);
        self.pass_on(0);
        self.deliver_here();
    }

    /// At the end of a turn: gives the cluster what clients have published, and forgets the pushes for connections that
    /// have ended.
    pub(crate) fn publish(&mut self) {
        self.deliver_here();
        for push in self.pushes.take_for_ended() {
            self.tell_of_broken_redirect(&push);
        }
        if let Some(published) = self.pushes.take_published() {
            self.tell(ToCluster::Publish(published));
        }
    }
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
fn copy_unsent(connection: &mut Connection, most: usize) {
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
