//! A script that begins again finds its collections as they were, whether patches or copies have undone its changes.

use crate::harness::{Node, key_of};
use commands::patch::{Call, Patch};
use commands::{Table, TypeLimits};
use resp::OwnedBatch;

/// Small collections are large structures with these.
const DIRECTIVES: &str = "--zset-max-listpack-entries 0 --hash-max-listpack-entries 0 --set-max-listpack-entries 0 \
    --set-max-intset-entries 0 --list-max-listpack-size 3 --stream-node-max-entries 4";

/// A `#` stands for a small number, `?` for one that may be negative, and `@` for any key. Other capital letters are keys.
const CHANGES: &str = "sadd S m# m#; srem S m# m#; smove S T m#; smove T S m#; smove S S m#; sadd @ m#; srem T m0 m1; \
    hset H m# # m# #; hmset H m# x; hsetnx H m# #; hincrby H m# 1; hincrbyfloat H m# 0.5; hdel H m# m#; hdel @ m#; \
    zadd Z # m# ? m#; zadd Z xx incr 1 m#; zadd Z 0 m0; zincrby Z ? m#; zrem Z m# m#; zpopmin Z; zpopmin Z ?; zpopmax Z #; zpopmax @; \
    zremrangebyrank Z ? ?; zremrangebyscore Z (# #; zremrangebylex Z [m# (m#; \
    lpush L # #; rpush L #; lpushx @ #; rpushx M #; lpop L; lpop L ?; rpop L #; rpop M; ltrim L ? ?; ltrim L 2 -3; ltrim @ 0 -2; \
    lmove L M left right; lmove M L right left; lmove L L left right; lmove L @ left up; rpoplpush L @; rpoplpush @ L; \
    xadd X * f #; xadd X #-0 f v; xadd X maxlen # * f v; xadd X maxlen ~ # * f v; xadd X maxlen 0 * f v; xadd X minid # * f v; \
    xadd X maxlen ~ # limit 5 * f v; xadd @ nomkstream * f v; xtrim X maxlen #; xtrim X minid ~ #; xtrim X minid #; \
    expire @ ?; pexpire @ ?; expireat @ 1700000000; expireat @ 1700000001; pexpireat @ 17000000000#; persist @";
/// These need a copy.
const OTHERS: &str =
    "del @; set @ v; rename @ @; lset L # x; xdel X #-0; hpexpire H 1# fields 1 m#; xtrim X maxlen # delref";

const FILL: &str = "
    redis.call('flushall')
    for i = 0, 59 do
        redis.call('sadd', '{t}S', 'm' .. i) redis.call('hset', '{t}H', 'm' .. i, i) redis.call('zadd', '{t}Z', i, 'm' .. i)
        redis.call('rpush', '{t}L', i) redis.call('rpush', '{t}M', i) redis.call('xadd', '{t}X', i .. '-1', 'f', i)
    end
    redis.call('zadd', '{t}Z', '-0', 'm0') redis.call('sadd', '{t}T', 'm0', 'm1') redis.call('xgroup', 'create', '{t}X', 'g', '20')
    redis.call('xdel', '{t}X', '1-1', '7-1', '59-1') redis.call('hpexpire', '{t}H', ARGV[1], 'fields', 2, 'm1', 'm2')
    redis.call('pexpire', '{t}T', 9000) redis.call('pexpire', '{t}Z', ARGV[2])";

/// Begins a script whose reply has all that the keys hold.
const READ: &str = "
    local all, names = {}, {}
    local function call(...) all[#all + 1] = redis.pcall(...) end
    for i = 0, 79 do names[i + 1] = 'm' .. i end
    for key in ('STHZLMX'):gmatch('.') do
        key = '{t}' .. key
        call('pexpiretime', key) call('object', 'encoding', key) call('sort', key, 'alpha') call('lrange', key, 0, -1) call('zrange', key, 0, -1, 'withscores')
        call('hmget', key, unpack(names)) call('hpexpiretime', key, 'fields', #names, unpack(names))
        call('xinfo', 'stream', key, 'full', 'count', 0)
    end";

fn random(state: &mut u64, bound: usize) -> usize {
    *state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
    (*state >> 33) as usize % bound
}

/// Returns a line of Lua with one of these commands.
fn random_call(commands: &str, state: &mut u64) -> String {
    let commands: Vec<&str> = commands.split("; ").collect();
    let mut text = String::new();
    for letter in commands[random(state, commands.len())].chars() {
        match letter {
            '#' => text += &format!("{}", random(state, 70)),
            '?' => text += &format!("{}", random(state, 80) as i64 - 20),
            '@' => text += &format!("{{t}}{}", char::from(b"STHZLMX"[random(state, 7)])),
            'A'..='Z' => text += &format!("{{t}}{letter}"),
            ' ' => text += "', '",
            _ => text.push(letter),
        }
    }
    format!("\ncall('{text}')")
}

fn eval(node: &mut Node, client: u8, script: &str, arguments: &[&str]) -> Vec<u8> {
    let words = [&["EVAL", script], arguments].concat();
    node.run(client, &words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>())
}

#[test]
fn random_changes_are_undone() {
    let directives: Vec<&str> = DIRECTIVES.split_whitespace().collect();
    let mut nodes = [1, 2].map(|cores| Node::started_with(cores, None, &directives));
    for mut state in 0..1000 {
        let lives = [(); 2].map(|()| ["1", "9000", "9000"][random(&mut state, 3)]);
        let mut script = format!("-- {state}\n{READ}");
        for _ in 0..=random(&mut state, 12) {
            script += &random_call(if random(&mut state, 10) == 0 { OTHERS } else { CHANGES }, &mut state);
        }
        // On two cores, the script begins again here.
        script += "\ncall('dbsize') return all";
        let [once, twice] = nodes.each_mut().map(|node| {
            node.now_us = 1_700_000_000_000_000;
            assert_eq!(eval(node, 0, FILL, &["0", lives[0], lives[1]]), b"$-1\r\n");
            node.pass_ms(2);
            String::from_utf8_lossy(&eval(node, 0, &script, &["1", "{t}S"])).into_owned()
        });
        assert!(
            once.starts_with('*') && once == twice,
            "{script}\n{:?}",
            once.lines().zip(twice.lines()).find(|(a, b)| a != b)
        );
    }
}

#[test]
fn a_key_that_an_undone_write_has_found_expired_expires_once() {
    let mut node = Node::new(2);
    let key = key_of(0, "old");
    node.ask(0, &["SET", &key, "v", "PX", "1"]);
    node.now_us += 2_000;
    let script = "redis.call('append', KEYS[1], 'new') return redis.call('dbsize')";
    assert_eq!(eval(&mut node, 0, script, &["1", &key]), b":1\r\n");
    assert_eq!(node.cores[0].facts().totals.expired, 1);
}

#[test]
fn a_key_that_an_undone_write_has_let_expire_is_back() {
    let mut node = Node::new(2);
    let key = key_of(0, "live");
    node.ask(0, &["SET", &key, "v"]);
    let script = "local old = redis.call('set', KEYS[1], 'new', 'pxat', 1, 'get') redis.call('get', KEYS[1]) \
        redis.call('dbsize') return old";
    assert_eq!(eval(&mut node, 0, script, &["1", &key]), b"$1\r\nv\r\n");
}

fn of_further_types(state: &mut u64) -> Vec<String> {
    workloads::of_further_types("{t}", &mut |bound| random(state, bound as usize) as u64)
}

#[test]
fn random_changes_of_further_types_are_undone() {
    let mut nodes = [1, 2].map(|cores| Node::started_with(cores, None, &["--enable-debug-command", "yes"]));
    let state = &mut 1;
    for _ in 0..1000 {
        let call = |words: Vec<String>| format!("redis.pcall([=[{}]=])\n", words.join("]=], [=["));
        let calls: String = (0..=random(state, 8)).map(|_| call(of_further_types(state))).collect();
        let script = format!("{calls}return redis.call('dbsize')");
        let [once, twice] = nodes.each_mut().map(|node| {
            assert!(eval(node, 0, &script, &["1", "{t}"]).starts_with(b":"), "{script}");
            node.run(0, &[b"DEBUG", b"DIGEST"])
        });
        assert!(!once.starts_with(b"-") && once == twice, "{script}");
    }
}

#[test]
fn each_command_that_has_a_patch_is_among_the_random_ones() {
    let state = &mut 1;
    let further: Vec<String> = (0..3000).map(|_| of_further_types(state)[0].to_lowercase()).collect();
    let lines = || CHANGES.split("; ").chain(further.iter().map(String::as_str));
    for row in Table::standard().rows().filter(|row| row.changes.is_some()) {
        assert!(lines().any(|line| line.split(' ').next() == Some(row.name)), "{}", row.name);
    }
}

#[test]
fn a_script_that_changes_some_elements_of_a_large_value_leaves_other_cores_alone() {
    let key = key_of(1, "large");
    for (fill, change) in [
        ("'zadd', KEYS[1], i, long .. i", "'zpopmin', KEYS[1]"),
        ("'hset', KEYS[1], i, long", "'hdel', KEYS[1], i"),
        ("'sadd', KEYS[1], long .. i", "'sadd', KEYS[1], i"),
        ("'rpush', KEYS[1], long", "'rpoplpush', KEYS[1], '{' .. KEYS[1] .. '}'"),
        ("'xadd', KEYS[1], '*', i, long", "'xtrim', KEYS[1], 'maxlen', '~', 1, 'limit', 10"),
        ("'xadd', KEYS[1], '*', i, long", "'xadd', KEYS[1], 'maxlen', 300, '*', i, 1"),
    ] {
        let mut node = Node::new(2);
        eval(
            &mut node,
            1,
            &format!("local long = ('x'):rep(999) for i = 1, 300 do redis.call({fill}) end"),
            &["1", &key],
        );
        let script =
            format!("for i = 1, 3 do redis.call({change}) redis.call('expire', KEYS[1], 9) end return 1");
        for _ in 0..3 {
            let mut request = Vec::new();
            commands::write_command(&mut request, ["EVAL", &script, "1", &key]);
            node.receive(1, &request);
            assert_eq!(node.text(1), ":1\r\n", "{change}: no other core has had a turn");
        }
    }
}

#[test]
fn no_patch_takes_much_of_the_memory_of_its_value() {
    let mut node = Node::new(1);
    let fill = "for i = 1, 9000 do redis.call('rpush', 'l', i) redis.call('xadd', 'x', '*', i, i) redis.call('hset', 'h', i, i) end \
        redis.call('hset', 'h', 'long', ('x'):rep(40000))";
    eval(&mut node, 0, fill, &["0"]);
    let (keyspace, limits) = (node.cores[0].keyspace(), TypeLimits::of(node.cores[0].config(), 0));
    for (line, has_patch) in [
        ("ltrim l 10 -1", true),
        ("ltrim l 4000 -1", false),
        ("xtrim x maxlen 8900", true),
        ("xtrim x maxlen 4000", false),
        ("hdel h 1 2 3", true),
        (&format!("hdel h{}", " long".repeat(100)), false),
    ] {
        let command = OwnedBatch::of(&line.split(' ').collect::<Vec<_>>());
        let call = Call {
            args: command.args(0),
            now_ms: 1,
            is_copy: false,
            announced: Default::default(),
            limits: &limits,
        };
        let changes =
            Table::standard().find(call.args).and_then(|(_, row)| row.changes).expect("its row has them");
        let entry =
            keyspace.find(0, keyspace.locate(call.args.get(1)), call.args.get(1)).expect("it was filled");
        assert_eq!(Patch::before(changes, &call, 1, entry).is_some(), has_patch, "{line}");
    }
}
