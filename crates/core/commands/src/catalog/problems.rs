//! Commands of a stream that this node cannot apply.
//!
//! A replica, a node that loads its AOF and `ringslot check` describe them alike. A node leaves users' data out, unless it has
//! `hide-user-data-from-log no`.

use crate::framework::Table;
use config::Config;
use resp::Args;
use state::error::CommandError;
use std::borrow::Cow;
use std::fmt;

/// The most characters of a command's name, and of an error or a key, that are kept.
const NAME: usize = 64;
const REASON: usize = 200;

/// Follows a text from which users' data was left out.
pub const HIDDEN: &str = "(with 'hide-user-data-from-log no' this shows more)";
/// Stands in the log in place of a name, as in Valkey.
pub const REDACTED: &str = "*redacted*";

/// A command that was not applied. Displayed, it is one line for the operator, which may have users' data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Where the command begins in the stream.
    pub offset: u64,
    /// The name of the command.
    pub command: String,
    /// Why it was not applied, as the end of a sentence about it.
    pub reason: String,
    /// The reason without users' data, if it may have any.
    pub hidden_reason: Option<String>,
}

/// The commands of a stream that were not applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Problems {
    /// How many have failed.
    pub failed: u64,
    /// How many this version does not have.
    pub unknown: u64,
    /// The first one that was noticed.
    pub first: Option<Problem>,
}

impl Problem {
    /// Describes a command that the table does not have, or not with so many arguments.
    pub fn unknown(offset: u64, args: Args<'_>) -> Problem {
        let table = Table::standard();
        let has_subcommands =
            table.find_name(args.get(0)).is_some_and(|(_, row)| !row.subcommands.is_empty());
        let words: Vec<&[u8]> = args.iter().take(1 + usize::from(has_subcommands)).collect();
        let words: Vec<String> = words.into_iter().map(|word| one_line(word, NAME).to_uppercase()).collect();
        let reason = match table.why_not(args) {
            CommandError::WrongArity(_) => "has a number of arguments that this version does not take",
            _ => "is unknown to this version",
        };
        Problem { offset, command: words.join(" "), reason: reason.to_owned(), hidden_reason: None }
    }

    /// Describes a command that was answered with an error. `name` is that of its row in the table.
    pub fn failed(offset: u64, name: &str, key: Option<&[u8]>, error: &str) -> Problem {
        let key = key.map(|key| format!(" for the key '{}'", one_line(key, REASON))).unwrap_or_default();
        let reason = format!("fails with '{}'{key}", one_line(error.as_bytes(), REASON));
        Problem { hidden_reason: Some("fails".to_owned()), ..Problem::of_row(offset, name, reason) }
    }

    /// Does the same as [`Problem::failed`], and keeps for the log what the error says without quoting the command.
    pub fn of_error(offset: u64, name: &str, key: Option<&[u8]>, error: &CommandError) -> Problem {
        let may_quote = matches!(
            error,
            CommandError::Bytes(_) | CommandError::Text(Cow::Owned(_)) | CommandError::Denied(_)
        );
        let text = if may_quote { format!("{} ...", error.code()) } else { error.to_string() };
        let hidden_reason =
            (may_quote || key.is_some()).then(|| Problem::failed(offset, name, None, &text).reason);
        Problem { hidden_reason, ..Problem::failed(offset, name, key, &error.to_string()) }
    }

    /// Describes a command for a database that this node does not have.
    pub fn in_database(offset: u64, name: &str, db: u16, databases: u16) -> Problem {
        Problem::of_row(offset, name, format!("is for database {db}, and this node has {databases}"))
    }

    /// Describes a transaction that cannot be kept until its end has come.
    pub fn too_long(offset: u64) -> Problem {
        Problem::of_row(offset, "multi", "begins a transaction that takes more than 3 GB".to_owned())
    }

    /// Describes a command that the link of an import must not have.
    pub fn outside_of_import(offset: u64, name: &str) -> Problem {
        Problem::of_row(offset, name, "is no write to one of the slots that are imported".to_owned())
    }

    /// Returns the line for the log and for INFO of a node with this configuration.
    pub fn shown(&self, config: &Config) -> String {
        match self.hidden_reason.as_ref().filter(|_| config.hides_user_data()) {
            Some(hidden) => Problem { reason: format!("{hidden} {HIDDEN}"), ..self.clone() }.to_string(),
            None => self.to_string(),
        }
    }

    fn of_row(offset: u64, name: &str, reason: String) -> Problem {
        Problem { offset, command: name.replace('|', " ").to_uppercase(), reason, hidden_reason: None }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the command {} at offset {} {}", self.command, self.offset, self.reason)
    }
}

/// Returns the first characters of a text, with a question mark for each that could end a line or steer a terminal.
fn one_line(text: &[u8], most: usize) -> String {
    let printable = |byte: &u8| if matches!(byte, b' '..=b'~') { char::from(*byte) } else { '?' };
    text.iter().take(most).map(printable).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_the_key_nor_what_an_error_quotes_is_shown_by_default() {
        let mut open = Config::default();
        open.set(&[("hide-user-data-from-log", "no")], Default::default()).expect("a valid value");
        for (key, error, told) in [
            (Some(&b"secret"[..]), CommandError::Syntax, "'ERR syntax error'"),
            (None, CommandError::unsupported_option(b"secret"), "'ERR ...'"),
        ] {
            let problem = Problem::of_error(7, "set", key, &error);
            let hidden = format!("the command SET at offset 7 fails with {told} {HIDDEN}");
            assert_eq!(problem.shown(&Config::default()), hidden);
            assert!(problem.shown(&open).contains("secret"));
        }
    }
}
