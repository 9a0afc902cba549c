//! How the links of the bus have to be protected under a configuration, and whether a link is.
//!
//! `tls-cluster` and `cluster-secret` do not replace each other. With both, a node needs a certificate and the secret.

use config::Config;
use noise::Key;

/// What the configuration asks of each link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Demands {
    pub tls: bool,
    /// The keys that other nodes may have. This node connects with the first. There are none without `cluster-secret`.
    pub keys: Vec<Key>,
}

/// What the other end of a link has proved.
#[derive(Clone, Debug, Default)]
pub(super) struct Protection {
    pub tls: bool,
    pub key: Option<Key>,
}

impl Demands {
    pub fn of(config: &Config) -> Demands {
        let secrets = config.cluster_secret().map(|first| [Some(first), config.cluster_secret_also()]);
        let keys = secrets.into_iter().flatten().flatten().map(Key::from_secret).collect();
        Demands { tls: config.tls_cluster(), keys }
    }

    /// Returns whether links need a handshake.
    pub fn are_any(&self) -> bool {
        self.tls || !self.keys.is_empty()
    }

    /// Returns whether a link may be used. One with more protection may not: its other end has other settings.
    pub fn are_met_by(&self, link: &Protection) -> bool {
        self.tls == link.tls && link.key.as_ref().map_or(self.keys.is_empty(), |key| self.keys.contains(key))
    }
}

/// Returns which protection the other node uses and this node lacks, if the first bytes of a link show that.
pub(super) fn lacking(first_bytes: &[u8]) -> Option<&'static str> {
    match first_bytes {
        bytes if bytes.starts_with(&noise::MARK) => Some("it uses cluster-secret, and this node does not"),
        // These are the headers of an alert and of a handshake.
        [0x15 | 0x16, 0x03, ..] => Some("it uses tls-cluster, and this node does not"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_needs_exactly_what_the_configuration_asks_for() {
        let [old, new] = [b"old", b"new"].map(|secret| Key::from_secret(secret));
        let link = |tls, key: Option<&Key>| Protection { tls, key: key.cloned() };
        let links = [
            link(false, None),
            link(true, None),
            link(false, Some(&old)),
            link(false, Some(&new)),
            link(true, Some(&new)),
        ];
        let met = |tls, keys: &[&Key]| {
            let demands = Demands { tls, keys: keys.iter().copied().cloned().collect() };
            links.each_ref().map(|link| demands.are_met_by(link))
        };
        assert_eq!(met(false, &[]), [true, false, false, false, false]);
        assert_eq!(met(true, &[]), [false, true, false, false, false]);
        assert_eq!(met(false, &[&new, &old]), [false, false, true, true, false]);
        assert_eq!(met(false, &[&new]), [false, false, false, true, false]);
        assert_eq!(met(true, &[&new]), [false, false, false, false, true]);
    }
}
