//! A private CA, and the certificates that it issues to hosts. The keys are ECDSA with P-256.
//!
//! The certificates have key identifiers and key usages, because strict clients such as Python 3.13 refuse them otherwise.

use super::host::Host;
use chrono::{Datelike, Days, NaiveDate};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, Error, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, date_time_ymd,
};
use std::collections::BTreeSet;
use std::net::IpAddr;
use x509_parser::prelude::{GeneralName, Pem};

/// Nothing renews these certificates, and a cluster falls apart when they expire. So they last ten years.
const VALID_FOR: Days = Days::new(3653);
/// The clock of a host may be behind.
const VALID_SINCE: Days = Days::new(1);

/// A certificate and its private key, in PEM format.
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
    today: NaiveDate,
}

impl Authority {
    pub fn new(today: NaiveDate) -> Result<Authority, Error> {
        let mut params = params("Ringslot CA", Vec::new(), today)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?.pem();
        Ok(Authority { issuer: Issuer::new(params, key), certificate, today })
    }

    /// Returns the CA that has this key. While a CA is rotated, the text has several certificates.
    pub fn load(certificates: &str, key: &str, today: NaiveDate) -> Result<Authority, String> {
        let key = KeyPair::from_pem(key).map_err(|error| format!("the key cannot be read: {error}"))?;
        let now_s = today.and_time(chrono::NaiveTime::MIN).and_utc().timestamp();
        let is_ours = |pem: &Pem| {
            pem.parse_x509().is_ok_and(|it| {
                *it.public_key().subject_public_key.data == *key.public_key_raw()
                    && it.validity().not_after.timestamp() > now_s
            })
        };
        let ours = Pem::iter_from_buffer(certificates.as_bytes()).map_while(Result::ok).find(is_ours);
        let der = ours.ok_or("the key belongs to no valid certificate of the CA")?.contents;
        let issuer = Issuer::from_ca_cert_der(&der.into(), key).map_err(|error| error.to_string())?;
        Ok(Authority { issuer, certificate: certificates.into(), today })
    }

    pub fn own(&self) -> Pair {
        Pair { certificate: self.certificate.clone(), key: self.issuer.key().serialize_pem() }
    }

    /// Issues the certificate of a host, as a server and as a client of other nodes. A load balancer passes TLS through, so its
    /// clients expect its name among the `others`.
    pub fn issue<'h>(&self, host: &'h Host, others: impl Iterator<Item = &'h Host>) -> Result<Pair, Error> {
        let names = [host].into_iter().chain(others.filter(|&other| other != host));
        let mut params = params("Ringslot node", names.map(Host::to_string).collect(), self.today)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate()?;
        Ok(Pair { certificate: params.signed_by(&key, &self.issuer)?.pem(), key: key.serialize_pem() })
    }
}

/// Returns the hosts that the first certificate of a text names.
pub fn names(text: &[u8]) -> Option<BTreeSet<Host>> {
    let pem = Pem::iter_from_buffer(text).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    let host = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => name.parse().ok(),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok().map(Host::Ip)
        }
        _ => None,
    };
    Some(certificate.subject_alternative_name().ok()??.value.general_names.iter().filter_map(host).collect())
}

fn params(name: &str, hosts: Vec<String>, today: NaiveDate) -> Result<CertificateParams, Error> {
    let midnight = |date: NaiveDate| date_time_ymd(date.year(), date.month() as u8, date.day() as u8);
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (midnight(today - VALID_SINCE), midnight(today + VALID_FOR));
    Ok(params)
}
