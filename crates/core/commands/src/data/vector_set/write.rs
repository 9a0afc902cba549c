//! The commands that change a vector set.

use super::{EF_RANGE, Outcome, check_finite, is, number_in, parse_vector};
use crate::framework::patch::Call;
use crate::framework::{Event, Exec};
use datatypes::extension::{Extension, Undo, Value};
use keyspace::ValueRef;
use resp::{Args, Reply};
use state::error::{CommandError, VectorError};
use vectors::set::{M_RANGE, PROJECTION_MAX, Quantization, Shape, VectorSet};

/// The most numbers in the matrix of a projection that a client asks for. Each VADD and VSIM multiplies by all of them.
const ASKED_PROJECTION_MAX: usize = 1 << 23;

/// The arguments of VADD.
struct Addition<'a> {
    shape: Shape,
    values: Vec<f32>,
    name: &'a [u8],
    ef: usize,
    attributes: Option<&'a [u8]>,
}

impl<'a> Addition<'a> {
    fn parse(args: Args<'a>) -> Result<Addition<'a>, CommandError> {
        let reduces = is(args.get(2), "REDUCE");
        let (values, at) = parse_vector(args, if reduces { 4 } else { 2 }).ok_or(VectorError::Vector)?;
        let dimensions = match reduces {
            true => number_in(args.get(3), 1..=values.len()).ok_or(VectorError::Vector)?,
            false => values.len(),
        };
        let reduced_from = reduces.then_some(values.len());
        let shape = Shape { dimensions, reduced_from, quantization: Quantization::Q8, m: 16 };
        let name = args.try_get(at).ok_or(CommandError::WrongArity("VADD"))?;
        let mut new = Addition { shape, values, name, ef: 200, attributes: None };
        let mut options = args.iter().skip(at + 1);
        while let Some(option) = options.next() {
            let mut value = || options.next().ok_or(VectorError::AddOption);
            match option {
                _ if is(option, "CAS") => {}
                _ if is(option, "NOQUANT") => new.shape.quantization = Quantization::None,
                _ if is(option, "Q8") => new.shape.quantization = Quantization::Q8,
                _ if is(option, "BIN") => new.shape.quantization = Quantization::Binary,
                _ if is(option, "EF") => {
                    new.ef = number_in(value()?, EF_RANGE).ok_or(VectorError::Invalid("EF"))?
                }
                _ if is(option, "M") => {
                    new.shape.m = number_in(value()?, M_RANGE).ok_or(VectorError::Invalid("M"))?
                }
                _ if is(option, "SETATTR") => new.attributes = Some(value()?),
                _ => return Err(VectorError::AddOption.into()),
            }
        }
        Ok(new)
    }

    /// Checks that the command describes a set of this shape. What it leaves out counts with its default.
    fn check_fits(&self, has: Shape) -> Result<(), VectorError> {
        let (asked, got) = (self.shape, self.values.len());
        Err(match (asked.reduced_from, has.reduced_from) {
            _ if asked == has => return Ok(()),
            _ if asked.quantization != has.quantization => VectorError::Mismatch("quantization"),
            _ if asked.m != has.m => VectorError::Mismatch("M value"),
            (Some(_), None) if got == has.dimensions => VectorError::NoProjection,
            (Some(_), Some(takes)) if asked.dimensions == has.dimensions => {
                VectorError::InputDimensions(got, takes)
            }
            _ => VectorError::Dimensions(got, has.dimensions),
        })
    }
}

/// `VADD key [REDUCE dim] (FP32 blob | VALUES count value ...) element [CAS] [NOQUANT | Q8 | BIN] [EF ef] [SETATTR json] [M m]`:
/// whether the element is new.
pub(super) fn vadd(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut new = Addition::parse(args)?;
    let is_copy = cx.session.stream.is_some();
    match check_finite(&new.values) {
        // Redis takes such a vector, and its replica must have the element.
        Err(_) if is_copy => new.values.fill(0.0),
        other => other?,
    }
    let key = cx.key(args, 1);
    let found = cx.keys.find_for_write(&key).map(|entry| match entry.value() {
        ValueRef::Extension(value) => value.downcast().map(VectorSet::shape),
        _ => None,
    });
    match (found, new.shape.reduced_from) {
        (Some(shape), _) => new.check_fits(shape.ok_or(CommandError::WrongType)?)?,
        (None, Some(input)) => {
            let most = if is_copy { PROJECTION_MAX } else { ASKED_PROJECTION_MAX };
            if input * new.shape.dimensions > most {
                return Err(VectorError::LargeProjection(most).into());
            }
            cx.room_for(input * new.shape.dimensions * size_of::<f32>())?;
        }
        (None, None) => {}
    }
    let mut value = cx.keys.edit::<Extension>(&key)?;
    if found.is_none() {
        *value = Extension::of(VectorSet::new(new.shape));
    }
    let set = value.downcast_mut::<VectorSet>().expect("the type was checked");
    reply.bool(set.insert(new.name, &new.values, new.ef, new.attributes));
    value.store();
    cx.changed(key, Event::UNNAMED, 1);
    Ok(())
}

/// VREM key element: whether it was there.
pub(super) fn vrem(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, reply, |set| set.remove(args.get(2)))
}

/// VSETATTR key element json: whether the element is there.
pub(super) fn vsetattr(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, reply, |set| set.set_attributes(args.get(2), args.get(3)))
}

/// Applies a change to the set, if there is one, and answers whether it had an effect. An empty set is removed.
fn change(
    cx: &mut Exec,
    args: Args,
    reply: &mut Reply,
    apply: impl FnOnce(&mut VectorSet) -> bool,
) -> Outcome {
    let key = cx.key(args, 1);
    let mut value = cx.keys.edit::<Extension>(&key)?;
    if !matches!(*value, Extension::Absent(_)) && value.downcast::<VectorSet>().is_none() {
        return Err(CommandError::WrongType);
    }
    let is_changed = value.change_if(|value| value.downcast_mut().is_some_and(apply));
    let is_empty = value.downcast().is_some_and(VectorSet::is_empty);
    value.store();
    if is_empty {
        cx.keys.remove(&key);
    }
    cx.changed(key, Event::UNNAMED, is_changed.into());
    reply.bool(is_changed);
    Ok(())
}

/// Returns what undoes a VADD.
pub(super) fn undo_of_vadd(value: &dyn Value, call: &Call<'_>) -> Option<Box<dyn Undo>> {
    // A command with wrong arguments changes nothing, so any name will do for it.
    let name = Addition::parse(call.args).map_or(&[][..], |new| new.name);
    Some(value.downcast::<VectorSet>()?.undo_of_next(name))
}

/// Returns what undoes a VREM or a VSETATTR, unless the key may go.
pub(super) fn undo_of_named(value: &dyn Value, call: &Call<'_>) -> Option<Box<dyn Undo>> {
    Some(value.downcast::<VectorSet>().filter(|set| set.len() > 1)?.undo_of_next(call.args.get(2)))
}
