//! Paths: JSONPath as Redis 8 documents it, RFC 9535 where that is silent, and the old dotted paths.
//!
//! ```text
//!     $.items[?(@.price < 10)].name        a query: it selects values of the document
//!     .items[0].name   items[0]   .        the same in the old syntax, whose commands answer with one value
//!     $.items.length() * 2                 a projection: it computes values
//! ```
//!
//! 1. A query is followed segment by segment, without recursion. Only nested expressions recurse, and they have a limit.
//! 2. Every step is paid for from a [`Budget`].

mod evaluate;
mod expression;
mod functions;
mod pattern;
mod portable;
mod scan;
mod select;
mod syntax;
mod valkey;

use crate::edit::Place;
use crate::write::Dispute;
use crate::{Budget, Error, Json, Origin, limits};
use select::Search;
use smallvec::SmallVec;
use syntax::{Expression, Segment, Segments, Selector};

pub use evaluate::Item;
pub(crate) use pattern::Patterns;

/// A path that was parsed.
#[derive(Debug)]
pub struct Path<'p> {
    text: &'p [u8],
    is_legacy: bool,
    segments: Segments<'p>,
    /// If this is set, there are no segments.
    projection: Option<Box<Expression<'p>>>,
}

/// A selected value, and where it is.
pub(crate) struct Located<'a> {
    pub place: Place,
    pub value: Json<'a>,
}

type AllLocated<'a> = SmallVec<Located<'a>, 1>;

impl<'p> Path<'p> {
    /// Parses a path.
    pub fn parse(text: &'p [u8]) -> Result<Path<'p>, Error> {
        Path::parse_from(text, Origin::Ringslot)
    }

    /// Parses a path as its origin means it. For a client of Valkey, `$a` is `$.a` and not the member `$a`.
    pub fn parse_from(text: &'p [u8], origin: Origin) -> Result<Path<'p>, Error> {
        if matches!(text, b"$" | b".") {
            return Ok(Path { text, is_legacy: text == b".", segments: Segments::new(), projection: None });
        }
        if text.len() > limits::PATH_BYTES {
            return Err(Error::PathTooLong);
        }
        std::str::from_utf8(text).map_err(|error| Error::Path(error.valid_up_to() + 1))?;
        scan::Scanner::new(text).path(origin == Origin::ValkeyClient)
    }

    /// Returns whether the path has the old syntax.
    pub fn is_legacy(&self) -> bool {
        self.is_legacy
    }

    /// Returns whether the path is `$` or `.`.
    pub fn is_root(&self) -> bool {
        self.segments.is_empty() && self.projection.is_none()
    }

    /// Returns whether the path has only names and indexes, and so at most one match.
    pub fn is_singular(&self) -> bool {
        self.projection.is_none() && self.segments.iter().all(Segment::is_singular)
    }

    /// Returns the name with which the path ends, escaped.
    pub fn last_name(&self) -> Option<&[u8]> {
        match self.segments.last()? {
            Segment { descends: false, selector: Selector::Name(name) } => Some(name),
            _ => None,
        }
    }

    /// Returns whether the path has a recursive descent.
    pub(crate) fn descends(&self) -> bool {
        self.segments.iter().any(|segment| segment.descends)
    }

    /// Returns the values that a query selects. Fails for a projection.
    pub fn select<'a>(&self, root: Json<'a>, budget: &mut Budget) -> Result<SmallVec<Json<'a>, 1>, Error> {
        let found = Search::new(root, budget).follow(self.query()?, root, None)?;
        Ok(found.iter().map(|found| found.value).collect())
    }

    /// Returns the values that a query selects or a projection computes.
    pub fn evaluate<'a>(
        &'a self,
        root: Json<'a>,
        budget: &mut Budget,
    ) -> Result<SmallVec<Item<'a>, 1>, Error> {
        let mut search = Search::new(root, budget);
        match &self.projection {
            Some(expression) => Ok(search.evaluate(expression, root)?.unwrap_or_default()),
            None => search.query(&self.segments, root),
        }
    }

    /// Returns the values that a query selects for a write, and whether RedisJSON may select others.
    pub(crate) fn locate<'a>(
        &self,
        root: Json<'a>,
        origin: Origin,
        budget: &mut Budget,
    ) -> Result<(AllLocated<'a>, Dispute), Error> {
        // A write names what it changes.
        if self.segments.last().is_some_and(|last| matches!(last.selector, Selector::Container)) {
            return Err(Error::Path(self.text.len() + 1));
        }
        if origin == Origin::Valkey {
            valkey::check(self.query()?, root, budget)?;
        }
        let mut search = Search::new(root, budget);
        let is_foreign = !matches!(origin, Origin::Ringslot | Origin::ValkeyClient);
        search.dispute.raise_if(is_foreign && self.has_disputed_spelling(), Dispute::Redis);
        Ok((search.locate(self.query()?)?, search.dispute))
    }

    /// If the path ends with a name, returns that, escaped, and the values that the rest of the path selects.
    pub(crate) fn locate_parents<'a>(
        &self,
        root: Json<'a>,
        budget: &mut Budget,
    ) -> Result<Option<(&[u8], AllLocated<'a>)>, Error> {
        let Some(name) = self.last_name() else { return Ok(None) };
        let rest = &self.segments[..self.segments.len() - 1];
        Ok(Some((name, Search::new(root, budget).locate(rest)?)))
    }

    fn query(&self) -> Result<&[Segment<'p>], Error> {
        self.projection.is_none().then_some(&self.segments[..]).ok_or(Error::Projection)
    }
}
