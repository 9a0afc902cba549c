//! Checks which writes are lost.
//!
//! Replication is asynchronous: when a primary fails, writes that its replica has not received may be lost. No other
//! write may be lost:
//!
//! 1. If any host that has the newest value of a key is healthy, that value stays. A key that was migrated is at its new host: as
//!    long as that one is in trouble, or if it has lost the key in a trouble, an old copy elsewhere may go. A value that a primary
//!    took while it was cut off, and that no other host has seen, may go whenever it syncs with its successor.
//! 2. A single fault loses no write that was acknowledged more than [`LAG_US`] before it.

use super::Fleet;
use super::writer::Write;
use std::collections::BTreeMap;

/// How far a replica may be behind its primary without faults, microseconds.
const LAG_US: u64 = 100_000;

/// The newest value of each key, and the hosts that have it.
#[derive(Default)]
pub(super) struct Holdings {
    at_us: u64,
    newest: BTreeMap<String, (u64, Vec<usize>)>,
    /// Keys that were migrated, with the host that has to keep them now, and since when.
    handed_over: BTreeMap<String, (usize, u64)>,
    /// Values that were written on a host that was cut off, and have reached no other. They stay here while that host is down.
    stranded: BTreeMap<String, (u64, usize)>,
}

impl Holdings {
    pub fn hand_over(&mut self, key: &str, to: usize, now_us: u64) {
        self.handed_over.insert(key.to_owned(), (to, now_us));
    }
}

impl Fleet {
    /// Reads the keys in the memory of all hosts. Fails if a value is lost although a healthy host had it (rule 1).
    pub(super) fn watch_holdings(&mut self) -> Result<(), String> {
        self.record_troubles();
        let mut newest: BTreeMap<String, (u64, Vec<usize>)> = BTreeMap::new();
        for (host, values) in self.hosts.iter().enumerate().map(|(number, host)| (number, host.values())) {
            for (key, value) in values {
                let (best, holders) = newest.entry(key).or_default();
                if value > *best {
                    (*best, *holders) = (value, Vec::new());
                }
                if value == *best {
                    holders.push(host);
                }
            }
        }
        let handed_over = self.holdings.handed_over.clone();
        let stranded = self.stranded_among(&newest);
        let now = Holdings { at_us: self.world.now_us(), newest, handed_over, stranded };
        let before = std::mem::replace(&mut self.holdings, now);
        let is_well = |host: &usize| !self.was_troubled(*host, before.at_us);
        for (key, (value, holders)) in before.newest {
            let left = self.holdings.newest.get(&key).map_or(0, |(value, _)| *value);
            let well = holders.iter().find(|&host| is_well(host));
            let is_unseen = || holders.iter().any(|&host| self.hosts[host].is_between_cores(&key));
            let is_kept = before.handed_over.get(&key).is_none_or(|(to, since_us)| {
                is_well(to) && (holders.contains(to) || !self.was_troubled(*to, *since_us))
            });
            let is_stranded =
                before.stranded.get(&key).is_some_and(|&it| (value, &holders[..]) == (it.0, &[it.1]));
            if let Some(host) = well.filter(|_| left < value && !is_unseen() && is_kept && !is_stranded) {
                return Err(format!("host {host} was well and held {key} = {value}: now it is {left}"));
            }
        }
        Ok(())
    }

    /// Returns the values that are stranded, now that the hosts have these.
    fn stranded_among(&self, newest: &BTreeMap<String, (u64, Vec<usize>)>) -> BTreeMap<String, (u64, usize)> {
        let mut stranded = self.holdings.stranded.clone();
        for (key, (value, holders)) in newest {
            let is_new = self.holdings.newest.get(key).is_none_or(|(earlier, _)| earlier < value);
            match holders[..] {
                [host] if is_new && self.is_cut(host) => _ = stranded.insert(key.clone(), (*value, host)),
                [host] if stranded.get(key) == Some(&(*value, host)) => {}
                _ if stranded.get(key).is_some_and(|(known, _)| known <= value) => _ = stranded.remove(key),
                _ => {}
            }
        }
        stranded
    }

    /// Returns the values that the next fault must not lose (rule 2). Values that earlier faults have lost are not
    /// among them.
    pub(super) fn secured_values(&self) -> BTreeMap<String, u64> {
        let until = self.world.now_us() - LAG_US;
        let held = |key: &str| self.holdings.newest.get(key).map_or(0, |(value, _)| *value);
        let last = |(key, written): (&String, &Vec<Write>)| {
            let last = written.iter().rfind(|write| write.at_us <= until && write.value <= held(key));
            last.map(|write| (key.clone(), write.value))
        };
        self.writers.iter().flat_map(|writer| writer.written.iter()).filter_map(last).collect()
    }

    /// Fails if one of these values is gone.
    pub(super) fn check_still_held(&self, secured: &BTreeMap<String, u64>) -> Result<(), String> {
        for (key, &value) in secured {
            let held = self.holdings.newest.get(key).map_or(0, |(value, _)| *value);
            if held < value {
                return Err(format!(
                    "{key} = {value} was acknowledged well before a single fault: it is {held}"
                ));
            }
        }
        Ok(())
    }

    /// Counts the acknowledged writes, and those of them that are lost.
    pub(super) fn count_lost(&mut self) -> Result<(), String> {
        let values = |(key, written): (&String, &Vec<Write>)| {
            (key.clone(), written.iter().map(|write| write.value).collect::<Vec<u64>>())
        };
        let written = self.writers.iter().flat_map(|writer| writer.written.iter());
        for (key, acknowledged) in written.map(values).collect::<Vec<_>>() {
            let held = self.get(&key)?.unwrap_or(0);
            self.summary.acknowledged += acknowledged.len() as u64;
            self.summary.lost += acknowledged.iter().filter(|&&value| value > held).count() as u64;
        }
        Ok(())
    }
}
