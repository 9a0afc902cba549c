//! What a crash or a bad disk does to our files, at random.

use crate::support::{check, read};
use aof::{TornTail, frames};
use proptest::prelude::*;
use replication::ReplicationId;

const SECTOR: usize = 512;

#[derive(Clone, Debug)]
enum Step {
    /// Commands with values of these lengths are appended. If there are several, they are a transaction.
    Append(Vec<usize>),
    /// The value is the file itself, as far as it is written.
    AppendCopy,
    /// All that was appended is safe now.
    Synchronise,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let length = prop_oneof![4 => 0..100usize, 1 => 100..3000usize];
    let step = prop_oneof![
        8 => prop::collection::vec(length, 0..4).prop_map(Step::Append),
        1 => Just(Step::AppendCopy),
        3 => Just(Step::Synchronise),
    ];
    prop::collection::vec(step, 1..20)
}

/// A file, and what is known of it.
#[derive(Debug, Default)]
struct Written {
    file: Vec<u8>,
    synced: usize,
    /// The highest number of safe bytes that a frame tells.
    told: usize,
    /// The end and the body of each frame.
    frames: Vec<(usize, Vec<u8>)>,
}

fn write(steps: &[Step]) -> Written {
    let mut written = Written::default();
    frames::append_id(ReplicationId::NONE, 0, &mut written.file);
    written.synced = written.file.len();
    for step in steps {
        let mut body = Vec::new();
        match step {
            Step::Synchronise => {
                written.synced = written.file.len();
                continue;
            }
            Step::Append(lengths) => {
                let is_transaction = lengths.len() > 1;
                if is_transaction {
                    resp::write_command(&mut body, ["MULTI"]);
                }
                for length in lengths {
                    // Zeros are what is read from sectors that were not written.
                    resp::write_command(&mut body, [&b"SET"[..], b"key", &vec![(length % 2) as u8; *length]]);
                }
                if is_transaction {
                    resp::write_command(&mut body, ["EXEC"]);
                }
            }
            Step::AppendCopy => resp::write_command(&mut body, [&b"SET"[..], b"key", &written.file]),
        }
        frames::append(&body, written.frames.len() as u64, written.synced as u64, &mut written.file);
        written.told = written.synced;
        written.frames.push((written.file.len(), body));
    }
    written
}

impl Written {
    /// Checks that exactly the first frames are read, and returns how many.
    fn assert_prefix(&self, commands: &[u8], valid: u64) -> usize {
        let whole = self.frames.iter().take_while(|(end, _)| *end as u64 <= valid);
        let bodies: Vec<&[u8]> = whole.map(|(_, body)| &body[..]).collect();
        assert!(bodies.concat() == commands, "what is read is not what was appended");
        bodies.len()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn a_crash_leaves_a_prefix_with_all_that_was_safe(
        steps in steps(),
        cut in any::<prop::sample::Index>(),
        lost in prop::collection::vec(prop::option::weighted(0.3, any::<u8>()), 1..50),
        size in 1..3000usize,
        has_old_data: bool,
    ) {
        let written = write(&steps);
        let mut file = written.file.clone();
        file.truncate(written.synced + cut.index(file.len() - written.synced + 1));
        // Sectors that did not reach the disk have zeros, or on some file systems what was there before.
        let mut has_junk = false;
        for (sector, lost) in (written.synced / SECTOR..=file.len() / SECTOR).zip(lost.iter().cycle()) {
            if let Some(junk) = lost {
                let from = (sector * SECTOR).max(written.synced);
                let to = file.len().min((sector + 1) * SECTOR);
                file[from..to].fill(if junk % 2 == 0 || !has_old_data { 0 } else { *junk });
                has_junk |= junk % 2 == 1 && has_old_data;
            }
        }
        let (told, survey) = read(&file, size);
        let length = survey.usable_length(TornTail::Cut);
        // Junk with whole frames behind it may as well be a disk that rots, so an operator has to decide.
        let goes_on = survey.damage.as_ref().is_some_and(|damage| !damage.after.is_empty());
        prop_assert!(length == Ok(survey.valid) || has_junk && goes_on, "{:?}", survey);
        prop_assert!(survey.valid >= written.synced as u64);
        written.assert_prefix(&told.commands, survey.valid);
        file.truncate(survey.valid as usize);
        let (again, survey) = read(&file, size);
        prop_assert_eq!((again, survey.damage), (told, None));
    }

    #[test]
    fn a_wrong_bit_in_front_of_a_whole_frame_is_no_torn_tail(
        lengths in prop::collection::vec(0..1500usize, 2..10),
        at in any::<prop::sample::Index>(),
        bit in 0..8u8,
    ) {
        // Nothing is synchronised, and values of odd lengths have no zeros.
        let steps: Vec<Step> = lengths.iter().map(|length| Step::Append(vec![2 * length + 1])).collect();
        let written = write(&steps);
        let mut file = written.file.clone();
        let at = at.index(written.frames[lengths.len() - 2].0);
        file[at] ^= 1 << bit;
        prop_assert!(read(&file, 1000).1.usable_length(TornTail::Cut).is_err(), "bit {} of byte {}", bit, at);
    }

    #[test]
    fn a_wrong_bit_in_safe_data_is_found(steps in steps(), at in any::<prop::sample::Index>(), bit in 0..8u8) {
        let written = write(&steps);
        prop_assume!(written.told > 0);
        let mut file = written.file.clone();
        let at = at.index(written.told);
        file[at] ^= 1 << bit;
        let (told, survey) = read(&file, 1000);
        prop_assert!(survey.usable_length(TornTail::Cut).is_err(), "bit {} of byte {}", bit, at);
        prop_assert!(survey.valid <= at as u64);
        written.assert_prefix(&told.commands, survey.valid);
        check(&file);
    }
}
