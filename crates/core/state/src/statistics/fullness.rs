//! Facts about the memory of the whole node: how full it has been.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// How full the node has been. All cores write here, and INFO and MEMORY read.
///
/// ```text
///     used   ^        peak
///            |   .--.--'--.
///     limit  |--/----------\------      above `maxmemory` from here ... to here
///            '-'------------'---> time
/// ```
#[derive(Debug, Default)]
pub struct Fullness {
    peak: AtomicU64,
    /// The highest peak that has got a time, and that time in unix milliseconds.
    dated_peak: (AtomicU64, AtomicU64),
    /// Since when the node has been above `maxmemory`, in unix milliseconds; 0 if it is not.
    above_since_ms: AtomicU64,
    /// For how long it was above `maxmemory` before that.
    above_ms: AtomicU64,
    /// When a core has last evicted keys while eviction was behind, in unix milliseconds.
    late_eviction_ms: AtomicU64,
    /// Bytes that wait to be sent to other nodes of the cluster.
    link_buffers: AtomicU64,
    /// How many links the cluster bus has.
    links: AtomicU64,
}

impl Fullness {
    /// Notes how many bytes the node uses, and returns the most that it has ever used.
    pub fn note_used(&self, used: u64) -> u64 {
        self.peak.fetch_max(used, Relaxed).max(used)
    }

    /// Returns when the peak was reached. One that is new since the last call gets the time `now_ms`.
    pub fn date_peak(&self, now_ms: u64) -> u64 {
        let (peak, (dated, date_ms)) = (self.peak.load(Relaxed), &self.dated_peak);
        if peak > dated.load(Relaxed) {
            date_ms.store(now_ms, Relaxed);
            dated.store(peak, Relaxed);
        }
        date_ms.load(Relaxed)
    }

    /// Notes whether the node is above `maxmemory` although keys were evicted. Memory is written only when that has
    /// changed, so cores can call this in each turn.
    pub fn note_above(&self, is_above: bool, now_ms: u64) {
        let since_ms = self.above_since_ms.load(Relaxed);
        if is_above == (since_ms != 0) {
            return;
        }
        let next = if is_above { now_ms.max(1) } else { 0 };
        // Where two cores note the same change, one of them counts it.
        if self.above_since_ms.compare_exchange(since_ms, next, Relaxed, Relaxed).is_ok() && !is_above {
            self.above_ms.fetch_add(now_ms.saturating_sub(since_ms), Relaxed);
        }
    }

    /// Returns for how many milliseconds the node has been above `maxmemory`, in all and since it last exceeded it.
    pub fn above_ms(&self, now_ms: u64) -> (u64, u64) {
        let current = match self.above_since_ms.load(Relaxed) {
            0 => 0,
            since_ms => now_ms.saturating_sub(since_ms),
        };
        (self.above_ms.load(Relaxed) + current, current)
    }

    /// Notes that a core has evicted keys while eviction is so far behind that writes may wait for it.
    pub fn note_late_eviction(&self, now_ms: u64) {
        self.late_eviction_ms.store(now_ms, Relaxed);
    }

    /// Returns the time of the last [`Fullness::note_late_eviction`].
    pub fn late_eviction_ms(&self) -> u64 {
        self.late_eviction_ms.load(Relaxed)
    }

    /// Sets how many links the cluster bus has, and how many bytes wait to be sent to other nodes.
    pub fn set_links(&self, links: u64, bytes: u64) {
        self.links.store(links, Relaxed);
        self.link_buffers.store(bytes, Relaxed);
    }

    /// Returns how many bytes wait to be sent to other nodes of the cluster.
    pub fn link_buffers(&self) -> u64 {
        self.link_buffers.load(Relaxed)
    }

    /// Returns how many links the cluster bus has.
    pub fn links(&self) -> u64 {
        self.links.load(Relaxed)
    }

    /// Forgets for how long the node was above `maxmemory` (CONFIG RESETSTAT).
    pub fn reset(&self) {
        self.above_since_ms.store(0, Relaxed);
        self.above_ms.store(0, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_above_the_limit_adds_up() {
        let fullness = Fullness::default();
        fullness.note_above(false, 50);
        assert_eq!(fullness.above_ms(100), (0, 0));
        [100, 130].iter().for_each(|&now_ms| fullness.note_above(true, now_ms));
        assert_eq!(fullness.above_ms(150), (50, 50));
        fullness.note_above(false, 160);
        fullness.note_above(true, 200);
        assert_eq!(fullness.above_ms(205), (65, 5));
        fullness.reset();
        assert_eq!(fullness.above_ms(300), (0, 0));
    }

    #[test]
    fn the_peak_never_shrinks() {
        let fullness = Fullness::default();
        assert_eq!([5, 9, 3].map(|used| fullness.note_used(used)), [5, 9, 9]);
        assert_eq!([100, 200].map(|now_ms| fullness.date_peak(now_ms)), [100, 100]);
        fullness.note_used(10);
        assert_eq!(fullness.date_peak(300), 300);
    }
}
