//! What blocks and standard collections really take of the process's allocator. Every count for `maxmemory` is made of these.
//!
//! ```text
//!     bytes asked for     1 .. 128          129 .. 16 KB                     .. 64 KB                            above
//!     bytes taken         steps of 16       four sizes in each doubling      the pages of 4 KB that they reach   as asked
//! ```
//!
//! 1. The allocator has sizes above 16 KB, too, but the pages at the end of such a block are never touched. Above 64 KB,
//!    the rest of the last page is too little to matter.
//! 2. A block that shrinks gets the size of its new length. The process's allocator sees to that (`runtime::memory`).

/// The allocator's sizes are multiples of a page from so many bytes on.
const PAGED: usize = 16 << 10;
/// Larger blocks count as they are.
const EXACT: usize = 64 << 10;
const PAGE: usize = 4 << 10;

/// A node at an end of a list or stream may have this part of its own bytes unused, and of those of its value.
pub(crate) const SPARE_PART: usize = 32;

/// The entries that a node of the standard B-tree has room for, and those that it keeps when they come in order.
const NODE_ROOM: usize = 11;
const NODE_KEPT: usize = 6;
/// The bytes of such a node beside its entries.
const NODE_HEAD: usize = 12;

/// Returns the bytes that a block of this size takes.
#[inline]
pub const fn allocated(bytes: usize) -> usize {
    let step = match bytes {
        ..=128 => 16,
        129..=PAGED => 1 << ((bytes - 1).ilog2() - 2),
        _ if bytes <= EXACT => PAGE,
        _ => 1,
    };
    (bytes + step - 1) & !(step - 1)
}

/// Returns the bytes that the block of a vector takes, without what its items point to.
#[inline]
pub fn of_vector<T>(vector: &Vec<T>) -> usize {
    allocated(vector.capacity() * size_of::<T>())
}

/// Returns a copy of a vector with the same capacity. So a sum of [`of_vector`] is true of the copies, too.
pub(crate) fn with_same_capacity<T: Clone>(vector: &Vec<T>) -> Vec<T> {
    let mut copy = Vec::with_capacity(vector.capacity());
    copy.extend_from_slice(vector);
    copy
}

/// Returns the capacity for a node of a list or stream that has to hold `wanted` bytes. It gets a little more, so that an added byte
/// costs moving few others. It is doubled if the value can afford so many `spare` bytes.
#[inline]
pub(crate) fn for_growth(wanted: usize, spare: usize) -> usize {
    match wanted.next_power_of_two() {
        doubled if doubled - wanted <= spare => doubled,
        _ => allocated(wanted + wanted / SPARE_PART),
    }
}

/// Returns the bytes that an `Arc<[u8]>` of this length takes.
#[inline]
pub const fn of_shared(len: usize) -> usize {
    allocated(2 * size_of::<usize>() + len)
}

/// Returns about how many bytes the nodes of a `BTreeMap<K, V>` with so many entries take. The first entry takes a whole node.
#[inline]
pub const fn of_tree<K, V>(len: usize) -> usize {
    let nodes = len.div_ceil(if len <= NODE_ROOM { NODE_ROOM } else { NODE_KEPT });
    nodes * allocated(NODE_HEAD + NODE_ROOM * (size_of::<K>() + size_of::<V>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_have_the_sizes_of_the_allocator() {
        let asked = [0, 1, 16, 17, 128, 129, 160, 161, 257, 640, 641, 1025, 16_384, 16_385, 70_000];
        let taken = [0, 16, 16, 32, 128, 160, 160, 192, 320, 640, 768, 1280, 16_384, 20_480, 70_000];
        assert_eq!(asked.map(allocated), taken);
        for bytes in 1..100_000 {
            assert!(allocated(bytes) >= bytes && allocated(bytes) * 4 <= bytes * 5 + 64);
        }
    }
}
