//! How a node of a list or a stream is stored: uncompressed, or compressed without a dictionary.
//!
//! ```text
//!     compressed   | length of the uncompressed bytes 4 | frame |
//! ```
//!
//! 1. A reader gets the uncompressed bytes, in a buffer that lives as long as it needs them. The node stays as it is.
//! 2. A change makes a node uncompressed. An inner node that was compressed is compressed again at once.
//! 3. The owner of the value says when the other nodes are compressed, by a [`Recoding`].

use crate::footprint::{allocated, of_vector};
use compression::{Compressor, Effort, Savings};
use std::ops::Deref;
use std::rc::Rc;

const LENGTH: usize = 4;
/// About how many nanoseconds it takes to look at a node.
const LOOK_NS: u64 = 20;
/// What a load spends on compression after each node, at most. Nodes from before its first call are left to the owner.
const LOADED_NS: u64 = 100_000;

/// How the bytes of a node are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Storage {
    #[default]
    Uncompressed,
    /// They are uncompressed, and have not shrunk enough.
    Incompressible,
    Compressed,
}

impl Storage {
    /// Returns the length of the uncompressed bytes of a node.
    #[inline]
    pub fn len(self, bytes: &[u8]) -> usize {
        match self {
            Storage::Compressed => {
                u32::from_le_bytes(*bytes.first_chunk().expect("it has a length")) as usize
            }
            _ => bytes.len(),
        }
    }

    /// Returns the uncompressed bytes of a node.
    #[inline]
    pub fn read(self, bytes: &[u8]) -> NodeBytes<'_> {
        match self {
            Storage::Compressed => NodeBytes::Decompressed(Rc::new(decompressed(bytes))),
            _ => NodeBytes::Borrowed(bytes),
        }
    }

    pub fn savings(self, bytes: &Vec<u8>) -> Savings {
        match self {
            Storage::Compressed => Savings::of(allocated(self.len(bytes)), of_vector(bytes)),
            _ => Savings::default(),
        }
    }

    /// Makes a node ready for a change.
    #[inline]
    pub fn open(&mut self, bytes: &mut Vec<u8>) {
        if std::mem::take(self) == Storage::Compressed {
            *bytes = decompressed(bytes);
        }
    }

    /// Compresses a node, if it is uncompressed and shrinks enough.
    pub fn compress(&mut self, bytes: &mut Vec<u8>, compressor: &mut Compressor, effort: Effort) {
        if *self != Storage::Uncompressed {
            return;
        }
        let mut stored = (bytes.len() as u32).to_le_bytes().to_vec();
        *self = match compressor.compress(bytes, None, effort, &mut stored) {
            true => {
                *bytes = stored.as_slice().into();
                Storage::Compressed
            }
            false => Storage::Incompressible,
        };
    }
}

#[inline(never)]
fn decompressed(stored: &[u8]) -> Vec<u8> {
    let mut uncompressed = Vec::new();
    compression::decompress(&stored[LENGTH..], None, Storage::Compressed.len(stored), &mut uncompressed);
    uncompressed
}

/// The uncompressed bytes of a node.
#[derive(Clone, Debug)]
pub enum NodeBytes<'a> {
    /// The node has them.
    Borrowed(&'a [u8]),
    /// The node is compressed.
    Decompressed(Rc<Vec<u8>>),
}

impl Deref for NodeBytes<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            NodeBytes::Borrowed(bytes) => bytes,
            NodeBytes::Decompressed(bytes) => bytes,
        }
    }
}

/// Says which nodes of a value are to be compressed, and how far that work has come.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recoding {
    /// So many nodes at each end are not compressed.
    pub kept: usize,
    /// Whether these are made uncompressed.
    pub opens: bool,
    /// How hard the others are compressed.
    pub effort: Effort,
    /// The number of the node at which the work goes on, and how many nodes it has passed.
    pub(crate) next: (u128, usize),
}

impl Recoding {
    /// Returns a recoding that begins with the first node.
    pub fn new(kept: usize, opens: bool, effort: Effort) -> Recoding {
        Recoding { kept, opens, effort, next: (0, 0) }
    }

    /// Returns whether the node with this ordinal, of so many, has to change.
    pub(crate) fn concerns(
        &self,
        storage: Storage,
        ordinal: usize,
        nodes: usize,
        compressor: &mut Compressor,
    ) -> bool {
        compressor.cost_ns += LOOK_NS;
        match ordinal < self.kept || nodes.saturating_sub(ordinal) <= self.kept {
            true => self.opens && storage == Storage::Compressed,
            false => storage == Storage::Uncompressed,
        }
    }

    /// Changes a node that it [concerns](Recoding::concerns).
    pub(crate) fn apply(&self, storage: &mut Storage, bytes: &mut Vec<u8>, compressor: &mut Compressor) {
        if *storage == Storage::Compressed {
            compressor.cost_ns += compression::decompression_ns(storage.len(bytes));
            storage.open(bytes);
        } else {
            storage.compress(bytes, compressor, self.effort);
        }
    }
}

/// A value that consists of nodes.
pub trait Nodes {
    /// Returns the sizes of the compressed nodes.
    fn savings(&self) -> Savings;

    /// Goes on with a recoding of all nodes, until the compressor's cost reaches `until_ns`. Returns whether it is complete.
    fn recode(&mut self, recoding: &mut Recoding, compressor: &mut Compressor, until_ns: u64) -> bool;

    /// Compresses only the uncompressed nodes next to the kept ones, which is where writes leave them. Returns whether the time was enough.
    fn compress_ends(&mut self, recoding: &Recoding, compressor: &mut Compressor, until_ns: u64) -> bool;

    /// Compresses the nodes that a value has got since the last call, while it is being loaded. Its ends stay uncompressed.
    fn compress_loaded(&mut self) {
        self.compress_ends(&Recoding::new(1, false, Effort::Quick), &mut Compressor::default(), LOADED_NS);
    }
}
