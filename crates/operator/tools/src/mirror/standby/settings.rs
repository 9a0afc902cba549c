//! Gives a standby the users and the shared directives of its source.
//!
//! The standby keeps what it needs to work in its own place: the users of its mirror and of its nodes, and the directives for the size of
//! its machines and the shape of its cluster.

use crate::mirror::definitions::{Change, Plan, change, subject};
use crate::mirror::fault::{Fault, Step};
use crate::mirror::nodes::Side;
use config::Effect;
use resp::Response;
use std::collections::BTreeMap;

/// The directives that do not follow, by their names and by the beginnings of their names.
const OWN: [&str; 3] = ["maxmemory", "maxmemory-clients", "maxclients"];
const OWN_FAMILIES: [&str; 4] = ["standby", "cluster-", "sync-commit", "min-"];
/// Applications rely on this one.
const OF_APPLICATIONS: &str = "cluster-allow-cross-slot";

const DEFAULT: &[u8] = b"default";

type Values = BTreeMap<Vec<u8>, Vec<u8>>;

pub struct Settings {
    /// The users and directives of `--keep`.
    kept: Vec<String>,
}

impl Settings {
    pub fn new(kept: &[String]) -> Settings {
        Settings { kept: kept.to_vec() }
    }

    /// Returns why nothing follows, or not everywhere.
    pub fn limitation(source: &Side, target: &mut Side) -> Step<Option<&'static str>> {
        Ok(if !super::are_standbys(target) {
            Some(
                "The target has no `standby yes`. So applications can write there, and it gets no users, settings or lag.",
            )
        } else if !source.nodes().iter().all(|node| node.is_ringslot) {
            Some("The source is not Ringslot, so its users and settings do not follow.")
        } else if target.is_cluster() && !shares_settings(target)? {
            Some(
                "Without acl-cluster and config-cluster, the target's replicas get no users and settings, and no promotion.",
            )
        } else if own_users(target, target.serving()[0])?.iter().any(|name| name == DEFAULT) {
            Some(
                "The target's nodes or its mirror log in as `default`, so that user does not follow the source.",
            )
        } else {
            None
        })
    }

    /// Adds the differences in users and directives to a plan. A user that only the target has is deleted if `may_delete` says so.
    pub fn compare(
        &self,
        source: &mut Side,
        target: &mut Side,
        may_delete: impl Fn(&String) -> bool,
        plan: &mut Plan,
    ) -> Step {
        if !super::are_standbys(target) || !source.nodes().iter().all(|node| node.is_ringslot) {
            return Ok(());
        }
        let (guide, names) = (source.serving()[0], self.directives());
        let (users, directives) = (read_users(source, guide)?, read_directives(source, guide, &names)?);
        for node in target.serving() {
            let own = own_users(target, node)?;
            let follows = |name: &Vec<u8>| !own.contains(name) && !self.keeps(name);
            let found = read_users(target, node)?;
            plan.found.extend(found.keys().map(|name| subject("user", name)));
            for name in found.keys().filter(|name| follows(name) && !users.contains_key(*name)) {
                let deletion = change(&subject("user", name), node, &[b"ACL", b"DELUSER", name]);
                plan.changes
                    .extend(may_delete(&deletion.subject).then_some(Change { is_surplus: true, ..deletion }));
            }
            for (name, rules) in users.iter().filter(|(name, _)| follows(name)) {
                plan.subjects.insert(subject("user", name));
                if found.get(name) != Some(rules) {
                    let mut command: Vec<&[u8]> = vec![b"ACL", b"SETUSER", name, b"reset"];
                    command.extend(rules.split(|&byte| byte == b' '));
                    plan.changes.push(change(&subject("user", name), node, &command));
                }
            }
            for (name, value) in read_directives(target, node, &names)? {
                if let Some(wanted) = directives.get(&name).filter(|wanted| **wanted != value) {
                    plan.found.insert(subject("directive", &name));
                    plan.changes.push(change(
                        &subject("directive", &name),
                        node,
                        &[b"CONFIG", b"SET", &name, wanted],
                    ));
                }
            }
        }
        Ok(())
    }

    /// Lets the primaries write their users and directives to their files, unless they store them anyway. Otherwise a restart
    /// would bring old passwords back, and after a disaster no mirror corrects them. A node without such a file refuses.
    pub fn store(target: &mut Side) -> Step {
        if !shares_settings(target)? {
            for node in target.serving() {
                target.call(node, 0, &["ACL", "SAVE"]);
                target.call(node, 0, &["CONFIG", "REWRITE"]);
            }
        }
        Ok(())
    }

    fn keeps(&self, name: &[u8]) -> bool {
        self.kept.iter().any(|kept| kept.as_bytes() == name)
    }

    /// Returns the names of the directives that follow.
    fn directives(&self) -> Vec<&'static str> {
        let is_own = |name: &str| {
            OWN.contains(&name)
                || OWN_FAMILIES.iter().any(|start| name.starts_with(start)) && name != OF_APPLICATIONS
        };
        let shared = config::TABLE.iter().filter(|row| row.is_shared() && row.effect == Effect::Used);
        shared.map(|row| row.name).filter(|name| !is_own(name) && !self.keeps(name.as_bytes())).collect()
    }
}

/// Returns the users of a standby's mirror and of its replicas. With only a `masterauth`, replicas log in as `default`.
fn own_users(side: &mut Side, node: usize) -> Step<Vec<Vec<u8>>> {
    let mut values = read_directives(side, node, &["standby-user", "masteruser", "masterauth"])?;
    let mut take = |name: &str| values.remove(name.as_bytes()).filter(|value| !value.is_empty());
    let of_replicas = take("masteruser").or(take("masterauth").map(|_| DEFAULT.to_vec()));
    Ok(take("standby-user").into_iter().chain(of_replicas).collect())
}

/// Returns whether the nodes of a side share and store their users and directives.
fn shares_settings(side: &mut Side) -> Step<bool> {
    let (node, names) = (side.serving()[0], ["acl-cluster", "config-cluster"]);
    Ok(side.is_cluster() && read_directives(side, node, &names)?.values().all(|value| value == b"yes"))
}

/// Returns the texts of a reply that is a list of them.
fn ask_texts(side: &mut Side, node: usize, command: &[&str]) -> Step<Vec<Vec<u8>>> {
    let text = |item| if let Response::Text(text) = item { Some(text) } else { None };
    let texts = match side.ask(node, 0, command)? {
        Response::Array(items) => items.into_iter().map(text).collect(),
        _ => None,
    };
    texts.ok_or_else(|| Fault::Fatal(format!("The {} answers {} in an unknown way.", side.name, command[0])))
}

/// Returns the rules of each user of a node.
fn read_users(side: &mut Side, node: usize) -> Step<Values> {
    let user = |line: Vec<u8>| {
        let mut parts = line.splitn(3, |&byte| byte == b' ').skip(1).map(<[u8]>::to_vec);
        parts.next().zip(parts.next())
    };
    Ok(ask_texts(side, node, &["ACL", "LIST"])?.into_iter().filter_map(user).collect())
}

/// Returns the values of those of some directives that a node has.
pub fn read_directives(side: &mut Side, node: usize, names: &[&str]) -> Step<Values> {
    let texts = ask_texts(side, node, &[&["CONFIG", "GET"], names].concat())?;
    Ok(texts.as_chunks().0.iter().map(|[name, value]| (name.clone(), value.clone())).collect())
}
