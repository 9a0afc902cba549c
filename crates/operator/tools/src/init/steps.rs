//! Tells the operator what to do with the files.

use super::INSTALLED;
use super::layout::{BUS_OFFSET, Layout, Node};

/// Returns the numbered steps, and the addresses of the set-up.
pub fn text(layout: &Layout<'_>) -> String {
    let mut steps = vec![firewall(layout), start(layout)];
    steps.extend(layout.options.one_address.as_ref().map(|address| {
        format!(
            "Install HAProxy on {}, and copy the folder balancer there. In it, run as root:\n\
             \tinstall -b -m 644 * /etc/haproxy/\n\
             \tsystemctl restart haproxy",
            address.host
        )
    }));
    let (tls, cacert) =
        if layout.options.tls { (" --tls --cacert ca.crt", "&cacert=ca.crt") } else { ("", "") };
    let (scheme, seeds) = (layout.scheme(), layout.seeds());
    steps.extend([
        format!(
            "See whether all is well:\n\
             \tringslot status --cluster {seeds}{tls} --user monitor --password-file secrets/monitor.password"
        ),
        format!(
            "If you come from a running Redis, copy and follow it until you switch:\n\
             \tringslot mirror --from redis://OLD-HOST:6379 --to '{scheme}://admin@{seeds}?password-file=secrets/admin.password{cacert}'"
        ),
        backups(layout),
        "Keep the folder secrets in a safe place. The passwords cannot be read from the nodes.".into(),
    ]);
    numbered(steps) + "\n" + &addresses(layout, "secrets")
}

/// Returns steps as a list. In a step, a line that begins with a tab is a command.
pub fn numbered(steps: Vec<String>) -> String {
    let item = |(number, step): (u32, String)| {
        format!("{number}. {}\n", step.replace('\n', "\n   ").replace('\t', "    "))
    };
    (1..).zip(steps).map(item).collect()
}

/// Returns a text for each node of one host, with this separator between them.
fn for_each_node(layout: &Layout<'_>, separator: &str, text: impl Fn(&Node<'_>) -> String) -> String {
    layout.on_one_host().iter().map(text).collect::<Vec<_>>().join(separator)
}

pub fn firewall(layout: &Layout<'_>) -> String {
    let ports = |port: fn(&Node<'_>) -> u16| for_each_node(layout, ",", |node| port(node).to_string());
    let mut text = "Open these TCP ports on each host:\n".to_owned();
    if layout.options.one_address.is_some() {
        text += &format!("\t{} for the load balancer\n", layout.options.plain_port);
        text += &format!("\t{} for operators\n", ports(|node| node.port));
    } else {
        text += &format!("\t{} for applications and operators\n", ports(|node| node.port));
    }
    if layout.is_cluster() {
        text += &format!(
            "\t{},{} for the other hosts\n",
            ports(|node| node.port),
            ports(|node| node.port + BUS_OFFSET)
        );
    }
    text + &format!("\t{} for the console and Prometheus", ports(|node| node.admin_port))
}

fn start(layout: &Layout<'_>) -> String {
    let mut text = format!(
        "Install Ringslot's package on each host, and copy the folder hosts/HOST there. In it, run as root:\n\
         \tinstall -b -m 660 -g ringslot * {INSTALLED}/\n\
         {}\n\
         \tsystemctl enable --now {}",
        for_each_node(layout, "\n", |node| format!("\tringslot check {INSTALLED}/{}", layout.file_of(node))),
        for_each_node(layout, " ", |node| layout.unit_of(node))
    );
    if layout.on_one_host().len() > 1 && layout.options.cores.is_none() {
        text += "\nThe nodes of a host share its processors. Divide these among them with a line `cores N` in each file.";
    }
    if let Some(witness) = layout.nodes.iter().find(|node| node.is_witness) {
        text += &format!("\n{} runs a witness, which votes and has no data.", witness.host);
    }
    text
}

fn backups(layout: &Layout<'_>) -> String {
    let remote = match layout.options.backup_to {
        Some(_) => "Define the remote of rclone in its file",
        None => "Backups stay on that host until its file has --copy-to",
    };
    format!(
        "For daily backups, copy the folder backup to one host. {remote}.\nIn that folder, run as root:\n\
         \tinstall -b -m 600 ringslot-backup /etc/default/\n\
         \tsystemctl start ringslot-backup.service\n\
         \tsystemctl enable --now ringslot-backup.timer"
    )
}

/// Returns the addresses of a set-up whose passwords are in this folder.
pub fn addresses(layout: &Layout<'_>, secrets: &str) -> String {
    let mut text = format!(
        "URL for applications: {}\n    {secrets}/app.url has it with the password.\n",
        layout.url("PASSWORD")
    );
    let needs_cluster_client = layout.is_cluster() && layout.options.one_address.is_none();
    if layout.options.tls && !needs_cluster_client {
        // The URL itself cannot have these options, because go-redis refuses those that it does not know.
        text += "    For Celery, append ?ssl_cert_reqs=required&ssl_ca_certs=ca.crt to it.\n";
    }
    if needs_cluster_client {
        text += &format!(
            "    Applications need a cluster client, with the seeds {}. For other clients, use --one-address.\n",
            layout.seeds()
        );
    }
    let (scheme, remark) = match layout.options.tls {
        true => ("https", "Clients have to trust ca.crt."),
        false => ("http", "Without --tls, passwords and data cross the network unencrypted."),
    };
    let console = layout.nodes[0].host.at(layout.nodes[0].admin_port);
    format!("{text}    {remark}\nConsole: {scheme}://{console}, as the user monitor or admin\n")
}
