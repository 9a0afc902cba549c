//! `ringslot mirror --compare`: tells how the target differs from the source, and writes nothing.

use super::Options;
use super::copy::{Compared, Difference, MISSING, Sweep};
use super::definitions::Definitions;
use super::fault::{Fault, Step};
use super::nodes::Side;
use crate::members::{AGREE_WITHIN, PAUSE, ranges};
use crate::progress::Progress;
use crate::terminal::say;
use slot::SlotSet;
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Instant;

/// How many differences are named.
const NAMED: u64 = 100;

pub fn run(mut source: Side, mut target: Side, options: &Options) -> Step<ExitCode> {
    source.refuse_unknown_hosts()?;
    survey_at_rest(&mut source)?;
    survey_at_rest(&mut target)?;
    source.refuse_same(&target)?;
    let (mut keys, mut differences, mut missing) = (0, 0, 0);
    let bar = Progress::with_lines().keys("Comparing", source.keys());
    let mut tell = |difference: &str| {
        differences += 1;
        if differences <= NAMED {
            bar.suspend(|| say(difference));
        }
    };
    let changes = Definitions::new(options, &target).compare(&mut source, &mut target)?.changes;
    let subjects: BTreeSet<_> =
        changes.into_iter().map(|change| (change.subject, change.is_surplus)).collect();
    // With a filter, the target is meant to have more than the source.
    for (subject, is_surplus) in
        subjects.into_iter().filter(|(_, is_surplus)| !is_surplus || !source.filter.is_active())
    {
        tell(&format!(
            "the {subject} is {} in the target",
            if is_surplus { "only" } else { "missing or different" }
        ));
    }
    let mut sweep = Sweep::new(&source, &target, &SlotSet::full());
    while let Some(compared) = sweep.step(&mut source, &mut target, &SlotSet::full())? {
        keys += compared.len();
        bar.set_position(keys as u64);
        for Compared { key, result } in compared {
            match result?.1 {
                Some(MISSING) if options.allow_evictions => missing += 1,
                Some(Difference::Simple(difference)) => tell(&format!("{key} {difference}")),
                _ => {}
            }
        }
    }
    bar.finish_and_clear();
    survey_at_rest(&mut source)?;
    survey_at_rest(&mut target)?;
    if missing > 0 && target.evicted_keys() == 0 {
        tell(&format!("{missing} keys are missing in the target, which has evicted none"));
    }
    match differences {
        0 if missing > 0 => say(format!(
            "Compared {keys} keys: {missing} are missing in the target, which evicts keys. The others are equal."
        )),
        0 => say(format!("Compared {keys} keys: both sides are equal.")),
        _ => say(format!("Compared {keys} keys. Differences: {differences}.")),
    }
    Ok(if differences == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Surveys a side. Fails if slots move or have moved, because a comparison may miss their keys.
pub fn survey_at_rest(side: &mut Side) -> Step {
    let began = Instant::now();
    loop {
        match side.survey() {
            Ok(changes) if changes.moved.is_empty() => return Ok(()),
            Ok(changes) => {
                let slots = ranges(&changes.moved);
                return Err(Fault::Fatal(format!(
                    "The slots {slots} of the {} change their node: compare later.",
                    side.name
                )));
            }
            Err(fault) if began.elapsed() > AGREE_WITHIN => {
                return Err(Fault::Fatal(format!("The {}: {fault}", side.name)));
            }
            Err(_) => std::thread::sleep(PAUSE),
        }
    }
}
