//! What a writer sends at once: a SET, a pipeline, MSET, a transaction or a script.
//!
//! ```text
//!     key:<writer>:<number>           single keys: SET, alone or in a pipeline that reads them again
//!     {pair:<writer>:<number>}:a, :b  a pair for MSET, one for transactions, one for scripts
//!     db<database>{<tag>}<value>      a new key for each value, if the writer adds keys: SET
//! ```
//!
//! Both keys of a pair get the same value at once. Outside of a cluster they have no hash tag, so they may be on two cores.
//!
//! In a cluster with several databases each writer has one of them, and its keys begin with `db<database>{<number>}`. So the
//! writers share their slots, and a key tells where it belongs.

/// The number of single keys of each writer. They are on all primaries.
const SINGLES: usize = 6;
/// The number of single keys and pairs of each writer.
pub(super) const GROUPS: usize = SINGLES + 3;

/// Sets the first key by INCRBY. So the keys differ if a replica or a load runs the effects twice, or leaves some out.
const SCRIPT: &str = "redis.call('INCRBY', KEYS[1], ARGV[1] - (redis.call('GET', KEYS[1]) or 0)) \
                      return redis.call('SET', KEYS[2], ARGV[1])";

/// What the reply to a command tells. The numbers are those of groups: single keys and pairs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Nothing,
    /// A command of a transaction is queued, or redirected.
    Queued(usize),
    Written(usize),
    /// The value of a key that the same request has written.
    Read(usize),
    /// The earlier writes of the connection are on the disk.
    Synced,
}

/// Commands, each with the meaning of its reply.
pub(super) type Request = Vec<(Vec<String>, Meaning)>;

/// The keys of one writer.
pub(super) struct Keys {
    pub writer: usize,
    pub is_cluster: bool,
    /// The writer's database, if there are several.
    pub database: Option<usize>,
    /// The hash tag of a writer that adds keys. Its only group has another key for each value, so no write hides an earlier loss.
    pub tag: Option<u64>,
}

/// Returns the database to which a key belongs.
pub(super) fn database_of(key: &str) -> &str {
    key.strip_prefix("db").and_then(|rest| rest.split_once('{')).map_or("0", |(database, _)| database)
}

pub(super) fn command(arguments: &[&str], meaning: Meaning) -> (Vec<String>, Meaning) {
    (arguments.iter().map(|argument| argument.to_string()).collect(), meaning)
}

/// Returns the other key of a pair, or `None` for a single key.
pub(super) fn pair_of(key: &str) -> Option<String> {
    let twin = |own: &str, other: &str| key.strip_suffix(own).map(|name| format!("{name}{other}"));
    twin(":a", ":b").or_else(|| twin(":b", ":a"))
}

pub(super) fn is_single(group: usize) -> bool {
    group < SINGLES
}

impl Keys {
    /// Returns the one or two keys of a group that get this value.
    pub fn of(&self, group: usize, value: u64) -> Vec<String> {
        if let Some(tag) = self.tag {
            return vec![format!("db{}{{{tag}}}{value}", self.database.unwrap_or(0))];
        }
        let prefix = self.database.map(|database| format!("db{database}{{{group}}}")).unwrap_or_default();
        if is_single(group) {
            return vec![format!("{prefix}key:{}:{group}", self.writer)];
        }
        let (open, close) = if self.is_cluster { ("{", "}") } else { ("", "") };
        ["a", "b"].map(|end| format!("{prefix}{open}pair:{}:{group}{close}:{end}", self.writer)).into()
    }

    /// Returns the commands that give the keys of a group this value.
    pub fn write(&self, group: usize, value: u64) -> Request {
        let (keys, value, written) = (self.of(group, value), value.to_string(), Meaning::Written(group));
        match group.checked_sub(SINGLES) {
            None => vec![command(&["SET", &keys[0], &value], written)],
            Some(0) => vec![command(&["MSET", &keys[0], &value, &keys[1], &value], written)],
            Some(1) => vec![
                command(&["MULTI"], Meaning::Nothing),
                command(&["SET", &keys[0], &value], Meaning::Queued(group)),
                command(&["SET", &keys[1], &value], Meaning::Queued(group)),
                command(&["EXEC"], written),
            ],
            Some(_) => vec![command(&["EVAL", SCRIPT, "2", &keys[0], &keys[1], &value], written)],
        }
    }

    /// Returns a pipeline that writes these groups, and then reads them.
    pub fn pipeline(&self, groups: &[usize], value: u64) -> Request {
        let writes = groups.iter().flat_map(|&group| self.write(group, value));
        let reads =
            groups.iter().map(|&group| command(&["GET", &self.of(group, value)[0]], Meaning::Read(group)));
        writes.chain(reads).collect()
    }
}
