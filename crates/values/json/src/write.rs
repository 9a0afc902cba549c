//! What each writing command does to the values that its path selects.
//!
//! 1. A value that a path selects twice is changed once.
//! 2. If a write replaces, removes or merges into a value, it passes over the matches within that value.
//! 3. A write from Redis or Valkey fails if it has had another effect there. To follow them would be wrong later: the AOF and
//!    further replicas get the same command, and do not know where it came from.
//! 4. The write of a client of Valkey has Valkey's effect. If that is another one, the write is logged by its result.

mod merge;
mod portable;

use crate::edit::{Bytes, Change, Edits, Place};
use crate::path::{Located, Path};
use crate::{Arithmetic, Budget, Error, Fragment, Json, Number, Origin, Type, limits, text};
use smallvec::SmallVec;

pub(crate) use portable::Dispute;
pub use portable::Step;

/// When JSON.SET sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Without an option.
    Always,
    /// NX: if the path has no match.
    IfAbsent,
    /// XX: if the path has a match.
    IfPresent,
}

/// A write, without its path.
#[derive(Clone, Debug)]
pub enum Write {
    /// Replaces the values, or adds a member.
    Set(Fragment, Condition),
    /// Applies a merge patch (RFC 7396), or adds a member.
    Merge(Fragment),
    /// Removes the values. The caller removes the key if the path is the root, or leaves it empty.
    Delete,
    /// Empties arrays and objects, and sets numbers to 0.
    Clear,
    /// Negates booleans.
    Toggle,
    /// Computes new numbers from the old ones and this one.
    Compute(Arithmetic, Number),
    /// Appends this string to strings.
    AppendString(Fragment),
    /// Inserts elements before an index, or at the end.
    Insert(Option<i64>, Fragment),
    /// Removes the element at an index, or the nearest.
    Pop(i64),
    /// Keeps the elements from one index to another, with both.
    Trim(i64, i64),
}

/// What a write has done to one value.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// Nothing, because the value has this type.
    WrongType(Type),
    /// The array or string has this length now.
    Length(usize),
    /// The new number.
    Number(Number),
    /// The new boolean.
    Boolean(bool),
    /// The text of the removed element, unless the array was empty.
    Popped(Option<Vec<u8>>),
}

/// A write that is checked, and ready to be applied.
#[derive(Debug)]
pub struct Plan<'w> {
    /// The changes.
    pub edits: Edits<'w>,
    /// How many values are changed.
    pub changed: usize,
    /// An outcome for each match, in the order of the path. Set, Merge, Delete and Clear have none.
    pub outcomes: SmallVec<Outcome, 1>,
    /// Whether the path has selected a value.
    pub has_matches: bool,
    /// The values into which a patch is merged.
    merged: SmallVec<Place, 1>,
    dispute: Dispute,
    /// Whether the write has an effect that only valkey-json gives it (rule 4).
    is_valkeys_own: bool,
}

struct Planner<'w, 'b> {
    plan: Plan<'w>,
    origin: Origin,
    budget: &'b mut Budget,
}

impl Write {
    /// Works out what the write does to a document. Fails if it cannot be done to every match.
    pub fn plan(
        &self,
        root: Json<'_>,
        path: &Path<'_>,
        origin: Origin,
        budget: &mut Budget,
    ) -> Result<Plan<'_>, Error> {
        let (matches, mut dispute) = path.locate(root, origin, budget)?;
        dispute.raise_if(self.depends_on_order(&matches), Dispute::Redis);
        let plan = Plan {
            edits: Edits::new(root),
            changed: 0,
            outcomes: SmallVec::new(),
            has_matches: !matches.is_empty(),
            merged: SmallVec::new(),
            dispute,
            is_valkeys_own: false,
        };
        let mut planner = Planner { plan, origin, budget };
        match self {
            Write::Set(value, condition) => planner.set(root, path, matches, value, *condition)?,
            Write::Merge(patch) if matches.is_empty() => {
                planner.add_member(root, path, patch)?;
                planner.unlike_valkey_if(|| planner.plan.changed > 0 && patch.removes())?;
            }
            Write::Merge(patch) => {
                planner.budget.allow(patch.text.len());
                for found in outermost(matches) {
                    check_depth(found.place.len(), patch)?;
                    planner.plan.merged.push(found.place.clone());
                    planner.merge(found.place, found.value, patch.json())?;
                    planner.plan.changed += 1;
                }
            }
            Write::Delete => {
                let matches = outermost(matches);
                if origin == Origin::RedisStack && portable::stack_deletes_fewer(root, &matches) {
                    return Err(Error::UnlikeRedis);
                }
                matches.into_iter().try_for_each(|found| planner.delete(found))?;
            }
            Write::Clear => outermost(matches).into_iter().try_for_each(|found| planner.clear(found))?,
            _ => planner.each(self, matches)?,
        }
        if planner.plan.dispute.concerns(origin) {
            return Err(Error::UnlikeRedis);
        }
        planner.plan.edits.sort();
        Ok(planner.plan)
    }
}

type Matches<'a> = SmallVec<Located<'a>, 1>;

/// Applies rules 1 and 2.
fn outermost(mut matches: Matches<'_>) -> Matches<'_> {
    matches.sort_unstable_by(|a, b| a.place.cmp(&b.place));
    matches.dedup_by(|later, earlier| later.place.starts_with(&earlier.place));
    matches
}

fn check_depth(levels_above: usize, new: &Fragment) -> Result<(), Error> {
    if levels_above + new.depth > limits::DEPTH {
        return Err(Error::TooDeep);
    }
    Ok(())
}

fn removal(ranks: std::ops::Range<usize>) -> Change<'static> {
    Change::Splice { ranks, items: Bytes::Borrowed(b"") }
}

impl<'w> Planner<'w, '_> {
    fn change(&mut self, place: &Place, value: Json<'_>, change: Change<'w>) -> Result<(), Error> {
        self.budget.spend(place.len())?;
        self.plan.edits.push(place.clone(), value, change)
    }

    fn replace(&mut self, found: &Located<'_>, text: &'w [u8]) -> Result<(), Error> {
        self.change(&found.place, found.value, Change::Replace(Bytes::Borrowed(text)))
    }

    /// Applies rule 3.
    fn unlike_valkey_if(&self, differs: impl FnOnce() -> bool) -> Result<(), Error> {
        if self.origin == Origin::Valkey && differs() {
            return Err(Error::UnlikeValkey);
        }
        Ok(())
    }

    /// Applies rules 3 and 4 where Valkey has another effect. Returns whether the write is to have that one.
    fn follows_valkey_if(&mut self, differs: bool) -> Result<bool, Error> {
        self.unlike_valkey_if(|| differs)?;
        let follows = differs && self.origin == Origin::ValkeyClient;
        self.plan.is_valkeys_own |= follows;
        Ok(follows)
    }

    fn count(&mut self, container: Json<'_>) -> Result<usize, Error> {
        self.budget.read(container.scanned_bytes())?;
        Ok(container.count())
    }

    fn set(
        &mut self,
        root: Json<'_>,
        path: &Path<'_>,
        matches: Matches<'_>,
        value: &'w Fragment,
        condition: Condition,
    ) -> Result<(), Error> {
        if condition == if matches.is_empty() { Condition::IfPresent } else { Condition::IfAbsent } {
            return Ok(());
        }
        if matches.is_empty() {
            self.add_member(root, path, value)?;
            // Valkey adds nothing during a recursive descent.
            return self.unlike_valkey_if(|| self.plan.changed > 0 && path.descends());
        }
        let may_add = self.origin == Origin::Valkey
            || self.origin == Origin::ValkeyClient && condition == Condition::Always;
        if may_add && !path.descends() && !path.is_singular() {
            // Valkey also adds the member to the objects that lack it.
            self.add_member(root, path, value)?;
            self.follows_valkey_if(self.plan.changed > 0)?;
        }
        for found in outermost(matches) {
            check_depth(found.place.len(), value)?;
            self.replace(&found, &value.text)?;
            self.plan.changed += 1;
        }
        Ok(())
    }

    /// Adds the member that ends the path to the objects that lack it.
    fn add_member(&mut self, root: Json<'_>, path: &Path<'_>, value: &Fragment) -> Result<(), Error> {
        let Some((name, mut parents)) = path.locate_parents(root, self.budget)? else {
            return Ok(());
        };
        parents.sort_unstable_by(|a, b| a.place.cmp(&b.place));
        parents.dedup_by(|a, b| a.place == b.place);
        for parent in
            parents.iter().filter(|parent| parent.value.is_object() && parent.value.member(name).is_none())
        {
            check_depth(parent.place.len() + 1, value)?;
            // Valkey takes these characters in a new name for those of a JSON Pointer.
            self.unlike_valkey_if(|| name.iter().any(|byte| b"/~".contains(byte)))?;
            let len = self.count(parent.value)?;
            let items = [b"\"", name, b"\":", &value.text].concat().into();
            self.change(&parent.place, parent.value, Change::Splice { ranks: len..len, items })?;
            self.plan.changed += 1;
        }
        Ok(())
    }

    fn delete(&mut self, Located { mut place, value }: Located<'_>) -> Result<(), Error> {
        self.plan.changed += 1;
        match place.pop() {
            Some(rank) => self.change(&place, value, removal(rank as usize..rank as usize + 1)),
            None => Ok(()),
        }
    }

    fn clear(&mut self, found: Located<'_>) -> Result<(), Error> {
        let value = found.value;
        // Valkey also empties strings, and sets booleans to false.
        let is_set = value.boolean() == Some(true) || value.type_of() == Type::String && value.text_len() > 2;
        let clears_more = self.follows_valkey_if(is_set)?;
        let cleared: &[u8] = match value.type_of() {
            Type::String if clears_more => b"\"\"",
            Type::Boolean if clears_more => b"false",
            Type::Array if value.text_len() > 2 => b"[]",
            Type::Object if value.text_len() > 2 => b"{}",
            _ if value.number().is_none_or(|number| number.to_f64() == 0.0) => return Ok(()),
            Type::Number if self.origin == Origin::ValkeyClient => {
                self.plan.is_valkeys_own = true;
                b"0.0"
            }
            _ => b"0",
        };
        self.plan.changed += 1;
        self.replace(&found, cleared)
    }

    /// Plans a write that has an outcome for each match.
    fn each(&mut self, write: &'w Write, matches: Matches<'_>) -> Result<(), Error> {
        let mut order: SmallVec<usize, 1> = (0..matches.len()).collect();
        order.sort_unstable_by_key(|&index| &matches[index].place);
        self.plan.outcomes.resize(matches.len(), Outcome::Popped(None));
        for same in order.chunk_by(|&a, &b| matches[a].place == matches[b].place) {
            let found = &matches[same[0]];
            let outcome = self.one(write, found, same.len())?;
            self.plan.changed += usize::from(!matches!(outcome, None | Some(Outcome::Popped(None))));
            let outcome = outcome.unwrap_or_else(|| Outcome::WrongType(found.value.type_of()));
            same[1..].iter().for_each(|&index| self.plan.outcomes[index] = outcome.clone());
            self.plan.outcomes[same[0]] = outcome;
        }
        Ok(())
    }

    /// Plans the write for a value that the path selects so many times. Returns nothing if it has the wrong type.
    fn one(&mut self, write: &'w Write, found: &Located<'_>, times: usize) -> Result<Option<Outcome>, Error> {
        let Located { place, value } = found;
        Ok(Some(match write {
            Write::Toggle => {
                let Some(old) = value.boolean() else { return Ok(None) };
                self.replace(found, if old { b"false" } else { b"true" })?;
                Outcome::Boolean(!old)
            }
            Write::Compute(arithmetic, operand) => {
                let Some(old) = value.number() else { return Ok(None) };
                let (mut new, mut text) = (arithmetic.of(old, *operand)?, SmallVec::new());
                self.unlike_valkey_if(|| !arithmetic.is_like_valkey(old, *operand, new))?;
                self.plan.dispute.raise_if(!Arithmetic::is_like_redis(old, *operand, new), Dispute::Redis);
                // Valkey writes a whole result without a fraction.
                if let Some(whole) = new.as_whole().filter(|_| self.origin == Origin::ValkeyClient) {
                    (new, self.plan.is_valkeys_own) = (whole, true);
                }
                new.print(&mut text);
                self.change(place, *value, Change::Replace(Bytes::Made(text)))?;
                Outcome::Number(new)
            }
            Write::AppendString(string) => {
                let (Some(len), Some(added)) = (value.string_len(), string.json().escaped()) else {
                    return Ok(None);
                };
                // Valkey ends both strings at a zero byte.
                let has_zero = |escaped| memchr::memmem::find(escaped, b"\\u0000").is_some();
                self.unlike_valkey_if(|| has_zero(added) || value.escaped().is_some_and(has_zero))?;
                self.change(place, *value, Change::StringEnd { cut: 0, added: Bytes::Borrowed(added) })?;
                Outcome::Length(len + text::unescaped_len(added))
            }
            _ if !value.is_array() => return Ok(None),
            Write::Insert(index, elements) => self.insert(found, *index, elements)?,
            Write::Pop(index) => self.pop(found, *index, times)?,
            Write::Trim(start, stop) => self.trim(found, *start, *stop)?,
            Write::Set(..) | Write::Merge(_) | Write::Delete | Write::Clear => {
                unreachable!("these have no outcomes")
            }
        }))
    }

    fn insert(
        &mut self,
        array: &Located<'_>,
        index: Option<i64>,
        elements: &'w Fragment,
    ) -> Result<Outcome, Error> {
        check_depth(array.place.len() + 1, elements)?;
        let len = self.count(array.value)?;
        let rank = match index {
            None => len as i64,

            Some(index @ ..0) => index + len as i64,
            Some(index) => index,
        };
        let rank = usize::try_from(rank).ok().filter(|&rank| rank <= len).ok_or(Error::OutOfBounds)?;
        let items = Bytes::Borrowed(&elements.text);
        self.change(&array.place, array.value, Change::Splice { ranks: rank..rank, items })?;
        Ok(Outcome::Length(len + elements.count))
    }

    fn pop(&mut self, array: &Located<'_>, index: i64, times: usize) -> Result<Outcome, Error> {
        let len = self.count(array.value)? as i64;
        let rank = if index < 0 { index + len } else { index }.min(len - 1).max(0) as usize;
        let Some(element) = array.value.child(rank) else { return Ok(Outcome::Popped(None)) };
        self.budget.reply(element.text_len() * times)?;
        let mut text = Vec::with_capacity(element.text_len());
        element.print(&mut text);
        self.change(&array.place, array.value, removal(rank..rank + 1))?;
        Ok(Outcome::Popped(Some(text)))
    }

    fn trim(&mut self, array: &Located<'_>, start: i64, stop: i64) -> Result<Outcome, Error> {
        let len = self.count(array.value)?;
        let between = |start: i64, stop: i64| match (start.max(0), stop.min(len as i64 - 1)) {
            (start, stop) if start > stop => 0..0,
            (start, stop) => start as usize..stop as usize + 1,
        };
        let from_start = |index: i64| if index < 0 { (index + len as i64).max(0) } else { index };
        let mut kept = between(from_start(start), from_start(stop));
        // Valkey does not count from the end.
        if self.follows_valkey_if(between(start, stop) != kept)? {
            kept = between(start, stop);
        }
        for ranks in [0..kept.start, kept.end..len].into_iter().filter(|ranks| !ranks.is_empty()) {
            self.change(&array.place, array.value, removal(ranks))?;
        }
        Ok(Outcome::Length(kept.len()))
    }
}
