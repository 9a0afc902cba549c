//! Commands on keys of any type.
//!
//! This file has the table; `keys/object.rs` has the subcommands of OBJECT, and `keys/databases.rs` the
//! commands on whole databases. A command with two keys runs on a core that holds the slots of both, so its
//! handler need not care where they are.

mod databases;
mod object;
#[cfg(test)]
mod tests;

use super::time_series;
use crate::framework::extension::type_name;
use crate::framework::table::{
    Categories, Command, EveryCore, Flags, Joined, KeySpec, Run, Trait, at, through,
};
use crate::framework::{Event, Exec, Removal};
use databases::{
    check_flush, check_swap, count_here, flush_all_here, flush_db_here, flushed, no_check, ok, pick_random,
    random_here, sum, swap_here,
};
pub(crate) use object::encoding_name;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, OW, RM, RO, RW, UPDATE};

type Outcome = Result<(), CommandError>;

const KEYSPACE: Categories = Categories::KEYSPACE;
const DANGEROUS: Categories = Categories::DANGEROUS;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const FAST: Flags = Flags::FAST;

/// The first key of RENAME and RENAMENX.
const MOVES: KeySpec = at(1, &[RW, ACCESS, DELETE]);
const SUMMED: &[&str] = &["request_policy:multi_shard", "response_policy:agg_sum"];
const EVERYWHERE: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];

pub const TABLE: &[Command] = &[
    Command::new("copy", copy)
        .with_trait(Trait::ReachesOtherDatabases)
        .arity(-3)
        .keys(&[at(1, &[RO, ACCESS]), at(2, &[OW, UPDATE])])
        .flags(&[WRITE, Flags::DENYOOM])
        .acl(KEYSPACE),
    Command::running(
        "dbsize",
        // Otherwise keys that one core has lent to another at that moment would not be counted.
        Run::EveryCore(EveryCore { locked: true, check: no_check, visit: count_here, finish: sum }),
    )
    .with_trait(Trait::SkipsParkedCores)
    .arity(1)
    .flags(&[READONLY, FAST])
    .acl(KEYSPACE)
    .tips(&["request_policy:all_shards", "response_policy:agg_sum"]),
    Command::new("del", del)
        .joined(Joined::Sum)
        .arity(-2)
        .keys(&[through(1, -1, 1, &[RM, DELETE])])
        .flags(&[WRITE])
        .acl(KEYSPACE)
        .tips(SUMMED),
    Command::new("exists", exists)
        .joined(Joined::Sum)
        .arity(-2)
        .keys(&[through(1, -1, 1, &[RO])])
        .flags(&[READONLY, FAST])
        .acl(KEYSPACE)
        .tips(SUMMED),
    Command::running(
        "flushall",
        Run::EveryCore(EveryCore {
            locked: true,
            check: check_flush,
            visit: flush_all_here,
            finish: flushed,
        }),
    )
    .arity(-1)
    .flags(&[WRITE])
    .with_trait(Trait::SkipsParkedCores)
    .acl(KEYSPACE.or(DANGEROUS))
    .tips(EVERYWHERE),
    Command::running(
        "flushdb",
        Run::EveryCore(EveryCore { locked: true, check: check_flush, visit: flush_db_here, finish: flushed }),
    )
    .arity(-1)
    .flags(&[WRITE])
    .with_trait(Trait::SkipsParkedCores)
    .acl(KEYSPACE.or(DANGEROUS))
    .tips(EVERYWHERE),
    Command::new("move", move_to_db)
        .with_trait(Trait::LeavesDatabase)
        .with_trait(Trait::ReachesOtherDatabases)
        .arity(3)
        .keys(&[at(1, &[RW, ACCESS, UPDATE])])
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE),
    Command::container("object", object::SUBCOMMANDS),
    // All cores are locked, because otherwise a slot that is lent from one core to another could be
    // missed, with the only keys in it.
    Command::running(
        "randomkey",
        Run::EveryCore(EveryCore { locked: true, check: no_check, visit: random_here, finish: pick_random }),
    )
    .with_trait(Trait::SkipsParkedCores)
    .arity(1)
    .flags(&[READONLY])
    .acl(KEYSPACE)
    .tips(&["request_policy:all_shards", "response_policy:special", "nondeterministic_output"]),
    Command::new("rename", rename)
        .arity(3)
        .keys(&[MOVES, at(2, &[OW, UPDATE])])
        .flags(&[WRITE])
        .acl(KEYSPACE),
    Command::new("renamenx", renamenx)
        .arity(3)
        .keys(&[MOVES, at(2, &[OW, INSERT])])
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE),
    Command::running(
        "swapdb",
        Run::EveryCore(EveryCore { locked: true, check: check_swap, visit: swap_here, finish: ok }),
    )
    .arity(3)
    .flags(&[WRITE, FAST])
    .acl(KEYSPACE.or(DANGEROUS)),
    Command::new("touch", touch)
        .with_trait(Trait::Touches)
        .joined(Joined::Sum)
        .arity(-2)
        .keys(&[through(1, -1, 1, &[RO])])
        .flags(&[READONLY, FAST])
        .acl(KEYSPACE)
        .tips(SUMMED),
    Command::new("type", type_of).arity(2).keys(&[at(1, &[RO])]).flags(&[READONLY, FAST]).acl(KEYSPACE),
    Command::new("unlink", del)
        .joined(Joined::Sum)
        .arity(-2)
        .keys(&[through(1, -1, 1, &[RM, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(KEYSPACE)
        .tips(SUMMED),
];

/// DEL and UNLINK key [key ...]. Both free large values in the background.
fn del(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut removed = 0;
    cx.for_each_key(args, 1, |cx, _, key| removed += i64::from(cx.remove(key, Removal::Deleted)));
    reply.integer(removed);
    Ok(())
}

/// EXISTS key [key ...]. A key that is named twice counts twice.
fn exists(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut found = 0;
    cx.for_each_key(args, 1, |cx, _, key| found += i64::from(cx.keys.exists(&key)));
    reply.integer(found);
    Ok(())
}

/// TOUCH key [key ...]
fn touch(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut found = 0;
    cx.for_each_key(args, 1, |cx, _, key| found += i64::from(cx.keys.find(&key).is_some()));
    reply.integer(found);
    Ok(())
}

/// TYPE key
fn type_of(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    reply.simple(cx.look(&key).map_or("none", type_name));
    Ok(())
}

/// RENAME key newkey
fn rename(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    rename_unless(cx, args, false)?;
    reply.ok();
    Ok(())
}

/// RENAMENX key newkey
fn renamenx(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let renamed = rename_unless(cx, args, true)?;
    reply.integer(renamed.into());
    Ok(())
}

/// Renames a key, and returns whether it did. With `keep_taken` a key is not renamed to a name that
/// exists. A key is never renamed to its own name.
fn rename_unless(cx: &mut Exec, args: Args, keep_taken: bool) -> Result<bool, CommandError> {
    let (from, to) = (cx.key(args, 1), cx.key(args, 2));
    if cx.keys.find_for_write(&from).is_none() {
        return Err(CommandError::NoSuchKey);
    }
    if from.bytes == to.bytes || (keep_taken && cx.keys.find_for_write(&to).is_some()) {
        return Ok(false);
    }
    time_series::check_name_may_change(cx.keys.peek(&from).expect("it was there just now"))?;
    let mut record = cx.keys.take(&from).expect("it was there just now");
    time_series::rename(&mut record.value, to.bytes);
    let db = cx.keys.db();
    let before = cx.type_for_events(db, to);
    cx.keys.put(&to, record);
    cx.changed(from, Event::RENAME_FROM, 1);
    cx.happened(to, Event::RENAME_TO);
    cx.overwritten(db, to, before);
    Ok(true)
}

/// `COPY source destination [DB n] [REPLACE]`
fn copy(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (mut db, mut replace) = (cx.keys.db(), false);
    let mut i = 3;
    while let Some(option) = args.try_get(i) {
        i += 1;
        if option.eq_ignore_ascii_case(b"replace") {
            replace = true;
        } else if option.eq_ignore_ascii_case(b"db") && i < args.len() {
            db = database(cx, args.get(i))?;
            i += 1;
        } else {
            return Err(CommandError::Syntax);
        }
    }
    let (from, to) = (cx.key(args, 1), cx.key(args, 2));
    if db == cx.keys.db() && from.bytes == to.bytes {
        return Err(CommandError::SameObject);
    }
    let Some(mut record) = cx.keys.find(&from).map(|entry| entry.to_owned_record()) else {
        reply.integer(0);
        return Ok(());
    };
    let before = cx.type_for_events(db, to);
    let mut target = cx.keys.in_db(db);
    let free = target.find_for_write(&to).is_none();
    if free || replace {
        time_series::rename(&mut record.value, to.bytes);
        target.put(&to, record);
        cx.changed_in(db, to, Event::COPY_TO);
        cx.overwritten(db, to, before);
    }
    reply.integer((free || replace).into());
    Ok(())
}

/// MOVE key db
fn move_to_db(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if cx.config.cluster_enabled() && cx.config.usable_databases() == 1 {
        return Err(CommandError::MoveInCluster);
    }
    let db = database(cx, args.get(2))?;
    if db == cx.keys.db() {
        return Err(CommandError::SameObject);
    }
    let key = cx.key(args, 1);
    let there = cx.keys.find_for_write(&key).is_some();
    if !there || cx.keys.in_db(db).find_for_write(&key).is_some() {
        reply.integer(0);
        return Ok(());
    }
    time_series::check_name_may_change(cx.keys.peek(&key).expect("it was there just now"))?;
    let record = cx.keys.take(&key).expect("it was there just now");
    cx.keys.in_db(db).put(&key, record);
    cx.changed(key, Event::MOVE_FROM, 1);
    cx.happened_in(db, key, Event::MOVE_TO);
    reply.integer(1);
    Ok(())
}

/// Reads the number of a database. Fails if there is no such database.
fn database(cx: &Exec, text: &[u8]) -> Result<u16, CommandError> {
    let number = parse_integer(text).ok_or(CommandError::NotInteger)?;
    // Redis keeps the number in 32 bits.
    let (low, high) = (i32::MIN.into(), i32::MAX.into());
    if !(low..=high).contains(&number) {
        return Err(CommandError::not_between(low, high));
    }
    match u16::try_from(number) {
        Ok(db) if db < cx.config.usable_databases() => Ok(db),
        _ => Err(CommandError::NoSuchDb),
    }
}
