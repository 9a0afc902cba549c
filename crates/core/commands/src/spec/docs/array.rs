//! Descriptions of the commands on arrays. See `docs.rs`.

use super::*;

const SINCE: &str = "8.8.0";
const KEY: Argument = key("key", 0);
const INDEX: Argument = integer("index");
const VALUE: Argument = string("value");
const START: Argument = integer("start");
const END: Argument = integer("end");
const LIMIT: Argument = integer("limit").token("LIMIT");
const ONE: &str = "O(log N), N: the elements";
const EACH: &str = "O(M log N), M: the arguments, N: the elements";
const IN_RANGE: &str = "O(M + log N), M: the elements in the range, N: all elements";

pub(super) const DOCS: &[Doc] = &[
    doc("arcount", SINCE, "O(1)", "Answers the number of elements of an array.").args(&[KEY]),
    doc("ardel", SINCE, EACH, "Removes the elements with these indexes.").args(&[KEY, INDEX.multiple()]),
    doc("ardelrange", SINCE, IN_RANGE, "Removes the elements in ranges of indexes.")
        .args(&[KEY, block("range", &[START, END]).multiple()]),
    doc("arget", SINCE, ONE, "Answers the element with an index.").args(&[KEY, INDEX]),
    doc(
        "argetrange",
        SINCE,
        "O(M + log N), M: the indexes, N: the elements",
        "Answers an element or a null for each index of a range.",
    )
    .args(&[KEY, START, END]),
    doc(
        "argrep",
        SINCE,
        "O(M P), M: the bytes in the range, P: the predicates",
        "Finds the elements in a range that match texts or patterns.",
    )
    .args(&[
        KEY,
        string("start"),
        string("end"),
        one_of(
            "predicate",
            &[
                block("exact", &[token("exact", "EXACT"), string("string")]),
                block("match", &[token("match", "MATCH"), string("string")]),
                block("glob", &[token("glob", "GLOB"), string("pattern")]),
                block("re", &[token("re", "RE"), string("pattern")]),
            ],
        )
        .multiple(),
        one_of(
            "options",
            &[
                token("and", "AND"),
                token("or", "OR"),
                LIMIT,
                token("withvalues", "WITHVALUES"),
                token("nocase", "NOCASE"),
            ],
        )
        .optional()
        .multiple(),
    ]),
    doc("arinfo", SINCE, "O(1), or O(N) with FULL, N: the elements", "Describes an array.")
        .args(&[KEY, token("full", "FULL").optional()]),
    doc("arinsert", SINCE, EACH, "Sets elements from the cursor on, and moves the cursor behind them.")
        .args(&[KEY, VALUE.multiple()]),
    doc(
        "arlastitems",
        SINCE,
        "O(M + log N), M: the count, N: the elements",
        "Answers the elements that were inserted last.",
    )
    .args(&[KEY, integer("count"), token("rev", "REV").optional()]),
    doc("arlen", SINCE, "O(1)", "Answers the highest index of an array plus one.").args(&[KEY]),
    doc("armget", SINCE, EACH, "Answers the elements with these indexes.").args(&[KEY, INDEX.multiple()]),
    doc("armset", SINCE, EACH, "Sets elements, each with its own index.")
        .args(&[KEY, block("data", &[INDEX, VALUE]).multiple()]),
    doc("arnext", SINCE, "O(1)", "Answers the index that the next ARINSERT uses.").args(&[KEY]),
    doc("arop", SINCE, IN_RANGE, "Counts or combines the elements in a range.").args(&[
        KEY,
        START,
        END,
        one_of(
            "operation",
            &[
                token("sum", "SUM"),
                token("min", "MIN"),
                token("max", "MAX"),
                token("and", "AND"),
                token("or", "OR"),
                token("xor", "XOR"),
                block("match", &[token("match", "MATCH"), VALUE]),
                token("used", "USED"),
            ],
        ),
    ]),
    doc(
        "arring",
        SINCE,
        "O(M log N), M: the values, N: the elements; O(N) if the size changes",
        "Inserts elements into a ring, where they replace the oldest ones.",
    )
    .args(&[KEY, integer("size"), VALUE.multiple()]),
    doc("arscan", SINCE, IN_RANGE, "Answers the elements in a range with their indexes.").args(&[
        KEY,
        START,
        END,
        LIMIT.optional(),
    ]),
    doc("arseek", SINCE, "O(1)", "Sets the cursor of ARINSERT and ARRING.").args(&[KEY, INDEX]),
    doc("arset", SINCE, EACH, "Sets elements from an index on.").args(&[KEY, INDEX, VALUE.multiple()]),
];
