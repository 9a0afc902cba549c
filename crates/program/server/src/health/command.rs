//! `ringslot health`: asks a node of this machine for its state, prints one line, and exits with 0 or 1.

use super::socket::Name;
use state::error::reason;
use state::health::{NOT_READY, READY};
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;

/// No answer of a node has more bytes.
const LONGEST_ANSWER: u64 = 256;

/// The options of `ringslot health`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Exit with 0 only if the node serves its slots, or is a replica that has its primary's data
    #[arg(long)]
    ready: bool,
    /// Ask the node that has started with this port or tls-port
    #[arg(short, long, default_value_t = 6379)]
    port: u16,
    /// Ask the node that has this directory, whatever its port is
    #[arg(long, conflicts_with = "port")]
    dir: Option<PathBuf>,
    /// Wait so many seconds for the answer
    #[arg(long, value_name = "SECONDS", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
}

/// Asks the node, prints its state, and returns the exit code.
pub fn run(options: &Options) -> ExitCode {
    let name = options.dir.clone().map_or(Name::Port(options.port), Name::Directory);
    let (is_good, line) = match ask(&name, Duration::from_secs(options.timeout)) {
        Ok(line) => (!options.ready || line.starts_with(READY), line),
        Err(why) => (false, format!("not alive: {why} ({name})")),
    };
    // The exit code counts even if nothing reads the line.
    let _ = writeln!(io::stdout(), "{line}");
    ExitCode::from(u8::from(!is_good))
}

/// Returns the node's answer, or why there is none.
fn ask(name: &Name, timeout: Duration) -> Result<String, String> {
    let address = name.address().map_err(|error| reason(&error))?;
    // A thread does the waiting, because the standard library has no timeout for connecting to a unix socket.
    let (sender, receiver) = mpsc::channel();
    let read = move || {
        let mut answer = Vec::new();
        UnixStream::connect_addr(&address)?.take(LONGEST_ANSWER).read_to_end(&mut answer).map(|_| answer)
    };
    std::thread::Builder::new().spawn(move || sender.send(read())).map_err(|error| reason(&error))?;
    match receiver.recv_timeout(timeout) {
        Ok(Ok(answer)) => {
            line_of(&answer).map(String::from).ok_or_else(|| "the answer is not that of a node".into())
        }
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            Err("no such node runs here".into())
        }
        Ok(Err(error)) => Err(reason(&error)),
        Err(_) => Err(format!("the node has not answered within {timeout:?}")),
    }
}

/// Returns the line of an answer. Any process can take the name of a socket that is free, so the line is checked.
fn line_of(answer: &[u8]) -> Option<&str> {
    let line = std::str::from_utf8(answer).ok()?.strip_suffix('\n')?;
    let is_known = line.starts_with(READY) || line.starts_with(NOT_READY);
    (is_known && !line.contains(char::is_control)).then_some(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_line_of_a_node_is_an_answer() {
        assert_eq!(line_of(b"ready: yes\n"), Some("ready: yes"));
        for other in
            [&b""[..], b"ready: cut", b"+PONG\n", b"ready: \x1b[2J\n", b"ready: a\nb\n", b"ready: \xff\n"]
        {
            assert_eq!(line_of(other), None, "{other:?}");
        }
    }
}
