//! Finds the ends of commands and transactions in bytes that are still coming.
//!
//! ```text
//!     *2 $4 INCR $1 a | *1 $5 MULTI | #TS:1234 | *2 $4 INCR $1 b | *1 $4 EXEC | *3 $3 SE
//!                     ^ end of a unit                                         ^ end of a unit, `end`
//! ```
//!
//! 1. The caller keeps the bytes from the first unit on, and passes them again with what has come since. No byte is
//!    looked at twice.
//! 2. Only what the applier of commands reads in the same way is accepted. So numbers have no spaces or leading zeros,
//!    and lines end with `\r\n`.
//! 3. Comments between the commands of a transaction are noted, so that they can be left out.

use crate::Found;
use std::ops::Range;

/// The longest comment that Redis reads, with its end.
pub(crate) const LONGEST_COMMENT: usize = 1023;
/// The most digits of a number. With more it may not fit into 64 bits.
const LONGEST_NUMBER: usize = 18;

#[derive(Debug, Default)]
pub(crate) struct Units {
    /// Where the next line or argument begins.
    at: usize,
    /// Where the last whole unit ends.
    end: usize,
    /// How many arguments of the command are still to come.
    missing: usize,
    /// Whether the next argument is the name of a command.
    is_name: bool,
    /// The length of the argument that begins at `at`.
    argument: Option<usize>,
    is_transaction: bool,
    /// Commands up to `end`, and after it.
    commands: u64,
    open_commands: u64,
    comments: Vec<Range<usize>>,
}

impl Units {
    /// Returns where the last whole unit ends.
    pub fn end(&self) -> usize {
        self.end
    }

    /// Returns how many commands the whole units have.
    pub fn commands(&self) -> u64 {
        self.commands
    }

    /// Returns how many bytes there must be at least.
    pub fn needed(&self) -> usize {
        self.at.saturating_add(self.argument.map_or(0, |length| length.saturating_add(2)))
    }

    /// Returns whether something else than a command follows on the last whole unit.
    pub fn is_stopped(&self, bytes: &[u8]) -> bool {
        self.at == self.end && bytes.get(self.at).is_some_and(|&byte| byte != b'*')
    }

    /// Goes on through the `bytes`, up to their end or to a byte after a whole unit that begins no command.
    pub fn advance(&mut self, bytes: &[u8]) -> Result<(), Found> {
        while self.at < bytes.len() {
            let goes_on = match (self.argument, self.missing) {
                (Some(length), _) => self.take_argument(bytes, length)?,
                (None, 0) => self.begin_command(bytes)?,
                (None, _) => self.begin_argument(bytes)?,
            };
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    fn begin_command(&mut self, bytes: &[u8]) -> Result<bool, Found> {
        match bytes[self.at] {
            b'*' => {
                let Some((count, after)) = number_line(bytes, self.at).ok_or(Found::Count)? else {
                    return Ok(false);
                };
                if !(1..=i32::MAX as usize).contains(&count) {
                    return Err(Found::Count);
                }
                (self.at, self.missing, self.is_name) = (after, count, true);
                Ok(true)
            }
            b'#' if self.is_transaction => self.pass_comment(bytes),
            byte if self.is_transaction => Err(Found::Byte(byte)),
            _ => Ok(false),
        }
    }

    fn pass_comment(&mut self, bytes: &[u8]) -> Result<bool, Found> {
        let rest = &bytes[self.at..];
        let Some(length) = comment(rest)? else { return Ok(false) };
        if rest.starts_with(b"#RS:") || rest.starts_with(b"#RI:") {
            return Err(Found::OpenTransaction);
        }
        let start = self.at;
        self.at += length;
        match self.comments.last_mut() {
            Some(last) if last.end == start => last.end = self.at,
            _ => self.comments.push(start..self.at),
        }
        Ok(true)
    }

    fn begin_argument(&mut self, bytes: &[u8]) -> Result<bool, Found> {
        if bytes[self.at] != b'$' {
            return Err(Found::Argument);
        }
        let Some((length, after)) = number_line(bytes, self.at).ok_or(Found::Argument)? else {
            return Ok(false);
        };
        (self.at, self.argument) = (after, Some(length));
        Ok(true)
    }

    fn take_argument(&mut self, bytes: &[u8], length: usize) -> Result<bool, Found> {
        let end = self.at.checked_add(length).ok_or(Found::Argument)?;
        let Some(line_end) = bytes.get(end..).and_then(|rest| rest.get(..2)) else { return Ok(false) };
        if line_end != b"\r\n" {
            return Err(Found::Argument);
        }
        if self.is_name {
            self.note_name(&bytes[self.at..end])?;
            self.is_name = false;
        }
        (self.at, self.argument) = (end + 2, None);
        self.missing -= 1;
        if self.missing == 0 {
            self.open_commands += 1;
            if !self.is_transaction {
                self.end = self.at;
                self.commands += std::mem::take(&mut self.open_commands);
            }
        }
        Ok(true)
    }

    /// Changes nothing if it fails, so that a further call fails, too.
    fn note_name(&mut self, name: &[u8]) -> Result<(), Found> {
        match (name, self.is_transaction) {
            (name, true) if name.eq_ignore_ascii_case(b"multi") => return Err(Found::Multi),
            (name, false) if name.eq_ignore_ascii_case(b"exec") => return Err(Found::Exec),
            (name, false) if name.eq_ignore_ascii_case(b"multi") => self.is_transaction = true,
            (name, true) if name.eq_ignore_ascii_case(b"exec") => self.is_transaction = false,
            _ => {}
        }
        Ok(())
    }

    /// Forgets the whole units, whose bytes the caller removes from the front. `without_comments` gets them without
    /// comments, if they have any.
    pub fn take(&mut self, bytes: &[u8], without_comments: &mut Vec<u8>) {
        without_comments.clear();
        let end = std::mem::take(&mut self.end);
        let inside = self.comments.partition_point(|comment| comment.start < end);
        if inside > 0 {
            let mut from = 0;
            for comment in self.comments.drain(..inside) {
                without_comments.extend_from_slice(&bytes[from..comment.start]);
                from = comment.end;
            }
            without_comments.extend_from_slice(&bytes[from..end]);
        }
        for comment in &mut self.comments {
            *comment = comment.start - end..comment.end - end;
        }
        self.at -= end;
        self.commands = 0;
    }
}

/// Returns the length of the comment at the front with its end, or `None` if the end has not come.
pub(crate) fn comment(bytes: &[u8]) -> Result<Option<usize>, Found> {
    let longest = &bytes[..bytes.len().min(LONGEST_COMMENT)];
    match longest.iter().position(|&byte| byte == b'\n') {
        Some(end) => Ok(Some(end + 1)),
        None if longest.len() == LONGEST_COMMENT => Err(Found::Comment),
        None => Ok(None),
    }
}

/// Reads the number after the byte at `at`, up to the end of the line. Returns the number and where the next line
/// begins, `Some(None)` if the end of the line has not come, and `None` if there is something else.
fn number_line(bytes: &[u8], at: usize) -> Option<Option<(usize, usize)>> {
    let (mut number, mut end) = (0, at + 1);
    loop {
        match bytes.get(end) {
            None => return Some(None),
            Some(&digit @ b'0'..=b'9') if end - at <= LONGEST_NUMBER && (number > 0 || end == at + 1) => {
                number = number * 10 + usize::from(digit - b'0');
            }
            Some(b'\r') if end > at + 1 => break,
            Some(_) => return None,
        }
        end += 1;
    }
    match bytes.get(end + 1) {
        None => Some(None),
        Some(b'\n') => Some(Some((number, end + 2))),
        Some(_) => None,
    }
}
