//! The sockets at which a node answers probes: one for its directory, and one for each client port that it starts with.
//!
//! They are unix sockets in the kernel's abstract namespace. So they need no file, which a crash would leave behind and a copy
//! of the directory would trip over, and only processes of the node's network namespace reach them.
//!
//! 1. The node writes one line to a connection, its [`Verdict`](super::Verdict), and closes the connection.
//! 2. One question is with the cores at a time. While a core hangs, probes wait in the kernel's backlog until they give up.
//! 3. The thread keeps [`SPARE_FILES`]. A node that is out of descriptors still serves its clients, and is alive.

use super::{PAUSE, ask};
use crate::assembly::Access;
use config::Config;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use std::io::{self, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::path::PathBuf;
use std::{fmt, fs, thread};

/// How many probes of one socket share an answer. Each takes one of the files that the node has besides its clients.
const PROBES_AT_ONCE: usize = 8;
/// Descriptors that are closed to make room for probes. There are several, because another thread may take one that is free.
const SPARE_FILES: usize = 4;

/// What a probe knows of the node that it asks.
#[derive(Debug)]
pub enum Name {
    /// The node's `port` or `tls-port`.
    Port(u16),
    /// Any path of the node's `dir`.
    Directory(PathBuf),
}

impl Name {
    /// Returns the address of the socket. Fails if the directory cannot be found.
    pub fn address(&self) -> io::Result<SocketAddr> {
        SocketAddr::from_abstract_name(match self {
            Name::Port(port) => format!("ringslot/health/port/{port}"),
            // Containers on the host's network have different directories with the same path.
            Name::Directory(path) => {
                let found = fs::metadata(path)?;
                format!("ringslot/health/dir/{}/{}", found.dev(), found.ino())
            }
        })
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Port(port) => write!(f, "--port {port}"),
            Name::Directory(path) => write!(f, "--dir {}", path.display()),
        }
    }
}

/// Opens the sockets, and starts the thread that answers at them. Nodes may share a directory, or a port at different
/// addresses, so a name that is taken is only logged. Fails if the thread cannot start.
pub(crate) fn start(config: &Config, node: Access) -> io::Result<()> {
    let ports = [config.port(), config.tls_port()].into_iter().filter(|&port| port != 0);
    let open = |name: Name| {
        let opened = listen(&name);
        opened
            .inspect_err(|error| tracing::info!("`ringslot health {name}` does not reach this node: {error}"))
            .ok()
    };
    let names = ports.map(Name::Port).chain([Name::Directory(std::env::current_dir()?)]);
    let listeners: Vec<UnixListener> = names.filter_map(open).collect();
    let mut spare = Vec::new();
    refill(&mut spare, &listeners);
    thread::Builder::new().name("health".into()).spawn(move || answer(&listeners, spare, &node)).map(drop)
}

fn listen(name: &Name) -> io::Result<UnixListener> {
    let listener = UnixListener::bind_addr(&name.address()?)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Answers probes until a core has ended.
fn answer(listeners: &[UnixListener], mut spare: Vec<UnixListener>, node: &Access) {
    loop {
        let probes = await_probes(listeners, &mut spare);
        let Some(verdict) = futures_lite::future::block_on(ask(node)) else { return };
        let line = format!("{verdict}\n");
        for mut probe in probes {
            // The line fits into an empty socket, so this does not wait. The probe may have given up.
            let _ = probe.write_all(line.as_bytes());
        }
        refill(&mut spare, listeners);
        thread::sleep(PAUSE);
    }
}

/// Waits for connections, and returns them. After an error there may be none.
fn await_probes(listeners: &[UnixListener], spare: &mut Vec<UnixListener>) -> Vec<UnixStream> {
    let mut awaited: Vec<PollFd> = listeners.iter().map(|one| PollFd::new(one, PollFlags::IN)).collect();
    let _ = poll(&mut awaited, None);
    let mut probes = Vec::new();
    for (listener, _) in listeners.iter().zip(&awaited).filter(|(_, awaited)| !awaited.revents().is_empty()) {
        let before = probes.len();
        for probe in listener.incoming().take(PROBES_AT_ONCE) {
            match probe {
                Ok(probe) => probes.push(probe),
                // The kernel says this also if nobody connects, so only the first probe gets a spare descriptor.
                Err(error)
                    if Errno::from_io_error(&error) == Some(Errno::MFILE) && probes.len() == before =>
                {
                    spare.pop();
                }
                Err(_) => break,
            }
        }
    }
    probes
}

/// Takes spare descriptors, as far as there are any.
fn refill(spare: &mut Vec<UnixListener>, listeners: &[UnixListener]) {
    let copies = std::iter::from_fn(|| listeners.first()?.try_clone().ok());
    spare.extend(copies.take(SPARE_FILES - spare.len()));
}
