//! Moves the nodes of a cluster between machines and zones, restarts and crashes them, and then leaves the cluster alone.
//!
//! 1. It ends spread as far as its machines and zones allow, and then no role changes any more.
//! 2. No role changes for the spread while a node is down.
//! 3. With sync commit, no shard has fewer replicas than `min-sync-replicas` meanwhile.
//! 4. The changes lose no write.

use super::host::Host;
use super::settings::SyncCommit;
use super::{Fleet, SECOND_US};
use std::collections::BTreeMap;

/// For how many seconds no role has to change before the cluster counts as settled. That is ten times the pause before a move.
const QUIET_S: u64 = 40;
/// For how many seconds roles may go on changing.
const MOST_S: u64 = 300;

/// For each host that runs, the host of its shard's primary.
type Roles = BTreeMap<usize, usize>;

impl Fleet {
    /// Runs the scenario.
    pub(super) fn spread_after_moves(&mut self) -> Result<(), String> {
        let (shards, replicas) = [(3, 1), (3, 1), (3, 1), (4, 1), (3, 2), (2, 1)][self.random(6) as usize];
        (self.settings.shards, self.settings.replicas) = (shards, replicas);
        self.settings.others = &[("cluster-replica-validity-factor", "0")];
        if self.seed % 5 == 4 {
            self.settings.sync_commit =
                Some(SyncCommit { has_lease: true, min_replicas: replicas as u64 - 1 });
        }
        let (zones, mut machines) = (1 + self.random(4), BTreeMap::new());
        self.add_pods(zones, &mut machines);
        self.wait_for_shards()?;
        self.start_writers(320_000);
        if self.seed % 8 == 3 {
            self.moved_slots.extend(0..slot::SLOTS);
            self.settings.shards += 1;
            self.add_pods(zones, &mut machines);
            self.await_growth(|sizes| {
                sizes.len() > shards && sizes.iter().all(|&size| size + 2 >= 16384 / (shards + 1))
            })?;
            self.wait_for_shards()?;
        }
        for _ in 0..2 + self.random(4) {
            let host = self.any_host();
            self.summary.faults += 1;
            match self.random(3) {
                0 => self.crash(host, self.any_crash()),
                _ => self.terminate_and_await(host, 20)?,
            }
            self.pass(self.random(3 * SECOND_US))?;
            self.schedule(host, zones, &mut machines);
            self.wait_until_healthy()?;
        }
        self.keep_a_replica_down()?;
        let secured = self.secured_values();
        let roles = self.await_settled_roles()?;
        self.check_spread(
            &roles,
            "zone",
            &machines.iter().map(|(&host, machine)| (host, machine / 3)).collect(),
        )?;
        self.check_spread(&roles, "machine", &machines)?;
        self.check_still_held(&secured)?;
        self.final_checks()
    }

    /// Starts as many hosts as the shards need, each on a random machine.
    fn add_pods(&mut self, zones: u64, machines: &mut BTreeMap<usize, u64>) {
        let count = self.settings.shards * (1 + self.settings.replicas);
        self.hosts.truncate(count);
        while self.hosts.len() < count {
            self.hosts.push(Host::new(self.world.add_host()));
        }
        (machines.len()..count).for_each(|host| self.schedule(host, zones, machines));
    }

    /// Starts a host on a random machine. Each zone has three.
    fn schedule(&mut self, host: usize, zones: u64, machines: &mut BTreeMap<usize, u64>) {
        let (machine, id) = (self.random(3 * zones), self.hosts[host].id);
        self.log(format!("host {host} is on machine {machine} in zone {}", machine / 3));
        self.world.put_on_machine(id, machine);
        self.settings.zones.insert(id.0, machine / 3);
        machines.insert(host, machine);
        self.start(host);
    }

    pub(super) fn roles(&mut self) -> Result<Roles, String> {
        let mut roles = Roles::new();
        for host in (0..self.hosts.len()).filter(|&host| self.hosts[host].is_up()).collect::<Vec<_>>() {
            let primary = self.own_line(host)?.primary;
            roles.insert(host, self.hosts.iter().position(|it| it.name == primary).unwrap_or(host));
        }
        Ok(roles)
    }

    /// Rule 2.
    fn keep_a_replica_down(&mut self) -> Result<(), String> {
        let roles = self.roles()?;
        let replicas_of =
            |primary: usize| roles.iter().filter(|&(&host, &of)| of == primary && host != primary).count();
        // In the middle of an exchange, a shard may get a replica by migration.
        let is_even = roles.values().all(|&primary| replicas_of(primary) == self.settings.replicas);
        let Some((&replica, _)) = roles.iter().find(|(host, primary)| host != primary && is_even) else {
            return Ok(());
        };
        self.terminate_and_await(replica, 20)?;
        self.pass(SECOND_US)?;
        let before = self.roles()?;
        self.pass(8 * SECOND_US)?;
        match self.roles()? {
            after if after != before => {
                Err(format!("roles change while a node is down: {before:?} to {after:?}"))
            }
            _ => self.wait_until_healthy(),
        }
    }

    /// Waits until no role has changed for long, and checks rule 3 meanwhile.
    fn await_settled_roles(&mut self) -> Result<Roles, String> {
        let (mut roles, mut quiet_s) = (self.roles()?, 0);
        for _ in 0..MOST_S {
            self.pass(SECOND_US)?;
            let now = self.roles()?;
            let least = self.settings.sync_commit.map_or(0, |sync| sync.min_replicas as usize);
            let is_settled = now.values().all(|primary| now[primary] == *primary);
            if is_settled
                && shards_of(&now).iter().any(|shard| shard.len() <= least && shard[0] == now[&shard[0]])
            {
                // A new primary is alone until the others have heard of it.
                self.pass(SECOND_US / 2)?;
                if self.roles()? == now {
                    return Err(format!("a shard has fewer replicas than min-sync-replicas: {now:?}"));
                }
            }
            quiet_s = if now == roles { quiet_s + 1 } else { 0 };
            if quiet_s == 0 {
                self.log(format!("the roles are {now:?}"));
                self.summary.role_changes += 1;
            }
            roles = now;
            if quiet_s == QUIET_S {
                return Ok(roles);
            }
        }
        Err("the roles never stop changing".to_owned())
    }

    /// Rule 1, for the places of one kind.
    fn check_spread(&self, roles: &Roles, kind: &str, places: &BTreeMap<usize, u64>) -> Result<(), String> {
        let count = |hosts: &mut dyn Iterator<Item = usize>| {
            let mut counts = BTreeMap::<u64, usize>::new();
            hosts.for_each(|host| *counts.entry(places[&host]).or_default() += 1);
            counts.into_values().collect::<Vec<_>>()
        };
        let shards = shards_of(roles);
        let (nodes, voters) =
            (count(&mut roles.keys().copied()), count(&mut shards.iter().map(|shard| shard[0])));
        let whole = shards.iter().filter(|shard| count(&mut shard.iter().copied()).len() == 1).count();
        let elsewhere = roles.len() - nodes.iter().max().expect("there are nodes");
        let is_avoidable = |most: usize| {
            voters.iter().any(|&count| count > most)
                && nodes.iter().map(|&count| count.min(most)).sum::<usize>() >= shards.len()
        };
        let fault = match () {
            () if shards.iter().any(|shard| shard.len() <= self.settings.replicas) => {
                "a shard lacks a replica".to_owned()
            }
            () if whole > shards.len().saturating_sub(elsewhere) => format!("a {kind} has a whole shard"),
            () if shards.len() >= 3 && is_avoidable((shards.len() - 1) / 2) => {
                format!("a {kind} has too many voters")
            }
            () => return Ok(()),
        };
        Err(format!("the cluster is not spread: {fault}. The shards are {shards:?}, the {kind}s {places:?}"))
    }
}

/// Returns the hosts of each shard, with its primary first.
fn shards_of(roles: &Roles) -> Vec<Vec<usize>> {
    let mut shards = BTreeMap::<usize, Vec<usize>>::new();
    for (&host, &primary) in roles {
        shards.entry(primary).or_insert_with(|| vec![primary]).extend((host != primary).then_some(host));
    }
    shards.into_values().collect()
}
