//! Chooses versions and cipher suites by `tls-protocols`, `tls-ciphers` and `tls-ciphersuites`, which use the words of
//! OpenSSL. As there, a name that stands for no supported cipher is passed over, and an empty result is an error.

use crate::{LoadError, Settings};
use rustls::crypto::aws_lc_rs::cipher_suite::*;
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

struct Suite {
    name: &'static str,
    suite: SupportedCipherSuite,
    /// The groups of OpenSSL that it belongs to, besides [`GROUPS_OF_ALL`].
    groups: &'static str,
}

const GROUPS_OF_ALL: &str = "ALL DEFAULT HIGH TLSv1.2 ECDHE EECDH ECDH kECDHE kEECDH";

fn tls13() -> [Suite; 3] {
    [
        ("TLS_AES_256_GCM_SHA384", TLS13_AES_256_GCM_SHA384),
        ("TLS_AES_128_GCM_SHA256", TLS13_AES_128_GCM_SHA256),
        ("TLS_CHACHA20_POLY1305_SHA256", TLS13_CHACHA20_POLY1305_SHA256),
    ]
    .map(|(name, suite)| Suite { name, suite, groups: "" })
}

#[rustfmt::skip]
fn tls12() -> [Suite; 6] {
    [
        ("ECDHE-ECDSA-AES256-GCM-SHA384", TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, "ECDSA aECDSA AES AESGCM AES256"),
        ("ECDHE-RSA-AES256-GCM-SHA384", TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, "aRSA AES AESGCM AES256"),
        ("ECDHE-ECDSA-CHACHA20-POLY1305", TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, "ECDSA aECDSA CHACHA20"),
        ("ECDHE-RSA-CHACHA20-POLY1305", TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, "aRSA CHACHA20"),
        ("ECDHE-ECDSA-AES128-GCM-SHA256", TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, "ECDSA aECDSA AES AESGCM AES128"),
        ("ECDHE-RSA-AES128-GCM-SHA256", TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "aRSA AES AESGCM AES128"),
    ]
    .map(|(name, suite, groups)| Suite { name, suite, groups })
}

/// What a node offers.
pub(crate) struct Offer {
    pub versions: Vec<&'static SupportedProtocolVersion>,
    pub suites: Vec<SupportedCipherSuite>,
    /// Whether the settings ask for TLS 1.0 or 1.1 as well, in vain.
    pub lacks_old_versions: bool,
}

pub(crate) fn offer(settings: &Settings) -> Result<Offer, LoadError> {
    let (mut has_12, mut has_13, mut lacks_old_versions) = (false, false, false);
    for word in settings.protocols.as_deref().unwrap_or("TLSv1.2 TLSv1.3").split_whitespace() {
        match word.to_ascii_lowercase().as_str() {
            "tlsv1" | "tlsv1.1" => lacks_old_versions = true,
            "tlsv1.2" => has_12 = true,
            "tlsv1.3" => has_13 = true,
            _ => return Err(LoadError::UnknownProtocol(word.into())),
        }
    }
    let mut offer = Offer { versions: Vec::new(), suites: Vec::new(), lacks_old_versions };
    if has_13 {
        offer.versions.push(&TLS13);
        offer.suites.extend(choose("tls-ciphersuites", settings.ciphersuites.as_deref(), &tls13())?);
    }
    if has_12 {
        offer.versions.push(&TLS12);
        offer.suites.extend(choose("tls-ciphers", settings.ciphers.as_deref(), &tls12())?);
    }
    match offer.versions.is_empty() {
        true => Err(LoadError::NoProtocol),
        false => Ok(offer),
    }
}

fn choose(
    directive: &'static str,
    list: Option<&str>,
    all: &[Suite],
) -> Result<Vec<SupportedCipherSuite>, LoadError> {
    let chosen = evaluate(list.unwrap_or("ALL"), all);
    if chosen.is_empty() {
        let supported = all.iter().map(|suite| suite.name).collect::<Vec<_>>().join(":");
        return Err(LoadError::NoCipher { directive, supported });
    }
    Ok(chosen.into_iter().map(|at| all[at].suite).collect())
}

/// Returns the places in `all` of the suites that a cipher list leaves, in its order. `X` adds, `-X` removes, `!X` removes
/// for good, and `+X` moves to the end. `X+Y` stands for the suites that are both.
fn evaluate(list: &str, all: &[Suite]) -> Vec<usize> {
    let (mut chosen, mut banned) = (Vec::new(), Vec::new());
    for rule in list.split([':', ',', ' ']) {
        // `@STRENGTH` and `@SECLEVEL=n` remove none of these suites.
        let rule = rule.split('@').next().unwrap_or_default();
        let words = rule.trim_start_matches(['!', '-', '+']);
        let is_named = |at: &usize| {
            let Suite { name, groups, .. } = &all[*at];
            let names = || GROUPS_OF_ALL.split(' ').chain(groups.split_whitespace()).chain([*name]);
            words.split('+').all(|word| names().any(|name| name == word))
        };
        let named: Vec<usize> = (0..all.len()).filter(is_named).collect();
        match rule.bytes().next() {
            Some(b'!') => banned.extend(named),
            Some(b'-') => chosen.retain(|at| !named.contains(at)),
            Some(b'+') => chosen.sort_by_key(|at| named.contains(at)),
            _ => chosen.extend(named.into_iter().filter(|at| !chosen.contains(at)).collect::<Vec<_>>()),
        }
    }
    chosen.retain(|at| !banned.contains(at));
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cipher_lists_mean_what_they_mean_to_openssl() {
        for (list, wanted) in [
            ("DEFAULT:!MEDIUM", &[0, 1, 2, 3, 4, 5][..]),
            ("HIGH:!aNULL:!MD5:!RSA:@STRENGTH", &[0, 1, 2, 3, 4, 5]),
            ("DEFAULT@SECLEVEL=2", &[0, 1, 2, 3, 4, 5]),
            ("ECDHE-RSA-AES128-GCM-SHA256:AES128-SHA:ECDHE-RSA-AES256-GCM-SHA384", &[5, 1]),
            ("EECDH+AESGCM", &[0, 1, 4, 5]),
            ("!AES128:ALL:+aRSA", &[0, 2, 1, 3]),
            ("ALL:-AES:AES128", &[2, 3, 4, 5]),
            ("RC4:DES-CBC3-SHA", &[]),
            ("", &[]),
        ] {
            assert_eq!(evaluate(list, &tls12()), wanted, "{list}");
        }
    }

    #[test]
    fn old_versions_are_left_out_and_cannot_stand_alone() {
        let offer =
            |protocols: &str| offer(&Settings { protocols: Some(protocols.into()), ..Settings::default() });
        let mixed = offer("TLSv1.1 tlsv1.2").expect("one of them is supported");
        assert_eq!((mixed.versions, mixed.suites.len(), mixed.lacks_old_versions), (vec![&TLS12], 6, true));
        assert!(matches!(offer("TLSv1 TLSv1.1"), Err(LoadError::NoProtocol)));
        assert!(matches!(offer("SSLv3"), Err(LoadError::UnknownProtocol(_))));
    }
}
