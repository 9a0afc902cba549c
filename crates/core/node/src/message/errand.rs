//! Errands: commands that the control plane has run on the keys, as a client without a connection.
//!
//! ```text
//!     FromControl::Run(Errand) --> a batch as any other: travels, locks, tours --> ToControl::Ran
//! ```
//!
//! This is how a replica applies its primary's stream: what the primary decided passes every gate of this node
//! (`Session::stream`), waits for slots that are taken, and never for a key.
//!
//! 1. Commands of an errand take effect in their order; those of different errands in any.
//! 2. An atomic errand over several cores holds all its slots from its first command to its last.
//! 3. An errand can end with its first command that fails, even in the middle of a transaction.
//! 4. An errand with lanes is one entry of the order (`order/lanes.rs`).
//! 5. Slices may move while an errand is on its way or waits. So what it needs never depends on where they are when it starts.

use crate::ids::ConnId;
use crate::message::batch::{Batch, Running, Work};
use crate::message::lane::Lane;
use crate::table;
use commands::Product;
use resp::{Args, OwnedBatch, Reply};
use state::clients::{ReplyMode, Session, StreamErrors};

/// Commands for a core to run.
#[derive(Debug, Default)]
pub struct Errand {
    /// Comes back with [`Ran`]: unique among errands that are out, below 2^63.
    pub ticket: u64,
    /// The database in which the first command begins.
    pub db: u16,
    /// The commands.
    pub commands: OwnedBatch,
    /// Which of them are for which slice, if they run side by side. They take effect at one moment.
    pub lanes: Vec<Lane>,
    /// Whether nobody may see some of them done and others not.
    pub atomic: bool,
    /// Whether the core has all keys of the node meanwhile: that is quickest if several commands have keys on several cores.
    pub alone: bool,
    /// Whether no command runs after one has failed.
    pub stops_at_error: bool,
    /// Whether the commands come from the source of an atomic slot migration. They wait and are refused as writes of clients are.
    pub is_import: bool,
    /// The server that the commands come from.
    pub product: Product,
}

/// The result of an errand.
#[derive(Debug, Default)]
pub struct Ran {
    /// Whose.
    pub ticket: u64,
    /// Commands that were answered with an error.
    pub errors: StreamErrors,
    /// The commands of an errand with lanes, for their memory.
    pub commands: OwnedBatch,
}

/// Returns the session in which commands of a stream run.
pub(crate) fn stream_session(db: u16, errors: StreamErrors) -> Session {
    Session { db, reply_mode: ReplyMode::Off, stream: Some(Box::new(errors)), ..Session::nobody() }
}

/// Notes the command that has just ended, if it is the first of a stream's session to fail. Returns whether it is to be the last.
#[inline]
pub(crate) fn note_failure<'a>(
    session: &mut Session,
    command: usize,
    args: impl FnOnce() -> Args<'a>,
) -> bool {
    let Some(errors) = session.stream.as_mut().filter(|errors| errors.count > 0) else { return false };
    if errors.command.is_none() {
        let args = args();
        let row = table().find(args).map(|(_, row)| row);
        errors.command = Some((command, row.map_or("", |row| row.name)));
        errors.key = row.and_then(|row| args.try_get(row.first_key(args)?)).map(<[u8]>::to_vec);
    }
    errors.stops
}

impl Batch {
    /// Goes on behind the command that has ended. If that is an errand's first to fail, it may be the last.
    #[inline]
    pub(crate) fn pass_command(&mut self) {
        let is_last = note_failure(&mut self.session, self.next, || self.commands.args(self.next));
        self.next = if is_last { self.commands.len() } else { self.next + 1 };
    }

    /// Returns whether this is an errand with lanes.
    pub(crate) fn has_lanes(&self) -> bool {
        matches!(self.work.as_deref(), Some(Work::Lanes(_)))
    }

    /// Takes the lanes of an errand that has some.
    pub(crate) fn take_lanes(&mut self) -> Vec<Lane> {
        let Some(Work::Lanes(lanes)) = self.work.take().map(|work| *work) else {
            unreachable!("it has lanes")
        };
        lanes
    }
}

impl Errand {
    /// Returns the batch that runs the errand for a core, which has to borrow all keys first if the errand is to run alone.
    pub(crate) fn start(self, core: u8) -> Box<Batch> {
        let alone = self.alone;
        let mut batch = self.into_batch(core);
        if alone {
            batch.transaction = Some(Box::new(Running::of_errand(batch.commands.len())));
            batch.session.in_exec = true;
        }
        batch
    }

    /// Returns the commands as a batch of a core.
    pub(crate) fn into_batch(self, core: u8) -> Box<Batch> {
        let Errand { ticket, db, commands, lanes, atomic, stops_at_error, is_import, product, .. } = self;
        let errors = StreamErrors { stops: stops_at_error, is_import, product, ..StreamErrors::default() };
        let session = stream_session(db, errors);
        let work = (!lanes.is_empty()).then(|| Box::new(Work::Lanes(lanes)));
        let reply = Reply::new(session.protocol);
        Box::new(Batch {
            origin: core,
            conn: ConnId::of_errand(ticket),
            session,
            commands,
            next: 0,
            found: None,
            reply,
            flow: Default::default(),
            highest: 0,
            reach: None,
            wait: None,
            atomic: atomic || work.is_some(),
            mixed: Default::default(),
            transaction: None,
            work,
            asked_us: 0,
            presence: Default::default(),
            delay: Default::default(),
            waiting: Default::default(),
        })
    }
}

impl Ran {
    /// Returns the result of an errand whose batch has ended.
    pub(crate) fn of(ticket: u64, batch: Box<Batch>) -> Ran {
        Ran {
            ticket,
            errors: batch.session.stream.map(|errors| *errors).unwrap_or_default(),
            commands: OwnedBatch::new(),
        }
    }

    /// Adds the result of another lane of the same errand. The first error is that of the earliest command.
    pub(crate) fn add(&mut self, Ran { errors, commands, .. }: Ran) {
        let count = self.errors.count + errors.count;
        let place = |errors: &StreamErrors| errors.command.map_or(usize::MAX, |(index, _)| index);
        if place(&errors) < place(&self.errors) {
            self.errors = errors;
        }
        self.errors.count = count;
        if commands.memory() > 0 {
            self.commands = commands;
        }
    }
}
