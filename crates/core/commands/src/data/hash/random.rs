//! HRANDFIELD: fields chosen at random.
//!
//! Each choice has the same probability. With a positive count, the fields differ and their order has no meaning.
//! With a negative count, fields are drawn one by one and may repeat. Together with their values they are pairs in
//! RESP3, and a flat array in RESP2.

use super::{Outcome, field_time, write_item};
use crate::framework::Exec;
use crate::framework::limits::longest_reply;
use datatypes::hash::HashRef;
use datatypes::listpack::Item;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// `HRANDFIELD key [count [WITHVALUES]]`. A positive count asks for different fields, a negative one for so many
/// draws.
pub(super) fn hrandfield(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now) = (cx.key(args, 1), field_time(cx));
    let Some(text) = args.try_get(2) else {
        match cx.keys.read::<HashRef>(&key)?.and_then(|hash| hash.random(now, cx.random)) {
            Some((field, _)) => write_item(reply, field),
            None => reply.null(),
        }
        return Ok(());
    };
    let count = parse_integer(text).ok_or(CommandError::NotInteger)?;
    if count == i64::MIN {
        return Err(CommandError::not_between(-i64::MAX, i64::MAX));
    }
    let values = match args.len() {
        3 => false,
        4 if args.get(3).eq_ignore_ascii_case(b"withvalues") => true,
        _ => return Err(CommandError::Syntax),
    };
    if values && count.unsigned_abs() > i64::MAX as u64 / 2 {
        return Err(CommandError::count_out_of_range());
    }
    let Some(hash) = cx.keys.read::<HashRef>(&key)? else {
        reply.array(0);
        return Ok(());
    };
    let wanted = count.unsigned_abs() as usize;
    if count < 0 {
        let Some(draws) = hash.draws(wanted, now) else {
            reply.array(0);
            return Ok(());
        };
        begin(reply, wanted, values);
        let longest = longest_reply(cx.config, cx.facts, reply, wanted)?;
        for _ in 0..wanted {
            if reply.len() >= longest {
                break;
            }
            write_pair(reply, draws.next(cx.random), values);
        }
        return Ok(());
    }
    begin(reply, hash.live_len(wanted, now), values);
    hash.sample(wanted, now, cx.random, &mut |field, value| write_pair(reply, (field, value), values));
    Ok(())
}

fn begin(reply: &mut Reply, fields: usize, values: bool) {
    let flat = values && !reply.is_resp3();
    reply.array(if flat { fields * 2 } else { fields });
}

fn write_pair(reply: &mut Reply, (field, value): (Item, Item), values: bool) {
    if values && reply.is_resp3() {
        reply.array(2);
    }
    write_item(reply, field);
    if values {
        write_item(reply, value);
    }
}
