//! Commands for several nodes, which are sent together. Each command has a tag that comes back with its reply.
//!
//! Every tag gets a reply, in the order of the commands. A broken connection is an error reply with the code [`LOST`].

use crate::client::Client;
use crate::error_codes::{LOST, is_passing};
use resp::{Response, write_command};
use std::error::Error;

/// The numbered nodes to which a pipeline is sent.
pub trait Nodes {
    /// Returns the error reply that stands for all replies of a node, if the node cannot take commands for databases up to this
    /// one. Fails if its connection is broken.
    fn refusal(&mut self, _node: usize, _highest_database: u64) -> Result<Option<String>, Box<dyn Error>> {
        Ok(None)
    }

    /// Returns the connection to a node that has not refused, and whether that node is Valkey.
    fn link(&mut self, node: usize) -> (&mut Client, bool);

    /// Takes note of an error reply.
    fn handle_error(&mut self, _node: usize, _error: &str) {}

    /// Notes that a SELECT has failed, so that commands may have run in a wrong database. The connection is lost afterwards.
    fn handle_wrong_database(&mut self, _node: usize) {}

    /// Notes that a connection cannot be used any more.
    fn handle_loss(&mut self, node: usize, why: &str);

    /// Returns why no node is to be waited for any more, if that is so. All replies that are left are then lost.
    fn given_up(&self) -> Option<&str> {
        None
    }
}

pub struct Pipeline<T> {
    /// The database that the connections have selected before and after the pipeline.
    database: u64,
    lanes: Vec<Lane>,
    /// The node and the database of each reply that will come.
    awaited: Vec<(usize, u64, Awaited<T>)>,
    /// The node, the database and the tags of the open transaction.
    transaction: Option<(usize, u64, Vec<T>)>,
}

/// The commands for one node.
#[derive(Default)]
struct Lane {
    bytes: Vec<u8>,
    database: u64,
    highest_database: u64,
    /// The error that stands for all replies which will not come.
    failure: Option<String>,
}

enum Awaited<T> {
    Select,
    Queued,
    Reply(T),
    Exec(Vec<T>),
}

impl<T> Default for Pipeline<T> {
    fn default() -> Pipeline<T> {
        Pipeline::in_database(0)
    }
}

impl<T> Pipeline<T> {
    /// Returns a pipeline for connections that have selected this database. The default is database 0.
    pub fn in_database(database: u64) -> Pipeline<T> {
        Pipeline { database, lanes: Vec::new(), awaited: Vec::new(), transaction: None }
    }

    /// Returns the buffer to which the caller appends exactly one command. In a transaction, the node and the database are
    /// those of [`Pipeline::begin`].
    pub fn push(&mut self, node: usize, database: u64, tag: T) -> &mut Vec<u8> {
        match &mut self.transaction {
            Some((.., tags)) => {
                tags.push(tag);
                self.expect(node, database, Awaited::Queued)
            }
            None => self.expect(node, database, Awaited::Reply(tag)),
        }
    }

    /// Ends the open transaction, and begins another one.
    pub fn begin(&mut self, node: usize, database: u64) {
        self.end();
        write_command(self.expect(node, database, Awaited::Queued), ["MULTI"]);
        self.transaction = Some((node, database, Vec::new()));
    }

    /// Ends the open transaction, if there is one.
    pub fn end(&mut self) {
        if let Some((node, database, tags)) = self.transaction.take() {
            write_command(self.expect(node, database, Awaited::Exec(tags)), ["EXEC"]);
        }
    }

    fn expect(&mut self, node: usize, database: u64, awaited: Awaited<T>) -> &mut Vec<u8> {
        self.select(node, database);
        self.awaited.push((node, database, awaited));
        &mut self.lanes[node].bytes
    }

    fn select(&mut self, node: usize, database: u64) {
        if self.lanes.len() <= node {
            self.lanes.resize_with(node + 1, || Lane { database: self.database, ..Lane::default() });
        }
        let lane = &mut self.lanes[node];
        if lane.database != database {
            write_command(&mut lane.bytes, ["SELECT", &database.to_string()]);
            (lane.database, lane.highest_database) = (database, lane.highest_database.max(database));
            self.awaited.push((node, database, Awaited::Select));
        }
    }

    /// Sends all commands, and calls `each` with their replies.
    pub fn run(mut self, nodes: &mut impl Nodes, mut each: impl FnMut(T, Response)) {
        self.end();
        (0..self.lanes.len()).for_each(|node| self.select(node, self.database));
        for (node, lane) in self.lanes.iter_mut().enumerate().filter(|(_, lane)| !lane.bytes.is_empty()) {
            lane.failure =
                lane.send(nodes, node).unwrap_or_else(|error| Some(lose(nodes, node, &error.to_string())));
        }
        for (node, database, awaited) in self.awaited {
            let lane = &mut self.lanes[node];
            match (awaited, lane.read(nodes, node, database)) {
                (Awaited::Select, Response::Error(error)) if lane.failure.is_none() => {
                    nodes.handle_wrong_database(node);
                    lane.failure = Some(lose(nodes, node, &error));
                }
                (Awaited::Select | Awaited::Queued, _) => {}
                (Awaited::Reply(tag), reply) => each(tag, reply),
                (Awaited::Exec(tags), Response::Array(replies)) if replies.len() == tags.len() => {
                    tags.into_iter().zip(replies).for_each(|(tag, reply)| each(tag, reply))
                }
                (Awaited::Exec(tags), reply) => {
                    let error = if reply == Response::Null {
                        "TRYAGAIN a watched key has changed"
                    } else {
                        "EXECABORT"
                    };
                    tags.into_iter().for_each(|tag| each(tag, Response::Error(error.into())))
                }
            }
        }
    }
}

impl Lane {
    /// Sends the commands, or returns the node's refusal.
    fn send(&mut self, nodes: &mut impl Nodes, node: usize) -> Result<Option<String>, Box<dyn Error>> {
        if let Some(why) = nodes.given_up() {
            return Ok(Some(format!("{LOST} {why}")));
        }
        match nodes.refusal(node, self.highest_database)? {
            None => nodes.link(node).0.send(&std::mem::take(&mut self.bytes)).map(|()| None),
            refusal => Ok(refusal),
        }
    }

    fn read(&mut self, nodes: &mut impl Nodes, node: usize, database: u64) -> Response {
        if let Some(why) = nodes.given_up() {
            return Response::Error(format!("{LOST} {why}"));
        }
        match &self.failure {
            Some(error) if is_passing(error) || database == self.highest_database => {
                return Response::Error(error.clone());
            }
            Some(_) => return Response::Error("TRYAGAIN another database is missing".into()),
            None => {}
        }
        let (client, is_valkey) = nodes.link(node);
        let nudged = if is_valkey { client.nudge() } else { Ok(()) };
        match nudged.and_then(|()| client.read_any_length()) {
            Ok(Response::Error(error)) => {
                nodes.handle_error(node, &error);
                Response::Error(error)
            }
            Ok(reply) => reply,
            Err(error) => Response::Error(self.failure.insert(lose(nodes, node, &error.to_string())).clone()),
        }
    }
}

/// Closes a connection, and returns the error that stands for its replies.
fn lose(nodes: &mut impl Nodes, node: usize, why: &str) -> String {
    nodes.handle_loss(node, why);
    format!("{LOST} {why}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Login;
    use crate::transport::Transport;
    use std::net::TcpListener;
    use std::time::Duration;

    /// Nodes that never answer. The first loss ends all work, as in a restore.
    struct Silent {
        clients: Vec<Client>,
        losses: Vec<String>,
    }

    impl Nodes for Silent {
        fn link(&mut self, node: usize) -> (&mut Client, bool) {
            (&mut self.clients[node], false)
        }

        fn handle_loss(&mut self, _: usize, why: &str) {
            self.losses.push(why.to_owned());
        }

        fn given_up(&self) -> Option<&str> {
            self.losses.first().map(String::as_str)
        }
    }

    #[test]
    fn no_further_node_is_waited_for_after_the_caller_has_given_up() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string().parse().unwrap();
        let (mut nodes, mut pipeline) =
            (Silent { clients: Vec::new(), losses: Vec::new() }, Pipeline::default());
        for node in 0..3 {
            nodes
                .clients
                .push(Client::connect(&address, &Login::new(None, None, Transport::default())).unwrap());
            nodes.clients[node].set_patience(Duration::from_millis(10)).unwrap();
            write_command(pipeline.push(node, 0, node), ["PING"]);
        }
        let mut lost = Vec::new();
        pipeline.run(&mut nodes, |node, reply| {
            lost.extend(matches!(reply, Response::Error(error) if error.starts_with(LOST)).then_some(node))
        });
        assert_eq!((lost, nodes.losses.len()), (vec![0, 1, 2], 1));
    }
}
