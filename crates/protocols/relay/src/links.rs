//! Makes links to the primary, and keeps those that have no client yet.
//!
//! 1. After a failure there is a pause, and one attempt at a time until a client is accepted.
//! 2. After a new client, one link is kept ready for some seconds: many programs connect for each request.
//! 3. A link that this node has ended first keeps its local port for a minute (TIME_WAIT). The next link takes that port, so no more
//!    ports are used than links were open at a time.
//! 4. A primary that has too many clients gets one attempt at a time. Further links would take the places of its replicas.

use crate::side::Outbox;
use crate::{Conn, Output, Route};
use std::net::SocketAddr;

/// The most attempts at a time.
const MOST_DIALS: usize = 32;
/// The first pause after a failure, and the longest, microseconds.
const PAUSES_US: (u64, u64) = (10_000, 200_000);
const SPARE_US: u64 = 5_000_000;
/// The least time between two warnings.
const WARNING_US: u64 = 10_000_000;

#[derive(Debug, Default)]
pub(crate) struct Links {
    pub route: Route,
    /// Counts the changes of the route.
    ticket: u64,
    /// The links without a client, and their local addresses.
    pub spares: Vec<(Conn, SocketAddr)>,
    /// Rule 3.
    pub vacated: Vec<SocketAddr>,
    /// Rule 4.
    pub is_full: bool,
    dials: usize,
    pause_us: u64,
    paused_until_us: u64,
    spare_until_us: u64,
    quiet_until_us: u64,
}

impl Links {
    pub fn set_route(&mut self, route: Route, out: &mut Outbox) {
        self.spares.drain(..).for_each(|(spare, _)| out.push(Output::Close(spare)));
        *self = Links { route, ticket: self.ticket + 1, ..Links::default() };
    }

    /// Rule 2.
    pub fn expect_more(&mut self, now_us: u64) {
        self.spare_until_us = now_us + SPARE_US;
    }

    /// Notes that an attempt has ended. Returns whether it was for this route.
    pub fn end_dial(&mut self, ticket: u64) -> bool {
        self.dials -= usize::from(ticket == self.ticket);
        ticket == self.ticket
    }

    pub fn note_accepted(&mut self) {
        (self.pause_us, self.paused_until_us, self.is_full) = (0, 0, false);
    }

    pub fn note_failure(&mut self, now_us: u64) {
        if now_us >= self.paused_until_us {
            self.pause_us = (2 * self.pause_us).clamp(PAUSES_US.0, PAUSES_US.1);
            self.paused_until_us = now_us + self.pause_us;
        }
    }

    pub fn warn(&mut self, now_us: u64, why: &str, out: &mut Outbox) {
        if let (Route::At(host, port), true) = (&self.route, now_us >= self.quiet_until_us) {
            self.quiet_until_us = now_us + WARNING_US;
            out.push(Output::Warn(format!(
                "Clients of the plain port cannot be relayed to {host}:{port}: {why}"
            )));
        }
    }

    /// Returns a link for a client, if one is ready and may be tried.
    pub fn take(&mut self, now_us: u64) -> Option<(Conn, SocketAddr)> {
        self.spares.pop_if(|_| now_us >= self.paused_until_us)
    }

    /// Begins the links that so many clients wait for, and closes those that nobody needs.
    pub fn balance(&mut self, waiting: usize, now_us: u64, out: &mut Outbox) {
        let Route::At(host, port) = &self.route else { return };
        let wanted = waiting + usize::from(now_us < self.spare_until_us && self.pause_us == 0);
        while self.spares.len() > wanted {
            out.push(Output::Close(self.spares.remove(0).0));
        }
        let most = if self.pause_us == 0 && !self.is_full { MOST_DIALS } else { waiting.min(1) };
        while now_us >= self.paused_until_us && self.dials < most.min(wanted - self.spares.len()) {
            self.dials += 1;
            out.push(Output::Dial(self.ticket, host.clone(), *port, self.vacated.pop()));
        }
    }

    /// Returns when [`Links::balance`] has something to do although nothing happens.
    pub fn deadline_us(&self, waiting: usize, now_us: u64) -> Option<u64> {
        match waiting {
            0 => (!self.spares.is_empty()).then_some(self.spare_until_us),
            _ => Some(self.paused_until_us).filter(|&until_us| until_us > now_us),
        }
    }
}
