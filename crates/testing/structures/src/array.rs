//! An array beside a map of indexes.

use crate::copies;
use crate::draw::{Draw, Elements};
use arrays::{Array, Before, Fill, Item, KIND, LAST_INDEX};
use datatypes::extension::{Extension, Field, Loaded, ReadField, Value};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The longest strings whose length is in their head, that make full chunks, and that share a chunk.
const THRESHOLDS: [&[usize]; 3] = [&[8], &[8, 63, 117], &[117, 2046, 4093]];

#[derive(Clone, Default)]
struct Model {
    elements: BTreeMap<u64, Vec<u8>>,
    cursor: u64,
}

impl Model {
    fn length(&self) -> u64 {
        self.elements.last_key_value().map_or(0, |(index, _)| index + 1)
    }

    /// Goes back from the last insert, around the end of the array, up to an empty index.
    fn as_ring(&self, size: u64) -> Model {
        let (length, mut newest_first) = (self.length(), Vec::new());
        let mut index = if self.cursor == 0 { length } else { (self.cursor - 1) % length.max(1) + 1 };
        while (newest_first.len() as u64) < size.min(length) {
            index = if index == 0 { length - 1 } else { index - 1 };
            let Some(element) = self.elements.get(&index) else { break };
            newest_first.push(element.clone());
        }
        Model {
            cursor: newest_first.len() as u64,
            elements: (0..).zip(newest_first.into_iter().rev()).collect(),
        }
    }
}

struct Life {
    array: Array,
    model: Model,
    values: Elements,
    /// The indexes that are used: so many, from a first one on, at this distance.
    pool: usize,
    first: u64,
    stride: u64,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let (thresholds, pool) = (draw.pick(&THRESHOLDS), draw.pick(&[10, 300, 3000, 20_000, 200_000]));
    let values = draw.elements(thresholds);
    let mut life =
        Life { array: Array::default(), model: Model::default(), values, pool, first: 0, stride: 1 };
    while !draw.is_over() {
        match draw.below(16) {
            0..5 => life.set(draw),
            5..8 => life.remove(draw),
            8 => life.choose_indexes(draw),
            9 | 10 => life.read(draw),
            11 => life.count_slices(draw),
            12 => life.ring(draw),
            13 => life.undo(draw),
            _ => life.copy(draw),
        }
        life.array.check_invariants();
        let Life { array, model, .. } = &life;
        assert_eq!((array.length(), array.cursor()), (model.length(), model.cursor));
        assert_shows(array, 0, u64::MAX, model.elements.iter());
        draw.spend(model.elements.len() / 32);
    }
    copies::dismantle(Extension::of(life.array), draw);
}

fn assert_shows<'m>(
    array: &Array,
    from: u64,
    to: u64,
    mut expected: impl Iterator<Item = (&'m u64, &'m Vec<u8>)>,
) {
    array.scan(from, to, |index, item| {
        assert!(
            expected.next().is_some_and(|(&at, element)| at == index && item.is(element)),
            "index {index}"
        );
        true
    });
    assert!(expected.next().is_none(), "the scan from {from} to {to} has missed an element");
}

/// Returns what the fields of an array make, which files of Valkey and native snapshots have.
fn from_fields(array: &Array) -> Extension {
    let Ok(Loaded::Unfinished(mut loading)) = (KIND.load)(KIND.formats[0], &mut Vec::new().into()) else {
        panic!("an array takes its fields as they come")
    };
    let mut number = 0;
    while let Some(field) = array.field(number) {
        let field = match field {
            Field::Integer(integer) => ReadField::Integer(integer),
            Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
            other => panic!("an array has no {other:?}"),
        };
        loading.take(field).expect("the fields of an array are valid");
        number = array.next_field(number);
    }
    loading.step(1).ok().flatten().expect("the array is complete")
}

impl Life {
    fn index(&self, number: usize) -> u64 {
        self.first.saturating_add(self.stride.saturating_mul(number as u64)).min(LAST_INDEX)
    }

    fn any_index(&self, draw: &mut Draw) -> u64 {
        self.index(draw.below(self.pool + 1)).saturating_sub(draw.below(2) as u64)
    }

    fn any_range(&self, draw: &mut Draw) -> RangeInclusive<u64> {
        let first = draw.below(self.pool);
        match draw.below(8) {
            1 => 0..=self.index(first),
            2 => self.index(first)..=LAST_INDEX,
            _ => self.index(first)..=self.index(first + draw.size(self.pool)),
        }
    }

    /// Chooses gaps on both sides of those that need a further byte, and of the sizes of slices.
    fn choose_indexes(&mut self, draw: &mut Draw) {
        self.stride = draw.pick(&[1, 1, 2, 128, 129, 4096, 1 << 23, 1 << 45]);
        let span = self.stride * self.pool as u64;
        self.first = draw.pick(&[0, 1, 4000, 1 << 40, LAST_INDEX - span / 2]);
    }

    fn set(&mut self, draw: &mut Draw) {
        let (has_doubles, mut rng) = (draw.below(8) == 1, draw.rng());
        for number in draw.numbers(self.pool) {
            let (index, mut value) = (self.index(number), self.values.get(rng.usize(..1 << 20)));
            if has_doubles {
                value =
                    format!("{:?}", f64::from(rng.i32(..)) / [1.0, 8.0, 1000.0][rng.usize(..3)]).into_bytes();
            }
            draw.spend(value.len() / 1024);
            assert_eq!(self.array.set(index, &value), self.model.elements.insert(index, value).is_none());
            if draw.is_over() {
                break;
            }
        }
    }

    fn remove_range(&mut self, range: RangeInclusive<u64>) {
        let gone = self.model.elements.extract_if(range.clone(), |_, _| true).count();
        assert_eq!(self.array.remove(range), gone as u64);
    }

    /// Removes one range of any size, or many small ones.
    fn remove(&mut self, draw: &mut Draw) {
        if draw.flag() {
            return self.remove_range(self.any_range(draw));
        }
        let width = draw.size(100);
        for number in draw.numbers(self.pool) {
            self.remove_range(self.index(number)..=self.index(number + width));
        }
    }

    fn read(&mut self, draw: &mut Draw) {
        let Life { array, model: Model { elements, .. }, .. } = &*self;
        let (low, high) = self.any_range(draw).into_inner();
        assert_shows(array, low, high, elements.range(low..=high));
        assert_shows(array, high, low, elements.range(low..=high).rev());
        assert_eq!(array.lies_in(&(low..=high)), elements.range(low..=high).count() == elements.len());
        for (from, to) in [(low, high), (high, low)] {
            let mut shown = 0;
            array.scan(from, to, |_, _| {
                shown += 1;
                shown < 70
            });
            assert_eq!(shown, elements.range(low..=high).take(70).count());
        }
        let first = draw.below(self.pool);
        for index in
            (first..first + 200).map(|number| self.index(number)).flat_map(|index| [index, index + 1])
        {
            let found = array.get(index).map(|item: Item<'_>| item.to_bytes().into_owned());
            assert_eq!(found.as_ref(), elements.get(&index));
            assert_eq!(array.first_from(index), elements.range(index..).next().map(|(&index, _)| index));
        }
    }

    fn count_slices(&mut self, draw: &mut Draw) {
        let (bits, sparse_max) = (draw.pick(&[12, 8, 16]), draw.size(256) as u64);
        let indexes: Vec<u64> = self.model.elements.keys().copied().collect();
        let mut expected = [Fill::default(); 2];
        for slice in indexes.chunk_by(|a, b| a >> bits == b >> bits) {
            let fill = &mut expected[usize::from(slice.len() as u64 <= sparse_max)];
            (fill.slices, fill.elements) = (fill.slices + 1, fill.elements + slice.len() as u64);
        }
        assert_eq!(self.array.fills(bits, sparse_max).map(|fill| Fill { places: 0, ..fill }), expected);
        assert_eq!(self.array.slices(bits).used, expected[0].slices + expected[1].slices);
    }

    /// Moves the cursor, and perhaps makes the array a ring.
    fn ring(&mut self, draw: &mut Draw) {
        self.model.cursor =
            if draw.flag() { self.any_index(draw) } else { draw.pick(&[0, self.model.length()]) };
        self.array.seek(self.model.cursor);
        if draw.flag() {
            let size = 1 + draw.size(2 * self.pool) as u64;
            (self.array, self.model) = (self.array.as_ring(size), self.model.as_ring(size));
        }
    }

    /// Changes some ranges and takes that back, as for a script that runs again.
    fn undo(&mut self, draw: &mut Draw) {
        let ranges: Vec<_> = (0..=draw.below(3)).map(|_| self.any_range(draw)).collect();
        let Some(undo) = Before::keep(&self.array, ranges.iter().cloned()) else { return };
        for range in ranges {
            if draw.flag() {
                self.array.remove(range.clone());
            }
            self.array.set(*range.end(), &self.values.get(draw.below(256)));
        }
        self.array.seek(7);
        undo.apply(&mut self.array);
    }

    fn copy(&mut self, draw: &mut Draw) {
        let (value, kind) = (Extension::of(std::mem::take(&mut self.array)), draw.below(4));
        let mut copy = match kind {
            0 => value.clone(),
            1 if !self.model.elements.is_empty() => from_fields(value.downcast().expect("it is an array")),
            2 if !self.model.elements.is_empty() => copies::loaded_extension(&value),
            _ => copies::stored(value, draw),
        };
        draw.spend(if matches!(kind, 1 | 2) { self.model.elements.len() / 2 } else { 0 });
        self.array = std::mem::take(copy.downcast_mut().expect("the type stays"));
    }
}
