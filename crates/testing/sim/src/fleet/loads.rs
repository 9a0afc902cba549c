//! Ends a primary while its replica loads all data, or while the replica cannot read that data.
//!
//! ```text
//!     in sync --link lost, another history--> receives --> deletes old keys --> loads, in many slow turns --> done
//!                                                 '----- the primary ends at some moment of this -----'
//! ```
//!
//! At every moment, the replica has a complete data set in memory or in a file. So no earlier write may be lost: a
//! replica that took over with a part of its keys would lose the others. If the data is damaged each time, the replica
//! keeps its old data, and takes over with that.

use super::host::BALLAST;
use super::{Fleet, PRIMARIES, SECOND_US, Writer};
use runtime::simulated::Crash;

/// How many values make the load long, and the size of each.
const VALUES: usize = 60;
const VALUE: usize = 32 << 10;
/// The pause after each turn of the replica's cores, microseconds. A turn loads about one of these values.
pub(super) const REST_US: u64 = 50_000;
/// The latest time for the end of the primary after the link is lost, microseconds. About then, the load is over.
const LAST_MOMENT_US: u64 = 5 * SECOND_US;

impl Fleet {
    /// Ends a primary while its replica loads all data, and checks that no earlier write is lost.
    pub(super) fn lose_primary_during_load(&mut self) -> Result<(), String> {
        let (primary, replica) = self.form_and_write()?;
        let secured = self.secured_values();
        self.log(format!("host {replica} is slow, and has to get all data from host {primary}"));
        self.hosts[replica].rest_us = REST_US;
        self.force_full_sync(primary)?;
        let moment_us = self.random(LAST_MOMENT_US);
        self.pass_while_loading(replica, moment_us)?;
        self.summary.faults += 1;
        self.crash(primary, Crash::Killed);
        self.pass_while_loading(replica, 10 * SECOND_US)?;

        self.hosts[replica].rest_us = 0;
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.check_still_held(&secured)?;
        self.final_checks()
    }

    /// Damages the data on the way to a replica, ends the primary, and checks that no earlier write is lost.
    pub(super) fn lose_primary_with_damaged_data(&mut self) -> Result<(), String> {
        let (primary, replica) = self.form_and_write()?;
        let secured = self.secured_values();
        self.log(format!("what host {replica} gets from host {primary} is damaged"));
        let way = (self.hosts[primary].id, self.hosts[replica].id);
        self.world.set_damaging(way.0, way.1, true);
        // Only long pieces are damaged, and the compressed part of one core may be short.
        self.expect_ok(primary, &["CONFIG", "SET", "rdbcompression", "no"])?;
        self.force_full_sync(primary)?;
        let moment_us = LAST_MOMENT_US + self.random(LAST_MOMENT_US);
        self.pass(moment_us)?;
        if !self.text(replica, &["INFO", "replication"])?.contains("master_link_status:down") {
            return Err(format!("host {replica} has taken damaged data"));
        }
        self.summary.faults += 1;
        self.crash(primary, Crash::Killed);
        self.pass(10 * SECOND_US)?;

        self.world.set_damaging(way.0, way.1, false);
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.check_still_held(&secured)?;
        self.final_checks()
    }

    /// Starts a cluster, and stops its writers after some time. Returns a primary that has much data, and its replica.
    fn form_and_write(&mut self) -> Result<(usize, usize), String> {
        self.start_all();
        self.form()?;
        self.start_writers(20_000);
        let primary = self.random(PRIMARIES as u64) as usize;
        self.fill(primary)?;
        self.pass(2 * SECOND_US)?;
        // Later writes would hide that an earlier one was lost.
        self.writers.iter_mut().for_each(Writer::stop);
        self.pass(SECOND_US)?;
        Ok((primary, primary + PRIMARIES))
    }

    /// Gives the primary's history another id, so that its replica needs a full synchronisation.
    pub(super) fn force_full_sync(&mut self, primary: usize) -> Result<(), String> {
        self.ask_in_turn(primary, &[&["DEBUG", "CHANGE-REPL-ID"], &["CLIENT", "KILL", "TYPE", "replica"]])?;
        Ok(())
    }

    /// Runs the cluster while a host loads its keys. For that time the host counts as troubled, because some of its
    /// keys are only in a file, where the checks do not see them.
    pub(super) fn pass_while_loading(&mut self, host: usize, us: u64) -> Result<(), String> {
        self.hosts[host].troubled_us = self.world.now_us() + us;
        self.pass(us)
    }

    /// Writes values to a primary that take long to load.
    pub(super) fn fill(&mut self, primary: usize) -> Result<(), String> {
        let value = "x".repeat(VALUE);
        let is_in_its_slots = |key: &String| {
            usize::from(slot::slot_of(key.as_bytes()).get()) * PRIMARIES / usize::from(slot::SLOTS) == primary
        };
        let keys = (0..).map(|number| format!("{BALLAST}{number}")).filter(is_in_its_slots).take(VALUES);
        keys.collect::<Vec<_>>().iter().try_for_each(|key| self.expect_ok(primary, &["SET", key, &value]))
    }
}
