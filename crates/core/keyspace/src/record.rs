//! A record: one key with its value, expiry and access clock, in one block.
//!
//! ```text
//!     inline   | head | clock 3 | [expiry 8] | key length | value length | key | value |
//!     boxed    | head | clock 3 | hits 4     | pointer 8  | [expiry 8]   | key length | key |
//!     head     type 3 bits | parts expire | has an expiry | form 2 bits | boxed     lengths are LEB128
//! ```
//!
//! The value may begin with a tag, and be compressed (`record/tag.rs`).
//!
//! The boxed value of a string is an `Arc<Vec<u8>>`. The boxed value of a collection is the `Box` in the [`Large`] of
//! its type. The pointer is aligned, so that a reference to it can be given out.
//!
//! 1. A [`Record`] is a pointer. It is valid until its key is next changed, moved or removed. The table holds the
//!    only lasting one, and none leaves this crate. Keys and values are read through an [`Entry`], which is a borrow.
//! 2. Only an [`Unlinked`] record can be freed, once. Only that, [`Record::replace`] and [`Record::take_value`] let go of a
//!    boxed value. [`Record::lend`] leaves a null pointer in the record, which all of them take for no value.
//! 3. The head tells as what the table counts the key ([`Record::volatility`]), also while the value is lent. The keyspace
//!    sets the bit for parts by [`Record::due_of_parts`].
//!
//! Not here: where blocks come from (`memory.rs`), and how records are found (`table.rs`).

#![allow(unsafe_code)]

mod tag;

use crate::entry::Entry;
use crate::memory::{Memory, same_block};
use crate::value::{AccessClock, Form, INLINE_MAX, NewValue, OwnedValue, StrRef, ValueRef};
use crate::volatile::Volatility;
use compression::{Savings, State};
use datatypes::collection::{Large, Parts, ValueType};
use datatypes::extension::ExtensionRef;
use datatypes::footprint::{allocated, of_vector};
use datatypes::hash::HashRef;
use datatypes::list::ListRef;
use datatypes::repack::Repacking;
use datatypes::set::SetRef;
use datatypes::sorted_set::SortedSetRef;
use datatypes::stream::StreamRef;
use std::ptr::{NonNull, null_mut};
use std::sync::Arc;
use tag::TAG;
pub(crate) use tag::{Header, Tag};

/// A pointer to a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Record(NonNull<u8>);

// SAFETY: a record is ordinary memory that one core at a time refers to (rule R11).
unsafe impl Send for Record {}

/// A record that is in no table, with the right to free it.
#[must_use = "a record that is dropped leaks its block"]
pub(crate) struct Unlinked(Record);

const TYPE: u8 = 0x07;
/// This type in the head says that the value begins with a tag, which has the real one.
const TAGGED: u8 = TYPE;
const _: () = assert!(ValueType::ALL.len() <= TAGGED as usize, "a further type is an `Extension`");
const PARTS_EXPIRE: u8 = 1 << 3;
const EXPIRES: u8 = 1 << 4;
const FORM: u32 = 5;
const BOXED: u8 = 1 << 7;
const INLINE_FRONT: usize = 4;
const HITS: usize = 4;
const BOXED_FRONT: usize = 16;
const EXPIRY: usize = 8;

/// The offsets and lengths of a record's parts.
struct Offsets {
    key: usize,
    key_len: usize,
    /// The length of the tag and of an inline value.
    value_len: usize,
}

fn varint_len(number: usize) -> usize {
    (usize::BITS - (number | 1).leading_zeros()).div_ceil(7) as usize
}

fn form_bits(form: Form) -> u8 {
    (match form {
        Form::Auto => 0,
        Form::Raw => 1,
        Form::Embstr => 2,
    }) << FORM
}

/// A boxed value.
#[derive(Debug)]
pub(crate) enum Boxed {
    /// The buffer of a large string.
    Buffer(Arc<Vec<u8>>),
    /// A large collection.
    Large(Large),
}

impl Boxed {
    /// Returns the bytes that the value takes.
    #[inline]
    fn memory(&self) -> i64 {
        match self {
            Boxed::Buffer(buffer) => buffer_memory(buffer) as i64,
            Boxed::Large(large) => large.memory() as i64,
        }
    }

    /// Returns the sizes of the value's compressed nodes.
    fn savings(&self) -> Savings {
        match self {
            Boxed::Buffer(_) => Savings::default(),
            Boxed::Large(large) => large.savings(),
        }
    }
}

/// Returns the bytes that the buffer of a large string takes, with its counts of references.
#[inline]
pub(crate) fn buffer_memory(buffer: &Arc<Vec<u8>>) -> usize {
    allocated(2 * size_of::<usize>() + size_of::<Vec<u8>>()) + of_vector(buffer)
}

/// The parts of a new record.
pub(crate) struct Draft<'a> {
    pub key: &'a [u8],
    pub value: NewValue<'a>,
    pub expiry: Option<u64>,
    pub clock: AccessClock,
    /// If this says that the value is compressed, its bytes are the header and the frame, and it is a user of the dictionary already.
    pub tag: Option<Tag>,
}

impl<'a> Draft<'a> {
    #[inline]
    pub(crate) fn new(
        key: &'a [u8],
        value: NewValue<'a>,
        expiry: Option<u64>,
        clock: AccessClock,
    ) -> Draft<'a> {
        Draft { key, value, expiry, clock, tag: None }
    }

    fn is_compressed(&self) -> bool {
        self.tag.is_some_and(|tag| tag.state == State::Compressed)
    }

    pub(crate) fn value_type(&self) -> ValueType {
        match &self.value {
            NewValue::Copy(..) | NewValue::Shared(..) => ValueType::String,
            NewValue::Compact(value_type, ..) => *value_type,
            NewValue::Large(large) => large.value_type(),
        }
    }

    #[inline]
    fn tag_len(&self) -> usize {
        self.tag.map_or(0, |_| TAG)
    }

    fn is_boxed(&self) -> bool {
        match &self.value {
            NewValue::Copy(bytes, _) => bytes.len() > INLINE_MAX && !self.is_compressed(),
            NewValue::Shared(buffer, _) => buffer.len() > INLINE_MAX,
            NewValue::Compact(..) => false,
            NewValue::Large(_) => true,
        }
    }

    /// Returns the bytes of a value that is to lie in the record.
    pub(crate) fn inline(&self) -> &[u8] {
        match &self.value {
            NewValue::Copy(bytes, _) | NewValue::Compact(_, _, bytes) => bytes,
            NewValue::Shared(buffer, _) => buffer,
            NewValue::Large(_) => &[],
        }
    }

    fn head(&self) -> u8 {
        let form = match &self.value {
            NewValue::Copy(_, form) | NewValue::Shared(_, form) => form_bits(*form),
            NewValue::Compact(_, form, _) => (form & 3) << FORM,
            NewValue::Large(_) => 0,
        };
        self.tag.map_or(self.value_type() as u8, |_| TAGGED)
            | form
            | if self.expiry.is_some() { EXPIRES } else { 0 }
            | if self.is_boxed() { BOXED } else { 0 }
    }

    /// Returns the size of the record in bytes.
    pub(crate) fn size(&self) -> usize {
        let expiry = if self.expiry.is_some() { EXPIRY } else { 0 };
        let key = varint_len(self.key.len()) + self.key.len();
        if self.is_boxed() {
            return BOXED_FRONT + expiry + key + self.tag_len();
        }
        let value = self.tag_len() + self.inline().len();
        INLINE_FRONT + expiry + key + varint_len(value) + value
    }
}

impl Unlinked {
    /// Makes a record in a block of its own.
    #[inline]
    pub(crate) fn create(memory: &mut Memory, draft: Draft<'_>) -> Unlinked {
        let size = draft.size();
        let record = Record(memory.alloc_record(size));
        // SAFETY: the block is new and holds `size` bytes.
        unsafe { record.write(memory, draft) };
        Unlinked(record)
    }

    /// # Safety
    /// The caller has just taken the record out of its table.
    #[inline]
    pub(crate) unsafe fn of(record: Record) -> Unlinked {
        Unlinked(record)
    }

    /// Returns the pointer.
    #[inline]
    pub(crate) fn record(&self) -> Record {
        self.0
    }

    /// Frees the record. Returns its boxed value, which the caller may free later.
    pub(crate) fn free(self, memory: &mut Memory) -> Option<Boxed> {
        let Unlinked(record) = self;
        record.release_compressed(memory);
        let (size, boxed) = (record.size(), record.take_box(record.value_type(), memory));
        memory.vacated += size as i64 + boxed.as_ref().map_or(0, Boxed::memory);
        // SAFETY: the block was allocated for a record of this size, and no table refers to it.
        unsafe { memory.free_record(record.0, size) };
        boxed
    }
}

impl Record {
    /// Overwrites a record of the same key, in place if the new one fits into its block. Returns the record that
    /// holds the key from then on, and the boxed value that the old one held. Nothing of `draft` may lie in the old
    /// record.
    ///
    /// # Safety
    /// If another record is returned, this one is freed. The caller puts the new one in its place, and reads it no more.
    #[inline]
    pub(crate) unsafe fn replace(self, memory: &mut Memory, draft: Draft<'_>) -> (Record, Option<Boxed>) {
        let old = self.size();
        let new = draft.size();
        self.release_compressed(memory);
        let (hits, boxed) = (self.hits(), self.take_box(self.value_type(), memory));
        if let Some(boxed) = &boxed {
            memory.vacated += boxed.memory();
        }
        let record = if same_block(old, new) {
            // SAFETY: the block has room for `new` bytes, and the caller saw to it that it does not overlap.
            unsafe { self.write(memory, draft) };
            self
        } else {
            // SAFETY: the old block is not referred to any more once the caller has the new record.
            unsafe { memory.free_record(self.0, old) };
            memory.vacated += old as i64;
            Unlinked::create(memory, draft).0
        };
        hits.into_iter().for_each(|hits| record.set_hits(hits));
        (record, boxed)
    }

    /// # Safety
    /// The block has room for `draft.size()` bytes, of which none belongs to the draft.
    #[inline]
    unsafe fn write(self, memory: &mut Memory, draft: Draft<'_>) {
        let boxed = draft.is_boxed();
        let head = draft.head();
        // SAFETY: all offsets are below the size computed in `Draft::size`.
        unsafe {
            let base = self.0.as_ptr();
            base.write(head);
            self.set_clock(draft.clock);
            let mut at = if boxed { BOXED_FRONT } else { INLINE_FRONT };
            if let Some(expiry) = draft.expiry {
                std::ptr::copy_nonoverlapping(expiry.to_le_bytes().as_ptr(), base.add(at), EXPIRY);
                at += EXPIRY;
            }
            at = self.write_varint(at, draft.key.len());
            if !boxed {
                at = self.write_varint(at, draft.tag_len() + draft.inline().len());
            }
            std::ptr::copy_nonoverlapping(draft.key.as_ptr(), base.add(at), draft.key.len());
            at += draft.key.len();
            if let Some(tag) = draft.tag {
                base.add(at).cast::<[u8; TAG]>().write(tag.to_bytes(draft.value_type()));
                at += TAG;
            }
            if !boxed {
                let value = draft.inline();
                std::ptr::copy_nonoverlapping(value.as_ptr(), base.add(at), value.len());
                if draft.is_compressed() {
                    memory.count_compressed(self.savings(), 1);
                }
                return;
            }
            let value = match draft.value {
                NewValue::Copy(bytes, _) | NewValue::Compact(_, _, bytes) => {
                    Boxed::Buffer(Arc::new(bytes.to_vec()))
                }
                NewValue::Shared(buffer, _) => Boxed::Buffer(buffer),
                NewValue::Large(large) => Boxed::Large(large),
            };
            memory.add_large(value.memory());
            self.count_nodes(memory, || value.savings(), 1);
            self.set_hits(0.0);
            self.put_box(value);
        }
    }

    /// Adds the compressed nodes of a boxed value to the counts, or takes them out if `sign` is negative.
    #[inline(always)]
    fn count_nodes(self, memory: &mut Memory, savings: impl FnOnce() -> Savings, sign: i64) {
        if self.is_tagged() {
            memory.count_compressed(savings(), sign);
        }
    }

    /// Writes the pointer of a boxed value into the box field, without a look at the old contents.
    ///
    /// # Safety
    /// The record has a box field, and its head names the type of the value.
    #[inline]
    unsafe fn put_box(self, value: Boxed) {
        // SAFETY: the caller's promise.
        unsafe {
            match value {
                Boxed::Buffer(buffer) => self.0.as_ptr().add(8).cast::<Arc<Vec<u8>>>().write(buffer),
                Boxed::Large(large) => self.put_large(large),
            }
        }
    }

    /// Writes the pointer of a large collection into the box field, without a look at the old contents.
    ///
    /// # Safety
    /// The record has a box field, and its head names the type of `large`.
    #[inline]
    unsafe fn put_large(self, large: Large) {
        let pointer = match large {
            Large::List(list) => Box::into_raw(list).cast::<u8>(),
            Large::Set(set) => Box::into_raw(set).cast(),
            Large::SortedSet(set) => Box::into_raw(set).cast(),
            Large::Hash(hash) => Box::into_raw(hash).cast(),
            Large::Stream(stream) => Box::into_raw(stream).cast(),
            Large::Extension(boxed) => Box::into_raw(boxed).cast(),
        };
        // SAFETY: the field is there and aligned.
        unsafe { self.0.as_ptr().add(8).cast::<*mut u8>().write(pointer) };
    }

    /// # Safety
    /// There is room at `at`.
    #[inline]
    unsafe fn write_varint(self, mut at: usize, mut number: usize) -> usize {
        // SAFETY: the caller's promise.
        unsafe {
            while number >= 0x80 {
                self.0.add(at).write(number as u8 | 0x80);
                number >>= 7;
                at += 1;
            }
            self.0.add(at).write(number as u8);
        }
        at + 1
    }

    #[inline]
    fn read_varint(self, at: &mut usize) -> usize {
        let (mut number, mut shift) = (0, 0);
        loop {
            // SAFETY: a live record has a whole number here.
            let byte = unsafe { self.0.add(*at).read() };
            *at += 1;
            number |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return number;
            }
            shift += 7;
        }
    }

    #[inline]
    fn skip_varint(self, mut at: usize) -> usize {
        // SAFETY: as in `read_varint`.
        while unsafe { self.0.add(at).read() } >= 0x80 {
            at += 1;
        }
        at + 1
    }

    #[inline]
    fn head(self) -> u8 {
        // SAFETY: a live record has at least four bytes.
        unsafe { self.0.read() }
    }

    #[inline]
    pub(crate) fn is_boxed(self) -> bool {
        self.head() & BOXED != 0
    }

    /// Returns whether the record has a boxed string that is not taken out.
    #[inline]
    fn has_buffer(self) -> bool {
        self.is_boxed() && self.value_type() == ValueType::String && !self.is_lent()
    }

    /// Returns whether the boxed value is lent to a command.
    #[inline]
    pub(crate) fn is_lent(self) -> bool {
        // SAFETY: the field of a boxed record holds a pointer, or null.
        self.is_boxed() && unsafe { self.0.as_ptr().add(8).cast::<*mut u8>().read().is_null() }
    }

    #[inline]
    fn front(self) -> usize {
        if self.is_boxed() { BOXED_FRONT } else { INLINE_FRONT }
    }

    /// Returns the offset of the key's length.
    #[inline]
    fn after_expiry(self) -> usize {
        self.front() + if self.head() & EXPIRES != 0 { EXPIRY } else { 0 }
    }

    #[inline]
    fn parts(self) -> Offsets {
        let mut at = self.after_expiry();
        let key_len = self.read_varint(&mut at);
        let value_len = if self.is_boxed() { self.tag_len() } else { self.read_varint(&mut at) };
        Offsets { key: at, key_len, value_len }
    }

    #[inline]
    fn tag_len(self) -> usize {
        usize::from(self.is_tagged()) * TAG
    }

    /// Returns the size of the record in bytes, without its boxed value.
    #[inline]
    pub(crate) fn size(self) -> usize {
        let parts = self.parts();
        parts.key + parts.key_len + parts.value_len
    }

    /// Returns the key.
    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        self.entry().key()
    }

    /// Returns the type of the value.
    #[inline]
    pub(crate) fn value_type(self) -> ValueType {
        match ValueType::ALL.get(usize::from(self.head() & TYPE)) {
            Some(value_type) => *value_type,
            None => self.tagged_type(),
        }
    }

    /// Returns which compact encoding of its type an inline collection has.
    #[inline]
    fn compact_form(self) -> u8 {
        self.head() >> FORM & 3
    }

    #[inline]
    fn string_form(self) -> Form {
        match self.compact_form() {
            0 => Form::Auto,
            1 => Form::Raw,
            _ => Form::Embstr,
        }
    }

    /// Returns a value of this record's type and form that consists of other bytes.
    pub(crate) fn with_bytes(self, bytes: &[u8]) -> NewValue<'_> {
        match self.value_type() {
            ValueType::String => NewValue::Copy(bytes, self.string_form()),
            value_type => NewValue::Compact(value_type, self.compact_form(), bytes),
        }
    }

    /// Returns the value of this record's type and form that has these uncompressed bytes.
    #[inline]
    pub(crate) fn read_bytes(self, bytes: &[u8]) -> ValueRef<'_> {
        match self.value_type() {
            ValueType::String => ValueRef::Str(StrRef { bytes, shared: None, form: self.string_form() }),
            value_type => ValueRef::of_compact(value_type, self.compact_form(), bytes),
        }
    }

    /// Lends a collection of this type to a command that changes it. A compact one is copied into `scratch`, which is
    /// taken. A large one is taken out itself: [`Record::return_large`] must bring it back, unless the record is
    /// overwritten or freed.
    #[inline(always)]
    pub(crate) fn lend(self, value_type: ValueType, memory: &mut Memory, scratch: &mut Vec<u8>) -> Parts {
        match self.take_box(value_type, memory) {
            Some(Boxed::Large(large)) => Parts::Large(large),
            Some(Boxed::Buffer(_)) => unreachable!("strings are not lent"),
            None => {
                let mut bytes = std::mem::take(scratch);
                self.read_uncompressed(&memory.node().learner().shelf, &mut bytes);
                Parts::Compact(self.compact_form(), bytes)
            }
        }
    }

    /// Brings back a large collection that [`Record::lend`] took out.
    #[inline(always)]
    pub(crate) fn return_large(self, memory: &mut Memory, large: Large) {
        assert!(self.is_boxed() && self.value_type() == large.value_type());
        memory.add_large(large.memory() as i64);
        self.count_nodes(memory, || large.savings(), 1);
        // SAFETY: by the assertion; `lend` has left a null pointer in the field.
        unsafe { self.put_large(large) };
    }

    /// Returns the time at which the key expires, in unix ms.
    #[inline]
    pub(crate) fn expiry(self) -> Option<u64> {
        if self.head() & EXPIRES == 0 {
            return None;
        }
        let mut bytes = [0; 8];
        bytes[..EXPIRY].copy_from_slice(self.entry().bytes(self.front(), EXPIRY));
        Some(u64::from_le_bytes(bytes))
    }

    /// Returns the time at which something of the record expires next, in unix ms: the key, a field of the hash
    /// that it holds, or a message that its stream remembers.
    #[inline]
    pub(crate) fn due(self) -> Option<u64> {
        self.due_with(self.due_of_parts())
    }

    /// Returns the earlier one of the key's expiry and that of its parts.
    #[inline]
    pub(crate) fn due_with(self, of_parts: Option<u64>) -> Option<u64> {
        match (self.expiry(), of_parts) {
            (Some(key), Some(part)) => Some(key.min(part)),
            (key, part) => key.or(part),
        }
    }

    /// Returns the time at which a field or a message expires next.
    #[inline]
    pub(crate) fn due_of_parts(self) -> Option<u64> {
        if !matches!(self.value_type(), ValueType::Hash | ValueType::Stream) {
            return None;
        }
        if let Some(header) = self.header() {
            return header.due;
        }
        match self.entry().value() {
            ValueRef::Hash(hash) => hash.next_expiry(),
            ValueRef::Stream(stream) => stream.producers().and_then(|producers| producers.next_expiry()),
            _ => unreachable!("by its type"),
        }
    }

    /// Returns as what the key is counted.
    #[inline]
    pub(crate) fn volatility(self) -> Volatility {
        let head = self.head();
        Volatility {
            key: head & EXPIRES != 0,
            parts: head & PARTS_EXPIRE != 0,
            is_hash: self.value_type() == ValueType::Hash,
        }
    }

    /// Notes whether the key is counted as one whose parts will expire.
    #[inline]
    pub(crate) fn set_parts_expire(self, expire: bool) {
        let head = self.head() & !PARTS_EXPIRE | if expire { PARTS_EXPIRE } else { 0 };
        // SAFETY: the head of a live record.
        unsafe { self.0.as_ptr().write(head) };
    }

    /// Changes the expiry in place. Panics if the record has none.
    pub(crate) fn set_expiry(self, expiry: u64) {
        assert!(self.head() & EXPIRES != 0, "there is no room for an expiry");
        // SAFETY: the field is there.
        unsafe {
            let field = self.0.as_ptr().add(self.front());
            std::ptr::copy_nonoverlapping(expiry.to_le_bytes().as_ptr(), field, EXPIRY);
        }
    }

    /// Returns the access clock.
    #[inline]
    pub(crate) fn clock(self) -> AccessClock {
        let bytes = self.entry().bytes(1, 3);
        AccessClock::new(u32::from_le_bytes([bytes[0], bytes[1], bytes[2], 0]))
    }

    /// Sets the access clock.
    #[inline]
    pub(crate) fn set_clock(self, clock: AccessClock) {
        let [a, b, c, _] = clock.get().to_le_bytes();
        // SAFETY: a live record, or a new block, has these bytes.
        unsafe { self.0.as_ptr().add(1).cast::<[u8; 3]>().write([a, b, c]) };
    }

    /// Returns the count of hits that the adaptive policy keeps for a boxed value. An overwrite keeps it.
    #[inline]
    pub(crate) fn hits(self) -> Option<f32> {
        // SAFETY: a boxed record has this field, which is written with it.
        self.is_boxed().then(|| unsafe { self.0.add(HITS).cast::<f32>().read_unaligned() })
    }

    /// Sets that count, if the value is boxed.
    #[inline]
    pub(crate) fn set_hits(self, hits: f32) {
        if self.is_boxed() {
            // SAFETY: a boxed record has this field.
            unsafe { self.0.add(HITS).cast::<f32>().write_unaligned(hits) };
        }
    }

    /// Writes into the tag or an inline value. Panics if they are too short.
    #[inline]
    fn write_stored(self, offset: usize, bytes: &[u8]) {
        let parts = self.parts();
        assert!(offset + bytes.len() <= parts.value_len);
        // SAFETY: inside of the record, by the assertion; the bytes are the caller's.
        unsafe {
            let value = self.0.as_ptr().add(parts.key + parts.key_len + offset);
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), value, bytes.len());
        }
    }

    /// Writes into an inline string, which becomes [`Form::Raw`]. Panics if it is too short, or compressed.
    pub(crate) fn overwrite(self, offset: usize, bytes: &[u8]) {
        assert!(!self.is_boxed() && !self.is_compressed());
        self.write_stored(self.tag_len() + offset, bytes);
        self.make_raw();
    }

    /// Makes a string [`Form::Raw`].
    pub(crate) fn make_raw(self) {
        assert!(self.value_type() == ValueType::String, "only a string is raw");
        // SAFETY: the head of a live record.
        unsafe { self.0.as_ptr().write(self.head() & !(3 << FORM) | form_bits(Form::Raw)) };
    }

    /// Changes the boxed value of a string in place, after making the record the only owner of its buffer. The value
    /// becomes [`Form::Raw`].
    pub(crate) fn edit_box(self, memory: &mut Memory, edit: impl FnOnce(&mut Vec<u8>)) {
        assert!(self.has_buffer());
        // SAFETY: as in `Entry::string`; nobody else refers to the field while the caller edits.
        let buffer = unsafe { &mut *self.0.as_ptr().add(8).cast::<Arc<Vec<u8>>>() };
        memory.count_large(-(buffer_memory(buffer) as i64));
        memory.note_given_up(buffer);
        edit(Arc::make_mut(buffer));
        memory.add_large(buffer_memory(buffer) as i64);
        self.make_raw();
    }

    /// Takes the boxed value out, if there is one, and leaves null. A string's record must then be freed or
    /// overwritten without a look at its value. `value_type` is that of the record: where the caller knows it, the
    /// compiler leaves one arm of each match.
    #[inline(always)]
    fn take_box(self, value_type: ValueType, memory: &mut Memory) -> Option<Boxed> {
        assert!(self.value_type() == value_type);
        if !self.is_boxed() {
            return None;
        }
        // SAFETY: the field holds null, or a pointer of the type that the head names; it is moved out once, and
        // the null that stays says so.
        let boxed = unsafe {
            let field = self.0.as_ptr().add(8).cast::<*mut u8>();
            let pointer = field.read();
            if pointer.is_null() {
                return None;
            }
            let boxed = match value_type {
                ValueType::String => Boxed::Buffer(field.cast::<Arc<Vec<u8>>>().read()),
                ValueType::List => Boxed::Large(Large::List(Box::from_raw(pointer.cast()))),
                ValueType::Set => Boxed::Large(Large::Set(Box::from_raw(pointer.cast()))),
                ValueType::SortedSet => Boxed::Large(Large::SortedSet(Box::from_raw(pointer.cast()))),
                ValueType::Hash => Boxed::Large(Large::Hash(Box::from_raw(pointer.cast()))),
                ValueType::Stream => Boxed::Large(Large::Stream(Box::from_raw(pointer.cast()))),
                ValueType::Extension => Boxed::Large(Large::Extension(Box::from_raw(pointer.cast()))),
            };
            field.write(null_mut());
            boxed
        };
        memory.count_large(-boxed.memory());
        self.count_nodes(memory, || boxed.savings(), -1);
        if let Boxed::Buffer(buffer) = &boxed {
            memory.note_given_up(buffer);
        }
        Some(boxed)
    }

    /// Takes the value out, and decompresses it. The record must then be freed or overwritten without a look at its value.
    pub(crate) fn take_value(self, memory: &mut Memory) -> OwnedValue {
        let value_type = self.value_type();
        let mut bytes = Vec::new();
        match self.take_box(value_type, memory) {
            Some(Boxed::Buffer(buffer)) => return OwnedValue::Shared(buffer, self.string_form()),
            Some(Boxed::Large(large)) => return OwnedValue::Large(large),
            None => self.read_uncompressed(&memory.node().learner().shelf, &mut bytes),
        }
        match value_type {
            ValueType::String if bytes.len() > INLINE_MAX => {
                OwnedValue::Shared(Arc::new(bytes), self.string_form())
            }
            ValueType::String => OwnedValue::Inline(bytes, self.string_form()),
            _ => OwnedValue::Compact(value_type, self.compact_form(), bytes),
        }
    }

    /// Moves the record to another block if [`Memory::should_move`] says so. Returns the new record if it was moved.
    ///
    /// # Safety
    /// As for [`Record::replace`].
    pub(crate) unsafe fn relocate(self, memory: &mut Memory) -> Option<Record> {
        let size = self.size();
        // SAFETY: the record is live. It is copied whole, a boxed value's pointer with it, and the old block is not used
        // afterwards.
        unsafe {
            if !memory.should_move(self.0, size) {
                return None;
            }
            let to = memory.alloc_record(size);
            std::ptr::copy_nonoverlapping(self.0.as_ptr(), to.as_ptr(), size);
            memory.free_record(self.0, size);
            memory.decompressed.clear();
            Some(Record(to))
        }
    }

    /// Lets `change` move or recode the parts of a boxed value, if there is one. Its contents have to stay as they are.
    pub(crate) fn rework<T>(self, memory: &mut Memory, change: impl FnOnce(&mut Boxed) -> T) -> Option<T> {
        let orphaned = memory.orphaned;
        let mut boxed = self.take_box(self.value_type(), memory)?;
        let result = change(&mut boxed);
        memory.count_large(boxed.memory());
        self.count_nodes(memory, || boxed.savings(), 1);
        // The record has not given a shared buffer up.
        memory.orphaned = orphaned;
        // SAFETY: `take_box` has left null in the field of this type.
        unsafe { self.put_box(boxed) };
        Some(result)
    }

    /// Shows the blocks of a boxed value to a repacking.
    pub(crate) fn repack_value(self, memory: &mut Memory, repacking: &mut Repacking) {
        self.rework(memory, |boxed| match boxed {
            Boxed::Large(large) => large.repack(repacking),
            // A reply that is being sent may share the buffer.
            Boxed::Buffer(buffer) => {
                Arc::get_mut(buffer).into_iter().for_each(|buffer| repacking.block(buffer))
            }
        });
    }

    /// Returns the pointer, which has 48 bits.
    #[inline]
    pub(crate) fn to_bits(self) -> u64 {
        self.0.as_ptr().expose_provenance() as u64
    }

    /// Makes a record from the 48 bits of its pointer, which are not zero.
    ///
    /// # Safety
    /// The bits are those of a live record, or else the record is never read.
    #[inline]
    pub(crate) unsafe fn from_bits(bits: u64) -> Record {
        Record(
            NonNull::new(std::ptr::with_exposed_provenance_mut(bits as usize))
                .expect("a record is somewhere"),
        )
    }

    /// Prefetches the first 96 bytes of the record, which have all of a usual key and a short value.
    #[inline]
    pub(crate) fn prefetch(self) {
        for offset in [0, 48, 95] {
            crate::table::prefetch(self.0.as_ptr().wrapping_add(offset));
        }
    }
}

/// The references that these methods return live as long as the borrow for which the entry stands.
impl<'a> Entry<'a> {
    #[inline]
    fn bytes(self, at: usize, len: usize) -> &'a [u8] {
        // SAFETY: inside of a live record.
        unsafe { std::slice::from_raw_parts(self.record.0.as_ptr().add(at), len) }
    }

    /// Returns the key.
    #[inline]
    pub fn key(self) -> &'a [u8] {
        let mut at = self.record.after_expiry();
        let len = self.record.read_varint(&mut at);
        let at = if self.record.is_boxed() { at } else { self.record.skip_varint(at) };
        self.bytes(at, len)
    }

    /// Returns the bytes behind the key.
    #[inline]
    fn stored(self) -> &'a [u8] {
        let parts = self.record.parts();
        self.bytes(parts.key + parts.key_len, parts.value_len)
    }

    /// Returns the bytes behind the key and the tag.
    #[inline]
    pub(crate) fn untagged(self) -> &'a [u8] {
        &self.stored()[self.record.tag_len()..]
    }

    /// Returns the uncompressed bytes of a value that lies in the record.
    #[inline]
    fn inline(self) -> &'a [u8] {
        match self.record.is_tagged() {
            true => self.behind_tag(),
            false => self.stored(),
        }
    }

    #[inline(never)]
    fn behind_tag(self) -> &'a [u8] {
        match self.record.is_compressed() {
            true => {
                self.decompressed.expect("the keyspace reads no compressed value for itself").of(self.record)
            }
            false => self.untagged(),
        }
    }

    /// Returns the value.
    #[inline]
    pub fn value(self) -> ValueRef<'a> {
        let value_type = self.record.value_type();
        if value_type == ValueType::String {
            return ValueRef::Str(self.string());
        }
        if self.record.is_boxed() {
            // SAFETY: the field holds null, or the pointer of a box of the type that the head names, which the record owns.
            unsafe { self.large_ref(value_type) }
        } else {
            ValueRef::of_compact(value_type, self.record.compact_form(), self.inline())
        }
    }

    /// # Safety
    /// The box field holds a box of this type, or null.
    unsafe fn large_ref(self, value_type: ValueType) -> ValueRef<'a> {
        // SAFETY: the caller's promise.
        unsafe {
            let pointer = self.record.0.as_ptr().add(8).cast::<*mut u8>().read();
            assert!(!pointer.is_null(), "the value is taken out");
            match value_type {
                ValueType::List => ValueRef::List(ListRef::Large(&*pointer.cast())),
                ValueType::Set => ValueRef::Set(SetRef::Large(&*pointer.cast())),
                ValueType::SortedSet => ValueRef::SortedSet(SortedSetRef::Large(&*pointer.cast())),
                ValueType::Hash => ValueRef::Hash(HashRef::Large(&*pointer.cast())),
                ValueType::Stream => ValueRef::Stream(StreamRef::Large(&*pointer.cast())),
                ValueType::Extension => ValueRef::Extension(ExtensionRef::Large(&*pointer.cast())),
                ValueType::String => unreachable!("strings are read by `string`"),
            }
        }
    }

    /// Returns the value of a record that holds a string.
    #[inline]
    pub(crate) fn string(self) -> StrRef<'a> {
        debug_assert!(self.record.value_type() == ValueType::String);
        let form = self.record.string_form();
        if self.record.is_boxed() {
            assert!(self.record.has_buffer());
            // SAFETY: the field holds an Arc that the record owns, aligned, as `&Arc` needs it.
            let buffer: &'a Arc<Vec<u8>> = unsafe { &*self.record.0.as_ptr().add(8).cast::<Arc<Vec<u8>>>() };
            return StrRef { bytes: buffer, shared: Some(buffer), form };
        }
        StrRef { bytes: self.inline(), shared: None, form }
    }
}
