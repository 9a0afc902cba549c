//! The table `redis`, which scripts also find as `server`, and the table `os`.
//!
//! Functions here are safe Rust. One that fails returns the message, and [`fallible`] raises it as a table. Commands are
//! in `native/command.rs`, and the log is in `native/log.rs`.

use crate::Server;
use crate::failure;
use crate::functions;
use crate::handoff::{Asked, Given, Handoff};
use crate::native::{Mode, command, fallible, log};
use crate::sha1;
use crate::wish::Replicate;
use mlua::{Function, Lua, Table, Value, Variadic};
use resp::Protocol;
use std::rc::Rc;

type Arguments = Variadic<Value>;
/// One result at most, or the message of an error.
pub type Outcome = mlua::Result<Result<Option<Value>, &'static str>>;

/// `REPL_AOF` of `redis.set_repl`.
const TO_FILE: i64 = 1;
/// `REPL_REPLICA` of `redis.set_repl`.
const TO_REPLICAS: i64 = 2;

/// Returns the functions and fields that scripts and functions of libraries have.
pub fn common(lua: &Lua, handoff: &Rc<Handoff>, server: Server) -> mlua::Result<Table> {
    let api = lua.create_table()?;
    api.raw_set("call", command(lua, handoff, Mode::Call)?)?;
    api.raw_set("pcall", command(lua, handoff, Mode::Try)?)?;
    add_log_and_version(lua, handoff, server, &api)?;
    api.raw_set("setresp", function(lua, handoff, set_protocol)?)?;
    api.raw_set("sha1hex", function(lua, handoff, sha1_hex)?)?;
    api.raw_set("error_reply", function(lua, handoff, error_reply)?)?;
    api.raw_set("status_reply", function(lua, handoff, status_reply)?)?;
    api.raw_set("set_repl", function(lua, handoff, set_replication)?)?;
    api.raw_set("REPL_NONE", 0)?;
    api.raw_set("REPL_AOF", TO_FILE)?;
    api.raw_set("REPL_SLAVE", TO_REPLICAS)?;
    api.raw_set("REPL_REPLICA", TO_REPLICAS)?;
    api.raw_set("REPL_ALL", TO_FILE | TO_REPLICAS)?;
    api.raw_set("acl_check_cmd", command(lua, handoff, Mode::Check)?)?;
    Ok(api)
}

/// Adds what only scripts have. There is no debugger, so two of these functions do nothing.
pub fn add_for_scripts(lua: &Lua, handoff: &Rc<Handoff>, api: &Table) -> mlua::Result<()> {
    api.raw_set("breakpoint", function(lua, handoff, |_, _, _| Ok(Ok(Some(Value::Boolean(false)))))?)?;
    api.raw_set("debug", function(lua, handoff, |_, _, _| Ok(Ok(None)))?)?;
    api.raw_set("replicate_commands", function(lua, handoff, |_, _, _| Ok(Ok(Some(Value::Boolean(true)))))?)
}

/// Returns what the code of a library has while it is loaded.
pub fn for_libraries(lua: &Lua, handoff: &Rc<Handoff>, server: Server) -> mlua::Result<Table> {
    let api = lua.create_table()?;
    api.raw_set("register_function", function(lua, handoff, functions::register)?)?;
    add_log_and_version(lua, handoff, server, &api)?;
    Ok(api)
}

/// Returns the table `os`, which has only `clock`.
pub fn os(lua: &Lua, handoff: &Rc<Handoff>) -> mlua::Result<Table> {
    lua.create_table_from([("clock", function(lua, handoff, clock)?)])
}

fn add_log_and_version(lua: &Lua, handoff: &Rc<Handoff>, server: Server, api: &Table) -> mlua::Result<()> {
    api.raw_set("log", log(lua, handoff)?)?;
    api.raw_set("LOG_DEBUG", 0)?;
    api.raw_set("LOG_VERBOSE", 1)?;
    api.raw_set("LOG_NOTICE", 2)?;
    api.raw_set("LOG_WARNING", 3)?;
    set_version(api, server)
}

/// Writes the name and the versions of the server into a table `redis`.
pub fn set_version(api: &Table, server: Server) -> mlua::Result<()> {
    for (name, version) in
        [("REDIS_VERSION", server.redis_version), ("VALKEY_VERSION", server.valkey_version)]
    {
        let [major, minor, patch] = version.map(u32::from);
        api.raw_set(format!("{name}_NUM"), (major << 16) | (minor << 8) | patch)?;
        api.raw_set(name, format!("{major}.{minor}.{patch}"))?;
    }
    api.raw_set("SERVER_NAME", server.name)
}

/// Makes a function of Lua from a safe one.
pub fn function(
    lua: &Lua,
    handoff: &Rc<Handoff>,
    function: impl Fn(&Lua, &Handoff, Arguments) -> Outcome + 'static,
) -> mlua::Result<Function> {
    let handoff = Rc::clone(handoff);
    let inner = lua.create_function(move |lua, arguments| {
        let mut results = vec![Value::Boolean(false)];
        match function(lua, &handoff, arguments)? {
            Ok(result) => results.extend(result),
            Err(message) => {
                let error = failure::table(lua, &[b"ERR ", message.as_bytes()].concat())?;
                results = vec![Value::Boolean(true), Value::Table(error)];
            }
        }
        Ok(Variadic::from(results))
    })?;
    fallible(lua, inner)
}

fn clock(_: &Lua, handoff: &Handoff, _: Arguments) -> Outcome {
    Ok(match handoff.ask(Asked::Clock) {
        Given::Clock(seconds) => Ok(Some(Value::Number(seconds))),
        Given::Kill => Err(failure::killed(handoff)),
        _ => Err("The clock cannot be read here"),
    })
}

fn set_protocol(lua: &Lua, handoff: &Handoff, arguments: Arguments) -> Outcome {
    let [version] = &arguments[..] else { return Ok(Err("redis.setresp() requires one argument.")) };
    handoff.protocol.set(match lua.coerce_number(version.clone())?.map(|version| version as i64) {
        Some(2) => Protocol::Resp2,
        Some(3) => Protocol::Resp3,
        _ => return Ok(Err("RESP version must be 2 or 3.")),
    });
    Ok(Ok(None))
}

fn sha1_hex(lua: &Lua, _: &Handoff, arguments: Arguments) -> Outcome {
    let [text] = &arguments[..] else { return Ok(Err("wrong number of arguments")) };
    let text = lua.coerce_string(text.clone())?;
    let digest = text.map_or_else(|| sha1::digest(b""), |text| sha1::digest(&text.as_bytes()));
    Ok(Ok(Some(Value::String(lua.create_string(sha1::to_hex(&digest))?))))
}

fn error_reply(lua: &Lua, _: &Handoff, arguments: Arguments) -> Outcome {
    let [Value::String(text)] = &arguments[..] else { return wrong_reply_arguments(lua) };
    let text = text.as_bytes();
    let text = [b"-", text.strip_prefix(b"-").unwrap_or(&text)].concat();
    let (code, message) = failure::split(&text);
    let message = [code, b" ", message].concat();
    Ok(Ok(Some(Value::Table(failure::table(lua, &message)?))))
}

fn status_reply(lua: &Lua, _: &Handoff, arguments: Arguments) -> Outcome {
    let [Value::String(text)] = &arguments[..] else { return wrong_reply_arguments(lua) };
    let reply = lua.create_table()?;
    reply.raw_set("ok", text)?;
    Ok(Ok(Some(Value::Table(reply))))
}

/// The error of the functions that make replies is returned, not raised.
fn wrong_reply_arguments(lua: &Lua) -> Outcome {
    Ok(Ok(Some(Value::Table(failure::table(lua, b"ERR wrong number or type of arguments")?))))
}

fn set_replication(lua: &Lua, handoff: &Handoff, arguments: Arguments) -> Outcome {
    let [flags] = &arguments[..] else { return Ok(Err("redis.set_repl() requires one argument.")) };
    let flags = lua.coerce_number(flags.clone())?.unwrap_or(0.0) as i64;
    if flags & !(TO_FILE | TO_REPLICAS) != 0 {
        return Ok(Err("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."));
    }
    let replicate = Replicate { to_file: flags & TO_FILE != 0, to_replicas: flags & TO_REPLICAS != 0 };
    Ok(match handoff.ask(Asked::Replicate(replicate)) {
        Given::Permission(Some(false)) => Err(
            "REPL_AOF and REPL_REPLICA are not supported with 'appendonly yes', because the AOF and the replicas get the \
             same writes. Use REPL_ALL or REPL_NONE.",
        ),
        _ => Ok(None),
    })
}
