//! Scripts that pause, are killed, run out of memory or are dropped.

use resp::{Protocol, Reply};
use script::{Answer, LogLevel, Replicate, Scripting, Setup, Wish};

const KILLED: &str = "-ERR Script killed by user with SCRIPT KILL... script: ";

fn scripting() -> Scripting {
    Scripting::new(Setup { memory_limit: 16 << 20, server: script::Server::redis([7, 2, 4]) })
}

fn begin(scripting: &mut Scripting, body: &str) {
    let sha = scripting.load(body.as_bytes()).expect("it compiles");
    scripting.begin(&sha, std::iter::empty(), std::iter::empty(), Protocol::Resp2);
}

fn result(scripting: &mut Scripting) -> String {
    let mut reply = Reply::default();
    scripting.write_result(&mut reply);
    String::from_utf8(reply.to_vec()).expect("text")
}

/// Runs a script that asks for nothing.
fn run(scripting: &mut Scripting, body: &str) -> String {
    begin(scripting, body);
    while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
    result(scripting)
}

/// Loads a library.
fn load(scripting: &mut Scripting, code: &str) -> Result<String, script::LoadError> {
    scripting.begin_library(code.as_bytes(), false)?;
    while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
    scripting.end_library()
}

/// Lets a script pause until it is past its first steps, and kills it.
fn kill(scripting: &mut Scripting, body: &str) -> String {
    begin(scripting, body);
    for _ in 0..1000 {
        assert!(matches!(scripting.resume(Answer::Go), Wish::Pause), "{body}");
    }
    assert!(matches!(scripting.resume(Answer::Kill), Wish::Ended), "{body}");
    result(scripting)
}

#[test]
fn endless_scripts_are_killed() {
    let mut scripting = scripting();
    let endless = [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "local function f() while true do pcall(f) end end f()",
        "while true do pcall(pcall, error) end",
        "local f = coroutine.wrap(function() while true do end end) while true do pcall(f) end",
        "while true do coroutine.wrap(function() pcall(function() while true do end end) end)() end",
        "while true do table.sort({1, 2, 3}, function(a, b) return a < b end) end",
        "while true do string.gsub('abc', '.', function() end) end",
        "while true do xpcall(function() while true do end end, function() while true do end end) end",
        "pcall(coroutine.wrap(function() while true do end end)) while true do pcall(function() while true do end end) end",
        "local function f(n) for i = 1, n > 0 and 10 or 0 do coroutine.wrap(f)(n - 1) end end f(30)",
        // Each of these spends minutes or years in one function of C.
        "string.find(string.rep('a', 60), string.rep('a?', 60) .. string.rep('a', 60) .. 'b')",
        "string.gsub(string.rep('a', 1000), string.rep('.-', 10) .. 'b', '')",
        "for _ in string.gmatch(string.rep('(', 1e6), '%b()') do end",
        "string.find(string.rep('a', 2e6), string.rep('a', 1e6) .. 'b', 1, true)",
        "table.insert({}, -2^31 + 1, 1)",
    ];
    for body in endless {
        let reply = kill(&mut scripting, body);
        assert!(reply.starts_with(KILLED) && reply.ends_with(", on @user_script:1.\r\n"), "{body}: {reply}");
        assert_eq!(run(&mut scripting, "return 1"), ":1\r\n");
        // The next script runs without failing at each instruction, and pauses as seldom as before.
        assert_eq!(
            run(&mut scripting, "local n = 0 for i = 1, 100000 do n = n + 1 end return n"),
            ":100000\r\n"
        );
    }
}

#[test]
fn a_script_is_killed_while_it_waits() {
    let mut scripting = scripting();
    for body in ["redis.call('get', 'x')", "while true do pcall(redis.call, 'get', 'x') end"] {
        begin(&mut scripting, body);
        assert!(matches!(scripting.resume(Answer::Go), Wish::Command { .. }));
        assert!(matches!(scripting.resume(Answer::Kill), Wish::Ended));
        assert!(result(&mut scripting).starts_with(KILLED));
    }
}

#[test]
fn a_suspended_script_can_be_dropped() {
    for body in
        ["redis.call('get', 'x')", "while true do pcall(redis.call, 'get', 'x') end", "while true do end"]
    {
        let mut scripting = scripting();
        begin(&mut scripting, body);
        assert!(!matches!(scripting.resume(Answer::Go), Wish::Ended));
    }
    begin(&mut scripting(), "return 1");
}

#[test]
fn others_are_loaded_while_a_script_waits() {
    let mut scripting = scripting();
    for body in [
        "return redis.call('get', 'x')",
        "return coroutine.wrap(function() return redis.call('get', 'x') end)()",
    ] {
        begin(&mut scripting, body);
        assert!(matches!(scripting.resume(Answer::Go), Wish::Command { .. }));
        for i in 0..100 {
            let sha = scripting.load(format!("return {{{i}, '{}'}}", "x".repeat(1000)).as_bytes()).unwrap();
            assert!(scripting.facts(&sha).is_some());
        }
        scripting.load(b"return (").unwrap_err();
        scripting.forget_all();
        let mut value = Reply::default();
        value.bulk(b"value");
        let mut answer = Answer::Reply(&value);
        while !matches!(scripting.resume(answer), Wish::Ended) {
            answer = Answer::Go;
        }
        assert_eq!(result(&mut scripting), "$5\r\nvalue\r\n");
    }
}

#[test]
fn memory_has_a_limit() {
    let mut scripting = scripting();
    let greedy = [
        "local t = {} while true do t[#t + 1] = string.rep('x', 10000) .. #t end",
        "local s = 'x' while true do s = s .. s end",
        "return string.rep('x', 1e9)",
        "local t = {} while true do t = {t} end",
        "local t = {} while true do t[#t + 1] = coroutine.create(function() end) end",
        "local t = {} while true do t[#t + 1] = function() return t end end",
    ];
    for body in greedy {
        let reply = run(&mut scripting, body);
        assert!(
            reply.starts_with("-ERR Error running script ") && reply.ends_with(", not enough memory\r\n"),
            "{reply}"
        );
        assert_eq!(run(&mut scripting, "return #string.rep('x', 1000000)"), ":1000000\r\n");
    }
    let caught = "local t = {} local ok, e = pcall(function() while true do t[#t + 1] = {1, 2, 3} end end) t = nil return e";
    assert_eq!(run(&mut scripting, caught), "$17\r\nnot enough memory\r\n");
    assert!(scripting.memory() < 16 << 20);
}

#[test]
fn garbage_does_not_count_for_the_limit() {
    let mut scripting = scripting();
    // 13 of the 16 MB are in use.
    let kept = "local s, kept = string.rep('x', 1e5), {} for i = 1, 130 do kept[i] = s .. i end";
    for garbage in [
        "for i = 1, 1000 do local _ = s .. -i end",
        "for i = 1, 500000 do local _ = {i} end",
        "for i = 1, 100 do cjson.decode(cjson.encode({s, i})) end",
        "collectgarbage('stop') for i = 1, 1000 do local _ = s .. -i end",
        "for i = 1, 10 do kept = {} for j = 1, 130 do kept[j] = s .. i .. j end end",
    ] {
        assert_eq!(run(&mut scripting, &format!("{kept} {garbage} return #kept")), ":130\r\n", "{garbage}");
        assert!(scripting.memory() < 4 << 20, "the garbage is freed after the script");
    }
}

#[test]
fn a_script_that_catches_its_errors_stays_within_the_limit() {
    let body = "
        local list
        local function grow() while true do list = {list, string.rep('x', 1000) .. tostring(list)} end end
        for i = 1, 30 do pcall(grow) end
        local kilobytes = gcinfo()
        list = nil
        return kilobytes < 20 * 1024";
    let reply = run(&mut scripting(), body);
    assert!(reply == ":1\r\n" || reply.ends_with("not enough memory\r\n"), "{reply}");
}

#[test]
fn the_limit_can_be_changed() {
    let mut scripting = scripting();
    let body = "local s, t = string.rep('x', 1e5), {} for i = 1, 300 do t[i] = s .. i end return #t";
    assert!(run(&mut scripting, body).ends_with("not enough memory\r\n"));
    scripting.set_memory_limit(32 << 20);
    assert_eq!(run(&mut scripting, body), ":300\r\n");
}

#[test]
fn buffers_outside_of_lua_have_the_limit() {
    let mut scripting = scripting();
    let many = "local s, t, u = string.rep('x', 2^16), {}, {} for i = 1, 6000 do t[i] = s end";
    let doubled = "for i = 1, 15 do u = {u, u, u, u, u} end";
    for (work, error) in [
        ("return #cjson.encode(t)", "not enough memory"),
        ("return #cmsgpack.pack(t)", "not enough memory"),
        ("return #struct.pack(string.rep('s', #t), unpack(t))", "not enough memory"),
        (&format!("{doubled} return #cjson.encode(u)"), "not enough memory"),
        ("cjson.encode_sparse_array(false, 0) return #cjson.encode({[2^31 - 1] = 1})", "not enough memory"),
        ("return redis.call('exists', unpack(t))", "The command is too long"),
        ("return t", "not enough memory"),
        ("for i = 1, #t do u[i] = {ok = s} end return u", "not enough memory"),
        ("for i = 1, #t do u[i] = {err = s} end return u", "not enough memory"),
        ("for i = 1, #t do u[i] = {big_number = s} end return u", "not enough memory"),
        (
            "for i = 1, #t do u[i] = {verbatim_string = {format = 'txt', string = s}} end return u",
            "not enough memory",
        ),
        ("return {map = t}", "not enough memory"),
        ("u[1], u[2] = u, u return u", "not enough memory"),
    ] {
        let reply = run(&mut scripting, &format!("{many} {work}"));
        assert!(reply.starts_with("-ERR") && reply.contains(error), "{work}: {:.200}", reply);
        assert_eq!(run(&mut scripting, "return cjson.encode({1})"), "$3\r\n[1]\r\n");
    }

    begin(&mut scripting, &format!("{many} redis.log(0, unpack(t))"));
    loop {
        match scripting.resume(Answer::Go) {
            Wish::Log { text, .. } => break assert_eq!(text.len(), 64 << 10),
            wish => assert!(matches!(wish, Wish::Pause), "{wish:?}"),
        }
    }
}

#[test]
fn a_reply_that_names_one_value_many_times_is_not_copied() {
    let mut scripting = scripting();
    let (value, mut reply) = (std::sync::Arc::new(vec![b'x'; 64 << 20]), Reply::default());
    reply.array(100_000);
    (0..100_000).for_each(|_| reply.bulk_shared(&value));
    begin(&mut scripting, "return redis.call('mget', 'x')");
    assert!(matches!(scripting.resume(Answer::Go), Wish::Command { .. }));
    assert!(matches!(scripting.resume(Answer::Reply(&reply)), Wish::Ended));
    assert!(result(&mut scripting).ends_with(", not enough memory\r\n"));
}

#[test]
fn a_script_is_killed_while_it_writes_much() {
    let mut scripting =
        Scripting::new(Setup { memory_limit: 1 << 30, server: script::Server::redis([7, 2, 4]) });
    for work in ["return u", "cjson.encode(u)", "cmsgpack.pack(u)"] {
        let reply = kill(
            &mut scripting,
            &format!("local u = {{}} for i = 1, 15 do u = {{u, u, u, u, u}} end {work}"),
        );
        assert!(reply.starts_with("-ERR Script killed by user"), "{work}: {reply:.200}");
    }
}

#[test]
fn there_may_be_more_scripts_functions_and_arguments_than_mlua_has_handles() {
    let mut scripting =
        Scripting::new(Setup { memory_limit: 256 << 20, server: script::Server::redis([7, 2, 4]) });
    for number in 0..9000 {
        assert_eq!(run(&mut scripting, &format!("return {number}")), format!(":{number}\r\n"));
    }
    let code =
        "#!lua name=a\nfor i = 1, 9000 do redis.register_function('f' .. i, function() return i end) end";
    assert_eq!(load(&mut scripting, code), Ok("a".to_owned()));
    scripting.begin_function(b"f9000", std::iter::empty(), std::iter::empty(), Protocol::Resp2);
    assert!(matches!(scripting.resume(Answer::Go), Wish::Ended));
    assert_eq!(result(&mut scripting), ":9000\r\n");
    for function in ["log", "sha1hex", "error_reply", "status_reply", "setresp", "set_repl", "debug"] {
        let body = format!(
            "local t = {{}} for i = 1, 7995 do t[i] = '1' end pcall(redis.{function}, unpack(t)) return 1"
        );
        assert_eq!(run(&mut scripting, &body), ":1\r\n", "{function}");
    }
}

#[test]
fn what_a_library_registers_has_the_limit() {
    let code = "#!lua name=a\nlocal s = ('x'):rep(2^20) for i = 1, 100 do
        redis.register_function{function_name = 'f' .. i, callback = redis.log, description = s} end";
    let error = load(&mut scripting(), code).unwrap_err();
    assert_eq!(&*error.text(), b"Error registering functions: ERR not enough memory");
}

/// The replies are those of Debian's Redis 7.0.15. The reference passes the line ends on, which breaks the protocol.
#[test]
fn an_error_of_a_script_has_blanks_for_line_ends() {
    for (body, reply) in [
        (r"error('a\r\nb')", "-ERR user_script:1: a  b script: 9651526a9f202dabbb853951a21a9aa00e6d7e2e"),
        (r"error({err='a\r\nb'})", "-a  b script: 395169d0f7980ab3a9b6c9c08f3f3ef78d1f7caf"),
        (r"error({err='MY a\nb', other=1})", "-MY a b script: 8ef9add56690f8c9276a04b3bd5d1f53b5719a71"),
    ] {
        assert_eq!(run(&mut scripting(), body), format!("{reply}, on @user_script:1.\r\n"));
    }
}

#[test]
fn a_reply_that_does_not_fit_is_an_error() {
    let mut scripting = scripting();
    let mut value = Reply::default();
    value.bulk(&vec![b'x'; 20 << 20]);
    begin(&mut scripting, "return redis.call('get', 'x')");
    assert!(matches!(scripting.resume(Answer::Go), Wish::Command { .. }));
    assert!(matches!(scripting.resume(Answer::Reply(&value)), Wish::Ended));
    assert!(result(&mut scripting).ends_with(", not enough memory\r\n"));
    assert_eq!(run(&mut scripting, "return 1"), ":1\r\n");
}

#[test]
fn deep_values_and_long_patterns_end_in_errors() {
    let mut scripting = scripting();
    let deep = run(&mut scripting, "local t = {} for i = 1, 20000 do t = {t} end return t");
    assert!(deep.starts_with("*1\r\n*1\r\n") && deep.ends_with("-ERR reached lua stack limit\r\n"));
    for pattern in ["a?", "a*", "a-", "[a]?", "%a?"] {
        let body = format!("return string.find(string.rep('a', 20000), string.rep('{pattern}', 8000))");
        assert_eq!(run(&mut scripting, &body), ":1\r\n");
    }
    let calls =
        ["find(s, p)", "match(s, p, 1, true)", "gmatch(s, p)()", "gsub(s, p, '')", "gsub(s, p, '', 1)"];
    for call in calls {
        let body = format!("local s, p = string.rep('a', 1e6), string.rep('a?', 1e6) return (string.{call})");
        let long = run(&mut scripting, &body);
        assert!(long.starts_with("-ERR user_script:1: pattern too complex"), "{call}: {long}");
    }
    // Only the depth of the search counts, not the length of the pattern.
    assert_eq!(run(&mut scripting, "return string.find('x', string.rep('a?', 1e5))"), ":1\r\n");
    let ordinary = "local s = string.rep('a.', 20000) return string.find(s..'b', s, 1, true)";
    assert_eq!(run(&mut scripting, ordinary), ":1\r\n");
}

#[test]
fn huge_ranges_of_unpack_are_errors() {
    let mut scripting = scripting();
    for range in ["0, 2^31 - 1", "-2, 2^31 - 1", "-2^31, 2^31 - 1", "-2^31, 0", "1, 8001"] {
        let reply = run(&mut scripting, &format!("return {{unpack({{1, 2, 3}}, {range})}}"));
        assert!(reply.contains("too many results to unpack"), "{range}: {reply}");
    }
    for index in ["-2^31", "2^31 - 1"] {
        assert_eq!(
            run(&mut scripting, &format!("return unpack({{[{index}] = 7}}, {index}, {index})")),
            ":7\r\n"
        );
    }
}

#[test]
fn the_name_of_a_chunk_outlives_a_collection_in_its_reader() {
    let body = "
        local calls, kept = 0, {}
        return select(2, load(function()
            calls = calls + 1
            if calls ~= 2 then return nil end
            collectgarbage()
            for i = 1000, 3000 do kept[#kept + 1] = '=no' .. i end
            return 'not lua'
        end))";
    let reply = run(&mut scripting(), body);
    assert!(reply.contains("\r\n(load):1:"), "{reply}");
}

#[test]
fn work_on_large_values_brings_the_next_pause_nearer() {
    let mut scripting = scripting();
    for work in [
        "local _ = s .. 'x'",
        "local _ = s:upper()",
        "table.concat(t)",
        "table.maxn(t)",
        "collectgarbage()",
        "redis.sha1hex(s)",
        "cjson.decode(json)",
        "pcall(cjson.decode, s)",
        "cmsgpack.unpack(packed)",
        "pcall(cjson.encode, {s, type})",
        "cmsgpack.pack(s)",
        "struct.size(s)",
        "struct.unpack(blanks, '')",
        "pcall(struct.unpack, 's', s)",
        "pcall(struct.pack, 'si99', s)",
        "loadstring(blanks)",
        "local _ = s < s",
    ] {
        let prepare = "local s, t = string.rep('x', 1e6), {} for i = 1, 20000 do t[i] = '' end
            local json, packed, blanks = cjson.encode(t), cmsgpack.pack(t), string.rep(' ', 1e5)";
        begin(&mut scripting, &format!("{prepare} redis.call('ping') for i = 1, 20 do {work} end"));
        while !matches!(scripting.resume(Answer::Go), Wish::Command { .. }) {}
        let mut pong = Reply::default();
        pong.simple("PONG");
        let (mut answer, mut pauses) = (Answer::Reply(&pong), 0);
        while matches!(scripting.resume(answer), Wish::Pause) {
            (answer, pauses) = (Answer::Go, pauses + 1);
        }
        assert!(pauses >= 20, "{work}: {pauses} pauses");
        assert_eq!(result(&mut scripting), "$-1\r\n");
    }
}

#[test]
fn wishes_tell_what_the_script_wants() {
    let mut scripting = scripting();
    begin(
        &mut scripting,
        "redis.log(redis.LOG_WARNING, 'a', 2) redis.set_repl(redis.REPL_AOF) redis.setresp(3) return redis.call('get', 1.5)",
    );
    match scripting.resume(Answer::Go) {
        Wish::Log { level, text } => assert_eq!((level, text), (LogLevel::Warning, &b"a 2"[..])),
        other => panic!("{other:?}"),
    }
    match scripting.resume(Answer::Go) {
        Wish::Replicate(to) => assert_eq!(to, Replicate { to_file: true, to_replicas: false }),
        other => panic!("{other:?}"),
    }
    match scripting.resume(Answer::Go) {
        Wish::Command { args, protocol } => {
            assert_eq!((&args[0], &args[1], protocol), (&b"get"[..], &b"1.5"[..], Protocol::Resp3));
        }
        other => panic!("{other:?}"),
    }
    assert!(matches!(scripting.resume(Answer::Refused(b"-READONLY You can't")), Wish::Ended));
    let mut reply = Reply::default();
    assert!(scripting.write_result(&mut reply), "the error was counted when the command has failed");
    assert!(reply.to_vec().starts_with(b"-READONLY You can't script: "));
}

#[test]
fn a_library_is_loaded_whole_or_not_at_all() {
    let mut scripting = scripting();
    let mut load = |code: &str, replace: bool| {
        scripting.begin_library(code.as_bytes(), replace).and_then(|()| {
            while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
            scripting.end_library()
        })
    };
    let text = |error: script::LoadError| String::from_utf8(error.text().to_vec()).unwrap();
    assert_eq!(load("#!lua name=a\nredis.register_function('f', redis.log)", false), Ok("a".to_owned()));
    let again =
        "#!lua name=a\nredis.register_function('f', redis.log) redis.register_function('g', redis.log)";
    assert_eq!(text(load(again, false).unwrap_err()), "Library 'a' already exists");
    assert_eq!(load(again, true), Ok("a".to_owned()));
    let other =
        "#!lua name=b\nredis.register_function('h', redis.log) redis.register_function('F', redis.log)";
    assert_eq!(text(load(other, false).unwrap_err()), "Function F already exists");
    load("#!lua name=a\nredis.register_function('i', redis.log) x = 1", true).unwrap_err();

    let names = |scripting: &Scripting| {
        let functions = scripting.libraries().flat_map(|library| &library.functions);
        functions.map(|function| function.name.clone()).collect::<Vec<_>>()
    };
    assert_eq!(names(&scripting), ["f", "g"]);
    assert!(scripting.function(b"G").is_some() && scripting.function(b"h").is_none());
    assert!(
        scripting.retain_libraries(|it| it.name != "a") && !scripting.retain_libraries(|it| it.name != "a")
    );
    assert!(scripting.function(b"f").is_none());
}

#[test]
fn the_code_of_a_library_is_killed_when_it_takes_too_long() {
    let mut scripting = scripting();
    scripting.begin_library("#!lua name=a\nwhile true do end".as_bytes(), false).unwrap();
    assert!(matches!(scripting.resume(Answer::Go), Wish::Pause));
    assert!(matches!(scripting.resume(Answer::Kill), Wish::Ended));
    let error = scripting.end_library().unwrap_err();
    assert_eq!(&*error.text(), b"Error registering functions: ERR FUNCTION LOAD timeout");
    assert_eq!(run(&mut scripting, "return 1"), ":1\r\n");
}

#[test]
fn scripts_leave_no_garbage_behind() {
    let mut scripting = scripting();
    run(&mut scripting, "return #{KEYS, ARGV}");
    let start = scripting.memory();
    for _ in 0..10_000 {
        assert_eq!(run(&mut scripting, "return #{KEYS, ARGV}"), ":2\r\n");
    }
    assert!(scripting.memory() < start + 1000);
}

#[test]
fn scripts_that_no_longer_fit_are_compiled_again() {
    let mut scripting = scripting();
    let body = |number: usize| format!("local t = {{{}}} return {number}", "'a', {}, ".repeat(2000));
    let shas: Vec<_> = (0..500).map(|i| scripting.load(body(i).as_bytes()).expect("there is room")).collect();
    for (i, sha) in shas.iter().enumerate() {
        scripting.begin(sha, std::iter::empty(), std::iter::empty(), Protocol::Resp2);
        while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
        assert_eq!(result(&mut scripting), format!(":{i}\r\n"));
    }
}

#[test]
fn scripts_and_libraries_find_the_names_of_valkey() {
    let mut scripting = scripting();
    let text = "server.SERVER_NAME .. ' ' .. server.VALKEY_VERSION .. ' ' .. server.VALKEY_VERSION_NUM";
    let expected = "$18\r\nredis 7.2.4 459268\r\n";
    assert_eq!(run(&mut scripting, &format!("return {text}")), expected);
    let code =
        format!("#!lua name=a\nlocal t = {text} server.register_function('f', function() return t end)");
    assert_eq!(load(&mut scripting, &code), Ok("a".to_owned()));
    scripting.begin_function(b"f", std::iter::empty(), std::iter::empty(), Protocol::Resp2);
    assert!(matches!(scripting.resume(Answer::Go), Wish::Ended));
    assert_eq!(result(&mut scripting), expected);
}
