//! String commands. `datatypes` has the arithmetic; this file reads the arguments, asks the keyspace, records what
//! changed, and writes the reply.
//!
//! A value is copied only once: from the receive buffer into its record, or from its record into the reply. A large
//! value that was received in a buffer of its own is stored without a copy (`Args::shared`), and a large value is
//! put into the reply by reference ([`write_value`]).
//!
//! 1. Arguments are checked before keys are looked up, in Redis's order, because clients can see which of two
//!    errors comes first.
//! 2. Times are logged as absolute milliseconds and floats as their result, so that replicas need not compute
//!    them again.
//! 3. Commands and options that Redis 7.2 does not have are logged as SET or DEL, which every replica knows.

mod compare;
mod increx;
mod options;

use crate::data::expire::{expire_at, is_over};
use crate::framework::table::{Categories, Command, Find, Flags, Joined, KeySpec, at, through};
use crate::framework::{Event, Exec, Removal};
use datatypes::IncrementError;
use datatypes::string::LcsError;
use keyspace::{Entry, ExpiryChange, Form, Key, NewValue, StrRef, ValueRef, ValueType};
use options::{Expiry, KeyState, Options, Unit};
use resp::{Args, Reply, format_integer, parse_integer};
use state::clients::Session;
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, OW, RM, RO, RW, UPDATE, VARIABLE_FLAGS};

type Outcome = Result<(), CommandError>;

/// Before a string grows to this length or more, in bytes, the system is asked whether it has the memory.
const ASKED_FROM: usize = 16 << 20;

const STRING: Categories = Categories::STRING;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const DENYOOM: Flags = Flags::DENYOOM;
const FAST: Flags = Flags::FAST;

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const CHANGES: &[KeySpec] = &[at(1, &[RW, ACCESS, UPDATE])];
const OVERWRITES: &[KeySpec] = &[at(1, &[OW, UPDATE])];
const TO_MANY_SHARDS: &[&str] = &["request_policy:multi_shard", "response_policy:all_succeeded"];

pub const TABLE: &[Command] = &[
    Command::new("append", append)
        .arity(3)
        .keys(&[at(1, &[RW, INSERT])])
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(STRING),
    Command::new("decr", decr).arity(2).keys(CHANGES).flags(&[WRITE, DENYOOM, FAST]).acl(STRING),
    Command::new("decrby", decrby).arity(3).keys(CHANGES).flags(&[WRITE, DENYOOM, FAST]).acl(STRING),
    Command::new("delex", compare::delex)
        .arity(-2)
        .keys(&[at(1, &[RW, DELETE, VARIABLE_FLAGS])])
        .flags(&[WRITE, FAST])
        .acl(STRING),
    Command::new("delifeq", compare::delifeq)
        .arity(3)
        .keys(&[at(1, &[RM, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(STRING),
    Command::new("digest", compare::digest).arity(2).keys(READS).flags(&[READONLY, FAST]).acl(STRING),
    Command::new("get", get).steady().arity(2).keys(READS).flags(&[READONLY, FAST]).acl(STRING),
    Command::new("getdel", getdel)
        .arity(2)
        .keys(&[at(1, &[RW, ACCESS, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(STRING),
    Command::new("getex", getex)
        .arity(-2)
        .keys(&[at(1, &[RW, ACCESS, UPDATE]).noted("RW and UPDATE because it changes the TTL")])
        .flags(&[WRITE, FAST])
        .acl(STRING),
    Command::new("getrange", getrange).arity(4).keys(READS).flags(&[READONLY]).acl(STRING),
    Command::new("getset", getset).arity(3).keys(CHANGES).flags(&[WRITE, DENYOOM, FAST]).acl(STRING),
    Command::new("incr", incr).steady().arity(2).keys(CHANGES).flags(&[WRITE, DENYOOM, FAST]).acl(STRING),
    Command::new("incrby", incrby).arity(3).keys(CHANGES).flags(&[WRITE, DENYOOM, FAST]).acl(STRING),
    Command::new("incrbyfloat", incrbyfloat)
        .arity(3)
        .keys(CHANGES)
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(STRING),
    Command::new("increx", increx::increx).arity(-2).keys(CHANGES).flags(&[WRITE, DENYOOM, FAST]).acl(STRING),
    Command::new("lcs", lcs)
        .arity(-3)
        .keys(&[through(1, 1, 1, &[RO, ACCESS])])
        .flags(&[READONLY])
        .acl(STRING),
    Command::new("mget", mget)
        .joined(Joined::Elements)
        .arity(-2)
        .keys(&[through(1, -1, 1, &[RO, ACCESS])])
        .flags(&[READONLY, FAST])
        .acl(STRING)
        .tips(&["request_policy:multi_shard"]),
    Command::new("mset", mset)
        .joined(Joined::Same)
        .arity(-3)
        .keys(&[through(1, -1, 2, &[OW, UPDATE])])
        .flags(&[WRITE, DENYOOM])
        .acl(STRING)
        .tips(TO_MANY_SHARDS),
    Command::new("msetex", msetex)
        .arity(-4)
        .keys(&[KeySpec { find: Find::KeyNum { at: 0, first: 1, step: 2 }, ..at(1, &[OW, UPDATE]) }])
        .flags(&[WRITE, DENYOOM])
        .acl(STRING)
        .tips(TO_MANY_SHARDS),
    Command::new("msetnx", msetnx)
        .arity(-3)
        .keys(&[through(1, -1, 2, &[OW, INSERT])])
        .flags(&[WRITE, DENYOOM])
        .acl(STRING),
    Command::new("psetex", psetex).arity(4).keys(OVERWRITES).flags(&[WRITE, DENYOOM]).acl(STRING),
    Command::new("set", set)
        .steady()
        .arity(-3)
        .keys(&[at(1, &[RW, ACCESS, UPDATE, VARIABLE_FLAGS])
            .noted("RW and ACCESS due to the optional `GET` argument")])
        .flags(&[WRITE, DENYOOM])
        .acl(STRING),
    Command::new("setex", setex).arity(4).keys(OVERWRITES).flags(&[WRITE, DENYOOM]).acl(STRING),
    Command::new("setnx", setnx)
        .arity(3)
        .keys(&[at(1, &[OW, INSERT])])
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(STRING),
    Command::new("setrange", setrange)
        .arity(4)
        .keys(&[at(1, &[RW, UPDATE])])
        .flags(&[WRITE, DENYOOM])
        .acl(STRING),
    Command::new("strlen", strlen).arity(2).keys(&[at(1, &[RO])]).flags(&[READONLY, FAST]).acl(STRING),
    Command::new("substr", getrange).arity(4).keys(READS).flags(&[READONLY]).acl(STRING),
];

/// GET key
fn get(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    match cx.keys.find(&key) {
        Some(entry) => write_value(string(entry)?, reply),
        None => reply.null(),
    }
    Ok(())
}

/// MGET key [key ...]. A key that holds another type counts as missing.
fn mget(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.array(args.len() - 1);
    cx.for_each_key(args, 1, |cx, _, key| match cx.keys.find(&key).and_then(|entry| string(entry).ok()) {
        Some(value) => write_value(value, reply),
        None => reply.null(),
    });
    Ok(())
}

/// STRLEN key
fn strlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    reply.integer(cx.keys.length(&key, ValueType::String)? as i64);
    Ok(())
}

/// GETRANGE key start end, and by its older name SUBSTR. Both ends are included; negative numbers count from the
/// end.
fn getrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (start, end) = (integer(args.get(2))?, integer(args.get(3))?);
    let key = cx.key(args, 1);
    let Some(entry) = cx.keys.find(&key) else {
        reply.bulk(b"");
        return Ok(());
    };
    let value = string(entry)?;
    let range = datatypes::string::range(value.bytes().len(), start, end);
    match value.shared() {
        Some(buffer) => reply.bulk_shared_range(buffer, range),
        None => reply.bulk(&value.bytes()[range]),
    }
    Ok(())
}

/// `SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET]
/// [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL]`
fn set(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() == 3 {
        let key = cx.key(args, 1);
        cx.overwrite(key, value_of(args, 2), ExpiryChange::Clear, Event::SET, 1);
        reply.ok();
        return Ok(());
    }
    let options = Options::of_set(args)?;
    let change = options.change(cx.now, "set")?;
    let key = cx.key(args, 1);
    if options.get {
        write_old_value(cx, &key, reply)?;
    }
    let is_met = options.condition.is_none_or(|wanted| wanted == KeyState::of(cx, &key))
        && options.comparison.map_or(Ok(true), |comparison| comparison.lets_set(cx, &key))?;
    if !is_met {
        if !options.get {
            reply.null();
        }
        return Ok(());
    }
    store(cx, key, value_of(args, 2), change);
    match options.expiry {
        _ if options.comparison.is_some() => log_set(cx, key.bytes, args.get(2), change),
        // The command is logged as it was sent, because PXAT is already absolute.
        Some(Expiry { unit: Unit::UnixMs, .. }) if !options.get => {}
        Some(_) => log_set(cx, key.bytes, args.get(2), change),
        _ if options.get && cx.effects.wanted => {
            let is_get = |i: usize, arg: &[u8]| i >= 3 && arg.eq_ignore_ascii_case(b"get");
            let command = args.iter().enumerate().filter(|(i, arg)| !is_get(*i, arg));
            cx.log(&command.map(|(_, arg)| arg).collect::<Vec<_>>());
        }
        _ => {}
    }
    if !options.get {
        reply.ok();
    }
    Ok(())
}

/// SETNX key value
fn setnx(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let free = KeyState::of(cx, &key) == KeyState::Missing;
    if free {
        cx.overwrite(key, value_of(args, 2), ExpiryChange::Clear, Event::SET, 1);
    }
    reply.integer(free.into());
    Ok(())
}

/// SETEX key seconds value
fn setex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiring(cx, args, reply, Unit::Seconds, "setex")
}

/// PSETEX key milliseconds value
fn psetex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiring(cx, args, reply, Unit::Ms, "psetex")
}

fn set_expiring(cx: &mut Exec, args: Args, reply: &mut Reply, unit: Unit, name: &'static str) -> Outcome {
    let change = ExpiryChange::At(Expiry { unit, number: args.get(2) }.at(cx.now, name)?);
    let key = cx.key(args, 1);
    store(cx, key, value_of(args, 3), change);
    log_set(cx, key.bytes, args.get(3), change);
    reply.ok();
    Ok(())
}

/// GETSET key value
fn getset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    write_old_value(cx, &key, reply)?;
    cx.overwrite(key, value_of(args, 2), ExpiryChange::Clear, Event::SET, 1);
    cx.log(&[b"SET", key.bytes, args.get(2)]);
    Ok(())
}

/// GETDEL key
fn getdel(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    write_old_value(cx, &key, reply)?;
    delete(cx, key);
    Ok(())
}

/// Deletes a key and logs a DEL, if the key is there. Returns whether it was.
fn delete(cx: &mut Exec, key: Key) -> bool {
    let was_there = cx.remove(key, Removal::Deleted);
    if was_there {
        cx.log(&[b"DEL", key.bytes]);
    }
    was_there
}

/// GETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST]
fn getex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let options = Options::of_getex(args)?;
    let key = cx.key(args, 1);
    let now = cx.now;
    let at = match cx.keys.find(&key) {
        None => {
            reply.null();
            return Ok(());
        }
        Some(entry) => {
            let value = string(entry)?;
            let at = options.expiry.map(|expiry| expiry.at(now, "getex")).transpose()?;
            write_value(value, reply);
            at
        }
    };
    match at {
        Some(at) if is_over(cx, at as i64) => {
            cx.remove(key, Removal::PastExpiry);
        }
        Some(at) => expire_at(cx, key, at),
        None if options.persist && cx.keys.peek(&key).is_some_and(|entry| entry.expiry().is_some()) => {
            cx.keys.set_expiry(&key, None);
            cx.changed(key, Event::PERSIST, 1);
            cx.log(&[b"PERSIST", key.bytes]);
        }
        None => {}
    }
    Ok(())
}

/// MSET key value [key value ...]
fn mset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_all(cx, args, "mset")?;
    reply.ok();
    Ok(())
}

/// MSETNX key value [key value ...]. Either all keys are set, or none because one exists.
fn msetnx(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len().is_multiple_of(2) {
        return Err(CommandError::WrongArity("msetnx"));
    }
    for i in (1..args.len()).step_by(2) {
        let key = cx.key(args, i);
        if KeyState::of(cx, &key) == KeyState::Exists {
            reply.integer(0);
            return Ok(());
        }
    }
    set_all(cx, args, "msetnx")?;
    reply.integer(1);
    Ok(())
}

/// MSETEX numkeys key value [key value ...] [NX | XX] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL]. Either all keys are
/// set, or none because one fails the condition.
fn msetex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let count = parse_integer(args.get(1)).filter(|count| (1..=i32::MAX.into()).contains(count));
    let end = 2 + 2 * count.ok_or_else(CommandError::invalid_numkeys)? as usize;
    if end > args.len() {
        return Err(CommandError::too_few_pairs());
    }
    let options = Options::of_msetex(args.from(end), cx.session)?;
    let change = options.change(cx.now, "msetex")?;
    let keys = (2..end).step_by(2);
    let is_met = options
        .condition
        .is_none_or(|wanted| keys.clone().all(|at| KeyState::of(cx, &cx.key(args, at)) == wanted));
    reply.integer(is_met.into());
    if !is_met {
        return Ok(());
    }
    for at in keys {
        store(cx, cx.key(args, at), value_of(args, at + 1), change);
        log_set(cx, args.get(at), args.get(at + 1), change);
    }
    Ok(())
}

fn set_all(cx: &mut Exec, args: Args, name: &'static str) -> Outcome {
    if args.len().is_multiple_of(2) {
        return Err(CommandError::WrongArity(name));
    }
    cx.for_each_key(args, 2, |cx, at, key| {
        cx.overwrite(key, value_of(args, at + 1), ExpiryChange::Clear, Event::SET, 1);
    });
    Ok(())
}

/// INCR key
fn incr(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add(cx, args, 1, reply)
}

/// DECR key
fn decr(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add(cx, args, -1, reply)
}

/// INCRBY key increment
fn incrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add(cx, args, integer(args.get(2))?, reply)
}

/// DECRBY key decrement
fn decrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let decrement = integer(args.get(2))?;
    add(cx, args, decrement.checked_neg().ok_or(CommandError::DecrementOverflow)?, reply)
}

fn add(cx: &mut Exec, args: Args, increment: i64, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let old = match cx.keys.find_for_write(&key) {
        Some(entry) => integer(string(entry)?.bytes())?,
        None => 0,
    };
    let new = old.checked_add(increment).ok_or(CommandError::IncrementOverflow)?;
    cx.keys.set(&key, NewValue::Copy(&format_integer(new), Form::Auto), ExpiryChange::Keep);
    cx.changed(key, Event::INCRBY, 1);
    reply.integer(new);
    Ok(())
}

/// INCRBYFLOAT key increment
fn incrbyfloat(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let old = match cx.keys.find_for_write(&key) {
        Some(entry) => string(entry)?.bytes(),
        None => b"0",
    };
    let new = datatypes::increment_float(old, args.get(2)).map_err(|error| match error {
        IncrementError::NotAFloat => CommandError::NotFloat,
        IncrementError::NotFinite => CommandError::NotFinite,
    })?;
    cx.keys.set(&key, NewValue::Copy(&new, Form::Embstr), ExpiryChange::Keep);
    cx.changed(key, Event::INCRBYFLOAT, 1);
    log_set(cx, key.bytes, &new, ExpiryChange::Keep);
    reply.bulk(&new);
    Ok(())
}

/// APPEND key value. The reply is the new length.
fn append(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let tail = args.get(2);
    let old_len = match cx.keys.find_for_write(&key) {
        Some(entry) => Some(string(entry)?.bytes().len()),
        None => None,
    };
    let len = match old_len {
        Some(old_len) => {
            check_length(cx, old_len as u64, tail.len())?;
            check_room(cx.session, old_len + tail.len())?;
            cx.keys.append(&key, tail)
        }
        // The value is set, not appended to an empty string, because appending would make even a number "raw".
        None => {
            cx.keys.set(&key, value_of(args, 2), ExpiryChange::Clear);
            tail.len()
        }
    };
    cx.changed(key, Event::APPEND, 1);
    reply.integer(len as i64);
    Ok(())
}

/// SETRANGE key offset value. The reply is the new length.
fn setrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let offset = integer(args.get(2))?;
    let offset = u64::try_from(offset).map_err(|_| CommandError::OffsetOutOfRange)?;
    let key = cx.key(args, 1);
    let bytes = args.get(3);
    let old_len = match cx.keys.find_for_write(&key) {
        Some(entry) => string(entry)?.bytes().len(),
        None => 0,
    };
    if bytes.is_empty() {
        reply.integer(old_len as i64);
        return Ok(());
    }
    check_length(cx, offset, bytes.len())?;
    let end = offset as usize + bytes.len();
    if end > old_len {
        check_room(cx.session, end)?;
    }
    let len = cx.keys.write_range(&key, offset as usize, bytes);
    cx.changed(key, Event::SETRANGE, 1);
    reply.integer(len as i64);
    Ok(())
}

/// `LCS key1 key2 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]`
fn lcs(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut texts = [Vec::new(), Vec::new()];
    for (i, text) in texts.iter_mut().enumerate() {
        let key = cx.key(args, i + 1);
        if let Some(entry) = cx.keys.find(&key) {
            let value = string(entry).map_err(|_| CommandError::LcsNotStrings)?;
            *text = value.bytes().to_vec();
        }
    }
    let [a, b] = &texts;
    let (mut only_length, mut ranges, mut with_lengths, mut shortest) = (false, false, false, 0);
    let mut i = 3;
    while let Some(option) = args.try_get(i) {
        match option.to_ascii_uppercase().as_slice() {
            b"IDX" => ranges = true,
            b"LEN" => only_length = true,
            b"WITHMATCHLEN" => with_lengths = true,
            b"MINMATCHLEN" if i + 1 < args.len() => {
                i += 1;
                shortest = integer(args.get(i))?.max(0);
            }
            _ => return Err(CommandError::Syntax),
        }
        i += 1;
    }
    if only_length && ranges {
        return Err(CommandError::LcsLenAndIdx);
    }
    let refused = |error| match error {
        LcsError::TooLong => CommandError::LcsTooLong,
        LcsError::TooMuchMemory => CommandError::LcsTooMuchMemory,
    };
    let most = cx.config.proto_max_bulk_len();
    if only_length {
        reply.integer(datatypes::string::lcs_len(a, b, most).map_err(refused)?.into());
        return Ok(());
    }
    let found = datatypes::string::lcs(a, b, most).map_err(refused)?;
    if !ranges {
        reply.bulk(&found.bytes);
        return Ok(());
    }
    reply.map(2);
    reply.bulk(b"matches");
    let shown = || found.matches.iter().filter(|one| i64::from(one.len()) >= shortest);
    reply.array(shown().count());
    for one in shown() {
        reply.array(if with_lengths { 3 } else { 2 });
        for (first, last) in [one.a, one.b] {
            reply.array(2);
            reply.integer(first.into());
            reply.integer(last.into());
        }
        if with_lengths {
            reply.integer(one.len().into());
        }
    }
    reply.bulk(b"len");
    reply.integer(found.bytes.len() as i64);
    Ok(())
}

/// Returns the string in an entry. Fails if the entry holds another type.
pub(crate) fn string(entry: Entry) -> Result<StrRef, CommandError> {
    match entry.value() {
        ValueRef::Str(string) => Ok(string),
        _ => Err(CommandError::WrongType),
    }
}

/// Reads an argument or a value as an integer.
fn integer(text: &[u8]) -> Result<i64, CommandError> {
    parse_integer(text).ok_or(CommandError::NotInteger)
}

/// Returns an argument as a value to store, without a copy if it was received in a buffer of its own.
#[inline]
fn value_of<'a>(args: Args<'a>, at: usize) -> NewValue<'a> {
    match args.shared(at) {
        Some(buffer) => NewValue::Shared(buffer, Form::Auto),
        None => NewValue::Copy(args.get(at), Form::Auto),
    }
}

/// Writes a value, by reference if it is large.
#[inline]
fn write_value(value: StrRef, reply: &mut Reply) {
    match value.shared() {
        Some(buffer) => reply.bulk_shared(buffer),
        None => reply.bulk(value.bytes()),
    }
}

/// Writes the value that the key has before the command changes it.
fn write_old_value(cx: &mut Exec, key: &Key, reply: &mut Reply) -> Outcome {
    match cx.keys.find(key) {
        Some(entry) => write_value(string(entry)?, reply),
        None => reply.null(),
    }
    Ok(())
}

/// Sets a key, and notes the events of SET.
#[inline]
fn store(cx: &mut Exec, key: Key, value: NewValue, change: ExpiryChange) {
    cx.overwrite(key, value, change, Event::SET, 1);
    if matches!(change, ExpiryChange::At(_)) {
        cx.happened(key, Event::EXPIRE);
    }
}

/// Logs a SET without conditions.
fn log_set(cx: &mut Exec, key: &[u8], value: &[u8], change: ExpiryChange) {
    match change {
        ExpiryChange::Clear => cx.log(&[b"SET", key, value]),
        ExpiryChange::Keep => cx.log(&[b"SET", key, value, b"KEEPTTL"]),
        ExpiryChange::At(at) => cx.log(&[b"SET", key, value, b"PXAT", &format_integer(at as i64)]),
    }
}

/// Fails if `before` and `more` bytes together are longer than a string may be.
fn check_length(cx: &Exec, before: u64, more: usize) -> Outcome {
    match before.checked_add(more as u64) {
        Some(len) if len <= cx.longest_string() => Ok(()),
        _ => Err(CommandError::StringTooLong),
    }
}

/// Fails if the system has no memory for a string of `len` bytes. Commands from the primary's stream are never
/// refused, because the replica would lose their data.
pub(crate) fn check_room(session: &Session, len: usize) -> Outcome {
    match len >= ASKED_FROM && session.stream.is_none() && !keyspace::has_room(len) {
        true => Err(CommandError::NoMemory),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests;
