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
//!
//! `commands::migrate` makes the commands and reads the answers.

use crate::control::dial::{Dialer, Exchange, address_of};
use crate::control::stream::Stream;
use crate::messages::Inbound;
use commands::migrate::{Dialogue, Migration, Parcel};
use node::{FromControl, Shipment, Shipped};
use peer_client::{Client, Failure, Patience};
use runtime::control::Ctx;
use runtime::mailbox::Sender;
use state::error::CommandError;
use state::facts::StopDeadline;
use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Idle connections that are kept for later use.
const MOST_IDLE: usize = 64;
/// How long an idle connection is kept, milliseconds.
const IDLE_MS: u64 = 10_000;
/// Up to so many bytes of commands are copied together for one write, so that small keys share a system call and a packet.
const COLLECTED: usize = 64 * 1024;
/// How often a lookup of a name looks whether the node stops.
const LOOK_FOR_STOP: Duration = Duration::from_millis(100);

/// Sends keys to other servers.
#[derive(Clone)]
pub struct Carrier {
    cx: Ctx,
    cores: Vec<Sender<Inbound>>,
    in_cluster: bool,
    stop: Arc<StopDeadline>,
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
enum Broken {
    Writing(Failure),
    Reading(Failure),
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
        Carrier { cx, cores, in_cluster, stop, idle: Rc::default(), told: Rc::default() }
    }

    /// Starts a task that sends keys to their target, and then tells the core which of them have arrived.
    pub fn carry(&self, shipment: Shipment, dialer: Dialer) {
        let carrier = self.clone();
        self.cx.spawn_kept(async move {
            let Shipment { core, conn, migration, parcels } = shipment;
            let shipped = carrier.deliver(&dialer, &migration, &parcels).await;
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
    async fn deliver(&self, dialer: &Dialer, migration: &Migration, parcels: &[Parcel]) -> Shipped {
        let mut may_retry = true;
        loop {
            let (mut stream, selected) = match self.connection(dialer, migration).await {
                Ok(found) => found,
                Err(_) => {
                    let arrived = vec![false; parcels.len()];
                    return Shipped { arrived, error: Some(CommandError::no_target()) };
                }
            };
            let Try { arrived, error, broken, has_answered } =
                self.try_once(&mut stream, selected, migration, parcels).await;
            let Some(broken) = broken else {
                // After an error, it is unknown which database is selected.
                self.keep(migration, stream, if error.is_none() { migration.db } else { -1 });
                return Shipped { arrived, error };
            };
            match &broken {
                Broken::Reading(Failure::Io(why)) if why.kind() == io::ErrorKind::InvalidData => {
                    log_tls_failure(dialer, stream.peer_addr(), why)
                }
                Broken::Reading(Failure::Late) | Broken::Writing(Failure::Late) => may_retry = false,
                _ => {}
            }
            if !may_retry || has_answered || error.is_some() {
                let silent = || CommandError::target_silent(matches!(broken, Broken::Writing(_)));
                return Shipped { arrived, error: Some(error.unwrap_or_else(silent)) };
            }
            may_retry = false;
        }
    }

    /// Returns an idle connection with the database that it has selected, or a new connection. Fails if the target
    /// cannot be reached.
    async fn connection(&self, dialer: &Dialer, migration: &Migration) -> io::Result<(Stream, Option<i64>)> {
        let to = (&migration.host, &migration.port);
        let idle = {
            let mut idle = self.idle.borrow_mut();
            let at = idle.iter().position(|idle| {
                (&idle.to.0, &idle.to.1) == to && idle.stream.is_encrypted() == dialer.tls.is_some()
            });
            at.map(|at| idle.swap_remove(at))
        };
        if let Some(idle) = idle {
            return Ok((idle.stream, Some(idle.db)));
        }
        let timeout = Duration::from_millis(migration.timeout_ms);
        let address = self.resolve(&migration.host, &migration.port).await?;
        let stream = dialer.connect(&String::from_utf8_lossy(&migration.host), address, timeout).await;
        Ok((stream.inspect_err(|error| log_tls_failure(dialer, address, error))?, None))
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
        // The keys are busy meanwhile, and a stop would wait for them.
        let stops = async {
            while !self.stop.is_set() {
                self.cx.sleep(LOOK_FOR_STOP).await;
            }
            Err(io::Error::other("the node is shutting down"))
        };
        futures_lite::future::or(address_of(&host, port), stops).await
    }

    /// Sends all keys, and once more those that the target may take in the form of Valkey.
    async fn try_once(
        &self,
        stream: &mut Stream,
        selected: Option<i64>,
        migration: &Migration,
        parcels: &[Parcel],
    ) -> Try {
        let mut dialogue = Dialogue::new(migration, self.in_cluster);
        let mut result =
            Try { arrived: vec![false; parcels.len()], error: None, broken: None, has_answered: false };
        let talk = async {
            let mut login = dialogue.login(selected);
            if dialogue.changes_database(selected) {
                let mut target = self.exchange(stream, migration);
                target.write(&std::mem::take(&mut login)).await.map_err(Broken::Writing)?;
                read_login(&mut target, &mut dialogue).await?;
                if dialogue.has_login_failed() {
                    return Ok(());
                }
            }
            let all = parcels.iter().enumerate();
            let refused =
                restore(self.exchange(stream, migration), &mut dialogue, login, all, &mut result).await?;
            if !refused.is_empty() {
                let again =
                    self.for_valkey(refused.iter().map(|&number| parcels[number].clone()).collect()).await?;
                let again = refused.into_iter().zip(&again);
                restore(self.exchange(stream, migration), &mut dialogue, Vec::new(), again, &mut result)
                    .await?;
            }
            Ok(())
        };
        let broken = talk.await.err();
        Try { error: dialogue.first_error(), broken, ..result }
    }

    /// Begins an exchange (rule 2). Each step has its own, so that a surplus reply to one step is not taken for a key of the next.
    fn exchange<'a>(&'a self, stream: &'a mut Stream, migration: &Migration) -> Exchange<'a> {
        let patience = Patience::WhileBytesMove(Duration::from_millis(migration.timeout_ms));
        Exchange::new(&self.cx, stream, patience, usize::MAX)
    }

    /// Brings parcels into the form of Valkey, on another thread.
    async fn for_valkey(&self, parcels: Vec<Parcel>) -> Result<Vec<Parcel>, Broken> {
        let seed = RandomState::new().hash_one(0);
        let convert = move || parcels.into_iter().map(|parcel| parcel.for_valkey(seed)).collect();
        match self.cx.spawn_blocking(convert).await {
            Ok(Ok(parcels)) => Ok(parcels),
            _ => Err(Broken::Writing(Failure::Io(io::ErrorKind::InvalidData.into()))),
        }
    }
}

/// Writes `unsent` and the commands of parcels, which come with their numbers, and then reads all answers. Returns the
/// numbers of those that are to be sent in the form of Valkey.
async fn restore(
    mut target: Exchange<'_>,
    dialogue: &mut Dialogue<'_>,
    mut unsent: Vec<u8>,
    parcels: impl Iterator<Item = (usize, &Parcel)>,
    result: &mut Try,
) -> Result<Vec<usize>, Broken> {
    let mut sent = Vec::new();
    for (number, parcel) in parcels {
        let Some((front, back)) = dialogue.restore(parcel, runtime::clock::unix_ms()) else { continue };
        sent.push((number, parcel));
        let payload = parcel.payload.iter().map(|piece| &piece[..]);
        for piece in std::iter::once(&front[..]).chain(payload).chain([&back[..]]) {
            if unsent.len() + piece.len() > COLLECTED {
                target.write(&unsent).await.map_err(Broken::Writing)?;
                unsent.clear();
            }
            match piece.len() > COLLECTED {
                true => target.write(piece).await.map_err(Broken::Writing)?,
                false => unsent.extend_from_slice(piece),
            }
        }
    }
    target.write(&unsent).await.map_err(Broken::Writing)?;
    read_login(&mut target, dialogue).await?;
    let mut refused = Vec::new();
    for (number, parcel) in sent {
        let line = target.read(Client::poll_line).await.map_err(Broken::Reading)?;
        result.has_answered = true;
        match parcel.may_suit_valkey(&line) {
            true => refused.push(number),
            false => result.arrived[number] = dialogue.handle_reply(&line) == Some(true),
        }
    }
    Ok(refused)
}

/// Reads the answers to AUTH and SELECT that are still missing.
async fn read_login(target: &mut Exchange<'_>, dialogue: &mut Dialogue<'_>) -> Result<(), Broken> {
    while !dialogue.is_login_answered() {
        dialogue.handle_reply(&target.read(Client::poll_line).await.map_err(Broken::Reading)?);
    }
    Ok(())
}

/// Logs why a connection by TLS has failed. The client's error does not tell that.
fn log_tls_failure(dialer: &Dialer, target: SocketAddr, error: &io::Error) {
    if let Some(tls) = &dialer.tls {
        tls.log_failure("MIGRATE by TLS failed", target, error);
    }
}
