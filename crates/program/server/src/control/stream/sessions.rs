//! The two protocols of encryption, in the one form that a stream needs.

use crate::encryption::Tls;
use std::io;
use std::task::Waker;
use tls::Half;

/// Begins the TLS session of a connection to another server, with the certificates in force.
pub fn tls_to(tls: &Tls, host: &str) -> io::Result<tls::Session> {
    Ok(contexts(tls)?.outgoing.connect(host)?)
}

/// Begins the TLS session of a connection that has come to the bus port. The other side needs a certificate.
pub fn tls_for_bus(tls: &Tls) -> io::Result<tls::Session> {
    Ok(contexts(tls)?.bus.accept()?)
}

/// Begins the TLS session of a connection that has come to the admin port.
pub fn tls_for_admin_port(tls: &Tls) -> io::Result<tls::Session> {
    Ok(contexts(tls)?.admin_port.accept()?)
}

fn contexts(tls: &Tls) -> io::Result<tls::Contexts> {
    tls.contexts().ok_or_else(|| io::Error::other("this node has no certificates"))
}

/// One end of an encrypted connection. The stream moves its bytes.
pub trait Session: std::any::Any + Send {
    /// Returns whether the handshake is done.
    fn is_established(&self) -> bool;
    /// Returns whether the other side has said that it sends nothing more.
    fn is_closed(&self) -> bool;
    /// Returns the error for a connection that ends during the handshake.
    fn error_at_end(&self) -> io::Error;
    /// Takes bytes of the other side, and appends their cleartext. A refusal has the kind `InvalidData`.
    fn handle_bytes(&mut self, bytes: &[u8], cleartext: &mut Vec<u8>) -> io::Result<()>;
    /// Returns what the session has to say by itself, and behind it this cleartext in encrypted form.
    fn encrypt(&mut self, cleartext: &[u8]) -> io::Result<Vec<u8>>;
    /// Fails if the CA of the other side has been revoked.
    fn check_trust(&mut self) -> io::Result<()> {
        Ok(())
    }
    /// Has a task woken when [`Session::check_trust`] may have another answer.
    fn wake_at_new_trust(&mut self, _: Half, _: &Waker) {}
}

impl Session for tls::Session {
    fn is_established(&self) -> bool {
        !self.is_handshaking()
    }

    fn is_closed(&self) -> bool {
        self.is_peer_closed()
    }

    fn error_at_end(&self) -> io::Error {
        io::Error::new(io::ErrorKind::UnexpectedEof, "it has closed the connection during the TLS handshake")
    }

    fn handle_bytes(&mut self, bytes: &[u8], cleartext: &mut Vec<u8>) -> io::Result<()> {
        Ok(self.receive(bytes, cleartext)?)
    }

    fn encrypt(&mut self, cleartext: &[u8]) -> io::Result<Vec<u8>> {
        let mut output = Vec::new();
        self.send(cleartext, &mut output);
        Ok(output)
    }

    fn check_trust(&mut self) -> io::Result<()> {
        Ok(tls::Session::check_trust(self)?)
    }

    fn wake_at_new_trust(&mut self, half: Half, task: &Waker) {
        tls::Session::wake_at_new_trust(self, half, task);
    }
}

impl Session for noise::Session {
    fn is_established(&self) -> bool {
        self.proven_key().is_some()
    }

    fn is_closed(&self) -> bool {
        false
    }

    fn error_at_end(&self) -> io::Error {
        let silent = || io::Error::new(io::ErrorKind::UnexpectedEof, "it has closed the connection");
        noise::Session::error_at_end(self).map_or_else(silent, refusal)
    }

    fn handle_bytes(&mut self, bytes: &[u8], cleartext: &mut Vec<u8>) -> io::Result<()> {
        noise::Session::handle_bytes(self, bytes, cleartext).map_err(refusal)
    }

    fn encrypt(&mut self, cleartext: &[u8]) -> io::Result<Vec<u8>> {
        if !cleartext.is_empty() {
            self.send(cleartext).map_err(refusal)?;
        }
        Ok(self.take_output())
    }
}

fn refusal(error: noise::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
