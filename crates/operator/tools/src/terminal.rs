//! What the tools print. Names and errors come from servers and files, so they must not steer a terminal or begin a line.
//!
//! 1. Each line is escaped as a whole when it is printed.
//! 2. A name, which may be any bytes, passes [`printable`]. What else goes into a text of several lines, such as an error,
//!    passes [`printable_message`].
//! 3. A closed terminal or pipe does not stop a tool.

pub use console::text::{printable, printable_message};
use std::fmt::Display;
use std::io::{self, Write};

/// Prints one line to standard output.
pub fn say(line: impl Display) {
    let _ = writeln!(io::stdout(), "{}", printable_message(line));
}

/// Prints a text of several lines to standard output.
pub fn say_lines(text: impl Display) {
    let _ = writeln!(io::stdout(), "{}", printable_text(text));
}

/// Prints a text, which may have several lines, to standard error.
pub fn warn(text: impl Display) {
    let _ = writeln!(io::stderr(), "{}", printable_text(text));
}

/// Prints a question, and leaves the cursor behind it.
pub fn ask(question: impl Display) -> io::Result<()> {
    write!(io::stdout(), "{} ", printable_text(question))?;
    io::stdout().flush()
}

/// Returns a text with each of its lines escaped, and without a line feed at its end.
pub fn printable_text(text: impl Display) -> String {
    text.to_string().lines().map(printable_message).collect::<Vec<_>>().join("\n")
}

/// Returns a name in quotes.
pub fn quoted(name: &[u8]) -> String {
    format!("\"{}\"", printable(name))
}
