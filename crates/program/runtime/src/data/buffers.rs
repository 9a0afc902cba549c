//! The buffers into which the kernel receives: one ring of them a core, shared by all connections.
//!
//! An idle connection holds no buffer: the kernel takes one when bytes arrive, we hand the bytes to the
//! application in place, and give the buffer back in the same turn.
//!
//! Where the kernel can (6.12), buffers are consumed in steps: short requests fill one buffer one after the
//! other, so that the same few lines of memory are used again and again instead of the start of every
//! buffer in turn. The same memory is then divided into a few large buffers, because the end of a buffer cuts a pipeline in
//! two. On several cores, each half would pass through the order, and have its replies sent, by itself.
//! A core may begin with the first part of each, and use more as its traffic grows. The rest takes no memory until then.
//!
//! 1. A buffer belongs to the kernel from `publish` until a completion names it without "more to come".
//! 2. The part that a completion names is not written again before the buffer has been given back.
//! 3. Nothing is given to the kernel but by `publish`, which runs between turns.
#![allow(unsafe_code)]

use crate::data::RingSizes;
use crate::sys::{Advice, Pages, advise};
use io_uring::types::BufRingEntry;
use std::io;
use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicU16, Ordering};

/// IOU_PBUF_RING_INC: private in io-uring's crate.
const INCREMENTAL: u16 = 2;
/// The only buffer group of a ring.
pub(super) const GROUP: u16 = 0;

/// How many buffers there are at most where they are consumed in steps.
const LARGE_BUFFERS: usize = 8;
/// If the kernel fills all buffers within so many microseconds, it is offered twice as much of each.
const QUICK_ROUND_US: u64 = 50_000;

pub(super) struct Buffers {
    /// The ring of entries that the kernel reads. Never unmapped while the io_uring lives: see `drop` there.
    entries: ManuallyDrop<Pages>,
    memory: ManuallyDrop<Pages>,
    /// How many entries the ring has. There may be fewer buffers.
    capacity: u16,
    size: usize,
    /// How many bytes of each buffer the kernel is offered.
    offered: usize,
    /// When the first buffer was last filled, on the monotonic clock.
    round_us: u64,
    tail: u16,
    published: u16,
    incremental: bool,
    /// How much of each buffer is used up, in the incremental form.
    used: Vec<u32>,
}

/// Where the bytes of one completion are.
pub(super) struct Received {
    id: u16,
    start: usize,
    length: usize,
    /// The kernel writes nothing more into this buffer.
    last: bool,
}

impl Buffers {
    /// Makes and registers the buffers.
    pub(super) fn new(submitter: &io_uring::Submitter<'_>, sizes: &RingSizes) -> io::Result<Buffers> {
        let count = sizes.receive_buffers.next_power_of_two();
        let mut buffers = Buffers::of(count, sizes.receive_buffer_bytes)?;
        if sizes.first_receive_bytes >= buffers.memory.len() {
            // The kernel takes them in turn, so all are touched soon: better now than under the first load.
            let _ = advise(buffers.memory.start(), buffers.memory.len(), Advice::Populate);
        }
        let address = buffers.entries.start() as u64;
        let register = |flags| {
            // SAFETY: the entries are mapped, zeroed (an empty ring), of `count` entries, and stay mapped
            // until the io_uring is gone.
            unsafe { submitter.register_buf_ring_with_flags(address, count, GROUP, flags) }
        };
        match sizes.incremental_buffers && register(INCREMENTAL).is_ok() {
            true => buffers.make_incremental(sizes.first_receive_bytes),
            false => register(0)?,
        }
        buffers.offer_all();
        Ok(buffers)
    }

    /// So many buffers of which no kernel knows.
    fn of(count: u16, size: usize) -> io::Result<Buffers> {
        Ok(Buffers {
            entries: ManuallyDrop::new(Pages::new(usize::from(count) * size_of::<BufRingEntry>())?),
            memory: ManuallyDrop::new(Pages::new(usize::from(count) * size)?),
            capacity: count,
            size,
            offered: size,
            round_us: 0,
            tail: 0,
            published: 0,
            incremental: false,
            used: vec![0; usize::from(count)],
        })
    }

    /// Notes that the kernel consumes buffers in steps, and makes a few large ones of the same memory.
    fn make_incremental(&mut self, first_bytes: usize) {
        self.incremental = true;
        let joined = self.used.len().div_ceil(LARGE_BUFFERS);
        self.used.truncate(self.used.len() / joined);
        self.size *= joined;
        self.offered = (first_bytes / self.used.len()).clamp(1, self.size);
    }

    fn offer_all(&mut self) {
        (0..self.used.len() as u16).for_each(|id| self.give_back(id));
        self.publish();
    }

    /// Takes note of what a completion brought. `more` is the completion's "more to come in this buffer".
    pub(super) fn received(&mut self, id: u16, length: usize, more: bool) -> Received {
        let start = if self.incremental { self.used[usize::from(id)] as usize } else { 0 };
        assert!(start + length <= self.size, "the kernel stays inside a buffer");
        if self.incremental && more {
            self.used[usize::from(id)] += length as u32;
        }
        Received { id, start, length, last: !(self.incremental && more) }
    }

    /// The bytes that a completion brought. They hold until `finished`.
    pub(super) fn bytes(&self, received: &Received) -> &[u8] {
        // SAFETY: `received` was checked to be inside the mapping; the kernel has written there and does not
        // touch it again before a `publish`, which needs `&mut self` (invariants 2 and 3).
        unsafe {
            let at = self.memory.start().add(usize::from(received.id) * self.size + received.start);
            std::slice::from_raw_parts(at, received.length)
        }
    }

    /// The application has seen the bytes: the buffer goes back if the kernel is done with it.
    pub(super) fn finished(&mut self, received: Received, now_us: u64) {
        if received.last {
            if received.id == 0 && now_us < std::mem::replace(&mut self.round_us, now_us) + QUICK_ROUND_US {
                self.offered = (2 * self.offered).min(self.size);
            }
            self.give_back(received.id);
        }
    }

    /// Returns a buffer, to be offered to the kernel at the next `publish`.
    fn give_back(&mut self, id: u16) {
        self.used[usize::from(id)] = 0;
        let at = usize::from(self.tail & (self.capacity - 1)) * size_of::<BufRingEntry>();
        debug_assert!(at < self.entries.len());
        // SAFETY: the entry is inside the mapping and beyond the tail, so the kernel does not read it. The
        // setters leave the tail alone, which shares the first entry's last two bytes.
        unsafe {
            let entry = &mut *self.entries.start().add(at).cast::<BufRingEntry>();
            entry.set_addr(self.memory.start().add(usize::from(id) * self.size) as u64);
            entry.set_len(self.offered as u32);
            entry.set_bid(id);
        }
        self.tail = self.tail.wrapping_add(1);
    }

    /// Offers what was given back.
    pub(super) fn publish(&mut self) {
        if self.tail == self.published {
            return;
        }
        self.published = self.tail;
        // SAFETY: the first entry is mapped; its tail field is an aligned u16 that only we write and that the
        // kernel reads with acquire.
        unsafe {
            let tail = BufRingEntry::tail(self.entries.start().cast());
            (*tail.cast::<AtomicU16>()).store(self.tail, Ordering::Release);
        }
    }

    /// Unmaps everything.
    ///
    /// # Safety
    /// The io_uring is gone and no receive was under way when it went.
    pub(super) unsafe fn release(mut self) {
        // SAFETY: dropped once, as `self` ends here; the kernel has no use for them any more.
        unsafe {
            ManuallyDrop::drop(&mut self.entries);
            ManuallyDrop::drop(&mut self.memory);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays the kernel: takes offered buffers in turn and writes into them.
    struct Kernel {
        head: u16,
        /// How much of the buffer at the head is used up.
        used: usize,
    }

    impl Kernel {
        /// Writes so many bytes of this value; which buffer, and whether more is to come in it.
        fn receive(&mut self, buffers: &Buffers, length: usize, value: u8) -> Option<(u16, bool)> {
            let ring = buffers.entries.start().cast::<BufRingEntry>();
            // SAFETY: the ring has `capacity` entries, of which those below the tail have been written; what an entry
            // names is ours to write until a completion tells of it (invariant 1).
            unsafe {
                let tail = (*BufRingEntry::tail(ring).cast::<AtomicU16>()).load(Ordering::Acquire);
                if self.head == tail {
                    return None;
                }
                let entry = &*ring.add(usize::from(self.head & (buffers.capacity - 1)));
                let at = std::ptr::with_exposed_provenance_mut::<u8>(entry.addr() as usize).add(self.used);
                at.write_bytes(value, length);
                self.used += length;
                let more = buffers.incremental && self.used + length <= entry.len() as usize;
                let id = entry.bid();
                if !more {
                    (self.head, self.used) = (self.head.wrapping_add(1), 0);
                }
                Some((id, more))
            }
        }
    }

    #[test]
    fn only_quick_traffic_uses_more_of_the_buffers() {
        let mut buffers = Buffers::of(4, 100).unwrap();
        buffers.make_incremental(80);
        buffers.offer_all();
        let (mut kernel, mut now_us) = (Kernel { head: 0, used: 0 }, 0);
        for (pause_us, touched) in [(QUICK_ROUND_US, 20), (1, 100)] {
            let ends = (0..200).map(|_| {
                let (id, more) = kernel.receive(&buffers, 10, 7).expect("there is a buffer");
                let received = buffers.received(id, 10, more);
                let end = received.start + received.length;
                now_us += pause_us;
                buffers.finished(received, now_us);
                buffers.publish();
                end
            });
            assert_eq!(ends.max(), Some(touched));
        }
        // SAFETY: no kernel knows them.
        unsafe { buffers.release() };
    }

    #[test]
    fn buffers_go_round_and_nothing_is_overwritten_while_it_is_read() {
        for (incremental, count, size, offered) in
            [(false, 4, 100, 4), (true, 4, 100, 4), (true, 32, 25, LARGE_BUFFERS)]
        {
            let mut buffers = Buffers::of(count, size).unwrap();
            if incremental {
                buffers.make_incremental(usize::MAX);
            }
            buffers.offer_all();
            let mut kernel = Kernel { head: 0, used: 0 };
            for turn in 0..60u8 {
                let mut held = Vec::new();
                for part in 0..=turn % 4 {
                    let value = turn * 4 + part;
                    let (id, more) = kernel.receive(&buffers, 30, value).expect("there is a buffer");
                    held.push((buffers.received(id, 30, more), value));
                }
                for (received, value) in held {
                    assert_eq!(buffers.bytes(&received), [value; 30]);
                    buffers.finished(received, 0);
                }
                buffers.publish();
            }
            let left = std::iter::from_fn(|| kernel.receive(&buffers, 100 - kernel.used, 0)).count();
            assert_eq!(left, offered, "none is lost");
            // SAFETY: no kernel knows them.
            unsafe { buffers.release() };
        }
    }
}
