//! Tests JSON documents with any text, paths and writes.
//!
//! ```text
//!     the text of a document             the first line; `~` in any value stands for a long string, and `^` for many elements
//!     s <tab> $.a <tab> [1]              each further line: a letter for the operation, a path, and a value
//! ```
//!
//! 1. The parser accepts what `serde_json` accepts, with the same value.
//! 2. After each write the text is normalized, and a document that is loaded from it reads and writes as the changed one.
//! 3. A write can be taken back.

use datatypes::extension::{Extension, Fields, Loaded, ReadField};
use json::{Arithmetic, Budget, Condition, Fragment, Json, KIND, Layout, Number, Origin, Path, Write};

/// Bounds the time and the memory of one input.
const TEXT_MAX: usize = 200_000;
const STEPS: usize = 200_000;
const OPERATIONS: usize = 12;

/// Checks one input.
pub fn check(input: &[u8]) {
    let mut lines = input.split(|&byte| byte == b'\n');
    let text = expanded(lines.next().unwrap_or_default());
    let Some(mut document) = parse(&text) else { return };
    for line in lines.take(OPERATIONS) {
        let mut parts = line.splitn(3, |&byte| byte == b'\t');
        let [operation, path, value] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let Ok(path) = Path::parse(path) else { continue };
        let before = text_of(root(&document));
        if before.len() > TEXT_MAX {
            return;
        }
        let mut loaded = load(&before);
        if let (Some(ours), Some(theirs)) = (read(&document, &path), read(&loaded, &path)) {
            assert!(ours == theirs, "the form of a document changes what a path finds");
        }
        let Some(write) = write_of(operation, &expanded(value)) else { continue };
        let _ = write.plan(root(&document), &path, Origin::Valkey, &mut budget());
        let Ok(plan) = write.plan(root(&document), &path, Origin::Ringslot, &mut budget()) else { continue };
        if plan.changed * expanded(value).len() > TEXT_MAX {
            return;
        }
        let again = write.plan(root(&loaded), &path, Origin::Ringslot, &mut Budget::unlimited());
        let again = again.expect("a replica accepts what its primary has accepted");
        assert_eq!((plan.changed, &plan.outcomes), (again.changed, &again.outcomes));
        plan.edits.apply(&mut document);
        let reversal = again.edits.apply_reversibly(&mut loaded);
        let after = text_of(root(&document));
        assert!(after == text_of(root(&loaded)), "the form of a document changes what a write does");
        assert!(
            after == text_of(root(&parse(&after).expect("a write leaves valid text"))),
            "the text is not normalized"
        );
        reversal.apply(&mut loaded);
        assert!(before == text_of(root(&loaded)), "a write is not taken back");
    }
}

fn expanded(text: &[u8]) -> Vec<u8> {
    let mut long = Vec::new();
    for &byte in text {
        match byte {
            b'~' if long.len() < TEXT_MAX / 4 => long.extend([b'x'; 1500]),
            b'^' if long.len() < TEXT_MAX / 4 => long.extend(b"1234567,".repeat(300)),
            _ => long.push(byte),
        }
    }
    long
}

/// Parses a text, and checks rule 1.
fn parse(text: &[u8]) -> Option<Extension> {
    let (ours, theirs) = (json::parse_document(text), serde_json::from_slice::<serde_json::Value>(text));
    match (&ours, &theirs) {
        (Ok(document), Ok(theirs)) => {
            let normal = text_of(root(document));
            assert!(normal == text_of(Fragment::parse(text).expect("it is valid").json()));
            // serde_json may round the last digit of a float in another way, also to infinity.
            assert!(serde_json::from_slice(&normal).map_or(true, |ours| is_near(&ours, theirs)));
        }
        (Ok(_), Err(error)) => {
            let error = error.to_string();
            assert!(
                error.starts_with("recursion limit") || error.starts_with("number out of range"),
                "{error}"
            );
        }
        (Err(error), Ok(_)) => assert!(error.to_string().starts_with("number out of range"), "{error}"),
        (Err(_), Err(_)) => {}
    }
    ours.ok()
}

fn is_near(ours: &serde_json::Value, theirs: &serde_json::Value) -> bool {
    use serde_json::Value::{Array, Number, Object};
    match (ours, theirs) {
        (Number(a), Number(b)) if a.is_f64() && b.is_f64() => true,
        (Array(a), Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_near(a, b)),
        (Object(a), Object(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.0 == b.0 && is_near(a.1, b.1))
        }
        _ => ours == theirs,
    }
}

fn load(text: &[u8]) -> Extension {
    let fields = &mut Fields::from(vec![ReadField::Bytes(text.to_vec())]);
    match (KIND.load)(KIND.formats[0], fields).expect("saved text is valid") {
        Loaded::Value(document) => document,
        Loaded::Unfinished(mut loading) => loop {
            if let Some(document) = loading.step(100).expect("saved text is valid") {
                break document;
            }
        },
    }
}

/// Returns the first values that a path finds, laid out for people.
fn read(document: &Extension, path: &Path<'_>) -> Option<Vec<Vec<u8>>> {
    let found = path.evaluate(root(document), &mut budget()).ok()?;
    let layout = Layout { indent: b"", newline: b"\n", space: b" " };
    found.iter().take(8).map(|item| layout.apply(&text_of(item.json()), &mut budget()).ok()).collect()
}

fn write_of(operation: &[u8], value: &[u8]) -> Option<Write> {
    let value = Fragment::parse(value).ok();
    let number = value.as_ref().and_then(|value| value.json().number());
    let index = number.and_then(Number::to_i64).unwrap_or(-1);
    Some(match operation.first()? {
        b's' => Write::Set(value?, Condition::Always),
        b'n' => Write::Set(value?, Condition::IfAbsent),
        b'm' => Write::Merge(value?),
        b'd' => Write::Delete,
        b'c' => Write::Clear,
        b'!' => Write::Toggle,
        b'+' => Write::Compute(Arithmetic::Add, number?),
        b'*' => Write::Compute(Arithmetic::Multiply, number?),
        b'e' => Write::Compute(Arithmetic::Power, number?),
        b'"' => Write::AppendString(value?),
        b'a' => Write::Insert(None, value?),
        b'i' => Write::Insert(Some(index), value?),
        b'p' => Write::Pop(index),
        b't' => Write::Trim(index, operation.len() as i64 - 3),
        _ => return None,
    })
}

fn budget() -> Budget {
    let mut budget = Budget::limited();
    budget.spend(json::limits::WORK - STEPS).expect("it has more");
    budget
}

fn root(document: &Extension) -> Json<'_> {
    json::view(document.as_ref()).expect("a document")
}

fn text_of(value: Json<'_>) -> Vec<u8> {
    let mut text = Vec::new();
    value.print(&mut text);
    assert_eq!(text.len(), value.text_len());
    text
}
