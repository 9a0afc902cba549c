//! The errors of the stream commands, with Redis's texts.

use super::{CommandError, first_bytes, fixed};
use std::borrow::Cow;
use std::ops::RangeInclusive;

/// Makes a text around two names that a client sent. Each ends at its first zero byte, as C prints
/// it.
fn naming(before: &str, first: &[u8], between: &str, second: &[u8], after: &str) -> CommandError {
    let (first, second) = (first_bytes(first, usize::MAX), first_bytes(second, usize::MAX));
    CommandError::Bytes([before.as_bytes(), first, between.as_bytes(), second, after.as_bytes()].concat())
}

impl CommandError {
    /// An argument is not a stream id.
    pub fn invalid_stream_id() -> CommandError {
        fixed("ERR Invalid stream ID specified as stream command argument")
    }

    /// A range begins after the highest id.
    pub fn invalid_start() -> CommandError {
        fixed("ERR invalid start ID for the interval")
    }

    /// A range ends before the lowest id.
    pub fn invalid_end() -> CommandError {
        fixed("ERR invalid end ID for the interval")
    }

    // Errors of XADD and XTRIM.

    /// The id in XADD is 0-0.
    pub fn zero_id() -> CommandError {
        fixed("ERR The ID specified in XADD must be greater than 0-0")
    }

    /// The id in XADD is not greater than the last one.
    pub fn id_not_above() -> CommandError {
        fixed("ERR The ID specified in XADD is equal or smaller than the target stream top item")
    }

    /// The last id of the stream is already the highest possible.
    pub fn stream_exhausted() -> CommandError {
        fixed("ERR The stream has exhausted the last possible ID, unable to add more items")
    }

    /// The entry in XADD is larger than a node can hold.
    pub fn entry_too_large() -> CommandError {
        fixed("ERR Elements are too large to be stored")
    }

    /// A command has both MAXLEN and MINID.
    pub fn maxlen_and_minid() -> CommandError {
        fixed("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
    }

    /// MAXLEN is negative.
    pub fn maxlen_negative() -> CommandError {
        fixed("ERR The MAXLEN argument must be >= 0.")
    }

    /// LIMIT is negative.
    pub fn trim_limit_negative() -> CommandError {
        fixed("ERR The LIMIT argument must be >= 0.")
    }

    /// LIMIT is given without MAXLEN or MINID.
    pub fn limit_without_trimming() -> CommandError {
        fixed("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
    }

    /// XTRIM has neither MAXLEN nor MINID.
    pub fn trim_without_strategy() -> CommandError {
        fixed("ERR syntax error, XTRIM must be called with a trimming strategy")
    }

    /// LIMIT is given for an exact trim, without `~`.
    pub fn limit_without_approximation() -> CommandError {
        fixed("ERR syntax error, LIMIT cannot be used without the special ~ option")
    }

    // Errors of XSETID.

    /// ENTRIESADDED is negative.
    pub fn entries_added_negative() -> CommandError {
        fixed("ERR entries_added must be positive")
    }

    /// The id is smaller than the MAXDELETEDID in the same command.
    pub fn setid_below_given_deleted() -> CommandError {
        fixed("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
    }

    /// The id is smaller than that of an entry that was deleted.
    pub fn setid_below_deleted() -> CommandError {
        fixed("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
    }

    /// The id is smaller than that of an existing entry.
    pub fn setid_below_top() -> CommandError {
        fixed("ERR The ID specified in XSETID is smaller than the target stream top item")
    }

    /// ENTRIESADDED is smaller than the number of existing entries.
    pub fn setid_added_below_length() -> CommandError {
        fixed("ERR The entries_added specified in XSETID is smaller than the target stream length")
    }

    // Errors of XREAD and XREADGROUP.

    /// The numbers of streams and ids differ.
    pub fn unbalanced_streams(of_group: bool) -> CommandError {
        fixed(if of_group {
            "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."
        } else {
            "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified."
        })
    }

    /// XREAD has an option that only XREADGROUP has.
    pub fn only_xreadgroup(option: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!(
            "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
        )))
    }

    /// XREADGROUP has no GROUP.
    pub fn missing_group() -> CommandError {
        fixed("ERR Missing GROUP option for XREADGROUP")
    }

    /// XREAD has the id `>`.
    pub fn new_ids_without_group() -> CommandError {
        fixed(
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> \
             option.",
        )
    }

    /// XREADGROUP has the id `$`.
    pub fn last_id_in_group() -> CommandError {
        fixed(
            "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this \
             consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just \
             return an empty result set.",
        )
    }

    /// The stream or group of XREADGROUP does not exist.
    pub fn no_group_to_read(key: &[u8], group: &[u8]) -> CommandError {
        naming(
            "NOGROUP No such key '",
            key,
            "' or consumer group '",
            group,
            "' in XREADGROUP with GROUP option",
        )
    }

    // Errors of commands about consumer groups.

    /// The stream or group of XPENDING, XCLAIM or XAUTOCLAIM does not exist.
    pub fn no_key_or_group(key: &[u8], group: &[u8]) -> CommandError {
        naming("NOGROUP No such key '", key, "' or consumer group '", group, "'")
    }

    /// The stream of XGROUP or XINFO does not have this group.
    pub fn no_group(group: &[u8], key: &[u8]) -> CommandError {
        naming("NOGROUP No such consumer group '", group, "' for key name '", key, "'")
    }

    /// XGROUP CREATE names a group that exists.
    pub fn busy_group() -> CommandError {
        fixed("BUSYGROUP Consumer Group name already exists")
    }

    /// The key of XGROUP does not exist.
    pub fn xgroup_needs_key() -> CommandError {
        fixed(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use \
             the MKSTREAM option to create an empty stream automatically.",
        )
    }

    /// ENTRIESREAD is less than -1.
    pub fn entries_read_negative() -> CommandError {
        fixed("ERR value for ENTRIESREAD must be positive or -1")
    }

    /// A consumer has the name under which released entries are kept.
    pub fn reserved_consumer() -> CommandError {
        fixed("ERR The consumer name 'ringslot:released' is reserved for the entries that XNACK has released")
    }

    /// The minimum idle time of XCLAIM or XAUTOCLAIM is not an integer.
    pub fn bad_min_idle(command: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR Invalid min-idle-time argument for {command}")))
    }

    /// The value of an option of XCLAIM is not an integer.
    pub fn bad_claim_option(option: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR Invalid {option} option argument for XCLAIM")))
    }

    /// XCLAIM has an unknown option.
    pub fn unknown_claim_option(option: &[u8]) -> CommandError {
        naming("ERR Unrecognized XCLAIM option '", option, "'", b"", "")
    }

    /// The value of CLAIM is not an integer.
    pub fn min_idle_not_integer() -> CommandError {
        fixed("ERR min-idle-time is not an integer or out of range")
    }

    /// The value of CLAIM is negative.
    pub fn min_idle_negative() -> CommandError {
        fixed("ERR min-idle-time must be a positive integer")
    }

    // Errors of XDELEX and XACKDEL.

    /// The number after IDS is not a positive integer.
    pub fn id_count_not_positive() -> CommandError {
        fixed("ERR Number of IDs must be a positive integer")
    }

    /// There are fewer ids than IDS says.
    pub fn id_count_too_high() -> CommandError {
        fixed("ERR The `numids` parameter must match the number of arguments")
    }

    // Errors of XNACK.

    /// The mode is unknown.
    pub fn unknown_nack_mode() -> CommandError {
        fixed("ERR mode must be SILENT, FAIL, or FATAL")
    }

    /// The number after IDS is not a positive integer.
    pub fn nack_count_not_positive() -> CommandError {
        fixed("ERR numids must be a positive integer")
    }

    /// There are fewer ids than IDS says.
    pub fn nack_count_too_high() -> CommandError {
        fixed("ERR number of IDs doesn't match numids")
    }

    /// IDS is missing.
    pub fn nack_ids_missing() -> CommandError {
        fixed("ERR syntax error, expected IDS keyword")
    }

    /// RETRYCOUNT is negative.
    pub fn retry_count_negative() -> CommandError {
        fixed("ERR Invalid RETRYCOUNT value, must be >= 0")
    }

    /// An option is unknown, or has no value.
    pub fn unknown_nack_option(option: &[u8]) -> CommandError {
        naming("ERR Unrecognized XNACK option '", option, "'", b"", "")
    }

    // Errors about idempotent producers.

    /// XADD has IDMP or IDMPAUTO twice.
    pub fn idmp_twice() -> CommandError {
        fixed("ERR syntax error, IDMP/IDMPAUTO specified multiple times")
    }

    /// XADD has IDMP or IDMPAUTO, and another id than `*`.
    pub fn idmp_with_id() -> CommandError {
        fixed("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
    }

    /// A value of IDMP or IDMPAUTO is empty.
    pub fn idmp_needs(option: &str, what: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR syntax error, {option} requires a non-empty {what} ID")))
    }

    /// An argument of XIDMPRECORD is empty.
    pub fn empty_idmp_id(what: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR {what} ID must be non-empty")))
    }

    /// The entry of XIDMPRECORD is not in the stream.
    pub fn no_such_entry() -> CommandError {
        fixed("ERR No such message in stream")
    }

    /// The message of XIDMPRECORD is remembered with another entry.
    pub fn message_has_another_entry() -> CommandError {
        fixed("ERR IID already exists for this producer with a different stream ID")
    }

    /// XCFGSET has no option.
    pub fn window_missing() -> CommandError {
        fixed("ERR At least one parameter must be specified")
    }

    /// XCFGSET has an option twice.
    pub fn window_option_twice(option: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!("ERR {option} specified multiple times")))
    }

    /// A value of XCFGSET is too small or too large.
    pub fn window_out_of_range(option: &str, range: &RangeInclusive<u64>, unit: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!(
            "ERR {option} must be between {} and {} {unit}",
            range.start(),
            range.end()
        )))
    }
}
