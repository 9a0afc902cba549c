//! Runs a random mix of all write commands on a primary of each family, and compares its data with that of its copies.
//!
//! ```text
//!     Valkey 9.1, Redis 8.8 --> a Ringslot replica, and a Ringslot that starts from their AOF
//!     Ringslot              --> replicas of Valkey 9.1, Redis 8.8 and Redis 7.2, and a Ringslot replica
//! ```
//!
//! `RINGSLOT_SEED=7` draws other writes, and `RINGSLOT_MIX_ROUNDS=500` more of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::generator::{Family, Generator, Group, Step};
use ringslot_tests::pair::show_args;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, is_forgotten, server, wait_in_sync};
use ringslot_tests::reply::{Value, quoted};
use ringslot_tests::server::Server;
use ringslot_tests::values::Args;
use ringslot_tests::{wait, with_peers};

/// The commands of a round, after which the data is compared.
const STEPS: usize = 500;
const PATIENCE: Duration = Duration::from_secs(60);
/// Write commands that the generator lacks, with a `|` between the commands of a group. None of them waits.
const FURTHER: &[&str] = &[
    "MULTI|SET t 1 EX 100000|RPUSH tl a b|INCRBYFLOAT t 0.5|EXEC",
    "EVAL redis.call('SADD',KEYS[1],'a','b','c');redis.call('SPOP',KEYS[1]) 1 ts",
    "RPUSH q a b c d e f|BLPOP q 1|BRPOP q 1|BLMOVE q r LEFT RIGHT 1|BRPOPLPUSH q r 1|BLMPOP 1 1 q LEFT",
    "ZADD z 1 a 2 b 3 c 4 d|BZPOPMIN z 1|BZPOPMAX z 1|BZMPOP 1 1 z MIN",
];

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().expect(variable))
}

fn is(args: &Args, words: &[&str]) -> bool {
    words.iter().any(|word| args[0].eq_ignore_ascii_case(word.as_bytes()))
}

fn has(args: &Args, options: &[&str]) -> bool {
    args.iter().any(|arg| options.iter().any(|option| arg.eq_ignore_ascii_case(option.as_bytes())))
}

/// Returns the groups of Redis 7.2 and of these families.
fn groups(families: &[Family]) -> Vec<Group> {
    let older = Group::ALL.iter().map(|(_, group)| *group);
    older.chain(families.iter().flat_map(|family| family.groups())).collect()
}

/// Returns the pipelines of a round.
fn round(seed: u64, groups: &[Group]) -> Vec<Vec<Step>> {
    let further = FURTHER.iter().flat_map(|group| group.split('|')).map(|line| Step::Command {
        connection: 0,
        args: line.split(' ').map(Vec::from).collect(),
        mask: ringslot_tests::compare::Mask::Exact,
    });
    Generator::new(seed, false, groups).sequence(STEPS).into_iter().chain([further.collect()]).collect()
}

/// Sends rounds of commands to a primary.
struct Mix {
    clients: [Client; 2],
    groups: Vec<Group>,
    /// Whether a command is left out.
    lacks: fn(&Args) -> bool,
    seed: u64,
    /// The commands of the last round.
    sent: Vec<Args>,
}

impl Mix {
    fn new(primary: &Server, groups: Vec<Group>, lacks: fn(&Args) -> bool) -> Mix {
        let clients = [primary.client(), primary.client()];
        Mix { clients, groups, lacks, seed: number("RINGSLOT_SEED", 1) << 20, sent: Vec::new() }
    }

    fn write(&mut self) {
        self.seed += 1;
        self.sent.clear();
        for steps in round(self.seed, &self.groups) {
            let (mut client, mut pipeline) = (0, Vec::new());
            for step in steps {
                match step {
                    Step::Command { connection, args, .. } => {
                        client = connection;
                        pipeline.push(args);
                    }
                    Step::Payload { connection, from, mut restore, .. } => {
                        if let Value::Bulk(payload) = self.clients[connection].call(&[b"DUMP", &from[..]]) {
                            restore.insert(2, payload);
                            pipeline.push([vec![b"RESTORE".to_vec()], restore].concat());
                        }
                    }
                    Step::RandomKey { .. } | Step::Scan { .. } => {}
                }
            }
            // Both servers keep their settings, because some of them decide which entries a stream trims.
            pipeline.retain(|args| !is(args, &["CONFIG"]) && !(self.lacks)(args));
            self.clients[client].pipeline(&pipeline);
            self.sent.extend(pipeline);
        }
    }

    /// Panics unless a copy has the data of its primary. The message has the last commands on a key that differs.
    #[track_caller]
    fn compare(&self, primary: &BTreeMap<(u16, Vec<u8>), String>, copy: &Server) {
        let copied = contents(copy);
        let Some(name) =
            primary.keys().chain(copied.keys()).find(|name| primary.get(name) != copied.get(name))
        else {
            return;
        };
        let concerns =
            |args: &&Args| args.contains(&name.1) || is(args, &["SELECT", "SWAPDB", "FLUSHDB", "FLUSHALL"]);
        self.sent.iter().filter(concerns).for_each(|args| println!("{}", show_args(args)));
        panic!(
            "round {}, database {}, key {} on {}\nprimary {:?}\n   copy {:?}",
            self.seed,
            name.0,
            quoted(&name.1, 60),
            copy.program(),
            primary.get(name),
            copied.get(name)
        );
    }

    /// Writes all rounds. After each, the replica must have the primary's data, and have got it from the stream.
    fn replicate(&mut self, primary: &Server, replica: &Server) {
        follow(&mut replica.client(), primary.port());
        wait_in_sync(&mut primary.client(), &mut replica.client());
        for round in 0..number("RINGSLOT_MIX_ROUNDS", 12) {
            self.write();
            // A primary may begin its stream only when the replica has acknowledged the snapshot.
            let marks = |server: &Server| server.client().call(&["GET", "round"]).text() == round.to_string();
            primary.client().call(&["SET", "round", &round.to_string()]).ok();
            let follows = wait::until(PATIENCE, || marks(replica).then_some(()));
            assert!(
                follows.is_some(),
                "round {}: the replica has stopped\n{}",
                self.seed,
                replica.log_tail()
            );
            wait_in_sync(&mut primary.client(), &mut replica.client());
            self.compare(&contents(primary), replica);
        }
        assert_eq!(count(&mut primary.client(), "stats", "sync_full"), 1);
    }
}

/// Returns all that a server stores, by database and key. It reads with commands whose replies all families share.
fn contents(server: &Server) -> BTreeMap<(u16, Vec<u8>), String> {
    let (mut client, mut contents) = (server.client(), BTreeMap::new());
    for db in 0..16 {
        client.call(&["SELECT", &db.to_string()]).ok();
        for key in client.call(&["KEYS", "*"]).items() {
            contents.insert((db, key.bytes().to_vec()), described(&mut client, key.bytes()));
        }
    }
    contents
}

fn described(client: &mut Client, key: &[u8]) -> String {
    let mut ask = |command: &str, more: &[&[u8]]| {
        let command: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        client.call(&[&command[..], &[key], more].concat())
    };
    let shown = |value: &Value| quoted(value.bytes(), usize::MAX);
    let kind = ask("TYPE", &[]).text();
    let parts: Vec<String> = match &*kind {
        "string" => vec![ask("DEBUG DIGEST-VALUE", &[]).items()[0].text()],
        "array" => {
            let elements = ask("ARSCAN", &[b"0", b"18446744073709551614"]);
            let element = |pair: &Value| format!("{}={}", pair.items()[0].integer(), shown(&pair.items()[1]));
            elements.items().iter().map(element).chain([format!("{:?}", ask("ARNEXT", &[]))]).collect()
        }
        "list" => ask("LRANGE", &[b"0", b"-1"]).items().iter().map(shown).collect(),
        "set" => Vec::from_iter(ask("SMEMBERS", &[]).items().iter().map(shown).collect::<BTreeSet<_>>()),
        "zset" => {
            let element = |pair: &[Value]| format!("{}={:?}", shown(&pair[0]), pair[1].text().parse::<f64>());
            ask("ZRANGE", &[b"0", b"-1", b"WITHSCORES"]).items().chunks(2).map(element).collect()
        }
        "hash" => {
            let all = ask("HGETALL", &[]);
            let (names, count) = (all.items().iter().step_by(2), (all.items().len() / 2).to_string());
            let more: Vec<&[u8]> =
                [b"FIELDS", count.as_bytes()].into_iter().chain(names.map(Value::bytes)).collect();
            let times = ask("HPEXPIRETIME", &more);
            let field = |(at, pair): (usize, &[Value])| {
                // Redis 7.2 does not know the command, and has no such times.
                let time = if times.is_error() { -1 } else { times.items()[at].integer() };
                format!("{}={} until {time}", shown(&pair[0]), shown(&pair[1]))
            };
            Vec::from_iter(all.items().chunks(2).enumerate().map(field).collect::<BTreeSet<_>>())
        }
        _ => {
            let fields = |map: &Value, names: &[&str]| -> Vec<String> {
                let pairs = map.items().chunks(2).filter(|pair| names.contains(&&*pair[0].text()));
                pairs.map(|pair| pair[1].text()).collect()
            };
            let mut parts = vec![format!("{:?}", ask("XRANGE", &[b"-", b"+"]))];
            let counters = ["last-generated-id", "max-deleted-entry-id", "entries-added"];
            parts.extend(fields(&ask("XINFO STREAM", &[]), &counters));
            for group in ask("XINFO GROUPS", &[]).items() {
                parts.extend(fields(group, &["name", "last-delivered-id"]));
                let pending = ask("XPENDING", &[group.items()[1].bytes(), b"-", b"+", b"100000"]);
                for entry in pending.items() {
                    // Other servers show the consumer that has the released entries, and drop those that were deleted.
                    let (id, owner) = (entry.items()[0].bytes(), entry.items()[1].text());
                    let owner = owner.trim_start_matches("ringslot:released");
                    if !owner.is_empty() || !ask("XRANGE", &[id, id]).items().is_empty() {
                        parts.push(format!("{} of {owner:?}", entry.items()[0].text()));
                    }
                }
            }
            parts
        }
    };
    format!("{kind} {} until {}", parts.join(" "), ask("PEXPIRETIME", &[]).integer())
}

/// Returns whether a peer may send its replicas less than this command has done, so that its own replicas differ, too.
fn is_sent_wrongly(args: &Args) -> bool {
    is(args, &["XDELEX"]) && has(args, &["DELREF"])
        || is_forgotten(args)
        || has(args, &["MINID"]) && has(args, &["~"]) && has(args, &["DELREF", "ACKED"])
}

with_peers!(ringslot_has_the_data_of_a_peer: valkey, redis_8);
fn ringslot_has_the_data_of_a_peer(peer: &Program) {
    let directives =
        [("appendonly", "yes"), ("aof-use-rdb-preamble", "no"), ("auto-aof-rewrite-percentage", "0")];
    let primary = server(peer.clone(), 1, &directives);
    let mut mix = Mix::new(&primary, groups(&[Family::of(peer)]), is_sent_wrongly);
    mix.replicate(&primary, &server(Program::subject(), 4, &[]));

    // First the AOF has the commands as they ran. Then it has those that a rewrite makes of the data.
    let data = contents(&primary);
    let started = primary.stop().replaced_by(&Program::subject()).start_again();
    mix.compare(&data, &started);
    let primary = started.stop().replaced_by(peer).start_again();
    let mut client = primary.client();
    assert!(!client.call(&["BGREWRITEAOF"]).is_error());
    let is_over = || (info(&mut client, "persistence", "aof_rewrite_in_progress") == "0").then_some(());
    wait::until(PATIENCE, is_over).expect("the rewrite ends");
    // These commands lack the pending entries of streams that were deleted, so the peer itself loads less than it had.
    let primary = primary.stop().start_again();
    let data = contents(&primary);
    mix.compare(&data, &primary.stop().replaced_by(&Program::subject()).start_again());
}

/// Returns whether a command is one that the compatibility page names for replicas without idempotent producers.
fn is_about_producers(args: &Args) -> bool {
    is(args, &["XCFGSET", "XIDMPRECORD"]) || is(args, &["XADD"]) && has(args, &["IDMP", "IDMPAUTO"])
}

with_peers!(a_peer_has_the_data_of_ringslot);
fn a_peer_has_the_data_of_ringslot(peer: &Program) {
    let mut groups = groups(&[Family::Redis, Family::Valkey]);
    if peer.version < (7, 4) {
        groups.retain(|group| !matches!(group, Group::Fields(_)));
    }
    if peer.version.0 != 8 {
        groups.retain(|group| *group != Group::Arrays);
    }
    let primary = server(Program::subject(), 4, &[]);
    let lacks = if peer.version.0 == 8 { |_: &Args| false } else { is_about_producers };
    Mix::new(&primary, groups, lacks).replicate(&primary, &server(peer.clone(), 1, &[]));
}

#[test]
fn a_replica_and_the_aof_of_ringslot_have_its_data() {
    let primary = server(Program::subject(), 4, &[("appendonly", "yes")]);
    let mut mix = Mix::new(&primary, groups(&[Family::Redis, Family::Valkey]), |_| false);
    mix.replicate(&primary, &server(Program::subject(), 2, &[]));
    let data = contents(&primary);
    mix.compare(&data, &primary.stop().start_again());
}

#[test]
fn the_mix_has_all_write_commands() {
    /// These have tests of their own with each family: they need a second server, a cluster or a library.
    const ELSEWHERE: &[&str] = &["migrate", "restore-asking", "trimslots", "cluster", "function"];
    let name = |step| match step {
        Step::Command { args, .. } => String::from_utf8_lossy(&args[0]).to_lowercase(),
        Step::Payload { .. } => "restore".to_owned(),
        Step::RandomKey { .. } | Step::Scan { .. } => String::new(),
    };
    let groups = groups(&[Family::Redis, Family::Valkey]);
    let drawn: BTreeSet<String> =
        (0..100).flat_map(|seed| round(seed, &groups)).flatten().map(name).collect();
    let writes =
        server(Program::subject(), 1, &[]).client().call(&["COMMAND", "LIST", "FILTERBY", "ACLCAT", "write"]);
    let mut missing: Vec<String> = writes.items().iter().map(Value::text).collect();
    assert!(missing.len() > 100);
    missing.retain(|name| {
        let name = name.split('|').next().expect("a name");
        // The peers have no modules. `commands/further_types.rs` and `commands/search.rs` compare the copies of these.
        let is_of_module = name.contains('.') || name.starts_with('v');
        !drawn.contains(name) && !is_of_module && !ELSEWHERE.contains(&name)
    });
    assert!(missing.is_empty(), "never drawn: {missing:?}");
}
