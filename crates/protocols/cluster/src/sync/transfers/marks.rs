//! Where in this shard's stream its last imports were complete. A copy that is no member tells by that whether it has their keys.
//!
//! ```text
//!     <job>.<offset>,...
//! ```

use crate::sync::record::list;
use std::collections::VecDeque;
use std::fmt;

/// How many imports are remembered. Of an older one, the source's copy counts as the better one.
const MOST: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Marks(VecDeque<(u64, u64)>);

impl Marks {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes that the stream has all keys of a job at this offset.
    pub fn note(&mut self, job: u64, offset: u64) {
        self.0.push_front((job, offset));
        self.0.truncate(MOST);
    }

    /// Returns the jobs whose keys a copy with this offset has. The stream goes on with the end of each import, so a copy that is
    /// exactly at a mark has nothing that the source lacks.
    pub fn passed_by(&self, offset: u64) -> impl Iterator<Item = u64> + '_ {
        self.0.iter().filter(move |(_, mark)| offset > *mark).map(|(job, _)| *job)
    }

    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Option<Marks> {
        let mark = |text: &str| {
            let (job, offset) = text.split_once('.')?;
            Some((u64::from_str_radix(job, 16).ok()?, offset.parse().ok()?))
        };
        text.split(',').take(MOST).map(mark).collect::<Option<_>>().map(Marks)
    }
}

impl fmt::Display for Marks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&list(self.0.iter().map(|(job, offset)| format!("{job:x}.{offset}"))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_marks_are_read_and_written_back() {
        let mut marks = Marks::parse("1f.900,3.70").expect("a text");
        assert_eq!(marks.to_string(), "1f.900,3.70");
        assert_eq!([70, 900, 901].map(|offset| marks.passed_by(offset).count()), [0, 1, 2]);
        (0..100).for_each(|job| marks.note(job, 0));
        assert_eq!(marks.passed_by(1).count(), MOST);
        assert!(["", "1f", "1f.x"].iter().all(|wrong| Marks::parse(wrong).is_none()));
    }
}
