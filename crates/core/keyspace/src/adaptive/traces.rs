//! Traces of evicted keys, so that a key that comes back keeps what it had earned.
//!
//! A trace has twelve bits of a key's hash, and its class. A later trace in the same place replaces it. One in 4,096 new keys is taken
//! for another, which costs it no more than a wrong class.

/// The traces of one core.
#[derive(Default)]
pub(super) struct Traces(Vec<u16>);

impl Traces {
    pub fn bytes(&self) -> usize {
        size_of_val(&self.0[..])
    }

    /// Makes room for about so many traces. If that is much more or less than before, all are forgotten.
    pub fn fit(&mut self, wanted: usize) {
        if wanted > self.0.len() * 2 {
            self.0 = vec![0; wanted];
        }
        self.shrink(wanted);
    }

    /// Does the same as [`Traces::fit`], but never makes more room.
    pub fn shrink(&mut self, wanted: usize) {
        if wanted < self.0.len() * 2 / 3 {
            self.0 = vec![0; wanted];
        }
    }

    #[inline]
    fn place(&mut self, id: u64) -> Option<&mut u16> {
        // The first bits of an id choose the sample of `curve.rs`, and the last ones are in the trace.
        let at = (u128::from(id.rotate_right(48)) * self.0.len() as u128) >> 64;
        self.0.get_mut(at as usize)
    }

    #[inline]
    pub fn prefetch(&mut self, id: u64) {
        self.place(id).into_iter().for_each(|trace| crate::table::prefetch(std::ptr::from_ref(trace).cast()));
    }

    #[inline]
    pub fn leave(&mut self, id: u64, class: u32) {
        self.place(id).into_iter().for_each(|trace| *trace = id as u16 & !0xF | (class as u16 + 1));
    }

    /// Returns the class from which a key was evicted, and forgets its trace.
    #[inline]
    pub fn take(&mut self, id: u64) -> Option<u32> {
        let trace = self.place(id).filter(|trace| **trace & 0xF != 0 && (**trace ^ id as u16) < 0x10)?;
        Some(u32::from(std::mem::take(trace) & 0xF) - 1)
    }
}
