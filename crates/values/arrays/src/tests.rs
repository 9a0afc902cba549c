//! What Redis cannot be asked. `tests/tests/commands/arrays.rs` compares the rest with Redis, and the crate `structures` with a map.

use crate::grep::{BadExpression, Grep, Test};
use crate::{Array, Before, Item, KIND, LAST_INDEX};
use datatypes::extension::{Field, Loaded, ReadField, Value};
use datatypes::repack::Repacking;

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.0 >> 33) % bound
    }
}

fn fields(array: &Array) -> Vec<ReadField> {
    let numbers =
        std::iter::successors(Some(0), |&number| array.field(number).map(|_| array.next_field(number)));
    let fields = numbers.map_while(|number| array.field(number)).map(|field| match field {
        Field::Integer(integer) => ReadField::Integer(integer),
        Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
        other => unreachable!("{other:?}"),
    });
    fields.collect()
}

fn load(fields: &[ReadField]) -> Option<Array> {
    let Ok(Loaded::Unfinished(mut loading)) = (KIND.load)(KIND.formats[0], &mut Vec::new().into()) else {
        unreachable!("an array takes its fields as they come")
    };
    fields.iter().try_for_each(|field| loading.take(field.clone())).ok()?;
    loading.step(1).ok()??.downcast().cloned()
}

fn numbers(count: u64) -> Array {
    let mut array = Array::default();
    (0..count).for_each(|index| assert!(array.set_item(index, Item::Int(index as i64))));
    array
}

#[test]
fn an_array_takes_less_memory_than_in_redis_in_any_order() {
    const COUNT: u64 = 30_000;
    let orders: [fn(u64) -> u64; 3] = [|at| at, |at| COUNT - at, |at| at * 7919 % COUNT];
    for order in orders {
        let (mut integers, mut strings) = (Array::default(), Array::default());
        for index in (0..COUNT).map(order) {
            integers.set(index, (1_000_000 + index).to_string().as_bytes());
            strings.set(index, format!("value-{index:010}").as_bytes());
        }
        let each = [&integers, &strings].map(|array| array.memory() as u64 / COUNT);
        assert!(each[0] <= 6 && each[1] <= 22, "{each:?}");
        // What is left of many removals is joined.
        (0..COUNT).filter(|index| index % 50 != 0).for_each(|index| _ = integers.remove(index..=index));
        assert!((integers.memory() as u64) < 12 * integers.count());
    }
    assert!(numbers(3).memory() <= 112);
}

#[test]
fn a_large_array_is_moved_and_freed_in_steps() {
    let mut array = numbers(100_000);
    let (before, memory) = (fields(&array), array.memory());
    let (moved, most) = Repacking::all(|_| true, 1, |repacking| array.repack(repacking));
    assert!(moved > memory * 9 / 10 && most < 16_000, "{moved} of {memory}, and {most} in one step");
    assert!(fields(&array) == before && array.memory() == memory);
    assert!(std::iter::repeat_with(|| array.dismantle(100)).take_while(|is_gone| !is_gone).count() > 10);
}

#[test]
fn an_undo_keeps_only_its_ranges() {
    let mut array = numbers(10_000);
    let before = fields(&array);
    let undo = Before::keep(&array, [5..=9, 8..=12, 9_999..=LAST_INDEX].into_iter()).expect("that is little");
    assert!(undo.memory() < 1000);
    array.remove(5..=10);
    array.set(12, b"new");
    array.set(1 << 50, b"new");
    array.seek(7);
    undo.apply(&mut array);
    assert!(fields(&array) == before);
    assert!(Before::keep(&array, std::iter::once(1..=9_000)).is_none());
}

#[test]
fn wrong_fields_make_no_array() {
    let load =
        |numbers: &[u64]| load(&Vec::from_iter(numbers.iter().copied().map(ReadField::Integer))).is_some();
    assert!(load(&[1, 0, LAST_INDEX, 5]));
    for wrong in [
        &[][..],
        &[0, 0],
        &[1, 0, 3],
        &[2, 0, 3, 5],
        &[1, 0, 3, 5, 0, 5],
        &[1, 0, u64::MAX, 5],
        &[2, 0, LAST_INDEX, 5, 0, 5],
    ] {
        assert!(!load(wrong), "{wrong:?}");
    }
    let [one, zero] = [1, 0].map(ReadField::Integer);
    for wrong in [[ReadField::Bytes(Vec::new()), zero.clone()], [zero.clone(), ReadField::Double(0.5)]] {
        assert!(self::load(&[[one.clone(), zero.clone()], wrong].concat()).is_none());
    }
}

#[test]
fn an_expression_takes_linear_time_or_is_refused() {
    let passes = |expression: &str, text: &[u8]| {
        Grep::new(&[(Test::Expression, expression.as_bytes())], false, false)?.passes(text)
    };
    // A matcher that backtracks would never end.
    assert_eq!(passes("^(a*)*(a|aa)+b", &[b'a'; 100_000]), Ok(false));
    for large in ["((a{255}){255}){255}".to_owned(), "(".repeat(2000), format!("a{}", "{1}".repeat(600))] {
        assert_eq!(passes(&large, b"a"), Err(BadExpression::TooComplex), "{large}");
    }
    // Each place of this text needs a new state. With many expressions, each has little room for states.
    let mut random = Random(1);
    let text: Vec<u8> = (0..20_000).map(|_| b'a' + random.below(2) as u8).collect();
    let mut grep =
        Grep::new(&[(Test::Expression, &b"a.{30}c"[..]); 100], false, false).expect("they are small");
    assert_eq!(grep.passes(&text), Err(BadExpression::TooComplex));
}

#[test]
fn a_double_gets_the_text_that_redis_gives_it() {
    for text in [
        "1880265800801.4062",
        "-0.0",
        "12.0",
        "9.5367431640625e-7",
        "9999999999999996000000.0",
        "1e+21",
        "2e-323",
        "inf",
    ] {
        let mut printed = Vec::new();
        crate::number::write_double(text.parse().expect("a number"), &mut printed);
        assert_eq!(printed, text.as_bytes());
    }
}
