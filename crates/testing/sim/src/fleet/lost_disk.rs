//! A primary loses its disk, and so its node id, and is started again at once.
//!
//! The same address then answers with a node id that no other node knows. The old member never answers again, so its
//! replica has to take over.

use super::{Fleet, PRIMARIES, SECOND_US};
use runtime::simulated::Crash;

impl Fleet {
    /// Replaces the disk of a primary, and checks that its replica takes over and no earlier write is lost.
    pub(super) fn lose_disk_of_primary(&mut self) -> Result<(), String> {
        self.start_all();
        self.form()?;
        self.start_writers(20_000);
        self.pass(2 * SECOND_US)?;
        let secured = self.secured_values();
        let lost = self.random(PRIMARIES as u64) as usize;
        let (replica, old_name) = (lost + PRIMARIES, self.hosts[lost].name.clone());
        self.crash(lost, Crash::PowerLoss);
        self.summary.faults += 1;
        self.world.replace_disk(self.hosts[lost].id);
        self.hosts[lost].promises.forget_all(self.world.now_us());
        self.start(lost);
        self.pass(10 * SECOND_US)?;
        if !self.is_primary(replica) {
            return Err(format!("host {replica} does not take the place of {old_name}, which is gone"));
        }

        self.log(format!("an operator makes host {lost} a replica of host {replica}"));
        for host in (0..self.hosts.len()).filter(|&host| host != lost) {
            self.expect_ok(host, &["CLUSTER", "FORGET", &old_name])?;
        }
        let (address, primary) = (self.hosts[replica].address(), self.hosts[replica].name.clone());
        let meet = ["CLUSTER", "MEET", &address.ip().to_string(), &address.port().to_string()];
        self.expect_ok(lost, &meet)?;
        self.pass(5 * SECOND_US)?;
        self.expect_ok(lost, &["CLUSTER", "REPLICATE", &primary])?;
        self.wait_until_healthy()?;
        self.check_still_held(&secured)?;
        self.final_checks()
    }
}
