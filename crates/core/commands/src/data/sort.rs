//! SORT and SORT_RO: the elements of a list, set or sorted set, ordered by themselves or by the values of other keys.
//!
//! ```text
//!     elements --BY pattern--> weights --compare--> order --LIMIT--> --GET patterns--> the client
//!                                                                               '--> a list under STORE
//! ```
//!
//! A pattern is a key with a star, which is replaced by the element, and maybe `->` and the field of a hash
//! (`sort/pattern.rs`). `sort/partial.rs` sorts in Redis's order.
//!
//! 1. Texts are compared by their bytes, as in Redis with the collation of the C locale: up to a zero byte, or as a
//!    whole if the result is stored.
//! 2. With a BY without a star nothing is sorted, and elements keep the order of the list or sorted set. Members of a
//!    set have no order, so they are sorted as texts before they are stored.
//! 3. STORE may stand anywhere among the options, and the last one counts, so `keys` finds it as the handler does. The
//!    keys that patterns name are known only after the elements are read. `reach` reads the elements first, on the core
//!    of the sorted key, so that a node with several cores can bring the slots of those keys to the command.
//! 4. In a cluster, patterns have to stay in the slot of the sorted key, as in Valkey and Redis 8. While that slot moves key by key,
//!    their keys may be on the other node, so the client has to try again.
//! 5. A stored result that depends on the keys of patterns is logged as its elements. A snapshot does not keep these keys for
//!    the command, and they may be gone before it reaches them. So is any result of GET, which a replica of Redis 7.2 refuses in a cluster.

pub(crate) mod partial;
mod pattern;
#[cfg(test)]
mod tests;

use crate::framework::rights::Call;
use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, at};
use crate::framework::{Event, Exec, Removal};
use datatypes::list::{End, List, ListRef};
use datatypes::sorted_set::parse_score;
use keyspace::{ExpiryChange, OwnedValue, ValueRef};
use pattern::{Lookup, Pattern};
use resp::{Args, Reply, parse_integer};
use slot::{Slot, SlotSet};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, OW, RO, UPDATE};
use std::cmp::Ordering;
use std::ops::Range;

type Outcome = Result<(), CommandError>;

/// Elements in one logged RPUSH.
const LOGGED: usize = 1024;

const ACL: Categories =
    Categories::of(&[Categories::SET, Categories::SORTEDSET, Categories::LIST, Categories::DANGEROUS]);

const PATTERNS: KeySpec = KeySpec {
    flags: KeyFlags::of(&[RO, ACCESS]),
    begin: Begin::Unknown,
    find: Find::Unknown,
    notes: Some(
        "For the optional BY/GET keyword. It is marked 'unknown' because the key names derive from the content of \
         the key we sort",
    ),
};
const DESTINATION: KeySpec = KeySpec {
    flags: KeyFlags::of(&[OW, UPDATE]),
    begin: Begin::Unknown,
    find: Find::Unknown,
    notes: Some(
        "For the optional STORE keyword. It is marked 'unknown' because the keyword can appear anywhere in the \
         argument array",
    ),
};

pub const TABLE: &[Command] = &[
    Command::new("sort", sort)
        .arity(-2)
        .keys(&[at(1, &[RO, ACCESS]), PATTERNS, DESTINATION])
        .keys_found_by(keys)
        .reaching(reach)
        .flags(&[Flags::WRITE, Flags::DENYOOM])
        .acl(ACL),
    Command::new("sort_ro", sort_ro)
        .arity(-2)
        .keys(&[at(1, &[RO, ACCESS]), PATTERNS])
        .keys_found_by(|args, each| {
            if args.len() > 1 {
                each(1);
            }
        })
        .reaching(reach)
        .flags(&[Flags::READONLY])
        .acl(ACL),
];

/// `SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] [STORE destination]`
fn sort(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    run(cx, args, true, reply)
}

/// SORT_RO is SORT without STORE.
fn sort_ro(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    run(cx, args, false, reply)
}

/// Calls `each` with the index of the sorted key, and of the key that STORE names.
fn keys(args: Args, each: &mut dyn FnMut(usize)) {
    if args.len() > 1 {
        each(1);
    }
    let mut store = None;
    let mut at = 2;
    while let Some(option) = args.try_get(at) {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        at += match () {
            () if is(b"limit") => 3,
            () if is(b"get") || is(b"by") => 2,
            () if is(b"store") && at + 1 < args.len() => {
                store = Some(at + 1);
                2
            }
            () => 1,
        };
    }
    store.into_iter().for_each(each);
}

/// Adds the slots of the keys that patterns name. They are added for all elements, because LIMIT takes effect only
/// after sorting.
fn reach(cx: &Exec, args: Args, slots: &mut SlotSet) {
    // A command that will fail, or finds no key, reads no other keys.
    let Ok(mut options) = Options::read(args, true, Scope::of(cx, args), true) else { return };
    let Some(entry) = cx.keys.peek(&cx.key(args, 1)) else { return };
    let Ok((elements, wanted)) = load(entry.value(), &mut options, cx.session.in_script) else { return };
    let elements = if options.unsorted { &elements[wanted] } else { &elements[..] };
    let by = options.by.filter(|_| !options.unsorted);
    let patterns: Vec<Pattern> = by.into_iter().chain(options.get).map(Pattern::new).collect();
    let mut name = Vec::new();
    for element in elements {
        for pattern in &patterns {
            if pattern.write_key(&element.text, &mut name) {
                slots.insert(slot::slot_of(&name));
            }
        }
    }
}

/// Whether the client's user may read whatever keys the patterns name. The command is running.
fn reads_all_keys(cx: &Exec, args: Args) -> bool {
    let Some(user) = cx.config.users().get(cx.session.user) else {
        return cx.session.user == acl::UserId::NODE;
    };
    let row = (cx.session.last_command, &TABLE[usize::from(args.get(0).eq_ignore_ascii_case(b"sort_ro"))]);
    user.may_do_everything() || user.reads_all_keys_in(&Call::new(row, args, cx.session, cx.config))
}

fn is_cluster_client(cx: &Exec) -> bool {
    cx.session.sees_cluster(cx.config) && cx.session.stream.is_none()
}

/// The keys that patterns may name (rule 4).
#[derive(Clone, Copy)]
enum Scope {
    All,
    Slot(Slot),
}

impl Scope {
    fn of(cx: &Exec, args: Args) -> Scope {
        match cx.session.is_import() || is_cluster_client(cx) {
            true => Scope::Slot(slot::slot_of(args.get(1))),
            false => Scope::All,
        }
    }

    fn allows(self, pattern: &[u8]) -> bool {
        match self {
            Scope::All => true,
            Scope::Slot(slot) => Pattern::new(pattern).stays_in(slot),
        }
    }
}

/// The options of SORT.
struct Options<'a> {
    descending: bool,
    alpha: bool,
    /// Whether there was a BY without a star. Then nothing is sorted, even if another BY follows.
    unsorted: bool,
    by: Option<&'a [u8]>,
    get: Vec<&'a [u8]>,
    offset: i64,
    count: i64,
    store: Option<usize>,
}

impl<'a> Options<'a> {
    fn read(
        args: Args<'a>,
        may_store: bool,
        scope: Scope,
        reads_all_keys: bool,
    ) -> Result<Options<'a>, CommandError> {
        let mut options = Options {
            descending: false,
            alpha: false,
            unsorted: false,
            by: None,
            get: Vec::new(),
            offset: 0,
            count: -1,
            store: None,
        };
        let mut at = 2;
        while let Some(option) = args.try_get(at) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let left = args.len() - at - 1;
            match () {
                () if is(b"asc") => options.descending = false,
                () if is(b"desc") => options.descending = true,
                () if is(b"alpha") => options.alpha = true,
                () if is(b"limit") && left >= 2 => {
                    let number = |at| parse_integer(args.get(at)).ok_or(CommandError::NotInteger);
                    (options.offset, options.count) = (number(at + 1)?, number(at + 2)?);
                    at += 2;
                }
                () if is(b"store") && left >= 1 && may_store => {
                    options.store = Some(at + 1);
                    at += 1;
                }
                () if is(b"by") && left >= 1 => {
                    let by = args.get(at + 1);
                    if !pattern::has_star(by) {
                        options.unsorted = true;
                    } else if !scope.allows(by) {
                        return Err(CommandError::sort_by_in_cluster());
                    } else if !reads_all_keys {
                        return Err(CommandError::sort_pattern_denied("BY"));
                    }
                    options.by = Some(by);
                    at += 1;
                }
                () if is(b"get") && left >= 1 => {
                    if !scope.allows(args.get(at + 1)) {
                        return Err(CommandError::sort_get_in_cluster());
                    }
                    if !reads_all_keys {
                        return Err(CommandError::sort_pattern_denied("GET"));
                    }
                    options.get.push(args.get(at + 1));
                    at += 1;
                }
                () => return Err(CommandError::Syntax),
            }
            at += 1;
        }
        Ok(options)
    }

    /// Returns whether a pattern names keys.
    fn names_keys(&self) -> bool {
        self.by.is_some_and(pattern::has_star) || self.get.iter().any(|get| pattern::has_star(get))
    }

    /// Returns which of `len` sorted elements the reply needs.
    fn limits(&self, len: usize) -> Range<usize> {
        let bounded = |number: i64| usize::try_from(number).unwrap_or(0).min(len);
        let start = bounded(self.offset);
        let end = if self.count < 0 { len } else { len.min(start + bounded(self.count)) };
        start..end
    }
}

/// The value by which an element is sorted.
#[derive(Clone, Debug)]
enum Weight {
    Number(f64),
    /// A text that the pattern names; `None` if it does not exist, which comes before every text.
    Text(Option<Vec<u8>>),
    /// The element itself, as a text.
    Own,
}

struct Element {
    text: Vec<u8>,
    weight: Weight,
}

fn run(cx: &mut Exec, args: Args, may_store: bool, reply: &mut Reply) -> Outcome {
    let mut options = Options::read(args, may_store, Scope::of(cx, args), reads_all_keys(cx, args))?;
    if options.names_keys()
        && is_cluster_client(cx)
        && cx.facts.routing.as_ref().is_some_and(|routing| routing.is_moving(slot::slot_of(args.get(1))))
    {
        // After TRYAGAIN, a client would repeat the writes that its script or transaction has made.
        let is_alone = !cx.session.in_script && !cx.session.in_exec;
        return Err(if is_alone { CommandError::TryAgain } else { CommandError::sort_in_moving_slot() });
    }
    let (key, in_script) = (cx.key(args, 1), cx.session.in_script);
    let (mut elements, wanted) = match cx.keys.find(&key) {
        Some(entry) => load(entry.value(), &mut options, in_script)?,
        None => (Vec::new(), 0..0),
    };
    let mut lookup = Lookup::new(cx);
    if !options.unsorted {
        weigh(&mut elements, &options, &mut lookup)?;
        let is_part = options.by.is_some() && wanted != (0..elements.len());
        let sorted = if is_part { wanted.clone() } else { 0..elements.len() };
        let whole = options.store.is_some();
        let ascending = |a: &Element, b: &Element| compare(a, b, whole);
        match options.descending {
            false => partial::sort(&mut elements, sorted, ascending),
            true => partial::sort(&mut elements, sorted, |a, b| ascending(a, b).reverse()),
        }
    }
    let elements = &elements[wanted];
    let get: Vec<Pattern> = options.get.iter().map(|get| Pattern::new(get)).collect();
    let len = elements.len() * get.len().max(1);
    let Some(store) = options.store else {
        reply.array(len);
        for element in elements {
            if get.is_empty() {
                reply.bulk(&element.text);
            }
            for pattern in &get {
                match lookup.look_up(pattern, &element.text) {
                    Some(value) => reply.bulk(&value),
                    None => reply.null(),
                }
            }
        }
        return Ok(());
    };
    let mut values = Vec::with_capacity(if get.is_empty() { 0 } else { len });
    for element in elements {
        for pattern in &get {
            values.push(lookup.look_up(pattern, &element.text).unwrap_or_default().into_owned());
        }
    }
    let limits = &cx.limits.list;
    let list = match get.is_empty() {
        true => List::of(elements.iter().map(|element| element.text.as_slice()), limits),
        false => List::of(values.iter().map(|value| value.as_slice()), limits),
    };
    let destination = cx.key(args, store);
    let logs_result = cx.effects.wanted && (options.names_keys() || !get.is_empty());
    if logs_result && (len > 0 || cx.keys.peek(&destination).is_some()) {
        let stored: Vec<&[u8]> = match get.is_empty() {
            true => elements.iter().map(|element| element.text.as_slice()).collect(),
            false => values.iter().map(Vec::as_slice).collect(),
        };
        cx.log(&[b"UNLINK", destination.bytes]);
        stored.chunks(LOGGED).for_each(|some| cx.log(&[&[&b"RPUSH"[..], destination.bytes], some].concat()));
    }
    if len > 0 {
        let mut bytes = Vec::new();
        cx.overwrite(
            destination,
            OwnedValue::of(list).into_new(&mut bytes),
            ExpiryChange::Clear,
            Event::SORTSTORE,
            len as u64,
        );
    } else {
        cx.remove(destination, Removal::Deleted);
    }
    reply.integer(len as i64);
    Ok(())
}

/// Returns the elements, and which of them are needed. If a list or sorted set is not to be sorted, only the needed
/// elements are loaded.
fn load(
    value: ValueRef,
    options: &mut Options,
    in_script: bool,
) -> Result<(Vec<Element>, Range<usize>), CommandError> {
    let mut elements = Vec::new();
    let mut take = |text: &[u8]| elements.push(Element { text: text.to_vec(), weight: Weight::Own });
    let wanted = match value {
        ValueRef::List(list) => {
            let wanted = options.limits(list.len());
            if options.unsorted {
                load_range(list, &wanted, options.descending, &mut take);
                0..wanted.len()
            } else {
                list.iter().for_each(|item| item.with_bytes(&mut take));
                wanted
            }
        }
        ValueRef::Set(set) => {
            // What is stored, and what a script gets, does not depend on how the set is stored.
            if options.unsorted && (options.store.is_some() || in_script) {
                (options.unsorted, options.alpha, options.by) = (false, true, None);
            }
            set.iter().for_each(|item| item.with_bytes(&mut take));
            options.limits(set.len())
        }
        ValueRef::SortedSet(set) => {
            let len = set.len();
            let wanted = options.limits(len);
            match (options.unsorted, options.descending) {
                (false, _) => {
                    set.iter().for_each(|(member, _)| member.with_bytes(&mut take));
                    wanted
                }
                (true, false) => {
                    set.range(wanted.clone()).for_each(|(member, _)| member.with_bytes(&mut take));
                    0..wanted.len()
                }
                (true, true) => {
                    let range = len - wanted.end..len - wanted.start;
                    set.range(range).rev().for_each(|(member, _)| member.with_bytes(&mut take));
                    0..wanted.len()
                }
            }
        }
        _ => return Err(CommandError::WrongType),
    };
    Ok((elements, wanted))
}

fn load_range(list: ListRef, wanted: &Range<usize>, descending: bool, take: &mut impl FnMut(&[u8])) {
    if wanted.is_empty() {
        return;
    }
    let items = match descending {
        false => list.iter_from(wanted.start, End::Back),
        true => list.iter_from(list.len() - wanted.start - 1, End::Front),
    };
    items.take(wanted.len()).for_each(|item| item.with_bytes(&mut *take));
}

/// Finds the value by which each element is sorted. Fails if numbers are compared and one text is not a number.
fn weigh(elements: &mut [Element], options: &Options, lookup: &mut Lookup) -> Outcome {
    let by = options.by.map(Pattern::new);
    let mut all_numbers = true;
    for element in elements {
        element.weight = match &by {
            None if options.alpha => Weight::Own,
            Some(by) if options.alpha => {
                Weight::Text(lookup.look_up(by, &element.text).map(|text| text.to_vec()))
            }
            None => Weight::Number(number(&element.text, &mut all_numbers)),
            Some(by) => {
                let weight = lookup.look_up(by, &element.text);
                Weight::Number(weight.map_or(0.0, |text| number(&text, &mut all_numbers)))
            }
        };
    }
    all_numbers.then_some(()).ok_or_else(CommandError::not_sortable)
}

/// Reads a number as `strtod` does, up to a zero byte. Unlike a score, the text may begin with blanks or be empty.
fn number(text: &[u8], is_number: &mut bool) -> f64 {
    let text = pattern::c_string(text);
    if text.is_empty() {
        return 0.0;
    }
    let blanks = text.iter().take_while(|byte| byte.is_ascii_whitespace() || **byte == 0x0b).count();
    parse_score(&text[blanks..]).unwrap_or_else(|| {
        *is_number = false;
        0.0
    })
}

fn compare(a: &Element, b: &Element, whole: bool) -> Ordering {
    let texts = |a: &[u8], b: &[u8]| match whole {
        true => a.cmp(b),
        false => pattern::c_string(a).cmp(pattern::c_string(b)),
    };
    match (&a.weight, &b.weight) {
        (Weight::Number(x), Weight::Number(y)) => {
            x.partial_cmp(y).unwrap_or(Ordering::Equal).then_with(|| a.text.cmp(&b.text))
        }
        (Weight::Text(Some(x)), Weight::Text(Some(y))) => texts(x, y),
        (Weight::Text(x), Weight::Text(y)) => x.is_some().cmp(&y.is_some()),
        _ => texts(&a.text, &b.text),
    }
}
