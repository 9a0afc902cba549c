//! Makes some slots of the target equal to a snapshot.
//!
//! ```text
//!     list the target's keys, and delete those that the source lacks --> write the snapshot's keys --> delete the others
//! ```
//!
//! The target is never emptied first. Before the snapshot has proved whole, a key is deleted only if the source says that it is gone.
//! So old keys make room for new ones, and a standby keeps the rest if the source dies meanwhile. Slots that become stale are left to
//! a sweep.

use super::census::Census;
use super::{Copier, dumps};
use crate::key_reader::{Found, KeyReader, Stop};
use crate::mirror::changes::{Feed, Room};
use crate::mirror::fault::{Fault, Step};
use crate::mirror::key::Key;
use crate::mirror::nodes::{Listing, Side};
use rdb::file::LeftOut;
use resp::Response;
use slot::SlotSet;

/// Bytes of the snapshot that one step reads.
const PIECE: usize = 256 << 10;

pub struct Load {
    slots: SlotSet,
    stage: Stage,
    census: Census,
}

enum Stage {
    Listing(Box<Listing>),
    /// A survey of the target has to show which slots have moved during the listing.
    Listed,
    Writing(Box<KeyReader>),
    Deleting,
    Done,
}

impl Load {
    pub fn begin(slots: &SlotSet, copier: &mut Copier) -> Load {
        copier.tracker.handle_snapshot(slots);
        let stage = Stage::Listing(Box::new(Listing::new(&copier.target, slots)));
        Load { slots: slots.clone(), stage, census: Census::default() }
    }

    pub fn is_done(&self) -> bool {
        matches!(self.stage, Stage::Done)
    }

    /// Takes a survey of the target. Returns the slots whose keys were being listed since the survey before.
    pub fn handle_survey(&mut self) -> Option<&SlotSet> {
        match self.stage {
            Stage::Listing(_) => {}
            // The data of a search module is left out. Its indexes are made from their definitions.
            Stage::Listed => {
                self.stage = Stage::Writing(Box::new(KeyReader::new().leave_out(LeftOut::default())))
            }
            _ => return None,
        }
        Some(&self.slots)
    }

    /// Does some work. Returns whether there was any.
    pub fn step(&mut self, feed: &Feed, source: &mut Side, copier: &mut Copier, room: &Room) -> Step<bool> {
        self.slots.difference_with(copier.tracker.stale());
        let Load { slots, stage, census } = self;
        match stage {
            Stage::Listing(listing) => match listing.next_page(&mut copier.target)? {
                Some(mut keys) => {
                    keys.retain(|key| slots.contains(key.slot()));
                    keys.iter().try_for_each(|key| census.add_of_target(key, room))?;
                    delete_gone(&keys, source, copier)?
                }
                None => *stage = Stage::Listed,
            },
            Stage::Writing(reader) => {
                let (mut piece, mut received) = (Vec::new(), feed.received());
                match (received.snapshot.take(PIECE, &mut piece)?, received.has_whole_snapshot) {
                    (0, true) => return Err(Fault::Fatal("The source's snapshot has no end.".into())),
                    (0, false) => return Ok(false),
                    _ => drop(received),
                }
                if write(reader, &piece, slots, census, copier)? {
                    // The reader leaves out the slots that were still arriving at the source.
                    let mut skipped = reader.importing().clone();
                    skipped.intersect_with(slots);
                    copier.tracker.doubt_slots(&skipped);
                    copier.prepare_deletions();
                    *stage = Stage::Deleting;
                }
            }
            Stage::Deleting => {
                if census.step(|key| if slots.contains(key.slot()) { copier.delete(key) } else { Ok(()) })? {
                    *stage = Stage::Done;
                }
            }
            Stage::Listed | Stage::Done => return Ok(false),
        }
        copier.flush().map(|()| true)
    }
}

/// Deletes those keys of the target that the source says it does not have. If the snapshot has one, the stream deletes it again.
fn delete_gone(keys: &[Key], source: &mut Side, copier: &mut Copier) -> Step {
    if !keys.is_empty() {
        copier.crowding.handle_old_keys();
    }
    let mut missing = Vec::new();
    dumps::ask_each(source, keys, &[b"EXISTS"], |index, reply| {
        missing.extend((reply == Response::Integer(0)).then(|| keys[index].clone()))
    });
    if !missing.is_empty() {
        copier.prepare_deletions();
    }
    // A dump also shows that the node has not become a replica of an empty one.
    for (dump, key) in dumps::read(source, &missing).into_iter().zip(missing) {
        if dump.is_ok_and(|dump| dump.value.is_none()) {
            copier.delete(key)?;
        }
    }
    Ok(())
}

/// Writes the keys that end in a piece of the snapshot. Returns whether the snapshot has ended.
fn write(
    reader: &mut KeyReader,
    piece: &[u8],
    slots: &SlotSet,
    census: &mut Census,
    copier: &mut Copier,
) -> Step<bool> {
    let mut has_ended = false;
    let read = reader.handle_bytes(piece, &mut |found| {
        match found {
            Found::Key(entry) if !copier.target.takes(entry.database, entry.key) => copier.handled += 1,
            Found::Key(entry) if slots.contains(slot::slot_of(entry.key)) => {
                census.add_of_snapshot(entry.database, entry.key).map_err(Fault::from)?;
                copier.write(entry)?;
            }
            Found::DamagedKey { database, key, reason } if copier.target.takes(database, key) => {
                return Err(format!("Cannot carry {}: {reason}.", Key::new(database, key)).into());
            }
            Found::End => has_ended = true,
            _ => {}
        }
        Ok(())
    });
    // Only the first keys of unknown types have names, so the filter can excuse no more than these.
    let lacking = reader.left_out().and_then(|left_out| {
        let (first, has_more) = (left_out.first(), left_out.keys() > left_out.first().len() as u64);
        let taken = first.iter().find(|one| copier.target.takes(one.database, one.key.as_bytes()));
        if taken.is_none() && has_more { Some(Err(first.len())) } else { taken.map(Ok) }
    });
    Err(Fault::Fatal(match (lacking, read) {
        (None, Ok(())) => return Ok(has_ended),
        (Some(Err(named)), _) => format!(
            "The snapshot has more than {named} keys of types that Ringslot lacks. If the filters leave all of them out, add --scan."
        ),
        (Some(Ok(one)), _) => {
            format!("Cannot carry {}: it {}.", Key::new(one.database, one.key.as_bytes()), one.lack)
        }
        (None, Err(Stop::Failed(error))) => error.to_string(),
        (None, Err(Stop::Damaged(reason))) => match reader.refused_key() {
            Some((database, name)) => format!("Cannot carry {}: {reason}.", Key::new(database, name)),
            None => format!("The source's snapshot cannot be read: {reason}."),
        },
    }))
}
