//! Sync commit: slots that move from member 0 to member 1, and claims that the records do not back.

mod lost_ends;

use super::in_sync;
use crate::world::{NODE_TIMEOUT, World};
use cluster::{ClusterError, Handover, ImportError, Takeover};
use slot::{Slot, SlotSet};

const JOB: &str = "0123456789abcdef0123456789abcdef01234567";

fn slot() -> Slot {
    Slot::new(7).expect("a slot")
}

fn slots() -> SlotSet {
    [slot()].into_iter().collect()
}

impl World {
    /// Runs a job until its source has granted the slot. The target has not heard of that.
    fn grant(&mut self) {
        self.open_import(&slots(), 1);
        self.give(&slots());
    }

    fn open_import(&mut self, slots: &SlotSet, target: usize) {
        let (source, id) = (self.id(0), self.node(target).my_id());
        assert!(self.with_node(0, |cluster, now| cluster.offer_slots(now, JOB, slots, id)));
        self.with_node(target, |cluster, now| cluster.begin_import(now, 1, JOB, slots, source.as_bytes()));
        self.run_until(NODE_TIMEOUT, "the import opens", |world| {
            matches!(world.members[target].takeover, Some(Takeover::Open { .. }))
        });
        self.members.iter_mut().for_each(|member| member.dropped.clear());
    }

    fn give(&mut self, slots: &SlotSet) {
        self.with_node(0, |cluster, now| cluster.grant_slots(now, slots));
        self.run_until(1000, "it is granted", |world| {
            matches!(world.members[0].handover, Some(Handover::Granted { .. }))
        });
    }

    fn take(&mut self) {
        self.with_node(1, |cluster, now| cluster.take_slots(now, 1, 0, 0, 0));
    }

    fn serves_slot(&self, index: usize) -> bool {
        self.serves(index) && self.node(index).routing_map().served().contains(slot())
    }

    fn has_dropped_slot(&self, index: usize) -> bool {
        self.members[index].dropped.contains(slot())
    }

    /// Runs until this member alone serves the slot, and no leader's record has the hand-over any more.
    #[track_caller]
    fn await_owner(&mut self, owner: usize) {
        self.run_until(10 * NODE_TIMEOUT, "the hand-over ends", |world| {
            let is_done = |index: usize| {
                let file = String::from_utf8_lossy(world.members[index].disk.text()).into_owned();
                let mut record = file.split(' ').skip_while(|word| *word != "syncShard1").skip(1).take(1);
                world.serves_slot(index) == (index == owner) && !record.any(|record| record.contains('/'))
            };
            world.serves(owner) && (0..world.members.len()).filter(|&index| world.serves(index)).all(is_done)
        });
        assert!(!self.has_dropped_slot(owner));
    }
}

#[test]
fn the_source_deletes_when_the_target_has_the_slot_in_its_record() {
    let mut world = in_sync(1);
    world.grant();
    world.configure(0, |settings| settings.sync_commit = false);
    assert_eq!(
        world.request(0, |cluster, now| cluster.end_sync(now, false)),
        Err(ClusterError::SyncOffWhileSlotsMove)
    );
    assert!(!world.has_dropped_slot(0));
    world.take();
    world.await_owner(1);
    assert_eq!(
        (world.members[0].handover, world.members[1].takeover),
        (Some(Handover::Moved), Some(Takeover::Taken))
    );
    assert!(world.has_dropped_slot(0));
}

#[test]
fn a_grant_that_is_lost_comes_back_and_cannot_be_used_later() {
    let mut world = in_sync(1);
    world.grant();
    world.await_owner(0);
    assert_eq!(world.members[0].handover, Some(Handover::Kept));
    world.take();
    world.run_while(NODE_TIMEOUT, "the source has the slot", |world| {
        world.serves_slot(0) && !world.serves_slot(1)
    });
}

#[test]
fn the_successors_of_both_ends_agree() {
    for is_taken in [false, true] {
        let mut world = in_sync(1);
        world.grant();
        // The source hears nothing of the target any more, and the target's replica nothing of the slot.
        world.cut(&[1], &[0, 3, 4]);
        if is_taken {
            world.take();
            world.run_until(1000, "it is taken", |world| world.members[1].takeover == Some(Takeover::Taken));
        }
        world.kill(1);
        world.await_set(4, 1);
        world.await_set(0, 2);
        world.kill(0);
        world.await_set(3, 1);
        world.await_owner(if is_taken { 4 } else { 3 });
    }
}

#[test]
fn a_target_that_is_deposed_while_it_takes_keeps_the_keys() {
    let mut world = in_sync(1);
    world.grant();
    world.cut(&[1], &[0, 2, 3, 4, 5]);
    world.take();
    world.await_set(4, 1);
    world.await_owner(0);
    world.heal();
    world.await_set(4, 2);
    assert_eq!(world.members[1].takeover, Some(Takeover::Failed(ImportError::Undecided)));
}

#[test]
fn a_false_claim_of_all_slots_deletes_nothing_and_is_answered() {
    let mut world = in_sync(1);
    world.add(cluster::Settings::default());
    world.meet(6, 0);
    world.run_until(NODE_TIMEOUT, "it is met", |world| world.agree(&[0, 1, 2, 3, 4, 5, 6]));
    let (claimed, id) = (world.node(0).routing_map().mine.clone(), world.id(6));
    world.with_node(6, |cluster, now| {
        claimed.iter().for_each(|slot| _ = cluster.set_slot_owner(now, slot, id.as_bytes(), 0));
        cluster.bump_epoch(now);
    });
    world.run_until(NODE_TIMEOUT, "the claim is heard", |world| !world.leads(0));
    world.await_owner(0);
    assert_eq!((world.node(0).routing_map().mine.len(), world.primary_of(3)), (claimed.len(), Some(0)));
}

#[test]
fn a_slot_that_an_operator_adds_is_served_when_the_record_has_it() {
    let mut world = in_sync(1);
    (0..6).for_each(|index| world.configure(index, |settings| settings.require_full_coverage = false));
    [0, 3].into_iter().for_each(|index| world.kill(index));
    world.run_for(2 * NODE_TIMEOUT);
    world.members.iter_mut().for_each(|member| member.dropped.clear());
    world
        .with_node(1, |cluster, now| {
            cluster.del_slots(now, &[slot()]).and_then(|_| cluster.add_slots(now, &[slot()]))
        })
        .expect("it is free");
    assert!(!world.serves_slot(1));
    world.await_owner(1);
}
