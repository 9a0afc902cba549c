//! The order under a model checker. [loom] runs each test in every interleaving of its threads, and lets each load
//! return every value that the memory model allows.
//!
//! ```text
//!     owner:     store the tails of the rings --> enter --.
//!     follower:  order.now() -----------------------------+--> load the tails --> ask for places --> do what is due
//!     changer:   order.draw() ----------------------------'
//! ```
//!
//! A ring is reduced to its tail, which is stored with Release and loaded with Acquire as in the runtime's `spsc.rs`.
//! The threads share nothing else but the order and the stamps, so nothing orders them that does not order the cores of
//! a node. Each run ends with these checks:
//!
//! 1. A core never finds a share whose place is below the place that it has passed ([`Core::catch_up`]).
//! 2. All cores of an entry see the same place, and each does its shares in ascending places. So two entries have the
//!    same order on all cores if at least one of them writes. Two that only read may share a place, because their order
//!    makes no difference.
//! 3. Each number belongs to one entry or one change, or was reported to `refused` once.
//!
//! Tests with two threads are searched completely. Those with three would take minutes, so loom interrupts a running
//! thread only three or four times in a run. `LOOM_MAX_PREEMPTIONS=5 make model` searches further.
//!
//! Loom runs each thread in the order of its program, so it never shows a store before a load that precedes it. Only
//! the refusals of a stamp depend on that; the comment at [`Stamp`] says why they are right.
//!
//! [loom]: https://docs.rs/loom
use std::sync::Arc;

use cross_core::order::{Order, Place, Stamp};
use loom::sync::atomic::Ordering::{Acquire, Release};
use loom::sync::atomic::{AtomicBool, AtomicUsize};
use loom::thread;

/// Work that concerns several cores.
struct Entry {
    owner: usize,
    others: &'static [usize],
    writes: bool,
    stamp: Stamp,
}

/// One of the functions [`write`] and [`read`].
type Kind = fn(usize, &'static [usize]) -> Entry;

fn write(owner: usize, others: &'static [usize]) -> Entry {
    Entry { owner, others, writes: true, stamp: Stamp::default() }
}

fn read(owner: usize, others: &'static [usize]) -> Entry {
    Entry { owner, others, writes: false, stamp: Stamp::default() }
}

/// The shares that one core gives to another, as indexes of entries. The first `tail` of them are published.
struct Ring {
    from: usize,
    to: usize,
    shares: Vec<usize>,
    tail: AtomicUsize,
}

/// The state that all cores share.
struct Node {
    order: Order,
    entries: Vec<Entry>,
    rings: Vec<Ring>,
    /// Whether one core has told another about its work by a way outside of the order, for example through a client.
    told: AtomicBool,
}

impl Node {
    fn new(cores: usize, entries: Vec<Entry>) -> Node {
        let mut rings = Vec::new();
        for (from, to) in (0..cores).flat_map(|from| (0..cores).map(move |to| (from, to))) {
            let concerned = |&at: &usize| entries[at].owner == from && entries[at].others.contains(&to);
            let shares: Vec<usize> = (0..entries.len()).filter(concerned).collect();
            if !shares.is_empty() {
                rings.push(Ring { from, to, shares, tail: AtomicUsize::new(0) });
            }
        }
        Node { order: Order::new(0), entries, rings, told: AtomicBool::new(false) }
    }
}

/// The work that a core did at a place: its share of an entry, or a change of its own.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Deed {
    Share(usize),
    Change,
}

/// One core, with the state that belongs to it alone.
struct Core {
    node: Arc<Node>,
    id: usize,
    /// How many shares the core has taken from each ring.
    heads: Vec<usize>,
    /// Shares that the core has taken and not done yet.
    waiting: Vec<usize>,
    /// No share may turn up below this place.
    passed: Place,
    done: Vec<(Place, Deed)>,
    /// Numbers that the core drew and could not use.
    refused: Vec<u64>,
}

impl Core {
    fn new(node: &Arc<Node>, id: usize) -> Core {
        let (heads, passed) = (vec![0; node.rings.len()], Place::behind(0));
        Core { node: node.clone(), id, heads, waiting: vec![], passed, done: vec![], refused: vec![] }
    }

    /// Publishes the shares of an entry, gives the entry its place, and does this core's own share after all earlier
    /// ones.
    fn enter(&mut self, at: usize) {
        let node = self.node.clone();
        for ring in node.rings.iter().filter(|ring| ring.from == self.id) {
            if let Some(index) = ring.shares.iter().position(|&share| share == at) {
                ring.tail.store(index + 1, Release);
            }
        }
        let Entry { stamp, writes, .. } = &node.entries[at];
        let place = stamp.enter(&node.order, *writes, |number| self.refused.push(number));
        self.catch_up(place, |share| share < place);
        self.done.push((place, Deed::Share(at)));
    }

    /// Makes a change that concerns this core only.
    fn change(&mut self) {
        let place = Place::of(self.node.order.draw());
        self.catch_up(place, |share| share < place);
        self.done.push((place, Deed::Change));
    }

    /// Does all shares that have a place up to now.
    fn follow(&mut self) {
        let last = Place::behind(self.node.order.now());
        self.catch_up(last, |share| share <= last);
    }

    /// Takes all published shares out of the rings.
    fn take(&mut self) {
        for (ring, head) in self.node.rings.iter().zip(&mut self.heads) {
            if ring.to == self.id {
                let tail = ring.tail.load(Acquire);
                self.waiting.extend(&ring.shares[*head..tail]);
                *head = tail;
            }
        }
    }

    /// Takes all published shares, does those that are due, the lowest place first, and keeps the others.
    fn catch_up(&mut self, until: Place, due: impl Fn(Place) -> bool) {
        self.take();
        let mut ready = Vec::new();
        self.waiting.retain(|&at| {
            let Some(place) = self.node.entries[at].stamp.place() else { return true };
            assert!(place >= self.passed, "core {} passed {:?} and finds {place:?}", self.id, self.passed);
            if due(place) {
                ready.push((place, Deed::Share(at)));
            }
            !due(place)
        });
        ready.sort_by_key(|&(place, _)| place);
        self.done.extend(ready);
        self.passed = until;
    }

    /// Returns the work that the core did before its share of this entry, or `None` if it has not done that share.
    fn before(&self, at: usize) -> Option<&[(Place, Deed)]> {
        let position = self.done.iter().position(|&(_, deed)| deed == Deed::Share(at))?;
        Some(&self.done[..position])
    }
}

/// Runs a program on each core, the first of them on this thread. Then lets all finish, and checks what they did.
fn run(entries: Vec<Entry>, programs: &[fn(&mut Core)]) -> Vec<Core> {
    let node = Arc::new(Node::new(programs.len(), entries));
    let start = |id: usize| {
        let (mut core, program) = (Core::new(&node, id), programs[id]);
        move || {
            program(&mut core);
            core
        }
    };
    let threads: Vec<_> = (1..programs.len()).map(|id| thread::spawn(start(id))).collect();
    let mut cores = vec![start(0)()];
    cores.extend(threads.into_iter().map(|thread| thread.join().expect("no core panics")));
    cores.iter_mut().for_each(Core::follow);
    check(&node, &cores);
    cores
}

fn check(node: &Node, cores: &[Core]) {
    let mut numbers = Vec::new();
    for Core { id, done, refused, .. } in cores {
        assert!(done.is_sorted_by_key(|&(place, _)| place), "core {id} leaves the order: {done:?}");
        let changes = done.iter().filter(|&&(_, deed)| deed == Deed::Change);
        numbers.extend(changes.map(|&(place, _)| place.number()).chain(refused.iter().copied()));
    }
    for (at, entry) in node.entries.iter().enumerate() {
        let place = entry.stamp.place().expect("it was entered");
        for &id in entry.others.iter().chain([&entry.owner]) {
            let shares = cores[id].done.iter().filter(|&&(_, deed)| deed == Deed::Share(at));
            assert!(
                shares.map(|&(place, _)| place).eq([place]),
                "core {id} did its share once, at {place:?}"
            );
        }
        numbers.extend(entry.writes.then_some(place.number()));
    }
    numbers.sort_unstable();
    assert!(numbers.iter().copied().eq(1..=node.order.now()), "each number is used once: {numbers:?}");
}

/// Runs a test in all interleavings, or in those with at most this many preemptions.
fn explore(preemptions: Option<usize>, test: impl Fn() + Send + Sync + 'static) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(preemptions);
    builder.check(test);
}

#[test]
fn two_owners_agree() {
    let pairs: [(Kind, Kind); 3] = [(write, write), (write, read), (read, read)];
    for (first, second) in pairs {
        explore(None, move || {
            run(vec![first(0, &[1]), second(1, &[0])], &[|core| core.enter(0), |core| core.enter(1)]);
        });
    }
}

#[test]
fn a_core_that_changes_its_own_keys_keeps_the_order() {
    let pairs: [(Kind, Kind); 2] = [(write, read), (read, write)];
    for (first, second) in pairs {
        explore(None, move || {
            run(
                vec![first(0, &[1]), second(0, &[1])],
                &[
                    |core| {
                        core.enter(0);
                        core.enter(1);
                    },
                    |core| {
                        core.follow();
                        core.change();
                    },
                ],
            );
        });
    }
}

#[test]
fn a_third_core_agrees_with_two_owners() {
    let pairs: [(Kind, Kind); 2] = [(write, write), (write, read)];
    for (first, second) in pairs {
        explore(Some(3), move || {
            run(
                vec![first(0, &[1, 2]), second(1, &[0, 2])],
                &[|core| core.enter(0), |core| core.enter(1), |core| core.follow()],
            );
        });
    }
}

/// Core 1 does its share and tells core 2. Core 2 then finds its own share and all shares before it: by check 1 none of
/// them appears later.
#[test]
fn what_was_seen_done_is_found() {
    for kind in [write, read] {
        explore(Some(4), move || {
            run(
                vec![kind(0, &[1, 2]), write(1, &[2])],
                &[
                    |core| core.enter(0),
                    |core| {
                        core.enter(1);
                        core.follow();
                        core.node.told.store(core.before(0).is_some(), Release);
                    },
                    |core| {
                        if core.node.told.load(Acquire) {
                            core.follow();
                            assert!(core.before(0).is_some(), "the entry was done before this core looked");
                        }
                    },
                ],
            );
        });
    }
}

/// Core 2 changes its key only after it has heard that core 1 has changed its own. Core 0 reads both.
#[test]
fn a_read_never_sees_the_second_write_without_the_first() {
    explore(Some(4), || {
        let cores = run(
            vec![read(0, &[1, 2])],
            &[
                |core| core.enter(0),
                |core| {
                    core.change();
                    core.node.told.store(true, Release);
                },
                |core| {
                    if core.node.told.load(Acquire) {
                        core.change();
                    }
                },
            ],
        );
        let saw = |id: usize| {
            let before = cores[id].before(0).expect("all shares are done");
            before.iter().any(|&(_, deed)| deed == Deed::Change)
        };
        assert!(saw(1) || !saw(2), "the read saw the second write without the first");
    });
}
