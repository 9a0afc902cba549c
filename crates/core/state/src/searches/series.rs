//! Queries that choose time series by their labels. They have the jobs, waves and limits of search, and the keyspace's index of labels.
//!
//! ```text
//!     each slice: a walk over its labels --Finds--> the client's core: sorts, groups and writes, in steps
//! ```
//!
//! 1. A job *reduces*: it joins the rows of each group of GROUPBY, and tells each name or value of TS.QUERYLABELS once. Another node
//!    does so only if it is asked to.
//! 2. Only the client's node knows the user. So other nodes name the key of each series, unless that user may read all.
//! 3. LATEST needs the source of each compaction. If a job does not have one, a round asks the cores for the open buckets of all
//!    rules between two slices, and the first round is done again with them. Slices may move meanwhile.

mod answer;
mod finds;
mod groups;
mod rows;
mod walk;

pub use answer::Answer;
pub use finds::Finds;
pub use rows::{RowWriter, Rows, write_labels};
pub(super) use walk::Walk;

use super::Held;
use crate::clients::key_reading::Reading;
use crate::error::CommandError;
use crate::flow::budget::Budget;
use acl::UserId;
use config::Config;
use finds::Found;
use groups::{Groups, Reduction};
use keyspace::{Entry, ValueRef};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use timeseries::{Filter, Range, Reducer, Sample, Series};

/// The most bytes of the reply to a read of series or arrays, and of what a query holds for it.
pub const RESULT_BYTES: usize = 512 << 20;
/// So many bytes of keys and labels are copied for one unit of [`search::STEP`].
const BYTES_A_UNIT: usize = 64;

/// Returns the series that a key holds.
pub fn series_of(entry: Entry<'_>) -> Option<&Series> {
    match entry.value() {
        ValueRef::Extension(value) => value.downcast(),
        _ => None,
    }
}

/// Claims so many bytes for a query. Fails if `maxmemory` leaves no room for them.
pub fn fit(held: &mut Held, buffers: &Arc<Budget>, bytes: usize) -> Result<(), CommandError> {
    held.fit(buffers, bytes).map_err(|_| CommandError::series_need_memory())
}

/// A command that chooses series.
#[derive(Debug)]
pub struct Selection {
    /// The database.
    pub db: u16,
    filter: Filter,
    wanted: Wanted,
    /// The labels that the reply has.
    pub shown: Shown,
    /// Whether the command has LATEST.
    pub wants_latest: bool,
    /// The index of an argument that means nothing. Other nodes do not get it, because some versions refuse it.
    pub skipped: Option<usize>,
    /// The client, unless another node has asked.
    reader: Option<Reader>,
    /// Rule 1.
    pub reduces: bool,
    /// The most bytes of the result, and those that the jobs of this node hold in the current round.
    pub most_bytes: usize,
    taken: AtomicUsize,
}

/// What a command wants of the series.
#[derive(Debug)]
pub enum Wanted {
    /// Their keys.
    Keys,
    /// The names of their labels.
    Names,
    /// The values of this label.
    Values(Vec<u8>),
    /// The last sample of each.
    Last,
    /// The rows of each.
    Rows {
        /// Which samples, and how they are aggregated.
        range: Range,
        /// Whether series without rows are left out.
        excludes_empty: bool,
    },
    /// The rows of all series that have the same value of a label, joined by their times.
    Groups {
        /// Which samples, and how they are aggregated.
        range: Range,
        /// The label.
        label: Vec<u8>,
        /// What joins the values of one time.
        reducer: Reducer,
    },
}

/// The labels that a reply has for each series.
#[derive(Debug)]
pub enum Shown {
    /// None of them.
    None,
    /// All of them.
    All,
    /// These names, in the order of the reply and as a set.
    Selected(Vec<Vec<u8>>, BTreeSet<Vec<u8>>),
}

/// The client of a query.
struct Reader {
    config: Arc<Config>,
    user: UserId,
    /// The index of the command in the table.
    command: usize,
    reads_all: bool,
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.user.fmt(f)
    }
}

impl Selection {
    /// Returns a selection without options.
    pub fn new(db: u16, filter: Filter, wanted: Wanted) -> Selection {
        Selection {
            db,
            filter,
            wanted,
            shown: Shown::None,
            wants_latest: false,
            skipped: None,
            reader: None,
            reduces: true,
            most_bytes: RESULT_BYTES,
            taken: AtomicUsize::new(0),
        }
    }

    /// Gives the selection the rights of a user for the command with this index in the table.
    pub fn set_reader(&mut self, config: &Arc<Config>, user: UserId, command: usize) {
        let any = Reading { command, db: self.db, key: b"" };
        let reads_all =
            config.users().get(user).map_or(user == UserId::NODE, |it| it.reads_all_keys_in(&any));
        self.reader = Some(Reader { config: Arc::clone(config), user, command, reads_all });
    }

    /// Returns whether other nodes are asked to reduce (rules 1 and 2).
    pub(super) fn has_others_reduce(&self) -> bool {
        match self.wanted {
            Wanted::Groups { .. } => true,
            Wanted::Names | Wanted::Values(_) => self.reader.as_ref().is_some_and(|reader| reader.reads_all),
            Wanted::Keys | Wanted::Last | Wanted::Rows { .. } => false,
        }
    }

    /// Returns whether the reply shows a series. A list leaves out one that the user may not read, and a query for samples fails.
    fn shows(&self, key: &[u8]) -> Result<bool, CommandError> {
        let may_read = |Reader { config, user, command, reads_all }: &Reader| {
            let reading = Reading { command: *command, db: self.db, key };
            *reads_all || config.users().get(*user).is_some_and(|user| user.check(&reading).is_ok())
        };
        match self.wanted {
            _ if self.reader.as_ref().is_none_or(may_read) => Ok(true),
            Wanted::Keys | Wanted::Names | Wanted::Values(_) => Ok(false),
            Wanted::Last | Wanted::Rows { .. } | Wanted::Groups { .. } => {
                Err(CommandError::series_not_permitted())
            }
        }
    }

    /// Returns whether the reply needs a label.
    fn needs(&self, name: &[u8]) -> bool {
        match (&self.wanted, &self.shown) {
            (Wanted::Values(label) | Wanted::Groups { label, .. }, _) => label == name,
            (Wanted::Names, _) | (_, Shown::All) => true,
            (_, Shown::Selected(_, names)) => names.contains(name),
            (_, Shown::None) => false,
        }
    }

    fn reduction(&self) -> Option<Reduction<'_>> {
        match &self.wanted {
            Wanted::Groups { range, reducer, .. } => Some((range, *reducer)),
            _ => None,
        }
    }

    /// Fails if a result of so many bytes is too large.
    fn check_size(&self, bytes: usize) -> Result<(), CommandError> {
        (bytes <= self.most_bytes).then_some(()).ok_or_else(CommandError::series_result_too_large)
    }

    /// Counts so many bytes for a job, in place of those that it has `counted`. Fails if all jobs together hold too many.
    fn count(&self, counted: &mut usize, bytes: usize) -> Result<(), CommandError> {
        let more = bytes.wrapping_sub(std::mem::replace(counted, bytes));
        self.check_size(self.taken.fetch_add(more, Ordering::Relaxed).wrapping_add(more))
    }
}

/// The keys of a rule.
#[derive(Debug)]
pub struct Link {
    source: Vec<u8>,
    destination: Vec<u8>,
}

/// What the jobs of a round do.
#[derive(Debug)]
pub enum Round {
    /// They find the series.
    First,
    /// They tell the open buckets of these rules.
    Open(Vec<Link>),
    /// They find the series again, and know those buckets by their destinations.
    Again(BTreeMap<Vec<u8>, Sample>),
}
