//! `ringslot restore`: writes a backup or a snapshot into a cluster of any number of primaries, or into a single node.
//!
//! ```text
//!     source: are all files whole? --> is the target empty? --> keys, file by file --> writers, each with some slots
//! ```
//!
//! 1. Nothing is written before all files are known to be whole.
//! 2. A key can be in two files if its slot has moved during the backup. Then the later snapshot has its newer value. So the
//!    files are read from the latest to the earliest, and what is there stays. With `--replace` it is the other way round.
//! 3. All keys of a slot go through one [`writer`] and one connection, so they arrive in the order of the files.
//! 4. A node keeps the keys of slots that it has given away for a while, and its snapshot may be the later one. So such stray keys
//!    are written last, and only where they are missing.
//! 5. A node can lose a key that it has acknowledged, as by eviction. So each node is asked for such [`losses`] at the end.

pub(crate) mod abilities;
pub(crate) mod large;
mod losses;
mod outcome;
pub(crate) mod payloads;
mod source;
mod writer;

use crate::client::{Access, Address, Client, Login};
use crate::key_reader::Found;
use crate::members::{connect_any, missing, primaries, ranges, Primary};
use crate::progress::Progress;
use abilities::{Formats, Limits};
use losses::Baseline;
use outcome::Outcome;
use payloads::Existing;
use resp::Response;
use source::Source;
use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use writer::{Target, Writers};

/// Options of `ringslot restore`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The directory that `ringslot backup` has written, or an RDB file such as dump.rdb
    #[arg(long, value_name = "PATH")]
    from: PathBuf,
    /// Seed nodes of the cluster, or a standalone node; the first one that answers names the other nodes
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',', required = true)]
    to: Vec<Address>,
    /// Allow nodes that are not empty, and overwrite existing keys of the same name
    #[arg(long, conflicts_with = "merge")]
    replace: bool,
    /// Allow nodes that are not empty, keep their keys, and restore only the missing ones
    #[arg(long)]
    merge: bool,
    /// Connections to each node
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    connections: u8,
    #[command(flatten)]
    access: Access,
}

/// Restores the backup. Returns a failure if something could not be written.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    let login = options.access.login()?;
    let progress = Progress::default();
    let mut files = Source::find(&options.from, &progress)?;
    if !options.replace {
        files.reverse();
    }
    let mut nodes = target_nodes(&options.to, &login)?;
    if !options.replace && !options.merge {
        refuse_if_used(&mut nodes)?;
    }
    // Nodes of several versions may have a part of the keys.
    let mut reads_version = u16::MAX;
    for (_, node) in &mut nodes {
        reads_version = reads_version.min(Formats::of(node)?.version);
    }
    let baselines = nodes.iter_mut().map(|(_, node)| Baseline::of(node)).collect::<Result<Vec<_>, _>>()?;
    let existing = if options.replace { Existing::Replaced } else { Existing::Kept };
    let target = Target {
        homes: nodes.iter().map(|(primary, _)| primary.clone()).collect(),
        login,
        existing,
        reads_version,
        limits: Limits::of_all(nodes.iter_mut().map(|(_, node)| node))?,
    };
    let mut writers = Writers::start(target.clone(), options.connections);
    let mut functions =
        Functions { nodes, existing, libraries: BTreeSet::new(), definitions: BTreeSet::new() };
    let (mut outcome, mut with_strays) = (Outcome::default(), Vec::new());
    let read = files.iter().try_for_each(|file| {
        outcome.add_left_out(&file.left_out);
        let mut has_strays = false;
        let read = file.read(&progress, &mut |found| match found {
            Found::Key(entry) if file.is_stray(entry.key) => {
                has_strays = true;
                Ok(())
            }
            Found::Key(entry) => writers.write(entry),
            Found::Library(code) => functions.load(code, &mut outcome),
            Found::Index(command) => functions.define(command, &mut outcome),
            Found::DamagedKey { key, reason, .. } => {
                outcome.fail(key, &reason.to_string());
                Ok(())
            }
            Found::Fact { .. } | Found::End => Ok(()),
        });
        with_strays.extend(has_strays.then_some(file));
        read
    });
    // If a writer has failed, its error tells more.
    outcome.join(writers.finish()?);
    read?;
    if !with_strays.is_empty() {
        outcome.join(write_strays(&with_strays, target.clone(), options.connections, &progress)?);
    }
    outcome.losses.extend(baselines.iter().filter_map(|baseline| baseline.loss_since(&target.login)));
    print!("{}", outcome.report(functions.libraries.len()));
    Ok(if outcome.is_complete() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Rule 4: writes the stray keys of these files, unless the target has them.
fn write_strays(
    files: &[&Source],
    target: Target,
    connections: u8,
    progress: &Progress,
) -> Result<Outcome, Box<dyn Error>> {
    let mut writers = Writers::start(Target { existing: Existing::Kept, ..target }, connections);
    let read = files.iter().try_for_each(|file| {
        file.read(progress, &mut |found| match found {
            Found::Key(entry) if file.is_stray(entry.key) => writers.write(entry),
            _ => Ok(()),
        })
    });
    let outcome = writers.finish()?;
    read.map(|()| outcome)
}

/// Writes libraries of functions to all nodes, and the definitions of indexes to one, which shares them.
struct Functions {
    nodes: Vec<(Primary, Client)>,
    existing: Existing,
    /// The codes that were written. The nodes of a cluster have the same libraries.
    libraries: BTreeSet<Vec<u8>>,
    /// The same for definitions.
    definitions: BTreeSet<Vec<u8>>,
}

impl Functions {
    /// Makes an index or an alias. An index of that name stays as it is, unless keys are replaced.
    fn define(&mut self, stored: &[u8], outcome: &mut Outcome) -> Result<(), Box<dyn Error>> {
        if !self.definitions.insert(stored.to_vec()) {
            return Ok(());
        }
        let words = commands::indexing::Catalog::read_command(stored)
            .ok_or("the definition of an index is damaged")?;
        let mut command: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let (is_index, replaces) = (command[0] == b"FT.CREATE", self.existing == Existing::Replaced);
        if !is_index && !replaces {
            command[0] = b"FT.ALIASADD";
        }
        let (primary, client) = self.nodes.first_mut().ok_or("the target has no primary")?;
        if is_index && replaces {
            // If the name is an alias by now, FT.DROPINDEX would drop another index.
            client.try_call(&[b"FT.ALIASDEL", command[1]])?;
            client.try_call(&[b"FT.DROPINDEX", command[1]])?;
        }
        let is_like_valkey =
            |info: &str| info.contains("ringslot_version:") && info.contains("server_name:valkey");
        if matches!(client.try_call(&["INFO", "server"])?, Response::Text(info) if is_like_valkey(&String::from_utf8_lossy(&info)))
        {
            command = crate::tags::with_explicit_separators(&command);
        }
        match client.try_call(&command)? {
            Response::Error(error) if self.existing == Existing::Kept && error.contains("already exists") => {
            }
            Response::Error(error) => outcome.fail(
                format!("index {} on {}", command[1].escape_ascii(), primary.address).as_bytes(),
                &error,
            ),
            _ => {}
        }
        Ok(())
    }

    fn load(&mut self, code: &[u8], outcome: &mut Outcome) -> Result<(), Box<dyn Error>> {
        if !self.libraries.insert(code.to_vec()) {
            return Ok(());
        }
        let mut command = vec![&b"FUNCTION"[..], b"LOAD"];
        command.extend((self.existing == Existing::Replaced).then_some(&b"REPLACE"[..]));
        command.push(code);
        for (primary, client) in &mut self.nodes {
            match client.try_call(&command)? {
                Response::Error(error)
                    if self.existing == Existing::Kept && error.contains("already exists") => {}
                Response::Error(error) => {
                    let first_line = code.split(|&byte| byte == b'\n').next().unwrap_or_default();
                    let name =
                        format!("library {} on {}", String::from_utf8_lossy(first_line), primary.address);
                    outcome.fail(name.as_bytes(), &error);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Connects to the nodes that serve the target's slots.
fn target_nodes(to: &[Address], login: &Login) -> Result<Vec<(Primary, Client)>, Box<dyn Error>> {
    let mut seed = connect_any(to, login)?;
    let Some(known) = primaries(&mut seed)? else {
        if seed.text(&["INFO", "replication"])?.contains("role:slave") {
            return Err(format!("{} is a replica: name its primary.", seed.address()).into());
        }
        return Ok(vec![(Primary::alone(seed.address().clone()), seed)]);
    };
    let missing = missing(&known);
    if !missing.is_empty() {
        return Err(format!("No node of the target serves the slots {}.", ranges(&missing)).into());
    }
    let known = known.into_iter().filter(|primary| !primary.slots.is_empty());
    known.map(|primary| Client::connect(&primary.address, login).map(|client| (primary, client))).collect()
}

/// Fails if a node has keys.
fn refuse_if_used(nodes: &mut [(Primary, Client)]) -> Result<(), Box<dyn Error>> {
    for (primary, client) in nodes {
        // There is a line for each database that has keys.
        if client.text(&["INFO", "keyspace"])?.lines().any(|line| line.starts_with("db")) {
            return Err(format!(
                "{} has keys. With --replace the backup replaces keys of the same name; with --merge these stay, and only \
                 missing keys are written.",
                primary.address
            )
            .into());
        }
    }
    Ok(())
}
