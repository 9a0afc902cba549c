//! A private CA, and the certificates that it issues to hosts. The keys are ECDSA with P-256.
//!
//! The certificates have key identifiers and key usages, because strict clients such as Python 3.13 refuse them otherwise.

use super::host::Host;
use chrono::{Datelike, Days, NaiveDate};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, Error,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, date_time_ymd,
};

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
    issuer: CertifiedIssuer<'static, KeyPair>,
    today: NaiveDate,
}

impl Authority {
    pub fn new(today: NaiveDate) -> Result<Authority, Error> {
        let mut params = params("Ringslot CA", Vec::new(), today)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(Authority { issuer: CertifiedIssuer::self_signed(params, KeyPair::generate()?)?, today })
    }

    pub fn own(&self) -> Pair {
        Pair { certificate: self.issuer.pem(), key: self.issuer.key().serialize_pem() }
    }

    /// Issues the certificate of a host, as a server and as a client of other nodes. A load balancer passes TLS through, so its
    /// clients expect its name, too.
    pub fn issue(&self, host: &Host, balancer: Option<&Host>) -> Result<Pair, Error> {
        let names = [host].into_iter().chain(balancer.filter(|&other| other != host));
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

fn params(name: &str, hosts: Vec<String>, today: NaiveDate) -> Result<CertificateParams, Error> {
    let midnight = |date: NaiveDate| date_time_ymd(date.year(), date.month() as u8, date.day() as u8);
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (midnight(today - VALID_SINCE), midnight(today + VALID_FOR));
    Ok(params)
}
