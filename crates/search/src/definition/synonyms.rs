//! The groups of FT.SYNUPDATE. A query is expanded by them when it is parsed, so no index changes with them.

use crate::error::{Error, Result};
use crate::text;
use resp::Reply;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Each FT.SYNUPDATE copies the groups, so they share their texts.
type Text = Arc<[u8]>;

/// Groups of terms that stand for each other. A term is in lower case, and may be in several groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Synonyms {
    /// Each group with each of its terms.
    by_group: BTreeSet<(Text, Text)>,
    /// The same pairs, with the term first.
    by_term: BTreeSet<(Text, Text)>,
}

/// Returns what is paired with a text.
fn paired_with(pairs: &BTreeSet<(Text, Text)>, first: Text) -> impl Iterator<Item = &Text> {
    pairs
        .range((first.clone(), Text::default())..)
        .take_while(move |pair| pair.0 == first)
        .map(|pair| &pair.1)
}

/// Returns each text that comes first in some pairs, with what it is paired with.
fn lists(pairs: &BTreeSet<(Text, Text)>) -> Vec<(&[u8], Vec<&[u8]>)> {
    let mut lists: Vec<(&[u8], Vec<&[u8]>)> = Vec::new();
    for (first, second) in pairs {
        match lists.last_mut() {
            Some((last, list)) if *last == &first[..] => list.push(second),
            _ => lists.push((first, vec![second])),
        }
    }
    lists
}

impl Synonyms {
    /// Adds terms to a group, which is made if it is new. Fails without a term.
    pub fn add(&mut self, group: &[u8], terms: &[&[u8]]) -> Result<()> {
        if terms.is_empty() {
            return Err(Error::new("A group of synonyms needs a term"));
        }
        crate::limits::GROUP_NAME_BYTES.check(group.len())?;
        let group = Text::from(group);
        for term in terms {
            let mut term = term.to_vec();
            text::lower(&mut term);
            let term = Text::from(term);
            self.by_term.insert((term.clone(), group.clone()));
            self.by_group.insert((group.clone(), term));
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.by_term.is_empty()
    }

    /// Returns the terms of each group that has this word, also the word itself.
    pub fn of(&self, word: &[u8]) -> impl Iterator<Item = &[u8]> {
        let groups = paired_with(&self.by_term, word.into());
        groups.flat_map(|group| paired_with(&self.by_group, group.clone())).map(|term| &term[..])
    }

    /// Appends `SYNONYMS group count term ...` for each group.
    pub fn write_arguments(&self, out: &mut Vec<Vec<u8>>) {
        for (group, terms) in lists(&self.by_group) {
            out.extend(["SYNONYMS".into(), group.to_vec(), terms.len().to_string().into()]);
            out.extend(terms.into_iter().map(Vec::from));
        }
    }

    /// Writes each term with its groups.
    pub fn write(&self, reply: &mut Reply) {
        let terms = lists(&self.by_term);
        reply.map(terms.len());
        for (term, groups) in terms {
            reply.bulk(term);
            reply.array(groups.len());
            groups.iter().for_each(|group| reply.bulk(group));
        }
    }
}
