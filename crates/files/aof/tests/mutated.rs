//! Files with mistakes of any kind are read or refused, in little time and memory.

mod support;

use aof::frames;
use proptest::prelude::*;
use std::sync::OnceLock;
use support::check;

/// One mistake in a file.
#[derive(Clone, Debug)]
enum Fault {
    Byte(prop::sample::Index, u8),
    Digit(prop::sample::Index, u8),
    Cut(prop::sample::Index, usize),
    Repeat(prop::sample::Index, prop::sample::Index, usize),
    End(prop::sample::Index),
}

fn fault() -> impl Strategy<Value = Fault> {
    let at = any::<prop::sample::Index>;
    let telling = prop::sample::select(b"*$#:\r\n09f-\0R".to_vec());
    prop_oneof![
        3 => (at(), prop_oneof![telling, any::<u8>()]).prop_map(|(at, byte)| Fault::Byte(at, byte)),
        3 => (at(), b'0'..=b'9').prop_map(|(at, digit)| Fault::Digit(at, digit)),
        1 => (at(), 1..100usize).prop_map(|(at, count)| Fault::Cut(at, count)),
        2 => (at(), at(), 1..300usize).prop_map(|(from, to, count)| Fault::Repeat(from, to, count)),
        1 => at().prop_map(Fault::End),
    ]
}

impl Fault {
    fn apply(&self, file: &mut Vec<u8>) {
        if file.is_empty() {
            return;
        }
        let piece = |at: &prop::sample::Index, count: usize| {
            let from = at.index(file.len());
            from..file.len().min(from + count)
        };
        match self {
            Fault::Byte(at, byte) => *at.get_mut(file) = *byte,
            Fault::Digit(at, digit) => {
                let digits: Vec<usize> = (0..file.len()).filter(|&at| file[at].is_ascii_digit()).collect();
                if !digits.is_empty() {
                    file[*at.get(&digits)] = *digit;
                }
            }
            Fault::Cut(at, count) => drop(file.drain(piece(at, *count))),
            Fault::Repeat(from, to, count) => {
                let copy = file[piece(from, *count)].to_vec();
                let to = to.index(file.len());
                file.splice(to..to, copy);
            }
            Fault::End(at) => file.truncate(at.index(file.len())),
        }
    }
}

fn originals() -> &'static [Vec<u8>] {
    static ORIGINALS: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    ORIGINALS.get_or_init(|| {
        let base = include_bytes!("data/appendonly.aof.2.base.rdb").to_vec();
        let redis = include_bytes!("data/appendonly.aof.2.incr.aof").to_vec();
        let ours = include_bytes!("data/version_1.incr.aof").to_vec();
        vec![[&base[..], &redis].concat(), [&ours[..], &redis].concat(), redis, ours]
    })
}

/// Returns the most address space that this process had, in bytes, where the system tells it. What is reserved and not
/// used counts, too.
fn peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmPeak:"));
    let size = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    size.unwrap_or(0) << 10
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn files_with_mistakes_are_read_or_refused(
        original in any::<prop::sample::Index>(),
        faults in prop::collection::vec(fault(), 1..4),
    ) {
        let mut file = original.get(originals()).clone();
        let before = peak();
        faults.iter().for_each(|fault| fault.apply(&mut file));
        check(&file);
        prop_assert!(peak() - before < 200 << 20, "memory for announced lengths");
    }
}

/// Each line claims a body up to the end of the file. Computing each checksum apart would take hours.
#[test]
fn a_damaged_file_full_of_frames_takes_no_longer() {
    let mut file = b"!".to_vec();
    let line = frames::line(&[], 0, 0).expect("it is short");
    for i in 0..200_000u32 {
        file.extend_from_slice(&line);
        let length = format!("{:08x}", (200_000 - i) * line.len() as u32);
        let at = file.len() - line.len() + 15;
        file[at..at + 8].copy_from_slice(length.as_bytes());
    }
    let (_, survey) = support::read(&file, 1 << 20);
    assert_eq!(survey.damage.map(|damage| damage.after), Some(Vec::new()));
}
