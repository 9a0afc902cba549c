//! Reads an append-only file, in pieces of any size, and gives out whole units.
//!
//! ```text
//!     start --> RDB file --> records <--> frame
//!                   |           |           |
//!                   '-----------+-----------'--> damaged: look for whole frames until the file ends
//! ```
//!
//! The caller feeds the whole file, takes all pieces after each step, and asks [`Survey::usable_length`] at the end. If
//! that fails, what was applied is thrown away. If it is less than the length of the file, the file is cut.
//!
//! 1. What is given out is valid, and without gaps from the start of the file. Only the RDB file is given out before its
//!    checksum has come.
//! 2. Frames are not necessary. Redis and Valkey write only commands and comments, and may have gone on with a file of
//!    ours.
//! 3. Damage is a torn tail unless a whole frame after it says that more was safe on the disk, or whole frames follow and no
//!    lost sector explains the damage. After records of Redis, it must also be a unit that the end of the file cuts short:
//!    that is Redis's own rule.
//! 4. Comments are passed over. After a record of ours only those count as comments that have the form of Redis's.
//! 5. At most one unit or frame is kept in memory, and no more of it than has come. A frame whose length is wrong
//!    is noticed where its commands end.

use crate::frames::{FRAME_LINE, Frame, is_misnamed, parse_id};
use crate::preamble::{Preamble, is_rdb};
use crate::search::Search;
use crate::units::{Units, comment};
use crate::zeros::Zeros;
use crate::{Damage, Found, Survey};
use replication::ReplicationId;
use std::ops::Range;

/// A piece of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// The next bytes of the RDB file with which this file begins.
    Rdb {
        /// The bytes.
        bytes: &'a [u8],
        /// Where the commands begin, if these are the last bytes.
        end: Option<u64>,
    },
    /// Whole units, as the applier of a replication stream reads them.
    Commands {
        /// The commands, without comments.
        bytes: &'a [u8],
        /// The offset of the replication stream after them, if the file says it.
        offset: Option<u64>,
    },
    /// The history of what follows.
    History {
        /// Its name.
        id: ReplicationId,
        /// The offset at which it continues.
        offset: u64,
    },
    /// A comment between two units, with its end. Only a reader [`with_comments`](Reader::with_comments) gives it out.
    Comment(&'a [u8]),
}

/// A piece, with the place of its bytes in the buffer.
enum Next {
    Rdb(Range<usize>, Option<u64>),
    Commands(Range<usize>, Option<u64>),
    History(ReplicationId, u64),
    Comment(Range<usize>),
}

enum State {
    Start,
    Rdb(Box<Preamble>),
    /// A command or a comment comes next.
    Records,
    /// The line of this frame is at the front.
    Frame(Frame),
    Damaged(Damaged),
}

/// The end of what is valid.
struct Damaged {
    at: u64,
    found: Found,
    /// Where a frame at this place would end, if its line is right.
    frame_end: Option<u64>,
    search: Search,
    zeros: Zeros,
}

/// Reads a file.
pub struct Reader {
    /// What has come and is not given out, from `front` on.
    buffer: Vec<u8>,
    front: usize,
    /// The offset in the file of what is at the front.
    at: u64,
    /// The same of the units that were given out last.
    units_at: u64,
    state: State,
    units: Units,
    /// The units that were given out last, if they had comments.
    without_comments: Vec<u8>,
    /// Whether the last record is ours, and not one of Redis.
    is_ours: bool,
    /// The offset of the replication stream here, if the last record has told it.
    offset: Option<u64>,
    /// How much of the file was safe on the disk, by what the last frame says.
    synced: u64,
    has_blanks: bool,
    gives_comments: bool,
    rdb: u64,
    commands: u64,
}

impl Default for Reader {
    fn default() -> Reader {
        Reader::new()
    }
}

impl Reader {
    /// Returns a reader for the start of a file.
    pub fn new() -> Reader {
        Reader {
            buffer: Vec::new(),
            front: 0,
            at: 0,
            units_at: 0,
            state: State::Start,
            units: Units::default(),
            without_comments: Vec::new(),
            is_ours: false,
            offset: None,
            synced: 0,
            has_blanks: false,
            gives_comments: false,
            rdb: 0,
            commands: 0,
        }
    }

    /// Lets the reader give out comments.
    pub fn with_comments(self) -> Reader {
        Reader { gives_comments: true, ..self }
    }

    /// Returns the offset in the file behind the piece that was given out last.
    pub fn position(&self) -> u64 {
        self.at
    }

    /// Returns a reader that begins at this offset of the file, where a command or comment begins.
    pub(crate) fn at_record(offset: u64) -> Reader {
        Reader { at: offset, state: State::Records, ..Reader::new() }
    }

    /// Returns whether damage was found. Nothing more is given out then, but only the rest of the file tells whether it
    /// is a torn tail.
    pub fn is_damaged(&self) -> bool {
        matches!(self.state, State::Damaged(_))
    }

    /// Adds the next bytes of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.drain(..std::mem::take(&mut self.front));
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next piece, or `None` if more bytes are needed.
    pub fn next_piece(&mut self) -> Option<Piece<'_>> {
        let next = loop {
            match self.advance() {
                Ok(next) => break next?,
                Err(found) => self.state = State::Damaged(self.damaged(found)),
            }
        };
        Some(match next {
            Next::Rdb(range, end) => Piece::Rdb { bytes: &self.buffer[range], end },
            Next::History(id, offset) => Piece::History { id, offset },
            Next::Comment(range) => Piece::Comment(&self.buffer[range]),
            Next::Commands(_, offset) if !self.without_comments.is_empty() => {
                Piece::Commands { bytes: &self.without_comments, offset }
            }
            Next::Commands(range, offset) => Piece::Commands { bytes: &self.buffer[range], offset },
        })
    }

    /// Returns where the commands begin in the file that were given out last.
    pub fn piece_offset(&self) -> u64 {
        self.units_at
    }

    /// Tells what the file is, which ends here. Panics if there are pieces that were not taken.
    pub fn finish(mut self) -> Survey {
        assert!(self.next_piece().is_none(), "all pieces are taken before the end");
        let rest = &self.buffer[self.front..];
        let cut_short = match &self.state {
            State::Rdb(_) => Some(Found::RdbEnd),
            State::Start => rest.first().copied().map(Found::Byte),
            _ => (!rest.is_empty()).then_some(Found::End),
        };
        let length = self.at + rest.len() as u64;
        if let Some(found) = cut_short {
            let mut damaged = self.damaged(found);
            damaged.feed(rest);
            self.state = State::Damaged(damaged);
        }
        let Reader { rdb, commands, is_ours, offset, synced, has_blanks, .. } = self;
        let (valid, damage) = match self.state {
            State::Damaged(damaged) => (damaged.at, Some(damaged.judge(is_ours))),
            _ => (length, None),
        };
        Survey { length, rdb, valid, commands, is_ours, offset, synced, has_blanks, damage }
    }

    /// Goes on to the next piece.
    fn advance(&mut self) -> Result<Option<Next>, Found> {
        loop {
            let rest = &self.buffer[self.front..];
            match &mut self.state {
                State::Start => match is_rdb(rest) {
                    None => return Ok(None),
                    Some(true) => self.state = State::Rdb(Box::new(Preamble::new())),
                    Some(false) => self.state = State::Records,
                },
                State::Rdb(_) | State::Records if rest.is_empty() => return Ok(None),
                State::Rdb(preamble) => {
                    let (length, is_over) = preamble.feed(rest).map_err(Found::Rdb)?;
                    let range = self.pass(length);
                    if is_over {
                        self.state = State::Records;
                        self.rdb = self.at;
                    }
                    return Ok(Some(Next::Rdb(range, is_over.then_some(self.at))));
                }
                State::Records if rest[0] == b'*' => return self.simple_units(),
                State::Records if rest[0] == b'#' => {
                    let Some(length) = comment(rest)? else { return Ok(None) };
                    if let Some(next) = self.comment_line(length)? {
                        return Ok(Some(next));
                    }
                }
                State::Records => return Err(Found::Byte(rest[0])),
                State::Frame(frame) => {
                    let frame = *frame;
                    return self.frame(&frame);
                }
                State::Damaged(damaged) => {
                    damaged.feed(rest);
                    self.pass(self.buffer.len() - self.front);
                    return Ok(None);
                }
            }
        }
    }

    /// Takes the units at the front that no frame protects.
    fn simple_units(&mut self) -> Result<Option<Next>, Found> {
        let walked = self.units.advance(&self.buffer[self.front..]);
        if self.units.end() > 0 {
            self.is_ours = false;
            return Ok(Some(self.take_units(None)));
        }
        walked.map(|()| None)
    }

    /// Takes the comment at the front, which may be a line of ours.
    fn comment_line(&mut self, length: usize) -> Result<Option<Next>, Found> {
        let line = &self.buffer[self.front..self.front + length];
        match line {
            [b'#', b'R', b'S' | b'I', b':', version @ (b'0' | b'2'..=b'9'), b':', ..] => {
                Err(Found::Version(char::from(*version)))
            }
            [b'#', b'R', b'S', b':', ..] => {
                self.state = State::Frame(Frame::parse(line).ok_or(Found::Frame)?);
                Ok(None)
            }
            [b'#', b'R', b'I', b':', ..] => {
                let (id, offset) = parse_id(line).ok_or(Found::Id)?;
                self.pass(length);
                (self.is_ours, self.offset) = (true, Some(offset));
                Ok(Some(Next::History(id, offset)))
            }
            line if is_misnamed(line) || (self.is_ours && !is_named(line)) => Err(Found::Frame),
            _ => {
                self.has_blanks |= is_blank(line);
                let range = self.pass(length);
                Ok(self.gives_comments.then_some(Next::Comment(range)))
            }
        }
    }

    /// Takes the frame whose line is at the front.
    fn frame(&mut self, frame: &Frame) -> Result<Option<Next>, Found> {
        let length = frame.length as usize;
        let body = &self.buffer[self.front + FRAME_LINE..];
        let body = &body[..body.len().min(length)];
        self.units.advance(body).map_err(|_| Found::Frame)?;
        if self.units.is_stopped(body) || self.units.needed() > length {
            return Err(Found::Frame);
        }
        if body.len() < length {
            return Ok(None);
        }
        if self.units.end() < length || !frame.fits(body) {
            return Err(Found::Frame);
        }
        self.pass(FRAME_LINE);
        (self.state, self.is_ours, self.synced) = (State::Records, true, frame.synced);
        Ok(Some(self.take_units(Some(frame.offset))))
    }

    /// Gives out the whole units at the front.
    fn take_units(&mut self, offset: Option<u64>) -> Next {
        let end = self.units.end();
        (self.offset, self.units_at) = (offset, self.at);
        self.commands += self.units.commands();
        self.units.take(&self.buffer[self.front..], &mut self.without_comments);
        Next::Commands(self.pass(end), offset)
    }

    /// Removes bytes from the front. Returns where they are in the buffer, until more is fed.
    fn pass(&mut self, length: usize) -> Range<usize> {
        let start = self.front;
        self.front += length;
        self.at += length as u64;
        start..self.front
    }

    /// Ends what is valid at the front.
    fn damaged(&self, found: Found) -> Damaged {
        let (at, frame_end) = match &self.state {
            State::Rdb(_) => (0, None),
            State::Frame(frame) => (self.at, Some(self.at + FRAME_LINE as u64 + u64::from(frame.length))),
            _ => (self.at, None),
        };
        Damaged { at, found, frame_end, search: Search::new(self.at), zeros: Zeros::new(self.at) }
    }
}

impl Damaged {
    /// Looks at the next bytes behind the last valid record.
    fn feed(&mut self, bytes: &[u8]) {
        self.search.feed(bytes);
        self.zeros.feed(bytes);
    }

    /// Decides what kind of damage it is, when the file has ended. `is_ours` tells of the last record before it.
    fn judge(self, is_ours: bool) -> Damage {
        let Damaged { at, mut found, frame_end, search, zeros } = self;
        let mut after = search.finish();
        // What lies in the damaged frame itself is part of a value.
        if frame_end.is_some_and(|end| after.iter().any(|intact| intact.start == end)) {
            after.retain(|intact| Some(intact.start) >= frame_end);
        }
        if found == Found::Frame && after.first().is_some_and(|intact| intact.start == at) {
            found = Found::Body;
        }
        let was_safe = after.iter().any(|intact| intact.synced > at);
        let is_by_crash = is_ours || matches!(found, Found::End | Found::Frame | Found::Id);
        // Frames within one that the end of the file cuts short are part of a value.
        let goes_on = after
            .first()
            .filter(|_| found != Found::End)
            .map(|intact| intact.start.max(frame_end.unwrap_or(0)));
        let is_explained = goes_on.is_none_or(|goes_on| zeros.finish().is_some_and(|lost| lost < goes_on));
        Damage { found, is_torn: is_by_crash && found.can_be_torn() && !was_safe && is_explained, after }
    }
}

/// Returns whether a comment is like those of Redis (`#TS:1234`) or a [`blank`](crate::blank). What a crash leaves after a
/// frame may begin with `#`, too.
fn is_named(line: &[u8]) -> bool {
    let text = line.trim_ascii_end();
    match text {
        [b'#', b'A'..=b'Z', b'A'..=b'Z', b':', value @ ..] => value.iter().all(u8::is_ascii_graphic),
        _ => is_blank(text),
    }
}

fn is_blank(line: &[u8]) -> bool {
    matches!(line.trim_ascii_end(), [_, dashes @ ..] if dashes.iter().all(|&byte| byte == b'-'))
}
