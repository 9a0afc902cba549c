//! List commands that can wait for an element: BLPOP, BRPOP, BLMOVE, BRPOPLPUSH, BLMPOP.
//!
//! Each of them first tries what its non-blocking form does (`take.rs`), and waits if there is no element. When
//! one of its keys changes, the command runs again from the beginning, so it keeps no state. It is logged as
//! its non-blocking form.

use super::Outcome;
use super::take::{MultiPop, end_named, move_element, pop_from_first};
use crate::framework::blocking::{Timeout, until_of_seconds};
use crate::framework::{Exec, Wait};
use datatypes::list::End;
use keyspace::ValueType;
use resp::{Args, Reply};
use std::ops::Range;

/// BLPOP key [key ...] timeout
pub(super) fn blpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop(cx, args, reply, End::Front)
}

/// BRPOP key [key ...] timeout
pub(super) fn brpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    pop(cx, args, reply, End::Back)
}

fn pop(cx: &mut Exec, args: Args, reply: &mut Reply, from: End) -> Outcome {
    let last = args.len() - 1;
    let until_ms = until_of_seconds(args.get(last), cx.now.unix_ms())?;
    if !pop_from_first(cx, args, 1..last, from, None, reply)? {
        wait(cx, args, 1..last, until_ms);
    }
    Ok(())
}

/// BLMPOP timeout numkeys key [key ...] LEFT | RIGHT [COUNT count]
pub(super) fn blmpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let MultiPop { keys, from, count } = MultiPop::of(args, 2)?;
    let until_ms = until_of_seconds(args.get(1), cx.now.unix_ms())?;
    if !pop_from_first(cx, args, keys.clone(), from, Some(count), reply)? {
        wait(cx, args, keys, until_ms);
    }
    Ok(())
}

/// BLMOVE source destination LEFT | RIGHT LEFT | RIGHT timeout
pub(super) fn blmove(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (from, to) = (end_named(args.get(3))?, end_named(args.get(4))?);
    if move_or_wait(cx, args, reply, 5, from, to)? {
        cx.log(&[b"LMOVE", args.get(1), args.get(2), args.get(3), args.get(4)]);
    }
    Ok(())
}

/// BRPOPLPUSH source destination timeout
pub(super) fn brpoplpush(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if move_or_wait(cx, args, reply, 3, End::Back, End::Front)? {
        cx.log(&[b"RPOPLPUSH", args.get(1), args.get(2)]);
    }
    Ok(())
}

/// Moves an element, or waits for one. Returns whether an element was moved.
fn move_or_wait(
    cx: &mut Exec,
    args: Args,
    reply: &mut Reply,
    timeout: usize,
    from: End,
    to: End,
) -> Result<bool, state::error::CommandError> {
    let until_ms = until_of_seconds(args.get(timeout), cx.now.unix_ms())?;
    let (source, destination) = (cx.key(args, 1), cx.key(args, 2));
    let moved = move_element(cx, &source, &destination, from, to, reply)?;
    match moved {
        true => {}
        // Other commands whose time is over answer with a null array.
        false if cx.session.in_exec => reply.null(),
        false => wait(cx, args, 1..2, until_ms),
    }
    Ok(moved)
}

fn wait(cx: &mut Exec, args: Args, keys: Range<usize>, until_ms: Option<u64>) {
    cx.wait(Wait {
        timeout: Timeout::beside_keys(keys.start, args.len()),
        keys: keys.map(|at| args.get(at).to_vec()).collect(),
        wants: ValueType::List,
        on_deletion: false,
        group: None,
        until_ms,
        retry_ms: None,
        replaced: Vec::new(),
    });
}
