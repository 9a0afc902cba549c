//! The library `cmsgpack`: values as MessagePack and back. It follows lua-cmsgpack 0.4.0 as Redis has it.
//!
//! 1. A number that is an integer is packed as the shortest one that holds it, any other as a float if that loses
//!    nothing, and else as a double.
//! 2. A table with the keys 1 to n is packed as an array, any other as a map. A table inside of 16 others is packed as
//!    nil, which also ends cycles.
//! 3. Values of types that MessagePack does not have are packed as nil.

mod pack;
mod unpack;

use super::stack::{Function, Lent, Stack};
use crate::bounded::Bounded;

/// What the functions share.
#[derive(Default)]
struct State {
    packed: Lent<Bounded>,
    open: Lent<Vec<unpack::Open>>,
}

/// Pushes the library.
pub(super) fn push(stack: &mut Stack<'_>) {
    let functions = [
        Function::new("pack", pack::pack),
        Function::new("unpack", unpack::unpack),
        Function::new("unpack_one", unpack::unpack_one),
        Function::new("unpack_limit", unpack::unpack_limit),
    ];
    stack.push_library(&functions, 0);
    let library = stack.height();
    for (name, text) in [
        ("_NAME", "cmsgpack"),
        ("_VERSION", "lua-cmsgpack 0.4.0"),
        ("_COPYRIGHT", "Copyright (C) 2012, Salvatore Sanfilippo"),
        ("_DESCRIPTION", "MessagePack C implementation for Lua"),
    ] {
        stack.push_string(name.as_bytes());
        stack.push_string(text.as_bytes());
        stack.set_entry(library);
    }
}
