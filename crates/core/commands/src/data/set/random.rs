//! SPOP and SRANDMEMBER: members chosen at random.
//!
//! 1. The log gets the chosen members, not the choice. SPOP is logged as SREM of its members, in batches, so that no
//!    logged command is huge, or as DEL (UNLINK) of the key if it removed all members.
//! 2. Each choice has the same probability. With a positive count, the members differ and their order has no
//!    meaning. With a negative count, members are drawn one by one and may repeat.

use super::{Outcome, write_member};
use crate::framework::limits::longest_reply;
use crate::framework::{Event, Exec, Removal};
use datatypes::set::{Set, SetRef};
use keyspace::{ExpiryChange, OwnedValue, Stored};
use resp::{Args, Reply, parse_integer};
use state::clients::pops::Source;
use state::error::CommandError;
use std::mem;

/// The greatest number of members in one SREM of the log.
const BATCH: usize = 1024;

/// `SPOP key [count]`
pub(super) fn spop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    match args.len() {
        2 => pop_one(cx, args, reply),
        3 => pop_several(cx, args, reply),
        _ => Err(CommandError::Syntax),
    }
}

fn pop_one(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let is_kept = cx.keeps_pop(&key, Source::Set);
    let mut set = cx.keys.edit::<Set>(&key)?;
    if !set.was_there() {
        reply.null();
        return Ok(());
    }
    let effects = &mut *cx.effects;
    set.pop(cx.random, &mut |item| {
        cx.session.pops.add(is_kept, item);
        write_member(reply, item);
        if effects.wanted {
            item.with_bytes(|member| effects.log(&[b"SREM", key.bytes, member]));
        }
    });
    let is_gone = set.store() == Stored::Removed;
    cx.shrunk(key, Event::SPOP, 1, is_gone);
    Ok(())
}

fn pop_several(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let count = parse_integer(args.get(2)).and_then(|count| usize::try_from(count).ok());
    let count = count.ok_or_else(CommandError::not_positive)?;
    let key = cx.key(args, 1);
    let is_kept = count > 0 && cx.keeps_pop(&key, Source::Set);
    let mut set = cx.keys.edit::<Set>(&key)?;
    if !set.was_there() || count == 0 {
        reply.set(0);
        return Ok(());
    }
    let size = set.len();
    if count >= size {
        reply.set(size);
        for item in set.as_ref().iter() {
            cx.session.pops.add(is_kept, item);
            write_member(reply, item);
        }
        drop(set);
        cx.keys.remove(&key);
        cx.shrunk(key, Event::SPOP, size as u64, true);
        cx.log_removal(key, Removal::Implied);
        return Ok(());
    }
    let is_logged = cx.effects.wanted;
    let mut popped: Vec<Vec<u8>> = Vec::new();
    reply.set(count);
    let left_over = set.pop_many(count, &cx.limits.set, cx.random, &mut |item| {
        cx.session.pops.add(is_kept, item);
        write_member(reply, item);
        if is_logged {
            popped.push(item.to_bytes().into_owned());
        }
    });
    match left_over {
        None => drop(set),
        // The large set goes back under its key and is then replaced, because a replaced value is freed step by
        // step.
        Some(large) => {
            let rest = mem::replace(&mut *set, Set::Large(large));
            drop(set);
            cx.keys.set(&key, OwnedValue::of(rest).into_new(&mut Vec::new()), ExpiryChange::Keep);
        }
    }
    cx.changed(key, Event::SPOP, count as u64);
    let mut command: Vec<&[u8]> = Vec::new();
    for batch in popped.chunks(BATCH) {
        command.clear();
        command.extend([b"SREM", key.bytes]);
        command.extend(batch.iter().map(Vec::as_slice));
        cx.log(&command);
    }
    Ok(())
}

/// `SRANDMEMBER key [count]`. A positive count asks for different members, a negative one for so many draws.
pub(super) fn srandmember(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 3 {
        return Err(CommandError::Syntax);
    }
    let key = cx.key(args, 1);
    let Some(text) = args.try_get(2) else {
        match cx.keys.read::<SetRef>(&key)?.and_then(|set| set.random(cx.random)) {
            Some(member) => write_member(reply, member),
            None => reply.null(),
        }
        return Ok(());
    };
    let count = parse_integer(text).ok_or(CommandError::NotInteger)?;
    if count == i64::MIN {
        return Err(CommandError::not_between(-i64::MAX, i64::MAX));
    }
    let Some(set) = cx.keys.read::<SetRef>(&key)? else {
        reply.array(0);
        return Ok(());
    };
    let wanted = count.unsigned_abs() as usize;
    if count < 0 {
        reply.array(wanted);
        let longest = longest_reply(cx.config, cx.facts, reply, wanted)?;
        for _ in 0..wanted {
            if reply.len() >= longest {
                break;
            }
            write_member(reply, set.random(cx.random).expect("no set under a key is empty"));
        }
        return Ok(());
    }
    reply.array(wanted.min(set.len()));
    set.sample(wanted, cx.random, &mut |member| write_member(reply, member));
    Ok(())
}
