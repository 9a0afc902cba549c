//! Plans which slots move between shards, for `ringslot rebalance`, `ringslot drain` and a cluster that grows.
//!
//! ```text
//!     weights --> a goal for each shard --> pairs of a giver and a receiver --> ranges --> steps
//! ```
//!
//! 1. Slots move only from shards above their goals to shards below them, and each slot once. No plan reaches the goals with less.
//! 2. Shards whose ranges touch are paired first, and slots are cut from the ends of ranges. So the cluster keeps few ranges.
//! 3. A plan depends on nothing but its arguments. Whoever plans again after an interruption gets a plan for the rest.

use slot::{Slot, SlotRange, SlotSet};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The most slots of one migration. Their writes pause together, and a failure undoes no more than these.
pub const STEP_SLOTS: usize = 512;
/// The most bytes of one migration, unless a single slot has more.
pub const STEP_BYTES: u64 = 256 << 20;
/// How many slots that are too large may be left out of one transfer. Each of them makes two more ranges.
const MOST_SKIPPED: usize = 3;

/// A shard, as the planner sees it.
#[derive(Clone, Debug)]
pub struct Share {
    /// The slots that the shard has.
    pub slots: SlotSet,
    /// The size that the shard is to have, in relation to the others. A shard with 0 gives all its slots away.
    pub weight: u32,
}

/// Which shards give slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Givers {
    /// Each one that has more than its part.
    Any,
    /// Only those with the weight 0.
    Drained,
}

/// Slots that go from one shard to another. Shards are indices into the planner's argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The shard that has the slots.
    pub from: usize,
    /// The shard that gets them.
    pub to: usize,
    /// The slots.
    pub slots: SlotSet,
}

/// Returns the transfers after which the shards' sums of `cost` are as their weights. There are none if all weights are 0.
pub fn plan(shares: &[Share], givers: Givers, cost: &dyn Fn(Slot) -> u64) -> Vec<Transfer> {
    let receivers = || (0..shares.len()).filter(|&shard| shares[shard].weight > 0);
    if receivers().next().is_none() {
        return Vec::new();
    }
    let loads: Vec<u64> = shares.iter().map(|share| share.slots.iter().map(cost).sum()).collect();
    let goals = goals(shares, &loads, givers);
    let mut excess: Vec<i64> =
        loads.iter().zip(goals).map(|(&load, goal)| load as i64 - goal as i64).collect();
    let mut held: Vec<SlotSet> = shares.iter().map(|share| share.slots.clone()).collect();
    let mut moved: BTreeMap<(usize, usize), SlotSet> = BTreeMap::new();
    let with_slots = (0..shares.len()).filter(|&from| loads[from] > 0);
    let all_pairs = with_slots.flat_map(|from| receivers().map(move |to| (from, to)));
    for (from, to) in neighbours(shares).into_iter().chain(all_pairs) {
        let amount = excess[from].min(-excess[to]);
        if amount > 0 {
            let (slots, taken) = cut(&held[from], &held[to], amount as u64, cost);
            excess[from] -= taken as i64;
            excess[to] += taken as i64;
            held[from].difference_with(&slots);
            held[to].union_with(&slots);
            moved.entry((from, to)).or_default().union_with(&slots);
        }
    }
    // What a drained shard has left was too large for each gap. It goes where there is most room.
    for from in (0..shares.len()).filter(|&from| shares[from].weight == 0) {
        for range in held[from].ranges().map(|(first, last)| SlotRange { first, last }) {
            let to = receivers().min_by_key(|&to| excess[to]).expect("a shard has a weight");
            excess[to] += range.slots().map(cost).sum::<u64>() as i64;
            moved.entry((from, to)).or_default().insert_range(range);
        }
    }
    let transfers = moved.into_iter().map(|((from, to), slots)| Transfer { from, to, slots });
    transfers.filter(|transfer| !transfer.slots.is_empty()).collect()
}

/// Returns the first of these slots that fit into one migration and into `room` bytes. It is empty if the first slot does not fit
/// into `room`.
pub fn step(slots: &SlotSet, bytes_of: &dyn Fn(Slot) -> u64, room: u64) -> SlotSet {
    let mut bytes = 0u64;
    let fits = |&(number, slot): &(usize, Slot)| {
        bytes = bytes.saturating_add(bytes_of(slot));
        bytes <= room && (number == 0 || bytes <= STEP_BYTES)
    };
    slots.iter().take(STEP_SLOTS).enumerate().take_while(fits).map(|(_, slot)| slot).collect()
}

/// The memory of a node, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// What counts for `maxmemory`.
    pub used: u64,
    /// `maxmemory`; 0 if there is none.
    pub limit: u64,
}

impl Memory {
    /// Returns how many bytes of slots the node may get. A tenth of `maxmemory` stays free, because their size is an estimate.
    pub fn room(self) -> u64 {
        match self.limit {
            0 => u64::MAX,
            limit => (limit - limit / 10).saturating_sub(self.used),
        }
    }
}

/// Returns the load that each shard is to have. Together they are the sum of `loads`.
fn goals(shares: &[Share], loads: &[u64], givers: Givers) -> Vec<u64> {
    let mut open: Vec<usize> = (0..shares.len()).filter(|&shard| shares[shard].weight > 0).collect();
    let (mut goals, mut total) = (vec![0; shares.len()], loads.iter().sum::<u64>());
    loop {
        let weights: u128 = open.iter().map(|&shard| u128::from(shares[shard].weight)).sum();
        for &shard in &open {
            goals[shard] = (u128::from(total) * u128::from(shares[shard].weight) / weights) as u64;
        }
        let keeps_more = |&shard: &usize| givers == Givers::Drained && loads[shard] > goals[shard];
        let Some(at) = open.iter().position(keeps_more) else { break };
        let shard = open.remove(at);
        goals[shard] = loads[shard];
        total -= loads[shard];
    }
    // What the division leaves over stays where it is.
    let left_over = total - open.iter().map(|&shard| goals[shard]).sum::<u64>();
    open.sort_by_key(|&shard| goals[shard] as i64 - loads[shard] as i64);
    open.iter().take(left_over as usize).for_each(|&shard| goals[shard] += 1);
    goals
}

/// Returns the pairs of shards whose ranges touch, in both orders.
fn neighbours(shares: &[Share]) -> Vec<(usize, usize)> {
    let mut ranges = Vec::new();
    for (shard, share) in shares.iter().enumerate() {
        ranges.extend(share.slots.ranges().map(|(first, _)| (first, shard)));
    }
    ranges.sort_unstable();
    ranges.windows(2).flat_map(|pair| [(pair[0].1, pair[1].1), (pair[1].1, pair[0].1)]).collect()
}

/// Returns slots of a giver that cost `amount` or somewhat less, and what they cost (rule 2).
fn cut(giver: &SlotSet, receiver: &SlotSet, amount: u64, cost: &dyn Fn(Slot) -> u64) -> (SlotSet, u64) {
    let is_received = |slot: Option<Slot>| slot.is_some_and(|slot| receiver.contains(slot));
    let touches_below = |range: &SlotRange| is_received(range.first.get().checked_sub(1).and_then(Slot::new));
    let touches =
        |range: &SlotRange| u8::from(touches_below(range)) + u8::from(is_received(range.last.next()));
    let mut ranges: Vec<SlotRange> = giver.ranges().map(|(first, last)| SlotRange { first, last }).collect();
    ranges.sort_by_key(|range| (Reverse(touches(range)), range.len()));
    let in_order = |range: &SlotRange| match touches_below(range) {
        true => range.slots().collect::<Vec<_>>(),
        false => range.slots().rev().collect(),
    };
    let (mut slots, mut left, mut skipped) = (SlotSet::new(), amount, 0);
    for slot in ranges.iter().flat_map(in_order) {
        match left.checked_sub(cost(slot)) {
            Some(rest) => {
                slots.insert(slot);
                left = rest;
            }
            None if left <= amount / 20 || skipped == MOST_SKIPPED => break,
            None => skipped += 1,
        }
    }
    (slots, amount - left)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use slot::SLOT_COUNT;

    fn set(text: &str) -> SlotSet {
        text.split_whitespace()
            .flat_map(|range| range.parse::<SlotRange>().expect("a range").slots())
            .collect()
    }

    fn shares(shards: &[(&str, u32)]) -> Vec<Share> {
        shards.iter().map(|&(slots, weight)| Share { slots: set(slots), weight }).collect()
    }

    /// Carries out a plan, and returns how many slots it has moved.
    fn carry_out(shares: &mut [Share], givers: Givers, cost: &dyn Fn(Slot) -> u64) -> usize {
        let (before, transfers) = (shares.to_vec(), plan(shares, givers, cost));
        for Transfer { from, to, slots } in &transfers {
            assert!(slots.is_subset(&before[*from].slots) && slots.is_subset(&shares[*from].slots));
            shares[*from].slots.difference_with(slots);
            shares[*to].slots.union_with(slots);
        }
        transfers.iter().map(|transfer| transfer.slots.len()).sum()
    }

    fn sizes(shares: &[Share]) -> Vec<usize> {
        shares.iter().map(|share| share.slots.len()).collect()
    }

    #[test]
    fn new_shards_get_their_part_in_few_ranges_and_give_it_back() {
        let mut shards = shares(&[("0-5460", 1), ("5461-10922", 1), ("10923-16383", 1), ("", 1), ("", 1)]);
        assert_eq!(carry_out(&mut shards, Givers::Any, &|_| 1), 3277 + 3276);
        assert_eq!(sizes(&shards), [3277, 3277, 3277, 3277, 3276]);
        assert_eq!(shards.iter().map(|share| share.slots.ranges().count()).sum::<usize>(), 5);
        (shards[3].weight, shards[4].weight) = (0, 0);
        assert_eq!(carry_out(&mut shards, Givers::Drained, &|_| 1), 3277 + 3276);
        assert_eq!(sizes(&shards), [5462, 5461, 5461, 0, 0]);
        assert!(shards.iter().map(|share| share.slots.ranges().count()).sum::<usize>() <= 5, "{shards:?}");
    }

    #[test]
    fn neighbours_move_their_border() {
        let mut shards = shares(&[("0-99", 1), ("100-16383", 3)]);
        carry_out(&mut shards, Givers::Any, &|_| 1);
        assert_eq!(shards[0].slots, set("0-4095"));
    }

    #[test]
    fn a_drain_takes_nothing_from_other_shards() {
        let mut shards =
            shares(&[("0-11999", 1), ("12000-12999", 1), ("13000-14999", 1), ("15000-16383", 0)]);
        assert_eq!(carry_out(&mut shards, Givers::Drained, &|_| 1), 1384);
        assert_eq!(sizes(&shards), [12000, 2192, 2192, 0]);
        assert_eq!(plan(&shares(&[("0-16383", 0)]), Givers::Drained, &|_| 1), []);
    }

    #[test]
    fn a_huge_slot_stays_unless_its_shard_is_drained() {
        let cost = |slot: Slot| if slot.get() == 8000 { 1_000_000 } else { 100 };
        let mut shards = shares(&[("0-8191", 1), ("8192-16383", 1)]);
        assert_eq!(carry_out(&mut shards, Givers::Any, &cost), 4999);
        assert_eq!(shards[0].slots, set("0-3191 8000"));
        assert_eq!(carry_out(&mut shards, Givers::Any, &cost), 0);
        let mut shards = shares(&[("0-7999", 1), ("8000", 0), ("8001-16383", 1)]);
        carry_out(&mut shards, Givers::Drained, &cost);
        assert_eq!(sizes(&shards), [8001, 0, 8383]);
    }

    #[test]
    fn any_layout_is_balanced_with_the_fewest_moves_also_if_planned_anew_after_each_step() {
        for seed in 0..10 {
            let mut rng = Rng::new(seed);
            let count = 2 + rng.next() as usize % 6;
            let mut shards = shares(&vec![("", 1); count]);
            for run in Slot::all().collect::<Vec<_>>().chunks(1000) {
                shards[rng.next() as usize % count].slots.extend(run.iter().copied());
            }
            let part = SLOT_COUNT / count;
            let above = sizes(&shards).iter().filter(|&&size| size > part).count();
            let excess: usize = sizes(&shards).iter().map(|size| size.saturating_sub(part)).sum();
            let mut moved = 0;
            while let Some(transfer) = plan(&shards, Givers::Any, &|_| 1).first() {
                let slots = step(&transfer.slots, &|_| 0, 0);
                shards[transfer.from].slots.difference_with(&slots);
                shards[transfer.to].slots.union_with(&slots);
                moved += slots.len();
            }
            assert_eq!(moved, excess - above.min(SLOT_COUNT % count), "seed {seed}");
            assert!(sizes(&shards).iter().all(|size| (part..=part + 1).contains(size)), "seed {seed}");
        }
    }

    #[test]
    fn a_step_is_bounded_by_slots_bytes_and_room() {
        let all = SlotSet::full();
        assert_eq!(step(&all, &|_| 1, u64::MAX).len(), STEP_SLOTS);
        assert_eq!(step(&all, &|_| STEP_BYTES / 4, u64::MAX).len(), 4);
        assert_eq!(step(&all, &|_| STEP_BYTES * 4, u64::MAX).len(), 1);
        assert_eq!(step(&all, &|_| 100, Memory { used: 650, limit: 1000 }.room()).len(), 2);
        assert_eq!(step(&all, &|_| 100, Memory { used: 950, limit: 1000 }.room()).len(), 0);
    }
}
