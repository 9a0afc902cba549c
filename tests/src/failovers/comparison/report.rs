//! Judges the outcomes of each kind of fault, and prints them as a table.
//!
//! 1. Ringslot loses more if in any one fault its lost writes cover more time than Valkey's, beyond what the kind allows. If the
//!    nodes return in time with their AOF, it allows nothing.
//! 2. Ringslot is down longer if its longest outage exceeds Valkey's by a quarter and one second. Both depend on the moment of the
//!    last ping and on the random delay of an election.
//! 3. Some kinds have a limit of their own for the time without service, or more room for chance.

use super::{KINDS, Kind, Outcome};
use std::fmt;

/// The outcomes of one fault. A server has none if its cluster has not recovered.
pub struct Pair {
    /// The kind of the fault.
    pub kind: &'static Kind,
    /// The outcome with Ringslot.
    pub ours: Option<Outcome>,
    /// The outcome with Valkey.
    pub theirs: Option<Outcome>,
}

impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:22} | Ringslot {:43} | Valkey {}", self.kind.name, cells(self.ours), cells(self.theirs))
    }
}

fn cells(outcome: Option<Outcome>) -> String {
    let Some(Outcome { writes, lost, lost_ms, down_ms }) = outcome else { return "failed".into() };
    format!("lost {lost:4} of {writes:5} ({:5.2} s), down {:5.2} s", seconds(lost_ms), seconds(down_ms))
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

/// Returns a line for each kind, and whether none of them is marked.
pub fn report(pairs: &[Pair]) -> (String, bool) {
    let mut text = "For each kind: its faults, all lost writes, the longest time that those of one fault cover, and the longest \
                    time without service.\n"
        .to_owned();
    let (mut kinds, mut marked) = (0, 0);
    for kind in KINDS {
        let pairs: Vec<&Pair> = pairs.iter().filter(|pair| pair.kind.name == kind.name).collect();
        if pairs.is_empty() {
            continue;
        }
        let ours = pairs.iter().filter_map(|pair| pair.ours).reduce(Outcome::beside);
        let theirs = pairs.iter().filter_map(|pair| pair.theirs).reduce(Outcome::beside);
        let total = Pair { kind, ours, theirs };
        let marks = marks(&pairs, &total);
        let limit = kind.down_limit_ms.map(|ms| format!("  (limit {} s)", seconds(ms))).unwrap_or_default();
        text += &format!("{:3} {total}{limit}{marks}\n", pairs.len());
        (kinds, marked) = (kinds + 1, marked + usize::from(!marks.is_empty()));
    }
    text += &format!("Faults: {}. Kinds: {kinds}. Marked kinds: {marked}.\n", pairs.len());
    (text, marked == 0)
}

fn marks(pairs: &[&Pair], &Pair { kind, ours, theirs }: &Pair) -> String {
    let both = || pairs.iter().filter_map(|pair| pair.ours.zip(pair.theirs));
    let is_longer =
        |(ours, theirs): (Outcome, Outcome)| ours.down_ms > theirs.down_ms * 5 / 4 + 1000 + kind.chance_ms;
    let marks = [
        ("  << FAILED", both().count() < pairs.len()),
        (
            "  << LOSES MORE",
            both()
                .any(|(ours, theirs)| ours.lost_ms > theirs.lost_ms + kind.further_loss_ms + kind.chance_ms),
        ),
        ("  << DOWN LONGER", ours.zip(theirs).is_some_and(is_longer)),
        (
            "  << OVER ITS LIMIT",
            ours.zip(kind.down_limit_ms).is_some_and(|(ours, limit)| ours.down_ms >= limit),
        ),
    ];
    marks.into_iter().filter_map(|(mark, applies)| applies.then_some(mark)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_worse_fault_marks_its_kind() {
        let outcome = |lost_ms, down_ms| Some(Outcome { lost_ms, down_ms, ..Outcome::default() });
        for (name, ours, mark) in [
            ("restart", outcome(500, 6000), None),
            ("restart", outcome(501, 0), Some("LOSES MORE")),
            ("restart_without_aof", outcome(600, 0), None),
            ("restart_without_aof", outcome(601, 0), Some("LOSES MORE")),
            ("restart", outcome(0, 6001), Some("DOWN LONGER")),
            ("restart", None, Some("FAILED")),
            ("crash", outcome(0, 299), None),
            ("crash", outcome(0, 300), Some("OVER ITS LIMIT")),
        ] {
            let kind = Kind::named(name).expect("a kind");
            let better = Pair { kind, ours: outcome(0, 0), theirs: outcome(9000, 0) };
            let (text, has_passed) = report(&[better, Pair { kind, ours, theirs: outcome(500, 4000) }]);
            assert_eq!(text.lines().find_map(|line| Some(line.split_once("<< ")?.1)), mark);
            assert_eq!(has_passed, mark.is_none());
        }
    }
}
