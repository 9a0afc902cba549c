//! Threads, rings, files and timers: the only crate that names io-uring, glommio and tokio.
//!
//!     data       one thread a core, each with a raw io_uring or with epoll: client connections
//!     spsc       a ring of messages from one thread to another
//!     mesh       the rings between the cores, and who must be woken
//!     mailbox    bounded queues between the cores and the control plane, both ways
//!     control    executors of async tasks for everything that may take milliseconds
//!     processors which processors there are, and how many cores they are good for
//!     free_processors  how many of them are idle
//!     thread     pinning, limits, signals, what the process uses
//!     clock      the time, for those who pass it on as an argument
//!     simulated  hosts that are not there, for the control plane to run on
//!     memory     the allocator of the process, and the size of its pages
//!     memory_limit  the memory of the machine, and the limit of a container
//!     doctor     what this machine lacks, and the line that mends it
//!
//! Nothing here knows a command, a slot or a node: bytes and messages go in and out by traits and queues
//! that `server` joins to the pure crates. `unsafe` lives in small private modules, each block with its
//! reason; everything else of the crate is checked by the compiler.

pub mod clock;
pub mod control;
pub mod data;
pub mod doctor;
pub mod free_processors;
pub mod mailbox;
pub mod memory;
pub mod memory_limit;
pub mod mesh;
pub mod processors;
pub mod simulated;
mod sockets;
pub mod spsc;
mod sys;
pub mod thread;
mod timerfd;

/// How the data cores and the executors of a node wait for their sockets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// With io_uring. [`doctor::io_uring_obstacle`] tells whether the machine allows that.
    Uring,
    /// With epoll, and without any call of io_uring.
    Epoll,
}

/// A number that nobody can guess.
pub fn random_u64() -> std::io::Result<u64> {
    random_bytes().map(u64::from_le_bytes)
}

/// A text that all processes under one kernel have in common, also in containers. It is empty if the system does not tell it.
pub fn machine_id() -> String {
    match simulated::here() {
        Some(here) => here.boot_id(),
        None => {
            std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
        }
    }
}

/// Bytes that nobody can guess. On a simulated host they come from the seed.
pub fn random_bytes<const N: usize>() -> std::io::Result<[u8; N]> {
    use std::io::Read;
    let mut bytes = [0; N];
    match simulated::here() {
        Some(here) => {
            for piece in bytes.chunks_mut(8) {
                piece.copy_from_slice(&here.random().to_le_bytes()[..piece.len()]);
            }
        }
        None => std::fs::File::open("/dev/urandom")?.read_exact(&mut bytes)?,
    }
    Ok(bytes)
}
