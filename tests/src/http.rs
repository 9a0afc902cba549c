//! A client of the admin port. It sends raw bytes, so that a test can send wrong ones, too.

use crate::certificates::Credentials;
use crate::client::REPLY_DEADLINE;
use crate::server::{Server, Setup, free_port};
use base64::Engine;
use rustls::{ClientConnection, StreamOwned};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

/// Starts a server with an admin port, and returns it with that port.
#[track_caller]
pub fn start(setup: Setup) -> (Server, u16) {
    let port = free_port();
    (setup.with("admin-port", &port.to_string()).start(), port)
}

/// Asks for a path on a new connection, with these further lines of headers.
#[track_caller]
pub fn get(port: u16, path: &str, headers: &[&str]) -> Response {
    Connection::to_port(port).get(path, headers)
}

/// Returns the header of a login.
pub fn login(user: &str, password: &str) -> String {
    format!(
        "Authorization: Basic {}",
        base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"))
    )
}

/// A response.
#[derive(Debug)]
pub struct Response {
    /// The code of the status.
    pub status: u16,
    /// The lines before the body.
    pub head: String,
    /// The body.
    pub body: String,
}

impl Response {
    /// Returns the value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }
}

/// A connection.
pub struct Connection(BufReader<Box<dyn Duplex>>);

trait Duplex: Read + Write {}
impl<S: Read + Write> Duplex for S {}

impl Connection {
    /// Connects to a port of the loopback address. Panics if nothing listens there.
    #[track_caller]
    pub fn to_port(port: u16) -> Connection {
        Connection::to("127.0.0.1", port).unwrap_or_else(|error| panic!("connect to port {port}: {error}"))
    }

    /// Connects to an address. Fails if nothing listens there.
    pub fn to(ip: &str, port: u16) -> io::Result<Connection> {
        Ok(Connection(BufReader::new(Box::new(socket(ip, port)?))))
    }

    /// Connects to a port with TLS. The first request does the handshake.
    #[track_caller]
    pub fn with_tls(port: u16, credentials: &Credentials) -> Connection {
        let (config, name) =
            (credentials.config(rustls::ALL_VERSIONS), "localhost".try_into().expect("a name"));
        let session = ClientConnection::new(Arc::new(config), name).expect("the settings are good");
        let socket = socket("127.0.0.1", port).expect("the node listens");
        Connection(BufReader::new(Box::new(StreamOwned::new(session, socket))))
    }

    /// Sends bytes unchanged.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.get_mut().write_all(bytes)
    }

    /// Asks for a path, with these further lines of headers. `Host: localhost` is added unless they have a host.
    #[track_caller]
    pub fn get(&mut self, path: &str, headers: &[&str]) -> Response {
        let host = (!headers.iter().any(|line| line.starts_with("Host:"))).then_some(&"Host: localhost");
        let lines: String = headers.iter().chain(host).map(|line| format!("{line}\r\n")).collect();
        self.send(format!("GET {path} HTTP/1.1\r\n{lines}\r\n").as_bytes()).expect("the connection is open");
        self.read().unwrap_or_else(|| panic!("GET {path} has no response"))
    }

    /// Returns the next response, or `None` if the connection has ended. Panics if neither happens in time, or if the response is
    /// not UTF-8.
    #[track_caller]
    pub fn read(&mut self) -> Option<Response> {
        let mut response = self.read_head()?;
        let length = response.header("Content-Length").and_then(|length| length.parse().ok());
        let mut body = vec![0; length.expect("each response has a length")];
        self.0.read_exact(&mut body).expect("the body is whole");
        response.body = String::from_utf8(body).expect("the body is text");
        Some(response)
    }

    /// Does the same as [`Connection::read`], for the response to HEAD.
    #[track_caller]
    pub fn read_head(&mut self) -> Option<Response> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            match self.0.read_line(&mut head) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    panic!("no response after {head:?}")
                }
                Ok(0) | Err(_) => return None,
                Ok(_) => {}
            }
        }
        let status = head.strip_prefix("HTTP/1.1 ").and_then(|rest| rest.get(..3)?.parse().ok());
        Some(Response {
            status: status.unwrap_or_else(|| panic!("no status: {head:?}")),
            head,
            body: String::new(),
        })
    }
}

fn socket(ip: &str, port: u16) -> io::Result<TcpStream> {
    let socket = TcpStream::connect((ip, port))?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(REPLY_DEADLINE))?;
    socket.set_write_timeout(Some(REPLY_DEADLINE))?;
    Ok(socket)
}
