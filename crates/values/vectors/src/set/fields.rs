//! A vector set as a row of fields, which are those that Redis 8.8 writes and accepts.
//!
//! ```text
//!     set      dimensions, elements, M << 8 | quantization, flags, [input dimensions, matrix], element ...
//!     element  name, [attributes], data of the row, number of the integers that follow,
//!              id, 1 << 24 | level, layer ..., bits of the range << 32 | bits of the length
//!     layer    number of links, room for links, id ..., bits of the longest link's distance << 32 | index of that link
//! ```
//!
//! The flags tell whether the parts in brackets are there. Redis gives each insertion a new id. Here it is the position plus one.
//!
//! The index of a field is the id of its element, or 0 for the fields of the set, and then [`PART_BITS`] for its place in that.

use super::{Quantization, VectorSet, load};
use crate::graph::Near;
use datatypes::extension::{Field, Format, Kind, Value};
use datatypes::footprint::{allocated, of_tree, of_vector};
use datatypes::repack::Repacking;

/// The type of vector sets.
pub static KIND: Kind = Kind {
    name: "vectorset",
    read_by: "vrange",
    formats: &[Format { name: "vectorset", version: 0 }],
    load: load::load,
    compact: None,
};

pub(super) const HAS_PROJECTION: u64 = 1;
pub(super) const HAS_ATTRIBUTES: u64 = 2;
/// The version of an element's integers, which stands above its level.
pub(super) const NODE_VERSION: u64 = 1;

const PART_BITS: u32 = 24;

fn integer(number: usize) -> Field<'static> {
    Field::Integer(number as u64)
}

impl VectorSet {
    fn field_of_set(&self, place: usize) -> Option<Field<'_>> {
        let flags = u64::from(self.projection.is_some()) * HAS_PROJECTION
            + u64::from(self.with_attributes > 0) * HAS_ATTRIBUTES;
        Some(match place {
            0 => integer(self.shape.dimensions),
            1 => integer(self.len()),
            2 => integer(self.shape.m << 8 | self.shape.quantization as usize),
            3 => Field::Integer(flags),
            4 => integer(self.shape.reduced_from?),
            _ => Field::Bytes(&self.projection.as_ref()?.matrix),
        })
    }

    /// Returns how many integers of an element follow their number.
    fn integers_of(&self, at: u32) -> usize {
        3 + (0..=self.graph.level(at)).map(|layer| 3 + self.graph.links(at, layer).len()).sum::<usize>()
    }

    fn field_of_element(&self, at: u32, place: usize) -> Field<'_> {
        let item = self.nth(at as usize);
        let mut place = match place {
            0 => return Field::Bytes(item.name()),
            1 => return Field::Bytes(item.attributes().unwrap_or_default()),
            2 => return Field::Bytes(item.raw().data),
            3 => return integer(self.integers_of(at)),
            4 => return integer(at as usize + 1),
            5 => return Field::Integer(NODE_VERSION << 24 | item.level() as u64),
            _ => place - 6,
        };
        for layer in 0..=item.level() {
            let links = self.graph.links(at, layer);
            match place {
                0 => return integer(links.len()),
                1 => return integer(links.len().max(self.shape.m << usize::from(layer == 0))),
                _ if place < 2 + links.len() => return integer(links[place - 2] as usize + 1),
                _ if place == 2 + links.len() => {
                    let near = links
                        .iter()
                        .zip(0..)
                        .map(|(&link, index)| Near::new(self.graph.between(at, link), index));
                    let pack =
                        |worst: Near| u64::from(worst.distance().to_bits()) << 32 | u64::from(worst.at());
                    return Field::Integer(near.max().map_or(0, pack));
                }
                _ => place -= 3 + links.len(),
            }
        }
        let raw = item.raw();
        Field::Integer(u64::from(raw.range.map_or(0, f32::to_bits)) << 32 | u64::from(raw.length.to_bits()))
    }
}

impl Value for VectorSet {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn memory(&self) -> usize {
        let matrix = self.projection.as_ref().map_or(0, |projection| of_vector(&projection.matrix));
        let names = of_tree::<std::sync::Arc<[u8]>, u32>(self.positions.len());
        allocated(size_of::<VectorSet>())
            + names
            + matrix
            + self.graph.memory()
            + self.members.memory()
            + self.member_bytes
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        match (index >> PART_BITS, index % (1 << PART_BITS)) {
            (0, place) => self.field_of_set(place),
            (id, place) => (id <= self.len()).then(|| self.field_of_element(id as u32 - 1, place)),
        }
    }

    fn next_field(&self, index: usize) -> usize {
        let (id, place) = (index >> PART_BITS, index % (1 << PART_BITS));
        let last = match id {
            0 => 3 + 2 * usize::from(self.projection.is_some()),
            _ if place == 0 && self.with_attributes == 0 => return index + 2,
            _ => 3 + self.integers_of(id as u32 - 1),
        };
        if place == last { (id + 1) << PART_BITS } else { index + 1 }
    }

    fn size(&self) -> u64 {
        self.len() as u64
    }

    fn preview(&self, most: usize) -> Vec<u8> {
        let stored = match self.shape.quantization {
            Quantization::None => "NOQUANT",
            Quantization::Q8 => "Q8",
            Quantization::Binary => "BIN",
        };
        let mut text =
            format!("{} vectors of {} dimensions, {stored}", self.len(), self.shape.dimensions).into_bytes();
        for name in self.positions.keys() {
            if text.len() >= most {
                break;
            }
            text.push(b'\n');
            text.extend(name.iter().take(most - text.len()));
        }
        text
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        repacking.parts(3, |part, repacking| match part {
            0 => self.projection.iter_mut().for_each(|projection| repacking.block(&mut projection.matrix)),
            1 => self.graph.repack(repacking),
            _ => self.members.repack(repacking),
        });
    }

    fn dismantle(&mut self, steps: usize) -> bool {
        let steps = steps.clamp(1, 1 << 32);
        for _ in 0..steps * 4 {
            let Some(member) = self.members.pop() else { return self.graph.dismantle(steps) };
            self.member_bytes -= member.memory();
            self.positions.pop_last();
        }
        false
    }
}
