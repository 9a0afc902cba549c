//! The scripts and libraries of one core, and what the host does with them.

use crate::functions::{FunctionFacts, Libraries, Library};
use crate::handoff::Call;
use crate::header::{self, Flags};
use crate::interpreter::{Interpreter, Server, Setup};
use crate::libraries::JsonSettings;
use crate::sha1::{Sha, ShaHasher};
use crate::wish::{Answer, Wish};
use mlua::RegistryKey;
use resp::{Protocol, Reply};
use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::iter;
use std::sync::Arc;

/// After a script, this much garbage may stay in Lua, or as much as Lua uses.
const GARBAGE: usize = 16 << 20;

/// What is wrong with a script or library that was not loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadError {
    /// There is a library of this name already.
    Exists(String),
    /// Any other error, in the words of Redis.
    Other(Vec<u8>),
}

impl LoadError {
    /// The code of a library has run for too long.
    pub fn timeout() -> LoadError {
        LoadError::Other(b"Error registering functions: FUNCTION LOAD timeout".to_vec())
    }

    /// Returns the error as Redis words it, without an error code.
    pub fn text(&self) -> Cow<'_, [u8]> {
        match self {
            LoadError::Exists(name) => format!("Library '{name}' already exists").into_bytes().into(),
            LoadError::Other(text) => text.into(),
        }
    }

    /// Writes the error as the reply to a client.
    pub fn write(&self, reply: &mut Reply) {
        reply.error_bytes(&[b"ERR ", &*self.text()].concat());
    }
}

/// What is known of a script without running it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    /// What the script declares. A script without a header declares nothing, and runs as in Redis 6: each of its commands
    /// is checked alone, and it may use keys of several slots.
    pub flags: Option<Flags>,
    /// The text of the script.
    pub body: Arc<[u8]>,
}

struct Script {
    facts: Facts,
    /// The compiled script. It is compiled again if it was dropped to free memory.
    function: Option<RegistryKey>,
}

/// What runs, or has run last.
enum Running {
    Script(Sha),
    Function(String),
    /// The code of a library with this name and text.
    Library(String, Arc<[u8]>),
}

/// The scripts and libraries of a core, and the function that runs.
pub struct Scripting {
    interpreter: Interpreter,
    scripts: HashMap<Sha, Script, BuildHasherDefault<ShaHasher>>,
    /// To find a script by its text costs less than to compute its name.
    names: HashMap<Arc<[u8]>, Sha>,
    libraries: Libraries,
    running: Option<Running>,
    /// How many bytes Lua used when its garbage was last collected between scripts.
    memory_in_use: usize,
}

// SAFETY: what is not `Send` in it are Lua, the fiber, and the `Rc`s that these share. No method hands one of them out, so all
// clones move together, and none of them uses thread-local state. A script that has stopped in the middle has only frames of
// Lua and of this crate on its stack.
#[allow(unsafe_code)]
unsafe impl Send for Scripting {}

impl Scripting {
    /// Returns an empty set of scripts. Lua with its libraries takes about 60 KB.
    pub fn new(setup: Setup) -> Scripting {
        Scripting {
            interpreter: Interpreter::new(&setup)
                .expect("Lua has the memory to start, and its standard libraries are known"),
            scripts: HashMap::default(),
            names: HashMap::new(),
            libraries: Libraries::default(),
            running: None,
            memory_in_use: 0,
        }
    }

    /// Returns how many bytes Lua may use.
    pub fn memory_limit(&self) -> usize {
        self.interpreter.memory_limit()
    }

    /// Sets how many bytes Lua may use, from the next script on.
    pub fn set_memory_limit(&mut self, limit: usize) {
        self.interpreter.set_memory_limit(limit);
    }

    /// Begins another sequence of `math.random`. Without this, the sequence is that of a Redis that has just started.
    pub fn seed_random(&mut self, bits: u64) {
        self.interpreter.seed_random(bits);
    }

    /// Changes what scripts see of the server.
    pub fn set_server(&mut self, server: Server) {
        self.interpreter.set_server(server);
    }

    /// Gives the next script the settings of `cjson`, and takes back an earlier `math.randomseed`. If the host `has_sequence`, the
    /// script asks for that before its first random number ([`Wish::Sequence`]). Without this call, a script finds what the last one
    /// has left.
    #[inline]
    pub fn inherit(&mut self, json: JsonSettings, has_sequence: bool) {
        self.interpreter.inherit(json, has_sequence);
    }

    /// Returns the settings of `cjson`, and how far a seeded sequence of `math.random` has come if the script has used one.
    #[inline]
    pub fn leftovers(&self) -> (JsonSettings, Option<u64>) {
        self.interpreter.leftovers()
    }

    // Scripts.

    /// Compiles a script, or finds it if it is known, and returns its name.
    pub fn load(&mut self, body: &[u8]) -> Result<Sha, LoadError> {
        if let Some(&sha) = self.names.get(body) {
            return Ok(sha);
        }
        self.make_room();
        let (flags, code) = header::of_script(body).map_err(LoadError::Other)?;
        let function = self.interpreter.compile_script(code).map_err(|message| {
            LoadError::Other([&b"Error compiling script (new function): "[..], &message].concat())
        })?;
        let (sha, body) = (Sha::of(body), Arc::<[u8]>::from(body));
        self.names.insert(Arc::clone(&body), sha);
        self.scripts.insert(sha, Script { facts: Facts { flags, body }, function: Some(function) });
        Ok(sha)
    }

    /// Returns the name of the script with this text, or `None` if it is not loaded.
    pub fn name_of(&self, body: &[u8]) -> Option<Sha> {
        self.names.get(body).copied()
    }

    /// Returns what is known of a script, or `None` if it is not loaded.
    pub fn facts(&self, sha: &Sha) -> Option<&Facts> {
        self.scripts.get(sha).map(|script| &script.facts)
    }

    /// Returns how many scripts there are.
    pub fn len(&self) -> usize {
        self.scripts.len()
    }

    /// Returns whether there are no scripts.
    pub fn is_empty(&self) -> bool {
        self.scripts.is_empty()
    }

    /// Forgets all scripts (SCRIPT FLUSH), and frees their memory. One that runs goes on.
    pub fn forget_all(&mut self) {
        self.scripts.clear();
        self.names.clear();
        if !self.is_running() {
            self.free_memory();
        }
    }

    /// Returns how many bytes of memory Lua uses.
    pub fn memory(&self) -> usize {
        self.interpreter.memory()
    }

    /// Frees memory if Lua has grown much. Lua collects garbage only while it allocates, so an idle core would keep all
    /// that a large script has left.
    fn make_room(&mut self) {
        let limit = self.interpreter.memory_limit();
        let allowed = self.memory_in_use + self.memory_in_use.max(GARBAGE).min(limit / 8);
        if self.is_running() || self.interpreter.allocated() <= allowed {
            return;
        }
        self.free_memory();
        if self.memory_in_use > limit / 4 {
            self.scripts.values_mut().for_each(|script| script.function = None);
            self.free_memory();
        }
    }

    fn free_memory(&mut self) {
        self.interpreter.free_memory();
        self.memory_in_use = self.interpreter.allocated();
    }

    // Libraries of functions.

    /// Prepares the code of a library, which registers functions. Like a script it begins with the next
    /// [`resume`](Scripting::resume), and may be killed if it takes too long. When it has ended, call
    /// [`end_library`](Scripting::end_library). Panics if a script runs.
    pub fn begin_library(&mut self, code: impl Into<Arc<[u8]>>, replace: bool) -> Result<(), LoadError> {
        let code = code.into();
        let (name, text) = header::of_library(&code).map_err(LoadError::Other)?;
        if !replace && self.library(&name).is_some() {
            return Err(LoadError::Exists(name));
        }
        self.make_room();
        let function = self
            .interpreter
            .compile_library(text)
            .map_err(|message| LoadError::Other([&b"Error compiling function: "[..], &message].concat()))?;
        self.running = Some(Running::Library(name, code));
        self.interpreter.start(Call::Library, Ok(function), iter::empty(), iter::empty(), Protocol::Resp2);
        Ok(())
    }

    /// Adds the library whose code has ended, and returns its name. If the code has failed, nothing changes.
    pub fn end_library(&mut self) -> Result<String, LoadError> {
        self.add_library(false)
    }

    /// Does the same, but other libraries that have one of its functions give way.
    pub fn end_library_by_force(&mut self) -> Result<String, LoadError> {
        self.add_library(true)
    }

    fn add_library(&mut self, by_force: bool) -> Result<String, LoadError> {
        assert!(!self.is_running(), "the code has ended");
        let Some(Running::Library(name, code)) = self.running.take() else { panic!("a library was begun") };
        let functions = self.interpreter.take_registered().map_err(LoadError::Other);
        let added = functions.and_then(|functions| {
            if by_force {
                self.libraries.remove_owners_of(&functions);
            }
            self.libraries.add(name.clone(), code, functions)
        });
        self.interpreter.release_functions();
        self.make_room();
        added.map(|()| name)
    }

    /// Returns all libraries, sorted by name.
    pub fn libraries(&self) -> impl Iterator<Item = &Library> {
        self.libraries.iter()
    }

    /// Returns the library with this name.
    pub fn library(&self, name: &str) -> Option<&Library> {
        self.libraries.get(name)
    }

    /// Removes the libraries that are not to stay, with their functions. Returns whether there was one.
    pub fn retain_libraries(&mut self, stays: impl Fn(&Library) -> bool) -> bool {
        let gone: Vec<String> = self.libraries().filter(|it| !stays(it)).map(|it| it.name.clone()).collect();
        gone.iter().for_each(|name| self.libraries.remove(name));
        self.interpreter.release_functions();
        !gone.is_empty()
    }

    /// Removes all libraries (FUNCTION FLUSH).
    pub fn remove_libraries(&mut self) {
        self.retain_libraries(|_| false);
    }

    /// Returns what is known of a function, or `None` if there is none with this name.
    pub fn function(&self, name: &[u8]) -> Option<&FunctionFacts> {
        self.libraries.function(name).map(|function| &function.facts)
    }

    // Running.

    /// Prepares a script that was loaded. It begins with the next [`resume`](Scripting::resume). Its result will be
    /// written in the client's version of the protocol. Panics if a script runs, or if this one is not loaded.
    pub fn begin<'a>(
        &mut self,
        sha: &Sha,
        keys: impl Iterator<Item = &'a [u8]>,
        args: impl Iterator<Item = &'a [u8]>,
        client: Protocol,
    ) {
        self.running = Some(Running::Script(*sha));
        let script = self.scripts.get_mut(sha).expect("the script was loaded");
        let function = match &script.function {
            Some(key) => self.interpreter.function(key),
            None => {
                let (_, code) = header::of_script(&script.facts.body).expect("it was read before");
                let key = self.interpreter.compile_script(code);
                key.and_then(|key| self.interpreter.function(script.function.insert(key)))
            }
        };
        self.interpreter.start(Call::Script, function, keys, args, client);
    }

    /// Prepares a function as [`begin`](Scripting::begin) prepares a script. Panics if a script runs, or if there is no
    /// function with this name.
    pub fn begin_function<'a>(
        &mut self,
        name: &[u8],
        keys: impl Iterator<Item = &'a [u8]>,
        args: impl Iterator<Item = &'a [u8]>,
        client: Protocol,
    ) {
        let function = self.libraries.function(name).expect("the function is there");
        self.running = Some(Running::Function(function.facts.name.clone()));
        let function = self.interpreter.function(&function.callback);
        self.interpreter.start(Call::Function, function, keys, args, client);
    }

    /// Returns whether a script has begun and not ended.
    pub fn is_running(&self) -> bool {
        self.interpreter.is_busy()
    }

    /// Gives the script the answer to its last wish, and lets it run until the next. Panics if no script runs.
    pub fn resume(&mut self, answer: Answer<'_>) -> Wish<'_> {
        self.interpreter.resume(answer)
    }

    /// Writes the result of the script that has ended, or its error. Returns whether the reply is an error that was
    /// counted already, when a command has failed with it.
    pub fn write_result(&mut self, reply: &mut Reply) -> bool {
        let running = &self.running;
        let name = || match running {
            Some(Running::Script(sha)) => sha.to_hex().to_vec(),
            Some(Running::Function(name) | Running::Library(name, _)) => name.clone().into_bytes(),
            None => Vec::new(),
        };
        let was_counted = self.interpreter.write_result(name, reply);
        self.make_room();
        was_counted
    }
}
