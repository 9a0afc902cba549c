//! Checks that have to hold during the faults and after them.

use super::host::Host;
use super::promises::check_pairs;
use super::request::database_of;
use super::{Fleet, RECOVERY_US, SECOND_US};
use crate::model::Answer;
use std::collections::{BTreeMap, BTreeSet};

/// One line of CLUSTER NODES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    name: String,
    flags: BTreeSet<String>,
    pub primary: String,
    epoch: u64,
    /// Ranges of slots. Slots that are being moved are in brackets.
    pub slots: Vec<String>,
}

impl Line {
    pub fn has_slot(&self, slot: u16) -> bool {
        self.slots.iter().any(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let (first, last) = (first.parse::<u16>(), last.parse::<u16>());
            first.is_ok_and(|first| first <= slot) && last.is_ok_and(|last| slot <= last)
        })
    }
}

fn lines(text: &str) -> Vec<Line> {
    let line = |line: &str| {
        let fields: Vec<&str> = line.split(' ').collect();
        Line {
            name: fields[0].to_owned(),
            flags: fields[2].split(',').map(str::to_owned).collect(),
            primary: fields[3].to_owned(),
            epoch: fields[6].parse().expect("a number"),
            slots: fields[8..].iter().map(|range| range.to_string()).collect(),
        }
    };
    text.lines().map(line).collect()
}

impl Fleet {
    /// Returns the line of CLUSTER NODES in which a node describes itself.
    pub(super) fn own_line(&mut self, host: usize) -> Result<Line, String> {
        let own = self.nodes(host)?.into_iter().find(|line| line.flags.contains("myself"));
        own.ok_or_else(|| format!("host {host} does not know itself"))
    }

    pub(super) fn is_primary(&mut self, host: usize) -> bool {
        self.own_line(host).is_ok_and(|line| line.flags.contains("master"))
    }

    /// Returns the host that owns a slot. If several hosts claim it, returns the one with the highest epoch.
    pub(super) fn owner_of(&mut self, slot: u16) -> Option<usize> {
        let own = (0..self.hosts.len()).filter_map(|host| Some((host, self.own_line(host).ok()?)));
        let claims = own.filter(|(_, line)| line.flags.contains("master") && line.has_slot(slot));
        claims.max_by_key(|(_, line)| line.epoch).map(|(host, _)| host)
    }

    fn nodes(&mut self, host: usize) -> Result<Vec<Line>, String> {
        match self.ask(host, &["CLUSTER", "NODES"])? {
            Answer::Bulk(Some(text)) => Ok(lines(&text)),
            other => Err(format!("host {host} answers CLUSTER NODES with {other:?}")),
        }
    }

    pub(super) fn text(&mut self, host: usize, command: &[&str]) -> Result<String, String> {
        match self.ask(host, command)? {
            Answer::Bulk(Some(text)) | Answer::Status(text) => Ok(text),
            other => Err(format!("host {host} answers {command:?} with {other:?}")),
        }
    }

    /// Checks that no node's epoch has become lower. A restart may take back only an epoch that the node has not announced on the
    /// bus: CLUSTER INFO shows an epoch before it is saved.
    pub(super) fn watch_epochs(&mut self) -> Result<(), String> {
        for host in 0..self.hosts.len() {
            // A host that does not answer is checked the next time.
            let Ok(info) = self.text(host, &["CLUSTER", "INFO"]) else { continue };
            let field = |name: &str| {
                let line = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
                line.and_then(|value| value.trim().parse::<u64>().ok()).unwrap_or(0)
            };
            let current = field("cluster_current_epoch");
            let Host { name, process: Some(process), .. } = &mut self.hosts[host] else { continue };
            let shown = process.shown_epochs.insert(name.clone(), current).unwrap_or(0);
            let before = shown.max(self.votes.announced_epoch(name));
            if current < before {
                return Err(format!("{name} goes back from epoch {before} to {current}"));
            }
        }
        Ok(())
    }

    /// Waits until the cluster is healthy and no slot is being moved. Ends incomplete moves. Fails after
    /// [`RECOVERY_US`].
    pub(super) fn wait_until_healthy(&mut self) -> Result<(), String> {
        let end = self.world.now_us() + RECOVERY_US;
        loop {
            self.pass(SECOND_US)?;
            // A node may end a moment after its disk has failed.
            self.start_all();
            match self.is_healthy() {
                Ok(true) => return Ok(()),
                Err(why) if self.world.now_us() > end => {
                    return Err(format!("the cluster does not recover: {why}"));
                }
                Ok(false) | Err(_) => {}
            }
        }
    }

    /// Fails unless all nodes work. Returns whether no slot was open.
    fn is_healthy(&mut self) -> Result<bool, String> {
        (0..self.hosts.len()).try_for_each(|host| self.check_files_are_written(host))?;
        match self.settings.is_cluster {
            true => self.check_health().and_then(|()| self.close_slots()),
            false => Ok(true),
        }
    }

    /// Stops the writers, and then checks the replicas and the disks, and counts the lost writes.
    pub(super) fn final_checks(&mut self) -> Result<(), String> {
        self.writers.iter_mut().for_each(super::Writer::stop);
        if self.settings.shards > 0 {
            // No role may change between the questions.
            self.expect_ok(0, &["CONFIG", "SET", "cluster-spread", "no"])?;
        }
        self.pass(3 * SECOND_US)?;
        if self.settings.is_cluster {
            self.replicas_are_equal()?;
            self.check_keys_are_at_home()?;
        }
        for host in 0..self.hosts.len() {
            check_pairs(&self.hosts[host].values(), &self.moved_slots)
                .map_err(|why| format!("{why}, on host {host}"))?;
            self.check_disk(host)?;
        }
        self.summary.failovers = self.votes.won();
        self.count_lost()
    }

    /// Fails unless all nodes agree about the cluster, no node counts as failed, no two primaries have the same epoch,
    /// and each replica has a link to its primary.
    fn check_health(&mut self) -> Result<(), String> {
        let mut views = Vec::new();
        for host in 0..self.hosts.len() {
            let state = self.text(host, &["CLUSTER", "INFO"])?;
            if !state.contains("cluster_state:ok") {
                return Err(format!(
                    "host {host} says that the cluster is down: {state} {:#?}",
                    self.nodes(host)?
                ));
            }
            let mut view = self.nodes(host)?;
            for line in &mut view {
                line.flags.remove("myself");
                // Only a node that is moving a slot shows it in brackets.
                line.slots.retain(|range| !range.starts_with('['));
            }
            view.sort_by(|a, b| a.name.cmp(&b.name));
            if view.len() != self.hosts.len() {
                return Err(format!("host {host} knows {} nodes", view.len()));
            }
            if let Some(line) =
                view.iter().find(|line| line.flags.contains("fail") || line.flags.contains("fail?"))
            {
                return Err(format!("host {host} takes {} for dead", line.name));
            }
            views.push(view);
        }
        if let Some(other) = views.iter().position(|view| *view != views[0]) {
            return Err(format!("hosts 0 and {other} differ: {:#?} {:#?}", views[0], views[other]));
        }
        let leaders = views[0].iter().filter(|line| line.flags.contains("master"));
        if leaders.clone().map(|line| line.epoch).collect::<BTreeSet<_>>().len() < leaders.count() {
            return Err(format!("two primaries have one epoch: {:#?}", views[0]));
        }
        let infos: Vec<String> = (0..self.hosts.len())
            .map(|host| self.text(host, &["INFO", "replication"]))
            .collect::<Result<_, _>>()?;
        for (host, info) in infos.iter().enumerate().filter(|(_, info)| info.contains("role:slave")) {
            // A replica takes its link for up until `repl-timeout`, although its primary has lost power and started again.
            let history = info.lines().find(|line| line.starts_with("master_replid:")).unwrap_or_default();
            let is_current =
                infos.iter().any(|other| other.contains("role:master") && other.contains(history));
            if !info.contains("master_link_status:up") || !is_current {
                return Err(format!("host {host} has no link to its primary"));
            }
        }
        Ok(())
    }

    /// Fails unless each replica has the same keys as its primary.
    pub(super) fn replicas_are_equal(&mut self) -> Result<(), String> {
        let nodes = self.nodes(0)?;
        let mut digests = BTreeMap::new();
        for host in 0..self.hosts.len() {
            let digest = self.text(host, &["DEBUG", "DIGEST"])?;
            digests.insert(self.hosts[host].name.clone(), digest);
        }
        for replica in nodes.iter().filter(|line| line.flags.contains("slave")) {
            if digests[&replica.name] != digests[&replica.primary] {
                let mut told = format!("{} differs from its primary {}", replica.name, replica.primary);
                for name in [&replica.name, &replica.primary] {
                    let host = self.hosts.iter().position(|host| host.name == *name).expect("it is a host's");
                    let keys = self.ask(host, &["DBSIZE"])?;
                    told +=
                        &format!("\nhost {host}: {keys:?}\n{}", self.text(host, &["INFO", "replication"])?);
                }
                return Err(told);
            }
        }
        Ok(())
    }

    /// Returns the value of a key. Fails if no node serves it.
    pub(super) fn get(&mut self, key: &str) -> Result<Option<u64>, String> {
        for host in 0..self.hosts.len() {
            match self.ask_in(host, database_of(key), &[&["GET", key]])? {
                Answer::Bulk(value) => return Ok(value.and_then(|value| value.parse().ok())),
                Answer::Error(error) if error.starts_with("MOVED") => {}
                other => return Err(format!("host {host} answers GET with {other:?}")),
            }
        }
        Err(format!("nobody serves {key}"))
    }
}
