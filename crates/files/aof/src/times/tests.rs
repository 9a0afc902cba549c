use super::*;
use crate::{Piece, Reader, frames};
use replication::ReplicationId;
use slot::Slot;

fn at(second: u64, version: u64) -> Option<Present> {
    Some(Present { second, version })
}

fn time(second: u64, is_repeated: bool) -> Note {
    Note::Time { second, is_repeated }
}

fn primary() -> Standing {
    Standing::alone(Role::Primary)
}

fn notes(file: &[u8]) -> Result<Vec<Note>, DamagedNote> {
    let (mut reader, mut notes, mut found) =
        (Reader::new().with_comments(), NoteReader::default(), Vec::new());
    reader.feed(file);
    while let Some(piece) = reader.next_piece() {
        if let Piece::Comment(line) = piece {
            found.extend(notes.read(line)?);
        }
    }
    reader.finish().damage.map_or(Ok(found), |_| Err(DamagedNote))
}

fn stamped(stamper: &mut Stamper, present: Option<Present>, behind: Behind) -> Vec<Note> {
    let mut lines = Vec::new();
    stamper.stamp(present, behind, primary, &mut lines);
    notes(&lines).unwrap()
}

/// Returns an increment with each kind of line.
fn sample() -> Vec<u8> {
    let range = |text: &str| text.parse::<SlotRange>().unwrap().slots().collect::<SlotSet>();
    let (mut slots, migrating, importing) = (range("0-99"), range("7"), range("200"));
    slots.union_with(&range("300-16383"));
    let standing = || Standing {
        epoch: Some(7),
        slots: slots.clone(),
        migrating: migrating.clone(),
        importing: importing.clone(),
        ..primary()
    };
    let (mut file, mut stamper) = (Vec::new(), Stamper::default());
    frames::append_id(ReplicationId::parse(&[b'a'; 40]).unwrap(), 0, &mut file);
    stamper.stamp(at(1766200002, 1), Behind::Increment, standing, &mut file);
    frames::append(b"*2\r\n$4\r\nINCR\r\n$1\r\na\r\n", 21, 74, &mut file);
    stamper.stamp(at(1766200001, 1), Behind::Frames, standing, &mut file);
    stamper.stamp(None, Behind::Frames, standing, &mut file);
    file
}

/// Files of this version stay readable.
#[test]
fn version_1_is_written_as_ever() {
    let stored = include_bytes!("../../tests/data/times_1.incr.aof");
    assert_eq!(String::from_utf8(sample()).unwrap(), String::from_utf8_lossy(stored));
    let [Note::Start, first, Note::Standing(standing), second, Note::Break] = &notes(stored).unwrap()[..]
    else {
        panic!("other notes")
    };
    assert_eq!((first, second), (&time(1766200002, false), &time(1766200001, true)));
    assert_eq!(standing.to_string(), "primary,7,0-99+300-16383,7,200");
    assert_eq!(first_time(stored), Some(1766200002));
}

#[test]
fn lines_are_written_only_when_something_has_changed() {
    let (stamper, node) = (&mut Stamper::default(), || Note::Standing(Box::new(primary())));
    assert!(!stamper.is_due(None));
    assert_eq!(stamped(stamper, None, Behind::NewData), []);
    assert_eq!(stamped(stamper, at(5, 1), Behind::Frames), [Note::Start, time(5, false), node()]);
    assert!(!stamper.is_due(at(5, 1)));
    assert_eq!(stamped(stamper, at(5, 2), Behind::Frames), [node()]);
    assert_eq!(stamped(stamper, at(6, 2), Behind::Frames), [time(6, false)]);
    assert_eq!(stamped(stamper, at(6, 2), Behind::Id), [time(6, false)]);
    assert_eq!(stamped(stamper, at(6, 2), Behind::Increment), [time(6, false), node()]);
    assert_eq!(stamped(stamper, at(6, 2), Behind::NewData), [Note::Break, time(6, false), node()]);
    assert_eq!(stamped(stamper, None, Behind::Frames), [Note::Break]);
}

#[test]
fn seconds_that_the_clock_shows_again_are_marked() {
    let mut stamper = Stamper::default();
    stamped(&mut stamper, at(100, 1), Behind::Frames);
    for (second, is_repeated) in [(99, true), (100, true), (101, false), (999_999, false), (102, false)] {
        assert_eq!(stamped(&mut stamper, at(second, 1), Behind::Frames), [time(second, is_repeated)]);
    }
    assert!(stamped(&mut Stamper::after(100), at(99, 1), Behind::Id).contains(&time(99, true)));
}

#[test]
fn scattered_slots_take_several_lines_that_redis_can_read() {
    let slots: SlotSet = Slot::all().step_by(2).collect();
    let standing = Standing { migrating: slots.clone(), importing: slots.clone(), slots, ..primary() };
    let mut lines = Vec::new();
    Stamper::default().stamp(at(5, 1), Behind::Frames, || standing.clone(), &mut lines);
    assert_eq!(notes(&lines).unwrap()[2], Note::Standing(Box::new(standing)));
}

#[test]
fn no_changed_bit_gives_another_note() {
    let (file, whole) = (sample(), notes(&sample()).unwrap());
    for (at, bit) in (0..file.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
        let mut file = file.clone();
        file[at] ^= 1 << bit;
        assert!(notes(&file).ok().is_none_or(|found| found == whole), "bit {bit} of byte {at}");
    }
}
