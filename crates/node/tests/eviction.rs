//! `maxmemory` on many cores, and while they park and wake.

use crate::harness::Node;
use node::{Core, Elsewhere};

/// Returns a node into which more was written than fits.
fn full_cache(cores: u8) -> Node {
    let limit = ["--cluster-enabled", "no", "--maxmemory", "6mb", "--maxmemory-policy", "allkeys-lru"];
    let mut node = Node::started_with(cores, None, &limit);
    node.shares_memory = true;
    for n in 0..800 {
        assert_eq!(node.say(0, &[b"SET", format!("key:{n}").as_bytes(), &[b'v'; 8_000]]), "+OK");
        // The shell wakes the cores that have to evict.
        for core in 0..cores {
            for other in slot::ones(node.cores[usize::from(core)].take_need_of_others()) {
                node.turn(other, |_| ());
            }
        }
    }
    node
}

fn keys(node: &Node) -> usize {
    node.cores.iter().map(Core::keys).sum()
}

#[test]
fn a_small_cache_holds_as_many_keys_on_many_cores() {
    let [one, many] = [1, 16].map(|cores| keys(&full_cache(cores)));
    assert!((500..700).contains(&one) && one.abs_diff(many) < one / 20, "{one} and {many}");
}

#[test]
fn slices_that_move_change_no_count_and_evict_no_key() {
    let mut node = full_cache(8);
    let counts = |node: &Node| node.cores.iter().map(Core::counted_memory).collect::<Vec<_>>();
    let before = (keys(&node), counts(&node));
    for active in [1, 8, 3, 2] {
        node.turn(0, |core| core.set_wanted_cores(active));
        while node.step() {
            assert_eq!(counts(&node), before.1);
        }
        assert_eq!((node.cores[0].active_cores(), keys(&node)), (active, before.0));
    }
    assert_eq!(node.cores.iter().map(Core::used_memory).sum::<i64>(), before.1.iter().sum::<i64>());
}

#[test]
fn parked_cores_have_no_victims_and_are_not_woken() {
    let mut node = full_cache(4);
    node.turn(0, |core| core.set_wanted_cores(2));
    node.settle();
    node.shares_memory = false;
    for (core, has_victims, woken) in [(0, true, 0b10), (3, false, 0b11)] {
        node.cores[core].set_elsewhere(Elsewhere { used: 7 << 20, has_victims: true, merit: 1_000 });
        node.turn(core as u8, |_| ());
        let core = &mut node.cores[core];
        assert_eq!((core.merit_of_victims().is_some(), core.take_need_of_others()), (has_victims, woken));
    }
}

#[test]
fn a_core_does_not_evict_for_the_slices_that_it_has_just_sent_away() {
    let mut node = full_cache(2);
    node.turn(0, |core| core.set_wanted_cores(1));
    node.settle();
    let all = keys(&node);
    node.turn(0, |core| core.set_wanted_cores(2));
    while keys(&node) == all {
        assert!(node.step(), "the slice leaves");
    }
    let kept = keys(&node);
    node.shares_memory = false;
    let used = node.cores[1].counted_memory() + (1 << 20);
    node.cores[0].set_elsewhere(Elsewhere { used, has_victims: false, merit: 0 });
    node.turn(0, |_| ());
    assert_eq!(keys(&node), kept);
}
