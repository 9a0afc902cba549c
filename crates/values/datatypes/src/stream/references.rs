//! Removing entries with regard to the groups that refer to them: DELREF and ACKED.
//!
//! 1. A group refers to an entry while the entry is pending there, or while the group has not read as far.
//! 2. Such a trim is never approximate, but it has a limit: it does not begin with a node whose entries might exceed it.
//! 3. ACKED passes over entries to which a group refers, so it may leave holes. As in Redis, these do not count as deleted
//!    entries, and the lag of groups stays known: no group has them ahead.

use super::StreamLarge;
use super::id::StreamId;
use super::trim::{Trim, Trimmed};

impl StreamLarge {
    /// Returns whether a group refers to the entry with this id.
    pub fn is_referenced(&self, id: StreamId) -> bool {
        self.groups.values().any(|group| id > group.last_id() || group.is_pending(id))
    }

    /// Takes these ids off the pending entries of all groups. `visit` gets each group that had some, with those ids.
    pub fn drop_references(&mut self, ids: &[StreamId], mut visit: impl FnMut(&[u8], &[StreamId])) {
        for (name, group) in &mut self.groups {
            let before = group.memory();
            let dropped: Vec<StreamId> = ids.iter().copied().filter(|&id| group.acknowledge(id)).collect();
            self.groups_heap = self.groups_heap + group.memory() - before;
            if !dropped.is_empty() {
                visit(name, &dropped);
            }
        }
    }

    /// Trims the stream with DELREF. Returns also the removed entries that are still pending, for
    /// [`StreamLarge::drop_references`].
    pub fn trim_referenced(&mut self, to: Trim, limit: u64) -> (Trimmed, Vec<StreamId>) {
        let mut pending = Vec::new();
        let removed = self.choose(to, limit, StreamId::MAX, |id| {
            pending.extend(self.groups.values().any(|group| group.is_pending(id)).then_some(id));
            true
        });
        (self.trim(Trim::MaxLen(self.len() - removed), false, 0), pending)
    }

    /// Trims the stream with ACKED. Returns also the removed entries that lay behind one that stays.
    pub fn trim_acknowledged(&mut self, to: Trim, limit: u64) -> (Trimmed, Vec<StreamId>) {
        let read_by_all = self.groups.values().map(|group| group.last_id()).min().unwrap_or(StreamId::MAX);
        let (mut has_kept, mut holes) = (false, Vec::new());
        let removed = self.choose(to, limit, read_by_all, |id| {
            let stays = self.is_referenced(id);
            holes.extend((has_kept && !stays).then_some(id));
            has_kept |= stays;
            !stays
        });
        let front = removed - holes.len() as u64;
        let rest = self.trim(Trim::MaxLen(self.len() - front), false, 0).rest;
        for &id in &holes {
            self.delete_one(id);
        }
        (Trimmed { removed, rest }, holes)
    }

    /// Asks `goes` of each entry that a trim has to consider, up to the id `end`. Returns how many entries go.
    fn choose(&self, to: Trim, limit: u64, end: StreamId, mut goes: impl FnMut(StreamId) -> bool) -> u64 {
        let (mut ids, mut chosen) = (self.iter().map(|entry| entry.id()), 0);
        for node in self.nodes.values() {
            if limit > 0 && chosen + node.live() > limit {
                break;
            }
            for id in ids.by_ref().take(node.live() as usize) {
                let is_enough = match to {
                    Trim::MaxLen(most) => self.len() - chosen <= most,
                    Trim::MinId(least) => id >= least,
                };
                if is_enough || id > end {
                    return chosen;
                }
                chosen += u64::from(goes(id));
            }
        }
        chosen
    }
}
