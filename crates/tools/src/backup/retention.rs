//! The names of the backups in a series, and the decision which of them are removed.

use chrono::{DateTime, NaiveDateTime, Utc};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::time::SystemTime;

/// Later backups have greater names. A colon is avoided, because some remotes refuse it.
const NAME: &str = "ringslot-%Y-%m-%dT%H%M%S%.3fZ";

/// The names of the directories in one place, and whether each of them has a manifest.
pub type Listing = BTreeMap<String, bool>;

/// Returns the name of the backup that begins at this time.
pub fn name_at(time: SystemTime) -> String {
    DateTime::<Utc>::from(time).format(NAME).to_string()
}

/// Returns the backups that are older than the last `keep` complete ones, of which `new` is the last.
///
/// What a killed run has left does not count, and is removed when it is that old. A backup that is later than `new` stays and does
/// not count either: it comes from a wrong clock, or from a run on another machine.
pub fn outdated<'l>(listing: &'l Listing, new: &str, keep: NonZeroUsize) -> Vec<&'l str> {
    let series = || listing.iter().filter(|(name, _)| is_of_series(name) && name.as_str() <= new);
    let mut complete = series().rev().filter(|(_, is_complete)| **is_complete);
    let Some((oldest_kept, _)) = complete.nth(keep.get() - 1) else { return Vec::new() };
    series().map(|(name, _)| name.as_str()).take_while(|name| name != oldest_kept).collect()
}

/// Returns whether [`name_at`] makes such a name.
pub fn is_of_series(name: &str) -> bool {
    NaiveDateTime::parse_from_str(name, NAME).is_ok_and(|time| time.format(NAME).to_string() == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn day(number: u64) -> String {
        name_at(SystemTime::UNIX_EPOCH + Duration::from_secs(number * 86_400))
    }

    #[test]
    fn only_complete_backups_up_to_the_new_one_count() {
        assert_eq!(day(1), "ringslot-1970-01-02T000000.000Z");
        let days = [(1, false), (2, true), (3, true), (4, false), (5, true), (9, true)];
        let mut listing: Listing = days.into_iter().map(|(at, is_complete)| (day(at), is_complete)).collect();
        let foreign = ["monday".into(), day(0) + ".saved", "ringslot-1970-01-01T000000Z".into()];
        listing.extend(foreign.map(|name| (name, true)));
        let keeping = |keep| outdated(&listing, &day(5), NonZeroUsize::new(keep).expect("not 0"));
        assert_eq!(keeping(1), [1, 2, 3, 4].map(day));
        assert_eq!(keeping(2), [1, 2].map(day));
        assert_eq!(keeping(3), [day(1)]);
        assert!(keeping(4).is_empty());
    }
}
