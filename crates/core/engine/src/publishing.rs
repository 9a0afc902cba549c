//! Which scripts and functions may publish, as far as their text shows.
//!
//! ```text
//!     local rcall = redis.call  rcall('incr', KEYS[1])      does not publish
//!     redis.call(ARGV[2], KEYS[2], ARGV[1])                 may publish
//! ```
//!
//! A text does not publish if all of this holds:
//!
//! 1. `redis.call` and `redis.pcall` are called on the spot, or are given a name by `local name = redis.call`. Such a name stands
//!    nowhere else but in calls.
//! 2. Each of these calls names its command by a literal, and that command neither publishes nor counts subscribers.
//! 3. Nothing else leads to the table `redis`.
//!
//! In doubt a script may publish, which costs its call a wait for the other cores and changes no result.

use crate::confined::tokens::Token::{self, Sign, Text, Word};
use crate::confined::tokens::split;
use commands::table::{Flags, ScriptCall, Trait};
use commands::{Command, Run, Table};
use resp::Args;
use state::facts::NodeFacts;
use state::scripting::functions::Library;
use state::scripting::script_name;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Bytes of the longest text that is looked at, and of all that a core remembers.
const MOST_BYTES: usize = 1 << 20;
/// What a verdict takes beside its name, about.
const VERDICT_BYTES: usize = 64;

/// What one core has found out about the scripts that its clients call.
#[derive(Default)]
pub struct PublishingScripts {
    /// The verdicts by text, by SHA-1 and by the name of a function.
    verdicts: [HashMap<Box<[u8]>, bool>; 3],
    bytes: usize,
    /// The version of the libraries for which the verdicts hold.
    version: u64,
    /// The code and the verdict of each library that was called, by its name. They outlast changes of other libraries.
    libraries: HashMap<Arc<str>, (Arc<[u8]>, bool)>,
}

impl PublishingScripts {
    /// Returns whether a command calls a script or function that may publish.
    pub fn has(&mut self, row: &Command, args: Args<'_>, node: &NodeFacts) -> bool {
        let Run::Script(call) = row.run else { return false };
        let kind = match call {
            _ if !row.flags.has(Flags::MAY_REPLICATE) => return false,
            ScriptCall::Text => 0,
            ScriptCall::Sha => 1,
            ScriptCall::Function => 2,
            _ => return false,
        };
        let name = args.get(1);
        if self.version != node.functions.version() || self.bytes > MOST_BYTES {
            let (libraries, version) = node.functions.all();
            self.forget(&libraries, version);
        }
        if let Some(&verdict) = self.verdicts[kind].get(name) {
            return verdict;
        }
        // A script that is unknown may be loaded by the command in front of its call.
        let Some(verdict) = self.judge(call, name, node) else { return true };
        self.bytes += name.len() + VERDICT_BYTES;
        self.verdicts[kind].insert(name.into(), verdict);
        verdict
    }

    /// Forgets all verdicts but those of these libraries.
    fn forget(&mut self, present: &[Library], version: u64) {
        let mut libraries = std::mem::take(&mut self.libraries);
        let kept = present.iter().filter_map(|library| libraries.remove_entry(&library.name));
        *self = PublishingScripts { version, libraries: kept.collect(), ..PublishingScripts::default() };
    }

    /// Returns whether the script of a call may publish, or `None` if it is unknown or too long.
    fn judge(&mut self, call: ScriptCall, name: &[u8], node: &NodeFacts) -> Option<bool> {
        match call {
            ScriptCall::Sha => Some(may_publish(&node.scripts.get(&script_name(name)?)?)),
            ScriptCall::Function => {
                let (libraries, _) = node.functions.all();
                let library = libraries.iter().find(|library| library.declared_by(name).is_some())?;
                Some(self.judge_library(library, may_publish))
            }
            _ => (name.len() <= MOST_BYTES).then(|| may_publish(name)),
        }
    }

    /// Reads the code of a library once, however many functions it has.
    fn judge_library(&mut self, library: &Library, read: impl FnOnce(&[u8]) -> bool) -> bool {
        match self.libraries.get(&library.name) {
            Some((code, verdict)) if Arc::ptr_eq(code, &library.code) => *verdict,
            _ => {
                let verdict = read(&library.code);
                self.libraries.insert(Arc::clone(&library.name), (Arc::clone(&library.code), verdict));
                verdict
            }
        }
    }
}

/// Returns whether the script or library with this text may publish.
fn may_publish(text: &[u8]) -> bool {
    let Some(tokens) = Some(text).filter(|text| text.len() <= MOST_BYTES).and_then(split) else {
        return true;
    };
    let (mut aliases, mut at) = (HashSet::new(), 0);
    while at < tokens.len() {
        at += match &tokens[at..] {
            [Word(b"local"), Word(name), Sign(b'='), value @ ..] if is_call_itself(value) => {
                aliases.insert(*name);
                6
            }
            [Word(b"redis" | b"server"), Sign(b'.'), Word(b"call" | b"pcall"), rest @ ..]
                if !is_silent(rest) =>
            {
                return true;
            }
            [Word(b"redis" | b"server"), Sign(b'.'), Word(_), ..] => 3,
            [Word(b"redis" | b"server" | b"_G" | b"getfenv" | b"load" | b"loadstring"), ..] => return true,
            [Word(name), rest @ ..] if aliases.contains(name) && !is_silent(rest) => return true,
            _ => 1,
        };
    }
    false
}

/// Returns whether these tokens begin with `redis.call` or `redis.pcall`, and no arguments follow.
fn is_call_itself(tokens: &[Token<'_>]) -> bool {
    matches!(
        tokens,
        [Word(b"redis" | b"server"), Sign(b'.'), Word(b"call" | b"pcall"), Word(_) | Sign(b';'), ..]
    )
}

/// Returns whether the tokens behind a name of `redis.call` are the call of a command that does not publish.
fn is_silent(behind: &[Token<'_>]) -> bool {
    let [Sign(b'('), Text(name), Sign(b',' | b')'), ..] = behind else { return false };
    !name.eq_ignore_ascii_case(b"pubsub")
        && Table::standard().find_name(name).is_some_and(|(_, row)| !row.has(Trait::Publishes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_is_read_once_until_it_is_replaced() {
        let library = |name: &str| Library {
            name: name.into(),
            code: b"1"[..].into(),
            functions: 0,
            declared: [].into(),
        };
        let (mut scripts, both) = (PublishingScripts::default(), [library("a"), library("b")]);
        assert!(both.iter().all(|library| scripts.judge_library(library, |_| true)));
        scripts.forget(&both[..1], 1);
        assert!(scripts.judge_library(&both[0], |_| unreachable!("it is known")));
        assert!(!scripts.judge_library(&library("a"), |_| false));
        assert_eq!(scripts.libraries.len(), 1);
    }

    #[test]
    fn a_script_that_names_its_commands_does_not_publish() {
        for text in [
            "return 1",
            "for i = 1, 9 do redis.call('INCR', KEYS[1]) end return server.pcall(\"get\", 'publish')",
            "local rcall = redis.call; local function f(key) return rcall('get', key) end return f(KEYS[1])",
            "local rcall = redis.pcall local t = {rcall('time')} redis.log(redis.LOG_WARNING, t[1]) -- publish",
            "#!lua name=l\nredis.register_function('f', function(keys) return redis.call('del', keys[1]) end)",
        ] {
            assert!(!may_publish(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn any_other_script_may_publish() {
        for text in [
            "redis.call('PUBLISH', 'a', 'b')",
            "server.pcall('spublish', 'a', 'b')",
            "redis.call(ARGV[1], 'a', 'b')",
            "return redis.call('PUBSUB', 'NUMSUB', 'a')",
            "redis.call('s' .. 'publish', 'a', 'b')",
            "redis.call('get' and 'publish', 'a', 'b')",
            "redis.call('p\\117blish', 'a', 'b')",
            "redis.call([[publish]], 'a', 'b')",
            "redis['call']('publish', 'a', 'b')",
            "pcall(redis.call, 'publish', 'a', 'b')",
            "local r = redis r.call('publish', 'a', 'b')",
            "local rcall = redis.call rcall('publish', 'a', 'b')",
            "local rcall = redis.call local f = rcall f('publish', 'a', 'b')",
            "local rcall = redis.call('get', 'a') and redis.call rcall('publish', 'a', 'b')",
            "_G['redis'].call('publish', 'a', 'b')",
            "loadstring(ARGV[1])()",
        ] {
            assert!(may_publish(text.as_bytes()), "{text}");
        }
    }
}
