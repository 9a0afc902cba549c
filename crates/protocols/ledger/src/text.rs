//! The text in which a ledger is stored and sent.
//!
//! ```text
//!     ringslot-users 1                                  the book and the version of its format
//!     user 1798291595230 "app" "on" "#5e88.." "~app:*"  the kind, the stamp, and the name and the words, quoted
//!     gone 1798291595407 "intern"                       a deletion; of other kinds than users, `gone-library`
//!     digest 00ff..                                     in a message only: the sum of the sender's entries
//!     lacks 0                                           in a message only: the sender asks for what it lacks,
//!     has 1798291595230 9a1b.. library "app"            and has these entries
//!     end
//! ```

use crate::{Entry, LAST_STAMP, Ledger, key};
use std::collections::BTreeMap;
use std::sync::Arc;
use syntax::arguments;

const LAST_LINE: &[u8] = b"end";
/// The only kind in [`Book::Users`].
const USER: &str = "user";

/// Which ledger a text belongs to. Users have one of their own, which nodes of all versions read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Book {
    /// `acl-cluster`.
    Users,
    /// `config-cluster`.
    Settings,
    /// The definitions of indexes, which every cluster shares.
    Indexes,
}

/// Why a text is not read.
#[allow(missing_docs, reason = "the text says it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damaged {
    #[error("it does not begin with '{}': a newer version may have written it", .0.first_line())]
    Version(Book),
    #[error("line {0} is not valid")]
    Line(usize),
    #[error("its end is missing")]
    CutShort,
}

/// What a text says.
#[derive(Debug, Default)]
pub struct Contents {
    /// The entries, in their order.
    pub entries: Vec<Arc<Entry>>,
    pub(crate) digest: Option<u128>,
    /// The ranks of the sender's entries, if it asks for those that it lacks.
    pub(crate) summary: Option<BTreeMap<Vec<u8>, (u64, u128)>>,
}

pub(crate) fn line(entry: &Entry) -> Vec<u8> {
    let mut line = match (entry.kind(), entry.words()) {
        (kind, Some(_)) => format!("{kind} {}", entry.stamp),
        (USER, None) => format!("gone {}", entry.stamp),
        (kind, None) => format!("gone-{kind} {}", entry.stamp),
    }
    .into_bytes();
    for word in [entry.name()].into_iter().chain(entry.words.iter().flatten().map(Vec::as_slice)) {
        line.push(b' ');
        line.extend(arguments::quote(word));
    }
    line
}

impl Book {
    fn first_line(self) -> &'static str {
        match self {
            Book::Users => "ringslot-users 1",
            Book::Settings => "ringslot-settings 1",
            Book::Indexes => "ringslot-indexes 1",
        }
    }

    pub(crate) fn write<'a>(self, entries: impl IntoIterator<Item = &'a Arc<Entry>>) -> Vec<u8> {
        self.framed(entries.into_iter().map(|entry| line(entry)))
    }

    pub(crate) fn write_digest(self, digest: u128) -> Vec<u8> {
        self.framed([format!("digest {digest:032x}").into_bytes()].into_iter())
    }

    pub(crate) fn write_summary(self, ledger: &Ledger) -> Vec<u8> {
        let has = |entry: &Arc<Entry>| {
            let start = format!("has {} {:032x} {} ", entry.stamp, entry.hash, entry.kind);
            [start.into_bytes(), arguments::quote(entry.name())].concat()
        };
        self.framed([b"lacks 0".to_vec()].into_iter().chain(ledger.entries().map(has)))
    }

    fn framed(self, lines: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
        let mut text = Vec::new();
        for line in [self.first_line().into()].into_iter().chain(lines).chain([LAST_LINE.to_vec()]) {
            text.extend(line);
            text.push(b'\n');
        }
        text
    }

    /// Reads a file or a message.
    pub fn read(self, text: &[u8]) -> Result<Contents, Damaged> {
        let mut lines = (1..).zip(text.trim_ascii_end().split(|&byte| byte == b'\n'));
        let is_ours = |(_, first): &(usize, &[u8])| first.trim_ascii_end() == self.first_line().as_bytes();
        lines.next().filter(is_ours).ok_or(Damaged::Version(self))?;
        let mut contents = Contents::default();
        while let Some((number, line)) = lines.next() {
            if line == LAST_LINE {
                return lines.next().map_or(Ok(contents), |(number, _)| Err(Damaged::Line(number)));
            }
            self.read_line(line, &mut contents).ok_or(Damaged::Line(number))?;
        }
        Err(Damaged::CutShort)
    }

    fn read_line(self, line: &[u8], contents: &mut Contents) -> Option<()> {
        let words = arguments::split(line)?;
        let text = |at: usize| std::str::from_utf8(words.get(at)?).ok();
        let hash = |at| u128::from_str_radix(text(at)?, 16).ok();
        let stamp = || text(1)?.parse().ok().filter(|stamp| *stamp <= LAST_STAMP);
        let (kind, name, thing) = match (self, text(0)?, words.get(2..)?) {
            (_, "digest", []) => return hash(1).map(|digest| contents.digest = Some(digest)),
            (Book::Settings | Book::Indexes, "lacks", []) => {
                return contents.summary.replace(BTreeMap::new()).is_none().then_some(());
            }
            (Book::Settings | Book::Indexes, "has", [_, _, name]) => {
                contents.summary.as_mut()?.insert(key(text(3)?, name), (stamp()?, hash(2)?));
                return Some(());
            }
            (Book::Users, "gone", [name]) => (USER, name, None),
            (Book::Settings | Book::Indexes, word, [name]) if word.starts_with("gone-") => {
                (&word[5..], name, None)
            }
            (_, kind, [name, thing @ ..]) => (kind, name, Some(thing.to_vec())),
            _ => return None,
        };
        let is_word = !kind.is_empty() && kind.bytes().all(|letter| letter.is_ascii_lowercase());
        let is_kind = is_word && !["has", "gone"].contains(&kind) && (kind == USER) == (self == Book::Users);
        let stamp = stamp().filter(|_| is_kind)?;
        contents.entries.push(Entry::new(kind, stamp, name, thing));
        Some(())
    }
}
