//! Lets a client that moves hear each notice of slot migrations once.
//!
//! All cores get the same notices in the same order, but at different times. So a client takes along how many it has heard.

use crate::ids::ConnId;
use cluster::SlotNotice;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The most notices that a client gets afterwards. Redirects tell it of older ones.
const KEPT: usize = 16;

/// The notices that one core has got.
#[derive(Debug, Default)]
pub struct SlotNotices {
    count: u32,
    latest: VecDeque<Arc<SlotNotice>>,
    /// The clients that have heard more notices on their old core, each with its count.
    ahead: BTreeMap<ConnId, u32>,
}

impl SlotNotices {
    /// Takes the next notice.
    pub fn handle_notice(&mut self, notice: &Arc<SlotNotice>) {
        self.count += 1;
        self.ahead.retain(|_, heard| *heard >= self.count);
        if self.latest.len() == KEPT {
            self.latest.pop_front();
        }
        self.latest.push_back(Arc::clone(notice));
    }

    /// Returns whether a client has heard the last notice on another core.
    pub fn has_heard(&self, conn: ConnId) -> bool {
        self.ahead.contains_key(&conn)
    }

    /// Returns how many notices a client has heard that leaves this core.
    pub fn handle_departed(&mut self, conn: ConnId) -> u32 {
        self.ahead.remove(&conn).unwrap_or(self.count)
    }

    /// Takes a client that has `heard` so many notices on another core. Returns those that it has missed.
    pub fn handle_adopted(&mut self, conn: ConnId, heard: u32) -> Vec<Arc<SlotNotice>> {
        if heard > self.count {
            self.ahead.insert(conn, heard);
        }
        let missed = self.count.saturating_sub(heard) as usize;
        self.latest.range(self.latest.len().saturating_sub(missed)..).cloned().collect()
    }
}
