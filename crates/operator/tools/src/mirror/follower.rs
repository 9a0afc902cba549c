//! The loop of the mirror. Each round surveys both sides if that is due, handles a batch of each shard's changes, and then does a
//! part of a snapshot or of a sweep.
//!
//! 1. One thread writes to the target, and it awaits all replies before its next step. So the steps take effect in their order.
//! 2. Keys are dumped only while all shards are in step with the last survey. So no older snapshot overwrites a dump, and the
//!    offsets of a dump are those of the stream that is followed.
//! 3. While the source is down, what it has sent before still reaches the target.
//! 4. Once another client has written to the target, the mirror stops before a snapshot or a sweep, except with `--replace`.
//!    A deletion then makes its slot stale, and so stops it, too.

use super::Options;
use super::changes::{Part, Room};
use super::copy::{Compared, Copier, Difference, ExpiryScan, MISSING, Sweep};
use super::definitions::Definitions;
use super::ending::{Ending, Next};
use super::fault::{Fault, Step};
use super::lineage::Lineage;
use super::marker::{Marker, REMEDY};
use super::nodes::{Changes, Side};
use super::report::{Progress, Report};
use super::shard::{Feeding, Shard, resting_slots};
use super::standby::{self, Checkpoint, Holder, Settings, Standby};
use crate::members::{ranges, read_ranges};
use crate::terminal::say;
use slot::SlotSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

const SURVEY_EVERY: Duration = Duration::from_millis(200);
const DEFINITIONS_EVERY: Duration = Duration::from_secs(5);
/// A source that no survey has reached for so long counts as down.
const DOWN_AFTER: Duration = Duration::from_secs(2);
/// The pause after a round without work, and after one with trouble.
const IDLE: Duration = Duration::from_millis(5);
const RETRY: Duration = Duration::from_millis(100);
/// How long the start waits for a side whose nodes answer, but do not serve.
const START_WITHIN: Duration = Duration::from_secs(30);
/// How many shards are asked for a snapshot at a time. All but one wait in their spools.
const SNAPSHOTS_AT_ONCE: usize = 4;

pub struct Follower<'a> {
    options: &'a Options,
    source: Side,
    copier: Copier,
    feeding: Feeding,
    shards: Vec<Shard>,
    sweep: Option<Sweep>,
    standby: Option<Standby>,
    expiry_scan: Option<ExpiryScan>,
    /// The slots whose keys were listed for a FLUSHDB since the last survey of the target.
    flushed: SlotSet,
    definitions: Definitions,
    ending: Option<Ending>,
    report: Report,
    survey_at: Instant,
    definitions_at: Instant,
    /// Since when the surveys of the source have failed.
    failing_since: Option<Instant>,
    writes: u64,
}

impl<'a> Follower<'a> {
    pub fn new(options: &'a Options, source: Side, target: Side, room: Room, report: Report) -> Follower<'a> {
        Follower {
            definitions: Definitions::new(options, &target),
            options,
            source,
            copier: Copier::new(target, options.allow_evictions),
            feeding: Feeding { room, uses_psync: !options.scan },
            shards: Vec::new(),
            sweep: None,
            standby: None,
            expiry_scan: None,
            flushed: SlotSet::new(),
            ending: None,
            report,
            survey_at: Instant::now(),
            definitions_at: Instant::now(),
            failing_since: None,
            writes: 0,
        }
    }

    /// Follows the source until `is_ending` is set and the target has everything.
    pub fn run(mut self, is_ending: &AtomicBool) -> Step {
        let began = Instant::now();
        while let Err(fault) = self.start() {
            match self.options.standby || began.elapsed() < START_WITHIN {
                true => self.outlast(fault)?,
                false => return Err(fault),
            }
        }
        for side in [&self.source, &self.copier.target] {
            for why in side.unknown_hosts() {
                self.report.note(&format!(
                    "The mirror cannot tell whether a host belongs to the {}: {why}",
                    side.name
                ));
            }
        }
        loop {
            if self.ending.is_none() && is_ending.load(Ordering::Relaxed) {
                self.report
                    .note("Finishing as soon as the source gets no more writes. A second signal gives up.");
                self.ending = Some(Ending::new(Instant::now()));
            }
            match self.round().and_then(|()| self.try_to_finish()) {
                Ok(true) => return Ok(()),
                Ok(false) => self.show(None),
                Err(fault) => self.outlast(fault)?,
            }
        }
    }

    /// Pauses after a passing fault, and fails with any other.
    fn outlast(&mut self, fault: Fault) -> Step {
        let Fault::Passing(why) = fault else { return Err(fault) };
        self.show(Some(why));
        sleep(RETRY);
        Ok(())
    }

    /// Checks that the target may be overwritten. Nothing is written yet.
    fn start(&mut self) -> Step {
        let (source, target) = (&mut self.source, &mut self.copier.target);
        source.survey()?;
        target.survey()?;
        self.copier.marker = Marker::checked(source, target, self.options)?;
        self.copier.marker.lineage = Lineage::of(source);
        if source.filter.takes_database(0) && !source.filter.takes_indexes() && !self.options.skip_indexes {
            self.report.note("Search indexes are left out, because they exist only in database 0.");
        }
        if let Some(advice) = super::family::advice(source, target) {
            self.report.note(&advice);
        }
        if self.options.standby {
            Settings::limitation(source, target)?.into_iter().for_each(|note| self.report.note(note));
            let stored = self.copier.marker.checkpoint.as_ref();
            self.standby = Some(Standby::new(stored, target)?);
            // No command lists the hashes whose fields expire.
            match stored.map(|stored| stored.has_field_expiry) {
                Some(true) => self.copier.expiries.suspect_all(Part::Field, u64::MAX),
                Some(false) => self.expiry_scan = Some(ExpiryScan::begin(&mut self.copier)),
                None => {}
            }
        }
        Ok(())
    }

    fn round(&mut self) -> Step {
        if Instant::now() >= self.survey_at || self.copier.target.trouble().is_some() {
            self.survey()?;
        }
        let began = Instant::now();
        let mut has_worked = self.follow()?;
        if self.ending.as_mut().is_some_and(|ending| ending.poll_hurry(Instant::now())) {
            self.copier.tracker.end_rests();
        }
        if self.are_sides_well() && began >= self.definitions_at {
            self.copy_definitions()?;
        }
        self.refuse_forbidden_copy()?;
        // Copying gets as much time as following, so that it ends under any load.
        let until = Instant::now() + began.elapsed();
        while self.copier.target.trouble().is_none()
            && (self.load_some()? || self.sweep_some()? || self.scan_some()?)
        {
            has_worked = true;
            if Instant::now() >= until {
                break;
            }
        }
        if !has_worked {
            self.copier.marker.settle(&mut self.copier.target)?;
            sleep(IDLE);
            // Without other work, a slow survey delays nothing.
            self.survey_at = self.survey_at.min(Instant::now() + SURVEY_EVERY);
        }
        self.copier.target.trouble().map_or(Ok(()), |why| Err(Fault::Passing(why.into())))
    }

    /// Rule 4.
    fn refuse_forbidden_copy(&self) -> Step {
        let tracker = &self.copier.tracker;
        let is_due = || {
            !tracker.stale().is_empty()
                || !tracker.swept().is_empty()
                || self.shards.iter().any(Shard::has_snapshot)
        };
        match self.copier.marker.forbids_deletions() && is_due() {
            true => Err(Fault::Fatal(format!(
                "Other clients have written to the target, so the mirror stops before it deletes keys. {REMEDY}"
            ))),
            false => Ok(()),
        }
    }

    /// Surveys both sides. Fails if the target cannot be written.
    fn survey(&mut self) -> Step {
        let began = Instant::now();
        let of_target = self.survey_target();
        match &of_target {
            Err(Fault::Passing(why)) => self.copier.target.set_trouble(why),
            other => other.clone()?,
        }
        match self.survey_source() {
            Ok(()) => self.failing_since = None,
            Err(Fault::Passing(why)) => {
                self.source.set_trouble(&why);
                self.failing_since.get_or_insert(began);
            }
            fatal => return fatal,
        }
        // Surveys of large or distant clusters must leave time for the work.
        self.survey_at = Instant::now() + SURVEY_EVERY.max(began.elapsed() * 3);
        of_target
    }

    fn survey_target(&mut self) -> Step {
        let Copier { target, marker, .. } = &mut self.copier;
        let (had_trouble, had_other_writers) = (target.trouble().is_some(), marker.has_other_writers());
        let mut changes = target.survey()?;
        standby::check_rights(target, self.options.standby)?;
        marker.handle_survey(target, &changes, had_trouble);
        if marker.has_other_writers() && !had_other_writers {
            self.report.note(
                "The target has got writes that the mirror has not sent. The source's writes overwrite them.",
            );
            if target.filter.is_active() {
                self.report.note(
                    "If these are writes to keys that the filters leave out, start the mirror with --shared.",
                );
            }
        }
        if let Some(node) = changes.evicting.as_ref().filter(|_| !self.options.allow_evictions) {
            return Err(Fault::Fatal(format!(
                "{node} of the target has evicted keys. Raise its maxmemory, and start again. For a cache, add --allow-evictions."
            )));
        }
        if !changes.lost.is_empty() {
            self.report.note(&format!(
                "The target may have lost writes, so {} slots are copied again.",
                changes.lost.len()
            ));
            self.copier.tracker.doubt_slots(&changes.lost);
        }
        // SCAN may miss the keys of a slot that moves.
        if self.expiry_scan.is_some() && !changes.moved.is_empty() {
            self.expiry_scan = Some(ExpiryScan::begin(&mut self.copier));
        }
        let mut listed = std::mem::replace(&mut self.flushed, SlotSet::new());
        listed.union_with(self.copier.tracker.swept());
        for slots in self.shards.iter_mut().filter_map(|shard| shard.load()?.handle_survey()) {
            listed.union_with(slots);
        }
        changes.moved.intersect_with(&listed);
        self.copier.tracker.doubt_slots(&changes.moved);
        self.renew_checkpoint(&changes);
        self.copier.marker.keep(&mut self.copier.target)?;
        self.standby.iter_mut().try_for_each(|standby| standby.report(&mut self.copier.target))
    }

    /// Takes a survey of the target, which has come after all replies to writes.
    fn renew_checkpoint(&mut self, changes: &Changes) {
        let (caught_up_to, slots_left) = (self.caught_up_to(), self.slots_left().len());
        let (Some(standby), Copier { target, tracker, marker, expiries, .. }) =
            (&mut self.standby, &mut self.copier)
        else {
            return;
        };
        if !changes.lost.is_empty() {
            standby.rewind = marker.checkpoint.clone().filter(|_| !changes.is_spoiled);
        }
        let synced_at_ms = caught_up_to.and_then(|time| tracker.handle_judged(standby::unix_ms(time)));
        standby.synced_at_ms = synced_at_ms.or(standby.synced_at_ms);
        if standby.rewind.is_some() {
            return;
        }
        let unsettled = tracker.unsettled();
        let checkpoint = Checkpoint {
            synced_at_ms: standby.synced_at_ms,
            slots_left,
            has_last_definitions: standby.has_last_definitions(),
            has_field_expiry: expiries.has_fields(),
            positions: self.shards.iter().filter_map(|shard| shard.position(&unsettled)).collect(),
            holders: target
                .nodes()
                .iter()
                .map(|node| Holder::of(&node.info, &resting_slots(target, node)))
                .collect(),
        };
        if marker.checkpoint.as_ref().is_none_or(|earlier| checkpoint.outdates(earlier)) {
            marker.checkpoint = Some(checkpoint);
        }
    }

    /// Lets those shards go on from a checkpoint that have stale slots, and need no copy then. Both sides have just been surveyed.
    fn rewind(&mut self, checkpoint: &Checkpoint) {
        let (source, Copier { target, tracker, .. }) = (&self.source, &mut self.copier);
        let (mut kept, mut spared) = (SlotSet::new(), 0);
        target.nodes().iter().for_each(|node| {
            kept.union_with(&checkpoint.kept_slots(&node.info, &resting_slots(target, node)))
        });
        for node in source.nodes() {
            let Some(position) = checkpoint.position(&node.info) else { continue };
            let mut slots = read_ranges(&position.slots);
            slots.intersect_with(&kept);
            slots.intersect_with(&resting_slots(source, node));
            if !slots.intersects(tracker.stale()) {
                continue;
            }
            if !position.is_in_backlog(&node.info) {
                self.report.note(&format!(
                    "The backlog of {} lacks the writes since the checkpoint. Raise its repl-backlog-size.",
                    node.address
                ));
                continue;
            }
            self.shards
                .extract_if(.., |shard| shard.follows(node))
                .for_each(|shard| tracker.doubt_slots(shard.slots()));
            tracker.handle_checkpoint(&slots, node.info.offset());
            self.shards.push(Shard::open(source, node, &self.feeding, Some(position)));
            spared += slots.len();
        }
        if spared > 0 {
            self.report.note(&format!(
                "{spared} slots go on from the checkpoint, so only their changed keys are copied."
            ));
        }
    }

    fn survey_source(&mut self) -> Step {
        let began = Instant::now();
        self.source.survey()?;
        // The source's name or address may have been given to the target.
        self.source.refuse_same(&self.copier.target)?;
        match self.copier.marker.lineage.check(&mut self.source, &mut self.copier.target) {
            lost @ Err(Fault::Fatal(_)) => return self.drain().and(lost),
            checked => checked?,
        }
        self.copier.marker.lineage = Lineage::of(&self.source);
        if let Some(standby) = &mut self.standby {
            if standby.handle_source(&self.source, began) {
                self.definitions_at = began;
            }
            if standby.is_source_frozen() {
                self.copier.tracker.end_rests();
            }
            // The survey of the target has also closed the connections of an earlier run.
            match standby.rewind.take_if(|_| self.copier.target.trouble().is_none()) {
                Some(checkpoint) => self.rewind(&checkpoint),
                None if standby.rewind.is_some() && self.shards.is_empty() => return Ok(()),
                None => {}
            }
        }
        let source = &self.source;
        let (mut former, mut new) = (std::mem::take(&mut self.shards), Vec::new());
        for node in source.nodes().iter().filter(|node| !node.slots.is_empty()) {
            let is_orphan = |shard: &Shard| !source.nodes().iter().any(|node| shard.follows(node));
            let own = former.iter().position(|shard| shard.follows(node));
            match own
                .or_else(|| former.iter().position(|shard| is_orphan(shard) && shard.is_continued_by(node)))
            {
                Some(index) => {
                    let mut shard = former.remove(index);
                    shard.handle_survey(source, node, began, &self.feeding, &mut self.copier);
                    self.shards.push(shard);
                }
                None => new.push(node),
            }
        }
        former.iter().for_each(|shard| self.copier.tracker.doubt_slots(shard.slots()));
        let room =
            SNAPSHOTS_AT_ONCE.saturating_sub(self.shards.iter().filter(|shard| shard.is_starting()).count());
        self.shards
            .extend(new.into_iter().take(room).map(|node| Shard::open(source, node, &self.feeding, None)));
        Ok(())
    }

    /// Rule 3, before the mirror stops: the spools may be the last copy of their writes.
    fn drain(&mut self) -> Step {
        for shard in &mut self.shards {
            shard.close();
            while self.copier.target.trouble().is_none() && shard.follow(&mut self.copier, false)?.is_some() {
            }
        }
        Ok(())
    }

    fn are_sides_well(&self) -> bool {
        self.source.trouble().or(self.copier.target.trouble()).is_none()
    }

    /// Rule 2.
    fn can_dump(&self) -> bool {
        self.are_sides_well()
            && self.shards.len() == self.source.serving().len()
            && self.shards.iter().all(Shard::is_in_step)
    }

    /// Handles a batch of each shard, and the keys that are due. Returns whether there were changes.
    fn follow(&mut self) -> Step<bool> {
        let awaits_survey =
            self.source.is_cluster() && self.failing_since.is_none_or(|since| since.elapsed() < DOWN_AFTER);
        let mut has_worked = false;
        for index in 0..self.shards.len() {
            let shard = &mut self.shards[index];
            shard.poll_feed(&mut self.copier.tracker, &mut self.report, self.options.standby)?;
            if self.copier.target.trouble().is_some() {
                break;
            }
            if let Some(seen) = shard.follow(&mut self.copier, awaits_survey)? {
                (has_worked, self.writes) = (true, self.writes + seen.writes);
                if seen.has_flush {
                    self.flushed.union_with(shard.slots());
                }
                if seen.has_definitions || seen.has_flush {
                    self.definitions_at = self.definitions_at.min(Instant::now() + SURVEY_EVERY);
                }
                if let Some((ending, key)) = self.ending.as_mut().zip(seen.written) {
                    ending.handle_write(key, Instant::now());
                }
            }
            if self.copier.tracker.due_keys() > 0 && self.can_dump() {
                self.copier.copy_due(&mut self.source, !self.shards.iter().all(Shard::uses_events))?;
            }
        }
        Ok(has_worked)
    }

    fn copy_definitions(&mut self) -> Step {
        let (began, marker) = (Instant::now(), &mut self.copier.marker);
        let copied = self.definitions.copy(&mut self.source, &mut self.copier.target, marker);
        self.definitions_at = Instant::now() + DEFINITIONS_EVERY.max(began.elapsed() * 10);
        copied.inspect(|()| self.standby.iter_mut().for_each(|standby| standby.handle_definitions(began)))
    }

    /// Goes on with the snapshot that has begun, or begins the next one. Returns whether there was work.
    fn load_some(&mut self) -> Step<bool> {
        let begun = self.shards.iter_mut().position(|shard| shard.load().is_some());
        match begun.or_else(|| self.shards.iter().position(Shard::has_snapshot)) {
            Some(index) => {
                self.shards[index].load_some(&mut self.source, &mut self.copier, &self.feeding.room)
            }
            None => Ok(false),
        }
    }

    /// Goes on with the scan of expiries. Returns whether there was work.
    fn scan_some(&mut self) -> Step<bool> {
        let Some(scan) = &mut self.expiry_scan else { return Ok(false) };
        if !scan.step(&mut self.copier)? {
            self.expiry_scan = None;
        }
        Ok(true)
    }

    /// Returns the stale slots that move on neither side.
    fn sweepable(&self) -> SlotSet {
        let mut slots = self.copier.tracker.stale().clone();
        slots.difference_with(self.source.moving());
        slots.difference_with(self.copier.target.moving());
        slots
    }

    /// Goes on with the sweep, or begins one for the stale slots. Returns whether there was work.
    fn sweep_some(&mut self) -> Step<bool> {
        if !self.can_dump() {
            return Ok(false);
        }
        if self.copier.tracker.swept().is_empty() {
            let (slots, has_everything) = (self.sweepable(), self.is_settled());
            self.copier.crowding.handle_end_of_copies(has_everything);
            // One key is the marker.
            if !slots.is_empty() && self.copier.target.keys() > 1 {
                self.copier.crowding.handle_old_keys();
            }
            self.copier.tracker.begin_sweep(&slots);
            self.sweep = (!slots.is_empty()).then(|| Sweep::new(&self.source, &self.copier.target, &slots));
        }
        self.refuse_forbidden_copy()?;
        let Some(sweep) = &mut self.sweep else { return Ok(false) };
        match sweep.step(&mut self.source, &mut self.copier.target, self.copier.tracker.swept())? {
            Some(compared) => self.mend(compared)?,
            None => {
                // The survey tells the offsets of the end, and which slots have moved meanwhile.
                self.survey()?;
                if self.can_dump() {
                    self.shards.iter().for_each(|shard| {
                        self.copier.tracker.end_sweep(shard.slots(), shard.surveyed_offset())
                    });
                }
            }
        }
        Ok(true)
    }

    fn mend(&mut self, compared: Vec<Compared>) -> Step {
        if compared.iter().any(|one| matches!(&one.result, Ok((dump, Some(_))) if dump.value.is_none())) {
            self.copier.prepare_deletions();
        }
        for Compared { key, result } in compared {
            match result {
                Ok((dump, Some(difference))) => {
                    // Only differences show the writers whose commands cause no events.
                    let is_evicted = difference == MISSING && self.may_have_evicted();
                    if let Some(ending) =
                        self.ending.as_mut().filter(|_| difference != Difference::Slight && !is_evicted)
                    {
                        ending.handle_write(key.clone(), Instant::now());
                    }
                    self.copier.write_dump(key, dump)?;
                }
                Ok((dump, None)) => self.copier.keep(&key, &dump),
                Err(Fault::Passing(_)) => self.copier.retry(key),
                Err(fatal) => return Err(fatal),
            }
        }
        self.copier.flush()
    }

    fn may_have_evicted(&self) -> bool {
        self.options.allow_evictions && self.copier.target.evicted_keys() > 0
    }

    /// Returns the time before which all shards' changes have been handled.
    fn caught_up_to(&self) -> Option<Instant> {
        self.shards.iter().map(Shard::caught_up_to).min().flatten()
    }

    /// Returns whether the target has every change that was handled.
    fn is_settled(&self) -> bool {
        let tracker = &self.copier.tracker;
        self.can_dump() && tracker.stale().is_empty() && tracker.swept().is_empty() && tracker.due_keys() == 0
    }

    /// Returns whether the work is over, and the target is free for applications.
    fn try_to_finish(&mut self) -> Step<bool> {
        if !self.is_ready_to_finish() {
            return Ok(false);
        }
        self.source.check_hosts()?;
        self.copier.target.check_hosts()?;
        self.copy_definitions()?;
        self.copier.target.await_replicas()?;
        // A failover or a write meanwhile means more work.
        self.survey()?;
        while self.follow()? && self.is_ready_to_finish() {}
        if !self.is_ready_to_finish() {
            return Ok(false);
        }
        self.copier.marker.remove(&mut self.copier.target)?;
        let except = if self.may_have_evicted() { ", except in the keys that it has evicted" } else { "" };
        say(format!(
            "The target has all writes of the source{except}. Point the applications to the target."
        ));
        Ok(true)
    }

    /// Returns whether only the last steps are left. Begins the last comparison when that is due.
    fn is_ready_to_finish(&mut self) -> bool {
        let settled = self.caught_up_to().filter(|_| self.ending.is_some() && self.is_settled());
        let Some((ending, caught_up_to)) = self.ending.as_mut().zip(settled) else { return false };
        let next = ending.poll(caught_up_to, self.shards.iter().any(Shard::uses_events));
        if next == Next::Compare {
            self.report.note("The last comparison begins.");
            for shard in self.shards.iter().filter(|shard| shard.uses_events()) {
                self.copier.tracker.doubt_slots(shard.slots());
            }
        }
        next == Next::Finish
    }

    /// Returns what the mirror is waiting for.
    fn obstacle(&self) -> Option<String> {
        let tracker = &self.copier.tracker;
        if let Some(why) = self.source.trouble() {
            return Some(why.into());
        }
        if let Some(fault) = self.shards.iter().find_map(Shard::end) {
            return Some(fault.to_string());
        }
        if let Some(slot) = self.copier.target.moving().iter().find(|&slot| tracker.has_due_keys(slot)) {
            return Some(format!(
                "the slot {slot} of the target is moving, and gets some writes only afterwards"
            ));
        }
        if !tracker.stale().is_empty() && tracker.swept().is_empty() && self.sweepable().is_empty() {
            return Some(format!(
                "the slots {} are moving, and are copied afterwards",
                ranges(tracker.stale())
            ));
        }
        Some(format!(
            "the source still gets writes, such as to {}",
            self.ending.as_ref()?.written(Instant::now())?
        ))
    }

    /// Returns the slots that have to be copied or compared as a whole.
    fn slots_left(&self) -> SlotSet {
        let mut left = self.copier.tracker.stale().clone();
        left.union_with(self.copier.tracker.swept());
        self.shards
            .iter()
            .filter(|shard| shard.has_snapshot())
            .for_each(|shard| left.union_with(shard.slots()));
        left
    }

    fn show(&mut self, obstacle: Option<String>) {
        let left = self.slots_left();
        if left.is_empty() {
            self.copier.handled = 0;
        }
        self.report.show(Progress {
            obstacle: obstacle.or_else(|| self.obstacle()),
            slots_left: left.len(),
            keys: (self.copier.handled.min(self.source.keys()), self.source.keys()),
            writes: self.writes,
            due_keys: self.copier.tracker.due_keys(),
            spooled_bytes: self.shards.iter().map(Shard::spooled_bytes).sum(),
            caught_up_to: self.caught_up_to().filter(|_| left.is_empty()),
        });
    }
}
