//! The parts of a parsed path.

use super::functions::Function;
use crate::Arithmetic;
use smallvec::SmallVec;
use std::borrow::Cow;

pub type Segments<'p> = SmallVec<Segment<'p>, 4>;

#[derive(Debug)]
pub struct Segment<'p> {
    /// Whether the selector also applies to all values within: `..`.
    pub descends: bool,
    pub selector: Selector<'p>,
}

impl Segment<'_> {
    pub fn is_singular(&self) -> bool {
        !self.descends && matches!(self.selector, Selector::Name(_) | Selector::Index(_))
    }
}

#[derive(Debug)]
pub enum Selector<'p> {
    /// A name, escaped as in normalized text.
    Name(Cow<'p, [u8]>),
    Index(i64),
    Wildcard,
    /// The value itself, if it is an array or an object. It stands behind a `..` that ends a path, as in valkey-json.
    Container,
    Slice {
        start: Option<i64>,
        end: Option<i64>,
        step: i64,
    },
    Filter(Box<Expression<'p>>),
    Union(Vec<Selector<'p>>),
}

#[derive(Debug)]
pub enum Expression<'p> {
    /// Normalized text.
    Literal(Vec<u8>),
    /// A query from `$`, or from `@`.
    Query {
        from_root: bool,
        segments: Vec<Segment<'p>>,
    },
    Or(Vec<Expression<'p>>),
    And(Vec<Expression<'p>>),
    Not(Box<Expression<'p>>),
    Relation(Relation, Box<[Expression<'p>; 2]>),
    /// Operations of one precedence, from left to right.
    Chain(Box<Expression<'p>>, Vec<(Arithmetic, Expression<'p>)>),
    Call(Function, Vec<Expression<'p>>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    /// `=~`.
    Finds,
    In,
    NotIn,
    SubsetOf,
    AnyOf,
    NoneOf,
    SizeOf,
    Empty,
}

/// The operators. None stands behind one with which it begins.
pub const RELATIONS: [(&str, Relation); 15] = [
    ("==", Relation::Equal),
    ("!=", Relation::Unequal),
    ("<=", Relation::LessOrEqual),
    ("<", Relation::Less),
    (">=", Relation::GreaterOrEqual),
    (">", Relation::Greater),
    ("=~", Relation::Finds),
    ("in", Relation::In),
    ("nin", Relation::NotIn),
    ("subsetof", Relation::SubsetOf),
    ("anyof", Relation::AnyOf),
    ("noneof", Relation::NoneOf),
    ("sizeof", Relation::SizeOf),
    ("size", Relation::SizeOf),
    ("empty", Relation::Empty),
];
