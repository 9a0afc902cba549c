use super::*;
use std::thread;

#[cfg(miri)]
const MANY: usize = 300;
#[cfg(not(miri))]
const MANY: usize = 2_000_000;

#[test]
fn keeps_order_and_reports_full() {
    let (mut tx, mut rx) = ring(4);
    for n in 0..4 {
        tx.push(n).unwrap();
    }
    assert_eq!(tx.push(4), Err(4));
    assert_eq!(rx.pop(), None, "nothing is seen before it is published");
    assert!(tx.publish());
    assert!(!tx.publish());
    assert_eq!(rx.pop(), Some(0));
    tx.push(4).unwrap();
    tx.publish();
    let mut seen = Vec::new();
    assert_eq!(rx.pop_batch(3, |n| seen.push(n)), 3);
    assert_eq!(rx.pop_batch(9, |n| seen.push(n)), 1);
    assert_eq!(seen, [1, 2, 3, 4]);
}

#[test]
fn a_batch_takes_what_fits() {
    let (mut tx, mut rx) = ring(4);
    let mut numbers = 0..6;
    assert_eq!(tx.push_batch(&mut numbers), 4);
    assert_eq!(numbers.next(), Some(4), "the one after the last that fitted is still there");
    tx.publish();
    assert!(rx.has_messages());
    assert_eq!(std::iter::from_fn(|| rx.pop()).collect::<Vec<_>>(), [0, 1, 2, 3]);
}

#[test]
fn drops_each_message_once() {
    let token = Arc::new(());
    let (mut tx, mut rx) = ring(8);
    for _ in 0..6 {
        tx.push(token.clone()).unwrap();
    }
    tx.publish();
    tx.push(token.clone()).unwrap();
    drop(rx.pop());
    let panicked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        rx.pop_batch(9, |_| panic!("in the middle of a batch"));
    }));
    assert!(panicked.is_err());
    assert_eq!(Arc::strong_count(&token), 6);
    drop(rx);
    drop(tx);
    assert_eq!(Arc::strong_count(&token), 1);
}

#[test]
fn two_threads_pass_boxes_in_order() {
    let (mut tx, mut rx) = ring(64);
    let sender = thread::spawn(move || {
        for n in 0..MANY {
            let mut message = Box::new(n);
            while let Err(back) = tx.push(message) {
                message = back;
                tx.publish();
                thread::yield_now();
            }
            if n % 7 == 0 {
                tx.publish();
            }
        }
    });
    let mut next = 0;
    while next < MANY {
        let before = next;
        rx.pop_batch(32, |n| {
            assert_eq!(*n, next);
            next += 1;
        });
        if next == before {
            thread::yield_now();
        }
    }
    sender.join().unwrap();
    assert_eq!(rx.pop(), None);
}
