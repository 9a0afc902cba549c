//! Lua on one core: it compiles code, and runs one function at a time on a stack of its own.
//!
//! 1. Compiled functions are kept in Lua's registry. `mlua` has handles for only some 8,000 values, and panics beyond.
//! 2. The limit of memory holds while code is compiled or runs. Nothing else allocates much, or expects to fail.

use crate::api;
use crate::byte_code;
use crate::failure::{self, Failure};
use crate::fiber::Fiber;
use crate::functions::{Registered, Registrations};
use crate::handoff::{Asked, Call, Given, Handoff, Request};
use crate::libraries::{self, JsonSettings, Settings};
use crate::native::{self, Environments, Memory};
use crate::sandbox;
use crate::state;
use crate::wish::{Answer, Wish};
use mlua::{Error, Function, Lua, LuaOptions, RegistryKey, StdLib, Table, Value};
use resp::{Protocol, Reply};
use std::cell::RefCell;
use std::ffi::CStr;
use std::ptr::NonNull;
use std::rc::Rc;

/// How large the stack of a script may grow. Lua itself allows 200 nested calls from C, and some need 10 KB each.
const STACK: usize = 16 << 20;

/// What the host decides about scripts.
#[derive(Clone, Debug)]
pub struct Setup {
    /// How many bytes Lua may use, without its garbage. A script that needs more fails.
    pub memory_limit: usize,
    /// What scripts see of the server.
    pub server: Server,
}

/// The name and the versions that scripts see.
#[derive(Clone, Copy, Debug)]
pub struct Server {
    /// `redis.SERVER_NAME`.
    pub name: &'static str,
    /// `redis.REDIS_VERSION`.
    pub redis_version: [u8; 3],
    /// `redis.VALKEY_VERSION`.
    pub valkey_version: [u8; 3],
}

impl Server {
    /// Returns a Redis of this version, which code that was written for Valkey finds under its own name, too.
    pub const fn redis(version: [u8; 3]) -> Server {
        Server { name: "redis", redis_version: version, valkey_version: version }
    }
}

/// A state of Lua with its sandbox.
pub struct Interpreter {
    lua: Lua,
    handoff: Rc<Handoff>,
    fiber: Fiber,
    runner: Rc<Runner>,
    environments: Environments,
    json: Rc<Settings>,
    /// What the script has asked for, while the host answers.
    request: Option<Box<Request>>,
    memory: Memory,
    memory_limit: usize,
}

/// The parts that a function needs while it runs.
struct Runner {
    run: Function,
    /// The error with which the last function has failed.
    error: RefCell<Option<Value>>,
}

impl Interpreter {
    /// Starts Lua.
    pub fn new(setup: &Setup) -> mlua::Result<Interpreter> {
        let fiber = Fiber::new(STACK);
        let handoff = Rc::new(Handoff::new(fiber.switch()));
        let libraries = StdLib::TABLE | StdLib::STRING | StdLib::MATH;
        let lua = Lua::new_with(libraries, LuaOptions::new().catch_rust_panics(true))?;
        let json = libraries::install(&lua)?;
        let environments = sandbox::build(&lua, &handoff, setup.server)?;
        let run = native::run(&lua, &handoff, failure::handler(&lua)?, &environments)?;
        native::watch(&lua, &handoff)?;
        let memory = Memory::new(&lua)?;
        let runner = Rc::new(Runner { run, error: RefCell::default() });
        let memory_limit = setup.memory_limit;
        Ok(Interpreter {
            lua,
            handoff,
            fiber,
            runner,
            environments,
            json,
            request: None,
            memory,
            memory_limit,
        })
    }

    /// Returns how many bytes Lua may use.
    pub fn memory_limit(&self) -> usize {
        self.memory_limit
    }

    /// Sets how many bytes Lua may use, from the next function on.
    pub fn set_memory_limit(&mut self, limit: usize) {
        self.memory_limit = limit;
    }

    /// Begins another sequence of `math.random`.
    pub fn seed_random(&self, bits: u64) {
        self.handoff.random.seed_fully(bits);
    }

    /// Changes what scripts see of the server.
    pub fn set_server(&self, server: Server) {
        for table in &self.environments.apis {
            api::set_version(table, server).expect("Lua has the memory for a few short strings");
        }
    }

    /// Prepares `cjson` and `math.random` for the next function.
    #[inline]
    pub fn inherit(&self, json: JsonSettings, has_sequence: bool) {
        self.json.set(json);
        self.handoff.random.reset(has_sequence);
    }

    /// Returns what the last function has left in `cjson` and `math.random`.
    #[inline]
    pub fn leftovers(&self) -> (JsonSettings, Option<u64>) {
        (self.json.get(), self.handoff.random.seeded())
    }

    /// Compiles a script. An error is the message of Lua.
    pub fn compile_script(&self, code: &[u8]) -> Result<RegistryKey, Vec<u8>> {
        let function = self.compile(code, c"@user_script", &self.environments.scripts)?;
        if !byte_code::assigns_globals(&function.dump(false)) {
            // If this fails, the script has the other table, which is as good.
            let _ = function.set_environment(self.environments.globals.clone());
        }
        self.lua.create_registry_value(function).map_err(|error| failure::message(&error))
    }

    /// Returns a function that is kept in the registry. An error is the message of Lua.
    pub fn function(&self, key: &RegistryKey) -> Result<Function, Vec<u8>> {
        self.lua.registry_value(key).map_err(|error| failure::message(&error))
    }

    /// Makes garbage of the functions whose keys were dropped.
    pub fn release_functions(&self) {
        self.lua.expire_registry_values();
    }

    /// Compiles the code of a library. An error is the message of Lua.
    pub fn compile_library(&self, code: &[u8]) -> Result<Function, Vec<u8>> {
        self.compile(code, c"@user_function", &self.environments.functions)
    }

    fn compile(&self, code: &[u8], name: &CStr, environment: &Table) -> Result<Function, Vec<u8>> {
        self.memory.set_limit(Some(self.memory_limit));
        let compiled = native::compile(&self.lua, code, name, environment);
        self.memory.set_limit(self.is_busy().then_some(self.memory_limit));
        compiled.unwrap_or_else(|error| Err(failure::message(&error)))
    }

    /// Returns how many bytes of memory Lua uses. As long as that is little, its garbage does not count.
    pub fn memory(&self) -> usize {
        const LITTLE: usize = 256 << 10;
        if self.lua.used_memory() < LITTLE && !self.is_busy() {
            self.collect_garbage();
        }
        self.lua.used_memory()
    }

    /// Returns how many bytes of memory Lua has, with its garbage.
    pub fn allocated(&self) -> usize {
        self.lua.used_memory()
    }

    /// Frees what nothing refers to, with the keys and arguments of the last script.
    pub fn free_memory(&self) {
        for name in ["KEYS", "ARGV"] {
            // If there is no memory for the name, its value stays until the next script.
            let _ = self.environments.globals.raw_set(name, Value::Nil);
        }
        self.release_functions();
        self.collect_garbage();
    }

    fn collect_garbage(&self) {
        // An error here would be one of a finalizer. Scripts have none.
        let _ = self.lua.gc_collect();
    }

    /// Returns whether a function has begun and not ended.
    pub fn is_busy(&self) -> bool {
        self.fiber.is_busy()
    }

    /// Prepares a function, which begins with the next `resume`. Panics if one runs. Instead of a function there may be
    /// the reason why it cannot run.
    pub fn start<'a>(
        &mut self,
        call: Call,
        function: Result<Function, Vec<u8>>,
        keys: impl Iterator<Item = &'a [u8]>,
        args: impl Iterator<Item = &'a [u8]>,
        client: Protocol,
    ) {
        let handoff = &self.handoff;
        handoff.call.set(call);
        handoff.protocol.set(Protocol::Resp2);
        handoff.was_counted.set(false);
        handoff.inputs.borrow_mut().set(keys, args);
        let mut result = handoff.result.borrow_mut();
        result.clear();
        result.set_protocol(client);
        if call == Call::Library {
            handoff.registered.replace(Some(Registrations::new(self.memory_limit)));
            self.set_function_globals(&self.environments.library_globals);
        }
        self.memory.set_limit(Some(self.memory_limit));
        let runner = Rc::clone(&self.runner);
        self.fiber.start(move || runner.run(function));
    }

    /// Gives the script the answer to its last wish, and lets it run until the next. Panics if no script runs.
    pub fn resume(&mut self, answer: Answer<'_>) -> Wish<'_> {
        if self.request.is_some() {
            self.handoff.request.set(self.request.take());
        }
        let joined;
        self.handoff.give(match answer {
            Answer::Go => Given::Go,
            Answer::Reply(reply) => match reply.as_bytes() {
                Some(bytes) => Given::Reply(NonNull::from(bytes)),
                None if reply.len() > self.memory_limit => Given::TooLarge,
                None => {
                    joined = reply.to_vec();
                    Given::Reply(NonNull::from(&joined[..]))
                }
            },
            Answer::Refused(text) => Given::Refused(NonNull::from(text)),
            Answer::Permission(permission) => Given::Permission(permission),
            Answer::Clock(seconds) => Given::Clock(seconds),
            Answer::Sequence(state) => Given::Sequence(state),
            Answer::Kill => {
                self.handoff.killed.set(true);
                Given::Kill
            }
        });
        if self.fiber.resume() {
            self.finish();
            return Wish::Ended;
        }
        self.request = self.handoff.request.take();
        let request = self.request.get_or_insert_default();
        match self.handoff.asked().expect("a script stops only to ask") {
            Asked::Command => Wish::Command { args: request.args(), protocol: self.handoff.protocol.get() },
            Asked::Permission => Wish::Permission(request.args()),
            Asked::Log(level) => Wish::Log { level, text: request.bytes.bytes() },
            Asked::Replicate(replicate) => Wish::Replicate(replicate),
            Asked::Clock => Wish::Clock,
            Asked::Sequence => Wish::Sequence,
            Asked::Pause => Wish::Pause,
        }
    }

    /// Cleans up after a function.
    fn finish(&mut self) {
        self.memory.set_limit(None);
        self.memory.reset_collector();
        self.handoff.inputs.borrow_mut().clear();
        if let Some(mut request) = self.handoff.request.take() {
            request.clear();
            self.handoff.request.set(Some(request));
        }
        if self.handoff.call.get() == Call::Library {
            self.set_function_globals(&self.environments.function_globals);
        }
        if self.handoff.killed.replace(false) {
            // A script that is killed while its result is written has no handler any more, and mlua makes a text of the error.
            let mut error = self.runner.error.borrow_mut();
            if error.as_ref().is_some_and(Value::is_error) {
                let message = [b"ERR ", failure::killed(&self.handoff).as_bytes()].concat();
                *error = Some(failure::table(&self.lua, &message).map_or(Value::Nil, Value::Table));
            }
        }
    }

    /// Writes the result of the function that has ended, or its error. `name` says which function it was. Returns whether
    /// the reply is an error that was counted already, when a command has failed with it.
    pub fn write_result(&mut self, name: impl FnOnce() -> Vec<u8>, reply: &mut Reply) -> bool {
        const COPIED: usize = 4096;
        if let Some(error) = self.runner.error.take() {
            let Failure { text, was_counted } = failure::for_client(&error, &name());
            reply.error_bytes(&text);
            drop(self.handoff.result.take());
            return was_counted;
        }
        let mut result = self.handoff.result.borrow_mut();
        if result.len() <= COPIED {
            let end = result.mark();
            reply.append_part(&result, resp::Mark::default(), end);
            result.clear();
        } else {
            reply.append(result.take_segments());
        }
        self.handoff.was_counted.get()
    }

    /// Returns what the code of a library has registered, or the message of its error.
    pub fn take_registered(&mut self) -> Result<Vec<Registered>, Vec<u8>> {
        let mut functions = self.handoff.registered.take().unwrap_or_default().functions;
        if let Some(error) = self.runner.error.take() {
            return Err(failure::of_library(&error));
        }
        let [.., of_libraries] = &self.environments.apis;
        let log = of_libraries.raw_get("log").map_err(|error| failure::message(&error))?;
        let callbacks = functions.iter().map(|function| self.lua.registry_value(&function.callback));
        let keeps_state = state::may_keep_state(&self.lua, callbacks, &log);
        functions.iter_mut().for_each(|function| function.facts.keeps_state = keeps_state);
        Ok(functions)
    }

    /// Chooses what functions of libraries find as globals.
    fn set_function_globals(&self, globals: &Table) {
        let metatable = self.environments.functions.metatable().expect("read-only tables have one");
        metatable.raw_set("__index", globals).expect("a field that exists can be replaced");
    }
}

impl Drop for Interpreter {
    fn drop(&mut self) {
        // A function that has not ended has frames of C on its stack, which only Lua can leave.
        while self.is_busy() {
            self.resume(Answer::Kill);
        }
    }
}

impl Runner {
    /// Runs a compiled function, and keeps its error.
    fn run(&self, function: Result<Function, Vec<u8>>) {
        // A script that was compiled before fails to compile only for lack of memory.
        let function =
            function.map_err(|message| Error::MemoryError(String::from_utf8_lossy(&message).into()));
        let result = function.and_then(|function| self.run.call::<Value>(function));
        let error = result.unwrap_or_else(|error| Value::Error(Box::new(error)));
        self.error.replace(Some(error).filter(|error| !error.is_nil()));
    }
}
