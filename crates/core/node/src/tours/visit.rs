//! Commands of every core: FLUSHALL, KEYS, DBSIZE, INFO, CLIENT LIST (rule R4).
//!
//!     locked:    entry: all cores close --Closed--> Visit 0 -> Visit 1 -> ... -> home: finish
//!     unlocked:                                     Visit 0 -> Visit 1 -> ... -> home: finish
//!
//! Each core closes at the entry's place in the order, once none of its slots is lent. A visit does one core's part and
//! opens that core. Whoever reaches a core that is already visited sees the new state; the old state can be seen
//! nowhere, since every other core is closed until its own visit.
//!
//! A tour that concerns only keys leaves the parked cores out. SCAN goes straight to the core of its cursor.
//!
//! INFO asks the control plane for the facts of replication when it is home again, and is worded then.
//!
//! 1. The words of what a tour changed are logged by the first core alone, and sealed before the tour
//!    goes on: whatever follows the tour on any core has a higher number. A tour that names the keys which it deletes has
//!    each core log its own.
//! 2. An unlocked tour that counts slot by slot waits at a core until the slots are back that the core has lent. The core begins
//!    no further loan meanwhile, and serves all other commands.

use crate::clients::inquiry::finish_report;
use crate::clients::listing::ClientsHere;
use crate::control::ToReplication;
use crate::core::Core;
use crate::core::plan::{Detour, Plan};
use crate::ids::ConnId;
use crate::message::Message;
use crate::message::batch::{Batch, Work};
use crate::message::errand::Errand;
use crate::message::tour::{CalledOff, Closed, Cut, Purpose, Tour};
use crate::order::share::{Closing, Share, Task};
use crate::replication::cut;
use crate::table;
use crate::tours::stops;
use crate::waits::{Event, Queue, Wait};
use commands::table::{EveryCore, Flags, Trait};
use commands::{Exec, Gathered, Onward, Run};
use cross_core::order::{Place, Stamp};
use engine::{How, LentCore, VisitedCore};
use resp::Reply;
use state::error::CommandError;
use state::flow::budget::Overdrawn;
use std::cell::Cell;
use std::sync::Arc;

impl Core {
    /// Starts the tour of the batch's next command; the batch comes back, one command on, if refused.
    pub(crate) fn start_tour(&mut self, mut batch: Box<Batch>, tour: EveryCore) -> Option<Box<Batch>> {
        let has_all_keys = batch.has_all_keys();
        let is_locked = tour.locked && !has_all_keys;
        if is_locked && self.entries.must_wait() || self.parking.is_changing() && !has_all_keys {
            self.park(batch, Wait::In(Queue::Room));
            return None;
        }
        let has_asked = batch.work.take().is_some();
        let Batch { commands, session, reply, next, .. } = &mut *batch;
        let args = commands.args(*next);
        let found = self.engine.find(args);
        // CLIENT LIST shows this command for the client that asks, and the check may ask the rights of the user to it.
        session.last_command = found.row.map_or(commands::Table::NO_COMMAND, |(index, _)| index);
        let asks = found.row.and_then(|(_, row)| row.asks).filter(|_| !has_all_keys && !has_asked);
        let begun = self.engine.stopwatch.now();
        let checked = self.engine.with_exec(session, &found, How::default(), |cx| {
            match asks.map_or(Ok(None), |asks| asks(cx, args))? {
                None => (tour.check)(cx, args).map(|()| None),
                query => Ok(query),
            }
        });
        let query = match checked {
            Ok(query) => query,
            Err(error) => {
                self.engine.run_as(session, reply, args, &found, How::default(), |_, _| Err(error));
                batch.pass_command();
                return Some(batch);
            }
        };
        if let Some(connection) = self.connections.get_mut(&batch.conn) {
            connection.take_session(&mut batch.session.clone());
        }
        found.row.into_iter().for_each(|(_, row)| self.engine.note_begun(&mut batch.session, row));
        if let Some(query) = query {
            batch.session.spent_ns += self.engine.stopwatch.since(begun);
            self.tell_searches(crate::searches::Searches::begin, (batch, query));
            return None;
        }
        let writes = found.row.is_some_and(|(_, row)| row.flags.has(Flags::WRITE.or(Flags::MAY_REPLICATE)));
        let writes = writes && batch.session.stream.is_none();
        let cores = match found.row.is_some_and(|(_, row)| row.has(Trait::SkipsParkedCores)) {
            true => self.homes.holders() | u64::from(has_all_keys) << self.id,
            false => self.homes.all_cores(),
        };
        let mut begun = Tour::new(self.names.draw(), Purpose::Command, cores, is_locked, batch);
        if let Some((_, row)) = found.row {
            let args = begun.batch.commands.args(begun.batch.next);
            begun.cores &= !commands::add_parked_cores(row, args, self.facts(), &mut begun.gathered);
        }
        self.tours.handle_start();
        match is_locked {
            true => self.close_cores(begun, writes),
            false => self.send_tour(0, begun),
        }
        None
    }

    /// Has the cores of a tour closed for it.
    pub(crate) fn close_cores(&mut self, tour: Box<Tour>, writes: bool) {
        // A snapshot without the late part of an MSET would have half of it.
        let is_exact = !matches!(tour.purpose, Purpose::Cut(Cut { snapshot: None, .. }));
        let takes_keys = matches!(tour.purpose, Purpose::Transaction);
        let closing = Closing { tour: tour.name, owner: self.id, writes, takes_keys, is_exact };
        let cores = tour.cores;
        self.tours.gather(tour);
        if self.cores == 1 {
            // There is no order to wait for.
            let stamp = Arc::new(Stamp::at(Place::of(0)));
            return self.handle_share(Share { stamp, task: Task::Close(closing) });
        }
        let shares = slot::ones(cores).map(|core| (core, Task::Close(closing)));
        self.make_entry(shares.chain([(self.id, Task::Seal)]));
    }

    /// A tour has this core.
    pub(crate) fn core_is_closed(&mut self, closing: Closing) {
        // The first core alone logs what a tour changes. Once it has said that writes are held, they are.
        let gates = self.engine.gates();
        let shut = gates.hold_writes() || gates.slots_held || gates.read_only;
        let must_wait =
            self.id == 0 && closing.writes && shut || closing.is_exact && self.order.has_late_commands();
        // A busy key is being read or moved, and nobody may change it.
        let is_busy = closing.takes_keys && !self.busy.is_empty();
        let now_ms = self.engine.now().unix_ms();
        match is_busy {
            true => self.busy.want_none(now_ms),
            false if closing.takes_keys && self.busy.end_want(u64::MAX) => self.wake(Event::AskGatesAgain),
            false => {}
        }
        let must_wait = must_wait || is_busy;
        let lends = closing.takes_keys && closing.owner != self.id;
        let keys = (lends && !must_wait).then(|| self.engine.lend_all());
        if keys.is_some() {
            self.tours.set_lent_keys(true);
        }
        if lends && must_wait {
            self.reopen_here();
        }
        self.answer_closing(closing, must_wait.then_some(CalledOff::ForAMoment), keys);
    }

    /// Tells the core that makes a tour that this one is closed for it, or why the tour is called off.
    pub(crate) fn answer_closing(
        &mut self,
        closing: Closing,
        called_off: Option<CalledOff>,
        keys: Option<LentCore>,
    ) {
        let closed = Closed { tour: closing.tour, called_off, keys };
        match closing.owner {
            owner if owner == self.id => self.closed_for_tour(closed),
            owner => self.outbox.send(owner, Message::Closed(Box::new(closed))),
        }
    }

    /// A core is closed for one of this core's tours.
    pub(crate) fn closed_for_tour(&mut self, closed: Closed) {
        let stopwatch = (self.homes.holders().count_ones() > 1).then_some(&self.engine.stopwatch);
        let Some((tour, keys)) = self.tours.handle_closed(closed, stopwatch) else { return };
        keys.into_iter().for_each(|keys| self.engine.borrow_all(keys));
        if matches!(tour.purpose, Purpose::Transaction) {
            self.tours.stop.begin(&tour, &mut self.engine);
        }
        match tour.purpose {
            Purpose::Transaction if tour.called_off.is_some() => self.has_no_keys(tour),
            Purpose::Transaction => self.keys_are_here(tour.batch),
            _ => self.send_tour(0, tour),
        }
    }

    /// Starts the tour of a cut.
    pub(crate) fn start_cut(&mut self, cut: Cut) {
        if self.parking.is_changing() {
            return self.tours.put_off(cut);
        }
        self.tours.handle_start();
        let batch = Errand { ticket: cut.id, ..Errand::default() }.into_batch(self.id);
        let tour = Tour::new(self.names.draw(), Purpose::Cut(cut), self.homes.all_cores(), true, batch);
        self.close_cores(tour, false);
    }

    pub(crate) fn send_tour(&mut self, core: u8, tour: Box<Tour>) {
        match core == self.id {
            true => self.visit(tour),
            false => self.outbox.send(core, Message::Tour(tour)),
        }
    }

    /// Whether a tour has to wait, because this core has keys of others, or others have those of this core.
    fn lacks_keys(&self, tour: &Tour) -> bool {
        let looks = || {
            let args = tour.batch.commands.args(tour.batch.next);
            table().find(args).is_some_and(|(_, row)| row.has(Trait::LooksAtAllKeys))
        };
        let is_free = !tour.locked && !tour.batch.has_all_keys() && matches!(tour.purpose, Purpose::Command);
        let are_away = self.tours.has_lent_keys() || self.engine.has_borrowed_keys();
        are_away && tour.called_off.is_none() && is_free && looks()
    }

    /// Rule 2: whether a tour has to wait for slots that this core has lent.
    fn lacks_slots(&self, tour: &Tour) -> bool {
        let Batch { commands, session, next, .. } = &*tour.batch;
        let needs_all = || {
            let args = commands.args(*next);
            table()
                .find(args)
                .is_some_and(|(_, row)| commands::needs_all_slots(row, args, session, self.facts()))
        };
        self.tours.has_lent_slots()
            && tour.called_off.is_none()
            && matches!(tour.purpose, Purpose::Command)
            && needs_all()
    }

    /// Whether a tour has to wait for room, which the replies of earlier tours have taken since it was admitted.
    fn has_lost_room(&self, tour: &Tour) -> bool {
        let Batch { commands, session, next, .. } = &*tour.batch;
        let waits = || {
            let args = commands.args(*next);
            let plan = self.look_closely(session, args, &self.engine.find(args));
            matches!(plan, Plan::Detour(Detour::Wait(Wait::Gate(_))))
        };
        let is_overdrawn = self.engine.gates().overdrawn != Overdrawn::No;
        is_overdrawn && tour.locked && matches!(tour.purpose, Purpose::Command) && waits()
    }

    /// Visits this core.
    pub(crate) fn visit(&mut self, mut tour: Box<Tour>) {
        if self.lacks_keys(&tour) {
            match self.engine.gates().busy_script {
                Some(is_function) => tour.called_off = Some(CalledOff::BusyScript(is_function)),
                None => return self.tours.hold_up(tour),
            }
        }
        if self.lacks_slots(&tour) {
            return self.tours.hold_up_for_slots(tour);
        }
        if self.id == 0 && tour.called_off.is_none() && self.has_lost_room(&tour) {
            tour.called_off = Some(CalledOff::ForAMoment);
        }
        if tour.locked {
            // Changes of this core from here on follow what the first core has logged.
            self.engine.log.raise(tour.batch.highest);
        }
        match tour.purpose {
            _ if tour.called_off.is_some() => {}
            Purpose::Command | Purpose::Script => self.visit_for_command(&mut tour),
            Purpose::Cut(ref cut) => cut::take(cut, &mut self.engine, &mut self.outbox),
            Purpose::Transaction => unreachable!("it visits nobody"),
        }
        self.reopen_after(tour.name);
        let next = match std::mem::take(&mut tour.gathered.onward) {
            Onward::Slot(_) if tour.batch.has_all_keys() => Some(tour.batch.origin),
            Onward::Slot(slot) => Some(self.homes.of(slot)),
            Onward::NextCore => slot::ones(tour.cores & u64::MAX << self.id << 1).next(),
            Onward::Home => None,
        };
        if next.is_none() {
            stops::count_tour(&tour, &self.engine);
        }
        match next {
            Some(core) => self.outbox.send(core, Message::Tour(tour)),
            None if tour.batch.origin == self.id => self.tour_is_home(tour),
            None => self.outbox.send(tour.batch.origin, Message::Gathered(tour)),
        }
    }

    /// A tour has gone on: this core takes part again. Where there are others it does so from the next turn on, when what
    /// the tour changed has its number.
    pub(crate) fn open_core(&mut self) {
        self.locks.release_core();
        self.waiters.follow_replacements(self.engine.keyspace.replacements());
        self.make_up_for_closure();
    }

    fn visit_for_command(&mut self, tour: &mut Tour) {
        // A core that has all keys of the node answers for the others, which have none.
        let holder = tour.batch.has_all_keys().then_some(tour.batch.origin);
        let Batch { commands, session, next, .. } = &mut *tour.batch;
        let args = commands.args(*next);
        let Some((_, row)) = table().find(args) else { unreachable!("a tour's command has a row") };
        let Run::EveryCore(handlers) = row.run else { unreachable!("{} tours", row.name) };
        self.engine.stopwatch.begin();
        // The visit may reset the counters.
        self.outdate_counters();
        self.engine.set_at_rest(!self.needs_ticks());
        self.refresh_totals(commands::shows_clients(row, args) || self.facts().is_at_rest);
        self.engine.look_at_audience();
        let (here, homes, locks) = (self.id, &self.homes, &self.locks);
        let owns_slot = |slot: slot::Slot| holder.unwrap_or(homes.of(slot)) == here;
        let (mut pause, mut ended) = (self.engine.gates().pause, Vec::new());
        let mut clients = ClientsHere {
            connections: &mut self.connections,
            ids: &self.client_ids,
            pause: &mut pause,
            caller: session.id,
            ended: &mut ended,
            unpaused: false,
            unblocked: Vec::new(),
            were_listed: Cell::new(false),
            now: self.engine.now(),
        };
        let core = VisitedCore {
            core: self.id,
            clients: &mut clients,
            owns_slot: &owns_slot,
            may_use_slot: &|slot| owns_slot(slot) && !locks.is_held(slot),
            has_locked_slots: locks.has_taken_slots(),
            logs: here == holder.unwrap_or(0),
        };
        let changes = self.engine.visit(handlers, core, session, args, &mut tour.gathered);
        let ClientsHere { unpaused, unblocked, were_listed, .. } = clients;
        if were_listed.get() {
            tour.moves.note_visit(&self.engine.facts().node.client_cores);
        }
        self.engine.set_pause(pause);
        session.spent_ns += self.engine.stopwatch.lap();
        self.pass_on(session.id);
        if let Some((a, b)) = changes.exchanged {
            // Commands wait for the name of a busy key, which may belong to another value after the exchange.
            self.wake(Event::KeysChangeHands);
            self.busy.swap(a, b);
        }
        if unpaused {
            self.engine.set_pause(Default::default());
        }
        self.end_clients(ended);
        self.unblock(unblocked);
    }

    /// A tour has been everywhere.
    pub(crate) fn tour_is_home(&mut self, mut tour: Box<Tour>) {
        if tour.moves.must_repeat(&self.engine.facts().node.client_cores) {
            return self.repeat_tour(tour);
        }
        let Tour { purpose, mut gathered, mut batch, called_off, .. } = *tour;
        if !matches!(purpose, Purpose::Script) {
            self.tours.handle_end();
        }
        gathered.totals.pause = self.roles.holds.pause_in_force(&self.engine);
        let kills_links = !gathered.killed_links.is_empty();
        if kills_links {
            // This core asks the hub next. A message from another core could come behind that question.
            self.outbox.tell(ToReplication::KillLinks(std::mem::take(&mut gathered.killed_links)));
        }
        match purpose {
            Purpose::Cut(cut) if called_off.is_some() => return self.tours.put_off(cut),
            Purpose::Cut(cut) => return self.outbox.tell(ToReplication::CutTaken(cut.id)),
            Purpose::Script => return self.engine.handle_tour_of_script(gathered),
            _ => {}
        }
        if let Some(why) = called_off {
            return self.try_tour_again(batch, why);
        }
        let args = batch.commands.args(batch.next);
        let asks = table().find(args).is_some_and(|(_, row)| commands::needs_hub(row, args));
        if (asks || kills_links) && batch.conn.errand().is_none() {
            // Every core has raised the batch's log number: the answer knows of all that was written before.
            batch.work = Some(Box::new(Work::Gathered(Box::new(gathered))));
            return self.ask_control(batch);
        }
        self.word_reply(batch, gathered, false);
    }

    /// Begins a tour anew that may have met a moving client twice or not at all.
    fn repeat_tour(&mut self, mut tour: Box<Tour>) {
        let caller = tour.batch.session.id;
        let Gathered { mut numbered, killed_links, .. } = std::mem::take(&mut tour.gathered);
        // Clients that CLIENT KILL has closed are not met again, and count. They have no line.
        numbered.retain(|(id, line)| *id != caller && line.is_empty());
        tour.gathered = Gathered { numbered, killed_links, ..Gathered::default() };
        tour.cores = self.homes.all_cores();
        self.send_tour(0, tour);
    }

    /// A tour was called off.
    pub(crate) fn try_tour_again(&mut self, mut batch: Box<Batch>, why: CalledOff) {
        let args = batch.commands.args(batch.next);
        let found = self.engine.find(args);
        if let (CalledOff::BusyScript(is_function), false) = (why, batch.session.is_decided()) {
            let mut error = CommandError::busy_script(is_function);
            if found.row.is_some_and(|(_, row)| row.has(Trait::EndsTransaction)) {
                error = CommandError::exec_refused(&error);
            }
            self.refuse_next(&mut batch, error);
            return self.departures.push_back(batch);
        }
        match self.look_closely(&batch.session, args, &found) {
            // The late command waits for a busy key: the tour is tried again at the next tick.
            Plan::Detour(Detour::Home) => self.park(batch, Wait::In(Queue::Tick)),
            _ => self.departures.push_back(batch),
        }
    }

    /// The control plane has told what is new.
    pub(crate) fn informed(&mut self, conn: ConnId) {
        let Some(mut batch) = self.take_answered(conn) else { return };
        match batch.work.take().map(|work| *work) {
            Some(Work::Gathered(gathered)) => self.word_reply(batch, *gathered, true),
            work => unreachable!("it waits with {work:?}"),
        }
    }

    /// Words the reply of a tour, and the batch goes on. `is_informed` says that the reply shows facts of the hub.
    pub(crate) fn word_reply(&mut self, mut batch: Box<Batch>, gathered: Gathered, is_informed: bool) {
        if batch.wants_report() {
            return finish_report(batch, gathered, &mut self.engine, &mut self.outbox);
        }
        let Batch { commands, session, reply, next, .. } = &mut *batch;
        let args = commands.args(*next);
        let found = self.engine.find(args);
        let Some((_, row)) = found.row else { unreachable!("a tour's command has a row") };
        let Run::EveryCore(EveryCore { finish, .. }) = row.run else { unreachable!("{} tours", row.name) };
        let finish = |cx: &mut Exec<'_>, reply: &mut Reply| finish(cx, args, gathered, reply);
        self.engine.stopwatch.begin();
        self.engine.run_as(session, reply, args, &found, How::default(), finish);
        self.pass_on(session.id);
        batch.pass_command();
        let goes_on = if is_informed { self.pass_report(batch, true) } else { Some(batch) };
        self.departures.extend(goes_on);
    }
}
