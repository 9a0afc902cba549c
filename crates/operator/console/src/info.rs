//! Reads the reply to INFO.

use std::collections::HashMap;
use std::str::FromStr;

/// Named values: the lines of INFO, or the parts of a line such as `db0:keys=1,expires=0`.
pub struct Info<'a>(HashMap<&'a str, &'a str>);

impl<'a> Info<'a> {
    /// Reads a reply. Lines that are no UTF-8, such as those with odd paths, are left out.
    pub fn parse(reply: &'a [u8]) -> Info<'a> {
        let lines = reply.split(|&byte| byte == b'\n').filter_map(|line| std::str::from_utf8(line).ok());
        Info(lines.filter_map(|line| line.trim_end().split_once(':')).collect())
    }

    /// Returns a value, or an empty text.
    pub fn text(&self, name: &str) -> &'a str {
        self.0.get(name).copied().unwrap_or_default()
    }

    /// Returns a value as a number, or 0.
    pub fn number<T: FromStr + Default>(&self, name: &str) -> T {
        self.text(name).parse().unwrap_or_default()
    }

    /// Returns the lines whose names are a prefix and a number, in the order of these numbers.
    pub fn numbered(&self, prefix: &str) -> impl Iterator<Item = Info<'a>> + use<'a> {
        self.with_numbers(prefix).map(|(_, line)| line)
    }

    /// Does the same as [`Info::numbered`], and gives each line its number.
    pub fn with_numbers(&self, prefix: &str) -> impl Iterator<Item = (u32, Info<'a>)> + use<'a> {
        let numbered =
            |(name, line): (&&str, &&'a str)| Some((name.strip_prefix(prefix)?.parse().ok()?, *line));
        let mut lines: Vec<(u32, &str)> = self.0.iter().filter_map(numbered).collect();
        lines.sort_unstable();
        lines.into_iter().map(|(number, line)| (number, Info::of_parts(line)))
    }

    /// Returns the lines whose names have a prefix, each with the rest of its name, in any order.
    pub fn named(&self, prefix: &'a str) -> impl Iterator<Item = (&'a str, Info<'a>)> + '_ {
        self.0.iter().filter_map(move |(name, line)| Some((name.strip_prefix(prefix)?, Info::of_parts(line))))
    }

    fn of_parts(line: &'a str) -> Info<'a> {
        Info(line.split(',').filter_map(|part| part.split_once('=')).collect())
    }
}
