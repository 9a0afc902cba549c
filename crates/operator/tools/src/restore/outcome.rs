//! What has become of the keys, and the report on it.

use crate::filter::Filter;
use crate::preview::{Fate, Preview};
use crate::terminal::{printable, printable_message};
use rdb::file::LeftOut;
use std::collections::{BTreeMap, BTreeSet};

/// How many keys with the same error are named.
const NAMES: usize = 10;

/// What has become of the keys.
#[derive(Default)]
pub struct Outcome {
    pub restored: u64,
    pub existing: u64,
    pub expired: u64,
    /// The keys that the filters leave out, and in a dry run all others.
    pub preview: Preview,
    /// The libraries, indexes and aliases that the target has in another form, and keeps.
    pub kept_definitions: BTreeSet<String>,
    /// Why the target may lack data, although no key has failed.
    pub losses: BTreeSet<String>,
    /// How many keys have failed with each error, and the names of the first ones.
    failed: BTreeMap<String, (u64, Vec<String>)>,
}

impl Outcome {
    /// Notes a key that could not be written.
    pub fn fail(&mut self, key: &[u8], error: &str) {
        let (count, names) = self.failed.entry(printable_message(error)).or_default();
        *count += 1;
        if names.len() < NAMES {
            names.push(printable(key));
        }
    }

    /// Notes what was left out of a file. Only the first of its keys have names, so the others count whatever the filter is.
    pub fn add_left_out(&mut self, left_out: &LeftOut, filter: &Filter) {
        for id in left_out.module_data() {
            self.losses.insert(format!(
                "the data of the module '{id}' that belongs to no key, such as indexes, is left out."
            ));
        }
        if left_out.metadata() > 0 {
            self.losses.insert("the data that modules have attached to keys is left out.".into());
        }
        let (taken, others): (Vec<_>, Vec<_>) =
            left_out.first().iter().partition(|one| filter.takes(one.database, one.key.as_bytes()));
        others.iter().for_each(|one| self.preview.note_key(Fate::Filtered, one.database, one.key.as_bytes()));
        if left_out.keys() > others.len() as u64 {
            let (count, names) = self.failed.entry("no Ringslot node has such values".into()).or_default();
            *count += left_out.keys() - others.len() as u64;
            names.extend(
                taken
                    .iter()
                    .map(|left_out| format!("{} ({})", printable(left_out.key.as_bytes()), left_out.lack)),
            );
        }
    }

    /// Adds what another thread has done.
    pub fn join(&mut self, other: Outcome) {
        self.restored += other.restored;
        self.existing += other.existing;
        self.expired += other.expired;
        self.preview.join(other.preview);
        self.losses.extend(other.losses);
        for (error, (more, more_names)) in other.failed {
            let (count, names) = self.failed.entry(error).or_default();
            *count += more;
            names.extend(more_names);
            names.truncate(NAMES);
        }
    }

    /// Returns whether everything is in the target.
    pub fn is_complete(&self) -> bool {
        self.failed.is_empty() && self.losses.is_empty()
    }

    /// Returns the summary for the user.
    pub fn report(&self, libraries: usize) -> String {
        let mut text = format!("Restored keys: {}. Libraries of functions: {libraries}.\n", self.restored);
        if self.existing > 0 {
            text += &format!("Keys that were there already, and stay as they are: {}.\n", self.existing);
        }
        for subject in &self.kept_definitions {
            text += &format!("The target's {subject} differs from the backup's, and stays as it is.\n");
        }
        if self.expired > 0 {
            text += &format!("Keys that have expired since the backup: {}.\n", self.expired);
        }
        if let filtered @ 1.. = self.preview.count(Fate::Filtered) {
            text += &format!("Keys that the filters have left out: {filtered}.\n");
        }
        text + &self.failures()
    }

    /// Returns a line for each reason why the target lacks something.
    pub fn failures(&self) -> String {
        let mut text = String::new();
        for (error, (count, names)) in &self.failed {
            let more = if *count > names.len() as u64 { ", ..." } else { "" };
            text += &format!("NOT restored: {count}, because of: {error}\n    {}{more}\n", names.join(", "));
        }
        for loss in &self.losses {
            text += &format!("NOT complete: {loss}\n");
        }
        text
    }
}
