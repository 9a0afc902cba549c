//! Gives running nodes the directives that `init` keeps in the files. All others belong to the operator, who may have used CONFIG SET.

use super::look::{Look, Running};
use crate::init::change::Outcome;
use crate::init::change::set_up::Instance;
use crate::terminal::say;
use resp::Response;

/// What `apply` asks each node for.
pub const NAMES: [&str; 7] = [
    "cluster-join",
    "cluster-shards",
    "cluster-replicas",
    "plain-port",
    "tls-plain-port",
    "standby-user",
    "repl-backlog-size",
];

type Changes = Vec<(&'static str, String)>;

/// Returns the directives that a node lacks, with their values.
pub fn wanted(instance: &Instance, running: &Running<'_>) -> Changes {
    // The file of a node that leaves is from before the change.
    let conf = if running.is_leaving { &instance.nodes[0].conf } else { &running.node.conf };
    let lacks = |name: &'static str| {
        Some((name, conf.value(name).filter(|value| running.directives.get(name) != Some(value))?))
    };
    let mut changes: Changes =
        ["cluster-join", "cluster-shards", "cluster-replicas"].into_iter().filter_map(lacks).collect();
    if let Some(user) = lacks("standby-user") {
        let bytes = |size: &String| config::parse_memory(size.as_bytes());
        let has = running.directives.get("repl-backlog-size").and_then(bytes);
        changes.extend(
            [user].into_iter().chain(lacks("repl-backlog-size").filter(|(_, size)| bytes(size) > has)),
        );
    }
    changes
}

/// Sets what the nodes lack.
pub fn configure(look: &mut Look<'_>) -> Outcome<()> {
    let changes: Vec<Changes> = look.running.iter().map(|running| wanted(look.instance, running)).collect();
    let mut all = look
        .running
        .iter()
        .zip(&changes)
        .flat_map(|(running, changes)| changes.iter().map(move |it| (running, it.0)));
    if let Some((running, name)) = all.find(|(running, name)| !running.directives.contains_key(*name)) {
        return Err(format!(
            "{} does not know the directive {name}. Upgrade all nodes first.",
            running.node.place()
        )
        .into());
    }
    for (running, changes) in look.running.iter_mut().zip(&changes) {
        let Some((_, user)) = changes.iter().find(|(name, _)| *name == "standby-user") else { continue };
        let rules = look.instance.nodes[0].conf.user(user);
        if let (Some(rules), Response::Null) = (rules, running.client.call(&["ACL", "GETUSER", user])?) {
            running.client.call(&[vec!["ACL".into(), "SETUSER".into(), user.clone()], rules].concat())?;
        }
    }
    set(look, &changes)
}

pub fn set_limit(look: &mut Look<'_>, limit: &str) -> Outcome<()> {
    set(look, &vec![vec![("maxmemory", limit.to_owned())]; look.running.len()])
}

/// Sends each node its changes, and lets it write them into its file. If one fails, all get their former values back.
fn set(look: &mut Look<'_>, changes: &[Changes]) -> Outcome<()> {
    let mut former: Vec<Changes> = Vec::new();
    for (running, changes) in look.running.iter_mut().zip(changes) {
        let old = |(name, _): &(&'static str, String)| -> Outcome<_> {
            let reply = super::look::texts(running.client.call(&["CONFIG", "GET", *name])?);
            Ok((*name, reply.into_iter().nth(1).unwrap_or_default()))
        };
        former.push(changes.iter().map(old).collect::<Outcome<_>>()?);
    }
    for (at, changes) in changes.iter().enumerate() {
        if let Err(why) = send(&mut look.running[at], changes) {
            let undone =
                look.running[..=at].iter_mut().zip(&former).map(|(running, former)| send(running, former));
            // The node that has failed may fail again. The others tell whether all is as before.
            let failures =
                undone.enumerate().filter(|(index, undone)| *index < at && undone.is_err()).count();
            let state = if failures == 0 {
                "The other nodes have their former values."
            } else {
                "Some nodes have the new values."
            };
            return Err(format!("{why}\n{state} Remove the cause, and repeat the command.").into());
        }
    }
    for (running, changes) in look.running.iter().zip(changes).filter(|(_, changes)| !changes.is_empty()) {
        let names: Vec<&str> = changes.iter().map(|(name, _)| *name).collect();
        say(format!("{} has its new {}.", running.node.place(), names.join(", ")));
    }
    Ok(())
}

fn send(running: &mut Running<'_>, changes: &Changes) -> Outcome<()> {
    if !changes.is_empty() {
        let pairs = changes.iter().flat_map(|(name, value)| [*name, value.as_str()]);
        running.client.call(&["CONFIG", "SET"].into_iter().chain(pairs).collect::<Vec<_>>())?;
        running.client.call(&["CONFIG", "REWRITE"])?;
    }
    Ok(())
}
