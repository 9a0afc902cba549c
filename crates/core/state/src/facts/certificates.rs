//! The certificates in force, as INFO shows them.

use std::sync::{Mutex, PoisonError};

/// What INFO shows of one certificate.
#[derive(Clone, Debug)]
pub struct CertificateFacts {
    /// The serial number, in hexadecimal digits.
    pub serial: String,
    /// When the certificate expires, in unix seconds.
    pub expires_s: i64,
}

/// The node's certificate, the one that it shows as a client, and the trusted one that expires first. The shell sets them
/// whenever it has read the files.
#[derive(Debug, Default)]
pub struct Certificates(Mutex<[Option<CertificateFacts>; 3]>);

impl Certificates {
    /// Returns the three certificates.
    pub fn get(&self) -> [Option<CertificateFacts>; 3] {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Sets the three certificates.
    pub fn set(&self, certificates: [Option<CertificateFacts>; 3]) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = certificates;
    }
}
