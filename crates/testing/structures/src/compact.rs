//! Collections as the keyspace stores them: they are edited in their records, outgrow them and return, while they are compressed,
//! moved, pinned and lent. The lives of each type have its other operations.

use crate::copies;
use crate::draw::{Draw, Elements};
use crate::keys::{Keys, Names, Record, Value};
use datatypes::collection::Collection;
use datatypes::hash::{Hash, SetExpiry};
use datatypes::list::{End, List};
use datatypes::set::Set;
use datatypes::sorted_set::{Added, SortedSet};
use datatypes::stream::{NewId, Stream};
use keyspace::{Key, OwnedValue, Stored, ValueRef, View};
use rdb::Limits;

/// The lengths of elements that count for a flat collection, that end a listpack, that fill a flat collection if they are many
/// or few, and that no flat collection has.
const THRESHOLDS: [&[usize]; 3] = [&[8, 64], &[32, 64, 128, 384], &[64, 2000, 8192]];

/// One element's part of a command.
struct Step<'a> {
    adds: bool,
    element: Vec<u8>,
    /// Another element, and a random number, for what the type has beside the element.
    value: Vec<u8>,
    number: u16,
    expiry: Option<u64>,
    now_ms: u64,
    limits: &'a Limits,
}

trait Modelled: Collection {
    fn empty_model() -> Value;
    fn encoding(&self) -> &'static str;
    /// Changes the collection and its model alike. Returns whether they have changed.
    fn change(&mut self, model: &mut Value, step: Step<'_>) -> bool;
}

impl Modelled for List {
    fn empty_model() -> Value {
        Value::List(Default::default())
    }

    fn encoding(&self) -> &'static str {
        self.as_ref().encoding()
    }

    fn change(&mut self, model: &mut Value, step: Step<'_>) -> bool {
        let Value::List(model) = model else { unreachable!("the type is checked") };
        let end = if step.number.is_multiple_of(4) { End::Front } else { End::Back };
        if step.adds {
            self.push([&step.element[..]].into_iter(), end, &step.limits.list);
            model.insert(if end == End::Front { 0 } else { model.len() }, step.element);
            return true;
        }
        let popped = self.pop(end, &step.limits.list, |item| item.to_bytes().into_owned());
        assert!(popped == if end == End::Front { model.pop_front() } else { model.pop_back() });
        popped.is_some()
    }
}

impl Modelled for Set {
    fn empty_model() -> Value {
        Value::Set(Default::default())
    }

    fn encoding(&self) -> &'static str {
        self.as_ref().encoding()
    }

    fn change(&mut self, model: &mut Value, step: Step<'_>) -> bool {
        let Value::Set(model) = model else { unreachable!("the type is checked") };
        let (has_changed, expected) = match step.adds {
            true => (self.add(&step.element, &step.limits.set), model.insert(step.element)),
            false => (self.remove(&step.element), model.remove(&step.element)),
        };
        assert_eq!(has_changed, expected);
        has_changed
    }
}

impl Modelled for SortedSet {
    fn empty_model() -> Value {
        Value::SortedSet(Default::default())
    }

    fn encoding(&self) -> &'static str {
        self.as_ref().encoding()
    }

    fn change(&mut self, model: &mut Value, step: Step<'_>) -> bool {
        let Value::SortedSet(model) = model else { unreachable!("the type is checked") };
        if !step.adds {
            let removed = self.remove(&step.element);
            assert_eq!(removed, model.remove(&step.element));
            return removed.is_some();
        }
        // A command with very many members changes the encoding, even if it then changes no score.
        if step.number.is_multiple_of(512) {
            self.prepare_for(1000, &step.limits.sorted_set);
        }
        let score = f64::from(step.number % 8) / 2.0;
        let added = self.add(&step.element, score, Default::default(), &step.limits.sorted_set);
        let is_same = model.insert(step.element, score) == Some(score);
        assert_eq!(added == Ok(Added::Same(score)), is_same);
        !is_same
    }
}

impl Modelled for Hash {
    fn empty_model() -> Value {
        Value::Hash(Default::default())
    }

    fn encoding(&self) -> &'static str {
        self.as_ref().encoding()
    }

    fn change(&mut self, model: &mut Value, step: Step<'_>) -> bool {
        let Value::Hash(model) = model else { unreachable!("the type is checked") };
        let old = model.remove(&step.element);
        let was_live = old.as_ref().is_some_and(|(_, expiry)| expiry.is_none_or(|at| at >= step.now_ms));
        if !step.adds {
            assert_eq!(self.remove(&step.element, step.now_ms), was_live);
            return old.is_some();
        }
        let expiry = step.expiry.map_or(SetExpiry::End, SetExpiry::At);
        assert_eq!(self.set(&step.element, &step.value, expiry, step.now_ms, &step.limits.hash), !was_live);
        model.insert(step.element, (step.value, step.expiry));
        true
    }
}

impl Modelled for Stream {
    fn empty_model() -> Value {
        Value::Stream(Vec::new())
    }

    fn encoding(&self) -> &'static str {
        self.as_ref().encoding()
    }

    /// A stream has no compact form, and is here for the compression of its nodes. It only grows.
    fn change(&mut self, model: &mut Value, step: Step<'_>) -> bool {
        let Value::Stream(model) = model else { unreachable!("the type is checked") };
        let pairs = [(&b"field"[..], &step.element[..])].into_iter();
        self.add(NewId::Auto, pairs, Default::default(), step.now_ms).expect("there is a further id");
        model.push(step.element);
        true
    }
}

/// Runs one command on a collection, unless the key has another type.
fn edit<T: Modelled>(view: &mut View<'_>, key: &Key<'_>, record: &mut Option<Record>, steps: Vec<Step<'_>>) {
    let (was_there, now_ms, kind) =
        (record.is_some(), view.now_ms(), std::mem::discriminant(&T::empty_model()));
    let model = &mut record.get_or_insert_with(|| Record::new(T::empty_model(), None, now_ms)).value;
    let Ok(mut edit) = view.edit::<T>(key) else { return assert_ne!(std::mem::discriminant(model), kind) };
    let mut has_changed = false;
    steps
        .into_iter()
        .for_each(|step| has_changed |= edit.change_if(|collection| collection.change(model, step)));
    let (encoding, elements) = (edit.encoding(), model.elements());
    match (edit.store(), record.take_if(|_| elements == Some(0)).is_some()) {
        (stored, true) => assert_eq!(stored, if was_there { Stored::Removed } else { Stored::Unchanged }),
        (Stored::Unchanged, false) => assert!(!has_changed),
        (stored, false) => assert_eq!(stored, if was_there { Stored::Changed } else { Stored::Made }),
    }
    let found = view.peek(key).map(|entry| (entry.length(), encoding_of(entry.value())));
    assert_eq!(found, record.as_ref().map(|_| (elements, encoding)), "clients cannot tell how it is stored");
}

fn encoding_of(value: ValueRef<'_>) -> &'static str {
    match value {
        ValueRef::List(list) => list.encoding(),
        ValueRef::Set(set) => set.encoding(),
        ValueRef::SortedSet(set) => set.encoding(),
        ValueRef::Hash(hash) => hash.encoding(),
        ValueRef::Stream(stream) => stream.encoding(),
        _ => panic!("the type has changed"),
    }
}

fn draw_limits(draw: &mut Draw) -> Limits {
    let mut limits = Limits { compresses_lists: draw.flag(), ..Limits::with_seed(0) };
    let (entries, bytes) = (draw.pick(&[128, 128, 5, 64]), draw.pick(&[64, 64, 4, 1000]));
    (limits.set.listpack_entries, limits.set.listpack_value) = (entries, bytes);
    (limits.sorted_set.listpack_entries, limits.sorted_set.listpack_value) = (entries, bytes);
    (limits.hash.listpack_entries, limits.hash.listpack_value) = (entries, bytes);
    (limits.set.intset_entries, limits.list.listpack_size) =
        (draw.pick(&[512, 5]), draw.pick(&[-2, -1, -5, 5]));
    limits
}

fn name(number: usize) -> Vec<u8> {
    format!("{{{}}}{number}", number % 5).into_bytes()
}

struct Life {
    keys: Keys,
    limits: Limits,
    elements: Elements,
    /// The numbers of different keys of each type, and of different elements.
    names: usize,
    pool: usize,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let (keys, thresholds) = (Keys::new(draw.pick(&[1, 2, 3])), draw.pick(&THRESHOLDS));
    let (names, pool) = (draw.pick(&[1, 1, 4, 60]), draw.pick(&[3, 40, 70, 140, 2000]));
    let mut life = Life { keys, limits: draw_limits(draw), elements: draw.elements(thresholds), names, pool };
    let strings = draw.elements(&[100, 16_384]);
    if draw.below(4) > 0 {
        life.keys.configure_compression(draw);
    }
    while !draw.is_over() {
        let keys = &mut life.keys;
        match draw.below(28) {
            0..10 => life.edit(draw),
            10 | 11 => keys.repeat_command(&Names(6 * names, &name), &strings, draw),
            12..15 => keys.compress(draw),
            15 => keys.configure_compression(draw),
            16 | 17 => keys.expire(draw),
            18 | 19 => keys.move_between_cores(draw),
            20 => keys.defragment(draw),
            21 => keys.pin(draw),
            22 if draw.flag() => keys.remove_at_once(draw),
            22 => keys.swap_databases(),
            23 => keys.free(draw),
            24 => life.restore(draw),
            25 if draw.flag() => life.limits = draw_limits(draw),
            25 => keys.scan(draw),
            26 => keys.check_memory(draw),
            _ => keys.compare(draw),
        }
        life.keys.check(draw);
    }
    life.keys.end(draw);
}

impl Life {
    /// Repeats a command that adds or removes some elements, on the keys of one type.
    fn edit(&mut self, draw: &mut Draw) {
        let (kind, adding, per_command) = (draw.below(5), draw.pick(&[4, 4, 3, 1, 0]), 1 + draw.size(100));
        let (life_ms, mut rng, now_ms) = (draw.pick(&[0, 0, 3, 5000, 1 << 30]), draw.rng(), self.keys.now_ms);
        let numbers = draw.numbers(self.pool);
        // With long elements, or records that are dear to copy, the repeats pay for fewer commands.
        let (most_bytes, mut bytes) = (512 * numbers.len(), 0);
        for numbers in numbers.chunks(per_command) {
            let name = name(kind * self.names + rng.usize(..self.names));
            let step = |&number: &usize| Step {
                adds: rng.u8(..4) < adding,
                element: self.elements.get(number),
                value: self.elements.get(rng.usize(..self.pool)),
                number: rng.u16(..),
                expiry: (life_ms > 0 && rng.bool()).then(|| now_ms + rng.u64(1..=life_ms)),
                now_ms,
                limits: &self.limits,
            };
            let steps: Vec<Step<'_>> = numbers.iter().map(step).collect();
            if bytes > most_bytes || self.keys.is_busy(&name) {
                return;
            }
            bytes += steps.iter().map(|step| step.element.len() + step.value.len()).sum::<usize>();
            let edit = [edit::<List>, edit::<Set>, edit::<SortedSet>, edit::<Hash>, edit::<Stream>][kind];
            self.keys.command(0, &name, |view, key, record| {
                bytes +=
                    view.peek(key).filter(|it| !it.can_be_pinned()).map_or(0, |it| it.uncompressed_memory());
                edit(view, key, record, steps)
            });
        }
    }

    /// Replaces a collection by what DUMP and RESTORE make of it.
    fn restore(&mut self, draw: &mut Draw) {
        let Some((db, name)) = self.keys.any_name(draw) else { return };
        let loaded = self.keys.command(db, &name, |view, key, record| {
            let value = match view.find(key)?.value() {
                ValueRef::List(list) => rdb::ValueRef::List(list),
                ValueRef::Set(set) => rdb::ValueRef::Set(set),
                ValueRef::SortedSet(set) => rdb::ValueRef::SortedSet(set),
                ValueRef::Hash(hash) => rdb::ValueRef::Hash(hash),
                _ => return None,
            };
            Some(copies::loaded(value, &self.limits)).zip(record.clone())
        });
        let Some((value, model)) = loaded else { return };
        let value = match value {
            rdb::Value::List(list) => OwnedValue::of(list),
            rdb::Value::Set(set) => OwnedValue::of(set),
            rdb::Value::SortedSet(set) => OwnedValue::of(set),
            rdb::Value::Hash(hash) => OwnedValue::of(hash),
            _ => panic!("the type has changed"),
        };
        self.keys.put(db, &name, value, model);
    }
}
