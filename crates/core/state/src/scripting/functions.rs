//! The libraries of functions, for all cores and for replicas.
//!
//! Here a library is its code and its name. A core compiles them when it first needs them after a change, of which
//! [`Functions::version`] tells.
//!
//! With `config-cluster`, the [`Changes`] of clients are kept until the control plane takes them for the ledger. Their replies wait
//! until the ledger is stored: otherwise it would undo them after a crash.

use crate::clients::change_gate::ChangeGate;
use crate::error::CommandError;
use crate::flags::Flags;
use acl::UserId;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A library of functions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Library {
    /// The name that its first line declares.
    pub name: Arc<str>,
    /// Its code. Each FUNCTION LOAD makes a new allocation, by whose address a core knows which libraries it has run.
    pub code: Arc<[u8]>,
    /// How many functions it has.
    pub functions: usize,
    /// The name of each function, and what it declares, as the flags of a command.
    pub declared: Arc<[(String, Flags)]>,
}

impl Library {
    /// Returns what the function with this name declares, if this library has it.
    pub fn declared_by(&self, name: &[u8]) -> Option<Flags> {
        let mut functions = self.declared.iter();
        functions.find(|(other, _)| other.as_bytes().eq_ignore_ascii_case(name)).map(|(_, flags)| *flags)
    }
}

/// The libraries of a node, sorted by name.
pub type Libraries = Arc<[Library]>;

/// With `config-cluster`, a library has so many bytes at most. The bus carries it in one message.
pub const MOST_SHARED_BYTES: usize = 8 << 20;

/// What clients have done to the libraries.
#[derive(Debug, Default)]
pub struct Changes {
    /// Whether all libraries were deleted first, also those that only other nodes have.
    pub flushes: bool,
    /// The last code of each library that was named, or `None` if it is deleted.
    pub codes: BTreeMap<Arc<str>, Option<Arc<[u8]>>>,
    /// The version of the libraries that has all of this.
    pub version: u64,
}

/// What a client's command is about, whether it changes that here or not.
#[derive(Debug, Default)]
pub struct Named {
    /// Whether it deletes all libraries first.
    pub flushes: bool,
    /// The libraries that it loads or deletes.
    pub names: Vec<Arc<str>>,
}

/// A client's change that is meant for the ledger.
#[derive(Clone, Copy, Debug)]
pub struct Shared<'a> {
    /// What it is about.
    pub named: &'a Named,
    /// The client's user.
    pub user: UserId,
    /// Says whether that user may make the change.
    pub gate: &'a ChangeGate,
}

/// Keeps the libraries of a node.
#[derive(Debug, Default)]
pub struct Functions {
    libraries: Mutex<(Libraries, Changes)>,
    version: AtomicU64,
}

impl Functions {
    /// Returns the libraries, and their version.
    pub fn all(&self) -> (Libraries, u64) {
        let kept = self.lock();
        (Arc::clone(&kept.0), self.version())
    }

    /// Returns the changes of clients since the last call, and the libraries of the same moment.
    pub fn take_changes(&self) -> (Changes, Libraries) {
        let mut kept = self.lock();
        (Changes { version: self.version(), ..std::mem::take(&mut kept.1) }, Arc::clone(&kept.0))
    }

    fn lock(&self) -> MutexGuard<'_, (Libraries, Changes)> {
        // Nobody panics while holding this lock.
        self.libraries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns what the function with this name declares, if there is such a function.
    pub fn declared_by(&self, name: &[u8]) -> Option<Flags> {
        self.all().0.iter().find_map(|library| library.declared_by(name))
    }

    /// Changes with every change of the libraries.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Puts other libraries in the place of all, unless somebody has changed them since `version`. Returns whether it did.
    ///
    /// A `shared` change is kept for [`Functions::take_changes`], and fails if the gate is closed. The gate is asked under the lock,
    /// so whoever closes it and then takes the changes has all that have passed it.
    pub fn replace(
        &self,
        version: u64,
        mut libraries: Vec<Library>,
        shared: Option<Shared<'_>>,
    ) -> Result<bool, CommandError> {
        libraries.sort_by(|a, b| a.name.cmp(&b.name));
        let (old, changes) = &mut *self.lock();
        if self.version() != version {
            return Ok(false);
        }
        if let Some(Shared { named: Named { flushes, names }, user, gate }) = shared {
            gate.check(user)?;
            if *flushes {
                changes.flushes = true;
                changes.codes.values_mut().for_each(|code| *code = None);
                changes.codes.extend(old.iter().map(|library| (Arc::clone(&library.name), None)));
            }
            let code = |name| libraries.iter().find(|it| it.name == name).map(|it| Arc::clone(&it.code));
            changes.codes.extend(names.iter().map(|name| (Arc::clone(name), code(Arc::clone(name)))));
        }
        *old = libraries.into();
        self.version.fetch_add(1, Ordering::Release);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use acl::lockdown::Verdict;

    #[test]
    fn a_change_that_came_too_late_is_not_made() {
        let library = |name: &str| Library {
            name: name.into(),
            code: Arc::from(&b"code"[..]),
            functions: 1,
            declared: Arc::new([]),
        };
        let functions = Functions::default();
        let version = functions.version();
        assert_eq!(functions.replace(version, vec![library("b"), library("a")], None), Ok(true));
        assert_eq!(functions.replace(version, Vec::new(), None), Ok(false));
        let (all, version) = functions.all();
        assert_eq!(all.iter().map(|library| &*library.name).collect::<Vec<_>>(), ["a", "b"]);
        let (named, gate) = (Named { flushes: true, names: vec!["c".into()] }, ChangeGate::default());
        let shared = Some(Shared { named: &named, user: UserId::DEFAULT, gate: &gate });
        gate.set(Verdict::Wait, false);
        assert_eq!(
            functions.replace(version, vec![library("c")], shared),
            Err(CommandError::cluster_not_heard())
        );
        assert!(functions.take_changes().0.codes.is_empty());
        gate.set(Verdict::Take, false);
        assert_eq!(functions.replace(version, vec![library("c")], shared), Ok(true));
        let (changes, now) = functions.take_changes();
        let codes: Vec<(&str, bool)> =
            changes.codes.iter().map(|(name, code)| (&**name, code.is_some())).collect();
        assert_eq!(codes, [("a", false), ("b", false), ("c", true)]);
        assert!(changes.flushes && changes.version > version && now.len() == 1);
        assert!(functions.take_changes().0.codes.is_empty());
    }
}
