//! The commands that make a large stream.
//!
//! Groups and producers can only name an entry that exists. So the deleted entries that they name are there for a while, without
//! contents.

use super::{Each, FRAMING, PIECE};
use datatypes::stream::{Group, Producers, StreamId, StreamLarge};
use std::collections::BTreeSet;
use std::sync::Arc;

/// How many ids, consumers or pending entries a step looks at.
const TOGETHER: usize = 128;

/// How much of a stream is written.
#[derive(Default)]
pub(super) struct StreamPieces {
    stage: Stage,
    /// The deleted entries that are there for a while, and those that producers name.
    deleted: BTreeSet<StreamId>,
    /// How many entries count as added while those are there.
    padded: u64,
}

#[derive(Default)]
enum Stage {
    #[default]
    Begin,
    /// The entries from this id on come next.
    Entries(StreamId),
    Counters,
    /// The group with this number comes next.
    Group(usize),
    /// The consumers of this group come next, from this number on.
    Consumers(usize, usize),
    /// The pending entries of this group come next, from this id on.
    Pending(usize, StreamId),
    /// The producers behind the one with this name come next.
    Producers(Option<Arc<[u8]>>),
    /// The entries that were deleted are deleted again.
    Deletions,
}

impl StreamPieces {
    /// Calls `each` with the next commands. Returns whether they were the last ones.
    pub fn step(&mut self, key: &[u8], stream: &StreamLarge, each: Each<'_>) -> bool {
        let group = |index: usize| stream.groups().nth(index).expect("the stream has not changed");
        self.stage = match std::mem::take(&mut self.stage) {
            Stage::Begin => {
                let producers = stream.producers().into_iter().flat_map(Producers::iter);
                let sent = producers.flat_map(|(_, producer)| producer.messages().map(|(_, entry)| entry));
                self.deleted = sent.filter(|&id| stream.get(id).is_none()).collect();
                Stage::Entries(StreamId::MIN)
            }
            Stage::Entries(from) => {
                self.add_entries(key, stream, from, each).map_or(Stage::Counters, Stage::Entries)
            }
            Stage::Counters => {
                if stream.is_empty() && self.deleted.is_empty() {
                    each(&[b"XADD", key, b"MAXLEN", b"0", b"0-1", b"", b""]);
                }
                // XSETID refuses to count fewer entries than there are.
                self.padded = (stream.len() + self.deleted.len() as u64).max(stream.counters().entries_added);
                set_counters(key, stream, self.padded, each);
                Stage::Group(0)
            }
            Stage::Group(index) if index < stream.groups().len() => {
                let (name, group) = group(index);
                let read = group.entries_read().map_or("-1".to_owned(), |read| read.to_string());
                with_words(
                    &[b"XGROUP", b"CREATE", key, name],
                    &format!("{} ENTRIESREAD {read}", group.last_id()),
                    each,
                );
                Stage::Consumers(index, 0)
            }
            Stage::Group(_) => match stream.producers().map(Producers::window) {
                Some(window) => {
                    let limits = format!("IDMP-DURATION {} IDMP-MAXSIZE {}", window.duration_s, window.size);
                    with_words(&[b"XCFGSET", key], &limits, each);
                    Stage::Producers(None)
                }
                None => Stage::Deletions,
            },
            Stage::Consumers(index, from) => {
                let (name, group) = group(index);
                for (_, consumer) in group.consumers().skip(from).take(TOGETHER) {
                    each(&[b"XGROUP", b"CREATECONSUMER", key, name, consumer.name()]);
                }
                match from + TOGETHER < group.consumers().len() {
                    true => Stage::Consumers(index, from + TOGETHER),
                    false => Stage::Pending(index, StreamId::MIN),
                }
            }
            Stage::Pending(index, from) => add_pending(key, group(index), from, each)
                .map_or(Stage::Group(index + 1), |id| Stage::Pending(index, id)),
            Stage::Producers(last) => {
                match stream.producers().and_then(|all| all.next_after(last.as_deref())) {
                    Some((name, producer)) => {
                        for (message, entry) in producer.messages() {
                            each(&[b"XIDMPRECORD", key, name, message, entry.to_string().as_bytes()]);
                        }
                        Stage::Producers(Some(Arc::clone(name)))
                    }
                    None => Stage::Deletions,
                }
            }
            Stage::Deletions if self.delete_some(key, stream, each) => {
                let added = stream.counters().entries_added;
                if added != self.padded {
                    set_counters(key, stream, added, each);
                }
                return true;
            }
            Stage::Deletions => Stage::Deletions,
        };
        false
    }

    /// Adds some entries from an id on, with the deleted ones between them. Returns the id at which to go on, if any is left.
    fn add_entries(
        &mut self,
        key: &[u8],
        stream: &StreamLarge,
        from: StreamId,
        each: Each<'_>,
    ) -> Option<StreamId> {
        let pending = |to: StreamId| {
            stream.groups().map(move |(_, group)| group.pending(from, to, None).map(|one| one.id))
        };
        let last_entry = stream.range(from, StreamId::MAX).nth(TOGETHER).map(|entry| entry.id());
        let lasts = pending(StreamId::MAX).filter_map(|mut ids| ids.nth(TOGETHER)).chain(last_entry);
        let to = lasts.min().unwrap_or(StreamId::MAX);
        self.deleted.extend(pending(to).flatten().filter(|&id| stream.get(id).is_none()));
        let (mut deleted, mut bytes) = (self.deleted.range(from..=to).peekable(), 0);
        for entry in stream.range(from, to).map(Some).chain([None]) {
            while let Some(id) = deleted.next_if(|&&id| entry.as_ref().is_none_or(|entry| id < entry.id())) {
                each(&[b"XADD", key, id.to_string().as_bytes(), b"", b""]);
            }
            let Some(entry) = entry else { break };
            if bytes >= PIECE {
                return Some(entry.id());
            }
            let id = entry.id().to_string();
            let parts: Vec<_> =
                entry.fields().flat_map(|(field, value)| [field.to_bytes(), value.to_bytes()]).collect();
            let mut command = vec![b"XADD", key, id.as_bytes()];
            command.extend(parts.iter().map(|part| &part[..]));
            bytes += command.iter().map(|part| part.len() + FRAMING).sum::<usize>();
            each(&command);
        }
        to.next()
    }

    /// Deletes some of the entries that were there for a while. Returns whether none is left.
    fn delete_some(&mut self, key: &[u8], stream: &StreamLarge, each: Each<'_>) -> bool {
        let first = stream.iter().next().map_or(StreamId::MAX, |entry| entry.id());
        let behind = std::iter::from_fn(|| self.deleted.pop_last().filter(|&id| id > first));
        let ids: Vec<String> = behind.take(TOGETHER).map(|id| id.to_string()).collect();
        match ids.is_empty() {
            // Unlike XDEL, XTRIM leaves the highest deleted id as it is.
            true => with_words(&[b"XTRIM", key], &format!("MAXLEN {}", stream.len()), each),
            false => with_words(&[b"XDEL", key], &ids.join(" "), each),
        }
        ids.is_empty()
    }
}

/// Sets the ids that a stream remembers, and how many entries count as added.
fn set_counters(key: &[u8], stream: &StreamLarge, added: u64, each: Each<'_>) {
    let (last, deleted) = (stream.counters().last_id, stream.counters().max_deleted_id);
    with_words(&[b"XSETID", key], &format!("{last} ENTRIESADDED {added} MAXDELETEDID {deleted}"), each);
}

/// Adds some pending entries of a group, from an id on. Returns the id at which to go on, if any is left.
fn add_pending(
    key: &[u8],
    (name, group): (&[u8], &Group),
    from: StreamId,
    each: Each<'_>,
) -> Option<StreamId> {
    let mut pending = group.pending(from, StreamId::MAX, None);
    for one in pending.by_ref().take(TOGETHER) {
        let rest =
            format!("0 {} TIME {} RETRYCOUNT {} FORCE JUSTID", one.id, one.delivery_time, one.delivery_count);
        with_words(&[b"XCLAIM", key, name, one.consumer], &rest, each);
    }
    pending.next().map(|one| one.id)
}

/// Calls `each` with these arguments, and behind them those that a text has between its spaces.
fn with_words(first: &[&[u8]], rest: &str, each: Each<'_>) {
    each(&first.iter().copied().chain(rest.split(' ').map(str::as_bytes)).collect::<Vec<_>>());
}
