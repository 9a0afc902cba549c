//! Sets of bits in a command's row: its flags, its ACL categories, the flags of its keys, and its traits.
//!
//! COMMAND INFO lists the first three by name, in the order of their bits, which is Redis's. Traits are Ringslot's own, and
//! clients do not see them.

macro_rules! bits {
    ($(#[$doc:meta])* $name:ident: $($flag:ident = $bit:expr, $text:expr;)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
        pub struct $name(pub u32);
        impl $name {
            $(#[doc = concat!("`", $text, "`")] pub const $flag: $name = $name(1 << $bit);)*
            /// Every flag with its name in COMMAND INFO, in the order of COMMAND INFO.
            pub const NAMES: &'static [($name, &'static str)] = &[$(($name::$flag, $text)),*];
            /// No flags.
            pub const NONE: $name = $name(0);
            /// All flags.
            pub const ALL: $name = $name(0 $(| 1 << $bit)*);
            /// Joins the flags of a list.
            pub const fn of(list: &[$name]) -> $name {
                let (mut all, mut i) = (0, 0);
                while i < list.len() {
                    all |= list[i].0;
                    i += 1;
                }
                $name(all)
            }
            /// Returns the flags that are in either set.
            pub const fn or(self, other: $name) -> $name { $name(self.0 | other.0) }
            /// Returns this set without the flags of the other.
            pub const fn without(self, other: $name) -> $name { $name(self.0 & !other.0) }
            /// Returns the flags that are in both sets.
            pub const fn only(self, other: $name) -> $name { $name(self.0 & other.0) }
            /// Returns the names of the flags that are set, in Redis's order.
            pub fn names(self) -> impl Iterator<Item = &'static str> {
                Self::NAMES.iter().filter(move |(flag, _)| self.has(*flag)).map(|(_, name)| *name)
            }
            /// Whether any flag of `other` is set.
            pub const fn has(self, other: $name) -> bool { self.0 & other.0 != 0 }
        }
    };
}

bits! {
    /// A command's flags, as COMMAND INFO lists them (the order is Redis's).
    Flags:
    WRITE = 0, "write";
    READONLY = 1, "readonly";
    DENYOOM = 2, "denyoom";
    MODULE = 3, "module";
    ADMIN = 4, "admin";
    PUBSUB = 5, "pubsub";
    NOSCRIPT = 6, "noscript";
    BLOCKING = 7, "blocking";
    LOADING = 8, "loading";
    STALE = 9, "stale";
    SKIP_MONITOR = 10, "skip_monitor";
    SKIP_SLOWLOG = 11, "skip_slowlog";
    ASKING = 12, "asking";
    FAST = 13, "fast";
    NO_AUTH = 14, "no_auth";
    MAY_REPLICATE = 15, "may_replicate";
    NO_MANDATORY_KEYS = 16, "no_mandatory_keys";
    NO_ASYNC_LOADING = 17, "no_async_loading";
    NO_MULTI = 18, "no_multi";
    MOVABLEKEYS = 19, "movablekeys";
    ALLOW_BUSY = 20, "allow_busy";
}

bits! {
    /// ACL categories of a command (COMMAND INFO prefixes them with `@`).
    Categories:
    KEYSPACE = 0, "keyspace";
    READ = 1, "read";
    WRITE = 2, "write";
    SET = 3, "set";
    SORTEDSET = 4, "sortedset";
    LIST = 5, "list";
    HASH = 6, "hash";
    STRING = 7, "string";
    BITMAP = 8, "bitmap";
    HYPERLOGLOG = 9, "hyperloglog";
    GEO = 10, "geo";
    STREAM = 11, "stream";
    PUBSUB = 12, "pubsub";
    ADMIN = 13, "admin";
    FAST = 14, "fast";
    SLOW = 15, "slow";
    BLOCKING = 16, "blocking";
    DANGEROUS = 17, "dangerous";
    CONNECTION = 18, "connection";
    TRANSACTION = 19, "transaction";
    SCRIPTING = 20, "scripting";
    JSON = 21, "json";
    BLOOM = 22, "bloom";
    CUCKOO = 23, "cuckoo";
    CMS = 24, "cms";
    TOPK = 25, "topk";
    TDIGEST = 26, "tdigest";
    TIMESERIES = 27, "timeseries";
    SEARCH = 28, "search";
    ARRAY = 29, "array";
}

bits! {
    /// What a command does with the keys of a specification.
    KeyFlags:
    RO = 0, "RO";
    RW = 1, "RW";
    OW = 2, "OW";
    RM = 3, "RM";
    ACCESS = 4, "access";
    UPDATE = 5, "update";
    INSERT = 6, "insert";
    DELETE = 7, "delete";
    NOT_KEY = 8, "not_key";
    INCOMPLETE = 9, "incomplete";
    VARIABLE_FLAGS = 10, "variable_flags";
}

/// The flags of keys under short names, for rows. A key has one of the first four, unless it is `NOT_KEY`.
pub mod key_flags {
    use super::KeyFlags;

    /// The command only reads the key.
    pub const RO: KeyFlags = KeyFlags::RO;
    /// The command reads and changes the value.
    pub const RW: KeyFlags = KeyFlags::RW;
    /// The command overwrites the value.
    pub const OW: KeyFlags = KeyFlags::OW;
    /// The command deletes the key.
    pub const RM: KeyFlags = KeyFlags::RM;
    /// The command returns or copies data of the value.
    pub const ACCESS: KeyFlags = KeyFlags::ACCESS;
    /// The command changes data that the value has.
    pub const UPDATE: KeyFlags = KeyFlags::UPDATE;
    /// The command only adds data to the value.
    pub const INSERT: KeyFlags = KeyFlags::INSERT;
    /// The command removes data from the value.
    pub const DELETE: KeyFlags = KeyFlags::DELETE;
    /// The argument is no key, but is routed like one.
    pub const NOT_KEY: KeyFlags = KeyFlags::NOT_KEY;
    /// The specification may miss some keys.
    pub const INCOMPLETE: KeyFlags = KeyFlags::INCOMPLETE;
    /// The options of a call decide which of the flags hold.
    pub const VARIABLE_FLAGS: KeyFlags = KeyFlags::VARIABLE_FLAGS;
}

/// A property that few commands have, and that other parts of the node must know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trait {
    /// The command can change keys of other databases than the session's.
    ReachesOtherDatabases,
    /// The command looks at the keys of every core, one core after the other.
    LooksAtAllKeys,
    /// The command gathers figures of single slots or keys, so each visit waits for the slots that its core has lent.
    CountsBySlot,
    /// The command visits the cores only for their keys, so parked cores sleep on.
    SkipsParkedCores,
    /// The command adds up the counters of the cores, so a stored sum can stand for those that are parked.
    SumsCounters,
    /// The command also runs on a slot that is moving to another node.
    MovesKeys,
    /// The command marks keys as used, even for a client that has set CLIENT NO-TOUCH.
    Touches,
    /// The command only tells how a value is stored, which is no use of its key.
    Inspects,
    /// The command brings its key into another database, whatever its options are.
    LeavesDatabase,
    /// The command begins a transaction.
    BeginsTransaction,
    /// The command ends a transaction by running it.
    EndsTransaction,
    /// The command guards the next transaction against changes of its keys.
    Watches,
    /// The command runs at once in a transaction, too.
    NeverQueued,
    /// The command waits for replicas, or for the disk.
    WaitsForReplicas,
    /// The command selects the database for the commands after it.
    Selects,
    /// The client's next command is also served from a slot that this node is importing.
    Asks,
    /// The command is answered by pushes, which CLIENT REPLY OFF does not silence.
    AnswersByPush,
    /// The command sends messages to those who subscribe.
    Publishes,
    /// The command shows subscriptions of other clients, or relies on them.
    NeedsSubscribers,
    /// The command subscribes to the channels that it names.
    Subscribes,
    /// The command subscribes to the patterns that it names.
    SubscribesToPatterns,
    /// CLIENT CACHING goes on to hold behind the command.
    KeepsCaching,
    /// The command only reads the clock.
    TellsTime,
    /// The command runs on the control plane, but needs only facts that every core has.
    ReadsFacts,
    /// The command shows the libraries of functions, which sync commit treats as data.
    ShowsLibraries,
    /// The command deletes one library. The source of a migration may send it to a new shard.
    DeletesLibrary,
    /// The command gives its connection to a client of another node's plain port.
    BringsClient,
    /// The command asks whether the node works.
    ChecksHealth,
    /// The command ends the process.
    StopsNode,
    /// The command lists the slots with their nodes.
    ListsSlots,
    /// The command lists the nodes with their slots.
    ListsNodes,
    /// The command changes the state of a slot, on replicas too.
    SetsSlot,
    /// The command shows how much memory the node uses, with that of its clients.
    ShowsMemory,
    /// The command changes an index or an alias. Keys that it deletes are logged by commands of their own.
    DefinesIndex,
    /// The command moves an element from one list to another, and so takes hardly any memory.
    MovesElement,
    /// The command stores a copy of a key of another node.
    StoresCopy,
}

/// A set of traits.
#[derive(Clone, Copy)]
pub struct Traits(u64);

impl Traits {
    /// No traits.
    pub const NONE: Traits = Traits(0);

    /// Returns this set with one more trait.
    pub const fn with(self, what: Trait) -> Traits {
        Traits(self.0 | 1 << what as u32)
    }

    /// Returns whether the set has a trait.
    #[inline]
    pub const fn has(self, what: Trait) -> bool {
        self.0 & 1 << what as u32 != 0
    }
}
