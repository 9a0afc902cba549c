//! Sets up `snow` for our protocol, with the caller's random bytes in place of those of the system.

use crate::Key;
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState};

const PROTOCOL: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";
/// Both sides hash this text into their keys. So a handshake of another version or purpose fails.
const PROLOGUE: &[u8] = b"ringslot cluster bus 1";

/// Returns the state of a side that has not sent or received anything.
pub(crate) fn begin(key: &Key, random: [u8; 32], is_initiator: bool) -> HandshakeState {
    let build = || {
        let builder = Builder::with_resolver(PROTOCOL.parse()?, Box::new(Resolver(random)));
        let builder = builder.prologue(PROLOGUE)?.psk(0, &key.0)?;
        match is_initiator {
            true => builder.build_initiator(),
            false => builder.build_responder(),
        }
    };
    build().expect("the protocol is a constant, and snow is built with its algorithms")
}

/// The algorithms of `snow`, and the bytes of one ephemeral key.
struct Resolver([u8; 32]);

impl CryptoResolver for Resolver {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(Once(Some(self.0))))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(choice)
    }
}

/// Gives its bytes once. Any other request fails, so no bytes are used twice.
struct Once(Option<[u8; 32]>);

impl Random for Once {
    fn try_fill_bytes(&mut self, into: &mut [u8]) -> Result<(), snow::Error> {
        let bytes = self.0.take().filter(|bytes| bytes.len() == into.len()).ok_or(snow::Error::Rng)?;
        into.copy_from_slice(&bytes);
        Ok(())
    }
}
