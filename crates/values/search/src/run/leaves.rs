//! The candidates of a clause that has no children. A scan that pauses goes on at a value, since places do not last.

use super::candidates::Set;
use super::range;
use crate::index::{Dictionary, Entry, Index, Term, Union, field_bit};
use crate::query::{Fields, Node};
use crate::request::Request;
use crate::text::{Language, Pattern};
use roaring::RoaringBitmap;

/// So many terms of a clause are noted. With more, a record is checked by the texts of its terms.
const KNOWN_MAX: usize = 1024;
/// The work of finding a term or a key.
const LOOKUP_COST: usize = 6;

/// The terms that a clause stands for, sorted.
#[derive(Default)]
pub struct Known {
    pub terms: Vec<u32>,
    /// The same, with those that only have the same stem.
    pub with_variants: Vec<u32>,
}

/// Returns the work that a scan is expected to take.
pub fn cost(node: &Node, request: &Request, index: &Index) -> usize {
    let ranks = |field: usize| {
        ranges_of(node).into_iter().map(move |(low, high)| index.ranks(field).estimate(low, high))
    };
    match node {
        Node::Words { pattern, .. } => index.words.estimate(pattern.prefix()),
        Node::TagPattern { field, pattern } => index.tags(*field).estimate(pattern.prefix()),
        Node::Range { field, .. } | Node::Circle { field, .. } => ranks(*field).sum(),
        // A check by the record takes one distance.
        Node::Near { probe, .. } => {
            1 + check_cost(node) * range::distances(&request.query.probes[*probe], index)
        }
        _ => 0,
    }
}

/// Returns the work of checking a clause by a record.
pub fn check_cost(node: &Node) -> usize {
    if matches!(node, Node::Words { .. }) { 50 } else { 4 }
}

/// Returns the first and the last rank of each range that a clause has to look at.
fn ranges_of(node: &Node) -> Vec<(u64, u64)> {
    match node {
        Node::Range { low, high, .. } => vec![(*low, *high)],
        Node::Circle { area, .. } => {
            area.score_ranges().map(|range| (range.min as u64, range.max as u64)).collect()
        }
        _ => Vec::new(),
    }
}

#[derive(Default)]
pub struct Scan {
    union: Union,
    known: Known,
    is_inexact: bool,
    /// How many tags, keys or ranges are done.
    done: usize,
    /// Where the scan of a range or of a dictionary goes on.
    next_entry: Option<Entry>,
    next_term: Option<(Vec<u8>, Option<Language>)>,
}

impl Scan {
    /// Goes on until `work` reaches the budget. Returns the candidates when they are complete.
    pub fn step(
        &mut self,
        node: &Node,
        request: &Request,
        index: &Index,
        work: &mut usize,
        budget: usize,
    ) -> Option<(Set, Option<Known>)> {
        let mut meter = Meter { work, budget, has_begun: false };
        let is_done = match node {
            Node::All => return Some((Set::ALL, None)),
            Node::Near { probe, radius } => {
                return Some((
                    range::candidates(&request.query.probes[*probe], *radius, index, meter.work),
                    None,
                ));
            }
            Node::Missing(field) => {
                return Some((Set::exactly(index.columns[*field].missing.to_bitmap()), None));
            }
            Node::Word { text, fields, stem, stemmed } => {
                for (number, term) in index.words.exactly(text) {
                    *meter.work += LOOKUP_COST + self.add(number, term, Some(*fields));
                }
                let exact = self.known.terms.clone();
                for (number, term) in index.words.variants(text, *stem).filter(|_| *stemmed != 0) {
                    *meter.work += LOOKUP_COST + self.add(number, term, Some(*stemmed));
                }
                self.known.with_variants = std::mem::replace(&mut self.known.terms, exact);
                Some(())
            }
            Node::Words { pattern, fields } => self.terms(&index.words, pattern, Some(*fields), &mut meter),
            Node::TagPattern { field, pattern } => self.terms(index.tags(*field), pattern, None, &mut meter),
            Node::Tags { field, tags } => self.each(tags, &mut meter, |scan, tag| {
                index
                    .tags(*field)
                    .exactly(tag)
                    .take(1)
                    .map(|(number, term)| scan.add(number, term, None))
                    .sum()
            }),
            Node::Keys(keys) => self.each(keys, &mut meter, |scan, key| {
                index.table.find(key).into_iter().for_each(|number| scan.union.push(number));
                0
            }),
            Node::Range { field, .. } | Node::Circle { field, .. } => {
                self.is_inexact = matches!(node, Node::Circle { .. });
                self.ranges(index, *field, &ranges_of(node), &mut meter)
            }
            _ => return Some((Set::exactly(RoaringBitmap::new()), None)),
        };
        self.union.settle();
        is_done?;
        let Scan { union, mut known, is_inexact, .. } = std::mem::take(self);
        known.terms.sort_unstable();
        known.with_variants.sort_unstable();
        let is_complete = known.terms.len().max(known.with_variants.len()) <= KNOWN_MAX;
        Some((Set { numbers: Some(union.finish()), is_exact: !is_inexact }, is_complete.then_some(known)))
    }

    /// Adds the documents of a tag, or those of a word that is searched in some fields. Returns the work done.
    fn add(&mut self, number: u32, term: &Term, fields: Option<Fields>) -> usize {
        if let Some(fields) = fields {
            // The last bit of a term stands for many fields, of which some or all may be searched.
            let (first, further) = (fields as u32 & !field_bit(31), fields >> 31);
            if term.fields & (first | if further != 0 { field_bit(31) } else { 0 }) == 0 {
                return 0;
            }
            self.is_inexact |=
                term.fields & !(first | if further == Fields::MAX >> 31 { field_bit(31) } else { 0 }) != 0;
        }
        if self.known.terms.len() <= KNOWN_MAX {
            self.known.terms.push(number);
        }
        term.documents.add_to(&mut self.union)
    }

    fn each(
        &mut self,
        all: &[Vec<u8>],
        meter: &mut Meter<'_>,
        f: impl Fn(&mut Scan, &[u8]) -> usize,
    ) -> Option<()> {
        for text in &all[self.done..] {
            meter.go_on()?;
            *meter.work += LOOKUP_COST + f(self, text);
            self.done += 1;
        }
        Some(())
    }

    fn terms(
        &mut self,
        terms: &Dictionary,
        pattern: &Pattern,
        fields: Option<Fields>,
        meter: &mut Meter<'_>,
    ) -> Option<()> {
        let prefix = pattern.prefix();
        let (first, language) = self.next_term.take().unwrap_or_else(|| (prefix.to_vec(), None));
        for (number, term) in
            terms.from(&first, language).take_while(|(_, term)| term.text.starts_with(prefix))
        {
            if meter.go_on().is_none() {
                self.next_term = Some((term.text.to_vec(), term.language));
                return None;
            }
            *meter.work += pattern.cost(&term.text);
            if pattern.matches(&term.text) {
                *meter.work += self.add(number, term, fields);
            }
        }
        Some(())
    }

    fn ranges(
        &mut self,
        index: &Index,
        field: usize,
        ranges: &[(u64, u64)],
        meter: &mut Meter<'_>,
    ) -> Option<()> {
        let ranks = index.ranks(field);
        for &(low, high) in &ranges[self.done..] {
            let first = self.next_entry.take().unwrap_or(Entry { rank: low, number: 0 });
            for entry in ranks.from(ranks.place_of(first)).take_while(|entry| entry.rank <= high) {
                if meter.go_on().is_none() {
                    self.next_entry = Some(entry);
                    return None;
                }
                *meter.work += 1;
                self.union.push(entry.number);
            }
            self.done += 1;
        }
        Some(())
    }
}

struct Meter<'a> {
    work: &'a mut usize,
    budget: usize,
    has_begun: bool,
}

impl Meter<'_> {
    /// Returns `None` if the step is over. The first piece of work is always allowed.
    fn go_on(&mut self) -> Option<()> {
        (!std::mem::replace(&mut self.has_begun, true) || *self.work < self.budget).then_some(())
    }
}
