//! Commands that scripts call: `redis.call`, `redis.pcall` and `redis.acl_check_cmd`.

use super::budget::{budget_memory_limit, budget_out_of_memory};
use super::value::{push_error, push_value};
use super::{address, closure, handoff_of, text};
use crate::failure::killed;
use crate::handoff::{Asked, Given, Handoff};
use crate::number;
use mlua::ffi::{self, lua_State};
use mlua::{Function, Lua};
use std::ffi::c_int;
use std::rc::Rc;

/// What a function does with a command.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mode {
    /// `redis.call` runs it, and raises its error.
    Call,
    /// `redis.pcall` runs it, and returns its error.
    Try,
    /// `redis.acl_check_cmd` asks whether the client may run it.
    Check,
}

/// Makes the function that asks the host for commands.
pub fn command(lua: &Lua, handoff: &Rc<Handoff>, mode: Mode) -> mlua::Result<Function> {
    let function = match mode {
        Mode::Call => call,
        Mode::Try => try_call,
        Mode::Check => check,
    };
    // SAFETY: the functions keep the rules, and the handoff is their only upvalue.
    unsafe { closure(lua, function, address(lua, handoff)) }
}

unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
    // SAFETY: `ask` leaves a value at the top of the stack.
    unsafe {
        if ask(state, Asked::Command) {
            ffi::lua_error(state);
        }
    }
    1
}

unsafe extern "C-unwind" fn try_call(state: *mut lua_State) -> c_int {
    // SAFETY: `ask` leaves a value at the top of the stack.
    unsafe { ask(state, Asked::Command) };
    1
}

unsafe extern "C-unwind" fn check(state: *mut lua_State) -> c_int {
    // SAFETY: `ask` leaves a value at the top of the stack.
    unsafe {
        if ask(state, Asked::Permission) {
            ffi::lua_error(state);
        }
    }
    1
}

/// Asks the host for the command in the arguments, and pushes the answer. Returns whether it is an error.
///
/// # Safety
///
/// The caller is a function of Lua that keeps the rules. This can raise an error.
#[inline(always)]
unsafe fn ask(state: *mut lua_State, asked: Asked) -> bool {
    // SAFETY: the arguments are read before the stack is cleared. What the host gives is there until we ask again.
    unsafe {
        let handoff = handoff_of(state);
        let problem = read_command(state, handoff);
        ffi::lua_settop(state, 0);
        if let Some(problem) = problem {
            push_error(state, problem, false);
            return true;
        }
        match handoff.ask(asked) {
            Given::Reply(reply) => {
                let reply = reply.as_ref();
                push_value(state, reply, handoff.protocol.get());
                return reply.first() == Some(&b'-');
            }
            Given::TooLarge => budget_out_of_memory(state),
            Given::Refused(text) => push_error(state, text.as_ref(), true),
            Given::Permission(Some(allowed)) => {
                ffi::lua_pushboolean(state, c_int::from(allowed));
                return false;
            }
            Given::Permission(None) => {
                push_error(state, b"Invalid command passed to redis.acl_check_cmd()", false);
            }
            Given::Go | Given::Clock(_) | Given::Sequence(_) => {
                push_error(state, b"The command was not answered", false)
            }
            Given::Kill => push_error(state, killed(handoff).as_bytes(), false),
        }
    }
    true
}

/// Writes the arguments of the running function as a command for the host, or returns what is wrong with them.
///
/// # Safety
///
/// The caller is a function of Lua. This raises no error, since it only reads strings.
unsafe fn read_command(state: *mut lua_State, handoff: &Handoff) -> Option<&'static [u8]> {
    // SAFETY: the indices are those of the arguments.
    let count = unsafe { ffi::lua_gettop(state) };
    if count == 0 {
        return Some(b"Please specify at least one argument for this redis lib call");
    }
    if !handoff.can_ask() {
        return Some(b"Commands can only be called by a running script");
    }
    let mut request = handoff.request.take().unwrap_or_default();
    // SAFETY: this only reads a field.
    request.begin_command(count as usize, unsafe { budget_memory_limit(state) });
    let mut are_strings = true;
    for i in 1..=count {
        // SAFETY: as above. Only a string is read as text, which leaves it as it is.
        unsafe {
            match ffi::lua_type(state, i) {
                ffi::LUA_TSTRING => request.push_arg(text(state, i).unwrap_or_default()),
                ffi::LUA_TNUMBER => push_number(&mut request, ffi::lua_tonumber(state, i)),
                _ => are_strings = false,
            }
        }
    }
    let is_short = !are_strings || request.end_command();
    handoff.request.set(Some(request));
    match (are_strings, is_short) {
        (false, _) => Some(b"Lua redis lib command arguments must be strings or integers"),
        (true, false) => Some(b"The command is too long"),
        (true, true) => None,
    }
}

fn push_number(request: &mut crate::handoff::Request, argument: f64) {
    match number::as_integer(argument) {
        Some(integer) => request.push_arg(&resp::format_integer(integer)),
        None => {
            let mut text = Vec::with_capacity(32);
            number::format(argument, &mut text);
            request.push_arg(&text);
        }
    }
}
