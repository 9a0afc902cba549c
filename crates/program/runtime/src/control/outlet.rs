//! Lets any thread send on a connection of the control plane, while no task does.

use crate::{simulated, sockets};
use std::io;
use std::os::fd::OwnedFd;

/// A second handle of a connection. The socket stays open as long as it lives.
pub struct Outlet(pub(super) Handle);

pub(super) enum Handle {
    Real(OwnedFd),
    Simulated(simulated::Parked),
}

impl Outlet {
    /// Sends as much as the socket takes without waiting, and returns how much that was. Fails if it takes nothing.
    pub fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        match &self.0 {
            Handle::Real(socket) => sockets::send(socket, bytes),
            Handle::Simulated(parked) => {
                let taken = simulated::here().and_then(|here| here.twin_of(parked)?.write(bytes));
                taken.filter(|&taken| taken > 0).ok_or(io::ErrorKind::WouldBlock.into())
            }
        }
    }
}

impl Drop for Outlet {
    fn drop(&mut self) {
        if let (Handle::Simulated(parked), Some(here)) = (&self.0, simulated::here()) {
            here.unpark(simulated::Parked(parked.0));
        }
    }
}
