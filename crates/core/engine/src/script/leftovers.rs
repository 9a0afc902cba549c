//! What a script does beside its commands: its lines for the log file, its settings of `cjson`, and its use of a seeded `math.random`.
//!
//! All of this stays on the core while the script, or the transaction around it, may be rolled back. Then the node gets it
//! ([`Leftovers`]), or it is dropped. So a second run finds what the first one has found.

use crate::Engine;
use script::{JsonSettings, LogLevel, Scripting};
use state::scripting::Leftovers;

/// A step ends when the script has written so many lines for the log file, and they are held back no longer.
pub(crate) const MOST_LINES: usize = 100;

/// Lines for the log file.
pub(crate) type Lines = Vec<(LogLevel, Vec<u8>)>;

/// The leftovers that the node does not have yet.
#[derive(Default)]
pub(crate) struct Pending {
    pub lines: Lines,
    /// The settings with which the last script has begun.
    inherited: JsonSettings,
    /// The node's settings and the changed ones: for scripts, and for functions.
    json: [Option<(JsonSettings, JsonSettings)>; 2],
    /// The sequence as it was taken from the node, and as the last script has left it.
    taken: Option<u64>,
    sequence: Option<u64>,
}

impl Pending {
    /// Prepares Lua for a script or function that begins.
    #[inline]
    pub fn begin(&mut self, node: &Leftovers, is_function: bool, scripting: &mut Scripting) {
        let changed = self.json[usize::from(is_function)];
        self.inherited = changed.map_or_else(|| node.json(is_function), |(_, changed)| changed);
        scripting.inherit(self.inherited, self.sequence.is_some() || node.has_sequence());
    }

    /// Returns the seeded sequence for a script that draws its first number.
    pub fn take_sequence(&mut self, node: &Leftovers) -> Option<u64> {
        self.sequence.or_else(|| {
            self.taken = node.take_sequence();
            self.taken
        })
    }

    /// Takes what a script or function has left in Lua.
    #[inline]
    pub fn end(&mut self, is_function: bool, scripting: &Scripting) {
        let (json, sequence) = scripting.leftovers();
        if json != self.inherited {
            self.json[usize::from(is_function)].get_or_insert((self.inherited, json)).1 = json;
        }
        self.sequence = sequence.or(self.sequence);
    }

    /// Gives the settings and the sequence to the node.
    #[inline]
    pub fn commit(&mut self, node: &Leftovers) {
        for is_function in [false, true] {
            if let Some((before, after)) = self.json[usize::from(is_function)].take() {
                node.change_json(is_function, before, after);
            }
        }
        if let Some(state) = self.sequence.take().or(self.taken.take()) {
            node.put_sequence(state);
        }
    }

    /// Drops everything, and gives the node its sequence back as it was.
    pub fn roll_back(&mut self, node: &Leftovers) {
        std::mem::take(self).taken.into_iter().for_each(|state| node.put_sequence(state));
    }
}

impl Engine {
    /// Takes the lines that scripts have written for the log file. Those of a script that may begin again are held back, unless they
    /// are many or the script is stuck.
    pub fn take_script_lines(&mut self) -> Lines {
        let lines = &mut self.scripts.leftovers.lines;
        match self.scripts.rollback.is_possible()
            && lines.len() < MOST_LINES
            && self.gates.busy_script.is_none()
        {
            true => Lines::new(),
            false => std::mem::take(lines),
        }
    }
}
