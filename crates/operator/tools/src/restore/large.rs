//! Writes a value that is too large for one RESTORE, with the ordinary commands of its type.
//!
//! ```text
//!     UNLINK draft --> RPUSH draft .., RPUSH draft .. --> is its length right? --> expiry --> RENAME draft key
//! ```
//!
//! 1. The value grows under another name in the same slot, its *draft*. So the key never has a part of its value, also if the
//!    connection breaks. The name depends on the key alone, so the next run removes what this one has left.
//! 2. Commands cannot say when the key was used.

use super::abilities::Limits;
use super::payloads::{Existing, now_ms};
use crate::client::Client;
use crate::snapshot::hexadecimal;
use commands::dump::pieces::{DRAFT, Pieces};
use commands::dump::portable::expiry_commands;
use datatypes::extension::Extension;
use rdb::Value;
use resp::{Response, write_command};
use sha2::{Digest, Sha256};
use std::error::Error;

/// About how many bytes are sent before the replies are read.
const PIECE: usize = 128 << 10;

/// The refusal of a value whose draft has lost elements.
pub const EVICTED: &str = "the target has evicted or changed the value while it was written";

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
            return Err(Failure::Refused(EVICTED.into()));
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
    format!("{DRAFT}{{{tag}}}:{}", hexadecimal(&Sha256::digest(key)))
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
        let (name, mut pieces, mut pushed) = (self.name, Pieces::default(), Ok(()));
        let mut is_complete = false;
        while !is_complete && pushed.is_ok() {
            is_complete = pieces.step(name, value.as_ref(), &mut |command| {
                if pushed.is_ok() {
                    pushed = self.push(command);
                }
            });
        }
        pushed.map(|()| match value {
            Value::String(text) => ("STRLEN", text.len()),
            Value::List(list) => ("LLEN", list.as_ref().len()),
            Value::Set(set) => ("SCARD", set.len()),
            Value::SortedSet(set) => ("ZCARD", set.len()),
            Value::Hash(hash) => ("HLEN", hash.as_ref().len()),
            Value::Stream(stream) => ("XLEN", stream.as_ref().get().len() as usize),
            Value::Extension(Extension::Large(array)) if value.as_ref().is_array() => {
                ("ARCOUNT", array.size() as usize)
            }
            Value::Extension(_) => ("EXISTS", 1),
        })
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
