//! A listpack beside a vector of strings.

use crate::draw::{Draw, Elements};
use datatypes::listpack::{self, Item, Listpack, Pos};

/// The longest strings of each tag, and of each length of the backlen.
const THRESHOLDS: [usize; 6] = [1, 8, 63, 125, 4095, 16_377];
/// A larger listpack is not doubled. This is enough for more elements than the header can count.
const MOST_DOUBLED: usize = 400_000;

struct Life {
    bytes: Vec<u8>,
    model: Vec<Vec<u8>>,
    elements: Elements,
    /// The number of different elements.
    pool: usize,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let (elements, pool) = (draw.elements(&THRESHOLDS), draw.pick(&[3, 100, 100_000]));
    let mut life = Life { bytes: listpack::create(), model: Vec::new(), elements, pool };
    while !draw.is_over() {
        match draw.below(12) {
            0 | 1 => life.push(draw),
            2..6 => life.change(draw),
            6 => life.remove_range(draw),
            7 => life.remove_all(draw),
            8 => life.swap_parts(draw),
            9 => life.double(draw),
            _ => life.read(draw),
        }
        assert_same(&life.bytes, &life.model);
        draw.spend(life.model.len() / 4 + life.bytes.len() / 2048);
    }
}

/// Asserts that a listpack has these elements, and the bytes that follow from them. Its count may be unknown.
fn assert_same(bytes: &[u8], model: &[Vec<u8>]) {
    let (pack, mut built) = (Listpack::new(bytes), listpack::create());
    pack.check_invariants();
    assert_eq!((pack.len(), pack.is_empty()), (model.len(), model.is_empty()));
    assert!(pack.iter().rev().eq(model.iter().rev().map(|element| Item::Str(element))));
    model.iter().for_each(|element| listpack::push_back(&mut built, element));
    assert!(bytes[listpack::HEADER..] == built[listpack::HEADER..]);
}

impl Life {
    fn pack(&self) -> Listpack<'_> {
        Listpack::new(&self.bytes)
    }

    /// Returns the index and the place of some element.
    fn place(&self, draw: &mut Draw) -> Option<(usize, Pos)> {
        let index = draw.below(self.model.len());
        let from_end = index as isize - self.model.len() as isize;
        let pos = self.pack().at(index as isize)?;
        assert_eq!(self.pack().at(from_end), Some(pos));
        Some((index, pos))
    }

    fn push(&mut self, draw: &mut Draw) {
        for element in draw.batch(&self.elements, self.pool) {
            let size = self.bytes.len() + listpack::entry_size(&element);
            match datatypes::parse_i64(&element) {
                Some(number) if number % 2 == 0 => listpack::push_back_int(&mut self.bytes, number),
                _ => listpack::push_back(&mut self.bytes, &element),
            }
            assert_eq!(self.bytes.len(), size);
            self.model.push(element);
        }
    }

    fn change(&mut self, draw: &mut Draw) {
        let number = ((1i64 << draw.below(63)) - draw.below(2) as i64) ^ -(draw.below(2) as i64);
        let is_number = draw.below(3) == 0;
        let element = if is_number {
            number.to_string().into_bytes()
        } else {
            self.elements.get(draw.below(self.pool))
        };
        let (index, pos) = match (self.place(draw), draw.below(5)) {
            (Some((index, pos)), 0) => (index, listpack::insert_before(&mut self.bytes, pos, &element)),
            (Some((index, pos)), 1) => (index + 1, listpack::insert_after(&mut self.bytes, pos, &element)),
            (Some((index, pos)), 2) => {
                self.model.remove(index);
                match is_number {
                    true => (index, listpack::replace_int(&mut self.bytes, pos, number)),
                    false => (index, listpack::replace(&mut self.bytes, pos, &element)),
                }
            }
            (Some((index, pos)), 3) => {
                self.model.remove(index);
                let next = listpack::remove(&mut self.bytes, pos);
                return assert_eq!(next, self.pack().at(index as isize));
            }
            _ => {
                listpack::push_front(&mut self.bytes, &element);
                (0, Pos::FIRST)
            }
        };
        assert!(self.pack().get(pos).is(&element));
        self.model.insert(index, element);
    }

    fn remove_range(&mut self, draw: &mut Draw) {
        let len = self.model.len();
        let (index, count) = (draw.below(2 * len + 3) as isize - len as isize - 1, draw.size(len + 1));
        listpack::remove_range(&mut self.bytes, index, count);
        let from = if index < 0 { len.checked_add_signed(index) } else { Some(index as usize) };
        if let Some(from) = from.filter(|&from| from < len) {
            self.model.drain(from..len.min(from + count));
        }
    }

    fn remove_all(&mut self, draw: &mut Draw) {
        let (one_of, mut rng) = (1 + draw.size(100), draw.rng());
        let (pack, mut places) = (Listpack::new(&self.bytes), Vec::new());
        let mut all = std::iter::successors(pack.first(), |&pos| pack.next(pos));
        self.model.retain(|_| {
            let chosen = all.next().filter(|_| rng.usize(..one_of) == 0);
            places.extend(chosen);
            chosen.is_none()
        });
        listpack::remove_all(&mut self.bytes, &places);
    }

    fn swap_parts(&mut self, draw: &mut Draw) {
        let Some((index, pos)) = self.place(draw) else { return };
        let mut tail = listpack::split_off(&mut self.bytes, pos, self.model.len() - index);
        assert_same(&self.bytes, &self.model[..index]);
        assert_same(&tail, &self.model[index..]);
        listpack::append(&mut tail, self.pack());
        self.bytes = tail;
        self.model.rotate_left(index);
    }

    /// Appends copies of the listpack, and then a long part to a short one.
    fn double(&mut self, draw: &mut Draw) {
        for _ in 0..draw.pick(&[1, 1, 2, 3, 5, 17]) {
            if self.bytes.len() <= MOST_DOUBLED {
                let copy = self.bytes.clone();
                listpack::append(&mut self.bytes, Listpack::new(&copy));
                self.model.extend_from_within(..);
            }
        }
        self.swap_parts(draw);
    }

    fn read(&self, draw: &mut Draw) {
        let (pack, len) = (self.pack(), self.model.len());
        assert_eq!((pack.at(len as isize), pack.at(-1 - len as isize)), (None, None));
        let Some((index, pos)) = self.place(draw) else { return };
        assert!(pack.get(pos).is(&self.model[index]) && pack.get(pos).len() == self.model[index].len());
        assert_eq!((pack.iter_from(pos).count(), pack.iter_to(pos).rev().count()), (len - index, index + 1));
        assert_eq!(pack.prev(pos), index.checked_sub(1).and_then(|before| pack.at(before as isize)));
        let (needle, stride) = (self.elements.get(draw.below(self.pool)), 1 + draw.below(3));
        let expected = (index..len).step_by(stride).find(|&at| self.model[at] == needle);
        assert_eq!(pack.find(&needle, pos, stride), expected.and_then(|at| pack.at(at as isize)));
    }
}
