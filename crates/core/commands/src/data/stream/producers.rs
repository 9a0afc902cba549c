//! Idempotent producers: the options IDMP and IDMPAUTO of XADD, XCFGSET and XIDMPRECORD.
//!
//! 1. A stream takes its window from the configuration when the first of these commands changes it. Until then it has no
//!    state of producers, and every server and file format can hold it.
//! 2. These commands are logged as they are, because older servers have nothing like them. A duplicate is not logged.
//! 3. The primary decides what is a duplicate, because the clocks of nodes differ. Redis sends a duplicate with the id `*`,
//!    and it is never added. An entry that comes with its id is always added.

use super::{Outcome, free_later, id_of};
use crate::framework::{Event, Exec};
use config::Config;
use datatypes::stream::{Producers, Stream, StreamId, StreamLarge, Window};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use std::borrow::Cow;
use xxhash_rust::xxh3::Xxh3Default;

/// How many expired messages are removed for each new one. So they do not pile up where active expiry does not run.
const EXPIRED_FOR_EACH: usize = 2;

/// Returns the window of streams that have none of their own.
pub(super) fn default_window(config: &Config) -> Window {
    Window { duration_s: config.stream_idmp_duration(), size: config.stream_idmp_maxsize() }
}

/// The option IDMP or IDMPAUTO.
#[derive(Clone, Copy)]
pub(super) struct Sender<'a> {
    pub producer: &'a [u8],
    /// The id of the message, unless it is computed from the fields.
    message: Option<&'a [u8]>,
}

impl<'a> Sender<'a> {
    /// Checks the values of IDMP, or of IDMPAUTO if there is no message.
    pub fn new(producer: &'a [u8], message: Option<&'a [u8]>) -> Result<Sender<'a>, CommandError> {
        match message {
            None if producer.is_empty() => Err(CommandError::idmp_needs("IDMPAUTO", "producer")),
            Some(_) if producer.is_empty() => Err(CommandError::idmp_needs("IDMP", "producer")),
            Some([]) => Err(CommandError::idmp_needs("IDMP", "idempotent")),
            _ => Ok(Sender { producer, message }),
        }
    }

    /// Returns the option as arguments.
    pub fn arguments(self) -> impl Iterator<Item = &'a [u8]> {
        let name: &[u8] = if self.message.is_some() { b"IDMP" } else { b"IDMPAUTO" };
        [name, self.producer].into_iter().chain(self.message)
    }

    /// Returns the id of the message that has these fields and values.
    pub fn message(self, pairs: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Cow<'a, [u8]> {
        self.message.map_or_else(|| Cow::Owned(digest(pairs).to_vec()), Cow::Borrowed)
    }
}

/// Returns the id that IDMPAUTO gives a message. It does not depend on the order of the pairs. It stands in files and has to
/// be the one that Redis computes, or a message would be added again after a failover.
fn digest<'a>(pairs: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> [u8; 16] {
    let (mut sums, mut xors) = ([0u64; 2], [0u64; 2]);
    for (field, value) in pairs {
        let mut hasher = Xxh3Default::new();
        [field, &(field.len() as u64).to_le_bytes(), value].into_iter().for_each(|part| hasher.update(part));
        let hash = hasher.digest128();
        for (at, half) in [hash as u64, (hash >> 64) as u64].into_iter().enumerate() {
            sums[at] = sums[at].wrapping_add(half);
            xors[at] ^= half;
        }
    }
    let [low, high] = [sums[0] ^ xors[1].rotate_left(1), sums[1] ^ xors[0].rotate_left(1)];
    (u128::from(high) << 64 | u128::from(low)).to_le_bytes()
}

/// Remembers the entry of a message. `window` is for a stream that has none.
pub(super) fn record(
    stream: &mut StreamLarge,
    window: Window,
    names: [&[u8]; 2],
    entry: StreamId,
    now_ms: u64,
) {
    let ([producer, message], producers) = (names, stream.producers_mut(window));
    producers.expire(now_ms, EXPIRED_FOR_EACH);
    producers.record(producer, message, entry);
}

/// XIDMPRECORD key producer message id. Redis writes it when it rewrites its AOF as commands.
pub(super) fn xidmprecord(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (producer, message, id) = (args.get(2), args.get(3), id_of(args.get(4))?);
    if producer.is_empty() || message.is_empty() {
        return Err(CommandError::empty_idmp_id(if producer.is_empty() { "producer" } else { "idempotent" }));
    }
    let (key, now_ms) = (cx.key(args, 1), cx.now.unix_ms());
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    if !stream.was_there() {
        return Err(CommandError::NoSuchKey);
    }
    if stream.get(id).is_none() {
        return Err(CommandError::no_such_entry());
    }
    // A message that has expired counts until it is removed, as in Redis: the entry may be an old one.
    let known = stream.producers().and_then(|producers| producers.find(producer, message, 0));
    if known.is_some_and(|known| known != id) && cx.session.stream.is_none() {
        return Err(CommandError::message_has_another_entry());
    }
    if known != Some(id) {
        record(stream.quietly(), default_window(cx.config), [producer, message], id, now_ms);
        stream.store_producers();
        cx.changed(key, Event::GROUP, 1);
    }
    reply.ok();
    Ok(())
}

/// XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]. Another window makes the stream forget all messages.
pub(super) fn xcfgset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    if !stream.was_there() {
        return Err(CommandError::NoSuchKey);
    }
    let old = stream.producers().map(Producers::window);
    let new = read_window(args.from(2), old.unwrap_or_else(|| default_window(cx.config)))?;
    if old != Some(new) {
        let rest = stream.quietly().set_window(new);
        stream.store_producers();
        free_later(cx, rest);
        cx.changed(key, Event::GROUP, 1);
    }
    reply.ok();
    Ok(())
}

/// Reads the options of XCFGSET. Returns the window with these changes.
fn read_window(options: Args, old: Window) -> Result<Window, CommandError> {
    let (mut duration_s, mut size) = (None, None);
    for at in (0..options.len()).step_by(2) {
        let known = [
            ("IDMP-DURATION", &mut duration_s, Window::DURATIONS, "seconds"),
            ("IDMP-MAXSIZE", &mut size, Window::SIZES, "entries"),
        ];
        let option =
            known.into_iter().find(|(name, ..)| options.get(at).eq_ignore_ascii_case(name.as_bytes()));
        let ((name, value, range, unit), given) =
            option.zip(options.try_get(at + 1)).ok_or(CommandError::Syntax)?;
        if value.is_some() {
            return Err(CommandError::window_option_twice(name));
        }
        let given = u64::try_from(parse_integer(given).ok_or(CommandError::NotInteger)?).ok();
        let given = given.filter(|given| range.contains(given));
        *value = Some(given.ok_or_else(|| CommandError::window_out_of_range(name, &range, unit))?);
    }
    duration_s.or(size).ok_or_else(CommandError::window_missing)?;
    Ok(Window { duration_s: duration_s.unwrap_or(old.duration_s), size: size.unwrap_or(old.size) })
}

#[cfg(test)]
mod tests {
    use super::digest;

    #[test]
    fn automatic_ids_are_those_in_the_files_of_redis() {
        let of = |pairs: &[(&str, &str)]| {
            u128::from_be_bytes(digest(
                pairs.iter().map(|(field, value)| (field.as_bytes(), value.as_bytes())),
            ))
        };
        assert_eq!(of(&[("f", "v")]), 0x6e95729ee727f0814aedffba55730079);
        assert_eq!(of(&[("a", "b"), ("a", "b")]), 0x242e89abe84b3bb5c44ecc0d6bacf753);
        assert_eq!(of(&[("c", "d"), ("a", "b")]), 0x65320e3f13a71f52e0616326fab89970);
    }
}
