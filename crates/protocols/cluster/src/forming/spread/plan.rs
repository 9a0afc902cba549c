//! Finds the next change of a role that brings a cluster nearer to surviving the loss of any host or zone.
//!
//! A layout has a [`Cost`]. The plan is the shortest series of moves that lowers it, and that never raises it on the way. Only the
//! first move is returned: after it, the rest of the series is the shortest one. So no node has to remember a plan, and all plans end.
//! Hosts come first: a series that helps them may do harm to zones, which later ones mend as far as they can.
//!
//! An exchange of two replicas is carried out in two halves, because then only one shard at a time lacks a replica. After the first
//! half, the best way to give that shard a replica is at least as good as the second half.

use canary::{Bug, is_planted};
use std::collections::{BTreeSet, VecDeque};

/// How many moves a series has at most.
const DEPTH: u8 = 4;
/// How many nodes a search looks at, summed over its layouts. That takes some milliseconds.
const EFFORT: usize = 100_000;
/// Between so many equally good ways to give a shard a replica, a search decides.
const MOST_TIES: usize = 8;

/// The kinds of places that can be lost, as indexes.
pub(super) const HOST: usize = 0;
pub(super) const ZONE: usize = 1;

/// A node with data, or a witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Member {
    /// The numbers of its host and its zone. They are below the number of members.
    pub places: [usize; 2],
    pub may_lead: bool,
}

/// For each shard the indexes of its members: the primary, and then the replicas in ascending order.
pub(super) type Shards = Vec<Vec<usize>>;

/// What no move changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ground {
    pub members: Vec<Member>,
    /// Whether the voters are the primaries. Otherwise roles do not matter to the majority.
    pub primaries_vote: bool,
    /// How many replicas each shard should have.
    pub wanted: usize,
    /// How many replicas a shard keeps at every moment.
    pub floor: usize,
}

/// What one replica has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    /// Take its primary's place.
    Lead(usize),
    /// Go to the shard with this index.
    Join(usize, usize),
}

/// How badly a layout is spread. Earlier fields weigh more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    /// The replicas that shards lack, as a sum of squares.
    lacking: usize,
    /// For hosts and then zones: the shards that are in one place, and the voters too many in places, as a sum of squares.
    risks: [(usize, usize); 2],
}

impl Cost {
    /// Returns the cost without that of zones.
    fn of_hosts(self) -> Cost {
        Cost { risks: [self.risks[HOST], (0, 0)], ..self }
    }
}

/// A place whose loss would stop the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Risk {
    pub kind: usize,
    /// A member that is there.
    pub member: usize,
    /// How many voters are there, if that is the trouble. Otherwise the member's whole shard is there.
    pub voters: Option<usize>,
}

impl Ground {
    /// Returns the next move, or `None` if no better layout is found.
    pub fn next_move(&self, shards: &Shards) -> Option<Move> {
        self.best_refill(shards).or_else(|| self.plan(shards).map(|(first, ..)| first))
    }

    /// Returns the risk that the next moves lower, if it is about a host or a zone.
    pub fn risk(&self, shards: &Shards) -> Option<Risk> {
        let (before, after) = (self.cost(shards).risks, self.plan(shards)?.2.risks);
        let kind = [HOST, ZONE].into_iter().find(|&kind| after[kind] < before[kind])?;
        if after[kind].0 < before[kind].0 {
            let whole = shards.iter().filter(|shard| self.is_whole(shard, kind));
            return Some(Risk { kind, member: whole.max_by_key(|shard| shard.len())?[0], voters: None });
        }
        let counts = self.count(shards.iter().map(|shard| shard[0]), kind);
        let voters = |member: usize| counts[self.members[member].places[kind]];
        let member = shards.iter().map(|shard| shard[0]).max_by_key(|&member| voters(member))?;
        Some(Risk { kind, member, voters: Some(voters(member)) })
    }

    fn cost(&self, shards: &Shards) -> Cost {
        let risk = |kind| {
            let whole = shards.iter().filter(|shard| self.is_whole(shard, kind)).count();
            (whole, self.excess(&self.count(shards.iter().map(|shard| shard[0]), kind)))
        };
        let lacking = shards.iter().map(|shard| (self.wanted + 1).saturating_sub(shard.len()).pow(2)).sum();
        Cost { lacking, risks: [HOST, ZONE].map(risk) }
    }

    /// Returns risks that no layout of these members goes below.
    fn least_risks(&self, shards: &Shards) -> [(usize, usize); 2] {
        [HOST, ZONE].map(|kind| {
            let room = self.count(shards.iter().flatten().copied(), kind);
            let (all, most) = (room.iter().sum::<usize>(), room.iter().copied().max().unwrap_or(0));
            let mut voters = vec![0; room.len()];
            for _ in shards {
                let free = (0..room.len()).filter(|&place| voters[place] < room[place]);
                free.min_by_key(|&place| voters[place]).into_iter().for_each(|place| voters[place] += 1);
            }
            (shards.len().saturating_sub((all - most).min(all - shards.len())), self.excess(&voters))
        })
    }

    fn is_whole(&self, shard: &[usize], kind: usize) -> bool {
        shard.iter().all(|&member| self.members[member].places[kind] == self.members[shard[0]].places[kind])
    }

    /// Returns how many of these members each place has.
    fn count(&self, members: impl Iterator<Item = usize>, kind: usize) -> Vec<usize> {
        let mut counts = vec![0; self.members.len()];
        members.for_each(|member| counts[self.members[member].places[kind]] += 1);
        counts
    }

    /// Weighs the primaries that places have too many: without any one place, more than half have to be left.
    fn excess(&self, primaries: &[usize]) -> usize {
        let most = primaries.iter().sum::<usize>().saturating_sub(1) / 2;
        primaries.iter().filter(|_| self.primaries_vote).map(|count| count.saturating_sub(most).pow(2)).sum()
    }

    /// Returns the best way to give a replica to a shard that lacks one.
    fn best_refill(&self, shards: &Shards) -> Option<Move> {
        let (to, needy) = shards.iter().enumerate().min_by_key(|(_, shard)| shard.len())?;
        let can_spare = |shard: &&Vec<usize>| shard.len() > needy.len() + 1 && shard.len() > self.floor + 1;
        let givers = shards.iter().filter(|_| needy.len() <= self.wanted).filter(can_spare);
        let ways = givers.flat_map(|shard| &shard[1..]).map(|&replica| Move::Join(replica, to));
        let ways = ways.take(EFFORT / self.members.len()).map(|way| (self.cost(&after(shards, way)), way));
        let mut ways: Vec<(Cost, Move)> = ways.collect();
        ways.sort_by_key(|(cost, _)| *cost);
        let least = ways.first()?.0.of_hosts();
        let ties = ways.into_iter().filter(|(cost, _)| cost.of_hosts() == least).take(MOST_TIES);
        let length = |way, weigh| self.search(&after(shards, way), weigh).map(|(_, length, _)| length);
        let best =
            ties.min_by_key(|&(cost, way)| (length(way, Cost::of_hosts), cost, length(way, |cost| cost)));
        best.map(|(_, way)| way)
    }

    fn plan(&self, shards: &Shards) -> Option<(Move, u8, Cost)> {
        self.search(shards, Cost::of_hosts).or_else(|| self.search(shards, |cost| cost))
    }

    /// Returns the first move of the shortest series that lowers the part of the cost that `weigh` leaves, its length, and the cost
    /// after it. One that does no harm to the rest is preferred.
    fn search(&self, start: &Shards, weigh: fn(Cost) -> Cost) -> Option<(Move, u8, Cost)> {
        let (cost, wanders) = (self.cost(start), is_planted(Bug::SpreadNeverEnds));
        if weigh(cost) == weigh(Cost { risks: self.least_risks(start), ..cost }) && !wanders {
            return None;
        }
        let (mut seen, mut open) =
            (BTreeSet::from([start.clone()]), VecDeque::from([(start.clone(), None, 1)]));
        let (mut effort, mut found) = (EFFORT / self.members.len(), None::<(Move, u8, Cost)>);
        while let Some((shards, first, length)) = open.pop_front() {
            for (one, other) in self.moves(&shards) {
                if effort == 0 || found.is_some_and(|(_, shortest, _)| shortest < length) {
                    return found;
                }
                effort -= 1;
                let next = other.into_iter().fold(after(&shards, one), |half, other| after(&half, other));
                let (first, next_cost) = (first.unwrap_or(one), self.cost(&next));
                if weigh(next_cost) < weigh(cost) || next_cost == cost && wanders {
                    if next_cost.risks[ZONE] <= cost.risks[ZONE] {
                        return Some((first, length, next_cost));
                    }
                    found =
                        found.filter(|(.., best)| *best <= next_cost).or(Some((first, length, next_cost)));
                } else if weigh(next_cost) == weigh(cost) && length < DEPTH && seen.insert(next.clone()) {
                    open.push_back((next, Some(first), length + 1));
                }
            }
        }
        found
    }

    /// Returns the possible moves, each with the second half if it is an exchange. Those that copy less data come first, and a
    /// replica that protects nothing leaves its shard before one that does.
    fn moves<'a>(&'a self, shards: &'a Shards) -> impl Iterator<Item = (Move, Option<Move>)> + 'a {
        let mut order: Vec<usize> = (0..shards.len()).collect();
        order.sort_by_key(|&at| [HOST, ZONE].map(|kind| !self.is_whole(&shards[at], kind)));
        let replicas = move || {
            order.clone().into_iter().flat_map(|at| shards[at][1..].iter().map(move |&replica| (replica, at)))
        };
        let leads = replicas().filter(|&(replica, _)| self.primaries_vote && self.members[replica].may_lead);
        let keeps = move |at: usize| shards[at].len() - 2;
        let leaving = replicas().filter(move |&(_, from)| keeps(from) >= self.floor);
        let joins = leaving.clone().flat_map(move |(replica, from)| {
            let is_spare =
                move |to: usize| keeps(from) >= self.wanted || shards[from].len() > shards[to].len();
            (0..shards.len())
                .filter(move |&to| to != from && is_spare(to))
                .map(move |to| Move::Join(replica, to))
        });
        let exchanges = leaving.flat_map(move |(replica, from)| {
            let is_equal =
                move |to: usize| keeps(from) < self.wanted && shards[to].len() == shards[from].len();
            let others = replicas().filter(move |&(_, to)| to != from && is_equal(to));
            others.map(move |(other, to)| (Move::Join(replica, to), Some(Move::Join(other, from))))
        });
        leads.map(|(replica, _)| Move::Lead(replica)).chain(joins).map(|one| (one, None)).chain(exchanges)
    }
}

/// Returns the layout after a move.
fn after(shards: &Shards, change: Move) -> Shards {
    let mut next = shards.clone();
    for (at, shard) in next.iter_mut().enumerate() {
        match change {
            Move::Lead(replica) => {
                shard.iter().position(|&it| it == replica).into_iter().for_each(|it| shard.swap(0, it))
            }
            Move::Join(replica, to) if to == at => shard.push(replica),
            Move::Join(replica, _) => shard.retain(|&member| member != replica),
        }
        shard[1..].sort_unstable();
    }
    next
}

#[cfg(test)]
mod tests;
