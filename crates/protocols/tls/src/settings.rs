//! What an operator says about TLS: the `tls-*` directives of a node, and the options of a command-line tool.

use std::path::PathBuf;

/// The settings of a node.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The certificate that the node shows.
    pub own: KeyPair,
    /// The certificate that the node shows when it connects to another node, if that is not its own.
    pub as_client: Option<KeyPair>,
    /// A PEM file with the certificates of trusted CAs.
    pub ca_file: Option<PathBuf>,
    /// A directory with such files, under the names that `openssl rehash` gives them.
    pub ca_dir: Option<PathBuf>,
    /// Versions of TLS, such as `TLSv1.2 TLSv1.3`.
    pub protocols: Option<String>,
    /// The ciphers of TLS 1.2, as a cipher list of OpenSSL.
    pub ciphers: Option<String>,
    /// The cipher suites of TLS 1.3, with colons between them.
    pub ciphersuites: Option<String>,
    /// Whether the node's order of ciphers decides, and not the client's.
    pub prefer_server_ciphers: bool,
    /// Whether clients need a certificate. Nodes on the bus always do.
    pub auth_clients: ClientAuth,
    /// How sessions are kept for resumption, if they are.
    pub caching: Option<Caching>,
}

/// The files of a certificate and of its private key.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct KeyPair {
    /// A PEM file with the certificate, and behind it those of intermediate CAs.
    pub cert_file: PathBuf,
    /// A PEM file with the key.
    pub key_file: PathBuf,
    /// The passphrase, if the key is encrypted.
    pub passphrase: Option<Vec<u8>>,
}

/// Whether a listener asks for certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// The listener does not ask.
    No,
    /// A client may come without a certificate. One that it shows must be valid.
    Optional,
    /// A client needs a valid certificate.
    #[default]
    Required,
}

/// The bounds of a listener's session cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caching {
    /// How many sessions are kept. 0 means as many as possible.
    pub sessions: usize,
    /// How long a session can be resumed.
    pub timeout_s: u64,
}

/// The settings of a command-line tool. They are those of `redis-cli`.
#[derive(Clone, Default)]
pub struct ToolSettings {
    /// `--cacert`.
    pub ca_file: Option<PathBuf>,
    /// `--cacertdir`.
    pub ca_dir: Option<PathBuf>,
    /// `--cert` and `--key`.
    pub own: Option<KeyPair>,
    /// `--sni`: the name that the server is told, instead of the host's.
    pub sni: Option<String>,
    /// `--insecure`: any certificate is accepted.
    pub insecure: bool,
    /// Whether the certificate has to have the name of the host also if a CA is named.
    pub checks_name: bool,
}
