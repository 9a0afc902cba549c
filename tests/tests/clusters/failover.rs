//! Tests failovers in clusters of Redis and Ringslot nodes, and the same ones in clusters of Ringslot nodes with sync commit.

use std::time::Duration;

use ringslot_tests::nodes::{
    self, AGREE, add_replica, agree, await_in_sync_set, await_synchronization, create, line_of, redis_cli_ok,
};
use ringslot_tests::program::{Kind, Program};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use ringslot_tests::{with_reference_and_peers, with_sync_commit};

/// How long a failover may take: many node timeouts.
const FAILOVER: Duration = Duration::from_secs(40);

with_sync_commit!(
    our_primaries_vote_for_a_redis_replica_and_follow_what_it_did,
    an_empty_primary_leaves_the_data_to,
    a_primary_of_ours_that_is_told_to_stop_hands_over_first,
    a_redis_replica_takes_our_place_by_hand_and_no_write_is_lost,
    our_replica_replaces_a_crashed_redis_primary_which_then_follows_it,
    only_a_stuck_primary_is_replaced_by,
);

/// Starts three primaries with these programs, and a replica of one of them. Waits until the replica has its data.
/// Without a node of another server, the cluster has sync commit.
#[track_caller]
fn with_replica(primaries: [&Program; 3], replica: &Program, of: usize) -> Vec<Server> {
    let is_sync = primaries.iter().chain([&replica]).all(|program| program.kind == Kind::Ringslot);
    let node = |program: &Program| {
        let setup = Setup::of(program).cores(2).cluster().with("cluster-node-timeout", "2000");
        if is_sync { setup.with("sync-commit", "yes") } else { setup }.start()
    };
    let mut servers: Vec<Server> = primaries.into_iter().map(node).collect();
    create(&servers.iter().collect::<Vec<_>>());
    servers.push(node(replica));
    add_replica(&servers[3], &servers[of]);
    await_synchronization(&servers[3]);
    if is_sync {
        await_in_sync_set(&servers[3], 2);
        wait::until_ok("all know the replica", AGREE, || agree(&servers.iter().collect::<Vec<_>>()));
    }
    servers
}

with_reference_and_peers!(our_primaries_vote_for_a_redis_replica_and_follow_what_it_did);
fn our_primaries_vote_for_a_redis_replica_and_follow_what_it_did(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let mut servers = with_replica([&ours, &ours, &theirs], &theirs, 2);
    let ids: Vec<String> = servers.iter().map(|s| nodes::my_id(&mut s.client())).collect();
    wait::until_ok("all know the replica", AGREE, || {
        agree(&servers.iter().collect::<Vec<_>>())?;
        match line_of(&servers[0], &ids[3])?.primary {
            Some(primary) if primary == ids[2] => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    let slots = line_of(&servers[0], &ids[2]).expect("it is known").slots;
    await_synchronization(&servers[3]);

    // Two of the three votes come from Ringslot nodes, and a majority needs both.
    let stopped = servers.remove(2).crash();
    wait::until_ok("the replica has taken over", FAILOVER, || {
        for server in &servers {
            let line = line_of(server, &ids[3])?;
            if !line.is("master") || line.slots != slots {
                return Err(format!("port {}: {line:?}", server.port()));
            }
            let state = nodes::info(&mut server.client(), "cluster_state").map_err(|e| e.to_string())?;
            if state != "ok" {
                return Err(format!("port {}: {state}", server.port()));
            }
        }
        Ok(())
    });
    servers.push(stopped.start_again());
    wait::until_ok("the old primary follows it", FAILOVER, || {
        agree(&servers.iter().collect::<Vec<_>>())?;
        match line_of(&servers[0], &ids[2])?.primary {
            Some(primary) if primary == ids[3] => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_primary_of_ours_that_comes_back_empty_leaves_the_data_to_its_replica() {
    an_empty_primary_leaves_the_data_to(&Program::reference());
}

fn an_empty_primary_leaves_the_data_to(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let mut servers = with_replica([&ours, &ours, &theirs], &theirs, 0);
    let mut client = servers[0].client();
    (0..500).for_each(|i| client.call(&["SET", &format!("{{b}}{i}"), "v"]).ok());
    wait::until_ok("the replica has it all", AGREE, || {
        match servers[3].client().call(&["DBSIZE"]).integer() {
            500 => Ok(()),
            size => Err(format!("{size} keys")),
        }
    });
    let id = nodes::my_id(&mut servers[3].client());
    // No node declares it failed, because it is back within the node timeout.
    let back = servers.remove(0).crash().start_again();
    servers.insert(0, back);
    wait::until_ok("the replica leads", FAILOVER, || {
        let line = line_of(&servers[1], &id)?;
        if line.is("master") && !line.slots.is_empty() { Ok(()) } else { Err(format!("{line:?}")) }
    });
    assert_eq!(servers[3].client().call(&["DBSIZE"]).integer(), 500);
}

with_reference_and_peers!(a_primary_of_ours_that_is_told_to_stop_hands_over_first);
fn a_primary_of_ours_that_is_told_to_stop_hands_over_first(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let mut servers = with_replica([&ours, &ours, &theirs], &theirs, 0);
    let mut client = servers[0].client();
    (0..500).for_each(|i| client.call(&["SET", &format!("{{b}}{i}"), "v"]).ok());
    let id = nodes::my_id(&mut servers[3].client());
    wait::until_ok("the cluster knows that the replica has data", AGREE, || {
        let slots = redis_cli_ok(&["-p", &servers[0].port().to_string(), "CLUSTER", "SLOTS"]);
        match slots.contains(&id) {
            true => Ok(()),
            false => Err(slots),
        }
    });

    let stopped = servers.remove(0).stop();
    assert!(stopped.status.success(), "ended with {}", stopped.status);
    // The end of the old primary caused no election, because the new one had already taken over.
    assert!(line_of(&servers[2], &id).expect("it knows itself").is("master"));
    assert_eq!(servers[2].client().call(&["DBSIZE"]).integer(), 500);
}

with_reference_and_peers!(a_redis_replica_takes_our_place_by_hand_and_no_write_is_lost);
fn a_redis_replica_takes_our_place_by_hand_and_no_write_is_lost(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let servers = with_replica([&ours, &ours, &theirs], &theirs, 0);
    let ids: Vec<String> = servers.iter().map(|s| nodes::my_id(&mut s.client())).collect();

    // A client writes all the time. "{b}" is in the first third of the slots.
    let mut writer = servers[0].client();
    let mut written = 0;
    let mut write = || {
        let reply = writer.call(&["SET", &format!("{{b}}{written}"), "v"]);
        written += i64::from(!reply.is_error());
        reply
    };
    (0..1000).for_each(|_| assert!(!write().is_error()));
    servers[3].client().call(&["CLUSTER", "FAILOVER"]).ok();
    let redirected = wait::until(FAILOVER, || Some(write()).filter(|reply| reply.is_error()));
    let redirected = redirected.expect("our node gives way").text();
    assert!(redirected.ends_with(&format!("127.0.0.1:{}", servers[3].port())), "{redirected}");
    assert!(redirected.starts_with("MOVED "), "{redirected}");

    wait::until_ok("all know the new primary", FAILOVER, || {
        for server in &servers {
            let (new, old) = (line_of(server, &ids[3])?, line_of(server, &ids[0])?);
            if !new.is("master") || new.slots.is_empty() || old.primary.as_ref() != Some(&ids[3]) {
                return Err(format!("port {}: {new:?} {old:?}", server.port()));
            }
        }
        Ok(())
    });
    assert_eq!(servers[3].client().call(&["DBSIZE"]).integer(), written, "what was acknowledged is there");
}

with_reference_and_peers!(our_replica_replaces_a_crashed_redis_primary_which_then_follows_it);
fn our_replica_replaces_a_crashed_redis_primary_which_then_follows_it(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let mut servers = with_replica([&theirs, &ours, &theirs], &ours, 0);
    let mut client = servers[0].client();
    (0..500).for_each(|i| client.call(&["SET", &format!("{{b}}{i}"), "v"]).ok());
    let size = |server: &Server| server.client().call(&["DBSIZE"]).integer();
    wait::until_ok("the replica has it all", AGREE, || match size(&servers[3]) {
        500 => Ok(()),
        size => Err(format!("{size} keys")),
    });

    let stopped = servers.remove(0).crash();
    let mut client = servers[2].client();
    wait::until_ok("our replica serves", FAILOVER, || match client.call(&["SET", "{b}after", "v"]) {
        reply if reply.is_error() => Err(format!("{reply:?}")),
        _ => Ok(()),
    });
    assert_eq!(size(&servers[2]), 501);
    servers.insert(0, stopped.start_again());
    wait::until_ok("the old primary follows, and has it all", FAILOVER, || {
        agree(&servers.iter().collect::<Vec<_>>())?;
        match size(&servers[0]) {
            501 => Ok(()),
            size => Err(format!("{size} keys")),
        }
    });

    if peer.kind == Kind::Ringslot {
        await_in_sync_set(&servers[0], 2);
    }
    // Manual failovers change the roles back, in both directions.
    servers[0].client().call(&["CLUSTER", "FAILOVER"]).ok();
    wait::until_ok("ours follows again", FAILOVER, || {
        agree(&servers.iter().collect::<Vec<_>>())?;
        let id = nodes::my_id(&mut servers[3].client());
        match line_of(&servers[1], &id)? {
            line if line.is("slave") => Ok(()),
            line => Err(format!("{line:?}")),
        }
    });
    await_synchronization(&servers[3]);
    assert_eq!(size(&servers[3]), 501);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_busy_primary_of_ours_is_left_alone_and_one_that_does_nothing_any_more_replaced() {
    only_a_stuck_primary_is_replaced_by(&Program::reference());
}

fn only_a_stuck_primary_is_replaced_by(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let servers = with_replica([&ours, &ours, &theirs], &theirs, 0);
    let [primary, replica] = [0, 3].map(|index: usize| nodes::my_id(&mut servers[index].client()));
    let mut client = servers[0].client();
    // One of the two cores sleeps for three node timeouts.
    client.send(&["DEBUG", "SLEEP-CORE", "6", "1"]).expect("it is sent");
    let held = std::thread::spawn(move || client.try_read().map(|reply| (client, reply)));
    wait::until(FAILOVER, || {
        for server in &servers[1..] {
            let line = line_of(server, &primary).expect("it is known");
            assert_eq!(line.flags, ["master"], "port {}", server.port());
        }
        held.is_finished().then_some(())
    });
    let (mut client, reply) = held.join().expect("it only reads").expect("a reply");
    reply.ok();

    client.send(&["DEBUG", "SLEEP", "100"]).expect("it is sent");
    wait::until_ok("the replica leads", FAILOVER, || match line_of(&servers[2], &replica)? {
        line if line.is("master") && !line.slots.is_empty() => Ok(()),
        line => Err(format!("{line:?}")),
    });
}
