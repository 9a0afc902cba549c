//! Wrong payloads and files take no more memory than their size justifies.

#[path = "support/faults.rs"]
mod faults;
mod support;

use faults::{fault, files, originals};
use peak_alloc::PeakAlloc;
use proptest::prelude::*;
use rdb::dump::seal;
use rdb::restore;
use support::{file, limits};

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// A string of up to 1 MiB gets its memory before all of it has come.
const AT_ONCE: usize = 1 << 20;
/// Compression makes of one byte 88 at most, and tables take some memory for each element.
const FOR_EACH_BYTE: usize = 100;

/// Runs a function that reads `length` bytes, and checks the memory that it takes.
fn measure(length: usize, read: impl FnOnce()) {
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    read();
    let taken = MEMORY.peak_usage().saturating_sub(before);
    let most = AT_ONCE + FOR_EACH_BYTE * length;
    assert!(taken <= most, "{length} bytes take {taken} bytes of memory");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    /// The measurement needs the process for itself. So this is the only test of its file.
    #[test]
    fn wrong_bytes_take_little_memory(
        payload in any::<prop::sample::Index>(),
        bytes in any::<prop::sample::Index>(),
        faults in prop::collection::vec(fault(), 1..4),
    ) {
        let (version, mut payload) = payload.get(originals()).clone();
        faults.iter().for_each(|fault| fault.apply(&mut payload));
        seal(version, 0, &mut payload);
        measure(payload.len(), || drop(restore(&payload, &limits())));

        let mut bytes = bytes.get(files()).clone();
        faults.iter().for_each(|fault| fault.apply(&mut bytes));
        measure(bytes.len(), || drop(file::read(std::iter::once(&bytes[..]), usize::MAX)));
    }
}
