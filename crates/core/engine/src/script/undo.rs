//! What a script has changed, to be undone if it must begin again.
//!
//! ```text
//!     the changes of one key:   patch, patch, .. , a copy of the whole key      undone from right to left
//! ```
//!
//! Of a large collection, a change keeps a [`Patch`] if its command allows that. Any other change keeps a copy, which serves for
//! all later ones, too. This is done only where a script may have to begin again. Clients that watch such a key
//! hear of its changes when the script has ended.

use super::reaching::{MOST, Why};
use commands::patch::{Call, Patch};
use commands::table::Trait;
use commands::{Command, TypeLimits};
use keyspace::{Key, Keyspace, OwnedRecord};
use std::collections::BTreeMap;

/// Values up to this size may always be copied. Larger ones count against an allowance (`reaching.rs`).
const SMALL: usize = 64 << 10;

/// What a key was in one database.
#[derive(Default)]
struct Earlier {
    db: u16,
    patches: Vec<Patch>,
    /// The bytes of the patches.
    patched: usize,
    /// The key after the commands of the patches, or that there was none.
    copy: Option<Option<OwnedRecord>>,
}

/// The keys that a script has changed, as they were before.
pub struct Undo {
    /// By key. A script may change very many keys.
    keys: BTreeMap<Vec<u8>, Vec<Earlier>>,
    /// Bytes of large values that may be copied, and that are.
    allowance: usize,
    copied: usize,
    /// Bytes of all patches.
    patched: usize,
}

impl Undo {
    /// Returns an empty record, which may copy so many bytes of large values.
    pub fn new(allowance: usize) -> Undo {
        Undo { keys: BTreeMap::new(), allowance, copied: 0, patched: 0 }
    }

    /// Returns how many keys have recorded changes.
    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Lets no further large value be copied.
    pub fn end_allowance(&mut self) {
        self.allowance = 0;
    }

    /// Returns how many bytes of large values were copied.
    pub fn copied(&self) -> usize {
        self.copied
    }

    /// Keeps what a command may change. Fails if the script needs all keys of the node instead.
    pub fn keep(
        &mut self,
        keyspace: &mut Keyspace,
        db: u16,
        row: &Command,
        call: &Call<'_>,
    ) -> Result<(), Why> {
        let args = call.args;
        if row.has(Trait::ReachesOtherDatabases) {
            return Err(Why::OtherKeys);
        }
        let mut fits = true;
        let _ = row.for_each_key(args, |at| {
            let key = Key { bytes: args.get(at), place: keyspace.locate(args.get(at)) };
            if !self.keys.contains_key(key.bytes) {
                self.keys.insert(key.bytes.to_vec(), Vec::new());
            }
            let of_key = self.keys.get_mut(key.bytes).expect("it was just put there");
            let position = of_key.iter().position(|earlier| earlier.db == db).unwrap_or_else(|| {
                keyspace.defer_watchers(db, &key);
                of_key.push(Earlier { db, ..Earlier::default() });
                of_key.len() - 1
            });
            let earlier = &mut of_key[position];
            if earlier.copy.is_some() || !fits {
                return;
            }
            let entry = keyspace.find(db, key.place, key.bytes);
            let size = entry.map_or(0, |entry| entry.uncompressed_memory());
            // Patches that have outgrown their value are followed by a copy, which ends their growth.
            let changes = row.changes.filter(|_| earlier.patched < size && self.patched < MOST);
            match changes.zip(entry).and_then(|(changes, entry)| Patch::before(changes, call, at, entry)) {
                Some(patch) => {
                    let bytes = patch.memory();
                    (earlier.patched, self.patched) = (earlier.patched + bytes, self.patched + bytes);
                    earlier.patches.push(patch);
                }
                None if size > SMALL && self.copied + size > self.allowance => fits = false,
                None => {
                    self.copied += if size > SMALL { size } else { 0 };
                    earlier.copy = Some(entry.map(|entry| entry.to_owned_record()));
                }
            }
        });
        fits.then_some(()).ok_or(Why::LargeValues)
    }

    /// Gives all keys back what they had.
    pub fn undo(self, keyspace: &mut Keyspace, limits: &TypeLimits) {
        for (key, of_key) in self.keys {
            let key = Key { place: keyspace.locate(&key), bytes: &key };
            for Earlier { db, patches, copy, .. } in of_key {
                match copy {
                    Some(Some(record)) => drop(keyspace.put(db, key.place, key.bytes, record)),
                    Some(None) => drop(keyspace.remove(db, key.place, key.bytes)),
                    None => {}
                }
                patches.into_iter().rev().for_each(|patch| patch.apply(keyspace, db, &key, limits));
            }
        }
        keyspace.settle_watchers(true);
    }

    /// Lets the changes last. Returns how many bytes of large values were copied.
    pub fn commit(self, keyspace: &mut Keyspace) -> usize {
        keyspace.settle_watchers(false);
        self.copied
    }
}
