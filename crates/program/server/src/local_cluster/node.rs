//! One node of the local cluster: its process, its directory, and questions to it.
//!
//! Each node is an ordinary one and gets all of its settings by the command line. The name of its directory is its
//! port. The directory has the node's `nodes.conf` and log.

use super::admin_ports;
use super::view::View;
use resp::{Response, read_response, write_command};
use rustix::process::{Pid, Signal, kill_process};
use std::error::Error;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tools::transport::{Stream, Transport};

/// The file in which a node stores what it knows of the cluster.
const CLUSTER_FILE: &str = "nodes.conf";
/// How many lines of an ended node's log are shown.
const LOG_LINES: usize = 20;
/// Signals that people send to end a process: SIGINT, SIGKILL and SIGTERM.
const ASKED_TO_END: [i32; 3] = [2, 9, 15];

/// A connection to a node.
pub type Connection = BufReader<Stream>;

/// A node that was started here, running or not.
pub struct Node {
    pub port: u16,
    pub admin_port: Option<u16>,
    pub log: PathBuf,
    arguments: Vec<OsString>,
    transport: Transport,
    child: Child,
    /// Whether [`Node::newly_ended`] has returned the end of this process.
    is_end_told: bool,
}

impl Node {
    /// Starts a node. `more` are further arguments, beside those for its files and its ports. Fails if the directory,
    /// the log or the process cannot be made.
    pub fn start(
        directory: &Path,
        port: u16,
        admin_port: Option<u16>,
        more: &[String],
        transport: &Transport,
    ) -> Result<Node, Box<dyn Error>> {
        let directory = directory.join(port.to_string());
        fs::create_dir_all(&directory)
            .map_err(|error| format!("cannot make {}: {error}", directory.display()))?;
        let log = directory.join("ringslot.log");
        let port_text = port.to_string();
        let fixed = ["--bind", "127.0.0.1", "--cluster-enabled", "yes"];
        let mut arguments: Vec<OsString> = fixed.iter().map(OsString::from).collect();
        let ports: &[&str] = match transport.is_tls() {
            true => {
                &["--port", "0", "--tls-port", &port_text, "--tls-cluster", "yes", "--tls-replication", "yes"]
            }
            false => &["--port", &port_text],
        };
        arguments.splice(0..0, ports.iter().map(OsString::from));
        arguments.extend(["--cluster-config-file", CLUSTER_FILE].map(OsString::from));
        arguments.extend(more.iter().map(OsString::from));
        arguments.extend(["--dir".into(), directory.into(), "--logfile".into(), log.clone().into()]);
        let child = spawn(&with_admin_port(&arguments, admin_port), &log)?;
        Ok(Node { port, admin_port, log, arguments, transport: transport.clone(), child, is_end_told: false })
    }

    /// Starts a node again after its end, without its admin port if that has been taken meanwhile.
    pub fn start_again(&mut self) -> Result<(), Box<dyn Error>> {
        let admin_port = self.admin_port.filter(|&port| admin_ports::is_free(port));
        self.child = spawn(&with_admin_port(&self.arguments, admin_port), &self.log)?;
        self.is_end_told = false;
        Ok(())
    }

    /// Returns the id of the node's process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns whether the process runs.
    pub fn runs(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Returns how the process has ended. Each end is returned only once.
    pub fn newly_ended(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok().flatten().filter(|_| !self.is_end_told)?;
        self.is_end_told = true;
        Some(status)
    }

    /// Sends SIGTERM to the process, if it runs.
    pub fn terminate(&mut self) {
        // After the end of the process, another one may have its id.
        if !self.runs() {
            return;
        }
        let pid = Pid::from_child(&self.child);
        let _ = kill_process(pid, Signal::TERM);
        // A process that was stopped by SIGSTOP can only end when it continues.
        let _ = kill_process(pid, Signal::CONT);
    }

    /// Kills the process, and waits for its end.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Returns a message that the node has ended and how, if wanted with the end of its log.
    pub fn describe_end(&self, status: ExitStatus, with_log: bool) -> String {
        let log = if with_log { format!("\n{}", self.end_of_log()) } else { String::new() };
        format!("Node {} (pid {}) has ended: {status}.{log}", self.port, self.pid())
    }

    /// Returns the last lines of the node's log.
    pub fn end_of_log(&self) -> String {
        let text =
            fs::read(&self.log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        let last = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n    ");
        format!("The end of {}:\n    {last}\n", self.log.display())
    }

    /// Returns the shell command that starts this node.
    pub fn command_line(&self) -> String {
        let program = std::env::current_exe().unwrap_or_else(|_| "ringslot".into());
        let all = std::iter::once(program.into_os_string())
            .chain(with_admin_port(&self.arguments, self.admin_port));
        all.map(|argument| quoted(&argument.to_string_lossy())).collect::<Vec<_>>().join(" ")
    }

    /// Returns the cluster as the node sees it. Fails if the node does not answer in time.
    pub fn view(&self, within: Duration) -> Result<View, Box<dyn Error>> {
        let info = self.ask(&["CLUSTER", "INFO"], within)?;
        let nodes = self.ask(&["CLUSTER", "NODES"], within)?;
        View::parse(&info, &nodes)
            .ok_or_else(|| format!("node {} describes the cluster in an unknown way", self.port).into())
    }

    /// Returns whether the node is a primary, or a replica that has its primary's data.
    pub fn is_linked(&self, within: Duration) -> bool {
        self.ask(&["INFO", "replication"], within)
            .is_ok_and(|info| info.contains("role:master") || info.contains("master_link_status:up"))
    }

    /// Sends a command and returns the reply. Fails if the reply is no text or does not come in time. Each call makes
    /// a new connection: calls are rare, and so a restarted node is no special case.
    pub fn ask(&self, command: &[&str], within: Duration) -> Result<String, Box<dyn Error>> {
        let mut connection = connect(self.port, &self.transport, within)?;
        let mut request = Vec::new();
        write_command(&mut request, command);
        connection.get_mut().write_all(&request)?;
        let refusal = match read_response(&mut connection)? {
            Response::Text(text) => return Ok(String::from_utf8_lossy(&text).into_owned()),
            Response::Error(error) => error,
            other => format!("{other:?}"),
        };
        Err(format!("node {} answered {} with: {refusal}", self.port, command.join(" ")).into())
    }
}

/// Connects to the node with this port. The time `within` holds for the connection, and for each read and write.
pub fn connect(port: u16, transport: &Transport, within: Duration) -> std::io::Result<Connection> {
    let stream = TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, port).into(), within)?;
    stream.set_read_timeout(Some(within))?;
    stream.set_write_timeout(Some(within))?;
    Ok(BufReader::new(transport.begin(stream, "127.0.0.1")?))
}

/// Returns whether the process was ended on purpose, by a signal or by SHUTDOWN.
pub fn was_asked_to_end(status: ExitStatus) -> bool {
    status.success() || status.signal().is_some_and(|signal| ASKED_TO_END.contains(&signal))
}

/// Returns whether a directory has the files of a node with this port.
pub fn is_known(directory: &Path, port: u16) -> bool {
    directory.join(port.to_string()).join(CLUSTER_FILE).exists()
}

fn with_admin_port(arguments: &[OsString], port: Option<u16>) -> Vec<OsString> {
    let more = port.into_iter().flat_map(|port| ["--admin-port".into(), port.to_string().into()]);
    arguments.iter().cloned().chain(more).collect()
}

fn spawn(arguments: &[OsString], log: &Path) -> Result<Child, Box<dyn Error>> {
    // The node's output goes to its log file as well, so that errors before the log is open can be found there.
    let early = File::options()
        .append(true)
        .create(true)
        .open(log)
        .map_err(|error| format!("cannot write {}: {error}", log.display()))?;
    let child = Command::new(std::env::current_exe()?)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(early.try_clone()?)
        .stderr(early)
        .process_group(0)
        .spawn()?;
    Ok(child)
}

/// Returns an argument in the quotes that a shell needs to read it, if any.
pub fn quoted(argument: &str) -> String {
    let literal = |c: char| c.is_alphanumeric() || "-_./:,+=@%".contains(c);
    match !argument.is_empty() && argument.chars().all(literal) {
        true => argument.to_owned(),
        false => format!("'{}'", argument.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_survive_a_shell() {
        assert_eq!(quoted("/tmp/a-b_1"), "/tmp/a-b_1");
        assert_eq!(quoted("/tmp/my cluster"), "'/tmp/my cluster'");
        assert_eq!(quoted("it's"), r"'it'\''s'");
        assert_eq!(quoted(""), "''");
    }
}
