//! Calls a script or a function with its keys and arguments, and writes its result.

use super::reply::{FIELDS, Writer};
use super::value::push_strings;
use super::{address, closure, handoff_of, pause};
use crate::handoff::{Call, Handoff};
use mlua::ffi::{self, lua_State};
use mlua::{Function, IntoLua, Lua, Table, Value};
use resp::Protocol;
use std::ffi::c_int;
use std::rc::Rc;

/// The tables in which scripts and functions find their globals.
pub struct Environments {
    /// The table behind the globals of scripts, which gets `KEYS` and `ARGV`.
    pub globals: Table,
    /// The globals as scripts see them.
    pub scripts: Table,
    /// The globals as functions of libraries see them.
    pub functions: Table,
    /// The table behind the globals of functions.
    pub function_globals: Table,
    /// The table behind the globals of functions while the code of a library runs.
    pub library_globals: Table,
    /// The tables behind `redis`: for scripts, for functions, and while the code of a library runs.
    pub apis: [Table; 3],
}

// The upvalues of `call`, after the handoff.
const HANDLER: c_int = 2;
const GLOBALS: c_int = 3;
const SCRIPTS: c_int = 4;
const FUNCTIONS: c_int = 5;
const KEYS: c_int = 6;
const ARGV: c_int = 7;
const FIRST_FIELD: c_int = 8;

/// Makes the function that runs scripts. It gets a compiled function, and finds everything else in the handoff. It returns
/// nothing, or the error with which the function has failed. `handler` gets errors where they are raised, and returns
/// what the caller sees instead.
pub fn run(
    lua: &Lua,
    handoff: &Rc<Handoff>,
    handler: Function,
    environments: &Environments,
) -> mlua::Result<Function> {
    let mut upvalues = vec![
        Value::LightUserData(address(lua, handoff)),
        Value::Function(handler),
        Value::Table(environments.globals.clone()),
        Value::Table(environments.scripts.clone()),
        Value::Table(environments.functions.clone()),
    ];
    for name in ["KEYS", "ARGV"].into_iter().chain(FIELDS) {
        upvalues.push(name.into_lua(lua)?);
    }
    // SAFETY: `call` keeps the rules, and these are its upvalues.
    unsafe { closure(lua, call, mlua::MultiValue::from_vec(upvalues)) }
}

unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
    use ffi::lua_upvalueindex as upvalue;
    // SAFETY: the handoff's buffers are used by nobody else while a script begins and ends, and no guard has to be dropped
    // if Lua raises an error. At most nine places of the stack are in use.
    unsafe {
        let handoff = handoff_of(state);
        let call = handoff.call.get();
        pause::begin(state);
        ffi::lua_pushvalue(state, upvalue(if call == Call::Script { SCRIPTS } else { FUNCTIONS }));
        ffi::lua_replace(state, ffi::LUA_GLOBALSINDEX);
        if call == Call::Library {
            return c_int::from(ffi::lua_pcall(state, 0, 0, 0) != ffi::LUA_OK);
        }

        // The stack: the function, its globals, the handler, and the function again for the call.
        ffi::lua_getfenv(state, 1);
        ffi::lua_pushvalue(state, upvalue(HANDLER));
        ffi::lua_pushvalue(state, 1);
        let inputs = &*handoff.inputs.as_ptr();
        if call == Call::Script {
            ffi::lua_pushvalue(state, upvalue(KEYS));
            push_strings(state, inputs.keys());
            ffi::lua_rawset(state, upvalue(GLOBALS));
            ffi::lua_pushvalue(state, upvalue(ARGV));
            push_strings(state, inputs.args());
            ffi::lua_rawset(state, upvalue(GLOBALS));
        } else {
            push_strings(state, inputs.keys());
            push_strings(state, inputs.args());
        }
        let arguments = if call == Call::Script { 0 } else { 2 };
        let status = ffi::lua_pcall(state, arguments, 1, 3);
        // The next caller must not find what this one has put there with `setfenv`.
        ffi::lua_pushvalue(state, 2);
        ffi::lua_setfenv(state, 1);
        if status != ffi::LUA_OK {
            return 1;
        }

        // How deep a result may be depends on the free places. Redis has one value below it.
        ffi::lua_replace(state, 2);
        ffi::lua_settop(state, 2);
        let protocol: Protocol = handoff.protocol.get();
        let writer = Writer { state, reply: handoff.result.as_ptr(), protocol, first_field: FIRST_FIELD };
        handoff.was_counted.set(writer.write());
    }
    0
}
