//! A client that writes, follows redirections, tries again after a timeout, and remembers the acknowledged values.
//!
//! A writer overwrites some keys on all primaries, or it adds new keys to one slot. `request.rs` has the keys and the commands.

use super::connection::Connection;
use super::host::Host;
use super::request::{GROUPS, Keys, Meaning, Request, command, is_single};
use super::settings::Settings;
use crate::model::Answer;
use runtime::simulated::World;
use std::collections::{BTreeMap, VecDeque};

/// How long a writer waits for its answers, microseconds.
const PATIENCE_US: u64 = 2_000_000;
/// The same for a writer that adds keys. Its slot counts as not served after two seconds without a write.
const ADDING_PATIENCE_US: u64 = 1_000_000;

/// A write that a host has acknowledged.
#[derive(Debug)]
pub(super) struct Write {
    pub value: u64,
    pub host: usize,
    pub at_us: u64,
}

/// A request that is not answered yet.
struct Asked {
    /// The meanings of the replies that have not come.
    awaited: VecDeque<Meaning>,
    /// The groups that have got the value of this request.
    done: Vec<usize>,
    sent_us: u64,
}

/// A connection to a host.
struct Link {
    host: usize,
    connection: Connection,
    /// The last acknowledged value of each key that is not known to be on the disk, and when it was sent.
    unsynced: BTreeMap<String, (u64, u64)>,
}

/// A client that writes.
pub(super) struct Writer {
    keys: Keys,
    /// The command that waits until writes are on the disk, and one in how many requests ends with it.
    sync: (&'static [&'static str], u64),
    /// The pause after each answer, microseconds. A writer that adds keys draws each pause up to this length.
    pub pause_us: u64,
    patience_us: u64,
    /// The value of the last request. Each value is greater than all before.
    value: u64,
    asked: Option<Asked>,
    /// A group whose next write has to go to this host (ASK).
    redirected: Option<(usize, usize)>,
    link: Option<Link>,
    /// The host of each group, as the last reply told it.
    known: BTreeMap<usize, usize>,
    pause_until_us: u64,
    /// The acknowledged writes to each key, in their order.
    pub written: BTreeMap<String, Vec<Write>>,
    is_stopped: bool,
}

impl Writer {
    pub fn new(world: &World, number: usize, pause_us: u64, settings: &Settings) -> Writer {
        Writer {
            keys: Keys {
                writer: number,
                is_cluster: settings.is_cluster,
                database: (settings.databases > 1).then_some(number % settings.databases),
                tag: None,
            },
            sync: match settings.appendfsync {
                Some(_) => (&["WAITAOF", "1", "0", "1200"], 32),
                None => (&["SAVE"], 256),
            },
            pause_us,
            patience_us: PATIENCE_US,
            value: 0,
            asked: None,
            redirected: None,
            link: None,
            known: BTreeMap::new(),
            pause_until_us: world.now_us(),
            written: BTreeMap::new(),
            is_stopped: false,
        }
    }

    /// Returns a writer that adds keys with this hash tag. Their slot must not move key by key.
    pub fn adding(world: &World, tag: u64, database: usize, settings: &Settings) -> Writer {
        let mut writer = Writer::new(world, 0, 0, settings);
        (writer.keys.tag, writer.keys.database) = (Some(tag), Some(database));
        Writer { patience_us: ADDING_PATIENCE_US, ..writer }
    }

    /// Returns the slot of the first group. A writer that adds keys has no other one.
    pub fn slot(&self) -> u16 {
        slot::slot_of(self.keys.of(0, 0)[0].as_bytes()).get()
    }

    fn adds_keys(&self) -> bool {
        self.keys.tag.is_some()
    }

    /// Stops writing, and closes the connection.
    pub fn stop(&mut self) {
        self.is_stopped = true;
        self.asked = None;
        self.link = None;
    }

    pub fn deadline_us(&self) -> u64 {
        match &self.asked {
            _ if self.is_stopped => u64::MAX,
            Some(asked) => asked.sent_us + self.patience_us,
            None => self.pause_until_us,
        }
    }

    /// Sends the next request, or looks for the answers to the last one. Returns whether something happened. Panics if an
    /// answer is wrong.
    pub fn turn(&mut self, world: &World, hosts: &mut [Host]) -> bool {
        if self.is_stopped {
            return false;
        }
        match self.asked.take() {
            Some(asked) => self.wait(world, asked, hosts),
            None if world.now_us() >= self.pause_until_us => {
                self.value += 1;
                self.ask(world, hosts);
                true
            }
            None => false,
        }
    }

    /// Returns the next request, and its host.
    fn plan(&mut self, world: &World, hosts: usize) -> (Request, usize) {
        if let Some((group, host)) = self.redirected.take() {
            let asking = command(&["ASKING"], Meaning::Nothing);
            return ([asking].into_iter().chain(self.keys.write(group, self.value)).collect(), host);
        }
        let group = if self.adds_keys() { 0 } else { self.value as usize % GROUPS };
        let host =
            self.known.get(&group).copied().unwrap_or_else(|| world.random_below(hosts as u64) as usize);
        if self.adds_keys() {
            return (self.keys.write(group, self.value), host);
        }
        let is_there = |other: &usize| *other == group || self.known.get(other) == Some(&host);
        let mut request = match world.random_below(8) {
            0 => self.keys.pipeline(&(0..GROUPS).filter(is_there).collect::<Vec<_>>(), self.value),
            1 if is_single(group) => {
                let singles = (0..GROUPS).filter(|&other| is_single(other));
                self.keys.pipeline(&singles.filter(is_there).collect::<Vec<_>>(), self.value)
            }
            _ => self.keys.write(group, self.value),
        };
        if world.random_below(self.sync.1) == 0 {
            request.push(command(self.sync.0, Meaning::Synced));
        }
        (request, host)
    }

    fn ask(&mut self, world: &World, hosts: &[Host]) {
        let (mut request, host) = self.plan(world, hosts.len());
        if self.link.as_ref().is_none_or(|link| link.host != host || link.connection.is_over()) {
            let connection = Connection::open(world, None, hosts[host].address());
            self.link = connection.map(|connection| Link { host, connection, unsynced: BTreeMap::new() });
            if let Some(database) = self.keys.database {
                request.insert(0, command(&["SELECT", &database.to_string()], Meaning::Nothing));
            }
        }
        let Some(link) = &mut self.link else { return self.give_up(world, host) };
        link.connection.send_all(request.iter().map(|(command, _)| &command[..]));
        let awaited = request.into_iter().map(|(_, meaning)| meaning).collect();
        self.asked = Some(Asked { awaited, done: Vec::new(), sent_us: world.now_us() });
    }

    /// Forgets a host that does not answer.
    fn give_up(&mut self, world: &World, host: usize) {
        self.link = None;
        self.known.retain(|_, known| *known != host);
        self.pause_until_us = world.now_us() + self.pause_us;
    }

    /// Looks for answers. Returns whether all have come, or the writer has given up.
    fn wait(&mut self, world: &World, mut asked: Asked, hosts: &mut [Host]) -> bool {
        let mut link = self.link.take().expect("it was asked there");
        while let Some(answer) = link.connection.answer() {
            let meaning = asked.awaited.pop_front().unwrap_or_else(|| panic!("{answer:?} answers nothing"));
            match answer {
                Answer::Error(error) => self.learn_of_refusal(meaning, &error, hosts),
                answer => self.learn(world, (meaning, answer), &mut asked, &mut link, hosts),
            }
        }
        let is_over = link.connection.is_over() || world.now_us() >= asked.sent_us + self.patience_us;
        match (asked.awaited.is_empty(), is_over) {
            (true, _) => {
                let pause_us =
                    if self.adds_keys() { 1 + world.random_below(self.pause_us) } else { self.pause_us };
                (self.link, self.pause_until_us) = (Some(link), world.now_us() + pause_us);
            }
            (false, true) => self.give_up(world, link.host),
            (false, false) => (self.link, self.asked) = (Some(link), Some(asked)),
        }
        self.asked.is_none()
    }

    /// Notes a reply that is no error.
    fn learn(
        &mut self,
        world: &World,
        reply: (Meaning, Answer),
        asked: &mut Asked,
        link: &mut Link,
        hosts: &mut [Host],
    ) {
        let ok = || Answer::Status("OK".to_owned());
        let promises = &mut hosts[link.host].promises;
        match reply {
            (Meaning::Nothing | Meaning::Queued(_), Answer::Status(_)) => {}
            (Meaning::Written(group), answer)
                if answer == ok() || answer == Answer::Array(vec![ok(), ok()]) =>
            {
                asked.done.push(group);
                self.known.entry(group).or_insert(link.host);
                // Now and then a client comes that knows nothing, so that a node which wrongly serves the slot gets writes.
                if self.adds_keys() && world.random_below(8) == 0 {
                    self.known.clear();
                }
                // Added keys are looked for at the owner of their slot, and not on the disk of this host.
                let is_promised = !self.adds_keys()
                    && promises.by_each_reply_from_us.is_some_and(|from_us| asked.sent_us > from_us);
                for key in self.keys.of(group, self.value) {
                    if is_promised {
                        promises.add(&key, self.value, asked.sent_us);
                    }
                    link.unsynced.insert(key.clone(), (self.value, asked.sent_us));
                    let write = Write { value: self.value, host: link.host, at_us: world.now_us() };
                    self.written.entry(key).or_default().push(write);
                }
            }
            (Meaning::Read(group), Answer::Bulk(value))
                if !asked.done.contains(&group) || value == Some(self.value.to_string()) => {}
            (Meaning::Synced, Answer::Array(counts)) if counts.first() == Some(&Answer::Integer(0)) => {}
            (Meaning::Synced, Answer::Array(_) | Answer::Status(_)) => {
                for (key, (value, sent_us)) in std::mem::take(&mut link.unsynced) {
                    promises.add(&key, value, sent_us);
                }
            }
            (meaning, answer) => panic!(
                "a reply is wrong: host {} answers {meaning:?} of writer {} with {answer:?} at value {}",
                link.host, self.keys.writer, self.value
            ),
        }
    }

    /// Notes an error. A refused value was not written, and is not tried again. The next one goes to the host in the error.
    fn learn_of_refusal(&mut self, meaning: Meaning, error: &str, hosts: &[Host]) {
        let (Meaning::Queued(group) | Meaning::Written(group)) = meaning else { return };
        assert!(
            !(self.adds_keys() && error.starts_with("ASK")),
            "a host answers {error}, and no slot moves key by key"
        );
        let parts: Vec<&str> = error.split(' ').collect();
        let to = parts.get(2).and_then(|address| address.parse().ok());
        match (parts[0], hosts.iter().position(|host| Some(host.address()) == to)) {
            ("MOVED", Some(host)) => drop(self.known.insert(group, host)),
            ("ASK", Some(host)) => self.redirected = Some((group, host)),
            // The reply to a queued command has told why.
            ("EXECABORT", _) => {}
            _ => drop(self.known.remove(&group)),
        }
    }
}
