//! Random scripts that mean little, but use values of every type in all places.

use ringslot_tests::random::Random;

/// Returns a script of a few statements and a result.
pub fn script(random: &mut Random) -> String {
    let mut script = String::new();
    if random.one_in(3) {
        script.push_str("redis.setresp(3) ");
    }
    script.push_str("local a, b, c = ");
    script.push_str(&[expression(random, 2), expression(random, 2), expression(random, 1)].join(", "));
    for _ in 0..random.below(4) {
        script.push(if random.one_in(3) { '\n' } else { ' ' });
        script.push_str(&statement(random));
    }
    script.push_str(if random.one_in(3) { "\nreturn " } else { " return " });
    script.push_str(&expression(random, 3));
    script
}

fn statement(random: &mut Random) -> String {
    let variable = *random.pick(&["a", "b", "c"]);
    let value = expression(random, 2);
    match random.below(9) {
        0 => format!("{variable} = {value}"),
        1 => format!("if {value} then {variable} = 1 else {variable} = {} end", expression(random, 1)),
        2 => format!("for i = 1, 3 do {variable} = {value} end"),
        3 => format!("local ok, e = pcall(function() return {value} end) {variable} = e"),
        4 => format!("local ok, e = xpcall(function() return {value} end, type) {variable} = e"),
        5 => format!("local t = {{{value}}} for k, v in pairs(t) do {variable} = v end"),
        6 => format!("if type({variable}) == 'table' then {variable}[1] = {value} end"),
        7 => format!("{variable} = coroutine.wrap(function() return {value} end)()"),
        // Redis crashes if an error is a table without a text.
        _ => format!("if {variable} == nil then error({{err = 'MY ' .. type({value})}}) end"),
    }
}

fn expression(random: &mut Random, depth: usize) -> String {
    if depth == 0 || random.one_in(4) {
        let simple = [
            "1",
            "2.5",
            "-3",
            "1e20",
            "'x'",
            "'12'",
            "''",
            "true",
            "false",
            "nil",
            "a",
            "b",
            "c",
            "KEYS",
            "ARGV",
            "KEYS[1]",
            "ARGV[2]",
            "{}",
            "0.125",
            "redis.LOG_NOTICE",
            "'two words'",
            "'a\\nb'",
            "0/0",
        ];
        return (*random.pick(&simple)).to_owned();
    }
    let mut part = || expression(random, depth - 1);
    let (one, two) = (part(), part());
    match random.below(34) {
        0 => format!("({one}) + ({two})"),
        1 => format!("({one}) .. ({two})"),
        2 => format!("({one}) == ({two})"),
        3 => format!("({one}) < ({two})"),
        4 => format!("(({one}) and ({two}))"),
        5 => format!("(({one}) or ({two}))"),
        6 => format!("not ({one})"),
        7 => format!("#({one})"),
        8 | 9 => format!("{{{one}, {two}}}"),
        10 => format!("{{ok = {one}}}"),
        11 => format!("{{err = {one}}}"),
        12 => format!("{{double = {one}}}"),
        13 => format!("{{map = {{[1] = {one}, x = {two}}}}}"),
        14 => format!("{{set = {{[{}] = {one}}}}}", random.pick(&["1", "'x'", "true"])),
        15 => format!("{{big_number = {one}}}"),
        16 => format!("{{verbatim_string = {{string = {one}, format = 'txt'}}}}"),
        17 => format!("redis.call('get', {one})"),
        18 => format!("redis.pcall('get', {one})"),
        19 => format!("redis.call('set', 'k', {one})"),
        20 => format!("redis.pcall('incr', {one})"),
        21 => format!("redis.call('hgetall', {one})"),
        22 => format!("redis.pcall('lpush', {one}, {two})"),
        23 => format!("redis.pcall('zscore', 'zset', {one})"),
        24 => format!("redis.error_reply({one})"),
        25 => format!("redis.status_reply({one})"),
        26 => format!("redis.sha1hex({one})"),
        27 => format!("tonumber({one})"),
        28 => format!("type({one})"),
        29 => format!("select(2, pcall(error, {one}))"),
        30 => format!("string.sub({one}, {two})"),
        31 => format!("table.concat({{{one}, {two}}}, ',')"),
        32 => format!("({one})[{two}]"),
        _ => format!("string.format('%s', {one})"),
    }
}
