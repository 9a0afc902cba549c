//! Typed getters: code that follows a directive calls `config.port()` and gets a `u16`.

#[cfg(test)]
use crate::Kind;
use crate::{Announcement, Config, Id, OutputLimit, SavePoint, Value, table};

/// `io-engine`: how the node waits for its sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoEngine {
    /// With io_uring where the machine allows that, and otherwise with epoll.
    Auto,
    /// With io_uring, or the node does not start.
    Uring,
    /// With epoll.
    Epoll,
}

/// `supervised`: the service manager that is told when the node starts and ends.
#[allow(missing_docs, reason = "Redis's own words")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supervised {
    Upstart,
    Systemd,
    Auto,
    No,
}

/// `loglevel`: lines of this level and of the levels after it are logged.
#[allow(missing_docs, reason = "Redis's own words")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    Debug,
    Verbose,
    Notice,
    Warning,
    Nothing,
}

/// `log-format`.
#[allow(missing_docs, reason = "Valkey's own words")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    Legacy,
    Logfmt,
    Json,
}

/// `log-timestamp-format`.
#[allow(missing_docs, reason = "Valkey's own words")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogTimestampFormat {
    Legacy,
    Iso8601,
    Milliseconds,
}

/// Whether CONFIG SET of the directive with this name reads the files of TLS again. It does so even if no value changes.
pub fn is_about_tls(name: &[u8]) -> bool {
    name.get(..4).is_some_and(|start| start.eq_ignore_ascii_case(b"tls-"))
}

/// `tls-auth-clients`: whether clients need a certificate.
#[allow(missing_docs, reason = "Redis's own words")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsAuthClients {
    No,
    Yes,
    Optional,
}

/// `tls-auth-clients-user`: the field of a client's certificate that names its user.
#[allow(missing_docs, reason = "Valkey's own words")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsUserField {
    Off,
    Cn,
    Uri,
}

/// `maxmemory-policy`.
#[allow(missing_docs, reason = "Redis's own words")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaxmemoryPolicy {
    VolatileLru,
    VolatileLfu,
    VolatileRandom,
    VolatileTtl,
    AllkeysLru,
    AllkeysLfu,
    AllkeysRandom,
    NoEviction,
    VolatileLrm,
    AllkeysLrm,
    VolatileAdaptive,
    AllkeysAdaptive,
}

impl MaxmemoryPolicy {
    /// Returns whether keys are evicted by a time: that of their last use (LRU), or of their last change (LRM).
    pub fn goes_by_time(self) -> bool {
        use MaxmemoryPolicy::*;
        matches!(self, AllkeysLru | VolatileLru | AllkeysLrm | VolatileLrm)
    }

    /// Returns whether the policy is one of the two adaptive ones.
    pub fn is_adaptive(self) -> bool {
        matches!(self, MaxmemoryPolicy::AllkeysAdaptive | MaxmemoryPolicy::VolatileAdaptive)
    }

    /// Returns whether keys have a counter of their uses, and no time in seconds.
    pub fn counts_uses(self) -> bool {
        self.is_adaptive() || matches!(self, MaxmemoryPolicy::AllkeysLfu | MaxmemoryPolicy::VolatileLfu)
    }
}

/// Who may use a protected command or directive (`enable-debug-command`, `enable-protected-configs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowed {
    /// No client.
    No,
    /// All clients.
    Yes,
    /// Clients on this machine.
    Local,
}

impl Allowed {
    /// Returns whether a client may, depending on whether it is connected from this machine.
    pub fn allows(self, client_is_local: bool) -> bool {
        self == Allowed::Yes || (self == Allowed::Local && client_is_local)
    }
}

/// `appendfsync`: when the journal is brought to the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendFsync {
    /// Once a second.
    EverySec,
    /// Before the replies leave.
    Always,
    /// When the operating system likes.
    No,
}

/// `cluster-preferred-endpoint-type`: what clients are told as the address of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndpointType {
    /// The IP address.
    Ip,
    /// The host name.
    Hostname,
    /// No address: clients keep the one that they used for this node.
    UnknownEndpoint,
}

/// What to do before the process ends (`shutdown-on-sigterm`, `shutdown-on-sigint` and SHUTDOWN).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shutdown {
    /// Whether a replica takes over first. Only a primary of a cluster does this.
    pub failover: bool,
    /// Whether to end without waiting for replicas that lack the last writes.
    pub now: bool,
    /// Whether to write a snapshot first. `None` writes one if there are save points.
    pub save: Option<bool>,
    /// Whether to end even if the snapshot cannot be written.
    pub force: bool,
    /// Whether a primary of a cluster refuses to end while it has slots, unless there is `force`.
    pub safe: bool,
}

/// How much output may wait for a client, by the class of the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputLimits {
    /// The limit of ordinary clients.
    pub normal: OutputLimit,
    /// The limit of replicas.
    pub replica: OutputLimit,
    /// The limit of subscribers.
    pub pubsub: OutputLimit,
}

impl OutputLimits {
    /// Whether clients have no soft limit.
    pub fn has_no_soft_limit(&self) -> bool {
        self.normal.soft_bytes == 0 && self.pubsub.soft_bytes == 0
    }
}

macro_rules! yes_no_getters {
    ($($(#[$doc:meta])* $name:ident = $id:ident;)*) => {
        $($(#[$doc])* pub fn $name(&self) -> bool { self.yes(Id::$id) })*
    };
}

/// The bounds in the table make sure that each number fits in its type. A test checks both bounds of each.
macro_rules! number_getters {
    ($($(#[$doc:meta])* $name:ident: $type:ty = $id:ident;)*) => {
        $($(#[$doc])* pub fn $name(&self) -> $type { self.number(Id::$id) as $type })*

        #[cfg(test)]
        pub(crate) fn assert_numbers_fit() {
            $(if let Kind::Number { low, high, .. } = Id::$id.directive().kind {
                assert!(<$type>::try_from(low).is_ok() && <$type>::try_from(high).is_ok(), stringify!($name));
            } else {
                panic!("{} is no number", stringify!($name));
            })*
        }
    };
}

macro_rules! text_getters {
    ($($(#[$doc:meta])* $name:ident = $id:ident;)*) => {
        $($(#[$doc])* pub fn $name(&self) -> Option<&[u8]> { self.text(Id::$id).filter(|text| !text.is_empty()) })*
    };
}

/// Getters for the directives that the code reads.
impl Config {
    /// Returns the rate of false positives for which a Bloom filter is made if no command says it.
    pub fn bf_error_rate(&self) -> f64 {
        self.text(Id::BfErrorRate).and_then(crate::value::error_rate).expect("it was checked when it was set")
    }

    /// Ringslot only: returns how many cores never park. The number may be above that of the node's cores.
    pub fn min_active_cores(&self) -> u8 {
        self.text(Id::MinActiveCores)
            .and_then(crate::value::active_cores)
            .expect("it was checked when it was set")
    }

    yes_no_getters! {
        /// Ringslot only, for tests: whether cores park and wake at random, as after `DEBUG ACTIVE-CORES random`.
        random_active_cores = RandomActiveCores;
        /// Whether clients of other machines are refused while there is no password.
        protected_mode = ProtectedMode;
        /// Whether the process goes to the background.
        daemonize = Daemonize;
        /// Whether the process title shows what the node does.
        set_proc_title = SetProcTitle;
        /// Whether the banner is printed even if the log is a file.
        always_show_logo = AlwaysShowLogo;
        /// Whether latency histograms are recorded for each command.
        latency_tracking = LatencyTracking;
        /// Whether a replica leaves it to its primary to evict keys.
        replica_ignore_maxmemory = ReplicaIgnoreMaxmemory;
        /// Whether replicas get UNLINK in place of DEL for expired keys.
        lazyfree_lazy_expire = LazyfreeLazyExpire;
        /// Whether replicas get UNLINK in place of DEL for keys that a command deletes as a side effect.
        lazyfree_lazy_server_del = LazyfreeLazyServerDel;
        /// Ringslot only: whether cold values are compressed in memory.
        value_compression = ValueCompression;
        /// Ringslot only, for tests: whether every value is compressed at once, and the dictionary changes all the time.
        compress_everything = CompressEverything;
        /// Whether DEL works like UNLINK.
        lazyfree_lazy_user_del = LazyfreeLazyUserDel;
        /// Whether FLUSHALL and FLUSHDB are ASYNC when the client gives neither option.
        lazyfree_lazy_user_flush = LazyfreeLazyUserFlush;
        /// Whether replicas get UNLINK in place of DEL for evicted keys.
        lazyfree_lazy_eviction = LazyfreeLazyEviction;
        /// Whether this is a node of a cluster.
        cluster_enabled = ClusterEnabled;
        /// Whether the node serves no slot while any slot has no owner.
        cluster_require_full_coverage = ClusterRequireFullCoverage;
        /// Whether reads are served while the cluster is down.
        cluster_allow_reads_when_down = ClusterAllowReadsWhenDown;
        /// Whether shard channels are served while the cluster is down.
        cluster_allow_pubsubshard_when_down = ClusterAllowPubsubshardWhenDown;
        /// Whether a primary neither expires nor evicts keys, because a tool copies those of another server to it.
        import_mode = ImportMode;
        /// Whether a replica refuses writes.
        replica_read_only = ReplicaReadOnly;
        /// Whether a replica answers while its link to the primary is down.
        replica_serve_stale_data = ReplicaServeStaleData;
        /// Whether replicas may move to primaries that have none.
        cluster_allow_replica_migration = ClusterAllowReplicaMigration;
        /// Whether this node never stands for election.
        cluster_replica_no_failover = ClusterReplicaNoFailover;
        /// Ringslot only: whether a command may use several slots of this node, instead of failing with CROSSSLOT.
        cluster_allow_cross_slot = ClusterAllowCrossSlot;
        /// Ringslot only: whether this node, as a primary, turns sync commit on for its shard.
        sync_commit = SyncCommit;
        /// Ringslot only: whether only `standby-user` may write.
        standby = Standby;
        /// Ringslot only: whether this node only votes, and holds no data.
        cluster_witness = ClusterWitness;
        /// Ringslot only: whether a primary counts as crashed as soon as its links are closed and new ones refused.
        cluster_fast_failover = ClusterFastFailover;
        /// Ringslot only: whether a cluster that has formed itself changes roles, to survive the loss of a host or a zone.
        cluster_spread = ClusterSpread;
        /// Ringslot only: whether a replica that has missed writes of its primary may be elected.
        cluster_stale_failover = ClusterStaleFailover;
        /// Ringslot only: whether a new node serves slots empty whose data no node has any more.
        cluster_replace_lost_shards = ClusterReplaceLostShards;
        /// Ringslot only: whether a node goes on after SIGTERM while it has the last current copy of its shard.
        shutdown_keeps_last_copy = ShutdownKeepsLastCopy;
        /// Ringslot only: whether changes of users are shared with all nodes of the cluster.
        acl_cluster = AclCluster;
        /// Ringslot only: whether changes of directives and of libraries are shared with all nodes of the cluster.
        config_cluster = ConfigCluster;
        /// Ringslot only: whether the console shows the values of keys to a visitor who has not logged in.
        admin_show_values = AdminShowValues;
        /// Whether the memory of the allocators is kept out of transparent huge pages.
        disables_thp = DisableThp;
        /// Whether the log leaves out keys, values and the names of clients.
        hides_user_data = HideUserDataFromLog;
        /// Ringslot only: whether each core has a port of its own, which clients are told for its slots.
        cluster_core_ports = ClusterCorePorts;
        /// Ringslot only: whether a replica that becomes a primary closes the connections of StackExchange.Redis.
        promotion_closes_dotnet_clients = PromotionClosesDotnetClients;
        /// Whether the cluster bus runs over TLS.
        tls_cluster = TlsCluster;
        /// Whether this node connects to its primary by TLS.
        tls_replication = TlsReplication;
        /// Whether the node's order of ciphers decides, and not the client's.
        tls_prefer_server_ciphers = TlsPreferServerCiphers;
        /// Whether TLS sessions can be resumed.
        tls_session_caching = TlsSessionCaching;
        /// Whether there is a journal.
        appendonly = Appendonly;
        /// Whether strings in snapshots are compressed.
        rdbcompression = Rdbcompression;
        /// Whether snapshots end with a checksum.
        rdbchecksum = Rdbchecksum;
    }

    number_getters! {
        /// Ringslot only: the number of data cores; 0 means as many as suit the processors.
        cores: usize = Cores;
        /// Ringslot only: the unix milliseconds up to which the mirror has brought all writes; 0 if it has not told.
        standby_synced_at: u64 = StandbySyncedAt;
        /// The TCP port; 0 means none.
        port: u16 = Port;
        /// The TLS port; 0 means none.
        tls_port: u16 = TlsPort;
        /// How many TLS sessions a listener keeps for resumption; 0 means as many as possible.
        tls_session_cache_size: usize = TlsSessionCacheSize;
        /// For how many seconds a TLS session can be resumed.
        tls_session_cache_timeout: u64 = TlsSessionCacheTimeout;
        /// After how many seconds the files of TLS are read again; 0 means never.
        tls_auto_reload_interval: u64 = TlsAutoReloadInterval;
        /// How many steps of TLS handshakes a core does in one turn.
        max_new_tls_connections_per_cycle: usize = MaxNewTlsConnectionsPerCycle;
        /// The mode bits of the unix socket; 0 leaves them to the umask.
        unixsocketperm: u32 = Unixsocketperm;
        /// The backlog of the listening sockets.
        tcp_backlog: i32 = TcpBacklog;
        /// After how many idle seconds a client's connection is closed; 0 means never.
        timeout: u32 = Timeout;
        /// After how many seconds of silence a TCP keepalive probe is sent; 0 means never.
        tcp_keepalive: u32 = TcpKeepalive;
        /// How many clients may be connected at a time.
        maxclients: u32 = Maxclients;
        /// The number of databases.
        databases: u32 = Databases;
        /// The length of the longest single argument, in bytes.
        proto_max_bulk_len: u64 = ProtoMaxBulkLen;
        /// How many bytes of unfinished requests one client may have.
        client_query_buffer_limit: u64 = ClientQueryBufferLimit;
        /// The value that INFO shows as `hz`. Background work runs ten times a second with any value.
        hz: u32 = Hz;
        /// How much time is spent on finding expired keys, from 1 to 10.
        active_expire_effort: u32 = ActiveExpireEffort;
        /// `rdb-key-save-delay`: how long a snapshot waits before each key, in microseconds.
        rdb_key_save_delay: i64 = RdbKeySaveDelay;
        /// The slow log has commands that take at least this many microseconds; 0 means all, a negative number none.
        slowlog_log_slower_than: i64 = SlowlogLogSlowerThan;
        /// The most keys that are remembered for the caches of clients; 0 is no limit.
        tracking_table_max_keys: usize = TrackingTableMaxKeys;
        /// How many entries ACL LOG keeps.
        acllog_max_len: usize = AcllogMaxLen;
        /// Ringslot only: after how many seconds a client that has not logged in is closed; 0 means never.
        auth_timeout: u32 = AuthTimeout;
        /// Ringslot only: how many clients may stay connected without logging in.
        max_unauthenticated_clients: u32 = MaxUnauthenticatedClients;
        /// How many entries the slow log keeps.
        slowlog_max_len: usize = SlowlogMaxLen;
        /// How many arguments an entry of a command log has at most.
        slowlog_entry_max_argc: usize = SlowlogEntryMaxArgc;
        /// How many bytes an entry of a command log keeps of an argument.
        slowlog_entry_max_string_len: usize = SlowlogEntryMaxStringLen;
        /// The log of large requests has commands of at least this many bytes; a negative number means none.
        commandlog_request_larger_than: i64 = CommandlogRequestLargerThan;
        /// How many entries the log of large requests keeps.
        commandlog_large_request_max_len: usize = CommandlogLargeRequestMaxLen;
        /// The log of large replies has commands with replies of at least this many bytes; a negative number means none.
        commandlog_reply_larger_than: i64 = CommandlogReplyLargerThan;
        /// How many entries the log of large replies keeps.
        commandlog_large_reply_max_len: usize = CommandlogLargeReplyMaxLen;
        /// The latency monitor records events of at least this many milliseconds; 0 means none.
        latency_monitor_threshold: u64 = LatencyMonitorThreshold;
        /// How many keys HOTKEYS shows; 0 turns it off.
        hotkeys_top_k: usize = HotkeysTopK;
        /// How many of 100 accesses HOTKEYS counts.
        hotkeys_sampling_percentage: u64 = HotkeysSamplingPercentage;
        /// The time over which HOTKEYS counts, in seconds.
        hotkeys_window_seconds: u64 = HotkeysWindowSeconds;
        /// For how many seconds a shutdown waits for replicas.
        shutdown_timeout: u32 = ShutdownTimeout;
        /// Ringslot only: for how many seconds a node that stops redirects clients after it has lost its slots.
        shutdown_redirect_time: u32 = ShutdownRedirectTime;
        /// Ringslot only: for how many seconds the files stay that a full sync has put aside. With 0 it puts none aside.
        repl_aside_ttl: u64 = ReplAsideTtl;
        /// After how many milliseconds a script or function can be killed.
        busy_reply_threshold: u64 = BusyReplyThreshold;
        /// After how many milliseconds a query without TIMEOUT fails; 0 for never.
        search_timeout: u64 = SearchTimeout;
        /// For how many items a Bloom filter is made if no command says it.
        bf_initial_size: u64 = BfInitialSize;
        /// By which factor such a filter grows; 0 if it does not.
        bf_expansion_factor: u32 = BfExpansionFactor;
        /// How many items a bucket of a Cuckoo filter has if no command says it.
        cf_bucket_size: u8 = CfBucketSize;
        /// For how many items such a filter is made.
        cf_initial_size: u64 = CfInitialSize;
        /// How many items it displaces for a new one.
        cf_max_iterations: u16 = CfMaxIterations;
        /// By which factor it grows; 0 if it does not.
        cf_expansion_factor: u16 = CfExpansionFactor;
        /// How many tables a Cuckoo filter may have.
        cf_max_expansions: u16 = CfMaxExpansions;
        /// After how many milliseconds of silence a node is suspected.
        cluster_node_timeout: u64 = ClusterNodeTimeout;
        /// For how many seconds CLUSTER FORGET keeps a node out.
        cluster_blacklist_ttl: u64 = ClusterBlacklistTtl;
        /// The milliseconds between pings to one node; 0 means half the node timeout.
        cluster_ping_interval: u64 = ClusterPingInterval;
        /// Ringslot only: the port for metrics, health and the console; 0 means none.
        admin_port: u16 = AdminPort;
        /// Ringslot only: the port at which a node of a cluster looks like a standalone primary; 0 means none.
        plain_port: u16 = PlainPort;
        /// Ringslot only: the same with TLS.
        tls_plain_port: u16 = TlsPlainPort;
        /// The port of the cluster bus; 0 means `port` + 10000.
        cluster_port: u16 = ClusterPort;
        /// Ringslot only: the port that belongs to the first core alone; 0 means `port` + 11000.
        cluster_core_base_port: u16 = ClusterCoreBasePort;
        /// Ringslot only: the first core's own port as clients are told it; 0 means the port on which it listens.
        cluster_announce_core_base_port: u16 = ClusterAnnounceCoreBasePort;
        /// The port that other nodes and clients are told; 0 means `port`.
        cluster_announce_port: u16 = ClusterAnnouncePort;
        /// The TLS port that other nodes and clients are told; 0 means `tls-port`.
        cluster_announce_tls_port: u16 = ClusterAnnounceTlsPort;
        /// The bus port that other nodes are told; 0 means the port of the bus.
        cluster_announce_bus_port: u16 = ClusterAnnounceBusPort;
        /// How many bytes may wait to be sent on one bus link; 0 means no limit.
        cluster_link_sendbuf_limit: u64 = ClusterLinkSendbufLimit;
        /// Ringslot only: how many shards a cluster gets that forms itself; 0 means that this node founds none.
        cluster_shards: u16 = ClusterShards;
        /// Ringslot only: how many replicas each of these shards gets.
        cluster_replicas: u16 = ClusterReplicas;
        /// Ringslot only: how many replicas the in-sync set of sync commit keeps, even dead ones.
        min_sync_replicas: u16 = MinSyncReplicas;
        /// How many replicas a primary must keep when one of them migrates.
        cluster_migration_barrier: u32 = ClusterMigrationBarrier;
        /// How many node timeouts old a replica's data may be when it stands for election; 0 means any age.
        cluster_replica_validity_factor: u32 = ClusterReplicaValidityFactor;
        /// How many replicas must have acknowledged lately for a primary to accept writes; 0 means none.
        min_replicas_to_write: u32 = MinReplicasToWrite;
        /// How many seconds ago the replicas may have acknowledged; 0 turns `min-replicas-to-write` off.
        min_replicas_max_lag: u32 = MinReplicasMaxLag;
        /// The seconds between a primary's pings to its replicas.
        repl_ping_replica_period: u32 = ReplPingReplicaPeriod;
        /// A hash with more fields than this is stored as a table.
        hash_max_listpack_entries: u64 = HashMaxListpackEntries;
        /// A hash with a longer field or value than this is stored as a table.
        hash_max_listpack_value: u64 = HashMaxListpackValue;
        /// The size of a list's nodes: a positive number counts elements, and -1 to -5 choose a size in bytes.
        list_max_listpack_size: i32 = ListMaxListpackSize;
        /// How many nodes at each end of a list stay uncompressed; 0 means that no node is compressed.
        list_compress_depth: u32 = ListCompressDepth;
        /// A set with more integers than this is not stored as an intset.
        set_max_intset_entries: u64 = SetMaxIntsetEntries;
        /// A set with more members than this is stored as a table.
        set_max_listpack_entries: u64 = SetMaxListpackEntries;
        /// A set with a longer member than this is stored as a table.
        set_max_listpack_value: u64 = SetMaxListpackValue;
        /// A sorted set with more members than this is stored as a skip list.
        zset_max_listpack_entries: u64 = ZsetMaxListpackEntries;
        /// A sorted set with a longer member than this is stored as a skip list.
        zset_max_listpack_value: u64 = ZsetMaxListpackValue;
        /// How many indexes ARINFO counts as one slice of an array.
        array_slice_size: u64 = ArraySliceSize;
        /// ARINFO calls a slice with at most so many elements sparse.
        array_sparse_kmax: u64 = ArraySparseKmax;
        /// Has no effect, but has to be below `array-sparse-kmax`.
        array_sparse_kmin: u64 = ArraySparseKmin;
        /// How many bytes one node of a stream may have; 0 means no limit.
        stream_node_max_bytes: u64 = StreamNodeMaxBytes;
        /// How many entries one node of a stream may have; 0 means no limit.
        stream_node_max_entries: u64 = StreamNodeMaxEntries;
        /// For how many seconds a stream remembers the messages of its producers, unless XCFGSET says otherwise.
        stream_idmp_duration: u64 = StreamIdmpDuration;
        /// How many messages of each producer it remembers.
        stream_idmp_maxsize: u64 = StreamIdmpMaxsize;
        /// A sparse HyperLogLog with more bytes than this becomes dense.
        hll_sparse_max_bytes: u64 = HllSparseMaxBytes;
        /// How slowly LFU counters grow.
        lfu_log_factor: u32 = LfuLogFactor;
        /// How long eviction may take before commands go on, from 0 to 100.
        maxmemory_eviction_tenacity: u32 = MaxmemoryEvictionTenacity;
        /// After how many minutes without an access an LFU counter loses 1; 0 means never.
        lfu_decay_time: u32 = LfuDecayTime;
    }

    text_getters! {
        /// The password that was last set for the user `default` by this directive. [`Config::users`] has those in force.
        requirepass = Requirepass;
        /// Ringslot only: the user of a standby's mirror.
        standby_user = StandbyUser;
        /// The zone in which this node runs.
        availability_zone = AvailabilityZone;
        /// The file that has the users.
        aclfile = Aclfile;
        /// The user name with which this node logs in at other nodes. Without one, it logs in as the default user.
        masteruser = Masteruser;
        /// The password with which this node logs in at other nodes.
        masterauth = Masterauth;
        /// Ringslot only: the secret that the nodes of a cluster share.
        cluster_secret = ClusterSecret;
        /// Ringslot only: a second secret that other nodes may have, while `cluster-secret` is being changed.
        cluster_secret_also = ClusterSecretAlso;
        /// The path of the unix socket, if there is one.
        unixsocket = Unixsocket;
        /// The file for the process id, if there is one.
        pidfile = Pidfile;
        /// The file for the log. Without one, the log goes to standard output.
        logfile = Logfile;
        /// The template of the process title.
        proc_title_template = ProcTitleTemplate;
        /// The file in which the state of the cluster is kept.
        cluster_config_file = ClusterConfigFile;
        /// The address that other nodes and clients are told.
        cluster_announce_ip = ClusterAnnounceIp;
        /// The address that clients with an IPv4 connection are told.
        cluster_announce_client_ipv4 = ClusterAnnounceClientIpv4;
        /// The address that clients with an IPv6 connection are told.
        cluster_announce_client_ipv6 = ClusterAnnounceClientIpv6;
        /// The host name that clients are told.
        cluster_announce_hostname = ClusterAnnounceHostname;
        /// A name of this node for people, which logs show.
        cluster_announce_human_nodename = ClusterAnnounceHumanNodename;
        /// The file for snapshots.
        dbfilename = Dbfilename;
        /// The directory for the parts of the append-only file.
        appenddirname = Appenddirname;
        /// The file with the node's certificate.
        tls_cert_file = TlsCertFile;
        /// The file with the key of that certificate.
        tls_key_file = TlsKeyFile;
        /// The passphrase of that key.
        tls_key_file_pass = TlsKeyFilePass;
        /// The file with the certificate for connections to other nodes.
        tls_client_cert_file = TlsClientCertFile;
        /// The file with the key of that certificate.
        tls_client_key_file = TlsClientKeyFile;
        /// The passphrase of that key.
        tls_client_key_file_pass = TlsClientKeyFilePass;
        /// The file with the certificates of trusted CAs.
        tls_ca_cert_file = TlsCaCertFile;
        /// A directory of such files.
        tls_ca_cert_dir = TlsCaCertDir;
        /// The versions of TLS.
        tls_protocols = TlsProtocols;
        /// The ciphers of TLS 1.2.
        tls_ciphers = TlsCiphers;
        /// The cipher suites of TLS 1.3.
        tls_ciphersuites = TlsCiphersuites;
    }

    /// Ringslot only: the server and the version that clients are told.
    pub fn announce_server(&self) -> Announcement {
        match self.value(Id::AnnounceServer) {
            Value::Announcement(announcement) => *announcement,
            _ => Announcement::Default,
        }
    }

    /// The primary to follow from the start: its host name or address, and its port.
    pub fn replicaof(&self) -> Option<(&[u8], u16)> {
        match self.value(Id::Replicaof) {
            Value::Primary(primary) => primary.as_ref().map(|(host, port)| (host.as_slice(), *port)),
            _ => None,
        }
    }

    /// `acl-pubsub-default`: whether new users and selectors may use all channels.
    pub fn new_users_have_all_channels(&self) -> bool {
        self.choice(Id::AclPubsubDefault) == 0
    }

    /// Whether every link of the cluster bus is authenticated and encrypted.
    pub fn has_private_bus(&self) -> bool {
        self.tls_cluster() || self.cluster_secret().is_some()
    }

    /// Ringslot only: the lease of sync commit, which is half the node timeout unless the directive names one.
    pub fn sync_commit_lease_ms(&self) -> u64 {
        u64::try_from(self.number(Id::SyncCommitLease)).unwrap_or(self.cluster_node_timeout() / 2)
    }

    /// The directory in which files are kept.
    pub fn dir(&self) -> &[u8] {
        self.text(Id::Dir).unwrap_or(b".")
    }

    /// The addresses to listen on. If one begins with `-`, it is no error when the node cannot listen there. `*` means
    /// all IPv4 addresses, `::*` all IPv6 addresses.
    pub fn bind(&self) -> &[Vec<u8>] {
        self.addresses(Id::Bind)
    }

    /// Ringslot only: the addresses of the admin port, in the form of [`Config::bind`].
    pub fn admin_bind(&self) -> &[Vec<u8>] {
        self.addresses(Id::AdminBind)
    }

    /// Ringslot only: the names by which requests may call the admin port, beside IP addresses and `localhost`.
    pub fn admin_hosts(&self) -> &[Vec<u8>] {
        self.addresses(Id::AdminHosts)
    }

    /// Ringslot only: whether the admin port speaks HTTPS, if the node starts with this configuration.
    pub fn admin_tls(&self) -> bool {
        [self.tls_port() != 0, true, false][self.choice(Id::AdminTls) as usize]
    }

    /// Ringslot only: whether replicas and witnesses vote in a cluster with fewer than three shards. `None` leaves it to the cluster.
    pub fn cluster_replicas_vote(&self) -> Option<bool> {
        [None, Some(true), Some(false)][self.choice(Id::ClusterReplicasVote) as usize]
    }

    fn addresses(&self, id: Id) -> &[Vec<u8>] {
        match self.value(id) {
            Value::Addresses(addresses) => addresses,
            _ => &[],
        }
    }

    /// Ringslot only: the hosts of `cluster-join`, each with its bus port unless that is this node's own.
    pub fn cluster_join(&self) -> impl Iterator<Item = (&str, Option<u16>)> {
        self.addresses(Id::ClusterJoin).iter().filter_map(|entry| crate::seeds::parse(entry))
    }

    /// Returns whether `bind` has its default value.
    pub fn bind_is_default(&self) -> bool {
        *self.value(Id::Bind) == Value::default_of(Id::Bind.directive())
    }

    /// How much output may wait for a client.
    pub fn client_output_buffer_limit(&self) -> OutputLimits {
        let no_limit = OutputLimit { hard_bytes: 0, soft_bytes: 0, soft_seconds: 0 };
        let [normal, replica, pubsub] = match self.value(Id::ClientOutputBufferLimit) {
            Value::OutputLimits(limits) => *limits,
            _ => [no_limit; 3],
        };
        OutputLimits { normal, replica: self.fit_replica_limit(replica), pubsub }
    }

    /// When to save snapshots.
    pub fn save(&self) -> &[SavePoint] {
        match self.value(Id::Save) {
            Value::Save(points) => points,
            _ => &[],
        }
    }

    /// The keyspace events that are published, as bits of [`events`](crate::events).
    pub fn notify_keyspace_events(&self) -> u32 {
        match self.value(Id::NotifyKeyspaceEvents) {
            Value::Events(bits) => *bits,
            _ => 0,
        }
    }

    /// How much memory the data may take, in bytes; 0 means no limit.
    #[inline]
    pub fn maxmemory(&self) -> u64 {
        match self.value(Id::Maxmemory) {
            Value::Percent(percent) => (u128::from(self.usable_memory) * u128::from(*percent) / 100) as u64,
            _ => self.number(Id::Maxmemory) as u64,
        }
    }

    /// Bytes that all clients together may take; 0 is no limit.
    pub fn maxmemory_clients(&self) -> u64 {
        /// As in Valkey, a lower limit counts as this one. It would also close the client that comes to correct it.
        const LEAST: u64 = 128 << 10;
        let bytes = match self.value(Id::MaxmemoryClients) {
            Value::Percent(percent) => (u128::from(self.maxmemory()) * u128::from(*percent) / 100) as u64,
            _ => self.number(Id::MaxmemoryClients) as u64,
        };
        if bytes == 0 { 0 } else { bytes.max(LEAST) }
    }

    /// The percentiles in INFO latencystats.
    pub fn latency_tracking_info_percentiles(&self) -> &[f64] {
        match self.value(Id::LatencyTrackingInfoPercentiles) {
            Value::Percentiles(all) => all,
            _ => &[],
        }
    }

    /// How the node waits for its sockets.
    pub fn io_engine(&self) -> IoEngine {
        [IoEngine::Auto, IoEngine::Uring, IoEngine::Epoll][self.choice(Id::IoEngine) as usize]
    }

    /// The service manager that is told when the node starts and ends.
    pub fn supervised(&self) -> Supervised {
        use Supervised::*;
        [Upstart, Systemd, Auto, No][self.choice(Id::Supervised) as usize]
    }

    /// Whether clients of the TLS port need a certificate.
    pub fn tls_auth_clients(&self) -> TlsAuthClients {
        use TlsAuthClients::*;
        [No, Yes, Optional][self.choice(Id::TlsAuthClients) as usize]
    }

    /// The field of a client's certificate that names its user.
    pub fn tls_auth_clients_user(&self) -> TlsUserField {
        use TlsUserField::*;
        [Off, Cn, Uri][self.choice(Id::TlsAuthClientsUser) as usize]
    }

    /// The level from which on lines are logged.
    pub fn loglevel(&self) -> LogLevel {
        use LogLevel::*;
        [Debug, Verbose, Notice, Warning, Nothing][self.choice(Id::Loglevel) as usize]
    }

    /// The form of the lines of the log.
    pub fn log_format(&self) -> LogFormat {
        use LogFormat::*;
        [Legacy, Logfmt, Json][self.choice(Id::LogFormat) as usize]
    }

    /// The form of the time in the lines of the log.
    pub fn log_timestamp_format(&self) -> LogTimestampFormat {
        use LogTimestampFormat::*;
        [Legacy, Iso8601, Milliseconds][self.choice(Id::LogTimestampFormat) as usize]
    }

    /// Which keys to evict when memory is full. The policy also decides how accesses are recorded.
    pub fn maxmemory_policy(&self) -> MaxmemoryPolicy {
        use MaxmemoryPolicy::*;
        [
            VolatileLru,
            VolatileLfu,
            VolatileRandom,
            VolatileTtl,
            AllkeysLru,
            AllkeysLfu,
            AllkeysRandom,
            NoEviction,
            VolatileLrm,
            AllkeysLrm,
            VolatileAdaptive,
            AllkeysAdaptive,
        ][self.choice(Id::MaxmemoryPolicy) as usize]
    }

    /// Which clients may use DEBUG.
    pub fn enable_debug_command(&self) -> Allowed {
        self.allowed(Id::EnableDebugCommand)
    }

    /// Which clients may set `dir` and `dbfilename`.
    pub fn enable_protected_configs(&self) -> Allowed {
        self.allowed(Id::EnableProtectedConfigs)
    }

    fn allowed(&self, id: Id) -> Allowed {
        [Allowed::No, Allowed::Yes, Allowed::Local][self.choice(id) as usize]
    }

    /// When the journal is brought to the disk.
    pub fn appendfsync(&self) -> AppendFsync {
        use AppendFsync::*;
        [EverySec, Always, No][self.choice(Id::Appendfsync) as usize]
    }

    /// Returns whether CLUSTER SLOT-STATS tells what the commands of each slot use. Any choice of figures turns all on.
    pub fn cluster_slot_stats_enabled(&self) -> bool {
        self.choice(Id::ClusterSlotStatsEnabled) != 0
    }

    /// Ringslot only: whether snapshots on disk have the native format, and not that of Redis.
    pub fn has_native_snapshots(&self) -> bool {
        self.choice(Id::SnapshotFormat) == 1
    }

    /// Ringslot only: whether snapshots on disk, and the bases of the AOF, have the format of Valkey 9.
    pub fn has_valkey_snapshots(&self) -> bool {
        self.choice(Id::SnapshotFormat) == 2
    }

    /// Ringslot only: whether keys of an RDB file whose types are not here are skipped, and the rest of the file is loaded.
    pub fn skips_unknown_types(&self) -> bool {
        self.choice(Id::RdbUnknownTypes) == 1
    }

    /// Ringslot only: whether commands of a primary or of the journal are left out if they cannot be applied.
    pub fn skips_replay_errors(&self) -> bool {
        self.choice(Id::ReplayErrors) == 1
    }

    /// Ringslot only: whether the node has `plain-port` or `tls-plain-port`.
    pub fn has_plain_port(&self) -> bool {
        self.plain_port() != 0 || self.tls_plain_port() != 0
    }

    /// Ringslot only: how long a client of a plain port waits for a primary, milliseconds.
    pub fn plain_patience_ms(&self) -> u64 {
        self.cluster_node_timeout().saturating_mul(2).clamp(5_000, 3_600_000)
    }

    /// How many databases the node has. For a node of a cluster that is `cluster-databases`, whatever `databases` says.
    pub fn usable_databases(&self) -> u16 {
        let directive = if self.cluster_enabled() { Id::ClusterDatabases } else { Id::Databases };
        u16::try_from(self.number(directive)).unwrap_or(u16::MAX)
    }

    /// Whether a replica receives its primary's data into memory, and not into a file. `is_empty` says whether it has no keys.
    pub fn loads_without_disk(&self, is_empty: bool) -> bool {
        matches!((self.choice(Id::ReplDisklessLoad), is_empty), (1, true) | (2, _))
    }

    /// What to do on SIGTERM.
    pub fn shutdown_on_sigterm(&self) -> Shutdown {
        self.shutdown(Id::ShutdownOnSigterm)
    }

    /// What to do on SIGINT.
    pub fn shutdown_on_sigint(&self) -> Shutdown {
        self.shutdown(Id::ShutdownOnSigint)
    }

    fn shutdown(&self, id: Id) -> Shutdown {
        let bits = self.choice(id);
        let has = |flag: i32| bits & flag != 0;
        Shutdown {
            failover: has(table::SHUTDOWN_FAILOVER),
            now: has(table::SHUTDOWN_NOW),
            save: match (has(table::SHUTDOWN_SAVE), has(table::SHUTDOWN_NOSAVE)) {
                (false, false) => None,
                (saves, _) => Some(saves),
            },
            force: has(table::SHUTDOWN_FORCE),
            safe: has(table::SHUTDOWN_SAFE),
        }
    }

    /// What clients are told as the address of a node.
    pub fn cluster_preferred_endpoint_type(&self) -> EndpointType {
        use EndpointType::*;
        [Ip, Hostname, UnknownEndpoint][self.choice(Id::ClusterPreferredEndpointType) as usize]
    }
}
