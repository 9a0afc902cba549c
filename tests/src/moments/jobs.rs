//! The jobs of the table: how each is ordered, how far it is, and where its result is.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use super::PATIENCE;
use super::data::{self, BULK, BYTES, Data, KEYS, ask};
use super::pace::{HOLD, LOADING, SAVING};
use super::stage::{Info, Stage, program, text};
use crate::needs::redis_tool;
use crate::{tools, wait};

/// All jobs. One without a result of its own is checked by what the nodes and the AOF have afterwards.
pub const JOBS: &[Job] = &[
    Job::new("BGSAVE", Part::Sends, bgsave, look_at_save).result(dump),
    Job::new("AOF rewrite", Part::Sends, rewrite, look_at_rewrite).with_aof(),
    Job::new("full sync, sending", Part::Sends, feed_replica, look_at_replica),
    Job::new("full sync, receiving", Part::Receives, receive, look_at_reception),
    Job::new("full sync, loading", Part::Receives, load_sync, look_at_load_of_sync),
    Job::new("backup", Part::Sends, backup, look_at_tool).result(restored).of_all_shards(),
    Job::new("export", Part::Sends, export, look_at_tool).result(fetched),
    Job::new("redis-cli --rdb", Part::Sends, fetch_by_cli, look_at_tool).result(fetched),
    Job::new("slot move, source", Part::Exports, move_slots, look_at_move),
    Job::new("slot move, target", Part::Imports, move_slots, look_at_move),
    Job::new("loading a snapshot", Part::Loads, restart, look_at_load),
    Job::new("loading an AOF", Part::Loads, restart, look_at_load).with_aof(),
];

/// The file that a tool writes.
const FETCHED: &str = "fetched.rdb";

/// What the node does in a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The node makes a snapshot of all its keys.
    Sends,
    /// The node gets a full sync.
    Receives,
    /// The node loads its own files.
    Loads,
    /// The node gives slots away.
    Exports,
    /// The node gets slots.
    Imports,
}

impl Part {
    pub fn moves_slots(self) -> bool {
        matches!(self, Part::Exports | Part::Imports)
    }
}

/// How far a job is.
#[derive(Clone, Debug, PartialEq)]
pub enum State {
    /// The job has not taken its cut, or does not show its progress.
    Waiting,
    /// This part of the job is done.
    Running(f64),
    Done,
    /// The job has reported this failure.
    Failed(String),
}

/// A job that runs in the background.
#[derive(Debug)]
pub struct Job {
    /// The name of its column.
    pub name: &'static str,
    pub(super) part: Part,
    /// Orders the job, so that it is held at its beginning.
    pub(super) order: fn(&mut Stage),
    pub(super) look: fn(&mut Stage) -> State,
    /// Returns the data of a result that no log follows.
    pub(super) result: Option<fn(&mut Stage) -> Data>,
    pub(super) has_all_shards: bool,
    pub(super) has_aof: bool,
}

impl Job {
    const fn new(
        name: &'static str,
        part: Part,
        order: fn(&mut Stage),
        look: fn(&mut Stage) -> State,
    ) -> Job {
        Job { name, part, order, look, result: None, has_all_shards: false, has_aof: false }
    }

    const fn result(self, result: fn(&mut Stage) -> Data) -> Job {
        Job { result: Some(result), ..self }
    }

    const fn of_all_shards(self) -> Job {
        Job { has_all_shards: true, ..self }
    }

    const fn with_aof(self) -> Job {
        Job { has_aof: true, ..self }
    }
}

fn command(stage: &Stage, words: &[&str]) {
    ask(stage.port(), &[words.to_vec()]).unwrap_or_else(|why| panic!("{words:?}: {why}"));
}

fn bgsave(stage: &mut Stage) {
    command(stage, &["SAVE"]);
    stage.keep(stage.directory().join("dump.rdb"));
    stage.write_some();
    stage.baseline = stage.await_idle().number("rdb_saves");
    stage.pace.hold(stage.port(), SAVING);
    command(stage, &["BGSAVE"]);
}

fn written(info: &Info) -> State {
    match info.number("current_save_keys_total") {
        0.0 => State::Waiting,
        total => State::Running(info.number("current_save_keys_processed") / total),
    }
}

fn look_at_save(stage: &mut Stage) -> State {
    let info = Info::of(stage.port());
    match info.text("rdb_last_bgsave_status") {
        "err" => State::Failed("rdb_last_bgsave_status:err".into()),
        _ if info.has("rdb_bgsave_in_progress") && info.number("rdb_saves") == stage.baseline => {
            written(&info)
        }
        _ => State::Done,
    }
}

/// Returns the newest snapshot. A save that has begun before CONFIG SET `dir` may end in either directory.
fn dump(stage: &mut Stage) -> Data {
    let mut paths = stage.directories.iter().rev().map(|directory| directory.join("dump.rdb"));
    let path = paths.find(|path| path.exists()).expect("a snapshot");
    stage.load(&path)
}

fn rewrite(stage: &mut Stage) {
    stage.await_idle();
    let files = fs::read_dir(stage.directory().join("appendonlydir")).expect("the AOF").flatten();
    files.filter(|file| text(&file.path()).contains(".base.")).for_each(|file| stage.keep(file.path()));
    stage.pace.hold(stage.port(), SAVING);
    command(stage, &["BGREWRITEAOF"]);
}

fn look_at_rewrite(stage: &mut Stage) -> State {
    let info = Info::of(stage.port());
    match info.text("aof_last_bgrewrite_status") {
        "err" => State::Failed("aof_last_bgrewrite_status:err".into()),
        // INFO then has the figures of the save that waits.
        _ if info.has("aof_rewrite_in_progress") && info.has("rdb_bgsave_in_progress") => State::Waiting,
        _ if info.has("aof_rewrite_in_progress") || info.has("aof_rewrite_scheduled") => written(&info),
        _ => State::Done,
    }
}

fn feed_replica(stage: &mut Stage) {
    stage.pace.hold(stage.port(), SAVING);
    stage.baseline = stage.nodes.len() as f64;
    stage.add_replica();
}

fn received(info: &Info) -> State {
    match info.number("master_sync_read_bytes") {
        _ if info.text("master_link_status") == "up" => State::Done,
        0.0 => State::Waiting,
        bytes => State::Running(bytes / BYTES as f64),
    }
}

fn look_at_replica(stage: &mut Stage) -> State {
    received(&Info::of(stage.nodes[stage.baseline as usize].port()))
}

fn receive(stage: &mut Stage) {
    stage.pace.hold(stage.entry, SAVING);
    stage.follow(stage.port(), stage.entry);
}

fn look_at_reception(stage: &mut Stage) -> State {
    let info = Info::of(stage.port());
    if info.primary().is_none() {
        return State::Failed("the node is a primary".into());
    }
    match stage.disk.is_some() && stage.nodes[0].log().contains("No space left on device") {
        true => State::Failed("no space".into()),
        false => received(&info),
    }
}

fn load_sync(stage: &mut Stage) {
    stage.pace.hold(stage.port(), LOADING);
    stage.follow(stage.port(), stage.entry);
}

fn look_at_load_of_sync(stage: &mut Stage) -> State {
    match look_at_load(stage) {
        State::Done => match look_at_reception(stage) {
            State::Running(_) => State::Waiting,
            state => state,
        },
        state => state,
    }
}

/// Stops the node, and starts it from a snapshot, or from an AOF with a base and later writes.
fn restart(stage: &mut Stage) {
    if stage.await_idle().has("aof_enabled") {
        command(stage, &["BGREWRITEAOF"]);
        stage.await_idle();
        stage.write_some();
    } else {
        command(stage, &["SAVE"]);
    }
    let port = stage.port();
    stage.pace.hold(port, LOADING);
    let mut stopped = stage.nodes.remove(0).stop().with(LOADING, HOLD);
    if stage.entry != port {
        stopped = stopped.with("replicaof", &format!("127.0.0.1 {}", stage.entry));
    }
    stage.nodes.insert(0, stopped.start_loading());
}

fn look_at_load(stage: &mut Stage) -> State {
    let info = Info::of(stage.port());
    match info.has("loading") {
        true => State::Running(info.number("loading_loaded_perc") / 100.0),
        false => State::Done,
    }
}

/// Starts a tool that fetches a snapshot.
fn start_tool(stage: &mut Stage, program: &Path, args: &[&str]) {
    stage.pace.hold(stage.port(), SAVING);
    stage.baseline = Info::of(stage.port()).number("total_net_repl_output_bytes");
    let log = File::create(stage.nodes[0].dir().join("tool.log")).expect("our own directory");
    let mut command = Command::new(program);
    command.args(args).stdout(log.try_clone().expect("a descriptor")).stderr(log);
    stage.tool = Some(command.spawn().expect("the tool starts"));
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn backup(stage: &mut Stage) {
    let (from, to) = (address(stage.port()), stage.path("backup"));
    stage.keep(to.clone());
    start_tool(stage, &program().path, &["backup", "--from", &from, "--to", text(&to)]);
}

/// Returns whether a backup has asked the node again, because a slot arrived before the tool's second look at the cluster.
pub fn has_second_snapshot(stage: &Stage) -> bool {
    stage.path(&format!("backup/127.0.0.1-{}-2.rdb", stage.port())).exists()
}

fn export(stage: &mut Stage) {
    let (from, to) = (address(stage.port()), stage.path(FETCHED));
    stage.keep(to.clone());
    start_tool(stage, &program().path, &["export", "--from", &from, "--to", text(&to)]);
}

/// This tool writes straight into its file, so only its exit code tells of a failure.
fn fetch_by_cli(stage: &mut Stage) {
    let (port, to) = (stage.port().to_string(), stage.path(FETCHED));
    start_tool(stage, &redis_tool("redis-cli"), &["-p", &port, "--rdb", text(&to)]);
}

fn look_at_tool(stage: &mut Stage) -> State {
    /// More bytes than a node sends before the head of a snapshot, and fewer than that has.
    const HEAD: f64 = 120.0;
    match stage.tool.as_mut().expect("it was started").try_wait().expect("our own child") {
        Some(status) if status.success() => State::Done,
        Some(_) => {
            State::Failed(fs::read_to_string(stage.nodes[0].dir().join("tool.log")).expect("our own file"))
        }
        None => match Info::of(stage.port()).number("total_net_repl_output_bytes") - stage.baseline {
            ..HEAD => State::Waiting,
            bytes => State::Running(bytes / BYTES as f64),
        },
    }
}

fn fetched(stage: &mut Stage) -> Data {
    stage.load(&stage.path(FETCHED))
}

fn restored(stage: &mut Stage) -> Data {
    let reader = stage.reader(|setup| setup);
    tools::run_ok(&["restore", "--from", text(&stage.path("backup")), "--to", &address(reader.port())]);
    data::read(reader.port(), false).expect("the node serves")
}

/// Orders an atomic migration of a range of slots.
pub fn migrate(from: u16, to: u16, first: u16, last: u16) {
    let id = ask(to, &[vec!["CLUSTER", "MYID"]]).expect("the node answers")[0].text();
    let (first, last) = (first.to_string(), last.to_string());
    ask(from, &[vec!["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &first, &last, "NODE", &id]])
        .expect("the move is accepted");
}

/// Returns the fields of a node's migrations, the newest first.
pub fn migrations(port: u16) -> Vec<HashMap<String, String>> {
    let reply = ask(port, &[vec!["CLUSTER", "GETSLOTMIGRATIONS"]]).expect("the node answers");
    let jobs = reply[0].items().iter();
    jobs.map(|job| job.items().chunks(2).map(|field| (field[0].text(), field[1].text())).collect()).collect()
}

/// Waits until a node has no migration that is under way.
pub fn await_migrations(port: u16) {
    wait::until_ok("the migrations end", PATIENCE, || {
        let mut jobs = migrations(port).into_iter();
        let open = jobs.find(|job| !["success", "failed", "cancelled"].contains(&&*job["state"]));
        open.map_or(Ok(()), |job| Err(format!("{job:?}")))
    });
}

/// Returns the ports of the source and the target of the job.
fn ends(stage: &Stage) -> (u16, u16) {
    let source = usize::from(stage.part == Part::Imports);
    (stage.nodes[source].port(), stage.nodes[1 - source].port())
}

/// Moves all keys but those with the last tag.
fn move_slots(stage: &mut Stage) {
    let (source, target) = ends(stage);
    stage.pace.hold(source, SAVING);
    stage.baseline = Info::of(target).keys();
    migrate(source, target, 0, BULK[BULK.len() - 2].1);
}

fn look_at_move(stage: &mut Stage) -> State {
    let (source, target) = ends(stage);
    let job = migrations(source).into_iter().rfind(|job| job["operation"] == "EXPORT");
    let Some(job) = job else { return State::Failed("the source has started again".into()) };
    match &*job["state"] {
        "success" => State::Done,
        "failed" | "cancelled" => {
            assert!(job["state"] == "cancelled" || !job["message"].is_empty(), "no reason: {job:?}");
            State::Failed(job["message"].clone())
        }
        "snapshotting" => State::Running((Info::of(target).keys() - stage.baseline).max(0.0) / KEYS as f64),
        "replicating" | "waiting-to-pause" | "failover-paused" | "failover-granted" => State::Running(1.0),
        _ => State::Waiting,
    }
}
