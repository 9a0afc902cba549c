//! The properties of a pipeline while it is parsed: which column each name has at this point.
//!
//! Before the first GROUPBY, a field of the schema is loaded when a stage names it.

use super::{HybridScore, Origin};
use crate::answer::Property;
use crate::arguments::Arguments;
use crate::definition::{Definition, Kind};
use crate::error::{Error, Result};
use crate::limits::{COLUMNS, QUERY_BYTES};
use crate::pipeline::{Names, SortKey};
use crate::query::{Query, Settings};
use crate::value::Value;

/// Returns where a distance of the query or a field of the schema comes from.
pub fn origin_of(definition: &Definition, query: &Query, name: &[u8]) -> Option<Origin> {
    if let Some(probe) = query.probes.iter().position(|probe| probe.name.as_deref() == Some(name)) {
        return Some(Origin::Distance(probe));
    }
    definition.field(name).map(|(number, field)| match field.kind {
        Kind::Numeric => Origin::Number(number),
        _ => Origin::Stored(field.path.clone()),
    })
}

/// Returns the name of a property without its `@`.
pub fn bare(name: &[u8]) -> &[u8] {
    name.strip_prefix(b"@").unwrap_or(name)
}

pub struct Columns<'a> {
    definition: &'a Definition,
    query: &'a Query,
    settings: &'a Settings<'a>,
    /// Where the columns before the first GROUPBY come from.
    pub origins: Vec<Origin>,
    /// The columns that have a name, in the order in which they are shown.
    pub properties: Vec<Property>,
    pub is_grouped: bool,
    /// Whether `LOAD *` was given.
    pub loads_all: bool,
    /// The scores of FT.HYBRID by their names.
    pub scores: Vec<(&'a [u8], HybridScore)>,
    parameter_bytes: usize,
}

impl<'a> Columns<'a> {
    pub fn new(definition: &'a Definition, query: &'a Query, settings: &'a Settings<'a>) -> Columns<'a> {
        let (origins, properties) = (Vec::new(), Vec::new());
        Columns {
            definition,
            query,
            settings,
            origins,
            properties,
            is_grouped: false,
            loads_all: false,
            scores: Vec::new(),
            parameter_bytes: 0,
        }
    }

    fn find(&self, name: &[u8]) -> Option<usize> {
        self.properties.iter().find(|property| property.name == name).map(|property| property.column)
    }

    fn score(&self, name: &[u8]) -> Option<Origin> {
        self.scores.iter().find(|(known, _)| *known == name).map(|(_, score)| Origin::Hybrid(*score))
    }

    /// Returns the column of a property, which is added if it is new.
    pub fn add(&mut self, name: &[u8], origin: Origin) -> Result<usize> {
        if let Some(column) = self.find(name) {
            return Ok(column);
        }
        let shows_null = origin == Origin::Computed;
        let column = if self.is_grouped { self.properties.len() } else { self.unnamed(origin) };
        self.properties.push(Property { name: name.to_vec(), column, shows_null });
        COLUMNS.check(self.properties.len())?;
        Ok(column)
    }

    fn unnamed(&mut self, origin: Origin) -> usize {
        self.origins.push(origin);
        self.origins.len() - 1
    }

    /// Adds what LOAD names, which need not be in the schema.
    pub fn load(&mut self, property: &[u8], name: &[u8]) -> Result<usize> {
        let origin = match property {
            b"__key" => Some(Origin::Key),
            _ => self.score(property).or_else(|| origin_of(self.definition, self.query, property)),
        };
        self.add(name, origin.unwrap_or_else(|| Origin::Stored(property.to_vec())))
    }

    /// Parses properties, each of which may have ASC or DESC behind it.
    pub fn order(&mut self, mut list: Arguments<'_>) -> Result<Vec<SortKey>> {
        COLUMNS.check(list.rest().len())?;
        let mut order = Vec::new();
        while let Some(name) = list.next().map(bare) {
            let in_lower_case =
                self.definition.field(name).is_some_and(|(_, field)| field.sorts_in_lower_case());
            let descending = !list.take("ASC") && list.take("DESC");
            order.push(SortKey { column: self.column(name)?, descending, in_lower_case });
        }
        Ok(order)
    }

    /// Begins the columns behind a GROUPBY.
    pub fn regroup(&mut self, names: &[Vec<u8>]) -> Result<()> {
        self.is_grouped = true;
        self.properties.clear();
        for (at, name) in names.iter().enumerate() {
            if self.add(name, Origin::Computed)? != at {
                return Err(Error::new(format!(
                    "Property `{}` specified more than once",
                    crate::error::shown(name)
                )));
            }
        }
        Ok(())
    }
}

impl Names for Columns<'_> {
    fn column(&mut self, name: &[u8]) -> Result<usize> {
        let can_load = self.loads_all
            || name == b"__key"
            || self.score(name).is_some()
            || self.definition.field(name).is_some();
        match self.find(name) {
            Some(column) => Ok(column),
            None if can_load && !self.is_grouped => self.load(name, name),
            None => Err(Error::unknown_property(name)),
        }
    }

    fn parameter(&mut self, name: &[u8]) -> Result<Value> {
        let value = self.settings.parameter(name)?;
        self.parameter_bytes += value.len();
        QUERY_BYTES.check(self.parameter_bytes)?;
        Ok(Value::Text(value.to_vec()))
    }

    fn matched_terms(&mut self) -> Result<usize> {
        if self.is_grouped {
            return Err(Error::unsupported("matched_terms() after GROUPBY"));
        }
        let known = self.origins.iter().position(|origin| *origin == Origin::MatchedTerms);
        Ok(known.unwrap_or_else(|| self.unnamed(Origin::MatchedTerms)))
    }
}
