use super::*;
use std::sync::mpsc;
use std::thread;

#[cfg(miri)]
const MANY: usize = 300;
#[cfg(not(miri))]
const MANY: usize = 2_000_000;

/// Two cores answer each other and sleep whenever nothing waits. A lost wake-up would hang the pair: the
/// sleep is a channel receive, woken only by whoever takes the flag.
#[test]
fn no_wake_up_is_lost() {
    let rounds = MANY / 40;
    let mut mesh = Mesh::<_, ()>::new(2, 8);
    let bells: Vec<_> = (0..2).map(|_| mpsc::channel::<()>()).collect();
    let senders: Vec<_> = bells.iter().map(|(tx, _)| tx.clone()).collect();
    let threads: Vec<_> = bells
        .into_iter()
        .enumerate()
        .map(|(core, (_, sleep))| {
            let mut ends = mesh.take(core);
            let senders = senders.clone();
            thread::spawn(move || {
                let (mut asked, mut answered, mut served) = (0, 0, 0);
                while answered < rounds || served < rounds || ends.has_work() {
                    let mut owed = 0;
                    ends.drain(usize::MAX, |_, lane, n: usize| match lane {
                        Lane::Request => {
                            assert_eq!(n, served);
                            (served, owed) = (served + 1, owed + 1);
                        }
                        Lane::Answer => answered += 1,
                    });
                    for _ in 0..owed {
                        ends.push_answer(1 - core, 0);
                    }
                    // Sometimes one at a time, so that both sleep often; sometimes until the ring is full.
                    let burst = if asked % 16 < 8 { 1 } else { 20 };
                    while asked < rounds && asked - answered < burst {
                        ends.push_request(1 - core, asked);
                        asked += 1;
                    }
                    for peer in cores_in(ends.publish()) {
                        let _ = senders[peer].send(());
                    }
                    if (answered < rounds || served < rounds) && ends.may_sleep() {
                        sleep.recv().unwrap();
                        ends.woke();
                    }
                }
            })
        })
        .collect();
    for thread in threads {
        thread.join().unwrap();
    }
}

#[test]
fn answers_are_never_refused_and_keep_their_order() {
    let mut mesh = Mesh::<_, ()>::new(3, 4);
    let (mut a, mut b) = (mesh.take(0), mesh.take(2));
    for n in 0..20 {
        a.push_answer(2, n);
    }
    let mut seen = Vec::new();
    for _ in 0..10 {
        a.publish();
        b.drain(1, |from, lane, n| {
            assert_eq!((from, lane), (0, Lane::Answer));
            seen.push(n);
        });
    }
    assert_eq!(seen, (0..20).collect::<Vec<_>>());
}

#[test]
fn held_answers_keep_a_core_awake() {
    let mut mesh = Mesh::<_, ()>::new(2, 4);
    let mut a = mesh.take(0);
    (0..5).for_each(|n| a.push_answer(1, n));
    a.publish();
    assert!(a.has_work());
    mesh.take(1).drain(1, |_, _, _| ());
    a.publish();
    assert!(!a.has_work());
}

#[test]
fn shares_are_seen_apart_from_messages_and_wake_their_receiver() {
    let mut mesh = Mesh::<(), usize>::new(2, 8);
    let (mut here, mut there) = (mesh.take(0), mesh.take(1));
    assert!(there.may_sleep());
    let mut pushed = 0;
    while here.crowded() == 0 {
        here.push_share(1, pushed);
        pushed += 1;
    }
    assert_eq!((here.crowded(), there.has_shares()), (1 << 1, false));
    here.publish_shares();
    assert!(there.has_shares());
    assert_eq!(here.publish(), 1 << 1);
    assert!(there.has_shares() && there.has_work());
    let mut taken = Vec::new();
    there.drain_shares(|share| taken.push(share));
    assert_eq!(taken, (0..pushed).collect::<Vec<_>>());
    assert_eq!((here.crowded(), there.has_shares()), (0, false));
}

#[test]
fn requests_keep_their_order_while_their_ring_grows() {
    let mut mesh = Mesh::<_, ()>::new(64, 64);
    let (mut here, mut there) = (mesh.take(63), mesh.take(5));
    let (mut sent, mut seen) = (0, Vec::new());
    for burst in [1, 4, 5, 40, 300, 1] {
        (sent..sent + burst).for_each(|n| here.push_request(5, n));
        sent += burst;
        assert!(!there.has_work(), "nothing is seen before it is published");
        here.publish();
        assert_eq!(here.has_waiting_requests(), burst == 300);
        while there.has_work() {
            let before = seen.len();
            there.drain(4, |from, _, n| seen.push((from, n)));
            assert!(seen.len() - before <= 4);
            here.publish();
        }
        assert!(seen.iter().copied().eq((0..sent).map(|n| (63, n))));
    }
}
