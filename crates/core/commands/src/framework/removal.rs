//! The end of a key: each reason has its event, and its command in the log.
//!
//! ```text
//!     reason        event      replicas get
//!     Deleted       del        the client's command
//!     Implied       del        DEL, or UNLINK with lazyfree-lazy-server-del
//!     PastExpiry    del        DEL, or UNLINK with lazyfree-lazy-expire
//!     Expired       expired    the same
//! ```
//!
//! A key that gets another value, or that RENAME or MOVE puts elsewhere, is not removed in this sense: the event of the
//! command says what became of it.

use crate::framework::{Event, Exec};
use config::Config;
use keyspace::Key;

/// Why a key is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// A client deletes the key, stores an empty result under it, or takes its last element.
    Deleted,
    /// The command was not sent to delete the key, but does: SPOP takes all members, or RESTORE brings a value whose
    /// time has passed.
    Implied,
    /// A client gives the key an expiry in the past.
    PastExpiry,
    /// The key's time has come.
    Expired,
    /// The key makes room for others.
    Evicted,
}

impl Removal {
    /// Returns the event that clients are notified of.
    pub fn event(self) -> Event {
        match self {
            Removal::Deleted | Removal::Implied | Removal::PastExpiry => Event::DEL,
            Removal::Expired => Event::EXPIRED,
            Removal::Evicted => Event::EVICTED,
        }
    }

    /// Returns the command that removes the key on replicas: DEL or UNLINK.
    pub fn command(self, config: &Config) -> &'static [u8] {
        let is_lazy = match self {
            Removal::Deleted => false,
            Removal::Implied => config.lazyfree_lazy_server_del(),
            Removal::PastExpiry | Removal::Expired => config.lazyfree_lazy_expire(),
            Removal::Evicted => config.lazyfree_lazy_eviction(),
        };
        match is_lazy {
            true => b"UNLINK",
            false => b"DEL",
        }
    }
}

impl Exec<'_> {
    /// Removes a key if it is there, and returns whether it was. The removal counts as one change.
    #[inline]
    pub fn remove(&mut self, key: Key<'_>, why: Removal) -> bool {
        let was_there = self.keys.remove(&key);
        if was_there {
            self.changed(key, why.event(), 1);
            self.log_removal(key, why);
        }
        was_there
    }

    /// Logs the removal of a key instead of the command that was sent, unless the client has deleted the key.
    #[inline]
    pub fn log_removal(&mut self, key: Key<'_>, why: Removal) {
        if why != Removal::Deleted {
            self.log(&[why.command(self.config), key.bytes]);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::TestNode;

    /// Fills a node, and checks what each command logs whose removal is not its purpose.
    #[track_caller]
    fn check(directive: &str, [expire, getex, spop, restore]: [&str; 4]) {
        let mut node = TestNode::new();
        node.configure(directive, "yes");
        node.run("MSET a 1 b 2 r 3");
        node.run("SADD s 1 2");
        node.check_log("PEXPIREAT a 1", expire);
        node.check_log("GETEX b PXAT 1", getex);
        node.check_log("SPOP s 2", spop);
        let payload = r#""\x00\x01v\x0a\x00\x91\x08\xce\xb2\x198\x8a\xce""#;
        node.check_log(&format!("RESTORE r 1 {payload} REPLACE ABSTTL"), restore);
    }

    #[test]
    fn each_reason_has_its_directive() {
        check("lazyfree-lazy-user-del", ["DEL a", "DEL b", "DEL s", "DEL r"]);
        check("lazyfree-lazy-expire", ["UNLINK a", "UNLINK b", "DEL s", "DEL r"]);
        check("lazyfree-lazy-server-del", ["DEL a", "DEL b", "UNLINK s", "UNLINK r"]);
    }
}
