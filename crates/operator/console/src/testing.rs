//! Short ways to write nodes and replies in tests.

use crate::Answer;
use crate::browser::BrowsingRights;
use crate::figures::Figures;
use crate::keys::Rights;
use crate::nodes::{self, Node, Way};
use resp::Response;

pub fn text(text: &str) -> Response {
    Response::Text(text.into())
}

pub fn texts(replies: &[&str]) -> Answer {
    Ok(replies.iter().copied().map(text).collect())
}

/// Returns an array of words. A word that is a number becomes an integer.
pub fn words(line: &str) -> Response {
    Response::Array(
        line.split(' ').map(|word| word.parse().map_or_else(|_| text(word), Response::Integer)).collect(),
    )
}

/// Returns the nodes for lines of the form `id flags primary slots...`. The node `a` has the address `h:1`, `b` has `h:2`.
pub fn cluster(lines: &[&str]) -> Vec<Node> {
    let line = |line: &&str| {
        let fields: Vec<&str> = line.split(' ').collect();
        let port = line.as_bytes()[0] - b'a' + 1;
        format!(
            "{} h:{port}@1 {} 0 0 0 connected {}\n",
            fields[0],
            fields[1..3].join(" "),
            fields[3..].join(" ")
        )
    };
    nodes::list(true, &texts(&[&lines.iter().map(line).collect::<String>()])).expect("nodes")
}

/// Returns the nodes of [`cluster`] after those that are asked have answered as Ringslot.
pub fn answering(lines: &[&str]) -> Vec<Node> {
    let mut nodes = cluster(lines);
    for node in nodes.iter_mut().filter(|node| node.way != Way::None) {
        node.figures = Some(Figures { product: "Ringslot", ..Figures::default() });
    }
    nodes
}

/// Returns the nodes of [`cluster`] after they have answered CLUSTER INFO with these texts.
pub fn telling(lines: &[&str], cluster_infos: &[&str]) -> Vec<Node> {
    let mut nodes = cluster(lines);
    let answers: Vec<Answer> = cluster_infos.iter().map(|info| texts(&["", info])).collect();
    nodes::handle_answers(&mut nodes, &answers);
    nodes
}

/// A user who may run all commands, and read the keys that begin with this text.
pub struct Prefix(pub &'static str);

impl Prefix {
    pub const NO_KEY: Prefix = Prefix("no key begins so");
}

impl Rights for Prefix {
    fn may_read(&self, _: u64, key: &[u8]) -> bool {
        key.starts_with(self.0.as_bytes())
    }

    fn may_read_all(&self) -> bool {
        self.0.is_empty()
    }

    fn may_read_none(&self) -> bool {
        self.0 == Prefix::NO_KEY.0
    }
}

impl BrowsingRights for Prefix {
    fn has_database(&self, _: u64) -> bool {
        true
    }

    fn may_run(&self, _: u64, _: &[&[u8]]) -> bool {
        true
    }
}
