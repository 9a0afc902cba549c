//! Limits on the memory that `maxmemory` does not count. Their defaults shrink, so that they fit into a small container.

use crate::value::Value;
use crate::{Config, Id, OutputLimit};

const MIB: u64 = 1 << 20;
/// What the process takes without keys and buffers, about.
const PROCESS_BYTES: u64 = 32 * MIB;

impl Config {
    /// Returns how many bytes the buffers of clients may take on top of `maxmemory`.
    pub fn buffer_overdraft(&self) -> u64 {
        let usual = (self.maxmemory() / 16 + 64 * MIB).max(128 * MIB);
        usual.min((self.headroom() / 3).max(32 * MIB))
    }

    /// Returns how many bytes the scripts and functions of a core may use.
    pub fn script_memory_limit(&self) -> usize {
        let bytes = self.number(Id::ScriptMemoryLimit) as u64;
        match *self.value(Id::ScriptMemoryLimit) == Value::default_of(Id::ScriptMemoryLimit.directive()) {
            true => bytes.min(self.headroom().max(64 * MIB)) as usize,
            false => bytes as usize,
        }
    }

    /// Returns what is in force for this value of `client-output-buffer-limit replica`.
    pub(crate) fn fit_replica_limit(&self, limit: OutputLimit) -> OutputLimit {
        if limit != crate::value::REPLICA_LIMIT {
            return limit;
        }
        // A node that is limited from outside may not know of that, so a small `maxmemory` stands for a small container.
        let by_maxmemory =
            if self.maxmemory() == 0 { u64::MAX } else { (self.maxmemory() / 3).max(64 * MIB) };
        let hard_bytes = limit.hard_bytes.min(by_maxmemory).min((self.headroom() / 4).max(32 * MIB));
        OutputLimit { hard_bytes, ..limit }
    }

    /// Returns a warning if the node may take more memory than it has.
    pub fn warning_of_memory(&self) -> Option<String> {
        let parts = [
            ("the buffers of clients", self.buffer_overdraft()),
            ("client-output-buffer-limit replica", self.client_output_buffer_limit().replica.hard_bytes),
            ("repl-backlog-size", self.number(Id::ReplBacklogSize) as u64),
            ("the process", PROCESS_BYTES),
        ];
        let sum = parts.iter().fold(0_u64, |sum, (_, bytes)| sum.saturating_add(*bytes));
        (self.maxmemory() != 0 && sum > self.headroom()).then(|| {
            let parts = parts.map(|(name, bytes)| format!("{} MB for {name}", bytes / MIB)).join(", ");
            format!(
                "The node may be killed for lack of memory: it has {} MB, and maxmemory is {} MB. On top of that it may take \
                 {parts}. Lower maxmemory, or one of these limits.",
                self.usable_memory / MIB,
                self.maxmemory() / MIB
            )
        })
    }

    /// Returns how many bytes of its container or machine `maxmemory` leaves to the node.
    fn headroom(&self) -> u64 {
        match self.usable_memory {
            0 => u64::MAX,
            bytes => bytes.saturating_sub(self.maxmemory()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SetContext;

    fn node(memory_mb: u64, directives: &[(&str, &str)]) -> Config {
        let mut config = Config::default();
        config.set_usable_memory(memory_mb * MIB);
        config.set(directives, SetContext::default()).expect("valid directives");
        config
    }

    fn limits(config: &Config) -> [u64; 3] {
        let replica = config.client_output_buffer_limit().replica.hard_bytes;
        [config.buffer_overdraft(), replica, config.script_memory_limit() as u64].map(|bytes| bytes / MIB)
    }

    #[test]
    fn the_defaults_fit_beside_the_maxmemory_of_init() {
        for (memory_mb, expected) in [(384, [38, 32, 115]), (512, [51, 38, 153]), (16_384, [780, 256, 1024])]
        {
            let config = node(memory_mb, &[("maxmemory", "70%")]);
            assert_eq!((limits(&config), config.warning_of_memory()), (expected, None));
        }
        assert_eq!(limits(&node(16_384, &[("maxmemory", "300mb")])), [128, 100, 1024]);
    }

    #[test]
    fn other_values_stay_and_get_a_warning_if_they_do_not_fit() {
        let chosen = [("client-output-buffer-limit", "replica 300mb 0 0"), ("script-memory-limit", "2gb")];
        let config = node(512, &[&chosen[..], &[("maxmemory", "70%")]].concat());
        assert_eq!(limits(&config), [51, 300, 2048]);
        assert!(config.warning_of_memory().is_some_and(|text| text.contains("300 MB for client-output")));
        assert!(node(512, &[("maxmemory", "500mb")]).warning_of_memory().is_some());
        assert_eq!(node(64, &[("maxmemory", "0")]).warning_of_memory(), None);
    }
}
