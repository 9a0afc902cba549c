//! The stream has a client's writes in their order, although one of them has to wait for a busy key.

use crate::harness::{Node, key_of};
use node::{Cut, FromControl, SnapshotFormat};
use replication::Merge;

const CUT: Cut = Cut { id: 1, keep_log: true, snapshot: None, exported: None };

/// Gives the merge what the cores have sealed. Returns the names of the commands that the stream gets by that.
fn merged(node: &mut Node, merge: &mut Merge) -> String {
    node.log.drain(..).for_each(|sealed| merge.push(sealed));
    let (mut stream, mut names) = (Vec::new(), Vec::new());
    while merge.poll(|bytes| stream.extend_from_slice(bytes)).is_some() {}
    resp::for_each_command(&stream, |args, _| names.push(args.get(0).to_vec())).expect("whole commands");
    String::from_utf8(names.join(&b' ')).expect("text")
}

#[test]
fn the_stream_waits_for_a_write_whose_key_is_on_its_way_to_another_server() {
    let [busy, version] = [1, 0].map(|core| key_of(core, "k"));
    for (writes, expected) in [
        (format!("MSET {version} 2 {busy} 2\r\n"), "MULTI MSET DEL MSET EXEC"),
        (format!("SET {busy} 2\r\nINCR {version}\r\n"), "MULTI INCR DEL SET EXEC"),
    ] {
        let (mut node, mut merge) = (Node::new(2), Merge::starting_at(CUT.id));
        node.control(0, FromControl::Cut(CUT));
        node.ask(0, &["SET", &busy, "1"]);
        node.ask(1, &["MIGRATE", "elsewhere", "1", &busy, "0", "1000"]);
        let shipment = node.take_shipment();
        assert_eq!(merged(&mut node, &mut merge), "SELECT SET");
        assert_eq!(node.exchange(0, &writes), "");
        node.play_ticks(10);
        assert_eq!(merged(&mut node, &mut merge), "");
        node.arrive(shipment);
        assert_eq!(merged(&mut node, &mut merge), expected);
    }
}

/// The second value is missing in the list of big keys, which larger ones fill.
#[test]
fn a_write_that_waits_for_a_snapshot_of_a_huge_value_does_not_hold_the_stream() {
    for larger in [0, 200] {
        let (mut node, mut merge) = (Node::new(2), Merge::starting_at(CUT.id));
        let ([huge, version], bystander) = ([1, 0].map(|core| key_of(core, "k")), node.connect(0));
        for number in 0..larger {
            node.ask(1, &["SETRANGE", &key_of(1, &format!("larger{number}:")), "2000000", "x"]);
        }
        (0..1_000).for_each(|field| _ = node.ask(1, &["HSET", &huge, &field.to_string(), &"v".repeat(1000)]));
        let cut = Cut { snapshot: Some(SnapshotFormat::Rdb(12)), ..CUT };
        node.turn(0, |core| core.handle_control(FromControl::Cut(cut)));
        node.deliver_all();
        node.send_bytes(0, format!("HSET {huge} new 1\r\nINCR {version}\r\n").as_bytes());
        node.send_bytes(bystander, format!("SET {version}x 1\r\n").as_bytes());
        node.deliver_all();
        assert_eq!([node.text(0), merged(&mut node, &mut merge)], ["", "SELECT SET"], "{larger}");
        node.turn(1, |core| core.handle_control(FromControl::EndSnapshot(CUT.id)));
        node.tick_until_settled();
        assert_eq!([node.text(0), merged(&mut node, &mut merge)], [":1\r\n:1\r\n", "HSET INCR"], "{larger}");
    }
}
