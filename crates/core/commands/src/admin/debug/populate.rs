//! DEBUG POPULATE: many keys at once, for tests of tools that need data.
//!
//! ```text
//!     POPULATE 3           key:0 key:1 key:2        with value:0 value:1 value:2
//!     POPULATE 2 user 9    user:0 user:1            with nine bytes each: the text, and zeros
//! ```
//!
//! Each core makes the keys of its own slots. As in Redis, keys that are there stay as they are, replicas hear nothing of
//! the new ones, and in a cluster some may be in slots of other nodes.

use crate::framework::{Exec, Visit};
use keyspace::{ExpiryChange, Form, NewValue};
use resp::{Args, parse_integer};
use state::error::CommandError;
use std::sync::Arc;

/// What a key takes beside its value, about, in bytes.
const EACH: u64 = 64;

/// The keys that are to be made.
#[derive(Clone, Copy)]
pub(super) struct Keys<'a> {
    count: u64,
    prefix: &'a [u8],
    /// The size of each value. 0 stands for as many bytes as the text has.
    size: usize,
}

/// `DEBUG POPULATE count [prefix] [size]`
pub(super) fn parse(args: Args<'_>) -> Result<Keys<'_>, CommandError> {
    let number = |at: usize| {
        let number = parse_integer(args.get(at)).and_then(|number| u64::try_from(number).ok());
        number.ok_or_else(CommandError::not_positive)
    };
    let size = if args.len() > 4 { number(4)? } else { 0 };
    Ok(Keys { count: number(2)?, prefix: args.try_get(3).unwrap_or(b"key"), size: size as usize })
}

impl Keys<'_> {
    /// Refuses values that are too long, and keys for which this machine has no memory.
    pub(super) fn check(&self, cx: &Exec<'_>) -> Result<(), CommandError> {
        if self.size as u64 > cx.config.proto_max_bulk_len() {
            return Err(CommandError::StringTooLong);
        }
        let each = (self.size as u64).saturating_add(self.prefix.len() as u64 + EACH);
        let bytes = self.count.saturating_mul(each);
        let has_room = |bytes: u64| usize::try_from(bytes).is_ok_and(keyspace::has_room);
        match cx.facts.process.system_memory {
            machine if machine != 0 && bytes > machine => Err(CommandError::NoMemory),
            _ if !has_room(bytes) => Err(CommandError::NoMemory),
            _ => Ok(()),
        }
    }

    /// Makes the keys that this core has.
    pub(super) fn make(&self, visit: &mut Visit<'_>) {
        let owns_slot = visit.owns_slot;
        let mut keys = visit.keys();
        let (mut name, mut text) = (self.prefix.to_vec(), b"value".to_vec());
        for number in 0..self.count {
            let digits = format!(":{number}");
            name.truncate(self.prefix.len());
            name.extend_from_slice(digits.as_bytes());
            let key = keys.locate(&name);
            if !owns_slot(key.place.slot) || keys.peek(&key).is_some() {
                continue;
            }
            text.truncate(b"value".len());
            text.extend_from_slice(digits.as_bytes());
            let value = match self.size {
                0 => NewValue::Copy(&text, Form::Auto),
                size => {
                    let mut value = vec![0; size];
                    let shown = size.min(text.len());
                    value[..shown].copy_from_slice(&text[..shown]);
                    NewValue::Shared(Arc::new(value), Form::Auto)
                }
            };
            keys.set(&key, value, ExpiryChange::Clear);
        }
    }
}
