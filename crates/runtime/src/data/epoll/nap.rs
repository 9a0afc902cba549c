//! How long a core with epoll sleeps to gather requests.
//!
//! `gather.rs` says how many requests are worth waiting for, and for how long at most. A ring ends its sleep at that number,
//! and epoll cannot. So the core takes a *nap*, which no request ends, and learns from each nap how long the next should
//! be: shorter if the requests were there, and longer if they were not.

use crate::data::gather::Patience;

/// A shorter nap would cost as much as the turns that it saves.
const SHORTEST_US: u64 = 20;

#[derive(Debug)]
pub(super) struct Nap {
    us: u64,
}

impl Nap {
    pub(super) fn new() -> Nap {
        Nap { us: SHORTEST_US }
    }

    /// Returns the length of the next nap, in microseconds.
    pub(super) fn length_us(&self, patience: Patience) -> u64 {
        self.us.min(patience.us)
    }

    /// Learns from a nap after which so many sockets were ready.
    pub(super) fn ended(&mut self, patience: Patience, ready: usize) {
        let us = self.length_us(patience);
        let next_us = if ready >= patience.requests as usize { us - us / 4 } else { us + us / 8 };
        self.us = next_us.max(SHORTEST_US);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Patience = Patience { requests: 16, us: 400 };

    /// Returns the length of a nap after many, if one of 50 clients sends a request every `apart_us`.
    fn settled(nap: &mut Nap, apart_us: u64) -> u64 {
        (0..100).for_each(|_| nap.ended(PATIENCE, (nap.length_us(PATIENCE) / apart_us).min(50) as usize));
        nap.length_us(PATIENCE)
    }

    #[test]
    fn a_nap_becomes_as_long_as_the_requests_take_to_come() {
        let mut nap = Nap::new();
        assert!((120..=180).contains(&settled(&mut nap, 10)), "{nap:?}");
        assert_eq!(settled(&mut nap, 1_000), PATIENCE.us);
        assert_eq!(settled(&mut nap, 1), SHORTEST_US);
    }
}
