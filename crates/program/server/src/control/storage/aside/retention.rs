//! Decides which sets stay. A set is known by its time, in unix milliseconds.

/// Returns the time for a new set. It is the newest one even if the clock was set back.
pub fn next_time(times: &[u64], now_ms: u64) -> u64 {
    times.iter().map(|time| time.saturating_add(1)).fold(now_ms, u64::max)
}

/// Returns when a set is deleted, unless `repl-aside-ttl` is 0.
pub fn expiry_ms(time: u64, ttl_s: u64) -> Option<u64> {
    (ttl_s > 0).then(|| time.saturating_add(ttl_s * 1000))
}

/// Returns whether one of the complete sets stays. Of those that have not expired, the oldest has the data from before a row
/// of faults, and the newest has the last writes.
pub fn stays(time: u64, times: &[u64], ttl_s: u64, now_ms: u64) -> bool {
    let left = || times.iter().filter(|&&time| expiry_ms(time, ttl_s).is_none_or(|end| now_ms < end));
    [left().min(), left().max()].contains(&Some(&time))
}

/// Returns how many of the sets with these sizes, oldest first, have to go so that `needed` bytes are free. They all stay if they
/// are too small to matter: half of that room is enough for most rewrites.
pub fn crowded_out(sizes: &[u64], free: u64, needed: u64) -> usize {
    let room = |count: usize| sizes[..count].iter().fold(free, |room, size| room.saturating_add(*size));
    let matters = room(sizes.len()) >= needed / 2 && room(sizes.len()) - free >= needed / 16;
    (0..sizes.len()).take_while(|&count| matters && room(count) < needed).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_and_the_newest_set_stay_until_they_expire() {
        let times = [1_000, 2_000, 3_000];
        let left = |ttl_s, now_ms| times.map(|time| stays(time, &times, ttl_s, now_ms));
        assert_eq!([left(10, 0), left(10, 10_999), left(0, u64::MAX)], [[true, false, true]; 3]);
        assert_eq!(left(10, 11_000), [false, true, true]);
        assert_eq!(left(10, 13_000), [false; 3]);
    }

    #[test]
    fn sets_make_room_if_that_helps() {
        let gone = |sizes: &[u64], free| crowded_out(sizes, free, 100);
        assert_eq!([100, 99, 60, 59, 0].map(|free| gone(&[40, 40], free)), [0, 1, 1, 2, 2]);
        assert_eq!([gone(&[40], 0), gone(&[1], 90), gone(&[], 0)], [0, 0, 0]);
    }

    #[test]
    fn a_new_set_is_the_newest() {
        assert_eq!([next_time(&[], 5), next_time(&[3], 5), next_time(&[9, 3], 5)], [5, 5, 10]);
    }
}
