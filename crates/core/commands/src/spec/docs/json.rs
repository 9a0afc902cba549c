//! Descriptions of the commands on JSON documents. See `docs.rs`. The versions are those of Redis's module.

use super::*;

const ONE: &str = "O(1) for a path of names and indexes, else O(N), N: the values that the path visits";
const WITH_VALUES: &str = "O(M+N), M: the size of the new values, N: the values that the path visits";
const WITH_REPLY: &str = "O(M+N), M: the size of the reply, N: the values that the path visits";
const WITH_REMOVED: &str = "O(M+N), M: the size of what is removed, N: the values that the path visits";

const KEY: Argument = key("key", 0);
const PATH: Argument = string("path");
const VALUE: Argument = string("value");
const AT_PATH: &[Argument] = &[KEY, PATH.optional()];
const WITH_NUMBER: &[Argument] = &[KEY, PATH, double("value")];

pub(super) const DOCS: &[Doc] = &[
    doc("json.arrappend", "1.0.0", WITH_VALUES, "Adds values to the end of the arrays at a path.").args(&[
        KEY,
        PATH,
        VALUE.multiple(),
    ]),
    doc(
        "json.arrindex",
        "1.0.0",
        "O(N), N: the size of the arrays",
        "Finds the first place of a value in the arrays at a path.",
    )
    .args(&[
        KEY,
        PATH,
        VALUE,
        block("range", &[integer("start"), integer("stop").optional()]).optional(),
    ]),
    doc("json.arrinsert", "1.0.0", WITH_VALUES, "Inserts values before an index of the arrays at a path.")
        .args(&[KEY, PATH, integer("index"), VALUE.multiple()]),
    doc("json.arrlen", "1.0.0", ONE, "Returns the lengths of the arrays at a path.").args(AT_PATH),
    doc("json.arrpop", "1.0.0", WITH_REMOVED, "Removes and returns one element of each array at a path.")
        .args(&[KEY, block("path", &[PATH, integer("index").optional()]).optional()]),
    doc("json.arrtrim", "1.0.0", WITH_REMOVED, "Keeps only a range of the arrays at a path.").args(&[
        KEY,
        PATH,
        integer("start"),
        integer("stop"),
    ]),
    doc(
        "json.clear",
        "2.0.0",
        WITH_REMOVED,
        "Empties the arrays and objects at a path, and sets numbers to 0.",
    )
    .args(AT_PATH),
    doc(
        "json.debug",
        "1.0.0",
        "Depends on the subcommand",
        "Holds the commands that show how documents are stored.",
    ),
    doc(
        "json.debug|depth",
        "1.0.0",
        "O(N), N: the values of the document",
        "Returns how deep the values of a document are nested.",
    )
    .args(AT_PATH.split_at(1).0),
    doc(
        "json.debug|fields",
        "1.0.0",
        "O(N), N: the values within the matches",
        "Counts the values within those at a path.",
    )
    .args(AT_PATH),
    doc("json.debug|help", "1.0.0", "O(1)", "Describes the subcommands."),
    doc("json.debug|memory", "1.0.0", ONE, "Returns the bytes that the values at a path take.").args(AT_PATH),
    doc("json.del", "1.0.0", WITH_REMOVED, "Removes the values at a path.").args(AT_PATH),
    doc("json.forget", "1.0.0", WITH_REMOVED, "Removes the values at a path, as JSON.DEL does.")
        .args(AT_PATH),
    doc("json.get", "1.0.0", WITH_REPLY, "Returns the values at some paths as JSON text.").args(&[
        KEY,
        string("indent").token("INDENT").optional(),
        string("newline").token("NEWLINE").optional(),
        string("space").token("SPACE").optional(),
        PATH.multiple().optional(),
    ]),
    doc("json.merge", "2.6.0", WITH_VALUES, "Applies a merge patch to the values at a path.")
        .args(&[KEY, PATH, VALUE]),
    doc("json.mget", "1.0.0", WITH_REPLY, "Returns the values at one path of several documents.")
        .args(&[KEY.multiple(), PATH]),
    doc("json.mset", "2.6.0", WITH_VALUES, "Sets values in several documents, all or none.").args(&[block(
        "triplet",
        &[KEY, PATH, VALUE],
    )
    .multiple()]),
    doc("json.numincrby", "1.0.0", ONE, "Adds a number to the numbers at a path.").args(WITH_NUMBER),
    doc("json.nummultby", "1.0.0", ONE, "Multiplies the numbers at a path by a number.").args(WITH_NUMBER),
    doc("json.numpowby", "1.0.0", ONE, "Raises the numbers at a path to a power.").args(WITH_NUMBER),
    doc("json.objkeys", "1.0.0", WITH_REPLY, "Returns the names in the objects at a path.").args(AT_PATH),
    doc("json.objlen", "1.0.0", ONE, "Returns how many members the objects at a path have.").args(AT_PATH),
    doc("json.resp", "1.0.0", WITH_REPLY, "Returns the values at a path in the types of the protocol.")
        .args(AT_PATH),
    doc("json.set", "1.0.0", WITH_VALUES, "Sets the values at a path, or makes a document.").args(&[
        KEY,
        PATH,
        VALUE,
        one_of("condition", &[token("nx", "NX"), token("xx", "XX")]).optional(),
        one_of(
            "float-type",
            &[token("fp16", "FP16"), token("bf16", "BF16"), token("fp32", "FP32"), token("fp64", "FP64")],
        )
        .token("FPHA")
        .optional(),
    ]),
    doc("json.strappend", "1.0.0", WITH_VALUES, "Appends a string to the strings at a path.").args(&[
        KEY,
        PATH.optional(),
        VALUE,
    ]),
    doc("json.strlen", "1.0.0", ONE, "Returns the lengths of the strings at a path.").args(AT_PATH),
    doc("json.toggle", "2.0.0", ONE, "Negates the booleans at a path.").args(&[KEY, PATH]),
    doc("json.type", "1.0.0", ONE, "Returns the types of the values at a path.").args(AT_PATH),
];
