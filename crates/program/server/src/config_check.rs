//! `ringslot check` of a configuration file: loads it with its users and certificates, as a start does.
//!
//! Nothing listens and no file is written, so the node of that file may be running.

use crate::control::admin::{lay_cluster_settings_over, load_users_at_start};
use crate::control::storage::places::path;
use crate::encryption::{self, Loaded};
use crate::listening;
use config::{Config, Launch, Sources};
use runtime::data::overlap;
use std::error::Error;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use tools::terminal::{say, say_lines};

/// Prints whether the file is valid, and its risks. Only a file that a node would refuse is a failure.
pub fn run(file: &Path, sources: &mut dyn Sources) -> ExitCode {
    match load(file, sources) {
        Ok(warnings) => {
            say(format!("{}: the configuration is valid", file.display()));
            warnings
                .iter()
                .for_each(|text| say(format!("  warning: {}", text.trim_start_matches("WARNING: "))));
            ExitCode::SUCCESS
        }
        Err(why) => {
            say_lines(format!("{}: INVALID: {why}", file.display()));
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
    check_addresses(&config)?;
    check_directories(&config)?;
    if config.acl_cluster()
        && dir.is_relative()
        && !config.cluster_config_file().is_some_and(|it| path(it).exists())
    {
        say(
            "No node has run in this directory. To compare the users with the cluster's, check in the node's data directory.",
        );
    }
    lay_cluster_settings_over(&mut config.clone())?;
    if config.aclfile().is_some() || config.acl_cluster() {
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

/// Fails if this machine lacks an address of the node, or if two of the node's ports collide.
fn check_addresses(config: &Config) -> Result<(), String> {
    let bus_port = if config.cluster_enabled() { listening::bus_port(config)? } else { 0 };
    listening::core_ports(config, u8::try_from(config.cores().max(1)).unwrap_or(u8::MAX))?;
    let ports = [
        ("port", config.port(), config.bind()),
        ("tls-port", config.tls_port(), config.bind()),
        ("plain-port", config.plain_port(), config.bind()),
        ("tls-plain-port", config.tls_plain_port(), config.bind()),
        ("cluster-port", bus_port, config.bind()),
        ("admin-port", config.admin_port(), config.admin_bind()),
    ];
    let mut taken: Vec<(&str, SocketAddr)> = Vec::new();
    for (name, port, bind) in ports.into_iter().filter(|(_, port, _)| *port != 0) {
        // Port 0 is free also while the node runs.
        let found = listening::addresses(bind, 0, &[], Duration::ZERO)
            .map_err(|why| format!("{name} {port} cannot be opened on this machine. {why}"))?;
        if found.is_empty() && name == "admin-port" {
            return Err("admin-bind has no address of this machine".into());
        }
        for address in found.into_iter().map(|it| SocketAddr::new(it.ip(), port)) {
            if let Some((other, _)) = taken.iter().find(|(_, other)| overlap(*other, address)) {
                return Err(format!("{other} and {name} are the same"));
            }
            taken.push((name, address));
        }
    }
    match config.unixsocket().is_some() || taken.iter().any(|(name, _)| matches!(*name, "port" | "tls-port"))
    {
        true => Ok(()),
        false => Err("Configured to not listen anywhere".into()),
    }
}

/// Fails if a file that the node makes at its start has no directory.
fn check_directories(config: &Config) -> Result<(), String> {
    let files = [
        ("logfile", config.logfile()),
        ("unixsocket", config.unixsocket()),
        ("cluster-config-file", config.cluster_config_file().filter(|_| config.cluster_enabled())),
    ];
    for (name, file) in files {
        let directory = file.and_then(|file| path(file).parent());
        if let Some(missing) = directory.filter(|it| !it.as_os_str().is_empty() && !it.is_dir()) {
            return Err(format!("{name} needs the directory {}", missing.display()));
        }
    }
    Ok(())
}
