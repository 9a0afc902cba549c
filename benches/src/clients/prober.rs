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

use crate::clients::open_loop::percentile;
use crate::table::ms;
use ringslot_tests::server::Server;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// The name of the thread that serves clients on a server of one core.
const SERVING_THREAD: &str = "core-0";

/// The waits between two calls of [`Prober::take`].
pub struct Waits {
    pub own: Vec<Duration>,
    pub whole: Vec<Duration>,
}

impl Waits {
    /// The longest own wait.
    pub fn longest_own(&self) -> Duration {
        percentile(&self.own, 1.0)
    }

    /// A percentile of the own waits in milliseconds, and that of the whole waits in parentheses.
    pub fn shown(&self, part: f64, digits: usize) -> String {
        let [own, whole] = [&self.own, &self.whole].map(|waits| ms(percentile(waits, part)));
        format!("{own:.digits$} ({whole:.digits$})")
    }
}

/// A client that sends one small request after the other, and reports the own and the whole time of each.
pub struct Prober(Receiver<(Duration, Duration)>);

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
        let (mut client, task, key) = (server.client(), serving_task(server.pid()), key.to_owned());
        let (report, waits) = channel();
        std::thread::spawn(move || {
            let queues = [Queueing::of(&task), Queueing::of("thread-self")];
            let queued = || queues.iter().map(Queueing::so_far).sum::<Duration>();
            for words in [&["PING"][..], &["GET", &key]].into_iter().cycle() {
                let (before, start) = (queued(), Instant::now());
                let reply = client.try_call(words);
                let wait = start.elapsed();
                if report.send((wait.saturating_sub(queued().saturating_sub(before)), wait)).is_err() {
                    break;
                }
                reply.expect("the server answers the prober");
            }
        });
        Prober(waits)
    }

    /// The waits since the last call.
    pub fn take(&self) -> Waits {
        let (own, whole) = self.0.try_iter().unzip();
        Waits { own, whole }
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
