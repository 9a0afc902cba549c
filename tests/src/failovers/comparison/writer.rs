//! A client that writes numbers to one shard, and finds out in the end which of them are lost.

use crate::failovers::hosts::{RECOVERY, call, connect_at, port_of};
use crate::reply::Value;
use crate::router::{Answer, Request, Router, command};
use crate::wait;
use std::collections::HashSet;
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The pause after each write.
const PAUSE: Duration = Duration::from_millis(10);
/// During an outage, the pause grows up to this.
const LONGEST_PAUSE: Duration = Duration::from_millis(100);
/// A write without a reply has failed after this time, and the writer tries another node.
const PATIENCE: Duration = Duration::from_millis(500);

/// What a fault has cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The number of acknowledged writes.
    pub writes: u64,
    /// How many of them are lost.
    pub lost: u64,
    /// The time of service in which the lost writes were acknowledged. The first of a series counts as one pause.
    pub lost_ms: u64,
    /// The time without service: the sum of the gaps between two acknowledgements in which a write has failed.
    pub down_ms: u64,
}

impl Outcome {
    fn of(writes: &[Write], kept: &HashSet<u64>) -> Outcome {
        let lost =
            || writes.split(|write| kept.contains(&write.number)).flat_map(|run| run.iter().enumerate());
        let span: Duration =
            lost().map(|(at, write)| if at == 0 || write.ends_outage { PAUSE } else { write.gap }).sum();
        let down: Duration = writes.iter().filter(|write| write.ends_outage).map(|write| write.gap).sum();
        let (lost_ms, down_ms) = (span.as_millis() as u64, down.as_millis() as u64);
        Outcome { writes: writes.len() as u64, lost: lost().count() as u64, lost_ms, down_ms }
    }

    /// Adds the counts of another shard or fault, and keeps the longer times.
    pub(super) fn beside(self, other: Outcome) -> Outcome {
        Outcome {
            writes: self.writes + other.writes,
            lost: self.lost + other.lost,
            lost_ms: self.lost_ms.max(other.lost_ms),
            down_ms: self.down_ms.max(other.down_ms),
        }
    }

    /// Returns the outcome as a text for another process.
    pub fn encode(self) -> String {
        format!("{:?}", [self.writes, self.lost, self.lost_ms, self.down_ms])
    }

    /// Reads the text of [`Outcome::encode`].
    pub fn decode(text: &str) -> Option<Outcome> {
        let [writes, lost, lost_ms, down_ms]: [u64; 4] = serde_json::from_str(text).ok()?;
        Some(Outcome { writes, lost, lost_ms, down_ms })
    }
}

/// An acknowledged write.
struct Write {
    number: u64,
    /// The time since the previous acknowledgement.
    gap: Duration,
    /// Whether a write has failed in that time.
    ends_outage: bool,
}

pub struct Writer {
    goes_on: Sender<()>,
    thread: JoinHandle<Outcome>,
}

impl Writer {
    /// Begins to add numbers to the set `key`, at the node `first` of so many nodes.
    pub fn start(key: String, first: usize, nodes: usize) -> Writer {
        let (goes_on, end) = mpsc::channel();
        let thread = thread::spawn(move || Outcome::of(&write(&key, first, nodes, &end), &read(&key, nodes)));
        Writer { goes_on, thread }
    }

    /// Waits for one more acknowledgement, and reads all writes back.
    pub fn finish(self) -> Outcome {
        drop(self.goes_on);
        self.thread.join().expect("the shard serves again")
    }
}

/// Writes until the sender of `end` is dropped, and returns the acknowledged writes.
fn write(key: &str, first: usize, nodes: usize, end: &Receiver<()>) -> Vec<Write> {
    let ports: Vec<u16> = (first..first + nodes).map(|node| port_of(node % nodes)).collect();
    let mut router = Router::new(&ports, connect_at);
    router.patience = PATIENCE;
    let (mut writes, mut last, mut has_failed) = (Vec::new(), Instant::now(), false);
    for number in 0u64.. {
        let answer = router.send(&[Request::of(command(&["SADD", key, &number.to_string()]))]).remove(0);
        let gap = last.elapsed();
        if let Answer::Reply(Value::Integer(_)) = answer {
            writes.push(Write { number, gap, ends_outage: has_failed });
            (last, has_failed) = (last + gap, false);
            if end.try_recv() == Err(TryRecvError::Disconnected) {
                break;
            }
            thread::sleep(PAUSE);
            continue;
        }
        assert!(gap < 2 * RECOVERY, "no write is acknowledged: the last answer is {answer:?}");
        has_failed = true;
        if let Answer::Reply(_) = answer {
            router.leave(router.home_of(key));
        }
        thread::sleep((gap / 20).min(LONGEST_PAUSE));
    }
    writes
}

fn read(key: &str, nodes: usize) -> HashSet<u64> {
    let members = wait::until(RECOVERY, || (0..nodes).find_map(|node| call(node, &["SMEMBERS", key]).ok()));
    let members = members.expect("a node serves the key");
    members.items().iter().map(|member| member.text().parse().expect("a number")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_no_part_of_the_span_of_lost_writes() {
        let writes = [(0, 10, false), (1, 12, false), (7, 3000, true), (8, 11, false), (10, 40, true)]
            .map(|(number, ms, ends_outage)| Write { number, gap: Duration::from_millis(ms), ends_outage });
        let outcome = Outcome::of(&writes, &[0, 2, 10].into());
        assert_eq!(outcome, Outcome { writes: 5, lost: 3, lost_ms: 31, down_ms: 3040 });
        assert_eq!(Outcome::decode(&outcome.encode()), Some(outcome));
        assert_eq!(Outcome::decode(""), None);
    }
}
