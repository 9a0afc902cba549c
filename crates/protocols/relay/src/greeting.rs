//! The command with which a link begins.
//!
//! ```text
//!     RELAY 2 state node NEW      a client that has just connected to this node
//!     RELAY 2 state node CARRIED  a client that comes from a former primary
//!     RELAY 2 count node GONE     so many subscribers of a former primary will not come
//! ```
//!
//! A primary also reads `RELAY 1 state` as a new client, because a node of release 0.9 sends that to check whether it can relay.

use resp::Args;

/// What a link is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose<'a> {
    /// A new client with this state.
    New(&'a [u8]),
    /// A client with this state that a former primary has served.
    Carried(&'a [u8]),
    /// So many subscribers have left during a hand-over.
    Gone(u32),
}

/// The arguments of RELAY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Greeting<'a> {
    /// The id of the relay's node. Version 1 has none.
    pub node: Option<&'a [u8]>,
    /// What the link is for.
    pub purpose: Purpose<'a>,
}

impl<'a> Greeting<'a> {
    /// Reads the command. Returns `None` if it has an unknown version or form.
    pub fn parse(args: Args<'a>) -> Option<Greeting<'a>> {
        let state = args.try_get(2)?;
        let purpose = match (args.get(1), args.len(), args.try_get(4).unwrap_or_default()) {
            (b"1", 3, _) | (b"2", 5, b"NEW") => Purpose::New(state),
            (b"2", 5, b"CARRIED") => Purpose::Carried(state),
            (b"2", 5, b"GONE") => Purpose::Gone(resp::parse_integer(state)?.try_into().ok()?),
            _ => return None,
        };
        Some(Greeting { node: args.try_get(3), purpose })
    }
}

impl Purpose<'_> {
    /// Returns the command with which the node that has this id begins a link.
    pub fn greeting(self, node: &[u8]) -> Vec<u8> {
        let digits;
        let (state, word) = match self {
            Purpose::New(state) => (state, "NEW"),
            Purpose::Carried(state) => (state, "CARRIED"),
            Purpose::Gone(count) => {
                digits = count.to_string();
                (digits.as_bytes(), "GONE")
            }
        };
        let mut bytes = Vec::new();
        resp::write_command(&mut bytes, [&b"RELAY"[..], b"2", state, node, word.as_bytes()]);
        bytes
    }
}
