//! Asks of any text whether it is a confined script. One that is runs in Lua, and has to keep the promise: it ends at once, and
//! uses only the keys that its caller has named.
//!
//! Few random texts compile. So each byte from 0x80 on stands for a piece of Lua.

use commands::Table;
use commands::table::Trait;
use resp::{Args, Protocol, Reply};
use script::{Answer, Scripting, Setup, Wish};

const KEYS: [&[u8]; 2] = [b"{named}1", b"{named}2"];
/// The arguments of the script, and what each command replies.
const OTHER: &[u8] = b"other";
/// More commands and pauses than the longest text without a loop can have.
const WISHES: usize = 2_000;

/// The pieces, with `|` between them.
const PIECES: &str = "local |k|t|=|,|(|)|{|}|[|]|.|..|#|;|KEYS|KEYS[1]|KEYS[2]|ARGV|ARGV[1]|_G|local k=KEYS[1] |redis|server|\
    redis.call(|redis.pcall(|.call|'get',|'set',|'del',|'mset',|'rename',|'copy',|'sort',|'time'|'k'|1|1e+0|0x1|.5|nil |\
    if | then | else | end | do | and | or |not |return |while |function|unpack(|tostring(|type|math.|cjson.decode(|string.|\
    setmetatable|getfenv|--|--[[|]]|[[|[=[|]=]";

/// Checks one input. Returns how many commands it has called, if it is a confined script.
pub fn check(input: &[u8]) -> Option<usize> {
    let pieces: Vec<&str> = PIECES.split('|').collect();
    let piece = |byte: &u8| pieces.get(usize::from(byte.checked_sub(0x80)?)).map(|piece| piece.as_bytes());
    let text: Vec<u8> =
        input.iter().flat_map(|byte| piece(byte).unwrap_or(std::slice::from_ref(byte))).copied().collect();
    if !engine::is_confined(&text) {
        return None;
    }
    let mut scripting =
        Scripting::new(Setup { memory_limit: 2 << 20, server: script::Server::redis([7, 2, 4]) });
    let sha = scripting.load(&text).ok()?;
    scripting.begin(&sha, KEYS.into_iter(), [OTHER; 3].into_iter(), Protocol::Resp2);
    let mut reply = Reply::default();
    reply.bulk(OTHER);
    let (mut answer, mut commands) = (Answer::Go, 0);
    for _ in 0..WISHES {
        answer = match scripting.resume(answer) {
            Wish::Ended => return Some(commands),
            Wish::Pause => Answer::Go,
            Wish::Command { args, .. } => {
                check_command(args);
                commands += 1;
                Answer::Reply(&reply)
            }
            other => panic!("a confined script asks for {other:?}"),
        };
    }
    panic!("a confined script does not end");
}

fn check_command(args: Args<'_>) {
    // The engine refuses a command with a wrong arity before it looks at keys.
    let Some((_, row)) = Table::standard().find(args) else { return };
    assert!(row.ends_at_once() || row.has(Trait::TellsTime), "{} may wait", row.name);
    assert!(!row.has(Trait::ReachesOtherDatabases), "{} leaves the database", row.name);
    let found =
        row.for_each_key(args, |at| assert!(KEYS.contains(&args.get(at)), "{} has another key", row.name));
    assert!(found.is_ok(), "the keys of {} are not known", row.name);
}
