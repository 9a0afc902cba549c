//! Moves slots atomically under load, with one fault at one step of the move.
//!
//! ```text
//!     four shards, the last without slots --> MIGRATESLOTS --> a step is reached --> the fault --> its end --> checks
//! ```
//!
//! 1. In the end each slot has one owner on which all nodes agree, no slot is open, and no node has a key of another shard.
//! 2. The owner has every acknowledged write, but the last ones of a primary that died, was cut off or was forced out.
//! 3. While a node stays dead, the slots are served again.
//!
//! The seed also chooses whether all slots of the source move, and whether the source or the target has a second job.

use super::host::{Host, PORT};
use super::writer::{Write, Writer};
use super::{Fleet, PRIMARIES, SECOND_US};
use migration::State;

/// The primaries are the first hosts. The replica of each is so many hosts further.
const SHARDS: usize = PRIMARIES + 1;
/// How far a replica may be behind its primary, microseconds.
const LAG_US: u64 = 50_000;
/// The longest pause of a client while slots move, and at other times, microseconds.
const BUSY_US: u64 = 1_500;
const CALM_US: u64 = 100_000;
/// After so long the death of a node must be healed without it (rule 3), microseconds.
const LONG_US: u64 = 8 * SECOND_US;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Source,
    Target,
}

/// The steps, each as the state that one side has reached. The last ones come several times, because most can go wrong there.
pub(super) const STEPS: [(Side, State); 16] = [
    (Side::Source, State::Connecting),
    (Side::Source, State::ReadingEstablishResponse),
    (Side::Target, State::WaitingForAck),
    (Side::Source, State::Snapshotting),
    (Side::Target, State::ReceivingSnapshot),
    (Side::Source, State::Replicating),
    (Side::Target, State::WaitingForPaused),
    (Side::Source, State::FailoverPaused),
    (Side::Target, State::FailoverRequested),
    (Side::Target, State::FailoverRequested),
    (Side::Source, State::FailoverGranted),
    (Side::Source, State::FailoverGranted),
    (Side::Target, State::Success),
    (Side::Target, State::Success),
    (Side::Source, State::Success),
    (Side::Source, State::Success),
];

/// The fault that a run has, whatever its seed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Aim {
    /// The target dies for long while its replica lacks the keys or the claim.
    UnheardTarget,
    /// The target dies for long when its claim has reached its replica, over a way on which it can overtake the keys.
    EarlyClaim,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Dies(usize),
    /// The first host does not reach the second one for a moment, and then loses power.
    DiesUnheard(usize, usize),
    /// The way from this primary to its replica is slow. It loses power when the replica knows that it has this slot.
    DiesHeard(usize, u16),
    /// These hosts reach only each other.
    CutOff([usize; 2]),
    /// Nothing passes from the first host to the second, and perhaps not back.
    Cut(usize, usize, bool),
    /// CLUSTER FAILOVER on this replica, perhaps with FORCE.
    Failover(usize, bool),
}

impl Fault {
    /// Returns the primaries whose last writes may be lost.
    fn victims(self) -> Vec<usize> {
        match self {
            Fault::Dies(host) | Fault::DiesUnheard(host, _) | Fault::DiesHeard(host, _) => vec![host],
            Fault::CutOff(hosts) => hosts.to_vec(),
            Fault::Failover(replica, true) => vec![replica - SHARDS],
            Fault::Cut(..) | Fault::Failover(_, false) => Vec::new(),
        }
    }
}

fn slots_of(primary: usize) -> (u16, u16) {
    ((primary * 16384 / PRIMARIES) as u16, ((primary + 1) * 16384 / PRIMARIES - 1) as u16)
}

impl Fleet {
    pub(super) fn move_slots_with_a_fault(&mut self, aim: Option<Aim>) -> Result<(), String> {
        self.hosts.extend([(); 2].map(|()| Host::new(self.world.add_host())));
        self.form_shards(SHARDS)?;
        let source = self.random(PRIMARIES as u64) as usize;
        let target = [(source + 1) % PRIMARIES, PRIMARIES][self.random(2) as usize];
        let third = (source + 2) % PRIMARIES;
        let mut writers: Vec<Writer> = [source, source, source, (source + 1) % PRIMARIES, third]
            .map(|primary| self.writer_for(primary))
            .into();
        self.run_load(&mut writers, 20 * BUSY_US, 10 * LAG_US, |_| false)?;

        let ((side, step), fault) = match aim {
            Some(Aim::EarlyClaim) => {
                ((Side::Source, State::Connecting), Fault::DiesHeard(target, writers[0].slot()))
            }
            Some(Aim::UnheardTarget) => (
                (Side::Source, [State::Connecting, State::FailoverGranted][usize::from(target == PRIMARIES)]),
                Fault::DiesUnheard(target, target + SHARDS),
            ),
            None => (STEPS[self.random(STEPS.len() as u64) as usize], self.any_fault(source, target)),
        };
        let slots = match target == PRIMARIES && self.random(3) == 0 {
            true => slots_of(source),
            false => (writers[0].slot().min(writers[1].slot()), writers[0].slot().max(writers[1].slot())),
        };
        self.begin_move(source, slots, target)?;
        match self.random(4) {
            0 => self.begin_move(third, (writers[4].slot(), writers[4].slot()), source)?,
            1 => self.begin_move(third, (writers[4].slot(), writers[4].slot()), target)?,
            _ => {}
        }
        let watched = if side == Side::Source { source } else { target };
        let name = self.hosts[source].name.clone();
        let is_there = |fleet: &Fleet| fleet.state_of_move(watched, &name).is_some_and(|state| state >= step);
        self.run_load(&mut writers, BUSY_US, SECOND_US, is_there)?;
        let delay_us = self.random(2) * self.random(4_000);
        self.run_load(&mut writers, BUSY_US, delay_us, |_| false)?;

        self.log(format!("{fault:?}, {delay_us} us after {step:?} on the {side:?}"));
        let fault_us = self.world.now_us();
        self.make(fault, &mut writers)?;
        let length_us = [self.random(SECOND_US), self.random(LONG_US), LONG_US][self.random(3) as usize];
        let length_us = if aim.is_some() { LONG_US } else { length_us };
        self.run_load(&mut writers, BUSY_US, LAG_US, |_| false)?;
        self.run_load(&mut writers, CALM_US, length_us, |_| false)?;
        if matches!(fault, Fault::Dies(_) | Fault::DiesUnheard(..) | Fault::DiesHeard(..))
            && length_us == LONG_US
        {
            self.check_slots_are_served(&writers)?;
        }
        self.end_all_faults();
        let lossy_us = fault_us - LAG_US..self.world.now_us() + SECOND_US;
        self.run_load(&mut writers, CALM_US, 4 * SECOND_US, |_| false)?;

        self.settle()?;
        self.summary.moved += u64::from(self.owner_of(slots.0).is_some_and(|owner| owner % SHARDS != source));
        let victims = fault.victims();
        self.check_added(&writers, |added| victims.contains(&added.host) && lossy_us.contains(&added.at_us))
    }

    /// Starts the nodes, and makes so many shards of them. Only the first three get slots.
    pub(super) fn form_shards(&mut self, shards: usize) -> Result<(), String> {
        self.start_all();
        for host in 0..self.hosts.len() {
            if host < PRIMARIES {
                let (first, last) = slots_of(host);
                self.expect_ok(host, &["CLUSTER", "ADDSLOTSRANGE", &first.to_string(), &last.to_string()])?;
            }
            self.expect_ok(host, &["CLUSTER", "SET-CONFIG-EPOCH", &(host + 1).to_string()])?;
        }
        for (host, other) in (0..self.hosts.len()).flat_map(|host| (0..host).map(move |other| (host, other)))
        {
            let ip = self.hosts[other].id.ip().to_string();
            self.expect_ok(host, &["CLUSTER", "MEET", &ip, &PORT.to_string()])?;
        }
        self.pass(SECOND_US)?;
        for replica in shards..self.hosts.len() {
            let name = self.hosts[replica % shards].name.clone();
            self.expect_ok(replica, &["CLUSTER", "REPLICATE", &name])?;
        }
        self.wait_until_healthy()
    }

    /// Returns a writer that adds keys to a slot that a primary has at first.
    fn writer_for(&self, primary: usize) -> Writer {
        let ((first, last), database) =
            (slots_of(primary), self.random(self.settings.databases as u64) as usize);
        let mut writers = std::iter::repeat_with(|| {
            Writer::adding(&self.world, self.world.random(), database, &self.settings)
        });
        writers.find(|writer| (first..=last).contains(&writer.slot())).expect("it does not end")
    }

    fn any_fault(&self, source: usize, target: usize) -> Fault {
        let (one, other) = [(source, target), (target, source)][self.random(2) as usize];
        match self.random(14) {
            0..=2 => Fault::Dies(one),
            3 => Fault::Dies(one + SHARDS),
            4 => Fault::DiesUnheard(one, one + SHARDS),
            5 | 6 => Fault::CutOff([one, one]),
            7 => {
                Fault::CutOff([[one, one + SHARDS], [one + SHARDS; 2], [one, other]][self.random(3) as usize])
            }
            8 | 9 => Fault::Cut(one, other, self.random(2) == 0),
            10 => Fault::Cut(one, one + SHARDS, true),
            11 => Fault::Failover(one + SHARDS, false),
            _ => Fault::Failover(one + SHARDS, self.random(2) == 0),
        }
    }

    fn make(&mut self, fault: Fault, writers: &mut [Writer]) -> Result<(), String> {
        self.summary.faults += 1;
        match fault {
            Fault::Dies(host) => self.end_process(host, self.any_crash()),
            Fault::DiesUnheard(host, other) => {
                self.cut(host, other, true);
                self.run_load(writers, BUSY_US, self.random(LAG_US), |_| false)?;
                self.end_process(host, runtime::simulated::Crash::PowerLoss);
            }
            Fault::DiesHeard(host, slot) => {
                self.slow_down(host, host + SHARDS, 4 * LAG_US);
                let slot = slot::Slot::new(slot).expect("it is the slot of a key");
                let is_heard = |fleet: &Fleet| {
                    fleet.hosts[host + SHARDS].routing().is_some_and(|it| it.replicates(slot))
                };
                self.run_load(writers, 10 * BUSY_US, 3 * SECOND_US, is_heard)?;
                self.end_process(host, runtime::simulated::Crash::PowerLoss);
            }
            Fault::CutOff(hosts) => {
                for (inside, outside) in (0..2 * SHARDS)
                    .filter(|host| !hosts.contains(host))
                    .flat_map(|outside| hosts.map(|inside| (inside, outside)))
                {
                    self.cut(inside, outside, true);
                    self.cut(outside, inside, true);
                }
            }
            Fault::Cut(from, to, is_mutual) => {
                self.cut(from, to, true);
                self.cut(to, from, is_mutual);
            }
            // A replica that has just been told to follow another primary refuses.
            Fault::Failover(replica, true) => drop(self.ask(replica, &["CLUSTER", "FAILOVER", "FORCE"])?),
            Fault::Failover(replica, false) => drop(self.ask(replica, &["CLUSTER", "FAILOVER"])?),
        }
        Ok(())
    }

    pub(super) fn begin_move(
        &mut self,
        source: usize,
        (first, last): (u16, u16),
        target: usize,
    ) -> Result<(), String> {
        self.log(format!("slots {first}-{last} move from host {source} to host {target}"));
        let (first, last, name) = (first.to_string(), last.to_string(), self.hosts[target].name.clone());
        self.expect_ok(source, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &first, &last, "NODE", &name])
    }

    /// Returns the state that a host shows for the job of the source with this id.
    pub(super) fn state_of_move(&self, host: usize, source: &str) -> Option<State> {
        let jobs = self.hosts[host].process.as_ref()?.facts.migrations.all();
        jobs.iter().find(|job| job.source.as_deref() == Some(source)).map(|job| job.state)
    }

    /// Runs the cluster with its clients for so many microseconds, or until something is true.
    fn run_load(
        &mut self,
        writers: &mut [Writer],
        pause_us: u64,
        us: u64,
        is_over: impl Fn(&Fleet) -> bool,
    ) -> Result<(), String> {
        let end_us = self.world.now_us() + us;
        while self.world.now_us() < end_us && !is_over(self) {
            for writer in writers.iter_mut() {
                writer.pause_us = pause_us;
                writer.turn(&self.world, &mut self.hosts);
            }
            self.step(writers.iter().map(Writer::deadline_us).fold(end_us, u64::min))?;
        }
        Ok(())
    }

    /// Rule 3.
    fn check_slots_are_served(&self, writers: &[Writer]) -> Result<(), String> {
        let is_served = |writer: &&Writer| {
            writer.written.values().flatten().any(|added| added.at_us + 2 * SECOND_US > self.world.now_us())
        };
        match writers.iter().find(|writer| !is_served(writer)) {
            Some(writer) => Err(format!("nobody serves slot {} while a node is dead", writer.slot())),
            None => Ok(()),
        }
    }

    /// Rule 1.
    fn settle(&mut self) -> Result<(), String> {
        // A copy that a failed import drops is no loss. Rule 2 is stricter than the check of holdings.
        self.hosts.iter_mut().for_each(|host| host.troubled_us = u64::MAX / 2);
        self.wait_until_healthy()?;
        self.pass(SECOND_US)?;
        if let Some(slot) = self.moved_slots.first() {
            return Err(format!("an operator had to close slot {slot}"));
        }
        self.summary.failovers = self.votes.won();
        self.replicas_are_equal()?;
        self.check_keys_are_at_home()
    }

    /// Rule 2.
    fn check_added(
        &mut self,
        writers: &[Writer],
        may_be_lost: impl Fn(&Write) -> bool,
    ) -> Result<(), String> {
        for writer in writers {
            let owner =
                self.owner_of(writer.slot()).ok_or_else(|| format!("nobody has slot {}", writer.slot()))?;
            let values = self.hosts[owner].values();
            let lost: Vec<&Write> = writer
                .written
                .iter()
                .filter(|(key, _)| !values.contains_key(*key))
                .flat_map(|(_, writes)| writes)
                .collect();
            if let Some(added) = lost.iter().find(|added| !may_be_lost(added)) {
                return Err(format!(
                    "a write is lost: host {owner} has slot {} without {added:?}, and {} more",
                    writer.slot(),
                    lost.len() - 1
                ));
            }
            self.summary.acknowledged += writer.written.len() as u64;
            self.summary.lost += lost.len() as u64;
        }
        Ok(())
    }
}
