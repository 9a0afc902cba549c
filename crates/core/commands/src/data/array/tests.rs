//! What cannot be compared with Redis. The rest is in `tests/cases/redis_8/arrays.txt` and `tests/tests/commands/arrays.rs`.

use crate::framework::dump::pieces::Pieces;
use crate::testing::TestNode;
use arrays::{Array, LAST_INDEX};
use datatypes::extension::Extension;

#[test]
fn a_complex_expression_is_refused() {
    let mut node = TestNode::new();
    node.check("ARSET a 0 a", ":1");
    assert!(node.run("ARGREP a - + RE ((a{255}){255}){255}").contains("regular expression is too complex"));
}

#[test]
fn the_pieces_of_an_array_make_the_same_array() {
    let mut array = Array::default();
    (0..5_000).for_each(|index| _ = array.set(index * index, format!("value {index}").as_bytes()));
    array.set(77, &[b'x'; 100_000]);
    array.set(LAST_INDEX, b"-5");
    array.seek(u64::MAX);
    let (value, mut payload) = (rdb::Value::Extension(Extension::of(array)), Vec::new());
    rdb::dump(value.as_ref(), &mut payload);
    let (mut node, mut pieces, mut steps) = (TestNode::new(), Pieces::default(), 1);
    while !pieces.step(b"pieces", value.as_ref(), &mut |command| assert_eq!(node.run_args(command)[0], b':'))
    {
        steps += 1;
    }
    assert!(steps > 5);
    node.run_args(&[&b"RESTORE"[..], b"whole", b"0", &payload]);
    assert_eq!(node.run_args(&["DUMP", "pieces"]), node.run_args(&["DUMP", "whole"]));
    node.check("ARCOUNT pieces", ":5002");
}

#[test]
fn a_reply_that_is_too_long_is_refused() {
    let mut node = TestNode::new();
    node.run_args(&["ARSET", "a", "0", &"x".repeat(10 << 20)]);
    let refusal = node.run(&format!("ARMGET a{}", " 0".repeat(52)));
    assert!(refusal.starts_with("-ERR the reply would take more than 512 MB"), "{refusal}");
    assert_eq!(node.run_args(&["ARMGET", "a", "0", "0"]).len(), 4 + 2 * ((10 << 20) + 13));
}
