//! The limits that a certificate puts on its own use, as far as OpenSSL keeps them and webpki does not (RFC 5280, 4.2.1).
//!
//! An extension that cannot be read allows nothing.

use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::{X509Certificate, X509Version};

/// The end of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

/// Returns whether a certificate may sign others. Without basic constraints it has to say so, unless it is a root of version 1.
pub(crate) fn is_ca(certificate: &X509Certificate) -> bool {
    let (Ok(constraints), Ok(usage)) = (certificate.basic_constraints(), certificate.key_usage()) else {
        return false;
    };
    match (
        constraints.map(|constraints| constraints.value.ca),
        usage.map(|usage| usage.value.key_cert_sign()),
    ) {
        (None, None) => certificate.version == X509Version::V1 && is_self_signed(certificate),
        (is_ca, signs) => is_ca != Some(false) && signs != Some(false),
    }
}

pub(crate) fn is_self_signed(certificate: &X509Certificate) -> bool {
    certificate.subject.as_raw() == certificate.issuer.as_raw()
}

/// Returns how many CAs may stand below this one.
pub(crate) fn most_below(certificate: &X509Certificate) -> usize {
    let constraints = certificate.basic_constraints().ok().flatten();
    constraints
        .and_then(|constraints| constraints.value.path_len_constraint)
        .map_or(usize::MAX, |most| most as usize)
}

/// Returns whether the extended key usage allows this side.
pub(crate) fn is_meant_for(certificate: &X509Certificate, side: Side) -> bool {
    certificate.extended_key_usage().is_ok_and(|usage| {
        usage.is_none_or(
            |usage| if side == Side::Client { usage.value.client_auth } else { usage.value.server_auth },
        )
    })
}

/// Returns whether this side may use the key of a certificate in a handshake.
pub(crate) fn may_shake_hands(certificate: &X509Certificate, side: Side) -> bool {
    let allows = |usage: &x509_parser::extensions::KeyUsage| {
        usage.digital_signature()
            || usage.key_agreement()
            || (side == Side::Server && usage.key_encipherment())
    };
    is_meant_for(certificate, side)
        && certificate.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| allows(usage.value)))
}

/// Returns whether all critical extensions are known.
pub(crate) fn is_understood(certificate: &X509Certificate) -> bool {
    certificate.extensions().iter().filter(|extension| extension.critical).all(|extension| {
        !matches!(
            extension.parsed_extension(),
            ParsedExtension::UnsupportedExtension { .. } | ParsedExtension::ParseError { .. }
        )
    })
}
