//! Tests nodes with sync commit that come back with less than they have acknowledged.

use std::fs;
use std::path::{Path, PathBuf};

use crate::replicating::aside;
use crate::replicating::sync_commit::{NEVER, await_info, await_members, served, setup, shard};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::replicas::count;
use ringslot_tests::server::{Server, Setup, Stopped, TempDir};
use ringslot_tests::tools::{run, run_ok};

fn node() -> Setup {
    setup(NEVER).with("sync-commit-lease", "100")
}

fn with_aof() -> Setup {
    node().with("appendonly", "yes").with("appendfsync", "always")
}

fn text(path: &Path) -> &str {
    path.to_str().expect("our own name")
}

/// Returns the file of a node's AOF whose name ends like this.
fn aof_file(dir: &Path, ending: &str) -> PathBuf {
    let files = fs::read_dir(dir.join("appendonlydir")).expect("an AOF");
    let paths = files.map(|file| file.expect("a file").path());
    paths.filter(|path| text(path).ends_with(ending)).max().expect("there is one")
}

/// Changes a file, given the place of the value `second` in it.
fn spoil(path: &Path, change: impl FnOnce(&mut Vec<u8>, usize)) {
    let mut bytes = fs::read(path).expect("the file is there");
    let at = bytes.windows(6).rposition(|word| word == b"second").expect("it has the write");
    change(&mut bytes, at);
    fs::write(path, bytes).expect("it can be changed");
}

fn write(primary: &Server) {
    for value in ["first", "second", "third"] {
        served(primary, &["SET", value, value]);
    }
}

/// Starts the former primary, and checks that both nodes have all writes, with the other one as the leader.
#[track_caller]
fn check_takeover(former: Stopped, member: &Server) {
    let former = former.start_again();
    assert_eq!(served(member, &["GET", "second"]).text(), "second");
    await_members(member, 2);
    await_info(&former, &["sync_commit_is_member:1", "role:slave", "master_link_status:up"]);
    assert_eq!([&former, member].map(|server| served(server, &["DBSIZE"]).integer()), [3, 3]);
}

#[test]
fn a_primary_whose_aof_is_cut_is_no_member_although_no_other_one_answers() {
    let (primary, replica) = shard(with_aof());
    write(&primary);
    freeze(replica.pid());
    let stopped = primary.crash();
    spoil(&aof_file(stopped.dir(), "incr.aof"), |bytes, at| bytes.truncate(at));
    let primary = stopped.start_again();
    // The next start finds a whole AOF.
    await_info(&primary, &["No copy of the in-sync set is up"]);
    let primary = primary.crash().start_again();
    await_info(&primary, &["No copy of the in-sync set is up"]);
    let stopped = primary.crash();
    thaw(replica.pid());
    check_takeover(stopped, &replica);
}

#[test]
fn a_primary_that_cannot_tell_that_its_aof_is_cut_makes_way_for_a_member_with_more() {
    let (primary, replica) = shard(with_aof());
    write(&primary);
    let stopped = primary.crash();
    spoil(&aof_file(stopped.dir(), "incr.aof"), |bytes, at| bytes.truncate(at));
    // It counts for nothing after a power cut.
    fs::remove_file(stopped.dir().join("nodes.conf.offset")).expect("the watermark is there");
    check_takeover(stopped, &replica);
}

#[test]
fn a_primary_with_an_old_snapshot_and_the_name_of_its_copy_makes_way() {
    let (primary, replica) = shard(node().with("save", "3600 1").with("cluster-replica-no-failover", "yes"));
    let stopped = primary.stop();
    let old =
        ["dump.rdb", "nodes.conf.copy"].map(|name| (name, fs::read(stopped.dir().join(name)).expect(name)));
    let primary = stopped.start_again();
    write(&primary);
    await_members(&primary, 2);
    replica.client().call(&["CONFIG", "SET", "cluster-replica-no-failover", "no"]).ok();
    let stopped = primary.crash();
    old.iter().for_each(|(name, bytes)| fs::write(stopped.dir().join(name), bytes).expect(name));
    check_takeover(stopped, &replica);
}

#[test]
fn a_member_that_is_too_late_for_a_primary_with_old_files_puts_its_own_aside() {
    let (primary, replica) = shard(with_aof());
    write(&primary);
    let (member, stopped) = (replica.crash(), primary.crash());
    spoil(&aof_file(stopped.dir(), "incr.aof"), |bytes, at| bytes.truncate(at));
    fs::remove_file(stopped.dir().join("nodes.conf.offset")).expect("the watermark is there");
    let primary = stopped.with("cluster-node-timeout", "500").start_again();
    served(&primary, &["SET", "later", "1"]);
    let member = member.start_again();
    member.await_log("That data is put aside");
    let (rescue, _place) = aside::open(&aside::sets(member.dir())[0]);
    assert_eq!(rescue.client().call(&["GET", "third"]).text(), "third");
}

#[test]
fn a_primary_with_a_repaired_aof_gets_all_data_anew() {
    for ending in ["incr.aof", "base.rdb"] {
        let (primary, replica) = shard(with_aof().with("rdbcompression", "no"));
        write(&primary);
        if ending == "base.rdb" {
            primary.client().call(&["BGREWRITEAOF"]);
            await_info(&primary, &["aof_rewrites:1", "aof_rewrite_in_progress:0"]);
        }
        let stopped = primary.crash();
        let file = aof_file(stopped.dir(), ending);
        spoil(&file, |bytes, at| match ending {
            "base.rdb" => bytes.truncate(bytes.len() - 12),
            _ => bytes[at] ^= 1,
        });
        run_ok(&["check", text(&file), "--repair", "--yes"]);
        if ending == "base.rdb" {
            fs::rename(format!("{}.repaired", text(&file)), &file).expect("the new file");
        }
        check_takeover(stopped, &replica);
        assert_eq!(count(&mut replica.client(), "stats", "sync_full"), 1, "{ending}");
    }
}

#[test]
fn only_a_primary_that_is_sure_to_lead_serves_a_snapshot() {
    let (primary, replica) = shard(node().with("sync-commit-lease", "0").with("min-sync-replicas", "1"));
    write(&primary);
    let (directory, from) = (TempDir::new("backup"), format!("127.0.0.1:{}", primary.port()));
    let back_up = |name| run(&["backup", "--from", &from, "--to", text(&directory.path().join(name))]);
    assert!(back_up("whole").text.contains(" 3 keys"));

    // For all that the primary knows, the replica has taken over.
    freeze(replica.pid());
    primary.client().call(&["CONFIG", "SET", "cluster-node-timeout", "200"]).ok();
    assert_eq!(back_up("unconfirmed").code, 1);

    let primary = primary.crash().start_again();
    let refused = back_up("empty");
    assert!(refused.code == 1 && refused.text.contains("not leading"), "{}", refused.text);
    assert!(primary.client().call(&["SYNC"]).text().starts_with("NOMASTERLINK "));
    thaw(replica.pid());
}
