//! Tests transactions beside a real Redis, and whether anybody can see a part of one.
//!
//! The case file `transactions.txt` has the replies of single commands.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ringslot_tests::pair::Pair;
use ringslot_tests::random::Random;
use ringslot_tests::reply::{Value, encode, quoted};
use ringslot_tests::script::Script;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::together;
use ringslot_tests::values::args;

/// Returns a random command whose reply and effect depend on the data alone.
fn command(random: &mut Random) -> Vec<String> {
    const KEYS: &[&str] = &["a", "b", "c", "{t}1", "{t}2", "{u}1"];
    const FORMS: &[&str] = &[
        "SET K V",
        "SET K V KEEPTTL",
        "GET K",
        "INCR K",
        "APPEND K V",
        "GETSET K V",
        "DEL K K",
        "EXISTS K K",
        "MSET K V K V",
        "MSETNX K V K V",
        "MGET K K K",
        "RENAME K K",
        "RENAMENX K K",
        "COPY K K",
        "RPUSH K V V",
        "LPOP K",
        "LRANGE K 0 -1",
        "LMOVE K K LEFT RIGHT",
        "BLPOP K K 0.01",
        "SADD K V",
        "SCARD K",
        "SINTERSTORE K K K",
        "SUNIONSTORE K K K",
        "HSET K V V",
        "HLEN K",
        "ZCARD K",
        "EXPIRE K 1000",
        "PERSIST K",
        "TYPE K",
        "SORT K ALPHA",
        "SORT K BY K* ALPHA GET # GET K",
        "SELECT D",
        "MOVE K D",
        "DBSIZE",
        "SET K",
        "NOSUCH K",
        "PING",
        "ECHO V",
        "FLUSHDB",
        "SWAPDB 0 1",
        "XADD K 1-V f V",
        "XLEN K",
        "SETRANGE K 3 V",
        "BITCOUNT K",
        "GETDEL K",
        "TOUCH K K",
        "UNLINK K",
    ];
    let form = random.pick(FORMS);
    let word = |word: &str, random: &mut Random| match word {
        "K" => random.pick(KEYS).to_string(),
        "V" => random.below(5).to_string(),
        "D" => random.below(2).to_string(),
        word => word.replace("K*", "*").replace("-V", "-1"),
    };
    form.split(' ').map(|part| word(part, random)).collect()
}

/// Several clients begin, watch, queue, run and discard at random, one command after the other.
fn random_transactions(seed: u64, cores: usize, protocol: u8) {
    let pair = Pair::start(&Script::default(), cores);
    let (mut compared, mut committed, mut refused) = (0, 0, 0);
    for sequence in 0..60 {
        pair.empty().expect("empty servers");
        let mut random = Random::new(seed + sequence);
        let mut clients: Vec<_> = (0..3).map(|_| pair.connect(protocol).expect("a connection")).collect();
        let mut said: Vec<String> = Vec::new();
        for _ in 0..150 {
            let at = random.below(clients.len());
            let step = match random.below(12) {
                0 | 1 => vec!["MULTI".to_string()],
                2 | 3 => vec!["EXEC".to_string()],
                4 => vec!["WATCH".to_string(), "a".to_string(), "{t}1".to_string()],
                5 if random.one_in(3) => vec![random.pick(&["UNWATCH", "DISCARD"]).to_string()],
                _ => command(&mut random),
            };
            said.push(format!("{at}: {}", step.join(" ")));
            clients[at].send_raw(&encode(&step)).expect("it is sent");
            let (ours, theirs) = clients[at].read().expect("both answer");
            assert!(
                ours == theirs,
                "seed {}, {cores} cores:\n{}\nours   {}\nRedis's {}",
                seed + sequence,
                said.join("\n"),
                quoted(&ours, 500),
                quoted(&theirs, 500),
            );
            compared += 1;
            if step[0] == "EXEC" {
                committed += usize::from(ours.starts_with(b"*") && !ours.starts_with(b"*-1"));
                refused += usize::from(ours.starts_with(b"*-1") || ours.starts_with(b"_"));
            }
        }
        drop(clients);
        pair.same_contents().unwrap_or_else(|why| panic!("seed {}: {why}", seed + sequence));
    }
    println!("{compared} replies, {committed} transactions, {refused} that a watched key refused");
    assert!(committed > 100 && refused > 20, "too few transactions to mean anything");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_transactions_answer_as_in_redis_on_one_core() {
    random_transactions(1_000, 1, 2);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_transactions_answer_as_in_redis_on_two_cores() {
    random_transactions(2_000, 2, 2);
    random_transactions(3_000, 2, 3);
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_string).collect()
}

const ACCOUNTS: usize = 8;

/// Clients move money between accounts on both cores, in transactions of several kinds. Whoever looks at all accounts
/// sees the same sum, and what was moved is written down in the same transaction.
fn accounts_add_up(server: &Server) {
    let mut setup = server.client();
    for account in 0..ACCOUNTS {
        setup.call(&words(&format!("SET account:{account} 100"))).ok();
    }
    let (moves, looks) = (AtomicU64::new(0), AtomicU64::new(0));
    let all: String = (0..ACCOUNTS).map(|account| format!(" account:{account}")).collect();
    together::numbered(8, 1_000, |thread, rounds| {
        let mut client = server.client();
        let mut random = Random::new(thread as u64);
        while rounds.goes_on() {
            let (from, to) = (random.below(ACCOUNTS), random.below(ACCOUNTS));
            match thread % 4 {
                // Unconditional, in one piece.
                0 => {
                    let replies = client.pipeline(&[
                        words("MULTI"),
                        words(&format!("DECRBY account:{from} 5")),
                        words(&format!("INCRBY account:{to} 5")),
                        words("INCR moves"),
                        words("EXEC"),
                    ]);
                    assert_eq!(replies[4].items().len(), 3, "{replies:?}");
                    moves.fetch_add(1, Ordering::Relaxed);
                }
                // With WATCH, as clients do it that compute the new values themselves.
                1 => {
                    client.call(&words(&format!("WATCH account:{from} account:{to}"))).ok();
                    let mut read = |account: usize| -> i64 {
                        client
                            .call(&words(&format!("GET account:{account}")))
                            .text()
                            .parse()
                            .expect("a number")
                    };
                    let (had, has) = (read(from), read(to));
                    if from == to {
                        client.call(&["UNWATCH"]).ok();
                        continue;
                    }
                    let replies = client.pipeline(&[
                        words("MULTI"),
                        words(&format!("SET account:{from} {}", had - 1)),
                        words(&format!("SET account:{to} {}", has + 1)),
                        words("INCR moves"),
                        words("EXEC"),
                    ]);
                    if replies[4] != Value::Null {
                        assert_eq!(replies[4].items().len(), 3, "{replies:?}");
                        moves.fetch_add(1, Ordering::Relaxed);
                    }
                }
                // With a command for all cores in the middle.
                2 if random.one_in(20) => {
                    let replies = client.pipeline(&[
                        words("MULTI"),
                        words(&format!("DECRBY account:{from} 7")),
                        words("DBSIZE"),
                        words(&format!("INCRBY account:{to} 7")),
                        words("INCR moves"),
                        words("EXEC"),
                    ]);
                    assert!(replies[5].items()[1].integer() >= ACCOUNTS as i64, "{replies:?}");
                    assert_eq!(replies[5].items().len(), 4, "{replies:?}");
                    moves.fetch_add(1, Ordering::Relaxed);
                }
                _ => {
                    let reply = client.call(&words(&format!("MGET{all}")));
                    let sum: i64 = reply
                        .items()
                        .iter()
                        .map(|balance| balance.text().parse::<i64>().expect("a number"))
                        .sum();
                    assert_eq!(sum, 100 * ACCOUNTS as i64, "a part of a transaction was seen: {reply:?}");
                    looks.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
    });
    let counted: u64 = setup.call(&["GET", "moves"]).text().parse().expect("a number");
    assert_eq!(
        counted,
        moves.load(Ordering::Relaxed),
        "each transaction that was answered has taken effect once"
    );
    println!("{counted} transfers, {} looks", looks.load(Ordering::Relaxed));
    assert!(counted > 100 && looks.load(Ordering::Relaxed) > 100, "too few to mean anything");
}

#[test]
fn nobody_sees_a_part_of_a_transaction() {
    accounts_add_up(&Setup::subject(2).start());
}

/// Client libraries send MULTI, the commands and EXEC in one piece.
#[test]
fn a_refused_transaction_runs_none_of_its_commands() {
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        let mut client = server.client();
        client.call(&["SET", "balance", "100"]).ok();
        let replies = client.pipeline(&[
            words("MULTI"),
            words("INCRBY balance 50"),
            words("NOSUCH x"),
            words("EXEC"),
            words("GET balance"),
        ]);
        assert!(matches!(&replies[3], Value::Error(text) if text.starts_with("EXECABORT ")), "{replies:?}");
        assert_eq!(replies[4].text(), "100", "EXEC has ended the transaction, which did nothing");
    }
}

#[test]
fn a_watched_key_that_expires_counts_as_changed_unless_it_had_expired_before() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    client.call(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]).ok();
    for (steps, commits) in [
        ("SET k 1 PX 1; wait; WATCH k", true),
        ("SET k 1 PX 1; wait; WATCH k; GET k", true),
        ("SET k 1 PX 1; wait; WATCH k; SET k 2", false),
        ("SET k 1 PX 1; wait; WATCH k; SWAPDB 0 1", true),
        ("SELECT 1; SET k 1 PX 1; SELECT 0; wait; WATCH k; SWAPDB 0 1", true),
        ("SELECT 1; SET k 1; SELECT 0; WATCH k; SWAPDB 0 1", false),
    ] {
        for step in ["FLUSHALL"].into_iter().chain(steps.split("; ")) {
            match step {
                "wait" => std::thread::sleep(Duration::from_millis(20)),
                _ => assert!(!client.call(&args(step)).is_error(), "{step}"),
            }
        }
        let reply = client.pipeline(&["MULTI", "PING", "EXEC"].map(args)).remove(2);
        assert_eq!(matches!(reply, Value::Array(_)), commits, "{steps}");
    }
    // The key has to be alive behind WATCH.
    let watch = ["UNWATCH", "SET k 1 PX 100", "WATCH k", "EXISTS k"].map(args);
    while client.pipeline(&watch)[3] != Value::Integer(1) {}
    std::thread::sleep(Duration::from_millis(120));
    assert!(!matches!(client.pipeline(&["MULTI", "PING", "EXEC"].map(args))[2], Value::Array(_)));
}
