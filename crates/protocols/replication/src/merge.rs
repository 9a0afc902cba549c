//! The merge: makes one stream of the changes of all cores, in the node's order.
//!
//! ```text
//!     core 0:  3 . . 6 . 8          3 4 5 6 7 ...   --> SELECT where the database changes
//!     core 1:  . 4 5 . 7 .    -->                       MULTI .. EXEC around commands that belong together
//! ```
//!
//! 1. Batches are taken in the order of their numbers. No number is left out: a batch that is missing is on its way.
//! 2. The stream begins at a cut, which is the moment at which a snapshot was taken. The snapshot has the changes
//!    before it: those with lower numbers than the cut's, and those before the cut in its own batch.
//! 3. After every cut the stream names the database again, for replicas that begin to read there.
//! 4. A core may be late with a command of an entry, or with its part of an MSET. Then everything from that entry to the late
//!    command becomes one transaction, a *span*. So the end of each unit in the stream is a state that a single thread could have had.

use crate::log::{Sealed, Unit};
use resp::{format_integer, write_command};
use std::collections::BTreeMap;

/// These two enclose commands that take effect together.
const MULTI: &[u8] = b"*1\r\n$5\r\nMULTI\r\n";
const EXEC: &[u8] = b"*1\r\n$4\r\nEXEC\r\n";

/// The point that the merge has just passed. The bytes before it have been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Passed {
    /// A cut, by its id.
    Cut(u64),
    /// The end of the batch with this number.
    Number(u64),
}

/// What has to come before a merge can go on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Awaited {
    /// Any batch may be the next one.
    #[default]
    AnyBatch,
    /// The merge needs the batch with this number.
    Number(u64),
    /// The merge can go on.
    Nothing,
}

impl Awaited {
    /// Notes that a batch has come.
    pub fn handle_batch(&mut self, sealed: &Sealed) {
        if !matches!(*self, Awaited::Number(number) if number != sealed.number) {
            *self = Awaited::Nothing;
        }
    }
}

/// Puts the cores' batches in order.
#[derive(Debug, Default)]
pub struct Merge {
    /// Batches that wait for an earlier one.
    early: BTreeMap<u64, Sealed>,
    /// How many bytes these batches have.
    early_bytes: usize,
    /// The number of the next batch; 0 before the first cut.
    next: u64,
    /// The batch that is being written, and how many of its units and bytes have been.
    current: Option<(Sealed, usize, usize)>,
    /// The cut with which the stream begins. Units before it are skipped.
    begin: Option<u64>,
    /// The database of the last command in the stream, if all replicas know it.
    db: Option<u16>,
    /// How many parts of entries that were passed are still to come.
    missing_parts: u32,
    is_stuck: bool,
    /// The batches that wait for these parts, as one.
    span: Option<Sealed>,
}

impl Merge {
    /// Returns a merge whose stream begins with this cut.
    pub fn starting_at(cut: u64) -> Merge {
        Merge { begin: Some(cut), ..Merge::default() }
    }

    /// Returns whether a core is late for long.
    pub fn is_stuck(&self) -> bool {
        self.is_stuck
    }

    /// Sets whether a core is late for long, so that waiting for its parts would only delay everything else.
    pub fn set_stuck(&mut self, is_stuck: bool) {
        self.is_stuck = is_stuck;
    }

    /// Adds a batch that a core has sealed.
    pub fn push(&mut self, sealed: Sealed) {
        if self.next == 0 && sealed.units.iter().any(|unit| unit.cut.is_some() && unit.cut == self.begin) {
            self.next = sealed.number;
            self.early = self.early.split_off(&sealed.number);
            self.early_bytes = self.early.values().map(|sealed| sealed.bytes.len()).sum();
        }
        if sealed.number >= self.next {
            self.early_bytes += sealed.bytes.len();
            self.early.insert(sealed.number, sealed);
        }
    }

    /// Returns how many batches wait for an earlier one.
    pub fn waiting(&self) -> usize {
        self.early.len()
    }

    /// Returns what has to come before [`Merge::poll`] can go on. A merge that [is settled](Merge::is_settled) awaits any batch.
    pub fn awaited(&self) -> Awaited {
        match self.next == 0 || self.early.is_empty() {
            true => Awaited::AnyBatch,
            false => Awaited::Number(self.next),
        }
    }

    /// Returns how many bytes the waiting batches have. They grow while one core is busy and the others write.
    pub fn waiting_bytes(&self) -> usize {
        self.early_bytes
    }

    /// Returns how many bytes are kept back for late parts.
    pub fn span_bytes(&self) -> usize {
        self.span.as_ref().map_or(0, |span| span.bytes.len())
    }

    /// Returns whether the stream has all parts of each change. It lacks some while a core is late.
    pub fn is_whole(&self) -> bool {
        self.missing_parts == 0
    }

    /// Returns whether the stream has begun, and has everything that has come.
    pub fn is_settled(&self) -> bool {
        let has_rest = !self.early.is_empty() || self.current.is_some() || self.span.is_some();
        self.begin.is_none() && self.is_whole() && !self.is_stuck && !has_rest
    }

    /// Returns the database of the stream, if all replicas know it.
    pub fn database(&self) -> Option<u16> {
        self.db
    }

    /// Makes the next command name its database again, because a new replica does not know it.
    pub fn forget_database(&mut self) {
        self.db = None;
    }

    /// Writes the next commands, and returns the point that they have reached. Returns `None` if the next batch is
    /// missing. Between two calls, commands that belong to no database may be added to the stream.
    pub fn poll(&mut self, mut write: impl FnMut(&[u8])) -> Option<Passed> {
        let (sealed, mut unit, mut at) = match self.current.take() {
            Some(current) => current,
            None => (self.take_span()?, 0, 0),
        };
        // The bytes from here to `at` need nothing between them, and are written at once.
        let mut from = at;
        while let Some(&next) = sealed.units.get(unit) {
            let start = at;
            (unit, at) = (unit + 1, at + next.len);
            let is_simple = next.commands == 1 && self.db == Some(next.db) && next.last_db == next.db;
            if is_simple && self.begin.is_none() {
                continue;
            }
            if from < start {
                write(&sealed.bytes[from..start]);
            }
            from = at;
            if let Some(cut) = next.cut {
                self.begin = self.begin.filter(|begin| *begin != cut);
                self.db = None;
                if self.begin.is_none() {
                    self.current = Some((sealed, unit, at));
                    return Some(Passed::Cut(cut));
                }
            } else if self.begin.is_none() {
                self.write_unit(next, &sealed.bytes[start..at], &mut write);
            }
        }
        if from < at {
            write(&sealed.bytes[from..at]);
        }
        Some(Passed::Number(sealed.number))
    }

    /// Takes the next batch, together with those that bring its late parts.
    fn take_span(&mut self) -> Option<Sealed> {
        // A cut ends a span, so parts may be missing without one.
        let was_whole = self.is_whole();
        while let Some(sealed) = self.take_next() {
            if self.span.is_none() && (was_whole && self.is_whole() || self.is_stuck) {
                return Some(sealed);
            }
            extend_span(self.span.get_or_insert_default(), &sealed);
            if self.is_whole() || sealed.units.iter().any(|unit| unit.cut.is_some()) {
                return self.span.take();
            }
        }
        self.span.take_if(|_| self.is_stuck)
    }

    /// Takes the next batch, if it has come.
    fn take_next(&mut self) -> Option<Sealed> {
        let sealed = self.early.remove(&self.next)?;
        self.next += 1;
        self.missing_parts = (self.missing_parts + sealed.late).saturating_sub(sealed.completes);
        self.early_bytes -= sealed.bytes.len();
        Some(sealed)
    }

    fn write_unit(&mut self, unit: Unit, bytes: &[u8], write: &mut impl FnMut(&[u8])) {
        let Unit { db, last_db, commands, .. } = unit;
        if commands == 0 {
            return;
        }
        if commands > 1 {
            write(MULTI);
        }
        if self.db.replace(last_db) != Some(db) {
            let name = format_integer(db.into());
            write(b"*2\r\n$6\r\nSELECT\r\n$");
            write(&format_integer(name.len() as i64));
            write(b"\r\n");
            write(&name);
            write(b"\r\n");
        }
        write(bytes);
        if commands > 1 {
            write(EXEC);
        }
    }
}

/// Adds the next batch to a span. All commands between two cuts are one unit there.
fn extend_span(span: &mut Sealed, next: &Sealed) {
    span.number = next.number;
    for (unit, bytes) in next.units_with_bytes() {
        let before = span.bytes.len();
        match span.units.last_mut().filter(|last| last.cut.is_none() && unit.cut.is_none()) {
            Some(last) => {
                if last.last_db != unit.db {
                    write_command(&mut span.bytes, [&b"SELECT"[..], &format_integer(unit.db.into())]);
                    last.commands += 1;
                }
                last.commands += unit.commands;
                last.len += span.bytes.len() - before + unit.len;
                last.last_db = unit.last_db;
            }
            None => span.units.push(unit),
        }
        span.bytes.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn commands(db: u16, commands: &[&str]) -> (Unit, Vec<u8>) {
        let bytes = commands.concat().into_bytes();
        (
            Unit { db, last_db: db, commands: commands.len() as u32, len: bytes.len(), ..Unit::default() },
            bytes,
        )
    }

    fn cut(id: u64) -> (Unit, Vec<u8>) {
        (Unit { cut: Some(id), ..Unit::default() }, Vec::new())
    }

    fn sealed(number: u64, units: &[(Unit, Vec<u8>)]) -> Sealed {
        let bytes = units.iter().flat_map(|unit| unit.1.clone()).collect();
        Sealed { number, units: units.iter().map(|unit| unit.0).collect(), bytes, ..Sealed::default() }
    }

    /// Returns everything that is ready, as text, with the passed points in braces.
    fn drain(merge: &mut Merge) -> String {
        let mut text = String::new();
        loop {
            let passed = merge.poll(|bytes| text.push_str(std::str::from_utf8(bytes).expect("text")));
            match passed {
                Some(Passed::Cut(id)) => text.push_str(&format!("{{cut {id}}}")),
                Some(Passed::Number(number)) => text.push_str(&format!("{{{number}}}")),
                None => return text,
            }
        }
    }

    #[test]
    fn it_begins_at_its_cut() {
        let mut merge = Merge::starting_at(9);
        merge.push(sealed(6, &[commands(0, &["late "])]));
        merge.push(sealed(4, &[commands(0, &["before "])]));
        assert_eq!(drain(&mut merge), "");
        merge.push(sealed(
            5,
            &[commands(0, &["a "]), cut(8), commands(0, &["b "]), cut(9), commands(0, &["c "])],
        ));
        assert_eq!(drain(&mut merge), "{cut 9}*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\nc {5}late {6}");
        merge.push(sealed(3, &[commands(0, &["stale "])]));
        assert_eq!((drain(&mut merge).as_str(), merge.waiting()), ("", 0));
    }

    #[test]
    fn databases_and_transactions_are_told() {
        let mut merge = Merge::starting_at(1);
        merge.push(sealed(1, &[cut(1)]));
        merge.push(sealed(
            2,
            &[
                commands(12, &["x ", "y "]),
                commands(12, &["z "]),
                commands(3, &[]),
                cut(2),
                commands(12, &["z "]),
            ],
        ));
        let select = "*2\r\n$6\r\nSELECT\r\n$2\r\n12\r\n";
        assert_eq!(
            drain(&mut merge),
            format!(
                "{{cut 1}}{{1}}*1\r\n$5\r\nMULTI\r\n{select}x y *1\r\n$4\r\nEXEC\r\nz {{cut 2}}{select}z {{2}}"
            )
        );
        merge.forget_database();
        merge.push(sealed(3, &[commands(12, &["z "])]));
        assert_eq!(drain(&mut merge), format!("{select}z {{3}}"));
    }

    #[test]
    fn parts_of_an_entry_are_written_in_the_order_of_its_commands() {
        let tagged = |tag: u32, (unit, bytes): (Unit, Vec<u8>)| (Unit { tag, ..unit }, bytes);
        let mut merge = Merge::starting_at(1);
        merge.push(sealed(1, &[cut(1)]));
        drain(&mut merge);
        let parts = [
            sealed(
                2,
                &[
                    commands(0, &["before "]),
                    tagged(2, commands(0, &["b "])),
                    tagged(3, commands(0, &["half "])),
                ],
            ),
            sealed(2, &[tagged(1, commands(0, &["a "])), tagged(3, commands(0, &["other "]))]),
        ];
        merge.push(sealed(3, &[commands(0, &["behind "])]));
        assert_eq!((drain(&mut merge), merge.waiting_bytes()), (String::new(), 7));
        merge.push(Sealed::join(2, parts.iter()));
        let (select, multi, exec) =
            ("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n", "*1\r\n$5\r\nMULTI\r\n", "*1\r\n$4\r\nEXEC\r\n");
        assert_eq!(
            drain(&mut merge),
            format!("{select}before a b {multi}half other {exec}{{2}}behind {{3}}")
        );
        assert_eq!(merge.waiting_bytes(), 0);
    }

    #[test]
    fn commands_that_need_nothing_between_them_are_written_at_once() {
        let mut merge = Merge::starting_at(1);
        merge.push(sealed(1, &[cut(1), commands(0, &["first"])]));
        drain(&mut merge);
        let one = |text| commands(0, &[text]);
        merge.push(sealed(2, &[one("a"), one("b"), commands(0, &["c", "d"]), one("e"), one("f"), cut(2)]));
        let mut written = Vec::new();
        assert_eq!(merge.poll(|bytes| written.push(bytes.to_vec())), Some(Passed::Cut(2)));
        assert_eq!(written, [b"ab", MULTI, b"cd", EXEC, b"ef"]);
    }

    #[test]
    fn only_the_next_number_ends_the_wait() {
        let mut merge = Merge::starting_at(1);
        merge.push(sealed(1, &[cut(1)]));
        drain(&mut merge);
        assert_eq!(merge.awaited(), Awaited::AnyBatch);
        merge.push(sealed(3, &[]));
        let mut awaited = merge.awaited();
        let has_ended = [4, 2, 5].map(|number| {
            awaited.handle_batch(&sealed(number, &[]));
            awaited == Awaited::Nothing
        });
        assert_eq!(has_ended, [false, true, true]);
    }

    /// Returns a merge that keeps one half of a command back, in database 0.
    fn with_half() -> Merge {
        let mut merge = Merge::starting_at(1);
        merge.push(sealed(1, &[cut(1), commands(0, &["first "])]));
        drain(&mut merge);
        let parts = [sealed(2, &[commands(0, &["half "])]), Sealed { late: 1, ..sealed(2, &[]) }];
        merge.push(Sealed::join(2, parts.iter()));
        assert_eq!(drain(&mut merge), "");
        merge
    }

    #[test]
    fn everything_up_to_a_late_part_is_one_transaction() {
        let mut merge = with_half();
        merge.push(sealed(3, &[commands(1, &["x ", "y "])]));
        assert_eq!((drain(&mut merge).as_str(), merge.is_whole()), ("", false));
        merge.push(Sealed { completes: 1, ..sealed(4, &[commands(0, &["rest "])]) });
        merge.push(sealed(5, &[commands(0, &["behind "])]));
        assert_eq!(
            drain(&mut merge).replace("\r\n", " "),
            "*1 $5 MULTI half *2 $6 SELECT $1 1 x y *2 $6 SELECT $1 0 rest *1 $4 EXEC {4}behind {5}"
        );
    }

    #[test]
    fn the_wait_for_a_late_part_ends_only_with_a_stuck_core_or_a_cut() {
        let mut merge = with_half();
        merge.push(sealed(3, &[commands(0, &[&"x".repeat(8 << 20)])]));
        assert_eq!((drain(&mut merge).as_str(), merge.span_bytes()), ("", "half ".len() + (8 << 20)));
        merge.set_stuck(true);
        assert!(drain(&mut merge).ends_with("EXEC\r\n{3}"));

        let mut merge = with_half();
        merge.push(sealed(3, &[cut(2)]));
        assert_eq!(drain(&mut merge), "half {cut 2}{3}");
        merge.push(Sealed { completes: 1, ..sealed(4, &[commands(0, &["one "]), commands(0, &["other "])]) });
        assert!(drain(&mut merge).ends_with("one other *1\r\n$4\r\nEXEC\r\n{4}"));
    }

    proptest! {
        /// Batches that arrive in any order come out in the order of their numbers.
        #[test]
        fn shuffled_batches_come_out_in_order(
            order in Just((1_u64..60).collect::<Vec<_>>()).prop_shuffle(),
            cut_at in 1_u64..60,
            polled in prop::collection::vec(any::<bool>(), 60),
        ) {
            let mut merge = Merge::starting_at(7);
            let mut text = String::new();
            for (number, poll) in order.into_iter().zip(polled) {
                let word = format!("{number};");
                let unit = commands(0, &[&word]);
                merge.push(match number == cut_at {
                    true => sealed(number, &[unit.clone(), cut(7), unit]),
                    false => sealed(number, &[unit]),
                });
                if poll {
                    text.push_str(&drain(&mut merge));
                }
            }
            text.push_str(&drain(&mut merge));
            let expected: String = (cut_at..60).map(|number| format!("{number};{{{number}}}")).collect();
            prop_assert_eq!(text, format!("{{cut 7}}*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n{expected}"));
        }
    }
}
