//! The digits of a double as Redis prints them: by Grisu2 (Loitsch, "Printing floating-point numbers quickly and accurately").
//!
//! Rust prints the shortest digits, and for about one double in a thousand these are others. Both texts mean the same double. But
//! a file of Redis has only the double, and the element has to come back as the very text that a client has written.

use datatypes::LongDouble;
use std::sync::LazyLock;

/// The powers of ten by which a number is scaled: 10^-348, 10^-340, and so on. Each is a mantissa and a binary exponent.
static POWERS: LazyLock<[(u64, i64); 87]> = LazyLock::new(|| {
    std::array::from_fn(|at| {
        let power = LongDouble::parse(format!("1e{}", FIRST_POWER + POWER_STEP * at as i64).as_bytes());
        power.and_then(LongDouble::mantissa_and_exponent).expect("it is finite")
    })
});
const FIRST_POWER: i64 = -348;
const POWER_STEP: i64 = 8;

/// Returns the digits of a finite number above 0 as an integer, and the power of ten that it is multiplied by.
pub(crate) fn digits(number: f64) -> (u64, i64) {
    const HIDDEN: u64 = 1 << 52;
    let (fraction, exponent) = match (number.to_bits() % HIDDEN, (number.to_bits() / HIDDEN) as i64) {
        (fraction, 0) => (fraction, -1074),
        (fraction, biased) => (fraction + HIDDEN, biased - 1075),
    };
    // The number, and the midpoints to its neighbours, with 64 bits.
    let shift = (4 * fraction + 2).leading_zeros();
    let below = if fraction == HIDDEN { 1 } else { 2 };
    let points = [4 * fraction - below, 4 * fraction, 4 * fraction + 2].map(|point| point << shift);
    let exponent = exponent - 2 - i64::from(shift);

    // The power leaves 32 to 60 bits behind the point. Where two would do, the search has to begin where that of Redis does.
    let mut at = ((-(exponent + 87) as f64 * std::f64::consts::LOG10_2) as i64 - FIRST_POWER) / POWER_STEP;
    let (power, bits) = loop {
        let (power, its_exponent) = POWERS[at as usize];
        match -(exponent + its_exponent + 64) {
            61.. => at += 1,
            ..32 => at -= 1,
            bits => break (power, bits),
        }
    };
    let [low, exact, high] = points.map(|point| (u128::from(point) * u128::from(power) + (1 << 63)) >> 64);

    // Digits of the upper bound are taken until the rest lies between the bounds.
    let (mut rest, mut width, mut distance) = (high - 1, high - low - 2, high - 1 - exact);
    let (mut digits, mut place, mut unit) = (0, 9, 1_000_000_000 << bits);
    loop {
        (digits, rest) = (digits * 10 + (rest / unit) as u64, rest % unit);
        if rest < width || rest == width && place >= 0 {
            break;
        }
        match place {
            1.. => unit /= 10,
            _ => (rest, width, distance) = (rest * 10, width * 10, distance * 10),
        }
        place -= 1;
    }
    // The last digit goes down as long as that comes nearer to the number.
    while rest < distance && width - rest >= unit && 2 * (distance - rest) > unit {
        (digits, rest) = (digits - 1, rest + unit);
    }
    (digits, place - FIRST_POWER - POWER_STEP * at)
}
