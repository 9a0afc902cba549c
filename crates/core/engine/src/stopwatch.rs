//! How long commands take, and what becomes of that: counters, histograms, the slow log, and events for LATENCY.
//!
//! ```text
//!     begin ---- GET a ---- lap ---- GET b ---- lap ---- SET c 1 ---- lap
//! ```
//!
//! The end of one command is the beginning of the next, so the clock is read once for each command of a pipeline, and once
//! before the first. The clock is the processor's time stamp counter, where it has a steady one: no call into the system.
//!
//! A reading still costs some 10 nanoseconds, which would be 2 % of a GET in a pipeline. So up to [`TOGETHER`] calls of GET in
//! a row have one reading, and so have other commands of which every call takes the same short time
//! ([`Command::is_steady`](commands::Command::is_steady)). If `slowlog-log-slower-than` asks for times below a millisecond,
//! each call has its own.
//!
//! 1. A stopwatch that was not begun in this turn of its core measures nothing: [`Stopwatch::stop`].
//! 2. A command that waits, or that goes on in another step or on another core, keeps the time that it has taken so far in
//!    [`Session::spent_ns`]. Waiting does not count.

use super::{Engine, Found};
use commands::Row;
use commands::table::Flags;
use quanta::Clock;
use resp::Args;
use state::clients::Session;
use state::statistics::LatencyEvent;
use state::statistics::command_log::LogKind;

/// The most calls that are measured together.
const TOGETHER: u64 = 8;
/// If calls that were measured together took longer than this, in nanoseconds, something has held up one of them.
const HELD_UP_NS: u64 = 20_000;

/// Measures the time from one command to the next.
#[derive(Debug)]
pub struct Stopwatch {
    clock: Clock,
    /// The reading at which the stopwatch was made.
    made: Begun,
    /// The last reading of the clock, which is above all others while the stopwatch stands.
    last: u64,
    /// The row of the command that has ended since then without a reading, and how many of its calls have.
    unread: (u16, u64),
}

/// The reading of a stopwatch at which a command has begun.
#[derive(Clone, Copy, Debug)]
pub struct Begun(u64);

impl Stopwatch {
    /// Makes a stopwatch that reads this clock.
    pub fn new(clock: Clock) -> Stopwatch {
        Stopwatch { made: Begun(clock.raw()), clock, last: u64::MAX, unread: (0, 0) }
    }

    /// Returns the time since the stopwatch was made.
    pub fn age(&self) -> std::time::Duration {
        std::time::Duration::from_nanos(self.since(self.made))
    }

    /// Stops measuring until [`Stopwatch::begin`].
    pub fn stop(&mut self) {
        self.last = u64::MAX;
    }

    /// Begins to measure.
    #[inline]
    pub fn begin(&mut self) {
        self.last = self.clock.raw();
    }

    /// Returns the last reading, for [`Stopwatch::go_back`].
    pub fn begun(&self) -> Begun {
        Begun(self.last)
    }

    /// Reads the clock for [`Stopwatch::since`], and leaves the measurement as it is.
    pub fn now(&self) -> Begun {
        Begun(self.clock.raw())
    }

    /// Reads the clock as nanoseconds, which can be compared with those of the node's other cores.
    pub fn reading_ns(&self) -> u64 {
        self.since(Begun(0))
    }

    /// Makes the next lap begin at an earlier reading: that of a command which has run others.
    pub fn go_back(&mut self, begun: Begun) {
        self.last = begun.0;
    }

    /// Returns the nanoseconds since an earlier reading.
    pub fn since(&self, begun: Begun) -> u64 {
        self.clock.delta_as_nanos(begun.0, self.clock.raw())
    }

    /// Returns the nanoseconds from an earlier reading to the last one, without reading the clock.
    #[inline]
    pub fn read_since(&self, begun: Begun) -> u64 {
        self.clock.delta_as_nanos(begun.0, self.last)
    }

    /// Returns the nanoseconds since the last reading, and reads the clock.
    #[inline]
    pub fn lap(&mut self) -> u64 {
        let now = self.clock.raw();
        let ns = self.clock.delta_as_nanos(self.last, now);
        self.last = now;
        ns
    }
}

impl Engine {
    /// Counts a command that has ended, with the time that it took.
    #[inline]
    pub fn count(&mut self, session: &mut Session, args: Args<'_>, (index, command): Row, succeeded: bool) {
        let ns = self.stopwatch.lap() + std::mem::take(&mut session.spent_ns);
        self.count_call(index, succeeded);
        let (_, unread) = std::mem::take(&mut self.stopwatch.unread);
        self.add_time(index, ns, unread + 1);
        if ns >= self.settings.slow_from_ns {
            self.note_slow(session, args, command.flags, ns);
        }
    }

    /// Counts a command that has ended and that is measured together with the next: see [`Engine::goes_with`].
    #[inline]
    pub(crate) fn count_unread(&mut self, index: u16, succeeded: bool) {
        self.count_call(index, succeeded);
        self.stopwatch.unread = (index, self.stopwatch.unread.1 + 1);
    }

    #[inline]
    pub(crate) fn count_call(&mut self, index: u16, succeeded: bool) {
        self.facts.totals.commands += 1;
        let counters = self.counters(index);
        counters.calls += 1;
        counters.failed += u64::from(!succeeded);
    }

    /// Adds the time that calls of a command took together.
    #[inline]
    fn add_time(&mut self, index: u16, ns: u64, calls: u64) {
        self.counters(index).ns += ns;
        if !self.settings.tracks_latency {
            return;
        }
        match calls {
            1 => self.facts.latencies.record(index, ns, 1),
            _ if ns > HELD_UP_NS => self.add_uneven_times(index, ns, calls),
            // The usual number, by which a division is a shift.
            TOGETHER => self.facts.latencies.record(index, ns / TOGETHER, TOGETHER),
            _ => self.facts.latencies.record(index, ns / calls, calls),
        }
    }

    /// Adds the time of calls of which one was held up. The others took as long as usual.
    #[cold]
    fn add_uneven_times(&mut self, index: u16, ns: u64, calls: u64) {
        let all = self.counters(index);
        let usual = (all.ns / all.calls.max(1)).min(ns / calls);
        self.facts.latencies.record(index, usual, calls - 1);
        self.facts.latencies.record(index, ns - usual * (calls - 1), 1);
    }

    /// Whether a command is to be measured together with the one behind it. If that one does not run then,
    /// [`Engine::measure_unread`] must be called.
    #[inline]
    pub fn goes_with(&self, found: &Found, next: Option<&Found>) -> bool {
        let Some((index, command)) = found.row else { return false };
        command.is_steady
            && next.and_then(|next| next.row).is_some_and(|(next, _)| next == index)
            && self.stopwatch.unread.1 < TOGETHER - 1
            && self.settings.measures_together
    }

    /// Begins to measure a command that may run among those of another client.
    pub fn begin_measuring(&mut self) {
        self.measure_unread();
        self.stopwatch.begin();
    }

    /// Measures the calls that have ended without a reading, if there are any.
    #[inline]
    pub fn measure_unread(&mut self) {
        if self.stopwatch.unread.1 > 0 {
            let (index, calls) = std::mem::take(&mut self.stopwatch.unread);
            let ns = self.stopwatch.lap();
            self.add_time(index, ns, calls);
        }
    }

    /// Keeps a command for SLOWLOG and LATENCY, as far as it was slow enough for them, and its time for CLUSTER SLOT-STATS.
    #[cold]
    fn note_slow(&mut self, session: &Session, args: Args<'_>, flags: Flags, ns: u64) {
        self.samples.took_ns = ns;
        if self.facts.replication.loading {
            return;
        }
        let event = if flags.has(Flags::FAST) { LatencyEvent::FastCommand } else { LatencyEvent::Command };
        self.note_event(event, ns);
        if flags.has(Flags::SKIP_SLOWLOG) {
            return;
        }
        let id = self.facts.node.command_logs.note(
            (LogKind::Slow, ns / 1000),
            session,
            args,
            &self.config,
            self.now.unix_ms(),
        );
        if id.is_some() && session.peer.is_empty() {
            self.slow_entry = id;
        }
    }

    /// Keeps an event for LATENCY if it took long enough, and counts the time of defragmentation.
    pub fn note_event(&mut self, event: LatencyEvent, ns: u64) {
        if event == LatencyEvent::DefragmentCycle {
            self.facts.totals.defragment_ns += ns;
        }
        let (now_s, threshold_ms) = (self.now.unix_ms() / 1000, self.config.latency_monitor_threshold());
        self.facts.node.latency_events.note(event, now_s, ns / 1000, threshold_ms);
    }
}
