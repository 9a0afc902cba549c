//! The steps that several changes have in common.

use super::services::BACKUP;
use super::set_up::{Instance, Node, SetUp};
use crate::init::INSTALLED;
use crate::init::layout::BUS_OFFSET;
use std::collections::BTreeSet;

pub const APPLY: &str = "\tringslot init apply";

/// Returns the commands that install these files, and start the nodes of one host.
pub fn start<'n>(files: &str, nodes: impl Iterator<Item = &'n Node>) -> String {
    let (mut text, mut units) =
        (format!("\tinstall -b -m 660 -g ringslot {files} {INSTALLED}/\n"), String::new());
    for node in nodes {
        text += &format!("\tringslot check {INSTALLED}/{}.conf\n", node.stem);
        units += &format!(" {}", node.unit());
    }
    format!("{text}\tsystemctl enable --now{units}")
}

/// Returns all ports at which these nodes listen.
pub fn ports<'n>(nodes: impl Iterator<Item = &'n Node>) -> BTreeSet<u16> {
    let of_node = |node: &Node| {
        let bus = node
            .conf
            .number("cluster-port")
            .filter(|&port| port != 0)
            .or(node.port().checked_add(BUS_OFFSET));
        let bus = bus.filter(|_| node.conf.is_on("cluster-enabled"));
        [Some(node.port()), node.conf.number("port"), bus, node.plain_port(), node.conf.number("admin-port")]
    };
    nodes.flat_map(of_node).flatten().filter(|&port| port != 0).collect()
}

/// Returns the options by which a tool logs in as a user.
pub fn login(instance: &Instance, user: &str) -> String {
    let tls = if instance.has_tls() { " --tls --cacert ca.crt" } else { "" };
    format!("{tls} --user {user} --password-file {}/{user}.password", instance.secrets())
}

pub fn status<'i>(instances: impl IntoIterator<Item = &'i Instance>) -> String {
    let command =
        |it: &Instance| format!("\n\tringslot status --cluster {}{}", it.seeds(), login(it, "monitor"));
    "See whether all is well:".to_owned() + &instances.into_iter().map(command).collect::<String>()
}

/// Returns whether applications use the load balancer.
pub fn has_balancer(set_up: &SetUp) -> bool {
    set_up.instances.iter().any(Instance::has_one_address)
}

/// Returns the step that gives the load balancer its new file.
pub fn balancer(is_running: bool) -> String {
    let (remark, action) = match is_running {
        true => (
            "The reload closes all connections after five seconds, so first stop workers that take jobs by BRPOP.\n",
            "reload",
        ),
        false => ("", "enable --now"),
    };
    format!(
        "{remark}Copy the folder balancer to the load balancer. In it, run as root:\n\
         \tinstall -b -m 644 * /etc/haproxy/\n\
         \tsystemctl {action} haproxy"
    )
}

/// Returns the commands that start the daily backups of an instance.
pub fn backups(instance: &Instance) -> String {
    let name = instance.own(BACKUP);
    let units = match instance.name {
        Some(_) => format!("\tinstall -b -m 644 {name}.service {name}.timer /etc/systemd/system/\n"),
        None => String::new(),
    };
    format!(
        "\tinstall -b -m 600 {name} /etc/default/\n{units}\
         \tsystemctl start {name}.service\n\
         \tsystemctl enable --now {name}.timer"
    )
}
