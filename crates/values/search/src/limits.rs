//! The limits of definitions, documents and queries. docs/reference/search.md lists them.

use crate::error::{Error, Result};

/// A limit, and the words by which an error names it.
pub struct Limit {
    pub most: usize,
    what: &'static str,
}

impl Limit {
    /// Fails if `amount` is beyond the limit.
    pub fn check(&self, amount: usize) -> Result<()> {
        match amount <= self.most {
            true => Ok(()),
            false => Err(Error::new(format_args!("Limit exceeded: at most {} {}", self.most, self.what))),
        }
    }
}

/// Every node keeps the definition, and passes it on.
pub const DEFINITION_BYTES: Limit = Limit { most: 256 << 10, what: "bytes in the definition of an index" };
/// A record has ten bits for the number of a field.
pub const FIELDS: Limit = Limit { most: 1000, what: "fields" };
/// A query has one bit for each.
pub const TEXT_FIELDS: Limit = Limit { most: 128, what: "TEXT fields" };
/// Every changed key is compared with each.
pub const PREFIXES: Limit = Limit { most: 1000, what: "prefixes" };
/// FT.SYNDUMP repeats the name for each term.
pub const GROUP_NAME_BYTES: Limit = Limit { most: 256, what: "bytes in the name of a group of synonyms" };
/// A document is indexed in one go.
pub const DOCUMENT_VALUES: Limit = Limit { most: 1_000_000, what: "words, tags and numbers in a document" };
/// Numbers of documents and of terms have 32 bits.
pub const ENTRIES: Limit = Limit { most: 4_000_000_000, what: "documents or terms on a core" };

pub const ARGUMENTS: Limit = Limit { most: 100_000, what: "arguments" };
/// A parameter counts each time that it is used.
pub const QUERY_BYTES: Limit = Limit { most: 1 << 20, what: "bytes in a query with its parameters" };
pub const CLAUSES: Limit = Limit { most: 4096, what: "clauses in a query" };
/// Parsers and evaluation recurse.
pub const NESTING: Limit = Limit { most: 128, what: "levels of nesting" };
/// Each may cost a scan of all terms.
pub const PATTERNS: Limit = Limit { most: 256, what: "prefixes, wildcards and fuzzy terms in a query" };
/// A comparison costs the product of the lengths.
pub const PATTERN_BYTES: Limit = Limit { most: 256, what: "bytes in a wildcard or a fuzzy term" };

/// Each may be repeated for every word of a text.
pub const MARKUP_BYTES: Limit =
    Limit { most: 1024, what: "bytes in a tag of HIGHLIGHT or a separator of SUMMARIZE" };

pub const STAGES: Limit = Limit { most: 128, what: "steps in a pipeline" };
pub const COLUMNS: Limit = Limit { most: 1000, what: "properties" };
pub const EXPRESSION_BYTES: Limit = Limit { most: 64 << 10, what: "bytes in the expressions of a command" };
/// Each step of a pipeline could double a string.
pub const STRING_BYTES: Limit =
    Limit { most: 1 << 20, what: "bytes in a string that a function makes or splits" };
/// Lists among the properties of GROUPBY multiply.
pub const GROUPS_OF_A_ROW: Limit = Limit { most: 10_000, what: "groups for one row" };
pub const ROWS: Limit = Limit { most: 1_000_000, what: "results, rows or groups" };
pub const RESULT_BYTES: Limit = Limit { most: 512 << 20, what: "bytes in a result" };
