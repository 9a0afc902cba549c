//! Joins the values that several series have at one time, in parts: a tally stands for some values, and two tallies give one.
//!
//! | reducer | the numbers of its tally |
//! |---|---|
//! | `count`, `countnan`, `countall` | the count, 0, 0 |
//! | `min`, `max`, `range` | the count, the lowest and the highest value |
//! | `sum`, `avg` | the count, the sum, and what rounding has taken from the sum |
//! | `var.*`, `std.*` | the count, the mean, and the sum of the squared distances from the mean |
//!
//! Nodes send tallies to each other, so this table is a format. A sum has about 106 bits, so that the order of its parts does not show.

use crate::Aggregator;

/// What a reducer keeps of some values.
pub type Tally = [f64; 3];

/// An aggregator that does not depend on the times of samples.
#[derive(Clone, Copy, Debug)]
pub struct Reducer(Aggregator);

impl Reducer {
    /// Returns the reducer of a name in any case.
    pub fn named(name: &[u8]) -> Option<Reducer> {
        Aggregator::named(name).filter(|aggregator| !aggregator.needs_times()).map(Reducer)
    }

    /// Returns the name in lower case.
    pub fn name(self) -> &'static str {
        self.0.name()
    }

    /// Returns the tally of one value. Only `countnan` and `countall` count a NaN.
    #[inline]
    pub fn tally(self, value: f64) -> Tally {
        match self.0 {
            Aggregator::CountAll => [1.0, 0.0, 0.0],
            Aggregator::CountNan => [value.is_nan().into(), 0.0, 0.0],
            _ if value.is_nan() => [0.0; 3],
            Aggregator::Count => [1.0, 0.0, 0.0],
            Aggregator::Min | Aggregator::Max | Aggregator::Range => [1.0, value, value],
            _ => [1.0, value, 0.0],
        }
    }

    /// Returns the tally of the values of both.
    #[inline]
    pub fn join(self, one: Tally, other: Tally) -> Tally {
        let count = one[0] + other[0];
        match self.0 {
            _ if one[0] == 0.0 => other,
            _ if other[0] == 0.0 => one,
            Aggregator::Min | Aggregator::Max | Aggregator::Range => {
                [count, one[1].min(other[1]), one[2].max(other[2])]
            }
            Aggregator::Sum | Aggregator::Avg => {
                let (sum, lost) = two_sum(one[1], other[1]);
                let (sum, lost) = two_sum(sum, lost + one[2] + other[2]);
                [count, sum, lost]
            }
            Aggregator::VarP | Aggregator::VarS | Aggregator::StdP | Aggregator::StdS => {
                let (off, share) = (other[1] - one[1], other[0] / count);
                [count, one[1] + off * share, one[2] + other[2] + off * off * one[0] * share]
            }
            _ => [count, 0.0, 0.0],
        }
    }

    /// Returns the result for the values of a tally.
    pub fn value(self, [count, first, second]: Tally) -> f64 {
        let of_sample = (count - 1.0).max(1.0);
        match self.0 {
            Aggregator::Count | Aggregator::CountNan | Aggregator::CountAll => count,
            _ if count == 0.0 => f64::NAN,
            Aggregator::Sum => first + second,
            Aggregator::Avg => (first + second) / count,
            Aggregator::Min => first,
            Aggregator::Max => second,
            Aggregator::Range => second - first,
            Aggregator::VarP => second / count,
            Aggregator::VarS => second / of_sample,
            Aggregator::StdP => (second / count).sqrt(),
            Aggregator::StdS => (second / of_sample).sqrt(),
            Aggregator::First | Aggregator::Last | Aggregator::Twa => unreachable!("they are no reducers"),
        }
    }
}

/// Returns a sum, and what its rounding has lost (Knuth's TwoSum).
fn two_sum(one: f64, other: f64) -> (f64, f64) {
    let sum = one + other;
    let of_other = sum - one;
    let lost = (one - (sum - of_other)) + (other - of_other);
    (sum, if lost.is_finite() { lost } else { 0.0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the result of each way to cut the values in two, of which the second part is joined backwards.
    fn results(name: &str, values: &[f64]) -> Vec<f64> {
        let reducer = Reducer::named(name.as_bytes()).expect("a reducer");
        let add = |tally, value: &f64| reducer.join(tally, reducer.tally(*value));
        let of_cut = |(one, other): (&[f64], &[f64])| {
            reducer.value(reducer.join(one.iter().fold([0.0; 3], add), other.iter().rfold([0.0; 3], add)))
        };
        (0..=values.len()).map(|at| of_cut(values.split_at(at))).collect()
    }

    #[test]
    fn every_reducer_gives_the_same_however_its_values_are_divided() {
        let values = [2.0, 4.0, f64::NAN, 4.0, 4.0, 5.0, 9.0, 5.0, 7.0];
        for (name, expected) in [
            ("sum", 40.0),
            ("avg", 5.0),
            ("min", 2.0),
            ("max", 9.0),
            ("range", 7.0),
            ("count", 8.0),
            ("countnan", 1.0),
            ("countall", 9.0),
            ("var.p", 4.0),
            ("std.p", 2.0),
            ("var.s", 32.0 / 7.0),
            ("std.s", (32.0_f64 / 7.0).sqrt()),
        ] {
            assert!(results(name, &values).iter().all(|result| (result - expected).abs() < 1e-14), "{name}");
            assert_eq!(results(name, &[f64::NAN])[0].is_nan(), !name.starts_with("count"), "{name}");
        }
        assert!(Reducer::named(b"twa").is_none());
    }

    #[test]
    fn rounding_does_not_show_the_order_of_a_sum_and_equal_values_have_no_variance() {
        assert_eq!(results("sum", &[0.1, 1e15, 0.2, -1e15, 0.3]), [0.6; 6]);
        assert_eq!(results("sum", &[1e308, 1e308, 1.0]), [f64::INFINITY; 4]);
        assert_eq!(results("std.s", &[1e9 + 0.1; 5]), [0.0; 6]);
    }
}
