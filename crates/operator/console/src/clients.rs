//! The clients of one node, from CLIENT LIST: where most of them come from, and which take most memory.

use crate::nodes::Node;
use crate::replies::{Answer, Command, text_reply};
use crate::text::printable;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A node with more clients is not asked: it would take tens of milliseconds to list them.
const MOST_LISTED: u64 = 25_000;
/// The most groups, and the most single clients, that are shown.
const MOST_ROWS: usize = 50;

/// The clients of a node.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Clients {
    /// How many clients the node has.
    pub count: usize,
    group_count: usize,
    /// The largest groups.
    groups: Vec<Group>,
    /// The clients that take most memory.
    largest: Vec<Client>,
}

/// The clients that have one host, user and library.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Group {
    host: String,
    user: String,
    library: String,
    count: usize,
    memory: u64,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Client {
    id: u64,
    address: String,
    name: String,
    user: String,
    flags: String,
    command: String,
    age_s: u64,
    idle_s: u64,
    memory: u64,
}

/// Returns the command by which a node lists its clients. Fails if the node is not to be asked.
pub fn question(node: &Node) -> Result<Command, String> {
    match &node.figures {
        None => Err(node.silence.clone().unwrap_or_else(|| "the console does not ask this node".into())),
        Some(figures) if figures.clients > MOST_LISTED => {
            Err(format!("it has {} clients, and the console lists {MOST_LISTED} at most", figures.clients))
        }
        Some(_) => Ok(&["CLIENT", "LIST"]),
    }
}

impl Clients {
    /// Reads the answer to [`question`]. Fails if that is a refusal.
    pub fn read(answer: &Answer) -> Result<Clients, String> {
        let lines = text_reply(answer, 0)?.split(|&byte| byte == b'\n').filter(|line| !line.is_empty());
        let mut groups: BTreeMap<[&[u8]; 3], (usize, u64)> = BTreeMap::new();
        let mut sizes = Vec::new();
        for line in lines {
            let [address, user, library, memory] = fields(line, ["addr", "user", "lib-name", "tot-mem"]);
            let host = &address[..address.iter().rposition(|&byte| byte == b':').unwrap_or(address.len())];
            let group = groups.entry([host, user, library]).or_default();
            *group = (group.0 + 1, group.1.saturating_add(number(memory)));
            sizes.push((number(memory), line));
        }
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_key(|(_, (count, _))| Reverse(*count));
        sizes.sort_by_key(|(memory, _)| Reverse(*memory));
        let group = |&(names, (count, memory)): &([&[u8]; 3], _)| {
            let [host, user, library] = names.map(printable);
            Group { host, user, library, count, memory }
        };
        Ok(Clients {
            count: sizes.len(),
            group_count: groups.len(),
            groups: groups.iter().take(MOST_ROWS).map(group).collect(),
            largest: sizes.iter().take(MOST_ROWS).map(|(_, line)| client(line)).collect(),
        })
    }
}

fn client(line: &[u8]) -> Client {
    let [address, name, user, flags, command] =
        fields(line, ["addr", "name", "user", "flags", "cmd"]).map(printable);
    let [id, age_s, idle_s, memory] = fields(line, ["id", "age", "idle", "tot-mem"]).map(number);
    Client { id, address, name, user, flags, command, age_s, idle_s, memory }
}

/// Returns the values of these fields of a line. A missing one is empty.
fn fields<'a, const N: usize>(line: &'a [u8], names: [&str; N]) -> [&'a [u8]; N] {
    let mut values = [&line[..0]; N];
    for part in line.split(|&byte| byte == b' ') {
        let Some(at) = part.iter().position(|&byte| byte == b'=') else { continue };
        if let Some(index) = names.iter().position(|name| name.as_bytes() == &part[..at]) {
            values[index] = &part[at + 1..];
        }
    }
    values
}

fn number(digits: &[u8]) -> u64 {
    resp::parse_integer(digits).and_then(|number| u64::try_from(number).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{answering, texts};

    #[test]
    fn ten_thousand_clients_give_short_lists() {
        let line = |id: u64| format!("id={id} addr=h{}:{id} name=user=x tot-mem={id} user=app\n", id.min(99));
        let clients = Clients::read(&texts(&[&(0..10_000).map(line).collect::<String>()])).expect("clients");
        assert_eq!((clients.count, clients.group_count), (10_000, 100));
        assert_eq!((clients.groups.len(), clients.largest.len()), (MOST_ROWS, MOST_ROWS));
        let (group, client) = (&clients.groups[0], &clients.largest[0]);
        assert_eq!((group.host.as_str(), group.user.as_str(), group.count), ("h99", "app", 9901));
        assert_eq!((client.id, client.name.as_str()), (9999, "user=x"));
    }

    #[test]
    fn a_node_with_too_many_clients_is_not_asked() {
        let mut node = answering(&["a master -"]).remove(0);
        assert!(question(&node).is_ok());
        node.figures.as_mut().expect("figures").clients = MOST_LISTED + 1;
        assert!(question(&node).is_err());
    }
}
