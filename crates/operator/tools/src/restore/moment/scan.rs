//! Reads the increments of a node's AOFs into its [`Timeline`], and checks their checksums on the way.

use super::files::{Node, Stored};
use super::timeline::{Place, Timeline};
use crate::offline::{self, Splitter};
use crate::progress::Progress;
use aof::times::NoteReader;
use aof::{Found, Piece, Reader};
use indicatif::ProgressBar;
use std::error::Error;
use std::ops::Range;

/// The result of a scan.
pub struct Scanned {
    pub timeline: Timeline,
    /// What is wrong with files. The timeline has a gap there.
    pub problems: Vec<String>,
}

/// Reads these AOFs of a node.
pub fn scan(node: &Node, aofs: Range<usize>, mut timeline: Timeline, progress: &Progress) -> Scanned {
    let sizes = aofs
        .clone()
        .filter_map(|aof| Some(node.open(aof).ok()?.increments.iter().map(|(_, it)| it.length).sum::<u64>()));
    let (bar, mut problems, mut last_number) =
        (progress.bytes("Reading the AOF", Some(sizes.sum())), Vec::new(), None);
    for aof in aofs {
        let mut read = || -> Result<(), Box<dyn Error>> {
            let opened = node.open(aof)?;
            for (increment, (number, file)) in opened.increments.iter().enumerate() {
                if last_number.replace(*number).is_some_and(|last| last + 1 != *number) {
                    timeline.handle_break();
                }
                let is_last = increment + 1 == opened.increments.len();
                scan_file(file, Place { aof, increment, at: 0 }, is_last, &mut timeline, &bar)
                    .map_err(|why| format!("{}: {why}", file.path.display()))?;
            }
            Ok(())
        };
        if let Err(problem) = read() {
            timeline.handle_break();
            problems.push(problem.to_string());
        }
    }
    bar.finish_and_clear();
    Scanned { timeline, problems }
}

/// Reads an increment that begins at `start`. If it `is_last`, its node may be in the middle of an append.
fn scan_file(
    file: &Stored,
    start: Place,
    is_last: bool,
    timeline: &mut Timeline,
    bar: &ProgressBar,
) -> Result<(), Box<dyn Error>> {
    let (mut reader, mut notes, mut splitter) =
        (Reader::new().with_comments(), NoteReader::default(), Splitter::default());
    let (mut units, mut db) = (Vec::new(), 0);
    file.read_while(bar, |block| {
        reader.feed(block);
        loop {
            let here = Place { at: reader.position(), ..start };
            match reader.next_piece() {
                None => return Ok(true),
                Some(Piece::Comment(line)) => {
                    let note =
                        notes.read(line).map_err(|why| format!("at offset {} there is {why}", here.at))?;
                    note.into_iter().for_each(|note| timeline.handle_note(note, here));
                }
                Some(Piece::History { id, offset }) => timeline.handle_history(id, offset, here),
                Some(Piece::Commands { bytes, offset }) => {
                    timeline.handle_commands(!bytes.is_empty(), offset);
                    if timeline.wants_flushes() {
                        bytes.clone_into(&mut units);
                        // The only shard of a cluster logs the removal of its indexes in front of the flush that causes it.
                        let mut removals = None;
                        splitter.each(&units, reader.piece_offset(), |at, args| {
                            db = offline::selected(args)
                                .map_or(db, |db| u16::try_from(db).unwrap_or(u16::MAX));
                            let is = |name: &[u8]| args.get(0).eq_ignore_ascii_case(name);
                            if is(b"flushall") || is(b"flushdb") {
                                let place = Place { at: removals.unwrap_or(at), ..start };
                                timeline.handle_flush(is(b"flushdb").then_some(db), place);
                            }
                            removals = is(b"ft.dropindex").then(|| removals.unwrap_or(at));
                            Ok(())
                        })?;
                    }
                }
                Some(Piece::Rdb { .. }) => return Err("an increment begins with a snapshot".into()),
            }
        }
    })?;
    let survey = reader.finish();
    if survey.has_blanks {
        timeline.forget_from(start);
        return Err("a repair has left out commands".into());
    }
    match survey.damage {
        None => {}
        Some(damage) if is_last && damage.found == Found::End => timeline.handle_break(),
        Some(damage) => return Err(format!("at offset {} there is {}", survey.valid, damage.found).into()),
    }
    Ok(())
}
