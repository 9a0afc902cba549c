use super::*;
use crate::rng::Rng;

/// Reads shards such as `a1 b2, a1 c3`: each node is a letter for its zone and a digit for its host, and primaries come first.
fn layout(text: &str, floor: usize) -> (Ground, Shards, Vec<&str>) {
    let names: Vec<&str> = text.split([',', ' ']).filter(|name| !name.is_empty()).collect();
    let place = |name: &str, at: usize| names.iter().position(|it| it.as_bytes()[at] == name.as_bytes()[at]);
    let member = |name: &&str| Member {
        places: [1, 0].map(|at| place(name, at).expect("it is there")),
        may_lead: true,
    };
    let mut indexes = 0..;
    let shards: Shards =
        text.split(", ").map(|shard| indexes.by_ref().take(shard.split(' ').count()).collect()).collect();
    let wanted = (names.len() / shards.len() - 1).max(1);
    (
        Ground { members: names.iter().map(member).collect(), primaries_vote: true, wanted, floor },
        shards,
        names,
    )
}

/// Makes all moves. Returns the last layout, and the moves.
fn settle(ground: &Ground, mut shards: Shards) -> (Shards, Vec<Move>) {
    let mut moves = Vec::new();
    let mut best = ground.cost(&shards).of_hosts();
    while let Some(next) = ground.next_move(&shards) {
        let before = std::mem::take(&mut shards);
        shards = after(&before, next);
        moves.push(next);
        assert!(moves.len() < 60, "{moves:?} do not end: {ground:?}");
        let keeps_floor =
            |(now, was): (&Vec<usize>, &Vec<usize>)| now.len() >= was.len() || now.len() > ground.floor;
        assert!(shards.iter().zip(&before).all(keeps_floor), "{next:?} of {before:?}");
        let cost = ground.cost(&shards).of_hosts();
        assert!(
            cost <= best || cost.lacking > best.lacking,
            "only half an exchange raises the cost: {moves:?}"
        );
        best = best.min(cost);
    }
    assert_eq!(ground.cost(&shards).of_hosts(), best);
    (shards, moves)
}

#[test]
fn layouts_are_mended_with_few_moves() {
    let cases = [
        ("a1 b2, b2 c3, c3 a1", 0, "a1 b2, b2 c3, c3 a1", 0),
        ("a1 b2, a1 c3, b2 c3", 0, "a1 b2, c3 a1, b2 c3", 1),
        // The first failover only makes room for the second.
        ("a1 b2, a1 b2, b2 c3", 0, "b2 a1, a1 b2, c3 b2", 2),
        ("a1 a1, b2 c3, c3 b2", 0, "a1 c3, b2 a1, c3 b2", 2),
        ("a1 a1, b2 c3, c3 b2", 1, "a1 a1, b2 c3, c3 b2", 0),
        ("a1 a1 a1, b2 c3 c3, c3 b2 b2", 1, "a1 a1 c3, b2 a1 c3, c3 b2 b2", 2),
        // Two zones or one cannot do better, but their hosts can.
        ("a1 b3, a2 b4, b3 a1", 0, "a1 b3, a2 b4, b3 a1", 0),
        ("a1 a2, a1 a3, a2 a3", 0, "a1 a2, a3 a1, a2 a3", 1),
        ("a1 a1, a1 a1, a1 a1", 0, "a1 a1, a1 a1, a1 a1", 0),
    ];
    for (text, floor, wanted, count) in cases {
        let (ground, shards, names) = layout(text, floor);
        let (end, moves) = settle(&ground, shards);
        let named =
            |shard: &Vec<usize>| shard.iter().map(|&member| names[member]).collect::<Vec<_>>().join(" ");
        assert_eq!(
            (end.iter().map(named).collect::<Vec<_>>().join(", ").as_str(), moves.len()),
            (wanted, count),
            "{text}"
        );
    }
}

#[test]
fn the_risk_is_the_one_that_can_be_mended() {
    let risk = |text| {
        let (ground, shards, names) = layout(text, 0);
        ground.risk(&shards).map(|risk| (risk.kind, names[risk.member], risk.voters))
    };
    assert_eq!(risk("a1 b3, a2 c5, b4 c6"), Some((ZONE, "a2", Some(2))));
    assert_eq!(risk("a1 a1, a2 a3, a3 a2"), Some((HOST, "a1", None)));
    assert_eq!(risk("a1 b3, a2 b4, b3 a1"), None);
}

#[test]
fn a_replica_that_must_not_lead_is_not_promoted() {
    let (mut ground, shards, _) = layout("a1 b2, a1 c3, b2 a1", 1);
    assert_eq!(ground.next_move(&shards), Some(Move::Lead(3)));
    ground.members[3].may_lead = false;
    assert_eq!(ground.next_move(&shards), None);
}

#[test]
fn random_layouts_end_as_well_spread_as_their_places_allow() {
    for seed in 0..1500 {
        let mut rng = Rng::new(seed);
        let (count, size, zones) = (2 + rng.below(5), 2 + rng.below(2), 1 + rng.below(4));
        let mut node = || {
            let zone = rng.below(zones);
            format!("{}{}", char::from(b'a' + zone as u8), 2 * zone + rng.below(2))
        };
        let shards = (0..count).map(|_| (0..size).map(|_| node()).collect::<Vec<_>>().join(" "));
        let text = shards.collect::<Vec<_>>().join(", ");
        let (ground, shards, _) = layout(&text, 0);
        let (end, _) = settle(&ground, shards.clone());
        let (risks, least) = (ground.cost(&end).risks, ground.least_risks(&end));
        // Hosts and zones may ask for different layouts.
        assert!(
            risks[HOST] == least[HOST] && risks[ZONE].0 == least[ZONE].0,
            "{text}: {risks:?}, not {least:?}"
        );
        assert!(risks[ZONE].1 == 0 || least[ZONE].1 > 0, "{text}: {risks:?}, not {least:?}");
        settle(&Ground { floor: 1, ..ground }, shards);
    }
}

#[test]
fn a_large_cluster_is_spread_within_the_effort() {
    let shards = (0..60).map(|at| if at < 6 { "c3 c3" } else { ["a1 b2", "a1 c3"][at % 2] });
    let text = shards.collect::<Vec<_>>().join(", ");
    let (ground, shards, _) = layout(&text, 0);
    assert_eq!(ground.cost(&settle(&ground, shards).0).risks, [(0, 0); 2]);
}
