//! Runs case files on two servers, the subject and the reference, and compares their replies and data.
//!
//! Every section starts with empty databases and new connections. After it, the keys, values, encodings and expiry
//! times of both servers are compared. So a command that replies correctly but changes the data wrongly is found in its
//! section.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::client::{Address, Client, ClientError};
use crate::cluster::Cluster;
use crate::compare::{Mask, compare, same_value};
use crate::exceptions;
use crate::nodes;
use crate::program::Program;
use crate::reply::{Value, quoted};
use crate::script::{Action, Script, Section, Step};
use crate::server::{Server, Setup};

/// How long one reply may take before the server counts as hung.
const DEADLINE: Duration = Duration::from_secs(10);
/// The databases that are compared after a section.
const DATABASES: &[&str] = &["0", "1", "9", "15"];
/// How many milliseconds expiry times may differ, because a command does not reach both servers at the same time.
const EXPIRY_TOLERANCE: i64 = 5_000;
/// The commands with which a plain port differs from a server without replicas: it refuses the first, and the others show the
/// replica or the configuration.
const OF_THE_NODE: &[&str] = &[
    "shutdown",
    "client kill type replica",
    "client kill type slave",
    "config get cluster-enabled",
    "config set cluster-enabled",
    "info replication",
    "role",
];
/// How many failures of a report are printed.
const SHOWN: usize = 200;

/// Two servers with the same directives.
#[derive(Debug)]
pub struct Pair {
    /// The server under test.
    pub subject: Server,
    /// The server with which the subject is compared.
    pub reference: Server,
    cluster: bool,
    password: Option<String>,
    /// The replica of the subject through whose plain port it is reached.
    relay: Option<Cluster>,
}

/// The result of running case files.
#[derive(Debug, Default)]
pub struct Report {
    /// How many replies were compared.
    pub cases: usize,
    /// The differences, as texts to print.
    pub failures: Vec<String>,
}

impl Report {
    /// Adds the results of another report.
    pub fn merge(&mut self, other: Report) {
        self.cases += other.cases;
        self.failures.extend(other.failures);
    }

    /// Prints how many replies were compared, and panics if some differed.
    #[track_caller]
    pub fn check(mut self, what: &str) {
        println!("{what}: {} replies compared", self.cases);
        let count = self.failures.len();
        self.failures.truncate(SHOWN);
        assert!(count == 0, "{what}: {count} differences, of which\n{self}");
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for failure in &self.failures {
            writeln!(f, "{failure}")?;
        }
        write!(f, "{} replies compared, {} differences", self.cases, self.failures.len())
    }
}

/// A connection to each of the two servers.
#[derive(Debug)]
pub struct Both {
    /// The connection to the subject.
    pub subject: Client,
    /// The connection to the reference.
    pub reference: Client,
}

impl Both {
    /// Sends the same bytes to both servers.
    pub fn send_raw(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        self.reference.send_raw(bytes)?;
        self.subject.send_raw(bytes)
    }

    /// Reads a reply from each server. Returns the subject's first.
    pub fn read(&mut self) -> Result<(Vec<u8>, Vec<u8>), String> {
        let reference = self.reference.read_bytes().map_err(|e| format!("reference: {e}"))?;
        let subject = self
            .subject
            .read_bytes()
            .map_err(|e| format!("subject: {e}\n   reference {}", quoted(&reference, 300)))?;
        Ok((subject, reference))
    }

    /// Sends a command to both servers, and returns both parsed replies.
    pub fn call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Result<(Value, Value), String> {
        let reference = self.reference.try_call(args).map_err(|e| format!("reference: {e}"))?;
        let subject = self.subject.try_call(args).map_err(|e| format!("subject: {e}"))?;
        Ok((subject, reference))
    }
}

impl Pair {
    /// Starts both servers with the script's directives. The subject has `cores` data cores.
    #[track_caller]
    pub fn start(script: &Script, cores: usize) -> Pair {
        Pair::beside(&Program::reference(), script, cores)
    }

    /// Starts both servers as [`Pair::start`] does, with `reference` in place of the usual one.
    #[track_caller]
    pub fn beside(reference: &Program, script: &Script, cores: usize) -> Pair {
        let start = |program: &Program| {
            let mut setup = Setup::of(program).cores(cores);
            for (directive, value) in &script.directives {
                setup = setup.with(directive, value);
            }
            if script.cluster {
                setup = setup.cluster();
            }
            let server = setup.start();
            if script.cluster {
                nodes::own_all_slots(&server);
            }
            server
        };
        let password = script.directives.iter().find(|(d, _)| d == "requirepass").map(|(_, v)| v.clone());
        Pair {
            subject: start(&Program::subject()),
            reference: start(reference),
            cluster: script.cluster,
            password,
            relay: None,
        }
    }

    /// Starts both servers as [`Pair::start`] does. The subject is the primary of a cluster, and is reached through a relay.
    #[track_caller]
    pub fn relayed(script: &Script, cores: usize) -> Pair {
        let mut pair = Pair::start(script, cores);
        let directives = script.directives.iter().filter(|(directive, _)| directive != "requirepass");
        let setup =
            directives.fold(Setup::subject(cores), |setup, (directive, value)| setup.with(directive, value));
        let mut shard = Cluster::one_address(&setup, 2);
        for (server, password) in shard.servers.iter().zip(pair.password.iter().cycle()) {
            server.client().call(&["CONFIG", "SET", "masterauth", password, "requirepass", password]).ok();
        }
        // One case sets this password for a while. Without one, the default user takes any.
        let login = ["CONFIG", "SET", "masteruser", "default", "masterauth", "secret"];
        if pair.password.is_none() {
            shard.servers[1].client().call(&login).ok();
        }
        shard.plain_ports.remove(0);
        pair.subject = shard.servers.remove(0);
        Pair { relay: Some(shard), ..pair }
    }

    /// Returns whether both servers answer as the same version of Redis.
    pub fn same_version(&self) -> bool {
        self.subject.program().same_version(self.reference.program())
    }

    /// Returns whether the reference is older than the version as which the subject answers.
    pub fn older_reference(&self) -> bool {
        self.reference.program().version < self.subject.program().version
    }

    /// Returns whether both servers are in cluster mode.
    pub fn cluster(&self) -> bool {
        self.cluster
    }

    /// Compares the replies to a command. Returns the names of the allowed differences between versions that were
    /// found. Fails if the replies differ in another way.
    pub fn same_reply(
        &self,
        args: &[Vec<u8>],
        mask: &Mask,
        subject: &[u8],
        reference: &[u8],
    ) -> Result<Vec<&'static str>, String> {
        let Err(why) = compare(mask, self.same_version(), subject, reference) else { return Ok(Vec::new()) };
        match exceptions::explain(args, self.reference.program().release(), subject, reference) {
            Some((subject, reference, names)) if same_value(mask, &subject, &reference) => Ok(names),
            _ => Err(why.0),
        }
    }

    /// Opens a connection to each server, which uses `protocol`.
    pub fn connect(&self, protocol: u8) -> Result<Both, String> {
        let open = |server: &Server, address: Address| -> Result<Client, String> {
            let client = Client::connect(&address).map_err(|e| format!("{}: {e}", server.program()))?;
            let mut client = client.with_deadline(DEADLINE);
            if protocol == 3 {
                client
                    .try_call(&["HELLO", "3"])
                    .map_err(|e| format!("{}: HELLO 3: {e}", server.program()))?;
            }
            Ok(client)
        };
        let door =
            self.relay.as_ref().map_or(self.subject.address(), |relay| Address::Port(relay.plain_ports[0]));
        Ok(Both {
            reference: open(&self.reference, self.reference.address())?,
            subject: open(&self.subject, door)?,
        })
    }

    /// Runs a section with one version of RESP.
    pub fn run_section(&self, section: &Section, protocol: u8) -> Report {
        let mut report = Report::default();
        let mut run =
            SectionRun { pair: self, protocol, connections: BTreeMap::new(), current: "main".into() };
        let title = format!("{} (RESP{protocol})", section.name);
        if let Err(why) = self.empty() {
            report.failures.push(format!("== {title}\n   emptying before the section: {why}"));
            return report;
        }
        let is_left_out = |step: &&Step| {
            let line = show(&step.action).to_lowercase();
            self.relay.is_some() && OF_THE_NODE.iter().any(|start| line.starts_with(start))
        };
        for step in section.steps.iter().filter(|step| !is_left_out(step)) {
            let outcome = run.step(step);
            report.cases += outcome.cases;
            let shown = || format!("== {title}, line {}: {}", step.line, show(&step.action));
            report.failures.extend(outcome.unequal.iter().map(|why| format!("{}\n   {why}", shown())));
            if let Some(why) = outcome.broken {
                report
                    .failures
                    .push(format!("{}\n   {why}\n   the rest of the section was not run", shown()));
                break;
            }
        }
        if let Err(why) = self.same_contents() {
            report.failures.push(format!("== {title}: contents after the section\n   {why}"));
        }
        report
    }

    /// Opens connections that may use all commands.
    pub fn admin(&self) -> Result<Both, String> {
        let mut both = self.connect(2)?;
        if let Some(password) = &self.password {
            both.call(&["AUTH", password])?;
        }
        Ok(both)
    }

    /// Deletes all keys on both servers.
    pub fn empty(&self) -> Result<(), String> {
        match self.admin()?.call(&["FLUSHALL"])? {
            (Value::Simple(a), Value::Simple(b)) if a == "OK" && b == "OK" => Ok(()),
            other => Err(format!("FLUSHALL: {other:?}")),
        }
    }

    /// Compares the keys, values, encodings and expiry times of both servers. Fails if they differ.
    pub fn same_contents(&self) -> Result<(), String> {
        let mut both = self.admin()?;
        let count = if self.cluster { nodes::databases(&mut both.subject) } else { usize::MAX };
        for database in DATABASES.iter().filter(|number| number.parse().is_ok_and(|db: usize| db < count)) {
            both.call(&["SELECT", database])?;
            let (subject, reference) = both.call(&["KEYS", "*"])?;
            let sorted = |value: &Value| {
                let mut keys: Vec<Vec<u8>> = value
                    .items()
                    .iter()
                    .map(|v| match v {
                        Value::Bulk(key) => key.clone(),
                        other => format!("{other:?}").into_bytes(),
                    })
                    .collect();
                keys.sort();
                keys
            };
            let (subject, reference) = (sorted(&subject), sorted(&reference));
            if subject != reference {
                let list =
                    |keys: &[Vec<u8>]| keys.iter().map(|k| quoted(k, 60)).collect::<Vec<_>>().join(" ");
                return Err(format!(
                    "keys of database {database}\n     subject {}\n   reference {}",
                    list(&subject),
                    list(&reference)
                ));
            }
            for key in &reference {
                let mut same = |command: &[&[u8]], mask: &Mask| {
                    both.reference.send(command).map_err(|e| e.to_string())?;
                    both.subject.send(command).map_err(|e| e.to_string())?;
                    let (subject, reference) = both.read()?;
                    let args: Vec<Vec<u8>> = command.iter().map(|arg| arg.to_vec()).collect();
                    self.same_reply(&args, mask, &subject, &reference)
                        .map_err(|why| format!("database {database}, {}: {why}", show_args(command)))?;
                    Ok::<_, String>(reference)
                };
                let value_type = same(&[b"TYPE", key], &Mask::Exact)?;
                match value_type.trim_ascii() {
                    b"+list" => same(&[b"LRANGE", key, b"0", b"-1"], &Mask::Exact)?,
                    b"+set" => same(&[b"SMEMBERS", key], &Mask::Unordered)?,
                    b"+zset" => same(&[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"], &Mask::Exact)?,
                    // Pairs are sorted, not single elements. Otherwise an exchanged field and value would look the
                    // same.
                    b"+hash" => {
                        same(&[b"HKEYS", key], &Mask::Unordered)?;
                        same(&[b"HVALS", key], &Mask::Unordered)?;
                        same(&[b"DEBUG", b"DIGEST-VALUE", key], &Mask::Exact)?
                    }
                    b"+stream" => {
                        same(&[b"XRANGE", key, b"-", b"+"], &Mask::Exact)?;
                        same(&[b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"], &Mask::Times)?
                    }
                    _ => same(&[b"GET", key], &Mask::Exact)?,
                };
                // Redis 7.0 has no listpack encoding for these types.
                let differs = value_type.starts_with(b"+set") || value_type.starts_with(b"+list");
                let encoding = if differs && self.older_reference() { Mask::Type } else { Mask::Exact };
                same(&[b"OBJECT", b"ENCODING", key], &encoding)?;
                same(&[b"PEXPIRETIME", key], &Mask::Near(EXPIRY_TOLERANCE))?;
            }
        }
        Ok(())
    }
}

/// Runs the case files of a folder, or those that have the text of `RINGSLOT_CASES` in their names. Panics if a
/// reply differs.
pub fn check_case_files(folder: &Path, reference: &Program, cores: usize) {
    check_files(folder, &format!("case files, {cores} cores"), |script| {
        Some(Pair::beside(reference, script, cores))
    });
}

/// Does the same through a relay, with the files that are about a standalone node.
pub fn check_case_files_relayed(folder: &Path, cores: usize) {
    check_files(folder, "case files through a relay", |script| {
        (!script.cluster).then(|| Pair::relayed(script, cores))
    });
}

fn check_files(folder: &Path, title: &str, start: impl Fn(&Script) -> Option<Pair>) {
    let only = std::env::var("RINGSLOT_CASES").unwrap_or_default();
    let mut report = Report::default();
    for file in case_files(folder).iter().filter(|f| f.to_string_lossy().contains(&only)) {
        report.merge(run_file(file, &start));
    }
    assert!(report.cases > 0, "no case file in {} has {only:?} in its name", folder.display());
    report.check(title);
}

/// Returns the case files of a folder, in order.
pub fn case_files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap_or_else(|e| panic!("{}: {e}", folder.display()));
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.expect("a readable directory").path())
        .filter(|path| path.extension().is_some_and(|e| e == "txt"))
        .collect();
    files.sort();
    files
}

/// Runs a case file on two new servers, unless `start` has none for it.
fn run_file(path: &Path, start: &impl Fn(&Script) -> Option<Pair>) -> Report {
    let text = std::fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    let script = Script::parse(&text).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    let name = path.file_name().map_or_else(String::new, |n| n.to_string_lossy().into_owned());
    let mut report = Report::default();
    let Some(mut pair) = start(&script) else { return report };
    let is_relayed = pair.relay.is_some();
    for section in script.sections.iter().filter(|section| !(is_relayed && section.is_direct)) {
        for &protocol in &section.protocols {
            let mut part = pair.run_section(section, protocol);
            for failure in &mut part.failures {
                *failure = format!("{name} {failure}");
            }
            report.merge(part);
            if !pair.subject.is_alive() {
                let log = pair.subject.log_tail();
                report.failures.push(format!("{name}: the subject has ended in {}\n{log}", section.name));
                pair = start(&script).expect("it had a pair before");
            }
        }
    }
    report
}

struct SectionRun<'a> {
    pair: &'a Pair,
    protocol: u8,
    connections: BTreeMap<String, Both>,
    current: String,
}

#[derive(Default)]
struct Outcome {
    cases: usize,
    unequal: Vec<String>,
    /// The reason why the section cannot continue.
    broken: Option<String>,
}

impl SectionRun<'_> {
    fn step(&mut self, step: &Step) -> Outcome {
        let mut outcome = Outcome::default();
        if let Action::Connection(name) = &step.action {
            self.current = name.clone();
            return outcome;
        }
        if let Err(why) = self.exchange(&step.action, &mut outcome) {
            outcome.broken = Some(why);
        }
        outcome
    }

    fn exchange(&mut self, action: &Action, outcome: &mut Outcome) -> Result<(), String> {
        let (same_version, older) = (self.pair.same_version(), self.pair.older_reference());
        if !self.connections.contains_key(&self.current) {
            let both = self.pair.connect(self.protocol)?;
            self.connections.insert(self.current.clone(), both);
        }
        let both = self.connections.get_mut(&self.current).expect("inserted above");
        let read = |both: &mut Both, mask: &Mask, outcome: &mut Outcome| -> Result<Vec<u8>, String> {
            let (subject, reference) = both.read()?;
            outcome.cases += 1;
            if let Err(why) = compare(mask, same_version, &subject, &reference) {
                outcome.unequal.push(why.0);
            }
            Ok(reference)
        };
        match action {
            Action::Command { args, check } => {
                both.send_raw(&crate::reply::encode(args)).map_err(|e| e.to_string())?;
                match check.mask(self.protocol) {
                    Some(mask) => {
                        let reply = read(both, &mask, outcome)?;
                        if older && !reply.starts_with(b"-") && exceptions::may_catch_up(args) {
                            exceptions::catch_up(args, &mut both.reference).map_err(|e| e.to_string())?;
                        }
                    }
                    None => outcome.cases += 1,
                }
            }
            Action::Raw(bytes, count) => {
                both.send_raw(bytes).map_err(|e| e.to_string())?;
                for _ in 0..*count {
                    read(both, &Mask::Exact, outcome)?;
                }
            }
            Action::Read(count) => {
                for _ in 0..*count {
                    read(both, &Mask::Exact, outcome)?;
                }
            }
            Action::RawClose(bytes) => {
                // A server may close the connection while bytes are being written. The replies that it sent before are
                // compared all the same.
                let _ = both.send_raw(bytes);
                self.closes(outcome)?;
            }
            Action::Closed => self.closes(outcome)?,
            Action::Connection(_) => {}
        }
        Ok(())
    }

    /// Checks that both servers close the connection, and forgets it, so that another one can get its name.
    fn closes(&mut self, outcome: &mut Outcome) -> Result<(), String> {
        let mut both = self.connections.remove(&self.current).ok_or("no connection")?;
        outcome.cases += 1;
        let reference = both.reference.read_to_close().map_err(|e| format!("reference stays open: {e}"))?;
        let subject = both.subject.read_to_close().map_err(|e| format!("subject stays open: {e}"))?;
        if let Err(why) = compare(&Mask::Exact, true, &subject, &reference) {
            outcome.unequal.push(why.0);
        }
        Ok(())
    }
}

fn show(action: &Action) -> String {
    match action {
        Action::Command { args, .. } => show_args(args),
        Action::Raw(bytes, _) | Action::RawClose(bytes) => quoted(bytes, 120),
        Action::Read(n) => format!("@read {n}"),
        Action::Closed => "@closed".into(),
        Action::Connection(name) => format!("@conn {name}"),
    }
}

/// Returns a command as a line of a case file, with long arguments cut.
pub fn show_args<A: AsRef<[u8]>>(args: &[A]) -> String {
    args.iter().map(|a| show_arg(a.as_ref(), 80)).collect::<Vec<_>>().join(" ")
}

/// Returns an argument as it is written in a case file, without quotes if possible.
pub fn show_arg(arg: &[u8], limit: usize) -> String {
    let plain = |b: &u8| b.is_ascii_alphanumeric() || b"-_:.*?+(),/=%<>@$!&;~^".contains(b);
    let risky_start = arg.first().is_some_and(|b| b"@=#[".contains(b));
    if !arg.is_empty() && arg.len() <= limit && !risky_start && arg.iter().all(plain) {
        String::from_utf8_lossy(arg).into_owned()
    } else {
        quoted(arg, limit)
    }
}
