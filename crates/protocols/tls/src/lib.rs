//! TLS for connections, without sockets. Only this crate names rustls.
//!
//! ```text
//!     Settings --read--> Files --> Contexts --+-- clients:  Acceptor --accept---.
//!                                             +-- bus:      Acceptor --accept---+--> Session: bytes in, bytes out
//!                                             '-- outgoing: Connector --connect-'
//! ```
//!
//! 1. Contexts never change. New certificates make new contexts, and sessions that have begun keep the old ones. But a session
//!    fails when the new contexts do not trust its peer ([`Contexts::give_way_to`]).
//! 2. Each acceptor has a session cache of its own. So a session of one listener is never resumed on another, nor after a
//!    reload.
//! 3. As in Redis, a peer is trusted if a trusted CA has signed its certificate. Host names are not compared.
//!
//! Not here: sockets, and how long a handshake may take. Files are read by [`Files::read`] and [`Connector::for_tool`] only.

mod blocking;
mod cache;
mod certificate;
mod contexts;
mod error;
mod files;
mod identity;
mod pem;
mod session;
mod settings;
mod standing;
mod suites;
mod trust;
mod verifiers;

pub use blocking::Stream;
pub use certificate::{NameField, Summary};
pub use contexts::{Acceptor, Connector, Contexts};
pub use error::{Error, LoadError};
pub use files::Files;
pub use session::Session;
pub use settings::{Caching, ClientAuth, KeyPair, Settings, ToolSettings};
pub use standing::Half;
