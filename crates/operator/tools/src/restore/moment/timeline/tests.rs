use super::*;
use slot::{SlotRange, SlotSet};

/// The moment of all stories.
const MOMENT: u64 = 10;

pub fn slots(text: &str) -> SlotSet {
    text.split_terminator('+').flat_map(|range| range.parse::<SlotRange>().unwrap().slots()).collect()
}

/// Returns the timeline of a story. The place of each word is its index.
///
/// `9` is a time and `9!` a repeated one, `w7` a write up to offset 7, `w` a write of another server, `a@7` an id line, `flush` and `flush5` are flushes, and `primary:3:0-9` is a
/// standing with its epoch and slots, which may go on with the migrating and the importing slots.
pub fn told(story: &str) -> Timeline {
    let mut timeline = Timeline::new(MOMENT, Some(0..u64::MAX));
    for (at, word) in story.split(' ').enumerate() {
        let place = Place { aof: 0, increment: 0, at: at as u64 };
        if let Ok(second) = word.trim_end_matches('!').parse() {
            timeline.handle_note(Note::Time { second, is_repeated: word.ends_with('!') }, place);
        } else if let Some(offset) = word.strip_prefix('w') {
            timeline.handle_commands(true, offset.parse().ok());
        } else if let Some(db) = word.strip_prefix("flush") {
            timeline.handle_flush(db.parse().ok(), place);
        } else if let Some((id, offset)) = word.split_once('@') {
            timeline.handle_history(
                ReplicationId::parse(id.repeat(40).as_bytes()).unwrap(),
                offset.parse().unwrap(),
                place,
            );
        } else {
            timeline.handle_note(note(word), place);
        }
    }
    timeline
}

fn note(word: &str) -> Note {
    let parts: Vec<&str> = word.split(':').collect();
    let set = |at: usize| slots(parts.get(at).unwrap_or(&""));
    let role = match parts[0] {
        "start" => return Note::Start,
        "break" => return Note::Break,
        "primary" => Role::Primary,
        "unsure" => Role::Unsure,
        "replica" => Role::Replica,
        "unlinked" => Role::Unlinked,
        other => panic!("{other}"),
    };
    let epoch = parts[1].parse().ok();
    Note::Standing(Box::new(Standing { role, epoch, slots: set(2), migrating: set(3), importing: set(4) }))
}

/// Returns the reason and the place of each claim.
fn claims(story: &str) -> Vec<(Proof, u64)> {
    told(story).claims.iter().map(|claim| (claim.proof, claim.place.at)).collect()
}

#[test]
fn the_moment_is_where_its_second_begins() {
    assert_eq!(claims("a@0 9 primary:1:0-9 w5 10 w9 11"), [(Proof::Served, 4)]);
    assert_eq!(claims("a@0 9 replica:1:0-9 w5 10 w9 11"), [(Proof::Followed, 4)]);
    // A rewrite is the first thing in that second.
    assert_eq!(claims("a@0 9 primary:1:0-9 w5 a@5 10 primary:1:0-9"), [(Proof::Served, 5)]);
}

#[test]
fn files_that_end_before_the_moment_or_begin_in_it_have_no_claim() {
    for story in
        ["a@0 8 primary:1:0-9 9 w5", "a@0 10 primary:1:0-9 11 12 13", "a@0 9 unlinked:1:0-9 10 11 12"]
    {
        assert_eq!(claims(story), [], "{story}");
    }
}

#[test]
fn a_node_that_was_away_has_a_claim_if_it_has_served_again() {
    let restart = "a@0 7 primary:1:0-9 w5 b@5 start 12 unsure:1:0-9";
    assert_eq!(claims(&format!("{restart} primary:1:0-9 w9 13 14")), [(Proof::Waited, 6)]);
    assert_eq!(claims(&format!("{restart} primary:1:0-9 13 unlinked:2:0-9 14 15")), []);
    // Its successor has written meanwhile, and later hands the slots back.
    assert_eq!(claims(&format!("{restart} replica:2:0-9 w9 13 primary:3:0-9 14 15 16")), []);
    // The restart is quick enough for the seconds to follow each other.
    assert_eq!(claims("a@0 9 primary:1:0-9 start 10 unsure:1:0-9 11 12"), []);
    assert_eq!(claims("a@0 7 primary:1:0-9 12 13 14"), [(Proof::Waited, 3)]);
    assert_eq!(claims("a@0 9 unlinked:1:0-9 10 b@0 11 primary:2:0-9 w9 12 13"), [(Proof::Waited, 3)]);
}

#[test]
fn a_waiting_claim_has_only_slots_that_the_node_had_before_and_after() {
    let timeline = told("a@0 9 unsure:1:0-9 10 primary:2:5-20 11 12");
    assert_eq!(
        (&timeline.claims[0].standing.slots, timeline.claims[0].standing.epoch),
        (&slots("5-9"), Some(2))
    );
}

#[test]
fn nothing_is_claimed_across_writes_without_times_or_a_full_sync() {
    for gap in ["break w9", "b@5 w9", "b@5 c@5", "b@9 break", "start w"] {
        assert_eq!(claims(&format!("a@0 9 primary:1:0-9 w5 {gap} 10 primary:1:0-9 11 12 13")), [], "{gap}");
    }
}

#[test]
fn a_second_that_the_clock_has_shown_twice_is_noticed() {
    for (story, is_repeated) in [
        ("9 10 11 8 9", true),
        ("9! 10! 11", true),
        ("9! 12", true),
        ("999999 9 10", false),
        ("9! 10 11", false),
        ("9 10 11 12 10 11", false),
        ("9 8 9 10", false),
    ] {
        assert_eq!(told(&format!("a@0 7 primary:1:0-9 8 {story}")).is_repeated, is_repeated, "{story}");
    }
}
