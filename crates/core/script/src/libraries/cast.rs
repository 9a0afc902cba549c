//! Numbers as C converts them. Rust takes the nearest integer for a number that is too large, C on x86-64 the smallest
//! integer, and scripts see the difference.

/// The first number that is too large for an `i64`.
const END: f64 = 9_223_372_036_854_775_808.0;

/// Converts as `(int64_t)number` does.
#[inline]
pub(super) fn to_i64(number: f64) -> i64 {
    // A number that is too small becomes the smallest integer in Rust too.
    if number < END { number as i64 } else { i64::MIN }
}

/// Converts as `(int)number` does.
#[inline]
pub(super) fn to_i32(number: f64) -> i32 {
    i32::try_from(to_i64(number)).unwrap_or(i32::MIN)
}

/// Converts as `(uint64_t)number` does. Negative numbers wrap.
#[inline]
pub(super) fn to_u64(number: f64) -> u64 {
    if number >= END { to_i64(number - END) as u64 ^ 1 << 63 } else { to_i64(number) as u64 }
}
