//! From the result of a script to the reply for its client.
//!
//! | value | RESP3 | RESP2 |
//! |---|---|---|
//! | string | string | string |
//! | number | integer: the fraction is dropped | integer |
//! | `true`, `false` | integer 1, null; booleans if the script has called `redis.setresp(3)` | the same; integers 1 and 0 |
//! | `{err = ..}`, `{ok = ..}` | error, status | error, status |
//! | `{double = ..}`, `{big_number = ..}`, `{verbatim_string = ..}` | the type of this name | string |
//! | `{map = ..}`, `{set = ..}` | map, set | array |
//! | other table | array up to the first `nil` | array |
//! | anything else | null | null |
//!
//! The fields are tried in this order, without metatables. A reply that is larger than the limit of memory is an error.

use super::budget::{budget_memory_limit, budget_out_of_memory, budget_work};
use super::text;
use crate::bounded;
use crate::failure::up_to_zero;
use crate::number;
use mlua::ffi::{self, lua_State};
use resp::{Protocol, Reply};
use std::ffi::c_int;

/// The fields that tell the type of a table. The function that writes results has them as its last upvalues, in this
/// order.
pub const FIELDS: [&str; 9] =
    ["err", "ok", "double", "big_number", "verbatim_string", "format", "string", "map", "set"];

/// Writes values of Lua.
#[derive(Clone, Copy)]
pub struct Writer {
    /// Lua's stack.
    pub state: *mut lua_State,
    /// Where the reply is written.
    pub reply: *mut Reply,
    /// The version of the protocol that the script has chosen for itself.
    pub protocol: Protocol,
    /// The upvalue with the first of `FIELDS`.
    pub first_field: c_int,
}

/// The numbers of `FIELDS`.
const ERR: c_int = 0;
const OK: c_int = 1;
const DOUBLE: c_int = 2;
const BIG_NUMBER: c_int = 3;
const VERBATIM_STRING: c_int = 4;
const FORMAT: c_int = 5;
const STRING: c_int = 6;
const MAP: c_int = 7;
const SET: c_int = 8;

impl Writer {
    /// Writes the value at the top of the stack, and removes it. Returns whether it is an error that a command has
    /// returned to the script.
    ///
    /// # Safety
    ///
    /// There is a value, and the reply is used by nobody else. The running function has `FIELDS` as upvalues. This
    /// can raise an error.
    pub unsafe fn write(self) -> bool {
        let state = self.state;
        // SAFETY: four free places are enough for every type, and each branch leaves the stack as it was.
        unsafe {
            budget_work(state, 1);
            let reply = self.with_room(0);
            if ffi::lua_checkstack(state, 4) == 0 {
                reply.error("ERR reached lua stack limit");
                ffi::lua_pop(state, 1);
                return false;
            }
            let mut was_counted = false;
            match ffi::lua_type(state, -1) {
                ffi::LUA_TSTRING => {
                    let text = text(state, -1).unwrap_or_default();
                    self.with_room(text.len()).bulk(text);
                }
                ffi::LUA_TNUMBER => reply.integer(number::truncated(ffi::lua_tonumber(state, -1))),
                ffi::LUA_TBOOLEAN => match (self.protocol, ffi::lua_toboolean(state, -1) != 0) {
                    (Protocol::Resp3, value) => reply.bool(value),
                    (Protocol::Resp2, true) => reply.integer(1),
                    (Protocol::Resp2, false) => reply.null(),
                },
                ffi::LUA_TTABLE => was_counted = self.write_table(),
                _ => reply.null(),
            }
            ffi::lua_pop(state, 1);
            was_counted
        }
    }

    /// Writes the table at the top of the stack, and leaves it there.
    ///
    /// # Safety
    ///
    /// As for `write`, with four free places on the stack.
    unsafe fn write_table(self) -> bool {
        let state = self.state;
        // SAFETY: `field` pushes one value. Each branch that goes on removes it, and the others reset the stack.
        unsafe {
            // The reply, with room for the string at the top of the stack.
            let for_text = || self.with_room(ffi::lua_objlen(state, -1));
            let top = ffi::lua_gettop(state);
            let mut was_counted = false;
            if self.field(-1, ERR) == ffi::LUA_TSTRING {
                for_text().error_bytes(up_to_zero(text(state, -1).unwrap_or_default()));
                ffi::lua_getfield_(state, top, c"ignore_error_stats_update".as_ptr());
                was_counted = ffi::lua_toboolean(state, -1) != 0;
            } else if self.next_field(OK) == ffi::LUA_TSTRING {
                let reply = for_text();
                reply.raw(b"+");
                write_line(reply, up_to_zero(text(state, -1).unwrap_or_default()));
                reply.raw(b"\r\n");
            } else if self.next_field(DOUBLE) == ffi::LUA_TNUMBER {
                self.with_room(0).double(|text| number::format(ffi::lua_tonumber(state, -1), text));
            } else if self.next_field(BIG_NUMBER) == ffi::LUA_TSTRING {
                let (reply, digits) = (for_text(), text(state, -1).unwrap_or_default());
                if reply.is_resp3() {
                    reply.raw(b"(");
                    write_line(reply, digits);
                    reply.raw(b"\r\n");
                } else if digits.iter().any(|byte| matches!(byte, b'\r' | b'\n')) {
                    reply.bulk(&digits.iter().map(|&byte| in_line(byte)).collect::<Vec<u8>>());
                } else {
                    reply.bulk(digits);
                }
            } else if self.next_field(VERBATIM_STRING) == ffi::LUA_TTABLE
                && self.field(-1, FORMAT) == ffi::LUA_TSTRING
                && self.field(-2, STRING) == ffi::LUA_TSTRING
            {
                let format = std::str::from_utf8(up_to_zero(text(state, -2).unwrap_or_default()));
                for_text().verbatim(format.unwrap_or("txt"), text(state, -1).unwrap_or_default());
            } else {
                ffi::lua_settop(state, top + 1);
                if self.next_field(MAP) == ffi::LUA_TTABLE {
                    let map = self.with_room(0).begin_map();
                    let pairs = self.write_entries(true);
                    self.with_room(0).end_map(map, pairs);
                } else if self.next_field(SET) == ffi::LUA_TTABLE {
                    let set = self.with_room(0).begin_set();
                    let members = self.write_entries(false);
                    self.with_room(0).end_set(set, members);
                } else {
                    ffi::lua_pop(state, 1);
                    self.write_array();
                }
            }
            ffi::lua_settop(state, top);
            was_counted
        }
    }

    /// Writes the keys of the table at the top of the stack, and perhaps the values. Returns how many keys there are.
    ///
    /// # Safety
    ///
    /// As for `write`, with three free places on the stack.
    unsafe fn write_entries(self, with_values: bool) -> usize {
        let state = self.state;
        let mut count = 0;
        // SAFETY: `lua_next` replaces a key by the next key and its value. `write` removes what it has written.
        unsafe {
            ffi::lua_pushnil(state);
            while ffi::lua_next(state, -2) != 0 {
                if !with_values {
                    ffi::lua_pop(state, 1);
                }
                ffi::lua_pushvalue(state, if with_values { -2 } else { -1 });
                self.write();
                if with_values {
                    self.write();
                }
                count += 1;
            }
        }
        count
    }

    /// Writes the elements of the table at the top of the stack up to the first `nil`.
    ///
    /// # Safety
    ///
    /// As for `write`, with a free place on the stack.
    unsafe fn write_array(self) {
        // SAFETY: every element that was pushed is removed, and no reference to the reply is kept while it is written.
        unsafe {
            let array = self.with_room(0).begin_array();
            let mut count = 0;
            loop {
                ffi::lua_rawgeti_(self.state, -1, count + 1);
                if ffi::lua_type(self.state, -1) == ffi::LUA_TNIL {
                    ffi::lua_pop(self.state, 1);
                    break;
                }
                self.write();
                count += 1;
            }
            self.with_room(0).end_array(array, count as usize);
        }
    }

    /// Returns the reply, which has room for an element with a text of this length. Raises an error if there is none.
    ///
    /// # Safety
    ///
    /// As for `write`. References to the reply that were taken before are not used again.
    #[inline]
    unsafe fn with_room<'a>(self, text: usize) -> &'a mut Reply {
        /// No header and no number is longer.
        const FRAME: usize = 64;
        // SAFETY: nobody else uses the reply, and nothing has to be dropped.
        unsafe {
            let reply = &mut *self.reply;
            let needed = reply.len() + text + FRAME;
            if needed > reply.capacity() {
                let capacity = bounded::grown(reply.capacity(), needed, budget_memory_limit(self.state));
                if !capacity.is_some_and(|capacity| reply.try_grow_to(capacity)) {
                    budget_out_of_memory(self.state);
                }
            }
            reply
        }
    }

    /// Pushes a field of the table at an index, and returns the type of its value.
    ///
    /// # Safety
    ///
    /// There is a table at the index, which counts from the top, and a free place on the stack.
    #[inline]
    unsafe fn field(self, table: c_int, field: c_int) -> c_int {
        // SAFETY: the name is an upvalue, and its place is taken by the value.
        unsafe {
            ffi::lua_pushvalue(self.state, ffi::lua_upvalueindex(self.first_field + field));
            ffi::lua_rawget_(self.state, table - 1);
            ffi::lua_type(self.state, -1)
        }
    }

    /// Removes the value at the top, and pushes a field of the table below it.
    ///
    /// # Safety
    ///
    /// There is a table below the value at the top.
    #[inline]
    unsafe fn next_field(self, field: c_int) -> c_int {
        // SAFETY: the place of the old value is enough for the new one.
        unsafe {
            ffi::lua_pop(self.state, 1);
            self.field(-1, field)
        }
    }
}

/// Writes a text that must be a single line, with spaces instead of line ends.
fn write_line(reply: &mut Reply, text: &[u8]) {
    for piece in text.split_inclusive(|byte| matches!(byte, b'\r' | b'\n')) {
        match piece.split_last() {
            Some((b'\r' | b'\n', start)) => {
                reply.raw(start);
                reply.raw(b" ");
            }
            _ => reply.raw(piece),
        }
    }
}

fn in_line(byte: u8) -> u8 {
    if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }
}
