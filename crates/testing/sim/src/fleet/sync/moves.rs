//! The plots in which slots move, or are claimed.

use super::plots::{BOTH_WAYS, Pair, RUSH_US};
use crate::fleet::atomic_moves::{STEPS, Side};
use crate::fleet::host::{Host, PORT};
use crate::fleet::{Fleet, SECOND_US};
use migration::State;
use runtime::simulated::Crash;

impl Fleet {
    pub(super) fn move_with_faults(&mut self, source: Pair, target: Pair) -> Result<(), String> {
        if self.one_in(3) {
            let slow = self.any_of(&[source, target]);
            self.slow_down(slow.leader, slow.replica, self.random(SECOND_US / 5));
        }
        let slot = self.move_until(source, target, self.any_of(&STEPS), SECOND_US)?;
        self.pass(self.random(2) * self.any_time(SECOND_US / 10))?;
        let (one, other) = self.any_of(&[(source, target), (target, source)]);
        match self.random(6) {
            0 => self.strike(one.leader, self.any_crash()),
            1 => self.isolate(&[one.leader], self.any_directions()),
            2 => self.isolate(&[one.leader, self.any_of(&[one.replica, other.leader])], BOTH_WAYS),
            3 => self.cut(one.leader, other.leader, true),
            _ => self.trouble(self.any_of(&[one.leader, one.leader, one.replica]), other.leader),
        }
        let hosts = [source.leader, source.replica, target.leader, target.replica];
        self.try_hosts(1 + self.random(4), &hosts)?;
        self.troubles(self.random(3), &hosts)?;
        self.summary.moved += u64::from(hosts[2..].iter().any(|&host| self.owns(host, slot)));
        Ok(())
    }

    pub(super) fn lose_unheard_target(&mut self, source: Pair, target: Pair) -> Result<(), String> {
        self.cut(target.leader, target.replica, true);
        self.order(target.leader, &["CLIENT", "KILL", "TYPE", "replica"]);
        self.pass(RUSH_US)?;
        // The replica is still a member then.
        self.move_until(source, target, (Side::Source, State::Success), SECOND_US / 3)?;
        self.strike(target.leader, Crash::PowerLoss);
        self.await_takeover(target.replica)
    }

    pub(super) fn leave_source_unanswered(&mut self, source: Pair, target: Pair) -> Result<(), String> {
        self.move_until(source, target, (Side::Source, State::FailoverGranted), SECOND_US)?;
        self.pass(self.random(2 * RUSH_US))?;
        self.cut(target.leader, source.leader, true);
        self.try_hosts(6, &[source.leader, target.leader])
    }

    /// Ends all nodes of one side before the grant has arrived, and waits until the other side has the slots.
    pub(super) fn lose_an_end(&mut self, source: Pair, target: Pair, lost: Side) -> Result<(), String> {
        let (step, dead, left) = match lost {
            Side::Source => (State::FailoverGranted, source.leader, target.leader),
            Side::Target => (State::FailoverRequested, target.leader, source.leader),
        };
        let slot = self.move_until(source, target, (Side::Target, State::FailoverRequested), SECOND_US)?;
        self.cut(source.leader, target.leader, true);
        let name = self.hosts[source.leader].name.clone();
        let is_there = |fleet: &Fleet| fleet.state_of_move(dead, &name) == Some(step);
        self.pass_until(SECOND_US / 2, is_there)?;
        if !is_there(self) {
            return Ok(());
        }
        for host in self.replicas_of(dead).into_iter().chain([dead]) {
            self.strike(host, self.any_crash());
        }
        // The cluster is down if the dead shard has other slots, so only the routing tells.
        let moved = slot::Slot::new(slot).expect("it is the slot of a key");
        let has_it = |fleet: &Fleet| {
            fleet.hosts[left]
                .routing()
                .is_some_and(|it| it.mine.contains(moved) && !it.in_doubt.contains(moved))
        };
        self.pass(2 * SECOND_US)?;
        self.pass_until(10 * SECOND_US, has_it)?;
        if !has_it(self) {
            return Err(format!(
                "the cluster does not recover: host {left} has all keys of slot {slot}, and waits"
            ));
        }
        self.summary.moved += 1;
        self.try_hosts(1, &[left])
    }

    /// The new node lacks the mode, and serves the slot for a moment. So the clients wait.
    pub(super) fn let_stranger_claim(&mut self, shard: Pair) -> Result<(), String> {
        self.aim(shard.leader, true)?;
        self.sync.clients.stop();
        let (stranger, mode) = (self.hosts.len(), self.settings.sync_commit.take());
        self.hosts.push(Host::new(self.world.add_host()));
        self.start(stranger);
        self.settings.sync_commit = mode;
        self.expect_ok(stranger, &["CLUSTER", "ADDSLOTS", &self.any_slot_in_focus().to_string()])?;
        self.expect_ok(stranger, &["CLUSTER", "SET-CONFIG-EPOCH", &(1_000 * stranger).to_string()])?;
        let ip = self.hosts[self.any_of(&[shard.leader, shard.replica, 0])].id.ip().to_string();
        self.expect_ok(stranger, &["CLUSTER", "MEET", &ip, &PORT.to_string()])?;
        self.pass(3 * SECOND_US)
    }

    fn any_slot_in_focus(&self) -> u16 {
        let account = &self.sync.clients.account;
        account.tags[self.any_of(&account.focus)].1
    }

    /// Begins to move slots with keys, and waits so many microseconds at most until one side has reached a step. Returns a slot.
    fn move_until(
        &mut self,
        source: Pair,
        target: Pair,
        (side, step): (Side, State),
        us: u64,
    ) -> Result<u16, String> {
        let slots = [(); 2].map(|()| self.any_slot_in_focus());
        let (first, last) = (slots[0].min(slots[1]), slots[0].max(slots[1]));
        let last = if (first..=last).all(|slot| self.owns(source.leader, slot)) { last } else { first };
        self.moved_slots.extend(first..=last);
        let (from, to, name) = (first.to_string(), last.to_string(), self.hosts[target.leader].name.clone());
        self.order(source.leader, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &from, &to, "NODE", &name]);

        let watched = if side == Side::Source { source.leader } else { target.leader };
        let name = self.hosts[source.leader].name.clone();
        self.pass_until(us, |fleet| {
            fleet.state_of_move(watched, &name).is_some_and(|state| !state.is_final())
        })?;
        self.sync.clients.hurry(&self.world, 4 * RUSH_US);
        self.pass_until(us, |fleet| fleet.state_of_move(watched, &name).is_some_and(|state| state >= step))?;
        self.log(format!("the {side:?} is at {:?}", self.state_of_move(watched, &name)));
        Ok(first)
    }

    /// Sends each of these hosts writes or reads, so many times, with pauses between.
    fn try_hosts(&mut self, times: u64, hosts: &[usize]) -> Result<(), String> {
        for _ in 0..times {
            self.pass(self.random(2 * SECOND_US))?;
            hosts.iter().try_for_each(|&host| self.aim(host, self.one_in(2)))?;
        }
        Ok(())
    }
}
