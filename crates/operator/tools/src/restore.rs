//! `ringslot restore`: writes a backup, a snapshot or an earlier [`moment`] into a cluster of any number of primaries, or into a single node.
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
//! 6. Only with `--merge` may a key, a library or an index of the target take the place of the backup's.
//! 7. The writers apply the [`Filter`] and `--dry-run`, so both hold for each source of keys.

pub(crate) mod abilities;
mod definitions;
pub(crate) mod large;
mod losses;
mod moment;
mod outcome;
pub(crate) mod payloads;
mod source;
mod writer;

use crate::client::{Access, Address, Client, Login, scanned};
use crate::filter::Filter;
use crate::key_reader::Found;
use crate::members::{Primary, connect_any, missing, primaries, ranges};
use crate::mirror::Info;
use crate::progress::Progress;
use crate::terminal::say_lines;
use abilities::{Formats, Limits};
use definitions::Definitions;
use losses::Baseline;
use outcome::Outcome;
use payloads::Existing;
use source::Source;
use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use writer::{Target, Writers};

/// Options of `ringslot restore`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The directory that `ringslot backup` has written, or an RDB file such as dump.rdb. For an earlier moment, the data
    /// directories of the nodes, or a directory with copies of them
    #[arg(long, value_name = "PATH", num_args = 1.., required = true)]
    from: Vec<PathBuf>,
    /// Seed nodes of the cluster, or a standalone node; the first one that answers names the other nodes
    #[arg(
        long,
        value_name = "HOST:PORT,..",
        value_delimiter = ',',
        required_unless_present = "list_flushes"
    )]
    to: Vec<Address>,
    /// Allow nodes that are not empty, and overwrite existing keys of the same name
    #[arg(long, conflicts_with = "merge")]
    replace: bool,
    /// Allow nodes that are not empty, keep their keys, and restore only the missing ones
    #[arg(long)]
    merge: bool,
    /// Tell what would be written, replaced and skipped, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Connections to each node
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    connections: u8,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    moment: moment::Options,
}

/// Restores the backup. Returns a failure if something could not be written. The machine can spare `available` bytes of memory.
pub fn run(options: &Options, available: u64) -> Result<ExitCode, Box<dyn Error>> {
    if options.moment.list_flushes {
        let is_whole = moment::list_flushes(&options.from, &Progress::with_lines())?;
        return Ok(if is_whole { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    let login = options.access.login()?;
    let (filter, progress) = (options.filter.checked()?, Progress::with_lines());
    let mut outcome = Outcome::default();
    let mut files = match &options.from[..] {
        from if options.moment.is_chosen() => {
            // A wrong address or password should not show only after a long replay.
            let nodes = target_nodes(&options.to, &login)?;
            let target = nodes.iter().flat_map(|(primary, _)| primary.members()).map(str::to_owned).collect();
            drop(nodes);
            let wanted = moment::Wanted { from, target, filter: &filter, available };
            options
                .moment
                .find(wanted, &mut outcome.preview, &progress)?
                .into_iter()
                .map(Source::of_moment)
                .collect()
        }
        [from] => Source::find(from, &progress)?,
        _ => return Err("--from takes several paths only with --at or --before-flush.".into()),
    };
    if !options.replace {
        files.reverse();
    }
    let mut nodes = target_nodes(&options.to, &login)?;
    let obstacle =
        if options.replace || options.merge { None } else { refusal_if_used(&mut nodes, &filter)? };
    if let Some(why) = obstacle.as_deref().filter(|_| !options.dry_run) {
        return Err(why.into());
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
        filter,
        is_dry: options.dry_run,
    };
    let mut writers = Writers::start(target.clone(), options.connections);
    let mut definitions = Definitions::new(nodes, &target, options.merge);
    let mut with_strays = Vec::new();
    let read = files.iter().try_for_each(|file| {
        outcome.add_left_out(&file.left_out, &target.filter);
        let mut has_strays = false;
        let read = file.read(&progress, &mut |found| match found {
            Found::Key(entry) if file.is_stray(entry.key) => {
                has_strays = true;
                Ok(())
            }
            Found::Key(entry) => writers.write(entry),
            Found::Library(code) => definitions.load(code, &mut outcome),
            Found::Index(command) => definitions.define(command, &mut outcome),
            Found::DamagedKey { database, key, reason } if target.filter.takes(database, key) => {
                outcome.fail(key, &reason.to_string());
                Ok(())
            }
            Found::DamagedKey { .. } | Found::Fact { .. } | Found::End => Ok(()),
        });
        with_strays.extend(has_strays.then_some(file));
        read
    });
    // If a writer has failed, its error tells more.
    outcome.join(writers.finish()?);
    read?;
    if !options.merge && outcome.existing > 0 && Source::are_disjoint(&files) {
        outcome.losses.insert(format!(
            "other clients have written {} keys before their turn. --replace overwrites them.",
            outcome.existing
        ));
    }
    if !with_strays.is_empty() {
        outcome.join(write_strays(&with_strays, target.clone(), options.connections, &progress)?);
    }
    if options.dry_run {
        let failures = (!outcome.is_complete()).then(|| outcome.failures());
        return Ok(outcome.preview.tell(obstacle.or(failures)));
    }
    outcome.losses.extend(baselines.iter().filter_map(|baseline| baseline.loss_since(&target.login)));
    say_lines(outcome.report(definitions.libraries()));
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

/// Returns the refusal of a target that has keys which the filter may write.
fn refusal_if_used(
    nodes: &mut [(Primary, Client)],
    filter: &Filter,
) -> Result<Option<String>, Box<dyn Error>> {
    let written = filter.at_target();
    for (primary, client) in nodes {
        // There is a line for each database that has keys.
        let info = Info(client.text(&["INFO", "keyspace"])?);
        for (database, _) in info.databases().filter(|(database, _)| written.takes_database(*database)) {
            if !filter.is_active() || has_key(client, database, &written)? {
                return Ok(Some(format!(
                    "{} has keys{}. With --replace the backup replaces keys of the same name; with --merge these stay, and only \
                     missing keys are written.",
                    primary.address,
                    if filter.is_active() { " that the filters take" } else { "" }
                )));
            }
        }
    }
    Ok(None)
}

/// Returns whether a database of a node has a key that a filter takes. Leaves database 0 selected.
fn has_key(node: &mut Client, database: u64, filter: &Filter) -> Result<bool, Box<dyn Error>> {
    node.call(&["SELECT", &database.to_string()])?;
    let mut cursor = b"0".to_vec();
    let has_key = loop {
        let reply = node.call(&[&b"SCAN"[..], &cursor, b"COUNT", b"1000"])?;
        let names = scanned(reply, &mut cursor).ok_or("a node lists its keys in an unknown way")?;
        let has_key = names.iter().any(|name| filter.takes(database, name));
        if has_key || cursor == b"0" {
            break has_key;
        }
    };
    node.call(&["SELECT", "0"]).map(|_| has_key)
}
