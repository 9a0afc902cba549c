//! The errors of the connection, server and cluster commands, with Redis's texts.

use super::{CommandError, first_bytes, fixed};
use std::borrow::Cow;

pub(super) fn made(text: String) -> CommandError {
    CommandError::Text(Cow::Owned(text))
}

/// Makes a text that quotes input of a client up to the first zero byte, as C prints it.
pub(super) fn quoting(before: &str, quoted: &[u8], after: &str) -> CommandError {
    CommandError::Bytes([before.as_bytes(), first_bytes(quoted, usize::MAX), after.as_bytes()].concat())
}

impl CommandError {
    /// Like [`CommandError::NotInteger`], for integers that also have bounds.
    pub fn not_between(low: i64, high: i64) -> CommandError {
        made(format!("ERR value is out of range, value must between {low} and {high}"))
    }

    /// The subcommand is unknown or has the wrong number of arguments, and the handler itself
    /// checks that.
    pub fn unknown_or_arity(container: &str, sub: &[u8]) -> CommandError {
        let after = format!("'. Try {container} HELP.");
        let sub = first_bytes(sub, super::QUOTED);
        quoting("ERR unknown subcommand or wrong number of arguments for '", sub, &after)
    }

    /// EXEC or DISCARD is sent without MULTI.
    pub fn without_multi(name: &str) -> CommandError {
        made(format!("ERR {name} without MULTI"))
    }

    /// MULTI is sent in a transaction.
    pub fn nested_multi() -> CommandError {
        fixed("ERR MULTI calls can not be nested")
    }

    /// EXEC is sent after a command of the transaction was refused.
    pub fn exec_aborted() -> CommandError {
        fixed("EXECABORT Transaction discarded because of previous errors.")
    }

    /// EXEC itself is refused, for this reason.
    pub fn exec_refused(why: &CommandError) -> CommandError {
        let text = why.text();
        let text = text.strip_prefix(b"ERR ").unwrap_or(&text);
        CommandError::Bytes([b"EXECABORT Transaction discarded because of: ", text].concat())
    }

    /// SSUBSCRIBE is part of a transaction.
    pub fn ssubscribe_in_transaction() -> CommandError {
        fixed("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
    }

    /// A client that subscribes to something, and uses RESP2, sends a command that it may not send now.
    pub fn only_in_subscribed_mode(name: &str) -> CommandError {
        made(format!(
            "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
        ))
    }

    /// MONITOR is part of a transaction.
    pub fn monitor_in_transaction() -> CommandError {
        fixed("ERR MONITOR isn't allowed for DENY BLOCKING client")
    }

    /// The command is possible in no transaction.
    pub fn not_in_transaction() -> CommandError {
        fixed("ERR Command not allowed inside a transaction")
    }

    /// WATCH is sent in a transaction.
    pub fn watch_in_multi() -> CommandError {
        fixed("ERR WATCH inside MULTI is not allowed")
    }

    /// The queued commands have reached the size limit of a transaction.
    pub fn transaction_too_long() -> CommandError {
        fixed("ERR the transaction is too long")
    }

    /// A reply would take more memory than `maxmemory` leaves, and is far longer than the values that it shows.
    pub fn reply_too_long() -> CommandError {
        fixed("OOM the reply would take more memory than 'maxmemory' leaves for replies")
    }

    /// The number of keys of a script is negative.
    pub fn negative_keys() -> CommandError {
        fixed("ERR Number of keys can't be negative")
    }

    /// A script has fewer arguments than keys.
    pub fn too_many_keys() -> CommandError {
        fixed("ERR Number of keys can't be greater than number of args")
    }

    /// There is no script with this name.
    pub fn no_script() -> CommandError {
        fixed("NOSCRIPT No matching script. Please use EVAL.")
    }

    /// SCRIPT DEBUG asks for a debugger.
    pub fn no_script_debugger() -> CommandError {
        fixed("ERR Ringslot has no debugger for scripts")
    }

    /// A script or function takes long, and other commands are refused meanwhile.
    pub fn busy_script(is_function: bool) -> CommandError {
        CommandError::BusyScript { is_function }
    }

    /// There is nothing to kill.
    pub fn no_script_runs() -> CommandError {
        fixed("NOTBUSY No scripts in execution right now.")
    }

    /// The script to be killed came from the primary.
    pub fn script_of_primary() -> CommandError {
        fixed(
            "UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be killed.",
        )
    }

    /// The script to be killed has changed keys.
    pub fn script_has_written() -> CommandError {
        fixed(
            "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait \
             the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.",
        )
    }

    /// There is no library with this name.
    pub fn no_library() -> CommandError {
        fixed("ERR Library not found")
    }

    /// With `config-cluster`, a library is larger than the bus carries.
    pub fn library_too_large_to_share() -> CommandError {
        fixed("ERR With config-cluster, a library has 8 MB at most")
    }

    /// There is no function with this name.
    pub fn no_function() -> CommandError {
        fixed("ERR Function not found")
    }

    /// The number of keys of a function is none.
    pub fn bad_number_of_keys() -> CommandError {
        fixed("ERR Bad number of keys provided")
    }

    /// FUNCTION LOAD has no code.
    pub fn no_function_code() -> CommandError {
        fixed("ERR Function code is missing")
    }

    /// FUNCTION LOAD has an unknown option.
    pub fn unknown_load_option(option: &[u8]) -> CommandError {
        quoting("ERR Unknown option given: ", option, "")
    }

    /// FUNCTION FLUSH has an unknown option.
    pub fn function_flush_option() -> CommandError {
        fixed("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
    }

    /// FUNCTION LIST has LIBRARYNAME without a name.
    pub fn no_library_name() -> CommandError {
        fixed("ERR library name argument was not given")
    }

    /// FUNCTION LIST has an unknown argument.
    pub fn unknown_argument(argument: &[u8]) -> CommandError {
        quoting("ERR Unknown argument ", argument, "")
    }

    /// FUNCTION RESTORE has an unknown policy.
    pub fn bad_restore_policy() -> CommandError {
        fixed("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
    }

    /// The payload of FUNCTION RESTORE is damaged.
    pub fn bad_functions_payload() -> CommandError {
        fixed("ERR DUMP payload version or checksum are wrong")
    }

    /// The payload of FUNCTION RESTORE holds something else than libraries.
    pub fn not_a_function() -> CommandError {
        fixed("ERR given type is not a function")
    }

    /// SCRIPT FLUSH has an unknown option.
    pub fn script_flush_option() -> CommandError {
        fixed("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
    }

    // Errors of connection commands.

    /// AUTH has only a password, but none is configured.
    pub fn no_password_is_set() -> CommandError {
        fixed(
            "ERR AUTH <password> called without any password configured for the default user. \
             Are you sure your configuration is correct?",
        )
    }

    /// The user or the password of AUTH or HELLO AUTH is wrong.
    pub fn wrong_password() -> CommandError {
        fixed("WRONGPASS invalid username-password pair or user is disabled.")
    }

    /// The version in HELLO is not a number.
    pub fn protocol_not_integer() -> CommandError {
        fixed("ERR Protocol version is not an integer or out of range")
    }

    /// The version in HELLO does not exist.
    pub fn unknown_protocol() -> CommandError {
        fixed("NOPROTO unsupported protocol version")
    }

    /// HELLO has an unknown option, or one without its value.
    pub fn hello_option(option: &[u8]) -> CommandError {
        quoting("ERR Syntax error in HELLO option '", option, "'")
    }

    /// HELLO is sent by a client that is not authenticated.
    pub fn hello_before_auth() -> CommandError {
        fixed(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> \
             AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol \
             version at the same time",
        )
    }

    /// SELECT has another database than 0 in a cluster.
    pub fn select_in_cluster() -> CommandError {
        fixed("ERR SELECT is not allowed in cluster mode")
    }

    /// A cluster command is sent to a node that belongs to no cluster.
    pub fn not_a_cluster() -> CommandError {
        fixed("ERR This instance has cluster support disabled")
    }

    // Errors of CLIENT.

    /// The name in CLIENT SETNAME or HELLO SETNAME would break the lines of CLIENT LIST.
    pub fn bad_client_name() -> CommandError {
        fixed("ERR Client names cannot contain spaces, newlines or special characters.")
    }

    /// The value in CLIENT SETINFO would break the lines of CLIENT LIST.
    pub fn bad_client_info(option: &[u8]) -> CommandError {
        quoting("ERR ", option, " cannot contain spaces, newlines or special characters.")
    }

    /// CLIENT SETINFO has an unknown option.
    pub fn unknown_client_info(option: &[u8]) -> CommandError {
        quoting("ERR Unrecognized option '", option, "'")
    }

    /// A subcommand has more arguments than it takes.
    pub fn too_many_for_subcommand(container: &str, sub: &[u8]) -> CommandError {
        let after = format!("'. Try {container} HELP.");
        quoting("ERR unknown subcommand or wrong number of arguments for '", sub, &after)
    }

    /// The count of SLOWLOG GET is no number, or too small.
    pub fn bad_slow_log_count() -> CommandError {
        fixed("ERR count should be greater than or equal to -1")
    }

    /// LATENCY GRAPH has nothing to draw.
    pub fn no_samples(event: &[u8]) -> CommandError {
        quoting("ERR No samples available for event '", event, "'")
    }

    /// An id in CLIENT LIST ID is not a number.
    pub fn bad_client_id() -> CommandError {
        fixed("ERR Invalid client ID")
    }

    /// The id in CLIENT KILL ID is not a positive number.
    pub fn client_id_not_positive() -> CommandError {
        fixed("ERR client-id should be greater than 0")
    }

    /// The value of a filter of CLIENT LIST or CLIENT KILL is not a number.
    pub fn filter_not_integer(filter: &str) -> CommandError {
        made(format!("ERR {filter} is not an integer or out of range"))
    }

    /// The seconds of MAXAGE or IDLE are not positive.
    pub fn filter_not_positive(filter: &str) -> CommandError {
        made(format!("ERR {filter} should be greater than 0"))
    }

    /// The filter DB or NOT-DB names none of so many databases.
    pub fn filter_without_database(filter: &str, databases: u16) -> CommandError {
        made(format!("ERR {filter} number should be between 0 and {}", databases - 1))
    }

    /// The filter `flags` or `capa`, or its form with NOT-, has a letter without a meaning.
    pub fn unknown_filter_letters(filter: &str, is_negated: bool, letters: &[u8]) -> CommandError {
        let which = if is_negated { format!("NOT-{}", filter.to_uppercase()) } else { "provided".to_owned() };
        quoting(&format!("ERR Unknown {filter} found in the {which} filter: "), letters, "")
    }

    /// Only the mirror writes to a standby.
    pub fn write_to_standby() -> CommandError {
        fixed("READONLY You can't write against a standby.")
    }

    /// The mirror changes nothing but a standby.
    pub fn not_a_standby() -> CommandError {
        fixed("READONLY The standby-user can change nothing here, because this node is no standby.")
    }

    /// CONFIG SET would shut its own user out.
    pub fn own_standby_user() -> CommandError {
        fixed("ERR With 'standby no', the standby-user can change nothing. Send this as another user.")
    }

    /// CLIENT IMPORT-SOURCE needs `import-mode`.
    pub fn not_in_import_mode() -> CommandError {
        fixed("ERR Server is not in import mode")
    }

    /// A standalone replica sends a client to its primary.
    pub fn redirect(host: &str, port: u16) -> CommandError {
        made(format!("REDIRECT {host}:{port}"))
    }

    /// SCRIPT DEBUG names another engine than Lua.
    pub fn no_engine_to_debug(name: &[u8]) -> CommandError {
        quoting("ERR No scripting engine found with name '", name, "' to enable debug")
    }

    /// COMMANDLOG has no log of this name.
    pub fn unknown_command_log() -> CommandError {
        fixed("ERR type should be one of the following: slow, large-request, large-reply")
    }

    /// The TYPE of CLIENT LIST or CLIENT KILL is unknown.
    pub fn unknown_client_type(name: &[u8]) -> CommandError {
        quoting("ERR Unknown client type '", name, "'")
    }

    /// The user in CLIENT KILL USER does not exist.
    pub fn no_such_user(user: &[u8]) -> CommandError {
        quoting("ERR No such user '", user, "'")
    }

    /// No client has the address in CLIENT KILL.
    pub fn no_such_client() -> CommandError {
        fixed("ERR No such client")
    }

    /// The mode of CLIENT PAUSE is neither WRITE nor ALL.
    pub fn bad_pause_mode() -> CommandError {
        fixed("ERR CLIENT PAUSE mode must be WRITE or ALL")
    }

    /// The reason of CLIENT UNBLOCK is neither TIMEOUT nor ERROR.
    pub fn bad_unblock_reason() -> CommandError {
        fixed("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
    }

    /// A timeout in milliseconds is not an integer.
    pub fn timeout_not_integer() -> CommandError {
        fixed("ERR timeout is not an integer or out of range")
    }

    /// A timeout is negative.
    pub fn timeout_negative() -> CommandError {
        fixed("ERR timeout is negative")
    }

    /// A timeout would end at a time that does not fit in 64 bits.
    pub fn timeout_out_of_range() -> CommandError {
        fixed("ERR timeout is out of range")
    }

    // Errors of server commands.

    /// SHUTDOWN ABORT is sent while no shutdown is in progress.
    pub fn no_shutdown() -> CommandError {
        fixed("ERR No shutdown in progress.")
    }

    /// CONFIG REWRITE cannot write the file.
    pub fn config_not_rewritten(why: &str) -> CommandError {
        made(format!("ERR Rewriting config file: {why}"))
    }

    /// The configuration has refused CONFIG SET.
    pub fn config_set(error: &config::SetError) -> CommandError {
        match error {
            config::SetError::Loading => CommandError::Loading,
            config::SetError::Unknown(name) => {
                let before = "ERR Unknown option or number of arguments for CONFIG SET - '";
                quoting(before, name.as_bytes(), "'")
            }
            _ => made(format!("ERR {error}")),
        }
    }

    /// CONFIG REWRITE is sent to a node that was started without a configuration file.
    pub fn no_config_file() -> CommandError {
        fixed("ERR The server is running without a config file")
    }

    /// `enable-debug-command` does not let this client use DEBUG.
    pub fn debug_not_allowed() -> CommandError {
        fixed(
            "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you \
             can run it from a local connection, otherwise you need to set this option in the \
             configuration file, and then restart the server.",
        )
    }

    /// MODULE is to load or unload a module. It begins like the error of Redis where `enable-module-command` is `no`.
    pub fn no_modules() -> CommandError {
        fixed("ERR MODULE command not allowed. This server cannot load modules.")
    }

    /// COMMAND GETKEYS is called for an unknown command.
    pub fn getkeys_unknown() -> CommandError {
        fixed("ERR Invalid command specified")
    }

    /// COMMAND GETKEYS is called for a command without keys.
    pub fn getkeys_without_keys() -> CommandError {
        fixed("ERR The command has no key arguments")
    }

    /// COMMAND GETKEYS is called with too few or too many arguments for the command.
    pub fn getkeys_arity() -> CommandError {
        fixed("ERR Invalid number of arguments specified for command")
    }

    /// COMMAND GETKEYS is called with arguments in which no keys can be found.
    pub fn getkeys_arguments() -> CommandError {
        fixed("ERR Invalid arguments specified for command")
    }

    /// Makes the MOVED error: the node at this address serves the slot.
    pub fn moved(slot: slot::Slot, (endpoint, port): (&str, u16)) -> CommandError {
        CommandError::Moved { slot, endpoint: endpoint.to_owned(), port }
    }

    /// Makes the ASK error: the node at this address is importing the slot.
    pub fn ask(slot: slot::Slot, (endpoint, port): (&str, u16)) -> CommandError {
        CommandError::Ask { slot, endpoint: endpoint.to_owned(), port }
    }

    // Errors of CLUSTER. The texts of errors that the cluster itself finds are in
    // `cluster::ClusterError`.

    /// The cluster has refused a subcommand. Quoted input ends at a zero byte, as in C.
    pub fn cluster(error: &cluster::ClusterError) -> CommandError {
        quoting("ERR ", error.to_string().as_bytes(), "")
    }

    /// An argument is not a slot.
    pub fn bad_slot() -> CommandError {
        CommandError::cluster(&cluster::ClusterError::InvalidSlot)
    }

    /// The slot in CLUSTER COUNTKEYSINSLOT is out of range.
    pub fn bad_slot_to_count() -> CommandError {
        fixed("ERR Invalid slot")
    }

    /// The slot or the count in CLUSTER GETKEYSINSLOT is out of range.
    pub fn bad_slot_or_count() -> CommandError {
        fixed("ERR Invalid slot or number of keys")
    }

    /// TRIMSLOTS does not begin with RANGES.
    pub fn missing_ranges() -> CommandError {
        fixed("ERR missing ranges argument")
    }

    /// TRIMSLOTS has another number of ranges than it says.
    pub fn bad_number_of_ranges() -> CommandError {
        fixed("ERR invalid number of ranges")
    }

    /// A client's TRIMSLOTS names a slot that this node owns or imports.
    pub fn slot_is_served(slot: slot::Slot) -> CommandError {
        made(format!("ERR the slot {} is served by this node", slot.get()))
    }

    /// The range in CLUSTER SLOT-STATS ends before it begins.
    pub fn slots_reversed(first: slot::Slot, last: slot::Slot) -> CommandError {
        let (first, last) = (first.get(), last.get());
        CommandError::Text(
            format!("ERR Start slot number {first} is greater than end slot number {last}").into(),
        )
    }

    /// CLUSTER SLOT-STATS is to sort by something that it does not know, or does not count.
    pub fn bad_slot_metric() -> CommandError {
        fixed("ERR Unrecognized sort metric for ORDERBY.")
    }

    /// The limit in CLUSTER SLOT-STATS is out of range.
    pub fn bad_slot_limit() -> CommandError {
        fixed("ERR Limit has to lie in between 1 and 16384 (maximum number of slots).")
    }

    /// CLUSTER SLOT-STATS has an option twice.
    pub fn repeated_slot_filter() -> CommandError {
        fixed("ERR Multiple filters of the same type are disallowed.")
    }

    /// CLUSTER SETSLOT has an unknown action, or the wrong number of arguments for it.
    pub fn bad_setslot() -> CommandError {
        fixed("ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP")
    }

    /// The port in CLUSTER MEET is not a number.
    pub fn bad_base_port(port: &[u8]) -> CommandError {
        quoting("ERR Invalid base port specified: ", port, "")
    }

    /// The bus port in CLUSTER MEET is not a number.
    pub fn bad_bus_port(port: &[u8]) -> CommandError {
        quoting("ERR Invalid bus port specified: ", port, "")
    }
}
