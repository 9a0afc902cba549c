//! Data as applications write it: sessions, cached replies, objects, jobs, events and rankings.
//!
//! ```text
//!     for command in DataSet::named("express").unwrap().commands(seed, 5_000_000) { client.call(&command); }
//! ```
//!
//! 1. The same seed gives the same data. Nothing is read from a file or a clock.
//! 2. The data must not compress better than real data, or figures of compression would flatter. Ids, tokens and times are
//!    random, text has the entropy of prose, and sizes are log-normal. zstd at level 1, with a dictionary of 64 KB that was
//!    trained on other values of the set, leaves about 0.45 of a session and 0.3 of an API reply.
//! 3. All names and words are made up, and all domains are reserved for examples.
//! 4. No TTL is shorter than a day, so nothing expires during a measurement.

mod caches;
mod collections;
mod document;
mod jobs;
mod lives;
mod objects;
mod sessions;
mod source;
mod words;

pub use lives::long_life;
use source::Source;

/// A command with its arguments. The first argument is its key.
pub type Command = Vec<Vec<u8>>;

/// Data of one kind. An *item* is a key, or an element in the sets that have a few large keys.
#[derive(Clone, Copy, Debug)]
pub struct DataSet {
    /// The name, such as `hash-short`.
    pub name: &'static str,
    /// Whether an item is an element of a large key.
    pub has_large_keys: bool,
    /// Returns the commands that write the item with this number.
    item: fn(&mut Source, u64) -> Vec<Command>,
}

/// All data sets. An item of the first six is one `SET key value EX seconds`.
pub const DATA_SETS: [DataSet; 17] = [
    of_keys("django", sessions::django),
    of_keys("php", sessions::php),
    of_keys("express", sessions::express),
    of_keys("api", caches::api_reply),
    of_keys("html", caches::html_fragment),
    of_keys("opaque", caches::opaque),
    of_keys("documents", objects::document),
    of_keys("hash-short", objects::short_hash),
    of_keys("hash-long", objects::long_hash),
    of_keys("bullmq", jobs::bullmq),
    of_elements("sidekiq", jobs::sidekiq),
    of_elements("celery", jobs::celery),
    of_elements("stream", collections::event),
    of_elements("zset-large", collections::leaderboard),
    of_keys("zset-small", collections::timeline),
    of_keys("id-sets", collections::id_set),
    of_keys("counters", collections::counter),
];

const fn of_keys(name: &'static str, item: fn(&mut Source, u64) -> Vec<Command>) -> DataSet {
    DataSet { name, has_large_keys: false, item }
}

const fn of_elements(name: &'static str, item: fn(&mut Source, u64) -> Vec<Command>) -> DataSet {
    DataSet { name, has_large_keys: true, item }
}

impl DataSet {
    /// Returns the data set with this name.
    pub fn named(name: &str) -> Option<DataSet> {
        DATA_SETS.into_iter().find(|set| set.name == name)
    }

    /// Returns the commands of each item, without end.
    pub fn items(self, seed: u64) -> impl Iterator<Item = Vec<Command>> {
        let of_set = self.name.bytes().fold(seed, |seed, byte| Source::new(seed ^ u64::from(byte)).bits());
        let mut source = Source::new(of_set);
        (0..).map(move |number| (self.item)(&mut source, number))
    }

    /// Returns the first items, until their [size](Self::size_of) has reached so many bytes.
    pub fn items_of_size(self, seed: u64, bytes: usize) -> impl Iterator<Item = Vec<Command>> {
        let mut sum = 0;
        self.items(seed).take_while(move |item| {
            let is_needed = sum < bytes;
            sum += self.size_of(item);
            is_needed
        })
    }

    /// Returns the commands of [`items_of_size`](Self::items_of_size).
    pub fn commands(self, seed: u64, bytes: usize) -> impl Iterator<Item = Command> {
        self.items_of_size(seed, bytes).flatten()
    }

    /// Returns the bytes of an item's own key, fields, values and members. A score counts as 8 bytes.
    pub fn size_of(self, item: &[Command]) -> usize {
        let content = |command: &Command| match &command[0][..] {
            b"SET" => command[2].len(),
            b"EXPIRE" => 0,
            b"ZADD" => command[2..].chunks(2).map(|pair| 8 + pair[1].len()).sum(),
            _ => command[2..].iter().map(Vec::len).sum(),
        };
        item.iter().map(content).sum::<usize>() + if self.has_large_keys { 0 } else { item[0][1].len() }
    }
}

/// Returns a command on a key.
fn command<A: Into<Vec<u8>>>(name: &str, key: &str, arguments: impl IntoIterator<Item = A>) -> Command {
    [name.into(), key.into()].into_iter().chain(arguments.into_iter().map(Into::into)).collect()
}

/// Returns the item of a string that expires after so many days.
fn expiring(key: &str, value: impl Into<Vec<u8>>, days: u64) -> Vec<Command> {
    vec![command("SET", key, [value.into(), "EX".into(), (days * source::DAY_S).to_string().into()])]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn a_seed_repeats_and_seeds_differ() {
        for set in DATA_SETS {
            let first = |seed| set.items(seed).take(20).collect::<Vec<_>>();
            assert!(first(1) == first(1) && first(1) != first(2), "{}", set.name);
        }
    }

    #[test]
    fn items_have_their_own_keys_unless_the_keys_are_large() {
        for set in DATA_SETS {
            let keys: HashSet<Vec<u8>> = set.items(1).take(500).map(|item| item[0][1].clone()).collect();
            assert!(if set.has_large_keys { keys.len() <= 4 } else { keys.len() == 500 }, "{}", set.name);
        }
    }

    #[test]
    fn the_last_item_reaches_the_size() {
        for set in DATA_SETS {
            let sizes: Vec<usize> = set.items_of_size(1, 50_000).map(|item| set.size_of(&item)).collect();
            let (last, sum) = (sizes[sizes.len() - 1], sizes.iter().sum::<usize>());
            assert!((sum - last + 1..=sum).contains(&50_000), "{}", set.name);
        }
    }

    #[test]
    fn sessions_and_replies_have_their_usual_sizes() {
        for (name, usual) in
            [("django", 250..400), ("php", 300..450), ("express", 250..400), ("api", 2500..2900)]
        {
            let items = DataSet::named(name).unwrap().items(1).take(3000);
            let mean = items.map(|item| item[0][2].len()).sum::<usize>() / 3000;
            assert!(usual.contains(&mean), "{name}: {mean}");
        }
    }
}
