//! The section of INFO that tells what has stopped all cores. It has names of scripts and commands, and none of their arguments.

use super::report::{Report, Value};
use crate::framework::Exec;
use state::statistics::{StopTally, Totals};

/// Writes the sums, and a line for each cause.
pub(super) fn write(report: &mut Report, cx: &Exec<'_>, _: &Totals) {
    let (table, now_ms) = (cx.facts.node.stops.table(), cx.now.unix_ms());
    let percent = |ns| Value::two_digits(StopTally::percent_of_recent(ns, now_ms));
    let recent = table.all.recent(now_ms);
    report.section("Stops");
    report.field("all_core_stops", table.all.total.count);
    report.field("all_core_stops_usec", table.all.total.ns / 1000);
    report.field("all_core_stops_recent_perc", percent(recent.ns));
    report.field("all_core_stops_steady_perc", percent(recent.ns - recent.longest_ns));
    for (number, (cause, tally)) in table.causes.iter().enumerate() {
        let recent = tally.recent(now_ms);
        let columns = [
            ("kind", Value::from(cause.kind.name())),
            ("name", cause.name().to_owned().into()),
            ("stops", tally.total.count.into()),
            ("usec", (tally.total.ns / 1000).into()),
            ("recent_stops", recent.count.into()),
            ("recent_perc", percent(recent.ns)),
        ];
        report.row("stop_cause", number, columns);
    }
}
