//! The replies follow Redis's documentation and the tests of its clients.

use crate::testing::{TestNode, check};

#[test]
fn duplicates_follow_their_policy_and_old_samples_are_refused() {
    check(
        &mut TestNode::new(),
        "TS.ADD k 100 5 RETENTION 50 -> :100
        TS.ADD k 100 6 -> -ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode
        TS.ADD k 100 6 ON_DUPLICATE sum -> :100
        TS.ADD k 100 nan ON_DUPLICATE max -> -ERR TSDB: Error at upsert..
        TS.ADD k 49 1 -> -ERR TSDB: Timestamp is older than retention
        TS.MADD k 50 1.5 k 50 2 none 1 1 k x 1 -> *4 :50 -ERR TSDB: Error at upsert..
        TS.ADD k 101 NaN -> :101
        TS.RANGE k - + -> *2 *2 :100 +11 *2 :101 +NaN
        TS.INCRBY k 1 -> -ERR TSDB: the result would be NaN or infinite
        TS.ALTER k RETENTION 0 -> +OK
        TS.DEL k - 100 -> :1
        TS.ADD k 1 inf -> -ERR TSDB: invalid value
        TS.ADD k -1 1 -> -ERR TSDB: invalid timestamp, must be a nonnegative integer
        TS.CREATE k -> -ERR TSDB: key already exists
        TS.CREATE n CHUNK_SIZE 50 -> -ERR TSDB: CHUNK_SIZE value must be..
        TS.CREATE n LABELS a -> -ERR TSDB: Couldn't parse LABELS
        TS.GET n -> -ERR TSDB: the key does not exist
        SET s 1 -> +OK
        TS.RANGE s - + -> -WRONGTYPE..
        TS.ADD s 1 1 -> -ERR TSDB: the key is not a TSDB key",
    );
}

#[test]
fn near_samples_are_ignored_also_if_the_option_follows_the_labels() {
    check(
        &mut TestNode::new(),
        "TS.ADD k 1000 1 DUPLICATE_POLICY last LABELS retention long IGNORE 5 10 -> :1000
        TS.ADD k 1004 3 -> :1000
        TS.INCRBY k 10.5 TIMESTAMP 1000 -> :1000
        TS.DECRBY k 1 TIMESTAMP 999 -> -ERR TSDB: timestamp must be equal to or higher..
        TS.GET k -> *2 :1000 +11.5",
    );
}

#[test]
fn the_policy_of_a_command_comes_before_that_of_the_series() {
    check(
        &mut TestNode::new(),
        "TS.ADD k 1000 1 DUPLICATE_POLICY last -> :1000
        TS.ADD k 1000 1 ON_DUPLICATE sum -> :1000
        TS.ADD k 1000 2 ON_DUPLICATE block -> -ERR TSDB: Error at upsert..
        TS.ALTER k IGNORE 5 10 -> +OK
        TS.ADD k 1000 3 ON_DUPLICATE max -> :1000
        TS.ADD k 1000 4 -> :1000
        TS.ADD k 1001 5 ON_DUPLICATE sum -> :1000
        TS.GET k -> *2 :1000 +3",
    );
}

/// Returns a node whose series `k` keeps 10 ms, and has had the value 1 at each time up to 99. `d` gets a value for each 100 ms.
fn with_long_bucket(aggregator: &str) -> TestNode {
    let mut node = TestNode::new();
    node.check("TS.CREATE k RETENTION 10 DUPLICATE_POLICY last CHUNK_SIZE 48 UNCOMPRESSED", "+OK");
    node.check("TS.CREATE d", "+OK");
    node.check(&format!("TS.CREATERULE k d AGGREGATION {aggregator} 100"), "+OK");
    (0..100).for_each(|time| node.check(&format!("TS.ADD k {time} 1"), &format!(":{time}")));
    node
}

#[test]
fn late_samples_count_in_a_bucket_that_is_longer_than_the_retention() {
    for (aggregator, open, closed) in [("sum", 109, 118), ("max", 10, 20), ("count", 100, 100)] {
        check(
            &mut with_long_bucket(aggregator),
            &format!(
                "TS.ADD k 95 10 -> :95
                TS.GET d LATEST -> *2 :0 +{open}
                TS.INCRBY k 1 TIMESTAMP 101 -> :101
                TS.MADD k 95 0 k 96 20 -> *2 :95 :96
                TS.RANGE d - + -> *1 *2 :0 +{closed}
                TS.DEL k 96 96 -> -ERR TSDB: When a series has compactions.."
            ),
        );
    }
}

#[test]
fn deleting_the_last_sample_leaves_the_bucket_before_it_whole() {
    check(
        &mut with_long_bucket("sum"),
        "TS.ADD k 105 7 -> :105
        TS.DEL k 100 + -> :1
        TS.RANGE d - + -> *1 *2 :0 +100
        TS.ADD k 99 3 -> :99
        TS.RANGE d - + LATEST -> *1 *2 :0 +102
        TS.ADD k 100 5 -> :100
        TS.RANGE d - + LATEST -> *2 *2 :0 +102 *2 :100 +5",
    );
}

#[test]
fn a_change_among_expired_samples_is_refused_while_a_destination_depends_on_it() {
    const LOST: &str =
        "-ERR TSDB: a compaction rule cannot compute this bucket, because samples that it needs have expired";
    let nodes = [(); 2].map(|()| with_long_bucket("sum"));
    let [mut node, mut replica] = nodes.map(|mut node| {
        node.check("TS.ALTER k RETENTION 0", "+OK");
        node
    });
    check(
        &mut node,
        &format!(
            "TS.ADD k 88 5 -> {LOST}
            TS.DEL k 88 90 -> {LOST}
            TS.DEL k 89 90 -> :2
            TS.ADD k 89 5 -> :89
            TS.GET d LATEST -> *2 :0 +103
            DEL d -> :1
            TS.ADD k 88 5 -> :88"
        ),
    );
    replica.follow_a_primary();
    replica.check("TS.ADD k 88 5", ":88");
    replica.check("TS.DEL k 0 90", ":3");
}

#[test]
fn an_average_over_time_reaches_the_next_number_behind_nan() {
    check(
        &mut TestNode::new(),
        "TS.CREATE k -> +OK
        TS.CREATE d -> +OK
        TS.CREATERULE k d AGGREGATION twa 10 -> +OK
        TS.MADD k 0 0 k 15 nan k 20 20 -> *3 :0 :15 :20
        TS.RANGE d - + -> *1 *2 :0 +5",
    );
}

#[test]
fn the_log_has_what_the_clock_and_the_configuration_have_decided() {
    let mut node = TestNode::new();
    node.configure("ts-duplicate-policy", "max");
    node.configure("ts-compaction-policy", "sum:1s:1h");
    let (now, options) =
        (crate::testing::NOW_MS, "ENCODING COMPRESSED CHUNK_SIZE 4096 DUPLICATE_POLICY max IGNORE 0 0.0");
    node.check_log(
        "TS.ADD k * 1 LABELS a b",
        &format!(
            "TS.CREATE k RETENTION 0 {options} LABELS a b ; \
             TS.CREATE k_SUM_1000 RETENTION 3600000 {options} LABELS a b aggregation SUM time_bucket 1000 ; \
             TS.CREATERULE k k_SUM_1000 AGGREGATION sum 1000 0 ; TS.ADD k {now} 1"
        ),
    );
    node.check_log("TS.MADD k * 2 none 1 1", &format!("TS.ADD k {now} 2 ON_DUPLICATE max"));
    node.check_log("TS.INCRBY k 0.1", &format!("TS.INCRBY k 0.1 TIMESTAMP {now}"));
    node.check_log("TS.DEL k 0 1", "");
    let (bucket, later) = (now - now % 1000, now + 1000);
    let closed = format!("TS.ADD k_SUM_1000 {bucket} 2.1 ON_DUPLICATE last ; TS.ADD k {later} 5 NOCOMPACT");
    node.check_log(&format!("TS.ADD k {later} 5"), &closed);
    node.check_log(
        &format!("TS.DEL k {now} {now}"),
        &format!("TS.DEL k_SUM_1000 {bucket} {bucket} ; TS.DEL k {now} {now} NOCOMPACT"),
    );
    node.check_log(
        &format!("TS.ADD k {now} 5 NOCOMPACT"),
        &format!("TS.ADD k {now} 5 ON_DUPLICATE max NOCOMPACT"),
    );
    node.check("TS.GET k_SUM_1000", "*0");
    node.check("DEL k", ":1");
    let again = "TS.CREATERULE k k_SUM_1000 AGGREGATION sum 1000 0 ; TS.ADD k 1 1";
    node.check_log("TS.ADD k 1 1", &format!("TS.CREATE k RETENTION 0 {options} ; {again}"));
    assert!(
        config::series::AGGREGATORS
            .iter()
            .all(|name| timeseries::Aggregator::named(name.as_bytes()).is_some())
    );
}

#[test]
fn a_replica_can_apply_all_that_a_policy_makes() {
    let (mut primary, mut replica) = (TestNode::new(), TestNode::new());
    replica.follow_a_primary();
    primary.configure("ts-compaction-policy", "avg:1M:1h;avg:60s:30d;max:1s:0m");
    let with_labels = |count| {
        format!("TS.ADD k 1 1 LABELS{}", (0..count).map(|at| format!(" l{at} v")).collect::<String>())
    };
    primary.check(
        &with_labels(1_023),
        "-ERR TSDB: with ts-compaction-policy, a new series has at most 1022 labels",
    );
    for line in [&with_labels(1_022), "DEL k", "TS.ADD k 1 1"] {
        primary.run(line);
        for command in primary.take_log(line).split(" ; ") {
            assert!(!replica.run(command).starts_with('-'), "{command}");
        }
        for key in ["k", "k_AVG_60000", "k_MAX_1000"] {
            assert_eq!(primary.run_args(&["DUMP", key]), replica.run_args(&["DUMP", key]));
        }
    }
    assert!(primary.run("TS.INFO k_AVG_60000").contains("retentionTime :3600000"));
}

#[test]
fn the_copies_that_a_policy_makes_need_room() {
    let mut node = TestNode::new();
    node.configure("ts-compaction-policy", "avg:1s:0m;max:1s:0m;min:1s:0m");
    node.leave_room(100_000);
    node.check(
        &format!("TS.ADD k 1 1 LABELS a {}", "v".repeat(40_000)),
        "-OOM command not allowed when used memory > 'maxmemory'.",
    );
    node.check("EXISTS k", ":0");
    node.check("TS.ADD k 1 1 LABELS a v", ":1");
}

#[test]
fn a_range_of_many_series_has_a_limit() {
    let mut node = TestNode::new();
    node.check("TS.ADD t 0 1", ":0");
    node.check("TS.ADD t 999999 1", ":999999");
    let line = format!("TS.NRANGE 100{} - + AGGREGATION{} 1 EMPTY", " t".repeat(100), " count".repeat(100));
    node.check(
        &line,
        "-ERR TSDB: the reply would have more than 10000000 values; use COUNT or a shorter range",
    );
    assert!(node.run(&format!("{line} COUNT 2")).starts_with("*2 *2 :0 *100 +1"));
}

#[test]
fn ranges_have_buckets_and_filters() {
    check(
        &mut TestNode::new(),
        "TS.ADD k 15 1 -> :15
        TS.MADD k 17 4 k 41 3 k 43 5 -> *3 :17 :41 :43
        TS.RANGE k - + AGGREGATION min,max 10 BUCKETTIMESTAMP ~ -> *2 *3 :15 +1 +4 *3 :45 +3 +5
        TS.REVRANGE k 0 100 AGGREGATION last,sum,avg 10 EMPTY COUNT 2 -> *2 *4 :40 +5 +8 +4 *4 :30 +4 +0 +NaN
        TS.RANGE k 16 42 ALIGN - AGGREGATION count 20 -> *2 *2 :16 +1 *2 :36 +1
        TS.RANGE k - + FILTER_BY_TS 43 15 17 FILTER_BY_VALUE 2 9 -> *2 *2 :17 +4 *2 :43 +5
        TS.RANGE k 9 1 -> *0
        TS.RANGE k - + ALIGN 1 -> -ERR TSDB: ALIGN parameter can only be used with AGGREGATION
        TS.RANGE k - + AGGREGATION avg 0 -> -ERR TSDB: bucketDuration must be greater than zero
        TS.ADD o 17 9 -> :17
        TS.NREVRANGE 2 k o - 20 -> *2 *2 :17 *2 +4 +9 *2 :15 *2 +1 +NaN
        TS.NRANGE 2 k o - 20 AGGREGATION min,max sum 100 -> *1 *2 :0 *3 +1 +4 +9
        TS.READ k 41 MAX_COUNT 1 -> *1 *2 :41 +3
        TS.READ none - -> *0
        TS.ADD k 9223372036854775807 1 -> :9223372036854775807
        TS.RANGE k - + AGGREGATION twa 9223372036854775807 BUCKETTIMESTAMP + -> *2 *2 :9223372036854775807..
        TS.RANGE k - + AGGREGATION sum 1 EMPTY -> -ERR TSDB: EMPTY would report more than 1000000 empty buckets",
    );
}

#[test]
fn a_rule_holds_while_both_keys_name_each_other() {
    let mut node = TestNode::new();
    check(
        &mut node,
        "TS.CREATE a -> +OK
        TS.CREATE b -> +OK
        TS.CREATE c -> +OK
        TS.CREATERULE a b AGGREGATION sum 10 -> +OK
        TS.CREATERULE c b AGGREGATION sum 10 -> -ERR TSDB: the destination key already has a src rule
        TS.CREATERULE b c AGGREGATION sum 10 -> -ERR TSDB: the source key already has a source rule
        TS.CREATERULE c a AGGREGATION sum 10 -> -ERR TSDB: the destination key already has a dst rule
        TS.MADD a 1 1 a 2 3 a 11 7 a 13 1 -> *4 :1 :2 :11 :13
        TS.RANGE b - + LATEST -> *2 *2 :0 +4 *2 :10 +8
        TS.GET b -> *2 :0 +4
        RENAME b d -> -ERR TSDB: the key has or had a compaction rule..
        COPY a copy -> :1
        TS.ADD copy 20 1 -> :20
        RENAME copy e -> +OK
        TS.CREATERULE e c AGGREGATION sum 10 -> +OK
        TS.DELETERULE e e -> +OK
        TS.DELETERULE e e -> -ERR TSDB: compaction rule does not exist
        TS.ADD e 30 1 -> :30
        TS.GET c -> *0
        TS.DELETERULE c c -> +OK
        RENAME c e -> +OK
        RENAME e c -> +OK
        TS.GET b -> *2 :0 +4",
    );
    let events = |node: &mut TestNode, line| {
        Vec::from_iter(node.events(line).1.iter().map(|one| one.event.name())).join(" ")
    };
    assert_eq!(events(&mut node, "TS.ADD a 20 1"), "ts.add:dest ts.add");
    check(
        &mut node,
        "DEL b -> :1
        TS.CREATE b -> +OK
        TS.ADD a 30 1 -> :30
        TS.GET b -> *0
        TS.CREATERULE c b AGGREGATION max 10 -> +OK
        DEL c -> :1
        TS.DELETERULE c b -> +OK
        TS.DELETERULE c b -> -ERR TSDB: the key does not exist
        RENAME b d -> +OK",
    );
    assert!(node.run("TS.INFO a").contains("+sourceKey $-1 +rules *0"));
}
