//! The fields of sync commit, which end the section Replication. A node has none until the mode is on, or about to be.

use super::report::{Report, Value};
use cluster::{Member, SyncStatus};
use state::replication::SyncFacts;
use state::statistics::HubCounters;

/// Adds the fields.
pub(super) fn write(report: &mut Report, status: &SyncStatus, facts: &SyncFacts, counters: &HubCounters) {
    if !status.is_on && status.waits_for.is_none() {
        return;
    }
    report.field("sync_commit_enabled", u8::from(status.is_on));
    report.field("sync_commit_term", status.term);
    report.field("sync_commit_leads", u8::from(status.leads));
    report.field("sync_commit_is_member", u8::from(status.is_member));
    report.field("sync_commit_members", status.members.len());
    for (number, Member { node, copy }) in status.members.iter().enumerate() {
        let columns = [("node", Value::from(node.to_string())), ("copy", format!("{copy:016x}").into())];
        report.row("sync_commit_member", number, columns);
    }
    report.field("sync_commit_voters", status.voters.len());
    report.field("sync_commit_lacks_replicas", u8::from(status.lacks_replicas));
    if status.leads {
        report.field("sync_commit_offset", facts.committed_offset);
        report.field("sync_commit_has_lease", u8::from(facts.has_lease));
        for (number, (node, delay)) in facts.awaited.iter().enumerate() {
            report.row(
                "sync_commit_awaited",
                number,
                [
                    ("node", Value::from(node.to_string())),
                    ("lag_ms", (delay.lag_us / 1_000).into()),
                    ("answer_ms", (delay.answer_us / 1_000).into()),
                ],
            );
        }
    }
    report.field("sync_commit_unknown_outcomes", counters.unknown_outcomes.get());
    if let Some(reason) = &status.waits_for {
        report.field("sync_commit_waits_for", reason.replace(char::is_control, " "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::NodeId;

    fn lines(status: &SyncStatus) -> Vec<String> {
        let mut report = Report::default();
        report.section("Replication");
        write(&mut report, status, &SyncFacts::default(), &HubCounters::default());
        report.text().lines().skip(1).map(|line| line.replace("sync_commit_", "")).collect()
    }

    #[test]
    fn the_set_and_the_reason_of_a_wait_are_shown_only_with_the_mode() {
        assert_eq!(lines(&SyncStatus::default()), [""; 0]);
        let node = NodeId::parse(&[b'a'; NodeId::LEN]).expect("an id");
        let status = SyncStatus {
            is_on: true,
            term: 7,
            members: vec![Member { node, copy: 255 }],
            voters: vec![node; 3],
            waits_for: Some("a majority\r\nof the voters".into()),
            ..SyncStatus::default()
        };
        let expected = format!(
            "enabled:1|term:7|leads:0|is_member:0|members:1|member0:node={node},copy=00000000000000ff|\
             voters:3|lacks_replicas:0|unknown_outcomes:0|waits_for:a majority  of the voters"
        );
        assert_eq!(lines(&status).join("|"), expected);
    }
}
