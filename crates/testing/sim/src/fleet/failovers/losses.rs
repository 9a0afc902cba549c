//! The rule for lost writes without sync commit.
//!
//! A term begins when a replica is promoted, or when a primary serves again after a restart. Each write that is missing in the end
//! is charged to the term that began without it. That is allowed only in these cases:
//!
//! 1. No node of the shard that still had the write reached a majority of the voters within the node timeout. A node that is away
//!    when the term begins is judged by the copy with which it comes back.
//! 2. The write was acknowledged by a former primary whose successor had been rightly elected: it had crashed, or was away for the
//!    node timeout.
//! 3. An operator has forced the promotion.
//!
//! A crash is no exception to rule 1. So a fast failover loses nothing that waiting would have kept.

use super::seconds;
use super::site::Site;
use super::writers::{Write, Writers};
use crate::fleet::SECOND_US;
use std::collections::BTreeMap;

/// How long a write may take to reach a sound replica, microseconds.
pub(super) const FAST_LOSS_US: u64 = 100_000;
/// For how long a node has to reach the voters until they can be expected to know of it, microseconds.
const CONTACT_US: u64 = 500_000;
/// How long a forced failover may take, microseconds.
const FORCED_US: u64 = 6 * SECOND_US;

/// Whether a node reaches the voters. Times are microseconds.
#[derive(Clone, Default)]
struct Contact {
    /// Since when the node is away. That ends when it has been back for [`CONTACT_US`].
    away_since: Option<u64>,
    last_away: u64,
    /// Until when the others may take the node for failed, because it was away for the node timeout.
    failed_until: u64,
}

#[derive(Default)]
struct Term {
    leader: usize,
    began_us: u64,
    is_promotion: bool,
    is_forced: bool,
    /// The tokens with which the leader began.
    copy: Vec<u8>,
    /// The other nodes of the shard that are not judged yet. Each one that is back has the time of that, and its copy.
    awaited: BTreeMap<usize, Option<(u64, Vec<u8>)>>,
    /// The copies of the nodes that have reached the voters in time.
    rivals: BTreeMap<usize, Vec<u8>>,
}

pub(super) struct Losses {
    contacts: Vec<Contact>,
    /// The terms of each shard.
    terms: Vec<Vec<Term>>,
    /// When an operator has last forced each host to take over.
    forced_us: BTreeMap<usize, u64>,
}

impl Losses {
    pub fn new(site: &Site) -> Losses {
        Losses {
            contacts: vec![Contact::default(); site.nodes.len()],
            terms: site.leaders.iter().map(|_| Vec::new()).collect(),
            forced_us: BTreeMap::new(),
        }
    }

    pub fn note_forced(&mut self, host: usize, now_us: u64) {
        self.forced_us.insert(host, now_us);
    }

    pub fn begin_term(&mut self, site: &Site, leader: usize, is_promotion: bool) {
        let (shard, began_us) = (site.nodes[leader].shard, site.now_us());
        self.terms[shard].push(Term {
            leader,
            began_us,
            is_promotion,
            is_forced: self.forced_us.get(&leader).is_some_and(|&at_us| began_us < at_us + FORCED_US),
            copy: site.copy_of(leader),
            awaited: site.members(shard).filter(|&host| host != leader).map(|host| (host, None)).collect(),
            rivals: BTreeMap::new(),
        });
        self.watch(site);
    }

    /// Notes which nodes reach the voters, and the copies of those that a term waits for.
    pub fn watch(&mut self, site: &Site) {
        let (now_us, timeout_us) = (site.now_us(), site.layout.node_timeout_us);
        for (host, contact) in self.contacts.iter_mut().enumerate() {
            let leads = site.leaders[site.nodes[host].shard] == host;
            // A replica cannot be elected without its disk.
            if !site.reaches_voters(host) || !leads && site.nodes[host].has_sick_disk() {
                contact.away_since.get_or_insert(now_us);
                contact.last_away = now_us;
            }
            contact.away_since.take_if(|_| now_us >= contact.last_away + CONTACT_US);
            if contact.away_since.is_some_and(|since_us| now_us >= since_us + timeout_us) {
                // As in Redis, a failed primary that answers again can be replaced for two more node timeouts.
                contact.failed_until = now_us + if leads { 2 * timeout_us } else { CONTACT_US };
            }
        }
        for (shard, terms) in self.terms.iter_mut().enumerate() {
            terms.iter_mut().for_each(|term| term.watch(site, shard, &self.contacts));
        }
    }

    /// Returns the number of acknowledged writes that the leaders lack. Fails if the rule does not allow one of these losses.
    pub fn judge(&self, site: &Site, writers: &Writers) -> Result<u64, String> {
        let mut count = 0;
        for (shard, terms) in self.terms.iter().enumerate() {
            let kept = site.copy_of(site.leaders[shard]);
            for write in writers.acknowledged(shard).iter().filter(|write| !write.is_in(&kept)) {
                let Write { host, length, acknowledged_us, .. } = *write;
                check_loss(write, terms, &site.nodes[host].crashes_us).map_err(|why| {
                    let at = seconds(acknowledged_us);
                    format!("a write is lost: {why} (shard {shard}, byte {length}, acknowledged by host {host} at {at})")
                })?;
                count += 1;
            }
        }
        Ok(count)
    }
}

impl Term {
    fn watch(&mut self, site: &Site, shard: usize, contacts: &[Contact]) {
        let now_us = site.now_us();
        self.awaited.retain(|&host, back| {
            if now_us < contacts[host].failed_until || site.nodes[host].shard != shard {
                return false;
            }
            if contacts[host].last_away == now_us {
                *back = None;
                return true;
            }
            let (since_us, copy) = back.get_or_insert_with(|| (now_us, site.copy_of(host)));
            let is_known = now_us >= *since_us + CONTACT_US;
            if is_known {
                self.rivals.insert(host, std::mem::take(copy));
            }
            !is_known
        });
    }
}

/// Fails unless the rule allows the loss of a write. `crashes_us` are the crashes of the host that has acknowledged it.
fn check_loss(write: &Write, terms: &[Term], crashes_us: &[u64]) -> Result<(), String> {
    let has_had = |term: &Term| {
        write.is_in(&term.copy) || term.leader == write.host && term.began_us <= write.acknowledged_us
    };
    let Some([before, term, ..]) = terms.iter().rposition(has_had).map(|last| &terms[last..]) else {
        return Err("no other node has taken over".to_owned());
    };
    let has_crashed = |from_us, to_us| crashes_us.iter().any(|at_us| (from_us..=to_us).contains(at_us));
    if term.is_forced {
        return Ok(());
    }
    let rival = match write.acknowledged_us > term.began_us {
        true if has_crashed(before.began_us, write.acknowledged_us) => None,
        true => term.rivals.get_key_value(&write.host),
        false => term.rivals.iter().find(|(_, copy)| write.is_in(copy)),
    };
    let Some((rival, _)) = rival else { return Ok(()) };
    let how = if term.is_promotion { "is promoted" } else { "serves again" };
    let (leader, bytes, at) = (term.leader, term.copy.len(), seconds(term.began_us));
    Err(format!(
        "host {leader} {how} with {bytes} bytes at {at}, although host {rival} has the write and reaches the voters in time"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges the loss of a write that host 0 has acknowledged at `at_ms`. Host 1 is promoted without it at 5,000 ms.
    fn is_allowed(at_ms: u64, crash_ms: Option<u64>, rival: Option<&str>, is_forced: bool) -> bool {
        let at_us = at_ms * 1_000;
        let write =
            Write { token: ",2".to_owned(), length: 4, host: 0, sent_us: at_us, acknowledged_us: at_us };
        let rivals = rival.into_iter().map(|copy| (0, copy.into())).collect();
        let next =
            Term { leader: 1, began_us: 5_000_000, is_promotion: true, is_forced, rivals, ..Term::default() };
        check_loss(&write, &[Term::default(), next], crash_ms.map(|ms| ms * 1_000).as_slice()).is_ok()
    }

    #[test]
    fn a_write_stays_if_a_node_comes_back_with_it_unless_an_operator_forces_the_loss() {
        assert!(!is_allowed(1_000, Some(4_900), Some(",1,2"), false));
        assert!(is_allowed(1_000, Some(4_900), Some(",1,2"), true));
        assert!(is_allowed(1_000, Some(4_900), Some(",1,3"), false));
        assert!(is_allowed(1_000, Some(4_900), None, false));
    }

    #[test]
    fn the_last_write_before_a_crash_stays_too() {
        assert!(!is_allowed(4_899, Some(4_900), Some(",1,2"), false));
        assert!(!is_allowed(4_999, None, Some(",1,2"), false));
    }

    #[test]
    fn a_primary_that_has_not_failed_acknowledges_nothing_behind_its_successor() {
        assert!(!is_allowed(6_000, None, Some(",1"), false));
        assert!(is_allowed(6_000, None, None, false));
        assert!(is_allowed(8_000, Some(4_900), Some(",1"), false));
    }
}
