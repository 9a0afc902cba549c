//! Errors of client-side caching (CLIENT TRACKING and CACHING).

use super::{CommandError, first_bytes, fixed};
use std::borrow::Cow;

impl CommandError {
    /// Two clients are named to which invalidations are to be redirected.
    pub fn two_redirections() -> CommandError {
        fixed("ERR A client can only redirect to a single other client")
    }

    /// There is no client with the id to which invalidations are to be redirected.
    pub fn no_such_redirection() -> CommandError {
        fixed("ERR The client ID you want redirect to does not exist")
    }

    /// Prefixes are given without BCAST.
    pub fn prefix_without_broadcast() -> CommandError {
        fixed("ERR PREFIX option requires BCAST mode to be enabled")
    }

    /// A client that tracks wants to track in another way.
    pub fn other_tracking_mode(mode: &str) -> CommandError {
        CommandError::Text(Cow::Owned(format!(
            "ERR You can't switch {mode} before disabling tracking for this client, and then re-enabling it with a \
             different mode."
        )))
    }

    /// BCAST is combined with OPTIN or OPTOUT.
    pub fn broadcast_with_choice() -> CommandError {
        fixed("ERR OPTIN and OPTOUT are not compatible with BCAST")
    }

    /// OPTIN and OPTOUT are combined.
    pub fn two_choices() -> CommandError {
        fixed("ERR You can't specify both OPTIN mode and OPTOUT mode")
    }

    /// Two prefixes of a client match the same keys. `which` is "an existing" or "another provided".
    pub fn overlapping_prefix(prefix: &[u8], which: &str, other: &[u8]) -> CommandError {
        let (prefix, other) = (first_bytes(prefix, usize::MAX), first_bytes(other, usize::MAX));
        CommandError::Bytes(
            [
                b"ERR Prefix '",
                prefix,
                b"' overlaps with ",
                which.as_bytes(),
                b" prefix '",
                other,
                b"'. Prefixes for a single client must not overlap.",
            ]
            .concat(),
        )
    }

    /// CLIENT CACHING comes from a client that does not track.
    pub fn caching_without_tracking() -> CommandError {
        fixed(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        )
    }

    /// CLIENT CACHING YES is sent without OPTIN, or NO without OPTOUT.
    pub fn caching_in_other_mode(yes: bool) -> CommandError {
        match yes {
            true => fixed("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."),
            false => fixed("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."),
        }
    }
}
