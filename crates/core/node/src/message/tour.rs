//! A tour, and the answers of the cores that it closes (rule R4). `tours` makes the visits.

use crate::message::batch::Batch;
use commands::Gathered;
use engine::{LentCore, SnapshotFormat};
use state::facts::MoveCheck;

/// A visit of cores in ascending order.
#[derive(Debug)]
pub struct Tour {
    /// Its name among those that have cores closed, unique in the node.
    pub name: u64,
    /// Why.
    pub purpose: Purpose,
    /// The cores that it closes and visits, one bit each. Core 0 is always among them.
    pub cores: u64,
    /// Whether all cores have been closed for it, and its visit opens each that it has.
    pub locked: bool,
    /// Why it does nothing but open the cores, if that is so.
    pub called_off: Option<CalledOff>,
    /// The reading of the stopwatch at which the first of several active cores was closed for it.
    pub stopped_ns: Option<u64>,
    /// The sum of what the visits have told.
    pub gathered: Gathered,
    /// Whether clients have moved from core to core meanwhile.
    pub moves: MoveCheck,
    /// The batch whose next command it is.
    pub batch: Box<Batch>,
}

impl Tour {
    /// Returns a tour that has not begun.
    pub fn new(name: u64, purpose: Purpose, cores: u64, locked: bool, batch: Box<Batch>) -> Box<Tour> {
        let gathered = Gathered::default();
        Box::new(Tour {
            name,
            purpose,
            cores,
            locked,
            called_off: None,
            stopped_ns: None,
            gathered,
            moves: MoveCheck::default(),
            batch,
        })
    }
}

/// Why a tour is made.
#[derive(Clone, Debug)]
pub enum Purpose {
    /// For the next command of its batch.
    Command,
    /// For a command that a script has called. The script waits on the batch's core, which has all keys.
    Script,
    /// To have all keys of the node for a transaction. No core is visited: all of them lend their keys.
    Transaction,
    /// To divide what was changed before from what will be changed after (rule R2).
    Cut(Cut),
}

/// A cut: one moment in the history of all cores.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// The name of the cut, in the log too.
    pub id: u64,
    /// Whether the words of changes are kept from here on.
    pub keep_log: bool,
    /// Whether the keys as they are now are written out, and in which format.
    pub snapshot: Option<SnapshotFormat>,
    /// The slots that are exported from here on. If there are any, only their keys are written out.
    pub exported: Option<std::sync::Arc<slot::SlotSet>>,
}

/// Why a tour that has closed the cores does nothing but open them. The later reason decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CalledOff {
    /// Writes were shut out meanwhile, or a key is busy: the tour begins anew.
    ForAMoment,
    /// A script has a core for long, and whether it is a function: the command is refused.
    BusyScript(bool),
}

/// A core is closed for a tour.
pub struct Closed {
    /// The tour's name.
    pub tour: u64,
    /// Why the tour is to be called off, if it is.
    pub called_off: Option<CalledOff>,
    /// All keys of the core, if the tour wants them.
    pub keys: Option<LentCore>,
}

/// The keys of a core come back to it.
pub struct Reopened {
    /// The keys.
    pub keys: LentCore,
    /// Whatever was changed in them has no higher log number.
    pub highest: u64,
}
