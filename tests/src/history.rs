//! Keeps all that clients are told about keys to which they append. `history-check` judges that history.
//!
//! ```text
//!     routers ──APPEND of a new token, GET──► History ──with the last value of each key──► Verdict: lost, doubled, stale
//! ```

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use history_check::{Event, Token, Told, Verdict};

use crate::client::Client;
use crate::router::{Answer, Request, Router, command, connect_locally};
use crate::server::Server;
use crate::wait;

/// How long a cluster may take until it serves a key. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(120);
/// The keys of [`History::write_during`]. Each of three equal shards has two of them.
pub const KEYS: [&str; 6] = ["{b}sums", "{f}sums", "{c}sums", "{g}sums", "{a}sums", "{d}sums"];
/// How many writes to each of these keys are acknowledged before a task begins.
const FIRST_WRITES: usize = 20;
/// The pause after each of those writes leaves the processors to the nodes.
const PAUSE: Duration = Duration::from_millis(3);

/// What a client does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// APPEND of a new token.
    Append,
    /// GET.
    Read,
}

/// What all clients of a cluster were told.
pub struct History {
    ports: Vec<u16>,
    connect: fn(u16) -> Result<Client, String>,
    start: Instant,
    last_token: AtomicU32,
    /// The events of each key, with times in microseconds. An event names its node by the port.
    events: Mutex<BTreeMap<String, Vec<Event>>>,
}

impl History {
    /// Returns an empty history of the cluster of these servers.
    pub fn of(servers: &[Server]) -> History {
        History::new(servers.iter().map(Server::port).collect(), connect_locally)
    }

    /// Does the same for nodes to which `connect` leads.
    pub fn new(ports: Vec<u16>, connect: fn(u16) -> Result<Client, String>) -> History {
        let (last_token, events) = Default::default();
        History { ports, connect, start: Instant::now(), last_token, events }
    }

    /// Returns the time since the history began.
    pub fn now_us(&self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }

    /// Returns how many writes were acknowledged.
    pub fn acknowledged(&self) -> usize {
        let events = self.events.lock().expect("no client has panicked");
        events.values().flatten().filter(|event| matches!(event.told, Told::Appended(..))).count()
    }

    /// Sends a pipeline to a node, does something `meanwhile`, and notes what the replies tell. Returns whether the last
    /// command has succeeded.
    pub fn send(
        &self,
        router: &mut Router,
        port: u16,
        commands: &[(String, Access)],
        meanwhile: impl FnOnce(),
    ) -> bool {
        let new_token = || Token(self.last_token.fetch_add(1, Relaxed));
        let notes: Vec<_> =
            commands.iter().map(|(key, access)| (key, (*access == Access::Append).then(new_token))).collect();
        let request = |&(key, token): &(&String, Option<Token>)| match token {
            Some(token) => Request::of(command(&["APPEND", key, &token.to_string()])),
            None => Request::of(command(&["GET", key])),
        };
        let (requests, sent_us): (Vec<_>, _) = (notes.iter().map(request).collect(), self.now_us());
        let sent = router.begin(port, &requests);
        meanwhile();
        let (mut notes, mut has_succeeded) = (notes.into_iter(), false);
        router.receive(sent, |answer| {
            let (key, token) = notes.next().expect("each answer has a request");
            let is_unknown = matches!(answer, Answer::Unknown(_));
            let reply = answer.success();
            has_succeeded = reply.is_ok();
            let told = match (token, reply) {
                (Some(token), Ok(length)) => Told::Appended(token, length.integer() as usize),
                (Some(token), Err(_)) if is_unknown => Told::Unknown(token),
                (Some(token), Err(_)) => Told::Refused(token),
                (None, Ok(value)) => Told::read(&value.text()),
                (None, Err(_)) => return,
            };
            let event = Event { told, node: port.into(), sent: sent_us, answered: self.now_us() };
            self.events.lock().expect("no client has panicked").entry(key.clone()).or_default().push(event);
        });
        has_succeeded
    }

    /// Sends an APPEND to a node, and returns whether it was acknowledged.
    pub fn append(&self, router: &mut Router, port: u16, key: &str) -> bool {
        self.send(router, port, &[(key.into(), Access::Append)], || {})
    }

    /// Starts a writer for each of the [`KEYS`], does a task once all of them are served, and lets them write until it is done.
    pub fn write_during<R>(&self, task: impl FnOnce() -> R) -> R {
        let counts = KEYS.map(|_| AtomicUsize::new(0));
        let writers = KEYS.iter().zip(&counts).map(|(key, count)| {
            let mut router = Router::new(&self.ports, self.connect);
            move || {
                let home = router.home_of(key);
                count.fetch_add(self.append(&mut router, home, key).into(), Relaxed);
            }
        });
        repeat_during(writers, PAUSE, || {
            let all_write = || counts.iter().all(|count| count.load(Relaxed) >= FIRST_WRITES).then_some(());
            wait::until(PATIENCE, all_write).expect("all writers are served");
            task()
        })
    }

    /// Reads the last value of each key, and judges its history. No client may be writing.
    pub fn judge(&self) -> Verdict {
        let (mut verdict, mut router) = (Verdict::default(), Router::new(&self.ports, self.connect));
        for (key, events) in self.events.lock().expect("no client has panicked").iter() {
            let read = || router.call(Request::of(command(&["GET", key]))).success();
            let last = wait::until_ok(&format!("a node serves {key}"), PATIENCE, read);
            verdict.judge(key, events, Some(&last.text()));
        }
        verdict
    }

    /// Panics if an acknowledged write is lost or doubled, or if the verdict has any other finding.
    #[track_caller]
    pub fn assert_holds(&self) {
        let verdict = self.judge();
        let findings: Vec<_> = verdict.findings().collect();
        assert!(findings.is_empty(), "{} findings, the first is: {}", findings.len(), findings[0]);
    }
}

/// Repeats each step on a thread of its own, with a pause before each time, until a task is done or panics.
pub fn repeat_during<R>(
    steps: impl IntoIterator<Item = impl FnMut() + Send>,
    pause: Duration,
    task: impl FnOnce() -> R,
) -> R {
    std::thread::scope(|threads| {
        // A thread ends when its sender is dropped.
        let mut senders = Vec::new();
        for mut step in steps {
            let (sender, end) = mpsc::channel::<()>();
            senders.push(sender);
            threads.spawn(move || {
                while end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                    step();
                }
            });
        }
        task()
    })
}
