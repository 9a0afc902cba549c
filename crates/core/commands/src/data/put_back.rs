//! Puts the elements of a pop back, whose reply has never left the node ([`Pops`](state::clients::pops::Pops)).
//!
//! A put-back is a write of its own, as if the client had pushed its elements back. No earlier reply is made false by it.
//!
//! 1. A pop is kept if its reply is wanted and nothing else depends on it: not in a script, and not in a transaction with other writes.
//! 2. Nothing goes back into a key of another type, or into a database that has been flushed or swapped.
//! 3. A key that is gone comes back with the expiry that it had at the pop, unless that has passed.
//! 4. An element goes to its end of a list, but behind the elements of earlier pops that have gone back there since its own pop.

use crate::framework::{Event, Exec};
use datatypes::list::{End, List};
use keyspace::{Key, ValueType};
use resp::{Args, Reply, format_integer};
use state::clients::ReplyMode;
use state::clients::pops::{Pop, Source};
use state::error::CommandError;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Rule 4 holds among so many elements that have gone back last on a core.
const REMEMBERED: usize = 1024;

impl Exec<'_> {
    /// Begins to keep a pop of at least one element from a key, if it may have to go back (rule 1). Returns whether it is kept.
    #[inline]
    pub(crate) fn keeps_pop(&mut self, key: &Key<'_>, source: Source) -> bool {
        self.effects.keeps_pops && self.begin_pop(key, source)
    }

    fn begin_pop(&mut self, key: &Key<'_>, source: Source) -> bool {
        let session = &mut *self.session;
        let is_alone = !session.in_script && (!session.in_exec || session.keeps_pops_in_exec);
        let wanted = match source {
            Source::List(_) => ValueType::List,
            Source::SortedSet => ValueType::SortedSet,
            Source::Set => ValueType::Set,
        };
        if !is_alone || session.reply_mode != ReplyMode::On || session.stream.is_some() {
            return false;
        }
        let Some(entry) = self.keys.peek(key).filter(|entry| entry.value_type() == wanted) else {
            return false;
        };
        let (db, expiry) = (session.db, entry.expiry());
        let (flushes, number) = (self.facts.node.flushes.of(db), self.number_pop());
        self.session.pops.begin(Pop { source, db, expiry, flushes, number }, key.bytes);
        true
    }

    /// Returns the next number for a pop or a put-back. The time orders those of a slot that changes its core.
    fn number_pop(&mut self) -> u64 {
        self.effects.last_pop = (self.effects.last_pop + 1).max(self.now.unix_us.saturating_mul(1024));
        self.effects.last_pop
    }
}

/// An element that has gone back into a list.
#[derive(Clone, Copy, Debug)]
struct Returned {
    /// The hash of the database, the key and the end.
    list: u64,
    /// The number of its pop, and that of its put-back.
    number: u64,
    returned_at: u64,
    element: u64,
}

/// The elements that a core has put back into lists last.
#[derive(Debug, Default)]
pub struct ReturnedElements(VecDeque<Returned>);

impl ReturnedElements {
    /// Notes the elements of a pop, the outermost first. Returns how many of the elements at the end of the list stay in front.
    fn place<'a>(
        &mut self,
        (list, number, returned_at): (u64, u64, u64),
        elements: impl Iterator<Item = &'a [u8]>,
        outermost: impl Iterator<Item = u64>,
    ) -> usize {
        let was_out = |it: &&Returned| it.list == list && it.number < number && number < it.returned_at;
        let mut earlier: Vec<_> = self.0.iter().filter(was_out).collect();
        earlier.sort_by_key(|it| it.number);
        let earlier: Vec<u64> = earlier.iter().map(|it| it.element).collect();
        let outermost: Vec<u64> = outermost.take(earlier.len()).collect();
        // Any of them may have been popped again.
        let mut rest = earlier.iter();
        let in_front = outermost.iter().take_while(|element| rest.any(|it| it == *element)).count();
        self.0.extend(elements.take(REMEMBERED).map(|it| Returned {
            list,
            number,
            returned_at,
            element: hash_of(it),
        }));
        self.0.drain(..self.0.len().saturating_sub(REMEMBERED));
        in_front
    }
}

fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Runs a command of [`PutBacks`](state::clients::pops::PutBacks), whose handler is `add`. Without `returned`, it changes no more than its arguments say.
pub fn put_back(
    cx: &mut Exec,
    args: Args,
    reply: &mut Reply,
    pop: Pop,
    add: impl FnOnce(&mut Exec, Args, &mut Reply) -> Result<(), CommandError>,
    returned: Option<&mut ReturnedElements>,
) -> Result<(), CommandError> {
    let key = cx.key(args, 1);
    let present = cx.keys.find_for_write(&key).map(|entry| entry.expiry());
    let has_expired = present.is_none() && pop.expiry.is_some_and(|at| at <= cx.now.unix_ms());
    if has_expired || cx.facts.node.flushes.of(pop.db) != pop.flushes {
        return Ok(());
    }
    let moves_elements = match (pop.source, returned) {
        (Source::List(end), Some(returned)) => push_in_order(cx, args, (end, pop.number), returned)?,
        _ => false,
    };
    if !moves_elements {
        add(cx, args, reply)?;
    }
    // A replica that moves elements may empty the key in between.
    let Some(expiry) = present.unwrap_or(pop.expiry).filter(|_| present.is_none() || moves_elements) else {
        return Ok(());
    };
    if !moves_elements {
        cx.log(&args.iter().collect::<Vec<_>>());
        cx.keys.set_expiry(&key, Some(expiry));
        cx.happened(key, Event::EXPIRE);
    }
    cx.log(&[b"PEXPIREAT", key.bytes, &format_integer(expiry as i64)]);
    Ok(())
}

/// Rule 4: pushes the elements behind those that stay in front. Returns `false`, and changes nothing, if none does.
fn push_in_order(
    cx: &mut Exec,
    args: Args,
    (end, number): (End, u64),
    returned: &mut ReturnedElements,
) -> Result<bool, CommandError> {
    let returned_at = cx.number_pop();
    let (key, limits) = (cx.key(args, 1), &cx.limits.list);
    let (name, elements) = (hash_of((cx.session.db, key.bytes, end == End::Front)), 2..args.len());
    let mut list = cx.keys.edit::<List>(&key)?;
    let len = list.as_ref().len();
    let first = if end == End::Front { 0 } else { len.saturating_sub(1) };
    let outermost = || list.as_ref().iter_from(first, end.opposite());
    let hashes = outermost().map(|element| hash_of(&*element.item().to_bytes()));
    let count =
        returned.place((name, number, returned_at), elements.clone().rev().map(|at| args.get(at)), hashes);
    if count == 0 {
        return Ok(false);
    }
    let in_front: Vec<Vec<u8>> =
        outermost().take(count).map(|it| it.item().to_bytes().into_owned()).collect();
    let command: Vec<&[u8]> = args.iter().chain(in_front.iter().rev().map(Vec::as_slice)).collect();
    list.remove_range(if end == End::Front { 0 } else { len - count }, count, limits);
    list.push(command[2..].iter().copied(), end, limits);
    list.store();
    let (pop, event) = if end == End::Front { (b"LPOP", Event::LPUSH) } else { (b"RPOP", Event::RPUSH) };
    cx.changed(key, event, elements.len() as u64);
    cx.log(&[pop, key.bytes, &format_integer(count as i64)]);
    cx.log(&command);
    Ok(true)
}
