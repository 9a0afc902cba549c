//! The commands on Bloom filters.

use super::access::{create, integer_in, probability, read};
use super::filter::{Filter, add_items, insert_options};
use super::{Outcome, chunks};
use crate::framework::patch::Call;
use crate::framework::{Event, Exec};
use datatypes::extension::{Undo, Value};
use keyspace::Key;
use resp::{Args, Reply};
use sketches::bloom::{MAX_EXPANSION, MIN_ERROR_RATE, Shape};
use sketches::{Bloom, Refused};
use state::error::CommandError;

impl Filter for Bloom {
    const ADDED: Event = Event::BF_ADD;
    const LOGGED_AS: (&'static [u8], Option<&'static [u8]>) = (b"BF.MADD", None);

    fn has(&self, item: &[u8]) -> bool {
        self.contains(item)
    }

    fn full(&self) -> CommandError {
        self.expansion().map_or_else(CommandError::fixed_bloom_is_full, |_| Refused::Full.into())
    }
}

/// What a command says about the filter that it may make.
#[derive(Clone, Copy, Default)]
struct Options {
    error_rate: Option<f64>,
    capacity: Option<u64>,
    expansion: Option<u32>,
    is_fixed: bool,
}

impl Options {
    fn set_error_rate(&mut self, text: &[u8]) -> Outcome {
        let rate = probability(text).filter(|&rate| rate >= MIN_ERROR_RATE);
        self.error_rate = Some(rate.ok_or_else(CommandError::bad_error_rate)?);
        Ok(())
    }

    fn set_capacity(&mut self, text: &[u8]) -> Outcome {
        self.capacity = Some(integer_in(text, 1..).ok_or_else(CommandError::bad_capacity)?);
        Ok(())
    }

    /// Reads EXPANSION or NONSCALING. Returns how many arguments that has used.
    fn set_growth(&mut self, name: &[u8], value: Option<&[u8]>) -> Result<usize, CommandError> {
        if name.eq_ignore_ascii_case(b"nonscaling") {
            self.is_fixed = true;
            return Ok(1);
        }
        let value = value.filter(|_| name.eq_ignore_ascii_case(b"expansion")).ok_or(CommandError::Syntax)?;
        self.expansion = Some(integer_in(value, ..=MAX_EXPANSION).ok_or_else(CommandError::bad_expansion)?);
        Ok(2)
    }

    /// Makes the key, and logs that with all parameters.
    fn make(self, cx: &mut Exec, key: Key) -> Outcome {
        let shape = Shape {
            error_rate: self.error_rate.unwrap_or_else(|| cx.config.bf_error_rate().max(MIN_ERROR_RATE)),
            capacity: self.capacity.unwrap_or(cx.config.bf_initial_size()),
            expansion: if self.is_fixed {
                0
            } else {
                self.expansion.unwrap_or(cx.config.bf_expansion_factor())
            },
        };
        create(cx, &key, CommandError::filter_exists, |room| Bloom::new(shape, room))?;
        cx.changed(key, Event::BF_RESERVE, 1);
        let [rate, capacity, expansion] =
            [shape.error_rate.to_string(), shape.capacity.to_string(), shape.expansion.to_string()];
        let growth: &[&[u8]] = match shape.expansion {
            0 => &[b"NONSCALING"],
            _ => &[b"EXPANSION", expansion.as_bytes()],
        };
        cx.log(&[&[b"BF.RESERVE", key.bytes, rate.as_bytes(), capacity.as_bytes()], growth].concat());
        Ok(())
    }
}

/// `BF.RESERVE key error_rate capacity [EXPANSION expansion] [NONSCALING]`
pub(super) fn reserve(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (mut options, mut at) = (Options::default(), 4);
    options.set_error_rate(args.get(2))?;
    options.set_capacity(args.get(3))?;
    while let Some(name) = args.try_get(at) {
        at += options.set_growth(name, args.try_get(at + 1))?;
    }
    if options.is_fixed && options.expansion > Some(0) {
        return Err(CommandError::fixed_bloom_with_expansion());
    }
    options.make(cx, cx.key(args, 1))?;
    reply.ok();
    Ok(())
}

/// BF.ADD key item
pub(super) fn add(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut added = Ok(false);
    add_items(
        cx,
        (args, 2),
        |cx, key| Options::default().make(cx, key),
        Bloom::add,
        |outcome| added = outcome,
    )?;
    reply.bool(added?);
    Ok(())
}

/// BF.MADD key item [item ...]
pub(super) fn madd(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add_all(cx, (args, 2), Some(Options::default()), reply)
}

/// `BF.INSERT key [CAPACITY capacity] [ERROR error] [EXPANSION expansion] [NOCREATE] [NONSCALING] ITEMS item [item ...]`
pub(super) fn insert(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut options = Options::default();
    let (first, may_make) = insert_options(args, |name, value| match value {
        Some(value) if name.eq_ignore_ascii_case(b"capacity") => options.set_capacity(value).map(|()| 2),
        Some(value) if name.eq_ignore_ascii_case(b"error") => options.set_error_rate(value).map(|()| 2),
        _ => options.set_growth(name, value),
    })?;
    add_all(cx, (args, first), may_make.then_some(options), reply)
}

/// Adds items, and replies for each. Without options, a missing filter is not made.
fn add_all(
    cx: &mut Exec,
    (args, first): (Args, usize),
    options: Option<Options>,
    reply: &mut Reply,
) -> Outcome {
    reply.array(args.len() - first);
    let make = |cx: &mut Exec, key: Key| options.ok_or_else(CommandError::no_filter)?.make(cx, key);
    add_items(cx, (args, first), make, Bloom::add, |outcome| match outcome {
        Ok(is_new) => reply.bool(is_new),
        Err(error) => error.write(reply),
    })
}

/// Keeps what BF.ADD, BF.MADD or BF.INSERT may change. To take options for items only keeps a little more.
pub(super) fn before_adding(value: &dyn Value, call: &Call) -> Option<Box<dyn Undo>> {
    value.downcast::<Bloom>()?.before_adding(call.args.from(2).iter(), value.memory() / 4)
}

/// BF.CARD key
pub(super) fn card(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.integer(read(cx, args)?.map_or(0, Bloom::items) as i64);
    Ok(())
}

/// BF.INFO key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]
pub(super) fn info(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 3 {
        return Err(CommandError::WrongArity("bf.info"));
    }
    let filter: &Bloom = read(cx, args)?.ok_or_else(CommandError::no_filter)?;
    let all = [
        ("capacity", "Capacity", Some(filter.capacity())),
        ("size", "Size", Some(filter.nominal_size())),
        ("filters", "Number of filters", Some(filter.filters().len() as u64)),
        ("items", "Number of items inserted", Some(filter.items())),
        ("expansion", "Expansion rate", filter.expansion().map(u64::from)),
    ];
    let asked = match args.try_get(2) {
        Some(word) => {
            let one = all.iter().find(|(option, ..)| word.eq_ignore_ascii_case(option.as_bytes()));
            std::slice::from_ref(one.ok_or(CommandError::Syntax)?)
        }
        None => &all,
    };
    let has_names = asked.len() > 1 || reply.is_resp3();
    match has_names {
        true => reply.map(asked.len()),
        false => reply.array(1),
    }
    for &(_, name, number) in asked {
        if has_names {
            reply.simple(name);
        }
        match number {
            Some(number) => reply.integer(number as i64),
            None => reply.null(),
        }
    }
    Ok(())
}

/// BF.DEBUG key
pub(super) fn debug(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let filter: &Bloom = read(cx, args)?.ok_or_else(CommandError::no_filter)?;
    reply.array(1 + filter.filters().len());
    reply.bulk(format!("size:{}", filter.items()).as_bytes());
    for sub in filter.filters() {
        let (bytes, bits) = (sub.bitmap.len(), sub.bitmap.len() * 8);
        let shape = format!("bytes:{bytes} bits:{bits} hashes:{} capacity:{}", sub.hashes, sub.capacity);
        reply.bulk(format!("{shape} size:{} ratio:{:?}", sub.items, sub.error_rate).as_bytes());
    }
    Ok(())
}

/// BF.SCANDUMP key iterator
pub(super) fn scandump(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let filter: &Bloom = read(cx, args)?.ok_or_else(CommandError::no_filter)?;
    chunks::scandump(Some(filter), args, reply, |reply| reply.bulk(b""))
}

/// BF.LOADCHUNK key iterator data
pub(super) fn loadchunk(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    chunks::loadchunk::<Bloom>(cx, args, reply, Event::BF_LOADCHUNK)
}
