//! Changing a listpack: every change replaces a piece of it by one new element or by nothing.
//!
//! 1. After every function of this file, the length and count in the header, the end byte and all backlens are
//!    right.
//! 2. The `Vec` grows as any `Vec` does and is never shrunk: only its owner knows whether the memory will be used
//!    again.
//! 3. A listpack may begin at an offset of its memory (`from`). Then its first element can be added and removed
//!    without moving the others, as the last one can. Only functions with a `from` know of such an offset.

use super::{
    COUNT_UNKNOWN, EMPTY_BYTES, END, HEADER, Listpack, MOST_BYTES, ONE_BYTE_BACKLEN, Pos, TAG_INT_16,
    TAG_INT_24, TAG_INT_32, TAG_INT_64, TAG_STRING_LONG, after, backlen_bytes, encode_backlen, stored_count,
};
use crate::integer::parse_i64;

/// Makes a listpack without elements.
pub fn create() -> Vec<u8> {
    vec![EMPTY_BYTES as u8, 0, 0, 0, 0, 0, END]
}

/// Returns whether elements of `more` bytes may still be added.
pub fn safe_to_add(listpack: &[u8], more: usize) -> bool {
    listpack.len().checked_add(more).is_some_and(|sum| sum <= MOST_BYTES)
}

/// Returns how many bytes this string takes as an element.
pub fn entry_size(bytes: &[u8]) -> usize {
    Encoded::of(bytes).entry_size()
}

/// Adds an element at the end.
pub fn push_back(listpack: &mut Vec<u8>, bytes: &[u8]) {
    push_back_from(listpack, 0, &Encoded::of(bytes));
}

/// Adds an integer at the end.
pub fn push_back_int(listpack: &mut Vec<u8>, number: i64) {
    push_back_from(listpack, 0, &Encoded::of_int(number));
}

/// Adds an element at the beginning.
pub fn push_front(listpack: &mut Vec<u8>, bytes: &[u8]) {
    insert_before(listpack, Pos(HEADER), bytes);
}

/// Inserts an element before the one at `pos`. Returns the place of the new one.
pub fn insert_before(listpack: &mut Vec<u8>, pos: Pos, bytes: &[u8]) -> Pos {
    put(listpack, pos.0, 0, &Encoded::of(bytes));
    add_to_count(listpack, 1);
    pos
}

/// Inserts an element behind the one at `pos`. Returns the place of the new one.
pub fn insert_after(listpack: &mut Vec<u8>, pos: Pos, bytes: &[u8]) -> Pos {
    let at = Pos(after(listpack, pos.0));
    insert_before(listpack, at, bytes)
}

/// Replaces the element at `pos`. Returns the place of the new one.
pub fn replace(listpack: &mut Vec<u8>, pos: Pos, bytes: &[u8]) -> Pos {
    let replaced = after(listpack, pos.0) - pos.0;
    put(listpack, pos.0, replaced, &Encoded::of(bytes));
    pos
}

/// Replaces the element at `pos` by an integer. Returns the place of the new one.
pub fn replace_int(listpack: &mut Vec<u8>, pos: Pos, number: i64) -> Pos {
    let replaced = after(listpack, pos.0) - pos.0;
    put(listpack, pos.0, replaced, &Encoded::of_int(number));
    pos
}

/// Removes the element at `pos`. Returns the place of the next one.
pub fn remove(listpack: &mut Vec<u8>, pos: Pos) -> Option<Pos> {
    let end = after(listpack, pos.0);
    cut(listpack, pos.0, end, 1);
    (pos.0 < listpack.len() - 1).then_some(pos)
}

/// Removes `count` elements, or as many as there are, from an index on. A negative index counts from the end. Does
/// nothing if there is no element at the index.
pub fn remove_range(listpack: &mut Vec<u8>, from_index: isize, count: usize) {
    let Some(from) = Listpack::new(listpack).at(from_index) else { return };
    let last = listpack.len() - 1;
    let (mut end, mut removed) = (from.0, 0);
    while removed < count && end < last {
        end = after(listpack, end);
        removed += 1;
    }
    cut(listpack, from.0, end, removed);
}

/// Removes the elements at these places, in one pass. The places must be in ascending order.
pub fn remove_all(listpack: &mut Vec<u8>, places: &[Pos]) {
    let Some(first) = places.first() else { return };
    let mut kept = first.0;
    for (index, pos) in places.iter().enumerate() {
        let from = after(listpack, pos.0);
        let to = places.get(index + 1).map_or(listpack.len() - 1, |next| next.0);
        assert!(from <= to, "places in disorder");
        listpack.copy_within(from..to, kept);
        kept += to - from;
    }
    let end = listpack.len() - 1;
    cut(listpack, kept, end, places.len());
}

/// Adds all elements of another listpack at the end.
pub fn append(listpack: &mut Vec<u8>, other: Listpack<'_>) {
    listpack.pop();
    listpack.extend_from_slice(&other.bytes()[HEADER..]);
    set_total(listpack);
    match stored_count(other.bytes()) {
        COUNT_UNKNOWN => set_count(listpack, usize::MAX),
        count => add_to_count(listpack, usize::from(count)),
    }
}

/// Removes the elements from `pos` on, of which there are `count`, and returns them as a listpack.
pub fn split_off(listpack: &mut Vec<u8>, pos: Pos, count: usize) -> Vec<u8> {
    let mut tail = Vec::with_capacity(HEADER + listpack.len() - pos.0);
    tail.extend_from_slice(&[0; HEADER]);
    tail.extend_from_slice(&listpack[pos.0..]);
    set_total(&mut tail);
    set_count(&mut tail, count);
    let end = listpack.len() - 1;
    cut(listpack, pos.0, end, count);
    tail
}

/// The bytes of an element without its backlen: those before the text (all bytes of an integer), and those of a
/// string.
pub(crate) struct Encoded<'a> {
    head: [u8; 9],
    head_bytes: u8,
    body: &'a [u8],
}

impl<'a> Encoded<'a> {
    #[inline]
    pub(crate) fn of(bytes: &'a [u8]) -> Encoded<'a> {
        if let Some(number) = parse_i64(bytes) {
            return Encoded::of_int(number);
        }
        let mut head = [0; 9];
        let head_bytes = match bytes.len() {
            length @ 0..=63 => {
                head[0] = 0x80 | length as u8;
                1
            }
            length @ 64..=4095 => {
                store(&mut head, 0, (0xE000 | length as u16).to_be_bytes());
                2
            }
            length => {
                let length = u32::try_from(length).expect("no element is longer than a listpack may be");
                head[0] = TAG_STRING_LONG;
                store(&mut head, 1, length.to_le_bytes());
                5
            }
        };
        Encoded { head, head_bytes, body: bytes }
    }

    #[inline]
    fn of_int(number: i64) -> Encoded<'a> {
        let mut head = [0; 9];
        let (tag, value_bytes) = match number {
            0..=127 => {
                head[0] = number as u8;
                return Encoded { head, head_bytes: 1, body: &[] };
            }
            -4096..=4095 => {
                store(&mut head, 0, (0xC000 | (number as u16 & 0x1FFF)).to_be_bytes());
                return Encoded { head, head_bytes: 2, body: &[] };
            }
            -0x8000..=0x7FFF => (TAG_INT_16, 2),
            -0x80_0000..=0x7F_FFFF => (TAG_INT_24, 3),
            -0x8000_0000..=0x7FFF_FFFF => (TAG_INT_32, 4),
            _ => (TAG_INT_64, 8),
        };
        head[0] = tag;
        // The bytes behind those of the value are not used.
        store(&mut head, 1, number.to_le_bytes());
        Encoded { head, head_bytes: 1 + value_bytes as u8, body: &[] }
    }

    #[inline]
    fn head(&self) -> &[u8] {
        &self.head[..usize::from(self.head_bytes)]
    }

    #[inline]
    fn size(&self) -> usize {
        usize::from(self.head_bytes) + self.body.len()
    }

    /// Returns how many bytes the element takes.
    #[inline]
    pub(crate) fn entry_size(&self) -> usize {
        self.size() + backlen_bytes(self.size())
    }
}

/// Adds an element at the end of the listpack that begins at `from`.
#[inline]
pub(crate) fn push_back_from(memory: &mut Vec<u8>, from: usize, element: &Encoded<'_>) {
    memory.reserve(element.entry_size());
    memory.pop();
    // Most elements have a head of one or two bytes. Writing these is a store, while copying a slice is a call.
    match element.head() {
        [one] => memory.push(*one),
        [one, two] => memory.extend_from_slice(&[*one, *two]),
        head => memory.extend_from_slice(head),
    }
    memory.extend_from_slice(element.body);
    match element.size() {
        size @ 0..ONE_BYTE_BACKLEN => memory.extend_from_slice(&[size as u8, END]),
        size => {
            let (backlen, backlen_bytes) = encode_backlen(size);
            memory.extend_from_slice(&backlen[..backlen_bytes]);
            memory.push(END);
        }
    }
    set_total(&mut memory[from..]);
    add_to_count(&mut memory[from..], 1);
}

/// Adds an element at the beginning of the listpack that begins at `from`. There must be room before it. Returns the
/// offset at which the listpack begins after that.
#[inline]
pub(crate) fn push_front_from(memory: &mut [u8], from: usize, element: &Encoded<'_>) -> usize {
    let start = from - element.entry_size();
    memory.copy_within(from..from + HEADER, start);
    write(&mut memory[start + HEADER..from + HEADER], element);
    set_total(&mut memory[start..]);
    add_to_count(&mut memory[start..], 1);
    start
}

/// Removes the last element, which is at `last`, of the listpack that begins at `from`.
#[inline]
pub(crate) fn pop_back_from(memory: &mut Vec<u8>, from: usize, last: Pos) {
    let end = from + last.0;
    memory[end] = END;
    memory.truncate(end + 1);
    set_total(&mut memory[from..]);
    take_from_count(&mut memory[from..], 1);
}

/// Removes the first element of the listpack that begins at `from`. Returns the offset at which the listpack begins
/// after that.
#[inline]
pub(crate) fn pop_front_from(memory: &mut [u8], from: usize) -> usize {
    let start = from + after(&memory[from..], HEADER) - HEADER;
    memory.copy_within(from..from + HEADER, start);
    set_total(&mut memory[start..]);
    take_from_count(&mut memory[start..], 1);
    start
}

/// Writes an element at `at` in place of the `replaced` bytes there.
fn put(listpack: &mut Vec<u8>, at: usize, replaced: usize, element: &Encoded<'_>) {
    let needed = element.entry_size();
    let old_bytes = listpack.len();
    if needed > replaced {
        listpack.resize(old_bytes + needed - replaced, 0);
    }
    listpack.copy_within(at + replaced..old_bytes, at + needed);
    listpack.truncate(old_bytes + needed - replaced);
    write(&mut listpack[at..at + needed], element);
    set_total(listpack);
}

/// Writes an element into as many bytes as it takes.
#[inline]
fn write(to: &mut [u8], element: &Encoded<'_>) {
    let (head, rest) = to.split_at_mut(element.head().len());
    let (body, end) = rest.split_at_mut(element.body.len());
    copy_few(head, element.head());
    body.copy_from_slice(element.body);
    match end {
        [only] => *only = element.size() as u8,
        end => end.copy_from_slice(&encode_backlen(element.size()).0[..end.len()]),
    }
}

/// Copies a few bytes. There are mostly one or two, which are copied without a call.
#[inline]
fn copy_few(to: &mut [u8], from: &[u8]) {
    match (&mut *to, from) {
        ([to], [from]) => *to = *from,
        ([to, to_next], [from, next]) => (*to, *to_next) = (*from, *next),
        _ => to.copy_from_slice(from),
    }
}

/// Removes the bytes from `from` to `to`, which hold so many elements.
fn cut(listpack: &mut Vec<u8>, from: usize, to: usize, elements: usize) {
    listpack.copy_within(to.., from);
    listpack.truncate(listpack.len() - (to - from));
    set_total(listpack);
    take_from_count(listpack, elements);
}

/// Writes a few bytes with a store, while copying a slice would be a call.
#[inline(always)]
fn store<const N: usize>(to: &mut [u8], at: usize, bytes: [u8; N]) {
    *to[at..].first_chunk_mut().expect("there is room for them") = bytes;
}

#[inline]
fn set_total(listpack: &mut [u8]) {
    let total = u32::try_from(listpack.len()).expect("who adds to a listpack keeps it below 1 GiB");
    store(listpack, 0, total.to_le_bytes());
}

#[inline]
fn add_to_count(listpack: &mut [u8], more: usize) {
    match stored_count(listpack) {
        COUNT_UNKNOWN => (),
        count => set_count(listpack, usize::from(count) + more),
    }
}

#[inline]
fn take_from_count(listpack: &mut [u8], fewer: usize) {
    match stored_count(listpack) {
        COUNT_UNKNOWN => (),
        count => set_count(listpack, usize::from(count) - fewer),
    }
}

#[inline]
fn set_count(listpack: &mut [u8], count: usize) {
    let count = count.min(usize::from(COUNT_UNKNOWN)) as u16;
    store(listpack, 4, count.to_le_bytes());
}
