//! `announce-server`: the server and the version that clients are told.

use std::fmt;

/// A version of three numbers, such as 9.1.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version(pub [u8; 3]);

/// The server as which a node introduces itself in INFO, HELLO and scripts. Its commands and formats do not depend on that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Announcement {
    /// Redis 8.8.0, the newest version whose commands the node has.
    #[default]
    Default,
    /// This version of Redis.
    Redis(Version),
    /// This version of Valkey.
    Valkey(Version),
}

impl Version {
    /// The version of Redis from which Valkey descends. Every release of Valkey tells it as its `redis_version`.
    pub const FORK: Version = Version([7, 2, 4]);

    fn parse(text: &[u8]) -> Option<Version> {
        let number = |part: &[u8]| std::str::from_utf8(part).ok()?.parse().ok();
        let numbers: Option<Vec<u8>> = text.split(|&byte| byte == b'.').map(number).collect();
        numbers?.try_into().ok().map(Version)
    }
}

impl Announcement {
    /// Reads the arguments of the directive. Returns `None` if they are wrong.
    pub(crate) fn parse(args: &[&[u8]]) -> Option<Announcement> {
        match args {
            [name] if name.eq_ignore_ascii_case(b"default") => Some(Announcement::Default),
            [name, version] if name.eq_ignore_ascii_case(b"redis") => {
                Version::parse(version).map(Announcement::Redis)
            }
            [name, version] if name.eq_ignore_ascii_case(b"valkey") => {
                Version::parse(version).map(Announcement::Valkey)
            }
            _ => None,
        }
    }

    /// Returns the name of the server, as HELLO tells it.
    pub fn name(self) -> &'static str {
        match self {
            Announcement::Default | Announcement::Redis(_) => "redis",
            Announcement::Valkey(_) => "valkey",
        }
    }

    /// Returns the version that was chosen, if one was.
    pub fn version(self) -> Option<Version> {
        match self {
            Announcement::Default => None,
            Announcement::Redis(version) | Announcement::Valkey(version) => Some(version),
        }
    }

    /// Returns the version of Redis that is told.
    pub fn redis_version(self) -> Version {
        match self {
            Announcement::Redis(version) => version,
            Announcement::Default => Version([8, 8, 0]),
            Announcement::Valkey(_) => Version::FORK,
        }
    }

    /// Returns the version of Valkey, if the node announces that server.
    pub fn valkey_version(self) -> Option<Version> {
        self.version().filter(|_| matches!(self, Announcement::Valkey(_)))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}

impl fmt::Display for Announcement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.version() {
            Some(version) => write!(f, "{} {version}", self.name()),
            None => f.write_str("default"),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Config, Id, SetContext};

    #[test]
    fn a_server_needs_a_version_of_three_numbers() {
        let mut config = Config::default();
        let mut set = |value: &str| {
            config.set(&[("announce-server", value)], SetContext::default()).ok()?;
            String::from_utf8(config.show(Id::AnnounceServer)).ok()
        };
        for value in ["Valkey 9.1.0", "redis 8.8.255", "default"] {
            assert_eq!(set(value), Some(value.to_lowercase()));
        }
        for value in [
            "",
            "redis",
            "redis 8.8",
            "redis 8.8.0.1",
            "redis 8.8.256",
            "redis 8..0",
            "default 7.2.4",
            "x 1.0.0",
        ] {
            assert_eq!(set(value), None, "{value}");
        }
    }
}
