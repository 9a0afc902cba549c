//! Decides whether a node's disk is sick, and whether a primary has to hand over because of it.
//!
//! ```text
//!     a call hangs   |-- half a node timeout --| trouble ...... | hand-over
//!     a call fails   | trouble ................................ | hand-over
//!                    |------------- a node timeout -------------|
//! ```
//!
//! 1. Trouble shows well before a hand-over is due. So when all disks of a shard fail together, no replica seems sound.
//! 2. For the cluster, a disk stays sick for a node timeout after its trouble. A very slow disk is not sound between two calls.
//! 3. Time in which the whole process has stood still does not count.

/// The least time before a hand-over, milliseconds. A busy disk can take a second for an fsync.
const LEAST_TIMEOUT_MS: u64 = 2_000;
/// A call that hangs for so long is trouble, however long the node timeout is.
const LONGEST_CALL_MS: u64 = 10_000;
/// No more than this counts of the time between two looks (rule 3).
const LONGEST_GAP_MS: u64 = 500;

/// The state of the writer of a file.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileSigns {
    /// The number of the step that is under way, if one is. A number that stays belongs to a call that hangs.
    pub step: Option<u64>,
    /// Whether the last attempt has failed.
    pub fails: bool,
}

/// What a node sees of its disk at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSigns {
    /// The writer of the AOF, with the fsyncs for which it waits.
    pub aof: FileSigns,
    /// The number of the fsync that runs beside that writer, if one does.
    pub fsync: Option<u64>,
    /// Whether a primary refuses writes because a snapshot has failed.
    pub snapshot_fails: bool,
    /// The saves of nodes.conf.
    pub nodes_conf: FileSigns,
}

/// What is wrong with a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskTrouble {
    /// Writes get `-MISCONF`.
    AofFails,
    /// Writes get no reply.
    AofStalls,
    /// Writes get `-MISCONF`.
    SnapshotFails,
    /// The node cannot vote, move slots or change an in-sync set.
    NodesConfFails,
    /// The same, without an error.
    NodesConfStalls,
    /// Writes are acknowledged, and a power cut would lose them.
    FsyncStalls,
}

impl DiskTrouble {
    /// Returns whether the trouble keeps a primary from its work.
    pub fn blocks(self) -> bool {
        self != DiskTrouble::FsyncStalls
    }

    /// Returns the name in INFO, and the reason for people.
    pub fn texts(self) -> (&'static str, &'static str) {
        match self {
            DiskTrouble::AofFails => ("aof_fails", "the AOF cannot be written"),
            DiskTrouble::AofStalls => ("aof_stalls", "a write to the AOF does not return"),
            DiskTrouble::SnapshotFails => ("snapshot_fails", "the snapshot cannot be written"),
            DiskTrouble::NodesConfFails => ("nodes_conf_fails", "nodes.conf cannot be written"),
            DiskTrouble::NodesConfStalls => ("nodes_conf_stalls", "a write to nodes.conf does not return"),
            DiskTrouble::FsyncStalls => ("fsync_stalls", "an fsync of the AOF does not return"),
        }
    }
}

/// The judgement of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskHealth {
    /// The gravest trouble, if there is any.
    pub trouble: Option<DiskTrouble>,
    /// For how many milliseconds the disk has had trouble.
    pub trouble_ms: u64,
    /// Whether another copy is the better successor (rule 2).
    pub is_sick: bool,
    /// Whether the disk is sick only because its calls take long. None of them has failed.
    pub is_slow: bool,
    /// Whether the trouble has blocked the node for a node timeout.
    pub must_hand_over: bool,
}

/// Remembers for how long each sign has lasted.
#[derive(Debug, Default)]
pub struct DiskJudge {
    looked_ms: u64,
    /// The last step of the AOF, of nodes.conf and of the fsync, each with its age in milliseconds.
    steps: [(Option<u64>, u64); 3],
    /// For how long one trouble or another has blocked the node.
    blocked_ms: Option<u64>,
    /// How much is left of the time of rule 2, after any trouble and after a failure.
    sick_ms: u64,
    failed_ms: u64,
}

impl DiskJudge {
    /// Takes the signs at this time of a monotonic clock, and returns the judgement.
    pub fn handle_signs(&mut self, now_ms: u64, signs: DiskSigns, node_timeout_ms: u64) -> DiskHealth {
        let passed_ms =
            now_ms.saturating_sub(std::mem::replace(&mut self.looked_ms, now_ms)).min(LONGEST_GAP_MS);
        let timeout_ms = node_timeout_ms.max(LEAST_TIMEOUT_MS);
        for (last, step) in self.steps.iter_mut().zip([signs.aof.step, signs.nodes_conf.step, signs.fsync]) {
            *last = (step, if step.is_some() && step == last.0 { last.1 + passed_ms } else { 0 });
        }
        let [aof_ms, nodes_conf_ms, fsync_ms] = self.steps.map(|(_, age_ms)| age_ms);
        let hangs = |age_ms| age_ms >= LONGEST_CALL_MS.min(timeout_ms / 2);
        let trouble = match () {
            () if signs.aof.fails => Some(DiskTrouble::AofFails),
            () if hangs(aof_ms) => Some(DiskTrouble::AofStalls),
            () if signs.snapshot_fails => Some(DiskTrouble::SnapshotFails),
            () if signs.nodes_conf.fails => Some(DiskTrouble::NodesConfFails),
            () if hangs(nodes_conf_ms) => Some(DiskTrouble::NodesConfStalls),
            () => hangs(fsync_ms).then_some(DiskTrouble::FsyncStalls),
        };
        let blocked_ms = self.blocked_ms.map_or(aof_ms.max(nodes_conf_ms), |so_far| so_far + passed_ms);
        self.blocked_ms = trouble.is_some_and(DiskTrouble::blocks).then_some(blocked_ms);
        self.sick_ms = if trouble.is_some() { timeout_ms } else { self.sick_ms.saturating_sub(passed_ms) };
        let fails = signs.aof.fails || signs.snapshot_fails || signs.nodes_conf.fails;
        self.failed_ms = if fails { timeout_ms } else { self.failed_ms.saturating_sub(passed_ms) };
        DiskHealth {
            trouble,
            trouble_ms: trouble.map_or(0, |_| fsync_ms.max(self.blocked_ms.unwrap_or(0))),
            is_sick: self.sick_ms > 0,
            is_slow: self.sick_ms > 0 && self.failed_ms == 0,
            must_hand_over: self.blocked_ms >= Some(timeout_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the judgement at each second, with a node timeout of four: sound, `s`ick, `t`rouble or `h`and-over.
    fn course(signs_at: impl Fn(u64, &mut DiskSigns)) -> String {
        let mut judge = DiskJudge::default();
        let letter = |now_ms: u64| {
            let mut signs = DiskSigns::default();
            signs_at(now_ms / 1000, &mut signs);
            match judge.handle_signs(now_ms, signs, 4_000) {
                _ if !now_ms.is_multiple_of(1000) => None,
                DiskHealth { must_hand_over: true, .. } => Some('h'),
                DiskHealth { trouble: Some(_), .. } => Some('t'),
                DiskHealth { is_sick, .. } => Some(if is_sick { 's' } else { '.' }),
            }
        };
        (0..12_000).step_by(100).filter_map(letter).collect()
    }

    #[test]
    fn a_call_that_hangs_is_trouble_before_the_hand_over_and_the_disk_stays_sick_after_it() {
        assert_eq!(course(|second, signs| signs.aof.step = Some(second.max(5))), "..tthhssss..");
        assert_eq!(course(|second, signs| signs.nodes_conf.step = (second < 6).then_some(1)), "..tthhssss..");
        assert_eq!(course(|second, signs| signs.aof.step = Some(second / 5)), "..tthsstthss");
    }

    #[test]
    fn failures_add_up_while_one_follows_the_other() {
        let both = |second, signs: &mut DiskSigns| {
            (signs.aof.fails, signs.snapshot_fails) = (second < 3, second >= 3)
        };
        assert_eq!(course(both), "tttthhhhhhhh");
        assert_eq!(course(|second, signs| signs.nodes_conf.fails = second % 4 < 3), "tttstttsttts");
    }

    #[test]
    fn an_fsync_that_holds_up_no_write_is_no_reason_to_hand_over() {
        assert_eq!(course(|_, signs| signs.fsync = Some(1)), "..tttttttttt");
    }

    #[test]
    fn a_process_that_was_suspended_has_a_sound_disk() {
        let (mut judge, signs) = (DiskJudge::default(), DiskSigns { fsync: Some(1), ..DiskSigns::default() });
        for now_ms in [0, 3_600_000] {
            assert_eq!(judge.handle_signs(now_ms, signs, 1), DiskHealth::default());
        }
    }
}
