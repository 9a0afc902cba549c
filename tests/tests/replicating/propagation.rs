//! Runs every command that can propagate during a move, a full synchronisation and an AOF rewrite. The copy has to end with the
//! source's data.
//!
//! ```text
//!     values are made --> the job begins, and its snapshot stands still --> samples --> their values are evicted
//!                     --> samples again, on other values --> the snapshot goes on
//! ```
//!
//! The evicted values never reach the copy unless a command has made the snapshot keep them. So a command fails here that reads
//! keys which it does not declare. The same samples go to `ringslot mirror`, and to replicas that run Redis or Valkey.

mod contents;
mod readers;
mod samples;

use commands::Table;
use commands::table::Flags;
use contents::{DATABASES, assert_same, contents, libraries};
use ringslot_tests::client::Client;
use ringslot_tests::nodes::{add_replica, join_halves, my_id, own_all_slots};
use ringslot_tests::program::{Kind, Program};
use ringslot_tests::replicas::{count, follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::{wait, with_peers};
use samples::{Run, Sample};
use std::fs;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
/// Hash tags of slots below 8192, one for each job. A sample has the slot of `{c}`.
const TAGS: [&str; 7] = ["{b}", "{f}", "{j}", "{n}", "{s}", "{w}", "{h12860}"];

#[test]
fn each_command_that_can_propagate_has_a_sample() {
    let rows = Table::standard().rows().filter(|row| row.flags.has(Flags::WRITE.or(Flags::MAY_REPLICATE)));
    // Only a node can make its arguments. `clusters::search` has it delete keys, also on a replica.
    let rows = rows.filter(|row| row.name != "ft._purge");
    assert_have_samples(rows.map(|row| row.name.to_owned()), &samples::all());
}

with_peers!(each_write_of_theirs_has_a_sample: valkey);
fn each_write_of_theirs_has_a_sample(theirs: &Program) {
    let table = call(&Setup::of(theirs).start(), "COMMAND");
    let rows = table.items().iter().flat_map(|row| row.items()[9].items().iter().chain([row]));
    let writes = rows.filter(|row| row.items()[2].items().iter().any(|flag| flag.text() == "write"));
    let shared: Vec<Sample> = samples::all().into_iter().filter(|sample| !sample.is("ours")).collect();
    assert_have_samples(writes.map(|row| row.items()[0].text()), &shared);
}

#[track_caller]
fn assert_have_samples(names: impl Iterator<Item = String>, samples: &[Sample]) {
    let (covered, missing): (Vec<_>, Vec<_>) =
        names.partition(|name| samples.iter().any(|one| one.is_of(name)));
    assert!(missing.is_empty(), "add these to tests/tests/replicating/propagation/samples.txt: {missing:?}");
    assert!(covered.len() > 100, "{covered:?}");
}

/// The two ends of some jobs.
#[derive(Clone, Copy)]
struct Ends<'a> {
    from: &'a Program,
    to: &'a Program,
    is_cluster: bool,
}

impl Ends<'_> {
    fn setup(&self, program: &Program) -> Setup {
        let setup = Setup::of(program).cores(3).with("repl-diskless-sync-delay", "0");
        let setup =
            setup.with("repl-ping-replica-period", "3600").with("maxmemory-policy", "volatile-random");
        match self.is_cluster {
            true => setup
                .cluster()
                .with("cluster-databases", &DATABASES.to_string())
                .with("cluster-require-full-coverage", "no"),
            false => setup,
        }
    }

    fn is_from_us(&self) -> bool {
        self.from.kind == Kind::Ringslot
    }

    fn are_ours(&self) -> bool {
        self.is_from_us() && self.to.kind == Kind::Ringslot
    }

    /// Returns the samples of each job, with the hash tag of their keys.
    fn jobs(&self) -> impl Iterator<Item = (Vec<Sample>, &'static str)> + use<> {
        let fits = |sample: &Sample| {
            let is_left_out = sample.is(if self.is_cluster { "standalone" } else { "cluster" })
                || sample.is("ours") && !self.are_ours()
                || sample.is("patterns") && self.is_cluster && self.is_from_us();
            !is_left_out
        };
        let (wide, narrow): (Vec<_>, Vec<_>) =
            samples::all().into_iter().filter(fits).partition(|one| one.is("wide"));
        let is_cluster = self.is_cluster;
        let jobs = [narrow].into_iter().chain(wide.into_iter().map(|sample| vec![sample]));
        jobs.enumerate().map(move |(at, samples)| (samples, if is_cluster { TAGS[at] } else { "" }))
    }

    /// Lets the next snapshot of the source wait for [`go_on`]. Valkey forks, so that its snapshot can only be slowed down.
    fn hold_snapshot(&self, source: &Server) {
        let delay_us = if self.is_from_us() { 1_000_000_000 } else { 1_000 };
        call(source, &format!("CONFIG SET rdb-key-save-delay {delay_us}")).ok();
    }

    /// Makes the values of the samples, calls `begin`, which returns when the snapshot has begun, and runs the samples.
    fn run(&self, source: &Server, (samples, tag): &(Vec<Sample>, &str), counts: bool, begin: impl FnOnce()) {
        let (outside, mut client) = (Setup::of(self.from).start(), source.client());
        for command in ["FLUSHALL", "FUNCTION FLUSH"] {
            client.call(&args(command)).ok();
        }
        let runs = |round: &str| -> Vec<Run<'_>> {
            let run =
                |(at, &sample)| Run { sample, tag, name: format!("{round}{at}"), outside: outside.port() };
            samples.iter().enumerate().map(run).collect()
        };
        let (evicted, lasting) =
            (if samples[0].is("wide") { Vec::new() } else { runs("evicted") }, runs("lasting"));
        evicted.iter().for_each(|run| run.prepare(&mut client, true));
        lasting.iter().for_each(|run| run.prepare(&mut client, false));
        self.hold_snapshot(source);
        begin();
        evicted.iter().for_each(|run| run.run(&mut client, |last| last()));
        evict(&mut client);
        let mut observer = source.client();
        for run in &lasting {
            run.run(&mut client, |last| match counts {
                true => assert_propagates(&mut observer, run.sample, last),
                false => last(),
            });
        }
    }
}

fn call(server: &Server, command: &str) -> Value {
    server.client().call(&args(command))
}

fn go_on(source: &Server) {
    call(source, "CONFIG SET rdb-key-save-delay 0").ok();
}

#[track_caller]
fn await_that(what: &str, mut holds: impl FnMut() -> bool) {
    wait::until(PATIENCE, || holds().then_some(())).expect(what);
}

/// Evicts the keys that expire.
fn evict(client: &mut Client) {
    client.call(&args("CONFIG SET maxmemory 1")).ok();
    await_that("keys are evicted", || {
        let keys = client.call(&args("KEYS *"));
        let questions: Vec<_> = keys.items().iter().map(|key| vec![&b"PTTL"[..], key.bytes()]).collect();
        client.pipeline(&questions).iter().all(|left| left.integer() < 0)
    });
    client.call(&args("CONFIG SET maxmemory 0")).ok();
}

fn assert_propagates(observer: &mut Client, sample: Sample, run: &mut dyn FnMut()) {
    let mut offset = || count(observer, "replication", "master_repl_offset");
    let before = offset();
    run();
    await_that(&format!("{sample:?} propagates"), || offset() > before);
}

/// Returns the state and the message of a node's newest migration.
fn newest_job(server: &Server) -> [String; 2] {
    let jobs = call(server, "CLUSTER GETSLOTMIGRATIONS");
    let fields = jobs.items().first().map_or(&[][..], Value::items);
    let field = |name| fields.chunks(2).find(|pair| pair[0].text() == name).map(|pair| pair[1].text());
    ["state", "message"].map(|name| field(name).unwrap_or_default())
}

fn during_moves(from: &Program, to: &Program) {
    let ends = Ends { from, to, is_cluster: true };
    let [source, target] = [from, to].map(|program| ends.setup(program).start());
    join_halves(&source, &target);
    let prevent_pause = |is_on: u8| {
        if !ends.is_from_us() {
            call(&source, &format!("DEBUG SLOTMIGRATION PREVENT-PAUSE {is_on}")).ok();
        }
    };
    for mut job in ends.jobs() {
        job.0.retain(|sample| ends.is_from_us() || !sample.is("unmoved"));
        if job.0.is_empty() {
            continue;
        }
        call(&target, "FLUSHALL").ok();
        prevent_pause(1);
        ends.run(&source, &job, false, || {
            let (slot, id) =
                (call(&source, &format!("CLUSTER KEYSLOT {}", job.1)).text(), my_id(&mut target.client()));
            call(&source, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {id}")).ok();
            let has_begun = ["snapshotting", "replicating", "waiting-to-pause"];
            await_that("the move begins", || has_begun.contains(&&*newest_job(&source)[0]));
        });
        let expected = contents(&source);
        go_on(&source);
        prevent_pause(0);
        let [(state, message), (_, of_target)] = [&source, &target].map(|server| {
            await_that("the move ends", || ["success", "failed"].contains(&&*newest_job(server)[0]));
            newest_job(server).into()
        });
        if job.0[0].is("flushes") {
            assert_eq!(message, "Data was flushed");
            assert!(!ends.are_ours() || of_target.ends_with(&message), "{of_target}");
        } else {
            assert_eq!(state, "success", "{:?}: {message} / {of_target}", job.0[0]);
            assert_same(&expected, &contents(&target));
        }
    }
}

fn during_full_syncs(ends: Ends<'_>) {
    let [primary, replica] = [ends.from, ends.to].map(|program| ends.setup(program).start());
    if ends.is_cluster {
        own_all_slots(&primary);
    }
    let mut client = primary.client();
    // A replica refuses a later full sync without keys. Valkey begins one after a flush.
    let stay_filled = || call(&primary, "SET {z}stays 1").ok();
    // In a cluster, a replica would take over from a primary that has a new history and no keys.
    let jobs = ends.jobs().filter(|(samples, _)| !(ends.is_cluster && samples[0].is("flushes")));
    for (number, job) in jobs.enumerate() {
        let syncs = count(&mut client, "stats", "sync_full");
        ends.run(&primary, &job, true, || {
            stay_filled();
            let begun = || replica.log().matches("Full resync from").count();
            let before = begun();
            match number {
                0 if ends.is_cluster => add_replica(&replica, &primary),
                0 => follow(&mut replica.client(), primary.port()),
                _ => ["DEBUG CHANGE-REPL-ID", "CLIENT KILL TYPE replica"]
                    .into_iter()
                    .for_each(|command| assert!(!call(&primary, command).is_error())),
            }
            await_that("the synchronisation begins", || begun() > before);
        });
        stay_filled();
        go_on(&primary);
        wait_in_sync(&mut client, &mut replica.client());
        assert_same(&contents(&primary), &contents(&replica));
        assert_eq!(libraries(&primary), libraries(&replica));
        // SWAPDB and FLUSHALL may make a snapshot begin again. A replica that cannot apply the stream must not hide behind that.
        assert!(job.0[0].is("wide") || count(&mut client, "stats", "sync_full") == syncs + 1);
    }
}

fn during_rewrites(ends: Ends<'_>) {
    let with_aof = |setup: Setup| setup.with("appendonly", "yes").with("auto-aof-rewrite-percentage", "0");
    let source = with_aof(ends.setup(ends.from)).start();
    if ends.is_cluster {
        own_all_slots(&source);
    }
    let mut client = source.client();
    let is_over = |client: &mut Client| {
        ["aof_rewrite_in_progress", "aof_rewrite_scheduled"].map(|field| count(client, "persistence", field))
            == [0, 0]
    };
    for job in ends.jobs() {
        await_that("no rewrite runs", || is_over(&mut client));
        ends.run(&source, &job, false, || {
            assert!(!call(&source, "BGREWRITEAOF").is_error());
            await_that("the rewrite begins", || {
                !ends.is_from_us() || count(&mut client, "persistence", "aof_rewrite_in_progress") == 1
            });
        });
        go_on(&source);
        await_that("the rewrite ends", || is_over(&mut client));
        assert_eq!(info(&mut client, "persistence", "aof_last_bgrewrite_status"), "ok");
        let reader = with_aof(Setup::of(ends.to).cores(2)).start().stop();
        let [from, to] = [source.dir(), reader.dir()].map(|dir| dir.join("appendonlydir"));
        fs::remove_dir_all(&to).and_then(|()| fs::create_dir(&to)).expect("the reader has an AOF");
        for file in fs::read_dir(from).expect("the source has an AOF").flatten() {
            // The files from before the rewrite are being deleted.
            let _ = fs::copy(file.path(), to.join(file.file_name()));
        }
        let reader = reader.start_again();
        assert_same(&contents(&source), &contents(&reader));
        assert_eq!(libraries(&source), libraries(&reader));
    }
}

#[test]
fn moves_carry_all_commands() {
    during_moves(&Program::subject(), &Program::subject());
}

with_peers!(moves_from_them_carry_all_commands: valkey);
fn moves_from_them_carry_all_commands(theirs: &Program) {
    during_moves(theirs, &Program::subject());
}

with_peers!(moves_to_them_carry_all_commands: valkey);
fn moves_to_them_carry_all_commands(theirs: &Program) {
    during_moves(&Program::subject(), theirs);
}

#[test]
fn full_syncs_carry_all_commands() {
    full_syncs_from_them_carry_all_commands(&Program::subject());
}

with_peers!(full_syncs_from_them_carry_all_commands: valkey);
fn full_syncs_from_them_carry_all_commands(theirs: &Program) {
    in_both_modes(theirs, during_full_syncs);
}

#[test]
fn changes_of_functions_that_the_snapshot_has_already_stop_no_replica() {
    let [primary, replica] =
        [(); 2].map(|()| Setup::subject(2).with("repl-diskless-sync-delay", "0").start());
    let (mut client, code) =
        (primary.client(), "#!lua name=lib\nredis.register_function('f', function() end)");
    assert_eq!(client.call(&["FUNCTION", "LOAD", code]).text(), "lib");
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut client, &mut replica.client());
    let dump = call(&primary, "FUNCTION DUMP");
    for change in [[&b"LOAD"[..], code.as_bytes()], [b"RESTORE", dump.bytes()], [b"DELETE", b"other"]] {
        client.call(&[&[&b"DEBUG"[..], b"REPLICATE", b"FUNCTION"], &change[..]].concat()).ok();
    }
    client.call(&args("SET key value")).ok();
    assert_eq!(client.call(&args("WAIT 1 20000")), Value::Integer(1));
    assert_eq!(count(&mut client, "stats", "sync_full"), 1);
}

#[test]
fn rewrites_keep_all_commands() {
    rewrites_of_theirs_keep_all_commands(&Program::subject());
}

with_peers!(rewrites_of_theirs_keep_all_commands: valkey);
fn rewrites_of_theirs_keep_all_commands(theirs: &Program) {
    in_both_modes(theirs, during_rewrites);
}

/// Runs jobs from a program to Ringslot, standalone and in a cluster. They mostly wait, and so run side by side.
fn in_both_modes(from: &Program, jobs: fn(Ends<'_>)) {
    let to = &Program::subject();
    std::thread::scope(|scope| {
        for is_cluster in [false, true] {
            scope.spawn(move || jobs(Ends { from, to, is_cluster }));
        }
    });
}
