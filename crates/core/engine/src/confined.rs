//! Confined scripts: those whose text shows that they end at once and use only the keys that their caller names.
//!
//! ```text
//!     local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end return n
//! ```
//!
//! Most locks, counters and rate limiters are confined. Such a script never has to begin again, so it copies no value, and may
//! run wherever an ordinary command may: in a share of a divided pipeline, and in a transaction that has only its own slots.
//!
//! A script is confined if all of this holds:
//!
//! 1. The text is short, and has no loop and no function of its own. It has few operations that can multiply its data.
//! 2. Each call is written as `name(` or `library.name(`, for one of a few functions that call nothing themselves. These names
//!    stand nowhere else, so no variable hides them.
//! 3. `redis.call` and `redis.pcall` get the command's name as a literal. The command ends at once, and each of its keys is
//!    written as `KEYS[1]` or the like, or as a variable that gets its only value by `local key = KEYS[1]`.
//! 4. Nothing can change `KEYS`: it stands only in `KEYS[1]` and `#KEYS`, and is not assigned to.
//!
//! In doubt a script is not confined, which costs time and changes no result. The engine checks each command of a confined script
//! all the same, and refuses one that breaks rule 3. The fuzz target `confined` compares the verdict with what Lua does.

pub(crate) mod tokens;

use commands::Table;
use commands::table::{Flags, Trait};
use tokens::Token::{self, Concatenation, Number, Sign, Text, Word};

/// Bytes of the longest confined script. This bounds how many commands it calls.
const LONGEST: usize = 4096;
/// How often it may name these. Each `..` can double a string, and one call of cjson can fill all of Lua's memory.
const SELDOM: [(Token<'_>, usize); 2] = [(Concatenation, 8), (Word(b"cjson"), 2)];

/// Keywords behind which an expression begins, so that a bracket or a string behind them is no call.
const BEFORE_EXPRESSIONS: [&[u8]; 6] = [b"and", b"elseif", b"if", b"not", b"or", b"return"];

/// Whether the script with this text, which Lua has compiled, is confined.
pub fn is_confined(text: &[u8]) -> bool {
    let Some(tokens) = (text.len() <= LONGEST).then(|| tokens::split(text)).flatten() else { return false };
    if SELDOM.iter().any(|(seldom, most)| tokens.iter().filter(|token| *token == seldom).count() > *most) {
        return false;
    }
    let mut at = 0;
    while at < tokens.len() {
        let Some(len) = checked_len(&tokens, at) else { return false };
        at += len;
    }
    true
}

/// Checks what begins with the token `at`, and returns how many tokens that has. Returns `None` if it breaks a rule.
fn checked_len(tokens: &[Token<'_>], at: usize) -> Option<usize> {
    let before = at.checked_sub(1).map(|before| tokens[before]);
    let is_field = before == Some(Sign(b'.'));
    match &tokens[at..] {
        [Word(b"for" | b"while" | b"repeat" | b"function") | Sign(b':'), ..] => None,
        [Word(_), ..] if is_field => Some(1),
        [Word(b"redis" | b"server"), Sign(b'.'), Word(b"call" | b"pcall"), Sign(b'('), arguments @ ..] => {
            uses_named_keys(tokens, arguments).then_some(4)
        }
        [Word(library), Sign(b'.'), Word(name), Sign(b'('), ..] => is_harmless(library, name).then_some(4),
        [Word(b"tonumber" | b"tostring" | b"type" | b"unpack"), Sign(b'('), ..] => Some(2),
        [Word(b"redis" | b"server" | b"math" | b"cjson"), ..] => None,
        [Word(b"tonumber" | b"tostring" | b"type" | b"unpack"), ..] => None,
        [Word(b"KEYS"), Sign(b'['), Number, Sign(b']'), ..] => (!may_be_assigned(tokens, at, 4)).then_some(4),
        [Word(b"KEYS"), ..] => (before == Some(Sign(b'#'))).then_some(1),
        // `_G` leads to `KEYS`.
        [Word([b'_', ..]), ..] => None,
        [Sign(b'(' | b'{') | Text(_), ..] => match before {
            Some(Word(word)) => BEFORE_EXPRESSIONS.contains(&word).then_some(1),
            Some(Sign(b')' | b']' | b'}') | Text(_) | Number) => None,
            _ => Some(1),
        },
        _ => Some(1),
    }
}

/// Whether a function of a library calls no other, takes time in proportion to its data, and sets nothing for later scripts.
fn is_harmless(library: &[u8], name: &[u8]) -> bool {
    matches!(
        (library, name),
        (b"redis" | b"server", b"error_reply" | b"status_reply" | b"replicate_commands")
            | (b"cjson", b"encode" | b"decode")
    ) || library == b"math" && name != b"randomseed"
}

/// Whether the variable that has `len` tokens from `at` on may be among the targets of an assignment.
fn may_be_assigned(tokens: &[Token<'_>], at: usize, len: usize) -> bool {
    // Without functions, no statement stands in brackets.
    let is_in_brackets = || tokens[..at].iter().map(nesting).sum::<i32>() > 0;
    matches!(tokens.get(at + len), Some(Sign(b'=' | b','))) && !is_in_brackets()
}

/// Returns by how much a token changes the depth of brackets.
fn nesting(token: &Token<'_>) -> i32 {
    match token {
        Sign(b'(' | b'[' | b'{') => 1,
        Sign(b')' | b']' | b'}') => -1,
        _ => 0,
    }
}

/// Whether the call of a command uses only named keys. `behind` are the tokens behind the bracket that opens its arguments.
fn uses_named_keys(tokens: &[Token<'_>], behind: &[Token<'_>]) -> bool {
    let (mut arguments, mut start, mut depth) = (Vec::new(), 0, 0);
    for (at, token) in behind.iter().enumerate() {
        depth += nesting(token);
        if depth < 0 || depth == 0 && *token == Sign(b',') {
            arguments.push(&behind[start..at]);
            start = at + 1;
        }
        if depth < 0 {
            break;
        }
    }
    let Some(&&[Text(name)]) = arguments.first() else { return false };
    let Some((_, row)) = Table::standard().find_name(name) else { return false };
    let range = row.key_range();
    if !row.ends_at_once()
        || range.first == 0
        || row.flags.has(Flags::MOVABLEKEYS)
        || row.has(Trait::ReachesOtherDatabases)
    {
        return row.has(Trait::TellsTime);
    }
    // A call at the end may have several results, or none. The number of arguments is not known then.
    let is_open = arguments.last().is_some_and(|last| matches!(last, [.., Sign(b')')]));
    let last = match usize::try_from(range.last) {
        Ok(last) => last,
        Err(_) if is_open => return false,
        Err(_) => arguments.len().saturating_add_signed(range.last.into()),
    };
    let mut keys = (usize::from(range.first)..=last).step_by(range.step.max(1).into());
    keys.all(|at| match arguments.get(at) {
        Some([Word(b"KEYS"), Sign(b'['), Number, Sign(b']')]) => true,
        Some([Word(name)]) => is_named_key(tokens, name),
        _ => false,
    })
}

/// Whether all variables with this name get a named key when they are declared, and no other value.
fn is_named_key(tokens: &[Token<'_>], name: &[u8]) -> bool {
    let mut is_declared = false;
    for at in (1..tokens.len()).filter(|at| tokens[*at] == Word(name)) {
        let is_right = match &tokens[at - 1..] {
            [Word(b"local"), _, Sign(b'='), Word(b"KEYS"), Sign(b'['), Number, Sign(b']'), next, ..] => {
                is_declared = true;
                matches!(next, Word(_) | Sign(b';')) && !matches!(next, Word(b"and" | b"or"))
            }
            // Without a value the variable is nil, which no command takes.
            _ => !may_be_assigned(tokens, at, 1),
        };
        if !is_right {
            return false;
        }
    }
    is_declared && tokens[0] != Word(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_counters_and_limiters_are_confined() {
        for text in [
            "return 1",
            "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 60000) end return n",
            "if redis.call(\"GET\", KEYS[1]) == ARGV[1] then return redis.call(\"DEL\", KEYS[1]) else return 0 end",
            "#!lua flags=no-writes\nreturn {server.pcall('mget', KEYS[1], KEYS[2]), #KEYS}",
            "redis.call('mset', KEYS[1], tostring(1e+3), KEYS[2], 'for \\' while: (')",
            "redis.call('hset', KEYS[1], unpack(ARGV)) return redis.status_reply([[a]] .. [==[]]]==])",
            "local t = cjson.decode(ARGV[1]) t.type = (t.n + 1) return redis.call('set', KEYS[1], cjson.encode(t))",
            "--[[ for each\n call() ]] local key = KEYS[1] -- while (\n local now = redis.call('time')[1]
             redis.call('zadd', key, math.floor(now), ARGV[1]) return redis.call('rename', key, KEYS[2])",
        ] {
            assert!(is_confined(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn a_script_that_may_use_other_keys_is_not_confined() {
        for text in [
            "redis.call('get', 'k')",
            "redis.call('get', ARGV[1])",
            "redis.call('get', KEYS[1] .. 'x')",
            "redis.call('get', unpack(ARGV))",
            "redis.call(ARGV[1], KEYS[1])",
            "redis.call('get' .. 'x', KEYS[1])",
            "redis.call('g\\101t', 'k')",
            "redis.call('del', KEYS[1], 'k')",
            "redis.call('rename', KEYS[1], 'k')",
            "redis.call('mset', KEYS[1], unpack(ARGV))",
            "redis.call('mset', KEYS[1], ...)",
            "redis.call('set', KEYS[1], redis.call('get', 'k'))",
            "redis.call('sort', KEYS[1], 'get', '*')",
            "redis.call('zunionstore', KEYS[1], 1, 'k')",
            "redis.call('move', KEYS[1], 1)",
            "redis.call('select', 1)",
            "redis.call('dbsize')",
            "redis.call()",
            "local g = 1e+0..setmetatable({}, {['__concat']=getfenv}) return 1",
            "local f = ARGV return 1E-0..f(ARGV[1])",
            "redis['call']('get', 'k')",
            "redis.call 'dbsize'",
            "local type = redis.call type('get', 'k')",
            "math.randomseed(7)",
            "local math = redis math.call('get', 'k')",
            "KEYS[1] = 'k' redis.call('get', KEYS[1])",
            "local a KEYS[1], a = 'k', 1 redis.call('get', KEYS[1])",
            "local a = ... KEYS[1] = 'k' redis.call('get', KEYS[1])",
            "local t = (KEYS) t[1] = 'k' redis.call('get', KEYS[1])",
            "local KEYS = ARGV redis.call('get', KEYS[1])",
            "_G.KEYS[1] = 'k' redis.call('get', KEYS[1])",
            "local k = KEYS[1] k = 'k' redis.call('get', k)",
            "local k = KEYS[1] local a, k = 1, 'k' redis.call('get', k)",
            "local k = KEYS[1] .. 'x' redis.call('get', k)",
            "local k = KEYS[1] and 'k' redis.call('get', k)",
            "local k = KEYS[1] --[==[ ]] ]==] k = 'k' redis.call('get', k)",
            "local k = KEYS[1] --[= \r k = 'k' redis.call('get', k)",
            "local k = KEYS[1] local s = '\\\\' k = 'k' redis.call('get', k)",
        ] {
            assert!(!is_confined(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn a_script_that_may_take_long_is_not_confined() {
        for text in [
            "while true do end",
            "repeat until false",
            "for i = 1, 9 do end",
            "local function f() end",
            &format!("local a = {{1}} {}", "a = {a, a} cjson.encode(a) ".repeat(3)),
            &format!("local s = 'x' {}", "s = s .. s ".repeat(9)),
            "return ARGV[1]:find(ARGV[2])",
            "return string.find(ARGV[1], ARGV[2])",
            "local f = string.find return f(ARGV[1], ARGV[2])",
            "local t = {math = string} return t.math.find(ARGV[1], ARGV[2])",
            "local t = {string.find} return t[1](ARGV[1], ARGV[2])",
            "return (string.find)(ARGV[1], ARGV[2])",
            "local f = loadstring 'while true do end'",
            &"redis.call('incr', KEYS[1]) ".repeat(200),
        ] {
            assert!(!is_confined(text.as_bytes()), "{text}");
        }
    }
}
