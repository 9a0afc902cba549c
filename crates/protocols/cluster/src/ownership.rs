//! Who owns each slot, what the data cores know of that, and keys in slots of other nodes.

pub mod epochs;
pub mod inheritance;
pub mod routing;
pub mod slots;
pub mod stray_keys;
