//! Connects to the client port of another node, and moves the bytes of a [`Client`]. The decisions are those of `peer_client`.

use super::stream::{Stream, tls_to};
use crate::encryption::Tls;
use config::Config;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use peer_client::{Client, Failure, Patience, Polled, Purpose};
use runtime::clock::mono_us;
use runtime::control::{Ctx, TcpStream, look_up};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Bytes that are read at once.
const READ: usize = 16 << 10;

/// Makes connections for one purpose.
pub struct Dialer {
    cx: Ctx,
    /// The certificates, if the connections use TLS.
    pub tls: Option<Arc<Tls>>,
}

impl Dialer {
    pub fn new(purpose: Purpose, cx: &Ctx, config: &Config, tls: &Arc<Tls>) -> Dialer {
        Dialer { cx: cx.clone(), tls: purpose.uses_tls(config).then(|| Arc::clone(tls)) }
    }

    /// Connects to the address of a host. `timeout` holds for the connection, and again for the handshake of TLS.
    pub async fn connect(&self, host: &str, address: SocketAddr, timeout: Duration) -> io::Result<Stream> {
        self.secure(host, self.cx.connect(address, timeout).await?, timeout).await
    }

    /// Does the handshake on a new connection to a host, if the connections use TLS.
    pub async fn secure(&self, host: &str, socket: TcpStream, timeout: Duration) -> io::Result<Stream> {
        let session = self.tls.as_ref().map(|tls| tls_to(tls, host)).transpose()?;
        let stream = Stream::from(socket);
        let Some(session) = session else { return Ok(stream) };
        let late = || Err(io::Error::new(io::ErrorKind::TimedOut, "it does not answer the TLS handshake"));
        self.cx.timeout(timeout, stream.with_tls(session)).await.unwrap_or_else(late)
    }

    /// Connects to a member of the cluster. Fails at once if the cluster knows no IP address of it.
    pub async fn connect_to_ip(&self, ip: &str, port: u16, timeout: Duration) -> io::Result<Stream> {
        let address = ip.parse().map_err(|_| io::Error::other("it has no address"))?;
        self.connect(ip, SocketAddr::new(address, port), timeout).await
    }
}

/// Returns the address of a host, which may be a name. Fails if the name has no address.
pub async fn address_of(host: &str, port: u16) -> io::Result<SocketAddr> {
    if let Ok(ip) = host.parse() {
        return Ok(SocketAddr::new(ip, port));
    }
    look_up(host, port).await?.first().copied().ok_or_else(|| io::Error::other("its name has no address"))
}

/// A client, and the connection that it uses for a while.
pub struct Exchange<'a> {
    pub client: Client,
    cx: &'a Ctx,
    stream: &'a mut Stream,
    buffer: Vec<u8>,
}

impl<'a> Exchange<'a> {
    /// Begins an exchange in which the other side may send `most_bytes`.
    pub fn new(cx: &'a Ctx, stream: &'a mut Stream, patience: Patience, most_bytes: usize) -> Exchange<'a> {
        Exchange { client: Client::new(patience, most_bytes), cx, stream, buffer: vec![0; READ] }
    }

    /// Sends the client's requests, and reads until `poll` has a result.
    pub async fn call<T>(&mut self, poll: fn(&mut Client) -> Polled<T>) -> Result<T, Failure> {
        let requests = self.client.take_output();
        self.write(&requests).await?;
        self.read(poll).await
    }

    /// Sends requests that the caller has encoded.
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), Failure> {
        while !bytes.is_empty() {
            match within(self.cx, self.client.time_to_write(), self.stream.write(bytes)).await? {
                0 => return Err(Failure::Io(io::ErrorKind::WriteZero.into())),
                length => bytes = &bytes[length..],
            }
        }
        self.client.handle_sent(mono_us());
        Ok(())
    }

    /// Reads until `poll` has a result.
    pub async fn read<T>(&mut self, poll: fn(&mut Client) -> Polled<T>) -> Result<T, Failure> {
        loop {
            if let Some(result) = poll(&mut self.client)? {
                return Ok(result);
            }
            let time = self.client.time_to_read(mono_us());
            let length = within(self.cx, time, self.stream.read(&mut self.buffer)).await?;
            self.client.handle_bytes(&self.buffer[..length])?;
        }
    }
}

/// Awaits a read or a write, for this time at most.
async fn within(
    cx: &Ctx,
    time: Option<Duration>,
    step: impl Future<Output = io::Result<usize>>,
) -> Result<usize, Failure> {
    match time {
        Some(time) => cx.timeout(time, step).await.ok_or(Failure::Late)?.map_err(Failure::Io),
        None => step.await.map_err(Failure::Io),
    }
}
