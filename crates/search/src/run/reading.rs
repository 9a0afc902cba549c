//! Reads the columns of a document's row, and what is returned of it.

use super::matcher::{Matcher, Subject};
use crate::error::Result;
use crate::limits::RESULT_BYTES;
use crate::pipeline::Pairs;
use crate::request::Origin;
use crate::value::{number_of_rank, Value};

/// The work of reading a field, and the bytes that one more unit of work copies.
const FIELD_COST: usize = 3;
const BYTES_A_UNIT: usize = 128;
const MATCHED_TERMS_MAX: usize = 100;

impl<'a> Matcher<'a> {
    /// Reads the columns, and returns their bytes.
    pub fn read_columns(&self, subject: &Subject<'a>, values: &mut Vec<Value>) -> Result<usize> {
        values.clear();
        let mut bytes = 0;
        for origin in &self.request.origins {
            let value = self.value(origin, subject).unwrap_or_default();
            bytes += value.memory();
            RESULT_BYTES.check(bytes)?;
            values.push(value);
        }
        self.spend(values.len() + bytes / BYTES_A_UNIT);
        Ok(bytes)
    }

    fn value(&self, origin: &Origin, subject: &Subject<'a>) -> Option<Value> {
        Some(match origin {
            Origin::Computed => Value::Null,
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

    pub fn read_returned(&self, subject: &Subject<'a>) -> Result<Pairs> {
        let (returned, mut pairs) = (&self.request.returned, Pairs::default());
        for (name, origin) in &returned.listed {
            let text = match origin {
                Origin::Stored(path) => self.root(subject).and_then(|root| {
                    self.spend(FIELD_COST + root.scanned_bytes() / BYTES_A_UNIT);
                    root.text(path, returned.as_arrays)
                }),
                _ => self.value(origin, subject).and_then(|value| value.text().map(|text| text.into_owned())),
            };
            text.iter().for_each(|text| pairs.push(name, text));
            RESULT_BYTES.check(pairs.0.len())?;
        }
        if let Some(root) = returned.all.then(|| self.root(subject)).flatten() {
            let payload = self.request.definition.payload_field.as_deref();
            root.for_each_field(returned.as_arrays, |name, value| {
                let is_listed = returned.listed.iter().any(|(listed, _)| listed == name);
                if !is_listed && payload != Some(name) && pairs.0.len() <= RESULT_BYTES.most {
                    self.spend(1);
                    pairs.push(name, value);
                }
            });
        }
        self.spend(pairs.0.len() / BYTES_A_UNIT);
        RESULT_BYTES.check(pairs.0.len())?;
        Ok(pairs)
    }
}
