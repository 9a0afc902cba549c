//! The clauses that name a field: tags, ranges, comparisons, circles and `ismissing`.

use super::scanner::Parser;
use super::{Fields, Id, Node};
use crate::definition::{Field, Kind};
use crate::error::{Error, Result, shown};
use crate::text::{self, Pattern};
use crate::value::{number_rank, parse_number};
use datatypes::geo::{Position, Search, Shape, Unit};

/// A number, and whether it is excluded.
type Bound = (f64, bool);

const LOWEST: Bound = (f64::NEG_INFINITY, false);
const HIGHEST: Bound = (f64::INFINITY, false);

pub(super) fn needs_index_empty() -> Error {
    Error::new("Use `INDEXEMPTY` in field creation in order to index and query for empty strings")
}

fn parse_bound(text: &[u8]) -> Option<Bound> {
    let number = text.strip_prefix(b"(");
    Some((parse_number(number.unwrap_or(text))?, number.is_some()))
}

fn between(field: usize, low: Bound, high: Bound) -> Node {
    Node::Range {
        field,
        low: number_rank(low.0) + u64::from(low.1),
        high: number_rank(high.0) - u64::from(high.1),
    }
}

/// Returns the node for two bounds, of which `(` excludes one.
pub fn range(field: usize, low: &[u8], high: &[u8]) -> Option<Node> {
    Some(between(field, parse_bound(low)?, parse_bound(high)?))
}

/// Returns the node for a longitude, a latitude, a radius and its unit.
pub fn circle(field: usize, [longitude, latitude, radius, unit]: [&[u8]; 4]) -> Option<Node> {
    let center = Position::new(parse_number(longitude)?, parse_number(latitude)?)?;
    let radius = parse_number(radius).filter(|radius| *radius >= 0.0)?.min(1e9);
    Some(Node::Circle {
        field,
        area: Search { center, shape: Shape::Circle { radius }, unit: Unit::parse(unit)? },
    })
}

impl<'a> Parser<'a> {
    /// Takes the name of a field. Returns `None` for an unknown one in dialect 1, in which that matches nothing.
    fn field_name(&mut self) -> Result<Option<(usize, &'a Field)>> {
        let (start, name) = (self.at, self.word()?);
        match self.definition.field(&name) {
            None if self.settings.dialect > 1 => {
                Err(Error::new(format_args!("Unknown field at offset {} near {}", start - 1, shown(&name))))
            }
            found => Ok(found),
        }
    }

    /// Takes `@name`.
    pub(super) fn known_field(&mut self) -> Result<(usize, &'a Field)> {
        self.expect("@")?;
        self.field_name()?.ok_or_else(|| self.error())
    }

    pub(super) fn wrong_type(&self, field: &Field, expected: &str) -> Error {
        let name = shown(&field.name);
        Error::new(format_args!("Syntax error at offset {}: `{name}` is not a {expected} field", self.at))
    }

    /// Parses a clause that begins with `@`, within a clause for the TEXT fields `outer`.
    pub(super) fn field_clause(&mut self, outer: Fields) -> Result<Option<Id>> {
        self.at += 1;
        let mut named = vec![self.field_name()?];
        while self.take("|") {
            self.take("@");
            named.push(self.field_name()?);
            crate::limits::TEXT_FIELDS.check(named.len())?;
        }
        let has_colon = self.take(":");
        self.skip_spaces();
        let clause = match (has_colon, self.rest().first(), &named[..]) {
            (false, _, &[Some((number, field))]) if self.settings.dialect > 1 => {
                self.comparison(number, field)?
            }
            (false, ..) => return Err(self.error()),
            (true, Some(b'{'), &[Some((number, field))]) => self.tags(number, field)?,
            (true, Some(b'['), &[Some((number, field))]) => self.brackets(number, field)?,
            (true, Some(&open @ (b'{' | b'[')), [None]) => {
                self.raw_until(if open == b'{' { b"}" } else { b"]" })?;
                self.at += 1;
                self.add(Node::Nothing)?
            }
            _ => {
                let mut fields = 0;
                for (_, field) in named.into_iter().flatten() {
                    match field.kind {
                        Kind::Text { nth, .. } => fields |= 1 << nth,
                        _ if self.settings.dialect > 1 => return Err(self.wrong_type(field, "TEXT")),
                        _ => {}
                    }
                }
                return self.text_clause(fields & outer);
            }
        };
        match named[0] {
            Some((_, field)) if field.no_index => self.add(Node::Nothing).map(Some),
            _ => Ok(Some(clause)),
        }
    }

    /// Parses what follows `ismissing(`.
    pub(super) fn missing(&mut self) -> Result<Id> {
        let (number, field) = self.known_field()?;
        self.expect(")")?;
        if !field.index_missing {
            let name = shown(&field.name);
            return Err(Error::new(format!(
                "'ismissing' requires field '{name}' to be defined with 'INDEXMISSING'"
            )));
        }
        self.add(Node::Missing(number))
    }

    fn number(&mut self) -> Result<Bound> {
        let is_negated = self.take("-$");
        let (number, is_excluded) = match is_negated || self.take("+$") {
            true => parse_bound(self.parameter()?).ok_or_else(|| self.error())?,
            false => self.parsed(parse_bound)?,
        };
        Ok((if is_negated { -number } else { number }, is_excluded))
    }

    fn bound(&mut self) -> Result<Bound> {
        let is_excluded = self.take("(");
        self.number().map(|bound| (bound.0, bound.1 || is_excluded))
    }

    fn comparison(&mut self, number: usize, field: &Field) -> Result<Id> {
        let sign = ["==", "!=", ">=", "<=", ">", "<"].into_iter().find(|sign| self.take(sign));
        let sign = sign.ok_or_else(|| self.error())?;
        if field.kind != Kind::Numeric {
            return Err(self.wrong_type(field, "NUMERIC"));
        }
        let bound = (self.number()?.0, sign.len() == 1);
        let low = if sign.starts_with('<') { LOWEST } else { bound };
        let high = if sign.starts_with('>') { HIGHEST } else { bound };
        let range = self.add(between(number, low, high))?;
        if sign == "!=" { self.add(Node::Not(range)) } else { Ok(range) }
    }

    fn brackets(&mut self, number: usize, field: &Field) -> Result<Id> {
        self.at += 1;
        let node = match field.kind {
            Kind::Numeric => {
                let low = self.bound()?;
                self.take(",");
                self.skip_spaces();
                let is_single = self.rest().starts_with(b"]") && self.settings.dialect > 1 && !low.1;
                between(number, low, if is_single { low } else { self.bound()? })
            }
            Kind::Geo => {
                let mut values = [&[][..]; 4];
                for value in &mut values {
                    *value = self.value()?;
                    self.take(",");
                }
                circle(number, values).ok_or_else(|| self.error())?
            }
            Kind::Vector { .. } => {
                self.expect("VECTOR_RANGE")?;
                let radius = self.parsed(|text| parse_number(text).filter(|radius| *radius >= 0.0))?;
                Node::Near { probe: self.probe(number, field)?, radius }
            }
            _ => return Err(self.wrong_type(field, "NUMERIC, GEO or VECTOR")),
        };
        self.expect("]")?;
        self.add(node)
    }

    fn tags(&mut self, field: usize, settings: &Field) -> Result<Id> {
        let Kind::Tag { is_case_sensitive, .. } = settings.kind else {
            return Err(self.wrong_type(settings, "TAG"));
        };
        let normal = |mut tag: Vec<u8>| {
            if !is_case_sensitive {
                text::lower(&mut tag);
            }
            tag
        };
        let (mut tags, mut parts) = (Vec::new(), Vec::new());
        self.at += 1;
        loop {
            self.skip_spaces();
            let pattern = match self.wildcard()? {
                Some(pattern) => Some(Pattern::Wildcard(normal(pattern))),
                None => match self.tag()? {
                    (false, tag, false) if tag.is_empty() && !settings.index_empty => {
                        return Err(needs_index_empty());
                    }
                    (false, tag, false) => {
                        tags.push(normal(tag));
                        None
                    }
                    (before, tag, behind) => Some(Pattern::affix(before, normal(tag), behind)),
                },
            };
            parts.extend(pattern.map(|pattern| self.add(Node::TagPattern { field, pattern })).transpose()?);
            if !self.take("|") {
                break;
            }
        }
        self.expect("}")?;
        tags.sort();
        tags.dedup();
        if !tags.is_empty() {
            parts.push(self.add(Node::Tags { field, tags })?);
        }
        self.join(parts, Node::Or)?.ok_or_else(|| self.error())
    }

    /// Takes a tag. Returns whether a star stands before it, the tag, and whether a star stands behind it.
    fn tag(&mut self) -> Result<(bool, Vec<u8>, bool)> {
        let star_before = self.take_here("*");
        let tag = match self.rest().first() {
            Some(b'$') if self.settings.dialect > 1 => {
                self.at += 1;
                self.parameter()?.to_vec()
            }
            Some(b'"' | b'\'') => unescape(self.quoted()?),
            _ => match self.raw_until(b"|}*{")? {
                [] => return Err(self.error()),
                raw => unescape(raw),
            },
        };
        // A document has no white space around a tag, so none is searched for.
        let star_behind = self.take_here("*");
        let tag = if star_before { &tag[..] } else { tag.trim_ascii_start() };
        Ok((star_before, if star_behind { tag } else { tag.trim_ascii_end() }.to_vec(), star_behind))
    }

    /// Takes all up to one of some signs that has no backslash before it.
    fn raw_until(&mut self, signs: &[u8]) -> Result<&'a [u8]> {
        let (rest, mut at) = (self.rest(), 0);
        while !signs.contains(rest.get(at).ok_or_else(|| self.error())?) {
            at += if rest[at] == b'\\' { 2 } else { 1 };
        }
        self.at += at;
        Ok(&rest[..at])
    }
}

fn unescape(mut text: &[u8]) -> Vec<u8> {
    let mut literal = Vec::with_capacity(text.len());
    loop {
        let (byte, rest) = match text {
            [b'\\', byte, rest @ ..] if text::can_be_escaped(*byte) => (byte, rest),
            [byte, rest @ ..] => (byte, rest),
            [] => return literal,
        };
        literal.push(*byte);
        text = rest;
    }
}
