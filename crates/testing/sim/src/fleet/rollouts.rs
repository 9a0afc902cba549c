//! Restarts the nodes of a cluster that has the directives of the Helm chart, as a StatefulSet does. The seed chooses a mishap.
//!
//! 1. A rollout that meets the primary of a replica which is down waits there, and loses no write, with volumes or without.
//! 2. A replica that has missed writes does not replace a primary that comes back with them.
//! 3. Without volumes, new nodes serve the slots of lost shards, and not those of a shard that is only down.
//! 4. If all nodes are told to stop, they do, also while one is down.
//! 5. A rollout without volumes does not end the majority of three voters, of which one is down.

use super::{Fleet, PRIMARIES, SECOND_US};
use runtime::simulated::Crash;

const CHART: &[(&str, &str)] = &[
    ("cluster-replica-validity-factor", "0"),
    ("cluster-stale-failover", "no"),
    ("shutdown-keeps-last-copy", "yes"),
    ("cluster-replace-lost-shards", "yes"),
];

impl Fleet {
    /// Runs the scenario.
    pub(super) fn roll_out_with_a_mishap(&mut self) -> Result<(), String> {
        let mishap = self.seed / 4 % 4;
        (self.settings.shards, self.settings.replicas) =
            [(PRIMARIES, 1), (PRIMARIES, 1), (1, 2), (2, 1)][self.random(4) as usize];
        self.settings.others = CHART;
        match mishap {
            1 => _ = self.settings.appendfsync.get_or_insert("everysec"),
            2 if self.seed.is_multiple_of(2) => {
                (self.settings.shards, self.settings.replicas) = (PRIMARIES, 0)
            }
            _ => {}
        }
        let count = self.settings.shards * (1 + self.settings.replicas);
        // The name of all hosts must stand for none without a node.
        self.hosts.drain(count..).for_each(|host| self.world.unlist(host.id));
        self.start_all();
        self.wait_for_shards()?;
        self.start_writers(80_000);
        self.pass(8 * SECOND_US)?;
        self.summary.faults += 1;
        match mishap {
            0 if self.settings.shards == 1 && self.random(2) == 0 => self.pass_over_a_voter()?,
            0 => self.pass_over_a_replica()?,
            1 if self.settings.shards == PRIMARIES && self.random(4) == 0 => self.stop_a_replica_first()?,
            1 => self.bring_back_a_stale_replica()?,
            2 => self.lose_shards()?,
            _ => self.stop_all()?,
        }
        self.wait_for_shards()?;
        self.final_checks()?;
        match self.summary.lost {
            lost @ 1.. if mishap < 2 => Err(format!("{lost} acknowledged writes are lost")),
            _ => Ok(()),
        }
    }

    /// Sends a node SIGTERM, and waits for its end. Fails after so many seconds.
    pub(super) fn terminate_and_await(&mut self, host: usize, seconds: u64) -> Result<(), String> {
        self.terminate(host);
        self.await_end(host, seconds)
    }

    fn terminate(&mut self, host: usize) {
        self.log(format!("host {host} gets SIGTERM"));
        self.hosts[host].is_told_to_stop = self.hosts[host].is_up();
        self.hosts[host].process.iter().for_each(|process| process.terminate());
    }

    fn await_end(&mut self, host: usize, seconds: u64) -> Result<(), String> {
        for _ in 0..4 * seconds {
            if !self.hosts[host].is_up() {
                return Ok(());
            }
            self.pass(SECOND_US / 4)?;
        }
        Err(format!("host {host} does not stop"))
    }

    fn start_without_disk(&mut self, host: usize) {
        self.world.replace_disk(self.hosts[host].id);
        self.hosts[host].promises.forget_all(self.world.now_us());
        self.start(host);
    }

    /// Returns the hosts of a random shard: its primary, and its replicas.
    fn any_shard(&mut self) -> Result<(usize, Vec<usize>), String> {
        let roles = self.roles()?;
        let primary = roles[&self.any_host()];
        Ok((
            primary,
            roles
                .into_iter()
                .filter(|&(host, of)| of == primary && host != primary)
                .map(|(host, _)| host)
                .collect(),
        ))
    }

    /// Rule 1.
    fn pass_over_a_replica(&mut self) -> Result<(), String> {
        let ((primary, replicas), has_volumes) = (self.any_shard()?, self.random(2) == 0);
        replicas.iter().for_each(|&replica| self.crash(replica, Crash::Killed));
        self.pass(self.random(3 * SECOND_US))?;
        self.terminate(primary);
        self.pass(20 * SECOND_US)?;
        if !self.hosts[primary].is_up() {
            return Err(format!("host {primary} has stopped with the last copy of its shard"));
        }
        self.start_all();
        for host in [primary].into_iter().chain(0..self.hosts.len()) {
            self.terminate_and_await(host, 40)?;
            if has_volumes {
                self.start(host);
            } else {
                self.start_without_disk(host);
            }
            self.wait_for_shards()?;
        }
        Ok(())
    }

    /// Rule 5.
    fn pass_over_a_voter(&mut self) -> Result<(), String> {
        let (primary, replicas) = self.any_shard()?;
        let next = [primary, replicas[1]][self.random(2) as usize];
        self.crash(replicas[0], Crash::Killed);
        self.pass(self.random(3 * SECOND_US) + SECOND_US / 10)?;
        self.terminate(next);
        self.pass(20 * SECOND_US)?;
        if !self.hosts[next].is_up() {
            return Err(format!("host {next} has stopped although the majority needs it"));
        }
        self.start_without_disk(replicas[0]);
        self.await_end(next, 40)?;
        self.start_without_disk(next);
        Ok(())
    }

    /// Rule 2. The replica may be the former primary, and the voters may start again in between.
    fn bring_back_a_stale_replica(&mut self) -> Result<(), String> {
        let (mut primary, mut replicas) = self.any_shard()?;
        if self.settings.shards == PRIMARIES && self.random(2) == 0 {
            // The crash itself must lose nothing.
            self.expect_ok(primary, &["CLIENT", "PAUSE", "1000", "WRITE"])?;
            self.pass(SECOND_US / 2)?;
            std::mem::swap(&mut primary, &mut replicas[0]);
        }
        self.crash(replicas[0], Crash::Killed);
        self.pass(5 * SECOND_US)?;
        // A sibling is a voter, and would be the better successor.
        let let_siblings_lead = |fleet: &mut Fleet, may: bool| {
            let command = ["CONFIG", "SET", "cluster-replica-no-failover", if may { "no" } else { "yes" }];
            replicas[1..].iter().try_for_each(|&sibling| fleet.expect_ok(sibling, &command))
        };
        let_siblings_lead(self, false)?;
        self.crash(primary, Crash::Killed);
        if replicas.len() == 1 && self.random(2) == 0 {
            self.writers.iter_mut().for_each(super::Writer::stop);
            self.pass(SECOND_US)?;
            let others = (0..self.hosts.len()).filter(|&host| self.hosts[host].is_up()).collect::<Vec<_>>();
            others.iter().for_each(|&host| self.crash(host, Crash::Killed));
            others.iter().for_each(|&host| self.start(host));
        }
        self.start(replicas[0]);
        self.pass(20 * SECOND_US)?;
        match self.is_primary(replicas[0]) {
            true => Err(format!("host {} leads although it has missed writes", replicas[0])),
            false => let_siblings_lead(self, true),
        }
    }

    /// Rule 2, for writes of which no voter has heard.
    fn stop_a_replica_first(&mut self) -> Result<(), String> {
        let (primary, replicas) = self.any_shard()?;
        self.terminate_and_await(replicas[0], 20)?;
        self.pass(self.random(SECOND_US / 4))?;
        self.crash(primary, Crash::Killed);
        self.start(replicas[0]);
        self.pass(30 * SECOND_US)?;
        match self.is_primary(replicas[0]) {
            true => Err(format!("host {} leads although it has missed writes", replicas[0])),
            false => Ok(()),
        }
    }

    /// Rule 3.
    fn lose_shards(&mut self) -> Result<(), String> {
        let (primary, replicas) = self.any_shard()?;
        let mut lost: Vec<usize> = replicas.into_iter().chain([primary]).collect();
        match self.random(4) {
            0 => lost = (0..self.hosts.len()).collect(),
            1 if self.settings.replicas == 0 => lost.push((primary + 1) % PRIMARIES),
            _ => {}
        }
        lost.iter().for_each(|&host| self.crash(host, Crash::Killed));
        self.pass(self.random(5 * SECOND_US))?;
        if let [last, others @ ..] = &lost[..] {
            others.iter().for_each(|&host| self.start_without_disk(host));
            self.pass(10 * SECOND_US)?;
            if let Some(host) =
                others.iter().find(|&&host| self.own_line(host).is_ok_and(|line| !line.slots.is_empty()))
            {
                return Err(format!(
                    "host {host} serves slots empty, although host {last} may have their data"
                ));
            }
            self.start_without_disk(*last);
        }
        Ok(())
    }

    /// Rule 4.
    fn stop_all(&mut self) -> Result<(), String> {
        if self.random(2) == 0 {
            let (_, replicas) = self.any_shard()?;
            self.crash(replicas[0], Crash::Killed);
            self.pass(3 * SECOND_US)?;
        }
        let first = self.any_host();
        for host in (first..self.hosts.len()).chain(0..first) {
            self.terminate(host);
            self.pass(self.random(SECOND_US / 2))?;
        }
        (0..self.hosts.len()).try_for_each(|host| self.await_end(host, 40))
    }
}
