//! Lets scripts pause after every so many instructions, and ends those that were killed.
//!
//! Functions of C that take long count their work as instructions (`lua/budget.c`), so they pause, too.

use super::address;
use super::value::push_error;
use crate::failure::killed;
use crate::handoff::{Asked, Given, Handoff};
use mlua::Lua;
use mlua::ffi::{self, lua_Debug, lua_State};
use std::ffi::{c_int, c_void};
use std::rc::Rc;

/// A script pauses after this many instructions, which take about 0.1 ms.
const INSTRUCTIONS: c_int = 10_000;

/// The address of this byte is the key of the handoff in Lua's registry.
static HANDOFF: u8 = 0;

/// Tells the hook where the handoff is.
pub fn watch(lua: &Lua, handoff: &Rc<Handoff>) -> mlua::Result<()> {
    // SAFETY: the only value on the stack is the handoff's address, which `pause` expects in the registry.
    unsafe {
        lua.exec_raw(address(lua, handoff), |state| {
            ffi::lua_rawsetp(state, ffi::LUA_REGISTRYINDEX, (&raw const HANDOFF).cast::<c_void>());
        })
    }
}

/// Begins to count the instructions of a script.
///
/// # Safety
///
/// [`watch`] was called for this Lua.
pub unsafe fn begin(state: *mut lua_State) {
    // SAFETY: the hook finds the handoff.
    unsafe { ffi::lua_sethook(state, Some(pause), ffi::LUA_MASKCOUNT, INSTRUCTIONS) };
}

/// Lua's hook. A script that is killed fails at each instruction, so it cannot go on by catching the error.
unsafe extern "C-unwind" fn pause(state: *mut lua_State, _: *mut lua_Debug) {
    // SAFETY: a hook has as many free places as a function. The handoff lives as long as Lua, and nothing has to be dropped.
    unsafe {
        ffi::lua_rawgetp(state, ffi::LUA_REGISTRYINDEX, (&raw const HANDOFF).cast::<c_void>());
        let handoff = &*ffi::lua_touserdata(state, -1).cast::<Handoff>();
        ffi::lua_pop(state, 1);
        if !handoff.killed.get() && ffi::lua_gethookcount(state) != INSTRUCTIONS {
            // An earlier script was killed in this coroutine.
            begin(state);
        } else if handoff.can_ask() && matches!(handoff.ask(Asked::Pause), Given::Kill) {
            ffi::lua_sethook(state, Some(pause), ffi::LUA_MASKCOUNT, 1);
            push_error(state, killed(handoff).as_bytes(), false);
            ffi::lua_error(state);
        }
    }
}
