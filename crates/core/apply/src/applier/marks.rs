//! Marks the commands of a chunk that need no decision but their lane. They are most of a stream, and all of it passes one thread.
//!
//! ```text
//!     SET a | MULTI | INCR b | DEL c | EXEC | MULTI | INCR a | LMOVE a b | EXEC
//!     slice   begin   slice    slice   end    other   slice    other       other
//! ```

use super::deletions::is_deletion;
use commands::Table;
use commands::table::Flags;
use resp::{Args, Batch};
use slot::Homes;

/// How many calls are remembered.
const REMEMBERED: usize = 64;

/// What has to be done with a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The command uses one key, which is in this slice, and ends at once.
    Slice(u8),
    /// The MULTI of a transaction that has only such commands, and ends in this chunk.
    Begin,
    /// Its EXEC.
    End,
    Other,
}

/// What follows from the name of a command and the number of its arguments.
#[derive(Clone, Copy)]
enum Kind {
    /// The command's only key is this argument.
    KeyAt(u8),
    Multi,
    Exec,
    Other,
}

/// A name of up to eight bytes, its length, and the number of arguments.
type Call = (u64, u64);

/// The marks of a chunk.
pub struct Marks {
    marks: Vec<Mark>,
    /// A stream has few different calls, and this is quicker than the table of commands.
    kinds: [(Call, Kind); REMEMBERED],
}

impl Marks {
    pub fn new() -> Marks {
        Marks { marks: Vec::new(), kinds: [((0, 0), Kind::Other); REMEMBERED] }
    }

    /// Forgets the marks, because the chunk or the slices have changed.
    pub fn clear(&mut self) {
        self.marks.clear();
    }

    /// Returns a mark for each command of the chunk. Without `slices`, every key counts as one of slice 0.
    #[inline]
    pub fn of(&mut self, chunk: &Batch, bytes: &[u8], slices: Option<&Homes>) -> &[Mark] {
        if self.marks.is_empty() {
            self.survey(chunk, bytes, slices);
        }
        &self.marks
    }

    #[inline(never)]
    fn survey(&mut self, chunk: &Batch, bytes: &[u8], slices: Option<&Homes>) {
        let Marks { marks, kinds } = self;
        marks.resize(chunk.len(), Mark::Other);
        let (marks, mut multi) = (&mut marks[..chunk.len()], None);
        for at in 0..chunk.len() {
            let args = chunk.args(bytes, at);
            match kind_of(kinds, args) {
                Kind::KeyAt(key) => {
                    let slice = |slices: &Homes| slices.of(slot::slot_of(args.get(key.into())));
                    marks[at] = Mark::Slice(slices.map_or(0, slice));
                }
                Kind::Multi => multi = Some(at),
                Kind::Exec => {
                    if let Some(multi) = multi.take() {
                        (marks[multi], marks[at]) = (Mark::Begin, Mark::End);
                    }
                }
                Kind::Other => multi = None,
            }
        }
    }
}

#[inline(always)]
fn kind_of(kinds: &mut [(Call, Kind); REMEMBERED], args: Args<'_>) -> Kind {
    let name = args.get(0);
    // Pieces that overlap have all bytes, whatever the length.
    let packed = match (name, name.first_chunk().zip(name.last_chunk())) {
        (_, Some((first, last))) if name.len() <= 8 => {
            u64::from(u32::from_le_bytes(*first)) << 32 | u64::from(u32::from_le_bytes(*last))
        }
        (&[a, b, c], _) => u32::from_le_bytes([a, b, c, 0]).into(),
        _ => return look_up(args),
    };
    let call = (packed, (args.len() << 4 | name.len()) as u64);
    let hash = (call.0 ^ call.1).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> (u64::BITS - REMEMBERED.ilog2());
    let known = &mut kinds[hash as usize];
    if known.0 != call {
        *known = (call, look_up(args));
    }
    known.1
}

#[cold]
fn look_up(args: Args<'_>) -> Kind {
    // The row of a subcommand, and keys that move, depend on more than the call.
    let row = Table::standard().find(args).map(|(_, row)| row);
    let Some(row) =
        row.filter(|row| row.name.len() == args.get(0).len() && !row.flags.has(Flags::MOVABLEKEYS))
    else {
        return Kind::Other;
    };
    let (mut keys, mut last) = (0, 0);
    let _ = row.for_each_key(args, |at| (keys, last) = (keys + 1, at));
    match row.name {
        "multi" => Kind::Multi,
        "exec" => Kind::Exec,
        name if keys == 1 && row.ends_at_once() && !is_deletion(name) => {
            u8::try_from(last).map_or(Kind::Other, Kind::KeyAt)
        }
        _ => Kind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn marks(commands: &[&str]) -> Vec<Mark> {
        let mut all = OwnedBatch::new();
        commands.iter().for_each(|it| all.push(OwnedBatch::of(&it.split(' ').collect::<Vec<_>>()).args(0)));
        let (bytes, chunk) = all.into_parts();
        Marks::new().of(&chunk, &bytes, Some(&Homes::new(4))).to_vec()
    }

    fn slice(key: &str) -> Mark {
        Mark::Slice(slot::home_of(slot::slot_of(key.as_bytes()), 4))
    }

    #[test]
    fn only_calls_that_always_use_one_key_get_its_slice() {
        let ordinary = ["SET a 1", "set b 1", "DEL a", "MSET b 1", "PEXPIREAT a 1", "SET b 2"];
        assert_eq!(marks(&ordinary), ["a", "b", "a", "b", "a", "b"].map(slice));
        let others = [
            "DEL a b",
            "SET a",
            "SORT a",
            "XGROUP DESTROY a g",
            "JSON.DEL a",
            "RESTORE a 0 v",
            "PING",
            "NO a",
        ];
        assert_eq!(marks(&[&ordinary[..], &others].concat())[ordinary.len()..], [Mark::Other; 8]);
    }

    #[test]
    fn a_transaction_is_marked_if_it_is_whole_and_all_its_commands_are() {
        use Mark::*;
        assert_eq!(marks(&["MULTI", "SET a 1", "DEL b", "exec"]), [Begin, slice("a"), slice("b"), End]);
        assert_eq!(marks(&["MULTI", "SELECT 1", "DEL b", "EXEC"]), [Other, Other, slice("b"), Other]);
        assert_eq!(marks(&["DEL a", "EXEC", "MULTI", "DEL b"]), [slice("a"), Other, Other, slice("b")]);
    }
}
