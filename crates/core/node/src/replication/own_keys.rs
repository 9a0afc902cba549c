//! Keys with an expiry that clients wrote to a replica (`replica-read-only no`). The primary does not know them, so
//! it never says that they are gone: the replica removes them itself.
//!
//! A key is noted at its home core, with the time at which it will have expired. If it expires later by then, because
//! it was written again, it is noted anew.

use crate::message::{Message, OwnKey};
use crate::outbox::Outbox;
use crate::waits::locks::Locks;
use commands::Command;
use commands::Queued;
use commands::table::Trait;
use engine::{Engine, Found};
use keyspace::{Access, Expired, View};
use resp::Args;
use slot::Homes;
use std::collections::BTreeSet;

/// Keys that a tick looks at, at most.
const LOOKED_AT: usize = 2_000;

/// The noted keys of one core, the next to expire first.
#[derive(Debug, Default)]
pub(crate) struct OwnKeys(BTreeSet<OwnKey>);

impl OwnKeys {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes a key of this core.
    pub fn insert(&mut self, key: OwnKey) {
        self.0.insert(key);
    }

    /// Forgets all keys, because the node has become a primary.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// A client has written to a replica: notes which of its command's keys will expire.
    #[cold]
    pub fn note(
        &mut self,
        db: u16,
        found: &Found,
        args: Args<'_>,
        engine: &mut Engine,
        homes: &Homes,
        outbox: &mut Outbox,
    ) {
        let Some((_, row)) = found.row else { return };
        match engine.take_last_transaction().filter(|_| row.has(Trait::EndsTransaction)) {
            Some(transaction) => {
                transaction.for_each(db, |db, row, args| self.note_keys(db, row, args, engine, homes, outbox))
            }
            None => self.note_keys(db, row, args, engine, homes, outbox),
        }
    }

    fn note_keys(
        &mut self,
        db: u16,
        row: &Command,
        args: Args<'_>,
        engine: &Engine,
        homes: &Homes,
        outbox: &mut Outbox,
    ) {
        if !row.is_write() {
            return;
        }
        let databases = match row.has(Trait::ReachesOtherDatabases) {
            true => 0..engine.keyspace.setup().databases,
            false => db..db + 1,
        };
        let mut noted = Vec::new();
        // The command has run, so its keys can be found.
        let _ = row.for_each_key(args, |at| {
            let (key, place) = (args.get(at), engine.keyspace.locate(args.get(at)));
            for db in databases.clone() {
                let expiry = engine.keyspace.find(db, place, key).and_then(|entry| entry.expiry());
                noted.extend(expiry.map(|expiry| (place.slot, OwnKey { expiry, db, key: key.to_vec() })));
            }
        });
        for (slot, key) in noted {
            match homes.of(slot) {
                home if home == outbox.core() => self.insert(key),
                home => outbox.send(home, Message::OwnKey(Box::new(key))),
            }
        }
    }

    /// Removes keys whose time has come.
    pub fn expire(&mut self, locks: &Locks, engine: &mut Engine, homes: &Homes, outbox: &mut Outbox) {
        let now_ms = engine.now().unix_ms();
        let access = Access { expired: Expired::Remove, ..engine.settings().access };
        let mut later = Vec::new();
        for _ in 0..LOOKED_AT {
            let Some(own) = self.0.pop_first() else { break };
            if own.expiry >= now_ms {
                later.push(own);
                break;
            }
            let slot = slot::slot_of(&own.key);
            if homes.of(slot) != outbox.core() {
                // The key's slice has moved since the key was noted.
                outbox.send(homes.of(slot), Message::OwnKey(Box::new(own)));
                continue;
            }
            if locks.is_held(slot) {
                later.push(own);
                continue;
            }
            let mut keys = View::new(&mut engine.keyspace, own.db, now_ms, access);
            let key = keys.locate(&own.key);
            match keys.peek(&key).map(|entry| entry.expiry()) {
                Some(expiry) => later.extend(expiry.map(|expiry| OwnKey { expiry, ..own })),
                None => drop(keys.find_for_write(&key)),
            }
        }
        self.0.extend(later);
        engine.log_expired();
    }
}
