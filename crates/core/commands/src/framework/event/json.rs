//! The events of JSON documents.

use super::Event;
use config::events::MODULE;

#[allow(missing_docs, reason = "each constant says its name and its class")]
impl Event {
    pub const JSON_ARRAPPEND: Event = Event(&(MODULE, "json.arrappend"));
    pub const JSON_ARRINSERT: Event = Event(&(MODULE, "json.arrinsert"));
    pub const JSON_ARRPOP: Event = Event(&(MODULE, "json.arrpop"));
    pub const JSON_ARRTRIM: Event = Event(&(MODULE, "json.arrtrim"));
    pub const JSON_CLEAR: Event = Event(&(MODULE, "json.clear"));
    pub const JSON_DEL: Event = Event(&(MODULE, "json.del"));
    pub const JSON_MERGE: Event = Event(&(MODULE, "json.merge"));
    pub const JSON_MSET: Event = Event(&(MODULE, "json.mset"));
    pub const JSON_NUMINCRBY: Event = Event(&(MODULE, "json.numincrby"));
    pub const JSON_NUMMULTBY: Event = Event(&(MODULE, "json.nummultby"));
    pub const JSON_NUMPOWBY: Event = Event(&(MODULE, "json.numpowby"));
    pub const JSON_SET: Event = Event(&(MODULE, "json.set"));
    pub const JSON_STRAPPEND: Event = Event(&(MODULE, "json.strappend"));
    pub const JSON_TOGGLE: Event = Event(&(MODULE, "json.toggle"));
}
