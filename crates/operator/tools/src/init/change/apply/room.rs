//! Checks memory limits against what the running nodes tell: the files know neither the size of a host, nor a limit of CONFIG SET.

use super::look::{Look, Running};
use crate::init::change::memory::{self, Limit};
use indicatif::HumanBytes;

/// A node must not be nearly full under its new limit.
const FULLEST_PERCENT: u64 = 90;

/// Returns the memory of which a node takes a percentage.
fn memory_of(running: &Running<'_>) -> u64 {
    let all = ["total_system_memory", "container_memory_limit"].map(|field| running.number(field));
    all.into_iter().filter(|&bytes| bytes != 0).min().unwrap_or(u64::MAX)
}

/// Fails if the data of the first instance does not fit its new limit, or if a new node does not fit beside the running ones.
/// If no other step remains, it also fails for instances that already run with too much between them.
pub fn check(looks: &[Look<'_>], of_first: Option<&str>, is_last: bool) -> Result<(), String> {
    let of_first = of_first.map(Limit::of);
    for (running, limit) in
        looks[0].running.iter().filter(|it| !it.node.is_witness()).filter_map(|it| Some((it, of_first?)))
    {
        let (used, limit) = (running.number("used_memory"), limit.bytes(memory_of(running)));
        if used > limit / 100 * FULLEST_PERCENT {
            return Err(format!(
                "{} uses {}, which is more than {FULLEST_PERCENT}% of the new limit of {}. Nothing has changed.",
                running.node.place(),
                HumanBytes(used),
                HumanBytes(limit)
            ));
        }
    }
    let all =
        || looks.iter().enumerate().flat_map(|(index, look)| look.running.iter().map(move |it| (index, it)));
    let absent = || {
        looks.iter().flat_map(|look| &look.absent).map(|(node, _)| *node).filter(|node| !node.is_witness())
    };
    let shared = all().filter(|(index, _)| is_last && *index > 0).map(|(_, it)| it.node);
    for host in absent().chain(shared.filter(|node| !node.is_witness())).map(|node| &node.host) {
        let beside: Vec<_> = all().filter(|(_, it)| it.node.host == *host && !it.node.is_witness()).collect();
        let Some((_, any)) = beside.first() else { continue };
        let limit_of = |(index, running): &(usize, &Running<'_>)| {
            of_first.filter(|_| *index == 0).unwrap_or(Limit::of(&running.number("maxmemory").to_string()))
        };
        let new = absent().filter(|node| node.host == *host).map(|node| Limit::in_file(&node.conf));
        memory::check(host, &beside.iter().map(limit_of).chain(new).collect::<Vec<_>>(), Some(memory_of(any))).map_err(|why| {
            format!("{why}\nLower maxmemory in the files of new nodes, by CONFIG SET in running ones, or for the first instance with `ringslot init apply --maxmemory SIZE`.")
        })?;
    }
    Ok(())
}
