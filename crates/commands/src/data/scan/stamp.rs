//! The cursors of clients of a plain port. These may come to another primary between two steps, whose keys have another order.
//!
//! So the last bits of a cursor tell the epoch of its primary, and the iteration begins anew with any other cursor. It may repeat
//! keys then, and misses none. Cursors stay below 2^53.

use crate::state::facts::CoreFacts;
use crate::state::Session;
use cluster::PlainRoute;

const BITS: u32 = 10;
const MASK: u64 = (1 << BITS) - 1;

/// The last bits of a client's cursors. Other clients than those of a plain port have none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stamp(Option<u64>);

impl Stamp {
    pub fn of(session: &Session, facts: &CoreFacts) -> Stamp {
        Stamp(session.is_plain.then(|| match facts.plain_route() {
            Some(PlainRoute::Here(primary)) => primary.epoch % (MASK - 1) + 1,
            _ => MASK,
        }))
    }

    /// Returns a cursor of SCAN for the client. It loses its last bits, which are 0 unless a slot has millions of keys.
    pub fn put(self, cursor: u64) -> u64 {
        self.0.filter(|_| cursor != 0).map_or(cursor, |stamp| cursor & !MASK | stamp)
    }

    /// Returns the cursor of SCAN at which the client goes on.
    pub fn take(self, number: u64) -> u64 {
        self.0.map_or(number, |stamp| if number & MASK == stamp { number & !MASK } else { 0 })
    }

    /// Does the same as [`Stamp::put`] for the cursor of a collection, which has 32 bits.
    pub fn put_behind(self, cursor: u64) -> u64 {
        self.0.map_or(cursor, |_| self.put(cursor << BITS))
    }

    /// Undoes [`Stamp::put_behind`].
    pub fn take_from_behind(self, number: u64) -> u64 {
        self.0.map_or(number, |_| self.take(number) >> BITS)
    }
}
