//! Rewrites the AOF: a snapshot takes the place of everything before it.

use super::base::temporary_base;
use super::{errno, log_fault};
use crate::control::hub::operations::Operation;
use crate::control::snapshot::spool::write_file;
use crate::control::snapshot::{Item, Purpose};
use crate::control::storage::Storage;
use config::Id;
use runtime::clock::unix_ms;
use runtime::mailbox::Receiver;
use std::io;
use std::rc::Rc;

impl Storage {
    /// Wants a rewrite of the AOF. Without an AOF, writes a single one.
    pub fn want_rewrite(&self) {
        if self.with_appender(|aof| aof.rewrites.want()).is_some() {
            return self.snapshots.consider();
        }
        self.orders.borrow_mut().singles += 1;
        self.env.operations.push(Operation::SingleAof);
    }

    /// Begins a new increment, because the stream has reached the cut of a rewrite. The stream goes on in this database.
    pub fn begin_increment(&self, db: u16) {
        let (id, offset) = (self.log.history().id(), self.log.offset());
        if self.with_appender(|aof| aof.handle_cut(id, offset, db, unix_ms())).is_some() {
            tracing::info!("Background append only file rewriting started");
        }
    }

    pub(in super::super) fn is_rewrite_due(&self) -> bool {
        self.with_appender(|aof| aof.rewrites.is_due(unix_ms())).unwrap_or(false)
    }

    /// Returns whether a rewrite is due, or waits for its single AOF.
    pub(in super::super) fn is_rewrite_ordered(&self) -> bool {
        self.is_rewrite_due() || self.orders.borrow().singles > 0
    }

    fn is_rewriting(&self) -> bool {
        self.with_appender(|aof| aof.rewrites.started_ms).flatten().is_some()
    }

    /// Begins a rewrite if the AOF has grown enough.
    pub(in super::super) fn look_at_growth(&self) {
        let config = self.env.config();
        let percentage = config.number(Id::AutoAofRewritePercentage) as u64;
        let least = config.number(Id::AutoAofRewriteMinSize) as u64;
        if let Some(Some(growth)) =
            self.with_appender(|aof| aof.rewrites.handle_tick(percentage, least, unix_ms()))
        {
            tracing::info!("Starting automatic rewriting of AOF on {growth}% growth");
            self.snapshots.consider();
        }
    }

    /// Begins the rewrite again that is under way, because its snapshot would not be whole.
    pub(in super::super) fn repeat_rewrite(&self) {
        if self.snapshots.abort_for(Purpose::Rewrite) {
            self.with_appender(|aof| aof.rewrites.started_ms = None);
            self.want_rewrite();
        }
    }

    /// Waits until no rewrite is wanted or under way. The caller is an operation, so no other one takes the cut.
    pub(in super::super) async fn end_rewrite_within_operation(&self) {
        loop {
            self.env.until(|| self.snapshots.purpose().is_none()).await;
            if !self.is_rewrite_due() {
                break;
            }
            self.snapshots.take().await;
        }
        self.env.until(|| !self.is_rewriting()).await;
    }

    /// Writes the snapshot with which the last increment began, and gives it to the writer of the AOF.
    pub(in super::super) async fn save_base(self: Rc<Self>, id: u64, items: Receiver<Item>) {
        // The task of snapshots takes the plan first.
        self.env.cx.yield_now().await;
        let (cx, config) = (&self.env.cx, self.env.config());
        let temporary = cx.spawn_blocking(move || temporary_base(&config, id)).await.unwrap_or_default();
        let result = write_file(cx, temporary.clone(), items).await;
        // The AOF may have begun anew meanwhile. Then this is the base of nothing.
        let is_awaited = self.snapshots.abort(id) && self.is_rewriting();
        match result {
            Ok(true) if is_awaited => {
                self.with_appender(|aof| aof.handle_base(temporary));
                self.wake_writer();
            }
            Err(error) if is_awaited => {
                self.fail_rewrite(&error);
                self.remove(temporary).await;
            }
            _ => self.remove(temporary).await,
        }
        self.snapshots.consider();
    }

    /// Gives up the rewrite that is under way. An AOF that was to end with it ends here.
    pub(super) fn fail_rewrite(&self, error: &io::Error) {
        tracing::error!("The AOF cannot be rewritten: {error}");
        self.aside.handle_failure(error);
        self.snapshots.abort_for(Purpose::Rewrite);
        if self.aof.borrow().as_ref().is_some_and(|aof| aof.is_single) {
            self.orders.borrow_mut().singles_failed += 1;
            self.forget_aof();
        }
        if self.with_appender(|aof| aof.handle_rewrite_failure(errno(error), unix_ms())) == Some(true) {
            log_fault(error);
        }
    }
}
