//! Measures how long clients wait when requests come at a steady rate, whatever the server does.
//!
//! ```text
//!     send the requests that are due, to each client in turn --> read replies until the next one is due
//!     wait = the reply's last byte - the time when the request was due
//! ```
//!
//! A client that sends its next request only after the last reply would ask nothing while the server stands still. Here all
//! requests that were due meanwhile count with their full wait.
//!
//! One thread has all clients. With a thread for each, they would mostly measure how long they wait for a processor.

use crate::servers::PATIENCE;
use ringslot_tests::random::Random;
use ringslot_tests::reply::quoted;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// How many clients send requests, unless the user chooses.
pub const CLIENTS: usize = 50;
/// How long a server's capacity is measured, unless the user chooses.
pub const CAPACITY: Duration = Duration::from_secs(4);

/// The requests of a load.
pub trait Requests {
    /// Returns the request with this number, and the reply that it has to get.
    fn request(&self, number: u64) -> (Vec<u8>, &[u8]);
}

/// Clients, and how long they have waited for their replies.
struct Load<'a, R> {
    requests: &'a R,
    streams: Vec<TcpStream>,
    /// The open requests of each client: when they were due, and the bytes of the reply that are missing.
    open: Vec<VecDeque<(Instant, &'a [u8])>>,
    sent: usize,
    waits: Vec<Duration>,
    buffer: Vec<u8>,
}

impl<'a, R: Requests> Load<'a, R> {
    fn connect(port: u16, clients: usize, requests: &'a R) -> Self {
        let connect = |_| {
            let stream = TcpStream::connect(("127.0.0.1", port)).expect("the server accepts");
            stream.set_nodelay(true).expect("a TCP socket");
            stream.set_read_timeout(Some(PATIENCE)).expect("the time is not zero");
            stream
        };
        let (streams, open) = ((0..clients).map(connect).collect(), vec![VecDeque::new(); clients]);
        Load { requests, streams, open, sent: 0, waits: Vec::new(), buffer: vec![0; 64 << 10] }
    }

    fn send(&mut self, client: usize, due: Instant) {
        let (request, reply) = self.requests.request(self.sent as u64);
        self.streams[client].write_all(&request).expect("the server reads");
        self.open[client].push_back((due, reply));
        self.sent += 1;
    }

    /// Reads the replies that have come, or waits for the first one until a deadline.
    fn receive(&mut self, deadline: Option<Instant>) {
        let waiting: Vec<usize> =
            (0..self.open.len()).filter(|&client| !self.open[client].is_empty()).collect();
        let mut polled: Vec<_> =
            waiting.iter().map(|&client| PollFd::new(&self.streams[client], PollFlags::IN)).collect();
        let patience = deadline.map_or(PATIENCE, |at| at.saturating_duration_since(Instant::now()));
        let patience = Timespec::try_from(patience).expect("a short time");
        let ready = rustix::io::retry_on_intr(|| poll(&mut polled, Some(&patience))).expect("open sockets");
        assert!(ready > 0 || deadline.is_some(), "the server answers no client");
        let are_ready: Vec<bool> = polled.iter().map(|polled| !polled.revents().is_empty()).collect();
        for (&client, _) in waiting.iter().zip(are_ready).filter(|&(_, is_ready)| is_ready) {
            self.read(client);
        }
    }

    /// Reads once from a client's socket, and waits if nothing has come.
    fn read(&mut self, client: usize) {
        let length = (&self.streams[client]).read(&mut self.buffer).expect("a reply");
        assert!(length > 0, "the server has closed a connection");
        let mut bytes = &self.buffer[..length];
        while !bytes.is_empty() {
            let (due, missing) = self.open[client].front_mut().expect("each reply has a request");
            let length = bytes.len().min(missing.len());
            assert!(bytes[..length] == missing[..length], "a wrong reply: {}", quoted(bytes, 200));
            (bytes, *missing) = (&bytes[length..], &missing[length..]);
            if missing.is_empty() {
                self.waits.push(due.elapsed());
                self.open[client].pop_front();
            }
        }
    }

    /// Waits for the last replies. Returns all waits, in the order of the replies.
    fn finish(mut self) -> Vec<Duration> {
        while self.waits.len() < self.sent {
            self.receive(None);
        }
        self.waits
    }
}

/// Returns how many requests a second the server answers if each client sends the next one as soon as it has its reply.
/// `is_over` gets the time and the number of replies so far.
pub fn closed_loop(
    port: u16,
    clients: usize,
    requests: &impl Requests,
    is_over: impl Fn(Duration, usize) -> bool,
) -> f64 {
    let (mut load, start) = (Load::connect(port, clients, requests), Instant::now());
    while !is_over(start.elapsed(), load.waits.len()) {
        for client in 0..clients {
            if load.open[client].is_empty() {
                load.send(client, Instant::now());
            }
        }
        load.receive(None);
    }
    load.waits.len() as f64 / start.elapsed().as_secs_f64()
}

/// Does the same as [`closed_loop`] with two system calls a request, so that the server is more likely the limit: it reads the
/// replies in a fixed order. Returns all waits.
pub fn in_rotation(port: u16, requests: &impl Requests, time: Duration) -> Vec<Duration> {
    let (mut load, start) = (Load::connect(port, CLIENTS, requests), Instant::now());
    while start.elapsed() < time {
        for client in 0..CLIENTS {
            while !load.open[client].is_empty() {
                load.read(client);
            }
            load.send(client, Instant::now());
        }
    }
    load.finish()
}

/// Connects clients. Returns a function that lets them send so many requests in turns, each after the reply to the one before.
pub fn one_at_a_time(port: u16, requests: &impl Requests, count: usize) -> impl FnMut() + '_ {
    let mut load = Load::connect(port, CLIENTS, requests);
    let mut send = move |count| {
        for _ in 0..count {
            load.send(load.sent % CLIENTS, Instant::now());
            while load.waits.len() < load.sent {
                load.receive(None);
            }
        }
    };
    // The first request of a connection costs more.
    send(CLIENTS);
    move || send(count)
}

/// Returns the rate of a [`closed_loop`] that lasts so long.
pub fn capacity(port: u16, requests: &impl Requests, time: Duration) -> f64 {
    closed_loop(port, CLIENTS, requests, |elapsed, _| elapsed >= time)
}

/// Sends so many requests a second until `is_over`. Returns all waits, in the order of the replies.
pub fn waits(port: u16, requests: &impl Requests, rate: f64, is_over: impl Fn() -> bool) -> Vec<Duration> {
    waits_with_gaps(port, requests, || 1.0 / rate, is_over)
}

/// Does the same as [`waits`] for a time, with requests that come independently of each other.
pub fn waits_at_random(port: u16, requests: &impl Requests, rate: f64, time: Duration) -> Vec<Duration> {
    let mut random = Random::new(1);
    let gap = || -((random.next_u64() as f64 + 1.0) / u64::MAX as f64).ln() / rate;
    waits_with_gaps(port, requests, gap, is_past(time))
}

/// Returns a function that tells whether so much time has passed since its first call, when the clients have connected.
pub fn is_past(time: Duration) -> impl Fn() -> bool {
    let start = std::cell::OnceCell::new();
    move || start.get_or_init(Instant::now).elapsed() > time
}

/// Runs `work` with exact sleeps. By default the kernel ends one up to 50 microseconds late, which would count as the server's
/// latency. A server that `work` starts would inherit the setting.
pub fn end_sleeps_on_time<T>(work: impl FnOnce() -> T) -> T {
    // 0 stands for the default.
    let set_slack = |ns: &str| std::fs::write("/proc/self/timerslack_ns", ns);
    if let Err(error) = set_slack("1") {
        eprintln!("Latencies are up to 50 microseconds too high: the timer slack cannot be set: {error}");
        return work();
    }
    let result = work();
    set_slack("0").expect("it was set before");
    result
}

/// `gap` gives the seconds from each request to the next.
fn waits_with_gaps(
    port: u16,
    requests: &impl Requests,
    mut gap: impl FnMut() -> f64,
    is_over: impl Fn() -> bool,
) -> Vec<Duration> {
    let (mut load, mut due) = (Load::connect(port, CLIENTS, requests), Instant::now());
    while !is_over() {
        let now = Instant::now();
        while due <= now {
            load.send(load.sent % CLIENTS, due);
            due += Duration::from_secs_f64(gap().max(0.0));
        }
        load.receive(Some(due));
    }
    load.finish()
}

/// Returns the wait that this part of all waits does not exceed.
pub fn percentile(waits: &[Duration], part: f64) -> Duration {
    let mut waits = waits.to_vec();
    waits.sort_unstable();
    let at = (waits.len() as f64 * part) as usize;
    waits.get(at.min(waits.len().saturating_sub(1))).copied().unwrap_or_default()
}
