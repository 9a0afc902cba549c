//! The table of directives: all those of Redis 8.8 and Valkey 9.1, a few of Valkey 9.2, and a few of our own.
//!
//! Each row is one directive: its name, the kind of value with bounds and default, and what is special about it.
//! Parsing, CONFIG GET, CONFIG SET and CONFIG REWRITE use only these rows. So a new directive is one line here, and a
//! getter in `getters.rs` if the code needs its value.
//!
//! The last method of a row says what the directive does in Ringslot:
//!
//! - `.used()`: Ringslot follows it. A test compares this with the code.
//! - none of these: the directive has no effect. Its value is stored, shown and written back. If it is not the
//!   default, the node says so at start-up.
//! - `.missing("feature")`: users may rely on it for data, memory or safety, and Ringslot does not have the feature.
//!   The directive keeps its default. CONFIG SET refuses another value, and a node whose file has one logs a warning.
//!
//! Single values of a `.used()` directive can need a missing feature, too. [`Id::instead_of`] lists them.

use crate::directive::*;
use crate::{Value, events};

const I32_MIN: i128 = i32::MIN as i128;
const I32_MAX: i128 = i32::MAX as i128;
const U32_MAX: i128 = u32::MAX as i128;
const I64_MAX: i128 = i64::MAX as i128;
const U64_MAX: i128 = u64::MAX as i128;

/// Makes an enum of the names and a table of the rows, so that both have the same order.
macro_rules! table {
    ($($id:ident => $row:expr,)*) => {
        /// A directive, as an index into [`TABLE`].
        #[allow(missing_docs, reason = "the row says it")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Id { $($id,)* }

        impl Id {
            /// Every directive, in the order of the table.
            pub const ALL: &'static [Id] = &[$(Id::$id,)*];
        }

        /// Every directive, in the order of [`Id`].
        pub static TABLE: &[Directive] = &[$($row,)*];
    };
}

table! {
    // Ringslot only.
    AclCluster => yes_no("acl-cluster", false).immutable().used(),
    ConfigCluster => yes_no("config-cluster", false).immutable().used(),
    AdminPort => integer("admin-port", 0, 65535, 0).immutable().used(),
    AdminBind => special("admin-bind", Special::AdminBind).immutable().used(),
    AdminHosts => special("admin-hosts", Special::AdminHosts).own().used(),
    AdminShowValues => yes_no("admin-show-values", false).used(),
    AdminTls => choice("admin-tls", &[("auto", 0), ("yes", 1), ("no", 2)], "auto").immutable().used(),
    AnnounceServer => special("announce-server", Special::AnnounceServer).used(),
    AuthTimeout => integer("auth-timeout", 0, I32_MAX, 60).used(),
    MaxUnauthenticatedClients => integer("max-unauthenticated-clients", 1, U32_MAX, 1000).used(),
    Cores => integer("cores", 0, 1024, 0).immutable().used(),
    MinActiveCores => text("min-active-cores", "1").check(Check::ActiveCores).own().used(),
    RandomActiveCores => yes_no("random-active-cores", false).hidden().used(),
    ValueCompression => yes_no("value-compression", false).used(),
    CompressEverything => yes_no("compress-everything", false).hidden().used(),
    IoEngine => choice("io-engine", &[("auto", 0), ("uring", 1), ("epoll", 2)], "auto").immutable().used(),
    ClusterJoin => special("cluster-join", Special::ClusterJoin).own().used(),
    ClusterShards => integer("cluster-shards", 0, 16384, 0).own().used(),
    ClusterReplicas => integer("cluster-replicas", 0, 1000, 1).used(),
    ClusterReplicasVote => choice("cluster-replicas-vote", &[("auto", 0), ("yes", 1), ("no", 2)], "auto").used(),
    ClusterWitness => yes_no("cluster-witness", false).immutable().used(),
    ClusterSpread => yes_no("cluster-spread", true).used(),
    ClusterStaleFailover => yes_no("cluster-stale-failover", true).used(),
    ClusterReplaceLostShards => yes_no("cluster-replace-lost-shards", false).used(),
    ShutdownKeepsLastCopy => yes_no("shutdown-keeps-last-copy", false).used(),
    ClusterFastFailover => yes_no("cluster-fast-failover", true).used(),
    PlainPort => integer("plain-port", 0, 65535, 0).immutable().used(),
    TlsPlainPort => integer("tls-plain-port", 0, 65535, 0).immutable().used(),
    SyncCommit => yes_no("sync-commit", false).used(),
    SyncCommitLease => integer("sync-commit-lease", -1, 3_600_000, -1).used(),
    MinSyncReplicas => integer("min-sync-replicas", 0, 15, 0).used(),
    Standby => yes_no("standby", false).used(),
    StandbyUser => text("standby-user", "").used(),
    StandbySyncedAt => integer("standby-synced-at", 0, I64_MAX, 0).hidden().used(),
    ClusterAllowCrossSlot => yes_no("cluster-allow-cross-slot", false).used(),
    ClusterCorePorts => yes_no("cluster-core-ports", false).immutable().used(),
    ClusterCoreBasePort => integer("cluster-core-base-port", 0, 65535, 0).immutable().used(),
    ShutdownRedirectTime => integer("shutdown-redirect-time", 0, 3600, 3).used(),
    PromotionClosesDotnetClients => yes_no("promotion-closes-dotnet-clients", true).used(),
    SnapshotFormat => choice("snapshot-format", SNAPSHOT_FORMAT, "rdb").used(),
    RdbUnknownTypes => choice("rdb-unknown-types", &[("refuse", 0), ("skip", 1)], "refuse").used(),
    ReplayErrors => choice("replay-errors", &[("stop", 0), ("skip", 1)], "stop").used(),
    ReplAsideTtl => integer("repl-aside-ttl", 0, 2147483647, 604800).used(),
    AofKeepHours => integer("aof-keep-hours", 0, 1000000, 0).used(),
    AofWriteBeforeReply => yes_no("aof-write-before-reply", true).used(),
    ScriptMemoryLimit => memory("script-memory-limit", 1048576, I64_MAX, 1073741824).used(),
    ClusterSecret => text_or_unset("cluster-secret").check(Check::ClusterSecret).sensitive().used(),
    ClusterSecretAlso => text_or_unset("cluster-secret-also").check(Check::ClusterSecret).sensitive().used(),
    ClusterAnnounceCoreBasePort => integer("cluster-announce-core-base-port", 0, 65535, 0).own().used(),

    // The sketches, which Redis has as a module.
    BfErrorRate => text("bf-error-rate", "0.01").check(Check::ErrorRate).alias("bf.bloom-fp-rate").used(),
    BfInitialSize => integer("bf-initial-size", 1, 1 << 30, 100).alias("bf.bloom-capacity").used(),
    BfExpansionFactor => integer("bf-expansion-factor", 0, 32768, 2).alias("bf.bloom-expansion").used(),
    CfBucketSize => integer("cf-bucket-size", 1, 255, 2).used(),
    CfInitialSize => integer("cf-initial-size", 4, 1 << 30, 1024).used(),
    CfMaxIterations => integer("cf-max-iterations", 1, 65535, 20).used(),
    CfExpansionFactor => integer("cf-expansion-factor", 0, 32768, 1).used(),
    CfMaxExpansions => integer("cf-max-expansions", 1, 65535, 32).used(),

    // Time series, likewise.
    TsRetentionPolicy => integer("ts-retention-policy", 0, I64_MAX, 0).used(),
    TsDuplicatePolicy => choice("ts-duplicate-policy", crate::series::DUPLICATE_POLICIES, "block").used(),
    TsChunkSizeBytes => integer("ts-chunk-size-bytes", 48, 1 << 20, 4096).used(),
    TsEncoding => choice("ts-encoding", &[("compressed", 0), ("uncompressed", 1)], "compressed").used(),
    TsIgnoreMaxTimeDiff => integer("ts-ignore-max-time-diff", 0, I64_MAX, 0).used(),
    TsIgnoreMaxValDiff => text("ts-ignore-max-val-diff", "0").check(Check::Difference).used(),
    TsCompactionPolicy => text("ts-compaction-policy", "").check(Check::CompactionPolicy).used(),

    // Search, likewise.
    SearchTimeout => integer("search-timeout", 0, I64_MAX, 30_000).used(),

    // Yes or no.
    Rdbchecksum => yes_no("rdbchecksum", true).used().immutable(),
    Daemonize => yes_no("daemonize", false).immutable().used(),
    IoThreadsDoReads => yes_no("io-threads-do-reads", false).immutable(),
    AlwaysShowLogo => yes_no("always-show-logo", false).immutable(),
    ProtectedMode => yes_no("protected-mode", true).own().used(),
    Rdbcompression => yes_no("rdbcompression", true).used(),
    RdbDelSyncFiles => yes_no("rdb-del-sync-files", false),
    Activerehashing => yes_no("activerehashing", true),
    StopWritesOnBgsaveError => yes_no("stop-writes-on-bgsave-error", true).used(),
    SetProcTitle => yes_no("set-proc-title", true).immutable(),
    DynamicHz => yes_no("dynamic-hz", true),
    LazyfreeLazyEviction => yes_no("lazyfree-lazy-eviction", false).used(),
    LazyfreeLazyExpire => yes_no("lazyfree-lazy-expire", false).used(),
    LazyfreeLazyServerDel => yes_no("lazyfree-lazy-server-del", false).used(),
    LazyfreeLazyUserDel => yes_no("lazyfree-lazy-user-del", false),
    LazyfreeLazyUserFlush => yes_no("lazyfree-lazy-user-flush", false),
    ReplDisableTcpNodelay => yes_no("repl-disable-tcp-nodelay", false),
    ReplDisklessSync => yes_no("repl-diskless-sync", true).used(),
    AofRewriteIncrementalFsync => yes_no("aof-rewrite-incremental-fsync", true),
    NoAppendfsyncOnRewrite => yes_no("no-appendfsync-on-rewrite", false),
    ClusterRequireFullCoverage => yes_no("cluster-require-full-coverage", true).used(),
    RdbSaveIncrementalFsync => yes_no("rdb-save-incremental-fsync", true),
    AofLoadTruncated => yes_no("aof-load-truncated", true).used(),
    AofUseRdbPreamble => yes_no("aof-use-rdb-preamble", true),
    AofTimestampEnabled => yes_no("aof-timestamp-enabled", false).used(),
    ClusterReplicaNoFailover => yes_no("cluster-replica-no-failover", false).alias("cluster-slave-no-failover").own().used(),
    ReplicaLazyFlush => yes_no("replica-lazy-flush", false).alias("slave-lazy-flush"),
    ReplicaServeStaleData => yes_no("replica-serve-stale-data", true).alias("slave-serve-stale-data").used(),
    ReplicaReadOnly => yes_no("replica-read-only", true).alias("slave-read-only").used(),
    ReplicaIgnoreMaxmemory => yes_no("replica-ignore-maxmemory", true).alias("slave-ignore-maxmemory").used(),
    JemallocBgThread => yes_no("jemalloc-bg-thread", true),
    Activedefrag => yes_no("activedefrag", false),
    SyslogEnabled => yes_no("syslog-enabled", false).immutable().missing("logging to syslog"),
    ClusterEnabled => yes_no("cluster-enabled", false).immutable().used(),
    Appendonly => yes_no("appendonly", false).deny_loading().own().used(),
    ClusterAllowReadsWhenDown => yes_no("cluster-allow-reads-when-down", false).used(),
    ClusterAllowPubsubshardWhenDown => yes_no("cluster-allow-pubsubshard-when-down", true).used(),
    CrashLogEnabled => yes_no("crash-log-enabled", true),
    CrashMemcheckEnabled => yes_no("crash-memcheck-enabled", true),
    UseExitOnPanic => yes_no("use-exit-on-panic", false).hidden(),
    DisableThp => yes_no("disable-thp", true).immutable().used(),
    ClusterAllowReplicaMigration => yes_no("cluster-allow-replica-migration", true).used(),
    ReplicaAnnounced => yes_no("replica-announced", true).own().used(),
    LatencyTracking => yes_no("latency-tracking", true).used(),
    AofDisableAutoGc => yes_no("aof-disable-auto-gc", false).hidden().missing("keeping the AOF files of earlier rewrites"),
    ReplicaIgnoreDiskWriteErrors => yes_no("replica-ignore-disk-write-errors", false),

    // Text.
    Aclfile => text("aclfile", "").immutable().used(),
    Unixsocket => text_or_unset("unixsocket").immutable().used(),
    Pidfile => text_or_unset("pidfile").immutable().used(),
    ReplicaAnnounceIp => text_or_unset("replica-announce-ip").alias("slave-announce-ip").own().used(),
    Masteruser => text_or_unset("masteruser").sensitive().alias("primaryuser").used(),
    ClusterAnnounceIp => text_or_unset("cluster-announce-ip").check(Check::NodeAddress).own().used(),
    ClusterConfigFile => text("cluster-config-file", "nodes.conf").immutable().used(),
    ClusterAnnounceHostname => text_or_unset("cluster-announce-hostname").check(Check::HostName).own().used(),
    ClusterAnnounceHumanNodename => text_or_unset("cluster-announce-human-nodename").check(Check::NodeName).own().used(),
    SyslogIdent => text("syslog-ident", "redis").immutable(),
    Dbfilename => text("dbfilename", "dump.rdb").protected().check(Check::DumpName).used(),
    Appendfilename => text("appendfilename", "appendonly.aof").immutable().check(Check::AppendName).used(),
    Appenddirname => text("appenddirname", "appendonlydir").immutable().check(Check::AppendDir).used(),
    ServerCpulist => text_or_unset("server_cpulist").immutable().alias("server-cpulist"),
    BioCpulist => text_or_unset("bio_cpulist").immutable().alias("bio-cpulist"),
    AofRewriteCpulist => text_or_unset("aof_rewrite_cpulist").immutable().alias("aof-rewrite-cpulist"),
    BgsaveCpulist => text_or_unset("bgsave_cpulist").immutable().alias("bgsave-cpulist"),
    IgnoreWarnings => text("ignore-warnings", ""),
    ProcTitleTemplate => text("proc-title-template", "{title} {listen-addr} {server-mode}").check(Check::TitleTemplate),
    BindSourceAddr => text_or_unset("bind-source-addr").own().missing("a source address for outgoing connections"),
    Logfile => text("logfile", "").immutable().used(),
    LocaleCollate => text("locale-collate", ""),
    Masterauth => text_or_unset("masterauth").sensitive().alias("primaryauth").used(),
    Requirepass => text_or_unset("requirepass").sensitive().used(),

    // One name of a list, or several.
    Supervised => choice("supervised", SUPERVISED_MODE, "no").immutable().used(),
    SyslogFacility => choice("syslog-facility", SYSLOG_FACILITY, "local0").immutable(),
    ReplDisklessLoad => choice("repl-diskless-load", REPL_DISKLESS_LOAD, "disabled").newer(&["flushdb", "flush-before-load"]).deny_loading().used(),
    Loglevel => choice("loglevel", LOGLEVEL, "notice").used(),
    MaxmemoryPolicy => choice("maxmemory-policy", MAXMEMORY_POLICY, "noeviction").newer(&["volatile-lrm", "allkeys-lrm", "volatile-adaptive", "allkeys-adaptive"]).used(),
    Appendfsync => choice("appendfsync", AOF_FSYNC, "everysec").used(),
    OomScoreAdj => choice("oom-score-adj", OOM_SCORE_ADJ, "no").missing("an adjustable OOM score"),
    AclPubsubDefault => choice("acl-pubsub-default", ACL_PUBSUB_DEFAULT, "resetchannels").used(),
    SanitizeDumpPayload => choice("sanitize-dump-payload", SANITIZE_DUMP_PAYLOAD, "no"),
    EnableProtectedConfigs => choice("enable-protected-configs", PROTECTED_ACTION, "no").immutable().used(),
    EnableDebugCommand => choice("enable-debug-command", PROTECTED_ACTION, "no").immutable().used(),
    EnableModuleCommand => choice("enable-module-command", PROTECTED_ACTION, "no").immutable(),
    ClusterPreferredEndpointType => choice("cluster-preferred-endpoint-type", CLUSTER_PREFERRED_ENDPOINT_TYPE, "ip").used(),
    PropagationErrorBehavior => choice("propagation-error-behavior", PROPAGATION_ERROR_BEHAVIOR, "ignore"),
    ShutdownOnSigint => flags("shutdown-on-sigint", SHUTDOWN_ON_SIG, "failover").newer(&["safe"]).check(Check::ShutdownFlags).used(),
    ShutdownOnSigterm => flags("shutdown-on-sigterm", SHUTDOWN_ON_SIG, "failover").newer(&["safe"]).check(Check::ShutdownFlags).used(),

    // Numbers.
    Databases => integer("databases", 1, I32_MAX, 16).immutable().used(),
    Port => integer("port", 0, 65535, 6379).own().used(),
    IoThreads => integer("io-threads", 1, 256, 1).immutable(),
    AutoAofRewritePercentage => integer("auto-aof-rewrite-percentage", 0, I32_MAX, 100).used(),
    ClusterReplicaValidityFactor => integer("cluster-replica-validity-factor", 0, I32_MAX, 10).alias("cluster-slave-validity-factor").used(),
    ListMaxListpackSize => integer("list-max-listpack-size", I32_MIN, I32_MAX, -2).alias("list-max-ziplist-size").used(),
    TcpKeepalive => integer("tcp-keepalive", 0, I32_MAX, 300).used(),
    ClusterMigrationBarrier => integer("cluster-migration-barrier", 0, I32_MAX, 1).used(),
    ActiveDefragCycleMin => integer("active-defrag-cycle-min", 1, 99, 1),
    ActiveDefragCycleMax => integer("active-defrag-cycle-max", 1, 99, 25),
    ActiveDefragThresholdLower => integer("active-defrag-threshold-lower", 0, 1000, 10),
    ActiveDefragThresholdUpper => integer("active-defrag-threshold-upper", 0, 1000, 100),
    LfuLogFactor => integer("lfu-log-factor", 0, I32_MAX, 10).used(),
    LfuDecayTime => integer("lfu-decay-time", 0, I32_MAX, 1).used(),
    ReplicaPriority => integer("replica-priority", 0, I32_MAX, 100).alias("slave-priority").own().used(),
    ReplDisklessSyncDelay => integer("repl-diskless-sync-delay", 0, I32_MAX, 5).used(),
    MaxmemorySamples => integer("maxmemory-samples", 1, I32_MAX, 5),
    MaxmemoryEvictionTenacity => integer("maxmemory-eviction-tenacity", 0, 100, 10).used(),
    Timeout => integer("timeout", 0, I32_MAX, 0).used(),
    ReplicaAnnouncePort => integer("replica-announce-port", 0, 65535, 0).alias("slave-announce-port").own().used(),
    TcpBacklog => integer("tcp-backlog", 0, I32_MAX, 511).immutable().used(),
    ClusterPort => integer("cluster-port", 0, 65535, 0).immutable().used(),
    ClusterAnnounceBusPort => integer("cluster-announce-bus-port", 0, 65535, 0).own().used(),
    ClusterAnnouncePort => integer("cluster-announce-port", 0, 65535, 0).own().used(),
    ClusterAnnounceTlsPort => integer("cluster-announce-tls-port", 0, 65535, 0).own().used(),
    ReplTimeout => integer("repl-timeout", 1, I32_MAX, 60).used(),
    ReplPingReplicaPeriod => integer("repl-ping-replica-period", 1, I32_MAX, 10).alias("repl-ping-slave-period").used(),
    ListCompressDepth => integer("list-compress-depth", 0, I32_MAX, 0).used(),
    RdbKeySaveDelay => integer("rdb-key-save-delay", I32_MIN, I32_MAX, 0).hidden().used(),
    KeyLoadDelay => integer("key-load-delay", I32_MIN, I32_MAX, 0).hidden().used(),
    ActiveExpireEffort => integer("active-expire-effort", 1, 10, 1),
    Hz => integer("hz", 0, I32_MAX, 10),
    MinReplicasToWrite => integer("min-replicas-to-write", 0, I32_MAX, 0).alias("min-slaves-to-write").used(),
    MinReplicasMaxLag => integer("min-replicas-max-lag", 0, I32_MAX, 10).alias("min-slaves-max-lag").used(),
    WatchdogPeriod => integer("watchdog-period", 0, I32_MAX, 0).hidden(),
    ShutdownTimeout => integer("shutdown-timeout", 0, I32_MAX, 10).used(),
    ReplDisklessSyncMaxReplicas => integer("repl-diskless-sync-max-replicas", 0, I32_MAX, 0).used(),
    Maxclients => integer("maxclients", 1, U32_MAX, 10000).used(),
    Unixsocketperm => octal("unixsocketperm", 0, 0o777, 0).immutable().used(),
    SocketMarkId => integer("socket-mark-id", 0, U32_MAX, 0).immutable().missing("marked sockets"),
    ActiveDefragMaxScanFields => integer("active-defrag-max-scan-fields", 1, I64_MAX, 1000),
    SlowlogMaxLen => integer("slowlog-max-len", 0, I64_MAX, 128).alias("commandlog-slow-execution-max-len").used(),
    AcllogMaxLen => integer("acllog-max-len", 0, I64_MAX, 128).used(),
    BusyReplyThreshold => integer("busy-reply-threshold", 0, I64_MAX, 5000).alias("lua-time-limit").used(),
    ClusterNodeTimeout => integer("cluster-node-timeout", 0, I64_MAX, 15000).used(),
    ClusterPingInterval => integer("cluster-ping-interval", 0, I64_MAX, 0).hidden().used(),
    SlowlogLogSlowerThan => integer("slowlog-log-slower-than", -1, I64_MAX, 10000).alias("commandlog-execution-slower-than").used(),
    LatencyMonitorThreshold => integer("latency-monitor-threshold", 0, I64_MAX, 0).used(),
    ProtoMaxBulkLen => memory("proto-max-bulk-len", 1048576, I64_MAX, 536870912).used(),
    StreamNodeMaxEntries => integer("stream-node-max-entries", 0, I64_MAX, 100).used(),
    ReplBacklogSize => memory("repl-backlog-size", 1, I64_MAX, 1048576).used(),
    Maxmemory => memory_or_share("maxmemory", U64_MAX).used(),
    ClusterLinkSendbufLimit => memory("cluster-link-sendbuf-limit", 0, U64_MAX, 0).used(),
    HashMaxListpackEntries => integer("hash-max-listpack-entries", 0, I64_MAX, 512).alias("hash-max-ziplist-entries").used(),
    SetMaxIntsetEntries => integer("set-max-intset-entries", 0, I64_MAX, 512).used(),
    SetMaxListpackEntries => integer("set-max-listpack-entries", 0, I64_MAX, 128).used(),
    SetMaxListpackValue => integer("set-max-listpack-value", 0, I64_MAX, 64).used(),
    ZsetMaxListpackEntries => integer("zset-max-listpack-entries", 0, I64_MAX, 128).alias("zset-max-ziplist-entries").used(),
    ActiveDefragIgnoreBytes => memory("active-defrag-ignore-bytes", 1, I64_MAX, 104857600),
    HashMaxListpackValue => memory("hash-max-listpack-value", 0, I64_MAX, 64).alias("hash-max-ziplist-value").used(),
    StreamNodeMaxBytes => memory("stream-node-max-bytes", 0, I64_MAX, 4096).used(),
    ZsetMaxListpackValue => memory("zset-max-listpack-value", 0, I64_MAX, 64).alias("zset-max-ziplist-value").used(),
    HllSparseMaxBytes => memory("hll-sparse-max-bytes", 0, I64_MAX, 3000).used(),
    TrackingTableMaxKeys => integer("tracking-table-max-keys", 0, I64_MAX, 1000000).used(),
    ClientQueryBufferLimit => memory("client-query-buffer-limit", 1048576, I64_MAX, 1073741824).used(),
    MaxmemoryClients => memory_or_percent("maxmemory-clients", -100, I64_MAX, 0).used(),
    ReplBacklogTtl => integer("repl-backlog-ttl", 0, I64_MAX, 3600).used(),
    AutoAofRewriteMinSize => memory("auto-aof-rewrite-min-size", 0, I64_MAX, 67108864).used(),
    LoadingProcessEventsIntervalBytes => integer("loading-process-events-interval-bytes", 1024, I32_MAX, 2097152).hidden(),

    // Values with a format of their own (`value.rs`).
    Dir => special("dir", Special::Dir).protected().deny_loading().used(),
    Save => special("save", Special::Save).used(),
    ClientOutputBufferLimit => special("client-output-buffer-limit", Special::ClientOutputBufferLimit).used(),
    OomScoreAdjValues => special("oom-score-adj-values", Special::OomScoreAdjValues),
    NotifyKeyspaceEvents => special("notify-keyspace-events", Special::NotifyKeyspaceEvents).used(),
    Bind => special("bind", Special::Bind).own().used(),
    Replicaof => special("replicaof", Special::Replicaof).alias("slaveof").immutable().used(),
    LatencyTrackingInfoPercentiles => special("latency-tracking-info-percentiles", Special::LatencyTrackingInfoPercentiles).used(),

    // Valkey only.
    DualChannelReplicationEnabled => yes_no("dual-channel-replication-enabled", false),
    ReplThrottlingEnabled => yes_no("repl-throttling-enabled", false).used(),
    ExtendedRedisCompatibility => yes_no("extended-redis-compatibility", false),
    EnableDebugAssert => yes_no("enable-debug-assert", false).immutable().hidden(),
    ClusterSlotStatsEnabled => flags("cluster-slot-stats-enabled", SLOT_STATS, "no").used(),
    HideUserDataFromLog => yes_no("hide-user-data-from-log", true).used(),
    LuaEnableInsecureApi => yes_no("lua-enable-insecure-api", false).alias("lua-enable-deprecated-api").hidden().protected(),
    ImportMode => yes_no("import-mode", false).own().used(),
    Mptcp => yes_no("mptcp", false).immutable(),
    Unixsocketgroup => text_or_unset("unixsocketgroup").immutable().missing("a group for the unix socket"),
    ClusterAnnounceClientIpv4 => text_or_unset("cluster-announce-client-ipv4").check(Check::Ipv4).own().used(),
    ClusterAnnounceClientIpv6 => text_or_unset("cluster-announce-client-ipv6").check(Check::Ipv6).own().used(),
    AvailabilityZone => text("availability-zone", "").check(Check::Zone).own().used(),
    LogFormat => choice("log-format", &[("legacy", 0), ("logfmt", 1), ("json", 2)], "legacy").used(),
    LogTimestampFormat => choice("log-timestamp-format", LOG_TIMESTAMP_FORMAT, "legacy").used(),
    RdbVersionCheck => choice("rdb-version-check", &[("strict", 0), ("relaxed", 1)], "strict"),
    ClusterDatabases => integer("cluster-databases", 1, I32_MAX, 1).immutable().used(),
    EventsPerIoThread => integer("events-per-io-thread", 0, I32_MAX, 2).hidden(),
    MinIoThreadsAvoidCopyReply => integer("min-io-threads-avoid-copy-reply", 0, I32_MAX, 7).hidden(),
    MinStringSizeAvoidCopyReply => integer("min-string-size-avoid-copy-reply", 0, I32_MAX, 16384).hidden(),
    MinStringSizeAvoidCopyReplyThreaded => integer("min-string-size-avoid-copy-reply-threaded", 0, I32_MAX, 65536).hidden(),
    PrefetchBatchMaxSize => integer("prefetch-batch-max-size", 0, 128, 16),
    ActiveDefragCycleUs => integer("active-defrag-cycle-us", 0, 100_000, 500),
    TcpKeepaliveProbes => integer("tcp-keepalive-probes", 1, I32_MAX, 3),
    ClusterAnnounceClientPort => integer("cluster-announce-client-port", 0, 65535, 0).own().missing(CLIENT_PORT),
    ClusterAnnounceClientTlsPort => integer("cluster-announce-client-tls-port", 0, 65535, 0).own().missing(CLIENT_PORT),
    MaxNewConnectionsPerCycle => integer("max-new-connections-per-cycle", 1, 1000, 10),
    MaxNewTlsConnectionsPerCycle => integer("max-new-tls-connections-per-cycle", 1, 1000, 1).used(),
    CommandlogLargeRequestMaxLen => integer("commandlog-large-request-max-len", 0, I64_MAX, 128).used(),
    CommandlogLargeReplyMaxLen => integer("commandlog-large-reply-max-len", 0, I64_MAX, 128).used(),
    CommandlogRequestLargerThan => integer("commandlog-request-larger-than", -1, I64_MAX, 1048576).used(),
    CommandlogReplyLargerThan => integer("commandlog-reply-larger-than", -1, I64_MAX, 1048576).used(),
    ClusterBlacklistTtl => integer("cluster-blacklist-ttl", 0, U64_MAX, 60).used(),
    ClusterManualFailoverTimeout => integer("cluster-manual-failover-timeout", 1, I32_MAX, 5000),
    ClusterSlotMigrationLogMaxLen => integer("cluster-slot-migration-log-max-len", 0, I64_MAX, 1000).used(),
    SlotMigrationMaxFailoverReplBytes => memory("slot-migration-max-failover-repl-bytes", -1, I64_MAX, 0).used(),
    HotkeysTopK => integer("hotkeys-top-k", 0, 1000, 16).used(),
    HotkeysSamplingPercentage => integer("hotkeys-sampling-percentage", 1, 100, 1).used(),
    HotkeysWindowSeconds => integer("hotkeys-window-seconds", 1, 300, 1).used(),
    RdmaPort => integer("rdma-port", 0, 65535, 0).own().missing("RDMA"),
    RdmaBind => text_or_unset("rdma-bind").own(),
    RdmaRxSize => integer("rdma-rx-size", 65536, 16777216, 1048576).immutable(),
    RdmaCompletionVector => integer("rdma-completion-vector", -1, 1024, -1).immutable(),
    HashSeed => text_or_unset("hash-seed").immutable().missing("a fixed order of SCAN"),
    ReplMptcp => yes_no("repl-mptcp", false).immutable(),
    ClusterConfigSaveBehavior => choice("cluster-config-save-behavior", &[("sync", 0), ("best-effort", 1)], "sync"),
    ClusterMessageGossipPerc => integer("cluster-message-gossip-perc", 1, 100, 10).hidden(),
    IoThreadsAlwaysActive => yes_no("io-threads-always-active", false).hidden(),
    DebugContext => text("debug-context", "").hidden(),

    // Redis 8 only.
    AofLoadCorruptTailMaxSize => integer("aof-load-corrupt-tail-max-size", 0, I64_MAX, 0).missing("a limit for cutting off a damaged end of the AOF"),
    ArraySliceSize => integer("array-slice-size", 256, 65536, 4096).used(),
    ArraySparseKmax => integer("array-sparse-kmax", 0, 256, 10).used(),
    ArraySparseKmin => integer("array-sparse-kmin", 0, 256, 5),
    ClusterCompatibilitySampleRatio => integer("cluster-compatibility-sample-ratio", 0, 100, 0).missing("a count of the commands that a cluster would refuse"),
    ClusterSlotMigrationHandoffMaxLagBytes => memory("cluster-slot-migration-handoff-max-lag-bytes", 0, I64_MAX, 1048576),
    ClusterSlotMigrationWritePauseTimeout => integer("cluster-slot-migration-write-pause-timeout", 0, I64_MAX, 10000),
    ClusterSlotMigrationMaxArchivedTasks => integer("cluster-slot-migration-max-archived-tasks", 1, I32_MAX, 32).hidden(),
    ClusterSlotMigrationSyncBufferDrainTimeout => integer("cluster-slot-migration-sync-buffer-drain-timeout", 0, I64_MAX, 60000).hidden(),
    KeyMemoryHistograms => yes_no("key-memory-histograms", false),
    LazyexpireNestedArbitraryKeys => yes_no("lazyexpire-nested-arbitrary-keys", true).hidden(),
    Lookahead => integer("lookahead", 1, I32_MAX, 16),
    ReplRdbChannel => yes_no("repl-rdb-channel", true).hidden(),
    ReplicaFullSyncBufferLimit => memory("replica-full-sync-buffer-limit", 0, I64_MAX, 0),
    SlowlogEntryMaxArgc => integer("slowlog-entry-max-argc", 2, I32_MAX, 32).used(),
    SlowlogEntryMaxStringLen => integer("slowlog-entry-max-string-len", 1, I64_MAX, 128).used(),
    StreamIdmpDuration => integer("stream-idmp-duration", 1, 86400, 100).used(),
    StreamIdmpMaxsize => integer("stream-idmp-maxsize", 1, 10000, 100).used(),
    VsetForceSingleThreadedExecution => yes_no("vset-force-single-threaded-execution", false),

    // TLS.
    TlsPort => integer("tls-port", 0, 65535, 0).own().used(),
    TlsSessionCacheSize => integer("tls-session-cache-size", 0, I32_MAX, 20480).own().used(),
    TlsSessionCacheTimeout => integer("tls-session-cache-timeout", 0, I32_MAX, 300).own().used(),
    TlsCluster => yes_no("tls-cluster", false).own().used(),
    TlsReplication => yes_no("tls-replication", false).own().used(),
    TlsAuthClients => choice("tls-auth-clients", TLS_AUTH_CLIENTS, "yes").own().used(),
    TlsAuthClientsUser => choice("tls-auth-clients-user", &[("off", 0), ("CN", 1), ("URI", 2)], "off").own().used(),
    TlsPreferServerCiphers => yes_no("tls-prefer-server-ciphers", false).own().used(),
    TlsSessionCaching => yes_no("tls-session-caching", true).own().used(),
    TlsCertFile => text_or_unset("tls-cert-file").own().used(),
    TlsKeyFile => text_or_unset("tls-key-file").own().used(),
    TlsKeyFilePass => text_or_unset("tls-key-file-pass").sensitive().used(),
    TlsClientCertFile => text_or_unset("tls-client-cert-file").own().used(),
    TlsClientKeyFile => text_or_unset("tls-client-key-file").own().used(),
    TlsClientKeyFilePass => text_or_unset("tls-client-key-file-pass").sensitive().used(),
    TlsDhParamsFile => text_or_unset("tls-dh-params-file").own(),
    TlsCaCertFile => text_or_unset("tls-ca-cert-file").own().used(),
    TlsCaCertDir => text_or_unset("tls-ca-cert-dir").own().used(),
    TlsProtocols => text_or_unset("tls-protocols").own().used(),
    TlsCiphers => text_or_unset("tls-ciphers").own().used(),
    TlsCiphersuites => text_or_unset("tls-ciphersuites").own().used(),
    TlsAutoReloadInterval => integer("tls-auto-reload-interval", 0, I32_MAX, 0).own().used(),
}

const CLIENT_PORT: &str = "ports for clients alone";

type Names = &'static [(&'static str, i32)];

const MAXMEMORY_POLICY: Names = &[
    ("volatile-lru", 0),
    ("volatile-lfu", 1),
    ("volatile-random", 2),
    ("volatile-ttl", 3),
    ("allkeys-lru", 4),
    ("allkeys-lfu", 5),
    ("allkeys-random", 6),
    ("noeviction", 7),
    ("volatile-lrm", 8),
    ("allkeys-lrm", 9),
    ("volatile-adaptive", 10),
    ("allkeys-adaptive", 11),
];
const SYSLOG_FACILITY: Names = &[
    ("user", 0),
    ("local0", 1),
    ("local1", 2),
    ("local2", 3),
    ("local3", 4),
    ("local4", 5),
    ("local5", 6),
    ("local6", 7),
    ("local7", 8),
];
const LOGLEVEL: Names = &[("debug", 0), ("verbose", 1), ("notice", 2), ("warning", 3), ("nothing", 4)];
const LOG_TIMESTAMP_FORMAT: Names = &[("legacy", 0), ("iso8601", 1), ("milliseconds", 2)];
const SUPERVISED_MODE: Names = &[("upstart", 0), ("systemd", 1), ("auto", 2), ("no", 3)];
/// Valkey has `yes` and `no`. Redis 8.8 can choose among the figures.
const SLOT_STATS: Names = &[("no", 0), ("yes", 7), ("cpu", 1), ("net", 2), ("mem", 4)];
const SNAPSHOT_FORMAT: Names = &[("rdb", 0), ("native", 1), ("valkey", 2)];
const AOF_FSYNC: Names = &[("everysec", 0), ("always", 1), ("no", 2)];
/// Bits of `shutdown-on-sigterm` and `shutdown-on-sigint`.
pub(crate) const SHUTDOWN_SAVE: i32 = 1;
pub(crate) const SHUTDOWN_NOSAVE: i32 = 2;
pub(crate) const SHUTDOWN_NOW: i32 = 4;
pub(crate) const SHUTDOWN_FORCE: i32 = 8;
pub(crate) const SHUTDOWN_FAILOVER: i32 = 16;
pub(crate) const SHUTDOWN_SAFE: i32 = 32;
const SHUTDOWN_ON_SIG: Names = &[
    ("default", 0),
    ("save", SHUTDOWN_SAVE),
    ("nosave", SHUTDOWN_NOSAVE),
    ("now", SHUTDOWN_NOW),
    ("force", SHUTDOWN_FORCE),
    ("safe", SHUTDOWN_SAFE),
    ("failover", SHUTDOWN_FAILOVER),
];
const REPL_DISKLESS_LOAD: Names =
    &[("disabled", 0), ("on-empty-db", 1), ("swapdb", 2), ("flushdb", 3), ("flush-before-load", 4)];
const TLS_AUTH_CLIENTS: Names = &[("no", 0), ("yes", 1), ("optional", 2)];
const OOM_SCORE_ADJ: Names = &[("no", 0), ("yes", 1), ("relative", 1), ("absolute", 2)];
const ACL_PUBSUB_DEFAULT: Names = &[("allchannels", 0), ("resetchannels", 1)];
const SANITIZE_DUMP_PAYLOAD: Names = &[("no", 0), ("yes", 1), ("clients", 2)];
const PROTECTED_ACTION: Names = &[("no", 0), ("yes", 1), ("local", 2)];
const CLUSTER_PREFERRED_ENDPOINT_TYPE: Names = &[("ip", 0), ("hostname", 1), ("unknown-endpoint", 2)];
const PROPAGATION_ERROR_BEHAVIOR: Names = &[("ignore", 0), ("panic", 1), ("panic-on-replicas", 2)];

impl Id {
    /// Returns the row of this directive.
    pub fn directive(self) -> &'static Directive {
        &TABLE[self as usize]
    }

    /// Returns the name of this directive.
    pub fn name(self) -> &'static str {
        self.directive().name
    }

    /// If this value needs a feature that Ringslot does not have, returns the feature and the value that is in force
    /// instead.
    pub(crate) fn instead_of(self, value: &Value) -> Option<(&'static str, Value)> {
        if let Effect::Missing(feature) = self.directive().effect {
            let default = Value::default_of(self.directive());
            return (*value != default).then_some((feature, default));
        }
        match (self, value) {
            (Id::NotifyKeyspaceEvents, Value::Events(bits)) if bits & events::MISSING != 0 => {
                Some(("the event classes 'STIV'", Value::Events(bits & !events::MISSING)))
            }
            _ => None,
        }
    }

    /// Finds a directive by its name or its older name. Upper and lower case are equal.
    pub fn find(name: &[u8]) -> Option<Id> {
        Id::ALL.iter().copied().find(|id| {
            let directive = id.directive();
            name.eq_ignore_ascii_case(directive.name.as_bytes())
                || directive.alias.is_some_and(|alias| name.eq_ignore_ascii_case(alias.as_bytes()))
        })
    }
}
