//! The arguments of FT.HYBRID.
//!
//! ```text
//!     FT.HYBRID index   SEARCH ...   VSIM ...   [COMBINE ...]   the steps of FT.AGGREGATE, PARAMS and TIMEOUT
//! ```
//!
//! SEARCH and VSIM each become an FT.AGGREGATE (`hybrid/searches.rs`). The steps become a request that no index sees: its rows come
//! from the fusion (`answer/fusion.rs`).

mod searches;

use super::aggregate::{Aggregate, Step};
use super::columns::Columns;
use super::options::{Options, limit};
use super::{Origin, Plan, Request};
use crate::answer::Layout;
use crate::arguments::{Arguments, keyword, parse_count};
use crate::definition::Definition;
use crate::error::{Error, Result, shown};
use crate::limits::ROWS;
use crate::pipeline::Stage;
use crate::query::Query;
use crate::value::parse_number;
use searches::{Shared, TextClause, VectorClause};
use std::sync::Arc;
use vectors::Metric;

const DEFAULT_RRF: Method = Method::Rrf { constant: 60.0 };
const DEFAULT_LINEAR: Method = Method::Linear { alpha: 0.3, beta: 0.7 };
const DEFAULT_WINDOW: usize = 20;
const DEFAULT_ROWS: usize = 10;

/// A parsed FT.HYBRID.
#[derive(Debug)]
pub struct Hybrid {
    pub(crate) text: Search,
    pub(crate) vector: Search,
    pub(crate) metric: Metric,
    pub(crate) method: Method,
    /// The columns and the stages of the fused rows.
    pub(crate) pipeline: Arc<Request>,
}

/// One of the two searches. Its rows have the score or the distance, and then the columns that the pipeline reads from documents.
#[derive(Debug)]
pub(crate) struct Search {
    /// The FT.AGGREGATE that other nodes are asked for.
    pub command: Vec<Vec<u8>>,
    pub request: Arc<Request>,
}

/// How the two searches make the combined score.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Method {
    /// Reciprocal rank fusion.
    Rrf { constant: f64 },
    /// The weights of the text's score and of the vector's similarity.
    Linear { alpha: f64, beta: f64 },
}

/// A score that the fusion gives to a row.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum HybridScore {
    Text,
    Vector,
    Combined,
}

/// What COMBINE says.
struct Combine<'a> {
    method: Method,
    window: usize,
    alias: Option<&'a [u8]>,
}

impl Hybrid {
    /// Parses the arguments of FT.HYBRID.
    pub fn parse<'a>(
        definition: &Arc<Definition>,
        args: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Hybrid> {
        let mut args = Arguments::new(args)?;
        args.value("the index")?;
        let text = TextClause::read(&mut args)?;
        let vector = VectorClause::read(definition, &mut args)?;
        let combine = Combine::read(&mut args)?;
        let mut options = Options::new(definition, text.query);
        options.settings.dialect = 2;
        let steps = read_steps(&mut args, &mut options)?;

        let no_query = Query::default();
        let mut columns = Columns::new(definition, &no_query, &options.settings);
        columns.loads_all = steps.loads_all;
        let has_load = steps.loads_all || steps.steps.iter().any(|step| matches!(step, Step::Load(_)));
        add_scores(&mut columns, [text.alias, vector.alias, combine.alias], has_load)?;
        let (stages, returns_all) = steps.into_stages(&mut columns)?;
        let Columns { origins, properties, .. } = columns;

        let shared = Shared::new(definition, &options, &origins, returns_all, combine.window)?;
        let request = options.request(definition, no_query, Layout::Fused(properties));
        let plan = Plan { keep: usize::MAX, ..Plan::default() };
        Ok(Hybrid {
            text: text.search(&shared)?,
            vector: vector.search(&shared)?,
            metric: vector.space.metric(),
            method: combine.method,
            pipeline: Arc::new(Request { origins, stages, plan, ..request }),
        })
    }
}

impl<'a> Combine<'a> {
    fn read(args: &mut Arguments<'a>) -> Result<Combine<'a>> {
        let mut combine = Combine { method: DEFAULT_RRF, window: DEFAULT_WINDOW, alias: None };
        if !args.take("COMBINE") {
            return Ok(combine);
        }
        combine.method = args.parsed("COMBINE", |name| match keyword(name).as_str() {
            "RRF" => Some(DEFAULT_RRF),
            "LINEAR" => Some(DEFAULT_LINEAR),
            _ => None,
        })?;
        // redis-py sends no count for a method without options.
        if let Some(mut list) = args.optional_list("COMBINE")? {
            while let Some(option) = list.next() {
                combine.read_option(option, &mut list)?;
            }
        }
        if args.take("YIELD_SCORE_AS") {
            combine.alias = Some(args.value("YIELD_SCORE_AS")?);
        }
        ROWS.check(combine.window).map(|()| combine)
    }

    fn read_option(&mut self, option: &[u8], list: &mut Arguments<'a>) -> Result<()> {
        let name = keyword(option);
        match (name.as_str(), &mut self.method) {
            ("CONSTANT", Method::Rrf { constant }) => *constant = list.parsed(&name, parse_not_negative)?,
            ("ALPHA", Method::Linear { alpha: weight, .. })
            | ("BETA", Method::Linear { beta: weight, .. }) => {
                *weight = list.parsed(&name, |text| parse_number(text).filter(|it| it.is_finite()))?
            }
            ("WINDOW", _) => self.window = list.parsed(&name, parse_positive)?,
            ("YIELD_SCORE_AS", _) => self.alias = Some(list.value(&name)?),
            _ => return Err(Error::unknown_argument(option)),
        }
        Ok(())
    }
}

/// Reads all that follows COMBINE. LIMIT cuts the final rows wherever it stands, and SORTBY alone cuts none.
fn read_steps<'a>(args: &mut Arguments<'a>, options: &mut Options<'a>) -> Result<Aggregate<'a>> {
    let (mut aggregate, mut page, mut count) = (Aggregate::default(), None, DEFAULT_ROWS);
    while let Some(option) = args.next() {
        match keyword(option).as_str() {
            "LOAD" | "APPLY" | "FILTER" | "GROUPBY" | "SORTBY" | "PARAMS" | "TIMEOUT" => {
                aggregate.read(option, args, options)?
            }
            "LIMIT" => page = Some(limit(args)?),
            "DIALECT" => args.parsed("DIALECT", |text| (text == b"2").then_some(()))?,
            // NOSORT allows any order, and so also that of the scores.
            "NOSORT" => {}
            name @ ("WITHCURSOR" | "EXPLAINSCORE" | "FORMAT") => {
                return Err(Error::unsupported(format_args!("{name} in FT.HYBRID")));
            }
            _ => return Err(Error::unknown_argument(option)),
        }
    }
    for step in &mut aggregate.steps {
        if let Step::Sort(_, most) = step {
            count = most.unwrap_or(count);
            *most = most.or(Some(ROWS.most));
        }
    }
    aggregate.steps.push(Step::Limit(page.unwrap_or(Stage::Limit { offset: 0, count })));
    aggregate.returns_all = aggregate.loads_all;
    Ok(aggregate)
}

/// Lets the steps name the scores, and adds the columns that are shown unasked: the aliases, and without LOAD the key and the score.
fn add_scores<'a>(
    columns: &mut Columns<'a>,
    [text, vector, combined]: [Option<&'a [u8]>; 3],
    has_load: bool,
) -> Result<()> {
    let combined = combined.or((!has_load).then_some(b"__score"));
    if !has_load {
        columns.add(b"__key", Origin::Key)?;
    }
    for (name, score) in
        [(combined, HybridScore::Combined), (text, HybridScore::Text), (vector, HybridScore::Vector)]
    {
        let Some(name) = name else { continue };
        if columns.properties.iter().any(|property| property.name == name) {
            return Err(Error::new(format_args!("Property `{}` specified more than once", shown(name))));
        }
        columns.scores.push((name, score));
        columns.load(name, name)?;
    }
    columns.scores.push((b"__score", HybridScore::Combined));
    columns.scores.push((b"__combined_score", HybridScore::Combined));
    Ok(())
}

fn parse_positive(text: &[u8]) -> Option<usize> {
    parse_count(text).filter(|&count| count > 0)
}

fn parse_not_negative(text: &[u8]) -> Option<f64> {
    parse_number(text).filter(|&number| number >= 0.0)
}
