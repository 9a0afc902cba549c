//! Tests that the elements of a pop go back if its reply has never left the primary, and only then.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::AGREE;
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::replicas::count;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{preload, wait};

use super::sync_commit::{NEVER, await_info, await_members, served, setup, shard};

/// The first data, the pops of a client that leaves, what another client writes meanwhile, a read, and its reply in the end.
/// `#` stands for a hash tag.
const CASES: &[[&str; 5]] = &[
    ["RPUSH # a b c", "LPOP #", "", "LRANGE # 0 -1", "a b c"],
    ["RPUSH # a b 3", "RPOP # 2", "RPUSH # d", "LRANGE # 0 -1", "a d b 3"],
    ["RPUSH # a b c", "LPOP # 9", "", "LRANGE # 0 -1", "a b c"],
    ["RPUSH # a b c d e", "LPOP #; RPOP #; LPOP # 2; RPOP # 0", "", "LRANGE # 0 -1", "a b c d e"],
    ["RPUSH # a b", "BRPOP #x # 0; BLPOP # 0; BLPOP # 0", "", "LRANGE # 0 -1", "a b"],
    ["RPUSH # a b c", "LMPOP 2 #x # LEFT COUNT 2; BLMPOP 0 1 # RIGHT", "", "LRANGE # 0 -1", "a b c"],
    [
        "ZADD # -inf a 0.1 b 3 c",
        "ZPOPMIN # 2; BZPOPMAX # 0",
        "",
        "ZRANGE # 0 -1 WITHSCORES",
        "a -inf b 0.1 c 3",
    ],
    ["ZADD # 1 a 2 b 3 c", "ZMPOP 1 # MAX COUNT 2", "ZADD # 0 c", "ZRANGE # 0 -1 WITHSCORES", "c 0 a 1 b 2"],
    ["SADD # 1 2 3 4 5", "SPOP #; SPOP # 2; SPOP # 9", "", "SORT #", "1 2 3 4 5"],
    ["RPUSH # a; EXPIREAT # 9000000000", "LPOP #", "", "EXPIRETIME #", "9000000000"],
    ["SADD # a; EXPIREAT # 9000000000", "SPOP #", "SADD # b", "EXPIRETIME #", "-1"],
    ["RPUSH # a", "LPOP #", "SET # text", "GET #", "text"],
    ["RPUSH # a b c", "MULTI; LPOP #; LLEN #; LPOP #; EXEC", "", "LRANGE # 0 -1", "a b c"],
    ["RPUSH # a b c", "LPOP #; MULTI; LPOP #; INCR #n; EXEC", "", "LRANGE # 0 -1", "a c"],
    ["RPUSH # a b", "EVAL return(redis.call('LPOP',KEYS[1])) 1 #", "", "LRANGE # 0 -1", "b"],
    ["RPUSH # a b c", "CLIENT REPLY SKIP; LPOP #; LPOP #", "", "LRANGE # 0 -1", "b c"],
    ["RPUSH # a b", "LMOVE # #x LEFT LEFT", "", "LRANGE # 0 -1", "b"],
    ["SET # a", "GETDEL #", "", "EXISTS #", "0"],
];

fn commands(lines: &str) -> Vec<Vec<&str>> {
    lines.split("; ").filter(|line| !line.is_empty()).map(|line| line.split(' ').collect()).collect()
}

fn shown(reply: &Value) -> String {
    match reply {
        Value::Integer(number) => number.to_string(),
        Value::Array(items) => items.iter().map(shown).collect::<Vec<_>>().join(" "),
        other => other.text(),
    }
}

/// Sends commands in one piece, and returns when they have changed something.
#[track_caller]
fn send(primary: &Server, mut client: Client, lines: &str) -> Client {
    let changes = || count(&mut primary.client(), "persistence", "rdb_changes_since_last_save");
    let before = changes();
    client.send_raw(format!("{}\r\n", lines.replace("; ", "\r\n")).as_bytes()).expect("it is sent");
    wait::until(AGREE, || (changes() > before).then_some(())).expect("the commands run");
    client
}

/// Returns a client whose replies to these commands are held, and its id.
#[track_caller]
fn held(primary: &Server, mut client: Client, lines: &str) -> (Client, String) {
    let id = client.call(&["CLIENT", "ID"]).integer().to_string();
    // An inline command has no quotes within a word.
    let lines = lines.replace("return(", "\"return(").replace("]))", "]))\"");
    let client = send(primary, client, &lines);
    // Each INFO gives all cores a turn. And a client that closes right behind its commands may still read.
    (0..4).for_each(|_| await_info(primary, &[]));
    std::thread::sleep(Duration::from_millis(25));
    (client, id)
}

#[track_caller]
fn kill(primary: &Server, id: &str) {
    assert_eq!(primary.client().call(&["CLIENT", "KILL", "ID", id]).integer(), 1);
}

/// Closes such a client, and waits until the primary has let it go.
#[track_caller]
fn leave(primary: &Server, (client, id): (Client, String)) {
    drop(client);
    let is_gone = || primary.client().call(&["CLIENT", "LIST", "ID", &id]).text().is_empty().then_some(());
    wait::until(AGREE, is_gone).expect("the client is closed");
}

#[track_caller]
fn await_reply(server: &Server, line: &str, expected: &str) {
    wait::until_ok(line, AGREE, || match shown(&served(server, &commands(line)[0])) {
        reply if reply == expected => Ok(()),
        reply => Err(format!("{reply:?}, not {expected:?}")),
    });
}

#[test]
fn the_pops_of_a_client_that_leaves_go_back_on_all_copies() {
    let (primary, replica) = shard(setup(NEVER));
    let tagged =
        |(number, case): (usize, &[&str; 5])| case.map(|it| it.replace('#', &format!("{{{number}}}")));
    let mut cases: Vec<[String; 5]> = CASES.iter().enumerate().map(tagged).collect();
    served(&primary, &["DBSIZE"]);
    cases.iter().for_each(|[data, ..]| drop(primary.client().pipeline(&commands(data))));
    // A pipeline that is divided between the cores, and clients that leave in another order than they have popped.
    let lists = ["a", "b", "c", "d"];
    lists.iter().for_each(|list| drop(served(&primary, &["RPUSH", list, "1", "2"])));
    primary.client().pipeline(&commands("RPUSH q 1 2 3 4 5 6; EXPIREAT q 9000000000"));
    freeze(replica.pid());
    let mut writers = Vec::new();
    for [_, pops, meanwhile, ..] in &cases {
        let (_worker, id) = held(&primary, primary.client(), pops);
        writers.extend((!meanwhile.is_empty()).then(|| send(&primary, primary.client(), meanwhile)));
        kill(&primary, &id);
    }
    leave(&primary, held(&primary, primary.client(), "LPOP a; LPOP b; LPOP c; LPOP d; LPOP a; LPOP b"));
    let [first, second, third] = [(); 3].map(|()| held(&primary, primary.client(), "RPOP q 2"));
    [first, third, second].into_iter().for_each(|worker| leave(&primary, worker));
    // An element that goes back again passes those that were back before its second pop.
    leave(&primary, held(&primary, primary.client(), "RPOP q"));
    thaw(replica.pid());

    let reads = lists.map(|list| (format!("LRANGE {list} 0 -1"), "1 2"));
    let of_workers = [("LRANGE q 0 -1".to_owned(), "1 2 3 4 5 6"), ("EXPIRETIME q".to_owned(), "9000000000")];
    for (read, reply) in reads.into_iter().chain(of_workers) {
        cases.insert(0, [String::new(), String::new(), String::new(), read, reply.to_owned()]);
    }
    cases.iter().for_each(|[.., read, reply]| await_reply(&primary, read, reply));
    replica.client().call(&["CLUSTER", "FAILOVER"]).ok();
    cases.iter().for_each(|[.., read, reply]| await_reply(&replica, read, reply));
}

#[test]
fn an_element_that_goes_back_serves_the_next_worker_unless_its_database_was_flushed() {
    let (primary, replica) = shard(setup(NEVER));
    served(&primary, &["RPUSH", "old", "flushed"]);
    freeze(replica.pid());
    let early = held(&primary, primary.client(), "LPOP old");
    let _flusher = send(&primary, primary.client(), "SET k v; FLUSHALL");
    await_info(&primary, &["cmdstat_flushall:calls=1,"]);
    leave(&primary, early);
    let [mut killed, mut next] = [1, 2].map(|blocked| {
        let mut worker = primary.client();
        worker
            .send_raw(format!("CLIENT SETNAME w{blocked}\r\nBRPOP jobs 0\r\n").as_bytes())
            .expect("it is sent");
        await_info(&primary, &[&format!("blocked_clients:{blocked}")]);
        worker.try_read().expect("a reply").ok();
        worker
    });
    let _producer = send(&primary, primary.client(), "LPUSH jobs job");
    await_info(&primary, &["blocked_clients:1"]);
    assert_eq!(primary.client().call(&["CLIENT", "KILL", "NAME", "w1"]).integer(), 1);
    await_info(&primary, &["blocked_clients:0"]);
    thaw(replica.pid());
    assert_eq!(killed.read_to_close(), Ok(Vec::new()));
    assert_eq!(shown(&next.try_read().expect("a reply")), "jobs job");
    // This reply has left, so the job stays with its worker.
    assert_eq!(primary.client().call(&["CLIENT", "KILL", "NAME", "w2"]).integer(), 1);
    await_reply(&primary, "DBSIZE", "0");
}

#[test]
fn a_primary_that_gives_up_a_reply_takes_its_elements_back() {
    let (primary, replica) = shard(setup("1000").with("min-sync-replicas", "1"));
    served(&primary, &["RPUSH", "jobs", "a", "b"]);
    let mut worker = primary.client();
    freeze(replica.pid());
    worker = send(&primary, worker, "LPOP jobs");
    assert_eq!(worker.read_to_close(), Ok(Vec::new()));
    thaw(replica.pid());
    await_reply(&primary, "LRANGE jobs 0 -1", "a b");
}

#[test]
fn a_relay_that_crashes_leaves_the_set_and_takes_no_job_along() {
    let mut shard = Cluster::one_address(&setup(NEVER).with("min-sync-replicas", "1"), 3);
    await_members(&shard.servers[0], 3);
    served(&shard.servers[0], &["RPUSH", "jobs", "a", "b"]);
    let worker = shard.plain_client(2);
    freeze(shard.servers[1].pid());
    let worker = held(&shard.servers[0], worker, "BRPOP jobs 0");
    let _relay = shard.servers.remove(2).crash();
    leave(&shard.servers[0], worker);
    thaw(shard.servers[1].pid());
    await_reply(&shard.servers[0], "LRANGE jobs 0 -1", "a b");
    await_members(&shard.servers[0], 2);
}

#[test]
fn with_only_an_aof_an_unsent_pop_goes_back_and_a_client_that_still_reads_gets_its_own() {
    let dir = TempDir::new("pops");
    let setup = Setup::subject(2).env("LD_PRELOAD", &preload::compile(preload::SICK_DISK, dir.path()));
    let server = setup.with("appendonly", "yes").with("appendfsync", "always").start();
    served(&server, &["RPUSH", "jobs", "a", "b"]);
    let frozen = server.dir().join("frozen");
    std::fs::write(&frozen, "").expect("the directory is ours");
    leave(&server, held(&server, server.client(), "LPOP jobs"));
    // The reply to this pop waits behind another one.
    let (worker, id) = held(&server, server.client(), "SET done 1");
    let worker = send(&server, worker, "LPOP jobs");
    std::thread::sleep(Duration::from_millis(50));
    leave(&server, (worker, id));
    std::fs::remove_file(frozen).expect("it was written");
    await_reply(&server, "LRANGE jobs 0 -1", "a b");

    // On a busy machine, such a client can seem to have gone. Then its element is back.
    let ask = || {
        let (mut stream, mut reply) = (TcpStream::connect(("127.0.0.1", server.port())).ok()?, String::new());
        stream.write_all(b"BLPOP jobs 0\r\n").and_then(|()| stream.shutdown(Shutdown::Write)).ok()?;
        stream.read_to_string(&mut reply).ok().filter(|&bytes| bytes > 0).map(|_| reply)
    };
    assert_eq!(wait::until(AGREE, ask).as_deref(), Some("*2\r\n$4\r\njobs\r\n$1\r\na\r\n"));
    await_reply(&server.crash().start_again(), "LRANGE jobs 0 -1", "b");
}
