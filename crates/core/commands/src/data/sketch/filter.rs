//! What the commands on Bloom and Cuckoo filters share: looking items up, and adding them to a filter that may be made or grow.

use super::Outcome;
use super::access::{change, read};
use crate::framework::{Event, Exec};
use datatypes::extension::Value;
use keyspace::Key;
use resp::{Args, Reply};
use sketches::{Refused, Room};
use smallvec::SmallVec;
use state::error::CommandError;

/// A Bloom filter or a Cuckoo filter.
pub(super) trait Filter: Value {
    /// The event of added items.
    const ADDED: Event;
    /// The command that adds items, and the word that it has between the key and them.
    const LOGGED_AS: (&'static [u8], Option<&'static [u8]>);

    /// Returns whether the item may be in the filter.
    fn has(&self, item: &[u8]) -> bool;

    /// Returns the error for an item that does not fit.
    fn full(&self) -> CommandError;
}

/// BF.EXISTS key item, CF.EXISTS key item. As in Redis, a key of another type has no items.
pub(super) fn exists<T: Filter>(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.bool(read::<T>(cx, args).is_ok_and(|filter| filter.is_some_and(|filter| filter.has(args.get(2)))));
    Ok(())
}

/// BF.MEXISTS key item [item ...], CF.MEXISTS key item [item ...]
pub(super) fn mexists<T: Filter>(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let filter = read::<T>(cx, args).ok().flatten();
    reply.array(args.len() - 2);
    args.from(2).iter().for_each(|item| reply.bool(filter.is_some_and(|filter| filter.has(item))));
    Ok(())
}

/// Adds the arguments from `first` on to the filter under the first key, and logs that.
///
/// `make` is called if there is no key: it makes the key and logs that. `add` returns whether it has added an item. `tell` hears
/// what became of each item.
#[inline]
pub(super) fn add_items<T: Filter>(
    cx: &mut Exec,
    (args, first): (Args, usize),
    make: impl Fn(&mut Exec, Key) -> Outcome,
    add: impl Fn(&mut T, &[u8], Room<'_>) -> Result<bool, Refused>,
    mut tell: impl FnMut(Result<bool, CommandError>),
) -> Outcome {
    let key = cx.key(args, 1);
    let (mut next, mut is_made) = (first, false);
    // The indexes of the items that were added, and why one was refused.
    let (mut added, mut refusal) = (SmallVec::<usize, 16>::new(), None);
    // The node cannot be asked for room while the filter is open. So an item that needs room ends a round, and is tried again.
    let mut answer: Option<Outcome> = None;
    while next < args.len() {
        let (before, mut wanted) = (added.len(), None);
        let found = change(cx, &key, |filter: &mut T| {
            while next < args.len() {
                let outcome = add(filter, args.get(next), &mut |bytes| {
                    wanted = answer.is_none().then_some(bytes);
                    answer.take_if(|answer| answer.is_ok()).is_some()
                });
                if wanted.is_some() {
                    break;
                }
                if outcome == Ok(true) {
                    added.push(next);
                }
                tell(outcome.map_err(|why| {
                    let error = match (why, &answer) {
                        (Refused::Full, _) => filter.full(),
                        (_, Some(Err(error))) => error.clone(),
                        _ => why.into(),
                    };
                    refusal.insert(error).clone()
                }));
                next += 1;
            }
            Ok(added.len() > before)
        })?;
        if found.is_none() {
            make(cx, key)?;
            is_made = true;
        } else if let Some(bytes) = wanted {
            answer = Some(cx.room_for(bytes));
        }
    }
    cx.changed(key, T::ADDED, added.len() as u64);
    if !added.is_empty() && (is_made || refusal.is_some()) {
        let (command, word) = T::LOGGED_AS;
        let taken = added.iter().map(|&at| args.get(at));
        cx.log(&[command, key.bytes].into_iter().chain(word).chain(taken).collect::<Vec<_>>());
    }
    // An error inside the reply would leave a replica without the item in silence. Redis may have had room for it.
    refusal.filter(|_| cx.session.stream.is_some()).map_or(Ok(()), Err)
}

/// Reads options up to the word ITEMS. `option` gets a name and the next argument, and returns how many arguments it has used.
/// Returns the index of the first item, and whether the filter may be made.
pub(super) fn insert_options(
    args: Args,
    mut option: impl FnMut(&[u8], Option<&[u8]>) -> Result<usize, CommandError>,
) -> Result<(usize, bool), CommandError> {
    let (mut at, mut may_make) = (2, true);
    while at + 1 < args.len() {
        let name = args.get(at);
        if name.eq_ignore_ascii_case(b"items") {
            return Ok((at + 1, may_make));
        } else if name.eq_ignore_ascii_case(b"nocreate") {
            (at, may_make) = (at + 1, false);
        } else {
            at += option(name, args.try_get(at + 1))?;
        }
    }
    Err(CommandError::Syntax)
}
