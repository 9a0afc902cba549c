//! MEMORY DOCTOR: what the figures say, and what to do about it. The signs and their limits are those of Redis.

use super::figures::{Figures, ratio};
use std::fmt::Write;

/// A node that uses less than this is too small to judge.
const TOO_SMALL: u64 = 5 << 20;
/// Memory that is wasted counts from this on, in bytes.
const MUCH: i64 = 10 << 20;
/// The average for each client from which buffers are large.
const LARGE_CLIENT: u64 = 200 << 10;
/// The number of cached scripts from which there are many.
const MANY_SCRIPTS: usize = 1000;

/// Writes the report on a node with so many clients and replicas.
pub(super) fn report(figures: &Figures, clients: u64, replicas: u64) -> String {
    if figures.used < TOO_SMALL {
        return "This node uses too little memory to be judged. Ask again when it has more data.\n".into();
    }
    let findings = findings(figures, clients, replicas);
    if findings.is_empty() {
        return "Nothing is wrong with the memory of this node.\n".into();
    }
    let mut text = "These figures stand out:\n\n".to_string();
    for finding in findings {
        writeln!(text, "- {finding}").expect("a string takes all that is written");
    }
    text
}

fn findings(figures: &Figures, clients: u64, replicas: u64) -> Vec<String> {
    let mut found = Vec::new();
    let above = |(ratio, bytes): (f64, i64), limit: f64| ratio > limit && bytes > MUCH;
    if ratio(figures.peak, figures.used) > 1.5 {
        found.push(format!(
            "Peak memory: the node once used {:.1} times as much as now. The memory that it does not need goes back to \
             the system by itself; MEMORY PURGE gives back the rest.",
            ratio(figures.peak, figures.used)
        ));
    }
    if above(figures.fragmentation(), 1.4) {
        found.push(format!(
            "Free pages: the process has {:.1} times the memory that it needs, because keys were deleted. The pages serve \
             new keys. Defragmentation gives pages back in the background; MEMORY PURGE gives back those \
             that are empty.",
            figures.fragmentation().0
        ));
    }
    if above(figures.beside_keys(), 1.4) {
        found.push(format!(
            "Memory beside keys: the process has {:.1} times the memory of its keys and clients. Replicas, the AOF, \
             scripts and snapshots need some of it: see `mem_*` and `used_memory_vm_total` in INFO memory, and MEMORY \
             MALLOC-STATS.",
            figures.beside_keys().0
        ));
    }
    if replicas > 0 && figures.replicas / replicas > MUCH as u64 {
        found.push(
            "Replica buffers: more than 10 MB wait for each replica. A replica or its network is too slow: INFO replication \
             shows the lag of each."
                .into(),
        );
    }
    if figures.clients / clients.max(1) > LARGE_CLIENT {
        found.push(
            "Client buffers: clients have more than 200 KB each, on average. They send long pipelines or large values, or do \
             not read their replies: CLIENT LIST shows the buffers of each."
                .into(),
        );
    }
    if figures.script_count > MANY_SCRIPTS {
        found.push(
            "Cached scripts: there are more than 1000. Give values to scripts as KEYS and ARGV, and do not write them into the \
             text. SCRIPT FLUSH forgets all scripts."
                .into(),
        );
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    /// Returns the first words of what stands out.
    fn signs(change: impl FnOnce(&mut Figures)) -> Vec<String> {
        let mut figures = Figures { used: 100 * MB, peak: 100 * MB, rss: 110 * MB, ..Figures::default() };
        change(&mut figures);
        let first_words = |finding: String| finding.split(':').next().expect("words").to_string();
        findings(&figures, 10, 2).into_iter().map(first_words).collect()
    }

    #[test]
    fn each_sign_is_found_by_itself() {
        assert!(signs(|_| ()).is_empty());
        assert_eq!(signs(|figures| figures.peak = 151 * MB), ["Peak memory"]);
        assert_eq!(
            signs(|figures| (figures.unused, figures.rss) = (50 * MB, 150 * MB)),
            ["Free pages"],
            "pages that hold no key"
        );
        assert_eq!(signs(|figures| figures.rss = 150 * MB), ["Memory beside keys"]);
        assert_eq!(signs(|figures| figures.replicas = 21 * MB), ["Replica buffers"]);
        assert_eq!(signs(|figures| figures.clients = 2 * MB), ["Client buffers"]);
        assert_eq!(signs(|figures| figures.script_count = 1001), ["Cached scripts"]);
    }

    #[test]
    fn a_small_node_is_not_judged() {
        let figures = Figures { used: 4 * MB, peak: 900 * MB, ..Figures::default() };
        assert!(report(&figures, 1, 0).contains("too little memory"));
        let figures = Figures { used: 6 * MB, peak: 6 * MB, ..Figures::default() };
        assert!(report(&figures, 1, 0).contains("Nothing is wrong"));
    }
}
