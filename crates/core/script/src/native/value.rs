//! From the reply of a command to values of Lua.
//!
//! | reply | value |
//! |---|---|
//! | string, integer | string, number |
//! | status | `{ok = ..}` |
//! | error | `{err = .., ignore_error_stats_update = true}` |
//! | null, null array | `false`; `nil` in RESP3 |
//! | array | table |
//! | map, set | `{map = {..}}`, `{set = {member = true, ..}}` |
//! | double, big number | `{double = ..}`, `{big_number = ..}` |
//! | verbatim string | `{verbatim_string = {string = .., format = ..}}` |
//! | boolean | boolean |
//!
//! The order in which a table is filled decides the order in which `pairs` goes through it. So tables are filled element
//! by element as in Redis, and only those whose order cannot differ get their size at once.

use super::push;
use crate::failure;
use mlua::ffi::{self, lua_State};
use resp::Protocol;
use std::ffi::c_int;

/// How many free places on the stack an element needs. Arrays, maps and sets check for those of their elements.
const PLACES: c_int = 8;

/// Pushes the value of the element at the front of `reply`, and returns what follows it.
///
/// Arrays get their size at once if `protocol` has no `nil`, which takes no place in a table.
///
/// # Safety
///
/// There are `PLACES` free places on the stack, and `reply` begins with a complete element. This can raise an error.
#[inline]
pub unsafe fn push_value(state: *mut lua_State, reply: &[u8], protocol: Protocol) -> &[u8] {
    let (mark, line, rest) = first_line(reply);
    // SAFETY: no element needs more places, and each leaves one value on the stack.
    unsafe {
        match mark {
            b'$' => {
                let len = integer(line);
                if len < 0 {
                    ffi::lua_pushboolean(state, 0);
                    return rest;
                }
                let (text, rest) = rest.split_at_checked(len as usize).unwrap_or_default();
                push(state, text);
                rest.get(2..).unwrap_or_default()
            }
            b':' => {
                ffi::lua_pushnumber(state, integer(line) as f64);
                rest
            }
            b'*' => push_array(state, integer(line), rest, protocol),
            _ => push_other(state, reply, protocol),
        }
    }
}

/// Pushes the value of an element that is neither string, integer nor array.
///
/// # Safety
///
/// As for [`push_value`].
unsafe fn push_other(state: *mut lua_State, reply: &[u8], protocol: Protocol) -> &[u8] {
    let (mark, line, rest) = first_line(reply);
    // SAFETY: no element needs more places, and each leaves one value on the stack.
    unsafe {
        match mark {
            b'=' => {
                let (text, rest) = rest.split_at_checked(integer(line) as usize).unwrap_or_default();
                push_verbatim(state, text);
                return rest.get(2..).unwrap_or_default();
            }
            b'+' => push_field(state, c"ok", line),
            b'-' => push_error(state, reply.get(..line.len() + 1).unwrap_or_default(), true),
            b'%' => return push_map(state, integer(line), rest, protocol),
            b'~' => return push_set(state, integer(line), rest, protocol),
            b',' => {
                let number = std::str::from_utf8(line).ok().and_then(|text| text.parse().ok());
                ffi::lua_newtable(state);
                ffi::lua_pushnumber(state, number.unwrap_or(0.0));
                ffi::lua_setfield(state, -2, c"double".as_ptr());
            }
            b'#' => ffi::lua_pushboolean(state, c_int::from(line == b"t")),
            b'(' => push_field(state, c"big_number", line),
            b'|' => {
                // Scripts do not see attributes.
                let mut rest = rest;
                for _ in 0..2 * integer(line) {
                    rest = push_value(state, rest, protocol);
                    ffi::lua_pop(state, 1);
                }
                return push_value(state, rest, protocol);
            }
            _ => ffi::lua_pushnil(state),
        }
    }
    rest
}

/// Pushes an error as a table. If the text begins with a dash, it has an error code up to the first space.
///
/// # Safety
///
/// There are five free places on the stack. This can raise an error.
pub unsafe fn push_error(state: *mut lua_State, text: &[u8], is_counted: bool) {
    let (code, message) = failure::split(text);
    // SAFETY: the table and three pieces need four places.
    unsafe {
        ffi::lua_newtable(state);
        push(state, code);
        push(state, b" ");
        push(state, message);
        ffi::lua_concat(state, 3);
        ffi::lua_setfield(state, -2, c"err".as_ptr());
        if is_counted {
            ffi::lua_pushboolean(state, 1);
            ffi::lua_setfield(state, -2, c"ignore_error_stats_update".as_ptr());
        }
    }
}

/// Pushes strings as an array.
///
/// # Safety
///
/// There are two free places on the stack. This can raise an error.
pub unsafe fn push_strings<'a>(state: *mut lua_State, strings: impl ExactSizeIterator<Item = &'a [u8]>) {
    // SAFETY: the table and one string need two places.
    unsafe {
        ffi::lua_createtable(state, array_size(strings.len()), 0);
        for (i, string) in strings.enumerate() {
            push(state, string);
            ffi::lua_rawseti_(state, -2, i as c_int + 1);
        }
    }
}

/// Returns the size that the array part of a table has after this many elements were appended to it one by one. The
/// length of a table with holes depends on it.
fn array_size(elements: usize) -> c_int {
    match elements {
        0 => 0,
        _ => elements.next_power_of_two() as c_int,
    }
}

/// # Safety
///
/// As for [`push_value`], for as many elements as the array has.
unsafe fn push_array(state: *mut lua_State, count: i64, mut rest: &[u8], protocol: Protocol) -> &[u8] {
    // SAFETY: there are places for the table and for one element after the other.
    unsafe {
        if count < 0 {
            ffi::lua_pushboolean(state, 0);
            return rest;
        }
        ffi::luaL_checkstack(state, 1 + PLACES, std::ptr::null());
        let size = if protocol == Protocol::Resp2 { array_size(count as usize) } else { 0 };
        ffi::lua_createtable(state, size, 0);
        for i in 1..=count {
            rest = push_value(state, rest, protocol);
            ffi::lua_rawseti_(state, -2, i as c_int);
        }
    }
    rest
}

/// # Safety
///
/// As for [`push_value`], for as many pairs as the map has.
unsafe fn push_map(state: *mut lua_State, pairs: i64, mut rest: &[u8], protocol: Protocol) -> &[u8] {
    // SAFETY: there are places for two tables, a key and a value.
    unsafe {
        ffi::luaL_checkstack(state, 3 + PLACES, std::ptr::null());
        ffi::lua_newtable(state);
        ffi::lua_newtable(state);
        for _ in 0..pairs {
            rest = push_value(state, rest, protocol);
            rest = push_value(state, rest, protocol);
            ffi::lua_settable(state, -3);
        }
        ffi::lua_setfield(state, -2, c"map".as_ptr());
    }
    rest
}

/// # Safety
///
/// As for [`push_value`], for as many elements as the set has.
unsafe fn push_set(state: *mut lua_State, members: i64, mut rest: &[u8], protocol: Protocol) -> &[u8] {
    // SAFETY: there are places for two tables, a member and its value.
    unsafe {
        ffi::luaL_checkstack(state, 3 + PLACES, std::ptr::null());
        ffi::lua_newtable(state);
        ffi::lua_newtable(state);
        for _ in 0..members {
            rest = push_value(state, rest, protocol);
            ffi::lua_pushboolean(state, 1);
            ffi::lua_settable(state, -3);
        }
        ffi::lua_setfield(state, -2, c"set".as_ptr());
    }
    rest
}

/// # Safety
///
/// There are three free places on the stack. This can raise an error.
unsafe fn push_verbatim(state: *mut lua_State, text: &[u8]) {
    // The text begins with its format: `txt:`.
    let (format, text) = text.split_at_checked(4).unwrap_or_default();
    // SAFETY: two tables and a string need three places.
    unsafe {
        ffi::lua_newtable(state);
        ffi::lua_newtable(state);
        push(state, text);
        ffi::lua_setfield(state, -2, c"string".as_ptr());
        push(state, format.get(..3).unwrap_or_default());
        ffi::lua_setfield(state, -2, c"format".as_ptr());
        ffi::lua_setfield(state, -2, c"verbatim_string".as_ptr());
    }
}

/// Pushes a table with one field.
///
/// # Safety
///
/// There are two free places on the stack. This can raise an error.
unsafe fn push_field(state: *mut lua_State, name: &std::ffi::CStr, text: &[u8]) {
    // SAFETY: the table and the string need two places.
    unsafe {
        ffi::lua_newtable(state);
        push(state, text);
        ffi::lua_setfield(state, -2, name.as_ptr());
    }
}

/// Returns the first byte, the rest of its line without the line end, and what follows the line.
#[inline]
fn first_line(reply: &[u8]) -> (u8, &[u8], &[u8]) {
    let Some((&mark, rest)) = reply.split_first() else { return (0, &[], &[]) };
    let end = rest.iter().position(|&byte| byte == b'\r').unwrap_or(rest.len());
    (mark, &rest[..end], rest.get(end + 2..).unwrap_or_default())
}

#[inline]
fn integer(line: &[u8]) -> i64 {
    match line {
        [digit @ b'0'..=b'9'] => i64::from(digit - b'0'),
        _ => resp::parse_integer(line).unwrap_or(0),
    }
}
