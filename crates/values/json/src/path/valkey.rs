//! Refuses the path of a Valkey primary's write, unless valkey-json is known to select the same values.
//!
//! There a filter tests an object itself and not its members, `[*][?(..)]` is one filter, `!=` is false between types, and a
//! slice that goes backwards has other bounds.

use super::select::Search;
use super::syntax::{Expression, Relation, Segment, Selector};
use crate::{Budget, Error, Json, Type};

pub fn check(segments: &[Segment<'_>], root: Json<'_>, budget: &mut Budget) -> Result<(), Error> {
    for (index, segment) in segments.iter().enumerate() {
        let before = &segments[..index];
        let is_same = match &segment.selector {
            Selector::Name(_) | Selector::Index(_) | Selector::Wildcard => true,
            Selector::Container => false,
            Selector::Slice { step, .. } => *step > 0,
            Selector::Union(all) => {
                // A union of indexes ends at the first element in which the rest of the path fails.
                let are_indexes = all.iter().all(|one| matches!(one, Selector::Index(_)));
                all.iter().all(|one| matches!(one, Selector::Name(_)))
                    || (are_indexes
                        && (index + 1 == segments.len() || before.iter().all(Segment::is_singular)))
            }
            Selector::Filter(condition) => {
                !segment.descends
                    && !before.last().is_some_and(|last| matches!(last.selector, Selector::Wildcard))
                    && is_simple(condition)
                    && Search::new(root, budget)
                        .follow(before, root, None)?
                        .iter()
                        .all(|found| found.value.is_array())
            }
        };
        if !is_same {
            return Err(Error::UnlikeValkey);
        }
    }
    Ok(())
}

/// Returns whether a condition only compares the element, or a member of it, with a scalar.
fn is_simple(condition: &Expression<'_>) -> bool {
    match condition {
        Expression::Or(all) | Expression::And(all) => all.iter().all(is_simple),
        Expression::Relation(relation, sides) => {
            let [Expression::Query { from_root: false, segments }, Expression::Literal(literal)] = &**sides
            else {
                return false;
            };
            let is_near =
                matches!(segments[..], [] | [Segment { descends: false, selector: Selector::Name(_) }]);
            let has_order =
                matches!(Json::of(literal).type_of(), Type::Integer | Type::Number | Type::String);
            is_near
                && match relation {
                    Relation::Equal => !Json::of(literal).is_container(),
                    Relation::Less | Relation::LessOrEqual | Relation::Greater | Relation::GreaterOrEqual => {
                        has_order
                    }
                    _ => false,
                }
        }
        _ => false,
    }
}
