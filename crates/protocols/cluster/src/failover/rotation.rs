//! The turns of the replicas that a primary asks to take over. A replica may be unable to win, so each is asked once in a round.

use crate::membership::nodes::NodeKey;
use crate::step::Step;
use crate::{LogLevel, Output};

#[derive(Debug, Default)]
pub(super) struct Rotation {
    /// The replicas that were asked in this round, in their order.
    asked: Vec<NodeKey>,
    /// The tick at which the next replica may be asked.
    ask_at: u64,
}

impl Rotation {
    pub fn is_due(&self, ticks: u64) -> bool {
        ticks >= self.ask_at
    }

    /// Returns the replicas that were asked in this round, in their order.
    pub fn asked(&self) -> &[NodeKey] {
        &self.asked
    }

    /// Sends a replica CLUSTER FAILOVER, logs the `text`, and leaves the replica `patience` ticks.
    pub fn ask(&mut self, cx: &mut Step<'_>, replica: NodeKey, force: bool, patience: u64, text: String) {
        self.asked.push(replica);
        self.ask_at = cx.ticks + patience;
        let node = &cx.view.nodes[replica];
        cx.log(LogLevel::Warning, text);
        cx.stage(Output::AskFailover { ip: node.ip.clone(), port: cx.settings.asking_port(node), force });
    }

    /// Ends the round. The next one begins at this tick.
    pub fn end_round(&mut self, ask_at: u64) {
        *self = Rotation { asked: Vec::new(), ask_at };
    }
}
