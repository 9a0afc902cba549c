//! The target of a hand-over with sync commit. `moves/imports.rs` has the import itself.
//!
//! ```text
//!     Introduced --the source names our record--> Open --> Asked --its gift--> Taking --the change succeeds--> taken
//!          '--no answer, and no record here: an ordinary import           '--the term ends--> undecided: the keys stay
//! ```
//!
//! 1. An import belongs to one term of one process. So a leader without it knows that it will never be taken.
//! 2. The shell asks for the grant when the keys are committed. So each later leader has them if its record has the slots.
//! 3. An import deletes the old keys of its slots. So it is not opened while the record has one of them, or
//!    while their keys are being saved.
//! 4. Once it has asked, an import may have the only copy that is left. So it does not end with its link or its source, but when the
//!    source's record is known. A gift in that record is as good as the grant.

use super::message::{Kind, Message, NO_RECORD};
use super::{INTRODUCTIONS, number_of};
use crate::membership::nodes::NodeKey;
use crate::step::{Action, Step, View};
use crate::sync::SyncCommit;
use crate::sync::holdings::{Deal, MOST_DEALS, Party, Wish};
use crate::sync::record::Record;
use crate::{ImportError, LogLevel, Output, Takeover};
use slot::SlotSet;

/// For how many ticks a node that could make a record waits to hear that the source has one.
const CURIOSITY: u64 = 10;
/// For how many ticks the grant may be on its way when the source has asked for its gift.
const PATIENCE: u64 = 20;

#[derive(Debug)]
pub(super) struct Import {
    job: u64,
    slots: SlotSet,
    source: NodeKey,
    stage: Stage,
    /// The tick at which the import has begun.
    since: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Whether the source has said that it has a record.
    Introduced(bool),
    /// With the source, and the tick at which it has first asked for its gift.
    Open(Party, Option<u64>),
    Asked(Request),
    Taking,
    Failed(ImportError),
}

/// The request for the grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Request {
    source: Party,
    /// The tick at which it was sent.
    since: u64,
    /// The tick at which this node has first heard of the gift.
    given_at: Option<u64>,
    /// Whether the link is lost, so that no grant will come.
    is_lost: bool,
}

/// What sync commit says to an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The import has nothing to do with the mode.
    Ordinary,
    Waits,
    Open,
    /// The source's record decides.
    Asked,
    /// Only the record decides.
    Taking,
    Failed(ImportError),
}

impl SyncCommit {
    /// Rule 4: notes that an import asks for its slots. The in-sync set has their keys, and the stream has them at this offset.
    pub fn await_grant(&mut self, cx: &mut Step<'_>, number: u64, offset: u64) {
        let Some(import) = self.transfers.imports.get_mut(&number) else { return };
        if let (Stage::Open(source, given_at), job) = (import.stage, import.job) {
            import.stage = Stage::Asked(Request { source, since: cx.ticks, given_at, is_lost: false });
            // The change that takes the slots saves the mark.
            self.marks.note(job, offset);
            let mark = crate::sync::message::Message::Imported { job, offset };
            cx.replicas().for_each(|(_, node)| self.send_sync(cx, node.id, &mark));
        }
    }

    /// Notes that the link of an import is lost. Returns whether the import has asked for its slots, and so goes on.
    pub fn handle_grant_lost(&mut self, number: u64) -> bool {
        let import = self.transfers.imports.get_mut(&number);
        let Some(Import { stage: Stage::Asked(request), .. }) = import else { return false };
        request.is_lost = true;
        true
    }

    /// Notes that an import has been given up.
    pub fn refuse_gift(&mut self, number: u64) {
        if let Some(import) = self.transfers.imports.get_mut(&number) {
            import.stage = Stage::Failed(ImportError::TooLate);
        }
    }

    /// Returns the imports that have asked, and whose grant is overdue.
    pub(super) fn unanswered_imports(&self, cx: &View<'_>) -> impl Iterator<Item = Deal> + '_ {
        let ticks = cx.ticks;
        self.transfers.imports.values().filter_map(move |import| match import.stage {
            Stage::Asked(request) if request.is_lost || ticks >= request.since + CURIOSITY => {
                Some(Deal { job: import.job, other: request.source })
            }
            _ => None,
        })
    }

    /// Rule 4: takes a record of a source that a majority has stored. Its `leader` has told it, or this node has fenced it.
    pub(super) fn review_asked_imports(&mut self, cx: &View<'_>, record: &Record, leader: Option<NodeKey>) {
        for import in self.transfers.imports.values_mut() {
            let Stage::Asked(request) = &mut import.stage else { continue };
            if request.source.record != record.name {
                continue;
            }
            if record.holdings.deal_of(import.job).is_some() {
                request.given_at.get_or_insert(cx.ticks);
            } else if request.given_at.is_none() && (request.is_lost || leader != Some(import.source)) {
                import.stage = Stage::Failed(ImportError::SourceFailed);
            }
        }
    }

    /// Notes an import that has begun, if it may fall under these rules.
    pub fn note_import(
        &mut self,
        cx: &mut Step<'_>,
        number: u64,
        name: &str,
        slots: &SlotSet,
        source: NodeKey,
    ) {
        if self.has_record() || cx.settings.sync_commit {
            let (job, slots, since) = (number_of(name), slots.clone(), cx.ticks);
            self.transfers
                .imports
                .insert(number, Import { job, slots, source, stage: Stage::Introduced(false), since });
            self.introduce(cx, job, source);
        }
    }

    pub fn forget_import(&mut self, number: u64) {
        self.transfers.imports.remove(&number);
    }

    /// Returns whether a source waits for this node's first record.
    pub fn is_offered_slots(&self) -> bool {
        self.transfers.imports.values().any(|import| import.stage == Stage::Introduced(true))
    }

    pub fn admission_of(&self, number: u64) -> Admission {
        match self.transfers.imports.get(&number).map(|import| import.stage) {
            None if self.has_record() => Admission::Failed(ImportError::OtherMode),
            None => Admission::Ordinary,
            Some(Stage::Introduced(_)) => Admission::Waits,
            Some(Stage::Open(..)) => Admission::Open,
            Some(Stage::Asked(_)) => Admission::Asked,
            Some(Stage::Taking) => Admission::Taking,
            Some(Stage::Failed(error)) => Admission::Failed(error),
        }
    }

    /// Wishes to take the slots of an open import, which the source has granted.
    pub fn take_gift(&mut self, number: u64) {
        let Some(import) = self.transfers.imports.get_mut(&number) else { return };
        if let Stage::Open(other, _) | Stage::Asked(Request { source: other, .. }) = import.stage {
            let wish = Wish::Take(Deal { job: import.job, other }, Box::new(import.slots.clone()));
            import.stage = Stage::Taking;
            self.transfers.wish(wish);
        }
    }

    pub(super) fn tick_imports(&mut self, cx: &mut Step<'_>) {
        let (ticks, has_record, mut unanswered) = (cx.ticks, self.has_record(), Vec::new());
        let obstacle = if self.lacks_replicas_for_import(cx) {
            ImportError::LacksReplicas
        } else {
            ImportError::OtherMode
        };
        let mut given = Vec::new();
        self.transfers.imports.retain(|&number, import| {
            match import.stage {
                Stage::Introduced(false) if !has_record && ticks > import.since + CURIOSITY => return false,
                Stage::Introduced(_) if ticks >= import.since + INTRODUCTIONS / 2 => {
                    import.stage = Stage::Failed(obstacle)
                }
                Stage::Introduced(_) => unanswered.push((import.job, import.source)),
                Stage::Open(_, Some(asked)) if ticks > asked + PATIENCE => {
                    import.stage = Stage::Failed(ImportError::TooLate)
                }
                Stage::Asked(Request { given_at: Some(tick), is_lost, .. })
                    if is_lost || ticks > tick + PATIENCE =>
                {
                    given.push(number)
                }
                _ => {}
            }
            true
        });
        given.into_iter().for_each(|number| self.take_gift(number));
        unanswered.into_iter().for_each(|(job, source)| self.introduce(cx, job, source));
    }

    /// Rule 1.
    pub(super) fn end_imports(&mut self, cx: &mut Step<'_>) {
        let mut undecided = Vec::new();
        for (&number, import) in &mut self.transfers.imports {
            match import.stage {
                Stage::Open(..) | Stage::Asked(_) => import.stage = Stage::Failed(ImportError::Failover),
                Stage::Taking => undecided.push(number),
                Stage::Introduced(_) | Stage::Failed(_) => {}
            }
        }
        for number in undecided {
            self.forget_import(number);
            cx.act(Action::EndImport(number));
            cx.stage(Output::Takeover(number, Takeover::Failed(ImportError::Undecided)));
        }
    }

    pub(super) fn receive_offered(&mut self, cx: &View<'_>, message: Message) {
        let is_named = message.to.record == self.party(cx).record;
        let is_fit = is_named && !self.lacks_replicas_for_import(cx) && !self.requests.wants_end();
        let open = self.transfers.imports.len();
        let lead = self
            .transfers
            .lead
            .as_ref()
            .filter(|lead| is_fit && lead.holdings.receipts.len() + open <= MOST_DEALS);
        let is_meant =
            |import: &&mut Import| import.job == message.job && matches!(import.stage, Stage::Introduced(_));
        if let Some(import) = self.transfers.imports.values_mut().find(is_meant) {
            // Rule 3.
            let is_free = lead.is_some_and(|lead| {
                !lead.holdings.kept().intersects(&import.slots)
                    && !lead.strays.slots.intersects(&import.slots)
            });
            import.stage = match is_free {
                true => Stage::Open(message.from, None),
                false => Stage::Introduced(true),
            };
        }
    }

    /// Handles the question for a gift for which the record has no receipt.
    pub(super) fn receive_given(&mut self, cx: &View<'_>, deal: Deal) {
        let import = self.transfers.imports.values_mut().find(|import| import.job == deal.job);
        match import.map(|import| &mut import.stage) {
            Some(Stage::Open(_, asked) | Stage::Asked(Request { given_at: asked, .. })) => {
                _ = asked.get_or_insert(cx.ticks)
            }
            Some(Stage::Introduced(_) | Stage::Taking) => {}
            Some(Stage::Failed(_)) | None => self.transfers.wish(Wish::Refuse(deal)),
        }
    }

    pub(super) fn note_taken(&mut self, cx: &mut Step<'_>, deal: Deal) {
        let Some((&number, import)) =
            self.transfers.imports.iter().find(|(_, import)| import.job == deal.job)
        else {
            return;
        };
        let text = format!("Took over {} slot(s) from the shard {}", import.slots.len(), deal.other.shard);
        cx.log(LogLevel::Notice, text);
        self.forget_import(number);
        cx.act(Action::EndImport(number));
        cx.stage(Output::Takeover(number, Takeover::Taken));
    }

    /// Returns whether `min-sync-replicas` forbids an import. A shard that grows gets its replicas after its first slot.
    fn lacks_replicas_for_import(&self, cx: &View<'_>) -> bool {
        self.status.lacks_replicas && !(cx.me().slots.is_empty() && cx.facts.is_growing)
    }

    fn introduce(&mut self, cx: &mut Step<'_>, job: u64, source: NodeKey) {
        let Some(node) = cx.nodes.get(source) else { return };
        let to = Party { record: NO_RECORD, shard: node.shard };
        self.tell_node(cx, source, Message { kind: Kind::Expected, job, from: self.party(cx), to });
    }
}
