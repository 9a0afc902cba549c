//! Makes faults of processes, cores, power, network and clocks, and ends them.

use super::{Fleet, SECOND_US};
use runtime::simulated::Crash;

/// How long after its end a fault may still lose writes, microseconds. When a primary that was cut off follows its
/// successor, it drops the writes that only it had.
const AFTERMATH_US: u64 = 15 * SECOND_US;

/// How long a core stalls at most, microseconds. That is too short for a failover.
const STALL_US: u64 = 60_000;

impl Fleet {
    /// Makes a random fault, or ends one.
    pub(super) fn make_or_end_a_fault(&mut self) {
        let host = self.any_host();
        let other = self.any_host();
        self.summary.faults += 1;
        match self.random(14) {
            _ if !self.hosts[host].is_up() => self.start(host),
            0..=1 => self.crash(host, Crash::Killed),
            2 => self.crash(host, Crash::PowerLoss),
            3 => {
                self.log(format!("host {host} is cut off"));
                self.cut_off(host);
            }
            4 if host != other => {
                self.log(format!("nothing passes from host {host} to host {other}"));
                self.cut(host, other, true);
            }
            5 => {
                let skew = self.random(20_000) as i64 - 10_000;
                self.log(format!("the clock of host {host} is {skew} ms ahead"));
                self.world.set_skew(self.hosts[host].id, skew);
            }
            6 => {
                let most_us = self.random(300_000);
                self.log(format!("the way from host {host} to host {other} takes up to {most_us} us"));
                self.world.set_latency(self.hosts[host].id, self.hosts[other].id, Some(most_us));
            }
            7..=9 => self.fail_disk(host),
            10 => {
                let us = self.random(STALL_US);
                let process = self.hosts[host].process.as_mut().expect("it is up");
                let core = process.stall_a_core(&self.world, us);
                self.log(format!("core {core} of host {host} stalls for {us} us"));
                self.use_disk(host);
            }
            _ => {
                self.log("the network is whole again".to_owned());
                self.repair_network();
            }
        }
    }

    /// Ends all faults.
    pub(super) fn end_all_faults(&mut self) {
        self.log("all faults end".to_owned());
        self.planned_crash = None;
        self.repair_network();
        self.repair_disks(u64::MAX);
        self.hosts.iter().for_each(|host| self.world.set_skew(host.id, 0));
        self.start_all();
    }

    /// Starts the nodes that are down.
    pub(super) fn start_all(&mut self) {
        for host in 0..self.hosts.len() {
            if !self.hosts[host].is_up() {
                self.start(host);
            }
        }
    }

    pub(super) fn any_crash(&self) -> Crash {
        [Crash::Killed, Crash::PowerLoss][self.random(2) as usize]
    }

    /// Returns a random host, which may be down.
    pub(super) fn any_host(&self) -> usize {
        self.random(self.hosts.len() as u64) as usize
    }

    /// Ends the node of a host, and checks what is left on its disk.
    pub(super) fn crash(&mut self, host: usize, how: Crash) {
        self.log(format!("host {host} crashes: {how:?}"));
        self.forget_dropped_keys(host);
        self.end_process(host, how);
        self.record_troubles();
        if self.sync.is_audited() {
            if !self.settings.keeps_writes(how) {
                self.sync.shaken.insert(host);
            }
        } else if let Err(why) = self.check_disk(host) {
            self.fail(why);
        }
    }

    /// Plans the crash of a host for a random moment in the next 30 milliseconds.
    pub(super) fn plan_crash(&mut self, host: usize) {
        self.planned_crash = Some((self.world.now_us() + self.random(30_000), host));
    }

    /// Makes the planned crash, if it is due.
    pub(super) fn crash_as_planned(&mut self) {
        let now = self.world.now_us();
        if let Some((_, host)) = self.planned_crash.take_if(|(at, _)| *at <= now) {
            self.crash(host, Crash::Killed);
        }
    }

    fn cut_off(&mut self, host: usize) {
        for other in (0..self.hosts.len()).filter(|&other| other != host) {
            self.cut(host, other, true);
            self.cut(other, host, true);
        }
    }

    /// Cuts the way from one host to another, or restores it.
    pub(super) fn cut(&mut self, from: usize, to: usize, is_cut: bool) {
        // The hosts are troubled until the last moment of a cut, and from its first moment on.
        self.record_troubles();
        self.world.set_cut(self.hosts[from].id, self.hosts[to].id, is_cut);
        match is_cut {
            true => self.cuts.insert((from, to)),
            false => self.cuts.remove(&(from, to)),
        };
        self.record_troubles();
    }

    pub(super) fn repair_network(&mut self) {
        for (from, to) in self.cuts.clone() {
            self.cut(from, to, false);
        }
        for from in &self.hosts {
            self.hosts.iter().for_each(|to| self.world.set_latency(from.id, to.id, None));
        }
    }

    /// Returns whether a link from this host or to it is cut.
    pub(super) fn is_cut(&self, host: usize) -> bool {
        self.cuts.iter().any(|&(from, to)| from == host || to == host)
    }

    /// Records the time for all hosts that are down or cut off now.
    pub(super) fn record_troubles(&mut self) {
        let now = self.world.now_us();
        for host in 0..self.hosts.len() {
            if self.is_cut(host) || !self.hosts[host].is_up() {
                self.hosts[host].troubled_us = now;
            }
        }
    }

    /// Returns whether a fault of this host may lose writes after the time `since_us`.
    pub(super) fn was_troubled(&self, host: usize, since_us: u64) -> bool {
        self.hosts[host].troubled_us + AFTERMATH_US >= since_us
    }
}
