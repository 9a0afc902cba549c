//! Runs redis-benchmark against a server of its own.

use crate::clients::loads::Load;
use crate::machine::{Placement, pinned};
use crate::servers::{self, connect, cpu_us_of, send_all, set, with_aof};
use ringslot_tests::certificates::Authority;
use ringslot_tests::process::wait_end;
use ringslot_tests::server::{Server, Setup, free_port};
use std::io::read_to_string;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// About so many bytes are sent at once while strings are set.
const BATCH_BYTES: usize = 256 << 10;
/// How long one run of redis-benchmark may take by default.
pub const TIMEOUT: Duration = Duration::from_secs(1800);

/// The results of one run of redis-benchmark.
pub struct Figures {
    /// The server's CPU time for one operation.
    pub cpu_us: f64,
    /// Operations a second.
    pub rate: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
}

/// A server, and what redis-benchmark needs to put load on it.
pub struct Target {
    pub server: Server,
    pub timeout: Duration,
    /// The processors of redis-benchmark, and the options with which it connects.
    processors: Vec<usize>,
    way_in: Vec<String>,
    _authority: Option<Authority>,
    _replica: Option<Server>,
}

impl Target {
    /// Starts a server. With TLS, the server and redis-benchmark both show a certificate.
    pub fn start(mut setup: Setup, placement: &Placement, by_tls: bool) -> Target {
        let (authority, port) = (by_tls.then(|| Authority::new("ca")), free_port());
        let mut way_in = vec!["-p".to_owned(), port.to_string()];
        if let Some(authority) = &authority {
            let own = authority.issue("bench");
            way_in[1] = free_port().to_string();
            setup = setup.certified(authority, &own).with("tls-port", &way_in[1]);
            way_in.extend(authority.trusted_by(Some(&own)).options().into_iter().map(String::from));
        }
        let server = pinned(&placement.server, || setup.start_at(port));
        let processors = placement.generators.clone();
        Target { server, timeout: TIMEOUT, processors, way_in, _authority: authority, _replica: None }
    }

    /// Starts a server with the AOF, the data and the replica of a load. The replica shares the processors of redis-benchmark.
    pub fn for_load(load: &Load, setup: Setup, placement: &Placement, by_tls: bool) -> Target {
        let setup = with_aof(setup, load.appendfsync).with("auto-aof-rewrite-percentage", "0");
        let target = Target::start(setup.clone(), placement, by_tls);
        target.fill(load);
        let replica =
            load.has_replica.then(|| servers::replica(&target.server, setup, &placement.generators));
        Target { _replica: replica, ..target }
    }

    /// Writes the data that a load expects.
    pub fn fill(&self, load: &Load) {
        if load.size > 0 {
            let (value, depth) = ("x".repeat(load.size), (BATCH_BYTES / (load.size + 50)).max(1));
            let strings = (0..load.keys).map(|number| set(format!("key:{number:012}"), &value));
            send_all(&mut connect(&self.server), depth, strings);
        }
        if let Some(prepare) = load.prepare {
            self.run(prepare);
        }
    }

    /// Begins to send a load.
    pub fn spawn(&self, load: &Load) -> Generator {
        let mut command = Command::new("redis-benchmark");
        command.arg("--csv").args(&self.way_in).args(load.arguments());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Generator(pinned(&self.processors, || command.spawn()).expect("redis-benchmark is installed"))
    }

    /// Sends a load. Returns the server's microseconds for one operation, the operations a second, and their p99 in ms.
    pub fn run(&self, load: &Load) -> [f64; 3] {
        let Figures { cpu_us, rate, p99_ms, .. } = self.measure(load);
        [cpu_us, rate, p99_ms]
    }

    /// Sends a load, and returns all its figures.
    pub fn measure(&self, load: &Load) -> Figures {
        let (cpu_us, csv) = cpu_us_of(&self.server, || self.spawn(load).output(self.timeout));
        let csv = csv.expect("redis-benchmark ends in time");
        // The first column is the command, which may have commas. So the columns are counted from the end.
        let column =
            |at| csv.rsplit(',').nth(at).and_then(|cell| cell.trim_matches('"').parse().ok()).expect(&csv);
        Figures {
            cpu_us: cpu_us / load.operations as f64,
            rate: column(6),
            p50_ms: column(3),
            p99_ms: column(1),
        }
    }
}

/// A process of redis-benchmark, which ends when this is dropped.
pub struct Generator(Child);

impl Generator {
    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    /// Returns what the process has printed, if it ends within this time. Panics if it fails, or if the server answers with an error.
    pub fn output(&mut self, patience: Duration) -> Option<String> {
        let status = wait_end(&mut self.0, patience)?;
        let errors = read_to_string(self.0.stderr.as_mut()?).expect("text");
        assert!(status.success() && !errors.contains("rror"), "redis-benchmark has failed: {errors}");
        Some(read_to_string(self.0.stdout.as_mut()?).expect("text"))
    }
}

impl Drop for Generator {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
