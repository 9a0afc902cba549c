//! The files that are restored: those of a backup, a single snapshot in either format, or the AOFs of a moment.

use super::moment::Part;
use crate::backup::manifest::{BackupFile, Manifest};
use crate::key_reader::{Found, KeyReader, LONGEST_STRING, Stop, Visit};
use crate::native_reader;
use crate::progress::Progress;
use crate::terminal::printable_message;
use rdb::file::{Inspector, LeftOut, Unreadable};
use slot::{SlotRange, SlotSet};
use std::error::Error;
use std::fmt::Display;
use std::path::{Path, PathBuf};

/// What a user can do with an append-only file.
const FOR_JOURNALS: &str = "To restore an append-only file, name its directory and add --at, or start a node with it and take a backup of that node";

enum Form {
    Rdb,
    Native,
    Moment(Box<Part>),
}

/// A file that is whole.
pub struct Source {
    path: PathBuf,
    form: Form,
    /// What this program has no type for.
    pub left_out: LeftOut,
    /// The slots of its node, if that is known to have got no others during the backup.
    slots: Option<Box<SlotSet>>,
}

impl Source {
    /// Returns the files that a path stands for, the earliest snapshot first. Fails unless all of them are whole.
    pub fn find(from: &Path, progress: &Progress) -> Result<Vec<Source>, Box<dyn Error>> {
        let refuse = |path: &Path, why: &dyn Display| {
            printable_message(format!("{}: {why}. Nothing was restored.", path.display()))
        };
        let Some(path) = Manifest::find(from) else {
            return Ok(vec![Source::of_snapshot(from, progress).map_err(|why| refuse(from, &why))?]);
        };
        let manifest = Manifest::load(&path).map_err(|why| refuse(&path, &why))?;
        let mut sources = Vec::new();
        for file in &manifest.files {
            let (mut inspector, mut inspected) = (inspector(), Ok(()));
            let verified = file.verify(&path, progress, |piece| {
                if inspected.is_ok() {
                    inspected = inspect(&mut inspector, piece);
                }
            });
            let source = verified.and(inspected).and_then(|()| Source::of_rdb(file.path(&path), &inspector));
            let source = source.map_err(|why| refuse(&file.path(&path), &why))?;
            sources.push(Source { slots: own_slots(&manifest, file), ..source });
        }
        Ok(sources)
    }

    /// Returns the source for a part of a moment.
    pub fn of_moment(part: Part) -> Source {
        let slots = Some(Box::new(part.slots()));
        Source {
            path: PathBuf::new(),
            form: Form::Moment(Box::new(part)),
            left_out: LeftOut::default(),
            slots,
        }
    }

    /// Returns whether a key of this file is in a slot that belonged to another node.
    pub fn is_stray(&self, key: &[u8]) -> bool {
        self.slots.as_ref().is_some_and(|slots| !slots.contains(slot::slot_of(key)))
    }

    /// Returns whether no key can be in two of these files, apart from stray keys.
    pub fn are_disjoint(files: &[Source]) -> bool {
        let mut seen = SlotSet::new();
        let mut is_new = |slots: &SlotSet| {
            let is_new = !seen.intersects(slots);
            seen.union_with(slots);
            is_new
        };
        files.len() == 1 || files.iter().all(|file| file.slots.as_deref().is_some_and(&mut is_new))
    }

    fn of_snapshot(path: &Path, progress: &Progress) -> Result<Source, Box<dyn Error>> {
        crate::input::refuse_unless_ordinary(path)?;
        if let Some(hint) = crate::backup::point_to_latest(path) {
            return Err(format!("the directory {hint}").into());
        }
        if path.is_dir() {
            return Err(
                "the directory has no manifest.json: name a backup, or a snapshot such as dump.rdb".into()
            );
        }
        if native_reader::is_native(path)? {
            let source = Source {
                path: path.to_owned(),
                form: Form::Native,
                left_out: LeftOut::default(),
                slots: None,
            };
            return source.read_native("Checking", progress, &mut |_| Ok(())).map(|()| source);
        }
        let mut inspector = inspector();
        progress.read("Checking", path, |piece| inspect(&mut inspector, piece))?;
        Source::of_rdb(path.to_owned(), &inspector)
    }

    /// Returns the source for a file that the inspector has seen. Fails if its end is missing.
    fn of_rdb(path: PathBuf, inspector: &Inspector) -> Result<Source, Box<dyn Error>> {
        inspector.keys()?;
        let left_out = inspector.left_out().cloned().unwrap_or_default();
        Ok(Source { path, form: Form::Rdb, left_out, slots: None })
    }

    /// Shows what the file has to `visit`, without what is left out.
    pub fn read(&self, progress: &Progress, visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        match &self.form {
            Form::Native => return self.read_native(&name, progress, visit),
            Form::Moment(part) => return part.read(progress, visit),
            Form::Rdb => {}
        }
        let mut reader = KeyReader::new().leave_out(self.left_out.clone());
        progress.read(&name, &self.path, |piece| {
            reader.handle_bytes(piece, visit).map_err(|stop| match stop {
                Stop::Damaged(reason) => format!("{}: {reason}", self.path.display()).into(),
                Stop::Failed(error) => error,
            })
        })
    }

    /// Reads a native snapshot with a bar of this name. Fails at the end if the file is damaged.
    fn read_native(
        &self,
        name: &str,
        progress: &Progress,
        visit: &mut Visit<'_>,
    ) -> Result<(), Box<dyn Error>> {
        let (bar, mut keys) = (progress.bytes(name, Some(self.path.metadata()?.len())), 0);
        let damage = native_reader::read(&self.path, |length| bar.inc(length), &mut |found| {
            keys += u64::from(matches!(found, Found::Key(_)));
            visit(found)
        });
        bar.finish_and_clear();
        match damage?.is_absent(keys) {
            true => Ok(()),
            false => Err("it is damaged, and `ringslot check` tells where".into()),
        }
    }
}

/// Returns the slots of a file's node, unless the node has further files. Each node that gets slots during a backup has.
fn own_slots(manifest: &Manifest, file: &BackupFile) -> Option<Box<SlotSet>> {
    let is_only = manifest.files.iter().filter(|other| other.node_id == file.node_id).count() == 1;
    let ranges: Vec<SlotRange> =
        file.slots.split(' ').map(|range| range.parse().ok()).collect::<Option<_>>()?;
    (manifest.is_cluster && is_only)
        .then(|| Box::new(ranges.iter().flat_map(|range| range.slots()).collect()))
}

fn inspector() -> Inspector {
    Inspector::new(LONGEST_STRING, u64::MAX).leave_out()
}

/// Checks the next bytes of an RDB file.
fn inspect(inspector: &mut Inspector, piece: &[u8]) -> Result<(), Box<dyn Error>> {
    match inspector.inspect(piece) {
        Err(Unreadable::NoRdb) => Err(format!("it is no snapshot. {FOR_JOURNALS}").into()),
        Ok(()) if inspector.has_surplus() => {
            Err(format!("more bytes follow the snapshot. {FOR_JOURNALS}").into())
        }
        inspected => Ok(inspected?),
    }
}
