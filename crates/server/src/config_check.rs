//! `ringslot check` of a configuration file: loads it with its users and certificates, as a start does.
//!
//! No port is opened and no file is written, so the node of that file may be running.

use crate::control::admin::load_users_at_start;
use crate::control::storage::places::path;
use crate::encryption::{self, Loaded};
use config::{Launch, Sources};
use std::error::Error;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitCode;

/// Prints whether the file is valid, and its risks. Only a file that a node would refuse is a failure.
pub fn run(file: &Path, sources: &mut dyn Sources) -> ExitCode {
    match load(file, sources) {
        Ok(warnings) => {
            println!("{}: the configuration is valid", file.display());
            warnings.iter().for_each(|text| println!("  warning: {}", text.trim_start_matches("WARNING: ")));
            ExitCode::SUCCESS
        }
        Err(why) => {
            println!("{}: INVALID: {why}", file.display());
            ExitCode::FAILURE
        }
    }
}

/// Returns the warnings. Fails if a node would not start.
fn load(file: &Path, sources: &mut dyn Sources) -> Result<Vec<String>, Box<dyn Error>> {
    let Launch { mut config, mut notes, .. } =
        config::from_command_line(&[std::path::absolute(file)?.as_os_str().as_bytes()], sources)?;
    // The names of the other files begin in `dir`.
    let dir = path(config.dir());
    std::env::set_current_dir(dir).map_err(|error| format!("Can't chdir to '{}': {error}", dir.display()))?;
    match (config.port(), config.tls_port()) {
        (0, 0) if config.unixsocket().is_none() => return Err("Configured to not listen anywhere".into()),
        (port @ 1.., tls_port) if port == tls_port => return Err("port and tls-port are the same".into()),
        _ => {}
    }
    if config.aclfile().is_some() {
        config = load_users_at_start(&config)?.0;
    }
    if encryption::is_wanted(&config) {
        notes.extend(Loaded::read(&config)?.warnings(runtime::clock::unix_ms()));
    }
    let unused = config.accepted_but_unused();
    if !unused.is_empty() {
        notes.push(format!("These directives have no effect in Ringslot: {}", unused.join(", ")));
    }
    notes.extend(tools::check::configuration::risks(&config).into_iter().map(String::from));
    Ok(notes)
}
