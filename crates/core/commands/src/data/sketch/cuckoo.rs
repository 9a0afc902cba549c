//! The commands on Cuckoo filters.

use super::access::{change, create, integer_in, read, write_info};
use super::filter::{Filter, add_items, insert_options};
use super::{Outcome, chunks};
use crate::framework::patch::Call;
use crate::framework::{Event, Exec};
use datatypes::extension::{Undo, Value};
use keyspace::Key;
use resp::{Args, Reply};
use sketches::cuckoo::{MAX_EXPANSION, MAX_FILTERS, Shape};
use sketches::{Cuckoo, Refused, Room};
use state::error::CommandError;

impl Filter for Cuckoo {
    const ADDED: Event = Event::CF_ADD;
    const LOGGED_AS: (&'static [u8], Option<&'static [u8]>) = (b"CF.INSERT", Some(b"ITEMS"));

    fn has(&self, item: &[u8]) -> bool {
        self.contains(item)
    }

    fn full(&self) -> CommandError {
        CommandError::cuckoo_is_full()
    }
}

/// Whether an item that may be there is added again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Adding {
    Always,
    IfNew,
}

impl Adding {
    /// Returns the function that adds an item in this way. A primary has logged only the items that its own limit allowed.
    fn function(self, cx: &Exec) -> impl Fn(&mut Cuckoo, &[u8], Room<'_>) -> Result<bool, Refused> + use<> {
        let most =
            if cx.session.stream.is_some() { MAX_FILTERS } else { cx.config.cf_max_expansions().into() };
        move |filter, item, room| match self == Adding::IfNew && filter.contains(item) {
            true => Ok(false),
            false => filter.add(item, most, room).map(|()| true),
        }
    }
}

fn configured(cx: &Exec, capacity: Option<u64>) -> Shape {
    Shape {
        capacity: capacity.unwrap_or(cx.config.cf_initial_size()),
        bucket_size: cx.config.cf_bucket_size(),
        iterations: cx.config.cf_max_iterations(),
        expansion: cx.config.cf_expansion_factor(),
    }
}

/// Makes the key, and logs that with all parameters.
fn make(cx: &mut Exec, key: Key, shape: Shape) -> Outcome {
    create(cx, &key, CommandError::filter_exists, |room| Cuckoo::new(shape, room))?;
    cx.changed(key, Event::CF_RESERVE, 1);
    let Shape { capacity, bucket_size, iterations, expansion } = shape;
    let capacity = capacity.max(2 * u64::from(bucket_size));
    let rest =
        format!("{capacity} BUCKETSIZE {bucket_size} MAXITERATIONS {iterations} EXPANSION {expansion}");
    cx.log(
        &[b"CF.RESERVE", key.bytes].into_iter().chain(rest.split(' ').map(str::as_bytes)).collect::<Vec<_>>(),
    );
    Ok(())
}

fn capacity(text: &[u8]) -> Result<u64, CommandError> {
    integer_in(text, 1..).ok_or_else(CommandError::bad_capacity)
}

/// CF.RESERVE key capacity [BUCKETSIZE size] [MAXITERATIONS iterations] [EXPANSION expansion]
pub(super) fn reserve(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut shape = configured(cx, Some(capacity(args.get(2))?));
    for at in (3..args.len()).step_by(2) {
        let (name, value) = (args.get(at), args.try_get(at + 1).ok_or(CommandError::Syntax)?);
        if name.eq_ignore_ascii_case(b"bucketsize") {
            shape.bucket_size = integer_in(value, 1..).ok_or_else(CommandError::bad_bucket_size)?;
        } else if name.eq_ignore_ascii_case(b"maxiterations") {
            shape.iterations = integer_in(value, 1..).ok_or_else(CommandError::bad_iterations)?;
        } else if name.eq_ignore_ascii_case(b"expansion") {
            shape.expansion = integer_in(value, ..=MAX_EXPANSION).ok_or_else(CommandError::bad_expansion)?;
        } else {
            return Err(CommandError::Syntax);
        }
    }
    if shape.capacity < 2 * u64::from(shape.bucket_size) {
        return Err(CommandError::too_few_buckets());
    }
    make(cx, cx.key(args, 1), shape)?;
    reply.ok();
    Ok(())
}

/// CF.ADD key item
pub(super) fn add(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add_one(cx, args, reply, Adding::Always)
}

/// CF.ADDNX key item
pub(super) fn addnx(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add_one(cx, args, reply, Adding::IfNew)
}

fn add_one(cx: &mut Exec, args: Args, reply: &mut Reply, adding: Adding) -> Outcome {
    let (add, mut added) = (adding.function(cx), Ok(false));
    add_items(cx, (args, 2), |cx, key| make(cx, key, configured(cx, None)), add, |outcome| added = outcome)?;
    reply.bool(added?);
    Ok(())
}

/// `CF.INSERT key [CAPACITY capacity] [NOCREATE] ITEMS item [item ...]`
pub(super) fn insert(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add_all(cx, args, reply, Adding::Always)
}

/// `CF.INSERTNX key [CAPACITY capacity] [NOCREATE] ITEMS item [item ...]`
pub(super) fn insertnx(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add_all(cx, args, reply, Adding::IfNew)
}

fn add_all(cx: &mut Exec, args: Args, reply: &mut Reply, adding: Adding) -> Outcome {
    let mut wanted = None;
    let (first, may_make) = insert_options(args, |name, value| {
        let value = value.filter(|_| name.eq_ignore_ascii_case(b"capacity")).ok_or(CommandError::Syntax)?;
        wanted = Some(capacity(value)?);
        Ok(2)
    })?;
    let make = |cx: &mut Exec, key: Key| match may_make {
        true => make(cx, key, configured(cx, wanted)),
        false => Err(CommandError::no_filter()),
    };
    reply.array(args.len() - first);
    add_items(cx, (args, first), make, adding.function(cx), |outcome| match outcome {
        Ok(is_added) if adding == Adding::Always => reply.bool(is_added),
        Ok(is_added) => reply.integer(is_added.into()),
        Err(_) => reply.integer(-1),
    })
}

/// Keeps what CF.ADD or CF.ADDNX may change.
pub(super) fn before_adding(value: &dyn Value, call: &Call) -> Option<Box<dyn Undo>> {
    Some(value.downcast::<Cuckoo>()?.before_adding(call.args.get(2)))
}

/// CF.DEL key item
pub(super) fn del(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let found = change(cx, &key, |filter: &mut Cuckoo| Ok(filter.delete(args.get(2))))?;
    let found = found.ok_or_else(CommandError::no_cuckoo_to_change)?;
    cx.changed(key, Event::CF_DEL, found.into());
    reply.bool(found);
    Ok(())
}

/// Keeps what CF.DEL may change.
pub(super) fn before_deleting(value: &dyn Value, call: &Call) -> Option<Box<dyn Undo>> {
    Some(value.downcast::<Cuckoo>()?.before_deleting(call.args.get(2)))
}

/// CF.COMPACT key
pub(super) fn compact(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let compact = |filter: &mut Cuckoo| {
        let may_change = filter.filters() > 1 || filter.deletions() > 0;
        filter.compact();
        Ok(may_change)
    };
    let is_changed = change(cx, &key, compact)?.ok_or_else(CommandError::no_cuckoo_to_change)?;
    cx.changed(key, Event::CF_COMPACT, is_changed.into());
    reply.ok();
    Ok(())
}

/// CF.COUNT key item
pub(super) fn count(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.integer(read::<Cuckoo>(cx, args)?.map_or(0, |filter| filter.count(args.get(2))) as i64);
    Ok(())
}

/// CF.INFO key
pub(super) fn info(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let filter: &Cuckoo = read(cx, args)?.ok_or_else(CommandError::no_filter)?;
    let Shape { capacity, bucket_size, iterations, expansion } = filter.shape();
    let pairs = [
        ("Size", filter.nominal_size()),
        ("Number of buckets", capacity / u64::from(bucket_size)),
        ("Number of filters", filter.filters() as u64),
        ("Number of items inserted", filter.items()),
        ("Number of items deleted", filter.deletions()),
        ("Bucket size", bucket_size.into()),
        ("Expansion rate", expansion.into()),
        ("Max iterations", iterations.into()),
    ];
    write_info(reply, &pairs);
    Ok(())
}

/// CF.SCANDUMP key iterator. As in Redis, a filter without items has no chunks.
pub(super) fn scandump(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let filter: &Cuckoo = read(cx, args)?.ok_or_else(CommandError::no_filter)?;
    chunks::scandump((filter.items() > 0).then_some(filter), args, reply, Reply::null)
}

/// CF.LOADCHUNK key iterator data
pub(super) fn loadchunk(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    chunks::loadchunk::<Cuckoo>(cx, args, reply, Event::CF_LOADCHUNK)
}
