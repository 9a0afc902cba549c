//! Keeps RedisJSON and Ringslot equal when one is the replica of the other.
//!
//! ```text
//!     from Redis     a write with a Dispute fails, and so stops the replica
//!     to anybody     JSON.DEL k $.a[?(@ > 1)]   is logged as   JSON.DEL k $["a"][4], JSON.DEL k $["a"][2]
//! ```
//!
//! The differences were found by running RedisJSON 2.8.3.

use super::{Plan, Write};
use crate::edit::{Change, Place};
use crate::path::{Located, Path};
use crate::{Json, Origin};

/// About the bytes that a logged command has beside its arguments.
const FRAME_BYTES: usize = 40;
/// By how many bytes the steps of a write may be longer than the document.
const SPARE_BYTES: usize = 1 << 10;

/// On which servers a write may have another effect than here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dispute {
    None,
    /// RedisJSON 2.8 has a fault, which contradicts the documentation.
    RedisStack,
    /// RedisJSON 2.8 has another rule, which later versions may share.
    Redis,
}

impl Dispute {
    /// Raises the dispute to this one if the condition holds.
    #[inline]
    pub fn raise_if(&mut self, differs: bool, to: Dispute) {
        if differs {
            *self = to.max(*self);
        }
    }

    pub fn concerns(self, origin: Origin) -> bool {
        match origin {
            Origin::RedisStack => self >= Dispute::RedisStack,
            Origin::Redis => self == Dispute::Redis,
            Origin::Ringslot | Origin::ValkeyClient | Origin::Valkey => false,
        }
    }
}

/// A write to one place, on which all servers agree.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    /// A path of names and indexes.
    pub path: Vec<u8>,
    /// The value that JSON.SET puts there. Without one, the step is the original command with this path.
    pub value: Option<Vec<u8>>,
}

impl Write {
    /// Returns whether it matters that RedisJSON changes one match after the other, even if they are equal or lie in each other.
    pub(super) fn depends_on_order(&self, matches: &[Located<'_>]) -> bool {
        if matches.len() < 2 {
            return false;
        }
        let (only_arrays, minds_nesting) = match self {
            Write::Set(value, _) if !value.json().is_container() => return false,
            Write::Clear => return false,
            Write::Set(..) | Write::Merge(_) => (false, true),
            Write::Insert(Some(_), _) | Write::Pop(_) | Write::Trim(..) => (true, true),
            _ => (false, false),
        };
        let changed = matches.iter().filter(|found| !only_arrays || found.value.is_array());
        let mut places: Vec<&Place> = changed.map(|found| &found.place).collect();
        places.sort_unstable();
        places.windows(2).any(|two| two[0] == two[1] || (minds_nesting && two[1].starts_with(two[0])))
    }
}

/// Returns whether JSON.DEL of RedisJSON 2.8 may leave one of these matches, none of which lies in another. That version takes
/// `$.a[10]` for a part of `$.a[1]`, and `$.ab` for a part of `$.a`.
pub(super) fn stack_deletes_fewer(root: Json<'_>, matches: &[Located<'_>]) -> bool {
    let label = |parent: Json<'_>, rank: u32| match parent.children_from(rank as usize).next() {
        Some(member) if parent.is_object() => member.name.to_vec(),
        _ => rank.to_string().into_bytes(),
    };
    let mut open = vec![(root, matches, 0)];
    while let Some((parent, within, depth)) = open.pop() {
        if within.len() < 2 {
            continue;
        }
        // The children that are a match or contain some, and whether they are one.
        let mut children = Vec::new();
        for group in within.chunk_by(|a, b| a.place[depth] == b.place[depth]) {
            let rank = group[0].place[depth];
            children.push((label(parent, rank), group[0].place.len() == depth + 1));
            open.extend(parent.child(rank as usize).map(|child| (child, group, depth + 1)));
        }
        children.sort_unstable();
        // A comma in a name counts there as the step to a child.
        let has_comma = children.iter().any(|(label, _)| label.contains(&b','));
        if children.windows(2).any(|two| (two[0].1 || has_comma) && two[1].0.starts_with(&two[0].0)) {
            return true;
        }
    }
    false
}

impl Plan<'_> {
    /// Returns whether RedisJSON does the same to this document if it gets the write as it is.
    pub fn is_portable(&self, write: &Write, path: &Path<'_>) -> bool {
        let deletes_several = matches!(write, Write::Delete) && self.changed > 1;
        // RedisJSON adds a member only by a path of names and indexes.
        let is_accepted = path.is_simple() && (self.has_matches || path.is_singular());
        !self.is_valkeys_own && self.dispute == Dispute::None && is_accepted && !deletes_several
    }

    /// Returns the write as steps, in their order, from the unchanged document. Each repeats `argument_bytes` of the command.
    /// Returns `None` if the whole document is shorter, if a name has no portable spelling, or if only Valkey has such a step.
    pub fn steps(
        &self,
        write: &Write,
        path: &Path<'_>,
        root: Json<'_>,
        argument_bytes: usize,
    ) -> Option<Vec<Step>> {
        let mut steps = Vec::new();
        let mut room = self.edits.most_bytes() + argument_bytes + SPARE_BYTES;
        let mut push = |place: &[u32], value: Option<&[u8]>| {
            let mut spelled = spell(root, place)?;
            if !self.has_matches {
                push_name(path.last_name()?, &mut spelled)?;
            }
            room = room.checked_sub(spelled.len() + argument_bytes + FRAME_BYTES)?;
            (spelled.len() <= crate::limits::PATH_BYTES)
                .then(|| steps.push(Step { path: spelled, value: value.map(<[u8]>::to_vec) }))
        };
        if !self.merged.is_empty() {
            self.merged.iter().try_for_each(|place| push(place, None))?;
            return Some(steps);
        }
        let mut last = None;
        for (place, change) in self.edits.iter() {
            match (write, change) {
                (_, Change::Replace(text)) if self.is_valkeys_own && self.has_matches => {
                    push(place, Some(text))?
                }
                _ if self.is_valkeys_own => return None,
                (Write::Set(value, _), _) => push(place, Some(&value.text))?,
                (Write::Compute(..), Change::Replace(number)) => push(place, Some(number))?,
                (Write::Delete, Change::Splice { ranks, .. }) => {
                    push(&[place, &[ranks.start as u32]].concat(), None)?
                }
                // JSON.ARRTRIM has an edit for each end.
                _ if last == Some(place) => {}
                _ => push(place, None)?,
            }
            last = Some(place);
        }
        Some(steps)
    }
}

/// Returns the path of a place. Fails if a name has escapes or begins with a space.
fn spell(mut value: Json<'_>, place: &[u32]) -> Option<Vec<u8>> {
    let mut path = vec![b'$'];
    for &rank in place {
        let child = value.children_from(rank as usize).next().expect("the place is in the document");
        match value.is_object() {
            true => push_name(child.name, &mut path)?,
            false => path.extend(format!("[{rank}]").bytes()),
        }
        value = child.value;
    }
    Some(path)
}

fn push_name(escaped: &[u8], path: &mut Vec<u8>) -> Option<()> {
    (!escaped.contains(&b'\\') && !escaped.starts_with(b" "))
        .then(|| path.extend([b"[\"", escaped, b"\"]"].into_iter().flatten()))
}
