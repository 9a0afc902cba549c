//! Reads the stream of a node for a set of slots: what the target of an atomic slot migration gets after the snapshot.
//!
//! 1. Only writes with keys in these slots pass, each behind a SELECT if it needs one. MULTI and EXEC do not, because no client
//!    sees the slots on the target.
//! 2. A command that empties databases or slots cannot be passed on, and neither can one that has keys of other slots, too.

use commands::table::Trait;
use commands::{Run, Table};
use resp::{Args, for_each_command, format_integer, parse_integer, write_command};
use slot::SlotSet;
use std::sync::Arc;

/// Why the changes of the slots cannot be told by commands on their keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// A command has changed all keys of a database or a slot.
    Flushed,
    /// A command has keys both in these slots and in others.
    Crossed,
}

/// The reader of one export. It begins at a cut, behind which the stream names its database again.
#[derive(Debug)]
pub struct SlotReader {
    slots: Arc<SlotSet>,
    /// The beginning of a command whose end has not come.
    unfinished: Vec<u8>,
    /// The database of the stream, and the last one that was passed on.
    db: i64,
    told_db: Option<i64>,
}

impl SlotReader {
    /// Returns a reader for these slots.
    pub fn new(slots: Arc<SlotSet>) -> SlotReader {
        SlotReader { slots, unfinished: Vec::new(), db: 0, told_db: None }
    }

    /// Reads the next bytes of the stream, and appends the commands that pass.
    pub fn read(&mut self, bytes: &[u8], into: &mut Vec<u8>) -> Result<(), Unreadable> {
        let mut joined = std::mem::take(&mut self.unfinished);
        let bytes = match joined.is_empty() {
            true => bytes,
            false => {
                joined.extend_from_slice(bytes);
                &joined
            }
        };
        let mut result = Ok(());
        let read = for_each_command(bytes, |args, command| {
            result = result.and_then(|()| self.pass(args, command, into))
        });
        self.unfinished = bytes[read.expect("the cores have written these commands")..].to_vec();
        result
    }

    fn pass(&mut self, args: Args<'_>, command: &[u8], into: &mut Vec<u8>) -> Result<(), Unreadable> {
        let Some((_, row)) = Table::standard().find(args) else { return Ok(()) };
        let (mut inside, mut outside) = (false, false);
        match row.run {
            // The target gets the definitions of indexes over the cluster bus.
            _ if row.has(Trait::DefinesIndex) => {}
            Run::EveryCore(_) if row.is_write() => return Err(Unreadable::Flushed),
            _ if row.has(Trait::Selects) => self.db = parse_integer(args.get(1)).unwrap_or(self.db),
            Run::Keys(_) => {
                let _ = row.for_each_key(args, |at| {
                    let is_inside = self.slots.contains(slot::slot_of(args.get(at)));
                    (inside, outside) = (inside || is_inside, outside || !is_inside);
                });
            }
            _ => {}
        }
        if inside && outside {
            return Err(Unreadable::Crossed);
        }
        if inside {
            if self.told_db.replace(self.db) != Some(self.db) {
                write_command(into, [&b"SELECT"[..], &format_integer(self.db)]);
            }
            into.extend_from_slice(command);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(text: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        text.split(", ")
            .for_each(|command| write_command(&mut bytes, command.split(' ').collect::<Vec<_>>()));
        bytes
    }

    /// Reads commands for the slot of `a`, in pieces of this length.
    fn read(text: &str, piece: usize) -> Result<Vec<u8>, Unreadable> {
        let mut reader = SlotReader::new(Arc::new([slot::slot_of(b"a")].into_iter().collect()));
        let mut passed = Vec::new();
        commands(text).chunks(piece).try_for_each(|bytes| reader.read(bytes, &mut passed))?;
        Ok(passed)
    }

    #[test]
    fn only_writes_to_the_slots_pass_with_their_databases() {
        let stream = "SELECT 0, SET b 1, MULTI, SELECT 2, INCR a, SPUBLISH a m, XGROUP DESTROY {a}s g, SELECT 1, DEL b, EXEC, \
                      FUNCTION FLUSH, NONSENSE a, DBSIZE, SELECT 0, DEL a {a}b";
        let passed = commands("SELECT 2, INCR a, XGROUP DESTROY {a}s g, SELECT 0, DEL a {a}b");
        assert!([1, 7, 1000].into_iter().all(|piece| read(stream, piece).as_ref() == Ok(&passed)));
    }

    #[test]
    fn changes_of_indexes_do_not_end_an_export() {
        let stream = "FT.CREATE i SCHEMA t TAG, FT.ALTER i SCHEMA ADD u TAG, FT.ALIASUPDATE j i, FT.DROPINDEX i, INCR a";
        assert_eq!(read(stream, 100), Ok(commands("SELECT 0, INCR a")));
    }

    #[test]
    fn what_the_target_could_not_follow_is_reported() {
        assert_eq!(read("FLUSHALL, SET a 1", 100), Err(Unreadable::Flushed));
        assert_eq!(read("RENAME b a", 100), Err(Unreadable::Crossed));
    }
}
