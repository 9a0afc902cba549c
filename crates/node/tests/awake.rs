//! How busy each core is, as INFO tells it, and for how long an idle one sleeps.

use crate::harness::{key_of, Node};

/// What `INFO cores` says of each core: the part of the last second for which it was busy, and had a processor.
fn busy(node: &mut Node) -> Vec<String> {
    let text = node.ask(0, &["INFO", "cores"]);
    let shares = text.lines().filter_map(|line| line.split_once("busy_perc=")?.1.split_once(",entries"));
    shares.map(|(shares, _)| shares.replace(",cpu_perc=", " ")).collect()
}

#[test]
fn a_core_was_busy_for_the_time_that_its_thread_did_not_sleep() {
    let mut node = Node::new(2);
    let tick = |node: &mut Node, core: u8, ran_us: u64, waited_us: u64| {
        node.play(core, |core| {
            core.set_awake(ran_us, waited_us);
            core.handle_timer();
        });
    };
    tick(&mut node, 0, 70_000_000, 2_000_000);
    tick(&mut node, 1, 5_000, 0);
    assert_eq!(busy(&mut node), ["0.00 0.00", "0.00 0.00"], "there is no second to look at yet");

    node.pass_ms(2_000);
    tick(&mut node, 0, 70_500_000, 3_000_000);
    tick(&mut node, 1, 5_000, 0);
    assert_eq!(busy(&mut node), ["75.00 25.00", "0.00 0.00"]);

    // The thread's times were read a little later than the clock.
    node.pass_ms(1_000);
    tick(&mut node, 0, 71_600_000, 3_000_000);
    tick(&mut node, 1, 15_000, 0);
    assert_eq!(busy(&mut node), ["100.00 100.00", "1.00 1.00"]);
}

#[test]
fn an_idle_core_needs_no_tick_before_a_key_expires() {
    let mut node = Node::new(2);
    let next_tick_after = |node: &mut Node, ms: u64| {
        node.pass_ms(ms);
        node.tick(1);
        node.cores[1].next_tick_ms()
    };
    next_tick_after(&mut node, 0);
    node.ask(0, &["SET", &key_of(1, "key"), "v", "PX", "3400"]);
    assert_eq!([100, 900, 1_000, 1_000].map(|ms| next_tick_after(&mut node, ms)), [100, 100, 1_000, 401]);
    assert_eq!(next_tick_after(&mut node, 401), 1_000);
    assert_eq!(node.cores[1].keyspace().len(0), 0);
}
