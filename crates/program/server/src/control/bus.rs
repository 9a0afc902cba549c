//! The cluster's executor: it gives events and the time to the state machine `cluster::Cluster`, and does what that
//! asks for.
//!
//! The executor has a thread for itself (rule R12). Everything that happens becomes an event in one queue. The driver
//! carries out all outputs of an event, in their order, before it waits for the next event. Only nodes.conf is written
//! on another thread: when it is on disk, the state machine returns the outputs that depend on it.
//!
//!     cores, admin, timer, links --events--> queue --> Cluster --outputs--> links, files, cores
//!
//! Clients cannot starve the bus. The cores cache the replies that clients poll, and other requests wait in a queue of their own,
//! behind all events. A busy driver pauses, so that links and ticks can make events.
//!
//! A reply to an operator waits until the cores have applied the routing that the command has changed (rule R3), until
//! nodes.conf is saved, and until the replicas know of new slots.

mod ask;
mod clock;
mod exports;
mod handshakes;
mod holds;
mod imports;
mod keys;
mod links;
mod membership;
mod messages;
mod names;
mod opener;
mod pacing;
mod parts;
mod protection;
mod relay_check;
mod replication;
mod requests;
mod saves;
mod settings;
mod socket;
mod watch;

pub use self::replication::MESSAGES_MS;

use crate::core::lines::Lines;
use crate::messages::{ForCluster, ForExports, Inbound, Membership, ToAdmin, ToBus, ToHub};
use clock::Clock;
use cluster::balance::Memory;
use cluster::{Cluster, LinkId, LogLevel, Output, RoutingMap};
use config::Config;
use holds::{Holds, Question};
use keys::Purpose;
use links::Link;
use membership::{Told, membership_of};
use messages::Arrived;
use node::{FromControl, ToCluster};
use opener::Opener;
use pacing::Unsent;
use parts::PartLinks;
use protection::Demands;
use relay_check::RelayCheck;
use requests::Requests;
use runtime::clock::{boot_us, mono_us};
use runtime::control::{
    Ctx, Durability, Executor, FileLock, ListenOptions, lock_file, replace_reserved_file, spawn_executor,
};
use runtime::mailbox::{Receiver, Sender};
use saves::Saves;
use settings::settings;
use state::facts::NodeFacts;
use state::pushes::subscribers::Published;
use std::collections::{HashMap, HashSet, VecDeque};
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use watch::Watch;

/// How often the state machine gets the time.
const TICK: Duration = Duration::from_millis(100);
/// Events that are handled before their outputs are carried out together.
const MOST_TOGETHER: usize = 64;
/// For how long the driver works before it pauses, microseconds.
const LONGEST_BUSY_US: u64 = 2_000;
/// The pause, in which the tasks of the links and of the timer run. A mere yield does not make every executor poll its sockets.
const PAUSE: Duration = Duration::from_micros(50);

/// What the executor needs at its start.
pub struct Parts {
    /// The configuration in force.
    pub config: Arc<Config>,
    /// Facts of the node that do not change.
    pub facts: Arc<NodeFacts>,
    /// The mailboxes of the cores.
    pub cores: Vec<Sender<Inbound>>,
    /// The mailbox of the admin executor.
    pub admin: Sender<ToAdmin>,
    /// This executor's mailbox.
    pub inbox: Receiver<ToBus>,
    /// A sender to this executor's mailbox, for its own tasks.
    pub sender: Sender<ToBus>,
    /// The mailbox of the replication hub.
    pub hub: Sender<ToHub>,
    /// The lines in which the cores count their ticks.
    pub lines: Arc<Lines>,
    /// The certificates in force.
    pub tls: Arc<crate::encryption::Tls>,
    /// Whether the hub loads stored data first. The bus rests until [`ToBus::Loaded`].
    pub loads: bool,
    /// The replication offset of the data that the node has stored, if there is any. A primary with older data than its
    /// replicas must not serve before it has asked them.
    pub stored_offset: Option<u64>,
    /// When that data was last written, in unix milliseconds.
    pub stored_at_ms: Option<u64>,
    /// The seed of the state machine's random choices.
    pub seed: u64,
    /// The addresses on which the bus listens.
    pub listen: Vec<SocketAddr>,
    /// What the executor waits with.
    pub backend: runtime::Backend,
}

/// The running executor.
pub struct Bus {
    /// The routing with which the cores start.
    pub first_routing: Arc<RoutingMap>,
    /// The node's place in its cluster at the start. The admin executor gets a message for each change.
    pub first_membership: Membership,
    _executor: Executor,
    /// Holds nodes.conf locked while the process runs.
    _lock: FileLock,
}

/// Loads nodes.conf, or makes one if there is none, and starts the executor. Fails if another node uses the file, or if
/// it cannot be read, understood or written.
pub fn start(parts: Parts) -> Result<Bus, Box<dyn Error>> {
    let file = PathBuf::from(
        String::from_utf8_lossy(parts.config.cluster_config_file().unwrap_or(b"nodes.conf")).into_owned(),
    );
    let lock = lock(&file)?;
    let now_ms = runtime::clock::unix_ms();
    let settings =
        settings(&parts.config, crate::listening::bus_port(&parts.config)?, parts.facts.core_ports);
    let mut cluster = match saves::read_nodes_conf(&file) {
        Ok(text) if !text.is_empty() => {
            Cluster::load(&text, settings, parts.seed, now_ms).map_err(|error| {
                format!("Unrecoverable error: corrupted cluster config file {}: {error}", file.display())
            })?
        }
        Ok(_) => Cluster::new(settings, parts.seed, now_ms),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Cluster::new(settings, parts.seed, now_ms),
        Err(error) => return Err(format!("cannot read {}: {error}", file.display()).into()),
    };
    let later = save_at_start(&mut cluster, &file, &parts)?;
    let (first_routing, first_membership) = (cluster.routing_map(), membership_of(&cluster));
    show_routing(&parts.facts, &cluster, Some(&first_routing));
    // Its sets of slots are large, and a build without optimisation copies a task's state many times on the stack.
    let cluster = Box::new(cluster);
    let executor = spawn_executor("bus", parts.backend, move |cx| run(cx, parts, (cluster, later), file))?;
    Ok(Bus { first_routing, first_membership, _executor: executor, _lock: lock })
}

/// Locks nodes.conf. Fails if another node has it locked: two nodes with one nodes.conf would destroy it. The locked
/// file is another one beside it, because each save replaces nodes.conf itself.
fn lock(file: &Path) -> Result<FileLock, Box<dyn Error>> {
    let mut name = file.as_os_str().to_owned();
    name.push(".lock");
    match lock_file(Path::new(&name)) {
        Ok(Some(lock)) => Ok(lock),
        Ok(None) => Err(format!(
            "Sorry, the cluster configuration file {} is already used by a different Redis Cluster node. Please \
             make sure that different nodes use different cluster configuration files.",
            file.display()
        )
        .into()),
        Err(error) => Err(format!("Can't open {} in order to acquire a lock: {error}", name.display()).into()),
    }
}

/// Saves nodes.conf, so that the node's id is on disk before any other node hears it. Returns the outputs that the
/// executor has to carry out later, such as to follow the primary that this node had when it stopped.
fn save_at_start(
    cluster: &mut Cluster,
    file: &Path,
    parts: &Parts,
) -> Result<VecDeque<Output>, Box<dyn Error>> {
    let mut later = VecDeque::new();
    let tell_hub = |request| {
        parts.hub.try_push(ToHub::Cluster(request)).map_err(|_| "the thread for replication does not run")
    };
    let version = cluster.routing_version();
    if parts.loads {
        cluster.await_keys();
    }
    parts.stored_at_ms.into_iter().for_each(|at_ms| cluster.handle_stored_at(at_ms));
    cluster.handle_loaded(runtime::clock::unix_ms(), parts.stored_offset);
    cluster.handle_routing_applied(runtime::clock::unix_ms(), version);
    while let Some(output) = cluster.poll_output() {
        match output {
            Output::Save { version, text, .. } => {
                replace_reserved_file(file, &text, Durability::PowerLoss).map_err(|error| {
                    format!(
                        "cannot write {}: {error}. Mend the directory's rights or free space.",
                        file.display()
                    )
                })?;
                cluster.handle_saved(runtime::clock::unix_ms(), version);
            }
            // The hub has to know these before the first replica can ask for synchronisation.
            Output::RefuseReplicas(refuses) => tell_hub(ForCluster::RefuseReplicas(refuses))?,
            Output::Sync(orders) => tell_hub(ForCluster::Sync(orders))?,
            // The cores start with this routing.
            Output::Routing(map) => cluster.handle_routing_applied(runtime::clock::unix_ms(), map.version),
            output => later.push_back(output),
        }
    }
    Ok(later)
}

/// Shows the writer of the AOF the node's epoch, and a new routing map.
fn show_routing(facts: &NodeFacts, cluster: &Cluster, map: Option<&Arc<RoutingMap>>) {
    let is_replica = map.map_or_else(|| cluster.routing_map().is_replica, |map| map.is_replica);
    facts.bus.show_routing(map, if is_replica { cluster.current_epoch() } else { cluster.my_config_epoch() });
}

/// The executor's state.
struct Driver {
    cx: Ctx,
    clock: Clock,
    cluster: Box<Cluster>,
    /// Outputs of the start that are not carried out yet.
    later: VecDeque<Output>,
    file: PathBuf,
    saves: Saves,
    relay_check: RelayCheck,
    config: Arc<Config>,
    facts: Arc<NodeFacts>,
    cores: Vec<Sender<Inbound>>,
    admin: Sender<ToAdmin>,
    events: Sender<ToBus>,
    tls: Arc<crate::encryption::Tls>,
    opener: Rc<Opener>,
    links: HashMap<LinkId, Link>,
    /// The links that are being made, and that the state machine still wants.
    connecting: HashSet<LinkId>,
    next_inbound: u64,
    /// The version of the routing that each core uses.
    applied: Vec<u64>,
    membership: Told,
    requests: Requests,
    part_links: Rc<PartLinks>,
    holds: Holds,
    arrived: Arrived,
    unsent: Unsent,
    /// Where the answer to [`ToBus::Drain`] goes.
    drained: Option<Sender<()>>,
    lines: Arc<Lines>,
    watch: Watch,
    hub: Sender<ToHub>,
    /// While a replica takes this node's place, the question with which the cores hold writes.
    pause: Option<replication::Pause>,
    /// The questions for slots with keys that some core has not answered.
    searches: Vec<(Question, Purpose)>,
    /// While the process waits for a successor to end, the time of the [`Clock`] when it ends without one.
    ends_by_ms: Option<u64>,
    /// When this node last was a primary with slots, on the monotonic clock.
    led_us: Option<u64>,
}

/// Handles events until the process ends.
async fn run(cx: Ctx, parts: Parts, (cluster, later): (Box<Cluster>, VecDeque<Output>), file: PathBuf) {
    let Parts { config, facts, cores, admin, mut inbox, sender, hub, lines, tls, listen, .. } = parts;
    let opener = Opener::new(cx.clone(), sender.clone(), Arc::clone(&tls), Demands::of(&config));
    for address in listen {
        match cx.listen(address, ListenOptions::default()) {
            Ok(listener) => cx.spawn_kept(Rc::clone(&opener).accept(listener)),
            Err(error) => {
                tracing::error!("Failed listening on port {} (cluster), aborting: {error}", address.port());
                crate::logging::finish();
                runtime::thread::exit_with_failure();
            }
        }
    }
    cx.spawn_kept(tick(cx.clone(), sender.clone()));
    let version = cluster.routing_version();
    let mut driver = Driver {
        applied: vec![version; cores.len()],
        membership: Told::new(&cluster),
        cx,
        clock: Clock::default(),
        cluster,
        later,
        file,
        saves: Saves::default(),
        relay_check: RelayCheck::default(),
        config,
        facts,
        cores,
        admin,
        events: sender,
        tls,
        opener,
        links: HashMap::new(),
        connecting: HashSet::new(),
        next_inbound: 0,
        requests: Requests::default(),
        part_links: Rc::default(),
        holds: Holds::default(),
        arrived: Arrived::default(),
        unsent: Unsent::default(),
        drained: None,
        watch: Watch::new(Arc::clone(&lines)),
        lines,
        hub,
        pause: None,
        searches: Vec::new(),
        ends_by_ms: None,
        led_us: None,
    };
    let mut busy_since_us = mono_us();
    loop {
        if inbox.is_empty() && !driver.requests.has_queued() {
            let Some(event) = inbox.recv().await else { break };
            busy_since_us = mono_us();
            driver.take(event).await;
        } else if mono_us() >= busy_since_us + LONGEST_BUSY_US {
            driver.cx.sleep(PAUSE).await;
            busy_since_us = mono_us();
        }
        // Requests do not count: each client has one at most.
        let mut handled = 0;
        while handled < MOST_TOGETHER {
            let Some(event) = inbox.try_pop() else { break };
            handled += usize::from(driver.take(event).await);
        }
        driver.try_to_stop().await;
        driver.carry_out().await;
        driver.publish().await;
        driver.run_queued(busy_since_us + LONGEST_BUSY_US).await;
        driver.end_stream().await;
        driver.arrived.hand_over(&driver.cores);
        driver.membership.tell(&driver.cluster, &driver.admin);
        driver.release_replies().await;
        driver.end_hand_over().await;
    }
}

async fn tick(cx: Ctx, events: Sender<ToBus>) {
    while events.push(ToBus::Tick).await.is_ok() {
        cx.sleep(TICK).await;
    }
}

impl Driver {
    /// Hands a message about the user `default` to the admin executor. If it is dropped, the open node asks again.
    fn pass_lockdown(&self, node: cluster::NodeId, payload: Vec<u8>) {
        let (nodes, primaries) = self.cluster.count_members();
        let origin =
            acl::lockdown::Origin { node, has_slots: self.cluster.has_slots(node), nodes, primaries };
        let _ = self.admin.try_push(ToAdmin::Lockdown(Box::new(origin), payload));
    }

    /// Handles an event, after it has outdated what the cores have cached. Returns false for a request, which is only queued.
    async fn take(&mut self, event: ToBus) -> bool {
        let is_request = matches!(event, ToBus::Core { message: ToCluster::Request(_), .. });
        match event {
            _ if is_request => {}
            // The maps show the offsets of other nodes, which change without a save or a new routing.
            ToBus::Tick | ToBus::Config(..) | ToBus::Replication(_) => self.facts.bus.note_map_change(),
            _ => self.facts.bus.note_change(),
        }
        self.handle(event).await;
        !is_request
    }

    /// Lets the cores take writes for another node timeout. If the lease has run out, they first get a routing that holds writes.
    fn renew_lease(&mut self, now_ms: u64) {
        let (bus, now_us) = (&self.facts.bus, boot_us());
        if bus.is_lease_over(now_us) {
            self.cluster.handle_standstill(now_ms);
            bus.resume_at(self.cluster.routing_version());
        }
        bus.set_lease(self.cluster.lease_ms().map(|ms| now_us.saturating_add(ms.saturating_mul(1_000))));
    }

    /// Begins a lease if the node has none and needs one. With its first replica it can be replaced before its next tick.
    fn begin_lease(&mut self) {
        if !self.facts.bus.has_lease() && !canary::is_planted(canary::Bug::LeaseBeginsLate) {
            let now_ms = self.clock.now_ms();
            self.renew_lease(now_ms);
        }
    }

    async fn handle(&mut self, event: ToBus) {
        let now_ms = self.clock.now_ms();
        // After a standstill, messages may come before the next tick.
        if matches!(event, ToBus::Tick) || self.facts.bus.is_lease_over(boot_us()) {
            self.renew_lease(now_ms);
        }
        match event {
            ToBus::Tick => {
                self.links.values_mut().for_each(|link| link.outflow.handle_tick());
                self.unsent.handle_tick();
                let on_links: u64 = self.links.values().map(|link| link.outflow.bytes()).sum();
                self.facts.fullness.set_links(self.links.len() as u64, on_links + self.unsent.bytes());
                self.cluster.handle_cores(now_ms, self.watch.tick(TICK.as_millis() as u64));
                self.cluster
                    .set_memory(Memory { used: self.watch.used_memory(), limit: self.config.maxmemory() });
                self.cluster.set_disk_blocked(self.facts.health.disk().must_hand_over);
                self.cluster.handle_tick(now_ms);
                self.part_links.handle_tick(|node| self.cluster.is_reachable(node));
                let routing = &self.cluster.routing_map();
                self.relay_check.handle_tick(&self.cx, routing, &self.config, &self.tls, &self.facts.health);
            }
            ToBus::Config(number, config) => {
                // This comes first: the state machine relies on the protection that its settings name.
                self.protect_links(now_ms, &config);
                let next = settings(&config, self.cluster.settings().bus_port, self.facts.core_ports);
                self.cluster.set_settings(next, now_ms);
                self.part_links.follow(&self.config, &config);
                self.config = config;
                let _ = self.admin.push(ToAdmin::BusConfigApplied(number)).await;
            }
            ToBus::MembershipApplied => self.membership.handle_applied(),
            ToBus::Core { message: ToCluster::Request(request), .. } => self.requests.queue(*request),
            ToBus::Core { core, message: ToCluster::RoutingApplied(version) } => {
                self.applied[usize::from(core)] = version;
                let all = self.applied.iter().copied().min().unwrap_or(version);
                self.cluster.handle_routing_applied(now_ms, all);
            }
            ToBus::Core { message: ToCluster::Publish(published), .. } => self.unsent.add(published),
            ToBus::Core { message: ToCluster::SubscribersKnown, .. } => {
                self.arrived.handle_subscribers_known(&self.facts.audience)
            }
            ToBus::Core { core, message: ToCluster::AskForPart(request) } => {
                self.ask_for_part(core, *request)
            }
            ToBus::Indexes(message) => self.cluster.send_indexes(now_ms, message.to.as_deref(), message.text),
            ToBus::Lockdown(message) => {
                self.cluster.send_lockdown(now_ms, message.to.as_deref(), message.text)
            }
            ToBus::Users(message) => self.cluster.send_users(now_ms, message.to.as_deref(), message.text),
            ToBus::Settings(message) => {
                self.cluster.send_settings(now_ms, message.to.as_deref(), message.text)
            }
            ToBus::HandOver { keeps_copy: true, .. } => self.cluster.keep_last_copy(now_ms, true),
            ToBus::HandOver { timeout_s, .. } => {
                self.hand_over(now_ms, timeout_s).await;
                self.cluster.keep_last_copy(now_ms, false);
            }
            ToBus::Stopping => {
                self.cluster.handle_stopping(now_ms);
                self.cluster.keep_last_copy(now_ms, false);
            }
            ToBus::Drain(done) => self.drained = Some(done),
            ToBus::Stay => {
                self.ends_by_ms = None;
                self.cluster.keep_last_copy(now_ms, false);
                self.cluster.stay(now_ms);
            }
            ToBus::Replication(mut replication) => {
                replication.last_heard_ms = self.clock.of_wall(replication.last_heard_ms);
                self.cluster.set_replication(now_ms, replication);
                self.begin_lease();
            }
            ToBus::Sync(report) => self.cluster.set_sync_report(now_ms, report),
            ToBus::SlotOfPrimary(slot, state) => self.cluster.handle_slot_of_primary(slot, state),
            ToBus::GrantSlots(slots) => self.cluster.grant_slots(now_ms, &slots),
            ToBus::ExportEnded(slots, job) => self.end_export(now_ms, &slots, *job),
            ToBus::Import(number, request) => self.handle_import(now_ms, number, request),
            ToBus::Led => self.find_keys(Purpose::Led).await,
            ToBus::Loaded => self.find_keys(Purpose::Loaded).await,
            ToBus::KeysSaved(slots, are_saved) => self.cluster.handle_keys_saved(now_ms, &slots, are_saved),
            ToBus::NodesTold(text) => self.cluster.handle_nodes_told(now_ms, &text),
            ToBus::Resolved(name, addresses) => {
                self.cluster.handle_resolved(now_ms, &name, &addresses);
                self.requests.end_lookup(&name, !addresses.is_empty());
            }
            ToBus::PrimaryIsEmpty => self.find_keys(Purpose::PrimaryIsEmpty).await,
            ToBus::StreamEnds(offset) => self.cluster.handle_writes_paused(now_ms, offset),
            ToBus::Core { message, .. } => {
                self.handle_keys_answer(now_ms, &message);
                self.pause.iter_mut().for_each(|pause| pause.handle_answer(&message));
                if self.request_question().handle_answer(&message) {
                    self.continue_counting().await;
                }
            }
            ToBus::Link(event) => self.handle_link_event(now_ms, event),
            ToBus::FailoverRefused(ip, port) => self.cluster.handle_failover_refused(now_ms, &ip, port),
            ToBus::Saved(version, result) => self.handle_saved(now_ms, version, result),
        }
    }

    /// Sends the messages of clients for which the links have room, and tells the cores whether clients may go on.
    async fn publish(&mut self) {
        loop {
            let outbound = self.links.iter().filter(|(id, _)| id.is_outbound());
            let taken = self
                .unsent
                .take_for(outbound.map(|(_, link)| &link.outflow), self.config.cluster_link_sendbuf_limit());
            if taken.is_empty() {
                break;
            }
            let now_ms = self.clock.now_ms();
            for Published { shard, channel, text } in taken {
                self.cluster.publish(now_ms, shard, channel, text);
            }
            self.carry_out().await;
            if self.unsent.bytes() > 0 {
                self.tell_load();
                self.cx.yield_now().await;
            }
        }
        self.tell_load();
        let links = self.links.values().map(|link| &link.outflow);
        if let Some(done) = self.drained.take_if(|_| self.unsent.is_drained(links)) {
            let _ = done.try_push(());
        }
    }

    fn tell_load(&self) {
        let load = self.unsent.load();
        if self.lines.set_bus_load(load) > load {
            self.cores.iter().for_each(|core| drop(core.try_push(Inbound::BusHasCaughtUp)));
        }
    }

    /// Carries out all outputs of the state machine, in their order.
    async fn carry_out(&mut self) {
        while let Some(output) = self.later.pop_front().or_else(|| self.cluster.poll_output()) {
            if matches!(output, Output::Save { .. } | Output::Routing(_)) {
                self.facts.bus.note_map_change();
                self.begin_lease();
            }
            match output {
                Output::Save { version, text, fsync } => {
                    show_routing(&self.facts, &self.cluster, None);
                    self.save(version, text, fsync);
                }
                Output::Routing(map) => {
                    show_routing(&self.facts, &self.cluster, Some(&map));
                    self.to_all_cores(|| FromControl::Routing(Arc::clone(&map))).await;
                    self.tell_imports(&map).await;
                    self.tell_exports(ForExports::Routing(map)).await;
                }
                Output::DropKeys(slots) => {
                    let slots = Arc::new(*slots);
                    self.to_all_cores(|| FromControl::DropSlots(Arc::clone(&slots))).await;
                }
                Output::Export(slots, target) => self.begin_export(&slots, target).await,
                Output::Handover(slots, step) => self.tell_exports(ForExports::Handover(slots, step)).await,
                Output::Takeover(number, news) => drop(self.hub.push(ToHub::Import(number, news)).await),
                Output::SaveKeys(slots) => drop(self.hub.push(ToHub::SaveKeys(slots)).await),
                Output::FindKeys(slots) => self.find_keys(Purpose::Asked(slots)).await,
                Output::Follow { ip, port, id, accepts_empty } => {
                    self.tell_hub(ForCluster::Follow { ip, port, id: id.to_string(), accepts_empty }).await;
                }
                Output::Lead { keeps_data } => self.tell_hub(ForCluster::Lead { keeps_data }).await,
                Output::PauseWrites => self.pause_writes().await,
                Output::AwaitOffset(offset) => self.tell_hub(ForCluster::AwaitOffset(offset)).await,
                Output::ResumeWrites => self.resume_writes().await,
                Output::AskFailover { ip, port, force } => {
                    self.cx.spawn_kept(self.asker(ip, port).failover(force))
                }
                Output::AskNodes { ip, port } => self.cx.spawn_kept(self.asker(ip, port).nodes()),
                Output::RefuseReplicas(refuses) => self.tell_hub(ForCluster::RefuseReplicas(refuses)).await,
                Output::Sync(orders) => self.tell_hub(ForCluster::Sync(orders)).await,
                Output::Resolve(name) => {
                    self.cx.spawn_kept(names::resolve(self.events.clone(), Arc::clone(&self.config), name))
                }
                Output::Connect { link, ip, port } => self.connect(link, ip, port),
                Output::Send { link, bytes } => self.send(link, bytes),
                Output::Close { link } => self.close(link),
                Output::Publish { shard, channel, message } => self.arrived.add(
                    &self.facts.audience,
                    state::pushes::subscribers::Published { shard, channel, text: message },
                ),
                Output::SlotsMove(notice) => {
                    self.to_all_cores(|| FromControl::SlotsMove(Arc::clone(&notice))).await
                }
                // The bus does not wait for the admin executor, which may wait for it. What is dropped is sent again.
                Output::Users { from, payload } if self.config.acl_cluster() => {
                    let _ = self.admin.try_push(ToAdmin::Users(from, payload));
                }
                Output::Settings { from, payload } if self.config.config_cluster() => {
                    let _ = self.admin.try_push(ToAdmin::Settings(from, payload));
                }
                Output::Indexes { from, payload } => {
                    drop(self.admin.try_push(ToAdmin::Indexes(from, payload)))
                }
                Output::Lockdown { from, payload } => self.pass_lockdown(from, payload),
                Output::Users { .. } | Output::Settings { .. } => {}
                Output::Log { level, text } => match level {
                    LogLevel::Debug => tracing::trace!("{text}"),
                    LogLevel::Verbose => tracing::debug!("{text}"),
                    LogLevel::Notice => tracing::info!("{text}"),
                    LogLevel::Warning => tracing::warn!("{text}"),
                },
            }
        }
    }

    async fn to_all_cores(&self, message: impl Fn() -> FromControl) {
        for core in &self.cores {
            let _ = core.push(Inbound::Node(message())).await;
        }
    }
}
