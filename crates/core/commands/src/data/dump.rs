//! DUMP and RESTORE: values as bytes, between servers.
//!
//! `rdb` reads and writes the bytes, in Redis's format. This file handles everything around them:
//! options, expiry, access clock and the log.
//!
//! 1. A payload is decoded before anything is removed, so RESTORE with a damaged payload changes nothing, even
//!    with REPLACE.
//! 2. RESTORE is logged with an absolute expiry (ABSTTL). A value that has already expired is not stored; if it
//!    would have replaced a key, the removal of that key is logged instead.
//! 3. Where keys do not expire by themselves (while a log is being read), a restored value is stored even if it
//!    has expired.
//! 4. Huge values are written and read in steps (`later.rs`). The handler of RESTORE then runs twice, before the
//!    payload is read and after, and checks everything both times.
//! 5. A payload that some servers refuse is logged in another form (`framework/dump/portable.rs`).

use crate::data::expire::is_over;
use crate::framework::dump::portable::{self, Portable};
use crate::framework::dump::value;
use crate::framework::later::{Restored, STEPS_FROM};
use crate::framework::rights::Call;
use crate::framework::table::{Categories, Command, Flags, KeySpec, Trait, at};
use crate::framework::{Event, Exec, Removal, Steps};
use keyspace::OwnedRecord;
use rdb::file::Usage;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, OW, RO, RW, UPDATE};

type Outcome<T = ()> = Result<T, CommandError>;

pub(crate) const TABLE: &[Command] = &[
    Command::new("dump", dump)
        .in_steps()
        .arity(2)
        .keys(&[at(1, &[RO, ACCESS])])
        .flags(&[Flags::READONLY])
        .acl(Categories::KEYSPACE)
        .tips(&["nondeterministic_output"]),
    restoring("restore"),
    // MIGRATE sends this command to a node that is importing the slot.
    restoring("restore-asking").flags(&[Flags::ASKING]),
];

const TARGET: &[KeySpec] = &[at(1, &[OW, UPDATE])];

const fn restoring(name: &'static str) -> Command {
    Command::new(name, restore)
        .with_trait(Trait::StoresCopy)
        .in_steps()
        .arity(-4)
        .keys(TARGET)
        .flags(&[Flags::WRITE, Flags::DENYOOM])
        .acl(Categories::KEYSPACE.or(Categories::DANGEROUS))
}

/// DUMP key
fn dump(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let Some(entry) = cx.keys.find(&key) else {
        reply.null();
        return Ok(());
    };
    if entry.uncompressed_memory() > STEPS_FROM && entry.can_be_pinned() && cx.take_steps(Steps::Dump) {
        return Ok(());
    }
    let entry = cx.keys.peek(&key).expect("it was just found");
    let mut payload = Vec::new();
    rdb::dump(value::to_write(entry.value()), &mut payload);
    reply.bulk_owned(payload);
    Ok(())
}

/// Fails unless the user of a RESTORE may read its key, too. A series with a rule would show what others write to it.
fn check_reading(cx: &Exec, args: Args) -> Outcome {
    const KEYS: &[KeySpec] = &[at(1, &[RW, ACCESS, UPDATE])];
    const READING: &Command = &restoring("restore").keys(KEYS);
    let call = Call::new((cx.session.last_command, READING), args, cx.session, cx.config);
    match cx.config.users().get(cx.session.user).is_some_and(|user| user.check(&call).is_err()) {
        true => Err(CommandError::rules_need_reading()),
        false => Ok(()),
    }
}

/// `RESTORE | RESTORE-ASKING key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`
fn restore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let options = Options::read(args)?;
    let key = cx.key(args, 1);
    let taken = cx.keys.find_for_write(&key).is_some();
    if taken && !options.replace {
        return Err(CommandError::busy_key());
    }
    let ttl = parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    if ttl < 0 {
        return Err(CommandError::negative_ttl());
    }
    let Restored { value, portable } = match cx.restored.take() {
        Some(restored) => restored,
        None if args.get(3).len() > STEPS_FROM && cx.take_steps(Steps::Restore) => return Ok(()),
        None => {
            let value = rdb::restore(args.get(3), &value::limits_for(cx.session, cx.limits, cx.config));
            let logged = value.as_ref().ok().filter(|_| cx.effects.wanted);
            let portable = logged.and_then(|value| portable::at_once(key.bytes, args.get(3), value));
            Restored { value, portable }
        }
    };
    let value = value.map_err(CommandError::bad_payload)?;

    let now_ms = cx.now.unix_ms() as i64;
    // A sum that overflows 64 bits is a time long ago, as in Redis.
    let expiry = match ttl {
        0 => None,
        at if options.absolute => Some(at),
        ttl => Some(ttl.wrapping_add(now_ms)),
    };
    if expiry.is_some_and(|at| is_over(cx, at)) {
        cx.remove(key, Removal::Implied);
        reply.ok();
        return Ok(());
    }

    let expiry = expiry.map(|at| u64::try_from(at).unwrap_or(0));
    let clock =
        value::clock(cx.config.maxmemory_policy(), cx.keys.keyspace(), cx.now.unix_ms(), options.usage);
    let mut record = OwnedRecord { value: value::to_store(value), expiry, clock };
    super::time_series::rename(&mut record.value, key.bytes);
    if super::time_series::has_rules(&mut record.value) {
        check_reading(cx, args)?;
    }
    let db = cx.keys.db();
    let before = cx.type_for_events(db, key);
    cx.keys.put(&key, record);
    cx.changed(key, Event::RESTORE, 1);
    cx.overwritten(db, key, before);
    if let Usage::Idle(_) = options.usage {
        // Under an LRM policy the change has made the key young.
        cx.keys.keyspace().set_clock(db, key.place, key.bytes, clock);
    }
    log_restore(cx, args, expiry.filter(|_| !options.absolute), portable);
    reply.ok();
    Ok(())
}

/// Logs RESTORE with this absolute expiry in place of a relative one, and with this form of its payload.
fn log_restore(cx: &mut Exec, args: Args, expiry: Option<u64>, portable: Option<Portable>) {
    if !cx.effects.wanted || expiry.is_none() && portable.is_none() {
        return;
    }
    let at = expiry.map(|at| resp::format_integer(at as i64));
    let mut command: Vec<&[u8]> = args.iter().collect();
    if let Some(at) = &at {
        command[2] = at;
        command.push(b"ABSTTL");
    }
    let Some(Portable { payload, times, commands }) = &portable else { return cx.log(&command) };
    command[3] = payload;
    cx.log(&command);
    cx.effects.logged.extend_from_slice(times);
    cx.effects.commands += commands;
}

/// The options of RESTORE, which follow the payload.
struct Options {
    replace: bool,
    absolute: bool,
    usage: Usage,
}

impl Options {
    fn read(args: Args<'_>) -> Outcome<Options> {
        let mut options = Options { replace: false, absolute: false, usage: Usage::Unknown };
        let mut i = 4;
        while let Some(option) = args.try_get(i) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let number = args.try_get(i + 1);
            i += 1;
            match number {
                _ if is(b"replace") => options.replace = true,
                _ if is(b"absttl") => options.absolute = true,
                // Only one of IDLETIME and FREQ is allowed; giving the same one twice is allowed.
                Some(number) if is(b"idletime") && !matches!(options.usage, Usage::Frequency(_)) => {
                    let seconds = parse_integer(number).ok_or(CommandError::NotInteger)?;
                    let seconds = u64::try_from(seconds).map_err(|_| CommandError::negative_idletime())?;
                    options.usage = Usage::Idle(seconds);
                    i += 1;
                }
                Some(number) if is(b"freq") && !matches!(options.usage, Usage::Idle(_)) => {
                    let frequency = parse_integer(number).ok_or(CommandError::NotInteger)?;
                    let frequency = u8::try_from(frequency).map_err(|_| CommandError::bad_frequency())?;
                    options.usage = Usage::Frequency(frequency);
                    i += 1;
                }
                _ => return Err(CommandError::Syntax),
            }
        }
        Ok(options)
    }
}

#[cfg(test)]
mod tests;
