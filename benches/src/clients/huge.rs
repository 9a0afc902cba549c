//! Values of millions of elements: the commands that build them, and those that delete them.

use crate::options::{one_of, positive};
use ringslot_tests::reply::encode;

/// The types, as the option `--types` names them.
const TYPES: &str = "list,set,hash,zset,stream";
/// The ways to delete a value, as the option `--ends` names them.
const ENDS: &str = "del,unlink,set,rename,expire,flushall,trim";
/// The key of the value.
pub const KEY: &str = "huge";

/// How many elements one command adds.
const COMMAND: usize = 100;

// The options that choose the values.
#[derive(clap::Args)]
pub struct Values {
    /// Elements of each value
    #[arg(long, default_value_t = 5_000_000, value_parser = positive)]
    pub elements: usize,
    /// Types of the values
    #[arg(long, value_delimiter = ',', default_value = TYPES, value_parser = one_of(TYPES))]
    pub types: Vec<String>,
    /// Ways to delete a value
    #[arg(long, value_delimiter = ',', default_value = ENDS, value_parser = one_of(ENDS))]
    pub ends: Vec<String>,
}

/// A pipeline that adds the elements `from..to`, and the number of its replies.
pub fn adding(kind: &str, from: usize, to: usize) -> (Vec<u8>, usize) {
    let (mut pipeline, mut replies) = (Vec::new(), 0);
    let element = |n: usize| format!("element:{n:08}");
    let step = if kind == "stream" { 1 } else { COMMAND };
    for at in (from..to).step_by(step) {
        let numbers = at..(at + step).min(to);
        let mut words: Vec<String> = Vec::with_capacity(2 + 2 * step);
        match kind {
            "list" => words.extend(["RPUSH".into(), KEY.into()]),
            "set" => words.extend(["SADD".into(), KEY.into()]),
            "hash" => words.extend(["HSET".into(), KEY.into()]),
            "zset" => words.extend(["ZADD".into(), KEY.into()]),
            _ => words.extend(["XADD", KEY, "*", "field"].map(String::from)),
        }
        for n in numbers {
            match kind {
                "hash" => words.extend([element(n), format!("value:{n}")]),
                // Scores in random order, as in a ranking.
                "zset" => words.extend([(n * 7_919 % 1_000_003).to_string(), element(n)]),
                _ => words.push(element(n)),
            }
        }
        pipeline.extend(encode(&words));
        replies += 1;
    }
    (pipeline, replies)
}

/// The commands that delete a value. After `expire` the value is deleted a little later.
pub fn ending(kind: &str, how: &str) -> Vec<Vec<&'static str>> {
    match (how, kind) {
        ("del", _) => vec![vec!["DEL", KEY]],
        ("unlink", _) => vec![vec!["UNLINK", KEY]],
        ("set", _) => vec![vec!["SET", KEY, "v"]],
        ("rename", _) => vec![vec!["SET", "other", "v"], vec!["RENAME", "other", KEY]],
        ("expire", _) => vec![vec!["PEXPIRE", KEY, "20"]],
        ("flushall", _) => vec![vec!["FLUSHALL"]],
        (_, "list") => vec![vec!["LTRIM", KEY, "0", "0"]],
        (_, "stream") => vec![vec!["XTRIM", KEY, "MAXLEN", "1"]],
        // The other types cannot be trimmed. Commands that remove single elements take time for each of them.
        _ => vec![vec!["DEL", KEY]],
    }
}
