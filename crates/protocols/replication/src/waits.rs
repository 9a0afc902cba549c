//! WAIT: clients that wait until enough replicas have their writes.
//!
//! ```text
//!     a client's last write --number in the log--> offset in the stream --> replicas that acknowledged it
//!                                           (Offsets)
//! ```
//!
//! While the merge has not passed the number of a write, no replica counts for it. Each client is answered once: when
//! enough replicas have the write, or when its time is over.

use std::collections::VecDeque;

/// How many numbers are kept with their offsets.
const REMEMBERED: usize = 4096;

/// The offsets in the stream that belong to numbers of the log.
#[derive(Debug, Default)]
pub struct Offsets {
    /// Numbers and offsets, both ascending.
    known: VecDeque<(u64, u64)>,
}

impl Offsets {
    /// Notes that the merge has passed this number, and the length of the stream at that point.
    pub fn passed(&mut self, number: u64, offset: u64) {
        match self.known.back_mut() {
            Some(last) if last.1 == offset => last.0 = number,
            _ => self.known.push_back((number, offset)),
        }
        if self.known.len() > REMEMBERED {
            self.known.pop_front();
        }
    }

    /// Returns an offset at which everything up to this number is in the stream: the lowest one that is known. Returns
    /// `None` if the merge has not passed the number.
    pub fn of(&self, number: u64) -> Option<u64> {
        if number == 0 {
            return Some(0);
        }
        let at = self.known.partition_point(|known| known.0 < number);
        self.known.get(at).map(|known| known.1)
    }
}

/// A client that waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait<C> {
    /// The client.
    pub client: C,
    /// The number of the client's last write in the log; 0 if it has written nothing.
    pub number: u64,
    /// How many replicas the client waits for.
    pub replicas: u64,
    /// Whether the replicas must have the write on disk (WAITAOF).
    pub on_disk: bool,
    /// Whether this node must have the write on disk, too.
    pub here: bool,
    /// When the client gets an answer in any case, in unix milliseconds.
    pub until_ms: Option<u64>,
}

/// All clients that wait.
#[derive(Debug)]
pub struct Waits<C> {
    waiting: Vec<Wait<C>>,
}

impl<C> Default for Waits<C> {
    fn default() -> Waits<C> {
        Waits { waiting: Vec::new() }
    }
}

/// For each online replica, the offsets up to which it has received the stream, and has it on disk.
pub type Acknowledged = [(u64, u64)];

impl<C> Waits<C> {
    /// Returns whether no client waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns how many replicas have the client's last write.
    pub fn count(wait: &Wait<C>, offsets: &Offsets, replicas: &Acknowledged) -> u64 {
        let Some(offset) = offsets.of(wait.number) else { return 0 };
        let has =
            |&&(received, on_disk): &&(u64, u64)| offset <= if wait.on_disk { on_disk } else { received };
        replicas.iter().filter(has).count() as u64
    }

    /// Returns the highest offset for which a client waits. Writes that the merge has not passed have none yet.
    pub fn wanted(&self, offsets: &Offsets) -> Option<u64> {
        self.waiting.iter().filter_map(|wait| offsets.of(wait.number)).max()
    }

    /// Adds a client for which not enough replicas are there yet.
    pub fn add(&mut self, wait: Wait<C>) {
        self.waiting.push(wait);
    }

    /// Removes and returns the clients for which `is_over` is true.
    pub fn remove(&mut self, mut is_over: impl FnMut(&Wait<C>) -> bool) -> Vec<Wait<C>> {
        self.waiting.extract_if(.., |wait| is_over(wait)).collect()
    }

    /// Removes the clients whose wait is over. Returns them with the number of replicas that have their last write. `safe` is
    /// the last number that is on this node's disk.
    pub fn finished(
        &mut self,
        now_ms: u64,
        offsets: &Offsets,
        replicas: &Acknowledged,
        safe: u64,
    ) -> Vec<(Wait<C>, u64)> {
        let over = self.remove(|wait| {
            let is_here = !wait.here || wait.number <= safe;
            wait.until_ms.is_some_and(|until| until <= now_ms)
                || is_here && Self::count(wait, offsets, replicas) >= wait.replicas
        });
        over.into_iter()
            .map(|wait| {
                let count = Self::count(&wait, offsets, replicas);
                (wait, count)
            })
            .collect()
    }

    /// Returns the next time at which the time of a client is over.
    pub fn deadline_ms(&self) -> Option<u64> {
        self.waiting.iter().filter_map(|wait| wait.until_ms).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_in_the_stream() {
        let mut offsets = Offsets::default();
        assert_eq!((offsets.of(0), offsets.of(1)), (Some(0), None));
        offsets.passed(5, 0);
        offsets.passed(6, 0);
        offsets.passed(7, 30);
        offsets.passed(9, 40);
        let found = [6, 7, 8, 9, 10].map(|number| offsets.of(number));
        assert_eq!(found, [Some(0), Some(30), Some(40), Some(40), None]);
        for number in 10..10 + 2 * REMEMBERED as u64 {
            offsets.passed(number, number * 10);
        }
        assert_eq!(offsets.known.len(), REMEMBERED);
        // An old number may get a later offset than its own, and never an earlier one.
        assert!(offsets.of(7) >= Some(30));
    }

    #[test]
    fn a_wait_ends_with_enough_replicas_or_with_its_time() {
        let mut offsets = Offsets::default();
        offsets.passed(3, 100);
        let mut waits = Waits::default();
        let wait = |client, number, replicas, until_ms| Wait {
            client,
            number,
            replicas,
            on_disk: false,
            here: false,
            until_ms,
        };
        waits.add(wait('a', 3, 2, None));
        waits.add(wait('b', 3, 2, Some(1000)));
        waits.add(wait('c', 4, 1, None));
        waits.add(Wait { on_disk: true, ..wait('d', 3, 1, None) });
        waits.add(Wait { on_disk: true, here: true, ..wait('e', 3, 0, None) });
        let mut finished = |now_ms, offsets: &Offsets, replicas: &Acknowledged, safe| -> Vec<(char, u64)> {
            waits
                .finished(now_ms, offsets, replicas, safe)
                .into_iter()
                .map(|(wait, count)| (wait.client, count))
                .collect()
        };
        assert_eq!(finished(0, &offsets, &[(100, 0), (99, 0)], 2), []);
        assert_eq!(finished(1000, &offsets, &[(100, 0), (99, 0)], 3), [('b', 1), ('e', 0)]);
        assert_eq!(finished(1000, &offsets, &[(100, 0), (100, 100)], 3), [('a', 2), ('d', 1)]);
        assert_eq!(
            waits.wanted(&offsets),
            None,
            "the replicas cannot be asked about a write that is not in the stream"
        );
        offsets.passed(4, 120);
        assert_eq!(waits.wanted(&offsets), Some(120));
        assert_eq!(waits.finished(1000, &offsets, &[(100, 0)], 3), []);
        let finished = waits.finished(1000, &offsets, &[(120, 0)], 3);
        assert_eq!(
            finished.into_iter().map(|(wait, count)| (wait.client, count)).collect::<Vec<_>>(),
            [('c', 1)]
        );
    }
}
