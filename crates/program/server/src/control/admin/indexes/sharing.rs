//! Decides what goes between the definitions of a node's indexes and the ledger of its cluster.
//!
//! 1. The commands of clients make entries. A primary changes what differs from its entry, by commands that its AOF and its replicas
//!    get. A replica takes definitions from its stream only.
//! 2. A definition without an entry has come from a file or a stream. A primary with slots gives it an entry that loses against
//!    every other. One without slots has brought it from another cluster, and drops it.
//! 3. A node sends its digest when it has followed the ledger. A client's reply waits for the digests of all nodes with slots and
//!    all others that are heard, or for [`PATIENCE_S`]. So the client can use its index at any primary.
//! 4. A node that is alone forgets the ledger.
//! 5. A failover undoes a change that no other ledger has. So with sync commit, a reply waits until one has it, or until the node
//!    has served for a node timeout more: then the cluster does not need the silent nodes, or they are of an older version.

use super::flushes;
use crate::messages::Membership;
use cluster::NodeId;
use ledger::{Book, Contents, Entry, Exchange, Ledger, Message};
use resp::OwnedBatch;
use state::searches::{Catalog, Changes, Kind, Meaning, Thing};
use std::collections::VecDeque;
use std::sync::Arc;

/// Rule 3, in ticks. The first may come at once.
const PATIENCE_S: u64 = 3;

/// A node's part in sharing definitions.
pub struct Sharing {
    exchange: Exchange<NodeId>,
    /// `None` until the cluster has told it.
    pub membership: Option<Membership>,
    /// The other nodes with slots, when a client last changed something.
    owners: Vec<NodeId>,
    /// Whether commands run, and whether the last ones have failed within this second.
    is_running: bool,
    rests: bool,
    /// A digest of the ledger, a catalog and a place in the cluster for which there is nothing to do.
    settled: Option<(u128, Arc<Catalog>, Membership)>,
    /// The digest that was sent within this second.
    told: Option<u128>,
    /// The last version of the changes of clients, and those whose replies wait, each with its tick.
    seen: u64,
    waiting: VecDeque<(u64, u64)>,
    ticks: u64,
    /// What the log has to be told.
    pub problems: Vec<String>,
}

impl Sharing {
    pub fn new(ledger: Ledger) -> Sharing {
        Sharing {
            exchange: Exchange::new(ledger),
            membership: None,
            owners: Vec::new(),
            is_running: false,
            rests: false,
            settled: None,
            told: None,
            seen: 0,
            waiting: VecDeque::new(),
            ticks: 0,
            problems: Vec::new(),
        }
    }

    pub fn ledger(&self) -> &Ledger {
        self.exchange.ledger()
    }

    pub fn handle_message(&mut self, from: NodeId, contents: Contents) {
        self.exchange.handle_message(from, contents);
    }

    /// A second has passed.
    pub fn handle_tick(&mut self) {
        self.exchange.handle_tick();
        (self.ticks, self.told, self.rests) = (self.ticks + 1, None, false);
    }

    /// Notes that the commands of [`Sharing::follow`] have ended.
    pub fn handle_end(&mut self, error: Option<String>) {
        (self.is_running, self.rests) = (false, error.is_some());
        let words =
            |error| format!("This node does not have the cluster's indexes, and tries again: {error}");
        self.problems.extend(error.map(words));
    }

    /// Makes the entries for the changes of clients.
    pub fn handle_changes(&mut self, changes: Changes, now_ms: u64) {
        if std::mem::replace(&mut self.seen, changes.version) < changes.version {
            self.waiting.push_back((changes.version, self.ticks));
            self.owners = changes.owners;
            let stamp = self.ledger().next_stamp(now_ms);
            let entry = |((kind, name), meaning): (Thing, Option<Meaning>)| {
                Entry::new(kind.name(), stamp, &name, meaning.map(Meaning::into_words))
            };
            let entries =
                changes.things.into_iter().map(entry).chain(flushes::entry(&changes.flushed, stamp));
            self.exchange.publish(&entries.collect::<Vec<_>>());
        }
    }

    /// Returns the commands that make a catalog what the ledger says, if there are any and they may run now. The node's data has
    /// to be loaded.
    pub fn follow(&mut self, catalog: Arc<Catalog>) -> Option<OwnedBatch> {
        let place = self.membership?;
        if place.is_alone() {
            self.exchange = Exchange::new(Ledger::new(Book::Indexes));
            return None;
        }
        let is_settled = self.settled.as_ref().is_some_and(|(digest, known, known_place)| {
            (*digest, *known_place) == (self.ledger().digest(), place) && Arc::ptr_eq(known, &catalog)
        });
        if is_settled || self.is_running || self.rests || !place.may_change_data {
            return None;
        }
        self.exchange.publish(&flushes::deletions(self.ledger()));
        let mut unknown: Vec<Thing> = catalog.things().collect();
        unknown.retain(|(kind, name)| self.ledger().find(kind.name(), name).is_none());
        if place.has_slots {
            let entry = |thing: Thing| Entry::new(thing.0.name(), 0, &thing.1, catalog.words_of(&thing));
            self.exchange.publish(&unknown.drain(..).map(entry).collect::<Vec<_>>());
        }
        let ledger = self.exchange.ledger();
        let known = [Kind::Index, Kind::Alias].into_iter().flat_map(|kind| {
            ledger.of_kind(kind.name()).map(move |entry| ((kind, entry.name().to_vec()), entry.words()))
        });
        let mut commands = OwnedBatch::new();
        for (thing, words) in known.chain(unknown.into_iter().map(|thing| (thing, None))) {
            match catalog.command_for(&thing, words) {
                Ok(command) => {
                    command.into_iter().for_each(|words| commands.push(OwnedBatch::of(&words).args(0)))
                }
                Err(why) => self.problems.push(format!(
                    "This node cannot follow the cluster's {} '{}': {why}",
                    thing.0.name(),
                    thing.1.escape_ascii()
                )),
            }
        }
        self.is_running = !commands.is_empty();
        self.settled = (!self.is_running).then(|| (ledger.digest(), catalog, place));
        self.is_running.then_some(commands)
    }

    /// Returns the messages to be sent, after [`Sharing::follow`].
    pub fn take_messages(&mut self) -> Vec<Message<NodeId>> {
        let digest = self.ledger().entries().next().map(|_| self.ledger().digest());
        if !self.is_running && digest.is_some() && std::mem::replace(&mut self.told, digest) != digest {
            self.exchange.send_digest();
        }
        self.exchange.take_messages()
    }

    /// Returns the version up to which replies may leave once the ledger is stored, if that has risen (rule 3). With sync commit,
    /// the caller gives the `node_timeout_s` (rule 5).
    pub fn take_released(&mut self, node_timeout_s: Option<u64>) -> Option<u64> {
        let is_agreed = !self.is_running && self.exchange.is_agreed_by(&self.owners);
        let lacks_copy = self.membership.filter(|place| place.knows_others && !self.exchange.has_copy());
        let is_due = |(_, tick): &mut (u64, u64)| match node_timeout_s.zip(lacks_copy) {
            Some((timeout_s, place)) => place.may_change_data && self.ticks >= *tick + PATIENCE_S + timeout_s,
            None => is_agreed || self.ticks >= *tick + PATIENCE_S,
        };
        std::iter::from_fn(|| self.waiting.pop_front_if(is_due)).last().map(|(version, _)| version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str =
        "ringslot-indexes 1\ngone-alias 9 \"old\"\nindex 7 \"i\" \"i\" \"SCHEMA\" \"t\" \"TAG\"\nend\n";
    const PRIMARY: Membership = Membership { knows_others: true, has_slots: true, may_change_data: true };

    fn with_sample(membership: Membership) -> Sharing {
        let ledger = Ledger::from_text(Book::Indexes, SAMPLE.as_bytes()).expect("version 1");
        Sharing { membership: Some(membership), ..Sharing::new(ledger) }
    }

    #[test]
    fn a_primary_follows_the_stored_ledger_before_it_sends_its_digest() {
        let mut sharing = with_sample(PRIMARY);
        assert_eq!(sharing.ledger().to_text(), SAMPLE.as_bytes());
        let commands = sharing.follow(Arc::default()).expect("it lacks the index");
        assert_eq!(commands.args(0).iter().collect::<Vec<_>>().join(&b' '), b"FT.CREATE i SCHEMA t TAG");
        assert!(sharing.take_messages().is_empty() && sharing.follow(Arc::default()).is_none());
        sharing.handle_end(None);
        assert_eq!([sharing.take_messages().len(), sharing.take_messages().len()], [1, 0]);
    }

    #[test]
    fn a_replica_changes_nothing_and_a_lone_node_forgets() {
        let replica = Membership { has_slots: false, may_change_data: false, ..PRIMARY };
        for (membership, entries) in [(replica, 2), (Membership { knows_others: false, ..replica }, 0)] {
            let mut sharing = with_sample(membership);
            assert!(sharing.follow(Arc::default()).is_none());
            sharing.handle_tick();
            assert_eq!(
                (sharing.ledger().entries().count(), sharing.take_messages().len()),
                (entries, entries / 2)
            );
        }
    }

    #[test]
    fn a_reply_waits_for_the_other_primaries_or_for_its_time() {
        let other = NodeId::parse(&[b'a'; NodeId::LEN]).expect("an id");
        let mut sharing = with_sample(PRIMARY);
        sharing.handle_changes(Changes { version: 1, owners: vec![other], ..Changes::default() }, 0);
        for released in [None, None, Some(1)] {
            sharing.handle_tick();
            assert_eq!(sharing.take_released(None), released);
        }
        sharing.handle_changes(Changes { version: 2, owners: vec![other], ..Changes::default() }, 0);
        assert_eq!(sharing.take_released(None), None);
        let digest = with_sample(PRIMARY).take_messages().remove(0).text;
        sharing.handle_message(other, Book::Indexes.read(&digest).expect("a digest"));
        assert_eq!(sharing.take_released(None), Some(2));
    }

    #[test]
    fn with_sync_commit_a_reply_waits_until_another_node_has_the_change() {
        let other = NodeId::parse(&[b'a'; NodeId::LEN]).expect("an id");
        let mut sharing = with_sample(PRIMARY);
        sharing.handle_changes(Changes { version: 1, ..Changes::default() }, 0);
        for tick in 0..20 {
            sharing.membership = Some(Membership { may_change_data: tick <= 5, ..PRIMARY });
            assert_eq!(sharing.take_released(Some(5)), None);
            sharing.handle_tick();
        }
        let digest = with_sample(PRIMARY).take_messages().remove(0).text;
        sharing.handle_message(other, Book::Indexes.read(&digest).expect("a digest"));
        assert_eq!(sharing.take_released(Some(5)), Some(1));

        let mut serving = with_sample(PRIMARY);
        serving.handle_changes(Changes { version: 1, ..Changes::default() }, 0);
        (0..PATIENCE_S + 5).for_each(|_| serving.handle_tick());
        assert_eq!(serving.take_released(Some(5)), Some(1));
    }
}
