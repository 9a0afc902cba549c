//! A client that sends exactly the bytes that it is given, and returns the exact bytes of a reply.

use std::fmt;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::certificates::Credentials;
use crate::reply::{Framer, Malformed, Value, encode, quoted};

/// How long a reply may take, unless a test sets another deadline.
pub const REPLY_DEADLINE: Duration = Duration::from_secs(20);

/// The reason why there is no reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientError {
    /// The server closed the connection, after these bytes of an unfinished reply.
    Closed(Vec<u8>),
    /// The deadline passed, after these bytes of an unfinished reply.
    Timeout(Vec<u8>),
    /// The bytes are not RESP.
    Malformed(Malformed, Vec<u8>),
    /// The socket failed.
    Io(ErrorKind),
    /// The TLS session failed, for this reason.
    Tls(String),
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::Closed(rest) => write!(f, "connection closed after {}", quoted(rest, 200)),
            ClientError::Timeout(rest) => write!(f, "no reply in time, only {}", quoted(rest, 200)),
            ClientError::Malformed(why, rest) => write!(f, "{why}: {}", quoted(rest, 200)),
            ClientError::Io(kind) => write!(f, "socket: {kind}"),
            ClientError::Tls(why) => write!(f, "TLS: {why}"),
        }
    }
}

impl std::error::Error for ClientError {}

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// A port of the loopback address.
    Port(u16),
    /// A TLS port of the loopback address, and what the client needs for it.
    Tls(u16, Credentials),
    /// A unix socket.
    Unix(PathBuf),
}

#[derive(Debug)]
enum Stream {
    Tcp(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
    Unix(UnixStream),
}

impl Stream {
    /// Returns the stream, on which a read or a write waits so long at most.
    fn within(&mut self, patience: Duration) -> std::io::Result<&mut dyn Duplex> {
        let (timeout, both) = (Some(patience), |socket: &TcpStream| {
            socket.set_read_timeout(Some(patience)).and(socket.set_write_timeout(Some(patience)))
        });
        match self {
            Stream::Tcp(s) => both(s).map(|()| s as _),
            Stream::Tls(s) => both(&s.sock).map(|()| s as _),
            Stream::Unix(s) => s.set_read_timeout(timeout).and(s.set_write_timeout(timeout)).map(|()| s as _),
        }
    }
}

trait Duplex: Read + Write {}
impl<S: Read + Write> Duplex for S {}

/// A connection to a server.
#[derive(Debug)]
pub struct Client {
    stream: Stream,
    received: Vec<u8>,
    /// How many bytes of `received` have been returned as replies.
    taken: usize,
    deadline: Duration,
}

impl Client {
    /// Connects to a server. Fails if it does not listen.
    pub fn connect(address: &Address) -> std::io::Result<Client> {
        let stream = match address {
            Address::Port(port) => {
                let stream = TcpStream::connect(("127.0.0.1", *port))?;
                stream.set_nodelay(true)?;
                Stream::Tcp(stream)
            }
            Address::Tls(port, credentials) => {
                return Client::connect_tls(*port, Arc::new(credentials.config(rustls::ALL_VERSIONS)));
            }
            Address::Unix(path) => Stream::Unix(UnixStream::connect(path)?),
        };
        Ok(Client { stream, received: Vec::new(), taken: 0, deadline: REPLY_DEADLINE })
    }

    /// Connects to a server on another host. The connection, and each reply, may take so long.
    pub fn connect_to(address: SocketAddr, deadline: Duration) -> std::io::Result<Client> {
        let stream = TcpStream::connect_timeout(&address, deadline)?;
        stream.set_nodelay(true)?;
        Ok(Client { stream: Stream::Tcp(stream), received: Vec::new(), taken: 0, deadline })
    }

    /// Connects to a TLS port, and does the handshake. With TLS 1.3, a server's refusal shows only at the first reply.
    pub fn connect_tls(port: u16, config: Arc<ClientConfig>) -> std::io::Result<Client> {
        let mut socket = TcpStream::connect(("127.0.0.1", port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(REPLY_DEADLINE))?;
        let name = "localhost".try_into().expect("a host name");
        let mut session = ClientConnection::new(config, name).map_err(std::io::Error::other)?;
        while session.is_handshaking() {
            session.complete_io(&mut socket)?;
        }
        let stream = Stream::Tls(Box::new(StreamOwned::new(session, socket)));
        Ok(Client { stream, received: Vec::new(), taken: 0, deadline: REPLY_DEADLINE })
    }

    /// Returns the session and the socket of a TLS connection. Panics if the connection is another one.
    #[track_caller]
    pub fn tls(&mut self) -> &mut StreamOwned<ClientConnection, TcpStream> {
        match &mut self.stream {
            Stream::Tls(stream) => stream,
            _ => panic!("the client is not connected by TLS"),
        }
    }

    /// Connects to a port. Panics if no server listens there.
    #[track_caller]
    pub fn to_port(port: u16) -> Client {
        Client::connect(&Address::Port(port)).unwrap_or_else(|e| panic!("connect to port {port}: {e}"))
    }

    /// Connects to a unix socket. Panics if no server listens there.
    #[track_caller]
    pub fn to_unix(path: &Path) -> Client {
        Client::connect(&Address::Unix(path.into()))
            .unwrap_or_else(|e| panic!("connect to {}: {e}", path.display()))
    }

    /// Sets another deadline for replies.
    pub fn with_deadline(mut self, deadline: Duration) -> Client {
        self.deadline = deadline;
        self
    }

    /// Sends bytes unchanged, and reads nothing.
    pub fn send_raw(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        let result =
            self.stream.within(self.deadline).and_then(|s| s.write_all(bytes).and_then(|()| s.flush()));
        result.map_err(|e| match e.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => ClientError::Timeout(Vec::new()),
            ErrorKind::BrokenPipe | ErrorKind::ConnectionReset => ClientError::Closed(Vec::new()),
            kind => ClientError::Io(kind),
        })
    }

    /// Writes as many bytes as the socket takes, without waiting longer than `patience`. Returns how many were written.
    pub fn send_some(&mut self, bytes: &[u8], patience: Duration) -> Result<usize, ClientError> {
        match self.stream.within(patience).and_then(|s| s.write(bytes)) {
            Ok(n) => Ok(n),
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => Ok(0),
            Err(e) if matches!(e.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => {
                Err(ClientError::Closed(Vec::new()))
            }
            Err(e) => Err(ClientError::Io(e.kind())),
        }
    }

    /// Sends one command, and reads nothing.
    pub fn send<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Result<(), ClientError> {
        self.send_raw(&encode(args))
    }

    /// Returns the exact bytes of the next reply.
    pub fn read_bytes(&mut self) -> Result<Vec<u8>, ClientError> {
        let start = Instant::now();
        let mut framer = Framer::default();
        loop {
            let waiting = &self.received[self.taken..];
            match framer.end(waiting) {
                Ok(Some(end)) => {
                    let reply = waiting[..end].to_vec();
                    self.take(end);
                    return Ok(reply);
                }
                Ok(None) => {}
                Err(why) => return Err(ClientError::Malformed(why, waiting.to_vec())),
            }
            let left = self.deadline.saturating_sub(start.elapsed());
            if left.is_zero() {
                return Err(ClientError::Timeout(self.received[self.taken..].to_vec()));
            }
            match self.receive(left) {
                Ok(0) => return Err(ClientError::Closed(self.received[self.taken..].to_vec())),
                Ok(_) => {}
                Err(ClientError::Timeout(_)) => {
                    return Err(ClientError::Timeout(self.received[self.taken..].to_vec()));
                }
                Err(other) => return Err(other),
            }
        }
    }

    /// Returns everything that comes until the server closes the connection.
    pub fn read_to_close(&mut self) -> Result<Vec<u8>, ClientError> {
        let start = Instant::now();
        loop {
            let left = self.deadline.saturating_sub(start.elapsed());
            let more =
                if left.is_zero() { Err(ClientError::Timeout(Vec::new())) } else { self.receive(left) };
            match more {
                // A reset counts as a close, too: it comes when the server has not read all input.
                Ok(0) | Err(ClientError::Closed(_)) => {
                    let rest = self.received[self.taken..].to_vec();
                    self.take(rest.len());
                    return Ok(rest);
                }
                Ok(_) => {}
                Err(ClientError::Timeout(_)) => {
                    return Err(ClientError::Timeout(self.received[self.taken..].to_vec()));
                }
                Err(other) => return Err(other),
            }
        }
    }

    /// Returns whether bytes of a reply have come, or come within a millisecond.
    pub fn has_reply(&mut self) -> bool {
        self.received.len() > self.taken
            || self.receive(Duration::from_millis(1)).is_ok_and(|count| count > 0)
    }

    /// Reads and parses the next reply.
    pub fn try_read(&mut self) -> Result<Value, ClientError> {
        let bytes = self.read_bytes()?;
        Value::parse(&bytes).map_err(|why| ClientError::Malformed(why, bytes))
    }

    /// Sends a command, and returns its reply.
    pub fn try_call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Result<Value, ClientError> {
        self.send(args)?;
        self.try_read()
    }

    /// Sends a command, and returns its reply. Panics if there is none.
    #[track_caller]
    pub fn call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Value {
        match self.try_call(args) {
            Ok(value) => value,
            Err(e) => {
                let shown: Vec<String> = args.iter().map(|a| quoted(a.as_ref(), 60)).collect();
                panic!("{}: {e}", shown.join(" "))
            }
        }
    }

    /// Sends all commands in one write, and then reads all replies.
    #[track_caller]
    pub fn pipeline<A: AsRef<[u8]>>(&mut self, commands: &[Vec<A>]) -> Vec<Value> {
        let bytes: Vec<u8> = commands.iter().flat_map(|c| encode(c)).collect();
        self.send_raw(&bytes).unwrap_or_else(|e| panic!("pipeline of {}: {e}", commands.len()));
        (0..commands.len())
            .map(|i| self.try_read().unwrap_or_else(|e| panic!("reply {i} of a pipeline: {e}")))
            .collect()
    }

    /// Reads once from the socket. Returns 0 if the server has closed the connection.
    fn receive(&mut self, patience: Duration) -> Result<usize, ClientError> {
        let mut chunk = [0u8; 64 * 1024];
        match self.stream.within(patience.max(Duration::from_millis(1))).and_then(|s| s.read(&mut chunk)) {
            Ok(n) => {
                self.received.extend_from_slice(&chunk[..n]);
                Ok(n)
            }
            // A signal has interrupted the read. The caller has its own deadline.
            Err(e) if e.kind() == ErrorKind::Interrupted => self.receive(patience),
            Err(e) => Err(match e.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => ClientError::Timeout(Vec::new()),
                ErrorKind::InvalidData => ClientError::Tls(e.to_string()),
                ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof => {
                    ClientError::Closed(self.received[self.taken..].to_vec())
                }
                kind => ClientError::Io(kind),
            }),
        }
    }

    /// Marks `n` received bytes as returned. Removes returned bytes only when there are many.
    fn take(&mut self, n: usize) {
        self.taken += n;
        if self.taken == self.received.len() {
            self.received.clear();
            self.taken = 0;
        } else if self.taken > 1 << 20 {
            self.received.drain(..self.taken);
            self.taken = 0;
        }
    }

    /// Returns the time on the server's clock, in unix milliseconds.
    #[track_caller]
    pub fn server_time_ms(&mut self) -> i64 {
        let time = self.call(&["TIME"]);
        let part = |at: usize| time.items()[at].text().parse::<i64>().expect("a number");
        part(0) * 1000 + part(1) / 1000
    }
}
