//! Bugs that a test can plant, to show that the simulator finds them.
//!
//! A bug is planted for one thread, which is all that a simulation has. In a build without debug assertions [`is_planted`] is the
//! constant `false`, so the server that users run has none of this code.

use std::cell::Cell;

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A core runs what has come before it has done its shares of earlier entries.
    ListensFirst,
    /// The log does not wait for a late command.
    LogPassesLateCommands,
    /// A sender takes the flag of a sleeping core down, and does not wake the core.
    SenderWakesNobody,
    /// A core whose keys are lent forgets that the receiver of its snapshot has taken some of it.
    LenderDropsAcknowledgements,
    /// Slices move before all cores have finished their entries, loans and tours.
    SlicesMoveUnprepared,
    /// A slice moves to another core without the clients that wait for its keys.
    SliceLeavesWaiters,
    /// Expiry begins its slot anew whenever all keys of the core are lent.
    LoanRestartsExpiry,
    /// A snapshot lacks the keys that are flushed, evicted or dropped with their slot before it has written them.
    SnapshotLosesRemovedKeys,
    /// SWAPDB makes a snapshot begin anew.
    ExchangeBreaksSnapshot,
    /// A transaction that begins again keeps what its commands in front of a script have changed.
    TrialKeepsChanges,
    /// A command on borrowed slots runs without its further keys, if another client has closed the core.
    LoanLacksFurtherKeys,
    /// A primary forgets that it has voted in an epoch.
    SecondVote,
    /// The manifest in memory keeps an increment whose file could not be made.
    ManifestNamesMissingFile,
    /// The fsync that ends a rewrite fails, and the next fsync of that file is believed.
    FsyncRetried,
    /// With `appendfsync everysec`, a reply leaves before its write is in the file.
    RepliesBeforeWrite,
    /// A core that writes the AOF by itself lets the replies leave first.
    CoreRepliesBeforeWrite,
    /// With `appendfsync always`, a core that writes the AOF by itself leaves the fsync out.
    CoreSkipsFsync,
    /// A replica leaves out the commands of its primary that it cannot apply.
    SkipsCommands,
    /// The target of a move answers before it tells of its new slot, and its successor does not look for the slot.
    SuccessorLacksSlot,
    /// A node that starts hears of lost slots while it loads their keys, and does not look at its keys afterwards.
    BusRunsDuringLoad,
    /// The source of an atomic migration deletes its keys as soon as it has heard the target's claim.
    SourceDeletesEarly,
    /// The target of an atomic migration takes the slots before its replicas have the keys.
    TargetIgnoresReplicas,
    /// With sync commit, a reply leaves before the members have its write.
    RepliesUncommitted,
    /// With sync commit, a read does not wait for the writes that it shows.
    ReadsUncommitted,
    /// A leader answers reads without a lease.
    ReadsWithoutLease,
    /// A core compares the lease with the time at which its turn began.
    LeaseClockReadEarly,
    /// A successor does not wait for the end of its leader's lease.
    SuccessorSkipsWait,
    /// A voter that starts again has forgotten its promises and records.
    VoterForgetsRecord,
    /// A copy that is no member may change the record, and lead.
    OutsiderLeads,
    /// A leader stops awaiting a member as soon as it proposes to drop it.
    DropsMemberEarly,
    /// A leader proposes a replica that has not caught up.
    JoinsBehind,
    /// The voters are the primaries that a node knows of, and not those that the record names.
    VotersFromGossip,
    /// A copy that may have lost writes keeps its name.
    CopyKeepsName,
    /// A copy keeps its name although its AOF ends before its watermark.
    WatermarkIgnored,
    /// With sync commit, a primary that has started again leads although a member has more data.
    LeadsWithLess,
    /// A new leader continues a log of the former term that is longer than its own was.
    ForkIgnored,
    /// With sync commit, the target of a migration asks for the slots before its in-sync set has the keys.
    HandsOverUncommitted,
    /// With sync commit, a source takes granted slots back without a refusal of the target.
    TakesBackUnasked,
    /// With sync commit, a claim on the bus deletes keys.
    ClaimTakesSlots,
    /// In a small cluster, a primary serves without a majority of the voters.
    MinorityServes,
    /// A new list of voters needs no majority of the old one.
    ListChangesAtOnce,
    /// A replica that has voted for a sibling goes on with its own election.
    VoterGoesOnStanding,
    /// A replica votes for a sibling that has less data.
    VotesForLessData,
    /// After a hand-over, a relay sends its last bytes again, although the former primary has not given them back.
    RelayRepeats,
    /// A primary that makes way leaves the queued commands of a transaction out of its account.
    AccountLacksQueue,
    /// A successor takes writes before the subscribers of its former primary have come.
    WritesPassListeners,
    /// A successor waits for subscribers that have left.
    AwaitsAbsentListeners,
    /// A primary keeps the links of a relay that is lost, or has restarted.
    LinksOutlastRelay,
    /// A client that moves to another core does not get the pushes that have come to its old core meanwhile.
    MoveLosesPushes,
    /// A primary goes on taking writes while its links to a majority are broken.
    WritesWithBrokenLinks,
    /// A node counts as crashed when its links are closed, although it accepts new ones.
    ClosedLinkIsCrash,
    /// A node counts as crashed although its links were only reset.
    ResetIsCrash,
    /// The offsets of different histories are compared.
    HistoriesIgnored,
    /// A replica takes over before the node timeout although the files of its primary may have writes that it lacks.
    FastWithoutEvidence,
    /// A node that loads its data counts as lost.
    LoadsAreIgnored,
    /// A report reaches its client before all cores have applied what it shows.
    ReportsAhead,
    /// A primary takes writes although its bus has stood still for the node timeout.
    WritesWithStalledBus,
    /// A node stops although it has the last current copy of its shard.
    LastCopyStops,
    /// With `cluster-stale-failover no`, a replica that has missed writes is elected.
    StaleReplicaLeads,
    /// Roles change for the spread although a node is down.
    SpreadsWhileDown,
    /// Roles change for the spread although that improves nothing.
    SpreadNeverEnds,
    /// The target of a move shows the keys that its source has shown.
    MovedKeysCountTwice,
    /// A node that has not caught up with a new primary does not wait for that one to come back.
    ReplacedPrimaryStands,
    /// A primary that has restarted serves under its old epoch, although a silent replica may have won an election.
    SilentWinnerStays,
    /// With sync commit, a member that stops is dropped although that helps no client.
    StoppingMemberIsDropped,
    /// With sync commit, the copy of a leader loses its name when the disk is full.
    FullDiskEndsName,
    /// A candidate gives up after two node timeouts, however slow the disks are.
    CandidateIsHasty,
    /// The lease of a primary that has got its first replica begins at the next tick.
    LeaseBeginsLate,
}

thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// Runs something with a bug on this thread.
pub fn with_bug<R>(bug: Bug, run: impl FnOnce() -> R) -> R {
    let before = PLANTED.replace(Some(bug));
    let result = run();
    PLANTED.set(before);
    result
}

/// Returns whether the code has to make this mistake.
#[inline]
pub fn is_planted(bug: Bug) -> bool {
    cfg!(debug_assertions) && PLANTED.get() == Some(bug)
}
