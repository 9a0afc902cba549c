//! `ringslot mirror --dry-run`: tells what the first copy would do. It reads the names of keys, and no values.

use super::Options;
use super::compare::survey_at_rest;
use super::copy::ask_each;
use super::definitions::Definitions;
use super::fault::{Fault, Step};
use super::key::Key;
use super::marker::Marker;
use super::nodes::{Listing, Side};
use crate::error_codes::{NO_DATABASE, code};
use crate::preview::{Fate, Preview};
use crate::progress::Progress;
use resp::Response;
use slot::SlotSet;
use std::process::ExitCode;

pub fn run(mut source: Side, mut target: Side, options: &Options) -> Step<ExitCode> {
    survey_at_rest(&mut source)?;
    survey_at_rest(&mut target)?;
    let (marker, mut obstacle) = match Marker::checked(&mut source, &mut target, options) {
        Ok(marker) => (marker, None),
        Err(Fault::Fatal(why)) => (Marker::default(), Some(why)),
        Err(passing) => return Err(passing),
    };
    let mut preview = Preview::default();
    let plan = Definitions::new(options, &target).plan(&mut source, &mut target, &marker.definitions)?;
    plan.changes.iter().for_each(|change| preview.note_definition(plan.fate(change), change.subject.clone()));
    obstacle = obstacle.or(plan.refusal);

    let progress = Progress::with_lines();
    let bar = progress.keys("Listing", source.keys().saturating_add(target.keys()));
    let mut listing = Listing::new(&source, &SlotSet::full()).without_filter();
    while let Some(keys) = listing.next_page(&mut source)? {
        bar.inc(keys.len() as u64);
        let (taken, others): (Vec<Key>, _) =
            keys.into_iter().partition(|key| source.takes(key.database, &key.name));
        others.iter().for_each(|key| preview.note_key(Fate::Filtered, key.database, &key.name));
        for (key, exists) in taken.iter().zip(find(&mut target, &taken)?) {
            if exists.is_none() && obstacle.is_none() {
                obstacle = Some(format!("The target has no database {}.", target.database(key.database)));
            }
            let fate = if exists == Some(true) { Fate::Replaced } else { Fate::Written };
            preview.note_key(fate, target.database(key.database), &key.name);
        }
    }
    let mut listing = Listing::new(&target, &SlotSet::full());
    while let Some(keys) = listing.next_page(&mut target)? {
        bar.inc(keys.len() as u64);
        for (key, _) in keys.iter().zip(find(&mut source, &keys)?).filter(|(_, exists)| *exists != Some(true))
        {
            preview.note_key(Fate::Deleted, target.database(key.database), &key.name);
        }
    }
    bar.finish_and_clear();
    Ok(preview.tell(obstacle))
}

/// Returns for each key whether a side has it, or `None` if the side lacks its database.
fn find(side: &mut Side, keys: &[Key]) -> Step<Vec<Option<bool>>> {
    let (mut found, name) = (Vec::new(), side.name);
    ask_each(side, keys, &[b"EXISTS"], |index, reply| {
        found.push(match reply {
            Response::Error(error) if code(&error) == NO_DATABASE => Ok(None),
            Response::Error(error) => {
                Err(Fault::of_reply(format!("Cannot look for {} in the {name}", keys[index]), &error))
            }
            reply => Ok(Some(reply == Response::Integer(1))),
        })
    });
    found.into_iter().collect()
}
