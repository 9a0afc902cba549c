//! What scripts try in order to reach others, where redis-server of the tests cannot be asked: it has no `setfenv`, or does
//! not survive. Each script runs between two that must not notice.

use resp::{Protocol, Reply};
use script::{Answer, Scripting, Setup, Wish};

fn run(scripting: &mut Scripting, body: &str) -> String {
    let sha = scripting.load(body.as_bytes()).expect("it compiles");
    scripting.begin(&sha, [&b"key"[..]].into_iter(), std::iter::empty(), Protocol::Resp2);
    while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
    let mut reply = Reply::default();
    scripting.write_result(&mut reply);
    String::from_utf8_lossy(&reply.to_vec()).trim_end().to_owned()
}

/// A script that uses everything that others may have changed.
const PROBE: &str = "
    local names = {}
    for _, library in pairs({_G, redis, string, math, table, coroutine, cjson, cmsgpack, bit, struct, os}) do
        for name, value in pairs(library) do names[#names + 1] = tostring(name) .. type(value) end
    end
    table.sort(names)
    return {redis.sha1hex(table.concat(names)), ('x'):upper(), KEYS[1], #ARGV, type(getmetatable('').__index)}";

#[test]
fn no_script_changes_what_the_next_one_finds() {
    let mut scripting =
        Scripting::new(Setup { memory_limit: 64 << 20, server: script::Server::redis([7, 2, 4]) });
    run(&mut scripting, PROBE);
    let expected = run(&mut scripting, PROBE);
    assert!(expected.starts_with("*5\r\n$40\r\n"), "{expected}");
    let read_only = "Attempt to modify a readonly table";
    let cases = [
        ("x = 1", read_only),
        ("_G.x = 1", read_only),
        ("rawset(_G, 'x', 1)", read_only),
        ("getmetatable('').__index = nil", read_only),
        ("getmetatable('').x = 1", read_only),
        ("rawset(getmetatable(''), '__index', {})", read_only),
        ("setmetatable(getmetatable(''), {})", read_only),
        ("getmetatable(_G).__index = function() end", read_only),
        ("getmetatable('').__index.upper = nil", read_only),
        ("setmetatable(getfenv(0), nil)", read_only),
        ("getfenv(redis.call).x = 1", read_only),
        ("getfenv().x = 1", read_only),
        ("getfenv(1).x = 1", read_only),
        ("getfenv(function() end).x = 1", read_only),
        ("(function() getfenv(2).x = 1 end)()", read_only),
        ("coroutine.wrap(function() getfenv(1).x = 1 end)()", read_only),
        ("rawset(getfenv(1), 'x', 1)", read_only),
        ("loadstring('x = 1')()", read_only),
        ("loadstring('getfenv(1).x = 1')()", read_only),
        ("local f = loadstring('x = 1') setfenv(f, getfenv(1)) f()", read_only),
        ("return getfenv(3)", "invalid level"),
        ("getfenv(getmetatable(_G).__index).x = 1", read_only),
        ("for _, library in pairs(_G) do if type(library) == 'table' then library.x = 1 end end", read_only),
        (
            "for _, library in next, _G do if type(library) == 'table' then rawset(library, 'x', 1) end end",
            read_only,
        ),
        ("local _, t = pairs(_G) t.x = 1", read_only),
        ("local _, t = pairs(redis) t.call = 1", read_only),
        ("os.clock = nil", read_only),
        ("return next(os) == 'clock' and next(os, 'clock') == nil", ":1"),
        ("table.insert(cjson, 1)", read_only),
        ("table.foreach(_G, function(k, v) if type(v) == 'table' then v.x = 1 end end)", read_only),
        ("setfenv(redis.call, {})", "cannot change environment of given object"),
        ("setfenv(pairs, {})", "cannot change environment of given object"),
        ("error(redis)", "ERR unknown error"),
        ("error({})", "ERR unknown error"),
        ("error(setmetatable({}, {__newindex = error}))", "ERR unknown error"),
        ("return newproxy(true)", "nonexistent global variable 'newproxy'"),
        ("return debug.getregistry()", "nonexistent global variable 'debug'"),
        ("setfenv(0, {}) return 1", ":1"),
        ("setfenv(1, {}) x = 1 return x", ":1"),
        // The same script again finds its globals.
        ("setfenv(1, {}) x = 1 return x", ":1"),
        ("return select(2, loadstring(string.dump(function() end)))", "unexpected symbol"),
        (
            "local s = string.dump(function() end) return select(2, load(function() return s end))",
            "unexpected symbol",
        ),
        ("local f = setfenv(function() return y end, {y = 5}) return f()", ":5"),
        ("return getfenv(0) == _G and getfenv(1) == _G and getfenv(pairs) == _G", ":1"),
        ("collectgarbage('stop') return 1", ":1"),
        ("collectgarbage('setpause', 1000000) return 1", ":1"),
        ("return collectgarbage('setpause', 100)", ":200"),
        ("return pcall(string.dump, redis.call)", "$-1"),
        ("redis.set_repl()", "ERR redis.set_repl() requires one argument."),
        ("return {double = 1e300}", "$6\r\n1e+300"),
        ("return {double = 0.1}", "$3\r\n0.1"),
    ];
    for (body, reply) in cases {
        let ours = run(&mut scripting, body);
        assert!(ours.contains(reply), "{body}: {ours}");
        assert_eq!(run(&mut scripting, PROBE), expected, "after {body}");
    }
}
