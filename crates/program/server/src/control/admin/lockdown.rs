//! Gives a node without a password the user `default` of its cluster, and holds anonymous changes back until then. `acl::lockdown`
//! decides. The empty file `nodes.conf.closed` exists while the node is wary.

use super::Admin;
use crate::control::storage::places::beside_nodes_conf;
use crate::messages::{Membership, ToAdmin, ToBus};
use acl::lockdown::{ASK_AGAIN, Lockdown, Origin, Reaction, Verdict};
use cluster::NodeId;
use commands::exec::ControlAction;
use commands::{Table, acl_catalog};
use config::Config;
use node::ControlRequest;
use runtime::control::{Ctx, read_file, remove_file, replace_secret_file, unless_missing};
use runtime::mailbox::Sender;
use state::error::CommandError;
use state::facts::NodeFacts;
use std::path::PathBuf;

/// How many requests may wait until the node has heard its cluster. Further ones get an error.
const MOST_HELD: usize = 256;

/// This node's part in the protocol.
pub struct Guard {
    pub state: Lockdown<NodeId>,
    file: PathBuf,
    has_file: bool,
    /// Whether the log has been told that the file cannot be changed.
    has_complained: bool,
    held: Vec<ControlRequest>,
    /// Whether a [`ToAdmin::AskAgain`] is on its way.
    has_timer: bool,
    /// The configuration of the last lockdown, and how many threads lack it. Their anonymous clients can still send changes.
    closing: (u64, usize),
    /// Whether the log has been told that the node lacks the password of its cluster.
    has_warned: bool,
}

impl Guard {
    /// Returns a guard if the node shares changes. Then its bus is authenticated and encrypted, as hashes of passwords need.
    pub fn load(config: &Config, facts: &NodeFacts, membership: Option<Membership>) -> Option<Guard> {
        (config.acl_cluster() || config.config_cluster()).then(|| {
            let file = beside_nodes_conf(config, b".closed");
            let has_file = !matches!(unless_missing(read_file(&file)), Ok(None));
            let mut guard = Guard {
                state: Lockdown::new(is_open(config), has_file),
                file,
                has_file,
                has_complained: false,
                held: Vec::new(),
                has_timer: false,
                closing: (0, 0),
                has_warned: false,
            };
            guard.handle_membership(membership.unwrap_or_default(), config, facts);
            guard
        })
    }

    /// Takes the node's place in its cluster, and puts the verdict in force at once.
    fn handle_membership(&mut self, membership: Membership, config: &Config, facts: &NodeFacts) {
        let joins = membership.is_alone() && config.cluster_join().next().is_some();
        self.state.handle_membership(membership.knows_others, joins);
        self.enforce(facts);
    }

    /// Puts the verdict in force, and returns it.
    fn enforce(&mut self, facts: &NodeFacts) -> Verdict {
        let lacks_password = self.state.verdict() == Verdict::Refuse;
        let verdict = if self.closing.1 > 0 { Verdict::Refuse } else { self.state.verdict() };
        facts.change_gate.set(verdict, self.state.is_wary());
        if !std::mem::replace(&mut self.has_warned, lacks_password) && lacks_password {
            tracing::warn!(
                "This node has no password, and its cluster has or had one. Anybody can use its data, but not change users, directives or functions. Add 'requirepass' or the users to its configuration"
            );
        }
        verdict
    }

    /// Notes that the configuration with this number goes to so many threads.
    pub fn note_published(&mut self, before: &Config, next: &Config, version: u64, threads: usize) {
        let is_lockdown = next.users().lockdowns() > before.users().lockdowns();
        self.state.handle_users(is_open(next), is_lockdown);
        if is_lockdown {
            self.closing = (version, threads);
        }
    }

    /// Notes that a thread uses the configuration with this number.
    pub fn note_applied(&mut self, version: u64) {
        if self.closing.0 == version {
            self.closing.1 = self.closing.1.saturating_sub(1);
        }
    }

    /// Returns whether this configuration closes a node whose anonymous clients are not trusted.
    pub fn is_lockdown(&self, next: &Config) -> bool {
        self.state.verdict() != Verdict::Take && !is_open(next)
    }

    /// Keeps a request until the node has heard its cluster. Gives it back if it cannot wait.
    pub fn hold(&mut self, request: ControlRequest) -> Option<ControlRequest> {
        if self.state.verdict() != Verdict::Wait || self.held.len() == MOST_HELD {
            return Some(request);
        }
        self.held.push(request);
        None
    }

    /// A second has passed.
    pub async fn handle_tick(&mut self, cx: &Ctx) {
        self.state.handle_tick();
        let (is_wary, file) = (self.state.is_wary(), self.file.clone());
        if is_wary == self.has_file {
            return;
        }
        let change = move || match is_wary {
            true => replace_secret_file(&file, b""),
            false => unless_missing(remove_file(&file)).map(drop),
        };
        match cx.spawn_io(change).await {
            Ok(()) => (self.has_file, self.has_complained) = (is_wary, false),
            Err(_) if self.has_complained => {}
            Err(error) => {
                self.has_complained = true;
                tracing::warn!(
                    "{} cannot be changed, which is tried each second: {error}",
                    self.file.display()
                );
            }
        }
    }
}

/// Returns whether a client without a password may change users or directives.
pub fn is_open(config: &Config) -> bool {
    let rows = ["acl|setuser", "config|set"].map(|name| Table::standard().find_full_name(name.as_bytes()));
    let users = config.users();
    !users.need_login()
        && rows.into_iter().flatten().any(|(index, _)| users.default_user().has_command(index.into(), 0))
}

impl Admin {
    /// Fails if a command with these actions, which leads to `next`, is an anonymous change that the node does not take.
    pub(super) fn check_change(
        &self,
        user: acl::UserId,
        actions: &[ControlAction],
        next: &Config,
    ) -> Result<(), CommandError> {
        // Users count without `acl-cluster`, too: a client could log in as one that it has made.
        let is_change = |action: &ControlAction| match action {
            ControlAction::ShareUsers(_) => true,
            ControlAction::ShareDirectives(ids) => !ids.is_empty(),
            _ => false,
        };
        match &self.lockdown {
            Some(guard)
                if actions.iter().any(is_change)
                    && !guard.state.is_default_of_cluster(next.users().default_user()) =>
            {
                self.facts.change_gate.check(user)
            }
            _ => Ok(()),
        }
    }

    /// Takes what the cluster's executor tells of this node. A node that has joined closes the gate before it shares anything.
    pub(super) async fn note_place_for_lockdown(&mut self, membership: Membership) {
        let Some(guard) = &mut self.lockdown else { return };
        guard.handle_membership(membership, &self.config, &self.facts);
        self.ask_for_password().await;
    }

    /// After each event: puts the verdict in force, and runs the requests that have waited for it.
    pub(super) async fn follow_verdict(&mut self, cx: &Ctx, inbox: &Sender<ToAdmin>) {
        let Some(guard) = &mut self.lockdown else { return };
        if guard.enforce(&self.facts) != Verdict::Wait {
            for request in std::mem::take(&mut guard.held) {
                self.request(cx, request.core, request).await;
            }
        } else if !std::mem::replace(&mut guard.has_timer, true) {
            let (timer, inbox) = (cx.clone(), inbox.clone());
            cx.spawn_kept(async move {
                timer.sleep(ASK_AGAIN).await;
                let _ = inbox.push(ToAdmin::AskAgain).await;
            });
        }
    }

    /// Repeats the question, because links come up one by one.
    pub(super) async fn ask_again(&mut self) {
        let Some(guard) = &mut self.lockdown else { return };
        guard.has_timer = false;
        guard.state.handle_pause();
        if guard.state.verdict() == Verdict::Wait {
            self.ask_for_password().await;
        }
    }

    /// Asks the other nodes for their user `default`, if this node is open.
    pub(super) async fn ask_for_password(&self) {
        if let (Some(question), Some(bus)) =
            (self.lockdown.as_ref().and_then(|it| it.state.question()), &self.bus)
        {
            let _ = bus.push(ToBus::Lockdown(question)).await;
        }
    }

    /// Takes another node's question or answer.
    pub(super) async fn receive_lockdown(&mut self, from: Origin<NodeId>, text: &[u8]) {
        let (Some(lockdown), Some(bus)) = (&mut self.lockdown, &self.bus) else { return };
        match lockdown.state.handle_message(from, text, self.config.users().default_user()) {
            None => {}
            Some(Reaction::Answer(answer)) => drop(bus.push(ToBus::Lockdown(answer)).await),
            Some(Reaction::Close(entry)) => {
                let mut config = Config::clone(&self.config);
                let context = config.acl_context(acl_catalog());
                let complaints = acl::sharing::apply([&entry], config.users_mut(), context);
                // Another version may judge the same rules otherwise, and clients must not be closed each second.
                if is_open(&config) {
                    return;
                }
                complaints.iter().for_each(|complaint| tracing::warn!("{complaint}"));
                tracing::warn!(
                    "This node has no password, unlike most of its cluster, so it takes their user 'default'. Add 'requirepass' or the users to its configuration. A rolling restart cannot remove a password: for that, send CONFIG SET requirepass \"\" to all nodes"
                );
                config.users_mut().note_lockdown();
                self.publish(config).await;
            }
        }
    }
}
