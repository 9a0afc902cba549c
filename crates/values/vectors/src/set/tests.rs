use super::*;
use crate::filter::Filter;
use datatypes::extension::{Field, Invalid, Loaded, ReadField, Value};

const QUANTIZATIONS: [Quantization; 3] = [Quantization::None, Quantization::Q8, Quantization::Binary];

fn empty(quantization: Quantization) -> VectorSet {
    VectorSet::new(Shape { dimensions: 6, reduced_from: Some(8), quantization, m: 4 })
}

fn fields(set: &VectorSet) -> Vec<ReadField> {
    let (mut all, mut index) = (Vec::new(), 0);
    while let Some(field) = set.field(index) {
        all.push(match field {
            Field::Integer(number) => ReadField::Integer(number),
            Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
            other => panic!("{other:?}"),
        });
        index = set.next_field(index);
    }
    all
}

fn load(fields: Vec<ReadField>) -> Result<VectorSet, Invalid> {
    let Loaded::Unfinished(mut loader) = (KIND.load)(KIND.formats[0], &mut fields.into())? else { panic!() };
    loop {
        if let Some(value) = loader.step(1000)? {
            return Ok(value.downcast::<VectorSet>().unwrap().clone());
        }
    }
}

/// Makes the change that follows from a seed, to one of so many names.
fn change(set: &mut VectorSet, seed: u64, names: u64) {
    let random = &mut Random(seed);
    let name = (random.next() % names).to_string().into_bytes();
    let input = set.shape.reduced_from.unwrap_or(set.shape.dimensions);
    let values: Vec<f32> = (0..input).map(|_| random.signed() as f32).collect();
    let attributes = format!(r#"{{"n":{}}}"#, seed % 50);
    match random.next() % 8 {
        0 | 1 => set.remove(&name),
        2 => set.set_attributes(&name, b""),
        3 => set.insert(&name, &values, 20, None),
        _ => set.insert(&name, &values, 20, Some(attributes.as_bytes())),
    };
}

fn filled(quantization: Quantization, names: u64) -> VectorSet {
    let mut set = empty(quantization);
    (0..names * 3).for_each(|seed| change(&mut set, seed, names));
    set
}

#[test]
fn a_loaded_set_goes_on_as_the_original() {
    for quantization in QUANTIZATIONS {
        let mut set = filled(quantization, 200);
        let mut loaded = load(fields(&set)).unwrap();
        for seed in 1000..1500 {
            change(&mut set, seed, 200);
            change(&mut loaded, seed, 200);
        }
        assert_eq!(fields(&loaded), fields(&set));
    }
}

#[test]
fn changes_are_undone_exactly() {
    let mut set = filled(Quantization::Q8, 100);
    let mut twin = set.clone();
    for round in 0..100 {
        let mut undos = Vec::new();
        for seed in round * 5..round * 5 + 5 {
            undos.push(set.undo_of_next(b""));
            change(&mut set, 1000 + seed, 100);
        }
        // A last change is undone by a copy.
        let copy = set.clone();
        change(&mut set, round, 100);
        set = copy;
        undos.into_iter().rev().for_each(|undo| undo.apply(&mut set));
        change(&mut set, 5000 + round, 100);
        change(&mut twin, 5000 + round, 100);
        assert_eq!(fields(&set), fields(&twin));
        assert_eq!((&set.positions, set.member_bytes), (&twin.positions, twin.member_bytes));
    }
    let names: Vec<_> = set.positions.keys().cloned().collect();
    names.iter().for_each(|name| assert!(set.remove(name)));
    assert_eq!(set.memory(), empty(Quantization::Q8).memory());
}

#[test]
fn damaged_fields_are_refused_or_give_a_set_that_works() {
    for quantization in QUANTIZATIONS {
        let (sound, mut random) = (fields(&filled(quantization, 7)), Random(1));
        for at in 0..sound.len() {
            assert!(load(sound[..at].to_vec()).is_err());
            for round in 0..4 {
                let mut damaged = sound.clone();
                match &mut damaged[at] {
                    ReadField::Integer(number) if round < 2 => *number = random.next() % 12,
                    ReadField::Integer(number) => *number ^= 1 << (random.next() % 64),
                    ReadField::Bytes(bytes) if round > 0 => bytes.fill(random.next() as u8),
                    other => *other = ReadField::Bytes(vec![1]),
                }
                if let Ok(mut set) = load(damaged) {
                    (0..10).for_each(|seed| change(&mut set, seed, 12));
                    assert!(set.is_empty() || load(fields(&set)).is_ok());
                }
            }
        }
    }
}

#[test]
fn searches_find_what_a_scan_finds_also_with_a_narrow_filter() {
    let set = filled(Quantization::None, 1000);
    let narrow = Filter::parse(b".n == 7").unwrap();
    for filter in [None, Some(&narrow)] {
        let mut agreed = 0;
        for index in 0..100 {
            let [found, truth] = [false, true].map(|is_exact| {
                let query = Query { count: 5, ef: 30, epsilon: None, filter, filter_effort: 500, is_exact };
                set.similar_to(set.nth(index), &query).iter().map(|hit| hit.item.name()).collect::<Vec<_>>()
            });
            agreed += found.iter().filter(|name| truth.contains(name)).count();
        }
        assert!(agreed > 480, "{agreed}");
    }
}

#[test]
fn a_set_is_freed_in_steps() {
    let mut set = filled(Quantization::Q8, 200);
    assert!((0..).take_while(|_| !set.dismantle(2)).count() > 10);
    assert!(set.memory() < 2000);
}
