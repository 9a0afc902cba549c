//! The Lua state of a core. It is made for the core's first script, and SCRIPT FLUSH drops it unless it has functions.

use crate::Engine;
use config::{Announcement, Version};
use script::Scripting;

impl Engine {
    /// Forgets the scripts of this core if SCRIPT FLUSH has run, and frees their memory. Does nothing while a script is suspended.
    pub fn forget_flushed_scripts(&mut self) {
        let flushes = self.facts.node.scripts.flushes();
        if self.scripts.flushes == flushes || self.has_script() {
            return;
        }
        self.scripts.flushes = flushes;
        self.scripts.reaching.clear();
        self.scripts.confined.clear();
        // Libraries need not be compiled again.
        let functions = self.scripts.scripting.take_if(|scripting| scripting.libraries().next().is_some());
        self.scripts.scripting = functions.map(|mut scripting| {
            scripting.forget_all();
            scripting
        });
        if self.scripts.scripting.is_none() {
            self.scripts.libraries = None;
        }
    }

    /// Brings the memory of Lua up to date in the core's counters. Scripts and functions share it, and it counts for functions
    /// unless there are scripts.
    pub fn measure_scripts(&mut self) {
        self.forget_flushed_scripts();
        let totals = &mut self.facts.totals;
        (totals.script_memory, totals.function_memory) = match &self.scripts.scripting {
            None => (0, 0),
            Some(scripting) if scripting.is_empty() => (0, scripting.memory() as u64),
            Some(scripting) => (scripting.memory() as u64, 0),
        };
        totals.function_memory +=
            self.scripts.stateful.scripting.as_ref().map_or(0, |lua| lua.memory() as u64);
    }

    /// Takes the Lua state out of the engine, or makes one. The caller puts it back.
    pub(super) fn scripting(&mut self) -> Box<Scripting> {
        self.forget_flushed_scripts();
        let (memory_limit, announced) = (self.config.script_memory_limit(), self.config.announce_server());
        if self.scripts.announced != announced && !self.has_script() {
            // Scripts and libraries are compiled again when they are needed.
            (self.scripts.scripting, self.scripts.libraries, self.scripts.announced) =
                (None, None, announced);
        }
        let mut scripting = self.scripts.scripting.take().unwrap_or_else(|| self.new_lua());
        scripting.set_memory_limit(memory_limit);
        scripting
    }

    /// Makes a Lua state.
    pub(super) fn new_lua(&mut self) -> Box<Scripting> {
        let (memory_limit, server) =
            (self.config.script_memory_limit(), server_of(self.config.announce_server()));
        let mut scripting = Box::new(Scripting::new(script::Setup { memory_limit, server }));
        // Otherwise all cores would draw the same numbers, and draw them again after SCRIPT FLUSH.
        scripting.seed_random(self.random.u64(..));
        scripting
    }
}

/// Returns what scripts see of the server.
pub(super) fn server_of(announced: Announcement) -> script::Server {
    script::Server {
        name: announced.name(),
        redis_version: announced.redis_version().0,
        // Both servers had the same versions up to the fork.
        valkey_version: announced.valkey_version().unwrap_or(Version::FORK).0,
    }
}
