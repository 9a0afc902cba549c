//! The hot keys, the big keys and the slow commands of all nodes.
//!
//! HOTKEYS, BIGKEYS and SLOWLOG name any key to a user who may run them. The console shows less: it leaves out the keys
//! that the user may not read, and shows the arguments of slow commands only to a user who may read all keys
//! and has the login that values need. A user without any key is one for monitoring: it sees all names, and can open none.

use crate::browser::names;
use crate::nodes::Node;
use crate::replies::{Answer, Command, Gap, array, array_reply, bytes, field, number};
use crate::text::{printable, printable_argument};
use resp::Response;
use serde::Serialize;
use slot::slot_of;
use std::cmp::Reverse;

/// The most rows of a list.
const MOST_ROWS: usize = 20;
/// The most arguments of a slow command that are shown.
const MOST_ARGUMENTS: usize = 8;

const SLOW: Command = &["SLOWLOG", "GET", "20"];
const SLOW_WITH_USERS: Command = &["SLOWLOG", "GET", "20", "WITHUSER"];
const HOT: Command = &["HOTKEYS", "GET"];
const BIG: Command = &["BIGKEYS", "GET", "20"];

/// What a user may see.
pub trait Rights {
    /// Returns whether the user may read this key.
    fn may_read(&self, db: u64, key: &[u8]) -> bool;
    /// Returns whether the user may read every key and every channel.
    fn may_read_all(&self) -> bool;
    /// Returns whether the user may read no key at all.
    fn may_read_none(&self) -> bool;
}

/// The three lists.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Keys {
    hot: List<Key>,
    big: List<Key>,
    slow: List<SlowCommand>,
    /// Whether the arguments of slow commands are left out for lack of a login.
    needs_login: bool,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct List<T> {
    rows: Vec<T>,
    gaps: Vec<Gap>,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct Key {
    name: String,
    node: String,
    db: u64,
    slot: u16,
    /// Accesses in a second, or bytes.
    figure: u64,
    /// The type of a big key.
    kind: Option<String>,
    /// `None` if the user may not read the key.
    link: Option<Link>,
}

/// How the browser finds a key.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Link {
    pattern: String,
    /// A very long name has none.
    id: Option<String>,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct SlowCommand {
    node: String,
    ended_s: u64,
    took_us: u64,
    words: Vec<String>,
    /// How many arguments are not shown.
    left_out: usize,
    client: String,
    client_name: String,
    /// `None` if the node does not tell it.
    user: Option<String>,
}

/// Returns the commands by which a node tells its lists. A replica has the big keys of its primary.
pub fn questions(node: &Node) -> Vec<Command> {
    let slow = if names_users(node) { SLOW_WITH_USERS } else { SLOW };
    match () {
        () if node.figures.is_none() => Vec::new(),
        () if !node.is_ringslot() => vec![slow],
        () if node.primary.is_some() && !node.is_myself => vec![slow, HOT],
        () => vec![slow, HOT, BIG],
    }
}

/// Returns whether a node knows WITHUSER. That came with INFO stops, after Ringslot 0.9.
fn names_users(node: &Node) -> bool {
    node.figures.as_ref().is_some_and(|figures| figures.stops.is_some())
}

impl Keys {
    /// Reads the answers to [`questions`], in the order of the nodes.
    pub fn read(nodes: &[Node], answers: &[Answer], rights: &impl Rights, sees_values: bool) -> Keys {
        let mut keys = Keys { needs_login: !sees_values, ..Keys::default() };
        let shows_arguments = sees_values && rights.may_read_all();
        let is_expected = |node: &Node| node.figures.is_some() || node.silence.is_some();
        for (node, answer) in nodes.iter().zip(answers).filter(|(node, _)| is_expected(node)) {
            let list = |index| match &node.silence {
                Some(why) => Err(why.clone()),
                None if index == 0 || node.is_ringslot() => array_reply(answer, index),
                None => Err("only Ringslot nodes tell this".into()),
            };
            keys.slow.add(node, list(0), |row| slow_command(node, row, shows_arguments));
            keys.hot.add(node, list(1), |row| key(node, row, "qps", rights));
            let has_keys_of = |other: &Node| node.primary.as_ref() == Some(&other.id) && other.is_ringslot();
            if node.primary.is_none() || (node.is_myself && !nodes.iter().any(has_keys_of)) {
                keys.big.add(node, list(2), |row| key(node, row, "bytes", rights));
            }
        }
        keys.hot.keep_highest(|key| key.figure);
        keys.big.keep_highest(|key| key.figure);
        keys.slow.keep_highest(|command| command.ended_s);
        keys
    }
}

impl<T> List<T> {
    fn add(&mut self, node: &Node, rows: Result<&[Response], String>, read: impl Fn(&Response) -> Option<T>) {
        match rows {
            Ok(rows) => self.rows.extend(rows.iter().filter_map(read).take(MOST_ROWS)),
            Err(reason) => self.gaps.push(node.gap(reason)),
        }
    }

    fn keep_highest(&mut self, figure: impl Fn(&T) -> u64) {
        self.rows.sort_by_key(|row| Reverse(figure(row)));
        self.rows.truncate(MOST_ROWS);
    }
}

fn key(node: &Node, row: &Response, figure: &str, rights: &impl Rights) -> Option<Key> {
    let (name, db) = (bytes(field(row, "key")?)?, number(field(row, "db")?)?);
    let link = rights.may_read(db, name).then(|| Link { pattern: names::typed(name), id: names::id(name) });
    (link.is_some() || rights.may_read_none()).then_some(Key {
        name: printable(name),
        node: node.address.clone(),
        db,
        slot: slot_of(name).get(),
        figure: number(field(row, figure)?)?,
        kind: field(row, "type").and_then(bytes).map(printable),
        link,
    })
}

fn slow_command(node: &Node, row: &Response, shows_arguments: bool) -> Option<SlowCommand> {
    let [_id, ended_s, took_us, words, client, client_name, more @ ..] = array(row)? else { return None };
    let words = array(words)?;
    let (words, dropped) =
        match words.split_last().and_then(|(last, rest)| Some((rest, count_of_more(last)?))) {
            Some((rest @ [_, ..], dropped)) => (rest, dropped),
            _ => (words, 0),
        };
    let shown = words.len().min(if shows_arguments { 1 + MOST_ARGUMENTS } else { 1 });
    Some(SlowCommand {
        node: node.address.clone(),
        ended_s: number(ended_s)?,
        took_us: number(took_us)?,
        words: words[..shown].iter().filter_map(bytes).map(printable_argument).collect(),
        left_out: (words.len() - shown).saturating_add(dropped),
        client: printable(bytes(client)?),
        client_name: printable(bytes(client_name)?),
        user: more.first().filter(|_| names_users(node)).and_then(bytes).map(printable),
    })
}

/// Reads the last word of a command that the log has shortened.
fn count_of_more(word: &Response) -> Option<usize> {
    str::from_utf8(bytes(word)?).ok()?.strip_prefix("... (")?.strip_suffix(" more arguments)")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Prefix, answering, text, words};

    #[test]
    fn lists_of_all_nodes_are_joined_as_far_as_the_user_may_see_them() {
        let nodes = answering(&["a master - 0", "b master - 1"]);
        let list = |rows: &[&str]| Response::Array(rows.iter().copied().map(words).collect());
        let mut slow = [1, 50, 9000].map(Response::Integer).to_vec();
        slow.extend([words("SET secret value"), text("c:1"), text("")]);
        let slow = Response::Array(vec![Response::Array(slow)]);
        let answers = [
            Ok(vec![slow, list(&["key app:1 db 0 qps 5"]), list(&["key secret db 0 type set bytes 2000"])]),
            Ok(vec![list(&[]), list(&["key secret db 0 qps 9", "odd"]), Response::Error("NOPERM no".into())]),
        ];
        let names =
            |list: &List<Key>| list.rows.iter().map(|key| key.name.clone()).collect::<Vec<_>>().join(" ");
        let all = Keys::read(&nodes, &answers, &Prefix(""), true);
        assert_eq!([names(&all.hot), names(&all.big)], ["secret app:1", "secret"]);
        assert_eq!(all.slow.rows[0].words, ["SET", "secret", "value"]);
        assert_eq!(all.big.gaps, [nodes[1].gap("NOPERM no")]);
        let some = Keys::read(&nodes, &answers, &Prefix("app:"), true);
        assert_eq!([names(&some.hot), names(&some.big)], ["app:1", ""]);
        assert_eq!((some.slow.rows[0].words.join(" ").as_str(), some.slow.rows[0].left_out), ("SET", 2));
        let anonymous = Keys::read(&nodes, &answers, &Prefix(""), false);
        assert_eq!((&anonymous.slow, anonymous.needs_login), (&some.slow, true));
        let monitor = Keys::read(&nodes, &answers, &Prefix::NO_KEY, true);
        assert_eq!((names(&monitor.hot).as_str(), &monitor.slow), ("secret app:1", &some.slow));
        assert!(monitor.hot.rows.iter().all(|key| key.link.is_none()) && some.hot.rows[0].link.is_some());
    }

    #[test]
    fn a_silent_node_is_a_gap_and_arguments_that_the_log_has_dropped_are_counted() {
        let nodes = answering(&["a master - 0", "b master,fail - 1"]);
        let mut slow = [1, 50, 9000].map(Response::Integer).to_vec();
        slow.extend([
            Response::Array(["DEL", "k", "... (40 more arguments)"].map(text).to_vec()),
            text(""),
            text(""),
        ]);
        let answers = [Ok(vec![Response::Array(vec![Response::Array(slow)])]), Ok(Vec::new())];
        let keys = Keys::read(&nodes, &answers, &Prefix(""), true);
        assert_eq!((keys.slow.rows[0].words.len(), keys.slow.rows[0].left_out), (2, 40));
        assert_eq!(keys.slow.gaps, [nodes[1].gap("the cluster bus does not reach it")]);
    }
}
