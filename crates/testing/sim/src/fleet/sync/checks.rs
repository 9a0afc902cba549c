//! The checks of a run of sync commit. The numbers of the rules are those of `sync.rs`.

use crate::fleet::{Fleet, RECOVERY_US, SECOND_US};
use crate::model::Answer;
use cluster::ClusterState;
use history_check::{Event, Told, Verdict};

/// How long a shard has to be without a member until an operator accepts the loss, microseconds.
const GIVEN_UP_US: u64 = 5 * SECOND_US;

impl Fleet {
    /// Returns whether a host is a primary with slots that takes the cluster for up.
    pub(super) fn serves(&self, host: usize) -> bool {
        let routing = self.hosts[host].routing();
        routing.is_some_and(|it| !it.is_replica && !it.mine.is_empty() && it.state == ClusterState::Ok)
    }

    /// Returns the hosts that take this one for their primary.
    pub(super) fn replicas_of(&self, primary: usize) -> Vec<usize> {
        let Some(id) = self.hosts[primary].routing().map(|routing| routing.nodes[0].id) else {
            return Vec::new();
        };
        let follows = |host: &usize| {
            let routing = self.hosts[*host].routing();
            routing.is_some_and(|it| it.primary.is_some_and(|index| it.nodes[usize::from(index)].id == id))
        };
        (0..self.hosts.len()).filter(follows).collect()
    }

    /// Returns the members, as a host knows them.
    pub(super) fn members_of(&self, host: usize) -> Vec<usize> {
        let Some(routing) = self.hosts[host].routing() else { return Vec::new() };
        let names: Vec<String> = routing.sync.members.iter().map(|member| member.node.to_string()).collect();
        (0..self.hosts.len()).filter(|&host| names.contains(&self.hosts[host].name)).collect()
    }

    /// Rule 2. A slot that moves may be with another shard by now.
    pub(in crate::fleet) fn watch_members(&mut self) -> Result<(), String> {
        for leader in 0..self.hosts.len() {
            let Some(routing) = self.hosts[leader].routing().filter(|routing| routing.sync.leads) else {
                continue;
            };
            let (term, now_us) = (routing.sync.term, self.world.now_us());
            let shard = routing.mine.iter().next().filter(|_| self.moved_slots.is_empty());
            let first =
                shard.map_or(leader, |shard| *self.sync.leaders.entry((shard, term)).or_insert(leader));
            if first != leader {
                return Err(format!("hosts {first} and {leader} lead in term {term}"));
            }
            let seen = self.sync.terms.remove(&leader).filter(|(seen, _)| *seen == term);
            let (_, since_us) = *self.sync.terms.entry(leader).or_insert(seen.unwrap_or((term, now_us)));
            let account = &self.sync.clients.account;
            for member in self.members_of(leader) {
                let host = &self.hosts[member];
                let follows = host.routing().is_some_and(|it| it.sync.is_member && it.sync.term == term);
                if !follows || host.process.iter().any(|process| process.any_core(node::Core::is_loading)) {
                    continue;
                }
                for tag in
                    (0..account.tags.len()).filter(|&tag| !self.moved_slots.contains(&account.tags[tag].1))
                {
                    let key = account.key(tag);
                    let length = |event: &Event| match event.told {
                        Told::Appended(_, length) if event.node == leader && event.sent > since_us => {
                            Some(length)
                        }
                        _ => None,
                    };
                    let told =
                        account.events.get(&key).and_then(|events| events.iter().rev().find_map(length));
                    let is_away = || host.is_between_cores(&key) || host.may_have_lent(&key);
                    if let Some(told) = told.filter(|&told| host.length_of(&key) < told && !is_away()) {
                        return Err(format!(
                            "a member lacks a write: host {leader} has acknowledged {told} bytes of {key}, and host {member} has {}",
                            host.length_of(&key)
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    /// Rule 3: waits until every shard serves, with all its nodes as members.
    pub(super) fn wait_until_whole(&mut self) -> Result<(), String> {
        if self.settings.sync_commit.is_none() {
            return self.wait_until_healthy();
        }
        let end_us = self.world.now_us() + RECOVERY_US;
        let (mut whole_times, mut orphaned_us) = (0, 0);
        while whole_times < 3 {
            self.pass(SECOND_US / 10)?;
            // A node may end a moment after its disk has failed.
            self.start_all();
            match self.check_whole() {
                Ok(()) => whole_times += 1,
                Err(why) if self.world.now_us() > end_us => return Err(self.describe(&why)),
                Err(_) => whole_times = 0,
            }
            let orphaned = self.shards_without_member();
            orphaned_us = if orphaned.is_empty() { 0 } else { orphaned_us + SECOND_US / 10 };
            if orphaned_us > GIVEN_UP_US {
                self.accept_loss(&orphaned)?;
                orphaned_us = 0;
            }
        }
        self.sync.shaken.clear();
        Ok(())
    }

    fn check_whole(&self) -> Result<(), String> {
        let mut slots = 0;
        for host in 0..self.hosts.len() {
            let routing = self.hosts[host].routing().ok_or_else(|| format!("host {host} is down"))?;
            let is_moving = self.hosts[host]
                .process
                .iter()
                .flat_map(|it| it.facts.migrations.all())
                .any(|job| !job.state.is_final());
            if routing.state != ClusterState::Ok || is_moving || routing.sync.waits_for.is_some() {
                return Err(format!("host {host} waits"));
            }
            if routing.is_replica {
                if routing.sync.is_on && !routing.sync.is_member {
                    return Err(format!("host {host} is no member"));
                }
            } else if routing.sync.is_on || !routing.mine.is_empty() {
                let members = self.members_of(host);
                if !routing.sync.leads
                    || !self.replicas_of(host).iter().all(|replica| members.contains(replica))
                {
                    return Err(format!("host {host} does not lead all its replicas"));
                }
                slots += routing.served().len();
            }
        }
        (slots == 16384).then_some(()).ok_or_else(|| format!("{slots} slots are served"))
    }

    fn describe(&self, why: &str) -> String {
        let mut text = format!("the cluster does not recover: {why}");
        for (host, it) in self.hosts.iter().enumerate().filter_map(|(host, it)| Some((host, it.routing()?))) {
            let (slots, replicas) = (it.mine.len(), self.replicas_of(host));
            text += &format!(
                "\nhost {host}: {}, {:?}, {slots} slots, replicas {replicas:?}, {:?}",
                it.nodes[0].id, it.state, it.sync
            );
        }
        text
    }

    /// Returns the hosts of each shard in which no node has the copy of a member, with its primary first.
    fn shards_without_member(&self) -> Vec<Vec<usize>> {
        let is_primary =
            |host: &usize| self.hosts[*host].routing().is_some_and(|it| it.sync.is_on && !it.is_replica);
        let is_outside = |host: &usize| self.hosts[*host].routing().is_some_and(|it| !it.sync.is_member);
        let shards = (0..self.hosts.len())
            .filter(is_primary)
            .map(|host| [vec![host], self.replicas_of(host)].concat());
        shards.filter(|hosts| hosts.iter().all(is_outside)).collect()
    }

    /// Gives up the keys that these shards may have, and lets them go on. Fails if nothing has happened to one that could end its copies.
    fn accept_loss(&mut self, shards: &[Vec<usize>]) -> Result<(), String> {
        self.sync.clients.stop();
        let is_given_up = |key: &str| {
            let slot = slot::slot_of(key.as_bytes()).get();
            self.moved_slots.contains(&slot) || shards.iter().any(|hosts| self.owns(hosts[0], slot))
        };
        let keys: Vec<String> =
            self.sync.clients.account.events.keys().filter(|key| is_given_up(key)).cloned().collect();
        let (mut verdict, account) = (Verdict::default(), &mut self.sync.clients.account);
        for key in keys {
            verdict.judge(&key, &account.events.remove(&key).unwrap_or_default(), None);
            account.popped.retain(|note| !note.starts_with(&key));
        }
        self.accept(verdict)?;
        for hosts in shards {
            if !hosts.iter().any(|host| self.sync.shaken.contains(host)) {
                return Err(
                    self.describe(&format!("hosts {hosts:?} have lost nothing, and none is a member"))
                );
            }
            self.summary.accepted_losses += 1;
            self.order(hosts[0], &["CLUSTER", "SYNC", "ACCEPT-LOSS"]);
        }
        Ok(())
    }

    /// Rule 1. Ends the clients, and judges all keys of all eras.
    pub(super) fn audit(&mut self) -> Result<(), String> {
        self.sync.clients.stop();
        // What was sent without a reply has arrived then.
        self.pass(SECOND_US / 10)?;
        let mut verdict = Verdict::default();
        for (key, events) in self.sync.clients.account.events.clone() {
            let Answer::Bulk(last) = self.ask_owner(&["GET", &key])? else { panic!("{key} is no string") };
            verdict.judge(&key, &events, Some(last.as_deref().unwrap_or_default()));
        }
        self.accept(verdict)?;
        let account = &self.sync.clients.account;
        for queue in
            (0..account.tags.len()).map(|tag| format!("{}:queue", account.key(tag))).collect::<Vec<_>>()
        {
            let Answer::Array(notes) = self.ask_owner(&["LRANGE", &queue, "0", "-1"])? else {
                panic!("{queue} is no list")
            };
            let is_popped = |note: &&Answer| matches!(note, Answer::Bulk(Some(note)) if self.sync.clients.account.popped.contains(note));
            if let Some(note) = notes.iter().find(is_popped) {
                return Err(format!("a pop is lost: {note:?} is in its queue again"));
            }
        }
        Ok(())
    }

    /// Returns the reply of the primary that has the key of a command.
    fn ask_owner(&mut self, command: &[&str]) -> Result<Answer, String> {
        let (slot, end_us) = (slot::slot_of(command[1].as_bytes()).get(), self.world.now_us() + RECOVERY_US);
        while self.world.now_us() < end_us {
            // A SHUTDOWN may outlast the faults, and `min-sync-replicas` may need that node.
            self.start_all();
            let owner = (0..self.hosts.len()).find(|&host| self.owns(host, slot));
            match owner.map(|owner| self.ask(owner, command)) {
                None | Some(Err(_) | Ok(Answer::Error(_))) => self.pass(SECOND_US / 10)?,
                Some(answer) => return answer,
            }
        }
        Err(self.describe(&format!("nobody answers {command:?}")))
    }

    /// Fails with the gravest finding of a verdict.
    fn accept(&mut self, mut verdict: Verdict) -> Result<(), String> {
        if self.sync.has_wild_clocks && self.settings.sync_commit.is_some_and(|mode| mode.has_lease) {
            self.summary.stale = self.summary.stale.max(std::mem::take(&mut verdict.stale).len() as u64);
        }
        self.summary.acknowledged = self.summary.acknowledged.max(verdict.acknowledged);
        let (lost, stale) = (verdict.lost.len(), verdict.stale.len());
        verdict
            .findings()
            .next()
            .map_or(Ok(()), |first| Err(format!("{first} (in all {lost} lost, {stale} stale)")))
    }
}
