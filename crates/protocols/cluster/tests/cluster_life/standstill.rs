//! A bus that stands still: which nodes need a lease for their writes, and when these go on.

use crate::world::World;
use cluster::Settings;

fn holds_writes(world: &World) -> bool {
    world.node(0).routing_map().holds_writes
}

#[test]
fn only_a_primary_that_an_election_can_replace_needs_a_lease() {
    for (primaries, replicas) in [(1, 1), (2, 1), (3, 0)] {
        let world = World::with_replicas(primaries, replicas);
        assert_eq!(world.node(0).lease_ms(), None, "{primaries} primaries with {replicas} replicas");
    }
    // A replica that does not stand may change its mind during a standstill.
    let world =
        World::with_replicas_seeded(0, 3, 1, |_| Settings { no_failover: true, ..Settings::default() });
    assert_eq!(world.node(0).lease_ms(), Some(world.node(0).settings().node_timeout_ms));
    assert_eq!(world.node(3).lease_ms(), None);
}

#[test]
fn after_a_standstill_writes_wait_until_a_majority_has_answered() {
    let mut world = World::with_replicas(3, 1);
    world.freeze(1);
    world.freeze(2);
    world.with_node(0, |node, now_ms| node.handle_standstill(now_ms));
    world.run_while(800, "writes wait", holds_writes);
    world.thaw(1);
    world.run_until(1_500, "writes go on", |world| !holds_writes(world));
    assert!(world.is_ok(0));
}
