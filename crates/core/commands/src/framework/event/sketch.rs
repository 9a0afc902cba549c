//! The events of sketches. All commands that add items to one type have one event.

use super::Event;
use config::events::MODULE;

#[allow(missing_docs, reason = "each constant says its name and its class")]
impl Event {
    pub const BF_ADD: Event = Event(&(MODULE, "bf.add"));
    pub const BF_LOADCHUNK: Event = Event(&(MODULE, "bf.loadchunk"));
    pub const BF_RESERVE: Event = Event(&(MODULE, "bf.reserve"));

    pub const CF_ADD: Event = Event(&(MODULE, "cf.add"));
    pub const CF_COMPACT: Event = Event(&(MODULE, "cf.compact"));
    pub const CF_DEL: Event = Event(&(MODULE, "cf.del"));
    pub const CF_LOADCHUNK: Event = Event(&(MODULE, "cf.loadchunk"));
    pub const CF_RESERVE: Event = Event(&(MODULE, "cf.reserve"));

    pub const CMS_INCRBY: Event = Event(&(MODULE, "cms.incrby"));
    pub const CMS_INIT: Event = Event(&(MODULE, "cms.init"));
    pub const CMS_MERGE: Event = Event(&(MODULE, "cms.merge"));

    pub const TDIGEST_ADD: Event = Event(&(MODULE, "tdigest.add"));
    pub const TDIGEST_CREATE: Event = Event(&(MODULE, "tdigest.create"));
    pub const TDIGEST_MERGE: Event = Event(&(MODULE, "tdigest.merge"));
    pub const TDIGEST_RESET: Event = Event(&(MODULE, "tdigest.reset"));

    pub const TOPK_ADD: Event = Event(&(MODULE, "topk.add"));
    pub const TOPK_RESERVE: Event = Event(&(MODULE, "topk.reserve"));
}
