//! Finds the server programs, and asks them for their version.
//!
//! The subject is the server under test. `RINGSLOT_BIN` sets its path. By default the subject is `ringslot` in the
//! target directory of this test, of the test's own profile if it is there. If `RINGSLOT_BIN` is a `redis-server`, Redis is
//! compared with itself, which tests the suites. `RINGSLOT_REFERENCE` sets the path of the reference. By default that is the
//! distribution's `redis-server`.
//!
//! The [peers](crate::peers) are newer servers. `RINGSLOT_PEERS` sets the folder in which `make test-peers` has installed
//! them. By default that is `target/peers`.

use std::env;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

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
}

/// A release of Redis: (7, 2, 4).
pub type Release = (u32, u32, u32);

impl Program {
    /// Returns the server under test. If it is missing, panics and says what to do.
    pub fn subject() -> Program {
        crate::containers::follow_the_run();
        Program::at(&subject_path())
    }

    /// Returns the reference. If it is missing, panics and says what to do.
    pub fn reference() -> Program {
        Program::at(&reference_path())
    }

    /// Returns the peer that is installed under this name. If it is missing, panics and says what to do.
    pub fn peer(name: &str) -> Program {
        let default = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/peers");
        let folder = env::var_os("RINGSLOT_PEERS").map_or_else(default, PathBuf::from);
        // Valkey has this name, too.
        let path = folder.join(name).join("bin/redis-server");
        Program::at(&existing(path, "this test needs that peer: run `make test-peers`, which installs it"))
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
        Program { path: path.into(), kind, version: (major, minor), patch }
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

fn subject_path() -> PathBuf {
    if let Some(path) = env::var_os("RINGSLOT_BIN") {
        return existing(PathBuf::from(path), "RINGSLOT_BIN names it");
    }
    // This test is target/<profile>/deps/<test> or target/<profile>/<program>.
    let own = env::current_exe().expect("a running program has a path");
    let mut profile = own.parent().expect("a file is in a directory");
    if profile.ends_with("deps") {
        profile = profile.parent().expect("deps is in a profile's directory");
    }
    let target = profile.parent().expect("a profile is in the target directory");
    let candidates =
        [profile.join("ringslot"), target.join("fast/ringslot"), target.join("release/ringslot")];
    match candidates.iter().find(|path| path.is_file()) {
        Some(path) => path.clone(),
        None => panic!(
            "no ringslot binary at {}: run `make test`, which builds it first, or `cargo build`, or set RINGSLOT_BIN",
            candidates.map(|c| c.display().to_string()).join(", ")
        ),
    }
}

fn reference_path() -> PathBuf {
    match env::var_os("RINGSLOT_REFERENCE") {
        Some(path) => existing(PathBuf::from(path), "RINGSLOT_REFERENCE names it"),
        None => installed("redis-server", "redis-server"),
    }
}

/// Returns the path of an installed program. If it is missing, panics and names its package.
pub fn installed(name: &str, package: &str) -> PathBuf {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).map(|dir| dir.join(name)).find(|file| file.is_file()).unwrap_or_else(|| {
        panic!("{name} is not installed: run `make test`, which installs it, or `apt-get install {package}`")
    })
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
