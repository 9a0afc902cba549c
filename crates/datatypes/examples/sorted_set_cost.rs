//! Measures a large sorted set: bytes for each element beyond its member and score, and processor time for each operation.
//!
//!     cargo run --release -p ringslot-datatypes --example sorted_set_cost [elements]
//!
//! To compare two versions, build the program of each and run them in turn: the times of one machine differ by a tenth
//! from minute to minute.

use datatypes::sorted_set::{Conditions, Limits, SortedSet};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Returns the nanoseconds for which this thread has run on a processor.
fn processor_time() -> u64 {
    // The kernel brings the number up to date when the thread gives way.
    std::thread::yield_now();
    let status = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    status.split(' ').next().and_then(|time| time.parse().ok()).unwrap_or(0)
}

/// Returns the resident bytes of the process.
fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux has it");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    line.and_then(|kib| kib.trim().parse::<usize>().ok()).expect("a number") << 10
}

fn member(number: usize) -> [u8; 16] {
    let mut member = *b"member:000000000";
    let mut rest = number.wrapping_mul(0x9e37_79b1) % 1_000_000_007;
    for byte in member[7..].iter_mut().rev() {
        *byte = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    member
}

/// Prints the processor time that a call takes, on average over all numbers below `calls`.
fn time(name: &str, calls: usize, mut call: impl FnMut(usize)) {
    let start = processor_time();
    for number in 0..calls {
        call(number);
    }
    println!("    {name:<24} {:6.0} ns", (processor_time() - start) as f64 / calls as f64);
}

fn main() {
    let elements = std::env::args().nth(1).and_then(|number| number.parse().ok()).unwrap_or(1_000_000);
    let limits = Limits::with_seed(42);
    let all = Conditions::default();
    // Each operation meets the elements in an order of its own.
    let mixed = |number: usize, factor: usize| number.wrapping_mul(factor) % elements;
    let score = |number: usize| mixed(number, 7919) as f64;

    println!("{elements} members of 16 bytes");
    let before = resident();
    let mut set = SortedSet::new();
    time("ZADD, new", elements, |n| {
        set.add(&member(n), score(n), all, &limits).expect("a score");
    });
    let report = |name: &str, set: &SortedSet| {
        let SortedSet::Large(large) = set else { return };
        let each = |bytes: usize| bytes as f64 / set.len() as f64 - 24.0;
        let (counted, found) = (each(large.memory()), each(resident().saturating_sub(before)));
        println!("    {name:<24} {counted:6.1} bytes counted, {found:.1} resident");
    };
    report("overhead", &set);
    time("ZSCORE", elements, |n| {
        assert!(set.as_ref().score(&member(mixed(n, 7_368_787))).is_some());
    });
    time("ZSCORE, missing", elements, |n| {
        assert!(set.as_ref().score(&member(n + elements)).is_none());
    });
    time("ZRANK", elements, |n| {
        assert!(set.as_ref().rank(&member(mixed(n, 7_368_787))).is_some());
    });
    time("ZRANGE of 100", elements / 10, |n| {
        let from = mixed(n, 7_368_787);
        let bytes = set.as_ref().range(from..from + 100).fold(0, |sum, (member, score)| {
            sum + member.with_bytes(|bytes| usize::from(bytes[bytes.len() - 1])) + score as usize
        });
        assert!(bytes > 0);
    });
    time("ZSCAN, an element", elements, {
        let (mut cursor, mut shown) = (0, 0);
        let set = &set;
        move |n| {
            if shown <= n {
                cursor = set.as_ref().scan(cursor, 100, &mut |member, score| {
                    shown += usize::from(score >= 0.0 && member.len() == 16);
                });
            }
        }
    });
    time("ZADD, another score", elements, |n| {
        let score = mixed(n, 104_729) as f64 + 0.5;
        set.add(&member(mixed(n, 7_368_787)), score, all, &limits).expect("a score");
    });
    time("ZINCRBY 1", elements, |n| {
        set.increment(&member(mixed(n, 7_368_787)), 1.0, all, &limits).expect("a score");
    });
    report("overhead", &set);
    time("ZREM", elements / 2, |n| {
        assert!(set.remove(&member(mixed(n, 7_368_787))).is_some());
    });
    report("overhead with half of it", &set);
    time("ZPOPMIN", elements / 2, |_| {
        assert_eq!(set.remove_ranks(0..1, |_, _| ()), 1);
    });

    let mut set = SortedSet::new();
    time("ZADD, rising scores", elements, |n| {
        set.add(&member(n), n as f64, all, &limits).expect("a score");
    });
    report("overhead", &set);
    drop(set);

    let mut set = SortedSet::new();
    time("ZADD, one score", elements, |n| {
        set.add(&member(n), 0.0, all, &limits).expect("a score");
    });
    report("overhead", &set);
    time("COPY, an element", elements, {
        let set = &set;
        move |n| {
            if n == 0 {
                assert_eq!(set.clone().len(), elements);
            }
        }
    });
}
