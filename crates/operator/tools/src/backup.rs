//! `ringslot backup`: a directory with a snapshot of each primary, and a manifest.
//!
//! ```text
//!     look at the slots --> all snapshots begin --> look again --> some slots have moved --> snapshots of where they went
//!                                                       '-- none has --> files, manifest --> the directory gets its name
//! ```
//!
//! 1. The backup has every write that was acknowledged before the command began. Each snapshot begins after that, all within a
//!    second or two. It may have later writes, too: different nodes show slightly different moments.
//! 2. A key that moves to a node whose snapshot has begun, from a node whose snapshot has not, is in neither. So the nodes that
//!    have got slots meanwhile are asked for another snapshot. This goes on until no such slot has moved further ([`moves`]).
//! 3. The files are written in a directory with a temporary name, which is locked meanwhile. What a killed backup has left there
//!    is removed by the next one.
//!
//! With `--keep`, the backup is one of a [`series`].

pub mod manifest;
mod moves;
mod remote;
mod retention;
mod series;

pub(crate) use series::point_to_latest;

use crate::client::{Access, Address, Login};
use crate::members::{Primary, ask_all, connect_any};
use crate::output::{create, new_path, sync_directory_of, with_ending};
use crate::progress::Progress;
use crate::snapshot::{CANCELLED, Snapshot};
use crate::terminal::{printable_message, say, warn};
use manifest::{BackupFile, Manifest};
use moves::Moves;
use remote::Remote;
use std::error::Error;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::thread::{Scope, ScopedJoinHandle, scope};
use std::time::SystemTime;

/// How often nodes are asked for another snapshot because slots have moved.
const MOST_ROUNDS: usize = 10;

/// Options of `ringslot backup`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Seed nodes of the cluster, or a standalone node; the first one that answers names the other nodes
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',', required = true)]
    from: Vec<Address>,
    /// The directory to write; it must not exist, except with --keep
    #[arg(long, value_name = "DIRECTORY")]
    to: PathBuf,
    /// Add a backup that is named by its time to the directory, check it, and then remove all but the last N
    #[arg(long, value_name = "N")]
    keep: Option<NonZeroUsize>,
    /// Also copy the backup to this remote of rclone, such as s3://bucket/path, and keep the last N there
    #[arg(long, value_name = "REMOTE", requires = "keep")]
    copy_to: Option<Remote>,
    #[command(flatten)]
    access: Access,
}

/// Writes the backup. Fails without a directory of this name if anything is missing.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    if let Some(keep) = options.keep {
        return series::add(options, keep).map(|()| ExitCode::SUCCESS);
    }
    let login = options.access.login()?;
    let to = new_path(&options.to)?;
    let partial = with_ending(&to, "partial");
    let _lock = begin_directory(&partial)?;
    finish_directory(&partial, &to, write(options, &login, &partial))?;
    Ok(ExitCode::SUCCESS)
}

/// Gives the directory its name if the backup was written, and otherwise removes it.
fn finish_directory(
    partial: &Path,
    to: &Path,
    written: Result<Manifest, Box<dyn Error>>,
) -> Result<Manifest, Box<dyn Error>> {
    if written.is_err() {
        let _ = fs::remove_dir_all(partial);
    }
    let manifest = written?;
    fs::rename(partial, to).map_err(|error| {
        format!(
            "The backup is complete in {}, and cannot be named {}: {error}",
            partial.display(),
            to.display()
        )
    })?;
    sync_directory_of(to)?;
    let (keys, bytes) = manifest.totals();
    say(format!("{}: {} files, {keys} keys, {bytes} bytes.", to.display(), manifest.files.len()));
    Ok(manifest)
}

/// Makes an empty directory that only its owner can read, and locks it.
fn begin_directory(path: &Path) -> Result<File, Box<dyn Error>> {
    let failed = |error| format!("cannot make {}: {error}", path.display());
    if path.is_symlink() {
        return Err(
            format!("{} is a symbolic link, which no backup has left. Remove it.", path.display()).into()
        );
    }
    DirBuilder::new().mode(0o700).recursive(true).create(path).map_err(failed)?;
    let lock = File::open(path).map_err(failed)?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            return Err(format!("Another backup is being written to {}.", path.display()).into());
        }
        Err(TryLockError::Error(error)) => return Err(failed(error).into()),
    }
    let files = fs::read_dir(path).map_err(failed)?.map(|entry| entry.map(|entry| entry.path()));
    let files = files.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    if let Some(other) = files.iter().find(|file| !is_of_backup(file)) {
        return Err(format!("{} is no file of a backup. Move it away.", other.display()).into());
    }
    files.iter().try_for_each(fs::remove_file)?;
    Ok(lock)
}

/// Returns whether a file has a name that backups give: that of the manifest, or one of [`file_name`].
fn is_of_backup(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let number = name.strip_suffix(".rdb").and_then(|stem| stem.rsplit_once('-'));
    name == manifest::NAME || number.is_some_and(|(_, number)| number.parse::<u16>().is_ok())
}

/// Writes all files of the backup into a directory.
fn write(options: &Options, login: &Login, directory: &Path) -> Result<Manifest, Box<dyn Error>> {
    let began = SystemTime::now();
    let mut seed = connect_any(&options.from, login)?;
    let before = ask_all(&mut seed, login)?;
    let members = before.iter().flatten().flat_map(Primary::members).map(str::to_owned).collect();
    let files = match before {
        Some(before) => {
            take_all(directory, login, before, || Ok(ask_all(&mut seed, login)?.unwrap_or_default()))?
        }
        None => {
            let info = seed.text(&["INFO", "replication"])?;
            if info.contains("role:slave") {
                return Err(format!(
                    "{} is a replica, and may lack writes that its primary has acknowledged. Name the primary, or use \
                     `ringslot export`.",
                    seed.address()
                )
                .into());
            }
            let alone = Primary::alone(seed.address().clone());
            take_all(directory, login, vec![alone.clone()], || Ok(vec![alone.clone()]))?
        }
    };
    let manifest = Manifest::new(began, members, files);
    manifest.save(directory)?;
    Ok(manifest)
}

/// Takes snapshots of all primaries, and of the nodes to which slots move meanwhile. `look` tells who has the slots.
fn take_all(
    directory: &Path,
    login: &Login,
    before: Vec<Primary>,
    mut look: impl FnMut() -> Result<Vec<Primary>, Box<dyn Error>>,
) -> Result<Vec<BackupFile>, Box<dyn Error>> {
    let (progress, is_cancelled) = (Progress::default(), AtomicBool::new(false));
    let taker = Taker { directory, login, progress: &progress, is_cancelled: &is_cancelled };
    scope(|threads| {
        let mut running = Vec::new();
        let begun = begin_all(threads, &taker, before, &mut look, &mut running);
        is_cancelled.store(begun.is_err(), Ordering::Relaxed);
        let (mut files, mut errors) = (Vec::new(), Vec::new());
        for thread in running {
            match thread.join().expect("the thread returns its errors") {
                Ok(file) => files.push(file),
                Err(error) => errors.push(error),
            }
        }
        // After the first error, the other threads are cancelled.
        errors.retain(|error| error != CANCELLED);
        match errors.is_empty() {
            true => begun.map(|()| files),
            false => Err(errors.join("\n").into()),
        }
    })
}

/// A thread that writes a file.
type Running<'s> = ScopedJoinHandle<'s, Result<BackupFile, String>>;

/// Begins all snapshots, round after round. Returns when the last one that is needed has begun.
fn begin_all<'s, 'e>(
    threads: &'s Scope<'s, 'e>,
    taker: &'e Taker<'e>,
    mut before: Vec<Primary>,
    look: &mut impl FnMut() -> Result<Vec<Primary>, Box<dyn Error>>,
    running: &mut Vec<Running<'s>>,
) -> Result<(), Box<dyn Error>> {
    let mut moves = Moves::default();
    let mut wanted: Vec<Primary> = before.iter().filter(|one| one.has_or_gets_slots()).cloned().collect();
    for round in 1..=MOST_ROUNDS {
        let (began, beginnings) = channel();
        for primary in &wanted {
            let (primary, began) = (primary.clone(), began.clone());
            running.push(threads.spawn(move || taker.take(&primary, round, began)));
        }
        drop(began);
        // A thread that fails before its snapshot has begun sends nothing.
        if beginnings.iter().count() < wanted.len() {
            return Err("a snapshot could not be taken".into());
        }
        let after = look()?;
        let receivers = moves.follow(&before, &after);
        if receivers.is_empty() {
            return Ok(());
        }
        wanted = after.iter().filter(|one| receivers.contains(&one.id)).cloned().collect();
        before = after;
    }
    Err("Slots move on and on: take the backup when the nodes are at rest.".into())
}

/// What all threads have in common.
struct Taker<'a> {
    directory: &'a Path,
    login: &'a Login,
    progress: &'a Progress,
    is_cancelled: &'a AtomicBool,
}

impl Taker<'_> {
    /// Writes the snapshot of a node to a file. Sends a message when the snapshot has begun.
    fn take(&self, primary: &Primary, round: usize, began: Sender<()>) -> Result<BackupFile, String> {
        let taken = self.try_take(primary, round, began);
        taken.map_err(|error| {
            self.is_cancelled.store(true, Ordering::Relaxed);
            error.to_string()
        })
    }

    fn try_take(
        &self,
        primary: &Primary,
        round: usize,
        began: Sender<()>,
    ) -> Result<BackupFile, Box<dyn Error>> {
        let address = &primary.address;
        let bar = self.progress.bytes(&address.to_string(), None);
        let snapshot = Snapshot::begin(address, self.login, self.is_cancelled)?;
        // Nobody listens after another snapshot has failed.
        let _ = began.send(());
        drop(began);
        let name = file_name(address, round);
        let mut file = create(&self.directory.join(&name))?;
        let place = (snapshot.began, snapshot.replication_id.clone(), snapshot.offset);
        let received = snapshot.write_to(&mut file, &bar, self.is_cancelled)?;
        if !received.left_out.is_empty() {
            warn(format!(
                "{address}: the file is complete, but `ringslot restore` cannot write all of it: {}",
                printable_message(&received.left_out)
            ));
        }
        Ok(BackupFile::new(name, primary, place, received))
    }
}

/// Returns the name of a node's file. The second and later snapshots of a node have the number of the round.
fn file_name(address: &Address, round: usize) -> String {
    let host: String = address
        .host
        .chars()
        .map(|letter| if letter.is_ascii_alphanumeric() || letter == '.' { letter } else { '_' })
        .collect();
    match round {
        1 => format!("{host}-{}.rdb", address.port),
        round => format!("{host}-{}-{round}.rdb", address.port),
    }
}
