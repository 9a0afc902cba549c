//! Loading a vector set from its fields, which `fields.rs` describes. The stored graph is kept.
//!
//! ```text
//!     take(field) ...    elements are added as they come; their links are kept as ids
//!     step ...           1. ids become positions     2. each link is checked to go both ways
//! ```
//!
//! 1. No memory is taken for what the fields only announce.
//! 2. Redis stores vectors with NaN or infinity as they come out. Such a vector is loaded as one of zeros.
//! 3. The room for links and the longest link are checked, and not kept.

use super::fields::{HAS_ATTRIBUTES, HAS_PROJECTION, NODE_VERSION};
use super::{DIMENSIONS_MAX, M_RANGE, Member, Projection, Quantization, Shape, VectorSet};
use crate::graph::LEVEL_MAX;
use crate::rows::Rows;
use datatypes::extension::Invalid::{self, Broken, Unconfirmed};
use datatypes::extension::{Extension, Fields, Format, Loaded, ReadField, Unfinished};
use std::collections::BTreeMap;

/// The most links of a node in one layer: four times what the greatest M gives room for.
const LINKS_MAX: u64 = 1 << 15;

/// The most integers of an element.
const INTEGERS_MAX: u64 = 3 + (LEVEL_MAX as u64 + 1) * (3 + LINKS_MAX);

pub(super) fn load(_: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    let mut loader = Loader::Head(Vec::new());
    while let Some(field) = fields.any() {
        loader.take(field)?;
    }
    Ok(Loaded::Unfinished(Box::new(loader)))
}

enum Loader {
    /// The integers before the matrix or the first element are coming.
    Head(Vec<u64>),
    Elements(Box<Elements>),
}

struct Elements {
    set: VectorSet,
    count: usize,
    has_attributes: bool,
    /// The strings and integers of the element that is coming.
    strings: Vec<Vec<u8>>,
    integers: Vec<u64>,
    ids: Rows<u64>,
    /// The positions of the elements whose id is not their position plus one.
    by_id: BTreeMap<u64, u32>,
    /// The links of each element that still has ids, layer after layer.
    links: Rows<Box<[u64]>>,
    /// How many elements have their links checked.
    checked: usize,
}

fn check(holds: bool, otherwise: &'static str) -> Result<(), Invalid> {
    holds.then_some(()).ok_or(Broken(otherwise))
}

/// Returns whether all floats in these bytes have at most this magnitude.
fn floats_within(bytes: &[u8], most: f32) -> bool {
    bytes.as_chunks().0.iter().all(|float| f32::from_le_bytes(*float).abs() <= most)
}

impl Unfinished for Loader {
    fn take(&mut self, field: ReadField) -> Result<(), Invalid> {
        let head = match self {
            Loader::Elements(elements) => return elements.take(field),
            Loader::Head(head) => head,
        };
        let matrix = match field {
            ReadField::Integer(number) if head.len() < 5 => {
                head.push(number);
                if head.len() != 4 || number & HAS_PROJECTION != 0 {
                    return Ok(());
                }
                None
            }
            ReadField::Bytes(matrix) if head.len() == 5 => Some(matrix),
            _ => return Err(Broken("a field has the wrong type")),
        };
        *self = Loader::Elements(Box::new(Elements::new(head, matrix)?));
        Ok(())
    }

    fn step(&mut self, budget: usize) -> Result<Option<Extension>, Invalid> {
        match self {
            Loader::Head(_) => Err(Broken("an integer is missing")),
            Loader::Elements(elements) => elements.step(budget),
        }
    }
}

impl Elements {
    fn new(head: &[u64], matrix: Option<Vec<u8>>) -> Result<Elements, Invalid> {
        let [dimensions, count, settings, flags] = [0, 1, 2, 3].map(|at| head[at] as usize);
        let quantization = match settings & 0xff {
            0 => Quantization::None,
            1 => Quantization::Q8,
            2 => Quantization::Binary,
            _ => return Err(Unconfirmed("a vector set with another quantization than NOQUANT, Q8 and BIN")),
        };
        if flags as u64 & !(HAS_PROJECTION | HAS_ATTRIBUTES) != 0 {
            return Err(Unconfirmed("a vector set with other flags than those of Redis 8.8"));
        }
        let reduced_from = head.get(4).map(|&input| input as usize);
        let shape = Shape { dimensions, reduced_from, quantization, m: settings >> 8 };
        let input = reduced_from.unwrap_or(dimensions);
        check(
            [dimensions, input].iter().all(|n| (1..=DIMENSIONS_MAX).contains(n)),
            "its dimensions are out of range",
        )?;
        check(M_RANGE.contains(&shape.m), "its M is out of range")?;
        check((1..u32::MAX as usize).contains(&count), "its number of elements is out of range")?;
        if let Some(matrix) = &matrix {
            check(matrix.len() == input * dimensions * 4, "its projection has the wrong size")?;
            check(floats_within(matrix, f32::MAX), "its projection has a number that is not finite")?;
        }
        Ok(Elements {
            set: VectorSet::with(shape, matrix.map(|matrix| Projection { matrix })),
            count,
            has_attributes: flags as u64 & HAS_ATTRIBUTES != 0,
            strings: Vec::new(),
            integers: Vec::new(),
            ids: Rows::new(1),
            by_id: BTreeMap::new(),
            links: Rows::new(1),
            checked: 0,
        })
    }

    fn take(&mut self, field: ReadField) -> Result<(), Invalid> {
        check(self.set.len() < self.count, "it has too many fields")?;
        let has_strings = self.strings.len() == 2 + usize::from(self.has_attributes);
        match field {
            ReadField::Bytes(bytes) if !has_strings => self.strings.push(bytes),
            ReadField::Integer(number) if has_strings => self.integers.push(number),
            _ => return Err(Broken("a field has the wrong type")),
        }
        let Some(&announced) = self.integers.first() else { return Ok(()) };
        check((3..=INTEGERS_MAX).contains(&announced), "an element has a wrong number of fields")?;
        if self.integers.len() as u64 > announced {
            self.add_element()?;
            self.integers.clear();
        }
        Ok(())
    }

    fn add_element(&mut self) -> Result<(), Invalid> {
        const COUNT: Invalid = Broken("an element has a wrong number of fields");
        let &[_, id, level, ref layers @ .., scale] = &self.integers[..] else { return Err(COUNT) };
        if level >> 24 != NODE_VERSION {
            return Err(Unconfirmed(
                "a vector set whose elements have another version than those of Redis 8.8",
            ));
        }
        let level = level as usize & 0xff_ffff;
        check(level <= LEVEL_MAX, "an element has too high a level")?;
        let (mut rest, mut ids, mut links) = (layers, Vec::with_capacity(layers.len()), Vec::new());
        for _ in 0..=level {
            let &[count, room, ref after @ ..] = rest else { return Err(COUNT) };
            check(count <= room.min(LINKS_MAX), "an element has too many links")?;
            let Some((own, [longest, after @ ..])) = after.split_at_checked(count as usize) else {
                return Err(COUNT);
            };
            check(
                count == 0 || longest & 0xffff_ffff < count,
                "the longest link of an element is none of its links",
            )?;
            ids.extend_from_slice(own);
            links.push(vec![0; own.len()]);
            rest = after;
        }
        rest.is_empty().then_some(()).ok_or(COUNT)?;

        let data = self.strings.pop().unwrap_or_default();
        let row = self.row(data, scale)?;
        let attributes =
            self.strings.drain(1..).next().filter(|text| !text.is_empty()).map(Vec::into_boxed_slice);
        let name = self.strings.remove(0);
        check(self.set.get(&name).is_none(), "two elements have the same name")?;
        check(self.position(id).is_none(), "two elements have the same id")?;
        let at = self.set.graph.push(&row, links);
        self.set.push_member(Member { name: name.into(), attributes });
        self.links.push(ids.into());
        self.ids.push(id);
        if id != u64::from(at) + 1 {
            self.by_id.insert(id, at);
        }
        Ok(())
    }

    fn row(&self, mut data: Vec<u8>, scale: u64) -> Result<Vec<u8>, Invalid> {
        // Rounding takes the numbers of a vector of length 1 a little beyond 1 at most.
        const UNIT_MAX: f32 = 2.0;
        let quantizer = self.set.graph.measure;
        check(data.len() == quantizer.data_len(), "a vector has the wrong length")?;
        let (length, range) = (f32::from_bits(scale as u32), f32::from_bits((scale >> 32) as u32));
        if !length.is_finite() && quantizer.quantization != Quantization::Binary {
            return Ok(quantizer.row(&vec![0.0; quantizer.dimensions]));
        }
        let is_in_range = match quantizer.quantization {
            Quantization::None => floats_within(&data, UNIT_MAX),
            Quantization::Q8 => (0.0..=UNIT_MAX).contains(&range),
            Quantization::Binary => {
                (quantizer.dimensions..data.len() * 8).all(|at| data[at / 8] >> (at % 8) & 1 == 0)
            }
        };
        check(is_in_range, "a vector has a number that is out of range")?;
        quantizer.complete(&mut data, if length.is_finite() { length } else { f32::MAX }, range);
        Ok(data)
    }

    fn position(&self, id: u64) -> Option<u32> {
        match id.checked_sub(1).filter(|&at| at < self.ids.len() as u64 && self.ids[at as u32] == id) {
            Some(at) => Some(at as u32),
            None => self.by_id.get(&id).copied(),
        }
    }

    fn step(&mut self, budget: usize) -> Result<Option<Extension>, Invalid> {
        // A link is a look-up in memory that is not in the cache, which takes as long as reading so many bytes.
        const LINK_COST: usize = 16;
        check(self.set.len() == self.count, "an element is missing")?;
        let mut spent = 0;
        while spent <= budget {
            spent += LINK_COST
                * (1 + match self.links.pop() {
                    Some(ids) => self.resolve(self.links.len() as u32, &ids)?,
                    None if self.checked < self.count => self.check_next()?,
                    None => {
                        let empty = VectorSet::with(self.set.shape, None);
                        return Ok(Some(Extension::of(std::mem::replace(&mut self.set, empty))));
                    }
                });
        }
        Ok(None)
    }

    /// Turns the ids of an element's links into positions. Returns how many there are.
    fn resolve(&mut self, at: u32, ids: &[u64]) -> Result<usize, Invalid> {
        let mut rest = ids.iter();
        for layer in 0..=self.set.graph.level(at) {
            let own = rest.by_ref().take(self.set.graph.links(at, layer).len());
            let links: Option<Vec<u32>> = own.map(|&id| self.position(id)).collect();
            let mut links = links.ok_or(Broken("a link leads to no element"))?;
            let leads_on = |&link: &u32| link != at && self.set.graph.level(link) >= layer;
            check(links.iter().all(leads_on), "a link leads to no other element of its layer")?;
            self.set.graph.links_mut(at, layer).copy_from_slice(&links);
            links.sort_unstable();
            check(links.windows(2).all(|pair| pair[0] != pair[1]), "an element has a link twice")?;
        }
        Ok(ids.len())
    }

    /// Checks that the links of the next element go both ways. Returns the work in links.
    fn check_next(&mut self) -> Result<usize, Invalid> {
        let (graph, at, mut work) = (&self.set.graph, self.checked as u32, 0);
        for layer in 0..=graph.level(at) {
            for &link in graph.links(at, layer) {
                check(graph.links(link, layer).contains(&at), "a link does not go both ways")?;
                work += 1 + graph.links(link, layer).len() / 64;
            }
        }
        // The ids are not needed any more, and are freed along the way.
        self.by_id.pop_last();
        self.checked += 1;
        Ok(work)
    }
}
