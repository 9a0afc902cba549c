//! Events: what can happen to a key, with the names and classes of Redis's keyspace events.
//!
//! Handlers pass an event to [`Exec::changed`](crate::framework::Exec::changed) and its neighbours. The classes are those of
//! `notify-keyspace-events` ([`config::events`]), and one more for changes that have no name there.

mod array;
mod json;
mod sketch;
mod time_series;

use crate::framework::Removal;
use config::events::{
    EVICTED, EXPIRED, GENERIC, HASH, KEY_MISS, LIST, NEW, OVERWRITTEN, SET, STREAM, STRING, TYPE_CHANGED,
    ZSET as SORTED_SET,
};
use keyspace::Noted;

/// The class of [`Event::UNNAMED`], which is no class of Redis.
pub const UNNAMED: u32 = 1 << 31;

/// The mark of events that leave a key's value as it is: consumer groups of streams change, as in Redis, without a word to
/// caches.
pub const QUIET: u32 = 1 << 30;

/// The classes that caches need not hear of: the key has not changed, or another event says so.
pub(crate) const NOT_FOR_CACHES: u32 = KEY_MISS | NEW | OVERWRITTEN | TYPE_CHANGED;

/// Something that can happen to a key: a reference to its class and its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event(&'static (u32, &'static str));

/// What happened to a key of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Happened {
    /// What happened.
    pub event: Event,
    /// The database of the key.
    pub db: u16,
    /// The key itself.
    pub key: Vec<u8>,
}

#[allow(missing_docs, reason = "each constant says its name and its class")]
impl Event {
    /// The key's value has changed in a way that clients are not notified of, as when PFCOUNT keeps its result.
    pub const UNNAMED: Event = Event(&(UNNAMED, ""));

    /// The same for a change that leaves the key's value as it is, as when XACK takes entries from a group.
    pub const GROUP: Event = Event(&(QUIET, ""));

    pub const COPY_TO: Event = Event(&(GENERIC, "copy_to"));
    pub const DEL: Event = Event(&(GENERIC, "del"));
    pub const EXPIRE: Event = Event(&(GENERIC, "expire"));
    pub const MOVE_FROM: Event = Event(&(GENERIC, "move_from"));
    pub const MOVE_TO: Event = Event(&(GENERIC, "move_to"));
    pub const PERSIST: Event = Event(&(GENERIC, "persist"));
    pub const RENAME_FROM: Event = Event(&(GENERIC, "rename_from"));
    pub const RENAME_TO: Event = Event(&(GENERIC, "rename_to"));
    pub const RESTORE: Event = Event(&(GENERIC, "restore"));

    pub const EVICTED: Event = Event(&(EVICTED, "evicted"));
    pub const EXPIRED: Event = Event(&(EXPIRED, "expired"));
    pub const KEYMISS: Event = Event(&(KEY_MISS, "keymiss"));
    pub const NEW: Event = Event(&(NEW, "new"));
    pub const OVERWRITTEN: Event = Event(&(OVERWRITTEN, "overwritten"));
    pub const TYPE_CHANGED: Event = Event(&(TYPE_CHANGED, "type_changed"));

    pub const APPEND: Event = Event(&(STRING, "append"));
    pub const INCRBY: Event = Event(&(STRING, "incrby"));
    pub const INCRBYFLOAT: Event = Event(&(STRING, "incrbyfloat"));
    pub const PFADD: Event = Event(&(STRING, "pfadd"));
    pub const SET: Event = Event(&(STRING, "set"));
    pub const SETBIT: Event = Event(&(STRING, "setbit"));
    pub const SETRANGE: Event = Event(&(STRING, "setrange"));

    pub const LINSERT: Event = Event(&(LIST, "linsert"));
    pub const LPOP: Event = Event(&(LIST, "lpop"));
    pub const LPUSH: Event = Event(&(LIST, "lpush"));
    pub const LREM: Event = Event(&(LIST, "lrem"));
    pub const LSET: Event = Event(&(LIST, "lset"));
    pub const LTRIM: Event = Event(&(LIST, "ltrim"));
    pub const RPOP: Event = Event(&(LIST, "rpop"));
    pub const RPUSH: Event = Event(&(LIST, "rpush"));
    pub const SORTSTORE: Event = Event(&(LIST, "sortstore"));

    pub const SADD: Event = Event(&(SET, "sadd"));
    pub const SDIFFSTORE: Event = Event(&(SET, "sdiffstore"));
    pub const SINTERSTORE: Event = Event(&(SET, "sinterstore"));
    pub const SPOP: Event = Event(&(SET, "spop"));
    pub const SREM: Event = Event(&(SET, "srem"));
    pub const SUNIONSTORE: Event = Event(&(SET, "sunionstore"));

    pub const HDEL: Event = Event(&(HASH, "hdel"));
    pub const HEXPIRE: Event = Event(&(HASH, "hexpire"));
    pub const HEXPIRED: Event = Event(&(HASH, "hexpired"));
    pub const HINCRBY: Event = Event(&(HASH, "hincrby"));
    pub const HINCRBYFLOAT: Event = Event(&(HASH, "hincrbyfloat"));
    pub const HPERSIST: Event = Event(&(HASH, "hpersist"));
    pub const HSET: Event = Event(&(HASH, "hset"));

    pub const GEORADIUSSTORE: Event = Event(&(SORTED_SET, "georadiusstore"));
    pub const GEOSEARCHSTORE: Event = Event(&(SORTED_SET, "geosearchstore"));
    pub const ZADD: Event = Event(&(SORTED_SET, "zadd"));
    pub const ZDIFFSTORE: Event = Event(&(SORTED_SET, "zdiffstore"));
    pub const ZINCR: Event = Event(&(SORTED_SET, "zincr"));
    pub const ZINTERSTORE: Event = Event(&(SORTED_SET, "zinterstore"));
    pub const ZPOPMAX: Event = Event(&(SORTED_SET, "zpopmax"));
    pub const ZPOPMIN: Event = Event(&(SORTED_SET, "zpopmin"));
    pub const ZRANGESTORE: Event = Event(&(SORTED_SET, "zrangestore"));
    pub const ZREM: Event = Event(&(SORTED_SET, "zrem"));
    pub const ZREMRANGEBYLEX: Event = Event(&(SORTED_SET, "zremrangebylex"));
    pub const ZREMRANGEBYRANK: Event = Event(&(SORTED_SET, "zremrangebyrank"));
    pub const ZREMRANGEBYSCORE: Event = Event(&(SORTED_SET, "zremrangebyscore"));
    pub const ZUNIONSTORE: Event = Event(&(SORTED_SET, "zunionstore"));

    pub const XADD: Event = Event(&(STREAM, "xadd"));
    pub const XDEL: Event = Event(&(STREAM, "xdel"));
    pub const XGROUP_CREATE: Event = Event(&(STREAM | QUIET, "xgroup-create"));
    pub const XGROUP_CREATECONSUMER: Event = Event(&(STREAM | QUIET, "xgroup-createconsumer"));
    pub const XGROUP_DELCONSUMER: Event = Event(&(STREAM | QUIET, "xgroup-delconsumer"));
    pub const XGROUP_DESTROY: Event = Event(&(STREAM | QUIET, "xgroup-destroy"));
    pub const XGROUP_SETID: Event = Event(&(STREAM | QUIET, "xgroup-setid"));
    pub const XSETID: Event = Event(&(STREAM | QUIET, "xsetid"));
    pub const XTRIM: Event = Event(&(STREAM, "xtrim"));
}

impl Event {
    /// Returns the class, which is one bit of [`config::events`] or [`UNNAMED`], and maybe the mark [`QUIET`].
    #[inline]
    pub const fn class(self) -> u32 {
        let Event((class, _)) = self;
        *class
    }

    /// Returns the name, as clients receive it.
    pub const fn name(self) -> &'static str {
        let Event((_, name)) = self;
        name
    }
}

impl From<Noted> for Event {
    /// Returns the event for something that the keyspace has noted.
    fn from(what: Noted) -> Event {
        match what {
            Noted::Made => Event::NEW,
            Noted::Missed => Event::KEYMISS,
            Noted::Expired => Removal::Expired.event(),
            Noted::FieldsExpired => Event::HEXPIRED,
            Noted::Emptied => Removal::Deleted.event(),
            Noted::Evicted => Removal::Evicted.event(),
        }
    }
}

#[cfg(test)]
mod tests;
