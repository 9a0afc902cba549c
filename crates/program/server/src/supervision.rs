//! Tells the service manager that started the node about the node's state. The directive `supervised` chooses how:
//!
//!     systemd   the node sends datagrams to the socket in NOTIFY_SOCKET: loading -> READY=1 -> STOPPING=1
//!     upstart   the process stops itself (SIGSTOP), and upstart lets it continue
//!     auto      the node looks which of the two has set its environment variable
//!
//! A node that has a supervisor does not go into the background, even with `daemonize yes`.

use config::{Config, Supervised};
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

const SYSTEMD: &str = "NOTIFY_SOCKET";
const UPSTART: &str = "UPSTART_JOB";

/// The service manager that supervises the process, if any does.
#[derive(Debug, Default)]
pub enum Supervisor {
    /// No service manager.
    #[default]
    None,
    /// systemd, which gets messages at this socket.
    Systemd(Notifier),
    /// upstart, which gets no more messages after the start.
    Upstart,
}

/// The address of a service manager's socket.
#[derive(Clone, Debug)]
pub struct Notifier(OsString);

impl Supervisor {
    /// Finds the service manager that `supervised` names, and tells it that the node starts. If that fails, returns
    /// also a message for the log, which does not run yet.
    pub fn find(config: &Config) -> (Supervisor, Option<String>) {
        let (systemd, upstart) = (std::env::var_os(SYSTEMD), std::env::var_os(UPSTART));
        let missing = |text: &str| (Supervisor::None, Some(text.to_owned()));
        match (config.supervised(), upstart, systemd) {
            (Supervised::Upstart | Supervised::Auto, Some(_), _) => {
                let own = rustix::process::getpid();
                match rustix::process::kill_process(own, rustix::process::Signal::STOP) {
                    Ok(()) => (Supervisor::Upstart, None),
                    Err(error) => missing(&format!("upstart supervision error: {error}")),
                }
            }
            (Supervised::Upstart, None, _) => {
                missing("upstart supervision requested, but UPSTART_JOB not found!")
            }
            (Supervised::Systemd | Supervised::Auto, _, Some(socket)) => {
                let notifier = Notifier(socket);
                match notifier.send("STATUS=Ringslot is loading...\n") {
                    Ok(()) => (Supervisor::Systemd(notifier), None),
                    Err(error) => missing(&format!("systemd supervision error: {error}")),
                }
            }
            (Supervised::Systemd, _, None) => missing("systemd supervision error: NOTIFY_SOCKET not found!"),
            _ => (Supervisor::None, None),
        }
    }

    /// Returns the name that INFO shows; it is empty if there is no service manager.
    pub fn name(&self) -> &'static str {
        match self {
            Supervisor::None => "",
            Supervisor::Systemd(_) => "systemd",
            Supervisor::Upstart => "upstart",
        }
    }

    /// Returns whether there is a service manager.
    pub fn is_there(&self) -> bool {
        !matches!(self, Supervisor::None)
    }

    /// Tells that clients can connect. A replica does not have its primary's data yet.
    pub fn ready(&self, is_replica: bool) {
        let state = match is_replica {
            false => "",
            true => " in read-only mode. Waiting for MASTER <-> REPLICA sync",
        };
        self.tell(&format!("STATUS=Ready to accept connections{state}\n"));
        self.tell("READY=1\n");
    }

    /// Tells that the node is about to stop.
    pub fn stopping(&self) {
        self.tell("STOPPING=1\n");
    }

    fn tell(&self, message: &str) {
        if let Supervisor::Systemd(notifier) = self
            && let Err(error) = notifier.send(message)
        {
            tracing::warn!("systemd supervision error: {error}");
        }
    }
}

impl Notifier {
    /// Sends one datagram. The socket's address is a path. If it begins with `@`, the rest is a name in the kernel's
    /// abstract namespace.
    fn send(&self, message: &str) -> io::Result<()> {
        let address = match self.0.as_bytes() {
            [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
            path => SocketAddr::from_pathname(OsStr::from_bytes(path))?,
        };
        let socket = UnixDatagram::unbound()?;
        // Otherwise a service manager that does not read its socket would block the node.
        socket.set_nonblocking(true)?;
        socket.send_to_addr(message.as_bytes(), &address).map(drop)
    }
}

/// Returns a sentence for the end of a message about a file that cannot be made: where a systemd service can make it.
/// `variable` is the one in which systemd names that directory. Without it, or for another kind of error, the text is empty.
pub fn advice_on_writing(error: &std::io::Error, variable: &str) -> String {
    use std::io::ErrorKind::{NotFound, PermissionDenied, ReadOnlyFilesystem};
    match (error.kind(), std::env::var(variable)) {
        (NotFound | PermissionDenied | ReadOnlyFilesystem, Ok(directory)) => format!(
            ". This service can write to {directory}. Another directory has to belong to its user, and needs \
             ReadWritePaths= in the unit."
        ),
        _ => String::new(),
    }
}
