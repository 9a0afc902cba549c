//! Scores. They are computed from integers that are summed over all indexes, so they do not depend on where documents lie.
//!
//! A word counts together with those that have its stem. A prefix, a wildcard or a fuzzy term has the rarity 1: to count its
//! documents would take a scan of all terms before the query could begin.

use crate::arguments::keyword;
use crate::index::Index;
use crate::query::{Id, Node};
use crate::request::Request;

const K1: f64 = 1.2;
const B: f64 = 0.75;
/// BM25STD.TANH divides by this first.
const TANH_FACTOR: f64 = 4.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scorer {
    Bm25,
    Bm25Norm,
    Bm25Tanh,
    /// What Redis calls BM25, which ignores the length of the document.
    OldBm25,
    TfIdf,
    TfIdfByLength,
    DisMax,
    DocScore,
    /// A query has no payload, so this is always 0.
    Hamming,
}

impl Scorer {
    pub fn named(name: &[u8]) -> Option<Scorer> {
        Some(match keyword(name).as_str() {
            "BM25STD" => Scorer::Bm25,
            "BM25STD.NORM" => Scorer::Bm25Norm,
            "BM25STD.TANH" => Scorer::Bm25Tanh,
            "BM25" => Scorer::OldBm25,
            "TFIDF" => Scorer::TfIdf,
            "TFIDF.DOCNORM" => Scorer::TfIdfByLength,
            "DISMAX" => Scorer::DisMax,
            "DOCSCORE" => Scorer::DocScore,
            "HAMMING" => Scorer::Hamming,
            _ => return None,
        })
    }

    pub fn needs_statistics(self) -> bool {
        !matches!(self, Scorer::DisMax | Scorer::DocScore | Scorer::Hamming)
    }
}

/// How many documents have the words of a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Statistics {
    pub(crate) documents: u64,
    pub(crate) words: u64,
    /// The documents for each clause that is a word.
    pub(crate) with_word: Vec<u64>,
}

impl Statistics {
    /// Adds the statistics of another index.
    pub fn add(&mut self, other: &Statistics) {
        self.documents = self.documents.saturating_add(other.documents);
        self.words = self.words.saturating_add(other.words);
        self.with_word.resize(self.with_word.len().max(other.with_word.len()), 0);
        self.with_word
            .iter_mut()
            .zip(&other.with_word)
            .for_each(|(sum, more)| *sum = sum.saturating_add(*more));
    }

    /// Adds what the scores of a request need to know of an index. Returns the work.
    pub fn count(&mut self, request: &Request, index: &Index) -> usize {
        let (nodes, words) = (&request.query.nodes, &index.words);
        self.documents += index.table.shown() as u64;
        self.words += index.table.words();
        self.with_word.resize(nodes.len(), 0);
        for (node, sum) in nodes.iter().zip(&mut self.with_word) {
            if let Node::Word { text, stem, stemmed, .. } = node {
                let variants = words.variants(text, *stem).filter(|_| *stemmed != 0);
                *sum += words
                    .exactly(text)
                    .chain(variants)
                    .map(|(_, term)| term.documents.len() as u64)
                    .sum::<u64>();
            }
        }
        super::CLAUSE_COST * nodes.len()
    }
}

pub struct Scoring {
    scorer: Scorer,
    pub has_text: bool,
    /// The inverse document frequency of each clause.
    rarities: Vec<f64>,
    average_length: f64,
}

impl Scoring {
    pub fn new(request: &Request, summed: Option<&Statistics>) -> Scoring {
        let (scorer, has_text) = (request.scorer, request.query.has_text());
        let Some(statistics) = summed.filter(|_| request.needs_statistics()) else {
            return Scoring { scorer, has_text, rarities: Vec::new(), average_length: 1.0 };
        };
        let all = statistics.documents.max(1) as f64;
        let rarity = |(node, &with_word): (&Node, &u64)| {
            let some = (with_word as f64).clamp(1.0, all);
            match (node, scorer) {
                (Node::Words { .. }, _) => 1.0,
                (_, Scorer::Bm25 | Scorer::Bm25Norm | Scorer::Bm25Tanh) => {
                    (1.0 + (all - some + 0.5) / (some + 0.5)).ln()
                }
                _ => (1.0 + (all + 1.0) / some).log2().floor(),
            }
        };
        let rarities = request.query.nodes.iter().zip(&statistics.with_word).map(rarity).collect();
        Scoring { scorer, has_text, rarities, average_length: statistics.words.max(1) as f64 / all }
    }

    /// Returns the score of a clause in a document with so many words. `frequency` has the weights of the fields in it.
    pub fn word(&self, id: Id, frequency: f64, length: f64) -> f64 {
        let weighted = self.rarities.get(id).unwrap_or(&1.0) * frequency;
        match self.scorer {
            Scorer::Bm25 | Scorer::Bm25Norm | Scorer::Bm25Tanh => {
                weighted * (K1 + 1.0) / (frequency + K1 * (1.0 - B + B * length / self.average_length))
            }
            // Clients compare these scores exactly, and they show a constant of single precision.
            Scorer::OldBm25 => {
                weighted / (frequency + f64::from(K1 as f32) * (0.5 + 0.5 * self.average_length))
            }
            _ => weighted,
        }
    }

    /// Returns the score of a document from the sum for its words and its own score.
    pub fn finish(&self, sum: f64, own: f64, length: f64, highest_frequency: impl FnOnce() -> f64) -> f64 {
        match self.scorer {
            Scorer::DocScore => own,
            Scorer::Hamming => 0.0,
            _ if sum == 0.0 => 0.0,
            Scorer::DisMax => sum,
            Scorer::Bm25 | Scorer::Bm25Norm | Scorer::OldBm25 => sum * own,
            Scorer::Bm25Tanh => (sum * own / TANH_FACTOR).tanh(),
            Scorer::TfIdf => sum * own / highest_frequency(),
            Scorer::TfIdfByLength => sum * own / length,
        }
    }
}
