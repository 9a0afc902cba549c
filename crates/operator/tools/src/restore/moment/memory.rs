//! Limits the memory of a replay, because nodes may run on the same machine.

use indicatif::HumanBytes;
use std::fs;

/// How much memory the process may take.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    most: u64,
}

/// Reads a size as directives have it.
pub fn parse(text: &str) -> Result<u64, &'static str> {
    config::parse_memory(text.as_bytes()).ok_or("write it like 500mb or 8gb")
}

/// Returns the memory that the process has taken, without that of its program.
fn used() -> Result<u64, &'static str> {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib = |name| {
        status
            .lines()
            .find_map(|line| line.strip_prefix(name))?
            .split_whitespace()
            .next()?
            .parse::<u64>()
            .ok()
    };
    let used = kib("RssAnon:")
        .or_else(|| kib("VmRSS:"))
        .map(|resident| (resident + kib("VmSwap:").unwrap_or(0)) << 10);
    used.ok_or("/proc/self/status cannot be read, so the memory cannot be watched.")
}

impl Budget {
    /// Returns a budget of so many bytes. If the machine runs out of memory all the same, the kernel ends this process first.
    pub fn begin(most: u64) -> Budget {
        // Where that is not allowed, the budget still holds.
        let _ = fs::write("/proc/self/oom_score_adj", "1000");
        Budget { most }
    }

    /// Returns a budget that is never used up.
    pub fn unlimited() -> Budget {
        Budget { most: u64::MAX }
    }

    /// Fails if the budget is used up.
    pub fn check(self) -> Result<(), String> {
        self.check_room(0)
    }

    /// Fails unless so many bytes of the budget are left.
    pub fn check_room(self, bytes: u64) -> Result<(), String> {
        match used()?.saturating_add(bytes) <= self.most {
            true => Ok(()),
            false => Err(format!(
                "The keys of one shard need more than {} of memory. Copy the files to another machine and restore from there, or allow \
                 more with --max-memory.",
                HumanBytes(self.most)
            )),
        }
    }

    /// Returns whether three quarters of the budget are left.
    pub fn has_much_left(self) -> bool {
        used().is_ok_and(|used| used < self.most / 4)
    }
}
