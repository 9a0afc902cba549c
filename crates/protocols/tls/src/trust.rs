//! Decides whether a peer's certificate is trusted, as OpenSSL does for Redis and Valkey.
//!
//! AWS-LC builds and verifies the chain (`aws_lc.rs`): signatures, dates, purposes, key usage, critical extensions, path
//! lengths and name constraints. What OpenSSL checks beyond that is in [`Trust::check_beyond_verifier`], and what it reads
//! differently in `member.rs`. `tests/tests/access/tls/chains.rs` compares the verdicts with those of Valkey.
//!
//! 1. A chain ends at a self-signed certificate in the files of CAs. That may be the peer's own.
//! 2. Unlike in OpenSSL, it may also end at an intermediate CA in these files, if they lack that CA's issuer.

mod aws_lc;
mod member;

use crate::LoadError;
use crate::certificate::Summary;
use crate::files::File;
use crate::pem::{self, Marks};
use aws_lc::{Rules, Verdict};
use aws_lc_sys as sys;
use member::Member;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, OtherError};
use std::sync::Arc;

/// Further certificates of a peer are not read: a stranger could send hundreds.
const MOST_INTERMEDIATES: usize = 16;

/// The end of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

/// The trusted certificates, and a warning for each file with one that does not count.
pub(crate) struct Trust(Vec<(Member, Marks)>, Vec<String>);

#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("it is self-signed, and is not itself among the trusted ones")]
    SelfSigned,
    #[error("a key of its chain is too weak, or of an unknown kind")]
    WeakKey,
    #[error("its chain is signed with a weak digest, such as SHA-1")]
    WeakDigest,
    #[error("it is a proxy certificate, or one for IP addresses or AS numbers")]
    Extension,
    #[error("a CA of its chain is marked as not trusted for this use")]
    Marked,
    #[error("a CA of its chain is refused: {0}")]
    OfCa(String),
    #[error("{0}")]
    Own(String),
}

impl Trust {
    pub fn new(files: &[File]) -> Result<Trust, LoadError> {
        let mut all: Vec<(Member, Marks)> = Vec::new();
        let mut misnamed: Vec<(&File, Member)> = Vec::new();
        let mut warnings = Vec::new();
        for file in files {
            let (sections, has_indented) = pem::read(file)?;
            if has_indented {
                warnings.push(format!(
                    "{} has an indented certificate, which is not trusted",
                    file.path.display()
                ));
            }
            let start = all.len();
            for section in sections {
                let member =
                    Member::new(&section.der).ok_or_else(|| LoadError::BadCertificate(file.path.clone()))?;
                all.push((member, section.marks));
            }
            if file.is_of_dir && !all[start..].iter().any(|(member, _)| is_found_in(file, member, files)) {
                misnamed.extend(all.drain(start..).map(|(member, _)| (file, member)));
            }
        }
        // Some systems have each CA under the hash of OpenSSL 0.9, too.
        for (file, member) in misnamed {
            if all.iter().all(|(other, _)| other.der != member.der) {
                warnings.push(format!(
                    "{} is not trusted under this name. Run `openssl rehash` on its directory",
                    file.path.display()
                ));
            }
        }
        Ok(Trust(all, warnings))
    }

    /// Returns lines for the log about the certificates in the files that do not count.
    pub fn warnings(&self) -> &[String] {
        &self.1
    }

    /// Returns the trusted certificate that expires first.
    pub fn first_to_expire(&self) -> Option<Summary> {
        self.members().map(|member| &member.summary).min_by_key(|summary| summary.not_after_s).cloned()
    }

    /// Returns whether all certificates of an earlier trust are here, and no new one has marks that may revoke them.
    pub fn keeps_all_of(&self, earlier: &Trust) -> bool {
        let has = |trust: &Trust, (member, marks): &(Member, Marks)| {
            trust.0.iter().any(|(other, its_marks)| other.der == member.der && its_marks == marks)
        };
        earlier.0.iter().all(|entry| has(self, entry))
            && self.0.iter().all(|entry| entry.1 == Marks::default() || has(earlier, entry))
    }

    /// Returns the intermediate CAs among the trusted certificates that stand above a certificate, the nearest first.
    pub fn intermediates_of(&self, own: &[u8], now: UnixTime) -> Vec<CertificateDer<'static>> {
        let Some(own) = Member::new(own) else { return Vec::new() };
        // The chain is built also if it is not good for this side.
        let chain = self.search(&own, &[], rules(&own, Some(now), Side::Server)).chain;
        chain
            .iter()
            .skip(1)
            .filter(|member| !member.is_self_signed())
            .map(|member| member.der.clone())
            .collect()
    }

    /// Fails if a peer with these certificates is not trusted. Without `now`, their dates do not count.
    pub fn verify(
        &self,
        own: &CertificateDer,
        intermediates: &[CertificateDer],
        now: Option<UnixTime>,
        side: Side,
    ) -> Result<(), CertificateError> {
        let read = |der: &CertificateDer| Member::new(der).ok_or(CertificateError::BadEncoding);
        let own = read(own)?;
        let shown: Vec<Member> =
            intermediates.iter().take(MOST_INTERMEDIATES).map(read).collect::<Result<_, _>>()?;
        let rules = rules(&own, now, side);
        let verdict = match own.is_self_signed() {
            true => {
                let listed =
                    self.members().find(|listed| listed.der == own.der).ok_or(Unusable::SelfSigned)?;
                aws_lc::verify(&own, &[], &[listed], Rules { is_partial: true, ..rules })
            }
            false => self.search(&own, &Vec::from_iter(&shown), rules),
        };
        match verdict.code {
            sys::X509_V_OK => Ok(self.check_beyond_verifier(&verdict.chain, side)?),
            code => Err(translate(code, verdict.depth > 0)),
        }
    }

    /// Verifies the chain up to a root, or else up to the highest trusted CA (rule 2).
    fn search<'a>(&'a self, own: &'a Member, shown: &[&'a Member], rules: Rules) -> Verdict<'a, Member> {
        // AWS-LC takes the first CA with the right name, also if it has another kind of key than the one that has signed.
        let may_serve =
            |ca: &&Member| ca.has_key_for(own) || ca.x509.check_issued(&own.x509) != sys::X509_V_OK;
        let verdict = aws_lc::verify(own, shown, &Vec::from_iter(self.members().filter(may_serve)), rules);
        let is_listed = |top: &Member| self.members().any(|ca| std::ptr::eq(ca, top));
        let has_issuer = |top: &Member| self.members().any(|ca| ca.is_named_by(top));
        match &verdict.chain[..] {
            [_, between @ .., top]
                if verdict.code != sys::X509_V_OK && is_listed(top) && !has_issuer(top) =>
            {
                aws_lc::verify(own, between, &[*top], Rules { is_partial: true, ..rules })
            }
            _ => verdict,
        }
    }

    /// Checks what OpenSSL checks and AWS-LC does not.
    fn check_beyond_verifier(&self, chain: &[&Member], side: Side) -> Result<(), Unusable> {
        let usage: &[u8] = match side {
            Side::Server => b"\x2b\x06\x01\x05\x05\x07\x03\x01",
            Side::Client => b"\x2b\x06\x01\x05\x05\x07\x03\x02",
        };
        let refused = |code| Err(Unusable::OfCa(aws_lc::text_of(code)));
        for (depth, member) in chain.iter().enumerate() {
            let (below, is_top) = (&chain[..depth], depth + 1 == chain.len());
            let cas_below = || below.iter().skip(1).filter(|ca| !ca.is_self_issued()).count();
            if !member.has_strong_key() {
                return Err(Unusable::WeakKey);
            } else if !is_top && !member.has_strong_signature() {
                return Err(Unusable::WeakDigest);
            } else if member.is_proxy || (depth == 0 && member.claims_resources) {
                return Err(Unusable::Extension);
            } else if depth > 0 && member.is_ca_by_usage && !member.is_self_signed() {
                return refused(sys::X509_V_ERR_INVALID_CA);
            } else if member.most_below.is_some_and(|most| cas_below() > most as usize) {
                // AWS-LC passes over the path length of a root.
                return refused(sys::X509_V_ERR_PATH_LENGTH_EXCEEDED);
            } else if member.limits_mail && below.iter().any(|it| it.has_utf8_mailbox) {
                return refused(sys::X509_V_ERR_UNSUPPORTED_NAME_SYNTAX);
            } else if below.iter().any(|it| member.forbids_end_of(it)) {
                return refused(sys::X509_V_ERR_PERMITTED_VIOLATION);
            } else if self.0.iter().any(|(listed, marks)| !marks.allow(usage) && listed.der == member.der) {
                return Err(Unusable::Marked);
            }
        }
        Ok(())
    }

    fn members(&self) -> impl Iterator<Item = &Member> {
        self.0.iter().map(|(member, _)| member)
    }
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, out: &mut std::fmt::Formatter) -> std::fmt::Result {
        out.debug_list().entries(self.members().map(|member| &member.summary)).finish()
    }
}

impl From<Unusable> for CertificateError {
    fn from(why: Unusable) -> CertificateError {
        CertificateError::Other(OtherError(Arc::new(why)))
    }
}

/// Whether OpenSSL comes to this file of a directory when it looks for the certificate. It counts up from 0 until a file is missing.
fn is_found_in(file: &File, member: &Member, files: &[File]) -> bool {
    let hash = member.x509.subject_hash();
    (0..files.len())
        .map(|number| format!("{hash:08x}.{number}"))
        .take_while(|name| files.iter().any(|other| other.is_of_dir && other.path.ends_with(name)))
        .any(|name| file.path.ends_with(name))
}

fn rules(own: &Member, now: Option<UnixTime>, side: Side) -> Rules {
    let now_s = now.map(|now| i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
    // AWS-LC takes "Jane Q. Public" for a faulty host name.
    Rules { side, now_s, is_partial: false, limits_common_name: own.has_host_as_name }
}

fn translate(code: i32, is_of_ca: bool) -> CertificateError {
    match code {
        sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
        | sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
        | sys::X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN
        // That is what a CA with a known name and another key gives.
        | sys::X509_V_ERR_CERT_SIGNATURE_FAILURE => CertificateError::UnknownIssuer,
        sys::X509_V_ERR_EC_KEY_EXPLICIT_PARAMS => Unusable::WeakKey.into(),
        _ if is_of_ca => Unusable::OfCa(aws_lc::text_of(code)).into(),
        sys::X509_V_ERR_CERT_HAS_EXPIRED => CertificateError::Expired,
        sys::X509_V_ERR_CERT_NOT_YET_VALID => CertificateError::NotValidYet,
        sys::X509_V_ERR_INVALID_PURPOSE => CertificateError::InvalidPurpose,
        _ => Unusable::Own(aws_lc::text_of(code)).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate;

    fn file(pem: &[u8]) -> File {
        File { path: "test".into(), bytes: pem.into(), is_of_dir: false }
    }

    #[test]
    fn each_certificate_of_a_chain_is_held_to_its_own_limits() {
        let read = |name: &str| {
            let path = format!("{}/tests/data/limits/{name}.crt", env!("CARGO_MANIFEST_DIR"));
            file(&std::fs::read(path).expect(name))
        };
        let trust = Trust::new(&[read("trusted")]).expect("certificates");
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
                .map(|side| trust.verify(&chain[0], &chain[1..], Some(now), side).is_ok());
            assert_eq!(trusted, [as_client, as_server], "{name}");
        }
    }

    #[test]
    fn a_certificate_that_is_cut_or_changed_in_its_signed_part_is_not_trusted() {
        let trust = Trust::new(&[file(include_bytes!("../tests/data/ca.crt"))]).expect("a CA");
        let is_trusted =
            |der: &[u8]| trust.verify(&der.into(), &[], Some(UnixTime::now()), Side::Client).is_ok();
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
