//! A node that is told to stop while it has the last copy of its shard.

use crate::world::World;
use cluster::Settings;

#[test]
fn the_last_copy_stops_with_the_cluster_even_if_that_is_gone_between_two_ticks() {
    let others = [1, 2, 4, 5];
    for phase_ms in (0..100).step_by(10) {
        let settings = |_| Settings { keeps_last_copy: true, ..Settings::default() };
        let mut world = World::with_replicas_seeded(0, 3, 1, settings);
        world.kill(3);
        world.with_node(0, |cluster, now| cluster.keep_last_copy(now, true));
        world.run_while(20_000 + phase_ms, "it stays", |world| world.node(0).stop_waits_for().is_some());
        for index in others {
            world.with_node(index, |cluster, now| cluster.handle_stopping(now));
        }
        world.run_for(20);
        others.into_iter().for_each(|index| world.kill(index));
        world.run_until(1_000, "it may stop", |world| world.node(0).stop_waits_for().is_none());
    }
}
