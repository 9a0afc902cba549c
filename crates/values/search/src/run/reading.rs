//! Reads the columns of a document's row, and what is returned of it.

use super::excerpt::Excerpt;
use super::matcher::{Matcher, Subject};
use crate::BYTES_A_UNIT;
use crate::definition::Kind;
use crate::error::{Error, Result};
use crate::limits::RESULT_BYTES;
use crate::pipeline::{Pairs, write_rank};
use crate::request::Origin;
use crate::value::{Value, number_of_rank};

/// The work of reading a field.
const FIELD_COST: usize = 3;
/// The stages count once more for so many bytes of a row.
const STAGE_BYTES: usize = 1024;
/// A row of more bytes has to find room while it grows. For smaller ones, the end of the step is soon enough.
const LARGE_ROW: usize = 1 << 20;
/// So many bytes are split into words for one unit of work.
const SPLIT_BYTES: usize = 4;
const MATCHED_TERMS_MAX: usize = 100;

impl<'a> Matcher<'a> {
    /// Reads the columns, and runs the stages before the sink, which cost `stage_cost`. Returns whether the row stays.
    pub fn evaluate(
        &self,
        subject: &Subject<'a>,
        values: &mut Vec<Value>,
        stage_cost: usize,
    ) -> Result<bool> {
        let bytes = self.read_columns(subject, values)?;
        self.spend(stage_cost * (1 + bytes / STAGE_BYTES));
        for stage in &self.request.stages[..self.request.plan.by_row] {
            if !stage.run_on(values)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Writes the rank of a row up to its key. Returns `None` if the document lacks the vector of KNN.
    #[inline]
    pub fn begin_rank(&self, subject: &Subject<'a>, values: &[Value], rank: &mut Vec<u8>) -> Option<()> {
        rank.clear();
        match &self.request.query.nearest {
            Some(nearest) => Value::Number(self.distance(nearest.probe, subject)?).rank(false, rank),
            None => write_rank(&self.request.plan.order, values, rank),
        }
        Some(())
    }

    /// Fails if a row may not have so many bytes.
    fn check_size(&self, bytes: usize) -> Result<()> {
        RESULT_BYTES.check(bytes)?;
        (bytes <= LARGE_ROW || (self.has_room)(bytes)).then_some(()).ok_or_else(Error::no_room)
    }

    /// Reads the columns, and returns their bytes.
    pub fn read_columns(&self, subject: &Subject<'a>, values: &mut Vec<Value>) -> Result<usize> {
        values.clear();
        values.reserve_exact(self.request.origins.len());
        let mut bytes = 0;
        for origin in &self.request.origins {
            let value = self.value(origin, subject).unwrap_or_default();
            bytes += value.memory();
            self.check_size(bytes)?;
            values.push(value);
        }
        self.spend(values.len() + bytes / BYTES_A_UNIT);
        Ok(bytes)
    }

    fn value(&self, origin: &Origin, subject: &Subject<'a>) -> Option<Value> {
        Some(match origin {
            Origin::Computed | Origin::Hybrid(_) => Value::Null,
            Origin::Key => Value::Text(subject.record.key().to_vec()),
            Origin::Score => Value::Number(self.score(subject)),
            Origin::Distance(probe) => Value::Number(self.distance(*probe, subject)?),
            Origin::Number(field) => Value::Number(number_of_rank(subject.section(*field)?.ranks().next()?)),
            Origin::MatchedTerms => {
                let words = self.matched_terms(subject, MATCHED_TERMS_MAX);
                Value::List(words.into_iter().map(|word| Value::Text(word.to_vec())).collect())
            }
            Origin::Stored(path) => {
                let root = self.root(subject)?;
                self.spend(FIELD_COST + root.scanned_bytes() / BYTES_A_UNIT);
                root.value(path)
            }
        })
    }

    /// Returns what HIGHLIGHT and SUMMARIZE make of the text at a path, unless it stays as it is.
    fn marked_up(&self, subject: &Subject<'a>, path: &[u8], text: &[u8]) -> Result<Option<Vec<u8>>> {
        let (definition, markup) = (&self.request.definition, &self.request.returned.markup);
        if markup.is_empty() {
            return Ok(None);
        }
        let fields = definition.fields.iter().fold(0, |fields, field| match field.kind {
            Kind::Text { nth, .. } if field.path == path => fields | 1 << nth,
            _ => fields,
        });
        let (tags, summary) = markup.of(fields);
        let Some(root) = self.root(subject).filter(|_| tags.is_some() || summary.is_some()) else {
            return Ok(None);
        };
        // Tags and cuts would damage the JSON text of an array.
        if root.has_container_at(path) {
            return Ok(None);
        }
        self.spend(FIELD_COST + text.len() / SPLIT_BYTES);
        let (splitter, found) =
            (definition.splitter(definition.language_of(root)), &self.found_words(subject, fields));
        let (excerpt, fits) = (Excerpt { text, splitter, found, tags }, |bytes| self.check_size(bytes));
        summary.map_or_else(|| excerpt.whole(fits), |summary| excerpt.summary(summary, fits)).map(Some)
    }

    pub fn read_returned(&self, subject: &Subject<'a>) -> Result<Pairs> {
        let (returned, mut pairs) = (&self.request.returned, Pairs::default());
        for (name, origin) in &returned.listed {
            let text = match origin {
                Origin::Stored(path) => {
                    let text = self.root(subject).and_then(|root| {
                        self.spend(FIELD_COST + root.scanned_bytes() / BYTES_A_UNIT);
                        root.text(path, returned.as_arrays)
                    });
                    let Some(text) = text else { continue };
                    self.marked_up(subject, path, &text)?.or(Some(text))
                }
                _ => self.value(origin, subject).and_then(|value| value.text().map(|text| text.into_owned())),
            };
            text.iter().for_each(|text| pairs.push(name, text));
            self.check_size(pairs.0.len())?;
        }
        if let Some(root) = returned.all.then(|| self.root(subject)).flatten() {
            let payload = self.request.definition.payload_field.as_deref();
            let mut fits = Ok(());
            root.for_each_field(returned.as_arrays, |name, value| {
                let is_listed = returned.listed.iter().any(|(listed, _)| listed == name);
                if !is_listed && payload != Some(name) && fits.is_ok() {
                    self.spend(1);
                    fits = self.marked_up(subject, name, value).and_then(|marked| {
                        let value = marked.as_deref().unwrap_or(value);
                        self.check_size(pairs.0.len() + name.len() + value.len())
                            .map(|()| pairs.push(name, value))
                    });
                }
            });
            fits?;
        }
        self.spend(pairs.0.len() / BYTES_A_UNIT);
        // A small field behind a large one has doubled the block.
        if pairs.0.capacity() > STAGE_BYTES {
            pairs.0.shrink_to_fit();
        }
        Ok(pairs)
    }
}
