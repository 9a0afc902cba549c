//! Decides what goes between the libraries of a node and the ledger of `config-cluster`.
//!
//! 1. Only the commands of clients make entries. Files, a primary's stream and migrations do not, so old code never spreads.
//! 2. The ledger wins against all of these: a primary changes each library that differs from its entry. It does so by commands, which
//!    its AOF and its replicas get. A replica takes libraries from its stream only.
//! 3. Such commands may overwrite a change that a client makes meanwhile. So the client's reply waits until they have ended, and
//!    until the next ones have put its change back.
//! 4. Of two libraries with one function, the later one holds, and the other one is left out.
//! 5. A replica's stream may be ahead of its ledger. So after a promotion, the entries that it had change nothing until the other nodes
//!    agree with the ledger, or [`DOUBT_S`] have passed.

use ledger::{Entry, Ledger};
use resp::OwnedBatch;
use state::scripting::functions::{Changes, Library};
use std::sync::Arc;

/// The kind of the entries of libraries. Their only word is the code.
pub const LIBRARY: &str = "library";
/// Rule 5.
const DOUBT_S: u32 = 30;

#[derive(Debug, Default)]
pub struct Libraries {
    /// The digest of the ledger and its entries, while commands for them run.
    running: Option<(u128, Vec<Arc<Entry>>)>,
    /// The digest of the ledger, and its entries that were left out (rule 4).
    left_out: (u128, Vec<Arc<Entry>>),
    /// Whether the last commands have failed, and the next ones wait.
    rests: bool,
    /// The entries that may be outdated, and for how many more seconds (rule 5).
    doubted: (Vec<Arc<Entry>>, u32),
    /// The last version of the libraries that was looked at. Replies wait for one also if their command has changed nothing.
    seen: u64,
    /// The version up to which replies may leave.
    released: u64,
}

fn code_of(entry: &Entry) -> Option<&[u8]> {
    entry.words()?.first().map(Vec::as_slice)
}

fn code_in<'a>(libraries: &'a [Library], entry: &Entry) -> Option<&'a [u8]> {
    let at = libraries.binary_search_by(|library| library.name.as_bytes().cmp(entry.name())).ok()?;
    Some(&libraries[at].code)
}

impl Libraries {
    /// Returns the entries for changes of clients. Their replies wait for [`Libraries::take_released`].
    pub fn entries_of(&mut self, changes: &Changes, ledger: &Ledger, now_ms: u64) -> Vec<Arc<Entry>> {
        self.seen = changes.version;
        if !changes.flushes && changes.codes.is_empty() {
            return Vec::new();
        }
        let stamp = ledger.next_stamp(now_ms);
        let is_named =
            |entry: &Entry| std::str::from_utf8(entry.name()).is_ok_and(|it| changes.codes.contains_key(it));
        let flushed =
            ledger.of_kind(LIBRARY).filter(|it| changes.flushes && it.words().is_some() && !is_named(it));
        let named = changes.codes.iter().map(|(name, code)| (name.as_bytes(), code.as_ref()));
        let entry = |(name, code): (&[u8], Option<&Arc<[u8]>>)| {
            Entry::new(LIBRARY, stamp, name, code.map(|it| vec![it.to_vec()]))
        };
        flushed.map(|it| (it.name(), None)).chain(named).map(entry).collect()
    }

    /// Notes that the node is a replica with this ledger.
    pub fn doubt(&mut self, ledger: &Ledger) {
        self.doubted = (ledger.of_kind(LIBRARY).cloned().collect(), DOUBT_S);
    }

    /// Notes that the other nodes have the same ledger.
    pub fn trust(&mut self) {
        self.doubted.0.clear();
    }

    /// Returns the commands that make the `present` libraries what the ledger says, if there are any and they may run now.
    pub fn commands(&mut self, ledger: &Ledger, present: &[Library]) -> Option<OwnedBatch> {
        if self.running.is_some() || self.rests {
            return None;
        }
        let is_left_out =
            |entry: &Arc<Entry>| self.left_out.0 == ledger.digest() && self.left_out.1.contains(entry);
        let differs = |entry: &&Arc<Entry>| match code_in(present, entry) {
            None => entry.words().is_some() && !is_left_out(entry),
            code => code != code_of(entry),
        };
        let trusted = || ledger.of_kind(LIBRARY).filter(|entry| !self.doubted.0.contains(entry));
        let first = trusted().filter(differs).map(|entry| entry.rank()).min()?;
        // Later libraries are loaded again, in case an earlier one has taken their functions.
        let is_due = |entry: &&Arc<Entry>| differs(entry) || entry.rank() > first && entry.words().is_some();
        let mut entries: Vec<Arc<Entry>> = trusted().filter(is_due).cloned().collect();
        entries.sort_by_key(|entry| entry.rank());
        let mut commands = OwnedBatch::new();
        for entry in &entries {
            let command = match code_of(entry) {
                Some(code) => OwnedBatch::of(&[&b"FUNCTION"[..], b"LOAD", b"REPLACE", code]),
                None => OwnedBatch::of(&[&b"FUNCTION"[..], b"DELETE", entry.name()]),
            };
            commands.push(command.args(0));
        }
        self.running = Some((ledger.digest(), entries));
        Some(commands)
    }

    /// Notes that the commands have ended, and left these libraries.
    pub fn note_end(&mut self, has_failed: bool, present: &[Library]) {
        self.rests = has_failed;
        if let Some((digest, mut entries)) = self.running.take().filter(|_| !has_failed) {
            entries.retain(|entry| entry.words().is_some() && code_in(present, entry).is_none());
            entries.iter().for_each(|entry| {
                tracing::warn!("The {entry:?} is left out: a later one has one of its functions")
            });
            if self.left_out.0 != digest {
                self.left_out = (digest, Vec::new());
            }
            self.left_out.1.append(&mut entries);
        }
    }

    /// A second has passed: commands that have failed may run again.
    pub fn handle_tick(&mut self) {
        self.rests = false;
        self.doubted.1 = self.doubted.1.saturating_sub(1);
        if self.doubted.1 == 0 {
            self.trust();
        }
    }

    /// Returns the version of the libraries up to which replies may leave once the ledger is stored, if that has risen (rule 3).
    pub fn take_released(&mut self) -> Option<u64> {
        (self.seen > self.released && self.running.is_none()).then(|| {
            self.released = self.seen;
            self.seen
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Book;

    fn ledger(entries: &[(&str, Option<&str>)]) -> Ledger {
        let mut ledger = Ledger::new(Book::Settings);
        for (stamp, (name, code)) in (1..).zip(entries) {
            ledger.put(&[Entry::new(LIBRARY, stamp, name.as_bytes(), code.map(|code| vec![code.into()]))]);
        }
        ledger
    }

    fn present(libraries: &[(&str, &str)]) -> Vec<Library> {
        let library = |(name, code): &(&str, &str)| Library {
            name: (*name).into(),
            code: code.as_bytes().into(),
            functions: 1,
            declared: Arc::new([]),
        };
        libraries.iter().map(library).collect()
    }

    fn words(commands: Option<OwnedBatch>) -> Vec<String> {
        let commands = commands.unwrap_or_default();
        let last = |at| commands.args(at).iter().last().map(|word| word.escape_ascii().to_string());
        (0..commands.len()).filter_map(last).collect()
    }

    #[test]
    fn only_libraries_that_the_ledger_names_are_changed() {
        let ledger = ledger(&[("a", Some("a1")), ("b", Some("b2")), ("c", None), ("d", None)]);
        let mut libraries = Libraries::default();
        let old = present(&[("a", "a1"), ("b", "b1"), ("c", "c1"), ("own", "o1")]);
        assert_eq!(words(libraries.commands(&ledger, &old)), ["b2", "c"]);
        assert!(libraries.commands(&ledger, &old).is_none(), "they still run");
        libraries.note_end(true, &old);
        assert!(libraries.commands(&ledger, &old).is_none(), "they have just failed");
        libraries.handle_tick();
        assert_eq!(words(libraries.commands(&ledger, &old)), ["b2", "c"]);
    }

    #[test]
    fn a_promoted_replica_keeps_the_code_of_its_stream_while_its_ledger_may_be_old() {
        let (old, mut libraries) = (ledger(&[("a", Some("a1"))]), Libraries::default());
        let streamed = present(&[("a", "a2")]);
        libraries.doubt(&old);
        for _ in 0..DOUBT_S {
            assert!(libraries.commands(&old, &streamed).is_none());
            libraries.handle_tick();
        }
        assert_eq!(words(libraries.commands(&old, &streamed)), ["a1"]);
        libraries.note_end(false, &streamed);
        libraries.doubt(&old);
        let later = ledger(&[("a", Some("a1")), ("a", Some("a3"))]);
        assert_eq!(words(libraries.commands(&later, &streamed)), ["a3"]);
    }

    #[test]
    fn libraries_with_the_same_function_do_not_replace_each_other_for_ever() {
        let (ledger, mut libraries) = (ledger(&[("z", Some("z1")), ("a", Some("a1"))]), Libraries::default());
        let later = present(&[("a", "a1")]);
        assert_eq!(words(libraries.commands(&ledger, &later)), ["z1", "a1"]);
        libraries.note_end(false, &later);
        assert!(libraries.commands(&ledger, &later).is_none());
    }

    #[test]
    fn a_flush_deletes_the_libraries_of_other_nodes_and_waits_for_running_commands() {
        let (ledger, mut libraries) =
            (ledger(&[("a", Some("a1")), ("b", Some("b1")), ("c", None)]), Libraries::default());
        assert_eq!(words(libraries.commands(&ledger, &[])), ["a1", "b1"]);
        let changes =
            Changes { flushes: true, codes: [("b".into(), Some(b"b2"[..].into()))].into(), version: 7 };
        let entries = libraries.entries_of(&changes, &ledger, 0);
        let made: Vec<_> = entries.iter().map(|it| (it.name(), code_of(it), it.stamp())).collect();
        assert_eq!(made, [(&b"a"[..], None, 4), (b"b", Some(&b"b2"[..]), 4)]);
        assert_eq!(libraries.take_released(), None);
        libraries.note_end(false, &present(&[("a", "a1"), ("b", "b1")]));
        assert_eq!([libraries.take_released(), libraries.take_released()], [Some(7), None]);
    }
}
