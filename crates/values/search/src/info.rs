//! The reply of FT.INFO. redisvl makes a schema of it, and reads `index_definition` and `attributes` by position.
//!
//! node-redis 4 reads the first 25 pairs by position, in the order of RediSearch 2.4. So anything new belongs behind them.

use crate::Family;
use crate::answer::{begin_pairs, has_maps};
use crate::arguments::Arguments;
use crate::definition::{Definition, EF_RUNTIME, EPSILON, Field, Kind, MIN_STEM_SIZE};
use crate::error::{Error, Result};
use crate::text::{Language, Punctuation};
use crate::value::format_number;
use resp::Reply;

/// The figures of FT.INFO.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures {
    /// The number of documents.
    pub documents: u64,
    /// The bytes of memory.
    pub memory: u64,
    /// The part of these that keys and records take.
    pub table_memory: u64,
    /// The part of these that vectors take.
    pub vector_memory: u64,
    /// The different words. In a sum, a word counts once for each index that has it.
    pub terms: u64,
    /// The pairs of a word and a document.
    pub postings: u64,
    /// The words in all documents.
    pub words: u64,
    /// How often a document could not be indexed.
    pub failures: u64,
    /// The last such key, and the reason.
    pub last_failure: Option<(Vec<u8>, String)>,
}

impl Figures {
    /// Adds the figures of another index.
    pub fn add(&mut self, other: &Figures) {
        let mut other = other.clone();
        for (sum, more) in self.counts().into_iter().zip(other.counts()) {
            *sum = sum.saturating_add(*more);
        }
        self.last_failure = self.last_failure.take().or(other.last_failure);
    }

    pub(crate) fn counts(&mut self) -> [&mut u64; 8] {
        let Figures {
            documents, memory, table_memory, vector_memory, terms, postings, words, failures, ..
        } = self;
        [documents, memory, table_memory, vector_memory, terms, postings, words, failures]
    }
}

/// The options of FT.INFO, which are those of valkey-search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InfoOptions {
    /// PRIMARY or CLUSTER. The figures are those of all shards in any case.
    mode: Option<&'static str>,
}

impl InfoOptions {
    /// Parses the arguments behind the name of the index.
    pub fn parse<'a>(args: impl IntoIterator<Item = &'a [u8]>, is_cluster: bool) -> Result<InfoOptions> {
        let (mut args, mut mode) = (Arguments::new(args)?, None);
        loop {
            match ["PRIMARY", "CLUSTER"].into_iter().find(|mode| args.take(mode)) {
                Some(mode) if !is_cluster => {
                    return Err(Error::new(format_args!("{mode} option is not valid in this configuration")));
                }
                None if args.take("LOCAL") || args.take_shard_option() => {}
                None => return args.end().map(|()| InfoOptions { mode }),
                named => mode = named,
            }
        }
    }
}

/// The cursors of a node that wait for their next read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CursorCounts {
    /// The cursors of all indexes.
    pub all: u64,
    /// The cursors of this index.
    pub of_index: u64,
    /// How many the node keeps at most.
    pub most: u64,
}

/// What FT.INFO tells beside the definition.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The sum of all slices.
    pub figures: Figures,
    /// The part of a build that is done, or `None` after it.
    pub progress: Option<f64>,
    /// The cursors.
    pub cursors: CursorCounts,
}

/// An index has no garbage collector, so these are 0. Clients read them by position.
const GC_STATS: [&str; 7] = [
    "bytes_collected",
    "total_ms_run",
    "total_cycles",
    "average_cycle_time_ms",
    "last_run_time_ms",
    "gc_numeric_trees_missed",
    "gc_blocks_denied",
];

enum Info<'a> {
    Text(&'a [u8]),
    Owned(Vec<u8>),
    Integer(u64),
    Double(f64),
    List(Vec<Info<'a>>),
    Map(Vec<(&'static str, Info<'a>)>),
    Field(&'a Field),
}

fn name(text: &str) -> Info<'_> {
    Info::Text(text.as_bytes())
}

fn texts(texts: &[Vec<u8>]) -> Info<'_> {
    Info::List(texts.iter().map(|text| Info::Text(text)).collect())
}

/// Writes the reply of FT.INFO.
pub fn write_info(
    definition: &Definition,
    status: &Status,
    options: InfoOptions,
    family: Family,
    reply: &mut Reply,
) {
    let Status { figures, progress, cursors } = status;
    let cursors = [
        ("global_idle", cursors.all),
        ("global_total", cursors.all),
        ("index_capacity", cursors.most),
        ("index_total", cursors.of_index),
    ];
    let megabytes = |bytes: u64| Info::Double(bytes as f64 / f64::from(1 << 20));
    let ratio = |a: u64, b: u64| Info::Double(a as f64 / b.max(1) as f64);
    let inverted = figures.memory.saturating_sub(figures.table_memory).saturating_sub(figures.vector_memory);
    let (failed_key, failure) =
        figures.last_failure.as_ref().map_or((&b"N/A"[..], "N/A"), |(key, why)| (key, why));
    let errors = vec![
        ("indexing failures", Info::Integer(figures.failures)),
        ("last indexing error", name(failure)),
        ("last indexing error key", Info::Text(failed_key)),
    ];
    let mut all = vec![
        ("index_name", Info::Text(definition.name())),
        ("index_options", Info::List(definition.flags.iter().map(|flag| name(flag)).collect())),
        ("index_definition", describe(definition)),
        ("attributes", Info::List(definition.fields.iter().map(Info::Field).collect())),
        ("num_docs", Info::Integer(figures.documents)),
        ("max_doc_id", Info::Integer(figures.documents)),
        ("num_terms", Info::Integer(figures.terms)),
        ("num_records", Info::Integer(figures.postings)),
        ("inverted_sz_mb", megabytes(inverted)),
        ("vector_index_sz_mb", megabytes(figures.vector_memory)),
        ("total_inverted_index_blocks", Info::Integer(figures.terms)),
        ("offset_vectors_sz_mb", megabytes(0)),
        ("doc_table_size_mb", megabytes(figures.table_memory)),
        ("sortable_values_size_mb", megabytes(0)),
        ("key_table_size_mb", megabytes(0)),
        ("records_per_doc_avg", ratio(figures.postings, figures.documents)),
        ("bytes_per_record_avg", ratio(inverted, figures.postings)),
        ("offsets_per_term_avg", ratio(figures.words, figures.postings)),
        ("offset_bits_per_record_avg", Info::Double(32.0)),
        ("hash_indexing_failures", Info::Integer(figures.failures)),
        ("indexing", Info::Integer(progress.is_some().into())),
        ("percent_indexed", Info::Double(progress.unwrap_or(1.0))),
        ("gc_stats", Info::Map(GC_STATS.map(|key| (key, Info::Double(0.0))).into())),
        ("cursor_stats", Info::Map(cursors.map(|(key, count)| (key, Info::Integer(count))).into())),
    ];
    all.extend(definition.stop_words.as_ref().map(|words| ("stopwords_list", texts(words))));
    all.push(("total_index_memory_sz_mb", megabytes(figures.memory)));
    all.push(("Index Errors", Info::Map(errors)));
    if family == Family::Valkey || definition.min_stem_size != MIN_STEM_SIZE {
        all.push(("min_stem_size", Info::Integer(definition.min_stem_size as u64)));
    }
    if family == Family::Valkey || definition.punctuation != Punctuation::default() {
        all.push(("punctuation", Info::Owned(definition.punctuation.signs())));
    }
    if family == Family::Valkey || options.mode.is_some() {
        all.extend(describe_for_valkey(figures, *progress, options));
    }
    Info::Map(all).write(family, reply);
}

/// Returns the figures by which programs for valkey-search wait for an index. No write waits in a queue here.
fn describe_for_valkey(
    figures: &Figures,
    progress: Option<f64>,
    options: InfoOptions,
) -> Vec<(&'static str, Info<'static>)> {
    let done = || Info::Owned(format!("{:.6}", progress.unwrap_or(1.0)).into());
    let mut all = vec![
        ("total_term_occurrences", Info::Integer(figures.words)),
        ("backfill_in_progress", name(if progress.is_some() { "1" } else { "0" })),
        ("backfill_complete_percent", done()),
        ("mutation_queue_size", name("0")),
        ("recent_mutations_queue_delay", name("0 sec")),
        ("state", name(if progress.is_some() { "backfill_in_progress" } else { "ready" })),
    ];
    if let Some(mode) = options.mode {
        all.extend([
            ("mode", name(mode)),
            ("backfill_complete_percent_max", done()),
            ("backfill_complete_percent_min", done()),
        ]);
    }
    all
}

fn describe(definition: &Definition) -> Info<'_> {
    let language = Some(definition.language).filter(|&language| language != Language::ENGLISH);
    let settings = [
        ("key_type", Some(name(definition.source().name()))),
        ("prefixes", Some(texts(definition.prefixes()))),
        ("filter", definition.filter.as_ref().map(|filter| Info::Text(&filter.text))),
        ("default_language", language.map(|language| name(language.name()))),
        ("language_field", definition.language_field.as_deref().map(Info::Text)),
        ("default_score", Some(Info::Double(definition.score))),
        ("score_field", definition.score_field.as_deref().map(Info::Text)),
        ("payload_field", definition.payload_field.as_deref().map(Info::Text)),
    ];
    Info::Map(settings.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
}

fn describe_field(field: &Field, family: Family, has_maps: bool) -> Info<'_> {
    let mut pairs = vec![
        ("identifier", Info::Text(&field.path)),
        ("attribute", Info::Text(&field.name)),
        ("type", name(field.kind.name())),
    ];
    match &field.kind {
        Kind::Text { weight, .. } => pairs.push(("WEIGHT", Info::Double(*weight))),
        Kind::Tag { separator, .. } => pairs.push(("SEPARATOR", Info::Text(separator.as_slice()))),
        Kind::Numeric | Kind::Geo => {}
        Kind::Vector { space, graph } if family == Family::Valkey => {
            let mut algorithm = vec![("name", name(if graph.is_some() { "HNSW" } else { "FLAT" }))];
            if let Some(graph) = graph {
                let settings = [
                    ("m", graph.m),
                    ("ef_construction", graph.ef_construction),
                    ("ef_runtime", graph.ef_runtime),
                ];
                algorithm.extend(settings.map(|(key, value)| (key, Info::Integer(value as u64))));
                algorithm
                    .extend((graph.epsilon != EPSILON).then_some(("epsilon", Info::Double(graph.epsilon))));
            }
            let index = vec![
                ("dimensions", Info::Integer(space.dimensions() as u64)),
                ("distance_metric", name(space.metric().name())),
                ("data_type", name(space.element().name())),
                ("algorithm", Info::Map(algorithm)),
            ];
            pairs.push(("index", Info::Map(index)));
        }
        Kind::Vector { space, graph } => {
            pairs.extend([
                ("algorithm", name(if graph.is_some() { "HNSW" } else { "FLAT" })),
                ("data_type", name(space.element().name())),
                ("dim", Info::Integer(space.dimensions() as u64)),
                ("distance_metric", name(space.metric().name())),
            ]);
            if let Some(graph) = graph {
                pairs.push(("M", Info::Integer(graph.m as u64)));
                pairs.push(("ef_construction", Info::Integer(graph.ef_construction as u64)));
                // Redis tells neither, but a copy of the index needs them.
                if graph.ef_runtime != EF_RUNTIME {
                    pairs.push(("ef_runtime", Info::Integer(graph.ef_runtime as u64)));
                }
                if graph.epsilon != EPSILON {
                    pairs.push(("epsilon", Info::Double(graph.epsilon)));
                }
            }
        }
    }
    if family == Family::Valkey {
        pairs.extend(flags_with_values(field));
        return Info::Map(pairs);
    }
    let flags = field.flags().into_iter().map(name);
    if has_maps {
        pairs.push(("flags", Info::List(flags.collect())));
        return Info::Map(pairs);
    }
    Info::List(pairs.into_iter().flat_map(|(key, value)| [name(key), value]).chain(flags).collect())
}

/// Returns the flags as valkey-search tells them: its own always, by its names, and each with 0 or 1.
fn flags_with_values(field: &Field) -> Vec<(&'static str, Info<'static>)> {
    let (mut flags, mut told) = (field.flags(), Vec::new());
    let own: &[_] = match field.kind {
        Kind::Text { .. } => &[("WITH_SUFFIX_TRIE", "WITHSUFFIXTRIE"), ("NO_STEM", "NOSTEM")],
        Kind::Tag { .. } => &[("CASESENSITIVE", "CASESENSITIVE")],
        _ => &[],
    };
    for (key, flag) in own {
        told.push((*key, name(if flags.contains(flag) { "1" } else { "0" })));
        flags.retain(|other| other != flag);
    }
    told.extend(flags.into_iter().map(|flag| (flag, name("1"))));
    told
}

impl Info<'_> {
    fn write(&self, family: Family, reply: &mut Reply) {
        match self {
            Info::Text(text) => reply.bulk(text),
            Info::Owned(text) => reply.bulk(text),
            Info::Integer(number) => reply.integer(*number as i64),
            Info::Double(number) if family == Family::Valkey => reply.bulk(format_number(*number).as_bytes()),
            Info::Double(number) => reply.double_text(format_number(*number).as_bytes()),
            Info::List(items) => {
                reply.array(items.len());
                items.iter().for_each(|item| item.write(family, reply));
            }
            Info::Map(pairs) => {
                begin_pairs(family, reply, pairs.len());
                for (key, value) in pairs {
                    reply.simple(key);
                    value.write(family, reply);
                }
            }
            Info::Field(field) => describe_field(field, family, has_maps(family, reply)).write(family, reply),
        }
    }
}
