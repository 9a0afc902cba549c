//! Lets clients publish as fast as the links carry their messages, and no faster.
//!
//! ```text
//!     cores --> Unsent --while all links that move have room--> state machine --> Outflow of each link --> socket
//!       ^---------' too much: publishers wait
//! ```
//!
//! 1. The queue of a link that moves stays short, so votes and pings never wait behind many messages.
//! 2. Nobody waits for a link that has stalled. Its messages are kept up to a limit, and then it is closed.

use cluster::codec::HEADER_LEN;
use commands::Published;
use node::BusLoad;
use std::collections::VecDeque;

/// Rule 1: bytes on a link from which on publications wait.
const LINK_ROOM: u64 = 256 << 10;
/// Rule 2: after so many ticks in which a link has taken nothing, it has stalled.
const STALL_TICKS: u32 = 5;
/// Rule 2: the limit in bytes, unless `cluster-link-sendbuf-limit` gives one.
const MOST_ON_STALLED_LINK: u64 = 128 << 20;
/// Bytes of [`Unsent`] for [`BusLoad::Behind`] and [`BusLoad::FarBehind`].
const BEHIND: u64 = 1 << 20;
const FAR_BEHIND: u64 = 64 << 20;
/// The memory of a publication besides its bytes, roughly.
const OVERHEAD: u64 = 128;

/// What waits on one link, and whether it moves.
#[derive(Debug, Default)]
pub(super) struct Outflow {
    bytes: u64,
    still_ticks: u32,
}

impl Outflow {
    /// Returns how many bytes the other node has yet to take.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn note_queued(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }

    pub fn note_written(&mut self, bytes: usize) {
        *self = Outflow { bytes: self.bytes - bytes as u64, still_ticks: 0 };
    }

    pub fn handle_tick(&mut self) {
        self.still_ticks = self.still_ticks.saturating_add(u32::from(self.bytes > 0));
    }

    /// Rule 2: returns whether the link has to be closed.
    pub fn is_overfull(&self) -> bool {
        self.has_stalled() && self.bytes > MOST_ON_STALLED_LINK
    }

    fn has_stalled(&self) -> bool {
        self.still_ticks >= STALL_TICKS
    }
}

/// Messages of this node's clients that are on no link yet.
#[derive(Debug, Default)]
pub(super) struct Unsent {
    waiting: VecDeque<Published>,
    bytes: u64,
}

impl Unsent {
    pub fn add(&mut self, published: Vec<Published>) {
        self.bytes += published.iter().map(|message| length(message) + OVERHEAD).sum::<u64>();
        self.waiting.extend(published);
    }

    /// Takes the oldest messages, as many as these links have room for. The last one may be larger than the room.
    pub fn take_for<'a>(&mut self, links: impl Iterator<Item = &'a Outflow>) -> Vec<Published> {
        let mut taken = Vec::new();
        if self.waiting.is_empty() {
            return taken;
        }
        let mut fullest = links.filter(|link| !link.has_stalled()).map(Outflow::bytes).max().unwrap_or(0);
        while fullest < LINK_ROOM {
            let Some(message) = self.waiting.pop_front() else { break };
            self.bytes -= length(&message) + OVERHEAD;
            fullest += length(&message) + HEADER_LEN as u64;
            taken.push(message);
        }
        taken
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn load(&self) -> BusLoad {
        match self.bytes {
            ..BEHIND => BusLoad::KeepsUp,
            BEHIND..FAR_BEHIND => BusLoad::Behind,
            FAR_BEHIND.. => BusLoad::FarBehind,
        }
    }
}

fn length(message: &Published) -> u64 {
    (message.channel.len() + message.text.len()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unsent(messages: u8, bytes: usize) -> Unsent {
        let mut unsent = Unsent::default();
        let message = |number| Published { shard: false, channel: vec![number], text: vec![0; bytes] };
        unsent.add((0..messages).map(message).collect());
        unsent
    }

    fn numbers(taken: Vec<Published>) -> Vec<u8> {
        taken.iter().map(|message| message.channel[0]).collect()
    }

    #[test]
    fn messages_wait_in_order_for_the_fullest_link() {
        let (mut unsent, mut links) = (unsent(6, 200 << 10), [Outflow::default(), Outflow::default()]);
        assert_eq!(unsent.load(), BusLoad::Behind);
        assert_eq!(numbers(unsent.take_for(links.iter())), [0, 1]);
        assert_eq!(unsent.load(), BusLoad::KeepsUp);
        links[1].note_queued(400 << 10);
        assert!(unsent.take_for(links.iter()).is_empty());
        links[1].note_written(200 << 10);
        assert_eq!(numbers(unsent.take_for(links.iter())), [2]);
    }

    #[test]
    fn a_link_is_passed_over_and_limited_only_while_it_takes_nothing() {
        let (mut unsent, mut link) = (unsent(3, FAR_BEHIND as usize / 2), Outflow::default());
        assert_eq!(unsent.load(), BusLoad::FarBehind);
        // A link that had nothing to take has not stalled.
        (0..2 * STALL_TICKS).for_each(|_| link.handle_tick());
        link.note_queued(2 * MOST_ON_STALLED_LINK as usize);
        for _ in 0..STALL_TICKS {
            assert!(unsent.take_for([&link].into_iter()).is_empty() && !link.is_overfull());
            link.handle_tick();
        }
        assert_eq!(numbers(unsent.take_for([&link].into_iter())), [0]);
        assert!(link.is_overfull());
        link.note_written(1);
        assert!(unsent.take_for([&link].into_iter()).is_empty() && !link.is_overfull());
    }
}
