//! Facts of the node and of a core, which INFO shows.
//!
//! Not here: the counters that they hold (`statistics.rs`).

mod active_cores;
mod applied;
mod bus;
mod certificates;
mod client_cores;
mod marked_slots;
mod persistence;
mod scale;
mod shell;
mod start;
mod stop;
pub mod switches;

pub use self::active_cores::ActiveCores;
pub use self::applied::{Applied, Versions};
pub use self::bus::BusFacts;
pub use self::certificates::{CertificateFacts, Certificates};
pub use self::client_cores::{ClientCores, ClientFlags, MoveCheck};
pub use self::marked_slots::{MarkedSlots, Marks};
pub use self::persistence::{AsideFacts, AsideSet, JournalFacts, KeptFacts, PersistenceFacts, WriteFacts};
pub use self::scale::Scale;
pub use self::shell::Shell;
pub use self::start::StartFacts;
pub use self::stop::StopDeadline;
pub use self::switches::{CoreChoice, Switches};
pub use crate::error::DiskFault;

use crate::clients::core_ports::CorePorts;
use crate::replication::{ReplicationFacts, Role};
use crate::statistics::{Fullness, HotKeys, HubCounters, Latencies, SlotUses, Totals};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The version of Redis whose behaviour this node has, as files and `-v` name it. Clients are told `announce-server`.
pub const REDIS_VERSION: &str = "7.2.4";

/// What all threads of a node have in common: some constants, and the shared state. That state is grouped by its writers.
#[derive(Clone, Debug, Default)]
pub struct NodeFacts {
    /// How the process was started.
    pub start: StartFacts,
    /// Number of data cores.
    pub cores: u8,
    /// The ports that lead to single cores.
    pub core_ports: CorePorts,
    /// What commands can have the process do.
    pub shell: Shell,
    /// How large the windows, budgets and thresholds of background work are.
    pub scale: Scale,

    // Any core writes these.
    /// The memory in which the keys of all cores lie.
    pub memory: keyspace::NodeMemory,
    /// How often the databases have been emptied.
    pub flushes: Arc<crate::clients::pops::Flushes>,
    /// The memory that requests take while they are under way.
    pub budget: Arc<crate::flow::budget::Budget>,
    /// The changes that clients have sent to the ports of cores.
    pub repeats: Arc<crate::clients::repeats::Repeats>,
    /// The scripts that clients have loaded.
    pub scripts: Arc<crate::scripting::Scripts>,
    /// Who listens to what.
    pub audience: Arc<crate::pushes::subscribers::Audience>,
    /// The slots for which a command is under way that publishes.
    pub marked_slots: Arc<MarkedSlots>,
    /// The slots with a huge value that a snapshot may have yet to read.
    pub huge_slots: Arc<MarkedSlots>,
    /// How far the indexes are built, and their memory.
    pub index_status: Arc<crate::searches::IndexStatus>,
    /// The cursors of FT.AGGREGATE.
    pub cursors: Arc<crate::searches::Cursors>,
    /// The commands that took long, or had large requests or replies.
    pub command_logs: Arc<crate::statistics::command_log::CommandLogs>,
    /// What has stopped all cores, and for how long.
    pub stops: Arc<crate::statistics::Stops>,
    /// For how long clients have waited in the last minute.
    pub recent_waits: Arc<crate::statistics::RecentWaits>,
    /// The clients of plain ports that are on their way to this node, or from it.
    pub hand_over: Arc<crate::plain::hand_over::HandOver>,
    /// What DEBUG has set for the whole node.
    pub debug: Arc<crate::facts::Switches>,

    // Each core writes its own part of these.
    /// Which cores are active. Only core 0 changes that.
    pub active_cores: Arc<ActiveCores>,
    /// Which cores have clients.
    pub client_cores: Arc<ClientCores>,
    /// What each core has applied of the control plane's changes.
    pub applied: Arc<Applied>,

    // The control plane writes these. Commands only read or reset them.
    /// Whether clients without a password may change what the cluster shares.
    pub change_gate: Arc<crate::clients::change_gate::ChangeGate>,
    /// The samples behind the charts of the console.
    pub recent_samples: Arc<crate::statistics::RecentSamples>,
    /// The certificates in force.
    pub certificates: Arc<Certificates>,
    /// Whether the node is about to stop.
    pub stop: Arc<StopDeadline>,

    // Both the cores and the control plane write these. Each comment says why.
    /// What the cluster bus shows the cores. A core that publishes outdates the cached CLUSTER INFO, which counts its messages.
    pub bus: Arc<BusFacts>,
    /// The libraries of functions. Clients change them on a core, and loads and other nodes on the control plane.
    pub functions: Arc<crate::scripting::functions::Functions>,
    /// The definitions of indexes. They change as the libraries do.
    pub definitions: Arc<crate::searches::Definitions>,
    /// The atomic slot migrations, open and past. A command adds a job, and the control plane notes its progress.
    pub migrations: Arc<migration::Jobs>,
    /// The commands and logins that were refused. The admin port refuses logins, too.
    pub acl_log: Arc<crate::clients::acl_log::AclLog>,
    /// The events that took long. The cores note commands, and the control plane notes the AOF.
    pub latency_events: Arc<crate::statistics::LatencyEvents>,
    /// What replication and persistence count. Only the cores see the outcomes that stay unknown, so they count these.
    pub hub_counters: Arc<HubCounters>,
    /// The background jobs that make no progress. Each core notes that its expiry goes on, and the control plane judges.
    pub stalls: Arc<crate::statistics::Stalls>,
    /// The health of the disk, and of relaying. The control plane writes the first, and the cores the second.
    pub health: Arc<crate::health::Health>,
    /// How full the node has been. The cores note the used memory, and the bus that of its links.
    pub fullness: Arc<Fullness>,
    /// The id of the newest client. The hub takes an id for the link to a primary.
    pub last_client_id: Arc<AtomicU64>,
}

impl NodeFacts {
    /// Returns the id for a new connection. It is higher than all that any core has given before.
    pub fn new_client_id(&self) -> u64 {
        self.last_client_id.fetch_add(1, Ordering::Relaxed) + 1
    }
}

/// Figures that the shell reads from the operating system once a second.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProcessFacts {
    /// Resident memory, in bytes.
    pub rss: u64,
    /// The largest resident memory so far, in bytes.
    pub rss_peak: u64,
    /// Physical memory of the machine, bytes.
    pub system_memory: u64,
    /// The limit of the control group, bytes; 0 if there is none.
    pub container_memory: u64,
    /// User CPU time of the process, microseconds.
    pub user_us: u64,
    /// System CPU time of the process, microseconds.
    pub system_us: u64,
}

/// A script that has run for longer than one turn of its core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowScript {
    /// The name of the function, or that of the script.
    pub name: Vec<u8>,
    /// Whether it is a function of a library.
    pub is_function: bool,
    /// The command that has called it.
    pub command: Vec<Vec<u8>>,
    /// When it began, in unix milliseconds.
    pub since_ms: u64,
    /// Whether the script has changed keys, and so cannot be killed.
    pub has_written: bool,
    /// Whether a primary has sent it.
    pub is_from_primary: bool,
}

/// The facts that a core knows of the node and of itself.
#[derive(Debug, Default)]
pub struct CoreFacts {
    /// Whether the core is parked, and has had nothing to do since a tour last visited it. Its counters stay as they are.
    pub is_at_rest: bool,
    /// Facts of the node.
    pub node: Arc<NodeFacts>,
    /// Facts of the process.
    pub process: ProcessFacts,
    /// How many connections to other servers MIGRATE keeps open for later use.
    pub migrate_connections: usize,
    /// Counters of this core.
    pub totals: Totals,
    /// How long the calls of each command took on this core.
    pub latencies: Latencies,
    /// The keys that are accessed most on this core.
    pub hot_keys: HotKeys,
    /// What the commands of each slot have used on this core, if `cluster-slot-stats-enabled` asks for it.
    pub slot_uses: SlotUses,
    /// The indexes of this core's keys.
    pub indexes: crate::searches::Indexes,
    /// Up to where commands may make this core's keys grow in this turn, if there is a `maxmemory`: by what is free, or can be evicted.
    pub most_for_keys: Option<i64>,
    /// Whether the core refuses all commands that need memory.
    pub is_out_of_memory: bool,
    /// The script that takes long on this core, if one does.
    pub slow_script: Option<SlowScript>,
    /// Whether that script shall be killed (SCRIPT KILL, FUNCTION KILL).
    pub kills_script: bool,
    /// The part of the last second for which this core's thread did not sleep, from 0 to 1.
    pub busy: f64,
    /// The part of that second for which the thread ran. For the rest of `busy` the thread waited for a processor.
    pub on_cpu: f64,
    /// Whether scripts may call commands that are refused elsewhere (DEBUG SET-DISABLE-DENY-SCRIPTS).
    pub scripts_may_all: bool,
    /// Whether expired keys are removed in the background (DEBUG SET-ACTIVE-EXPIRE).
    pub active_expire: bool,
    /// Whether the work of ticks rests (DEBUG PAUSE-CRON).
    pub cron_is_paused: bool,
    /// How long the shell shall stop this core, in microseconds (DEBUG SLEEP).
    pub sleep_us: u64,
    /// Whether this node's history shall get another replication id (DEBUG CHANGE-REPL-ID).
    pub changes_replication_id: bool,
    /// Whether a client has changed libraries, and the control plane has to hear of it (`config-cluster`).
    pub has_changed_libraries: bool,
    /// Whether a client has changed the definitions of indexes in a cluster, and the control plane has to hear of it.
    pub has_changed_definitions: bool,
    /// The node's replication: its primary and its replicas.
    pub replication: Arc<ReplicationFacts>,
    /// Cluster facts for INFO and the gates; `None` in standalone mode.
    pub routing: Option<Arc<cluster::RoutingMap>>,
    /// The version of the routing map that writes need ([`BusFacts::routing_for_writes`]).
    pub routing_for_writes: u64,
}

impl CoreFacts {
    /// Returns the node's role.
    #[inline]
    pub fn role(&self) -> Role {
        Role::of(&self.replication, self.routing.as_deref())
    }

    /// Returns whether the bus has stood still for so long that this primary may have been replaced.
    pub fn is_bus_stalled(&self) -> bool {
        self.routing.as_ref().is_some_and(|map| map.version < self.routing_for_writes)
    }

    /// Returns the routing map if this node [hides](cluster::RoutingMap::hides) the keys of other shards' slots. Keys that
    /// MIGRATE brings are whole, so only a shard with atomic migrations does.
    pub fn hiding(&self) -> Option<&Arc<cluster::RoutingMap>> {
        let is_told = self.replication.has_atomic_moves;
        self.routing.as_ref().filter(|routing| routing.is_replica && is_told || !routing.hidden.is_empty())
    }
}

impl CoreFacts {
    /// Returns where the clients of the plain port are served, if the node has one.
    pub fn plain_route(&self) -> Option<&cluster::PlainRoute> {
        self.routing.as_ref()?.plain.as_ref()
    }

    /// Has the replies of a client wait until the ledger of `config-cluster` has its change of libraries.
    pub fn await_ledger(&mut self, session: &mut crate::clients::Session) {
        (self.has_changed_libraries, session.awaited_libraries) = (true, self.node.functions.version());
    }
}
