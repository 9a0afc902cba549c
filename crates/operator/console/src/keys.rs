//! The hot keys, the big keys and the slow commands of all nodes.
//!
//! HOTKEYS, BIGKEYS and SLOWLOG name any key to a user who may run them. The console shows less: it leaves out the keys
//! that the user may not read, and shows the arguments of slow commands only to a user who may read all keys
//! and has the login that values need.

use crate::nodes::Node;
use crate::replies::{Answer, Command, Gap, array, array_reply, bytes, field, number};
use crate::text::printable;
use resp::Response;
use serde::Serialize;
use slot::slot_of;
use std::cmp::Reverse;

/// The most rows of a list.
const MOST_ROWS: usize = 20;
/// The most arguments of a slow command that are shown.
const MOST_ARGUMENTS: usize = 8;

const SLOW: Command = &["SLOWLOG", "GET", "20"];
const HOT: Command = &["HOTKEYS", "GET"];
const BIG: Command = &["BIGKEYS", "GET", "20"];

/// What a user may see.
pub trait Rights {
    /// Returns whether the user may read this key.
    fn may_read(&self, db: u64, key: &[u8]) -> bool;
    /// Returns whether the user may read every key and every channel.
    fn may_read_all(&self) -> bool;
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
}

/// Returns the commands by which a node tells its lists. A replica has the big keys of its primary.
pub fn questions(node: &Node) -> Vec<Command> {
    match () {
        () if node.figures.is_none() => Vec::new(),
        () if !node.is_ringslot() => vec![SLOW],
        () if node.primary.is_some() && !node.is_myself => vec![SLOW, HOT],
        () => vec![SLOW, HOT, BIG],
    }
}

impl Keys {
    /// Reads the answers to [`questions`], in the order of the nodes.
    pub fn read(nodes: &[Node], answers: &[Answer], rights: &impl Rights, sees_values: bool) -> Keys {
        let mut keys = Keys { needs_login: !sees_values, ..Keys::default() };
        let shows_arguments = sees_values && rights.may_read_all();
        for (node, answer) in nodes.iter().zip(answers).filter(|(node, _)| node.figures.is_some()) {
            let list = |index| match index == 0 || node.is_ringslot() {
                true => array_reply(answer, index),
                false => Err("only Ringslot nodes tell this".into()),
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
    rights.may_read(db, name).then_some(Key {
        name: printable(name),
        node: node.address.clone(),
        db,
        slot: slot_of(name).get(),
        figure: number(field(row, figure)?)?,
        kind: field(row, "type").and_then(bytes).map(printable),
    })
}

fn slow_command(node: &Node, row: &Response, shows_arguments: bool) -> Option<SlowCommand> {
    let [_id, ended_s, took_us, words, client, client_name, ..] = array(row)? else { return None };
    let words = array(words)?;
    let shown = words.len().min(if shows_arguments { 1 + MOST_ARGUMENTS } else { 1 });
    Some(SlowCommand {
        node: node.address.clone(),
        ended_s: number(ended_s)?,
        took_us: number(took_us)?,
        words: words[..shown].iter().filter_map(bytes).map(printable).collect(),
        left_out: words.len() - shown,
        client: printable(bytes(client)?),
        client_name: printable(bytes(client_name)?),
    })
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
    }
}
