//! Sends and receives under way: memory that the kernel reads or writes until a completion comes.
//!
//! `Outgoing` and `Incoming` own their bytes. While an operation is under way they are `armed`; dropped in
//! that state (a core that panics) they leak the bytes instead of freeing memory that the kernel may still
//! touch. A core with epoll uses `send_now` and `receive_now`, which are over when they return.
#![allow(unsafe_code)]

use crate::data::target::Target;
use crate::data::{Segment, Sent};
use crate::sys::check_count;
use io_uring::{opcode, squeue};
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::{AsRawFd, OwnedFd};

/// One send: the buffers, and how far it has come.
pub(super) struct Outgoing {
    what: ManuallyDrop<What>,
    sent: usize,
    total: usize,
    armed: bool,
}

enum What {
    Bytes(Vec<u8>),
    Segments(Box<Vectored>),
}

/// Boxed, because the kernel reads the header and the vectors where they are.
struct Vectored {
    segments: Vec<Segment>,
    vectors: Vec<libc::iovec>,
    header: libc::msghdr,
}

// SAFETY: the pointers inside point into the segments, which are `Send` and move with them on the heap.
unsafe impl Send for Vectored {}

/// The most vectors that one sendmsg takes.
const MOST_VECTORS: usize = libc::UIO_MAXIOV as usize;

/// The most bytes that we ask of one call, which takes 32 bits of length and the kernel 2 GiB less a page.
const MOST_BYTES: usize = 1 << 30;
/// Bytes of one direct receive. The kernel copies them while the core waits for it, and a socket may have kept tens of
/// megabytes: ten milliseconds for everybody else.
const MOST_RECEIVED: usize = 256 << 10;

impl Outgoing {
    pub(super) fn bytes(bytes: Vec<u8>) -> Outgoing {
        let total = bytes.len();
        Outgoing { what: ManuallyDrop::new(What::Bytes(bytes)), sent: 0, total, armed: false }
    }

    pub(super) fn segments(segments: Vec<Segment>) -> Outgoing {
        let total = segments.iter().map(|segment| segment.bytes().len()).sum();
        // SAFETY: all zeroes is an empty header.
        let header = unsafe { std::mem::zeroed() };
        let vectored = Box::new(Vectored { segments, vectors: Vec::new(), header });
        Outgoing { what: ManuallyDrop::new(What::Segments(vectored)), sent: 0, total, armed: false }
    }

    pub(super) fn is_done(&self) -> bool {
        self.sent == self.total
    }

    /// The entry that sends what is left, with these message flags. From here until `completed` the bytes
    /// must not move: the caller keeps this value, whose heap memory stays where it is.
    pub(super) fn entry(&mut self, target: Target, flags: i32) -> squeue::Entry {
        self.armed = true;
        let entry = match &mut *self.what {
            What::Bytes(bytes) => {
                let rest = &bytes[self.sent..];
                let length = rest.len().min(MOST_BYTES) as u32;
                opcode::Send::new(target.fd(), rest.as_ptr(), length).flags(flags).build()
            }
            What::Segments(vectored) => {
                vectored.aim(self.sent);
                opcode::SendMsg::new(target.fd(), &vectored.header).flags(flags as u32).build()
            }
        };
        entry.flags(target.flags())
    }

    /// Sends as much as the socket takes without waiting, with these message flags. Returns how much that was.
    pub(super) fn send_now(&mut self, socket: &OwnedFd, flags: i32) -> io::Result<usize> {
        let (fd, flags) = (socket.as_raw_fd(), flags | libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL);
        let count = check_count(match &mut *self.what {
            _ if self.sent == self.total => 0,
            What::Bytes(bytes) => {
                let rest = &bytes[self.sent..];
                // SAFETY: `rest` is live, and the call reads its length at most.
                unsafe { libc::send(fd, rest.as_ptr().cast(), rest.len(), flags) }
            }
            What::Segments(vectored) => {
                vectored.aim(self.sent);
                // SAFETY: the header has just been pointed at the vectors, and those at the segments, which are live.
                unsafe { libc::sendmsg(fd, &vectored.header, flags) }
            }
        })?;
        self.completed(count);
        Ok(count)
    }

    /// The operation ended with `count` bytes sent.
    pub(super) fn completed(&mut self, count: usize) {
        self.armed = false;
        self.sent += count;
        assert!(self.sent <= self.total, "the kernel sends what it was given");
    }

    /// Whether one entry carries all of it. If not, the rest waits for the first part's completion, so that
    /// must be told.
    pub(super) fn fits_one_call(&self) -> bool {
        match &*self.what {
            What::Bytes(bytes) => bytes.len() <= MOST_BYTES,
            What::Segments(vectored) => vectored.segments.len() <= MOST_VECTORS && self.total <= MOST_BYTES,
        }
    }

    /// All of it has been sent. How much was left.
    pub(super) fn completed_whole(&mut self) -> usize {
        self.armed = false;
        self.total - std::mem::replace(&mut self.sent, self.total)
    }

    /// The buffers, for their owner to use again.
    pub(super) fn into_sent(mut self) -> Sent {
        assert!(!self.armed, "buffers go back when the kernel is done with them");
        // SAFETY: `what` is taken once: `self` is forgotten at once.
        let what = unsafe { ManuallyDrop::take(&mut self.what) };
        std::mem::forget(self);
        match what {
            What::Bytes(bytes) => Sent::Bytes(bytes),
            What::Segments(vectored) => Sent::Segments(vectored.segments),
        }
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        if !self.armed {
            // SAFETY: dropped once, here; nobody else reads it.
            unsafe { ManuallyDrop::drop(&mut self.what) };
        }
    }
}

impl Vectored {
    /// Points the vectors at everything from byte `sent` on, as far as one call takes it.
    fn aim(&mut self, mut sent: usize) {
        self.vectors.clear();
        for bytes in self.segments.iter().map(Segment::bytes) {
            if sent >= bytes.len() {
                sent -= bytes.len();
                continue;
            }
            if self.vectors.len() == MOST_VECTORS {
                break;
            }
            let rest = &bytes[sent..];
            sent = 0;
            self.vectors.push(libc::iovec { iov_base: rest.as_ptr() as *mut _, iov_len: rest.len() });
        }
        self.header.msg_iov = self.vectors.as_mut_ptr();
        self.header.msg_iovlen = self.vectors.len() as _;
    }
}

/// A receive straight to its final place: the spare capacity of a vector.
pub(super) struct Incoming {
    bytes: ManuallyDrop<Vec<u8>>,
    /// The length at which it is complete.
    until: usize,
    armed: bool,
}

impl Incoming {
    pub(super) fn new(mut bytes: Vec<u8>, from: usize, length: usize) -> Incoming {
        assert!(from <= bytes.len(), "what is before the place of a direct receive is there already");
        bytes.truncate(from);
        bytes.reserve_exact(length);
        Incoming { bytes: ManuallyDrop::new(bytes), until: from + length, armed: false }
    }

    pub(super) fn is_armed(&self) -> bool {
        self.armed
    }

    pub(super) fn is_done(&self) -> bool {
        self.bytes.len() == self.until
    }

    /// Takes over what another receive brought; returns what does not belong to this one.
    pub(super) fn append<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        assert!(!self.armed, "one receive at a time");
        let (ours, rest) = bytes.split_at(bytes.len().min(self.until - self.bytes.len()));
        self.bytes.extend_from_slice(ours);
        rest
    }

    /// The entry that receives what is missing, with these message flags.
    pub(super) fn entry(&mut self, target: Target, flags: i32) -> squeue::Entry {
        self.armed = true;
        let missing = (self.until - self.bytes.len()).min(MOST_RECEIVED) as u32;
        let place = self.bytes.spare_capacity_mut().as_mut_ptr().cast();
        opcode::Recv::new(target.fd(), place, missing).flags(flags).build().flags(target.flags())
    }

    /// Receives what the socket has of the missing bytes, `most` at most, without waiting. Returns how many came.
    pub(super) fn receive_now(&mut self, socket: &OwnedFd, most: usize) -> io::Result<usize> {
        let missing = (self.until - self.bytes.len()).min(most);
        let place = self.bytes.spare_capacity_mut()[..missing].as_mut_ptr().cast();
        // SAFETY: `place` has room for `missing` bytes.
        let count =
            check_count(unsafe { libc::recv(socket.as_raw_fd(), place, missing, libc::MSG_DONTWAIT) })?;
        self.completed(count);
        Ok(count)
    }

    /// The operation ended with `count` bytes received.
    pub(super) fn completed(&mut self, count: usize) {
        self.armed = false;
        let length = self.bytes.len() + count;
        assert!(length <= self.until, "the kernel receives what it was asked for");
        // SAFETY: the kernel has written `count` bytes from the old end on, and `until` is within capacity.
        unsafe { self.bytes.set_len(length) };
    }

    pub(super) fn into_bytes(mut self) -> Vec<u8> {
        assert!(!self.armed, "bytes go on when the kernel is done with them");
        // SAFETY: taken once: `self` is forgotten at once.
        let bytes = unsafe { ManuallyDrop::take(&mut self.bytes) };
        std::mem::forget(self);
        bytes
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if !self.armed {
            // SAFETY: dropped once, here.
            unsafe { ManuallyDrop::drop(&mut self.bytes) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ptr::{with_exposed_provenance, with_exposed_provenance_mut};
    use std::sync::Arc;

    /// The address and the length that an entry gives to the kernel.
    fn target(entry: &squeue::Entry) -> (usize, usize) {
        assert_eq!(size_of::<squeue::Entry>(), 64);
        // SAFETY: an entry is the kernel's `io_uring_sqe` of 64 bytes, without gaps.
        let words: [u64; 8] = unsafe { std::mem::transmute_copy(entry) };
        (words[2] as usize, words[3] as u32 as usize)
    }

    /// Sends to the end, so many bytes at a time, from wherever the value has gone meanwhile.
    fn sent(
        mut outgoing: Outgoing,
        at_once: usize,
        read: impl Fn(&squeue::Entry) -> Vec<u8>,
    ) -> (Vec<u8>, Sent) {
        let mut all = Vec::new();
        while !outgoing.is_done() {
            let entry = outgoing.entry(Target::descriptor(0), 0);
            let moved = Box::new(outgoing);
            let bytes = read(&entry);
            let count = bytes.len().min(at_once);
            all.extend_from_slice(&bytes[..count]);
            outgoing = *moved;
            outgoing.completed(count);
        }
        (all, outgoing.into_sent())
    }

    #[test]
    fn bytes_stay_where_the_kernel_reads_them() {
        let bytes: Vec<u8> = (0..100).collect();
        let (all, back) = sent(Outgoing::bytes(bytes.clone()), 33, |entry| {
            let (at, length) = target(entry);
            // SAFETY: what an entry names is there until the operation has completed.
            unsafe { std::slice::from_raw_parts(with_exposed_provenance(at), length) }.to_vec()
        });
        assert_eq!(all, bytes);
        assert!(matches!(back, Sent::Bytes(back) if back == bytes));
    }

    #[test]
    fn segments_stay_where_the_kernel_reads_them() {
        let shared = Arc::new((0..50).collect::<Vec<u8>>());
        let segments = || {
            vec![
                Segment::Bytes(vec![1, 2, 3]),
                Segment::Shared(shared.clone(), 10..40),
                Segment::Bytes(Vec::new()),
                Segment::Bytes(vec![4; 20]),
            ]
        };
        let expected: Vec<u8> = segments().iter().flat_map(|segment| segment.bytes().to_vec()).collect();
        let (all, back) = sent(Outgoing::segments(segments()), 8, |entry| {
            // SAFETY: as above; the header and its vectors, too.
            unsafe {
                let header = &*with_exposed_provenance::<libc::msghdr>(target(entry).0);
                let vectors = std::slice::from_raw_parts(header.msg_iov, header.msg_iovlen);
                vectors
                    .iter()
                    .flat_map(|one| std::slice::from_raw_parts(one.iov_base.cast::<u8>(), one.iov_len))
                    .copied()
                    .collect()
            }
        });
        assert_eq!(all, expected);
        assert!(matches!(back, Sent::Segments(back) if back.len() == 4));
    }

    #[test]
    fn what_is_received_goes_straight_behind_what_is_there() {
        let mut incoming = Incoming::new(vec![7; 10], 5, 20);
        assert!(incoming.append(&[8, 8]).is_empty());
        let mut value = 0;
        while !incoming.is_done() {
            let (at, length) = target(&incoming.entry(Target::descriptor(0), 0));
            let moved = Box::new(incoming);
            let count = length.min(7);
            value += 1;
            // SAFETY: the place is the kernel's until the operation has completed.
            unsafe { with_exposed_provenance_mut::<u8>(at).write_bytes(value, count) };
            incoming = *moved;
            incoming.completed(count);
        }
        let expected = [&[7; 5][..], &[8; 2], &[1; 7], &[2; 7], &[3; 4]].concat();
        assert_eq!(incoming.into_bytes(), expected);
    }
}
