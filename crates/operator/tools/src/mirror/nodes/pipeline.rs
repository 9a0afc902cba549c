//! Commands for several nodes, which are sent together. Each command has a tag that comes back with its reply.
//!
//! Every tag gets a reply, in the order of the commands. A broken connection is an error reply with the code [`LOST`].

use super::Side;
use crate::mirror::fault::{LOST, NO_DATABASE, concerns_node, is_passing};
use resp::{Response, write_command};
use std::error::Error;

pub struct Pipeline<T> {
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
        Pipeline { lanes: Vec::new(), awaited: Vec::new(), transaction: None }
    }
}

impl<T> Pipeline<T> {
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
            self.lanes.resize_with(node + 1, Lane::default);
        }
        let lane = &mut self.lanes[node];
        if lane.database != database {
            write_command(&mut lane.bytes, ["SELECT", &database.to_string()]);
            (lane.database, lane.highest_database) = (database, lane.highest_database.max(database));
            self.awaited.push((node, database, Awaited::Select));
        }
    }

    /// Sends all commands, and calls `each` with their replies.
    pub fn run(mut self, side: &mut Side, mut each: impl FnMut(T, Response)) {
        self.end();
        (0..self.lanes.len()).for_each(|node| self.select(node, 0));
        for (node, lane) in self.lanes.iter_mut().enumerate().filter(|(_, lane)| !lane.bytes.is_empty()) {
            lane.failure = match side.trouble() {
                Some(why) => Some(format!("{LOST} {why}")),
                None => {
                    lane.send(side, node).unwrap_or_else(|error| Some(lose(side, node, &error.to_string())))
                }
            };
        }
        for (node, database, awaited) in self.awaited {
            let lane = &mut self.lanes[node];
            match (awaited, lane.read(side, node, database)) {
                (Awaited::Select, Response::Error(error)) if lane.failure.is_none() => {
                    side.spoil(node);
                    lane.failure = Some(lose(side, node, &error));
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
    /// Sends the commands. Returns an error reply instead if a SELECT would fail, and leave them in another database.
    fn send(&mut self, side: &mut Side, node: usize) -> Result<Option<String>, Box<dyn Error>> {
        let connection = side.connection(node).ok_or("not connected")?;
        if self.highest_database > connection.highest_database {
            match connection.client.try_call(&["SELECT", &self.highest_database.to_string()])? {
                Response::Error(error) if error.starts_with("ERR") => {
                    return Ok(Some(format!("{NO_DATABASE} {error}")));
                }
                Response::Error(error) => return Ok(Some(error)),
                _ => connection.client.call(&["SELECT", "0"])?,
            };
            connection.highest_database = self.highest_database;
        }
        connection.client.send(&std::mem::take(&mut self.bytes)).map(|()| None)
    }

    fn read(&mut self, side: &mut Side, node: usize, database: u64) -> Response {
        match &self.failure {
            Some(error) if is_passing(error) || database == self.highest_database => {
                return Response::Error(error.clone());
            }
            Some(_) => return Response::Error("TRYAGAIN another database is missing".into()),
            None => {}
        }
        let is_valkey = side.nodes()[node].formats.is_valkey;
        let connection = side.connection(node).expect("a lane without a failure has its connection");
        let nudged = if is_valkey { connection.client.nudge() } else { Ok(()) };
        match nudged.and_then(|()| connection.client.read_any_length()) {
            Ok(Response::Error(error)) if concerns_node(&error) => {
                side.set_trouble(&format!("{} answers: {error}", side.nodes()[node].address));
                Response::Error(error)
            }
            Ok(reply) => reply,
            Err(error) => Response::Error(self.failure.insert(lose(side, node, &error.to_string())).clone()),
        }
    }
}

/// Closes a connection, and returns the error that stands for its replies.
fn lose(side: &mut Side, node: usize, why: &str) -> String {
    side.disconnect(node, why);
    format!("{LOST} {why}")
}
