//! The commit point: the log number up to which replies may leave (rule R9).
//!
//! ```text
//!     AOF: written, fsynced --> CommitPoint --Commit--> each core: HeldReplies --> clients
//! ```
//!
//! 1. A reply waits for the last number that any core had drawn when the reply was made.
//! 2. With `appendfsync always` a number is committed when it is fsynced, and otherwise when it is written.
//! 3. Replies begin to wait when the AOF is complete. They do not on a replica, whose log has no numbers.
//! 4. If the disk fails under `always`, replies go on waiting until the cores refuse writes, and are given up then. Otherwise
//!    they leave although their write has failed, as in Redis.

use std::collections::VecDeque;

/// What the configuration promises for a write that is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The write is in memory (`aof-write-before-reply no`).
    Memory,
    /// The write is in the AOF, so it survives the end of the process.
    Written,
    /// The write is fsynced (`appendfsync always`).
    Fsynced,
}

/// How far the AOF is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AofProgress {
    /// What replies wait for.
    pub durability: Durability,
    /// The last log number that is in the file, with all before it.
    pub written: u64,
    /// The last log number that is fsynced, with all before it.
    pub fsynced: u64,
    /// Whether the files have all data. They do not before the first rewrite is complete.
    pub is_complete: bool,
    /// Whether the disk has failed.
    pub has_fault: bool,
    /// Whether all cores refuse writes because of that.
    pub is_given_up: bool,
}

/// Where the changes in the stream come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The cores keep no log.
    Nowhere,
    /// The cores keep a log.
    Cores,
    /// The node is a replica.
    Primary {
        /// The last log number of the node's own writes.
        last_own: u64,
    },
}

/// What the cores have to know for their replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The last log number that is committed, with all before it.
    pub number: u64,
    /// Whether new replies wait until their number is committed.
    pub replies_wait: bool,
    /// Whether replies that wait for a higher number never leave. Their connections have to be closed.
    pub is_given_up: bool,
}

/// Decides what is committed.
#[derive(Debug, Default)]
pub struct CommitPoint {
    aof: Option<AofProgress>,
    replies_wait: bool,
}

impl CommitPoint {
    /// Takes the progress of the AOF, or `None` if it is turned off.
    pub fn handle_aof(&mut self, aof: Option<AofProgress>) {
        self.aof = aof;
    }

    /// Returns what the cores have to be told when the AOF has been written up to `number`, and fsynced if it `syncs`.
    /// Returns `None` unless that is a higher number and nothing else: a healthy AOF for which replies wait.
    pub fn foresee(&self, number: u64, syncs: bool, origin: Origin) -> Option<Commit> {
        let aof = self.aof.filter(|aof| aof.is_complete && !aof.has_fault && !aof.is_given_up)?;
        let is_enough = syncs || aof.durability == Durability::Written;
        let commits =
            self.replies_wait && origin == Origin::Cores && is_enough && reached(&aof, origin)? < number;
        commits.then_some(Commit { number, replies_wait: true, is_given_up: false })
    }

    /// Returns what the cores have to be told.
    pub fn poll_commit(&mut self, origin: Origin) -> Commit {
        let did_wait = std::mem::take(&mut self.replies_wait);
        let Some((aof, reached)) = self.aof.and_then(|aof| Some((aof, reached(&aof, origin)?))) else {
            return Commit { number: u64::MAX, replies_wait: false, is_given_up: false };
        };
        let mut number = reached;
        match origin {
            // What the node wrote as a primary is committed, or another node's data has replaced it.
            Origin::Primary { last_own } if reached >= last_own || !aof.is_complete => number = u64::MAX,
            Origin::Primary { .. } => {}
            _ => self.replies_wait = !aof.is_given_up && (aof.is_complete || aof.has_fault && did_wait),
        }
        Commit { number, replies_wait: self.replies_wait, is_given_up: aof.is_given_up }
    }
}

/// Returns the log number that the AOF has committed, or `None` if replies do not depend on the AOF.
fn reached(aof: &AofProgress, origin: Origin) -> Option<u64> {
    match aof.durability {
        Durability::Fsynced => Some(aof.fsynced),
        Durability::Written if aof.is_complete && !aof.has_fault && origin != Origin::Nowhere => {
            Some(aof.written)
        }
        _ => None,
    }
}

/// The replies of one core that wait for the commit point, in their order.
#[derive(Debug)]
pub struct HeldReplies<R>(VecDeque<(u64, R)>);

impl<R> Default for HeldReplies<R> {
    fn default() -> HeldReplies<R> {
        HeldReplies(VecDeque::new())
    }
}

impl<R> HeldReplies<R> {
    /// Returns how many replies wait.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the highest number for which a reply waits.
    pub fn awaited(&self) -> Option<u64> {
        self.0.back().map(|(number, _)| *number)
    }

    /// Returns the lowest number for which a reply waits.
    pub fn next_awaited(&self) -> Option<u64> {
        self.0.front().map(|(number, _)| *number)
    }

    /// Returns the replies that wait.
    pub fn iter(&self) -> impl Iterator<Item = &R> {
        self.0.iter().map(|(_, reply)| reply)
    }

    /// Holds a reply until this number is committed. Numbers must not decrease.
    pub fn hold(&mut self, number: u64, reply: R) {
        self.0.push_back((number, reply));
    }

    /// Returns the oldest reply, if its number is committed.
    pub fn poll_committed(&mut self, committed: u64) -> Option<R> {
        self.0.pop_front_if(|(number, _)| *number <= committed).map(|(_, reply)| reply)
    }

    /// Removes the replies that are not wanted.
    pub fn retain(&mut self, is_wanted: impl Fn(&R) -> bool) {
        self.0.retain(|(_, reply)| is_wanted(reply));
    }

    /// Removes all replies, which will never leave.
    pub fn give_up(&mut self) -> impl Iterator<Item = R> + '_ {
        self.0.drain(..).map(|(_, reply)| reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALWAYS: AofProgress = AofProgress {
        durability: Durability::Fsynced,
        written: 9,
        fsynced: 5,
        is_complete: true,
        has_fault: false,
        is_given_up: false,
    };
    const EVERYSEC: AofProgress = AofProgress { durability: Durability::Written, ..ALWAYS };
    const FREE: Commit = Commit { number: u64::MAX, replies_wait: false, is_given_up: false };

    fn waiting(number: u64) -> Commit {
        Commit { number, replies_wait: true, ..FREE }
    }

    /// Returns what the cores are told after the last of these reports.
    fn after(reports: &[Option<AofProgress>], origin: Origin) -> Commit {
        let mut point = CommitPoint::default();
        reports.iter().fold(FREE, |_, &aof| {
            point.handle_aof(aof);
            point.poll_commit(origin)
        })
    }

    #[test]
    fn replies_wait_for_what_the_configuration_promises() {
        assert_eq!(after(&[Some(ALWAYS)], Origin::Cores), waiting(5));
        assert_eq!(after(&[Some(EVERYSEC)], Origin::Cores), waiting(9));
        assert_eq!(
            after(&[Some(AofProgress { durability: Durability::Memory, ..ALWAYS })], Origin::Cores),
            FREE
        );
    }

    #[test]
    fn only_the_progress_of_a_healthy_aof_is_foreseen() {
        let foreseen = |aof, syncs, origin| {
            let mut point = CommitPoint::default();
            point.handle_aof(Some(aof));
            point.poll_commit(origin);
            point.foresee(12, syncs, origin)
        };
        assert_eq!(foreseen(ALWAYS, true, Origin::Cores), Some(waiting(12)));
        assert_eq!(foreseen(EVERYSEC, false, Origin::Cores), Some(waiting(12)));
        assert_eq!(foreseen(ALWAYS, false, Origin::Cores), None);
        assert_eq!(foreseen(ALWAYS, true, Origin::Primary { last_own: 12 }), None);
        for aof in [
            AofProgress { has_fault: true, ..ALWAYS },
            AofProgress { is_complete: false, ..ALWAYS },
            AofProgress { durability: Durability::Memory, ..ALWAYS },
        ] {
            assert_eq!(foreseen(aof, true, Origin::Cores), None, "{aof:?}");
        }
    }

    #[test]
    fn turning_the_aof_off_releases_all_replies() {
        assert_eq!(after(&[Some(ALWAYS), None], Origin::Cores), FREE);
    }

    #[test]
    fn no_reply_waits_for_a_write_while_the_cores_keep_no_log() {
        assert_eq!(after(&[Some(EVERYSEC)], Origin::Nowhere), FREE);
    }

    #[test]
    fn no_reply_begins_to_wait_before_the_first_rewrite_is_complete() {
        for aof in [ALWAYS, EVERYSEC] {
            for has_fault in [false, true] {
                let begins = AofProgress { is_complete: false, has_fault, ..aof };
                assert!(!after(&[Some(begins)], Origin::Cores).replies_wait);
            }
        }
    }

    #[test]
    fn after_a_failed_fsync_replies_wait_until_writes_are_refused_and_are_then_given_up() {
        let failed = AofProgress { has_fault: true, is_complete: false, ..ALWAYS };
        let mut reports = vec![Some(ALWAYS), Some(failed), Some(failed)];
        assert_eq!(after(&reports, Origin::Cores), waiting(5));
        reports.push(Some(AofProgress { is_given_up: true, ..failed }));
        assert_eq!(
            after(&reports, Origin::Cores),
            Commit { number: 5, replies_wait: false, is_given_up: true }
        );
        reports.push(Some(ALWAYS));
        assert_eq!(after(&reports, Origin::Cores), waiting(5));
    }

    #[test]
    fn without_always_replies_leave_when_the_disk_fails() {
        let failed = AofProgress { has_fault: true, is_given_up: true, ..EVERYSEC };
        assert_eq!(after(&[Some(EVERYSEC), Some(failed)], Origin::Cores), FREE);
    }

    #[test]
    fn a_demoted_primary_holds_old_replies_until_its_own_writes_are_committed_or_replaced() {
        assert_eq!(after(&[Some(ALWAYS)], Origin::Primary { last_own: 6 }), Commit { number: 5, ..FREE });
        assert_eq!(after(&[Some(ALWAYS)], Origin::Primary { last_own: 5 }), FREE);
        let replaced = AofProgress { is_complete: false, ..ALWAYS };
        assert_eq!(after(&[Some(replaced)], Origin::Primary { last_own: 6 }), FREE);
    }

    #[test]
    fn held_replies_leave_in_their_order_up_to_the_committed_number() {
        let mut held = HeldReplies::default();
        [(3, 'a'), (3, 'b'), (4, 'c'), (6, 'd')]
            .into_iter()
            .for_each(|(number, reply)| held.hold(number, reply));
        assert_eq!((held.poll_committed(2), held.awaited()), (None, Some(6)));
        assert_eq!(std::iter::from_fn(|| held.poll_committed(5)).collect::<String>(), "abc");
        assert_eq!(held.give_up().collect::<String>(), "d");
        assert_eq!((held.count(), held.awaited()), (0, None));
    }
}
