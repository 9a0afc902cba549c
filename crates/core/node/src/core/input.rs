//! From received bytes to commands, and the pace at which one connection may go.
//!
//! A chunk of commands is parsed, all are looked up, then the places of all keys are prefetched, then
//! all run: independent misses of the cache overlap.
//!
//!     bytes -> parse up to CHUNK -> look up, hash, prefetch tables -> prefetch entries, records, members -> run
//!                                                              first that cannot run here: the rest departs
//!
//! 1. A connection runs at most COMMANDS_A_TURN commands a turn, and none after ARGS_A_TURN; what is left makes it
//!    runnable. However much of it one turn has received, the others wait for one share.
//! 2. Flow control (`crate::flow`) decides whether its commands may run, and whether it is read.

use super::Core;
use crate::clients::ending::free_buffer;
use crate::clients::scratch::Scratch;
use crate::connection::pace::Cause;
use crate::connection::{BigValue, Connection, Share, Whereabouts};
use crate::core::plan::Detour;
use crate::ids::ConnId;
use crate::message::batch::Mixed;
use crate::message::presence::Delay;
use crate::output::Output;
use crate::replication::log_backlog;
use crate::table;
use cluster::LogLevel;
use commands::table::Trait;
use engine::Outcome;
use engine::{Found, How};
use keyspace::{Key, are_equal};
use resp::{ProtocolError, State};
use std::ops::Range;

/// Commands parsed, prefetched and run together.
const CHUNK: usize = 32;
/// Commands parsed together where there are several cores: a whole pipeline is divided at once.
const DIVIDED: usize = 128;
/// Commands that one connection runs before others have their turn.
const COMMANDS_A_TURN: usize = 256;
/// Words of them, about: what a command that brings many elements costs, each by each. So many take up to two
/// milliseconds where they go to a huge sorted set, and a client that comes meanwhile may wait for two turns. A pipeline of 16
/// MSETs of ten keys still has its replies in one piece.
const ARGS_A_TURN: usize = 512;
/// With `maxmemory`, the shell is asked for so many more bytes of a big value than have come. A value that is only announced then
/// costs no keys.
const BIG_STEP: usize = 1 << 20;

impl Core {
    /// Bytes were received.
    pub fn handle_received(&mut self, conn: ConnId, bytes: &[u8]) {
        self.engine.totals_mut().net_input += bytes.len() as u64;
        self.engine.totals_mut().reads += 1;
        self.review_slow_script();
        let Some(mut connection) = self.connections.remove(&conn) else {
            return self.relocation.handle_received(conn, bytes);
        };
        connection.last_us = self.engine.now().unix_us;
        connection.received_us = connection.last_us;
        connection.traffic.input += bytes.len() as u64;
        if !connection.stage.is_served() {
            self.put_back(connection);
            return;
        }
        let bytes = self.fill_big(&mut connection, bytes);
        if connection.input.is_empty() && connection.may_run() && connection.big.is_none() {
            let kept = self.execute_input(&mut connection, bytes);
            connection.input.push(&bytes[kept]);
        } else {
            connection.input.push(bytes);
            self.advance(&mut connection);
        }
        self.put_back(connection);
        self.run_ready();
    }

    /// The buffer asked for by [`Output::ReceiveBig`] is full.
    pub fn handle_big_received(&mut self, conn: ConnId, buffer: Vec<u8>) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        connection.last_us = self.engine.now().unix_us;
        connection.received_us = connection.last_us;
        let had = connection.big.as_ref().map_or(0, |big| big.filled);
        connection.traffic.input += buffer.len().saturating_sub(had) as u64;
        self.engine.totals_mut().net_input += buffer.len().saturating_sub(had) as u64;
        if connection.big.take_if(|big| big.whole == buffer.len()).is_some() {
            connection.partial.big_received(buffer);
            self.advance(&mut connection);
        } else if let Some(big) = &mut connection.big {
            (big.buffer, big.asked) = (buffer, None);
            self.receiving_big.push(conn);
        }
        self.put_back(connection);
        self.run_ready();
    }

    /// Runs what the connection's input holds, as far as it may.
    pub(crate) fn advance(&mut self, connection: &mut Connection) {
        if matches!(connection.whereabouts, Whereabouts::Deferred(_)) {
            return self.run_deferred(connection);
        }
        if !connection.may_run() || connection.big.is_some() {
            return;
        }
        let mut input = std::mem::take(&mut connection.input);
        let kept = self.execute_input(connection, input.as_slice());
        let done_with = input.keep(kept);
        connection.input = input;
        free_buffer(done_with, &mut self.engine);
    }

    /// Runs commands of `bytes`, which begins at a command's start. The part of it to be kept.
    fn execute_input(&mut self, connection: &mut Connection, bytes: &[u8]) -> Range<usize> {
        if connection.session.gets_pushes() {
            // Its commands may show what has changed since.
            self.push_behind_reply(connection);
            self.push_unsent(connection);
        }
        let mut limits = self.engine.settings().limits.clone();
        let mut scratch = std::mem::take(&mut self.scratch);
        if connection.out.is_empty() {
            connection.out.reuse(self.spare.take(connection.last_sent));
        }
        let mut done = 0;
        let mut end = bytes.len();
        if connection.share.round != self.round {
            connection.share = Share { round: self.round, commands: COMMANDS_A_TURN, args: ARGS_A_TURN };
        }
        while done < end {
            if !connection.may_run() {
                break;
            }
            let share = connection.share;
            if share.commands == 0 || share.args == 0 {
                self.agenda.make_runnable(connection);
                break;
            }
            limits.authenticated = connection.session.is_admitted(self.engine.config().users());
            limits.batch_args = share.args;
            let rest = &bytes[done..];
            scratch.batch.clear();
            let most = if self.homes.are_all_at(self.id) { CHUNK } else { DIVIDED }.min(share.commands);
            let parsed = resp::parse(rest, &mut connection.partial, &limits, most, &mut scratch.batch);
            let last = scratch.batch.commands().last().map_or(0, |frame| frame.end as usize);
            connection.share.commands -= scratch.batch.len();
            connection.flow.short_run += scratch.batch.len();
            connection.traffic.commands += scratch.batch.len() as u64;
            self.parsed += scratch.batch.len() as u64;
            connection.share.args = share.args.saturating_sub(scratch.batch.argument_count());
            match self.engine.translate((0..scratch.batch.len()).map(|i| scratch.batch.args(rest, i))) {
                None => self.execute_chunk(connection, rest, &mut scratch),
                Some(commands) => self.execute_owned(connection, commands),
            }
            if !connection.stage.runs_commands() {
                done = end;
                break;
            }
            done += last;
            match parsed {
                Ok(progress) => {
                    done += progress.consumed - last;
                    match progress.state {
                        State::Complete => continue,
                        State::NeedMore => break,
                        State::Big { len, already } => {
                            end -= already;
                            self.receive_big(connection, len, &bytes[end..]);
                            break;
                        }
                    }
                }
                // The commands in front of it have departed: it is found again when they are home.
                Err(_) if !connection.is_ready() => break,
                Err(error) => {
                    if error == ProtocolError::QueryTooBig {
                        self.engine.totals_mut().closed_for_input += 1;
                        connection.log(LogLevel::Warning, Cause::QueryLimit.line().1, &mut self.outbox);
                    }
                    error.write(&mut connection.out);
                    self.engine.count_protocol_error(&error);
                    connection.stage.close_after_replies();
                    done = end;
                    break;
                }
            }
        }
        scratch.batch.clear();
        self.scratch = scratch;
        if let Some(buffer) = connection.out.spare_buffer().and_then(|buffer| self.spare.keep(buffer)) {
            free_buffer(buffer, &mut self.engine);
        }
        self.note_replies(connection);
        done..end
    }

    /// Begins a big value. What comes in this turn is copied into the buffer in which the value stays; then the shell is asked
    /// to receive the rest straight into that buffer.
    fn receive_big(&mut self, connection: &mut Connection, len: usize, already: &[u8]) {
        let whole = len + 2;
        let mut buffer = self.engine.keyspace.reuse_buffer(whole).unwrap_or_default();
        // A new buffer takes memory only as far as it is filled. If the system refuses it, the turn's end refuses the value.
        let _ = buffer.try_reserve_exact(whole);
        buffer.extend_from_slice(already);
        connection.big = Some(BigValue { buffer, whole, asked: None, filled: 0 });
        self.receiving_big.push(connection.id);
    }

    /// Puts received bytes into the big value that the connection waits for. What is left of them.
    fn fill_big<'b>(&mut self, connection: &mut Connection, bytes: &'b [u8]) -> &'b [u8] {
        let Some(big) = connection.big.as_mut().filter(|big| big.asked.is_none()) else { return bytes };
        let taken = bytes.len().min(big.whole - big.buffer.len());
        big.buffer.extend_from_slice(&bytes[..taken]);
        if big.buffer.len() == big.whole {
            let big = connection.big.take().expect("just seen");
            connection.partial.big_received(big.buffer);
            self.advance(connection);
        }
        &bytes[taken..]
    }

    /// At the end of a turn: asks the shell to receive what is missing of big values.
    pub(crate) fn ask_for_big_values(&mut self) {
        for conn in std::mem::take(&mut self.receiving_big) {
            let Some(connection) = self.connections.get_mut(&conn).filter(|c| !c.stage.is_gone()) else {
                continue;
            };
            let Some(big) = connection.big.as_mut().filter(|big| big.asked.is_none()) else { continue };
            let (received, whole) = (std::mem::take(&mut big.buffer), big.whole);
            let until = if self.engine.settings().maxmemory == 0 {
                whole
            } else {
                whole.min(2 * received.len() + BIG_STEP)
            };
            (big.asked, big.filled) = (Some(until), received.len());
            if self.engine.reply_room().is_bounded() {
                self.flow.count(connection, &mut self.engine);
            }
            match received.capacity() >= whole {
                true => self.outbox.ask(Output::ReceiveBig { conn, received, whole: until }),
                false => self.refuse_big_value(conn),
            }
        }
    }

    /// Ends a connection whose next value the system has no memory for: what follows is that value, and no command.
    fn refuse_big_value(&mut self, conn: ConnId) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        connection.log(
            LogLevel::Warning,
            "Closing client for want of memory for its next value",
            &mut self.outbox,
        );
        connection.big = None;
        connection.input.take();
        ProtocolError::NoMemory.write(&mut connection.out);
        self.engine.count_protocol_error(&ProtocolError::NoMemory);
        connection.stage.close_after_replies();
        self.note_replies(&mut connection);
        self.put_back(connection);
    }

    /// Does the same as [`Core::execute_chunk`] for commands that have their own bytes.
    pub(crate) fn execute_owned(&mut self, connection: &mut Connection, commands: resp::OwnedBatch) {
        let (bytes, batch) = commands.into_parts();
        self.execute_chunk(connection, &bytes, &mut Scratch { batch, ..Scratch::default() });
    }

    /// Runs the commands of a batch that was parsed from `bytes`, or gives them to whom they concern.
    fn execute_chunk(&mut self, connection: &mut Connection, bytes: &[u8], scratch: &mut Scratch) {
        self.look_up(connection.session.db, bytes, scratch);
        let has_other_readers = self.cores > 1 && !self.facts().node.client_cores.is_only_reader(self.id);
        if has_other_readers && self.await_subscribers(connection, bytes, scratch) {
            return;
        }
        if connection.delay != Delay::None && !scratch.batch.is_empty() {
            let late = self.depart(connection, scratch.batch.to_owned(bytes, 0));
            return self.departures.push_back(late);
        }
        log_backlog::limit_turn(&mut self.engine);
        // The next command from which on it may be of use to divide them.
        let mut divisible = 0;
        let is_alone = self.homes.are_all_at(self.id);
        if !is_alone {
            self.engine.look_at_audience();
            match self.divide(connection, bytes, scratch, 0) {
                Some(next) => divisible = next,
                None => return,
            }
        }
        if scratch.found.len() > 1 {
            self.prefetch_values(connection.session.db, bytes, scratch);
        }
        self.calm = self.is_calm();
        self.engine.stopwatch.begin();
        let rests_from = match self.engine.reply_room().is_bounded() {
            true => connection.out.held() + self.flow.replies_kept(),
            false => usize::MAX,
        };
        // To divide the commands between two messages would take an entry for each few of them.
        let publishes = |found: &Found| found.row.is_some_and(|(_, row)| row.has(Trait::Publishes));
        let first_message = if is_alone { None } else { scratch.found.iter().position(publishes) };
        for i in 0..scratch.found.len() {
            if first_message == Some(i) && self.departs_as_mixed(connection, bytes, scratch, i) {
                return self.engine.measure_unread();
            }
            if connection.out.held() >= rests_from {
                self.engine.measure_unread();
                return self.defer(connection, scratch.batch.to_owned(bytes, i), 0);
            }
            if !is_alone && i == divisible {
                match self.divide(connection, bytes, scratch, i) {
                    Some(next) => divisible = next,
                    None => return,
                }
            }
            let Scratch { batch, found, .. } = &*scratch;
            let found = &found[i];
            let args = batch.args(bytes, i);
            let plan = self.plan(&connection.session, args, found, self.calm);
            let next = scratch.found.get(i + 1).filter(|_| is_alone || i + 1 != divisible);
            let goes_with_next = self.engine.goes_with(found, next);
            let how = How { goes_with_next, may_wait_for_room: true, ..How::default() };
            match self.carry_out(plan, (&mut connection.session, &mut connection.out), args, found, how) {
                Ok(Outcome::Answered) => self.push_behind_reply(connection),
                Err(Detour::Travel(core)) if i + 1 == scratch.found.len() => {
                    return self.hop(connection, args, *found, core);
                }
                result => {
                    let mut rest = self.depart(connection, batch.to_owned(bytes, i));
                    rest.mixed = Mixed::find(
                        (&self.engine, &self.homes, self.id),
                        &connection.session,
                        bytes,
                        scratch,
                        i,
                    );
                    if let Ok(outcome) = result {
                        self.note_outcome(&mut rest, outcome);
                    }
                    return self.departures.push_back(rest);
                }
            }
            if connection.session.close {
                connection.stage.close_after_replies();
                return;
            }
        }
        if self.memory.awaits_eviction(&connection.session, &self.engine) && !scratch.found.is_empty() {
            let no_commands = self.depart(connection, resp::OwnedBatch::new());
            self.departures.push_back(no_commands);
        }
    }

    /// Makes a batch of the commands from the `from`-th on, if one loan is best for them. Returns whether it did.
    fn departs_as_mixed(
        &mut self,
        connection: &mut Connection,
        bytes: &[u8],
        scratch: &Scratch,
        from: usize,
    ) -> bool {
        let mixed =
            Mixed::find((&self.engine, &self.homes, self.id), &connection.session, bytes, scratch, from);
        if mixed.until > 0 {
            let mut rest = self.depart(connection, scratch.batch.to_owned(bytes, from));
            rest.mixed = mixed;
            self.departures.push_back(rest);
        }
        mixed.until > 0
    }

    /// Finds the rows of all commands and the places of their first keys, whose tables it prefetches. What is as in the
    /// command before is not looked up again: pipelines repeat commands, and keys, more than they mix them.
    fn look_up(&self, db: u16, bytes: &[u8], scratch: &mut Scratch) {
        let Scratch { batch, found, runs } = scratch;
        found.clear();
        runs.clear();
        let table = table();
        let mut last_command = None;
        let (mut key_before, mut place): (&[u8], _) = (b"", None);
        for i in 0..batch.len() {
            let args = batch.args(bytes, i);
            let name = args.get(0);
            let row = match last_command {
                Some((before, words, row)) if words == args.len() && are_equal(before, name) => Some(row),
                _ => {
                    let row = table.find(args);
                    // A subcommand's row has a longer name than is compared.
                    let whole = row.filter(|(_, row)| row.name.len() == name.len());
                    last_command = whole.map(|row| (name, args.len(), row));
                    row
                }
            };
            let mut first = None;
            if let Some(at) = row.and_then(|(_, row)| row.first_key(args)) {
                let key = args.get(at);
                if place.is_none() || !are_equal(key_before, key) {
                    let new = self.engine.keyspace.locate(key);
                    if self.homes.are_all_at(self.id) {
                        self.engine.keyspace.prefetch_root(db, new);
                    }
                    (key_before, place) = (key, Some(new));
                    runs.push(i);
                }
                first = place.map(|place| (at, place));
            }
            found.push(Found { row, first });
        }
    }

    /// Prefetches the entries, then the records, and then, where commands in a row have the same key, the members that they
    /// look up there.
    fn prefetch_values(&self, db: u16, bytes: &[u8], scratch: &Scratch) {
        let Scratch { batch, found, runs } = scratch;
        let places = || runs.iter().filter_map(|&start| found[start].first);
        places().for_each(|(_, place)| self.engine.keyspace.prefetch_entry(db, place));
        places().for_each(|(_, place)| self.engine.keyspace.prefetch_record(db, place));
        if runs.len() == found.len() {
            return;
        }
        for (i, &start) in runs.iter().enumerate() {
            let end = runs.get(i + 1).map_or(found.len(), |&next| next);
            let (Some((at, place)), Some((_, row)), 2..) =
                (found[start].first, found[start].row, end - start)
            else {
                continue;
            };
            let args = batch.args(bytes, start);
            if row.first_member(args).is_some() {
                let members = (start..end).filter_map(|i| found[i].row?.1.first_member(batch.args(bytes, i)));
                self.engine.keyspace.prefetch_members(db, Key { bytes: args.get(at), place }, members);
            }
        }
    }
}
