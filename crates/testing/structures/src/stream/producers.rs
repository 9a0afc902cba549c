//! The model of what a stream remembers of its producers.

use crate::copies;
use crate::draw::Draw;
use datatypes::stream::{Stream, StreamId, Window};
use std::collections::BTreeMap;

/// Messages are remembered for so much longer than the window says.
const GRACE_MS: u64 = 1_200;

/// The number of a producer, and that of its message.
pub type Message = [usize; 2];

#[derive(Default)]
pub struct Producers {
    window: Option<Window>,
    /// The messages of each producer with their entries, the oldest first.
    sent: BTreeMap<Vec<u8>, Vec<(Vec<u8>, StreamId)>>,
    added: u64,
    duplicates: u64,
}

fn names(message: Message) -> [Vec<u8>; 2] {
    message.map(|number| number.to_string().into_bytes())
}

impl Producers {
    pub fn compare(&self, stream: &Stream) {
        assert_eq!(stream.producers().map(|producers| producers.window()), self.window);
        let Some(producers) = stream.producers() else { return };
        assert_eq!((producers.added, producers.duplicates), (self.added, self.duplicates));
        assert_eq!(producers.next_expiry(), self.sent.values().map(|sent| self.end(sent[0].1)).min());
        assert!(producers.iter().map(|(name, _)| name).eq(self.sent.keys()));
        for ((_, producer), sent) in producers.iter().zip(self.sent.values()) {
            assert!(producer.messages().eq(sent.iter().map(|(message, entry)| (&message[..], *entry))));
        }
    }

    /// Returns the last time at which the message of an entry is remembered.
    fn end(&self, entry: StreamId) -> u64 {
        entry.ms.saturating_add(self.window.map_or(0, |window| window.duration_s * 1000) + GRACE_MS)
    }

    /// Returns whether a message is still remembered, and counts it then.
    pub fn is_duplicate(&mut self, stream: &mut Stream, message: Message, now_ms: u64) -> bool {
        let [producer, message] = names(message);
        let known = self.sent.get(&producer).into_iter().flatten().find(|sent| sent.0 == message);
        let entry = known.map(|sent| sent.1).filter(|&entry| now_ms <= self.end(entry));
        assert_eq!(
            stream.producers().and_then(|producers| producers.find(&producer, &message, now_ms)),
            entry
        );
        if entry.is_some() {
            stream.count_duplicate();
            self.duplicates += 1;
        }
        entry.is_some()
    }

    pub fn record(&mut self, stream: &mut Stream, message: Message, entry: StreamId) {
        let ([producer, message], window) = (names(message), *self.window.get_or_insert(Window::DEFAULT));
        stream.producers_mut(Window::DEFAULT).record(&producer, &message, entry);
        let sent = self.sent.entry(producer).or_default();
        sent.retain(|sent| sent.0 != message);
        sent.push((message, entry));
        sent.drain(..sent.len().saturating_sub(window.size as usize));
        self.added += 1;
    }

    /// Sets another window, or removes messages whose time is over.
    pub fn change(&mut self, stream: &mut Stream, now_ms: u64, draw: &mut Draw) {
        if draw.below(3) == 0 {
            let window = Window { duration_s: draw.pick(&[1, 10, 100]), size: draw.pick(&[1, 3, 100]) };
            stream.set_window(window).into_iter().for_each(|old| copies::dismantle(old, draw));
            (self.window, self.sent) = (Some(window), BTreeMap::new());
            return;
        }
        let most = draw.size(10_000);
        let removed = (0..most).take_while(|_| self.expire_one(now_ms)).count();
        assert_eq!(stream.expire_messages(now_ms, most), removed);
    }

    fn expire_one(&mut self, now_ms: u64) -> bool {
        let oldest = self.sent.iter().min_by_key(|(_, sent)| sent[0].1.ms);
        let Some((name, _)) = oldest.filter(|(_, sent)| self.end(sent[0].1) < now_ms) else { return false };
        self.sent.entry(name.clone()).or_default().remove(0);
        self.sent.retain(|_, sent| !sent.is_empty());
        true
    }
}
