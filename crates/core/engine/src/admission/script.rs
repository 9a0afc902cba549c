//! What admission asks of scripts alone, and the words in which Redis refuses their commands.

use super::gates::{Gate, Gates, SyncGate};
use super::{Caller, Request};
use crate::Engine;
use crate::script::is_callable;
use commands::table::{Flags, ScriptCall};
use commands::{Command, Run};
use resp::Args;
use slot::Slot;
use state::clients::Session;
use state::error::CommandError;
use state::scripting::script_name;

/// What a script that runs may do.
#[derive(Clone, Copy, Debug, Default)]
pub struct ScriptRights {
    /// Whether it has promised not to write.
    pub is_read_only: bool,
    /// Whether it may write while memory is full.
    pub allows_oom: bool,
    /// Whether it may use keys of several slots in a cluster.
    pub crosses_slots: bool,
    /// Whether it has to stay in the slot of its named keys, whatever it declares ([`Session::is_on_trial`]).
    pub is_on_trial: bool,
    /// The slot of its first key.
    pub slot: Option<Slot>,
    /// The slot of the first key that its caller has named. The script has waited if that slot was held.
    pub named_slot: Option<Slot>,
    /// The database in which it has begun.
    pub db: u16,
    /// Whether it has called a command that writes.
    pub has_written: bool,
    /// The bytes of the keys and arguments with which the script was called.
    pub(super) argument_bytes: usize,
}

impl ScriptRights {
    /// Returns the rights of a script with the flags of its header, if it has one. `is_read_only`: EVAL_RO or the like calls it.
    pub(crate) fn new(
        flags: Option<script::Flags>,
        is_read_only: bool,
        slot: Option<Slot>,
        (session, config): (&Session, &config::Config),
        args: Args<'_>,
    ) -> ScriptRights {
        ScriptRights {
            is_read_only: is_read_only || flags.is_some_and(|flags| flags.no_writes),
            allows_oom: flags.is_some_and(|flags| flags.allow_oom),
            crosses_slots: session.is_plain || flags.is_none_or(|flags| flags.allow_cross_slot_keys),
            is_on_trial: session.is_on_trial(config),
            slot,
            named_slot: slot,
            db: session.db,
            has_written: false,
            argument_bytes: args.iter().skip(2).map(<[u8]>::len).sum(),
        }
    }
}

/// Returns the flags of a command that does what a script or function declares.
pub(crate) fn command_flags(declared: script::Flags) -> Flags {
    let flags = if declared.allow_stale { Flags::STALE } else { Flags::default() };
    match (declared.no_writes, declared.allow_oom) {
        (true, _) => flags,
        (false, true) => flags.or(Flags::WRITE),
        (false, false) => flags.or(Flags::WRITE).or(Flags::DENYOOM),
    }
}

/// Returns the error that a script gets where a client would get this one.
pub(super) fn worded(error: CommandError) -> CommandError {
    let text = match error {
        CommandError::MasterDown => "ERR Can not execute the command on a stale replica",
        CommandError::ClusterDown => "ERR Script attempted to execute a command while the cluster is down",
        CommandError::ClusterDownReadsOnly => {
            "ERR Script attempted to execute a write command while the cluster is down and readonly"
        }
        CommandError::Moved { .. }
        | CommandError::Ask { .. }
        | CommandError::TryAgain
        | CommandError::CrossSlot
        | CommandError::SlotNotServed => "ERR Script attempted to access a non local key in a cluster node",
        error => return error,
    };
    CommandError::Text(text.into())
}

impl Engine {
    /// Asks one of the gates that only scripts meet.
    #[inline(always)]
    pub(super) fn meet_in_script(&self, gate: Gate, request: &Request<'_>) -> Result<(), CommandError> {
        let Request { row, slot, caller: Caller::Script(rights), .. } = *request else { return Ok(()) };
        let may_write = row.flags.has(Flags::WRITE.or(Flags::MAY_REPLICATE));
        let is_other_slot = slot.zip(rights.slot).is_some_and(|(this, first)| this != first);
        let text = match gate {
            Gate::InScript
                if !is_callable(row) || row.flags.has(Flags::NOSCRIPT) && !self.facts.scripts_may_all =>
            {
                "ERR This Redis command is not allowed from script"
            }
            Gate::ReadOnlyScript if rights.is_read_only && may_write => {
                "ERR Write commands are not allowed from read-only scripts."
            }
            Gate::ScriptLog
                if may_write && self.log.transaction_len() > self.config.script_memory_limit() =>
            {
                "ERR The writes of the script, kept for replicas and the AOF, exceed 'script-memory-limit'"
            }
            Gate::ScriptSlot if is_other_slot && !rights.crosses_slots && self.facts.routing.is_some() => {
                "ERR Script attempted to access keys that do not hash to the same slot"
            }
            Gate::ScriptSlot if rights.is_on_trial && slot.is_some() && slot != rights.named_slot => {
                return Err(CommandError::needs_one_shard("a key outside of the slot of the script's KEYS"));
            }
            Gate::ScriptSlot
                if self.gates.slots_held
                    && (may_write || self.holds_reads())
                    && self.reaches_held_slot(request, rights) =>
            {
                return Err(worded(CommandError::TryAgain));
            }
            Gate::ScriptSlot
                if (self.gates.slots_held || self.gates.sync != SyncGate::Open)
                    && self.shows_leaving_keys(request) =>
            {
                return Err(worded(CommandError::TryAgain));
            }
            _ => return Ok(()),
        };
        Err(CommandError::Text(text.into()))
    }

    /// Whether a script's command, such as KEYS, may show keys that another shard has changed, with sync commit.
    #[cold]
    fn shows_leaving_keys(&self, &Request { row, args, .. }: &Request<'_>) -> bool {
        let Some(routing) = self.facts.routing.as_ref().filter(|_| self.holds_reads()) else { return false };
        let mut leaving = self.exports.held.as_deref().into_iter().chain([&routing.in_doubt]);
        leaving.any(|slots| !slots.is_empty() && self.shows_unnamed_keys(row, args, slots))
    }

    /// Whether a script's command has a key in a held slot that its caller has not named. A script cannot wait in its middle,
    /// so it gets the error that it would get after the move.
    #[cold]
    fn reaches_held_slot(&self, &Request { row, args, .. }: &Request<'_>, rights: &ScriptRights) -> bool {
        let (Some(held), Run::Keys(_), mut reaches) = (&self.exports.held, row.run, false) else {
            return false;
        };
        let is_meant = |slot: Slot| held.contains(slot) && Some(slot) != rights.named_slot;
        row.for_each_slot(args, |slot| reaches |= is_meant(slot));
        reaches || self.may_name_other_slots(row)
    }

    /// Whether a command calls a script or a function which declares that it does not write.
    pub(super) fn calls_reader(&self, row: &Command, args: Args<'_>) -> bool {
        self.declares_no_writes(row, args) == Some(true)
    }

    /// Whether a command calls a function, or a script with a header, which does not declare that it only reads.
    pub(super) fn calls_writer(&self, row: &Command, args: Args<'_>) -> bool {
        self.declares_no_writes(row, args) == Some(false)
    }

    /// Whether a command may change its keys. A script may, unless it is called or declared as one that only reads.
    pub fn may_write(&self, row: &Command, args: Args<'_>) -> bool {
        row.may_write() && self.declares_no_writes(row, args) != Some(true)
    }

    /// Whether the script or function of a command has the flag `no-writes`. Nothing if it is unknown or has no header.
    fn declares_no_writes(&self, row: &Command, args: Args<'_>) -> Option<bool> {
        self.declared_by(row, args).map(|flags| !flags.has(Flags::WRITE))
    }

    /// Adds what the scripts of a transaction declare to its flags, so that the transaction is refused as a whole.
    pub(super) fn with_queued_scripts(
        &self,
        mut flags: Flags,
        session: &Session,
        request: &Request<'_>,
    ) -> Flags {
        let Gates { out_of_memory, disk, no_replicas, read_only, stale, .. } = self.gates;
        let refuses_some = out_of_memory || disk.is_some() || no_replicas || read_only || stale;
        if refuses_some && matches!(request.caller, Caller::Queue | Caller::Exec) {
            request.for_each_command(session, |_, row, args| match self.declared_by(row, args) {
                Some(declared) if declared.has(Flags::STALE) => {
                    flags = flags.or(declared.without(Flags::STALE))
                }
                Some(declared) => flags = flags.or(declared).without(Flags::STALE),
                None => {}
            });
        }
        flags
    }

    /// Returns the [`command_flags`] of a command's script or function, unless it is unknown or has no header.
    fn declared_by(&self, row: &Command, args: Args<'_>) -> Option<Flags> {
        let (Run::Script(call), Some(name)) = (row.run, args.try_get(1)) else { return None };
        let of_text = |body: &[u8]| script::Flags::of_script(body).map(command_flags);
        match call {
            ScriptCall::Text => of_text(name),
            ScriptCall::Sha => of_text(&self.facts.node.scripts.get(&script_name(name)?)?),
            ScriptCall::Function => self.facts.node.functions.declared_by(name),
            _ => None,
        }
    }

    /// Checks that a script with the flags of this header may begin. The header is known when the script is compiled.
    pub(crate) fn may_run_script(
        &self,
        flags: Option<script::Flags>,
        is_read_only: bool,
        session: &Session,
    ) -> Result<(), CommandError> {
        let error = |text: &'static str| Err(CommandError::Text(text.into()));
        let Some(flags) = flags else {
            return if self.gates.stale { Err(CommandError::MasterDown) } else { Ok(()) };
        };
        let obeys = session.stream.is_some();
        match self.gates.disk.filter(|_| !flags.no_writes && !obeys) {
            _ if self.gates.out_of_memory && !flags.allow_oom && !flags.no_writes => {
                Err(CommandError::OutOfMemory)
            }
            Some(fault) => Err(CommandError::disk_fault(fault)),
            _ if !flags.no_writes && self.gates.no_replicas => Err(CommandError::NoReplicas),
            _ if !flags.no_writes && self.gates.read_only && !obeys => Err(CommandError::ReadOnly),
            _ if self.gates.stale && !flags.allow_stale => Err(CommandError::MasterDown),
            _ if flags.no_cluster && session.sees_cluster(&self.config) => {
                error("ERR Can not run script on cluster, 'no-cluster' flag is set.")
            }
            _ if !flags.no_writes && is_read_only => {
                error("ERR Can not execute a script with write flag using *_ro command.")
            }
            _ => Ok(()),
        }
    }
}
