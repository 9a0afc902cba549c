//! BLMOVE between keys of two cores, message by message: what others may take while it collects its slots.

use crate::following::Following;
use commands::facts::NodeFacts;
use commands::Now;
use node::{ConnId, Core, Message, Setup};
use std::collections::VecDeque;
use std::sync::Arc;

/// Two cores and the messages between them, delivered when the test says so.
struct World {
    cores: [Core; 2],
    /// By receiver.
    under_way: [VecDeque<Message>; 2],
    following: Following,
    replies: Vec<(ConnId, String)>,
}

impl World {
    fn new() -> World {
        let facts = Arc::new(NodeFacts { cores: 2, ..NodeFacts::default() });
        let cores = [0, 1].map(|core| {
            let node = Arc::clone(&facts);
            let config = Arc::new(config::Config::default());
            let setup =
                Setup { core, cores: 2, seed: 1, hash_seed: 7, config, node, routing: None, loads: false };
            Core::new(setup, Now { unix_us: 1 })
        });
        World { cores, under_way: Default::default(), following: Following::new(2), replies: Vec::new() }
    }

    fn turn(&mut self, core: usize, act: impl FnOnce(&mut Core)) {
        let it = &mut self.cores[core];
        it.begin_turn(Now { unix_us: 2 });
        self.following.catch_up(it);
        act(it);
        it.run_runnable();
        self.following.seal(it);
        while let Some((to, message)) = it.poll_message() {
            self.under_way[usize::from(to)].push_back(message);
        }
        while let Some((conn, segments, _)) = it.poll_send() {
            let (bytes, _) = segments.into_parts();
            self.replies.push((conn, String::from_utf8_lossy(&bytes).into_owned()));
            it.handle_sent(conn, Some(bytes));
        }
    }

    fn connect(&mut self, core: usize, conn: ConnId) {
        let address: Arc<str> = Arc::from("test:1");
        self.turn(core, |core| core.handle_accepted(conn, Arc::clone(&address), address, true, None));
    }

    fn send(&mut self, core: usize, conn: ConnId, line: &str) {
        self.turn(core, |core| core.handle_received(conn, format!("{line}\r\n").as_bytes()));
    }

    /// Delivers the next message to a core. Whether there was one.
    fn deliver(&mut self, core: usize) -> bool {
        let Some(message) = self.under_way[core].pop_front() else { return false };
        self.turn(core, |it| it.handle_message(1 - core as u8, message));
        true
    }

    fn deliver_all(&mut self) {
        loop {
            match self.following.waited_for() {
                Some(core) => self.turn(core.into(), |_| ()),
                None if self.deliver(0) || self.deliver(1) => {}
                None => break,
            }
        }
    }

    fn answers(&mut self) -> Vec<(ConnId, String)> {
        std::mem::take(&mut self.replies)
    }
}

#[test]
fn an_element_may_go_to_another_meanwhile_but_not_be_lost() {
    let [mover, pusher, popper] = [1, 2, 3].map(ConnId);
    let key = |core: usize| {
        let is_there = |key: &String| usize::from(slot::home_of(slot::slot_of(key.as_bytes()), 2)) == core;
        (0..).map(|n| format!("key:{n}")).find(is_there).expect("half of the keys are")
    };
    let (to, from) = (key(0), key(1));
    let mut taken_by_another = 0;
    // The popper comes after one message more each time, until the move is over before it comes.
    for messages in 0.. {
        let mut world = World::new();
        world.connect(0, mover);
        world.connect(1, pusher);
        world.connect(1, popper);
        world.send(0, mover, &format!("BLMOVE {from} {to} LEFT RIGHT 0"));
        world.deliver_all();
        assert!(world.answers().is_empty(), "it waits");
        world.send(1, pusher, &format!("RPUSH {from} first"));
        let mut delivered = 0;
        while delivered < messages && (world.deliver(0) || world.deliver(1)) {
            delivered += 1;
        }
        world.send(1, popper, &format!("LPOP {from}"));
        world.deliver_all();
        let answers = world.answers();
        let answer_to = |conn: ConnId| answers.iter().find(|(to, _)| *to == conn).map(|(_, text)| &text[..]);
        assert_eq!(answer_to(pusher), Some(":1\r\n"));
        match (answer_to(mover), answer_to(popper)) {
            (Some("$5\r\nfirst\r\n"), Some("$-1\r\n")) => {}
            (None, Some("$5\r\nfirst\r\n")) => {
                taken_by_another += 1;
                // The mover still stands in its place.
                world.send(1, pusher, &format!("RPUSH {from} second"));
                world.deliver_all();
                assert!(world.answers().contains(&(mover, "$6\r\nsecond\r\n".into())));
            }
            other => panic!("{other:?} after {messages} messages"),
        }
        if delivered < messages {
            break;
        }
    }
    assert!(taken_by_another > 0, "then docs/manual/compatibility.md says too much");
}
