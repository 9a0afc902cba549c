//! OBJECT: facts about how a value is stored and used.

use super::{KEYSPACE, Outcome, READONLY};
use crate::framework::Exec;
use crate::framework::table::{Command, Flags, KeySpec, Run, Trait, at};
use crate::spec::help;
use keyspace::{Form, Key, ValueRef};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::RO;

pub(super) const SUBCOMMANDS: &[Command] = &[
    about("object|encoding", object_encoding),
    about("object|freq", object_freq),
    Command::running("object|help", Run::Here(object_help))
        .arity(2)
        .flags(&[Flags::LOADING, Flags::STALE])
        .acl(KEYSPACE),
    about("object|idletime", object_idletime),
    about("object|refcount", object_refcount),
];

const ABOUT: &[KeySpec] = &[at(2, &[RO])];

const fn about(name: &'static str, handler: crate::framework::table::Handler) -> Command {
    Command::new(name, handler)
        .arity(3)
        .keys(ABOUT)
        .with_trait(Trait::Inspects)
        .flags(&[READONLY])
        .acl(KEYSPACE)
        .tips(&["nondeterministic_output"])
}

// Subcommands of OBJECT.

/// Calls `write` for the reply if the key exists; otherwise replies null.
fn reply_if_exists(
    cx: &mut Exec,
    args: Args,
    reply: &mut Reply,
    write: impl FnOnce(&Exec, &Key, &mut Reply) -> Outcome,
) -> Outcome {
    let key = cx.key(args, 2);
    if !cx.keys.exists_unnoted(&key) {
        reply.null();
        return Ok(());
    }
    write(cx, &key, reply)
}

/// OBJECT ENCODING key
fn object_encoding(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply_if_exists(cx, args, reply, |cx, key, reply| {
        let value = cx.keys.peek(key).expect("looked at just now").value();
        reply.bulk(encoding_name(value).as_bytes());
        Ok(())
    })
}

/// Returns the name of the encoding that Redis would have chosen for the value.
pub(crate) fn encoding_name(value: ValueRef) -> &'static str {
    /// The longest string that fits into 64 bytes together with its header in Redis.
    const EMBEDDED_MAX: usize = 44;
    let string = match value {
        ValueRef::Str(string) => string,
        ValueRef::List(list) => return list.encoding(),
        ValueRef::Set(set) => return set.encoding(),
        ValueRef::SortedSet(set) => return set.encoding(),
        ValueRef::Hash(hash) => return hash.encoding(),
        ValueRef::Stream(stream) => return stream.encoding(),
        ValueRef::Extension(value) if value.downcast::<arrays::Array>().is_some() => return "sliced-array",
        ValueRef::Extension(_) => return "raw",
    };
    match string.form() {
        Form::Raw => "raw",
        Form::Auto if parse_integer(string.bytes()).is_some() => "int",
        _ if string.bytes().len() <= EMBEDDED_MAX => "embstr",
        _ => "raw",
    }
}

/// OBJECT REFCOUNT key. The reply is 1, except for small integers: Redis shares one object for each of
/// them. (In Redis a copy made by COPY has its own object; here it counts as shared.)
fn object_refcount(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply_if_exists(cx, args, reply, |cx, key, reply| {
        let value = cx.keys.peek(key).expect("looked at just now").value();
        let small = match value {
            ValueRef::Str(string) => {
                parse_integer(string.bytes()).is_some_and(|number| (0..10_000).contains(&number))
            }
            _ => false,
        };
        // Redis shares no objects when each key needs an access clock of its own.
        let shares = cx.config.maxmemory() == 0
            || !(cx.config.maxmemory_policy().goes_by_time() || cx.config.maxmemory_policy().counts_uses());
        let shared = small && shares && encoding_name(value) == "int";
        reply.integer(if shared { i32::MAX.into() } else { 1 });
        Ok(())
    })
}

/// OBJECT IDLETIME key. The reply is the number of seconds since the key was last used.
fn object_idletime(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply_if_exists(cx, args, reply, |cx, key, reply| {
        if cx.config.maxmemory_policy().counts_uses() {
            return Err(CommandError::IdleTimeUnderLfu);
        }
        let entry = cx.keys.peek(key).expect("looked at just now");
        reply.integer(entry.clock().idle_seconds(cx.now.unix_ms()).into());
        Ok(())
    })
}

/// OBJECT FREQ key. The reply is the logarithm of how often the key was used, reduced by the time since
/// then.
fn object_freq(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply_if_exists(cx, args, reply, |cx, key, reply| {
        if !cx.config.maxmemory_policy().counts_uses() {
            return Err(CommandError::FreqWithoutLfu);
        }
        let clock = cx.keys.peek(key).expect("looked at just now").clock();
        if cx.config.maxmemory_policy().is_adaptive() {
            reply.integer(clock.adaptive_counter().into());
            return Ok(());
        }
        let (minutes, counter) = (clock.get() >> 8, clock.get() & 0xFF);
        let now = (cx.now.unix_ms() / 60_000) as u32 & 0xFFFF;
        let passed = now.wrapping_sub(minutes) & 0xFFFF;
        let lost = passed.checked_div(cx.config.lfu_decay_time()).unwrap_or(0);
        reply.integer(counter.saturating_sub(lost).into());
        Ok(())
    })
}

/// OBJECT HELP
fn object_help(_: &mut Exec, _: Args, reply: &mut Reply) -> Outcome {
    help::write(
        reply,
        "OBJECT",
        &[
            "ENCODING <key>",
            "    Return the kind of internal representation used in order to store the value",
            "    associated with a <key>.",
            "FREQ <key>",
            "    Return the access frequency index of the <key>. The returned integer is",
            "    proportional to the logarithm of the recent access frequency of the key.",
            "IDLETIME <key>",
            "    Return the idle time of the <key>, that is the approximated number of",
            "    seconds elapsed since the last access to the key.",
            "REFCOUNT <key>",
            "    Return the number of references of the value associated with the specified",
            "    <key>.",
        ],
    );
    Ok(())
}
