//! Compares the libraries with those of Redis: the same Lua code runs there, by EVAL, and here. All results and errors
//! must be equal, byte for byte, and also the order in which `pairs` visits the tables that the libraries make.
//!
//! `tests/corpus.lua` has the chosen cases. The random ones follow from their seeds.

mod generator;

use std::fmt::Write;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::process::cpu_time;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::reply::quoted;
use ringslot_tests::server::{Server, Setup, TempDir};

use generator::{json, lua_value, mutate, number};

/// Returns all results of a call as one string. Numbers have all their digits.
const SHOW: &str = r#"
local function shown(value)
    local kind = type(value)
    if kind == 'string' then return string.format('%q', value) end
    if kind == 'number' then return string.format('%.17g', value) end
    if kind == 'function' or kind == 'thread' then return kind end
    if kind ~= 'table' then return tostring(value) end
    local parts, ordered = {}, true
    for key, member in pairs(value) do
        parts[#parts + 1] = shown(key) .. '=' .. shown(member)
        ordered = ordered and type(key) ~= 'table'
    end
    -- The place of a table as a key depends on its address.
    if not ordered then table.sort(parts) end
    return '{' .. table.concat(parts, ',') .. '}'
end
local function show(...)
    local parts = {...}
    for i = 1, select('#', ...) do parts[i] = shown((select(i, ...))) end
    return table.concat(parts, '; ') .. '\n'
end
"#;

/// The allocator of the server, so that measurements here tell of it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A Redis server, and Lua with the libraries.
struct Pair {
    client: Client,
    lua: mlua::Lua,
    _server: Server,
}

impl Pair {
    fn start() -> Pair {
        let server = Setup::of(&Program::reference()).start();
        let lua = mlua::Lua::new();
        super::install(&lua).expect("the libraries can be installed");
        Pair { client: server.client(), lua, _server: server }
    }

    /// Runs code on both, with arguments in ARGV. Returns the two results. An error is a result too.
    fn run(&mut self, code: &str, arguments: &[Vec<u8>]) -> (Vec<u8>, Vec<u8>) {
        let code = format!("{SHOW}{code}");
        let mut command = vec![b"EVAL".to_vec(), code.clone().into_bytes(), b"0".to_vec()];
        command.extend_from_slice(arguments);
        let expected = match self.client.call(&command) {
            ringslot_tests::reply::Value::Bulk(bytes) => bytes,
            other => format!("{other:?}").into_bytes(),
        };
        let strings: Vec<mlua::LuaString> =
            arguments.iter().map(|bytes| self.lua.create_string(bytes).unwrap()).collect();
        self.lua.globals().set("ARGV", strings).unwrap();
        let found = match self.lua.load(&code).set_name("@user_script").eval::<mlua::LuaString>() {
            Ok(text) => text.as_bytes().to_vec(),
            Err(error) => error.to_string().into_bytes(),
        };
        (expected, found)
    }

    /// Runs code on both, and panics if the results differ.
    #[track_caller]
    fn check(&mut self, code: &str, arguments: &[Vec<u8>]) {
        let (expected, found) = self.run(code, arguments);
        if expected == found {
            return;
        }
        // Each line belongs to one argument, unless a string has line breaks.
        let difference = difference(&expected, &found);
        let line =
            found.iter().zip(&expected).take_while(|(a, b)| a == b).filter(|(a, _)| **a == b'\n').count();
        let near: Vec<String> =
            arguments.iter().skip(line.saturating_sub(1)).take(3).map(|a| quoted(a, 500)).collect();
        panic!("{difference}\nnear the arguments {near:#?}");
    }
}

/// Describes the first difference of two texts.
fn difference(expected: &[u8], found: &[u8]) -> String {
    let at = expected.iter().zip(found).take_while(|(a, b)| a == b).count();
    let part = |text: &[u8]| quoted(&text[at.saturating_sub(60).min(text.len())..], 240);
    format!("at byte {at}:\n  Redis:    {}\n  Ringslot: {}", part(expected), part(found))
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn the_corpus_gives_the_same_results_as_in_redis() {
    let mut pair = Pair::start();
    let mut differences = String::new();
    for line in include_str!("tests/corpus.lua").lines() {
        if line.is_empty() || line.starts_with("--") {
            continue;
        }
        let (expected, found) = pair.run(&format!("return show(pcall(function() return {line} end))"), &[]);
        if expected != found {
            writeln!(differences, "{line}\n{}", difference(&expected, &found)).unwrap();
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_values_are_encoded_as_in_redis() {
    let mut pair = Pair::start();
    for seed in 0..20 {
        let mut random = Random::new(seed);
        let values: Vec<Vec<u8>> =
            (0..100).map(|_| format!("return {}", lua_value(&mut random, 3)).into_bytes()).collect();
        pair.check(
            r"
            local results = {}
            for i, text in ipairs(ARGV) do
                local value = loadstring(text)()
                local _, packed = pcall(cmsgpack.pack, value, i)
                local encoded, json = pcall(cjson.encode, value)
                results[i] = show(packed, pcall(cmsgpack.unpack, packed)) .. show(json, encoded and cjson.decode(json))
            end
            return table.concat(results)",
            &values,
        );
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_texts_are_decoded_as_in_redis() {
    let mut pair = Pair::start();
    for seed in 0..30 {
        let mut random = Random::new(seed);
        let texts: Vec<Vec<u8>> = (0..200)
            .map(|_| {
                let mut text = json(&mut random, 4).into_bytes();
                mutate(&mut random, &mut text);
                text
            })
            .collect();
        pair.check(
            r"
            local results = {}
            for i, text in ipairs(ARGV) do results[i] = show(pcall(cjson.decode, text)) end
            return table.concat(results)",
            &texts,
        );
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_bytes_are_unpacked_as_in_redis() {
    let mut pair = Pair::start();
    for seed in 0..30 {
        let mut random = Random::new(seed);
        let texts: Vec<Vec<u8>> = (0..200)
            .map(|_| {
                let length = random.below(30);
                // Small lengths and known forms make longer values than bytes of all kinds.
                let byte = |random: &mut Random| match random.below(3) {
                    0 => random.next_u64() as u8,
                    1 => 0xc0 | random.below(32) as u8,
                    _ => 0x80 | random.below(0x30) as u8 & 0x33,
                };
                (0..length).map(|_| byte(&mut random)).collect()
            })
            .collect();
        pair.check(
            r"
            local results = {}
            -- With its own checks on, Lua aborts if a function returns more than 20 values directly to `pcall`.
            local function shown(text) return show(cmsgpack.unpack(text)) end
            for i, text in ipairs(ARGV) do
                results[i] = show(pcall(shown, text)) .. show(pcall(cmsgpack.unpack_limit, text, 2, i % 3))
            end
            return table.concat(results)",
            &texts,
        );
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_numbers_are_treated_as_in_redis() {
    let mut pair = Pair::start();
    for seed in 0..20 {
        let mut random = Random::new(seed);
        let numbers: Vec<Vec<u8>> = (0..400).map(|_| number(&mut random).to_le_bytes().to_vec()).collect();
        pair.check(
            r"
            local results, json = {}, cjson.new()
            json.encode_invalid_numbers(true)
            local function all(i, a, b)
                json.encode_number_precision(i % 14 + 1)
                local short = json.encode(a)
                json.encode_number_precision(14)
                local long = json.encode({x = a, [a] = 1})
                return show(a, short, long, pcall(json.decode, long), cjson.decode(string.format('%.17g', a)) == a,
                    cmsgpack.pack(a), cmsgpack.unpack(cmsgpack.pack(a))) ..
                    show(struct.pack('bBhHiIlLfd>i5I7', a, a, a, a, a, a, a, a, a, a, a, a)) ..
                    show(bit.tobit(a), bit.bnot(a), bit.band(a, b), bit.bor(a, b), bit.bxor(a, b), bit.bswap(a),
                    bit.lshift(a, i), bit.rshift(a, i), bit.arshift(a, i), bit.rol(a, i), bit.ror(a, i),
                    bit.tohex(a, i % 20 - 10))
            end
            for i, bytes in ipairs(ARGV) do
                local a = struct.unpack('d', bytes)
                if a ~= a then a = 5 end
                results[i] = all(i, a, i * 12345678)
            end
            return table.concat(results)",
            &numbers,
        );
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_formats_are_treated_as_in_redis() {
    let mut pair = Pair::start();
    for seed in 0..30 {
        let mut random = Random::new(seed);
        let formats: Vec<Vec<u8>> = (0..200)
            .map(|_| {
                let options = [
                    "b", "B", "h", "H", "l", "L", "T", "i", "I", "f", "d", "x", "c", "s", ">", "<", "!", " ",
                    "z", "%",
                ];
                let mut format = String::new();
                for _ in 0..random.below(10) {
                    let rare = random.one_in(10);
                    format += options[random.below(if rare { 20 } else { 18 })];
                    if random.one_in(3) {
                        write!(format, "{}", random.below(if rare { 40 } else { 10 })).unwrap();
                    }
                }
                format.into_bytes()
            })
            .collect();
        pair.check(
            r"
            local results, bytes = {}, ''
            for i = 1, 50 do bytes = bytes .. string.char(i * 37 % 256, i % 5, 0, 200) end
            for i, format in ipairs(ARGV) do
                results[i] = show(pcall(struct.size, format)) .. show(pcall(struct.unpack, format, bytes, i % 9 + 1)) ..
                    show(pcall(struct.pack, format, i, '12345678901', -i, 3.7, '99', 5, 6, 7, 8, 9, 10))
            end
            return table.concat(results)",
            &formats,
        );
    }
}

#[test]
fn tohex_takes_the_smallest_number_of_digits() {
    // Redis before 7.2 crashes here, so the corpus cannot have this case.
    let lua = mlua::Lua::new();
    super::install(&lua).unwrap();
    let digits: String = lua.load("return bit.tohex(65535, -2147483648)").eval().unwrap();
    assert_eq!(digits, "0000FFFF");
}

#[test]
fn finalizers_may_call_the_libraries_that_caused_them() {
    let lua = mlua::Lua::new();
    super::install(&lua).unwrap();
    let count: i32 = lua
        .load(
            r#"
            local round, count, failures, failed = 0, 0, 0, false
            collectgarbage('setpause', 100)
            local function finalizer()
                count = count + 1
                cjson.encode({string.rep('x', 10000), {2}})
                cjson.decode('["' .. string.rep('\\n', 10000) .. '",[[1]]]')
                cmsgpack.unpack(cmsgpack.pack({1, {{string.rep('x', 10000)}}}))
                struct.pack('s', string.rep('x', 10000))
                if round > 2500 and count % 7 == 0 then
                    failed = true
                    error('a finalizer failed')
                end
            end
            -- Whatever allocates may run a finalizer, so all of that is in this function.
            local function work(i)
                getmetatable(newproxy(true)).__gc = finalizer
                assert(cjson.encode({i, {'a' .. i}}) == '[' .. i .. ',["a' .. i .. '"]]')
                assert(cjson.decode('{"a":["x\\n' .. i .. '",[{}]]}').a[1] == 'x\n' .. i)
                assert(cmsgpack.unpack(cmsgpack.pack({i, {'b' .. i}}))[2][1] == 'b' .. i)
                assert(struct.pack('>I4s', i, 'c' .. i) == struct.pack('>I4', i) .. 'c' .. i .. '\0')
            end
            for i = 1, 5000 do
                round = i
                local fine, message = pcall(work, i)
                if not fine then
                    assert(message:find('a finalizer failed'), message)
                    failures = failures + 1
                end
                -- After a failure, Lua collects nothing until its memory has doubled.
                while failed do
                    failed = false
                    pcall(collectgarbage)
                end
            end
            assert(failures > 10, failures)
            return count"#,
        )
        .eval()
        .unwrap();
    assert!(count > 1000, "{count}");
}

#[test]
fn the_libraries_work_after_memory_ran_out() {
    let lua = mlua::Lua::new();
    super::install(&lua).unwrap();
    let run = |code: &str| lua.load(code).exec().unwrap();
    run(r"
        text, packed = '[' .. string.rep('[1],', 49999) .. '[1]]', '\221\0\0\195\80' .. string.rep('\145\1', 50000)
        value = {}
        for i = 1, 50000 do value[i] = 'x' end");
    lua.gc_collect().unwrap();
    lua.set_memory_limit(lua.used_memory() + 100_000).unwrap();
    run("
        for _ = 1, 3 do
            for call, argument in pairs({[cjson.encode] = value, [cjson.decode] = text, [cmsgpack.unpack] = packed}) do
                local fine, message = pcall(call, argument)
                -- Lua 5.1 does not collect garbage when memory runs out.
                collectgarbage()
                assert(not fine and message == 'not enough memory', message)
            end
        end");
    lua.set_memory_limit(0).unwrap();
    run("
        assert(#cjson.encode(value) == 200001 and #cjson.decode(text) == 50000)
        assert(#cmsgpack.unpack(packed) == 50000 and #cmsgpack.pack(value) == 100003)");
}

#[test]
fn a_library_works_while_lua_ends() {
    let directory = TempDir::new("libraries");
    let proof = directory.path().join("proof");
    let lua = mlua::Lua::new();
    super::install(&lua).unwrap();
    lua.globals().set("proof", proof.to_str().unwrap()).unwrap();
    // Lua finalizes the latest values first. So the new library has lost its buffers when the finalizer runs.
    lua.load(
        r#"
        proxy = newproxy(true)
        late = cjson.new()
        getmetatable(proxy).__gc = function()
            for i = 1, 100 do
                assert(late.decode('["\\n' .. i .. '"]')[1] == '\n' .. i)
                assert(late.encode({i}) == '[' .. i .. ']')
            end
            io.open(proof, 'w'):close()
        end
        assert(late.encode({string.rep('x', 1000)}))"#,
    )
    .exec()
    .unwrap();
    drop(lua);
    assert!(proof.is_file(), "the finalizer failed");
}

#[test]
fn no_bytes_make_the_readers_panic() {
    let lua = mlua::Lua::new();
    super::install(&lua).unwrap();
    let run: mlua::Function = lua
        .load(
            "local text = ...
            pcall(function()
                local value = cjson.decode(text)
            end)
            pcall(function()
                local value = cmsgpack.unpack(text)
            end)
            pcall(function()
                local value = struct.unpack(text, text)
            end)
            pcall(struct.pack, text, 1, 2, text, 4, text)",
        )
        .into_function()
        .unwrap();
    let mut random = Random::new(1);
    for _ in 0..100_000 {
        let length = random.below(40);
        let mask = *random.pick(&[0xff, 0x7f, 0xbf, 0x9f]);
        let bytes: Vec<u8> = (0..length).map(|_| random.next_u64() as u8 & mask).collect();
        run.call::<()>(lua.create_string(&bytes).unwrap()).unwrap();
    }
}

/// Prints how long calls take on both. `cargo test --release -p ringslot-script -- --ignored --nocapture speed`
#[test]
#[ignore = "is a measurement, for a release build"]
fn speed_compared_with_redis() {
    let mut pair = Pair::start();
    let code = include_str!("tests/speed.lua");
    let server = pair._server.pid();
    let this = std::process::id();
    for (work, calls) in [
        ("encode JSON", 200_000),
        ("decode JSON", 200_000),
        ("encode", 100_000),
        ("decode", 100_000),
        ("pack", 500_000),
        ("unpack", 2_000_000),
        ("unpack array", 500_000),
        ("small encode", 2_000_000),
        ("small decode", 2_000_000),
        ("struct", 2_000_000),
        ("bit", 10_000_000),
    ] {
        let arguments = [work.to_string(), calls.to_string()];
        let mut command = vec!["EVAL", code, "0"];
        command.extend(arguments.iter().map(String::as_str));
        pair.lua.globals().set("ARGV", arguments.clone()).unwrap();
        let function = pair.lua.load(code).into_function().unwrap();
        // The machine may be busy, so only processor time counts, and the best of some runs.
        let mut best = [Duration::MAX; 2];
        for _ in 0..4 {
            let start = cpu_time(server);
            pair.client.call(&command);
            best[0] = best[0].min(cpu_time(server) - start);
            let start = cpu_time(this);
            function.call::<()>(()).unwrap();
            best[1] = best[1].min(cpu_time(this) - start);
        }
        let [redis, ours] = best.map(|time| (time / calls).as_nanos());
        println!(
            "{work:>13}: Redis {redis:6} ns, here {ours:6} ns, {:.2} times as fast",
            redis as f64 / ours as f64
        );
    }
}
