//! The expiries of a large hash: the expiry of each field, and the fields in the order of their expiries.
//!
//! The order names a field by its hash, so the name is stored only once more. A hash in which no field expires has neither, and
//! reads look at expiries only if a field has expired. So expiry costs nothing where it is not used.

use crate::dict::{Dict, keyed_hash};
use crate::footprint::allocated;
use crate::repack::Repacking;
use crate::stream::{IdMap, StreamId};
use std::collections::BTreeSet;
use std::mem;

/// The bytes of an expiry: see [`super::LATEST_EXPIRY`].
const TIME: usize = 6;

/// The expiries of a large hash.
#[derive(Clone, Debug)]
pub struct Expiries {
    times: Dict,
    /// Each expiry with the hash of its field in `times`. Fields that agree in both share an entry.
    order: IdMap<()>,
}

impl Expiries {
    pub(super) fn new(seed: u64) -> Expiries {
        // The entries of this dict are some of those of the hash, so the seeds should differ.
        Expiries { times: Dict::new(keyed_hash(seed, b"expiries")), order: IdMap::default() }
    }

    /// Returns the expiry of a field.
    pub(super) fn get(&self, field: &[u8]) -> Option<u64> {
        self.times.get(field).map(time_of)
    }

    /// Returns the earliest expiry.
    pub(super) fn first(&self) -> Option<u64> {
        self.order.first().map(|id| id.ms)
    }

    /// Returns the field that expires first.
    pub(super) fn first_field(&self) -> Option<&[u8]> {
        self.field_of(self.order.first()?)
    }

    fn field_of(&self, id: StreamId) -> Option<&[u8]> {
        self.times.with_hash(id.seq).find(|(_, time)| time_of(time) == id.ms).map(|(field, _)| field)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    pub(super) fn set(&mut self, field: &[u8], at_ms: u64) {
        let at_ms = at_ms.min(super::LATEST_EXPIRY);
        self.remove(field);
        let place = self.times.find(field);
        self.times.insert_at(place, field, &at_ms.to_le_bytes()[..TIME]);
        self.order.insert(StreamId::new(at_ms, place.hash()), ());
    }

    /// Removes the expiry of a field, if it has one.
    pub(super) fn remove(&mut self, field: &[u8]) {
        let place = self.times.find(field);
        let Some(id) = self.times.value_at(place).map(|time| StreamId::new(time_of(time), place.hash()))
        else {
            return;
        };
        self.times.remove_at(place);
        if self.field_of(id).is_none() {
            self.order.remove(id);
        }
    }

    /// Returns the bytes of heap in use, the struct included.
    pub(super) fn memory(&self) -> usize {
        allocated(mem::size_of::<Expiries>()) + self.times.memory() + self.order.memory()
    }

    pub(super) fn repack(&mut self, repacking: &mut Repacking) {
        repacking.parts(2, |part, repacking| match part {
            0 => self.times.repack(repacking),
            _ => self.order.repack(repacking),
        });
    }

    pub(super) fn dismantle(&mut self, steps: usize) -> bool {
        self.order.dismantle(steps) && self.times.dismantle(steps)
    }

    /// Panics unless there are expiries, all of them of these fields, and the order has exactly the same ones.
    pub(super) fn check_invariants(&self, fields: &Dict) {
        self.times.check_invariants();
        self.order.check_invariants();
        assert!(!self.is_empty() && self.times.iter().all(|(field, _)| fields.contains(field)));
        let id_of = |(field, time)| StreamId::new(time_of(time), keyed_hash(self.times.seed(), field));
        let ids: BTreeSet<StreamId> = self.times.iter().map(id_of).collect();
        assert!(self.order.range(StreamId::MIN).map(|(id, ())| id).eq(ids), "the order has other expiries");
    }
}

fn time_of(bytes: &[u8]) -> u64 {
    let mut all = [0; 8];
    all[..TIME].copy_from_slice(bytes);
    u64::from_le_bytes(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_with_one_hash_and_one_time_expire_both() {
        let mut expiries = Expiries::new(1);
        let fields = [0, 1].map(|number| crate::dict::colliding(expiries.times.seed(), number));
        fields.iter().for_each(|field| expiries.set(field, 5));
        for field in &fields {
            assert_eq!((expiries.order.len(), expiries.first_field()), (1, Some(&field[..])));
            expiries.remove(field);
        }
        assert_eq!(expiries.first(), None);
    }
}
