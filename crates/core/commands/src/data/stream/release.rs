//! XNACK: a consumer gives pending entries back, so that any consumer can claim them at once.
//!
//! ```text
//!     XNACK key group SILENT | FAIL | FATAL IDS n id [id ...] [RETRYCOUNT count] [FORCE]
//! ```
//!
//! 1. A released entry belongs to the consumer [`RELEASED`], and was delivered at the time 0. It is logged as the XCLAIM that
//!    says so. On a replica without XNACK it is then idle for longer than any claim asks for.
//! 2. Such an XCLAIM releases the entry here, too.
//! 3. For an entry that is no longer in the stream it has no FORCE, because with FORCE it is what every server logs when it
//!    drops a pending entry. Other servers drop the entry in both cases.

use super::effects::Named;
use super::{Outcome, ids_of, write_id};
use crate::framework::{Event, Exec};
use datatypes::stream::{Claim, Delivery, MOST_DELIVERIES, RELEASED, Stream, StreamId};
use keyspace::Key;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// What becomes of the number of an entry's deliveries.
#[derive(Clone, Copy)]
enum Count {
    OneLess,
    Kept,
    Set(u64),
}

/// The entries to release, and how.
struct Request {
    count: Count,
    /// Whether entries of the stream that are not pending become so.
    force: bool,
    ids: Vec<StreamId>,
}

impl Request {
    fn read(args: Args) -> Result<Request, CommandError> {
        let mut count = match args.get(3).to_ascii_lowercase().as_slice() {
            b"silent" => Count::OneLess,
            b"fail" => Count::Kept,
            b"fatal" => Count::Set(MOST_DELIVERIES),
            _ => return Err(CommandError::unknown_nack_mode()),
        };
        let (mut force, mut ids, mut i) = (false, None, 4);
        while let Some(option) = args.try_get(i) {
            let is = |name: &str| option.eq_ignore_ascii_case(name.as_bytes());
            i += 1;
            match args.try_get(i).map(parse_integer) {
                _ if is("force") => force = true,
                Some(number) if is("ids") => {
                    let number = number.filter(|&number| number > 0);
                    let number = number.ok_or_else(CommandError::nack_count_not_positive)? as usize;
                    if number > args.len() - i - 1 {
                        return Err(CommandError::nack_count_too_high());
                    }
                    ids = Some(args.from(i + 1).iter().take(number));
                    i += 1 + number;
                }
                Some(number) if is("retrycount") => {
                    let number = u64::try_from(number.ok_or(CommandError::NotInteger)?);
                    count = Count::Set(number.map_err(|_| CommandError::retry_count_negative())?);
                    i += 1;
                }
                _ => return Err(CommandError::unknown_nack_option(option)),
            }
        }
        Ok(Request { count, force, ids: ids_of(ids.ok_or_else(CommandError::nack_ids_missing)?)? })
    }

    /// Releases the entries in a group that exists. Returns their ids.
    fn run(mut self, cx: &mut Exec, key: Key, group: &[u8]) -> Result<Vec<StreamId>, CommandError> {
        let mut edit = cx.keys.edit::<Stream>(&key)?;
        let stream = edit.quietly();
        self.ids.retain(|&id| {
            let pending = stream.group(group).and_then(|group| group.pending_one(id));
            let exists = stream.get(id).is_some();
            let forced = (self.force && exists).then_some(0);
            let Some(before) = pending.map(|pending| pending.delivery_count).or(forced) else {
                return false;
            };
            let delivery_count = match self.count {
                Count::OneLess => before.saturating_sub(1),
                Count::Kept => before,
                Count::Set(count) => count,
            };
            let mut state = stream.group_mut(group).expect("the caller has found it");
            state.release(id, delivery_count);
            let named = Named { key: key.bytes, group };
            if exists {
                let delivery = Delivery { id, consumer: RELEASED, delivery_time: 0, delivery_count };
                named.log_claim(cx.effects, &delivery, state.last_id());
            } else {
                named.log_released_without_entry(cx.effects, id, delivery_count);
            }
            true
        });
        if !self.ids.is_empty() {
            edit.wake_waiters();
        }
        drop(edit);
        cx.changed(key, Event::GROUP, self.ids.len() as u64);
        Ok(self.ids)
    }
}

/// XNACK. The reply is the number of released entries.
pub(super) fn xnack(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, group) = (cx.key(args, 1), args.get(2));
    if cx.keys.edit::<Stream>(&key)?.group(group).is_none() {
        return Err(CommandError::no_key_or_group(key.bytes, group));
    }
    let released = Request::read(args)?.run(cx, key, group)?;
    reply.integer(released.len() as i64);
    Ok(())
}

/// Returns the name of a consumer that is to get entries. Fails for [`RELEASED`], whose entries any other consumer would take.
pub(super) fn own_name(name: &[u8]) -> Result<&[u8], CommandError> {
    if name == RELEASED {
        return Err(CommandError::reserved_consumer());
    }
    Ok(name)
}

/// XCLAIM with JUSTID for the consumer [`RELEASED`] (rule 2). The group exists.
pub(super) fn claim(
    cx: &mut Exec,
    args: Args,
    ids: Vec<StreamId>,
    how: &Claim,
    reply: &mut Reply,
) -> Outcome {
    let request = Request { count: how.retry_count.map_or(Count::Kept, Count::Set), force: how.force, ids };
    let released = request.run(cx, cx.key(args, 1), args.get(2))?;
    reply.array(released.len());
    released.into_iter().for_each(|id| write_id(reply, id));
    Ok(())
}
