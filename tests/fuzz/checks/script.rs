//! Runs any text as a script or as a library. It gives one whole reply, keeps the limit of memory, and leaves Lua usable.
//!
//! Few random texts compile. So each byte from 0x80 on stands for a piece of Lua, which lets a fuzzer reach the libraries.

use resp::{Protocol, Reply};
use script::{Answer, Scripting, Setup, Wish};

const MEMORY: usize = 2 << 20;
/// A script is killed after this many commands and pauses.
const WISHES: usize = 40;

/// The pieces, with `|` between them. `a`, `b` and `f` are declared before each script.
const PIECES: &str = "a=|b=|a|b|f|(|)|,|{|}|[|]|..|#|(a)|(b)|(a,b)|(b,a)|(f)|(f,a)|(a,f)|(a,b,f)|(a,|(b,|a[b]=|return |local |\
    function(...) | end |for i=1,9 do |while a do |if a then |...|nil |true |0|1|-1|2^31|-2^31|2^31-1|2^53|1e5|0/0|1/0|''|'%b()'|\
    'a?'|'(.-)'|'%s'|'%q'|'i4c0s'|'[[1]]'|{a,a}|{err=b}|{ok=b}|{map=a}|{set=a}|{double=1}|{__index=f}|{__mode='kv'}|_G|KEYS|ARGV|\
    pcall|xpcall|error|unpack|select|next|pairs|tostring|tonumber|load|loadstring|setfenv|getfenv|setmetatable|getmetatable|rawset|\
    collectgarbage|coroutine.wrap|coroutine.create|coroutine.resume|coroutine.yield|string.rep|string.find|string.gsub|\
    string.gmatch|string.format|string.byte|string.sub|string.dump|table.concat|table.insert|table.remove|table.sort|table.foreach|\
    math.random|cjson.encode|cjson.decode|cjson.new|cjson.encode_sparse_array|cjson.encode_max_depth|cmsgpack.pack|cmsgpack.unpack|\
    cmsgpack.unpack_limit|struct.pack|struct.unpack|struct.size|bit.tohex|redis.call|redis.pcall|redis.log|redis.sha1hex|\
    redis.setresp|redis.error_reply|redis.register_function|'f'";
const DECLARATIONS: &[u8] = b"local a, b, f = {1, 'x', {}}, 'text', function(...) return ... end ";

/// Checks one input. If it begins with `#`, the rest is the code of a library, whose function `f` is called.
pub fn check(input: &[u8]) {
    let mut scripting =
        Scripting::new(Setup { memory_limit: MEMORY, server: script::Server::redis([7, 2, 4]) });
    let inputs = || [&b"key"[..]].into_iter();
    if let Some(input) = input.strip_prefix(b"#") {
        if scripting.begin_library([b"#!lua name=l\n", &expand(input)[..]].concat(), false).is_ok() {
            run(&mut scripting);
            if scripting.end_library().is_ok() && scripting.function(b"f").is_some() {
                scripting.begin_function(b"f", inputs(), inputs(), Protocol::Resp3);
                result(&mut scripting);
            }
        }
        scripting.remove_libraries();
    } else if let Ok(sha) = scripting.load(&expand(input)) {
        for protocol in [Protocol::Resp2, Protocol::Resp3] {
            scripting.begin(&sha, inputs(), inputs(), protocol);
            result(&mut scripting);
        }
    }
    let sha = scripting.load(b"return {KEYS[1]:upper(), type(redis.call)}").expect("there is memory again");
    scripting.begin(&sha, inputs(), inputs(), Protocol::Resp2);
    assert_eq!(result(&mut scripting), b"*2\r\n$3\r\nKEY\r\n$8\r\nfunction\r\n");
}

/// Returns the code that an input stands for.
fn expand(input: &[u8]) -> Vec<u8> {
    let pieces: Vec<&str> = PIECES.split('|').collect();
    let mut code = DECLARATIONS.to_vec();
    for &byte in input {
        match byte.checked_sub(0x80).and_then(|piece| pieces.get(usize::from(piece))) {
            Some(piece) => code.extend_from_slice(piece.as_bytes()),
            None => code.push(byte),
        }
    }
    code
}

/// Lets a script run to its end, or kills it. A command is answered with its own arguments, or refused if it has none.
fn run(scripting: &mut Scripting) {
    let (mut echo, mut is_command) = (Reply::default(), false);
    for wishes in 0.. {
        let answer = match () {
            () if wishes >= WISHES => Answer::Kill,
            () if is_command && echo.is_empty() => Answer::Refused(b"-NO arguments"),
            () if is_command => Answer::Reply(&echo),
            () => Answer::Go,
        };
        let wish = scripting.resume(answer);
        is_command = matches!(wish, Wish::Command { .. });
        match wish {
            Wish::Ended => return,
            Wish::Command { args, protocol } => {
                echo = Reply::new(protocol);
                if args.len() > 1 {
                    echo.set(args.len());
                    args.iter().for_each(|arg| echo.bulk(arg));
                }
            }
            _ => {}
        }
        assert!(wishes < WISHES, "a script that is killed asks for nothing");
        assert!(scripting.memory() < 3 * MEMORY, "Lua keeps its limit");
    }
}

/// Runs what has begun, and returns its reply.
fn result(scripting: &mut Scripting) -> Vec<u8> {
    run(scripting);
    let mut reply = Reply::default();
    scripting.write_result(&mut reply);
    let reply = reply.to_vec();
    assert!(reply.ends_with(b"\r\n") && reply.len() < 3 * MEMORY, "the reply is whole and keeps the limit");
    reply
}
