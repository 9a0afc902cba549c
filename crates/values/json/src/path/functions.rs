//! The functions of expressions. One that gets the wrong number or type of arguments gives nothing.

use super::evaluate::{Item, Items, any, only_number};
use super::pattern::Mode;
use super::select::{Search, element};
use super::syntax::{Expression, Relation, Segment};
use crate::{Arithmetic, Budget, Error, Json, Number};
use smallvec::SmallVec;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Function {
    Length,
    Count,
    Value,
    Keys,
    Pattern(Mode),
    Concat,
    Abs,
    Ceiling,
    Floor,
    First,
    Last,
    Index,
    Aggregate(Aggregate),
    Append,
    Relation(Relation),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Aggregate {
    Min,
    Max,
    Sum,
    Average,
    Deviation,
}

impl Function {
    pub fn named(name: &[u8]) -> Option<Function> {
        Some(match name {
            b"length" => Function::Length,
            b"count" => Function::Count,
            b"value" => Function::Value,
            b"keys" => Function::Keys,
            b"match" => Function::Pattern(Mode::Match),
            b"search" => Function::Pattern(Mode::Search),
            b"concat" => Function::Concat,
            b"abs" => Function::Abs,
            b"ceiling" => Function::Ceiling,
            b"floor" => Function::Floor,
            b"first" => Function::First,
            b"last" => Function::Last,
            b"index" => Function::Index,
            b"min" => Function::Aggregate(Aggregate::Min),
            b"max" => Function::Aggregate(Aggregate::Max),
            b"sum" => Function::Aggregate(Aggregate::Sum),
            b"avg" => Function::Aggregate(Aggregate::Average),
            b"stddev" => Function::Aggregate(Aggregate::Deviation),
            b"append" => Function::Append,
            b"subsetof" => Function::Relation(Relation::SubsetOf),
            b"anyof" => Function::Relation(Relation::AnyOf),
            b"noneof" => Function::Relation(Relation::NoneOf),
            _ => return None,
        })
    }
}

impl<'a> Search<'a, '_> {
    pub(super) fn call<'e>(
        &mut self,
        function: Function,
        arguments: &'e [Expression<'_>],
        current: Json<'a>,
    ) -> Result<Option<Items<'e>>, Error>
    where
        'a: 'e,
    {
        let mut lists = SmallVec::<Items<'e>, 2>::new();
        for argument in arguments {
            self.budget.spend(2)?;
            let Some(list) = self.evaluate(argument, current)? else { return Ok(None) };
            lists.push(list);
        }
        let one = |item: Option<Item<'e>>| item.map(|item| SmallVec::from([item]));
        Ok(match (function, &mut lists[..]) {
            (Function::Count, [list]) => one(Some(Item::number(Number::Integer(list.len() as i128)))),
            (Function::Value, [list]) if list.len() == 1 => one(list.pop()),
            (Function::Length | Function::Abs | Function::Ceiling | Function::Floor, [list]) => {
                let mut results = Items::new();
                for item in list.iter() {
                    results.extend(of_one(function, item.json(), self.budget)?.map(Item::number));
                }
                Some(results).filter(|results| !results.is_empty())
            }
            (Function::Keys, [list]) => Some(keys(list, self.budget)?),
            (Function::Pattern(mode), [strings, patterns]) => {
                let holds = any(strings.iter(), |string| {
                    any(patterns.iter(), |pattern| {
                        super::pattern::test(mode, string.json(), pattern.json(), self.budget)
                    })
                })?;
                one(Some(Item::boolean(holds)))
            }
            (Function::Relation(relation), [left, right]) => {
                one(Some(Item::boolean(self.relate(relation, left, right)?)))
            }
            (Function::Concat, [_, ..]) => one(concat(&lists, self.budget)?),
            (Function::First, [list]) => one(pick(&arguments[0], list, 0, self.budget)?),
            (Function::Last, [list]) => one(pick(&arguments[0], list, -1, self.budget)?),
            (Function::Index, [list, index]) => match only_number(index) {
                Some(index) => one(pick(&arguments[0], list, index.to_f64() as i64, self.budget)?),
                None => None,
            },
            (Function::Aggregate(aggregate), [list]) => {
                let items = elements(&arguments[0], list, self.budget)?;
                let numbers = items.and_then(|items| {
                    items.iter().map(|item| item.json().number()).collect::<Option<Vec<_>>>()
                });
                one(numbers.and_then(|numbers| aggregate.of(&numbers)).map(Item::number))
            }
            (Function::Append, [list, added @ ..]) if !added.is_empty() => {
                let Some(mut items) = elements(&arguments[0], list, self.budget)? else { return Ok(None) };
                for list in added {
                    let Some(item) = as_one(list, self.budget)? else { return Ok(None) };
                    items.push(item);
                }
                Some(items)
            }
            _ => None,
        })
    }
}

/// Returns the characters of a string, or the children of an array or object.
pub fn size(value: Json<'_>, budget: &mut Budget) -> Result<Option<usize>, Error> {
    budget.read(value.text().map_or(0, <[u8]>::len))?;
    let begins_character = |byte: &&u8| **byte & 0xc0 != 0x80;
    Ok(match value.string() {
        Some(string) => Some(string.iter().filter(begins_character).count()),
        None => value.is_container().then(|| value.count()),
    })
}

fn of_one(function: Function, value: Json<'_>, budget: &mut Budget) -> Result<Option<Number>, Error> {
    budget.spend(2)?;
    Ok(match (function, value.number()) {
        (Function::Length, _) => size(value, budget)?.map(|size| Number::Integer(size as i128)),
        (Function::Abs, Some(Number::Integer(integer))) => {
            Some(Number::Integer(integer.abs())).filter(|number| number.to_i64().is_some())
        }
        (Function::Abs, Some(Number::Float(float))) => Some(Number::Float(float.abs())),
        (Function::Ceiling, Some(Number::Float(float))) => Some(Number::Float(float.ceil())),
        (Function::Floor, Some(Number::Float(float))) => Some(Number::Float(float.floor())),
        (_, number) => number,
    })
}

fn keys<'e>(list: &[Item<'_>], budget: &mut Budget) -> Result<Items<'e>, Error> {
    let mut names = Items::new();
    for object in list.iter().map(Item::json).filter(|value| value.is_object()) {
        budget.read(object.scanned_bytes())?;
        for member in object.children() {
            budget.list(names.len())?;
            // Copies are paid for by the byte, so that the budget also bounds their memory.
            budget.spend(member.name.len())?;
            names.push(Item::computed([b"\"", member.name, b"\""].concat()));
        }
    }
    Ok(names)
}

fn concat<'e>(lists: &[Items<'_>], budget: &mut Budget) -> Result<Option<Item<'e>>, Error> {
    let mut text = vec![b'"'];
    for list in lists {
        let [item] = &list[..] else { return Ok(None) };
        let Some(escaped) = item.json().escaped() else { return Ok(None) };
        budget.spend(escaped.len())?;
        text.extend_from_slice(escaped);
    }
    text.push(b'"');
    Ok(Some(Item::computed(text)))
}

/// Returns the array, if that is all that a list has.
fn only_array<'e>(list: &[Item<'e>]) -> Option<Json<'e>> {
    list.first().and_then(Item::borrowed).filter(|value| list.len() == 1 && value.is_array())
}

/// Returns whether an argument stands for a list, also if it happens to have one value.
fn is_list(argument: &Expression<'_>) -> bool {
    match argument {
        Expression::Query { segments, .. } => !segments.iter().all(Segment::is_singular),
        Expression::Call(function, _) => matches!(function, Function::Keys | Function::Append),
        _ => false,
    }
}

/// Returns the elements of an argument that is an array, or the values of one that is a list.
fn elements<'e>(
    argument: &Expression<'_>,
    list: &mut Items<'e>,
    budget: &mut Budget,
) -> Result<Option<Items<'e>>, Error> {
    let Some(array) = only_array(list) else { return Ok(is_list(argument).then(|| std::mem::take(list))) };
    budget.read(array.scanned_bytes())?;
    let mut items = Items::new();
    for child in array.children() {
        budget.list(items.len())?;
        items.push(Item::selected(child.value));
    }
    Ok(Some(items))
}

/// Returns one of the [`elements`].
fn pick<'e>(
    argument: &Expression<'_>,
    list: &mut Items<'e>,
    index: i64,
    budget: &mut Budget,
) -> Result<Option<Item<'e>>, Error> {
    if let Some(array) = only_array(list) {
        budget.read(array.scanned_bytes())?;
        return Ok(element(array, index).map(|(_, value)| Item::selected(value)));
    }
    let index = usize::try_from(if index < 0 { index + list.len() as i64 } else { index }).ok();
    Ok(index.filter(|&index| index < list.len() && is_list(argument)).map(|index| list.swap_remove(index)))
}

/// Returns the value of a list, or an array of its values if it has several.
fn as_one<'e>(list: &mut Items<'e>, budget: &mut Budget) -> Result<Option<Item<'e>>, Error> {
    if list.len() <= 1 {
        return Ok(list.pop());
    }
    let mut text = Vec::new();
    for item in list.iter() {
        budget.spend(item.json().text_len())?;
        text.push(if text.is_empty() { b'[' } else { b',' });
        item.json().print(&mut text);
    }
    text.push(b']');
    Ok(Some(Item::computed(text)))
}

impl Aggregate {
    fn of(self, numbers: &[Number]) -> Option<Number> {
        let (first, rest) = numbers.split_first()?;
        let floats = || numbers.iter().map(|number| number.to_f64());
        let mean = floats().sum::<f64>() / numbers.len() as f64;
        let float = match self {
            Aggregate::Min => return numbers.iter().copied().min_by(|a, b| a.compare(*b)),
            Aggregate::Max => return numbers.iter().copied().max_by(|a, b| a.compare(*b)),
            Aggregate::Sum => {
                return rest.iter().try_fold(*first, |sum, next| Arithmetic::Add.of(sum, *next).ok());
            }
            Aggregate::Average => mean,
            Aggregate::Deviation => (floats().map(|float| (float - mean) * (float - mean)).sum::<f64>()
                / numbers.len() as f64)
                .sqrt(),
        };
        float.is_finite().then_some(Number::Float(float))
    }
}
