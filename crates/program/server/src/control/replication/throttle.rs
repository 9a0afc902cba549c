//! Tells the cores how fast clients may write while a replica is behind. The decisions are those of [`replication::Throttle`].

use super::Replication;
use config::Id;

impl Replication {
    /// Looks at the replicas, after the stream has grown and at each tick.
    pub(super) fn review_throttle(&self) {
        let is_enabled = self.env.config().yes(Id::ReplThrottlingEnabled) && !self.is_replica();
        if !is_enabled && self.downstream.borrow().throttle.allowance().rate == 0 {
            return;
        }
        let (down, history) = (&mut *self.downstream.borrow_mut(), self.log.history());
        let limit = self.output_limit().lowest(&history).filter(|_| is_enabled);
        let now_ms = runtime::clock::unix_ms();
        let rates = down.replicas.values_mut().filter_map(|replica| {
            let rate = replica.intake.handle_lag(replica.feeder.lag(&history)?, limit?, now_ms)?;
            Some((rate, replica))
        });
        let slowest = rates.min_by_key(|(rate, _)| *rate);
        let begins = down.throttle.handle_stream(slowest.as_ref().map(|it| it.0), history.offset(), now_ms);
        self.env.lines.set_allowance(down.throttle.allowance());
        if let Some((_, replica)) = slowest.filter(|_| begins) {
            self.env.node.hub_counters.throttlings.add(1);
            if down.timers.poll_throttle_notice(now_ms) {
                tracing::info!("Writes are slowed down, because replica {} is behind", replica.name());
            }
        }
    }
}
