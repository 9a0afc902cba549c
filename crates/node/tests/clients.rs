//! What a core owes its clients beside replies: pushes without delay, whole timeouts, and a place in CLIENT LIST.

use commands::facts::NodeFacts;
use commands::Now;
use node::{ConnId, Core, Setup};
use std::sync::Arc;

const CLIENT: ConnId = ConnId(1);
const OTHER: ConnId = ConnId(2);

/// A core with two clients.
struct World {
    core: Core,
    now_us: u64,
}

/// A send of a core.
struct Send {
    conn: ConnId,
    text: String,
    /// Whether the shell has to tell of its end at once.
    is_awaited: bool,
}

impl World {
    fn new() -> World {
        let (config, node) = (Arc::default(), Arc::new(NodeFacts { cores: 1, ..NodeFacts::default() }));
        let setup =
            Setup { core: 0, cores: 1, seed: 1, hash_seed: 7, config, node, routing: None, loads: false };
        let mut core = Core::new(setup, Now { unix_us: 1 });
        for client in [CLIENT, OTHER] {
            let address: Arc<str> = Arc::from("test:1");
            core.handle_accepted(client, Arc::clone(&address), address, true, None);
        }
        World { core, now_us: 1_000_000 }
    }

    /// One turn. Its sends end at once.
    fn turn(&mut self, input: impl FnOnce(&mut Core)) -> Vec<Send> {
        self.core.begin_turn(Now { unix_us: self.now_us });
        input(&mut self.core);
        self.core.run_runnable();
        self.core.seal(|| 1);
        let sends: Vec<_> = std::iter::from_fn(|| self.core.poll_send()).collect();
        let ended = sends.into_iter().map(|(conn, segments, is_awaited)| {
            self.core.handle_sent(conn, None);
            let text = String::from_utf8(segments.iter().flatten().copied().collect()).expect("text");
            Send { conn, text, is_awaited }
        });
        ended.collect()
    }

    /// Returns what a client gets in the turn in which it sends this.
    fn say(&mut self, conn: ConnId, text: &str) -> String {
        let sends = self.turn(|core| core.handle_received(conn, text.as_bytes()));
        sends.into_iter().filter(|send| send.conn == conn).map(|send| send.text).collect()
    }
}

/// Otherwise the core sleeps until its next tick before it sends more.
#[test]
fn the_end_of_a_send_is_awaited_while_pushes_wait_behind_it() {
    let mut world = World::new();
    world.say(CLIENT, "SUBSCRIBE news\r\n");
    let publish = format!("PUBLISH news {}\r\n", "x".repeat(20_000));
    let mut sends = world.turn(|core| {
        for _ in 0..10 {
            core.handle_received(OTHER, publish.as_bytes());
            core.seal(|| 1);
        }
    });
    (0..10).for_each(|_| sends.extend(world.turn(|_| ())));
    sends.retain(|send| send.conn == CLIENT);
    assert_eq!(sends.iter().map(|send| send.text.matches("message").count()).sum::<usize>(), 10);
    let (_, before_the_last) = sends.split_last().expect("there are some");
    assert!(!before_the_last.is_empty() && before_the_last.iter().all(|send| send.is_awaited));
}

#[test]
fn no_wait_ends_before_its_time() {
    for commands in ["BLPOP q 0.01\r\n", "XREAD BLOCK 10 STREAMS s $\r\n", "CLIENT PAUSE 10\r\nGET k\r\n"] {
        let mut world = World::new();
        world.now_us += 900;
        world.say(CLIENT, commands);
        world.now_us += 9_999;
        assert!(world.turn(|_| ()).is_empty(), "{commands}");
        world.now_us += 1_000;
        assert_eq!(world.turn(|_| ()).len(), 1, "{commands}");
    }
}

#[test]
fn a_closed_client_is_listed_until_its_commands_have_run_or_it_is_killed() {
    const COMMANDS: usize = 5_000;
    for is_killed in [false, true] {
        let mut world = World::new();
        world.say(CLIENT, &"INCR n\r\n".repeat(COMMANDS));
        world.turn(|core| core.handle_closed(CLIENT));
        let is_listed = |world: &mut World| world.say(OTHER, "CLIENT LIST\r\n").contains("id=1 ");
        assert!(is_listed(&mut world));
        if is_killed {
            assert_eq!(world.say(OTHER, "CLIENT KILL ID 1\r\n"), ":1\r\n");
        }
        assert!((0..COMMANDS).any(|_| !is_listed(&mut world)));
        assert_eq!(world.say(OTHER, "INCRBY n 0\r\n") == format!(":{COMMANDS}\r\n"), !is_killed);
    }
}

/// The first key is located with its pipeline, and the others some at a time by the handler.
#[test]
fn commands_with_any_number_of_keys_find_each_key_in_a_pipeline() {
    let mut world = World::new();
    for count in [1, 2, 3, 16, 17, 32, 33, 64, 65] {
        let list = |each: fn(usize) -> String| (0..count).map(each).collect::<String>();
        let (keys, pairs) = (list(|i| format!(" k{i}")), list(|i| format!(" k{i} {i:02}")));
        let values = list(|i| format!("$2\r\n{i:02}\r\n"));
        let pipeline = format!(
            "MSET{pairs}\r\nMSET a b c\r\nMGET{keys}\r\nGET k0\r\nEXISTS none{keys} k0\r\nDEL{keys} k0\r\nTOUCH{keys}\r\n"
        );
        let refused = "-ERR wrong number of arguments for 'mset' command";
        let expected = format!(
            "+OK\r\n{refused}\r\n*{count}\r\n{values}$2\r\n00\r\n:{}\r\n:{count}\r\n:0\r\n",
            count + 1
        );
        assert_eq!(world.say(CLIENT, &pipeline), expected, "{count} keys");
    }
}
