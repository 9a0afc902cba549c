//! Compares all keys of some slots: first those that only the target has, whose deletion makes room, and then those of the source.

use super::dumps::{self, Dump, Portion};
use super::equality::{Difference, difference};
use crate::mirror::fault::Step;
use crate::mirror::key::Key;
use crate::mirror::nodes::{Listing, Side};
use crate::restore::payloads::now_ms;
use slot::SlotSet;

pub struct Sweep {
    of_source: Listing,
    of_target: Listing,
    /// The keys that are listed and not compared yet.
    portions: Vec<Portion>,
}

/// A key, with its dump from the source and with how the target differs.
pub struct Compared {
    pub key: Key,
    pub result: Step<(Dump, Option<Difference>)>,
}

impl Sweep {
    pub fn new(source: &Side, target: &Side, slots: &SlotSet) -> Sweep {
        Sweep {
            of_source: Listing::new(source, slots),
            of_target: Listing::new(target, slots),
            portions: Vec::new(),
        }
    }

    /// Compares the next keys, as far as they are in `slots`. Returns `None` at the end.
    pub fn step(
        &mut self,
        source: &mut Side,
        target: &mut Side,
        slots: &SlotSet,
    ) -> Step<Option<Vec<Compared>>> {
        if self.portions.is_empty() {
            let keys = match self.of_target.next_page(target)? {
                Some(keys) => dumps::perhaps_missing(source, &keys),
                None => match self.of_source.next_page(source)? {
                    Some(keys) => keys,
                    None => return Ok(None),
                },
            };
            self.portions = dumps::portions(keys, &mut [source, target]);
        }
        let mut keys = self.portions.pop().unwrap_or_default().keys;
        keys.retain(|key| slots.contains(key.slot()));
        let pairs = dumps::read(source, &keys).into_iter().zip(dumps::read(target, &keys));
        let now_ms = now_ms();
        let results = pairs.map(|(ours, theirs)| {
            let (ours, theirs) = (ours?, theirs?);
            let difference = difference(&ours, &theirs, now_ms);
            Ok((ours, difference))
        });
        Ok(Some(keys.into_iter().zip(results).map(|(key, result)| Compared { key, result }).collect()))
    }
}
