//! Reading a value in steps.
//!
//! A [`Decoder`] gets the kind of the value (the number before it), and then the input again and again, each time with
//! a budget of bytes. Between two steps the core does other work. The decoder keeps no reference to the input, so its
//! owner can store both.
//!
//! ```text
//!     kind --> Start --> List, Set, SortedSet, Hash: elements left --> value
//!                   \--> Stream: decode_stream.rs --------------/
//!                   \--> String: decode_string.rs --------------/
//!                   \--> Template: decode_template.rs ----------/
//!                   \--> Module: module/decode.rs ------------/
//!                   \--> Array: array.rs ---------------------/
//!                    \-> blob, read at once --------------------/
//! ```
//!
//! 1. A step reads whole elements or blobs. A blob is a listpack, intset, ziplist or zipmap; it is read, checked and
//!    made a value at once. Large values consist of many elements or blobs, unless encodings are configured to be
//!    large. A long string is read in pieces.
//! 2. If the input ends inside an element, the reader goes back to the element's beginning and the state does not
//!    change. The caller can try again when it has more bytes ([`Corrupt::Truncated`]). An empty collection
//!    ([`Corrupt::Empty`]) is read to its end, so that the bytes after it can be read.
//! 3. No memory is reserved for a count. It is only believed as its elements come.
//! 4. The value gets the encoding that Redis 7.2 would give it, with the limits of this node.
//!
//! Fields of a hash that have expired are read like all others, because only the caller knows the time.

use crate::array::ArrayDecoder;
use crate::blob;
use crate::decode_hash::{HashDecoder, earliest, hash_of_blob};
use crate::decode_stream::StreamDecoder;
use crate::decode_string::LongString;
use crate::decode_template::TemplateDecoder;
use crate::module::ModuleDecoder;
use crate::read::Reader;
use crate::value::{NODE_LISTPACK, NODE_UNPACKED, Value, kind};
use crate::ziplist;
use crate::{Corrupt, Lack, Limits};
use datatypes::intset::Intset;
use datatypes::list::{End, List, Quicklist};
use datatypes::listpack::{self, Item};
use datatypes::set::Set;
use datatypes::sorted_set::SortedSet;
use datatypes::stored::Nodes;
use std::borrow::Cow;

/// How many bytes of the budget an element costs in addition to its own.
const ELEMENT_COST: usize = 32;

/// A value that is being read.
pub struct Decoder {
    state: State,
}

enum State {
    Start(u8),
    String(LongString),
    List { kind: u8, left: u64, list: Box<Quicklist> },
    Set { kind: u8, left: u64, set: Set },
    SortedSet { kind: u8, left: u64, set: SortedSet },
    Hash(HashDecoder),
    Template(Box<TemplateDecoder>),
    Stream(Box<StreamDecoder>),
    Module(Box<ModuleDecoder>),
    Array(Box<ArrayDecoder>),
}

impl Decoder {
    /// Returns the decoder of a value of this kind.
    pub fn new(kind: u8) -> Decoder {
        Decoder { state: State::Start(kind) }
    }

    /// Reads about `budget` bytes, and subtracts them from the budget. Returns the value if it is complete.
    pub fn step(
        &mut self,
        input: &mut Reader<'_>,
        limits: &Limits,
        budget: &mut usize,
    ) -> Result<Option<Value>, Corrupt> {
        loop {
            let (start, expanded) = (input.position(), input.expanded());
            let result = self.advance(input, limits);
            if result.as_ref().is_err_and(|&reason| reason != Corrupt::Empty) {
                input.set_position(start);
            }
            let cost = input.position() - start + input.expanded() - expanded + ELEMENT_COST;
            *budget = budget.saturating_sub(cost);
            let value = result?;
            if value.is_some() || *budget == 0 {
                return Ok(value);
            }
        }
    }

    /// Reads one piece. Returns the value if that was the last.
    fn advance(&mut self, input: &mut Reader<'_>, limits: &Limits) -> Result<Option<Value>, Corrupt> {
        match &mut self.state {
            State::Start(kind) => {
                let kind = *kind;
                match start(kind, input, limits)? {
                    Begun::Value(value) => return Ok(Some(value)),
                    Begun::More(state) => self.state = state,
                }
            }
            State::String(text) => return Ok(text.advance(input)?.map(Value::String)),
            State::List { kind, left, list } => {
                if *left == 0 {
                    return finish_list(std::mem::take(list), limits).map(Some);
                }
                match *kind {
                    kind::LIST => list.push(&input.string()?, End::Back, &limits.list),
                    kind::LIST_ZIPLISTS => list.push_packed_node(from_ziplist(&input.string()?)?),
                    _ => node(input, list)?,
                }
                if limits.compresses_lists && list.memory() > limits.uncompressed_bytes {
                    list.compress_loaded();
                }
                *left -= 1;
            }
            State::Set { kind, left, set } => {
                if *left == 0 {
                    return Ok(Some(Value::Set(std::mem::take(set))));
                }
                if *kind == kind::SET_EXPIRING && input.length()? != 0 {
                    return Err(Corrupt::Lacking(Lack::ExpiringMembers));
                }
                let member = input.string()?;
                if set.is_empty() && *left > limits.set.intset_entries as u64 {
                    let count = usize::try_from(*left).unwrap_or(usize::MAX);
                    *set = Set::for_members(&member, count, &limits.set);
                }
                if !set.add(&member, &limits.set) {
                    return Err(Corrupt::Duplicate);
                }
                *left -= 1;
            }
            State::SortedSet { kind, left, set } => {
                if *left == 0 {
                    return Ok(Some(Value::SortedSet(std::mem::take(set))));
                }
                let member = input.string()?;
                let score = match *kind {
                    kind::SORTED_SET => input.binary_double()?,
                    _ => input.text_double()?,
                };
                if score == 0.0 && score.is_sign_negative() {
                    // A listpack would drop the sign.
                    set.make_large(&limits.sorted_set);
                }
                set.add_stored(&member, score, &limits.sorted_set).map_err(|_| Corrupt::Score)?;
                *left -= 1;
            }
            State::Hash(hash) => return Ok(hash.advance(input, limits)?.map(Value::Hash)),
            State::Template(hash) => return Ok(hash.advance(input, limits)?.map(Value::Hash)),
            State::Stream(stream) => return Ok(stream.advance(input, limits)?.map(Value::Stream)),
            State::Array(array) => return Ok(array.advance(input)?.map(Value::Extension)),
            State::Module(module) => return Ok(module.advance(input)?.map(Value::Extension)),
        }
        Ok(None)
    }
}

/// The result of reading the first piece.
enum Begun {
    Value(Value),
    More(State),
}

fn start(kind: u8, input: &mut Reader<'_>, limits: &Limits) -> Result<Begun, Corrupt> {
    let value = match kind {
        kind::STRING => match LongString::start(input)? {
            Some(text) => return Ok(Begun::More(State::String(text))),
            None => Value::String(input.string()?.into_owned()),
        },
        kind::LIST | kind::LIST_ZIPLISTS | kind::LIST_LISTPACKS => {
            return Ok(Begun::More(State::List {
                kind,
                left: not_zero(input.length()?)?,
                list: Box::default(),
            }));
        }
        kind::SET | kind::SET_EXPIRING => {
            if kind == kind::SET_EXPIRING {
                earliest(input)?;
            }
            let left = not_zero(input.length()?)?;
            return Ok(Begun::More(State::Set { kind, left, set: Set::new() }));
        }
        kind::SORTED_SET | kind::SORTED_SET_TEXT => {
            let left = not_zero(input.length()?)?;
            let mut set = SortedSet::new();
            set.prepare_for(usize::try_from(left).unwrap_or(usize::MAX), &limits.sorted_set);
            return Ok(Begun::More(State::SortedSet { kind, left, set }));
        }
        kind::STREAM | kind::STREAM_2 | kind::STREAM_3 | kind::STREAM_4 | kind::STREAM_5 => {
            return Ok(Begun::More(State::Stream(Box::new(StreamDecoder::new(kind)))));
        }
        kind::MODULE => return Ok(Begun::More(State::Module(Box::new(ModuleDecoder::start(input)?)))),
        kind::ARRAY => return Ok(Begun::More(State::Array(Box::new(ArrayDecoder::start(input)?)))),
        kind::LIST_ZIPLIST => {
            let mut list = Box::<Quicklist>::default();
            ziplist::read(&input.string()?, |item| {
                item.with_bytes(|element| list.push(element, End::Back, &limits.list));
                Ok(())
            })?;
            finish_list(list, limits)?
        }
        kind::SET_INTSET => {
            let bytes = input.string()?;
            Intset::validate(&bytes).ok_or(Corrupt::Intset)?;
            Value::Set(fitting_set(Set::Intset(bytes.into_owned()), limits))
        }
        kind::SET_LISTPACK => {
            let bytes = input.listpack()?;
            blob::members(&bytes)?;
            Value::Set(fitting_set(Set::Listpack(bytes.into_owned()), limits))
        }
        kind::SET_EXPIRING_LISTPACK => {
            earliest(input)?;
            let members = blob::lasting_members(&input.listpack()?)?;
            Value::Set(fitting_set(Set::Listpack(members), limits))
        }
        kind::SORTED_SET_LISTPACK => sorted_set(input.listpack()?, limits)?,
        kind::SORTED_SET_ZIPLIST => sorted_set(Cow::Owned(from_ziplist(&input.string()?)?), limits)?,
        kind::HASH_ZIPMAP
        | kind::HASH_ZIPLIST
        | kind::HASH_LISTPACK
        | kind::HASH_EXPIRING_LISTPACK
        | kind::HASH_EXPIRING_LISTPACK_DRAFT => Value::Hash(hash_of_blob(kind, input, limits)?),
        kind::HASH | kind::HASH_EXPIRING | kind::HASH_EXPIRING_DRAFT | kind::HASH_OF_VALKEY => {
            return Ok(Begun::More(State::Hash(HashDecoder::start(kind, input)?)));
        }
        kind::HASH_TEMPLATE | kind::HASH_TEMPLATE_LISTPACK => {
            return Ok(Begun::More(State::Template(Box::new(TemplateDecoder::new(kind)))));
        }
        kind::HASH_TEMPLATE_REFERENCE | kind::HASH_TEMPLATE_LISTPACK_REFERENCE => {
            return Err(Corrupt::Template("it is not in the payload"));
        }
        other => {
            let lack = Lack::of_value(other, input)?;
            return Err(lack.map_or(Corrupt::Type(other & !kind::OF_VALKEY), Corrupt::Lacking));
        }
    };
    Ok(Begun::Value(value))
}

/// Returns a count of elements, or an error if it is 0.
pub(crate) fn not_zero(count: u64) -> Result<u64, Corrupt> {
    if count == 0 {
        return Err(Corrupt::Empty);
    }
    Ok(count)
}

/// Reads a node of a list in the form that Redis uses since 7.0.
fn node(input: &mut Reader<'_>, list: &mut Quicklist) -> Result<(), Corrupt> {
    match input.length()? {
        NODE_UNPACKED => {
            let element = input.string()?;
            if element.is_empty() {
                return Err(Corrupt::Container(NODE_UNPACKED));
            }
            list.push_unpacked_node(element.into_owned());
        }
        NODE_LISTPACK => {
            let bytes = input.listpack()?;
            blob::structure(&bytes)?;
            list.push_packed_node(bytes.into_owned());
        }
        unknown => return Err(Corrupt::Container(unknown)),
    }
    Ok(())
}

fn finish_list(list: Box<Quicklist>, limits: &Limits) -> Result<Value, Corrupt> {
    // Nodes without elements were skipped.
    if list.is_empty() {
        return Err(Corrupt::Empty);
    }
    let mut list = List::Large(list);
    list.choose_encoding(&limits.list);
    Ok(Value::List(list))
}

fn fitting_set(mut set: Set, limits: &Limits) -> Set {
    let len = set.len();
    set.prepare_for(len, &limits.set);
    set
}

fn sorted_set(bytes: Cow<'_, [u8]>, limits: &Limits) -> Result<Value, Corrupt> {
    blob::filled(&bytes)?;
    let set = SortedSet::from_listpack(bytes.into_owned(), &limits.sorted_set).ok_or(Corrupt::Listpack)?;
    Ok(Value::SortedSet(set))
}

/// Returns the elements of a ziplist as a listpack.
pub(crate) fn from_ziplist(bytes: &[u8]) -> Result<Vec<u8>, Corrupt> {
    let mut pack = listpack::create();
    ziplist::read(bytes, |item| {
        match item {
            Item::Int(number) => listpack::push_back_int(&mut pack, number),
            Item::Str(text) => push(&mut pack, text)?,
        }
        Ok(())
    })?;
    Ok(pack)
}

/// Adds an element of an old encoding to a listpack. Fails if the listpack would get too large.
pub(crate) fn push(pack: &mut Vec<u8>, text: &[u8]) -> Result<(), Corrupt> {
    if !listpack::safe_to_add(pack, text.len()) {
        return Err(Corrupt::TooLong(text.len() as u64));
    }
    listpack::push_back(pack, text);
    Ok(())
}
