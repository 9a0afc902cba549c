//! Files that a Redis 7.2 has written (`data/make_redis_files.sh`), and a file of our own that has to stay readable.

use crate::support::{check, read};
use aof::{Found, Manifest, TornTail};

const MANIFEST: &[u8] = include_bytes!("data/appendonly.aof.manifest");
const BASE: &[u8] = include_bytes!("data/appendonly.aof.2.base.rdb");
const INCREMENT: &[u8] = include_bytes!("data/appendonly.aof.2.incr.aof");
const OURS: &[u8] = include_bytes!("data/version_1.incr.aof");

/// Returns the text without its comments.
fn without_comments(file: &[u8]) -> Vec<u8> {
    let lines = file.split_inclusive(|&byte| byte == b'\n');
    lines.filter(|line| !line.starts_with(b"#")).flatten().copied().collect()
}

#[test]
fn the_directory_of_a_redis_is_read() {
    let manifest = Manifest::parse(b"appendonly.aof", MANIFEST).unwrap();
    assert_eq!(manifest.to_text(), MANIFEST);
    let names: Vec<&[u8]> = manifest.files().map(|file| &file.name[..]).collect();
    assert_eq!(names, [&b"appendonly.aof.2.base.rdb"[..], b"appendonly.aof.2.incr.aof"]);

    let (told, survey) = read(BASE, 10);
    assert_eq!((told.rdb, told.rdb_end), (BASE.to_vec(), Some(BASE.len() as u64)));
    assert_eq!((survey.commands, survey.damage), (0, None));

    let (told, survey) = read(INCREMENT, 100);
    assert_eq!(told.commands, without_comments(INCREMENT));
    assert_eq!((survey.commands, survey.is_ours, survey.damage), (16, false, None));
}

#[test]
fn the_single_file_of_an_old_redis_is_read() {
    let file = [BASE, INCREMENT].concat();
    for size in [1, 7, 1000] {
        let (told, survey) = read(&file, size);
        assert_eq!((&told.rdb[..], told.rdb_end), (BASE, Some(BASE.len() as u64)));
        assert_eq!(told.commands, without_comments(INCREMENT));
        assert_eq!((survey.rdb, survey.valid), (BASE.len() as u64, file.len() as u64));
    }
    let (_, survey) = read(&BASE[..BASE.len() - 1], 7);
    assert_eq!(survey.damage.as_ref().unwrap().found, Found::RdbEnd);
    assert!(survey.usable_length(TornTail::Cut).is_err(), "Redis does not load it either");
}

#[test]
fn a_damaged_rdb_file_is_refused_although_whole_frames_follow() {
    // The string that begins here takes in the frames. The damage shows only behind them.
    let [high, low] = (OURS.len() as u16 | 0x4000).to_be_bytes();
    let file = [b"REDIS0009\x00\x01k", &[high, low][..], OURS, b"1", OURS].concat();
    for size in [1, 100, file.len()] {
        let (told, survey) = read(&file, size);
        assert!(told.commands.is_empty());
        assert!(matches!(survey.damage.as_ref().unwrap().found, Found::Rdb(_)));
        assert!(survey.usable_length(TornTail::Cut).is_err());
    }
    check(&file);
}

#[test]
fn an_rdb_file_with_two_mistakes_is_refused_whichever_shows_first() {
    // A module has attached data to a key, and the value begins with a length that is none.
    let file = b"REDIS0008\xf3\x01name\x00\x00\x01k\x82";
    for size in 1..=file.len() {
        let (_, survey) = read(file, size);
        assert!(matches!(survey.damage.as_ref().unwrap().found, Found::Rdb(_)), "pieces of {size}");
        assert!(survey.usable_length(TornTail::Cut).is_err(), "pieces of {size}");
    }
    check(file);
}

#[test]
fn a_cut_file_of_redis_ends_with_its_last_whole_unit() {
    for length in 0..INCREMENT.len() {
        let (told, survey) = read(&INCREMENT[..length], 50);
        assert_eq!(survey.usable_length(TornTail::Cut), Ok(survey.valid));
        assert!(without_comments(INCREMENT).starts_with(&told.commands));
    }
}

#[test]
fn damage_in_a_file_of_redis_is_no_torn_tail() {
    let at = INCREMENT.iter().rposition(|&byte| byte == b'*').unwrap();
    let mut file = INCREMENT.to_vec();
    file[at] = 0;
    let (_, survey) = read(&file, 100);
    let refusal = survey.usable_length(TornTail::Cut).unwrap_err();
    let expected = format!(
        "Bad file format: at offset {at} there is byte 0x00 instead of a command. \
        {} bytes follow, 0 of them with valid checksums",
        file.len() - at
    );
    assert_eq!(refusal.to_string(), expected);
}

#[test]
fn version_1_is_read() {
    let (told, survey) = read(OURS, 100);
    assert_eq!(told.commands, without_comments(OURS));
    assert_eq!(told.histories, [("0123456789abcdef0123456789abcdef01234567".to_owned(), 1000)]);
    assert_eq!(told.offsets, [1050, 1201, 1201]);
    assert_eq!((survey.commands, survey.is_ours, survey.damage), (8, true, None));
}

#[test]
fn redis_may_go_on_with_a_file_of_ours() {
    let file = [OURS, INCREMENT].concat();
    let (told, survey) = read(&file, 100);
    assert_eq!(told.commands, without_comments(&file));
    assert!(!survey.is_ours);
    let mut damaged = file.clone();
    damaged[OURS.len() + 20] = 0;
    check(&damaged);
}

#[test]
fn only_the_last_file_may_be_torn() {
    let (_, survey) = read(&OURS[..OURS.len() - 1], 100);
    assert!(survey.usable_length(TornTail::Cut).is_ok());
    let refused = |tail| survey.usable_length(tail).unwrap_err().to_string();
    assert!(refused(TornTail::NotLast).starts_with("the truncated file is not the last file"));
    assert!(refused(TornTail::Refuse).contains("aof-load-truncated"));
}

#[test]
fn a_newer_version_is_refused_and_not_cut() {
    let text = String::from_utf8_lossy(OURS).replacen("#RS:1:", "#RS:2:", 1);
    let (_, survey) = read(text.as_bytes(), 100);
    let damage = survey.damage.as_ref().unwrap();
    assert_eq!((damage.found, damage.is_torn), (Found::Version('2'), false));
}
