//! What a node of the target can take.

use crate::client::Client;
use resp::Response;
use std::error::Error;

/// The limits of a node that does not tell them, which are the defaults. Longer requests are never sent.
const DEFAULT: Limits = Limits { argument: 512 << 20, command: 1 << 30, nodes: usize::MAX };
/// A node with compression could not hold a longer payload of a list or stream beside its keys.
const COMPRESSED_NODES: usize = 32 << 20;

/// The forms of values that a node reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Formats {
    /// The version for all values but hashes whose fields expire, and streams with producers.
    pub version: u16,
    /// Whether the node needs such hashes in the form of Valkey 9.
    pub is_valkey: bool,
}

/// How many bytes the requests to a node may have. The node closes the connection at a longer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// `proto-max-bulk-len`
    pub argument: usize,
    /// `client-query-buffer-limit`
    pub command: usize,
    /// The longest payload of a list or a stream that should be sent.
    pub nodes: usize,
}

impl Formats {
    /// Asks a node. Redis 7.2 and all later servers read version 11.
    pub fn of(node: &mut Client) -> Result<Formats, Box<dyn Error>> {
        Ok(Formats::of_info(&node.text(&["INFO", "server"])?))
    }

    /// Does the same with a node's reply to INFO.
    pub fn of_info(info: &str) -> Formats {
        // Ringslot may announce any server, and reads the same with each.
        if info.lines().any(|line| line.starts_with("ringslot_version:")) {
            return Formats { version: 11, is_valkey: false };
        }
        let release = |field: &str| {
            let version = info.lines().find_map(|line| line.strip_prefix(field)).unwrap_or_default();
            let mut numbers = version.split('.').map(|number| number.trim().parse::<u32>().unwrap_or(0));
            (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
        };
        Formats {
            version: if release("redis_version:") >= (7, 2) { 11 } else { 10 },
            is_valkey: release("valkey_version:") >= (9, 0),
        }
    }
}

impl Limits {
    /// Asks nodes, and returns the limits that suit all of them.
    pub fn of_all<'n>(nodes: impl Iterator<Item = &'n mut Client>) -> Result<Limits, Box<dyn Error>> {
        let mut limits = DEFAULT;
        for node in nodes {
            lower(&mut limits.argument, node, "proto-max-bulk-len")?;
            lower(&mut limits.command, node, "client-query-buffer-limit")?;
            if setting(node, "value-compression")?.is_some_and(|value| value == "yes") {
                limits.nodes = COMPRESSED_NODES;
            }
        }
        Ok(limits)
    }

    /// Returns whether a node takes a command with arguments of these lengths.
    pub fn allow(self, lengths: impl Iterator<Item = usize> + Clone) -> bool {
        /// What the protocol adds to an argument, and what a node may read beyond the end of a command.
        const FRAMING: usize = 16;
        const BEYOND: usize = 128 << 10;
        lengths.clone().all(|length| length <= self.argument)
            && lengths.map(|length| length + FRAMING).sum::<usize>() + BEYOND <= self.command
    }
}

/// Lowers a limit to the value of a directive, if the node tells it.
fn lower(limit: &mut usize, node: &mut Client, directive: &str) -> Result<(), Box<dyn Error>> {
    let value = setting(node, directive)?.and_then(|value| value.parse().ok());
    *limit = value.map_or(*limit, |value: usize| value.min(*limit));
    Ok(())
}

/// Returns the value of a directive, if the node tells it.
pub fn setting(node: &mut Client, directive: &str) -> Result<Option<String>, Box<dyn Error>> {
    let Response::Array(pair) = node.try_call(&["CONFIG", "GET", directive])? else { return Ok(None) };
    let [_, Response::Text(value)] = &pair[..] else { return Ok(None) };
    Ok(Some(String::from_utf8_lossy(value).into_owned()))
}
