//! The options and flags with which both planes use their sockets.

use rustix::net::{RecvFlags, SendFlags, Shutdown, SocketFlags};
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

/// Returns a bound TCP socket, which may take an address in TIME_WAIT. `prepare` sets more options before it is bound.
pub(crate) fn bind_tcp(
    addr: SocketAddr,
    prepare: impl FnOnce(&Socket) -> io::Result<()>,
) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
    if addr.is_ipv6() {
        // Else `::` would take the IPv4 port too, and a bind of both would fail.
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    prepare(&socket)?;
    socket.bind(&addr.into())?;
    Ok(socket)
}

/// Listens, with so many connections that may wait; a socket that listens already gets the new number.
pub(crate) fn listen(socket: &impl AsFd, backlog: u32) -> io::Result<()> {
    SockRef::from(socket).listen(backlog.try_into().unwrap_or(i32::MAX))
}

/// Ends a listening socket's listening at once, whoever else holds it or waits for it.
pub(crate) fn stop_listening(listener: &OwnedFd) -> io::Result<()> {
    Ok(rustix::net::shutdown(listener, Shutdown::Both)?)
}

/// Takes a connection from a listener. The new socket is in blocking mode, whatever the listener's is.
pub(crate) fn accept(listener: &OwnedFd) -> io::Result<OwnedFd> {
    Ok(rustix::net::accept_with(listener, SocketFlags::CLOEXEC)?)
}

/// Reads what a socket has, without waiting.
pub(crate) fn receive(socket: &OwnedFd, buffer: &mut [u8]) -> io::Result<usize> {
    Ok(rustix::net::recv(socket, buffer, RecvFlags::DONTWAIT)?.0)
}

/// Sends as much as a socket takes without waiting.
pub(crate) fn send(socket: &OwnedFd, bytes: &[u8]) -> io::Result<usize> {
    Ok(rustix::net::send(socket, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?)
}

/// Ends the stream that a socket sends.
pub(crate) fn stop_sending(socket: &OwnedFd) -> io::Result<()> {
    Ok(rustix::net::shutdown(socket, Shutdown::Write)?)
}

/// Asks the peer whether it lives after so many seconds of silence, and gives up after three questions a
/// third of that apart. 0 never asks.
pub(crate) fn keepalive(socket: &impl AsFd, seconds: u32) -> io::Result<()> {
    let socket = SockRef::from(socket);
    if seconds == 0 {
        return socket.set_keepalive(false);
    }
    // The kernel refuses a longer time.
    let seconds = u64::from(seconds).min(i16::MAX as u64);
    let (silence, interval) = (Duration::from_secs(seconds), Duration::from_secs((seconds / 3).max(1)));
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(silence).with_interval(interval).with_retries(3))
}
