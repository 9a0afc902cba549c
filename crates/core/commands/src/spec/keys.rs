//! Key specifications: which arguments of a command are keys, as COMMAND INFO describes it.

use resp::Args;
use state::flags::KeyFlags;

/// Where a command's keys begin and how they go on (COMMAND INFO, key specifications).
#[derive(Clone, Copy, Debug)]
pub struct KeySpec {
    /// What the command does with these keys.
    pub flags: KeyFlags,
    /// Where the first key stands.
    pub begin: Begin,
    /// Which arguments from there are keys.
    pub find: Find,
    /// A remark that COMMAND INFO shows with the specification.
    pub notes: Option<&'static str>,
}

/// Where the first key of a specification stands.
#[derive(Clone, Copy, Debug)]
pub enum Begin {
    /// At this argument (0 is the command's name).
    Index(u8),
    /// After this keyword. The search starts at argument `from`; if that is negative, it starts so far from the end
    /// and goes backwards.
    Keyword(&'static str, i8),
    /// COMMAND INFO cannot tell.
    Unknown,
}

/// Which arguments, counted from the first key, are keys.
#[derive(Clone, Copy, Debug)]
pub enum Find {
    /// From the first key to `last`, each `step`-th argument. `limit` divides the number of arguments that may be
    /// keys; 0 and 1 mean no limit.
    Range {
        /// The last key, relative to the first, or from the end when negative.
        last: i8,
        /// Distance between keys.
        step: u8,
        /// By how much the number of remaining arguments is divided.
        limit: u8,
    },
    /// An argument says how many keys follow.
    KeyNum {
        /// Where the count stands, relative to the argument that [`Begin`] finds.
        at: u8,
        /// Where the first key stands, relative to the same argument.
        first: u8,
        /// Distance between keys.
        step: u8,
    },
    /// COMMAND INFO cannot tell.
    Unknown,
}

/// Keys in a simple range of arguments: COMMAND INFO's first key, last key and step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key; 0 if there are none.
    pub first: u8,
    /// The last key. A negative number counts from the end of the arguments: -1 is the last of them.
    pub last: i8,
    /// Distance between keys.
    pub step: u8,
}

impl KeyRange {
    /// No keys.
    pub const NONE: KeyRange = KeyRange { first: 0, last: 0, step: 0 };
}

/// The arguments do not say where keys are: a count that is no number, or more keys than arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeysNotFound;

impl Begin {
    /// Returns where the first key stands, or `None` if the keyword is missing, and the keys with it.
    pub(crate) fn find(self, args: Args<'_>) -> Result<Option<i64>, KeysNotFound> {
        let is_keyword = |at: usize, keyword: &str| args[at].eq_ignore_ascii_case(keyword.as_bytes());
        match self {
            Begin::Index(at) => Ok(Some(at.into())),
            Begin::Unknown => Err(KeysNotFound),
            Begin::Keyword(keyword, from) => {
                let len = args.len();
                let found = if from > 0 {
                    // Redis leaves the last argument out, because no key can follow it.
                    (from as usize..len.saturating_sub(1)).find(|&at| is_keyword(at, keyword))
                } else {
                    let start = len.wrapping_add_signed(from.into());
                    // The command's name and the argument after it cannot be the keyword.
                    (2..=start.min(len - 1)).rev().find(|&at| start < len && is_keyword(at, keyword))
                };
                Ok(found.map(|at| at as i64 + 1))
            }
        }
    }
}

impl Find {
    /// Returns the first key, the last key and the step.
    pub(crate) fn range(self, args: Args<'_>, begin: i64) -> Result<(i64, i64, u8), KeysNotFound> {
        let argc = args.len() as i64;
        match self {
            Find::Unknown => Err(KeysNotFound),
            Find::Range { last, step, .. } if last >= 0 => Ok((begin, begin + i64::from(last), step)),
            Find::Range { last, step, limit: 0 } => Ok((begin, argc + i64::from(last), step)),
            Find::Range { last, step, limit } => {
                Ok((begin, begin + (argc - begin) / i64::from(limit) + i64::from(last), step))
            }
            Find::KeyNum { at, first, step } => {
                let count = args.try_get((begin + i64::from(at)) as usize).ok_or(KeysNotFound)?;
                let count = resp::parse_integer(count).filter(|n| (0..=argc).contains(n));
                let first = begin + i64::from(first);
                Ok((first, first + (count.ok_or(KeysNotFound)? - 1) * i64::from(step), step))
            }
        }
    }
}

/// Specifies one key, at this argument.
pub const fn at(index: u8, flags: &[KeyFlags]) -> KeySpec {
    through(index, 0, 1, flags)
}

/// Specifies keys from this argument to `last`, each `step`-th. `last` is relative to the first; a negative number
/// counts from the end.
pub const fn through(index: u8, last: i8, step: u8, flags: &[KeyFlags]) -> KeySpec {
    let find = Find::Range { last, step, limit: 0 };
    KeySpec { flags: KeyFlags::of(flags), begin: Begin::Index(index), find, notes: None }
}

impl KeySpec {
    /// Calls `f` with the index of each key. Fails if the arguments do not tell where all keys are; `f` may have been called
    /// before.
    pub(crate) fn for_each_key(&self, args: Args<'_>, f: &mut dyn FnMut(usize)) -> Result<(), KeysNotFound> {
        let Some(begin) = self.begin.find(args)? else { return Ok(()) };
        let (first, last, step) = self.find.range(args, begin)?;
        if last >= args.len() as i64 || last < first || first >= args.len() as i64 {
            return Err(KeysNotFound);
        }
        (first..=last).step_by(step.into()).for_each(|at| f(at as usize));
        match self.flags.has(KeyFlags::INCOMPLETE) {
            true => Err(KeysNotFound),
            false => Ok(()),
        }
    }

    /// Adds a remark, which COMMAND INFO shows.
    pub const fn noted(mut self, remark: &'static str) -> KeySpec {
        self.notes = Some(remark);
        self
    }
}

/// Returns the range that stands for all specifications, as Redis's `populateCommandLegacyRangeSpec` does, and
/// whether there may be keys outside of it.
pub(crate) const fn simple_range(specs: &[KeySpec]) -> (KeyRange, bool) {
    let mut range = KeyRange::NONE;
    let mut movable = false;
    let mut i = 0;
    while i < specs.len() {
        let incomplete = specs[i].flags.has(KeyFlags::INCOMPLETE);
        match (specs[i].begin, specs[i].find) {
            (Begin::Index(first), Find::Range { last, step, .. }) => {
                let last = if last >= 0 { last + first as i8 } else { last };
                if specs.len() == 1 {
                    return (KeyRange { first, last, step }, incomplete);
                }
                if step != 1 || (range.first != 0 && range.last != first as i8 - 1) {
                    movable = true;
                } else {
                    movable = movable || incomplete;
                    let begin = if range.first == 0 { first } else { range.first };
                    range = KeyRange { first: begin, last, step: 1 };
                }
            }
            _ => movable = true,
        }
        i += 1;
    }
    (range, movable)
}
