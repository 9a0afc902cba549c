//! Runs a cluster with one or two shards, in which replicas and witnesses vote. Half of the seeds have sync commit.
//!
//! 1. All nodes are voters while there are fewer than three shards, also after one has lost its disk. With three, there is no list.
//! 2. A primary that dies or is cut off is replaced without an operator. The one that is cut off stops serving.
//! 3. The checks of larger clusters hold: one winner in an epoch, and with sync commit one leader in a term and linearizable histories.
//! 4. With one shard, most seeds have a plain port. Its clients outlast planned hand-overs (`guests.rs`, `relays.rs`).
//! 5. A primary behind a firewall that refuses all links acknowledges no write. Links that only break cause no failover.
//! 6. Nor does a firewall that resets all links for less than the node timeout, of which the primary learns nothing.
//! 7. A burst of messages reaches a subscriber of another node whole, and causes no failover.

use super::clients::Clients;
use super::plots::BOTH_WAYS;
use crate::Failure;
use crate::fleet::connection::Connection;
use crate::fleet::host::{BALLAST, Host};
use crate::fleet::settings::{NODE_TIMEOUT_MS, SyncCommit};
use crate::fleet::{Fleet, RECOVERY_US, SECOND_US, Summary};
use crate::model::Answer;
use runtime::simulated::Crash;
use slot::{SLOT_COUNT, SLOTS};

/// The shards, the replicas of each, and whether there is a witness.
const LAYOUTS: [(usize, usize, bool); 5] =
    [(1, 2, false), (1, 1, true), (2, 1, false), (2, 1, true), (1, 4, false)];
const PLOTS: usize = 3;
/// How long a failover may take, microseconds.
const FAILOVER_US: u64 = 18 * SECOND_US;

/// Runs a seed, and returns its numbers.
pub fn run_small(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::live_small)
}

impl Fleet {
    fn live_small(&mut self) -> Result<(), String> {
        let (shards, replicas, has_witness) = LAYOUTS[self.seed as usize % LAYOUTS.len()];
        self.hosts.truncate(shards * (1 + replicas) + usize::from(has_witness));
        (self.settings.shards, self.settings.replicas) = (shards, replicas);
        self.settings.witness = has_witness.then_some(self.hosts[0].id);
        self.settings.sync_commit = self.one_in(2).then_some(SyncCommit { has_lease: true, min_replicas: 0 });
        self.settings.has_plain_port = shards == 1 && !self.one_in(4);
        self.settings.databases += usize::from(self.settings.has_plain_port);
        self.log(format!("{:?}", self.settings));
        self.start_all();
        self.wait_for_shards()?;
        match self.has_sync_commit() {
            true => self.sync.clients = Clients::new(&self.world),
            false => self.start_writers(80_000),
        }
        self.recover()?;
        for _ in 0..PLOTS {
            if self.has_sync_commit() {
                self.sync.clients.begin_era(&self.world);
            }
            if self.settings.has_plain_port {
                self.hand_over()?;
                self.guests.begin(false);
            }
            self.pass(SECOND_US / 2)?;
            self.summary.faults += 1;
            let may_grow =
                self.settings.shards == shards && self.hosts.len() < 5 && !self.settings.has_plain_port;
            match self.random(19) {
                0..=4 => self.replace_a_primary()?,
                5..=7 => self.lose_a_disk()?,
                8 if may_grow => self.grow_and_shrink()?,
                9..=10 => self.raise_a_firewall()?,
                11 => self.break_links()?,
                12 => self.reset_links()?,
                13 => self.publish_a_burst()?,
                _ => self.any_faults(3 + self.random(8))?,
            }
            self.recover()?;
        }
        self.guests.stop();
        // Their last commands are still on the way.
        self.pass(SECOND_US)?;
        if self.settings.has_plain_port {
            if self.has_sync_commit() {
                self.sync.clients.begin_era(&self.world);
            }
            self.await_stops()?;
            match self.one_in(2) {
                true => self.lose_a_relay(self.any_primary()?)?,
                false => self.hand_over_subscribers(self.any_primary()?)?,
            }
            self.recover()?;
        }
        self.summary.failovers = self.votes.won();
        if self.has_sync_commit() { self.replicas_are_equal() } else { self.final_checks() }
    }

    fn has_sync_commit(&self) -> bool {
        self.settings.sync_commit.is_some()
    }

    fn any_faults(&mut self, count: u64) -> Result<(), String> {
        if self.has_sync_commit() {
            return self.troubles(count, &[self.any_host(), self.any_host()]);
        }
        (0..count).try_for_each(|_| {
            self.make_or_end_a_fault();
            self.pass(self.random(3 * SECOND_US))
        })
    }

    /// Ends all faults, and waits for rule 1.
    fn recover(&mut self) -> Result<(), String> {
        self.end_sync_faults();
        self.wait_until_whole()?;
        self.wait_for_shards()?;
        let end_us = self.world.now_us() + RECOVERY_US;
        while let Err(why) = self.check_voters() {
            if self.world.now_us() > end_us {
                return Err(why);
            }
            self.pass(SECOND_US / 2)?;
            self.start_all();
        }
        if self.has_sync_commit() { self.audit() } else { Ok(()) }
    }

    /// Lets nodes end and return whose SHUTDOWN has outlasted the faults. Such a node closes its clients, and gives up its role.
    fn await_stops(&mut self) -> Result<(), String> {
        let is_stopping = |fleet: &Fleet| fleet.hosts.iter().any(|host| host.is_told_to_stop);
        if !is_stopping(self) {
            return Ok(());
        }
        self.pass_until(FAILOVER_US, |fleet| !is_stopping(fleet))?;
        self.recover_within_a_plot()
    }

    /// Recovers, and lets the clients go on after the audit.
    fn recover_within_a_plot(&mut self) -> Result<(), String> {
        self.recover()?;
        if self.has_sync_commit() {
            self.sync.clients.begin_era(&self.world);
        }
        Ok(())
    }

    fn check_voters(&mut self) -> Result<(), String> {
        let (listed, of_sync) = match self.settings.shards {
            ..3 => (self.hosts.len().min(9), self.hosts.len().min(9)),
            shards => (0, shards),
        };
        for host in 0..self.hosts.len() {
            let info = self.text(host, &["CLUSTER", "INFO"])?;
            let sync = self.hosts[host].routing().map(|routing| routing.sync.clone()).unwrap_or_default();
            let is_right =
                info.matches(",state=").count() == listed && info.matches(",state=up").count() == listed;
            if !is_right || sync.leads && sync.voters.len() != of_sync {
                return Err(format!("host {host} has the wrong voters: {info} {sync:?}"));
            }
        }
        Ok(())
    }

    pub(super) fn any_primary(&self) -> Result<usize, String> {
        let has_replica = |host: &usize| self.serves(*host) && !self.replicas_of(*host).is_empty();
        let primaries: Vec<usize> = (0..self.hosts.len()).filter(has_replica).collect();
        if primaries.is_empty() {
            return Err("no primary serves with a replica".to_owned());
        }
        Ok(self.any_of(&primaries))
    }

    /// Rule 4.
    fn hand_over(&mut self) -> Result<(), String> {
        self.await_stops()?;
        self.guests.begin(true);
        if self.one_in(2) {
            self.slow_down(self.any_host(), self.any_host(), self.random(SECOND_US / 20));
        }
        self.pass(SECOND_US / 20 + self.random(SECOND_US / 10))?;
        let successor = self.any_of(&self.replicas_of(self.any_primary()?));
        self.order(successor, &["CLUSTER", "FAILOVER"]);
        self.pass_until(FAILOVER_US, |fleet| fleet.serves(successor))?;
        self.summary.hand_overs += u64::from(self.serves(successor));
        self.pass(SECOND_US / 10)?;
        self.guests.close();
        self.pass_until(FAILOVER_US, |fleet| fleet.guests.lacks().is_none())?;
        self.guests.lacks().map_or(Ok(()), Err)?;
        self.guests.stop();
        self.recover_within_a_plot()
    }

    /// Has a firewall refuse the connections of all others to a host, or accept them again. It may refuse those of the host, too.
    fn set_firewall(&mut self, host: usize, refuses: bool, is_both_ways: bool) {
        self.log(format!(
            "a firewall refuses connections to host {host}: {refuses}, and from it: {is_both_ways}"
        ));
        for other in (0..self.hosts.len()).filter(|&other| other != host) {
            let (inside, outside) = (self.hosts[host].id, self.hosts[other].id);
            self.world.set_refusing(outside, inside, refuses);
            self.world.set_refusing(inside, outside, refuses && is_both_ways);
        }
        self.hosts[host].troubled_us = self.world.now_us();
    }

    /// Rule 5.
    fn raise_a_firewall(&mut self) -> Result<(), String> {
        let (primary, is_both_ways) = (self.any_primary()?, !self.one_in(3));
        let slot = self.hosts[primary].routing().and_then(|map| map.mine.iter().next());
        let mut keys = (0..).map(|number| format!("{BALLAST}{number}:firewall"));
        let key = keys.find(|key| Some(slot::slot_of(key.as_bytes())) == slot).expect("it has slots");
        self.set_firewall(primary, true, is_both_ways);
        self.pass(SECOND_US / 20)?;
        let mut client =
            Connection::open(&self.world, None, self.hosts[primary].address()).expect("it is up");
        client.send(&["SET", &key, "1"]);
        self.pass(self.any_time(3 * SECOND_US))?;
        if is_both_ways && !self.has_sync_commit() && matches!(client.answer(), Some(Answer::Status(_))) {
            return Err(format!("host {primary} acknowledges a write behind a firewall"));
        }
        self.set_firewall(primary, false, false);
        Ok(())
    }

    /// Rule 5.
    fn break_links(&mut self) -> Result<(), String> {
        self.await_stops()?;
        let primary = self.any_primary()?;
        self.set_firewall(primary, true, true);
        self.set_firewall(primary, false, false);
        self.pass(2 * SECOND_US)?;
        match self.serves(primary) {
            true => Ok(()),
            false => Err(format!("host {primary} is replaced, and its links have only broken")),
        }
    }

    /// Rule 6.
    fn reset_links(&mut self) -> Result<(), String> {
        self.await_stops()?;
        let primary = self.any_primary()?;
        for (resets, time_us) in [(true, self.any_time(NODE_TIMEOUT_MS * 1_000 / 2)), (false, 2 * SECOND_US)]
        {
            self.log(format!("a firewall resets all that is sent to host {primary}: {resets}"));
            for other in (0..self.hosts.len()).filter(|&other| other != primary) {
                self.world.set_resetting(self.hosts[other].id, self.hosts[primary].id, resets);
            }
            self.hosts[primary].troubled_us = self.world.now_us();
            self.pass(time_us)?;
        }
        match self.serves(primary) {
            true => Ok(()),
            false => Err(format!("host {primary} is replaced, and its links were only reset")),
        }
    }

    /// Rule 7.
    fn publish_a_burst(&mut self) -> Result<(), String> {
        const MESSAGES: usize = 12_000;
        self.await_stops()?;
        let primary = self.any_primary()?;
        let replica = self.any_of(&self.replicas_of(primary));
        self.log(format!("a client of host {primary} publishes a burst"));
        // The links of the nodes that have returned last are up by then.
        self.pass(SECOND_US)?;
        let open =
            |host: usize| Connection::open(&self.world, None, self.hosts[host].address()).expect("it is up");
        let (mut publisher, mut subscriber) = (open(primary), open(replica));
        subscriber.send(&["SUBSCRIBE", "b"]);
        self.pass_until(SECOND_US, |_| subscriber.answer().is_some())?;
        // A connection takes only so many bytes at once, so each command publishes many messages.
        let script = "for n = ARGV[1], ARGV[1] + 999 do redis.call('PUBLISH', 'b', n) end";
        for first in (0..MESSAGES).step_by(1_000) {
            publisher.send(&["EVAL", script, "0", &first.to_string()]);
        }
        publisher.send(&["PUBLISH", "b", &MESSAGES.to_string()]);
        let mut heard = 0;
        self.pass_until(FAILOVER_US, |_| {
            while let Some(Answer::Array(message)) = subscriber.answer() {
                heard += usize::from(message.last() == Some(&Answer::Bulk(Some(heard.to_string()))));
            }
            heard > MESSAGES
        })?;
        match heard > MESSAGES && self.serves(primary) {
            true => Ok(()),
            false => Err(format!("host {replica} has heard {heard} messages of a burst")),
        }
    }

    /// Rule 2.
    fn replace_a_primary(&mut self) -> Result<(), String> {
        let primary = self.any_primary()?;
        let replicas = self.replicas_of(primary);
        match self.one_in(2) {
            true => self.strike(primary, self.any_crash()),
            false => self.isolate(&[primary], BOTH_WAYS),
        }
        let is_replaced = |fleet: &Fleet| replicas.iter().any(|&replica| fleet.serves(replica));
        self.pass_until(FAILOVER_US, is_replaced)?;
        if !is_replaced(self) {
            return Err(format!("no replica takes over from host {primary}"));
        }
        self.pass_until(FAILOVER_US, |fleet| !fleet.serves(primary))?;
        match self.serves(primary) {
            true => Err(format!("host {primary} serves without a majority")),
            false => Ok(()),
        }
    }

    /// Starts any node again with an empty disk, at once or when it counts as failed.
    fn lose_a_disk(&mut self) -> Result<(), String> {
        let (secured, lost) = (self.secured_values(), self.any_host());
        self.strike(lost, Crash::PowerLoss);
        self.log(format!("host {lost} gets an empty disk"));
        self.world.replace_disk(self.hosts[lost].id);
        self.hosts[lost].promises.forget_all(self.world.now_us());
        self.pass(self.any_of(&[0, 3 * SECOND_US]))?;
        self.start(lost);
        self.wait_for_shards()?;
        self.check_still_held(&secured)
    }

    /// Adds the nodes for three shards, and drains one of them again. A crash meets each of the two changes of the voters.
    fn grow_and_shrink(&mut self) -> Result<(), String> {
        self.moved_slots.extend(0..SLOTS);
        let more = (3 - self.settings.shards) * (1 + self.settings.replicas);
        self.hosts.extend((0..more).map(|_| Host::new(self.world.add_host())));
        self.settings.shards = 3;
        self.start_all();
        self.await_growth(|sizes| sizes.len() == 3)?;
        self.crash_soon()?;
        if self.has_sync_commit() {
            // The new shard may have had one copy, and that without an AOF.
            self.wait_until_whole()?;
        }
        self.await_growth(|sizes| {
            sizes.len() == 3 && sizes.iter().all(|size| size.abs_diff(SLOT_COUNT / 3) <= 2)
        })?;
        self.recover()?;

        self.settings.shards = 2;
        (0..self.hosts.len())
            .try_for_each(|host| self.expect_ok(host, &["CONFIG", "SET", "cluster-shards", "2"]))?;
        let primaries: Vec<usize> = (0..self.hosts.len()).filter(|&host| self.serves(host)).collect();
        let [source, target, _] = primaries[..] else { return Err(format!("hosts {primaries:?} serve")) };
        let slots = self.hosts[source].routing().expect("it serves").mine.clone();
        let ranges =
            slots.ranges().flat_map(|(first, last)| [first, last]).map(|slot| slot.get().to_string());
        let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"].map(str::to_owned).into_iter().chain(ranges);
        let words: Vec<String> = words.chain(["NODE".to_owned(), self.hosts[target].name.clone()]).collect();
        self.expect_ok(source, &words.iter().map(String::as_str).collect::<Vec<_>>())?;
        self.await_growth(|sizes| sizes.len() == 2)?;
        self.crash_soon()
    }

    fn crash_soon(&mut self) -> Result<(), String> {
        self.pass(self.any_time(SECOND_US / 2))?;
        self.strike(self.any_host(), Crash::Killed);
        self.pass(self.random(4 * SECOND_US))?;
        self.start_all();
        Ok(())
    }
}
