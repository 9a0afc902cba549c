//! Tests a shard of three voters with sync commit, of which one has a disk that is really full.

use ringslot_tests::disk::Disk;
use ringslot_tests::namespaces::with_own_mounts;
use ringslot_tests::nodes::{self, AGREE, is_primary};
use ringslot_tests::replicas::info;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use std::fs::{self, File};
use std::io::Write;

/// Starts the nodes. The first one is the primary, and the one with this number has its files on the disk.
fn shard(disk: &Disk, on_disk: usize, appendfsync: &str) -> Vec<Server> {
    let start = |number| {
        let setup = if number == on_disk { disk.setup().cores(1) } else { Setup::subject(1) };
        let setup = setup.cluster().with("cluster-replicas-vote", "yes").with("cluster-node-timeout", "2000");
        setup.with("sync-commit", "yes").with("appendonly", "yes").with("appendfsync", appendfsync).start()
    };
    let servers: Vec<Server> = (0..3).map(start).collect();
    nodes::own_all_slots(&servers[0]);
    servers[1..].iter().for_each(|replica| nodes::add_replica(replica, &servers[0]));
    nodes::await_in_sync_set(&servers[0], 3);
    await_field(&servers[0], "replication", "sync_commit_voters", "3");
    servers
}

#[track_caller]
fn await_field(server: &Server, section: &str, field: &str, value: &str) {
    wait::until_ok(field, AGREE, || {
        (info(&mut server.client(), section, field) == value).then_some(()).ok_or_else(|| server.log_tail())
    });
}

/// Takes each block that is free, as another program would.
fn take_blocks(disk: &Disk) {
    let mut file = File::options().create(true).append(true).open(disk.path().join("other")).expect("a name");
    while file.write_all(&[0; 4096]).is_ok() {}
}

/// Fills the disk, and has the primary write more than the last block of an AOF holds.
fn fill(disk: &Disk, primary: &Server) {
    take_blocks(disk);
    // A full primary closes the connection.
    let _ = primary.client().try_call(&["SET", "large", &"x".repeat(10_000)]);
}

/// Waits until a node acknowledges a write, and checks that the counter has lost nothing.
#[track_caller]
fn count(disk: &Disk, server: &Server, last: &mut i64) {
    wait::until_ok("a write", AGREE, || {
        take_blocks(disk);
        match server.client().try_call(&["INCR", "n"]) {
            Ok(Value::Integer(count)) => {
                assert!(count > std::mem::replace(last, count), "{count} comes again");
                Ok(())
            }
            other => Err(format!("{other:?}\n{}", server.log_tail())),
        }
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_replica_with_a_full_disk_starts_and_votes_twice() {
    with_own_mounts(|| {
        let (disk, mut last) = (Disk::mount(1), 0);
        let [first, second, full] = <[Server; 3]>::try_from(shard(&disk, 2, "always")).expect("three nodes");
        count(&disk, &first, &mut last);
        fill(&disk, &first);
        await_field(&full, "persistence", "disk_status", "aof_fails");
        let stopped = first.crash();
        count(&disk, &second, &mut last);

        let (id, full) = (nodes::my_id(&mut full.client()), full.crash());
        take_blocks(&disk);
        let (full, first) = (full.start_again(), stopped.start_again());
        assert_eq!(nodes::my_id(&mut full.client()), id);
        await_field(&first, "replication", "master_link_status", "up");
        await_field(&first, "replication", "sync_commit_is_member", "1");
        second.crash();
        count(&disk, &first, &mut last);

        fs::remove_file(disk.path().join("other")).expect("it is there");
        full.client().call(&["CLUSTER", "SAVECONFIG"]).ok();
        assert!(!fs::read_to_string(disk.path().join("nodes.conf")).expect("a file").ends_with("\n\n"));
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_full_primary_takes_its_restarted_replica_in_and_saves_its_new_role() {
    with_own_mounts(|| {
        let (disk, mut last) = (Disk::mount(1), 0);
        let [full, replica, voter] =
            <[Server; 3]>::try_from(shard(&disk, 0, "everysec")).expect("three nodes");
        voter.client().call(&["CONFIG", "SET", "cluster-replica-no-failover", "yes"]).ok();
        let stopped = replica.crash();
        nodes::await_in_sync_set(&full, 2);
        count(&disk, &full, &mut last);
        fill(&disk, &full);
        await_field(&full, "persistence", "disk_status", "aof_fails");
        let replica = stopped.start_again();
        count(&disk, &replica, &mut last);
        wait::until_ok("the role is saved", AGREE, || {
            let text = fs::read_to_string(disk.path().join("nodes.conf")).expect("a file");
            text.contains("myself,slave").then_some(()).ok_or(text)
        });
        assert!(!is_primary(&full.crash().start_again()));
    });
}
