//! Flags and batons under a model checker. [loom] runs each test in every interleaving of its threads, and lets each load
//! return every value that the memory model allows.
//!
//! A ring is reduced to its tail, which is stored with Release and loaded with Acquire as in the runtime's `spsc.rs`. An owner
//! sleeps, wakes at any moment without a cause, takes a turn and sleeps again. In the end:
//!
//! 1. No message waits for a sleeper that nobody wakes, and the flag of such a sleeper is up.
//! 2. No flag was up while its owner had the state. That no two threads have one state follows from the types.
//!
//! [loom]: https://docs.rs/loom
use cross_core::baton::{Batons, Flags, HelpedTurn, Published, Sleeper};
use loom::sync::atomic::AtomicUsize;
use loom::sync::atomic::Ordering::{Acquire, Release};
use loom::thread;
use std::sync::Arc;

/// Cores 0 and 1 sleep. The senders are awake, and need no flag.
const SLEEPERS: usize = 2;
const SENDERS: usize = 2;

/// The tails of the rings to each sleeper: one from each sender, and the last from the other sleeper.
type Tails = [[AtomicUsize; SENDERS + 1]; SLEEPERS];

struct Core {
    number: usize,
    tails: Arc<Tails>,
    heads: [usize; SENDERS + 1],
    /// Whether a message of a sender goes on to the other sleeper.
    forwards: bool,
}

impl Core {
    fn turn(&mut self) -> Published {
        let tails = self.tails[self.number].each_ref().map(|tail| tail.load(Acquire));
        let is_new = tails[..SENDERS] != self.heads[..SENDERS];
        self.heads = tails;
        if !(is_new && self.forwards) {
            return Published::default();
        }
        let other = 1 - self.number;
        self.tails[other][SENDERS].store(tails[..SENDERS].iter().sum(), Release);
        Published { asked: 1 << other, answered: 0 }
    }
}

impl Sleeper for Core {
    fn take_helped_turn(&mut self) -> HelpedTurn {
        HelpedTurn { published: self.turn(), needs_owner: false }
    }

    fn has_messages(&self) -> bool {
        self.tails[self.number].iter().zip(self.heads).any(|(tail, head)| tail.load(Acquire) != head)
    }
}

struct Node {
    flags: Arc<Flags>,
    batons: Batons<Core>,
    tails: Arc<Tails>,
}

impl Node {
    fn asleep(forwards: bool) -> Node {
        let (flags, tails) = (Arc::new(Flags::new(SLEEPERS)), Arc::<Tails>::default());
        let batons = Batons::new(Arc::clone(&flags));
        for number in 0..SLEEPERS {
            let core = Core { number, tails: Arc::clone(&tails), heads: [0; SENDERS + 1], forwards };
            assert!(batons.put_down(number, Box::new(core)).is_ok());
        }
        Node { flags, batons, tails }
    }

    /// Sends a message. Returns the cores that the sender wakes.
    fn send(&self, from: usize, to: usize, helps: bool) -> u64 {
        self.tails[to][from].store(1, Release);
        self.batons.attend(Published { asked: 1 << to, answered: 0 }, || helps)
    }

    /// Lets an owner wake, take a turn and sleep again. Returns the cores that it wakes, and itself if it stays awake.
    fn wake(&self, number: usize) -> u64 {
        let mut core = self.batons.pick_up(number);
        assert_eq!(self.flags.asleep() & 1 << number, 0, "the flag is up while the owner runs");
        let woken = self.batons.attend(core.turn(), || true);
        woken | u64::from(self.batons.put_down(number, core).is_err()) << number
    }
}

type Program = fn(&Node) -> u64;

/// Runs each program on a thread, with at most three preemptions in a run.
fn explore(forwards: bool, programs: &'static [Program]) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(Some(3));
    builder.check(move || {
        let node = Arc::new(Node::asleep(forwards));
        let start = |&program: &Program| {
            let node = Arc::clone(&node);
            thread::spawn(move || program(&node))
        };
        let threads: Vec<_> = programs[1..].iter().map(start).collect();
        let first = programs[0](&node);
        let awake = threads.into_iter().fold(first, |awake, thread| awake | thread.join().expect("no panic"));
        for core in (0..SLEEPERS).filter(|core| awake & 1 << core == 0) {
            assert_eq!(
                node.batons.look_at(core, Core::has_messages),
                Some(false),
                "core {core} sleeps on a message"
            );
            assert_ne!(node.flags.asleep() & 1 << core, 0, "nobody would wake core {core}");
        }
    });
}

#[test]
fn two_helpers_leave_no_message_with_a_sleeper() {
    explore(false, &[|node| node.send(0, 0, true), |node| node.send(1, 0, true)]);
}

#[test]
fn an_owner_wakes_at_any_moment_beside_two_helpers() {
    explore(false, &[|node| node.wake(0), |node| node.send(0, 0, true), |node| node.send(1, 0, true)]);
}

#[test]
fn an_owner_wakes_at_any_moment_beside_a_helper_and_a_sender_that_wakes() {
    explore(false, &[|node| node.wake(0), |node| node.send(0, 0, true), |node| node.send(1, 0, false)]);
}

#[test]
fn messages_that_cross_between_two_sleepers_arrive() {
    explore(true, &[|node| node.send(0, 0, true), |node| node.send(1, 1, true)]);
    explore(true, &[|node| node.wake(1), |node| node.send(0, 0, true)]);
}
