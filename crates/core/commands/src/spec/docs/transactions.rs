//! Descriptions of the transaction commands. See `docs.rs`.

use super::*;

pub(super) const DOCS: &[Doc] = &[
    doc("discard", "2.0.0", "O(N), N: the commands", "Forgets the commands since MULTI."),
    doc("exec", "1.2.0", "Depends on the commands.", "Runs the commands since MULTI in one go."),
    doc("multi", "1.2.0", "O(1)", "Begins a transaction."),
    doc("unwatch", "2.2.0", "O(1)", "Forgets the watched keys."),
    doc(
        "watch",
        "2.2.0",
        "O(1) for every key.",
        "Lets EXEC do nothing if one of these keys changes before it.",
    )
    .args(&[key("key", 0).multiple()]),
];
