//! Descriptions of the scripting commands. See `docs.rs`.

use super::*;

/// The arguments of a command that runs a script, after its first.
const CALL: [Argument; 3] =
    [integer("numkeys"), key("key", 0).optional().multiple(), string("arg").optional().multiple()];
const BY_TEXT: &[Argument] = &[string("script"), CALL[0], CALL[1], CALL[2]];
const BY_SHA: &[Argument] = &[string("sha1"), CALL[0], CALL[1], CALL[2]];
const BY_NAME: &[Argument] = &[string("function"), CALL[0], CALL[1], CALL[2]];
const DEPENDS: &str = "Depends on the script.";

pub(super) const DOCS: &[Doc] = &[
    doc("eval", "2.6.0", DEPENDS, "Runs a script.").args(BY_TEXT),
    doc("eval_ro", "7.0.0", DEPENDS, "Runs a script that only reads.").args(BY_TEXT),
    doc("evalsha", "2.6.0", DEPENDS, "Runs a script that the server knows.").args(BY_SHA),
    doc("evalsha_ro", "7.0.0", DEPENDS, "Runs a script that the server knows and that only reads.")
        .args(BY_SHA),
    doc("fcall", "7.0.0", "Depends on the function.", "Calls a function.").args(BY_NAME),
    doc("fcall_ro", "7.0.0", "Depends on the function.", "Calls a function that only reads.").args(BY_NAME),
    doc("function", "7.0.0", "Depends on the subcommand.", "Manages libraries of functions."),
    doc("function|delete", "7.0.0", "O(1)", "Removes a library.").args(&[string("library-name")]),
    doc("function|dump", "7.0.0", "O(N), N: the functions", "Answers all libraries as a payload."),
    doc("function|flush", "7.0.0", "O(N), N: the functions", "Removes all libraries of functions.")
        .args(&[one_of("flush-type", &[token("async", "ASYNC"), token("sync", "SYNC")]).optional()]),
    doc("function|help", "7.0.0", "O(1)", "Lists the subcommands."),
    doc("function|kill", "7.0.0", "O(1)", "Ends the function that runs."),
    doc("function|list", "7.0.0", "O(N), N: the functions", "Lists the libraries.").args(&[
        string("library-name-pattern").token("LIBRARYNAME").optional(),
        token("withcode", "WITHCODE").optional(),
    ]),
    doc("function|load", "7.0.0", "O(1), without the compilation", "Adds a library.")
        .args(&[token("replace", "REPLACE").optional(), string("function-code")]),
    doc("function|restore", "7.0.0", "O(N), N: the functions", "Takes the libraries of a payload.").args(&[
        string("serialized-value"),
        one_of("policy", &[token("flush", "FLUSH"), token("append", "APPEND"), token("replace", "REPLACE")])
            .optional(),
    ]),
    doc("function|stats", "7.0.0", "O(1)", "Tells which function runs, and how many there are."),
    doc("script", "2.6.0", "Depends on the subcommand.", "Manages the cache of scripts."),
    doc("script|debug", "3.2.0", "O(1)", "Chooses how scripts are debugged.").args(&[
        one_of("mode", &[token("yes", "YES"), token("sync", "SYNC"), token("no", "NO")]),
        string("engine").since("9.1.0").optional(),
    ]),
    doc("script|exists", "2.6.0", "O(N), N: the scripts named", "Tells which scripts the server knows.")
        .args(&[string("sha1").multiple()]),
    doc("script|flush", "2.6.0", "O(N), N: the scripts", "Empties the cache of scripts.").args(&[one_of(
        "flush-type",
        &[token("async", "ASYNC"), token("sync", "SYNC")],
    )
    .since("6.2.0")
    .optional()]),
    doc("script|help", "5.0.0", "O(1)", "Lists the subcommands."),
    doc("script|kill", "2.6.0", "O(1)", "Ends the script that runs."),
    doc("script|load", "2.6.0", "O(N), N: the bytes of the script", "Keeps a script without running it.")
        .args(&[string("script")]),
    doc("script|show", "8.0.0", "O(1)", "Answers the text of a script.").args(&[string("sha1")]),
];
