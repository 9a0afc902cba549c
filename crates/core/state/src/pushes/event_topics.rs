//! Which keyspace events may have a subscriber, judged by the names of channels and patterns.
//!
//! ```text
//!     __keyevent@0__:expired, __keyevent@*__:expired --> only `expired`
//!     __keyspace@0__:user:*                          --> any event, on the channels of keys
//!     news.*                                         --> none
//! ```
//!
//! A core keeps no event that nobody can hear. The answer may be "yes" for a name that never gets an event, but not the other way.

use crate::pushes::subscribers::Kind;
use config::events::{EVICTED, EXPIRED, KEYEVENT, KEYSPACE};

/// Bits of [`Audience::attention`](crate::pushes::subscribers::Audience::attention): somebody may hear the channel of a key,
/// the channel of any event, that of `expired`, or that of `evicted`.
pub const BITS: [u32; 4] = [OF_KEYS, OF_EVENTS, OF_EXPIRED, OF_EVICTED];
const OF_KEYS: u32 = 1 << 2;
const OF_EVENTS: u32 = 1 << 3;
const OF_EXPIRED: u32 = 1 << 4;
const OF_EVICTED: u32 = 1 << 5;

/// Returns which of the [`BITS`] a subscription needs.
pub(crate) fn bits_of(kind: Kind, name: &[u8]) -> u32 {
    let is_literal = |byte: &&u8| kind == Kind::Channel || !b"*?[]\\".contains(byte);
    let head = &name[..name.iter().take_while(is_literal).count()];
    let may_begin_with =
        |start: &[u8]| head.starts_with(start) || head.len() < name.len() && start.starts_with(head);
    // A set of characters that is not closed takes all of the rest.
    let ends_with = |end: &[u8]| name.ends_with(end) && !name.contains(&b'[');
    let of_events = match () {
        () if matches!(kind, Kind::Shard | Kind::Monitor) => return 0,
        () if !may_begin_with(b"__keyevent@") => 0,
        () if ends_with(b":expired") => OF_EXPIRED,
        () if ends_with(b":evicted") => OF_EVICTED,
        () => OF_EVENTS,
    };
    of_events | if may_begin_with(b"__keyspace@") { OF_KEYS } else { 0 }
}

/// The classes of events that are published and may be heard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Heard {
    /// On `__keyspace@0__:key`.
    pub by_key: u32,
    /// On `__keyevent@0__:event`.
    pub by_event: u32,
}

impl Heard {
    /// Returns what is heard with this value of `notify-keyspace-events` and this attention of the audience.
    pub fn new(notify: u32, attention: u32) -> Heard {
        let if_heard = |bit: u32, classes: u32| if attention & bit != 0 { classes } else { 0 };
        let published = |on: u32| if notify & on != 0 { notify & !(KEYSPACE | KEYEVENT) } else { 0 };
        let events =
            if_heard(OF_EVENTS, u32::MAX) | if_heard(OF_EXPIRED, EXPIRED) | if_heard(OF_EVICTED, EVICTED);
        Heard { by_key: if_heard(OF_KEYS, published(KEYSPACE)), by_event: published(KEYEVENT) & events }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_hears_the_events_that_it_may_match() {
        for (kind, name, bits) in [
            (Kind::Channel, "news", 0),
            (Kind::Channel, "*", 0),
            (Kind::Channel, "__redis__:invalidate", 0),
            (Kind::Channel, "__keyspace@0__:a:expired", OF_KEYS),
            (Kind::Channel, "__keyevent@0__:expired", OF_EXPIRED),
            (Kind::Channel, "__keyevent@0__:hexpired", OF_EVENTS),
            (Kind::Shard, "__keyevent@0__:set", 0),
            (Kind::Pattern, "news.*", 0),
            (Kind::Pattern, "__key", 0),
            (Kind::Pattern, "*", OF_KEYS | OF_EVENTS),
            (Kind::Pattern, "\\__key*", OF_KEYS | OF_EVENTS),
            (Kind::Pattern, "__key*__:expired", OF_KEYS | OF_EXPIRED),
            (Kind::Pattern, "__keyevent@*__:evicted", OF_EVICTED),
            (Kind::Pattern, "__keyevent@*expired", OF_EVENTS),
            (Kind::Pattern, "__keyevent@*[t:expired", OF_EVENTS),
        ] {
            assert_eq!(bits_of(kind, name.as_bytes()), bits, "{name}");
        }
    }
}
