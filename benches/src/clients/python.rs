//! Runs the clients in `benches/python`, which read the CPU time and the memory of a server themselves.

use crate::programs::ROOT;
use ringslot_tests::server::Server;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A line that a client has printed: a name, and its figures.
pub type Line = (String, Vec<f64>);

/// Returns the Python that has the packages of these clients.
pub fn interpreter() -> Result<PathBuf, String> {
    let path = Path::new(ROOT).join("target/bench-python/bin/python");
    if path.is_file() {
        Ok(path)
    } else {
        Err(format!("There is no {}: `make bench-python` makes one.", path.display()))
    }
}

/// Runs a client with the port and the process of a server, and then these arguments. Panics if the client fails.
pub fn run(python: &Path, script: &str, server: &Server, arguments: &str) -> Vec<Line> {
    let mut command = Command::new(python);
    command.arg("-B").arg(Path::new(ROOT).join("benches/python").join(script));
    command.arg(server.port().to_string()).arg(server.pid().to_string()).args(arguments.split(' '));
    let output = command.stderr(Stdio::inherit()).output().expect("Python runs");
    assert!(output.status.success(), "{script} {arguments} has failed");
    String::from_utf8_lossy(&output.stdout).lines().map(parse).collect()
}

fn parse(line: &str) -> Line {
    let (name, figures) = line.split_once('\t').expect("a line has a name and figures");
    let figures = figures.split('\t').map(|text| text.parse::<f64>().expect("a figure is a number"));
    (name.to_owned(), figures.collect())
}
