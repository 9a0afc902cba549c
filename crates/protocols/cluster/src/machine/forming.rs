//! The events of discovery, forming and reports, and the links and handshakes that they need.

use super::Cluster;
use crate::forming::Place;
use crate::forming::balance::Memory;
use crate::forming::spread::{Duty, Spread};
use crate::membership::links::Link;
use crate::membership::nodes::NodeKey;
use crate::membership::reports::{Mood, Report};
use crate::wire::codec::{Body, Header, Heartbeat};
use crate::{FailoverKind, LinkId, LogLevel, Output};
use slot::{SlotRange, SlotSet};
use std::net::IpAddr;

/// How many addresses of a name count.
const MAX_ADDRESSES: usize = 1024;

impl Cluster {
    /// Returns what this node waits for before it has a part in a cluster, or all slots of that part, in words.
    pub fn waits_for(&self) -> Option<&str> {
        self.forming.waits_for(&self.view())
    }

    /// Tells how full this node is. Call this before each tick.
    pub fn set_memory(&mut self, memory: Memory) {
        self.forming.set_memory(memory);
    }

    /// Tells the addresses of a name, or that it has none. This answers `Resolve`.
    pub fn handle_resolved(&mut self, now_ms: u64, name: &str, addresses: &[IpAddr]) {
        let addresses = &addresses[..addresses.len().min(MAX_ADDRESSES)];
        for (port, bus_port) in self.discovery.handle_resolved(name) {
            for ip in addresses {
                self.begin_handshake(now_ms, ip.to_string(), port, bus_port);
            }
        }
        self.probe(now_ms, name, addresses);
        self.finish_turn(now_ms);
    }

    pub(super) fn tick_forming(&mut self, now_ms: u64) {
        if self.forming.is_upkeep_due(&self.view()) {
            self.step(|parts, cx| parts.forming.forget_replaced(cx, now_ms, parts.sync.only_other_voter(cx)));
            for link in self.forming.links_to_meet_again(&self.view(), now_ms) {
                self.heartbeat(now_ms, link, Body::Meet);
            }
        }
        let waits_for =
            self.step(|parts, cx| parts.forming.tick(cx, parts.discovery, parts.sync.is_bound_by_record()));
        for key in self.step(|parts, cx| parts.forming.end_tick(cx)) {
            self.ping(now_ms, key);
            self.step(|parts, cx| parts.forming.tell_status(cx, key));
        }
        self.step(|parts, cx| parts.forming.note_waiting(cx, waits_for));
    }

    pub(super) fn tick_discovery(&mut self, now_ms: u64) {
        for link in self.discovery.unanswered(&self.view(), now_ms) {
            self.close_link(link);
        }
        for name in self.step(|parts, cx| parts.discovery.begin_round(cx, parts.forming.explores(cx))) {
            match name.parse() {
                Ok(ip) => self.probe(now_ms, &name, &[ip]),
                Err(_) => self.step(|parts, cx| parts.discovery.resolve(cx, &name)),
            }
        }
    }

    /// Draws the conclusions from the reports of all nodes, and sends this node's.
    pub(super) fn tick_reports(&mut self, now_ms: u64) {
        if !self.settings.reports() {
            return;
        }
        let mood = self.mood();
        let duty = self.step(|parts, cx| {
            parts.stale.tick(cx, parts.reports);
            let is_stale = parts.stale.is_stale(cx, parts.reports);
            parts.last_copy.tick(cx, parts.reports, is_stale);
            cx.settings.forms().then(|| parts.spread.tick(cx, parts.reports, mood)).flatten()
        });
        match duty {
            Some(Duty::Lead) => {
                if let Err(error) = self.begin_failover(now_ms, FailoverKind::Coordinated) {
                    self.log(LogLevel::Notice, format!("The failover does not begin: {error}"));
                }
            }
            Some(Duty::Join(primary)) if !self.step(|parts, cx| parts.sync.leave_set(cx)) => {
                self.become_replica_of(primary);
                self.todo.announce = true;
            }
            _ => {}
        }
        self.tell_report();
    }

    /// Sends this node's report to those that lack it.
    pub(crate) fn tell_report(&mut self) {
        if !self.settings.reports() {
            return;
        }
        let view = self.view();
        let report = Report {
            release: self.settings.release.clone(),
            follows: view.facts.follows,
            is_leaving: view.facts.is_leaving,
            came_back: view.facts.came_back,
            mood: self.mood(),
            digest: self.spread.digest(),
            floor: Spread::floor(&view),
            missed: 0,
            place: Place::new(&self.settings.zone, &self.settings.machine),
        };
        self.step(|parts, cx| parts.reports.tell(cx, &report, |cx, key| parts.stale.needed_by(cx, key)));
    }

    pub(crate) fn receive_report(&mut self, sender: NodeKey, link: LinkId, report: Report) {
        self.step(|parts, cx| {
            if report.is_leaving {
                parts.last_copy.note_other_leaving(cx, sender);
            }
            parts.reports.receive(sender, link, report);
            parts.spread.review_order(cx, parts.reports);
        });
    }

    fn mood(&self) -> Mood {
        let view = self.view();
        self.spread.mood(&view, self.sync.is_outsider(&view))
    }

    /// Takes the slots of a shard whose data is lost. Its nodes may have been needed for a majority of the voters.
    pub(super) fn serve_empty(&mut self, slots: &SlotSet) {
        if !self.view().has_quorum(|key, _| key == self.myself || self.view().answers(key)) {
            self.step(|parts, cx| parts.voters.end_by_force(cx));
        }
        if self.draw_epoch().is_some() {
            self.assign_slots(slots, Some(self.myself));
            self.todo.announce = true;
            self.todo.membership();
        }
    }

    /// Sends the PING of a probe whose link is up.
    pub(crate) fn send_probe(&mut self, link: LinkId) {
        let heartbeat = Heartbeat { gossip: Vec::new(), gossip_dropped: 0, extensions: Vec::new() };
        let mut message = self.message(Body::Ping(heartbeat));
        message.header.sender = Some(self.discovery.handle_connected(&mut self.rng, link));
        message.header.slots = SlotSet::new();
        self.send(link, message.body.kind(), message.encode().into());
    }

    /// Handles the answer to a probe, and ends the probe.
    pub(crate) fn receive_probed(&mut self, now_ms: u64, link: LinkId, header: &Header) {
        let stranger = self
            .step(|parts, cx| parts.discovery.handle_answer(cx, link, header, parts.forming.may_join(cx)));
        let is_missed = |&key: &_| key != self.myself && !self.view().answers(key);
        if let Some(address) = stranger {
            self.begin_handshake(now_ms, address.ip().to_string(), header.port, address.port());
        } else if let Some(key) = self.find_id(header.sender).filter(is_missed) {
            self.update_address(key, link, header);
        }
        self.close_link(link);
    }

    /// Takes this node's slots of a new cluster.
    pub(super) fn found(&mut self, range: SlotRange) {
        // An operator may have given a slot to another node meanwhile.
        let free = range.slots().filter(|&slot| self.slots.owner(slot).is_none()).collect();
        self.assign_slots(&free, Some(self.myself));
        self.evaluation.forget_minority();
        self.todo.membership();
    }

    fn probe(&mut self, now_ms: u64, name: &str, ips: &[IpAddr]) {
        if self.is_silent {
            return;
        }
        for address in self.step(|parts, cx| parts.discovery.handle_addresses(cx, name, ips)) {
            let (link, ip) = (self.links.new_id(), address.ip().to_string());
            self.links.insert(link, Link::outbound(None, ip.clone(), now_ms));
            self.discovery.note_probe(link, address);
            self.stage(Output::Connect { link, ip, port: address.port() });
        }
    }
}
