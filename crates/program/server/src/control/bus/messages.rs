//! Messages that clients of other nodes have published, on their way to the subscribers of this node.
//!
//! ```text
//!     a message comes --> unheard --core 0: all cores have read their input--> its receivers are listed --> pushes, by core
//! ```
//!
//! A SUBSCRIBE that has come before a message may still be unread, because its core is busy. So the receivers are listed only when
//! core 0 has asked all cores. One question is out at a time, and covers the messages that were there before it.
//!
//! The bus never waits for a core, since heartbeats must go on. What a core has no room for is kept here, up to a limit.

use crate::messages::Inbound;
use node::FromControl;
use runtime::mailbox::{Refused, Sender};
use state::pushes::subscribers::{Audience, Published, Push};
use std::collections::VecDeque;
use std::sync::Arc;

/// The most bytes that are kept for one core. More than that is dropped, as Redis drops what a link has no room for.
const MOST_KEPT: usize = 64 << 20;
/// The most bytes of messages that wait for the cores to read. Beyond that, the oldest go to the subscribers that are known.
const MOST_UNHEARD: usize = 16 << 20;

fn memory(message: &Published) -> usize {
    size_of::<Published>() + message.channel.len() + message.text.len()
}

/// Messages and pushes that no core has taken yet.
#[derive(Default)]
pub(super) struct Arrived {
    /// Messages whose receivers are not listed yet, and their size in bytes.
    unheard: VecDeque<Published>,
    unheard_bytes: usize,
    /// For how many of these core 0 is being asked, if it is.
    asked: Option<usize>,
    /// By core: the pushes, and their size in bytes.
    waiting: Vec<(Vec<Arc<Push>>, usize)>,
}

impl Arrived {
    /// Takes a message for all subscribers of this node.
    pub(super) fn add(&mut self, audience: &Audience, message: Published) {
        while self.unheard_bytes > MOST_UNHEARD {
            self.publish_oldest(audience);
            self.asked = self.asked.map(|count| count.saturating_sub(1));
        }
        self.unheard_bytes += memory(&message);
        self.unheard.push_back(message);
    }

    /// Takes the answer of core 0.
    pub(super) fn handle_subscribers_known(&mut self, audience: &Audience) {
        (0..self.asked.take().unwrap_or(0)).for_each(|_| self.publish_oldest(audience));
    }

    /// Makes the pushes of the oldest message.
    fn publish_oldest(&mut self, audience: &Audience) {
        let message = self.unheard.pop_front().expect("it is counted");
        self.unheard_bytes -= memory(&message);
        let (mut pushes, mut counts) = (Vec::new(), audience.pushes_of_bus());
        audience.publish(message.shard, &message.channel, &message.text, &mut pushes);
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

    /// Asks core 0 for the messages that have come, and hands all pushes to the cores that have room.
    pub(super) fn hand_over(&mut self, cores: &[Sender<Inbound>]) {
        if self.asked.is_none() && !self.unheard.is_empty() {
            let is_asked = cores[0].try_push(Inbound::Node(FromControl::AwaitSubscribers)).is_ok();
            self.asked = is_asked.then_some(self.unheard.len());
        }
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
