//! Logarithms and powers that are the same on every machine, because they use only operations that IEEE 754 defines exactly.

use std::f64::consts::{LN_2, SQRT_2};

/// What [`LN_2`] lacks of the true number.
const LN_2_REST: f64 = 2.319_046_813_846_299_6e-17;

/// Returns the natural logarithm of a positive, normal number. Nearly always it is the nearest floating-point number.
pub(crate) fn ln(x: f64) -> f64 {
    // x = m * 2^exponent, with m near 1.
    let mut exponent = (x.to_bits() >> 52) as f64 - 1023.0;
    let mut m = f64::from_bits(x.to_bits() & ((1 << 52) - 1) | 1f64.to_bits());
    if m > SQRT_2 {
        m /= 2.0;
        exponent += 1.0;
    }
    // ln m = 2 (s + s^3/3 + s^5/5 + ..), with s = (m - 1) / (m + 1). Each `rest` is what rounding has lost.
    let s = (m - 1.0) / (m + 1.0);
    let s_rest = (-s).mul_add(m, (m - 1.0) - s) / (m + 1.0);
    let series = (1..=11).rev().fold(0.0, |sum, term| (sum + 1.0 / f64::from(2 * term + 1)) * (s * s));
    let whole = exponent * LN_2;
    let whole_rest = exponent.mul_add(LN_2, -whole) + exponent * LN_2_REST;
    let sum = whole + 2.0 * s;
    let sum_rest = (whole - sum) + 2.0 * s;
    sum + (sum_rest + whole_rest + 2.0 * (s_rest + s * series))
}

/// Returns how often 1 has to be halved to be at most `x`, which is positive: the logarithm of `1 / x` to base 2, rounded up.
pub(crate) fn halvings(x: f64) -> u32 {
    std::iter::successors(Some(1.0), |power| Some(power / 2.0)).take_while(|&power| power > x).count() as u32
}

/// Returns `base` to the power of `exponent`, for a base between 0 and 1. A power below 1e-30 may be returned as 0.
pub(crate) fn power(mut base: f64, mut exponent: u32) -> f64 {
    let mut power = 1.0;
    while exponent > 0 {
        // Arithmetic with the smallest numbers is slow.
        if base < 1e-30 {
            return 0.0;
        }
        if exponent & 1 == 1 {
            power *= base;
        }
        base *= base;
        exponent >>= 1;
    }
    power
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_those_of_the_standard_library() {
        let small = (1..2000).map(|step| f64::from(step) / 1000.0);
        for x in small.chain((-300..300).map(|exponent| 10f64.powi(exponent))) {
            assert!(ln(x).to_bits().abs_diff(x.ln().to_bits()) <= 1, "{x}");
        }
        assert_eq!([0.9, 0.5, 0.01, 0.005, 5e-324].map(halvings), [1, 1, 7, 8, 1074]);
        assert_eq!(
            [power(0.5, 0), power(0.5, 11), power(1.0, u32::MAX), power(0.9, 5000)],
            [1.0, 1.0 / 2048.0, 1.0, 0.0]
        );
    }
}
