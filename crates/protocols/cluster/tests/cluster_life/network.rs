//! The network between the members. Wires deliver in order. They can break, and lose what was on them; and members can
//! be cut off from each other, one way or both.

use crate::world::{Event, LATENCY, Member, World};
use cluster::LinkId;
use std::collections::BTreeSet;

#[derive(Default)]
pub struct Network {
    pub wires: Vec<Wire>,
    /// Pairs of members: the second does not receive what the first sends.
    cuts: BTreeSet<(usize, usize)>,
}

#[derive(Clone, Copy)]
pub struct Wire {
    /// Member, incarnation and link at each end. The first end made the connection.
    pub ends: [(usize, u32, LinkId); 2],
    pub open: bool,
}

impl Network {
    pub fn cut(&mut self, speakers: &[usize], listeners: &[usize]) {
        for &speaker in speakers {
            self.cuts.extend(listeners.iter().map(|&listener| (speaker, listener)));
        }
    }

    pub fn heal(&mut self) {
        self.cuts.clear();
    }

    pub fn is_cut(&self, speaker: usize, listener: usize) -> bool {
        self.cuts.contains(&(speaker, listener))
    }

    /// Returns whether no connection between two members can work.
    pub fn is_apart(&self, one: usize, other: usize) -> bool {
        self.is_cut(one, other) || self.is_cut(other, one)
    }
}

impl World {
    pub fn dial(&mut self, from: usize, incarnation: u32, link: LinkId, ip: &str, port: u16) {
        if !self.runs(from, incarnation) || !self.members[from].dialing.contains(&link) {
            return;
        }
        let bus_port = |member: &Member| member.settings.announced_bus_port();
        let target = self.members.iter().position(|member| member.ip == ip && bus_port(member) == port);
        let Some(to) = target.filter(|&to| self.members[to].cluster.is_some()) else {
            return self.after(LATENCY, Event::DialFailed { to: from, incarnation, link });
        };
        if self.network.is_apart(from, to) {
            // The packets get no answer. The kernel tries again, and the caller waits.
            let (ip, port) = (ip.to_owned(), port);
            return self.after(200, Event::Dial { from, incarnation, link, ip, port });
        }
        self.members[from].dialing.remove(&link);
        let wire = self.network.wires.len();
        let member = &mut self.members[to];
        member.inbound += 1;
        let inbound = LinkId::inbound(member.inbound);
        member.links.insert(inbound, (wire, 1));
        let (to_incarnation, to_ip) = (member.incarnation, member.ip.clone());
        self.members[from].links.insert(link, (wire, 0));
        let ends = [(from, incarnation, link), (to, to_incarnation, inbound)];
        self.network.wires.push(Wire { ends, open: true });
        self.after(LATENCY, Event::Connected { wire });
        let from_ip = self.members[from].ip.clone();
        // The kernel accepts a connection even for a stopped process. The process then hears of it late, which makes no
        // difference here.
        self.with_node(to, |cluster, now| cluster.handle_inbound(now, inbound, &from_ip, &to_ip));
    }

    /// Breaks a wire. Both ends notice, and what was on the wire is lost.
    pub fn break_wire(&mut self, wire: usize) {
        if std::mem::replace(&mut self.network.wires[wire].open, false) {
            self.after(LATENCY, Event::Closed { wire, end: 0 });
            self.after(LATENCY, Event::Closed { wire, end: 1 });
        }
    }
}
