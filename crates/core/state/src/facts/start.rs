//! The facts that are fixed when the process starts.

/// How a node was started.
#[derive(Clone, Debug, Default)]
pub struct StartFacts {
    /// 40 hex digits drawn at start.
    pub run_id: String,
    /// Process id.
    pub pid: u32,
    /// When the process started, in unix milliseconds.
    pub started_ms: u64,
    /// Path of the executable.
    pub executable: String,
    /// Path of the configuration file, or empty.
    pub config_file: String,
    /// Name and release of the operating system.
    pub os: String,
    /// Whether the node waits for its sockets with epoll, and not with io_uring.
    pub uses_epoll: bool,
    /// Whether the node is to save snapshots, and could not write to its directory at the start.
    pub starts_unable_to_save: bool,
    /// One word that says why the node uses epoll, or io_uring.
    pub io_engine_reason: &'static str,
    /// The service manager that the node notifies: `systemd` or `upstart`; empty if there is none.
    pub supervisor: &'static str,
}
