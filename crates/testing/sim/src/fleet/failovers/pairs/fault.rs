//! The faults of a pair: what happens, and to which nodes.

use crate::fleet::SECOND_US;
use crate::fleet::failovers::site::{LASTING, Site, Trouble};
use crate::fleet::failovers::{Run, TICK_US};
use crate::fleet::host::{BALLAST, PORT};
use crate::model::Answer;
use runtime::simulated::HostId;
use std::fmt;

/// How long a node is down after a first fault, microseconds. It is back within the node timeout, as when a supervisor starts it.
pub(super) const RESTART_US: u64 = 4 * SECOND_US;
/// The same after a second fault, as when its host boots. A pause, a full disk and a slow load last as long.
pub(super) const REBOOT_US: u64 = 12 * SECOND_US;
/// How long a supervisor waits after SIGTERM, microseconds.
const GRACE_US: u64 = 30 * SECOND_US;
/// The time between the faults of several hosts, microseconds. The replicas come first. A power loss hits all at once.
pub(super) const IN_TURN_US: u64 = 100_000;
const SLOW_FSYNC_US: u64 = 3 * SECOND_US;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Crash,
    Stop,
    CrashForGood,
    StopForGood,
    Pause,
    FullDisk,
    SlowFsyncs,
    /// The host ends in the middle of a write. It loses what was not fsynced, and gets another boot id.
    PowerLoss,
    /// A crash, after which the node needs long to load its files.
    SlowLoad,
    /// The disk is full until an operator makes room.
    FullForGood,
    PauseForGood,
    /// Fsyncs take half as long as with `SlowFsyncs`, so a replica stays in the in-sync set.
    HalfSlowFsyncs,
    /// No fault: the nodes start without files, and found their cluster.
    Founding,
    /// No fault: an operator gives a primary its first replica, by CLUSTER MEET and CLUSTER REPLICATE.
    Addition,
}

/// The nodes that a fault hits, by their parts before the first fault, or after the founding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victim {
    /// The primary of the first shard.
    Primary,
    /// Its first replica.
    Replica,
    /// A further voter: another primary, the second replica, or the witness.
    Voter,
    /// All replicas of the first shard.
    Replicas,
    /// All nodes of the first shard.
    Shard,
    /// The primary, and the last node. With several shards, `ringslot init` puts such nodes on one host.
    Neighbours,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fault(pub Kind, pub Victim);

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {:?}", self.0, self.1)
    }
}

impl Fault {
    /// Returns all faults, in groups. The seeds go through one group in all shapes before the next, so a new group changes no seed.
    pub fn groups() -> [Vec<Fault>; 2] {
        use {Kind::*, Victim::*};
        let each = |kinds: &[Kind], victims: &[Victim]| -> Vec<Fault> {
            victims.iter().flat_map(|&victim| kinds.iter().map(move |&kind| Fault(kind, victim))).collect()
        };
        let one = [Primary, Replica, Voter];
        let first = [
            each(&[Crash, Stop, CrashForGood, StopForGood, Pause, FullDisk, SlowFsyncs], &one),
            each(&[Crash, Stop, FullDisk, SlowFsyncs], &[All]),
        ];
        let second = [
            each(&[PowerLoss, SlowLoad, FullForGood, PauseForGood], &one),
            each(&[PowerLoss], &[Shard, Neighbours]),
            each(&[HalfSlowFsyncs], &[Replicas]),
            each(&[Addition], &[Replica]),
            each(&[PowerLoss, SlowLoad, Founding], &[All]),
        ];
        [first.concat(), second.concat()]
    }

    fn hosts(self, site: &Site) -> Vec<usize> {
        let (layout, count) = (&site.layout, site.nodes.len());
        let of_shard = (0..count).rev().filter(|&it| layout.homes[it] == 0 && layout.witness != Some(it));
        let parts = match self.1 {
            Victim::Primary => vec![0],
            Victim::Replica => vec![layout.shards],
            Victim::Voter => vec![if layout.shards == 1 { 2 } else { 1 }],
            Victim::Replicas => of_shard.filter(|&part| part != 0).collect(),
            Victim::Shard => of_shard.collect(),
            Victim::Neighbours => vec![count - 1, 0],
            Victim::All => (0..count).rev().collect(),
        };
        parts.into_iter().map(|part| layout.cast[part]).collect()
    }

    /// Returns whether this fault would change anything now.
    pub fn matters(self, site: &Site) -> bool {
        let matters = |host: usize| {
            let node = &site.nodes[host];
            match self.0 {
                Kind::SlowFsyncs | Kind::HalfSlowFsyncs => !node.has_slow_fsyncs(),
                Kind::CrashForGood | Kind::PowerLoss => true,
                Kind::Crash | Kind::SlowLoad => node.is_up(),
                Kind::FullDisk | Kind::FullForGood => node.is_up() && !node.has_sick_disk(),
                Kind::Stop | Kind::StopForGood => node.runs() && !node.has(|it| it == Trouble::Stopping),
                Kind::Pause | Kind::PauseForGood => node.runs(),
                Kind::Founding | Kind::Addition => false,
            }
        };
        self.hosts(site).into_iter().any(matters)
    }

    /// Returns `kill -9` of the same nodes, if this is an orderly stop.
    pub fn as_kill(self) -> Option<Fault> {
        match self.0 {
            Kind::Stop => Some(Fault(Kind::Crash, self.1)),
            Kind::StopForGood => Some(Fault(Kind::CrashForGood, self.1)),
            _ => None,
        }
    }

    pub fn is_for_good(self) -> bool {
        matches!(self.0, Kind::CrashForGood | Kind::StopForGood | Kind::FullForGood | Kind::PauseForGood)
    }

    fn ends_process(self) -> bool {
        use Kind::*;
        matches!(self.0, Crash | Stop | CrashForGood | StopForGood | PowerLoss | SlowLoad)
    }

    /// Makes the fault. A node that comes back is down for so many microseconds.
    pub fn make(self, run: &mut Run, down_us: u64) -> Result<(), String> {
        let hosts = self.hosts(&run.site);
        if self.0 == Kind::Addition {
            return add_replica(run, hosts[0]);
        }
        let is_at_once = matches!(self.0, Kind::PowerLoss | Kind::Founding);
        if self.0 == Kind::PowerLoss {
            // The next write reaches the network, and not the disk.
            let us = TICK_US + TICK_US / 5;
            hosts.iter().for_each(|&host| run.site.afflict(host, Trouble::StalledDisk, us + TICK_US));
            run.pass(us)?;
        }
        for (turn, host) in hosts.into_iter().enumerate() {
            run.pass(if turn == 0 || is_at_once { 0 } else { IN_TURN_US })?;
            self.hit(&mut run.site, host, down_us);
        }
        Ok(())
    }

    fn hit(self, site: &mut Site, host: usize, down_us: u64) {
        if self.ends_process() && (self.is_for_good() || site.nodes[host].is_up()) {
            site.begin(host, Trouble::Unattended, if self.is_for_good() { LASTING } else { down_us });
        }
        match self.0 {
            Kind::Crash | Kind::CrashForGood => site.afflict(host, Trouble::Killed, 0),
            Kind::Stop | Kind::StopForGood => site.afflict(host, Trouble::Stopping, GRACE_US),
            Kind::PowerLoss => site.begin(host, Trouble::PowerLoss, 0),
            Kind::SlowLoad => {
                site.afflict(host, Trouble::SlowLoad, down_us + REBOOT_US);
                site.afflict(host, Trouble::Killed, 0);
            }
            Kind::Pause => site.afflict(host, Trouble::Paused, REBOOT_US),
            Kind::PauseForGood => site.afflict(host, Trouble::Paused, LASTING),
            Kind::FullDisk => site.afflict(host, Trouble::FullDisk, REBOOT_US),
            Kind::FullForGood => {
                site.afflict(host, Trouble::FullDisk, LASTING);
                // The writers would need seconds to fill the last block of the AOF.
                let shard = site.nodes[host].shard;
                site.send(site.leaders[shard], &["SET", &site.layout.key(BALLAST, shard), &"x".repeat(4096)]);
            }
            Kind::SlowFsyncs => site.begin(host, Trouble::SlowFsyncs(SLOW_FSYNC_US), LASTING),
            Kind::HalfSlowFsyncs => site.begin(host, Trouble::SlowFsyncs(SLOW_FSYNC_US / 2), LASTING),
            Kind::Founding | Kind::Addition => {}
        }
    }
}

/// Makes a new node the replica of host 0, as soon as it knows that one.
fn add_replica(run: &mut Run, host: usize) -> Result<(), String> {
    run.pass(RESTART_US)?;
    run.site.send(host, &["CLUSTER", "MEET", &HostId(0).ip().to_string(), &PORT.to_string()]);
    let (primary, end_us) = (run.site.name(0), run.site.now_us() + RESTART_US);
    while run.site.now_us() < end_us {
        if let Some(Answer::Status(_)) = run.ask(host, &["CLUSTER", "REPLICATE", &primary])? {
            return Ok(());
        }
    }
    Err(format!("host {host} does not get to know its primary"))
}
