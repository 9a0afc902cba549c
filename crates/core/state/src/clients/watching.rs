//! The commands by which the console and `ringslot status` watch a node. The command logs leave them out.
//!
//! Any client can give itself the library's name of these tools. So only the listed commands are left out, which change no data, and only
//! while they are too short to be slow by their arguments.

use super::Session;
use resp::Args;

/// The name that Ringslot's tools give to CLIENT SETINFO LIB-NAME.
pub const LIBRARY: &str = "ringslot";

/// The commands that the admin port runs. None of them changes anything, or waits for a key.
pub const READS: &[&str] = &[
    "bigkeys|get",
    "browse|keys",
    "browse|value",
    "client|list",
    "cluster|info",
    "cluster|nodes",
    "cluster|shards",
    "cluster|slot-stats",
    "config|get",
    "hotkeys|get",
    "info",
    "latency|histogram",
    "slowlog|get",
    "statshistory",
];

/// The commands with which the console of another node prepares its connection.
const GREETINGS: &[&str] = &["auth", "reset", "client|setinfo"];

/// The most bytes of a command of the tools. The longest ones name a key, or all shared directives.
const LONGEST: usize = 16 << 10;

/// Returns whether the admin port of this node, or one of Ringslot's tools, sends this command to watch the node.
pub fn is_watching(session: &Session, args: Args<'_>) -> bool {
    let is_word = |(at, word): (usize, &str)| {
        args.try_get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
    };
    let is_listed = || READS.iter().chain(GREETINGS).any(|name| name.split('|').enumerate().all(is_word));
    let is_tool = session.lib_name.as_deref() == Some(LIBRARY.as_bytes());
    session.is_inquiry || is_tool && is_listed() && args.sent_len() <= LONGEST
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    #[test]
    fn the_name_of_the_library_hides_only_commands_that_watch() {
        let tool = Session { lib_name: Some(LIBRARY.as_bytes().into()), ..Session::nobody() };
        let watches = |session: &Session, words: &[&str]| is_watching(session, OwnedBatch::of(words).args(0));
        assert!(watches(&tool, &["Cluster", "NODES"]) && watches(&tool, &["INFO", "all"]));
        assert!(!watches(&Session::nobody(), &["INFO"]));
        assert!(!watches(&tool, &[&["CLIENT", "LIST", "ID"][..], &["1"; 3000]].concat()));
        assert!(!watches(&tool, &["AUTH", &"x".repeat(LONGEST)]));
        for other in [&["CLUSTER"][..], &["CLUSTER", "RESET"], &["CONFIG", "SET"], &["KEYS", "*"]] {
            assert!(!watches(&tool, other), "{other:?}");
        }
    }
}
