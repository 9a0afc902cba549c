//! Marks the words that a query has found in a text, and cuts the text down to the fragments around them.
//!
//! 1. Found words form one fragment while they lie within LEN words. The fragments with the most different ones are kept.
//! 2. A fragment is filled up to LEN words, half before and half behind. Fragments do not overlap, and stay in the order of the text.
//! 3. The summary of a text without found words is its beginning.
//!
//! An index has no offsets of bytes, so the text is split again, by the rules of the index.

use crate::error::Result;
use crate::request::{Summary, Tags};
use crate::text::Splitter;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

/// A text, and the words that the query has found in it.
pub struct Excerpt<'a> {
    pub text: &'a [u8],
    pub splitter: Splitter,
    pub found: &'a BTreeSet<&'a [u8]>,
    pub tags: Option<&'a Tags>,
}

/// Found words that lie close together.
struct Cluster {
    /// The numbers of the words from the first one to the last one.
    words: Range<usize>,
    different: usize,
    count: usize,
}

impl Excerpt<'_> {
    /// Returns the whole text with its tags. `fits` fails if the result may not have so many bytes.
    pub fn whole(&self, fits: impl Fn(usize) -> Result<()>) -> Result<Vec<u8>> {
        let (mut out, mut copied, mut result) = (Vec::new(), 0, Ok(()));
        self.splitter.for_each_span(self.text, |span, word| {
            if result.is_ok() && self.found.contains(word) {
                out.extend_from_slice(&self.text[copied..span.start]);
                copied = span.end;
                self.push_word(span, word, &mut out);
                result = fits(out.len());
            }
        });
        out.extend_from_slice(&self.text[copied..]);
        result.map(|()| out)
    }

    /// Returns the best fragments with their tags, each with the separator behind it. White space becomes one space.
    pub fn summary(&self, summary: &Summary, fits: impl Fn(usize) -> Result<()>) -> Result<Vec<u8>> {
        let (fragments, separator) = match self.found.is_empty() {
            true => (std::iter::once(0..summary.words.saturating_mul(summary.fragments)).collect(), &[][..]),
            false => (self.fragments(summary), &summary.separator[..]),
        };
        let (mut rest, mut out, mut result) = (&fragments[..], Vec::new(), Ok(()));
        // The number of the next word, and where the last word of an open fragment ends.
        let (mut number, mut open_at) = (0, None);
        self.splitter.for_each_span(self.text, |span, word| {
            if let Some(fragment) = rest.first().filter(|it| it.contains(&number) && result.is_ok()) {
                push_gap(&self.text[open_at.replace(span.end).unwrap_or(span.start)..span.start], &mut out);
                self.push_word(span, word, &mut out);
                if number + 1 == fragment.end {
                    out.extend_from_slice(separator);
                    (rest, open_at) = (&rest[1..], None);
                }
                result = fits(out.len());
            }
            number += 1;
        });
        if let Some(end) = open_at {
            push_gap(self.text[end..].trim_ascii_end(), &mut out);
            out.extend_from_slice(separator);
        }
        result.map(|()| out)
    }

    fn push_word(&self, span: Range<usize>, word: &[u8], out: &mut Vec<u8>) {
        let tags = self.tags.filter(|_| self.found.contains(word));
        let (open, close) = tags.map_or((&[][..], &[][..]), |tags| (&tags.open[..], &tags.close[..]));
        [open, &self.text[span], close].iter().for_each(|part| out.extend_from_slice(part));
    }

    /// Returns the numbers of the words of each fragment.
    fn fragments(&self, summary: &Summary) -> Vec<Range<usize>> {
        let mut clusters = self.clusters(summary.words);
        clusters.sort_by_key(|cluster| Reverse((cluster.different, cluster.count)));
        clusters.truncate(summary.fragments);
        clusters.sort_by_key(|cluster| cluster.words.start);
        let mut fragments: Vec<Range<usize>> = Vec::new();
        for (at, Cluster { words, .. }) in clusters.iter().enumerate() {
            let context = summary.words.saturating_sub(words.len()) / 2;
            let earliest = fragments.last().map_or(0, |before| before.end);
            let latest = clusters.get(at + 1).map_or(usize::MAX, |next| next.words.start);
            fragments
                .push(words.start.saturating_sub(context).max(earliest)..(words.end + context).min(latest));
        }
        fragments
    }

    fn clusters(&self, length: usize) -> Vec<Cluster> {
        let (mut clusters, mut seen, mut number) = (Vec::<Cluster>::new(), BTreeSet::new(), 0);
        self.splitter.for_each_span(self.text, |_, word| {
            if let Some(&word) = self.found.get(word) {
                if clusters.last().is_none_or(|last| number - last.words.start >= length) {
                    clusters.push(Cluster { words: number..number, different: 0, count: 0 });
                    seen.clear();
                }
                seen.insert(word);
                let last = clusters.last_mut().expect("there is one by now");
                (last.words.end, last.different, last.count) = (number + 1, seen.len(), last.count + 1);
            }
            number += 1;
        });
        clusters
    }
}

/// Appends what stands between two words.
fn push_gap(gap: &[u8], out: &mut Vec<u8>) {
    for (at, &byte) in gap.iter().enumerate() {
        match byte.is_ascii_whitespace() {
            true if at > 0 && gap[at - 1].is_ascii_whitespace() => {}
            true => out.push(b' '),
            false => out.push(byte),
        }
    }
}
