//! Questions to a node, and ways to look into its replies.

use crate::text::printable;
use resp::Response;
use serde::Serialize;

/// A command with its arguments.
pub type Command = &'static [&'static str];

/// A command whose arguments are not fixed, and may be any bytes.
pub type Call = Vec<Vec<u8>>;

/// Returns the call of a command.
pub fn call(command: &[&str]) -> Call {
    command.iter().map(|word| word.as_bytes().to_vec()).collect()
}

/// The replies of a node, one for each command, or why there are none.
pub type Answer = Result<Vec<Response>, String>;

/// Something that a node has not told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// The address of the node.
    pub node: String,
    /// Why the node has not told it.
    pub reason: String,
}

/// The reason for a reply of another form than expected.
pub const UNKNOWN_FORM: &str = "its reply has an unknown form";

/// Returns the reply to the command with this index. Fails if there is none, or if it is an error.
pub fn reply(answer: &Answer, index: usize) -> Result<&Response, String> {
    match answer.as_ref()?.get(index) {
        Some(Response::Error(error)) => Err(printable(error.as_bytes())),
        Some(reply) => Ok(reply),
        None => Err(UNKNOWN_FORM.into()),
    }
}

/// Returns the reply with this index if it is a string.
pub fn text_reply(answer: &Answer, index: usize) -> Result<&[u8], String> {
    bytes(reply(answer, index)?).ok_or_else(|| UNKNOWN_FORM.into())
}

/// Returns the reply with this index if it is an array.
pub fn array_reply(answer: &Answer, index: usize) -> Result<&[Response], String> {
    array(reply(answer, index)?).ok_or_else(|| UNKNOWN_FORM.into())
}

pub fn bytes(reply: &Response) -> Option<&[u8]> {
    match reply {
        Response::Text(bytes) => Some(bytes),
        _ => None,
    }
}

pub fn number(reply: &Response) -> Option<u64> {
    match reply {
        Response::Integer(number) => u64::try_from(*number).ok(),
        _ => None,
    }
}

pub fn array(reply: &Response) -> Option<&[Response]> {
    match reply {
        Response::Array(elements) => Some(elements),
        _ => None,
    }
}

/// Returns a value of a map, which RESP2 has as an array of names and values.
pub fn field<'a>(map: &'a Response, name: &str) -> Option<&'a Response> {
    let mut pairs = array(map)?.as_chunks::<2>().0.iter();
    pairs.find(|pair| bytes(&pair[0]) == Some(name.as_bytes())).map(|pair| &pair[1])
}
