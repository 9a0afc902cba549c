use super::*;
use crate::Settings;
use crate::step::Action;
use crate::step::fixture::{Fixture, id, slots};

/// A new node of a cluster with two shards, which knows the other one.
struct Newcomer {
    cluster: Fixture,
    forming: Forming,
    other: NodeKey,
}

impl Newcomer {
    fn new(letter: char, other: char, keys: &SlotSet) -> Newcomer {
        let mut cluster = Fixture::new(letter, Settings { shards: 2, replicas: 0, ..Settings::default() });
        let mut node = Newcomer { other: cluster.add(other), cluster, forming: Forming::default() };
        assert_eq!(node.tick().as_deref(), Some("the count of its keys"));
        assert!(node.cluster.step(|cx| node.forming.take_count(cx, &Slot::all().collect(), keys)));
        node.cluster.save();
        node
    }

    fn tick(&mut self) -> Option<String> {
        self.cluster.step(|cx| self.forming.tick(cx, &Discovery::default(), false))
    }

    /// Passes this node's status to the other one. Returns whether there was one.
    fn tell(&mut self, other: &mut Newcomer) -> bool {
        self.cluster.step(|cx| self.forming.tell_status(cx, self.other));
        let Some(ModuleMessage::Status(status)) = self.cluster.sent().pop() else { return false };
        other.cluster.step(|cx| other.forming.receive_status(cx, other.other, status));
        true
    }

    fn founded_slots(&self) -> Option<String> {
        self.cluster.actions.iter().find_map(|action| match action {
            Action::Found(range) => Some(range.to_string()),
            _ => None,
        })
    }
}

/// Returns the founder, and a node that has just accepted its offer.
fn offered() -> (Newcomer, Newcomer) {
    let (mut a, mut b) = (Newcomer::new('a', 'b', &SlotSet::new()), Newcomer::new('b', 'a', &SlotSet::new()));
    b.tick();
    assert!(b.tell(&mut a));
    assert_eq!(a.tick(), Some(format!("node {} to accept its part", id('b'))));
    assert!(a.tell(&mut b) && b.forming.stored().promise.is_some());
    (a, b)
}

#[test]
fn a_cluster_is_founded_when_the_promises_are_on_disk() {
    let (mut a, mut b) = offered();
    assert!(!b.tell(&mut a), "the promise is not saved");
    b.cluster.save();
    assert!(b.tell(&mut a));
    assert_eq!((a.tick(), a.founded_slots().as_deref()), (None, Some("0-8191")));
    a.cluster.save();
    assert!(a.tell(&mut b));
    assert_eq!(b.founded_slots().as_deref(), Some("8192-16383"));
    assert_eq!(a.forming.stored().founded, b.forming.stored().founded);
}

#[test]
fn a_founder_that_starts_again_frees_the_promises() {
    let (_, mut b) = offered();
    let mut a = Newcomer::new('a', 'b', &SlotSet::new());
    b.cluster.save();
    assert!(b.tell(&mut a) && a.tell(&mut b));
    assert!(b.forming.stored().promise.is_none());
}

#[test]
fn a_node_with_keys_is_left_to_the_operator() {
    let mut node = Newcomer::new('a', 'b', &slots("5-5"));
    assert_eq!(node.tick().as_deref(), Some("an operator, because this node has keys and no slots"));
    assert!(!node.cluster.step(|cx| node.forming.may_join(cx)));
}
