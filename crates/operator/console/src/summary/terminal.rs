//! A summary as text: a headline, a table of the nodes, and the problems with their remedies.

use super::{Condition, Row, Summary};
use crate::advice::Severity;
use crate::text::printable_message;
use crate::waits::Wait;
use slot::SLOT_COUNT;
use std::fmt;

const COLUMNS: [&str; 10] =
    ["SHARD", "NODE", "ROLE", "STATE", "SLOTS", "KEYS", "MEMORY", "LAG", "OPS/S", "VERSION"];

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.state {
            Condition::Ok => "OK",
            Condition::Warning => "WARNING",
            Condition::Critical => "CRITICAL",
        };
        match self.slots_served {
            Some(slots) => writeln!(f, "{state}: {slots} of {SLOT_COUNT} slots are served\n")?,
            None if self.nodes.is_empty() => writeln!(f, "{state}: no node gives its view")?,
            None => writeln!(f, "{state}: a standalone node\n")?,
        }
        if let Some(standby) = self.standby {
            writeln!(f, "{standby}\n")?;
        }
        if !self.nodes.is_empty() {
            write_table(f, &self.nodes)?;
        }
        write_reach(f, &self.nodes)?;
        write_waits(f, &self.nodes)?;
        for finding in &self.problems {
            let severity = match finding.problem.severity {
                Severity::Outage | Severity::Critical => "Critical",
                Severity::Warning => "Warning",
                Severity::Note => "Note",
            };
            writeln!(f, "\n{severity}: {}", finding.problem.title)?;
            finding.places.iter().try_for_each(|place| write_item(f, place))?;
            writeln!(f, "  {}", finding.problem.advice)?;
        }
        for difference in &self.directives.differences {
            writeln!(f, "\nValues of {}:", printable_message(difference.name))?;
            difference
                .values
                .iter()
                .try_for_each(|it| write_item(f, format!("\"{}\" on {}", it.value, it.nodes.join(", "))))?;
        }
        Ok(())
    }
}

/// Writes a line of a list, which has what nodes have told.
fn write_item(f: &mut fmt::Formatter<'_>, item: impl fmt::Display) -> fmt::Result {
    writeln!(f, "  - {}", printable_message(item))
}

fn write_table(f: &mut fmt::Formatter<'_>, rows: &[Row]) -> fmt::Result {
    let lines: Vec<_> = [COLUMNS.map(String::from)].into_iter().chain(rows.iter().map(cells)).collect();
    let widths: [usize; COLUMNS.len()] = std::array::from_fn(|column| {
        lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0)
    });
    lines.iter().try_for_each(|line| {
        let padded: Vec<String> =
            line.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        writeln!(f, "{}", padded.join("  ").trim_end())
    })
}

/// Writes the reasons for which the clients of each node have waited for a second or more in the last minute.
fn write_waits(f: &mut fmt::Formatter<'_>, rows: &[Row]) -> fmt::Result {
    let mut heading = Some("\nIn the last minute, clients have waited in sum:");
    for row in rows {
        let waits: Vec<String> = row.waits.iter().filter_map(Wait::describe).collect();
        if !waits.is_empty() {
            heading.take().into_iter().try_for_each(|heading| writeln!(f, "{heading}"))?;
            write_item(f, format!("{}: {}", row.address, waits.join(", ")))?;
        }
    }
    Ok(())
}

/// Writes how far back the AOFs of all shards reach. Each shard counts with the node whose files are the oldest.
fn write_reach(f: &mut fmt::Formatter<'_>, rows: &[Row]) -> fmt::Result {
    let has_shards = rows.iter().any(|row| row.shard.is_some());
    let shards =
        rows.chunk_by(|a, b| a.shard == b.shard).filter(|shard| shard[0].shard.is_some() == has_shards);
    let reach =
        shards.map(|shard| shard.iter().filter_map(|row| row.restorable_seconds).max()).min().flatten();
    reach.map_or(Ok(()), |seconds| {
        let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
        writeln!(f, "\n`ringslot restore --at` can go back {hours} h {minutes} min.")
    })
}

fn cells(row: &Row) -> [String; COLUMNS.len()] {
    let limit = row.maxmemory.filter(|&limit| limit > 0).map(|limit| format!(" of {}", size(limit)));
    let cells = [
        row.shard.map(|shard| shard.to_string()),
        Some(row.address.clone()),
        Some(row.role.into()),
        Some(row.state.into()),
        (row.slots > 0).then(|| row.slots.to_string()),
        row.keys.map(|keys| keys.to_string()),
        row.used_memory.map(|used| size(used) + &limit.unwrap_or_default()),
        row.lag_bytes.map(size),
        row.ops_per_second.map(|rate| rate.to_string()),
        row.version.clone(),
    ];
    cells.map(|cell| cell.map_or_else(|| "-".into(), printable_message))
}

fn size(bytes: u64) -> String {
    match [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter().find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes} B"),
    }
}
