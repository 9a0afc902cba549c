//! Expiry commands: when a key expires, and how much time it has left.
//!
//! An expiry is always kept and logged (PEXPIREAT) as a unix time in milliseconds, whatever unit the
//! client used. A time in the past removes the key at once, and the removal is logged instead. Keys that
//! expire later are removed by `keyspace::View` when they are accessed, or by `node` in the background.
//!
//! A replica, and a node that loads its journal, runs commands later than they were sent:
//!
//! ```text
//!     PEXPIREAT k 12:00    PEXPIREAT k 13:00        run at 12:30: k has to be there for the second one
//! ```
//!
//! So such a command removes no key by its time ([`is_over`]). If the key did expire, a DEL follows.

use crate::framework::patch::Changes;
use crate::framework::table::{Categories, Command, Flags, KeySpec, at};
use crate::framework::{Event, Exec, Removal};
use keyspace::Key;
use resp::{Args, Reply, format_integer, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, RO, RW, UPDATE};

type Outcome = Result<(), CommandError>;

const KEYSPACE: Categories = Categories::KEYSPACE;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const FAST: Flags = Flags::FAST;

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const CHANGES: &[KeySpec] = &[at(1, &[RW, UPDATE])];
/// The reply depends on the time, so two nodes may answer differently.
const VARIES: &[&str] = &["nondeterministic_output"];

pub const TABLE: &[Command] = &[
    Command::new("expire", expire)
        .arity(-3)
        .changing(Changes::Expiry(|args, _| is_above(args, 0)))
        .keys(CHANGES)
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE),
    Command::new("expireat", expireat)
        .arity(-3)
        .changing(Changes::Expiry(|args, now_ms| is_above(args, now_ms / 1000)))
        .keys(CHANGES)
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE),
    Command::new("expiretime", expiretime).arity(2).keys(READS).flags(&[READONLY, FAST]).acl(KEYSPACE),
    Command::new("persist", persist)
        .arity(2)
        .changing(Changes::Expiry(|_, _| true))
        .keys(CHANGES)
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE),
    Command::new("pexpire", pexpire)
        .arity(-3)
        .changing(Changes::Expiry(|args, _| is_above(args, 0)))
        .keys(CHANGES)
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE),
    Command::new("pexpireat", pexpireat)
        .arity(-3)
        .changing(Changes::Expiry(is_above))
        .keys(CHANGES)
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE),
    Command::new("pexpiretime", pexpiretime).arity(2).keys(READS).flags(&[READONLY, FAST]).acl(KEYSPACE),
    Command::new("pttl", pttl).arity(2).keys(READS).flags(&[READONLY, FAST]).acl(KEYSPACE).tips(VARIES),
    Command::new("ttl", ttl).arity(2).keys(READS).flags(&[READONLY, FAST]).acl(KEYSPACE).tips(VARIES),
];

/// Returns whether the time in a command's arguments is above a number.
fn is_above(args: Args<'_>, number: u64) -> bool {
    parse_integer(args.get(2)).is_some_and(|time| time > number as i64)
}

/// EXPIRE key seconds [NX | XX | GT | LT]
fn expire(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1000, cx.now.unix_ms(), "expire")
}

/// EXPIREAT key unix-seconds [NX | XX | GT | LT]
fn expireat(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1000, 0, "expireat")
}

/// PEXPIRE key milliseconds [NX | XX | GT | LT]
fn pexpire(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1, cx.now.unix_ms(), "pexpire")
}

/// PEXPIREAT key unix-milliseconds [NX | XX | GT | LT]
fn pexpireat(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    set_expiry(cx, args, reply, 1, 0, "pexpireat")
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
    let conditions = Conditions::read(args.iter().skip(3))?;
    let number = parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    let at = number.checked_mul(unit_ms).and_then(|ms| ms.checked_add_unsigned(since_ms));
    let at = at.ok_or(CommandError::InvalidExpireTime(name))?;
    let key = cx.key(args, 1);
    let Some(entry) = cx.keys.find_for_write(&key) else {
        reply.integer(0);
        return Ok(());
    };
    if !conditions.allow(entry.expiry(), at) {
        reply.integer(0);
        return Ok(());
    }
    if is_over(cx, at) {
        cx.remove(key, Removal::PastExpiry);
    } else {
        expire_at(cx, key, u64::try_from(at).unwrap_or(0));
    }
    reply.integer(1);
    Ok(())
}

/// Returns whether a key that gets this expiry is removed at once. During an import, its source may yet change the expiry.
pub(crate) fn is_over(cx: &Exec, at_ms: i64) -> bool {
    !cx.keys.shows_expired() && at_ms <= cx.now.unix_ms() as i64 && !cx.config.import_mode()
}

/// Sets the expiry of a key that exists, and logs it.
pub(crate) fn expire_at(cx: &mut Exec, key: Key, at_ms: u64) {
    cx.keys.set_expiry(&key, Some(at_ms));
    cx.changed(key, Event::EXPIRE, 1);
    cx.log(&[b"PEXPIREAT", key.bytes, &format_integer(at_ms as i64)]);
}

/// Conditions under which the expiry is set. Each option may be given several times.
#[derive(Default)]
pub(crate) struct Conditions {
    nx: bool,
    xx: bool,
    gt: bool,
    lt: bool,
}

impl Conditions {
    pub fn read<'a>(options: impl Iterator<Item = &'a [u8]>) -> Result<Conditions, CommandError> {
        let mut conditions = Conditions::default();
        for option in options {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let condition = match () {
                () if is(b"nx") => &mut conditions.nx,
                () if is(b"xx") => &mut conditions.xx,
                () if is(b"gt") => &mut conditions.gt,
                () if is(b"lt") => &mut conditions.lt,
                () => return Err(CommandError::unsupported_option(option)),
            };
            *condition = true;
        }
        let Conditions { nx, xx, gt, lt } = conditions;
        if nx && (xx || gt || lt) {
            return Err(CommandError::ExpireNxAndOther);
        }
        if gt && lt {
            return Err(CommandError::ExpireGtAndLt);
        }
        Ok(conditions)
    }

    /// Whether the conditions allow the new expiry. A key without an expiry counts as one that expires
    /// after any other.
    pub fn allow(&self, current: Option<u64>, new: i64) -> bool {
        let current = current.map(|at| at as i64);
        !(self.nx && current.is_some()
            || self.xx && current.is_none()
            || self.gt && current.is_none_or(|current| new <= current)
            || self.lt && current.is_some_and(|current| new >= current))
    }
}

/// PERSIST key
fn persist(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let volatile = cx.keys.find_for_write(&key).is_some_and(|entry| entry.expiry().is_some());
    if volatile {
        cx.keys.set_expiry(&key, None);
        cx.changed(key, Event::PERSIST, 1);
    }
    reply.integer(volatile.into());
    Ok(())
}

/// TTL key. The reply is the number of seconds left, rounded; -1 without an expiry, -2 without the key.
fn ttl(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, now_ms| (at.saturating_sub(now_ms) + 500) / 1000)
}

/// PTTL key. The reply is the number of milliseconds left.
fn pttl(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, now_ms| at.saturating_sub(now_ms))
}

/// EXPIRETIME key. The reply is a unix time in seconds, rounded.
fn expiretime(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, _| (at + 500) / 1000)
}

/// PEXPIRETIME key. The reply is a unix time in milliseconds.
fn pexpiretime(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_expiry(cx, args, reply, |at, _| at)
}

fn write_expiry(cx: &mut Exec, args: Args, reply: &mut Reply, form: fn(u64, u64) -> u64) -> Outcome {
    let key = cx.key(args, 1);
    let now_ms = cx.now.unix_ms();
    reply.integer(match cx.look(&key).map(|entry| entry.expiry()) {
        None => -2,
        Some(None) => -1,
        Some(Some(at)) => form(at, now_ms) as i64,
    });
    Ok(())
}

#[cfg(test)]
mod tests;
