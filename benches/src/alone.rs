//! One core without a ring: the caller runs its turns and measures them in CPU time.
//!
//! Every other client of the core waits at least as long as a turn takes. A measurement from outside also has what
//! else the machine does. This one is exact, but leaves out the network, whose part does not grow with values.

use node::{ConnId, Core, FromControl, Now, Output, Setup, ToAdmin, ToControl};
use rustix::time::{ClockId, clock_gettime};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Bytes of one receive: the size of the server's buffers.
const RECEIVED: usize = 16 << 10;
/// How many receives one turn may find of a client that never stops sending.
const READY: usize = 64;
/// The only client.
pub const CLIENT: ConnId = ConnId(1);
/// The time at which a core starts.
pub const START_US: u64 = 1_700_000_000_000_000;

/// The CPU time of turns.
#[derive(Clone, Copy, Debug, Default)]
pub struct Turns {
    /// The number of turns.
    pub count: usize,
    /// The longest turn.
    pub longest: Duration,
    /// The number of turns above a millisecond.
    pub above_a_ms: usize,
}

impl Turns {
    /// The smaller figures of two measurements of the same thing. Other work of the machine disturbs one of them, but
    /// the core's own work is in both.
    pub fn quieter(self, other: Turns) -> Turns {
        Turns {
            count: self.count.min(other.count),
            longest: self.longest.min(other.longest),
            above_a_ms: self.above_a_ms.min(other.above_a_ms),
        }
    }
}

/// A core with one client.
pub struct Alone {
    core: Core,
    unix_us: u64,
    drawn: u64,
    /// Bytes that the client has sent and the core has not received.
    sent: VecDeque<u8>,
    paused: bool,
    /// CPU time since the last tick.
    since_tick: Duration,
    turns: Turns,
}

/// Returns the CPU time of this thread.
pub fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Makes a core with the server's settings, to which [`CLIENT`] is connected.
pub fn core() -> Core {
    let node = Arc::new(state::facts::NodeFacts { cores: 1, ..Default::default() });
    let config = Arc::new(config::Config::default());
    let setup = Setup { core: 0, cores: 1, seed: 1, hash_seed: 7, config, node, routing: None, loads: false };
    let mut core = Core::new(setup, Now { unix_us: START_US });
    let address: Arc<str> = Arc::from("bench:1");
    core.handle_accepted(CLIENT, Arc::clone(&address), address, true, None);
    core
}

impl Alone {
    pub fn new() -> Alone {
        Alone {
            core: core(),
            unix_us: START_US,
            drawn: 0,
            sent: VecDeque::new(),
            paused: false,
            since_tick: Duration::ZERO,
            turns: Turns::default(),
        }
    }

    /// Sends bytes to the core, and runs turns until it has received all of them.
    pub fn send(&mut self, bytes: &[u8]) {
        self.sent.extend(bytes);
        while self.sent.len() >= READY * RECEIVED {
            self.turn();
        }
    }

    /// Runs turns until nothing is left to do, and then some more ticks.
    pub fn rest(&mut self) {
        while self.turn() {}
        for _ in 0..30 {
            self.since_tick = Duration::MAX;
            while self.turn() {}
        }
    }

    /// The CPU time of the turns since the last call.
    pub fn take(&mut self) -> Turns {
        std::mem::take(&mut self.turns)
    }

    /// Bytes of values, tables and records.
    pub fn used_memory(&self) -> i64 {
        self.core.keyspace().memory().used
    }

    /// Runs one turn, and returns whether there is more to do.
    fn turn(&mut self) -> bool {
        let ready = if self.paused { 0 } else { self.sent.len().min(READY * RECEIVED) };
        let received: Vec<u8> = self.sent.drain(..ready).collect();
        let ticks = self.since_tick >= Duration::from_millis(node::TICK_MS);
        self.unix_us += if ticks { node::TICK_MS * 1000 } else { 1 };

        let start = processor_time();
        self.core.begin_turn(Now { unix_us: self.unix_us });
        received.chunks(RECEIVED).for_each(|bytes| self.core.handle_received(CLIENT, bytes));
        if ticks {
            self.core.handle_timer();
        }
        let runnable = self.core.run_runnable();
        let more = self.core.work_some() || runnable;
        let drawn = &mut self.drawn;
        self.core.seal(|| {
            *drawn += 1;
            *drawn
        });
        let took = processor_time() - start;

        self.turns.count += 1;
        self.turns.longest = self.turns.longest.max(took);
        self.turns.above_a_ms += usize::from(took > Duration::from_millis(1));
        self.since_tick = if ticks { took } else { self.since_tick + took };
        self.answer();
        more || !self.sent.is_empty()
    }

    /// Does for the core what the server's threads do.
    fn answer(&mut self) {
        while let Some(output) = self.core.poll_output() {
            match output {
                Output::PauseReceive(_) => self.paused = true,
                Output::ResumeReceive(_) => self.paused = false,
                other => panic!("nobody asked for {other:?}"),
            }
        }
        while let Some(request) = self.core.poll_control() {
            match (request, keyspace::Chunk::populate()) {
                (ToControl::Admin(ToAdmin::ChunkNeeded), Some(chunk)) => {
                    self.core.handle_control(FromControl::Chunk(chunk))
                }
                (other, _) => panic!("nobody answers {other:?}"),
            }
        }
        while let Some((conn, segments, _)) = self.core.poll_send() {
            let (bytes, _) = segments.into_parts();
            assert!(!bytes.starts_with(b"-"), "{}", String::from_utf8_lossy(&bytes));
            self.core.handle_sent(conn, Some(bytes));
        }
    }
}
