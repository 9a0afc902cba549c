//! Finds the clients of a core whose CA has been revoked, also those that send nothing.
//!
//!     new CAs --> each link is verified again, a few in a turn --not trusted--> no more commands --a second--> closed
//!
//! 1. A link that receives bytes looks at the new CAs by itself, so no command that comes after the change is run.
//! 2. Commands that came before are still answered: the client may be the one that has changed the CAs.

use super::{End, Links};
use runtime::data::ConnId;
use std::collections::VecDeque;
use std::net::SocketAddr;

/// How many places of the table one turn looks at, and how many links it verifies. One takes some 0.1 ms.
const PLACES_A_TURN: usize = 1024;
const VERIFIED_A_TURN: usize = 8;
/// How long a revoked client has to take its last replies.
const GRACE_US: u64 = 1_000_000;

/// How far the links have been looked at.
#[derive(Default)]
pub struct Review {
    /// The count of loads of which the core knows.
    loads: u64,
    /// The next place in the table, while there is one to look at.
    next: Option<usize>,
    /// Revoked clients, and when they are closed at the latest.
    leaving: VecDeque<(u64, ConnId)>,
}

impl Review {
    /// Has the links from this place on looked at.
    pub(super) fn begin_at(&mut self, place: usize) {
        self.next = Some(self.next.map_or(place, |next| next.min(place)));
    }
}

impl Links {
    /// Whether [`Links::review_some`] has something to do.
    #[inline]
    pub fn has_review(&self) -> bool {
        self.review.next.is_some()
    }

    /// Notes how often contexts have been put in force.
    pub fn handle_loads(&mut self, loads: u64) {
        if std::mem::replace(&mut self.review.loads, loads) != loads && !self.table.is_empty() {
            self.review.begin_at(0);
        }
    }

    /// Does a step of the review. Returns the clients that are not trusted any more.
    pub fn review_some(&mut self, now_us: u64) -> Vec<(ConnId, SocketAddr)> {
        let Some(from) = self.review.next else { return Vec::new() };
        let (mut revoked, mut verified, mut next) = (Vec::new(), 0, from);
        while next < self.table.len().min(from + PLACES_A_TURN) && verified < VERIFIED_A_TURN {
            if let Some((conn, link)) =
                self.table[next].as_mut().filter(|(_, link)| link.session.is_in_doubt())
            {
                verified += 1;
                if link.session.check_trust().is_err() {
                    link.end.get_or_insert(End::Closed);
                    self.review.leaving.push_back((now_us + GRACE_US, *conn));
                    revoked.push((*conn, link.remote));
                }
            }
            next += 1;
        }
        self.review.next = (next < self.table.len()).then_some(next);
        revoked
    }

    /// Returns a revoked client that is still there when its time is over.
    pub fn poll_overdue(&mut self, now_us: u64) -> Option<ConnId> {
        while let Some((_, conn)) = self.review.leaving.pop_front_if(|(end_us, _)| *end_us <= now_us) {
            if self.get(conn).is_some() {
                return Some(conn);
            }
        }
        None
    }
}
