//! A command that a script calls: checks that it is admitted and that its keys are here, records what it may change, and runs it.

use super::{BusyKey, Mode, Running, Scope, Why};
use crate::admission::{Caller, KeysAre, Request, Shut};
use crate::{Engine, How, Input};
use commands::patch::Call;
use commands::rights::{log_denial, permit};
use commands::table::{Categories, Flags, Trait};
use commands::{Command, Now, Run, Table};
use config::Config;
use resp::{Args, OwnedBatch, Protocol};
use state::clients::Session;
use state::error::Way;

/// Why a command of a script does not run.
pub(super) enum Stop {
    /// The script gets this error.
    Refused(Vec<u8>),
    /// The script needs all keys of the node.
    NeedsAllKeys(Why),
    /// The command would change a huge value that a snapshot has to read first.
    AwaitsSnapshot,
    /// The command needs the counters of all cores, the state of the cluster, or that of replicas.
    Gathers,
}

impl Engine {
    /// Runs a command of the script, whose reply is then in `running`.
    pub(super) fn call_from_script(
        &mut self,
        running: &mut Running,
        (client, call): (&Session, Args<'_>),
        args: Args<'_>,
        protocol: Protocol,
        clock: Option<Now>,
    ) -> Result<(), Stop> {
        running.reply.clear();
        running.reply.set_protocol(protocol);
        running.session.protocol = protocol;
        let found = self.find(args);
        let Some((index, row)) = found.row else {
            let text: &[u8] = match Table::standard().find_name(args.get(0)) {
                Some(_) => b"Wrong number of args calling Redis command from script",
                None => b"Unknown Redis command called from script",
            };
            self.count_error_code("ERR".into());
            return Err(Stop::Refused(text.to_vec()));
        };
        let (slot, mut is_here) = (found.slot(), self.has_keys_for(running, call, row, args));
        let has_further = is_here && !self.further_keys(running.session.db, row, args).is_empty();
        is_here &= !has_further || running.mode == Mode::AllKeys;
        if matches!(running.mode, Mode::Confined { .. }) && !is_here {
            // Only a fault of `confined.rs` leads here. The script cannot begin again, and the keys may be another core's.
            self.count_error_code("ERR".into());
            return Err(Stop::Refused(
                b"The script calls a command or names a key that its text does not show".to_vec(),
            ));
        }
        let keys = if is_here { KeysAre::Here } else { KeysAre::NotSought };
        running.session.asking = running.asks;
        let caller = Caller::Script(&running.rights);
        let request = Request { row, index, args, slot, caller, keys, has_locks: false };
        if let Err(shut) = self.admit(&running.session, request) {
            let Shut::Refused(error) = shut else { unreachable!("no gate lets a script wait") };
            log_denial(&error, client, &self.facts.node, &self.config, self.now);
            self.counters(index).rejected += 1;
            self.count_error_code(error.code());
            return Err(Stop::Refused([b"-", &*error.text()].concat()));
        }
        if !running.rights.crosses_slots && self.facts.routing.is_some() {
            running.rights.slot = running.rights.slot.or(slot);
        }
        if commands::only_shows_cluster(row) || row.has(Trait::WaitsForReplicas) {
            return Err(Stop::Gathers);
        }
        if !is_here {
            return Err(Stop::NeedsAllKeys(Why::OtherKeys));
        }
        if (running.records_for_snapshot || self.snapshots.is_open())
            && self.must_wait_for_huge(running, row, args)
        {
            return Err(Stop::AwaitsSnapshot);
        }
        if let Some(undo) = running.undo.as_mut().filter(|_| may_change(row)) {
            let (now_ms, is_copy) = (self.now.unix_ms(), running.session.stream.is_some());
            let call = Call {
                args,
                now_ms,
                is_copy,
                announced: self.config.announce_server(),
                limits: &self.settings.types,
            };
            let kept = match has_further {
                true => Err(Why::OtherKeys),
                false => undo.keep(&mut self.keyspace, running.session.db, row, &call),
            };
            match kept {
                Ok(()) => {}
                Err(_) if running.mode == Mode::AllKeys => self.end_record_for_snapshot(running),
                Err(why) => return Err(Stop::NeedsAllKeys(why)),
            }
        }
        running.rights.has_written |= row.is_write();
        // The script itself has taken the time since the last command.
        self.stopwatch.begin();
        let Running { session, reply, .. } = running;
        let needs_counters = || {
            let is_alone = row.categories.has(Categories::KEYSPACE)
                || row.flags.has(Flags::NOSCRIPT)
                || row.asks.is_some();
            !is_alone && !commands::needs_no_counters(row, args)
        };
        match () {
            () if runs_here(row) => {
                let began = self.now;
                self.now = clock.filter(|_| row.has(Trait::TellsTime)).unwrap_or(began);
                let outcome = self.run(
                    session,
                    reply,
                    args,
                    &found,
                    How { at_once: true, ..How::default() },
                    Input::None,
                );
                self.now = began;
                debug_assert!(outcome.is_answered(), "nothing waits in a script");
            }
            () if row.has(Trait::ReadsFacts) => self.read_facts(session, reply, args, &found),
            () if !needs_counters() => self.visit_alone(session, reply, args, &found),
            () if self.check_tour(session, reply, args, &found) => return Err(Stop::Gathers),
            () => {}
        }
        Ok(())
    }

    /// Whether this core has all that a command of the script needs. `call` is the client's command.
    fn has_keys_for(&self, running: &Running, call: Args<'_>, row: &Command, args: Args<'_>) -> bool {
        let scope = match running.mode {
            Mode::AllKeys => return true,
            Mode::Confined { .. } => {
                let ends_at_once = row.ends_at_once() || row.has(Trait::TellsTime);
                return ends_at_once && names_all_keys(call, running.slots.len(), row, args);
            }
            Mode::Undoable(scope) | Mode::Trial(scope) => scope,
        };
        // The home of a borrowed slot has made sure only of the named keys that they are not busy.
        if scope == Scope::Loan && row.is_write() && !names_all_keys(call, running.slots.len(), row, args) {
            return false;
        }
        let mut is_here = needs_only_its_keys(row, args);
        let _ = row.for_each_key(args, |at| {
            let slot = slot::slot_of(args.get(at));
            is_here &= running.slots.contains(&slot) || scope == Scope::Core && self.is_home(slot);
        });
        let is_busy = |busy: &BusyKey| busy.stops(running.session.db, row, args);
        is_here && !running.busy.iter().any(is_busy)
    }
}

/// Answers `redis.acl_check_cmd`: whether the client may run a command, or `None` if there is no such command.
pub(super) fn permission(config: &Config, session: &Session, args: Args<'_>) -> Option<bool> {
    let row = Table::standard().find_named(args)?;
    let is_permitted = |args: Args<'_>| permit(config, session, row, args, Way::Script).is_ok();
    if row.1.takes(args.len()) {
        return Some(is_permitted(args));
    }
    // Redis 7.2 checks the command and the keys that are there. Keys can be sought only if the arity fits.
    let mut words: Vec<&[u8]> = args.iter().collect();
    words.resize(row.1.arity.unsigned_abs().into(), b"");
    Some(is_permitted(OwnedBatch::of(&words).args(0)))
}

/// Whether a command may change its keys. PFCOUNT may write its count, whose logging is undone with the script.
pub(super) fn may_change(row: &Command) -> bool {
    row.is_write() || row.categories.has(Categories::HYPERLOGLOG)
}

/// Whether all keys of a command are among the `named` keys in the `call` of a script.
fn names_all_keys(call: Args<'_>, named: usize, row: &Command, args: Args<'_>) -> bool {
    let mut has_all = true;
    let _ = row
        .for_each_key(args, |at| has_all &= call.from(3).iter().take(named).any(|key| key == args.get(at)));
    has_all
}

/// Whether the engine can run a command for a script.
pub(crate) fn is_callable(row: &Command) -> bool {
    runs_here(row)
        || matches!(row.run, Run::EveryCore(_))
        || row.has(Trait::ReadsFacts)
        || commands::only_shows_cluster(row)
        || row.has(Trait::WaitsForReplicas)
}

/// Whether a command needs no other keys than it names, and nothing else from other cores.
pub(super) fn needs_only_its_keys(row: &Command, args: Args<'_>) -> bool {
    (runs_here(row) || row.has(Trait::ReadsFacts) || commands::needs_no_counters(row, args))
        && row.reach.is_none()
}

/// Whether a command has a handler that runs on one core.
fn runs_here(row: &Command) -> bool {
    matches!(row.run, Run::Keys(_) | Run::Here(_) | Run::Shard(_) | Run::Slot(..) | Run::Origin(_))
}
