//! Why a command is refused. Libraries look for some of these words, such as `Syntax error`.

use std::fmt::Display;

/// Why a command is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(String);

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// Returns the whole text of the error reply, without the dash.
    pub fn text(&self) -> &str {
        &self.0
    }

    /// A query would hold more memory than the node can spare.
    pub fn no_room() -> Error {
        Error("OOM The query needs more memory than 'maxmemory' leaves for it. Ask for fewer rows or fields, or read them with a cursor".into())
    }

    pub(crate) fn damaged_part() -> Error {
        Error::new("The part of a shard in the result is damaged")
    }

    pub(crate) fn new(message: impl Display) -> Error {
        Error(format!("ERR {message}"))
    }

    /// An option of Redis that is not built.
    pub(crate) fn unsupported(option: impl Display) -> Error {
        Error::new(format_args!("{option} is not supported"))
    }

    pub(crate) fn unknown_argument(argument: &[u8]) -> Error {
        Error::new(format_args!("Unknown argument `{}`", shown(argument)))
    }

    pub(crate) fn bad_value(option: &str, value: &[u8]) -> Error {
        Error::new(format_args!("Bad arguments for {option}: `{}` is not valid", shown(value)))
    }

    pub(crate) fn unknown_property(name: &[u8]) -> Error {
        Error::new(format_args!("Property `{}` not loaded nor in schema", shown(name)))
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// Returns the beginning of what a client has sent, as one line.
pub(crate) fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(100)]).replace(char::is_control, " ")
}
