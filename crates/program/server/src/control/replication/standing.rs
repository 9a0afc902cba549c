//! Decides what the data of a replica is worth: for INFO, for an election, and when the replica is promoted.

use cluster::Replication;
use replication::ReplicationId;

/// How the data of this node stands to that of its primary. On a primary it has the default.
#[derive(Debug, Default)]
pub struct Standing {
    /// Whether the data belongs to another history than the primary's. Then their offsets cannot be compared.
    pub is_old_copy: bool,
    /// The id and the offset of the last snapshot that the primary has begun to send.
    pub offered: Option<(ReplicationId, u64)>,
    /// The command at which replication has stopped, until this node has all data anew or is a primary.
    pub stopped_by: Option<commands::problems::Problem>,
}

/// The history in which a node that becomes a primary goes on.
#[derive(Debug, PartialEq, Eq)]
pub enum OwnHistory {
    /// The history gets a new id, and replicas of the old one can continue.
    Branch,
    /// A new history begins, for the AOF.
    Begin,
}

impl OwnHistory {
    /// Returns `None` if nothing would read the log, so that the cores need not keep one.
    pub fn choose(has_backlog: bool, has_aof: bool) -> Option<OwnHistory> {
        has_backlog.then_some(OwnHistory::Branch).or(has_aof.then_some(OwnHistory::Begin))
    }
}

impl Standing {
    /// Returns the offset up to which this node has the primary's stream. Like in Redis, that is 0 during a full
    /// synchronisation.
    pub fn processed(&self, offset: u64, has_whole_data: bool) -> u64 {
        match has_whole_data && !self.is_old_copy {
            true => offset,
            false => 0,
        }
    }

    /// Returns the offset by which the cluster ranks this replica, or `None` if it counts as one without data.
    pub fn rank(&self, offset: u64, has_whole_data: bool) -> Option<u64> {
        let offset = if self.is_old_copy { offset.min(Replication::OLD_COPY) } else { offset };
        (has_whole_data && self.stopped_by.is_none()).then_some(offset)
    }

    /// Returns whether the AOF has other data than the cores after a promotion, so that the node's own writes must not follow
    /// on it. `is_writable` says whether clients may have written to the replica.
    pub fn needs_new_aof(&self, keeps_data: bool, is_writable: bool) -> bool {
        !keeps_data || self.stopped_by.is_some() || is_writable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stopped() -> Standing {
        Standing { stopped_by: Some(commands::problems::Problem::too_long(0)), ..Standing::default() }
    }

    #[test]
    fn an_old_copy_ranks_between_no_data_and_current_data() {
        let (current, old) = (Standing::default(), Standing { is_old_copy: true, ..Standing::default() });
        assert_eq!((current.rank(500, true), current.processed(500, true)), (Some(500), 500));
        assert_eq!((old.rank(500, true), old.processed(500, true)), (Some(Replication::OLD_COPY), 0));
        assert_eq!((current.rank(500, false), current.processed(500, false)), (None, 0));
        assert_eq!(stopped().rank(500, true), None);
    }

    #[test]
    fn a_promoted_replica_goes_on_with_its_aof_only_if_that_has_its_data() {
        let current = Standing::default();
        assert!(!current.needs_new_aof(true, false));
        assert!(current.needs_new_aof(false, false) && current.needs_new_aof(true, true));
        assert!(stopped().needs_new_aof(true, false));
    }

    #[test]
    fn a_new_primary_keeps_a_log_for_a_backlog_or_for_the_aof() {
        assert_eq!(OwnHistory::choose(true, false), Some(OwnHistory::Branch));
        assert_eq!(OwnHistory::choose(true, true), Some(OwnHistory::Branch));
        assert_eq!(OwnHistory::choose(false, true), Some(OwnHistory::Begin));
        assert_eq!(OwnHistory::choose(false, false), None);
    }
}
