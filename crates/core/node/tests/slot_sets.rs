//! Holds of writes for some slots, and the removal of lost slots.

use crate::harness::{Node, brief, key_of};
use node::{Cut, FromControl, HeldBy, ToControl, ToReplication};
use slot::SlotSet;
use std::sync::Arc;

fn slot_of(key: &str) -> Arc<SlotSet> {
    Arc::new([slot::slot_of(key.as_bytes())].into_iter().collect())
}

#[test]
fn only_writes_to_held_slots_wait() {
    let mut node = Node::new(3);
    let (held, free) = (key_of(1, "held"), key_of(1, "free"));
    node.tell(|| FromControl::HoldSlots(7, slot_of(&held)));
    node.settle();
    let is_answer = |asked: &ToControl| matches!(asked, ToControl::Replication(ToReplication::SlotsHeld(held)) if held.version == 7);
    assert_eq!(node.told.iter().filter(|(_, asked)| is_answer(asked)).count(), 3);

    let (held, free) = (held.as_bytes(), free.as_bytes());
    let increase = b"return redis.call('incr', KEYS[1])";
    node.send(0, &[&[b"INCR", free], &[b"INCR", held]]);
    node.send(1, &[&[b"EVAL", increase, b"1", held]]);
    node.send(2, &[&[b"MSET", free, b"1", held, b"1"]]);
    node.settle();
    assert_eq!(node.say(3, &[b"EVAL", increase, b"1", free]), ":2");
    assert_eq!(node.say(3, &[b"EXISTS", held]), ":0");
    for beginning in ["", "#!lua\nredis.call('get', ARGV[1])"] {
        let script = format!("{beginning} return redis.call('incr', ARGV[1])");
        let undeclared = node.say(4, &[b"EVAL", script.as_bytes(), b"0", held]);
        assert!(undeclared.starts_with("-ERR Script attempted to access a non local key"), "{undeclared}");
    }
    assert_eq!([1, 2].map(|client| brief(&node.replies(client))), ["", ""]);

    node.tell(|| FromControl::HoldSlots(8, Arc::default()));
    node.settle();
    assert_eq!(node.replies(0).iter().filter(|&&byte| byte == b':').count(), 2);
    assert!(node.replies(1).starts_with(b":"));
    assert_eq!(brief(&node.replies(2)), "+OK");
}

#[test]
fn the_keys_of_a_lost_slot_are_logged_in_steps_unless_writes_are_held() {
    const KEYS: usize = 5000;
    for is_held in [false, true] {
        let mut node = Node::new(1);
        (0..KEYS).for_each(|number| _ = node.ask(0, &["SET", &format!("{{lost}}{number}"), "v"]));
        node.control(0, FromControl::Cut(Cut { id: 9, keep_log: true, ..Cut::default() }));
        node.play(0, |core| {
            core.handle_control(FromControl::DropSlots(slot_of("lost")));
            if is_held {
                core.handle_control(FromControl::HoldWrites(HeldBy::Cluster, 1));
            }
            assert_eq!(core.keys(), 0);
        });
        (0..5).for_each(|_| node.play(0, |core| _ = core.work_some()));
        let counts: Vec<usize> = node
            .log
            .iter()
            .map(|sealed| String::from_utf8_lossy(&sealed.bytes).matches("{lost}").count())
            .collect();
        assert_eq!((counts.iter().sum::<usize>(), counts.contains(&KEYS)), (KEYS, is_held));
    }
}
