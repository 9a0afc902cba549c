//! Runs a cluster with `acl-cluster`, and changes users on any node while hosts crash, are cut off, and have wrong clocks and
//! failing disks.
//!
//! 1. In the end, all nodes have the same users.
//! 2. A user whose creation was confirmed is there, and one whose deletion was confirmed is not.
//! 3. The line of a shared user is edited again and again, which never stops a start. One restart brings the last edit to all nodes.

use super::{Fleet, SECOND_US};
use crate::model::Answer;
use runtime::simulated::Crash;
use std::collections::BTreeMap;

/// How long the nodes may take to agree when the cluster is healthy again, microseconds.
const AGREEMENT_US: u64 = 6 * SECOND_US;

impl Fleet {
    /// Runs the cluster with faults and with changes of users.
    pub(super) fn live_with_shared_users(&mut self, seconds: u64) -> Result<(), String> {
        (self.settings.secret, self.settings.shares_users) = (self.new_secret(), true);
        self.settings.filed_password = Some(self.world.random());
        self.start_all();
        self.form()?;
        self.expect_ok(0, &["ACL", "SETUSER", "filed", "~shared"])?;
        self.start_writers(160_000);
        // Whether each user has to exist. One about which a node did not answer is not here.
        let mut promised = BTreeMap::new();
        let end = self.world.now_us() + seconds * SECOND_US;
        while self.world.now_us() < end {
            self.settings.filed_password = Some(self.world.random());
            self.some_fault()?;
            (0..4).for_each(|_| self.change_users(&mut promised));
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.pass(AGREEMENT_US)?;
        self.check_last_edit()?;
        self.check_users(&promised)?;
        self.final_checks()
    }

    /// On a random node: changes a user that all nodes change, and creates or deletes another.
    fn change_users(&mut self, promised: &mut BTreeMap<String, bool>) {
        let (host, new) = (self.any_host(), format!("u{:x}", self.world.random()));
        if !self.hosts[host].is_up() {
            return;
        }
        let _ = self.ask(host, &["ACL", "SETUSER", "contested", "resetkeys", &format!("~{new}")]);
        let old = promised.iter().find(|(_, exists)| **exists).map(|(name, _)| name.clone());
        match old.filter(|_| self.random(3) == 0) {
            Some(old) => match self.ask(host, &["ACL", "DELUSER", &old]) {
                // The node has not heard of the user yet.
                Ok(Answer::Integer(0)) => {}
                Ok(Answer::Integer(_)) => _ = promised.insert(old, false),
                _ => _ = promised.remove(&old),
            },
            None if self.expect_ok(host, &["ACL", "SETUSER", &new, "on"]).is_ok() => {
                promised.insert(new, true);
            }
            None => {}
        }
    }

    /// Rule 3. [`Fleet::check_users`] then compares the other nodes.
    fn check_last_edit(&mut self) -> Result<(), String> {
        let (host, password) = (self.any_host(), self.world.random());
        self.settings.filed_password = Some(password);
        self.crash(host, Crash::Killed);
        self.start(host);
        self.wait_until_healthy()?;
        self.pass(AGREEMENT_US)?;
        self.expect_ok(host, &["AUTH", "filed", &password.to_string()])
    }

    fn check_users(&mut self, promised: &BTreeMap<String, bool>) -> Result<(), String> {
        let first = self.ask(0, &["ACL", "LIST"])?;
        for host in 1..self.hosts.len() {
            let other = self.ask(host, &["ACL", "LIST"])?;
            if other != first {
                return Err(format!("hosts 0 and {host} have other users: {first:?} and {other:?}"));
            }
        }
        for (name, &exists) in promised {
            if (self.ask(0, &["ACL", "GETUSER", name])? != Answer::Bulk(None)) != exists {
                return Err(format!(
                    "the confirmed {} of {name} is lost",
                    if exists { "creation" } else { "deletion" }
                ));
            }
            self.summary.promises_checked += 1;
        }
        Ok(())
    }
}
