//! What replication and persistence count for INFO.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counters that the control plane raises, INFO reads, and CONFIG RESETSTAT sets to zero.
#[derive(Debug, Default)]
pub struct HubCounters {
    /// Full synchronisations of replicas.
    pub full_syncs: Counter,
    /// Partial synchronisations of replicas.
    pub partial_syncs: Counter,
    /// Requests for a partial synchronisation that were refused.
    pub refused_partial_syncs: Counter,
    /// Bytes that came from the primary.
    pub received: Counter,
    /// Bytes that were sent to replicas.
    pub sent: Counter,
    /// Snapshots that were written to a file.
    pub saves: Counter,
    /// Rewrites of the journal.
    pub rewrites: Counter,
    /// How many times `appendfsync everysec` has taken more than two seconds to bring changes to the disk.
    pub delayed_fsyncs: Counter,
    /// How many times the node has been a replica, and has become a primary with its data.
    pub promotions: Counter,
    /// Connections that were closed because sync commit could not confirm their replies.
    pub unknown_outcomes: Counter,
    /// Replicas that `client-output-buffer-limit` has closed.
    pub closed_replicas: Counter,
    /// How many times a replica has begun to slow writes down.
    pub throttlings: Counter,
    /// How many times the node has begun to connect to a primary.
    pub sync_attempts: Counter,
    /// For how long links to a primary were down before they came back, in milliseconds.
    pub link_down_ms: Counter,
    /// Bytes that came with slots from other nodes.
    pub imported: Counter,
    /// Bytes that were sent with slots to other nodes.
    pub exported: Counter,
}

impl HubCounters {
    /// Sets all counters to zero (CONFIG RESETSTAT).
    pub fn reset(&self) {
        for Counter(number) in [
            &self.full_syncs,
            &self.partial_syncs,
            &self.refused_partial_syncs,
            &self.received,
            &self.sent,
            &self.saves,
            &self.rewrites,
            &self.delayed_fsyncs,
            &self.promotions,
            &self.unknown_outcomes,
            &self.closed_replicas,
            &self.throttlings,
            &self.sync_attempts,
            &self.link_down_ms,
            &self.imported,
            &self.exported,
        ] {
            number.store(0, Relaxed);
        }
    }
}

/// A number that several threads raise and read.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds to the number.
    pub fn add(&self, more: u64) {
        self.0.fetch_add(more, Relaxed);
    }

    /// Returns the number.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}
