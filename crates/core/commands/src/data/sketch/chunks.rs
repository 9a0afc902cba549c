//! SCANDUMP and LOADCHUNK, for both kinds of filters. `sketches::chunks` has the format.

use super::Outcome;
use super::access::{change, integer_in, read_for_write, store, with_room};
use crate::framework::{Event, Exec};
use resp::{Args, Reply};
use sketches::chunks::{self, Chunked};
use state::error::CommandError;

fn iterator(args: Args) -> Result<u64, CommandError> {
    integer_in(args.get(2), ..).ok_or(CommandError::NotInteger)
}

/// Writes the next iterator and its chunk. Behind the last chunk, the iterator is 0 and `end` writes the rest.
pub(super) fn scandump<T: Chunked>(
    filter: Option<&T>,
    args: Args,
    reply: &mut Reply,
    end: fn(&mut Reply),
) -> Outcome {
    let iterator = iterator(args)?;
    let next = filter.and_then(|filter| chunks::next(filter, iterator));
    reply.array(2);
    reply.integer(next.as_ref().map_or(0, |&(iterator, _)| iterator as i64));
    match next {
        Some((_, chunk)) => reply.bulk_owned(chunk),
        None => end(reply),
    }
    Ok(())
}

/// Loads a chunk. The first one replaces the filter under the key.
pub(super) fn loadchunk<T: Chunked>(cx: &mut Exec, args: Args, reply: &mut Reply, event: Event) -> Outcome {
    let (key, iterator) = (cx.key(args, 1), iterator(args)?);
    let body = chunks::body::<T>(iterator, args.get(3))?;
    if iterator == chunks::FIRST {
        read_for_write::<T>(cx, &key)?;
        let filter = with_room(cx, |room| chunks::begin::<T>(body, room))?;
        store(cx, &key, filter);
    } else {
        let fill = |filter: &mut T| Ok(chunks::fill(filter, iterator, body).map(|()| true)?);
        change(cx, &key, fill)?.ok_or_else(CommandError::no_filter)?;
    }
    cx.changed(key, event, 1);
    reply.ok();
    Ok(())
}
