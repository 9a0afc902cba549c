//! Lends the stream to the log's desk whenever a task of the hub ends its run, and takes it back before the next one begins.
//!
//! So no task knows of the loan. To a task, the cores' work looks as if the merge and the writers had run before it.

use super::env::Env;
use crate::control::export::Exports;
use crate::control::log::{Loan, Log};
use crate::control::replication::Replication;
use crate::control::storage::Storage;
use runtime::control::Around;
use std::cell::{Cell, OnceCell};
use std::future::poll_fn;
use std::rc::{Rc, Weak};

/// The parts that have something in the loan, or that the cores do not serve.
pub struct Lender {
    pub env: Rc<Env>,
    pub log: Rc<Log>,
    pub storage: Rc<Storage>,
    pub replication: Rc<Replication>,
    pub exports: Rc<Exports>,
    pub is_lent: Cell<bool>,
}

/// Calls the lender, which is made after the context of the tasks.
#[derive(Default)]
pub struct Hook(pub OnceCell<Weak<Lender>>);

impl Around for Hook {
    fn before(&self) {
        self.0.get().and_then(Weak::upgrade).inspect(|lender| lender.take_back());
    }

    fn after(&self) {
        self.0.get().and_then(Weak::upgrade).inspect(|lender| lender.lend());
    }
}

impl Lender {
    /// Wakes the writers whenever a core has left something to them.
    pub async fn answer_calls(self: Rc<Self>) {
        loop {
            poll_fn(|cx| self.log.desk().poll_called(cx)).await;
            self.wake_writers();
        }
    }

    fn lend(&self) {
        // A task that waits for a change would not hear of one that the cores make.
        let may_lend = !self.env.changed.is_awaited()
            && self.log.may_lend()
            && self.replication.may_lend()
            && self.storage.may_lend()
            && self.exports.is_idle();
        let fill = |loan: &mut Loan| {
            self.replication.lend_feeds(&mut loan.feeds);
            self.log.swap_stream(&mut loan.stream);
            loan.has_aof = self.storage.swap_appender(&mut loan.appender);
            loan.syncs = self.storage.always_fsyncs();
            loan.threshold_ms = self.env.config().latency_monitor_threshold();
        };
        self.is_lent.set(may_lend && self.log.desk().lend(self.storage.has_aof(), fill));
    }

    fn take_back(&self) {
        if !self.is_lent.take() {
            return;
        }
        let mut is_used = false;
        self.log.desk().take_back(|loan| {
            self.log.swap_stream(&mut loan.stream);
            self.storage.swap_appender(&mut loan.appender);
            self.replication.take_feeds(loan.feeds.drain(..));
            is_used = std::mem::take(&mut loan.is_used);
        });
        if is_used {
            self.wake_writers();
        }
    }

    fn wake_writers(&self) {
        self.storage.wake_writer();
        self.replication.wake_writers();
    }
}

impl Drop for Lender {
    /// Other tasks may run after the hub's own have ended.
    fn drop(&mut self) {
        self.take_back();
    }
}
