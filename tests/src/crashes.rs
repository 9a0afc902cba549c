//! Crashes a node again and again while clients write, and compares what it has afterwards with what they were told.
//!
//! ```text
//!     start ─► clients write; BGSAVE, BGREWRITEAOF, FLUSHALL ─► kill -9 ─► start, kill, start ... ─► compare ─► next cycle
//! ```
//!
//! These promises are tested:
//! 1. Every acknowledged write is there. After a power cut with `appendfsync everysec`, those of the last seconds may be missing.
//! 2. A transaction, an MSET and a script are there as a whole or not at all.
//! 3. What a client wrote later is there only with all that it wrote earlier. The same holds between clients: a write is not
//!    there if one is missing that was acknowledged before the other was sent.
//! 4. Nothing else is there.
//!
//! A crash of the process takes nothing that the kernel has, so by itself it does not show whether the node has called fsync.
//! [`Options::power_cuts`] damages what was not synchronised.

mod account;
mod data;
mod power;
mod read;
mod writer;

use crate::client::Client;
use crate::process;
use crate::random::Random;
use crate::reply::Value;
use crate::server::{STOP_DEADLINE, Server, Setup, TempDir, free_port};
use account::{Form, Survivors, Write, find_survivors};
use data::{Change, Data, Entry, Span};
use power::cut_power;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use writer::{Flushes, History, write_until_end};

/// How old a write may be that a power cut loses with `appendfsync everysec`, milliseconds. An fsync may take long on a busy
/// machine.
const POWER_LOSS_MS: u64 = 5000;
/// The database of the keys that only make the files longer.
const FILLED_DB: usize = 15;
/// Creates the keys that only make the files longer.
const FILL: &str =
    "for i = 1, tonumber(ARGV[1]) do redis.call('SET', 'filler:' .. i, ARGV[2]) end return 'OK'";
/// The name of the copy of a node's files.
const KEPT: &str = "crashed-node";
/// How often one start is interrupted at most.
const INTERRUPTED_STARTS: usize = 3;

/// How the node keeps its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    /// A journal, with `appendfsync always`.
    Always,
    /// A journal, with `appendfsync everysec`.
    EverySec,
    /// A journal, with `appendfsync no`.
    No,
    /// Snapshots alone. Acknowledged writes may be missing, but the other promises hold.
    Snapshots,
}

/// The options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed of all random choices. The moments at which the node gets its requests are not repeated.
    pub seed: u64,
    /// How often the node is ended.
    pub cycles: usize,
    /// How many data cores the node has.
    pub cores: usize,
    /// How the node keeps its data.
    pub policy: Policy,
    /// How many clients write.
    pub clients: usize,
    /// Whether the node is sometimes told to end (SIGTERM). Then every acknowledged write has to be there.
    pub stops: bool,
    /// Whether the end of the journal is damaged after a crash, as far as it was not synchronised. That makes sense with
    /// `appendfsync everysec` alone: with `always`, a file does not tell that its last frame is safe.
    pub power_cuts: bool,
    /// How long clients write in a cycle at most, milliseconds.
    pub longest_ms: usize,
    /// How many keys only make the files longer, so that a crash meets a node that loads or rewrites them.
    pub filler: usize,
    /// The directory for a copy of the node's files as they were after the last crash. Its name is `crashed-node`.
    pub keep: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            seed: 1,
            cycles: 10,
            cores: 2,
            policy: Policy::Always,
            clients: 6,
            stops: true,
            power_cuts: false,
            longest_ms: 1000,
            filler: 50_000,
            keep: None,
        }
    }
}

/// What a run has found.
#[derive(Debug, Default)]
pub struct Report {
    /// How often the node was ended.
    pub cycles: usize,
    /// How many writes were acknowledged.
    pub acknowledged: usize,
    /// How many of these were missing, and were allowed to be.
    pub missing: usize,
    /// How many writes were there although no client had got their replies.
    pub unanswered: usize,
    /// How often the node was ended while it wrote a snapshot or a base of the journal.
    pub during_snapshots: usize,
    /// How often the node was ended while it loaded its data.
    pub during_loads: usize,
    /// How often the end of the journal was damaged.
    pub power_cuts: usize,
    /// The broken promise that has ended the run.
    pub failure: Option<String>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} ends, {} during snapshots, {} with a damaged journal, and {} during loads; {} writes acknowledged, {} of them allowed to be missing and \
             missing; {} there without a reply",
            self.cycles,
            self.during_snapshots,
            self.power_cuts,
            self.during_loads,
            self.acknowledged,
            self.missing,
            self.unanswered
        )?;
        match &self.failure {
            Some(failure) => write!(f, "FAILED: {failure}"),
            None => write!(f, "All promises were kept."),
        }
    }
}

/// Returns the time of the system clock, unix milliseconds.
fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// Runs cycles until a promise is broken or all are over.
pub fn run(options: &Options) -> Report {
    let mut run = Run {
        options: options.clone(),
        port: free_port(),
        dir: TempDir::new("crashes"),
        random: Random::new(options.seed),
        data: vec![Data::new(); options.clients + 1],
        report: Report::default(),
    };
    if let Err(failure) = run.all_cycles() {
        let Report { cycles, .. } = run.report;
        let Options { seed, policy, cores, .. } = options;
        run.report.failure =
            Some(format!("seed {seed}, {policy:?} on {cores} cores, after {cycles} ends: {failure}"));
    }
    run.report
}

fn setup(options: &Options) -> Setup {
    let setup = Setup::subject(options.cores).with("save", "1 2000").with("loglevel", "verbose");
    let appendfsync = match options.policy {
        Policy::Snapshots => return setup,
        Policy::Always => "always",
        Policy::EverySec => "everysec",
        Policy::No => "no",
    };
    // A rewrite begins by itself some times in a cycle.
    setup.with("appendonly", "yes").with("appendfsync", appendfsync).with("auto-aof-rewrite-min-size", "2mb")
}

struct Run {
    options: Options,
    port: u16,
    dir: TempDir,
    random: Random,
    /// What each client's database has. The last one stands for the keys that make files longer: it has their number.
    data: Vec<Data>,
    report: Report,
}

/// How a node ended.
struct End {
    pid: u32,
    at_ms: u64,
    is_orderly: bool,
}

impl Run {
    fn all_cycles(&mut self) -> Result<(), String> {
        let mut node = self.start()?;
        for _ in 0..self.options.cycles {
            node = self.cycle(node)?;
        }
        Ok(())
    }

    /// Lets clients write, ends the node, starts it again and compares. Returns the node, or which promise was broken.
    fn cycle(&mut self, node: Server) -> Result<Server, String> {
        let flushes = Flushes::default();
        let port = self.port;
        let filled = self.fill();
        let seed = self.random.next_u64();
        let (mut histories, end) = thread::scope(|scope| {
            let write = |db: usize| {
                let flushes = &flushes;
                move || write_until_end(port, db, &mut Random::new(seed ^ db as u64), flushes)
            };
            let writers: Vec<_> = (0..self.options.clients).map(|db| scope.spawn(write(db))).collect();
            let end = self.disturb_and_end(node, &flushes);
            let histories = writers.into_iter().map(|writer| writer.join().expect("a writer returns"));
            (histories.collect::<Vec<History>>(), end)
        });
        self.report.cycles += 1;
        let flushes = flushes.into_inner().unwrap_or_else(PoisonError::into_inner);
        let flushed =
            flushes.into_iter().map(|(sent_ms, acknowledged_ms)| Write::flush(sent_ms, acknowledged_ms));
        histories.push(History { writes: filled.into_iter().chain(flushed).collect(), complaint: None });
        let is_crash = end.as_ref().is_ok_and(|end| !end.is_orderly);
        if self.options.power_cuts && is_crash {
            let cut = cut_power(self.dir.path(), &mut self.random)
                .map_err(|error| format!("the journal: {error}"))?;
            self.report.power_cuts += usize::from(cut > 0);
        }
        if let Some(directory) = &self.options.keep {
            copy(self.dir.path(), &directory.join(KEPT))
                .map_err(|error| format!("copy the files: {error}"))?;
        }
        let end = end?;
        if let Some(complaint) = histories.iter().find_map(|history| history.complaint.clone()) {
            return Err(format!("a client got {complaint}"));
        }
        self.report.during_snapshots += usize::from(self.has_unfinished_snapshot(end.pid));
        let node = self.start_again()?;
        self.compare(&histories, &end).map(|()| node)
    }

    /// Returns whether a process has left a snapshot that is not complete.
    fn has_unfinished_snapshot(&self, pid: u32) -> bool {
        let is_snapshot = |name: &str| name.starts_with("temp-") && name.contains(&format!("-{pid}."));
        let names =
            fs::read_dir(self.dir.path()).into_iter().flatten().flatten().map(|file| file.file_name());
        names.into_iter().any(|name| is_snapshot(&name.to_string_lossy()))
    }

    /// Creates the keys that make the files longer, if FLUSHALL has removed them.
    fn fill(&mut self) -> Option<Write> {
        let is_there = !self.data.last().expect("one more than there are clients").is_empty();
        if is_there || self.options.filler == 0 {
            return None;
        }
        let count = self.options.filler.to_string();
        let mut client = self.client(FILLED_DB).with_deadline(Duration::from_secs(60));
        let sent_ms = now_ms();
        assert_eq!(client.call(&["EVAL", FILL, "0", &count, &"filler".repeat(10)]).text(), "OK");
        let changes = vec![("s".to_string(), Change::Set(count, None))];
        Some(Write { form: Form::Script, changes, sent_ms, acknowledged_ms: Some(now_ms()) })
    }

    /// Sends the node requests that concern its files, and ends it at a random moment.
    fn disturb_and_end(&mut self, node: Server, flushes: &Flushes) -> Result<End, String> {
        let pause =
            |random: &mut Random, ms: usize| thread::sleep(Duration::from_millis(random.below(ms) as u64));
        pause(&mut self.random, self.options.longest_ms);
        let mut client = self.client(0);
        let requests: &[&str] = match self.random.below(8) {
            0 | 1 => &["BGSAVE"],
            2 | 3 => &["BGREWRITEAOF"],
            4 => &["BGREWRITEAOF", "BGSAVE SCHEDULE"],
            5 => &["FLUSHALL"],
            6 => &["BGREWRITEAOF", "FLUSHALL"],
            _ => &[],
        };
        for request in requests {
            // The reply may be an error: a snapshot that a save point began is under way.
            if *request != "FLUSHALL" {
                let _ = client.try_call(&request.split(' ').collect::<Vec<_>>());
                continue;
            }
            let mut flushes = flushes.write().unwrap_or_else(PoisonError::into_inner);
            let sent_ms = now_ms();
            let _ = client.send(&[request]);
            // Some nodes end before they have answered.
            let is_awaited = self.random.one_in(2);
            let is_done =
                is_awaited && client.try_read().is_ok_and(|reply| reply == Value::Simple("OK".into()));
            flushes.push((sent_ms, is_done.then(now_ms)));
            if !is_awaited {
                // No client may write before the node has ended: its writes could come before or after FLUSHALL.
                pause(&mut self.random, 20);
                return self.end(node, false);
            }
        }
        pause(&mut self.random, 100);
        let is_orderly = self.random.one_in(10) && self.options.stops;
        self.end(node, is_orderly)
    }

    fn end(&mut self, mut node: Server, is_orderly: bool) -> Result<End, String> {
        let (pid, at_ms) = (node.pid(), now_ms());
        if is_orderly {
            process::terminate(pid);
            match node.wait_end(STOP_DEADLINE) {
                Some(status) if status.success() => {}
                Some(status) => return Err(format!("after SIGTERM, the node has ended with {status}")),
                None => return Err(format!("after SIGTERM, the node runs for {STOP_DEADLINE:?}")),
            }
        }
        // Dropping a server sends SIGKILL.
        drop(node);
        Ok(End { pid, at_ms, is_orderly })
    }

    /// Starts the node again. Some starts are interrupted while the node loads its data.
    fn start_again(&mut self) -> Result<Server, String> {
        let interruptions = if self.random.one_in(3) { 1 + self.random.below(INTERRUPTED_STARTS) } else { 0 };
        for _ in 0..interruptions {
            let mut node = self.spawn();
            thread::sleep(Duration::from_millis(self.random.below(400) as u64));
            if let Some(status) = node.wait_end(Duration::ZERO) {
                return Err(format!("the node has ended with {status}"));
            }
            drop(node);
            self.report.during_loads += 1;
        }
        self.start()
    }

    fn spawn(&self) -> Server {
        setup(&self.options).spawn_in(self.port, self.dir.path())
    }

    /// Starts the node, and waits until it has loaded its data. Fails if it does not serve clients then.
    fn start(&self) -> Result<Server, String> {
        let mut node = self.spawn();
        node.await_up().map_err(|why| format!("the node does not start: {why}"))?;
        match node.client().call(&["PING"]) {
            Value::Error(error) => Err(format!("the node answers PING with {error}\n{}", node.log_tail())),
            _ => Ok(node),
        }
    }

    /// Connects to a database of the node.
    fn client(&self, db: usize) -> Client {
        let mut client = Client::to_port(self.port);
        client.call(&["SELECT", &db.to_string()]).ok();
        client
    }

    /// Compares the node's data with the accounts of the clients.
    fn compare(&mut self, histories: &[History], end: &End) -> Result<(), String> {
        let oldest_loss_ms = match self.options.policy {
            _ if end.is_orderly => u64::MAX,
            Policy::EverySec if self.options.power_cuts => end.at_ms.saturating_sub(POWER_LOSS_MS),
            Policy::Always | Policy::EverySec | Policy::No => u64::MAX,
            Policy::Snapshots => 0,
        };
        let mut all = Vec::new();
        for (db, history) in histories.iter().enumerate() {
            let writes = &history.writes;
            let is_required = |write: &&Write| write.acknowledged_ms.is_some_and(|at| at < oldest_loss_ms);
            let required = writes.iter().take_while(is_required).count();
            let (actual, read) = match db == self.options.clients {
                true => self.read_filler(),
                false => read::read_all(&mut self.client(db)),
            };
            let survivors =
                find_survivors(&self.data[db], writes, required, &actual, read).map_err(|why| {
                    let how = if end.is_orderly { "SIGTERM" } else { "SIGKILL" };
                    format!("database {db}, {how} at {}: {why}", end.at_ms)
                })?;
            let acknowledged = writes.iter().take_while(|write| write.acknowledged_ms.is_some()).count();
            self.report.acknowledged += acknowledged;
            self.report.missing += acknowledged.saturating_sub(survivors.most);
            self.report.unanswered += survivors.least.saturating_sub(acknowledged);
            all.push((writes, survivors));
            self.data[db] = actual;
        }
        check_order(&all)
    }

    /// Returns the number of keys that make files longer, as the value of one key.
    fn read_filler(&self) -> (Data, Span) {
        let (count, now_ms) = (self.client(FILLED_DB).call(&["DBSIZE"]).text(), now_ms());
        let entry = Entry { value: data::Value::Text(count.clone()), expiry: None };
        let data = if count == "0" { Data::new() } else { Data::from([("s".to_string(), entry)]) };
        (data, (now_ms, now_ms))
    }
}

/// Checks that the writes of all clients that are there are the beginning of one history.
fn check_order(all: &[(&Vec<Write>, Survivors)]) -> Result<(), String> {
    let lost = all.iter().enumerate().filter_map(|(db, (writes, survivors))| {
        let write = writes.get(survivors.most)?;
        Some((write.acknowledged_ms?, db, write))
    });
    let kept = all.iter().enumerate().filter_map(|(db, (writes, survivors))| {
        let write = writes.get(survivors.least.checked_sub(1)?)?;
        Some((write.sent_ms, db, write))
    });
    let lost = lost.min_by_key(|(at, ..)| *at);
    let kept = kept.max_by_key(|(at, ..)| *at);
    if let (Some((lost_ms, lost_db, lost)), Some((kept_ms, kept_db, kept))) = (lost, kept)
        && lost_ms < kept_ms
    {
        return Err(format!(
            "a write is missing in database {lost_db} and a later one is there in {kept_db}:\n  {lost}\n  {kept}"
        ));
    }
    let flushes = |writes: &[Write]| writes.iter().filter(|write| write.form == Form::Flush).count();
    let least = all.iter().map(|(writes, survivors)| flushes(&writes[..survivors.least])).max();
    let most = all.iter().map(|(writes, survivors)| flushes(&writes[..survivors.most])).min();
    match least <= most {
        true => Ok(()),
        false => Err("FLUSHALL has emptied some databases and not others".to_string()),
    }
}

/// Copies a directory to a place that may have an older copy.
fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    match fs::remove_dir_all(to) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        _ => fs::create_dir_all(to)?,
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy(&entry.path(), &target)?,
            false => drop(fs::copy(entry.path(), target)?),
        }
    }
    Ok(())
}
