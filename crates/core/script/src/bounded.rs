//! Buffers outside of Lua that a script fills.
//!
//! A table can name one large string many times, so what is written from it may be far larger than all of Lua's memory.
//! Each such buffer has the same limit as Lua, and a lack of memory is an error of the script.

/// Returns the capacity for a buffer that needs more than it has, or `None` if it needs more than the limit.
pub fn grown(capacity: usize, needed: usize, limit: usize) -> Option<usize> {
    (needed <= limit).then(|| (2 * capacity).max(needed).min(limit))
}

/// Bytes up to a limit. What does not fit is dropped, and [`Bounded::has_overflowed`] tells so.
#[derive(Debug, Default)]
pub struct Bounded {
    bytes: Vec<u8>,
    limit: usize,
    has_overflowed: bool,
}

impl Bounded {
    /// Sets how many bytes there may be.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Removes the contents, and keeps the memory unless it is more than `kept` bytes.
    #[inline]
    pub fn clear(&mut self, kept: usize) {
        if self.bytes.capacity() > kept {
            self.bytes = Vec::new();
        }
        self.bytes.clear();
        self.has_overflowed = false;
    }

    /// Returns the contents.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns whether something did not fit.
    #[inline]
    pub fn has_overflowed(&self) -> bool {
        self.has_overflowed
    }

    /// Appends a byte.
    #[inline]
    pub fn push(&mut self, byte: u8) {
        self.append(1, |bytes| bytes.push(byte));
    }

    /// Appends bytes.
    #[inline]
    pub fn extend_from_slice(&mut self, more: &[u8]) {
        self.append(more.len(), |bytes| bytes.extend_from_slice(more));
    }

    /// Lets `write` append up to `most` bytes, if so many fit.
    #[inline]
    pub fn append(&mut self, most: usize, write: impl FnOnce(&mut Vec<u8>)) {
        if self.bytes.capacity() - self.bytes.len() >= most || self.grow(most) {
            write(&mut self.bytes);
        }
    }

    #[cold]
    fn grow(&mut self, more: usize) -> bool {
        let len = self.bytes.len();
        let capacity = grown(self.bytes.capacity(), len + more, self.limit);
        let has_grown = capacity.is_some_and(|capacity| self.bytes.try_reserve_exact(capacity - len).is_ok());
        self.has_overflowed |= !has_grown;
        has_grown
    }
}
