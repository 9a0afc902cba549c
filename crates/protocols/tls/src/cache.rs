//! The sessions that a listener can resume. They stay in the node, and a client gets only a random name for its own.

use crate::Caching;
use rustls::pki_types::UnixTime;
use rustls::server::{ServerSessionMemoryCache, StoresServerSessions};
use std::sync::Arc;

/// The most sessions in a cache. Its table is allocated at once.
const MOST_SESSIONS: usize = 1 << 17;
/// The largest session that is kept. It has the client's chain of certificates in it, whose length the client chooses.
const MOST_SESSION_BYTES: usize = 8 << 10;

/// A cache of rustls, whose entries begin with the time at which they end.
#[derive(Debug)]
pub(crate) struct Cache {
    sessions: Arc<ServerSessionMemoryCache>,
    timeout_s: u64,
}

impl Cache {
    pub fn new(caching: Caching) -> Cache {
        let size = match caching.sessions {
            0 => MOST_SESSIONS,
            // The cache of rustls keeps one place free.
            size => size.min(MOST_SESSIONS) + 1,
        };
        Cache { sessions: ServerSessionMemoryCache::new(size), timeout_s: caching.timeout_s }
    }
}

impl StoresServerSessions for Cache {
    fn put(&self, name: Vec<u8>, session: Vec<u8>) -> bool {
        let end_s = UnixTime::now().as_secs().saturating_add(self.timeout_s);
        session.len() <= MOST_SESSION_BYTES
            && self.sessions.put(name, [&end_s.to_le_bytes(), &session[..]].concat())
    }

    fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        unless_ended(&self.sessions.get(name)?)
    }

    fn take(&self, name: &[u8]) -> Option<Vec<u8>> {
        unless_ended(&self.sessions.take(name)?)
    }

    fn can_cache(&self) -> bool {
        true
    }
}

fn unless_ended(entry: &[u8]) -> Option<Vec<u8>> {
    let (end_s, session) = entry.split_first_chunk()?;
    (UnixTime::now().as_secs() < u64::from_le_bytes(*end_s)).then(|| session.to_vec())
}
