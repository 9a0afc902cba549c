//! Hash commands. `datatypes::hash` picks and converts the encoding; this file reads the arguments, calls it,
//! records what changed, and writes the reply.
//!
//! This file has the table, and the commands that read and set fields. `hash/random.rs` has HRANDFIELD,
//! `hash/expire.rs` the expiry of fields, and `hash/combined.rs` the commands that do two things at once (HGETDEL,
//! HGETEX, HSETEX).
//!
//! 1. An expired field is not shown. It is removed by a write that finds it, or in the background; both log an
//!    HDEL. Until then it counts in HLEN, as in Redis.
//! 2. While a log is being read, no field expires by itself, because the log contains the HDEL. Commands then
//!    use the time zero ([`field_time`]), at which no field has expired.
//! 3. Therefore a logged command must have the same result whatever the reader's clock says. Where an expired
//!    field that is still stored would make a difference (HSETNX, HINCRBY, HSETEX KEEPTTL), its HDEL is logged
//!    first ([`remove_expired`]).
//! 4. A command that changes nothing does not touch the hash, because a touched hash ends the transactions of
//!    clients that WATCH it. So commands look before they write.

mod combined;
mod expire;
mod random;
#[cfg(test)]
mod tests;
mod usual_order;

use crate::data::scan::collection::{self, Options};
use crate::framework::patch::Changes;
use crate::framework::table::{Categories, Command, Flags, KeySpec, at};
use crate::framework::{Event, Exec};
use datatypes::hash::{Hash, HashRef, SetExpiry};
use datatypes::listpack::Item;
use datatypes::{Decimal, IncrementError, LongDouble};
use keyspace::{Edit, ValueType};
use resp::{Args, Reply, format_integer, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, RO, RW, UPDATE};

type Outcome = Result<(), CommandError>;

const HASH: Categories = Categories::HASH;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const DENYOOM: Flags = Flags::DENYOOM;
const FAST: Flags = Flags::FAST;

/// The key of a command that replies with fields or values.
const READ: &[KeySpec] = &[at(1, &[RO, ACCESS])];
/// The key of a command that replies only with a fact about the hash.
const ASKED: &[KeySpec] = &[at(1, &[RO])];
const UPDATED: &[KeySpec] = &[at(1, &[RW, UPDATE])];
const RAISED: &[KeySpec] = &[at(1, &[RW, ACCESS, UPDATE])];

const ANY_ORDER: &[&str] = &["nondeterministic_output_order"];
const ANY_OUTPUT: &[&str] = &["nondeterministic_output"];

/// The hash commands. None is `cheap`: each may find many fields that have expired.
pub const TABLE: &[Command] = &[
    Command::new("hdel", hdel)
        .arity(-3)
        .changing(Changes::Named)
        .member(2)
        .keys(&[at(1, &[RW, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(HASH),
    Command::new("hexists", hexists).arity(3).member(2).keys(ASKED).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("hexpire", expire::hexpire).arity(-6).keys(UPDATED).flags(&[WRITE, FAST]).acl(HASH),
    Command::new("hexpireat", expire::hexpireat).arity(-6).keys(UPDATED).flags(&[WRITE, FAST]).acl(HASH),
    Command::new("hexpiretime", expire::hexpiretime).arity(-5).keys(READ).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("hget", hget).arity(3).member(2).keys(READ).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("hgetall", hgetall).arity(2).keys(READ).flags(&[READONLY]).acl(HASH).tips(ANY_ORDER),
    Command::new("hgetdel", combined::hgetdel)
        .arity(-5)
        .keys(&[at(1, &[RW, ACCESS, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(HASH),
    Command::new("hgetex", combined::hgetex)
        .arity(-5)
        .keys(&[at(1, &[RW, ACCESS, UPDATE]).noted("RW and UPDATE because it changes the TTL")])
        .flags(&[WRITE, FAST])
        .acl(HASH),
    Command::new("hincrby", hincrby)
        .arity(4)
        .changing(Changes::NamedInPairs)
        .member(2)
        .keys(RAISED)
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(HASH),
    Command::new("hincrbyfloat", hincrbyfloat)
        .arity(4)
        .changing(Changes::NamedInPairs)
        .member(2)
        .keys(RAISED)
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(HASH),
    Command::new("hkeys", hkeys).arity(2).keys(READ).flags(&[READONLY]).acl(HASH).tips(ANY_ORDER),
    Command::new("hlen", hlen).arity(2).keys(ASKED).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("hmget", hmget).arity(-3).member(2).keys(READ).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("hmset", hmset)
        .arity(-4)
        .changing(Changes::NamedInPairs)
        .member(2)
        .keys(UPDATED)
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(HASH),
    Command::new("hpersist", expire::hpersist).arity(-5).keys(UPDATED).flags(&[WRITE, FAST]).acl(HASH),
    Command::new("hpexpire", expire::hpexpire).arity(-6).keys(UPDATED).flags(&[WRITE, FAST]).acl(HASH),
    Command::new("hpexpireat", expire::hpexpireat).arity(-6).keys(UPDATED).flags(&[WRITE, FAST]).acl(HASH),
    Command::new("hpexpiretime", expire::hpexpiretime)
        .arity(-5)
        .keys(READ)
        .flags(&[READONLY, FAST])
        .acl(HASH),
    Command::new("hpttl", expire::hpttl).arity(-5).keys(READ).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("hrandfield", random::hrandfield)
        .arity(-2)
        .keys(READ)
        .flags(&[READONLY])
        .acl(HASH)
        .tips(ANY_OUTPUT),
    Command::new("hscan", hscan).arity(-3).keys(READ).flags(&[READONLY]).acl(HASH).tips(ANY_OUTPUT),
    Command::new("hset", hset)
        .arity(-4)
        .changing(Changes::NamedInPairs)
        .member(2)
        .keys(UPDATED)
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(HASH),
    Command::new("hsetex", combined::hsetex).arity(-6).keys(UPDATED).flags(&[WRITE, DENYOOM, FAST]).acl(HASH),
    Command::new("hsetnx", hsetnx)
        .arity(4)
        .changing(Changes::NamedInPairs)
        .member(2)
        .keys(&[at(1, &[RW, INSERT])])
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(HASH),
    Command::new("hstrlen", hstrlen).arity(3).member(2).keys(ASKED).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("httl", expire::httl).arity(-5).keys(READ).flags(&[READONLY, FAST]).acl(HASH),
    Command::new("hvals", hvals).arity(2).keys(READ).flags(&[READONLY]).acl(HASH).tips(ANY_ORDER),
];

/// Returns the time by which fields expire (rule 2).
fn field_time(cx: &Exec) -> u64 {
    if cx.keys.shows_expired() { 0 } else { cx.now.unix_ms() }
}

/// Removes a field if it has expired and is still stored. Returns whether it did; then the caller must log that
/// ([`log_expired_field`]).
fn remove_expired(hash: &mut Edit<Hash>, field: &[u8], now_ms: u64) -> bool {
    let is_overdue = hash.as_ref().next_expiry().is_some_and(|at| at < now_ms)
        && hash.as_ref().contains(field, 0)
        && !hash.as_ref().contains(field, now_ms);
    if is_overdue {
        hash.remove(field, now_ms);
    }
    is_overdue
}

/// Returns how many fields are stored, if some of them have expired.
#[inline]
fn len_if_overdue(hash: &Hash, now_ms: u64) -> Option<usize> {
    hash.as_ref().next_expiry().is_some_and(|at| at < now_ms).then(|| hash.as_ref().len())
}

/// Returns how many of the `new` fields have replaced expired ones, since [`len_if_overdue`] has told what was `stored`.
#[inline]
fn replaced_expired(hash: &Hash, stored: Option<usize>, new: usize) -> u64 {
    stored.map_or(0, |stored| (stored + new).saturating_sub(hash.as_ref().len()) as u64)
}

/// Counts expired fields that a write has replaced, and notifies of them.
#[inline]
fn note_expired(cx: &mut Exec, key: keyspace::Key, count: u64) {
    if count > 0 {
        cx.facts.totals.expired_fields += count;
        cx.happened(key, Event::HEXPIRED);
    }
}

/// Notes and logs the removal of an expired field, and then logs the command as it was sent.
fn log_expired_field(cx: &mut Exec, args: Args, field: &[u8]) {
    note_expired(cx, cx.key(args, 1), 1);
    cx.log(&[b"HDEL", args.get(1), field]);
    let command: Vec<&[u8]> = args.iter().collect();
    cx.log(&command);
}

/// Logs a command on many fields; `front` is what comes before them.
fn log_fields(cx: &mut Exec, front: &[&[u8]], fields: &[&[u8]]) {
    if cx.effects.wanted {
        cx.log(&[front, fields].concat());
    }
}

/// Logs that fields expire at a time.
fn log_expiry(cx: &mut Exec, key: &[u8], at_ms: u64, fields: &[&[u8]]) {
    let (at, count) = (format_integer(at_ms as i64), format_integer(fields.len() as i64));
    log_fields(cx, &[b"HPEXPIREAT", key, &at, b"FIELDS", &count], fields);
}

/// HSET key field value [field value ...]. The reply is the number of new fields.
fn hset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let new = set_all(cx, args, "hset")?;
    reply.integer(new);
    Ok(())
}

/// HMSET key field value [field value ...]
fn hmset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_all(cx, args, "hmset")?;
    reply.ok();
    Ok(())
}

fn set_all(cx: &mut Exec, args: Args, name: &'static str) -> Result<i64, CommandError> {
    if args.len() % 2 == 1 {
        return Err(CommandError::WrongArity(name));
    }
    let (key, now, limits) = (cx.key(args, 1), field_time(cx), &cx.limits.hash);
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let (mut new, stored) = (0, len_if_overdue(&hash, now));
    {
        let hash = &mut *hash;
        hash.prepare_for((2..args.len()).map(|i| args.get(i)), limits);
        for i in (2..args.len()).step_by(2) {
            new += i64::from(hash.set(args.get(i), args.get(i + 1), SetExpiry::End, now, limits));
        }
    }
    let replaced = replaced_expired(&hash, stored, new as usize);
    drop(hash);
    note_expired(cx, key, replaced);
    cx.changed(key, Event::HSET, (args.len() as u64 - 2) / 2);
    Ok(new)
}

/// HSETNX key field value. The reply says whether the field was set, because it did not exist.
fn hsetnx(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now, limits) = (cx.key(args, 1), field_time(cx), &cx.limits.hash);
    let (field, value) = (args.get(2), args.get(3));
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    if hash.as_ref().contains(field, now) {
        reply.integer(0);
        return Ok(());
    }
    let was_expired = remove_expired(&mut hash, field, now);
    hash.prepare_for([field, value].into_iter(), limits);
    hash.set(field, value, SetExpiry::End, now, limits);
    drop(hash);
    if was_expired {
        log_expired_field(cx, args, field);
    }
    cx.changed(key, Event::HSET, 1);
    reply.integer(1);
    Ok(())
}

/// HINCRBY key field increment. The reply is the sum. The field keeps its expiry.
fn hincrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let by = parse_integer(args.get(3)).ok_or(CommandError::NotInteger)?;
    let (key, now, limits, field) = (cx.key(args, 1), field_time(cx), &cx.limits.hash, args.get(2));
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let old = match hash.as_ref().get(field, now) {
        Some(value) => value.as_i64().ok_or_else(CommandError::hash_value_not_integer)?,
        None => 0,
    };
    let sum = old.checked_add(by).ok_or(CommandError::IncrementOverflow)?;
    let was_expired = remove_expired(&mut hash, field, now);
    hash.set(field, Decimal::new(sum).as_bytes(), SetExpiry::Keep, now, limits);
    drop(hash);
    if was_expired {
        log_expired_field(cx, args, field);
    }
    cx.changed(key, Event::HINCRBY, 1);
    reply.integer(sum);
    Ok(())
}

/// HINCRBYFLOAT key field increment. The reply is the sum. The field keeps its expiry.
fn hincrbyfloat(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (field, by) = (args.get(2), args.get(3));
    if !LongDouble::parse(by).ok_or(CommandError::NotFloat)?.is_finite() {
        return Err(CommandError::infinite_increment());
    }
    let (key, now, limits) = (cx.key(args, 1), field_time(cx), &cx.limits.hash);
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let sum = match hash.as_ref().get(field, now) {
        Some(value) => value.with_bytes(|value| datatypes::increment_float(value, by)),
        None => datatypes::increment_float(b"0", by),
    };
    let sum = sum.map_err(|error| match error {
        IncrementError::NotAFloat => CommandError::hash_value_not_float(),
        IncrementError::NotFinite => CommandError::NotFinite,
    })?;
    let expiry = hash.as_ref().expiry(field, now).flatten();
    let stored = len_if_overdue(&hash, now);
    let is_new = hash.set(field, &sum, SetExpiry::Keep, now, limits);
    let replaced = replaced_expired(&hash, stored, is_new.into());
    drop(hash);
    note_expired(cx, key, replaced);
    cx.changed(key, Event::HINCRBYFLOAT, 1);
    // The result is logged, because replicas may compute floats differently. HSET removes the field's expiry, so
    // the expiry is logged again.
    cx.log(&[b"HSET", key.bytes, field, &sum]);
    if let Some(at_ms) = expiry {
        log_expiry(cx, key.bytes, at_ms, &[field]);
    }
    reply.bulk(&sum);
    Ok(())
}

/// HDEL key field [field ...]. The reply is the number of removed fields.
fn hdel(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now, fields) = (cx.key(args, 1), field_time(cx), args.from(2));
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let (mut removed, mut gone) = (0, 0);
    // Expired fields are removed, too, but not counted in the reply.
    if let Some(first) = fields.iter().position(|field| hash.as_ref().contains(field, 0)) {
        let hash = &mut *hash;
        let before = hash.len();
        for field in fields.from(first).iter() {
            removed += i64::from(hash.remove(field, now));
            if hash.is_empty() {
                break;
            }
        }
        gone = before - hash.len();
    }
    let is_gone = hash.is_empty();
    drop(hash);
    cx.shrunk(key, Event::HDEL, gone as u64, is_gone);
    reply.integer(removed);
    Ok(())
}

/// HGET key field
fn hget(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let hash = cx.keys.read::<HashRef>(&key)?;
    write_or_null(reply, hash.and_then(|hash| hash.get(args.get(2), now)));
    Ok(())
}

/// HMGET key field [field ...]
fn hmget(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now, fields) = (cx.key(args, 1), field_time(cx), args.from(2));
    let hash = cx.keys.read::<HashRef>(&key)?;
    reply.array(fields.len());
    for field in fields.iter() {
        write_or_null(reply, hash.and_then(|hash| hash.get(field, now)));
    }
    Ok(())
}

/// HEXISTS key field
fn hexists(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let there = cx.keys.read::<HashRef>(&key)?.is_some_and(|hash| hash.contains(args.get(2), now));
    reply.integer(there.into());
    Ok(())
}

/// HLEN key
fn hlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    reply.integer(cx.keys.length(&key, ValueType::Hash)? as i64);
    Ok(())
}

/// HSTRLEN key field
fn hstrlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let value = cx.keys.read::<HashRef>(&key)?.and_then(|hash| hash.get(args.get(2), now));
    reply.integer(value.map_or(0, |value| value.len()) as i64);
    Ok(())
}

/// HGETALL key
fn hgetall(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let Some(hash) = cx.keys.read::<HashRef>(&key)? else {
        reply.map(0);
        return Ok(());
    };
    reply.map(hash.live_len(usize::MAX, now));
    for (field, value) in hash.iter(now) {
        write_item(reply, field);
        write_item(reply, value);
    }
    Ok(())
}

/// HKEYS key
fn hkeys(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_each(cx, args, reply, |(field, _)| field)
}

/// HVALS key
fn hvals(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_each(cx, args, reply, |(_, value)| value)
}

fn write_each(
    cx: &mut Exec,
    args: Args,
    reply: &mut Reply,
    part: for<'a> fn((Item<'a>, Item<'a>)) -> Item<'a>,
) -> Outcome {
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let Some(hash) = cx.keys.read::<HashRef>(&key)? else {
        reply.array(0);
        return Ok(());
    };
    reply.array(hash.live_len(usize::MAX, now));
    hash.iter(now).for_each(|pair| write_item(reply, part(pair)));
    Ok(())
}

/// `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]`
fn hscan(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (cursor, mut page) = collection::begin(cx, args)?;
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let Some(hash) = cx.keys.read::<HashRef>(&key)? else {
        page.answer(0, reply);
        return Ok(());
    };
    let options = Options::read(args, Some(b"novalues"))?;
    let next = hash.scan(cursor, options.count, now, &mut |field, value| {
        field.with_bytes(|field| {
            if options.wants(field) {
                page.push(field);
                if options.values {
                    value.with_bytes(|value| page.push(value));
                }
            }
        })
    });
    page.answer(next, reply);
    Ok(())
}

/// Writes a field or value as an element of the reply.
fn write_item(reply: &mut Reply, item: Item) {
    match item {
        Item::Int(number) => reply.bulk_integer(number),
        Item::Str(text) => reply.bulk(text),
    }
}

fn write_or_null(reply: &mut Reply, item: Option<Item>) {
    match item {
        Some(item) => write_item(reply, item),
        None => reply.null(),
    }
}
