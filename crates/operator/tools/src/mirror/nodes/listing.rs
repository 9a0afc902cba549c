//! Lists the keys of some slots that the filter takes, with SCAN and page by page. Their databases have the source's numbers.
//!
//! The list has each key that exists all the time, unless its slot moves or its node is replaced. The caller watches for that.

use super::{Info, Side};
use crate::client::scanned;
use crate::mirror::fault::{Fault, Step};
use crate::mirror::key::Key;
use crate::mirror::territory;
use resp::Response;
use slot::SlotSet;

pub struct Listing {
    slots: SlotSet,
    only_database: Option<u64>,
    is_filtered: bool,
    /// The ids of the nodes that are left. The last one is being listed.
    nodes: Vec<String>,
    /// The same for the databases of that node, once they are known.
    databases: Option<Vec<u64>>,
    cursor: Vec<u8>,
}

impl Listing {
    pub fn new(side: &Side, slots: &SlotSet) -> Listing {
        let nodes = side.nodes().iter().filter(|node| node.slots.intersects(slots));
        let nodes = nodes.map(|node| node.id.clone()).collect();
        Listing {
            slots: slots.clone(),
            only_database: None,
            is_filtered: true,
            nodes,
            databases: None,
            cursor: b"0".into(),
        }
    }

    /// Limits the list to a database, if one is given.
    pub fn of_database(self, only_database: Option<u64>) -> Listing {
        Listing { only_database, ..self }
    }

    /// Lets a list of the source have the keys that the filter leaves out, too.
    pub fn without_filter(self) -> Listing {
        Listing { is_filtered: false, ..self }
    }

    /// Returns the names of one page of a node's database, and moves the cursor on.
    pub fn scan(
        side: &mut Side,
        node: usize,
        database: u64,
        cursor: &mut Vec<u8>,
        pattern: Option<&str>,
    ) -> Step<Vec<Vec<u8>>> {
        let mut command = vec![&b"SCAN"[..], cursor, b"COUNT", b"1000"];
        command.extend(pattern.into_iter().flat_map(|pattern| [&b"MATCH"[..], pattern.as_bytes()]));
        let reply = side.ask(node, database, &command)?;
        scanned(reply, cursor).ok_or_else(odd)
    }

    /// Returns the next keys, which may be none, or `None` at the end. After a fault, the same page is tried again.
    pub fn next_page(&mut self, side: &mut Side) -> Step<Option<Vec<Key>>> {
        let Some(id) = self.nodes.last() else { return Ok(None) };
        match (side.nodes().iter().position(|node| node.id == *id), &mut self.databases) {
            (Some(node), None) => {
                let Response::Text(text) = side.ask(node, 0, &["INFO", "keyspace"])? else {
                    return Err(odd());
                };
                // Some managed servers name no databases.
                let info = Info::of(&text);
                let others = info.databases().map(|(database, _)| database).filter(|&database| database != 0);
                self.databases = Some(
                    others
                        .chain([0])
                        .filter_map(
                            |own| if self.is_filtered { side.source_database(own) } else { Some(own) },
                        )
                        .filter(|&one| self.only_database.is_none_or(|only| only == one))
                        .collect(),
                );
            }
            (Some(node), Some(databases)) if !databases.is_empty() => {
                let database = databases[databases.len() - 1];
                let names = Listing::scan(side, node, side.database(database), &mut self.cursor, None)?;
                databases.pop_if(|_| self.cursor == b"0");
                let is_listed = |name: &Vec<u8>| {
                    !territory::is_marker(database, name) && (!self.is_filtered || side.takes(database, name))
                };
                let keys = names.into_iter().filter(is_listed).map(|name| Key { database, name });
                let is_wanted = |slot| self.slots.contains(slot) && side.home(slot) == node;
                return Ok(Some(keys.filter(|key| is_wanted(key.slot())).collect()));
            }
            _ => {
                self.nodes.pop();
                (self.databases, self.cursor) = (None, b"0".into());
            }
        }
        Ok(Some(Vec::new()))
    }

    /// Counts the keys, and stops when there are `enough`.
    pub fn count(mut self, side: &mut Side, enough: u64) -> Step<u64> {
        let mut count = 0;
        while count < enough {
            let Some(keys) = self.next_page(side)? else { break };
            count += keys.len() as u64;
        }
        Ok(count)
    }
}

fn odd() -> Fault {
    Fault::Fatal("A node lists its keys in an unknown way.".into())
}
