//! Runs a cluster with `cluster-secret`, and changes the secret as the manual says: first without faults, then among them.
//!
//! ```text
//!     step            1       2       3
//!     secret   old    old     new     new
//!     also     -      new     old     -
//! ```

use super::{Fleet, SECOND_US};
use runtime::simulated::Crash;

/// The first bytes of each cleartext message on the bus.
const SIGNATURE: &[u8] = b"RCmb";

impl Fleet {
    /// Runs the cluster with a secret. In half of the seeds, the cluster gets it while it runs.
    pub(super) fn live_with_secret(&mut self, seconds: u64) -> Result<(), String> {
        let is_late = self.seed % 2 == 1;
        if !is_late {
            self.settings.secret = self.new_secret();
        }
        self.start_all();
        self.form()?;
        self.start_writers(80_000);
        if is_late {
            self.settings.secret = self.new_secret();
            self.tell_secrets();
            // Until now, the bus was unencrypted.
            self.world.take_heard();
            self.watch_suspicions()?;
        }
        for step in 0..3 {
            self.rotate(step);
            self.watch_suspicions()?;
        }
        let end = self.world.now_us() + seconds * SECOND_US;
        for step in (0..3).cycle() {
            if self.world.now_us() >= end {
                break;
            }
            self.some_fault()?;
            self.rotate(step);
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.final_checks()
    }

    /// Checks that no message has crossed the bus in cleartext since the last call.
    pub(super) fn watch_secrecy(&mut self) -> Result<(), String> {
        match self.world.take_heard().iter().find(|heard| heard.bytes.starts_with(SIGNATURE)) {
            Some(heard) => Err(format!("a message is not encrypted: {:?}", heard.way)),
            None => Ok(()),
        }
    }

    pub(super) fn new_secret(&self) -> String {
        format!("{:016x}{:016x}", self.world.random(), self.world.random())
    }

    /// Does a step of the picture, counted from 0, on all nodes.
    fn rotate(&mut self, step: usize) {
        self.log(format!("step {} of a new secret", step + 1));
        match step {
            0 => self.settings.secret_also = self.new_secret(),
            1 => std::mem::swap(&mut self.settings.secret, &mut self.settings.secret_also),
            _ => self.settings.secret_also.clear(),
        }
        self.tell_secrets();
    }

    /// Gives the secrets to the nodes that run. The others get them at their start, and so does one that does not answer.
    fn tell_secrets(&mut self) {
        let (secret, also) = (self.settings.secret.clone(), self.settings.secret_also.clone());
        let command = ["CONFIG", "SET", "cluster-secret", &secret, "cluster-secret-also", &also];
        for host in 0..self.hosts.len() {
            if self.hosts[host].is_up() && self.expect_ok(host, &command).is_err() && self.hosts[host].is_up()
            {
                self.crash(host, Crash::Killed);
            }
        }
    }

    /// Runs the cluster for two node timeouts. Fails if a node suspects another.
    fn watch_suspicions(&mut self) -> Result<(), String> {
        for _ in 0..20 {
            self.pass(SECOND_US / 10)?;
            for host in 0..self.hosts.len() {
                let nodes = self.text(host, &["CLUSTER", "NODES"])?;
                if nodes.contains("fail") {
                    return Err(format!(
                        "host {host} suspects a node after a change of the secret:\n{nodes}"
                    ));
                }
            }
        }
        Ok(())
    }
}
