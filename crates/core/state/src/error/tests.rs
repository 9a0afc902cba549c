use super::CommandError::{self, *};
use resp::{OwnedBatch, Protocol, Reply};
use slot::Slot;

/// Checks the text of each error, its reply and its code.
#[track_caller]
fn check(lines: &[(CommandError, &str)]) {
    for (error, line) in lines {
        assert_eq!(error.to_string(), *line);
        let mut reply = Reply::new(Protocol::Resp2);
        error.write(&mut reply);
        assert_eq!(reply.to_vec(), format!("-{line}\r\n").as_bytes());
        assert_eq!(Some(error.code().as_str()), line.split(' ').next());
    }
}

#[test]
fn texts_are_those_of_redis() {
    let slot = Slot::new(3999).expect("a slot");
    let (endpoint, port) = (String::from("127.0.0.1"), 6381);
    let moved = |endpoint: &str| Moved { slot, endpoint: endpoint.into(), port };
    let lines: &[(CommandError, &str)] = &[
        // Errors about arguments and values.
        (Syntax, "ERR syntax error"),
        (NotInteger, "ERR value is not an integer or out of range"),
        (NotFloat, "ERR value is not a valid float"),
        (WrongType, "WRONGTYPE Operation against a key holding the wrong kind of value"),
        (NoSuchKey, "ERR no such key"),
        (SameObject, "ERR source and destination objects are the same"),
        (NoSuchDb, "ERR DB index is out of range"),
        (IncrementOverflow, "ERR increment or decrement would overflow"),
        (DecrementOverflow, "ERR decrement would overflow"),
        (NotFinite, "ERR increment would produce NaN or Infinity"),
        (OffsetOutOfRange, "ERR offset is out of range"),
        (NoMemory, "OOM insufficient memory"),
        (StringTooLong, "ERR string exceeds maximum allowed size (proto-max-bulk-len)"),
        (InvalidExpireTime("set"), "ERR invalid expire time in 'set' command"),
        (ExpireNxAndOther, "ERR NX and XX, GT or LT options at the same time are not compatible"),
        (ExpireGtAndLt, "ERR GT and LT options at the same time are not compatible"),
        (InvalidCursor, "ERR invalid cursor"),
        (MoveInCluster, "ERR MOVE is not allowed in cluster mode"),
        (SwapdbInCluster, "ERR SWAPDB is not allowed in cluster mode"),
        (InvalidFirstDb, "ERR invalid first DB index"),
        (InvalidSecondDb, "ERR invalid second DB index"),
        (LcsNotStrings, "ERR The specified keys must contain string values"),
        (LcsLenAndIdx, "ERR If you want both the length and indexes, please just use IDX."),
        (LcsTooLong, "ERR String too long for LCS"),
        (LcsTooMuchMemory, "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"),
        (
            IdleTimeUnderLfu,
            "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching \
             between policies at runtime LRU and LFU data will take some time to adjust.",
        ),
        (
            FreqWithoutLfu,
            "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when \
             switching between policies at runtime LRU and LFU data will take some time to adjust.",
        ),
        (CommandError::unsupported_option(b"FOO"), "ERR Unsupported option FOO"),
        (
            CommandError::not_between(0, 15),
            "ERR value is out of range, value must between 0 and 15", // sic
        ),
        // Errors of gates.
        (WrongArity("config|get"), "ERR wrong number of arguments for 'config|get' command"),
        (
            CommandError::unknown_subcommand("config", b"foo"),
            "ERR unknown subcommand 'foo'. Try CONFIG HELP.",
        ),
        (
            CommandError::unknown_or_arity("DEBUG", b"foo"),
            "ERR unknown subcommand or wrong number of arguments for 'foo'. Try DEBUG HELP.",
        ),
        (NoAuth, "NOAUTH Authentication required."),
        (moved("127.0.0.1"), "MOVED 3999 127.0.0.1:6381"),
        (moved(""), "MOVED 3999 :6381"),
        (moved("?"), "MOVED 3999 ?:6381"),
        (Ask { slot, endpoint, port }, "ASK 3999 127.0.0.1:6381"),
        (CrossSlot, "CROSSSLOT Keys in request don't hash to the same slot"),
        (TryAgain, "TRYAGAIN Multiple keys request during rehashing of slot"),
        (ClusterDown, "CLUSTERDOWN The cluster is down"),
        (ClusterDownReadsOnly, "CLUSTERDOWN The cluster is down and only accepts read commands"),
        (SlotNotServed, "CLUSTERDOWN Hash slot not served"),
        (OutOfMemory, "OOM command not allowed when used memory > 'maxmemory'."),
        (NoReplicas, "NOREPLICAS Not enough good replicas to write."),
        (MasterDown, "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."),
        (ReadOnly, "READONLY You can't write against a read only replica."),
        (Loading, "LOADING Redis is loading the dataset in memory"),
        // Errors about connections.
        (MaxClients, "ERR max number of clients reached"),
        (MaxClientsAndLinks, "ERR max number of clients + cluster connections reached"),
        (
            ProtectedMode,
            "DENIED Redis is running in protected mode because protected mode is enabled and no password is \
             set for the default user. In this mode connections are only accepted from the loopback \
             interface. If you want to connect from external computers to Redis you may adopt one of the \
             following solutions: 1) Just disable protected mode sending the command 'CONFIG SET \
             protected-mode no' from the loopback interface by connecting to Redis from the same host the \
             server is running, however MAKE SURE Redis is not publicly accessible from internet if you do \
             so. Use CONFIG REWRITE to make this change permanent. 2) Alternatively you can just disable the \
             protected mode by editing the Redis configuration file, and setting the protected mode option \
             to 'no', and then restarting the server. 3) If you started the server manually just for \
             testing, restart it with the '--protected-mode no' option. 4) Set up an authentication password \
             for the default user. NOTE: You only need to do one of the above things in order for the server \
             to start accepting connections from the outside.",
        ),
        (
            CommandError::no_password_is_set(),
            "ERR AUTH <password> called without any password configured for the default user. Are you sure \
             your configuration is correct?",
        ),
        (CommandError::wrong_password(), "WRONGPASS invalid username-password pair or user is disabled."),
        (CommandError::protocol_not_integer(), "ERR Protocol version is not an integer or out of range"),
        (CommandError::unknown_protocol(), "NOPROTO unsupported protocol version"),
        (CommandError::hello_option(b"FOO"), "ERR Syntax error in HELLO option 'FOO'"),
        (
            CommandError::hello_before_auth(),
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> \
             AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol \
             version at the same time",
        ),
        (CommandError::select_in_cluster(), "ERR SELECT is not allowed in cluster mode"),
        (
            CommandError::bad_client_name(),
            "ERR Client names cannot contain spaces, newlines or special characters.",
        ),
        (
            CommandError::bad_client_info(b"lib-name"),
            "ERR lib-name cannot contain spaces, newlines or special characters.",
        ),
        (CommandError::unknown_client_info(b"foo"), "ERR Unrecognized option 'foo'"),
        (
            CommandError::too_many_for_subcommand("SLOWLOG", b"get"),
            "ERR unknown subcommand or wrong number of arguments for 'get'. Try SLOWLOG HELP.",
        ),
        (CommandError::bad_slow_log_count(), "ERR count should be greater than or equal to -1"),
        (CommandError::no_samples(b"foo"), "ERR No samples available for event 'foo'"),
        (CommandError::bad_client_id(), "ERR Invalid client ID"),
        (CommandError::client_id_not_positive(), "ERR client-id should be greater than 0"),
        (CommandError::filter_not_integer("maxage"), "ERR maxage is not an integer or out of range"),
        (CommandError::filter_not_positive("maxage"), "ERR maxage should be greater than 0"),
        (CommandError::unknown_client_type(b"foo"), "ERR Unknown client type 'foo'"),
        (CommandError::no_such_user(b"foo"), "ERR No such user 'foo'"),
        (CommandError::no_such_client(), "ERR No such client"),
        (CommandError::bad_pause_mode(), "ERR CLIENT PAUSE mode must be WRITE or ALL"),
        (CommandError::bad_unblock_reason(), "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
        (CommandError::timeout_not_integer(), "ERR timeout is not an integer or out of range"),
        (CommandError::timeout_negative(), "ERR timeout is negative"),
        (CommandError::timeout_out_of_range(), "ERR timeout is out of range"),
        // Errors of server commands.
        (CommandError::save_in_progress(), "ERR Background save already in progress"),
        (
            CommandError::save_behind_rewrite(),
            "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to schedule a \
             BGSAVE whenever possible.",
        ),
        (CommandError::save_failed(), "ERR"),
        (CommandError::no_save(), "ERR Background saving is currently not in progress or scheduled"),
        (
            CommandError::rewrite_in_progress(),
            "ERR Background append only file rewriting already in progress",
        ),
        (CommandError::shutdown_failed(), "ERR Errors trying to SHUTDOWN. Check logs."),
        (CommandError::reload_failed(), "ERR Error trying to load the RDB dump, check server logs."),
        (
            CommandError::disk_fault(super::DiskFault::Snapshot),
            "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that \
             may modify the data set are disabled, because this instance is configured to report errors during writes if \
             RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about \
             the RDB error.",
        ),
        (
            CommandError::disk_fault(super::DiskFault::Journal(28)),
            "MISCONF Errors writing to the AOF file: No space left on device",
        ),
        (
            CommandError::exec_refused(&CommandError::OutOfMemory),
            "EXECABORT Transaction discarded because of: OOM command not allowed when used memory > 'maxmemory'.",
        ),
        (
            CommandError::reply_too_long(),
            "OOM the reply would take more memory than 'maxmemory' leaves for replies",
        ),
        (CommandError::not_in_transaction(), "ERR Command not allowed inside a transaction"),
        (CommandError::watch_in_multi(), "ERR WATCH inside MULTI is not allowed"),
        (CommandError::no_shutdown(), "ERR No shutdown in progress."),
        (CommandError::no_config_file(), "ERR The server is running without a config file"),
        (
            CommandError::config_set(&config::SetError::Unknown("foo".into())),
            "ERR Unknown option or number of arguments for CONFIG SET - 'foo'",
        ),
        (
            CommandError::config_set(&config::SetError::Failed { name: "port".into(), why: "why".into() }),
            "ERR CONFIG SET failed (possibly related to argument 'port') - why",
        ),
        (
            CommandError::config_set(&config::SetError::Loading),
            "LOADING Redis is loading the dataset in memory",
        ),
        (
            CommandError::debug_not_allowed(),
            "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can \
             run it from a local connection, otherwise you need to set this option in the configuration file, \
             and then restart the server.",
        ),
        (CommandError::getkeys_unknown(), "ERR Invalid command specified"),
        (CommandError::getkeys_without_keys(), "ERR The command has no key arguments"),
        (CommandError::getkeys_arity(), "ERR Invalid number of arguments specified for command"),
        (CommandError::getkeys_arguments(), "ERR Invalid arguments specified for command"),
        // Errors of CLUSTER. Those that `cluster` finds have their texts and their list there.
        (CommandError::not_a_cluster(), "ERR This instance has cluster support disabled"),
        (CommandError::bad_slot(), "ERR Invalid or out of range slot"),
        (CommandError::bad_slot_to_count(), "ERR Invalid slot"),
        (CommandError::bad_slot_or_count(), "ERR Invalid slot or number of keys"),
        (
            CommandError::slots_reversed(
                slot::Slot::new(5).expect("a slot"),
                slot::Slot::new(2).expect("a slot"),
            ),
            "ERR Start slot number 5 is greater than end slot number 2",
        ),
        (CommandError::bad_slot_metric(), "ERR Unrecognized sort metric for ORDERBY."),
        (
            CommandError::bad_slot_limit(),
            "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
        ),
        (CommandError::repeated_slot_filter(), "ERR Multiple filters of the same type are disallowed."),
        (
            CommandError::bad_setslot(),
            "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
        ),
        (CommandError::bad_base_port(b"x"), "ERR Invalid base port specified: x"),
        (CommandError::bad_bus_port(b"x"), "ERR Invalid bus port specified: x"),
    ];
    check(lines);
}

#[test]
fn texts_of_transactions_and_subscriptions_are_those_of_redis() {
    check(&[
        (CommandError::without_multi("EXEC"), "ERR EXEC without MULTI"),
        (CommandError::without_multi("DISCARD"), "ERR DISCARD without MULTI"),
        (CommandError::nested_multi(), "ERR MULTI calls can not be nested"),
        (CommandError::exec_aborted(), "EXECABORT Transaction discarded because of previous errors."),
        (
            CommandError::ssubscribe_in_transaction(),
            "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client",
        ),
        (
            CommandError::only_in_subscribed_mode("get"),
            "ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
             context",
        ),
        (CommandError::monitor_in_transaction(), "ERR MONITOR isn't allowed for DENY BLOCKING client"),
    ]);
}

#[test]
fn texts_of_scripts_and_functions_are_those_of_redis() {
    check(&[
        (CommandError::negative_keys(), "ERR Number of keys can't be negative"),
        (CommandError::too_many_keys(), "ERR Number of keys can't be greater than number of args"),
        (CommandError::no_script(), "NOSCRIPT No matching script. Please use EVAL."),
        (
            CommandError::busy_script(false),
            "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
        ),
        (
            CommandError::busy_script(true),
            "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.",
        ),
        (CommandError::no_script_runs(), "NOTBUSY No scripts in execution right now."),
        (
            CommandError::script_of_primary(),
            "UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be killed.",
        ),
        (
            CommandError::script_has_written(),
            "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the \
             script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.",
        ),
        (CommandError::script_flush_option(), "ERR SCRIPT FLUSH only support SYNC|ASYNC option"),
        (CommandError::no_library(), "ERR Library not found"),
        (CommandError::no_function(), "ERR Function not found"),
        (CommandError::bad_number_of_keys(), "ERR Bad number of keys provided"),
        (CommandError::no_function_code(), "ERR Function code is missing"),
        (CommandError::unknown_load_option(b"x\0y"), "ERR Unknown option given: x"),
        (CommandError::function_flush_option(), "ERR FUNCTION FLUSH only supports SYNC|ASYNC option"),
        (CommandError::no_library_name(), "ERR library name argument was not given"),
        (CommandError::unknown_argument(b"x\0y"), "ERR Unknown argument x"),
        (
            CommandError::bad_restore_policy(),
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
        ),
        (CommandError::bad_functions_payload(), "ERR DUMP payload version or checksum are wrong"),
        (CommandError::not_a_function(), "ERR given type is not a function"),
    ]);
}

#[test]
fn texts_of_replication_are_those_of_redis() {
    check(&[
        (CommandError::failover_to_primary(), "ERR PSYNC FAILOVER can't be sent to a master."),
        (CommandError::failover_with_wrong_id(), "ERR PSYNC FAILOVER replid must match my replid."),
        (CommandError::no_sync_in_failover(), "NOMASTERLINK Can't SYNC while failing over"),
        (
            CommandError::no_sync_without_primary(),
            "NOMASTERLINK Can't SYNC while not connected with my master",
        ),
        (CommandError::filter_without_eof(), "ERR Filtered replica requires EOF capability"),
        (CommandError::no_snapshot_parts(), "ERR Missing rdb-filter-only values"),
        (CommandError::unknown_snapshot_part(b"x"), "ERR Unsupported rdb-filter-only option: x"),
        (CommandError::unknown_replconf_option(b"x\0y"), "ERR Unrecognized REPLCONF option: x"),
        (
            CommandError::replica_address_too_long(300),
            "ERR REPLCONF ip-address provided by replica instance is too long: 300 bytes",
        ),
        (CommandError::replicaof_in_cluster(), "ERR REPLICAOF not allowed in cluster mode."),
        (CommandError::replicaof_in_failover(), "ERR REPLICAOF not allowed while failing over."),
        (CommandError::bad_primary_port(), "ERR Invalid master port"),
        (
            CommandError::wait_on_replica(),
            "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is \
             configured to be writable (which is not the default) writes to replicas are just local and are not propagated.",
        ),
        (
            CommandError::waitaof_on_replica(),
            "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local \
             and are not propagated.",
        ),
        (
            CommandError::waitaof_without_aof(),
            "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.",
        ),
        (
            CommandError::failover_in_cluster(),
            "ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.",
        ),
        (CommandError::no_failover(), "ERR No failover in progress."),
        (CommandError::bad_failover_timeout(), "ERR FAILOVER timeout must be greater than 0"),
        (CommandError::failover_under_way(), "ERR FAILOVER already in progress."),
        (CommandError::failover_on_replica(), "ERR FAILOVER is not valid when server is a replica."),
        (CommandError::failover_without_replicas(), "ERR FAILOVER requires connected replicas."),
        (
            CommandError::failover_force_alone(),
            "ERR FAILOVER with force option requires both a timeout and target HOST and IP.",
        ),
        (CommandError::failover_to_no_replica(), "ERR FAILOVER target HOST and PORT is not a replica."),
        (CommandError::failover_to_offline(), "ERR FAILOVER target replica is not online."),
    ]);
}

#[test]
fn texts_of_streams_are_those_of_redis() {
    let (key, group) = (b"k\0x".as_slice(), b"g".as_slice());
    check(&[
        (CommandError::invalid_stream_id(), "ERR Invalid stream ID specified as stream command argument"),
        (CommandError::invalid_start(), "ERR invalid start ID for the interval"),
        (CommandError::invalid_end(), "ERR invalid end ID for the interval"),
        (CommandError::zero_id(), "ERR The ID specified in XADD must be greater than 0-0"),
        (
            CommandError::id_not_above(),
            "ERR The ID specified in XADD is equal or smaller than the target stream top item",
        ),
        (
            CommandError::stream_exhausted(),
            "ERR The stream has exhausted the last possible ID, unable to add more items",
        ),
        (CommandError::entry_too_large(), "ERR Elements are too large to be stored"),
        (
            CommandError::maxlen_and_minid(),
            "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
        ),
        (CommandError::maxlen_negative(), "ERR The MAXLEN argument must be >= 0."),
        (CommandError::trim_limit_negative(), "ERR The LIMIT argument must be >= 0."),
        (
            CommandError::limit_without_trimming(),
            "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
        ),
        (
            CommandError::trim_without_strategy(),
            "ERR syntax error, XTRIM must be called with a trimming strategy",
        ),
        (
            CommandError::limit_without_approximation(),
            "ERR syntax error, LIMIT cannot be used without the special ~ option",
        ),
        (CommandError::entries_added_negative(), "ERR entries_added must be positive"),
        (
            CommandError::setid_below_given_deleted(),
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
        ),
        (
            CommandError::setid_below_deleted(),
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        ),
        (
            CommandError::setid_below_top(),
            "ERR The ID specified in XSETID is smaller than the target stream top item",
        ),
        (
            CommandError::setid_added_below_length(),
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        ),
        (
            CommandError::unbalanced_streams(false),
            "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.",
        ),
        (
            CommandError::unbalanced_streams(true),
            "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.",
        ),
        (
            CommandError::only_xreadgroup("NOACK"),
            "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.",
        ),
        (CommandError::missing_group(), "ERR Missing GROUP option for XREADGROUP"),
        (
            CommandError::new_ids_without_group(),
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
        ),
        (
            CommandError::last_id_in_group(),
            "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
             specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
        ),
        (
            CommandError::no_group_to_read(key, group),
            "NOGROUP No such key 'k' or consumer group 'g' in XREADGROUP with GROUP option",
        ),
        (CommandError::no_key_or_group(key, group), "NOGROUP No such key 'k' or consumer group 'g'"),
        (CommandError::no_group(group, key), "NOGROUP No such consumer group 'g' for key name 'k'"),
        (CommandError::busy_group(), "BUSYGROUP Consumer Group name already exists"),
        (
            CommandError::xgroup_needs_key(),
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
             option to create an empty stream automatically.",
        ),
        (CommandError::entries_read_negative(), "ERR value for ENTRIESREAD must be positive or -1"),
        (
            CommandError::reserved_consumer(),
            "ERR The consumer name 'ringslot:released' is reserved for the entries that XNACK has released",
        ),
        (CommandError::bad_min_idle("XCLAIM"), "ERR Invalid min-idle-time argument for XCLAIM"),
        (CommandError::bad_claim_option("IDLE"), "ERR Invalid IDLE option argument for XCLAIM"),
        (CommandError::unknown_claim_option(b"x"), "ERR Unrecognized XCLAIM option 'x'"),
    ]);
}

#[test]
fn texts_of_tracking_are_those_of_redis() {
    check(&[
        (CommandError::two_redirections(), "ERR A client can only redirect to a single other client"),
        (CommandError::no_such_redirection(), "ERR The client ID you want redirect to does not exist"),
        (CommandError::prefix_without_broadcast(), "ERR PREFIX option requires BCAST mode to be enabled"),
        (
            CommandError::other_tracking_mode("OPTIN/OPTOUT mode"),
            "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it \
             with a different mode.",
        ),
        (CommandError::broadcast_with_choice(), "ERR OPTIN and OPTOUT are not compatible with BCAST"),
        (CommandError::two_choices(), "ERR You can't specify both OPTIN mode and OPTOUT mode"),
        (
            CommandError::overlapping_prefix(b"ab\0c", "an existing", b"a"),
            "ERR Prefix 'ab' overlaps with an existing prefix 'a'. Prefixes for a single client must not overlap.",
        ),
        (
            CommandError::caching_without_tracking(),
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        ),
        (
            CommandError::caching_in_other_mode(true),
            "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
        ),
        (
            CommandError::caching_in_other_mode(false),
            "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
        ),
    ]);
}

#[test]
fn texts_of_waiting_migrations_and_debugging_are_those_of_redis() {
    check(&[
        (CommandError::timeout_not_float(), "ERR timeout is not a float or out of range"),
        (
            CommandError::no_longer_primary(),
            "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
        ),
        (CommandError::unblocked(), "UNBLOCKED client unblocked via CLIENT UNBLOCK"),
        (
            CommandError::migrate_keys_and_key(),
            "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string",
        ),
        (CommandError::target_refused(b"BUSYKEY x"), "ERR Target instance replied with error: BUSYKEY x"),
        (CommandError::no_target(), "IOERR error or timeout connecting to the client"),
        (CommandError::target_silent(true), "IOERR error or timeout writing to target instance"),
        (CommandError::target_silent(false), "IOERR error or timeout reading to target instance"), // sic
        (CommandError::not_a_listpack(), "ERR Not a listpack encoded object."),
        (
            CommandError::not_a_table(),
            "ERR The value stored at the specified key is not represented using an hash table",
        ),
        (
            CommandError::bad_packed_threshold(),
            "ERR argument must be a memory value bigger than 1 and smaller than 4gb",
        ),
        (
            CommandError::bad_reload_option(),
            "ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.",
        ),
        (CommandError::no_push_in_resp2(), "ERR RESP2 is not supported by this command"),
        (
            CommandError::unknown_protocol_type(),
            "ERR Wrong protocol type name. Please use one of the following: \
             string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false",
        ),
        (CommandError::config_not_rewritten("why"), "ERR Rewriting config file: why"),
    ]);
}

/// Redis has no such errors.
#[test]
fn own_texts_are_words_of_ringslot() {
    check(&[
        (CommandError::transaction_too_long(), "ERR the transaction is too long"),
        (CommandError::no_script_debugger(), "ERR Ringslot has no debugger for scripts"),
        (CommandError::no_modules(), "ERR MODULE command not allowed. This server cannot load modules."),
        (CommandError::migrate_takes_steps(), "ERR MIGRATE is not allowed in transactions or scripts"),
    ]);
}

fn unknown(args: &[&[u8]]) -> String {
    CommandError::unknown_command(OwnedBatch::of(args).args(0)).to_string()
}

/// Input of a client is quoted only up to a limit, and line ends in it cannot forge a reply.
#[test]
fn input_is_quoted_up_to_a_limit() {
    let begin = "ERR unknown command ";
    assert_eq!(unknown(&[b"foo"]), format!("{begin}'foo', with args beginning with: "));
    assert_eq!(unknown(&[b"foo", b"a", b""]), format!("{begin}'foo', with args beginning with: 'a' '' "));
    assert_eq!(unknown(&[b"foo\0bar", b"a\0b"]), format!("{begin}'foo', with args beginning with: 'a' "));
    let (long, cut) = ("x".repeat(300), "x".repeat(128));
    assert_eq!(
        unknown(&[long.as_bytes(), long.as_bytes(), b"y"]),
        format!("{begin}'{cut}', with args beginning with: '{cut}' ")
    );
    // The first argument takes 100 bytes and its quotes, which leaves 25 bytes for the second.
    let hundred = "x".repeat(100);
    assert_eq!(
        unknown(&[b"foo", hundred.as_bytes(), long.as_bytes(), b"y"]),
        format!("{begin}'foo', with args beginning with: '{hundred}' '{}' ", "x".repeat(25))
    );
    let long = CommandError::unknown_subcommand("client", long.as_bytes()).to_string();
    assert_eq!(long, format!("ERR unknown subcommand '{cut}'. Try CLIENT HELP."));
    let mut reply = Reply::new(Protocol::Resp2);
    let args: &[&[u8]] = &[b"a\r\nb", b"\xff\n+OK\r\n"];
    CommandError::unknown_command(OwnedBatch::of(args).args(0)).write(&mut reply);
    assert_eq!(reply.to_vec(), b"-ERR unknown command 'a  b', with args beginning with: '\xff +OK  ' \r\n");
}
