//! A leader whose disk hangs or is full for long. Its replica has to take over while that lasts.

use super::Pair;
use crate::fleet::{Fleet, SECOND_US};

/// How long the disk is sick, microseconds. That is enough for a second attempt to hand over.
const SICK_US: u64 = 12 * SECOND_US;
/// Writes more than the last block of an AOF holds, and leaves no data behind.
const FILL_LAST_BLOCK: &str = "redis.call('SET', KEYS[1], string.rep('x', 5000)) redis.call('DEL', KEYS[1])";

impl Fleet {
    pub(super) fn sicken_disk(&mut self, Pair { leader, .. }: Pair) -> Result<(), String> {
        let (replicas, are_all_sick) = (self.replicas_of(leader), self.one_in(4));
        // Without an AOF, a full disk need not hinder a node.
        let hangs = self.one_in(2) || self.settings.appendfsync.is_none();
        let sick: Vec<usize> = replicas.iter().copied().filter(|_| are_all_sick).chain([leader]).collect();
        self.log(format!("the disks of hosts {sick:?} are sick; they hang: {hangs}"));
        let end_us = self.world.now_us() + if are_all_sick { SICK_US / 2 } else { SICK_US };
        for &host in &sick {
            self.sync.shaken.insert(host);
            match hangs {
                true => self.world.stall_disk(self.hosts[host].id, end_us - self.world.now_us()),
                false => self.world.set_disk_full(self.hosts[host].id, true),
            }
            // Otherwise the node may not need its disk.
            if !hangs || self.settings.appendfsync.is_none() || self.one_in(2) {
                self.order(host, &["CLUSTER", "SAVECONFIG"]);
            }
        }
        if !hangs {
            let account = &self.sync.clients.account;
            let key = format!("{}:large", account.key(account.focus[0]));
            self.order(leader, &["EVAL", FILL_LAST_BLOCK, "1", &key]);
        }
        self.aim(leader, true)?;
        let successor = |fleet: &Fleet| replicas.iter().copied().find(|&replica| fleet.serves(replica));
        self.pass_until(end_us - self.world.now_us(), |fleet| successor(fleet).is_some())?;
        // With two shards, the election needs the vote of the sick leader.
        let has_votes =
            (0..self.hosts.len()).filter(|&host| host != leader && self.serves(host)).count() >= 2;
        match successor(self) {
            Some(host) if are_all_sick => return Err(format!("host {host} takes over with a sick disk")),
            Some(host) => self.aim(host, true)?,
            None if !are_all_sick && has_votes => {
                return Err(format!("host {leader} keeps its slots with a sick disk"));
            }
            None => {}
        }
        self.aim(leader, false)?;
        self.pass(self.any_time(2 * SECOND_US))?;
        if self.one_in(2) {
            // Its nodes.conf still has the slots.
            self.strike(leader, self.any_crash());
        }
        sick.iter().for_each(|&host| self.world.set_disk_full(self.hosts[host].id, false));
        self.pass(self.world.disk_stall_us(self.hosts[leader].id))
    }
}
