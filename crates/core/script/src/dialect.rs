//! Tells, without running it, whether a library needs the global `server`, which Valkey has and Redis lacks.

use crate::byte_code::{Code, Op};
use crate::header;
use mlua::chunk::ChunkMode;
use mlua::{Lua, LuaOptions, StdLib};

/// Returns whether a library reads the global `server` anywhere. Redis fails at that, when it loads the library or runs a function.
/// A library that cannot be compiled needs nothing.
pub fn needs_valkey(body: &[u8]) -> bool {
    let compile = || {
        let (_, text) = header::of_library(body).ok()?;
        let lua = Lua::new_with(StdLib::NONE, LuaOptions::new()).ok()?;
        Some(lua.load(text).set_mode(ChunkMode::Text).into_function().ok()?.dump(true))
    };
    let Some(saved) = body.windows(6).any(|word| word == b"server").then(compile).flatten() else {
        return false;
    };
    Code::read(&saved).is_some_and(|code| reads_server(&code))
}

fn reads_server(code: &Code<'_>) -> bool {
    let reads = code.instructions.iter().filter(|it| it.op() == Some(Op::GetGlobal));
    reads.filter_map(|it| code.string(it.wide())).any(|name| name == b"server")
        || code.inner.iter().any(reads_server)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_global_that_is_read_counts() {
        for (text, needs) in [
            ("server.register_function('f', function() end)", true),
            ("local r = server r.register_function('f', function() end)", true),
            ("local function add() server.register_function('f', function() end) end add()", true),
            ("-- server.register_function\nredis.register_function('f', function() end)", false),
            ("local server = redis server.register_function('f', function() end)", false),
            ("redis.register_function('f', function() return server.call('PING') end)", true),
            ("local function api() return server end api().register_function('f', function() end)", true),
            ("server.(", false),
        ] {
            assert_eq!(needs_valkey(format!("#!lua name=l\n{text}").as_bytes()), needs, "{text}");
        }
    }
}
