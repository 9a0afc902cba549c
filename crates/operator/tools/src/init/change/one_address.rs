//! Gives up the one address of the first instance, and goes back to it.
//!
//! A plain port needs a restart. The file on a host is edited in its place: since CONFIG REWRITE, it may have users and secrets that the
//! copy in the directory lacks.

use super::conf::Conf;
use super::directory::Directory;
use super::haproxy::Haproxy;
use super::set_up::{Instance, SetUp};
use super::{Outcome, services, steps};
use crate::init::steps::numbered;
use crate::output;
use crate::terminal::say;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;
use std::process::ExitCode;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Switch {
    On,
    Off,
}

pub fn turn(switch: Switch, set_up: &SetUp, files: &mut Directory) -> Outcome<String> {
    let (instance, is_on) = (set_up.first(), switch == Switch::On);
    let Some(mut haproxy) =
        Haproxy::read(files)?.filter(|_| instance.nodes.iter().all(|it| it.plain_port().is_some()))
    else {
        return Err("This set-up was written without --one-address. Write a new one, and copy the data with `ringslot mirror`.".into());
    };
    if is_on && instance.shards() > 1 {
        return Err("One address works with one shard only. Begin with `ringslot init remove-shard`.".into());
    }
    for mut node in instance.nodes.iter().cloned() {
        node.conf = node.conf.with_plain_port(is_on);
        node.save(files)?;
    }
    let address = haproxy.address(instance, files)?;
    haproxy.turn(instance, &address, is_on)?;
    haproxy.save(files);
    let place = if is_on { address.host.at(address.port) } else { instance.nodes[0].place() };
    files.put(services::url_file(instance), services::url_at(instance, files, &place)?);

    let serves_others = set_up.instances[1..].iter().any(Instance::has_one_address);
    let restart = format!(
        "Restart the nodes. This command names one host after the other, with its commands. Repeat it until nothing remains:\n{}",
        steps::APPLY
    );
    if is_on {
        let clients = format!("Applications can use {place} again. secrets/app.url has the URL.");
        return Ok(numbered(vec![restart, steps::balancer(serves_others), clients]));
    }
    let clients = format!(
        "Open port {} to the applications, and switch them to a cluster client with the seeds {}.\n\
         The user, the password and the CA stay the same, and secrets/app.url has the new URL. Go on when no application uses {}.",
        instance.nodes[0].port(),
        instance.seeds(),
        address.host.at(address.port)
    );
    let balancer = match serves_others {
        true => steps::balancer(true),
        false => "Stop the load balancer. As root there:\n\tsystemctl disable --now haproxy".into(),
    };
    Ok(numbered(vec![clients, balancer, restart]))
}

/// Turns the plain port on or off in one file, which keeps its owner and its mode.
pub fn turn_in_file(switch: Switch, path: &Path) -> Outcome<ExitCode> {
    let (name, is_on) = (path.display(), switch == Switch::On);
    let text = fs::read_to_string(path).map_err(|error| format!("cannot read {name}: {error}"))?;
    let (old, word) = (Conf::of(&text), if is_on { "on" } else { "off" });
    let new = old.with_plain_port(is_on);
    if old.with_plain_port(true).plain_port().is_none() {
        return Err(
            format!("{name} has no line with plain-port or tls-plain-port, not even as a comment.").into()
        );
    }
    if new != old {
        new.verify().map_err(|why| format!("A node would refuse the new {name}: {why}"))?;
        replace(path, &new.to_string()).map_err(|error| format!("cannot write {name}: {error}"))?;
    }
    say(format!("The plain port is {word} in {name}. The node follows at its next start."));
    Ok(ExitCode::SUCCESS)
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = path.canonicalize()?;
    let (old, mut new) = (path.metadata()?, tempfile::NamedTempFile::new_in(path.parent().unwrap_or(&path))?);
    new.write_all(text.as_bytes())?;
    fchown(new.as_file(), Some(old.uid()), Some(old.gid()))?;
    new.as_file().set_permissions(old.permissions())?;
    new.as_file().sync_all()?;
    new.persist(&path)?;
    output::sync_directory_of(&path)
}
