//! Enters the directory of `dir` at the start, unless the node would then run without its data.
//!
//! The systemd unit starts a node in its state directory, so that is where `dir .` leads. Units of version 0.6.0 and before
//! pass it as `--dir`, which overrides the configuration file. So a file may name one directory while the data is in another:
//!
//! | the service | the file names another directory | the start |
//! |---|---|---|
//! | begins in its state directory | and the state directory has data | is refused |
//! | begins in its state directory | that is read-only, or is emptied at each stop | is refused |
//! | has its state directory as `--dir` | that may have data, and the state directory has none | is refused |
//!
//! Otherwise the last `dir` counts, as in Redis, and the log tells if an option has overridden the file. No file is moved.

use crate::control::storage::places::path;
use config::{Config, Id};
use state::error::reason;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The variable in which systemd names the directories of `StateDirectory=`.
const STATE_DIRECTORY: &str = "STATE_DIRECTORY";

/// Makes `dir` the working directory, and an absolute path. `overridden` is what `dir` would be without the options, if they
/// set it. Returns a warning for the log. Fails with the remedy if the node must not start.
pub fn enter(config: &mut Config, overridden: Option<&[u8]>) -> Result<Option<String>, String> {
    let (here, dir) = (Path::new("."), path(config.dir()).to_owned());
    let mut warning = None;
    match overridden.map(path) {
        Some(named) if named != here && !is_same(named, &dir) => {
            warning = Some(check_overridden(config, named, &dir)?);
        }
        None if !is_same(&dir, here) => {
            state_directory_at(here).map_or(Ok(()), |state| check_named(config, &dir, &state))?;
        }
        _ => {}
    }
    let entered = std::env::set_current_dir(&dir).and_then(|()| std::env::current_dir());
    let entered = entered.map_err(|error| format!("Can't chdir to '{}': {error}", dir.display()))?;
    config.set_working_directory(entered.as_os_str().as_encoded_bytes());
    Ok(warning)
}

/// Returns a warning for the log if the node is to write files, and `dir` cannot be written.
pub fn why_files_fail(config: &Config) -> Option<String> {
    let (dir, has_others) = (path(config.dir()), config.appendonly() || config.cluster_enabled());
    let error = (has_others || !config.save().is_empty()).then(|| try_to_write(dir))?.err()?;
    let owner = fs::metadata(dir).map_or_else(|_| "nobody".into(), |found| format!("uid {}", found.uid()));
    let outcome = match config.yes(Id::StopWritesOnBgsaveError) {
        _ if has_others => "Give the directory and its files to that user.",
        true => "The node refuses writes until that is mended. To run without snapshots, set 'save \"\"'.",
        false => "The node saves nothing until that is mended.",
    };
    Some(format!(
        "WARNING: The directory {} cannot be written: {}. It belongs to {owner}, and the node runs as uid {}. {outcome}",
        dir.display(),
        reason(&error),
        rustix::process::geteuid().as_raw(),
    ))
}

/// Checks a start at which the option `--dir` replaces the directory that the file has named. Returns the warning.
fn check_overridden(config: &Config, named: &Path, dir: &Path) -> Result<String, String> {
    let conflict = format!(
        "The configuration file says 'dir {}', but the option '--dir {}' overrides it",
        named.display(),
        dir.display()
    );
    let has_no_data = |directory| matches!(data_in(config, directory), Ok(None));
    if state_directory_at(dir).is_some() && has_no_data(dir) && !has_no_data(named) {
        return Err(format!(
            "{conflict}, so the node would start empty. Take --dir out of ExecStart in the systemd unit, or move the \
             files to {} and remove 'dir' from the configuration file.",
            dir.display()
        ));
    }
    Ok(format!("WARNING: {conflict}."))
}

/// Checks a start at which a service leaves its state directory for the one that the file names.
fn check_named(config: &Config, dir: &Path, state: &Path) -> Result<(), String> {
    let (named, own) = (dir.display(), state.display());
    let refuse = |why: String| Err(format!("The configuration file says 'dir {named}', but {why}"));
    if let Ok(Some(file)) = data_in(config, state) {
        return refuse(format!(
            "this service has data in {own}: {}. To go on with that data, remove 'dir' from the configuration file. \
             To use {named}, move the files out of {own}.",
            file.display()
        ));
    }
    if let Err(error) = try_to_write(dir) {
        return refuse(format!(
            "this service cannot write there: {}. Give the directory and its files to the service's user, and add \
             ReadWritePaths={named} to [Service] with `systemctl edit`. Or move the files to {own}, and remove 'dir' \
             from the configuration file.",
            reason(&error)
        ));
    }
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    if dir.canonicalize().is_ok_and(|dir| is_private_tmp(&mounts, &dir)) {
        return refuse(format!(
            "systemd deletes that directory at each stop (PrivateTmp). Move the files to {own}, and remove 'dir' from \
             the configuration file."
        ));
    }
    Ok(())
}

/// Returns the path of the service's state directory, if `directory` is that one.
fn state_directory_at(directory: &Path) -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os(STATE_DIRECTORY)?).find(|state| is_same(state, directory))
}

fn is_same(one: &Path, other: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    one == other || identity(one).is_some_and(|one| Some(one) == identity(other))
}

/// Returns the name of a file in `directory` that a node with this configuration would start from. Fails if the directory
/// cannot be searched.
fn data_in<'a>(config: &'a Config, directory: &Path) -> io::Result<Option<&'a Path>> {
    let aof =
        [config.appenddirname(), config.text(Id::Appendfilename)].into_iter().filter(|_| config.appendonly());
    let nodes = config.cluster_config_file().filter(|_| config.cluster_enabled());
    for name in [config.dbfilename(), nodes].into_iter().chain(aof).flatten().map(path) {
        if name.is_relative() && directory.join(name).try_exists()? {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Fails if `directory` is missing or may not be written. A full disk is no failure here, because that passes.
fn try_to_write(directory: &Path) -> io::Result<()> {
    let probe = directory.join(format!("temp-probe-{}", std::process::id()));
    match File::create(&probe) {
        Ok(_) => fs::remove_file(&probe),
        Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Returns whether a directory is in the `/tmp` or `/var/tmp` that systemd makes for one run of a service. `mounts` is the
/// text of `/proc/self/mountinfo`, whose fourth and fifth fields say what is mounted, and where.
fn is_private_tmp(mounts: &str, directory: &Path) -> bool {
    let mounts = mounts.lines().filter_map(|line| line.split(' ').nth(3).zip(line.split(' ').nth(4)));
    let innermost = mounts.filter(|(_, at)| directory.starts_with(at)).max_by_key(|(_, at)| at.len());
    innermost.is_some_and(|(what, _)| what.contains("/systemd-private-"))
}
