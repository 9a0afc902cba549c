//! Progress on the terminal. If standard error is no terminal, nothing is shown.

use crate::terminal::printable_message;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use std::error::Error;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Bytes that are read from a file at once.
const PIECE: usize = 1 << 20;

/// Bars of work that goes on at the same time.
#[derive(Clone, Default)]
pub struct Progress(MultiProgress);

impl Progress {
    /// Adds a bar for bytes. Without a `total` it shows only how many bytes there were.
    pub fn bytes(&self, name: &str, total: Option<u64>) -> ProgressBar {
        let numbers = match total {
            Some(_) => "{bar:30} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left",
            None => "{spinner} {bytes}, {bytes_per_sec}",
        };
        let bar = total.map_or_else(ProgressBar::no_length, ProgressBar::new);
        self.add(bar.with_prefix(printable_message(name)), &format!("{{prefix}}  {numbers}"))
    }

    /// Adds a bar for slots that move.
    pub fn slots(&self, total: u64) -> ProgressBar {
        self.add(ProgressBar::new(total), "{bar:30} {pos} of {len} slots, {eta} left  {msg}")
    }

    fn add(&self, bar: ProgressBar, template: &str) -> ProgressBar {
        let bar = self.0.add(bar);
        bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
        bar
    }

    /// Shows a file to `each`, piece by piece, with a bar of this name. Fails if the file cannot be read, or when `each` fails.
    pub fn read(
        &self,
        name: &str,
        path: &Path,
        mut each: impl FnMut(&[u8]) -> Result<(), Box<dyn Error>>,
    ) -> Result<(), Box<dyn Error>> {
        let (mut file, mut piece) = (File::open(path)?, vec![0; PIECE]);
        let bar = self.bytes(name, Some(file.metadata()?.len()));
        let mut read = || loop {
            match file.read(&mut piece)? {
                0 => return Ok(()),
                length => each(&piece[..length]).map(|()| bar.inc(length as u64))?,
            }
        };
        let result = read();
        bar.finish_and_clear();
        result
    }
}
