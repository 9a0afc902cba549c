//! Translates a command line that begins with a flag, as those of version 0.6 do, into subcommands.
//!
//! `--compare` and the like name their subcommand, and `--stalls` is `turns` and then `stalls`. Any other flags, or none, are
//! those of [`Tables`].

use crate::measurements::{Measurement, TYPES};
use crate::options::{Bound, bound};
use clap::{Parser, Subcommand};
use std::iter::once;
use std::path::PathBuf;

/// Runs `types`, `key-memory`, and with --bgsave `bgsave`. An empty list leaves its part out
///
/// The options without a description are those of these subcommands.
#[derive(Parser)]
#[command(bin_name = "benches/run", infer_long_args = true, args_override_self = true)]
struct Tables {
    /// One round of a tenth of the operations and keys; writes no file
    #[arg(long)]
    quick: bool,
    /// Clients and pipelines for --tests
    #[arg(long, default_value = "c50p1,c50p16,c50p64,c400p1")]
    loads: String,
    /// Tests for each of --loads
    #[arg(long, default_value = "set,get")]
    tests: String,
    /// Tests of the data types
    #[arg(long, default_value = TYPES)]
    types: String,
    /// Tests on large collections
    #[arg(long, default_value = "zrank,zrange,hget,sismember,xadd,xreadgroup")]
    large: String,
    /// Tests with and without a pipeline
    #[arg(long, default_value = "multi,eval")]
    calls: String,
    /// Exit with 1 if a test is above this ratio. TABLE is one of --loads, or types, large or calls
    #[arg(long, value_name = "TABLE=RATIO", value_parser = bound)]
    max: Vec<Bound>,
    /// Leave out `types`
    #[arg(long)]
    no_cpu: bool,
    /// Leave out `key-memory`
    #[arg(long)]
    no_memory: bool,
    /// Add `bgsave`
    #[arg(long)]
    bgsave: bool,
    /// Also write the tables to DIRECTORY/DATE-COMMIT.md
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
    #[arg(long)]
    ringslot: Option<String>,
    #[arg(long)]
    peers: bool,
    #[arg(long)]
    cluster: bool,
    #[arg(long)]
    tls: bool,
    #[arg(long)]
    io_engine: Option<String>,
    #[arg(long)]
    rounds: Option<usize>,
    #[arg(long)]
    size: Option<usize>,
    #[arg(long)]
    key_range: Option<usize>,
    #[arg(long)]
    timeout: Option<usize>,
    #[arg(long)]
    keys: Option<usize>,
    #[arg(long, default_value = "string,ttl")]
    shapes: String,
    #[arg(long)]
    wait: Option<usize>,
    #[arg(long)]
    max_bytes: Vec<String>,
    #[arg(long)]
    writes: Option<usize>,
}

/// What a command line asks for.
pub struct Plan {
    pub measurements: Vec<Measurement>,
    /// The directory for a copy of the output, and the end of that file's name.
    pub out: Option<(PathBuf, &'static str)>,
}

/// Parses the arguments of the program.
pub fn plan(words: &[String]) -> Result<Plan, clap::Error> {
    let parse = |name: &str, rest: &[String]| {
        Measurement::try_parse_from(["", name].into_iter().chain(rest.iter().map(String::as_str)))
    };
    let (first, rest) = words.split_first().map_or(("--", words), |(first, rest)| (first, rest));
    let measurements = match first.strip_prefix("--") {
        None | Some("help") => vec![parse(first, rest)?],
        // An option that only one of the two has chooses that one.
        Some("stalls") => match (parse("turns", rest), parse("stalls", rest)) {
            (Err(_), Err(why)) => return Err(why),
            (turns, stalls) => turns.into_iter().chain(stalls).collect(),
        },
        Some(name) if Measurement::has_subcommand(name) && !["types", "shapes", "bgsave"].contains(&name) => {
            vec![parse(name, rest)?]
        }
        Some(_) => {
            let tables = Tables::try_parse_from(once(&String::new()).chain(words))?;
            let measurements = tables.subcommands().into_iter().map(|(name, rest)| parse(name, &rest));
            let out = tables.out.filter(|_| !tables.quick);
            let out = out.map(|dir| (dir, if tables.cluster { "-cluster.md" } else { ".md" }));
            return Ok(Plan { measurements: measurements.collect::<Result<_, _>>()?, out });
        }
    };
    Ok(Plan { measurements, out: None })
}

impl Tables {
    /// Returns the name and the arguments of each subcommand to run.
    fn subcommands(&self) -> Vec<(&'static str, Vec<String>)> {
        // 0 stands for the default.
        let or_quick = |value: Option<usize>, quick| value.filter(|&n| n > 0).or(self.quick.then_some(quick));
        let (rounds, keys) =
            (option("rounds", or_quick(self.rounds, 1)), option("keys", or_quick(self.keys, 100_000)));
        let servers = [
            option("ringslot", &self.ringslot),
            flag("peers", self.peers),
            flag("cluster", self.cluster),
            flag("tls", self.tls),
            option("io-engine", &self.io_engine),
        ];
        let tests = self.tests();
        let types = [
            flag("quick", self.quick),
            rounds.clone(),
            option("size", self.size.map(|size| size.max(1))),
            option("key-range", self.key_range),
            option("timeout", self.timeout),
            tests.clone(),
        ];
        let shapes = option("shapes", items(&self.shapes));
        let wait = option("wait", self.wait.or(self.quick.then_some(5)));
        let memory = [keys.clone(), shapes.clone(), wait, option("max-bytes", &self.max_bytes)];
        let all = [
            ("types", !self.no_cpu && !tests.is_empty(), types.concat()),
            ("key-memory", !self.no_memory && !shapes.is_empty(), memory.concat()),
            ("bgsave", self.bgsave, [rounds, keys, option("writes", self.writes)].concat()),
        ];
        let wanted = all.into_iter().filter(|(_, is_wanted, _)| *is_wanted);
        wanted.map(|(name, _, own)| (name, [servers.concat(), own].concat())).collect()
    }

    /// Returns `--only` and `--max` for one run of `types`, because a test finds the keys of the tables before it.
    fn tests(&self) -> Vec<String> {
        let mut words = Vec::new();
        let mut add = |table: &str, tests: &str, loads: &[&str]| {
            let max = self.max.iter().rfind(|(name, _)| name == table);
            for test in items(tests).flat_map(|test| loads.iter().map(move |load| format!("{test}@{load}"))) {
                words.extend(option("only", [&test]));
                words.extend(option("max", max.map(|(_, ratio)| format!("{test}={ratio}"))));
            }
        };
        for load in items(&self.loads).map(|load| format!("c{}", load.trim_start_matches('c'))) {
            add(&load, &self.tests, &[&load]);
        }
        add("types", &self.types, &["c50p16"]);
        add("large", &self.large, &["c50p16"]);
        add("calls", &self.calls, &["c50p1", "c50p16"]);
        words
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').filter(|item| !item.is_empty())
}

/// Returns an option once for each value.
fn option(name: &str, values: impl IntoIterator<Item = impl std::fmt::Display>) -> Vec<String> {
    values.into_iter().map(|value| format!("--{name}={value}")).collect()
}

fn flag(name: &str, is_set: bool) -> Vec<String> {
    is_set.then(|| format!("--{name}")).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(|word| word.replace("''", "")).collect()
    }

    /// Returns the subcommands for a line of [`Tables`], which have to accept their arguments.
    fn translated(line: &str) -> Vec<String> {
        plan(&words(line)).unwrap();
        let subcommands = Tables::parse_from(words(&format!("run {line}"))).subcommands();
        subcommands.iter().map(|(name, rest)| format!("{name} {}", rest.join(" "))).collect()
    }

    #[test]
    fn each_flag_that_names_a_measurement_takes_its_options() {
        let lines = "--compare --peers --only get-p1,set-1k --rounds 1 --scale 0.4 --max 1 --list --tls --io-engine epoll
            --scaling --ringslot r --cores 1,2,4 --only get-p1,set-p16 --seconds 0.5 --rounds 1 --generators 2
            --latency --peers --percent 10,50 --rates 9 --size 9 --keys 9 --seconds 1 --rounds 1 --cores 1 --also a --also b
            --stalls --bound 5 --reference
            --sync --megabytes 1 --primaries ours,redis --replicas redis,ours
            --rebalance --writes 1 --keys 1 --reference
            --moves --ringslot r --peers --keys 1 --cores 1 --rounds 1
            --sync-commit --peers --clients 1 --pipeline 1 --cores 1 --appendfsync no --seconds 0.5 --rounds 1
            --huge-move --megabytes 1 --bound 1 --reference
            --publish --subscribers 1 --messages 1 --rounds 1
            --core-ports --cores 2 --rounds 1 --seconds 1
            --saves --megabytes 1 --rounds 1 --cores 1
            --fsyncs --rounds 1 --cores 1
            --overfull --minutes 1 --megabytes 1 --cores 1 --rate 1
            --hits --keys 1 --requests 1 --megabytes 1 --policies allkeys-lru,allkeys-lfu
            --failovers --peers --by sigterm --runs 1 --node-timeout 500 --port 17000 --max 1.5
            --starts --peers --keys 1 --rounds 1 --cores 1
            --starts --round 1 --round=2";
        for line in lines.lines() {
            assert_eq!(plan(&words(line)).expect(line).measurements.len(), 1, "{line}");
        }
        let stalls = plan(&words("--stalls --elements 9 --types list,set --ends del,unlink")).unwrap();
        assert!(matches!(stalls.measurements[..], [Measurement::Turns(_), Measurement::Stalls(_)]));
    }

    #[test]
    fn each_flag_of_the_tables_reaches_its_subcommands() {
        let line = "--quick --ringslot r --peers --rounds 2 --loads c4p1 --tests set,get --types '' --large hget \
            --calls eval --cluster --keys 7 --shapes ttl --wait 0 --bgsave --writes 9 --tls --io-engine epoll --size 8 \
            --key-range 6 --timeout 60 --max c4p1=0.9 --max large=2 --max-bytes ttl=40";
        let servers = "--ringslot=r --peers --cluster --tls --io-engine=epoll";
        let tests = "--only=set@c4p1 --max=set@c4p1=0.9 --only=get@c4p1 --max=get@c4p1=0.9 \
            --only=hget@c50p16 --max=hget@c50p16=2 --only=eval@c50p1 --only=eval@c50p16";
        let expected = [
            format!("types {servers} --quick --rounds=2 --size=8 --key-range=6 --timeout=60 {tests}"),
            format!("key-memory {servers} --keys=7 --shapes=ttl --wait=0 --max-bytes=ttl=40"),
            format!("bgsave {servers} --rounds=2 --keys=7 --writes=9"),
        ];
        assert_eq!(translated(line), expected);
    }

    #[test]
    fn the_tables_have_their_defaults() {
        assert_eq!(translated("")[0].matches("--only").count(), 8 + 10 + 6 + 4);
        assert_eq!(
            translated("--types lpush --loads '' --large '' --calls ''")[0],
            "types --only=lpush@c50p16"
        );
        assert_eq!(translated("--bgsave --no-cpu --no-memory --quick"), ["bgsave --rounds=1 --keys=100000"]);
        let quick = "key-memory --keys=100000 --shapes=string --shapes=ttl --wait=5";
        assert_eq!(translated("--quick --no-cpu"), [quick]);
        assert_eq!(translated("--shapes ttl --no-cpu"), ["key-memory --shapes=ttl"]);
        assert_eq!(plan(&words("--out d --cluster")).unwrap().out, Some(("d".into(), "-cluster.md")));
        assert_eq!(plan(&words("--out d --quick")).unwrap().out, None);
    }

    #[test]
    fn mistakes_are_refused_before_any_measurement() {
        for line in
            ["--loads c50", "--loads c0p1", "--shapes list", "--max 1", "--nothing", "--stalls --nothing"]
        {
            assert!(plan(&words(line)).is_err(), "{line}");
        }
    }
}
