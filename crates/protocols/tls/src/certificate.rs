//! Reads X.509 certificates: from PEM files, and the few fields that a node shows or acts on.

use crate::files::File;
use crate::{LoadError, pem};
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

/// The part of a certificate that names its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameField {
    /// The common name of the subject.
    CommonName,
    /// The URIs among the subject's alternative names.
    Uri,
}

/// What INFO shows of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The serial number, in hexadecimal digits.
    pub serial: String,
    /// The first second in which the certificate is valid, as Unix time.
    pub not_before_s: i64,
    /// The last such second.
    pub not_after_s: i64,
}

impl Summary {
    pub(crate) fn of(certificate: &X509Certificate) -> Summary {
        Summary {
            serial: certificate.serial.to_bytes_be().iter().map(|byte| format!("{byte:02X}")).collect(),
            not_before_s: certificate.validity.not_before.timestamp(),
            not_after_s: certificate.validity.not_after.timestamp(),
        }
    }
}

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().filter(|(rest, _)| rest.is_empty()).map(|(_, parsed)| parsed)
}

/// Returns the certificates in a file. Fails if there is none.
pub(crate) fn all_in(file: &File) -> Result<Vec<CertificateDer<'static>>, LoadError> {
    Ok(pem::certificates(file)?.into_iter().map(|section| section.der.into()).collect())
}

/// Returns the names in a field, in their order. Of several common names only the first counts, as in Valkey.
pub(crate) fn names(certificate: &X509Certificate, field: NameField) -> Vec<String> {
    match field {
        NameField::CommonName => {
            let first = certificate.subject.iter_common_name().next();
            first.and_then(|name| name.as_str().ok()).map(String::from).into_iter().collect()
        }
        NameField::Uri => {
            let alternatives = certificate.subject_alternative_name().ok().flatten();
            let all = alternatives.iter().flat_map(|extension| &extension.value.general_names);
            all.filter_map(|name| match name {
                GeneralName::URI(uri) => Some(uri.to_string()),
                _ => None,
            })
            .collect()
        }
    }
}
