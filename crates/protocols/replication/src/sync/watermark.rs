//! How far a copy's AOF has been written, as a file apart from the AOF keeps it.
//!
//! ```text
//!     ringslot-offset 1 <offset, 20 digits> <boot id>
//! ```
//!
//! 1. The watermark is written after the frames that reach it, and before these are acknowledged. It is never fsynced, so it counts
//!    only under the kernel that has written it.
//! 2. Under that kernel, no crash leaves an AOF that ends before it. Such an AOF is damaged, cut or old.

const HEAD: &str = "ringslot-offset 1 ";

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watermark {
    /// The replication offset that the AOF reaches.
    pub offset: u64,
    /// The kernel's boot id.
    pub boot: String,
}

impl Watermark {
    /// Reads the file. Returns `None` if it is torn, or of another version.
    pub fn parse(text: &[u8]) -> Option<Watermark> {
        let line = std::str::from_utf8(text).ok()?.strip_prefix(HEAD)?.strip_suffix('\n')?;
        let (offset, boot) = line.split_once(' ')?;
        Some(Watermark { offset: offset.parse().ok()?, boot: boot.to_owned() })
    }

    /// Returns the contents of the file. Their length does not depend on the offset, so they can be written in place.
    pub fn text(&self) -> String {
        format!("{HEAD}{:020} {}\n", self.offset, self.boot)
    }

    /// Returns whether an AOF that ends at this offset has lost something. `boot` is the present boot id.
    pub fn is_missed(&self, offset: u64, boot: &str) -> bool {
        self.boot == boot && !boot.is_empty() && offset < self.offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = "ringslot-offset 1 00000000000000000090 b-1\n";

    #[test]
    fn files_of_version_1_are_read_and_written() {
        let mark = Watermark { offset: 90, boot: "b-1".to_owned() };
        assert_eq!((Watermark::parse(STORED.as_bytes()).as_ref(), &*mark.text()), (Some(&mark), STORED));
        assert_eq!(Watermark { offset: u64::MAX, ..mark }.text().len(), STORED.len());
        for wrong in ["", STORED.trim_end(), &STORED.replace("offset 1", "offset 2")] {
            assert_eq!(Watermark::parse(wrong.as_bytes()), None, "{wrong}");
        }
    }

    #[test]
    fn a_watermark_counts_only_under_its_own_kernel() {
        let mark = |boot: &str| Watermark { offset: 90, boot: boot.to_owned() };
        assert_eq!([89, 90, 91].map(|offset| mark("a").is_missed(offset, "a")), [true, false, false]);
        assert!(!mark("a").is_missed(0, "b") && !mark("").is_missed(0, ""));
    }
}
