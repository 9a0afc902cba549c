//! Which commands wait until all cores have read what clients had sent to them (`hearing.rs`).
//!
//! ```text
//!     worker   EVAL "SET job:7 .. PUBLISH job:7" --> marks the slot of job:7, waits ...................... runs, ends the mark
//!     client          SUBSCRIBE job:7 --> core 0     GET job:7 --> core 1: the slot is marked, so GET waits for core 0, too
//! ```
//!
//! Commands that a connection has sent together wait together, before the first one runs. They do so if one of them
//!
//! 1. may publish: PUBLISH, SPUBLISH, and a script or transaction that may call these. The slots of all their keys are *marked* until
//!    the last one has run.
//! 2. uses a marked slot. The publisher's wait covers only the subscriptions that came before that wait began. A client that
//!    subscribes later, and then looks for the result, must not be told that there is none before its subscription counts.
//! 3. uses any key, while keyspace events are published. Any command, and any expiry behind it, may make a message.
//! 4. shows subscriptions or relies on them, as PUBSUB NUMSUB and CLIENT TRACKING with REDIRECT do.
//!
//! The commands of a primary wait by rules 1 and 3.

use crate::connection::Connections;
use crate::ids::ConnId;
use crate::table;
use commands::Queued;
use commands::table::{Categories, Trait};
use commands::{Command, Run};
use config::events::{KEYEVENT, KEYSPACE};
use engine::{Engine, PublishingScripts};
use resp::{Args, OwnedBatch};
use rustc_hash::FxBuildHasher;
use slot::Slot;
use state::clients::Session;
use state::facts::{Marks, NodeFacts};
use std::collections::HashMap;

/// The clients and errands of one core that publish.
#[derive(Default)]
pub(crate) struct Publishers {
    scripts: PublishingScripts,
    marks: HashMap<ConnId, Marks, FxBuildHasher>,
}

impl Publishers {
    /// Returns whether a command may publish by itself.
    #[inline]
    pub fn may_publish(&mut self, row: &Command, args: Args<'_>, node: &NodeFacts) -> bool {
        row.has(Trait::Publishes) || matches!(row.run, Run::Script(_)) && self.scripts.has(row, args, node)
    }

    /// Takes the next commands of a client, and returns whether they have to wait.
    pub fn handle_commands<'a>(
        &mut self,
        (conn, session): (ConnId, &Session),
        commands: impl Iterator<Item = (&'static Command, Args<'a>)> + Clone,
        engine: &Engine,
    ) -> bool {
        let (node, queued) = (&*engine.facts().node, session.transaction.as_deref());
        let runs = |row: &Command| row.has(Trait::EndsTransaction) || row.has(Trait::NeverQueued);
        if queued.is_some() && !commands.clone().any(|(row, _)| runs(row)) {
            return false;
        }
        let each_slot = |f: &mut dyn FnMut(Option<Slot>)| {
            queued.into_iter().for_each(|it| it.for_each(0, |_, row, args| for_each_slot(row, args, f)));
            commands.clone().for_each(|(row, args)| for_each_slot(row, args, f));
        };
        let (mut publishes, mut waits) = (queued.is_some_and(|it| it.publishes), false);
        for (row, args) in commands.clone() {
            publishes = publishes || self.may_publish(row, args, node);
            waits |= row.has(Trait::NeedsSubscribers);
        }
        let has_events = publishes_events(engine);
        if publishes {
            self.mark(conn, each_slot, node);
        } else if has_events || node.marked_slots.has(None) {
            each_slot(&mut |slot| waits = waits || has_events || node.marked_slots.has(slot));
        }
        publishes || waits
    }

    /// Takes the commands of an errand, and returns whether they have to wait.
    pub fn handle_errand(&mut self, conn: ConnId, commands: &OwnedBatch, engine: &Engine) -> bool {
        let all = || (0..commands.len()).map(|at| commands.args(at));
        let with_row = |args| Some((table().find(args)?.1, args));
        // A replica has to be quick, and the length of their names tells most commands from PUBLISH and SPUBLISH.
        let suspects = all().filter(|args| args.len() == 3 && matches!(args.get(0).len(), 7 | 8));
        let publishes = suspects.filter_map(with_row).any(|(row, _)| row.has(Trait::Publishes));
        if publishes {
            let each_slot = |f: &mut dyn FnMut(Option<Slot>)| {
                all().filter_map(with_row).for_each(|(row, args)| for_each_slot(row, args, f));
            };
            self.mark(conn, each_slot, &engine.facts().node);
        }
        publishes || publishes_events(engine)
    }

    fn mark(&mut self, conn: ConnId, each_slot: impl Fn(&mut dyn FnMut(Option<Slot>)), node: &NodeFacts) {
        let mut marks = None;
        each_slot(&mut |slot| marks.get_or_insert_with(|| Marks::new(&node.marked_slots)).add(slot));
        // Earlier commands of the connection have run.
        self.marks.extend(marks.map(|marks| (conn, marks)));
    }

    /// Ends the marks of an errand that has run.
    #[inline]
    pub fn handle_errand_ran(&mut self, conn: ConnId) {
        if !self.marks.is_empty() {
            self.marks.remove(&conn);
        }
    }

    /// Ends the marks of the clients whose commands have run.
    #[inline]
    pub fn end_marks(&mut self, connections: &Connections) {
        if !self.marks.is_empty() {
            let is_under_way = |conn: &ConnId| connections.get(conn).is_some_and(|it| !it.runs_here());
            self.marks.retain(|conn, _| conn.errand().is_some() || is_under_way(conn));
        }
    }
}

/// Returns whether `notify-keyspace-events` has any event published.
pub(crate) fn publishes_events(engine: &Engine) -> bool {
    let (notify, channels) = (engine.config().notify_keyspace_events(), KEYSPACE | KEYEVENT);
    notify & channels != 0 && notify & !channels != 0
}

/// Calls `f` with the slot of each key that a command uses, and with `None` if it may use keys that it does not name.
fn for_each_slot(row: &Command, args: Args<'_>, f: &mut dyn FnMut(Option<Slot>)) {
    let uses_others = match row.run {
        Run::Keys(_) | Run::Script(_) => {
            row.for_each_slot(args, |slot| f(Some(slot)));
            row.first_key(args).is_none() || row.reach.is_some() || row.further.is_some()
        }
        Run::EveryCore(_) => row.categories.has(Categories::KEYSPACE) || row.asks.is_some(),
        run => matches!(run, Run::Slot(..)),
    };
    if uses_others {
        f(None);
    }
}
