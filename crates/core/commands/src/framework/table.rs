//! The shape of a command's row in the command table.
//!
//! A row carries everything that COMMAND INFO answers and that `engine`, `node` and `apply` ask. The texts
//! for people (summary, complexity, arguments) are in `spec/docs.rs`, so that the rows stay small. Flags and traits are in
//! `state::flags`, key specifications in `spec/keys.rs`, and the look-up by name is in `lookup.rs`.
//!
//! ```text
//! Command::new("getdel", getdel).arity(2).keys(&[at(1, TAKES)]).flags(&[WRITE, FAST]).acl(STRING),
//!     name, handler, arity with the name, where keys stand, flags, category
//! ```
//!
//! 1. A row is built by `const` functions, in any order. Whatever follows from something else (categories
//!    from flags, the simple range and `movablekeys` from key specifications) is derived by Redis's rules
//!    and never written out.
//! 2. Keys are found by the simple range if there is one ([`Command::key_range`]): a few additions. Only
//!    commands with `movablekeys` need their specifications read, or have a function that finds their keys.

pub use crate::spec::keys::{Begin, Find, KeyRange, KeySpec, KeysNotFound, at, through};
pub use state::flags::{Categories, Flags, KeyFlags, Trait};

use crate::framework::further::Further;
use crate::framework::patch::Changes;
use crate::framework::{ClusterExec, ControlExec, Exec, Gathered, ReplicationExec, Visit};
use crate::spec::keys::simple_range;
use resp::{Args, Reply};
use state::error::CommandError;
use state::flags::Traits;

/// A handler that runs on one core, to completion.
pub type Handler = fn(&mut Exec<'_>, Args<'_>, &mut Reply) -> Result<(), CommandError>;

/// Calls the given function with the index of each argument that is a key, for commands whose specifications do not
/// tell (SORT's STORE). Arguments may be missing.
pub type KeyFinder = fn(Args<'_>, &mut dyn FnMut(usize));

/// Adds the slots of keys that a command will read although no argument names them, because values that it reads name
/// them (SORT's patterns). The function runs on the core that holds the keys named by arguments, and changes nothing.
pub type Reach = fn(&Exec<'_>, Args<'_>, &mut slot::SlotSet);

/// Makes the query of a command that asks an index on every core. Returns `None` if this call asks none.
pub type Asks = fn(&Exec<'_>, Args<'_>) -> Result<Option<state::searches::Query>, CommandError>;

/// Where a command runs, and what runs there.
#[derive(Clone, Copy)]
pub enum Run {
    /// On any core: the command needs only the session and facts that every core has (PING, SELECT, CONFIG GET).
    Here(Handler),
    /// On a core that holds the slots of all keys of the command. Some of them may be lent to it.
    Keys(Handler),
    /// On the core that holds the slot which this function reads from the arguments (SCAN's cursor, CLUSTER
    /// GETKEYSINSLOT). If the function cannot read the argument, the handler runs on any core and refuses it.
    Slot(fn(Args<'_>) -> Option<slot::Slot>, Handler),
    /// On the core that owns the connection (CLIENT INFO).
    Origin(Handler),
    /// On every core in turn, then once more on the core that owns the connection.
    EveryCore(EveryCore),
    /// On the control plane, where the cluster is (CLUSTER INFO).
    Cluster(fn(&mut ClusterExec<'_>, Args<'_>, &mut Reply) -> Result<(), CommandError>),
    /// On the control plane, where the configuration has its one writer (CONFIG SET, SHUTDOWN).
    Control(fn(&mut ControlExec<'_>, Args<'_>, &mut Reply) -> Result<(), CommandError>),
    /// On the control plane, where the links to replicas and to the primary are (WAIT, REPLICAOF).
    Replication(fn(&mut ReplicationExec<'_>, Args<'_>, &mut Reply) -> Result<(), CommandError>),
    /// As `Keys`, but it runs a script, which calls further commands.
    Script(ScriptCall),
    /// Where the commands of the session's transaction run (EXEC). The function is for those that all run where the
    /// cluster is.
    Transaction(fn(&mut ClusterExec<'_>, Args<'_>, &mut Reply) -> Result<(), CommandError>),
    /// On any core of a node that serves the slot of the channels which the command names (SPUBLISH).
    Shard(Handler),
    /// Nowhere: the command has only subcommands, and without one it is refused for its arity.
    Container,
}

/// How a command names the script that it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptCall {
    /// By its text (EVAL).
    Text,
    /// By its SHA-1 (EVALSHA).
    Sha,
    /// By the name of a function (FCALL).
    Function,
    /// By its text, which is only loaded (SCRIPT LOAD).
    Load,
    /// The code of a library runs, which registers functions (FUNCTION LOAD).
    LoadLibrary,
    /// The same for all libraries of a payload (FUNCTION RESTORE).
    RestoreLibraries,
    /// Nothing runs: all libraries are listed with their functions (FUNCTION LIST).
    ListLibraries,
}

/// A command that visits every core.
#[derive(Clone, Copy)]
pub struct EveryCore {
    /// Whether all cores are locked first, so that the visits take effect as one (rule R4).
    pub locked: bool,
    /// Refuses bad arguments before any core is visited.
    pub check: fn(&Exec<'_>, Args<'_>) -> Result<(), CommandError>,
    /// One core's part of the command. It cannot fail, because `check` has passed.
    pub visit: fn(&mut Visit<'_>, Args<'_>, &mut Gathered),
    /// Writes the reply, on the core that owns the connection.
    pub finish: fn(&mut Exec<'_>, Args<'_>, Gathered, &mut Reply) -> Result<(), CommandError>,
}

/// How the replies of several cores to parts of one command become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Joined {
    /// An array with an element for each key, in the order of the keys.
    Elements,
    /// The sum of the numbers.
    Sum,
    /// One of the replies: they are all equal.
    Same,
}

/// One row of the table.
#[derive(Clone, Copy)]
pub struct Command {
    /// Name in lower case; `container|sub` for a subcommand.
    pub name: &'static str,
    /// Number of arguments, the name included; if negative, the least number.
    pub arity: i16,
    /// Flags.
    pub flags: Flags,
    /// ACL categories, complete (those implied by flags included).
    pub categories: Categories,
    /// Key specifications.
    pub keys: &'static [KeySpec],
    /// Where keys stand, if they stand in one simple range; derived from `keys`.
    range: KeyRange,
    /// Finds all keys where the specifications do not.
    finder: Option<KeyFinder>,
    /// Index of the first argument that names a member or field in the collection under the command's key; 0 if none
    /// does.
    member: u8,
    /// Finds the slots of keys that the command reads although no argument names them.
    pub reach: Option<Reach>,
    /// Finds the keys that the command may also change although no argument names them.
    pub further: Option<Further>,
    /// With [`Run::EveryCore`]: the cores are asked side by side and answer in steps, unless one core has all keys.
    pub asks: Option<Asks>,
    /// What the command may change of a collection, if that is known to be a part of it.
    pub changes: Option<Changes>,
    /// Whether every call takes about the same short time, whatever the value. Calls in a row are then measured together.
    pub is_steady: bool,
    /// Whether the command may be done in steps, over many turns of its core.
    steps: bool,
    /// Whether a subscribed client may send the command in RESP2, too.
    while_subscribed: bool,
    /// Whether the command changes only how the later commands of its client run.
    pub is_for_session: bool,
    traits: Traits,
    /// How the replies become one, if each core can run the command for its own keys.
    pub joined: Option<Joined>,
    /// Hints for proxies and clients.
    pub tips: &'static [&'static str],
    /// Where the command runs, and its handler.
    pub run: Run,
    /// The subcommands.
    pub subcommands: &'static [Command],
}

impl Command {
    /// A command that runs where its keys are.
    pub const fn new(name: &'static str, handler: Handler) -> Command {
        Command::running(name, Run::Keys(handler))
    }

    /// A command that runs where `run` says.
    pub const fn running(name: &'static str, run: Run) -> Command {
        Command {
            name,
            arity: -1,
            flags: Flags::NONE,
            categories: Categories::SLOW,
            keys: &[],
            range: KeyRange::NONE,
            finder: None,
            member: 0,
            reach: None,
            further: None,
            asks: None,
            changes: None,
            is_steady: false,
            steps: false,
            while_subscribed: false,
            is_for_session: false,
            traits: Traits::NONE,
            joined: None,
            tips: &[],
            run,
            subcommands: &[],
        }
    }

    /// A command that has subcommands only.
    pub const fn container(name: &'static str, subcommands: &'static [Command]) -> Command {
        Command::running(name, Run::Container).arity(-2).subcommands(subcommands)
    }

    /// Sets how many arguments the command takes, its name included; a negative number is the least number.
    pub const fn arity(mut self, arity: i16) -> Command {
        self.arity = arity;
        self
    }

    /// Adds flags, and the categories that Redis derives from them.
    pub const fn flags(mut self, flags: &[Flags]) -> Command {
        self.flags = self.flags.or(Flags::of(flags));
        self.with_implied_categories()
    }

    /// Adds categories that no flag implies, such as the type of the data.
    pub const fn acl(mut self, categories: Categories) -> Command {
        self.categories = self.categories.or(categories);
        self.with_implied_categories()
    }

    /// Sets the key specifications.
    pub const fn keys(mut self, keys: &'static [KeySpec]) -> Command {
        self.keys = keys;
        let (range, movable) = simple_range(keys);
        self.range = range;
        if movable {
            self.flags = self.flags.or(Flags::MOVABLEKEYS);
        }
        self
    }

    /// Sets a function that finds the keys. The specifications then only serve COMMAND INFO.
    pub const fn keys_found_by(mut self, finder: KeyFinder) -> Command {
        self.finder = Some(finder);
        self
    }

    /// Sets which argument is the first member or field that the command looks up. In a pipeline it is brought into
    /// the processor's cache early.
    pub const fn member(mut self, at: u8) -> Command {
        self.member = at;
        self
    }

    /// Says that the command reads keys that its arguments do not name.
    pub const fn reaching(mut self, reach: Reach) -> Command {
        self.reach = Some(reach);
        self
    }

    /// Says that the values of the command's keys may name further keys, which it reads or changes.
    pub const fn with_further(mut self, further: Further) -> Command {
        self.further = Some(further);
        self
    }

    /// Says that the command concerns the indexes of all cores.
    pub const fn asking(mut self, asks: Asks) -> Command {
        self.asks = Some(asks);
        self
    }

    /// Says which part of a collection the command may change. To undo it then needs no copy of the rest.
    pub const fn changing(mut self, changes: Changes) -> Command {
        self.changes = Some(changes);
        self
    }

    /// Adds a trait to those that the command has.
    pub const fn with_trait(mut self, what: Trait) -> Command {
        self.traits = self.traits.with(what);
        self
    }

    /// Says that the command changes only how the later commands of its client run.
    pub const fn for_session(mut self) -> Command {
        self.is_for_session = true;
        self
    }

    /// Lets a client that subscribes to something send the command in RESP2, too.
    pub const fn while_subscribed(mut self) -> Command {
        self.while_subscribed = true;
        self
    }

    /// Says that every call takes about the same short time.
    pub const fn steady(mut self) -> Command {
        self.is_steady = true;
        self
    }

    /// Returns whether the command is done in steps where its values are large.
    pub fn takes_steps(&self) -> bool {
        self.steps
    }

    /// Lets the command be done in steps where its values are large.
    pub const fn in_steps(mut self) -> Command {
        self.steps = true;
        self
    }

    /// Lets each core run the command for its own keys, and says how their replies become one.
    pub const fn joined(mut self, how: Joined) -> Command {
        self.joined = Some(how);
        self
    }

    /// Whether the command, once begun, ends in the same turn: it waits for nothing and needs only its keys.
    #[inline]
    pub const fn ends_at_once(&self) -> bool {
        matches!(self.run, Run::Keys(_))
            && !self.flags.has(Flags::BLOCKING)
            && self.reach.is_none()
            && self.further.is_none()
            && !self.steps
            // These change the client's session.
            && !self.has(Trait::NeverQueued)
    }

    /// Whether the command only reads its keys, so that it can run again if there is no room for its reply.
    #[inline]
    pub const fn can_repeat(&self) -> bool {
        matches!(self.run, Run::Keys(_))
            && self.flags.has(Flags::READONLY)
            && !self.flags.has(Flags::MAY_REPLICATE)
    }

    /// Whether the reply may be long, although the command cannot [repeat](Command::can_repeat). Strings are sent by reference.
    pub fn makes_long_reply_once(&self) -> bool {
        match self.run {
            Run::Script(_) | Run::Transaction(_) => true,
            Run::Keys(_) if self.is_write() => {
                self.returns_data() && !self.categories.has(Categories::STRING.or(Categories::BITMAP))
            }
            // A read that is woken has no way back to its connection.
            Run::Keys(_) => self.flags.has(Flags::BLOCKING),
            _ => self.flags.has(Flags::READONLY) && !self.flags.has(Flags::FAST),
        }
    }

    /// Whether the reply may send strings by reference.
    pub fn shows_strings(&self) -> bool {
        self.categories.has(Categories::STRING) && self.returns_data()
    }

    /// Whether the command takes data out of all its keys, as LPOP does and LMOVE does not.
    pub fn only_removes(&self) -> bool {
        self.keys.iter().all(|spec| spec.flags.has(KeyFlags::DELETE))
    }

    fn returns_data(&self) -> bool {
        self.keys.iter().any(|spec| spec.flags.has(KeyFlags::ACCESS))
    }

    /// Whether the reply to a call may be long. A quick read of a few things is, only if it shows the values of a hash or an array.
    #[inline]
    pub fn may_reply_long(&self, args: Args<'_>) -> bool {
        const FEW: usize = 32;
        match self.can_repeat() {
            true => {
                !self.flags.has(Flags::FAST)
                    || args.len() > FEW
                    || self.categories.has(Categories::HASH.or(Categories::ARRAY))
            }
            false => self.makes_long_reply_once(),
        }
    }

    /// Whether the command is a write, or calls a script that may write.
    #[inline]
    pub fn may_write(&self) -> bool {
        self.is_write() || matches!(self.run, Run::Script(_)) && self.flags.has(Flags::MAY_REPLICATE)
    }

    /// Returns a copy that has only one key specification (COMMAND GETKEYS).
    pub(crate) fn with_one_spec(self, spec: &'static [KeySpec]) -> Command {
        Command { finder: None, ..self.keys(spec) }
    }

    /// Whether the command has a function that finds its keys.
    pub(crate) fn has_key_finder(&self) -> bool {
        self.finder.is_some()
    }

    /// Sets the hints for proxies and clients.
    pub const fn tips(mut self, tips: &'static [&'static str]) -> Command {
        self.tips = tips;
        self
    }

    /// Sets the subcommands, those of a container or those of COMMAND, which also answers without one.
    pub const fn subcommands(mut self, subcommands: &'static [Command]) -> Command {
        self.subcommands = subcommands;
        self
    }

    /// Adds the categories that flags imply, as Redis's `setImplicitACLCategories` does.
    const fn with_implied_categories(mut self) -> Command {
        let mut all = self.categories.without(Categories::SLOW);
        if self.flags.has(Flags::WRITE) {
            all = all.or(Categories::WRITE);
        }
        // EVAL_RO and similar commands are not @read: the script decides what they do.
        if self.flags.has(Flags::READONLY) && !all.has(Categories::SCRIPTING) {
            all = all.or(Categories::READ);
        }
        if self.flags.has(Flags::ADMIN) {
            all = all.or(Categories::ADMIN).or(Categories::DANGEROUS);
        }
        if self.flags.has(Flags::PUBSUB) {
            all = all.or(Categories::PUBSUB);
        }
        // WAIT and WAITAOF are not @blocking in Redis 7.2.
        if all.has(Categories::CONNECTION) {
            all = all.without(Categories::BLOCKING);
        } else if self.flags.has(Flags::BLOCKING) {
            all = all.or(Categories::BLOCKING);
        }
        all = all.or(if self.flags.has(Flags::FAST) { Categories::FAST } else { Categories::SLOW });
        self.categories = all;
        self
    }

    /// Whether the command may have `argc` arguments, its name included.
    #[inline]
    pub const fn takes(&self, argc: usize) -> bool {
        takes(self.arity, argc)
    }

    /// Whether the command has this trait.
    #[inline]
    pub const fn has(&self, what: Trait) -> bool {
        self.traits.has(what)
    }

    /// Whether a client may send the command while it subscribes to something and uses RESP2.
    pub fn runs_while_subscribed(&self) -> bool {
        self.while_subscribed || self.has(Trait::AnswersByPush)
    }

    /// Whether the command can change keys.
    #[inline]
    pub const fn is_write(&self) -> bool {
        self.flags.has(Flags::WRITE)
    }

    /// Returns the simple range of the keys, as COMMAND INFO shows it. With `movablekeys` there may be other keys.
    #[inline]
    pub const fn key_range(&self) -> KeyRange {
        self.range
    }

    /// Returns which argument is the first key, or `None` if there is no key.
    #[inline]
    pub fn first_key(&self, args: Args<'_>) -> Option<usize> {
        if !self.flags.has(Flags::MOVABLEKEYS) {
            // One test for most commands, whatever the arguments: a range begins with its first key.
            let first = usize::from(self.range.first);
            return (first != 0 && first < args.len()).then_some(first);
        }
        self.first_specified_key(args)
    }

    #[cold]
    fn first_specified_key(&self, args: Args<'_>) -> Option<usize> {
        let mut first = None;
        // The handler refuses arguments in which no keys can be found.
        let _ = self.for_each_specified_key(args, &mut |at| first = first.or(Some(at)));
        first
    }

    /// Returns the first member or field that the command looks up in the collection under its key, or `None`.
    #[inline]
    pub fn first_member<'a>(&self, args: Args<'a>) -> Option<&'a [u8]> {
        if self.member == 0 {
            return None;
        }
        args.try_get(usize::from(self.member))
    }

    /// Whether the command has exactly one key.
    #[inline]
    pub fn is_single_key(&self, args: Args<'_>) -> bool {
        if !self.flags.has(Flags::MOVABLEKEYS) {
            let KeyRange { first, last, step } = self.range;
            let end = if last >= 0 { last as usize } else { args.len().wrapping_add_signed(last.into()) };
            return first != 0 && usize::from(first) + usize::from(step) > end;
        }
        let mut keys = 0;
        let _ = self.for_each_specified_key(args, &mut |_| keys += 1);
        keys == 1
    }

    /// Whether the command has one key, whatever its arguments are.
    #[inline]
    pub fn has_always_one_key(&self) -> bool {
        let KeyRange { first, last, .. } = self.range;
        first != 0 && i32::from(first) == i32::from(last) && !self.flags.has(Flags::MOVABLEKEYS)
    }

    /// Whether each key is followed by all its values: none is missing in the last group.
    #[inline]
    pub fn has_whole_groups(&self, args: Args<'_>) -> bool {
        let KeyRange { first, step, .. } = self.range;
        step > 0 && (args.len() - usize::from(first)).is_multiple_of(usize::from(step))
    }

    /// Calls `f` with the slot of each key. Keys that cannot be found are for the handler to refuse.
    #[inline]
    pub fn for_each_slot(&self, args: Args<'_>, mut f: impl FnMut(slot::Slot)) {
        let _ = self.for_each_key(args, |at| f(slot::slot_of(args.get(at))));
    }

    /// Calls `f` with the index of each argument that is a key, in order. The arity need not have been checked. Fails
    /// if the arguments do not tell where keys are; `f` may have been called before.
    #[inline]
    pub fn for_each_key(&self, args: Args<'_>, mut f: impl FnMut(usize)) -> Result<(), KeysNotFound> {
        if self.flags.has(Flags::MOVABLEKEYS) {
            return self.for_each_specified_key(args, &mut f);
        }
        let KeyRange { first, last, step } = self.range;
        if first == 0 {
            return Ok(());
        }
        let end = if last >= 0 { last as usize } else { args.len().wrapping_add_signed(last.into()) };
        let mut at = usize::from(first);
        while at <= end && at < args.len() {
            f(at);
            at += usize::from(step);
        }
        Ok(())
    }

    fn for_each_specified_key(&self, args: Args<'_>, f: &mut dyn FnMut(usize)) -> Result<(), KeysNotFound> {
        if let Some(finder) = self.finder {
            finder(args, f);
            return Ok(());
        }
        let mut specs = self.keys.iter().filter(|spec| !spec.flags.has(KeyFlags::NOT_KEY));
        specs.try_for_each(|spec| spec.for_each_key(args, f))
    }
}

/// Whether an arity allows `argc` arguments.
#[inline]
pub(crate) const fn takes(arity: i16, argc: usize) -> bool {
    if arity >= 0 { argc == arity as usize } else { argc >= arity.unsigned_abs() as usize }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn unused(_: &mut Exec<'_>, _: Args<'_>, _: &mut Reply) -> Result<(), CommandError> {
        unreachable!("only its row is looked at")
    }

    fn keys(command: &Command, line: &str) -> Result<Vec<usize>, KeysNotFound> {
        let args: Vec<&str> = line.split(' ').collect();
        let batch = OwnedBatch::of(&args);
        let mut found = Vec::new();
        let result = command.for_each_key(batch.args(0), |at| found.push(at));
        assert!(result.is_err() || command.first_key(batch.args(0)) == found.first().copied());
        result.map(|()| found)
    }

    const RO: &[KeyFlags] = &[KeyFlags::RO, KeyFlags::ACCESS];

    #[test]
    fn a_simple_range_gives_its_keys() {
        const ALL: Command = Command::new("mget", unused).arity(-2).keys(&[through(1, -1, 1, RO)]);
        const PAIRS: Command = Command::new("mset", unused).arity(-3).keys(&[through(1, -1, 2, RO)]);
        const TWO: Command = Command::new("rename", unused).arity(3).keys(&[at(1, RO), at(2, RO)]);
        const NONE: Command = Command::new("ping", unused).arity(-1);
        assert_eq!(keys(&ALL, "mget a b c"), Ok(vec![1, 2, 3]));
        assert_eq!(keys(&ALL, "mget"), Ok(vec![]));
        assert_eq!(keys(&PAIRS, "mset a 1 b 2"), Ok(vec![1, 3]));
        assert_eq!(keys(&TWO, "rename a b"), Ok(vec![1, 2]));
        assert_eq!(keys(&TWO, "rename a"), Ok(vec![1]));
        assert_eq!(keys(&NONE, "ping a"), Ok(vec![]));
        for (command, line, single) in [
            (&ALL, "mget a", true),
            (&ALL, "mget a b", false),
            (&PAIRS, "mset a 1", true),
            (&PAIRS, "mset a 1 b 2", false),
            (&TWO, "rename a b", false),
            (&NONE, "ping a", false),
        ] {
            let args: Vec<&str> = line.split(' ').collect();
            assert_eq!(command.is_single_key(OwnedBatch::of(&args).args(0)), single, "{line}");
        }
        assert_eq!(ALL.key_range(), KeyRange { first: 1, last: -1, step: 1 });
        assert_eq!(TWO.key_range(), KeyRange { first: 1, last: 2, step: 1 });
        assert!(!TWO.flags.has(Flags::MOVABLEKEYS));
    }

    #[test]
    fn counted_keys_and_keywords_are_followed() {
        const COUNTED: KeySpec = KeySpec {
            flags: KeyFlags::of(RO),
            begin: Begin::Index(2),
            find: Find::KeyNum { at: 0, first: 1, step: 1 },
            notes: None,
        };
        const STORE: Command = Command::new("zunionstore", unused).arity(-4).keys(&[at(1, RO), COUNTED]);
        assert!(STORE.flags.has(Flags::MOVABLEKEYS));
        assert_eq!(STORE.key_range(), KeyRange { first: 1, last: 1, step: 1 });
        assert_eq!(keys(&STORE, "zunionstore d 2 a b weights 1 2"), Ok(vec![1, 3, 4]));
        for refused in ["d", "d x a", "d -1 a", "d 0 a", "d 3 a b", "d 9223372036854775807 a"] {
            assert_eq!(keys(&STORE, &format!("zunionstore {refused}")), Err(KeysNotFound), "{refused}");
        }
        const STREAMS: KeySpec = KeySpec {
            flags: KeyFlags::of(RO),
            begin: Begin::Keyword("STREAMS", 1),
            find: Find::Range { last: -1, step: 1, limit: 2 },
            notes: None,
        };
        const XREAD: Command = Command::new("xread", unused).arity(-4).keys(&[STREAMS]);
        assert_eq!(keys(&XREAD, "xread count 1 streams a b 0 0"), Ok(vec![4, 5]));
        assert_eq!(keys(&XREAD, "xread count 1"), Ok(vec![]));
        const BACK: KeySpec = KeySpec { begin: Begin::Keyword("STORE", -1), ..at(1, RO) };
        const SORT: Command = Command::new("sort", unused).arity(-2).keys(&[at(1, RO), BACK]);
        assert_eq!(keys(&SORT, "sort a store b"), Ok(vec![1, 3]));
        assert_eq!(keys(&SORT, "sort a"), Ok(vec![1]));
        const UNKNOWN: KeySpec = KeySpec { begin: Begin::Unknown, find: Find::Unknown, ..at(1, RO) };
        const BY: Command = Command::new("sort_ro", unused).arity(-2).keys(&[at(1, RO), UNKNOWN]);
        assert_eq!(keys(&BY, "sort_ro a"), Err(KeysNotFound));
    }

    #[test]
    fn a_row_keeps_all_traits_that_it_is_given() {
        let row = Command::new("x", unused)
            .with_trait(Trait::ReachesOtherDatabases)
            .with_trait(Trait::KeepsCaching);
        assert!(row.has(Trait::ReachesOtherDatabases) && row.has(Trait::KeepsCaching));
        assert!(!row.has(Trait::Touches));
    }

    #[test]
    fn categories_follow_from_flags_in_any_order() {
        let a = Command::new("x", unused).acl(Categories::STRING).flags(&[Flags::WRITE, Flags::FAST]);
        let b = Command::new("x", unused).flags(&[Flags::FAST, Flags::WRITE]).acl(Categories::STRING);
        assert_eq!(a.categories, b.categories);
        assert_eq!(a.categories.names().collect::<Vec<_>>(), ["write", "string", "fast"]);
        let admin = Command::new("x", unused).flags(&[Flags::ADMIN]);
        assert_eq!(admin.categories.names().collect::<Vec<_>>(), ["admin", "slow", "dangerous"]);
    }
}
