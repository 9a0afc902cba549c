//! Measures for how long this core keeps all others closed, and says for what. `state::statistics::Stops` adds that up.
//!
//! ```text
//!     a locked tour:   the first core is closed ---- visit ---- visit ---- the last visit ends
//!     all keys:        the first core is closed ---- batch ---- | ---- batch ---- the keys go back
//!                      '------------ one stop ------------------' '------- the next one ---------'
//! ```
//!
//! 1. A stop has a beginning only if several cores are active. Otherwise no clock is read for it, and nothing is counted.
//! 2. A stop in which nothing runs, because it is called off or its command is refused, has a time and no cause.
//! 3. A stop is counted before its last core opens, and so before the next stop can end.

use crate::message::batch::Batch;
use crate::message::tour::{Cut, Purpose, Tour};
use crate::table;
use commands::table::ScriptCall;
use commands::{Command, Run};
use engine::Engine;
use state::statistics::{StopCause, StopKind};

/// What a batch does with all keys.
#[derive(Clone, Copy)]
enum Use {
    /// The batch calls a script. The engine tells which, once it has begun.
    Script,
    /// The batch runs a transaction, with its first command that needs more than the keys which it names.
    Transaction(Option<&'static str>),
    /// The batch does something else, of this kind and name.
    Other(StopKind, &'static str),
}

impl Use {
    /// Returns what the next command of a batch is.
    fn of(batch: &Batch, engine: &Engine) -> Use {
        if batch.session.stream.is_some() {
            let name = match () {
                () if batch.session.is_import() => "import",
                () if engine.facts().replication.loading => "load",
                () => "replication",
            };
            return Use::Other(StopKind::Internal, name);
        }
        let row = |args| table().find(args).map(|(_, row)| row);
        if let Some(queued) = &batch.session.transaction {
            let mut rows = (0..queued.len()).filter_map(|at| row(queued.args(at)));
            return Use::Transaction(rows.find(|row| needs_more_than_its_keys(row)).map(|row| row.name));
        }
        match row(batch.commands.args(batch.next)) {
            // A transaction goes on after an interruption.
            _ if batch.transaction.as_ref().is_some_and(|running| !running.is_script) => {
                Use::Transaction(None)
            }
            Some(row) if calls_script(row) => Use::Script,
            row => Use::Other(StopKind::Command, row.map_or("", |row| row.name)),
        }
    }

    /// Returns the cause, for a use in which this script has run.
    fn cause(self, script: Option<StopCause>) -> Option<StopCause> {
        let (kind, name) = match self {
            Use::Script => return script,
            Use::Transaction(command) => {
                (StopKind::Transaction, command.or(script.as_ref().map(StopCause::name)).unwrap_or("exec"))
            }
            Use::Other(kind, name) => (kind, name),
        };
        Some(StopCause::new(kind, name.as_bytes()))
    }
}

fn calls_script(row: &Command) -> bool {
    matches!(row.run, Run::Script(ScriptCall::Text | ScriptCall::Sha | ScriptCall::Function))
}

fn needs_more_than_its_keys(row: &Command) -> bool {
    match row.run {
        Run::EveryCore(_) | Run::Slot(..) | Run::Cluster(_) | Run::Control(_) | Run::Replication(_) => true,
        Run::Script(_) => !calls_script(row),
        _ => row.reach.is_some() || row.further.is_some(),
    }
}

/// The stop for which this core has all keys.
#[derive(Default)]
pub struct StopMeter {
    /// The reading of the stopwatch from which time has not been counted.
    since_ns: Option<u64>,
    in_use: Option<Use>,
}

impl StopMeter {
    /// All cores have answered a tour that asks for their keys.
    pub fn begin(&mut self, tour: &Tour, engine: &mut Engine) {
        // A parked core borrows the keys of the only active one, which is no stop.
        engine.take_script_with_all_keys();
        *self = StopMeter { since_ns: tour.stopped_ns, in_use: None };
    }

    /// A batch begins to use the keys. The stop of the batch before it ends.
    pub fn handle_batch(&mut self, batch: &Batch, engine: &mut Engine) {
        if self.in_use.is_some() {
            self.since_ns = self.end(engine);
        }
        self.in_use = self.since_ns.map(|_| Use::of(batch, engine));
    }

    /// Counts the stop. Returns the reading of the stopwatch at its end.
    pub fn end(&mut self, engine: &mut Engine) -> Option<u64> {
        let since_ns = self.since_ns.take()?;
        let cause = self.in_use.take().and_then(|it| it.cause(engine.take_script_with_all_keys()));
        Some(count(cause, since_ns, engine))
    }
}

/// Counts the stop of a tour that has made its last visit, if it has closed several active cores.
pub fn count_tour(tour: &Tour, engine: &Engine) {
    let Some(since_ns) = tour.stopped_ns else { return };
    let used = match &tour.purpose {
        Purpose::Cut(Cut { snapshot: Some(_), .. }) => Use::Other(StopKind::Internal, "snapshot"),
        Purpose::Cut(_) => Use::Other(StopKind::Internal, "replication"),
        _ => Use::of(&tour.batch, engine),
    };
    count(used.cause(None).filter(|_| tour.called_off.is_none()), since_ns, engine);
}

/// Counts a stop that ends now. Returns the reading of the stopwatch.
fn count(cause: Option<StopCause>, since_ns: u64, engine: &Engine) -> u64 {
    let until_ns = engine.stopwatch.reading_ns();
    engine.facts().node.stops.count(cause, since_ns, until_ns, engine.now().unix_ms());
    until_ns
}
