//! The limits of documents and paths, and the budget that keeps one command within them.

use crate::Error;
use crate::path::Patterns;

/// The most arrays and objects that lie within each other. This bounds every recursion over a value.
pub const DEPTH: usize = 128;
/// The most bytes of a document's text, which has to fit into one string of RDB and of the protocol.
pub const DOCUMENT_BYTES: usize = 512 << 20;
/// The most bytes of JSON text in one reply: the largest document, and what a reply puts around it.
pub const REPLY_BYTES: usize = DOCUMENT_BYTES + (1 << 20);
/// The most bytes of a path.
pub const PATH_BYTES: usize = 64 << 10;
/// The most filters, parentheses, calls and literals that lie within each other in a path.
pub const PATH_NESTING: usize = 32;
/// The most values that a path, or a beginning of it, selects. Each takes about 100 bytes while the command runs.
pub const MATCHES: usize = 2_000_000;
/// The steps that a command may take, beside one for each of the first [`DOCUMENT_BYTES`] of its documents. A step visits a value or reads 16 bytes.
pub const WORK: usize = 4_000_000;
/// The most bytes of a regular expression.
pub const PATTERN_BYTES: usize = 1 << 10;
/// The most bytes of a compiled regular expression.
pub const COMPILED_PATTERN_BYTES: usize = 1 << 20;

const BYTES_A_STEP: usize = 16;

/// What one command may still spend.
#[derive(Debug)]
pub struct Budget {
    steps: usize,
    /// The steps that documents may still add.
    allowance: usize,
    matches: usize,
    reply_bytes: usize,
    /// The regular expressions whose compilation is paid for.
    pub(crate) patterns: Patterns,
}

impl Budget {
    /// Returns the budget of a client's command.
    pub fn limited() -> Budget {
        Budget {
            steps: WORK,
            allowance: DOCUMENT_BYTES,
            matches: MATCHES,
            reply_bytes: REPLY_BYTES,
            patterns: Patterns::default(),
        }
    }

    /// Returns the budget of a command that a primary has already accepted.
    pub fn unlimited() -> Budget {
        Budget {
            steps: usize::MAX,
            allowance: 0,
            matches: usize::MAX,
            reply_bytes: usize::MAX,
            patterns: Patterns::default(),
        }
    }

    /// Adds the steps for a text of so many bytes that the command works on.
    pub fn allow(&mut self, bytes: usize) {
        let added = bytes.min(self.allowance);
        self.allowance -= added;
        self.steps += added;
    }

    /// Pays for so many bytes of the reply.
    pub fn reply(&mut self, bytes: usize) -> Result<(), Error> {
        self.reply_bytes = self.reply_bytes.checked_sub(bytes).ok_or(Error::ReplyTooLarge)?;
        Ok(())
    }

    /// Pays for so many steps.
    #[inline]
    pub fn spend(&mut self, steps: usize) -> Result<(), Error> {
        match self.steps.checked_sub(steps) {
            Some(left) => self.steps = left,
            None => return Err(Error::TooMuchWork),
        }
        Ok(())
    }

    /// Pays for one step that reads so many bytes.
    #[inline]
    pub fn read(&mut self, bytes: usize) -> Result<(), Error> {
        self.spend(1 + bytes / BYTES_A_STEP)
    }

    /// Pays for one more value in a list that has `len`.
    #[inline]
    pub(crate) fn list(&mut self, len: usize) -> Result<(), Error> {
        if len >= self.matches {
            return Err(Error::TooManyMatches);
        }
        self.spend(1)
    }
}
