//! Finds the first sector that a power cut may have lost. File systems show such a sector as zeros.
//!
//! The lost part of a sector ends with the sector or with the file. It begins with the sector, or where the file had ended
//! when that sector was written last. Only the second is possible for the sector in which the damage begins.
//!
//! A failed fsync loses sectors in the same way, and appends go on until its result is known. So the lost part may also end
//! where the file had ended then. The next append begins there, with `#`.

/// The smallest unit in which a disk writes, bytes.
const SECTOR: u64 = 512;

/// Looks at the bytes of a file from its damage on.
#[derive(Debug)]
pub(crate) struct Zeros {
    /// The offset of the next byte.
    at: u64,
    /// Where the part of this sector begins that was looked at, if it has only zeros so far.
    since: Option<u64>,
    first: Option<u64>,
}

impl Zeros {
    /// Begins at this offset of the file.
    pub fn new(at: u64) -> Zeros {
        Zeros { at, since: Some(at), first: None }
    }

    pub fn feed(&mut self, mut bytes: &[u8]) {
        while self.first.is_none() && !bytes.is_empty() {
            let (part, rest) = bytes.split_at(bytes.len().min((SECTOR - self.at % SECTOR) as usize));
            if let Some(zeros) = part.iter().position(|&byte| byte != 0) {
                let end = self.at + zeros as u64;
                self.first = self.since.take().filter(|&since| since < end && part[zeros] == b'#');
            }
            self.at += part.len() as u64;
            if self.first.is_none() && self.at.is_multiple_of(SECTOR) {
                self.first = self.since.replace(self.at);
            }
            bytes = rest;
        }
    }

    /// Ends at the end of the file. Returns where the first lost sector begins, if there is one.
    pub fn finish(self) -> Option<u64> {
        self.first.or(self.since.filter(|&since| since < self.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first lost sector of 2,000 bytes that are zeros in one range, looked at from `from` on.
    fn first(from: usize, zeros: std::ops::Range<usize>) -> Option<u64> {
        let mut file = [1; 2_000];
        file[zeros].fill(0);
        let mut search = Zeros::new(from as u64);
        file[from..].chunks(77).for_each(|chunk| search.feed(chunk));
        search.finish()
    }

    #[test]
    fn zeros_count_if_they_fill_the_rest_of_a_sector() {
        assert_eq!(first(100, 100..512), Some(100));
        assert_eq!(first(100, 400..1_100), Some(512));
        assert_eq!(first(100, 1_536..2_000), Some(1_536));
        assert_eq!(first(100, 100..511), None);
        assert_eq!(first(100, 101..1_023), None);
        assert_eq!(first(100, 0..0), None);
    }

    #[test]
    fn zeros_count_if_an_append_follows_them() {
        let first = |zeros: std::ops::Range<usize>| {
            let mut file = [1; 2_000];
            file[zeros.end] = b'#';
            file[zeros].fill(0);
            let mut search = Zeros::new(100);
            file[100..].chunks(77).for_each(|chunk| search.feed(chunk));
            search.finish()
        };
        assert_eq!([first(100..300), first(100..177), first(512..600)], [Some(100), Some(100), Some(512)]);
        assert_eq!([first(101..300), first(100..100), first(512..512)], [None; 3]);
    }
}
