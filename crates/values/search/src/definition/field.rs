//! A field of a schema.

use super::Source;
use crate::Family;
use crate::arguments::{Arguments, keyword, parse_count};
use crate::content::check_path;
use crate::error::{Error, Result, shown};
use crate::value::parse_number;
use vectors::{Element, Metric, Space};

const TYPES: [&str; 6] = ["TEXT", "TAG", "NUMERIC", "GEO", "VECTOR", "GEOSHAPE"];
/// The most candidates for the links of a vector, which is linked in one go.
const EF_MAX: usize = 4096;

#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// The field of a hash, or a JSONPath.
    pub path: Vec<u8>,
    /// What queries call the field.
    pub name: Vec<u8>,
    pub kind: Kind,
    is_sortable: bool,
    /// UNF: the field is sorted with its case.
    keeps_case: bool,
    pub no_index: bool,
    pub index_missing: bool,
    pub index_empty: bool,
    with_suffix_trie: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// `nth` counts the TEXT fields of the index.
    Text {
        nth: usize,
        weight: f64,
        no_stem: bool,
    },
    Tag {
        separator: Option<u8>,
        is_case_sensitive: bool,
    },
    Numeric,
    Geo,
    Vector {
        space: Space,
        graph: Option<Graph>,
    },
}

/// The settings of HNSW.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Graph {
    pub m: usize,
    pub ef_construction: usize,
    pub ef_runtime: usize,
    /// By which part of its radius VECTOR_RANGE looks further.
    pub epsilon: f64,
}

/// The default of [`Graph::ef_runtime`].
pub const EF_RUNTIME: usize = 10;
/// The default of [`Graph::epsilon`].
pub const EPSILON: f64 = 0.01;

/// Reads the value of EPSILON. Any number is accepted, and one below zero acts like zero.
pub fn parse_epsilon(text: &[u8]) -> Option<f64> {
    parse_number(text).map(|epsilon| if epsilon > 0.0 { epsilon.min(1e9) } else { 0.0 })
}

impl Kind {
    pub fn name(&self) -> &'static str {
        match self {
            Kind::Text { .. } => "TEXT",
            Kind::Tag { .. } => "TAG",
            Kind::Numeric => "NUMERIC",
            Kind::Geo => "GEO",
            Kind::Vector { .. } => "VECTOR",
        }
    }
}

impl Field {
    /// Parses a field that has so many TEXT fields before it.
    pub fn parse(
        args: &mut Arguments<'_>,
        source: Source,
        family: Family,
        text_fields: usize,
    ) -> Result<Field> {
        let path = args.value("SCHEMA")?;
        if path.eq_ignore_ascii_case(b"AS") {
            return Err(Error::bad_value("SCHEMA", path));
        }
        if source == Source::Json {
            check_path(path)?;
        }
        let name = args.alias()?.unwrap_or(path);
        let kind = match keyword(args.next().unwrap_or_default()).as_str() {
            "TEXT" => Kind::Text { nth: text_fields, weight: 1.0, no_stem: false },
            "TAG" => {
                let is_split = source == Source::Hash || family == Family::Valkey;
                Kind::Tag { separator: is_split.then_some(b','), is_case_sensitive: false }
            }
            "NUMERIC" => Kind::Numeric,
            "GEO" => Kind::Geo,
            "VECTOR" => parse_vector(args)?,
            "GEOSHAPE" => return Err(Error::unsupported("GEOSHAPE")),
            _ => return Err(Error::new(format_args!("Invalid field type for field `{}`", shown(name)))),
        };
        let mut field = Field {
            path: path.to_vec(),
            name: name.to_vec(),
            kind,
            is_sortable: false,
            keeps_case: false,
            no_index: false,
            index_missing: false,
            index_empty: false,
            with_suffix_trie: false,
        };
        while !begins_field(args.rest()) && field.read_option(args, source)? {}
        if field.no_index && field.index_missing {
            return Err(Error::new("A field cannot be defined with both `NOINDEX` and `INDEXMISSING`"));
        }
        Ok(field)
    }

    /// Takes an option, and returns whether there was one.
    fn read_option(&mut self, args: &mut Arguments<'_>, source: Source) -> Result<bool> {
        let has_terms = matches!(self.kind, Kind::Text { .. } | Kind::Tag { .. });
        let is_vector = matches!(self.kind, Kind::Vector { .. });
        match &mut self.kind {
            Kind::Text { no_stem, .. } if args.take("NOSTEM") => *no_stem = true,
            Kind::Text { weight, .. } if args.take("WEIGHT") => {
                *weight =
                    args.parsed("WEIGHT", |text| parse_number(text).filter(|n| n.is_finite() && *n >= 0.0))?;
            }
            Kind::Text { .. } if args.take("PHONETIC") => return Err(Error::unsupported("PHONETIC")),
            Kind::Tag { is_case_sensitive, .. } if args.take("CASESENSITIVE") => *is_case_sensitive = true,
            Kind::Tag { separator, .. } if args.take("SEPARATOR") => {
                *separator = args.parsed("SEPARATOR", |text| match text {
                    [] if source == Source::Json => Some(None),
                    [sign] => Some(Some(*sign)),
                    _ => None,
                })?;
            }
            _ if has_terms && args.take("WITHSUFFIXTRIE") => self.with_suffix_trie = true,
            _ if has_terms && args.take("NOSUFFIXTRIE") => self.with_suffix_trie = false,
            _ if has_terms && args.take("INDEXEMPTY") => self.index_empty = true,
            _ if args.take("INDEXMISSING") => self.index_missing = true,
            // Valkey takes this for any field. A vector has no order.
            _ if args.take("SORTABLE") => self.is_sortable = !is_vector,
            _ if !is_vector && args.take("UNF") => self.keeps_case = true,
            _ if !is_vector && args.take("NOINDEX") => self.no_index = true,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Returns the options that have no value.
    pub fn flags(&self) -> Vec<&'static str> {
        let flags = [
            ("CASESENSITIVE", matches!(self.kind, Kind::Tag { is_case_sensitive: true, .. })),
            ("SORTABLE", self.is_sortable),
            ("UNF", self.keeps_case),
            ("NOSTEM", matches!(self.kind, Kind::Text { no_stem: true, .. })),
            ("NOINDEX", self.no_index),
            ("WITHSUFFIXTRIE", self.with_suffix_trie),
            ("INDEXEMPTY", self.index_empty),
            ("INDEXMISSING", self.index_missing),
        ];
        flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect()
    }

    /// Returns whether the field is sorted in lower case.
    pub fn sorts_in_lower_case(&self) -> bool {
        let has_case = matches!(self.kind, Kind::Text { .. } | Kind::Tag { is_case_sensitive: false, .. });
        has_case && self.is_sortable && !self.keeps_case
    }

    pub(super) fn write_arguments(&self, out: &mut Vec<Vec<u8>>) {
        out.extend([self.path.clone(), "AS".into(), self.name.clone(), self.kind.name().into()]);
        match &self.kind {
            Kind::Text { weight, .. } => out.extend(["WEIGHT".into(), weight.to_string().into()]),
            Kind::Tag { separator: Some(separator), .. } => {
                out.extend(["SEPARATOR".into(), vec![*separator]])
            }
            Kind::Vector { space, graph } => {
                let (element, metric) = (space.element().name(), space.metric().name());
                let common = format!("TYPE {element} DIM {} DISTANCE_METRIC {metric}", space.dimensions());
                let words = match graph {
                    None => format!("FLAT 6 {common}"),
                    Some(Graph { m, ef_construction, ef_runtime, epsilon }) => {
                        let all = format!(
                            "{common} M {m} EF_CONSTRUCTION {ef_construction} EF_RUNTIME {ef_runtime}"
                        );
                        // Versions that ignore EPSILON write the same words for the default.
                        match *epsilon == EPSILON {
                            true => format!("HNSW 12 {all}"),
                            false => format!("HNSW 14 {all} EPSILON {epsilon}"),
                        }
                    }
                };
                out.extend(words.split(' ').map(Vec::from));
            }
            _ => {}
        }
        out.extend(self.flags().into_iter().map(Vec::from));
    }
}

/// Returns whether the arguments begin with `path AS name TYPE`. Such a path is a field, even if it is spelled like an option.
fn begins_field(args: &[&[u8]]) -> bool {
    let [_, word, _, kind, ..] = args else { return false };
    word.eq_ignore_ascii_case(b"AS") && TYPES.contains(&keyword(kind).as_str())
}

fn parse_vector(args: &mut Arguments<'_>) -> Result<Kind> {
    let algorithm = args.value("VECTOR")?;
    let mut graph = match keyword(algorithm).as_str() {
        "FLAT" => None,
        "HNSW" => Some(Graph { m: 16, ef_construction: 200, ef_runtime: EF_RUNTIME, epsilon: EPSILON }),
        "SVS-VAMANA" => return Err(Error::unsupported("SVS-VAMANA")),
        _ => return Err(Error::bad_value("vector similarity algorithm", algorithm)),
    };
    let mut args = args.list("VECTOR")?;
    let (mut element, mut metric, mut dimensions) = (None, None, None);
    let up_to = |most: usize| move |text: &[u8]| parse_count(text).filter(|count| (1..=most).contains(count));
    while let Some(option) = args.next() {
        let name = keyword(option);
        match (name.as_str(), &mut graph) {
            ("TYPE", _) => element = Some(args.parsed(&name, Element::named)?),
            ("DISTANCE_METRIC", _) => metric = Some(args.parsed(&name, Metric::named)?),
            ("DIM", _) => dimensions = Some(args.parsed(&name, up_to(Space::DIMENSIONS_MAX))?),
            ("M", Some(graph)) => graph.m = args.parsed(&name, up_to(512))?,
            ("EF_CONSTRUCTION", Some(graph)) => graph.ef_construction = args.parsed(&name, up_to(EF_MAX))?,
            ("EF_RUNTIME", Some(graph)) => graph.ef_runtime = args.parsed(&name, up_to(usize::MAX))?,
            ("EPSILON", Some(graph)) => graph.epsilon = args.parsed(&name, parse_epsilon)?,
            // Memory is taken as it is needed.
            ("INITIAL_CAP" | "BLOCK_SIZE", _) => _ = args.count(&name)?,
            _ => return Err(Error::unknown_argument(option)),
        }
    }
    let space = element.zip(metric).and_then(|(element, metric)| Space::new(element, metric, dimensions?));
    let missing = || Error::new("Missing mandatory parameter: a vector needs TYPE, DIM and DISTANCE_METRIC");
    Ok(Kind::Vector { space: space.ok_or_else(missing)?, graph })
}
