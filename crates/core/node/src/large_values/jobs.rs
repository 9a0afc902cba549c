//! Commands that take many turns: DUMP and RESTORE of huge values, and MIGRATE, which has a file
//! of its own (`migrate.rs`; rule R13).
//!
//! ```text
//!     handler: Later::Steps --> Work::Begin --travels to the key's home--> job, a step a turn --> answered
//! ```
//!
//! The batch of such a command is the job, so its connection's order is kept, and a client that has no part in it is
//! served between two steps.
//!
//! 1. A step costs about as much as a batch of commands: some 200 microseconds. It is measured in bytes.
//! 2. While a value is read its key is busy: reads pass, writes wait (`busy.rs`). What befalls the whole
//!    value, such as its expiry or FLUSHALL, does not disturb the reading (`keyspace::Pin`).
//! 3. A value that is made from a payload is made apart, and stored at once when it is whole: its key is not busy.

use crate::large_values::prepare::Preparation;
use crate::message::batch::{Batch, Work};
use commands::dump::value::limits_for;
use commands::later::{Dumping, Restoring};
use engine::{Engine, Reading};
use keyspace::{Key, Pinned};
use slot::{Homes, Slot};

/// Bytes of payload that one step writes or reads, about.
const STEP: usize = 64 * 1024;

impl Work {
    /// Whether steps are left; if not, the command runs as any other.
    pub(crate) fn is_under_way(&self) -> bool {
        !matches!(self, Work::Restored(_) | Work::AtOnce)
    }
}

/// What the core has to do after a step of DUMP or RESTORE.
pub(crate) enum Action {
    /// The DUMP begins on this other core, which has its key.
    Travel(u8),
    /// The DUMP begins when this slot is released.
    AwaitSlot(Slot),
    /// The next step follows in a later turn.
    Yield(Work),
    /// The command runs like any other, with what the steps have made.
    Run(Work),
    /// The key is not busy any more. The payload is the reply. Without one, the value was taken away, and the DUMP runs at once.
    Release(Reading, Option<Dumping>),
}

/// Does the first step of a DUMP.
pub(crate) fn begin_dump(batch: &Batch, core: u8, homes: &Homes, mut preparation: Preparation<'_>) -> Action {
    let args = batch.commands.args(batch.next);
    let (at, place) = preparation.engine.find(args).first.expect("it has a key");
    if homes.of(place.slot) != core {
        return Action::Travel(homes.of(place.slot));
    }
    if preparation.locks.blocks(place.slot) {
        return Action::AwaitSlot(place.slot);
    }
    match preparation.begin_reading(batch.session.db, &Key { bytes: args.get(at), place }) {
        Some(reading) => dump_some(reading, Dumping::new(), preparation.engine),
        None => Action::Run(Work::AtOnce),
    }
}

/// Writes the next part of a DUMP's payload.
pub(crate) fn dump_some(reading: Reading, mut dumping: Dumping, engine: &Engine) -> Action {
    match engine.keyspace.pinned(&reading.pin) {
        Pinned::Here(value) if dumping.step(value, STEP) => Action::Release(reading, Some(dumping)),
        Pinned::Here(_) | Pinned::Away => Action::Yield(Work::Dump(reading, dumping)),
        Pinned::Taken => Action::Release(reading, None),
    }
}

/// Reads the next part of a RESTORE's payload.
pub(crate) fn restore_some(batch: &Batch, mut restoring: Restoring, engine: &Engine) -> Action {
    let limits = limits_for(&batch.session, &engine.settings().types, engine.config());
    match restoring.step(batch.commands.args(batch.next), engine.effects().wanted, &limits, STEP) {
        None => Action::Yield(Work::Restore(restoring)),
        Some(restored) => Action::Run(Work::Restored(restored)),
    }
}
