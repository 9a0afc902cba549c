//! Makes what one end shows of itself: a chain of certificates, and the private key of the first.

use crate::certificate::{self, Summary};
use crate::files::PairFiles;
use crate::trust::{Side, Trust};
use crate::{Error, LoadError, error};
use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::der::pem;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::sync::Arc;
use x509_parser::oid_registry::OID_PKCS1_RSASSAPSS;

const ENCRYPTED_BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
const ENCRYPTED_END: &str = "-----END ENCRYPTED PRIVATE KEY-----";
/// The header of a key that OpenSSL has encrypted in its format from before PKCS #8.
const OLD_ENCRYPTION: &str = "Proc-Type: 4,ENCRYPTED";

#[derive(Clone)]
pub(crate) struct Identity {
    pub resolver: Arc<SingleCertAndKey>,
    pub summary: Summary,
    chain: Vec<CertificateDer<'static>>,
}

impl Identity {
    /// As in OpenSSL, a certificate that is alone in its file is shown with its intermediate CAs from `trust`.
    pub fn new(files: &PairFiles, trust: &Trust) -> Result<Identity, LoadError> {
        let (cert_file, key_file) = (&files.cert.path, &files.key.path);
        let mut chain = certificate::all_in(&files.cert)?;
        let own =
            certificate::parse(&chain[0]).ok_or_else(|| LoadError::BadCertificate(cert_file.clone()))?;
        let key = any_supported_type(&private_key(files)?).ok();
        let key = key.filter(|_| own.subject_pki.algorithm.algorithm != OID_PKCS1_RSASSAPSS);
        let key = key.ok_or_else(|| LoadError::UnsupportedKey(key_file.clone()))?;
        // The same check in rustls refuses certificates of version 1.
        if key.public_key().is_some_and(|public| *public != *own.subject_pki.raw) {
            return Err(LoadError::KeyMismatch { cert_file: cert_file.clone(), key_file: key_file.clone() });
        }
        let summary = Summary::of(&own);
        if let [alone] = &chain[..] {
            let above = trust.intermediates_of(alone, UnixTime::now());
            chain.extend(above);
        }
        Ok(Identity { resolver: Arc::new(CertifiedKey::new(chain.clone(), key).into()), summary, chain })
    }

    /// Returns why a peer with this trust would refuse the identity on this side, if it would.
    pub fn fault(&self, trust: &Trust, side: Side) -> Option<Error> {
        trust
            .verify(&self.chain[0], &self.chain[1..], Some(UnixTime::now()), side)
            .err()
            .map(error::of_certificate)
    }
}

fn private_key(files: &PairFiles) -> Result<PrivateKeyDer<'static>, LoadError> {
    let path = || files.key.path.clone();
    let text = String::from_utf8_lossy(&files.key.bytes);
    if text.contains(OLD_ENCRYPTION) {
        return Err(LoadError::OldEncryption(path()));
    }
    let Some(begin) = text.find(ENCRYPTED_BEGIN) else {
        return PrivateKeyDer::from_pem_slice(crate::pem::without_mark(&files.key.bytes))
            .map_err(|_| LoadError::NoKey(path()));
    };
    let passphrase = files.passphrase.as_ref().ok_or_else(|| LoadError::NoPassphrase(path()))?;
    let section = text[begin..].split_inclusive(ENCRYPTED_END).next().unwrap_or_default();
    let (_, der) = pem::decode_vec(section.as_bytes()).map_err(|_| LoadError::NoKey(path()))?;
    let decrypted = EncryptedPrivateKeyInfoRef::try_from(&der[..])
        .and_then(|encrypted| encrypted.decrypt(passphrase))
        .map_err(|_| LoadError::WrongPassphrase(path()))?;
    Ok(PrivatePkcs8KeyDer::from(decrypted.as_bytes().to_vec()).into())
}
