//! Gives the bus a second, at the end of a stop, to send what clients have published.

use crate::control::bus::MESSAGES_MS;
use crate::messages::ToBus;
use runtime::clock::mono_us;
use runtime::control::Ctx;
use runtime::mailbox::{Notify, Sender, mailbox};
use std::time::Duration;

/// How long the bus has for an answer. Signals and SHUTDOWN ABORT wait meanwhile.
const ANSWER_WITHIN: Duration = Duration::from_millis(50);

/// The wait of a stop for the bus.
#[derive(Debug)]
pub struct Drain {
    until_us: u64,
}

impl Drain {
    pub fn begin() -> Drain {
        Drain { until_us: mono_us() + MESSAGES_MS * 1_000 }
    }

    /// Asks the bus, and returns whether the stop has to ask again.
    pub async fn goes_on(&self, cx: &Ctx, bus: &Sender<ToBus>) -> bool {
        let (done, mut answer) = mailbox(1, Notify::Task);
        let drained = async {
            bus.push(ToBus::Drain(done)).await.ok()?;
            answer.recv().await
        };
        if cx.timeout(ANSWER_WITHIN, drained).await.is_some() {
            return false;
        }
        let has_time = mono_us() < self.until_us;
        if !has_time {
            tracing::warn!("The node stops although the cluster bus has not sent all published messages");
        }
        has_time
    }
}
