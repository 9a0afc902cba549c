//! Decides when the replicas that wait get a full synchronisation, which of them share its snapshot, and in which form.

use rdb::file::FIELD_EXPIRY;
use replication::{ReplicaFacts, Without};

/// A replica that waits for a snapshot.
pub struct Waiting<'a> {
    pub id: u64,
    pub facts: &'a ReplicaFacts,
    /// When it connected, unix milliseconds.
    pub since_ms: u64,
    /// Whether it comes back to a shard that has had a failover.
    pub has_returned: bool,
    /// Whether it has asked by SYNC, and not by PSYNC.
    pub is_silent: bool,
}

impl Waiting<'_> {
    /// Returns whether this is a tool like `redis-cli --rdb`, which before 6.2 is known only by its SYNC. Such a tool does not read
    /// the stream, in which a replica of its version would get the expiry of hash fields.
    fn is_backup(&self) -> bool {
        let ReplicaFacts { snapshot_only, without, rdb_version, .. } = *self.facts;
        (snapshot_only || self.is_silent) && rdb_version < FIELD_EXPIRY && !without.keys
    }
}

/// The directives `repl-diskless-sync`, `repl-diskless-sync-delay` and `repl-diskless-sync-max-replicas`.
pub struct Policy {
    pub is_diskless: bool,
    pub delay_ms: u64,
    pub enough: usize,
}

/// The next snapshot for replicas.
#[derive(Debug, PartialEq, Eq)]
pub struct Offer {
    pub members: Vec<u64>,
    /// A version that all members can read.
    pub rdb_version: u16,
    /// Whether the members get the format of `dump.rdb` in place of that version.
    pub is_backup: bool,
    pub has_keys: bool,
    /// Whether the snapshot is sent at once, with a mark at its end. Otherwise it goes through a file, which tells its length.
    pub is_marked: bool,
}

impl Policy {
    /// Returns whether replicas have waited for a snapshot long enough.
    pub fn is_due(&self, waiting: &[Waiting<'_>], now_ms: u64) -> bool {
        let Some(first_ms) = waiting.iter().map(|replica| replica.since_ms).min() else { return false };
        // More replicas may come soon, and would have to wait for the next snapshot. After a failover, or with sync commit, the shard
        // lacks a copy meanwhile.
        let is_urgent = |replica: &Waiting<'_>| {
            replica.has_returned && !replica.facts.snapshot_only || replica.facts.copy.is_some()
        };
        let may_wait =
            self.is_diskless && waiting.iter().all(|replica| replica.facts.eof && !is_urgent(replica));
        let are_enough = self.enough > 0 && waiting.len() >= self.enough;
        !may_wait || are_enough || now_ms.abs_diff(first_ms) >= self.delay_ms
    }

    /// Returns the snapshot for the first replica, and for all that can share it.
    pub fn offer(&self, waiting: &[Waiting<'_>]) -> Option<Offer> {
        // A replica that reads the expiry of hash fields shares a snapshot only with those that read the same version.
        let wish = |replica: &Waiting<'_>| {
            let version = Some(replica.facts.rdb_version).filter(|&v| v >= FIELD_EXPIRY);
            (replica.facts.without, replica.is_backup(), version)
        };
        let first @ (without, is_backup, _) = wish(waiting.first()?);
        let chosen = || waiting.iter().filter(|replica| wish(replica) == first);
        Some(Offer {
            members: chosen().map(|replica| replica.id).collect(),
            rdb_version: chosen().map(|replica| replica.facts.rdb_version).min()?,
            is_backup,
            has_keys: !without.keys,
            is_marked: chosen().all(|replica| replica.facts.eof)
                && (self.is_diskless || without != Without::default()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISKLESS: Policy = Policy { is_diskless: true, delay_ms: 5_000, enough: 0 };
    const ON_DISK: Policy = Policy { is_diskless: false, ..DISKLESS };

    fn reads(rdb_version: u16, eof: bool) -> ReplicaFacts {
        ReplicaFacts { rdb_version, eof, ..ReplicaFacts::default() }
    }

    /// Returns replicas that have come one a second.
    fn waiting(all: &[ReplicaFacts]) -> Vec<Waiting<'_>> {
        (0..)
            .zip(all)
            .map(|(id, facts)| Waiting {
                id,
                facts,
                since_ms: 1000 * id,
                has_returned: false,
                is_silent: false,
            })
            .collect()
    }

    #[test]
    fn only_a_diskless_snapshot_waits_for_more_replicas() {
        let (two, old) = ([reads(12, true), reads(12, true)], [reads(12, true), reads(10, false)]);
        assert!(!DISKLESS.is_due(&waiting(&two), 4_999) && DISKLESS.is_due(&waiting(&two), 5_000));
        assert!(Policy { enough: 2, ..DISKLESS }.is_due(&waiting(&two), 1_000));
        assert!(ON_DISK.is_due(&waiting(&two), 1_000) && DISKLESS.is_due(&waiting(&old), 1_000));
        assert!(!ON_DISK.is_due(&[], 9_000) && ON_DISK.offer(&[]).is_none());
    }

    #[test]
    fn a_replica_that_returns_after_a_failover_gets_its_snapshot_at_once() {
        let facts = [reads(12, true)];
        let returned = waiting(&facts).into_iter().map(|replica| Waiting { has_returned: true, ..replica });
        assert!(DISKLESS.is_due(&Vec::from_iter(returned), 0));
    }

    #[test]
    fn a_copy_for_sync_commit_gets_its_snapshot_at_once() {
        let copy = Some(replication::sync::CopyFacts { node: String::new(), copy: 1, lease_ms: 0 });
        assert!(DISKLESS.is_due(&waiting(&[ReplicaFacts { copy, ..reads(12, true) }]), 0));
    }

    #[test]
    fn replicas_share_a_snapshot_if_they_read_the_expiry_of_fields_in_the_same_form() {
        let all = [reads(11, true), reads(12, true), reads(80, true), reads(10, true), reads(12, true)];
        let offer = |from: usize| DISKLESS.offer(&waiting(&all)[from..]).map(|o| (o.members, o.rdb_version));
        assert_eq!(
            [0, 1, 2].map(offer),
            [Some((vec![0, 3], 10)), Some((vec![1, 4], 12)), Some((vec![2], 80))]
        );
    }

    #[test]
    fn a_backup_shares_no_snapshot_with_an_old_replica() {
        let backup = ReplicaFacts { snapshot_only: true, ..reads(10, true) };
        let all = [backup.clone(), reads(10, true), backup];
        let offer = |from: usize| DISKLESS.offer(&waiting(&all)[from..]).map(|o| (o.members, o.is_backup));
        assert_eq!([0, 1].map(offer), [Some((vec![0, 2], true)), Some((vec![1], false))]);
    }

    #[test]
    fn a_snapshot_goes_through_a_file_unless_all_members_know_the_mark() {
        let is_marked =
            |policy: Policy, all: &[ReplicaFacts]| policy.offer(&waiting(all)).map(|o| o.is_marked);
        assert_eq!(is_marked(DISKLESS, &[reads(10, true)]), Some(true));
        assert_eq!(is_marked(DISKLESS, &[reads(10, true), reads(10, false)]), Some(false));
        assert_eq!(is_marked(ON_DISK, &[reads(10, true)]), Some(false));
    }

    #[test]
    fn a_snapshot_without_keys_is_not_shared_and_needs_no_file() {
        let functions = ReplicaFacts { without: Without { keys: true, functions: false }, ..reads(10, true) };
        let offer =
            Offer { members: vec![0], rdb_version: 10, is_backup: false, has_keys: false, is_marked: true };
        assert_eq!(ON_DISK.offer(&waiting(&[functions, reads(10, true)])), Some(offer));
    }
}
