//! Listening sockets, made by other threads than the cores', so that what is wrong with an address is told at once.
//!
//! Every core has a socket of its own for each address (SO_REUSEPORT). The kernel lets any process of the same user join
//! them, so whether an address is free is a question of its own. A port that only one core has is taken for it alone.

use crate::{simulated, sockets, sys};
use socket2::Socket;
use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::Path;

/// How long a core leaves a listener alone that could not accept (no descriptors, no memory).
pub(super) const ACCEPT_PAUSE_US: u64 = 20_000;

/// How TCP connections are taken.
#[derive(Debug, Clone, Copy)]
pub struct TcpOptions {
    /// How many connections may wait to be accepted (`tcp-backlog`).
    pub backlog: u32,
    /// Seconds of silence before the kernel asks whether the peer is alive; 0 never asks (`tcp-keepalive`).
    pub keepalive_s: u32,
}

impl Default for TcpOptions {
    fn default() -> TcpOptions {
        TcpOptions { backlog: 511, keepalive_s: 300 }
    }
}

/// A listening socket for one core.
#[derive(Debug)]
pub struct Listener {
    pub(super) fd: OwnedFd,
    pub(super) unix: bool,
}

/// A change of a running core's TCP listeners.
#[derive(Debug, Default)]
pub struct ListenerChange {
    /// Stop listening on these addresses.
    pub closed: Vec<SocketAddr>,
    /// Listen on these sockets, too.
    pub opened: Vec<Listener>,
    /// `TcpOptions::keepalive_s` of connections to come, by the listeners that stay.
    pub keepalive_s: u32,
}

impl ListenerChange {
    /// Returns whether a TCP listener stays, and gives one that stays the new keepalive.
    pub(super) fn keeps(&self, listener: &OwnedFd) -> bool {
        let stays = !local_addr(listener).is_ok_and(|address| self.closed.contains(&address));
        if stays {
            // This cannot fail: the same option was set when the listener was made.
            let _ = sockets::keepalive(listener, self.keepalive_s);
        }
        stays
    }
}

impl Listener {
    /// Listens on an address together with the other cores (SO_REUSEPORT): the kernel deals connections
    /// out. Connections inherit TCP_NODELAY and keepalive.
    pub fn tcp(addr: SocketAddr, options: TcpOptions) -> io::Result<Listener> {
        let socket = sockets::bind_tcp(addr, |socket| {
            socket.set_reuse_port(true)?;
            prepare(socket, options)
        })?;
        sockets::listen(&socket, options.backlog)?;
        Ok(Listener { fd: socket.into(), unix: false })
    }

    /// Listens on an address where nobody else does; otherwise it is in use. The same user's listeners of
    /// [`Listener::tcp`] can come later, so that a node can go over to an address that covers this one.
    pub fn tcp_alone(addr: SocketAddr, options: TcpOptions) -> io::Result<Listener> {
        let socket = sockets::bind_tcp(addr, |socket| prepare(socket, options))?;
        sockets::listen(&socket, options.backlog)?;
        socket.set_reuse_port(true)?;
        Ok(Listener { fd: socket.into(), unix: false })
    }

    /// Listens on a path, replacing a socket that an earlier run left there.
    pub fn unix(path: &Path, permissions: Option<u32>, backlog: u32) -> io::Result<Listener> {
        if fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
            fs::remove_file(path)?;
        }
        let listener = UnixListener::bind(path)?;
        if let Some(mode) = permissions {
            fs::set_permissions(path, fs::Permissions::from_mode(mode))?;
        }
        sockets::listen(&listener, backlog)?;
        Ok(Listener { fd: listener.into(), unix: true })
    }

    /// The address, with the port that the kernel chose where 0 was asked for.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        local_addr(&self.fd)
    }
}

/// Has the kernel give each new connection at a listener's address to one of the first `count` sockets that listen there.
pub(super) fn steer(listener: &OwnedFd, count: u32) {
    let instruction = |code: u32, k: u32| libc::sock_filter { code: code as u16, jt: 0, jf: 0, k };
    // The program returns the index of a socket: a random number modulo `count`.
    let mut program = [
        instruction(
            libc::BPF_LD | libc::BPF_W | libc::BPF_ABS,
            (libc::SKF_AD_OFF + libc::SKF_AD_RANDOM) as u32,
        ),
        instruction(libc::BPF_ALU | libc::BPF_MOD | libc::BPF_K, count),
        instruction(libc::BPF_RET | libc::BPF_A, 0),
    ];
    // This fails for a socket that shares its address with no other, and in sandboxes without such programs.
    let _ = sys::attach_reuseport_program(listener, &mut program);
}

/// Sets the options of a TCP listener and of its connections.
fn prepare(socket: &Socket, options: TcpOptions) -> io::Result<()> {
    socket.set_tcp_nodelay(true)?;
    sockets::keepalive(socket, options.keepalive_s)
}

pub(super) fn local_addr(fd: &OwnedFd) -> io::Result<SocketAddr> {
    TcpListener::from(fd.try_clone()?).local_addr()
}

/// Whether two listeners on these addresses would get the same connections.
pub fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let any = a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() == b.port() && a.is_ipv4() == b.is_ipv4() && (any || a.ip() == b.ip())
}

/// Says why nobody could listen on an address now, if that is so: it is not this machine's, or somebody else listens
/// there. The addresses in `ours` belong to listeners of this process. On a simulated host every address is free.
pub fn check_free(address: SocketAddr, ours: &[SocketAddr]) -> io::Result<()> {
    if simulated::here().is_some() || ours.contains(&address) {
        return Ok(());
    }
    if !ours.iter().any(|&own| overlap(own, address)) {
        return sockets::bind_tcp(address, |_| Ok(())).map(drop);
    }
    // The kernel would only tell of our own listener. Beside one on all addresses nobody else can be on any.
    let table = fs::read_to_string(if address.is_ipv4() { "/proc/net/tcp" } else { "/proc/net/tcp6" })?;
    let is_foreign = |other: SocketAddr| overlap(other, address) && !ours.contains(&other);
    match table.lines().filter_map(listening).any(is_foreign) {
        true => Err(io::Error::from_raw_os_error(libc::EADDRINUSE)),
        false => Ok(()),
    }
}

/// The address of a listening socket in a line of the kernel's table of sockets; none for other sockets.
fn listening(line: &str) -> Option<SocketAddr> {
    let mut words = line.split_whitespace().skip(1);
    let (ip, port) = words.next()?.split_once(':')?;
    let state = words.nth(1)?;
    let word = |at: usize| u32::from_str_radix(ip.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
    let ip = match ip.len() {
        8 => IpAddr::V4(Ipv4Addr::from(word(0)?)),
        32 => {
            let words = [word(0)?, word(8)?, word(16)?, word(24)?];
            IpAddr::V6(Ipv6Addr::from(<[u8; 16]>::try_from(words.concat()).ok()?))
        }
        _ => return None,
    };
    (state == "0A").then_some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> SocketAddr {
        address.parse().unwrap()
    }

    #[test]
    fn an_address_is_free_unless_somebody_else_listens_there() {
        let theirs = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        check_free(theirs, &[]).unwrap();
        let theirs = Listener::tcp(theirs, TcpOptions::default()).unwrap().local_addr().unwrap();
        // Closed again.
        check_free(theirs, &[]).unwrap();

        let listener = Listener::tcp(at("127.0.0.1:0"), TcpOptions::default()).unwrap();
        let first = listener.local_addr().unwrap();
        let (second, all) =
            (at(&format!("127.0.0.2:{}", first.port())), at(&format!("0.0.0.0:{}", first.port())));
        let in_use = |result: io::Result<()>| result.unwrap_err().kind() == io::ErrorKind::AddrInUse;
        assert!(in_use(check_free(first, &[])) && in_use(check_free(all, &[])));
        check_free(second, &[]).unwrap();
        // Beside our own listener.
        check_free(first, &[first]).unwrap();
        check_free(all, &[first]).unwrap();
        let _other = Listener::tcp(second, TcpOptions::default()).unwrap();
        assert!(in_use(check_free(all, &[first])));
        check_free(all, &[first, second]).unwrap();
        let missing = check_free(at("192.0.2.1:1"), &[]).unwrap_err();
        assert_eq!(missing.kind(), io::ErrorKind::AddrNotAvailable);
    }

    #[test]
    fn an_address_is_taken_for_one_listener() {
        let options = TcpOptions::default();
        let first = Listener::tcp_alone(at("127.0.0.1:0"), options).unwrap();
        let address = first.local_addr().unwrap();
        let all = at(&format!("0.0.0.0:{}", address.port()));
        for taken in [address, all] {
            let error = Listener::tcp_alone(taken, options).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{taken}");
        }
        Listener::tcp(all, options).unwrap();
        let shared = Listener::tcp(at("127.0.0.1:0"), options).unwrap();
        let error = Listener::tcp_alone(shared.local_addr().unwrap(), options).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn the_kernels_table_is_read() {
        let line = "   0: 0100007F:1538 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0";
        assert_eq!(listening(line), Some(at("127.0.0.1:5432")));
        let line = "   1: 00000000000000000000000001000000:0016 00000000000000000000000000000000:0000 0A 0";
        assert_eq!(listening(line), Some(at("[::1]:22")));
        assert_eq!(listening("   2: 0100007F:1538 0100007F:9C40 01 00000000:00000000"), None);
        assert_eq!(listening("  sl  local_address rem_address   st tx_queue rx_queue"), None);
    }
}
