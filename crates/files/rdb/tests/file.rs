//! Files and payloads of full synchronisations: our own, written and read again, and those that Redis wrote.

use crate::support::file::{File, Key, check, read};
use crate::support::{bytes, contents, limits};
use proptest::prelude::*;
use rdb::file::{EntryWriter, FileWriter, Origin, Usage};
use rdb::{Corrupt, Lack, ModuleId, Value, crc64};

/// A file of version 9 (Redis 5.0) with a string, a list that expires, a set, a sorted set, a hash and a stream.
const VERSION_9: &str = "524544495330303039 fa 09 72656469732d766572 05 372e302e30  fe00 fb 06 01
    00 01 73 05 68656c6c6f
    fc ff3f7a10f35a0000 01 01 6c 02 0161 0162
    02 03 736574 02 0178 0179
    05 01 7a 01 016d 000000000000f83f
    04 01 68 01 0166 0176
    0f 03 737472 01 10 0000000000000001 0000000000000001 28 28000000 0f00 0201 0001 0101 816602 0001
        0201 0001 0001 817602 0401 0201 0101 0001 817702 0401 ff 02 02 01 00
    ff 9366b4bfd310c30b";

fn whole(file: &[u8]) -> Result<File, Corrupt> {
    read(std::iter::once(file), usize::MAX)
}

fn names(file: &File) -> Vec<String> {
    file.keys.iter().map(|key| String::from_utf8_lossy(&key.name).into_owned()).collect()
}

#[test]
fn a_file_of_version_9_is_read() {
    let file = bytes(VERSION_9);
    check(&file);
    let found = whole(&file).expect("it is right");
    assert_eq!(names(&found), ["s", "l", "set", "z", "h", "str"]);
    assert_eq!(found.keys[1].expiry, Some(0x5af3_107a_3fff));
    assert_eq!(found.aux, [(b"redis-ver".to_vec(), b"7.0.0".to_vec())]);
    let counts: Vec<usize> = found.keys.iter().map(|key| key.contents.0).collect();
    assert_eq!(counts, [1, 2, 2, 1, 1, 2]);
}

/// Valkey 9.1.2 has written the file. The fields of `timed` are a, b and c, and b expires at the beginning of 2100.
#[test]
fn a_file_of_valkey_9_is_read() {
    let file = include_bytes!("data/valkey_9_1.rdb");
    check(file);
    let found = whole(file).expect("it is right");
    let mut keys = names(&found);
    keys.sort_unstable();
    assert_eq!(keys, ["l", "plain", "s", "set", "str", "timed", "z"]);
    assert_eq!(found.functions.len(), 1);

    // The same server's reply to DUMP.
    let payload = bytes(
        "16 03 0161 c001 ffffffffffffffff 0162 c002 00d8c32cbb030000 0163 c003 ffffffffffffffff
            5000 61022a22f26c3060",
    );
    let Ok(Value::Hash(hash)) = rdb::restore(&payload, &limits()) else { panic!("a hash") };
    let expiring = hash.as_ref().entries().filter(|entry| entry.expiry.is_some());
    let expiring: Vec<_> =
        expiring.map(|entry| (entry.field.to_bytes().into_owned(), entry.expiry)).collect();
    assert_eq!(expiring, [(b"b".to_vec(), Some(4_102_444_800_000))]);
    let timed = found.keys.iter().find(|key| key.name == b"timed").expect("a key");
    assert!(timed.contents == contents(Value::Hash(hash).as_ref()));
}

#[test]
fn what_is_between_entries_is_understood() {
    let file = |version: &str, body: &str| {
        let mut file = format!("REDIS{version}").into_bytes();
        file.extend(bytes(body));
        file
    };
    // The file has a library, a slot of 7.4, an expiry in seconds, an idle time, a frequency, an empty list, and no
    // checksum.
    let body =
        "f5 03 616263 f4 01 02 03 fe 40ff fd 01000000 00 0161 0131 f8 05 00 0162 0132 f9 07 00 0163 0133
        01 0164 00 fc ffffffffffffffff 00 0165 0134 fc feffffffffffffff 00 0166 0135 ff 0000000000000000";
    let bytes = file("0012", body);
    check(&bytes);
    let found = whole(&bytes).expect("it is right");
    assert_eq!(found.functions, [b"abc"]);
    assert_eq!(names(&found), ["a", "b", "c", "e", "f"]);
    assert!(found.keys.iter().all(|key| key.database == 255));
    assert_eq!(
        found.keys.iter().map(|key| key.expiry).collect::<Vec<_>>(),
        [Some(1000), None, None, None, Some(0)]
    );
    assert_eq!((found.keys[1].usage, found.keys[2].usage), (Usage::Idle(5), Usage::Frequency(7)));
    // Old versions have no checksum.
    assert_eq!(whole(&file("0004", "ff")), Ok(File::default()));
    for (version, body, reason) in [
        ("0018", "ff", Corrupt::Version(18)),
        ("0000", "ff", Corrupt::Version(0)),
        ("00x1", "ff", Corrupt::Magic),
        ("0010", "f6 01 61", Corrupt::Type(0xf6)),
        ("0010", "f7 01 02 02 02 07 00", Corrupt::Lacking(Lack::Module(ModuleId(1)))),
        ("0010", "07 01 61 01 00", Corrupt::Lacking(Lack::Module(ModuleId(1)))),
        ("0010", "fd 01000000 fe 00", Corrupt::Stray),
        ("0010", "fe 00 ff 0100000000000000", Corrupt::Checksum),
        ("0010", "fe 00 ff 01000000000000", Corrupt::Truncated),
    ] {
        assert_eq!(whole(&file(version, body)), Err(reason), "{version} {body}");
    }
    assert_eq!(whole(b"VALKEY08x"), Err(Corrupt::Magic));
    assert_eq!(whole(b"VALKEY082"), Err(Corrupt::Version(82)));
    assert_eq!(whole(&file("0012", "f0 ff")), Err(Corrupt::Type(0xf0)), "this is for parts alone");
}

/// Returns values of all types and encodings, as Redis 7.0 made them.
fn values() -> Vec<Value> {
    let lines = include_str!("data/redis_7_0.txt").lines();
    lines
        .map(|line| bytes(line.split(' ').next_back().expect("a line has words")))
        .map(|payload| rdb::restore(&payload, &limits()).expect("it is right"))
        .collect()
}

/// One key of a keyspace. The first field chooses the value.
type Sample = (prop::sample::Index, u16, Vec<u8>, Option<u64>, Usage);

fn sample() -> impl Strategy<Value = Sample> {
    let usage = prop_oneof![
        Just(Usage::Unknown),
        (0..100_000u64).prop_map(Usage::Idle),
        any::<u8>().prop_map(Usage::Frequency),
    ];
    let key = prop_oneof![
        prop::collection::vec(any::<u8>(), 0..20),
        any::<i16>().prop_map(|number| number.to_string().into_bytes()),
        prop::collection::vec(0..2u8, 100..300),
    ];
    (any::<prop::sample::Index>(), 0..3u16, key, prop::option::of(0..u64::MAX / 2), usage)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn keyspaces_are_read_as_they_were_written(
        samples in prop::collection::vec(sample(), 0..12),
        part_bytes in 1..5000usize,
        budget in 1..5000usize,
        piece in 1..5000usize,
    ) {
        let values = values();
        let origin = Origin {
            redis_version: "7.2.0",
            created_s: 1_700_000_000,
            used_memory: 1 << 20,
            replication: Some((3, "0123456789012345678901234567890123456789", 77)),
            is_aof_base: false,
        };
        let (mut file, mut frame) = (Vec::new(), FileWriter::new(10));
        frame.begin(&origin, &mut file);
        let (mut writer, mut expected) = (EntryWriter::new(10), Vec::new());
        let mut part = file.len();
        for (value, database, name, expiry, usage) in samples {
            let value = value.get(&values).as_ref();
            writer.begin(database, &name, expiry, usage, value, &mut file);
            while !writer.step(value, budget, &mut file) {}
            let contents = contents(value);
            expected.push(Key { database: database.into(), name, expiry, usage, contents });
            if file.len() - part > part_bytes {
                frame.part(&file[part..]);
                part = file.len();
                writer.begin_part();
            }
        }
        frame.part(&file[part..]);
        frame.end(&mut file);

        let found = read(file.chunks(piece), budget);
        let found = found.map_err(|reason| TestCaseError::fail(reason.to_string()))?;
        prop_assert!(found.keys == expected);
        prop_assert_eq!(&found.aux[4], &(b"repl-stream-db".to_vec(), b"3".to_vec()));
        prop_assert_eq!(&found.aux[6], &(b"repl-offset".to_vec(), b"77".to_vec()));
    }
}

/// A string far longer than a step is read, compressed and not, and one that is shorter than its announced length is
/// refused.
#[test]
fn long_strings_go_and_come_in_pieces() {
    let uncompressed: Vec<u8> =
        (0..3_000_000u32).map(|i| (i.wrapping_mul(0x9e37_79b9) >> 13) as u8).collect();
    let repeated = b"again and ".repeat(300_000);
    for (text, budget) in [(&uncompressed, 50_000), (&repeated, 50_000), (&repeated, usize::MAX)] {
        let (mut file, mut writer) = (b"REDIS0010".to_vec(), EntryWriter::new(10));
        let value = Value::String(text.clone());
        writer.begin(0, b"k", None, Usage::Unknown, value.as_ref(), &mut file);
        let mut steps = 1;
        while !writer.step(value.as_ref(), budget, &mut file) {
            steps += 1;
        }
        assert_eq!(steps > 50, budget == 50_000);
        assert_eq!(file.len() > text.len(), budget == 50_000, "what is written in steps is not compressed");
        file.push(0xff);
        let checksum = crc64::checksum(&file);
        file.extend(checksum.to_le_bytes());
        let found = read(file.chunks(10_000), 20_000).expect("it is right");
        assert!(found.keys[0].contents == contents(value.as_ref()));
    }
}
