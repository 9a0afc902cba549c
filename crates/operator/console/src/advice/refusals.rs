//! Finds nodes that refuse clients: by the error that a question gets, by `write_obstacle` in INFO, or because their counts of errors
//! grow from look to look.

use super::problems::{self, Problem, REFUSES_WRITES, Severity};
use super::{HIGH, Seen};
use crate::figures::{Figures, REFUSALS};
use crate::nodes::{HOLDS_COMMANDS, Node, TOO_MANY_CLIENTS};
use std::collections::BTreeMap;

/// Returns the problem of a node that gives no figures for this reason, if all its clients meet the same.
pub fn of_reason(why: &str) -> Option<Problem> {
    let known = [
        ("BUSY ", problems::BUSY_SCRIPT),
        ("LOADING ", problems::REFUSES_WHILE_LOADING),
        (TOO_MANY_CLIENTS, problems::AT_MAXCLIENTS),
        (HOLDS_COMMANDS, problems::HOLDS_ALL),
    ];
    known.into_iter().find(|(sign, _)| why.contains(sign)).map(|(_, problem)| problem)
}

/// The counts of the last look.
#[derive(Debug, Default)]
pub struct Refusals {
    by_address: BTreeMap<String, [u64; REFUSALS.len()]>,
    looks: u8,
}

impl Refusals {
    /// Returns whether the only look has found errors, which may be old ones.
    pub fn need_second_look(&self) -> bool {
        self.looks == 1 && self.by_address.values().flatten().any(|&count| count > 0)
    }

    /// Adds the primaries that refuse writes, or have done so since the last look, unless they have a critical problem already.
    pub fn look<'n>(&mut self, primaries: impl Iterator<Item = &'n Node>, seen: &mut Seen) {
        let before = std::mem::take(&mut self.by_address);
        self.looks = self.looks.saturating_add(1);
        for node in primaries {
            let Some(figures) = &node.figures else { continue };
            self.by_address.insert(node.address.clone(), figures.signs.refusals);
            let counts = figures.signs.refusals.iter().zip(before.get(&node.address).into_iter().flatten());
            let grown = REFUSALS.into_iter().zip(counts).filter(|(_, (now, before))| now > before);
            let codes: Vec<&str> = match &figures.signs.refuses_with {
                Some(code) => vec![code],
                None => grown.map(|(code, _)| code).filter(|code| is_of_write(code, figures)).collect(),
            };
            let is_explained = seen
                .keys()
                .any(|(problem, place)| problem.severity <= Severity::Critical && *place == node.address);
            if !codes.is_empty() && !is_explained {
                seen.insert((REFUSES_WRITES, node.address.clone()), Some(codes.join(", ")));
            }
        }
    }
}

/// Far from `maxmemory`, OOM is the answer to a single request that is too large.
fn is_of_write(code: &str, figures: &Figures) -> bool {
    code != "OOM" || figures.memory.saturating_mul(100).checked_div(figures.maxmemory) >= Some(HIGH.into())
}
