//! A Redis or Valkey replica that its primary has stopped gets no vote, because it lacks all writes from there on.
//!
//! ```text
//!     1 <replica> <the offset that it needs>
//! ```
//!
//! That is one line of text in a MODULE message. The first field is the version of the format; other versions are ignored.
//!
//! 1. Such a replica stands for election like any other, and tells its true offset. So the primary tells all nodes, once a second.
//! 2. The primary names each of its replicas that tells no history and may be short of the offset. One that follows reaches it at once.
//! 3. A node forgets the offset when the replica's primary has answered for some node timeouts without naming it.
//! 4. The offsets are in nodes.conf, as `stopped1 <replica>:<offset>`. They are fsynced, because a power cut may hit primary and voters at once.

use crate::NodeId;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Action, Step};
use crate::wire::protocols::ModuleMessage;
use std::collections::BTreeMap;

const VERSION: &str = "1";
/// Ticks between two messages.
const TELL_EVERY: u64 = 10;
/// The node timeouts of rule 3. A primary that has died seems to answer for up to two.
const KEPT_FOR: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoppedMessage {
    replica: NodeId,
    offset: u64,
}

impl StoppedMessage {
    pub fn encode(&self) -> Vec<u8> {
        format!("{VERSION} {} {}", self.replica, self.offset).into_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Option<StoppedMessage> {
        let fields: Vec<&str> = std::str::from_utf8(bytes).ok()?.split(' ').collect();
        let [VERSION, replica, offset] = fields[..] else { return None };
        Some(StoppedMessage { replica: NodeId::parse(replica.as_bytes())?, offset: offset.parse().ok()? })
    }
}

#[derive(Debug, Default)]
pub(crate) struct StoppedReplicas {
    /// The offset that each replica needs, and for how many ticks its primary has answered since it told that.
    needs: BTreeMap<NodeId, (u64, u64)>,
    /// The offset that this node has told last, and the tick of that.
    told: (u64, u64),
}

impl StoppedReplicas {
    /// Reads the value of a variable `stopped1`.
    pub fn read(&mut self, value: &str) -> Option<()> {
        let (id, offset) = value.split_once(':')?;
        self.needs.insert(NodeId::parse(id.as_bytes())?, (offset.parse().ok()?, 0));
        Some(())
    }

    pub fn write_variables(&self, out: &mut String) {
        self.needs.iter().for_each(|(id, (offset, _))| out.push_str(&format!(" stopped1 {id}:{offset}")));
    }

    /// Returns the offset that a replica needs to replace its primary; 0 if any will do.
    pub fn needed_by(&self, replica: &Node) -> u64 {
        self.needs.get(&replica.id).map_or(0, |&(offset, _)| offset)
    }

    /// Returns whether a replica is stopped, by its last heartbeat.
    pub fn has(&self, replica: &Node) -> bool {
        replica.offset < self.needed_by(replica)
    }

    pub fn receive(&mut self, cx: &mut Step<'_>, sender: NodeKey, message: StoppedMessage) {
        let StoppedMessage { replica, offset } = message;
        if cx.nodes.find(&replica).is_some_and(|key| cx.nodes[key].replica_of() == Some(sender)) {
            let is_new = self.needs.insert(replica, (offset, 0)).is_none_or(|(before, _)| before != offset);
            cx.todo.save |= is_new;
            cx.todo.lasting |= is_new;
        }
    }

    /// Rules 1 and 2. `offset` is one that this node's stopped replicas have not reached, or 0.
    pub fn tell(&mut self, cx: &mut Step<'_>, offset: u64) {
        if offset == 0 || offset == self.told.0 && cx.ticks < self.told.1 + TELL_EVERY {
            return;
        }
        self.told = (offset, cx.ticks);
        let (myself, nodes) = (cx.myself, cx.view.nodes);
        for (_, node) in nodes.replicas_of(myself) {
            if node.copy.history.is_none() && node.offset < offset {
                let message = StoppedMessage { replica: node.id, offset };
                self.receive(cx, myself, message);
                cx.act(Action::Broadcast(ModuleMessage::Stopped(message)));
            }
        }
    }

    /// Rule 3.
    pub fn tick(&mut self, cx: &mut Step<'_>) {
        let before = self.needs.len();
        self.needs.retain(|id, (_, ticks)| {
            let Some(node) = cx.nodes.find(id).map(|key| &cx.nodes[key]) else { return false };
            *ticks += u64::from(node.replica_of().is_some_and(|key| key == cx.myself || cx.answers(key)));
            node.is_replica() && *ticks <= KEPT_FOR * cx.timeout_ticks() + TELL_EVERY
        });
        cx.todo.save |= self.needs.len() != before;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLICA: &str = "0123456789012345678901234567890123456789";

    #[test]
    fn the_samples_of_version_1_are_read_and_written() {
        let message = format!("1 {REPLICA} 900");
        assert_eq!(
            StoppedMessage::decode(message.as_bytes()).expect("a message").encode(),
            message.as_bytes()
        );
        assert_eq!(StoppedMessage::decode(message.replacen('1', "2", 1).as_bytes()), None);
        let (mut stopped, mut variables) = (StoppedReplicas::default(), String::new());
        stopped.read(&format!("{REPLICA}:900")).expect("a value");
        stopped.write_variables(&mut variables);
        assert_eq!(variables, format!(" stopped1 {REPLICA}:900"));
    }
}
