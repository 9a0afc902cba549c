//! What replication and the cluster ask of a core: roles, holds, loads and streams of commands.

pub(crate) mod cut;
pub(crate) mod hand_over;
pub(crate) mod loading;
pub(crate) mod log_backlog;
pub(crate) mod lost_slots;
pub(crate) mod own_keys;
pub(crate) mod promotion;
pub(crate) mod roles;
pub(crate) mod short_errand;
pub(crate) mod throttle;
pub(crate) mod write_pause;
