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

mod clusters;
mod files;
mod memory;
mod plan;
mod replay;
mod scan;
mod timeline;
mod when;

use crate::filter::Filter;
use crate::key_reader::Visit;
use crate::members::ranges;
use crate::preview::{Fate, Preview};
use crate::progress::Progress;
use crate::terminal::{say, warn};
use files::{Node, Opened};
use memory::Budget;
use plan::Choice;
use replay::Keys;
use scan::Scanned;
use slot::SlotSet;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashSet};
use std::error::Error;
use std::path::PathBuf;
use std::rc::Rc;
use timeline::{Flush, Proof, Timeline};

/// Flushes of several nodes that are so many seconds apart at most are one flush of the cluster.
const TOGETHER_S: u64 = 10;
/// How many copies of a key exist while it is written: its value, its payload and its command.
const COPIES: u64 = 3;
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

/// What a restore tells the search for its moment.
pub struct Wanted<'a> {
    pub from: &'a [PathBuf],
    /// The ids of the target's nodes.
    pub target: BTreeSet<String>,
    pub filter: &'a Filter,
    /// The memory that the machine can spare.
    pub available: u64,
}

/// The keys of some slots at the moment, from the files of one node.
pub struct Part {
    aof: Rc<Opened>,
    choice: Choice,
    /// The keys, if there is room to keep them until they are written.
    keys: RefCell<Option<Keys>>,
    /// The keys of slots that moved here key by key which their owner still had.
    with_owner: Rc<HashSet<(u16, Vec<u8>)>>,
    /// The filter, and how many keys it takes.
    filter: Filter,
    taken: u64,
}

impl Options {
    /// Returns whether `--from` names AOFs.
    pub fn is_chosen(&self) -> bool {
        self.at.is_some() || self.before_flush.is_some()
    }

    /// Returns the parts of the moment, and tells from which files they come. Notes the keys that the filter leaves out.
    pub fn find(
        &self,
        wanted: Wanted<'_>,
        filtered: &mut Preview,
        progress: &Progress,
    ) -> Result<Vec<Part>, Box<dyn Error>> {
        let Wanted { from, target, filter, available } = wanted;
        let budget = Budget::begin(self.max_memory.unwrap_or(available / 2));
        let parts = Node::find_all(from, &target).and_then(|nodes| {
            let nodes = clusters::of_one(nodes, target)?;
            let choices = self.choose(&nodes, filter, progress)?;
            rehearse(&nodes, choices, budget, (filter, filtered), progress)
        });
        parts.map_err(|why| format!("{why}\n{NOTHING}").into())
    }

    fn choose(
        &self,
        nodes: &[Node],
        filter: &Filter,
        progress: &Progress,
    ) -> Result<Vec<Choice>, Box<dyn Error>> {
        let flush = self.before_flush.map(|time| find_flush(nodes, time, filter, progress)).transpose()?;
        if let Some(flush) = flush.as_ref().filter(|flush| !flush.is_timed()) {
            let (name, directory) = (flush.name(), nodes[0].directory().display());
            say(format!("The moment is just before the last {name} in {directory}, which has no time."));
            say("Only the keys of that node are restored.");
            return Ok(vec![plan::before_untimed(flush, !nodes[0].members().is_empty())]);
        }
        let moment = flush.as_ref().map(|flush| flush.second).or(self.at).expect("a moment is chosen");
        let flushes = flush.as_ref().map(|_| moment.saturating_sub(TOGETHER_S)..moment + TOGETHER_S + 1);
        let scan = |node: &Node| {
            let first = node.last_before(flushes.as_ref().map_or(moment, |window| window.start));
            let Scanned { mut timeline, problems } =
                scan::scan(node, first..node.len(), Timeline::new(moment, flushes.clone()), progress);
            problems.iter().for_each(|problem| warn(format!("Warning: {problem}.")));
            // Damaged files do not show that their shard had no flush.
            timeline.claims.retain(|_| flush.is_none() || problems.is_empty());
            timeline
        };
        let timelines: Vec<Timeline> = nodes.iter().map(scan).collect();
        let plan = match &flush {
            Some(flush) => plan::before_flush(&timelines, flush),
            None => plan::at(&timelines),
        };
        let (plan, shown) = (plan.map_err(|doubt| doubt.text(nodes, moment))?, when::show(moment));
        if !plan.missing.is_empty() && (!self.partial || plan.choices.is_empty()) {
            return Err(refusal(nodes, &plan.missing, &shown, !plan.choices.is_empty(), &timelines).into());
        }
        match &flush {
            Some(flush) => say(format!("The moment is just before the {} at {shown}.", flush.name())),
            None => say(format!("The moment is {shown}.")),
        }
        let mut others = SlotSet::full();
        others.difference_with(&plan.missing);
        for choice in &plan.choices {
            let slots =
                if choice.is_cluster { format!("{} slots", choice.slots.len()) } else { "All keys".into() };
            let note = caveat(choice, &timelines[choice.node]).unwrap_or_default();
            say(format!("{slots} come from {}{note}.", nodes[choice.node].directory().display()));
            others.difference_with(&choice.slots);
        }
        if !others.is_empty() {
            say(format!(
                "These slots had no such flush within {TOGETHER_S} seconds, and stay as they are: {}",
                ranges(&others)
            ));
        }
        if !plan.missing.is_empty() {
            say(format!("These slots are left out: {}", ranges(&plan.missing)));
        }
        Ok(plan.choices)
    }
}

/// Returns why the keys of a choice may be older than the moment.
fn caveat(choice: &Choice, timeline: &Timeline) -> Option<String> {
    match choice.proof {
        _ if choice.flush.is_some() => None,
        Proof::Followed => Some(", a replica then, which may have lagged".into()),
        Proof::Waited => gap(timeline),
        Proof::Served if timeline.claims.iter().any(|claim| claim.proof == Proof::Served) => None,
        Proof::Served => {
            Some(", which took over later, without any writes that its failover has lost".into())
        }
    }
}

/// Returns the end of a sentence about the gap around the moment, if there is one.
fn gap(timeline: &Timeline) -> Option<String> {
    timeline.gap.map(|(from, to)| format!(", with a gap from {} to {}", when::show(from + 1), when::show(to)))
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
        lines.push(format!("  {} {span}{}", node.directory().display(), gap(timeline).unwrap_or_default()));
    }
    lines.push("Add the files of the nodes that were primaries then, or choose another second.".to_owned());
    lines.extend(has_others.then(|| "--partial restores the other slots.".to_owned()));
    lines.join("\n")
}

/// Returns the first flush in this second, or the last of all, among those of the filter's databases. Only a single node's may lack a time.
fn find_flush(
    nodes: &[Node],
    time: Option<u64>,
    filter: &Filter,
    progress: &Progress,
) -> Result<Flush, Box<dyn Error>> {
    let is_meant = |flush: &Flush| flush.db.is_none_or(|db| filter.takes_database(db.into()));
    let mut found = Vec::new();
    for node in nodes {
        let last = time.map_or(node.len() - 1, |time| node.last_before(time + 1));
        let first = time.map_or(0, |time| node.last_before(time));
        for aof in (first..=last).rev() {
            let window = time.map_or(0..u64::MAX, |time| time..time + 1);
            let Scanned { timeline, problems } =
                scan::scan(node, aof..aof + 1, Timeline::new(0, Some(window)), progress);
            // The flush that is meant may lie behind the damage.
            if let Some(problem) = problems.first().filter(|_| time.is_none()) {
                return Err(format!("{problem}.\nSo the last flush is not known. Leave out these files, or name the time of the flush.").into());
            }
            let mut flushes = timeline.flushes.into_iter().filter(is_meant);
            let Some(flush) =
                (if time.is_some() { flushes.find(Flush::is_timed) } else { flushes.next_back() })
            else {
                continue;
            };
            if !flush.is_timed() && nodes.len() > 1 {
                let directory = node.directory().display();
                return Err(format!("The last flush in {directory} has no time. Name the AOF of only one node with --from, or the time of a flush.").into());
            }
            found.push(flush);
            break;
        }
    }
    let at = time.map(|time| format!(" at {}", when::show(time))).unwrap_or_default();
    let of = if filter.is_active() { " that the filters take" } else { "" };
    let last = found.into_iter().max_by_key(|flush| flush.second);
    last.ok_or_else(|| {
        format!("The files have no flush{at}{of}. --list-flushes prints those that they have.").into()
    })
}

/// Prints the flushes of all nodes, in the order of their times. Returns whether all files could be read.
pub fn list_flushes(from: &[PathBuf], progress: &Progress) -> Result<bool, Box<dyn Error>> {
    let (mut lines, mut is_whole) = (Vec::new(), true);
    for node in &Node::find_all(from, &BTreeSet::new())? {
        let Scanned { timeline, problems } =
            scan::scan(node, 0..node.len(), Timeline::new(0, Some(0..u64::MAX)), progress);
        let directory = node.directory().display();
        for problem in problems {
            warn(format!("Warning: {problem}."));
            is_whole = false;
        }
        for flush in &timeline.flushes {
            let (time, role) = match flush.is_timed() {
                true => (when::show(flush.second), if flush.is_of_replica() { "replica" } else { "primary" }),
                false => ("no time".to_owned(), "-"),
            };
            lines.push((flush.second, format!("{time:26}  {:10}  {role:7}  {directory}", flush.name())));
        }
    }
    lines.sort_by_key(|(second, _)| *second);
    lines.iter().for_each(|(_, line)| say(line));
    if lines.is_empty() {
        say("The files have no flush.");
    }
    Ok(is_whole)
}

/// Rule 2: replays each choice. Keeps the keys of all while they leave room for the next, and otherwise none.
fn rehearse(
    nodes: &[Node],
    choices: Vec<Choice>,
    budget: Budget,
    (filter, filtered): (&Filter, &mut Preview),
    progress: &Progress,
) -> Result<Vec<Part>, Box<dyn Error>> {
    let moving: SlotSet = choices.iter().flat_map(|choice| &choice.importing).collect();
    let (mut parts, mut with_owner, is_only) = (Vec::<Part>::new(), HashSet::new(), choices.len() == 1);
    let mut keeps = true;
    for choice in choices {
        let aof = nodes[choice.node].open(choice.place.aof)?;
        let keys = Keys::replay(&aof, &choice, budget, progress)?;
        let own = choice.slots.iter().filter(|&slot| moving.contains(slot)).collect();
        with_owner.extend(keys.names(&own));
        let mut part = Part {
            aof,
            choice,
            keys: RefCell::default(),
            filter: filter.clone(),
            taken: 0,
            with_owner: Rc::default(),
        };
        let mut largest = 0;
        for (db, key) in part.names(&keys) {
            match filter.takes(db.into(), &key) {
                true => (part.taken, largest) = (part.taken + 1, largest.max(keys.size(db, &key))),
                false => filtered.note_key(Fate::Filtered, db.into(), &key),
            }
        }
        budget.check_room(COPIES * largest)?;
        keeps &= is_only || budget.has_much_left();
        part.keys.replace(Some(keys));
        parts.push(part);
        if !keeps {
            parts.iter().for_each(|part| drop(part.keys.take()));
        }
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

    /// Returns the database and the name of each key. A FLUSHDB has left the other databases as they are.
    fn names<'a>(&self, keys: &'a Keys) -> impl Iterator<Item = (u16, Vec<u8>)> + use<'a> {
        let only = self.choice.flush.flatten();
        keys.names(&self.slots()).filter(move |(db, _)| only.is_none_or(|only| only == *db))
    }

    /// Shows the definitions, and the keys that the filter takes, to `visit`.
    pub fn read(&self, progress: &Progress, visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
        let Part { aof, choice, with_owner, .. } = self;
        // The keys have fitted before, and a failure now would leave the restore half done.
        let replay = || Keys::replay(aof, choice, Budget::unlimited(), progress);
        let keys = self.keys.take().map_or_else(replay, Ok)?;
        // A flush leaves the libraries as they are.
        if choice.flush.is_none() {
            keys.show_libraries(visit)?;
        }
        if choice.flush.flatten().is_none_or(|db| db == 0) {
            keys.show_indexes(visit)?;
        }
        let names = self.names(&keys).filter(|(db, key)| self.filter.takes((*db).into(), key));
        let bar = progress.keys("Writing", self.taken);
        for name in bar.wrap_iter(names) {
            if choice.slots.contains(slot::slot_of(&name.1)) || !with_owner.contains(&name) {
                keys.show(name.0, &name.1, visit)?;
            }
        }
        bar.finish_and_clear();
        Ok(())
    }
}
