//! The rules for the time without service.
//!
//! 1. If a majority of the voters is sound, and each shard has a sound node with a current copy, each shard acknowledges a write
//!    within two node timeouts and [`ELECTION_US`] of the last disturbance. The number of failed primaries does not matter.
//! 2. In a calm cluster, CLUSTER FAILOVER or the crash of one process without an AOF stops writes for [`BRIEF_US`] at most. No disk
//!    must have been sick lately, because a node distrusts such a disk for a while.
//! 3. While all disks of a shard are sick and nothing else happens, no node gets back the role that it has given away.
//!
//! Rule 1 needs all shards, because by default a cluster does not serve without one of them. It does not apply while single
//! links are bad, while a node shuts down, or while fsyncs take seconds. With sync commit, only members have a current copy,
//! and `min-sync-replicas` may ask for a second sound node.

use super::losses::FAST_LOSS_US;
use super::seconds;
use super::site::{Node, Role, Site, Trouble};
use super::writers::{Write, Writers};
use crate::fleet::SECOND_US;

/// Rule 1: the time for the elections, microseconds. The node timeouts are for noticing the failure.
const ELECTION_US: u64 = 5 * SECOND_US;
/// Rule 2, microseconds. It includes the pauses of the writers.
const BRIEF_US: u64 = SECOND_US;
/// For how long a manual failover that is disturbed may hold writes, as in Redis; microseconds.
const MANUAL_PAUSE_US: u64 = 10 * SECOND_US;
/// For how long all has to be well until the cluster is calm, microseconds.
const CALM_US: u64 = 1_500_000;

#[derive(Clone, Default)]
struct Shard {
    /// When a leader has last acknowledged a write.
    served_us: u64,
    /// The write that a current copy has: the last one that the leader had the time to send.
    needed: Option<Write>,
    /// The hosts that have led the shard, each with the time at which it began.
    leaders: Vec<(usize, u64)>,
}

pub(super) struct Outages {
    shards: Vec<Shard>,
    /// The time up to which rule 1 does not apply.
    excused_us: u64,
    /// When the cluster was last seen with a trouble, a shard that does not serve, or a replica that is not current.
    unwell_us: u64,
    /// The time of the last disturbance to which rule 2 applies.
    brief_us: u64,
    /// When a disk was last seen sick.
    sick_us: u64,
    longest_us: u64,
}

/// Returns the longest time without service that rule 1 allows, microseconds.
pub(super) fn bound_us(site: &Site) -> u64 {
    2 * site.layout.node_timeout_us + ELECTION_US
}

impl Outages {
    pub fn new(site: &Site) -> Outages {
        let shards = vec![Shard::default(); site.layout.shards];
        Outages { shards, excused_us: 0, unwell_us: 0, brief_us: 0, sick_us: 0, longest_us: 0 }
    }

    /// Returns the longest time without service to which a rule has applied, microseconds.
    pub fn longest_us(&self) -> u64 {
        self.longest_us
    }

    pub fn is_calm(&self, site: &Site) -> bool {
        site.now_us() >= self.unwell_us.max(site.disturbed_us) + CALM_US
    }

    /// Returns whether waiting can show no more: all shards have served since the last disturbance, or the rules do not demand it.
    pub fn is_decided(&self, site: &Site) -> bool {
        let serves = |(shard, &leader): (&Shard, &usize)| {
            shard.served_us > site.disturbed_us + BRIEF_US && site.reaches_voters(leader)
        };
        self.shards.iter().zip(&site.leaders).all(serves)
            || self.excused_us > site.disturbed_us + bound_us(site)
    }

    /// Applies rule 2 to the disturbance that is about to be made, if the cluster is calm.
    pub fn expect_brief(&mut self, site: &Site) {
        let applies = self.is_calm(site) && site.now_us() > self.sick_us + bound_us(site);
        self.brief_us = if applies { site.now_us() } else { 0 };
    }

    /// Notes that a manual failover may begin.
    pub fn note_manual_failover(&mut self, site: &Site) {
        self.excused_us = site.now_us() + MANUAL_PAUSE_US - ELECTION_US;
    }

    /// Notes that a host begins to lead. Fails if that breaks rule 3.
    pub fn note_leader(&mut self, site: &Site, host: usize) -> Result<(), String> {
        let shard = site.nodes[host].shard;
        let leaders = &mut self.shards[shard].leaders;
        let has_given_way = leaders.windows(2).any(|pair| pair[0].0 == host && pair[1].1 > site.disturbed_us);
        leaders.push((host, site.now_us()));
        // A node that has handed over in order to stop, and then could not, has not fled from its disk.
        let was_stopped = site.nodes[host].has(|it| it == Trouble::Stopping);
        match has_given_way
            && !was_stopped
            && site.members(shard).all(|member| site.nodes[member].has_sick_disk())
        {
            true => {
                Err(format!("roles bounce: host {host} leads again, and all disks of shard {shard} are sick"))
            }
            false => Ok(()),
        }
    }

    /// Fails if a shard breaks rule 1 or 2.
    pub fn watch(&mut self, site: &Site, writers: &Writers) -> Result<(), String> {
        let now_us = site.now_us();
        for (number, shard) in self.shards.iter_mut().enumerate() {
            shard.note_writes(site, site.leaders[number], writers.acknowledged(number));
        }
        let served = self.shards.iter().map(|shard| shard.served_us).zip(0..);
        let (served_us, shard): (u64, usize) = served.min().expect("there is a shard");
        let has_its_data = |host| site.layout.witness == Some(host) || self.is_current(site, host);
        let is_well = |host: usize| !site.nodes[host].has(|_| true) && has_its_data(host);
        if now_us > served_us + BRIEF_US / 2 || !(0..site.nodes.len()).all(is_well) {
            self.unwell_us = now_us;
        }
        if site.nodes.iter().any(Node::has_sick_disk) {
            self.sick_us = now_us;
        }
        if !self.can_serve(site) {
            self.excused_us = self.excused_us.max(now_us);
        }
        let (since_us, bound_us, what) = match self.brief_us == site.disturbed_us {
            true => (self.brief_us, BRIEF_US, "a failover in a calm cluster is slow"),
            false => (self.excused_us.max(site.disturbed_us), bound_us(site), "a shard stays down"),
        };
        let down_us = now_us.saturating_sub(since_us.max(served_us));
        self.longest_us = self.longest_us.max(down_us);
        if down_us <= bound_us {
            return Ok(());
        }
        let has_sick_disk = site.nodes[site.leaders[shard]].has_sick_disk();
        let hint = if has_sick_disk { ", and the disk of its primary is sick" } else { "" };
        Err(format!(
            "{what}: shard {shard} has taken no write for {} s at {}{hint}",
            seconds(down_us),
            seconds(now_us)
        ))
    }

    /// Returns whether rule 1 applies.
    fn can_serve(&self, site: &Site) -> bool {
        let is_unclear = |trouble| {
            matches!(
                trouble,
                Trouble::CutFrom(_)
                    | Trouble::SlowTo(..)
                    | Trouble::Reconnecting(_)
                    | Trouble::Stopping
                    | Trouble::SlowFsyncs(_)
            )
        };
        let is_sound = |host: usize| site.nodes[host].is_sound();
        let has_candidate = |shard| {
            let sound = || site.members(shard).filter(|&host| is_sound(host));
            sound().any(|host| self.is_current(site, host)) && sound().count() >= site.layout.fewest_copies()
        };
        !site.nodes.iter().any(|node| node.has(is_unclear))
            && site.most_of_all_voters(is_sound)
            && (0..self.shards.len()).all(has_candidate)
    }

    /// Returns whether a node has the writes of its shard. A replica must have got them from the leader, since its own start.
    pub fn is_current(&self, site: &Site, host: usize) -> bool {
        let node = &site.nodes[host];
        let Some(needed) = &self.shards[node.shard].needed else { return false };
        let leader = site.leaders[node.shard];
        let follows = node.role == Role::Replica(Some(leader))
            && needed.host == leader
            && needed.sent_us > node.joined_us;
        let is_in_place = host == leader && node.role == Role::Primary || follows;
        is_in_place && site.may_lead(host) && needed.is_in(&site.copy_of(host))
    }

    /// Returns whether all shards have acknowledged a write after this time.
    pub fn have_served_since(&self, since_us: u64) -> bool {
        self.shards.iter().all(|shard| shard.served_us > since_us)
    }

    /// Returns whether one shard has done that.
    pub fn has_served_since(&self, shard: usize, since_us: u64) -> bool {
        self.shards[shard].served_us > since_us
    }

    /// Returns whether a host has led its shard at any time.
    pub fn has_led(&self, site: &Site, host: usize) -> bool {
        self.shards[site.nodes[host].shard].leaders.iter().any(|&(leader, _)| leader == host)
    }
}

impl Shard {
    fn note_writes(&mut self, site: &Site, leader: usize, writes: &[Write]) {
        let mut own = writes.iter().rev().filter(|write| write.host == leader).peekable();
        self.served_us = self.served_us.max(own.peek().map_or(0, |write| write.acknowledged_us));
        let sent = own.find(|write| write.acknowledged_us + FAST_LOSS_US <= site.now_us());
        let is_newer = |write: &&Write| self.needed.as_ref().is_none_or(|old| old.sent_us < write.sent_us);
        if let Some(write) = sent.filter(is_newer).filter(|_| site.reaches_voters(leader)) {
            self.needed = Some(write.clone());
        }
    }
}
