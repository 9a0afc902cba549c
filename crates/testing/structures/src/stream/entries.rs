//! The model of a stream's entries. It knows where nodes begin, because approximate trims and limits depend on that.

use datatypes::listpack::Item;
use datatypes::stream::{Counters, Limits, Stream, StreamId, Trim, Trimming};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

pub type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Default)]
pub struct Entries {
    pub live: BTreeMap<StreamId, Pairs>,
    /// Its `len` and `first_id` are not used.
    pub counters: Counters,
    /// The key of each node, with the number of its entries and the id of the last one. Deleted entries count.
    nodes: BTreeMap<StreamId, (u64, StreamId)>,
}

impl Entries {
    pub fn compare(&self, stream: &Stream) {
        let first_id = self.live.keys().next().copied().unwrap_or(StreamId::MIN);
        assert_eq!(*stream.counters(), Counters { len: self.live.len() as u64, first_id, ..self.counters });
        assert_eq!(stream.last_entry_id(), self.live.keys().next_back().copied());
        assert_eq!(stream.first_place(), self.nodes.keys().next().copied().unwrap_or(StreamId::MAX));
        assert!(stream.nodes().map(|(key, _)| key).eq(self.nodes.keys().copied()));
        let mut found = stream.iter();
        for (&id, pairs) in &self.live {
            let entry = found.next().expect("the stream has as many entries as the model");
            let fields = pairs.iter().map(|(field, value)| (Item::Str(field), Item::Str(value)));
            assert!(
                entry.id() == id && entry.pairs() == pairs.len() && entry.fields().eq(fields),
                "at {id:?}"
            );
        }
        assert!(found.next().is_none(), "the stream has more entries than the model");
    }

    /// Adds an entry. Only the stream knows the bytes of its nodes, so it tells whether the entry begins one.
    pub fn add(&mut self, id: StreamId, pairs: Pairs, begins_node: bool, limits: Limits) {
        let is_full = self
            .nodes
            .values()
            .next_back()
            .is_none_or(|&(count, _)| (1..=count).contains(&limits.node_entries));
        assert!(begins_node == is_full || begins_node && limits.node_bytes > 0);
        let key = self.nodes.keys().next_back().copied().filter(|_| !begins_node).unwrap_or(id);
        let node = self.nodes.entry(key).or_default();
        *node = (node.0 + 1, id);
        self.live.insert(id, pairs);
        self.counters.last_id = id;
        self.counters.entries_added += 1;
    }

    /// Removes an entry, and its node with the last one. Returns whether it was there.
    pub fn delete(&mut self, id: StreamId) -> bool {
        if self.live.remove(&id).is_none() {
            return false;
        }
        let (&key, _) = self.nodes.range(..=id).next_back().expect("an entry has a node");
        if self.of_node(key).next().is_none() {
            self.nodes.remove(&key);
        }
        true
    }

    pub fn set_id(&mut self, id: StreamId, added: Option<u64>, deleted: StreamId) {
        self.nodes.retain(|&key, _| key <= id);
        self.counters.last_id = id;
        self.counters.entries_added = added.unwrap_or(self.counters.entries_added);
        if deleted != StreamId::MIN {
            self.counters.max_deleted_id = deleted;
        }
    }

    /// Returns how many entries it has removed.
    pub fn trim(&mut self, Trimming { to, approximate, limit }: Trimming) -> usize {
        let before = self.live.len();
        while let Some((&key, &(_, last))) = self.nodes.first_key_value() {
            let (len, live) = (self.live.len() as u64, self.of_node(key).count() as u64);
            let is_whole = match to {
                Trim::MaxLen(most) => len > most && len - live >= most,
                Trim::MinId(least) => last < least || self.node_after(key).is_some_and(|next| next <= least),
            };
            if limit > 0 && before as u64 - len + live > limit {
                break;
            }
            if !is_whole {
                while !approximate
                    && self.live.keys().next().is_some_and(|&id| exceeds(to, self.live.len(), id))
                {
                    self.live.pop_first();
                }
                break;
            }
            (0..live).for_each(|_| _ = self.live.pop_first());
            self.nodes.pop_first();
        }
        before - self.live.len()
    }

    /// Returns the entries that a trim removes, if only those go that `may_go` accepts.
    pub fn choose(&self, to: Trim, limit: u64, may_go: impl Fn(StreamId) -> bool) -> Vec<StreamId> {
        let mut gone = Vec::new();
        for &key in self.nodes.keys() {
            if limit > 0 && (gone.len() + self.of_node(key).count()) as u64 > limit {
                break;
            }
            for id in self.of_node(key) {
                if exceeds(to, self.live.len() - gone.len(), id) && may_go(id) {
                    gone.push(id);
                }
            }
        }
        gone
    }

    fn node_after(&self, key: StreamId) -> Option<StreamId> {
        self.nodes.range((Excluded(key), Unbounded)).next().map(|(&next, _)| next)
    }

    fn of_node(&self, key: StreamId) -> impl Iterator<Item = StreamId> + '_ {
        self.live.range((Included(key), self.node_after(key).map_or(Unbounded, Excluded))).map(|(&id, _)| id)
    }
}

/// Returns whether a trim wants an entry to go, of a stream with so many.
fn exceeds(to: Trim, len: usize, id: StreamId) -> bool {
    match to {
        Trim::MaxLen(most) => len as u64 > most,
        Trim::MinId(least) => id < least,
    }
}
