//! Defragmentation: moves blocks together that deletions left scattered, and gives emptied pages back to the system.
//!
//! ```text
//!     idle --too much unused memory--> survey pages --> choose the sparsest --> walk all tables, move their blocks
//!      ^                                                                               |
//!      '------- trim: unmap what is empty <------- end the evacuation <----------------'
//! ```
//!
//! One pointer leads to a record and one reference to a segment, so the walk can move each when it meets it. The
//! walk looks at every record once and moves those in chosen pages to the fullest pages. Records that lie in pages of
//! other slices are moved to their own slice's pages on the way (rule R11). Each slice has rounds of its own, which move with it.
//!
//! 1. A step is bounded: one segment, or a few chunks, at a time.
//! 2. A round that gained little is not repeated before more memory is unused.
//! 3. Boxed values lie in pages of the general allocator. When it wastes much, a round moves their blocks, too
//!    ([`Defragmenter::repack`]). A large value takes many steps.

use crate::database::{Database, GROUP};
use crate::keyspace::Moves;
use crate::memory::{Arena, MAX_SLAB, Memory};
use crate::place::{Place, hash};
use crate::table::MOVED_IN_A_STEP;
use crate::value::Progress;
use datatypes::repack::{IsSparse, Repacking};
use slot::{SLOT_COUNT, Slot};

/// Chunks that one call looks at, except while it walks the tables.
const CHUNKS: usize = 64;
/// The cost of giving a page of 64 KB back, in steps: the kernel takes some 5 microseconds.
const TRIM_COST: usize = 100;
/// Pages are counted by how full they are, in this many levels.
const LEVELS: usize = 64;

/// The cost of finding a boxed value again, in steps.
const FIND_COST: usize = 4;

/// Rounds for large records that are left out at most, where they gain nothing.
const MOST_SKIPPED: u32 = 120;

/// The rounds of a core's slices. One slice after the other gets the steps.
pub(crate) struct Defragmenter {
    /// The rounds, in the order of their slices.
    rounds: Vec<Round>,
    /// The slices before this one have had their turn.
    next_slice: u8,
    /// The blocks that all rounds have looked at.
    pub moves: Moves,
}

/// The state of the rounds of one slice.
#[derive(Default)]
pub(crate) struct Round {
    slice: u8,
    /// The seed of the keys' hash.
    seed: u64,
    next: NextStep,
    /// The keys of one segment whose boxed values are still to be repacked, and how far the last one is.
    boxed: Vec<(usize, Place)>,
    repacking: Option<Repacking>,
    /// The bytes of boxed values that this round has moved, and what all of that has cost in bytes.
    repacked: (usize, usize),
    /// Unused bytes that the last round left behind.
    left: usize,
    /// The same for the bytes of free pages.
    idle_left: usize,
    /// For each class and level: how many records the pages hold, and for how many they have room.
    survey: Vec<[Occupied; LEVELS]>,
    /// For each class: which pages are to be evacuated.
    limits: Vec<Limit>,
    /// Chunks of the heaps that are to be evacuated.
    heap: Vec<usize>,
    /// Whether free pages are to be given back, however few they are.
    is_asked: bool,
    /// Whether the next round closes holes and gives memory back however little that gains, and whether this one does.
    wants_thorough: bool,
    is_thorough: bool,
    /// The blocks that this round has looked at.
    moves: Moves,
    /// Set if this round, and if the next one, moves large records out of sparse pages, too.
    sparse: Option<IsSparse>,
    repacks: Option<IsSparse>,
    /// How many calls of [`Defragmenter::repack`] are ignored after a round that gained little, and how many of them are
    /// left.
    skipped: u32,
    skips: u32,
}

#[derive(Default, Clone, Copy)]
struct Occupied {
    live: usize,
    room: usize,
}

/// Pages below `level` are evacuated, and those above it are not. Of the pages at `level`, as many are kept as hold
/// `room` records.
#[derive(Clone)]
struct Limit {
    level: usize,
    room: usize,
}

impl Limit {
    /// Returns whether a page is to be evacuated.
    fn chooses(&mut self, live: u16, capacity: u16) -> bool {
        let level = level(live, capacity);
        if level == self.level && self.room > 0 {
            self.room = self.room.saturating_sub(capacity.into());
            return false;
        }
        level <= self.level
    }
}

/// Returns how full a page is: 0 is empty, `LEVELS - 1` is full.
fn level(live: u16, capacity: u16) -> usize {
    usize::from(live) * (LEVELS - 1) / usize::from(capacity)
}

/// What a round does next. The numbers are those of the chunks at which it goes on.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum NextStep {
    #[default]
    BeginRound,
    Survey(usize),
    ChoosePages(usize),
    ChooseHeapChunks,
    MoveBlocks {
        db: usize,
        slot: usize,
        /// The hash prefix at which the walk goes on.
        at: u64,
    },
    EndEvacuation(usize),
    Trim,
}

/// The tables of all databases; `None` for a database that never had a key.
type Tables<'a> = &'a mut [Option<Box<Database>>];

impl Defragmenter {
    pub fn new(slice: u8, seed: u64) -> Defragmenter {
        Defragmenter {
            rounds: vec![Round { slice, seed, ..Round::default() }],
            next_slice: 0,
            moves: Moves::default(),
        }
    }

    /// Returns whether a round has begun and not ended.
    pub fn is_busy(&self) -> bool {
        self.rounds.iter().any(|round| round.next != NextStep::BeginRound)
    }

    /// Panics unless each of these slices has a round, and that round will end the evacuation of those that have one.
    pub fn check_invariants(&self, slices: u64, with_evacuation: u64) {
        assert!(self.rounds.iter().map(|round| round.slice).eq(slot::ones(slices)));
        for round in self.rounds.iter().filter(|round| with_evacuation >> round.slice & 1 == 1) {
            let is_outside =
                matches!(round.next, NextStep::BeginRound | NextStep::Survey(_) | NextStep::Trim);
            assert!(!is_outside, "slice {} has memory that nothing would use again", round.slice);
        }
    }

    fn position(&self, slice: u8) -> usize {
        self.rounds.partition_point(|round| round.slice < slice)
    }

    /// Takes out the round of a slice that leaves.
    pub fn leave(&mut self, slice: u8) -> Round {
        self.rounds.remove(self.position(slice))
    }

    /// Takes over the round of a slice that arrives.
    pub fn join(&mut self, round: Round) {
        self.rounds.insert(self.position(round.slice), round);
    }

    /// Has free pages given back, however few they are.
    pub fn ask_for_trim(&mut self) {
        self.rounds.iter_mut().for_each(|round| round.is_asked = true);
    }

    /// Has the next round give back all that it can: the keys have shrunk for good.
    pub fn ask_to_be_thorough(&mut self) {
        self.rounds.iter_mut().for_each(|round| (round.wants_thorough, round.is_asked) = (true, true));
    }

    /// Has the next round move large records out of the pages that are sparse. It is called again and again while the general
    /// allocator wastes much: after a round that gained little, most calls do nothing.
    pub fn repack(&mut self, is_sparse: IsSparse) {
        for round in &mut self.rounds {
            match round.skips {
                0 => round.repacks = Some(is_sparse),
                _ => round.skips -= 1,
            }
        }
    }

    /// Forgets that earlier rounds have gained little.
    pub fn skip_none(&mut self) {
        self.rounds.iter_mut().for_each(|round| (round.skipped, round.skips) = (0, 0));
    }

    /// Goes on with the round, as [`crate::Keyspace::defragment`] describes it.
    pub fn step(
        &mut self,
        memory: &mut Memory,
        tables: Tables<'_>,
        budget: usize,
        home: impl Fn(Slot) -> bool,
    ) -> Progress {
        let mut progress = Progress::default();
        let first = self.position(self.next_slice);
        for round in &mut self.rounds[first..] {
            (self.next_slice, progress.done) = (round.slice, false);
            while !progress.done {
                if progress.steps >= budget {
                    return progress;
                }
                self.moves += round.go_on(memory, tables, budget, &home, &mut progress);
            }
        }
        self.next_slice = 0;
        Progress { done: true, ..progress }
    }
}

impl Round {
    /// Takes one step, and returns the blocks that it has looked at.
    fn go_on(
        &mut self,
        memory: &mut Memory,
        tables: Tables<'_>,
        budget: usize,
        home: impl Fn(Slot) -> bool,
        progress: &mut Progress,
    ) -> Moves {
        let arena = memory.arena(self.slice);
        // Chunks cost steps because their page heads, or their blocks, are looked at.
        progress.steps += match self.next {
            NextStep::Survey(_) | NextStep::ChoosePages(_) | NextStep::EndEvacuation(_) => CHUNKS * 32,
            NextStep::ChooseHeapChunks => 1000,
            _ => 0,
        };
        match self.next {
            NextStep::BeginRound => progress.done = !self.begin(arena),
            NextStep::Survey(from) => self.survey(arena, from),
            NextStep::ChoosePages(from) => self.choose_pages(arena, from),
            NextStep::ChooseHeapChunks => match self.heap.pop() {
                Some(number) => {
                    let (heap, index) = arena.heap_chunk(number);
                    heap.set_evacuation(index, true)
                }
                None => self.next = NextStep::MoveBlocks { db: 0, slot: 0, at: 0 },
            },
            NextStep::MoveBlocks { .. } if !self.boxed.is_empty() => {
                return self.repack_value(memory, tables, budget, home, progress);
            }
            NextStep::MoveBlocks { db, slot, at } => {
                memory.sparse = self.sparse;
                let moves = self.move_blocks(memory, tables, (db, slot, at), budget, home, progress);
                self.moves += moves;
                return moves;
            }
            NextStep::EndEvacuation(from) => self.end_evacuation(arena, from),
            NextStep::Trim => match arena.trim_step(self.is_thorough) {
                Some(pages) => progress.steps += 1 + pages * TRIM_COST,
                None => {
                    if self.sparse.take().is_some() {
                        self.note_gain();
                    }
                    (self.left, self.idle_left) = (arena.fragmentation().1, arena.slab.idle());
                    if self.is_thorough {
                        memory.drop_spare();
                    }
                    self.next = NextStep::BeginRound;
                    progress.done = true;
                }
            },
        }
        Moves::default()
    }

    /// Starts a round if enough memory is unused. Returns whether there is something to do.
    fn begin(&mut self, arena: &mut Arena) -> bool {
        (self.sparse, self.is_thorough) = (self.repacks.take(), std::mem::take(&mut self.wants_thorough));
        (self.moves, self.repacked) = Default::default();
        let ((resident, unused), least) = (arena.fragmentation(), arena.least_unused());
        let grown = unused > self.left + self.left / 4 + least;
        // A round that ran while keys were being deleted left more behind than it had to. So `left` shrinks little by
        // little, and another round comes within seconds.
        self.left = unused.min(self.left - self.left / 512);
        // A round for large records walks over all keys anyway, so a smaller gain is worth it.
        let has_gain = match self.sparse {
            _ if self.is_thorough => unused > (least / 8).max(resident / 32),
            Some(_) => unused > least.max(resident / 32),
            None => grown && unused * 8 >= resident,
        };
        if !has_gain {
            if self.sparse.is_some() {
                self.next = NextStep::MoveBlocks { db: 0, slot: 0, at: 0 };
                return true;
            }
            // Where whole pages are free, as after FLUSHALL, nothing has to be moved.
            self.idle_left = self.idle_left.min(arena.slab.idle());
            let idle = arena.slab.idle() - self.idle_left;
            let is_asked = std::mem::take(&mut self.is_asked);
            let worth_it = is_asked || idle > least && idle * 8 > resident;
            if worth_it {
                self.next = NextStep::Trim;
            }
            return worth_it;
        }
        if arena.slab.is_small() {
            // Most classes have a single page, so their records move to new pages.
            self.limits = vec![Limit { level: LEVELS * 7 / 8, room: 0 }; MAX_SLAB / 8 + 1];
            self.next = NextStep::ChoosePages(0);
            return true;
        }
        self.survey = vec![[Occupied::default(); LEVELS]; MAX_SLAB / 8 + 1];
        self.next = NextStep::Survey(0);
        true
    }

    /// Decides after a round for large records how many are left out: more and more while they move less than one of a
    /// hundred keys, and next to nothing of boxed values.
    fn note_gain(&mut self) {
        let (moved, kept) = (self.moves.moved_keys, self.moves.kept_keys);
        let is_in_vain =
            moved * 100 <= kept && self.repacked.0 * 20 <= self.repacked.1 + kept as usize * MOVED_IN_A_STEP;
        self.skipped = if is_in_vain { (2 * self.skipped + 1).min(MOST_SKIPPED) } else { 0 };
        self.skips = self.skipped;
    }

    /// Counts how full the pages of each class are, and sets the limits after the last chunk.
    fn survey(&mut self, arena: &Arena, from: usize) {
        for index in from..from + CHUNKS {
            arena.slab.survey(index, |_, class, live, capacity| {
                let occupied = &mut self.survey[class][level(live, capacity)];
                occupied.live += usize::from(live);
                occupied.room += usize::from(capacity);
            });
        }
        self.next = NextStep::Survey(from + CHUNKS);
        if from + CHUNKS >= arena.slab.chunks() {
            self.limits = std::mem::take(&mut self.survey).iter().map(limit).collect();
            self.next = NextStep::ChoosePages(0);
        }
    }

    /// Starts to evacuate the sparsest pages of each class: as many as the fullest ones can take the records of.
    fn choose_pages(&mut self, arena: &mut Arena, from: usize) {
        let mut chosen = Vec::new();
        for index in from..from + CHUNKS {
            arena.slab.survey(index, |page, class, live, capacity| {
                if self.limits[class].chooses(live, capacity) {
                    chosen.push((page, class));
                }
            });
        }
        chosen.into_iter().for_each(|(page, class)| arena.slab.evacuate(page, class));
        self.next = NextStep::ChoosePages(from + CHUNKS);
        if from + CHUNKS >= arena.slab.chunks() {
            self.heap = arena.sparse_heap_chunks(self.is_thorough);
            self.next = NextStep::ChooseHeapChunks;
        }
    }

    /// Lets pages and chunks that could not be emptied be allocated from again. The numbers count the chunks of the
    /// slab first, then those of the heaps.
    fn end_evacuation(&mut self, arena: &mut Arena, from: usize) {
        let slab = arena.slab.chunks();
        let end = if from < slab { (from + CHUNKS).min(slab) } else { from + 1 };
        for index in from..end {
            match index.checked_sub(slab) {
                None => arena.slab.end_evacuation(index),
                Some(number) => {
                    let (heap, index) = arena.heap_chunk(number);
                    heap.set_evacuation(index, false)
                }
            }
        }
        // A chunk that the slab gets meanwhile moves the heaps' numbers up by one. It is not being evacuated, so
        // nothing is left out. No chunk goes meanwhile.
        self.next = match end >= slab + arena.heap_chunks() {
            true => NextStep::Trim,
            false => NextStep::EndEvacuation(end),
        };
    }

    /// Goes on with the last of the boxed values that the walk has met. One that is gone or away is left out.
    fn repack_value(
        &mut self,
        memory: &mut Memory,
        tables: Tables<'_>,
        budget: usize,
        home: impl Fn(Slot) -> bool,
        progress: &mut Progress,
    ) -> Moves {
        let (mut moves, mut is_over) = (Moves::default(), true);
        let (Some(&(db, place)), Some(is_sparse)) = (self.boxed.last(), self.sparse) else {
            unreachable!("the walk has met one")
        };
        let table = tables[db]
            .as_ref()
            .filter(|_| home(place.slot))
            .map(|database| &database.slots[place.slot.index()]);
        if let Some(record) = table
            .and_then(|table| table.find_if(place.hash, |record| hash(self.seed, record.key()) == place.hash))
        {
            let repacking = self.repacking.get_or_insert_with(|| Repacking::new(is_sparse));
            let bytes = (budget - progress.steps).saturating_mul(MOVED_IN_A_STEP);
            is_over =
                repacking.step(bytes, |repacking| record.repack_value(memory.of(place.slot), repacking));
            progress.steps += repacking.cost / MOVED_IN_A_STEP;
            self.repacked = (self.repacked.0 + repacking.moved, self.repacked.1 + repacking.cost);
            moves.count(repacking.moved > 0);
        }
        progress.steps += FIND_COST;
        if is_over {
            self.boxed.pop();
            self.repacking = None;
        }
        moves
    }

    /// Walks over the tables and moves blocks out of the chosen pages and chunks.
    fn move_blocks(
        &mut self,
        memory: &mut Memory,
        tables: Tables<'_>,
        (mut db, mut slot, mut at): (usize, usize, u64),
        budget: usize,
        home: impl Fn(Slot) -> bool,
        progress: &mut Progress,
    ) -> Moves {
        let mut moves = Moves::default();
        while progress.steps < budget && self.boxed.is_empty() {
            let Some(database) = tables.get_mut(db) else {
                self.next = NextStep::EndEvacuation(0);
                return moves;
            };
            let Some(database) = database else {
                (db, slot, at) = (db + 1, 0, 0);
                continue;
            };
            let number = Slot::new(slot as u16).expect("the walk stays below the number of slots");
            if memory.owner_for(number) != self.slice || database.groups[slot / GROUP] == 0 {
                // The walk passes the rest of the group.
                slot = slot / GROUP * GROUP + GROUP - 1;
            } else if let Some(table) =
                database.slots.get_mut(slot).filter(|table| table.keys > 0 && home(number))
            {
                let before = moves.moved;
                let (next, looked_at) = table.relocate(memory.of(number), at, &mut moves, |record| {
                    if self.sparse.is_some() {
                        self.boxed.push((db, Place { slot: number, hash: hash(self.seed, record.key()) }));
                    }
                });
                progress.steps += looked_at;
                progress.changed += (moves.moved - before) as usize;
                at = next;
                if next >> crate::cursor::PREFIX_BITS == 0 {
                    continue;
                }
            }
            progress.steps += 1;
            (slot, at) = (slot + 1, 0);
            if slot == SLOT_COUNT {
                (db, slot) = (db + 1, 0);
            }
        }
        self.next = NextStep::MoveBlocks { db, slot, at };
        moves
    }
}

/// Returns which pages of a class are to be evacuated: the fullest pages that have room for all records stay.
fn limit(levels: &[Occupied; LEVELS]) -> Limit {
    let live: usize = levels.iter().map(|level| level.live).sum();
    // A little more room than there are records, for new records that come meanwhile.
    let mut wanted = live + live / 32;
    for (level, occupied) in levels.iter().enumerate().rev() {
        // To evacuate a page that is nearly full costs more than it gains.
        if level < LEVELS * 9 / 10 && occupied.room >= wanted {
            return Limit { level, room: wanted };
        }
        wanted = wanted.saturating_sub(occupied.room);
    }
    Limit { level: 0, room: usize::MAX }
}
