//! Starts servers, each on a free loopback port and in a directory of its own. They end when their values are dropped.
//!
//! ```text
//!     Setup::of(program).with("timeout", "5").start() ──► Server ──drop──► killed, directory removed
//!                                                        │    ▲
//!                                                   stop │    │ start_again (same port, directory)
//!                                                        ▼    │
//!                                                      Stopped
//! ```
//!
//! [`Setup::spawn_in`] is for tests that choose the port and the directory, and do not always wait for the server.
//!
//! 1. A server is up when it answers PING, or refuses it because of a missing password or a disk that fails.
//! 2. When a test panics, the end of the server's log is printed on standard error.
//! 3. Ports come in pairs, because the cluster bus listens 10,000 above.
//! 4. A pair of ports belongs to one test process until that process ends, even while no server uses it. Otherwise two
//!    servers could get the same port and both start, and a test would talk to the wrong one.

use std::fs::{self, File};
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::active_cores;
use crate::certificates::{Authority, Certificate, Credentials};
use crate::client::{Address, Client};
use crate::containers;
use crate::process;
use crate::program::{Kind, Program};
use crate::random::Random;
use crate::reply::Value;
use crate::wait;

/// How long a server may take until it answers, or load its data without any progress. The machine may be busy.
const START_DEADLINE: Duration = Duration::from_secs(60);
/// How long a server may take to end after SIGTERM.
pub const STOP_DEADLINE: Duration = Duration::from_secs(60);
/// How many bytes of the server's log a failing test prints.
const LOG_TAIL: usize = 4000;
/// How many ports to try. Another process may take a port between the check and the start.
const PORT_ATTEMPTS: usize = 5;
/// The name of the log in a server's directory.
pub const LOG: &str = "server.log";

/// A directory that is removed when this value is dropped.
#[derive(Debug)]
pub struct TempDir(PathBuf);

/// The directory that has each [`TempDir`], in place of the system's.
static PARENT: std::sync::OnceLock<PathBuf> = std::sync::OnceLock::new();

impl TempDir {
    /// Makes a new empty directory.
    pub fn new(name: &str) -> TempDir {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let parent = PARENT.get().cloned().unwrap_or_else(std::env::temp_dir);
        let path = parent.join(format!("ringslot-{name}-{}-{number}", std::process::id()));
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).unwrap_or_else(|e| panic!("create {}: {e}", path.display()));
        TempDir(path)
    }

    /// Has all later directories of this process made in this one.
    pub fn hold_all_others(&self) {
        PARENT.set(self.0.clone()).expect("one directory holds the others");
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The settings with which a server starts.
#[derive(Clone, Debug)]
pub struct Setup {
    program: Program,
    cores: usize,
    cluster: bool,
    config_file: bool,
    is_up_while_loading: bool,
    /// What clients need, if the server's port is its TLS port.
    tls: Option<Credentials>,
    directives: Vec<(String, String)>,
    environment: Vec<(String, String)>,
    /// A program with its arguments that runs the server, if there is one.
    launcher: String,
}

impl Setup {
    /// Sets up a standalone server without persistence. A Ringslot server gets one data core.
    pub fn of(program: &Program) -> Setup {
        Setup {
            program: program.clone(),
            cores: 1,
            cluster: false,
            config_file: false,
            is_up_while_loading: false,
            tls: None,
            directives: Vec::new(),
            environment: Vec::new(),
            launcher: String::new(),
        }
    }

    /// Sets up the subject with `cores` data cores.
    pub fn subject(cores: usize) -> Setup {
        Setup::of(&Program::subject()).cores(cores)
    }

    /// Sets the number of data cores, if the server has that directive. The environment variable `RINGSLOT_TEST_CORES`
    /// overrides it, to run a suite with another number.
    pub fn cores(mut self, cores: usize) -> Setup {
        let wanted = std::env::var("RINGSLOT_TEST_CORES").ok().and_then(|cores| cores.parse().ok());
        self.cores = wanted.unwrap_or(cores);
        self
    }

    /// Turns on cluster mode.
    pub fn cluster(mut self) -> Setup {
        self.cluster = true;
        self
    }

    /// Makes the server's port its TLS port, with `port 0`. The server and its clients get certificates of this authority.
    pub fn tls(mut self, authority: &Authority) -> Setup {
        self.tls = Some(authority.trusted_by(Some(&authority.issue("client"))));
        self.certified(authority, &authority.issue("server"))
    }

    /// Lets the server show a certificate and trust an authority. This alone opens no TLS port.
    pub fn certified(self, trusted: &Authority, own: &Certificate) -> Setup {
        self.with("tls-cert-file", &own.cert_file)
            .with("tls-key-file", &own.key_file)
            .with("tls-ca-cert-file", &trusted.cert_file)
    }

    /// Adds a directive.
    pub fn with(mut self, directive: &str, value: &str) -> Setup {
        self.directives.push((directive.into(), value.into()));
        self
    }

    /// Sets an environment variable for this server alone.
    pub fn env(mut self, name: &str, value: &str) -> Setup {
        self.environment.push((name.into(), value.into()));
        self
    }

    /// Has the server run by another program, such as valgrind. Blanks separate its arguments.
    pub fn under(self, launcher: &str) -> Setup {
        Setup { launcher: launcher.into(), ..self }
    }

    /// Puts the directives into a file `server.conf` in the server's directory, for CONFIG REWRITE.
    pub fn in_config_file(mut self) -> Setup {
        self.config_file = true;
        self
    }

    /// Starts the server and waits until it answers. If it does not, panics with its log.
    #[track_caller]
    pub fn start(self) -> Server {
        let mut last = String::new();
        for _ in 0..PORT_ATTEMPTS {
            let port = free_port();
            let dir = TempDir::new("server");
            match launch(&self, port, dir) {
                Ok(server) => return server,
                Err(log) => last = log,
            }
            if !last.contains("in use") {
                break;
            }
        }
        panic!("{} did not start: {last}", self.program);
    }

    /// Starts the server at a port that [`free_port`] has given earlier, and that no server uses.
    #[track_caller]
    pub fn start_at(self, port: u16) -> Server {
        launch(&self, port, TempDir::new("server"))
            .unwrap_or_else(|log| panic!("{} did not start: {log}", self.program))
    }

    /// Starts the server in a directory that the caller removes, and does not wait until it answers.
    #[track_caller]
    pub fn spawn_in(&self, port: u16, dir: &Path) -> Server {
        fs::create_dir_all(dir).unwrap_or_else(|e| panic!("create {}: {e}", dir.display()));
        let log = || File::options().create(true).append(true).open(dir.join(LOG)).expect("our own file");
        let mut command = self.command(port, dir);
        command.current_dir(dir).stdin(Stdio::null()).stdout(log()).stderr(log());
        let child = command.spawn().unwrap_or_else(|e| panic!("{command:?}: {e}"));
        Server { setup: self.clone(), child, port, dir: dir.into(), own_dir: None }
    }

    /// Returns the command that starts the server at `port` in `dir`.
    pub fn command(&self, port: u16, dir: &Path) -> Command {
        let mut all: Vec<(String, String)> = [
            ("port", port.to_string()),
            ("bind", "127.0.0.1".into()),
            ("dir", dir.display().to_string()),
            ("save", String::new()),
            ("appendonly", "no".into()),
            ("enable-debug-command", "yes".into()),
        ]
        .map(|(k, v)| (k.to_string(), v))
        .to_vec();
        if self.tls.is_some() {
            all[0].0 = "tls-port".into();
            all.push(("port".into(), "0".into()));
        }
        if self.cluster {
            all.push(("cluster-enabled".into(), "yes".into()));
        }
        if self.program.kind == Kind::Ringslot {
            all.push(("cores".into(), self.cores.to_string()));
            if self.program.is_subject && self.directives.iter().all(|(name, _)| name != "min-active-cores") {
                all.extend(active_cores::directive().map(|(name, value)| (name.into(), value.into())));
            }
            if self.program.is_subject && std::env::var_os("RINGSLOT_TEST_COMPRESSED").is_some() {
                all.push(("compress-everything".into(), "yes".into()));
            }
            containers::follow_the_run();
            if containers::suites_use_epoll() {
                all.push(("io-engine".into(), "epoll".into()));
            }
        }
        all.extend(self.directives.iter().cloned());
        let mut words = self.launcher.split_whitespace().map(Path::new).chain([&*self.program.path]);
        let mut command = Command::new(words.next().expect("there is a program"));
        command.args(words);
        command.envs(self.environment.iter().cloned());
        if self.config_file {
            let file = dir.join("server.conf");
            if !file.exists() {
                let quote = |v: &str| if v.is_empty() { "\"\"".to_string() } else { v.to_string() };
                let text: String = all.iter().map(|(k, v)| format!("{k} {}\n", quote(v))).collect();
                fs::write(&file, text).unwrap_or_else(|e| panic!("write {}: {e}", file.display()));
            }
            command.arg(file);
        } else {
            for (directive, value) in &all {
                command.arg(format!("--{directive}")).arg(value);
            }
        }
        command
    }
}

/// A running server.
#[derive(Debug)]
pub struct Server {
    setup: Setup,
    child: Child,
    port: u16,
    dir: PathBuf,
    /// Removes the directory, unless that is left to the caller of [`Setup::spawn_in`].
    own_dir: Option<TempDir>,
}

/// A server that has ended. Its port and directory are kept.
#[derive(Debug)]
pub struct Stopped {
    setup: Setup,
    port: u16,
    dir: TempDir,
    /// How the server ended.
    pub status: ExitStatus,
}

/// Starts a server that owns its directory. If it does not answer, returns its log.
fn launch(setup: &Setup, port: u16, dir: TempDir) -> Result<Server, String> {
    let mut server = setup.spawn_in(port, dir.path());
    server.own_dir = Some(dir);
    server.await_up().map(|()| server)
}

impl Server {
    /// Returns the server's port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the server's address.
    pub fn address(&self) -> Address {
        match &self.setup.tls {
            Some(credentials) => Address::Tls(self.port, credentials.clone()),
            None => Address::Port(self.port),
        }
    }

    /// Returns the server's process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the server's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the program of the server.
    pub fn program(&self) -> &Program {
        &self.setup.program
    }

    /// Opens a new connection.
    #[track_caller]
    pub fn client(&self) -> Client {
        Client::connect(&self.address()).unwrap_or_else(|e| panic!("connect to port {}: {e}", self.port))
    }

    /// Waits until the server is up. Fails if it ends, does not answer, or makes no progress with loading its data.
    pub fn await_up(&mut self) -> Result<(), String> {
        let mut progress = String::new();
        loop {
            match wait::until(START_DEADLINE, || {
                self.wait_end(Duration::ZERO).map(Err).or_else(|| self.answers().map(Ok))
            }) {
                Some(Ok(())) => return Ok(()),
                Some(Err(status)) => return Err(format!("ended with {status}\n{}", self.log_tail())),
                None => {}
            }
            let earlier = std::mem::replace(&mut progress, self.load_progress().unwrap_or_default());
            if progress == earlier {
                let (threads, log) = (process::threads(self.pid()).join("\n"), self.log_tail());
                return Err(format!(
                    "not up, and no progress for {START_DEADLINE:?}: {progress}\n{threads}\n{log}"
                ));
            }
        }
    }

    /// Returns a value if the server answers as one that is up.
    fn answers(&self) -> Option<()> {
        let mut client = Client::connect(&self.address()).ok()?.with_deadline(Duration::from_secs(2));
        let mut reply = client.try_call(&["PING"]).ok()?;
        if reply.text().starts_with("MISCONF") {
            // PING tells of a full disk before it tells of a load.
            let size = client.try_call(&["DBSIZE"]).ok()?;
            reply = if size.text().starts_with("LOADING") { size } else { reply };
        }
        match reply {
            Value::Error(text) if self.setup.is_up_while_loading && text.starts_with("LOADING") => Some(()),
            Value::Error(text) if !text.starts_with("NOAUTH") && !text.starts_with("MISCONF") => None,
            _ => Some(()),
        }
    }

    /// Returns the fields of INFO that change while the server loads its data.
    fn load_progress(&self) -> Option<String> {
        let known = ["loading_loaded_bytes", "rdb_changes_since_last_save", "rdb_last_load_keys_loaded"];
        let info = Client::connect(&self.address()).ok()?.try_call(&["INFO", "persistence"]).ok()?.text();
        let lines = info.lines().filter(|line| known.iter().any(|name| line.starts_with(name)));
        Some(lines.collect::<Vec<_>>().join(" "))
    }

    /// Returns whether the server still runs.
    pub fn is_alive(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits until the server has ended by itself, and returns at that moment. So a test sees what a restart at once
    /// would find.
    pub fn wait_end(&mut self, deadline: Duration) -> Option<ExitStatus> {
        process::wait_end(&mut self.child, deadline)
    }

    /// Sends SIGTERM and waits for the end. Panics if the server does not end.
    #[track_caller]
    pub fn stop(self) -> Stopped {
        process::terminate(self.pid());
        self.into_stopped()
    }

    /// Ends the server with SIGKILL.
    #[track_caller]
    pub fn crash(self) -> Stopped {
        process::kill(self.pid());
        self.into_stopped()
    }

    /// Waits for the end of a server that was told to end in another way.
    #[track_caller]
    pub fn into_stopped(mut self) -> Stopped {
        let status = self
            .wait_end(STOP_DEADLINE)
            .unwrap_or_else(|| panic!("still running {STOP_DEADLINE:?} after it was told to end"));
        let dir = self.own_dir.take().expect("only a server with a directory of its own is kept as stopped");
        Stopped { setup: self.setup.clone(), port: self.port, dir, status }
    }

    /// Returns the end of the server's log.
    pub fn log_tail(&self) -> String {
        let log = fs::read(self.dir.join(LOG)).unwrap_or_default();
        String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_TAIL)..]).into_owned()
    }

    /// Returns the server's log.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.dir.join(LOG)).unwrap_or_default()).into_owned()
    }

    /// Returns the server's log as soon as it has this text. A thread of its own writes the log, so a line may come after the
    /// reply of which it tells.
    #[track_caller]
    pub fn await_log(&self, text: &str) -> String {
        wait::until_ok(text, Duration::from_secs(20), || match self.log() {
            log if log.contains(text) => Ok(log),
            log => Err(log),
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- log of {} at port {}\n{}", self.setup.program, self.port, self.log_tail());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Stopped {
    /// Returns the server's directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Adds a directive for the next start.
    pub fn with(mut self, directive: &str, value: &str) -> Stopped {
        self.setup = self.setup.with(directive, value);
        self
    }

    /// Lets another program take the port and the directory at the next start.
    pub fn replaced_by(mut self, program: &Program) -> Stopped {
        // The kernel closes the sockets of an io_uring some time after its process. Only Ringslot waits for that by itself.
        let ports = [self.port].into_iter().chain(self.setup.cluster.then(|| self.port + 10_000));
        for port in ports {
            let bind = || TcpListener::bind(("127.0.0.1", port)).map(drop).map_err(|e| e.to_string());
            wait::until_ok("the port is free", STOP_DEADLINE, bind);
        }
        self.setup.program = program.clone();
        self
    }

    /// Starts the server again with the same settings, port and directory. If it does not answer, panics with its log.
    #[track_caller]
    pub fn start_again(self) -> Server {
        launch(&self.setup, self.port, self.dir).unwrap_or_else(|log| panic!("did not start again: {log}"))
    }

    /// Starts the server again, and does not wait until it has loaded its data.
    #[track_caller]
    pub fn start_loading(self) -> Server {
        let setup = Setup { is_up_while_loading: true, ..self.setup.clone() };
        let mut server =
            launch(&setup, self.port, self.dir).unwrap_or_else(|log| panic!("did not start again: {log}"));
        server.setup = self.setup;
        server
    }

    /// Starts the server again, which has to refuse its files. Returns what it says.
    #[track_caller]
    pub fn refusal(&self) -> String {
        refusal("the start is refused", &self.setup, self.port, self.dir())
    }
}

/// Starts a node that has to refuse its files, which have the fault `what`. Returns what the node says.
#[track_caller]
pub fn refusal(what: &str, setup: &Setup, port: u16, dir: &Path) -> String {
    let log = dir.join("refusal.log");
    let output =
        || File::create(&log).and_then(|_| File::options().append(true).open(&log)).expect("our own");
    let mut command = setup.command(port, dir);
    let mut node = command.current_dir(dir).stdout(output()).stderr(output()).spawn().expect("it starts");
    let status = crate::process::wait_end(&mut node, Duration::from_secs(60));
    if status.is_none() {
        let _ = node.kill();
        let _ = node.wait();
    }
    let text = String::from_utf8_lossy(&std::fs::read(&log).expect("our own file")).into_owned();
    assert_eq!(status.and_then(|status| status.code()), Some(1), "{what}: {text}");
    text
}

/// Returns the first and last port for servers. They are below the range from which the kernel takes ports for outgoing
/// connections. `RINGSLOT_PORTS=22000-22999` sets other ports, for suites that run at the same time.
fn ports() -> (u16, u16) {
    let named = std::env::var("RINGSLOT_PORTS").ok();
    named.map_or((10_000, 21_999), |text| {
        let ends = text.split_once('-').and_then(|(a, b)| Some((a.parse().ok()?, b.parse().ok()?)));
        ends.filter(|(a, b)| a <= b).unwrap_or_else(|| panic!("RINGSLOT_PORTS={text}: not like 10000-21999"))
    })
}

/// Returns a free port whose bus port, 10,000 above, is free as well. No other test gets this port while this process
/// runs.
pub fn free_port() -> u16 {
    static DRAWN: AtomicU32 = AtomicU32::new(0);
    let nanos =
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |d| d.subsec_nanos());
    let count = DRAWN.fetch_add(1, Ordering::Relaxed);
    let seed = u64::from(std::process::id()) << 40 ^ u64::from(count) << 32 ^ u64::from(nanos);
    let mut random = Random::new(seed);
    let (first, last) = ports();
    loop {
        let port = first + random.below(usize::from(last - first) + 1) as u16;
        if reserve(port) {
            return port;
        }
    }
}

/// Keeps a port and its bus port from all other tests until this process ends. Returns false if either is taken.
pub(crate) fn reserve(port: u16) -> bool {
    // Servers do not use UDP. So an open UDP port with the same number tells other tests that the TCP port is taken.
    static OURS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());
    process::allow_files_of_all_tests();
    let take = |port: u16| UdpSocket::bind(("127.0.0.1", port)).ok();
    let (Some(own), Some(bus)) = (take(port), take(port + 10_000)) else { return false };
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    if !is_free(port) || !is_free(port + 10_000) {
        return false;
    }
    OURS.lock().expect("nothing panics while it is locked").extend([own, bus]);
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_given_once() {
        let mut ports: Vec<u16> = (0..100).map(|_| free_port()).collect();
        for port in &ports {
            assert!(UdpSocket::bind(("127.0.0.1", *port)).is_err(), "other processes see that it is taken");
        }
        ports.sort();
        ports.dedup();
        assert_eq!(ports.len(), 100);
    }
}
