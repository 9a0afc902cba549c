//! The control plane: async tasks for what may take milliseconds. Cluster bus, timers, replication links,
//! files, admin.
//!
//! ```text
//!     spawn_executor("bus", ..) --> a thread --> main(ctx) --> ctx.spawn(task), ctx.connect(..), ...
//!                                                    '--> when it ends, kept tasks are cancelled
//! ```
//!
//! An executor is one thread; its tasks never leave it and share its memory without locks. What computes for
//! long, or waits for a disk in a call of its own, goes to `spawn_blocking`.
//!
//! 1. Only `executor.rs` knows the backend: glommio with io_uring, and a portable one with epoll. Others see `Ctx`, and futures'
//!    own traits.
//! 2. A task that panics ends alone: its awaiter gets `TaskPanic`.
//!
//! Not here: what is spoken on a connection (`cluster`, `replication`), and the data plane.

mod data_file;
mod executor;
mod file_system;
mod files;
mod names;
mod outlet;
mod reserve;
mod worker;

use crate::clock;
use std::io;
use std::time::Duration;

pub use data_file::{
    DataFile, Syncer, copy_file, file_length, is_forbidden, lacks_room, link_file, list_files,
    make_directory, move_file, remove_file, rename_file, sync_name,
};
pub use executor::{
    Around, Ctx, Executor, ReadHalf, Socket, Task, TcpListener, TcpStream, WriteHalf, spawn_executor,
};
pub use file_system::{changed_ms, free_bytes, is_same_file, modified_ms, remove_directory, unless_missing};
pub use files::{Durability, FileLock, SYNCED, lock_file, read_file, replace_file, replace_secret_file};
pub use names::{look_up, resolve};
pub use outlet::Outlet;
pub use reserve::replace_reserved_file;
pub use worker::Worker;

/// A task ended by a panic.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a task panicked: {0}")]
pub struct TaskPanic(
    /// The message of the panic.
    pub String,
);

/// The thread of an executor, or the backend on it, could not be set up.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the thread {name}: {error}")]
pub struct ExecutorError {
    name: String,
    error: io::Error,
}

/// Ticks at a steady pace. Ticks that nobody awaited in time are left out, not made up for.
#[derive(Debug)]
pub struct Interval {
    next_us: u64,
    period_us: u64,
}

impl Interval {
    pub(crate) fn new(period: Duration) -> Interval {
        let period_us = (period.as_micros() as u64).max(1);
        Interval { next_us: clock::mono_us() + period_us, period_us }
    }

    /// Waits for the next tick; returns the time at which it was due, on the monotonic clock.
    pub async fn tick(&mut self, ctx: &Ctx) -> u64 {
        ctx.sleep_exactly_until(self.next_us).await;
        let (due, now) = (self.next_us, clock::mono_us());
        let behind = now.saturating_sub(due) / self.period_us;
        self.next_us = due + (behind + 1) * self.period_us;
        due
    }
}

/// How a listening socket of the control plane is made.
#[derive(Debug, Clone, Copy)]
pub struct ListenOptions {
    /// How many connections may wait to be accepted.
    pub backlog: u32,
}

impl Default for ListenOptions {
    fn default() -> ListenOptions {
        ListenOptions { backlog: 511 }
    }
}
