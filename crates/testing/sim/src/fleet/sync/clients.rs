//! Clients that append, read, pop and listen, and keep account of all that they are told.
//!
//! ```text
//!     {tag}era        APPEND of a token: alone, in a pipeline, in a script, or in a transaction with one of the next two
//!     {tag}era:queue  RPUSH of "key token"; a client waits there with BLPOP
//!     news            PUBLISH of "key token"; a client has subscribed
//! ```
//!
//! Clients reach every host, also one that is cut off. Each stays with a node until that fails it. The keys change with each
//! *era*, so that values stay short.

use crate::fleet::connection::Connection;
use crate::fleet::host::{Host, moved_to};
use crate::model::Answer;
use history_check::{Event, Token, Told};
use runtime::simulated::World;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The number of hash tags in each third of the slots.
const TAGS_OF_SHARD: usize = 3;
/// The longest pause of a client between two requests, microseconds: usually, and around a fault.
const CALM_US: u64 = 120_000;
const BUSY_US: u64 = 3_000;
const SCRIPT: &str = "return redis.call('APPEND', KEYS[1], ARGV[1])";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Job {
    Writes,
    Reads,
    Pops,
    Listens,
    /// Sends one request that a plot has made, and ends.
    Aims,
}

/// What a reply tells.
enum Meaning {
    Nothing,
    /// The reply to an APPEND, or to the script or transaction that begins with it.
    Appended(String, Token),
    Read(String),
    Popped,
}

type Request = Vec<(Vec<String>, Meaning)>;

fn command(arguments: &[&str], meaning: Meaning) -> (Vec<String>, Meaning) {
    (arguments.iter().map(|argument| argument.to_string()).collect(), meaning)
}

/// What all clients share.
#[derive(Default)]
pub(in crate::fleet) struct Account {
    /// The hash tags, each with its slot.
    pub tags: Vec<(u64, u16)>,
    /// The indexes of the tags that get most requests.
    pub focus: Vec<usize>,
    /// A host that gets no writes. So its reads do not wait for any.
    pub shunned: Option<usize>,
    /// The history of each key.
    pub events: BTreeMap<String, Vec<Event>>,
    /// The elements that BLPOP has given. Each of them has left its queue for good.
    pub popped: BTreeSet<String>,
    era: u32,
    last_token: u32,
    busy_until_us: u64,
}

impl Account {
    /// Returns the present key of a tag.
    pub fn key(&self, tag: usize) -> String {
        format!("{{{}}}{}", self.tags[tag].0, self.era)
    }

    fn any_tag(&self, world: &World) -> usize {
        match self.focus.is_empty() || world.random_below(4) == 0 {
            true => world.random_below(self.tags.len() as u64) as usize,
            false => self.focus[world.random_below(self.focus.len() as u64) as usize],
        }
    }

    fn read(&self, tag: usize) -> Request {
        vec![command(&["GET", &self.key(tag)], Meaning::Read(self.key(tag)))]
    }

    fn write(&mut self, world: &World, tag: usize) -> Request {
        self.last_token += 1;
        let (key, token) = (self.key(tag), Token(self.last_token));
        let (text, appended) = (token.to_string(), Meaning::Appended(key.clone(), token));
        let (queue, note) = (format!("{key}:queue"), format!("{key} {text}"));
        let second: &[&str] = match world.random_below(12) {
            0 => &["RPUSH", &queue, &note],
            1 => &["PUBLISH", "news", &note],
            2 => return vec![command(&["EVAL", SCRIPT, "1", &key, &text], appended)],
            _ => return vec![command(&["APPEND", &key, &text], appended)],
        };
        let queued =
            [&["MULTI"], &["APPEND", &key, &text][..], second].map(|it| command(it, Meaning::Nothing));
        queued.into_iter().chain([command(&["EXEC"], appended)]).collect()
    }
}

struct Client {
    job: Job,
    /// The host of each tag, as far as this client knows.
    homes: BTreeMap<usize, usize>,
    link: Option<(usize, Connection)>,
    /// The tag of the last command.
    tag: usize,
    /// The meanings of the replies that have not come.
    awaited: VecDeque<Meaning>,
    sent_us: u64,
    /// When the next request is sent, or the last one is given up, microseconds.
    due_us: u64,
}

/// All clients of a run. There are none until the first era.
#[derive(Default)]
pub(in crate::fleet) struct Clients {
    all: Vec<Client>,
    pub account: Account,
}

impl Clients {
    pub fn new(world: &World) -> Clients {
        let tags = (0..3 * TAGS_OF_SHARD).map(|number| {
            let tags = std::iter::repeat_with(|| world.random_below(1_000_000));
            let mut tags = tags.map(|tag| (tag, slot::slot_of(tag.to_string().as_bytes()).get()));
            tags.find(|(_, slot)| usize::from(*slot) * 3 / 16384 == number % 3).expect("it does not end")
        });
        Clients { all: Vec::new(), account: Account { tags: tags.collect(), ..Account::default() } }
    }

    /// Starts new clients, which use new keys.
    pub fn begin_era(&mut self, world: &World) {
        self.stop();
        self.account.era += 1;
        let jobs = [Job::Writes, Job::Writes, Job::Writes, Job::Reads, Job::Reads, Job::Pops, Job::Listens];
        self.all = jobs.map(|job| Client::new(job, world)).into();
    }

    /// Closes all connections.
    pub fn stop(&mut self) {
        for mut client in self.all.drain(..) {
            client.hang_up(&mut self.account);
        }
    }

    /// Lets the clients send far more often, for so many microseconds.
    pub fn hurry(&mut self, world: &World, us: u64) {
        self.account.busy_until_us = world.now_us() + us;
        let idle =
            self.all.iter_mut().filter(|client| client.awaited.is_empty() && client.job != Job::Listens);
        idle.for_each(|client| client.due_us = world.now_us() + world.random_below(BUSY_US));
    }

    /// Sends a host a write, or a read, of each tag in the focus. Each has a connection of its own.
    pub fn aim(&mut self, world: &World, hosts: &[Host], host: usize, writes: bool) {
        for tag in self.account.focus.clone() {
            let request = if writes { self.account.write(world, tag) } else { self.account.read(tag) };
            let mut client = Client::new(Job::Aims, world);
            client.send(world, hosts, host, request);
            self.all.push(client);
        }
    }

    /// Gives each client a turn. Returns whether something happened.
    pub fn turn(&mut self, world: &World, hosts: &[Host]) -> bool {
        let turns = self.all.iter_mut().map(|client| client.turn(world, hosts, &mut self.account));
        let happened = turns.fold(false, |any, happened| any | happened);
        self.all.retain(|client| client.job != Job::Aims || !client.awaited.is_empty());
        happened
    }

    /// Returns when a client wants its next turn, microseconds.
    pub fn deadline_us(&self) -> Option<u64> {
        self.all.iter().map(|client| client.due_us).min()
    }
}

impl Client {
    fn new(job: Job, world: &World) -> Client {
        let (homes, awaited) = Default::default();
        Client { job, homes, link: None, tag: 0, awaited, sent_us: 0, due_us: world.now_us() }
    }

    fn turn(&mut self, world: &World, hosts: &[Host], account: &mut Account) -> bool {
        let (now_us, was_waiting) = (world.now_us(), !self.awaited.is_empty());
        if !was_waiting && self.job != Job::Listens && now_us < self.due_us {
            return false;
        }
        while let Some((host, answer)) =
            self.link.as_mut().and_then(|(host, link)| Some((*host, link.answer()?)))
        {
            self.learn(answer, host, hosts, now_us, account);
        }
        let is_over = self.link.as_ref().is_some_and(|(_, link)| link.is_over());
        if is_over || !self.awaited.is_empty() && now_us >= self.due_us {
            self.hang_up(account);
        }
        if was_waiting && self.awaited.is_empty() && self.job != Job::Listens {
            self.pause(world, account);
        } else if self.awaited.is_empty() && now_us >= self.due_us && self.job != Job::Aims {
            let (host, request) = self.plan(world, hosts.len(), account);
            self.send(world, hosts, host, request);
            if self.link.is_none() {
                self.homes.retain(|_, home| *home != host);
                self.pause(world, account);
            }
            return true;
        }
        false
    }

    fn pause(&mut self, world: &World, account: &Account) {
        let longest_us = if world.now_us() < account.busy_until_us { BUSY_US } else { CALM_US };
        self.due_us = world.now_us() + 1 + world.random_below(longest_us);
    }

    /// Returns the next request, and its host.
    fn plan(&mut self, world: &World, hosts: usize, account: &mut Account) -> (usize, Request) {
        self.tag = account.any_tag(world);
        // Now and then a client forgets, so that a node which wrongly serves a slot is asked.
        let home = self.homes.get(&self.tag).copied().filter(|_| world.random_below(16) != 0);
        let mut host = home.unwrap_or_else(|| world.random_below(hosts as u64) as usize);
        if account.shunned == Some(host) && self.job != Job::Reads {
            host = (host + 1 + world.random_below(hosts as u64 - 1) as usize) % hosts;
        }
        self.homes.insert(self.tag, host);
        let request = match self.job {
            Job::Listens => {
                self.link = None;
                vec![command(&["SUBSCRIBE", "news"], Meaning::Nothing)]
            }
            Job::Pops => {
                vec![command(&["BLPOP", &format!("{}:queue", account.key(self.tag)), "0.3"], Meaning::Popped)]
            }
            Job::Reads if world.random_below(8) == 0 => {
                [command(&["READONLY"], Meaning::Nothing)].into_iter().chain(account.read(self.tag)).collect()
            }
            _ => {
                let more = world.random_below(2) * world.random_below(5);
                let others = (0..more).map(|_| account.any_tag(world));
                let tags: Vec<usize> = others.filter(|tag| self.homes.get(tag) == Some(&host)).collect();
                let one = |tag| match self.job == Job::Writes && world.random_below(4) != 0 {
                    true => account.write(world, tag),
                    false => account.read(tag),
                };
                tags.into_iter().chain([self.tag]).flat_map(one).collect()
            }
        };
        (host, request)
    }

    fn send(&mut self, world: &World, hosts: &[Host], host: usize, request: Request) {
        if self.link.as_ref().is_none_or(|(linked, _)| *linked != host) {
            self.link =
                Connection::open(world, None, hosts[host].address_for_clients()).map(|link| (host, link));
        }
        let Some((_, link)) = &mut self.link else { return };
        link.send_all(request.iter().map(|(command, _)| &command[..]));
        self.awaited = request.into_iter().map(|(_, meaning)| meaning).collect();
        // Some clients give up soon, and some are still there when a fault ends.
        (self.sent_us, self.due_us) = (world.now_us(), world.now_us() + (200_000 << world.random_below(5)));
    }

    /// Closes the connection. The writes without a reply may run, or not.
    fn hang_up(&mut self, account: &mut Account) {
        let Some((node, _)) = self.link.take() else { return };
        self.homes.retain(|_, home| *home != node);
        for meaning in self.awaited.drain(..) {
            if let Meaning::Appended(key, token) = meaning {
                let event =
                    Event { told: Told::Unknown(token), node, sent: self.sent_us, answered: u64::MAX };
                account.events.entry(key).or_default().push(event);
            }
        }
    }

    /// Notes what a reply or a message tells. Panics if it cannot be right.
    fn learn(&mut self, answer: Answer, node: usize, hosts: &[Host], now_us: u64, account: &mut Account) {
        if let (Answer::Error(error), true) = (&answer, self.awaited.len() == 1) {
            assert!(!error.starts_with("ASK"), "host {node} answers {error}, and no slot moves key by key");
            self.homes.remove(&self.tag);
            self.homes.extend(moved_to(error, hosts).map(|host| (self.tag, host)));
        }
        let (key, told) = match (self.awaited.pop_front(), &answer) {
            (Some(Meaning::Appended(key, token)), Answer::Error(_)) => (key, Told::Refused(token)),
            (Some(Meaning::Nothing), _) | (Some(_), Answer::Error(_)) => return,
            (Some(Meaning::Appended(key, token)), _) => (key, Told::Appended(token, length(&answer))),
            (Some(Meaning::Read(key)), Answer::Bulk(value)) => {
                (key, Told::read(value.as_deref().unwrap_or("")))
            }
            (Some(Meaning::Popped), Answer::Bulk(None)) => return,
            (meaning @ (Some(Meaning::Popped) | None), Answer::Array(items)) => {
                let Some(Answer::Bulk(Some(note))) = items.last() else { panic!("{answer:?} has no note") };
                let is_new = meaning.is_none() || account.popped.insert(note.clone());
                assert!(is_new, "a pop is lost: host {node} gives {note} once more");
                let (key, token) = note.split_once(' ').expect("a note has a key and a token");
                (key.to_owned(), Told::Heard(history_check::tokens(token).next().expect("it is one")))
            }
            _ => panic!("a reply is wrong: host {node} sends {answer:?}"),
        };
        account.events.entry(key).or_default().push(Event {
            told,
            node,
            sent: self.sent_us,
            answered: now_us,
        });
    }
}

/// Returns the reply to an APPEND, which may be the first command of a transaction.
fn length(answer: &Answer) -> usize {
    match answer {
        Answer::Integer(length) => *length as usize,
        Answer::Array(items) => length(&items[0]),
        _ => panic!("a reply is wrong: APPEND is answered with {answer:?}"),
    }
}
