//! A reply to INFO. Managed servers leave fields out, so a missing field is empty or zero.

use crate::client::info_field;
use commands::Table;

#[derive(Clone, Debug, Default)]
pub struct Info(pub String);

impl Info {
    pub fn of(reply: &[u8]) -> Info {
        Info(String::from_utf8_lossy(reply).into_owned())
    }

    pub fn text(&self, name: &str) -> &str {
        info_field(&self.0, name)
    }

    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    pub fn is_replica(&self) -> bool {
        matches!(self.text("role"), "slave" | "replica")
    }

    pub fn replication_id(&self) -> &str {
        self.text("master_replid")
    }

    /// Returns the history from which the node has branched off, when it was promoted or has started from a snapshot.
    pub fn former_id(&self) -> Option<&str> {
        Some(self.text("master_replid2")).filter(|id| id.bytes().any(|digit| digit != b'0'))
    }

    pub fn offset(&self) -> u64 {
        self.number("master_repl_offset")
    }

    /// Returns each database that has keys, with their number.
    pub fn databases(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.numbered("db")
            .filter_map(|(database, parts)| Some((database, part(parts, "keys")?.parse().ok()?)))
    }

    /// Returns the offset that each replica has acknowledged. Tools such as this one have the port 0, and do not count.
    pub fn replica_offsets(&self) -> impl Iterator<Item = u64> + '_ {
        let counts =
            |parts: &&str| part(parts, "port") != Some("0") && part(parts, "state") == Some("online");
        let replicas = self.numbered("slave").map(|(_, parts)| parts).filter(counts);
        replicas.filter_map(|parts| part(parts, "offset")?.parse().ok())
    }

    /// Returns how many commands have written keys, by the section commandstats. The steps of a slot move do not count.
    pub fn writes(&self) -> Option<u64> {
        let is_write = |name: &str| {
            Table::standard().find_full_name(name.as_bytes()).is_some_and(|(_, row)| row.is_write())
                && !["migrate", "restore-asking", "trimslots", "cluster", "function", "ft."]
                    .iter()
                    .any(|other| name.to_ascii_lowercase().starts_with(other))
        };
        let rows = self.0.lines().filter_map(|line| line.strip_prefix("cmdstat_")?.split_once(':'));
        let writes = rows.map(|(name, parts)| {
            let number = |name| part(parts, name).and_then(|number| number.parse::<u64>().ok()).unwrap_or(0);
            if is_write(name) { number("calls").saturating_sub(number("failed_calls")) } else { 0 }
        });
        writes.reduce(u64::saturating_add)
    }

    /// Returns the numbers and the values of fields such as `db0`.
    fn numbered<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (u64, &'a str)> {
        let fields = self.0.lines().filter_map(move |line| line.strip_prefix(prefix)?.split_once(':'));
        fields.filter_map(|(number, value)| Some((number.parse().ok()?, value)))
    }
}

/// Returns one part of a value such as `keys=1,expires=0`.
fn part<'a>(parts: &'a str, name: &str) -> Option<&'a str> {
    parts.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}
