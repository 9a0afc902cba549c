//! The process of a node with an AOF is killed again and again, and its host keeps running.
//!
//! Whatever `appendfsync` says, such a node loses no write that it has acknowledged.

use super::Fleet;
use runtime::simulated::Crash;

/// How many times the process is killed.
const KILLS: usize = 12;

impl Fleet {
    /// Kills a single node at random moments, some of them within a rewrite, and checks what the next process has.
    pub(super) fn kill_again_and_again(&mut self) -> Result<(), String> {
        self.start(0);
        self.start_writers(100 << self.random(6));
        for _ in 0..KILLS {
            self.pass(self.random(100_000))?;
            if self.random(2) == 0 {
                self.ask(0, &["BGREWRITEAOF"])?;
                self.pass(self.random(20_000))?;
            }
            let written = self.writers.iter().flat_map(|writer| &writer.written);
            let last: Vec<_> =
                written.filter_map(|(key, written)| Some((key.clone(), written.last()?.value))).collect();
            self.summary.faults += 1;
            self.crash(0, Crash::Killed);
            let found = self.values_after(0, Crash::Killed)?;
            for (key, value) in last {
                let found = found.get(&key).copied().unwrap_or(0);
                if found < value {
                    return Err(format!(
                        "the end of the process loses {key} = {value}: a start finds {found}"
                    ));
                }
                self.summary.promises_checked += 1;
            }
            self.start(0);
            while self.hosts[0].process.iter().any(|process| process.any_core(node::Core::is_loading)) {
                self.pass(1_000)?;
            }
        }
        Ok(())
    }
}
