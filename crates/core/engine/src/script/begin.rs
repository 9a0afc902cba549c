//! The beginning of a script: finds and compiles it, checks that it may run, and gives it its session and arguments.

use super::{CoreState, Mode, Next, Running, Scripts, Why, name_of};
use crate::admission::ScriptRights;
use crate::confined::is_confined;
use crate::{Engine, How};
use commands::scripting::count_keys;
use commands::table::{Flags, ScriptCall};
use commands::{Command, Run};
use resp::{Args, Reply};
use script::{Scripting, Sha};
use state::clients::Session;
use state::error::CommandError;
use state::scripting::script_name;

/// What a call has begun.
pub(super) enum Begun {
    /// The script is ready to run.
    Script,
    /// The script will need all keys of the node.
    NeedsAllKeys,
    /// The command runs no script, and is answered. SCRIPT LOAD is an example.
    Nothing,
}

impl Engine {
    /// Whether a command calls a script that is known to be confined: see `confined.rs`. A core knows the scripts that it has run.
    pub fn calls_confined(&self, row: &Command, args: Args<'_>) -> bool {
        let Scripts { scripting, confined, flushes, .. } = &self.scripts;
        let sha = match row.run {
            Run::Script(ScriptCall::Text) => scripting.as_ref().and_then(|all| all.name_of(args.get(1))),
            Run::Script(ScriptCall::Sha) => Sha::parse(args.get(1)),
            _ => None,
        };
        sha.is_some_and(|sha| confined.get(&sha) == Some(&true))
            && *flushes == self.facts.node.scripts.flushes()
            && self.settings.renames.is_none()
    }

    /// Whether a script whose keys are on several cores is known to need all keys of the node, and not only their slots.
    pub fn reaches_further(&self, call: ScriptCall, args: Args<'_>) -> bool {
        let reaching = &self.scripts.reaching;
        match call {
            ScriptCall::Text => !reaching.may_borrow(|| name_of(Some(Sha::of(args.get(1))), b"")),
            ScriptCall::Sha | ScriptCall::Function => !reaching.may_borrow(|| name_of(None, args.get(1))),
            _ => false,
        }
    }

    /// Finds the script of a call and prepares it. Fails if there is no such script, or if it may not run.
    pub(super) fn begin_script(
        &mut self,
        scripting: &mut Scripting,
        (session, reply): (&mut Session, &mut Reply),
        args: Args<'_>,
        row: &Command,
        how: How,
        core: &CoreState,
    ) -> Result<Begun, CommandError> {
        let Run::Script(call) = row.run else { unreachable!("{} calls no script", row.name) };
        let load = |scripting: &mut Scripting, body: &[u8]| {
            scripting.load(body).map_err(|error| CommandError::Bytes([b"ERR ", &*error.text()].concat()))
        };
        let mut keeps_state = false;
        let (sha, flags) = match call {
            ScriptCall::ListLibraries => {
                return self.list_libraries(scripting, args, reply).map(|()| Begun::Nothing);
            }
            ScriptCall::LoadLibrary | ScriptCall::RestoreLibraries => {
                match call {
                    ScriptCall::LoadLibrary => {
                        self.load_library(scripting, session, args, reply)?;
                        // A replica may have got the library with a snapshot.
                        self.effects.log(&[b"FUNCTION", b"LOAD", b"REPLACE", args.get(args.len() - 1)]);
                    }
                    _ => self.restore_libraries(scripting, session, args, reply)?,
                }
                self.effects.dirty += 1;
                self.log_effects(session.db, args);
                return Ok(Begun::Nothing);
            }
            ScriptCall::Load => {
                let sha = load(scripting, args.get(2))?;
                self.facts.node.scripts.add(sha.to_hex(), args.get(2), true);
                reply.bulk(&sha.to_hex());
                return Ok(Begun::Nothing);
            }
            ScriptCall::Text => {
                count_keys(args)?;
                let before = scripting.len();
                let sha = load(scripting, args.get(1))?;
                if scripting.len() != before {
                    self.facts.node.scripts.add(sha.to_hex(), args.get(1), false);
                }
                (Some(sha), scripting.facts(&sha).expect("just loaded").flags)
            }
            ScriptCall::Sha => {
                count_keys(args)?;
                let name = script_name(args.get(1)).ok_or_else(CommandError::no_script)?;
                let sha = Sha::parse(&name).expect("it has 40 digits");
                if scripting.facts(&sha).is_none() {
                    let body = self.facts.node.scripts.get(&name).ok_or_else(CommandError::no_script)?;
                    load(scripting, &body)?;
                }
                (Some(sha), scripting.facts(&sha).expect("just loaded").flags)
            }
            ScriptCall::Function => {
                self.bring_libraries(scripting)?;
                let facts = scripting.function(args.get(1)).ok_or_else(CommandError::no_function)?;
                keeps_state = facts.keeps_state;
                (None, Some(facts.flags))
            }
        };
        let keys = count_keys(args).map_err(|error| match error {
            CommandError::NotInteger if sha.is_none() => CommandError::bad_number_of_keys(),
            error => error,
        })?;
        let is_read_only = !row.flags.has(Flags::MAY_REPLICATE);
        self.may_run_script(flags, is_read_only, session)?;
        let is_confined = sha.filter(|_| !self.scripts.rollback.has_trial()).is_some_and(|sha| {
            let of_text = || is_confined(&scripting.facts(&sha).expect("just loaded").body);
            *self.scripts.confined.entry(sha).or_insert_with(of_text) && self.settings.renames.is_none()
        });
        let mode = self.choose_mode(is_confined, core.scope, how);
        let may_begin_again = matches!(mode, Mode::Undoable(_) | Mode::Trial(_));
        if may_begin_again && self.scripts.reaching.has(|| name_of(sha, args.get(1))) {
            return Ok(Begun::NeedsAllKeys);
        }
        if keeps_state && mode != Mode::AllKeys {
            self.scripts.reaching.remember(name_of(sha, args.get(1)), Why::KeepsState, 0);
            return Ok(Begun::NeedsAllKeys);
        }
        if keeps_state {
            self.bring_stateful(scripting)?;
        }
        if self.has_borrowed_keys() {
            self.scripts.suspect.note(sha, args.get(1), scripting, is_confined);
        }
        let mut running = self.scripts.spare.take().unwrap_or_else(|| Box::new(Running::new()));
        running.slots.clear();
        let named = args.from(3);
        (0..keys).for_each(|at| running.slots.push(slot::slot_of(named.get(at))));
        running.act_for(session);
        running.next = Next::Go;
        (running.sha, running.keeps_state) = (sha, keeps_state);
        running.name.clear();
        running.name.extend_from_slice(args.get(1));
        running.rights = ScriptRights::new(
            flags,
            is_read_only,
            running.slots.first().copied(),
            (session, &self.config),
            args,
        );
        running.began = self.now;
        running.mode = mode;
        running.busy.clone_from(&core.busy);
        running.records_for_snapshot = !keeps_state && self.records_for_snapshot(mode, session, how);
        (running.undo, running.told) = self.begin_undo(may_begin_again || running.records_for_snapshot);
        (running.work, running.full_steps, running.was_suspended) = (0, 0, false);
        let (keys, values) = ((0..keys).map(|at| named.get(at)), named.from(keys).iter());
        let scripting =
            self.scripts.stateful.scripting.as_deref_mut().filter(|_| keeps_state).unwrap_or(scripting);
        self.scripts.leftovers.begin(&self.facts.node.scripts.leftovers, sha.is_none(), scripting);
        match sha {
            Some(sha) => scripting.begin(&sha, keys, values, session.protocol),
            None => scripting.begin_function(args.get(1), keys, values, session.protocol),
        }
        self.scripts.running = Some(running);
        self.keyspace.hide_changes_from_tally(!is_confined);
        if !session.in_exec {
            self.log.begin_transaction();
        }
        Ok(Begun::Script)
    }
}

impl Running {
    /// Gives the script's session the database, the rights and the options of its client.
    fn act_for(&mut self, client: &Session) {
        let session = &mut self.session;
        session.tracker.clone_from(&client.tracker);
        (session.caching, session.is_plain) = (client.caching, client.is_plain);
        session.crosses_slots = client.crosses_slots;
        (session.db, session.is_import_source) = (client.db, client.is_import_source);
        session.stream = client.stream.as_ref().map(|_| Box::default());
        (session.readonly, self.asks) = (client.readonly, client.asking);
        (session.id, session.authenticated) = (client.id, client.authenticated);
        (session.user, session.is_local) = (client.user, client.is_local);
    }
}
