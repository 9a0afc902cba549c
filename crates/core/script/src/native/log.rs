//! `redis.log`. It may have thousands of arguments, for which `mlua` has too few handles.

use super::value::push_error;
use super::{address, closure, handoff_of, text};
use crate::handoff::{Asked, Handoff};
use crate::wish::LogLevel;
use mlua::ffi::{self, lua_State};
use mlua::{Function, Lua};
use std::ffi::c_int;
use std::rc::Rc;

/// A line is cut after this many bytes, because the host keeps many lines before it writes them.
const LONGEST: usize = 64 << 10;

/// Makes `redis.log`.
pub fn log(lua: &Lua, handoff: &Rc<Handoff>) -> mlua::Result<Function> {
    // SAFETY: `call` keeps the rules, and the handoff is its only upvalue.
    unsafe { closure(lua, call, address(lua, handoff)) }
}

unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
    // SAFETY: the indices are those of the arguments. Numbers become strings before the request is taken, so nothing raises
    // an error while it would have to be dropped.
    unsafe {
        let count = ffi::lua_gettop(state);
        let level = match ffi::lua_tonumber(state, 1) as i64 {
            _ if count < 2 => fail(state, b"redis.log() requires two arguments or more."),
            _ if ffi::lua_isnumber(state, 1) == 0 => {
                fail(state, b"First argument must be a number (log level).")
            }
            0 => LogLevel::Debug,
            1 => LogLevel::Verbose,
            2 => LogLevel::Notice,
            3 => LogLevel::Warning,
            _ => fail(state, b"Invalid debug level."),
        };
        for index in 2..=count {
            text(state, index);
        }
        let handoff = handoff_of(state);
        let mut request = handoff.request.take().unwrap_or_default();
        request.begin_text(LONGEST);
        for index in 2..=count {
            let Some(piece) = text(state, index) else { continue };
            for part in [&b" "[..usize::from(index > 2)], piece] {
                let room = LONGEST - request.bytes.bytes().len();
                request.bytes.extend_from_slice(&part[..part.len().min(room)]);
            }
        }
        handoff.request.set(Some(request));
        handoff.ask(Asked::Log(level));
    }
    0
}

/// Raises an error as commands do.
///
/// # Safety
///
/// The caller is a function of Lua that keeps the rules.
unsafe fn fail(state: *mut lua_State, message: &[u8]) -> ! {
    // SAFETY: a function has enough free places for the error.
    unsafe {
        push_error(state, message, false);
        ffi::lua_error(state)
    }
}
