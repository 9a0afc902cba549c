//! Changes a document: reads it, writes its new record, and applies the difference from the old one.

use super::dictionary::{Dictionary, field_bit};
use super::ordered::Entry;
use super::reading::{Reader, Reading, Strings};
use super::record::{Draft, GAP, Record, SCORE, Section};
use super::{Index, Values, distance_cost};
use crate::content::{Content, Root};
use crate::definition::{Definition, Field, Kind};
use crate::limits::ENTRIES;
use crate::text::{self, Language};
use slot::Slot;
use smallvec::SmallVec;

/// The work for a document, and for each term or value that it gains or loses.
const DOCUMENT_COST: usize = 25;
const VALUE_COST: usize = 12;
/// So much of a key that has failed is kept for FT.INFO.
const FAILED_KEY_BYTES: usize = 1024;

impl Index {
    /// Indexes the present value of a key, or removes the key if the value does not belong here. `due_ms` is the earliest time at
    /// which the key or one of its fields expires. Returns the work done, in the units of a budget.
    pub fn update(&mut self, key: &[u8], slot: Slot, content: Content<'_>, due_ms: Option<u64>) -> usize {
        let definition = self.definition.clone();
        let mut work = DOCUMENT_COST;
        // So documents are not discarded faster than they are removed, however many come.
        work += self.remove_discarded().unwrap_or(0);
        let mut found = self.table.find(key);
        if let Some(hidden) = found.ok().filter(|&number| self.table.is_hidden(number)) {
            work += self.remove_number(hidden);
            found = self.table.find(key);
        }
        let root = Root::of(content, definition.source());
        let Some(root) = root.filter(|&root| definition.covers(key) && definition.admits(key, root)) else {
            return work + found.map_or(0, |number| self.remove_number(number));
        };
        let reader =
            Reader { definition: &definition, root, language: definition.language_of(root), seed: self.seed };
        let old = found.ok().and_then(|number| self.table.get(number)).map(|document| document.record());
        let readings = match self.check_room().and_then(|()| reader.read_all(old)) {
            Ok(readings) => readings,
            Err(why) => {
                self.failures += 1;
                self.last_failure = Some((key[..key.len().min(FAILED_KEY_BYTES)].to_vec(), why));
                return work + found.map_or(0, |number| self.remove_number(number));
            }
        };

        let number = found.unwrap_or_else(|place| self.table.add(place, key, slot));
        let draft = self.draft(&reader, key, number, found.is_ok(), readings, &mut work);
        let old = self.table.get(number).filter(|_| found.is_ok());
        if old.is_none_or(|old| old.version <= self.extended_at || old.record().0 != draft.record().0) {
            let (applied, more_words) = self.apply(number, found.is_ok(), Some(draft.record()));
            work += applied;
            self.table.replace(number, draft.record(), more_words);
        }
        let has_expiring_field = matches!(root, Root::Hash(hash, _) if hash.next_expiry().is_some());
        let before = self.with_expiring_fields.len();
        self.with_expiring_fields.set(number, has_expiring_field);
        if self.table.set_due(number, due_ms) || self.with_expiring_fields.len() != before {
            self.table.touch(number);
        }
        work
    }

    /// Returns whether [`Index::update`] would add a document for this value, or give one the fields that the index has gained.
    pub fn lacks(&self, key: &[u8], content: Content<'_>) -> bool {
        let number = self.table.find(key).ok().filter(|&number| !self.table.is_hidden(number));
        number.and_then(|number| self.table.get(number)).is_none_or(|known| known.version <= self.extended_at)
            && Root::of(content, self.definition.source())
                .is_some_and(|root| self.definition.admits(key, root))
    }

    fn check_room(&self) -> Result<(), String> {
        let tags = (0..self.columns.len()).map(|field| self.tags(field).len());
        let most = tags.fold(self.table.all().len(), usize::max);
        ENTRIES.check(most).map_err(|error| error.to_string())
    }

    /// Removes a document that is there. Returns the work done.
    pub(super) fn remove_number(&mut self, number: u32) -> usize {
        let (work, more_words) = self.apply(number, true, None);
        self.with_expiring_fields.set(number, false);
        self.table.remove(number, more_words.unsigned_abs() as usize);
        DOCUMENT_COST + work
    }

    /// Writes the new record of a document. Adds its new terms to the dictionaries, and stores its new vectors.
    fn draft(
        &mut self,
        reader: &Reader<'_>,
        key: &[u8],
        number: u32,
        has_record: bool,
        readings: Vec<Reading<'_>>,
        work: &mut usize,
    ) -> Draft {
        let mut draft = Draft::new(key);
        let old = self.table.get(number).filter(|_| has_record).map(|document| document.record());
        for (at, (field, reading)) in reader.definition.fields.iter().zip(readings).enumerate() {
            if matches!(reading, Reading::Missing) {
                continue;
            }
            draft.begin();
            match (reading, &mut self.columns[at].values) {
                (Reading::Unchanged, _) => {
                    draft.copy(old.and_then(|old| old.section(at)).unwrap_or_default())
                }
                (Reading::Text(strings, hash), _) => {
                    draft.rank(hash);
                    write_words(
                        &mut draft,
                        &mut self.words,
                        reader.definition,
                        field,
                        reader.language,
                        &strings,
                    );
                }
                (Reading::Tags(strings), Values::Tags(tags)) => write_tags(&mut draft, tags, field, &strings),
                (Reading::Ranks(ranks), _) => ranks.into_iter().for_each(|rank| draft.rank(rank)),
                (Reading::Vector(vector, hash), Values::Vectors(store)) => {
                    draft.rank(hash);
                    *work += 8 * distance_cost(store);
                    store.insert(number, &vector);
                }
                _ => unreachable!("a column has the type of its field"),
            }
            draft.end(at);
        }
        if let Some(score) = reader.definition.score_of(reader.root) {
            draft.begin();
            draft.rank(score.to_bits());
            draft.end(SCORE);
        }
        draft
    }

    /// Makes the words and the columns agree with a new record, or with none. Returns the work done, and how many more words it has.
    fn apply(&mut self, number: u32, has_record: bool, new: Option<Record<'_>>) -> (usize, i64) {
        let old = self.table.get(number).filter(|_| has_record).map(|document| document.record());
        let mut olds = old.into_iter().flat_map(Record::sections).peekable();
        let mut news = new.into_iter().flat_map(Record::sections).peekable();
        let (mut old_texts, mut new_texts) = (SmallVec::<Section, 8>::new(), SmallVec::<Section, 8>::new());
        let mut work = 0;
        for (at, (column, field)) in self.columns.iter_mut().zip(&self.definition.fields).enumerate() {
            let before = olds.next_if(|(field, _)| *field == at).map(|(_, section)| section);
            let after = news.next_if(|(field, _)| *field == at).map(|(_, section)| section);
            if field.index_missing {
                column.missing.set(number, new.is_some() && after.is_none());
            }
            let (old, new) = (before.unwrap_or_default(), after.unwrap_or_default());
            match &mut column.values {
                Values::Words => {
                    old_texts.push(old.words());
                    new_texts.push(new.words());
                }
                _ if old == new => {}
                Values::Tags(tags) => {
                    work += difference(old.terms(), new.terms(), |term, has| tags.set(term, number, has));
                }
                Values::Ranks(ranks) => {
                    work += difference(old.ranks(), new.ranks(), |rank, has| {
                        let entry = Entry { rank, number };
                        let place = ranks.place_of(entry);
                        if has { ranks.insert(place, entry) } else { ranks.remove(place) }
                    });
                }
                Values::Vectors(store) => {
                    if after.is_none() {
                        work += distance_cost(store);
                        store.remove(number);
                    }
                }
            }
        }
        if old_texts != new_texts {
            work += difference(terms_of(&old_texts), terms_of(&new_texts), |term, has| {
                self.words.set(term, number, has);
            });
        }
        let length = |texts: &[Section]| texts.iter().map(|text| text.0.len() as i64).sum::<i64>();
        let more_words = length(&new_texts) - length(&old_texts);
        drop((olds, old_texts, new_texts));
        self.measure();
        (work, more_words)
    }
}

fn terms_of<'a>(texts: &'a [Section<'_>]) -> impl Iterator<Item = u32> + 'a {
    texts.iter().flat_map(|text| text.terms()).filter(|&term| term != GAP)
}

fn write_words(
    draft: &mut Draft,
    words: &mut Dictionary,
    definition: &Definition,
    field: &Field,
    language: Language,
    strings: &Strings<'_>,
) {
    let Kind::Text { nth, .. } = field.kind else { unreachable!("only a TEXT field is read as a text") };
    for (at, string) in strings.iter().enumerate() {
        if at > 0 {
            draft.term(GAP);
        }
        let mut add = |word: &[u8]| {
            if !definition.is_stop_word(word) {
                draft.term(words.intern(word, Some(language), definition.min_stem_size, field_bit(nth)));
            }
        };
        if string.is_empty() && field.index_empty {
            add(b"");
        }
        definition.splitter(language).for_each_word(string, add);
    }
}

fn write_tags(draft: &mut Draft, tags: &mut Dictionary, field: &Field, strings: &Strings<'_>) {
    let Kind::Tag { separator, is_case_sensitive } = field.kind else { unreachable!("the field has tags") };
    let mut terms = SmallVec::<u32, 8>::new();
    let mut lowered = Vec::new();
    for mut tag in strings.iter().flat_map(|string| text::tags(string, separator)) {
        if tag.is_empty() && !field.index_empty {
            continue;
        }
        if !is_case_sensitive && tag.iter().any(|byte| !byte.is_ascii() || byte.is_ascii_uppercase()) {
            tag.clone_into(&mut lowered);
            text::lower(&mut lowered);
            tag = &lowered;
        }
        terms.push(tags.intern(tag, None, 0, 0));
    }
    terms.sort_unstable();
    terms.dedup();
    terms.into_iter().for_each(|term| draft.term(term));
}

/// Tells `set` of each item that only `new` has (true) or only `old` (false). Returns the work done.
fn difference<T: Ord + Copy>(
    old: impl Iterator<Item = T>,
    new: impl Iterator<Item = T>,
    mut set: impl FnMut(T, bool),
) -> usize {
    let mut items: SmallVec<(T, bool), 32> =
        old.map(|item| (item, false)).chain(new.map(|item| (item, true))).collect();
    items.sort_unstable();
    for equal in items.chunk_by(|a, b| a.0 == b.0) {
        let (item, is_new) = equal[0];
        if equal[equal.len() - 1].1 == is_new {
            set(item, is_new);
        }
    }
    items.len() * VALUE_COST
}
