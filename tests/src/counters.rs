//! A cluster client that increments many keys at a time, and checks every reply.
//!
//! ```text
//!     INCR of some keys ──by node──► the count so far and one: done
//!                           ▲       MOVED, ASK: again, there
//!                           └───────────────┘        anything else: panic
//! ```
//!
//! If a write was lost or done twice, the next increment of its key has a wrong result. So one more increment of all
//! keys checks all earlier ones.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use crate::client::Client;
use crate::reply::{Value, encode};

/// How many redirections a command may get. A slot is being moved for some milliseconds for each of its keys.
const TRIES: usize = 10_000;

/// The keys of one client.
#[derive(Debug)]
pub struct Counters {
    nodes: HashMap<u16, Client>,
    keys: Vec<Counter>,
}

#[derive(Debug)]
struct Counter {
    name: String,
    count: i64,
    /// The port of the node that served the key last.
    home: u16,
}

impl Counters {
    /// Makes a client for keys that do not exist yet, in a cluster that has a node at this port.
    pub fn new(port: u16, names: impl IntoIterator<Item = String>) -> Counters {
        let keys = names.into_iter().map(|name| Counter { name, count: 0, home: port }).collect();
        Counters { nodes: HashMap::new(), keys }
    }

    /// Returns how many keys there are.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Increments the keys with these numbers by one.
    #[track_caller]
    pub fn count_up(&mut self, keys: Range<usize>) {
        // For each node the keys, and whether ASKING has to come before.
        let mut owed: BTreeMap<u16, Vec<(usize, bool)>> = BTreeMap::new();
        for key in keys {
            owed.entry(self.keys[key].home).or_default().push((key, false));
        }
        for _ in 0..TRIES {
            if owed.is_empty() {
                return;
            }
            for (&port, commands) in &owed {
                let client = self.nodes.entry(port).or_insert_with(|| Client::to_port(port));
                let args = commands.iter().flat_map(|&(key, asks)| {
                    let asking = if asks { encode(&["ASKING"]) } else { Vec::new() };
                    [asking, encode(&["INCR", &self.keys[key].name])].concat()
                });
                client.send_raw(&args.collect::<Vec<u8>>()).expect("the node takes commands");
            }
            for (port, commands) in std::mem::take(&mut owed) {
                for (key, asks) in commands {
                    if let Some((to, asks)) = self.read(port, key, asks) {
                        owed.entry(to).or_default().push((key, asks));
                    }
                }
            }
        }
        panic!("served nowhere: {owed:?}");
    }

    /// Reads a reply. If it is a redirection, returns the port to which the command has to go, and whether with ASKING.
    /// Panics on any other error, and if the count is wrong.
    #[track_caller]
    fn read(&mut self, port: u16, key: usize, asks: bool) -> Option<(u16, bool)> {
        let client = self.nodes.get_mut(&port).expect("it was asked");
        if asks {
            client.try_read().expect("a reply").ok();
        }
        let (reply, key) = (client.try_read().expect("a reply"), &mut self.keys[key]);
        let Value::Error(text) = &reply else {
            key.count += 1;
            assert_eq!(reply, Value::Integer(key.count), "{}: a write is lost or done twice", key.name);
            return None;
        };
        let to = text.rsplit(':').next().and_then(|port| port.parse().ok());
        match (text.split(' ').next(), to) {
            (Some("MOVED"), Some(to)) => {
                key.home = to;
                Some((to, false))
            }
            (Some("ASK"), Some(to)) => Some((to, true)),
            _ => panic!("{}: {text}", key.name),
        }
    }
}
