use super::record::samples::{ballot, record};
use super::*;
use crate::step::fixture::{Fixture, slots};
use crate::{ClusterError, Settings};

/// Returns the primary a, which has slots and wants the mode.
fn primary() -> (Fixture, SyncCommit) {
    let mut cluster = Fixture::new('a', Settings { sync_commit: true, ..Settings::default() });
    cluster.node(cluster.myself).slots = slots("0-99");
    (cluster, SyncCommit::default())
}

/// Lets some turns end. The disk and the shell answer each at once.
fn run(cluster: &mut Fixture, sync: &mut SyncCommit, has_open_moves: bool) {
    for _ in 0..10 {
        cluster.step(|cx| {
            assert!(sync.begin_review(cx));
            while sync.take_own_mail(cx) {}
            sync.draft_record(cx, has_open_moves);
            sync.review_part(cx);
            sync.review_request(cx);
            sync.end_review(cx, has_open_moves);
        });
        for action in &cluster.actions {
            if let Action::Emit(Output::Sync(orders)) = action {
                sync.handle_report(SyncReport {
                    version: orders.version,
                    copy: Some(1),
                    ..SyncReport::default()
                });
            }
        }
        cluster.save();
    }
}

#[test]
fn a_primary_leads_when_no_slot_moves_any_more() {
    let (mut cluster, mut sync) = primary();
    run(&mut cluster, &mut sync, true);
    assert!(!sync.has_record() && sync.holds_clients());
    run(&mut cluster, &mut sync, false);
    assert!(sync.status().leads && sync.status().is_member && !sync.holds_clients());
    assert_eq!(sync.known().expect("a record").holdings.slots, slots("0-99"));
}

#[test]
fn the_mode_waits_for_a_primary_that_does_not_know_it() {
    let (mut cluster, mut sync) = primary();
    let other = cluster.add('b');
    cluster.node(other).slots = slots("100-199");
    run(&mut cluster, &mut sync, false);
    assert!(sync.status().waits_for.as_ref().is_some_and(|why| why.contains("when node bbbb")));
    cluster.ticks = TELL_EVERY;
    cluster.step(|cx| sync.tick(cx));
    assert_eq!(cluster.sent(), [ModuleMessage::Sync(Message::Hello)]);
}

#[test]
fn the_mode_ends_only_when_it_is_not_wanted() {
    let (mut cluster, mut sync) = primary();
    run(&mut cluster, &mut sync, false);
    assert_eq!(cluster.step(|cx| sync.end_sync(cx, true)), Err(ClusterError::SyncIsWanted));
    cluster.settings.sync_commit = false;
    assert_eq!(cluster.step(|cx| sync.end_sync(cx, true)), Ok(()));
    assert!(!sync.has_record() && cluster.todo.fsync);
}

#[test]
fn a_voter_answers_after_its_save_and_refuses_a_lower_ballot() {
    let (mut cluster, mut sync) = (Fixture::new('x', Settings::default()), SyncCommit::default());
    let (a, b) = (cluster.add('a'), cluster.add('b'));
    cluster.step(|cx| sync.handle_sync(cx, a, Message::Store(record(ballot(2, 'a'), "ab"))));
    assert!(cluster.todo.fsync);
    assert!(matches!(
        cluster.actions[..],
        [Action::Send { message: ModuleMessage::Sync(Message::Stored { .. }), waits: true, .. }]
    ));
    cluster.step(|cx| sync.handle_sync(cx, b, Message::Ask { name: 7, ballot: ballot(1, 'b') }));
    assert_eq!(cluster.sent(), [ModuleMessage::Sync(Message::Refused { name: 7, promised: ballot(2, 'a') })]);
}
