//! Searches in the graph: best first, until the nearest node that is not expanded is farther than all `ef` results.

use super::{Graph, Measure};
use crate::distance::prefetch;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A distance and a position in one integer, which orders by the distance first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Near(u64);

impl Near {
    #[inline(always)]
    pub fn new(distance: f32, at: u32) -> Near {
        let bits = distance.to_bits();
        let ordered = if bits >> 31 == 0 { bits | 1 << 31 } else { !bits };
        Near(u64::from(ordered) << 32 | u64::from(at))
    }

    #[inline(always)]
    pub fn distance(self) -> f32 {
        let ordered = (self.0 >> 32) as u32;
        f32::from_bits(if ordered >> 31 == 1 { ordered & !(1 << 31) } else { !ordered })
    }

    #[inline(always)]
    pub fn at(self) -> u32 {
        self.0 as u32
    }
}

/// The nodes that a search has seen: a bit for each node, in words that are found by hashing. A search clears no more memory than
/// it may use, and changes nothing in the graph.
struct Seen {
    /// The number of a word plus one, and its bits. Zero marks a free entry.
    words: Vec<(u32, u32)>,
    used: usize,
}

impl Seen {
    fn with_room(words: usize) -> Seen {
        Seen { words: vec![(0, 0); (2 * words + 2).next_power_of_two()], used: 0 }
    }

    #[inline(always)]
    fn word(&mut self, number: u32) -> &mut u32 {
        let mask = self.words.len() - 1;
        // The nodes of a search lie anywhere, so the low bits are hash enough. Small graphs have no collisions at all.
        let mut at = number as usize & mask;
        while self.words[at].0 != number {
            if self.words[at].0 == 0 {
                self.words[at].0 = number;
                self.used += 1;
                break;
            }
            at = (at + 1) & mask;
        }
        &mut self.words[at].1
    }

    /// Makes sure that so many more nodes can be marked.
    fn reserve(&mut self, more: usize) {
        if (self.used + more) * 4 > self.words.len() * 3 {
            let old = std::mem::replace(self, Seen::with_room(self.used + more));
            old.words
                .into_iter()
                .filter(|word| word.0 != 0)
                .for_each(|(number, bits)| *self.word(number) = bits);
        }
    }

    /// Marks a node. Returns whether it is new.
    #[inline(always)]
    fn mark(&mut self, at: u32) -> bool {
        let (word, bit) = (self.word(at / 32 + 1), 1 << (at % 32));
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }
}

/// The nearest of the nodes that are offered. Equal nodes do not displace each other.
struct Nearest {
    nodes: BinaryHeap<Near>,
    most: usize,
}

impl Nearest {
    fn new(most: usize) -> Nearest {
        Nearest { nodes: BinaryHeap::new(), most }
    }

    #[inline(always)]
    fn takes(&self, near: Near) -> bool {
        self.nodes.len() < self.most
            || self.nodes.peek().is_some_and(|worst| near.distance() < worst.distance())
    }

    fn offer(&mut self, near: Near) {
        if self.nodes.len() < self.most {
            self.nodes.push(near);
        } else if let Some(mut worst) =
            self.nodes.peek_mut().filter(|worst| near.distance() < worst.distance())
        {
            *worst = near;
        }
    }
}

impl<D: Measure> Graph<D> {
    /// Returns up to `ef` nodes near the query that `accept` takes, the nearest first. Each distance takes one from `budget`.
    /// If that is zero afterwards, the search was cut short.
    pub fn search(
        &self,
        query: &[u8],
        ef: usize,
        budget: &mut usize,
        accept: impl FnMut(u32) -> bool,
    ) -> Vec<Near> {
        match self.descend(query, 0, budget) {
            Some(start) => self.search_layer(query, start, 0, ef, budget, accept),
            None => Vec::new(),
        }
    }

    /// Returns up to `wanted` nodes near the query that `accept` takes, the nearest first. The search is one for `ef` candidates of
    /// any kind, which goes on until it has passed `wanted` accepted ones. So a narrow filter costs a walk to its nearest matches,
    /// and only expanded nodes are tested. The budget is that of [`Graph::search`].
    pub fn search_filtered(
        &self,
        query: &[u8],
        ef: usize,
        wanted: usize,
        budget: &mut usize,
        mut accept: impl FnMut(u32) -> bool,
    ) -> Vec<Near> {
        let Some(start) = self.descend(query, 0, budget) else { return Vec::new() };
        let mut seen = Seen::with_room((self.len() / 32 + 2 * self.m).min(ef.saturating_mul(16) + 48));
        let (mut open, mut fresh) = (BinaryHeap::from([Reverse(start)]), Vec::with_capacity(2 * self.m));
        let (mut passed, mut found) = (Nearest::new(ef), Nearest::new(wanted));
        seen.mark(start.at());
        while let Some(Reverse(nearest)) = open.pop() {
            if !passed.takes(nearest) && !found.takes(nearest) {
                break;
            }
            passed.offer(nearest);
            if found.takes(nearest) && accept(nearest.at()) {
                found.offer(nearest);
            }
            // Without a budget, the nodes whose distances are known are still tested.
            let links = if *budget == 0 { &[] } else { self.links(nearest.at(), 0) };
            seen.reserve(links.len());
            fresh.clear();
            fresh.extend(links.iter().filter(|&&link| seen.mark(link)).map(|&link| (link, self.row(link))));
            fresh.iter().for_each(|(_, row)| prefetch(&row[..row.len().min(128)]));
            *budget = budget.saturating_sub(fresh.len());
            for (index, &(at, row)) in fresh.iter().enumerate() {
                if let Some((_, next)) = fresh.get(index + 1) {
                    prefetch(&next[next.len().min(128)..next.len().min(2048)]);
                }
                let near = Near::new(self.measure.measure(query, row), at);
                if found.takes(near) || passed.takes(near) {
                    open.push(Reverse(near));
                }
            }
        }
        found.nodes.into_sorted_vec()
    }

    /// Walks through the layers above `layer`. Returns the nearest node that it has found.
    pub(super) fn descend(&self, query: &[u8], layer: usize, budget: &mut usize) -> Option<Near> {
        let entry = self.entry()?;
        let mut nearest = Near::new(self.measure.measure(query, self.row(entry)), entry);
        for layer in (layer + 1..=self.level(entry)).rev() {
            nearest = self.search_layer(query, nearest, layer, 1, budget, |_| true)[0];
        }
        Some(nearest)
    }

    pub(super) fn search_layer(
        &self,
        query: &[u8],
        start: Near,
        layer: usize,
        ef: usize,
        budget: &mut usize,
        mut accept: impl FnMut(u32) -> bool,
    ) -> Vec<Near> {
        let ef = ef.clamp(1, self.len());
        let mut seen = Seen::with_room((self.len() / 32 + 2 * self.m).min(ef * 16 + 48));
        let mut open = BinaryHeap::with_capacity(2 * ef);
        let mut found = BinaryHeap::with_capacity(ef + 1);
        let mut fresh: Vec<(u32, &[u8])> = Vec::with_capacity(2 * self.m);
        // The distance that a node must be below. Equal nodes do not displace each other, or a search would visit all copies of a vector.
        let mut bound = None;
        seen.mark(start.at());
        open.push(Reverse(start));
        if accept(start.at()) {
            found.push(start);
            bound = (ef == 1).then_some(start.distance());
        }
        while let Some(Reverse(nearest)) = open.pop() {
            if *budget == 0 || bound.is_some_and(|bound| nearest.distance() > bound) {
                break;
            }
            let links = self.links(nearest.at(), layer);
            seen.reserve(links.len());
            fresh.clear();
            for &link in links {
                if seen.mark(link) {
                    let row = self.row(link);
                    prefetch(&row[..row.len().min(128)]);
                    fresh.push((link, row));
                }
            }
            if let Some(Reverse(next)) = open.peek() {
                prefetch(self.links(next.at(), layer));
            }
            *budget = budget.saturating_sub(fresh.len());
            for (index, &(at, row)) in fresh.iter().enumerate() {
                if let Some((_, next)) = fresh.get(index + 1) {
                    prefetch(&next[next.len().min(128)..next.len().min(2048)]);
                }
                let distance = self.measure.measure(query, row);
                if bound.is_some_and(|bound| distance >= bound) {
                    continue;
                }
                open.push(Reverse(Near::new(distance, at)));
                if accept(at) {
                    match found.len() == ef {
                        true => *found.peek_mut().expect("ef is not zero") = Near::new(distance, at),
                        false => found.push(Near::new(distance, at)),
                    }
                    bound = found.peek().filter(|_| found.len() == ef).map(|worst| worst.distance());
                }
            }
        }
        let mut found = found.into_vec();
        found.sort_unstable();
        found
    }
}
