//! The command lines of the test programs.

use std::env::{Args, args};
use std::iter::Skip;

/// Returns the parsed options of this process. If `parse` fails, prints the reason and the usage, and ends the process
/// with 2.
pub fn from_command_line<T>(parse: impl FnOnce(Skip<Args>) -> Result<T, String>, usage: &str) -> T {
    parse(args().skip(1)).unwrap_or_else(|why| {
        eprintln!("{why}\nusage: {usage}");
        std::process::exit(2)
    })
}
