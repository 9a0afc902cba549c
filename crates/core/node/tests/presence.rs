//! Commands whose client closes, or is killed, while they wait.

use crate::harness::{Node, brief, key_of};
use node::{ConnId, Core, FromControl, HeldBy};

/// The client that leaves is at core 0. These two stay, at core 1.
const OPERATOR: u8 = 1;
const OTHER: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Gate {
    Pause,
    LongHold,
    ShortHold,
    BackPressure,
}

impl Gate {
    fn set(self, node: &mut Node, is_shut: bool) {
        match (self, is_shut) {
            (Gate::Pause, true) => drop(node.ask(OPERATOR, &["CLIENT", "PAUSE", "99999", "WRITE"])),
            (Gate::Pause, false) => drop(node.ask(OPERATOR, &["CLIENT", "UNPAUSE"])),
            (Gate::LongHold | Gate::ShortHold, true) => {
                node.tell(|| FromControl::HoldWrites(HeldBy::Replication, 1))
            }
            (Gate::LongHold | Gate::ShortHold, false) => {
                node.tell(|| FromControl::ReleaseWrites(HeldBy::Replication))
            }
            (Gate::BackPressure, _) => node.cores.iter_mut().for_each(|core| core.set_log_behind(is_shut)),
        }
        node.settle();
        if self == Gate::BackPressure {
            node.play_ticks(1);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    Fin,
    Reset,
    Kill,
}

impl End {
    fn play(self, node: &mut Node) {
        match self {
            End::Fin => node.play(0, |core| core.handle_half_closed(ConnId(0))),
            End::Reset => node.play(0, |core| core.handle_closed(ConnId(0))),
            End::Kill => assert_eq!(node.ask(OPERATOR, &["CLIENT", "KILL", "NAME", "leaver"]), ":1\r\n"),
        }
    }
}

/// Runs a test for each end, with a key on the client's core and on the other one.
fn for_each_end(test: impl Fn(&mut Node, End, &str)) {
    for end in [End::Fin, End::Reset, End::Kill] {
        for home in [0, 1] {
            println!("{end:?}, with the key on core {home}");
            let mut node = Node::new(2);
            node.ask(0, &["CLIENT", "SETNAME", "leaver"]);
            test(&mut node, end, &key_of(home, "key"));
            assert_eq!(node.cores[0].connections(), 1);
            assert!(node.cores.iter().all(Core::is_settled));
        }
    }
}

/// At a `|` in the commands, a new packet begins.
fn leave_at(gate: Gate, node: &mut Node, end: End, commands: &str) {
    gate.set(node, true);
    for packet in commands.split('|') {
        node.play(0, |core| core.handle_received(ConnId(0), packet.as_bytes()));
    }
    for _ in 0..if gate == Gate::ShortHold { 8 } else { 12 } {
        node.pass_ms(100);
        node.play_ticks(1);
    }
    end.play(node);
    gate.set(node, false);
}

#[test]
fn a_client_that_has_left_takes_no_job() {
    for gate in [Gate::Pause, Gate::LongHold, Gate::BackPressure] {
        for commands in [
            "BLPOP @ 1\r\n",
            &format!("SET a 1\r\n|{}BLPOP @ 1\r\n", "SET d 1\r\n".repeat(500)),
            "SET @:seen 1\r\nBLMOVE @ a LEFT LEFT 1\r\n",
            "RENAME a d\r\nBLPOP b c d @ 0\r\n",
        ] {
            for_each_end(|node, end, key| {
                node.ask(OTHER, &["RPUSH", key, "job"]);
                leave_at(gate, node, end, &commands.replace('@', key));
                assert_eq!(node.ask(OTHER, &["LLEN", key]), ":1\r\n", "{gate:?}: {commands}");
            });
        }
    }
}

#[test]
fn a_short_wait_does_not_cut_off_a_half_closed_pipeline() {
    let mut node = Node::new(2);
    leave_at(Gate::ShortHold, &mut node, End::Fin, "RPUSH q a\r\nBLPOP q 0\r\nINCR n\r\n");
    assert_eq!(node.text(0), ":1\r\n*2\r\n$1\r\nq\r\n$1\r\na\r\n:1\r\n");
}

#[test]
fn other_writes_run_only_if_their_client_has_closed_outside_of_a_pause() {
    let script = "EVAL \"redis.call('DEL', KEYS[1])\" 1 @\r\n";
    let long = "SET a 1\r\n".repeat(1_000) + "DEL @\r\n";
    for gate in [Gate::Pause, Gate::LongHold, Gate::ShortHold, Gate::BackPressure] {
        for commands in
            ["DEL @\r\n", "DEL a d @\r\n", "FLUSHALL\r\n", "MULTI\r\nDEL @\r\nEXEC\r\n", script, &long]
        {
            for_each_end(|node, end, key| {
                node.ask(OTHER, &["SET", key, "kept"]);
                leave_at(gate, node, end, &commands.replace('@', key));
                let has_run = node.ask(OTHER, &["EXISTS", key]) == ":0\r\n";
                assert_eq!(
                    has_run,
                    matches!(gate, Gate::ShortHold | Gate::BackPressure) && end != End::Kill,
                    "{gate:?}: {commands}"
                );
            });
        }
    }
}

#[test]
fn a_client_that_leaves_in_a_pause_is_gone_before_its_end() {
    for_each_end(|node, end, key| {
        Gate::Pause.set(node, true);
        node.play(0, |core| {
            core.handle_received(ConnId(0), format!("GET {key}\r\nINCR {key}\r\n").as_bytes())
        });
        end.play(node);
        node.play_ticks(1);
        assert!(end != End::Fin || node.text(0) == "$-1\r\n", "what has run is answered");
    });
}

#[test]
fn a_woken_client_that_leaves_in_a_pause_leaves_its_element_to_the_next() {
    // Its command is dropped when the pause ends, or by a tick before that.
    for ticks in [0, 30] {
        for_each_end(|node, end, key| {
            for client in [0, OTHER] {
                assert_eq!(node.ask(client, &["BLPOP", key, "0"]), "");
            }
            for command in [
                &["MULTI"][..],
                &["RPUSH", key, "job", "more"],
                &["CLIENT", "PAUSE", "9999", "WRITE"],
                &["EXEC"],
            ] {
                node.ask(OPERATOR, command);
            }
            end.play(node);
            node.play_ticks(ticks);
            Gate::Pause.set(node, false);
            assert!(node.text(OTHER).ends_with("job\r\n"));
            assert_eq!(node.ask(OTHER, &["LLEN", key]), ":1\r\n");
        });
    }
}

#[test]
fn a_client_that_leaves_while_a_key_is_copied_takes_no_job() {
    for_each_end(|node, end, key| {
        node.ask(OTHER, &["RPUSH", key, "job"]);
        node.run(OTHER, &[b"MIGRATE", b"127.0.0.1", b"1", key.as_bytes(), b"0", b"1000", b"COPY"]);
        let shipment = node.take_shipment();
        assert_eq!(node.ask(0, &["BLPOP", key, "1"]), "");
        node.pass_ms(1_000);
        end.play(node);
        node.arrive(shipment);
        assert_eq!(node.ask(OPERATOR, &["LLEN", key]), ":1\r\n");
    });
}

#[test]
fn a_half_closed_pipeline_without_a_pop_is_answered_whole_after_a_long_wait() {
    let mut node = Node::new(2);
    let commands = "INCR a\r\n|MULTI\r\nINCR d\r\nDBSIZE\r\nEXEC\r\n|MGET a d\r\nGET";
    leave_at(Gate::BackPressure, &mut node, End::Fin, commands);
    node.settle();
    assert_eq!(brief(&node.replies(0)), ":1 +OK +QUEUED +QUEUED *2 :1 :2 *2 $1 1 $1 1");
    assert_eq!(node.cores[0].connections(), 1);
}

#[test]
fn a_killed_client_does_not_replace_a_write_that_came_while_it_waited_for_a_busy_key() {
    let script = "EVAL \"redis.call('MSET', 'a', 'old', 'd', 'old')\"";
    for commands in [
        format!("{script} 0\r\n"),
        format!("{script} 2 a d\r\n"),
        "MULTI\r\nMSET a old d old\r\nDBSIZE\r\nEXEC\r\n".into(),
        "MULTI\r\nMSET a old d old @ 1\r\nEXEC\r\n".into(),
        "GET a\r\nGET d\r\nSET @ 1\r\nRENAME a d\r\n".into(),
    ] {
        for (home, ticks) in [0, 1].into_iter().flat_map(|home| (0..6).map(move |ticks| (home, ticks))) {
            let (mut node, key) = (Node::new(2), key_of(home, "key"));
            node.ask(0, &["CLIENT", "SETNAME", "leaver"]);
            node.ask(OTHER, &["SET", &key, "0"]);
            node.run(OTHER, &[b"MIGRATE", b"127.0.0.1", b"1", key.as_bytes(), b"0", b"1000", b"COPY"]);
            let shipment = node.take_shipment();
            // This client asks for all keys, too, and may hand them on.
            node.play(0, |core| core.handle_received(ConnId(2), b"MULTI\r\nGET a\r\nDBSIZE\r\nEXEC\r\n"));
            node.play(0, |core| core.handle_received(ConnId(0), commands.replace('@', &key).as_bytes()));
            node.play_ticks(ticks);
            End::Kill.play(&mut node);
            assert_eq!(node.ask(OPERATOR, &["MSET", "a", "new", "d", "new"]), "+OK\r\n");
            node.arrive(shipment);
            node.tick_until_settled();
            assert_eq!(node.say(OPERATOR, &[b"MGET", b"a", b"d"]), "*2 $3 new $3 new", "{commands}");
            assert!(node.text(2).ends_with(":3\r\n"));
        }
    }
}
