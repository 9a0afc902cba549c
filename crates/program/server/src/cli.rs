//! The command line of `ringslot`.
//!
//! A node takes the arguments of `redis-server`, so that scripts, units and containers need only another name:
//!
//!     ringslot [file] [--directive value ...] [-]
//!     ringslot -v | -h | --check-system
//!
//! The subcommands in [`OWN`] are ours, and clap reads them. (A configuration file with such a name can be given as
//! `./cluster`.)
//!
//! Not here: what directives mean (`config`), and reading any other file than those of the configuration.

use crate::{config_check, doctor_report, health, local_cluster, logging, start};
use clap::{Parser, Subcommand};
use config::{Launch, Sources, glob};
use state::error::reason;
use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tools::{backup, check, export, init, kubernetes_zone, mirror, rebalance, restore, status};

const HELP: &str = "\
Ringslot: a Redis-compatible cluster node.

Usage: ringslot [/path/to/ringslot.conf] [--directive value ...] [-]
       ringslot -                    (read the configuration from standard input)
       ringslot cluster [options]    (run a test cluster on this machine)
       ringslot init [options]       (write the files of a set-up for production, or change its hosts and shards)
       ringslot status [options]     (show the shards of a cluster, and its problems with their remedies)
       ringslot doctor [options]     (check the kernel, io_uring and limits of this machine)
       ringslot health [--ready]     (ask a node of this machine whether it is alive, or ready)
       ringslot backup [options]     (back up a cluster or a node to a directory)
       ringslot restore [options]    (restore a backup or an RDB file to a cluster or a node)
       ringslot mirror [options]     (copy a running Redis, Valkey or Ringslot, and keep following it)
       ringslot promote [options]    (let applications write to a standby)
       ringslot export [options]     (export a node to an RDB file for Redis or Valkey)
       ringslot check file           (verify a configuration; verify or repair a backup, an RDB file or an AOF)
       ringslot rebalance [options]  (give each shard of a cluster its part of the slots)
       ringslot drain node ...       (move all slots of a primary to the other shards)
       ringslot kubernetes-zone ...  (print the zone of a pod as a line of configuration)
       ringslot --check-system       (the same as doctor)
       ringslot -v or --version
       ringslot -h or --help         (each subcommand has --help, too)

Examples:
       ringslot                      (default configuration)
       ringslot /etc/ringslot/ringslot.conf
       ringslot --port 7777 --loglevel verbose
       ringslot /etc/ringslot/ringslot.conf --cluster-enabled yes
       echo 'maxclients 100' | ringslot -
";

/// The subcommands that `redis-server` does not have.
const OWN: [&str; 14] = [
    "backup",
    "check",
    "cluster",
    "doctor",
    "drain",
    "export",
    "health",
    "init",
    "kubernetes-zone",
    "mirror",
    "promote",
    "rebalance",
    "restore",
    "status",
];
/// The exit code for arguments that a subcommand does not understand.
const USAGE: u8 = 2;

/// Does what the arguments (without the program's own name) ask for, and returns the exit code of the process.
pub fn run(args: Vec<OsString>) -> ExitCode {
    let result = match request(&args) {
        Request::Help => {
            print!("{HELP}");
            Ok(ExitCode::SUCCESS)
        }
        Request::Version => {
            println!("{}", version_line());
            Ok(ExitCode::SUCCESS)
        }
        Request::Refused(why) => {
            eprintln!("{why}");
            Ok(ExitCode::FAILURE)
        }
        Request::Own => own(args).map_err(|error| tools::terminal::printable_text(error).into()),
        Request::Node => node(&args),
    };
    result.unwrap_or_else(|error| {
        // Once the log is open, a node logs its errors. If the log is standard output, the user has seen them.
        if !logging::tells_stdout() {
            eprintln!("{error}");
        }
        ExitCode::FAILURE
    })
}

/// What the command line asks for.
#[derive(Debug, PartialEq, Eq)]
enum Request {
    Help,
    Version,
    /// A subcommand of our own.
    Own,
    Node,
    /// An option of `redis-server` that Ringslot does not have, with the reason.
    Refused(&'static str),
}

fn request(args: &[OsString]) -> Request {
    if args.iter().any(|arg| arg == "--sentinel") {
        return Request::Refused(
            "Ringslot has no Sentinel mode: its nodes form a cluster, which fails over by itself \
             (cluster-enabled yes). A Redis Sentinel can run beside it.",
        );
    }
    match args.first().and_then(|first| first.to_str()) {
        Some("-h" | "--help") => Request::Help,
        Some("-v" | "--version") => Request::Version,
        Some("--check-system") => Request::Own,
        Some(name) if OWN.contains(&name) => Request::Own,
        Some("--test-memory") => Request::Refused(
            "Ringslot does not test memory. Use memtest86+, or memtester on a running system.",
        ),
        _ => Request::Node,
    }
}

/// Returns the line that `--version` prints. Test suites and provisioning scripts look for `v=` in it, and compare the
/// value with versions of Redis.
fn version_line() -> String {
    format!(
        "Ringslot server v={} ringslot={} sha=00000000 bits={} malloc=mimalloc build={:016x}",
        state::facts::REDIS_VERSION,
        env!("CARGO_PKG_VERSION"),
        usize::BITS,
        build_id(),
    )
}

/// Returns a number that is the same for every build of one version: the FNV-1a hash of name and version.
fn build_id() -> u64 {
    concat!("ringslot ", env!("CARGO_PKG_VERSION"))
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// Runs a node until it is told to stop.
fn node(args: &[OsString]) -> Result<ExitCode, Box<dyn Error>> {
    let args: Vec<&[u8]> = args.iter().map(|arg| arg.as_bytes()).collect();
    if let Err(error) = runtime::thread::hide_arguments(&config::secret_arguments(&args), args.len()) {
        eprintln!("Warning: the secrets on the command line stay visible to other processes: {error}");
    }
    let mut launch: Launch = config::from_command_line(&args, &mut Machine::default())?;
    if args.is_empty() {
        launch.notes.push(
            "Warning: no config file specified, using the default config. In order to specify a config file \
             use ringslot /path/to/ringslot.conf"
                .into(),
        );
    }
    start::serve(launch)?;
    Ok(ExitCode::SUCCESS)
}

#[derive(Debug, Parser)]
#[command(name = "ringslot", disable_help_subcommand = true)]
struct OwnCommands {
    #[command(subcommand)]
    command: OwnCommand,
}

#[derive(Debug, Subcommand)]
enum OwnCommand {
    /// Run a test cluster on this machine, in the foreground
    Cluster(local_cluster::Options),
    /// Write a folder for each host of a production set-up, with configuration, users and certificates; or change such a set-up
    Init(init::Options),
    /// Show the shards, lag and memory of a cluster or a node, and each problem with its remedy
    Status(status::Options),
    /// Check the kernel, io_uring and limits of this machine, and print the fix for each problem
    Doctor(doctor_report::Options),
    /// Exit with 0 if a node of this machine is alive, or with --ready if it is ready for clients
    Health(health::command::Options),
    /// Back up a running cluster, or a standalone node, to a directory
    Backup(backup::Options),
    /// Restore a backup or an RDB file to a cluster with any number of primaries, or to a standalone node
    Restore(restore::Options),
    /// Copy a running Redis, Valkey or Ringslot to another one, and keep following it
    Mirror(mirror::Options),
    /// Let applications write to a standby, and shut its mirror out
    Promote(mirror::promote::Options),
    /// Export a running node to an RDB file that Redis or Valkey can load
    Export(export::Options),
    /// Verify a backup, an RDB file or an AOF, show its contents, and repair it if asked; or verify a configuration file
    Check(check::Options),
    /// Give each shard of a cluster its part of the slots, by atomic migration
    Rebalance(rebalance::RebalanceOptions),
    /// Move all slots of some primaries to the other shards, by atomic migration
    Drain(rebalance::DrainOptions),
    /// Ask Kubernetes for the zone of a pod, and print it as a line of configuration
    KubernetesZone(kubernetes_zone::Options),
}

/// Runs a subcommand of our own, and returns its exit code.
fn own(mut args: Vec<OsString>) -> Result<ExitCode, Box<dyn Error>> {
    if args[0] == "--check-system" {
        args[0] = "doctor".into();
    }
    let parsed = match OwnCommands::try_parse_from([OsString::from("ringslot")].into_iter().chain(args)) {
        Ok(parsed) => parsed,
        Err(error) => {
            error.print()?;
            return Ok(if error.use_stderr() { ExitCode::from(USAGE) } else { ExitCode::SUCCESS });
        }
    };
    match parsed.command {
        OwnCommand::Cluster(options) => local_cluster::run(&options),
        OwnCommand::Init(options) => init::run(&options),
        OwnCommand::Status(options) => Ok(status::run(&options)),
        OwnCommand::Doctor(options) => doctor_report::run(&options),
        OwnCommand::Health(options) => Ok(health::command::run(&options)),
        OwnCommand::Backup(options) => backup::run(&options),
        OwnCommand::Restore(options) => restore::run(&options, runtime::memory_limit::available()),
        OwnCommand::Mirror(options) => mirror::run(&options),
        OwnCommand::Promote(options) => mirror::promote::run(&options),
        OwnCommand::Export(options) => export::run(&options),
        OwnCommand::Check(options) => match options.configuration() {
            Some(file) => Ok(config_check::run(file, &mut Machine::default())),
            None => check::run(&options),
        },
        OwnCommand::Rebalance(options) => rebalance::rebalance(&options),
        OwnCommand::Drain(options) => rebalance::drain(&options),
        OwnCommand::KubernetesZone(options) => kubernetes_zone::run(&options),
    }
}

/// The files and the standard input of this machine.
#[derive(Default)]
struct Machine {
    /// The files that were read and the directories that were searched, each with the time of its last change.
    files: Vec<(PathBuf, u64)>,
}

impl Machine {
    fn read(&mut self, file: &Path) -> Result<Vec<u8>, String> {
        let text = std::fs::read(file).map_err(|error| reason(&error))?;
        self.note(file)?;
        Ok(text)
    }

    fn note(&mut self, file: &Path) -> Result<(), String> {
        let changed_ms = runtime::control::changed_ms(file).unwrap_or(u64::MAX);
        self.files.push((std::path::absolute(file).map_err(|error| reason(&error))?, changed_ms));
        Ok(())
    }
}

impl Sources for Machine {
    fn catalog(&self) -> &'static acl::Catalog {
        commands::acl_catalog()
    }

    fn files(&self) -> Option<Vec<(PathBuf, u64)>> {
        Some(self.files.clone())
    }

    fn defaults(&self) -> Vec<u8> {
        std::env::var_os(config::DEFAULTS).unwrap_or_default().into_vec()
    }

    fn read_file(&mut self, name: &[u8]) -> Result<Vec<u8>, String> {
        let name = Path::new(OsStr::from_bytes(name));
        if !is_pattern(name.as_os_str()) {
            return self.read(name);
        }
        // A file that comes or goes changes its directory.
        let directories = matching_files(&Path::new(".").join(name).with_file_name(""));
        directories.iter().filter(|it| it.is_dir()).try_for_each(|directory| self.note(directory))?;
        let mut text = Vec::new();
        for file in matching_files(name) {
            text.extend(self.read(&file).map_err(|why| format!("{}: {why}", file.display()))?);
            // Otherwise the first line of the next file would join a last line that has no line feed.
            text.push(b'\n');
        }
        Ok(text)
    }

    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        let mut text = Vec::new();
        std::io::stdin().read_to_end(&mut text).map_err(|error| reason(&error))?;
        Ok(text)
    }
}

fn is_pattern(name: &OsStr) -> bool {
    name.as_bytes().iter().any(|byte| b"*?[".contains(byte))
}

/// Returns the files that match a pattern, sorted. As in a shell, `*` and `?` do not match a dot at the start of a
/// name.
fn matching_files(pattern: &Path) -> Vec<PathBuf> {
    let mut found = vec![PathBuf::new()];
    for part in pattern.components() {
        let part = part.as_os_str();
        if !is_pattern(part) {
            found.iter_mut().for_each(|path| path.push(part));
            continue;
        }
        found = found.iter().flat_map(|directory| matching_entries(directory, part.as_bytes())).collect();
    }
    found.retain(|path| path.exists());
    found
}

fn matching_entries(directory: &Path, pattern: &[u8]) -> Vec<PathBuf> {
    let here = if directory.as_os_str().is_empty() { Path::new(".") } else { directory };
    let Ok(entries) = std::fs::read_dir(here) else { return Vec::new() };
    let mut names: Vec<Vec<u8>> = entries
        .flatten()
        .map(|entry| entry.file_name().into_vec())
        .filter(|name| name[0] != b'.' || pattern[0] == b'.')
        .filter(|name| glob::matches(pattern, name))
        .collect();
    names.sort();
    names.into_iter().map(|name| directory.join(OsString::from_vec(name))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(line: &str) -> Request {
        request(&line.split_whitespace().map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn arguments_are_those_of_redis_server_and_our_own_words() {
        assert_eq!(ask(""), Request::Node);
        assert_eq!(ask("-"), Request::Node);
        assert_eq!(ask("./cluster --port 7000"), Request::Node);
        assert_eq!(ask("--port 7000"), Request::Node);
        assert_eq!(ask("-v"), Request::Version);
        assert_eq!(ask("--version"), Request::Version);
        assert_eq!(ask("--help"), Request::Help);
        assert_eq!(ask("cluster --nodes 6"), Request::Own);
        assert_eq!(ask("check dump.rdb"), Request::Own);
        assert_eq!(ask("--check-system"), Request::Own);
        assert!(matches!(ask("--test-memory 100"), Request::Refused(_)));
        assert!(matches!(ask("a.conf --sentinel"), Request::Refused(_)));
    }

    #[test]
    fn own_commands_hold_together() {
        use clap::CommandFactory;
        let command = OwnCommands::command();
        let mut names: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
        names.sort();
        assert_eq!(names, OWN);
        command.debug_assert();
    }

    #[test]
    fn the_version_line_has_the_words_that_scripts_look_for() {
        let line = version_line();
        let words: Vec<&str> = line.split(' ').collect();
        assert_eq!(words[2], "v=7.2.4");
        assert!(words[3].starts_with("ringslot="));
        assert!(line.contains(" bits=64 malloc=mimalloc build="));
        assert_eq!(line.lines().count(), 1);
    }

    #[test]
    fn include_patterns_stand_for_files_in_order() {
        let directory = std::env::temp_dir().join(format!("ringslot-include-{}", std::process::id()));
        for name in ["a", "b"] {
            std::fs::create_dir_all(directory.join(name)).expect("a temporary directory");
        }
        for (name, text) in
            [("b/2.conf", "port 2"), ("a/1.conf", "port 1"), ("a/.no.conf", "port 9"), ("a/x", "port 8")]
        {
            std::fs::write(directory.join(name), text).expect("a temporary file");
        }
        let read = |pattern: &str| {
            let pattern = directory.join(pattern);
            Machine::default()
                .read_file(pattern.as_os_str().as_bytes())
                .map(|text| String::from_utf8(text).expect("text"))
        };
        assert_eq!(read("*/*.conf"), Ok("port 1\nport 2\n".into()));
        assert_eq!(read("a/.*.conf"), Ok("port 9\n".into()));
        assert_eq!(read("c/*.conf"), Ok(String::new()));
        assert_eq!(read("c/1.conf"), Err("No such file or directory".into()));
        std::fs::remove_dir_all(&directory).expect("removed");
    }
}
