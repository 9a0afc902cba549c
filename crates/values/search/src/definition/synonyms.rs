//! The groups of FT.SYNUPDATE. A query is expanded by them when it is parsed, so no index changes with them.
//!
//! FT.SYNUPDATE makes a new definition, while queries keep the old one. So the pairs of a group and a term are in *layers*, which the
//! definitions share. A new layer is merged with those that are at most twice as large, so a term costs logarithmic time.

use crate::error::{Error, Result};
use crate::text;
use resp::Reply;
use std::sync::Arc;

type Text = Arc<[u8]>;
type Pair = (Text, Text);

/// The index in a [`Layer`] of the pairs that have the group first, and of the same pairs with the term first.
const BY_GROUP: usize = 0;
const BY_TERM: usize = 1;
/// The option of FT.CREATE for a group.
const OPTION: &str = "SYNONYMS";

/// Some pairs in both orders, sorted.
type Layer = [Vec<Pair>; 2];

/// Groups of terms that stand for each other. A term is in lower case, and may be in several groups.
#[derive(Clone, Debug, Default)]
pub struct Synonyms {
    /// No pair is in two of them.
    layers: Vec<Arc<Layer>>,
    /// The number and the bytes of what [`Synonyms::write_arguments`] appends.
    pub arguments: usize,
    pub bytes: usize,
}

impl PartialEq for Synonyms {
    fn eq(&self, other: &Synonyms) -> bool {
        (self.arguments, self.bytes) == (other.arguments, other.bytes)
            && (self.layers == other.layers || self.sorted(BY_GROUP) == other.sorted(BY_GROUP))
    }
}

/// With this, an `Arc` is equal to its clone without a look at the groups.
impl Eq for Synonyms {}

/// Returns each text that comes first in some sorted pairs, with what it is paired with.
fn lists<'a>(pairs: &[&'a Pair]) -> Vec<(&'a [u8], Vec<&'a [u8]>)> {
    let list = |pairs: &[&'a Pair]| (&pairs[0].0[..], pairs.iter().map(|pair| &pair.1[..]).collect());
    pairs.chunk_by(|one, next| one.0 == next.0).map(list).collect()
}

/// Returns the bytes of the arguments of a group with so many terms, without these.
fn head_bytes(group: &[u8], terms: usize) -> usize {
    terms.checked_ilog10().map_or(0, |digits| OPTION.len() + group.len() + digits as usize + 1)
}

impl Synonyms {
    /// Adds terms to a group, which is made if it is new. Fails without a term.
    pub fn add(&mut self, group: &[u8], terms: &[&[u8]]) -> Result<()> {
        if terms.is_empty() {
            return Err(Error::new("A group of synonyms needs a term"));
        }
        crate::limits::GROUP_NAME_BYTES.check(group.len())?;
        let name = Text::from(group);
        let pair = |term: &&[u8]| {
            let mut term = term.to_vec();
            text::lower(&mut term);
            (name.clone(), Text::from(term))
        };
        let mut new: Vec<Pair> = terms.iter().map(pair).filter(|pair| !self.has(pair)).collect();
        new.sort_unstable();
        new.dedup();
        if new.is_empty() {
            return Ok(());
        }
        let before: usize = self.beginning_with(BY_GROUP, group).map(<[Pair]>::len).sum();
        self.arguments += new.len() + if before == 0 { 3 } else { 0 };
        self.bytes += head_bytes(group, before + new.len()) - head_bytes(group, before);
        self.bytes += new.iter().map(|(_, term)| term.len()).sum::<usize>();
        let by_term = new.iter().map(|(group, term)| (term.clone(), group.clone())).collect();
        let mut layer: Layer = [new, by_term];
        while let Some(last) = self.layers.pop_if(|last| last[BY_GROUP].len() <= 2 * layer[BY_GROUP].len()) {
            for (pairs, more) in layer.iter_mut().zip(Arc::unwrap_or_clone(last)) {
                pairs.extend(more);
                // This sort merges two sorted parts in linear time.
                pairs.sort();
            }
        }
        self.layers.push(Arc::new(layer));
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.layers.is_empty()
    }

    /// Returns the terms of each group that has this word, also the word itself.
    pub fn of(&self, word: &[u8]) -> impl Iterator<Item = &[u8]> + use<'_> {
        self.paired_with(BY_TERM, word).into_iter().flat_map(|group| self.paired_with(BY_GROUP, group))
    }

    /// Returns each group with those of its terms that `earlier` synonyms lack.
    pub fn added_to(&self, earlier: &Synonyms) -> Vec<(&[u8], Vec<&[u8]>)> {
        let mut pairs = self.sorted(BY_GROUP);
        pairs.retain(|pair| !earlier.has(pair));
        lists(&pairs)
    }

    /// Appends `SYNONYMS group count term ...` for each group.
    pub fn write_arguments(&self, out: &mut Vec<Vec<u8>>) {
        for (group, terms) in lists(&self.sorted(BY_GROUP)) {
            out.extend([OPTION.into(), group.to_vec(), terms.len().to_string().into()]);
            out.extend(terms.into_iter().map(Vec::from));
        }
    }

    /// Writes each term with its groups.
    pub fn write(&self, reply: &mut Reply) {
        let terms = lists(&self.sorted(BY_TERM));
        reply.map(terms.len());
        for (term, groups) in terms {
            reply.bulk(term);
            reply.array(groups.len());
            groups.iter().for_each(|group| reply.bulk(group));
        }
    }

    fn has(&self, pair: &Pair) -> bool {
        self.layers.iter().any(|layer| layer[BY_GROUP].binary_search(pair).is_ok())
    }

    /// Returns the pairs of each layer that begin with a text.
    fn beginning_with<'a, 'b>(
        &'a self,
        order: usize,
        first: &'b [u8],
    ) -> impl Iterator<Item = &'a [Pair]> + use<'a, 'b> {
        self.layers.iter().map(move |layer| {
            let pairs = &layer[order][layer[order].partition_point(|pair| *pair.0 < *first)..];
            &pairs[..pairs.partition_point(|pair| *pair.0 == *first)]
        })
    }

    /// Returns what is paired with a text, in an order that does not depend on the layers.
    fn paired_with(&self, order: usize, first: &[u8]) -> Vec<&[u8]> {
        let mut texts: Vec<&[u8]> =
            self.beginning_with(order, first).flatten().map(|pair| &pair.1[..]).collect();
        texts.sort();
        texts
    }

    fn sorted(&self, order: usize) -> Vec<&Pair> {
        let mut pairs: Vec<&Pair> = self.layers.iter().flat_map(|layer| &layer[order]).collect();
        pairs.sort();
        pairs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(synonyms: &mut Synonyms, at: usize) {
        let (group, terms) = (format!("g{}", at % 70), [format!("a{at}"), format!("B{}", at % 300)]);
        synonyms.add(group.as_bytes(), &[terms[0].as_bytes(), terms[1].as_bytes()]).expect("it is valid");
    }

    #[test]
    fn an_update_copies_few_pairs_of_the_synonyms_before_it() {
        let (mut synonyms, mut copied) = (Synonyms::default(), 0);
        for at in 0..2048 {
            let before = synonyms.clone();
            add(&mut synonyms, at);
            let is_new = |layer: &&Arc<Layer>| !before.layers.iter().any(|old| Arc::ptr_eq(old, layer));
            copied += synonyms.layers.iter().filter(is_new).map(|layer| layer[BY_GROUP].len()).sum::<usize>();
        }
        assert!(copied < 4096 * 12 && synonyms.layers.len() <= 12, "{copied} pairs were copied");
    }

    #[test]
    fn the_order_of_updates_does_not_show() {
        let (mut forwards, mut backwards, mut written) =
            (Synonyms::default(), Synonyms::default(), Vec::new());
        (0..4000).for_each(|at| add(&mut forwards, at));
        (1..4000).rev().for_each(|at| add(&mut backwards, at));
        assert_eq!(forwards.added_to(&backwards), [(&b"g0"[..], vec![&b"a0"[..]])]);
        (0..9).for_each(|at| add(&mut backwards, at));
        assert!(forwards == backwards && forwards.of(b"b7").eq(backwards.of(b"b7")));
        backwards.write_arguments(&mut written);
        assert_eq!((written.len(), written.concat().len()), (forwards.arguments, forwards.bytes));
    }
}
