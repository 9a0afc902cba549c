//! Copies what measurements print to a file that is named for the date and the commit.

use crate::{demand, programs::ROOT};
use rustix::stdio::dup2_stdout;
use std::io::{self, stdout};
use std::path::Path;
use std::process::{Command, Stdio};

/// Runs `work` while the output also goes to a file in `dir`, whose name has this ending. Fails if that cannot be written.
pub fn record<T>(dir: &Path, ending: &str, words: &[String], work: impl FnOnce() -> T) -> Result<T, String> {
    let commit = output_of("git", &["describe", "--always", "--dirty", "--exclude=*"]);
    let path = dir.join(format!("{}-{commit}{ending}", output_of("date", &["+%F"])));
    let copy = || -> io::Result<_> {
        std::fs::create_dir_all(dir)?;
        let screen = rustix::io::fcntl_dupfd_cloexec(stdout(), 0)?;
        let mut tee = Command::new("tee").arg("--").arg(&path).stdin(Stdio::piped()).spawn()?;
        dup2_stdout(tee.stdin.take().expect("it is a pipe"))?;
        // Leave out directories: a result tells what was run, not where.
        let words = words.iter().map(|word| word.rsplit('/').find(|name| !name.is_empty()).unwrap_or("''"));
        println!("- commit: {commit}\n- command: `benches/run {}`", words.collect::<Vec<_>>().join(" "));
        let result = work();
        dup2_stdout(screen)?;
        Ok((tee.wait()?, result))
    };
    let (status, result) = copy().map_err(|why| format!("{}: {why}", path.display()))?;
    demand(status.success(), "The file of --out was not written.")?;
    eprintln!("written to {}", path.display());
    Ok(result)
}

fn output_of(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).current_dir(ROOT).output().ok();
    let output = output.filter(|output| output.status.success());
    output.map_or("unknown".into(), |output| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
