//! Names of files that are not complete yet, and the removal of those that a stop or a killed node has left.
//!
//! ```text
//!     temp-<pid>.<number>.rdb                    in `dir`
//!     temp-rewriteaof-bg-<pid>.<number>.aof      in the directory of the journal, or in `dir`
//! ```
//!
//! Redis has such names without a number. Its files are left alone.

use super::aof::files::aof_directory;
use super::places::in_directory;
use config::Config;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process;

const SNAPSHOT: &str = "temp-";
const BASE: &str = "temp-rewriteaof-bg-";

/// Returns the name of a snapshot that is being written. The number is unique in this process.
pub fn snapshot(number: u64) -> PathBuf {
    format!("{SNAPSHOT}{}.{number}.rdb", process::id()).into()
}

/// Returns the name of a base for the journal that is being written. The number is unique in this process.
pub fn base(number: u64) -> PathBuf {
    format!("{BASE}{}.{number}.aof", process::id()).into()
}

/// Returns the process that writes the file of this name, if it is such a file.
fn writer_of(name: &str) -> Option<u32> {
    let base = name.strip_prefix(BASE).and_then(|rest| rest.strip_suffix(".aof"));
    let snapshot = || name.strip_prefix(SNAPSHOT)?.strip_suffix(".rdb");
    let (process, number) = base.or_else(snapshot)?.split_once('.')?;
    number.parse::<u64>().ok()?;
    process.parse().ok()
}

/// Removes the incomplete files of processes that have ended. Returns how many there were. To be called before this process
/// writes any.
pub fn remove_old(config: &Config) -> io::Result<usize> {
    // In a container the new process often has the number of the old one.
    remove(config, &|writer| writer == process::id() || !Path::new("/proc").join(writer.to_string()).exists())
}

/// Removes the incomplete files of this process. To be called when it writes none any more.
pub fn remove_own(config: &Config) -> io::Result<usize> {
    remove(config, &|writer| writer == process::id())
}

fn remove(config: &Config, has_ended: &dyn Fn(u32) -> bool) -> io::Result<usize> {
    let directories = [in_directory(config, Path::new(".")), aof_directory(config)];
    directories
        .iter()
        .filter(|directory| directory.is_dir())
        .map(|directory| remove_in(directory, has_ended))
        .sum()
}

fn remove_in(directory: &Path, has_ended: &dyn Fn(u32) -> bool) -> io::Result<usize> {
    let mut removed = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let Some(writer) = entry.file_name().to_str().and_then(writer_of) else { continue };
        if has_ended(writer) {
            fs::remove_file(entry.path())?;
            removed += 1;
        }
    }
    Ok(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_this_kind_have_a_writer() {
        let own = Some(process::id());
        assert_eq!(writer_of(snapshot(7).to_str().expect("text")), own);
        assert_eq!(writer_of(base(7).to_str().expect("text")), own);
        for other in
            ["dump.rdb", "temp-12.rdb", "temp-rewriteaof-bg-12.aof", "temp-a.1.rdb", "temp-1.b.rdb", "temp-"]
        {
            assert_eq!(writer_of(other), None, "{other}");
        }
    }
}
