//! Who gets pushes: subscribers, monitors, and clients that track keys.

pub mod event_topics;
mod key_filter;
pub mod subscribers;
pub mod tracking;
