//! `ringslot cluster`: a cluster on this machine, in the foreground, for trying things out.
//!
//!     directories, free ports --> N processes of this program --> all answer
//!         --> first time: epochs, MEET, slots, replicas --> all agree, all say cluster_state:ok
//!         --> print what happens to the cluster --> Ctrl-C --> SIGTERM to all
//!
//! 1. The launcher asks the nodes whether they are joined, and keeps no record of its own. So a second start in the
//!    same directory starts the same cluster, or continues one that was not joined completely.
//! 2. When a node ends before the cluster is up, the launcher ends, too. Later, the launcher prints the loss, and the
//!    other nodes go on: many users start a cluster to see that. A line typed on the terminal starts the lost nodes
//!    again.
//! 3. The launcher leaves no node running: unless it gets SIGKILL, it tells all nodes to stop and waits for them.
//!    Ctrl-C on the terminal does not reach the nodes, because they have process groups of their own. So the launcher
//!    passes it on, and nodes always end in the same way.
//!
//! `node` starts and asks the processes, `view` parses their answers, `events` receives what the user does.
//! `admin_ports` finds ports for the console, and `load` gives it something to show.
//! Not here: other machines, and supervision of a real cluster.

mod admin_ports;
mod events;
mod load;
mod node;
mod view;

use clap::builder::ArgPredicate::IsPresent;
use events::Event;
use node::{Node, quoted};
use runtime::thread;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::error::Error;
use std::io::Write;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use tools::transport::TlsOptions;
use view::{Role, Roles, SLOTS, View};

/// The distance from a node's port to its bus port.
const BUS_OFFSET: u16 = 10_000;
/// How long the launcher waits for a port that a process has used until now.
const PORT_PATIENCE: Duration = Duration::from_secs(2);
/// How long the nodes may take to answer after their start. They may have to share one processor.
const UP_WITHIN: Duration = Duration::from_secs(30);
/// How long the nodes may take to agree on the cluster, in addition to twice the node timeout: until that has passed, a
/// node may be taken for lost.
const AGREE_WITHIN: Duration = Duration::from_secs(60);
/// How long the nodes may take to end.
const END_WITHIN: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);
/// How often the launcher looks for ended nodes, and for changes of the cluster after a loss.
const WATCH: Duration = Duration::from_millis(250);
/// How long a node may take to answer while the cluster is made.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// How long the launcher waits for a node's answer when it can ask other nodes instead.
const SHORT_ANSWER: Duration = Duration::from_secs(1);

/// Options of `ringslot cluster`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The number of primaries
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    #[arg(default_value_if("plain_port", IsPresent, "1"))]
    nodes: u16,
    /// The number of replicas of each primary, which come on top of --nodes
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=10))]
    #[arg(default_value_if("plain_port", IsPresent, "2"))]
    replicas: u16,
    /// The port of the first node; the others take the next ports, and each cluster bus port is 10000 higher
    #[arg(long, default_value_t = 7000, value_parser = clap::value_parser!(u16).range(1..=55_436))]
    port: u16,
    /// The plain port of the first node, for clients that know no cluster; the others take the next ports. This gives one
    /// primary with two replicas
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65_000))]
    plain_port: Option<u16>,
    /// The data directory; a second start with the same directory restarts the same cluster
    #[arg(long, default_value = "./ringslot-cluster")]
    dir: PathBuf,
    /// Data cores of each node
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=64))]
    cores: u8,
    /// The cluster-node-timeout of the nodes, in milliseconds
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u32).range(100..))]
    node_timeout: u32,
    /// The admin port of the first node, for the console and metrics; the others take the next free ports, and 0 gives none
    /// [default: 1000 above --port]
    #[arg(long)]
    admin_port: Option<u16>,
    /// Send a light load to keys that begin with demo:, so that the console has something to show
    #[arg(long)]
    load: bool,
    #[command(flatten)]
    tls: TlsOptions,
}

/// A file for TLS: the directive and the option of redis-cli that name it, and its path.
type TlsFile = (&'static str, &'static str, String);

impl Options {
    /// Returns the plain ports of the nodes that have these ports: none, unless they are asked for. Fails if they cannot be used.
    fn plain_ports(&self, ports: &[u16]) -> Result<Vec<u16>, String> {
        let Some(first) = self.plain_port else { return Ok(Vec::new()) };
        let plain: Vec<u16> = (first..=u16::MAX).take(ports.len()).collect();
        match () {
            () if self.nodes > 1 => Err("Plain ports need one shard: leave out --nodes.".into()),
            () if plain.iter().any(|port| ports.contains(port)) => {
                Err("The plain ports have to be other ones than those of --port.".into())
            }
            () => plain.iter().try_for_each(|&port| port_is_free(port)).map(|()| plain),
        }
    }

    /// Returns the files of `--tls`. The nodes and the launcher use the same ones. Fails if one is missing that the nodes
    /// need.
    fn tls_files(&self) -> Result<Vec<TlsFile>, Box<dyn Error>> {
        let TlsOptions { tls, cacert, cacertdir, cert, key, .. } = &self.tls;
        if *tls && (cert.is_none() || (cacert.is_none() && cacertdir.is_none())) {
            return Err("The nodes need certificates: add --cert, --key, and --cacert or --cacertdir.".into());
        }
        let all = [
            ("--tls-ca-cert-file", "--cacert", cacert),
            ("--tls-ca-cert-dir", "--cacertdir", cacertdir),
            ("--tls-cert-file", "--cert", cert),
            ("--tls-key-file", "--key", key),
        ];
        let mut files = Vec::new();
        for (directive, option, path) in all {
            // Each node has a working directory of its own.
            let path = path.as_ref().map(std::path::absolute).transpose()?;
            files.extend(path.map(|path| (directive, option, path.display().to_string())));
        }
        Ok(files)
    }
}

/// Why the nodes are to be stopped.
enum End {
    /// The user asked for it, by Ctrl-C or a signal.
    Asked,
    Failed(Box<dyn Error>),
}

impl<E: Into<Box<dyn Error>>> From<E> for End {
    fn from(error: E) -> End {
        End::Failed(error.into())
    }
}

/// Runs the cluster until the user ends it. Fails if the cluster cannot be started, or when all nodes have ended.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    // This has to come first, so that no signal comes between the start of a child and the wait for its end.
    thread::prepare_signals()?;
    let mut cluster = Cluster {
        nodes: Vec::new(),
        events: events::listen(),
        hears_lines: true,
        roles: Roles::new(),
        changing_since: None,
    };
    let end = cluster.run(options);
    drop(cluster);
    match end {
        Ok(never) => match never {},
        Err(End::Asked) => {
            say("Stopped.");
            Ok(ExitCode::SUCCESS)
        }
        Err(End::Failed(error)) => Err(error),
    }
}

/// Prints a line. Errors are ignored: a closed pipe must not end the launcher before it has stopped its nodes.
fn say(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

struct Cluster {
    nodes: Vec<Node>,
    events: Receiver<Event>,
    /// Whether the user can type a line.
    hears_lines: bool,
    /// The roles that were printed last.
    roles: Roles,
    /// When the last loss or new start of a node was, until all slots are served again.
    changing_since: Option<Instant>,
}

/// The answers of all nodes at one moment.
struct Picture {
    roles: Roles,
    /// The nodes that answered.
    answered: BTreeSet<u16>,
    /// Whether the nodes that answered have all slots among them, and all say `cluster_state:ok`.
    serves: bool,
}

impl Cluster {
    /// Starts and joins the nodes, and watches them until the end.
    fn run(&mut self, options: &Options) -> Result<Infallible, End> {
        let directory = std::path::absolute(&options.dir)?;
        let (files, transport) = (options.tls_files()?, options.tls.transport()?);
        let ports = ports(options, |port| node::is_known(&directory, port))?;
        ports
            .iter()
            .try_for_each(|&port| port_is_free(port).and_then(|()| port_is_free(port + BUS_OFFSET)))?;
        let plain_ports = options.plain_ports(&ports)?;
        say(&format!("Starting {} nodes in {} ...", ports.len(), directory.display()));
        let more = ["--cores", &options.cores.to_string()].map(String::from).into_iter();
        let timeout = ["--cluster-node-timeout", &options.node_timeout.to_string()].map(String::from);
        let mut more: Vec<String> = more.chain(timeout).collect();
        let mut cli = String::from(if options.tls.tls { "redis-cli --tls" } else { "redis-cli" });
        for (directive, option, path) in files {
            cli += &format!(" {option} {}", quoted(&path));
            more.extend([directive.to_owned(), path]);
        }
        if options.load {
            more.extend(load::DIRECTIVES.map(String::from));
        }
        let is_free = |port| !plain_ports.contains(&port) && admin_ports::is_free(port);
        let mut admin_ports = admin_ports::choose(options.admin_port, &ports, is_free).into_iter();
        for (number, &port) in ports.iter().enumerate() {
            let mut more = more.clone();
            if let Some(plain) = plain_ports.get(number) {
                let directive = if options.tls.tls { "--tls-plain-port" } else { "--plain-port" };
                more.extend(
                    [directive, &plain.to_string(), "--cluster-replicas-vote", "yes"].map(String::from),
                );
            }
            self.nodes.push(Node::start(&directory, port, admin_ports.next(), &more, &transport)?);
        }
        self.until("answer", UP_WITHIN, |nodes| {
            Ok(nodes.iter().all(|node| node.ask(&["PING"], ANSWER_WITHIN).is_ok_and(|reply| reply == "PONG")))
        })?;
        self.join(options, &directory)?;
        let agree_within = AGREE_WITHIN + Duration::from_millis(u64::from(options.node_timeout) * 2);
        self.until("agree on the cluster", agree_within, |nodes| Ok(agree(nodes)))?;
        if plain_ports.len() >= 3 {
            self.until("list their voters", agree_within, |nodes| Ok(nodes.iter().all(has_voters)))?;
        }
        self.print_summary(&directory, &cli)?;
        if let [first, .., last] | [first @ last] = plain_ports[..] {
            let at = ports.iter().position(|&port| self.survivor().is_some_and(|node| node.port == port));
            let port = at.and_then(|at| plain_ports.get(at)).unwrap_or(&first);
            say(&format!("The ports {first} to {last} look like a standalone Redis: {cli} -p {port}\n"));
        }
        self.print_console(options);
        if options.load {
            load::start(ports, transport);
        }
        loop {
            self.watch()?;
        }
    }

    /// Joins the nodes to one cluster, or does the steps that are still missing. Fails if only a part of the slots is
    /// assigned.
    fn join(&mut self, options: &Options, directory: &Path) -> Result<(), End> {
        let before = views(&self.nodes)?;
        let assigned = before.iter().map(View::assigned).max().unwrap_or(0);
        if assigned == SLOTS {
            say("The nodes know each other from before. They are empty: data is kept in memory only.");
        } else if assigned > 0 {
            return Err(format!(
                "{} holds a cluster with only {assigned} of {SLOTS} slots: it was interrupted while being made. Remove \
                 the directory and start again.",
                directory.display()
            )
            .into());
        } else {
            say("Joining them ...");
            // With different epochs the nodes need not resolve conflicts between equal ones. A node takes an epoch only
            // while it knows no other node.
            for (number, (node, view)) in self.nodes.iter().zip(&before).enumerate() {
                if view.roles.len() == 1 && view.config_epoch == 0 {
                    node.ask(&["CLUSTER", "SET-CONFIG-EPOCH", &(number + 1).to_string()], ANSWER_WITHIN)?;
                }
            }
        }
        let count = self.nodes.len();
        if before.iter().any(|view| view.roles.len() < count) {
            let first = self.nodes[0].port.to_string();
            for node in &self.nodes[1..] {
                node.ask(&["CLUSTER", "MEET", "127.0.0.1", &first], ANSWER_WITHIN)?;
            }
            // Slots come last: if the start is interrupted before, the next start can join the nodes.
            self.until("meet", AGREE_WITHIN, |nodes| {
                Ok(views(nodes).is_ok_and(|views| views.iter().all(|view| view.roles.len() >= nodes.len())))
            })?;
        }
        if assigned == 0 {
            let primaries = usize::from(options.nodes);
            for (node, (first, last)) in self.nodes.iter().zip(view::shares(primaries)) {
                let (first, last) = (first.to_string(), last.to_string());
                node.ask(&["CLUSTER", "ADDSLOTSRANGE", &first, &last], ANSWER_WITHIN)?;
            }
        }
        self.add_replicas(usize::from(options.replicas))
    }

    /// Turns nodes without slots into replicas until each primary has as many as are wanted.
    fn add_replicas(&self, wanted: usize) -> Result<(), End> {
        let views = views(&self.nodes)?;
        let own = self.nodes.iter().zip(&views).map(|(node, view)| (node.port, view));
        let roles = own.clone().map(|(port, view)| (port, view.role)).collect();
        let ids: BTreeMap<u16, &str> = own.map(|(port, view)| (port, view.id.as_str())).collect();
        for (replica, primary) in view::new_replicas(&roles, wanted) {
            let node = self.nodes.iter().find(|node| node.port == replica).expect("one of our nodes");
            node.ask(&["CLUSTER", "REPLICATE", ids[&primary]], ANSWER_WITHIN)?;
        }
        Ok(())
    }

    /// Prints the nodes with their roles, and commands to try. `cli` is redis-cli with the options that it needs.
    fn print_summary(&mut self, directory: &Path, cli: &str) -> Result<(), End> {
        self.roles = views(&self.nodes)?.into_iter().flat_map(|view| view.roles).collect();
        say(&format!("\nThe cluster is up: {} nodes, {SLOTS} slots.\n", self.nodes.len()));
        for node in &self.nodes {
            let role = self.roles.get(&node.port).copied().map(view::describe).unwrap_or_default();
            let (port, pid, log) = (node.port, node.pid(), node.log.display());
            say(&format!("  127.0.0.1:{port:<5}  {role:<21}  pid {pid:<8} {log}"));
        }
        let first = self.survivor().unwrap_or(&self.nodes[0]);
        let again = if self.hears_lines { ", Enter starts it again" } else { "" };
        let kill = |node: &Node| {
            (
                format!("kill -9 {}", node.pid()),
                format!("ends the node {}, to see what happens{again}", node.port),
            )
        };
        let lines = [
            Some((
                format!("{cli} -c -p {}", first.port),
                "talks to it; -c follows keys to their nodes".into(),
            )),
            self.victim().map(kill),
            Some(("Ctrl-C".into(), "stops all nodes; the same command starts them again, empty".into())),
            Some((
                format!("rm -r {}", quoted(&directory.to_string_lossy())),
                "forgets the cluster, once it is stopped".into(),
            )),
        ];
        let lines: Vec<(String, String)> = lines.into_iter().flatten().collect();
        let width = lines.iter().map(|(what, _)| what.len()).max().unwrap_or(0) + 2;
        say("");
        lines.iter().for_each(|(what, does): &(String, String)| say(&format!("  {what:width$}{does}")));
        if self.nodes.iter().any(|node| self.roles.get(&node.port) == Some(&Role::Primary { slots: 0 })) {
            let port = first.port;
            say(&format!(
                "\nPrimaries without slots get some by\n  \
                 {cli} --cluster rebalance 127.0.0.1:{port} --cluster-use-empty-masters"
            ));
        }
        say("");
        Ok(())
    }

    /// Returns the node that the user is invited to kill: the last primary with slots whose end leaves a node, and a console if there is any.
    fn victim(&self) -> Option<&Node> {
        let has_slots =
            |node: &&Node| matches!(self.roles.get(&node.port), Some(Role::Primary { slots: 1.. }));
        self.nodes.iter().rev().filter(has_slots).find(|node| self.other_than(Some(*node)).is_some())
    }

    /// Returns the node whose port and console are named to the user.
    fn survivor(&self) -> Option<&Node> {
        self.other_than(self.victim())
    }

    /// Returns the first node but this one. If some node has a console, it is such a node.
    fn other_than(&self, left_out: Option<&Node>) -> Option<&Node> {
        let has_console = self.nodes.iter().any(|node| node.admin_port.is_some());
        let mut others = self.nodes.iter().filter(|node| left_out.is_none_or(|it| it.port != node.port));
        others.find(|node| node.admin_port.is_some() || !has_console)
    }

    /// Prints where the console is, and how to give it something to show.
    fn print_console(&self, options: &Options) {
        let Some(port) = self.survivor().and_then(|node| node.admin_port) else {
            if options.admin_port != Some(0) {
                say("There is no console: its ports are taken. Choose others with --admin-port.\n");
            }
            return;
        };
        let (scheme, needs) = match options.tls.tls {
            true => ("https", " (for a browser with a client certificate)"),
            false => ("http", ""),
        };
        say(&format!("The console is at {scheme}://127.0.0.1:{port}/{needs}"));
        say(match options.load {
            true => "A light load runs on keys that begin with demo:.\n",
            false => "For some load to look at, start with --load (make cluster LOAD=yes).\n",
        });
    }

    /// Waits until `holds` is true. Fails if a node ends, if the user wants to stop, or if the time `within` has
    /// passed; `what` names the condition in the error.
    fn until(
        &mut self,
        what: &str,
        within: Duration,
        mut holds: impl FnMut(&[Node]) -> Result<bool, End>,
    ) -> Result<(), End> {
        let deadline = Instant::now() + within;
        while !holds(&self.nodes)? {
            self.wait_for_event(POLL)?;
            for node in &mut self.nodes {
                if let Some(status) = node.newly_ended() {
                    return Err(node.describe_end(status, true).into());
                }
            }
            if Instant::now() > deadline {
                let logs = self.nodes.iter().map(Node::end_of_log).collect::<String>();
                return Err(format!("The nodes did not {what} within {} s.\n{logs}", within.as_secs()).into());
            }
        }
        Ok(())
    }

    /// Waits for the user, but not longer than `time`. Returns whether a line was typed. Fails if the user wants to
    /// stop.
    fn wait_for_event(&mut self, time: Duration) -> Result<bool, End> {
        match self.events.recv_timeout(time) {
            Ok(Event::Line) => return Ok(true),
            Ok(Event::NoMoreLines) => self.hears_lines = false,
            Err(RecvTimeoutError::Timeout) => {}
            Ok(Event::Stop) | Err(RecvTimeoutError::Disconnected) => return Err(End::Asked),
        }
        Ok(false)
    }

    /// Looks once at a cluster that is up. Prints which nodes were lost and how the roles have changed, and starts lost
    /// nodes if the user has typed a line. Fails when all nodes have ended.
    fn watch(&mut self) -> Result<(), End> {
        if self.wait_for_event(WATCH)? {
            self.start_lost();
        }
        let ended: Vec<(u16, String)> = self
            .nodes
            .iter_mut()
            .filter_map(|node| {
                let status = node.newly_ended()?;
                Some((node.port, node.describe_end(status, !node::was_asked_to_end(status))))
            })
            .collect();
        if ended.is_empty() && self.changing_since.is_none() {
            return Ok(());
        }
        let picture = self.look();
        for change in view::changes(&self.roles, &picture.roles) {
            let since = self.changing_since.map(|since| since.elapsed().as_secs_f32());
            let after = since.map(|since| format!(", after {since:.1} s")).unwrap_or_default();
            say(&format!("{change}{after}."));
        }
        self.roles = picture.roles;
        for (port, end) in &ended {
            say(&format!("\n{end}\n{}", view::consequence(*port, &self.roles, &picture.answered)));
        }
        if !self.nodes.iter_mut().any(Node::runs) {
            return Err("All nodes have ended.".into());
        }
        if !ended.is_empty() {
            self.tell_how_to_start(&ended);
            self.changing_since = Some(Instant::now());
        } else if picture.serves {
            say("All slots are served (cluster_state:ok).");
            self.changing_since = None;
        }
        Ok(())
    }

    fn tell_how_to_start(&self, ended: &[(u16, String)]) {
        if self.hears_lines {
            return say("Press Enter to start it again, empty.");
        }
        say("This starts it again, empty:");
        let lost = self.nodes.iter().filter(|node| ended.iter().any(|(port, _)| *port == node.port));
        lost.for_each(|node| say(&format!("  {}", node.command_line())));
    }

    /// Starts all nodes that have ended.
    fn start_lost(&mut self) {
        for node in &mut self.nodes {
            if node.runs() {
                continue;
            }
            match node.start_again() {
                Ok(()) => {
                    say(&format!("\nNode {} is started again, as pid {}.", node.port, node.pid()));
                    self.changing_since = Some(Instant::now());
                }
                Err(error) => say(&format!("\nNode {} cannot be started: {error}", node.port)),
            }
        }
    }

    /// Asks all nodes for their roles. For a node that does not answer, takes the role that the others know.
    fn look(&mut self) -> Picture {
        let running = self.nodes.iter_mut().filter_map(|node| node.runs().then_some(node.port)).collect();
        let answers: Vec<(&Node, View)> =
            self.nodes.iter().filter_map(|node| Some((node, node.view(SHORT_ANSWER).ok()?))).collect();
        let answered: BTreeSet<u16> = answers.iter().map(|(node, _)| node.port).collect();
        let own: Roles = answers.iter().map(|(node, view)| (node.port, view.role)).collect();
        let serves = view::assigned(&own) == SLOTS
            && answered.is_superset(&running)
            && answers.iter().all(|(node, view)| view.ok && node.is_linked(SHORT_ANSWER));
        let mut roles = self.roles.clone();
        roles.extend(answers.iter().flat_map(|(_, view)| view.roles.iter()));
        roles.extend(own);
        Picture { roles, answered, serves }
    }
}

impl Drop for Cluster {
    /// Tells all nodes to end, again and again until they have ended. A primary that is told once lets a replica take
    /// over first, which is useless here; a primary that is told twice ends at once. Nodes that take too long are
    /// killed, and so are all nodes when the user asks for the end once more.
    fn drop(&mut self) {
        let running = self.nodes.iter_mut().filter_map(|node| node.runs().then_some(())).count();
        if running == 0 {
            return;
        }
        say(&format!("Stopping {running} nodes ..."));
        let deadline = Instant::now() + END_WITHIN;
        while self.nodes.iter_mut().any(Node::runs) {
            self.nodes.iter_mut().for_each(Node::terminate);
            let impatient = self.events.recv_timeout(POLL) == Ok(Event::Stop);
            if impatient || Instant::now() > deadline {
                for node in self.nodes.iter_mut().filter_map(|node| node.runs().then_some(node)) {
                    say(&format!("Node {} (pid {}) does not end and is killed.", node.port, node.pid()));
                    node.kill();
                }
            }
        }
    }
}

/// Returns the ports of all nodes. There are as many as the options ask for. If the directory has more nodes, these are
/// started, too, because the cluster needs all of them. Fails if a bus port would be above 65535.
fn ports(options: &Options, is_known: impl Fn(u16) -> bool) -> Result<Vec<u16>, String> {
    let wanted = options.nodes * (1 + options.replicas);
    let last = u32::from(options.port) + u32::from(wanted) - 1;
    if last + u32::from(BUS_OFFSET) > u32::from(u16::MAX) {
        return Err(format!("{wanted} nodes from port {} on need bus ports above 65535.", options.port));
    }
    let known = (options.port..=u16::MAX - BUS_OFFSET).take_while(|&port| is_known(port)).count();
    Ok((options.port..).take(known.max(usize::from(wanted))).collect())
}

fn views(nodes: &[Node]) -> Result<Vec<View>, Box<dyn Error>> {
    nodes.iter().map(|node| node.view(ANSWER_WITHIN)).collect()
}

/// Returns whether all nodes see the same cluster and serve, and all replicas have their primaries' data.
fn agree(nodes: &[Node]) -> bool {
    let Ok(views) = views(nodes) else { return false };
    views.iter().all(|view| view.ok && view.roles == views[0].roles)
        && views[0].roles.len() >= nodes.len()
        && nodes.iter().all(|node| node.is_linked(ANSWER_WITHIN))
}

/// Returns whether a node knows that the replicas vote.
fn has_voters(node: &Node) -> bool {
    node.ask(&["CLUSTER", "INFO"], ANSWER_WITHIN).is_ok_and(|info| info.matches("state=up").count() >= 3)
}

/// Fails if a port cannot be used. Waits for a port that is still taken, but not longer than [`PORT_PATIENCE`].
fn port_is_free(port: u16) -> Result<(), String> {
    let until = Instant::now() + PORT_PATIENCE;
    loop {
        match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Ok(_) => return Ok(()),
            // The sockets of a process that had an io_uring are closed some time after its end.
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && Instant::now() < until => {
                std::thread::sleep(POLL);
            }
            Err(error) => {
                return Err(format!(
                    "Port {port} cannot be used: {error}. Stop what has it, or choose other ports with --port \
                     (make cluster PORT=...)."
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_with_more_nodes_has_all_of_them_started() {
        let options = |nodes, replicas, port| Options {
            nodes,
            replicas,
            port,
            plain_port: None,
            dir: "x".into(),
            cores: 1,
            node_timeout: 5000,
            admin_port: None,
            load: false,
            tls: TlsOptions::default(),
        };
        let (none, six) = (|_| false, |port| (7000..7006).contains(&port));
        assert_eq!(ports(&options(3, 0, 7000), none), Ok((7000..7003).collect()));
        assert_eq!(ports(&options(3, 1, 7000), none), Ok((7000..7006).collect()));
        assert_eq!(ports(&options(3, 0, 7000), six), Ok((7000..7006).collect()));
        assert_eq!(ports(&options(8, 0, 7000), six), Ok((7000..7008).collect()));
        assert_eq!(ports(&options(3, 0, 8000), six), Ok((8000..8003).collect()));
        assert_eq!(ports(&options(100, 0, 55_436), none).map(|ports| ports.len()), Ok(100));
        assert!(ports(&options(50, 1, 55_437), none).is_err());
    }
}
