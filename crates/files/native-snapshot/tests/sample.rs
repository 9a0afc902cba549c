//! The bytes of each version, which are on the disks of users. If this test fails after an update of a dependency or a
//! change of `v1`, that must be undone: files that are there would not be read, or read as something else.

use crate::support::{Key, expected, facts, one_of_each, read, write};
use datatypes::stream::{StreamId, Window};
use rdb::Value;

/// Returns the stored file of each version, with its keys.
fn samples() -> [(&'static [u8], Vec<Key>); 2] {
    [
        (include_bytes!("data/version_1.ringslot"), one_of_each()),
        (include_bytes!("data/version_2.ringslot"), with_producers()),
    ]
}

/// Returns a stream with groups, a released entry and producers.
fn with_producers() -> Vec<Key> {
    let mut key = one_of_each().pop().expect("there are keys");
    let Value::Stream(stream) = &mut key.value else { panic!("the stream comes last") };
    let group = stream.groups().next().expect("it has groups").0.to_vec();
    stream.group_mut(&group).expect("just seen").release(StreamId::new(9, 9), 3);
    let producers = stream.producers_mut(Window { duration_s: 7, size: 2 });
    for (seq, producer, message) in [(1, b"q", b"z"), (2, b"p", b"b"), (3, b"p", b"a")] {
        producers.record(producer, message, StreamId::new(5, seq));
    }
    producers.duplicates = 4;
    vec![key]
}

#[test]
fn each_version_is_read_as_ever() {
    for (sample, keys) in samples() {
        let found = read(sample, sample.len(), 1, usize::MAX).expect("the sample is right");
        assert_eq!(found.facts, facts());
        assert_eq!(found.keys, expected(&keys));
    }
}

#[test]
fn each_version_is_written_as_ever() {
    for (version, (sample, keys)) in (1u8..).zip(samples()) {
        let written = write(&facts(), &keys, 1, usize::MAX);
        assert_eq!(written[native_snapshot::MAGIC.len()], version);
        if written != sample {
            let path = format!("{}/version_{version}.ringslot", env!("CARGO_TARGET_TMPDIR"));
            std::fs::write(&path, written).expect("the folder is for this");
            panic!("the same keys are written as other bytes: {path}");
        }
    }
}

#[test]
fn producers_may_go_on_in_other_frames() {
    let written = write(&facts(), &with_producers(), 1, 1);
    assert_eq!(read(&written, 7, 2, 1).expect("it is right").keys, expected(&with_producers()));
}
