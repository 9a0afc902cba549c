//! The sleep of a core under a model checker. [loom] runs each test in every interleaving of its threads, and lets each load
//! return every value that the memory model allows.
//!
//! A ring is reduced to its tail, which is stored with Release and loaded with Acquire as in the runtime's `spsc.rs`. The
//! receiver takes a turn, sleeps, wakes without a cause, and does both again. In the end:
//!
//! 1. No message waits for a sleeper that nobody wakes, and the flag of such a sleeper is up.
//! 2. One more turn finds every message.
//!
//! [loom]: https://docs.rs/loom
use cross_core::sleep::{Flags, Senders, cores_in};
use loom::sync::atomic::AtomicUsize;
use loom::sync::atomic::Ordering::{Acquire, Release};
use loom::thread;
use std::sync::Arc;

/// What two senders share with one receiver, which has flag 0.
struct Shared {
    flags: Flags,
    senders: Senders,
    tails: [AtomicUsize; 2],
}

impl Shared {
    /// Sends so many messages, one at a time. Returns how often the sender wakes the receiver.
    fn send(&self, from: usize, messages: usize) -> u64 {
        let send_one = |tail| {
            self.tails[from].store(tail, Release);
            self.senders.add(from);
            self.flags.take(1)
        };
        (1..=messages).map(send_one).sum()
    }

    /// Takes a turn of the receiver. Returns whether the receiver sleeps afterwards.
    fn turn(&self, heads: &mut [usize; 2]) -> bool {
        self.flags.lower(0);
        cores_in(self.senders.take()).for_each(|from| heads[from] = self.tails[from].load(Acquire));
        self.flags.raise(0, || !self.senders.is_empty())
    }
}

/// Lets each sender send its number of messages during so many turns, with at most three preemptions in a run.
fn explore(messages: [usize; 2], turns: u64) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(Some(3));
    builder.check(move || {
        let shared =
            Arc::new(Shared { flags: Flags::new(1), senders: Senders::default(), tails: Default::default() });
        let threads = [0, 1].map(|from| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || shared.send(from, messages[from]))
        });
        let (mut heads, mut sleeps) = ([0; 2], false);
        (0..turns).for_each(|_| sleeps = shared.turn(&mut heads));
        let wakes: u64 = threads.into_iter().map(|thread| thread.join().expect("no panic")).sum();
        assert!(wakes <= turns, "two senders wake the core from one sleep");
        if shared.flags.asleep(1) == 1 {
            assert_eq!(heads, messages, "the core sleeps on a message");
        } else {
            assert!(!sleeps || wakes > 0, "nobody would wake the core");
        }
        shared.turn(&mut heads);
        assert_eq!(heads, messages, "the word of the senders has lost one");
    });
}

#[test]
fn two_senders_leave_no_message_with_a_sleeper() {
    explore([1, 1], 1);
    explore([1, 1], 2);
}

#[test]
fn a_message_that_follows_another_one_is_found() {
    explore([2, 0], 2);
}
