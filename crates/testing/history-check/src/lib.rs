//! Judges what clients were told about keys to which they only APPEND: is a write lost, or a read stale?
//!
//! Each write appends a [`Token`] of its own. So the last value of a key tells which writes took effect, and in which order.
//! Each reply names a place in that order, and no search is needed:
//!
//! ```text
//!     last value:        a           b           c
//!     places:      0     1     2     3     4     5     6        odd: the write of a token; even: a read of all before
//! ```
//!
//! The history of a key is linearizable if and only if:
//!
//! 1. Each token that a reply has confirmed or shown is at the place that the reply has named.
//! 2. No command has an earlier place than one that was answered before it was sent.
//! 3. Each token is there once at most, was sent, and was not refused. A write without a reply may be there or not.
//!
//! The simulator and the black-box suites both use this crate. It knows nothing of the server, and times may have any unit.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The bytes of a token: seven digits and a comma.
const WIDTH: usize = 8;

/// What one write appends. No two writes of a key have the same token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u32);

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:07x},", self.0)
    }
}

/// Returns the tokens of a value. Panics if the value is anything else.
pub fn tokens(value: &str) -> impl DoubleEndedIterator<Item = Token> + '_ {
    value.split_terminator(',').map(move |digits| {
        let number = u32::from_str_radix(digits, 16).ok().filter(|_| digits.len() + 1 == WIDTH);
        Token(number.unwrap_or_else(|| panic!("nobody has written {value:?}")))
    })
}

/// What a client was told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Told {
    /// APPEND has answered with this length in bytes.
    Appended(Token, usize),
    /// APPEND has answered with an error.
    Refused(Token),
    /// The connection has ended before APPEND was answered.
    Unknown(Token),
    /// The value had this length in bytes, and ended with this token.
    Read(usize, Option<Token>),
    /// A message or a queue has brought this token, which was put there in one transaction with its APPEND.
    Heard(Token),
}

impl Told {
    /// Returns what the reply to a GET tells. A missing key is the empty value.
    pub fn read(value: &str) -> Told {
        Told::Read(value.len(), tokens(value).next_back())
    }
}

/// A command, as its client saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// What the client was told.
    pub told: Told,
    /// The node that was asked.
    pub node: usize,
    /// A time before the command was sent.
    pub sent: u64,
    /// A time after the reply came.
    pub answered: u64,
}

/// What is known of the histories that were judged. Each finding is a sentence.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The number of writes that were acknowledged.
    pub acknowledged: u64,
    /// The number of reads that were answered.
    pub reads: u64,
    /// The number of writes without a reply.
    pub unknown: u64,
    /// Acknowledged writes that are gone.
    pub lost: Vec<String>,
    /// Reads and messages that have shown a write which is gone.
    pub taken_back: Vec<String>,
    /// Reads that lack a write which was confirmed or shown before they were sent.
    pub stale: Vec<String>,
    /// Writes that took effect twice, out of order, or although they were refused.
    pub wrong: Vec<String>,
}

impl Verdict {
    /// Returns all findings, the gravest first.
    pub fn findings(&self) -> impl Iterator<Item = &String> {
        [&self.lost, &self.wrong, &self.taken_back, &self.stale].into_iter().flatten()
    }

    /// Judges the history of a key. `last` is its value after all events. If an operator has given the key up there is none,
    /// and the replies only have to agree with each other.
    pub fn judge(&mut self, key: &str, events: &[Event], last: Option<&str>) {
        let mut order = Order::new(last);
        let mut placed = Vec::new();
        for event in events {
            match event.told {
                Told::Appended(token, len) => {
                    self.acknowledged += 1;
                    match order.has_at(token, len) {
                        true => placed.push((2 * (len / WIDTH) - 1, *event)),
                        false => self.lost.push(format!("a write is lost: {key}, {event:?}")),
                    }
                }
                Told::Read(len, token) => {
                    self.reads += 1;
                    match token.is_none_or(|token| order.has_at(token, len)) {
                        true => placed.push((2 * (len / WIDTH), *event)),
                        false => self.taken_back.push(format!("a read is taken back: {key}, {event:?}")),
                    }
                }
                Told::Heard(token) if order.is_whole && !order.counts.contains_key(&token) => {
                    self.taken_back.push(format!("a message is taken back: {key}, {event:?}"));
                }
                Told::Unknown(_) => self.unknown += 1,
                Told::Heard(_) | Told::Refused(_) => {}
            }
        }
        for event in events {
            let Told::Unknown(token) = event.told else { continue };
            let event = Event { answered: u64::MAX, ..*event };
            placed.extend(order.counts.get(&token).map(|count| (2 * count - 1, event)));
        }
        self.check_tokens(key, events, &order);
        self.check_times(key, placed);
    }

    /// Rule 2.
    fn check_times(&mut self, key: &str, mut placed: Vec<(usize, Event)>) {
        placed.sort_by_key(|(place, _)| *place);
        // Of the events at later places, the one that was answered first.
        let mut first: Option<Event> = None;
        for same in placed.chunk_by(|one, other| one.0 == other.0).rev() {
            for (_, event) in same {
                let Some(later) = first.filter(|later| later.answered < event.sent) else { continue };
                match event.told {
                    Told::Read(..) => {
                        self.stale.push(format!("a read is stale: {key}, {event:?} after {later:?}"))
                    }
                    _ => {
                        self.wrong.push(format!("a write is out of order: {key}, {event:?} after {later:?}"))
                    }
                }
            }
            first = same.iter().map(|(_, event)| *event).chain(first).min_by_key(|event| event.answered);
        }
    }

    /// Rule 3.
    fn check_tokens(&mut self, key: &str, events: &[Event], order: &Order) {
        let may_be_there = |event: &Event| match event.told {
            Told::Appended(token, _) | Told::Unknown(token) => Some(token),
            _ => None,
        };
        let mut left: BTreeSet<Token> = events.iter().filter_map(may_be_there).collect();
        for token in order.tokens.values().filter(|token| !left.remove(token)) {
            let refusal = events.iter().find(|event| event.told == Told::Refused(*token));
            self.wrong.push(match refusal {
                Some(event) => format!("a refused write has run: {key}, {event:?}"),
                None => format!("a write has run twice, or was never sent: {key}, {token:?}"),
            });
        }
    }
}

/// The order of a key's writes, as far as it is known.
struct Order {
    /// Each token by the number of tokens up to it.
    tokens: BTreeMap<usize, Token>,
    /// The same, by token.
    counts: BTreeMap<Token, usize>,
    /// Whether the order comes from the key's last value.
    is_whole: bool,
}

impl Order {
    fn new(last: Option<&str>) -> Order {
        let tokens: BTreeMap<usize, Token> = (1..).zip(tokens(last.unwrap_or_default())).collect();
        let counts = tokens.iter().map(|(count, token)| (*token, *count)).collect();
        Order { tokens, counts, is_whole: last.is_some() }
    }

    /// Returns whether the value of this length ends with this token. Where the order is open, the first reply decides.
    fn has_at(&mut self, token: Token, len: usize) -> bool {
        let count = len / WIDTH;
        if !self.is_whole && count > 0 && !self.tokens.contains_key(&count) {
            self.tokens.insert(count, token);
            self.counts.insert(token, count);
        }
        len.is_multiple_of(WIDTH) && self.tokens.get(&count) == Some(&token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(numbers: &[u32]) -> String {
        numbers.iter().map(|&number| Token(number).to_string()).collect()
    }

    fn appended(number: u32, count: usize) -> Told {
        Told::Appended(Token(number), count * WIDTH)
    }

    fn read(numbers: &[u32]) -> Told {
        Told::read(&value(numbers))
    }

    /// Returns the findings, each without its details.
    fn findings(events: &[(Told, u64, u64)], last: Option<&[u32]>) -> Vec<String> {
        let event = |&(told, sent, answered)| Event { told, node: 0, sent, answered };
        let mut verdict = Verdict::default();
        verdict.judge("k", &events.iter().map(event).collect::<Vec<_>>(), last.map(value).as_deref());
        verdict.findings().filter_map(|finding| finding.split(':').next()).map(str::to_owned).collect()
    }

    #[test]
    fn commands_that_overlap_may_have_any_order() {
        let events =
            [(appended(1, 2), 1, 5), (appended(2, 1), 2, 6), (read(&[]), 4, 9), (read(&[2, 1]), 0, 3)];
        assert_eq!(findings(&events[..3], Some(&[2, 1])), [""; 0]);
        assert_eq!(
            findings(&events, Some(&[2, 1])),
            ["a read is stale"],
            "another read has shown more before"
        );
    }

    #[test]
    fn an_acknowledged_write_has_to_stay_at_its_place() {
        let events = [(appended(1, 1), 1, 2), (appended(2, 1), 3, 4)];
        assert_eq!(findings(&events, Some(&[2])), ["a write is lost"]);
        assert_eq!(findings(&events, None), ["a write is lost"]);
        assert_eq!(findings(&events[..1], Some(&[])), ["a write is lost"]);
        assert_eq!(findings(&events[..1], None), [""; 0]);
    }

    #[test]
    fn a_read_has_to_show_what_was_acknowledged_before() {
        assert_eq!(findings(&[(appended(1, 1), 1, 2), (read(&[]), 3, 4)], Some(&[1])), ["a read is stale"]);
    }

    #[test]
    fn a_write_without_a_reply_may_run_at_any_later_time_or_never() {
        let events = [(Told::Unknown(Token(1)), 3, 4), (read(&[]), 5, 6)];
        assert_eq!(findings(&events, Some(&[])), [""; 0]);
        assert_eq!(findings(&events, Some(&[1])), [""; 0]);
        assert_eq!(findings(&[events[0], (read(&[1]), 1, 2)], Some(&[1])), ["a write is out of order"]);
    }

    #[test]
    fn what_was_shown_has_to_stay() {
        let unknown = (Told::Unknown(Token(1)), 1, 9);
        assert_eq!(findings(&[unknown, (read(&[1]), 2, 3)], Some(&[])), ["a read is taken back"]);
        assert_eq!(
            findings(&[unknown, (Told::Heard(Token(1)), 2, 3)], Some(&[])),
            ["a message is taken back"]
        );
    }

    #[test]
    fn a_write_runs_once_and_a_refused_one_never() {
        assert_eq!(findings(&[(Told::Refused(Token(1)), 1, 2)], Some(&[1])), ["a refused write has run"]);
        let twice = findings(&[(appended(1, 1), 1, 2)], Some(&[1, 1]));
        assert_eq!(twice, ["a write has run twice, or was never sent"]);
    }
}
