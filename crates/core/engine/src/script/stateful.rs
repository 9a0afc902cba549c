//! Libraries that may keep state in their variables. The crate `script` tells which these are.
//!
//! 1. The node has one Lua state for all such libraries, in which their functions run. The copies that cores have in their own Lua
//!    states only tell the names and flags of the functions.
//! 2. Core 0 keeps that state, because it never parks. It lends the state together with all its keys (`lend.rs`).
//! 3. Such a function begins only where all keys of the node are. So it finds the state there, runs alone, and is never rolled back.
//! 4. A library keeps its variables until it is itself replaced or deleted.

use super::lua::server_of;
use crate::Engine;
use crate::functions::{follow_libraries, retain_libraries};
use config::Announcement;
use script::Scripting;
use state::error::CommandError;

/// The core of rule 2.
pub(crate) const KEEPER: u8 = 0;

/// The Lua state of rule 1.
#[derive(Default)]
pub(crate) struct Stateful {
    /// It is made for the first call, and dropped with the last library.
    pub(super) scripting: Option<Box<Scripting>>,
    /// The version of the node's libraries that it has.
    libraries: Option<u64>,
    announced: Announcement,
}

impl Engine {
    /// Gives the node's Lua state those libraries of this core's `own` one that may keep state. All keys of the node are here.
    pub(super) fn bring_stateful(&mut self, own: &Scripting) -> Result<(), CommandError> {
        debug_assert!(
            self.keyspace.setup().core == KEEPER || self.guests.iter().any(|guest| guest.home() == KEEPER)
        );
        if self.scripts.stateful.scripting.is_none() {
            self.scripts.stateful = Stateful {
                scripting: Some(self.new_lua()),
                libraries: None,
                announced: self.scripts.announced,
            };
        }
        let Stateful { scripting, libraries, announced } = &mut self.scripts.stateful;
        let scripting = scripting.as_mut().expect("it was just made");
        scripting.set_memory_limit(own.memory_limit());
        if std::mem::replace(announced, self.scripts.announced) != self.scripts.announced {
            scripting.set_server(server_of(self.scripts.announced));
        }
        if *libraries != self.scripts.libraries {
            let wanted = own.libraries().filter(|library| library.keeps_state());
            follow_libraries(scripting, wanted.map(|library| &library.code).collect())?;
            *libraries = self.scripts.libraries;
        }
        Ok(())
    }

    /// Frees the variables of libraries that were replaced or deleted. Does nothing while a script is suspended.
    pub fn forget_removed_libraries(&mut self) {
        let (functions, Stateful { scripting, libraries, .. }) =
            (&self.facts.node.functions, &mut self.scripts.stateful);
        let is_outdated = *libraries != Some(functions.version()) && self.scripts.running.is_none();
        let Some(lua) = scripting.as_mut().filter(|_| is_outdated) else { return };
        if retain_libraries(lua, functions.all().0.iter().map(|library| &library.code)) {
            lua.forget_all();
        }
        scripting.take_if(|lua| lua.libraries().next().is_none());
    }
}
