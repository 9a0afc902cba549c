//! The commands on time series. Their versions are those of Redis's module. See `docs.rs`.

use super::*;

const KEY: Argument = key("key", 0);
const RETENTION: Argument = integer("milliseconds").token("RETENTION").optional();
const ENCODING: Argument =
    one_of("encoding", &[token("compressed", "COMPRESSED"), token("uncompressed", "UNCOMPRESSED")])
        .token("ENCODING")
        .optional();
const CHUNK_SIZE: Argument = integer("bytes").token("CHUNK_SIZE").optional();
const POLICY: Argument = string("policy").token("DUPLICATE_POLICY").optional();
const IGNORE: Argument =
    block("ignore", &[integer("milliseconds"), double("difference")]).token("IGNORE").optional();
const LABELS: Argument =
    block("labels", &[string("label"), string("value")]).token("LABELS").multiple().optional();
const INCREMENT: &[Argument] = &[
    KEY,
    double("value"),
    string("timestamp").token("TIMESTAMP").optional(),
    RETENTION,
    ENCODING,
    CHUNK_SIZE,
    POLICY,
    IGNORE,
    LABELS,
];

const FROM: Argument = string("from");
const TO: Argument = string("to");
const LATEST: Argument = token("latest", "LATEST").optional();
const BY_TIME: Argument = integer("timestamp").token("FILTER_BY_TS").multiple().optional();
const BY_VALUE: Argument =
    block("values", &[double("min"), double("max")]).token("FILTER_BY_VALUE").optional();
const COUNT: Argument = integer("count").token("COUNT").optional();
const ALIGN: Argument = string("align").token("ALIGN").optional();
const STAMP: Argument = string("which").token("BUCKETTIMESTAMP").optional();
const EMPTY: Argument = token("empty", "EMPTY").optional();
const AGGREGATORS: Argument = string("aggregators").token("AGGREGATION");
const AGGREGATION: Argument =
    block("aggregation", &[ALIGN, AGGREGATORS, integer("duration"), STAMP, EMPTY]).optional();
const SHOWN: Argument = one_of(
    "labels",
    &[token("withlabels", "WITHLABELS"), string("label").token("SELECTED_LABELS").multiple()],
)
.optional();
const FILTER: Argument = string("filter").token("FILTER").multiple();
const RANGE: &[Argument] = &[KEY, FROM, TO, LATEST, BY_TIME, BY_VALUE, COUNT, AGGREGATION];
const NRANGE: &[Argument] = &[
    integer("numkeys"),
    KEY.multiple(),
    FROM,
    TO,
    LATEST,
    BY_TIME,
    BY_VALUE,
    COUNT,
    block("aggregation", &[ALIGN, AGGREGATORS.multiple(), integer("duration"), STAMP, EMPTY]).optional(),
];
const MRANGE: &[Argument] = &[
    FROM,
    TO,
    LATEST,
    BY_TIME,
    BY_VALUE,
    SHOWN,
    COUNT,
    AGGREGATION,
    token("excludeempty", "EXCLUDEEMPTY").optional(),
    FILTER,
    block("group", &[string("label").token("GROUPBY"), string("reducer").token("REDUCE")]).optional(),
];

const RULES: &str = "O(R), R: the rules of the series";
const SAMPLES: &str = "O(N), N: the samples in the range";
const MATCHES: &str = "O(N), N: the series that may match";

pub(super) const DOCS: &[Doc] = &[
    doc("ts._part", "8.8.0", MATCHES, "Returns a node's part of a query by labels to another node.")
        .system()
        .args(&[string("option").multiple().optional()]),
    doc("ts.add", "1.0.0", RULES, "Adds a sample to a time series, creating it if need be.").args(&[
        KEY,
        string("timestamp"),
        double("value"),
        RETENTION,
        ENCODING,
        CHUNK_SIZE,
        POLICY,
        string("policy").token("ON_DUPLICATE").optional(),
        IGNORE,
        LABELS,
    ]),
    doc("ts.alter", "1.0.0", "O(L), L: the labels", "Changes the options or the labels of a time series.")
        .args(&[KEY, RETENTION, CHUNK_SIZE, POLICY, IGNORE, LABELS]),
    doc("ts.create", "1.0.0", "O(L), L: the labels", "Creates a time series.")
        .args(&[KEY, RETENTION, ENCODING, CHUNK_SIZE, POLICY, IGNORE, LABELS]),
    doc("ts.createrule", "1.0.0", RULES, "Makes one time series a compaction of another.").args(&[
        key("source", 0),
        key("destination", 1),
        string("aggregator").token("AGGREGATION"),
        integer("duration"),
        integer("align").optional(),
    ]),
    doc("ts.decrby", "1.0.0", RULES, "Adds a sample that is lower than the last one by a number.")
        .args(INCREMENT),
    doc("ts.del", "1.6.0", SAMPLES, "Deletes the samples in a range of time.").args(&[KEY, FROM, TO]),
    doc("ts.deleterule", "1.0.0", RULES, "Deletes a compaction rule.")
        .args(&[key("source", 0), key("destination", 1)]),
    doc("ts.get", "1.0.0", "O(1)", "Returns the last sample of a time series.").args(&[KEY, LATEST]),
    doc("ts.incrby", "1.0.0", RULES, "Adds a sample that is higher than the last one by a number.")
        .args(INCREMENT),
    doc("ts.info", "1.0.0", RULES, "Returns the options, labels, rules and size of a time series.")
        .args(&[KEY, token("debug", "DEBUG").optional()]),
    doc(
        "ts.madd",
        "1.0.0",
        "O(R) for each sample, R: the rules of its series",
        "Adds samples to time series that exist.",
    )
    .args(&[block("samples", &[KEY, string("timestamp"), double("value")]).multiple()]),
    doc("ts.mget", "1.0.0", MATCHES, "Returns the last sample of each time series that matches a filter.")
        .args(&[LATEST, SHOWN, FILTER]),
    doc("ts.mrange", "1.0.0", SAMPLES, "Returns a range of each time series that matches a filter.")
        .args(MRANGE),
    doc(
        "ts.mrevrange",
        "1.4.0",
        SAMPLES,
        "Returns a range of each time series that matches a filter, latest first.",
    )
    .args(MRANGE),
    doc("ts.nrange", "8.10.0", SAMPLES, "Returns a range of several time series, joined by their times.")
        .args(NRANGE),
    doc(
        "ts.nrevrange",
        "8.10.0",
        SAMPLES,
        "Returns a range of several time series, joined by their times, latest first.",
    )
    .args(NRANGE),
    doc("ts.queryindex", "1.0.0", MATCHES, "Returns the keys of the time series that match a filter.")
        .args(&[string("filter").multiple()]),
    doc("ts.querylabels", "8.10.0", MATCHES, "Returns the names of labels, or the values of one.").args(&[
        one_of("what", &[token("labels", "LABELS"), string("label").token("VALUES")]),
        FILTER.optional(),
    ]),
    doc("ts.range", "1.0.0", SAMPLES, "Returns the samples in a range of time, or their aggregates.")
        .args(RANGE),
    doc("ts.read", "8.10.0", SAMPLES, "Returns the samples from a time on, and can wait for them.").args(&[
        KEY,
        string("timestamp"),
        block("block", &[integer("milliseconds"), integer("min-count")]).token("BLOCK").optional(),
        integer("max-count").token("MAX_COUNT").optional(),
    ]),
    doc(
        "ts.revrange",
        "1.4.0",
        SAMPLES,
        "Returns the samples in a range of time, or their aggregates, latest first.",
    )
    .args(RANGE),
];
