//! The libraries that scripts find beside Lua's own: `cjson`, `cmsgpack`, `struct` and `bit`.
//!
//! They behave as those of Redis 7.2, which are C libraries. Their results, errors, limits and the order of their
//! checks are kept, also where they are odd; comments say so where it shows. `tests.rs` compares them with Redis.
//!
//! | file | what it has |
//! |---|---|
//! | `cjson.rs` | JSON, in `cjson/encode.rs`, `cjson/decode.rs` and `cjson/number.rs` |
//! | `cmsgpack.rs` | MessagePack, in `cmsgpack/pack.rs` and `cmsgpack/unpack.rs` |
//! | `structure.rs` | `struct`: binary records |
//! | `bit.rs` | operations on 32 bits |
//! | `stack.rs` | how all of them use Lua |
//! | `cast.rs` | how C converts numbers |

mod bit;
mod cast;
mod cjson;
mod cmsgpack;
mod stack;
mod structure;
#[cfg(test)]
mod tests;

pub use cjson::{JsonSettings, Settings};
use std::rc::Rc;

/// Sets the four globals. Returns the settings of `cjson`.
pub(crate) fn install(lua: &mlua::Lua) -> mlua::Result<Rc<Settings>> {
    let (globals, settings) = (lua.globals(), Rc::default());
    globals.raw_set("cjson", stack::create(lua, |stack| cjson::push(stack, Some(&settings)))?)?;
    globals.raw_set("struct", stack::create(lua, structure::push)?)?;
    globals.raw_set("cmsgpack", stack::create(lua, cmsgpack::push)?)?;
    globals.raw_set("bit", stack::create(lua, bit::push)?)?;
    Ok(settings)
}

/// Returns the bytes before the first zero byte. The C libraries see only those of a text that they read as a C string.
fn until_zero(bytes: &[u8]) -> &[u8] {
    &bytes[..bytes.iter().position(|&byte| byte == 0).unwrap_or(bytes.len())]
}
