//! Functions: FCALL, FUNCTION.
//!
//! The engine runs the code of libraries, and knows their functions (`engine/src/functions.rs`). The node keeps the code for
//! all cores and for replicas ([`state::scripting::functions::Functions`]).

use crate::application::scripting::{call, is_flush, kill_here, killed, read_only_call};
use crate::framework::Exec;
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run, ScriptCall, Trait};
use rdb::dump::{COMMON_VERSION, seal};
use rdb::file::write_function;
use resp::{Args, Reply};
use state::error::CommandError;
use state::scripting::functions::{Library, Named, Shared};

type Result = std::result::Result<(), CommandError>;

const HELP: &[Flags] = &[Flags::LOADING, Flags::STALE];
const ALL_SHARDS: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];

const fn sub(name: &'static str, run: Run, flags: &[Flags]) -> Command {
    Command::running(name, run).flags(flags).acl(Categories::SCRIPTING)
}

/// FCALL, FCALL_RO and FUNCTION.
pub const TABLE: &[Command] = &[
    call("fcall", ScriptCall::Function),
    read_only_call("fcall_ro", ScriptCall::Function),
    Command::container(
        "function",
        &[
            sub("function|delete", Run::Here(delete), &[Flags::NOSCRIPT, Flags::WRITE])
                .arity(3)
                .with_trait(Trait::DeletesLibrary)
                .tips(ALL_SHARDS),
            sub("function|dump", Run::Here(dump), &[Flags::NOSCRIPT])
                .arity(2)
                .with_trait(Trait::ShowsLibraries),
            sub("function|flush", Run::Here(flush), &[Flags::NOSCRIPT, Flags::WRITE])
                .arity(-2)
                .tips(ALL_SHARDS),
            sub("function|help", Run::Here(help), HELP).arity(2),
            sub("function|kill", Run::EveryCore(KILL), &[Flags::NOSCRIPT, Flags::ALLOW_BUSY])
                .arity(2)
                .tips(&["request_policy:all_shards", "response_policy:one_succeeded"]),
            sub("function|list", Run::Script(ScriptCall::ListLibraries), &[Flags::NOSCRIPT])
                .arity(-2)
                .tips(&["nondeterministic_output_order"]),
            sub(
                "function|load",
                Run::Script(ScriptCall::LoadLibrary),
                &[Flags::NOSCRIPT, Flags::WRITE, Flags::DENYOOM],
            )
            .arity(-3)
            .tips(ALL_SHARDS),
            sub(
                "function|restore",
                Run::Script(ScriptCall::RestoreLibraries),
                &[Flags::NOSCRIPT, Flags::WRITE, Flags::DENYOOM],
            )
            .arity(-3)
            .tips(ALL_SHARDS),
            sub("function|stats", Run::EveryCore(STATS), &[Flags::NOSCRIPT, Flags::ALLOW_BUSY])
                .arity(2)
                .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"]),
        ],
    ),
];

/// FUNCTION DELETE library-name
fn delete(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    check_gate(cx)?;
    let functions = &cx.facts.node.functions;
    let mut attempt = cx.facts.node.repeats.attempt(cx.session, args);
    let is_name =
        |name: &&str| name.len() <= 1024 && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    let name = std::str::from_utf8(args.get(2)).ok();
    let named = name.filter(|_| is_shared(cx)).map(|name| Named { flushes: false, names: vec![name.into()] });
    // A client may send this to all primaries, and the ledger may be quicker.
    let may_be_gone = named.is_some() && name.filter(is_name).is_some();
    loop {
        let (libraries, version) = functions.all();
        let others = libraries.iter().filter(|library| library.name.as_bytes() != args.get(2));
        let others: Vec<Library> = others.cloned().collect();
        if !may_be_gone && attempt.is_repeat(others.len() == libraries.len()) {
            reply.ok();
            return Ok(());
        }
        // The snapshot before a stream may lack the library already.
        if others.len() == libraries.len() && cx.session.stream.is_none() && !may_be_gone {
            return Err(CommandError::no_library());
        }
        if functions.replace(version, others, named.as_ref().and_then(|named| shared(cx, named)))? {
            break;
        }
    }
    note_change(cx);
    reply.ok();
    Ok(())
}

/// Returns whether the ledger of `config-cluster` gets the changes of this command.
fn is_shared(cx: &Exec<'_>) -> bool {
    cx.config.config_cluster() && cx.session.stream.is_none()
}

fn shared<'a>(cx: &'a Exec<'_>, named: &'a Named) -> Option<Shared<'a>> {
    is_shared(cx).then(|| Shared { named, user: cx.session.user, gate: &cx.facts.node.change_gate })
}

fn check_gate(cx: &Exec<'_>) -> Result {
    match is_shared(cx) {
        true => cx.facts.node.change_gate.check(cx.session.user),
        false => Ok(()),
    }
}

fn note_change(cx: &mut Exec<'_>) {
    cx.effects.dirty += 1;
    if is_shared(cx) {
        cx.facts.await_ledger(cx.session);
    }
}

/// FUNCTION DUMP
fn dump(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let mut payload = Vec::new();
    for library in cx.facts.node.functions.all().0.iter() {
        write_function(&library.code, &mut payload);
    }
    seal(COMMON_VERSION, 0, &mut payload);
    reply.bulk(&payload);
    Ok(())
}

/// FUNCTION FLUSH [ASYNC | SYNC]
fn flush(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if args.len() > 3 {
        return Err(CommandError::unknown_or_arity("FUNCTION", args.get(1)));
    }
    if !is_flush(args) {
        return Err(CommandError::function_flush_option());
    }
    let (functions, named) = (&cx.facts.node.functions, Named { flushes: true, names: Vec::new() });
    while !functions.replace(functions.version(), Vec::new(), shared(cx, &named))? {}
    cx.facts.node.scripts.leftovers.reset_json(true);
    // Redis counts FLUSH as a change even where there was no library.
    note_change(cx);
    reply.ok();
    Ok(())
}

/// FUNCTION KILL
const KILL: EveryCore = EveryCore {
    locked: false,
    check: |_, _| Ok(()),
    visit: |visit, _, gathered| kill_here(visit, gathered, true),
    finish: killed,
};

/// FUNCTION STATS. The rows are the function that runs: its name, the milliseconds, and its command.
const STATS: EveryCore = EveryCore {
    locked: false,
    check: |_, _| Ok(()),
    visit: |visit, _, gathered| {
        if let Some(script) = visit.facts.slow_script.as_ref().filter(|_| gathered.rows.is_empty()) {
            gathered.count = u64::from(!script.is_function);
            let ms = visit.now.unix_ms().saturating_sub(script.since_ms);
            gathered.rows.extend([script.name.clone(), ms.to_string().into_bytes()]);
            gathered.rows.extend(script.command.iter().cloned());
        }
    },
    finish: |cx, _, gathered, reply| {
        if gathered.count > 0 {
            return Err(CommandError::busy_script(false));
        }
        reply.map(2);
        reply.bulk(b"running_script");
        match &gathered.rows[..] {
            [name, ms, command @ ..] => {
                reply.map(3);
                reply.bulk(b"name");
                reply.bulk(name);
                reply.bulk(b"command");
                reply.array(command.len());
                command.iter().for_each(|word| reply.bulk(word));
                reply.bulk(b"duration_ms");
                reply.integer(resp::parse_integer(ms).unwrap_or_default());
            }
            _ => reply.null(),
        }
        let libraries = cx.facts.node.functions.all().0;
        reply.bulk(b"engines");
        reply.map(1);
        reply.bulk(b"LUA");
        reply.map(2);
        reply.bulk(b"libraries_count");
        reply.integer(libraries.len() as i64);
        reply.bulk(b"functions_count");
        reply.integer(libraries.iter().map(|library| library.functions as i64).sum());
        Ok(())
    },
};

/// FUNCTION HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    crate::spec::help::write(
        reply,
        "FUNCTION",
        &[
            "DELETE <library-name>",
            "    Remove a library.",
            "DUMP",
            "    All libraries as a payload, for FUNCTION RESTORE.",
            "FLUSH [ASYNC|SYNC]",
            "    Remove all libraries.",
            "KILL",
            "    End the function that runs, if it has changed nothing.",
            "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
            "    The libraries and their functions.",
            "LOAD [REPLACE] <code>",
            "    Add a library.",
            "RESTORE <payload> [FLUSH|APPEND|REPLACE]",
            "    Take the libraries of a payload. With APPEND, none may be there already.",
            "STATS",
            "    The function that runs, and how many there are.",
        ],
    );
    Ok(())
}
