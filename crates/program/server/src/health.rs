//! Tells probes whether a node is alive, and whether it is ready for clients.
//!
//! ```text
//!     ringslot health --connects--> [`socket`]'s thread --asks--> every core: [`Verdict::of`] its facts
//!                     <-- one line --------'
//! ```
//!
//! The admin port asks in the same way, for `/health/live` and `/health/ready`.
//!
//! 1. A node is alive if all of its cores answer. They do so between the steps of a load or a script, too. A core that dozes
//!    has neither keys nor clients, and is not asked.
//! 2. A probe needs no password and no certificate, and takes no place among `maxclients`. So the answer has no keys, names
//!    or addresses in it, and the socket reads nothing that a probe sends.

pub mod command;
pub mod socket;

pub use state::health::Verdict;

use crate::assembly::Access;
use crate::messages::Inbound;
use runtime::mailbox::{Notify, mailbox};
use std::time::Duration;

/// The pause after an answer. A flood of probes wakes the cores no more often than this.
pub const PAUSE: Duration = Duration::from_millis(5);

/// Waits until every core has told its verdict. Returns `None` if one has ended.
pub(crate) async fn ask(node: &Access) -> Option<Verdict> {
    let cores: Vec<_> = (0..node.cores.len()).filter(|&core| !node.lines.dozes(core)).collect();
    let (reply_to, mut replies) = mailbox(cores.len(), Notify::Task);
    for &core in &cores {
        node.cores[core].push(Inbound::Health(reply_to.clone())).await.ok()?;
    }
    drop(reply_to);
    let mut verdicts = Vec::new();
    for _ in cores {
        verdicts.push(replies.recv().await?);
    }
    Verdict::of_all(verdicts)
}
