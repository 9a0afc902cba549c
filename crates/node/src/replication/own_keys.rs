//! Keys with an expiry that clients wrote to a replica (`replica-read-only no`). The primary does not know them, so
//! it never says that they are gone: the replica removes them itself.
//!
//! A key is noted at its home core, with the time at which it will have expired. If it expires later by then, because
//! it was written again, it is noted anew.

use crate::core::Core;
use crate::message::Message;
use commands::table::Trait;
use commands::Command;
use engine::Found;
use keyspace::{Access, Expired, View};
use resp::Args;
use std::collections::BTreeSet;

/// Keys that a tick looks at, at most.
const LOOKED_AT: usize = 2_000;

/// A key that a client wrote to a replica.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OwnKey {
    /// Unix milliseconds.
    expiry: u64,
    db: u16,
    key: Vec<u8>,
}

/// The noted keys of one core, the next to expire first.
pub(crate) type OwnKeys = BTreeSet<OwnKey>;

impl Core {
    /// A client has written to a replica: notes which of its command's keys will expire.
    #[cold]
    pub(crate) fn note_own_keys(&mut self, db: u16, found: &Found, args: Args<'_>) {
        let Some((_, row)) = found.row else { return };
        match self.engine.take_last_transaction().filter(|_| row.has(Trait::EndsTransaction)) {
            Some(transaction) => transaction.for_each(db, |db, row, args| self.note_keys(db, row, args)),
            None => self.note_keys(db, row, args),
        }
    }

    fn note_keys(&mut self, db: u16, row: &Command, args: Args<'_>) {
        if !row.is_write() {
            return;
        }
        let databases = match row.has(Trait::ReachesOtherDatabases) {
            true => 0..self.engine.keyspace.setup().databases,
            false => db..db + 1,
        };
        let mut noted = Vec::new();
        // The command has run, so its keys can be found.
        let _ = row.for_each_key(args, |at| {
            let (key, place) = (args.get(at), self.engine.keyspace.locate(args.get(at)));
            for db in databases.clone() {
                let expiry = self.engine.keyspace.find(db, place, key).and_then(|entry| entry.expiry());
                noted.extend(expiry.map(|expiry| (place.slot, OwnKey { expiry, db, key: key.to_vec() })));
            }
        });
        for (slot, key) in noted {
            match self.homes.of(slot) {
                home if home == self.id => drop(self.roles.own_keys.insert(key)),
                home => self.send(home, Message::OwnKey(Box::new(key))),
            }
        }
    }

    /// Removes keys whose time has come.
    pub(crate) fn expire_own_keys(&mut self, now_ms: u64) {
        let access = Access { expired: Expired::Remove, ..self.engine.settings().access };
        let mut later = Vec::new();
        for _ in 0..LOOKED_AT {
            let Some(own) = self.roles.own_keys.pop_first() else { break };
            if own.expiry >= now_ms {
                later.push(own);
                break;
            }
            let slot = slot::slot_of(&own.key);
            if self.homes.of(slot) != self.id {
                // The key's slice has moved since the key was noted.
                self.send(self.homes.of(slot), Message::OwnKey(Box::new(own)));
                continue;
            }
            if self.locks.is_held(slot) {
                later.push(own);
                continue;
            }
            let mut keys = View::new(&mut self.engine.keyspace, own.db, now_ms, access);
            let key = keys.locate(&own.key);
            match keys.peek(&key).map(|entry| entry.expiry()) {
                Some(expiry) => later.extend(expiry.map(|expiry| OwnKey { expiry, ..own })),
                None => drop(keys.find_for_write(&key)),
            }
        }
        self.roles.own_keys.extend(later);
        self.engine.log_expired();
    }
}
