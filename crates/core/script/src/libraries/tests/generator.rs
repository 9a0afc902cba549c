//! Random values, texts and numbers for the comparison with Redis.

use std::fmt::Write;

use ringslot_tests::random::Random;

/// Returns a Lua expression for a random value.
pub(super) fn lua_value(random: &mut Random, depth: usize) -> String {
    match random.below(if depth == 0 { 5 } else { 9 }) {
        0 => "true".into(),
        1 => "cjson.null".into(),
        2 => lua_string(random, 40),
        3 => random.below(300).to_string(),
        4 => {
            let number = number(random);
            if number.is_finite() { format!("{number:e}") } else { "false".into() }
        }
        5 | 6 => {
            let elements: Vec<String> = (0..random.below(9)).map(|_| lua_value(random, depth - 1)).collect();
            format!("{{{}}}", elements.join(","))
        }
        _ => {
            let mut text = String::from("{");
            for _ in 0..random.below(12) {
                let key = match random.below(12) {
                    0..=8 => lua_string(random, 10),
                    9 | 10 => (random.below(30) as i32 - 3).to_string(),
                    _ => "0.5".into(),
                };
                write!(text, "[{key}]={},", lua_value(random, depth - 1)).unwrap();
            }
            text + "}"
        }
    }
}

fn lua_string(random: &mut Random, longest: usize) -> String {
    let mut text = String::from("'");
    let any_byte = random.one_in(4);
    for _ in 0..random.below(longest) {
        let byte = if any_byte { random.next_u64() as u8 } else { b'a' + random.below(26) as u8 };
        write!(text, "\\{byte:03}").unwrap();
    }
    text + "'"
}

/// Returns a JSON text with spaces, escapes and all forms of numbers.
pub(super) fn json(random: &mut Random, depth: usize) -> String {
    let space = if random.one_in(5) { " " } else { "" };
    let value = match random.below(if depth == 0 { 4 } else { 8 }) {
        0 => (*random.pick(&["true", "false", "null", "-0", "1e5", "0x1F", "nan", "-inf", "1.50", "12e-3"]))
            .into(),
        1 | 2 => json_string(random),
        3 => {
            let number = number(random);
            if number.is_finite() && random.one_in(2) {
                format!("{number:e}")
            } else {
                random.below(10000).to_string()
            }
        }
        4 | 5 => {
            let elements: Vec<String> = (0..random.below(8)).map(|_| json(random, depth - 1)).collect();
            format!("[{}]", elements.join(","))
        }
        _ => {
            let members: Vec<String> = (0..random.below(12))
                .map(|_| format!("{}:{}", json_string(random), json(random, depth - 1)))
                .collect();
            format!("{{{}}}", members.join(","))
        }
    };
    format!("{space}{value}{space}")
}

fn json_string(random: &mut Random) -> String {
    let mut text = String::from("\"");
    for _ in 0..random.below(9) {
        match random.below(12) {
            0 => text += *random.pick(&["\\n", "\\\"", "\\\\", "\\/", "\\u00e4", "\\ud83d\\ude00", "ä"]),
            _ => text.push((b'a' + random.below(26) as u8).into()),
        }
    }
    text + "\""
}

/// Damages a text in half of the cases.
pub(super) fn mutate(random: &mut Random, text: &mut Vec<u8>) {
    while !text.is_empty() && random.one_in(2) {
        let at = random.below(text.len());
        match random.below(4) {
            0 => text[at] = random.next_u64() as u8,
            1 => text.truncate(at),
            2 => text[at] = *random.pick(b"\"\\{}[],:0-+.eExn/u\0 "),
            _ => {
                text.remove(at);
            }
        }
    }
}

/// Returns a number, often one near a limit of an integer type.
pub(super) fn number(random: &mut Random) -> f64 {
    let sign = if random.one_in(2) { 1.0 } else { -1.0 };
    sign * match random.below(6) {
        0 => f64::from_bits(random.next_u64() & (u64::MAX >> 1)),
        1 => 2_f64.powi(random.below(70) as i32) + random.below(3) as f64 - 1.0,
        2 => 10_f64.powi(random.below(20) as i32) + random.below(3) as f64 - 1.0,
        3 => random.below(1_000_000) as f64 / 1000.0,
        4 => random.below(2_000_000) as f64 / 2.0,
        _ => (random.next_u64() >> random.below(64)) as f64 / 1024.0,
    }
}
