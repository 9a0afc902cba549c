//! The command by which a node asks another one for its part of a query, and the reply.
//!
//! ```text
//!     FT._PART or FT._PURGE  version  task  fingerprint  timeout  slots  coming  seen  statistics  [round]  command index argument ...
//!     the reply:             missed  moving  seen  answer ...
//! ```
//!
//! Version 2 has a `round`, by which rows are ranked first and loaded later. Anything else is sent in version 1, which gives whole
//! rows.
//!
//! TS._PART has the form of version 1, with a database in place of the fingerprint, and a command on time series. Its task `reduce` asks for
//! groups in place of the rows of each series. A node of release 0.9 lacks this task, and is asked with `run`.
//!
//! Slots are pairs of first and last, of two bytes each. `moving` has a slot and a node id for each. A key in `seen` has its length
//! before it, in four bytes. Numbers are little-endian. An answer is a letter and what `search` has encoded.

use super::held::Held;
use super::query::{Ask, Task, Told};
use super::scope::{Gaps, MOST_SEEN, Scope};
use super::series::Finds;
use crate::error::CommandError;
use cluster::NodeId;
use resp::{Args, Reply, Response};
use search::{Figures, Part, Round, Statistics};
use slot::{Slot, SlotRange, SlotSet};
use std::sync::Arc;

/// The argument at which the client's command begins in version 1.
const COMMAND_AT: usize = 9;
/// The most bytes of a reply. The reader of replies takes 64 MB.
pub(super) const MOST_BYTES: usize = 60 << 20;

/// What the arguments before the client's command say.
#[derive(Debug, PartialEq)]
pub struct Order {
    /// Whether the terms are to be counted, and no request answered.
    pub counts: bool,
    /// Whether the node is to reduce what it finds of time series.
    pub reduces: bool,
    /// The fingerprint of the definition that the asking node has.
    pub fingerprint: u64,
    /// 0 if there is none.
    pub timeout_ms: u64,
    /// The slots whose keys are wanted.
    pub scope: Scope,
    /// The statistics of all nodes, by which documents are scored.
    pub statistics: Option<Statistics>,
    /// The round of the query.
    pub round: Round,
    /// The argument at which the client's command begins.
    pub command_at: usize,
}

/// Returns the name of the command that asks for a task.
fn name_of(task: &Task) -> &'static str {
    match task {
        Task::Delete => "FT._PURGE",
        Task::Series(..) => "TS._PART",
        _ => "FT._PART",
    }
}

/// Returns the command that asks for a scope. `command` is that of the client, with the name of the index. A node that
/// `is_old` lacks the task `reduce`.
pub(super) fn request(
    ask: &Ask,
    fingerprint: u64,
    scope: &Scope,
    command: &[&[u8]],
    is_old: bool,
    now_ms: u64,
) -> Vec<Vec<u8>> {
    let name = name_of(&ask.task);
    let task: &[u8] = match &ask.task {
        Task::Statistics(_) => b"count",
        Task::Series(selection, _) if selection.has_others_reduce() && !is_old => b"reduce",
        _ => b"run",
    };
    let timeout_ms = if ask.until_ms == u64::MAX { 0 } else { ask.until_ms.saturating_sub(now_ms).max(1) };
    let mut statistics = Vec::new();
    if let Task::Run(_, Some(summed), _) = &ask.task {
        summed.encode(&mut statistics);
    }
    let [fingerprint, timeout_ms] = [fingerprint, timeout_ms].map(|number| number.to_string().into_bytes());
    let (slots, coming, seen) = (of_slots(&scope.slots), of_slots(&scope.coming), of_keys(&scope.seen));
    let round = match &ask.task {
        Task::Run(_, _, round) if **round != Round::Whole => {
            let mut bytes = Vec::new();
            round.encode(|slot| scope.slots.contains(slot), &mut bytes);
            Some(bytes)
        }
        _ => None,
    };
    let version = if round.is_some() { b"2" } else { b"1" };
    let own =
        [name.into(), version.into(), task.into(), fingerprint, timeout_ms, slots, coming, seen, statistics];
    own.into_iter().chain(round).chain(command.iter().map(|word| word.to_vec())).collect()
}

/// Reads what [`request`] has written. Returns `None` for anything else.
pub fn read_order(args: Args<'_>) -> Option<Order> {
    let number = |at| std::str::from_utf8(args.get(at)).ok()?.parse().ok();
    let task = [&b"run"[..], b"count", b"reduce"].iter().position(|task| *task == args.get(2))?;
    let (counts, reduces) = (task == 1, task == 2);
    let scope = Scope {
        slots: read_slots(args.get(5))?,
        coming: read_slots(args.get(6))?,
        seen: read_keys(args.get(7))?.into_iter().collect(),
    };
    let statistics = if args.get(8).is_empty() { None } else { Some(Statistics::decode(args.get(8))?) };
    let (round, command_at) = match args.get(1) {
        b"1" => (Round::Whole, COMMAND_AT),
        b"2" if args.len() > COMMAND_AT + 2 => (Round::decode(args.get(COMMAND_AT))?, COMMAND_AT + 1),
        _ => return None,
    };
    let (fingerprint, timeout_ms) = (number(3)?, number(4)?);
    let order = Order { counts, reduces, fingerprint, timeout_ms, scope, statistics, round, command_at };
    order.scope.coming.is_subset(&order.scope.slots).then_some(order)
}

/// Writes the answers of a node's cores, and the `parts` that they have encoded. A failure of the query is an answer, too: an error
/// would mean to try again.
pub fn write_reply(told: &[Told], parts: Vec<Vec<u8>>, gaps: &Gaps, reply: &mut Reply) {
    let mut fail = |error| write_reply(&[Told::Failed(error)], Vec::new(), &Gaps::default(), reply);
    if gaps.seen.len() > MOST_SEEN {
        return fail(CommandError::too_many_moving_matches());
    }
    let least = |told: &Told| if let Told::Series(finds) = told { finds.least_encoded() } else { 0 };
    if told.iter().map(least).sum::<usize>() > MOST_BYTES {
        return fail(CommandError::part_too_large());
    }
    let missed: SlotSet = gaps.missed.iter().copied().collect();
    let moving =
        gaps.moving.iter().flat_map(|(slot, node)| [&slot.get().to_le_bytes()[..], node.as_bytes()].concat());
    let mut texts = vec![of_slots(&missed), moving.collect(), of_keys(&gaps.seen)];
    texts.extend(told.iter().map(of_told));
    if texts.iter().chain(&parts).map(Vec::len).sum::<usize>() > MOST_BYTES {
        return fail(CommandError::part_too_large());
    }
    reply.array(texts.len() + parts.len());
    texts.iter().for_each(|text| reply.bulk(text));
    parts.into_iter().for_each(|part| reply.bulk_pieces(vec![Arc::new(b"P".to_vec()), Arc::new(part)]));
}

/// Reads what [`write_reply`] has written for this task. Returns `None` for anything else.
pub(super) fn read_reply(reply: &Response, task: &Task) -> Option<(Vec<Told>, Gaps)> {
    let Response::Array(texts) = reply else { return None };
    let texts = texts.iter().map(|text| if let Response::Text(text) = text { Some(&text[..]) } else { None });
    let texts: Vec<&[u8]> = texts.collect::<Option<_>>()?;
    let ([missed, moving, seen], told @ [_, ..]) = texts.split_first_chunk()? else { return None };
    let read_move = |bytes: &[u8]| Some((read_slot(bytes)?, NodeId::parse(bytes.get(2..)?)?));
    let gaps = Gaps {
        missed: read_slots(missed)?.iter().collect(),
        moving: moving.chunks(2 + NodeId::LEN).map(read_move).collect::<Option<_>>()?,
        seen: read_keys(seen)?,
    };
    Some((told.iter().map(|bytes| read_told(bytes, task)).collect::<Option<_>>()?, gaps))
}

fn of_told(told: &Told) -> Vec<u8> {
    let mut bytes = Vec::new();
    match told {
        Told::Figures(figures, progress) => {
            bytes.push(b'F');
            bytes.extend(progress.unwrap_or(-1.0).to_le_bytes());
            figures.encode(&mut bytes);
        }
        Told::Statistics(statistics) => {
            bytes.push(b'S');
            statistics.encode(&mut bytes);
        }
        Told::Parts(..) => unreachable!("parts are encoded in steps"),
        Told::Series(finds) => finds.encode(&mut bytes),
        Told::Deleted => bytes.push(b'D'),
        Told::Failed(error) => bytes.extend([b"E", &*error.text()].concat()),
        Told::Gone => unreachable!("the command begins anew"),
    }
    bytes
}

fn read_told(bytes: &[u8], task: &Task) -> Option<Told> {
    Some(match (bytes.split_first()?, task) {
        ((b'F', rest), Task::Figures) => {
            let (progress, figures) = rest.split_first_chunk()?;
            let progress = Some(f64::from_le_bytes(*progress)).filter(|it| (0.0..=1.0).contains(it));
            Told::Figures(Box::new(Figures::decode(figures)?), progress)
        }
        ((b'S', rest), Task::Statistics(_)) => Told::Statistics(Statistics::decode(rest)?),
        ((b'P', rest), Task::Run(..)) => Told::Parts(vec![Part::decode(rest)?], Held::default()),
        ((b'T' | b'G', _), Task::Series(selection, _)) => {
            Told::Series(Box::new(Finds::decode(bytes, selection)?))
        }
        ((b'D', []), Task::Delete) => Told::Deleted,
        ((b'E', text), _) => Told::Failed(CommandError::Bytes(text.to_vec())),
        _ => return None,
    })
}

fn of_slots(slots: &SlotSet) -> Vec<u8> {
    slots.ranges().flat_map(|(first, last)| [first, last]).flat_map(|slot| slot.get().to_le_bytes()).collect()
}

fn read_slot(bytes: &[u8]) -> Option<Slot> {
    Slot::new(u16::from_le_bytes(*bytes.first_chunk()?))
}

/// The ranges have to be in order, which bounds the work.
fn read_slots(bytes: &[u8]) -> Option<SlotSet> {
    let (mut slots, mut before) = (SlotSet::new(), None);
    for pair in bytes.chunks(4) {
        let (first, last) = (read_slot(pair)?, read_slot(pair.get(2..)?)?);
        slots.insert_range(SlotRange::new(first, last).filter(|_| before.replace(last) < Some(first))?);
    }
    Some(slots)
}

fn of_keys<'a>(keys: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for key in keys {
        bytes.extend((key.len() as u32).to_le_bytes());
        bytes.extend(key);
    }
    bytes
}

fn read_keys(mut bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut keys = Vec::new();
    while !bytes.is_empty() {
        let length = u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?);
        keys.push(bytes.split_off(..length as usize).filter(|_| keys.len() < MOST_SEEN)?.to_vec());
    }
    Some(keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    /// Nodes of other releases send and expect these bytes.
    #[test]
    fn version_1_is_kept() {
        let slot = |number| Slot::new(number).expect("a slot");
        let mut scope = Scope { seen: [b"k".to_vec()].into(), ..Scope::default() };
        scope.slots.insert_range(SlotRange::new(slot(1), slot(258)).expect("a range"));
        scope.coming.insert(slot(2));
        let ask =
            Ask { index: 1, task: Task::Delete, until_ms: 1_500, scope: None, cancel: Default::default() };
        let words = request(&ask, 77, &scope, &[b"FT.DROPINDEX", b"i"], false, 1_000);
        let sample = b"FT._PURGE 1 run 77 500 \x01\0\x02\x01 \x02\0\x02\0 \x01\0\0\0k  FT.DROPINDEX i";
        assert_eq!(words.join(&b' '), sample);
        let (statistics, round) = (None, Round::Whole);
        let order = Order {
            counts: false,
            reduces: false,
            fingerprint: 77,
            timeout_ms: 500,
            scope,
            statistics,
            round,
            command_at: 9,
        };
        assert_eq!(read_order(OwnedBatch::of(&words).args(0)), Some(order));

        let id = "a".repeat(40);
        let moving = vec![(slot(2), NodeId::parse(id.as_bytes()).expect("an id"))];
        let (gaps, mut reply) =
            (Gaps { missed: vec![slot(3)], moving, seen: vec![b"k".into()] }, Reply::default());
        write_reply(&[Told::Deleted], Vec::new(), &gaps, &mut reply);
        let sample =
            format!("*4\r\n$4\r\n\x03\0\x03\0\r\n$42\r\n\x02\0{id}\r\n$5\r\n\x01\0\0\0k\r\n$1\r\nD\r\n");
        assert_eq!(reply.as_bytes(), Some(sample.as_bytes()));
        let response = resp::read_response(&mut sample.as_bytes()).expect("a reply");
        assert_eq!(read_reply(&response, &Task::Delete).expect("it is read").1, gaps);
        assert!(read_reply(&response, &Task::Figures).is_none());
    }

    #[test]
    fn a_round_is_asked_for_in_version_2_and_whole_rows_in_version_1() {
        let definition =
            search::Definition::parse([&b"i"[..], b"SCHEMA", b"n", b"NUMERIC"]).expect("a definition");
        let command = [&b"FT.SEARCH"[..], b"i", b"*"];
        let parsed =
            search::Request::search(&Arc::new(definition), command[1..].to_vec()).expect("a request");
        let parsed = Arc::new(parsed);
        let ranked = b"FT._PART 2 run 77 0     \x01R\x03\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0 FT.SEARCH i *";
        let whole = b"FT._PART 1 run 77 0     FT.SEARCH i *";
        for (sample, round, at) in
            [(&ranked[..], Round::Rank { after: None, keep: 3 }, 10), (whole, Round::Whole, 9)]
        {
            let task = Task::Run(Arc::clone(&parsed), None, Arc::new(round.clone()));
            let ask = Ask { index: 1, task, until_ms: u64::MAX, scope: None, cancel: Default::default() };
            let words = request(&ask, 77, &Scope::default(), &command, false, 0);
            assert_eq!(words.join(&b' '), sample);
            let order = read_order(OwnedBatch::of(&words).args(0)).expect("an order");
            assert_eq!((order.round, order.command_at), (round, at));
        }
    }

    #[test]
    fn a_node_is_asked_to_reduce_series_unless_it_is_old() {
        use super::super::series::{Round, Selection, Wanted};
        let reducer = timeseries::Reducer::named(b"sum").expect("a reducer");
        let wanted = Wanted::Groups { range: timeseries::Range::ALL, label: b"a".into(), reducer };
        let task =
            Task::Series(Arc::new(Selection::new(0, Default::default(), wanted)), Arc::new(Round::First));
        let ask = Ask { index: 1, task, until_ms: u64::MAX, scope: None, cancel: Default::default() };
        for (is_old, task) in [(false, "reduce"), (true, "run")] {
            let words = request(&ask, 0, &Scope::default(), &[b"TS.MRANGE", b"-"], is_old, 0);
            assert_eq!(words.join(&b' '), format!("TS._PART 1 {task} 0 0     TS.MRANGE -").as_bytes());
            assert_eq!(read_order(OwnedBatch::of(&words).args(0)).expect("an order").reduces, !is_old);
        }
    }

    #[test]
    fn damaged_slots_and_keys_are_refused() {
        for bytes in [&b"\x01"[..], b"\x01\0\x02", b"\x02\0\x01\0", b"\0\0\0\x40", b"\0\0\x05\0\x05\0\x06\0"]
        {
            assert_eq!(read_slots(bytes), None);
        }
        assert_eq!([read_keys(b"\x01\0"), read_keys(b"\x02\0\0\0k")], [None, None]);
    }
}
