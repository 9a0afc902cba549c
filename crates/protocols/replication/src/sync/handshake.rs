//! What sync commit adds to a link between two Ringslot nodes.
//!
//! ```text
//!     replica: REPLCONF sync-copy <node>:<copy>:<lease>   PSYNC ..              REPLCONF ACK <applied> HELD <offset>
//!     leader:                                             +TERM <record> <number>, then the usual answer
//! ```

/// What a replica tells of its copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyFacts {
    /// The id of the replica's node.
    pub node: String,
    /// The name of the copy.
    pub copy: u64,
    /// The longest lease that an acknowledgement grants.
    pub lease_ms: u64,
}

impl CopyFacts {
    /// Reads the value of REPLCONF sync-copy.
    pub fn parse(value: &[u8]) -> Option<CopyFacts> {
        let mut fields = std::str::from_utf8(value).ok()?.splitn(3, ':');
        let node = fields.next().filter(|node| node.len() == 40)?.to_owned();
        Some(CopyFacts { node, copy: fields.next()?.parse().ok()?, lease_ms: fields.next()?.parse().ok()? })
    }

    /// Returns the value of REPLCONF sync-copy.
    pub fn value(&self) -> String {
        format!("{}:{}:{}", self.node, self.copy, self.lease_ms)
    }
}

/// The term that a leader names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    /// The name of the shard's record.
    pub record: u64,
    /// The number of the term.
    pub number: u64,
}

impl Term {
    /// Reads the line of [`Term::line`], without its end.
    pub fn parse(line: &[u8]) -> Option<Term> {
        let (record, number) = std::str::from_utf8(line).ok()?.strip_prefix("+TERM ")?.split_once(' ')?;
        Some(Term { record: record.parse().ok()?, number: number.parse().ok()? })
    }

    /// Returns the line that comes before the answer to PSYNC.
    pub fn line(self) -> String {
        format!("+TERM {} {}\r\n", self.record, self.number)
    }
}

/// The leases that a replica has granted. Before it leads, it waits for their end.
#[derive(Clone, Copy, Debug, Default)]
pub struct Grant {
    until_us: u64,
}

impl Grant {
    /// Notes that the replica acknowledges new bytes. It waits a tenth longer, because its clock may be faster than the leader's.
    pub fn handle_acknowledged(&mut self, lease_ms: u64, now_us: u64) {
        self.until_us = self.until_us.max(now_us.saturating_add(lease_ms.saturating_mul(1_100)));
    }

    /// Returns whether no leader has a lease any more. `paused_at` is the offset at which the leader has given its lease up, and
    /// `offset` the end of the replica's stream.
    pub fn is_over(&self, paused_at: Option<u64>, offset: u64, now_us: u64) -> bool {
        now_us >= self.until_us || paused_at == Some(offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_and_terms_are_read_as_they_are_written() {
        let facts = CopyFacts { node: "a".repeat(40), copy: u64::MAX, lease_ms: 500 };
        assert_eq!(CopyFacts::parse(facts.value().as_bytes()), Some(facts.clone()));
        for wrong in [String::new(), "a:1:2".to_owned(), facts.value() + ":3", format!("{}:1", facts.node)] {
            assert_eq!(CopyFacts::parse(wrong.as_bytes()), None, "{wrong}");
        }
        let term = Term { record: u64::MAX, number: 7 };
        assert_eq!(Term::parse(term.line().trim_end().as_bytes()), Some(term));
        assert_eq!(Term::parse(b"+TERM 1 -2"), None);
    }

    #[test]
    fn a_successor_waits_for_its_longest_lease_unless_it_is_exactly_where_the_leader_paused() {
        let mut grant = Grant::default();
        assert!(grant.is_over(None, 0, 0));
        grant.handle_acknowledged(10, 1_000);
        grant.handle_acknowledged(0, 2_000);
        assert!(!grant.is_over(None, 50, 11_999) && grant.is_over(None, 50, 12_000));
        assert_eq!([49, 50, 51].map(|paused_at| grant.is_over(Some(paused_at), 50, 0)), [false, true, false]);
    }
}
