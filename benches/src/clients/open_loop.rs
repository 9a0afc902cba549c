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

use rustix::event::{poll, PollFd, PollFlags, Timespec};
use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// How many clients send requests.
const CLIENTS: usize = 50;
/// How long a server's capacity is measured, unless the user chooses.
pub const CAPACITY: Duration = Duration::from_secs(4);

/// The requests of a load.
pub trait Requests {
    /// Returns the request with this number, and how many bytes its reply has.
    fn request(&self, number: u64) -> (Vec<u8>, usize);
}

/// Clients, and how long they have waited for their replies.
struct Load<'a, R> {
    requests: &'a R,
    streams: Vec<TcpStream>,
    /// The open requests of each client: when they were due, and how many bytes of the reply are missing.
    open: Vec<VecDeque<(Instant, usize)>>,
    sent: usize,
    waits: Vec<Duration>,
    buffer: Vec<u8>,
}

impl<'a, R: Requests> Load<'a, R> {
    fn connect(port: u16, requests: &'a R) -> Self {
        let connect = |_| {
            let stream = TcpStream::connect(("127.0.0.1", port)).expect("the server accepts");
            stream.set_nodelay(true).expect("a TCP socket");
            stream
        };
        let (streams, open) = ((0..CLIENTS).map(connect).collect(), vec![VecDeque::new(); CLIENTS]);
        Load { requests, streams, open, sent: 0, waits: Vec::new(), buffer: vec![0; 64 << 10] }
    }

    fn send(&mut self, client: usize, due: Instant) {
        let (request, length) = self.requests.request(self.sent as u64);
        self.streams[client].write_all(&request).expect("the server reads");
        self.open[client].push_back((due, length));
        self.sent += 1;
    }

    /// Reads the replies that have come, or waits for the first one until a deadline.
    fn receive(&mut self, deadline: Option<Instant>) {
        let waiting: Vec<usize> = (0..CLIENTS).filter(|&client| !self.open[client].is_empty()).collect();
        let mut polled: Vec<_> =
            waiting.iter().map(|&client| PollFd::new(&self.streams[client], PollFlags::IN)).collect();
        let patience = deadline.map(|at| at.saturating_duration_since(Instant::now()));
        let patience = patience.map(|patience| Timespec::try_from(patience).expect("a short time"));
        rustix::io::retry_on_intr(|| poll(&mut polled, patience.as_ref())).expect("open sockets");
        for (&client, _) in waiting.iter().zip(&polled).filter(|(_, polled)| !polled.revents().is_empty()) {
            let mut bytes = (&self.streams[client]).read(&mut self.buffer).expect("a reply");
            assert!(bytes > 0, "the server has closed a connection");
            while let Some((due, missing)) = self.open[client].pop_front_if(|(_, missing)| *missing <= bytes)
            {
                bytes -= missing;
                self.waits.push(due.elapsed());
            }
            if bytes > 0 {
                self.open[client].front_mut().expect("no reply is longer than expected").1 -= bytes;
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
pub fn capacity(port: u16, requests: &impl Requests, time: Duration) -> f64 {
    let (mut load, start) = (Load::connect(port, requests), Instant::now());
    while start.elapsed() < time {
        for client in 0..CLIENTS {
            if load.open[client].is_empty() {
                load.send(client, Instant::now());
            }
        }
        load.receive(None);
    }
    load.waits.len() as f64 / start.elapsed().as_secs_f64()
}

/// Sends so many requests a second until `is_over`. Returns all waits, in the order of the replies.
pub fn waits(port: u16, requests: &impl Requests, rate: f64, is_over: impl Fn() -> bool) -> Vec<Duration> {
    let (mut load, interval) = (Load::connect(port, requests), Duration::from_secs_f64(1.0 / rate));
    let mut due = Instant::now();
    while !is_over() {
        let now = Instant::now();
        while due <= now {
            load.send(load.sent % CLIENTS, due);
            due += interval;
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
