//! Finds out whether a node of the target may have lost keys after it has acknowledged them.

use crate::client::{Address, Client, Login, info_field};
use std::error::Error;

/// What a primary tells about itself before the restore.
pub struct Baseline {
    address: Address,
    info: String,
}

impl Baseline {
    /// Asks a node.
    pub fn of(node: &mut Client) -> Result<Baseline, Box<dyn Error>> {
        Ok(Baseline { address: node.address().clone(), info: node.text(&["INFO"])? })
    }

    /// Asks the node again, and returns why keys may be missing there. The node may have closed an idle connection, so this opens one.
    pub fn loss_since(&self, login: &Login) -> Option<String> {
        match Client::connect(&self.address, login).and_then(|mut node| node.text(&["INFO"])) {
            Ok(info) => loss_between(&self.info, &info).map(|loss| format!("{} {loss}", self.address)),
            Err(error) => Some(format!("{error}. Restore again with --merge.")),
        }
    }
}

/// Compares two replies to INFO.
fn loss_between(before: &str, after: &str) -> Option<String> {
    if ["run_id", "role"].iter().any(|name| info_field(before, name) != info_field(after, name)) {
        return Some(
            "has restarted or become a replica during the restore. Restore again with --merge.".into(),
        );
    }
    let [before, after] =
        [before, after].map(|info| info_field(info, "evicted_keys").parse::<u64>().unwrap_or(0));
    // CONFIG RESETSTAT lets the counter begin anew.
    let evicted = after.checked_sub(before).unwrap_or(after);
    (evicted > 0).then(|| {
        format!("has evicted {evicted} keys during the restore. Raise its maxmemory, and restore again with --merge.")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evictions_restarts_and_failovers_are_losses() {
        let before = "run_id:a1\r\nevicted_keys:7\r\nrole:master\r\n";
        assert_eq!(loss_between(before, before), None);
        for (old, new, told) in [
            ("7", "9", "evicted 2 "),
            ("7", "3", "evicted 3 "),
            ("a1", "b1", "restarted"),
            ("master", "slave", "replica"),
        ] {
            assert!(
                loss_between(before, &before.replace(old, new)).is_some_and(|loss| loss.contains(told)),
                "{told}"
            );
        }
    }
}
