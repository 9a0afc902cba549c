//! The groups of FT.SYNUPDATE. A query is expanded by them when it is parsed, so no index changes with them.

use crate::error::{Error, Result};
use crate::text;
use resp::Reply;
use std::collections::{BTreeMap, BTreeSet};

type Sets = BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>;

/// Groups of terms that stand for each other. A term is in lower case, and may be in several groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Synonyms {
    terms_by_group: Sets,
    groups_by_term: Sets,
}

impl Synonyms {
    /// Adds terms to a group, which is made if it is new. Fails without a term.
    pub fn add(&mut self, group: &[u8], terms: &[&[u8]]) -> Result<()> {
        if terms.is_empty() {
            return Err(Error::new("A group of synonyms needs a term"));
        }
        // Each term has a copy of the name.
        crate::limits::GROUP_NAME_BYTES.check(group.len())?;
        for term in terms {
            let mut term = term.to_vec();
            text::lower(&mut term);
            self.groups_by_term.entry(term.clone()).or_default().insert(group.to_vec());
            self.terms_by_group.entry(group.to_vec()).or_default().insert(term);
        }
        Ok(())
    }

    /// Returns the other terms of all groups that have this word.
    pub fn of(&self, word: &[u8]) -> BTreeSet<&[u8]> {
        let groups = self.groups_by_term.get(word).into_iter().flatten();
        let terms = groups.flat_map(|group| &self.terms_by_group[group]);
        terms.map(Vec::as_slice).filter(|term| *term != word).collect()
    }

    /// Appends `SYNONYMS group count term ...` for each group.
    pub fn write_arguments(&self, out: &mut Vec<Vec<u8>>) {
        for (group, terms) in &self.terms_by_group {
            out.extend(["SYNONYMS".into(), group.clone(), terms.len().to_string().into()]);
            out.extend(terms.iter().cloned());
        }
    }

    /// Writes each term with its groups.
    pub fn write(&self, reply: &mut Reply) {
        reply.map(self.groups_by_term.len());
        for (term, groups) in &self.groups_by_term {
            reply.bulk(term);
            reply.array(groups.len());
            groups.iter().for_each(|group| reply.bulk(group));
        }
    }
}
