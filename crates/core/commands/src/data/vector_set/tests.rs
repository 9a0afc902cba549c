//! What differs from Redis, or cannot be compared with it. The rest is in `tests/cases/redis_8/vector_sets.txt`.

use crate::testing::TestNode;
use std::collections::BTreeSet;

#[test]
fn a_vector_that_is_not_finite_is_taken_only_from_a_primary() {
    let mut node = TestNode::new();
    for line in ["VADD v VALUES 2 1 inf a", "VADD v VALUES 2 1 1e39 a"] {
        assert!(node.run(line).contains("invalid vector specification"));
    }
    node.follow_a_primary();
    node.check("VADD v VALUES 2 1 inf a", ":1");
}

#[test]
fn what_is_beyond_a_limit_is_refused() {
    let mut node = TestNode::new();
    let refusal = node.run(&format!("VADD v REDUCE 3000 VALUES 3000 {}a", "1 ".repeat(3000)));
    assert!(refusal.contains("must be at most 8388608"), "{refusal}");
    node.check("VADD v VALUES 1 1 a", ":1");
    assert!(node.run("VRANDMEMBER v -9223372036854775808").contains("more than 100000 elements"));
    assert!(node.run(&format!("VSIM v ELE a FILTER {}1", "1+".repeat(600))).contains("1024 values"));
}

#[test]
fn a_positive_count_draws_different_elements() {
    let mut node = TestNode::new();
    for name in 'a'..='j' {
        node.check(&format!("VADD v VALUES 1 1 {name}"), ":1");
    }
    for count in 1..=10 {
        let reply = node.run_args(&["VRANDMEMBER", "v", &count.to_string()]);
        assert_eq!(reply.into_iter().filter(u8::is_ascii_lowercase).collect::<BTreeSet<_>>().len(), count);
    }
}

#[test]
fn only_a_change_counts_as_one() {
    let mut node = TestNode::new();
    let lines =
        ["VREM v a", "VADD v VALUES 1 1 a", "VSETATTR v b x", "VSETATTR v a x", "VREM v b", "VREM v a"];
    assert_eq!(lines.map(|line| node.dirty(line)), [0, 1, 0, 1, 0, 1]);
    node.check("EXISTS v", ":0");
}
