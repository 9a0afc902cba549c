//! A queue of bytes that overflows from memory into temporary files.
//!
//! A source closes a replica that falls behind, at `client-output-buffer-limit replica`. So a feed reads at the source's pace, and
//! what the target has not taken yet waits here. The files have no names, and vanish with the process.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// How many bytes stay in memory.
const IN_MEMORY: usize = 2 << 20;
/// Into how many files the room is divided. A file is freed when all of it is read.
const FILES: u64 = 32;

/// The place for temporary files, and how much a feed may keep there.
#[derive(Clone)]
pub struct Room {
    pub directory: PathBuf,
    pub bytes: u64,
}

impl Room {
    /// Returns a new file without a name.
    pub fn file(&self) -> io::Result<File> {
        tempfile::tempfile_in(&self.directory)
    }
}

#[derive(Default)]
pub struct Spool {
    /// The oldest bytes.
    memory: VecDeque<u8>,
    files: VecDeque<Part>,
}

struct Part {
    file: File,
    written: u64,
    read: u64,
}

impl Spool {
    /// Returns how many bytes wait.
    pub fn waiting(&self) -> u64 {
        self.memory.len() as u64 + self.files.iter().map(|part| part.written - part.read).sum::<u64>()
    }

    pub fn push(&mut self, bytes: &[u8], room: &Room) -> io::Result<()> {
        if self.files.is_empty() && self.memory.len() + bytes.len() <= IN_MEMORY {
            self.memory.extend(bytes);
            return Ok(());
        }
        if self.files.back().is_none_or(|part| part.written >= room.bytes / FILES) {
            self.files.push_back(Part { file: room.file()?, written: 0, read: 0 });
        }
        let part = self.files.back_mut().expect("there is a file with room");
        part.file.write_all(bytes)?;
        part.written += bytes.len() as u64;
        Ok(())
    }

    /// Appends up to `most` of the oldest bytes to a vector. Returns how many.
    pub fn take(&mut self, most: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        let start = into.len();
        if !self.memory.is_empty() {
            into.resize(start + most.min(self.memory.len()), 0);
            io::Read::read_exact(&mut self.memory, &mut into[start..])?;
        } else if let Some(part) = self.files.front_mut() {
            let count = (part.written - part.read).min(most as u64);
            into.resize(start + count as usize, 0);
            part.file.read_exact_at(&mut into[start..], part.read)?;
            part.read += count;
            if part.read == part.written {
                self.files.pop_front();
            }
        }
        Ok(into.len() - start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_keep_their_order_through_memory_and_files() -> io::Result<()> {
        let room = Room { directory: std::env::temp_dir(), bytes: 16 << 20 };
        let (mut spool, mut pushed, mut taken) = (Spool::default(), Vec::new(), Vec::new());
        for round in 0..60 {
            let bytes = vec![round; if round < 20 { 400_000 } else { 1000 }];
            spool.push(&bytes, &room)?;
            pushed.extend(bytes);
            spool.take(210_000, &mut taken)?;
            assert!(spool.memory.len() <= IN_MEMORY);
            assert_eq!(spool.waiting(), (pushed.len() - taken.len()) as u64);
        }
        assert!(taken == pushed && spool.files.is_empty());
        Ok(())
    }
}
