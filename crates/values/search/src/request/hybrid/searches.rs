//! The clauses SEARCH and VSIM of FT.HYBRID, and the FT.AGGREGATE that each of them stands for.
//!
//! Other nodes get these commands in FT._PART, so a shard needs to know nothing of FT.HYBRID. Names are escaped, numbers are written
//! anew, and a filter has to be a query by itself. So no argument can change the query around it.

use super::{Search, parse_not_negative, parse_positive};
use crate::arguments::{Arguments, keyword};
use crate::definition::{Definition, Kind, parse_epsilon};
use crate::error::{Error, Result, shown};
use crate::limits::QUERY_BYTES;
use crate::query;
use crate::request::columns::bare;
use crate::request::options::Options;
use crate::request::{Origin, Request};
use crate::text::escape;
use std::sync::Arc;
use vectors::Space;

const DEFAULT_K: usize = 10;
/// The property for the distance, and the parameter for a vector that stands in the clause itself.
const DISTANCE: &str = "__hybrid_distance";
const VECTOR: &[u8] = b"__hybrid_vector";

/// What both searches have in common.
pub struct Shared<'a> {
    definition: &'a Arc<Definition>,
    options: &'a Options<'a>,
    /// The last arguments of both commands.
    ending: Vec<Vec<u8>>,
}

/// What SEARCH says.
pub struct TextClause<'a> {
    pub query: &'a [u8],
    scorer: &'a [u8],
    pub alias: Option<&'a [u8]>,
}

/// What VSIM says.
pub struct VectorClause<'a> {
    field: &'a [u8],
    pub space: Space,
    /// `$name`, or the vector itself.
    vector: &'a [u8],
    reach: Reach,
    filter: Option<&'a [u8]>,
    /// Whether POLICY has KNN compare every match of the filter.
    compares_all: bool,
    pub alias: Option<&'a [u8]>,
}

/// Which vectors are searched for.
#[derive(Clone, Copy)]
enum Reach {
    Knn { k: usize, ef: Option<usize> },
    Range { radius: f64, epsilon: Option<f64> },
}

fn words(line: &str) -> Vec<Vec<u8>> {
    line.split(' ').map(Vec::from).collect()
}

impl<'a> Shared<'a> {
    /// Each search is to give `window` rows, with those `origins` that are in documents, and perhaps with all fields.
    pub fn new(
        definition: &'a Arc<Definition>,
        options: &'a Options<'a>,
        origins: &[Origin],
        returns_all: bool,
        window: usize,
    ) -> Result<Shared<'a>> {
        let mut loaded = Vec::new();
        for (column, origin) in origins.iter().enumerate() {
            let name = match origin {
                Origin::Number(field) => &definition.fields[*field].name,
                // The path of one field may be the name of another one.
                Origin::Stored(path) => {
                    let field =
                        definition.fields.iter().find(|it| it.path == *path && it.kind != Kind::Numeric);
                    field.map_or(path, |field| &field.name)
                }
                Origin::MatchedTerms => return Err(Error::unsupported("matched_terms() in FT.HYBRID")),
                _ => continue,
            };
            loaded.extend([[b"@", &name[..]].concat(), b"AS".into(), column.to_string().into()]);
        }
        let parameters = options.settings.parameters.iter().flat_map(|(name, value)| [*name, *value]);
        QUERY_BYTES.check(parameters.clone().map(<[u8]>::len).chain(loaded.iter().map(Vec::len)).sum())?;

        let mut ending = words(&format!("LIMIT 0 {window} DIALECT 2 LOAD {}", loaded.len()));
        ending.extend(loaded);
        if returns_all {
            ending.extend(words("LOAD *"));
        }
        if let Some(timeout_ms) = options.timeout_ms {
            ending.extend(words(&format!("TIMEOUT {timeout_ms}")));
        }
        ending.extend(words(&format!("PARAMS {}", 2 * options.settings.parameters.len())));
        ending.extend(parameters.map(Vec::from));
        Ok(Shared { definition, options, ending })
    }

    /// Fails unless the text of a `clause` is a query without vectors.
    fn check(&self, clause: &str, text: &[u8]) -> Result<()> {
        let query = query::parse(self.definition, &self.options.settings, text)?;
        match query.probes.is_empty() {
            true => Ok(()),
            false => Err(Error::new(format_args!(
                "KNN and VECTOR_RANGE are not allowed in the {clause} of FT.HYBRID"
            ))),
        }
    }

    fn search(&self, query: Vec<u8>, own_options: Vec<Vec<u8>>) -> Result<Search> {
        let mut command = vec![b"FT.AGGREGATE".into(), self.definition.name().into(), query];
        command.extend(own_options);
        command.extend_from_slice(&self.ending);
        let request = Request::aggregate(self.definition, command[1..].iter().map(Vec::as_slice))?;
        Ok(Search { command, request: Arc::new(request) })
    }
}

impl<'a> TextClause<'a> {
    pub fn read(args: &mut Arguments<'a>) -> Result<TextClause<'a>> {
        args.expect("SEARCH")?;
        let mut clause = TextClause { query: args.value("SEARCH")?, scorer: b"BM25STD", alias: None };
        loop {
            match () {
                () if args.take("SCORER") => clause.scorer = args.value("SCORER")?,
                () if args.take("YIELD_SCORE_AS") => clause.alias = Some(args.value("YIELD_SCORE_AS")?),
                () => return Ok(clause),
            }
        }
    }

    pub fn search(&self, shared: &Shared<'_>) -> Result<Search> {
        shared.check("SEARCH", self.query)?;
        let mut options = words("ADDSCORES SORTBY 2 @__score DESC SCORER");
        options.push(keyword(self.scorer).into());
        shared.search(self.query.into(), options)
    }
}

impl<'a> VectorClause<'a> {
    pub fn read(definition: &Definition, args: &mut Arguments<'a>) -> Result<VectorClause<'a>> {
        args.expect("VSIM")?;
        let (field, vector) = (bare(args.value("VSIM")?), args.value("VSIM")?);
        let Some(&Kind::Vector { space, .. }) = definition.field(field).map(|(_, field)| &field.kind) else {
            return Err(Error::new(format_args!(
                "Bad arguments for VSIM: `{}` is not a VECTOR field",
                shown(field)
            )));
        };
        let reach = Reach::Knn { k: DEFAULT_K, ef: None };
        let mut clause =
            VectorClause { field, space, vector, reach, filter: None, compares_all: false, alias: None };
        if let Some(method) = ["KNN", "RANGE"].into_iter().find(|method| args.take(method)) {
            clause.read_reach(method, args.list(method)?)?;
        }
        clause.read_options(args)?;
        // A second FILTER is a step of the pipeline.
        if args.take("FILTER") {
            match args.optional_list("FILTER")? {
                Some(mut list) => {
                    clause.filter = Some(list.value("FILTER")?);
                    clause.read_options(&mut list)?;
                    list.end()?;
                }
                None => clause.filter = Some(args.value("FILTER")?),
            }
            clause.read_options(args)?;
        }
        Ok(clause)
    }

    fn read_reach(&mut self, method: &str, mut list: Arguments<'a>) -> Result<()> {
        let (mut k, mut ef, mut radius, mut epsilon) = (DEFAULT_K, None, None, None);
        while let Some(option) = list.next() {
            let name = keyword(option);
            match (method, name.as_str()) {
                ("KNN", "K") => k = list.parsed(&name, parse_positive)?,
                ("KNN", "EF_RUNTIME") => ef = Some(list.parsed(&name, parse_positive)?),
                ("KNN", "SHARD_K_RATIO") => _ = list.fraction(&name)?,
                ("RANGE", "RADIUS") => radius = Some(list.parsed(&name, parse_not_negative)?),
                ("RANGE", "EPSILON") => epsilon = Some(list.parsed(&name, parse_epsilon)?),
                (_, "YIELD_SCORE_AS") => self.alias = Some(list.value(&name)?),
                _ => return Err(Error::unknown_argument(option)),
            }
        }
        self.reach = match (method, radius) {
            ("KNN", _) => Reach::Knn { k, ef },
            (_, Some(radius)) => Reach::Range { radius, epsilon },
            (_, None) => return Err(Error::new("Bad arguments for RANGE: RADIUS is missing")),
        };
        Ok(())
    }

    /// Reads the options that clients send before, within or behind FILTER.
    fn read_options(&mut self, args: &mut Arguments<'a>) -> Result<()> {
        let compares_all = |policy: &[u8]| match keyword(policy).as_str() {
            "ADHOC" | "ADHOC_BF" => Some(true),
            "BATCHES" => Some(false),
            _ => None,
        };
        loop {
            match () {
                () if args.take("YIELD_SCORE_AS") => self.alias = Some(args.value("YIELD_SCORE_AS")?),
                () if args.take("POLICY") => self.compares_all = args.parsed("POLICY", compares_all)?,
                () if args.take("BATCH_SIZE") => _ = args.count("BATCH_SIZE")?,
                () => return Ok(()),
            }
        }
    }

    pub fn search(&self, shared: &Shared<'_>) -> Result<Search> {
        let filter = self.filter.unwrap_or(b"*");
        shared.check("FILTER", filter)?;
        QUERY_BYTES.check(self.vector.len())?;
        // The first byte of a vector may happen to be a `$`.
        let is_name = |name: &&[u8]| {
            shared.options.settings.parameters.contains_key(name)
                || self.vector.len() != self.space.blob_len()
        };
        let (parameter, mut options) = match self.vector.strip_prefix(b"$").filter(is_name) {
            Some(name) => (escape(name), Vec::new()),
            None => (VECTOR.into(), [b"PARAMS", &b"2"[..], VECTOR, self.vector].map(Vec::from).into()),
        };
        let field = escape(self.field);
        let query = match self.reach {
            Reach::Knn { k, ef } => {
                let ef = ef.map(|ef| format!(" EF_RUNTIME {ef}")).unwrap_or_default();
                let policy = if self.compares_all { " HYBRID_POLICY ADHOC_BF" } else { "" };
                let (knn, end) = (format!(")=>[KNN {k} @"), format!("{ef}{policy} AS {DISTANCE}]"));
                [b"(", filter, knn.as_bytes(), &field, b" $", &parameter, end.as_bytes()].concat()
            }
            Reach::Range { radius, epsilon } => {
                options.extend(words(&format!("SORTBY 1 @{DISTANCE}")));
                let epsilon = epsilon.map(|epsilon| format!("; $EPSILON: {epsilon}")).unwrap_or_default();
                let range = format!(":[VECTOR_RANGE {radius} $");
                let end = format!("]=>{{$YIELD_DISTANCE_AS: {DISTANCE}{epsilon}}}");
                [b"(", filter, b") @", &field, range.as_bytes(), &parameter, end.as_bytes()].concat()
            }
        };
        shared.search(query, options)
    }
}
