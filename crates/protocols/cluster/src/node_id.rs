//! The names of nodes and of shards: forty characters of `[0-9a-z]`, in practice hexadecimal digits.

use crate::rng::Rng;
use std::fmt;

/// The name of a node. It stays the same after restarts and changes of address; only CLUSTER RESET HARD changes it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId([u8; NodeId::LEN]);

/// The name of a shard: a primary and its replicas. It stays the same after failovers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(NodeId);

impl NodeId {
    /// The length of a name in characters.
    pub const LEN: usize = 40;

    /// Returns the name in these bytes, or `None` if they are not exactly forty of `[0-9a-z]`.
    pub fn parse(bytes: &[u8]) -> Option<NodeId> {
        let name: [u8; NodeId::LEN] = bytes.try_into().ok()?;
        name.iter().all(|byte| byte.is_ascii_digit() || byte.is_ascii_lowercase()).then_some(NodeId(name))
    }

    pub(crate) fn random(rng: &mut Rng) -> NodeId {
        const HEX: &[u8; 16] = b"0123456789abcdef";
        let mut name = [0; NodeId::LEN];
        for byte in &mut name {
            *byte = HEX[rng.below(16)];
        }
        NodeId(name)
    }

    /// Returns the name as bytes.
    pub fn as_bytes(&self) -> &[u8; NodeId::LEN] {
        &self.0
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("a name has only ASCII letters and digits, by construction")
    }
}

impl ShardId {
    /// Returns the name in these bytes, or `None` if they are not exactly forty of `[0-9a-z]`.
    pub fn parse(bytes: &[u8]) -> Option<ShardId> {
        NodeId::parse(bytes).map(ShardId)
    }

    pub(crate) fn random(rng: &mut Rng) -> ShardId {
        ShardId(NodeId::random(rng))
    }

    /// Returns the name as bytes.
    pub fn as_bytes(&self) -> &[u8; NodeId::LEN] {
        self.0.as_bytes()
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_forty_lower_case_letters_and_digits_are_a_name() {
        let name = "58b084472198cd896a8bf6a590ae277df611b7bd";
        assert_eq!(NodeId::parse(name.as_bytes()).unwrap().to_string(), name);
        assert!(NodeId::parse(&name.as_bytes()[1..]).is_none());
        assert!(NodeId::parse(name.to_uppercase().as_bytes()).is_none());
        assert!(NodeId::parse(&[0; 40]).is_none());
    }
}
