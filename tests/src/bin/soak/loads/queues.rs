//! BullMQ, Celery and RQ. Each is a program of `clients/soak` with a producer and a worker, and its accounts are kept here.
//!
//! ```text
//!     to the program      7           add the job with this number
//!     from the program    added 7     the server has acknowledged it
//!                         done 7      the worker has done it
//!                         wrong ...   something has come back changed
//! ```
//!
//! Each job has to be done, unless a crash may have lost it. Celery and RQ also lose a job by themselves if a connection
//! breaks while they fetch it, so they are not held to the jobs that they get between an upset and their recovery.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use ringslot_tests::scripts::{ioredis, redis_py};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::node::{append_to, tail};
use crate::soak::{Outcome, Soak, Tally, lock};

/// A program that does no job for so long after an upset is restarted: client libraries do not survive every failover.
const RESTART_AFTER: Duration = Duration::from_secs(20);
/// A job that may be lost is waited for so long. Then a new one takes its place.
const WRITE_OFF_AFTER: Duration = Duration::from_secs(5);

struct Queue {
    name: &'static str,
    command: Command,
    /// How many jobs are added in a second. None is added while a job of two seconds before is open.
    rate: u32,
    /// Whether the library keeps its jobs when connections break.
    is_reliable: bool,
}

pub fn bullmq(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    Queue { name: "bullmq", command: ioredis("soak/bullmq.mjs"), rate: 45, is_reliable: true }
        .work(soak, tally)
}

pub fn celery(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    Queue { name: "celery", command: redis_py("soak/celery_jobs.py"), rate: 8, is_reliable: false }
        .work(soak, tally)
}

pub fn rq(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    Queue { name: "rq", command: redis_py("soak/rq_jobs.py"), rate: 3, is_reliable: false }.work(soak, tally)
}

/// A job that is not done yet.
struct Job {
    sent: Instant,
    added: Option<Instant>,
}

/// A running program, which ends with all its children when this value is dropped.
struct Program {
    child: Child,
    lines: Receiver<String>,
    started: Instant,
}

impl Program {
    fn start(command: &mut Command) -> Outcome<Program> {
        let mut child = command.spawn().map_err(|e| format!("{command:?}: {e}"))?;
        let output = BufReader::new(child.stdout.take().expect("it is piped"));
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(Program { child, lines, started: Instant::now() })
    }

    /// Has a job added. Returns false if the program has ended.
    fn add(&mut self, number: u64) -> bool {
        self.child.stdin.as_mut().expect("it is piped").write_all(format!("{number}\n").as_bytes()).is_ok()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}

/// The jobs of a queue.
struct Ledger {
    open: BTreeMap<u64, Job>,
    /// When the newest job that is done was sent.
    newest_done: Option<Instant>,
    /// When a job was last done.
    last_done: Instant,
    /// When the program was last seen to work again after an upset.
    recovered: Option<Instant>,
}

impl Ledger {
    fn note(&mut self, line: &str, tally: &mut Tally) -> Outcome {
        match line.split_once(' ').map(|(word, number)| (word, number.parse::<u64>())) {
            Some(("added", Ok(number))) => {
                self.open.entry(number).and_modify(|job| job.added = Some(Instant::now()));
            }
            Some(("done", Ok(number))) => {
                self.last_done = Instant::now();
                if let Some(job) = self.open.remove(&number) {
                    self.newest_done = self.newest_done.max(Some(job.sent));
                    tally.done += 1;
                }
            }
            Some(("wrong", _)) => return Err(line.into()),
            _ => {}
        }
        Ok(())
    }

    /// Stops waiting for the jobs that may be lost. Most of them are done all the same.
    fn write_off(&mut self, soak: &Soak, is_reliable: bool) {
        let upset = soak.last_upset();
        if upset > self.recovered && self.newest_done > upset {
            self.recovered = Some(Instant::now());
        }
        let (recovered, is_upset) = (self.recovered, upset > self.recovered);
        let is_overdue = |job: &Job| job.sent.elapsed() > WRITE_OFF_AFTER;
        self.open.retain(|_, job| match is_reliable {
            true => !(is_overdue(job) && job.added.is_some_and(|added| soak.may_be_lost(job.sent..=added))),
            false if is_upset => !is_overdue(job),
            false => Some(job.sent) > recovered || !is_overdue(job),
        });
    }
}

impl Queue {
    fn work(mut self, soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
        let log = soak.dir.join(format!("{}.log", self.name));
        self.connect(soak);
        self.command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(append_to(&log)?);
        let mut program = Program::start(&mut self.command)?;
        let mut ledger =
            Ledger { open: BTreeMap::new(), newest_done: None, last_done: Instant::now(), recovered: None };
        let mut number = 0;
        while soak.goes_on() {
            std::thread::sleep(Duration::from_secs(1) / self.rate);
            let mut has_ended = false;
            // BullMQ does a job with a priority only when no other one waits. So a worker that is behind must not always have new ones.
            // Nor must jobs that are written off pile up before it.
            let is_upset = !self.is_reliable && soak.last_upset() > ledger.recovered;
            let span = if is_upset { 0 } else { 2 * u64::from(self.rate) };
            if ledger.open.keys().next().is_none_or(|oldest| number - oldest < span) {
                number += 1;
                ledger.open.insert(number, Job { sent: Instant::now(), added: None });
                has_ended = !program.add(number);
            }
            let mut tally = lock(tally);
            program.lines.try_iter().try_for_each(|line| ledger.note(&line, &mut tally))?;
            ledger.write_off(soak, self.is_reliable);
            let oldest = ledger.open.first_key_value();
            tally.balanced =
                ledger.newest_done.min(Some(oldest.map_or_else(Instant::now, |(_, job)| job.sent)));
            tally.awaits = match oldest {
                Some((number, Job { added: Some(_), .. })) => {
                    format!("job {number}, which was added and is not done. See {}", log.display())
                }
                _ => format!("a job to be added. See {}", log.display()),
            };
            drop(tally);
            let upset = soak.last_upset().filter(|&upset| upset > program.started);
            if has_ended && upset.is_none() {
                return Err(format!("the program has ended\n{}", tail(&log)));
            }
            if has_ended || upset.is_some_and(|upset| upset.max(ledger.last_done).elapsed() > RESTART_AFTER) {
                soak.say(&format!("{} has not recovered, and is restarted", self.name));
                drop(program);
                program = Program::start(&mut self.command)?;
                ledger.open.retain(|_, job| self.is_reliable && job.added.is_some());
            }
        }
        Ok(())
    }

    /// Tells the program where the server is.
    fn connect(&mut self, soak: &Soak) {
        let fleet = &soak.fleet;
        let credentials = fleet.credentials.as_ref().filter(|_| soak.setting.has_slots());
        let (Some(credentials), Some((user, password))) = (credentials, fleet.application) else {
            self.command.arg(fleet.gateway.port.to_string());
            return;
        };
        let own = credentials.own.as_ref().expect("clients have a certificate");
        let ports: Vec<_> = fleet.nodes.iter().map(|node| node.port.to_string()).collect();
        self.command.args([
            &ports.join(","),
            user,
            password,
            &credentials.ca_file,
            &own.cert_file,
            &own.key_file,
        ]);
    }
}
