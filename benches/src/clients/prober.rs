//! Measures the latency of one client while another one does something.
//!
//! ```text
//!     PING, GET, PING, GET ..      one at a time, for as long as the prober lives
//!     wait      from the request's first byte to the reply's last
//!     own       the wait, without the time in which the server's thread or this one waited for a processor
//! ```
//!
//! If other programs use the processor too, `own` is the part that the server causes, with the network and the
//! hypervisor. The kernel counts the time that a thread waited for a processor, up to the moment at which it ran (the
//! second field of `/proc/<pid>/task/<tid>/schedstat`).

use ringslot_tests::client::Client;
use ringslot_tests::server::Server;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The name of the thread that serves clients on a server of one core.
const SERVING_THREAD: &str = "core-0";

/// The waits between two calls of [`Prober::take`].
#[derive(Clone, Debug, Default)]
pub struct Waits {
    /// The number of requests.
    pub count: usize,
    /// The longest wait.
    pub longest: Duration,
    /// The longest own wait.
    pub longest_own: Duration,
    /// The number of own waits above a millisecond.
    pub above_a_ms: usize,
    /// The own and the whole time of each wait.
    all: Vec<(Duration, Duration)>,
}

impl Waits {
    /// The 99th percentiles of own and of whole waits.
    pub fn p99(&self) -> (Duration, Duration) {
        let of = |wait: fn(&(Duration, Duration)) -> Duration| {
            let mut waits: Vec<Duration> = self.all.iter().map(wait).collect();
            waits.sort_unstable();
            waits.get(waits.len() * 99 / 100).copied().unwrap_or_default()
        };
        (of(|wait| wait.0), of(|wait| wait.1))
    }
}

/// A client that sends one small request after the other.
#[derive(Debug)]
pub struct Prober {
    shared: Arc<Shared>,
    thread: Option<std::thread::JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    waits: Mutex<Waits>,
    stop: AtomicBool,
}

/// How long a thread has waited for a processor.
struct Queueing(File);

impl Queueing {
    fn of(task: &str) -> Queueing {
        let path = format!("/proc/{task}/schedstat");
        Queueing(File::open(&path).unwrap_or_else(|e| panic!("{path}: {e}")))
    }

    fn so_far(&self) -> Duration {
        let mut text = [0; 80];
        let read = self.0.read_at(&mut text, 0).unwrap_or(0);
        let text = std::str::from_utf8(&text[..read]).unwrap_or("");
        Duration::from_nanos(text.split_whitespace().nth(1).and_then(|ns| ns.parse().ok()).unwrap_or(0))
    }
}

impl Prober {
    /// Begins to send requests. The key that they read must exist.
    pub fn start(server: &Server, key: &str) -> Prober {
        let shared = Arc::new(Shared::default());
        let (mut client, task) = (server.client(), serving_task(server.pid()));
        let thread = {
            let (shared, key) = (shared.clone(), key.to_owned());
            std::thread::spawn(move || {
                let queues = [Queueing::of(&task), Queueing::of("thread-self")];
                let queued = || queues.iter().map(Queueing::so_far).sum::<Duration>();
                while !shared.stop.load(Ordering::Relaxed) {
                    for words in [&["PING"][..], &["GET", &key]] {
                        ask(&mut client, words, &queued, &shared);
                    }
                }
            })
        };
        Prober { shared, thread: Some(thread) }
    }

    /// The waits since the last call.
    pub fn take(&self) -> Waits {
        std::mem::take(&mut self.shared.waits.lock().expect("the prober does not panic with it"))
    }
}

fn ask(client: &mut Client, words: &[&str], queued: &dyn Fn() -> Duration, shared: &Shared) {
    let (before, start) = (queued(), Instant::now());
    client.call(words);
    let wait = start.elapsed();
    let own = wait.saturating_sub(queued() - before);
    let mut waits = shared.waits.lock().expect("nobody panics with it");
    waits.count += 1;
    waits.longest = waits.longest.max(wait);
    waits.longest_own = waits.longest_own.max(own);
    waits.above_a_ms += usize::from(own > Duration::from_millis(1));
    waits.all.push((own, wait));
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The thread that serves clients: the first core of Ringslot, or the first thread of Redis.
fn serving_task(pid: u32) -> String {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).expect("the server runs");
    let core = tasks.flatten().map(|task| task.path()).find(|task| {
        std::fs::read_to_string(task.join("comm")).is_ok_and(|name| name.trim() == SERVING_THREAD)
    });
    let thread = core.and_then(|task| Some(task.file_name()?.to_string_lossy().into_owned()));
    format!("{pid}/task/{}", thread.unwrap_or_else(|| pid.to_string()))
}
