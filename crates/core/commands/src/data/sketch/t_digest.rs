//! The commands on t-digests. An empty digest answers `nan` for a number, and -2 for a rank.

use super::access::{
    change, integer_in, read, read_all, read_for_write, source_keys, store, write_double, write_info,
};
use super::{Outcome, access};
use crate::framework::{Event, Exec};
use datatypes::extension::{Extension, Value};
use datatypes::sorted_set::parse_score;
use resp::{Args, Reply};
use sketches::TDigest;
use sketches::t_digest::MAX_COMPRESSION;
use smallvec::SmallVec;
use state::error::CommandError;

const DEFAULT_COMPRESSION: u32 = 100;

fn digest<'a>(cx: &'a mut Exec, args: Args) -> Result<&'a TDigest, CommandError> {
    read(cx, args)?.ok_or_else(CommandError::no_t_digest)
}

/// Reads the option COMPRESSION, whose name is the argument `at`.
fn compression(args: Args, at: usize) -> Result<u32, CommandError> {
    let value = args.try_get(at + 1).filter(|_| args.get(at).eq_ignore_ascii_case(b"compression"));
    integer_in(value.ok_or(CommandError::Syntax)?, 1..=MAX_COMPRESSION)
        .ok_or_else(CommandError::bad_compression)
}

fn share(text: &[u8]) -> Result<f64, CommandError> {
    parse_score(text).filter(|share| (0.0..=1.0).contains(share)).ok_or_else(CommandError::bad_quantile)
}

fn value(text: &[u8]) -> Result<f64, CommandError> {
    parse_score(text).ok_or_else(CommandError::bad_observation)
}

fn rank_of(text: &[u8]) -> Result<u64, CommandError> {
    integer_in(text, ..).ok_or_else(CommandError::bad_rank)
}

fn write_number(reply: &mut Reply, number: Option<f64>) {
    write_double(reply, number.unwrap_or(f64::NAN));
}

fn write_rank(reply: &mut Reply, rank: Option<i64>) {
    reply.integer(rank.unwrap_or(-2));
}

/// TDIGEST.CREATE key [COMPRESSION compression]
pub(super) fn create(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let compression = match args.len() {
        2 => DEFAULT_COMPRESSION,
        4 => compression(args, 2)?,
        _ => return Err(CommandError::WrongArity("tdigest.create")),
    };
    let key = cx.key(args, 1);
    access::create(cx, &key, CommandError::t_digest_exists, |room| TDigest::new(compression, room))?;
    cx.changed(key, Event::TDIGEST_CREATE, 1);
    reply.ok();
    Ok(())
}

/// TDIGEST.ADD key value [value ...]
pub(super) fn add(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let add = |digest: &mut TDigest| {
        let values = args.from(2).iter().map(|text| parse_score(text).filter(|value| value.is_finite()));
        let values: SmallVec<f64, 8> =
            values.collect::<Option<_>>().ok_or_else(CommandError::bad_observation)?;
        digest.add(&values)?;
        Ok(true)
    };
    change(cx, &key, add)?.ok_or_else(CommandError::no_t_digest)?;
    cx.changed(key, Event::TDIGEST_ADD, 1);
    reply.ok();
    Ok(())
}

/// TDIGEST.RESET key
pub(super) fn reset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let reset = |digest: &mut TDigest| {
        digest.reset();
        Ok(true)
    };
    change(cx, &key, reset)?.ok_or_else(CommandError::no_t_digest)?;
    cx.changed(key, Event::TDIGEST_RESET, 1);
    reply.ok();
    Ok(())
}

/// `TDIGEST.MERGE destination numkeys source [source ...] [COMPRESSION compression] [OVERRIDE]`
pub(super) fn merge(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, keys) = (cx.key(args, 1), source_keys(args)?);
    let (mut at, mut wanted, mut overrides) = (keys.end, None, false);
    while let Some(name) = args.try_get(at) {
        if name.eq_ignore_ascii_case(b"override") {
            (at, overrides) = (at + 1, true);
        } else {
            (at, wanted) = (at + 2, Some(compression(args, at)?));
        }
    }
    let old = read_for_write::<TDigest>(cx, &key)?.filter(|_| !overrides).cloned();
    let sources = read_all::<TDigest>(cx, args, keys, CommandError::no_t_digest)?;
    let highest = sources.iter().map(|source| source.compression()).fold(1, u32::max);
    let mut merged = match old {
        Some(old) => old.with_compression(wanted.unwrap_or(old.compression())),
        None => TDigest::empty(wanted.unwrap_or(highest)),
    };
    sources.into_iter().try_for_each(|source| merged.absorb(source))?;
    cx.room_for(merged.memory())?;
    store(cx, &key, Extension::of(merged));
    cx.changed(key, Event::TDIGEST_MERGE, 1);
    reply.ok();
    Ok(())
}

/// Replies with an estimate for each argument behind the key.
fn estimates<A, E>(
    (cx, args, reply): (&mut Exec, Args, &mut Reply),
    parse: fn(&[u8]) -> Result<A, CommandError>,
    estimate: fn(&TDigest, A) -> E,
    write: fn(&mut Reply, E),
) -> Outcome {
    let digest = digest(cx, args)?;
    reply.array(args.len() - 2);
    args.from(2).iter().try_for_each(|text| parse(text).map(|asked| write(reply, estimate(digest, asked))))
}

/// TDIGEST.QUANTILE key quantile [quantile ...]
pub(super) fn quantile(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    estimates((cx, args, reply), share, TDigest::quantile, write_number)
}

/// TDIGEST.CDF key value [value ...]
pub(super) fn cdf(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    estimates((cx, args, reply), value, TDigest::cdf, write_number)
}

/// TDIGEST.RANK key value [value ...]
pub(super) fn rank(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    estimates((cx, args, reply), value, TDigest::rank, write_rank)
}

/// TDIGEST.REVRANK key value [value ...]
pub(super) fn revrank(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    estimates((cx, args, reply), value, TDigest::reverse_rank, write_rank)
}

/// TDIGEST.BYRANK key rank [rank ...]
pub(super) fn byrank(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    estimates((cx, args, reply), rank_of, TDigest::by_rank, write_number)
}

/// TDIGEST.BYREVRANK key rank [rank ...]
pub(super) fn byrevrank(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    estimates((cx, args, reply), rank_of, TDigest::by_reverse_rank, write_number)
}

/// TDIGEST.MIN key
pub(super) fn min(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_number(reply, digest(cx, args)?.range().map(|(min, _)| min));
    Ok(())
}

/// TDIGEST.MAX key
pub(super) fn max(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_number(reply, digest(cx, args)?.range().map(|(_, max)| max));
    Ok(())
}

/// TDIGEST.TRIMMED_MEAN key low high
pub(super) fn trimmed_mean(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (digest, low, high) = (digest(cx, args)?, share(args.get(2))?, share(args.get(3))?);
    if low >= high {
        return Err(CommandError::cuts_out_of_order());
    }
    write_number(reply, digest.trimmed_mean(low, high));
    Ok(())
}

/// TDIGEST.INFO key
pub(super) fn info(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let digest = digest(cx, args)?;
    let unmerged = digest.unmerged();
    let pairs = [
        ("Compression", digest.compression().into()),
        ("Capacity", digest.capacity()),
        ("Merged nodes", (digest.centroids() - unmerged.centroids) as u64),
        ("Unmerged nodes", unmerged.centroids as u64),
        ("Merged weight", digest.observations() - unmerged.weight),
        ("Unmerged weight", unmerged.weight),
        ("Observations", digest.observations()),
        ("Total compressions", digest.compressions()),
        ("Memory usage", digest.nominal_size()),
    ];
    write_info(reply, &pairs);
    Ok(())
}
