//! A core's cache of the replies that clients poll: CLUSTER SLOTS, SHARDS, NODES, INFO, LINKS, MYID and MYSHARDID.
//!
//! ```text
//!     a client asks --no current entry--> the bus is asked; further clients wait for that reply --> all get it, and it is kept
//! ```
//!
//! 1. The bus makes every reply, so there is one wording. An entry is current while the generation in
//!    [`BusFacts`] is the one from before the bus was asked.
//! 2. So the bus makes a reply at most once for each core and generation, however many clients ask.
//! 3. There is one entry for each command and kind of client. Outdated entries are dropped at the next request.

use crate::ids::ConnId;
use cluster::{ClientKind, Lines};
use commands::Row;
use commands::table::Trait;
use resp::{Protocol, Reply};
use state::clients::Session;
use state::facts::BusFacts;
use std::collections::BTreeMap;

/// All that a reply depends on, besides the state of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    command: u16,
    is_map: bool,
    protocol: Protocol,
    client: ClientKind,
    sees_cores: bool,
    lines: Option<Lines>,
}

impl Key {
    /// Returns the key of a client's command, or `None` if its reply is not cached.
    pub fn of((command, row): Row, session: &Session) -> Option<Key> {
        (commands::only_shows_cluster(row) && row.arity == 2).then(|| Key {
            command,
            is_map: row.has(Trait::ListsSlots),
            protocol: session.protocol,
            client: session.kind(),
            sees_cores: session.may_see_cores(),
            lines: row.has(Trait::ListsNodes).then(|| session.node_lines()),
        })
    }
}

/// What the cache has for a client.
#[derive(Clone, Debug)]
pub(crate) enum Cached {
    /// The reply.
    Reply(Reply),
    /// The reply comes under the name of this connection.
    Asked(ConnId),
}

#[derive(Debug)]
struct Entry {
    key: Key,
    generation: u64,
    cached: Cached,
}

/// The cache.
#[derive(Debug, Default)]
pub(crate) struct ClusterCache {
    entries: Vec<Entry>,
    /// The connections that wait for the reply to another one, by that one.
    waiting: BTreeMap<ConnId, Vec<ConnId>>,
}

impl ClusterCache {
    /// Looks a reply up for a connection. If there is no entry, the caller has to ask the bus in the name of this connection.
    pub fn look_up(&mut self, key: Key, conn: ConnId, bus: &BusFacts) -> Option<Cached> {
        self.entries.retain(|entry| entry.generation == bus.generation(entry.key.is_map));
        let found = self.entries.iter().find(|entry| entry.key == key).map(|entry| entry.cached.clone());
        match found {
            None => self.entries.push(Entry {
                key,
                generation: bus.generation(key.is_map),
                cached: Cached::Asked(conn),
            }),
            Some(Cached::Asked(asker)) => self.waiting.entry(asker).or_default().push(conn),
            Some(Cached::Reply(_)) => {}
        }
        found
    }

    /// Takes note of a reply of the control plane. Returns the other connections that have waited for it.
    pub fn handle_reply(&mut self, conn: ConnId, reply: &Reply) -> Vec<ConnId> {
        let is_asked = |entry: &&mut Entry| matches!(entry.cached, Cached::Asked(asker) if asker == conn);
        if let Some(entry) = self.entries.iter_mut().find(is_asked) {
            entry.cached = Cached::Reply(reply.clone());
        }
        self.waiting.remove(&conn).unwrap_or_default()
    }
}
