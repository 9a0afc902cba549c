//! BLMOVE between keys of two cores, message by message: what others may take while it collects its slots.

use crate::harness::{Node, key_of};

#[test]
fn an_element_may_go_to_another_meanwhile_but_not_be_lost() {
    // The mover is a client of core 0, the others of core 1.
    let [mover, pusher, popper] = [0, 1, 3];
    let (to, from) = (key_of(0, "key:"), key_of(1, "key:"));
    let mut taken_by_another = 0;
    // The popper comes after one message more each time, until the move is over before it comes.
    for messages in 0.. {
        let mut node = Node::new(2);
        node.receive(mover, format!("BLMOVE {from} {to} LEFT RIGHT 0\r\n").as_bytes());
        node.deliver_all();
        assert!(node.sends.is_empty(), "it waits");
        node.receive(pusher, format!("RPUSH {from} first\r\n").as_bytes());
        let mut delivered = 0;
        while delivered < messages && (node.deliver(0) || node.deliver(1)) {
            delivered += 1;
        }
        let popped = node.ask(popper, &["LPOP", &from]);
        assert_eq!(node.text(pusher), ":1\r\n");
        match (&node.text(mover)[..], &popped[..]) {
            ("$5\r\nfirst\r\n", "$-1\r\n") => {}
            ("", "$5\r\nfirst\r\n") => {
                taken_by_another += 1;
                // The mover still stands in its place.
                node.ask(pusher, &["RPUSH", &from, "second"]);
                assert_eq!(node.text(mover), "$6\r\nsecond\r\n");
            }
            other => panic!("{other:?} after {messages} messages"),
        }
        if delivered < messages {
            break;
        }
    }
    assert!(taken_by_another > 0, "then docs/reference/differences.md says too much");
}
