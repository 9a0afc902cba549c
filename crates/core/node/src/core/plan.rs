//! The plan for a command: where it runs, or what it waits for, if admission lets it run at all.
//!
//! ```text
//!     cores of its slots, locks, busy keys --> a plan --> Engine::admit --> that plan, a refusal or a pause
//! ```
//!
//! Pure, and asked again wherever a batch arrives: routing is a hint (rule R3), the core that holds the slot decides.
//! Not here: reasons to refuse a command (`engine::admission`); carrying a plan out (`core/step.rs`).

use crate::large_values::busy::Busy;
use crate::waits::locks::Locks;
use crate::waits::{Queue, Wait};
use canary::{Bug, is_planted};
use commands::Queued;
use commands::table::Trait;
use commands::{Command, Row, Run};
use engine::{Caller, Engine, KeysAre, Request, Shut};
use resp::Args;
use slot::Slot;
use state::clients::{RunsAt, Session};
use state::error::CommandError;
use state::statistics::WaitReason;

/// The decision about a command.
#[derive(Debug)]
pub enum Plan {
    /// Run it now on this core.
    Run,
    /// Queue it: it is in a transaction.
    Queue,
    /// Answer this.
    Refuse(CommandError),
    /// Close the connection without a word: a browser was made to send commands to us.
    HangUp,
    /// The command cannot be answered here and now.
    Detour(Detour),
}

/// What a command needs before it can be answered. It is planned again afterwards.
#[derive(Debug)]
pub enum Detour {
    /// Run it here if the slots are here that it reads beyond those of its keys.
    Reach,
    /// Run it with all keys of the node, because of its further keys.
    AllKeys,
    /// Take it to this core.
    Travel(u8),
    /// Lock slots of several cores, or of this one while some are taken.
    Lock,
    /// Take it to the connection's own core, which runs it or starts its tour or asks the control plane.
    Home,
    /// Park it.
    Wait(Wait),
}

const LOCK: Plan = Plan::Detour(Detour::Lock);
const HOME: Plan = Plan::Detour(Detour::Home);

impl Plan {
    /// Returns the plan to wait.
    pub fn wait(wait: Wait) -> Plan {
        Plan::Detour(Detour::Wait(wait))
    }

    /// Returns this plan if the command is admitted, and otherwise the refusal or the pause.
    #[inline(always)]
    pub fn if_admitted(self, engine: &Engine, session: &Session, request: Request<'_>) -> Plan {
        match engine.admit(session, request) {
            Ok(()) => self,
            Err(Shut::Waits(reason)) => Plan::wait(Wait::Gate(reason)),
            Err(Shut::Refused(error)) => Plan::Refuse(error),
        }
    }

    /// Returns where the keys of a command with this plan are.
    fn keys(&self) -> KeysAre {
        match self {
            Plan::Run => KeysAre::Here,
            Plan::Detour(Detour::Travel(_)) => KeysAre::OnOtherCore,
            Plan::Detour(Detour::Lock | Detour::Wait(Wait::Slot(_))) => KeysAre::Locked,
            _ => KeysAre::NotSought,
        }
    }
}

/// The facts on which a plan depends. All of them are this core's own copies.
pub struct Planner<'a> {
    /// The engine, which admits commands.
    pub engine: &'a Engine,
    /// The core of each slot.
    pub homes: &'a slot::Homes,
    /// Locks of this core's slots.
    pub locks: &'a Locks,
    /// Keys of this core whose writes wait.
    pub busy: &'a Busy,
    /// All slots of the command are locked for it and here.
    pub all_held: bool,
    /// So are all other keys of the node.
    pub has_all_keys: bool,
    /// A slot that is locked for this command.
    pub claimed: Option<Slot>,
    /// Whether slices are about to move. A script could keep the core for long, so none begins.
    pub slices_move: bool,
}

/// Calls the given function with each key of a command, or of all commands of a transaction.
type EachKey<'a> = dyn Fn(&mut dyn FnMut(&[u8])) + 'a;

impl Planner<'_> {
    /// The plan for a client's command that exists and whose arity fits. `slot` is that of its first key.
    #[inline]
    pub fn plan(&self, (index, row): Row, session: &Session, args: Args<'_>, slot: Option<Slot>) -> Plan {
        let (keys, has_locks) = (KeysAre::NotSought, self.all_held);
        let request = |caller| Request { row, index, args, slot, caller, keys, has_locks };
        match &session.transaction {
            _ if row.has(Trait::EndsTransaction) => self.plan_exec(session, request(Caller::Exec)),
            Some(_) if !row.has(Trait::NeverQueued) => self.plan_queued(session, request(Caller::Queue)),
            _ => self.plan_command(session, request(Caller::Client)),
        }
    }

    /// The plan for a command that is to run.
    #[inline]
    pub fn plan_command(&self, session: &Session, request: Request<'_>) -> Plan {
        let plan = self.place(request);
        let keys = plan.keys();
        match plan.if_admitted(self.engine, session, Request { keys, ..request }) {
            Plan::Run => self.when_here(session, request),
            plan => plan,
        }
    }

    /// Where a command runs.
    #[inline]
    fn place(&self, Request { row, args, slot, .. }: Request<'_>) -> Plan {
        match (row.run, slot) {
            (Run::Keys(_) | Run::Script(_), Some(slot)) if row.is_single_key(args) => self.one_slot(slot),
            (Run::Keys(_) | Run::Script(_), Some(slot)) => self.several_slots(&each_key(row, args), slot),
            // A script may use keys that it does not name, and a parked core has none. Core 0 never parks.
            (Run::Script(_), None) if !self.all_held && self.homes.holders() & 1 << self.here() == 0 => {
                Plan::Detour(Detour::Travel(0))
            }
            (Run::Script(_), None) if !self.all_held && self.locks.is_shut() => {
                Plan::wait(Wait::Slot(Slot::MIN))
            }
            (Run::Slot(slot_of, _), _) => slot_of(args).map_or(Plan::Run, |slot| self.one_slot(slot)),
            (Run::Keys(_) | Run::Script(_) | Run::Here(_) | Run::Container | Run::Shard(_), _) => Plan::Run,
            (Run::Origin(_) | Run::EveryCore(_) | Run::Transaction(_), _) => HOME,
            (Run::Cluster(_) | Run::Control(_) | Run::Replication(_), _) => HOME,
        }
    }

    /// The plan for a command that is admitted, and whose slots are here and free.
    #[inline]
    fn when_here(&self, session: &Session, Request { row, args, slot, caller, .. }: Request<'_>) -> Plan {
        if self.slices_move && !self.all_held && matches!((row.run, caller), (Run::Script(_), Caller::Client))
        {
            return Plan::wait(Wait::In(Queue::Room));
        }
        let has_keys = slot.is_some() && matches!(row.run, Run::Keys(_) | Run::Script(_));
        if has_keys && !self.busy.is_calm() {
            if self.busy.are_none_wanted() && row.takes_steps() && !session.is_decided() {
                return Plan::wait(Wait::Gate(WaitReason::BusyKey));
            }
            // A script may write, and does not say so.
            let writes = row.is_write() || matches!(row.run, Run::Script(_));
            let db = (!row.has(Trait::ReachesOtherDatabases)).then_some(session.db);
            if let Some((at, db)) = self.busy.first_of(row, writes, db, args) {
                return Plan::wait(Wait::BusyKey(db, args.get(at).to_vec()));
            }
        }
        match () {
            () if has_keys && row.reach.is_some() && !self.is_alone() => Plan::Detour(Detour::Reach),
            () if has_keys && row.further.is_some() => self.with_further_keys(session.db, row, args),
            () if row.has(Trait::Publishes) => self.behind_script(),
            () => Plan::Run,
        }
    }

    /// The plan for a command whose values may name further keys (`commands::further`).
    fn with_further_keys(&self, db: u16, row: &Command, args: Args<'_>) -> Plan {
        if self.has_all_keys
            || is_planted(Bug::LoanLacksFurtherKeys) && self.all_held && self.locks.exclusive()
        {
            return Plan::Run;
        }
        let further = self.engine.further_keys(db, row, args);
        let is_free =
            |key: &Vec<u8>| !self.all_held && matches!(self.one_slot(slot::slot_of(key)), Plan::Run);
        match further.iter().find(|key| self.busy.held(Some(db), key).is_some()) {
            Some(key) if !self.all_held => Plan::wait(Wait::BusyKey(db, key.clone())),
            _ if further.iter().all(is_free) => Plan::Run,
            _ => Plan::Detour(Detour::AllKeys),
        }
    }

    /// The plan for a message or a transaction without keys. Beside a running script, it would become a part of that script's
    /// changes: it would be delivered late, or be lost in a rollback.
    fn behind_script(&self) -> Plan {
        match self.engine.has_script() && self.locks.is_shut() && !self.all_held {
            true => Plan::wait(Wait::Slot(Slot::MIN)),
            false => Plan::Run,
        }
    }

    /// The plan for a command in a transaction. It needs its keys only to learn whether they have left the node.
    #[cold]
    fn plan_queued(&self, session: &Session, request: Request<'_>) -> Plan {
        let place = match request.slot.filter(|_| self.engine.has_moving_keys(session, &request)) {
            Some(slot) => self.several_slots(&each_key(request.row, request.args), slot),
            None => Plan::Queue,
        };
        let (keys, plan) = match place {
            Plan::Run => (KeysAre::Here, Plan::Queue),
            Plan::Detour(Detour::Travel(_)) => (place.keys(), place),
            Plan::Detour(Detour::Wait(_)) if self.engine.gates().busy_script.is_none() => {
                (place.keys(), place)
            }
            // EXEC will look for keys of several slots.
            _ => (KeysAre::NotSought, Plan::Queue),
        };
        plan.if_admitted(self.engine, session, Request { keys, ..request })
    }

    /// The plan for EXEC.
    #[cold]
    fn plan_exec(&self, session: &Session, request: Request<'_>) -> Plan {
        let plan = self.place_transaction(session);
        let keys = match plan {
            Plan::Detour(Detour::Home) if self.all_held => KeysAre::Here,
            _ => plan.keys(),
        };
        plan.if_admitted(self.engine, session, Request { keys, ..request })
    }

    /// Where the transaction of a session runs.
    fn place_transaction(&self, session: &Session) -> Plan {
        let Some(transaction) = &session.transaction else { return Plan::Run };
        let watched = session.watched.as_deref();
        if transaction.runs_at(watched, self.is_alone()) != RunsAt::Keys {
            return HOME;
        }
        let all = |f: &mut dyn FnMut(&[u8])| {
            transaction.for_each(0, |_, row, args| {
                if matches!(row.run, Run::Keys(_) | Run::Script(_)) {
                    each_key(row, args)(f);
                }
            });
            watched.into_iter().flat_map(|watched| &watched.keys).for_each(|watched| f(&watched.key));
        };
        let plan = match transaction.only_slot(watched) {
            Some(slot) => self.one_slot(slot),
            None => first_slot(&all).map_or(self.behind_script(), |first| self.several_slots(&all, first)),
        };
        match plan {
            // With locks it waits for busy keys before its first command. Without a key it has nothing to lock. One of the
            // keys may be on its way to another node, and is looked for when the locks are there.
            Plan::Run if !self.busy.is_empty() && !self.all_held && first_slot(&all).is_some() => LOCK,
            plan => plan,
        }
    }

    fn here(&self) -> u8 {
        self.engine.keyspace.setup().core
    }

    /// Whether this core is the only one: all slots are at home here.
    fn is_alone(&self) -> bool {
        self.engine.keyspace.setup().cores == 1
    }

    #[inline]
    fn blocks(&self, slot: Slot) -> bool {
        self.locks.blocks(slot) && (self.claimed != Some(slot) || self.locks.exclusive())
    }

    #[inline]
    fn one_slot(&self, slot: Slot) -> Plan {
        let home = self.homes.of(slot);
        match () {
            () if self.all_held => Plan::Run,
            () if home != self.here() => Plan::Detour(Detour::Travel(home)),
            () if self.blocks(slot) => Plan::wait(Wait::Slot(slot)),
            () => Plan::Run,
        }
    }

    fn several_slots(&self, keys: &EachKey<'_>, first: Slot) -> Plan {
        if self.all_held || self.homes.are_all_at(self.here()) && self.locks.are_free() {
            return Plan::Run;
        }
        let home = self.homes.of(first);
        let (mut one_core, mut one_slot, mut blocked) = (true, true, false);
        keys(&mut |key| {
            let slot = slot::slot_of(key);
            one_slot &= slot == first;
            one_core &= self.homes.of(slot) == home;
            blocked |= self.blocks(slot);
        });
        match () {
            () if one_slot => self.one_slot(first),
            () if !one_core => LOCK,
            () if home != self.here() => Plan::Detour(Detour::Travel(home)),
            () if blocked => LOCK,
            () => Plan::Run,
        }
    }
}

/// A function that gets a key.
type TakesKey<'f> = dyn FnMut(&[u8]) + 'f;

/// Returns the keys of a command as [`EachKey`]. Those that cannot be found are for the handler to refuse.
#[inline]
fn each_key<'a>(row: &'a Command, args: Args<'a>) -> impl Fn(&mut TakesKey<'_>) + 'a {
    move |f: &mut TakesKey<'_>| {
        let _ = row.for_each_key(args, |at| f(args.get(at)));
    }
}

/// The slot of the first key, if there is a key.
fn first_slot(keys: &EachKey<'_>) -> Option<Slot> {
    let mut first = None;
    keys(&mut |key| first = first.or_else(|| Some(slot::slot_of(key))));
    first
}
