//! Notes of what happens to keys below the commands. Keyspace events need them.
//!
//! A command knows that it changed a key, but not whether the key was new, had expired, or was looked for in vain. The
//! views and the walk of active expiry know that, and they write it down here, in the order in which it happens. They
//! do so only for what somebody wants to know ([`Keyspace::want_notes`]). Otherwise a note costs one comparison, and
//! only where a key is made or missing.

use crate::keyspace::Keyspace;

/// What happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Noted {
    /// The key was made. A key that was put in the place of another counts as made, too.
    Made,
    /// A command wanted to read the key, and there is no such key.
    Missed,
    /// The key was removed because its time had come.
    Expired,
    /// Fields of the hash were removed because their time had come.
    FieldsExpired,
    /// The key was removed because no field was left, or with its index.
    Emptied,
    /// The key was removed to make room.
    Evicted,
}

impl Noted {
    const ALL: [Noted; 6] =
        [Noted::Made, Noted::Missed, Noted::Expired, Noted::FieldsExpired, Noted::Emptied, Noted::Evicted];
}

/// What happened to which key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// What happened.
    pub what: Noted,
    /// The database of the key.
    pub db: u16,
    /// The key itself.
    pub key: Vec<u8>,
}

/// The notes since they were taken last.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// One bit for each variant of [`Noted`] that is wanted.
    wanted: u8,
    list: Vec<Note>,
}

impl Keyspace {
    /// Begins to note what `wanted` accepts, and stops noting everything else.
    pub fn want_notes(&mut self, wanted: impl Fn(Noted) -> bool) {
        let wanted = Noted::ALL.into_iter().filter(|what| wanted(*what));
        self.notes.wanted = wanted.fold(0, |bits, what| bits | 1 << what as u8);
    }

    /// Returns the notes since the last call, oldest first.
    pub fn take_notes(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.notes.list)
    }

    /// Notes what happened to a key, if somebody wants to know.
    #[inline]
    pub(crate) fn note(&mut self, what: Noted, db: u16, key: &[u8]) {
        if self.notes.wanted & 1 << what as u8 != 0 {
            self.notes.add(what, db, key);
        }
    }
}

impl Notes {
    #[cold]
    fn add(&mut self, what: Noted, db: u16, key: &[u8]) {
        self.list.push(Note { what, db, key: key.to_vec() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Access, ExpiryChange, Form, NewValue, Setup, View};
    use datatypes::hash::{Hash, Limits, SetExpiry};

    fn taken(keys: &mut Keyspace) -> Vec<(Noted, u16, String)> {
        let notes = keys.take_notes().into_iter();
        notes.map(|note| (note.what, note.db, String::from_utf8(note.key).expect("a word"))).collect()
    }

    /// Sets a string that expires at 10, and a hash whose fields expire at 10 and at 20.
    fn fill(keys: &mut Keyspace) {
        let limits = Limits { listpack_entries: 8, listpack_value: 64, hash_seed: 3 };
        let mut view = View::new(keys, 1, 0, Access::default());
        let (text, hash) = (view.locate(b"text"), view.locate(b"hash"));
        view.set(&text, NewValue::Copy(b"v", Form::Auto), ExpiryChange::At(10));
        let mut edit = view.edit::<Hash>(&hash).expect("there is no such key");
        for at_ms in [10, 20] {
            edit.set(at_ms.to_string().as_bytes(), b"v", SetExpiry::At(at_ms), 0, &limits);
        }
    }

    fn expire(keys: &mut Keyspace, now_ms: u64) {
        while !keys.active_expire(now_ms, 1_000, |_| true, |_, _, _| ()).done {}
    }

    #[test]
    fn what_no_command_does_is_noted_in_its_order() {
        let mut keys = Keyspace::new(Setup { core: 0, cores: 1, databases: 2, hash_seed: 9 });
        keys.want_notes(|_| true);
        fill(&mut keys);
        let note = |what, key: &str| (what, 1, key.to_string());
        assert_eq!(taken(&mut keys), [note(Noted::Made, "text"), note(Noted::Made, "hash")]);
        expire(&mut keys, 15);
        let mut gone = taken(&mut keys);
        gone.sort_by_key(|(what, ..)| *what as u8);
        assert_eq!(gone, [note(Noted::Expired, "text"), note(Noted::FieldsExpired, "hash")]);
        expire(&mut keys, 25);
        assert_eq!(taken(&mut keys), [note(Noted::FieldsExpired, "hash"), note(Noted::Emptied, "hash")]);
        let mut view = View::new(&mut keys, 1, 25, Access::default());
        let key = view.locate(b"text");
        assert!(!view.exists(&key) && view.find(&key).is_none() && !view.exists_unnoted(&key));
        assert_eq!(taken(&mut keys), [note(Noted::Missed, "text"), note(Noted::Missed, "text")]);
    }

    #[test]
    fn only_what_is_wanted_is_noted() {
        let mut keys = Keyspace::new(Setup { core: 0, cores: 1, databases: 2, hash_seed: 9 });
        fill(&mut keys);
        assert_eq!(taken(&mut keys), []);
        keys.want_notes(|what| what == Noted::Expired);
        expire(&mut keys, 25);
        assert_eq!(taken(&mut keys), [(Noted::Expired, 1, "text".to_string())]);
    }
}
