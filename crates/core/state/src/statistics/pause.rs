//! The pause of clients, in the words of Valkey's INFO.

/// Why the commands of clients wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Paused {
    /// There is no pause.
    #[default]
    No,
    /// CLIENT PAUSE.
    ByClient {
        /// The milliseconds until its end.
        left_ms: u64,
        /// Whether reads pass.
        writes_only: bool,
    },
    /// The node stops.
    ForShutdown {
        /// The milliseconds for which it may still wait for its replicas.
        left_ms: u64,
    },
    /// The node changes its role.
    ForFailover,
    /// The node hands slots over.
    ForMigration,
}

impl Paused {
    /// Returns `paused_reason`, `paused_actions` and `paused_timeout_milliseconds`.
    pub fn fields(self) -> (&'static str, &'static str, u64) {
        match self {
            Paused::No => ("none", "none", 0),
            Paused::ByClient { left_ms, writes_only } => {
                ("client_pause", if writes_only { "write" } else { "all" }, left_ms)
            }
            Paused::ForShutdown { left_ms } => ("shutdown_in_progress", "write", left_ms),
            Paused::ForFailover => ("failover_in_progress", "write", 0),
            Paused::ForMigration => ("slot_migration_in_progress", "write", 0),
        }
    }
}
