//! Rules that payloads must follow for any input, for the tests here and the fuzz target `dump_payload`. The rules for
//! files are in `file.rs`.

#[allow(dead_code)]
pub mod file;
#[allow(dead_code)]
pub mod newer;

use rdb::dump::{COMMON_VERSION, seal};
use rdb::read::Reader;
use rdb::{Corrupt, Decoder, Dump, Limits, Restore, Value, ValueRef, dump, kind, restore};

/// Checks bytes as a payload, and as the contents of a payload with a right footer.
#[allow(dead_code)]
pub fn check(bytes: &[u8]) {
    let limits = limits();
    drop(restore(bytes, &limits));
    let mut payload = bytes.to_vec();
    seal(COMMON_VERSION, 0, &mut payload);
    check_sealed(&payload, &limits);
}

/// Returns the limits of a node, with a low limit for strings so that tests reach it.
pub fn limits() -> Limits {
    Limits { string_bytes: 64 << 20, ..Limits::with_seed(7) }
}

/// Checks a payload with a right footer. It must be refused for its contents, or read as the same in whatever steps. A
/// value that is read must be written so that it reads the same again.
pub fn check_sealed(payload: &[u8], limits: &Limits) {
    let whole = restore(payload, limits);
    let stepped = in_steps(payload, limits);
    let value = match (whole, stepped) {
        (Err(reason), Err(again)) => {
            assert_eq!(reason, again, "in steps it is refused for another reason");
            assert!(!reason.in_footer(), "the footer is right");
            return;
        }
        (Ok(value), Ok(stepped)) => {
            assert_eq!(contents(value.as_ref()), contents(stepped.as_ref()), "in steps it is another");
            value
        }
        (whole, stepped) => panic!("whole: {:?}; in steps: {:?}", whole.err(), stepped.err()),
    };
    check_value(&value, limits);
    check_prefixes(payload, limits, &value);
}

/// Checks that a value is written so that it reads the same again.
fn check_value(value: &Value, limits: &Limits) {
    let mut written = Vec::new();
    dump(value.as_ref(), &mut written);
    for version in [10, 11] {
        let mut dump = Dump::new(version);
        let mut stepped = Vec::new();
        while !dump.step(value.as_ref(), 1, &mut stepped) {}
        assert!(version == 11 || stepped == written, "in steps it is written otherwise");
        let again = restore(&stepped, limits).unwrap_or_else(|reason| panic!("our own payload: {reason}"));
        let expected = contents(value.as_ref());
        assert_eq!(contents(again.as_ref()), expected, "it reads as something else");
    }
}

/// Checks that a value which arrives in pieces waits for the rest, and is then the same.
fn check_prefixes(payload: &[u8], limits: &Limits, value: &Value) {
    let (body, footer) = payload.split_at(payload.len() - 10);
    let is_of_valkey = footer[0] >= 80 && body[0] > kind::STREAM_3;
    let mut decoder = Decoder::new(if is_of_valkey { kind::OF_VALKEY | body[0] } else { body[0] });
    let mut at = 1;
    let cuts = (1..=16).map(|part| 1 + (body.len() - 1) * part / 16);
    for cut in cuts {
        let mut input = Reader::new(&body[..cut], limits.string_bytes);
        input.set_position(at);
        let result = decoder.step(&mut input, limits, &mut { usize::MAX });
        at = input.position();
        match result {
            Err(Corrupt::Truncated) => (),
            Ok(Some(arrived)) => {
                assert_eq!(contents(arrived.as_ref()), contents(value.as_ref()), "in pieces it is another");
                return;
            }
            other => panic!("a piece of {cut} bytes gives {:?}", other.map(|_| ())),
        }
    }
    panic!("the whole is not enough");
}

fn in_steps(payload: &[u8], limits: &Limits) -> Result<Value, Corrupt> {
    let mut restore = Restore::new();
    loop {
        if let Some(value) = restore.step(payload, limits, 1)? {
            return Ok(value);
        }
    }
}

/// Returns the elements of a value, each after its length. They are sorted if the value has no order.
pub fn contents(value: ValueRef<'_>) -> (usize, Vec<u8>) {
    let mut items: Vec<Vec<Vec<u8>>> = Vec::new();
    match value {
        ValueRef::String(text) => items.push(vec![text.to_vec()]),
        ValueRef::List(list) => items.extend(list.iter().map(|item| vec![item.to_bytes().into_owned()])),
        ValueRef::Set(set) => {
            items.extend(set.iter().map(|item| vec![item.to_bytes().into_owned()]));
            items.sort();
        }
        ValueRef::SortedSet(set) => {
            let pair = |score: f64| score.to_le_bytes().to_vec();
            items.extend(set.iter().map(|(member, score)| vec![member.to_bytes().into_owned(), pair(score)]));
            items.sort();
        }
        ValueRef::Hash(hash) => {
            for entry in hash.entries() {
                let mut words =
                    vec![entry.field.to_bytes().into_owned(), entry.value.to_bytes().into_owned()];
                words.extend(entry.expiry.map(|time| time.to_le_bytes().to_vec()));
                items.push(words);
            }
            items.sort();
        }
        ValueRef::Extension(value) => {
            let mut fields = Vec::new();
            rdb::module::hash_fields(value, |bytes| fields.extend_from_slice(bytes));
            items.push(vec![fields]);
        }
        ValueRef::Stream(stream) => {
            for entry in stream.get().iter() {
                let id = entry.id();
                let mut words = vec![format!("{}-{}", id.ms, id.seq).into_bytes()];
                for (field, value) in entry.fields() {
                    words.extend([field.to_bytes().into_owned(), value.to_bytes().into_owned()]);
                }
                items.push(words);
            }
        }
    }
    let mut joined = Vec::new();
    for word in items.iter().flatten() {
        joined.extend((word.len() as u32).to_le_bytes());
        joined.extend(word);
    }
    (items.len(), joined)
}

/// Returns the bytes of a text in a test: pairs of hexadecimal digits, with spaces anywhere.
#[allow(dead_code)]
pub fn bytes(hex: &str) -> Vec<u8> {
    let digits: Vec<u32> = hex.chars().filter_map(|digit| digit.to_digit(16)).collect();
    digits.chunks(2).map(|pair| (pair[0] << 4 | pair[1]) as u8).collect()
}

/// Returns the text for some bytes, as [`bytes`] reads it.
#[allow(dead_code)]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
