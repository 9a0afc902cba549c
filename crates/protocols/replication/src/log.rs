//! The batches in which the cores hand their changes to the merge.
//!
//! ```text
//!     core, one turn:   unit, unit, cut, unit   --seal: one number-->    Sealed { number, units, bytes }
//!     several cores:    unit, unit  |  unit     --an entry's number-->   a part from each, which the entry's owner joins
//! ```
//!
//! 1. The node has one counter, and each number of it is sealed once, by the core that drew it. So the batches up to a number hold
//!    every change that happened before it.
//! 2. Units are in the order of execution. In a part, the units with a tag come last; over all parts, they are in the
//!    order of their tags. Units with the same tag are one unit, and a unit takes effect as a whole or not at all.
//! 3. `bytes` are complete RESP commands, unit after unit, without MULTI and EXEC, and with a SELECT only where the
//!    database changes within a unit. The merge adds the others, because only it knows what the stream had before.

/// The changes of one core in one turn, those of an entry, or one core's part of these.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sealed {
    /// The number in the node's order.
    pub number: u64,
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
    /// Joins the parts of the entry with this number: first the changes that each core made before the entry, then the effects of the
    /// entry's commands, in their order. The effects of one command on several cores become one unit.
    pub fn join<'a>(number: u64, parts: impl Iterator<Item = &'a Sealed> + Clone) -> Sealed {
        let mut units = Vec::with_capacity(parts.clone().map(|part| part.units.len()).sum());
        let mut whole = Sealed {
            number,
            units: Vec::with_capacity(units.capacity()),
            bytes: Vec::with_capacity(parts.clone().map(|part| part.bytes.len()).sum()),
            ..Sealed::default()
        };
        for part in parts {
            units.extend(part.units.iter().zip(part.units_with_bytes().map(|(_, bytes)| bytes)));
            (whole.late, whole.completes) = (whole.late + part.late, whole.completes + part.completes);
        }
        // Small numbers are sorted much faster than the units themselves.
        let mut order: Vec<u64> =
            units.iter().zip(0..).map(|((unit, _), at)| u64::from(unit.tag) << 32 | at).collect();
        order.sort_unstable();
        for (unit, bytes) in order.into_iter().map(|key| units[key as u32 as usize]) {
            whole.bytes.extend_from_slice(bytes);
            match whole.units.last_mut() {
                Some(last) if unit.tag != 0 && last.tag == unit.tag && last.db == unit.db => {
                    last.commands += unit.commands;
                    last.len += unit.len;
                    last.last_db = unit.last_db;
                }
                _ => whole.units.push(*unit),
            }
        }
        whole
    }

    /// Forgets everything but its memory.
    pub fn clear(&mut self) {
        self.units.clear();
        self.bytes.clear();
        (self.number, self.late, self.completes) = (0, 0, 0);
    }

    /// Returns the bytes of its memory.
    pub fn memory(&self) -> usize {
        self.bytes.capacity() + self.units.capacity() * size_of::<Unit>()
    }

    /// Returns whether the batch has nothing but changes: no cut, and nothing that is late.
    pub fn is_simple(&self) -> bool {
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
