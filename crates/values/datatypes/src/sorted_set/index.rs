//! The index of a large sorted set: for each member, a part of its hash and the address of its record.
//!
//! ```text
//!     cell     hash 27 bits | number of the leaf 27 bits | place of the record in the leaf 10 bits
//!     run      some hundred cells in the order of their hashes, which all begin with the same bits
//!     index    pages of 256 runs;  n runs, half <= n < 2 half, half a power of two
//! ```
//!
//! Hashes are spread evenly, so the place of a hash in its run is nearly known before the run is read: a look-up waits for
//! memory once for the cell, and once for the record. Only the record tells whether it has the member that is looked for.
//!
//! This is linear hashing, as in [`crate::dict`]: when runs are too long on average, the next run in turn is cut in two by
//! one more bit of the hash, and when they are too short, the last one is joined to the run that it was cut from. So every
//! step of growth and shrinkage touches two runs of about a kilobyte.
//!
//! Cursors. Runs and cells are in the order of hashes, so a hash is a cursor that stays valid through all changes: a
//! member that is there from the first to the last call of [`Index::scan`] is shown.
//!
//! 1. Cells of one hash are in any order.
//! 2. All sets of a node have the same seed, so a scan goes on where a key is replaced meanwhile. But a set that is filled in
//!    the order of another one's cursor puts its first members into the same run. A run that is far too long is cut before
//!    its turn.

use super::leaves::LeafId;
use crate::SCAN_GRAIN_BITS;
use crate::footprint::allocated;
use crate::repack::Repacking;

/// The bits of a hash that a cell has. With a hundred million members, every second look-up reads a record in vain.
const HASH_BITS: u32 = 27;
const ADDRESS_BITS: u32 = u64::BITS - HASH_BITS;
/// The bits of an address for the place in the leaf, which is even and below 2048.
const PLACE_BITS: u32 = 10;
/// Runs of a page.
const PAGE: usize = 256;
/// A run is cut when the runs have more cells than this on average.
const CELLS_SPLIT: usize = 96;
/// Runs are joined when they have fewer than so many eighths of that on average.
const JOIN_EIGHTHS: usize = 5;
/// Two runs with more cells than this are not joined. Clients often remove the members that a scan shows, which empties
/// runs in the order of hashes while the others are still full.
const CELLS_MOST: usize = 4 * CELLS_SPLIT;
/// One removal joins so many runs at most: enough to make up for joins that were put off.
const JOINS_MOST: usize = 8;
/// A run with more cells than this is no accident: see rule 2.
const HUGE: usize = 10 * CELLS_SPLIT;
/// How many cuts follow an insertion into such a run.
const SPLITS_MOST: usize = 4;
/// How many cells a search reads one by one before it halves the rest.
const STEPS: usize = 16;

type Run = Vec<u64>;

/// The first bits of a member's hash, as many as a cell has. They are the highest ones, and the others are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Hash(u32);

impl Hash {
    #[inline]
    pub fn new(hash: u64) -> Hash {
        Hash((hash >> ADDRESS_BITS << (32 - HASH_BITS)) as u32)
    }
}

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Address(u64);

impl Address {
    #[inline]
    pub fn new(LeafId(leaf): LeafId, place: u16) -> Address {
        Address(u64::from(leaf) << PLACE_BITS | u64::from(place / 2))
    }

    #[inline]
    pub fn leaf(self) -> LeafId {
        LeafId((self.0 >> PLACE_BITS) as u32)
    }

    #[inline]
    pub fn place(self) -> u16 {
        (self.0 as u16 & ((1 << PLACE_BITS) - 1)) * 2
    }
}

/// A record that has another address than before.
#[derive(Clone, Copy, Debug)]
pub(super) struct Move {
    pub hash: Hash,
    pub from: Address,
    pub to: Address,
}

/// The addresses of records by hash of the member.
pub(super) struct Index {
    pages: Vec<Vec<Run>>,
    runs: usize,
    len: usize,
    /// The cells for which all runs have room.
    room: usize,
}

#[inline]
fn cell(Hash(hash): Hash, Address(address): Address) -> u64 {
    u64::from(hash) << 32 | address
}

#[inline]
fn hash_of(cell: u64) -> Hash {
    Hash::new(cell)
}

#[inline]
fn address_of(cell: u64) -> Address {
    Address(cell & ((1 << ADDRESS_BITS) - 1))
}

/// Returns the size of the block for so many bytes.
fn block_size(bytes: usize) -> usize {
    allocated(bytes.max(64))
}

/// Returns the place of the first cell whose hash is not below `hash`. The hashes of the run have their first `depth` bits
/// in common.
#[inline]
fn place_of(run: &[u64], depth: u32, hash: Hash) -> usize {
    let wanted = cell(hash, Address(0));
    let near = guess(run, depth, hash);
    let end = (near + STEPS).min(run.len());
    match run[near..end].iter().position(|&cell| cell >= wanted) {
        Some(0) => (),
        Some(ahead) => return near + ahead,
        None => return end + run[end..].partition_point(|&cell| cell < wanted),
    }
    let from = near.saturating_sub(STEPS);
    match run[from..near].iter().rposition(|&cell| cell < wanted) {
        Some(behind) => from + behind + 1,
        None => run[..from].partition_point(|&cell| cell < wanted),
    }
}

/// Returns the place at which a hash would be if the hashes of the run were spread perfectly.
#[inline]
fn guess(run: &[u64], depth: u32, Hash(hash): Hash) -> usize {
    ((u64::from(hash << depth) * run.len() as u64) >> 32) as usize
}

/// Makes room for one more cell, in a block of a size that allocators have.
fn reserve(run: &mut Run) {
    if run.len() == run.capacity() {
        let bytes = block_size((run.len() + 1) * size_of::<u64>());
        run.reserve_exact(bytes / size_of::<u64>() - run.len());
    }
}

/// Gives memory back if much of it is free.
fn give_back(run: &mut Run) {
    let fitting = block_size((run.len() + run.len() / 8) * size_of::<u64>()) / size_of::<u64>();
    if fitting < run.capacity() {
        run.shrink_to(fitting);
    }
}

impl Index {
    pub fn new() -> Index {
        Index { pages: vec![vec![Run::new()]], runs: 1, len: 0, room: 0 }
    }

    /// Returns the number of members.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the bytes of heap in use.
    pub fn memory(&self) -> usize {
        let runs = match self.pages.last() {
            Some(last) => (self.pages.len() - 1) * PAGE + last.capacity(),
            None => 0,
        };
        self.room * size_of::<u64>() + runs * size_of::<Run>() + self.pages.capacity() * size_of::<Vec<Run>>()
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.each(&mut self.pages, |page, repacking| {
            repacking.block(page);
            repacking.each(page, |run, repacking| repacking.block(run));
        });
    }

    /// Returns the addresses of members with this hash.
    #[inline]
    pub fn addresses(&self, hash: Hash) -> impl Iterator<Item = Address> + '_ {
        let address = self.run_of(hash);
        let run = self.run(address);
        let place = place_of(run, self.depth(address), hash);
        run[place..].iter().take_while(move |&&cell| hash_of(cell) == hash).map(|&cell| address_of(cell))
    }

    /// Adds a member.
    pub fn insert(&mut self, hash: Hash, address: Address) {
        let own = self.run_of(hash);
        let depth = self.depth(own);
        self.edit(own, |run| {
            reserve(run);
            run.insert(place_of(run, depth, hash), cell(hash, address));
        });
        self.len += 1;
        if self.len > self.runs * CELLS_SPLIT {
            self.split();
        } else if self.run(own).len() > HUGE && self.runs < self.len {
            (0..SPLITS_MOST).for_each(|_| self.split());
        }
    }

    /// Removes a member, which must be there.
    pub fn remove(&mut self, hash: Hash, address: Address) {
        let (own, place) = self.find(hash, address);
        self.edit(own, |run| {
            run.remove(place);
            give_back(run);
        });
        self.len -= 1;
        for _ in 0..JOINS_MOST {
            let sparse = self.runs > 1 && self.len * 8 < self.runs * CELLS_SPLIT * JOIN_EIGHTHS;
            if !sparse || !self.join() {
                return;
            }
        }
    }

    /// Stores the new addresses of some members.
    pub fn redirect(&mut self, moves: &[Move]) {
        // The cells are far apart. The first pass only reads, so that the processor fetches many of them at once.
        let read = moves.iter().fold(0, |sum, moved| {
            let own = self.run_of(moved.hash);
            let run = self.run(own);
            sum ^ run.get(guess(run, self.depth(own), moved.hash)).copied().unwrap_or(0)
        });
        std::hint::black_box(read);
        for &Move { hash, from, to } in moves {
            let (own, place) = self.find(hash, from);
            self.pages[own / PAGE][own % PAGE][place] = cell(hash, to);
        }
    }

    /// Adds the addresses of about `count` members from a cursor on to `found`, and returns the cursor at which to go on, which
    /// is zero at the end. Members whose hashes differ only in the last [`SCAN_GRAIN_BITS`] come together.
    pub fn scan(&self, cursor: u64, count: usize, found: &mut Vec<Address>) -> u64 {
        let enough = found.len() + count.max(1);
        let (mut next, mut last, mut runs_left) = (cursor, None, count.max(1).saturating_mul(10));
        // The walk also ends if it comes to many empty runs, which take time, too.
        while runs_left > 0 || next.trailing_zeros() < SCAN_GRAIN_BITS {
            let Ok(hash) = u32::try_from(next) else { break };
            let hash = Hash::new(u64::from(hash) << 32);
            let own = self.run_of(hash);
            let (run, depth) = (self.run(own), self.depth(own));
            for &cell in &run[place_of(run, depth, hash)..] {
                let grain = hash_of(cell).0 >> SCAN_GRAIN_BITS;
                if found.len() >= enough && last != Some(grain) {
                    return u64::from(grain << SCAN_GRAIN_BITS);
                }
                last = Some(grain);
                found.push(address_of(cell));
            }
            let width = 1 << (32 - depth);
            next = (next & !(width - 1)) + width;
            runs_left = runs_left.saturating_sub(1);
        }
        if next >> 32 == 0 { next } else { 0 }
    }

    /// Passes the places in memory to `fetch` at which look-ups of these hashes begin.
    pub fn prefetch(&self, hashes: &[Hash], fetch: impl Fn(*const u8)) {
        let runs = || hashes.iter().map(|&hash| (hash, self.run_of(hash)));
        runs().for_each(|(_, own)| fetch(std::ptr::from_ref(self.run(own)).cast()));
        runs().for_each(|(hash, own)| {
            let run = self.run(own);
            let near = run[guess(run, self.depth(own), hash)..].as_ptr();
            // The cell is at most a few cells away in either direction.
            fetch(near.wrapping_sub(4).cast());
            fetch(near.wrapping_add(4).cast());
        });
    }

    /// Frees up to `steps` blocks of memory. Returns whether nothing is left. After the first call the index can be used for
    /// nothing else.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        for _ in 0..steps {
            let Some(page) = self.pages.last_mut() else { break };
            match page.pop() {
                Some(run) => self.room -= run.capacity(),
                None => drop(self.pages.pop()),
            }
        }
        self.len = 0;
        self.pages.is_empty()
    }

    #[inline]
    fn run(&self, address: usize) -> &Run {
        &self.pages[address / PAGE][address % PAGE]
    }

    /// Returns the number of the run for a hash: its first bits, the first one lowest.
    #[inline]
    fn run_of(&self, Hash(hash): Hash) -> usize {
        let mask = self.runs.next_power_of_two() - 1;
        let address = hash.reverse_bits() as usize & mask;
        if address < self.runs { address } else { address & (mask >> 1) }
    }

    /// Returns the greatest power of two that is not above `runs`.
    #[inline]
    fn half(&self) -> usize {
        1 << self.runs.ilog2()
    }

    /// Returns how many bits of the hash lead to a run.
    #[inline]
    fn depth(&self, address: usize) -> u32 {
        let half = self.half();
        half.ilog2() + u32::from(address >= half || address < self.runs - half)
    }

    /// Returns the run and the place of a cell, which must be there.
    #[inline]
    fn find(&self, hash: Hash, address: Address) -> (usize, usize) {
        let own = self.run_of(hash);
        let run = self.run(own);
        let wanted = cell(hash, address);
        let first = place_of(run, self.depth(own), hash);
        let behind = run[first..].iter().position(|&cell| cell == wanted);
        (own, first + behind.expect("every member has a cell"))
    }

    /// Changes a run, and counts its room.
    #[inline]
    fn edit(&mut self, address: usize, change: impl FnOnce(&mut Run)) {
        let run = &mut self.pages[address / PAGE][address % PAGE];
        let old = run.capacity();
        change(run);
        self.room = self.room - old + run.capacity();
    }

    /// Cuts the run whose turn it is.
    fn split(&mut self) {
        let half = self.half();
        let from = self.runs - half;
        assert!(self.runs < 1 << HASH_BITS, "a sorted set has less than ten billion members");
        let bit = 1 << (63 - half.ilog2());
        let mut upper = Run::new();
        self.edit(from, |run| {
            upper = run.split_off(run.partition_point(|cell| cell & bit == 0));
            give_back(run);
        });
        if self.pages.last().is_none_or(|page| page.len() == PAGE) {
            self.pages.push(Vec::new());
        }
        let page = self.pages.last_mut().expect("there is a page");
        if page.len() == page.capacity() {
            page.reserve_exact(page.len().max(2));
        }
        self.room += upper.capacity();
        page.push(upper);
        self.runs += 1;
    }

    /// Joins the last run to the one that it was cut from, unless the result would be too long. Returns whether it did.
    fn join(&mut self) -> bool {
        let from = self.runs - 1;
        let to = from - (1 << from.ilog2());
        if self.run(from).len() + self.run(to).len() > CELLS_MOST {
            return false;
        }
        let page = self.pages.last_mut().expect("there is a page");
        let upper = page.pop().expect("no page is empty");
        if page.is_empty() {
            self.pages.pop();
        }
        self.runs -= 1;
        self.room -= upper.capacity();
        self.edit(to, |run| {
            run.reserve_exact(upper.len());
            run.extend_from_slice(&upper);
        });
        true
    }

    /// Checks that all cells are where their hashes lead to, and in order.
    pub fn check(&self) {
        let runs = || self.pages.iter().flatten().enumerate();
        assert_eq!(runs().count(), self.runs);
        assert_eq!(runs().map(|(_, run)| run.len()).sum::<usize>(), self.len);
        assert_eq!(runs().map(|(_, run)| run.capacity()).sum::<usize>(), self.room);
        for (address, run) in runs() {
            assert!(run.iter().all(|&cell| self.run_of(hash_of(cell)) == address));
            assert!(run.windows(2).all(|two| hash_of(two[0]).0 <= hash_of(two[1]).0));
        }
    }
}

impl Clone for Index {
    fn clone(&self) -> Index {
        let pages = self.pages.clone();
        // The runs of the copy have no spare room, so it is summed up anew.
        let room = pages.iter().flatten().map(Run::capacity).sum();
        Index { pages, room, runs: self.runs, len: self.len }
    }
}
