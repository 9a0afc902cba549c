//! Tells a successor of the subscribers that have left during its hand-over, so that its writes do not wait for them.
//!
//! A count is sent again only if it was refused. One that arrived twice would end the wait for a subscriber that still comes.

use crate::links::Links;
use crate::side::Outbox;
use crate::{Conn, NOT_NOW, Output, Purpose, Route};
use canary::{Bug, is_planted};

/// For how long a count is of use, microseconds. The successor does not wait longer.
const USEFUL_US: u64 = 2_000_000;

#[derive(Debug, Default)]
pub(crate) struct Absent {
    untold: u32,
    /// The link whose answer is awaited, and the count that it has told.
    told: Option<(Conn, u32)>,
    until_us: u64,
}

impl Absent {
    /// Returns when the subscribers are forgotten, if there are any.
    #[inline]
    pub fn deadline_us(&self) -> Option<u64> {
        (self.untold > 0 || self.told.is_some()).then_some(self.until_us)
    }

    pub fn has(&self, conn: Conn) -> bool {
        self.told.is_some_and(|(link, _)| link == conn)
    }

    pub fn wants_link(&self) -> bool {
        self.untold > 0 && self.told.is_none()
    }

    pub fn add(&mut self, now_us: u64) {
        (self.untold, self.until_us) = (self.untold + 1, now_us + USEFUL_US);
    }

    /// Takes the primary's answer, which is empty if the link has ended.
    pub fn handle_answer(&mut self, answer: &[u8], links: &mut Links, now_us: u64, out: &mut Outbox) {
        let Some((link, count)) = self.told.take() else { return };
        out.push(Output::Close(link));
        if answer.strip_prefix(b"-").is_some_and(|error| error.starts_with(NOT_NOW.as_bytes())) {
            self.untold += count;
            links.note_failure(now_us);
        }
    }

    /// Tells the count as soon as that is possible. `node` is the id of this node.
    pub fn flush(&mut self, node: &[u8], links: &mut Links, now_us: u64, out: &mut Outbox) {
        if now_us >= self.until_us || is_planted(Bug::AwaitsAbsentListeners) {
            self.untold = 0;
            self.handle_answer(b"", links, now_us, out);
        }
        if !self.wants_link() {
            return;
        }
        if links.route == Route::Here {
            out.push(Output::Absent(std::mem::take(&mut self.untold)));
        } else if let Some((link, _)) = links.take(now_us) {
            let greeting = Purpose::Gone(self.untold).greeting(node);
            self.told = Some((link, std::mem::take(&mut self.untold)));
            out.push(Output::Send(link, greeting, false));
        }
    }
}
