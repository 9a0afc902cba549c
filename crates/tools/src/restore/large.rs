//! Writes a value that is too large for one RESTORE, with the ordinary commands of its type.
//!
//! ```text
//!     UNLINK draft --> RPUSH draft .., RPUSH draft .. --> is its length right? --> expiry --> RENAME draft key
//! ```
//!
//! 1. The value grows under another name in the same slot, its *draft*. So the key never has a part of its value, also if the
//!    connection breaks. The name depends on the key alone, so the next run removes what this one has left.
//! 2. Commands cannot say when the key was used, or when the consumers of a stream were seen, or how many messages
//!    its producers have sent.

use super::abilities::Limits;
use super::writer::{now_ms, Existing};
use crate::client::Client;
use crate::snapshot::hexadecimal;
use commands::dump::portable::expiry_commands;
use datatypes::stream::{Producers, StreamId, StreamLarge};
use rdb::Value;
use resp::{write_command, Response};
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::error::Error;

/// About how many bytes a command has, and how many are sent before the replies are read.
const PIECE: usize = 128 << 10;

/// A key with a large value.
pub struct Large {
    pub key: Vec<u8>,
    /// When the key expires, in unix milliseconds.
    pub expiry: Option<u64>,
    pub value: Value,
}

/// What has become of a key.
pub enum Written {
    Restored,
    /// The node has the key already, and keeps it.
    Existing,
    /// Its time, or that of all its fields, has passed meanwhile.
    Expired,
}

/// Why a key was not written.
pub enum Failure {
    /// The node has answered with this error, or cannot take the value for this reason.
    Refused(String),
    /// The connection is of no more use.
    Lost(Box<dyn Error>),
}

type Step<T = ()> = Result<T, Failure>;

impl Large {
    /// Writes the key to a node. The draft is gone afterwards, unless the connection or the slot is.
    pub fn write(&self, client: &mut Client, limits: Limits, existing: Existing) -> Step<Written> {
        let name = draft_name(&self.key);
        let mut draft = Draft { name: name.as_bytes(), client, limits, commands: Vec::new(), unanswered: 0 };
        draft.call(&[b"UNLINK", draft.name])?;
        let written = self.write_through(&mut draft, existing);
        if matches!(written, Ok(Written::Existing) | Err(Failure::Refused(_))) {
            draft.client.try_call(&[b"UNLINK", draft.name]).map_err(Failure::Lost)?;
        }
        written
    }

    fn write_through(&self, draft: &mut Draft<'_>, existing: Existing) -> Step<Written> {
        if existing == Existing::Kept && draft.call(&[b"EXISTS", &self.key])? == Response::Integer(1) {
            return Ok(Written::Existing);
        }
        let (measure, length) = draft.fill(&self.value)?;
        if draft.call(&[measure.as_bytes(), draft.name])? != Response::Integer(length as i64) {
            return Err(Failure::Refused(
                "the target has evicted or changed the value while it was written".into(),
            ));
        }
        draft.expire_fields(&self.value)?;
        if let Some(at) = self.expiry {
            draft.push(&[b"PEXPIREAT", draft.name, at.to_string().as_bytes()])?;
        }
        let rename: &[u8] = if existing == Existing::Kept { b"RENAMENX" } else { b"RENAME" };
        match draft.call(&[rename, draft.name, &self.key]) {
            Ok(Response::Integer(0)) => Ok(Written::Existing),
            Err(Failure::Refused(error)) if error.contains("no such key") && self.has_expired() => {
                Ok(Written::Expired)
            }
            renamed => renamed.map(|_| Written::Restored),
        }
    }

    fn has_expired(&self) -> bool {
        let now_ms = now_ms();
        let has_no_fields =
            matches!(&self.value, Value::Hash(hash) if hash.as_ref().iter(now_ms).next().is_none());
        has_no_fields || self.expiry.is_some_and(|at| at <= now_ms)
    }
}

/// Returns a name in the slot of a key that no other key has.
fn draft_name(key: &[u8]) -> String {
    let slot = slot::slot_of(key);
    let mut tags = (0u32..).map(|number| number.to_string());
    let tag = tags.find(|tag| slot::slot_of(tag.as_bytes()) == slot).expect("each slot has such a tag");
    format!("ringslot-restore:{{{tag}}}:{}", hexadecimal(&Sha256::digest(key)))
}

/// A value that is being written, and the pipeline of its commands.
struct Draft<'a> {
    name: &'a [u8],
    client: &'a mut Client,
    limits: Limits,
    commands: Vec<u8>,
    unanswered: usize,
}

impl Draft<'_> {
    /// Writes all elements. Returns the command that tells the length of the value, and that length.
    fn fill(&mut self, value: &Value) -> Step<(&'static str, usize)> {
        Ok(match value {
            Value::String(text) => {
                text.chunks(PIECE).try_for_each(|piece| self.push(&[b"APPEND", self.name, piece]))?;
                ("STRLEN", text.len())
            }
            Value::List(list) => {
                self.add("RPUSH", list.as_ref().iter().map(|element| [element.to_bytes()]))?;
                ("LLEN", list.as_ref().len())
            }
            Value::Set(set) => {
                self.add("SADD", set.as_ref().iter().map(|member| [member.to_bytes()]))?;
                ("SCARD", set.len())
            }
            Value::SortedSet(set) => {
                let text = |score: f64| Cow::Owned(format!("{score:?}").into_bytes());
                self.add(
                    "ZADD",
                    set.as_ref().iter().map(|(member, score)| [text(score), member.to_bytes()]),
                )?;
                ("ZCARD", set.len())
            }
            Value::Hash(hash) => {
                let entries = hash.as_ref().entries();
                self.add("HSET", entries.map(|entry| [entry.field.to_bytes(), entry.value.to_bytes()]))?;
                ("HLEN", hash.as_ref().len())
            }
            Value::Stream(stream) => {
                self.fill_stream(stream)?;
                ("XLEN", stream.len() as usize)
            }
        })
    }

    /// Adds elements, each of which is `N` arguments, with as few commands as their size allows.
    fn add<'v, const N: usize>(
        &mut self,
        name: &str,
        elements: impl Iterator<Item = [Cow<'v, [u8]>; N]>,
    ) -> Step {
        let size = |element: &[Cow<'_, [u8]>; N]| element.iter().map(|part| part.len() + 16).sum::<usize>();
        let mut elements = elements.peekable();
        while elements.peek().is_some() {
            let (mut parts, mut bytes) = (Vec::new(), 0);
            while let Some(element) = elements.next_if(|next| bytes == 0 || bytes + size(next) <= PIECE) {
                bytes += size(&element);
                parts.extend(element);
            }
            let mut command = vec![name.as_bytes(), self.name];
            command.extend(parts.iter().map(|part| &part[..]));
            self.push(&command)?;
        }
        Ok(())
    }

    /// Writes a stream with its groups and producers. These can only name an entry that exists, so entries that were deleted
    /// are there for a while, without contents.
    fn fill_stream(&mut self, stream: &StreamLarge) -> Step {
        let pending =
            stream.groups().flat_map(|(_, group)| group.pending(StreamId::MIN, StreamId::MAX, None));
        let producers = stream.producers().into_iter().flat_map(Producers::iter);
        let sent = producers.flat_map(|(_, producer)| producer.messages().map(|(_, entry)| entry));
        let deleted: BTreeSet<StreamId> =
            pending.map(|one| one.id).chain(sent).filter(|&id| stream.get(id).is_none()).collect();
        self.add_entries(stream, &deleted)?;
        let counters = stream.counters();
        let [last, added, highest_deleted] = [
            counters.last_id.to_string(),
            counters.entries_added.to_string(),
            counters.max_deleted_id.to_string(),
        ]
        .map(String::into_bytes);
        self.push(&[
            b"XSETID",
            self.name,
            &last,
            b"ENTRIESADDED",
            &added,
            b"MAXDELETEDID",
            &highest_deleted,
        ])?;
        self.add_groups(stream)?;
        stream.producers().map_or(Ok(()), |producers| self.add_producers(producers))?;
        // Unlike XDEL, XTRIM leaves the highest deleted id as it is.
        let first = stream.iter().next().map_or(StreamId::MAX, |entry| entry.id());
        self.add("XDEL", deleted.range(first..).map(|id| [Cow::Owned(id.to_string().into_bytes())]))?;
        self.push(&[b"XTRIM", self.name, b"MAXLEN", stream.len().to_string().as_bytes()])
    }

    fn add_entries(&mut self, stream: &StreamLarge, deleted: &BTreeSet<StreamId>) -> Step {
        if stream.is_empty() && deleted.is_empty() {
            return self.push(&[b"XADD", self.name, b"MAXLEN", b"0", b"0-1", b"", b""]);
        }
        let mut deleted = deleted.iter().peekable();
        for entry in stream.iter().map(Some).chain([None]) {
            while let Some(id) = deleted.next_if(|&&id| entry.as_ref().is_none_or(|entry| id < entry.id())) {
                self.push(&[b"XADD", self.name, id.to_string().as_bytes(), b"", b""])?;
            }
            let Some(entry) = entry else { break };
            let id = entry.id().to_string();
            let parts: Vec<_> =
                entry.fields().flat_map(|(field, value)| [field.to_bytes(), value.to_bytes()]).collect();
            let mut command = vec![b"XADD", self.name, id.as_bytes()];
            command.extend(parts.iter().map(|part| &part[..]));
            self.push(&command)?;
        }
        Ok(())
    }

    fn add_groups(&mut self, stream: &StreamLarge) -> Step {
        for (name, group) in stream.groups() {
            let last = group.last_id().to_string();
            let read = group.entries_read().map_or("-1".to_owned(), |read| read.to_string());
            self.push(&[
                b"XGROUP",
                b"CREATE",
                self.name,
                name,
                last.as_bytes(),
                b"ENTRIESREAD",
                read.as_bytes(),
            ])?;
            for (_, consumer) in group.consumers() {
                self.push(&[b"XGROUP", b"CREATECONSUMER", self.name, name, consumer.name()])?;
            }
            for one in group.pending(StreamId::MIN, StreamId::MAX, None) {
                let rest = format!(
                    "0 {} TIME {} RETRYCOUNT {} FORCE JUSTID",
                    one.id, one.delivery_time, one.delivery_count
                );
                let mut command = vec![b"XCLAIM", self.name, name, one.consumer];
                command.extend(rest.split(' ').map(str::as_bytes));
                self.push(&command)?;
            }
        }
        Ok(())
    }

    fn add_producers(&mut self, producers: &Producers) -> Step {
        let window = producers.window();
        let [duration, size] = [window.duration_s, window.size].map(|number| number.to_string().into_bytes());
        self.push(&[b"XCFGSET", self.name, b"IDMP-DURATION", &duration, b"IDMP-MAXSIZE", &size])?;
        for (name, producer) in producers.iter() {
            for (message, entry) in producer.messages() {
                self.push(&[b"XIDMPRECORD", self.name, name, message, entry.to_string().as_bytes()])?;
            }
        }
        Ok(())
    }

    /// Gives the fields of a hash their expiry.
    fn expire_fields(&mut self, value: &Value) -> Step {
        let Value::Hash(hash) = value else { return Ok(()) };
        let (mut cursor, mut pushed) = (hash.as_ref().next_expiry().map(|_| 0), Ok(()));
        while let Some(from) = cursor.filter(|_| pushed.is_ok()) {
            cursor = expiry_commands(self.name, hash.as_ref(), from, &mut |command| {
                if pushed.is_ok() {
                    pushed = self.push(command);
                }
            });
        }
        pushed
    }

    /// Adds a command to the pipeline. Fails if the command is too long, or if an earlier one has failed.
    fn push(&mut self, command: &[&[u8]]) -> Step {
        if !self.limits.allow(command.iter().map(|argument| argument.len())) {
            let why = "an element is longer than proto-max-bulk-len or client-query-buffer-limit of the target allows";
            return Err(Failure::Refused(why.into()));
        }
        if self.commands.len() >= PIECE {
            self.flush()?;
        }
        write_command(&mut self.commands, command);
        self.unanswered += 1;
        Ok(())
    }

    /// Sends a command after all earlier ones have succeeded, and returns its reply.
    fn call(&mut self, command: &[&[u8]]) -> Step<Response> {
        self.flush()?;
        self.push(command)?;
        self.flush()
    }

    /// Sends the pipeline and reads all replies. Returns the last one, or the first error.
    fn flush(&mut self) -> Step<Response> {
        self.client.send(&std::mem::take(&mut self.commands)).map_err(Failure::Lost)?;
        let mut result = Ok(Response::Null);
        for _ in 0..std::mem::take(&mut self.unanswered) {
            result = match self.client.read().map_err(Failure::Lost)? {
                // Some errors quote the arguments, which the report of all such keys cannot have.
                Response::Error(error) => {
                    result.and(Err(error.split(", with args").next().unwrap_or_default().to_owned()))
                }
                reply => result.and(Ok(reply)),
            };
        }
        result.map_err(Failure::Refused)
    }
}
