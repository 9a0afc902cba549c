//! Checks whether one order of all commands explains every answer (linearizability).
//!
//! The order has to keep each client's own order, and real time: if a command was answered before another one was sent,
//! it comes first. The check is a search over the next commands of all clients, which remembers the places that it has
//! explored (the algorithm of Wing and Gong, with Lowe's memory of states).

use crate::model::{Answer, Key, Op, State};
use std::collections::HashSet;

/// A command as a client saw it.
#[derive(Clone, Debug)]
pub struct Event {
    /// The command.
    pub op: Op,
    /// The step of the world at which the client sent the command.
    pub sent: u64,
    /// The step at which the answer came, and the answer. `None` if the client disconnected before.
    pub answered: Option<(u64, Answer)>,
}

/// The commands of each client, in the client's order.
pub type History = Vec<Vec<Event>>;

/// The states of the orders that explain a history.
pub struct Orders {
    /// The states in which they end.
    pub ends: HashSet<State>,
    /// The states behind the beginnings of orders, as far as these explain the answers.
    pub passed: HashSet<State>,
}

/// Searches for the orders that explain the history. Returns `None` if there
/// is no such order. Unanswered commands may have taken effect or not, but only in their client's order.
pub fn linearize(history: &History) -> Option<Orders> {
    let mut search = Search { history, dead: HashSet::new(), ends: HashSet::new() };
    let clients = history.len();
    let start = Place {
        next: vec![0; clients],
        dbs: vec![0; clients],
        found: vec![None; clients],
        state: State::default(),
    };
    search.go(&start);
    let passed = search.dead.into_iter().map(|place| place.state).collect();
    (!search.ends.is_empty()).then_some(Orders { ends: search.ends, passed })
}

/// A place in the search: the next command of each client, the database that each has selected, and the node's keys.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Place {
    next: Vec<usize>,
    dbs: Vec<u8>,
    /// The keys that the MIGRATE of a client has found. It moves no others, although more may come until it ends.
    found: Vec<Option<Vec<Key>>>,
    state: State,
}

struct Search<'a> {
    history: &'a History,
    dead: HashSet<Place>,
    ends: HashSet<State>,
}

impl Search<'_> {
    /// Explores all orders from a place on. The search does not stop at the first one, because the node's keys in the
    /// end have to match one of all possible states.
    fn go(&mut self, place: &Place) {
        if !self.dead.insert(place.clone()) {
            return;
        }
        let rest = |client: usize| self.history[client][place.next[client]..].iter();
        // A command may come next if none that is still to come was answered before it was sent.
        let mut all_answered = true;
        let mut first_answer = u64::MAX;
        for client in 0..self.history.len() {
            for event in rest(client) {
                if let Some((when, _)) = event.answered {
                    all_answered = false;
                    first_answer = first_answer.min(when);
                }
            }
        }
        if all_answered {
            self.ends.insert(place.state.clone());
        }
        for client in 0..self.history.len() {
            let Some(event) = self.history[client].get(place.next[client]) else { continue };
            if event.sent > first_answer {
                continue;
            }
            let mut then = place.clone();
            let answer = match (&event.op, then.found[client].take()) {
                (Op::Migrate(outcome, _), Some(found)) => {
                    then.state.apply(&mut then.dbs[client], &Op::Migrate(*outcome, found))
                }
                (Op::Migrate(_, wanted), None) => {
                    let keys = &then.state.databases[usize::from(then.dbs[client])];
                    let found = wanted.iter().filter(|key| keys.contains_key(**key)).copied().collect();
                    then.found[client] = Some(found);
                    self.go(&then);
                    continue;
                }
                (op, _) => then.state.apply(&mut then.dbs[client], op),
            };
            if event.answered.as_ref().is_some_and(|(_, seen)| !same(&event.op, seen, &answer)) {
                continue;
            }
            then.next[client] += 1;
            self.go(&then);
        }
    }
}

/// Returns whether an answer is the expected one. The items of KEYS may come in any order.
pub fn same(op: &Op, seen: &Answer, expected: &Answer) -> bool {
    match (op, seen) {
        (Op::Keys, Answer::Array(items)) => {
            let mut items = items.clone();
            items.sort_by_key(|item| format!("{item:?}"));
            &Answer::Array(items) == expected
        }
        (Op::Transaction(ops) | Op::Script(ops) | Op::Named(_, ops), Answer::Array(items)) => {
            match expected {
                Answer::Array(expected) if expected.len() == items.len() => {
                    ops.iter().zip(items).zip(expected).all(|((op, seen), expected)| same(op, seen, expected))
                }
                _ => false,
            }
        }
        _ => seen == expected,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(op: Op, sent: u64, answered: u64, answer: Answer) -> Event {
        Event { op, sent, answered: Some((answered, answer)) }
    }

    #[test]
    fn a_read_of_an_overwritten_value_is_refused() {
        let ok = || Answer::Status("OK".into());
        let writes =
            vec![event(Op::Set("a", "1".into()), 1, 2, ok()), event(Op::Set("a", "2".into()), 3, 4, ok())];
        let late = |value: &str| vec![event(Op::Get("a"), 5, 6, Answer::Bulk(Some(value.into())))];
        assert!(linearize(&vec![writes.clone(), late("2")]).is_some());
        assert!(linearize(&vec![writes, late("1")]).is_none());
    }

    #[test]
    fn half_of_an_mset_is_refused() {
        let write = vec![event(
            Op::MSet(vec![("a", "1".into()), ("b", "1".into())]),
            1,
            9,
            Answer::Status("OK".into()),
        )];
        let half = Answer::Array(vec![Answer::Bulk(Some("1".into())), Answer::Bulk(None)]);
        assert!(linearize(&vec![write, vec![event(Op::MGet(vec!["a", "b"]), 2, 3, half)]]).is_none());
    }

    #[test]
    fn a_later_command_of_a_client_does_not_overtake_an_earlier_one() {
        let ok = || Answer::Status("OK".into());
        let writer =
            vec![event(Op::Set("a", "1".into()), 1, 8, ok()), event(Op::Set("b", "1".into()), 1, 9, ok())];
        let reader = vec![
            event(Op::Get("b"), 2, 3, Answer::Bulk(Some("1".into()))),
            event(Op::Get("a"), 4, 5, Answer::Bulk(None)),
        ];
        assert!(linearize(&vec![writer, reader]).is_none());
    }
}
