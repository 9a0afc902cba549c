//! One connection of the admin port: its handshake, and its requests one after the other. Each step has a time limit.

use super::Port;
use super::login::Peer;
use crate::control::stream::{Stream, tls_for_admin_port};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use http::{Reader, Request, Response, Status};
use runtime::control::{Ctx, TcpStream};
use std::io;
use std::time::Duration;

/// The time for the handshake of TLS, and that from the first byte of a request to its last.
const TO_SEND: Duration = Duration::from_secs(5);
/// The time for taking a response.
const TO_RECEIVE: Duration = Duration::from_secs(10);
/// The time between two requests. Prometheus keeps its connection if it scrapes once a minute.
const IDLE: Duration = Duration::from_secs(90);
/// For how long, and how many bytes, a client may go on sending after its last response.
const LINGER: (Duration, u64) = (Duration::from_secs(1), 1 << 20);
/// Bytes read at once.
const READ: usize = 4096;

/// Serves a connection until it has to be closed. `id` is its name in the roster.
pub async fn serve(port: &Port, id: u64, socket: TcpStream) {
    let cx = &port.node.cx;
    let Some((mut stream, peer)) = open(port, socket).await else { return };
    let (mut reader, mut patience) = (Reader::default(), TO_SEND);
    loop {
        let (response, is_head, keeps_alive) = match read(cx, &mut stream, &mut reader, patience).await {
            Ok(None) => return,
            Ok(Some(request)) => {
                let has_logged_in = || port.connections.borrow_mut().handle_login(id);
                let response = port.routes.answer(&request, &peer, has_logged_in).await;
                (response, request.is_head(), request.keeps_alive())
            }
            Err(refusal) => (refusal, false, false),
        };
        let bytes = response.encode(is_head, keeps_alive);
        drop(response);
        let Some(Ok(())) = cx.timeout(TO_RECEIVE, stream.write_all(&bytes)).await else { return };
        if !keeps_alive {
            cx.timeout(LINGER.0, linger(stream)).await;
            return;
        }
        patience = IDLE;
        // Otherwise a client with many requests in one piece would have the thread to itself.
        cx.yield_now().await;
    }
}

/// Does the handshake, if the port has TLS. Returns `None` if that fails.
async fn open(port: &Port, socket: TcpStream) -> Option<(Stream, Peer)> {
    let mut peer = Peer::new(socket.peer_addr(), socket.local_addr());
    let (mut stream, node) = (Stream::from(socket), &port.node);
    if port.has_tls {
        let handshake = async {
            let session = tls_for_admin_port(node.tls())?;
            stream.with_tls_then(session, |session| peer.handle_handshake(session, &node.config())).await
        };
        let done = node.cx.timeout(TO_SEND, handshake).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()));
        let log = |why: &io::Error| {
            node.tls().log_failure("TLS handshake at the admin port failed", peer.remote, why)
        };
        stream = done.inspect_err(log).ok()?;
    }
    Some((stream, peer))
}

/// Returns the next request, or `None` if the client has gone, or sends no byte within `patience`. Fails with the refusal.
async fn read(
    cx: &Ctx,
    stream: &mut Stream,
    reader: &mut Reader,
    patience: Duration,
) -> Result<Option<Request>, Response> {
    if reader.is_empty() && cx.timeout(patience, receive(stream, reader)).await != Some(true) {
        return Ok(None);
    }
    let rest = async {
        loop {
            match reader.poll_request()? {
                None if receive(stream, reader).await => {}
                request => return Ok(request),
            }
        }
    };
    let late =
        || Response::text(Status::RequestTimeout, format_args!("A request must be sent within {TO_SEND:?}."));
    cx.timeout(TO_SEND, rest).await.unwrap_or_else(|| Err(late()))
}

/// Gives the reader more bytes. Returns false if the connection has ended.
async fn receive(stream: &mut Stream, reader: &mut Reader) -> bool {
    let mut buffer = [0; READ];
    let length = stream.read(&mut buffer).await.unwrap_or(0);
    reader.handle_bytes(&buffer[..length]);
    length > 0
}

/// Takes what the client still sends. To close a socket with unread bytes resets it, and the client may lose its response.
async fn linger(mut stream: Stream) -> io::Result<u64> {
    stream.close().await?;
    futures_lite::io::copy(stream.take(LINGER.1), futures_lite::io::sink()).await
}
