//! What the node counts and measures for INFO, LATENCY, HOTKEYS and CLUSTER SLOT-STATS.
//!
//! Each core counts for itself. INFO visits the cores and adds their counters ([`Totals::add`]).

pub mod command_log;
mod counters;
mod fullness;
mod hot_keys;
mod hub_counters;
mod latencies;
mod latency_events;
mod parked;
mod pause;
mod recent;
mod slot_uses;
mod stalls;
mod stops;
mod top_list;
mod waits;

pub use counters::{CommandCounters, CoreRow, DatabaseRow, Totals};
pub use fullness::Fullness;
pub use hot_keys::{HotKeyRules, HotKeys};
pub use hub_counters::{Counter, HubCounters};
pub use latencies::Latencies;
pub use latency_events::Series;
pub use latency_events::{LatencyEvent, LatencyEvents};
pub use parked::ParkedCounters;
pub use pause::Paused;
pub use recent::RecentSamples;
pub use slot_uses::{SlotUse, SlotUses, is_ours};
pub use stalls::{JobKind, Stalls};
pub use stops::{StopCause, StopKind, StopSum, StopTable, StopTally, Stops};
pub use waits::{RecentWaits, WaitReason, WaitTimes};
