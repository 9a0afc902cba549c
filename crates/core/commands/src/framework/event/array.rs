//! The events of arrays. Each write has one with its own name.

use super::Event;
use config::events::ARRAY;

#[allow(missing_docs, reason = "each constant says its name and its class")]
impl Event {
    pub const ARDEL: Event = Event(&(ARRAY, "ardel"));
    pub const ARDELRANGE: Event = Event(&(ARRAY, "ardelrange"));
    pub const ARINSERT: Event = Event(&(ARRAY, "arinsert"));
    pub const ARMSET: Event = Event(&(ARRAY, "armset"));
    pub const ARRING: Event = Event(&(ARRAY, "arring"));
    pub const ARSEEK: Event = Event(&(ARRAY, "arseek"));
    pub const ARSET: Event = Event(&(ARRAY, "arset"));
}
