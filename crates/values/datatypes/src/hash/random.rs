//! Random fields of a hash, each with the same probability.
//!
//! A large hash draws from all its fields, and draws again if it meets an expired one. It is walked only if so few fields are
//! left that drawing would take as long.

use super::{HashRef, LargeHash, is_expired};
use crate::dict::{Selection, below};
use crate::listpack::Item;

/// So many fields are listed at most, to draw from them.
const MOST_LISTED: usize = 1 << 16;

type Pair<'a> = (Item<'a>, Item<'a>);

/// The fields of a hash that have not expired, to be drawn one by one. There is at least one.
pub struct Draws<'a>(Source<'a>);

enum Source<'a> {
    Listed(Vec<Pair<'a>>),
    /// A hash, and the time.
    Large(&'a LargeHash, u64),
}

impl<'a> Draws<'a> {
    /// Returns a random field with its value.
    pub fn next(&self, draw: &mut dyn FnMut() -> u64) -> Pair<'a> {
        match self.0 {
            Source::Listed(ref pairs) => pairs[below(pairs.len(), draw)],
            Source::Large(large, now_ms) => loop {
                let (field, value) = large.fields.random(draw).expect("there is a field");
                if large.is_live(field, now_ms) {
                    return (Item::Str(field), Item::Str(value));
                }
            },
        }
    }
}

impl LargeHash {
    /// Returns whether a field that is stored has not expired.
    fn is_live(&self, field: &[u8], now_ms: u64) -> bool {
        let expiry = self.overdue(now_ms).and_then(|expiries| expiries.get(field));
        expiry.is_none_or(|at| !is_expired(at, now_ms))
    }
}

impl<'a> HashRef<'a> {
    /// Returns a random field with its value.
    pub fn random(self, now_ms: u64, draw: &mut dyn FnMut() -> u64) -> Option<Pair<'a>> {
        match self {
            HashRef::Large(_) => self.draws(1, now_ms).map(|draws| draws.next(draw)),
            _ => self.iter(now_ms).nth(below(self.live_len(usize::MAX, now_ms), draw)),
        }
    }

    /// Prepares about `count` draws of fields that may repeat. Returns `None` if there is no field.
    pub fn draws(self, count: usize, now_ms: u64) -> Option<Draws<'a>> {
        let few = count.min(MOST_LISTED);
        match self {
            HashRef::Large(large)
                if large.overdue(now_ms).is_none() || self.live_len(few + 1, now_ms) > few =>
            {
                (!self.is_empty()).then_some(Draws(Source::Large(large, now_ms)))
            }
            _ => {
                let pairs: Vec<Pair<'a>> = self.iter(now_ms).collect();
                (!pairs.is_empty()).then_some(Draws(Source::Listed(pairs)))
            }
        }
    }

    /// Passes `count` different random fields with their values to `f`, or all fields if there are no more. Their order has no
    /// meaning.
    pub fn sample(
        self,
        count: usize,
        now_ms: u64,
        draw: &mut dyn FnMut() -> u64,
        f: &mut dyn FnMut(Item<'_>, Item<'_>),
    ) {
        // If few fields are left out, passing over all of them is cheaper than drawing the last ones again and again.
        let many = count.saturating_mul(3).saturating_add(1);
        let live = self.live_len(if matches!(self, HashRef::Large(_)) { many } else { usize::MAX }, now_ms);
        match self {
            HashRef::Large(large) if live == many => {
                large.fields.draw_different(count, draw, &mut |field, value| {
                    large.is_live(field, now_ms).then(|| f(Item::Str(field), Item::Str(value))).is_some()
                })
            }
            _ => {
                let mut chosen = Selection::new(count, live);
                let sampled = self.iter(now_ms).filter(|_| chosen.next(draw));
                sampled.for_each(|(field, value)| f(field, value));
            }
        }
    }
}
