//! The commands of search. The manual has the options of definitions and queries.

use super::*;

const INDEX: Argument = string("index");
const OPTIONS: Argument = string("option").optional().multiple();
const SCHEMA: Argument = string("field").multiple();
const ALIAS: &[Argument] = &[string("alias"), INDEX];
const QUERY: &[Argument] = &[INDEX, string("query"), OPTIONS];
const CURSOR: Argument = integer("cursor-id");
const BY_MATCHES: &str = "O(N) for N documents that may match.";

pub(super) const DOCS: &[Doc] = &[
    doc("ft._list", "2.0.0", "O(N) for N indexes.", "Lists the indexes."),
    doc("ft._part", "2.0.0", BY_MATCHES, "Returns a node's part of a query to another node.")
        .args(&[OPTIONS]),
    doc("ft._purge", "2.0.0", "O(N) for N documents.", "Deletes a node's documents for another node.")
        .args(&[OPTIONS]),
    doc("ft.aggregate", "1.1.0", BY_MATCHES, "Groups, computes and sorts the documents that match a query.")
        .args(QUERY),
    doc("ft.aliasadd", "1.0.0", "O(1)", "Gives an index another name.").args(ALIAS),
    doc("ft.aliasdel", "1.0.0", "O(1)", "Removes an alias.").args(&[string("alias")]),
    doc("ft.aliaslist", "8.10.0", "O(N) for N aliases.", "Lists the aliases of an index.").args(&[INDEX]),
    doc("ft.aliasupdate", "1.0.0", "O(1)", "Lets an alias stand for this index.").args(ALIAS),
    doc("ft.alter", "1.0.0", "O(N) for N keys, in the background.", "Adds fields to an index.").args(&[
        INDEX,
        token("skipinitialscan", "SKIPINITIALSCAN").optional(),
        token("schema", "SCHEMA"),
        SCHEMA.token("ADD"),
    ]),
    doc(
        "ft.create",
        "1.0.0",
        "O(N) for N keys, in the background.",
        "Makes an index of hashes or JSON documents.",
    )
    .args(&[INDEX, OPTIONS, SCHEMA.token("SCHEMA")]),
    doc(
        "ft.cursor",
        "1.1.0",
        "Depends on the subcommand.",
        "Groups the commands on the cursors of FT.AGGREGATE.",
    ),
    doc("ft.cursor|del", "1.1.0", "O(1)", "Ends a cursor.").args(&[INDEX, CURSOR]),
    doc("ft.cursor|read", "1.1.0", "O(N) for N rows.", "Returns the next rows of a cursor.").args(&[
        INDEX,
        CURSOR,
        integer("count").token("COUNT").optional(),
    ]),
    doc(
        "ft.dropindex",
        "2.0.0",
        "O(1), or with DD O(N) for N documents.",
        "Removes an index, and with DD its keys.",
    )
    .args(&[INDEX, token("dd", "DD").optional()]),
    doc("ft.hybrid", "8.4.0", BY_MATCHES, "Fuses the results of a text search and a vector search.").args(&[
        INDEX,
        string("query").token("SEARCH"),
        string("search-option").optional().multiple(),
        string("field").token("VSIM"),
        string("vector"),
        OPTIONS,
    ]),
    doc("ft.info", "1.0.0", "O(1)", "Returns the definition of an index, and its figures.")
        .args(&[INDEX, OPTIONS]),
    doc("ft.search", "1.0.0", BY_MATCHES, "Returns the documents that match a query.").args(QUERY),
    doc("ft.syndump", "1.2.0", "O(N) for N terms.", "Returns each synonym of an index with its groups.")
        .args(&[INDEX]),
    doc(
        "ft.synupdate",
        "1.2.0",
        "O(log N) for each term, with N terms in the index.",
        "Adds terms to a group of synonyms.",
    )
    .args(&[
        INDEX,
        string("group"),
        token("skipinitialscan", "SKIPINITIALSCAN").optional(),
        string("term").multiple(),
    ]),
];
