//! An earlier moment as the source of a restore: `--at`, `--before-flush` and `--list-flushes`.
//!
//! ```text
//!     files: the AOFs of each node --scan--> timeline: what a node can tell of the moment --> plan: a node for each slot
//!                                                                                               '--replay--> keys
//! ```
//!
//! 1. A slot that no file covers fails the restore, unless the operator has asked for a part.
//! 2. Each part is replayed before anything is written. So a damaged file, a failing command or a lack of memory changes nothing.
//! 3. The files are only read. Their node may append to them, and rewrite its AOF meanwhile.
//!
//! docs/internals/moments-in-the-aof.md has the rules for failovers and slot moves.

mod files;
mod memory;
mod plan;
mod replay;
mod scan;
mod timeline;
mod when;

use crate::key_reader::Visit;
use crate::members::ranges;
use crate::progress::Progress;
use crate::terminal::{say, warn};
use aof::times::Role;
use files::{Node, Opened};
use memory::Budget;
use plan::Choice;
use replay::Keys;
use scan::Scanned;
use slot::SlotSet;
use std::cell::RefCell;
use std::collections::HashSet;
use std::error::Error;
use std::path::PathBuf;
use std::rc::Rc;
use timeline::{Flush, Proof, Timeline};

/// Flushes of several nodes that are so many seconds apart at most are one flush of the cluster.
const TOGETHER_S: u64 = 10;
const NOTHING: &str = "Nothing was restored.";

/// The options that choose a moment.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(next_help_heading = "An earlier moment, from the AOFs of the nodes")]
pub struct Options {
    /// Restore the keys as they were when this second began: 14:02, 14:02:30, 'YYYY-MM-DD 14:02' or @UNIX-TIME.
    /// The time zone is that of this machine or of TZ, unless the time ends with one, as 14:02Z and 14:02+01:00 do
    #[arg(long, value_name = "TIME", value_parser = when::parse, group = "moment")]
    at: Option<u64>,
    /// Restore the keys that the last FLUSHALL or FLUSHDB has deleted, or the flush at this time
    #[arg(long, value_name = "TIME", value_parser = when::parse, group = "moment")]
    before_flush: Option<Option<u64>>,
    /// Print each FLUSHALL and FLUSHDB with its time, and restore nothing
    #[arg(long, group = "moment")]
    pub list_flushes: bool,
    /// Restore the slots that the files cover, although others are missing
    #[arg(long, requires = "moment")]
    partial: bool,
    /// The most memory to use, such as 8gb [default: half of what is available]
    #[arg(long, value_name = "SIZE", value_parser = memory::parse, requires = "moment")]
    max_memory: Option<u64>,
}

/// The keys of some slots at the moment, from the files of one node.
pub struct Part {
    aof: Rc<Opened>,
    choice: Choice,
    /// The keys, if there is room to keep them until they are written.
    keys: RefCell<Option<Keys>>,
    /// The keys of slots that moved here key by key which their owner still had.
    with_owner: Rc<HashSet<(u16, Vec<u8>)>>,
    budget: Budget,
}

impl Options {
    /// Returns whether `--from` names AOFs.
    pub fn is_chosen(&self) -> bool {
        self.at.is_some() || self.before_flush.is_some()
    }

    /// Returns the parts of the moment, and tells from which files they come. `available` is the memory that the machine can spare.
    pub fn find(
        &self,
        from: &[PathBuf],
        available: u64,
        progress: &Progress,
    ) -> Result<Vec<Part>, Box<dyn Error>> {
        let budget = Budget::begin(self.max_memory.unwrap_or(available / 2));
        let parts = Node::find_all(from).and_then(|nodes| {
            let choices = self.choose(&nodes, progress)?;
            rehearse(&nodes, choices, budget, progress)
        });
        parts.map_err(|why| format!("{why}\n{NOTHING}").into())
    }

    fn choose(&self, nodes: &[Node], progress: &Progress) -> Result<Vec<Choice>, Box<dyn Error>> {
        let flush = self.before_flush.map(|time| find_flush(nodes, time, progress)).transpose()?;
        let moment = flush.as_ref().map(|flush| flush.second).or(self.at).expect("a moment is chosen");
        let flushes = flush.as_ref().map(|_| moment.saturating_sub(TOGETHER_S)..moment + TOGETHER_S + 1);
        let scan = |node: &Node| {
            let first = node.last_before(flushes.as_ref().map_or(moment, |window| window.start));
            scan::scan(node, first..node.len(), Timeline::new(moment, flushes.clone()), progress)
        };
        let (timelines, problems): (Vec<_>, Vec<_>) =
            nodes.iter().map(scan).map(|Scanned { timeline, problems }| (timeline, problems)).unzip();
        problems.iter().flatten().for_each(|problem| warn(format!("Warning: {problem}.")));
        let plan = match &flush {
            Some(flush) => plan::before_flush(&timelines, flush),
            None => plan::at(&timelines).map_err(|doubt| doubt.text(nodes, moment))?,
        };
        let shown = when::show(moment);
        if !plan.missing.is_empty() && (!self.partial || plan.choices.is_empty()) {
            return Err(refusal(nodes, &plan.missing, &shown, !plan.choices.is_empty(), &timelines).into());
        }
        match &flush {
            Some(flush) => say(format!("The moment is just before the {} at {shown}.", flush.name())),
            None => say(format!("The moment is {shown}.")),
        }
        for choice in &plan.choices {
            let slots =
                if choice.is_cluster { format!("{} slots", choice.slots.len()) } else { "All keys".into() };
            let note = match choice.proof {
                Proof::Followed if flush.is_none() => ", a replica then, which may have lagged",
                _ => "",
            };
            say(format!("{slots} come from {}{note}.", nodes[choice.node].directory().display()));
        }
        if !plan.missing.is_empty() {
            say(format!("These slots are left out: {}", ranges(&plan.missing)));
        }
        Ok(plan.choices)
    }
}

/// Returns why a moment cannot be restored, and what each node has.
fn refusal(
    nodes: &[Node],
    missing: &SlotSet,
    shown: &str,
    has_others: bool,
    timelines: &[Timeline],
) -> String {
    let mut lines = vec![match has_others {
        true => format!("The files do not cover the slots {} at {shown}.", ranges(missing)),
        false => format!("The files do not cover {shown}."),
    }];
    for (node, timeline) in nodes.iter().zip(timelines) {
        let span = match node.first_second().into_iter().chain(timeline.first).min().zip(timeline.last) {
            Some((first, last)) => format!("reaches from {} to {}", when::show(first + 1), when::show(last)),
            None => "has no times, which need aof-timestamp-enabled yes".to_owned(),
        };
        let gap = timeline
            .gap
            .map(|(from, to)| format!(", with a gap from {} to {}", when::show(from + 1), when::show(to)));
        lines.push(format!("  {} {span}{}", node.directory().display(), gap.unwrap_or_default()));
    }
    lines.push("Add the files of the nodes that were primaries then, or choose another second.".to_owned());
    lines.extend(has_others.then(|| "--partial restores the other slots.".to_owned()));
    lines.join("\n")
}

/// Returns the first flush in this second, or the last of all.
fn find_flush(nodes: &[Node], time: Option<u64>, progress: &Progress) -> Result<Flush, Box<dyn Error>> {
    let mut found = Vec::new();
    for node in nodes {
        let last = time.map_or(node.len() - 1, |time| node.last_before(time + 1));
        let first = time.map_or(0, |time| node.last_before(time));
        for aof in (first..=last).rev() {
            let window = time.map_or(0..u64::MAX, |time| time..time + 1);
            let Scanned { mut timeline, problems } =
                scan::scan(node, aof..aof + 1, Timeline::new(0, Some(window)), progress);
            // The flush that is meant may lie behind the damage.
            if let Some(problem) = problems.first().filter(|_| time.is_none()) {
                return Err(format!("{problem}.\nSo the last flush is not known. Leave out these files, or name the time of the flush.").into());
            }
            let flush =
                if time.is_some() { timeline.flushes.into_iter().next() } else { timeline.flushes.pop() };
            if let Some(flush) = flush {
                found.push(flush);
                break;
            }
        }
    }
    let at = time.map(|time| format!(" at {}", when::show(time))).unwrap_or_default();
    let last = found.into_iter().max_by_key(|flush| flush.second);
    last.ok_or_else(|| {
        format!("The files have no flush{at}. --list-flushes prints those that they have.").into()
    })
}

/// Prints the flushes of all nodes, in the order of their times. Returns whether all files could be read.
pub fn list_flushes(from: &[PathBuf], progress: &Progress) -> Result<bool, Box<dyn Error>> {
    let (mut lines, mut is_whole) = (Vec::new(), true);
    for node in &Node::find_all(from)? {
        let Scanned { timeline, problems } =
            scan::scan(node, 0..node.len(), Timeline::new(0, Some(0..u64::MAX)), progress);
        let directory = node.directory().display();
        let untimed = timeline
            .first
            .is_none()
            .then(|| format!("{directory} has no times, which need aof-timestamp-enabled yes"));
        for problem in problems.into_iter().chain(untimed) {
            warn(format!("Warning: {problem}."));
            is_whole = false;
        }
        for flush in &timeline.flushes {
            let role = if matches!(flush.standing.role, Role::Primary | Role::Unsure) {
                "primary"
            } else {
                "replica"
            };
            lines.push((flush.second, format!("{:10}  {role}  {directory}", flush.name())));
        }
    }
    lines.sort_by_key(|(second, _)| *second);
    lines.iter().for_each(|(second, line)| say(format!("{}  {line}", when::show(*second))));
    if lines.is_empty() {
        say("The files have no flush.");
    }
    Ok(is_whole)
}

/// Rule 2: replays each choice, and keeps its keys while they leave room for the next.
fn rehearse(
    nodes: &[Node],
    choices: Vec<Choice>,
    budget: Budget,
    progress: &Progress,
) -> Result<Vec<Part>, Box<dyn Error>> {
    let moving: SlotSet = choices.iter().flat_map(|choice| &choice.importing).collect();
    let (mut parts, mut with_owner, is_only) = (Vec::new(), HashSet::new(), choices.len() == 1);
    for choice in choices {
        let aof = nodes[choice.node].open(choice.place.aof)?;
        let keys = Keys::replay(&aof, &choice, budget, progress)?;
        let own = choice.slots.iter().filter(|&slot| moving.contains(slot)).collect();
        with_owner.extend(keys.names(&own));
        let keys = RefCell::new((is_only || budget.has_much_left()).then_some(keys));
        parts.push(Part { aof, choice, keys, with_owner: Rc::default(), budget });
    }
    let with_owner = Rc::new(with_owner);
    parts.iter_mut().for_each(|part| part.with_owner = Rc::clone(&with_owner));
    Ok(parts)
}

impl Part {
    /// Returns the slots of which the part may have keys.
    pub fn slots(&self) -> SlotSet {
        self.choice.slots.iter().chain(&self.choice.importing).collect()
    }

    /// Shows the keys and the definitions to `visit`.
    pub fn read(&self, progress: &Progress, visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
        let Part { aof, choice, with_owner, .. } = self;
        let keys = self.keys.take().map_or_else(|| Keys::replay(aof, choice, self.budget, progress), Ok)?;
        // A flush leaves the libraries and the other databases as they are.
        if choice.flush.is_none() {
            keys.show_libraries(visit)?;
        }
        let only = choice.flush.flatten();
        if only.is_none_or(|db| db == 0) {
            keys.show_indexes(visit)?;
        }
        let names = keys.names(&self.slots()).filter(|(db, _)| only.is_none_or(|only| only == *db));
        let bar = progress.keys("Writing", keys.count(&self.slots(), only));
        let mut payload = Vec::new();
        for name in bar.wrap_iter(names) {
            if choice.slots.contains(slot::slot_of(&name.1)) || !with_owner.contains(&name) {
                keys.show(name.0, &name.1, &mut payload, visit)?;
            }
        }
        bar.finish_and_clear();
        Ok(())
    }
}
