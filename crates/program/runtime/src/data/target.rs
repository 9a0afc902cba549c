//! How operations name a connection's socket: by its place in the ring's own table of files, which spares the kernel a
//! look-up for each of them, or by its descriptor.
//!
//! The table is used from Linux 6.13 on. Before, a file that has been taken out of the table stays open as long as any
//! operation that began earlier goes on. Some client always waits for its next request, so sockets would never close.

use io_uring::{squeue, types};
use std::os::fd::RawFd;

/// The first kernel that lets go of a registered file as soon as nothing uses it.
const FILES_CLOSE_SINCE: (u32, u32) = (6, 13);
/// The most places of a table. The kernel takes memory for all of them at once, and the few connections beyond cost a
/// little more.
pub(super) const MOST_REGISTERED: u32 = 1 << 14;

/// Whether a kernel of this version closes a socket in the table when it should.
pub(super) fn registered_files_close(kernel: (u32, u32)) -> bool {
    kernel >= FILES_CLOSE_SINCE
}

/// A socket, as an entry of the submission queue names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Target {
    number: RawFd,
    flags: squeue::Flags,
}

impl Target {
    /// The socket at this place of the table.
    pub(super) fn registered(place: u32) -> Target {
        Target { number: place as RawFd, flags: squeue::Flags::FIXED_FILE }
    }

    /// The socket with this descriptor.
    pub(super) fn descriptor(fd: RawFd) -> Target {
        Target { number: fd, flags: squeue::Flags::empty() }
    }

    /// For an operation's constructor; `flags` belong to its entry.
    pub(super) fn fd(self) -> types::Fd {
        types::Fd(self.number)
    }

    /// Returns the flag that tells the kernel which of the two `fd` is.
    pub(super) fn flags(self) -> squeue::Flags {
        self.flags
    }

    /// The place in the table, if it has one.
    pub(super) fn place(self) -> Option<u32> {
        self.flags.contains(squeue::Flags::FIXED_FILE).then_some(self.number as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_kernels_get_no_table_of_files() {
        assert!([(6, 1), (6, 6), (6, 12)].iter().all(|&old| !registered_files_close(old)));
        assert!([(6, 13), (6, 18), (7, 0)].iter().all(|&new| registered_files_close(new)));
    }
}
