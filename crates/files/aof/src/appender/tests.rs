use super::*;

const ENOSPC: i32 = 28;

/// Appends a change of one byte, so that its offset is its log number.
fn change(aof: &mut Appender, number: u64) {
    aof.handle_stream(Appended::Bytes(b"x"));
    aof.handle_stream(Appended::Whole(Position { number, offset: number }, None));
}

/// Writes the next batch. Returns whether that has ended a fault.
fn write(aof: &mut Appender, syncs: bool) -> bool {
    let batch = aof.poll_batch(syncs, false).expect("there is something to write");
    aof.handle_unwritten(VecDeque::new(), batch.covered);
    if batch.records.iter().any(|record| matches!(record, Record::Base(_))) {
        aof.handle_rewritten(0);
    }
    aof.handle_written(batch.covered, syncs)
}

fn fail_to_write(aof: &mut Appender) {
    let batch = aof.poll_batch(false, false).expect("there is something to write");
    aof.handle_unwritten(batch.records, batch.covered);
    aof.handle_fault(ENOSPC);
}

fn cut(aof: &mut Appender, offset: u64) {
    aof.handle_cut(ReplicationId::NONE, offset, 0, 0);
}

/// Returns the log numbers that are written and fsynced.
fn numbers(aof: &Appender) -> (u64, u64) {
    let progress = aof.progress(Durability::Written);
    (progress.written, progress.fsynced)
}

#[test]
fn an_fsync_covers_what_was_written_when_it_began() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 1);
    write(&mut aof, false);
    let covered = aof.covered();
    change(&mut aof, 2);
    write(&mut aof, false);
    assert_eq!(numbers(&aof), (2, 0));
    aof.handle_fsynced(covered);
    assert_eq!(numbers(&aof), (2, 1));
}

#[test]
fn a_number_without_changes_needs_no_write() {
    let mut aof = Appender::complete(0);
    aof.handle_stream(Appended::Whole(Position { number: 4, offset: 0 }, None));
    assert!(aof.poll_batch(false, false).is_none());
    assert_eq!(numbers(&aof), (4, 0));
    assert!(aof.poll_batch(true, true).is_none());
    assert_eq!(numbers(&aof), (4, 4));
}

#[test]
fn nothing_is_durable_before_the_first_base() {
    let mut aof = Appender::wanted(false);
    change(&mut aof, 1);
    assert!(aof.poll_batch(true, true).is_none() && aof.rewrites.is_due(0));
    cut(&mut aof, 1);
    change(&mut aof, 2);
    write(&mut aof, true);
    assert_eq!(numbers(&aof), (0, 0));
    aof.handle_base("base".into());
    write(&mut aof, true);
    assert_eq!(numbers(&aof), (2, 2));
}

#[test]
fn writes_are_refused_until_a_failed_write_is_repeated() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 1);
    fail_to_write(&mut aof);
    aof.handle_writes_refused();
    assert_eq!((aof.fault(), numbers(&aof)), (Some(ENOSPC), (0, 0)));
    assert!(write(&mut aof, true));
    assert_eq!((aof.fault(), numbers(&aof)), (None, (1, 1)));
    assert!(!aof.progress(Durability::Fsynced).is_given_up);
}

#[test]
fn after_a_failed_fsync_writes_are_refused_until_a_new_base_is_complete() {
    let mut aof = Appender::complete(0);
    aof.handle_fault(ENOSPC);
    aof.begin_anew();
    cut(&mut aof, 0);
    assert!(!write(&mut aof, true) && aof.is_missed());
    aof.handle_base("base".into());
    assert!(write(&mut aof, true) && !aof.is_missed());
}

#[test]
fn a_failed_rewrite_refuses_writes_only_if_clients_miss_the_aof() {
    let cases = [
        (Appender::complete(0), None),
        (Appender::wanted(false), None),
        (Appender::wanted(true), Some(ENOSPC)),
    ];
    for (mut aof, fault) in cases {
        let is_complete = aof.is_complete();
        cut(&mut aof, 0);
        aof.handle_rewrite_failure(ENOSPC, 0);
        assert_eq!((aof.fault(), aof.is_complete()), (fault, is_complete));
        assert_eq!((aof.rewrites.is_due(0), aof.rewrites.is_due(2_000)), (false, !is_complete));
    }
}

#[test]
fn a_batch_from_before_a_new_beginning_counts_for_nothing() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 1);
    aof.handle_base("base".into());
    let batch = aof.poll_batch(true, false).expect("there is something to write");
    aof.begin_anew();
    aof.handle_unwritten(batch.records, batch.covered);
    aof.handle_written(batch.covered, true);
    aof.handle_fsynced(batch.covered);
    assert_eq!((numbers(&aof), aof.queued()), ((0, 0), 0));
    assert_eq!(aof.end().collect::<Vec<_>>(), [PathBuf::from("base")]);
}

#[test]
fn on_a_full_disk_the_base_overtakes_the_frames() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 1);
    aof.handle_base("base".into());
    fail_to_write(&mut aof);
    let batch = aof.poll_batch(false, false).expect("the write is tried again");
    assert_eq!(batch.records[0], Record::Base("base".into()));
}

#[test]
fn files_that_cannot_be_written_have_all_data_until_it_changes() {
    let mut aof = Appender::unwritable(ENOSPC);
    assert!(aof.has_all_data() && aof.fault().is_some());
    cut(&mut aof, 0);
    aof.handle_rewrite_failure(ENOSPC, 0);
    assert!(aof.has_all_data());
    change(&mut aof, 1);
    assert!(!aof.has_all_data());
}

#[test]
fn the_buffer_of_a_failed_disk_is_bounded() {
    let (mut aof, bytes) = (Appender::complete(0), vec![0; BEHIND as usize + 1]);
    aof.handle_fault(ENOSPC);
    aof.handle_stream(Appended::Bytes(&bytes));
    assert!(aof.is_behind(usize::MAX) && aof.is_complete());
    aof.handle_stream(Appended::Bytes(&bytes));
    assert!(!aof.is_behind(usize::MAX) && aof.is_missed());
}

/// Returns the bodies of the next batch, with their offsets.
fn bodies(aof: &mut Appender) -> Vec<(Vec<u8>, u64)> {
    let records = aof.poll_batch(false, true).map(|batch| batch.records).unwrap_or_default();
    let body = |record| if let Record::Body(bytes, end) = record { Some((bytes, end.offset)) } else { None };
    records.into_iter().filter_map(body).collect()
}

#[test]
fn a_frame_has_no_part_of_a_change_and_ends_when_it_is_large() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 1);
    bodies(&mut aof);
    change(&mut aof, 2);
    aof.handle_stream(Appended::Bytes(b"half"));
    aof.handle_stream(Appended::Partial);
    aof.handle_stream(Appended::Offset(3));
    assert_eq!(bodies(&mut aof), [(b"x".to_vec(), 2)]);
    assert_eq!(bodies(&mut aof), []);
    aof.handle_stream(Appended::Bytes(&vec![b'y'; 1 << 20]));
    change(&mut aof, 4);
    change(&mut aof, 5);
    let lengths: Vec<_> = bodies(&mut aof).into_iter().map(|(bytes, offset)| (bytes.len(), offset)).collect();
    assert_eq!(lengths, [(4 + (1 << 20) + 1, 4), (1, 5)]);
}

#[test]
fn an_offset_without_changes_is_written_only_to_a_complete_aof() {
    for (mut aof, frames) in [(Appender::complete(0), 1), (Appender::wanted(false), 0)] {
        aof.handle_stream(Appended::Offset(0));
        aof.handle_stream(Appended::Offset(14));
        assert_eq!(bodies(&mut aof), vec![(Vec::new(), 14); frames]);
    }
}

#[test]
fn an_fsync_that_is_asked_for_needs_no_further_change() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 1);
    write(&mut aof, false);
    assert!(aof.is_settled() && aof.has_all_data());
    aof.sync();
    assert!(aof.is_urgent() && !aof.is_settled());
    let batch = aof.poll_batch(true, false).expect("an fsync");
    assert!(batch.records.is_empty() && batch.tells_of_sync && !batch.is_simple());
    aof.handle_written(batch.covered, true);
    assert_eq!((aof.fsynced().offset, aof.is_settled()), (1, true));
}

#[test]
fn a_write_from_before_a_new_beginning_counts_for_nothing() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 7);
    let old = aof.poll_batch(true, false).expect("a change").covered;
    aof.begin_anew();
    cut(&mut aof, 1);
    assert!(aof.changes_files());
    aof.handle_rewritten(0);
    aof.handle_written(old, true);
    assert_eq!(numbers(&aof), (0, 0));
}

#[test]
fn a_new_history_is_named_between_its_frames() {
    let mut aof = Appender::complete(0);
    change(&mut aof, 1);
    aof.handle_stream(Appended::Renamed(ReplicationId::NONE, 1));
    change(&mut aof, 2);
    let mut batch = aof.poll_batch(false, false).expect("changes");
    assert!(!batch.is_simple());
    assert!(matches!(
        batch.records.make_contiguous(),
        [
            Record::Body(_, Position { offset: 1, .. }),
            Record::History(_, 1),
            Record::Body(_, Position { offset: 2, .. })
        ]
    ));
}

/// Returns a staggered AOF with twelve changes of half the smallest staggered body.
fn staggered() -> Appender {
    let (mut aof, bytes) = (Appender::complete(0), [b'x'; STAGGERED_BODY / 2]);
    aof.stagger(true);
    for number in 1..=12 {
        aof.handle_stream(Appended::Bytes(&bytes));
        aof.handle_stream(Appended::Whole(Position { number, offset: number * bytes.len() as u64 }, None));
    }
    aof
}

#[test]
fn each_staggered_batch_is_as_long_as_those_before_it_and_covers_only_its_own_changes() {
    let mut aof = staggered();
    for written in [2, 4, 8, 12] {
        assert!(aof.has_staggered_batch());
        write(&mut aof, false);
        assert_eq!(numbers(&aof), (written, 0));
    }
    assert!(aof.is_settled() && !aof.has_staggered_batch());
}

#[test]
fn one_batch_takes_all_staggered_frames_for_an_fsync_and_after_a_fault() {
    let mut aof = staggered();
    write(&mut aof, true);
    assert_eq!(numbers(&aof), (12, 12));
    let mut aof = staggered();
    fail_to_write(&mut aof);
    assert!(write(&mut aof, false));
    assert_eq!(numbers(&aof), (12, 0));
}
