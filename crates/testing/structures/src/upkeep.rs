//! Defragmentation and compression in steps, between which commands change the collection.

use crate::draw::Draw;
use compression::{Compressor, Effort};
use datatypes::collection::{Collection, Large, Parts};
use datatypes::repack::Repacking;
use datatypes::stored::{Nodes, Recoding};

/// The work that has begun on one collection.
pub struct Upkeep {
    repacking: Repacking,
    recoding: Option<Recoding>,
}

impl Upkeep {
    pub fn new() -> Upkeep {
        Upkeep { repacking: Repacking::new(|_| true), recoding: None }
    }

    /// Takes one step of either work.
    pub fn step<T: Collection + Default>(&mut self, collection: &mut T, draw: &mut Draw) {
        *collection = match std::mem::take(collection).into_parts() {
            Parts::Compact(form, bytes) => T::from_compact(form, bytes),
            Parts::Large(mut large) => {
                match large.nodes() {
                    Some(nodes) if draw.below(4) > 0 => self.compress(nodes, draw),
                    _ => self.repack(&mut large, draw),
                }
                T::from_large(large)
            }
        };
    }

    fn repack(&mut self, large: &mut Large, draw: &mut Draw) {
        let memory = large.memory();
        self.repacking.step(draw.size(1 << 20), |repacking| large.repack(repacking));
        assert_eq!(large.memory(), memory, "moved blocks keep their size");
    }

    fn compress(&mut self, nodes: &mut dyn Nodes, draw: &mut Draw) {
        let mut compressor = Compressor::default();
        compressor.is_forced = draw.flag();
        let until_ns = if draw.flag() { 1_000_000 } else { draw.size(1_000_000) as u64 };
        let mut new = Recoding::new(draw.pick(&[0, 1, 2, 1000]), draw.flag(), Effort::Quick);
        if draw.below(3) == 0 {
            nodes.compress_ends(&new, &mut compressor, until_ns);
        } else {
            let recoding = self.recoding.as_mut().unwrap_or(&mut new);
            self.recoding = (!nodes.recode(recoding, &mut compressor, until_ns)).then_some(*recoding);
        }
        draw.spend(compressor.cost_ns as usize / 4000);
    }
}
