//! What a call of a command costs, if that has a bound that is known before it runs. Only such commands run in a helped turn
//! (rule R15).
//!
//! None of them makes a value grow by more than its arguments, or gives it another name. So what holds for each command of a
//! pipeline before the first one runs, holds for all of them.

use resp::Args;

/// What the cost of a command grows with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// Its arguments, and values that lie in their records: these are copied or searched whole. The size of another value does
    /// not count, because it is passed by reference, has an index, and is freed in steps.
    Arguments,
    /// Its arguments, and all values under its keys.
    Values,
}

impl Cost {
    /// Returns the cost of a call with these arguments.
    pub(crate) fn with(self, args: Args<'_>) -> Cost {
        // With these options, SET and DELEX hash the whole value.
        let hashes = |arg: &[u8]| arg.eq_ignore_ascii_case(b"ifdeq") || arg.eq_ignore_ascii_case(b"ifdne");
        if args.len() > 3 && args.iter().any(hashes) {
            Cost::Values
        } else {
            self
        }
    }
}
