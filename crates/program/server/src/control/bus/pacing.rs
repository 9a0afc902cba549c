//! Lets clients publish as fast as the links carry their messages, and no faster.
//!
//! ```text
//!     cores --> Unsent --while all links that move have room--> state machine --> Outflow of each link --> socket
//!       ^---------' too much: publishers wait
//! ```
//!
//! 1. The queue of a link that moves stays short, so votes and pings never wait behind many messages.
//! 2. Nobody waits for a link that has stalled. Its messages are kept up to a limit, and then it is closed.
//! 3. Scripts that keep the queue long wait until it is short, or the other publishers would never get a turn.

use cluster::codec::HEADER_LEN;
use node::BusLoad;
use state::pushes::subscribers::Published;
use std::collections::VecDeque;

/// Rule 1: bytes on a link from which on publications wait, unless half of `cluster-link-sendbuf-limit` is less.
const LINK_ROOM: u64 = 256 << 10;
/// Rule 2: after so many ticks in which a link has taken nothing, it has stalled.
const STALL_TICKS: u32 = 5;
/// Rule 2: the limit in bytes, unless `cluster-link-sendbuf-limit` gives one.
const MOST_ON_STALLED_LINK: u64 = 128 << 20;
/// Bytes of [`Unsent`] for [`BusLoad::Behind`] and [`BusLoad::FarBehind`].
const BEHIND: u64 = 1 << 20;
const FAR_BEHIND: u64 = 64 << 20;
/// Rule 3: when the bus has been behind for so many ticks, all cores know it, and new messages are those of scripts.
const BEHIND_TICKS: u32 = 2;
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
    load: BusLoad,
    behind_ticks: u32,
}

impl Unsent {
    pub fn add(&mut self, published: Vec<Published>) {
        self.bytes += published.iter().map(|message| length(message) + OVERHEAD).sum::<u64>();
        self.waiting.extend(published);
        if self.bytes >= FAR_BEHIND || self.behind_ticks >= BEHIND_TICKS {
            self.load = BusLoad::FarBehind;
        } else if self.bytes >= BEHIND {
            self.load = self.load.max(BusLoad::Behind);
        }
    }

    pub fn handle_tick(&mut self) {
        self.behind_ticks = self.behind_ticks.saturating_add(u32::from(self.load != BusLoad::KeepsUp));
    }

    /// Takes the oldest messages, as many as these links have room for. The last one may be larger than the room.
    /// `limit` is `cluster-link-sendbuf-limit`.
    pub fn take_for<'a>(&mut self, links: impl Iterator<Item = &'a Outflow>, limit: u64) -> Vec<Published> {
        let mut taken = Vec::new();
        if self.waiting.is_empty() {
            return taken;
        }
        let mut fullest = links.filter(|link| !link.has_stalled()).map(Outflow::bytes).max().unwrap_or(0);
        let room = if limit == 0 { LINK_ROOM } else { LINK_ROOM.min(limit.div_ceil(2)) };
        while fullest < room {
            let Some(message) = self.waiting.pop_front() else { break };
            self.bytes -= length(&message) + OVERHEAD;
            fullest += length(&message) + HEADER_LEN as u64;
            taken.push(message);
        }
        if self.bytes < BEHIND {
            (self.load, self.behind_ticks) = (BusLoad::KeepsUp, 0);
        }
        taken
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns whether nothing waits here, nor on one of these links that moves.
    pub fn is_drained<'a>(&self, mut links: impl Iterator<Item = &'a Outflow>) -> bool {
        self.waiting.is_empty() && links.all(|link| link.bytes == 0 || link.has_stalled())
    }

    pub fn load(&self) -> BusLoad {
        self.load
    }
}

fn length(message: &Published) -> u64 {
    (message.channel.len() + message.text.len()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(count: u8, bytes: usize) -> Vec<Published> {
        (0..count)
            .map(|number| Published { shard: false, channel: vec![number], text: vec![0; bytes] })
            .collect()
    }

    fn unsent(count: u8, bytes: usize) -> Unsent {
        let mut unsent = Unsent::default();
        unsent.add(messages(count, bytes));
        unsent
    }

    fn numbers(taken: Vec<Published>) -> Vec<u8> {
        taken.iter().map(|message| message.channel[0]).collect()
    }

    #[test]
    fn messages_wait_in_order_for_the_fullest_link() {
        let (mut unsent, mut links) = (unsent(6, 200 << 10), [Outflow::default(), Outflow::default()]);
        assert_eq!(unsent.load(), BusLoad::Behind);
        assert_eq!(numbers(unsent.take_for(links.iter(), 0)), [0, 1]);
        assert_eq!(unsent.load(), BusLoad::KeepsUp);
        links[1].note_queued(400 << 10);
        assert!(unsent.take_for(links.iter(), 0).is_empty());
        links[1].note_written(200 << 10);
        assert_eq!(numbers(unsent.take_for(links.iter(), 0)), [2]);
    }

    #[test]
    fn a_stop_waits_for_the_queue_and_for_links_that_move() {
        let (mut unsent, mut links) = (unsent(1, 10), [Outflow::default(), Outflow::default()]);
        assert!(!unsent.is_drained(links.iter()));
        unsent.take_for(links.iter(), 0);
        links.iter_mut().for_each(|link| link.note_queued(10));
        (0..STALL_TICKS).for_each(|_| links[0].handle_tick());
        assert!(!unsent.is_drained(links.iter()));
        links[1].note_written(10);
        assert!(unsent.is_drained(links.iter()));
    }

    #[test]
    fn a_link_that_moves_stays_below_its_limit() {
        let (mut unsent, link) = (unsent(100, 10_000), Outflow::default());
        assert_eq!(unsent.take_for([&link].into_iter(), 100_000).len(), 5);
        assert_eq!(unsent.take_for([&link].into_iter(), 1).len(), 1);
    }

    #[test]
    fn scripts_that_keep_the_queue_long_wait_until_it_is_short() {
        let (mut unsent, link) = (unsent(8, LINK_ROOM as usize), Outflow::default());
        for _ in 0..BEHIND_TICKS {
            unsent.add(messages(1, 1));
            unsent.handle_tick();
        }
        assert_eq!(unsent.load(), BusLoad::Behind, "a queue that only drains holds no script");
        unsent.add(messages(1, 1));
        while unsent.bytes() >= BEHIND {
            assert_eq!(unsent.load(), BusLoad::FarBehind);
            unsent.take_for([&link].into_iter(), 0);
        }
        assert_eq!(unsent.load(), BusLoad::KeepsUp);
        unsent.add(messages(8, LINK_ROOM as usize));
        assert_eq!(unsent.load(), BusLoad::Behind);
    }

    #[test]
    fn a_link_is_passed_over_and_limited_only_while_it_takes_nothing() {
        let (mut unsent, mut link) = (unsent(3, FAR_BEHIND as usize / 2), Outflow::default());
        assert_eq!(unsent.load(), BusLoad::FarBehind);
        // A link that had nothing to take has not stalled.
        (0..2 * STALL_TICKS).for_each(|_| link.handle_tick());
        link.note_queued(2 * MOST_ON_STALLED_LINK as usize);
        for _ in 0..STALL_TICKS {
            assert!(unsent.take_for([&link].into_iter(), 0).is_empty() && !link.is_overfull());
            link.handle_tick();
        }
        assert_eq!(numbers(unsent.take_for([&link].into_iter(), 0)), [0]);
        assert!(link.is_overfull());
        link.note_written(1);
        assert!(unsent.take_for([&link].into_iter(), 0).is_empty() && !link.is_overfull());
    }
}
