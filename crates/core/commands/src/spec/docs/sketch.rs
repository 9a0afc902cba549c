//! The commands on sketches. Their versions are those of Redis's module. See `docs.rs`.

use super::*;

const KEY: Argument = key("key", 0);
const ITEM: &[Argument] = &[KEY, string("item")];
const ITEMS: &[Argument] = &[KEY, string("item").multiple()];
const INCREMENTS: &[Argument] = &[KEY, block("items", &[string("item"), integer("increment")]).multiple()];
const VALUES: &[Argument] = &[KEY, double("value").multiple()];
const ITERATOR: &[Argument] = &[KEY, integer("iterator")];
const CHUNK: &[Argument] = &[KEY, integer("iterator"), string("data")];
const CAPACITY: Argument = integer("capacity").token("CAPACITY").optional();
const EXPANSION: Argument = integer("expansion").token("EXPANSION").optional();
const COMPRESSION: Argument = integer("compression").token("COMPRESSION").optional();
const NOCREATE: Argument = token("nocreate", "NOCREATE").optional();
const NONSCALING: Argument = token("nonscaling", "NONSCALING").optional();
const INSERTED: Argument = string("item").token("ITEMS").multiple();

const HASHES: &str = "O(K) for each item, K: the hashes of all sub-filters";
const FILTERS: &str = "O(F) for each item, F: the sub-filters";
const MOVES: &str = "O(F + I) for each item, F: the sub-filters, I: the iterations";
const ROWS: &str = "O(D) for each item, D: the depth";
const ROWS_AND_LIST: &str = "O(D + K) for each item, D: the depth, K: the length of the list";
const CENTROIDS: &str = "O(C) for each argument, C: the compression";
const CHUNK_BYTES: &str = "O(N), N: the bytes of the chunk";

pub(super) const BLOOM: &[Doc] = &[
    doc("bf.add", "1.0.0", HASHES, "Adds an item to a Bloom filter, creating it if need be.").args(ITEM),
    doc("bf.card", "2.4.4", "O(1)", "Returns how many items were new to a Bloom filter.").args(&[KEY]),
    doc("bf.debug", "1.0.0", "O(F), F: the sub-filters", "Describes each sub-filter of a Bloom filter.")
        .system()
        .args(&[KEY]),
    doc("bf.exists", "1.0.0", HASHES, "Tells whether an item may be in a Bloom filter.").args(ITEM),
    doc("bf.info", "1.0.0", "O(1)", "Returns the capacity, size and other figures of a Bloom filter.").args(
        &[
            KEY,
            one_of(
                "single_value",
                &[
                    token("capacity", "CAPACITY"),
                    token("size", "SIZE"),
                    token("filters", "FILTERS"),
                    token("items", "ITEMS"),
                    token("expansion", "EXPANSION"),
                ],
            )
            .optional(),
        ],
    ),
    doc(
        "bf.insert",
        "1.0.0",
        HASHES,
        "Adds items to a Bloom filter, creating it with these options if need be.",
    )
    .args(&[
        KEY,
        CAPACITY,
        double("error").token("ERROR").optional(),
        EXPANSION,
        NOCREATE,
        NONSCALING,
        INSERTED,
    ]),
    doc("bf.loadchunk", "1.0.0", CHUNK_BYTES, "Loads a chunk that BF.SCANDUMP has returned.").args(CHUNK),
    doc("bf.madd", "1.0.0", HASHES, "Adds items to a Bloom filter, creating it if need be.").args(ITEMS),
    doc("bf.mexists", "1.0.0", HASHES, "Tells which items may be in a Bloom filter.").args(ITEMS),
    doc("bf.reserve", "1.0.0", "O(1)", "Creates a Bloom filter.").args(&[
        KEY,
        double("error_rate"),
        integer("capacity"),
        EXPANSION,
        NONSCALING,
    ]),
    doc("bf.scandump", "1.0.0", CHUNK_BYTES, "Returns the next chunk of a Bloom filter.").args(ITERATOR),
];

pub(super) const CUCKOO: &[Doc] = &[
    doc("cf.add", "1.0.0", MOVES, "Adds an item to a Cuckoo filter, creating it if need be.").args(ITEM),
    doc("cf.addnx", "1.0.0", MOVES, "Adds an item to a Cuckoo filter unless it may be there.").args(ITEM),
    doc(
        "cf.compact",
        "1.0.0",
        "O(N), N: the size of the newer sub-filters",
        "Frees the sub-filters whose items fit into older ones.",
    )
    .args(&[KEY]),
    doc("cf.count", "1.0.0", FILTERS, "Estimates how often an item is in a Cuckoo filter.").args(ITEM),
    doc("cf.del", "1.0.0", FILTERS, "Deletes an item from a Cuckoo filter once.").args(ITEM),
    doc("cf.exists", "1.0.0", FILTERS, "Tells whether an item may be in a Cuckoo filter.").args(ITEM),
    doc("cf.info", "1.0.0", "O(1)", "Returns the size, counts and parameters of a Cuckoo filter.")
        .args(&[KEY]),
    doc("cf.insert", "1.0.0", MOVES, "Adds items to a Cuckoo filter, creating it if need be.")
        .args(&[KEY, CAPACITY, NOCREATE, INSERTED]),
    doc("cf.insertnx", "1.0.0", MOVES, "Adds those items to a Cuckoo filter that are certainly new.")
        .args(&[KEY, CAPACITY, NOCREATE, INSERTED]),
    doc("cf.loadchunk", "1.0.0", CHUNK_BYTES, "Loads a chunk that CF.SCANDUMP has returned.").args(CHUNK),
    doc("cf.mexists", "1.0.0", FILTERS, "Tells which items may be in a Cuckoo filter.").args(ITEMS),
    doc("cf.reserve", "1.0.0", "O(1)", "Creates a Cuckoo filter.").args(&[
        KEY,
        integer("capacity"),
        integer("bucketsize").token("BUCKETSIZE").optional(),
        integer("maxiterations").token("MAXITERATIONS").optional(),
        EXPANSION,
    ]),
    doc("cf.scandump", "1.0.0", CHUNK_BYTES, "Returns the next chunk of a Cuckoo filter.").args(ITERATOR),
];

pub(super) const COUNT_MIN: &[Doc] = &[
    doc("cms.incrby", "2.0.0", ROWS, "Raises the counts of items in a Count-Min sketch.").args(INCREMENTS),
    doc("cms.info", "2.0.0", "O(1)", "Returns the width, depth and total count of a Count-Min sketch.")
        .args(&[KEY]),
    doc("cms.initbydim", "2.0.0", "O(1)", "Creates a Count-Min sketch of a width and a depth.").args(&[
        KEY,
        integer("width"),
        integer("depth"),
    ]),
    doc("cms.initbyprob", "2.0.0", "O(1)", "Creates a Count-Min sketch for an error and its probability.")
        .args(&[KEY, double("error"), double("probability")]),
    doc(
        "cms.merge",
        "2.0.0",
        "O(N), N: the counters of all sources",
        "Replaces a Count-Min sketch by the weighted sum of others.",
    )
    .args(&[
        key("destination", 0),
        integer("numkeys"),
        key("source", 1).multiple(),
        integer("weight").token("WEIGHTS").multiple().optional(),
    ]),
    doc("cms.query", "2.0.0", ROWS, "Estimates the counts of items in a Count-Min sketch.").args(ITEMS),
];

pub(super) const TOP_K: &[Doc] = &[
    doc(
        "topk.add",
        "2.0.0",
        ROWS_AND_LIST,
        "Counts items in a Top-K sketch, and returns those that leave its list.",
    )
    .args(ITEMS),
    doc("topk.count", "2.0.0", ROWS, "Estimates the counts of items in a Top-K sketch.").args(ITEMS),
    doc("topk.incrby", "2.0.0", ROWS_AND_LIST, "Counts items in a Top-K sketch several times each.")
        .args(INCREMENTS),
    doc("topk.info", "2.0.0", "O(1)", "Returns the parameters of a Top-K sketch.").args(&[KEY]),
    doc(
        "topk.list",
        "2.0.0",
        "O(K log K), K: the length of the list",
        "Returns the most frequent items of a Top-K sketch.",
    )
    .args(&[KEY, token("withcount", "WITHCOUNT").optional()]),
    doc(
        "topk.query",
        "2.0.0",
        "O(K) for each item, K: the length of the list",
        "Tells which items are in the list of a Top-K sketch.",
    )
    .args(ITEMS),
    doc("topk.reserve", "2.0.0", "O(K), K: the length of the list", "Creates a Top-K sketch.").args(&[
        KEY,
        integer("topk"),
        block("params", &[integer("width"), integer("depth"), double("decay")]).optional(),
    ]),
];

pub(super) const T_DIGEST: &[Doc] = &[
    doc("tdigest.add", "2.4.0", CENTROIDS, "Adds observations to a t-digest.").args(VALUES),
    doc("tdigest.byrank", "2.4.0", CENTROIDS, "Estimates the observations with these ranks.")
        .args(&[KEY, integer("rank").multiple()]),
    doc(
        "tdigest.byrevrank",
        "2.4.0",
        CENTROIDS,
        "Estimates the observations with these ranks, counted from the largest.",
    )
    .args(&[KEY, integer("reverse_rank").multiple()]),
    doc("tdigest.cdf", "2.4.0", CENTROIDS, "Estimates the shares of observations below these values.")
        .args(VALUES),
    doc("tdigest.create", "2.4.0", "O(1)", "Creates a t-digest.").args(&[KEY, COMPRESSION]),
    doc("tdigest.info", "2.4.0", "O(1)", "Returns the compression and the counts of a t-digest.")
        .args(&[KEY]),
    doc("tdigest.max", "2.4.0", "O(1)", "Returns the largest observation of a t-digest.").args(&[KEY]),
    doc("tdigest.merge", "2.4.0", CENTROIDS, "Adds the observations of some t-digests to another.").args(&[
        key("destination", 0),
        integer("numkeys"),
        key("source", 1).multiple(),
        COMPRESSION,
        token("override", "OVERRIDE").optional(),
    ]),
    doc("tdigest.min", "2.4.0", "O(1)", "Returns the smallest observation of a t-digest.").args(&[KEY]),
    doc("tdigest.quantile", "2.4.0", CENTROIDS, "Estimates the values at these quantiles.")
        .args(&[KEY, double("quantile").multiple()]),
    doc("tdigest.rank", "2.4.0", CENTROIDS, "Estimates how many observations are below these values.")
        .args(VALUES),
    doc("tdigest.reset", "2.4.0", "O(1)", "Empties a t-digest.").args(&[KEY]),
    doc("tdigest.revrank", "2.4.0", CENTROIDS, "Estimates how many observations are above these values.")
        .args(VALUES),
    doc(
        "tdigest.trimmed_mean",
        "2.4.0",
        "O(C), C: the compression",
        "Estimates the mean of the observations between two quantiles.",
    )
    .args(&[KEY, double("low_cut_quantile"), double("high_cut_quantile")]),
];
