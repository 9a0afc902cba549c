//! Compares the keys of the cores with their log: the log has to give the same keys when another core runs it.

use super::{World, conn, new_core};
use crate::client::encode;
use crate::cut::{self, units};
use crate::model::{State, joined, sorted, text};
use commands::Now;
use node::Core;
use std::sync::Arc;

impl World {
    /// Fails unless the log gives the node's keys, from its beginning and from the snapshot.
    pub(crate) fn check_log(&self) -> Result<(), String> {
        let (held, checks) = (self.final_state(), [self.replay(), self.replay_from_cut()]);
        for (replayed, from) in checks.into_iter().zip(["the log", "the snapshot with the log behind it"]) {
            // Only the databases are compared: the log does not have the keys that went to other servers.
            if let Some(state) = replayed?.filter(|state| state.databases != held.databases) {
                return Err(format!("{from} gives {state:?}, the node holds {held:?}"));
            }
        }
        Ok(())
    }

    /// Returns the elements that are still in the queues.
    pub(crate) fn elements_left(&self) -> Vec<String> {
        let mut all = Vec::new();
        for core in &self.cores {
            core.keyspace().scan(0, keyspace::Cursor::START, 0..slot::SLOTS, usize::MAX, |entry| {
                if let keyspace::ValueRef::List(list) = entry.value() {
                    all.extend(
                        list.iter().map(|item| String::from_utf8_lossy(&item.to_bytes()).into_owned()),
                    );
                }
            });
        }
        all
    }

    /// Returns the keys of all cores, and those that have left the node.
    pub(super) fn final_state(&self) -> State {
        let mut state = State { away: self.away.clone(), ..State::default() };
        for core in &self.cores {
            add_keys(core, &mut state);
        }
        state
    }

    pub(super) fn log_has_cut(&self) -> bool {
        cut::number_of_cut(&self.log).is_some()
    }

    /// Applies the merged log to an empty core, and returns the core's keys. Fails if a number is missing in the log.
    pub(super) fn replay(&self) -> Result<Option<State>, String> {
        if let Some(number) = (1..=self.order.now()).find(|number| !self.log.contains_key(number)) {
            return Err(format!("number {number} was drawn, and not sealed"));
        }
        Ok(Some(replay(&State::default(), self.log.values().flat_map(|sealed| units(sealed, false)))))
    }

    /// Applies the log after the cut to a core with the keys of the snapshot, and returns the core's keys. Returns
    /// `None` if there is no cut. Fails unless the snapshot has what the log before the cut gives.
    pub(super) fn replay_from_cut(&self) -> Result<Option<State>, String> {
        let Some(cut) = cut::number_of_cut(&self.log) else { return Ok(None) };
        let keys = self.snapshot.keys()?;
        let at_cut =
            replay(&State::default(), self.log.range(..=cut).flat_map(|(_, it)| cut::units_before(it)));
        if keys != at_cut {
            return Err(format!(
                "the snapshot is not the data of its cut: it has {keys:?}, and the cut {at_cut:?}"
            ));
        }
        let units = self.log.range(cut..).flat_map(|(_, sealed)| units(sealed, sealed.number == cut));
        Ok(Some(replay(&keys, units)))
    }
}

/// Runs commands on an empty core that gets `keys` first, and returns the core's keys.
fn replay<'a>(keys: &State, units: impl Iterator<Item = (u16, &'a [u8])>) -> State {
    let config = Arc::new(config::Config::default());
    let mut core = new_core(0, 1, 1, &config);
    core.handle_accepted(conn(0), Arc::from("log"), Arc::from("log"), true, None);
    for db in 0..keys.databases.len() {
        let commands: Vec<u8> = keys.rebuilding(db).flat_map(|command| encode(&command)).collect();
        run_in(&mut core, db as u16, &commands);
    }
    units.for_each(|(db, commands)| run_in(&mut core, db, commands));
    let mut state = State::default();
    add_keys(&core, &mut state);
    state
}

/// Runs commands on a core in the database `db`.
fn run_in(core: &mut Core, db: u16, commands: &[u8]) {
    run_as_client(core, &[&encode(&["SELECT".into(), db.to_string()]), commands].concat());
}

/// Runs commands of a core's first client.
pub(super) fn run_as_client(core: &mut Core, commands: &[u8]) {
    core.begin_turn(Now { unix_us: 1_700_000_000_000_000 });
    core.handle_received(conn(0), commands);
    while core.run_runnable() {}
    core.seal(|| 0);
    while let Some((conn, ..)) = core.poll_send() {
        core.handle_sent(conn, None);
    }
}

/// Adds a core's keys to a state.
pub(crate) fn add_keys(core: &Core, state: &mut State) {
    for (db, keys) in state.databases.iter_mut().enumerate() {
        let mut cursor = keyspace::Cursor::START;
        loop {
            cursor = core.keyspace().scan(db as u16, cursor, 0..slot::SLOTS, 1000, |entry| {
                let value = match entry.value() {
                    keyspace::ValueRef::Str(value) => text(value.bytes()),
                    keyspace::ValueRef::List(list) => {
                        joined(list.iter().map(|item| item.to_bytes().into_owned()))
                    }
                    keyspace::ValueRef::Set(set) => sorted(set.iter().map(|item| item.to_bytes())),
                    _ => panic!("the workload has no others"),
                };
                keys.insert(text(entry.key()), value);
            });
            if cursor == keyspace::Cursor::START {
                break;
            }
        }
    }
}
