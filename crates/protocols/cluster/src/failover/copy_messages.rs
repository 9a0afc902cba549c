//! What a node tells the other nodes of its shard about its copy of the data.
//!
//! ```text
//!     1 <signs> <history, or -> <offset> <a field without meaning>
//!     2 <signs> <history, or -> <offset> <the offset up to which the files of a primary may reach>
//! ```
//!
//! That is one line of text in a MODULE message. The first field is the version of the format; other versions are ignored.
//! Signs after the third are written only if they are set, and a reader ignores those that it does not know.
//!
//! 1. The message goes before each heartbeat within the shard. So a heartbeat without it comes from a node that names no history.
//! 2. It is also sent when anything but the offset changes, and in version 2 by a primary as `evidence.rs` asks.
//! 3. Ringslot 0.9 and older put an offset into the last field of version 1, whether or not they have an AOF. It is no evidence.

use super::best_copy::{DataCopy, History};
use crate::step::Step;
use crate::wire::protocols::ModuleMessage;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CopyMessage {
    pub copy: DataCopy,
    /// From a primary: its files have nothing beyond this offset.
    pub stored: Option<u64>,
}

impl CopyMessage {
    pub fn encode(&self) -> Vec<u8> {
        let DataCopy {
            history,
            offset,
            is_unlinked,
            is_sick,
            is_slow,
            is_recent,
            is_cut_off,
            never_stands,
            lacks_indexes,
            is_taking_over,
        } = self.copy;
        let signs = [(is_unlinked, 'u'), (is_sick, 's'), (is_recent, 'r')];
        let mut signs = String::from_iter(signs.map(|(is_set, sign)| if is_set { sign } else { '-' }));
        signs.extend(is_cut_off.then_some('c'));
        signs.extend(never_stands.then_some('n'));
        signs.extend(lacks_indexes.then_some('i'));
        signs.extend(is_taking_over.then_some('t'));
        signs.extend(is_slow.then_some('w'));
        let history = history.map_or("-".to_owned(), |history| history.to_string());
        match self.stored {
            None => format!("1 {signs} {history} {offset} -").into_bytes(),
            Some(stored) => format!("2 {signs} {history} {offset} {stored}").into_bytes(),
        }
    }

    pub fn decode(bytes: &[u8]) -> Option<CopyMessage> {
        let fields: Vec<&str> = std::str::from_utf8(bytes).ok()?.splitn(5, ' ').collect();
        let [version @ ("1" | "2"), signs, history, offset, stored] = fields[..] else { return None };
        let copy = DataCopy {
            history: if history == "-" { None } else { Some(History::parse(history)?) },
            offset: offset.parse().ok()?,
            is_unlinked: signs.contains('u'),
            is_sick: signs.contains('s'),
            is_slow: signs.contains('w'),
            is_recent: signs.contains('r'),
            is_cut_off: signs.contains('c'),
            never_stands: signs.contains('n'),
            lacks_indexes: signs.contains('i'),
            is_taking_over: signs.contains('t'),
        };
        Some(CopyMessage { copy, stored: if version == "1" { None } else { Some(stored.parse().ok()?) } })
    }
}

/// Rule 2: tells the shard of this node's copy, if that differs from what it was `before`.
pub(crate) fn tell_change(cx: &mut Step<'_>, before: DataCopy) {
    let myself = cx.me();
    if myself.copy != (DataCopy { offset: myself.copy.offset, ..before }) {
        for (key, _) in cx.others().filter(|(_, node)| node.shard == myself.shard) {
            cx.send(key, ModuleMessage::Copy(CopyMessage { copy: myself.copy, stored: None }), false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_samples_of_version_1_are_read_and_written() {
        let lines = Vec::from_iter(include_str!("samples/copies-1.txt").lines().map(str::as_bytes));
        let read = Vec::from_iter(lines.iter().map(|line| CopyMessage::decode(line).unwrap()));
        assert_eq!(Vec::from_iter(read.iter().map(CopyMessage::encode))[1..], lines[1..]);
        assert_eq!((read[0].copy.offset, read[0].stored, read[1].copy.is_sick), (900, None, true));
        assert_eq!([4, 5].map(|at| read[at].copy.lacks_indexes), [false, true]);
        assert_eq!([5, 6].map(|at| read[at].copy.is_taking_over), [false, true]);
        assert_eq!(CopyMessage::decode(b"3 --- - 0 0"), None);
    }

    #[test]
    fn the_samples_of_version_2_are_read_and_written() {
        let lines = Vec::from_iter(include_str!("samples/copies-2.txt").lines().map(str::as_bytes));
        let read = Vec::from_iter(lines.iter().map(|line| CopyMessage::decode(line).unwrap()));
        assert_eq!(Vec::from_iter(read.iter().map(CopyMessage::encode)), lines);
        assert_eq!([0, 1].map(|at| read[at].stored), [Some(850), Some(u64::MAX)]);
        assert_eq!([1, 2].map(|at| read[at].copy.is_slow), [false, true]);
        assert_eq!(CopyMessage::decode(b"2 --- - 0 -"), None);
    }
}
