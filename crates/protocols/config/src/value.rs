//! The values of directives: how they are read from text, and written as text.
//!
//! `parse` takes the arguments after a directive's name. It returns the value, or the reason in Redis's words why they
//! are not valid. `show` returns what CONFIG GET shows. `parse(show(value))` gives the same value again, which a test
//! checks for every directive.
//!
//! When a number is too large for its C type, Redis silently uses the wrong number that remains (`maxmemory
//! 99999999999gb`). Here such a value is an error, because nobody can want the wrong number.

use std::borrow::Cow;

use crate::Announcement;
use crate::directive::{Check, Directive, Kind, NumberForm, Special};
use crate::seeds;
use syntax::names;

const MIB: u64 = 1 << 20;
/// The default of `client-output-buffer-limit replica`.
pub(crate) const REPLICA_LIMIT: OutputLimit =
    OutputLimit { hard_bytes: 256 * MIB, soft_bytes: 64 * MIB, soft_seconds: 60 };

/// The value of one directive.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// The value of a yes/no directive.
    YesNo(bool),
    /// The value of a number.
    Number(i128),
    /// The value of a number that was given as a percentage.
    Percent(u8),
    /// The value of a text; `None` means "not set".
    Text(Option<Vec<u8>>),
    /// The value of the chosen name, or the bits of all chosen names.
    Choice(i32),
    /// The value of `save`.
    Save(Vec<SavePoint>),
    /// The value of `client-output-buffer-limit`, for the classes normal, replica and pubsub.
    OutputLimits([OutputLimit; 3]),
    /// The value of `oom-score-adj-values`, for a primary, a replica and a child process.
    OomScores([i32; 3]),
    /// The value of `notify-keyspace-events`, as bits of [`events`].
    Events(u32),
    /// The value of `bind`.
    Addresses(Vec<Vec<u8>>),
    /// The value of `replicaof`.
    Primary(Option<(Vec<u8>, u16)>),
    /// The value of `latency-tracking-info-percentiles`.
    Percentiles(Vec<f64>),
    /// The value of `announce-server`.
    Announcement(Announcement),
}

/// A rule of `save`: save a snapshot after this time if there were this many changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SavePoint {
    /// The time.
    pub seconds: u64,
    /// The least number of changes.
    pub changes: u32,
}

/// The rules that Redis has by default.
const SAVE_POINTS: [SavePoint; 3] = [
    SavePoint { seconds: 3600, changes: 1 },
    SavePoint { seconds: 300, changes: 100 },
    SavePoint { seconds: 60, changes: 10000 },
];

/// How much output may wait for a client before its connection is closed. Zero means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputLimit {
    /// The connection is closed at once if more than this waits.
    pub hard_bytes: u64,
    /// The connection is closed if more than this waits for `soft_seconds` without a break.
    pub soft_bytes: u64,
    /// See `soft_bytes`.
    pub soft_seconds: u32,
}

impl OutputLimit {
    /// Whether so many bytes have reached one of the limits.
    pub fn is_reached(&self, bytes: u64) -> bool {
        let has_reached = |limit: u64| limit != 0 && bytes >= limit;
        has_reached(self.hard_bytes) || has_reached(self.soft_bytes)
    }
}

/// Why a text is not a valid value of its directive, in Redis's words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadValue(pub Cow<'static, str>);

/// The classes of keyspace events, as `notify-keyspace-events` names them.
#[allow(missing_docs, reason = "the letters beside them are the documentation")]
pub mod events {
    pub const KEYSPACE: u32 = 1 << 0; // K
    pub const KEYEVENT: u32 = 1 << 1; // E
    pub const GENERIC: u32 = 1 << 2; // g
    pub const STRING: u32 = 1 << 3; // $
    pub const LIST: u32 = 1 << 4; // l
    pub const SET: u32 = 1 << 5; // s
    pub const HASH: u32 = 1 << 6; // h
    pub const ZSET: u32 = 1 << 7; // z
    pub const EXPIRED: u32 = 1 << 8; // x
    pub const EVICTED: u32 = 1 << 9; // e
    pub const STREAM: u32 = 1 << 10; // t
    pub const KEY_MISS: u32 = 1 << 11; // m
    pub const MODULE: u32 = 1 << 13; // d
    pub const NEW: u32 = 1 << 14; // n
    pub const OVERWRITTEN: u32 = 1 << 15; // o
    pub const TYPE_CHANGED: u32 = 1 << 16; // c
    pub const ARRAY: u32 = 1 << 17; // a
    /// `A`: all classes except `m`, `n`, `o` and `c`.
    pub const ALL: u32 =
        GENERIC | STRING | LIST | SET | HASH | ZSET | EXPIRED | EVICTED | STREAM | MODULE | ARRAY;

    /// The classes in the order in which they are shown: first those that `A` covers, then `OTHERS`.
    pub(super) const COVERED: [(u8, u32); 11] = [
        (b'g', GENERIC),
        (b'$', STRING),
        (b'l', LIST),
        (b's', SET),
        (b'h', HASH),
        (b'z', ZSET),
        (b'x', EXPIRED),
        (b'e', EVICTED),
        (b't', STREAM),
        (b'd', MODULE),
        (b'a', ARRAY),
    ];
    pub(super) const OTHERS: [(u8, u32); 10] = [
        (b'n', NEW),
        (b'o', OVERWRITTEN),
        (b'c', TYPE_CHANGED),
        (b'K', KEYSPACE),
        (b'E', KEYEVENT),
        (b'm', KEY_MISS),
        (b'S', FIRST_MISSING),
        (b'T', FIRST_MISSING << 1),
        (b'I', FIRST_MISSING << 2),
        (b'V', FIRST_MISSING << 3),
    ];
    /// The classes of Redis 8.8 that Ringslot does not have. A file may ask for them, and they are never in force.
    pub(crate) const MISSING: u32 = 0xf * FIRST_MISSING;
    const FIRST_MISSING: u32 = 1 << 18;
}

/// Reads the probability of a filter's false positives.
pub(crate) fn error_rate(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok().filter(|&rate| 0.0 < rate && rate < 1.0)
}

/// Reads the value of `min-active-cores`. `all` gives a number above that of the cores of any node.
pub(crate) fn active_cores(text: &[u8]) -> Option<u8> {
    if text.eq_ignore_ascii_case(b"all") {
        return Some(u8::MAX);
    }
    let number: u16 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (1..=1024).contains(&number).then(|| u8::try_from(number).unwrap_or(u8::MAX))
}

/// The most addresses that `bind` may have, as in Redis.
const MOST_ADDRESSES: usize = 16;
const LOWEST_HZ: i128 = 1;
const HIGHEST_HZ: i128 = 500;
const SMALLEST_BACKLOG: i128 = 16 << 10;

impl Value {
    /// Returns the default value of a directive.
    pub fn default_of(directive: &Directive) -> Value {
        match &directive.kind {
            Kind::YesNo { default } => Value::YesNo(*default),
            Kind::Number { default, .. } => Value::Number(*default),
            Kind::Text { default } => Value::Text(default.map(|text| text.as_bytes().to_vec())),
            Kind::Choice { names, default, .. } => {
                let name = names.iter().find(|(name, _)| name == default);
                Value::Choice(name.expect("a default is one of its row's names").1)
            }
            Kind::Special(special) => default_of_special(*special),
        }
    }

    /// Reads the arguments of a directive. `current` is its present value, which is needed because output limits may
    /// name only some classes, and because the `save` lines of one file add up (`adding`).
    pub fn parse<A: AsRef<[u8]>>(
        directive: &Directive,
        args: &[A],
        current: &Value,
        adding: bool,
    ) -> Result<Value, BadValue> {
        let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
        let value = match &directive.kind {
            Kind::YesNo { .. } => parse_yes_no(one(&args)?)?,
            Kind::Number { form, low, high, .. } => {
                let value = parse_number(*form, one(&args)?)?;
                check_bounds(*form, *low, *high, &value)?;
                match value {
                    // Redis accepts any number for these two, and uses the nearest one that works.
                    Value::Number(hz) if directive.name == "hz" => {
                        Value::Number(hz.clamp(LOWEST_HZ, HIGHEST_HZ))
                    }
                    Value::Number(bytes) if directive.name == "repl-backlog-size" => {
                        Value::Number(bytes.max(SMALLEST_BACKLOG))
                    }
                    value => value,
                }
            }
            Kind::Text { default } => {
                let mut text = one(&args)?;
                if !directive.sensitive {
                    // Names of files and hosts end at a zero byte.
                    text = text.split(|&byte| byte == 0).next().unwrap_or_default();
                }
                Value::Text((default.is_some() || !text.is_empty()).then(|| text.to_vec()))
            }
            Kind::Choice { names, several, .. } => parse_choice(names, directive.newer, *several, &args)?,
            Kind::Special(special) => parse_special(*special, &args, current, adding)?,
        };
        check(directive.check, &value)?;
        Ok(value)
    }

    /// Returns the value as CONFIG GET shows it.
    pub fn show(&self, directive: &Directive) -> Vec<u8> {
        match self {
            Value::YesNo(yes) => if *yes { "yes" } else { "no" }.into(),
            Value::Number(number) => match directive.kind {
                Kind::Number { form: NumberForm::Octal, .. } => format!("{number:o}").into(),
                _ => number.to_string().into(),
            },
            Value::Percent(percent) => format!("{percent}%").into(),
            Value::Text(text) => text.clone().unwrap_or_default(),
            Value::Choice(bits) => show_choice(directive, *bits).into(),
            Value::Save(points) => {
                join(points.iter().map(|point| format!("{} {}", point.seconds, point.changes)))
            }
            // CONFIG GET keeps the older name of a replica.
            Value::OutputLimits(limits) => {
                join(limits.iter().zip(["normal", "slave", "pubsub"]).map(|(limit, class)| {
                    format!("{class} {} {} {}", limit.hard_bytes, limit.soft_bytes, limit.soft_seconds)
                }))
            }
            Value::OomScores(scores) => join(scores.iter()),
            Value::Events(bits) => show_events(*bits).into(),
            Value::Addresses(addresses) => addresses.join(&b' '),
            Value::Announcement(announcement) => announcement.to_string().into(),
            Value::Primary(None) => Vec::new(),
            Value::Primary(Some((host, port))) => {
                let mut text = host.clone();
                text.extend_from_slice(format!(" {port}").as_bytes());
                text
            }
            Value::Percentiles(all) => join(all.iter().map(|percentile| show_percentile(*percentile))),
        }
    }
}

fn default_of_special(special: Special) -> Value {
    match special {
        Special::Dir => Value::Text(Some(b".".to_vec())),
        // Redis has three rules by default. Here nothing is saved, and CONFIG GET says so.
        Special::Save => Value::Save(SAVE_POINTS.to_vec()),
        Special::ClientOutputBufferLimit => Value::OutputLimits([
            OutputLimit { hard_bytes: 0, soft_bytes: 0, soft_seconds: 0 },
            REPLICA_LIMIT,
            OutputLimit { hard_bytes: 32 * MIB, soft_bytes: 8 * MIB, soft_seconds: 60 },
        ]),
        Special::OomScoreAdjValues => Value::OomScores([0, 200, 800]),
        Special::NotifyKeyspaceEvents => Value::Events(0),
        Special::Bind => Value::Addresses(vec![b"*".to_vec(), b"-::*".to_vec()]),
        Special::AdminBind => Value::Addresses(vec![b"127.0.0.1".to_vec(), b"-::1".to_vec()]),
        Special::AdminHosts | Special::ClusterJoin => Value::Addresses(Vec::new()),
        Special::AnnounceServer => Value::Announcement(Announcement::Default),
        Special::Replicaof => Value::Primary(None),
        Special::LatencyTrackingInfoPercentiles => Value::Percentiles(vec![50.0, 99.0, 99.9]),
    }
}

fn bad<T>(why: impl Into<Cow<'static, str>>) -> Result<T, BadValue> {
    Err(BadValue(why.into()))
}

fn one<'a>(args: &[&'a [u8]]) -> Result<&'a [u8], BadValue> {
    match args {
        [arg] => Ok(arg),
        _ => bad("wrong number of arguments"),
    }
}

fn parse_yes_no(arg: &[u8]) -> Result<Value, BadValue> {
    if arg.eq_ignore_ascii_case(b"yes") {
        Ok(Value::YesNo(true))
    } else if arg.eq_ignore_ascii_case(b"no") {
        Ok(Value::YesNo(false))
    } else {
        bad("argument must be 'yes' or 'no'")
    }
}

fn parse_number(form: NumberForm, arg: &[u8]) -> Result<Value, BadValue> {
    match form {
        NumberForm::Integer => match strict_integer(arg) {
            Some(number) => Ok(Value::Number(number.into())),
            None => bad("argument couldn't be parsed into an integer"),
        },
        NumberForm::Octal => match c_integer(arg, 8) {
            Some(number) => Ok(Value::Number(number.into())),
            None => bad("argument couldn't be parsed as an octal number"),
        },
        NumberForm::Memory => match memory(arg) {
            Some(bytes) => Ok(Value::Number(bytes.into())),
            None => bad("argument must be a memory value"),
        },
        NumberForm::MemoryOrShare => match arg.strip_suffix(b"%").and_then(strict_integer) {
            Some(percent @ 1..=100) => Ok(Value::Percent(percent as u8)),
            Some(_) => bad("percentage argument must be between 1 and 100 inclusive"),
            None => parse_number(NumberForm::Memory, arg),
        },
        NumberForm::MemoryOrPercent => {
            let percent = arg.strip_suffix(b"%").and_then(strict_integer).filter(|number| *number >= 0);
            match (memory(arg), percent) {
                (Some(bytes), _) => Ok(Value::Number(bytes.into())),
                // No percentage above 100 is valid, so 255 can stand for any larger number.
                (None, Some(percent)) => Ok(Value::Percent(percent.min(255) as u8)),
                (None, None) => bad("argument must be a memory or percent value"),
            }
        }
    }
}

fn check_bounds(form: NumberForm, low: i128, high: i128, value: &Value) -> Result<(), BadValue> {
    match value {
        Value::Percent(0) => Ok(()),
        Value::Percent(_) if form == NumberForm::MemoryOrShare => Ok(()),
        Value::Percent(percent) if i128::from(*percent) > -low => {
            bad(format!("percentage argument must be less or equal to {}", -low))
        }
        Value::Number(number) if *number < low || *number > high => match form {
            NumberForm::Octal => bad(format!("argument must be between {low:o} and {high:o} inclusive")),
            _ => bad(format!("argument must be between {low} and {high} inclusive")),
        },
        _ => Ok(()),
    }
}

fn parse_choice(
    names: &[(&str, i32)],
    newer: &[&str],
    several: bool,
    args: &[&[u8]],
) -> Result<Value, BadValue> {
    let value_of = |arg: &[u8]| {
        names.iter().find(|(name, _)| arg.eq_ignore_ascii_case(name.as_bytes())).map(|name| name.1)
    };
    let values: Option<Vec<i32>> = args.iter().map(|arg| value_of(arg)).collect();
    match values {
        Some(values) if values.len() == 1 || (several && !values.is_empty()) => {
            Ok(Value::Choice(values.into_iter().fold(0, |all, value| all | value)))
        }
        _ => {
            let names: Vec<&str> =
                names.iter().map(|(name, _)| *name).filter(|name| !newer.contains(name)).collect();
            bad(format!("argument(s) must be one of the following: {}", names.join(", ")))
        }
    }
}

fn show_choice(directive: &Directive, bits: i32) -> String {
    let Kind::Choice { names, several, .. } = directive.kind else { return String::new() };
    if let Some((name, _)) = names.iter().find(|(_, value)| *value == bits) {
        return (*name).to_string();
    }
    let set = |value: i32| several && value != 0 && bits & value == value;
    let named: Vec<&str> = names.iter().filter(|name| set(name.1)).map(|name| name.0).collect();
    named.join(" ")
}

fn parse_special(special: Special, args: &[&[u8]], current: &Value, adding: bool) -> Result<Value, BadValue> {
    let empty = matches!(args, [b""]);
    match special {
        Special::Dir => Ok(Value::Text(Some(one(args)?.to_vec()))),
        Special::Save => {
            let mut points = match current {
                Value::Save(points) if adding && !empty => points.clone(),
                _ => Vec::new(),
            };
            if !empty {
                points.extend(save_points(args)?);
            }
            Ok(Value::Save(points))
        }
        Special::ClientOutputBufferLimit => output_limits(args, current),
        Special::OomScoreAdjValues => oom_scores(args),
        Special::NotifyKeyspaceEvents => parse_events(one(args)?),
        Special::Bind | Special::AdminBind | Special::AdminHosts if empty => Ok(Value::Addresses(Vec::new())),
        Special::Bind | Special::AdminBind if args.len() > MOST_ADDRESSES => {
            bad("Too many bind addresses specified.")
        }
        // No socket could listen on such an address, and it could not be read back from a file.
        Special::Bind | Special::AdminBind if !args.iter().all(|arg| is_simple(arg)) => {
            bad("Invalid bind address.")
        }
        Special::AdminHosts if args.len() > MOST_ADDRESSES => {
            bad(format!("At most {MOST_ADDRESSES} names are allowed."))
        }
        Special::AdminHosts if !args.iter().all(|arg| is_host_pattern(arg)) => {
            bad("Each entry must be a host name without a port, *.domain or *.")
        }
        Special::Bind | Special::AdminBind | Special::AdminHosts => {
            Ok(Value::Addresses(args.iter().map(|arg| arg.to_vec()).collect()))
        }
        Special::AnnounceServer => match Announcement::parse(args) {
            Some(announcement) => Ok(Value::Announcement(announcement)),
            None => bad("argument must be 'default', or 'redis' or 'valkey' with a version such as 9.1.0"),
        },
        Special::ClusterJoin if empty => Ok(Value::Addresses(Vec::new())),
        Special::ClusterJoin if args.len() > seeds::MOST => {
            bad(format!("At most {} names or addresses are allowed.", seeds::MOST))
        }
        Special::ClusterJoin if args.iter().any(|arg| seeds::parse(arg).is_none()) => bad(
            "Each entry must be host, host:port or host:port@bus-port, with an IPv6 address in brackets before a port.",
        ),
        Special::ClusterJoin => Ok(Value::Addresses(args.iter().map(|arg| arg.to_vec()).collect())),
        Special::Replicaof => parse_primary(args),
        Special::LatencyTrackingInfoPercentiles if empty => Ok(Value::Percentiles(Vec::new())),
        Special::LatencyTrackingInfoPercentiles => percentiles(args),
    }
}

/// Returns whether a text is a host name, `*.` with a domain, or `*`.
fn is_host_pattern(text: &[u8]) -> bool {
    let name = text.strip_prefix(b"*.").unwrap_or(text);
    text == b"*"
        || !name.is_empty() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(byte))
}

/// Returns whether a text has neither spaces nor quotes.
fn is_simple(arg: &[u8]) -> bool {
    !arg.iter().any(|byte| crate::arguments::is_space(*byte) || matches!(byte, b'"' | b'\''))
}

fn save_points(args: &[&[u8]]) -> Result<Vec<SavePoint>, BadValue> {
    let points: Option<Vec<SavePoint>> = args
        .chunks(2)
        .map(|pair| {
            let [seconds, changes] = pair else { return None };
            let seconds = c_integer(seconds, 10).filter(|seconds| *seconds >= 1)?;
            let changes = c_integer(changes, 10).filter(|changes| *changes <= i32::MAX.into())?;
            Some(SavePoint { seconds: seconds.try_into().ok()?, changes: changes.try_into().ok()? })
        })
        .collect();
    points.ok_or(BadValue("Invalid save parameters".into()))
}

fn output_limits(args: &[&[u8]], current: &Value) -> Result<Value, BadValue> {
    if !args.len().is_multiple_of(4) {
        return bad("Wrong number of arguments in buffer limit configuration.");
    }
    let Value::OutputLimits(mut limits) = *current else {
        return bad("Invalid client class specified in buffer limit configuration.");
    };
    for limit in args.as_chunks::<4>().0 {
        let class = match limit[0].to_ascii_lowercase().as_slice() {
            b"normal" => 0,
            b"slave" | b"replica" => 1,
            b"pubsub" => 2,
            _ => return bad("Invalid client class specified in buffer limit configuration."),
        };
        let seconds = c_integer(limit[3], 10).filter(|seconds| (0..=i32::MAX.into()).contains(seconds));
        match (memory(limit[1]), memory(limit[2]), seconds) {
            (Some(hard_bytes), Some(soft_bytes), Some(seconds)) => {
                limits[class] = OutputLimit { hard_bytes, soft_bytes, soft_seconds: seconds as u32 };
            }
            _ => return bad("Error in hard, soft or soft_seconds setting in buffer limit configuration."),
        }
    }
    Ok(Value::OutputLimits(limits))
}

fn oom_scores(args: &[&[u8]]) -> Result<Value, BadValue> {
    let Ok::<[&[u8]; 3], _>(args) = args.try_into() else {
        return bad("wrong number of arguments");
    };
    let mut scores = [0; 3];
    for (score, arg) in scores.iter_mut().zip(args) {
        *score = match c_integer(arg, 10) {
            Some(number) if (-2000..=2000).contains(&number) => number as i32,
            _ => return bad("Invalid oom-score-adj-values, elements must be between -2000 and 2000."),
        };
    }
    Ok(Value::OomScores(scores))
}

fn parse_events(arg: &[u8]) -> Result<Value, BadValue> {
    let class = |letter: &u8| match letter {
        b'A' => Some(events::ALL),
        letter => events::COVERED.iter().chain(&events::OTHERS).find(|class| class.0 == *letter).map(|c| c.1),
    };
    match arg.iter().map(class).try_fold(0, |all, class| Some(all | class?)) {
        Some(bits) => Ok(Value::Events(bits)),
        None => bad("Invalid event class character. Use 'Ag$lshzxeKEtmdn'."),
    }
}

fn show_events(bits: u32) -> String {
    let mut text = String::new();
    let mut add = |classes: &[(u8, u32)]| {
        classes.iter().filter(|class| bits & class.1 != 0).for_each(|class| text.push(class.0 as char))
    };
    if bits & events::ALL == events::ALL {
        // Redis leaves out `n`, `o` and `c` behind `A`. Then the line that CONFIG REWRITE writes would lose them.
        add(&[(b'A', events::ALL)]);
    } else {
        add(&events::COVERED);
    }
    add(&events::OTHERS);
    text
}

fn parse_primary(args: &[&[u8]]) -> Result<Value, BadValue> {
    let [host, port] = args else { return bad("wrong number of arguments") };
    if host.eq_ignore_ascii_case(b"no") && port.eq_ignore_ascii_case(b"one") {
        return Ok(Value::Primary(None));
    }
    match c_integer(port, 10).and_then(|port| u16::try_from(port).ok()) {
        Some(port) => Ok(Value::Primary(Some((host.to_vec(), port)))),
        None => bad("Invalid master port"),
    }
}

fn percentiles(args: &[&[u8]]) -> Result<Value, BadValue> {
    let mut all = Vec::with_capacity(args.len());
    for arg in args {
        let number: Option<f64> = std::str::from_utf8(arg).ok().and_then(|text| text.parse().ok());
        match number {
            Some(number) if (0.0..=100.0).contains(&number) => all.push(number + 0.0), // no minus zero

            Some(number) if !number.is_nan() => {
                return bad("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]");
            }
            _ => return bad("Invalid latency-tracking-info-percentiles parameters"),
        }
    }
    Ok(Value::Percentiles(all))
}

pub(crate) fn show_percentile(percentile: f64) -> String {
    let text = format!("{percentile:.6}");
    text.trim_end_matches('0').trim_end_matches('.').to_string()
}

fn check(check: Check, value: &Value) -> Result<(), BadValue> {
    const NO_HOST_NAME: &str = "Hostnames may only contain alphanumeric characters, hyphens or dots";
    let text = match value {
        Value::Text(text) => text.as_deref().unwrap_or_default(),
        Value::Choice(bits) if check == Check::ShutdownFlags && bits & 1 != 0 && bits & 2 != 0 => {
            return bad("shutdown options SAVE and NOSAVE can't be used simultaneously");
        }
        _ => return Ok(()),
    };
    let is_path = text.contains(&b'/') || text.contains(&b'\\');
    match check {
        Check::DumpName if is_path => bad("dbfilename can't be a path, just a filename"),
        Check::AppendName if text.is_empty() => bad("appendfilename can't be empty"),
        Check::AppendName if is_path => bad("appendfilename can't be a path, just a filename"),
        Check::AppendDir if text.is_empty() => bad("appenddirname can't be empty"),
        Check::AppendDir if is_path => bad("appenddirname can't be a path, just a dirname"),
        Check::NodeName if !names::is_nodename(text) => {
            bad("Announced human node name contained invalid character")
        }
        Check::NodeAddress if text.len() > names::LONGEST_ADDRESS => {
            bad("Hostnames for cluster-announce-ip must be less than 46 characters")
        }
        Check::NodeAddress if !names::is_address(text) => bad(NO_HOST_NAME),
        Check::Zone if !names::is_zone(text) => {
            bad("a zone is up to 255 bytes of UTF-8 without control characters")
        }
        // One recorded handshake is enough to test guesses of the secret, without any further connection.
        Check::ClusterSecret if (1..32).contains(&text.len()) => {
            bad("the secret must have at least 32 random characters, such as those of 'openssl rand -hex 32'")
        }
        Check::HostName if text.len() > names::LONGEST => bad("Hostnames must be less than 256 characters"),
        Check::HostName if !names::is_hostname(text) => bad(NO_HOST_NAME),
        Check::Ipv4 if !text.is_empty() && !is_address::<std::net::Ipv4Addr>(text) => {
            bad("Invalid IPv4 address")
        }
        Check::Ipv6 if !text.is_empty() && !is_address::<std::net::Ipv6Addr>(text) => {
            bad("Invalid IPv6 address")
        }
        Check::ErrorRate if error_rate(text).is_none() => bad("argument must be a number between 0 and 1"),
        Check::Difference if crate::series::difference(text).is_none() => {
            bad("argument must be a number, at least 0")
        }
        Check::CompactionPolicy if crate::series::compactions(text).is_none() => {
            bad("argument must be up to 64 rules such as avg:1M:30d, with ';' between them")
        }
        Check::ActiveCores if active_cores(text).is_none() => {
            bad("argument must be 'all' or a number between 1 and 1024")
        }
        Check::TitleTemplate if !is_title_template(text) => {
            bad("template format is invalid or contains unknown variables")
        }
        _ => Ok(()),
    }
}

fn is_address<A: std::str::FromStr>(text: &[u8]) -> bool {
    std::str::from_utf8(text).is_ok_and(|text| text.parse::<A>().is_ok())
}

/// Returns whether the template of a process title is valid: each `{..}` names a known variable (`{{` is a brace), and
/// the result cannot be all spaces.
fn is_title_template(template: &[u8]) -> bool {
    const VARIABLES: [&[u8]; 7] =
        [b"title", b"listen-addr", b"server-mode", b"config-file", b"port", b"tls-port", b"unixsocket"];
    // These variables may be empty.
    const HOLLOW: [&[u8]; 3] = [b"title", b"server-mode", b"unixsocket"];
    let mut rest = template;
    let mut says_something = false;
    while let Some(brace) = rest.iter().position(|&byte| byte == b'{') {
        says_something |= rest[..brace].iter().any(|&byte| byte != b' ');
        let inner = &rest[brace + 1..];
        if inner.first() == Some(&b'{') {
            says_something = true;
            rest = &inner[1..];
            continue;
        }
        let Some(end) = inner.iter().position(|&byte| byte == b'}') else { return false };
        if !VARIABLES.contains(&&inner[..end]) {
            return false;
        }
        says_something |= !HOLLOW.contains(&&inner[..end]);
        rest = &inner[end + 1..];
    }
    says_something || rest.iter().any(|&byte| byte != b' ')
}

fn join<T: ToString>(parts: impl Iterator<Item = T>) -> Vec<u8> {
    parts.map(|part| part.to_string()).collect::<Vec<_>>().join(" ").into_bytes()
}

/// Reads an integer as the protocol writes it: no sign except `-`, no leading zeros and no spaces.
fn strict_integer(arg: &[u8]) -> Option<i64> {
    let digits = arg.strip_prefix(b"-").unwrap_or(arg);
    let simple = match digits {
        b"0" => arg == b"0",
        [b'1'..=b'9', rest @ ..] => rest.iter().all(u8::is_ascii_digit),
        _ => false,
    };
    simple.then_some(())?;
    std::str::from_utf8(arg).ok()?.parse().ok()
}

/// Reads an integer as C's strtoll does when the whole text is a number: spaces and a sign may come first, and an empty
/// text is zero.
fn c_integer(arg: &[u8], radix: u32) -> Option<i64> {
    if arg.is_empty() {
        return Some(0);
    }
    let text = std::str::from_utf8(arg).ok()?;
    let text = text.trim_start_matches(|c: char| c.is_ascii_whitespace() || c == '\x0b');
    i64::from_str_radix(text, radix).ok()
}

/// Reads a number of bytes with an optional unit. As in Redis, a unit without digits is zero, and `k` is 1000 where
/// `kb` is 1024.
pub fn memory(arg: &[u8]) -> Option<u64> {
    let digits = arg.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let unit: u64 = match arg[digits..].to_ascii_lowercase().as_slice() {
        b"" | b"b" => 1,
        b"k" => 1000,
        b"kb" => 1 << 10,
        b"m" => 1_000_000,
        b"mb" => 1 << 20,
        b"g" => 1_000_000_000,
        b"gb" => 1 << 30,
        _ => return None,
    };
    let number = match digits {
        0 => 0,
        _ => std::str::from_utf8(&arg[..digits]).ok()?.parse::<u64>().ok()?,
    };
    number.checked_mul(unit)
}
