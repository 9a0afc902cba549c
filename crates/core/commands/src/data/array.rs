//! The commands on arrays, as Redis 8.8 has them. The crate `arrays` has the type.
//!
//! ```text
//!     array.rs     the table, and what the handlers share
//!     write.rs     the writes, and what undoes them in a script
//!     read.rs      reads by index, and ARINFO
//!     search.rs    ARSCAN, ARGREP and AROP, which pass over empty indexes
//! ```
//!
//! 1. Writes are logged as they were sent.
//! 2. Indexes have 64 bits without a sign, in arguments and in replies ([`Reply::unsigned`]).
//! 3. A long reply may consist of integers and nulls alone, so these count for its limit as strings do ([`Reply::has_room`]).

mod read;
mod search;
#[cfg(test)]
mod tests;
mod write;

use crate::framework::Exec;
use crate::framework::patch::Changes;
use crate::framework::table::{Categories, Command, Flags, Handler, KeySpec, at};
use arrays::{Array, Item, LAST_INDEX};
use datatypes::extension::ExtensionRef;
use resp::{Args, Reply};
use state::error::{ArrayError, CommandError};
use state::flags::key_flags::{ACCESS, DELETE, RO, RW, UPDATE};
use state::searches::series::RESULT_BYTES;

type Outcome = Result<(), CommandError>;

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const UPDATES: &[KeySpec] = &[at(1, &[RW, UPDATE])];
const DELETES: &[KeySpec] = &[at(1, &[RW, DELETE])];
const WRITE: Flags = Flags::WRITE;
const DENYOOM: Flags = Flags::DENYOOM;
const READONLY: Flags = Flags::READONLY;
const FAST: Flags = Flags::FAST;

const fn row(
    name: &'static str,
    handler: Handler,
    arity: i16,
    keys: &'static [KeySpec],
    flags: &[Flags],
) -> Command {
    Command::new(name, handler).arity(arity).keys(keys).flags(flags).acl(Categories::ARRAY)
}

pub(crate) const TABLE: &[Command] = &[
    row("arset", write::arset, -4, UPDATES, &[WRITE, DENYOOM, FAST])
        .changing(Changes::Extension(write::undo_of_arset)),
    row("armset", write::armset, -4, UPDATES, &[WRITE, DENYOOM, FAST])
        .changing(Changes::Extension(write::undo_of_armset)),
    row("arinsert", write::arinsert, -3, UPDATES, &[WRITE, DENYOOM, FAST])
        .changing(Changes::Extension(write::undo_of_arinsert)),
    row("arring", write::arring, -4, UPDATES, &[WRITE, DENYOOM])
        .changing(Changes::Extension(write::undo_of_arring)),
    row("arseek", write::arseek, 3, UPDATES, &[WRITE, FAST])
        .changing(Changes::Extension(write::undo_of_arseek)),
    row("ardel", write::ardel, -3, DELETES, &[WRITE, FAST])
        .changing(Changes::Extension(write::undo_of_ardel)),
    row("ardelrange", write::ardelrange, -4, DELETES, &[WRITE])
        .changing(Changes::Extension(write::undo_of_ardelrange)),
    row("arget", read::arget, 3, READS, &[READONLY, FAST]),
    row("armget", read::armget, -3, READS, &[READONLY, FAST]),
    row("argetrange", read::argetrange, 4, READS, &[READONLY]),
    row("arlastitems", read::arlastitems, -3, READS, &[READONLY]),
    row("arcount", read::arcount, 2, READS, &[READONLY, FAST]),
    row("arlen", read::arlen, 2, READS, &[READONLY, FAST]),
    row("arnext", read::arnext, 2, READS, &[READONLY, FAST]),
    row("arinfo", read::arinfo, -2, READS, &[READONLY]),
    row("arscan", search::arscan, -4, READS, &[READONLY]),
    row("argrep", search::argrep, -6, READS, &[READONLY]),
    row("arop", search::arop, -5, READS, &[READONLY]),
];

/// Returns the array under the command's key. Fails if the key holds another type.
fn array_of<'a>(cx: &'a mut Exec<'_>, args: Args<'_>) -> Result<Option<&'a Array>, CommandError> {
    let key = cx.key(args, 1);
    let value = cx.keys.read::<ExtensionRef>(&key)?;
    value.map(|value| value.downcast().ok_or(CommandError::WrongType)).transpose()
}

/// Reads a number without a sign as Redis does, which allows spaces, a plus and zeros before it.
fn unsigned(text: &[u8]) -> Result<u64, ArrayError> {
    let spaces = text.iter().take_while(|byte| matches!(byte, b' ' | b'\t'..=b'\r')).count();
    let (is_negative, digits) = match &text[spaces..] {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] | digits => (false, digits),
    };
    let add =
        |number: u64, &byte: &u8| number.checked_mul(10)?.checked_add(char::from(byte).to_digit(10)?.into());
    let number = digits.iter().try_fold(0, add);
    number.filter(|&number| !digits.is_empty() && (number == 0 || !is_negative)).ok_or(ArrayError::Index)
}

fn index(text: &[u8]) -> Result<u64, ArrayError> {
    unsigned(text).ok().filter(|&index| index <= LAST_INDEX).ok_or(ArrayError::Index)
}

/// Checks that these arguments are indexes, and returns them.
fn indexes<'a>(
    args: Args<'a>,
    which: impl Iterator<Item = usize> + Clone + 'a,
) -> Result<impl Iterator<Item = u64> + Clone + 'a, ArrayError> {
    which.clone().try_for_each(|at| index(args.get(at)).map(drop))?;
    Ok(which.map(move |at| index(args.get(at)).expect("it was checked")))
}

/// Returns the two indexes behind the key.
fn bounds(args: Args<'_>) -> Result<(u64, u64), ArrayError> {
    Ok((index(args.get(2))?, index(args.get(3))?))
}

/// Lets `write` write a list of elements, unless that is too long. If either fails, nothing is written.
fn write_list(reply: &mut Reply, write: impl FnMut(&mut Reply) -> Result<(), ArrayError>) -> Outcome {
    Ok(reply.write_within(RESULT_BYTES, write)?.then_some(()).ok_or(ArrayError::LongReply)?)
}

fn write_element(reply: &mut Reply, element: Option<Item<'_>>) {
    match element {
        Some(element) => element.with_bytes(|bytes| reply.bulk(bytes)),
        None if reply.has_room(b"$-1\r\n".len()) => reply.null(),
        None => {}
    }
}
