//! Which libraries may keep state in their variables.

use resp::{Protocol, Reply};
use script::{Answer, Scripting, Setup, Wish};

/// The variables and helpers of the libraries. `T.row` and `T[1]` are the same table as `ROW`.
const HEAD: &str = "#!lua name=l
    local TTL, PREFIX, FIELDS, ROW = 60 * 60, 'user' .. ':', {'a', 'b'}, {n = 0}
    local T, M, n, log = {ROW, row = ROW, ttl = 5, fields = FIELDS}, {}, 0, redis.log
    local letters = ('abc'):gmatch('.')
    local function key(id) return PREFIX .. id end
    local function factorial(i) return i < 2 and 1 or i * factorial(i - 1) end
    local function bump(t) t.n = t.n + 1 end
    local function counter() local i = 0 return function() i = i + 1 return i end end
    local count = counter()
    local function global() return x end
    local loop = {} loop.loop = loop
    function M.twice(i) return 2 * i end
    function M.count() n = n + 1 return n end
    function M:bump() self.n = (self.n or 0) + 1 return self.n end";

/// Loads a library with a function that has this body. Returns the verdict, and the replies of two calls.
fn judge(body: &str) -> (bool, [String; 2]) {
    let mut scripting =
        Scripting::new(Setup { memory_limit: 64 << 20, server: script::Server::redis([7, 2, 4]) });
    let code = format!("{HEAD} redis.register_function('f', function(keys, ...) {body} end)");
    scripting.begin_library(code.as_bytes(), false).expect(body);
    while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
    scripting.end_library().expect(body);
    let replies = [(); 2].map(|()| {
        scripting.begin_function(b"f", std::iter::empty(), std::iter::empty(), Protocol::Resp2);
        while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
        let mut reply = Reply::default();
        scripting.write_result(&mut reply);
        String::from_utf8(reply.to_vec()).expect("text")
    });
    assert!(!replies[0].starts_with('-'), "{body}: {replies:?}");
    (scripting.function(b"f").expect("it is registered").keeps_state, replies)
}

#[track_caller]
fn assert_keeps_state(body: &str) {
    let (keeps_state, [first, second]) = judge(body);
    assert_ne!(first, second, "this function changes nothing: {body}");
    assert!(keeps_state, "{body}");
}

#[test]
fn constants_and_helpers_are_no_state() {
    for body in [
        "return 1",
        "log(redis.LOG_DEBUG, n) return {key(TTL), factorial(5)}",
        "local t = {n = 1} bump(t) return t.n",
        "local own = counter() return own() + own()",
        "local sum = 0 local function add(i) sum = sum + i end add(T.ttl) add(#FIELDS) return sum",
        "return {T.ttl, T.row.n, T[1].n, T.fields[#T.fields], ROW[keys[1] or 'n']}",
        "local row = keys[1] and T[keys[1]] or T.row if row and row ~= T then return row.n end",
        "local t = {} for i, field in ipairs(FIELDS) do t[field] = i end return tostring(keys or t):sub(1, 5)",
        "local t = {} for name, row in pairs(T) do if type(row) == 'table' then t[#t + 1] = row.n end end return t",
        "for name, value in next, ROW do return {name, value} end",
        "return {key(unpack(FIELDS)), table.concat(T.fields, ','), cjson.encode(ROW), next(ROW)}",
        "local t = {2, 1} table.sort(t, function(a, b) return FIELDS[a] < FIELDS[b] end) return t",
        "for i = 1, 2 do local j = i pcall(function() return j end) end local row = T.row return row.n",
        "return cjson.encode(setmetatable({}, {__index = function(_, name) return ROW[name] end}))",
    ] {
        let (keeps_state, [first, second]) = judge(body);
        assert!(!keeps_state && first == second, "{body}");
    }
}

#[test]
fn assigned_variables_and_changed_functions_are_state() {
    for body in [
        "n = n + 1 return n",
        "pcall(function() return (function() n = n + 1 end)() end) return n",
        "return count()",
        "return M.count()",
        "return M:bump()",
        "return letters()",
        "loop.loop.n = (loop.n or 0) + 1 return loop.n",
        "local is_set = pcall(global) setfenv(global, {}) return is_set",
        "local is_set = pcall(global) _G['set' .. 'fenv'](global, {}) return is_set",
        "local is_set = pcall(global) getfenv().setfenv(global, {}) return is_set",
        "local is_set = pcall(global) loadstring('return setfenv')()(global, {}) return is_set",
        "table.insert(FIELDS, 'c') return #FIELDS",
        "return table.remove(T.fields)",
    ] {
        assert_keeps_state(body);
    }
}

#[test]
fn each_way_to_a_table_meets_each_way_to_change_it() {
    let ways = [
        "local t = ROW",
        "local t = T.row",
        "local t = T[1]",
        "local name = 'row' local t = T[name]",
        "local row = ROW local t = row or 1",
        "local row = ROW local t = keys[1] or row",
        "local t = FIELDS if not keys[1] then t = ROW end",
        "local t = ROW t = keys and (function(row) return row end)(t)",
        "local t, u = {}, {} for i = 1, 2 do t, u = u, ROW end",
        "local t for _, row in ipairs(T) do t = row end",
        "local t for name, row in pairs(T) do if name == 'row' then t = row end end",
        "local t for name, row in next, T do if name == 'row' then t = row break end end",
        "local t for row in unpack, T do t = row break end",
        "local t repeat local row = ROW t = row until pcall(function() return row end)",
        "local _, t = pairs(ROW)",
        "local t = select(2, ipairs(ROW))",
        "local _, t = next(T)",
        "local t = unpack(T)",
        "local t = ({ROW})[1]",
        "local t = ({row = ROW}).row",
        "local t = next({[ROW] = 1})",
        "local t = (function() return ROW end)()",
        "local t; (function() t = ROW end)()",
        "local row local function get() return row end row = ROW local t = get()",
        "local a, t = 1, ROW a = ...",
        "local _, t = pcall(function() error(ROW) end)",
        "local t = coroutine.wrap(function() coroutine.yield(ROW) end)()",
        "local t = setmetatable({}, {__index = function(_, row) return row end})[ROW]",
        "local t = setmetatable({}, {__add = function(_, row) return row end}) + ROW",
        "local t = ROW .. setmetatable({}, {__concat = function(row) return row end})",
        "local read = type pcall(function() read = assert end) local t = read(ROW)",
        "local read = keys[1] and type or assert local t = read(ROW)",
    ];
    let changes = [
        "t.n = t.n + 1",
        "bump(t)",
        "rawset(t, 'n', t.n + 1)",
        "pcall(function() t.n = t.n + 1 end)",
        "for _ in bump, t do end",
        "for _ in function(_, row) bump(row) end, 1, t do end",
        "setmetatable({}, {__newindex = t}).n = t.n + 1",
    ];
    for way in ways {
        changes.iter().for_each(|change| assert_keeps_state(&format!("{way}; {change} return ROW.n")));
    }
}

#[test]
fn large_libraries_are_judged() {
    let mut scripting =
        Scripting::new(Setup { memory_limit: 64 << 20, server: script::Server::redis([7, 2, 4]) });
    for (last, keeps_state) in [("return n", false), ("n = 1", true)] {
        let code = format!(
            "#!lua name=l\nlocal n, rows = 0, {{}} local f = function() {last} end
            for i = 1, 10000 do local g = f f = function() return g() end rows[i] = {{i}} end
            redis.register_function('f', function() return f() + rows[1][1] end)"
        );
        scripting.begin_library(code.as_bytes(), true).expect("it compiles");
        while !matches!(scripting.resume(Answer::Go), Wish::Ended) {}
        scripting.end_library().expect("it runs");
        assert_eq!(scripting.function(b"f").map(|facts| facts.keeps_state), Some(keeps_state));
    }
}
