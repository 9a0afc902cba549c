//! Tests of the parser and of the forms. `tests/paths.rs` has paths, and the crate `structures` has random writes.

mod paths;

use crate::*;
use datatypes::extension::{Extension, Field, Fields, Invalid, Loaded, ReadField};

fn document(text: &str) -> Extension {
    parse_document(text.as_bytes()).expect("valid text")
}

fn root(document: &Extension) -> Json<'_> {
    view(document.as_ref()).expect("a document")
}

fn text_of(value: Json<'_>) -> String {
    let mut text = Vec::new();
    value.print(&mut text);
    assert_eq!(text.len(), value.text_len());
    String::from_utf8(text).expect("UTF-8")
}

fn fragment(text: &str) -> Fragment {
    Fragment::parse(text.as_bytes()).expect("valid text")
}

/// Applies a write, and returns how many values it has changed.
fn write(document: &mut Extension, path: &str, write: &Write, origin: Origin) -> Result<usize, Error> {
    let mut budget = Budget::limited();
    budget.allow(root(document).text_len());
    let plan = write.plan(root(document), &Path::parse(path.as_bytes())?, origin, &mut budget)?;
    plan.edits.apply(document);
    Ok(plan.changed)
}

/// Loads a text as a file's value, so many bytes at a time.
fn load(text: &[u8], budget: usize) -> Result<Extension, Invalid> {
    match (KIND.load)(KIND.formats[0], &mut Fields::from(vec![ReadField::Bytes(text.to_vec())]))? {
        Loaded::Value(value) => Ok(value),
        Loaded::Unfinished(mut loading) => loop {
            if let Some(value) = loading.step(budget)? {
                break Ok(value);
            }
        },
    }
}

/// Returns the text that is saved, printed so many bytes at a time.
fn saved(document: &Extension, budget: usize) -> Vec<u8> {
    let value = match document {
        Extension::Compact(_, record) => return (KIND.compact.expect("it has one").text)(record).to_vec(),
        Extension::Large(value) => value,
        Extension::Absent(_) => unreachable!("there is a document"),
    };
    match value.field(0).expect("one field") {
        Field::Bytes(text) => text.to_vec(),
        Field::Printed(len) => {
            let (mut text, mut place) = (Vec::new(), Vec::new());
            while text.len() < len {
                let before = text.len();
                value.print(0, &mut place, budget, &mut text);
                assert!((1..=budget).contains(&(text.len() - before)));
            }
            text
        }
        other => panic!("{other:?}"),
    }
}

fn joined(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

#[test]
fn text_is_normalized() {
    for (text, normal) in [
        (" { \"a\" : [ 1 , true,null ] ,\n\"b\":{ } } ", r#"{"a":[1,true,null],"b":{}}"#),
        (r#""\u00e9\ud83d\ude00\/\u000a\u0001\"""#, r#""é😀/\n\u0001\"""#),
        (
            "[1.0,1.50,1E2,-0,-0.0,1e-7,1e16,0.00001,0.000001,10.00]",
            "[1.0,1.5,100.0,-0.0,-0.0,1e-7,1e16,0.00001,1e-6,10.0]",
        ),
        ("[-9223372036854775808,18446744073709551615]", "[-9223372036854775808,18446744073709551615]"),
        ("[18446744073709551616,0.10000000000000001]", "[1.8446744073709552e19,0.1]"),
        (r#"{"a":1,"b":{"c":1,"c":[2]},"\u0061":3,"":4}"#, r#"{"a":3,"b":{"c":[2]},"":4}"#),
    ] {
        assert_eq!(text_of(root(&document(text))), normal);
    }
}

#[test]
fn wrong_text_is_refused() {
    for text in [
        "",
        "[",
        "[1,]",
        "{\"a\"}",
        "{a:1}",
        "01",
        "1.",
        "NaN",
        "1e999",
        "\"\\ud800\"",
        "\"\n\"",
        "1 2",
        "tru",
        "]",
        "-",
    ] {
        assert!(matches!(parse_document(text.as_bytes()), Err(Error::Syntax(_))), "{text}");
        assert!(load(text.as_bytes(), 1).is_err(), "{text}");
    }
    assert!(parse_document(b"\"\xff\"").is_err());
    assert!(load("9".repeat(400).as_bytes(), 1).is_err());
    assert_eq!(
        Fragment::parse(b"[1,\n x]").expect_err("wrong").to_string(),
        "expected value at line 2 column 2"
    );
}

#[test]
fn a_file_keeps_the_spelling_of_its_numbers() {
    let text = b"[1.0,1.50,1E2,-0.0,18446744073709551616]";
    assert_eq!(saved(&load(text, 1).expect("valid"), 1), text);
}

#[test]
fn depth_has_a_limit() {
    let nested = |depth: usize, inner: &str| "[".repeat(depth) + inner + &"]".repeat(depth);
    let long = format!("\"{}\"", "x".repeat(20_000));
    for inner in ["1", &long] {
        let mut deepest = document(&nested(128, inner));
        assert_eq!(saved(&deepest, 7), nested(128, inner).as_bytes());
        assert_eq!(parse_document(nested(129, inner).as_bytes()).err(), Some(Error::TooDeep));
        let path = format!("${}", "[0]".repeat(127));
        let append = |text| Write::Insert(None, fragment(text));
        assert_eq!(write(&mut deepest, &path, &append("[]"), Origin::Ringslot), Err(Error::TooDeep));
        assert_eq!(write(&mut deepest, &path, &append("2"), Origin::Ringslot), Ok(1));
    }
    assert_eq!(parse_document("[".repeat(1 << 20).as_bytes()).err(), Some(Error::TooDeep));
}

#[test]
fn a_document_cannot_outgrow_its_limit() {
    let mut many = document(&format!("[{}]", joined(1000, |_| "0".into())));
    let large = Write::Set(fragment(&format!("\"{}\"", "x".repeat(1 << 20))), Condition::Always);
    assert_eq!(write(&mut many, "$[*]", &large, Origin::Ringslot), Err(Error::TooLarge));
    assert_eq!(root(&many).text_len(), 2001);
}

#[test]
fn a_large_object_keeps_the_last_value_of_a_name_in_the_first_place() {
    let value = |round: usize, index: usize| match (index + round * 500) % 1000 {
        0 => format!("[{}]", joined(1000, |_| round.to_string() + "00")),
        _ => round.to_string(),
    };
    let members = |round: usize| joined(3000, |index| format!("\"k{index}\":{}", value(round, index)));
    let text = format!("{{{},{}}}", members(1), members(2));
    assert_eq!(text_of(root(&document(&text))), format!("{{{}}}", members(2)));
    assert_eq!(text_of(fragment(&text).json()), format!("{{{}}}", members(2)));
}

#[test]
fn large_documents_take_little_more_than_their_text() {
    let numbers = format!("[{}]", joined(100_000, |index| (index + 100_000).to_string()));
    let objects = format!(
        "[{}]",
        joined(10_000, |index| format!(r#"{{"id":{index},"name":"somebody","tags":["a","b"]}}"#))
    );
    let members = format!("{{{}}}", joined(100_000, |index| format!(r#""member-{index}":"some value""#)));
    for (text, percent) in [(numbers, 135), (objects, 110), (members, 190)] {
        let memory = root(&document(&text)).memory();
        assert!((text.len()..text.len() * percent / 100).contains(&memory), "{memory} for {}", text.len());
    }
}

#[test]
fn a_large_document_is_moved_and_freed_in_steps() {
    let text = format!("[{{{}}}]", joined(20_000, |index| format!("\"k{index}\":{index}")));
    let Extension::Large(mut value) = document(&text) else { panic!("the document is large") };
    let memory = value.memory();
    assert!(
        datatypes::repack::Repacking::all(|_| true, 1, |repacking| value.repack(repacking)).0 > text.len()
    );
    assert_eq!((value.memory(), value.preview(9)), (memory, text.as_bytes()[..9].to_vec()));
    let calls = (1..).find(|_| value.dismantle(10)).expect("it ends");
    assert!((10..100).contains(&calls), "{calls}");
}

#[test]
fn a_write_of_valkey_fails_where_it_differs() {
    let text = r#"{"list":[{"n":1},{"m":2},3],"s":"a","o":{"x":{"n":1}},"big":9007199254740993}"#;
    let set = || Write::Set(fragment("0"), Condition::Always);
    let times = |factor| Write::Compute(Arithmetic::Multiply, Number::Integer(factor));
    for (path, change, is_same) in [
        ("$.list", Write::Trim(1, 5), true),
        ("$.list", Write::Trim(0, -1), false),
        ("$.list", Write::Trim(-2, 5), false),
        ("$.list", Write::Trim(-9, 5), true),
        ("$.list", Write::Clear, true),
        ("$.s", Write::Clear, false),
        ("$.s", Write::Delete, true),
        ("$.*", Write::Delete, true),
        ("$..n", set(), true),
        ("$.list[*].n", set(), false),
        ("$.list[*].new", set(), true),
        ("$..x.new", set(), false),
        ("$['a/b']", set(), false),
        ("$.new", Write::Merge(fragment(r#"{"a":[null]}"#)), true),
        ("$.new", Write::Merge(fragment(r#"{"a":{"b":null}}"#)), false),
        ("$..n", times(3), true),
        ("$.big", times(3), false),
        ("$.big", Write::Compute(Arithmetic::Add, Number::Integer(2)), true),
        ("$.list[?(@.n==1 || @>2)]", Write::Delete, true),
        ("$.list[?(@.n!=1)]", Write::Delete, false),
        ("$.o[?(@.n==1)]", Write::Delete, false),
        ("$.list[::-1]", Write::Delete, false),
    ] {
        let result = write(&mut document(text), path, &change, Origin::Valkey);
        let expected = write(&mut document(text), path, &change, Origin::Ringslot);
        assert_eq!(result, if is_same { expected } else { Err(Error::UnlikeValkey) }, "{path} {change:?}");
    }
}

#[test]
fn arrays_of_floats_have_to_fit_into_their_type() {
    let parse = |name: &str, input: &str| {
        let value = crate::FloatType::named(name.as_bytes()).expect("a type").parse(input.as_bytes())?;
        Ok(text_of(value.json()))
    };
    assert_eq!(parse("FP16", "[[1, -2, 4e3], [6.1]]"), Ok("[[1.0,-2.0,4000.0],[6.1]]".into()));
    let others = r#"{"\"[1,2.5]":[1,99999],"a":[1,99999.5,true],"b":[1,0.5,[]],"c":1e99}"#;
    assert_eq!(parse("fp16", others), Ok(others.into()));
    for (name, fits, overflows) in [
        ("fp16", "[65519.9]", "[0.5,-65520]"),
        ("bf16", "[3.39e38]", "[3.4e38]"),
        ("fp32", "[3.4028235e38]", "[3.4028236e38]"),
    ] {
        assert_eq!(parse(name, fits), Ok(fits.into()));
        assert_eq!(parse(name, overflows), Err(Error::OutOfRange));
        assert!(parse("fp64", overflows).is_ok());
    }
}

proptest::proptest! {
    #[test]
    fn a_number_is_spelled_as_its_value_is_printed(written in r"-?(0|[1-9][0-9]{0,17})(\.0{0,7}[0-9]{1,12})?") {
        let mut printed = Vec::new();
        Number::read(written.as_bytes()).print(&mut printed);
        proptest::prop_assert_eq!(fragment(&written).text, printed);
    }
}
