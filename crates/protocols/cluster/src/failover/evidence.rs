//! The evidence that a crashed primary would bring nothing back: this replica has all that is in its files. Only such a replica may
//! take over before the node timeout.
//!
//! ```text
//!     primary, on the bus    stored 700 . . stored 700 . . a snapshot begins: stored 900 --x the kernel closes the link in order
//!     replica                has applied the stream up to 900 or more: waiting keeps nothing
//! ```
//!
//! 1. A primary tells its replicas up to which offset its files may reach. With an AOF that is [`ALL`], which no replica has.
//!    A primary that tells nothing may have an AOF, too.
//! 2. The last offset counts only if the link has ended in order, and between two messages. Otherwise a later one may be lost.
//!    The kernel resets a link on which the primary has left a heartbeat unread, so both links of a replica carry the offsets.
//! 3. A primary without an AOF repeats its offset. After a silence, the messages that arrive may be old, and their sender may have
//!    restarted and served since. So the link has to work for a moment before it counts again.
//! 4. The evidence ends when the primary may be serving again.

use super::best_copy::History;
use super::copy_messages::CopyMessage;
use super::replication::Files;
use crate::LinkId;
use crate::membership::health::WRITABLE_DELAY_MS;
use crate::membership::nodes::Health;
use crate::step::{Action, Step, View};
use crate::wire::protocols::ModuleMessage;

/// Rule 1: the offset up to which an AOF reaches.
const ALL: u64 = u64::MAX;
/// Rule 3: the time between the messages, what counts as silence, and how long the link has to work after it.
const REPEAT_MS: u64 = 400;
const SILENCE_MS: u64 = 1_200;
const RECOVERY_MS: u64 = 300;

/// The side of the primary.
#[derive(Debug, Default)]
pub(crate) struct StoredOffset {
    /// The files and the history of this node when either has last changed, and its offset at that moment.
    state: (Files, Option<History>),
    offset: u64,
    /// The last message: its offset and history, and the links that have carried it.
    told: (u64, Option<History>, Vec<LinkId>),
    told_ms: u64,
}

impl StoredOffset {
    /// Tells the replicas how far the files reach, if one of them lacks that or it is time to repeat it. `offset` is that of
    /// the stream.
    pub fn tell(&mut self, cx: &mut Step<'_>, now_ms: u64, files: Files, offset: u64) {
        let myself = cx.me();
        // A history begins with a start or a promotion, when the files may hold all that the node has.
        if self.state != (files, myself.copy.history) {
            self.state = (files, myself.copy.history);
            self.offset = if files.has_aof { ALL } else { offset };
        }
        if !myself.owns_slots() || !cx.settings.notices_crashes || cx.facts.came_back || cx.facts.has_record {
            return;
        }
        let listeners =
            cx.replicas().filter(|(_, node)| node.notices_crashes && node.health == Health::Online);
        let links = listeners.flat_map(|(_, node)| [node.outbound, node.inbound]).flatten();
        let links: Vec<LinkId> = links.filter(|&link| cx.links.is_up(link)).collect();
        let news = (self.offset, myself.copy.history, links);
        let repeats = !files.has_aof && now_ms.abs_diff(self.told_ms) >= REPEAT_MS;
        if !news.2.is_empty() && (self.told != news || repeats) {
            let message = CopyMessage { copy: myself.copy, stored: Some(self.offset) };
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
    stored: u64,
    at_ms: u64,
    /// Rule 3.
    counts_from_ms: u64,
    /// When the link has ended in a way that makes `stored` the last offset.
    ended_ms: Option<u64>,
}

impl Evidence {
    /// Takes a message of this replica's primary.
    pub fn receive(&mut self, now_ms: u64, link: LinkId, message: &CopyMessage) {
        let (Some(history), Some(stored)) = (message.copy.history, message.stored) else { return };
        let last = &mut self.0[usize::from(link.is_outbound())];
        let counts_from_ms = last.as_ref().map_or(0, |told| told.counts_from(now_ms));
        *last = Some(Told { link, history, stored, at_ms: now_ms, counts_from_ms, ended_ms: None });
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

    /// Returns whether this replica has all that its primary has stored, and that one is not known to serve again. `stream_ms` is the
    /// last moment at which its replication link worked.
    pub fn has_all_stored(&self, cx: &View<'_>, stream_ms: u64) -> bool {
        let (Some(own), Some(primary)) = (cx.me().copy.history, cx.me().replica_of()) else { return false };
        let is_final = |(told, ended_ms): (&Told, u64)| {
            // A crash ends the stream together with the bus. A replica that has lost the stream earlier cannot tell that from a proxy.
            ended_ms <= stream_ms.saturating_add(RECOVERY_MS)
                && own.is(&told.history)
                && cx.nodes[primary]
                    .copy
                    .history
                    .is_none_or(|last| last.age_order() <= told.history.age_order())
        };
        let is_missed = |told: &Told| own.is(&told.history) && cx.me().offset < told.stored;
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
