//! The reply of FT.INFO. redisvl makes a schema of it, and reads `index_definition` and `attributes` by position.

use crate::definition::{Definition, Field, Kind, EF_RUNTIME, EPSILON};
use crate::text::Language;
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

enum Info<'a> {
    Text(&'a [u8]),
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

/// Writes the reply of FT.INFO. `progress` is the part of a build that is done, or `None` after it.
pub fn write_info(definition: &Definition, figures: &Figures, progress: Option<f64>, reply: &mut Reply) {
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
        ("offset_vectors_sz_mb", megabytes(0)),
        ("doc_table_size_mb", megabytes(figures.table_memory)),
        ("sortable_values_size_mb", megabytes(0)),
        ("key_table_size_mb", megabytes(0)),
        ("total_index_memory_sz_mb", megabytes(figures.memory)),
        ("records_per_doc_avg", ratio(figures.postings, figures.documents)),
        ("bytes_per_record_avg", ratio(inverted, figures.postings)),
        ("offsets_per_term_avg", ratio(figures.words, figures.postings)),
        ("offset_bits_per_record_avg", Info::Double(32.0)),
        ("hash_indexing_failures", Info::Integer(figures.failures)),
        ("indexing", Info::Integer(progress.is_some().into())),
        ("percent_indexed", Info::Double(progress.unwrap_or(1.0))),
        ("Index Errors", Info::Map(errors)),
    ];
    all.extend(definition.stop_words.as_ref().map(|words| ("stopwords_list", texts(words))));
    Info::Map(all).write(reply);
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

fn describe_field(field: &Field, is_resp3: bool) -> Info<'_> {
    let mut pairs = vec![
        ("identifier", Info::Text(&field.path)),
        ("attribute", Info::Text(&field.name)),
        ("type", name(field.kind.name())),
    ];
    match &field.kind {
        Kind::Text { weight, .. } => pairs.push(("WEIGHT", Info::Double(*weight))),
        Kind::Tag { separator, .. } => pairs.push(("SEPARATOR", Info::Text(separator.as_slice()))),
        Kind::Numeric | Kind::Geo => {}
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
    let flags = field.flags().into_iter().map(name);
    if is_resp3 {
        pairs.push(("flags", Info::List(flags.collect())));
        return Info::Map(pairs);
    }
    Info::List(pairs.into_iter().flat_map(|(key, value)| [name(key), value]).chain(flags).collect())
}

impl Info<'_> {
    fn write(&self, reply: &mut Reply) {
        match self {
            Info::Text(text) => reply.bulk(text),
            Info::Integer(number) => reply.integer(*number as i64),
            Info::Double(number) => reply.double_text(format_number(*number).as_bytes()),
            Info::List(items) => {
                reply.array(items.len());
                items.iter().for_each(|item| item.write(reply));
            }
            Info::Map(pairs) => {
                reply.map(pairs.len());
                for (key, value) in pairs {
                    reply.simple(key);
                    value.write(reply);
                }
            }
            Info::Field(field) => describe_field(field, reply.is_resp3()).write(reply),
        }
    }
}
