//! How busy each core is, as INFO tells it, and for how long an idle one sleeps.

use crate::harness::{Node, key_of};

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
fn only_a_parked_core_without_clients_needs_no_ticks() {
    let mut node = Node::new(2);
    let needs_ticks_later = |node: &mut Node| {
        for _ in 0..3 {
            node.pass_ms(1_000);
            node.play_ticks(1);
        }
        node.cores[1].needs_ticks()
    };
    node.ask(0, &["SET", &key_of(1, "key"), "v", "PX", "4000"]);
    for client in [1, 3] {
        node.play(1, |core| core.handle_closed(node::ConnId(client)));
    }
    assert!(needs_ticks_later(&mut node));
    node.play(0, |core| core.set_wanted_cores(1));
    assert_eq!(node.cores[0].keys(), 1);
    assert!(!needs_ticks_later(&mut node));
    assert_eq!(node.cores[0].keys(), 0);
}
