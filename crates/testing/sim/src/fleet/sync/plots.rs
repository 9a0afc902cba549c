//! Sequences of faults. Random ones seldom meet the moments that a rule is made for, so most plots aim at one.

mod lost_workers;
mod sick_disk;

use crate::fleet::atomic_moves::Side;
use crate::fleet::connection::Connection;
use crate::fleet::settings::NODE_TIMEOUT_MS;
use crate::fleet::{Fleet, SECOND_US};
use crate::model::Answer;
use history_check::Told;
use runtime::simulated::Crash;
use slot::Slot;

/// How long the clients hurry before a fault, microseconds.
pub(super) const RUSH_US: u64 = 15_000;
/// How long a plot waits for a change of a record, or for a failover, microseconds.
const CHANGE_US: u64 = 4 * SECOND_US;
pub(super) const BOTH_WAYS: (bool, bool) = (true, true);

/// What happens to a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Plot {
    /// Random faults that overlap.
    Storm,
    /// The leader is cut off, and goes on getting requests while it is replaced.
    LeaderCutOff,
    /// The same, but it gets no writes, and its replica is told to take over. So only the lease holds its reads back.
    QuietLeaderCutOff,
    /// The leader is paused within a turn, and finds reads when it wakes.
    LeaderPaused,
    /// Nodes of the shard start again at once, perhaps with less than they had.
    Restarts,
    /// Disks of the shard fail, and its nodes start again.
    FailingDisks,
    /// The leader's disk hangs or is full for long, and perhaps those of its replicas.
    SickDisk,
    /// The leader starts again with an AOF that is old, cut or damaged, while its replica is cut off.
    SpoiledAof,
    /// The leader starts again with all the files of its data as they were before.
    OldFiles,
    /// The leader is cut off while a key expires, and its successor's wall clock is behind.
    Expiry,
    /// The replica is told to follow another primary, and faults meet that.
    ReplicaLeaves,
    /// The replica is dropped, the voters may start again, the leader dies, and the replica is told to take over.
    DroppedReplicaStands,
    /// The same, but one voter misses the drop, and the other one is replaced.
    VoterReplaced,
    /// A replica comes back over a slow link, and a fault meets its synchronisation or its joining.
    Rejoin,
    /// A fault meets a manual failover.
    ManualFailover,
    /// A fault meets a step of an atomic migration.
    Move,
    /// The target of a migration has lost the link to its replica, and dies.
    UnheardTarget,
    /// The source of a migration grants the slots, and hears nothing more of the target.
    UnansweredSource,
    /// All nodes of the target die when it has asked for the slots. The source has to serve them without an operator.
    LostTarget,
    /// All nodes of the source die when it has granted the slots. The target has to serve them without an operator.
    LostSource,
    /// A new node claims a slot of the shard with the highest epoch.
    FalseClaim,
    /// A replica dies, and the pause of the writes is measured.
    DeadReplica,
    /// Workers leave while their pops wait for the replica, which then crashes.
    LostWorkers,
}

impl Plot {
    /// The plots of which a seed chooses. Those with most variants come several times.
    pub(super) const ALL: [Plot; 25] = [
        Plot::Storm,
        Plot::Storm,
        Plot::Storm,
        Plot::LeaderCutOff,
        Plot::QuietLeaderCutOff,
        Plot::LeaderPaused,
        Plot::Restarts,
        Plot::FailingDisks,
        Plot::FailingDisks,
        Plot::SpoiledAof,
        Plot::OldFiles,
        Plot::Expiry,
        Plot::ReplicaLeaves,
        Plot::DroppedReplicaStands,
        Plot::VoterReplaced,
        Plot::Rejoin,
        Plot::ManualFailover,
        Plot::Move,
        Plot::Move,
        Plot::Move,
        Plot::UnheardTarget,
        Plot::UnansweredSource,
        Plot::FalseClaim,
        Plot::DeadReplica,
        Plot::SickDisk,
    ];
}

/// A primary, and one of its replicas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pair {
    pub leader: usize,
    pub replica: usize,
}

impl Fleet {
    /// Plays a plot in a whole cluster. Its faults may last when it is over.
    pub(super) fn play(&mut self, plot: Plot) -> Result<(), String> {
        let mut pairs = self.pairs();
        let with_keys: Vec<usize> =
            (0..pairs.len()).filter(|&it| !self.tags_of(pairs[it].leader).is_empty()).collect();
        if with_keys.is_empty() || pairs.len() < 2 {
            self.log("too few shards have a replica for a plot".to_owned());
            return self.troubles(5, &[self.any_host()]);
        }
        let shard = pairs.swap_remove(self.any_of(&with_keys));
        let other = pairs.swap_remove(self.random(pairs.len() as u64) as usize);
        self.log(format!("{plot:?} of {shard:?}, with {other:?}"));
        self.summary.faults += 1;
        self.sync.clients.account.focus = self.tags_of(shard.leader);
        self.sync.clients.begin_era(&self.world);
        self.pass(SECOND_US / 5)?;
        self.rush()?;
        match plot {
            Plot::Storm => self.storm(shard),
            Plot::LeaderCutOff | Plot::QuietLeaderCutOff | Plot::LeaderPaused => {
                self.depose(plot, shard, other)
            }
            Plot::Restarts => self.restart_shard(shard),
            Plot::FailingDisks => self.fail_disks(shard),
            Plot::SickDisk => self.sicken_disk(shard),
            Plot::SpoiledAof => self.spoil_aof(shard),
            Plot::OldFiles => self.put_old_files_back(shard),
            Plot::Expiry => self.let_key_expire(shard),
            Plot::ReplicaLeaves => self.let_replica_leave(shard, other),
            Plot::DroppedReplicaStands => self.let_dropped_replica_stand(shard, None),
            Plot::VoterReplaced => self.let_dropped_replica_stand(shard, Some(other)),
            Plot::Rejoin => self.rejoin(shard),
            Plot::ManualFailover => self.fail_over_by_hand(shard),
            Plot::Move => self.move_with_faults(shard, other),
            Plot::UnheardTarget => self.lose_unheard_target(shard, other),
            Plot::UnansweredSource => self.leave_source_unanswered(shard, other),
            Plot::LostTarget => self.lose_an_end(shard, other, Side::Target),
            Plot::LostSource => self.lose_an_end(shard, other, Side::Source),
            Plot::FalseClaim => self.let_stranger_claim(shard),
            Plot::DeadReplica => self.lose_replica(shard),
            Plot::LostWorkers => self.lose_workers(shard),
        }
    }

    /// Returns each primary that has a replica.
    fn pairs(&self) -> Vec<Pair> {
        let pair = |leader| {
            let replicas = self.replicas_of(leader);
            (!replicas.is_empty()).then(|| Pair { leader, replica: self.any_of(&replicas) })
        };
        (0..self.hosts.len()).filter_map(pair).collect()
    }

    fn tags_of(&self, host: usize) -> Vec<usize> {
        let tags = &self.sync.clients.account.tags;
        (0..tags.len()).filter(|&tag| self.owns(host, tags[tag].1)).collect()
    }

    pub(super) fn owns(&self, host: usize, slot: u16) -> bool {
        let slot = Slot::new(slot).expect("it is the slot of a key");
        self.hosts[host].routing().is_some_and(|routing| !routing.is_replica && routing.mine.contains(slot))
    }

    /// Returns whether a leader counts a replica as a member.
    fn is_in_set(&self, Pair { leader, replica }: Pair) -> bool {
        self.members_of(leader).contains(&replica)
    }

    /// Lets the clients hurry, and returns while they still do.
    fn rush(&mut self) -> Result<(), String> {
        self.sync.clients.hurry(&self.world, 2 * RUSH_US);
        self.pass(RUSH_US)
    }

    /// Sends a host writes, or reads, of the shard's keys, and lets them arrive.
    pub(super) fn aim(&mut self, host: usize, writes: bool) -> Result<(), String> {
        self.sync.clients.aim(&self.world, &self.hosts, host, writes);
        self.pass(RUSH_US)
    }

    /// Runs the cluster for so many microseconds, or until something is true.
    pub(super) fn pass_until(
        &mut self,
        us: u64,
        mut is_over: impl FnMut(&Fleet) -> bool,
    ) -> Result<(), String> {
        let end_us = self.world.now_us() + us;
        while self.world.now_us() < end_us && !is_over(self) {
            self.step(end_us)?;
        }
        self.pass(0)
    }

    pub(super) fn await_takeover(&mut self, replica: usize) -> Result<(), String> {
        self.pass_until(CHANGE_US, |fleet| fleet.serves(replica))?;
        self.aim(replica, true)
    }

    /// Makes so many random faults. Most of them hit these hosts.
    pub(super) fn troubles(&mut self, count: u64, hosts: &[usize]) -> Result<(), String> {
        for _ in 0..count {
            let [host, other] =
                [(); 2].map(|()| if self.one_in(4) { self.any_host() } else { self.any_of(hosts) });
            self.trouble(host, other);
            self.pass(self.any_of(&[self.any_time(SECOND_US), self.random(2 * SECOND_US)]))?;
        }
        Ok(())
    }

    fn storm(&mut self, shard: Pair) -> Result<(), String> {
        self.troubles(3 + self.random(8), &[shard.leader, shard.replica])
    }

    fn depose(&mut self, plot: Plot, shard: Pair, other: Pair) -> Result<(), String> {
        let Pair { leader, replica } = shard;
        let (pauses, is_quiet) = (plot == Plot::LeaderPaused, plot == Plot::QuietLeaderCutOff);
        if is_quiet || pauses && !self.one_in(4) {
            self.sync.clients.account.shunned = Some(leader);
            self.pass(2 * RUSH_US)?;
        }
        if self.sync.has_wild_clocks {
            self.disturb_clocks(self.any_of(&[leader, replica]));
        }
        if pauses {
            self.pause(leader);
        }
        if !pauses || self.one_in(2) {
            let inside = [leader, self.any_of(&[leader, leader, other.leader, other.replica])];
            self.isolate(&inside, self.any_directions());
        }
        self.aim(leader, self.sync.clients.account.shunned.is_none())?;
        self.aim(leader, false)?;
        if self.one_in(4) {
            self.restart(replica, Crash::Killed);
            self.pass(self.any_time(SECOND_US))?;
        }
        if is_quiet || self.one_in(2) {
            self.force_failover(replica);
        }
        self.await_takeover(replica)?;
        self.aim(leader, false)?;
        self.resume(leader);
        if self.one_in(3) {
            // Its claim is false, and has the highest epoch.
            self.order(other.leader, &["CLUSTER", "BUMPEPOCH"]);
            self.mend_network();
            self.pass(self.any_time(SECOND_US))?;
            self.order(leader, &["CLUSTER", "BUMPEPOCH"]);
        }
        self.pass(self.random(SECOND_US))?;
        self.troubles(self.random(3) / 2, &[leader, replica])
    }

    fn restart_shard(&mut self, Pair { leader, replica }: Pair) -> Result<(), String> {
        if self.one_in(2) {
            self.slow_down(leader, replica, self.random(SECOND_US / 10));
            self.rush()?;
        }
        if self.one_in(4) {
            self.shut_down(leader);
            self.pass(self.any_time(SECOND_US))?;
        }
        for host in self.any_of(&[
            &[leader][..],
            &[leader],
            &[leader, replica],
            &[replica, leader],
            &[leader, leader],
        ]) {
            self.restart(*host, self.any_crash());
            self.pass(self.any_time(2 * SECOND_US))?;
        }
        self.pass(SECOND_US)
    }

    fn fail_disks(&mut self, Pair { leader, replica }: Pair) -> Result<(), String> {
        for _ in 0..2 + self.random(4) {
            // The disk of a voter has its promises.
            let host = self.any_of(&[leader, leader, replica, replica, self.any_host()]);
            self.shake_disk(host);
            self.rush()?;
            self.pass(self.any_time(2 * SECOND_US))?;
            if self.one_in(2) {
                self.restart(self.any_of(&[host, leader]), self.any_crash());
            }
        }
        self.pass(self.random(2 * SECOND_US))
    }

    fn let_key_expire(&mut self, Pair { leader, replica }: Pair) -> Result<(), String> {
        let account = &self.sync.clients.account;
        let key = format!("{}:brief", account.key(account.focus[0]));
        self.world.set_skew(self.hosts[replica].id, -20_000);
        self.ask(leader, &["SET", &key, "1", "PX", "100"])?;
        self.pass(self.random(SECOND_US / 8))?;
        self.isolate(&[leader], BOTH_WAYS);
        self.pass(SECOND_US / 8)?;
        let mut early = Connection::open(&self.world, None, self.hosts[leader].address());
        early.iter_mut().for_each(|early| early.send(&["EXISTS", &key]));
        self.force_failover(replica);
        self.await_takeover(replica)?;
        let was_gone = early.and_then(|mut early| early.answer()) == Some(Answer::Integer(0));
        match was_gone && self.ask(replica, &["EXISTS", &key]) == Ok(Answer::Integer(1)) {
            true => Err(format!(
                "a read is taken back: host {leader} has seen {key} expired, and host {replica} has it"
            )),
            false => Ok(()),
        }
    }

    fn let_replica_leave(&mut self, shard: Pair, other: Pair) -> Result<(), String> {
        let name = self.hosts[other.leader].name.clone();
        self.order(shard.replica, &["CLUSTER", "REPLICATE", &name]);
        self.pass(self.any_time(SECOND_US))?;
        self.troubles(1 + self.random(3), &[shard.leader, shard.replica, other.leader])?;
        self.end_sync_faults();
        self.pass(SECOND_US / 5)?;
        // After a restart, a replica with keys follows an empty primary without the mode only if it is told again.
        if self.replicas_of(other.leader).contains(&shard.replica) {
            self.order(shard.replica, &["CLUSTER", "REPLICATE", &name]);
        }
        Ok(())
    }

    /// With a `voter`, only that one stores the drop beside the leader, and is then replaced by its replica.
    fn let_dropped_replica_stand(&mut self, shard: Pair, voter: Option<Pair>) -> Result<(), String> {
        let Pair { leader, replica } = shard;
        let voters: Vec<usize> =
            (0..self.hosts.len()).filter(|&host| host != leader && self.serves(host)).collect();
        if let Some(voter) = voter {
            for deaf in voters.iter().copied().filter(|&host| host != voter.leader).chain([voter.replica]) {
                self.cut(leader, deaf, true);
            }
        }
        self.isolate(&[replica], BOTH_WAYS);
        self.pass_until(CHANGE_US / 2, |fleet| !fleet.is_in_set(shard))?;
        self.aim(leader, true)?;
        if let Some(voter) = voter {
            self.order(voter.replica, &["CLUSTER", "FAILOVER"]);
            self.pass_until(CHANGE_US / 2, |fleet| fleet.serves(voter.replica))?;
            self.pass(self.any_time(SECOND_US))?;
        }
        self.strike(leader, Crash::Killed);
        // Without an AOF, a second shard would be down.
        if voter.is_none() && self.settings.appendfsync.is_some() && !self.one_in(3) {
            voters.into_iter().for_each(|host| self.restart(host, Crash::Killed));
        }
        // What the leader has sent would arrive when the cuts end.
        self.log(format!("host {replica} is no longer cut off, but from host {leader}"));
        for (from, to) in self.cuts.clone().into_iter().filter(|(from, _)| *from != leader) {
            self.cut(from, to, false);
        }
        self.pass(SECOND_US + self.random(SECOND_US))?;
        self.force_failover(replica);
        self.await_takeover(replica)
    }

    fn rejoin(&mut self, shard: Pair) -> Result<(), String> {
        let Pair { leader, replica } = shard;
        self.strike(replica, self.any_crash());
        self.pass_until(CHANGE_US / 2, |fleet| !fleet.is_in_set(shard))?;
        self.slow_down(leader, replica, self.any_of(&[1_000, 100_000, 200_000, 400_000]));
        self.start(replica);
        let longest_us = if self.one_in(3) { self.any_time(2 * SECOND_US) } else { CHANGE_US };
        self.sync.clients.hurry(&self.world, SECOND_US / 5);
        self.pass_until(longest_us, |fleet| fleet.is_in_set(shard))?;
        if self.one_in(2) {
            self.strike(leader, Crash::PowerLoss);
            return self.await_takeover(replica);
        }
        self.troubles(1 + self.random(3), &[leader, replica])
    }

    fn fail_over_by_hand(&mut self, Pair { leader, replica }: Pair) -> Result<(), String> {
        if self.one_in(2) {
            self.slow_down(self.any_of(&[leader, replica]), self.any_host(), self.any_time(SECOND_US));
        }
        self.order(replica, &["CLUSTER", "FAILOVER"]);
        self.pass(self.any_time(SECOND_US / 5))?;
        if self.one_in(3) {
            self.isolate(&[leader], self.any_directions());
        } else {
            self.trouble(self.any_of(&[leader, replica]), self.any_of(&[leader, replica]));
        }
        self.await_takeover(replica)?;
        self.aim(leader, false)?;
        self.troubles(self.random(2), &[leader, replica])
    }

    /// Rule 4.
    fn lose_replica(&mut self, Pair { leader, replica }: Pair) -> Result<(), String> {
        match self.random(3) {
            0 => self.strike(replica, self.any_crash()),
            1 => self.isolate(&[replica], self.any_directions()),
            _ => self.pause(replica),
        }
        let (timeout_us, mut times) = (NODE_TIMEOUT_MS * 1_000, vec![self.world.now_us()]);
        while self.world.now_us() < times[0] + 2 * timeout_us {
            self.aim(leader, true)?;
            self.pass(RUSH_US)?;
        }
        if self.settings.sync_commit.is_some_and(|mode| mode.min_replicas > 0) {
            return Ok(());
        }
        let (since_us, events) = (times[0], self.sync.clients.account.events.values().flatten());
        let acknowledged =
            events.filter(|event| matches!(event.told, Told::Appended(..)) && event.node == leader);
        times.extend(acknowledged.map(|event| event.answered).filter(|&at_us| at_us > since_us));
        times.push(self.world.now_us());
        times.sort_unstable();
        let stall_us = times.windows(2).map(|two| two[1] - two[0]).fold(0, u64::max);
        self.summary.longest_stall_us = self.summary.longest_stall_us.max(stall_us);
        match stall_us < timeout_us {
            true => Ok(()),
            false => Err(format!("a dead replica stops the writes of host {leader} for {stall_us} us")),
        }
    }
}
