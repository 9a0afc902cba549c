//! Compares the secrets in the files with those of the running nodes, which a rotation has changed.

use super::look::{Look, Running, texts};
use crate::init::balancer::CA_FILE;
use crate::init::change::conf::Conf;
use crate::init::change::directory::Directory;
use crate::init::change::set_up::{Instance, Node, SetUp};
use crate::init::change::{Outcome, services};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use resp::Response;

pub const NAMES: [&str; 3] = ["masterauth", "cluster-secret", "cluster-secret-also"];

/// Returns a file with the secrets that a running node has.
fn with_secrets_of(running: &mut Running<'_>, conf: &Conf) -> Outcome<Conf> {
    let mut new = conf.clone();
    // A secret that the file lacks may be in an included file.
    let is_ours = |name: &str| {
        conf.value(name).is_some() || name.ends_with("-also") && conf.value("cluster-secret").is_some()
    };
    for name in NAMES.into_iter().filter(|name| is_ours(name)) {
        if let Some(value) =
            running.directives.get(name).filter(|value| **value != conf.value(name).unwrap_or_default())
        {
            new.set(name, "");
            // A secret is one argument, also if it has a blank.
            new.edit(|other, values| {
                values.iter_mut().filter(|_| other == name).for_each(|it| it.clone_from(value))
            });
        }
    }
    for user in
        conf.directives().filter(|words| words[0] == "user").filter_map(|words| words.into_iter().nth(1))
    {
        let Response::Array(fields) = running.client.call(&["ACL", "GETUSER", &user])? else { continue };
        let passwords = fields
            .into_iter()
            .skip_while(|it| !matches!(it, Response::Text(name) if name == b"passwords"))
            .nth(1);
        passwords.into_iter().for_each(|hashes| new.set_hashes(&user, &texts(hashes).into_iter().collect()));
    }
    Ok(new)
}

/// Fails if a node that is about to start would have other secrets than the running ones.
pub fn check(look: &mut Look<'_>) -> Outcome<()> {
    let Some(running) = look.running.first_mut() else { return Ok(()) };
    for (node, _) in &look.absent {
        if with_secrets_of(running, &node.conf)? != node.conf {
            return Err(format!(
                "{} has other passwords or secrets than {}, as after a rotation. Run `ringslot init apply --take-secrets`.",
                node.path(),
                running.node.place()
            )
            .into());
        }
    }
    Ok(())
}

/// Gives all files the secrets of the running nodes, and the passwords and the CA that a rotation has left in the directory.
pub fn take(set_up: &SetUp, files: &mut Directory) -> Outcome<()> {
    for instance in &set_up.instances {
        let mut look = Look::take(instance)?;
        for node in &instance.nodes {
            let versions = look.running.iter_mut().map(|running| with_secrets_of(running, &node.conf));
            let mut versions = versions.collect::<Outcome<Vec<_>>>()?;
            versions.dedup();
            match &versions[..] {
                [] => {}
                [conf] => Node { conf: conf.clone(), ..node.clone() }.save(files)?,
                _ => {
                    return Err(format!(
                        "The nodes of {} differ in their secrets. Finish the rotation first.",
                        instance.title()
                    )
                    .into());
                }
            }
        }
        take_passwords(instance, files);
    }
    if let Some(ca) = files.bytes("ca.crt").map(<[u8]>::to_vec) {
        let copies = set_up.hosts().into_iter().map(|host| format!("hosts/{host}/ca.crt"));
        for path in copies.chain([format!("balancer/{CA_FILE}")]) {
            if files.has(&path) {
                files.put(path, ca.clone());
            }
        }
    }
    Ok(())
}

/// Copies the passwords of the folder `secrets` into the URL, and into the settings of the backups.
fn take_passwords(instance: &Instance, files: &mut Directory) {
    let password = |user: &str| {
        Some(files.text(&format!("{}/{user}.password", instance.secrets())).ok()?.lines().next()?.to_owned())
    };
    let url = password("app").zip(services::url_parts(instance, files).ok()).and_then(
        |(password, [login, address, rest])| {
            let (scheme, _) = login.split_once("://app:")?;
            Some(format!(
                "{scheme}://app:{}@{address}{rest}",
                utf8_percent_encode(&password, NON_ALPHANUMERIC)
            ))
        },
    );
    let backup =
        password("backup").zip(files.text(&services::backup_file(instance)).ok()).map(|(password, text)| {
            let line = |old: &str| {
                if old.starts_with("REDISCLI_AUTH=") {
                    format!("REDISCLI_AUTH={password}\n")
                } else {
                    old.to_owned()
                }
            };
            text.split_inclusive('\n').map(line).collect::<String>()
        });
    for (path, text) in [(services::url_file(instance), url), (services::backup_file(instance), backup)] {
        text.into_iter().for_each(|text| files.put(&path, text));
    }
}
