//! Finds the server programs, and asks them for their version.
//!
//! The subject is the server under test. If `RINGSLOT_BIN` names a `redis-server` as the subject, Redis is compared with itself,
//! which tests the suites.
//!
//! The reference is Redis 7.0, and the [peers](crate::peers) are newer servers. `make test-all` installs them in the folder
//! `RINGSLOT_PEERS`, which is `target/peers` by default. `RINGSLOT_REFERENCE` names another reference. The PATH never does,
//! because replies differ by version.

use std::env;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{needs, subject};

/// The kind of a server. Each kind has other directives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Ringslot.
    Ringslot,
    /// Redis or Valkey.
    Redis,
}

/// A server program.
#[derive(Clone, Debug)]
pub struct Program {
    /// The path of the program.
    pub path: PathBuf,
    /// The kind of the server.
    pub kind: Kind,
    /// The version of Redis as which the server answers, by `-v`: (7, 2) for 7.2.4.
    pub version: (u32, u32),
    /// The last part of that version: 4 for 7.2.4.
    pub patch: u32,
    /// Whether this is the server under test, and no peer, earlier release or program that is measured.
    pub is_subject: bool,
}

/// A release of Redis: (7, 2, 4).
pub type Release = (u32, u32, u32);

impl Program {
    /// Returns the server under test. If it is missing, panics and says what to do.
    pub fn subject() -> Program {
        let path = existing(subject::path(), "it is named as the server under test");
        crate::containers::follow_the_run();
        Program { is_subject: true, ..Program::at(&path) }
    }

    /// Returns the reference. If it is missing, panics and says what to do.
    pub fn reference() -> Program {
        Program::at(&reference_path())
    }

    /// Returns the peer that is installed under this name. If it is missing, panics and says what to do.
    pub fn peer(name: &str) -> Program {
        Program::at(&peer_path(name))
    }

    /// Returns whether the program is Valkey 9 or later. Redis has no such version.
    pub fn is_valkey(&self) -> bool {
        self.version.0 >= 9
    }

    /// Returns whether both servers answer as the same version of Redis, so that all bytes should be equal.
    pub fn same_version(&self, other: &Program) -> bool {
        self.version == other.version
    }

    /// Returns the release of Redis as which the server answers.
    pub fn release(&self) -> Release {
        (self.version.0, self.version.1, self.patch)
    }

    /// Returns the server at this path. Panics if it tells no version.
    pub fn at(path: &Path) -> Program {
        let output =
            Command::new(path).arg("-v").output().unwrap_or_else(|e| panic!("{} -v: {e}", path.display()));
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let (major, minor, patch) =
            version_in(&text).unwrap_or_else(|| panic!("{} -v tells no v=x.y.z: {text:?}", path.display()));
        let kind = if text.contains("ringslot=") { Kind::Ringslot } else { Kind::Redis };
        Program { path: path.into(), kind, version: (major, minor), patch, is_subject: false }
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (v={}.{}.{})", self.path.display(), self.version.0, self.version.1, self.patch)
    }
}

/// Finds `v=7.2.4` in the output of `-v`.
fn version_in(text: &str) -> Option<Release> {
    let version = text.split_whitespace().find_map(|word| word.strip_prefix("v="))?;
    let mut parts = version.split('.');
    let mut part = || parts.next()?.parse().ok();
    Some((part()?, part()?, part()?))
}

/// Returns the path of the reference.
pub(crate) fn reference_path() -> PathBuf {
    needs::beyond_the_build("Redis");
    match env::var_os("RINGSLOT_REFERENCE") {
        Some(path) => existing(PathBuf::from(path), "RINGSLOT_REFERENCE names it"),
        None => peer_path("reference"),
    }
}

fn peer_path(name: &str) -> PathBuf {
    // Valkey has this name, too.
    installed_program(name, "redis-server")
}

/// Returns the path of a program in the package that the Makefile installs under `name`.
pub(crate) fn installed_program(name: &str, program: &str) -> PathBuf {
    needs::beyond_the_build(name);
    let default = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/peers");
    let folder = env::var_os("RINGSLOT_PEERS").map_or_else(default, PathBuf::from);
    let path = folder.join(name).join("bin").join(program);
    existing(path, "this test needs it: run `make test-all`, which installs it")
}

fn existing(path: PathBuf, why: &str) -> PathBuf {
    assert!(path.is_file(), "{} is no file, but {why}", path.display());
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_version_of_both_kinds() {
        assert_eq!(version_in("Redis server v=7.0.15 sha=00000000:0 bits=64"), Some((7, 0, 15)));
        assert_eq!(version_in("Ringslot server v=7.2.4 ringslot=0.1.0 bits=64"), Some((7, 2, 4)));
        assert_eq!(version_in("bash: no such file"), None);
    }
}
