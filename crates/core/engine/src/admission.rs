//! Admission: whether a command may run for a client. [`Engine::admit`] is the only function that decides it.
//!
//! ```text
//!     command --> permit: may this client use it? --> the caller's gates, one by one --> it runs, waits or is refused
//! ```
//!
//! 1. A check of the client, such as its password and its user's rights, belongs into [`permit`]. Every command of a client passes there: on its
//!    connection's core before it is divided or travels, and again when it runs for EXEC, for a script or after a wait.
//! 2. A check of the node's state, such as its memory, is a [`Gate`]. [`Request::gates`] says which of them count for
//!    whom, in the order of Redis.
//! 3. Admission changes nothing, and is asked again on each core to which a command comes (rule R3).
//!
//! Not here: the core on which a command runs, and locks (`node::plan`).

mod cluster;
mod gates;
mod memory;
mod overdraft;
mod script;
mod waits;

pub use gates::{BusLoad, Gates, IndexGate, Loading, Pause, PlainGate, SyncGate};
pub(crate) use memory::{FreeMemory, is_part_of_copy};
pub use script::ScriptRights;
pub(crate) use script::command_flags;
pub use waits::HeldWrites;

use crate::Engine;
use commands::Queued;
use commands::rights::permit;
use commands::table::{Categories, Flags};
use commands::{Command, Row, Run, Table};
use gates::Gate;
use resp::{Args, OwnedBatch};
use slot::Slot;
use state::clients::Session;
use state::error::{CommandError, Way};
use state::statistics::WaitReason;

/// A command that asks for admission.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// The command's row. Its arity fits.
    pub row: &'static Command,
    /// The index of that row.
    pub index: u16,
    /// The command's name and arguments.
    pub args: Args<'a>,
    /// The slot of its first key, if it has one.
    pub slot: Option<Slot>,
    /// The way by which it comes.
    pub caller: Caller<'a>,
    /// Where its keys are.
    pub keys: KeysAre,
    /// Whether it was admitted before, and has since got the locks that it asked for.
    pub has_locks: bool,
}

/// The way by which a command comes.
#[derive(Clone, Copy)]
pub enum Caller<'a> {
    /// The command is to run for its client: at once, as a part of EXEC, or after it has waited for a key.
    Client,
    /// The command is to be queued for EXEC.
    Queue,
    /// The command is EXEC, and asks for its transaction as a whole.
    Exec,
    /// The command stands in a share of the node's order. The core of its connection has admitted it for its client.
    Share,
    /// A script calls the command.
    Script(&'a ScriptRights),
}

/// Where the keys of a command are, seen from the core that is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeysAre {
    /// They may be looked at now.
    Here,
    /// The command has to wait for a lock.
    Locked,
    /// The command goes on to another core.
    OnOtherCore,
    /// The command does not look for them on this core.
    NotSought,
}

/// Why a command is not admitted.
#[derive(Debug)]
pub enum Shut {
    /// The command is answered with this error.
    Refused(CommandError),
    /// The command waits until a gate opens, and then asks again.
    Waits(WaitReason),
}

impl From<CommandError> for Shut {
    fn from(error: CommandError) -> Shut {
        Shut::Refused(error)
    }
}

impl Engine {
    /// Admits a command for a session, or tells why not.
    #[inline(always)]
    pub fn admit(&self, session: &Session, request: Request<'_>) -> Result<(), Shut> {
        let Request { row, args, slot, caller, .. } = request;
        let is_free = session.authenticated && session.user == self.settings.free_user;
        if !is_free && session.stream.is_none() && !matches!(caller, Caller::Share) {
            self.check_rights(session, &request)?;
        }
        // This is how most commands find a node.
        let is_open = self.gates == Gates::OPEN
            && session.subscriptions.is_none()
            && (!session.is_import() || self.facts.role().is_primary())
            && slot.map_or(!matches!(row.run, Run::Cluster(_)), |slot| self.serves(row, args, slot));
        let passes = is_open
            && match caller {
                Caller::Client | Caller::Share => true,
                Caller::Script(_) => {
                    Gate::OF_SCRIPTS.iter().all(|&gate| self.meet_in_script(gate, &request).is_ok())
                }
                Caller::Queue | Caller::Exec => false,
            };
        if passes {
            debug_assert!(self.meet_gates(session, request).is_ok());
            return Ok(());
        }
        self.meet_gates(session, request)
    }

    /// Returns what the gates of this core do to a small write for one of its slots.
    pub fn admit_any_write(&self) -> Result<(), Shut> {
        if self.gates == Gates::OPEN {
            return Ok(());
        }
        let (command, session) =
            (OwnedBatch::of(&["SET", "k", "v"]), Session::new(0, "".into(), "".into(), true));
        let args = command.args(0);
        let row = Table::standard().find(args).expect("the table has SET");
        let request = Request::of_client(row, args, None, KeysAre::NotSought);
        let mut gates = request.gates(&session).iter().filter(|&&gate| gate != Gate::Slots);
        gates.try_for_each(|&gate| self.meet(gate, &session, &request, request.row.flags))
    }

    #[inline(never)]
    fn check_rights(&self, session: &Session, request: &Request<'_>) -> Result<(), CommandError> {
        // The node that serves the client has its users.
        let is_decided = session.is_decided() || matches!(request.caller, Caller::Script(_));
        if session.is_plain && self.gates.plain == PlainGate::Away && !is_decided {
            return Ok(());
        }
        let way = match request.caller {
            Caller::Script(_) => Way::Script,
            Caller::Exec => Way::Exec,
            _ if session.in_exec => Way::Queued,
            _ => Way::Sent,
        };
        permit(&self.config, session, (request.index, request.row), request.args, way).map_err(|error| {
            // As in Redis, a script hears first of a command that no script may call.
            self.meet_in_script(Gate::InScript, request).err().unwrap_or(error)
        })
    }

    #[inline(never)]
    fn meet_gates(&self, session: &Session, request: Request<'_>) -> Result<(), Shut> {
        let flags = self.with_queued_scripts(request.flags(session), session, &request);
        for &gate in request.gates(session) {
            // ASK comes before OOM and pauses, and only the core with the keys can tell. It asks all gates again.
            if gate == Gate::MovingKeys
                && request.keys == KeysAre::OnOtherCore
                && self.has_moving_keys(session, &request)
            {
                break;
            }
            self.meet(gate, session, &request, flags).map_err(|shut| match (shut, request.caller) {
                (Shut::Refused(error), Caller::Exec) if gate.discards_transaction() => {
                    CommandError::exec_refused(&error).into()
                }
                (Shut::Refused(error), Caller::Script(_)) => script::worded(error).into(),
                (shut, _) => shut,
            })?;
        }
        Ok(())
    }
}

impl<'a> Request<'a> {
    /// Returns the request of a command that is to run for its client.
    #[inline(always)]
    pub fn of_client((index, row): Row, args: Args<'a>, slot: Option<Slot>, keys: KeysAre) -> Request<'a> {
        Request { row, index, args, slot, caller: Caller::Client, keys, has_locks: false }
    }

    /// Returns the gates that count for the command, in the order in which they are asked.
    #[rustfmt::skip]
    fn gates(&self, session: &Session) -> &'static [Gate] {
        use Gate::*;
        match self.caller {
            Caller::Client if session.is_import() => &[Memory, Disk, ReadOnly, Loading, Pause],
            Caller::Client if session.puts_back.is_some() => &[MovingKeys, Loading, Pause],
            // The primary has decided for its stream, and EXEC for the commands of its transaction.
            Caller::Client if session.is_decided() => &[ClusterMode],
            Caller::Script(_) if session.stream.is_some() => &[InScript, ReadOnlyScript, ClusterMode],
            Caller::Client => &[
                Plain, ClusterMode, Slots, MovingKeys, Redirect, Subscribed,
                Memory, Disk, Replicas, ReadOnly, Stale, Loading, BusyScript, Sync, Pause,
            ],
            Caller::Queue => &[
                Plain, InTransaction, ClusterMode, Slots, MovingKeys, Redirect,
                Memory, Disk, Replicas, ReadOnly, Stale, Loading, BusyScript, Sync, Pause,
            ],
            Caller::Exec => &[
                Plain, AfterMulti, Slots, Redirect,
                Memory, Disk, Replicas, ReadOnly, Stale, Loading, BusyScript, Sync, Pause, AllQueued, MovingKeys,
            ],
            // One core must not refuse its part of an MSET that other cores do.
            Caller::Share if self.row.joined.is_some() => &[Slots, MovingKeys, Loading, BusyScript, Sync],
            // No pause holds back what stands in the order.
            Caller::Share => &[Slots, MovingKeys, Memory, Disk, Replicas, ReadOnly, Stale, Loading, BusyScript, Sync],
            Caller::Script(_) => &[
                InScript, Stale, ReadOnlyScript, ReadOnly, Disk, Replicas, ScriptLog, Memory,
                Slots, ScriptSlot, ClusterMode, MovingKeys,
            ],
        }
    }

    /// Returns the flags with which the command meets the gates.
    fn flags(&self, session: &Session) -> Flags {
        let flags = self.row.flags;
        match (self.caller, &session.transaction) {
            // What is queued takes memory, whatever the command does.
            (Caller::Queue, _) => flags.or(Flags::DENYOOM),
            (Caller::Exec, Some(transaction)) => transaction.flags(flags),
            // A script that has written must be able to finish.
            (Caller::Script(rights), _) if rights.has_written => {
                flags.without(Flags::WRITE.or(Flags::DENYOOM))
            }
            (Caller::Script(rights), _) if rights.allows_oom => flags.without(Flags::DENYOOM),
            // A primary without the cluster's definition of an index would fail the queries of all shards.
            _ if session.is_import() && self.row.categories.has(Categories::SEARCH) => {
                flags.without(Flags::DENYOOM)
            }
            _ => flags,
        }
    }

    /// Calls `f` with the command, or with each command that EXEC will run, and with the database in which it runs.
    fn for_each_command(&self, session: &Session, mut f: impl FnMut(u16, &Command, Args<'_>)) {
        match (self.caller, &session.transaction) {
            (Caller::Exec, Some(transaction)) => transaction.for_each(session.db, f),
            (Caller::Queue, _) => f(session.next_db(), self.row, self.args),
            _ => f(session.db, self.row, self.args),
        }
    }

    /// Calls `f` with each key and its database. A channel is none, and keys that cannot be found are for the handler to refuse.
    fn for_each_key(&self, session: &Session, mut f: impl FnMut(u16, &[u8])) {
        self.for_each_command(session, |db, row, args| {
            if matches!(row.run, Run::Keys(_) | Run::Script(_)) {
                let _ = row.for_each_key(args, |at| f(db, args.get(at)));
            }
        });
    }
}
