//! CONFIG: reading and changing the configuration while the node runs.
//!
//! Every core has a copy of the configuration, from which GET answers. Only the control plane makes a
//! new version (SET), and the reply leaves when all cores have it.
//!
//! Not here: names and bounds of directives, and why a value is refused (`config`); trying on the
//! machine what a directive asks for, and writing the file (the shell does both when it gets a
//! [`ControlAction`]).

use crate::framework::table::{Command, EveryCore, Flags, Run};
use crate::framework::{ControlAction, ControlExec, Exec, Gathered, Visit};
use config::SetContext;
use resp::{Args, Reply};
use state::error::CommandError;
use state::statistics::Latencies;
use state::statistics::command_log::{LogKind, Sums};

type Result = std::result::Result<(), CommandError>;

const ADMIN: &[Flags] = &[Flags::ADMIN, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE];
const TO_ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

/// CONFIG.
pub const TABLE: &[Command] = &[Command::container(
    "config",
    &[
        Command::running("config|get", Run::Here(get)).arity(-3).flags(ADMIN),
        Command::running("config|help", Run::Here(help)).arity(2).flags(&[Flags::LOADING, Flags::STALE]),
        Command::running("config|resetstat", Run::EveryCore(RESETSTAT))
            .arity(2)
            .flags(ADMIN)
            .tips(TO_ALL_NODES),
        Command::running("config|rewrite", Run::Control(rewrite)).arity(2).flags(ADMIN).tips(TO_ALL_NODES),
        Command::running("config|set", Run::Control(set)).arity(-4).flags(ADMIN).tips(TO_ALL_NODES),
    ],
)];

/// CONFIG GET pattern [pattern ...]
fn get(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let patterns: Vec<&[u8]> = args.from(2).iter().collect();
    let found = cx.config.get(&patterns);
    reply.map(found.len());
    for (name, value) in &found {
        reply.bulk(name.as_bytes());
        reply.bulk(value);
    }
    Ok(())
}

/// CONFIG SET directive value [directive value ...]. Either all directives are changed or none.
fn set(cx: &mut ControlExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::Syntax);
    }
    let arguments: Vec<&[u8]> = args.from(2).iter().collect();
    let pairs: Vec<(&[u8], &[u8])> =
        arguments.as_chunks::<2>().0.iter().map(|pair| (pair[0], pair[1])).collect();
    if shuts_caller_out(cx, &pairs) {
        return Err(CommandError::own_standby_user());
    }
    let context = SetContext { client_is_local: cx.session.is_local, loading: false, refuse_missing: true };
    let changed = cx.config.set(&pairs, context).map_err(|error| CommandError::config_set(&error))?;
    if changed.contains(config::Id::Requirepass) {
        cx.actions.push(ControlAction::ShareUsers(vec![acl::DEFAULT.into()]));
    }
    if cx.config.config_cluster() {
        let named = pairs.iter().filter_map(|(name, _)| config::Id::find(name));
        cx.actions
            .push(ControlAction::ShareDirectives(named.filter(|id| id.directive().is_shared()).collect()));
    }
    if !changed.is_empty() || pairs.iter().any(|(name, _)| config::is_about_tls(name)) {
        cx.actions.push(ControlAction::PublishConfig);
    }
    reply.ok();
    Ok(())
}

/// Returns whether the caller would be the `standby-user` of a node that is no standby, and so could not take that change back.
fn shuts_caller_out(cx: &ControlExec<'_>, pairs: &[(&[u8], &[u8])]) -> bool {
    let value =
        |id| pairs.iter().find(|(name, _)| config::Id::find(name) == Some(id)).map(|(_, value)| *value);
    let is_standby =
        value(config::Id::Standby).map_or(cx.config.standby(), |value| !value.eq_ignore_ascii_case(b"no"));
    let user = value(config::Id::StandbyUser).or(cx.config.standby_user());
    !is_standby && cx.config.users().get(cx.session.user).is_some_and(|caller| user == Some(caller.name()))
}

/// CONFIG REWRITE
fn rewrite(cx: &mut ControlExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    if cx.node.start.config_file.is_empty() {
        return Err(CommandError::no_config_file());
    }
    cx.actions.push(ControlAction::RewriteConfig);
    reply.ok();
    Ok(())
}

/// CONFIG RESETSTAT
const RESETSTAT: EveryCore =
    EveryCore { locked: false, check: |_, _| Ok(()), visit: resetstat_visit, finish: resetstat_finish };

fn resetstat_finish(_: &mut Exec<'_>, _: Args<'_>, _: Gathered, reply: &mut Reply) -> Result {
    reply.ok();
    Ok(())
}

fn resetstat_visit(visit: &mut Visit<'_>, _: Args<'_>, _: &mut Gathered) {
    visit.facts.totals.reset();
    visit.facts.latencies = Latencies::default();
    visit.facts.slot_uses.reset();
    visit.keyspace.reset_stats();
    visit.facts.node.fullness.reset();
    visit.facts.node.hub_counters.reset();
    visit.facts.node.stops.reset();
    visit.facts.node.recent_waits.reset();
    visit.facts.node.scripts.reset_evicted();
    visit.facts.node.command_logs.open(LogKind::Slow, visit.config).sums = Sums::default();
    visit.facts.node.acl_log.entries().counts.fill(0);
}

/// CONFIG HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    crate::spec::help::write(reply, "CONFIG", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "GET <pattern> [<pattern> ...]",
    "    The directives whose names match, with their values.",
    "SET <directive> <value> [<directive> <value> ...]",
    "    Changes all of these directives, or none.",
    "RESETSTAT",
    "    Sets the counters of INFO to zero.",
    "REWRITE",
    "    Writes the configuration in force to the configuration file.",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::MiniNode;
    use state::facts::NodeFacts;
    use std::sync::Arc;

    #[test]
    fn only_what_changes_is_published() {
        let mut node = MiniNode::new(&[]);
        node.run("CONFIG SET timeout 0");
        node.run("CONFIG SET timeout x");
        node.run("CONFIG GET timeout");
        assert_eq!(node.actions, []);
        assert_eq!(node.run("CONFIG SET timeout 7 hz 20"), "+OK");
        assert_eq!(node.actions, [ControlAction::PublishConfig]);
        assert_eq!(node.run("CONFIG GET hz timeout"), "[\"hz\" \"20\" \"timeout\" \"7\"]");
    }

    #[test]
    fn a_file_is_rewritten_if_there_is_one() {
        let mut node = MiniNode::new(&[]);
        node.run("CONFIG REWRITE");
        assert_eq!(node.actions, []);
        let mut facts = NodeFacts::default();
        facts.start.config_file = "/etc/ringslot.conf".to_string();
        node.facts(0).node = Arc::new(facts);
        assert_eq!(node.run("CONFIG REWRITE"), "+OK");
        assert_eq!(node.actions, [ControlAction::RewriteConfig]);
    }
}
