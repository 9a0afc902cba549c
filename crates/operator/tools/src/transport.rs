//! How a tool reaches a node: by unencrypted TCP or by TLS, with the options of redis-cli.

use std::error::Error;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;

/// The options for TLS.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "TLS")]
pub struct TlsOptions {
    /// Connect by TLS
    #[arg(long)]
    pub tls: bool,
    /// A file with the certificates of trusted CAs [default: those of the system]
    #[arg(long, value_name = "FILE", requires = "tls")]
    pub cacert: Option<PathBuf>,
    /// A directory with the certificates of trusted CAs, as `openssl rehash` names them
    #[arg(long, value_name = "DIRECTORY", requires = "tls")]
    pub cacertdir: Option<PathBuf>,
    /// The certificate to show
    #[arg(long, value_name = "FILE", requires_all = ["tls", "key"])]
    pub cert: Option<PathBuf>,
    /// The private key of that certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub key: Option<PathBuf>,
    /// The server name to tell the nodes
    #[arg(long, value_name = "HOST", requires = "tls")]
    pub sni: Option<String>,
    /// Accept any certificate of a node
    #[arg(long, requires = "tls")]
    pub insecure: bool,
}

/// Unencrypted TCP, which is the default, or TLS with loaded certificates.
#[derive(Clone, Default)]
pub struct Transport(Option<tls::Connector>);

/// A connection.
pub enum Stream {
    /// The connection is unencrypted TCP.
    Unencrypted(TcpStream),
    /// The connection has done the handshake of TLS.
    Tls(Box<tls::Stream<TcpStream>>),
}

impl TlsOptions {
    /// Reads the files that the options name. Fails if one cannot be used.
    pub fn transport(&self) -> Result<Transport, Box<dyn Error>> {
        self.transport_that(false)
    }

    /// Does the same, and accepts only a certificate that has the name of the host, whoever has signed it.
    pub fn transport_to_named_host(&self) -> Result<Transport, Box<dyn Error>> {
        self.transport_that(true)
    }

    fn transport_that(&self, checks_name: bool) -> Result<Transport, Box<dyn Error>> {
        let pair = |(cert_file, key_file)| tls::KeyPair { cert_file, key_file, passphrase: None };
        let settings = tls::ToolSettings {
            ca_file: self.cacert.clone(),
            ca_dir: self.cacertdir.clone(),
            own: self.cert.clone().zip(self.key.clone()).map(pair),
            sni: self.sni.clone(),
            insecure: self.insecure,
            checks_name,
        };
        Ok(Transport(self.tls.then(|| tls::Connector::for_tool(&settings)).transpose()?))
    }
}

impl Transport {
    /// Returns whether connections use TLS.
    pub fn is_tls(&self) -> bool {
        self.0.is_some()
    }

    /// Makes a stream of a new connection to `host`. Fails if the handshake does, within the socket's timeouts.
    pub fn begin(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        self.begin_with_any(socket, &[host.to_owned()])
    }

    /// Does the same for a host with several names, of which its certificate needs one.
    pub(crate) fn begin_with_any(&self, socket: TcpStream, names: &[String]) -> io::Result<Stream> {
        let Some(connector) = &self.0 else { return Ok(Stream::Unencrypted(socket)) };
        match tls::Stream::handshake(socket, connector.connect_to_any(names)?) {
            Ok(stream) => Ok(Stream::Tls(Box::new(stream))),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                Err(io::Error::new(io::ErrorKind::TimedOut, "it does not answer the TLS handshake"))
            }
            Err(error) => Err(error),
        }
    }
}

impl Stream {
    /// Returns the socket, for its timeouts.
    pub fn socket(&self) -> &TcpStream {
        match self {
            Stream::Unencrypted(socket) => socket,
            Stream::Tls(stream) => stream.get_ref(),
        }
    }
}

impl Read for Stream {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Unencrypted(stream) => stream.read(into),
            Stream::Tls(stream) => stream.read(into),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Unencrypted(stream) => stream.write(bytes),
            Stream::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Stream::Unencrypted(stream) => stream.flush(),
            Stream::Tls(stream) => stream.flush(),
        }
    }
}
