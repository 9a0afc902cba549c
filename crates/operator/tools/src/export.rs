//! `ringslot export`: a snapshot of a running node as an RDB file.
//!
//! The file has the oldest version from 11 on that holds all data. A version that the user names has to hold it, too, unless the
//! user allows the loss.

mod warnings;

use crate::client::{Access, Address, Client, Login};
use crate::key_reader::{Found, KeyReader, Stop, Visit};
use crate::members::{ranges, slots_of_shard};
use crate::output::{create, new_path, sync_directory_of, with_ending};
use crate::progress::Progress;
use crate::rdb_writer::RdbWriter;
use crate::snapshot::{Received, Snapshot};
use crate::terminal::{printable_message, quoted, say, say_lines};
use rdb::FIRST_VALKEY_VERSION;
use rdb::file::{ARRAYS, FIELD_EXPIRY, header};
use slot::SLOT_COUNT;
use std::error::Error;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use warnings::Warnings;

/// The version of a file whose data needs no later one.
const USUAL_VERSION: u16 = 11;

/// Options of `ringslot export`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The node, which may be a replica
    #[arg(long, value_name = "HOST:PORT")]
    from: Address,
    /// The file to write; it must not exist
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
    /// The RDB version: Redis 7.0 loads 10, Redis 7.2 and Valkey 8 load 11, Redis 7.4 loads 12,
    /// Redis 8.6 loads 13, Redis 8.8 loads 14, Valkey 9 loads 80 (or "valkey"). Only 12 and above have the TTLs of
    /// hash fields, and only 13 and 14 the idempotent producers of streams [default: 11, or the oldest one that holds the data]
    #[arg(long, value_parser = parse_version)]
    rdb_version: Option<u16>,
    /// Leave out the TTLs of hash fields and the producers of streams if that version cannot hold them
    #[arg(long, requires = "rdb_version")]
    allow_loss: bool,
    #[command(flatten)]
    access: Access,
}

fn parse_version(text: &str) -> Result<u16, &'static str> {
    match text.parse() {
        Ok(version @ (10..=ARRAYS | FIRST_VALKEY_VERSION)) => Ok(version),
        _ if text.eq_ignore_ascii_case("valkey") => Ok(FIRST_VALKEY_VERSION),
        _ => Err("the versions are 10, 11, 12, 13, 14 and 80"),
    }
}

/// Writes the file. It gets its name when it is whole.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    let login = options.access.login()?;
    let written = options.to.as_os_str().as_bytes();
    if written.ends_with(b"/") || written.ends_with(b"/.") {
        let example = options.to.join("dump.rdb");
        return Err(format!(
            "{} stands for a directory: name a file, such as {}.",
            options.to.display(),
            example.display()
        )
        .into());
    }
    let to = new_path(&options.to)?;
    let shard = describe_shard(&mut Client::connect(&options.from, &login)?)?;
    let partial = with_ending(&to, "partial");
    let result = fetch(options, &login, &partial);
    if result.is_err() {
        let _ = fs::remove_file(&partial);
    }
    let text = result?;
    fs::rename(&partial, &to)?;
    sync_directory_of(&to)?;
    say_lines(format!("{}: {text}", to.display()));
    shard.iter().for_each(say);
    Ok(ExitCode::SUCCESS)
}

/// Returns what the user has to know if the node is in a cluster.
fn describe_shard(node: &mut Client) -> Result<Option<String>, Box<dyn Error>> {
    if !node.text(&["INFO", "cluster"])?.contains("cluster_enabled:1") {
        return Ok(None);
    }
    let slots = match slots_of_shard(node) {
        Ok(slots) if slots.is_empty() => ", which has no slots".to_owned(),
        Ok(slots) => format!(", with {} of {SLOT_COUNT} slots ({})", slots.len(), ranges(&slots)),
        // The user may have no right to ask.
        Err(_) => String::new(),
    };
    Ok(Some(format!(
        "{} is a node of a cluster. The file has only the keys of its own shard{slots}. `ringslot backup` takes all shards.",
        node.address()
    )))
}

/// Writes the snapshot under a temporary name. Returns what to tell the user.
fn fetch(options: &Options, login: &Login, partial: &Path) -> Result<String, Box<dyn Error>> {
    let (progress, never) = (Progress::default(), AtomicBool::new(false));
    let bar = progress.bytes(&options.from.to_string(), None);
    let snapshot = Snapshot::begin(&options.from, login, &never)?;
    let received = snapshot.write_to(&mut create(partial)?, &bar, &never)?;
    let sent = with_ending(partial, "newer");
    fs::rename(partial, &sent)?;
    let written = write_fitting(options, &sent, partial, &received, &progress);
    let _ = fs::remove_file(&sent);
    written
}

/// Makes the file `to` of the file that the node has sent. Fails if it would lack data, unless the user allows that.
fn write_fitting(
    options: &Options,
    sent: &Path,
    to: &Path,
    received: &Received,
    progress: &Progress,
) -> Result<String, Box<dyn Error>> {
    let mut version = options.rdb_version.unwrap_or(USUAL_VERSION);
    let (mut text, mut warnings) = write(sent, to, version, received, progress)?;
    match (warnings.version_without_loss(), options.rdb_version) {
        (Some(needed), None) => {
            // Valkey's own format is the only one in which Valkey loads the TTLs of fields.
            let stays = needed == FIELD_EXPIRY && received.header == header(FIRST_VALKEY_VERSION);
            version = if stays { FIRST_VALKEY_VERSION } else { needed };
            (text, warnings) = write(sent, to, version, received, progress)?;
            text += &format!(
                "The data needs RDB version {version}, which older servers refuse. For them, add --rdb-version and --allow-loss.\n"
            );
        }
        (Some(needed), Some(_)) if !options.allow_loss => {
            return Err(format!(
                "{warnings}No file was written. Choose --rdb-version {needed}, or add --allow-loss."
            )
            .into());
        }
        _ => {}
    }
    Ok(text + &warnings.to_string())
}

/// Makes a file for servers that read this version: the one that was sent, or else a converted one. Returns what to tell the user.
fn write(
    from: &Path,
    to: &Path,
    version: u16,
    received: &Received,
    progress: &Progress,
) -> Result<(String, Warnings), Box<dyn Error>> {
    let Received { header: sent, bytes, keys, left_out, .. } = received;
    // A snapshot of Ringslot says version 12, and may have streams of version 13.
    let may_be_newer = version == FIELD_EXPIRY && *sent == header(FIELD_EXPIRY) && left_out.is_empty();
    if !is_loaded_by(sent, version) || may_be_newer {
        return convert(from, to, version, received, progress);
    }
    let mut warnings = read(from, version, received, progress, &mut |_| Ok(()))?;
    warnings.forget_losses();
    fs::rename(from, to)?;
    let mut text = format!("{keys} keys, {bytes} bytes ({sent}).\n");
    if !left_out.is_empty() {
        text += &format!(
            "WARNING: The file is complete, but a server with other types or modules than this node cannot load all of it: {}\n",
            printable_message(left_out)
        );
    }
    Ok((text, warnings))
}

/// Returns whether servers that read this version load a file with this header. Valkey loads those of Redis up to 11.
fn is_loaded_by(sent: &str, version: u16) -> bool {
    let newest_of_redis = if version == FIRST_VALKEY_VERSION { FIELD_EXPIRY - 1 } else { version };
    sent == header(version) || (1..=newest_of_redis).any(|older| sent == header(older))
}

/// Writes the keys of a file for other servers. Fails if their version has nothing like a value.
fn convert(
    from: &Path,
    to: &Path,
    version: u16,
    received: &Received,
    progress: &Progress,
) -> Result<(String, Warnings), Box<dyn Error>> {
    if !received.left_out.is_empty() {
        return Err(format!(
            "The node has written {}, and not everything in it can be converted to version {version}: {}",
            received.header,
            printable_message(&received.left_out)
        )
        .into());
    }
    let mut writer = RdbWriter::new(create(to)?, version);
    let warnings = read(from, version, received, progress, &mut |found| match found {
        Found::DamagedKey { key, reason, .. } => {
            Err(format!("the key {} cannot be read: {reason}", quoted(key)).into())
        }
        found => writer.write(found),
    })?;
    let keys = writer.keys();
    writer.finish()?;
    Ok((format!("{keys} keys, {} bytes ({}).\n", fs::metadata(to)?.len(), header(version)), warnings))
}

/// Shows what the node has sent to `visit`. Returns the warnings for servers that read this version.
fn read(
    path: &Path,
    version: u16,
    received: &Received,
    progress: &Progress,
    visit: &mut Visit<'_>,
) -> Result<Warnings, Box<dyn Error>> {
    let mut reader = KeyReader::new().leave_out(received.left_out.clone());
    let mut warnings = Warnings::new(version);
    progress.read("Reading keys", path, |piece| {
        let read = reader.handle_bytes(piece, &mut |found| {
            warnings.note(&found);
            visit(found)
        });
        read.map_err(|stop| match stop {
            Stop::Damaged(reason) => reason.into(),
            Stop::Failed(error) => error,
        })
    })?;
    Ok(warnings)
}
