use super::*;
use crate::frames::{append, append_id};
use crate::manifest::BaseFormat;
use replication::ReplicationId;

fn command(args: &[&str]) -> Vec<u8> {
    let mut bytes = Vec::new();
    resp::write_command(&mut bytes, args);
    bytes
}

/// Checks files that are here, with reads of `size` bytes.
fn run(mut check: Check, files: &[(&str, &[u8])], size: usize) -> Vec<FileReport> {
    while let Some(Read { name, offset }) = check.poll_read() {
        match files.iter().find(|(known, _)| known.as_bytes() == name) {
            Some((_, bytes)) => {
                let from = bytes.len().min(offset as usize);
                let to = bytes.len().min(from + size);
                check.handle_bytes(&bytes[from..to]);
            }
            None => check.handle_missing(),
        }
    }
    check.finish()
}

fn check_file(bytes: &[u8]) -> FileReport {
    let all = |size| run(Check::file(b"f"), &[("f", bytes)], size).remove(0);
    let report = all(1 << 20);
    assert_eq!(all(1), report);
    assert_eq!(all(50), report);
    report
}

/// A server with a higher `proto-max-bulk-len` writes such a string. Its first bytes are enough to see that it is accepted.
#[test]
fn a_string_above_512_megabytes_is_no_damage() {
    let file = [&b"REDIS0011\xfe\x00\x00\x01k\x80"[..], &(600u32 << 20).to_be_bytes(), b"value"].concat();
    let damage = check_file(&file).survey.and_then(|survey| survey.damage);
    assert_eq!(damage.map(|damage| damage.found), Some(crate::Found::RdbEnd));
}

/// Returns the file after the repair.
fn repaired(mut bytes: Vec<u8>, repair: &Repair) -> Vec<u8> {
    match repair {
        Repair::Cut { length, .. } => bytes.truncate(*length as usize),
        Repair::Blank { ranges, .. } => {
            for range in ranges {
                let range = range.start as usize..range.end as usize;
                bytes.splice(range.clone(), blank(range.len()));
            }
        }
    }
    bytes
}

#[test]
fn damaged_frames_can_be_left_out() {
    let mut file = Vec::new();
    append_id(ReplicationId::NONE, 0, &mut file);
    let mut ends = Vec::new();
    for i in 0..5 {
        let synced = file.len() as u64;
        append(&[command(&["SELECT", "0"]), command(&["INCR", "a"])].concat(), i, synced, &mut file);
        ends.push(file.len() as u64);
    }
    file[ends[1] as usize + 70] ^= 1;
    let report = check_file(&file);
    let survey = report.survey.as_ref().unwrap();
    assert_eq!((survey.valid, survey.commands), (ends[1], 4));
    let damage = survey.damage.as_ref().unwrap();
    assert_eq!((damage.found, damage.is_torn), (Found::Frame, false));
    assert_eq!(report.after, [Valid { range: ends[2]..ends[4], commands: 4 }]);
    let repairs = report.repairs();
    let cut = Repair::Cut { length: ends[1], lost_bytes: ends[4] - ends[1], lost_commands: 4 };
    let frame = ends[1]..ends[2];
    let lost_bytes = frame.end - frame.start;
    assert_eq!(repairs, [cut, Repair::Blank { ranges: vec![frame], lost_bytes }]);
    for (repair, commands) in repairs.iter().zip([4, 8]) {
        let survey = check_file(&repaired(file.clone(), repair)).survey.unwrap();
        assert_eq!((survey.damage, survey.commands), (None, commands));
    }
}

#[test]
fn commands_of_redis_are_found_after_damage() {
    let parts = [
        command(&["SET", "a", "1"]),
        [command(&["MULTI"]), b"*2\r\n$4\r\nINCR\r\n$9999\r\na\r\n".to_vec()].concat(),
        [command(&["INCR", "b"]), command(&["EXEC"])].concat(),
        [command(&["MULTI"]), b"#TS:1\r\n".to_vec(), command(&["INCR", "b"]), command(&["EXEC"])].concat(),
        b"\0\0\0\n".to_vec(),
        command(&["SET", "c", "1"]),
        b"*1\r\n$4\r\nPI".to_vec(),
    ];
    let ends: Vec<u64> = parts
        .iter()
        .scan(0, |end, part| {
            Some({
                *end += part.len() as u64;
                *end
            })
        })
        .collect();
    let file = parts.concat();
    let report = check_file(&file);
    assert_eq!(report.survey.as_ref().unwrap().valid, ends[0]);
    let valid = |from: usize, to: usize, commands| Valid { range: ends[from]..ends[to], commands };
    assert_eq!(report.after, [valid(2, 3, 3), valid(4, 5, 1)]);
}

#[test]
fn a_directory_is_checked_in_the_order_of_its_manifest() {
    let mut manifest = Manifest::new(b"x");
    manifest.complete_rewrite(BaseFormat::Commands, 1);
    manifest.begin_increment();
    manifest.begin_increment();
    let (whole, cut) = (command(&["SET", "a", "1"]), b"*1\r\n".to_vec());
    let files: [(&str, &[u8]); 2] = [("x.1.base.aof", &whole), ("x.1.incr.aof", &cut)];
    let reports = run(Check::directory(&manifest), &files, 100);
    let names: Vec<&[u8]> = reports.iter().map(|report| &report.name[..]).collect();
    assert_eq!(names, [&b"x.1.base.aof"[..], b"x.1.incr.aof", b"x.2.incr.aof"]);
    assert_eq!(reports.iter().map(|report| report.is_last).collect::<Vec<_>>(), [false, false, true]);
    assert_eq!(reports[0].repairs(), []);
    assert_eq!(reports[1].repairs().len(), 2, "the files after it can be kept, or not");
    assert_eq!(reports[2].survey, None);
}

#[test]
fn blanks_have_any_length() {
    for length in 2..300 {
        let text = blank(length);
        assert_eq!(text.len(), length);
        let lines: Vec<&[u8]> = text.split_inclusive(|&byte| byte == b'\n').collect();
        assert!(lines.iter().all(|line| line[0] == b'#' && line.ends_with(b"\n") && line.len() < 128));
    }
}

#[test]
fn a_file_full_of_beginnings_takes_no_longer() {
    let file = b"x*1\r\n$99999999\r\n".repeat(20_000);
    let report = run(Check::file(b"f"), &[("f", &file)], 4096).remove(0);
    assert_eq!(report.after, []);
}

#[test]
fn rare_damage_is_found_where_its_unit_begins() {
    let (good, multi) = (command(&["INCR", "a"]), command(&["MULTI"]));
    let (mut half_in_frame, mut id) = (Vec::new(), Vec::new());
    append(&good[..good.len() - 3], 1, 0, &mut half_in_frame);
    append_id(ReplicationId::NONE, 0, &mut id);
    for (damaged, found) in [
        (half_in_frame, Found::Body),
        ([&multi[..], &good, &id].concat(), Found::OpenTransaction),
        (format!("*{}\r\n", "9".repeat(30)).into_bytes(), Found::Count),
    ] {
        let survey = check_file(&[&good[..], &damaged, &good].concat()).survey.unwrap();
        assert_eq!(
            (survey.valid, survey.damage.map(|damage| damage.found)),
            (good.len() as u64, Some(found))
        );
    }
}

#[test]
fn comments_in_a_transaction_are_left_out_of_its_commands() {
    let [multi, write, exec] = [&["MULTI"][..], &["INCR", "a"], &["EXEC"]].map(command);
    let mut reader = crate::Reader::new();
    reader.feed(&[&multi[..], b"#TS:1\r\n#TS:2\r\n", &write, b"#TS:3\r\n", &exec].concat());
    let Some(crate::Piece::Commands { bytes, .. }) = reader.next_piece() else { panic!("no commands") };
    assert_eq!(bytes, [multi, write, exec].concat());
}

#[test]
fn a_file_that_is_cut_while_it_is_checked_ends_the_check() {
    let good = command(&["INCR", "a"]);
    let file = [&good[..], b"damage\r\n", &good, &good].concat();
    let (mut check, mut length) = (Check::file(b"f"), file.len());
    while let Some(Read { offset, .. }) = check.poll_read() {
        let rest = &file[length.min(offset as usize)..length];
        check.handle_bytes(rest);
        if rest.is_empty() {
            length = file.len() - good.len();
        }
    }
    assert_eq!(check.finish()[0].after.iter().map(|valid| valid.commands).sum::<u64>(), 1);
}
