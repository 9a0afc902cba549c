//! Progress as bars on the terminal. If standard error is no terminal, a tool shows lines or nothing.

use crate::terminal::{printable_message, warn};
use indicatif::{HumanDuration, MultiProgress, ProgressBar, ProgressStyle, WeakProgressBar};
use std::error::Error;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// Bytes that are read from a file at once.
const PIECE: usize = 1 << 20;

/// The time between two lines that stand for a bar.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// Bars of work that goes on at the same time.
#[derive(Clone, Default)]
pub struct Progress {
    bars: MultiProgress,
    prints_lines: bool,
}

impl Progress {
    /// Returns bars that become lines where there is no terminal, as in the log of a job.
    pub fn with_lines() -> Progress {
        let bars = MultiProgress::new();
        Progress { prints_lines: bars.is_hidden(), bars }
    }

    /// Adds a bar for keys.
    pub fn keys(&self, name: &'static str, total: u64) -> ProgressBar {
        let template = "{prefix}  {bar:30} {human_pos} of {human_len} keys, {eta} left";
        self.add(ProgressBar::new(total).with_prefix(name), template)
    }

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
        let bar = self.bars.add(bar);
        bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
        if self.prints_lines {
            let watched = bar.downgrade();
            std::thread::spawn(move || print_lines(&watched));
        }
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

/// Prints the state of a bar from time to time, until its work is done.
fn print_lines(watched: &WeakProgressBar) {
    loop {
        std::thread::sleep(LINE_EVERY);
        let Some(bar) = watched.upgrade().filter(|bar| !bar.is_finished()) else { return };
        if let Some(percent) =
            bar.length().and_then(|all| bar.position().saturating_mul(100).checked_div(all))
        {
            warn(format!("{}: {} %, {} left", bar.prefix(), percent.min(100), HumanDuration(bar.eta())));
        }
    }
}
