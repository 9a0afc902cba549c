//! Finds and opens the AOFs of nodes: the one in use, and those that `aof-keep-hours` has kept.
//!
//! A rewrite may end at any time, and then the AOF in use becomes a kept one. So its files are opened first, and stay open. Kept AOFs from
//! that one on are left out.

use crate::init::instance_name;
use crate::terminal::warn;
use aof::{Manifest, kept, times};
use cluster::ListedNode;
use indicatif::ProgressBar;
use std::collections::BTreeSet;
use std::error::Error;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// How far below a path AOFs are looked for: `copies/host/6379/appendonlydir`.
const DEPTH: usize = 3;
/// How often the AOF in use is opened, if a rewrite deletes its files meanwhile.
const TRIES: usize = 3;
/// Bytes that are read at once, and those at the start of an increment that have its first time.
const BLOCK: usize = 1 << 20;
const HEAD: usize = 512;

/// An open file, with the length that it had then.
pub struct Stored {
    pub path: PathBuf,
    pub length: u64,
    file: File,
}

/// The open files of an AOF.
pub struct Opened {
    pub base: Option<Stored>,
    /// Each increment with its number.
    pub increments: Vec<(i64, Stored)>,
}

/// The AOFs of a node, oldest first. The last is the one in use.
pub struct Node {
    directory: PathBuf,
    prefix: Vec<u8>,
    kept: Vec<PathBuf>,
    in_use: Rc<Opened>,
    members: BTreeSet<String>,
}

fn failed(path: &Path, why: impl std::fmt::Display) -> String {
    format!("{}: {why}", path.display())
}

impl Stored {
    fn open(path: PathBuf) -> Result<Stored, String> {
        let open = || {
            if !fs::metadata(&path)?.is_file() {
                return Err(io::Error::other("it is no ordinary file"));
            }
            File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file)))
        };
        let (length, file) = open().map_err(|why| failed(&path, why))?;
        Ok(Stored { path, length, file })
    }

    /// Shows the file to `each`, block by block, as long as that wants more.
    pub fn read_while(
        &self,
        bar: &ProgressBar,
        mut each: impl FnMut(&[u8]) -> Result<bool, Box<dyn Error>>,
    ) -> Result<(), Box<dyn Error>> {
        let length = self.length;
        let mut block = vec![0; length.min(BLOCK as u64) as usize];
        for at in (0..length).step_by(BLOCK) {
            let block = &mut block[..(length - at).min(BLOCK as u64) as usize];
            self.file.read_exact_at(block, at)?;
            bar.inc(block.len() as u64);
            if !each(block)? {
                break;
            }
        }
        Ok(())
    }
}

fn read_manifest(directory: &Path, prefix: &[u8]) -> Result<Manifest, String> {
    let path = directory.join(OsStr::from_bytes(&Manifest::new(prefix).name()));
    let text = fs::read(&path).map_err(|why| failed(&path, why))?;
    Manifest::parse(prefix, &text).map_err(|why| failed(&path, why))
}

impl Opened {
    fn of(directory: &Path, manifest: &Manifest) -> Result<Opened, String> {
        let open = |file: &aof::manifest::File| Stored::open(directory.join(OsStr::from_bytes(&file.name)));
        let increments = manifest.increments().iter().map(|file| Ok((file.sequence, open(file)?)));
        Ok(Opened {
            base: manifest.base().map(open).transpose()?,
            increments: increments.collect::<Result<_, String>>()?,
        })
    }

    /// Returns the second at which the AOF begins, if its start tells that.
    fn first_second(&self) -> Option<u64> {
        let (_, first) = self.increments.first()?;
        let mut head = vec![0; first.length.min(HEAD as u64) as usize];
        first.file.read_exact_at(&mut head, 0).ok()?;
        times::first_time(&head)
    }
}

fn list(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let paths = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.map_err(|why| failed(directory, why))?;
    paths.sort();
    Ok(paths)
}

/// Adds the directories with a manifest at or below this one to `found`, each with its `appendfilename`. Leaves out a second instance,
/// unless that is the target, whose node ids these are.
fn search(
    directory: &Path,
    depth: usize,
    target: &BTreeSet<String>,
    found: &mut Vec<(PathBuf, Vec<u8>)>,
) -> Result<(), String> {
    let (paths, before) = (list(directory)?, found.len());
    let prefixes = paths.iter().filter_map(|path| path.file_name()?.as_bytes().strip_suffix(b".manifest"));
    let prefixes = prefixes.filter(|prefix| !prefix.starts_with(b"temp-"));
    found.extend(prefixes.map(|prefix| (directory.to_owned(), prefix.to_vec())));
    if found.len() > before || depth == 0 {
        return Ok(());
    }
    let is_of_first = paths.iter().any(|path| belongs_to_first_instance(path));
    for path in paths.iter().filter(|path| path.is_dir() && !path.ends_with("lost+found")) {
        let before = found.len();
        search(path, depth - 1, target, found)?;
        let is_foreign = |aof: &PathBuf| aof != path && read_members(aof).is_disjoint(target);
        if is_of_first && may_be_instance(path) && found[before..].iter().any(|(aof, _)| is_foreign(aof)) {
            found.truncate(before);
            warn(format!("{} is left out, because it has the data of another instance.", path.display()));
        }
    }
    Ok(())
}

/// Returns whether this is a file of a node, or the folder of one of the several nodes of a host, which is named after its port.
fn belongs_to_first_instance(path: &Path) -> bool {
    let name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
    matches!(name, "appendonlydir" | "nodes.conf") || matches!(name.parse::<u16>(), Ok(1024..))
}

/// Returns whether `init add-instance` allows this name. Such an instance has its data directory inside that of the first one.
fn may_be_instance(path: &Path) -> bool {
    path.file_name().and_then(OsStr::to_str).is_some_and(|name| instance_name(name).is_ok())
}

/// Returns the node ids in the `nodes.conf` that belongs to the AOF in this directory.
fn read_members(directory: &Path) -> BTreeSet<String> {
    // The path may be `.`, or a symbolic link to another disk.
    let directory = std::path::absolute(directory).unwrap_or_default();
    let is_aside =
        |path: &&Path| path.file_name().is_some_and(|name| name.to_string_lossy().contains(".aside-"));
    let data = directory.ancestors().skip(1).find(|path| !is_aside(path));
    let text = data.and_then(|data| fs::read_to_string(data.join("nodes.conf")).ok()).unwrap_or_default();
    text.lines().filter_map(ListedNode::parse).map(|node| node.id.to_owned()).collect()
}

impl Node {
    /// Returns the nodes whose AOFs are at or below these paths. `target` has the node ids of the target. Fails if a path has no AOF.
    pub fn find_all(from: &[PathBuf], target: &BTreeSet<String>) -> Result<Vec<Node>, Box<dyn Error>> {
        let mut found = Vec::new();
        for path in from {
            let before = found.len();
            search(path, DEPTH, target, &mut found)?;
            if found.len() == before {
                return Err(failed(
                    path,
                    "there is no AOF. Name the data directory of a node, or a copy of it.",
                )
                .into());
            }
        }
        Ok(found
            .into_iter()
            .map(|(directory, prefix)| Node::of(directory, prefix))
            .collect::<Result<_, _>>()?)
    }

    fn of(directory: PathBuf, prefix: Vec<u8>) -> Result<Node, String> {
        let open = || {
            let manifest = read_manifest(&directory, &prefix)?;
            Opened::of(&directory, &manifest).map(|opened| (manifest, opened))
        };
        let (manifest, in_use) = (1..TRIES).fold(open(), |opened, _| opened.or_else(|_| open()))?;
        let time_of = |path: PathBuf| Some((kept::replaced_ms(&prefix, path.file_name()?.as_bytes())?, path));
        let mut all: Vec<(u64, PathBuf)> = list(&directory)?.into_iter().filter_map(time_of).collect();
        all.sort();
        let (mut kept, mut last_base) = (Vec::new(), None);
        // A directory without a manifest is being made or deleted.
        let has_manifest =
            |path: &Path| !matches!(path.join(OsStr::from_bytes(&manifest.name())).try_exists(), Ok(false));
        for (_, path) in all.into_iter().filter(|(_, path)| has_manifest(path)) {
            let base = read_manifest(&path, &prefix).ok().and_then(|manifest| manifest.base().cloned());
            if base.is_some() && base.as_ref() == manifest.base() {
                break;
            }
            // After a crash in the end of a rewrite, the next rewrite has kept the same files again.
            if base.is_some() && base == last_base {
                kept.pop();
            }
            kept.push(path);
            last_base = base;
        }
        Ok(Node { members: read_members(&directory), directory, prefix, kept, in_use: Rc::new(in_use) })
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the ids of the nodes of its cluster, if the copy has them.
    pub fn members(&self) -> &BTreeSet<String> {
        &self.members
    }

    /// Returns how many AOFs the node has.
    pub fn len(&self) -> usize {
        self.kept.len() + 1
    }

    /// Opens an AOF. Fails with a text that names a file.
    pub fn open(&self, aof: usize) -> Result<Rc<Opened>, String> {
        let Some(directory) = self.kept.get(aof) else { return Ok(Rc::clone(&self.in_use)) };
        Opened::of(directory, &read_manifest(directory, &self.prefix)?).map(Rc::new)
    }

    /// Returns the second at which the oldest AOF begins that tells that.
    pub fn first_second(&self) -> Option<u64> {
        (0..self.len()).find_map(|aof| self.open(aof).ok()?.first_second())
    }

    /// Returns the last AOF that begins before this second, or else the first.
    pub fn last_before(&self, second: u64) -> usize {
        let begins_before = |&aof: &usize| {
            self.open(aof).is_ok_and(|aof| aof.first_second().is_some_and(|first| first < second))
        };
        (0..self.len()).rfind(begins_before).unwrap_or(0)
    }
}
