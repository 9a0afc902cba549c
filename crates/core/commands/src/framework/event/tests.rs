//! Runs the commands of `tests/cases/events.txt`, and compares what they count and notify of with the file. The file
//! holds what a real server does (`tests/tests/commands/events.rs` compares it with one).

use crate::testing::TestNode;
use std::fmt::Write;

/// Returns changes and events in the form of the file.
fn shown(node: &mut TestNode, line: &str) -> String {
    let (changes, happened) = node.events(line);
    let mut text = changes.to_string();
    // Redis 7.2 does not have the last two.
    let is_shown = |name| !["", "overwritten", "type_changed"].contains(&name);
    for (i, one) in happened.iter().filter(|one| is_shown(one.event.name())).enumerate() {
        let key = String::from_utf8_lossy(&one.key);
        write!(text, "{} {} {key}", if i > 0 { "," } else { "" }, one.event.name()).expect("a string");
        if one.db != 0 {
            write!(text, " in {}", one.db).expect("a string");
        }
    }
    text
}

#[test]
fn every_command_notifies_as_redis_does() {
    let (mut node, mut ran, mut wrong) = (TestNode::new(), 0, String::new());
    for (number, line) in include_str!("../../../tests/cases/events.txt").lines().enumerate() {
        if let Some(ms) = line.strip_prefix("sleep ") {
            node.sleep(ms.parse().expect("milliseconds"));
        }
        let Some((command, expected)) = line.rsplit_once(" -> ").filter(|_| !line.starts_with('#')) else {
            continue;
        };
        let got = shown(&mut node, command.strip_prefix("> ").unwrap_or(command));
        ran += 1;
        if got != expected {
            writeln!(wrong, "{}: {command}\n  expected {expected}\n  got      {got}", number + 1)
                .expect("a string");
        }
    }
    assert!(ran > 0 && wrong.is_empty(), "of {ran} commands these differ:\n{wrong}");
}
