//! The lines of `aof-timestamp-enabled`: when commands were written, and what the node was then. To other servers they are comments.
//!
//! ```text
//!     #TS:1766200000                                       the second of what follows, as in Redis
//!     #RT:1:<checksum 8>:time,1766200000                   the same with a checksum, and `,again` after the clock was set back
//!     #RT:1:<checksum 8>:node,1/1,primary,7,0-5460,,       the standing of the node, in one part or more
//!     #RT:1:<checksum 8>:start                             the process has started since the last line
//!     #RT:1:<checksum 8>:break                             nothing is known of the time since the last line
//! ```
//!
//! 1. The lines stand between frames. The clock is read just before a frame is written. So a frame with an earlier second than T has no
//!    command that was sent at T or later, and those frames have all that was acknowledged before T.
//! 2. A node that runs writes a time in each second, also without commands. So the file tells until when it is complete.
//! 3. A change of the standing is written before any frame that follows from it. Each increment begins with the standing.
//! 4. A time follows each id line. Every server writes an id line when it starts, so one without a time counts as a `break`.

use slot::{SlotRange, SlotSet};
use std::fmt::{self, Write};

const NAME: &str = "#RT:1:";
/// The length of a checksum with its colon.
const CHECKSUM: usize = 9;
/// The most bytes of a standing in one line. Redis reads comments of 1023 bytes.
const PART: usize = 900;
/// The most parts of a standing: three sets, each with every other slot.
const MOST_PARTS: usize = 256;
/// A clock that is set back by more seconds than this was wrong before, and its times were never real.
pub const LONGEST_REPEAT: u64 = 86_400;

/// What the data of a node is worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The node serves its slots.
    Primary,
    /// The node is a primary that does not serve, and may have been replaced.
    Unsure,
    /// The node gets the writes of its primary.
    Replica,
    /// The node is a replica without a link.
    Unlinked,
}

const ROLES: [(Role, &str); 4] = [
    (Role::Primary, "primary"),
    (Role::Unsure, "unsure"),
    (Role::Replica, "replica"),
    (Role::Unlinked, "unlinked"),
];

/// The role of a node, and the slots of its shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The role.
    pub role: Role,
    /// In a cluster, the config epoch of a primary, or the current epoch of a replica.
    pub epoch: Option<u64>,
    /// The slots of the shard. A standalone node has all.
    pub slots: SlotSet,
    /// Those of them that move away key by key.
    pub migrating: SlotSet,
    /// The slots of other shards that move here key by key.
    pub importing: SlotSet,
}

impl Standing {
    /// Returns the standing of a node without a cluster.
    pub fn alone(role: Role) -> Standing {
        let (migrating, importing) = Default::default();
        Standing { role, epoch: None, slots: SlotSet::full(), migrating, importing }
    }

    fn parse(text: &str) -> Option<Standing> {
        let slots = |text: &str| {
            let mut set = SlotSet::new();
            for range in text.split_terminator('+') {
                set.insert_range(range.parse().ok()?);
            }
            Some(set)
        };
        let [role, epoch, own, migrating, importing] = text.split(',').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(Standing {
            role: ROLES.iter().find(|(_, name)| *name == role)?.0,
            epoch: if epoch.is_empty() { None } else { Some(epoch.parse().ok()?) },
            slots: slots(own)?,
            migrating: slots(migrating)?,
            importing: slots(importing)?,
        })
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (_, role) = ROLES.iter().find(|(role, _)| *role == self.role).expect("each role has a name");
        write!(f, "{role},")?;
        self.epoch.iter().try_for_each(|epoch| write!(f, "{epoch}"))?;
        for set in [&self.slots, &self.migrating, &self.importing] {
            f.write_char(',')?;
            for (number, (first, last)) in set.ranges().enumerate() {
                write!(f, "{}{}", if number > 0 { "+" } else { "" }, SlotRange { first, last })?;
            }
        }
        Ok(())
    }
}

/// What one or several lines say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// What follows was written in this second of unix time.
    Time {
        /// The second.
        second: u64,
        /// Whether the clock has shown that second before.
        is_repeated: bool,
    },
    /// The standing from here on.
    Standing(Box<Standing>),
    /// The process has started since the last note.
    Start,
    /// The data may have changed since the last note, at unknown times.
    Break,
}

/// A line of ours does not fit its checksum, or is of a later version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a line with a time that is damaged, or of a later version")]
pub struct DamagedNote;

/// Turns the comments of a file into notes.
#[derive(Debug, Default)]
pub struct NoteReader {
    /// The parts of a standing so far, and how many they are.
    standing: String,
    parts: usize,
}

impl NoteReader {
    /// Reads a comment with its end. Returns `None` if it is no line of ours, or if further parts follow.
    pub fn read(&mut self, line: &[u8]) -> Result<Option<Note>, DamagedNote> {
        // A line whose name is damaged has its checksum still.
        match (line.starts_with(&NAME.as_bytes()[..4]), checked(line)) {
            (true, Some(text)) if line.starts_with(NAME.as_bytes()) => self.parse(text).ok_or(DamagedNote),
            (false, None) => Ok(None),
            _ => Err(DamagedNote),
        }
    }

    fn parse(&mut self, text: &str) -> Option<Option<Note>> {
        Some(Some(match text.split_once(',').unwrap_or((text, "")) {
            ("start", "") => Note::Start,
            ("break", "") => Note::Break,
            ("time", time) => {
                let repeated = time.strip_suffix(",again");
                Note::Time { second: repeated.unwrap_or(time).parse().ok()?, is_repeated: repeated.is_some() }
            }
            ("node", rest) => {
                let (numbers, part) = rest.split_once(',')?;
                let (number, count) = numbers.split_once('/')?;
                let (number, count): (usize, usize) = (number.parse().ok()?, count.parse().ok()?);
                // A crash may have left the first parts of an earlier one.
                if number == 1 {
                    *self = NoteReader::default();
                }
                if number != self.parts + 1 || count > MOST_PARTS {
                    return None;
                }
                self.standing += part;
                self.parts = number;
                if number < count {
                    return Some(None);
                }
                Note::Standing(Box::new(Standing::parse(&std::mem::take(self).standing)?))
            }
            _ => return None,
        }))
    }
}

/// Returns the text of a line, if its checksum is right.
fn checked(line: &[u8]) -> Option<&str> {
    let rest = str::from_utf8(line.get(NAME.len()..)?).ok()?.strip_suffix("\r\n")?;
    let (checksum, text) = rest.split_at_checked(CHECKSUM)?;
    (checksum == format!("{:08x}:", crc32c::crc32c(text.as_bytes()))).then_some(text)
}

/// Appends a line. The text has no colon, so that no reader takes the line for a frame with a damaged name.
fn append_line(text: &str, into: &mut Vec<u8>) {
    into.extend_from_slice(format!("{NAME}{:08x}:{text}\r\n", crc32c::crc32c(text.as_bytes())).as_bytes());
}

/// Returns the first time in the first bytes of an increment.
pub fn first_time(head: &[u8]) -> Option<u64> {
    let (mut reader, mut notes) = (crate::Reader::new().with_comments(), NoteReader::default());
    reader.feed(head);
    loop {
        if let crate::Piece::Comment(line) = reader.next_piece()?
            && let Some(Note::Time { second, .. }) = notes.read(line).ok()?
        {
            return Some(second);
        }
    }
}

/// What stands in the file directly before the lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behind {
    /// A frame, or other lines.
    Frames,
    /// An id line.
    Id,
    /// The id line of a new increment.
    Increment,
    /// The id line of an increment whose base will not follow from the files before it.
    NewData,
}

/// What a node knows when it is about to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Present {
    /// The second of the clock.
    pub second: u64,
    /// A number that changes when the standing may have.
    pub version: u64,
}

/// Decides which lines a node writes. A copy takes the place of the original when its lines are written.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stamper {
    /// What the file says.
    last: Option<Present>,
    /// The highest second so far, and whether the clock has been set back since.
    highest: u64,
    is_set_back: bool,
}

impl Stamper {
    /// Returns the stamper of a process whose files were last written in this second.
    pub fn after(highest: u64) -> Stamper {
        Stamper { highest, ..Stamper::default() }
    }

    /// Returns whether [`Stamper::stamp`] would append anything behind frames.
    #[inline]
    pub fn is_due(&self, present: Option<Present>) -> bool {
        self.last != present
    }

    /// Appends the lines that have to stand before the next frame. `present` is `None` while timestamps are turned off.
    pub fn stamp(
        &mut self,
        present: Option<Present>,
        behind: Behind,
        standing: impl FnOnce() -> Standing,
        into: &mut Vec<u8>,
    ) {
        let last = std::mem::replace(&mut self.last, present);
        let Some(Present { second, version }) = present else {
            return last.into_iter().for_each(|_| append_line("break", into));
        };
        match (behind, last) {
            (Behind::NewData, _) => append_line("break", into),
            (_, None) => append_line("start", into),
            _ => {}
        }
        if behind != Behind::Frames || last.is_none_or(|last| last.second != second) {
            self.append_time(second, into);
        }
        if matches!(behind, Behind::Increment | Behind::NewData)
            || last.is_none_or(|last| last.version != version)
        {
            let text = standing().to_string();
            let count = text.len().div_ceil(PART);
            for (number, part) in text.as_bytes().chunks(PART).enumerate() {
                append_line(&format!("node,{}/{count},{}", number + 1, String::from_utf8_lossy(part)), into);
            }
        }
    }

    fn append_time(&mut self, second: u64, into: &mut Vec<u8>) {
        if second > self.highest || self.highest - second > LONGEST_REPEAT {
            (self.highest, self.is_set_back) = (second, false);
        }
        self.is_set_back |= second < self.highest;
        into.extend_from_slice(format!("#TS:{second}\r\n").as_bytes());
        append_line(&format!("time,{second}{}", if self.is_set_back { ",again" } else { "" }), into);
    }
}

#[cfg(test)]
mod tests;
