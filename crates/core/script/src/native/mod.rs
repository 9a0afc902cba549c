//! Functions written against Lua's C interface: those on the way of every script, and those that only this interface
//! allows. Everything else goes through `mlua`.
//!
//! ```text
//!     run        calls a script with its keys and writes its result      (run.rs, reply.rs)
//!     command    redis.call, redis.pcall, redis.acl_check_cmd            (command.rs, value.rs)
//!     builtins   Lua's own functions that must not open the sandbox      (builtins.rs)
//!     watch      lets scripts pause, and ends those that are killed      (pause.rs)
//!     log        redis.log                                               (log.rs)
//!     Memory     the allocator of Lua, and its limit                     (memory.rs, budget.rs)
//!     fallible   lets a function in safe Rust raise any Lua value        (here)
//! ```
//!
//! All of them keep these rules, which make their `unsafe` code sound:
//!
//! 1. Lua raises an error by `longjmp`, which skips destructors. So while a function of Lua is called that can raise one
//!    (because it allocates, calls a script or is made for it), no frame has a value with a destructor. References into
//!    the handoff are taken without guards for the same reason.
//! 2. They do not panic: nothing may unwind through frames of C.
//! 3. A function gets at least `LUA_MINSTACK` (20) free places on Lua's stack. One that needs more checks for them.
//! 4. The first upvalue of a function that needs the handoff is its address. The Lua state owns a reference to the handoff, so
//!    it is there as long as the function.

#![allow(unsafe_code)]

pub mod budget;
mod builtins;
mod command;
mod log;
mod memory;
mod pause;
mod reply;
mod run;
mod value;

pub use builtins::{
    getfenv, missing_global, pcall, random, random_seed, read_protected, read_protected_pairs, refuse_write,
    write_protected, xpcall,
};
pub use command::{Mode, command};
pub use log::log;
pub use memory::Memory;
pub use pause::watch;
pub use run::{Environments, run};

use crate::handoff::Handoff;
use mlua::ffi::{self, lua_State};
use mlua::{Function, IntoLuaMulti, LightUserData, Lua, Table, Value};
use std::ffi::{CStr, c_char, c_int, c_void};
use std::rc::Rc;

/// Makes a function of Lua from one in C's manner and its upvalues.
///
/// # Safety
///
/// `function` keeps the rules of this module, and these are the upvalues that it expects.
unsafe fn closure(
    lua: &Lua,
    function: ffi::lua_CFunction,
    upvalues: impl IntoLuaMulti,
) -> mlua::Result<Function> {
    // SAFETY: the closure only takes the upvalues from the stack, and keeps nothing.
    unsafe { lua.exec_raw(upvalues, |state| ffi::lua_pushcclosure(state, function, ffi::lua_gettop(state))) }
}

/// Returns the handoff's address as an upvalue, and lets the Lua state keep the handoff.
fn address(lua: &Lua, handoff: &Rc<Handoff>) -> LightUserData {
    lua.set_app_data(Rc::clone(handoff));
    LightUserData(Rc::as_ptr(handoff) as *mut c_void)
}

/// Returns the handoff of the running function.
///
/// # Safety
///
/// The function's first upvalue is from [`address`].
unsafe fn handoff_of<'a>(state: *mut lua_State) -> &'a Handoff {
    // SAFETY: by rule 4 the handoff lives longer than the function.
    unsafe { &*ffi::lua_touserdata(state, ffi::lua_upvalueindex(1)).cast::<Handoff>() }
}

/// Pushes a string.
///
/// # Safety
///
/// There is a free place on the stack. This can raise an error.
#[inline]
unsafe fn push(state: *mut lua_State, text: &[u8]) {
    // SAFETY: Lua copies the bytes.
    unsafe { ffi::lua_pushlstring_(state, text.as_ptr().cast::<c_char>(), text.len()) }
}

/// Returns the string at an index, or `None` if the value is neither a string nor a number. A number becomes a string
/// in its place.
///
/// # Safety
///
/// The index is valid, and the string stays on the stack as long as it is used. For a number this can raise an error.
#[inline]
unsafe fn text<'a>(state: *mut lua_State, index: c_int) -> Option<&'a [u8]> {
    let mut len = 0;
    // SAFETY: Lua returns null or the address of `len` bytes, which stay where they are while the string is in use.
    unsafe {
        let start = ffi::lua_tolstring(state, index, &mut len);
        (!start.is_null()).then(|| std::slice::from_raw_parts(start.cast::<u8>(), len))
    }
}

/// Raises an error that begins with the place from which the running function was called.
///
/// # Safety
///
/// No frame up to Lua's has a destructor to run.
unsafe fn raise_at_caller(state: *mut lua_State, message: &CStr) -> c_int {
    // SAFETY: the format is fixed, and the message ends with a zero byte.
    unsafe { ffi::luaL_error(state, c"%s".as_ptr(), message.as_ptr()) }
}

/// Compiles code, whose functions find their globals in `environment`. An error is the message of Lua, byte for byte.
pub fn compile(
    lua: &Lua,
    code: &[u8],
    name: &CStr,
    environment: &Table,
) -> mlua::Result<Result<Function, Vec<u8>>> {
    // SAFETY: Lua reads the code while it compiles it. The closure leaves a function or a message on the stack.
    let result = unsafe {
        lua.exec_raw(environment, |state| {
            let start = code.as_ptr().cast::<c_char>();
            if ffi::luaL_loadbuffer(state, start, code.len(), name.as_ptr()) == ffi::LUA_OK {
                ffi::lua_insert(state, 1);
                ffi::lua_setfenv(state, 1);
            } else {
                ffi::lua_remove(state, 1);
            }
        })?
    };
    Ok(match result {
        Value::Function(function) => Ok(function),
        Value::String(message) => Err(message.as_bytes().to_vec()),
        _ => Err(Vec::new()),
    })
}

/// Returns the value of a function's upvalue, or `None` behind the last one. They count from 0.
pub fn upvalue(lua: &Lua, function: &Function, at: usize) -> mlua::Result<Option<Value>> {
    let mut exists = false;
    // SAFETY: the function is the only value on the stack. Lua checks the number, and pushes the upvalue if there is one.
    let value = unsafe {
        lua.exec_raw(function, |state| {
            exists = !ffi::lua_getupvalue(state, 1, at as c_int + 1).is_null();
            ffi::lua_remove(state, 1);
        })?
    };
    Ok(exists.then_some(value))
}

/// Makes a function that can raise any value of Lua from one that returns whether it has failed, and then its results
/// or the error. `mlua` alone raises only values of its own.
///
/// `function` gets three arguments at most. Each takes a handle, and `mlua` panics when there are about 8,000. The bytes
/// of strings among them count as work.
pub fn fallible(lua: &Lua, function: Function) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
        // SAFETY: the only upvalue is the function. At least one value comes back.
        unsafe {
            let count = ffi::lua_gettop(state).min(3);
            ffi::lua_settop(state, count);
            for index in 1..=count {
                if ffi::lua_type(state, index) == ffi::LUA_TSTRING {
                    budget::budget_work(state, text(state, index).map_or(0, <[u8]>::len) / 4);
                }
            }
            ffi::lua_pushvalue(state, ffi::lua_upvalueindex(1));
            ffi::lua_insert(state, 1);
            ffi::lua_call(state, count, ffi::LUA_MULTRET);
            if ffi::lua_toboolean(state, 1) != 0 {
                ffi::lua_settop(state, 2);
                ffi::lua_error(state);
            }
            ffi::lua_gettop(state) - 1
        }
    }
    // SAFETY: `call` keeps the rules.
    unsafe { closure(lua, call, function) }
}
