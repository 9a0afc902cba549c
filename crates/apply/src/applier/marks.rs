//! Finds the key of commands that need no decision but their lane. A stream repeats commands more than it mixes them.

use super::deletions::is_deletion;
use commands::Table;
use resp::Args;

/// Remembers the last command that had such a key: its name, the number of its arguments, and where the key is.
#[derive(Default)]
pub struct OnlyKeys<'a>(Option<(&'a [u8], usize, usize)>);

impl<'a> OnlyKeys<'a> {
    /// Returns the key of a command that always has one, uses no other, and ends at once.
    #[inline(always)]
    pub fn of(&mut self, args: Args<'a>) -> Option<&'a [u8]> {
        let name = args.get(0);
        // Names are short, so a call of `memcmp` would take longer.
        let is_same = |last: &[u8]| last.len() == name.len() && last.iter().zip(name).all(|(a, b)| a == b);
        match self.0 {
            Some((last, len, at)) if len == args.len() && is_same(last) => Some(args.get(at)),
            _ => self.look_up(args),
        }
    }

    fn look_up(&mut self, args: Args<'a>) -> Option<&'a [u8]> {
        let (_, row) = Table::standard().find(args)?;
        let at = row.first_key(args).filter(|_| row.has_always_one_key() && row.ends_at_once())?;
        if is_deletion(row.name) {
            return None;
        }
        // The row of a subcommand depends on a second argument.
        self.0 = (row.name.len() == args.get(0).len()).then_some((args.get(0), args.len(), at));
        Some(args.get(at))
    }
}
