//! What outlives a script or function on a node with several cores: variables, settings, seeds and lines of the log.

use crate::harness::{Node, key_among};
use node::Output;

/// `ticket` counts its calls, takes `args[1]` rounds, and increments its keys and the key `args[2]`.
const TICKETS: &str = "#!lua name=tickets
    local tickets = 0
    redis.register_function('ticket', function(keys, args)
        tickets = tickets + 1
        for _, key in ipairs(keys) do redis.call('INCR', key) end
        for _ = 1, tonumber(args[1] or 0) do end
        if args[2] then redis.call('INCR', args[2]) end
        return tickets
    end)
    redis.register_function{function_name = 'peek', flags = {'no-writes'}, callback = function() return tickets end}";
const CONSTANT: &str = "#!lua name=constant
    local STEPS = {small = 1, large = 10}
    local function add(key, step) return redis.call('INCRBY', key, STEPS[step]) end
    redis.register_function('add', function(keys, args) return add(keys[1], args[1]) end)";

/// Returns a node with three cores and a library, and a key of each core.
fn node_with(library: &str) -> (Node, [String; 3]) {
    let mut node = Node::new(3);
    assert!(say(&mut node, 1, &["FUNCTION", "LOAD", library]).starts_with('$'));
    (node, [0, 1, 2].map(|core| key_among(3, core, "k")))
}

fn say(node: &mut Node, client: u8, words: &[&str]) -> String {
    node.say(client, &words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>())
}

/// Returns the reply of EXEC for these commands.
fn exec(node: &mut Node, client: u8, commands: &[&[&str]]) -> String {
    say(node, client, &["MULTI"]);
    commands.iter().for_each(|command| assert_eq!(say(node, client, command), "+QUEUED"));
    say(node, client, &["EXEC"])
}

fn set_active(node: &mut Node, cores: u8) {
    node.pass_ms(2_000);
    node.turn(0, |core| core.set_wanted_cores(cores));
    node.settle();
    assert_eq!(node.cores[0].active_cores(), cores);
}

fn take_lines(node: &mut Node) -> Vec<String> {
    let line = |output| if let Output::Log(_, line) = output { Some(line) } else { None };
    node.outputs.drain(..).filter_map(line).collect()
}

#[test]
fn a_library_has_one_set_of_variables_and_each_call_runs_once() {
    let (mut node, [a, b, c]) = node_with(TICKETS);
    let calls: [&[&str]; 6] = [
        &["FCALL", "ticket", "0"],
        &["FCALL", "ticket", "1", &b],
        &["FCALL", "ticket", "1", &c, "1e6"],
        &["FCALL", "ticket", "1", &b, "1", &a],
        &["FCALL", "ticket", "2", &b, &c],
        &["FCALL", "ticket", "2", &a, &c, "1e6"],
    ];
    let mut tickets = 0;
    for (active, client) in [(3, 0), (3, 1), (1, 2), (1, 0), (2, 1), (3, 2)] {
        set_active(&mut node, active);
        for call in calls {
            assert_eq!(say(&mut node, client, call), format!(":{}", tickets + 1), "{call:?}");
            assert_eq!(
                exec(&mut node, client, &[call, call]),
                format!("*2 :{} :{}", tickets + 2, tickets + 3)
            );
            tickets += 3;
            assert_eq!(say(&mut node, client, &["FCALL_RO", "peek", "1", &c]), format!(":{tickets}"));
        }
    }
    assert_eq!(say(&mut node, 0, &["MGET", &a, &b, &c]), "*3 $2 36 $2 54 $2 54");
}

#[test]
fn variables_last_until_their_own_library_is_replaced_or_deleted() {
    let (mut node, [_, key, _]) = node_with(TICKETS);
    let other = TICKETS.replace("ticket", "coupon").replace("peek", "look");
    let broken = format!("{TICKETS} error()");
    let changes: [(&[&str], u32); 13] = [
        (&["PING"], 1),
        (&["FUNCTION", "LOAD", CONSTANT], 2),
        (&["FUNCTION", "LOAD", &other], 3),
        (&["FCALL", "coupon", "0"], 4),
        (&["FUNCTION", "LOAD", "REPLACE", &other], 5),
        (&["FUNCTION", "DELETE", "coupons"], 6),
        (&["FUNCTION", "DELETE", "constant"], 7),
        (&["FUNCTION", "LOAD", TICKETS], 8),
        (&["FUNCTION", "LOAD", "REPLACE", &broken], 9),
        (&["SCRIPT", "FLUSH"], 10),
        (&["FLUSHALL"], 11),
        (&["FUNCTION", "LOAD", "REPLACE", TICKETS], 1),
        (&["FUNCTION", "LIST"], 2),
    ];
    for (client, (change, ticket)) in (0..3).cycle().zip(changes) {
        say(&mut node, client, change);
        node.play_ticks(2);
        assert_eq!(say(&mut node, 2, &["FCALL", "ticket", "1", &key]), format!(":{ticket}"), "{change:?}");
    }
    say(&mut node, 1, &["FUNCTION", "FLUSH"]);
    say(&mut node, 1, &["FUNCTION", "LOAD", TICKETS]);
    assert_eq!(say(&mut node, 2, &["FCALL", "ticket", "1", &key]), ":1");
}

#[test]
fn the_variables_of_a_deleted_library_are_freed() {
    let library =
        "#!lua name=l\nlocal kept redis.register_function('f', function() kept = string.rep('x', 4e6) end)";
    let (mut node, _) = node_with(library);
    let memory = |node: &mut Node| {
        node.play_ticks(2);
        say(node, 0, &["MEMORY", "STATS"]);
        node.cores.iter().map(|core| core.facts().totals.function_memory).sum::<u64>()
    };
    say(&mut node, 1, &["FCALL", "f", "0"]);
    assert!(memory(&mut node) > 4_000_000);
    say(&mut node, 1, &["FUNCTION", "DELETE", "l"]);
    assert!(memory(&mut node) < 1_000_000);
}

#[test]
fn an_endless_function_with_state_can_be_killed() {
    let library = "#!lua name=l\nlocal n = 0 redis.register_function('f', function(_, args) n = n + 1 while args[1] do end return n end)";
    let (mut node, _) = node_with(library);
    node.send(1, &[&[b"FCALL", b"f", b"0", b"for ever"]]);
    (0..12).for_each(|_| _ = node.step());
    node.pass_ms(6_000);
    (0..4).for_each(|_| _ = node.step());
    assert_eq!(say(&mut node, 2, &["FUNCTION", "KILL"]), "+OK");
    assert!(node.text(1).starts_with("-ERR"));
    assert_eq!(say(&mut node, 0, &["FCALL", "f", "0"]), ":2");
}

#[test]
fn only_a_library_with_state_stops_other_cores() {
    let (mut node, [_, key, _]) = node_with(CONSTANT);
    assert_eq!(take_lines(&mut node), [""; 0]);
    say(&mut node, 0, &["FUNCTION", "LOAD", TICKETS]);
    assert!(take_lines(&mut node)[0].starts_with("Library 'tickets' may keep state"));
    for (function, argument, stops) in [("add", "large", false), ("ticket", "1", true)] {
        node.send(1, &[&[b"FCALL", function.as_bytes(), b"1", key.as_bytes(), argument.as_bytes()]]);
        let mut was_stopped = false;
        while node.step() {
            was_stopped |= node.cores[2].under_way().contains(&"locks");
        }
        assert_eq!((node.text(1).starts_with(':'), was_stopped), (true, stops), "{function}");
    }
}

#[test]
fn a_run_that_is_rolled_back_leaves_no_line_and_no_message() {
    let library = "#!lua name=l\nredis.log(redis.LOG_WARNING, 'loaded')
        local function tell(keys, args)
            redis.log(redis.LOG_WARNING, 'called') redis.call('PUBLISH', 'news', 'x')
            for _ = 1, 1e6 do end return redis.call('INCR', args[1])
        end
        redis.register_function('alone', tell) redis.register_function('queued', tell)";
    let (mut node, [a, b, _]) = node_with(library);
    node.ask(2, &["SUBSCRIBE", "news"]);
    assert_eq!(say(&mut node, 0, &["FCALL", "alone", "1", &a, &b]), ":1");
    let first: &[&str] = &["EVAL", "redis.log(redis.LOG_WARNING, 'first')", "1", &a];
    assert_eq!(exec(&mut node, 0, &[first, &["FCALL", "queued", "1", &a, &b]]), "*2 $-1 :2");
    assert_eq!(take_lines(&mut node), ["loaded", "called", "first", "called"]);
    assert_eq!(node.text(2).matches("message").count(), 2);
}

#[test]
fn the_settings_of_cjson_hold_on_all_cores_and_change_once() {
    const LOWER: &str = "local digits = cjson.encode_number_precision(cjson.encode_number_precision() - 1) \
        redis.call('GET', ARGV[1]) return digits";
    let (mut node, [a, b, c]) =
        node_with(&format!("#!lua name=l\nredis.register_function('lower', function(_, ARGV) {LOWER} end)"));
    assert_eq!(say(&mut node, 0, &["EVAL", LOWER, "1", &a, &b]), ":13");
    assert_eq!(say(&mut node, 0, &["FCALL", "lower", "1", &b, &b]), ":13");
    assert_eq!(
        exec(&mut node, 1, &[&["EVAL", LOWER, "1", &b, &b], &["EVAL", LOWER, "1", &b, &c]]),
        "*2 :12 :11"
    );
    assert_eq!(
        exec(&mut node, 2, &[&["EVAL", LOWER, "1", &c, &c], &["EVAL", LOWER, "1", &c, &c]]),
        "*2 :10 :9"
    );
    assert_eq!(say(&mut node, 0, &["EVAL", "return cjson.encode(1 / 3)", "1", &a]), "$11 0.333333333");
    say(&mut node, 0, &["SCRIPT", "FLUSH"]);
    assert_eq!(say(&mut node, 0, &["EVAL", LOWER, "1", &c, &c]), ":13");
    assert_eq!(say(&mut node, 0, &["FCALL", "lower", "1", &c, &c]), ":12");
}

#[test]
fn a_seeded_sequence_goes_on_on_all_cores() {
    const DRAW: &str = "local number = math.random(1000000) redis.call('GET', ARGV[1]) return number";
    let (mut node, [a, b, c]) =
        node_with(&format!("#!lua name=l\nredis.register_function('draw', function(_, ARGV) {DRAW} end)"));
    say(&mut node, 0, &["EVAL", "math.randomseed(7)", "1", &a]);
    // These are the numbers of Valkey. The second call is rolled back.
    assert_eq!(say(&mut node, 0, &["EVAL", DRAW, "1", &b, &b]), ":266445");
    assert_eq!(say(&mut node, 0, &["FCALL", "draw", "1", &c, &a]), ":682036");
    assert_eq!(say(&mut node, 0, &["EVAL", DRAW, "1", &a, &a]), ":265491");
}
