//! Which nodes are linked: when a node comes, and when one goes.
//!
//! A new node takes near nodes that lie in different directions. Since links go both ways, a full neighbour has to give up a link,
//! and the node at its other end loses it too. So a link is only dropped if a way round it remains.

use super::{Graph, Measure, Near};

/// The neighbours of a removed node are linked within groups of this size, which bounds the pairs that are compared.
const GROUP: usize = 64;

impl<D: Measure> Graph<D> {
    /// Adds a node at the last position. `ef` candidates are considered in each layer. The search for them ends when `budget`
    /// distances are computed, and these are taken from it.
    pub fn insert(&mut self, row: &[u8], level: usize, ef: usize, budget: &mut usize) -> u32 {
        let top = self.entry().map_or(0, |entry| self.level(entry));
        let start = self.descend(row, level, budget);
        let new = self.push(row, vec![Vec::new(); level + 1]);
        let Some(mut start) = start else { return new };
        for layer in (0..=level.min(top)).rev() {
            // Upper layers must leave most of the budget to layer 0.
            let mut share = if layer == 0 { *budget } else { *budget / 4 };
            *budget -= share;
            let candidates = self.search_layer(row, start, layer, ef.max(self.m), &mut share, |_| true);
            *budget += share;
            start = candidates[0];
            self.connect(new, &candidates, layer, budget);
        }
        new
    }

    /// Links a new node with some of the candidates, which are sorted.
    fn connect(&mut self, new: u32, candidates: &[Near], layer: usize, budget: &mut usize) {
        let mut chosen: Vec<Near> = Vec::with_capacity(self.m);
        for &candidate in candidates {
            if self.links(new, layer).len() >= self.m || (*budget == 0 && !chosen.is_empty()) {
                break;
            }
            let is_behind = |other: &Near| {
                *budget = budget.saturating_sub(1);
                self.between(candidate.at(), other.at()) < candidate.distance()
                    || (other.distance() == candidate.distance()
                        && self.row(other.at()) == self.row(candidate.at()))
            };
            if chosen.iter().any(is_behind) {
                continue;
            }
            if !self.links(new, layer).contains(&candidate.at()) {
                if !self.has_room(candidate.at(), layer) {
                    *budget = budget.saturating_sub(self.links(candidate.at(), layer).len());
                    if !self.make_room(candidate, new, layer) {
                        continue;
                    }
                }
                self.link(new, candidate.at(), layer);
            }
            chosen.push(candidate);
        }
        // A node with very few links is hard to find, and easily cut off.
        for candidate in candidates.iter().map(|candidate| candidate.at()) {
            if self.links(new, layer).len() >= (self.m / 2).max(2) {
                break;
            }
            if self.has_room(candidate, layer) && !self.links(new, layer).contains(&candidate) {
                self.link(new, candidate, layer);
            }
        }
    }

    /// Drops a long link of the node `full`, so that it can be linked with `new`. Returns whether it did.
    fn make_room(&mut self, full: Near, new: u32, layer: usize) -> bool {
        let links = self.links(full.at(), layer);
        let mut far: Vec<Near> =
            links.iter().map(|&link| Near::new(self.between(full.at(), link), link)).collect();
        far.sort_unstable();
        // The best link to drop leads to a node that a nearer neighbour leads to as well.
        let is_spare = |&index: &usize| {
            let others = self.links(far[index].at(), layer);
            let leads_there =
                |other: &u32| *other == new || far[..index].iter().any(|near| near.at() == *other);
            others.len() > self.m / 2 && others.iter().any(leads_there)
        };
        if let Some(index) = (far.len() / 2..far.len()).rev().take(16).find(is_spare) {
            self.unlink(full.at(), far[index].at(), layer);
            return true;
        }
        // Otherwise the new node is put into the longest link.
        let farthest = far[far.len() - 1];
        let own = self.links(new, layer);
        if own.len() + 2 > self.most_links(layer)
            || (!own.is_empty() && farthest.distance() <= full.distance())
        {
            return false;
        }
        self.unlink(full.at(), farthest.at(), layer);
        if !self.links(new, layer).contains(&farthest.at()) {
            self.link(new, farthest.at(), layer);
        }
        true
    }

    /// Takes all links from a node. The graph may fall apart by that.
    pub fn cut(&mut self, gone: u32) {
        for layer in 0..=self.level(gone) {
            while let Some(&neighbour) = self.links(gone, layer).first() {
                self.unlink(gone, neighbour, layer);
            }
        }
    }

    /// Takes all links from a node, and links its neighbours with each other instead.
    pub(super) fn bypass(&mut self, gone: u32, layer: usize) {
        let neighbours = self.links(gone, layer).to_vec();
        for &neighbour in &neighbours {
            self.unlink(gone, neighbour, layer);
        }
        // Groups overlap by one node, which joins them.
        for start in (0..neighbours.len()).step_by(GROUP - 1) {
            self.join(&neighbours[start..neighbours.len().min(start + GROUP)], layer);
        }
    }

    /// Links nodes that have each lost a link, near pairs first. A pair is linked if both still lack a link, or if the group has
    /// no way between them.
    fn join(&mut self, group: &[u32], layer: usize) {
        let mut part: Vec<usize> = (0..group.len()).collect();
        let merge = |part: &mut [usize], a: usize, b: usize| {
            let (from, to) = (part[a], part[b]);
            part.iter_mut().filter(|part| **part == from).for_each(|part| *part = to);
        };
        let mut pairs = Vec::new();
        for a in 0..group.len() {
            for b in 0..a {
                match self.links(group[a], layer).contains(&group[b]) {
                    true => merge(&mut part, a, b),
                    false => pairs.push(Near::new(self.between(group[a], group[b]), (a * GROUP + b) as u32)),
                }
            }
        }
        pairs.sort_unstable();
        let mut lacks = [true; GROUP];
        for pair in pairs {
            let (a, b) = (pair.at() as usize / GROUP, pair.at() as usize % GROUP);
            let has_room = |extra| {
                [a, b].iter().all(|&end| self.links(group[end], layer).len() < self.most_links(layer) + extra)
            };
            // To stay connected is worth a few links more than the limit.
            if (lacks[a] && lacks[b] && has_room(0)) || (part[a] != part[b] && has_room(self.m / 2)) {
                self.link(group[a], group[b], layer);
                (lacks[a], lacks[b]) = (false, false);
                merge(&mut part, a, b);
            }
        }
    }
}
