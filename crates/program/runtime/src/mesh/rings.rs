//! One core's rings of one kind, to and from all other cores.
//!
//! 1. A sender makes a ring when it has its first message for a peer, and leaves the receiving end at the peer's [`Port`].
//! 2. A full ring is closed, and a larger one follows it in the same way. The receiver empties each ring before the next.
//! 3. Behind a full ring of the largest size, messages wait at the sender, in order.
//! 4. Every loop goes through a set of peers, one bit each, with which there is something to do.

use crate::spsc::{Consumer, Producer, ring};
use cross_core::sleep::{Senders, cores_in};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// The places of the first ring to a peer. With 64 cores, a node may have 12,096 such rings.
const FIRST_CAPACITY: usize = 4;

/// What all senders share with one receiver.
pub(super) struct Port<T> {
    senders: Senders,
    /// The rings that the receiver has not begun to read, each with its sender, oldest first.
    new_rings: Mutex<Vec<(usize, Consumer<T>)>>,
}

impl<T> Port<T> {
    /// Makes the ports of so many cores.
    pub fn for_cores(cores: usize) -> Arc<[Port<T>]> {
        (0..cores).map(|_| Port { senders: Senders::default(), new_rings: Mutex::default() }).collect()
    }

    #[cold]
    fn add_ring(&self, from: usize, capacity: usize) -> Producer<T> {
        let (producer, consumer) = ring(capacity);
        self.new_rings.lock().unwrap_or_else(PoisonError::into_inner).push((from, consumer));
        producer
    }

    #[cold]
    fn take_ring(&self, from: usize) -> Option<Consumer<T>> {
        let mut rings = self.new_rings.lock().unwrap_or_else(PoisonError::into_inner);
        let at = rings.iter().position(|(sender, _)| *sender == from)?;
        Some(rings.remove(at).1)
    }
}

/// Both directions between this core and one peer.
struct Link<T> {
    outgoing: Option<Producer<T>>,
    incoming: Option<Consumer<T>>,
    /// Messages for which the largest ring had no place, oldest first.
    waiting: VecDeque<T>,
}

pub(super) struct Rings<T> {
    core: usize,
    ports: Arc<[Port<T>]>,
    largest: usize,
    /// By peer, up to the highest one with which this core has had to do.
    links: Vec<Link<T>>,
    /// Full rings that have a successor. Dropping a ring publishes and closes it.
    outgrown: Vec<Producer<T>>,
    /// The peers with messages that are not published. Those with waiting messages stay in the set.
    unpublished: u64,
    /// The peers whose messages the last drain may have left in the ring.
    unread: u64,
}

impl<T> Rings<T> {
    pub fn new(core: usize, ports: &Arc<[Port<T>]>, largest: usize) -> Rings<T> {
        let ports = Arc::clone(ports);
        Rings { core, ports, largest, links: Vec::new(), outgrown: Vec::new(), unpublished: 0, unread: 0 }
    }

    /// Returns whether a published message may wait for this core.
    #[inline]
    pub fn has_arrivals(&self) -> bool {
        self.unread != 0 || !self.ports[self.core].senders.is_empty()
    }

    /// Returns whether a message of this core is not published yet.
    #[inline]
    pub fn has_unpublished(&self) -> bool {
        self.unpublished != 0
    }

    /// Returns how many more messages for a peer fit at least.
    pub fn room(&mut self, to: usize) -> usize {
        let ring = self.links.get_mut(to).and_then(|link| link.outgoing.as_mut());
        ring.filter(|ring| ring.capacity() >= self.largest).map_or(self.largest, Producer::room)
    }

    /// Queues a message for a peer. Returns false if the message has to wait for room.
    pub fn push(&mut self, to: usize, mut message: T) -> bool {
        assert_ne!(to, self.core, "a core sends nothing to itself");
        self.unpublished |= 1 << to;
        let (link, port) = (link_to(&mut self.links, to), &self.ports[to]);
        let ring = link.outgoing.get_or_insert_with(|| port.add_ring(self.core, FIRST_CAPACITY));
        while link.waiting.is_empty() {
            let Err(refused) = ring.push(message) else { return true };
            message = refused;
            if ring.capacity() >= self.largest {
                break;
            }
            let larger = port.add_ring(self.core, ring.capacity() * 2);
            self.outgrown.push(std::mem::replace(ring, larger));
        }
        link.waiting.push_back(message);
        false
    }

    /// Shows the peers what was pushed, as far as there is room. Returns the peers that have got something.
    #[inline]
    pub fn publish(&mut self) -> u64 {
        cores_in(self.unpublished).fold(0, |peers, to| peers | u64::from(self.publish_to(to)) << to)
    }

    fn publish_to(&mut self, to: usize) -> bool {
        self.outgrown.clear();
        let Link { outgoing, waiting, .. } = &mut self.links[to];
        let ring = outgoing.as_mut().expect("the first push has made it");
        if !waiting.is_empty() {
            ring.push_batch(&mut std::iter::from_fn(|| waiting.pop_front()));
        }
        if waiting.is_empty() {
            *waiting = VecDeque::new();
            self.unpublished &= !(1 << to);
        }
        let has_news = ring.publish();
        if has_news {
            self.ports[to].senders.add(self.core);
        }
        has_news
    }

    /// Hands out at most `limit` messages of each peer. The peers are served in their order, from `first` on and around.
    #[inline]
    pub fn drain(&mut self, first: usize, limit: usize, mut each: impl FnMut(usize, T)) {
        let port = &self.ports[self.core];
        let senders = std::mem::take(&mut self.unread) | port.senders.take();
        for from in cores_in(senders.rotate_right(first as u32)).map(|at| (at + first) % 64) {
            let (incoming, mut left) = (&mut link_to(&mut self.links, from).incoming, limit);
            loop {
                if let Some(ring) = incoming {
                    left -= ring.pop_batch(left, |message| each(from, message));
                    if !ring.has_ended() {
                        break;
                    }
                }
                *incoming = port.take_ring(from);
                if incoming.is_none() {
                    break;
                }
            }
            self.unread |= u64::from(left == 0) << from;
        }
    }
}

fn link_to<T>(links: &mut Vec<Link<T>>, peer: usize) -> &mut Link<T> {
    if links.len() <= peer {
        links.resize_with(peer + 1, || Link { outgoing: None, incoming: None, waiting: VecDeque::new() });
    }
    &mut links[peer]
}
