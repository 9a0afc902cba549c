//! Lua's own functions where scripts must not get the originals, and the errors of the sandbox.
//!
//! Lua 5.1 has no read-only tables. So scripts see an empty table whose metatable reads from the real one and refuses
//! writes (`sandbox.rs` makes them). Functions that pass over metatables, such as `rawset`, are wrapped here: they find
//! the real table in `real_of`.

use super::{address, closure, handoff_of, push, raise_at_caller};
use crate::handoff::{Asked, Given, Handoff};
use mlua::ffi::{self, lua_State};
use mlua::{Function, Lua, Table};
use std::ffi::c_int;
use std::rc::Rc;

// The upvalues of wrapped functions.
const ORIGINAL: c_int = 1;
const REAL_OF: c_int = 2;

/// Makes a function that does the same as `original` (a function of C without upvalues), but reads the real table if its
/// first argument stands for one.
pub fn read_protected(lua: &Lua, original: Function, real_of: &Table) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
        // SAFETY: the original finds its arguments where it expects them.
        unsafe {
            if push_real(state) {
                ffi::lua_replace(state, 1);
            }
            call_original(state)
        }
    }
    // SAFETY: `call` keeps the rules, and these are its upvalues.
    unsafe { closure(lua, call, (original, real_of)) }
}

/// Makes a function that does the same as `original` (a function of C without upvalues), but raises an error if its
/// first argument is a table that scripts must not change.
pub fn write_protected(lua: &Lua, original: Function, real_of: &Table) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
        // SAFETY: the message is raised as Lua does it within functions of C: without a place.
        unsafe {
            if push_real(state) {
                push(state, READ_ONLY.to_bytes());
                ffi::lua_error(state);
            }
            call_original(state)
        }
    }
    // SAFETY: `call` keeps the rules, and these are its upvalues.
    unsafe { closure(lua, call, (original, real_of)) }
}

/// Makes `pairs`. `next` is the original, which goes through ordinary tables, and `protected_next` is for the others.
pub fn read_protected_pairs(
    lua: &Lua,
    next: Function,
    protected_next: Function,
    real_of: &Table,
) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn pairs(state: *mut lua_State) -> c_int {
        // SAFETY: there is a table as first argument, and room for three results.
        unsafe {
            ffi::luaL_checktype(state, 1, ffi::LUA_TTABLE);
            let is_protected = push_real(state);
            ffi::lua_settop(state, 1);
            ffi::lua_pushvalue(state, ffi::lua_upvalueindex(if is_protected { 3 } else { 1 }));
            ffi::lua_insert(state, 1);
            ffi::lua_pushnil(state);
        }
        3
    }
    // SAFETY: `pairs` keeps the rules, and these are its upvalues.
    unsafe { closure(lua, pairs, (next, real_of, protected_next)) }
}

/// Makes `getfenv`. Some scripts use the real table of globals, and get the one that stands for it.
pub fn getfenv(lua: &Lua, original: Function, real: &Table, seen: &Table) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
        // SAFETY: the original returns one value, at the top of the stack.
        unsafe {
            let results = call_original(state);
            if ffi::lua_rawequal(state, -1, ffi::lua_upvalueindex(2)) != 0 {
                ffi::lua_pushvalue(state, ffi::lua_upvalueindex(3));
            }
            results
        }
    }
    // SAFETY: `call` keeps the rules, and these are its upvalues.
    unsafe { closure(lua, call, (original, real, seen)) }
}

const READ_ONLY: &std::ffi::CStr = c"Attempt to modify a readonly table";

/// Makes the function that refuses writes to a table (`__newindex`).
pub fn refuse_write(lua: &Lua) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn refuse(state: *mut lua_State) -> c_int {
        // SAFETY: there is nothing to drop.
        unsafe { raise_at_caller(state, READ_ONLY) }
    }
    // SAFETY: `refuse` keeps the rules, and has no upvalues.
    unsafe { closure(lua, refuse, ()) }
}

/// Makes the function that is called for a global variable that does not exist (`__index`).
pub fn missing_global(lua: &Lua) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn missing(state: *mut lua_State) -> c_int {
        // SAFETY: the name is a string on the stack, which ends with a zero byte.
        unsafe {
            if ffi::lua_gettop(state) != 2 {
                return raise_at_caller(state, c"Wrong number of arguments to luaProtectedTableError");
            }
            if ffi::lua_isstring(state, 2) == 0 {
                let message = c"Second argument to luaProtectedTableError must be a string or number";
                return raise_at_caller(state, message);
            }
            let name = ffi::lua_tolstring(state, 2, std::ptr::null_mut());
            let format = c"Script attempted to access nonexistent global variable '%s'";
            ffi::luaL_error(state, format.as_ptr(), name)
        }
    }
    // SAFETY: `missing` keeps the rules, and has no upvalues.
    unsafe { closure(lua, missing, ()) }
}

/// Makes `pcall`. If an error is a table with a message in `err`, the caller gets only the message.
pub fn pcall(lua: &Lua) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
        // SAFETY: the place below the function is for the first result, so there is room for it after an error too.
        unsafe {
            if ffi::lua_gettop(state) == 0 {
                // Without a function this fails as in Redis, which calls `true`.
                ffi::lua_pushboolean(state, 1);
            }
            ffi::lua_pushboolean(state, 1);
            ffi::lua_insert(state, 1);
            if ffi::lua_pcall(state, ffi::lua_gettop(state) - 2, ffi::LUA_MULTRET, 0) != ffi::LUA_OK {
                ffi::lua_remove(state, 1);
                if ffi::lua_type(state, -1) == ffi::LUA_TTABLE {
                    ffi::lua_getfield_(state, -1, c"err".as_ptr());
                    if ffi::lua_isstring(state, -1) != 0 {
                        ffi::lua_replace(state, -2);
                    }
                }
                ffi::lua_pushboolean(state, 0);
                ffi::lua_insert(state, 1);
            }
            ffi::lua_gettop(state)
        }
    }
    // SAFETY: `call` keeps the rules, and has no upvalues.
    unsafe { closure(lua, call, ()) }
}

/// Makes `xpcall`. When a script is killed, its own handlers are not called: Lua calls no hooks meanwhile, so nothing could
/// stop them.
pub fn xpcall(lua: &Lua, handoff: &Rc<Handoff>, original: Function) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
        // SAFETY: the second argument is replaced only if it is a function. The address of the handoff is the second upvalue.
        unsafe {
            if ffi::lua_type(state, 2) == ffi::LUA_TFUNCTION {
                ffi::lua_pushvalue(state, ffi::lua_upvalueindex(2));
                ffi::lua_pushvalue(state, 2);
                ffi::lua_pushcclosure(state, handle, 2);
                ffi::lua_replace(state, 2);
            }
            call_original(state)
        }
    }

    /// Calls the script's handler with an error. The upvalues are the handoff and the handler.
    unsafe extern "C-unwind" fn handle(state: *mut lua_State) -> c_int {
        // SAFETY: there is one argument, the error.
        unsafe {
            if !handoff_of(state).killed.get() {
                ffi::lua_pushvalue(state, ffi::lua_upvalueindex(2));
                ffi::lua_insert(state, 1);
                ffi::lua_call(state, 1, 1);
            }
        }
        1
    }
    // SAFETY: `call` keeps the rules, and these are its upvalues.
    unsafe { closure(lua, call, (original, address(lua, handoff))) }
}

/// Makes `math.random`.
pub fn random(lua: &Lua, handoff: &Rc<Handoff>) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn random(state: *mut lua_State) -> c_int {
        // SAFETY: the arguments are checked before they are used.
        unsafe {
            let handoff = handoff_of(state);
            let share = handoff.random.next(|| match handoff.ask(Asked::Sequence) {
                Given::Sequence(seeded) => Some(seeded),
                _ => None,
            });
            let (lowest, highest) = match ffi::lua_gettop(state) {
                0 => {
                    ffi::lua_pushnumber(state, share);
                    return 1;
                }
                1 => (1, ffi::luaL_checkinteger(state, 1) as i32),
                2 => (ffi::luaL_checkinteger(state, 1) as i32, ffi::luaL_checkinteger(state, 2) as i32),
                _ => return raise_at_caller(state, c"wrong number of arguments"),
            };
            if lowest > highest {
                ffi::luaL_argerror(state, ffi::lua_gettop(state), c"interval is empty".as_ptr());
            }
            let count = highest.wrapping_sub(lowest).wrapping_add(1);
            ffi::lua_pushnumber(state, (share * f64::from(count)).floor() + f64::from(lowest));
        }
        1
    }
    // SAFETY: `random` keeps the rules, and the handoff is its only upvalue.
    unsafe { closure(lua, random, address(lua, handoff)) }
}

/// Makes `math.randomseed`.
pub fn random_seed(lua: &Lua, handoff: &Rc<Handoff>) -> mlua::Result<Function> {
    unsafe extern "C-unwind" fn seed(state: *mut lua_State) -> c_int {
        // SAFETY: the argument is checked before it is used.
        unsafe { handoff_of(state).random.seed(ffi::luaL_checkinteger(state, 1) as i32) };
        0
    }
    // SAFETY: `seed` keeps the rules, and the handoff is its only upvalue.
    unsafe { closure(lua, seed, address(lua, handoff)) }
}

/// Pushes the real table if the first argument stands for one. Returns whether it does.
///
/// # Safety
///
/// The running function is wrapped, and there is a free place on the stack.
unsafe fn push_real(state: *mut lua_State) -> bool {
    // SAFETY: the first argument is read only if it is a table.
    unsafe {
        // Most tables have no metatable, so they stand for no other.
        if ffi::lua_type(state, 1) != ffi::LUA_TTABLE || ffi::lua_getmetatable(state, 1) == 0 {
            return false;
        }
        ffi::lua_pop(state, 1);
        ffi::lua_pushvalue(state, 1);
        ffi::lua_rawget_(state, ffi::lua_upvalueindex(REAL_OF));
        if ffi::lua_type(state, -1) == ffi::LUA_TTABLE {
            return true;
        }
        ffi::lua_pop(state, 1);
    }
    false
}

/// Calls the original in the frame of its wrapper, so that its errors name the function that the script has called.
///
/// # Safety
///
/// The running function is wrapped, and has all arguments on its stack.
unsafe fn call_original(state: *mut lua_State) -> c_int {
    // SAFETY: the original is a function of C. It uses no upvalues, so it does not see those of the wrapper.
    unsafe {
        match ffi::lua_tocfunction(state, ffi::lua_upvalueindex(ORIGINAL)) {
            Some(original) => original(state),
            None => raise_at_caller(state, c"a function of C is expected"),
        }
    }
}
