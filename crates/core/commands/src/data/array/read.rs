//! The commands that read elements by their indexes, or figures of an array.

use super::{Outcome, array_of, bounds, index, indexes, write_element, write_list};
use crate::framework::Exec;
use crate::framework::words::{is, write_double};
use arrays::{Array, LAST_INDEX};
use resp::{Args, Reply, parse_integer};
use state::error::{ArrayError, CommandError};

/// The most indexes of ARGETRANGE, as in Redis.
const RANGE_MAX: u64 = 1_000_000;

/// ARGET key index
pub(super) fn arget(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (array, index) = (array_of(cx, args)?, index(args.get(2))?);
    write_element(reply, array.and_then(|array| array.get(index)));
    Ok(())
}

/// ARMGET key index [index ...]
pub(super) fn armget(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (array, indexes) = (array_of(cx, args)?, indexes(args, 2..args.len())?);
    write_list(reply, |reply| {
        reply.array(args.len() - 2);
        indexes.clone().for_each(|index| write_element(reply, array.and_then(|array| array.get(index))));
        Ok(())
    })
}

/// Writes an element or a null for each index from `from` to `to`, in either direction.
fn write_places(reply: &mut Reply, array: Option<&Array>, from: u64, to: u64) {
    let mut written = 0;
    if let Some(array) = array {
        array.scan(from, to, |index, element| {
            (written..index.abs_diff(from)).for_each(|_| write_element(reply, None));
            write_element(reply, Some(element));
            written = index.abs_diff(from) + 1;
            true
        });
    }
    (written..=to.abs_diff(from)).for_each(|_| write_element(reply, None));
}

/// ARGETRANGE key start end: an element or a null for each index.
pub(super) fn argetrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let ((from, to), array) = (bounds(args)?, array_of(cx, args)?);
    if from.abs_diff(to) >= RANGE_MAX {
        return Err(ArrayError::LongRange(RANGE_MAX).into());
    }
    write_list(reply, |reply| {
        reply.array(from.abs_diff(to) as usize + 1);
        write_places(reply, array, from, to);
        Ok(())
    })
}

/// `ARLASTITEMS key count [REV]`: what stands at the indexes before the cursor.
pub(super) fn arlastitems(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let Ok(count @ 1..) = u64::try_from(parse_integer(args.get(2)).ok_or(ArrayError::Count)?) else {
        reply.array(0);
        return Ok(());
    };
    let is_reversed = match args.len() {
        3 => false,
        4 if is(args.get(3), "REV") => true,
        4 => return Err(CommandError::Syntax),
        _ => return Err(CommandError::WrongArity("arlastitems")),
    };
    let array = array_of(cx, args)?;
    write_list(reply, |reply| {
        reply.array(array.map_or(0, |array| count.min(array.count()) as usize));
        let ranges = array.into_iter().flat_map(|array| array.last_places(count));
        match is_reversed {
            true => ranges.rev().for_each(|range| write_places(reply, array, *range.end(), *range.start())),
            false => ranges.for_each(|range| write_places(reply, array, *range.start(), *range.end())),
        }
        Ok(())
    })
}

/// ARCOUNT key: the number of elements.
pub(super) fn arcount(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.unsigned(array_of(cx, args)?.map_or(0, Array::count));
    Ok(())
}

/// ARLEN key: the highest index plus one.
pub(super) fn arlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.unsigned(array_of(cx, args)?.map_or(0, Array::length));
    Ok(())
}

/// ARNEXT key: the index of the next ARINSERT, or a null if none is left.
pub(super) fn arnext(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    match array_of(cx, args)?.map_or(0, Array::cursor) {
        cursor @ ..=LAST_INDEX => reply.unsigned(cursor),
        _ => reply.null(),
    }
    Ok(())
}

/// `ARINFO key [FULL]`
pub(super) fn arinfo(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let is_full = args.len() == 3 && is(args.get(2), "FULL");
    if args.len() > 2 && !is_full {
        return Err(CommandError::Syntax);
    }
    let (bits, sparse_max) = (cx.config.array_slice_size().ilog2(), cx.config.array_sparse_kmax());
    let array = array_of(cx, args)?.ok_or(CommandError::NoSuchKey)?;
    let slices = array.slices(bits);
    let (directory, second_level) = slices.directory(array.length(), bits);
    let write_counts = |reply: &mut Reply, counts: &[(&str, u64)]| {
        for &(name, count) in counts {
            reply.bulk(name.as_bytes());
            reply.unsigned(count);
        }
    };
    reply.map(if is_full { 12 } else { 7 });
    let counts = [
        ("count", array.count()),
        ("len", array.length()),
        ("next-insert-index", if array.cursor() > LAST_INDEX { 0 } else { array.cursor() }),
        ("slices", slices.used),
        ("directory-size", directory),
        ("super-dir-entries", second_level),
        ("slice-size", 1 << bits),
    ];
    write_counts(reply, &counts);
    if is_full {
        let [dense, sparse] = array.fills(bits, sparse_max);
        write_counts(reply, &[("dense-slices", dense.slices), ("sparse-slices", sparse.slices)]);
        for (name, part, whole) in [
            ("avg-dense-size", dense.places, dense.slices),
            ("avg-dense-fill", dense.elements, dense.places),
            ("avg-sparse-size", sparse.places, sparse.slices),
        ] {
            reply.bulk(name.as_bytes());
            write_double(reply, part as f64 / whole.max(1) as f64);
        }
    }
    Ok(())
}
