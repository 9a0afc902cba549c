//! Brings shares, and the keys that their commands look at, into the cache before they are needed.
//!
//! A share was written on another processor, and with many cores it has only a few commands. If each share waited for its
//! own misses of the cache, these would take longer than the commands. So the keys of several shares are fetched together,
//! stage by stage.

use crate::message::divided::{Commands, Piece};
use engine::Found;
use keyspace::{Keyspace, Place};
use resp::{Arg, CommandFrame, Mark};
use smallvec::SmallVec;

/// Commands whose keys are brought into the cache together.
pub const TOGETHER: usize = 64;
const CACHE_LINE: usize = 64;
/// Bytes that are fetched of a list. The processor fetches the rest of a longer one by itself while it is read.
const START: usize = 16 * CACHE_LINE;
/// Bytes that are fetched behind the end of a list that grows.
const ROOM: usize = 8 * CACHE_LINE;
/// The arguments of a usual command, with its name.
const USUAL_ARGS: usize = 3;

/// Returns the address and the bytes of a list.
fn block<T>(list: &[T]) -> (*const u8, usize) {
    (list.as_ptr().cast(), size_of_val(list))
}

/// Prefetches the start of a block of memory.
fn start((address, bytes): (*const u8, usize)) {
    (0..bytes.min(START)).step_by(CACHE_LINE).for_each(|at| keyspace::prefetch(address.wrapping_add(at)));
}

/// Prefetches so many bytes behind a block of memory in order to write them. Another processor has read them last.
fn behind((address, used): (*const u8, usize), bytes: usize) {
    let room = used..used + bytes.min(ROOM);
    room.step_by(CACHE_LINE).for_each(|at| keyspace::prefetch_for_write(address.wrapping_add(at)));
}

/// Prefetches the memory into which about so many commands of so many bytes will be added to a share.
pub fn room_for_commands(share: &Commands, commands: usize, bytes: usize) {
    let [frames, args, text] = share.batch.blocks();
    behind(block(&share.pieces), commands * size_of::<Piece>());
    behind(frames, commands * size_of::<CommandFrame>());
    behind(args, commands * USUAL_ARGS * size_of::<Arg>());
    behind(text, bytes);
}

/// Prefetches the memory for the replies to those commands of a share whose keys have just been prefetched.
pub fn room_for_replies(share: &Commands) {
    let commands = share.prefetched - share.ends.len();
    behind(block(&share.ends), commands * size_of::<Mark>());
    behind(block(share.reply.as_bytes().unwrap_or_default()), commands * CACHE_LINE);
}

/// Prefetches the commands of a share that has come.
pub fn commands(share: &Commands) {
    start(block(&share.sections));
    start(block(&share.pieces));
    share.batch.blocks().into_iter().for_each(start);
}

/// Prefetches the replies of a share that has come back.
pub fn replies(share: &Commands) {
    start(block(&share.ends));
    start(block(share.reply.as_bytes().unwrap_or_default()));
}

/// Prefetches the keys of the next commands of these shares, from [`Commands::prefetched`] on.
pub fn keys<'a>(keyspace: &Keyspace, shares: impl Iterator<Item = &'a mut Commands>) {
    let mut places: SmallVec<(u16, Place), TOGETHER> = SmallVec::new();
    for share in shares.take(TOGETHER) {
        let (from, sections) = (share.prefetched, &share.sections);
        share.prefetched = share.pieces.len().min(from + TOGETHER - places.len());
        let mut next = sections.partition_point(|section| section.first <= from);
        for (at, piece) in share.pieces[..share.prefetched].iter().enumerate().skip(from) {
            next += usize::from(sections.get(next).is_some_and(|section| section.first == at));
            let (db, place) = (sections[next - 1].db(), piece.place());
            keyspace.prefetch_root(db, place);
            places.push((db, place));
        }
        if places.len() == TOGETHER {
            break;
        }
    }
    records(keyspace, places.iter().copied());
}

/// Prefetches the first key of each of these commands.
pub fn first_keys(keyspace: &Keyspace, db: u16, commands: &[Found]) {
    let places = commands.iter().filter_map(|found| Some((db, found.first?.1)));
    places.clone().for_each(|(db, place)| keyspace.prefetch_root(db, place));
    records(keyspace, places);
}

/// Prefetches the records at these places, whose tables have been prefetched.
#[inline]
fn records(keyspace: &Keyspace, places: impl Iterator<Item = (u16, Place)> + Clone) {
    places.clone().for_each(|(db, place)| keyspace.prefetch_entry(db, place));
    places.for_each(|(db, place)| keyspace.prefetch_record(db, place));
}
