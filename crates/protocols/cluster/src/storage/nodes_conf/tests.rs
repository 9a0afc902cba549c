use super::*;
use crate::{Cluster, Output};

const NOW: u64 = 1_795_453_490_000;

/// A nodes.conf as Redis 7.2 wrote it.
const OF_REDIS_72: &str = "\
58b084472198cd896a8bf6a590ae277df611b7bd 127.0.0.1:17202@27202,host.example,tls-port=0,nodename=nodeA,shard-id=c76e175d6cd6d818b28a163daede1d59b13b9170 master - 0 1795453488362 2 connected 5461-10922
390f83e4e001f561dbf7158f7375ca4245232c26 127.0.0.1:17201@27201,,tls-port=0,shard-id=cbcb4a363a3d52f746b38400f3fddcd58c6afce7 myself,master - 0 1795453486000 1 connected 0-5460
vars currentEpoch 6 lastVoteEpoch 0
";

fn settings() -> Settings {
    Settings { client_port: 17201, ..Settings::default() }
}

fn load(text: &str) -> Result<Cluster, LoadError> {
    Cluster::load(text.as_bytes(), settings(), 1, NOW)
}

fn problem(text: &str) -> LoadProblem {
    load(text).map(|_| ()).unwrap_err().problem
}

fn written(cluster: &Cluster) -> String {
    String::from_utf8(cluster.nodes_conf()).unwrap()
}

#[test]
fn the_file_of_redis_is_written_back_as_redis_would_after_loading_it() {
    let mut cluster = load(OF_REDIS_72).unwrap();
    assert_eq!(cluster.my_id().as_str(), "390f83e4e001f561dbf7158f7375ca4245232c26");
    assert_eq!(cluster.my_shard_id().as_str(), "cbcb4a363a3d52f746b38400f3fddcd58c6afce7");
    assert_eq!(cluster.current_epoch(), 6);
    // Loading sets the times to the present, and the link to the other node is not up yet.
    let expected = OF_REDIS_72
        .replace("1795453488362 2 connected", &format!("{NOW} 2 disconnected"))
        .replace("1795453486000", &NOW.to_string());
    assert_eq!(written(&cluster), expected);
    let saves = std::iter::from_fn(|| cluster.poll_output()).filter(|out| matches!(out, Output::Save { .. }));
    assert_eq!(saves.count(), 0, "loading changes nothing");
}

#[test]
fn a_file_written_is_read_back_the_same() {
    let text = "\
1111111111111111111111111111111111111111 127.0.0.1:7000@17000,,tls-port=7443,shard-id=1111111111111111111111111111111111111111 myself,master,nofailover - 0 0 9 connected 0-1 5 7-16380 [5->-2222222222222222222222222222222222222222] [16383-<-2222222222222222222222222222222222222222]
2222222222222222222222222222222222222222 ::1:7001@17001,b,tls-port=0,nodename=n,shard-id=2222222222222222222222222222222222222222,client-ipv4=192.0.2.1,client-ipv6=2001:db8::1 master,fail - 0 0 8 disconnected 16383
3333333333333333333333333333333333333333 10.0.0.3:7002@17002,,tls-port=0,shard-id=2222222222222222222222222222222222222222 slave,fail? 2222222222222222222222222222222222222222 0 0 8 disconnected
4444444444444444444444444444444444444444 :0@0,,tls-port=0,shard-id=4444444444444444444444444444444444444444 master,noaddr - 0 0 0 disconnected
vars currentEpoch 12 lastVoteEpoch 11 electedEpoch 9 notClaimed 10-12,16383 movedAway 16383
";
    let settings = Settings { client_port: 7000, tls_port: 7443, no_failover: true, ..Settings::default() };
    let cluster = Cluster::load(text.as_bytes(), settings, 1, NOW).unwrap();
    assert_eq!(written(&cluster), text);
    assert_eq!(cluster.last_vote_epoch, 11);
}

#[test]
fn slots_that_were_offered_before_a_restart_are_in_doubt() {
    const STORED: &str =
        " atomicSlots1 5-7,9,6000 offered1 58b084472198cd896a8bf6a590ae277df611b7bd:1:5-7,9\n";
    let cluster = load(&format!("{}{STORED}", OF_REDIS_72.trim_end())).unwrap();
    let numbers = |slots: &SlotSet| slots.iter().map(Slot::get).collect::<Vec<_>>();
    assert_eq!(numbers(&cluster.routing_map().in_doubt), [5, 6, 7, 9]);
    assert_eq!(numbers(&cluster.routing_map().hidden), [6000]);
    assert!(written(&cluster).ends_with(STORED));
}

#[test]
fn a_replica_is_one_again_after_a_restart() {
    let text = "\
1111111111111111111111111111111111111111 127.0.0.1:7000@17000,,tls-port=0,shard-id=2222222222222222222222222222222222222222 myself,slave 2222222222222222222222222222222222222222 0 0 8 connected
2222222222222222222222222222222222222222 10.0.0.2:7001@17001,,tls-port=0,shard-id=2222222222222222222222222222222222222222 master - 0 0 8 disconnected 0-16383
vars currentEpoch 12 lastVoteEpoch 11
";
    let settings = Settings { client_port: 7000, ..Settings::default() };
    let mut cluster = Cluster::load(text.as_bytes(), settings, 1, NOW).unwrap();
    assert_eq!(written(&cluster), text);
    let map = cluster.routing_map();
    assert!(map.is_replica && map.mine.is_empty() && map.replicates(Slot::MIN));
    let follows = |cluster: &mut Cluster| {
        std::iter::from_fn(|| cluster.poll_output()).any(
            |output| matches!(output, Output::Follow { ip, port: 7001, accepts_empty: false, .. } if ip == "10.0.0.2"),
        )
    };
    assert!(!follows(&mut cluster), "the cores do not know yet that it is a replica");
    cluster.handle_routing_applied(NOW, 1);
    assert!(follows(&mut cluster));
}

#[test]
fn files_of_other_versions_are_read() {
    // Redis 7.0 has no auxiliary fields, 3.0 has no bus port, and Valkey 8 has other names and fields. Blank lines are
    // skipped.
    let text = "\n\
1111111111111111111111111111111111111111 127.0.0.1:7000 myself,primary - 0 0 3 connected 0-10\n\n\
2222222222222222222222222222222222222222 127.0.0.1:7001@17001,host.b primary - 0 0 4 connected 11-12\n\
3333333333333333333333333333333333333333 127.0.0.1:7002@17002,,tls-port=0,client-ipv4=1.2.3.4,shard-id=3333333333333333333333333333333333333333 replica 4444444444444444444444444444444444444444 0 0 4 connected\n\
vars currentEpoch 1 lastVoteEpoch 0 someday 7\n";
    let cluster = load(text).unwrap();
    let nodes = cluster.nodes_text();
    assert!(
        nodes
            .contains("2222222222222222222222222222222222222222 127.0.0.1:7001@17001,host.b master - 0 0 4 "),
        "{nodes}"
    );
    assert!(nodes.contains("slave 4444444444444444444444444444444444444444 0 0 0 "), "{nodes}");
    assert!(
        nodes.contains("4444444444444444444444444444444444444444 :0@0 noflags - 0 0 0 disconnected\n"),
        "{nodes}"
    );
    assert_eq!(cluster.current_epoch(), 4, "raised to the greatest config epoch");
    let made_up = cluster.my_shard_id();
    assert!(written(&cluster).contains(made_up.as_str()));
}

#[test]
fn zones_in_a_file_of_valkey_are_read_and_not_written() {
    let cluster = load(&OF_REDIS_72.replace(",tls-port", ",availability-zone=eu-1a,tls-port")).unwrap();
    let zones = cluster.shards(Family::Ipv4).into_iter().map(|shard| shard.nodes[0].zone.clone());
    assert_eq!(zones.collect::<Vec<_>>(), ["", "eu-1a"], "the own zone is that of the settings");
    assert_eq!(written(&cluster), written(&load(OF_REDIS_72).unwrap()));
}

#[test]
fn a_port_without_a_name_is_that_of_tls_if_the_bus_runs_over_tls() {
    let text = "\
1111111111111111111111111111111111111111 127.0.0.1:7000@17000 myself,master - 0 0 3 connected
2222222222222222222222222222222222222222 127.0.0.1:7001@17001 master - 0 0 4 connected
3333333333333333333333333333333333333333 127.0.0.1:6002@17002,,tls-port=7002 master - 0 0 5 connected
4444444444444444444444444444444444444444 127.0.0.1:7003@17003,,tcp-port=6003 master - 0 0 6 connected
";
    let settings = Settings { client_port: 0, tls_port: 7000, tls_cluster: true, ..Settings::default() };
    let file = written(&Cluster::load(text.as_bytes(), settings, 1, NOW).unwrap());
    for ports in [
        ":0@17000,,tls-port=7000",
        ":0@17001,,tls-port=7001",
        ":6002@17002,,tls-port=7002",
        ":6003@17003,,tls-port=7003",
    ] {
        assert!(file.contains(ports), "{ports}: {file}");
    }
}

#[test]
fn what_is_not_understood_stops_the_start_and_is_named() {
    let me = "1111111111111111111111111111111111111111 127.0.0.1:7000@17000 myself,master - 0 0 0 connected";
    let other = "2222222222222222222222222222222222222222 127.0.0.1:7001@17001";
    assert_eq!(problem(""), LoadProblem::Myself);
    assert_eq!(problem(&format!("{me}\n{other} myself,master - 0 0 0 connected")), LoadProblem::Myself);
    assert_eq!(problem("abc 127.0.0.1:1@2 myself,master - 0 0 0 connected"), LoadProblem::Id("abc".into()));
    assert_eq!(problem(&format!("{me}\n{other} master - 0 0")), LoadProblem::Fields);
    assert_eq!(problem(&format!("{me}\nvars currentEpoch")), LoadProblem::Fields);
    assert_eq!(problem(&format!("{me}\nvars currentEpoch x")), LoadProblem::Number("x".into()));
    assert_eq!(problem(&format!("{me}\n{other} mister - 0 0 0 x")), LoadProblem::Flag("mister".into()));
    assert_eq!(problem(&format!("{me} 16384")), LoadProblem::Slot("16384".into()));
    assert_eq!(problem(&format!("{me} 5-3")), LoadProblem::Slot("5-3".into()));
    assert_eq!(problem(&format!("{me} [5->-22]")), LoadProblem::Id("22".into()));
    assert_eq!(problem(&format!("{me} [5]")), LoadProblem::Slot("[5]".into()));
    assert_eq!(problem(&format!("{me} 0-9\n{other} master - 0 0 0 x 9")), LoadProblem::SlotTwice(9));
    assert_eq!(
        problem(&format!("{me}\n{other},h,new-thing=1 master - 0 0 0 x")),
        LoadProblem::Auxiliary("new-thing=1".into())
    );
    assert_eq!(
        problem(&format!("{me}\n{other},h,tls-port master - 0 0 0 x")),
        LoadProblem::Auxiliary("tls-port".into())
    );
    assert_eq!(
        problem("1111111111111111111111111111111111111111 127.0.0.1 myself,master - 0 0 0 connected"),
        LoadProblem::Address("127.0.0.1".into())
    );
    let two = "2222222222222222222222222222222222222222";
    let replica = me.replace("master -", &format!("slave {two}"));
    let bad = LoadProblem::Replica(NodeId::parse(&[b'1'; 40]).unwrap());
    assert_eq!(problem(&format!("{replica} 5\n{other} master - 0 0 0 x")), bad);
    assert_eq!(problem(&me.replace("master -", &format!("slave {}", "1".repeat(40)))), bad);
    assert_eq!(load(&format!("{me}\n{other} master - 0 0")).map(|_| ()).unwrap_err().line, 2);
}

#[test]
fn damaged_files_are_refused_or_read_but_never_panic() {
    let mut rng = Rng::new(7);
    for _ in 0..3000 {
        let mut bytes = OF_REDIS_72.as_bytes().to_vec();
        for _ in 0..1 + rng.below(6) {
            let place = rng.below(bytes.len());
            bytes[place] = b" ,-@:=[]0919a\n\xff"[rng.below(15)];
        }
        bytes.truncate(rng.below(bytes.len() + 1));
        let _ = Cluster::load(&bytes, settings(), 1, NOW);
    }
}

#[test]
fn a_new_node_saves_its_names_before_anything_else() {
    let mut cluster = Cluster::new(settings(), 5, NOW);
    let Some(Output::Save { version: 1, text, fsync: true }) = cluster.poll_output() else { panic!() };
    let again = Cluster::load(&text, settings(), 6, NOW).unwrap();
    assert_eq!((again.my_id(), again.my_shard_id()), (cluster.my_id(), cluster.my_shard_id()));
}

#[test]
fn what_a_node_has_promised_or_founded_is_kept() {
    let nodes = "\
1111111111111111111111111111111111111111 127.0.0.1:7000@17000,,tls-port=0,shard-id=3333333333333333333333333333333333333333 myself,master - 0 0 0 connected
2222222222222222222222222222222222222222 10.0.0.2:7001@17001,,tls-port=0,shard-id=4444444444444444444444444444444444444444 master - 0 0 1 disconnected
vars currentEpoch 1 lastVoteEpoch 0";
    let founder = "2".repeat(40);
    let load = |text: &str| {
        Cluster::load(text.as_bytes(), Settings { client_port: 7000, ..Settings::default() }, 1, NOW)
    };
    let promises = ["0-5460", "spare", &founder].map(|part| format!("promised {founder},77,{part}"));
    for vars in promises.iter().map(String::as_str).chain(["founded 77"]) {
        let text = format!("{nodes} {vars}\n");
        assert_eq!(written(&load(&text).unwrap()), text);
    }
    assert!(load(&format!("{nodes} promised {founder},0,spare\n")).is_err());
}

#[test]
fn a_name_with_separators_is_neither_written_nor_an_obstacle_to_loading() {
    let id = "1".repeat(40);
    let file = |name: &str| {
        let rest = "myself,master - 0 0 8 connected 0-16383\nvars currentEpoch 12 lastVoteEpoch 11\n";
        format!("{id} 127.0.0.1:7000@17000,,tls-port=0{name},shard-id={id} {rest}")
    };
    for name in ["rack 7", "a,b", "a=b", "a\nb", "a\r\n", "Zürich"] {
        let announced = Some(name.to_owned());
        let settings = Settings {
            client_port: 7000,
            announce_hostname: announced.clone(),
            announce_human_nodename: announced,
            ..Settings::default()
        };
        let cluster = Cluster::load(file(&format!(",nodename={name}")).as_bytes(), settings, 1, NOW).unwrap();
        assert_eq!(written(&cluster), file(""), "{name:?}");
    }
}
