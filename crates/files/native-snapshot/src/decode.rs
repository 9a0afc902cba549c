//! Reading a value from columns, in steps. [`Kind`](crate::v1::Kind) tells the order of the items.
//!
//! 1. A compact collection is checked and read at once by `rdb`, which has the same encodings. Other values are
//!    read element by element, and may go on in another frame.
//! 2. No memory is reserved for a count. It is only believed as its elements come.
//! 3. The value gets the encoding that Redis 7.2 would give it, with the limits of this node.
//!
//! Fields of a hash that have expired are read like all others, because only the caller knows the time.

use crate::Corrupt;
use crate::columns::Input;
use crate::decode_extension::ExtensionDecoder;
use crate::decode_stream::StreamDecoder;
use crate::v1::{ArchivedKind, NONE};
use datatypes::hash::{Hash, LATEST_EXPIRY, SetExpiry};
use datatypes::list::{List, Quicklist};
use datatypes::listpack::Listpack;
use datatypes::set::Set;
use datatypes::sorted_set::SortedSet;
use datatypes::stored::Nodes;
use rdb::read::Reader;
use rdb::{Corrupt as WrongValue, Limits, Value, kind, write};

/// How many bytes of the budget an element costs in addition to its own.
const ELEMENT_COST: usize = 32;
/// A time at which no field has expired.
const NEVER_EXPIRED: u64 = 0;

/// A value of which some elements are read, and how many are left.
pub(crate) enum Decoder {
    Text(LongText),
    List { list: Box<Quicklist>, left: u64 },
    Set { set: Set, left: u64 },
    SortedSet { set: SortedSet, left: u64 },
    Hash { hash: Hash, left: u64, expires: bool },
    Stream(Box<StreamDecoder>),
    Extension(Box<ExtensionDecoder>),
}

impl Decoder {
    /// Returns the decoder of a value of this kind. `count` is the number behind its key.
    pub fn new(kind: ArchivedKind, count: u64, limits: &Limits) -> Result<Decoder, Corrupt> {
        let left = count;
        Ok(match kind {
            ArchivedKind::LongString => Decoder::Text(LongText::new(count, limits)?),
            ArchivedKind::List => Decoder::List { list: Box::default(), left },
            ArchivedKind::Set => Decoder::Set { set: Set::new(), left },
            ArchivedKind::SortedSet => {
                let mut set = SortedSet::new();
                set.prepare_for(usize::try_from(count).unwrap_or(usize::MAX), &limits.sorted_set);
                Decoder::SortedSet { set, left }
            }
            ArchivedKind::Hash => Decoder::Hash { hash: Hash::new(), left, expires: false },
            ArchivedKind::ExpiringHash => Decoder::Hash { hash: Hash::new(), left, expires: true },
            ArchivedKind::Stream => Decoder::Stream(Box::new(StreamDecoder::new(count, false))),
            ArchivedKind::StreamWithProducers => Decoder::Stream(Box::new(StreamDecoder::new(count, true))),
            ArchivedKind::Extension => Decoder::Extension(Box::new(ExtensionDecoder::new(count)?)),
            _ => return Err(Corrupt::Columns),
        })
    }

    /// Reads about `budget` bytes, and subtracts them from the budget. Returns the value if it is complete. Returns
    /// `None` if the budget is used up or the run ends.
    pub fn step(
        &mut self,
        input: &mut Input<'_>,
        limits: &Limits,
        budget: &mut usize,
    ) -> Result<Option<Value>, Corrupt> {
        loop {
            match self {
                Decoder::Extension(value) if value.has_all() => {
                    return Ok(value.build(budget)?.map(Value::Extension));
                }
                _ => {}
            }
            if let Some(value) = self.finish(limits)? {
                return Ok(Some(value));
            }
            if *budget == 0 || input.columns.is_at_end() {
                return Ok(None);
            }
            let before = input.columns.in_texts();
            self.advance(input, limits)?;
            let read = input.columns.in_texts() - before;
            *budget = budget.saturating_sub(read + ELEMENT_COST);
        }
    }

    /// Returns whether work is left for which no input is needed.
    pub fn is_building(&self) -> bool {
        matches!(self, Decoder::Extension(value) if value.has_all())
    }

    /// Returns the value if it is complete.
    fn finish(&mut self, limits: &Limits) -> Result<Option<Value>, Corrupt> {
        Ok(Some(match self {
            Decoder::Text(long) if long.is_complete() => Value::String(std::mem::take(&mut long.text)),
            Decoder::List { list, left: 0 } => {
                let mut list = List::Large(std::mem::take(list));
                list.choose_encoding(&limits.list);
                filled(list.as_ref().is_empty(), Value::List(list))?
            }
            Decoder::Set { set, left: 0 } => filled(set.is_empty(), Value::Set(std::mem::take(set)))?,
            Decoder::SortedSet { set, left: 0 } => {
                filled(set.is_empty(), Value::SortedSet(std::mem::take(set)))?
            }
            Decoder::Hash { hash, left: 0, .. } => {
                filled(hash.is_empty(), Value::Hash(std::mem::take(hash)))?
            }
            Decoder::Stream(stream) => return Ok(stream.finish().map(Value::Stream)),
            _ => return Ok(None),
        }))
    }

    /// Reads one element.
    fn advance(&mut self, input: &mut Input<'_>, limits: &Limits) -> Result<(), Corrupt> {
        match self {
            Decoder::Text(long) => long.push(input.text()?)?,
            Decoder::List { list, left } => {
                let (kind, bytes) = (input.columns.kind()?, input.text()?);
                match kind {
                    ArchivedKind::Pack => {
                        Listpack::validate(bytes).ok_or(WrongValue::Listpack)?;
                        list.push_packed_node(bytes.to_vec());
                    }
                    ArchivedKind::Element if !bytes.is_empty() => list.push_unpacked_node(bytes.to_vec()),
                    _ => return Err(Corrupt::Columns),
                }
                if limits.compresses_lists && list.memory() > limits.uncompressed_bytes {
                    list.compress_loaded();
                }
                *left -= 1;
            }
            Decoder::Set { set, left } => {
                let member = input.text()?;
                if set.is_empty() && *left > limits.set.intset_entries as u64 {
                    let count = usize::try_from(*left).unwrap_or(usize::MAX);
                    *set = Set::for_members(member, count, &limits.set);
                }
                if !set.add(member, &limits.set) {
                    return Err(WrongValue::Duplicate.into());
                }
                *left -= 1;
            }
            Decoder::SortedSet { set, left } => {
                let (member, score) = (input.text()?, f64::from_bits(input.number()?));
                set.add_stored(member, score, &limits.sorted_set).map_err(|_| WrongValue::Score)?;
                *left -= 1;
            }
            Decoder::Hash { hash, left, expires } => {
                let (field, value) = (input.text()?, input.text()?);
                let expiry = if *expires { expiry(input.number()?)? } else { SetExpiry::End };
                if hash.is_empty() {
                    // More fields than this make no difference.
                    let most = limits.hash.listpack_entries.saturating_add(1);
                    let count = usize::try_from(*left).unwrap_or(usize::MAX).min(most).saturating_mul(2);
                    hash.prepare_for(std::iter::repeat_n(field, count), &limits.hash);
                }
                if !hash.set(field, value, expiry, NEVER_EXPIRED, &limits.hash) {
                    return Err(WrongValue::Duplicate.into());
                }
                *left -= 1;
            }
            Decoder::Stream(stream) => stream.advance(input, limits)?,
            Decoder::Extension(value) => value.advance(input, limits)?,
        }
        Ok(())
    }
}

/// A string that comes in several texts.
pub(crate) struct LongText {
    pub text: Vec<u8>,
    left: usize,
}

impl LongText {
    pub fn new(length: u64, limits: &Limits) -> Result<LongText, Corrupt> {
        let left = usize::try_from(length).ok().filter(|&length| length <= limits.string_bytes);
        Ok(LongText { text: Vec::new(), left: left.ok_or(WrongValue::TooLong(length))? })
    }

    pub fn is_complete(&self) -> bool {
        self.left == 0
    }

    pub fn push(&mut self, piece: &[u8]) -> Result<(), Corrupt> {
        let LongText { text, left } = self;
        if piece.is_empty() || piece.len() > *left {
            return Err(Corrupt::Columns);
        }
        if text.capacity() - text.len() < piece.len() {
            // The announced length may be false. So no more is reserved than twice what has come.
            let more = (*left).min(text.len().max(piece.len()));
            text.try_reserve_exact(more).map_err(|_| WrongValue::TooLong(more as u64))?;
        }
        text.extend_from_slice(piece);
        *left -= piece.len();
        Ok(())
    }
}

/// Returns a value, or an error if it has no elements.
fn filled(is_empty: bool, value: Value) -> Result<Value, Corrupt> {
    if is_empty {
        return Err(WrongValue::Empty.into());
    }
    Ok(value)
}

/// Returns the expiry of a field.
fn expiry(time: u64) -> Result<SetExpiry, Corrupt> {
    match time {
        NONE => Ok(SetExpiry::End),
        0 => Err(WrongValue::Expiry.into()),
        time => Ok(SetExpiry::At(time.min(LATEST_EXPIRY))),
    }
}

/// Reads a compact collection. `scratch` is memory that is used again.
#[inline(never)]
pub(crate) fn compact(
    kind: ArchivedKind,
    bytes: &[u8],
    limits: &Limits,
    scratch: &mut Vec<u8>,
) -> Result<Value, Corrupt> {
    // This is the form that `rdb` reads: the same bytes behind their length.
    scratch.clear();
    let kind = match kind {
        ArchivedKind::ListPack => {
            Listpack::validate(bytes).ok_or(WrongValue::Listpack)?;
            let mut list = List::Listpack(bytes.to_vec());
            list.choose_encoding(&limits.list);
            return filled(list.as_ref().is_empty(), Value::List(list));
        }
        ArchivedKind::SetIntset => kind::SET_INTSET,
        ArchivedKind::SetPack => kind::SET_LISTPACK,
        ArchivedKind::SortedSetPack => kind::SORTED_SET_LISTPACK,
        ArchivedKind::HashPack => kind::HASH_LISTPACK,
        ArchivedKind::ExpiringHashPack => {
            // The earliest expiry time is not needed.
            write::milliseconds(0, scratch);
            kind::HASH_EXPIRING_LISTPACK
        }
        _ => return Err(Corrupt::Columns),
    };
    write::length(bytes.len() as u64, scratch);
    scratch.extend_from_slice(bytes);
    let mut input = Reader::new(scratch, limits.string_bytes);
    let value = rdb::Decoder::new(kind).step(&mut input, limits, &mut { usize::MAX })?;
    value.ok_or(Corrupt::Columns)
}
