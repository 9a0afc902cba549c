//! The expiry of hash fields: HEXPIRE and HTTL with their variants, and HPERSIST.
//!
//! Redis 8 and Valkey 9 have these commands, and clients may send what either of them takes. Their errors differ in nearly
//! every case; those here are Valkey's.
//!
//! ```text
//!     HEXPIRE key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]
//!     a number for each field:   -2 no such field   0 condition not met   1 set   2 removed, the time has passed
//!     HTTL, HPERSIST:            -2 no such field  -1 no expiry           else the time, or 1
//! ```
//!
//! 1. Times are kept and logged (HPEXPIREAT) in unix milliseconds. A time in the past is logged as HDEL.
//! 2. Only the fields that changed are logged, without the condition, because a reader of the log could find
//!    another result for the condition.

use super::usual_order::{OF_EXPIRE, with_fields_last, with_time_first};
use super::{Outcome, field_time, log_expiry, log_fields};
use crate::data::expire::Conditions;
use crate::framework::{Event, Exec};
use datatypes::hash::{ExpirySet, Hash, HashRef, LATEST_EXPIRY};
use keyspace::Key;
use resp::{Args, Reply, format_integer, parse_integer};
use state::error::CommandError;

/// Redis 8 refuses commands with a later time, in unix milliseconds, also from its primary.
const LATEST_IN_REDIS: u64 = (1 << 46) - 1;

/// HEXPIRE key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]
pub(super) fn hexpire(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1000, cx.now.unix_ms(), "hexpire")
}

/// HEXPIREAT key unix-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]
pub(super) fn hexpireat(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1000, 0, "hexpireat")
}

/// HPEXPIRE key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]
pub(super) fn hpexpire(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1, cx.now.unix_ms(), "hpexpire")
}

/// HPEXPIREAT key unix-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]
pub(super) fn hpexpireat(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1, 0, "hpexpireat")
}

/// Sets an expiry of `unit_ms` milliseconds times the number in the arguments, counted from `since_ms`.
fn set_expiry(
    cx: &mut Exec,
    args: Args,
    reply: &mut Reply,
    unit_ms: i64,
    since_ms: u64,
    name: &'static str,
) -> Outcome {
    if let Some(usual) = with_fields_last(cx, args, 1, OF_EXPIRE).or_else(|| with_time_first(cx, args)) {
        return set_expiry(cx, usual.args(0), reply, unit_ms, since_ms, name);
    }
    let fields_at = find_fields(args, 3)?;
    let conditions = Conditions::read(args.iter().take(fields_at).skip(3))?;
    let fields = read_fields(args, fields_at, 1)?;
    let at_ms = time(cx, args.get(2), unit_ms, since_ms, name)?;
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let (mut set, mut gone): (Vec<&[u8]>, Vec<&[u8]>) = (Vec::new(), Vec::new());
    reply.array(fields.len());
    for field in fields.iter() {
        reply.integer(match hash.as_ref().expiry(field, now) {
            None => -2,
            Some(old) if !conditions.allow(old, at_ms as i64) => 0,
            Some(_) if hash.set_expiry(field, at_ms, now) == ExpirySet::Set => {
                set.push(field);
                1
            }
            Some(_) => {
                gone.push(field);
                2
            }
        });
    }
    let is_gone = hash.is_empty();
    drop(hash);
    cx.changed(key, Event::HEXPIRE, set.len() as u64);
    cx.facts.totals.expired_fields += gone.len() as u64;
    cx.shrunk(key, Event::HDEL, gone.len() as u64, is_gone);
    if !set.is_empty() {
        log_expiry(cx, key.bytes, at_ms, &set);
    }
    if !gone.is_empty() {
        log_fields(cx, &[b"HDEL", key.bytes], &gone);
    }
    Ok(())
}

/// Returns the index of the argument FIELDS, which is `from` or more.
pub(super) fn find_fields(args: Args, from: usize) -> Result<usize, CommandError> {
    (from..args.len() - 1)
        .find(|&at| args.get(at).eq_ignore_ascii_case(b"fields"))
        .ok_or_else(CommandError::numfields)
}

/// Returns the arguments after `FIELDS numfields`, where `from` is the index of FIELDS. Fails unless there are
/// `width` arguments for each field.
pub(super) fn read_fields(args: Args<'_>, from: usize, width: usize) -> Result<Args<'_>, CommandError> {
    let count = parse_integer(args.get(from + 1)).ok_or(CommandError::NotInteger)?;
    let there = args.len() - from - 2;
    if count <= 0 || usize::try_from(count).ok().and_then(|count| count.checked_mul(width)) != Some(there) {
        return Err(CommandError::numfields());
    }
    Ok(args.from(from + 2))
}

/// Returns a time in unix milliseconds: `number` times `unit_ms`, counted from `since_ms`. A client's time is cut to the
/// latest one that every replica takes, and a primary's to the latest one that files can keep.
pub(super) fn time(
    cx: &Exec,
    number: &[u8],
    unit_ms: i64,
    since_ms: u64,
    name: &'static str,
) -> Result<u64, CommandError> {
    let number = parse_integer(number).ok_or(CommandError::NotInteger)?;
    let at_ms = number.checked_mul(unit_ms).and_then(|ms| ms.checked_add_unsigned(since_ms));
    let latest = if cx.session.stream.is_some() { LATEST_EXPIRY } else { LATEST_IN_REDIS };
    match at_ms {
        Some(at_ms) if number >= 0 => Ok((at_ms as u64).min(latest)),
        _ => Err(CommandError::InvalidExpireTime(name)),
    }
}

/// HTTL key FIELDS numfields field [field ...]. The reply has the seconds left, rounded as TTL does.
pub(super) fn httl(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, now_ms| (at.saturating_sub(now_ms) + 500) / 1000)
}

/// HPTTL key FIELDS numfields field [field ...]. The reply has the milliseconds left.
pub(super) fn hpttl(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, now_ms| at.saturating_sub(now_ms))
}

/// HEXPIRETIME key FIELDS numfields field [field ...]. The reply has unix seconds, rounded as EXPIRETIME does.
pub(super) fn hexpiretime(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, _| at.saturating_add(500) / 1000)
}

/// HPEXPIRETIME key FIELDS numfields field [field ...]. The reply has unix milliseconds.
pub(super) fn hpexpiretime(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, _| at)
}

fn write_expiry(cx: &mut Exec, args: Args, reply: &mut Reply, form: fn(u64, u64) -> u64) -> Outcome {
    // Valkey has another error for a wrong number here than in the commands that write.
    let simple = |error| if error == CommandError::numfields() { CommandError::Syntax } else { error };
    let fields = only_fields(cx, args).map_err(simple)?;
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let now_ms = cx.now.unix_ms();
    let hash = cx.keys.read::<HashRef>(&key)?;
    reply.array(fields.len());
    for field in fields.iter() {
        reply.integer(match hash.and_then(|hash| hash.expiry(field, now)) {
            None => -2,
            Some(None) => -1,
            Some(Some(at)) => form(at, now_ms) as i64,
        });
    }
    Ok(())
}

/// HPERSIST key FIELDS numfields field [field ...]
pub(super) fn hpersist(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let fields = only_fields(cx, args)?;
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let mut kept: Vec<&[u8]> = Vec::new();
    reply.array(fields.len());
    for field in fields.iter() {
        reply.integer(match hash.as_ref().expiry(field, now) {
            None => -2,
            Some(None) => -1,
            Some(Some(_)) => {
                hash.persist(field, now);
                kept.push(field);
                1
            }
        });
    }
    drop(hash);
    log_persisted(cx, key, &kept);
    Ok(())
}

/// Counts and logs that these fields have lost their expiry.
pub(super) fn log_persisted(cx: &mut Exec, key: Key, fields: &[&[u8]]) {
    cx.changed(key, Event::HPERSIST, fields.len() as u64);
    if !fields.is_empty() {
        let count = format_integer(fields.len() as i64);
        log_fields(cx, &[b"HPERSIST", key.bytes, b"FIELDS", &count], fields);
    }
}

/// Returns the fields of a command without options, where FIELDS follows the key.
pub(super) fn only_fields<'a>(cx: &Exec, args: Args<'a>) -> Result<Args<'a>, CommandError> {
    // Valkey takes any word in this place, and sends it on to its replicas.
    if !args.get(2).eq_ignore_ascii_case(b"fields") && cx.session.stream.is_none() {
        return Err(CommandError::no_fields_argument());
    }
    read_fields(args, 2, 1)
}
