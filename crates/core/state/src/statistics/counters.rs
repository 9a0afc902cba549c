//! Counters of one core, which can be added up over all cores.

/// Counters of one command.
#[derive(Clone, Copy, Debug, Default)]
pub struct CommandCounters {
    /// How many times the command ran.
    pub calls: u64,
    /// How many times a gate refused the command.
    pub rejected: u64,
    /// How many times the command ran and replied with an error.
    pub failed: u64,
    /// The time that all calls took together, in nanoseconds.
    pub ns: u64,
}

/// The figures of one database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DatabaseRow {
    /// How many keys the database has.
    pub counts: keyspace::KeyCounts,
    /// An estimate of the sum of the remaining times of the keys with an expiry.
    pub remaining_ms: u64,
}

impl DatabaseRow {
    /// Returns the average of those times.
    pub fn average_ttl_ms(&self) -> u64 {
        self.remaining_ms.checked_div(self.counts.expires).unwrap_or(0)
    }
}

/// The figures of one core, as INFO shows them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CoreRow {
    /// The number of the core.
    pub core: u8,
    /// See [`crate::facts::CoreFacts::busy`].
    pub busy: f64,
    /// See [`crate::facts::CoreFacts::on_cpu`].
    pub on_cpu: f64,
    /// Clients now. This field and those below are explained in [`Totals`].
    pub clients: u64,
    /// Commands executed.
    pub commands: u64,
    /// Commands executed in the last second.
    pub ops_per_second: u64,
    /// Entries of the order.
    pub entries: u64,
    /// Commands of other cores' clients.
    pub commands_from_cores: u64,
    /// Clients that moved here from other cores.
    pub clients_from_cores: u64,
    /// For how long the core's thread did not sleep, in microseconds.
    pub awake_us: u64,
    /// For how long it ran, in microseconds.
    pub cpu_us: u64,
}

/// Counters that can be added up over all cores.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// Commands executed.
    pub commands: u64,
    /// Entries of the order that this core made. An entry is a group of its clients' commands that concerned
    /// several cores.
    pub entries: u64,
    /// Commands that this core executed for clients of other cores.
    pub commands_from_cores: u64,
    /// Clients that moved here from other cores, because all their keys are here.
    pub clients_from_cores: u64,
    /// Connections accepted.
    pub connections: u64,
    /// Connections refused (maxclients, protected mode).
    pub rejected_connections: u64,
    /// Connections now.
    pub clients: u64,
    /// Largest unread input of a client now, bytes.
    pub max_input: u64,
    /// Largest unsent output of a client now, bytes.
    pub max_output: u64,
    /// Bytes received.
    pub net_input: u64,
    /// Bytes sent.
    pub net_output: u64,
    /// Commands executed in the last second.
    pub ops_per_second: u64,
    /// Bytes received in the last second.
    pub input_per_second: u64,
    /// Bytes sent in the last second.
    pub output_per_second: u64,
    /// How many times something was received from a client.
    pub reads: u64,
    /// How many times something was sent to a client.
    pub writes: u64,
    /// Turns of the core.
    pub turns: u64,
    /// Turns in the last second.
    pub turns_per_second: u64,
    /// For how long the core's thread did not sleep, in microseconds.
    pub awake_us: u64,
    /// For how long the core's thread ran outside the kernel, in microseconds.
    pub user_us: u64,
    /// For how long the core's thread ran in the kernel, in microseconds.
    pub system_us: u64,
    /// For how long the core has looked for expired keys in the background, in nanoseconds.
    pub expire_ns: u64,
    /// How many times the core has found so many expired keys that it left some for the next time.
    pub expire_limited: u64,
    /// How many keys that clients have written to this replica expire.
    pub own_keys: u64,
    /// How many times a read found its key.
    pub hits: u64,
    /// How many times a read did not find its key.
    pub misses: u64,
    /// Keys that expired.
    pub expired: u64,
    /// Fields of hashes that expired.
    pub expired_fields: u64,
    /// How many of the expired keys were found in the background, and not by a command.
    pub expired_in_background: u64,
    /// The same for fields.
    pub fields_expired_in_background: u64,
    /// Keys with an expiry that INFO has looked at, and how many of them had expired and were still there.
    pub stale: (u64, u64),
    /// The estimate of misses with other amounts of memory.
    pub expected_misses: keyspace::Misses,
    /// Keys that were evicted.
    pub evicted: u64,
    /// Clients that `maxmemory-clients` has closed.
    pub evicted_clients: u64,
    /// Clients that `client-query-buffer-limit` has closed.
    pub closed_for_input: u64,
    /// Clients that `client-output-buffer-limit` has closed.
    pub closed_for_output: u64,
    /// Values that were freed step by step.
    pub lazily_freed: u64,
    /// Values that wait to be freed step by step.
    pub to_be_freed: u64,
    /// The values that are compressed.
    pub compressed: keyspace::Compressed,
    /// How many dictionaries they need.
    pub dictionaries: u64,
    /// What defragmentation has moved.
    pub moves: keyspace::Moves,
    /// For how long the core has moved blocks and given memory back, in nanoseconds.
    pub defragment_ns: u64,
    /// How many cores move blocks now.
    pub defragmenting: u64,
    /// Error replies.
    pub error_replies: u64,
    /// Error replies by their first word.
    pub errors_by_code: std::collections::BTreeMap<String, u64>,
    /// Changes since the last save (Redis's `dirty`).
    pub dirty: u64,
    /// Clients whose commands wait for CLIENT PAUSE.
    pub paused_clients: u64,
    /// For how long clients have waited, by reason.
    pub waits: super::WaitTimes,
    /// How much of that the core has added to [`super::RecentWaits`]. [`Totals::add`] leaves it as it is.
    pub told_waits: super::WaitTimes,
    /// Why a primary takes no writes: the code of the error, or the name of the wait.
    pub write_obstacle: Option<String>,
    /// The pause in force. Only the sum of a tour has it, from the core that answers.
    pub pause: super::Paused,
    /// Clients that wait for a key, for replicas, or for the end of a pause.
    pub blocked_clients: u64,
    /// How many of the blocked clients have a timeout.
    pub timed_clients: u64,
    /// Clients that have sent or received something just now.
    pub active_clients: u64,
    /// Clients that watch keys of which none has changed.
    pub watching_clients: u64,
    /// The keys that they watch, each once.
    pub watched_keys: u64,
    /// Connections that have left for other cores, less those that have come from there.
    pub moved_clients: i64,
    /// Keys for which clients wait.
    pub blocking_keys: u64,
    /// How many of these keys have a client that also waits for their deletion.
    pub blocking_keys_on_deletion: u64,
    /// Bytes that keys and values use. The number of one core may be negative, because a core can free what
    /// another core has allocated.
    pub used_memory: i64,
    /// How many of these bytes a core uses that has no keys.
    pub startup_memory: i64,
    /// Bytes that clients have sent and the core has not run, and replies that clients have not taken.
    pub client_memory: u64,
    /// Bytes of buffers for which no key is evicted. Only the sum of all cores has a meaning.
    pub excused_memory: i64,
    /// How many of these bytes belong to the tables that find the keys.
    pub table_memory: i64,
    /// Bytes taken from the system for keys and tables.
    pub mapped_memory: i64,
    /// How many of these bytes are in no use.
    pub unused_memory: i64,
    /// Bytes that scripts and functions use.
    pub script_memory: u64,
    /// Bytes that Lua uses on cores that have functions and no scripts.
    pub function_memory: u64,
    /// The keys of the whole node, by database. [`Totals::add`] leaves them as they are.
    pub databases: Vec<DatabaseRow>,
    /// Keys that clients do not see, because their slots are being imported or belong to another shard.
    pub hidden_keys: u64,
    /// Counters of each command, in the order of the table.
    pub by_command: Vec<CommandCounters>,
    /// Figures of each core, in order. Only INFO fills this list: its visit of a core adds the core's row.
    pub by_core: Vec<CoreRow>,
}

impl Totals {
    /// CONFIG RESETSTAT: sets counters to zero, and keeps figures that describe the present.
    pub fn reset(&mut self) {
        *self = Totals {
            clients: self.clients,
            max_input: self.max_input,
            max_output: self.max_output,
            ops_per_second: self.ops_per_second,
            input_per_second: self.input_per_second,
            output_per_second: self.output_per_second,
            turns_per_second: self.turns_per_second,
            user_us: self.user_us,
            system_us: self.system_us,
            startup_memory: self.startup_memory,
            client_memory: self.client_memory,
            dirty: self.dirty,
            paused_clients: self.paused_clients,
            blocked_clients: self.blocked_clients,
            timed_clients: self.timed_clients,
            moved_clients: self.moved_clients,
            blocking_keys: self.blocking_keys,
            blocking_keys_on_deletion: self.blocking_keys_on_deletion,
            used_memory: self.used_memory,
            table_memory: self.table_memory,
            mapped_memory: self.mapped_memory,
            databases: std::mem::take(&mut self.databases),
            by_command: vec![CommandCounters::default(); self.by_command.len()],
            ..Totals::default()
        };
    }

    /// Adds another core's counters.
    pub fn add(&mut self, other: &Totals) {
        self.commands += other.commands;
        self.entries += other.entries;
        self.commands_from_cores += other.commands_from_cores;
        self.clients_from_cores += other.clients_from_cores;
        self.connections += other.connections;
        self.rejected_connections += other.rejected_connections;
        self.clients += other.clients;
        self.max_input = self.max_input.max(other.max_input);
        self.max_output = self.max_output.max(other.max_output);
        self.net_input += other.net_input;
        self.net_output += other.net_output;
        self.ops_per_second += other.ops_per_second;
        self.input_per_second += other.input_per_second;
        self.output_per_second += other.output_per_second;
        self.reads += other.reads;
        self.writes += other.writes;
        self.turns += other.turns;
        self.turns_per_second += other.turns_per_second;
        self.awake_us += other.awake_us;
        self.user_us += other.user_us;
        self.system_us += other.system_us;
        self.expire_ns += other.expire_ns;
        self.expire_limited += other.expire_limited;
        self.own_keys += other.own_keys;
        self.hits += other.hits;
        self.misses += other.misses;
        self.expired += other.expired;
        self.expired_fields += other.expired_fields;
        self.stale = (self.stale.0 + other.stale.0, self.stale.1 + other.stale.1);
        self.expected_misses.add(&other.expected_misses);
        self.evicted += other.evicted;
        self.evicted_clients += other.evicted_clients;
        self.expired_in_background += other.expired_in_background;
        self.fields_expired_in_background += other.fields_expired_in_background;
        self.closed_for_input += other.closed_for_input;
        self.closed_for_output += other.closed_for_output;
        self.active_clients += other.active_clients;
        self.watching_clients += other.watching_clients;
        self.watched_keys += other.watched_keys;
        self.lazily_freed += other.lazily_freed;
        self.to_be_freed += other.to_be_freed;
        self.compressed += other.compressed;
        self.dictionaries += other.dictionaries;
        self.moves += other.moves;
        self.defragment_ns += other.defragment_ns;
        self.defragmenting += other.defragmenting;
        self.error_replies += other.error_replies;
        for (code, n) in &other.errors_by_code {
            *self.errors_by_code.entry(code.clone()).or_default() += n;
        }
        self.dirty += other.dirty;
        self.paused_clients += other.paused_clients;
        self.waits.add(&other.waits);
        self.write_obstacle = self.write_obstacle.take().or_else(|| other.write_obstacle.clone());
        self.blocked_clients += other.blocked_clients;
        self.timed_clients += other.timed_clients;
        self.moved_clients += other.moved_clients;
        self.blocking_keys += other.blocking_keys;
        self.blocking_keys_on_deletion += other.blocking_keys_on_deletion;
        self.used_memory += other.used_memory;
        self.startup_memory += other.startup_memory;
        self.client_memory += other.client_memory;
        self.excused_memory += other.excused_memory;
        self.table_memory += other.table_memory;
        self.mapped_memory += other.mapped_memory;
        self.unused_memory += other.unused_memory;
        self.script_memory += other.script_memory;
        self.function_memory += other.function_memory;
        self.hidden_keys += other.hidden_keys;
        add_each(&mut self.by_command, &other.by_command, |a, b| {
            a.calls += b.calls;
            a.rejected += b.rejected;
            a.failed += b.failed;
            a.ns += b.ns;
        });
        self.by_core.extend_from_slice(&other.by_core);
        self.by_core.sort_by_key(|row| row.core);
    }
}

fn add_each<T: Default + Clone>(to: &mut Vec<T>, from: &[T], add: impl Fn(&mut T, &T)) {
    if to.len() < from.len() {
        to.resize(from.len(), T::default());
    }
    to.iter_mut().zip(from).for_each(|(a, b)| add(a, b));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_cores_stay_apart_and_in_order_whichever_comes_first() {
        let of = |core, entries| {
            let row = CoreRow { core, entries, ..CoreRow::default() };
            Totals { entries, by_core: vec![row], ..Totals::default() }
        };
        let mut totals = of(1, 5);
        totals.add(&of(0, 2));
        assert_eq!(totals.entries, 7);
        assert_eq!(totals.by_core, [of(0, 2).by_core, of(1, 5).by_core].concat());
    }
}
