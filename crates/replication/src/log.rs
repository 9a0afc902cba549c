//! The batches in which the cores hand their changes to the merge.
//!
//! ```text
//!     core, one turn:   unit, unit, cut, unit   --seal: one number-->    Sealed { number, units, bytes }
//!     several cores:    unit, unit  |  unit     --an entry's number-->   one part from each of them
//! ```
//!
//! 1. The node has one counter, and each number of it is sealed once: by the core that drew it, or in parts by the
//!    cores of an entry. So all parts of all numbers up to one hold every change that happened before it.
//! 2. Units are in the order of execution. In a part, the units with a tag come last; over all parts, they are in the
//!    order of their tags. Units with the same tag are one unit, and a unit takes effect as a whole or not at all.
//! 3. `bytes` are complete RESP commands, unit after unit, without MULTI and EXEC, and with a SELECT only where the
//!    database changes within a unit. The merge adds the others, because only it knows what the stream had before.

/// The changes of one core in one turn, or its part of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sealed {
    /// The number in the node's order.
    pub number: u64,
    /// How many cores seal a part under this number.
    pub parts: u8,
    /// How many parts of changes that belong together come under a later number, because the core was late with them.
    pub late: u32,
    /// How many late parts of earlier entries this batch has.
    pub completes: u32,
    /// The units, in order.
    pub units: Vec<Unit>,
    /// The commands of all units.
    pub bytes: Vec<u8>,
}

impl Sealed {
    /// Returns whether the batch has nothing but changes: no cut, and nothing that is late.
    pub fn is_plain(&self) -> bool {
        self.late == 0 && self.completes == 0 && self.units.iter().all(|unit| unit.cut.is_none())
    }

    /// Returns each unit with its commands, in order.
    pub fn units_with_bytes(&self) -> impl Iterator<Item = (Unit, &[u8])> {
        let mut rest = &self.bytes[..];
        self.units
            .iter()
            .map(move |unit| (*unit, rest.split_off(..unit.len).expect("the bytes of all units")))
    }
}

/// Commands that take effect together, or a cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unit {
    /// The database in which the first command runs.
    pub db: u16,
    /// The database in which the last command runs.
    pub last_db: u16,
    /// How many commands there are. Several commands are sent as a transaction.
    pub commands: u32,
    /// How many of the bytes belong to this unit.
    pub len: usize,
    /// The place of the unit's command among those of an entry; 0 for changes that the core made before the entry.
    pub tag: u32,
    /// The id of a cut: the place in the order where a snapshot was taken. A cut has no commands and no bytes.
    pub cut: Option<u64>,
}
