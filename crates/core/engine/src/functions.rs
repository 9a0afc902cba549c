//! Libraries of functions: FUNCTION LOAD, RESTORE and LIST, and the libraries that this core has compiled.
//!
//! The node keeps the code of all libraries (`state::scripting::functions::Functions`). A core runs the code of a new library when it
//! first needs a function after a change; it ran without an error before, on the core that took it.
//!
//! Code that was accepted before, by this node or by its primary, runs without `script-memory-limit`. The limit may be lower
//! than it was then, and that must not cost a library.
//!
//! A snapshot has the libraries of a moment after its cut. So a change in the stream may be made already, and is no error. If a
//! library of that later moment has a function that the stream loads, it gives way: the stream brings it again.

use super::Engine;
use crate::admission::command_flags;
use crate::script::{Lines, MOST_LINES};
use commands::table::Flags;
use rdb::dump::{COMMON_VERSION, open, open_with_optional_checksum, seal};
use rdb::file::read_functions;
use resp::{Args, Reply};
use script::{Answer, FunctionFacts, LoadError, LogLevel, Scripting, Wish};
use state::clients::Session;
use state::error::CommandError;
use state::scripting::functions::{Library, MOST_SHARED_BYTES, Named, Shared};
use std::collections::HashSet;
use std::sync::Arc;

/// How often the code of a library may pause (some 0.1 ms each) before it is given up.
const PAUSES: u32 = 5_000;
/// The same for code that was accepted before. Its pauses depend a little on what else is in Lua's memory.
const PAUSES_OF_ACCEPTED: u32 = 10 * PAUSES;

/// Returns the name of each function, and what it declares.
fn declared(functions: &[FunctionFacts]) -> Arc<[(String, Flags)]> {
    functions.iter().map(|facts| (facts.name.clone(), command_flags(facts.flags))).collect()
}

impl Engine {
    /// Compiles the libraries of the node, if they have changed. Fails if one of them does, as when the system has no memory.
    /// The next call then tries again.
    pub(crate) fn bring_libraries(&mut self, scripting: &mut Scripting) -> Result<(), CommandError> {
        if self.scripts.libraries == Some(self.facts.node.functions.version()) {
            return Ok(());
        }
        let (libraries, version) = self.facts.node.functions.all();
        follow_libraries(scripting, libraries.iter().map(|library| &library.code).collect())?;
        self.scripts.note_libraries(version);
        Ok(())
    }

    /// `FUNCTION LOAD [REPLACE] code`
    pub(crate) fn load_library(
        &mut self,
        scripting: &mut Scripting,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply,
    ) -> Result<(), CommandError> {
        let is_from_primary = session.stream.is_some();
        let mut replaces = is_from_primary;
        for option in args.iter().take(args.len() - 1).skip(2) {
            if !option.eq_ignore_ascii_case(b"replace") {
                return Err(CommandError::unknown_load_option(option));
            }
            replaces = true;
        }
        let code = args.get(args.len() - 1);
        if args.len() == 3 && code.eq_ignore_ascii_case(b"replace") {
            return Err(CommandError::no_function_code());
        }
        let mut name = String::new();
        let repeats = Arc::clone(&self.facts.node.repeats);
        let mut attempt = repeats.attempt(session, args);
        let is_shared = self.shares_libraries(session, &[code])?;
        self.change_libraries(scripting, is_shared.then_some(session), |scripting, lines| {
            // A client may send this to all primaries, and the ledger may be quicker.
            let made = library_with(scripting, code).filter(|_| !replaces);
            let is_repeat = !replaces && (is_shared && made.is_some() || attempt.is_repeat(made.is_some()));
            name = match made.filter(|_| is_repeat) {
                Some(name) => name,
                None => run_library(scripting, code.into(), replaces || is_repeat, is_from_primary, lines)?,
            };
            Ok(Named { flushes: false, names: vec![name.as_str().into()] })
        })?;
        reply.bulk(name.as_bytes());
        Ok(())
    }

    /// FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]
    pub(crate) fn restore_libraries(
        &mut self,
        scripting: &mut Scripting,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply,
    ) -> Result<(), CommandError> {
        if args.len() > 4 {
            return Err(CommandError::unknown_or_arity("FUNCTION", args.get(1)));
        }
        let is = |policy: &[u8]| args.try_get(3).is_some_and(|option| option.eq_ignore_ascii_case(policy));
        if args.len() == 4 && !is(b"flush") && !is(b"append") && !is(b"replace") {
            return Err(CommandError::bad_restore_policy());
        }
        let is_from_primary = session.stream.is_some();
        let open = if is_from_primary { open_with_optional_checksum } else { open };
        let payload = open(args.get(2)).map_err(|_| CommandError::bad_functions_payload())?;
        let codes = read_functions(payload).map_err(|_| CommandError::not_a_function())?;
        let repeats = Arc::clone(&self.facts.node.repeats);
        let mut attempt = repeats.attempt(session, args);
        let is_shared = self.shares_libraries(session, &codes)?;
        self.change_libraries(scripting, is_shared.then_some(session), |scripting, lines| {
            if is(b"flush") {
                scripting.remove_libraries();
            }
            let is_made = codes.iter().all(|code| library_with(scripting, code).is_some());
            let replaces = is(b"replace") || is_from_primary || attempt.is_repeat(is_made);
            let load = |code: &Vec<u8>| match library_with(scripting, code).filter(|_| is_shared && !replaces)
            {
                Some(name) => Ok(Arc::from(name)),
                None => run_library(scripting, code[..].into(), replaces, is_from_primary, lines)
                    .map(Arc::from)
                    .map_err(without_quotes),
            };
            Ok(Named { flushes: is(b"flush"), names: codes.iter().map(load).collect::<Result<_, _>>()? })
        })?;
        // Redis and Valkey refuse each other's versions, although libraries have the same form in all of them.
        let mut portable = payload.to_vec();
        seal(COMMON_VERSION, 0, &mut portable);
        let mut command: Vec<&[u8]> = args.iter().collect();
        command[2] = &portable;
        self.effects.log(&command);
        reply.ok();
        Ok(())
    }

    /// Returns whether the ledger of `config-cluster` gets these libraries of a client. Fails if one is too large for that, or if
    /// the client may not change the cluster.
    fn shares_libraries(&self, session: &Session, codes: &[impl AsRef<[u8]>]) -> Result<bool, CommandError> {
        match self.config.config_cluster() && session.stream.is_none() {
            true if codes.iter().any(|code| code.as_ref().len() > MOST_SHARED_BYTES) => {
                Err(CommandError::library_too_large_to_share())
            }
            true => self.facts.node.change_gate.check(session.user).map(|()| true),
            false => Ok(false),
        }
    }

    /// Lets `change` add libraries here, and gives the result to the node. Nothing changes if one of them fails. With a `sharer`,
    /// the change is for the ledger, too.
    fn change_libraries(
        &mut self,
        scripting: &mut Scripting,
        sharer: Option<&mut Session>,
        mut change: impl FnMut(&mut Scripting, &mut Lines) -> Result<Named, LoadError>,
    ) -> Result<(), CommandError> {
        loop {
            self.bring_libraries(scripting)?;
            let version = self.scripts.libraries.take().expect("just brought");
            self.scripts.leftovers.lines.clear();
            let named = change(scripting, &mut self.scripts.leftovers.lines).map_err(refusal)?;
            let libraries = scripting.libraries().map(|library| Library {
                name: library.name.as_str().into(),
                code: Arc::clone(&library.code),
                functions: library.functions.len(),
                declared: declared(&library.functions),
            });
            let gate = &self.facts.node.change_gate;
            let shared = sharer.as_ref().map(|session| Shared { named: &named, user: session.user, gate });
            if self.facts.node.functions.replace(version, libraries.collect(), shared)? {
                sharer.into_iter().for_each(|session| self.facts.await_ledger(session));
                self.scripts.note_libraries(version + 1);
                self.tell_of_state(scripting, &named);
                return Ok(());
            }
            // Another core has changed them meanwhile.
        }
    }

    /// Tells the operator which of these libraries make all cores wait.
    fn tell_of_state(&mut self, scripting: &Scripting, named: &Named) {
        let keeps_state =
            |name: &&Arc<str>| scripting.library(name).is_some_and(script::Library::keeps_state);
        let lines = named.names.iter().filter(keeps_state).map(|name| {
            let text = format!("Library '{name}' may keep state in its variables, so all cores wait while one of its functions runs");
            (LogLevel::Notice, text.into_bytes())
        });
        if self.keyspace.setup().cores > 1 {
            self.scripts.leftovers.lines.extend(lines.take(MOST_LINES));
        }
    }

    /// `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`
    pub(crate) fn list_libraries(
        &mut self,
        scripting: &mut Scripting,
        args: Args<'_>,
        reply: &mut Reply,
    ) -> Result<(), CommandError> {
        let (mut with_code, mut pattern, mut at) = (false, None, 2);
        while let Some(argument) = args.try_get(at) {
            match () {
                () if !with_code && argument.eq_ignore_ascii_case(b"withcode") => with_code = true,
                () if pattern.is_none() && argument.eq_ignore_ascii_case(b"libraryname") => {
                    at += 1;
                    pattern = Some(args.try_get(at).ok_or_else(CommandError::no_library_name)?);
                }
                () => return Err(CommandError::unknown_argument(argument)),
            }
            at += 1;
        }
        self.bring_libraries(scripting)?;
        let matches = |name: &str| {
            pattern.is_none_or(|pattern| config::glob::matches_ignoring_case(pattern, name.as_bytes()))
        };
        let libraries: Vec<_> = scripting.libraries().filter(|library| matches(&library.name)).collect();
        reply.array(libraries.len());
        for library in libraries {
            reply.map(if with_code { 4 } else { 3 });
            reply.bulk(b"library_name");
            reply.bulk(library.name.as_bytes());
            reply.bulk(b"engine");
            reply.bulk(b"LUA");
            reply.bulk(b"functions");
            reply.array(library.functions.len());
            for function in &library.functions {
                reply.map(3);
                reply.bulk(b"name");
                reply.bulk(function.name.as_bytes());
                reply.bulk(b"description");
                match &function.description {
                    Some(description) => reply.bulk(description),
                    None => reply.null(),
                }
                reply.bulk(b"flags");
                let flags = function.flags.named().into_iter().filter(|(_, is_set)| *is_set);
                let flags: Vec<&str> = flags.map(|(name, _)| name).collect();
                reply.set(flags.len());
                flags.into_iter().for_each(|flag| reply.simple(flag));
            }
            if with_code {
                reply.bulk(b"library_code");
                reply.bulk(&library.code);
            }
        }
        Ok(())
    }
}

/// Gives a Lua state exactly the libraries with these codes. Those that it has already keep their variables.
pub(crate) fn follow_libraries(
    scripting: &mut Scripting,
    codes: Vec<&Arc<[u8]>>,
) -> Result<(), CommandError> {
    retain_libraries(scripting, codes.iter().copied());
    let present: HashSet<_> = scripting.libraries().map(|library| library.code.as_ptr()).collect();
    for code in codes.into_iter().filter(|code| !present.contains(&code.as_ptr())) {
        // The lines were written when the library was loaded.
        run_library(scripting, Arc::clone(code), true, true, &mut Lines::new()).map_err(refusal)?;
    }
    Ok(())
}

/// Removes all libraries but those with these codes, and returns whether there was one. The same text from another FUNCTION LOAD
/// is another library.
pub(crate) fn retain_libraries<'a>(
    scripting: &mut Scripting,
    codes: impl Iterator<Item = &'a Arc<[u8]>>,
) -> bool {
    let wanted: HashSet<_> = codes.map(|code| code.as_ptr()).collect();
    scripting.retain_libraries(|library| wanted.contains(&library.code.as_ptr()))
}

/// Returns the name of the library that has exactly this text.
fn library_with(scripting: &Scripting, code: &[u8]) -> Option<String> {
    scripting.libraries().find(|library| *library.code == *code).map(|library| library.name.clone())
}

/// Returns the error that a client gets for a library.
fn refusal(error: LoadError) -> CommandError {
    CommandError::Bytes([b"ERR ", &*error.text()].concat())
}

/// Words an error for FUNCTION RESTORE. Redis quotes the name of a library only in answers to FUNCTION LOAD.
fn without_quotes(error: LoadError) -> LoadError {
    match error {
        LoadError::Exists(name) => LoadError::Other(format!("Library {name} already exists").into_bytes()),
        other => other,
    }
}

/// Runs the code of a library, which registers its functions, and adds its first `lines` for the log file. Returns the library's name.
fn run_library(
    scripting: &mut Scripting,
    code: Arc<[u8]>,
    replaces: bool,
    was_accepted: bool,
    lines: &mut Lines,
) -> Result<String, LoadError> {
    if !was_accepted {
        return run_code(scripting, code, replaces, false, lines);
    }
    let limit = scripting.memory_limit();
    scripting.set_memory_limit(usize::MAX);
    let name = run_code(scripting, code, replaces, true, lines);
    scripting.set_memory_limit(limit);
    name
}

/// Does the work of [`run_library`], and gives up after too many pauses.
fn run_code(
    scripting: &mut Scripting,
    code: Arc<[u8]>,
    replaces: bool,
    was_accepted: bool,
    lines: &mut Lines,
) -> Result<String, LoadError> {
    let most = if was_accepted { PAUSES_OF_ACCEPTED } else { PAUSES };
    scripting.begin_library(code, replaces)?;
    let (mut pauses, mut answer) = (0, Answer::Go);
    loop {
        answer = match scripting.resume(answer) {
            Wish::Ended => break,
            Wish::Command { .. } => Answer::Refused(b"This Redis command is not allowed from script"),
            Wish::Permission(_) => Answer::Permission(None),
            Wish::Pause if pauses >= most => Answer::Kill,
            Wish::Pause => {
                pauses += 1;
                Answer::Go
            }
            Wish::Log { level, text } => {
                lines.extend((lines.len() < MOST_LINES).then(|| (level, text.to_vec())));
                Answer::Go
            }
            Wish::Replicate(_) | Wish::Clock | Wish::Sequence => Answer::Go,
        };
    }
    let name = if was_accepted { scripting.end_library_by_force() } else { scripting.end_library() };
    match pauses >= most && name.is_err() {
        true => Err(LoadError::timeout()),
        false => name,
    }
}
