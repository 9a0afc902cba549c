//! What can go wrong, in words for operators. No text has a secret in it.

use rustls::{AlertDescription, CertificateError, PeerIncompatible};
use std::io;
use std::path::PathBuf;

/// Why settings cannot be followed.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the texts say it")]
pub enum LoadError {
    #[error("{} cannot be read: {error}", file.display())]
    Read { file: PathBuf, error: io::Error },
    #[error("{} has no certificate in PEM format", .0.display())]
    NoCertificate(PathBuf),
    #[error("{} has a certificate that is damaged, cut off or not in PEM format", .0.display())]
    BadCertificate(PathBuf),
    #[error("{} has no certificates with names such as 5ed36f99.0. Run `openssl rehash` on it", .0.display())]
    NotHashed(PathBuf),
    #[error("{} has no private key in PEM format", .0.display())]
    NoKey(PathBuf),
    #[error("the key in {} is not RSA with 2048 to 8192 bits (other than RSA-PSS), ECDSA with P-256, P-384 or P-521, or Ed25519", .0.display())]
    UnsupportedKey(PathBuf),
    #[error("the key in {} is encrypted, and no passphrase is set", .0.display())]
    NoPassphrase(PathBuf),
    #[error("the key in {} cannot be decrypted: the passphrase is wrong, or the cipher is not AES or 3DES", .0.display())]
    WrongPassphrase(PathBuf),
    #[error("the key in {} is encrypted in the old format of OpenSSL. Convert it with `openssl pkcs8 -topk8`", .0.display())]
    OldEncryption(PathBuf),
    #[error("the key in {} does not belong to the certificate in {}", key_file.display(), cert_file.display())]
    KeyMismatch { cert_file: PathBuf, key_file: PathBuf },
    #[error("tls-protocols has '{0}'. Use 'TLSv1.2', 'TLSv1.3' or both")]
    UnknownProtocol(String),
    #[error("tls-protocols has neither TLSv1.2 nor TLSv1.3, and older versions are not supported")]
    NoProtocol,
    #[error("{directive} leaves none of the supported ciphers, which are {supported}")]
    NoCipher { directive: &'static str, supported: String },
    #[error("this system has no file of trusted CAs. Name one with --cacert")]
    NoSystemCas,
    #[error("'{0}' is not a host name")]
    BadServerName(String),
    #[error("{0}")]
    Other(String),
}

/// Why a session has ended. The peer is the other end, be it a client or a server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the texts say it")]
pub enum Error {
    #[error("the peer sent plain text instead of TLS")]
    CleartextText,
    #[error("the peer showed no certificate")]
    NoCertificate,
    #[error("the peer's certificate has expired")]
    Expired,
    #[error("the peer's certificate is not valid yet")]
    NotValidYet,
    #[error("the peer's certificate is signed by an unknown CA")]
    UnknownCa,
    #[error("the peer's certificate is not meant for this use: see its extended key usage")]
    WrongPurpose,
    #[error("the peer's certificate is for another host name")]
    WrongName,
    #[error("the peer's certificate has a wrong signature, or the peer does not have its key")]
    WrongSignature,
    #[error("the peer's certificate cannot be used: {0}")]
    BadCertificate(String),
    #[error("the peer's certificate is not trusted any more")]
    Revoked,
    #[error("the peer refused our certificate: {0}")]
    Refused(&'static str),
    #[error("the peer has no version of TLS in common with us")]
    NoCommonVersion,
    #[error("the peer has no cipher in common with us")]
    NoCommonCipher,
    #[error("the peer's handshake is too long")]
    HandshakeTooLong,
    #[error("TLS error: {0}")]
    Protocol(String),
}

impl From<rustls::Error> for Error {
    fn from(error: rustls::Error) -> Error {
        use PeerIncompatible as Lacks;
        match error {
            rustls::Error::NoCertificatesPresented => Error::NoCertificate,
            rustls::Error::InvalidCertificate(why) => of_certificate(why),
            rustls::Error::AlertReceived(alert) => of_alert(alert),
            rustls::Error::PeerIncompatible(
                Lacks::NoCipherSuitesInCommon | Lacks::NoKxGroupsInCommon | Lacks::NoSignatureSchemesInCommon,
            ) => Error::NoCommonCipher,
            rustls::Error::PeerIncompatible(
                Lacks::Tls12NotOffered
                | Lacks::Tls12NotOfferedOrEnabled
                | Lacks::SupportedVersionsExtensionRequired
                | Lacks::SignatureAlgorithmsExtensionRequired
                | Lacks::ServerDoesNotSupportTls12Or13
                | Lacks::ServerTlsVersionIsDisabledByOurConfig,
            ) => Error::NoCommonVersion,
            other => Error::Protocol(other.to_string()),
        }
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

pub(crate) fn of_certificate(why: CertificateError) -> Error {
    match why {
        CertificateError::Expired => Error::Expired,
        CertificateError::NotValidYet => Error::NotValidYet,
        CertificateError::UnknownIssuer => Error::UnknownCa,
        CertificateError::InvalidPurpose => Error::WrongPurpose,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            Error::WrongName
        }
        CertificateError::BadSignature => Error::WrongSignature,
        CertificateError::BadEncoding => Error::BadCertificate("it is damaged".into()),
        CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            Error::BadCertificate("its key is of an unknown kind".into())
        }
        CertificateError::Other(why) => Error::BadCertificate(why.0.to_string()),
        other => Error::BadCertificate(other.to_string()),
    }
}

fn of_alert(alert: AlertDescription) -> Error {
    match alert {
        AlertDescription::UnknownCA => Error::Refused("it does not know the CA"),
        AlertDescription::CertificateExpired => Error::Refused("it has expired"),
        AlertDescription::CertificateRequired => Error::Refused("we have shown none"),
        AlertDescription::UnsupportedCertificate => Error::Refused("it is not meant for this use"),
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => {
            Error::Refused("it gives no reason")
        }
        AlertDescription::ProtocolVersion => Error::NoCommonVersion,
        other => Error::Protocol(format!("the peer sent the alert {other:?}")),
    }
}
