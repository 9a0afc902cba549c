//! Decides whether a peer's certificate is trusted.
//!
//! webpki verifies chains. It refuses two kinds of certificates that OpenSSL accepts and that users of Redis have, so these
//! have rules of their own:
//!
//! 1. A self-signed certificate that is itself in the file of CAs is trusted while it is valid. `openssl req -x509` makes
//!    such certificates.
//! 2. A certificate of version 1 is trusted while it is valid, if a trusted CA without name constraints has signed it
//!    directly. `openssl x509 -req` before OpenSSL 3.2 makes such certificates, also in Redis's `gen-test-certs.sh`.
//!
//! Unlike in webpki, a certificate in the file of CAs signs only while it is valid, and only if it is one of a CA.

use crate::certificate::{self, Summary};
use crate::files::File;
use crate::LoadError;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls13_signature_with_raw_key, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, OtherError, SignatureScheme};
use std::sync::Arc;
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity};
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::prelude::{X509Certificate, X509Version};

/// The trusted certificates.
#[derive(Debug)]
pub(crate) struct Trust {
    entries: Vec<Entry>,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
struct Entry {
    der: CertificateDer<'static>,
    summary: Summary,
    is_self_signed: bool,
    /// The name and the key, if this is the certificate of a CA.
    anchor: Option<TrustAnchor<'static>>,
}

#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("it has X.509 version 1, and no trusted CA has signed it directly")]
    Version1,
    #[error("it is the certificate of a CA, and is not itself among the trusted ones")]
    OfCa,
    #[error("it is signed with an algorithm that is not supported, such as SHA-1")]
    Algorithm,
}

impl Trust {
    pub fn new(files: &[File], algorithms: WebPkiSupportedAlgorithms) -> Result<Trust, LoadError> {
        let mut entries = Vec::new();
        for file in files {
            for der in certificate::all_in(file)? {
                entries.push(Entry::new(der).ok_or_else(|| LoadError::BadCertificate(file.path.clone()))?);
            }
        }
        Ok(Trust { entries, algorithms })
    }

    /// Returns the trusted certificate that expires first.
    pub fn first_to_expire(&self) -> Option<Summary> {
        self.entries.iter().map(|entry| &entry.summary).min_by_key(|summary| summary.not_after_s).cloned()
    }

    fn verify(
        &self,
        own: &CertificateDer,
        intermediates: &[CertificateDer],
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), CertificateError> {
        let valid = self.entries.iter().filter(|entry| check_time(&entry.summary, now).is_ok());
        let anchors: Vec<TrustAnchor> = valid.filter_map(|entry| entry.anchor.as_ref().map(borrow)).collect();
        let verified = EndEntityCert::try_from(own).and_then(|own| {
            own.verify_for_usage(self.algorithms.all, &anchors, intermediates, now, usage, None, None)
                .map(drop)
        });
        let Err(error) = verified else { return Ok(()) };
        let listed = self.entries.iter().find(|entry| entry.is_self_signed && entry.der == *own);
        match (error, listed) {
            (webpki::Error::RequiredEkuNotFoundContext(_), _) => Err(CertificateError::InvalidPurpose),
            (_, Some(entry)) => check_time(&entry.summary, now),
            (error, None) => match certificate::parse(own).filter(is_version_1) {
                Some(own) => self.verify_version_1(&own, &anchors, intermediates.is_empty(), now),
                None => Err(translate(error)),
            },
        }
    }

    fn verify_version_1(
        &self,
        own: &X509Certificate,
        anchors: &[TrustAnchor],
        is_alone: bool,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        check_time(&Summary::of(own), now)?;
        let issuer = contents(own.issuer.as_raw()).ok_or(CertificateError::BadEncoding)?;
        let algorithm = signature_algorithm(own.as_raw()).ok_or(CertificateError::BadEncoding)?;
        let algorithms =
            || self.algorithms.all.iter().filter(|known| *known.signature_alg_id() == *algorithm);
        if algorithms().next().is_none() {
            return Err(unusable(Unusable::Algorithm));
        }
        let has_signed = |anchor: &TrustAnchor| {
            let key = webpki::spki_for_anchor(anchor);
            RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
                let (signed, signature) = (own.tbs_certificate.as_ref(), &own.signature_value.data);
                algorithms().any(|algorithm| key.verify_signature(*algorithm, signed, signature).is_ok())
            })
        };
        let mut issuers = anchors.iter().filter(|anchor| *anchor.subject == *issuer);
        match issuers.any(|anchor| anchor.name_constraints.is_none() && has_signed(anchor)) {
            true => Ok(()),
            false if is_alone => Err(CertificateError::UnknownIssuer),
            false => Err(unusable(Unusable::Version1)),
        }
    }

    fn verify_tls12(
        &self,
        message: &[u8],
        own: &CertificateDer,
        signed: &DigitallySignedStruct,
    ) -> Signature {
        let key = public_key(own)?;
        let key = RawPublicKeyEntity::try_from(&key).map_err(translate)?;
        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| *algorithms);
        match algorithms
            .any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok())
        {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        own: &CertificateDer,
        signed: &DigitallySignedStruct,
    ) -> Signature {
        verify_tls13_signature_with_raw_key(message, &public_key(own)?, signed, &self.algorithms)
    }
}

impl Entry {
    fn new(der: CertificateDer<'static>) -> Option<Entry> {
        let parsed = certificate::parse(&der)?;
        let is_self_signed = parsed.subject.as_raw() == parsed.issuer.as_raw();
        let is_ca = match parsed.basic_constraints().ok()? {
            Some(constraints) => constraints.value.ca,
            None => is_self_signed,
        };
        let anchor = match is_ca {
            true => Some(webpki::anchor_from_trusted_cert(&der).ok()?.to_owned()),
            false => None,
        };
        Some(Entry { summary: Summary::of(&parsed), is_self_signed, anchor, der })
    }
}

type Signature = Result<HandshakeSignatureValid, rustls::Error>;

/// Verifies the clients of a listener.
#[derive(Debug)]
pub(crate) struct OfClients {
    pub trust: Arc<Trust>,
    pub is_required: bool,
}

impl ClientCertVerifier for OfClients {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    /// Like Redis, the listener does not tell strangers which CAs it trusts.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer,
        intermediates: &[CertificateDer],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.trust.verify(own, intermediates, now, KeyUsage::client_auth())?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.trust.verify_tls12(text, own, by)
    }

    fn verify_tls13_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.trust.verify_tls13(text, own, by)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// How much of a server's certificate is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scrutiny {
    Nothing,
    Chain,
    ChainAndName,
}

/// Verifies the servers to which connections go.
#[derive(Debug)]
pub(crate) struct OfServers {
    pub trust: Arc<Trust>,
    pub scrutiny: Scrutiny,
}

impl ServerCertVerifier for OfServers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer,
        intermediates: &[CertificateDer],
        name: &ServerName,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.scrutiny != Scrutiny::Nothing {
            self.trust.verify(own, intermediates, now, KeyUsage::server_auth())?;
        }
        if self.scrutiny == Scrutiny::ChainAndName {
            rustls::client::verify_server_name(&own.try_into()?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.trust.verify_tls12(text, own, by)
    }

    fn verify_tls13_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.trust.verify_tls13(text, own, by)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// Fails if a certificate is not valid at this time.
pub(crate) fn check_time(summary: &Summary, now: UnixTime) -> Result<(), CertificateError> {
    match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
        now_s if now_s < summary.not_before_s => Err(CertificateError::NotValidYet),
        now_s if now_s > summary.not_after_s => Err(CertificateError::Expired),
        _ => Ok(()),
    }
}

fn is_version_1(certificate: &X509Certificate) -> bool {
    certificate.version == X509Version::V1 && certificate.extensions().is_empty()
}

fn borrow<'a>(anchor: &'a TrustAnchor) -> TrustAnchor<'a> {
    TrustAnchor {
        subject: anchor.subject[..].into(),
        subject_public_key_info: anchor.subject_public_key_info[..].into(),
        name_constraints: anchor.name_constraints.as_ref().map(|constraints| constraints[..].into()),
    }
}

fn public_key<'a>(der: &'a CertificateDer) -> Result<SubjectPublicKeyInfoDer<'a>, CertificateError> {
    Ok(certificate::parse(der).ok_or(CertificateError::BadEncoding)?.subject_pki.raw.into())
}

/// Returns a DER value without its tag and length, as webpki compares names and algorithms.
fn contents(der: &[u8]) -> Option<&[u8]> {
    Any::from_der(der).ok().map(|(_, value)| value.data)
}

/// Returns the second part of a certificate, which names the algorithm of its signature.
fn signature_algorithm(certificate: &[u8]) -> Option<&[u8]> {
    let (behind_signed_part, _) = Any::from_der(contents(certificate)?).ok()?;
    contents(behind_signed_part)
}

fn translate(error: webpki::Error) -> CertificateError {
    use webpki::Error::*;
    match error {
        BadDer | BadDerTime | TrailingData(_) => CertificateError::BadEncoding,
        CertExpired { .. } | InvalidCertValidity => CertificateError::Expired,
        CertNotValidYet { .. } => CertificateError::NotValidYet,
        // The second is what a CA with a known name and another key gives.
        UnknownIssuer | InvalidSignatureForPublicKey => CertificateError::UnknownIssuer,
        CaUsedAsEndEntity => unusable(Unusable::OfCa),
        UnsupportedSignatureAlgorithmContext(_) => unusable(Unusable::Algorithm),
        other => unusable(other),
    }
}

fn unusable(why: impl std::error::Error + Send + Sync + 'static) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(why)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(pem: &[u8]) -> File {
        File { path: "test".into(), bytes: pem.into() }
    }

    #[test]
    fn a_certificate_that_is_cut_or_changed_in_its_signed_part_is_not_trusted() {
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let trust = Trust::new(&[file(include_bytes!("../tests/data/ca.crt"))], algorithms).expect("a CA");
        let is_trusted =
            |der: &[u8]| trust.verify(&der.into(), &[], UnixTime::now(), KeyUsage::client_auth()).is_ok();
        let good = certificate::all_in(&file(include_bytes!("../tests/data/version-1.crt")))
            .expect("a file")
            .remove(0);
        assert!(is_trusted(&good));
        assert!((0..good.len()).all(|length| !is_trusted(&good[..length])));
        // The signed part follows the four bytes with which the certificate begins.
        let signed = certificate::parse(&good).expect("a certificate").tbs_certificate.as_ref().len();
        for (at, bit) in (4..4 + signed).flat_map(|at| [(at, 1), (at, 0x20), (at, 0x80)]) {
            let mut changed = good.to_vec();
            changed[at] ^= bit;
            assert!(!is_trusted(&changed), "byte {at}, bit {bit}");
        }
    }
}
