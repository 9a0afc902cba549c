//! Answers the two questions of rustls about a peer: whether its chain is trusted (`trust`), and whether it has signed the
//! handshake with the key of its certificate.

use crate::certificate;
use crate::trust::{Side, Trust};
use rustls::ProtocolVersion::{self, TLSv1_2 as TLS12, TLSv1_3 as TLS13};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, SignatureScheme};
use std::sync::{Arc, LazyLock};
use webpki::RawPublicKeyEntity;
use x509_parser::oid_registry::OID_PKCS1_RSASSAPSS;

static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| aws_lc_rs::default_provider().signature_verification_algorithms);

/// The schemes of keys that are for RSA-PSS only (`rsa_pss_pss_*`). rustls lacks them, but has the same signatures for other
/// RSA keys.
const PSS_SCHEMES: [(u16, SignatureScheme); 3] = [
    (0x0809, SignatureScheme::RSA_PSS_SHA256),
    (0x080a, SignatureScheme::RSA_PSS_SHA384),
    (0x080b, SignatureScheme::RSA_PSS_SHA512),
];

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
        self.trust.verify(own, intermediates, Some(now), Side::Client)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        verify_signature(text, own, by, TLS12)
    }

    fn verify_tls13_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        verify_signature(text, own, by, TLS13)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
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
    /// The names that a certificate may have in place of the one that the server is told.
    pub other_names: Vec<ServerName<'static>>,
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
            self.trust.verify(own, intermediates, Some(now), Side::Server)?;
        }
        if self.scrutiny == Scrutiny::ChainAndName {
            let own = own.try_into()?;
            if !self.other_names.iter().any(|other| verify_server_name(&own, other).is_ok()) {
                verify_server_name(&own, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        verify_signature(text, own, by, TLS12)
    }

    fn verify_tls13_signature(
        &self,
        text: &[u8],
        own: &CertificateDer,
        by: &DigitallySignedStruct,
    ) -> Signature {
        verify_signature(text, own, by, TLS13)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
    }
}

fn schemes() -> Vec<SignatureScheme> {
    let of_pss_keys = PSS_SCHEMES.map(|(number, _)| SignatureScheme::from(number));
    [&ALGORITHMS.supported_schemes()[..], &of_pss_keys].concat()
}

/// The functions of rustls that take a certificate refuse those of version 1, so this gives them the key alone.
fn verify_signature(
    text: &[u8],
    own: &CertificateDer,
    signed: &DigitallySignedStruct,
    version: ProtocolVersion,
) -> Signature {
    let info = certificate::parse(own).ok_or(CertificateError::BadEncoding)?.tbs_certificate.subject_pki;
    let (key, signature) = (SubjectPublicKeyInfoDer::from(info.raw), signed.signature());
    let algorithms = |scheme: SignatureScheme| {
        ALGORITHMS.mapping.iter().filter(move |(known, _)| *known == scheme).flat_map(|(_, all)| *all)
    };
    let is_valid = match PSS_SCHEMES.iter().find(|(number, _)| *number == u16::from(signed.scheme)) {
        Some((_, twin)) => {
            info.algorithm.algorithm == OID_PKCS1_RSASSAPSS
                && algorithms(*twin)
                    .any(|it| it.verify_signature(&info.subject_public_key.data, text, signature).is_ok())
        }
        None if version == TLS13 => {
            return verify_tls13_signature_with_raw_key(text, &key, signed, &ALGORITHMS);
        }
        None => RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
            algorithms(signed.scheme).any(|it| key.verify_signature(*it, text, signature).is_ok())
        }),
    };
    is_valid.then(HandshakeSignatureValid::assertion).ok_or_else(|| CertificateError::BadSignature.into())
}
