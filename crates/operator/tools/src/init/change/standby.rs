//! Writes a standby: a set-up with the same layout on other hosts, and the service that keeps it up to date.
//!
//! 1. The standby's files are copies. So it has the same CA, users and settings, and its directory can be changed like any other.
//! 2. The secrets between its nodes are new. Two clusters with the same `cluster-secret` could merge.
//! 3. A cache is not mirrored. It begins empty, with the same passwords.
//! 4. The folder `mirror` of each side has the service that copies into that side. That of the source is for the way back.

use super::copies::{CertificateOptions, Copier, moved};
use super::directory::Directory;
use super::haproxy::{self, Haproxy};
use super::set_up::{Instance, Node, SetUp, listed};
use super::{Outcome, README, services, steps};
use crate::init::host::Host;
use crate::init::layout::{MOST_NODES, check_hosts};
use crate::init::secrets::{User, draw, hash};
use crate::init::steps::numbered;
use crate::init::{INSTALLED, balancer};
use std::path::Path;

pub const MIRROR: &str = "ringslot-mirror";
const SERVICE: &str = include_str!("../../../../../../deploy/ringslot-mirror.service");
/// The user of the mirror on both sides.
const USER: &str = "mirror";
/// After a break, the mirror goes on without a new copy if the source still has the changes in its backlog.
const BACKLOG_BYTES: u64 = 64 << 20;

#[derive(Debug, clap::Args)]
#[group(id = "standby")]
pub struct Options {
    /// The hosts in the other region, as many as this set-up has
    #[arg(value_name = "HOST,..", value_delimiter = ',', required = true)]
    hosts: Vec<Host>,
    /// The address of their load balancer, if this set-up has one. The ports stay the same
    #[arg(long, value_name = "HOST")]
    one_address: Option<Host>,
    /// The folder to create in this directory
    #[arg(long, value_name = "NAME", default_value = "ringslot-standby", value_parser = folder)]
    to: String,
    #[command(flatten)]
    certificates: CertificateOptions,
}

pub fn add(options: &Options, old: &SetUp, files: &mut Directory) -> Outcome<String> {
    let (to, hosts) = (&options.to, old.hosts());
    crate::output::new_path(Path::new(to))?;
    if options.hosts.len() != hosts.len() {
        return Err(format!(
            "A standby has the layout of its source, so name {} hosts: one for each of {}.",
            hosts.len(),
            listed(&hosts)
        )
        .into());
    }
    check_hosts(&[&hosts[..], &options.hosts].concat())?;
    match (steps::has_balancer(old), &options.one_address) {
        (true, None) => return Err("Name the load balancer of the standby with --one-address.".into()),
        (false, Some(_)) => {
            return Err(
                "This set-up has no load balancer, so its standby has none. Leave out --one-address.".into(),
            );
        }
        _ => {}
    }
    old.instances.iter().try_for_each(|instance| check_passwords(instance, files))?;
    let instances = old.instances.iter().map(|instance| with_mirror(instance, files));
    let source = SetUp { instances: instances.collect::<Outcome<_>>()? };
    let instances = source.instances.iter().map(|instance| twin(instance, &hosts, &options.hosts));
    let standby = SetUp { instances: instances.collect::<Outcome<_>>()? };

    let copier = Copier::new(&options.certificates, old, files, options.one_address.as_ref())?;
    for (like, new) in hosts.iter().zip(&options.hosts) {
        copier.copy(like, new, &format!("{to}/hosts/{new}"), files)?;
    }
    standby.nodes().try_for_each(|node| node.save_below(&format!("{to}/"), files))?;
    let mut shared = vec!["ca.crt".to_owned(), "secrets/ca.key".to_owned()];
    for (from, into) in source.instances.iter().zip(&standby.instances) {
        let users = User::OF_CLIENTS.map(User::name).into_iter().chain([USER]);
        shared.extend(users.map(|user| format!("{}/{user}.password", from.secrets())));
        shared.extend(["service", "timer"].map(|ending| format!("{}.{ending}", services::backup_file(from))));
        write_addresses(options, from, into, files)?;
        if !is_cache(from) {
            write_service(from, into, &format!("{to}/mirror"), files)?;
            if !files.has(&format!("mirror/{}", from.own(MIRROR))) {
                write_service(into, from, "mirror", files)?;
            }
        }
    }
    for path in shared {
        files
            .bytes(&path)
            .map(<[u8]>::to_vec)
            .into_iter()
            .for_each(|bytes| files.put(format!("{to}/{path}"), bytes));
    }
    if let Some(address) = &options.one_address {
        write_balancer(&source, &standby, address, to, files)?;
    }
    let steps = steps(options, &source, &standby, copier.steps());
    files.put(format!("{to}/{README}"), steps.clone());
    Ok(steps)
}

/// Returns whether an instance evicts any key, and keeps none on the disk.
fn is_cache(instance: &Instance) -> bool {
    let conf = &instance.nodes[0].conf;
    !conf.is_on("appendonly")
        && conf.value("maxmemory-policy").is_some_and(|policy| policy.starts_with("allkeys"))
}

/// Fails if a password was rotated, and the files of the nodes still have the old one.
fn check_passwords(instance: &Instance, files: &Directory) -> Result<(), String> {
    for user in User::OF_CLIENTS.map(User::name) {
        let path = format!("{}/{user}.password", instance.secrets());
        let Ok(password) = files.text(&path) else { continue };
        let wanted = hash(password.lines().next().unwrap_or_default());
        if let Some(node) =
            instance.nodes.iter().find(|node| node.conf.hashes(user).is_some_and(|it| !it.contains(&wanted)))
        {
            return Err(format!(
                "{} lacks the password in {path}. Run `ringslot init apply --take-secrets` first.",
                node.path()
            ));
        }
    }
    Ok(())
}

/// Gives the files of a source what the mirror needs, unless they have it from another standby.
fn with_mirror(instance: &Instance, files: &mut Directory) -> Outcome<Instance> {
    let mut source = instance.clone();
    if is_cache(instance) {
        return Ok(source);
    }
    let path = format!("{}/{USER}.password", instance.secrets());
    let is_prepared = |node: &Node| node.conf.value("standby-user").is_some_and(|user| user == USER);
    if !instance.nodes.iter().any(is_prepared) {
        if files.has(&path) || instance.nodes.iter().any(|node| node.conf.user(USER).is_some()) {
            return Err(format!(
                "The standby needs the user {USER}, and {} has one for something else.",
                instance.title()
            )
            .into());
        }
        let [password] = draw()?;
        files.put(&path, password + "\n");
    }
    let hash = hash(files.text(&path)?.lines().next().unwrap_or_default());
    for node in source.nodes.iter_mut().filter(|node| !is_prepared(node)) {
        node.conf.append(&format!(
            "\n# The mirror logs in as this user. It may write only while `standby` is yes, and nobody else may then.\n\
             user {USER} on #{hash} ~* &* +@all\n\
             standby-user {USER}"
        ));
        let backlog =
            node.conf.value("repl-backlog-size").and_then(|size| config::parse_memory(size.as_bytes()));
        if backlog < Some(BACKLOG_BYTES) {
            node.conf.set("repl-backlog-size", format!("{}mb", BACKLOG_BYTES >> 20));
        }
        node.save(files)?;
    }
    Ok(source)
}

/// Returns an instance on the hosts `new`, each of which stands for one of `old`.
fn twin(source: &Instance, old: &[Host], new: &[Host]) -> Outcome<Instance> {
    let moved = |node: &Node| {
        moved(node, &new[old.iter().position(|host| *host == node.host).expect("these are all hosts")])
    };
    let mut twin = Instance {
        name: source.name.clone(),
        nodes: source.nodes.iter().map(moved).collect(),
        removed: Vec::new(),
    };
    let places: Vec<String> = twin.nodes.iter().take(MOST_NODES).map(Node::place).collect();
    let [of_bus, password] = draw()?;
    for (node, like) in twin.nodes.iter_mut().zip(&source.nodes) {
        let conf = &mut node.conf;
        if source.is_cluster() {
            let user = conf.value("masteruser").filter(|user| conf.user(user).is_some());
            let user = user.ok_or_else(|| {
                format!("{} needs a masteruser with a line `user`, which gets a new password.", like.path())
            })?;
            conf.set_hashes(&user, &[hash(&password)].into());
            conf.set("masterauth", &password);
            conf.set("cluster-secret", &of_bus);
            conf.edit(|name, values| {
                values.iter_mut().filter(|_| name == "cluster-secret-also").for_each(String::clear)
            });
            conf.set("cluster-join", places.join(" "));
        }
        if !is_cache(source) {
            if conf.value("standby").is_none() {
                conf.append("# Applications can only read. `ringslot promote` changes that on all nodes, and wins against this line.");
            }
            conf.set("standby", "yes");
        }
    }
    Ok(twin)
}

/// Writes the URL and the settings of the backups for an instance of the standby.
fn write_addresses(
    options: &Options,
    source: &Instance,
    standby: &Instance,
    files: &mut Directory,
) -> Outcome<()> {
    let address = match options.one_address.as_ref().filter(|_| source.has_one_address()) {
        Some(host) => host.at(services::url_address(source, files)?.port),
        None => standby.nodes[0].place(),
    };
    files.put(
        format!("{}/{}", options.to, services::url_file(source)),
        services::url_at(source, files, &address)?,
    );
    let path = services::backup_file(source);
    let Ok(mut text) = files.text(&path).map(String::from) else { return Ok(()) };
    let from =
        services::backup_option(&text, "--from").ok_or_else(|| format!("{path} has no option --from."))?;
    text = text.replace(from, &standby.seeds());
    // In one place, a restore could take the backup of the wrong side.
    if let Some(remote) = services::backup_option(&text, "--copy-to") {
        text = text.replace(remote, &format!("{}-standby", remote.trim_end_matches('/')));
    }
    files.put(format!("{}/{path}", options.to), text);
    Ok(())
}

/// Writes the unit, the settings and the password of the mirror from one side into the other.
fn write_service(from: &Instance, into: &Instance, folder: &str, files: &mut Directory) -> Outcome<()> {
    let (name, password) = (from.own(MIRROR), from.own(USER) + ".password");
    let (scheme, ca) = if from.has_tls() {
        ("rediss", format!("&cacert={INSTALLED}/ca.crt"))
    } else {
        ("redis", String::new())
    };
    let url = |side: &Instance| {
        format!("{scheme}://{USER}@{}?password-file={INSTALLED}/{password}{ca}", side.seeds())
    };
    let evicts = into.nodes[0].conf.value("maxmemory-policy").is_some_and(|policy| policy != "noeviction");
    let settings = format!(
        "# The settings of {name}.service.\nFROM='{}'\nTO='{}'\nMIRROR_OPTIONS='--interval 60{}'\n",
        url(from),
        url(into),
        if evicts { " --allow-evictions" } else { "" }
    );
    files.put(format!("{folder}/{name}"), settings);
    files.put(format!("{folder}/{name}.service"), services::unit(SERVICE, MIRROR, from));
    files.put(
        format!("{folder}/{password}"),
        files.text(&format!("{}/{USER}.password", from.secrets()))?.to_owned(),
    );
    Ok(())
}

fn write_balancer(
    source: &SetUp,
    standby: &SetUp,
    address: &Host,
    to: &str,
    files: &mut Directory,
) -> Outcome<()> {
    let mut haproxy =
        Haproxy::read(files)?.ok_or_else(|| format!("The file {} is missing.", haproxy::FILE))?;
    for (from, into) in
        source.instances.iter().zip(&standby.instances).filter(|(it, _)| it.nodes[0].plain_port().is_some())
    {
        let mut endpoint = haproxy.address(from, files)?;
        endpoint.host = address.clone();
        // A host that was added by hand may lack its line.
        from.nodes.iter().try_for_each(|node| haproxy.add(from, node))?;
        from.nodes.iter().zip(&into.nodes).for_each(|(old, new)| haproxy.replace(old, new));
        haproxy.rebind(into, address)?;
        haproxy.turn(into, &endpoint, into.has_one_address())?;
    }
    files.put(format!("{to}/{}", haproxy::FILE), haproxy.to_string());
    if source.first().has_tls() {
        files.put(format!("{to}/balancer/{}", balancer::CA_FILE), files.text("ca.crt")?.to_owned());
    }
    Ok(())
}

fn steps(options: &Options, source: &SetUp, standby: &SetUp, of_copies: Vec<String>) -> String {
    let mirrored = || standby.instances.iter().filter(|instance| !is_cache(instance));
    let mut steps = vec![format!(
        "Give the running nodes the user of the mirror. All further paths begin in the standby's folder:\n{}\n\tcd {}",
        steps::APPLY,
        options.to
    )];
    steps.extend(of_copies);
    let ordinary =
        source.instances.iter().filter(|it| !is_cache(it)).flat_map(|it| &it.nodes).map(Node::port);
    steps.push(format!(
        "Open the TCP ports {} on the standby's hosts, as in the first region.\nOpen {} between the regions, in both directions.",
        listed(steps::ports(standby.nodes())),
        listed(ordinary.collect::<std::collections::BTreeSet<_>>())
    ));
    let commands = |host: &Host| steps::start("*", standby.nodes_on(host));
    for hosts in options.hosts.chunk_by(|a, b| commands(a) == commands(b)) {
        steps.push(format!(
            "Install Ringslot's package on {}, and copy the folder hosts/HOST there. In it, run as root:\n{}",
            listed(hosts),
            commands(&hosts[0])
        ));
    }
    steps.extend(options.one_address.as_ref().map(|address| {
        format!(
            "Install HAProxy on {address}, and copy the folder balancer there. In it, run as root:\n\
             \tinstall -b -m 644 * /etc/haproxy/\n\
             \tsystemctl restart haproxy"
        )
    }));
    let install = |instance: &Instance| {
        let name = instance.own(MIRROR);
        format!(
            "\n\tinstall -b -m 640 -g ringslot {}.password {INSTALLED}/\n\
             \tinstall -b -m 644 {name} /etc/default/\n\
             \tinstall -b -m 644 {name}.service /etc/systemd/system/\n\
             \tsystemctl enable --now {name}",
            instance.own(USER)
        )
    };
    steps.push(format!(
        "Copy the folder mirror to one of the standby's hosts. In it, run as root:{}",
        mirrored().map(install).collect::<String>()
    ));
    steps.push(steps::status(&standby.instances));
    steps.push("Keep a copy of this folder outside the first region. Its folder backup is for the time after a promotion.".into());
    let promote = |it: &Instance| {
        format!("\n    ringslot promote --standby {}{}", it.seeds(), steps::login(it, "admin"))
    };
    format!(
        "{}\nIf the first region is lost, promote the standby:{}\nApplications then change only the address. secrets/app.url has the standby's URL.\n",
        numbered(steps),
        mirrored().map(promote).collect::<String>()
    )
}

fn folder(text: &str) -> Result<String, &'static str> {
    let is_name = text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    match text {
        "removed" | "mirror" | "balancer" => Err("a set-up uses this name"),
        _ => is_name
            .then(|| text.to_owned())
            .ok_or("a name is like ringslot-standby. You can move the folder afterwards"),
    }
}
