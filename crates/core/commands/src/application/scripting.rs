//! Scripts: EVAL, EVALSHA, SCRIPT.
//!
//! The engine runs scripts, and calls back for each command in them (`engine/src/script.rs`). The node keeps the texts for
//! all cores ([`Scripts`](state::scripting::Scripts)).

use crate::framework::table::{
    Begin, Categories, Command, EveryCore, Find, Flags, KeyFlags, KeySpec, Run, ScriptCall,
};
use crate::framework::{Exec, Gathered, Visit};
use resp::{Args, Reply};
use state::error::CommandError;
use state::facts::SlowScript;
use state::flags::key_flags::{ACCESS, RO, RW, UPDATE};
use state::scripting::script_name;

type Result = std::result::Result<(), CommandError>;

const HELP: &[Flags] = &[Flags::LOADING, Flags::STALE];

const fn keys(flags: &[KeyFlags], notes: Option<&'static str>) -> KeySpec {
    KeySpec {
        flags: KeyFlags::of(flags),
        begin: Begin::Index(2),
        find: Find::KeyNum { at: 0, first: 1, step: 1 },
        notes,
    }
}

const MAY_WRITE: &[Flags] =
    &[Flags::NOSCRIPT, Flags::SKIP_MONITOR, Flags::MAY_REPLICATE, Flags::NO_MANDATORY_KEYS, Flags::STALE];
const ONLY_READS: &[Flags] =
    &[Flags::NOSCRIPT, Flags::SKIP_MONITOR, Flags::NO_MANDATORY_KEYS, Flags::STALE, Flags::READONLY];
const WORST: &str = "We cannot tell how the keys will be used so we assume the worst, RW and UPDATE";
const WORST_READ: &str = "We cannot tell how the keys will be used so we assume the worst, RO and ACCESS";

/// A command that runs a script or function, which may write.
pub(crate) const fn call(name: &'static str, call: ScriptCall) -> Command {
    const KEYS: &[KeySpec] = &[keys(&[RW, ACCESS, UPDATE], Some(WORST))];
    const KEYS_OF_SHA: &[KeySpec] = &[keys(&[RW, ACCESS, UPDATE], None)];
    let keys = if matches!(call, ScriptCall::Sha) { KEYS_OF_SHA } else { KEYS };
    Command::running(name, Run::Script(call)).arity(-3).acl(Categories::SCRIPTING).flags(MAY_WRITE).keys(keys)
}

/// A command that runs a script or function, which may only read.
pub(crate) const fn read_only_call(name: &'static str, call: ScriptCall) -> Command {
    const KEYS: &[KeySpec] = &[keys(&[RO, ACCESS], Some(WORST_READ))];
    const KEYS_OF_SHA: &[KeySpec] = &[keys(&[RO, ACCESS], None)];
    let keys = if matches!(call, ScriptCall::Sha) { KEYS_OF_SHA } else { KEYS };
    Command::running(name, Run::Script(call))
        .arity(-3)
        .acl(Categories::SCRIPTING)
        .flags(ONLY_READS)
        .keys(keys)
}

const fn sub(name: &'static str, run: Run, flags: &[Flags]) -> Command {
    Command::running(name, run).flags(flags).acl(Categories::SCRIPTING)
}

const ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

/// EVAL, EVALSHA and SCRIPT.
pub const TABLE: &[Command] = &[
    call("eval", ScriptCall::Text),
    read_only_call("eval_ro", ScriptCall::Text),
    call("evalsha", ScriptCall::Sha),
    read_only_call("evalsha_ro", ScriptCall::Sha),
    Command::container(
        "script",
        &[
            sub("script|debug", Run::Here(debug), &[Flags::NOSCRIPT]).arity(-3),
            sub("script|exists", Run::Here(exists), &[Flags::NOSCRIPT])
                .arity(-3)
                .tips(&["request_policy:all_shards", "response_policy:agg_logical_and"]),
            sub("script|flush", Run::Here(flush), &[Flags::NOSCRIPT]).arity(-2).tips(ALL_NODES),
            sub("script|help", Run::Here(help), HELP).arity(2),
            sub("script|kill", Run::EveryCore(KILL), &[Flags::NOSCRIPT, Flags::ALLOW_BUSY])
                .arity(2)
                .tips(&["request_policy:all_shards", "response_policy:one_succeeded"]),
            sub("script|load", Run::Script(ScriptCall::Load), &[Flags::NOSCRIPT, Flags::STALE])
                .arity(3)
                .tips(ALL_NODES),
            sub("script|show", Run::Here(show), &[Flags::NOSCRIPT, Flags::STALE]).arity(3),
        ],
    ),
];

/// Returns how many keys a call names. Fails if the number is none, or if there are fewer arguments.
pub fn count_keys(args: Args<'_>) -> std::result::Result<usize, CommandError> {
    let count = resp::parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    match usize::try_from(count) {
        Err(_) => Err(CommandError::negative_keys()),
        Ok(count) if count > args.len() - 3 => Err(CommandError::too_many_keys()),
        Ok(count) => Ok(count),
    }
}

/// Whether FLUSH has no option, or ASYNC or SYNC. Both do the same, as there is nothing to free.
pub(crate) fn is_flush(args: Args<'_>) -> bool {
    let is = |name: &[u8]| args.get(2).eq_ignore_ascii_case(name);
    args.len() == 2 || (args.len() == 3 && (is(b"async") || is(b"sync")))
}

/// SCRIPT FLUSH [ASYNC | SYNC]
fn flush(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if !is_flush(args) {
        return Err(CommandError::script_flush_option());
    }
    cx.facts.node.scripts.flush();
    reply.ok();
    Ok(())
}

/// SCRIPT EXISTS sha1 [sha1 ...]
fn exists(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let scripts = &cx.facts.node.scripts;
    reply.array(args.len() - 2);
    for name in args.from(2).iter() {
        let is_known = script_name(name).is_some_and(|name| scripts.get(&name).is_some());
        reply.integer(is_known.into());
    }
    Ok(())
}

/// SCRIPT SHOW sha1
fn show(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let body = script_name(args.get(2)).and_then(|name| cx.facts.node.scripts.get(&name));
    reply.bulk(&body.ok_or_else(CommandError::no_script)?);
    Ok(())
}

/// `SCRIPT DEBUG YES | SYNC | NO [engine]`. There is no debugger.
fn debug(_: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if args.len() > 4 {
        return Err(CommandError::unknown_or_arity("SCRIPT", args.get(1)));
    }
    if let Some(engine) = args.try_get(3).filter(|engine| !engine.eq_ignore_ascii_case(b"lua")) {
        return Err(CommandError::no_engine_to_debug(engine));
    }
    if !args.get(2).eq_ignore_ascii_case(b"no") {
        return Err(CommandError::no_script_debugger());
    }
    reply.ok();
    Ok(())
}

/// SCRIPT KILL
const KILL: EveryCore = EveryCore {
    locked: false,
    check: |_, _| Ok(()),
    visit: |visit, _, found| kill_here(visit, found, false),
    finish: killed,
};

/// Kills the script of this core, if there is one that may be killed. What is found on all cores is gathered as rows: an
/// error, or nothing.
pub(crate) fn kill_here(visit: &mut Visit<'_>, gathered: &mut Gathered, is_function: bool) {
    let Some(script) = &visit.facts.slow_script else { return };
    let refusal = why_not_killed(script, is_function);
    visit.facts.kills_script |= refusal.is_none();
    gathered.count += u64::from(refusal.is_none());
    gathered.rows.extend(refusal.map(|error| error.text().to_vec()));
}

fn why_not_killed(script: &SlowScript, by_function_kill: bool) -> Option<CommandError> {
    match () {
        () if script.is_from_primary => Some(CommandError::script_of_primary()),
        () if script.has_written => Some(CommandError::script_has_written()),
        () if script.is_function != by_function_kill => Some(CommandError::busy_script(script.is_function)),
        () => None,
    }
}

/// The reply to SCRIPT KILL and FUNCTION KILL.
pub(crate) fn killed(_: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    match (gathered.count, gathered.rows.into_iter().next()) {
        (1.., _) => reply.ok(),
        (0, Some(error)) => return Err(CommandError::Bytes(error)),
        (0, None) => return Err(CommandError::no_script_runs()),
    }
    Ok(())
}

/// SCRIPT HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    crate::spec::help::write(
        reply,
        "SCRIPT",
        &[
            "DEBUG (YES|SYNC|NO)",
            "    There is no debugger for scripts.",
            "EXISTS <sha1> [<sha1> ...]",
            "    Which of these scripts are known.",
            "FLUSH [ASYNC|SYNC]",
            "    Forget all scripts.",
            "KILL",
            "    End the script that runs, if it has changed nothing.",
            "LOAD <script>",
            "    Keep a script without running it.",
            "SHOW <sha1>",
            "    The text of a script.",
        ],
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;

    #[test]
    fn flushing_succeeds_although_there_is_nothing() {
        for line in ["SCRIPT FLUSH", "script flush SYNC"] {
            assert_eq!(MiniNode::new(&[]).run(line), "+OK", "{line}");
        }
        let answer = |line: &str| MiniNode::new(&[]).run(line);
        assert_eq!(answer("SCRIPT FLUSH X"), "-ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        assert_eq!(answer("SCRIPT FLUSH SYNC X"), "-ERR SCRIPT FLUSH only support SYNC|ASYNC option");
    }
}
