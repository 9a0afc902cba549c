//! Reads the arguments of a command from left to right.

use crate::error::{Error, Result, shown};
use crate::limits::ARGUMENTS;
use crate::value::parse_number;

/// See [`Arguments::take_shard_option`].
pub const SHARD_OPTIONS: [&str; 4] = ["ALLSHARDS", "SOMESHARDS", "CONSISTENT", "INCONSISTENT"];

pub struct Arguments<'a> {
    all: Vec<&'a [u8]>,
    at: usize,
}

impl<'a> Arguments<'a> {
    pub fn new(args: impl IntoIterator<Item = &'a [u8]>) -> Result<Arguments<'a>> {
        let all: Vec<_> = args.into_iter().take(ARGUMENTS.most + 1).collect();
        ARGUMENTS.check(all.len())?;
        Ok(Arguments { all, at: 0 })
    }

    /// Returns the arguments that are not taken yet.
    pub fn rest(&self) -> &[&'a [u8]] {
        &self.all[self.at..]
    }

    /// Takes an argument, if there is one.
    pub fn next(&mut self) -> Option<&'a [u8]> {
        let next = *self.rest().first()?;
        self.at += 1;
        Some(next)
    }

    /// Takes the next argument if it is this keyword.
    pub fn take(&mut self, keyword: &str) -> bool {
        let is_there = self.rest().first().is_some_and(|next| next.eq_ignore_ascii_case(keyword.as_bytes()));
        self.at += usize::from(is_there);
        is_there
    }

    /// Takes a keyword that has to come next.
    pub fn expect(&mut self, keyword: &str) -> Result<()> {
        if self.take(keyword) {
            return Ok(());
        }
        let place = self.next().map_or_else(|| "the end".into(), |next| format!("`{}`", shown(next)));
        Err(Error::new(format_args!("Syntax error: expected {keyword} at {place}")))
    }

    /// Takes the value of an option.
    pub fn value(&mut self, option: &str) -> Result<&'a [u8]> {
        self.next().ok_or_else(|| Error::new(format_args!("Bad arguments for {option}: a value is missing")))
    }

    /// Takes the value of an option, and converts it.
    pub fn parsed<T>(&mut self, option: &str, parse: impl FnOnce(&[u8]) -> Option<T>) -> Result<T> {
        let value = self.value(option)?;
        parse(value).ok_or_else(|| Error::bad_value(option, value))
    }

    pub fn count(&mut self, option: &str) -> Result<usize> {
        self.parsed(option, parse_count)
    }

    /// Takes a number from 0 to 1.
    pub fn fraction(&mut self, option: &str) -> Result<f64> {
        self.parsed(option, |text| parse_number(text).filter(|number| (0.0..=1.0).contains(number)))
    }

    /// Takes a count, and so many arguments.
    pub fn list(&mut self, option: &str) -> Result<Arguments<'a>> {
        let count = self.count(option)?;
        let Some(list) = self.rest().get(..count) else {
            return Err(Error::new(format_args!("Bad arguments for {option}: expected {count} arguments")));
        };
        let all = list.to_vec();
        self.at += count;
        Ok(Arguments { all, at: 0 })
    }

    /// Takes a list, if a count follows.
    pub fn optional_list(&mut self, option: &str) -> Result<Option<Arguments<'a>>> {
        let has_count = self.rest().first().is_some_and(|next| parse_count(next).is_some());
        has_count.then(|| self.list(option)).transpose()
    }

    /// Takes `AS name`, if that follows.
    pub fn alias(&mut self) -> Result<Option<&'a [u8]>> {
        self.take("AS").then(|| self.value("AS")).transpose()
    }

    /// Takes an option by which valkey-search may leave out shards, if one follows. Here every answer has all shards.
    pub fn take_shard_option(&mut self) -> bool {
        SHARD_OPTIONS.iter().any(|option| self.take(option))
    }

    /// Fails if an argument is left.
    pub fn end(&self) -> Result<()> {
        self.rest().first().map_or(Ok(()), |extra| Err(Error::unknown_argument(extra)))
    }
}

/// Returns an argument in upper case, to be compared with keywords. A long one is none.
pub fn keyword(argument: &[u8]) -> String {
    String::from_utf8_lossy(&argument[..argument.len().min(40)]).to_ascii_uppercase()
}

/// Parses an integer that is not negative. Two of them can be added.
pub fn parse_count(text: &[u8]) -> Option<usize> {
    usize::try_from(std::str::from_utf8(text).ok()?.parse::<i64>().ok()?).ok()
}
