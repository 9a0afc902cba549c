//! Tests the plain ports of a cluster with one shard: what their clients see, also in a hand-over and after a crash.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use ringslot_tests::certificates::Authority;
use ringslot_tests::client::{Address, Client};
use ringslot_tests::cluster::Cluster;
use ringslot_tests::failovers::balanced::Balancer;
use ringslot_tests::namespaces::in_own_network;
use ringslot_tests::nodes::{self, AGREE};
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup, free_port};
use ringslot_tests::{process, replicas, wait};

use crate::access::acl::{raw_reply, say};

fn three() -> Cluster {
    Cluster::one_address(&Setup::subject(2), 3)
}

#[track_caller]
fn await_count(server: &Server, field: &str, count: u64) {
    wait::until_ok(field, AGREE, || match replicas::count(&mut server.client(), "clients", field) {
        found if found == count => Ok(()),
        found => Err(found.to_string()),
    });
}

fn texts(reply: &Value) -> Vec<String> {
    reply.items().iter().map(Value::text).collect()
}

#[test]
fn each_node_looks_like_a_standalone_primary() {
    let shard = three();
    for node in 0..3 {
        let mut client = shard.plain_client(node);
        let info = say(&mut client, "INFO").text();
        for line in ["redis_mode:standalone", "role:master", "cluster_enabled:0"] {
            assert!(info.contains(line), "{line}: {info}");
        }
        assert!(raw_reply(&mut client, "HELLO").contains("standalone"));
        assert_eq!(
            raw_reply(&mut client, "CLUSTER SLOTS"),
            "-ERR This instance has cluster support disabled\r\n"
        );
        for line in ["SELECT 15", "FLUSHDB", "MSET a 1 b 2", "MULTI"] {
            say(&mut client, line).ok();
        }
        for line in ["INCR a", "RENAME b c"] {
            assert_eq!(say(&mut client, line).text(), "QUEUED");
        }
        assert_eq!(raw_reply(&mut client, "EXEC"), "*2\r\n:2\r\n+OK\r\n");
        let script = "#!lua\nreturn redis.call('incrby', 'a', redis.call('get', 'c'))";
        assert_eq!(client.call(&["EVAL", script, "0"]).integer(), 4);
        assert_eq!(say(&mut client, "WAIT 2 0").integer(), 2);
        for line in ["SHUTDOWN", "REPLICAOF NO ONE", "PSYNC ? -1", "RELAY 1 x"] {
            assert!(raw_reply(&mut client, line).contains("not allowed on the plain port"), "{line}");
        }
    }
    assert!(raw_reply(&mut shard.servers[0].client(), "MGET a b").starts_with("-CROSSSLOT"));
    assert!(nodes::moved_to(&say(&mut shard.servers[1].client(), "GET a")).is_some());
}

#[test]
fn the_cluster_port_refuses_what_would_fail_with_several_shards() {
    let shard = Cluster::one_address(&Setup::subject(2), 1);
    let (mut plain, mut on_trial) = (shard.plain_client(0), shard.servers[0].client());
    let mut exempt = shard.servers[0].client();
    say(&mut exempt, "CLIENT CAPA cross-slot").ok();
    for line in [
        "TS.CREATE load LABELS a b",
        "TS.CREATE load:avg",
        "TS.CREATERULE load load:avg AGGREGATION avg 10",
        "FT.CREATE index PREFIX 1 doc: SCHEMA title TEXT",
    ] {
        say(&mut plain, line).ok();
    }
    say(&mut plain, "TS.ADD load 1 1");
    for (lines, refusal) in [
        ("TS.INCRBY load 1 TIMESTAMP NEXT", "same hash tag"),
        ("EVAL return(redis.call('TS.INCRBY',KEYS[1],1,'TIMESTAMP',ARGV[1])) 1 load NEXT", "same hash tag"),
        ("EVAL return(redis.call('INCR','b')) 1 a", "the script's KEYS"),
        ("EVAL return(redis.call('INCR','b')) 0", "the script's KEYS"),
        ("EVAL return(redis.call('TS.QUERYINDEX','a=b')) 0", "a query in"),
        ("MULTI;FT.SEARCH index *;EXEC", "a query in"),
        ("WATCH a;MULTI;INCR b;EXEC", "CROSSSLOT"),
    ] {
        for (client, is_refused) in [(&mut on_trial, true), (&mut plain, false), (&mut exempt, false)] {
            let next = say(&mut shard.plain_client(0), "TS.GET load").items()[0].integer() + 10;
            let lines = lines.replace("NEXT", &next.to_string());
            let replies: String = lines.split(';').map(|line| raw_reply(client, line)).collect();
            let has_error = replies.lines().any(|line| line.starts_with('-'));
            assert_eq!(
                (has_error, replies.contains(refusal)),
                (is_refused, is_refused),
                "{lines}: {replies}"
            );
        }
    }
    assert_eq!(say(&mut on_trial, "EVAL return(redis.call('INCR','{a}:unnamed')) 1 a").integer(), 1);
}

#[test]
fn a_replica_that_gets_a_plain_port_before_its_primary_stays_ready() {
    let setup = Setup::subject(1).cluster().with("repl-diskless-sync-delay", "0");
    let (primary, replica) =
        (setup.clone().start(), setup.with("plain-port", &free_port().to_string()).start());
    nodes::own_all_slots(&primary);
    nodes::add_replica(&replica, &primary);
    replica.await_log("This node refuses the clients of its plain port");
    wait::until_ok("the replica is ready", AGREE, || {
        let info = say(&mut replica.client(), "INFO").text();
        info.contains("health:follows").then_some(()).ok_or(info)
    });
}

#[test]
fn a_second_shard_is_refused_with_the_reason() {
    let (shard, other) = (Cluster::one_address(&Setup::subject(1), 1), Setup::subject(1).cluster().start());
    let mut client = shard.servers[0].client();
    client.call(&["CLUSTER", "MEET", "127.0.0.1", &other.port().to_string()]).ok();
    let id = nodes::my_id(&mut other.client());
    wait::until_ok("the nodes have met", AGREE, || nodes::line_of(&shard.servers[0], &id));
    for line in ["CLUSTER MIGRATESLOTS SLOTSRANGE 0 9 NODE", "CLUSTER SETSLOT 0 MIGRATING"] {
        let reply = raw_reply(&mut client, &format!("{line} {id}"));
        assert!(reply.starts_with('-') && reply.contains("plain-port"), "{reply}");
    }
    let port = free_port();
    let halves =
        [port, 0].map(|port| Setup::subject(1).cluster().with("plain-port", &port.to_string()).start());
    nodes::join_halves(&halves[0], &halves[1]);
    let greeting = Client::to_port(port).read_to_close().expect("it is closed");
    assert_eq!(greeting, b"-ERR plain-port needs a cluster of one shard, and this one has several\r\n");
}

#[test]
fn a_client_by_tls_has_its_own_rights_and_address_and_keeps_them() {
    let authority = Authority::new("plain");
    let setup = Setup::subject(2).tls(&authority).with("tls-cluster", "yes").with("tls-replication", "yes");
    let shard = Cluster::one_address_by("tls-plain-port", &setup, 3);
    for server in &shard.servers {
        let node = "+psync +replconf +ping +cluster|failover +cluster|nodes +relay";
        for line in [
            "ACL SETUSER shop on >secret ~shop:* +@all",
            &format!("ACL SETUSER node on >hidden {node}"),
            "CONFIG SET masteruser node masterauth hidden",
        ] {
            say(&mut server.client(), line).ok();
        }
    }
    let credentials = authority.trusted_by(Some(&authority.issue("client")));
    let connect = |node: usize| {
        Client::connect(&Address::Tls(shard.plain_ports[node], credentials.clone())).expect("it listens")
    };
    let mut clients = [0, 2].map(connect);
    clients.iter_mut().for_each(|client| say(client, "AUTH shop secret").ok());
    for successor in [1, 2, 0] {
        for client in &mut clients {
            let own = client.tls().sock.local_addr().expect("it is connected");
            assert!(say(client, "CLIENT INFO").text().contains(&format!(" addr={own} ")));
            assert_eq!(say(client, "ACL WHOAMI").text(), "shop");
            assert!(raw_reply(client, "GET other").starts_with("-NOPERM"));
            client.call(&["SET", "shop:1", &"x".repeat(300_000)]).ok();
            assert_eq!(say(client, "GET shop:1").bytes().len(), 300_000);
        }
        shard.hand_over(successor);
    }
    let mut primary = shard.servers[0].client();
    assert!(raw_reply(&mut primary, "RELAY 1 x").starts_with("-NOPERM"));
    say(&mut primary, "ACL SETUSER default >closed").ok();
    assert!(raw_reply(&mut connect(1), "GET shop:1").starts_with("-NOAUTH"));
}

#[test]
fn connections_go_on_after_a_hand_over() {
    let shard = three();
    let mut primary = 0;
    // The clients are at the primary, at its successor, and at the third node.
    for (round, place) in [0, 1, 2].into_iter().enumerate() {
        let client = |lines: &[&str]| {
            let mut client = shard.plain_client((primary + place) % 3);
            lines.iter().for_each(|line| assert!(!say(&mut client, line).is_error(), "{line}"));
            client
        };
        let mut main = client(&["FLUSHALL", "HELLO 3", "SELECT 3", "CLIENT SETNAME main", "XADD s 1 a 1"]);
        let source = format!("return {round}");
        let script = main.call(&["SCRIPT", "LOAD", &source]).text();
        let mut subscriber = client(&["SUBSCRIBE news", "PSUBSCRIBE n*"]);
        let mut queued = client(&["MULTI", "INCR a", "INCR b"]);
        let mut watcher = client(&["WATCH w", "MULTI", "INCR w"]);
        let mut cache = client(&["HELLO 3", "CLIENT TRACKING ON", "GET c"]);
        let mut monitor = client(&["MONITOR"]);
        let (mut worker, mut reader, mut halfway) =
            (client(&["SELECT 3"]), client(&["SELECT 3"]), client(&["PING"]));
        worker.send_raw(b"BLPOP jobs other 0\r\nECHO behind\r\n").expect("sent");
        reader.send_raw(b"XREAD BLOCK 600000 STREAMS s $\r\n").expect("sent");
        halfway.send_raw(b"*2\r\n$4\r\nECHO\r\n$4\r\nha").expect("sent");
        await_count(&shard.servers[primary], "blocked_clients", 2);

        primary = (primary + 1) % 3;
        shard.hand_over(primary);

        assert_eq!(say(&mut main, "CLIENT GETNAME").text(), "main");
        assert_eq!(raw_reply(&mut main, "GET nothing"), "_\r\n");
        assert_eq!(main.call(&["EVALSHA", &script, "0"]).integer(), round as i64);
        for line in ["XADD s 2 a 2", "RPUSH other job", "PUBLISH news hello"] {
            assert!(!say(&mut main, line).is_error(), "{line}");
        }
        let read = |client: &mut Client| client.try_read().expect("it is open");
        assert_eq!(texts(&read(&mut subscriber)), ["message", "news", "hello"]);
        assert_eq!(texts(&read(&mut subscriber)), ["pmessage", "n*", "news", "hello"]);
        assert_eq!(texts(&read(&mut worker)), ["other", "job"]);
        assert_eq!(read(&mut worker).text(), "behind");
        assert_eq!(read(&mut reader).items()[0].items()[1].items()[0].items()[0].text(), "2-0");
        assert_eq!(raw_reply(&mut queued, "EXEC"), "*2\r\n:1\r\n:1\r\n");
        assert_eq!(raw_reply(&mut watcher, "EXEC"), "*-1\r\n");
        assert_eq!(cache.read_bytes().expect("a push"), b">2\r\n$10\r\ninvalidate\r\n_\r\n");
        halfway.send_raw(b"lf\r\n").expect("sent");
        assert_eq!(read(&mut halfway).text(), "half");
        monitor.read_to_close().expect("a monitor is closed");
        assert_eq!(say(&mut main, "WAIT 2 0").integer(), 2);
    }
}

#[test]
fn hand_overs_under_load_repeat_no_command_and_lose_no_message() {
    for sync_commit in ["no", "yes"] {
        let shard = Cluster::one_address(
            &Setup::subject(2).with("sync-commit", sync_commit).with("appendonly", "yes"),
            3,
        );
        let is_over = AtomicBool::new(false);
        let work = |node: usize| {
            let (mut client, mut subscriber) = (shard.plain_client(node), shard.plain_client((node + 1) % 3));
            let (name, mut count) = (node.to_string(), 0);
            subscriber.call(&["SUBSCRIBE", &name]);
            while !is_over.load(Relaxed) {
                let pair = |step: i64| {
                    [
                        vec!["INCR".into(), name.clone()],
                        vec!["PUBLISH".into(), name.clone(), (count + step).to_string()],
                    ]
                };
                let replies = client.pipeline::<String>(&(1..=20).flat_map(pair).collect::<Vec<_>>());
                for replies in replies.chunks(2) {
                    count += 1;
                    assert_eq!(replies[0].integer(), count);
                    assert_eq!(texts(&subscriber.try_read().expect("a message"))[2], count.to_string());
                }
            }
        };
        std::thread::scope(|scope| {
            (0..3).for_each(|node| drop(scope.spawn(move || work(node))));
            scope.spawn(|| {
                let mut worker = shard.plain_client(2);
                while !is_over.load(Relaxed) {
                    assert_eq!(raw_reply(&mut worker, "BLPOP jobs 0.002"), "*-1\r\n");
                }
            });
            let rounds = scope.spawn(|| {
                for round in 1..=6 {
                    if sync_commit == "yes" {
                        nodes::await_in_sync_set(&shard.servers[round % 3], 3);
                    }
                    shard.hand_over(round % 3);
                }
            });
            let outcome = rounds.join();
            is_over.store(true, Relaxed);
            outcome.expect("the hand-overs work");
        });
    }
}

#[test]
fn subscribers_outlast_a_hundred_hand_overs() {
    let shard = Cluster::one_address(&Setup::subject(4), 3);
    let mut subscribers: Vec<Client> = (0..12).map(|number| shard.plain_client(number % 3)).collect();
    subscribers.iter_mut().for_each(|subscriber| drop(say(subscriber, "SUBSCRIBE news")));
    let mut publisher = shard.plain_client(0);
    for round in 1..=100 {
        shard.hand_over(round % 3);
        assert_eq!(publisher.call(&["PUBLISH", "news", &round.to_string()]).integer(), 12);
        for subscriber in &mut subscribers {
            assert_eq!(texts(&subscriber.try_read().expect("a message"))[2], round.to_string());
        }
    }
}

#[test]
fn a_wait_goes_on_at_the_successor() {
    let shard = three();
    let mut client = shard.plain_client(2);
    say(&mut client, "SET key 1").ok();
    client.send(&["WAIT", "3", "3000"]).expect("sent");
    await_count(&shard.servers[0], "blocked_clients", 1);
    shard.hand_over(1);
    assert!(!client.try_read().expect("a reply").is_error());
}

#[test]
fn a_client_that_writes_all_before_it_reads_outlasts_a_hand_over() {
    let shard = three();
    let command = encode(&["ECHO", &"x".repeat(1_000)]);
    for round in 1..=3 {
        let mut clients = [0, 1, 2].map(|node| shard.plain_client(node));
        clients.iter_mut().for_each(|client| client.send_raw(&command.repeat(6_000)).expect("sent"));
        shard.hand_over(round % 3);
        std::thread::scope(|scope| {
            for client in &mut clients {
                scope.spawn(|| {
                    client.send_raw(&command.repeat(9_000)).expect("sent");
                    (0..15_000)
                        .for_each(|_| assert_eq!(client.try_read().expect("a reply").bytes().len(), 1_000));
                });
            }
        });
    }
}

#[test]
fn a_scan_misses_no_key_across_a_hand_over() {
    let shard = three();
    let mut client = shard.plain_client(2);
    client.pipeline(&(0..500).map(|key| vec!["SET".into(), key.to_string(), "v".into()]).collect::<Vec<_>>());
    let (mut cursor, mut found) = ("0".to_owned(), BTreeSet::new());
    for step in 0.. {
        let reply = client.call(&["SCAN", &cursor, "COUNT", "50"]);
        cursor = reply.items()[0].text();
        found.extend(texts(&reply.items()[1]));
        match step {
            _ if cursor == "0" => break,
            2 => shard.hand_over(1),
            _ => {}
        }
    }
    assert_eq!(found.len(), 500);
}

#[test]
fn a_crash_closes_the_relayed_clients_and_is_noticed_before_the_node_timeout() {
    let mut shard = Cluster::one_address(&Setup::subject(2).with("cluster-node-timeout", "3600000"), 3);
    let mut worker = shard.plain_client(1);
    say(&mut worker, "SET key 1").ok();
    assert_eq!(say(&mut worker, "WAIT 2 0").integer(), 2);
    worker.send(&["BLPOP", "jobs", "0"]).expect("sent");
    await_count(&shard.servers[0], "blocked_clients", 1);
    let _stopped = shard.servers.remove(0).crash();
    assert_eq!(worker.read_to_close().expect("it is closed"), b"");
    // New clients wait for the election.
    for node in 1..3 {
        assert_eq!(say(&mut shard.plain_client(node), "INCR key").integer(), 1 + node as i64);
    }
}

#[test]
fn a_forced_failover_closes_all_clients() {
    let shard = three();
    let mut clients = [0, 1, 2].map(|node| shard.plain_client(node));
    clients.iter_mut().for_each(|client| say(client, "SET key 1").ok());
    say(&mut shard.servers[1].client(), "CLUSTER FAILOVER FORCE").ok();
    clients.iter_mut().for_each(|client| assert_eq!(client.read_to_close().expect("it is closed"), b""));
}

#[test]
fn the_clients_of_other_nodes_outlast_a_primary_that_stops() {
    let mut shard = three();
    let mut clients = [1, 2].map(|node| shard.plain_client(node));
    clients.iter_mut().for_each(|client| say(client, "SELECT 5").ok());
    say(&mut clients[0], "SET key 0").ok();
    assert!(shard.servers.remove(0).stop().status.success());
    assert_eq!(clients.each_mut().map(|client| say(client, "INCR key").integer()), [1, 2]);
}

#[test]
fn a_worker_that_has_gone_takes_no_job_and_a_half_closed_client_gets_its_replies() {
    let shard = Cluster::one_address(&Setup::subject(2), 2);
    let mut worker = shard.plain_client(1);
    worker.send(&["BLPOP", "jobs", "0"]).expect("sent");
    await_count(&shard.servers[0], "blocked_clients", 1);
    await_count(&shard.servers[1], "relayed_clients", 1);
    drop(worker);
    await_count(&shard.servers[0], "blocked_clients", 0);
    await_count(&shard.servers[1], "relayed_clients", 0);
    let mut socket = std::net::TcpStream::connect(("127.0.0.1", shard.plain_ports[1])).expect("it listens");
    std::io::Write::write_all(&mut socket, b"RPUSH jobs 1\r\nLLEN jobs\r\n").expect("sent");
    socket.shutdown(std::net::Shutdown::Write).expect("it is open");
    assert_eq!(std::io::read_to_string(socket).expect("replies"), ":1\r\n:1\r\n");
}

#[test]
fn a_primary_and_a_relay_that_lose_each_other_end_their_links() {
    let shard = Cluster::one_address(&Setup::subject(2), 2);
    let lose = |frozen: usize, check: &dyn Fn(Client)| {
        let (mut worker, mut operator) = (shard.plain_client(1), shard.servers[1 - frozen].client());
        worker.send(&["BRPOP", "jobs", "0"]).expect("sent");
        await_count(&shard.servers[0], "blocked_clients", 1);
        process::freeze(shard.servers[frozen].pid());
        say(&mut operator, "CONFIG SET cluster-node-timeout 500").ok();
        check(worker);
        say(&mut operator, "CONFIG SET cluster-node-timeout 15000").ok();
        process::thaw(shard.servers[frozen].pid());
    };
    lose(1, &|_worker| await_count(&shard.servers[0], "blocked_clients", 0));
    lose(0, &|mut worker| assert_eq!(worker.read_to_close().expect("it is closed"), b""));
}

#[test]
#[ignore = "needs namespaces and iptables: make test-all"]
fn links_that_are_cut_end_on_both_sides_although_the_bus_works() {
    in_own_network(|| {
        let shard = Cluster::one_address(&Setup::subject(2), 2);
        let set_timeout = |ms: &str| {
            shard
                .servers
                .iter()
                .for_each(|it| it.client().call(&["CONFIG", "SET", "cluster-node-timeout", ms]).ok())
        };
        // A new link of the bus makes the primary send an empty frame. If that comes behind the cut, TCP gives up after seconds.
        std::fs::write("/proc/sys/net/ipv4/tcp_retries2", "4").expect("the network is ours");
        // A link keeps the timeout with which it began.
        set_timeout("1999");
        let (mut worker, mut producer) = (shard.plain_client(1), shard.plain_client(0));
        worker.send(&["BRPOP", "jobs", "0"]).expect("sent");
        await_count(&shard.servers[0], "blocked_clients", 1);
        set_timeout("3600000");
        // TCP sends no keepalive while bytes are unacknowledged. The fifth column has the queues of a socket.
        wait::until_ok("all bytes are acknowledged", AGREE, || {
            let table = std::fs::read_to_string("/proc/net/tcp").expect("the kernel has it");
            let mut queues = table.lines().skip(1).filter_map(|line| line.split_whitespace().nth(4));
            queues.all(|queue| queue.starts_with("00000000:")).then_some(()).ok_or_else(|| table.clone())
        });
        for side in ["--sport", "--dport"] {
            let rule = format!("-A INPUT -p tcp {side} {} -j DROP", shard.servers[0].port());
            let status = std::process::Command::new("/usr/sbin/iptables").args(rule.split(' ')).status();
            assert!(status.expect("iptables is installed").success());
        }
        assert_eq!(worker.read_to_close().expect("it is closed"), b"");
        wait::until_ok("the primary ends the link", AGREE, || {
            match replicas::count(&mut producer, "clients", "blocked_clients") {
                0 => Ok(()),
                count => Err(count.to_string()),
            }
        });
    });
}

#[test]
fn clients_of_plain_ports_leave_room_for_a_replica() {
    for node in [0, 1] {
        let mut shard = Cluster::one_address(&Setup::subject(2).with("maxclients", "64"), 3);
        let (stopped, mut pool) = (shard.servers.remove(2).crash(), Vec::new());
        let mut operator = shard.servers[0].client();
        for _ in 0..80 {
            let mut client = shard.plain_client(node);
            pool.extend(client.try_call(&["PING"]).is_ok_and(|reply| !reply.is_error()).then_some(client));
        }
        assert!((48..56).contains(&pool.len()), "{}", pool.len());
        assert!(replicas::count(&mut operator, "stats", "rejected_connections") > 0);
        let _replica = stopped.start_again();
        say(&mut operator, "SET key 1").ok();
        assert_eq!(say(&mut operator, "WAIT 2 0").integer(), 2);
    }
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn short_connections_use_up_no_ports() {
    in_own_network(|| {
        // By default, Linux uses ports in TIME_WAIT again on loopback.
        std::fs::write("/proc/sys/net/ipv4/tcp_tw_reuse", "0").expect("the network is ours");
        let shard = Cluster::one_address(&Setup::subject(2), 2);
        let primary = format!("0100007F:{:04X}", shard.servers[0].port());
        let ports = || {
            let table = std::fs::read_to_string("/proc/net/tcp").expect("the kernel has it");
            table.lines().filter(|line| line.split_whitespace().nth(2) == Some(&primary)).count()
        };
        let before = ports();
        for count in 1..=600 {
            let mut client = shard.plain_client(1);
            assert_eq!(say(&mut client, "INCR visits").integer(), count);
            // Some clients do not read their last reply.
            client.send_raw(["", "PING\r\n", "QUIT\r\n"][count as usize % 3].as_bytes()).expect("sent");
        }
        assert!(ports() < before + 60, "{before} {}", ports());
    });
}

/// Returns a client that the load balancer has sent to this node.
fn balanced_to(shard: &Cluster, node: usize) -> Client {
    wait::until_ok("a client comes to the node", AGREE, || {
        let mut client = Client::connect(&Address::Port(6379)).map_err(|error| error.to_string())?;
        let info = client.try_call(&["CLIENT", "INFO"]).map_err(|error| error.to_string())?.text();
        info.contains(&format!("laddr=127.0.0.1:{} ", shard.plain_ports[node])).then_some(client).ok_or(info)
    })
}

#[test]
#[ignore = "needs namespaces and HAProxy: make test-all"]
fn a_reload_of_haproxy_leaves_no_client_without_health_checks() {
    in_own_network(|| {
        let shard = three();
        let mut balancer = Balancer::start(|node| format!("127.0.0.1:{}", shard.plain_ports[node]));
        let [mut worker, mut subscriber] = [1, 2].map(|node| balanced_to(&shard, node));
        worker.send(&["BRPOP", "jobs", "0"]).expect("sent");
        say(&mut subscriber, "SUBSCRIBE news");
        await_count(&shard.servers[0], "blocked_clients", 1);
        balancer.reload();
        process::freeze(shard.servers[2].pid());
        for client in [&mut worker, &mut subscriber] {
            assert_eq!(client.read_to_close().expect("it is closed"), b"");
        }
        // The closed worker takes no job.
        await_count(&shard.servers[0], "blocked_clients", 0);
        let mut client = balanced_to(&shard, 1);
        assert_eq!(["LPUSH jobs a", "LLEN jobs"].map(|line| say(&mut client, line).integer()), [1, 1]);
    });
}

#[test]
#[ignore = "needs namespaces and HAProxy: make test-all"]
fn haproxy_closes_the_clients_of_a_frozen_node_and_none_of_a_full_one() {
    in_own_network(|| {
        let shard = three();
        let _balancer = Balancer::start(|node| format!("127.0.0.1:{}", shard.plain_ports[node]));
        let [mut first, mut second, mut third] = [0, 1, 2].map(|node| balanced_to(&shard, node));
        say(&mut first, "CONFIG SET maxclients 1").ok();
        process::freeze(shard.servers[2].pid());
        assert_eq!(third.read_to_close().expect("it is closed"), b"");
        assert_eq!([&mut first, &mut second].map(|client| say(client, "INCR key").integer()), [1, 2]);
    });
}

/// Starts a primary and a relay that does not replicate, so that its memory is that of relaying.
fn primary_and_witness() -> (Cluster, Server, u16) {
    let setup = Setup::subject(2).with("cluster-node-timeout", "60000");
    let (shard, port) = (Cluster::one_address(&setup, 1), free_port());
    let relay = setup.cluster().with("cluster-witness", "yes").with("plain-port", &port.to_string()).start();
    relay.client().call(&["CLUSTER", "MEET", "127.0.0.1", &shard.servers[0].port().to_string()]).ok();
    assert_eq!(say(&mut Client::to_port(port), "PING").text(), "PONG");
    (shard, relay, port)
}

#[test]
fn the_largest_value_and_a_client_that_does_not_read_take_little_memory_of_a_relay() {
    let (shard, relay, port) = primary_and_witness();
    let before = process::peak_resident_bytes(relay.pid());
    let mut client = Client::to_port(port).with_deadline(Duration::from_secs(120));
    client.send_raw(format!("*3\r\n$3\r\nSET\r\n$3\r\nbig\r\n${}\r\n", 512 << 20).as_bytes()).expect("sent");
    let piece = vec![b'x'; 1 << 20];
    (0..512).for_each(|_| client.send_raw(&piece).expect("sent"));
    client.send_raw(b"\r\n").expect("sent");
    client.try_read().expect("a reply").ok();
    let mut deaf = Client::to_port(port);
    deaf.send_raw(&encode(&["GETRANGE", "big", "0", "999999"]).repeat(200)).expect("sent");
    client.send(&["GET", "big"]).expect("sent");
    assert!(client.read_bytes().expect("a reply").len() > 512 << 20);
    (0..200).for_each(|_| assert_eq!(deaf.try_read().expect("a reply").bytes().len(), 1_000_000));
    let grown = process::peak_resident_bytes(relay.pid()) - before;
    println!("the relay has grown by {} KiB", grown >> 10);
    // One turn can bring all 2 MB of a core's receive buffers, and the allocator keeps the freed copies for a second.
    assert!(grown < 64 << 20, "{grown}");
    drop(shard);
}

#[test]
#[ignore = "needs thousands of open files: make test-all"]
fn five_thousand_clients_take_little_memory_of_a_relay() {
    let _turn = process::raise_open_files(12_000).expect("the limit can be raised");
    let (shard, relay, port) = primary_and_witness();
    let before = process::peak_resident_bytes(relay.pid());
    let mut clients: Vec<Client> = (0..5_000).map(|_| Client::to_port(port)).collect();
    clients.iter_mut().for_each(|client| client.send(&["INCR", "count"]).expect("sent"));
    let counts: BTreeSet<i64> =
        clients.iter_mut().map(|client| client.try_read().expect("a reply").integer()).collect();
    assert_eq!(counts.len(), 5_000);
    let grown = process::peak_resident_bytes(relay.pid()) - before;
    println!("the relay has grown by {} KiB", grown >> 10);
    assert!(grown < 5_000 * (16 << 10), "{grown}");
    drop(clients);
    await_count(&shard.servers[0], "connected_clients", 1);
}
