//! The hasher of tables whose keys are the numbers of connections. No client chooses these, so one multiplication is enough.

use std::hash::{BuildHasherDefault, Hasher};

/// The third parameter of such a `HashMap`.
pub type BuildIdHasher = BuildHasherDefault<IdHasher>;

#[derive(Clone, Copy, Default)]
pub struct IdHasher(u64);

impl Hasher for IdHasher {
    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _: &[u8]) {
        unreachable!("the number of a connection is one u64");
    }

    #[inline]
    fn write_u64(&mut self, id: u64) {
        self.0 = id.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(20);
    }
}
