//! COMMANDLOG and SLOWLOG, which shows the first of its three logs. The logs themselves are in `state::statistics`.
//!
//! 1. An entry has six elements, unless WITHUSER asks for a seventh. go-redis loses its place in a reply that has more.
//! 2. The user stands in for a client's name, unless that user is `default`. A name that the client has set stays as it is.
//! 3. A user who may read no key gets no arguments, because these have values.

use crate::framework::Exec;
use crate::framework::table::{Command, Flags, Handler, Run};
use crate::spec::help;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::statistics::command_log::{Entry, LogKind};
use std::collections::VecDeque;

type Result<T = ()> = std::result::Result<T, CommandError>;

const GET: &[&str] = &["request_policy:all_nodes", "nondeterministic_output"];
const LEN: &[&str] = &["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"];
const RESET: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

const fn admin(name: &'static str, handler: Handler) -> Command {
    Command::running(name, Run::Here(handler)).flags(&[Flags::ADMIN, Flags::LOADING, Flags::STALE])
}

const fn helps(name: &'static str, handler: Handler) -> Command {
    Command::running(name, Run::Here(handler)).arity(2).flags(&[Flags::LOADING, Flags::STALE])
}

/// COMMANDLOG and SLOWLOG.
pub const TABLE: &[Command] = &[
    Command::container(
        "commandlog",
        &[
            admin("commandlog|get", get).arity(4).tips(GET),
            helps("commandlog|help", help),
            admin("commandlog|len", len).arity(3).tips(LEN),
            admin("commandlog|reset", reset).arity(3).tips(RESET),
        ],
    ),
    Command::container(
        "slowlog",
        &[
            admin("slowlog|get", get_slow).arity(-2).tips(GET),
            helps("slowlog|help", help_slow),
            admin("slowlog|len", len).arity(2).tips(LEN),
            admin("slowlog|reset", reset).arity(2).tips(RESET),
        ],
    ),
];

/// Entries that SLOWLOG GET shows without a count.
const SHOWN: usize = 10;

/// Returns the log that an argument names. SLOWLOG has no such argument.
fn kind(name: Option<&[u8]>) -> Result<LogKind> {
    match name {
        None => Ok(LogKind::Slow),
        Some(name) if name.eq_ignore_ascii_case(b"slow") => Ok(LogKind::Slow),
        Some(name) if name.eq_ignore_ascii_case(b"large-request") => Ok(LogKind::LargeRequest),
        Some(name) if name.eq_ignore_ascii_case(b"large-reply") => Ok(LogKind::LargeReply),
        Some(_) => Err(CommandError::unknown_command_log()),
    }
}

/// `SLOWLOG GET [count [WITHUSER]]`
fn get_slow(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let with_user = args.len() == 4 && args.get(3).eq_ignore_ascii_case(b"withuser");
    if args.len() > 3 && !with_user {
        return Err(CommandError::too_many_for_subcommand("SLOWLOG", args.get(1)));
    }
    write_entries(cx, count(args)?, LogKind::Slow, with_user, reply);
    Ok(())
}

/// COMMANDLOG GET count type
fn get(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    write_entries(cx, count(args)?, kind(args.try_get(3))?, false, reply);
    Ok(())
}

/// Returns how many entries a GET asks for. A count of -1 asks for all.
fn count(args: Args<'_>) -> Result<usize> {
    match args.try_get(2).map(parse_integer) {
        None => Ok(SHOWN),
        Some(Some(-1)) => Ok(usize::MAX),
        Some(count) => {
            count.and_then(|count| usize::try_from(count).ok()).ok_or_else(CommandError::bad_slow_log_count)
        }
    }
}

fn write_entries(cx: &Exec<'_>, count: usize, kind: LogKind, with_user: bool, reply: &mut Reply) {
    let hides_arguments = cx.config.users().get(cx.session.user).is_some_and(|user| user.reads_no_key());
    let log = cx.facts.node.command_logs.open(kind, cx.config);
    let shown: Vec<_> =
        log.entries.iter().filter(|entry| cx.session.asks_for_core(entry.core)).take(count).collect();
    reply.array(shown.len());
    for entry in shown {
        reply.array(6 + usize::from(with_user));
        reply.integer(entry.id);
        reply.integer(entry.ended_s as i64);
        reply.integer(entry.value as i64);
        let hidden = hides_arguments.then(|| entry.without_arguments());
        let arguments = hidden.as_ref().unwrap_or(&entry.arguments);
        reply.array(arguments.len());
        arguments.iter().for_each(|argument| reply.bulk(argument));
        reply.bulk(entry.client.as_bytes());
        if with_user {
            reply.bulk(entry.client_name.as_deref().unwrap_or_default());
            reply.bulk(entry.user.as_deref().unwrap_or_default());
        } else {
            reply.bulk(&name_or_user(entry));
        }
    }
}

/// Returns the sixth element of an entry (rule 2). The name of a client has no blank, so it cannot pass for a user.
fn name_or_user(entry: &Entry) -> Vec<u8> {
    match (entry.client_name.as_deref(), entry.user.as_deref()) {
        (Some(name), _) => name.to_vec(),
        (None, Some(user)) if user != acl::DEFAULT => [&b"(user "[..], user, b")"].concat(),
        (None, _) => Vec::new(),
    }
}

/// COMMANDLOG LEN type, and SLOWLOG LEN
fn len(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let log = cx.facts.node.command_logs.open(kind(args.try_get(2))?, cx.config);
    reply.integer(log.entries.iter().filter(|entry| cx.session.asks_for_core(entry.core)).count() as i64);
    Ok(())
}

/// COMMANDLOG RESET type, and SLOWLOG RESET. The ids of later entries go on where they were.
fn reset(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.facts.node.command_logs.open(kind(args.try_get(2))?, cx.config).entries = VecDeque::new();
    reply.ok();
    Ok(())
}

/// COMMANDLOG HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    help::write(reply, "COMMANDLOG", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "GET <count> (SLOW|LARGE-REQUEST|LARGE-REPLY)",
    "    The newest commands of a log: <count> of them, or all if it is -1.",
    "    Each has its id, when it ended, its microseconds or bytes, its",
    "    arguments, and the address and the name of the client.",
    "LEN (SLOW|LARGE-REQUEST|LARGE-REPLY)",
    "    The number of commands in a log.",
    "RESET (SLOW|LARGE-REQUEST|LARGE-REPLY)",
    "    Empties a log.",
];

/// SLOWLOG HELP
fn help_slow(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    help::write(reply, "SLOWLOG", HELP_SLOW);
    Ok(())
}

const HELP_SLOW: &[&str] = &[
    "GET [<count> [WITHUSER]]",
    "    The newest slow commands: 10 of them, or <count>, or all if it is -1.",
    "    Each has its id, when it ended, how many microseconds it took, its",
    "    arguments, and the address and the name of the client. WITHUSER",
    "    adds the client's user.",
    "LEN",
    "    The number of commands in the log.",
    "RESET",
    "    Empties the log.",
];

#[cfg(test)]
mod tests {
    use super::LogKind;
    use crate::scenario::MiniNode;
    use resp::OwnedBatch;
    use std::sync::Arc;

    fn note(node: &mut MiniNode, measure: (LogKind, u64), words: &[&str]) {
        let (session, config, now) = (node.session.clone(), Arc::clone(&node.config), node.now.unix_ms());
        node.facts(1).node.command_logs.note(measure, &session, OwnedBatch::of(words).args(0), &config, now);
    }

    #[test]
    fn each_log_has_its_own_threshold_length_and_ids() {
        let mut node = MiniNode::new(&[
            ("commandlog-request-larger-than", "100"),
            ("commandlog-reply-larger-than", "-1"),
        ]);
        node.run("CONFIG SET slowlog-entry-max-argc 3 slowlog-entry-max-string-len 4");
        note(&mut node, (LogKind::Slow, 10_000), &["keys", "*"]);
        note(&mut node, (LogKind::LargeReply, 1 << 40), &["get", "a"]);
        for bytes in [99, 100, 101] {
            note(&mut node, (LogKind::LargeRequest, bytes), &["mset", "longer", "1", "b", "2"]);
        }
        let lengths = |node: &mut MiniNode| {
            ["slow", "Large-Request", "large-reply"].map(|log| node.run(&format!("COMMANDLOG LEN {log}")))
        };
        assert_eq!(lengths(&mut node), [":1", ":2", ":0"]);
        assert_eq!(node.run("COMMANDLOG GET -1 slow"), node.run("SLOWLOG GET"));
        node.run("CONFIG SET commandlog-large-request-max-len 1");
        let words = r#"["mset" "long... (2 more bytes)" "... (3 more arguments)"]"#;
        let entry = format!(r#"[[:1 :1700000000 :101 {words} "127.0.0.1:40007" ""]]"#);
        assert_eq!(node.run("COMMANDLOG GET 5 large-request"), entry);
        assert_eq!(node.run("COMMANDLOG RESET large-request"), "+OK");
        assert_eq!(lengths(&mut node), [":1", ":0", ":0"]);
        assert!(node.run("COMMANDLOG LEN large").starts_with("-ERR type should be one of"));
    }

    #[test]
    fn the_newest_commands_come_first() {
        let mut node = MiniNode::new(&[("slowlog-log-slower-than", "12"), ("slowlog-max-len", "2")]);
        node.session.name = Some(Arc::from(&b"joe"[..]));
        ["a", "b", "c"].iter().for_each(|key| note(&mut node, (LogKind::Slow, 12), &["get", key]));
        let entry = |id: u8, key: &str| {
            format!("[:{id} :1700000000 :12 [\"get\" \"{key}\"] \"127.0.0.1:40007\" \"joe\"]")
        };
        assert_eq!(node.run("SLOWLOG GET"), format!("[{} {}]", entry(2, "c"), entry(1, "b")));
        assert_eq!(node.run("SLOWLOG GET 1"), format!("[{}]", entry(2, "c")));
        assert_eq!(node.run("SLOWLOG GET -1"), node.run("SLOWLOG GET"));
        assert_eq!(node.run("SLOWLOG GET 0"), "[]");
        assert_eq!(node.run("SLOWLOG LEN"), ":2");
        assert_eq!(node.run("SLOWLOG RESET"), "+OK");
        assert_eq!(node.run("SLOWLOG LEN"), ":0");
        note(&mut node, (LogKind::Slow, 12), &["get", "d"]);
        assert_eq!(node.run("SLOWLOG GET"), format!("[{}]", entry(3, "d")));
    }
}
