//! The admin executor: changes the configuration, writes files, gets memory for the cores, and stops the node. No other
//! thread changes the configuration.
//!
//! ```text
//!     CONFIG SET: core --request--> here: change a copy, publish version n --> all cores, the bus
//!                 core <--- +OK --- when all have acknowledged n (rule R3) <-------'
//! ```
//!
//! 1. A reply that depends on a configuration leaves when every core and the bus use it.
//! 2. A command works on a copy of the configuration. So a command that fails changes nothing.
//! 3. A new configuration may need other listeners or more open files. These changes are made before it is published.
//!    The cores get changes of listeners first: when they acknowledge the configuration, no core listens on an old
//!    address.
//! 4. New chunks of memory are populated, and dictionaries trained, on a thread of this executor, because that would delay a data core.

mod drain;
mod ending;
mod files_read;
mod indexes;
mod ledger_driver;
mod lockdown;
mod published;
mod record_file;
mod settings;
mod users;

pub use indexes::SharedIndexes;
pub use published::Published;
pub use settings::{SharedSettings, lay_over as lay_cluster_settings_over};
pub use users::load_at_start as load_users_at_start;

use super::certificates;
use super::dial::Dialer;
use super::migrate::Carrier;
use super::storage::check_directory;
use super::storage::places::path;
use crate::core::lines::Lines;
use crate::encryption::Tls;
use crate::listening::{Addresses, ClearPorts};
use crate::messages::{Inbound, Membership, ToAdmin, ToBus, ToHub};
use crate::supervision::Supervisor;
use crate::{listening, start};
use commands::exec::ControlAction;
use commands::{ControlExec, Run, Table};
use config::{Config, SetError, Shutdown};
use drain::Drain;
use ending::Ending;
use node::{ControlRequest, FromControl};
use peer_client::Purpose;
use resp::{Args, Reply};
use runtime::clock::mono_us;
use runtime::control::{Ctx, Durability, Executor, ExecutorError, Worker, replace_file, spawn_executor};
use runtime::data::ListenerChange;
use runtime::mailbox::{Receiver, Sender};
use runtime::memory_limit::MemoryLimits;
use state::facts::{NodeFacts, ProcessFacts};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// How often a node that stops looks whether clients are left to be redirected.
const LOOK_FOR_CLIENTS: Duration = Duration::from_millis(20);
/// How long CONFIG SET waits for new listeners, which may need a name server. Signals wait meanwhile.
const OPEN_WITHIN: Duration = Duration::from_secs(3);

/// How often the limit of a container is read. It can change while the node runs.
const READ_LIMITS_EVERY_S: u64 = 10;

/// What the executor needs at its start.
pub struct Parts {
    /// The configuration in force.
    pub config: Arc<Config>,
    /// Gets each new configuration.
    pub published: Arc<Published>,
    /// What the ACL file and the ledger of `acl-cluster` say.
    pub stored_users: users::StoredUsers,
    /// The ledger of `config-cluster`.
    pub shared_settings: Option<SharedSettings>,
    /// The ledger of indexes, in cluster mode.
    pub shared_indexes: Option<SharedIndexes>,
    /// The file that CONFIG REWRITE writes.
    pub config_file: Option<PathBuf>,
    /// Facts of the node that do not change.
    pub facts: Arc<NodeFacts>,
    /// The mailboxes of the cores.
    pub cores: Vec<Sender<Inbound>>,
    /// The mailbox of the cluster's executor, in cluster mode.
    pub bus: Option<Sender<ToBus>>,
    /// The node's place in its cluster at the start, in cluster mode.
    pub membership: Option<Membership>,
    /// The mailbox of the hub, and what the hub needs at its start.
    pub hub: (Sender<ToHub>, super::hub::Parts),
    /// This executor's mailbox.
    pub inbox: Receiver<ToAdmin>,
    /// A sender to this executor's mailbox, for its timer.
    pub sender: Sender<ToAdmin>,
    /// Gets the reason if the node cannot go on.
    pub failure: Arc<OnceLock<String>>,
    /// Whether the node has stored data, which is being loaded.
    pub is_loading: bool,
    /// The certificates in force.
    pub tls: Arc<Tls>,
}

/// Starts the executor, and on it the hub.
pub fn start(parts: Parts) -> Result<Executor, ExecutorError> {
    // The first verdict has to be in force before a core has clients.
    let lockdown = lockdown::Guard::load(&parts.config, &parts.facts, parts.membership);
    // Writes wake this executor, and with epoll a wake-up costs a fraction of what it costs with io_uring.
    spawn_executor("admin", runtime::Backend::Epoll, move |cx| run(cx, parts, lockdown))
}

/// The executor's state.
struct Admin {
    config: Arc<Config>,
    published: Arc<Published>,
    shared_users: Option<users::SharedUsers>,
    shared_settings: Option<SharedSettings>,
    shared_indexes: Option<SharedIndexes>,
    lockdown: Option<lockdown::Guard>,
    /// What the ACL file said when it was last read or written.
    filed_users: acl::Filed,
    config_file: Option<PathBuf>,
    facts: Arc<NodeFacts>,
    cores: Vec<Sender<Inbound>>,
    bus: Option<Sender<ToBus>>,
    hub: Sender<ToHub>,
    tls: Arc<Tls>,
    /// The addresses at which the cores listen. `None` until [`ToAdmin::Listens`] tells them, and on simulated hosts.
    addresses: Option<Addresses>,
    has_started: bool,
    /// The addresses at which they have listened, and which perhaps not all of them have left.
    former_addresses: Vec<SocketAddr>,
    /// Whether the stored data is being loaded.
    is_loading: bool,
    /// The service manager that has to be told when the node is ready, and when it stops.
    supervisor: Supervisor,
    /// The number of the last published configuration.
    version: u64,
    waiting: VecDeque<Waiting>,
    /// The memory that the process may use.
    memory: MemoryLimits,
    /// How the node has been told to stop.
    stops: Option<Shutdown>,
    /// Whether a signal has begun the stop, or has come since.
    has_signal: bool,
    /// Whether the stop waits for the cluster to find a successor.
    awaits_successor: bool,
    ending: Ending,
    /// The lines in which the cores count their clients.
    lines: Arc<Lines>,
    /// The thread that opens listeners.
    opener: Worker,
    /// Clients that sent SHUTDOWN ABORT, with their cores and replies, until the hub has given up the stop.
    said_abort: Vec<(u8, node::ConnId, Reply)>,
    /// Why the process ends, if that is an error.
    failure: Arc<OnceLock<String>>,
    /// Clients that sent SHUTDOWN, with their cores. They get no reply: their connections are closed.
    said_shutdown: Vec<(u8, node::ConnId)>,
}

/// A reply that waits until all cores and the bus have acknowledged a configuration.
struct Waiting {
    version: u64,
    /// How many acknowledgements are missing.
    missing: usize,
    core: u8,
    conn: node::ConnId,
    reply: Reply,
}

/// Handles messages until the node has to stop, and then stops the cores.
async fn run(cx: Ctx, parts: Parts, lockdown: Option<lockdown::Guard>) {
    let Parts { config, config_file, facts, cores, bus, hub, mut inbox, sender, failure, is_loading, .. } =
        parts;
    let lines = Arc::clone(&hub.1.lines);
    super::hub::start(&cx, hub.1);
    let mut admin = Admin {
        lockdown,
        config,
        published: parts.published,
        shared_users: parts.stored_users.shared,
        shared_settings: parts.shared_settings,
        shared_indexes: parts.shared_indexes,
        filed_users: parts.stored_users.filed,
        config_file,
        facts,
        cores,
        bus,
        hub: hub.0,
        tls: parts.tls,
        addresses: None,
        has_started: false,
        former_addresses: Vec::new(),
        is_loading,
        supervisor: Supervisor::None,
        version: 0,
        waiting: VecDeque::new(),
        memory: MemoryLimits::find(),
        stops: None,
        has_signal: false,
        awaits_successor: false,
        ending: Ending::default(),
        lines,
        opener: Worker::new("listen"),
        said_abort: Vec::new(),
        failure,
        said_shutdown: Vec::new(),
    };
    cx.spawn_kept(tick(cx.clone(), sender.clone()));
    let carrier = Carrier::new(
        cx.clone(),
        admin.cores.clone(),
        admin.config.cluster_enabled(),
        Arc::clone(&admin.facts.stop),
    );
    let certificate_watch = std::rc::Rc::<certificates::Watch>::default();
    let mut seconds = 0_u64;
    if let Some(membership) = parts.membership {
        admin.note_place(&cx, membership).await;
    }
    while let Some(message) = inbox.recv().await {
        match message {
            ToAdmin::Core { core, message: node::ToAdmin::Request(request) } => {
                admin.request(&cx, core, *request).await;
                // Many clients can keep the inbox full. The hub shares this thread, and each configuration waits in its mailbox.
                if admin.waiting.len() > 1 {
                    cx.yield_now().await;
                }
            }
            ToAdmin::Core { message: node::ToAdmin::Ship(shipment), .. } => {
                carrier.carry(*shipment, Dialer::new(Purpose::Migrate, &cx, &admin.config, &admin.tls))
            }
            ToAdmin::Core { message: node::ToAdmin::ConfigApplied(version), .. } => {
                admin.applied(version).await
            }
            ToAdmin::Core { message: node::ToAdmin::Train(training), .. } => {
                cx.spawn_kept(train(cx.clone(), *training))
            }
            ToAdmin::Core { core, message: node::ToAdmin::ChunkNeeded } => {
                cx.spawn_kept(supply_chunk(cx.clone(), admin.cores[usize::from(core)].clone()))
            }
            ToAdmin::Dial { core, ticket, to } => {
                let (means, core) = (
                    (Arc::clone(&admin.config), Arc::clone(&admin.tls)),
                    admin.cores[usize::from(core)].clone(),
                );
                cx.spawn_kept(super::relay_link::dial(cx.clone(), means, to, (core, ticket)))
            }
            ToAdmin::BusConfigApplied(version) => admin.applied(version).await,
            ToAdmin::Follows(primary) => {
                let mut config = Config::clone(&admin.config);
                config.set_replicaof(primary.as_ref().map(|(host, port)| (host.as_str(), *port)));
                admin.publish(config).await;
            }
            ToAdmin::Listens(addresses) => admin.addresses = Some(addresses),
            ToAdmin::Started(supervisor) => {
                (admin.has_started, admin.supervisor) = (true, supervisor);
                admin.tell_if_ready();
            }
            ToAdmin::Lockdown(from, text) => admin.receive_lockdown(*from, &text).await,
            ToAdmin::AskAgain => admin.ask_again().await,
            ToAdmin::Users(from, text) => admin.receive_users(from, &text).await,
            ToAdmin::Settings(from, text) => admin.receive_settings(&cx, from, &text).await,
            ToAdmin::Core { message: node::ToAdmin::LibrariesChanged, .. } => {
                admin.share_libraries(&cx).await
            }
            ToAdmin::LibrariesChanged(error) => admin.end_change_of_libraries(&cx, error).await,
            ToAdmin::Core { message: node::ToAdmin::DefinitionsChanged, .. } => {
                admin.share_indexes(&cx, indexes::Event::Changed).await
            }
            ToAdmin::Indexes(from, text) => {
                admin.share_indexes(&cx, indexes::Event::Message(from, text)).await
            }
            ToAdmin::IndexesChanged(error) => admin.share_indexes(&cx, indexes::Event::Ended(error)).await,
            ToAdmin::Membership(membership) => {
                admin.note_place(&cx, membership).await;
                if let Some(bus) = &admin.bus {
                    let _ = bus.push(ToBus::MembershipApplied).await;
                }
            }
            ToAdmin::Restored => {
                admin.is_loading = false;
                admin.lockdown.iter_mut().for_each(|it| it.state.handle_loaded());
                admin.tell_if_ready();
            }
            ToAdmin::Second => {
                if let Some(guard) = &mut admin.lockdown {
                    guard.handle_tick(&cx).await;
                }
                admin.ask_for_password().await;
                admin.compare_users(&cx).await;
                admin.compare_settings(&cx).await;
                admin.share_indexes(&cx, indexes::Event::Second).await;
                carrier.close_idle().await;
                seconds += 1;
                if seconds.is_multiple_of(READ_LIMITS_EVERY_S) {
                    admin.follow_memory_limit().await;
                }
                if runtime::memory::take_request_for_own_pages() {
                    // A core with a full mailbox gets the next request.
                    admin.cores.iter().for_each(|core| drop(core.try_push(Inbound::ReleasePages)));
                }
                admin.tell_process_facts().await;
                admin.tls.log_counted_failures();
                certificate_watch.handle_second(&cx, &admin.tls, &admin.config);
            }
            ToAdmin::HandedOver { leads, led_us } if admin.awaits_successor => {
                admin.end_hand_over(leads, led_us).await
            }
            ToAdmin::HandedOver { .. } => {}
            // The hub may have let writes run again since.
            ToAdmin::Stored | ToAdmin::Stop | ToAdmin::Redirecting | ToAdmin::StopFailed
                if !admin.said_abort.is_empty() => {}
            ToAdmin::Stored => admin.ending.is_stored = true,
            ToAdmin::Redirecting if !admin.ending.is_prepared => {}
            ToAdmin::Stop | ToAdmin::Redirecting => {
                let redirects = admin.ending.drain.is_none() && admin.redirects_clients();
                if !redirects && !admin.awaits_bus(&cx).await {
                    break;
                }
                cx.spawn_kept(look_again(cx.clone(), sender.clone()));
            }
            ToAdmin::StopFailed => {
                admin.keep_role().await;
                admin.cancel_stop().await;
            }
            ToAdmin::StopAborted => admin.cancel_stop().await,
            ToAdmin::Failed(why) => {
                admin.failure.set(why).unwrap_or_default();
                break;
            }
            ToAdmin::Signal { is_interrupt } => {
                let config = &admin.config;
                let how = match is_interrupt {
                    true => config.shutdown_on_sigint(),
                    false => config.shutdown_on_sigterm(),
                };
                let keeps_copy = !is_interrupt && config.shutdown_keeps_last_copy();
                match (admin.stops, std::mem::replace(&mut admin.has_signal, true)) {
                    (None, _) => admin.begin_stop(how, keeps_copy).await,
                    // A container runtime repeats its signal when it is started again.
                    (Some(_), _) if keeps_copy && admin.awaits_successor => {}
                    // A service manager sends SHUTDOWN, and then its signal.
                    (Some(_), false) => {}
                    (Some(begun), true) => {
                        admin.abandon(begun);
                        break;
                    }
                }
            }
        }
        admin.follow_verdict(&cx, &sender).await;
    }
    admin.store_users(&cx).await;
    drop(admin.store_settings(&cx).await);
    if let Some(indexes) = &mut admin.shared_indexes {
        indexes.store(&cx).await;
    }
    admin.stop_cores().await;
}

/// Whether a stop is refused while the node has slots.
fn keeps_slots(how: Shutdown) -> bool {
    how.safe && !how.force
}

async fn tick(cx: Ctx, sender: Sender<ToAdmin>) {
    while sender.push(ToAdmin::Second).await.is_ok() {
        cx.sleep(Duration::from_secs(1)).await;
    }
}

async fn look_again(cx: Ctx, sender: Sender<ToAdmin>) {
    cx.sleep(LOOK_FOR_CLIENTS).await;
    let _ = sender.push(ToAdmin::Redirecting).await;
}

impl Admin {
    /// Takes the node's place in its cluster. The lockdown comes first, so that a node that has joined shares no anonymous change.
    async fn note_place(&mut self, cx: &Ctx, membership: Membership) {
        self.note_place_for_lockdown(membership).await;
        self.share_indexes(cx, indexes::Event::Place(membership)).await;
        self.note_membership(membership);
        self.note_place_for_settings(cx, membership).await;
    }

    /// Tells the log and the service manager that clients are served, if the node has started and loaded its data.
    fn tell_if_ready(&self) {
        let Some(addresses) = self.addresses.as_ref().filter(|_| self.has_started && !self.is_loading) else {
            return;
        };
        for (kind, addresses) in [("tcp", &addresses.unencrypted), ("tls", &addresses.tls)] {
            if !addresses.is_empty() {
                tracing::info!("Ready to accept connections {kind}");
            }
        }
        self.supervisor.ready(self.config.replicaof().is_some());
    }

    /// Runs a client's command, and does what its handler asks for.
    async fn request(&mut self, cx: &Ctx, core: u8, request: ControlRequest) {
        let mut config = Config::clone(&self.config);
        let mut reply = Reply::new(request.session.protocol);
        let mut actions = Vec::new();
        let args = request.command.args(0);
        let result = match Table::standard().find(args) {
            Some((_, row)) => match row.run {
                Run::Control(handler) => {
                    let mut exec = ControlExec {
                        config: &mut config,
                        node: &self.facts,
                        session: &request.session,
                        now: crate::core::commands_now(),
                        actions: &mut actions,
                    };
                    handler(&mut exec, args, &mut reply)
                }
                _ => Err(state::error::CommandError::not_a_cluster()),
            },
            None => Err(Table::standard().why_not(args)),
        };
        if let Err(error) = result {
            reply.clear();
            error.write(&mut reply);
            return self.answer(core, request.conn, reply).await;
        }
        if let Err(error) = self.check_change(request.session.user, &actions, &config) {
            let Some(refused) = self.lockdown.as_mut().and_then(|guard| guard.hold(request)) else { return };
            reply.clear();
            error.write(&mut reply);
            return self.answer(core, refused.conn, reply).await;
        }
        if actions.contains(&ControlAction::PublishConfig)
            && let Err(error) = self.change_machine(cx, &mut config, args).await
        {
            reply.clear();
            state::error::CommandError::config_set(&error).write(&mut reply);
            return self.answer(core, request.conn, reply).await;
        }
        let (mut awaited, mut done) = (None, Ok(()));
        for action in actions {
            match action {
                ControlAction::PublishConfig => awaited = Some(self.publish(config.clone()).await),
                ControlAction::ShareUsers(names) => done = self.share_users(cx, &names, &config, false).await,
                ControlAction::ShareDirectives(ids) => {
                    done = done.and(self.share_directives(cx, &ids, &config).await)
                }
                ControlAction::LoadUsers => match self.load_users(cx, &mut config).await {
                    Ok(names) => {
                        done = self.share_users(cx, &names, &config, true).await;
                        awaited = Some(self.publish(config.clone()).await);
                    }
                    Err(error) => done = Err(error),
                },
                ControlAction::SaveUsers => done = self.save_users(cx).await,
                ControlAction::RewriteConfig => {
                    done = self
                        .rewrite(cx)
                        .await
                        .map_err(|why| state::error::CommandError::config_not_rewritten(&why))
                }
                ControlAction::Stop(how) => {
                    tracing::warn!("User requested shutdown...");
                    self.said_shutdown.push((core, request.conn));
                    return self.begin_stop(how, false).await;
                }
                ControlAction::AbortStop => {
                    self.said_abort.push((core, request.conn, reply));
                    return self.abort_stop().await;
                }
            }
        }
        if let Err(error) = done {
            reply.clear();
            error.write(&mut reply);
        }
        match awaited {
            None => self.answer(core, request.conn, reply).await,
            Some(version) => {
                let missing = self.cores.len() + usize::from(self.bus.is_some());
                self.waiting.push_back(Waiting { version, missing, core, conn: request.conn, reply });
            }
        }
    }

    /// Makes the changes on the machine that the next configuration needs. `command` is the CONFIG SET that asks for
    /// it. Fails without a change if one of them is not possible.
    async fn change_machine(
        &mut self,
        cx: &Ctx,
        next: &mut Config,
        command: Args<'_>,
    ) -> Result<(), SetError> {
        let failed = |name: &str, why: String| SetError::Failed { name: name.to_owned(), why };
        if next.maxclients() > self.config.maxclients() {
            let allowed = start::clients_allowed(next, self.cores.len()).unwrap_or(self.config.maxclients());
            if allowed < next.maxclients() {
                let why = format!(
                    "The operating system is not able to handle the specified number of clients, try with {allowed}"
                );
                return Err(failed("maxclients", why));
            }
        }
        if next.dir() != self.config.dir() {
            let directory = path(self.config.dir()).join(path(next.dir()));
            let directory = cx.spawn_io(move || find_directory(&directory)).await;
            let directory = directory.map_err(|error| failed("dir", state::error::reason(&error)))?;
            next.set_working_directory(directory.as_os_str().as_encoded_bytes());
        }
        // After the load, the AOF goes on with the files that were loaded, and finds them by these names.
        let moves = [
            ("dir", next.dir() != self.config.dir()),
            ("dbfilename", next.dbfilename() != self.config.dbfilename()),
        ];
        if let Some((name, _)) = moves.into_iter().find(|(_, has_changed)| self.is_loading && *has_changed) {
            return Err(failed(name, "the node is still loading its files".into()));
        }
        if next.appendonly() && (!self.config.appendonly() || next.dir() != self.config.dir()) {
            let config = next.clone();
            if let Err(error) = cx.spawn_io(move || check_directory(&config)).await {
                tracing::error!("CONFIG SET: the AOF cannot be created in its directory: {error}");
                return Err(failed("appendonly", "Unable to turn on AOF. Check server logs.".into()));
            }
        }
        if next.cluster_enabled() && next.tls_cluster() && next.tls_port() == 0 {
            let name = if self.config.tls_cluster() { "tls-port" } else { "tls-cluster" };
            return Err(failed(name, "tls-cluster needs tls-port".into()));
        }
        let certificates = certificates::read_for(cx, next, command).await?;
        let changes = self.open_listeners(cx, next, command).await?;
        // Nothing fails from here on. A new TLS listener needs its certificates first.
        if let Some(certificates) = certificates {
            self.tls.replace(certificates);
        }
        for (core, change) in self.cores.iter().zip(changes) {
            let _ = core.push(Inbound::Listen(change, ClearPorts::of(next, &self.facts.core_ports))).await;
        }
        Ok(())
    }

    /// Opens the listeners that the next configuration needs. Returns the change that each core has to make, or none.
    async fn open_listeners(
        &mut self,
        cx: &Ctx,
        next: &Config,
        command: Args<'_>,
    ) -> Result<Vec<ListenerChange>, SetError> {
        let Some(ours) = self.addresses.clone() else { return Ok(Vec::new()) };
        let ports = |config: &Config| (config.port(), config.tls_port());
        if next.bind() == self.config.bind() && ports(next) == ports(&self.config) {
            let change = |_| ListenerChange { keepalive_s: next.tcp_keepalive(), ..Default::default() };
            let has_changed = next.tcp_keepalive() != self.config.tcp_keepalive();
            return Ok(self.cores.iter().filter(|_| has_changed).map(change).collect());
        }
        let (config, facts) = (next.clone(), Arc::clone(&self.facts));
        if self.waiting.is_empty() {
            // All cores have made all changes.
            self.former_addresses.clear();
        }
        let former = self.former_addresses.clone();
        // Looking up host names blocks, and no file may wait behind that.
        let open = move || listening::change(&config, &ours, &former, &facts.core_ports, facts.cores);
        let opening = match cx.timeout(OPEN_WITHIN, self.opener.run(cx, open)).await {
            Some(opening) => opening.map_err(|panic| panic.to_string()).flatten(),
            None => Err("the addresses of bind were not found in time".to_owned()),
        };
        let (addresses, changes) = opening.map_err(|why| {
            tracing::warn!("CONFIG SET: {why}");
            let known = |name: &[u8]| {
                ["port", "tls-port", "bind"].into_iter().find(|it| name.eq_ignore_ascii_case(it.as_bytes()))
            };
            let (name, why) = match command.from(2).iter().step_by(2).find_map(known) {
                Some("bind") | None => ("bind", "Failed to bind to specified addresses."),
                Some(port) => (port, "Unable to listen on this port. Check server logs."),
            };
            SetError::Failed { name: name.into(), why: why.into() }
        })?;
        self.former_addresses.extend(self.addresses.replace(addresses).unwrap_or_default().all());
        Ok(changes)
    }

    /// Begins the stop of the node: the bus lets a replica take over, the hub waits until the replicas have all writes, and
    /// then sends [`ToAdmin::Stop`]. A stop that has begun goes on as it is, unless the new one is to be `now`, and cannot
    /// be refused. If it `keeps_copy`, the bus takes as long as the node has the last current copy of its shard.
    async fn begin_stop(&mut self, how: Shutdown, keeps_copy: bool) {
        if self.stops.is_some() && (!how.now || keeps_slots(how)) || !self.said_abort.is_empty() {
            return;
        }
        (self.stops, self.ending) = (Some(how), Ending::default());
        // A service manager that has heard of a stop kills the node when it lasts too long.
        if !keeps_slots(how) {
            std::mem::take(&mut self.supervisor).stopping();
        }
        match &self.bus {
            Some(bus) if how.failover || keeps_slots(how) || keeps_copy => {
                let timeout_s = if how.failover || keeps_copy { self.config.shutdown_timeout() } else { 0 };
                self.awaits_successor = true;
                self.begin_wait(timeout_s);
                let _ = bus.push(ToBus::HandOver { timeout_s, keeps_copy }).await;
            }
            Some(bus) => {
                // The bus reads this before anything that could promote the node after its last snapshot has begun.
                let _ = bus.push(ToBus::Stopping).await;
                self.finish_stop().await;
            }
            None => self.finish_stop().await,
        }
    }

    /// Goes on with the stop, unless it has to be safe and this node still `leads`: it is a primary with slots. If it was
    /// one until `led_us`, its clients may not know the successor yet.
    async fn end_hand_over(&mut self, leads: bool, led_us: Option<u64>) {
        if let Some(led_us) = led_us.filter(|_| !leads && self.stops.is_some_and(|how| !how.now)) {
            self.ending.redirects_until_us =
                led_us + u64::from(self.config.shutdown_redirect_time()) * 1_000_000;
        }
        if !(leads && self.stops.is_some_and(keeps_slots)) {
            return self.finish_stop().await;
        }
        tracing::warn!(
            "This primary still has slots, can't exit. SHUTDOWN FORCE ends the node in spite of 'safe'."
        );
        self.keep_role().await;
        self.cancel_stop().await;
    }

    /// Tells the bus that the node needs no successor.
    async fn keep_role(&mut self) {
        self.awaits_successor = false;
        if let Some(bus) = &self.bus {
            let _ = bus.push(ToBus::Stay).await;
        }
    }

    /// Has the hub do what has to come before the end.
    async fn finish_stop(&mut self) {
        self.awaits_successor = false;
        if let Some(how) = self.stops {
            if !how.now && self.facts.hand_over.relayed() > 0 {
                // Balancers get time to see that the node is not ready.
                let until_us = mono_us() + u64::from(self.config.shutdown_redirect_time()) * 1_000_000;
                self.ending.redirects_until_us = until_us;
            }
            std::mem::take(&mut self.supervisor).stopping();
            self.begin_wait(if how.now { 0 } else { self.config.shutdown_timeout() });
            let _ = self.hub.push(ToHub::Stopping(how)).await;
        }
    }

    /// Notes that the hub has prepared the stop. Returns whether the node goes on for its clients.
    fn redirects_clients(&mut self) -> bool {
        let was_prepared = std::mem::replace(&mut self.ending.is_prepared, true);
        let (now_us, clients) =
            (mono_us(), self.lines.connections().saturating_sub(self.said_shutdown.len() as u64));
        let goes_on = !self.ending.is_over(now_us, clients);
        if goes_on && !was_prepared {
            let left_ms = (self.ending.redirects_until_us - now_us) / 1000;
            self.facts.stop.set(Some(runtime::clock::unix_ms() + left_ms));
            tracing::info!("Redirecting {clients} clients for {left_ms} ms. A second signal ends this wait.");
        }
        goes_on
    }

    /// Returns whether the node goes on for messages that the bus has yet to send.
    async fn awaits_bus(&mut self, cx: &Ctx) -> bool {
        let Some(bus) = self.bus.as_ref().filter(|_| self.stops.is_some_and(|how| !how.now)) else {
            return false;
        };
        self.ending.drain.get_or_insert_with(Drain::begin).goes_on(cx, bus).await
    }

    /// A second signal ends the node at once. That is a failure if the stop still had data to save.
    fn abandon(&self, stop: Shutdown) {
        let has_data = stop.save.unwrap_or(!self.config.save().is_empty()) || self.config.appendonly();
        if has_data && !self.ending.is_stored {
            let why = "a second signal has ended the node before its data was saved";
            self.failure.set(why.into()).unwrap_or_default();
        }
    }

    /// Lets INFO show that the stop waits for so many seconds at most.
    fn begin_wait(&self, seconds: u32) {
        self.facts.stop.set(Some(runtime::clock::unix_ms() + u64::from(seconds) * 1000));
    }

    /// Has the bus and the hub give up the stop, unless they were told so already.
    async fn abort_stop(&mut self) {
        if self.said_abort.len() > 1 {
            return;
        }
        tracing::info!("Shutdown manually aborted.");
        self.keep_role().await;
        let _ = self.hub.push(ToHub::AbortStop).await;
    }

    /// Goes on with the node, because it could not save its data or was told to. Clients that sent SHUTDOWN get an error.
    async fn cancel_stop(&mut self) {
        (self.stops, self.ending) = (None, Ending::default());
        self.has_signal = false;
        self.facts.stop.set(None);
        for (core, conn, reply) in std::mem::take(&mut self.said_abort) {
            self.answer(core, conn, reply).await;
        }
        for (core, conn) in std::mem::take(&mut self.said_shutdown) {
            let mut reply = Reply::new(resp::Protocol::Resp2);
            state::error::CommandError::shutdown_failed().write(&mut reply);
            self.answer(core, conn, reply).await;
        }
    }

    /// Closes the connections of clients that sent SHUTDOWN, and stops the cores.
    async fn stop_cores(&mut self) {
        // This sends nothing if `begin_stop` has already told the service manager.
        std::mem::take(&mut self.supervisor).stopping();
        for (core, conn) in self.said_shutdown.drain(..) {
            let _ = self.cores[usize::from(core)].push(Inbound::HangUp(conn)).await;
        }
        for core in &self.cores {
            let _ = core.push(Inbound::Stop).await;
        }
    }

    /// Sends a new configuration to the cores, the hub and the bus. Returns its number.
    async fn publish(&mut self, config: Config) -> u64 {
        self.version += 1;
        if let Some(guard) = &mut self.lockdown {
            let threads = self.cores.len() + usize::from(self.bus.is_some());
            guard.note_published(&self.config, &config, self.version, threads);
        }
        self.config = Arc::new(config);
        self.published.set(Arc::clone(&self.config));
        crate::logging::configure(&self.config);
        for core in &self.cores {
            let message = FromControl::Config(self.version, Arc::clone(&self.config));
            let _ = core.push(Inbound::Node(message)).await;
        }
        let _ = self.hub.push(ToHub::Config(Arc::clone(&self.config))).await;
        if let Some(bus) = &self.bus {
            let _ = bus.push(ToBus::Config(self.version, Arc::clone(&self.config))).await;
        }
        self.version
    }

    /// Counts an acknowledgement of a configuration, and sends the replies that have all of theirs.
    async fn applied(&mut self, version: u64) {
        self.lockdown.iter_mut().for_each(|guard| guard.note_applied(version));
        if let Some(waiting) = self.waiting.iter_mut().find(|waiting| waiting.version == version) {
            waiting.missing -= 1;
        }
        while self.waiting.front().is_some_and(|waiting| waiting.missing == 0) {
            let Some(done) = self.waiting.pop_front() else { break };
            self.answer(done.core, done.conn, done.reply).await;
        }
    }

    async fn answer(&self, core: u8, conn: node::ConnId, reply: Reply) {
        let message = Inbound::Node(FromControl::Reply(conn, reply));
        let _ = self.cores[usize::from(core)].push(message).await;
    }

    /// Runs CONFIG REWRITE. Fails if the node has no configuration file, or if the file cannot be read or written.
    async fn rewrite(&mut self, cx: &Ctx) -> Result<(), String> {
        let file = self.config_file.clone().ok_or("the server is running without a config file")?;
        let (config, name) = (self.config_to_rewrite()?, file.clone());
        let write = move || -> io::Result<Option<Config>> {
            let old = match std::fs::read(&file) {
                Ok(old) => old,
                Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
                Err(error) => return Err(error),
            };
            let new = config.checked_rewrite(&old).map_err(io::Error::other)?;
            for what in config.passwords_not_in_force(&old) {
                tracing::warn!(
                    "CONFIG REWRITE takes a password of {what} out of the file: it is not in force"
                );
            }
            replace_file(&file, &new, Durability::PowerLoss)?;
            Ok(config.at_next_start(&new).ok())
        };
        // The next start must not take the new lines for edits.
        if let Some(written) = cx.spawn_io(write).await.map_err(|error| error.to_string())? {
            self.shared_settings.iter_mut().for_each(|shared| shared.note_rewrite(&name, &written));
            self.shared_users
                .iter_mut()
                .for_each(|shared| shared.note_rewrite(&name, written.clone(), &self.filed_users));
            drop(self.store_settings(cx).await);
            self.store_users(cx).await;
        }
        Ok(())
    }

    /// Reads the limits on memory anew, of which `maxmemory` may be a percentage.
    async fn follow_memory_limit(&mut self) {
        let memory = MemoryLimits::find();
        // Without a free file descriptor, nothing can be read.
        if memory.machine != 0 && std::mem::replace(&mut self.memory, memory).usable() != memory.usable() {
            tracing::info!("The node may use {} bytes of memory from now on", memory.usable());
            let mut config = Config::clone(&self.config);
            config.set_usable_memory(memory.usable());
            self.publish(config).await;
        }
    }

    /// Tells all cores how much memory and processor time the process has used. That wakes none that dozes.
    async fn tell_process_facts(&self) {
        let usage = runtime::thread::usage();
        let facts = ProcessFacts {
            rss: usage.rss_bytes,
            rss_peak: usage.peak_rss_bytes,
            system_memory: self.memory.machine,
            container_memory: self.memory.container,
            user_us: usage.user_us,
            system_us: usage.system_us,
        };
        for (number, core) in self.cores.iter().enumerate() {
            let message = FromControl::Process(facts);
            match self.lines.dozes(number) {
                true => crate::messages::leave_figures(core, message),
                false => drop(core.push(Inbound::Node(message)).await),
            }
        }
    }
}

/// Makes a dictionary for compression, and gives the memory of that work back to the system.
async fn train(cx: Ctx, training: keyspace::Training) {
    // Otherwise the system's allocator would keep the samples' megabytes for each thread that has had them.
    runtime::memory::note_short(true);
    if let Err(panic) = cx.spawn_blocking(move || training.run()).await {
        tracing::warn!("No dictionary for compression could be made: {panic}");
    }
    runtime::memory::note_short(false);
    runtime::memory::give_back_all();
}

/// Gets a chunk of memory for a core, as soon as the system has one. The core does not ask again meanwhile.
async fn supply_chunk(cx: Ctx, core: Sender<Inbound>) {
    loop {
        if let Ok(Some(chunk)) = cx.spawn_blocking(keyspace::Chunk::populate).await {
            return drop(core.push(Inbound::Node(FromControl::Chunk(chunk))).await);
        }
        cx.sleep(Duration::from_secs(1)).await;
    }
}

/// Returns the absolute path of a directory. Fails if it is none.
fn find_directory(path: &Path) -> io::Result<PathBuf> {
    let found = path.canonicalize()?;
    match found.is_dir() {
        true => Ok(found),
        false => Err(io::ErrorKind::NotADirectory.into()),
    }
}
