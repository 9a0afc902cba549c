//! Prints the report of a node as metrics for Prometheus.
//!
//! ```text
//!     commands::report::Report --+--> INFO
//!                                '--> fields (names) --> text (format) --> /metrics
//! ```
//!
//! 1. Metrics with `redis_` have the names, labels and units of redis_exporter, so its dashboards and alerts work. Those with
//!    `ringslot_` are our own.
//! 2. A metric is left out while INFO lacks its field, as those of a link are on a primary.
//! 3. There are no labels `instance`, `job` and `namespace`: Prometheus adds these.
//!
//! Not here: HTTP, and who may see what.

mod fields;
mod text;

use commands::Table;
use commands::report::{Report, Value};
use fields::Metric;
use std::fmt::Display;
use text::{Kind, Text};

/// The content type of the text.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The limits of the buckets of a latency histogram, in microseconds.
const BUCKETS_US: [u64; 12] = [1, 3, 10, 30, 100, 300, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000];
/// So many databases have metrics although they are empty.
const EMPTY_DATABASES: usize = 16;
/// A cause of stops has metrics from so many microseconds on. Otherwise an application that makes a new script for each call
/// would give Prometheus new series with each scrape.
const NOTABLE_STOPS_US: f64 = 100_000.0;
/// The fields of INFO that are the labels of `redis_instance_info`.
const OF_INSTANCE: &[&str] = &[
    "role",
    "redis_version",
    "redis_build_id",
    "redis_mode",
    "os",
    "maxmemory_policy",
    "tcp_port",
    "run_id",
    "process_id",
    "master_replid",
];

/// What one scrape has found, as far as its user may see it.
pub struct Scrape<'a> {
    /// The report, unless the cores have not answered in time.
    pub report: Option<&'a Report>,
    /// Whether the node is ready for clients.
    pub is_ready: bool,
    /// Whether a script makes the node answer BUSY. If that script has all keys, there is no report.
    pub is_busy: bool,
    /// Whether the node is a witness, which otherwise looks like a primary without a replica.
    pub is_witness: bool,
    /// The reply to CLUSTER INFO, or nothing.
    pub cluster_info: &'a str,
    /// Whether the user may see the length of the slow log.
    pub shows_slow_log: bool,
    /// Whether the user may see latency histograms.
    pub shows_histograms: bool,
}

impl Scrape<'_> {
    /// Returns the metrics.
    pub fn text(&self) -> String {
        let mut text = Text::default();
        let flag = |is_set: bool| f64::from(u8::from(is_set));
        text.family("redis_up", Kind::Gauge, "Whether all cores answer.")
            .add(&[], flag(self.report.is_some()));
        text.family("ringslot_ready", Kind::Gauge, "Whether the node is ready for clients.")
            .add(&[], flag(self.is_ready));
        text.family("ringslot_witness", Kind::Gauge, "Whether the node is a witness.")
            .add(&[], flag(self.is_witness));
        cluster(&mut text, self.cluster_info);
        self.write_obstacle(&mut text);
        let Some(report) = self.report else { return text.0 };
        identity(&mut text, report);
        stalls(&mut text, report);
        for metric in fields::OF_NODE {
            metric.family(&mut text).add(&[], metric.number(report.get(metric.field)));
        }
        if self.shows_slow_log {
            text.family("redis_slowlog_length", Kind::Gauge, "Entries in the slow log.")
                .add(&[], number(report.get("slowlog_length")));
        }
        certificates(&mut text, report);
        link(&mut text, report);
        replicas(&mut text, report);
        sync_commit(&mut text, report);
        databases(&mut text, report);
        rows(&mut text, fields::OF_CORE, "core", &all(report, "core"));
        rows(&mut text, fields::OF_CORE_TIME, "core", &all(report, "time_of_core"));
        rows(&mut text, fields::OF_WAIT, "reason", &all(report, "wait_"));
        stop_causes(&mut text, report);
        rows(&mut text, fields::OF_ERROR, "err", &all(report, "errorstat_"));
        let commands = all(report, "cmdstat_");
        rows(&mut text, fields::OF_COMMAND, "cmd", &commands);
        percentiles(&mut text, report, &commands);
        if self.shows_histograms {
            histograms(&mut text, report, &commands);
        }
        text.0
    }

    fn write_obstacle(&self, text: &mut Text) {
        let (busy, none) = (Value::from("BUSY"), Value::from("none"));
        let cause = match self.report {
            Some(report) => report.get("write_obstacle").filter(|&cause| *cause != none),
            None => self.is_busy.then_some(&busy),
        };
        text.family(
            "ringslot_write_obstacle",
            Kind::Gauge,
            "1 while writes are refused or held, with the cause.",
        )
        .add(&labels([("cause", cause)]), cause.map(|_| 1.0));
    }
}

/// Rows of the report, with their labels.
type Rows<'a> = [(&'a str, &'a Value)];

fn all<'a>(report: &'a Report, name: &'a str) -> Vec<(&'a str, &'a Value)> {
    report.rows(name).collect()
}

fn number(value: Option<&Value>) -> Option<f64> {
    value?.number()
}

/// Returns the values that are there as labels, each with its name.
fn labels<'a>(
    values: impl IntoIterator<Item = (&'a str, Option<&'a Value>)>,
) -> Vec<(&'a str, &'a dyn Display)> {
    values.into_iter().filter_map(|(name, value)| Some((name, value? as &dyn Display))).collect()
}

/// Returns these fields of the report as labels.
fn fields_as_labels<'a>(report: &'a Report, names: &[&'a str]) -> Vec<(&'a str, &'a dyn Display)> {
    labels(names.iter().map(|&name| (name, report.get(name))))
}

/// Writes metrics that have a series for each row.
fn rows(text: &mut Text, metrics: &[Metric], label: &str, rows: &Rows<'_>) {
    for metric in metrics {
        let mut family = metric.family(text);
        for (name, row) in rows {
            family.add(&[(label, name)], metric.number(row.get(metric.field)));
        }
    }
}

fn cluster(text: &mut Text, info: &str) {
    for metric in fields::OF_CLUSTER {
        let value = info.lines().find_map(|line| line.strip_prefix(metric.field)?.strip_prefix(':'));
        let number = value.and_then(|value| match value {
            "ok" => Some(1.0),
            "fail" => Some(0.0),
            number => number.parse().ok(),
        });
        metric.family(text).add(&[], number);
    }
}

fn sync_commit(text: &mut Text, report: &Report) {
    let mut members =
        text.family("ringslot_sync_commit_member_info", Kind::Gauge, "A node of the in-sync set.");
    for (_, row) in report.rows("sync_commit_member") {
        members.add(&labels([("node", row.get("node"))]), 1.0);
    }
    let reason = report.get("sync_commit_waits_for");
    text.family("ringslot_sync_commit_waiting", Kind::Gauge, "1 while the shard waits, with the reason.")
        .add(&labels([("reason", reason)]), reason.map(|_| 1.0));
}

fn stalls(text: &mut Text, report: &Report) {
    let help = "Seconds for which a stalled background job has made no progress.";
    let mut family = text.family("ringslot_stalled_job_seconds", Kind::Gauge, help);
    for (_, row) in report.rows("stalled_job") {
        family.add(&labels([("kind", row.get("kind"))]), number(row.get("seconds")));
    }
}

fn stop_causes(text: &mut Text, report: &Report) {
    let is_notable = |(_, row): &(&str, &Value)| number(row.get("usec")) >= Some(NOTABLE_STOPS_US);
    for metric in fields::OF_STOP_CAUSE {
        let mut family = metric.family(text);
        for (_, row) in report.rows("stop_cause").filter(is_notable) {
            let cause = labels([("kind", row.get("kind")), ("name", row.get("name"))]);
            family.add(&cause, metric.number(row.get(metric.field)));
        }
    }
}

fn identity(text: &mut Text, report: &Report) {
    text.family("redis_instance_info", Kind::Gauge, "Information about the node, as labels.")
        .add(&fields_as_labels(report, OF_INSTANCE), 1.0);
    let build = [("version", report.get("ringslot_version")), ("io_engine", report.get("multiplexing_api"))];
    text.family("ringslot_build_info", Kind::Gauge, "The version and the I/O engine, as labels.")
        .add(&labels(build), 1.0);
}

fn certificates(text: &mut Text, report: &Report) {
    let help = "Seconds until a certificate expires.";
    let mut family = text.family("ringslot_tls_certificate_remaining_seconds", Kind::Gauge, help);
    for name in ["server", "client", "ca"] {
        if report.get(&format!("tls_{name}_cert_serial")) != Some(&"none".into()) {
            family.add(
                &[("certificate", &name)],
                number(report.get(&format!("tls_{name}_cert_expires_in_seconds"))),
            );
        }
    }
}

/// Writes what a replica knows of the link to its primary.
fn link(text: &mut Text, report: &Report) {
    let mut primary = fields_as_labels(report, &["master_host", "master_port"]);
    for metric in fields::OF_LINK {
        metric.family(text).add(&primary, metric.number(report.get(metric.field)));
    }
    let read_only = report.get("slave_read_only");
    primary.extend(labels([("read_only", read_only)]));
    text.family("redis_slave_info", Kind::Gauge, "The primary of this replica, as labels.")
        .add(&primary, read_only.map(|_| 1.0));
}

/// Writes what a primary knows of its replicas.
fn replicas(text: &mut Text, report: &Report) {
    fn named(row: &Value) -> Vec<(&str, &dyn Display)> {
        labels([
            ("slave_ip", row.get("ip")),
            ("slave_port", row.get("port")),
            ("slave_state", row.get("state")),
        ])
    }
    let replicas = all(report, "slave");
    for metric in fields::OF_REPLICA {
        let mut family = metric.family(text);
        replicas.iter().for_each(|(_, row)| family.add(&named(row), metric.number(row.get(metric.field))));
    }
    let help = "Bytes of the stream that an online replica has not acknowledged.";
    let mut family = text.family("ringslot_replica_lag_bytes", Kind::Gauge, help);
    let own = number(report.get("master_repl_offset"));
    for (_, row) in replicas.iter().filter(|(_, row)| row.get("state") == Some(&"online".into())) {
        family.add(&named(row), own.zip(number(row.get("offset"))).map(|(own, its)| (own - its).max(0.0)));
    }
}

/// Writes the databases that have keys, and the first ones in any case: a graph of an empty database shows 0.
fn databases(text: &mut Text, report: &Report) {
    let empty = Value::Row(vec![("keys".into(), 0.into()), ("expires".into(), 0.into())]);
    let mut found: Vec<(String, &Value)> =
        report.rows("db").map(|(db, row)| (format!("db{db}"), row)).collect();
    let count = number(report.get("databases")).map_or(0, |count| count as usize).min(EMPTY_DATABASES);
    // A family keeps the first of two series with the same labels.
    found.extend((0..count).map(|db| (format!("db{db}"), &empty)));
    let found: Vec<(&str, &Value)> = found.iter().map(|(name, row)| (name.as_str(), *row)).collect();
    rows(text, fields::OF_DATABASE, "db", &found);
}

/// Returns a figure of a command's row in `commandstats`.
fn of_command(commands: &Rows<'_>, name: &str, column: &str) -> f64 {
    let row = commands.iter().find(|(found, _)| *found == name);
    number(row.and_then(|(_, row)| row.get(column))).unwrap_or(0.0)
}

/// Writes the percentiles of `latencystats`. As with redis_exporter, their label goes from 0 to 100.
fn percentiles(text: &mut Text, report: &Report, commands: &Rows<'_>) {
    let help = "Percentiles of the time that a command took since the start, in microseconds.";
    let mut family = text.family("redis_latency_percentiles_usec", Kind::Summary, help);
    for (name, row) in report.rows("latency_percentiles_usec_") {
        let mut points: Vec<(&str, f64)> =
            row.columns().iter().filter_map(|(p, us)| Some((p.strip_prefix('p')?, us.number()?))).collect();
        // The directive may name a percentile twice.
        points.sort_by_key(|(percentile, _)| *percentile);
        points.dedup();
        let (sum, count) = (of_command(commands, name, "usec"), of_command(commands, name, "calls"));
        family.add_distribution(&[("cmd", &name)], points, sum, count);
    }
}

/// Writes a histogram for each command that was called. All have the same buckets, so that they can be added up.
fn histograms(text: &mut Text, report: &Report, commands: &Rows<'_>) {
    let mut family =
        text.family("ringslot_command_duration_seconds", Kind::Histogram, "Time that a command took.");
    for (row, command) in Table::standard().rows().enumerate() {
        let Some(histogram) = report.latencies.of(row as u16) else { continue };
        let (mut calls, mut from_ns) = (0, 0);
        let buckets = BUCKETS_US.map(|limit_us| {
            calls += histogram.count_between(from_ns, limit_us * 1_000);
            from_ns = histogram.next_non_equivalent(limit_us * 1_000);
            (limit_us as f64 / 1e6, calls as f64)
        });
        let sum = of_command(commands, command.name, "usec") / 1e6;
        family.add_distribution(&[("cmd", &command.name)], buckets, sum, histogram.len() as f64);
    }
}
