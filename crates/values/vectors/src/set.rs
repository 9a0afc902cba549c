//! Redis's vector sets: named vectors with attributes, which are found by the cosine of their angle.
//!
//! ```text
//!     values --projection, if any--> length 1 --quantization--> row in the graph      member with the same position
//! ```
//!
//! 1. The set is a function of its commands, also across saving and loading, and on every processor. The level of a node follows
//!    from its name, and nothing that is not stored has an effect.
//! 2. An insertion computes a bounded number of distances, whatever its EF ([`VectorSet::insert`]).
//!
//! Not here: the stored fields (`fields.rs`, `load.rs`), and the grammar of commands.

mod fields;
mod load;
mod projection;
mod quantized;
mod similar;
#[cfg(test)]
mod tests;
mod undo;

pub use fields::KIND;
pub use quantized::{Quantization, Raw};
pub use similar::{Query, Similar};

use crate::graph::{Graph, Measure};
use crate::random::Random;
use crate::rows::Rows;
use datatypes::footprint::{allocated, of_shared};
use projection::Projection;
use quantized::Quantizer;
use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;
use undo::{MemberChange, Recorder};

/// The most dimensions.
pub const DIMENSIONS_MAX: usize = 65_536;

/// The values that M may have.
pub const M_RANGE: RangeInclusive<usize> = 4..=4096;

/// The most numbers in the matrix of a projection. Such a matrix is a string of 512 MB.
pub const PROJECTION_MAX: usize = 1 << 27;

/// What the first VADD decides for a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// The dimensions of the stored vectors, from 1 to [`DIMENSIONS_MAX`].
    pub dimensions: usize,
    /// The dimensions of the input, if a projection reduces them.
    pub reduced_from: Option<usize>,
    /// How the vectors are stored.
    pub quantization: Quantization,
    /// The links of a node, within [`M_RANGE`].
    pub m: usize,
}

#[derive(Clone, Debug)]
struct Member {
    name: Arc<[u8]>,
    attributes: Option<Box<[u8]>>,
}

impl Member {
    fn memory(&self) -> usize {
        of_shared(self.name.len()) + self.attributes.as_ref().map_or(0, |text| allocated(text.len()))
    }
}

/// A vector set.
#[derive(Clone)]
pub struct VectorSet {
    shape: Shape,
    projection: Option<Projection>,
    graph: Graph<Quantizer>,
    members: Rows<Member>,
    positions: BTreeMap<Arc<[u8]>, u32>,
    /// The sum of [`Member::memory`].
    member_bytes: usize,
    with_attributes: usize,
    recorder: Recorder,
}

/// An element of a set.
#[derive(Clone, Copy)]
pub struct Item<'a> {
    set: &'a VectorSet,
    at: u32,
}

impl VectorSet {
    /// Makes an empty set. The matrix of its projection must have at most [`PROJECTION_MAX`] numbers.
    pub fn new(shape: Shape) -> VectorSet {
        VectorSet::with(shape, shape.reduced_from.map(|input| Projection::new(input, shape.dimensions)))
    }

    fn with(shape: Shape, projection: Option<Projection>) -> VectorSet {
        let quantizer = Quantizer { quantization: shape.quantization, dimensions: shape.dimensions };
        VectorSet {
            shape,
            projection,
            graph: Graph::new(quantizer, shape.m),
            members: Rows::new(1),
            positions: BTreeMap::new(),
            member_bytes: 0,
            with_attributes: 0,
            recorder: Recorder::default(),
        }
    }

    /// Returns the shape.
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns whether there is no element.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how many elements have attributes.
    pub fn with_attributes(&self) -> usize {
        self.with_attributes
    }

    /// Returns the highest layer of the graph.
    pub fn top_level(&self) -> usize {
        self.graph.entry().map_or(0, |entry| self.graph.level(entry))
    }

    /// Returns the element with this name.
    pub fn get(&self, name: &[u8]) -> Option<Item<'_>> {
        self.positions.get(name).map(|&at| Item { set: self, at })
    }

    /// Returns the element with this index, which is below [`VectorSet::len`]. The order has no meaning.
    pub fn nth(&self, index: usize) -> Item<'_> {
        Item { set: self, at: index as u32 }
    }

    /// Returns the names between two bounds, in the order of their bytes.
    pub fn range<'a>(&'a self, from: Bound<&'a [u8]>, to: Bound<&'a [u8]>) -> impl Iterator<Item = &'a [u8]> {
        let names = self.positions.range::<[u8], _>((from, Bound::Unbounded)).map(|(name, _)| &**name);
        names.take_while(move |name| match to {
            Bound::Included(to) => *name <= to,
            Bound::Excluded(to) => *name < to,
            Bound::Unbounded => true,
        })
    }

    /// Adds an element, or gives it a new vector. Returns whether it is new. The values are finite, and as many as the input has
    /// dimensions. `attributes` replace those of the element, and empty ones remove them.
    ///
    /// `ef` candidates are considered, but at most 50,000 distances are computed, and fewer for vectors of more than 2.6 KB.
    pub fn insert(&mut self, name: &[u8], values: &[f32], ef: usize, attributes: Option<&[u8]>) -> bool {
        let row = self.row_of(values);
        let mut budget = ((128 << 20) / self.graph.measure.width()).clamp(1000, 50_000);
        self.recorded(|set| {
            let old = set.positions.get(name).copied();
            if old.is_none_or(|at| set.graph.row(at) != row) {
                let member =
                    old.map_or_else(|| Member { name: name.into(), attributes: None }, |at| set.take(at));
                let hash = name.iter().fold(0, |hash, &byte| Random(hash ^ u64::from(byte)).next());
                set.graph.insert(&row, set.graph.level_for(Random(hash).next()), ef, &mut budget);
                set.push_member(member);
            }
            if let Some(attributes) = attributes {
                set.replace_attributes(
                    set.positions[name],
                    (!attributes.is_empty()).then(|| attributes.into()),
                );
            }
            old.is_none()
        })
    }

    /// Replaces the attributes of an element. Empty ones remove them. Returns whether the element is there.
    pub fn set_attributes(&mut self, name: &[u8], attributes: &[u8]) -> bool {
        let Some(&at) = self.positions.get(name) else { return false };
        self.recorded(|set| set.replace_attributes(at, (!attributes.is_empty()).then(|| attributes.into())));
        true
    }

    /// Removes an element. Returns whether it was there.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        let Some(&at) = self.positions.get(name) else { return false };
        self.recorded(|set| set.take(at));
        true
    }

    /// Returns the row for values that have the dimensions of the input, or of the stored vectors.
    fn row_of(&self, values: &[f32]) -> Vec<u8> {
        match self.projection.as_ref().filter(|_| Some(values.len()) == self.shape.reduced_from) {
            Some(projection) => self.graph.measure.row(&projection.apply(values)),
            None => self.graph.measure.row(values),
        }
    }

    fn take(&mut self, at: u32) -> Member {
        self.graph.swap_remove(at);
        self.take_member(at)
    }

    fn take_member(&mut self, at: u32) -> Member {
        let member = self.members.swap_remove(at);
        self.positions.remove(&member.name);
        if (at as usize) < self.len() {
            self.note_position(at);
        }
        self.member_bytes -= member.memory();
        self.with_attributes -= usize::from(member.attributes.is_some());
        self.recorder.note(|| MemberChange::Removed(at, member.clone()));
        member
    }

    fn push_member(&mut self, member: Member) {
        self.put_member(self.len() as u32, member);
        self.recorder.note(|| MemberChange::Pushed);
    }

    /// Gives a member a position. The member that had it becomes the last.
    fn put_member(&mut self, at: u32, member: Member) {
        self.member_bytes += member.memory();
        self.with_attributes += usize::from(member.attributes.is_some());
        self.members.swap_insert(at, member);
        self.note_position(at);
        if (at as usize) < self.len() - 1 {
            self.note_position(self.len() as u32 - 1);
        }
    }

    fn note_position(&mut self, at: u32) {
        self.positions.insert(self.members[at].name.clone(), at);
    }

    fn replace_attributes(&mut self, at: u32, new: Option<Box<[u8]>>) {
        let member = &mut self.members[at];
        self.member_bytes -= member.memory();
        let old = std::mem::replace(&mut member.attributes, new);
        self.member_bytes += member.memory();
        self.with_attributes += usize::from(member.attributes.is_some());
        self.with_attributes -= usize::from(old.is_some());
        self.recorder.note(|| MemberChange::Attributes(at, old));
    }
}

impl<'a> Item<'a> {
    /// Returns the name.
    pub fn name(self) -> &'a [u8] {
        &self.set.members[self.at].name
    }

    /// Returns the attributes, which are not empty, and need not be JSON.
    pub fn attributes(self) -> Option<&'a [u8]> {
        self.set.members[self.at].attributes.as_deref()
    }

    /// Returns the vector as it is stored.
    pub fn raw(self) -> Raw<'a> {
        self.set.graph.measure.raw(self.set.graph.row(self.at))
    }

    /// Returns the vector as far as the quantization has kept it.
    pub fn values(self) -> Vec<f32> {
        self.set.graph.measure.values(self.set.graph.row(self.at))
    }

    /// Returns the highest layer that has the element.
    pub fn level(self) -> usize {
        self.set.graph.level(self.at)
    }

    /// Returns the neighbours in a layer that has the element.
    pub fn neighbours(self, layer: usize) -> impl ExactSizeIterator<Item = Similar<'a>> {
        let Item { set, at } = self;
        set.graph
            .links(at, layer)
            .iter()
            .map(move |&other| Similar::new(set, other, set.graph.between(at, other)))
    }
}
