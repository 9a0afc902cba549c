//! Clients that know no cluster. Each stays with the plain port of one host for as long as its connection lasts.
//!
//! 1. No command runs twice: a key of a connection is never longer than all that was sent for it.
//! 2. While the cluster is calm, there is no error and no connection ends. Each write runs, and the subscriber gets each message once.

use super::connection::Connection;
use super::host::{BALLAST, Host, PLAIN_PORT};
use crate::model::Answer;
use runtime::simulated::World;
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::net::SocketAddr;

const SCRIPT: &str = "return redis.call('APPEND', KEYS[1], 'x')";
/// The longest pause between two requests, microseconds: around a hand-over, and among faults.
const PAUSES_US: (u64, u64) = (4_000, 300_000);
/// How long a guest waits for a reply.
const PATIENCE_US: u64 = 12_000_000;

type Command = (Vec<String>, Meaning);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meaning {
    Nothing,
    Loaded,
    Subscribed,
    Appended,
    /// The reply to a transaction with an APPEND and a PUBLISH.
    Executed,
    Published,
}

#[derive(Default)]
struct Guest {
    listens: bool,
    link: Option<Connection>,
    key: String,
    script: String,
    /// The requests that are still to be sent, each after a pause.
    planned: VecDeque<Vec<Command>>,
    awaited: VecDeque<Meaning>,
    /// How many APPENDs were answered.
    appended: i64,
    due_us: u64,
}

/// What all guests share.
#[derive(Default)]
struct Board {
    is_calm: bool,
    /// Whether the guests begin nothing new.
    is_closing: bool,
    /// What earlier guests have published may still be on its way, so these have a channel of their own.
    channel: String,
    has_listener: bool,
    connections: u64,
    published: u64,
    heard: u64,
}

/// All guests of a run. There are none until [`Guests::begin`].
#[derive(Default)]
pub(super) struct Guests {
    all: Vec<Guest>,
    board: Board,
}

impl Guests {
    /// Starts new guests, with new keys.
    pub fn begin(&mut self, is_calm: bool) {
        let connections = self.board.connections;
        self.board =
            Board { is_calm, connections, channel: format!("guests:{connections}"), ..Board::default() };
        self.all = (0..5).map(|number| Guest { listens: number == 0, ..Guest::default() }).collect();
    }

    /// Lets the guests finish their requests.
    pub fn close(&mut self) {
        self.board.is_closing = true;
    }

    /// Returns what a calm run is still waiting for.
    pub fn lacks(&self) -> Option<String> {
        let Board { published, heard, .. } = self.board;
        match self.all.iter().find(|guest| !guest.awaited.is_empty() || !guest.planned.is_empty()) {
            Some(guest) => Some(format!("a guest waits for {:?} of {}", guest.awaited, guest.key)),
            None => (published != heard)
                .then(|| format!("a subscriber has heard {heard} of {published} messages")),
        }
    }

    pub fn stop(&mut self) {
        self.all.clear();
    }

    /// Gives each guest a turn. Returns whether something happened, and fails if a rule is broken.
    pub fn turn(&mut self, world: &World, hosts: &[Host]) -> Result<bool, String> {
        self.all.iter_mut().try_fold(false, |any, guest| Ok(guest.turn(world, hosts, &mut self.board)? | any))
    }

    /// Returns when a guest wants its next turn, microseconds.
    pub fn deadline_us(&self) -> Option<u64> {
        self.all.iter().map(|guest| guest.due_us).min()
    }
}

impl Guest {
    fn turn(&mut self, world: &World, hosts: &[Host], board: &mut Board) -> Result<bool, String> {
        let (now_us, was_waiting) = (world.now_us(), !self.awaited.is_empty());
        while let Some(answer) = self.link.as_mut().and_then(Connection::answer) {
            self.learn(answer, board)?;
        }
        if self.link.as_ref().is_some_and(Connection::is_over)
            || !self.awaited.is_empty() && now_us >= self.due_us
        {
            self.hang_up("has lost its connection, or its patience", board)?;
        }
        if !self.awaited.is_empty() || !was_waiting && now_us < self.due_us {
            return Ok(false);
        }
        self.due_us = now_us + 1 + world.random_below(if board.is_calm { PAUSES_US.0 } else { PAUSES_US.1 });
        if was_waiting {
            return Ok(false);
        }
        if self.link.is_none() {
            self.connect(world, hosts, board);
        } else if self.planned.is_empty()
            && !self.listens
            && !board.is_closing
            && (board.has_listener || !board.is_calm)
        {
            self.plan(world, &board.channel);
        }
        let (Some(link), Some(request)) = (&mut self.link, self.planned.pop_front()) else {
            return Ok(false);
        };
        link.send_all(request.iter().map(|(words, _)| &words[..]));
        (self.awaited, self.due_us) =
            (request.into_iter().map(|(_, meaning)| meaning).collect(), now_us + PATIENCE_US);
        Ok(true)
    }

    fn connect(&mut self, world: &World, hosts: &[Host], board: &mut Board) {
        let host = &hosts[world.random_below(hosts.len() as u64) as usize];
        board.connections += 1;
        self.link = Connection::open(world, None, SocketAddr::new(host.id.ip(), PLAIN_PORT));
        (self.key, self.appended) = (format!("{BALLAST}{}", board.connections), 0);
        let first = match self.listens {
            true => command(&["SUBSCRIBE", &board.channel], Meaning::Subscribed),
            false => command(&["SCRIPT", "LOAD", SCRIPT], Meaning::Loaded),
        };
        self.planned = [vec![command(&["SELECT", "1"], Meaning::Nothing), first]].into();
    }

    fn plan(&mut self, world: &World, channel: &str) {
        let (key, simple) = (&*self.key, |words: &[&str]| command(words, Meaning::Nothing));
        let append = || command(&["APPEND", key, "x"], Meaning::Appended);
        let publish = || command(&["PUBLISH", channel, "x"], Meaning::Published);
        self.planned = match world.random_below(8) {
            0..=1 => {
                let queued = [&["MULTI"], &["APPEND", key, "x"][..], &["PUBLISH", channel, "x"]].map(simple);
                queued.into_iter().chain([command(&["EXEC"], Meaning::Executed)]).map(|it| vec![it]).collect()
            }
            2 => [vec![command(&["EVALSHA", &self.script, "1", key], Meaning::Appended)]].into(),
            3 => [vec![append(), simple(&["BLPOP", "none", "nothing", "0.05"]), append()]].into(),
            4 => [vec![
                simple(&["MGET", key, "a", "b"]),
                append(),
                simple(&["EXISTS", "c", "d"]),
                publish(),
                append(),
            ]]
            .into(),
            5 => [vec![publish()]].into(),
            _ => [vec![append()]].into(),
        };
    }

    fn hang_up(&mut self, what: &str, board: &Board) -> Result<(), String> {
        self.link = None;
        self.awaited.clear();
        match board.is_calm {
            true => Err(format!("the guest with {} {what}", self.key)),
            false => Ok(()),
        }
    }

    fn learn(&mut self, answer: Answer, board: &mut Board) -> Result<(), String> {
        match (self.awaited.pop_front(), &answer) {
            (_, Answer::Error(error)) => self.hang_up(&format!("gets the error {error}"), board)?,
            (Some(Meaning::Nothing), _) => {}
            (Some(Meaning::Loaded), Answer::Bulk(Some(name))) => self.script.clone_from(name),
            (Some(Meaning::Subscribed), Answer::Array(_)) => board.has_listener = true,
            (Some(Meaning::Appended), Answer::Integer(length)) => self.note_length(*length, board)?,
            (Some(Meaning::Executed), Answer::Array(items)) => match items[..] {
                [Answer::Integer(length), Answer::Integer(_)] => {
                    board.published += 1;
                    self.note_length(length, board)?
                }
                _ => return Err(format!("a guest gets a wrong reply: {answer:?} for EXEC")),
            },
            (Some(Meaning::Published), Answer::Integer(_)) => board.published += 1,
            (None, Answer::Array(_)) if self.listens => board.heard += 1,
            (meaning, _) => return Err(format!("a guest gets a wrong reply: {answer:?} for {meaning:?}")),
        }
        Ok(())
    }

    fn note_length(&mut self, length: i64, board: &Board) -> Result<(), String> {
        self.appended += 1;
        match length.cmp(&self.appended) {
            Ordering::Greater => {
                Err(format!("a command has run twice: {} has {length} bytes of {}", self.key, self.appended))
            }
            Ordering::Less => self.hang_up("has lost a write", board),
            Ordering::Equal => Ok(()),
        }
    }
}

fn command(words: &[&str], meaning: Meaning) -> Command {
    (words.iter().map(|word| word.to_string()).collect(), meaning)
}
