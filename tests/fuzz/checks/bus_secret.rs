//! Gives any bytes to both sides of a connection under `cluster-secret`. The keys are those of the stored sample, so
//! inputs that begin like it get past the handshake.
//!
//! 1. No input gives other plain text than that of the sample.
//! 2. The result does not depend on how the bytes are cut.

use noise::{Error, Key, Session};

pub fn check(input: &[u8]) {
    let key = Key::from_secret(b"0123456789abcdef0123456789abcdef");
    check_side(input, b"pong", || Session::connect(&key, [1; 32]));
    check_side(input, b"ping", || Session::accept(std::slice::from_ref(&key), [2; 32]));
}

fn check_side(input: &[u8], genuine: &[u8], begin: impl Fn() -> Session) {
    let whole = feed(begin(), input, usize::MAX);
    assert!(whole.1.is_empty() || whole.1 == genuine, "forged plain text: {:?}", whole.1);
    assert_eq!(whole, feed(begin(), input, 1 + input.len() % 7));
}

/// Returns the result, the plain text and the output.
fn feed(mut session: Session, input: &[u8], piece: usize) -> (Result<(), Error>, Vec<u8>, Vec<u8>) {
    let mut plain = Vec::new();
    let result = input.chunks(piece).try_for_each(|bytes| session.handle_bytes(bytes, &mut plain));
    assert!(result.is_ok() || session.proven_key().is_none(), "a session goes on after an error");
    (result, plain, session.take_output())
}
