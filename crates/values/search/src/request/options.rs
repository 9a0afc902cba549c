//! The options that FT.SEARCH and FT.AGGREGATE share.

use super::{Plan, Request, Returned};
use crate::Family;
use crate::answer::Layout;
use crate::arguments::{Arguments, SHARD_OPTIONS, parse_count};
use crate::definition::Definition;
use crate::error::{Error, Result, shown};
use crate::limits::ROWS;
use crate::pipeline::Stage;
use crate::query::{self, Expansion, Fields, Proximity, Query, Settings};
use crate::run::Scorer;
use crate::text::Language;
use std::collections::BTreeMap;
use std::sync::Arc;

pub struct Options<'a> {
    pub text: &'a [u8],
    pub settings: Settings<'a>,
    pub scorer: Scorer,
    pub timeout_ms: Option<u64>,
    has_dialect: bool,
}

impl<'a> Options<'a> {
    /// Takes the name of the index and the query.
    pub fn begin(definition: &Definition, args: &mut Arguments<'a>) -> Result<Options<'a>> {
        args.value("the index")?;
        Ok(Options::new(definition, args.value("the query")?))
    }

    /// Returns the defaults for the query with this text.
    pub fn new(definition: &Definition, text: &'a [u8]) -> Options<'a> {
        let settings = Settings {
            dialect: 1,
            parameters: BTreeMap::new(),
            language: definition.language,
            expansion: Expansion::All,
            keeps_stop_words: false,
            fields: Fields::MAX,
            proximity: Proximity::default(),
        };
        Options { text, settings, scorer: Scorer::Bm25, timeout_ms: None, has_dialect: false }
    }

    /// Reads an option that both commands have, and fails for any other. `name` is `option` in upper case.
    pub fn read(&mut self, name: &str, option: &[u8], args: &mut Arguments<'a>) -> Result<()> {
        let settings = &mut self.settings;
        match name {
            "DIALECT" => {
                self.has_dialect = true;
                settings.dialect =
                    args.parsed(name, |text| parse_count(text).filter(|n| (1..=4).contains(n)))?
            }
            "VERBATIM" => settings.expansion = Expansion::Nothing,
            "EXPANDER" if args.take("SYNONYM") => {
                if settings.expansion == Expansion::All {
                    settings.expansion = Expansion::Synonyms;
                }
            }
            "NOSTOPWORDS" => settings.keeps_stop_words = true,
            "LANGUAGE" => settings.language = args.parsed(name, Language::parse)?,
            "INORDER" => settings.proximity.in_order = true,
            "SLOP" if args.take("-1") => settings.proximity.slop = None,
            "SLOP" => settings.proximity.slop = Some(args.count(name)?),
            "SCORER" => self.scorer = args.parsed(name, Scorer::named)?,
            "TIMEOUT" => self.timeout_ms = Some(args.count(name)? as u64),
            "PARAMS" => {
                let mut pairs = args.list(name)?;
                while let Some(parameter) = pairs.next() {
                    if settings.parameters.insert(parameter, pairs.value(name)?).is_some() {
                        return Err(Error::new(format_args!("Duplicate parameter `{}`", shown(parameter))));
                    }
                }
            }
            // The count is always exact.
            "WITHCOUNT" | "WITHOUTCOUNT" => {}
            _ if SHARD_OPTIONS.contains(&name) => {}
            "EXPANDER" | "PAYLOAD" | "EXPLAINSCORE" | "WITHSCHEMA" | "FORMAT" | "BM25STD_TANH_FACTOR" => {
                return Err(Error::unsupported(name));
            }
            _ => return Err(Error::unknown_argument(option)),
        }
        Ok(())
    }

    /// Parses the query. Without DIALECT, one that is an error in dialect 1 is read in dialect 2.
    pub fn query(&mut self, definition: &Definition) -> Result<Query> {
        let first = match query::parse(definition, &self.settings, self.text) {
            Err(error) if !self.has_dialect => error,
            result => return result,
        };
        self.settings.dialect = 2;
        // Only dialect 2 has parameters, so its error is the one that helps a client who sends some.
        let has_parameters = !self.settings.parameters.is_empty();
        query::parse(definition, &self.settings, self.text)
            .map_err(|second| if has_parameters { second } else { first })
    }

    /// Returns a request that has no columns and no stages yet.
    pub fn request(&self, definition: &Arc<Definition>, query: Query, layout: Layout) -> Request {
        Request {
            definition: definition.clone(),
            query,
            scorer: self.scorer,
            timeout_ms: self.timeout_ms,
            cursor: None,
            origins: Vec::new(),
            returned: Returned::default(),
            stages: Vec::new(),
            plan: Plan::default(),
            layout: Arc::new(layout),
            family: Family::Redis,
        }
    }
}

/// Takes the offset and the count of LIMIT. A count beyond the limit fails only if there are so many results.
pub fn limit(args: &mut Arguments<'_>) -> Result<Stage> {
    let (offset, count) = (args.count("LIMIT")?, args.count("LIMIT")?);
    ROWS.check(offset)?;
    Ok(Stage::Limit { offset: if count == 0 { 0 } else { offset }, count })
}
