//! The commands on vector sets, as Redis 8.8 has them. `vectors::set` has the type.
//!
//! ```text
//!     vector_set.rs    the table, and what the handlers share
//!     write.rs         VADD, VREM, VSETATTR
//!     similar.rs       VSIM
//!     read.rs          the other reads
//! ```
//!
//! 1. Writes are logged as they were sent, since a set is a function of its commands.
//! 2. As in Redis, they cause no keyspace event of their own.
//! 3. Every command runs on the core of its key. So CAS and NOTHREAD have no effect.

mod read;
mod similar;
#[cfg(test)]
mod tests;
mod write;

use crate::framework::Exec;
use crate::framework::patch::Changes;
use crate::framework::table::{Command, Flags, KeySpec, at};
use crate::framework::words::{is, write_double};
use datatypes::extension::ExtensionRef;
use datatypes::sorted_set::parse_score;
use resp::{Args, Reply, parse_integer};
use state::error::{CommandError, VectorError};
use state::flags::key_flags::{ACCESS, DELETE, RO, RW, UPDATE};
use std::ops::RangeInclusive;
use vectors::set::{DIMENSIONS_MAX, VectorSet};

type Outcome = Result<(), CommandError>;

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const UPDATES: &[KeySpec] = &[at(1, &[RW, UPDATE])];
const WRITE: Flags = Flags::WRITE;
const READONLY: Flags = Flags::READONLY;
const FAST: Flags = Flags::FAST;
const MODULE: Flags = Flags::MODULE;

pub(crate) const TABLE: &[Command] = &[
    Command::new("vadd", write::vadd)
        .arity(-5)
        .keys(UPDATES)
        .flags(&[WRITE, Flags::DENYOOM, MODULE])
        .changing(Changes::Extension(write::undo_of_vadd)),
    Command::new("vrem", write::vrem)
        .arity(3)
        .keys(&[at(1, &[RW, DELETE])])
        .flags(&[WRITE, MODULE])
        .changing(Changes::Extension(write::undo_of_named)),
    Command::new("vsetattr", write::vsetattr)
        .arity(4)
        .keys(UPDATES)
        .flags(&[WRITE, MODULE, FAST])
        .changing(Changes::Extension(write::undo_of_named)),
    Command::new("vsim", similar::vsim).arity(-4).keys(READS).flags(&[READONLY, MODULE]),
    Command::new("vcard", read::vcard).arity(2).keys(READS).flags(&[READONLY, MODULE, FAST]),
    Command::new("vdim", read::vdim).arity(2).keys(READS).flags(&[READONLY, MODULE, FAST]),
    Command::new("vemb", read::vemb).arity(-3).keys(READS).flags(&[READONLY, MODULE, FAST]),
    Command::new("vgetattr", read::vgetattr).arity(3).keys(READS).flags(&[READONLY, MODULE, FAST]),
    Command::new("vinfo", read::vinfo).arity(2).keys(READS).flags(&[READONLY, MODULE, FAST]),
    Command::new("vismember", read::vismember).arity(3).keys(READS).flags(&[READONLY, MODULE]),
    Command::new("vlinks", read::vlinks).arity(-3).keys(READS).flags(&[READONLY, MODULE, FAST]),
    Command::new("vrandmember", read::vrandmember).arity(-2).keys(READS).flags(&[READONLY, MODULE]),
    Command::new("vrange", read::vrange).arity(-4).keys(READS).flags(&[READONLY, MODULE]),
];

/// The values that EF may have.
const EF_RANGE: RangeInclusive<usize> = 1..=1_000_000;

/// The most elements that VSIM, or VRANDMEMBER with repetitions, answers.
const COUNT_MAX: usize = 100_000;

/// Returns the set under the command's key. Fails if the key holds another type.
fn set_of<'a>(cx: &'a mut Exec<'_>, args: Args<'_>) -> Result<Option<&'a VectorSet>, CommandError> {
    let key = cx.key(args, 1);
    as_set(cx.keys.read::<ExtensionRef>(&key)?)
}

fn as_set(value: Option<ExtensionRef<'_>>) -> Result<Option<&VectorSet>, CommandError> {
    value.map(|value| value.downcast().ok_or(CommandError::WrongType)).transpose()
}

fn number_in(text: &[u8], range: RangeInclusive<usize>) -> Option<usize> {
    usize::try_from(parse_integer(text)?).ok().filter(|number| range.contains(number))
}

/// Reads `FP32 blob` or `VALUES count value ...` from the argument `at` on. Returns the values, which may not be finite, and the
/// index of the next argument.
fn parse_vector(args: Args<'_>, at: usize) -> Option<(Vec<f32>, usize)> {
    let (format, first) = (args.try_get(at)?, args.try_get(at + 1)?);
    if is(format, "FP32") {
        let (floats, rest) = first.as_chunks();
        let is_valid = rest.is_empty() && (1..=DIMENSIONS_MAX).contains(&floats.len());
        return is_valid.then(|| (floats.iter().map(|float| f32::from_le_bytes(*float)).collect(), at + 2));
    }
    let end = at + 2 + number_in(first, 1..=DIMENSIONS_MAX).filter(|_| is(format, "VALUES"))?;
    let values = (at + 2..end).map(|at| Some(parse_score(args.try_get(at)?)? as f32));
    Some((values.collect::<Option<_>>()?, end))
}

fn check_finite(values: &[f32]) -> Result<(), VectorError> {
    values.iter().all(|value| value.is_finite()).then_some(()).ok_or(VectorError::Vector)
}

fn write_optional(reply: &mut Reply, text: Option<&[u8]>) {
    match text {
        Some(text) => reply.bulk(text),
        None => reply.null(),
    }
}
