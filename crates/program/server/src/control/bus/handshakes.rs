//! The handshakes that other hosts have under way on the bus port, and which one gives way when there are too many.
//!
//! A new connection is never refused. The address with the most handshakes loses its oldest one instead. So a host that
//! opens many connections displaces only its own.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// How many handshakes may be under way. That is enough for all nodes of the largest cluster at once.
const MOST_HANDSHAKES: usize = 1024;

/// Handshakes by address, and by their numbers, which grow.
pub(super) struct Handshakes<T> {
    by_address: BTreeMap<IpAddr, BTreeMap<u64, T>>,
    count: usize,
    last_number: u64,
}

impl<T> Handshakes<T> {
    pub fn new() -> Handshakes<T> {
        Handshakes { by_address: BTreeMap::new(), count: 0, last_number: 0 }
    }

    /// Adds a handshake, and returns its number. If there are too many, drops another one.
    pub fn begin(&mut self, from: IpAddr, handshake: T) -> u64 {
        if let Some((address, number)) = self.next_to_go() {
            self.end(address, number);
        }
        self.last_number += 1;
        self.count += 1;
        self.by_address.entry(from).or_default().insert(self.last_number, handshake);
        self.last_number
    }

    /// Drops a handshake, if it is still there.
    pub fn end(&mut self, from: IpAddr, number: u64) {
        let Some(its) = self.by_address.get_mut(&from) else { return };
        self.count -= usize::from(its.remove(&number).is_some());
        if its.is_empty() {
            self.by_address.remove(&from);
        }
    }

    fn next_to_go(&self) -> Option<(IpAddr, u64)> {
        if self.count < MOST_HANDSHAKES {
            return None;
        }
        let oldest = self
            .by_address
            .iter()
            .filter_map(|(&address, its)| Some((its.len(), Reverse(*its.keys().next()?), address)));
        oldest.max().map(|(_, Reverse(number), address)| (address, number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use std::rc::Rc;

    fn host(number: u32) -> IpAddr {
        Ipv4Addr::from_bits(number).into()
    }

    #[test]
    fn a_host_with_many_handshakes_displaces_only_its_own() {
        let (mut all, peer, stranger) = (Handshakes::new(), Rc::new(()), Rc::new(()));
        all.begin(host(1), Rc::clone(&peer));
        for _ in 0..3 * MOST_HANDSHAKES {
            all.begin(host(2), Rc::clone(&stranger));
        }
        let last = all.begin(host(3), Rc::clone(&peer));
        assert_eq!((Rc::strong_count(&peer) - 1, Rc::strong_count(&stranger) - 1), (2, MOST_HANDSHAKES - 2));
        all.end(host(3), last);
        all.end(host(2), 2);
        assert_eq!((all.count, all.by_address.len()), (MOST_HANDSHAKES - 1, 2));
    }

    #[test]
    fn among_equals_the_oldest_goes() {
        let mut all = Handshakes::new();
        for number in 0..=MOST_HANDSHAKES as u32 {
            all.begin(host(number), ());
        }
        assert_eq!((all.count, all.by_address.keys().next()), (MOST_HANDSHAKES, Some(&host(1))));
    }
}
