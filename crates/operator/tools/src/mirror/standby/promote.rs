//! `ringslot promote`: lets applications write to a standby, and shuts its mirror out.
//!
//! ```text
//!     is the copy whole? --> with --source: it refuses writes, and the mirror catches up --> standby no --> delete the markers
//! ```
//!
//! 1. Each step may be repeated, so a run that has failed is simply run again.
//! 2. With `--source`, there is no moment at which both sides take writes. If the mirror does not catch up, the source takes them again.

use super::settings::read_directives;
use super::{Checkpoint, are_standbys, is_standby};
use crate::client::{Access, Address};
use crate::filter::Filter;
use crate::members::{PAUSE, read_ranges};
use crate::mirror::fault::{Fault, Step};
use crate::mirror::nodes::{Purpose, SOURCE, Side, Url};
use crate::mirror::{marker, territory};
use crate::restore::payloads::now_ms;
use crate::terminal::{printable_message, say, warn};
use chrono::DateTime;
use resp::Response;
use slot::{SLOT_COUNT, SlotSet};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Options of `ringslot promote`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Nodes of the standby
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',', required = true)]
    standby: Vec<Address>,
    /// Nodes of the source, if it still runs. It becomes a standby first, so that no write is lost
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',')]
    source: Vec<Address>,
    /// Promote even a standby that has never had a whole copy
    #[arg(long, conflicts_with = "source")]
    force: bool,
    /// How long to wait for a side that fails over, and for the mirror to catch up
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    timeout: u16,
    #[command(flatten)]
    access: Access,
}

/// The checkpoint of each mirror, by the name of its marker.
type Checkpoints = BTreeMap<String, Checkpoint>;

/// Promotes the standby. Fails if that would lose more than the operator has allowed.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    let patience = Duration::from_secs(options.timeout.into());
    let open = |name, seeds: &[Address]| -> Result<Side, Box<dyn Error>> {
        let url = Url { seeds: seeds.to_vec(), login: options.access.login()?, sentinel: None };
        Ok(Side::open(name, url, Purpose::Reading, &Filter::default())?)
    };
    let mut standby = open("standby", &options.standby)?;
    let mut checkpoints = persist(&mut standby, patience, |side| {
        // Beside the main marker there can be no other, and a search takes long.
        let has_main = marker::read(side, territory::KEY)?.is_some();
        let names =
            if has_main { BTreeSet::from([territory::KEY.into()]) } else { territory::markers(side)? };
        read_checkpoints(side, names.iter())
    })?;
    if checkpoints.is_empty() && !standby.nodes().iter().any(is_standby) {
        say("Nothing was changed: these nodes are no standby, or have been promoted already.");
        return Ok(ExitCode::SUCCESS);
    }
    let user = standby.url.login.user();
    if standby.nodes().iter().any(|node| node.info.text("standby_user") == user) {
        return Err("This is the standby-user, who could change nothing after the promotion. Log in as another user. Nothing was changed.".into());
    }
    if synced_at_ms(&checkpoints).is_none() && !options.force {
        return Err("No mirror with --standby has finished a copy into these nodes, so keys may be missing. Nothing was changed. \
                    --force promotes them all the same."
            .into());
    }
    let mut has_everything = false;
    if !options.source.is_empty() {
        let mut source = open(SOURCE, &options.source)?;
        hand_over(&mut source, &mut standby, &checkpoints, patience)?;
        has_everything = true;
    }
    let promoted = persist(&mut standby, patience, |side| {
        if side.nodes().iter().any(is_standby) {
            set_everywhere(side, &["standby", "no"])?;
        }
        // The mirror may have gone on until now.
        let last = read_checkpoints(side, checkpoints.keys())?;
        checkpoints.extend(last);
        checkpoints
            .keys()
            .try_for_each(|name| side.ask(side.home(territory::slot()), 0, &["DEL", name]).map(drop))
    });
    promoted
        .map_err(|fault| format!("{fault}\nThe promotion is not complete. Run the same command again."))?;
    match has_everything {
        true => say("Promoted. The standby has all writes of the source, which refuses further ones."),
        false => tell_losses(&checkpoints, &standby),
    }
    say("Point the applications to the promoted nodes, and disable the service of the mirror.");
    Ok(ExitCode::SUCCESS)
}

/// Surveys a side and takes a step there, until that succeeds, fails for good, or the time is over.
fn persist<T>(side: &mut Side, patience: Duration, mut step: impl FnMut(&mut Side) -> Step<T>) -> Step<T> {
    let began = Instant::now();
    loop {
        match side.survey().and_then(|_| step(side)) {
            Err(Fault::Passing(_)) if began.elapsed() < patience => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}

/// A marker without a checkpoint counts as one that has nothing.
fn read_checkpoints<'n>(standby: &mut Side, names: impl Iterator<Item = &'n String>) -> Step<Checkpoints> {
    let mut checkpoints = Checkpoints::new();
    for name in names {
        if let Some(marker) = marker::read(standby, name)? {
            checkpoints.insert(name.clone(), marker.checkpoint.unwrap_or_default());
        }
    }
    Ok(checkpoints)
}

/// Returns up to when the standby has had all writes of all its mirrors.
fn synced_at_ms(checkpoints: &Checkpoints) -> Option<u64> {
    checkpoints.values().map(|checkpoint| checkpoint.synced_at_ms).min().flatten()
}

/// Rule 2: makes the source a standby, and waits until the other side has all its writes.
fn hand_over(source: &mut Side, standby: &mut Side, checkpoints: &Checkpoints, patience: Duration) -> Step {
    persist(source, patience, |_| Ok(()))?;
    source.refuse_same(standby)?;
    let refuse = |why: &str| Err(Fault::Fatal(format!("{why} Nothing was changed.")));
    let user = standby.nodes()[standby.home(territory::slot())].info.text("standby_user").to_owned();
    let was_frozen = are_standbys(source);
    match () {
        // An earlier run has failed in its last step.
        () if !are_standbys(standby) && was_frozen => return Ok(()),
        () if !are_standbys(standby) => return refuse("--source needs a standby with `standby yes`."),
        () if checkpoints.len() > 1 => {
            return refuse("The standby has several mirrors, so stop the writers, and leave --source out.");
        }
        () => {}
    }
    let follows =
        |node: usize| checkpoints.values().any(|one| one.position(&source.nodes()[node].info).is_some());
    if !source.serving().into_iter().all(follows) {
        return refuse(
            "The standby's mirror does not follow the stream of this source. Check the addresses, and that the mirror runs.",
        );
    }
    let caught_up =
        persist(source, patience, |side| set_everywhere(side, &["standby", "yes", "standby-user", &user]))
            .and_then(|()| {
                warn("The source refuses writes. Waiting for the mirror.");
                // The second round is for the writes that were under way.
                (0..2).try_for_each(|_| catch_up(source, standby, checkpoints, patience))
            });
    let Err(fault) = caught_up else { return Ok(()) };
    let state = match was_frozen
        || persist(source, patience, |side| set_everywhere(side, &["standby", "no"])).is_err()
    {
        true => "The source may refuse writes: send it CONFIG SET standby no, or run this command again.",
        false => "The source takes writes again.",
    };
    Err(Fault::Fatal(format!("{fault}\nThe standby was not promoted. {state}")))
}

/// Waits until the standby has all that the source has now.
fn catch_up(source: &mut Side, standby: &mut Side, checkpoints: &Checkpoints, patience: Duration) -> Step {
    // Keys go on expiring, so the first offset of each history is the one that counts.
    let mut wanted: BTreeMap<String, u64> = BTreeMap::new();
    persist(standby, patience, |standby| {
        source.survey()?;
        let found = read_checkpoints(standby, checkpoints.keys())?;
        let (mut carried, mut kept) = (SlotSet::new(), SlotSet::new());
        for checkpoint in found.values().filter(|one| one.has_last_definitions) {
            for node in source.nodes().iter().filter(|node| is_standby(node)) {
                let offset = *wanted.entry(node.info.replication_id().into()).or_insert(node.info.offset());
                let position = checkpoint.position(&node.info).filter(|position| position.offset >= offset);
                let mut slots = position.map_or(SlotSet::new(), |position| read_ranges(&position.slots));
                slots.intersect_with(&node.slots);
                carried.union_with(&slots);
            }
            standby
                .nodes()
                .iter()
                .for_each(|node| kept.union_with(&checkpoint.kept_slots(&node.info, &node.slots)));
        }
        carried.intersect_with(&kept);
        match carried.len() == SLOT_COUNT {
            true => Ok(()),
            false => Err(Fault::Passing(
                "The mirror has not caught up in time. Check that it runs, or raise --timeout.".into(),
            )),
        }
    })
}

/// Sets directives on all primaries. Where nodes do not share and store them, the configuration file has to.
fn set_everywhere(side: &mut Side, values: &[&str]) -> Step {
    for node in side.serving() {
        side.ask(node, 0, &[&["CONFIG", "SET"], values].concat())?;
        if side.is_cluster()
            && read_directives(side, node, &["config-cluster"])?.values().any(|value| value == b"yes")
        {
            continue;
        }
        let (address, line) = (side.nodes()[node].address.clone(), values[..2].join(" "));
        if let Response::Error(error) = side.call(node, 0, &["CONFIG", "REWRITE"]) {
            warn(format!(
                "Put `{line}` into the configuration file of {address}, which cannot do so: {}",
                printable_message(error)
            ));
        }
        if side.nodes()[node].info.replica_offsets().next().is_some() {
            warn(format!(
                "Give the replicas of {address} `{line}`, too. Without config-cluster, they do not follow."
            ));
        }
    }
    Ok(())
}

fn tell_losses(checkpoints: &Checkpoints, standby: &Side) {
    let synced = synced_at_ms(checkpoints)
        .and_then(|ms| Some((ms, DateTime::from_timestamp_millis(ms.try_into().ok()?)?)));
    say(synced.map_or("Promoted. The standby has never had a whole copy.".into(), |(ms, time)| {
        let (time, age) = (time.format("%Y-%m-%d %H:%M:%S UTC"), now_ms().saturating_sub(ms) / 1000);
        format!("Promoted. The standby has had all writes of the source up to {time}, which is {age} s ago.")
    }));
    for node in standby.nodes() {
        let has_kept = |one: &Checkpoint| one.kept_slots(&node.info, &node.slots) == node.slots;
        if synced.is_some() && !checkpoints.values().all(has_kept) {
            say(format!(
                "Warning: {} has restarted, taken over or got other slots since then, and may have lost earlier writes, too. \
                 It has {} keys.",
                node.address, node.keys
            ));
        }
    }
    if let left @ 1.. = checkpoints.values().map(|checkpoint| checkpoint.slots_left).max().unwrap_or(0) {
        say(format!(
            "The mirror was copying {left} slots. Some of their keys may be newer, older or missing."
        ));
    }
    say(
        "If the source runs or comes back, it takes writes, too. Send it CONFIG SET standby yes before applications can reach it.",
    );
}
