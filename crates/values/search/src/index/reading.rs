//! Reads the fields of a document and checks them. All that can fail in an update happens here, before the index changes.

use super::record::{Record, Section};
use crate::content::{Root, parse_position};
use crate::definition::{Definition, Field, Kind};
use crate::limits::DOCUMENT_VALUES;
use crate::text::{self, Language};
use crate::value::{number_rank, parse_number};
use json::{Json, Type};
use smallvec::SmallVec;
use std::borrow::Cow;
use vectors::{BadVector, Space, Vector};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub type Strings<'a> = SmallVec<Cow<'a, [u8]>, 1>;

/// The value of a field.
pub enum Reading<'a> {
    Missing,
    /// A text or a vector is what it was.
    Unchanged,
    /// A text, and its hash.
    Text(Strings<'a>, u64),
    Tags(Strings<'a>),
    Ranks(SmallVec<u64, 2>),
    /// A vector, and its hash.
    Vector(Vector, u64),
}

pub struct Reader<'a> {
    pub definition: &'a Definition,
    pub root: Root<'a>,
    pub language: Language,
    pub seed: u64,
}

type Failure = Cow<'static, str>;

impl<'a> Reader<'a> {
    /// Returns the value of each field, or why the document cannot be indexed.
    pub fn read_all(&self, old: Option<Record<'_>>) -> Result<Vec<Reading<'a>>, String> {
        let mut sections = old.into_iter().flat_map(Record::sections).peekable();
        let mut readings = Vec::with_capacity(self.definition.fields.len());
        let (mut kept, mut most) = (0, 0);
        for (number, field) in self.definition.fields.iter().enumerate() {
            let old = sections.next_if(|(field, _)| *field == number).map(|(_, section)| section);
            let reading = self
                .read(field, old)
                .map_err(|why| format!("{why} in field `{}`", crate::error::shown(&field.name)))?;
            match &reading {
                Reading::Text(strings, _) | Reading::Tags(strings) => {
                    most += strings.iter().map(|string| string.len() + 2).sum::<usize>();
                }
                Reading::Ranks(ranks) => kept += ranks.len(),
                Reading::Unchanged => kept += old.map_or(0, |old| old.words().0.len()),
                Reading::Missing | Reading::Vector(..) => {}
            }
            readings.push(reading);
        }
        // Only a document with many bytes can have too many words.
        if kept + most > DOCUMENT_VALUES.most {
            let fields = self.definition.fields.iter().zip(&readings);
            let counted: usize = fields.map(|(field, reading)| self.count(field, reading)).sum();
            DOCUMENT_VALUES.check(kept + counted).map_err(|_| "Too many words, tags and numbers")?;
        }
        Ok(readings)
    }

    fn count(&self, field: &Field, reading: &Reading<'_>) -> usize {
        let mut count = 0;
        match (reading, &field.kind) {
            (Reading::Text(strings, _), _) => {
                count = strings.len() - 1;
                strings.iter().for_each(|string| {
                    self.definition.splitter(self.language).for_each_word(string, |_| count += 1)
                });
            }
            (Reading::Tags(strings), Kind::Tag { separator, .. }) => {
                count = strings.iter().map(|string| text::tags(string, *separator).count()).sum();
            }
            _ => {}
        }
        count
    }

    fn read(&self, field: &Field, old: Option<Section<'_>>) -> Result<Reading<'a>, Failure> {
        if field.no_index && field.kind != Kind::Numeric {
            return Ok(Reading::Missing);
        }
        let old_hash = old.and_then(|old| old.ranks().next());
        let strings: Strings<'a> = match self.root {
            Root::Hash(hash, now_ms) => match hash.get(&field.path, now_ms) {
                Some(item) => SmallVec::from([item.to_bytes()]),
                None => return Ok(Reading::Missing),
            },
            Root::Json(root) => {
                let mut found =
                    crate::content::select(root, &field.path).ok_or("A path that takes too long")?;
                found.retain(|value| value.type_of() != Type::Null);
                if found.is_empty() {
                    return Ok(Reading::Missing);
                }
                match &field.kind {
                    Kind::Vector { space, .. } => return self.json_vector(space, &found, old_hash),
                    Kind::Numeric => {
                        let ranks = scalars(&found).map(|value| Some(number_rank(value.number()?.to_f64())));
                        return Ok(Reading::Ranks(
                            ranks.collect::<Option<_>>().ok_or("Invalid numeric value")?,
                        ));
                    }
                    kind => scalars(&found).map(|value| string_of(value, kind)).collect::<Result<_, _>>()?,
                }
            }
        };
        let ranks =
            |parse: fn(&[u8]) -> Option<u64>| strings.iter().map(|text| parse(text)).collect::<Option<_>>();
        Ok(match &field.kind {
            Kind::Tag { .. } => Reading::Tags(strings),
            Kind::Numeric => Reading::Ranks(
                ranks(|text| parse_number(text).map(number_rank)).ok_or("Invalid numeric value")?,
            ),
            Kind::Geo => Reading::Ranks(
                ranks(|text| parse_position(text).map(|place| place.score() as u64))
                    .ok_or("Invalid geo string")?,
            ),
            Kind::Text { .. } if strings.is_empty() => Reading::Ranks(SmallVec::new()),
            Kind::Text { .. } | Kind::Vector { .. } => {
                let start = xxh3_64_with_seed(self.language.name().as_bytes(), self.seed);
                let hash = strings.iter().fold(start, |hash, string| xxh3_64_with_seed(string, hash));
                match &field.kind {
                    _ if old_hash == Some(hash) => Reading::Unchanged,
                    Kind::Vector { space, .. } => {
                        Reading::Vector(space.from_blob(&strings[0]).map_err(why)?, hash)
                    }
                    _ => Reading::Text(strings, hash),
                }
            }
        })
    }

    fn json_vector(
        &self,
        space: &Space,
        found: &[Json<'_>],
        old_hash: Option<u64>,
    ) -> Result<Reading<'a>, Failure> {
        let [array] = found else { return Err("More than one vector".into()) };
        let mut hash = self.seed;
        array.each_part(&mut |part| hash = xxh3_64_with_seed(part, hash));
        if old_hash == Some(hash) {
            return Ok(Reading::Unchanged);
        }
        let items = array.children().take(space.dimensions() + 1);
        let numbers: Option<Vec<f64>> = items.map(|item| Some(item.value.number()?.to_f64())).collect();
        let numbers = numbers.filter(|_| array.is_array()).ok_or("A vector that is no array of numbers")?;
        Ok(Reading::Vector(space.from_values(&numbers).map_err(why)?, hash))
    }
}

/// Returns the values with the items of arrays in their places, and without nulls.
fn scalars<'a, 'b>(found: &'b [Json<'a>]) -> impl Iterator<Item = Json<'a>> + 'b {
    let items = |value: Json<'a>| {
        let (array, other) =
            if value.is_array() { (Some(value.children()), None) } else { (None, Some(value)) };
        array.into_iter().flatten().map(|item| item.value).chain(other)
    };
    let all = found.iter().copied().flat_map(items);
    all.filter(|value| value.type_of() != Type::Null).take(DOCUMENT_VALUES.most + 2)
}

fn string_of<'a>(value: Json<'a>, kind: &Kind) -> Result<Cow<'a, [u8]>, Failure> {
    let is_tag = matches!(kind, Kind::Tag { .. }) && !value.is_container();
    let string = value.string().or_else(|| value.text().filter(|_| is_tag).map(Cow::Borrowed));
    string.ok_or_else(|| format!("Invalid JSON type: {}", value.type_of().name()).into())
}

fn why(bad: BadVector) -> &'static str {
    match bad {
        BadVector::Length => "A vector of the wrong size",
        BadVector::NotFinite | BadVector::OutOfRange => "A vector with a number out of range",
    }
}
