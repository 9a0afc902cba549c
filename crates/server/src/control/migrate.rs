//! Sends the keys of MIGRATE to other servers, over connections that are kept for later use.
//!
//! ```text
//!     core --Ship--> a new task: connect or take an idle connection, write all, read a line for each command
//!     core <--Shipped-- which keys have arrived, and the error for the client
//! ```
//!
//! 1. A connection serves one MIGRATE at a time. Up to [`MOST_IDLE`] are kept for [`IDLE_MS`] after their last use.
//! 2. The client's timeout applies to each single write and read. So a large value may take longer, as long as bytes
//!    move.
//! 3. If the connection breaks before any answer, the task tries everything once more: the target may have closed an
//!    idle connection. After a timeout there is no second try.
//! 4. With `tls-cluster`, the connection uses TLS, also outside of a cluster. Redis does the same.
//!
//! `commands::migrate` makes the commands and reads the answers.

use crate::control::stream::{tls_to, Stream};
use crate::encryption::Tls;
use crate::messages::Inbound;
use commands::facts::StopDeadline;
use commands::migrate::{Dialogue, Migration, Parcel};
use commands::CommandError;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use node::{FromControl, Shipment, Shipped};
use runtime::control::Ctx;
use runtime::mailbox::Sender;
use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Idle connections that are kept for later use.
const MOST_IDLE: usize = 64;
/// How long an idle connection is kept, milliseconds.
const IDLE_MS: u64 = 10_000;
/// The longest line that a target may answer.
const LONGEST_LINE: usize = 64 * 1024;
/// Up to so many bytes of commands are copied together for one write, so that small keys share a system call and a packet.
const GATHERED: usize = 64 * 1024;
/// How often a lookup of a name looks whether the node stops.
const LOOK_FOR_STOP: Duration = Duration::from_millis(100);

/// Sends keys to other servers.
#[derive(Clone)]
pub struct Carrier {
    cx: Ctx,
    cores: Vec<Sender<Inbound>>,
    in_cluster: bool,
    stop: Arc<StopDeadline>,
    /// The certificates, in the carrier of a task that sends by TLS.
    tls: Option<Arc<Tls>>,
    idle: Rc<RefCell<Vec<Idle>>>,
    /// The number of idle connections that the cores were told last.
    told: Rc<Cell<usize>>,
}

/// A connection that is not in use.
struct Idle {
    /// Host and port as clients write them.
    to: (Vec<u8>, Vec<u8>),
    stream: Stream,
    /// The database that the connection has selected, or -1 if that is unknown.
    db: i64,
    since_ms: u64,
}

/// How a connection failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Broken {
    while_writing: bool,
    timed_out: bool,
}

/// The result of one try.
struct Try {
    /// For each parcel, whether the target has stored it.
    arrived: Vec<bool>,
    error: Option<CommandError>,
    broken: Option<Broken>,
    /// Whether the target has answered for any key.
    has_answered: bool,
}

impl Carrier {
    /// Makes a carrier without connections.
    pub fn new(cx: Ctx, cores: Vec<Sender<Inbound>>, in_cluster: bool, stop: Arc<StopDeadline>) -> Carrier {
        Carrier { cx, cores, in_cluster, stop, tls: None, idle: Rc::default(), told: Rc::default() }
    }

    /// Starts a task that sends keys to their target, and then tells the core which of them have arrived.
    /// With `tls`, it connects by TLS.
    pub fn carry(&self, shipment: Shipment, tls: Option<Arc<Tls>>) {
        let carrier = Carrier { tls, ..self.clone() };
        self.cx.spawn_kept(async move {
            let Shipment { core, conn, migration, parcels } = shipment;
            let shipped = carrier.deliver(&migration, &parcels).await;
            carrier.tell_idle().await;
            let message = Inbound::Node(FromControl::Shipped(conn, shipped));
            let _ = carrier.cores[usize::from(core)].push(message).await;
        });
    }

    /// Closes the connections that were idle for longer than [`IDLE_MS`], or whose CA is revoked.
    pub async fn close_idle(&self) {
        let now_ms = runtime::clock::unix_ms();
        self.idle.borrow_mut().retain_mut(|idle| {
            now_ms.saturating_sub(idle.since_ms) <= IDLE_MS && idle.stream.check_trust().is_ok()
        });
        self.tell_idle().await;
    }

    /// Tells the cores how many connections are idle, if that has changed.
    async fn tell_idle(&self) {
        let idle = || self.idle.borrow().len();
        if self.told.replace(idle()) != idle() {
            for core in &self.cores {
                // The number is read for each core: another task may have changed it while this one waited.
                let _ = core.push(Inbound::Node(FromControl::MigrateConnections(idle()))).await;
            }
        }
    }

    /// Sends keys to their target, with a second try if that can help (rule 3).
    async fn deliver(&self, migration: &Migration, parcels: &[Parcel]) -> Shipped {
        let mut may_retry = true;
        loop {
            let (mut stream, selected) = match self.connection(migration).await {
                Ok(found) => found,
                Err(_) => {
                    let arrived = vec![false; parcels.len()];
                    return Shipped { arrived, error: Some(CommandError::no_target()) };
                }
            };
            let Try { arrived, error, broken, has_answered } =
                self.try_once(&mut stream, selected, migration, parcels).await;
            match broken {
                None => {
                    // After an error, it is unknown which database is selected.
                    let db = if error.is_none() { migration.db } else { -1 };
                    self.keep(migration, stream, db);
                }
                Some(broken) if may_retry && !has_answered && error.is_none() && !broken.timed_out => {
                    may_retry = false;
                    continue;
                }
                Some(_) => {}
            }
            let trouble = || broken.map(|broken| CommandError::target_silent(broken.while_writing));
            return Shipped { arrived, error: error.or_else(trouble) };
        }
    }

    /// Returns an idle connection with the database that it has selected, or a new connection. Fails if the target
    /// cannot be reached.
    async fn connection(&self, migration: &Migration) -> io::Result<(Stream, Option<i64>)> {
        let to = (&migration.host, &migration.port);
        let idle = {
            let mut idle = self.idle.borrow_mut();
            let at = idle.iter().position(|idle| {
                (&idle.to.0, &idle.to.1) == to && idle.stream.is_encrypted() == self.tls.is_some()
            });
            at.map(|at| idle.swap_remove(at))
        };
        if let Some(idle) = idle {
            return Ok((idle.stream, Some(idle.db)));
        }
        let timeout = Duration::from_millis(migration.timeout_ms);
        let address = self.resolve(&migration.host, &migration.port).await?;
        let host = String::from_utf8_lossy(&migration.host);
        let session = self.tls.as_ref().map(|tls| tls_to(tls, &host)).transpose()?;
        let stream = Stream::connect(&self.cx, address, session, timeout).await;
        Ok((stream.inspect_err(|error| self.log_tls_failure(address, error))?, None))
    }

    /// Logs why a connection by TLS has failed. The client's error does not tell that.
    fn log_tls_failure(&self, target: SocketAddr, error: &io::Error) {
        if let Some(tls) = &self.tls {
            tls.log_failure("MIGRATE by TLS failed", target, error);
        }
    }

    /// Keeps a connection for later use. If there are too many, closes the oldest one.
    fn keep(&self, migration: &Migration, stream: Stream, db: i64) {
        let to = (migration.host.clone(), migration.port.clone());
        let mut idle = self.idle.borrow_mut();
        if idle.len() == MOST_IDLE {
            idle.remove(0);
        }
        idle.push(Idle { to, stream, db, since_ms: runtime::clock::unix_ms() });
    }

    async fn resolve(&self, host: &[u8], port: &[u8]) -> io::Result<SocketAddr> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).map_err(io::Error::other);
        let (host, port) = (text(host)?, text(port)?.parse::<u16>().map_err(io::Error::other)?);
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(SocketAddr::new(address, port));
        }
        // The keys are busy meanwhile, and a stop would wait for them.
        let stops = async {
            while !self.stop.is_set() {
                self.cx.sleep(LOOK_FOR_STOP).await;
            }
            Err(io::Error::other("the node is shutting down"))
        };
        let found = futures_lite::future::or(runtime::control::look_up(&host, port), stops).await?;
        found.first().copied().ok_or_else(|| io::Error::other("the name has no address"))
    }

    /// Sends all keys, and once more those that the target may take in the form of Valkey.
    async fn try_once(
        &self,
        stream: &mut Stream,
        selected: Option<i64>,
        migration: &Migration,
        parcels: &[Parcel],
    ) -> Try {
        let timeout = Duration::from_millis(migration.timeout_ms);
        let mut dialogue = Dialogue::new(migration, self.in_cluster);
        let mut result =
            Try { arrived: vec![false; parcels.len()], error: None, broken: None, has_answered: false };
        let talk = async {
            let mut login = dialogue.login(selected);
            if dialogue.changes_database(selected) {
                self.write(stream, &std::mem::take(&mut login), timeout).await?;
                self.read_login(stream, &mut dialogue, &mut Vec::new(), timeout).await?;
                if dialogue.has_login_failed() {
                    return Ok(());
                }
            }
            let all = parcels.iter().enumerate();
            let refused = self.exchange(stream, &mut dialogue, login, all, timeout, &mut result).await?;
            if !refused.is_empty() {
                let again =
                    self.for_valkey(refused.iter().map(|&number| parcels[number].clone()).collect()).await?;
                let again = refused.into_iter().zip(&again);
                self.exchange(stream, &mut dialogue, Vec::new(), again, timeout, &mut result).await?;
            }
            Ok(())
        };
        let broken = talk.await.err();
        Try { error: dialogue.first_error(), broken, ..result }
    }

    /// Writes `unsent` and the commands of parcels, which come with their numbers, and then reads all answers. Returns the
    /// numbers of those that are to be sent in the form of Valkey.
    async fn exchange(
        &self,
        stream: &mut Stream,
        dialogue: &mut Dialogue<'_>,
        mut unsent: Vec<u8>,
        parcels: impl Iterator<Item = (usize, &Parcel)>,
        timeout: Duration,
        result: &mut Try,
    ) -> Result<Vec<usize>, Broken> {
        let mut sent = Vec::new();
        for (number, parcel) in parcels {
            let Some((front, back)) = dialogue.restore(parcel, runtime::clock::unix_ms()) else { continue };
            sent.push((number, parcel));
            let payload = parcel.payload.iter().map(|piece| &piece[..]);
            for piece in std::iter::once(&front[..]).chain(payload).chain([&back[..]]) {
                if unsent.len() + piece.len() > GATHERED {
                    self.write(stream, &unsent, timeout).await?;
                    unsent.clear();
                }
                match piece.len() > GATHERED {
                    true => self.write(stream, piece, timeout).await?,
                    false => unsent.extend_from_slice(piece),
                }
            }
        }
        self.write(stream, &unsent, timeout).await?;
        let (mut buffer, mut refused) = (Vec::new(), Vec::new());
        self.read_login(stream, dialogue, &mut buffer, timeout).await?;
        for (number, parcel) in sent {
            let line = self.read_line(stream, &mut buffer, timeout).await?;
            result.has_answered = true;
            match parcel.may_suit_valkey(&line) {
                true => refused.push(number),
                false => result.arrived[number] = dialogue.handle_reply(&line) == Some(true),
            }
        }
        Ok(refused)
    }

    /// Reads the answers to AUTH and SELECT that are still missing.
    async fn read_login(
        &self,
        stream: &mut Stream,
        dialogue: &mut Dialogue<'_>,
        buffer: &mut Vec<u8>,
        timeout: Duration,
    ) -> Result<(), Broken> {
        while !dialogue.is_login_answered() {
            dialogue.handle_reply(&self.read_line(stream, buffer, timeout).await?);
        }
        Ok(())
    }

    /// Brings parcels into the form of Valkey, on another thread.
    async fn for_valkey(&self, parcels: Vec<Parcel>) -> Result<Vec<Parcel>, Broken> {
        let seed = RandomState::new().hash_one(0);
        let convert = move || parcels.into_iter().map(|parcel| parcel.for_valkey(seed)).collect();
        match self.cx.spawn_blocking(convert).await {
            Ok(Ok(parcels)) => Ok(parcels),
            _ => Err(Broken { while_writing: true, timed_out: false }),
        }
    }

    async fn write(&self, stream: &mut Stream, bytes: &[u8], timeout: Duration) -> Result<(), Broken> {
        let mut rest = bytes;
        while !rest.is_empty() {
            match self.cx.timeout(timeout, stream.write(rest)).await {
                Some(Ok(count)) if count > 0 => rest = &rest[count..],
                Some(_) => return Err(Broken { while_writing: true, timed_out: false }),
                None => return Err(Broken { while_writing: true, timed_out: true }),
            }
        }
        Ok(())
    }

    /// Returns the next line without its line end. Bytes after it stay in `buffer`. Fails if the connection breaks or
    /// the timeout is over.
    async fn read_line(
        &self,
        stream: &mut Stream,
        buffer: &mut Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, Broken> {
        let broken = |timed_out| Broken { while_writing: false, timed_out };
        loop {
            if let Some(end) = buffer.iter().position(|&byte| byte == b'\n') {
                let mut line: Vec<u8> = buffer.drain(..=end).collect();
                line.truncate(line.trim_ascii_end().len());
                return Ok(line);
            }
            let mut more = [0; 4096];
            match self.cx.timeout(timeout, stream.read(&mut more)).await {
                Some(Ok(count)) if count > 0 && buffer.len() < LONGEST_LINE => {
                    buffer.extend_from_slice(&more[..count]);
                }
                Some(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                    self.log_tls_failure(stream.peer_addr(), &error);
                    return Err(broken(false));
                }
                Some(_) => return Err(broken(false)),
                None => return Err(broken(true)),
            }
        }
    }
}
