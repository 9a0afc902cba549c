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
//! Unlike in webpki, a certificate in the file of CAs signs only while it is valid, and only if it is one of a CA. And
//! each certificate of a chain is held to its own limits (`limits.rs`).

use crate::certificate::{self, Summary};
use crate::files::File;
use crate::limits::{self, Side};
use crate::LoadError;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls13_signature_with_raw_key, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, OtherError, SignatureScheme};
use std::sync::Arc;
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity, VerifiedPath};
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
    /// How many CAs may stand below it.
    most_below: usize,
    /// The sides of a connection for which it counts.
    sides: Vec<Side>,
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
        side: Side,
    ) -> Result<(), CertificateError> {
        let parsed = certificate::parse(own).ok_or(CertificateError::BadEncoding)?;
        if !limits::may_shake_hands(&parsed, side) {
            return Err(CertificateError::InvalidPurpose);
        }
        let valid = || {
            self.entries
                .iter()
                .filter(|entry| entry.sides.contains(&side) && check_time(&entry.summary, now).is_ok())
        };
        let anchors: Vec<TrustAnchor> =
            valid().filter_map(|entry| entry.anchor.as_ref().map(borrow)).collect();
        let check_issuers = |path: &VerifiedPath| {
            let is_ca = |issuer: &webpki::Cert| {
                certificate::parse(&issuer.der()).is_some_and(|issuer| limits::is_ca(&issuer))
            };
            let below = path.intermediate_certificates().count();
            let allows =
                |entry: &Entry| entry.anchor.as_ref() == Some(path.anchor()) && below <= entry.most_below;
            match (path.intermediate_certificates().all(is_ca), valid().any(allows)) {
                (false, _) => Err(webpki::Error::EndEntityUsedAsCa),
                (_, false) => Err(webpki::Error::PathLenConstraintViolated),
                _ => Ok(()),
            }
        };
        let usage = if side == Side::Client { KeyUsage::client_auth() } else { KeyUsage::server_auth() };
        let verified = EndEntityCert::try_from(own).and_then(|own| {
            own.verify_for_usage(
                self.algorithms.all,
                &anchors,
                intermediates,
                now,
                usage,
                None,
                Some(&check_issuers),
            )
            .map(drop)
        });
        let Err(error) = verified else { return Ok(()) };
        let listed = self.entries.iter().find(|entry| entry.is_self_signed && entry.der == *own);
        match (error, listed) {
            (webpki::Error::RequiredEkuNotFoundContext(_), _) => Err(CertificateError::InvalidPurpose),
            (_, Some(entry)) if limits::is_understood(&parsed) => check_time(&entry.summary, now),
            _ if is_version_1(&parsed) => {
                self.verify_version_1(&parsed, &anchors, intermediates.is_empty(), now)
            }
            (error, _) => Err(translate(error)),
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
        let anchor = match limits::is_ca(&parsed) {
            true => Some(webpki::anchor_from_trusted_cert(&der).ok()?.to_owned()),
            false => None,
        };
        let sides = [Side::Client, Side::Server]
            .into_iter()
            .filter(|&side| limits::is_meant_for(&parsed, side))
            .collect();
        let (is_self_signed, most_below) = (limits::is_self_signed(&parsed), limits::most_below(&parsed));
        Some(Entry { summary: Summary::of(&parsed), is_self_signed, anchor, most_below, sides, der })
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
        self.trust.verify(own, intermediates, now, Side::Client)?;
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
            self.trust.verify(own, intermediates, now, Side::Server)?;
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
    fn each_certificate_of_a_chain_is_held_to_its_own_limits() {
        let read = |name: &str| {
            let path = format!("{}/tests/data/limits/{name}.crt", env!("CARGO_MANIFEST_DIR"));
            file(&std::fs::read(path).expect(name))
        };
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let trust = Trust::new(&[read("trusted")], algorithms).expect("certificates");
        let now = UnixTime::since_unix_epoch(std::time::Duration::from_secs(2_000_000_000));
        for (name, as_client, as_server) in [
            ("client", true, true),
            ("below-client", false, false),
            ("below-root-that-does-not-sign", false, false),
            ("root-of-servers", false, true),
            ("below-root-of-servers", false, true),
            ("below-short-root", true, true),
            ("below-intermediate", true, true),
            ("below-intermediate-that-does-not-sign", false, false),
            ("below-intermediate-of-short-root", false, false),
            ("unknown-extension", false, false),
            ("encipherment", false, true),
        ] {
            let chain = certificate::all_in(&read(name)).expect(name);
            let trusted = [Side::Client, Side::Server]
                .map(|side| trust.verify(&chain[0], &chain[1..], now, side).is_ok());
            assert_eq!(trusted, [as_client, as_server], "{name}");
        }
    }

    #[test]
    fn a_certificate_that_is_cut_or_changed_in_its_signed_part_is_not_trusted() {
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let trust = Trust::new(&[file(include_bytes!("../tests/data/ca.crt"))], algorithms).expect("a CA");
        let is_trusted = |der: &[u8]| trust.verify(&der.into(), &[], UnixTime::now(), Side::Client).is_ok();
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
