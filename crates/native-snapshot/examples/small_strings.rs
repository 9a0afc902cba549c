//! Measures the time that a million small strings take to be written and read, in this format and in RDB. Keys have 16
//! bytes and values 32. One thread does everything, so the figures are processor time.
//!
//! ```text
//!     cargo run --release -p ringslot-native-snapshot --example small_strings [part of a row's name]
//! ```

use native_snapshot::{EntryReader, EntryWriter, Facts, FileReader, FileWriter, Piece};
use rdb::file::{Origin, Usage};
use rdb::{Limits, ValueRef};
use std::hint::black_box;

const KEYS: u64 = 1_000_000;
const PART: usize = 32 << 10;
const ROUNDS: usize = 5;
const STEP: usize = 32 << 10;
/// Bytes that are read from the file at once.
const READ: usize = 64 << 10;

/// A key with its value.
type Entry = ([u8; 16], [u8; 32]);

fn main() {
    let mut entries: Vec<Entry> = (0..KEYS).map(entry).collect();
    entries.sort_by_cached_key(|(key, _)| slot::slot_of(key));
    let (rdb, archive) = (rdb_parts(&entries), parts(&entries));
    let sizes = [&rdb, &archive].map(|parts| parts.iter().map(Vec::len).sum::<usize>());
    let (rdb_file, file) = (rdb_file(&rdb), file(&archive));

    let rows: [(&str, &dyn Fn()); 8] = [
        ("RDB: write", &|| write_rdb(&entries, true, &mut |part| part.clear())),
        ("RDB: write without compression", &|| write_rdb(&entries, false, &mut |part| part.clear())),
        ("RDB: find the entries (control thread)", &|| split_rdb(&rdb_file)),
        ("RDB: read (cores)", &|| read_rdb(&rdb)),
        ("archive: write", &|| write(&entries, &mut |part| part.clear())),
        ("archive: find the frames (control thread)", &|| split(&file)),
        ("archive: read (cores)", &|| read(&archive)),
        ("archive: read with borrowed strings (cores)", &|| read_borrowed(&archive)),
    ];
    let wanted = std::env::args().nth(1).unwrap_or_default();
    for (name, run) in rows.into_iter().filter(|(name, _)| name.contains(&wanted)) {
        let times = (0..ROUNDS).map(|_| {
            let start = cpu_time();
            run();
            cpu_time() - start
        });
        let best = times.min().expect("there are rounds");
        println!("{name:45} {:6.1} ns a key", best as f64 / KEYS as f64);
    }
    let [rdb, archive] = sizes.map(|size| size as f64 / KEYS as f64);
    println!("bytes a key: RDB {rdb:.1}, archive {archive:.1}");
}

/// Returns the processor time that this thread has had, in nanoseconds.
fn cpu_time() -> u64 {
    let status = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux has this file");
    status.split(' ').next().and_then(|time| time.parse().ok()).expect("it begins with the time")
}

/// Returns a key and a value that cannot be compressed.
fn entry(number: u64) -> Entry {
    let mut key = *b"key:000000000000";
    let digits = number.to_string();
    key[16 - digits.len()..].copy_from_slice(digits.as_bytes());
    let mut state = number;
    let value = std::array::from_fn(|_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 56) as u8
    });
    (key, value)
}

fn rdb_parts(entries: &[Entry]) -> Vec<Vec<u8>> {
    let mut parts = Vec::new();
    write_rdb(entries, false, &mut |part| parts.push(std::mem::take(part)));
    parts
}

fn write_rdb(entries: &[Entry], compresses: bool, send: &mut dyn FnMut(&mut Vec<u8>)) {
    let (mut writer, mut part) = (rdb::file::EntryWriter::new(12), Vec::new());
    writer.set_compresses(compresses);
    for (key, value) in entries {
        let value = ValueRef::String(value);
        writer.begin(0, key, None, Usage::Unknown, value, &mut part);
        while !writer.step(value, STEP, &mut part) {}
        if part.len() >= PART {
            send(&mut part);
            writer.begin_part();
        }
    }
    send(&mut part);
}

fn rdb_file(parts: &[Vec<u8>]) -> Vec<u8> {
    let (mut writer, mut file) = (rdb::file::FileWriter::new(12), Vec::new());
    let origin = Origin {
        redis_version: "7.2.0",
        created_s: 0,
        used_memory: 0,
        replication: None,
        is_aof_base: false,
    };
    writer.begin(&origin, &mut file);
    for part in parts {
        writer.part(part);
        file.extend_from_slice(part);
    }
    writer.end(&mut file);
    file
}

/// Finds the end and the slot of each entry, as the control thread does when it loads a file.
fn split_rdb(file: &[u8]) {
    let (mut reader, mut part) = (rdb::file::FileReader::new(1 << 30), Vec::new());
    for bytes in file.chunks(READ) {
        reader.feed(bytes);
        while let Some(piece) = reader.next_piece().expect("it is right") {
            match piece {
                rdb::file::Piece::Entry { key, bytes, .. } => {
                    black_box(slot::slot_of(&key));
                    part.extend_from_slice(bytes);
                }
                rdb::file::Piece::More { bytes, .. } => part.extend_from_slice(bytes),
                _ => (),
            }
            if part.len() >= PART {
                black_box(&part);
                part.clear();
            }
        }
    }
}

fn read_rdb(parts: &[Vec<u8>]) {
    let (mut reader, limits, mut count) = (rdb::file::EntryReader::new(), Limits::with_seed(7), 0);
    for part in parts {
        reader.feed(part.clone());
        while let Some(entry) = reader.next_entry(&limits, &mut { usize::MAX }).expect("it is right") {
            black_box((entry.key, &entry.value));
            count += 1;
        }
    }
    assert_eq!(count, KEYS);
}

fn parts(entries: &[Entry]) -> Vec<Vec<u8>> {
    let mut parts = Vec::new();
    write(entries, &mut |part| parts.push(std::mem::take(part)));
    parts
}

fn write(entries: &[Entry], send: &mut dyn FnMut(&mut Vec<u8>)) {
    let (mut writer, mut part) = (EntryWriter::new(0), Vec::new());
    for (key, value) in entries {
        let value = ValueRef::String(value);
        writer.begin(0, key, None, Usage::Unknown, value, &mut part);
        while !writer.step(value, STEP, &mut part) {}
        if part.len() >= PART {
            send(&mut part);
        }
    }
    writer.end_part(&mut part);
    send(&mut part);
}

fn file(parts: &[Vec<u8>]) -> Vec<u8> {
    let (mut writer, mut file) = (FileWriter::new(), Vec::new());
    writer.begin(&Facts::default(), &mut file);
    for part in parts {
        writer.part(part).expect("our own part");
        file.extend_from_slice(part);
    }
    writer.end(&mut file);
    file
}

/// Finds the frames and their cores, as the control thread does when it loads a file.
fn split(file: &[u8]) {
    let mut reader = FileReader::new();
    for bytes in file.chunks(READ) {
        reader.feed(bytes);
        while let Some(piece) = reader.next_piece().expect("it is right") {
            if let Piece::Frame(frame) = piece {
                for _core in frame.homes(2) {
                    black_box(frame.bytes().to_vec());
                }
            }
        }
    }
}

fn read(parts: &[Vec<u8>]) {
    let (mut reader, limits, mut count) = (EntryReader::new(0, 1), Limits::with_seed(7), 0);
    for part in parts {
        reader.feed(part.clone());
        while let Some(entry) = reader.next_entry(&limits, &mut { usize::MAX }).expect("it is right") {
            black_box((entry.key, &entry.value));
            count += 1;
        }
    }
    assert_eq!(count, KEYS);
}

fn read_borrowed(parts: &[Vec<u8>]) {
    let (mut reader, limits, mut count) = (EntryReader::new(0, 1), Limits::with_seed(7), 0);
    for part in parts {
        reader.feed(part.clone());
        while let Some(entry) = reader.next_borrowed(&limits, &mut { usize::MAX }).expect("it is right") {
            black_box((entry.key, &entry.value));
            count += 1;
        }
    }
    assert_eq!(count, KEYS);
}
