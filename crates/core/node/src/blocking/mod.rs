//! Clients that wait for a key, as in BLPOP (rule R7): at their connections, in the queues of the keys, and how they are served.

pub(crate) mod blocked;
pub(crate) mod tickets;
