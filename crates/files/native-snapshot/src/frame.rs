//! Frames: the pieces of a file. This file knows their heads and checksums, and not what the contents mean.
//!
//! ```text
//!     head  |  slots 2*n  |  checksum 4 of head and slots  |  contents
//! ```

use crate::Corrupt;
use crate::v1::{ArchivedContents, ArchivedHead, Contents, Head};
use rkyv::api::high::{HighSerializer, HighValidator, to_bytes_in};
use rkyv::bytecheck::CheckBytes;
use rkyv::rancor::Failure;
use rkyv::ser::allocator::ArenaHandle;
use rkyv::{Portable, Serialize};
use slot::{SLOTS, Slot};

/// The length of a head.
const HEAD: usize = size_of::<ArchivedHead>();
/// The length of a checksum.
const CHECKSUM: usize = 4;

/// A whole frame whose head is checked. Its contents are not read yet.
#[derive(Clone, Copy)]
pub struct Frame<'a> {
    bytes: &'a [u8],
    head: &'a ArchivedHead,
    slots: &'a [u8],
    contents: &'a [u8],
}

/// The result of looking for a frame at the front of some bytes.
pub(crate) enum Split<'a> {
    /// The frame, and the bytes after it.
    Whole(Frame<'a>, &'a [u8]),
    /// More bytes are needed.
    Cut {
        /// Whether the head is there and right.
        has_head: bool,
    },
}

impl<'a> Frame<'a> {
    /// Takes the first frame off the front of `bytes`. Fails if its head is wrong.
    pub(crate) fn split(bytes: &'a [u8]) -> Result<Split<'a>, Corrupt> {
        let cut = Ok(Split::Cut { has_head: false });
        let Some((head, rest)) = bytes.split_at_checked(HEAD) else { return cut };
        let head = access::<ArchivedHead>(head)?;
        let slots = usize::from(head.slots.to_native());
        if slots > usize::from(SLOTS) {
            return Err(Corrupt::Frame);
        }
        let Some((slots, rest)) = rest.split_at_checked(2 * slots) else { return cut };
        let Some((checksum, rest)) = rest.split_at_checked(CHECKSUM) else { return cut };
        if crc32c::crc32c(&bytes[..HEAD + slots.len()]).to_le_bytes() != checksum {
            return Err(Corrupt::Checksum);
        }
        let length = usize::try_from(head.length.to_native()).map_err(|_| Corrupt::Frame)?;
        let Some((contents, rest)) = rest.split_at_checked(length) else {
            return Ok(Split::Cut { has_head: true });
        };
        let frame = Frame { bytes: &bytes[..bytes.len() - rest.len()], head, slots, contents };
        if !frame.slot_numbers().is_sorted_by(|a, b| a < b) || frame.slot_numbers().any(|slot| slot >= SLOTS)
        {
            return Err(Corrupt::Frame);
        }
        Ok(Split::Whole(frame, rest))
    }

    /// Returns the bytes of the whole frame, for [`EntryReader::feed`](crate::EntryReader::feed).
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Returns the slots in which the keys of the frame lie, in order.
    pub fn slots(&self) -> impl Iterator<Item = Slot> + use<'a> {
        self.slot_numbers().filter_map(Slot::new)
    }

    /// Returns whether the frame may have keys of this slot.
    pub(crate) fn has_slot(&self, slot: Slot) -> bool {
        let slots = self.slots.as_chunks().0;
        slots.binary_search_by_key(&slot.get(), |bytes| u16::from_le_bytes(*bytes)).is_ok()
    }

    /// Returns the cores that need the frame: the homes of its slots, in order.
    pub fn homes(&self, cores: u8) -> impl Iterator<Item = u8> + use<> {
        let mut needs = [false; u8::MAX as usize];
        self.slots().for_each(|slot| needs[usize::from(slot::home_of(slot, cores))] = true);
        (0..cores).filter(move |&core| needs[usize::from(core)])
    }

    /// Returns the number of keys that begin in the frame.
    pub fn keys(&self) -> u32 {
        self.head.keys.to_native()
    }

    /// Returns the type of the contents.
    pub(crate) fn contents(&self) -> ArchivedContents {
        self.head.contents
    }

    /// Returns the contents after a complete check. Fails if they are of another type.
    pub(crate) fn open<T>(&self, contents: ArchivedContents) -> Result<&'a T, Corrupt>
    where
        T: Portable + for<'b> CheckBytes<HighValidator<'b, Failure>>,
    {
        if self.contents() != contents {
            return Err(Corrupt::Frame);
        }
        if crc32c::crc32c(self.contents) != self.head.checksum.to_native() {
            return Err(Corrupt::Checksum);
        }
        access(self.contents)
    }

    fn slot_numbers(&self) -> impl Iterator<Item = u16> + use<'a> {
        self.slots.as_chunks().0.iter().map(|bytes| u16::from_le_bytes(*bytes))
    }
}

/// Returns bytes as an archived type, after a check.
fn access<T>(bytes: &[u8]) -> Result<&T, Corrupt>
where
    T: Portable + for<'b> CheckBytes<HighValidator<'b, Failure>>,
{
    rkyv::access::<T, Failure>(bytes).map_err(|_| Corrupt::Frame)
}

/// Appends a frame with these contents. `slots` are in order.
pub(crate) fn write<T>(contents: Contents, slots: &[Slot], keys: u32, archived: &T, into: &mut Vec<u8>)
where
    T: for<'a, 'b> Serialize<HighSerializer<&'b mut Vec<u8>, ArenaHandle<'a>, Failure>>,
{
    let start = into.len();
    let before = HEAD + 2 * slots.len() + CHECKSUM;
    into.resize(start + before, 0);
    archive(archived, into);
    let (front, written) = into[start..].split_at_mut(before);
    let head = Head {
        contents,
        slots: slots.len() as u16,
        keys,
        length: written.len() as u64,
        checksum: crc32c::crc32c(written),
    };
    let mut bytes = Vec::with_capacity(before);
    archive(&head, &mut bytes);
    slots.iter().for_each(|slot| bytes.extend_from_slice(&slot.get().to_le_bytes()));
    bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
    front.copy_from_slice(&bytes);
}

/// Appends an archived value.
fn archive<T>(value: &T, into: &mut Vec<u8>)
where
    T: for<'a, 'b> Serialize<HighSerializer<&'b mut Vec<u8>, ArenaHandle<'a>, Failure>>,
{
    to_bytes_in::<_, Failure>(value, into).expect("a vector takes all bytes, and no type here can fail");
}
