//! The form of a small document, and the cursor that moves through text.
//!
//! ```text
//!     normalized text | group | group | .. | number of groups (1 byte)
//!     group: start (2 bytes) | end (2) | items (1) | names (8)
//! ```
//!
//! A group is a row of neighbours in one array or object that a search can pass without reading them. `names` has a bit for
//! each of their names.
//!
//! 1. Groups are ordered by their start. A text below [`INDEXED_FROM`] has none.
//! 2. Groups only save time: any of them may be missing.
//! 3. An item of [`GROUP_BYTES`] or more gets a group of its own, which tells where it ends.

use crate::text::{self, has_name, string_end, value_end};
use datatypes::extension::Extension;
use smallvec::SmallVec;
use std::ops::Range;

/// The most bytes of text in this form. The rest of a record is for groups.
pub const TEXT_MAX: usize = Extension::COMPACT_MAX - (1 << 10);
const INDEXED_FROM: usize = 1 << 10;
const GROUP_BYTES: usize = 256;
const ENTRY: usize = 13;
const GROUPS_MAX: usize = (Extension::COMPACT_MAX - TEXT_MAX - 1) / ENTRY;

#[derive(Clone, Copy, Default)]
struct Group {
    start: usize,
    end: usize,
    items: usize,
    names: u64,
}

impl Group {
    fn start_of(entry: &[u8; ENTRY]) -> usize {
        u16::from_le_bytes([entry[0], entry[1]]).into()
    }

    fn decode(entry: &[u8; ENTRY]) -> Group {
        let [_, _, low, high, items, names @ ..] = *entry;
        let end = u16::from_le_bytes([low, high]).into();
        Group { start: Group::start_of(entry), end, items: items.into(), names: u64::from_le_bytes(names) }
    }

    fn encode(self) -> [u8; ENTRY] {
        let mut entry = [0; ENTRY];
        entry[..2].copy_from_slice(&(self.start as u16).to_le_bytes());
        entry[2..4].copy_from_slice(&(self.end as u16).to_le_bytes());
        entry[4] = self.items as u8;
        entry[5..].copy_from_slice(&self.names.to_le_bytes());
        entry
    }
}

fn name_bit(name: &[u8]) -> u64 {
    1 << (datatypes::dict::keyed_hash(0, name) & 63)
}

/// The groups that may lie in a part of a text, and the offset of that part.
#[derive(Clone, Copy, Default)]
pub struct Groups<'a> {
    entries: &'a [[u8; ENTRY]],
    offset: usize,
}

/// Returns the text and the groups of a record.
pub fn open(record: &[u8]) -> (&[u8], Groups<'_>) {
    let (&count, rest) = record.split_last().expect("a record ends with the number of its groups");
    let (text, entries) = rest.split_at(rest.len() - usize::from(count) * ENTRY);
    (text, Groups { entries: entries.as_chunks().0, offset: 0 })
}

/// Returns the bytes that the record of a text takes, at most.
pub fn record_bytes(text_bytes: usize) -> usize {
    text_bytes + 1 + if text_bytes < INDEXED_FROM { 0 } else { GROUPS_MAX * ENTRY }
}

/// Makes a record of a text of at most [`TEXT_MAX`] bytes.
pub fn seal(text: &mut Vec<u8>) {
    if text.len() < INDEXED_FROM || !text::is_container(text) {
        return text.push(0);
    }
    let mut groups = SmallVec::new();
    find_groups(text, 0, &mut groups);
    groups.sort_unstable_by_key(|group| group.start);
    groups.truncate(GROUPS_MAX);
    text.reserve_exact(groups.len() * ENTRY + 1);
    groups.iter().for_each(|group| text.extend_from_slice(&group.encode()));
    text.push(groups.len() as u8);
}

/// Collects the groups in the array or object at `start`. Returns its end.
fn find_groups(text: &[u8], start: usize, groups: &mut SmallVec<Group, 64>) -> usize {
    if matches!(text[start + 1], b']' | b'}') {
        return start + 2;
    }
    let (mut at, mut row) = (start + 1, Group { start: start + 1, ..Group::default() });
    loop {
        let label = text::split_item(&text[at..], text[start] == b'{').0;
        let names = if label.is_empty() { 0 } else { name_bit(text::name_of(label)) };
        let value = at + label.len();
        let is_container = text::is_container(&text[value..]);
        let end = if is_container { find_groups(text, value, groups) } else { value_end(text, value) };
        if end - at >= GROUP_BYTES {
            if at - row.start >= GROUP_BYTES / 4 {
                groups.push(row);
            }
            row = Group { start: at, ..Group::default() };
        }
        row = Group { start: row.start, end, items: row.items + 1, names: row.names | names };
        if end - row.start >= GROUP_BYTES {
            groups.push(std::mem::replace(&mut row, Group { start: end + 1, ..Group::default() }));
        }
        at = end + 1;
        if text[end] != b',' {
            return at;
        }
    }
}

/// Replaces a range of the text in a record. `keeps_groups` says that no group lies in the range, or loses or gains an item.
pub fn splice(record: &mut Vec<u8>, range: Range<usize>, parts: &[&[u8]], keeps_groups: bool) {
    let old_len = open(record).0.len();
    let len = old_len - range.len() + parts.iter().map(|part| part.len()).sum::<usize>();
    // A text that grows by small steps gets new groups now and then.
    if !keeps_groups || len / GROUP_BYTES != old_len / GROUP_BYTES {
        record.truncate(old_len);
        text::splice(record, range, parts);
        return seal(record);
    }
    text::splice(record, range.clone(), parts);
    let moved = |offset: usize| if offset > range.start { offset + len - old_len } else { offset };
    for entry in record[len..].as_chunks_mut().0 {
        let group = Group::decode(entry);
        *entry = Group { start: moved(group.start), end: moved(group.end), ..group }.encode();
    }
}

/// Panics unless the rules hold for a record, and each of its groups is a row of neighbours.
pub fn check_invariants(record: &[u8]) {
    let (text, Groups { entries, .. }) = open(record);
    assert!(text.len() <= TEXT_MAX && record.len() <= record_bytes(text.len()));
    assert!(entries.is_sorted_by(|a, b| Group::start_of(a) < Group::start_of(b)));
    assert_eq!(check_groups(text, 0, entries), entries.len(), "each group begins at an item");
}

/// Checks the groups in a value that lies at this offset, and returns their number.
fn check_groups(value: &[u8], offset: usize, entries: &[[u8; ENTRY]]) -> usize {
    if !text::is_container(value) {
        return 0;
    }
    let is_object = value[0] == b'{';
    let items: Vec<&[u8]> = text::items(&value[1..value.len() - 1], is_object).collect();
    let (mut start, mut found) = (offset + 1, 0);
    for (rank, item) in items.iter().enumerate() {
        if let Ok(at) = entries.binary_search_by_key(&start, Group::start_of) {
            let group = Group::decode(&entries[at]);
            let row = &items[rank..rank + group.items];
            assert_eq!(group.end + 1, start + row.iter().map(|item| item.len() + 1).sum::<usize>());
            let mut names = row.iter().map(|item| text::name_of(text::split_item(item, is_object).0));
            assert!(!is_object || names.all(|name| group.names & name_bit(name) != 0));
            found += 1;
        }
        let (label, inner) = text::split_item(item, is_object);
        found += check_groups(inner, start + label.len(), entries);
        start += item.len() + 1;
    }
    found
}

/// A place among the items of an array or object that is text.
#[derive(Clone)]
pub struct Cursor<'a> {
    /// The text from the opening bracket on. It may go on behind the closing one.
    text: &'a [u8],
    groups: Groups<'a>,
    /// Where the next item begins, or the closing bracket.
    at: usize,
    rank: usize,
}

impl<'a> Cursor<'a> {
    /// Returns the place of the first item.
    pub fn new(text: &'a [u8], groups: Groups<'a>) -> Cursor<'a> {
        Cursor { text, groups, at: 1, rank: 0 }
    }

    /// Returns how many items lie before the place.
    pub fn rank(&self) -> usize {
        self.rank
    }

    /// Returns the offset of the place in the whole text.
    pub fn offset(&self) -> usize {
        self.groups.offset + self.at
    }

    /// Returns whether the place is behind the last item.
    pub fn is_done(&self) -> bool {
        matches!(self.text[self.at], b']' | b'}')
    }

    /// Returns a cursor in the value of the next item, which is an array or an object.
    pub fn enter(&self) -> Cursor<'a> {
        let start = self.value_start();
        Cursor::new(&self.text[start..], self.groups_from(start))
    }

    /// Passes the next item, and returns its label, its value, and the groups in that.
    #[inline]
    pub fn take(&mut self) -> Option<(&'a [u8], &'a [u8], Groups<'a>)> {
        if self.is_done() {
            return None;
        }
        let (item, start) = (self.at, self.value_start());
        let end = match self.group() {
            Some(group) if group.items == 1 => group.end - self.groups.offset,
            _ => value_end(self.text, start),
        };
        self.pass(end, 1);
        Some((&self.text[item..start], &self.text[start..end], self.groups_from(start)))
    }

    /// Goes forward to the item with this rank, or behind the last.
    pub fn seek(&mut self, rank: usize) {
        while self.rank < rank && !self.is_done() {
            match self.group() {
                Some(group) if group.items <= rank - self.rank => self.pass_group(group),
                _ => self.pass(value_end(self.text, self.value_start()), 1),
            }
        }
    }

    /// Goes forward to the member with this escaped name, or behind the last.
    pub fn find(&mut self, name: &[u8]) {
        let bit = if self.groups.entries.is_empty() { 0 } else { name_bit(name) };
        while !self.is_done() && !has_name(&self.text[self.at..], name) {
            match self.group() {
                Some(group) if group.items == 1 || group.names & bit == 0 => self.pass_group(group),
                _ => self.pass(value_end(self.text, self.value_start()), 1),
            }
        }
    }

    #[inline]
    fn value_start(&self) -> usize {
        if self.text[0] == b'{' { string_end(self.text, self.at) + 1 } else { self.at }
    }

    fn groups_from(&self, start: usize) -> Groups<'a> {
        Groups { entries: self.groups.entries, offset: self.groups.offset + start }
    }

    /// Returns the group that begins at the place.
    #[inline]
    fn group(&mut self) -> Option<Group> {
        let (offset, entries) = (self.offset(), &mut self.groups.entries);
        if Group::start_of(entries.first()?) < offset {
            *entries = &entries[entries.partition_point(|entry| Group::start_of(entry) < offset)..];
        }
        entries.first().filter(|entry| Group::start_of(entry) == offset).map(Group::decode)
    }

    fn pass_group(&mut self, group: Group) {
        self.pass(group.end - self.groups.offset, group.items);
    }

    #[inline]
    fn pass(&mut self, end: usize, items: usize) {
        self.at = end + usize::from(self.text[end] == b',');
        self.rank += items;
    }
}
