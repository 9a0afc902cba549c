//! What `--standby` adds to the mirror, and `ringslot promote`.
//!
//! ```text
//!     standby yes: only standby-user writes --ringslot promote--> standby no: all users write, except standby-user
//! ```
//!
//! 1. The nodes decide who may write, so no mirror can touch a promoted standby, however late it wakes up. The mirror only tells why.
//! 2. A [`Checkpoint`] in the marker lets a later run go on without a copy. The same run goes back to it when the target fails over.
//! 3. The mirror tells the target's primaries up to when they have all writes. They compute the lag, so it grows when the mirror is dead.
//!    Where several mirrors share a standby, each tells the time of the one that is furthest behind.

mod checkpoint;
pub mod promote;
mod settings;

pub use checkpoint::{Checkpoint, Holder, Position};
pub use settings::Settings;

use super::fault::{Fault, Step};
use super::nodes::{Node, Side};
use super::{marker, territory};
use crate::pipeline::Pipeline;
use crate::restore::payloads::now_ms;
use crate::terminal::printable_message;
use resp::write_command;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How often the target hears of the lag.
const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Returns whether a node refuses the writes of applications.
pub fn is_standby(node: &Node) -> bool {
    node.info.text("standby") == "1"
}

/// Returns whether all primaries of a side do so.
pub fn are_standbys(side: &Side) -> bool {
    side.serving().into_iter().all(|node| is_standby(&side.nodes()[node]))
}

/// Rule 1: fails if a primary of the target would refuse the mirror's writes.
pub fn check_rights(target: &Side, has_option: bool) -> Step {
    for node in target.nodes().iter().filter(|node| !node.slots.is_empty()) {
        let (address, writer) = (&node.address, node.info.text("standby_user"));
        let why = match (is_standby(node), writer == target.url.login.user()) {
            (false, true) => {
                format!("The target has been promoted, or is no standby: {address} has `standby no`.")
            }
            (true, false) => format!(
                "{address} of the target is a standby, in which only its standby-user \"{}\" may write.",
                printable_message(writer)
            ),
            (true, true) if !has_option => "The target is a standby, so the mirror needs --standby.".into(),
            _ => continue,
        };
        return Err(Fault::Fatal(why));
    }
    Ok(())
}

/// The state of a run with `--standby`.
#[derive(Default)]
pub struct Standby {
    /// The checkpoint to go on from, as soon as both sides have been surveyed. Until then, no other one is made.
    pub rewind: Option<Checkpoint>,
    /// The target has had all writes up to this unix time.
    pub synced_at_ms: Option<u64>,
    reported_at: Option<Instant>,
    /// The names of the markers that the target has had. Only a mirror with a filter can have others beside it.
    markers: BTreeSet<String>,
    /// Since when the source has refused writes, as it does before a planned promotion.
    frozen_since: Option<Instant>,
    /// When the last copy of the definitions that has succeeded began.
    definitions_from: Option<Instant>,
}

impl Standby {
    pub fn new(stored: Option<&Checkpoint>, target: &mut Side) -> Step<Standby> {
        let markers = if target.filter.is_active() { territory::markers(target)? } else { BTreeSet::new() };
        let synced_at_ms = stored.and_then(|stored| stored.synced_at_ms);
        Ok(Standby { rewind: stored.cloned(), synced_at_ms, markers, ..Standby::default() })
    }

    /// Takes a survey of the source. Returns whether a promotion may be waiting for the last definitions.
    pub fn handle_source(&mut self, source: &Side, now: Instant) -> bool {
        self.frozen_since = are_standbys(source).then(|| self.frozen_since.unwrap_or(now));
        self.is_source_frozen() && !self.has_last_definitions()
    }

    pub fn handle_definitions(&mut self, began: Instant) {
        self.definitions_from = Some(began);
    }

    pub fn is_source_frozen(&self) -> bool {
        self.frozen_since.is_some()
    }

    /// Returns whether the definitions were copied after the source had stopped taking writes.
    pub fn has_last_definitions(&self) -> bool {
        self.frozen_since.is_some() && self.definitions_from >= self.frozen_since
    }

    /// Rule 3. A node that does not take the report shows a lag that grows, so a refusal needs no answer here.
    pub fn report(&mut self, target: &mut Side) -> Step {
        let is_due = self.reported_at.is_none_or(|at| at.elapsed() >= REPORT_EVERY);
        let Some(own_ms) = self.synced_at_ms.filter(|_| is_due) else { return Ok(()) };
        let synced_at_ms = own_ms.min(self.synced_by_others_ms(target)?);
        let mut pipeline = Pipeline::default();
        for node in target.serving().into_iter().filter(|&node| is_standby(&target.nodes()[node])) {
            write_command(
                pipeline.push(node, 0, ()),
                ["CONFIG", "SET", "standby-synced-at", &synced_at_ms.to_string()],
            );
        }
        pipeline.run(target, |(), _| ());
        self.reported_at = Some(Instant::now());
        Ok(())
    }

    /// Returns up to when the target has all writes of its other mirrors, which is 0 if one has never had a whole copy.
    fn synced_by_others_ms(&mut self, target: &mut Side) -> Step<u64> {
        let mut earliest_ms = u64::MAX;
        if target.filter.is_active() && are_standbys(target) {
            let (own, user) = (territory::key(&target.filter), target.url.login.user().to_owned());
            self.markers.extend(territory::running(target, Some(&user)));
            for name in self.markers.iter().filter(|name| **name != own) {
                let Some(other) = marker::read(target, name)? else { continue };
                earliest_ms = earliest_ms.min(other.checkpoint.and_then(|it| it.synced_at_ms).unwrap_or(0));
            }
        }
        Ok(earliest_ms)
    }
}

/// Returns the unix time of a past moment.
pub fn unix_ms(moment: Instant) -> u64 {
    now_ms().saturating_sub(moment.elapsed().as_millis() as u64)
}
