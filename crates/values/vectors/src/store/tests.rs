use super::*;
use crate::{Element, Metric};
use std::collections::BTreeMap;

const SETTINGS: Hnsw = Hnsw { m: 8, ef_construction: 60, seed: 1 };

fn vector(space: Space, random: &mut Random) -> Vector {
    space.from_values(&(0..space.dimensions()).map(|_| random.signed()).collect::<Vec<_>>()).unwrap()
}

fn scanned(store: &Store, query: &Vector, k: usize, filter: fn(u32) -> bool) -> Vec<Hit> {
    let (mut best, mut next) = (Best::new(k), Some(0));
    while let Some(from) = next {
        next = store.scan(query, from, 100, filter, |hit| best.offer(hit));
    }
    best.into_sorted()
}

fn recall(store: &Store, random: &mut Random, filter: fn(u32) -> bool) -> f64 {
    let mut agreed = 0;
    for _ in 0..100 {
        let query = vector(store.space(), random);
        let truth = scanned(store, &query, 10, filter);
        let found = store.nearest(&query, 10, 30, usize::MAX, filter).unwrap();
        agreed += found.iter().filter(|hit| truth.contains(hit)).count();
    }
    agreed as f64 / 1000.0
}

#[test]
fn random_operations_agree_with_a_map() {
    let space = Space::new(Element::Float32, Metric::Ip, 5).unwrap();
    for mut store in
        [Store::exact(space), Store::hnsw(space, SETTINGS), Store::hnsw(space, Hnsw { m: 0, ..SETTINGS })]
    {
        let (mut random, mut model) = (Random(2), BTreeMap::new());
        for _ in 0..2500 {
            let [number, other] = [(); 2].map(|()| (random.next() % 300 * 7) as u32);
            let new = vector(space, &mut random);
            match random.next() % 8 {
                0..=2 => {
                    store.insert(number, &new);
                    assert!(store.holds(number, &new));
                    model.insert(number, new);
                }
                3 => assert_eq!(store.remove(number), model.remove(&number).is_some()),
                4 => {
                    let moved = model.remove(&number).map(|moved| model.insert(other, moved));
                    assert_eq!(store.renumber(number, other), moved.is_some());
                }
                5 => drop(store.step(100)),
                _ => {
                    let hit = |(&number, stored)| Hit { number, distance: space.distance(&new, stored) };
                    let mut truth: Vec<Hit> = model.iter().map(hit).collect();
                    truth.sort();
                    truth.truncate(5);
                    assert_eq!(scanned(&store, &new, 5, |_| true), truth);
                    assert_eq!(store.nearest(&new, 5, 300, 1000, |_| true), Some(truth));
                }
            }
            assert_eq!(store.len(), model.len());
        }
        model.keys().for_each(|&number| assert!(store.remove(number)));
        store.sweep(usize::MAX);
        assert_eq!(store.memory(), 0);
    }
}

#[test]
fn recall_and_memory_stay_when_every_vector_is_replaced_ten_times() {
    let space = Space::new(Element::Float32, Metric::Cosine, 12).unwrap();
    let (mut store, mut random) = (Store::hnsw(space, SETTINGS), Random(3));
    for round in 0..=10 {
        for number in 0..800 {
            store.insert(number, &vector(space, &mut random));
            store.step(1);
        }
        if round % 10 == 0 {
            assert!(recall(&store, &mut random, |_| true) > 0.95);
            assert!(recall(&store, &mut random, |number| number % 5 == 0) > 0.95);
            assert!(store.memory() < 800 * (space.blob_len() + 200));
        }
    }
    let before = store.memory();
    (80..800).for_each(|number| assert!(store.remove(number)));
    assert!(store.memory() - store.memory_to_be_freed() < before / 4);
    assert!(recall(&store, &mut random, |_| true) > 0.95);
    store.sweep(usize::MAX);
    assert!(recall(&store, &mut random, |_| true) > 0.95);
    assert!(store.memory() < before / 4);
}

#[test]
fn copies_of_a_few_vectors_can_all_be_reached() {
    let space = Space::new(Element::Float32, Metric::L2, 4).unwrap();
    let (mut store, mut random) = (Store::hnsw(space, SETTINGS), Random(4));
    let few = [(); 3].map(|()| vector(space, &mut random));
    for round in 0..3000 {
        store.insert((random.next() % 1000) as u32, &few[round % 3]);
        store.step(1);
    }
    assert_eq!(store.graph.search(&few[0].row, 1000, &mut 100_000, |_| true).len(), store.len());
}

#[test]
fn work_is_bounded() {
    let space = Space::new(Element::Float16, Metric::L2, 8).unwrap();
    let (mut store, mut random) = (Store::hnsw(space, SETTINGS), Random(5));
    (0..2000).for_each(|number| store.insert(number, &vector(space, &mut random)));
    assert_eq!(store.waiting(), 2000, "an insertion links nothing");
    while store.is_behind() {
        store.step(1);
    }
    assert_eq!(store.waiting(), Store::WAITING_MAX + OWED_MAX);
    while store.has_work() {
        assert!(store.step(1000) < 5000);
    }
    (0..500).for_each(|number| assert!(store.remove(number)));
    assert_eq!((store.len(), store.graph.len()), (1500, 2000), "a removal unlinks nothing");
    assert_eq!((1..).find(|_| store.step(1000) < 5000 && !store.has_work()), Some(250));
    assert_eq!(store.nearest(&vector(space, &mut random), 1, 10, 500, |_| false), None);
    assert!((0..).take_while(|_| !store.dismantle(10)).count() > 10);
}

#[test]
fn a_range_costs_what_is_near_it() {
    let space = Space::new(Element::Float32, Metric::L2, 6).unwrap();
    let (mut store, mut random) = (Store::hnsw(space, SETTINGS), Random(6));
    (0..3000).for_each(|number| store.insert(number, &vector(space, &mut random)));
    store.step(usize::MAX);
    // Some vectors are dead, and some wait.
    (0..50).for_each(|number| store.insert(number, &vector(space, &mut random)));
    for (count, most) in [(1, 500), (100, 2500)] {
        let (mut agreed, mut spent) = (0, 0);
        for _ in 0..20 {
            let query = vector(space, &mut random);
            let (truth, mut budget) = (scanned(&store, &query, count, |_| true), 10_000);
            let found = store.within(&query, truth[count - 1].distance, 0.01, 32, &mut budget).unwrap();
            assert!(found.iter().all(|&number| truth.iter().any(|hit| hit.number == number)));
            (agreed, spent) = (agreed + found.len(), spent + 10_000 - budget);
        }
        assert!(agreed * 100 >= 20 * count * 99 && spent < 20 * most, "{agreed} hits for {spent} distances");
    }
    assert_eq!(store.within(&vector(space, &mut random), 1e9, 0.01, 32, &mut 2000), None);
}

#[test]
fn a_narrow_filter_costs_the_way_to_its_nearest_matches() {
    let space = Space::new(Element::Float32, Metric::L2, 6).unwrap();
    let (mut store, mut random) = (Store::hnsw(space, SETTINGS), Random(7));
    (0..3000).for_each(|number| store.insert(number, &vector(space, &mut random)));
    store.step(usize::MAX);
    let (mut agreed, mut budget, mut tested) = (0, 1_000_000, 0);
    for _ in 0..20 {
        let query = vector(space, &mut random);
        let truth = scanned(&store, &query, 10, |number| number % 25 == 0);
        let found = store.graph.search_filtered(&query.row, 100, 15, &mut budget, |at| {
            tested += 1;
            store.linked[at].is_multiple_of(25)
        });
        agreed +=
            found.iter().filter(|near| truth.iter().any(|hit| hit.number == store.linked[near.at()])).count();
    }
    let spent = 1_000_000 - budget;
    assert!(
        agreed >= 198 && spent < 20 * 1500 && tested < 20 * 600,
        "{agreed} hits, {spent} distances, {tested} tests"
    );
}
