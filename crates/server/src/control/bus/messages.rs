//! Messages that clients of other nodes have published, on their way to the subscribers of this node.
//!
//! The bus never waits for a core, since heartbeats must go on. What a core has no room for is kept here, up to a limit.

use crate::messages::Inbound;
use commands::subscribers::{Audience, Push};
use node::FromControl;
use runtime::mailbox::{Refused, Sender};
use std::sync::Arc;

/// The most bytes that are kept for one core. More than that is dropped, as Redis drops what a link has no room for.
const MOST_KEPT: usize = 64 << 20;

/// Pushes that no core has taken yet.
#[derive(Default)]
pub(super) struct Arrived {
    /// By core: the pushes, and their size in bytes.
    waiting: Vec<(Vec<Arc<Push>>, usize)>,
}

impl Arrived {
    /// Takes a message for all subscribers of this node.
    pub(super) fn add(&mut self, audience: &Audience, shard: bool, channel: &[u8], text: &[u8]) {
        let (mut pushes, mut counts) = (Vec::new(), audience.pushes_of_bus());
        audience.publish(shard, channel, text, &mut pushes);
        for push in pushes {
            let cores = push.to.cores();
            for core in (0..64).filter(|core| cores & 1 << core != 0) {
                if self.waiting.len() <= core {
                    self.waiting.resize_with(core + 1, Default::default);
                }
                let (waiting, bytes) = &mut self.waiting[core];
                if *bytes < MOST_KEPT {
                    *bytes += push.notice.len();
                    waiting.push(Arc::clone(&push));
                    counts[core] += 1;
                } else {
                    tracing::warn!("Core {core} is busy: a message of another node is dropped");
                }
            }
        }
    }

    /// Hands everything to the cores that have room.
    pub(super) fn hand_over(&mut self, cores: &[Sender<Inbound>]) {
        for ((waiting, bytes), core) in self.waiting.iter_mut().zip(cores) {
            if waiting.is_empty() {
                continue;
            }
            let message = Inbound::Node(FromControl::Push(std::mem::take(waiting)));
            match core.try_push(message) {
                Err(Refused::Full(Inbound::Node(FromControl::Push(pushes)))) => *waiting = pushes,
                _ => *bytes = 0,
            }
        }
    }
}
