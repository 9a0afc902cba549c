//! Brings shares, and the keys that their commands look at, into the cache before they are needed.
//!
//! A share was written on another processor, and with many cores it has only a few commands. If each share waited for its
//! own misses of the cache, these would take longer than the commands. So the keys of several shares are fetched together,
//! stage by stage.

use crate::share::Commands;
use keyspace::{Keyspace, Place};
use smallvec::SmallVec;

/// Commands whose keys are brought into the cache together.
const TOGETHER: usize = 64;
const CACHE_LINE: usize = 64;
/// Bytes that are fetched of a list. The processor fetches the rest of a longer one by itself while it is read.
const START: usize = 16 * CACHE_LINE;

fn start_of<T>(list: &[T]) {
    start(list.as_ptr().cast(), size_of_val(list));
}

fn start(address: *const u8, bytes: usize) {
    (0..bytes.min(START)).step_by(CACHE_LINE).for_each(|at| keyspace::prefetch(address.wrapping_add(at)));
}

/// Prefetches the commands of a share that has come.
pub fn commands(share: &Commands) {
    start_of(&share.sections);
    start_of(&share.pieces);
    share.batch.blocks().into_iter().for_each(|(address, bytes)| start(address, bytes));
}

/// Prefetches the replies of a share that has come back.
pub fn replies(share: &Commands) {
    start_of(&share.ends);
    start_of(share.reply.as_bytes().unwrap_or_default());
}

/// Prefetches the keys of the next commands of these shares, from [`Commands::prefetched`] on.
pub fn keys<'a>(keyspace: &Keyspace, shares: impl Iterator<Item = &'a mut Commands>) {
    let mut places: SmallVec<[(u16, Place); TOGETHER]> = SmallVec::new();
    for share in shares.take(TOGETHER) {
        let (from, sections) = (share.prefetched, &share.sections);
        share.prefetched = share.pieces.len().min(from + TOGETHER - places.len());
        let mut next = sections.partition_point(|section| section.first <= from);
        for at in from..share.prefetched {
            next += usize::from(sections.get(next).is_some_and(|section| section.first == at));
            let (db, place) = (sections[next - 1].db(), share.pieces[at].place());
            keyspace.prefetch_root(db, place);
            places.push((db, place));
        }
        if places.len() == TOGETHER {
            break;
        }
    }
    places.iter().for_each(|&(db, place)| keyspace.prefetch_entry(db, place));
    places.iter().for_each(|&(db, place)| keyspace.prefetch_record(db, place));
}
