//! Makes a running node of a configuration, and ends it.
//!
//!     probes -> limits -> files and sockets -> cluster state -> executors -> data cores -> wait for the end
//!
//! Every step that can fail comes before the first client can connect, and its error says how to solve the problem.

use crate::assembly::{assemble, lay_cluster_settings_over, node_facts};
use crate::control::storage::places::path;
use crate::control::storage::temporary;
use crate::listening::Addresses;
use crate::messages::ToAdmin;
use crate::supervision::{self, Supervisor};
use crate::{admin_port, data_directory, doctor_report, health, listening};
use config::{Config, Launch};
use runtime::data::{Bell, CoreSpec, DataPlane, Listener, LoopConfig, RingSizes};
use runtime::mailbox::Sender;
use runtime::memory_limit::MemoryLimits;
use runtime::processors::{MOST_CORES, Processors};
use runtime::{Backend, thread};
use state::facts::NodeFacts;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Files that a process needs besides those of its clients, if it has no more than [`FEW_CORES`].
const FILES_BESIDES_CLIENTS: u64 = 128;
const FEW_CORES: usize = 4;
/// Files of a core besides its listeners: its bell, its ring or epoll instance, a timer, and one that a tick reads.
const FILES_OF_CORE: usize = 4;
/// Descriptors for the cluster bus: two links for each of 1,000 nodes, and as many of strangers as the bus and its mailbox hold.
/// Without them nodes.conf could not be saved. `maxclients` is not lowered for them, since a usual cluster needs few.
const FILES_OF_BUS: u64 = 8192;

/// The name of an environment variable. With the value `no`, the data cores work as on kernels below 6.13: there they
/// do not register their sockets with io_uring, because registered sockets do not close in time.
const REGISTERED_FILES: &str = "RINGSLOT_REGISTERED_FILES";

/// Runs a node until it is told to stop.
pub fn serve(launch: Launch) -> Result<(), Box<dyn Error>> {
    let Launch { mut config, config_file, overridden_dir, mut notes } = launch;
    let config_file = config_file.map(absolute).transpose()?;
    notes.extend(data_directory::enter(&mut config, overridden_dir.as_deref())?);
    let (supervisor, unsupervised) = Supervisor::find(&config);
    let in_background = config.daemonize() && !supervisor.is_there();
    // A daemon has no standard error, on which it could tell that it has no log.
    crate::logging::check(&config)?;
    if in_background {
        thread::daemonize()?;
    }
    thread::prepare_signals()?;
    crate::logging::start(&config)?;
    crate::panics::end_process_on_panic();
    unsupervised.into_iter().for_each(|why| tracing::warn!("{why}"));
    let pidfile = write_pidfile(&config, in_background)?;
    let result = run(config, config_file, notes, supervisor);
    if let Err(error) = &result {
        tracing::error!("{error}");
    }
    if let Some(pidfile) = pidfile {
        let _ = std::fs::remove_file(pidfile);
    }
    tracing::info!("Ringslot is now ready to exit, bye bye...");
    crate::logging::finish();
    result
}

/// Starts the node, and waits for its end. Fails if the node cannot start, or if a core fails.
fn run(
    mut config: Config,
    config_file: Option<PathBuf>,
    mut notes: Vec<String>,
    supervisor: Supervisor,
) -> Result<(), Box<dyn Error>> {
    runtime::memory::spare_address_space();
    if config.disables_thp() {
        runtime::memory::keep_pages_small();
    }
    let processors = Processors::find()?;
    let cores = how_many_cores(&config, &processors);
    let io = doctor_report::check_at_start(config.io_engine(), cores)?;
    lay_cluster_settings_over(&mut config)?;
    crate::logging::configure(&config);
    limit_clients(&mut config, cores);
    config.set_usable_memory(MemoryLimits::find().usable());
    let mut facts = node_facts(config_file.as_deref(), cores);
    let unwritable = data_directory::why_files_fail(&config);
    facts.start.starts_unable_to_save = unwritable.is_some() && !config.save().is_empty();
    notes.extend(unwritable.into_iter().chain(config.warning_of_memory()));
    (facts.start.uses_epoll, facts.start.io_engine_reason) = (io.backend == Backend::Epoll, io.reason);
    facts.start.supervisor = supervisor.name();
    facts.core_ports = listening::core_ports(&config, facts.cores)?;
    let facts = Arc::new(facts);
    greet(&config, &facts, &notes);
    let config = Arc::new(config);
    let unix_path = config.unixsocket().map(text).unwrap_or_default();
    let addresses = addresses(&config)?;
    let loops = loops(&config, &facts, processors.to_pin(cores), &addresses)?;
    let bells: Vec<Bell> = loops.iter().map(LoopConfig::bell).collect();
    runtime::memory::give_back_aside()?;
    compression::measure_with(runtime::clock::thread_cpu_ns);
    match temporary::remove_old(&config) {
        Ok(0) => {}
        Ok(removed) => tracing::info!("Removed {removed} incomplete files that a killed node has left"),
        Err(error) => tracing::warn!("Incomplete files of a killed node cannot be removed: {error}"),
    }
    let (control, apps) = assemble(&config, config_file, Arc::clone(&facts), bells)?;
    health::socket::start(&config, control.access())?;
    admin_port::start(control.access(), facts)?;
    let specs = loops.into_iter().zip(apps).map(|(config, app)| CoreSpec { config, app }).collect();
    let _ = control.admin().try_push(ToAdmin::Listens(addresses));
    let plane = DataPlane::start(io.backend, specs)?;
    let _ = control.admin().try_push(ToAdmin::Started(supervisor));
    stop_on_signal(control.admin());
    // Without one of its cores, the node could not serve all of its slots.
    let failed =
        plane.join_unless_one_fails().err().map(|failure| failure.to_string()).or_else(|| control.failure());
    let last_config = control.access().config.get();
    drop(control);
    // CONFIG SET may have changed `dir`.
    if let Err(error) = temporary::remove_own(&last_config).and_then(|_| temporary::remove_own(&config)) {
        tracing::warn!("Incomplete files cannot be removed: {error}");
    }
    if !unix_path.is_empty() {
        let _ = std::fs::remove_file(&unix_path);
    }
    failed.map_or(Ok(()), |failure| Err(failure.into()))
}

/// Returns the number of cores that the directive `cores` sets. For 0, the processors decide.
fn how_many_cores(config: &Config, processors: &Processors) -> usize {
    match config.cores() {
        0 => processors.best_cores(),
        cores => cores.min(MOST_CORES),
    }
}

/// Lowers `maxclients` to what the limit on open files allows, as Redis does.
fn limit_clients(config: &mut Config, cores: usize) {
    match clients_allowed(config, cores) {
        Ok(clients) if clients < config.maxclients() => {
            tracing::warn!(
                "You requested maxclients of {} requiring at least {} max file descriptors. The limit on open files is \
                 lower and cannot be raised so far. maxclients has been reduced to {clients}.",
                config.maxclients(),
                u64::from(config.maxclients()) * files_of_client(config)
                    + files_besides_clients(config, cores)
            );
            config.lower_maxclients(clients);
        }
        Ok(_) => {}
        Err(error) => tracing::warn!("cannot read or raise the limit on open files: {error}"),
    }
}

/// Raises the limit on open files for `maxclients` as far as possible, and returns how many of these clients it allows.
pub(crate) fn clients_allowed(config: &Config, cores: usize) -> std::io::Result<u32> {
    let (wanted, besides) = (u64::from(config.maxclients()), files_besides_clients(config, cores));
    let bus = if config.cluster_enabled() { FILES_OF_BUS } else { 0 };
    let files =
        thread::raise_nofile(wanted * files_of_client(config) + besides + bus)?.saturating_sub(besides);
    Ok((files / files_of_client(config)).clamp(1, wanted) as u32)
}

/// A client that is relayed has a link, too.
fn files_of_client(config: &Config) -> u64 {
    1 + u64::from(config.has_plain_port())
}

fn files_besides_clients(config: &Config, cores: usize) -> u64 {
    let shared_ports = [config.port(), config.tls_port(), config.plain_port(), config.tls_plain_port()];
    let ports =
        shared_ports.iter().filter(|&&port| port != 0).count() + usize::from(config.cluster_core_ports());
    let listeners = ports * config.bind().len() + usize::from(config.unixsocket().is_some());
    let of_cores = cores.saturating_sub(FEW_CORES) * (FILES_OF_CORE + listeners);
    FILES_BESIDES_CLIENTS + of_cores as u64 + if config.admin_port() == 0 { 0 } else { admin_port::FILES }
}

fn greet(config: &Config, facts: &NodeFacts, notes: &[String]) {
    tracing::info!("oO0OoO0OoO0Oo Ringslot is starting oO0OoO0OoO0Oo");
    tracing::info!(
        "Ringslot version={}, bits=64, pid={}, cores={}, mode={}, port={}",
        env!("CARGO_PKG_VERSION"),
        facts.start.pid,
        facts.cores,
        if config.cluster_enabled() { "cluster" } else { "standalone" },
        if config.port() == 0 { config.tls_port() } else { config.port() }
    );
    notes.iter().for_each(|note| tracing::warn!("{note}"));
    let unused = config.accepted_but_unused();
    if !unused.is_empty() {
        tracing::warn!("Accepted, but without effect in this version: {}", unused.join(", "));
    }
    tell_of_journal(config);
}

/// Warns if there is a journal that is not loaded: an operator could believe that it is.
fn tell_of_journal(config: &Config) {
    if let Some(name) = config.appenddirname().map(text).filter(|name| Path::new(name).exists())
        && !config.appendonly()
    {
        tracing::warn!("{name} is in the working directory and is NOT loaded, because appendonly is no.");
    }
}

/// Returns the settings of each core's loop, with its own listening sockets on these addresses. The first loops are
/// pinned to the processors in `cpus`, one to each.
fn loops(
    config: &Config,
    facts: &NodeFacts,
    cpus: &[usize],
    addresses: &Addresses,
) -> Result<Vec<LoopConfig>, Box<dyn Error>> {
    let descriptors_only = std::env::var_os(REGISTERED_FILES).is_some_and(|value| value == "no");
    let mut loops = Vec::new();
    let listeners = listening::open(config, addresses, &facts.core_ports, facts.cores)?;
    for (core, listeners) in listeners.into_iter().enumerate() {
        let mut spec = LoopConfig::new(core)?;
        spec.cpu = cpus.get(core).copied();
        spec.registered_files &= !descriptors_only;
        spec.ring = RingSizes::of_core(core, facts.cores.into());
        spec.listeners = listeners;
        if let (0, Some(path)) = (core, config.unixsocket()) {
            let mode = Some(config.unixsocketperm()).filter(|&mode| mode != 0);
            let listener = Listener::unix(Path::new(&text(path)), mode, config.tcp_backlog().max(1) as u32)
                .map_err(|error| {
                let advice = supervision::advice_on_writing(&error, "RUNTIME_DIRECTORY");
                format!("Failed opening Unix socket: bind: {}: {error}{advice}", text(path))
            })?;
            spec.listeners.push(listener);
        }
        loops.push(spec);
    }
    Ok(loops)
}

/// Returns the addresses at which clients can connect by TCP. Fails if one cannot be used, or if there is neither an
/// address nor a unix socket.
fn addresses(config: &Config) -> Result<Addresses, String> {
    let addresses = Addresses::find(config, &[], listening::AT_START)
        .map_err(|(kind, port, why)| format!("Failed listening on port {port} ({kind}), aborting. {why}"))?;
    match addresses.all().is_empty() && config.unixsocket().is_none() {
        true => Err("Configured to not listen anywhere, exiting.".into()),
        false => Ok(addresses),
    }
}

/// Starts a thread that tells the admin executor of each SIGTERM and SIGINT.
fn stop_on_signal(admin: Sender<ToAdmin>) {
    std::thread::spawn(move || {
        while let Ok(signal) = thread::wait_for_stop() {
            let is_interrupt = signal == 2;
            let name = if is_interrupt { "SIGINT" } else { "SIGTERM" };
            tracing::warn!("Received {name} scheduling shutdown...");
            let _ = admin.try_push(ToAdmin::Signal { is_interrupt });
        }
    });
}

/// Writes the process id to `pidfile`, and returns the path of the file, which the end of the process removes. A node
/// in the background has a default path.
fn write_pidfile(config: &Config, in_background: bool) -> Result<Option<PathBuf>, Box<dyn Error>> {
    let file = match (config.pidfile(), in_background) {
        (Some(file), _) => absolute(file.to_vec())?,
        (None, true) => PathBuf::from("/var/run/ringslot.pid"),
        (None, false) => return Ok(None),
    };
    // Like Redis, a node that cannot write the file logs a warning and runs.
    match std::fs::write(&file, format!("{}\n", std::process::id())) {
        Ok(()) => Ok(Some(file)),
        Err(error) => {
            tracing::warn!("Failed to write PID file {}: {error}", file.display());
            Ok(None)
        }
    }
}

fn absolute(file: Vec<u8>) -> std::io::Result<PathBuf> {
    std::path::absolute(path(&file))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
