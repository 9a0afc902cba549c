//! Count-Min and Top-K.

use crate::support::{any, fields, item, reloaded, uniform};
use datatypes::extension::Value;
use proptest::collection::vec;
use proptest::prelude::{prop_assert, prop_assert_eq, proptest};
use sketches::{CountMin, Refused, TopK, count_min, top_k};
use std::collections::{BTreeMap, BTreeSet};

pub fn top_k(k: u32, width: u32, depth: u32, decay: f64) -> TopK {
    TopK::new(top_k::Shape { k, width, depth, decay }, &mut any).unwrap()
}

/// Returns items of which the n-th is about 1/n as frequent as the first.
fn skewed(count: usize) -> impl Iterator<Item = Vec<u8>> {
    uniform().take(count).map(|share| item(10_000f64.powf(share) as u32))
}

fn counts(items: impl Iterator<Item = Vec<u8>>) -> BTreeMap<Vec<u8>, u32> {
    let mut counts = BTreeMap::new();
    items.for_each(|item| *counts.entry(item).or_default() += 1);
    counts
}

/// Adds the items of a text. Returns those that were expelled, and `-` where none was.
fn expelled(sketch: &mut TopK, items: &str) -> String {
    let each = items.split(' ').map(|item| sketch.add(item.as_bytes(), 1).unwrap_or(b"-".into()));
    String::from_utf8(each.collect::<Vec<_>>().join(&b' ')).unwrap()
}

fn listed(sketch: &TopK) -> String {
    let each = sketch.list().into_iter().map(|(name, count)| format!("{}:{count}", name.escape_ascii()));
    each.collect::<Vec<_>>().join(" ")
}

proptest! {
    #[test]
    fn a_count_is_never_too_low(
        (width, depth) in (1..700u64, 1..5u32),
        steps in vec((0..8u8, 0..50u32, 0..1000u32), 0..100),
    ) {
        let empty = CountMin::new(width, depth, &mut any).unwrap();
        let (mut whole, mut halves, mut model) = (empty.clone(), [empty.clone(), empty], BTreeMap::new());
        for (step, number, by) in steps {
            let item = item(number);
            match step {
                0 => whole = reloaded(&whole),
                1 => {
                    let undo = whole.before_incrementing([&item[..]; 2].into_iter(), usize::MAX).unwrap();
                    (0..2).for_each(|_| _ = whole.increment(&item, u64::MAX));
                    undo.apply(&mut whole);
                }
                _ => {
                    halves[usize::from(step % 2)].increment(&item, by.into());
                    prop_assert_eq!(whole.increment(&item, by.into()), whole.count(&item));
                    *model.entry(item).or_insert(0) += by;
                }
            }
        }
        prop_assert!(model.iter().all(|(item, &count)| whole.count(item) >= count));
        prop_assert_eq!(whole.total(), u64::from(model.values().sum::<u32>()));
        let merged = CountMin::merged(&[(&halves[0], -1), (&halves[1], 1), (&halves[0], 2)], &mut any);
        prop_assert_eq!(fields(&merged.unwrap()), fields(&whole));
    }

    #[test]
    fn a_top_k_count_is_never_too_high_and_its_list_tells_who_leaves(
        (k, width, depth, decay) in (1..8u32, 1..12u32, 1..4u32, 0.5..=1.0),
        steps in vec((0..8u8, 0..30u32, 0..200u32), 0..150),
    ) {
        let mut sketch = top_k(k, width, depth, decay);
        let (mut replica, mut model, mut list) = (sketch.clone(), BTreeMap::new(), BTreeSet::new());
        for (step, number, times) in steps {
            let (item, times) = (vec![0; number as usize], if step < 3 { times } else { 1 });
            if step % 4 == 0 {
                replica = reloaded(&replica);
            }
            let expelled = sketch.add(&item, times);
            prop_assert_eq!(&replica.add(&item, times), &expelled);
            prop_assert_eq!((fields(&sketch), sketch.memory()), (fields(&replica), replica.memory()));
            prop_assert!(expelled.is_none_or(|expelled| list.len() == k as usize && list.remove(&expelled)));
            list.extend(sketch.contains(&item).then(|| item.clone()));
            *model.entry(item).or_insert(0) += times;
        }
        prop_assert!(model.iter().all(|(item, &count)| sketch.count(item) <= count));
        prop_assert!(sketch.list().iter().all(|&(item, count)| count <= model[item] && list.remove(item)));
        prop_assert!(list.is_empty());
    }
}

#[test]
fn count_min_keeps_its_error() {
    let (width, depth) = count_min::dimensions(0.001, 0.01);
    assert_eq!((width, depth), (2000, 7));
    let mut sketch = CountMin::new(width, depth, &mut any).unwrap();
    skewed(100_000).for_each(|item| _ = sketch.increment(&item, 1));
    let model = counts(skewed(100_000));
    let wrong = model.iter().filter(|&(item, &count)| sketch.count(item) > count + 100).count();
    assert!(wrong <= model.len() / 100, "{wrong}");
}

#[test]
fn counters_stop_at_their_highest_value_and_a_merge_refuses_to_pass_it() {
    let mut sketch = CountMin::new(10, 2, &mut any).unwrap();
    assert_eq!(
        [1 << 31, 1 << 31, u64::MAX].map(|by| sketch.increment(b"a", by)),
        [1 << 31, u32::MAX, u32::MAX]
    );
    assert_eq!(reloaded(&sketch).total(), i64::MAX as u64);
    for weight in [-1, 2, i64::MAX, i64::MIN] {
        assert_eq!(CountMin::merged(&[(&sketch, weight); 5], &mut any).err(), Some(Refused::Overflow));
    }
}

#[test]
fn top_k_finds_the_most_frequent_items() {
    let mut sketch = top_k(20, 200, 5, 0.9);
    skewed(200_000).for_each(|item| _ = sketch.add(&item, 1));
    let model = counts(skewed(200_000));
    assert!((1..=15).all(|number| sketch.contains(&item(number))), "{}", listed(&sketch));
    assert!(sketch.list().iter().all(|&(item, count)| count >= model[item] * 9 / 10));
}

#[test]
fn a_new_frequent_item_wears_an_old_one_down() {
    let mut sketch = top_k(1, 1, 1, 0.9);
    sketch.add(b"old", 20);
    (0..500).for_each(|_| _ = sketch.add(b"new", 1));
    assert!(sketch.contains(b"new"));
}

/// The cases are from Redis's documentation and from the tests of clients.
#[test]
fn equal_counts_are_in_the_order_that_clients_expect() {
    let mut sketch = top_k(3, 50, 4, 0.9);
    assert_eq!(
        expelled(&mut sketch, "A B C D E A A B C G D B D A E E 1"),
        "- - - A C D - - E - B C - - - D -"
    );
    let mut sketch = top_k(3, 50, 3, 0.9);
    expelled(&mut sketch, "A B C D E A A B C G D B D A E E");
    assert_eq!(listed(&sketch), "A:4 B:3 E:3");
    let mut sketch = top_k(5, 2000, 7, 0.925);
    let items = "store seat handlebars handles pedals tires store seat";
    assert_eq!(expelled(&mut sketch, items), "- - - - - handlebars - -");
    assert_eq!(listed(&sketch), "store:2 seat:2 pedals:1 tires:1 handles:1");
    let mut sketch = top_k(5, 20, 4, 0.9);
    expelled(
        &mut sketch,
        "infinity B nan D -infinity infinity infinity B nan G D B D infinity -infinity -infinity",
    );
    assert_eq!(listed(&sketch), "infinity:4 B:3 D:3 -infinity:3 nan:2");
    let mut sketch = top_k(30, 2000, 7, 0.925);
    expelled(&mut sketch, "bb cc");
    assert_eq!(listed(&sketch), "bb:1 cc:1");
    sketch.add(b"ff", 5);
    assert_eq!(listed(&sketch), "ff:5 bb:1 cc:1");
}
