//! TS.INFO.

use super::access::existing;
use super::{Outcome, links};
use crate::framework::Exec;
use crate::framework::words::{is, write_double};
use datatypes::extension::Value;
use resp::{Args, Reply};
use state::error::CommandError;
use state::searches::series::write_labels;
use timeseries::{Rule, Series};

fn write_numbers(reply: &mut Reply, pairs: &[(&str, u64)]) {
    for &(name, number) in pairs {
        reply.simple(name);
        reply.integer(number as i64);
    }
}

/// `TS.INFO key [DEBUG]`
pub(super) fn info(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, is_debug) = (cx.key(args, 1), args.len() == 3 && is(args.get(2), "DEBUG"));
    if args.len() > 2 && !is_debug {
        return Err(CommandError::WrongArity("ts.info"));
    }
    existing(cx.keys.find(&key))?;
    let series = existing(cx.keys.peek(&key))?;
    let options = series.options();
    reply.map(if is_debug { 16 } else { 14 });
    write_numbers(
        reply,
        &[
            ("totalSamples", series.count()),
            ("memoryUsage", series.memory() as u64),
            ("firstTimestamp", series.first().map_or(0, |first| first.time)),
            ("lastTimestamp", series.last().map_or(0, |last| last.time)),
            ("retentionTime", options.retention),
            ("chunkCount", series.chunks().len().max(1) as u64),
            ("chunkSize", options.chunk_size.into()),
        ],
    );
    reply.simple("chunkType");
    reply.simple(if options.is_uncompressed { "uncompressed" } else { "compressed" });
    reply.simple("duplicatePolicy");
    reply.simple(options.policy.map_or(cx.config.series_defaults().policy, |policy| policy.name()));
    reply.simple("labels");
    write_labels(series.labels().iter().map(|(name, value)| (&name[..], Some(&value[..]))), reply);
    reply.simple("sourceKey");
    match links::source(&cx.keys, key.bytes) {
        Some((name, _)) => reply.bulk(name),
        None => reply.null(),
    }
    reply.simple("rules");
    write_rules(&Vec::from_iter(links::rules(&cx.keys, key.bytes)), reply);
    write_numbers(reply, &[("ignoreMaxTimeDiff", options.ignored_time)]);
    reply.simple("ignoreMaxValDiff");
    write_double(reply, options.ignored_value);
    if is_debug {
        reply.simple("keySelfName");
        reply.bulk(key.bytes);
        reply.simple("Chunks");
        write_chunks(series, reply);
    }
    Ok(())
}

fn write_rules(rules: &[&Rule], reply: &mut Reply) {
    let is_map = reply.is_resp3();
    match is_map {
        true => reply.map(rules.len()),
        false => reply.array(rules.len()),
    }
    for rule in rules {
        if is_map {
            reply.bulk(&rule.destination);
            reply.array(3);
        } else {
            reply.array(4);
            reply.bulk(&rule.destination);
        }
        reply.integer(rule.buckets.duration as i64);
        reply.simple(&rule.aggregator.name().to_uppercase());
        reply.integer(rule.buckets.align as i64);
    }
}

fn write_chunks(series: &Series, reply: &mut Reply) {
    reply.array(series.chunks().len());
    for chunk in series.chunks() {
        let ((start, end), samples, size) = (chunk.times, u64::from(chunk.samples), chunk.size as u64);
        reply.map(5);
        write_numbers(
            reply,
            &[("startTimestamp", start), ("endTimestamp", end), ("samples", samples), ("size", size)],
        );
        reply.simple("bytesPerSample");
        write_double(reply, size as f64 / samples as f64);
    }
}
