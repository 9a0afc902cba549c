//! `ringslot init`: writes the files of a production set-up. Its subcommands, in [`change`], change one that exists.
//!
//! ```text
//!     options --> layout: which node runs where --+--> node_file, balancer, backups --> a new directory
//!     randomness --> secrets, certificates -------'--> steps: what to do next
//! ```
//!
//! 1. The directory is new, and only its owner can enter it. A run that fails removes it.
//! 2. A host's folder has only what that host needs. The key of the CA and the passwords of people and applications are apart.
//! 3. No secret is printed, and no host is contacted.

mod backups;
mod balancer;
mod certificates;
mod change;
mod host;
mod layout;
mod node_file;
mod secrets;
mod steps;

use crate::output;
use crate::terminal::say_lines;
use certificates::Authority;
use host::{Endpoint, Host};
use layout::Layout;
use secrets::{Secrets, User};
use std::error::Error;
use std::fs::{self, DirBuilder};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The directory in which the systemd units look for the files of a host.
const INSTALLED: &str = "/etc/ringslot";
/// A lower `maxmemory` is taken for a number that lacks its unit.
const LEAST_MEMORY: u64 = 1 << 20;

/// Options of `ringslot init`.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Options {
    #[command(subcommand)]
    change: Option<change::Command>,
    /// Whether the nodes evict keys, and keep none on the disk. Only a second instance can be a cache.
    #[arg(skip)]
    is_cache: bool,
    /// The IP addresses or DNS names of the hosts: one for a single node, three or more for a cluster
    #[arg(long, value_name = "HOST,..", value_delimiter = ',', required = true)]
    hosts: Vec<Host>,
    /// The number of shards
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=500))]
    shards: u16,
    /// The replicas of each shard [default: all other hosts for one shard, and else 1]
    #[arg(long)]
    replicas: Option<u8>,
    /// The address of a load balancer, for clients that know no cluster
    #[arg(long, value_name = "HOST[:PORT]")]
    one_address: Option<Endpoint>,
    /// Make a CA and certificates, and encrypt all connections
    #[arg(long)]
    tls: bool,
    /// The remote of rclone to which the daily backups are copied, such as s3://backups/production
    #[arg(long, value_name = "REMOTE", value_parser = backups::remote)]
    backup_to: Option<String>,
    /// Do not wait for the replicas and the disk: writes are quicker, and a failover or a power loss can lose the last ones
    #[arg(long)]
    no_sync_commit: bool,
    /// The memory limit of each node, such as 4gb or 50% [default: 70% of a host, divided among its nodes]
    #[arg(long, value_name = "SIZE", value_parser = memory_limit)]
    maxmemory: Option<String>,
    /// Compress values that are seldom used: typical data then takes about half the memory
    #[arg(long)]
    compress: bool,
    /// The cores of each node [default: by the processors of its host]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    cores: Option<u8>,
    /// The port of a host's first node [default: 6379, or 7000 with --one-address]
    #[arg(long)]
    port: Option<u16>,
    /// The port of each node to which the load balancer connects
    #[arg(long, value_name = "PORT", default_value_t = 6380, requires = "one_address")]
    plain_port: u16,
    /// The port of the console and the metrics of a host's first node
    #[arg(long, value_name = "PORT", default_value_t = 9121)]
    admin_port: u16,
    /// The directory to create
    #[arg(long, value_name = "DIRECTORY", default_value = "ringslot-setup")]
    to: PathBuf,
}

/// The texts of files, with their paths below the new directory.
type Files = Vec<(String, String)>;

/// Writes the directory, and prints the next steps.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    if let Some(command) = &options.change {
        return change::run(command);
    }
    let layout = Layout::of(options)?;
    let directory = output::new_path(&options.to)?;
    let mut files = configurations(&layout, &Secrets::draw()?)?;
    if options.tls {
        files.extend(certificates(options)?);
    }
    let steps = steps::text(&layout);
    files.push(("README.txt".into(), steps.clone()));
    write(&directory, &files)?;
    say_lines(format!(
        "Wrote {}. The paths below begin there, and README.txt has this text.\n\n{steps}",
        directory.display()
    ));
    Ok(ExitCode::SUCCESS)
}

fn configurations(layout: &Layout<'_>, secrets: &Secrets) -> Result<Files, Box<dyn Error>> {
    let mut files = Files::new();
    for node in &layout.nodes {
        let text = node_file::text(layout, node, secrets);
        node_file::verify(&text)?;
        files.push((format!("hosts/{}/{}", node.host, layout.file_of(node)), text));
    }
    files.extend(passwords(layout, secrets, "secrets"));
    files.push(("backup/ringslot-backup".into(), backups::text(layout, secrets)));
    if let Some(address) = &layout.options.one_address {
        files.push(("balancer/haproxy.cfg".into(), balancer::text(layout.options, address)));
    }
    Ok(files)
}

/// Returns the files with the passwords of clients, and with the URL for applications.
fn passwords(layout: &Layout<'_>, secrets: &Secrets, folder: &str) -> Files {
    let file =
        |user: User| (format!("{folder}/{}.password", user.name()), format!("{}\n", secrets.password(user)));
    let url = (format!("{folder}/app.url"), layout.url(secrets.password(User::App)) + "\n");
    User::OF_CLIENTS.map(file).into_iter().chain([url]).collect()
}

fn certificates(options: &Options) -> Result<Files, rcgen::Error> {
    let authority = Authority::new(chrono::Utc::now().date_naive())?;
    let (ca, balancer) = (authority.own(), options.one_address.as_ref().map(|address| &address.host));
    let mut files = vec![("ca.crt".into(), ca.certificate.clone()), ("secrets/ca.key".into(), ca.key)];
    files.extend(balancer.map(|_| (format!("balancer/{}", balancer::CA_FILE), ca.certificate.clone())));
    for host in &options.hosts {
        let own = authority.issue(host, balancer.into_iter())?;
        let texts =
            [("ca.crt", ca.certificate.clone()), ("node.crt", own.certificate), ("node.key", own.key)];
        files.extend(texts.map(|(name, text)| (format!("hosts/{host}/{name}"), text)));
    }
    Ok(files)
}

/// Creates the directory with its files. Fails if it exists.
fn write(directory: &Path, files: &Files) -> Result<(), Box<dyn Error>> {
    let created = DirBuilder::new().mode(0o700).create(directory);
    created.map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
    let write_file = |(name, text): &(String, String)| -> Result<(), Box<dyn Error>> {
        let path = directory.join(name);
        let failure = |error| format!("cannot write {}: {error}", path.display());
        fs::create_dir_all(path.parent().unwrap_or(directory)).map_err(failure)?;
        let mut file = output::create(&path)?;
        Ok(file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failure)?)
    };
    files.iter().try_for_each(write_file).inspect_err(|_| drop(fs::remove_dir_all(directory)))
}

fn memory_limit(text: &str) -> Result<String, &'static str> {
    let is_valid = match text.strip_suffix('%') {
        Some(percent) => matches!(percent.parse(), Ok(1..=100_u8)),
        None => config::parse_memory(text.as_bytes()).is_some_and(|bytes| bytes >= LEAST_MEMORY),
    };
    is_valid.then(|| text.to_owned()).ok_or("a limit is like 4gb, 500mb or 50%")
}

/// Reads the name of a second instance.
pub(crate) fn instance_name(text: &str) -> Result<String, &'static str> {
    let is_word = text.len() <= 32
        && text.starts_with(|first: char| first.is_ascii_lowercase())
        && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    // The data of an instance is in a folder with its name, inside the data directory of the first one.
    match text {
        "ringslot" | "appendonlydir" | "damaged" => Err("the first instance uses this name"),
        _ => is_word.then(|| text.to_owned()).ok_or("a name is like cache or team-2"),
    }
}
