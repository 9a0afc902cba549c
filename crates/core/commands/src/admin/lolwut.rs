//! LOLWUT: a picture of the hash slots as a ring, in which each core has a pattern of its own, and the server's version.

use crate::framework::Exec;
use crate::framework::table::{Command, Flags, Run};
use resp::{Args, Reply, parse_integer};
use slot::{SLOT_COUNT, Slot};
use state::error::CommandError;
use std::f64::consts::TAU;

/// LOLWUT.
pub const TABLE: &[Command] =
    &[Command::running("lolwut", Run::Here(lolwut)).arity(-1).flags(&[Flags::READONLY, Flags::FAST])];

/// The columns and rows of the picture, and the most that a client can ask for.
const USUAL: [i64; 2] = [40, 20];
const LARGEST: [i64; 2] = [120, 60];
/// The versions for which Redis or Valkey draw something.
const WITH_PICTURE: [i64; 4] = [5, 6, 8, 9];
const PATTERNS: &[u8] = b"#+o=%*x:";

/// `LOLWUT [VERSION version] [columns [rows]]`
fn lolwut(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result<(), CommandError> {
    let (version, options) = match args.len() >= 3 && args.get(1).eq_ignore_ascii_case(b"version") {
        true => (Some(parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?), args.from(3)),
        false => (None, args.from(1)),
    };
    // Redis refuses other words only where its picture has numbers for options.
    let numbers = match version {
        Some(5) => 3,
        Some(6) => 2,
        _ => 0,
    };
    if options.iter().take(numbers).any(|option| parse_integer(option).is_none()) {
        return Err(CommandError::NotInteger);
    }
    let size =
        |at: usize| options.try_get(at).and_then(parse_integer).unwrap_or(USUAL[at]).clamp(1, LARGEST[at]);
    let mut text = match version.is_none_or(|version| WITH_PICTURE.contains(&version)) {
        true => ring(size(0), size(1), cx.facts.node.cores),
        false => String::new(),
    };
    let announced = cx.config.announce_server();
    let (name, version) = announced
        .valkey_version()
        .map_or(("Redis", announced.redis_version()), |version| ("Valkey", version));
    text += &format!("{name} ver. {version} (Ringslot {})\n", env!("CARGO_PKG_VERSION"));
    reply.verbatim("txt", text.as_bytes());
    Ok(())
}

/// Draws the slots clockwise from the top.
fn ring(columns: i64, rows: i64, cores: u8) -> String {
    // The middle of a cell, from -1 to 1.
    let place = |at: i64, of: i64| (2 * at + 1) as f64 / of as f64 - 1.0;
    let cell = |x: f64, y: f64| {
        let turn = (x.atan2(-y) / TAU).rem_euclid(1.0);
        // `hypot` would make the program need glibc 2.35.
        let radius = (x * x + y * y).sqrt();
        match Slot::new((turn * SLOT_COUNT as f64) as u16).filter(|_| (0.6..=1.0).contains(&radius)) {
            Some(slot) => char::from(PATTERNS[usize::from(slot::home_of(slot, cores)) % PATTERNS.len()]),
            None => ' ',
        }
    };
    let mut picture = String::new();
    for row in 0..rows {
        let line: String =
            (0..columns).map(|column| cell(place(column, columns), place(row, rows))).collect();
        picture += line.trim_end();
        picture.push('\n');
    }
    picture
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::MiniNode;

    #[test]
    fn each_core_has_its_parts_of_the_ring() {
        assert_eq!(ring(8, 4, 2), " +##++#\n++    ##\n##    ++\n #++##+\n");
        assert_eq!(ring(8, 4, 1), " ######\n##    ##\n##    ##\n ######\n");
    }

    #[test]
    fn the_picture_is_bounded_and_followed_by_the_version() {
        let mut node = MiniNode::new(&[]);
        for (options, rows) in
            [("", 20), ("x", 20), ("9 -3", 1), ("VERSION 6 99999 99999", 60), ("VERSION 7 x", 0)]
        {
            let text = node.run(&format!("LOLWUT {options}"));
            assert_eq!(text.matches("\\n").count(), rows + 1, "{options}");
            assert!(text.len() < 8000 && text.contains("Redis ver. 8.8.0 (Ringslot "), "{text}");
        }
        for options in ["VERSION x", "VERSION 5 1 1 x", "VERSION 6 x"] {
            assert_eq!(node.run(&format!("LOLWUT {options}")), format!("-{}", CommandError::NotInteger));
        }
        node.run("CONFIG SET announce-server 'valkey 9.1.0'");
        assert!(node.run("LOLWUT VERSION 1").starts_with("\"Valkey ver. 9.1.0 "));
    }
}
