//! Connections between holders of a shared secret (`cluster-secret`), without I/O.
//!
//! The protocol is `Noise_NNpsk0_25519_ChaChaPoly_SHA256` of the Noise Protocol Framework, by the crate `snow`. This
//! crate only cuts the byte stream into Noise's messages.
//!
//! ```text
//!     initiator                                        responder
//!     hello     MARK, ephemeral key, tag (52 bytes) -->  tries each of its keys
//!                                                   <--  answer   MARK, ephemeral key, tag (52 bytes)
//!     proof     an empty record (18 bytes) ----------->  a refusal is MARK alone
//!     records   length (u16, big-endian), ciphertext, tag <--> records
//! ```
//!
//! 1. A session gives out no cleartext, and takes none, before it is established.
//! 2. A hello can be recorded and sent again. So the responder is established only by the proof, whose key depends on
//!    the responder's own ephemeral key.
//! 3. Each direction has its own key and counts its records. A record that is changed, repeated, left out or sent back
//!    ends the session.
//! 4. A session keeps less than one message of its input: 52 bytes before it is established, and 64 KiB after that.
//!
//! Not here: sockets, time limits, and random numbers. The caller gives each session the bytes of its ephemeral key.

mod handshake;
mod key;
mod session;

pub use key::Key;
pub use session::Session;

/// The first bytes in each direction. The digit is the version of the format.
pub const MARK: [u8; 4] = *b"RSn1";

/// Why a session has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The other side does not begin with [`MARK`].
    #[error("it does not use cluster-secret, and this node does")]
    NoSecret,
    /// The other side's handshake fits none of our keys, or it has refused ours.
    #[error("it has another cluster-secret")]
    OtherSecret,
    /// The responder has closed the connection without a byte.
    #[error("it has closed the connection without an answer: it may lack cluster-secret, or be stopping")]
    NoAnswer,
    /// The initiator has sent a valid hello and no valid proof.
    #[error("it has not proved that it has the cluster-secret: its first message may be a replay")]
    NoProof,
    /// A record is not the next one that the other side has sent.
    #[error("a packet was changed, repeated or left out on its way")]
    Forged,
    /// The session is not established, or has failed before.
    #[error("the connection is not established")]
    NotEstablished,
}
