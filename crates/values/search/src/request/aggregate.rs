//! The arguments of FT.AGGREGATE. They are read twice, since PARAMS and DIALECT may stand behind the steps that need them.

use super::columns::{Columns, bare};
use super::options::{Options, limit};
use super::reducers::Reduce;
use super::{CursorOptions, Origin, Request, Returned};
use crate::answer::Layout;
use crate::arguments::{Arguments, keyword, parse_count};
use crate::definition::Definition;
use crate::error::{Error, Result};
use crate::limits::{COLUMNS, EXPRESSION_BYTES, STAGES};
use crate::pipeline::{Expression, Grouping, Names, Reducer, Stage};
use std::sync::Arc;

/// The rows that SORTBY keeps without MAX and LIMIT, as in Redis.
const SORTED_ROWS: usize = 10;
const CURSOR_ROWS: usize = 1000;

/// A step as it was written.
pub enum Step<'a> {
    Load(Arguments<'a>),
    Apply(&'a [u8], &'a [u8]),
    Filter(&'a [u8]),
    Group(Arguments<'a>, Vec<Reduce<'a>>),
    /// The properties, and MAX.
    Sort(Arguments<'a>, Option<usize>),
    Limit(Stage),
}

#[derive(Default)]
pub struct Aggregate<'a> {
    pub steps: Vec<Step<'a>>,
    pub loads_all: bool,
    /// `LOAD *` puts all fields into the reply. `LOAD 1 *`, which redis-py sends, only lets the steps use them.
    pub returns_all: bool,
    adds_scores: bool,
    cursor: Option<CursorOptions>,
    expression_bytes: usize,
}

impl Request {
    /// Parses the arguments of FT.AGGREGATE.
    pub fn aggregate<'a>(
        definition: &Arc<Definition>,
        args: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Request> {
        let mut args = Arguments::new(args)?;
        let (mut options, mut aggregate) = (Options::begin(definition, &mut args)?, Aggregate::default());
        while let Some(option) = args.next() {
            aggregate.read(option, &mut args, &mut options)?;
        }
        let query = options.query(definition)?;

        let mut columns = Columns::new(definition, &query, &options.settings);
        columns.loads_all = aggregate.loads_all;
        if aggregate.adds_scores {
            columns.add(b"__score", Origin::Score)?;
        }
        for (number, probe) in query.probes.iter().enumerate() {
            probe.name.as_ref().map(|name| columns.add(name, Origin::Distance(number))).transpose()?;
        }
        let cursor = aggregate.cursor;
        let (stages, all) = aggregate.into_stages(&mut columns)?;
        let returned = Returned { all, as_arrays: options.settings.dialect > 2, ..Returned::default() };
        let Columns { origins, properties, .. } = columns;
        let request = options.request(definition, query, Layout::Rows(properties));
        Ok(Request { origins, returned, stages, cursor, ..request }.planned())
    }
}

impl<'a> Aggregate<'a> {
    pub fn read(&mut self, option: &[u8], args: &mut Arguments<'a>, options: &mut Options<'a>) -> Result<()> {
        let name = keyword(option);
        let count = |text: &[u8]| parse_count(text).filter(|&count| count > 0);
        match (name.as_str(), &mut self.cursor) {
            ("ADDSCORES", _) => self.adds_scores = true,
            ("WITHCURSOR", cursor) => *cursor = Some(CursorOptions { count: CURSOR_ROWS, max_idle_ms: None }),
            ("COUNT", Some(cursor)) => cursor.count = args.parsed(&name, count)?,
            ("MAXIDLE", Some(cursor)) => cursor.max_idle_ms = Some(args.parsed(&name, count)? as u64),
            ("LOAD", _) if args.take("*") => (self.loads_all, self.returns_all) = (true, true),
            ("LOAD", _) => match args.list(&name)? {
                list if list.rest() == [b"*"] => self.loads_all = true,
                list => self.steps.push(Step::Load(list)),
            },
            ("APPLY" | "FILTER", _) => {
                let text = args.value(&name)?;
                self.expression_bytes += text.len();
                EXPRESSION_BYTES.check(self.expression_bytes)?;
                self.steps.push(match name.as_str() {
                    "APPLY" => Step::Apply(text, args.alias()?.unwrap_or(text)),
                    _ => Step::Filter(text),
                });
            }
            ("GROUPBY", _) => {
                let (properties, mut reducers) = (args.list(&name)?, Vec::new());
                while args.take("REDUCE") {
                    reducers.push(Reduce::read(args)?);
                }
                COLUMNS.check(properties.rest().len() + reducers.len())?;
                self.steps.push(Step::Group(properties, reducers));
            }
            ("SORTBY", _) => {
                let properties = args.list(&name)?;
                let most = args.take("MAX").then(|| args.count("MAX")).transpose()?;
                self.steps.push(Step::Sort(properties, most.filter(|&most| most > 0)));
            }
            ("LIMIT", _) => self.steps.push(Step::Limit(limit(args)?)),
            _ => options.read(&name, option, args)?,
        }
        STAGES.check(self.steps.len())
    }

    /// Returns the stages, and whether their rows need all fields of the documents.
    pub fn into_stages(self, columns: &mut Columns<'_>) -> Result<(Vec<Stage>, bool)> {
        let stages = stages_of(self.steps, columns)?;
        let first_grouping = stages.iter().find_map(|stage| match stage {
            Stage::Group(grouping) => Some(grouping),
            _ => None,
        });
        let collects_all = |reducer: &Reducer| matches!(reducer, Reducer::Collect { with_fields: true, .. });
        let all = first_grouping
            .map_or(self.returns_all, |it| self.loads_all && it.reducers.iter().any(collects_all));
        Ok((stages, all))
    }
}

fn stages_of(steps: Vec<Step<'_>>, columns: &mut Columns<'_>) -> Result<Vec<Stage>> {
    let mut stages = Vec::new();
    // As in Redis, a SORTBY and a LIMIT with no GROUPBY between them belong together, in whichever order they stand.
    let (mut limit_at, mut default_at) = (None, None);
    for step in steps {
        match step {
            Step::Load(_) if columns.is_grouped => {
                return Err(Error::new("LOAD cannot be applied after GROUPBY"));
            }
            Step::Load(mut list) => {
                while let Some(property) = list.next().map(bare) {
                    columns.load(property, list.alias()?.unwrap_or(property))?;
                }
            }
            Step::Apply(text, name) => {
                let expression = Expression::parse(text, columns)?;
                stages.push(Stage::Apply(expression, columns.add(name, Origin::Computed)?));
            }
            Step::Filter(text) => stages.push(Stage::Filter(Expression::parse(text, columns)?)),
            Step::Group(properties, reduces) => {
                let mut names: Vec<_> = properties.rest().iter().map(|name| bare(name).to_vec()).collect();
                let grouped = names.iter().map(|name| columns.column(name)).collect::<Result<_>>()?;
                names.extend(reduces.iter().map(Reduce::alias));
                let reducers =
                    reduces.into_iter().map(|reduce| reduce.reducer(columns)).collect::<Result<_>>()?;
                stages.push(Stage::Group(Grouping { columns: grouped, reducers }));
                columns.regroup(&names)?;
                (limit_at, default_at) = (None, None);
            }
            Step::Sort(properties, most) => {
                let earlier_limit =
                    limit_at.take().filter(|at| at + 1 == stages.len()).and_then(|_| stages.pop());
                stages.push(Stage::Sort(columns.order(properties)?));
                default_at = (most.is_none() && earlier_limit.is_none()).then_some(stages.len());
                let most = most.or(default_at.map(|_| SORTED_ROWS));
                stages.extend(
                    most.map(|count| Stage::Limit { offset: 0, count }).into_iter().chain(earlier_limit),
                );
            }
            Step::Limit(limit) => {
                if let Some(at) = default_at.take() {
                    stages.remove(at);
                }
                limit_at = Some(stages.len());
                stages.push(limit);
            }
        }
    }
    Ok(stages)
}
