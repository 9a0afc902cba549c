//! VSIM.

use super::{COUNT_MAX, EF_RANGE, Outcome};
use super::{check_finite, is, number_in, parse_vector, set_of, write_double, write_optional};
use crate::framework::Exec;
use datatypes::sorted_set::parse_score;
use resp::{Args, Reply};
use state::error::{CommandError, VectorError};
use vectors::filter::Filter;
use vectors::set::{Item, Query, Shape, Similar};

/// What the results are to be like.
enum Target<'a> {
    Element(Item<'a>),
    Values(Vec<f32>),
}

#[derive(Default)]
struct Options<'a> {
    with_scores: bool,
    with_attributes: bool,
    is_exact: bool,
    count: Option<usize>,
    ef: Option<usize>,
    epsilon: Option<f64>,
    filter: Option<Filter<'a>>,
    filter_effort: Option<usize>,
}

impl<'a> Options<'a> {
    fn parse(mut args: impl Iterator<Item = &'a [u8]>) -> Result<Options<'a>, CommandError> {
        let mut options = Options::default();
        while let Some(option) = args.next() {
            let mut value = || args.next().ok_or(VectorError::SimilarOption);
            let mut number =
                |name, range| number_in(value()?, range).map(Some).ok_or(VectorError::Invalid(name));
            match option {
                _ if is(option, "WITHSCORES") => options.with_scores = true,
                _ if is(option, "WITHATTRIBS") => options.with_attributes = true,
                _ if is(option, "TRUTH") => options.is_exact = true,
                _ if is(option, "NOTHREAD") => {}
                _ if is(option, "COUNT") => options.count = number("COUNT", 1..=usize::MAX)?,
                _ if is(option, "EF") => options.ef = number("EF", EF_RANGE)?,
                _ if is(option, "FILTER-EF") => options.filter_effort = number("FILTER-EF", 1..=usize::MAX)?,
                _ if is(option, "EPSILON") => {
                    let epsilon = parse_score(value()?).filter(|&epsilon| epsilon > 0.0);
                    options.epsilon = Some(epsilon.ok_or(VectorError::Invalid("EPSILON"))?);
                }
                _ if is(option, "FILTER") => {
                    let text = value()?;
                    let filter =
                        Filter::parse(text).map_err(|why| CommandError::bad_vector_filter(text, why));
                    options.filter = Some(filter?);
                }
                _ => return Err(VectorError::SimilarOption.into()),
            }
        }
        Ok(options)
    }
}

/// VSIM key (ELE element | FP32 blob | VALUES count value ...) [option ...]: the elements that are most alike, the best first.
pub(super) fn vsim(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let Some(set) = set_of(cx, args)? else {
        reply.array(0);
        return Ok(());
    };
    let (target, at) = if is(args.get(2), "ELE") {
        (Target::Element(set.get(args.get(3)).ok_or(VectorError::NoElement)?), 4)
    } else {
        let (values, at) = parse_vector(args, 2).ok_or(VectorError::Vector)?;
        check_values(&values, set.shape())?;
        (Target::Values(values), at)
    };
    let options = Options::parse(args.iter().skip(at))?;
    let count = options.count.unwrap_or(10).min(set.len());
    if count > COUNT_MAX {
        return Err(VectorError::LargeCount(COUNT_MAX).into());
    }
    let query = Query {
        count,
        ef: options.ef.unwrap_or(100),
        epsilon: options.epsilon,
        filter: options.filter.as_ref(),
        filter_effort: options.filter_effort.unwrap_or(count * 100),
        is_exact: options.is_exact,
    };
    let found = match target {
        Target::Element(item) => set.similar_to(item, &query),
        Target::Values(values) => set.similar_to_values(&values, &query),
    };
    write_similar(reply, found.into_iter(), options.with_scores, options.with_attributes);
    Ok(())
}

/// Checks the vector of a query, which may be reduced already.
fn check_values(values: &[f32], shape: Shape) -> Result<(), VectorError> {
    match (values.len(), shape.reduced_from) {
        (got, input) if got == shape.dimensions || Some(got) == input => check_finite(values),
        (got, Some(takes)) => Err(VectorError::InputDimensions(got, takes)),
        (got, None) => Err(VectorError::Dimensions(got, shape.dimensions)),
    }
}

/// Writes elements. With scores or attributes they are a map in RESP3, and a flat array in RESP2.
pub(super) fn write_similar<'a>(
    reply: &mut Reply,
    found: impl ExactSizeIterator<Item = Similar<'a>>,
    with_scores: bool,
    with_attributes: bool,
) {
    let details = usize::from(with_scores) + usize::from(with_attributes);
    let is_map = details > 0 && reply.is_resp3();
    if is_map {
        reply.map(found.len());
    } else {
        reply.array(found.len() * (1 + details));
    }
    for Similar { item, score } in found {
        reply.bulk(item.name());
        if is_map && details == 2 {
            reply.array(2);
        }
        if with_scores {
            write_double(reply, score);
        }
        if with_attributes {
            write_optional(reply, item.attributes());
        }
    }
}
