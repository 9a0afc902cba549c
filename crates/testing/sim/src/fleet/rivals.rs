//! Two replicas ask for votes at the same moment, and do not hear of each other. So they may ask in the same epoch, and the
//! voters have to decide for one of them.

use super::connection::Connection;
use super::{Fleet, PRIMARIES, SECOND_US};

impl Fleet {
    /// Lets two replicas stand for election at once, and checks that the cluster recovers.
    pub(super) fn let_rivals_stand(&mut self) -> Result<(), String> {
        self.start_all();
        self.form()?;
        self.start_writers(20_000);
        let rivals = [PRIMARIES, PRIMARIES + 1];
        self.log(format!("hosts {rivals:?} force a failover"));
        self.cut(rivals[0], rivals[1], true);
        self.cut(rivals[1], rivals[0], true);
        let mut operators = Vec::new();
        for rival in rivals {
            let connection = Connection::open(&self.world, None, self.hosts[rival].address());
            let mut connection = connection.ok_or_else(|| format!("host {rival} takes no connection"))?;
            connection.send(&["CLUSTER", "FAILOVER", "FORCE"]);
            operators.push(connection);
        }
        self.summary.faults += 1;
        // The elected replicas replace primaries that work, and these drop their last writes.
        let end_us = self.world.now_us() + 5 * SECOND_US;
        self.hosts.iter_mut().for_each(|host| host.troubled_us = end_us);
        self.pass(5 * SECOND_US)?;
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.final_checks()
    }
}
