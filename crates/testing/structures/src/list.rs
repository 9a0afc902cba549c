//! A list beside a deque of strings.

use crate::copies;
use crate::draw::{Draw, Elements};
use crate::upkeep::Upkeep;
use datatypes::list::{End, Limits, List, ListRef, UNPACKED_FROM};
use std::collections::VecDeque;
use std::ops::Range;

/// Elements of which a node has thousands, some, and one. The last is the most room before a node's listpack.
const THRESHOLDS: [usize; 7] = [2, 10, 63, 100, 4096, 8192, 65_535];
const ENDS: [End; 2] = [End::Back, End::Front];

struct Life {
    list: List,
    model: VecDeque<Vec<u8>>,
    limits: Limits,
    elements: Elements,
    /// The number of different elements.
    pool: usize,
    upkeep: Upkeep,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let (limits, kinds) = (limits(draw), draw.pick(&[2, 4, 4, 6, 7]));
    let (elements, pool) = (draw.elements(&THRESHOLDS[..kinds]), draw.pick(&[3, 100, 100_000]));
    let mut life =
        Life { list: List::new(), model: VecDeque::new(), limits, elements, pool, upkeep: Upkeep::new() };
    while !draw.is_over() {
        match draw.below(20) {
            0..4 => life.push(draw),
            4 | 5 => life.pop(draw),
            6 | 7 => life.set(draw),
            8..11 => life.insert(draw),
            11 => life.remove_equal(draw),
            12 => life.trim(draw),
            13 => life.remove_ranges(draw),
            14 => life.read(draw),
            15 | 16 => life.upkeep.step(&mut life.list, draw),
            17 => life.limits = self::limits(draw),
            _ => life.copy(draw),
        }
        assert_same(life.list.as_ref(), life.model.iter());
        draw.spend(life.cost_of_walk());
    }
    copies::dismantle(life.list, draw);
}

fn limits(draw: &mut Draw) -> Limits {
    Limits {
        listpack_size: draw.pick(&[-2, -2, -1, -5, 0, 1, 2, 4, 10, 128]),
        unpacked_from: draw.pick(&[UNPACKED_FROM, UNPACKED_FROM, UNPACKED_FROM, 10, 100, 4096]),
    }
}

fn assert_same<'a>(list: ListRef<'_>, model: impl ExactSizeIterator<Item = &'a Vec<u8>>) {
    list.check_invariants();
    assert_eq!((list.len(), list.is_empty()), (model.len(), model.len() == 0));
    assert_elements(list.iter(), model);
}

fn assert_elements<'a, 'b>(
    mut found: impl Iterator<Item = datatypes::list::Element<'a>>,
    expected: impl Iterator<Item = &'b Vec<u8>>,
) {
    for (index, element) in expected.enumerate() {
        assert!(found.next().is_some_and(|found| found.item().is(element)), "at {index}");
    }
    assert!(found.next().is_none(), "the list has more elements than the model");
}

impl Life {
    /// Returns what it takes of the budget to look at all elements.
    fn cost_of_walk(&self) -> usize {
        let List::Large(list) = &self.list else { return self.model.len() / 32 };
        list.len() / 32 + list.node_count() / 8 + list.node_bytes() / 4096
    }

    /// Returns an index as clients give it: near either end, anywhere, or outside.
    fn index(&self, draw: &mut Draw) -> i64 {
        let len = self.model.len();
        match draw.below(16) {
            0..4 => draw.size(len + 1) as i64,
            4..8 => -1 - draw.size(len + 1) as i64,
            8..15 => draw.below(2 * len + 1) as i64 - len as i64,
            _ => draw.pick(&[i64::MIN, i64::MAX]),
        }
    }

    /// Returns the indexes that LRANGE means.
    fn range(&self, first: i64, last: i64) -> Range<usize> {
        let len = self.model.len() as i128;
        let [first, last] = [first, last].map(|index| i128::from(index) + if index < 0 { len } else { 0 });
        let range = first.max(0)..len.min(last + 1);
        if range.is_empty() {
            return 0..0;
        }
        range.start as usize..range.end as usize
    }

    /// Returns an element that is most often in the list.
    fn element(&self, draw: &mut Draw) -> Vec<u8> {
        let present = self.model.get(draw.below(self.model.len() + 1)).cloned();
        present.unwrap_or_else(|| self.elements.get(draw.below(self.pool)))
    }

    /// Pushes elements, so many with each call. As in a queue, others may be popped meanwhile.
    fn push(&mut self, draw: &mut Draw) {
        let (end, at_once, is_queue) = (draw.pick(&ENDS), 1 + draw.size(300), draw.below(4) == 1);
        for values in draw.batch(&self.elements, self.pool).chunks(at_once) {
            self.list.push(values.iter().map(Vec::as_slice), end, &self.limits);
            for value in values {
                match end {
                    End::Back => self.model.push_back(value.clone()),
                    End::Front => self.model.push_front(value.clone()),
                }
            }
            (0..values.len() * usize::from(is_queue)).for_each(|_| self.pop_one(end.opposite()));
        }
    }

    fn pop_one(&mut self, end: End) {
        let expected = if end == End::Back { self.model.pop_back() } else { self.model.pop_front() };
        assert_eq!(self.list.pop(end, &self.limits, |item| item.to_bytes().into_owned()), expected);
    }

    fn pop(&mut self, draw: &mut Draw) {
        let (end, len) = (draw.pick(&ENDS), self.model.len());
        let count = if draw.flag() { draw.size(len + 1) } else { len - draw.size(len) };
        (0..count).for_each(|_| self.pop_one(end));
    }

    fn set(&mut self, draw: &mut Draw) {
        let (first, step) = (self.index(draw), draw.pick(&[1, -1, 0, 7]));
        let values = draw.batch(&self.elements, self.pool);
        for (nth, value) in (0..draw.size(100) as i64).zip(values) {
            let index = first.saturating_add(nth * step);
            let place = self.range(index, index).next();
            assert_eq!(self.list.set(index, &value, &self.limits), place.is_some());
            place.into_iter().for_each(|place| self.model[place].clone_from(&value));
        }
    }

    /// Inserts elements next to one pivot, or each next to the one before.
    fn insert(&mut self, draw: &mut Draw) {
        let (mut pivot, toward, follows) = (self.element(draw), draw.pick(&ENDS), draw.flag());
        let (first, cost) = (draw.below(self.pool), 1 + self.cost_of_walk() / 8);
        for number in first..=first + draw.size(2000 / cost) {
            let (value, found) =
                (self.elements.get(number), self.model.iter().position(|element| *element == pivot));
            assert_eq!(self.list.insert(&pivot, &value, toward, &self.limits), found.is_some());
            let Some(found) = found else { return };
            draw.spend(cost + value.len() / 256);
            if follows {
                pivot.clone_from(&value);
            }
            self.model.insert(found + usize::from(toward == End::Back), value);
            if draw.is_over() {
                return;
            }
        }
    }

    /// Returns the indexes of the elements that equal a value, among the first `most` on the way towards an end.
    fn positions(&self, value: &[u8], toward: End, most: usize) -> Vec<usize> {
        let len = self.model.len();
        let indexes = (0..len.min(most)).map(|nth| if toward == End::Back { nth } else { len - 1 - nth });
        indexes.filter(|&index| self.model[index] == value).collect()
    }

    fn remove_equal(&mut self, draw: &mut Draw) {
        let (value, toward, most) = (self.element(draw), draw.pick(&ENDS), draw.size(self.model.len()));
        let mut places = self.positions(&value, toward, usize::MAX);
        places.truncate(if most == 0 { usize::MAX } else { most });
        let count = if toward == End::Back { most as i64 } else { -(most as i64) };
        assert_eq!(self.list.remove_equal(&value, count, &self.limits), places.len());
        places.sort_unstable();
        let mut indexes = 0..;
        self.model.retain(|_| indexes.next().is_some_and(|index| places.binary_search(&index).is_err()));
    }

    fn trim(&mut self, draw: &mut Draw) {
        let (first, last) = (self.index(draw), self.index(draw));
        let range = self.range(first, last);
        let trimmed = self.list.trim(first, last, &self.limits);
        assert_eq!(trimmed.count, self.model.len() - range.len());
        self.model.truncate(range.end);
        self.model.drain(..range.start);
        for part in trimmed.parts {
            part.check_invariants();
            copies::dismantle(List::Large(part), draw);
        }
    }

    /// Removes one range, or many at even distances. So nodes and blocks of the tree get small.
    fn remove_ranges(&mut self, draw: &mut Draw) {
        let (from, count, kept) =
            (draw.size(self.model.len()), 1 + draw.size(self.model.len()), draw.size(50));
        for nth in 0..=draw.size(300) {
            let (from, len) = (from + nth * kept, self.model.len());
            self.list.remove_range(from, count, &self.limits);
            self.model.drain(from.min(len)..(from + count).min(len));
        }
    }

    fn read(&self, draw: &mut Draw) {
        let (list, first, last) = (self.list.as_ref(), self.index(draw), self.index(draw));
        assert_elements(list.range(first, last), self.model.range(self.range(first, last)));
        assert_elements(list.get(first).into_iter(), self.model.range(self.range(first, first)));
        let index = draw.below(self.model.len() + 1);
        let before = self.model.iter().take(if index < self.model.len() { index + 1 } else { 0 });
        assert_elements(list.iter_from(index, End::Front), before.rev());
        let (value, toward, most) = (self.element(draw), draw.pick(&ENDS), draw.size(2 * self.model.len()));
        assert!(list.positions(&value, toward, most).eq(self.positions(&value, toward, most)));
    }

    fn copy(&mut self, draw: &mut Draw) {
        match (draw.below(6), &mut self.list) {
            (0, list) => *list = list.as_ref().copied(),
            (1, list) => *list = List::of(self.model.iter().map(Vec::as_slice), &self.limits),
            (2, List::Large(list)) => {
                // The life goes on with either part.
                let index = draw.below(list.len() + 1);
                let (mut part, mut model) = (list.split_off(index), self.model.split_off(index));
                if draw.flag() {
                    std::mem::swap(&mut **list, &mut part);
                    std::mem::swap(&mut self.model, &mut model);
                }
                assert_same(ListRef::Large(&part), model.iter());
            }
            (3 | 4, list) if !self.model.is_empty() => {
                let compresses_lists = draw.flag();
                let limits = rdb::Limits { list: self.limits, compresses_lists, ..rdb::Limits::with_seed(0) };
                let loaded = copies::loaded_in_steps(rdb::ValueRef::List(list.as_ref()), 12, &limits, draw);
                let rdb::Value::List(loaded) = loaded else { panic!("the type has changed") };
                *list = loaded;
            }
            (_, list) => *list = copies::stored(std::mem::take(list), draw),
        }
        draw.spend(2 * self.cost_of_walk());
    }
}
