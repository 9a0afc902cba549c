//! Rounds, statistics, figures and the contents of parts as bytes, for the links between nodes.
//!
//! The first byte is the version. A number has eight bytes, little-endian, and a list is its length and its items. What is read may be
//! anything: no length reserves memory, and lists nest only so deep.

use crate::info::Figures;
use crate::limits::STAGES;
use crate::part::{Round, Window};
use crate::pipeline::{Group, Moments, Pairs, Row, State};
use crate::run::Statistics;
use crate::value::Value;
use slot::{Slot, slot_of};

const VERSION: u8 = 1;
/// Each step of a pipeline can put a map into a list.
const DEEPEST: usize = 2 * STAGES.most + 2;

pub(crate) trait Wire: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(input: &mut &[u8]) -> Option<Self>;
}

fn encode(value: &impl Wire, out: &mut Vec<u8>) {
    out.push(VERSION);
    value.put(out);
}

fn decode<T: Wire>(bytes: &[u8]) -> Option<T> {
    let mut input = bytes.strip_prefix(&[VERSION])?;
    T::take(&mut input).filter(|_| input.is_empty())
}

impl Round {
    /// Appends the round as bytes, for a node that is asked for the keys which `is_asked` accepts.
    pub fn encode(&self, is_asked: impl Fn(Slot) -> bool, into: &mut Vec<u8>) {
        match self {
            Round::Load(keys) => {
                encode(&Round::Load(keys.iter().filter(|(slot, _)| is_asked(*slot)).cloned().collect()), into)
            }
            other => encode(other, into),
        }
    }

    /// Reads what [`Round::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Option<Round> {
        decode(bytes)
    }
}

impl Statistics {
    /// Appends the statistics as bytes, for another node.
    pub fn encode(&self, into: &mut Vec<u8>) {
        encode(self, into);
    }

    /// Reads what [`Statistics::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Option<Statistics> {
        decode(bytes)
    }
}

impl Figures {
    /// Appends the figures as bytes, for another node.
    pub fn encode(&self, into: &mut Vec<u8>) {
        encode(self, into);
    }

    /// Reads what [`Figures::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Option<Figures> {
        decode(bytes)
    }
}

impl Wire for u64 {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_le_bytes());
    }

    fn take(input: &mut &[u8]) -> Option<u64> {
        Some(u64::from_le_bytes(*input.split_off(..8)?.first_chunk()?))
    }
}

impl Wire for f64 {
    fn put(&self, out: &mut Vec<u8>) {
        self.to_bits().put(out);
    }

    fn take(input: &mut &[u8]) -> Option<f64> {
        u64::take(input).map(f64::from_bits)
    }
}

impl Wire for Vec<u8> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        out.extend_from_slice(self);
    }

    fn take(input: &mut &[u8]) -> Option<Vec<u8>> {
        let length = usize::try_from(u64::take(input)?).ok()?;
        input.split_off(..length).map(<[u8]>::to_vec)
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(input: &mut &[u8]) -> Option<Vec<T>> {
        (0..u64::take(input)?).map(|_| T::take(input)).collect()
    }
}

impl Wire for std::collections::BTreeMap<Vec<u8>, Value> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        for (rank, value) in self {
            rank.put(out);
            value.put(out);
        }
    }

    fn take(input: &mut &[u8]) -> Option<Self> {
        (0..u64::take(input)?).map(|_| Some((Wire::take(input)?, Value::take(input)?))).collect()
    }
}

impl Wire for Pairs {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Pairs> {
        Wire::take(input).map(Pairs)
    }
}

impl Wire for Value {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(match self {
            Value::Null => 0,
            Value::Number(_) => 1,
            Value::Text(_) => 2,
            Value::List(_) => 3,
            Value::Map(_) => 4,
        });
        match self {
            Value::Null => {}
            Value::Number(number) => number.put(out),
            Value::Text(text) => text.put(out),
            Value::List(items) | Value::Map(items) => items.put(out),
        }
    }

    fn take(input: &mut &[u8]) -> Option<Value> {
        take_value(input, DEEPEST)
    }
}

fn take_value(input: &mut &[u8], levels: usize) -> Option<Value> {
    let levels = levels.checked_sub(1)?;
    let items =
        |input: &mut &[u8]| (0..u64::take(input)?).map(|_| take_value(input, levels)).collect::<Option<_>>();
    match input.split_off_first()? {
        0 => Some(Value::Null),
        1 => f64::take(input).map(Value::Number),
        2 => Wire::take(input).map(Value::Text),
        3 => items(input).map(Value::List),
        4 => items(input).map(Value::Map),
        _ => None,
    }
}

impl Wire for Round {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Round::Whole => out.push(b'W'),
            Round::Rank { after, keep } => {
                out.push(b'R');
                (*keep as u64).put(out);
                Vec::from_iter(after.clone()).put(out);
            }
            Round::Around { window, keep } => {
                out.push(b'A');
                (*keep as u64).put(out);
                window.first.put(out);
                window.last.put(out);
            }
            Round::Load(keys) => {
                out.push(b'L');
                (keys.len() as u64).put(out);
                keys.iter().for_each(|(_, key)| key.put(out));
            }
        }
    }

    fn take(input: &mut &[u8]) -> Option<Round> {
        match input.split_off_first()? {
            b'W' => Some(Round::Whole),
            b'R' => {
                let keep = usize::try_from(u64::take(input)?).ok()?;
                Some(Round::Rank {
                    keep,
                    after: (u64::take(input)? > 0).then(|| Wire::take(input)).flatten(),
                })
            }
            b'A' => Some(Round::Around {
                keep: usize::try_from(u64::take(input)?).ok()?,
                window: Window { first: Wire::take(input)?, last: Wire::take(input)? },
            }),
            b'L' => {
                let count = u64::take(input).filter(|&count| count <= Round::MOST_KEYS as u64)?;
                let keys = (0..count).map(|_| <Vec<u8>>::take(input).map(|key| (slot_of(&key), key)));
                keys.collect::<Option<_>>().map(Round::Load)
            }
            _ => None,
        }
    }
}

impl Wire for Row {
    fn put(&self, out: &mut Vec<u8>) {
        self.rank.put(out);
        self.key.put(out);
        self.values.put(out);
        self.fields.put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Row> {
        let (rank, key) = (Wire::take(input)?, Wire::take(input)?);
        Some(Row { rank, key, values: Wire::take(input)?, fields: Wire::take(input)?, ..Row::default() })
    }
}

impl Wire for Figures {
    fn put(&self, out: &mut Vec<u8>) {
        self.clone().counts().into_iter().for_each(|count| count.put(out));
        let failure = self.last_failure.iter().flat_map(|(key, why)| [key.clone(), why.clone().into_bytes()]);
        failure.collect::<Vec<_>>().put(out);
    }

    fn take(input: &mut &[u8]) -> Option<Figures> {
        let mut figures = Figures::default();
        for count in figures.counts() {
            *count = u64::take(input)?;
        }
        if let Ok([key, why]) = <[Vec<u8>; 2]>::try_from(<Vec<Vec<u8>>>::take(input)?) {
            figures.last_failure = Some((key, String::from_utf8(why).ok()?));
        }
        Some(figures)
    }
}

/// A struct is its fields, in this order.
macro_rules! by_fields {
    ($($name:ident { $($field:ident),* })*) => {$(
        impl Wire for $name {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)*
            }

            fn take(input: &mut &[u8]) -> Option<$name> {
                Some($name { $($field: Wire::take(input)?),* })
            }
        }
    )*};
}

by_fields! {
    Group { values, states }
    State { moments, numbers, ranked }
    Moments { count, sum, lost, squares, min, max }
    Statistics { documents, words, with_word }
}
