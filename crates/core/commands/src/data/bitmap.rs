//! Bitmap commands: strings as bits, and as integers of any width. `datatypes::bits` and
//! `datatypes::bitfield` do the work on bits; this file reads the arguments, makes room, and writes the
//! reply.
//!
//! 1. A string can be huge, so a write changes only the bytes that hold the bits. Nothing is copied out of the
//!    string to be read or written.
//! 2. After a command that writes bits, OBJECT ENCODING shows the string as "raw", even if no bit has changed.
//! 3. A command is logged only if a bit has changed or the string has grown.
//! 4. `proto-max-bulk-len` limits the offset that a client gives, so a field of BITFIELD can end up to eight
//!    bytes beyond the limit.

use crate::data::string::{check_room, string};
use crate::framework::table::{Categories, Command, Flags, KeySpec, at, through};
use crate::framework::{Event, Exec, Removal};
use datatypes::bitfield::{Field, Overflow};
use datatypes::bits::{self, Operation};
use keyspace::{ExpiryChange, Form, INLINE_MAX, Key, NewValue, StrRef};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, OW, RO, RW, UPDATE, VARIABLE_FLAGS};
use std::ops::Range;
use std::sync::Arc;

type Outcome = Result<(), CommandError>;

const BITMAP: Categories = Categories::BITMAP;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const DENYOOM: Flags = Flags::DENYOOM;
const FAST: Flags = Flags::FAST;

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];

pub const TABLE: &[Command] = &[
    Command::new("bitcount", bitcount).arity(-2).keys(READS).flags(&[READONLY]).acl(BITMAP),
    Command::new("bitfield", bitfield)
        .arity(-2)
        .keys(&[at(1, &[RW, ACCESS, UPDATE, VARIABLE_FLAGS])
            .noted("This command allows both access and modification of the key")])
        .flags(&[WRITE, DENYOOM])
        .acl(BITMAP),
    Command::new("bitfield_ro", bitfield_ro).arity(-2).keys(READS).flags(&[READONLY, FAST]).acl(BITMAP),
    Command::new("bitop", bitop)
        .arity(-4)
        .keys(&[at(2, &[OW, UPDATE]), through(3, -1, 1, &[RO, ACCESS])])
        .flags(&[WRITE, DENYOOM])
        .acl(BITMAP),
    Command::new("bitpos", bitpos).arity(-3).keys(READS).flags(&[READONLY]).acl(BITMAP),
    Command::new("getbit", getbit).arity(3).keys(READS).flags(&[READONLY, FAST]).acl(BITMAP),
    Command::new("setbit", setbit)
        .arity(4)
        .keys(&[at(1, &[RW, ACCESS, UPDATE])])
        .flags(&[WRITE, DENYOOM])
        .acl(BITMAP),
];

/// GETBIT key offset
fn getbit(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let offset = bit_offset(cx, args.get(2), None)?;
    let key = cx.key(args, 1);
    let bit = match cx.keys.find(&key) {
        Some(entry) => bits::get(string(entry)?.bytes(), offset),
        None => false,
    };
    reply.integer(bit.into());
    Ok(())
}

/// SETBIT key offset value. The reply is the previous bit.
fn setbit(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let offset = bit_offset(cx, args.get(2), None)?;
    let on = match parse_integer(args.get(3)) {
        Some(0) => false,
        Some(1) => true,
        _ => return Err(CommandError::bad_bit()),
    };
    let key = cx.key(args, 1);
    let spot = cx.keys.open(&key);
    let at = (offset / 8) as usize;
    let (old, raw) = match spot.entry() {
        Some(entry) => {
            let string = string(entry)?;
            (string.bytes().get(at).copied(), is_raw(string))
        }
        None => (None, false),
    };
    let new = bits::with_bit(old.unwrap_or(0), offset, on);
    let changed = old != Some(new);
    if old.is_none() {
        check_room(cx.session, at + 1)?;
    }
    if changed {
        spot.write_range(at, &[new]);
    } else if !raw {
        spot.make_raw();
    }
    cx.changed(key, Event::SETBIT, changed.into());
    reply.integer(bits::get(&[old.unwrap_or(0)], offset % 8).into());
    Ok(())
}

/// BITCOUNT key [start [end [BYTE | BIT]]]
fn bitcount(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let bytes = match cx.keys.find(&key) {
        Some(entry) => string(entry)?.bytes(),
        None => b"",
    };
    let count = match args.len() {
        2 => bits::count(bytes),
        3..=5 => {
            let (start, end) = (integer(args.get(2))?, args.try_get(3).map_or(Ok(-1), integer)?);
            let unit = Unit::of(args.try_get(4))?;
            // The range is empty if both ends are negative and in the wrong order, even where cutting both
            // off at the start would make them equal.
            if start < 0 && end < 0 && start > end {
                0
            } else {
                bits::count_range(bytes, range(bytes, start, end, unit))
            }
        }
        _ => return Err(CommandError::Syntax),
    };
    reply.integer(count as i64);
    Ok(())
}

/// BITPOS key bit [start [end [BYTE | BIT]]]. The reply is the position of the first such bit, or -1.
/// Unless an end is given, a zero is also found directly after the string.
fn bitpos(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let bit = match integer(args.get(2))? {
        0 => false,
        1 => true,
        _ => return Err(CommandError::no_such_bit()),
    };
    let key = cx.key(args, 1);
    let bytes = match cx.keys.find(&key) {
        Some(entry) => Some(string(entry)?.bytes()),
        None => None,
    };
    if args.len() > 6 {
        return Err(CommandError::Syntax);
    }
    let start = args.try_get(3).map_or(Ok(0), integer)?;
    let unit = Unit::of(args.try_get(5))?;
    let end = args.try_get(4).map(integer).transpose()?;
    let Some(bytes) = bytes else {
        // A missing string counts as full of zeros.
        reply.integer(if bit { -1 } else { 0 });
        return Ok(());
    };
    let range = range(bytes, start, end.unwrap_or(-1), unit);
    let behind = (!bit && end.is_none() && !range.is_empty()).then_some(range.end);
    let position = bits::position(bytes, bit, range).or(behind);
    reply.integer(position.map_or(-1, |at| at as i64));
    Ok(())
}

/// BITOP AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE destkey key [key ...]. The reply is the length of the result.
fn bitop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let operation = match args.get(1).to_ascii_lowercase().as_slice() {
        b"and" => Operation::And,
        b"or" => Operation::Or,
        b"xor" => Operation::Xor,
        b"not" if args.len() == 4 => Operation::Not,
        b"not" => return Err(CommandError::not_of_several()),
        name @ (b"diff" | b"diff1" | b"andor") if args.len() == 4 => {
            return Err(CommandError::needs_two_sources(name));
        }
        b"diff" => Operation::Diff,
        b"diff1" => Operation::Diff1,
        b"andor" => Operation::AndOr,
        b"one" => Operation::One,
        _ => return Err(CommandError::Syntax),
    };
    let sources: Vec<Key> = (3..args.len()).map(|i| cx.key(args, i)).collect();
    for source in &sources {
        if let Some(entry) = cx.keys.find(source) {
            string(entry)?;
        }
    }
    // All keys have been looked up in the proper way. Now all values are borrowed at once.
    let mut values = Vec::with_capacity(sources.len());
    for source in &sources {
        values.push(match cx.keys.peek(source) {
            Some(entry) => string(entry)?.bytes(),
            None => b"",
        });
    }
    let result = bits::combine(operation, &values);
    let len = result.len();
    let key = cx.key(args, 2);
    log_bitop(cx, args, operation, &result);
    if len > INLINE_MAX {
        cx.overwrite(key, NewValue::Shared(Arc::new(result), Form::Raw), ExpiryChange::Clear, Event::SET, 1);
    } else if len > 0 {
        cx.overwrite(key, NewValue::Copy(&result, Form::Raw), ExpiryChange::Clear, Event::SET, 1);
    } else {
        cx.remove(key, Removal::Deleted);
    }
    reply.integer(len as i64);
    Ok(())
}

/// Logs the operations that only Redis 8 has in a form that every replica knows. A result can be huge, so older operations
/// make it if they can: they need the first source after they have overwritten the destination.
fn log_bitop(cx: &mut Exec, args: Args, operation: Operation, result: &[u8]) {
    if !cx.effects.wanted {
        return;
    }
    let (to, first) = (args.get(2), args.get(3));
    // The union of the other sources is combined with the first one in these ways.
    let steps: &[&[u8]] = match operation {
        Operation::And | Operation::Or | Operation::Xor | Operation::Not => return,
        _ if result.is_empty() => {
            if cx.keys.peek(&cx.key(args, 2)).is_some() {
                cx.log(&[b"DEL", to]);
            }
            return;
        }
        Operation::Diff if to != first => &[b"AND", b"XOR"],
        Operation::Diff1 if to != first => &[b"OR", b"XOR"],
        Operation::AndOr if to != first => &[b"AND"],
        _ => return cx.log(&[b"SET", to, result]),
    };
    cx.log(&[&b"BITOP"[..], b"OR", to].into_iter().chain(args.from(4).iter()).collect::<Vec<_>>());
    for step in steps {
        cx.log(&[b"BITOP", step, to, to, first]);
    }
}

/// BITFIELD key [GET type offset | [OVERFLOW WRAP | SAT | FAIL] SET type offset value |
/// INCRBY type offset increment ...]
fn bitfield(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let steps = Step::all(cx, args)?;
    let key = cx.key(args, 1);
    let furthest = steps.iter().filter(|step| !step.action.reads()).map(|step| step.field.end(step.offset));
    let Some(end) = furthest.max() else { return read_fields(cx, &key, &steps, reply) };
    // 1. Make room for everything that will be written.
    let spot = cx.keys.open(&key);
    let last = ((end - 1) / 8) as usize;
    let (old, raw) = match spot.entry() {
        Some(entry) => {
            let string = string(entry)?;
            (string.bytes().get(last).copied(), is_raw(string))
        }
        None => (None, false),
    };
    let grown = old.is_none();
    if grown {
        check_room(cx.session, last + 1)?;
    }
    if grown {
        spot.write_range(last, &[0]);
    } else if !raw {
        spot.make_raw();
    }
    // 2. Do the operations one after the other, each in place.
    let mut changes = 0;
    reply.array(steps.len());
    for Step { action, field, offset } in steps {
        let before = {
            let entry = cx.keys.peek(&key).expect("there is room in it");
            let string = string(entry)?.bytes();
            let old = field.get(string, offset);
            let new = match action {
                Action::Get => {
                    reply.integer(old);
                    continue;
                }
                Action::Set(value, overflow) => field.fit_sum(value, 0, overflow).map(|new| (old, new)),
                Action::Increment(by, overflow) => field.fit_sum(old, by, overflow).map(|new| (new, new)),
            };
            new.map(|(answer, new)| (answer, old != new, field.put(string, offset, new)))
        };
        let Some((answer, differs, patch)) = before else {
            reply.null();
            continue;
        };
        if differs {
            overwrite(cx, &key, patch.at, patch.bytes());
        }
        changes += u64::from(differs || grown);
        reply.integer(answer);
    }
    cx.changed(key, Event::SETBIT, changes);
    if changes == 0 && grown {
        // A string that was made or has grown counts as a change even if each operation failed, because
        // replicas must make the same string.
        cx.changed(key, Event::UNNAMED, 1);
    }
    Ok(())
}

/// BITFIELD_RO key [GET type offset ...]
fn bitfield_ro(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let steps = Step::all(cx, args)?;
    if steps.iter().any(|step| !step.action.reads()) {
        return Err(CommandError::bitfield_only_reads());
    }
    let key = cx.key(args, 1);
    read_fields(cx, &key, &steps, reply)
}

fn read_fields(cx: &mut Exec, key: &Key, steps: &[Step], reply: &mut Reply) -> Outcome {
    let bytes = match cx.keys.find(key) {
        Some(entry) => string(entry)?.bytes(),
        None => b"",
    };
    reply.array(steps.len());
    for step in steps {
        reply.integer(step.field.get(bytes, step.offset));
    }
    Ok(())
}

/// One operation of BITFIELD.
struct Step {
    action: Action,
    field: Field,
    offset: u64,
}

/// The action of an operation on its field.
#[derive(Clone, Copy)]
enum Action {
    Get,
    Set(i64, Overflow),
    Increment(i64, Overflow),
}

impl Action {
    fn reads(self) -> bool {
        matches!(self, Action::Get)
    }
}

impl Step {
    /// Reads all operations before any of them is done.
    fn all(cx: &Exec, args: Args) -> Result<Vec<Step>, CommandError> {
        let mut steps = Vec::new();
        let mut overflow = Overflow::default();
        let mut i = 2;
        while let Some(option) = args.try_get(i) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let left = args.len() - i - 1;
            let (get, set) = (is(b"get") && left >= 2, is(b"set") && left >= 3);
            if is(b"overflow") && left >= 1 {
                overflow = overflow_of(args.get(i + 1))?;
                i += 2;
                continue;
            }
            if !(get || set || is(b"incrby") && left >= 3) {
                return Err(CommandError::Syntax);
            }
            let field = Field::parse(args.get(i + 1)).ok_or_else(CommandError::bad_bitfield_type)?;
            let offset = bit_offset(cx, args.get(i + 2), Some(field))?;
            let action = match (get, set) {
                (true, _) => Action::Get,
                (_, true) => Action::Set(integer(args.get(i + 3))?, overflow),
                _ => Action::Increment(integer(args.get(i + 3))?, overflow),
            };
            i += if get { 3 } else { 4 };
            steps.push(Step { action, field, offset });
        }
        Ok(steps)
    }
}

fn overflow_of(name: &[u8]) -> Result<Overflow, CommandError> {
    match name.to_ascii_lowercase().as_slice() {
        b"wrap" => Ok(Overflow::Wrap),
        b"sat" => Ok(Overflow::Saturate),
        b"fail" => Ok(Overflow::Fail),
        _ => Err(CommandError::bad_overflow()),
    }
}

/// Whether the ends of a range count bytes or bits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    Bytes,
    Bits,
}

impl Unit {
    fn of(unit: Option<&[u8]>) -> Result<Unit, CommandError> {
        match unit {
            None => Ok(Unit::Bytes),
            Some(unit) if unit.eq_ignore_ascii_case(b"byte") => Ok(Unit::Bytes),
            Some(unit) if unit.eq_ignore_ascii_case(b"bit") => Ok(Unit::Bits),
            Some(_) => Err(CommandError::Syntax),
        }
    }
}

/// Returns the bits between two ends as a client gives them.
fn range(bytes: &[u8], start: i64, end: i64, unit: Unit) -> Range<u64> {
    let len = bytes.len() as u64;
    match unit {
        Unit::Bits => bits::span(len * 8, start, end),
        Unit::Bytes => {
            let span = bits::span(len, start, end);
            span.start * 8..span.end * 8
        }
    }
}

/// Reads an offset in bits. In BITFIELD, an offset after `#` counts fields of this type.
fn bit_offset(cx: &Exec, text: &[u8], field: Option<Field>) -> Result<u64, CommandError> {
    let offset = match (text, field) {
        // Redis multiplies without a check for overflow, and accepts the product if it is in range.
        ([b'#', number @ ..], Some(field)) => {
            parse_integer(number).map(|number| number.wrapping_mul(field.bits().into()))
        }
        _ => parse_integer(text),
    };
    let in_range = |offset: &u64| offset / 8 < cx.longest_string();
    let offset = offset.and_then(|offset| u64::try_from(offset).ok()).filter(in_range);
    offset.ok_or_else(CommandError::bad_bit_offset)
}

/// Reads an argument as an integer.
fn integer(text: &[u8]) -> Result<i64, CommandError> {
    parse_integer(text).ok_or(CommandError::NotInteger)
}

/// Whether OBJECT ENCODING shows a string as "raw": it was changed in place, or it is too long for another
/// encoding.
pub(crate) fn is_raw(string: StrRef) -> bool {
    string.form() == Form::Raw || string.bytes().len() > 44
}

/// Writes into a string that is long enough. The look-up has already updated its access clock.
pub(crate) fn overwrite(cx: &mut Exec, key: &Key, offset: usize, bytes: &[u8]) {
    let db = cx.keys.db();
    let len = cx.keys.keyspace().write_range(db, key.place, key.bytes, offset, bytes);
    debug_assert!(len.is_some_and(|len| offset + bytes.len() <= len));
}

#[cfg(test)]
mod tests;
