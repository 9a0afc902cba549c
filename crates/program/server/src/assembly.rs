//! Starts the executors and cores of a node, and joins them by mailboxes. The node runs on the caller's machine, which
//! may be a simulated one.

use crate::control::log::{Desk, LogInbox};
use crate::control::storage::Stored;
use crate::control::{admin, bus, hub};
use crate::core::active_cores::LoadWatch;
use crate::core::encrypted::Handshakes;
use crate::core::lines::Lines;
use crate::core::memory_watch::MemoryWatch;
use crate::core::{App, Owner, Sleepers, State};
use crate::encryption::{self, Loaded, Tls};
use crate::listening::{self, ClearPorts};
use crate::messages::{Inbound, ToAdmin, ToBus, ToHub};
use config::Config;
use cross_core::order::Order;
use node::{Core, Message, Setup, Share};
use runtime::control::Executor;
use runtime::data::{Bell, Relief};
use runtime::mailbox::{Notify, Receiver, Sender, mailbox};
use runtime::mesh::Mesh;
use runtime::{Backend, random_u64};
use state::facts::{NodeFacts, Shell, StartFacts};
use state::replication::PrimaryFacts;
use std::error::Error;
use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// Messages that a mailbox holds. When it is full, senders wait.
const MAILBOX: usize = 4096;
/// Messages that a ring between two cores holds when it has grown to its full size.
const RING: usize = 1024;

/// The running control plane of a node.
pub struct ControlPlane {
    bus: Option<bus::Bus>,
    admin: Sender<ToAdmin>,
    access: Access,
    failure: Arc<OnceLock<String>>,
    _executor: Executor,
}

/// What a further thread needs to look at a running node.
#[derive(Clone)]
pub(crate) struct Access {
    /// A sender to each core.
    pub cores: Vec<Sender<Inbound>>,
    /// What the cores show without a message.
    pub lines: Arc<Lines>,
    /// The configuration in force.
    pub config: Arc<admin::Published>,
    /// The certificates in force.
    pub tls: Arc<Tls>,
}

impl ControlPlane {
    /// Returns a sender to the admin executor.
    pub(crate) fn admin(&self) -> Sender<ToAdmin> {
        self.admin.clone()
    }

    /// Does what SIGTERM does.
    pub fn terminate(&self) {
        let _ = self.admin.try_push(ToAdmin::Signal { is_interrupt: false });
    }

    /// Returns the access to the node.
    pub(crate) fn access(&self) -> Access {
        self.access.clone()
    }

    /// Returns why the node could not go on, if it had to end for that.
    pub fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    /// Returns the node's id in its cluster, or `None` in standalone mode.
    pub fn node_name(&self) -> Option<String> {
        Some(self.bus.as_ref()?.first_routing.nodes[0].id.to_string())
    }
}

pub use admin::lay_cluster_settings_over;

/// Makes a core's application. It is called on the core's own thread.
pub type MakeApp = Box<dyn FnOnce() -> Owner + Send>;

/// Starts the control plane, and returns it with a [`MakeApp`] for each core. There is one core for each bell, which
/// wakes it. Fails if an executor cannot start, or if the
/// users, the cluster's state or stored data cannot be read.
pub fn assemble(
    config: &Arc<Config>,
    config_file: Option<PathBuf>,
    facts: Arc<NodeFacts>,
    bells: Vec<Bell>,
) -> Result<(ControlPlane, Vec<MakeApp>), Box<dyn Error>> {
    let (config, stored_users) = admin::load_users_at_start(config)?;
    let shared_settings = admin::SharedSettings::load(&config)?;
    let shared_indexes = admin::SharedIndexes::load(&config)?;
    let (config, cores) = (&Arc::new(config), bells.len());
    let backend = if facts.start.uses_epoll { Backend::Epoll } else { Backend::Uring };
    let unix_path = config.unixsocket().map(|path| String::from_utf8_lossy(path).into_owned());
    let lines = Arc::new(Lines::new(cores, unix_path.unwrap_or_default()));
    let (core_boxes, inboxes): (Vec<Sender<Inbound>>, Vec<Receiver<Inbound>>) =
        bells.iter().map(|bell| mailbox(MAILBOX, Notify::Core(bell.clone()))).unzip();
    let (to_admin, admin_box) = mailbox::<ToAdmin>(MAILBOX, Notify::Task);
    let (to_bus, bus_box) = mailbox::<ToBus>(MAILBOX, Notify::Task);
    let (to_hub, hub_box) = mailbox::<ToHub>(MAILBOX, Notify::Task);
    let log = Arc::new(LogInbox::default());
    let reliefs = bells.iter().cloned().map(Relief::new).collect();
    let desk = Arc::new(Desk::new(&facts, &lines, core_boxes.clone(), reliefs));

    let tls = Arc::new(Tls::new(Arc::clone(&facts.certificates)));
    if encryption::is_wanted(config) {
        tls.replace(Loaded::read(config).map_err(|why| format!("Failed to configure TLS: {why}"))?);
    }
    let stored = Stored::find(config)?;
    let loads = stored.is_some();
    let bus = match config.cluster_enabled() {
        false => None,
        true => Some(bus::start(bus::Parts {
            config: Arc::clone(config),
            facts: Arc::clone(&facts),
            cores: core_boxes.clone(),
            admin: to_admin.clone(),
            inbox: bus_box,
            sender: to_bus.clone(),
            hub: to_hub.clone(),
            lines: Arc::clone(&lines),
            tls: Arc::clone(&tls),
            loads,
            stored_at_ms: stored.as_ref().and_then(|stored| stored.written_ms),
            stored_offset: stored.as_ref().and_then(|stored| stored.offset),
            seed: random_u64()?,
            listen: listening::bus_addresses(config)?,
            backend,
        })?),
    };
    let mut mesh: Mesh<Message, Share> = Mesh::new(cores, RING);
    let sleepers = Sleepers::new(cores);
    let hub = hub::Parts {
        sleepers: sleepers.clone(),
        node: Arc::clone(&facts),
        config: Arc::clone(config),
        cores: core_boxes.clone(),
        admin: to_admin.clone(),
        bus: bus.as_ref().map(|_| to_bus.clone()),
        inbox: hub_box,
        sender: to_hub.clone(),
        log: Arc::clone(&log),
        desk: Arc::clone(&desk),
        lines: Arc::clone(&lines),
        tls: Arc::clone(&tls),
        stored,
        first_primary: PrimaryFacts::at_start(config, bus.as_ref().map(|bus| &*bus.first_routing)),
    };
    let failure = Arc::default();
    let published = Arc::new(admin::Published::new(Arc::clone(config)));
    let executor = admin::start(admin::Parts {
        config: Arc::clone(config),
        published: Arc::clone(&published),
        stored_users,
        shared_settings,
        shared_indexes,
        config_file,
        facts: Arc::clone(&facts),
        cores: core_boxes.clone(),
        bus: bus.as_ref().map(|_| to_bus.clone()),
        membership: bus.as_ref().map(|bus| bus.first_membership),
        hub: (to_hub.clone(), hub),
        inbox: admin_box,
        sender: to_admin.clone(),
        failure: Arc::clone(&failure),
        is_loading: loads,
        tls: Arc::clone(&tls),
    })?;

    let order = Arc::new(Order::new(0));
    let hash_seed = random_u64()?;
    let clock = runtime::clock::stopwatch();
    let mut load_watches = LoadWatch::of_cores(cores).into_iter();
    let mut apps: Vec<MakeApp> = Vec::new();
    for (number, (bell, inbox)) in bells.into_iter().zip(inboxes).enumerate() {
        let setup = Setup {
            core: number as u8,
            cores: cores as u8,
            seed: random_u64()?,
            hash_seed,
            config: Arc::clone(config),
            node: Arc::clone(&facts),
            routing: bus.as_ref().map(|bus| Arc::clone(&bus.first_routing)),
            loads,
        };
        let (mesh, sleepers) = (mesh.take(number), sleepers.clone());
        let (admin, order, lines) = (to_admin.clone(), Arc::clone(&order), Arc::clone(&lines));
        let bus = bus.as_ref().map(|_| to_bus.clone());
        let (hub, log, desk) = (to_hub.clone(), Arc::clone(&log), Arc::clone(&desk));
        let clock = clock.clone();
        let memory = MemoryWatch::new(Arc::clone(&facts.fullness), config);
        let (tls, clear_ports) = (Arc::clone(&tls), ClearPorts::of(config, &facts.core_ports));
        let load_watch = load_watches.next();
        let processors = (number == 0).then(runtime::free_processors::FreeProcessors::find);
        let make_core = || {
            let mut core = Core::new(setup, crate::core::commands_now());
            core.set_clock(clock);
            core
        };
        let make_app = move || App {
            core: ManuallyDrop::new(make_core()),
            mesh,
            inbox,
            bus,
            admin,
            hub,
            log,
            desk,
            processors,
            order,
            lines,
            memory,
            load_watch,
            bell,
            handshakes: Handshakes::new(Arc::clone(&tls)),
            tls,
            clear_ports,
            state: State::default(),
        };
        apps.push(Box::new(|| Owner::new(make_app(), sleepers)));
    }
    let access = Access { cores: core_boxes, lines, config: published, tls };
    Ok((ControlPlane { bus, admin: to_admin, access, failure, _executor: executor }, apps))
}

/// Returns the facts of a node that starts now. `cores` is the number of its data cores.
pub fn node_facts(config_file: Option<&Path>, cores: usize) -> NodeFacts {
    let (major, minor) = runtime::thread::kernel_version();
    let hex = |_| format!("{:016x}", random_u64().unwrap_or_default());
    NodeFacts {
        shell: Shell {
            allocator_statistics: runtime::memory::statistics,
            give_memory_back: runtime::memory::give_back_all,
            resident_bytes: || runtime::thread::rss_bytes().unwrap_or(0),
            is_sparse: runtime::memory::is_sparse,
            secret_bits: || random_u64().ok(),
            log: |text| tracing::warn!("{text}"),
            crash: || std::process::abort(),
        },
        start: StartFacts {
            run_id: (0..3).map(hex).collect::<String>()[..40].to_owned(),
            pid: std::process::id(),
            started_ms: runtime::clock::unix_ms(),
            executable: std::env::current_exe().map(|exe| exe.display().to_string()).unwrap_or_default(),
            config_file: config_file.map(|file| file.display().to_string()).unwrap_or_default(),
            os: format!("Linux {major}.{minor} {}", std::env::consts::ARCH),
            ..StartFacts::default()
        },
        cores: cores as u8,
        ..NodeFacts::default()
    }
}
