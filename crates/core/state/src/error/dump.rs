//! The errors of DUMP, RESTORE, MIGRATE and DEBUG, with Redis's texts.

use super::{CommandError, fixed};
use rdb::Corrupt;

impl CommandError {
    /// The key of RESTORE exists already.
    pub fn busy_key() -> CommandError {
        fixed("BUSYKEY Target key name already exists.")
    }

    /// The time to live in RESTORE is negative.
    pub fn negative_ttl() -> CommandError {
        fixed("ERR Invalid TTL value, must be >= 0")
    }

    /// The IDLETIME in RESTORE is negative.
    pub fn negative_idletime() -> CommandError {
        fixed("ERR Invalid IDLETIME value, must be >= 0")
    }

    /// The FREQ in RESTORE does not fit in a byte.
    pub fn bad_frequency() -> CommandError {
        fixed("ERR Invalid FREQ value, must be >= 0 and <= 255")
    }

    /// The payload of RESTORE is damaged. Redis's texts do not tell more than this about the
    /// damage. A value of a module that cannot be read here is refused by its name, too.
    pub fn bad_payload(corrupt: Corrupt) -> CommandError {
        if let Corrupt::Lacking(rdb::Lack::Module(_) | rdb::Lack::Unconfirmed(_)) = corrupt {
            return CommandError::Bytes(format!("ERR Bad data format: {corrupt}").into_bytes());
        }
        fixed(if corrupt.in_footer() {
            "ERR DUMP payload version or checksum are wrong"
        } else {
            "ERR Bad data format"
        })
    }

    // Errors of MIGRATE.

    /// MIGRATE has both a key and KEYS.
    pub fn migrate_keys_and_key() -> CommandError {
        fixed("ERR When using MIGRATE KEYS option, the key argument must be set to the empty string")
    }

    /// MIGRATE runs where no command may take steps. Redis has no such case.
    pub fn migrate_takes_steps() -> CommandError {
        fixed("ERR MIGRATE is not allowed in transactions or scripts")
    }

    /// The target of MIGRATE has replied with an error.
    pub fn target_refused(error: &[u8]) -> CommandError {
        CommandError::Bytes([b"ERR Target instance replied with error: ", error].concat())
    }

    /// The target of MIGRATE cannot be reached.
    pub fn no_target() -> CommandError {
        fixed("IOERR error or timeout connecting to the client")
    }

    /// The target of MIGRATE accepts no more data, or sends no more replies.
    pub fn target_silent(while_writing: bool) -> CommandError {
        fixed(match while_writing {
            true => "IOERR error or timeout writing to target instance",
            false => "IOERR error or timeout reading to target instance",
        })
    }

    // Errors of DEBUG.

    /// The value for DEBUG LISTPACK is not a listpack.
    pub fn not_a_listpack() -> CommandError {
        fixed("ERR Not a listpack encoded object.")
    }

    /// The value for DEBUG HTSTATS-KEY is not stored in a hash table.
    pub fn not_a_table() -> CommandError {
        fixed("ERR The value stored at the specified key is not represented using an hash table")
    }

    /// The size in DEBUG QUICKLIST-PACKED-THRESHOLD is invalid or too large.
    pub fn bad_packed_threshold() -> CommandError {
        fixed("ERR argument must be a memory value bigger than 1 and smaller than 4gb")
    }

    /// DEBUG RELOAD has an unknown option.
    pub fn bad_reload_option() -> CommandError {
        fixed("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.")
    }

    /// DEBUG PROTOCOL PUSH is called by a client with RESP2, which has no pushes.
    pub fn no_push_in_resp2() -> CommandError {
        fixed("ERR RESP2 is not supported by this command")
    }

    /// DEBUG PROTOCOL has an unknown type.
    pub fn unknown_protocol_type() -> CommandError {
        fixed(
            "ERR Wrong protocol type name. Please use one of the following: string|integer|double|bignum|null|\
             array|set|map|attrib|push|verbatim|true|false",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_redis() {
        for (error, line) in [
            (CommandError::busy_key(), "BUSYKEY Target key name already exists."),
            (CommandError::negative_ttl(), "ERR Invalid TTL value, must be >= 0"),
            (CommandError::negative_idletime(), "ERR Invalid IDLETIME value, must be >= 0"),
            (CommandError::bad_frequency(), "ERR Invalid FREQ value, must be >= 0 and <= 255"),
            (CommandError::bad_payload(Corrupt::Checksum), "ERR DUMP payload version or checksum are wrong"),
            (
                CommandError::bad_payload(Corrupt::Version(13)),
                "ERR DUMP payload version or checksum are wrong",
            ),
            (CommandError::bad_payload(Corrupt::Truncated), "ERR Bad data format"),
        ] {
            assert_eq!(error.to_string(), line);
        }
    }
}
