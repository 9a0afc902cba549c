//! Evaluates expressions.
//!
//! 1. An expression gives a list of values, or *nothing* if it cannot be computed. A relation with nothing is false.
//! 2. A relation between lists holds if it holds for any pair of their values.
//! 3. A query without a match equals only another such query, as in RFC 9535.

use super::functions::size;
use super::pattern::Mode;
use super::select::Search;
use super::syntax::{Expression, Relation, Segment};
use crate::compare::{Numbers, equal, order};
use crate::write::Dispute;
use crate::{Error, Json, Number};
use smallvec::SmallVec;
use std::cmp::Ordering;

/// A value that a path has selected or computed.
pub struct Item<'a>(Source<'a>);

enum Source<'a> {
    Selected(Json<'a>),
    Computed(SmallVec<u8, 24>),
}

impl<'a> Item<'a> {
    /// Views the value.
    pub fn json(&self) -> Json<'_> {
        match &self.0 {
            Source::Selected(value) => *value,
            Source::Computed(text) => Json::of(text),
        }
    }

    pub(super) fn selected(value: Json<'a>) -> Item<'a> {
        Item(Source::Selected(value))
    }

    pub(super) fn computed(text: Vec<u8>) -> Item<'a> {
        Item(Source::Computed(SmallVec::from_vec(text)))
    }

    pub(super) fn number(number: Number) -> Item<'a> {
        let mut text = SmallVec::new();
        number.print(&mut text);
        Item(Source::Computed(text))
    }

    pub(super) fn boolean(holds: bool) -> Item<'a> {
        Item::selected(Json::of(if holds { b"true" } else { b"false" }))
    }

    /// Returns the value if it lies in the document or in the path.
    pub(super) fn borrowed(&self) -> Option<Json<'a>> {
        match self.0 {
            Source::Selected(value) => Some(value),
            Source::Computed(_) => None,
        }
    }
}

pub type Items<'a> = SmallVec<Item<'a>, 1>;

/// Returns the number of a list that has one value.
pub fn only_number(items: &[Item<'_>]) -> Option<Number> {
    match items {
        [item] => item.json().number(),
        _ => None,
    }
}

impl<'a> Search<'a, '_> {
    pub(super) fn query(&mut self, segments: &[Segment<'_>], from: Json<'a>) -> Result<Items<'a>, Error> {
        Ok(self.follow(segments, from, None)?.iter().map(|found| Item::selected(found.value)).collect())
    }

    /// Returns whether a condition holds, where `@` is `current`.
    pub(super) fn test(&mut self, condition: &Expression<'_>, current: Json<'a>) -> Result<bool, Error> {
        self.budget.spend(1)?;
        Ok(match condition {
            Expression::Or(all) => any(all, |operand| self.test(operand, current))?,
            Expression::And(all) => !any(all, |operand| Ok(!self.test(operand, current)?))?,
            Expression::Not(operand) => !self.test(operand, current)?,
            Expression::Relation(relation, sides) => {
                match (self.evaluate(&sides[0], current)?, self.evaluate(&sides[1], current)?) {
                    (Some(left), Some(right)) => {
                        self.dispute = self.dispute.max(dispute(*relation, &left, &right));
                        self.relate(*relation, &left, &right)?
                    }
                    _ => false,
                }
            }
            Expression::Query { .. } => {
                let found = self.evaluate(condition, current)?.map_or(0, |found| found.len());
                self.dispute.raise_if(found > 1, Dispute::RedisStack);
                found > 0
            }
            _ => {
                // In RedisJSON every constant holds.
                self.dispute.raise_if(matches!(condition, Expression::Literal(_)), Dispute::Redis);
                let items = self.evaluate(condition, current)?;
                items.iter().flatten().any(|item| item.json().boolean() != Some(false))
            }
        })
    }

    /// Returns the values of an expression, where `@` is `current`.
    pub(super) fn evaluate<'e>(
        &mut self,
        expression: &'e Expression<'_>,
        current: Json<'a>,
    ) -> Result<Option<Items<'e>>, Error>
    where
        'a: 'e,
    {
        Ok(match expression {
            Expression::Literal(text) => Some(SmallVec::from([Item::selected(Json::of(text))])),
            Expression::Query { from_root, segments } => {
                let found = self.follow(segments, if *from_root { self.root } else { current }, None)?;
                Some(found.iter().map(|found| Item::selected(found.value)).collect())
            }
            Expression::Chain(first, rest) => {
                let mut result = self.evaluate(first, current)?.and_then(|items| only_number(&items));
                for (arithmetic, operand) in rest {
                    self.budget.spend(2)?;
                    let operand = self.evaluate(operand, current)?.and_then(|items| only_number(&items));
                    result = result.zip(operand).and_then(|(left, right)| arithmetic.of(left, right).ok());
                }
                result.map(|number| SmallVec::from([Item::number(number)]))
            }
            Expression::Call(function, arguments) => self.call(*function, arguments, current)?,
            _ => Some(SmallVec::from([Item::boolean(self.test(expression, current)?)])),
        })
    }

    pub(super) fn relate(
        &mut self,
        relation: Relation,
        left: &[Item<'_>],
        right: &[Item<'_>],
    ) -> Result<bool, Error> {
        if relation == Relation::NotIn {
            return Ok(!self.relate(Relation::In, left, right)?);
        }
        if left.is_empty() || right.is_empty() {
            return Ok(match relation {
                Relation::Equal | Relation::LessOrEqual | Relation::GreaterOrEqual => {
                    left.len() == right.len()
                }
                Relation::Unequal => left.len() != right.len(),
                _ => false,
            });
        }
        any(left, |left| any(right, |right| self.holds(relation, left.json(), right.json())))
    }

    fn holds(&mut self, relation: Relation, left: Json<'_>, right: Json<'_>) -> Result<bool, Error> {
        self.budget.spend(1)?;
        Ok(match relation {
            Relation::Equal => equal(left, right, Numbers::ByValue, self.budget)?,
            Relation::Unequal => !equal(left, right, Numbers::ByValue, self.budget)?,
            Relation::Less => order(left, right, self.budget)?.is_some_and(Ordering::is_lt),
            Relation::LessOrEqual => order(left, right, self.budget)?.is_some_and(Ordering::is_le),
            Relation::Greater => order(left, right, self.budget)?.is_some_and(Ordering::is_gt),
            Relation::GreaterOrEqual => order(left, right, self.budget)?.is_some_and(Ordering::is_ge),
            Relation::Finds => super::pattern::test(Mode::Operator, left, right, self.budget)?,
            Relation::In => self.contains(right, left)?,
            Relation::NotIn => !self.contains(right, left)?,
            Relation::SubsetOf | Relation::AnyOf | Relation::NoneOf => {
                if !(left.is_array() && right.is_array()) {
                    return Ok(false);
                }
                self.budget.read(left.scanned_bytes())?;
                let sought = relation != Relation::SubsetOf;
                let found = any(left.children(), |child| Ok(self.contains(right, child.value)? == sought))?;
                found == (relation == Relation::AnyOf)
            }
            Relation::SizeOf => {
                let wanted = right.number().map(|number| number.to_f64().trunc());
                size(left, self.budget)?.is_some_and(|size| Some(size as f64) == wanted)
            }
            Relation::Empty => {
                size(left, self.budget)?.is_some_and(|size| Some(size == 0) == right.boolean())
            }
        })
    }

    fn contains(&mut self, array: Json<'_>, wanted: Json<'_>) -> Result<bool, Error> {
        self.budget.read(array.scanned_bytes())?;
        Ok(array.is_array()
            && any(array.children(), |child| equal(child.value, wanted, Numbers::ByValue, self.budget))?)
    }
}

/// Returns whether a relation may have another result in RedisJSON. There two missing values are unequal, booleans have an order,
/// the numbers in containers are compared by type, and integers are `i64`. Version 2.8 takes several values for none.
fn dispute(relation: Relation, left: &[Item<'_>], right: &[Item<'_>]) -> Dispute {
    let is_order = match relation {
        Relation::Equal | Relation::Unequal | Relation::Finds => false,
        Relation::Less | Relation::LessOrEqual | Relation::Greater | Relation::GreaterOrEqual => true,
        _ => return Dispute::None,
    };
    let is_unsigned = |value: Json<'_>| {
        value.text_len() > 18
            && matches!(value.number(), Some(Number::Integer(integer)) if integer > i64::MAX.into())
    };
    let differs = |sides: [Json<'_>; 2]| {
        sides.into_iter().all(Json::is_container)
            || (is_order && sides.iter().all(|side| side.boolean().is_some()))
            || sides.into_iter().any(is_unsigned)
    };
    match (left, right) {
        ([], []) => Dispute::Redis,
        ([left], [right]) if differs([left.json(), right.json()]) => Dispute::Redis,
        ([_, _, ..], _) | (_, [_, _, ..]) => Dispute::RedisStack,
        _ => Dispute::None,
    }
}

/// Returns whether a test, which may fail, holds for any item.
pub fn any<T>(
    all: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Result<bool, Error>,
) -> Result<bool, Error> {
    for item in all {
        if test(item)? {
            return Ok(true);
        }
    }
    Ok(false)
}
