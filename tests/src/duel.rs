//! Sends random sequences to both servers until their replies differ, and makes that sequence small.
//!
//! ```text
//!     seed ─► Generator ─► sequence ─► run ── equal ──► next sequence
//!                                       │
//!                                   difference ─► shrink ─► a case file to print
//! ```
//!
//! Each sequence starts with empty databases, default settings and new connections. So a failing sequence, or a part of
//! it, can run again by itself. Sequence `n` of a run comes from the seed `seed + n`.
//!
//! If the reference has an older version, `exceptions` lists the allowed differences, and reports count them.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

use crate::client::ClientError;
use crate::compare::Mask;
use crate::exceptions;
use crate::generator::{CONNECTIONS, Generator, Group, SETTINGS, Step};
use crate::pair::{Both, Pair, Report, show_arg, show_args};
use crate::program::Program;
use crate::reply::{Value, encode, quoted};
use crate::script::Script;
use crate::shrink::shrink;

/// How many runs may be spent on making a failure small, and after which time no run begins any more. A run in which a
/// server hangs takes long.
const SHRINK_TRIES: usize = 600;
const SHRINK_TIME: Duration = Duration::from_secs(60);
/// A SCAN with more calls than this counts as endless.
const SCAN_CALLS: usize = 10_000;
/// Arguments with more bytes than this are not printed in full.
const PRINTED_ARG: usize = 400;

/// When a run ends.
#[derive(Clone, Copy, Debug)]
pub enum Length {
    /// After this number of sequences. Tests end so, because the speed of the machine must not choose what they try.
    Sequences(u64),
    /// With the first sequence that ends after this time.
    Time(Duration),
}

/// The options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed of the first sequence.
    pub seed: u64,
    /// When the run ends.
    pub length: Length,
    /// How many data cores the subject has.
    pub cores: usize,
    /// The version of RESP: 2 or 3.
    pub protocol: u8,
    /// Whether both servers run in cluster mode.
    pub cluster: bool,
    /// The number of failures after which the run ends.
    pub failures: usize,
    /// How many steps a sequence has.
    pub steps: usize,
    /// The groups of the commands.
    pub groups: Vec<Group>,
    /// The server with which the subject is compared.
    pub reference: Program,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            seed: 1,
            length: Length::Time(Duration::from_secs(60)),
            cores: 1,
            protocol: 2,
            cluster: false,
            failures: 5,
            steps: 10_000,
            groups: Group::ALL.iter().map(|(_, group)| *group).collect(),
            reference: Program::reference(),
        }
    }
}

/// Counters of a run.
#[derive(Debug, Default)]
struct Tally {
    replies: usize,
    /// How many times each allowed difference was seen.
    excused: BTreeMap<&'static str, usize>,
}

/// Runs sequences until the run ends. The report has each failure as a small case file.
pub fn run(options: &Options) -> Report {
    let script = Script { cluster: options.cluster, ..Script::default() };
    let mut pair = Pair::beside(&options.reference, &script, options.cores);
    let mut report = Report::default();
    let mut tally = Tally::default();
    let start = Instant::now();
    let mut seed = options.seed;
    let goes_on = |done: u64| match options.length {
        Length::Sequences(count) => done < count,
        Length::Time(time) => done == 0 || start.elapsed() < time,
    };
    while goes_on(seed - options.seed) && report.failures.len() < options.failures {
        let mut sequence = Generator::new(seed, options.cluster, &options.groups).sequence(options.steps);
        if let Err((at, why)) = run_sequence(&pair, options.protocol, &sequence, &mut tally) {
            sequence.truncate(at + 1);
            let mut text = format!("seed {seed}, RESP{}, {} cores: {why}\n", options.protocol, options.cores);
            // The failure is printed at once, because making it small takes a while.
            eprint!("{text}");
            if pair.subject.is_alive() {
                let small = shrink_sequence(&pair, options.protocol, &sequence, &why);
                text.push_str(&case_file(seed, options.protocol, &small));
                if let Err((_, why)) = run_sequence(&pair, options.protocol, &small, &mut Tally::default()) {
                    let _ = writeln!(text, "# {why}");
                }
            } else {
                let _ = writeln!(text, "the subject has ended\n{}", pair.subject.log_tail());
                pair = Pair::beside(&options.reference, &script, options.cores);
                text.push_str(&case_file(seed, options.protocol, &sequence));
            }
            report.failures.push(text);
        }
        seed += 1;
    }
    println!(
        "{} sequences from seed {}, versions differed in {:?}",
        seed - options.seed,
        options.seed,
        tally.excused
    );
    report.cases = tally.replies;
    report
}

/// Lets a few keys live through so many commands on both servers. At times the contents are compared, and both then go on
/// with what they load from a snapshot. Returns the first difference.
pub fn run_long_life(pair: &Pair, seed: u64, length: usize) -> Result<(), String> {
    const PIPELINE: usize = 100;
    const PIPELINES_BETWEEN_LOADS: usize = 300;
    let mut life = workloads::realistic::long_life(seed);
    let mut both = pair.connect(2)?;
    for round in 1..=length / PIPELINE {
        let steps =
            life.by_ref().take(PIPELINE).map(|args| Step::Command { connection: 0, args, mask: Mask::Exact });
        let mut result = commands(pair, &mut both, &Vec::from_iter(steps), &mut Tally::default());
        if round % PIPELINES_BETWEEN_LOADS == 0 {
            result = result.and_then(|()| pair.same_contents()).and_then(|()| {
                match both.call(&["DEBUG", "RELOAD"])? {
                    (subject, reference) if subject == reference && !subject.is_error() => Ok(()),
                    replies => Err(format!("DEBUG RELOAD: {replies:?}")),
                }
            });
        }
        result.map_err(|why| format!("seed {seed}, pipeline {round}: {why}\n{}", pair.subject.log_tail()))?;
    }
    pair.same_contents()
}

/// Runs one sequence. Fails at the first difference, with the number of its pipeline.
fn run_sequence(
    pair: &Pair,
    protocol: u8,
    sequence: &[Vec<Step>],
    tally: &mut Tally,
) -> Result<(), (usize, String)> {
    let begin = || -> Result<Vec<Both>, String> {
        pair.empty()?;
        let mut admin = pair.admin()?;
        for (name, default, _) in SETTINGS {
            // An older version does not know all of these settings, so errors are ignored.
            admin.call(&["CONFIG", "SET", name, default])?;
        }
        (0..CONNECTIONS).map(|_| pair.connect(protocol)).collect()
    };
    let mut connections = begin().map_err(|why| (0, why))?;
    for (i, pipeline) in sequence.iter().enumerate() {
        for batch in batches(pipeline) {
            run_batch(pair, &mut connections, batch, tally).map_err(|why| (i, why))?;
        }
    }
    pair.same_contents().map_err(|why| (sequence.len(), why))
}

/// Divides a pipeline at the steps that need their replies before the next step is sent.
fn batches(pipeline: &[Step]) -> impl Iterator<Item = &[Step]> {
    let alone = |step: &Step| !matches!(step, Step::Command { .. });
    pipeline.chunk_by(move |a, b| !alone(a) && !alone(b))
}

fn run_batch(pair: &Pair, connections: &mut [Both], batch: &[Step], tally: &mut Tally) -> Result<(), String> {
    match batch {
        [Step::RandomKey { connection }] => random_key(&mut connections[*connection]),
        // Valkey refuses an unknown type. Redis 7.2 finds no key of it.
        [Step::Scan { options, .. }]
            if pair.reference.program().is_valkey() && options.contains(&b"nosuch".to_vec()) =>
        {
            Ok(())
        }
        [Step::Scan { connection, options }] => scan(&mut connections[*connection], options),
        [Step::Payload { connection, by_subject, from, restore }] => {
            payload(&mut connections[*connection], *by_subject, from, restore)
        }
        steps => {
            // A pipeline that was made small can have steps of several connections. The steps of each one are sent in
            // one write.
            for steps in steps.chunk_by(|a, b| connection_of(a) == connection_of(b)) {
                commands(pair, &mut connections[connection_of(&steps[0])], steps, tally)?;
            }
            Ok(())
        }
    }
}

/// Sends commands in one write and compares the replies.
fn commands(pair: &Pair, both: &mut Both, steps: &[Step], tally: &mut Tally) -> Result<(), String> {
    let older = pair.older_reference();
    let commands: Vec<(&Vec<Vec<u8>>, &Mask)> = steps
        .iter()
        .filter_map(|step| match step {
            Step::Command { args, mask, .. } => Some((args, mask)),
            _ => None,
        })
        .filter(|(args, _)| match exceptions::avoid(args, pair.cluster(), !older) {
            Some(why) => {
                *tally.excused.entry(why).or_default() += 1;
                false
            }
            None => true,
        })
        .collect();
    let bytes: Vec<u8> = commands.iter().flat_map(|(args, _)| encode(args)).collect();
    both.subject.send_raw(&bytes).map_err(|e| format!("subject: {e}"))?;
    // With an older reference, other commands may have to come before a command or after it.
    let cut = |before: &Vec<Vec<u8>>, after: &Vec<Vec<u8>>| {
        older && (exceptions::may_catch_up(before) || exceptions::may_foretell(after))
    };
    for part in commands.chunk_by(|(before, _), (after, _)| !cut(before, after)) {
        references_part(pair, both, part, tally)?;
    }
    Ok(())
}

/// Sends the commands to the reference, too, and compares the replies.
fn references_part(
    pair: &Pair,
    both: &mut Both,
    part: &[(&Vec<Vec<u8>>, &Mask)],
    tally: &mut Tally,
) -> Result<(), String> {
    let older = pair.older_reference();
    let broken = |e: ClientError| format!("reference: {e}");
    let mut foretold = None;
    if older && exceptions::may_foretell(part[0].0) {
        foretold = exceptions::foretell(part[0].0, &mut both.reference).map_err(broken)?;
    }
    let asked = &part[usize::from(foretold.is_some())..];
    let mut bytes = Vec::new();
    for (args, _) in asked {
        bytes.extend(exceptions::before(args).map(encode).unwrap_or_default());
        bytes.extend(encode(args));
    }
    both.reference.send_raw(&bytes).map_err(broken)?;
    for (args, mask) in part {
        if exceptions::before(args).is_some() {
            both.reference.read_bytes().map_err(broken)?;
        }
        let (subject, reference) = match foretold.take() {
            Some(reply) => {
                (both.subject.read_bytes().map_err(|e| format!("{}: subject: {e}", show_args(args)))?, reply)
            }
            None => both.read().map_err(|why| format!("{}: {why}", show_args(args)))?,
        };
        tally.replies += 1;
        let excused = pair
            .same_reply(args, mask, &subject, &reference)
            .map_err(|why| format!("{}: {why}", show_args(args)))?;
        excused.into_iter().for_each(|name| *tally.excused.entry(name).or_default() += 1);
        if older && exceptions::may_catch_up(args) && !reference.starts_with(b"-") {
            exceptions::catch_up(args, &mut both.reference).map_err(broken)?;
        }
    }
    Ok(())
}

/// Restores the payload of a key from one server on both. If the key does not exist, does nothing.
fn payload(both: &mut Both, by_subject: bool, from: &[u8], restore: &[Vec<u8>]) -> Result<(), String> {
    let (subject, reference) = both.call(&[b"DUMP", from])?;
    let (Value::Bulk(subject), Value::Bulk(reference)) = (&subject, &reference) else {
        return if subject == reference { Ok(()) } else { Err(format!("DUMP: {subject:?} {reference:?}")) };
    };
    let payload = if by_subject { subject } else { reference };
    let mut args = vec![b"RESTORE".to_vec()];
    args.extend(restore[..2].iter().cloned());
    args.push(payload.clone());
    args.extend(restore[2..].iter().cloned());
    match both.call(&args)? {
        (subject, reference) if subject == reference => Ok(()),
        (subject, reference) => Err(format!(
            "RESTORE {} of {} by {}\n     subject {subject:?}\n   reference {reference:?}\n     payload {}",
            show_args(restore),
            quoted(from, 60),
            if by_subject { "subject" } else { "reference" },
            quoted(payload, 2000),
        )),
    }
}

fn connection_of(step: &Step) -> usize {
    match step {
        Step::Command { connection, .. }
        | Step::RandomKey { connection }
        | Step::Scan { connection, .. }
        | Step::Payload { connection, .. } => *connection,
    }
}

/// Checks that both servers have each key that RANDOMKEY returns on one of them, or that both have none.
fn random_key(both: &mut Both) -> Result<(), String> {
    match both.call(&["RANDOMKEY"])? {
        (Value::Null, Value::Null) => Ok(()),
        (Value::Bulk(subject), Value::Bulk(reference)) => {
            for key in [subject, reference] {
                match both.call(&[b"EXISTS", key.as_slice()])? {
                    (Value::Integer(1), Value::Integer(1)) => {}
                    other => return Err(format!("RANDOMKEY gave {}: EXISTS {other:?}", quoted(&key, 60))),
                }
            }
            Ok(())
        }
        other => Err(format!("RANDOMKEY: {other:?}")),
    }
}

/// Runs a complete SCAN on each server. It has to return the same keys as KEYS, because nothing changes meanwhile.
fn scan(both: &mut Both, options: &[Vec<u8>]) -> Result<(), String> {
    let iterate = |client: &mut crate::client::Client| -> Result<Vec<Vec<u8>>, String> {
        let mut cursor = b"0".to_vec();
        let mut found = Vec::new();
        for _ in 0..SCAN_CALLS {
            let mut args = vec![b"SCAN".to_vec(), cursor];
            args.extend_from_slice(options);
            let reply = client.try_call(&args).map_err(|e| e.to_string())?;
            let Value::Array(parts) = &reply else { return Err(format!("{}: {reply:?}", show_args(&args))) };
            let [Value::Bulk(next), Value::Array(keys)] = parts.as_slice() else {
                return Err(format!("{}: {reply:?}", show_args(&args)));
            };
            found.extend(keys.iter().map(|k| k.text().into_bytes()));
            if next == b"0" {
                found.sort();
                // An iteration may return a key twice.
                found.dedup();
                return Ok(found);
            }
            cursor = next.clone();
        }
        Err(format!("SCAN with {} does not end", show_args(options)))
    };
    let reference = iterate(&mut both.reference).map_err(|e| format!("reference: {e}"))?;
    let subject = iterate(&mut both.subject).map_err(|e| format!("subject: {e}"))?;
    if subject == reference {
        return Ok(());
    }
    let list = |keys: &[Vec<u8>]| keys.iter().map(|k| quoted(k, 60)).collect::<Vec<_>>().join(" ");
    Err(format!(
        "SCAN 0 {}\n     subject {}\n   reference {}",
        show_args(options),
        list(&subject),
        list(&reference)
    ))
}

/// Returns the command in which a difference was seen, without its arguments.
fn seen_in(why: &str) -> String {
    let command =
        why.strip_prefix("database ").and_then(|rest| rest.split_once(' ')).map_or(why, |(_, rest)| rest);
    command.split([' ', ':']).next().unwrap_or_default().to_ascii_uppercase()
}

/// Returns the smallest part of a sequence that still fails in the same command. Tries single commands first, and keeps
/// the pipelines only if the failure needs them.
fn shrink_sequence(pair: &Pair, protocol: u8, sequence: &[Vec<Step>], why: &str) -> Vec<Vec<Step>> {
    let start = Instant::now();
    let fails = |sequence: &[Vec<Step>]| {
        start.elapsed() < SHRINK_TIME
            && run_sequence(pair, protocol, sequence, &mut Tally::default())
                .is_err_and(|(_, other)| seen_in(&other) == seen_in(why))
    };
    let one_by_one: Vec<Vec<Step>> = sequence.iter().flatten().map(|s| vec![s.clone()]).collect();
    if fails(&one_by_one) {
        return shrink(&one_by_one, SHRINK_TRIES, fails);
    }
    let whole = shrink(sequence, SHRINK_TRIES, fails);
    let tagged: Vec<(usize, Step)> =
        whole.iter().enumerate().flat_map(|(i, p)| p.iter().map(move |s| (i, s.clone()))).collect();
    let regroup = |steps: &[(usize, Step)]| -> Vec<Vec<Step>> {
        steps.chunk_by(|a, b| a.0 == b.0).map(|c| c.iter().map(|(_, s)| s.clone()).collect()).collect()
    };
    regroup(&shrink(&tagged, SHRINK_TRIES, |steps| fails(&regroup(steps))))
}

/// Returns a sequence as a section of a case file.
pub fn case_file(seed: u64, protocol: u8, sequence: &[Vec<Step>]) -> String {
    let mut text = format!("== seed {seed}\n@protocols {protocol}\n");
    let mut current = usize::MAX;
    for pipeline in sequence {
        if pipeline.len() > 1 {
            let _ = writeln!(text, "# one pipeline of {}:", pipeline.len());
        }
        for step in pipeline {
            let connection = connection_of(step);
            if connection != current {
                let _ = writeln!(text, "@conn {connection}");
                current = connection;
            }
            match step {
                Step::Command { args, mask, .. } => {
                    let shown: Vec<String> = args.iter().map(|a| show_arg(a, PRINTED_ARG)).collect();
                    let _ = writeln!(text, "{}{}", prefix(mask), shown.join(" "));
                }
                Step::RandomKey { .. } => text.push_str("[type] RANDOMKEY\n"),
                Step::Scan { options, .. } => {
                    let _ = writeln!(text, "[type] SCAN 0 {}", show_args(options));
                }
                Step::Payload { by_subject, from, restore, .. } => {
                    let whose = if *by_subject { "the subject's" } else { "the reference's" };
                    let _ = writeln!(
                        text,
                        "# RESTORE {} with {whose} DUMP of {}",
                        show_args(restore),
                        quoted(from, 60)
                    );
                }
            }
        }
    }
    text
}

fn prefix(mask: &Mask) -> String {
    match mask {
        Mask::Near(n) => format!("[near {n}] "),
        Mask::Unordered => "[unordered] ".into(),
        Mask::Times => "[times] ".into(),
        Mask::Type => "[type] ".into(),
        Mask::Shape => "[shape] ".into(),
        _ => String::new(),
    }
}
