//! ZRANDMEMBER: members chosen at random.
//!
//! With a positive count, the members differ and their order has no meaning, except that a count of all members or
//! more gives them from the highest to the lowest, as in Redis. With a negative count, members are drawn one by
//! one and may repeat.

use super::{Outcome, begin, write_element, write_member};
use crate::framework::Exec;
use crate::framework::limits::longest_reply;
use datatypes::sorted_set::SortedSetRef;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// `ZRANDMEMBER key [count [WITHSCORES]]`. A positive count asks for different members, a negative one for so many
/// draws.
pub(super) fn zrandmember(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let Some(text) = args.try_get(2) else {
        match cx.keys.read::<SortedSetRef>(&key)?.and_then(|set| set.random(cx.random)) {
            Some((member, _)) => write_member(reply, member),
            None => reply.null(),
        }
        return Ok(());
    };
    let count = parse_integer(text).ok_or(CommandError::NotInteger)?;
    if count == i64::MIN {
        return Err(CommandError::not_between(-i64::MAX, i64::MAX));
    }
    let with_scores = args.len() == 4 && args.get(3).eq_ignore_ascii_case(b"withscores");
    if args.len() > 3 && !with_scores {
        return Err(CommandError::Syntax);
    }
    if with_scores && count.abs() > i64::MAX / 2 {
        return Err(CommandError::count_out_of_range());
    }
    let Some(set) = cx.keys.read::<SortedSetRef>(&key)? else {
        reply.array(0);
        return Ok(());
    };
    let wanted = count.unsigned_abs() as usize;
    if count < 0 {
        begin(reply, wanted, with_scores);
        let longest = longest_reply(cx.config, cx.facts, reply, wanted)?;
        for _ in 0..wanted {
            if reply.len() >= longest {
                break;
            }
            write_element(reply, set.random(cx.random).expect("no set under a key is empty"), with_scores);
        }
    } else if wanted >= set.len() {
        begin(reply, set.len(), with_scores);
        set.iter().rev().for_each(|element| write_element(reply, element, with_scores));
    } else {
        begin(reply, wanted, with_scores);
        set.sample(wanted, cx.random, &mut |member, score| {
            write_element(reply, (member, score), with_scores)
        });
    }
    Ok(())
}
