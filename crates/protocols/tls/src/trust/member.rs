//! One certificate of a chain, as OpenSSL 3 reads it.
//!
//! AWS-LC refuses a few forms of extensions that OpenSSL takes, so it is shown others with the same meaning. And it has no
//! security levels, so the strength of keys and digests is judged here.

use super::aws_lc::{Edit, X509};
use crate::certificate::{self, Summary};
use aws_lc_sys as sys;
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::ParsedExtension;
use x509_parser::oid_registry::{OID_PKCS1_RSASSAPSS, OID_X509_EXT_CRL_DISTRIBUTION_POINTS};
use x509_parser::prelude::{AlgorithmIdentifier, GeneralName, X509Certificate};
use x509_parser::signature_algorithm::SignatureAlgorithm;

/// The bits of security that OpenSSL's default level 2 demands.
const LEAST_STRENGTH: i32 = 112;
/// The bits of an RSA key of that strength. Some tools make keys of "2048 bits" that are a few bits short.
const LEAST_RSA_BITS: i32 = 2040;

/// The extensions `basicConstraints=CA:TRUE`, `basicConstraints=CA:FALSE`, and `keyUsage` with the three uses of TLS.
const IS_CA: &[u8] = b"\x30\x0c\x06\x03\x55\x1d\x13\x04\x05\x30\x03\x01\x01\xff";
const IS_NO_CA: &[u8] = b"\x30\x09\x06\x03\x55\x1d\x13\x04\x02\x30\x00";
const FOR_TLS: &[u8] = b"\x30\x0b\x06\x03\x55\x1d\x0f\x04\x04\x03\x02\x03\xa8";

/// How the OIDs begin of the keys and signatures of RSA, ECDSA and Ed25519.
const FAMILIES: [&[u8]; 3] = [b"\x2a\x86\x48\x86\xf7\x0d\x01\x01", b"\x2a\x86\x48\xce\x3d", b"\x2b\x65\x70"];
/// How those of SHA-2 and SHA-3 begin.
const STRONG_DIGESTS: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02";
/// The OIDs of the extensions for proxies (RFC 3820), and for IP addresses and AS numbers (RFC 3779).
const PROXY: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x01\x0e";
const RESOURCES: [&[u8]; 2] = [b"\x2b\x06\x01\x05\x05\x07\x01\x07", b"\x2b\x06\x01\x05\x05\x07\x01\x08"];
/// The OID of the alternative name `SmtpUTF8Mailbox`.
const UTF8_MAILBOX: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x08\x09";

/// A certificate, with what the verifier does not tell about it.
pub(super) struct Member {
    pub der: CertificateDer<'static>,
    pub summary: Summary,
    pub x509: X509,
    /// Whether it is a CA only by its key usage or its Netscape type, which is enough for a root.
    pub is_ca_by_usage: bool,
    /// Whether a common name may be the name of a host.
    pub has_host_as_name: bool,
    /// OpenSSL acts on these extensions also if they are not critical, and AWS-LC does not know them.
    pub is_proxy: bool,
    pub claims_resources: bool,
    /// Whether it has a mail address in UTF-8 (RFC 8398), to which AWS-LC applies no constraint, and whether it has such constraints.
    pub has_utf8_mailbox: bool,
    pub limits_mail: bool,
    /// How many CAs may stand below it.
    pub most_below: Option<u32>,
    has_weak_pss: bool,
    /// How its own names end, and those that it permits, as bits of [`end_of`].
    own_ends: u8,
    permitted_ends: u8,
    /// Places in [`FAMILIES`].
    key_family: Option<usize>,
    signature_family: Option<usize>,
}

impl Member {
    /// Returns `None` if the certificate is damaged.
    pub fn new(der: &[u8]) -> Option<Member> {
        let parsed = certificate::parse(der)?;
        let (key_family, signature_family) =
            (family(&parsed.subject_pki.algorithm), family(&parsed.signature_algorithm));
        let constraints = parsed.basic_constraints().map(|found| found.map(|found| found.value));
        let is_ca_by_usage = matches!(constraints, Ok(None)) && is_for_signing(&parsed);
        let mut edits = Vec::from_iter(is_ca_by_usage.then_some(Edit::Add(IS_CA)));
        if matches!(constraints, Ok(Some(it)) if !it.ca && it.path_len_constraint.is_some()) {
            edits.extend([Edit::Remove(sys::NID_basic_constraints), Edit::Add(IS_NO_CA)]);
        }
        let points = parsed.get_extension_unique(&OID_X509_EXT_CRL_DISTRIBUTION_POINTS);
        if matches!(points, Ok(Some(it)) if it.critical && it.parsed_extension().error().is_none()) {
            edits.push(Edit::Remove(sys::NID_crl_distribution_points));
        }
        // Without a key usage, AWS-LC takes it for self-signed if it has its CA's name, also with another kind of key.
        let is_of_other_kind = signature_family.is_some() && key_family != signature_family;
        if is_of_other_kind && !is_ca_by_usage && !parsed.is_ca() && matches!(parsed.key_usage(), Ok(None)) {
            edits.push(Edit::Add(FOR_TLS));
        }
        let has = |oid: &[u8]| parsed.extensions().iter().any(|extension| extension.oid.as_bytes() == oid);
        let is_host =
            |name: &str| name.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-\0".contains(&it));
        let has_host_as_name = parsed.subject.iter_common_name().any(|it| it.as_str().map_or(true, is_host));
        Some(Member {
            der: der.to_vec().into(),
            summary: Summary::of(&parsed),
            x509: X509::parse(der, &edits)?,
            is_ca_by_usage,
            has_host_as_name,
            is_proxy: has(PROXY),
            claims_resources: RESOURCES.into_iter().any(has),
            has_utf8_mailbox: has_utf8_mailbox(&parsed),
            limits_mail: limits_mail(&parsed),
            most_below: constraints.ok().flatten().and_then(|it| it.path_len_constraint),
            has_weak_pss: is_weak_pss(&parsed.signature_algorithm),
            own_ends: own_ends(&parsed),
            permitted_ends: permitted_ends(&parsed),
            key_family,
            signature_family,
        })
    }

    /// Whether the other certificate has a name that ends unlike all that this one permits of its kind. AWS-LC passes over the
    /// dot at the end of a host, and OpenSSL does not.
    pub fn forbids_end_of(&self, other: &Member) -> bool {
        let strange = other.own_ends & !self.permitted_ends;
        [0x03_u8, 0x0c, 0x30].into_iter().any(|kind| self.permitted_ends & kind != 0 && strange & kind != 0)
    }

    /// Whether this certificate's key is of the kind that has signed the other one.
    pub fn has_key_for(&self, other: &Member) -> bool {
        other.signature_family.is_none() || self.key_family == other.signature_family
    }

    /// Whether this is the certificate that the other one names as its issuer, be it fit for that or not.
    pub fn is_named_by(&self, other: &Member) -> bool {
        let others = [sys::X509_V_ERR_SUBJECT_ISSUER_MISMATCH, sys::X509_V_ERR_AKID_SKID_MISMATCH];
        !others.contains(&self.x509.check_issued(&other.x509)) && self.has_key_for(other)
    }

    /// Whether it has the name of its issuer, as a root has, or a CA's certificate for its own next key.
    pub fn is_self_issued(&self) -> bool {
        self.x509.check_issued(&self.x509) != sys::X509_V_ERR_SUBJECT_ISSUER_MISMATCH
    }

    pub fn is_self_signed(&self) -> bool {
        let fitting = [sys::X509_V_OK, sys::X509_V_ERR_KEYUSAGE_NO_CERTSIGN];
        fitting.contains(&self.x509.check_issued(&self.x509)) && self.has_key_for(self)
    }

    pub fn has_strong_key(&self) -> bool {
        match self.x509.key() {
            Some((sys::EVP_PKEY_RSA | sys::EVP_PKEY_RSA_PSS | sys::EVP_PKEY_DSA, bits)) => {
                bits >= LEAST_RSA_BITS
            }
            Some((_, bits)) => bits >= 2 * LEAST_STRENGTH,
            None => false,
        }
    }

    pub fn has_strong_signature(&self) -> bool {
        !self.has_weak_pss && self.x509.digest_strength().is_none_or(|bits| bits >= LEAST_STRENGTH)
    }
}

impl AsRef<X509> for Member {
    fn as_ref(&self) -> &X509 {
        &self.x509
    }
}

fn family(algorithm: &AlgorithmIdentifier) -> Option<usize> {
    FAMILIES.iter().position(|start| algorithm.algorithm.as_bytes().starts_with(start))
}

fn is_for_signing(certificate: &X509Certificate) -> bool {
    let is_netscape_ca =
        |extension: &ParsedExtension| matches!(extension, ParsedExtension::NSCertType(it) if it.ssl_ca());
    match certificate.key_usage() {
        Ok(Some(usage)) => usage.value.key_cert_sign(),
        _ => certificate.extensions().iter().any(|extension| is_netscape_ca(extension.parsed_extension())),
    }
}

fn has_utf8_mailbox(certificate: &X509Certificate) -> bool {
    let names = certificate.subject_alternative_name().ok().flatten();
    let mut names = names.iter().flat_map(|names| &names.value.general_names);
    names.any(|name| matches!(name, GeneralName::OtherName(oid, _) if oid.as_bytes() == UTF8_MAILBOX))
}

fn limits_mail(certificate: &X509Certificate) -> bool {
    let Ok(Some(found)) = certificate.name_constraints() else { return false };
    let mut subtrees = found.value.permitted_subtrees.iter().chain(&found.value.excluded_subtrees).flatten();
    subtrees.any(|subtree| matches!(subtree.base, GeneralName::RFC822Name(_)))
}

/// Returns one of two bits for DNS names, mail addresses and URIs each: the host ends with a dot, or it does not.
fn end_of(name: &GeneralName) -> u8 {
    let (shift, host): (u8, &str) = match name {
        GeneralName::DNSName(host) => (0, *host),
        GeneralName::RFC822Name(address) => (2, *address),
        GeneralName::URI(uri) => {
            let rest = uri.split_once("://").map_or(*uri, |(_, rest)| rest);
            (4, rest.split([':', '/']).next().unwrap_or_default())
        }
        _ => return 0,
    };
    let bits: u8 = match host.as_bytes().last() {
        // An empty constraint permits all names.
        None => 0b11,
        Some(b'.') => 0b10,
        Some(_) => 0b01,
    };
    bits << shift
}

fn own_ends(certificate: &X509Certificate) -> u8 {
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.iter().flat_map(|names| &names.value.general_names);
    let addresses = certificate.subject.iter_email().filter_map(|it| it.as_str().ok());
    let ends = names.fold(0_u8, |ends, name| ends | end_of(name));
    addresses.fold(ends, |ends, address| ends | end_of(&GeneralName::RFC822Name(address)))
}

fn permitted_ends(certificate: &X509Certificate) -> u8 {
    let Ok(Some(found)) = certificate.name_constraints() else { return 0 };
    found.value.permitted_subtrees.iter().flatten().fold(0, |ends, subtree| ends | end_of(&subtree.base))
}

/// RSA-PSS has its digest in its parameters.
fn is_weak_pss(algorithm: &AlgorithmIdentifier) -> bool {
    match SignatureAlgorithm::try_from(algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(pss)) => {
            !pss.hash_algorithm_oid().as_bytes().starts_with(STRONG_DIGESTS)
        }
        _ => algorithm.algorithm == OID_PKCS1_RSASSAPSS,
    }
}
