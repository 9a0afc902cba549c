use super::*;
use crate::membership::nodes::{Health, NodeKey};
use crate::moves::imports::{Grant, LEASE_MS};
use crate::step::Action;
use crate::step::fixture::{Fixture, id, slots};
use crate::{Handover, ImportError, Output, Settings, Takeover};
use slot::SlotSet;

/// Returns the primary a with the first hundred slots, and the primary b with the next.
fn two_shards() -> (Fixture, NodeKey) {
    let mut cluster = Fixture::new('a', Settings::default());
    let other = cluster.add('b');
    cluster.node(cluster.myself).slots = slots("0-99");
    cluster.node(other).slots = slots("100-199");
    (cluster, other)
}

#[test]
fn slots_are_granted_when_their_offer_is_on_disk() {
    let ((mut cluster, _), mut exports, moved) = (two_shards(), Exports::default(), slots("0-9"));
    assert!(!cluster.step(|cx| exports.offer(cx, &slots("99-100"), id('b'))), "one is not ours");
    assert!(cluster.step(|cx| exports.offer(cx, &moved, id('b')) && !exports.grant(cx, &moved, false)));
    cluster.step(|cx| exports.review(cx));
    assert!(cluster.actions.is_empty() && exports.granted_slots().is_empty());
    cluster.todo.save();
    cluster.save();
    cluster.step(|cx| exports.review(cx));
    assert!(matches!(
        cluster.actions[..],
        [Action::Stage(Output::Handover(_, Handover::Granted { epoch: 7 }))]
    ));
    exports.withdraw(&moved);
    assert_eq!(exports.granted_slots(), moved, "the target may have taken them");
}

#[test]
fn an_offer_ends_when_its_target_fails() {
    let ((mut cluster, target), mut exports) = (two_shards(), Exports::default());
    assert!(cluster.step(|cx| exports.offer(cx, &slots("0-9"), id('b'))));
    cluster.node(target).health = Health::Failed { since_ms: 1 };
    cluster.step(|cx| exports.review(cx));
    assert!(matches!(
        cluster.actions[..],
        [
            Action::Stage(Output::Handover(_, Handover::TargetFailed)),
            Action::EndOffer { was_granted: false, .. }
        ]
    ));
    assert!(exports.is_empty());
}

#[test]
fn slots_are_taken_only_within_the_lease() {
    for age_ms in [LEASE_MS, LEASE_MS + 1] {
        let ((mut cluster, source), mut imports) = (two_shards(), Imports::default());
        assert_eq!(
            cluster.step(|cx| imports.begin(cx, 1, &slots("100-109"), id('b').as_bytes())),
            Some(source)
        );
        cluster.step(|cx| imports.take(cx, 1, Grant { epoch: 9, age_ms, replicas: 0 }, &SlotSet::new()));
        match cluster.actions[..] {
            [Action::TakeImport { epoch: 9, .. }, Action::Stage(Output::Takeover(1, Takeover::Taken))] => {
                assert_eq!(age_ms, LEASE_MS)
            }
            [Action::Stage(Output::Takeover(1, Takeover::Failed(ImportError::TooLate)))] => {
                assert!(age_ms > LEASE_MS)
            }
            _ => panic!("{:?}", cluster.actions),
        }
        assert_eq!(imports.has_unclaimed(), age_ms == LEASE_MS);
    }
}

#[test]
fn a_slot_that_nobody_claims_comes_back_after_the_node_timeout() {
    let ((mut cluster, _), mut given) = (two_shards(), GivenSlots::default());
    let slot = slots("500-500").iter().next().expect("one");
    cluster.step(|cx| given.note_moved_away(cx, slot));
    cluster.ticks += cluster.settings.node_timeout_ms / 100;
    assert_eq!(cluster.step(|cx| given.take_unclaimed(cx)), []);
    cluster.ticks += 20;
    assert_eq!(cluster.step(|cx| given.take_unclaimed(cx)), [(slot, None)]);
}
