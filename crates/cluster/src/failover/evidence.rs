//! The evidence that a replica is current: it has all writes of its crashed primary, but for those of the last 100 ms. Only such a
//! replica may take over before the node timeout.
//!
//! ```text
//!     primary, on the bus    due 700 . . due 850 . . due 900 --x the kernel closes the link in order
//!     replica                has applied the stream up to 900 or more: current
//! ```
//!
//! 1. Every 50 ms, a primary that takes writes tells its replicas the offset that it had 50 ms before. The stream cannot tell this,
//!    because what is behind in it never arrives.
//! 2. The last offset counts only if the link has ended in order, and between two messages. Otherwise a later one may be lost.
//!    The kernel resets a link on which the primary has left a heartbeat unread, so both links of a replica carry the offsets.
//! 3. An idle primary repeats its offset. After a silence, the messages that arrive may be old, and their sender may have restarted
//!    and served since. So the link has to work for a moment before it counts again.
//! 4. The evidence ends when the primary may be serving again.

use super::best_copy::History;
use super::copy_messages::CopyMessage;
use crate::membership::health::WRITABLE_DELAY_MS;
use crate::membership::nodes::Health;
use crate::step::{Action, Step, View};
use crate::wire::protocols::ModuleMessage;
use crate::LinkId;

/// Rule 1: an offset that the shell has told longer ago than this is too old to be due.
const SAMPLE_MS: u64 = 60;
/// Rule 3: the time between the messages of an idle primary, what counts as silence, and how long the link has to work after it.
const REPEAT_MS: u64 = 400;
const SILENCE_MS: u64 = 1_200;
const RECOVERY_MS: u64 = 300;

/// The side of the primary.
#[derive(Debug, Default)]
pub(crate) struct DueOffsets {
    /// The last offset of the stream with its time, and the offset that is due.
    sampled: (u64, u64),
    due: u64,
    /// The last message: its offset and history, and the links that have carried it.
    told: (u64, Option<History>, Vec<LinkId>),
    told_ms: u64,
}

impl DueOffsets {
    /// Takes the present offset of this node's stream.
    pub fn handle_offset(&mut self, offset: u64, now_ms: u64) {
        let (earlier, earlier_ms) = std::mem::replace(&mut self.sampled, (offset, now_ms));
        self.due = if now_ms.abs_diff(earlier_ms) <= SAMPLE_MS { earlier } else { offset };
    }

    /// Tells the replicas what is due, if one of them lacks that or it is time to repeat it.
    pub fn tell(&mut self, cx: &mut Step<'_>, now_ms: u64) {
        let myself = cx.me();
        if !myself.owns_slots() || !cx.settings.notices_crashes || cx.facts.came_back || cx.facts.has_record {
            return;
        }
        let listeners =
            cx.replicas().filter(|(_, node)| node.notices_crashes && node.health == Health::Online);
        let links = listeners.flat_map(|(_, node)| [node.outbound, node.inbound]).flatten();
        let links: Vec<LinkId> = links.filter(|&link| cx.links.is_up(link)).collect();
        let news = (self.due, myself.copy.history, links);
        if !news.2.is_empty() && (self.told != news || now_ms.abs_diff(self.told_ms) >= REPEAT_MS) {
            let message = CopyMessage { copy: myself.copy, due: Some(self.due) };
            cx.act(Action::SendOn(news.2.clone(), ModuleMessage::Copy(message)));
            (self.told, self.told_ms) = (news, now_ms);
        }
    }
}

/// The side of the replica: the last message on the inbound link, and on the outbound one.
#[derive(Debug, Default)]
pub(crate) struct Evidence([Option<Told>; 2]);

#[derive(Debug)]
struct Told {
    link: LinkId,
    history: History,
    due: u64,
    at_ms: u64,
    /// Rule 3.
    counts_from_ms: u64,
    /// When the link has ended in a way that makes `due` the last offset.
    ended_ms: Option<u64>,
}

impl Evidence {
    /// Takes a message of this replica's primary.
    pub fn receive(&mut self, now_ms: u64, link: LinkId, message: &CopyMessage) {
        let (Some(history), Some(due)) = (message.copy.history, message.due) else { return };
        let last = &mut self.0[usize::from(link.is_outbound())];
        let counts_from_ms = last.as_ref().map_or(0, |told| told.counts_from(now_ms));
        *last = Some(Told { link, history, due, at_ms: now_ms, counts_from_ms, ended_ms: None });
        // The last messages of one link may be read just after the end of the other. Later ones show that the primary has gone on.
        for told in self.0.iter_mut().flatten() {
            told.ended_ms.take_if(|ended_ms| now_ms.abs_diff(*ended_ms) > RECOVERY_MS);
        }
    }

    /// Notes that a link has ended in order, between two messages (rule 2).
    pub fn note_end(&mut self, now_ms: u64, link: LinkId) {
        if let Some(told) = self.0.iter_mut().flatten().find(|told| told.link == link) {
            told.ended_ms = (now_ms >= told.counts_from(now_ms)).then_some(now_ms);
        }
    }

    /// Returns whether this replica is current, and its primary is not known to serve again. `stream_ms` is the last moment at which
    /// its replication link worked.
    pub fn is_current(&self, cx: &View<'_>, stream_ms: u64) -> bool {
        let (Some(own), Some(primary)) = (cx.me().copy.history, cx.me().replica_of()) else { return false };
        let is_final = |(told, ended_ms): (&Told, u64)| {
            // The primary's bus may have stood still while its cores went on, so the stream must have lasted about as long as the bus.
            ended_ms <= stream_ms.saturating_add(RECOVERY_MS)
                && own.is(&told.history)
                && cx.nodes[primary]
                    .copy
                    .history
                    .is_none_or(|last| last.age_order() <= told.history.age_order())
        };
        let is_missed = |told: &Told| own.is(&told.history) && cx.me().offset < told.due;
        self.ends().any(is_final) && !self.0.iter().flatten().any(is_missed)
    }

    /// Rule 4: returns whether the crash is so recent that the primary cannot be serving again, even unheard.
    pub fn is_fresh(&self, now_ms: u64) -> bool {
        self.ends().any(|(_, ended_ms)| now_ms < ended_ms + WRITABLE_DELAY_MS)
    }

    /// Returns the last message of each link that has ended in order, with the time of that end.
    fn ends(&self) -> impl Iterator<Item = (&Told, u64)> {
        self.0.iter().flatten().filter_map(|told| Some((told, told.ended_ms?)))
    }
}

impl Told {
    /// Rule 3: returns from when on the link counts, if something arrives at this time.
    fn counts_from(&self, now_ms: u64) -> u64 {
        match now_ms.abs_diff(self.at_ms) > SILENCE_MS {
            true => now_ms + RECOVERY_MS,
            false => self.counts_from_ms,
        }
    }
}
