//! LATENCY: how long commands and other work take.
//!
//! ```text
//!     LATENCY HISTOGRAM                        all calls of each command       from the cores, as INFO latencystats
//!     LATENCY LATEST, HISTORY, GRAPH, DOCTOR   single events that took long    from `latency_events.rs`
//! ```
//!
//! Not here: who measures (`engine` for commands, `node` and the shell for the rest).

mod doctor;
mod graph;

use crate::framework::table::{Command, EveryCore, Flags, Run};
use crate::framework::{Exec, Gathered, Table, Visit};
use crate::spec::help;
use resp::{Args, Reply};
use state::error::CommandError;
use state::statistics::{Latencies, LatencyEvent, Series};

type Result = std::result::Result<(), CommandError>;

const ADMIN: &[Flags] = &[Flags::ADMIN, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE];
const TIPS: &[&str] = &["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"];

/// LATENCY.
pub const TABLE: &[Command] = &[Command::container(
    "latency",
    &[
        Command::running("latency|doctor", Run::Here(doctor)).arity(2).flags(ADMIN).tips(TIPS),
        Command::running("latency|graph", Run::Here(graph)).arity(3).flags(ADMIN).tips(TIPS),
        Command::running("latency|help", Run::Here(help)).arity(2).flags(&[Flags::LOADING, Flags::STALE]),
        Command::running("latency|histogram", Run::EveryCore(HISTOGRAM)).arity(-2).flags(ADMIN).tips(TIPS),
        Command::running("latency|history", Run::Here(history)).arity(3).flags(ADMIN).tips(TIPS),
        Command::running("latency|latest", Run::Here(latest)).arity(2).flags(ADMIN).tips(TIPS),
        Command::running("latency|reset", Run::Here(reset))
            .arity(-2)
            .flags(ADMIN)
            .tips(&["request_policy:all_nodes", "response_policy:agg_sum"]),
    ],
)];

fn now_s(cx: &Exec<'_>) -> u64 {
    cx.now.unix_ms() / 1000
}

/// LATENCY DOCTOR
fn doctor(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let text = doctor::report(&cx.facts.node.latency_events.all(), cx.config, now_s(cx));
    reply.verbatim("txt", text.as_bytes());
    Ok(())
}

/// LATENCY GRAPH event
fn graph(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let (event, series) = samples(cx, args.get(2)).ok_or_else(|| CommandError::no_samples(args.get(2)))?;
    reply.verbatim("txt", graph::draw(event, &series, now_s(cx)).as_bytes());
    Ok(())
}

/// Returns the event of this name with its samples, if there are any.
fn samples(cx: &Exec<'_>, name: &[u8]) -> Option<(LatencyEvent, Series)> {
    let event = LatencyEvent::find(name, |a, b| a == b)?;
    Some((event, cx.facts.node.latency_events.of(event)?))
}

/// LATENCY HISTORY event
fn history(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let series = samples(cx, args.get(2)).map(|(_, series)| series).unwrap_or_default();
    reply.array(series.samples.len());
    for sample in &series.samples {
        reply.array(2);
        reply.integer(sample.at_s as i64);
        reply.integer(sample.ms as i64);
    }
    Ok(())
}

/// LATENCY LATEST
fn latest(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let all = cx.facts.node.latency_events.all();
    reply.array(all.len());
    for (event, series) in &all {
        let last = series.samples.back().expect("a series has a sample");
        reply.array(4);
        reply.bulk(event.name().as_bytes());
        [last.at_s, last.ms, series.longest_ms].iter().for_each(|&number| reply.integer(number as i64));
    }
    Ok(())
}

/// LATENCY RESET [event ...]
fn reset(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let events = &cx.facts.node.latency_events;
    let forgotten = match args.len() {
        2 => events.forget_all(),
        _ => {
            let named =
                args.from(2).iter().filter_map(|name| LatencyEvent::find(name, <[u8]>::eq_ignore_ascii_case));
            named.filter(|&event| events.forget(event)).count()
        }
    };
    reply.integer(forgotten as i64);
    Ok(())
}

/// LATENCY HISTOGRAM [command ...]
const HISTOGRAM: EveryCore =
    EveryCore { locked: false, check: |_, _| Ok(()), visit: visit_histograms, finish: write_histograms };

fn visit_histograms(visit: &mut Visit<'_>, _: Args<'_>, gathered: &mut Gathered) {
    gathered.latencies.add(&visit.facts.latencies);
}

fn write_histograms(_: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    let called = |&row: &u16| gathered.latencies.of(row).is_some();
    let rows: Vec<u16> = match args.len() {
        2 => (0..Table::standard().len() as u16).filter(called).collect(),
        _ => args.from(2).iter().flat_map(rows_named).filter(called).collect(),
    };
    reply.map(rows.len());
    for row in rows {
        reply.bulk(Table::standard().row_at(row).name.as_bytes());
        write_histogram(&gathered.latencies, row, reply);
    }
    Ok(())
}

/// Returns the rows of a command and of its subcommands, or that of a subcommand (`client|id`).
fn rows_named(name: &[u8]) -> Vec<u16> {
    let found = Table::standard().find_full_name(name);
    found.map_or(Vec::new(), |(row, command)| (row..=row + command.subcommands.len() as u16).collect())
}

/// Writes how many calls took up to so many microseconds, for limits of which each is twice the one before. Limits that no
/// further call is within are left out.
fn write_histogram(latencies: &Latencies, row: u16, reply: &mut Reply) {
    let steps = latencies.steps(row);
    reply.map(2);
    reply.bulk(b"calls");
    reply.integer(steps.last().map_or(0, |(_, calls)| *calls as i64));
    reply.bulk(b"histogram_usec");
    reply.map(steps.len());
    for (us, calls) in steps {
        reply.integer(us as i64);
        reply.integer(calls as i64);
    }
}

/// LATENCY HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    help::write(reply, "LATENCY", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "DOCTOR",
    "    Says what took long, and what may help.",
    "GRAPH <event>",
    "    Draws the times that the event took.",
    "HISTORY <event>",
    "    The times that the event took, with their seconds.",
    "LATEST",
    "    The latest and the longest time of each event.",
    "RESET [<event> ...]",
    "    Forgets the times of these events, or of all.",
    "HISTOGRAM [<command> ...]",
    "    How many calls of these commands, or of all, took how long.",
];

#[cfg(test)]
mod tests;
