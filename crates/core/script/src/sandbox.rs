//! What scripts can reach: a fixed set of globals, none of which they can change.
//!
//! ```text
//!     scripts ──► {} ──__index──► globals: pairs, type, .., KEYS, ARGV
//!                  '──__newindex─► "Attempt to modify a readonly table"
//!                                 globals.redis ──► {} ──__index──► call, pcall, ..
//! ```
//!
//! Lua 5.1 has no read-only tables, so a script gets an empty table that stands for the real one. No real table is ever
//! given to a script: `getfenv`, `pairs`, `next`, `rawget`, `rawset`, `getmetatable`, `setmetatable` and `table.insert`
//! know which table stands for which.
//!
//! A script that assigns no global variable cannot change the table of globals by name. So it reads the real one, which
//! costs half as much (`byte_code.rs` looks for assignments).
//!
//! Differences from Redis 7.2, all of them where it lets a script harm the next:
//!
//! 1. There is no `newproxy`. Its finalizers would run outside of scripts, where nothing can stop them.
//! 2. The metatable of strings is read-only.
//! 3. `setfenv(0, ..)` changes the globals only until the script ends, and so does `setfenv(1, ..)` of a script.
//! 4. What a script sets with `collectgarbage` holds only until it ends.
//!
//! `os.clock` is from newer servers. Lua's own library `os` is not loaded.

use crate::Server;
use crate::api;
use crate::handoff::Handoff;
use crate::native::{self, Environments};
use mlua::{Function, Lua, LuaString, Table, Value};
use std::rc::Rc;

/// The built-in functions and values that scripts have as Lua made them.
const UNCHANGED: [&str; 16] = [
    "xpcall",
    "tostring",
    "assert",
    "tonumber",
    "rawequal",
    "collectgarbage",
    "coroutine",
    "type",
    "select",
    "unpack",
    "gcinfo",
    "ipairs",
    "_VERSION",
    "setfenv",
    "error",
    "table",
];
/// The libraries beside Lua's own.
const LIBRARIES: [&str; 4] = ["cjson", "struct", "cmsgpack", "bit"];

/// Makes read-only tables.
struct Sandbox<'a> {
    lua: &'a Lua,
    /// From the table that a script sees to the real one.
    real_of: Table,
    refuse_write: Function,
}

/// Takes Lua's standard globals with the [`LIBRARIES`], and returns what scripts and functions have instead.
pub fn build(lua: &Lua, handoff: &Rc<Handoff>, server: Server) -> mlua::Result<Environments> {
    let sandbox = Sandbox { lua, real_of: lua.create_table()?, refuse_write: native::refuse_write(lua)? };
    let standard = lua.globals();
    sandbox.protect_builtins(&standard, handoff)?;

    let scripts = lua.create_table()?;
    let functions = lua.create_table()?;
    for globals in [&scripts, &functions] {
        let guarded = ["getmetatable", "setmetatable", "rawget", "rawset", "next", "pairs", "pcall"];
        let loaders = ["load", "loadstring", "string", "math"];
        for name in UNCHANGED.into_iter().chain(guarded).chain(loaders).chain(LIBRARIES) {
            globals.raw_set(name, sandbox.read_only_value(standard.raw_get(name)?)?)?;
        }
        globals.raw_set("os", sandbox.read_only(&api::os(lua, handoff)?)?)?;
    }
    let apis = [
        api::common(lua, handoff, server)?,
        api::common(lua, handoff, server)?,
        api::for_libraries(lua, handoff, server)?,
    ];
    let [of_scripts, of_functions, of_libraries] = &apis;
    api::add_for_scripts(lua, handoff, of_scripts)?;
    scripts.raw_set("redis", sandbox.read_only(of_scripts)?)?;
    functions.raw_set("redis", sandbox.read_only(of_functions)?)?;
    let library = lua.create_table()?;
    library.raw_set("redis", sandbox.environment(of_libraries)?)?;
    for globals in [&scripts, &functions, &library] {
        globals.raw_set("server", globals.raw_get::<Value>("redis")?)?;
    }
    sandbox.environment(&library)?;

    let environments = Environments {
        scripts: sandbox.environment(&scripts)?,
        functions: sandbox.environment(&functions)?,
        globals: scripts,
        function_globals: functions,
        library_globals: library,
        apis,
    };
    for (globals, seen) in [
        (&environments.globals, &environments.scripts),
        (&environments.function_globals, &environments.functions),
    ] {
        globals.raw_set("_G", seen)?;
        let getfenv =
            native::getfenv(lua, standard.raw_get("getfenv")?, &environments.globals, &environments.scripts)?;
        globals.raw_set("getfenv", getfenv)?;
    }
    lua.set_globals(environments.scripts.clone())?;
    Ok(environments)
}

impl Sandbox<'_> {
    /// Returns an empty table that stands for a real one, and cannot be changed.
    fn read_only(&self, real: &Table) -> mlua::Result<Table> {
        for pair in real.pairs::<Value, Value>() {
            let (key, value) = pair?;
            if value.is_table() {
                real.raw_set(key, self.read_only_value(value)?)?;
            }
        }
        let seen = self.lua.create_table()?;
        let metatable = self.lua.create_table()?;
        metatable.raw_set("__index", real)?;
        metatable.raw_set("__newindex", &self.refuse_write)?;
        seen.set_metatable(Some(metatable))?;
        self.real_of.raw_set(&seen, real)?;
        Ok(seen)
    }

    fn read_only_value(&self, value: Value) -> mlua::Result<Value> {
        match value {
            Value::Table(table) if !self.real_of.contains_key(&table)? => {
                Ok(Value::Table(self.read_only(&table)?))
            }
            other => Ok(other),
        }
    }

    /// Returns a read-only table for a real one, as `read_only`. To read a field that does not exist is an error.
    fn environment(&self, globals: &Table) -> mlua::Result<Table> {
        let metatable = self.lua.create_table()?;
        metatable.raw_set("__index", native::missing_global(self.lua)?)?;
        let seen_metatable = self.lua.create_table()?;
        seen_metatable.raw_set("__index", metatable.raw_get::<Value>("__index")?)?;
        metatable.raw_set("__metatable", self.read_only(&seen_metatable)?)?;
        let seen = self.read_only(globals)?;
        globals.set_metatable(Some(metatable))?;
        Ok(seen)
    }

    /// Replaces the functions that would get around read-only tables, or depend on the machine.
    fn protect_builtins(&self, standard: &Table, handoff: &Rc<Handoff>) -> mlua::Result<()> {
        let (lua, real_of) = (self.lua, &self.real_of);
        let next: Function = standard.raw_get("next")?;
        let protected_next = native::read_protected(lua, next.clone(), real_of)?;
        standard
            .raw_set("pairs", native::read_protected_pairs(lua, next, protected_next.clone(), real_of)?)?;
        standard.raw_set("next", protected_next)?;
        for name in ["getmetatable", "rawget"] {
            let original = standard.raw_get(name)?;
            standard.raw_set(name, native::read_protected(lua, original, real_of)?)?;
        }
        for name in ["setmetatable", "rawset"] {
            let original = standard.raw_get(name)?;
            standard.raw_set(name, native::write_protected(lua, original, real_of)?)?;
        }
        let table: Table = standard.raw_get("table")?;
        table.raw_set("insert", native::write_protected(lua, table.raw_get("insert")?, real_of)?)?;
        table.raw_set("foreach", native::read_protected(lua, table.raw_get("foreach")?, real_of)?)?;
        standard.raw_set("pcall", native::pcall(lua)?)?;
        standard.raw_set("xpcall", native::xpcall(lua, handoff, standard.raw_get("xpcall")?)?)?;

        let math: Table = standard.raw_get("math")?;
        math.raw_set("random", native::random(lua, handoff)?)?;
        math.raw_set("randomseed", native::random_seed(lua, handoff)?)?;

        // The metatable of strings is one that every script can get.
        if let Some(strings) = lua.type_metatable::<LuaString>() {
            let seen = lua.create_table()?;
            standard.raw_set("string", self.read_only(&standard.raw_get("string")?)?)?;
            seen.raw_set("__index", standard.raw_get::<Value>("string")?)?;
            strings.raw_set("__metatable", self.read_only(&seen)?)?;
        }
        Ok(())
    }
}
