//! Names this node's copy for sync commit, and keeps the name in a file beside nodes.conf ([`CopyName`] has the rules).
//!
//! ```text
//!     a promise begins:  acknowledgements wait for the AOF --> fsync --> the file is written
//!     a promise ends:    the file is deleted --> acknowledgements need only memory
//! ```
//!
//! 1. Without an AOF there is no file, except between the last snapshot of a stop and the next start.
//! 2. A new name is told when its file is there, if it can have one. Otherwise a crash just then would end the only member.
//! 3. A stored name ends if the AOF turns out to lack something: it was repaired, or it ends before its [`Watermark`].
//! 4. If a write to the AOF fails, a replica ends its promise, so that its leader need not wait. A primary keeps it: it takes no more
//!    writes anyway, and may be the last member with a promise if all disks are full.
//! 5. With `appendonly yes`, a copy joins the set only when its file is there. Until then a replica acknowledges nothing, and a primary
//!    does not tell a new name. A member stays one while its AOF fails or begins, unless a full sync has replaced its data.

use super::places::beside_nodes_conf;
use super::watermark::WatermarkFile;
use super::{Storage, Stored};
use crate::control::hub::signal::Signal;
use canary::{Bug, is_planted};
use config::AppendFsync;
use replication::Position;
use replication::sync::{CopyName, Lasts, Watermark};
use runtime::control::{
    Durability, read_file, remove_file, replace_reserved_file, sync_name, unless_missing,
};
use std::cell::RefCell;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

/// The pause after the file could not be changed.
const RETRY: Duration = Duration::from_secs(1);
/// What the file of the watermark adds to the name of nodes.conf.
const WATERMARK: &[u8] = b".offset";

/// The name of the copy, and its file.
#[derive(Default)]
pub struct Naming {
    state: RefCell<State>,
    /// Wakes the task that keeps the file.
    changed: Signal,
}

#[derive(Default)]
struct State {
    /// The kernel's boot id. It is read when the node first has a record, and the task begins.
    boot: Option<String>,
    record: Option<u64>,
    name: u64,
    /// Whether the name may be told (rule 2).
    is_told: bool,
    /// Whether a full sync has replaced the data, and no start could have found the new one yet.
    is_replaced: bool,
    /// Whether the stored data is still to be loaded.
    is_loading: bool,
    /// What the file has, or that there is none, if that is known.
    file: Option<Option<CopyName>>,
    /// The strongest promise that the file may make.
    promise: Option<Lasts>,
    stop: Stop,
    /// Whether the task has tried to bring the file up to date since the stop has begun.
    is_stored: bool,
}

/// How far the stop of the node is.
#[derive(Default)]
enum Stop {
    #[default]
    No,
    /// The last snapshot is being written. Nothing more is acknowledged.
    Saves(Lasts),
    /// The last snapshot is on the disk.
    Saved(Lasts),
    /// The AOF is fsynced for the last time.
    Fsyncs,
}

impl Naming {
    /// Has the task look whether the file is what the AOF and the configuration allow.
    pub fn wake(&self) {
        self.changed.notify();
    }
}

impl Storage {
    /// Returns the name of this node's copy, if it has one that may be told.
    pub fn copy_name(&self) -> Option<u64> {
        let state = self.naming.state.borrow();
        (state.record.is_some() && state.is_told).then_some(state.name)
    }

    /// Returns the point up to which the copy holds the stream, or `None` if it holds all that is in memory.
    pub fn held(&self) -> Option<Position> {
        let state = self.naming.state.borrow();
        if let Stop::Saves(_) | Stop::Saved(_) = state.stop {
            return Some(Position::default());
        }
        let promise = state.promise.as_ref()?;
        let aof = self.aof.borrow();
        let aof = aof
            .as_ref()
            .filter(|aof| promise.manifest() == Some(&aof.manifest) && aof.appender.is_complete());
        Some(aof.map_or(Position::default(), |aof| {
            promise.holds(aof.appender.covered().end, aof.appender.fsynced())
        }))
    }

    /// Rule 5: returns whether a replica may acknowledge for its copy.
    pub fn may_acknowledge(&self, is_member: bool) -> bool {
        is_member && !self.naming.state.borrow().is_replaced
            || self.outlasts_restart()
            || !self.env.config().appendonly()
    }

    /// Returns whether a start would find this copy in the AOF, and its name in the file.
    fn outlasts_restart(&self) -> bool {
        let state = self.naming.state.borrow();
        matches!(&state.file, Some(Some(file)) if file.name == state.name)
            && self.with_appender(|aof| aof.is_complete()) == Some(true)
    }

    /// Rule 5: returns whether this is a primary whose AOF begins, and can be expected to get complete.
    fn awaits_aof(&self) -> bool {
        let begins = self
            .with_appender(|aof| !aof.is_complete() && aof.fault().is_none() && aof.rewrites.failures == 0);
        let is_primary = !self.replication.get().has_primary();
        is_primary && self.env.config().appendonly() && begins.unwrap_or_else(|| self.is_aof_turning())
    }

    /// Begins the AOF anew, because a full sync replaces all data.
    pub fn replace_copy(&self) {
        self.naming.state.borrow_mut().is_replaced = self.env.config().appendonly();
        self.restart_aof();
    }

    /// Takes the name of the shard's record. The name of a copy is valid for one record.
    pub fn set_record(self: &Rc<Self>, record: Option<u64>) {
        if std::mem::replace(&mut self.naming.state.borrow_mut().record, record) == record {
            return;
        }
        self.rename_copy();
        if self.naming.state.borrow().boot.is_none() {
            self.naming.state.borrow_mut().boot = Some(runtime::machine_id());
            self.spawn(Rc::clone(self).keep_name());
        }
    }

    /// Gives the copy a new name, because it may lack something that it has acknowledged.
    pub fn lose_copy(&self, why: &str) {
        if self.is_copy() {
            tracing::warn!("This node's data counts as a new copy for sync commit: {why}");
            self.rename_copy();
        }
    }

    fn rename_copy(&self) {
        let mut state = self.naming.state.borrow_mut();
        let name = runtime::random_u64().unwrap_or_else(|_| runtime::clock::unix_us());
        state.name = if is_planted(Bug::CopyKeepsName) { 1 } else { name };
        (state.is_told, state.stop) = (false, Stop::No);
        self.naming.wake();
    }

    /// Notes that the copy has no name until stored data is loaded.
    pub fn expect_stored_name(&self) {
        self.naming.state.borrow_mut().is_loading = true;
    }

    /// Takes the stored name if it fits the data that is about to be loaded. Otherwise deletes it, before a new AOF could fit it.
    pub(super) async fn find_name(&self, stored: &Stored) -> io::Result<()> {
        let Some(record) = self.naming.state.borrow().record else { return Ok(()) };
        let file = self.name_file();
        let text = self.env.cx.spawn_io(move || unless_missing(read_file(&file))).await?;
        let found = stored.lasts(runtime::machine_id(), &self.env.config());
        let fits = |name: &CopyName| {
            name.record == record && found.as_ref().is_some_and(|it| name.fits(it, stored.length))
        };
        let Some(name) = text.as_deref().and_then(CopyName::parse).filter(fits) else {
            tracing::warn!(
                "The stored data may lack acknowledged writes, and counts as a new copy for sync commit"
            );
            return self.remove_name().await;
        };
        let mut state = self.naming.state.borrow_mut();
        (state.name, state.promise) = (name.name, Some(name.lasts.clone()));
        state.file = Some(Some(name));
        Ok(())
    }

    /// Rule 3: ends the stored name if the AOF that was loaded up to this offset lacks something. Has to be called before that AOF
    /// is written again.
    pub(super) async fn check_name(&self, offset: u64, is_repaired: bool) -> io::Result<()> {
        if self.naming.state.borrow().promise.is_none() {
            return Ok(());
        }
        let file = beside_nodes_conf(&self.env.config(), WATERMARK);
        let text = self.env.cx.spawn_io(move || unless_missing(read_file(&file))).await?;
        let mark = text.as_deref().and_then(Watermark::parse).filter(|_| !is_planted(Bug::WatermarkIgnored));
        let why = match mark.filter(|mark| mark.is_missed(offset, &runtime::machine_id())) {
            Some(mark) => {
                format!("the AOF ends at offset {offset}, and had been written up to {}", mark.offset)
            }
            None if is_repaired => "a repair has left a part of the AOF out".to_owned(),
            None => return Ok(()),
        };
        self.lose_copy(&why);
        self.remove_name().await
    }

    /// Returns whether this node's shard has a record, so that its data has a name.
    pub(super) fn is_copy(&self) -> bool {
        self.naming.state.borrow().record.is_some()
    }

    /// Returns the file of the watermark, if this node's data is a copy. `open` is the file that the AOF has used so far.
    pub(super) fn watermark(&self, open: Option<WatermarkFile>) -> Option<WatermarkFile> {
        let state = self.naming.state.borrow();
        let boot = state.record.and(state.boot.as_ref())?;
        open.or_else(|| {
            Some(WatermarkFile::new(beside_nodes_conf(&self.env.config(), WATERMARK), boot.clone()))
        })
    }

    /// Notes in the file that data of this length could not be loaded, so that a repair ends the name.
    pub(super) async fn note_failed_load(&self, length: u64) {
        let name = self.naming.state.borrow().file.clone().flatten();
        if let Some(name) = name
            && let Err(error) = self.write_name(CopyName { failed_length: Some(length), ..name }).await
        {
            tracing::error!("Delete {} before you repair the data: {error}", self.name_file().display());
        }
    }

    /// Notes that the stored data is loaded.
    pub(super) fn note_name_loaded(&self) {
        if self.loading.take_skipped() {
            self.lose_copy("a part of the stored data was left out");
        }
        self.naming.state.borrow_mut().is_loading = false;
        self.naming.wake();
    }

    /// Acknowledges nothing more, unless there is an AOF: the snapshot that begins now is the last one.
    pub fn begin_last_snapshot(&self) {
        if self.copy_name().is_some() && !self.has_aof() {
            self.naming.state.borrow_mut().stop =
                Stop::Saves(Lasts::Snapshot(self.log.history().id(), self.log.offset()));
        }
    }

    /// Lets the name outlast the stop, and a restart of the machine. `is_saved` says whether the last snapshot is on the disk.
    pub async fn keep_name_for_stop(&self, is_saved: bool) {
        if self.copy_name().is_none() {
            return;
        }
        {
            let mut state = self.naming.state.borrow_mut();
            state.stop = match std::mem::take(&mut state.stop) {
                Stop::Saves(snapshot) if is_saved => Stop::Saved(snapshot),
                _ => Stop::Fsyncs,
            };
            state.is_stored = false;
        }
        self.naming.wake();
        self.env.until(|| self.naming.state.borrow().is_stored).await;
    }

    /// Notes that the node does not stop after all.
    pub fn end_stop(&self) {
        self.naming.state.borrow_mut().stop = Stop::No;
        self.naming.wake();
    }

    /// Keeps the file up to date.
    async fn keep_name(self: Rc<Self>) {
        // The caller goes on first.
        self.env.cx.yield_now().await;
        self.env.until(|| !self.naming.state.borrow().is_loading).await;
        loop {
            let result = self.store_name().await;
            {
                let (awaits_aof, outlasts_restart) = (self.awaits_aof(), self.outlasts_restart());
                let mut state = self.naming.state.borrow_mut();
                state.is_told |= !awaits_aof;
                state.is_replaced &= !outlasts_restart;
                state.is_stored = true;
            }
            self.replication.get().report_sync();
            self.tell_held();
            self.env.changed.notify();
            match result {
                Ok(()) => self.naming.changed.changed().await,
                Err(error) => {
                    tracing::error!("{} cannot be changed: {error}", self.name_file().display());
                    self.env.cx.sleep(RETRY).await;
                }
            }
        }
    }

    /// Lets the commit point and the primary know what the copy holds.
    pub(super) fn tell_held(&self) {
        if self.is_copy() {
            self.log.show_confirmed();
            self.replication.get().acknowledge_held();
        }
    }

    /// Changes the file until it is what is wanted.
    async fn store_name(&self) -> io::Result<()> {
        loop {
            let (wanted, file) = (self.wanted_name(), self.naming.state.borrow().file.clone());
            let replaces = |new: &CopyName, old: &CopyName| {
                old.name == new.name && old.lasts.manifest() == new.lasts.manifest()
            };
            match (wanted, file) {
                (wanted, Some(file)) if wanted == file => return Ok(()),
                (Some(new), Some(old)) if old.as_ref().is_none_or(|old| replaces(&new, old)) => {
                    self.promise(new).await?
                }
                _ => self.remove_name().await?,
            }
        }
    }

    /// Returns what the file should have.
    fn wanted_name(&self) -> Option<CopyName> {
        let (state, aof) = (self.naming.state.borrow(), self.aof.borrow());
        let (record, name) = (state.record?, state.name);
        if let Stop::Saved(snapshot) = &state.stop {
            return Some(CopyName { record, name, lasts: snapshot.clone(), failed_length: None });
        }
        let aof = aof.as_ref().filter(|aof| !aof.is_single)?;
        let (manifest, appender) = (aof.manifest.clone(), &aof.appender);
        let is_fsynced =
            self.env.config().appendfsync() == AppendFsync::Always || matches!(state.stop, Stop::Fsyncs);
        let named = |lasts| Some(CopyName { record, name, lasts, failed_length: None });
        let fsynced = named(Lasts::Fsynced(manifest.clone()));
        let written = named(Lasts::Written { boot: state.boot.clone()?, manifest });
        if appender.fault().is_none() && appender.is_complete() {
            return if is_fsynced { fsynced } else { written };
        }
        // After a failed fsync the AOF is not complete, because the kernel may drop what was written.
        let is_primary = !self.replication.get().has_primary() && !is_planted(Bug::FullDiskEndsName);
        let keeps_written = appender.fault().is_none() || appender.is_complete() && is_primary;
        let file = state.file.clone().flatten();
        let stays = is_fsynced && file == fsynced || keeps_written && file == written;
        file.filter(|_| stays)
    }

    /// Writes the file, when all that was acknowledged is where it says.
    async fn promise(&self, name: CopyName) -> io::Result<()> {
        if !matches!(self.naming.state.borrow().promise, Some(Lasts::Fsynced(_))) {
            self.naming.state.borrow_mut().promise = Some(name.lasts.clone());
        }
        self.sync_aof().await;
        if self.wanted_name().as_ref() != Some(&name) {
            self.naming.state.borrow_mut().file = None;
            return Ok(());
        }
        self.write_name(name).await
    }

    async fn write_name(&self, name: CopyName) -> io::Result<()> {
        let (file, text) = (self.name_file(), name.text());
        self.naming.state.borrow_mut().file = None;
        self.env
            .cx
            .spawn_io(move || replace_reserved_file(&file, text.as_bytes(), Durability::PowerLoss))
            .await?;
        let mut state = self.naming.state.borrow_mut();
        (state.promise, state.file) = (Some(name.lasts.clone()), Some(Some(name)));
        Ok(())
    }

    async fn remove_name(&self) -> io::Result<()> {
        let file = self.name_file();
        self.naming.state.borrow_mut().file = None;
        self.env
            .cx
            .spawn_io(move || unless_missing(remove_file(&file)).and_then(|_| sync_name(&file)))
            .await?;
        let mut state = self.naming.state.borrow_mut();
        (state.promise, state.file) = (None, Some(None));
        Ok(())
    }

    fn name_file(&self) -> PathBuf {
        beside_nodes_conf(&self.env.config(), b".copy")
    }
}
