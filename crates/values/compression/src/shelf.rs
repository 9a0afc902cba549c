//! The dictionaries of a node. Values go from core to core, so all cores share them.
//!
//! 1. One dictionary is *current*: values are compressed with it. The others stay while a value needs them.
//! 2. A dictionary counts its users: the values, and the shelf while it is current. With the last one it is gone, and its
//!    number is free. Nobody can become a user after that.

use crate::codec::Effort;
use arc_swap::ArcSwapOption;
use std::sync::atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use zstd_safe::{CDict, DDict};

const PLACES: usize = 15;

/// The number of a dictionary, in four bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DictionaryId(u8);

impl DictionaryId {
    /// Stands for compression without a dictionary.
    pub const NONE: DictionaryId = DictionaryId(0);

    /// Makes a number from its four bits.
    #[inline]
    pub fn from_bits(bits: u8) -> DictionaryId {
        DictionaryId(bits & 15)
    }

    /// Returns the four bits.
    #[inline]
    pub fn bits(self) -> u8 {
        self.0
    }
}

/// A counter that has its cache line to itself.
#[repr(align(64))]
struct Users(AtomicUsize);

/// A dictionary, prepared for the codec.
pub struct Dictionary {
    id: DictionaryId,
    bytes: Box<[u8]>,
    /// One for each [`Effort`], from its first use on.
    compressing: [OnceLock<CDict<'static>>; 2],
    decompressing: DDict<'static>,
    users: Users,
}

impl Dictionary {
    pub(crate) fn new(bytes: &[u8]) -> Dictionary {
        Dictionary {
            id: DictionaryId::NONE,
            bytes: bytes.into(),
            compressing: Default::default(),
            decompressing: DDict::create(bytes),
            users: Users(AtomicUsize::new(1)),
        }
    }

    pub(crate) fn for_compression(&self, effort: Effort) -> &CDict<'static> {
        self.compressing[effort as usize].get_or_init(|| CDict::create(&self.bytes, effort.level()))
    }

    pub(crate) fn for_decompression(&self) -> &DDict<'static> {
        &self.decompressing
    }

    /// Returns the number of the dictionary.
    pub fn id(&self) -> DictionaryId {
        self.id
    }

    /// Adds a user, and returns the number that it keeps. Fails if the dictionary has just lost its last one.
    pub fn add_user(&self) -> Option<DictionaryId> {
        let more = |users: usize| (users > 0).then_some(users + 1);
        self.users.0.try_update(Ordering::AcqRel, Ordering::Acquire, more).ok().map(|_| self.id)
    }
}

/// The dictionaries of a node.
#[derive(Default)]
pub struct Shelf {
    places: [ArcSwapOption<Dictionary>; PLACES],
    current: ArcSwapOption<Dictionary>,
    current_id: AtomicU8,
    changes: AtomicU64,
}

impl Shelf {
    /// Lets `work` use the current dictionary, if there is one.
    pub fn with_current<T>(&self, work: impl FnOnce(Option<&Dictionary>) -> T) -> T {
        work(self.current.load().as_deref())
    }

    /// Lets `work` use the dictionary of a value, which is one of its users.
    pub fn with<T>(&self, id: DictionaryId, work: impl FnOnce(Option<&Dictionary>) -> T) -> T {
        match usize::from(id.0).checked_sub(1) {
            None => work(None),
            Some(place) => {
                work(Some(self.places[place].load().as_deref().expect("a dictionary outlives its users")))
            }
        }
    }

    /// Returns the number of the current dictionary.
    pub fn current(&self) -> DictionaryId {
        DictionaryId(self.current_id.load(Ordering::Acquire))
    }

    /// Returns how often the current dictionary has changed.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// Returns how many dictionaries there are.
    pub fn count(&self) -> usize {
        self.places.iter().filter(|place| place.load().is_some()).count()
    }

    /// Returns whether a value needs the current dictionary.
    pub(crate) fn is_current_used(&self) -> bool {
        self.with_current(|current| current.is_some_and(|it| it.users.0.load(Ordering::Acquire) > 1))
    }

    /// Removes a user of a dictionary.
    pub fn remove_user(&self, id: DictionaryId) {
        if self.with(id, |it| it.is_some_and(|it| it.users.0.fetch_sub(1, Ordering::AcqRel) == 1)) {
            self.places[usize::from(id.0) - 1].store(None);
        }
    }

    /// Makes a dictionary the current one, or none. Fails if all numbers are in use. Only one thread at a time may call this.
    pub(crate) fn replace(&self, dictionary: Option<Dictionary>) -> bool {
        let new = match (dictionary, self.places.iter().position(|place| place.load().is_none())) {
            (None, _) if self.current() == DictionaryId::NONE => return true,
            (None, _) => None,
            (Some(_), None) => return false,
            (Some(dictionary), Some(place)) => {
                let new = Arc::new(Dictionary { id: DictionaryId(place as u8 + 1), ..dictionary });
                self.places[place].store(Some(Arc::clone(&new)));
                Some(new)
            }
        };
        self.current_id.store(new.as_ref().map_or(0, |new| new.id.0), Ordering::Release);
        if let Some(old) = self.current.swap(new) {
            self.remove_user(old.id);
        }
        self.changes.fetch_add(1, Ordering::AcqRel);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn adopt_and_use(shelf: &Shelf) -> Option<DictionaryId> {
        let is_adopted = shelf.replace(Some(Dictionary::new(b"some bytes that values share")));
        shelf.with_current(|current| current.filter(|_| is_adopted)?.add_user())
    }

    #[test]
    fn a_dictionary_stays_as_long_as_a_value_needs_it() {
        let shelf = Shelf::default();
        let used: Vec<DictionaryId> = std::iter::from_fn(|| adopt_and_use(&shelf)).collect();
        assert_eq!((used.len(), shelf.count()), (PLACES, PLACES));
        shelf.remove_user(used[3]);
        assert_eq!(adopt_and_use(&shelf), Some(used[3]));

        used.iter().for_each(|&id| shelf.remove_user(id));
        assert_eq!((shelf.count(), shelf.is_current_used()), (1, false));
        let late = shelf.current.load_full().expect("it is current");
        shelf.replace(None);
        assert_eq!((shelf.count(), late.add_user()), (0, None));
    }
}
