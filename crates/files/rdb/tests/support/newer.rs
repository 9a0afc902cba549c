//! Values and files of the versions since Redis 8.6 and Valkey 9.2, written by hand.

use super::{bytes, file::File};
use rdb::file::{EntryReader, FileReader, Inspector, LeftOut, Piece, Unreadable, write_family};
use rdb::{Corrupt, Lack, ModuleId};

/// The first version of each family that has all of its types.
pub const REDIS: u16 = 17;
pub const VALKEY: u16 = 81;

/// The number of the module type "testmodul" in version 0 of its format.
const MODULE: u64 = 0xb5eb_2d9a_876e_9400;

/// The entries of a stream, 1-1 and 2-1, and its counters.
const ENTRIES: &str = "01 10 0000000000000001 0000000000000001
    28 28000000 0f00 0201 0001 0101 816602 0001 0201 0001 0001 817602 0401 0201 0101 0001 817702 0401 ff
    02 02 01 01 01 00 00 02";

/// Returns payloads without their footers, with the version that the footer needs.
pub fn values() -> Vec<(u16, Vec<u8>)> {
    let of_redis = [
        // A stream of 8.6 with the group "g" and no pending entry. The producer "p" has sent "i" as 1-1.
        format!("1a {ENTRIES} 01 0167 01 01 01 00 00 4064 4064 01 0170 01 0169 01 01 01 00"),
        // A stream of 8.8. Its group has the consumer "c" with the entry 1-1. The entry 2-1 was released.
        format!(
            "1b {ENTRIES} 01 0167 02 01 02
                02 0000000000000001 0000000000000001 c9325f09a2010000 01
                   0000000000000002 0000000000000001 0000000000000000 03
                01 0163 c9325f09a2010000 c9325f09a2010000 01 0000000000000001 0000000000000001
                01 0000000000000002 0000000000000001
                4064 4064 00 00 00"
        ),
        // Hashes with the fields "id" and "name": both as listpacks, and both one by one.
        "1d 00 11 11000000 0200 82696403 846e616d6505 ff 10 10000000 0300 0301 0701 83616e6e04 ff".to_owned(),
        "1f 01 02 026964 046e616d65 0137 03616e6e".to_owned(),
        // The same with the names one by one and the values as a listpack, and the other way round.
        "1d 01 02 026964 046e616d65 10 10000000 0300 0301 0701 83616e6e04 ff".to_owned(),
        "1f 00 11 11000000 0200 82696403 846e616d6505 ff 0137 03616e6e".to_owned(),
        // Sets of "a" and "b", which could expire, but do not.
        "22 0000000000000000 11 11000000 0400 816102 0001 816202 0001 ff".to_owned(),
        "23 0000000000000000 02 00 0161 00 0162".to_owned(),
        // An array whose next element gets the index 6, with a string, an integer, a double and a short string.
        "1c 04 01 05 00 00 0161 01 01 0500000000000000 02 02 000000000000f83f 05 03 0162".to_owned(),
    ];
    // A hash of Valkey whose field "b" expires.
    let of_valkey = ["16 02 0161 c001 ffffffffffffffff 0162 c002 00d8c32cbb030000".to_owned()];
    let with = |version: u16| move |hex: &String| (version, bytes(hex));
    of_redis.iter().map(with(REDIS)).chain(of_valkey.iter().map(with(VALKEY))).collect()
}

/// Returns values that this server does not have, like [`values`], and what is missing.
pub fn lacking() -> Vec<(u16, Vec<u8>, Lack)> {
    let of_redis = [
        // Values of a module: a signed and an unsigned integer, a float, a double and a string.
        (format!("07 81{MODULE:016x} 01 05 02 4105 03 0000c03f 04 000000000000f83f 05 0161 00"), module()),
        ("21 0b 08 0000000000000000".to_owned(), Lack::Bitmap),
        ("24 8165a1b2c3d4e5f600".to_owned(), Lack::RateLimit),
        // Sets whose member "b" expires.
        (
            "22 e803000000000000 12 12000000 0400 816202 c3e802 816102 0001 ff".to_owned(),
            Lack::ExpiringMembers,
        ),
        ("23 e803000000000000 02 00 0161 01 0162".to_owned(), Lack::ExpiringMembers),
    ];
    // A path hash with the fields of two paths.
    let of_valkey = [("17 02 0170 01 0166 0176 0171 02 0166 0176 0167 0177".to_owned(), Lack::PathHash)];
    let with = |version: u16| move |(hex, lack): &(String, Lack)| (version, bytes(hex), *lack);
    of_redis.iter().map(with(REDIS)).chain(of_valkey.iter().map(with(VALKEY))).collect()
}

/// Returns the module of the values here.
pub fn module() -> Lack {
    Lack::Module(ModuleId(MODULE))
}

/// Returns files with all values, each with the version of one family: only those that this server has, and others, too.
pub fn files() -> Vec<Vec<u8>> {
    let mut files = Vec::new();
    for (magic, version) in [("REDIS0017", REDIS), ("VALKEY081", VALKEY)] {
        let mut file = magic.as_bytes().to_vec();
        if version == REDIS {
            // The template 5 has the names "id" and "name".
            file.extend(bytes("f2 05 02 026964 046e616d65"));
        }
        file.extend(bytes("fe 00 fb 10 01"));
        if version == REDIS {
            // Two hashes refer to the template. The first has its values in a listpack, and expires.
            file.extend(bytes("fc 00d8c32cbb030000 1e 0178 10 10000000 0300 0501 0701 83616e6e04 ff"));
            file.extend(bytes("20 0179 05 0137 03616e6e"));
            // This key is never evicted, and how it was used in Redis Enterprise does not matter.
            file.extend(bytes("f1 6b 4043 f8 07 00 017a 0131"));
        }
        let keyed = |(index, value): (usize, &Vec<u8>)| {
            let mut entry = vec![value[0], 1, b'A' + index as u8];
            entry.extend_from_slice(&value[1..]);
            entry
        };
        let of_family = values().into_iter().filter(|value| value.0 == version);
        let of_family: Vec<Vec<u8>> = of_family.map(|(_, value)| value).collect();
        file.extend(of_family.iter().enumerate().flat_map(keyed));
        files.push([file.clone(), bytes("ff 0000000000000000")].concat());

        let lacking = lacking().into_iter().filter(|value| value.0 == version);
        let lacking: Vec<Vec<u8>> = lacking.map(|(_, value, _)| value).collect();
        file.extend(bytes("fe 01"));
        file.extend(lacking.iter().enumerate().flat_map(keyed));
        if version == REDIS {
            // Data that a module has attached to a key, and data of that module alone.
            file.extend(bytes("fd 01000000 f3 01 01020304 05 0161 00 00 016d 0131"));
            file.extend(bytes(&format!("f7 81{MODULE:016x} 02 02 05 0161 00")));
        }
        file.extend(bytes("00 016e 0132 ff 0000000000000000"));
        files.push(file);
    }
    files
}

/// Reads a file without what this server does not have. Checks that the reader agrees with the inspector.
pub fn read_leaving_out(file: &[u8], piece: usize) -> Result<(File, LeftOut), Unreadable> {
    let mut inspector = Inspector::new(super::limits().string_bytes, u64::MAX).leave_out();
    file.chunks(piece).try_for_each(|piece| inspector.inspect(piece))?;
    let keys = inspector.keys()?;
    let left_out = inspector.left_out().expect("it leaves out").clone();

    let mut reader = FileReader::new(super::limits().string_bytes).leave_out(left_out.clone());
    let (mut found, mut count) = (File::default(), 0);
    // The entries of a family can follow each other in one part.
    let mut entries = EntryReader::new();
    let mut family_written = false;
    // The pieces have another length than those that the inspector got.
    for piece in file.chunks(piece + 3) {
        reader.feed(piece);
        while let Some(piece) = reader.next_piece().expect("the inspector has found no error") {
            match piece {
                Piece::Entry { family, bytes, .. } => {
                    count += 1;
                    if !family_written {
                        let mut part = Vec::new();
                        write_family(family, &mut part);
                        entries.feed(part);
                        family_written = true;
                    }
                    entries.feed(bytes.to_vec());
                }
                Piece::More { bytes, .. } => entries.feed(bytes.to_vec()),
                _ => continue,
            }
            loop {
                let mut budget = usize::MAX;
                match entries.next_entry(&super::limits(), &mut budget) {
                    Ok(Some(entry)) => found.keys.push(super::file::Key {
                        database: 0,
                        name: entry.key.to_vec(),
                        expiry: entry.expiry,
                        usage: entry.usage,
                        contents: super::contents(entry.value.as_ref()),
                    }),
                    Ok(None) => break,
                    Err(Corrupt::Lacking(lack)) => panic!("it should be left out: {lack}"),
                    Err(reason) => return Err(Unreadable::Damaged(reason)),
                }
            }
        }
    }
    assert_eq!(count, keys, "the inspector has counted other keys");
    assert_eq!(reader.left_out(), Some(&left_out), "the reader has left out something else");
    Ok((found, left_out))
}
