//! The arguments of FT.SEARCH.

use super::columns::origin_of;
use super::options::{Options, limit};
use super::{Markup, Origin, Request, Returned};
use crate::answer::{Hits, Layout};
use crate::arguments::{Arguments, keyword};
use crate::definition::{Definition, Kind, Source};
use crate::error::{Error, Result};
use crate::limits::{CLAUSES, COLUMNS};
use crate::pipeline::{SortKey, Stage};
use crate::query::{self, Node, Query};
use std::sync::Arc;

/// The options that only FT.SEARCH has.
#[derive(Default)]
struct Search<'a> {
    no_content: bool,
    with_scores: bool,
    with_payloads: bool,
    with_sort_keys: bool,
    /// RETURN: each property, and the name that it gets.
    listed: Option<Vec<(&'a [u8], &'a [u8])>>,
    /// The property of SORTBY, and whether the order is descending.
    sort: Option<(&'a [u8], bool)>,
    limit: Option<Stage>,
    /// FILTER, GEOFILTER and INKEYS.
    conditions: Vec<Node>,
    markup: Markup,
}

impl Request {
    /// Parses the arguments of FT.SEARCH.
    pub fn search<'a>(
        definition: &Arc<Definition>,
        args: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Request> {
        let mut args = Arguments::new(args)?;
        let (mut options, mut search) = (Options::begin(definition, &mut args)?, Search::default());
        while let Some(option) = args.next() {
            search.read(definition, option, &mut args, &mut options)?;
        }
        let mut query = options.query(definition)?;
        // Each of these makes the query deeper.
        crate::limits::NESTING.check(search.conditions.len())?;
        search.conditions.drain(..).for_each(|condition| query.restrict(condition));
        CLAUSES.check(query.nodes.len())?;

        let limit = search.limit.take().unwrap_or(Stage::Limit { offset: 0, count: 10 });
        let mut origins = Vec::new();
        let mut column = |origin: Origin| {
            origins.iter().position(|known| *known == origin).unwrap_or_else(|| {
                origins.push(origin);
                origins.len() - 1
            })
        };
        let nearness = query.nearest.as_ref().map(|nearest| Origin::Distance(nearest.probe));
        let sort = search.sort_key(definition, &query)?;
        // The nearest come first unless something else is said.
        let order = match &sort {
            Some((origin, false, _)) if Some(origin) == nearness.as_ref() => None,
            Some(sort) => Some(sort.clone()),
            None => (query.has_text() || (definition.score_field.is_some() && nearness.is_none()))
                .then_some((Origin::Score, true, false)),
        };
        let has_hits = !matches!(limit, Stage::Limit { count: 0, .. });
        let order = order.filter(|_| has_hits).map(|(origin, descending, in_lower_case)| {
            Stage::Sort(vec![SortKey { column: column(origin), descending, in_lower_case }])
        });
        let mut returned = search.returned(definition, &query, options.settings.dialect)?;
        returned.markup = std::mem::take(&mut search.markup);
        returned.markup.check(definition, &returned)?;
        let payload = definition.payload_field.clone().map_or(Origin::Computed, Origin::Stored);
        let own_name = |(alias, origin): &(Vec<u8>, Origin)| match origin {
            Origin::Distance(probe) => Some((alias.clone(), query.probes[*probe].name.clone()?)),
            _ => None,
        };
        let hits = Hits {
            distance_names: returned.listed.iter().filter_map(own_name).collect(),
            score: (search.with_scores && has_hits).then(|| column(Origin::Score)),
            payload: search.with_payloads.then(|| column(payload)),
            sort_key: search.with_sort_keys.then(|| column(sort.map_or(Origin::Computed, |sort| sort.0))),
            sort_key_is_text: returned.all && definition.source() == Source::Hash,
            has_content: returned.all || !returned.listed.is_empty(),
        };
        let stages = order.into_iter().chain([limit]).collect();
        Ok(Request { origins, returned, stages, ..options.request(definition, query, Layout::Hits(hits)) }
            .planned())
    }
}

impl<'a> Search<'a> {
    fn read(
        &mut self,
        definition: &Definition,
        option: &[u8],
        args: &mut Arguments<'a>,
        options: &mut Options<'a>,
    ) -> Result<()> {
        let name = keyword(option);
        match name.as_str() {
            "NOCONTENT" => self.no_content = true,
            "WITHSCORES" => self.with_scores = true,
            "WITHPAYLOADS" => self.with_payloads = true,
            "WITHSORTKEYS" => self.with_sort_keys = true,
            "LIMIT" => self.limit = Some(limit(args)?),
            "SORTBY" => self.sort = Some((args.value(&name)?, !args.take("ASC") && args.take("DESC"))),
            "RETURN" => {
                let (mut list, listed) = (args.list(&name)?, self.listed.get_or_insert_default());
                while let Some(property) = list.next() {
                    listed.push((property, list.alias()?.unwrap_or(property)));
                }
                COLUMNS.check(listed.len())?;
            }
            "INKEYS" => {
                let mut keys: Vec<_> = args.list(&name)?.rest().iter().map(|key| key.to_vec()).collect();
                keys.sort();
                self.conditions.push(Node::Keys(keys));
            }
            "INFIELDS" => {
                let list = args.list(&name)?;
                COLUMNS.check(list.rest().len())?;
                let bit = |name: &&[u8]| match definition.field(name) {
                    Some((_, &crate::definition::Field { kind: Kind::Text { nth, .. }, .. })) => 1 << nth,
                    _ => 0,
                };
                if let Some(fields) = list.rest().iter().map(bit).reduce(|a, b| a | b) {
                    options.settings.fields = fields;
                }
            }
            "HIGHLIGHT" => self.markup.read_highlight(definition, args)?,
            "SUMMARIZE" => self.markup.read_summarize(definition, args)?,
            "FILTER" | "GEOFILTER" => self.conditions.push(condition(definition, &name, args)?),
            _ => options.read(&name, option, args)?,
        }
        Ok(())
    }

    /// Returns what SORTBY sorts by, whether descending, and whether in lower case.
    fn sort_key(&self, definition: &Definition, query: &Query) -> Result<Option<(Origin, bool, bool)>> {
        let Some((name, descending)) = self.sort else { return Ok(None) };
        let name = name.strip_prefix(b"@").unwrap_or(name);
        let origin = origin_of(definition, query, name).ok_or_else(|| Error::unknown_property(name))?;
        let in_lower_case = definition.field(name).is_some_and(|(_, field)| field.sorts_in_lower_case());
        Ok(Some((origin, descending, in_lower_case)))
    }

    fn returned(&self, definition: &Definition, query: &Query, dialect: usize) -> Result<Returned> {
        let mut returned = Returned { as_arrays: dialect > 2, ..Returned::default() };
        if self.no_content {
            return Ok(returned);
        }
        // Without RETURN, the distances and the property of SORTBY come before the content.
        let distances = query.probes.iter().filter_map(|probe| probe.name.as_deref());
        let sorted = self.sort.map(|(name, _)| name.strip_prefix(b"@").unwrap_or(name));
        let implied = distances.clone().chain(sorted).map(|name| (name, name)).collect();
        for &(property, name) in self.listed.as_ref().unwrap_or(&implied) {
            let origin = match origin_of(definition, query, property) {
                Some(distance @ Origin::Distance(_)) => distance,
                _ => Origin::Stored(definition.path_of(property).to_vec()),
            };
            if !returned.listed.iter().any(|(known, _)| known == name) {
                returned.listed.push((name.to_vec(), origin));
                COLUMNS.check(returned.listed.len())?;
            }
        }
        returned.listed.sort_by_key(|(_, origin)| !matches!(origin, Origin::Distance(_)));
        returned.all = self.listed.is_none();
        Ok(returned)
    }
}

/// Takes the arguments of FILTER or GEOFILTER.
fn condition(definition: &Definition, option: &str, args: &mut Arguments<'_>) -> Result<Node> {
    let name = args.value(option)?;
    let (number, field) = definition.field(name).ok_or_else(|| Error::unknown_property(name))?;
    let mut value = || args.value(option);
    let node = match (option, &field.kind) {
        ("FILTER", Kind::Numeric) => query::range(number, value()?, value()?),
        ("GEOFILTER", Kind::Geo) => query::circle(number, [value()?, value()?, value()?, value()?]),
        _ => None,
    };
    let node = node.ok_or_else(|| Error::bad_value(option, name))?;
    Ok(if field.no_index { Node::Nothing } else { node })
}
