//! Redis 8 takes the options of the commands for fields in any place, and passes them on so to its replicas.
//!
//! ```text
//!     HSETEX h FIELDS 1 f v PXAT 5   -->   HSETEX h PXAT 5 FIELDS 1 f v
//! ```

use crate::framework::Exec;
use resp::{Args, OwnedBatch, parse_integer};

/// The options of HEXPIRE and its variants, of HGETEX, and of HSETEX.
pub(super) const OF_EXPIRE: &[&[u8]] = &[b"nx", b"xx", b"gt", b"lt"];
pub(super) const OF_GET: &[&[u8]] = &[b"ex", b"px", b"exat", b"pxat", b"persist"];
pub(super) const OF_SET: &[&[u8]] =
    &[b"nx", b"xx", b"fnx", b"fxx", b"ex", b"px", b"exat", b"pxat", b"keepttl"];

/// Returns a command with its fields at the end, if its `options` follow them. Each field has `width` arguments.
pub(super) fn with_fields_last(cx: &Exec, args: Args, width: usize, options: &[&[u8]]) -> Option<OwnedBatch> {
    let first = (2..args.len()).find(|&at| args.get(at).eq_ignore_ascii_case(b"fields"))?;
    let count = usize::try_from(parse_integer(args.try_get(first + 1)?)?).ok()?;
    let end = count.checked_mul(width)?.checked_add(first + 2).filter(|&end| end < args.len())?;
    let is_fields = |arg: &[u8]| arg.eq_ignore_ascii_case(b"fields");
    // Anything else behind the fields of a client is a field too many.
    let has_option = options.iter().any(|option| args.get(end).eq_ignore_ascii_case(option));
    let is_wanted = (has_option || cx.session.stream.is_some()) && !args.from(end).iter().any(is_fields);
    is_wanted.then(|| picked(args, (0..first).chain(end..args.len()).chain(first..end)))
}

/// Returns HPEXPIREAT or the like of a primary or of the journal with its time behind the key, if a condition stands there.
pub(super) fn with_time_first(cx: &Exec, args: Args) -> Option<OwnedBatch> {
    cx.session.stream.as_ref()?;
    let mut options = (2..args.len()).take_while(|&at| !args.get(at).eq_ignore_ascii_case(b"fields"));
    let time = options.find(|&at| parse_integer(args.get(at)).is_some()).filter(|&at| at > 2)?;
    Some(picked(args, [0, 1, time].into_iter().chain((2..args.len()).filter(|&at| at != time))))
}

fn picked(args: Args, which: impl Iterator<Item = usize>) -> OwnedBatch {
    let mut command = OwnedBatch::new();
    command.push_some(args, which);
    command
}
