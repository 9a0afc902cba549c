//! The AOFs that rewrites have replaced (`aof-keep-hours`): their names, and which of them stay.
//!
//! ```text
//!     appendonly.aof.kept-<unix ms>/     a base, its increments and a manifest: the AOF as it was until a rewrite ended then
//! ```
//!
//! 1. The oldest go first, so the kept AOFs reach from some time up to the present one.
//! 2. They take at most half of the space that would be free without them, after room for the next rewrite.

const HOUR_MS: u64 = 3_600_000;

/// Returns the name of the directory for the AOF with this `appendfilename` that was replaced at this time.
pub fn name(prefix: &[u8], replaced_ms: u64) -> Vec<u8> {
    [prefix, format!(".kept-{replaced_ms}").as_bytes()].concat()
}

/// Returns the time in the name of such a directory.
pub fn replaced_ms(prefix: &[u8], found: &[u8]) -> Option<u64> {
    let time = str::from_utf8(found.strip_prefix(prefix)?.strip_prefix(b".kept-")?).ok()?.parse().ok()?;
    (name(prefix, time) == found).then_some(time)
}

/// A kept AOF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kept {
    /// When it was replaced, in unix milliseconds.
    pub replaced_ms: u64,
    /// The size of its files.
    pub bytes: u64,
    /// The second at which it begins, if it tells that.
    pub first_s: Option<u64>,
}

/// Returns how many of the AOFs, oldest first, are older than `hours`.
pub fn expired(all: &[Kept], hours: u64, now_ms: u64) -> usize {
    let is_over = |kept: &&Kept| hours == 0 || kept.replaced_ms.saturating_add(hours * HOUR_MS) <= now_ms;
    all.iter().take_while(is_over).count()
}

/// Returns how many of the AOFs, oldest first, have to go by rule 2. The next rewrite needs `needed` bytes.
pub fn crowded_out(all: &[Kept], free: u64, needed: u64) -> usize {
    let total: u64 = all.iter().map(|kept| kept.bytes).sum();
    let (mut left, most) = (total, free.saturating_add(total).saturating_sub(needed) / 2);
    let goes = |kept: &&Kept| {
        let goes = left > most;
        left -= kept.bytes;
        goes
    };
    all.iter().take_while(goes).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> [Kept; 3] {
        [1, 2, 3].map(|hour| Kept { replaced_ms: hour * HOUR_MS, bytes: 100, first_s: None })
    }

    #[test]
    fn only_our_own_names_have_a_time() {
        assert_eq!(replaced_ms(b"a.aof", &name(b"a.aof", 17)), Some(17));
        for other in ["b.aof.kept-17", "a.aof.kept-017", "a.aof.kept-17.copy", "a.aof.kept-", "a.aof.kept-+1"]
        {
            assert_eq!(replaced_ms(b"a.aof", other.as_bytes()), None, "{other}");
        }
    }

    #[test]
    fn an_aof_stays_for_its_hours_after_it_was_replaced() {
        let counts = [(2, 3 * HOUR_MS - 1), (2, 3 * HOUR_MS), (2, 9 * HOUR_MS), (2, 0), (0, 0)];
        assert_eq!(counts.map(|(hours, now_ms)| expired(&three(), hours, now_ms)), [0, 1, 3, 0, 3]);
    }

    #[test]
    fn they_leave_as_much_free_as_they_take_and_room_for_a_rewrite() {
        let disks = [(300, 0), (299, 0), (350, 50), (100, 0), (99, 0), (0, 0), (0, 101), (u64::MAX, 7)];
        assert_eq!(disks.map(|(free, needed)| crowded_out(&three(), free, needed)), [0, 1, 0, 1, 2, 2, 3, 0]);
    }
}
