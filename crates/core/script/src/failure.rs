//! Errors with which scripts fail: what a script sees of them, and what its client gets.
//!
//! Lua raises any value. Where it is raised, [`handler`] makes a table of it and adds the place in the script:
//!
//! ```text
//!     {err = "ERR user_script:2: attempt to index ..", source = "@user_script", line = 2}
//!     -ERR user_script:2: attempt to index .. script: 7b2a.., on @user_script:2.
//! ```
//!
//! An error that Lua raises when it has no memory, or when the handler itself fails, does not pass the handler and stays
//! a string.

use crate::handoff::{Call, Handoff};
use mlua::{Function, Lua, Table, Value};

/// Returns the error of a script that was killed. The code of a library is killed only when it takes too long.
pub fn killed(handoff: &Handoff) -> &'static str {
    match handoff.call.get() {
        Call::Library => "FUNCTION LOAD timeout",
        Call::Script | Call::Function => "Script killed by user with SCRIPT KILL...",
    }
}

/// Splits the text of an error into its code and its message. A text has a code only if it begins with a dash; the code
/// ends at the first space. The text ends at a zero byte, and line ends around the message are dropped.
pub fn split(text: &[u8]) -> (&[u8], &[u8]) {
    let text = up_to_zero(text);
    let (code, message) = match text.strip_prefix(b"-") {
        None => (&b"ERR"[..], text),
        Some(text) => match text.iter().position(|&byte| byte == b' ') {
            None => (&b"ERR"[..], text),
            Some(space) => (&text[..space], &text[space + 1..]),
        },
    };
    let is_line_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
    let start = message.iter().position(|byte| !is_line_end(byte)).unwrap_or(message.len());
    let end = message.iter().rposition(|byte| !is_line_end(byte)).map_or(start, |last| last + 1);
    (code, &message[start..end])
}

/// Returns a text as C sees it.
pub fn up_to_zero(text: &[u8]) -> &[u8] {
    text.split(|&byte| byte == 0).next().unwrap_or_default()
}

/// Returns an error as commands return it to scripts: a table with the message, which begins with an error code.
pub fn table(lua: &Lua, message: &[u8]) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    table.raw_set("err", lua.create_string(message)?)?;
    Ok(table)
}

/// Makes the function that Lua calls where an error is raised.
pub fn handler(lua: &Lua) -> mlua::Result<Function> {
    lua.create_function(|lua, error: Value| {
        let error = match error {
            Value::Table(error) => error,
            other => table(lua, &[b"ERR ", &text(lua, &other)?[..]].concat())?,
        };
        // Level 0 is this function, and 1 is the one that has raised the error. If that is a function of C, the place is
        // where the script has called it. Below the script there is only the function that runs it.
        let caller = || frame(lua, 2).filter(|_| lua.inspect_stack(3, |_| ()).is_some());
        let frame = frame(lua, 1).filter(|frame| !frame.in_c).or_else(caller);
        if let Some(frame) = frame {
            // The error may be a table that refuses new fields. Then it stays as it is.
            let _ = error.set("source", frame.source).and_then(|()| error.set("line", frame.line));
        }
        Ok(error)
    })
}

/// Returns an error value as text, as Lua's `tostring` does.
fn text(lua: &Lua, error: &Value) -> mlua::Result<Vec<u8>> {
    Ok(match error {
        Value::Nil => b"nil".to_vec(),
        Value::Boolean(value) => value.to_string().into_bytes(),
        Value::Error(error) => error.to_string().into_bytes(),
        other => match lua.coerce_string(other.clone())? {
            Some(text) => text.as_bytes().to_vec(),
            None => other.to_string()?.into_bytes(),
        },
    })
}

struct StackFrame {
    in_c: bool,
    source: String,
    line: i64,
}

fn frame(lua: &Lua, level: usize) -> Option<StackFrame> {
    lua.inspect_stack(level, |debug| StackFrame {
        in_c: debug.source().what == "C",
        source: debug.source().source.unwrap_or_default().into_owned(),
        line: debug.current_line().map_or(-1, |line| line as i64),
    })
}

/// Returns the message of an error that `mlua` has made.
pub fn message(error: &mlua::Error) -> Vec<u8> {
    match error {
        mlua::Error::MemoryError(message) => message.clone().into_bytes(),
        other => other.to_string().into_bytes(),
    }
}

/// An error as the client gets it.
#[derive(Debug, PartialEq)]
pub struct Failure {
    /// The error code and the message, without the dash.
    pub text: Vec<u8>,
    /// Whether the error was counted when a command has failed with it.
    pub was_counted: bool,
}

/// Returns the error of a script or function for its client. `name` is the function's name or the script's SHA1.
pub fn for_client(error: &Value, name: &[u8]) -> Failure {
    let Value::Table(error) = error else {
        let reason = match error {
            Value::String(text) => text.as_bytes().to_vec(),
            Value::Error(error) => message(error),
            _ => b"execution failure".to_vec(),
        };
        let reason = &reason[..reason.len().min(100)];
        let text = [b"ERR Error running script ", name, b", ", reason].concat();
        return Failure { text, was_counted: false };
    };
    let mut text = field(error, "err").unwrap_or_else(|| b"ERR unknown error".to_vec());
    if let (Some(source), Some(line)) = (field(error, "source"), field(error, "line")) {
        text.extend_from_slice(&[b" script: ", name, b", on ", &source[..], b":", &line[..], b"."].concat());
    }
    let was_counted = matches!(error.raw_get("ignore_error_stats_update"), Ok(Value::Boolean(true)));
    Failure { text, was_counted }
}

/// Returns the error with which the code of a library has failed.
pub fn of_library(error: &Value) -> Vec<u8> {
    let message = match error {
        Value::Table(error) => field(error, "err").unwrap_or_default(),
        Value::String(text) => [b"ERR ", &text.as_bytes()[..]].concat(),
        Value::Error(error) => [b"ERR ", &message(error)[..]].concat(),
        _ => b"ERR unknown error".to_vec(),
    };
    [b"Error registering functions: ", &message[..]].concat()
}

/// Returns a field that is a string or number.
fn field(table: &Table, name: &str) -> Option<Vec<u8>> {
    match table.raw_get(name) {
        Ok(Value::String(text)) => Some(up_to_zero(&text.as_bytes()).to_vec()),
        Ok(Value::Integer(number)) => Some(number.to_string().into_bytes()),
        Ok(Value::Number(number)) => Some(number.to_string().into_bytes()),
        _ => None,
    }
}
