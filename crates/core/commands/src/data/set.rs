//! Set commands. `datatypes::set` picks and converts the encoding; this file reads the arguments, calls it, records
//! what changed, and writes the reply.
//!
//! This file has the table, and the commands that add, remove, look up and move members. `set/algebra.rs` has the
//! commands that combine several sets, `set/random.rs` those that choose members at random.
//!
//! 1. A command that changes nothing does not touch the set, because a touched set ends the transactions of
//!    clients that WATCH it.
//! 2. Commands on several sets first look up all keys one after the other, as Redis does (a look-up counts a hit or
//!    miss, updates the access clock, removes an expired key and refuses another type). Only then they borrow all
//!    sets at once.
//! 3. The result of a ..STORE command replaces whatever the key held, and has no expiry.

mod algebra;
mod random;
#[cfg(test)]
mod tests;

use crate::data::scan::collection::{self, Options};
use crate::framework::patch::Changes;
use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, at, through};
use crate::framework::{Event, Exec};
use datatypes::listpack::Item;
use datatypes::set::{Limits, Set, SetRef};
use keyspace::{Stored, ValueType};
use resp::{Args, Reply};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, OW, RO, RW, UPDATE};

type Outcome = Result<(), CommandError>;

const SET: Categories = Categories::SET;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const DENYOOM: Flags = Flags::DENYOOM;
const FAST: Flags = Flags::FAST;

/// The key of a command that replies with members.
const READ: &[KeySpec] = &[at(1, &[RO, ACCESS])];
/// The key of a command that replies only with a fact about the set.
const ASKED: &[KeySpec] = &[at(1, &[RO])];
const READ_ALL: &[KeySpec] = &[through(1, -1, 1, &[RO, ACCESS])];
const STORED: &[KeySpec] = &[at(1, &[OW, UPDATE]), through(2, -1, 1, &[RO, ACCESS])];
const COUNTED: &[KeySpec] = &[KeySpec {
    flags: KeyFlags::of(&[RO, ACCESS]),
    begin: Begin::Index(1),
    find: Find::KeyNum { at: 0, first: 1, step: 1 },
    notes: None,
}];

const ANY_ORDER: &[&str] = &["nondeterministic_output_order"];
const ANY_OUTPUT: &[&str] = &["nondeterministic_output"];

pub const TABLE: &[Command] = &[
    Command::new("sadd", sadd)
        .arity(-3)
        .changing(Changes::Named)
        .member(2)
        .keys(&[at(1, &[RW, INSERT])])
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(SET),
    Command::new("scard", scard).arity(2).keys(ASKED).flags(&[READONLY, FAST]).acl(SET),
    Command::new("sdiff", algebra::sdiff)
        .arity(-2)
        .keys(READ_ALL)
        .flags(&[READONLY])
        .acl(SET)
        .tips(ANY_ORDER),
    Command::new("sdiffstore", algebra::sdiffstore).arity(-3).keys(STORED).flags(&[WRITE, DENYOOM]).acl(SET),
    Command::new("sinter", algebra::sinter)
        .arity(-2)
        .keys(READ_ALL)
        .flags(&[READONLY])
        .acl(SET)
        .tips(ANY_ORDER),
    Command::new("sintercard", algebra::sintercard).arity(-3).keys(COUNTED).flags(&[READONLY]).acl(SET),
    Command::new("sinterstore", algebra::sinterstore)
        .arity(-3)
        .keys(&[at(1, &[RW, UPDATE]), through(2, -1, 1, &[RO, ACCESS])])
        .flags(&[WRITE, DENYOOM])
        .acl(SET),
    Command::new("sismember", sismember).arity(3).member(2).keys(ASKED).flags(&[READONLY, FAST]).acl(SET),
    Command::new("smembers", smembers).arity(2).keys(READ).flags(&[READONLY]).acl(SET).tips(ANY_ORDER),
    Command::new("smismember", smismember).arity(-3).member(2).keys(READ).flags(&[READONLY, FAST]).acl(SET),
    Command::new("smove", smove)
        .arity(4)
        .changing(Changes::Named)
        .keys(&[at(1, &[RW, ACCESS, DELETE]), at(2, &[RW, INSERT])])
        .flags(&[WRITE, FAST])
        .acl(SET),
    Command::new("spop", random::spop)
        .arity(-2)
        .keys(&[at(1, &[RW, ACCESS, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(SET)
        .tips(ANY_OUTPUT),
    Command::new("srandmember", random::srandmember)
        .arity(-2)
        .keys(READ)
        .flags(&[READONLY])
        .acl(SET)
        .tips(ANY_OUTPUT),
    Command::new("srem", srem)
        .arity(-3)
        .changing(Changes::Named)
        .member(2)
        .keys(&[at(1, &[RW, DELETE])])
        .flags(&[WRITE, FAST])
        .acl(SET),
    Command::new("sscan", sscan).arity(-3).keys(READ).flags(&[READONLY]).acl(SET).tips(ANY_OUTPUT),
    Command::new("sunion", algebra::sunion)
        .arity(-2)
        .keys(READ_ALL)
        .flags(&[READONLY])
        .acl(SET)
        .tips(ANY_ORDER),
    Command::new("sunionstore", algebra::sunionstore)
        .arity(-3)
        .keys(STORED)
        .flags(&[WRITE, DENYOOM])
        .acl(SET),
];

/// SADD key member [member ...]. The reply is the number of new members.
fn sadd(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let (limits, members) = (&cx.limits.set, args.from(2));
    let mut set = cx.keys.edit::<Set>(&key)?;
    if !set.was_there() {
        *set = Set::for_members(members.get(0), members.len(), limits);
    } else if announces_large(set.as_ref(), members.len(), limits) {
        set.prepare_for(members.len(), limits);
    }
    let mut added = 0;
    set.change_if(|set| {
        added = members.iter().filter(|member| set.add(member, limits)).count();
        added > 0
    });
    set.store();
    cx.changed(key, Event::SADD, added as u64);
    reply.integer(added as i64);
    Ok(())
}

/// Whether [`Set::prepare_for`] would convert the set.
fn announces_large(set: SetRef, count: usize, limits: &Limits) -> bool {
    match set {
        SetRef::Intset(_) => count > limits.intset_entries,
        SetRef::Listpack(_) => count > limits.listpack_entries,
        SetRef::Flat(_) | SetRef::Large(_) => false,
    }
}

/// SREM key member [member ...]. The reply is the number of removed members.
fn srem(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let members = args.from(2);
    let mut set = cx.keys.edit::<Set>(&key)?;
    let mut removed = 0;
    set.change_if(|set| {
        for member in members.iter() {
            removed += usize::from(set.remove(member));
            if set.is_empty() {
                break;
            }
        }
        removed > 0
    });
    let is_gone = set.store() == Stored::Removed;
    cx.shrunk(key, Event::SREM, removed as u64, is_gone);
    reply.integer(removed as i64);
    Ok(())
}

/// SISMEMBER key member
fn sismember(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let there = cx.keys.read::<SetRef>(&key)?.is_some_and(|set| set.contains(args.get(2)));
    reply.integer(there.into());
    Ok(())
}

/// SMISMEMBER key member [member ...]. The reply says for each argument whether it is a member.
fn smismember(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let set = cx.keys.read::<SetRef>(&key)?;
    let members = args.from(2);
    reply.array(members.len());
    for member in members.iter() {
        reply.integer(set.is_some_and(|set| set.contains(member)).into());
    }
    Ok(())
}

/// SCARD key
fn scard(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    reply.integer(cx.keys.length(&key, ValueType::Set)? as i64);
    Ok(())
}

/// SMEMBERS key
fn smembers(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    match cx.keys.read::<SetRef>(&key)? {
        Some(set) => {
            reply.set(set.len());
            set.iter().for_each(|item| write_member(reply, item));
        }
        None => reply.set(0),
    }
    Ok(())
}

/// SMOVE source destination member. The reply says whether the member was in the source.
fn smove(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (source, destination, member) = (cx.key(args, 1), cx.key(args, 2), args.get(3));
    let limits = &cx.limits.set;
    let is_misfit = cx.keys.peek(&destination).is_some_and(|entry| entry.value_type() != ValueType::Set);
    let mut from = cx.keys.edit::<Set>(&source)?;
    if !from.was_there() {
        // Redis does not check the type of the destination in this case.
        reply.integer(0);
        return Ok(());
    }
    if is_misfit {
        return Err(CommandError::WrongType);
    }
    let there = from.as_ref().contains(member);
    if !there || source.bytes == destination.bytes {
        reply.integer(there.into());
        return Ok(());
    }
    from.remove(member);
    let is_gone = from.store() == Stored::Removed;
    cx.shrunk(source, Event::SREM, 1, is_gone);
    let mut to = cx.keys.edit::<Set>(&destination)?;
    let is_new = !to.as_ref().contains(member);
    if !to.was_there() {
        *to = Set::for_members(member, 1, limits);
    }
    if is_new {
        to.add(member, limits);
    }
    drop(to);
    // Redis counts a change for each of the two keys.
    cx.changed(destination, Event::SADD, is_new.into());
    reply.integer(1);
    Ok(())
}

/// SSCAN key cursor [MATCH pattern] [COUNT count]
fn sscan(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (cursor, mut page) = collection::begin(cx, args)?;
    let key = cx.key(args, 1);
    let Some(set) = cx.keys.read::<SetRef>(&key)? else {
        page.answer(0, reply);
        return Ok(());
    };
    let options = Options::read(args, None)?;
    let next = set.scan(cursor, options.count, &mut |item| {
        item.with_bytes(|member| {
            if options.wants(member) {
                page.push(member);
            }
        })
    });
    page.answer(next, reply);
    Ok(())
}

/// Writes a member as an element of the reply.
fn write_member(reply: &mut Reply, item: Item) {
    match item {
        Item::Int(number) => reply.bulk_integer(number),
        Item::Str(member) => reply.bulk(member),
    }
}
