//! The pre-shared key that a secret stands for.

use hkdf::Hkdf;
use sha2::Sha256;
use std::fmt;

/// Keeps the key apart from any other use of the same secret. It is a part of the format.
const PURPOSE: &[u8] = b"ringslot cluster-secret 1";

/// A pre-shared key.
#[derive(Clone, PartialEq, Eq)]
pub struct Key(pub(crate) [u8; 32]);

impl Key {
    /// Derives the key of a secret by HKDF-SHA256. That does not slow down guessing, so the secret has to be random.
    pub fn from_secret(secret: &[u8]) -> Key {
        let mut key = [0; 32];
        Hkdf::<Sha256>::new(None, secret).expand(PURPOSE, &mut key).expect("HKDF gives up to 8160 bytes");
        Key(key)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}
