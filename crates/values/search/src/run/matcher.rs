//! Decides by the record of a document whether it matches, and with which score.

use super::Corpus;
use super::leaves::Known;
use super::proximity;
use super::score::{Scorer, Scoring};
use crate::content::{Documents, Root};
use crate::definition::Kind;
use crate::index::{GAP, Index, Record, SCORE, Section, distance_cost};
use crate::part::Window;
use crate::query::{Fields, Id, Node, Proximity};
use crate::request::Request;
use std::cell::{Cell, OnceCell};
use std::collections::BTreeSet;

/// The work of finding a key in the keyspace.
const CONTENT_COST: usize = 14;
/// How far apart the strings of an array count, as in Redis.
const ARRAY_GAP: u64 = 100;

/// What a step of a run works with.
pub struct Matcher<'a> {
    pub request: &'a Request,
    pub slice: u8,
    pub index: &'a Index,
    pub documents: &'a dyn Documents,
    pub now_ms: u64,
    pub shows_all: bool,
    /// The version of the index at which the run began.
    pub began_at: u64,
    pub known: &'a [Option<Known>],
    pub scoring: &'a Scoring,
    /// The rank of the last row that the finished indexes give to the result, if they fill it.
    pub bound: Option<&'a [u8]>,
    /// How many indexes the run searches.
    pub indexes: usize,
    /// The sink keeps so many rows, of the keys behind `after`, and reads them while they have at most `allowance` bytes.
    pub keep: usize,
    pub after: Option<&'a [u8]>,
    pub allowance: usize,
    /// With a window, the sink reads only the rows within it. Each of the node's `slices` may have as many.
    pub window: Option<&'a Window>,
    pub slices: u8,
    pub has_room: &'a dyn Fn(usize) -> bool,
    pub work: Cell<usize>,
}

/// A document that is looked at.
pub struct Subject<'a> {
    pub number: u32,
    pub version: u64,
    pub record: Record<'a>,
    /// The fields of the record that have expired.
    expired: Vec<usize>,
    root: OnceCell<Option<Root<'a>>>,
}

impl<'a> Subject<'a> {
    pub fn section(&self, field: usize) -> Option<Section<'a>> {
        self.record.section(field).filter(|_| self.has_not_lost(field))
    }

    pub fn has_not_lost(&self, field: usize) -> bool {
        !self.expired.contains(&field)
    }
}

/// The words of a TEXT field of a document.
struct Text<'a> {
    nth: usize,
    weight: f64,
    words: Section<'a>,
}

impl<'a> Matcher<'a> {
    /// Returns a matcher that knows nothing of earlier steps.
    pub fn new(request: &'a Request, scoring: &'a Scoring, corpus: &'a Corpus<'_>, slice: u8) -> Matcher<'a> {
        Matcher {
            request,
            slice,
            index: (corpus.index_of)(slice),
            documents: corpus.documents,
            now_ms: corpus.now_ms,
            shows_all: false,
            began_at: 0,
            known: &[],
            scoring,
            bound: None,
            indexes: 1,
            keep: request.plan.keep,
            after: None,
            allowance: usize::MAX,
            window: None,
            slices: corpus.slices,
            has_room: corpus.has_room,
            work: Cell::new(0),
        }
    }

    /// Returns whether a row whose rank begins like this comes behind all that the finished indexes give to the result.
    #[inline]
    pub fn is_beyond_bound(&self, rank: &[u8]) -> bool {
        self.bound.is_some_and(|bound| rank > bound)
    }

    #[inline]
    pub fn spend(&self, work: usize) {
        self.work.set(self.work.get() + work);
    }

    /// Returns the document with this number, whether it matches or not.
    #[inline]
    pub fn subject(&self, number: u32) -> Option<Subject<'a>> {
        let document = self.index.table.get(number)?;
        let (version, record) = (document.version, document.record());
        Some(Subject { number, version, record, expired: Vec::new(), root: OnceCell::new() })
    }

    /// Returns a candidate if it is shown and matches. `is_exact` says that it did when the run began.
    #[inline]
    pub fn accept(&self, number: u32, is_exact: bool) -> Option<Subject<'a>> {
        self.spend(1);
        let (table, mut subject) = (&self.index.table, self.subject(number)?);
        let is_visible = || self.documents.is_visible(table.slot(number), subject.record.key());
        if table.is_hidden(number) || !(self.shows_all || is_visible()) {
            return None;
        }
        if table.is_due(number, self.now_ms) {
            self.note_expired(&mut subject)?;
        }
        let is_sure = is_exact && subject.version <= self.began_at && subject.expired.is_empty();
        (is_sure || self.test(self.request.query.root, &subject, None).is_some()).then_some(subject)
    }

    /// Notes the fields that have expired. Returns `None` if the document is gone.
    pub fn note_expired(&self, subject: &mut Subject<'a>) -> Option<()> {
        let definition = &self.request.definition;
        let root = self.root(subject).filter(|&root| definition.admits(subject.record.key(), root))?;
        if let Root::Hash(hash, now_ms) = root {
            let has_expired = |&field: &usize| {
                definition.fields.get(field).is_some_and(|it| !hash.contains(&it.path, now_ms))
            };
            subject.expired = subject.record.sections().map(|(field, _)| field).filter(has_expired).collect();
            self.spend(definition.fields.len());
        }
        Some(())
    }

    /// Returns the value of the key.
    pub fn root(&self, subject: &Subject<'a>) -> Option<Root<'a>> {
        *subject.root.get_or_init(|| {
            self.spend(CONTENT_COST);
            Root::of(self.documents.content(subject.record.key())?, self.request.definition.source())
        })
    }

    pub fn distance(&self, probe: usize, subject: &Subject<'_>) -> Option<f64> {
        let probe = &self.request.query.probes[probe];
        let store = self.index.store(probe.field);
        self.spend(distance_cost(store));
        store.distance(&probe.vector, subject.number).filter(|_| !subject.expired.contains(&probe.field))
    }

    /// Returns the score of a document that matches.
    pub fn score(&self, subject: &Subject<'a>) -> f64 {
        let own = subject.record.section(SCORE).and_then(|section| section.ranks().next());
        let own = own.map_or(self.request.definition.score, f64::from_bits);
        if !self.scoring.has_text {
            return own;
        }
        let length = self.texts(subject).map(|text| text.words.0.len()).sum::<usize>() as f64;
        let sum = self.test(self.request.query.root, subject, Some(length)).unwrap_or(0.0);
        self.scoring.finish(sum, own, length, || self.highest_frequency(subject))
    }

    fn highest_frequency(&self, subject: &Subject<'a>) -> f64 {
        let weighted = |text: Text<'a>| {
            text.words.terms().filter(|&term| term != GAP).map(move |term| (term, text.weight))
        };
        let mut words: Vec<_> = self.texts(subject).flat_map(weighted).collect();
        self.spend(words.len() / 2);
        words.sort_by_key(|word| word.0);
        words
            .chunk_by(|a, b| a.0 == b.0)
            .map(|equal| equal.iter().map(|word| word.1).sum())
            .fold(0.0, f64::max)
    }

    /// Returns `None` if a document does not match a clause. Otherwise it returns the score, if `length` says how many words it has.
    fn test(&self, id: Id, subject: &Subject<'a>, length: Option<f64>) -> Option<f64> {
        self.spend(1);
        let ranks = |field: &usize| subject.section(*field).unwrap_or_default().ranks();
        let holds = match &self.request.query.nodes[id] {
            Node::All => true,
            Node::Nothing => false,
            Node::Word { .. } | Node::Words { .. } => {
                let mut frequency = None;
                self.find_words(id, subject, |text, _| *frequency.get_or_insert(0.0) += text.weight);
                return frequency
                    .map(|frequency| length.map_or(0.0, |length| self.scoring.word(id, frequency, length)));
            }
            Node::Tags { field, tags } => self
                .has_tag(id, *field, subject, |text| tags.binary_search_by(|tag| tag[..].cmp(text)).is_ok()),
            Node::TagPattern { field, pattern } => self.has_tag(id, *field, subject, |text| {
                self.spend(pattern.cost(text));
                pattern.matches(text)
            }),
            Node::Range { field, low, high } => ranks(field).any(|rank| (*low..=*high).contains(&rank)),
            Node::Circle { field, area } => ranks(field).any(|rank| {
                self.spend(2);
                area.find(rank as f64).is_some()
            }),
            Node::Near { probe, radius } => {
                self.distance(*probe, subject).is_some_and(|distance| distance <= *radius)
            }
            Node::Missing(field) => subject.section(*field).is_none(),
            Node::Keys(keys) => keys.binary_search_by(|key| key[..].cmp(subject.record.key())).is_ok(),
            Node::And(children, proximity) => {
                let sum =
                    children.iter().map(|&child| self.test(child, subject, length)).sum::<Option<f64>>()?;
                return self.are_close(children, *proximity, subject).then_some(sum);
            }
            Node::Or(children) => {
                let mut scores = children.iter().filter_map(|&child| self.test(child, subject, length));
                return match (length, self.request.scorer) {
                    (None, _) => scores.next(),
                    (_, Scorer::DisMax) => scores.reduce(f64::max),
                    _ => scores.reduce(|a, b| a + b),
                };
            }
            Node::Not(child) => self.test(*child, subject, None).is_none(),
            Node::Optional(child) => {
                return length.and_then(|_| self.test(*child, subject, length)).or(Some(0.0));
            }
            Node::Weighted(child, weight) => {
                return self.test(*child, subject, length).map(|score| score * weight);
            }
        };
        holds.then_some(0.0)
    }

    /// Returns the terms of a clause, unless the document may have newer ones.
    fn known(&self, id: Id, subject: &Subject<'_>) -> Option<&'a Known> {
        self.known.get(id)?.as_ref().filter(|_| subject.version <= self.began_at)
    }

    fn has_tag(&self, id: Id, field: usize, subject: &Subject<'_>, matches: impl Fn(&[u8]) -> bool) -> bool {
        let section = subject.section(field).unwrap_or_default();
        self.spend(section.0.len() / 4);
        match self.known(id, subject) {
            Some(known) => section.terms().any(|term| known.terms.binary_search(&term).is_ok()),
            None => section.terms().any(|term| matches(&self.index.tags(field).term(term).text)),
        }
    }

    fn texts<'b>(&'b self, subject: &'b Subject<'a>) -> impl Iterator<Item = Text<'a>> + 'b {
        subject.record.sections().filter_map(|(field, section)| {
            match self.request.definition.fields.get(field)?.kind {
                Kind::Text { nth, weight, .. } if !subject.expired.contains(&field) => {
                    Some(Text { nth, weight, words: section.words() })
                }
                _ => None,
            }
        })
    }

    /// Tells `found` of each word of a document that a clause stands for: its field, and its place there. The places of a field rise.
    #[inline]
    fn find_words(&self, id: Id, subject: &Subject<'a>, mut found: impl FnMut(&Text<'a>, usize)) {
        let node = &self.request.query.nodes[id];
        let (fields, stemmed) = match node {
            Node::Word { fields, stemmed, .. } => (*fields, *stemmed),
            Node::Words { fields, .. } => (*fields, 0),
            _ => return,
        };
        for text in self.texts(subject).filter(|text| fields >> text.nth & 1 == 1) {
            let stems = stemmed >> text.nth & 1 == 1;
            let (words, found) = (text.words.terms().enumerate(), |(at, _)| found(&text, at));
            self.spend(text.words.0.len() / 32);
            match self
                .known(id, subject)
                .map(|known| if stems { &known.with_variants[..] } else { &known.terms[..] })
            {
                Some([]) => {}
                Some(&[only]) => words.filter(|&(_, term)| term == only).for_each(found),
                Some(terms) => words.filter(|(_, term)| terms.binary_search(term).is_ok()).for_each(found),
                None => words
                    .filter(|&(_, term)| term != GAP && self.stands_for(node, term, stems))
                    .for_each(found),
            }
        }
    }

    fn stands_for(&self, node: &Node, term: u32, stems: bool) -> bool {
        let term = self.index.words.term(term);
        self.spend(1);
        match node {
            Node::Word { text, stem, .. } => *term.text == **text || (stems && term.stem == *stem),
            Node::Words { pattern, .. } => {
                self.spend(pattern.cost(&term.text));
                pattern.matches(&term.text)
            }
            _ => false,
        }
    }

    /// Tells `found` of the words that make a document match a clause that it does match.
    fn find_within(&self, id: Id, subject: &Subject<'a>, found: &mut dyn FnMut(&Text<'a>, usize)) {
        match &self.request.query.nodes[id] {
            Node::And(children, _) | Node::Or(children) => {
                children.iter().for_each(|&child| self.find_within(child, subject, found));
            }
            Node::Weighted(child, _) => self.find_within(*child, subject, found),
            _ => self.find_words(id, subject, found),
        }
    }

    fn are_close(&self, children: &[Id], proximity: Proximity, subject: &Subject<'a>) -> bool {
        if proximity == Proximity::default() {
            return true;
        }
        // Places go on from field to field, with a free one between them. So a slop reaches across, and a phrase does not.
        let length = |text: Text<'a>| {
            1 + text.words.terms().map(|term| if term == GAP { ARRAY_GAP } else { 1 }).sum::<u64>()
        };
        let start_of = |nth| self.texts(subject).filter(|text| text.nth < nth).map(length).sum::<u64>();
        let positions_of = |&child: &Id| {
            let mut positions = Vec::new();
            // The field, its first place, the place in it up to which gaps are counted, and their number.
            let (mut nth, mut start, mut counted, mut gaps) = (0, 0, 0, 0);
            self.find_within(child, subject, &mut |text, at| {
                if text.nth != nth || at < counted {
                    (nth, start, counted, gaps) = (text.nth, start_of(text.nth), 0, 0);
                    self.spend(start as usize / 16);
                }
                gaps +=
                    Section(&text.words.0[counted..at]).terms().filter(|&term| term == GAP).count() as u64;
                counted = at;
                positions.push(start + at as u64 + gaps * (ARRAY_GAP - 1));
            });
            self.spend(2 + positions.len());
            positions.sort_unstable();
            positions
        };
        let lists: Vec<_> =
            children.iter().map(positions_of).filter(|positions| !positions.is_empty()).collect();
        proximity::holds(&lists, proximity)
    }

    /// Returns the words in some TEXT fields of a document that the query asks for.
    pub fn found_words(&self, subject: &Subject<'a>, fields: Fields) -> BTreeSet<&'a [u8]> {
        let mut words = BTreeSet::new();
        for id in self.request.query.wanted_words() {
            self.find_words(id, subject, |text, at| {
                if fields >> text.nth & 1 == 1 {
                    words.insert(&*self.index.words.term(u32::from_le_bytes(text.words.0[at])).text);
                }
            });
        }
        words
    }

    /// Returns the words of a document that the query stands for, in the order of the query.
    pub fn matched_terms(&self, subject: &Subject<'a>, most: usize) -> Vec<&'a [u8]> {
        let mut words = Vec::new();
        for id in 0..self.request.query.nodes.len() {
            self.find_words(id, subject, |text, at| {
                let word = &*self.index.words.term(u32::from_le_bytes(text.words.0[at])).text;
                if words.len() < most && !words.contains(&word) {
                    words.push(word);
                }
            });
        }
        words
    }
}
