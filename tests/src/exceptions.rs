//! Lists all allowed differences between the two servers in random sequences, each with its reason.
//!
//! The subject answers as Redis 7.2, without bugs that later releases of Redis have fixed. The reference may
//! be older. Each difference names the release that ended it. With a reference of that release, only the differences in
//! docs/reference/differences.md are left, and everything else has to be equal. With an older reference, a difference is
//! handled in one of these ways:
//!
//! ```text
//!     explain()     the reply of one command differs        what differs is taken out, the rest must be equal
//!     foretell()    7.2 answers otherwise and does nothing  the older server is not asked, the answer is written here
//!     catch_up()    7.2 changes what 7.0 leaves alone       the older server is sent more commands
//!     before()      Redis remembers what it should not      the reference is made to forget
//!     avoid()       the two would go apart for good         the command is not sent at all
//! ```
//!
//! The two newer families disagree with each other, too. [`OF_REDIS_8`] and [`OF_VALKEY`] list where the subject follows
//! the other one, or Redis 7.2.

use crate::client::{Client, ClientError};
use crate::program::Release;
use crate::reply::Value;

type Args = [Vec<u8>];

/// A difference that shows in the reply of one command.
pub struct Difference {
    /// The name of the difference in reports.
    pub name: &'static str,
    /// The reason for the difference.
    pub why: &'static str,
    /// The first release of Redis that answers as Ringslot does, if there is one. From that release on, there is no
    /// difference.
    pub ended_by: Option<Release>,
    /// Removes the difference from the two replies, if the command has it. The subject's reply comes first.
    level: fn(&Args, &mut Value, &mut Value),
}

/// All differences in replies.
pub const DIFFERENCES: &[Difference] = &[
    Difference {
        name: "digits",
        why: "we write the fewest digits that read back as the number, 7.0 writes 17, and 7.2 misses the fewest for 8 \
              numbers in 10,000",
        ended_by: None,
        level: |args, _, reference| {
            let name = args[0].to_ascii_uppercase();
            if name.starts_with(b"Z") || name.starts_with(b"BZ") {
                shorten(reference);
            }
        },
    },
    Difference {
        name: "listpacks",
        why: "7.2 keeps small lists and small sets of strings in listpacks, 7.0 in a quicklist and in a hash table",
        ended_by: Some((7, 2, 0)),
        level: |args, subject, reference| {
            let of = |name: &[u8]| {
                let key = args.last().map_or(&b""[..], |key| key.strip_prefix(b"{t}").unwrap_or(key));
                key.starts_with(name)
            };
            let older: &[u8] = if of(b"s") { b"hashtable" } else { b"quicklist" };
            if is(args, "OBJECT") && *reference == Value::Bulk(older.to_vec()) && subject.text() == "listpack"
            {
                *reference = subject.clone();
            }
        },
    },
    Difference {
        name: "active consumers",
        why: "7.2 also tells when a consumer last got an entry",
        ended_by: Some((7, 2, 0)),
        level: |args, subject, _| {
            if is(args, "XINFO") {
                drop_field(subject, &["inactive", "active-time"]);
            }
        },
    },
    Difference {
        name: "progress",
        why: "up to 7.2.6 trimmed entries count as a group's lag, and a lag can be negative",
        ended_by: Some((7, 2, 7)),
        level: |args, subject, reference| {
            if is(args, "XINFO") {
                let mut counters = [subject, reference];
                counters.iter_mut().for_each(|value| drop_field(value, &["entries-read", "lag"]));
            }
        },
    },
    Difference {
        name: "unread arguments",
        why: "up to 7.2 BITCOUNT and BITPOS do not look at ranges and units where they do not need them",
        ended_by: Some((7, 4, 0)),
        level: |args, subject, reference| {
            let unread = matches!((&*subject, &*reference), (Value::Error(_), Value::Integer(0 | -1)));
            if unread && (is(args, "BITCOUNT") || is(args, "BITPOS")) {
                *reference = subject.clone();
            }
        },
    },
    Difference {
        name: "unbalanced",
        why: "7.2 names the command when streams and ids do not match in number",
        ended_by: Some((7, 2, 0)),
        level: |args, subject, reference| {
            let of = |value: &Value| value.text().starts_with("ERR Unbalanced ");
            if (is(args, "XREAD") || is(args, "XREADGROUP")) && of(subject) && of(reference) {
                *reference = subject.clone();
            }
        },
    },
    Difference {
        name: "help",
        why: "7.2 has another text for what HELP does",
        ended_by: Some((7, 2, 0)),
        level: |args, _, reference| {
            let last = match reference {
                Value::Array(lines) if args.len() == 2 => lines.last_mut(),
                _ => None,
            };
            if let Some(last) = last.filter(|last| last.text() == "    Prints this help.") {
                *last = Value::Simple("    Print this help.".into());
            }
        },
    },
    Difference {
        name: "listpack settings",
        why: "7.0 has no set-max-listpack-entries and set-max-listpack-value",
        ended_by: Some((7, 2, 0)),
        level: |args, subject, reference| {
            let unknown = reference.text().starts_with("ERR Unknown option") && subject.text() == "OK";
            if unknown && is(args, "CONFIG") && args.len() == 4 && args[2].starts_with(b"set-max-listpack") {
                *reference = subject.clone();
            }
        },
    },
    Difference {
        name: "largest time",
        why: "rounding the largest time to seconds overflows in Redis 7.2, not in 7.0 and here",
        ended_by: None,
        level: |args, subject, reference| {
            let overflown = matches!(reference, Value::Integer(..-2));
            if is(args, "EXPIRETIME") && overflown && *subject == Value::Integer(9_223_372_036_854_776) {
                *reference = subject.clone();
            }
        },
    },
    Difference {
        name: "sorted large",
        why: "SORT leaves a sorted set in the encoding that it has; Redis makes it a skiplist",
        ended_by: None,
        level: |args, subject, reference| {
            let sorted = args.last().is_some_and(|key| key.ends_with(b"zsort"));
            if sorted && is(args, "OBJECT") && subject.text() == "listpack" && reference.text() == "skiplist"
            {
                *reference = subject.clone();
            }
        },
    },
];

/// The differences to Redis 8 in the commands that are newer than 7.2.
pub const OF_REDIS_8: &[Difference] = &[
    Difference {
        name: "unknown progress",
        why: "Redis 8 forgets how far a group has read when its last entry is deleted; Redis 7.2 and we do not",
        ended_by: None,
        level: |args, subject, reference| {
            if is(args, "XINFO") && lacks_progress(reference) {
                [subject, reference]
                    .into_iter()
                    .for_each(|value| drop_field(value, &["entries-read", "lag"]));
            }
        },
    },
    Difference {
        name: "errors about fields",
        why: "the commands for the expiry of fields have Valkey's errors",
        ended_by: None,
        level: |args, subject, reference| {
            let names = "HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT HTTL HPTTL HEXPIRETIME HPEXPIRETIME HPERSIST HGETDEL \
                         HGETEX HSETEX";
            if subject.is_error() && reference.is_error() && names.split(' ').any(|name| is(args, name)) {
                *reference = subject.clone();
            }
        },
    },
    Difference {
        name: "digest of expiring fields",
        why: "Redis 8 marks fields with an expiry in DEBUG DIGEST-VALUE; Valkey and we do not",
        ended_by: None,
        level: |args, subject, reference| {
            if is(args, "DEBUG") && ends_with_expiring_hash(args) {
                *reference = subject.clone();
            }
        },
    },
];

/// The differences to Valkey 9 in the commands that are newer than Redis 7.2.
pub const OF_VALKEY: &[Difference] = &[
    Difference {
        name: "number of keys",
        why: "MSETEX has the errors of Redis 8 for a wrong number of keys",
        ended_by: None,
        level: |args, subject, reference| {
            let theirs = match subject.text().as_str() {
                "ERR invalid numkeys value" => "ERR invalid numkeys value or out of range",
                "ERR wrong number of key-value pairs" => "ERR syntax error",
                _ => return,
            };
            if is(args, "MSETEX") && reference.text() == theirs {
                *reference = subject.clone();
            }
        },
    },
    Difference {
        name: "encoding of expiring fields",
        why: "Valkey makes a hash a table when a field gets an expiry",
        ended_by: None,
        level: |args, subject, reference| {
            let is_listpack = subject.text().starts_with("listpack");
            if is(args, "OBJECT")
                && ends_with_expiring_hash(args)
                && is_listpack
                && reference.text() == "hashtable"
            {
                *reference = subject.clone();
            }
        },
    },
];

/// Removes all differences that a reference of this release may have. Returns both replies, the subject's first, and
/// the names of the differences that were found.
pub fn explain(
    args: &Args,
    release: Release,
    subject: &[u8],
    reference: &[u8],
) -> Option<(Value, Value, Vec<&'static str>)> {
    let (mut subject, mut reference) = (Value::parse(subject).ok()?, Value::parse(reference).ok()?);
    let mut names = Vec::new();
    let of_family = match release.0 {
        ..8 => &[],
        8 => OF_REDIS_8,
        9.. => OF_VALKEY,
    };
    for difference in
        DIFFERENCES.iter().chain(of_family).filter(|d| d.ended_by.is_none_or(|first| release < first))
    {
        let before = (subject.clone(), reference.clone());
        (difference.level)(args, &mut subject, &mut reference);
        if before != (subject.clone(), reference.clone()) {
            names.push(difference.name);
        }
    }
    (!names.is_empty()).then_some((subject, reference, names))
}

/// Returns a command that has to be sent to the reference right before another one, whatever the reference's version
/// is.
pub fn before(args: &Args) -> Option<&'static [&'static str]> {
    // SORT in Redis fails if an earlier conversion of a number has left an error. A conversion without one clears it.
    let sorts = is(args, "SORT") || is(args, "SORT_RO");
    sorts.then_some(&["ZADD", "no such set", "XX", "1", "member"])
}

/// Returns whether [`foretell`] has to look at a command.
pub fn may_foretell(args: &Args) -> bool {
    is(args, "XSETID") && args.len() > 2
}

/// Returns the reply of Redis 7.2, if the older server would carry the command out or answer in another way.
pub fn foretell(args: &Args, older: &mut Client) -> Result<Option<Vec<u8>>, ClientError> {
    // 7.2 refuses an id below that of a deleted entry, after it has read all arguments and found the stream.
    let mut elsewhere = args.to_vec();
    elsewhere[1] = b"no such stream".to_vec();
    if older.try_call(&elsewhere)?.text() != "ERR no such key" {
        return Ok(None);
    }
    let info = older.try_call(&[&b"XINFO"[..], b"STREAM", &args[1]])?;
    let deleted = match &info {
        Value::Array(items) => items.iter().skip_while(|i| i.text() != "max-deleted-entry-id").nth(1),
        Value::Map(pairs) => {
            pairs.iter().find(|(name, _)| name.text() == "max-deleted-entry-id").map(|p| &p.1)
        }
        _ => None,
    };
    let refused = deleted.is_some_and(|id| stream_id(&args[2]) < stream_id(id.text().as_bytes()));
    let text = "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n";
    Ok(refused.then(|| text.into()))
}

fn stream_id(text: &[u8]) -> (u64, u64) {
    let text = String::from_utf8_lossy(text);
    let (ms, seq) = text.split_once('-').unwrap_or((&text, "0"));
    (ms.parse().unwrap_or(0), seq.parse().unwrap_or(0))
}

/// Every listpack may have at least this number of elements, whatever the settings are.
const FEW: usize = 5;

/// The elements that a command adds to a set, sorted set or hash.
struct Brought {
    elements: usize,
    /// The setting that limits the elements of the small encoding.
    setting: &'static str,
    /// The command that adds one element, with the arguments before and after the element, and the command that removes
    /// it.
    add: (&'static str, &'static [&'static str], &'static [&'static str]),
    remove: &'static str,
}

fn brought(args: &Args) -> Option<Brought> {
    let zset = ("ZADD", &["0"][..], &[][..]);
    let (per_element, setting, add, remove) = match args[0].to_ascii_uppercase().as_slice() {
        b"ZADD" => (2, "zset-max-listpack-entries", zset, "ZREM"),
        b"GEOADD" => (3, "zset-max-listpack-entries", zset, "ZREM"),
        b"SADD" => (1, "set-max-intset-entries", ("SADD", &[][..], &[][..]), "SREM"),
        b"HSET" | b"HMSET" => (2, "hash-max-listpack-entries", ("HSET", &[][..], &[""][..]), "HDEL"),
        _ => return None,
    };
    let is_option = |arg: &&Vec<u8>| {
        per_element > 1
            && ["NX", "XX", "GT", "LT", "CH"].iter().any(|option| arg.eq_ignore_ascii_case(option.as_bytes()))
    };
    let options = args.iter().skip(2).take_while(is_option).count();
    let elements = args.len().saturating_sub(2 + options) / per_element;
    (elements > FEW).then_some(Brought { elements, setting, add, remove })
}

/// Returns whether [`catch_up`] has to look at a command that was not refused.
pub fn may_catch_up(args: &Args) -> bool {
    ["XREADGROUP", "XCLAIM", "XAUTOCLAIM"].iter().any(|name| is(args, name)) || brought(args).is_some()
}

/// Gives the older server the data that 7.2 has after a command.
pub fn catch_up(args: &Args, older: &mut Client) -> Result<(), ClientError> {
    let Some(brought) = brought(args) else {
        // 7.2 always creates the consumer in the command. 7.0 creates it only if it gets entries.
        for command in consumers(args) {
            older.try_call(&command)?;
        }
        return Ok(());
    };
    // 7.2 changes to the large encoding if the command has too many elements. 7.0 counts only those that are new.
    let most = match older.try_call(&["CONFIG", "GET", brought.setting])? {
        Value::Array(items) => items.last().map(Value::text),
        Value::Map(pairs) => pairs.first().map(|pair| pair.1.text()),
        _ => None,
    };
    let exceeds = most.and_then(|most| most.parse().ok()).is_some_and(|most: usize| brought.elements > most);
    if !exceeds || older.try_call(&[b"EXISTS", &args[1][..]])? != Value::Integer(1) {
        return Ok(());
    }
    // This element is too long for any small encoding. It is removed at once, and the large encoding stays.
    let long = [b'-'; 2_000];
    let (name, before, behind) = brought.add;
    let mut add = vec![name.as_bytes(), &args[1]];
    add.extend(before.iter().map(|arg| arg.as_bytes()));
    add.push(&long);
    add.extend(behind.iter().map(|arg| arg.as_bytes()));
    older.try_call(&add)?;
    older.try_call(&[brought.remove.as_bytes(), &args[1], &long])?;
    Ok(())
}

/// Returns commands that create the consumers in a command.
fn consumers(args: &Args) -> Vec<Vec<Vec<u8>>> {
    let create = |key: &Vec<u8>, group: &Vec<u8>, consumer: &Vec<u8>| {
        vec![b"XGROUP".to_vec(), b"CREATECONSUMER".to_vec(), key.clone(), group.clone(), consumer.clone()]
    };
    if !is(args, "XREADGROUP") {
        return vec![create(&args[1], &args[2], &args[3])];
    }
    let at = |name: &str| args.iter().position(|arg| arg.eq_ignore_ascii_case(name.as_bytes()));
    let (Some(group), Some(streams)) = (at("GROUP"), at("STREAMS")) else { return Vec::new() };
    let keys = &args[streams + 1..];
    keys[..keys.len() / 2].iter().map(|key| create(key, &args[group + 1], &args[group + 2])).collect()
}

/// Returns the reason why a command would leave the servers with different data, if it would.
pub fn avoid(args: &Args, cluster: bool, same_version: bool) -> Option<&'static str> {
    let has = |wanted: &[u8]| args.iter().skip(1).any(|arg| arg == wanted);
    // HyperLogLogs have keys of their own, which no other command writes.
    let sketch = args.get(1).is_some_and(|key| key.strip_prefix(b"{t}").unwrap_or(key).starts_with(b"p"));
    if is(args, "PFADD") && args.len() > 2 && !sketch {
        return Some("Redis keeps what it added to a HyperLogLog before it noticed that it is corrupted");
    }
    if is(args, "BITCOUNT") && args.len() == 3 {
        return Some("Redis refuses BITCOUNT without an end; Valkey and we take it");
    }
    if cluster && (is(args, "SORT") || is(args, "SORT_RO")) && has(b"GET") {
        return Some("in cluster mode 7.2 refuses every GET of SORT");
    }
    if same_version {
        let beyond = |index: &Vec<u8>| {
            String::from_utf8_lossy(index).parse::<i64>().is_ok_and(|index| i32::try_from(index).is_err())
        };
        let cut = is(args, "LSET") && args.get(2).is_some_and(beyond);
        return cut.then_some("7.2 reads 32 bits of the index of LSET; 7.0 and we read 64");
    }
    if is(args, "LPOS") && has(b"-9223372036854775808") {
        return Some("the smallest integer is a rank to 7.0, and an error to 7.2");
    }
    if cluster && is(args, "COPY") && args.iter().any(|arg| arg.eq_ignore_ascii_case(b"DB")) {
        return Some("in cluster mode 7.2 refuses another database with another text");
    }
    if (is(args, "ZRANK") || is(args, "ZREVRANK")) && args.len() > 3 {
        return Some("7.0 knows no WITHSCORE");
    }
    None
}

/// Returns whether the last argument is one of the keys that cases use for hashes whose fields expire.
fn ends_with_expiring_hash(args: &Args) -> bool {
    args.last().is_some_and(|key| key.strip_prefix(b"{t}").unwrap_or(key).starts_with(b"hf"))
}

fn is(args: &Args, name: &str) -> bool {
    args[0].eq_ignore_ascii_case(name.as_bytes())
}

/// Shortens the doubles in a reply that have 17 digits to as many as they need.
fn shorten(value: &mut Value) {
    match value {
        Value::Bulk(bytes) => {
            if let Some(text) = std::str::from_utf8(bytes).ok().and_then(shortest) {
                *bytes = text.into_bytes();
            }
        }
        Value::Double(text) => {
            if let Some(shorter) = shortest(text) {
                *text = shorter;
            }
        }
        Value::Array(items) | Value::Set(items) => items.iter_mut().for_each(shorten),
        Value::Map(pairs) => pairs.iter_mut().for_each(|(_, value)| shorten(value)),
        _ => {}
    }
}

/// Returns a double as 7.2 writes it, if C has written it with 17 digits. Shorter texts are not changed, because they
/// are equal in both versions and may be members.
fn shortest(text: &str) -> Option<String> {
    let digits =
        text.split('e').next()?.trim_start_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit);
    let long = text.contains('.') && digits.count() > 9;
    if !long && !text.contains("e-0") && !text.contains("e+") {
        return None;
    }
    let number: f64 = text.parse().ok()?;
    if number.fract() == 0.0 && number.abs() < 2f64.powi(62) {
        return Some((number as i64).to_string());
    }
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    let exponent: i64 = exponent.parse().ok()?;
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i64;
    // This is the power of ten of the last digit.
    let last = exponent + 1 - digits;
    let plain = if last >= 0 { exponent < digits + 7 } else { last > -7 || exponent.abs() < 4 };
    Some(if plain { number.to_string() } else { format!("{mantissa}e{exponent:+}") })
}

/// Returns whether a group in a reply of XINFO has read entries, and their number is unknown.
fn lacks_progress(value: &Value) -> bool {
    let flat: Vec<&Value> = match value {
        Value::Array(items) => items.iter().collect(),
        Value::Map(pairs) => pairs.iter().flat_map(|(name, item)| [name, item]).collect(),
        _ => return false,
    };
    let is_unknown = |three: &[&Value]| match three {
        [Value::Bulk(last_id), Value::Bulk(name), Value::Null] => {
            name == b"entries-read" && last_id != b"0-0"
        }
        _ => false,
    };
    flat.windows(3).any(is_unknown) || flat.into_iter().any(lacks_progress)
}

/// Removes fields from maps, which are flat arrays in RESP2.
fn drop_field(value: &mut Value, names: &[&str]) {
    let named = |value: &Value| matches!(value, Value::Bulk(_)) && names.contains(&value.text().as_str());
    match value {
        Value::Array(items) => {
            while let Some(at) = items.iter().position(named) {
                items.drain(at..(at + 2).min(items.len()));
            }
            items.iter_mut().for_each(|item| drop_field(item, names));
        }
        Value::Map(pairs) => {
            pairs.retain(|(name, _)| !named(name));
            pairs.iter_mut().for_each(|(_, item)| drop_field(item, names));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(text: &str) -> Vec<Vec<u8>> {
        text.split(' ').map(|arg| arg.as_bytes().to_vec()).collect()
    }

    fn explained(command: &str, subject: &str, reference: &str) -> bool {
        explain(&args(command), (7, 0, 15), subject.as_bytes(), reference.as_bytes())
            .is_some_and(|(subject, reference, _)| subject == reference)
    }

    #[test]
    fn a_difference_explains_itself_and_nothing_else() {
        assert!(explained("ZSCORE z m", "$3\r\n0.1\r\n", "$19\r\n0.10000000000000001\r\n"));
        assert!(!explained("ZSCORE z m", "$3\r\n0.2\r\n", "$19\r\n0.10000000000000001\r\n"));
        assert!(explained("ZSCORE z m", "$5\r\n1e-10\r\n", "$22\r\n1.0000000000000000e-10\r\n"));
        assert!(explained("ZSCORE z m", "$19\r\n1.60938556791751e+4\r\n", "$16\r\n16093.8556791751\r\n"));
        assert!(!explained("GET z", "$3\r\n0.1\r\n", "$19\r\n0.10000000000000001\r\n"));
        assert!(explained("OBJECT ENCODING l1", "$8\r\nlistpack\r\n", "$9\r\nquicklist\r\n"));
        assert!(explained("OBJECT ENCODING {t}s1", "$8\r\nlistpack\r\n", "$9\r\nhashtable\r\n"));
        assert!(!explained("OBJECT ENCODING h1", "$8\r\nlistpack\r\n", "$9\r\nhashtable\r\n"));
        assert!(explained(
            "XINFO CONSUMERS s g",
            "*4\r\n+a\r\n:1\r\n$8\r\ninactive\r\n:5\r\n",
            "*2\r\n+a\r\n:1\r\n"
        ));
        let groups = |lag| format!("*1\r\n*4\r\n$4\r\nname\r\n$1\r\ng\r\n$3\r\nlag\r\n:{lag}\r\n");
        assert!(explained("XINFO GROUPS s", &groups(1), &groups(-6)));
        let (ours, theirs) = (groups(1), groups(-6));
        assert!(explain(&args("XINFO GROUPS s"), (7, 2, 7), ours.as_bytes(), theirs.as_bytes()).is_none());
    }

    #[test]
    fn consumers_are_made_in_every_stream_that_was_read() {
        let follow = consumers(&args("xreadgroup COUNT 1 group g c STREAMS a b > 0"));
        assert_eq!(follow, [args("XGROUP CREATECONSUMER a g c"), args("XGROUP CREATECONSUMER b g c")]);
        assert_eq!(consumers(&args("XCLAIM a g c 0 1")), [args("XGROUP CREATECONSUMER a g c")]);
    }
}
