//! Values and files of the versions since Redis 8.6 and Valkey 9.2.

use crate::support::file::{check, read};
use crate::support::newer::{REDIS, files, lacking, module, read_leaving_out, values};
use crate::support::{self, bytes, check_sealed, contents, limits};
use rdb::dump::seal;
use rdb::{Corrupt, Lack, Value, dump, kind, restore};

/// Returns the value of a payload without a footer.
fn value(version: u16, body: &[u8]) -> Result<Value, Corrupt> {
    let mut payload = body.to_vec();
    seal(version, 0, &mut payload);
    check_sealed(&payload, &limits());
    restore(&payload, &limits())
}

/// Returns the elements of a value as text.
fn words(value: &Value) -> Vec<String> {
    let (_, joined) = contents(value.as_ref());
    let (mut words, mut rest) = (Vec::new(), &joined[..]);
    while let Some((length, after)) = rest.split_first_chunk() {
        let (word, after) = after.split_at(u32::from_le_bytes(*length) as usize);
        words.push(String::from_utf8_lossy(word).into_owned());
        rest = after;
    }
    words
}

#[test]
fn values_are_read_as_those_that_this_server_has() {
    for (version, body) in values() {
        let value = value(version, &body).unwrap_or_else(|reason| panic!("type {}: {reason}", body[0]));
        let expected: &[&str] = match &value {
            Value::Stream(_) => &["1-1", "f", "v", "2-1", "f", "w"],
            Value::Set(_) => &["a", "b"],
            Value::Hash(hash) if hash.as_ref().next_expiry().is_some() => continue,
            Value::Hash(_) => &["id", "7", "name", "ann"],
            Value::Extension(array) => {
                let array = array.downcast::<arrays::Array>().expect("it is an array");
                let found =
                    [0, 1, 2, 5].map(|index| array.get(index).map(|one| one.with_bytes(<[u8]>::to_vec)));
                assert_eq!(found, ["a", "5", "1.5", "b"].map(|one| Some(one.into())));
                assert_eq!((array.count(), array.cursor()), (4, 6));
                continue;
            }
            _ => panic!("there is no other type"),
        };
        assert_eq!(words(&value), expected, "type {}", body[0]);
        // Redis 7.0 can read the value, unless it is a stream with producers.
        let mut written = Vec::new();
        dump(value.as_ref(), &mut written);
        assert_eq!(written[written.len() - 10], if value.as_ref().has_producers() { 13 } else { 10 });
    }
}

#[test]
fn producers_of_streams_are_read_and_written_again() {
    // This is an empty stream whose producer `p` has sent the messages `i` and `j`, and `i` again.
    let body = |window: &str, second: &str| {
        bytes(&format!("1b 00 00 0501 0000 0000 02 00 {window} 01 0170 02 0169 0500 {second} 0501 02 01"))
    };
    let stream = value(REDIS, &body("07 02", "016a")).expect("it is right");
    let mut written = Vec::new();
    dump(stream.as_ref(), &mut written);
    let expected = [&[kind::STREAM_4], &body("07 02", "016a")[1..], &[13, 0]].concat();
    assert_eq!(written[..written.len() - 8], expected);
    for wrong in [body("00 02", "016a"), body("07 00", "016a"), body("07 02", "0169")] {
        assert!(matches!(value(REDIS, &wrong), Err(Corrupt::Stream(_))));
    }
    let unused =
        value(REDIS, &bytes("1b 00 00 0000 0000 0000 00 00 4064 4064 00 00 00")).expect("it is right");
    assert!(!unused.as_ref().has_producers());
}

#[test]
fn released_entries_of_streams_can_be_claimed() {
    let (_, body) = values().into_iter().find(|(_, body)| body[0] == kind::STREAM_5).expect("there is one");
    let Ok(Value::Stream(stream)) = value(REDIS, &body) else { panic!("it is a stream") };
    let group = stream.group(b"g").expect("it has a group");
    let pending = |name: &[u8]| {
        let consumer = group.consumer(name).and_then(|id| group.consumer_state(id));
        consumer.expect("the consumer is there").pending_len()
    };
    assert_eq!((group.pending_len(), pending(b"c"), pending(datatypes::stream::RELEASED)), (2, 1, 1));

    // The entry 1-1 has a consumer, and 3-1 is not pending.
    let text = support::hex(&body);
    for id in ["00000000000000010000000000000001", "00000000000000030000000000000001"] {
        let at = text.rfind("00000000000000020000000000000001").expect("it is there");
        let wrong = format!("{}{id}{}", &text[..at], &text[at + 32..]);
        assert!(matches!(value(REDIS, &bytes(&wrong)), Err(Corrupt::Stream(_))), "{id}");
    }
}

#[test]
fn values_that_are_not_here_are_named() {
    for (version, body, lack) in lacking() {
        assert_eq!(value(version, &body).err(), Some(Corrupt::Lacking(lack)));
    }
    // Redis 8.6 writes what modules know of a key before the type.
    assert_eq!(
        value(REDIS, &bytes("f3 01 01020304 00 00 0131")).err(),
        Some(Corrupt::Lacking(Lack::Metadata))
    );
    assert_eq!(
        module().to_string(),
        "needs a module with the type 'testmodul', which this server does not have"
    );
}

#[test]
fn wrong_values_are_refused() {
    for (body, reason) in [
        ("1d 02 00", Corrupt::Template("the form of its names is not known")),
        ("1f 01 00", Corrupt::Template("it has no names")),
        ("1f 00 07 07000000 0000 ff", Corrupt::Template("it has no names")),
        ("1f 01 02 0161 0161 0131 0132", Corrupt::Duplicate),
        (
            "1d 01 01 0161 0d 0d000000 0300 0501 0101 0201 ff",
            Corrupt::Template("it has another number of values than names"),
        ),
        ("1e 0b 0b000000 0200 0501 0101 ff", Corrupt::Template("it is not in the payload")),
        ("20 05 0131", Corrupt::Template("it is not in the payload")),
        ("22 0000000000000000 0d 0d000000 0300 0101 0001 0201 ff", Corrupt::Odd),
        ("22 0000000000000000 0f 0f000000 0400 0101 0001 0101 0001 ff", Corrupt::Duplicate),
        ("23 0000000000000000 02 00 0161 00 0161", Corrupt::Duplicate),
        ("23 0000000000000000 00", Corrupt::Empty),
        ("25 00", Corrupt::Type(37)),
        ("96 01 0161 0162 ffffffffffffffff", Corrupt::Type(0x96)),
    ] {
        assert_eq!(value(REDIS, &bytes(body)).err(), Some(reason), "{body}");
    }
    for version in [18, 79, 82] {
        let mut payload = bytes("00 0131");
        seal(version, 0, &mut payload);
        assert_eq!(restore(&payload, &limits()).err(), Some(Corrupt::Version(version)));
    }
}

/// Redis 8.8 and 8.10 wrote the backlen of an element of 16383 bytes in two bytes rather than three.
#[test]
fn short_backlens_are_read() {
    let text = "78".repeat(16378);
    // The listpack has 6 bytes, the tag of the string 5, and its backlen 2. The last byte is the end.
    let pack = format!("800000 4008 08400000 0100 f0 fa3f0000 {text} 7fff ff");
    for body in [format!("12 01 02 {pack}"), format!("14 {pack}")] {
        let value = value(14, &bytes(&body)).unwrap_or_else(|reason| panic!("{reason}"));
        assert_eq!(words(&value), ["x".repeat(16378)]);
    }
}

#[test]
fn files_are_read() {
    for (index, file) in files().iter().enumerate() {
        check(file);
        let whole = read(std::iter::once(&file[..]), usize::MAX);
        let names = |keys: &[support::file::Key]| -> String {
            keys.iter().map(|key| String::from_utf8_lossy(&key.name).into_owned()).collect()
        };
        for piece in [1, 10, 100, file.len()] {
            let (found, left_out) = read_leaving_out(file, piece).unwrap_or_else(|reason| panic!("{reason}"));
            match (index, &whole) {
                (0 | 2, Ok(whole)) => {
                    assert_eq!(found.keys.len(), whole.keys.len());
                    assert!(left_out.is_empty());
                    assert_eq!(names(&whole.keys), if index == 0 { "xyzABCDEFGHI" } else { "A" });
                    if index == 0 {
                        assert_eq!(whole.keys[0].contents, whole.keys[1].contents);
                        assert_eq!(whole.keys[0].contents, whole.keys[5].contents);
                        assert_eq!(whole.keys[0].expiry, Some(4_102_444_800_000));
                    }
                }
                (1, Err(Corrupt::Lacking(lack))) => {
                    assert_eq!(*lack, module());
                    assert_eq!(
                        (left_out.keys(), left_out.metadata(), left_out.module_data().len()),
                        (5, 1, 1)
                    );
                    assert_eq!(names(&found.keys), "xyzABCDEFGHImn");
                    let (first, last) = (&left_out.first()[0], &left_out.first()[4]);
                    assert_eq!((first.database, &first.key[..], first.lack), (1, "A", module()));
                    assert_eq!((&last.key[..], last.lack), ("E", Lack::ExpiringMembers));
                }
                (3, Err(Corrupt::Lacking(Lack::PathHash))) => {
                    assert_eq!((left_out.keys(), names(&found.keys)), (1, "An".to_owned()));
                    assert_eq!(
                        left_out.to_string(),
                        "keys left out: 1; the key 'A' in database 1 is a path hash, which this server does not have"
                    );
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

/// A large set is passed on as it comes. So only the inspector can leave it out if its last member expires.
#[test]
fn a_large_set_whose_last_member_expires_is_left_out() {
    let mut file = b"REDIS0017".to_vec();
    file.extend(bytes("23 0173 0000000000000000 4400"));
    (0..1023u32).for_each(|member| {
        file.extend_from_slice(&[0, 4]);
        file.extend(member.to_le_bytes());
    });
    file.extend(bytes("01 0162 00 0161 0131 ff 0000000000000000"));
    check(&file);
    for piece in [1, 100, 10_000] {
        let (found, left_out) = read_leaving_out(&file, piece).expect("it is right");
        assert_eq!((found.keys.len(), left_out.keys(), &left_out.first()[0].key[..]), (1, 1, "s"));
    }
}

/// Names of a template are not read again when more of them come.
#[test]
fn a_long_template_takes_no_long_time() {
    let mut file = b"REDIS0015".to_vec();
    file.extend(bytes("f2 01 80000f4240"));
    file.extend(vec![0; 1_000_000]);
    file.extend(bytes("ff 0000000000000000"));
    assert_eq!(read(file.chunks(100), usize::MAX), Ok(support::file::File::default()));
}

#[test]
fn wrong_files_are_refused() {
    let file = |body: &str| [b"REDIS0015".to_vec(), bytes(body), bytes("ff 0000000000000000")].concat();
    let long_name = format!("f2 01 01 4201 {}", "61".repeat(513));
    for (body, reason) in [
        ("f2 01 00", Corrupt::Template("it has no names")),
        ("f2 01 01 0161 f2 01 01 0161", Corrupt::Template("two have the same number")),
        ("20 0178 05 0131", Corrupt::Template("a hash refers to one that is not there")),
        ("1e 0178 07 07000000 0000 ff", Corrupt::Template("a hash has no number of one")),
        (&long_name, Corrupt::Template("its names are too long")),
        ("f3 08 00 0178 0131", Corrupt::Stray),
        (&"f9 01".repeat(20), Corrupt::Stray),
        // The first member of a set expires, and the name of the second one is longer than any string.
        (
            "23 0173 0000000000000000 02 01 0161 00 81ffffffffffffffff",
            Corrupt::Lacking(Lack::ExpiringMembers),
        ),
    ] {
        let file = file(body);
        check(&file);
        assert_eq!(read(std::iter::once(&file[..]), usize::MAX), Err(reason), "{body}");
    }
    assert_eq!(read(std::iter::once(&b"VCS\x01\x01\0\0\0\0\0"[..]), 1), Err(Corrupt::Compressed));
}
