use super::*;
use crate::scenario::MiniNode;

fn row(name: &str) -> u16 {
    rows_named(name.as_bytes())[0]
}

/// Records calls of a command on a core, each with its nanoseconds.
fn record(node: &mut MiniNode, core: usize, name: &str, calls: &[u64]) {
    calls.iter().for_each(|&ns| node.facts(core).latencies.record(row(name), ns, 1));
}

#[test]
fn histograms_add_the_calls_of_all_cores() {
    let mut node = MiniNode::new(&[]);
    record(&mut node, 0, "get", &[0, 300, 1_500]);
    record(&mut node, 1, "get", &[1_600, 31_000, 40_000, 700_000_000, 5_000_000_000]);
    let get = "\"get\" [\"calls\" :8 \"histogram_usec\" [:1 :2 :2 :4 :33 :5 :66 :6 :1073741 :8]]";
    assert_eq!(node.run("LATENCY HISTOGRAM"), format!("[{get}]"));
    record(&mut node, 1, "client|id", &[3_000]);
    let id = "\"client|id\" [\"calls\" :1 \"histogram_usec\" [:4 :1]]";
    assert_eq!(node.run("LATENCY HISTOGRAM nosuch client get set"), format!("[{id} {get}]"));
    assert_eq!(node.run("LATENCY HISTOGRAM CLIENT|ID client|nosuch a|b"), format!("[{id}]"));
    assert_eq!(node.run("CONFIG RESETSTAT"), "+OK");
    assert_eq!(node.run("LATENCY HISTOGRAM"), "[]");
}

#[test]
fn info_shows_the_percentiles_that_are_configured() {
    let mut node = MiniNode::new(&[("latency-tracking-info-percentiles", "0 50 99.9")]);
    record(&mut node, 0, "client|id", &[1_000, 2_000]);
    record(&mut node, 1, "client|id", &[2_000, 100_000]);
    assert_eq!(
        node.run("INFO latencystats"),
        "\"# Latencystats\\r\\nlatency_percentiles_usec_client|id:p0=1.000,p50=2.007,p99.9=100.351\\r\\n\""
    );
}

#[test]
fn events_are_listed_and_forgotten() {
    let mut node = MiniNode::new(&[("latency-monitor-threshold", "100")]);
    assert_eq!(node.run("LATENCY LATEST"), "[]");
    assert_eq!(
        node.run("LATENCY DOCTOR"),
        "\"Nothing has taken 100 ms or longer since monitoring began.\\n\""
    );
    let events = node.facts(1).node.latency_events.clone();
    for (event, at_s, ms) in [
        (LatencyEvent::ExpireCycle, 7, 100),
        (LatencyEvent::Command, 8, 300),
        (LatencyEvent::Command, 9, 200),
    ] {
        events.note(event, 1_699_999_990 + at_s, ms * 1000, 100);
    }
    assert_eq!(
        node.run("LATENCY LATEST"),
        "[[\"command\" :1699999999 :200 :300] [\"expire-cycle\" :1699999997 :100 :100]]"
    );
    assert_eq!(node.run("LATENCY HISTORY command"), "[[:1699999998 :300] [:1699999999 :200]]");
    assert_eq!(node.run("LATENCY HISTORY aof-write"), "[]");
    let report = node.run("LATENCY DOCTOR");
    assert!(report.contains("1. command: 2 latency spikes (average 250ms, mean deviation 50ms"), "{report}");
    assert!(report.contains("SLOWLOG GET shows"), "{report}");
    assert_eq!(node.run("LATENCY GRAPH nosuch"), "-ERR No samples available for event 'nosuch'");
    assert!(node.run("LATENCY GRAPH command").starts_with("\"command - high 300 ms, low 200 ms"));
    assert_eq!(node.run("LATENCY RESET nosuch COMMAND command"), ":1");
    assert_eq!(node.run("LATENCY RESET"), ":1");
    assert_eq!(node.run("LATENCY LATEST"), "[]");
}

#[test]
fn doctor_tells_how_to_turn_monitoring_on() {
    assert!(MiniNode::new(&[]).run("LATENCY DOCTOR").contains("CONFIG SET latency-monitor-threshold"));
}
