//! Moving the blocks of a collection together, where the allocator has left them in pages of which much is free.
//!
//! A collection shows its blocks to a [`Repacking`] in a fixed order. The repacking stops when its budget is used up, and remembers
//! the place as a path of indexes. The collection may change before the next step. Then some blocks are missed, or seen twice.

use std::mem;
use std::ptr::NonNull;

/// Tells whether a block of the general allocator lies in a page of which much is free.
pub type IsSparse = fn(NonNull<u8>) -> bool;

/// Larger blocks share their page with no other one.
const LARGEST_MOVED: usize = 512 << 10;
/// What it costs to look at a block, in bytes that could be moved in that time.
const LOOK: usize = 192;

/// A walk over the blocks of one value, in steps.
#[derive(Debug)]
pub struct Repacking {
    is_sparse: IsSparse,
    /// Where the walk has stopped, or goes on: an index for each level, the innermost first.
    path: Vec<u128>,
    has_stopped: bool,
    budget: usize,
    /// What this step has cost, in bytes.
    pub cost: usize,
    /// The bytes that this step has moved.
    pub moved: usize,
}

impl Repacking {
    /// Makes a walk that is at the beginning of a value.
    pub fn new(is_sparse: IsSparse) -> Repacking {
        Repacking { is_sparse, path: Vec::new(), has_stopped: false, budget: 0, cost: 0, moved: 0 }
    }

    /// Lets `show` show the blocks of the value, for about as long as it takes to move `budget` bytes. Returns whether the walk is
    /// at the end of the value.
    pub fn step(&mut self, budget: usize, show: impl FnOnce(&mut Repacking)) -> bool {
        (self.budget, self.cost, self.moved, self.has_stopped) = (budget.max(1), 0, 0, false);
        show(self);
        !self.has_stopped
    }

    /// Moves the block of a vector to another page if it lies in a sparse one. The capacity stays.
    pub fn block<T>(&mut self, vector: &mut Vec<T>) {
        let bytes = vector.capacity() * size_of::<T>();
        // A walk with a path has stopped before this block, or goes on behind it.
        if !self.path.is_empty() || !(1..=LARGEST_MOVED).contains(&bytes) {
            return;
        }
        self.cost += LOOK;
        if NonNull::new(vector.as_mut_ptr().cast()).is_some_and(self.is_sparse) {
            let mut copy = Vec::with_capacity(vector.capacity());
            copy.append(vector);
            *vector = copy;
            (self.cost, self.moved) = (self.cost + bytes, self.moved + bytes);
        }
    }

    /// Does the same for a boxed slice.
    pub fn slice(&mut self, slice: &mut Box<[u8]>) {
        let mut vector = mem::take(slice).into_vec();
        self.block(&mut vector);
        *slice = vector.into_boxed_slice();
    }

    /// Lets `show` show each item. `from` returns the items from a number on, each with its number.
    ///
    /// This is one level of the path. So a function with two such lists has to make them [`Repacking::parts`].
    pub fn numbered<T, I: Iterator<Item = (u128, T)>>(
        &mut self,
        from: impl FnOnce(u128) -> I,
        mut show: impl FnMut(T, &mut Repacking),
    ) {
        debug_assert!(!self.has_stopped, "two lists are on one level");
        for (number, item) in from(self.path.pop().unwrap_or(0)) {
            self.has_stopped = self.cost >= self.budget;
            if !self.has_stopped {
                show(item, self);
                self.cost += 1;
            }
            if self.has_stopped {
                return self.path.push(number);
            }
            // Something is left of the path if the item has changed.
            self.path.clear();
        }
        self.path.clear();
    }

    /// Lets `show` show the parts with the numbers below `count`.
    pub fn parts(&mut self, count: usize, show: impl FnMut(usize, &mut Repacking)) {
        self.numbered(
            |from| (usize::try_from(from).unwrap_or(count)..count).map(|at| (at as u128, at)),
            show,
        );
    }

    /// Lets `show` show each item of a slice.
    pub fn each<T>(&mut self, items: &mut [T], mut show: impl FnMut(&mut T, &mut Repacking)) {
        self.parts(items.len(), |at, repacking| show(&mut items[at], repacking));
    }

    /// Moves the blocks of a value in steps of this budget. Returns how many bytes it has moved, and the most of one step.
    pub fn all(is_sparse: IsSparse, budget: usize, mut show: impl FnMut(&mut Repacking)) -> (usize, usize) {
        let (mut repacking, mut moved, mut most) = (Repacking::new(is_sparse), 0, 0);
        loop {
            let is_over = repacking.step(budget, &mut show);
            (moved, most) = (moved + repacking.moved, most.max(repacking.moved));
            if is_over {
                return (moved, most);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Repacking;
    use crate::collection::{Collection, Parts};
    use crate::{hash, list, set, sorted_set, stream};

    /// Returns names of 1 to 600 bytes, so that some lie in blocks of their own.
    fn names() -> Vec<Vec<u8>> {
        (0..600usize).map(|number| format!("{number:>0$}", number + 1).into_bytes()).collect()
    }

    /// Moves all blocks of a collection, and checks that it has the same contents in as much memory.
    fn check<T: Collection>(collection: T, contents: impl Fn(&T) -> String) {
        let before = contents(&collection);
        let Parts::Large(mut large) = collection.into_parts() else { panic!("{:?} is too small", T::TYPE) };
        let memory = large.memory();
        assert_eq!(
            Repacking::all(|_| false, 1, |repacking| large.repack(repacking)),
            (0, 0),
            "{:?}",
            T::TYPE
        );
        let (at_once, _) = Repacking::all(|_| true, usize::MAX, |repacking| large.repack(repacking));
        assert!(at_once > memory / 2, "{:?}: most of it is moved", T::TYPE);
        let (in_steps, most) = Repacking::all(|_| true, 1, |repacking| large.repack(repacking));
        assert_eq!(in_steps, at_once, "{:?}: each block is moved once", T::TYPE);
        assert!(most < memory / 3, "{:?}: {most} of {memory} bytes in one step", T::TYPE);
        assert_eq!(large.memory(), memory, "{:?}", T::TYPE);
        assert_eq!(contents(&T::from_large(large)), before);
    }

    #[test]
    fn a_collection_whose_blocks_were_moved_is_the_same() {
        let names = names();
        let items = || names.iter().map(|name| &name[..]);
        check(list::List::of(items(), &list::Limits::default()), |list| {
            format!("{:?}", list.as_ref().iter().collect::<Vec<_>>())
        });

        let mut set = set::Set::new();
        items().for_each(|name| assert!(set.add(name, &set::Limits::with_seed(1))));
        check(set, |set| format!("{:?}", set.as_ref().iter().collect::<Vec<_>>()));

        let mut set = sorted_set::SortedSet::new();
        for name in items() {
            set.add(name, name.len() as f64, Default::default(), &sorted_set::Limits::with_seed(1))
                .expect("a number");
        }
        check(set, |set| format!("{:?}", set.as_ref().iter().collect::<Vec<_>>()));

        let mut hash = hash::Hash::new();
        items().for_each(|name| {
            assert!(hash.set(name, name, hash::SetExpiry::End, 0, &hash::Limits::with_seed(1)))
        });
        check(hash, |hash| format!("{:?}", hash.as_ref().iter(0).collect::<Vec<_>>()));

        let mut stream = stream::Stream::new();
        for name in items() {
            stream
                .add(stream::NewId::Auto, [(name, name)].into_iter(), Default::default(), 1)
                .expect("there are more ids");
        }
        check(stream, |stream| format!("{:?}", stream.nodes().collect::<Vec<_>>()));
    }
}
