//! The memory of the node in figures. INFO, MEMORY STATS and MEMORY DOCTOR show the same ones.
//!
//! ```text
//!     rss          what the process has of the machine's memory
//!     active       used, and pages that are kept for further keys
//!     used         keys, values, what clients' input and output take      counts for `maxmemory`
//!     overhead     the part of it that is no data: tables, clients, the cores themselves
//! ```
//!
//! Buffers of replicas, of the journal and of the cluster's links, and the memory of scripts, are beside `used`.

use config::{Config, Id};
use state::facts::CoreFacts;
use state::statistics::Totals;

/// The figures, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Figures {
    /// What counts for `maxmemory`.
    pub used: u64,
    /// The most that `used` has ever been.
    pub peak: u64,
    /// What a node without keys and clients uses.
    pub startup: u64,
    /// The tables that find the keys.
    pub tables: u64,
    /// Input and output of clients.
    pub clients: u64,
    /// Pages that are kept for further keys.
    pub unused: u64,
    /// Resident memory of the process.
    pub rss: u64,
    /// The last part of the stream of changes, for replicas that come back.
    pub backlog: u64,
    /// What replicas have yet to take, beyond the backlog.
    pub replicas: u64,
    /// What other nodes of the cluster have yet to take.
    pub links: u64,
    /// What has yet to be written to the journal.
    pub journal: u64,
    /// The texts of scripts, and how many there are.
    pub scripts: u64,
    pub script_count: usize,
    /// The texts of libraries.
    pub functions: u64,
    /// The memory in which scripts and functions run.
    pub lua: u64,
    /// The memory of Lua on cores that have functions and no scripts.
    pub lua_of_functions: u64,
}

/// Turns a sum over all cores into a number of bytes. The sum can be negative only for a moment.
pub(crate) fn bytes(sum: i64) -> u64 {
    u64::try_from(sum).unwrap_or(0)
}

/// Returns a part of a whole, which is 0 if there is nothing.
pub(crate) fn ratio(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 / whole as f64 }
}

impl Figures {
    /// Makes the figures of a node from the counters of all its cores.
    pub fn new(totals: &Totals, facts: &CoreFacts, config: &Config) -> Figures {
        let used = bytes(totals.used_memory);
        let replication = &facts.replication;
        let stream = replication.backlog_memory;
        // A slow replica keeps more of the stream than the backlog has to hold.
        let excess = match replication.replicas.is_empty() {
            true => 0,
            false => stream.saturating_sub(config.number(Id::ReplBacklogSize) as u64),
        };
        let (script_count, scripts) = facts.node.scripts.size();
        let libraries = facts.node.functions.all().0;
        Figures {
            used,
            peak: facts.node.fullness.note_used(used),
            startup: bytes(totals.startup_memory).min(used),
            tables: bytes(totals.table_memory),
            clients: totals.client_memory,
            unused: bytes(totals.unused_memory),
            rss: facts.process.rss,
            backlog: stream - excess,
            replicas: excess + replication.queued,
            links: facts.node.fullness.link_buffers(),
            journal: replication.persistence.journal.as_ref().map_or(0, |journal| journal.buffered),
            scripts: scripts as u64,
            script_count,
            functions: libraries.iter().map(|library| library.code.len() as u64).sum(),
            lua: totals.script_memory,
            lua_of_functions: totals.function_memory,
        }
    }

    /// Returns what is used and no data.
    pub fn overhead(&self) -> u64 {
        (self.startup + self.tables + self.clients).min(self.used)
    }

    /// Returns what keys and values use.
    pub fn dataset(&self) -> u64 {
        self.used - self.overhead()
    }

    /// Returns which part of all that came after the start is data, in percent.
    pub fn dataset_percent(&self) -> f64 {
        100.0 * ratio(self.dataset(), self.used - self.startup)
    }

    /// Returns which part of the peak is used now, in percent.
    pub fn peak_percent(&self) -> f64 {
        100.0 * ratio(self.used, self.peak)
    }

    /// Returns what is used, with the pages that are kept for further keys.
    pub fn active(&self) -> u64 {
        self.used + self.unused
    }

    /// Returns how much the pages that are kept for further keys add to what is used, as a ratio and in bytes.
    pub fn free_pages(&self) -> (f64, i64) {
        (ratio(self.active(), self.used), self.unused as i64)
    }

    /// Returns the resident memory without the pages that are kept for further keys. The memory of the program itself
    /// does not count as fragmentation.
    fn in_use(&self) -> u64 {
        self.rss.saturating_sub(self.unused).max(self.used)
    }

    /// Returns how much more memory the process has than it needs, as a ratio and in bytes.
    pub fn fragmentation(&self) -> (f64, i64) {
        (ratio(self.rss, self.in_use()), self.rss as i64 - self.in_use() as i64)
    }

    /// Returns how much more memory the process has than its keys and clients, as a ratio and in bytes.
    pub fn beside_keys(&self) -> (f64, i64) {
        (ratio(self.rss, self.active()), self.rss as i64 - self.active() as i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::replication::ReplicaRow;
    use std::sync::Arc;

    #[test]
    fn a_slow_replica_has_what_the_backlog_need_not_hold() {
        let config = Config::default();
        let size = config.number(Id::ReplBacklogSize) as u64;
        let mut facts = CoreFacts::default();
        let replication = Arc::make_mut(&mut facts.replication);
        (replication.backlog_memory, replication.queued) = (size + 500, 20);
        let of = |facts: &CoreFacts| {
            let figures = Figures::new(&Totals::default(), facts, &config);
            (figures.backlog, figures.replicas)
        };
        assert_eq!(of(&facts), (size + 500, 20));
        Arc::make_mut(&mut facts.replication).replicas.push(ReplicaRow::default());
        assert_eq!(of(&facts), (size, 520));
    }

    #[test]
    fn data_is_what_is_left_of_the_used_memory() {
        let figures = Figures { used: 1000, startup: 100, tables: 150, clients: 50, ..Figures::default() };
        assert_eq!((figures.overhead(), figures.dataset()), (300, 700));
        assert!((figures.dataset_percent() - 700.0 / 9.0).abs() < 1e-9);
        assert_eq!(Figures::default().dataset_percent(), 0.0);
    }
}
