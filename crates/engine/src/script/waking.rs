//! Long scripts on a core that holds the slices of parked cores.
//!
//! ```text
//!     the script becomes long --> it is rolled back --> the other cores wake --> it begins again, on the core of its slice
//! ```
//!
//! No slice can leave a core while a script is suspended there. Without the rollback, the script would hold up all of them.
//!
//! 1. A script that uses several slices wakes no core: with all cores active, it would take all keys of the node.
//! 2. On a core with all slices, a script needs an undo record only for this rollback. So it records its changes only in its first
//!    calls, after a long call, or if it was suspended before its first write. Any other call costs what it costs with one core.
//! 3. A script without its record runs to its end where it is.

use super::call::{may_change, needs_only_its_keys};
use super::{name_of, Mode, Running, Scope, Undo, Why};
use crate::{Engine, How};
use commands::table::Trait;
use commands::Command;
use resp::Args;
use slot::{home_of, Slot};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// A script is long when it has used up so many steps. A thread that loses its processor uses up one, however long it waits.
const LONG_STEPS: u32 = 4;
/// How many writing calls of a new script record their changes.
const FIRST_CALLS: u16 = 100;
/// How many do so after a long call.
const CALLS_AFTER_LONG: u16 = 10_000;
/// A core that has seen more scripts than this takes all of them for new again.
const MOST_SCRIPTS: usize = 4_096;

/// How many further calls of each script record their changes (rule 2), by a hash of the script's name.
#[derive(Default)]
pub(super) struct RecordedCalls(BTreeMap<u64, u16>);

impl RecordedCalls {
    fn of(&mut self, running: &Running) -> &mut u16 {
        if self.0.len() > MOST_SCRIPTS {
            self.0.clear();
        }
        let mut hasher = DefaultHasher::new();
        match running.sha {
            Some(sha) => sha.hash(&mut hasher),
            None => running.name.hash(&mut hasher),
        }
        self.0.entry(hasher.finish()).or_insert(FIRST_CALLS)
    }

    /// Counts a call that is about to write. Returns whether it records its changes.
    fn count(&mut self, running: &Running) -> bool {
        let left = self.of(running);
        std::mem::replace(left, left.saturating_sub(1)) > 0
    }

    /// Notes that a call has ended, or was rolled back. Its record had `copied` so many bytes of large values.
    pub fn note_end(&mut self, running: &Running, copied: usize) {
        if running.is_long() {
            *self.of(running) = CALLS_AFTER_LONG;
        } else if copied > 0 {
            // The copies take longer than the script.
            *self.of(running) = 0;
        }
    }
}

impl Running {
    fn is_long(&self) -> bool {
        self.full_steps >= LONG_STEPS
    }
}

impl Engine {
    /// Returns whether a script is suspended that has run for about eight milliseconds or more.
    pub fn has_long_script(&self) -> bool {
        self.scripts.running.as_ref().is_some_and(|running| running.is_long())
    }

    /// Returns whether a script is suspended that leaves the keys of other cores to them.
    pub fn script_spares_other_cores(&self) -> bool {
        self.scripts.running.as_ref().is_some_and(|running| running.mode != Mode::AllKeys)
    }

    /// Rolls the suspended script back if that is possible, and if it would hold up fewer keys with all cores active. Returns
    /// whether it did.
    pub fn roll_back_for_waking(&mut self) -> bool {
        let reaching = &self.scripts.reaching;
        let Some(mut running) = self.scripts.running.take_if(|running| {
            running.only_slice.is_some() && !reaching.has(|| name_of(running.sha, &running.name))
        }) else {
            return false;
        };
        let mut scripting = self.scripts.scripting.take().expect("it runs the script");
        self.roll_script_back(&mut scripting, &mut running);
        self.scripts.recorded_calls.note_end(&running, 0);
        (self.scripts.scripting, self.scripts.spare) = (Some(scripting), Some(running));
        true
    }

    /// Returns the one slice that a beginning script needs, if this core holds further ones and the script could wait for them to leave.
    pub(super) fn only_slice_of(&self, running: &Running, how: How) -> Option<u8> {
        let may_wait = !how.at_once
            && running.session.stream.is_none()
            && matches!(running.mode, Mode::AllKeys | Mode::Undoable(Scope::Core | Scope::NamedSlots));
        if !may_wait || self.keyspace.slices().count_ones() < 2 {
            return None;
        }
        let setup = self.keyspace.setup();
        let mut slices = running.slots.iter().map(|&slot| home_of(slot, setup.cores));
        let first = slices.next().unwrap_or(setup.core);
        slices.all(|slice| slice == first).then_some(first)
    }

    /// Applies rules 1 and 2 before a command of a script runs. `slot` is that of the command's first key.
    #[inline]
    pub(super) fn review_waking(
        &mut self,
        running: &mut Running,
        row: &Command,
        args: Args<'_>,
        slot: Option<Slot>,
    ) {
        let Some(slice) = running.only_slice else { return };
        let stays_in_slice = (needs_only_its_keys(row, args) || row.has(Trait::WaitsForReplicas))
            && slot.is_none_or(|slot| home_of(slot, self.keyspace.setup().cores) == slice);
        let is_first_write = may_change(row) && running.undo.as_ref().is_some_and(Undo::is_empty);
        let may_skip_record = is_first_write && running.mode == Mode::AllKeys && !running.was_suspended;
        if !stays_in_slice || may_skip_record && !self.scripts.recorded_calls.count(running) {
            self.forgo_waking(running);
        }
    }

    /// Lets a script run to its end without waking a core. With all keys it needs no undo record then, except for a snapshot.
    pub(super) fn forgo_waking(&mut self, running: &mut Running) {
        running.only_slice = None;
        if running.mode != Mode::AllKeys || running.records_for_snapshot {
            return;
        }
        let copied = self.commit_script(running);
        if copied > 0 {
            self.scripts.recorded_calls.note_end(running, copied);
            self.scripts.reaching.remember(name_of(running.sha, &running.name), Why::LargeValues, copied);
        }
    }
}
