//! The events of time series.

use super::Event;
use config::events::MODULE;

#[allow(missing_docs, reason = "each constant says its name and its class")]
impl Event {
    pub const TS_ADD: Event = Event(&(MODULE, "ts.add"));
    pub const TS_ADD_DEST: Event = Event(&(MODULE, "ts.add:dest"));
    pub const TS_ALTER: Event = Event(&(MODULE, "ts.alter"));
    pub const TS_CREATE: Event = Event(&(MODULE, "ts.create"));
    pub const TS_CREATERULE_DEST: Event = Event(&(MODULE, "ts.createrule:dest"));
    pub const TS_CREATERULE_SRC: Event = Event(&(MODULE, "ts.createrule:src"));
    pub const TS_DECRBY: Event = Event(&(MODULE, "ts.decrby"));
    pub const TS_DEL: Event = Event(&(MODULE, "ts.del"));
    pub const TS_DELETERULE_DEST: Event = Event(&(MODULE, "ts.deleterule:dest"));
    pub const TS_DELETERULE_SRC: Event = Event(&(MODULE, "ts.deleterule:src"));
    pub const TS_INCRBY: Event = Event(&(MODULE, "ts.incrby"));
}
