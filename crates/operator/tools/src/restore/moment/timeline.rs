//! What the AOFs of one node can tell of a moment. There is no I/O here.
//!
//! ```text
//!     time 41 | frames | time 42 | frames | time 43          the moment 42 is the place of its time: all before, nothing behind
//! ```
//!
//! The data at that place is a *claim* to the node's slots, for one of three reasons:
//!
//! 1. The node has served the slots when the second began.
//! 2. The node was down, stalled or no primary then, and has served the slots afterwards without getting writes of another node first.
//!    It has to serve for a whole second, because a node that comes back may not know yet that it was replaced.
//! 3. The node was a replica with a link.

use aof::times::{LONGEST_REPEAT, Note, Role, Standing};
use replication::ReplicationId;
use std::ops::Range;
use std::rc::Rc;

/// How many seconds have to begin while a node serves, for reason 2.
const SERVED_TO_CONFIRM: u32 = 2;

/// A place in the files of a node, between two commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub aof: usize,
    pub increment: usize,
    pub at: u64,
}

/// The reason for a claim, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Proof {
    Followed,
    Waited,
    Served,
}

/// The data of a node at the moment.
#[derive(Clone, Debug)]
pub struct Claim {
    pub proof: Proof,
    pub place: Place,
    pub standing: Standing,
    /// The replication id and offset of the data.
    pub history: (ReplicationId, u64),
}

/// A place at which the node has continued a history under another id.
#[derive(Clone, Debug)]
pub struct Branch {
    /// The former id, and the offset up to which the node has that history.
    pub from: (ReplicationId, u64),
    pub place: Place,
    pub second: u64,
    /// The first standing as a primary under the new id. A replica that only hears of the id has none.
    pub standing: Option<Box<Standing>>,
}

/// A FLUSHALL or FLUSHDB.
#[derive(Clone, Debug)]
pub struct Flush {
    /// The last second before it, or 0.
    pub second: u64,
    /// The database of a FLUSHDB.
    pub db: Option<u16>,
    pub place: Place,
    /// A flush that was written without timestamps has no standing, and may be of any later second.
    pub standing: Option<Rc<Standing>>,
}

impl Flush {
    pub fn is_timed(&self) -> bool {
        self.standing.is_some()
    }

    /// Returns whether the node is known to have got the flush from its primary.
    pub fn is_of_replica(&self) -> bool {
        self.standing.as_ref().is_some_and(|it| matches!(it.role, Role::Replica | Role::Unlinked))
    }

    pub fn name(&self) -> String {
        self.db.map_or("FLUSHALL".into(), |db| format!("FLUSHDB {db}"))
    }
}

/// Follows the files of a node from an earlier second to their end.
#[derive(Debug, Default)]
pub struct Timeline {
    pub claims: Vec<Claim>,
    pub branches: Vec<Branch>,
    pub flushes: Vec<Flush>,
    /// Whether the clock has shown the moment twice.
    pub is_repeated: bool,
    /// The first and the last second of the files, and the two around the moment if those do not follow each other.
    pub first: Option<u64>,
    pub last: Option<u64>,
    pub gap: Option<(u64, u64)>,
    pub moment: u64,
    /// The seconds whose flushes are wanted.
    window: Option<Range<u64>>,
    /// Whether the last time holds for the frames that come, and whether the process has run since then.
    is_timed: bool,
    is_running: bool,
    /// Whether the clock has shown the last time before.
    is_set_back: bool,
    standing: Option<Rc<Standing>>,
    history: (ReplicationId, u64),
    /// The id line that waits for its time: the history before it, and its place.
    renamed: Option<((ReplicationId, u64), Place)>,
    /// The claim that reason 2 may confirm.
    waiting: Option<Claim>,
    /// How many seconds in a row have begun while the node served.
    served: u32,
}

impl Timeline {
    pub fn new(moment: u64, window: Option<Range<u64>>) -> Timeline {
        Timeline { moment, window, ..Timeline::default() }
    }

    /// Returns whether any flushes are wanted.
    pub fn wants_flushes(&self) -> bool {
        self.window.is_some()
    }

    fn role(&self) -> Option<Role> {
        self.standing.as_ref().map(|standing| standing.role)
    }

    /// Takes a note that begins at this place.
    pub fn handle_note(&mut self, note: Note, place: Place) {
        match note {
            Note::Time { second, is_repeated } => self.handle_time(second, is_repeated, place),
            Note::Standing(standing) => {
                self.standing = Some(standing.into());
                self.note_promotion();
            }
            Note::Start => self.is_running = false,
            Note::Break => self.handle_break(),
        }
    }

    /// Notes that the data may have changed since the last time, at unknown times.
    pub fn handle_break(&mut self) {
        (self.is_timed, self.standing, self.renamed, self.waiting) = (false, None, None, None);
    }

    /// Takes an id line.
    pub fn handle_history(&mut self, id: ReplicationId, offset: u64, place: Place) {
        if self.renamed.is_some() {
            self.handle_break();
        }
        self.renamed = Some(((self.history.0, offset), place));
        self.history = (id, offset);
    }

    /// Takes a frame, or commands without one, which have no offset.
    pub fn handle_commands(&mut self, has_any: bool, offset: Option<u64>) {
        self.history.1 = offset.unwrap_or(self.history.1);
        if self.renamed.is_some() || offset.is_none() {
            // A server without timestamps has written this.
            self.handle_break();
        }
        if has_any && !matches!(self.role(), Some(Role::Primary | Role::Unsure)) {
            self.waiting = None;
        }
    }

    /// Takes a flush that is among the last commands.
    pub fn handle_flush(&mut self, db: Option<u16>, place: Place) {
        let (second, standing) = (self.last.unwrap_or(0), self.standing.clone().filter(|_| self.is_timed));
        if self.window.as_ref().is_some_and(|window| window.contains(&second)) {
            self.flushes.push(Flush { second, db, place, standing });
        }
    }

    /// Forgets what was found from this place on, because the files lack commands there.
    pub fn forget_from(&mut self, place: Place) {
        self.claims.retain(|claim| claim.place < place);
        self.branches.retain(|branch| branch.place < place);
        self.flushes.retain(|flush| flush.place < place);
    }

    fn handle_time(&mut self, second: u64, is_repeated: bool, place: Place) {
        if let Some((from, place)) =
            self.renamed.take().filter(|((id, _), _)| self.is_timed && *id != self.history.0)
        {
            self.branches.push(Branch { from, place, second, standing: None });
            self.note_promotion();
        }
        if let Some(last) = self.last.filter(|&last| last != second) {
            let is_steady = self.is_timed && self.is_running && last.checked_add(1) == Some(second);
            self.served = if is_steady && self.role() == Some(Role::Primary) { self.served + 1 } else { 0 };
            if second < self.moment && self.moment <= last {
                self.handle_return(second);
            }
            if last < self.moment && self.moment <= second {
                // A clock that is put right skips seconds that it has shown before it was set back.
                self.is_repeated |= is_repeated || self.is_set_back && !is_steady;
                self.gap = (!is_steady).then_some((last, second));
                self.claim(is_steady, place);
            }
            self.confirm();
        }
        self.served *= u32::from(self.is_running);
        (self.first, self.last) = (self.first.or(Some(second)), Some(second));
        (self.is_timed, self.is_running, self.is_set_back) = (true, true, is_repeated);
    }

    /// Notes that the clock was set back to before the moment. If it had jumped over it by days, it was wrong then, and has not shown it yet.
    fn handle_return(&mut self, second: u64) {
        match self.gap.take_if(|&mut (from, to)| from <= second && to - second > LONGEST_REPEAT) {
            Some(_) => (self.claims, self.waiting) = (Vec::new(), None),
            None => self.is_repeated = true,
        }
    }

    /// Notes the claim of the data at this place, where the moment begins.
    fn claim(&mut self, is_steady: bool, place: Place) {
        let Some(standing) = self.standing.as_deref().filter(|_| self.is_timed) else { return };
        let claim = |proof| Claim { proof, place, standing: standing.clone(), history: self.history };
        match standing.role {
            Role::Primary if is_steady => return self.claims.push(claim(Proof::Served)),
            Role::Replica if is_steady => self.claims.push(claim(Proof::Followed)),
            _ => {}
        }
        self.waiting = Some(claim(Proof::Waited));
    }

    /// Confirms the waiting claim for the slots that the node still has, if it has served long enough.
    fn confirm(&mut self) {
        if let Some(now) = self.standing.as_deref().filter(|_| self.served >= SERVED_TO_CONFIRM)
            && let Some(mut claim) = self.waiting.take()
        {
            claim.standing.slots.intersect_with(&now.slots);
            claim.standing.epoch = now.epoch;
            self.claims.push(claim);
        }
    }

    fn note_promotion(&mut self) {
        let standing = self.standing.as_deref().filter(|standing| standing.role == Role::Primary);
        if let Some(branch) = self.branches.last_mut().filter(|branch| branch.standing.is_none()) {
            branch.standing = standing.cloned().map(Box::new);
        }
    }
}

#[cfg(test)]
pub(super) mod tests;
