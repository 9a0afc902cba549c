//! Commands that do two things at once: HGETDEL reads and removes fields, HGETEX reads fields and changes their
//! expiry, HSETEX sets fields together with their expiry.
//!
//! They take the options of both Redis 8 and Valkey 9; see `expire.rs`.
//!
//! ```text
//!     HGETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST] FIELDS numfields field [field ...]
//!     HSETEX key [NX | XX] [FNX | FXX] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL] FIELDS numfields field value [...]
//! ```
//!
//! 1. They are logged as simpler commands, which older servers know as far as possible: HDEL, HSET and
//!    HPEXPIREAT. HSETEX remains only where KEEPTTL has kept an expiry.
//! 2. A time in the past removes the fields. HSETEX then sets nothing.

use super::expire::{find_fields, log_persisted, only_fields, read_fields, time};
use super::usual_order::{OF_GET, OF_SET, with_fields_last};
use super::{
    Outcome, field_time, len_if_overdue, log_expiry, log_fields, note_expired, remove_expired,
    replaced_expired, write_or_null,
};
use crate::framework::{Event, Exec};
use datatypes::hash::{Hash, HashRef, SetExpiry};
use keyspace::Key;
use resp::{Args, Reply};
use state::error::CommandError;

/// HGETDEL key FIELDS numfields field [field ...]
pub(super) fn hgetdel(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let fields = only_fields(cx, args)?;
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let mut gone: Vec<&[u8]> = Vec::new();
    reply.array(fields.len());
    for field in fields.iter() {
        let value = hash.as_ref().get(field, now);
        write_or_null(reply, value);
        if value.is_some() {
            hash.remove(field, now);
            gone.push(field);
        }
    }
    let is_gone = hash.is_empty();
    drop(hash);
    log_removed(cx, key, &gone, is_gone);
    Ok(())
}

/// HGETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST] FIELDS numfields field [field ...]
pub(super) fn hgetex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if let Some(usual) = with_fields_last(cx, args, 1, OF_GET) {
        return hgetex(cx, usual.args(0), reply);
    }
    let options = Options::read(args, Kind::Get, cx)?;
    let fields = read_fields(args, options.fields_at, 1)?;
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let new_expiry = options.new_expiry(cx);
    let hash = cx.keys.read::<HashRef>(&key)?;
    let new_expiry = new_expiry?;
    reply.array(fields.len());
    if new_expiry == NewExpiry::NotGiven || hash.is_none() {
        fields.iter().for_each(|field| write_or_null(reply, hash.and_then(|hash| hash.get(field, now))));
        return Ok(());
    }
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    let mut changed: Vec<&[u8]> = Vec::new();
    for field in fields.iter() {
        write_or_null(reply, hash.as_ref().get(field, now));
        let Some(old) = hash.as_ref().expiry(field, now) else { continue };
        match new_expiry {
            NewExpiry::At(at_ms) => {
                hash.set_expiry(field, at_ms, now);
            }
            _ if old.is_none() => continue,
            _ => {
                hash.persist(field, now);
            }
        }
        changed.push(field);
    }
    let is_gone = hash.is_empty();
    drop(hash);
    match new_expiry {
        NewExpiry::At(at_ms) if at_ms <= now => {
            cx.facts.totals.expired_fields += changed.len() as u64;
            log_removed(cx, key, &changed, is_gone);
        }
        NewExpiry::At(at_ms) => {
            cx.changed(key, Event::HEXPIRE, changed.len() as u64);
            if !changed.is_empty() {
                log_expiry(cx, key.bytes, at_ms, &changed);
            }
        }
        _ => log_persisted(cx, key, &changed),
    }
    Ok(())
}

/// HSETEX key [NX | XX] [FNX | FXX] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL] FIELDS numfields field value [...]. The
/// reply says whether the fields were set.
pub(super) fn hsetex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if let Some(usual) = with_fields_last(cx, args, 2, OF_SET) {
        return hsetex(cx, usual.args(0), reply);
    }
    let options = Options::read(args, Kind::Set, cx)?;
    let pairs = read_fields(args, options.fields_at, 2)?;
    let fields = || pairs.iter().step_by(2);
    let (key, now, limits) = (cx.key(args, 1), field_time(cx), &cx.limits.hash);
    let new_expiry = options.new_expiry(cx);
    let mut hash = cx.keys.edit::<Hash>(&key)?;
    if options.wanted_key.is_some_and(|wanted| (wanted == Wanted::Missing) != hash.is_empty()) {
        reply.integer(0);
        return Ok(());
    }
    let new_expiry = new_expiry?;
    let is_there = |field: &[u8]| hash.as_ref().contains(field, now);
    let is_met = match options.wanted {
        None => true,
        Some(Wanted::Missing) => !fields().any(is_there),
        Some(Wanted::There) => fields().all(is_there),
    };
    if !is_met {
        reply.integer(0);
        return Ok(());
    }
    reply.integer(1);
    if let NewExpiry::At(at_ms) = new_expiry
        && at_ms <= now
    {
        let mut gone: Vec<&[u8]> = Vec::new();
        for field in fields() {
            // Fields that have already expired are removed, too.
            if hash.as_ref().contains(field, 0) {
                hash.remove(field, now);
                gone.push(field);
            }
        }
        let is_gone = hash.is_empty();
        drop(hash);
        if !gone.is_empty() {
            cx.happened(key, Event::HSET);
        }
        cx.facts.totals.expired_fields += pairs.len() as u64 / 2;
        log_removed(cx, key, &gone, is_gone);
        return Ok(());
    }
    let expiry = match new_expiry {
        NewExpiry::At(at_ms) => SetExpiry::At(at_ms),
        NewExpiry::Keep => SetExpiry::Keep,
        NewExpiry::NotGiven | NewExpiry::Persist => SetExpiry::End,
    };
    let (mut new, stored) = (0, len_if_overdue(&hash, now));
    let mut expired: Vec<&[u8]> = Vec::new();
    hash.prepare_for((0..pairs.len()).map(|i| pairs.get(i)), limits);
    for i in (0..pairs.len()).step_by(2) {
        if expiry == SetExpiry::Keep && remove_expired(&mut hash, pairs.get(i), now) {
            expired.push(pairs.get(i));
        }
        new += usize::from(hash.set(pairs.get(i), pairs.get(i + 1), expiry, now, limits));
    }
    let replaced = replaced_expired(&hash, stored, new);
    let has_kept = expiry == SetExpiry::Keep
        && fields().any(|field| hash.as_ref().expiry(field, now).flatten().is_some());
    drop(hash);
    note_expired(cx, key, replaced);
    if !expired.is_empty() {
        log_fields(cx, &[b"HDEL", key.bytes], &expired);
    }
    cx.changed(key, Event::HSET, pairs.len() as u64 / 2);
    if matches!(new_expiry, NewExpiry::At(_)) {
        cx.happened(key, Event::HEXPIRE);
    }
    if cx.effects.wanted {
        let pairs: Vec<&[u8]> = pairs.iter().collect();
        match has_kept {
            true => log_fields(
                cx,
                &[b"HSETEX", key.bytes, b"KEEPTTL", b"FIELDS", args.get(options.fields_at + 1)],
                &pairs,
            ),
            false => log_fields(cx, &[b"HSET", key.bytes], &pairs),
        }
        if let NewExpiry::At(at_ms) = new_expiry {
            log_expiry(cx, key.bytes, at_ms, &fields().collect::<Vec<_>>());
        }
    }
    Ok(())
}

/// Counts and logs that these fields were removed, and maybe the key with them.
fn log_removed(cx: &mut Exec, key: Key, fields: &[&[u8]], is_gone: bool) {
    cx.shrunk(key, Event::HDEL, fields.len() as u64, is_gone);
    if !fields.is_empty() {
        log_fields(cx, &[b"HDEL", key.bytes], fields);
    }
}

/// The command whose options are read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Get,
    Set,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::Get => "hgetex",
            Kind::Set => "hsetex",
        }
    }
}

/// The option about the expiry of the fields.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NewExpiry {
    NotGiven,
    /// Unix milliseconds.
    At(u64),
    Persist,
    Keep,
}

/// The condition of NX and XX on the key, or of FNX and FXX on all fields.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Missing,
    There,
}

/// The options between the key and FIELDS.
struct Options<'a> {
    kind: Kind,
    /// The option about the expiry, with its number if it has one.
    expiry: Option<(&'a [u8], &'a [u8])>,
    wanted: Option<Wanted>,
    wanted_key: Option<Wanted>,
    /// The index of the argument FIELDS.
    fields_at: usize,
}

impl<'a> Options<'a> {
    /// Reads the options. One of each kind is allowed, which may be repeated.
    fn read(args: Args<'a>, kind: Kind, cx: &Exec) -> Result<Options<'a>, CommandError> {
        let fields_at = find_fields(args, 2)?;
        let mut options = Options { kind, expiry: None, wanted: None, wanted_key: None, fields_at };
        let mut rest = args.iter().take(fields_at).skip(2);
        while let Some(option) = rest.next() {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let want = |slot: &mut Option<Wanted>, wanted| {
                slot.replace(wanted).is_none_or(|earlier| earlier == wanted)
            };
            let mut expire = |number| {
                // Of a repeated option, Valkey makes only the last one PXAT for its replicas.
                options
                    .expiry
                    .replace((option, number))
                    .is_none_or(|(earlier, _)| is(earlier) || cx.session.stream.is_some())
            };
            let is_allowed = match kind {
                _ if is(b"ex") || is(b"px") || is(b"exat") || is(b"pxat") => rest.next().is_some_and(expire),
                Kind::Get => is(b"persist") && expire(b""),
                Kind::Set if is(b"nx") => want(&mut options.wanted_key, Wanted::Missing),
                Kind::Set if is(b"xx") => want(&mut options.wanted_key, Wanted::There),
                Kind::Set if is(b"fnx") => want(&mut options.wanted, Wanted::Missing),
                Kind::Set if is(b"fxx") => want(&mut options.wanted, Wanted::There),
                Kind::Set => is(b"keepttl") && expire(b""),
            };
            if !is_allowed {
                return Err(CommandError::Syntax);
            }
        }
        Ok(options)
    }

    /// Returns what becomes of the expiry. Fails if the time is invalid, which Valkey reports after a key of another type.
    fn new_expiry(&self, cx: &Exec) -> Result<NewExpiry, CommandError> {
        let Some((option, number)) = self.expiry else { return Ok(NewExpiry::NotGiven) };
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        let (unit_ms, since_ms) = match () {
            () if is(b"ex") => (1000, cx.now.unix_ms()),
            () if is(b"px") => (1, cx.now.unix_ms()),
            () if is(b"exat") => (1000, 0),
            () if is(b"pxat") => (1, 0),
            () if is(b"persist") => return Ok(NewExpiry::Persist),
            () => return Ok(NewExpiry::Keep),
        };
        time(cx, number, unit_ms, since_ms, self.kind.name()).map(NewExpiry::At)
    }
}
