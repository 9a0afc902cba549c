//! Descriptions of the string commands. See `docs.rs`.

use super::*;

const EX: Argument = integer("seconds").token("EX");
const PX: Argument = integer("milliseconds").token("PX");
const EXAT: Argument = unix_time("unix-time-seconds").token("EXAT");
const PXAT: Argument = unix_time("unix-time-milliseconds").token("PXAT");
const EXPIRY_OR_PERSIST: Argument =
    one_of("expiration", &[EX, PX, EXAT, PXAT, token("persist", "PERSIST")]).optional();
const IFEQ: Argument = string("ifeq-value").token("IFEQ");
const IFNE: Argument = string("ifne-value").token("IFNE");
const IFDEQ: Argument = integer("ifdeq-digest").token("IFDEQ");
const IFDNE: Argument = integer("ifdne-digest").token("IFDNE");

pub(super) const DOCS: &[Doc] = &[
    doc("append", "2.0.0", "O(1) amortized", "Adds bytes to the end of a string, creating it if need be.")
        .args(&[key("key", 0), string("value")]),
    doc("decr", "1.0.0", "O(1)", "Lowers an integer by one; an absent key counts as zero.")
        .args(&[key("key", 0)]),
    doc("decrby", "1.0.0", "O(1)", "Lowers an integer by the given amount; an absent key counts as zero.")
        .args(&[key("key", 0), integer("decrement")]),
    doc(
        "delex",
        "8.4.0",
        "O(1); with a digest O(N), N: the length of the string",
        "Deletes a key; options compare its string or digest first.",
    )
    .args(&[key("key", 0), one_of("condition", &[IFEQ, IFNE, IFDEQ, IFDNE]).optional()]),
    doc("delifeq", "9.0.0", "O(1)", "Deletes a key if it holds the given string.")
        .args(&[key("key", 0), string("value")]),
    doc("digest", "8.4.0", "O(N), N: the length of the string", "Tells the XXH3 hash of a string.")
        .args(&[key("key", 0)]),
    doc("get", "1.0.0", "O(1)", "Reads a string.").args(&[key("key", 0)]),
    doc("getdel", "6.2.0", "O(1)", "Reads a string and deletes its key.").args(&[key("key", 0)]),
    doc("getex", "6.2.0", "O(1)", "Reads a string and sets or clears the expiry of its key.")
        .args(&[key("key", 0), EXPIRY_OR_PERSIST]),
    doc("getrange", "2.4.0", "O(N), N: the length of the part", "Reads a part of a string.").args(&[
        key("key", 0),
        integer("start"),
        integer("end"),
    ]),
    doc("getset", "1.0.0", "O(1)", "Stores a string and answers the one it replaced.")
        .deprecated("6.2.0", "`SET` with the `!GET` argument")
        .args(&[key("key", 0), string("value")]),
    doc("incr", "1.0.0", "O(1)", "Raises an integer by one; an absent key counts as zero.")
        .args(&[key("key", 0)]),
    doc("incrby", "1.0.0", "O(1)", "Raises an integer by the given amount; an absent key counts as zero.")
        .args(&[key("key", 0), integer("increment")]),
    doc(
        "incrbyfloat",
        "2.6.0",
        "O(1)",
        "Raises a floating point number by the given amount; an absent key counts as zero.",
    )
    .args(&[key("key", 0), double("increment")]),
    doc(
        "increx",
        "8.8.0",
        "O(1)",
        "Raises a number within bounds, and sets or clears the expiry of its key.",
    )
    .args(&[
        key("key", 0),
        one_of("increment", &[double("float").token("BYFLOAT"), integer("integer").token("BYINT")])
            .optional(),
        token("saturate", "SATURATE").optional(),
        string("lowerbound").token("LBOUND").optional(),
        string("upperbound").token("UBOUND").optional(),
        EXPIRY_OR_PERSIST,
        token("enx", "ENX").optional(),
    ]),
    doc(
        "lcs",
        "7.0.0",
        "O(N*M), N and M: the lengths of the two strings",
        "Finds the longest subsequence that two strings share.",
    )
    .args(&[
        key("key1", 0),
        key("key2", 0),
        token("len", "LEN").optional(),
        token("idx", "IDX").optional(),
        integer("min-match-len").token("MINMATCHLEN").optional(),
        token("withmatchlen", "WITHMATCHLEN").optional(),
    ]),
    doc("mget", "1.0.0", "O(N), N: the keys named", "Reads the strings of several keys at once.")
        .args(&[key("key", 0).multiple()]),
    doc("mset", "1.0.1", "O(N), N: the keys named", "Stores several strings at once.").args(&[block(
        "data",
        &[key("key", 0), string("value")],
    )
    .multiple()]),
    doc(
        "msetex",
        "8.4.0",
        "O(N), N: the keys named",
        "Stores several strings at once; options set a condition and an expiry.",
    )
    .args(&[
        integer("numkeys"),
        block("data", &[key("key", 0), string("value")]).multiple(),
        one_of("condition", &[token("nx", "NX"), token("xx", "XX")]).optional(),
        one_of("expiration", &[EX, PX, EXAT, PXAT, token("keepttl", "KEEPTTL")]).optional(),
    ]),
    doc(
        "msetnx",
        "1.0.1",
        "O(N), N: the keys named",
        "Stores several strings at once, but only if none of the keys exists.",
    )
    .args(&[block("data", &[key("key", 0), string("value")]).multiple()]),
    doc("psetex", "2.6.0", "O(1)", "Stores a string that expires after some milliseconds.")
        .deprecated("2.6.12", "`SET` with the `PX` argument")
        .args(&[key("key", 0), integer("milliseconds"), string("value")]),
    doc(
        "set",
        "1.0.0",
        "O(1)",
        "Stores a string, whatever the key held before; options set conditions and an expiry.",
    )
    .args(&[
        key("key", 0),
        string("value"),
        one_of(
            "condition",
            &[
                token("nx", "NX"),
                token("xx", "XX"),
                IFEQ.since("8.4.0"),
                IFNE.since("8.4.0"),
                IFDEQ.since("8.4.0"),
                IFDNE.since("8.4.0"),
            ],
        )
        .since("2.6.12")
        .optional(),
        token("get", "GET").since("6.2.0").optional(),
        one_of(
            "expiration",
            &[
                EX.since("2.6.12"),
                PX.since("2.6.12"),
                EXAT.since("6.2.0"),
                PXAT.since("6.2.0"),
                token("keepttl", "KEEPTTL").since("6.0.0"),
            ],
        )
        .optional(),
    ]),
    doc("setex", "2.0.0", "O(1)", "Stores a string that expires after some seconds.")
        .deprecated("2.6.12", "`SET` with the `EX` argument")
        .args(&[key("key", 0), integer("seconds"), string("value")]),
    doc("setnx", "1.0.0", "O(1)", "Stores a string if the key does not exist.")
        .deprecated("2.6.12", "`SET` with the `NX` argument")
        .args(&[key("key", 0), string("value")]),
    doc(
        "setrange",
        "2.2.0",
        "O(N), N: the bytes written and the gap before them",
        "Overwrites a part of a string, filling a gap with zero bytes.",
    )
    .args(&[key("key", 0), integer("offset"), string("value")]),
    doc("strlen", "2.2.0", "O(1)", "Tells the length of a string.").args(&[key("key", 0)]),
    doc("substr", "1.0.0", "O(N), N: the length of the part", "Reads a part of a string.")
        .deprecated("2.0.0", "`GETRANGE`")
        .args(&[key("key", 0), integer("start"), integer("end")]),
];
