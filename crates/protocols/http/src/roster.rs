//! Decides which connection ends when there are too many. A new connection always gets in, so nobody can lock others out by
//! keeping connections open.
//!
//! The one that ends belongs to the machine that has most. Among these, one that has never logged in ends before one that has,
//! and then the one that has been without a request for the longest time.

use std::cmp::Reverse;
use std::net::{IpAddr, Ipv6Addr};

/// The open connections, each with a value of the caller.
pub struct Roster<T> {
    most: usize,
    last_id: u64,
    /// The connection that has come or was used last is at the end.
    places: Vec<Place<T>>,
}

struct Place<T> {
    id: u64,
    machine: IpAddr,
    has_logged_in: bool,
    value: T,
}

impl<T> Roster<T> {
    /// Makes a roster for so many connections.
    pub fn new(most: usize) -> Roster<T> {
        Roster { most, last_id: 0, places: Vec::new() }
    }

    /// Adds a connection, whose value `make` makes of its id. Returns the value of the connection that has to end for it.
    pub fn admit(&mut self, peer: IpAddr, make: impl FnOnce(u64) -> T) -> Option<T> {
        let ended = self.next_to_end().map(|at| self.places.remove(at).value);
        self.last_id += 1;
        let id = self.last_id;
        self.places.push(Place { id, machine: machine(peer), has_logged_in: false, value: make(id) });
        ended
    }

    /// A request of this connection has passed the login.
    pub fn handle_login(&mut self, id: u64) {
        if let Some(place) = self.take(id) {
            self.places.push(Place { has_logged_in: true, ..place });
        }
    }

    /// Removes a connection that has ended, and returns its value.
    pub fn remove(&mut self, id: u64) -> Option<T> {
        self.take(id).map(|place| place.value)
    }

    fn take(&mut self, id: u64) -> Option<Place<T>> {
        let at = self.places.iter().position(|place| place.id == id)?;
        Some(self.places.remove(at))
    }

    fn next_to_end(&self) -> Option<usize> {
        let rank = |&at: &usize| {
            let Place { machine, has_logged_in, .. } = self.places[at];
            (Reverse(self.places.iter().filter(|other| other.machine == machine).count()), has_logged_in, at)
        };
        (0..self.places.len()).filter(|_| self.places.len() >= self.most).min_by_key(rank)
    }
}

/// Returns what tells machines apart. One machine can use all IPv6 addresses of its network.
fn machine(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(roster: &mut Roster<u64>, peer: &str) -> Option<u64> {
        roster.admit(peer.parse().unwrap(), |id| id)
    }

    #[test]
    fn a_flood_from_one_machine_ends_only_its_own_connections() {
        let mut roster = Roster::new(4);
        assert_eq!(admit(&mut roster, "2001:db8:1::1"), None);
        let ended: Vec<u64> =
            (1..=6).filter_map(|host| admit(&mut roster, &format!("2001:db8:2::{host}"))).collect();
        assert_eq!(ended, [2, 3, 4]);
    }

    #[test]
    fn strangers_end_first_and_then_who_has_been_idle_longest() {
        let mut roster = Roster::new(3);
        (0..3).for_each(|_| assert_eq!(admit(&mut roster, "192.0.2.1"), None));
        [2, 1].into_iter().for_each(|id| roster.handle_login(id));
        assert_eq!(admit(&mut roster, "192.0.2.1"), Some(3));
        roster.handle_login(4);
        assert_eq!(admit(&mut roster, "192.0.2.1"), Some(2));
        assert_eq!(roster.remove(1), Some(1));
        assert_eq!(admit(&mut roster, "192.0.2.1"), None);
    }
}
