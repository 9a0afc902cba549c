//! The single faults of which plots are made. None of them waits for an answer, so they can follow each other closely.

use crate::fleet::connection::Connection;
use crate::fleet::{Fleet, SECOND_US};
use runtime::simulated::Crash;

impl Fleet {
    pub(super) fn one_in(&self, times: u64) -> bool {
        self.random(times) == 0
    }

    pub(super) fn any_of<T: Copy>(&self, items: &[T]) -> T {
        items[self.random(items.len() as u64) as usize]
    }

    /// Returns a time up to this one, microseconds. Each order of magnitude is as likely as the next.
    pub(super) fn any_time(&self, longest_us: u64) -> u64 {
        self.random((longest_us >> self.random(10)).max(1))
    }

    /// Sends a command as an operator who does not wait for the reply.
    pub(super) fn order(&mut self, host: usize, command: &[&str]) {
        self.log(format!("host {host} gets {command:?}"));
        if let Some(mut connection) = Connection::open(&self.world, None, self.hosts[host].address()) {
            connection.send(command);
        }
    }

    /// Tells a replica to take over without its primary's consent.
    pub(super) fn force_failover(&mut self, replica: usize) {
        self.order(replica, &["CLUSTER", "FAILOVER", self.any_of(&["FORCE", "TAKEOVER"])]);
    }

    /// Cuts the ways from some hosts to all others, or back, or both.
    pub(super) fn isolate(&mut self, inside: &[usize], (is_mute, is_deaf): (bool, bool)) {
        self.log(format!("hosts {inside:?} are cut off: mute {is_mute}, deaf {is_deaf}"));
        for outside in (0..self.hosts.len()).filter(|host| !inside.contains(host)) {
            for &inside in inside {
                if is_mute {
                    self.cut(inside, outside, true);
                }
                if is_deaf {
                    self.cut(outside, inside, true);
                }
            }
        }
    }

    pub(super) fn any_directions(&self) -> (bool, bool) {
        self.any_of(&[(true, true), (true, true), (true, false), (false, true)])
    }

    pub(in crate::fleet) fn slow_down(&mut self, from: usize, to: usize, most_us: u64) {
        self.log(format!("the way from host {from} to host {to} takes up to {most_us} us"));
        self.world.set_latency(self.hosts[from].id, self.hosts[to].id, Some(most_us.max(1)));
    }

    pub(super) fn mend_network(&mut self) {
        self.log("the network is whole again".to_owned());
        self.repair_network();
    }

    /// Stops a process. A wild clock may stop with it, as in a virtual machine that is suspended.
    pub(super) fn pause(&mut self, host: usize) {
        let (id, stops_clock) = (self.hosts[host].id, self.sync.has_wild_clocks && self.one_in(2));
        self.log(format!("host {host} is paused, its clock too: {stops_clock}"));
        self.hosts[host].process.iter_mut().for_each(|process| process.pause(&self.world));
        if stops_clock {
            self.world.set_clock_rate(id, 0);
        }
    }

    pub(super) fn resume(&mut self, host: usize) {
        if self.world.is_paused(self.hosts[host].id) {
            self.log(format!("host {host} goes on"));
            self.hosts[host].process.iter_mut().for_each(|process| process.resume(&self.world));
        }
        self.set_good_clock(host);
    }

    pub(super) fn set_good_clock(&mut self, host: usize) {
        self.world.set_clock_rate(self.hosts[host].id, 96 + self.random(9));
    }

    /// Ends a process, if it runs.
    pub(super) fn strike(&mut self, host: usize, how: Crash) {
        self.crash(host, how);
        self.set_good_clock(host);
    }

    pub(super) fn restart(&mut self, host: usize, how: Crash) {
        self.strike(host, how);
        self.start(host);
    }

    /// Tells a node to stop in good order.
    pub(super) fn shut_down(&mut self, host: usize) {
        self.hosts[host].is_told_to_stop = self.hosts[host].is_up();
        self.order(host, &["SHUTDOWN", self.any_of(&["SAVE", "SAVE", "NOSAVE"])]);
    }

    /// Lets a disk fail, which may end the name of its copy.
    pub(super) fn shake_disk(&mut self, host: usize) {
        self.sync.shaken.insert(host);
        self.fail_disk(host);
    }

    /// Makes a random fault of a host, or ends one. A fault of the network is between it and the `other` one.
    pub(super) fn trouble(&mut self, host: usize, other: usize) {
        self.summary.faults += 1;
        match self.random(21) {
            _ if !self.hosts[host].is_up() => self.start(host),
            _ if self.world.is_paused(self.hosts[host].id) => self.resume(host),
            0..=1 => self.strike(host, self.any_crash()),
            2..=3 => self.restart(host, self.any_crash()),
            4..=5 => self.isolate(&[host], self.any_directions()),
            6 => self.isolate(&[host, other], self.any_directions()),
            7..=8 if host != other => {
                self.log(format!("nothing passes from host {host} to host {other}"));
                self.cut(host, other, true);
            }
            9 => self.slow_down(host, other, self.random(SECOND_US / 2)),
            10 => self.pause(host),
            11 => {
                let us = self.any_time(3 * SECOND_US);
                let core =
                    self.hosts[host].process.as_mut().expect("it is up").interrupt_a_core(&self.world, us);
                self.log(format!("core {core} of host {host} stalls for {us} us"));
            }
            12..=13 => self.shake_disk(host),
            14 => self.order(host, &["CLUSTER", "FAILOVER"]),
            15 => self.force_failover(host),
            16..=17 => self.disturb_clocks(host),
            18 => self.shut_down(host),
            _ => self.mend_network(),
        }
    }

    pub(super) fn disturb_clocks(&mut self, host: usize) {
        let (id, skew) = (self.hosts[host].id, self.random(20_000) as i64 - 10_000);
        let percent = if self.sync.has_wild_clocks { self.any_of(&[2, 10, 50, 200, 500]) } else { 100 };
        self.log(format!("host {host} is {skew} ms ahead, and its monotonic clock runs at {percent} %"));
        self.world.set_skew(id, skew);
        self.world.set_clock_rate(id, percent);
    }

    pub(super) fn end_sync_faults(&mut self) {
        self.sync.clients.account.shunned = None;
        (0..self.hosts.len()).for_each(|host| self.resume(host));
        self.end_all_faults();
    }
}
