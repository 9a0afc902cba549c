//! What a t-digest tells of its observations. Each estimate is `None` if there are none.
//!
//! All but the trimmed mean read one rising line of straight pieces, from ranks to values. Observation `i` covers the ranks from
//! `i` to `i + 1`. So the line is exact as long as no centroids were merged.
//!
//! ```text
//!     value            ____/        a centroid of one observation is a flat step
//!                 _.-*'             a heavier one is a point at the middle of its ranks
//!            ___|'                  the minimum and the maximum are steps at the ends
//!            0  1  2  3  4   rank
//! ```
//!
//! The observations of two heavy centroids are taken to spread evenly between them, also past single observations that lie there.

use super::{Centroid, TDigest, between};

/// A corner of the line.
#[derive(Clone, Copy)]
struct Corner {
    rank: f64,
    value: f64,
}

impl TDigest {
    /// Returns the value below which this share of the observations lies. The share is from 0 to 1.
    pub fn quantile(&self, share: f64) -> Option<f64> {
        self.value_at(share * self.observations as f64)
    }

    /// Returns the observation with this rank, counted from 0 at the smallest, or infinity if there are too few.
    pub fn by_rank(&self, rank: u64) -> Option<f64> {
        self.value_at(rank as f64 + 0.5)
            .map(|value| if rank < self.observations { value } else { f64::INFINITY })
    }

    /// Returns the same as [`TDigest::by_rank`], counted from the largest.
    pub fn by_reverse_rank(&self, rank: u64) -> Option<f64> {
        match self.observations.checked_sub(1)?.checked_sub(rank) {
            Some(rank) => self.by_rank(rank),
            None => Some(f64::NEG_INFINITY),
        }
    }

    /// Returns the share of the observations that are smaller than a value. Equal ones count half.
    pub fn cdf(&self, value: f64) -> Option<f64> {
        Some(self.below(value)? / self.observations as f64)
    }

    /// Returns how many observations are smaller than a value, or -1 if it is below all. Equal ones count half.
    pub fn rank(&self, value: f64) -> Option<i64> {
        self.below(value).map(|below| if value < self.min { -1 } else { round_half_down(below) })
    }

    /// Returns how many observations are larger than a value, or -1 if it is above all. Equal ones count half.
    pub fn reverse_rank(&self, value: f64) -> Option<i64> {
        let above = self.observations as f64 - self.below(value)?;
        Some(if value > self.max { -1 } else { round_half_down(above) })
    }

    /// Returns the mean of the observations that lie wholly or partly between two quantiles, of which `low` is the lower.
    pub fn trimmed_mean(&self, low: f64, high: f64) -> Option<f64> {
        let (min, max) = self.range()?;
        let total = self.observations as f64;
        let from = (low * total).floor().min(total - 1.0);
        let to = (high * total).ceil().max(from + 1.0);
        let sum = |unit: f64| {
            let (mut end, mut sum) = (0.0, 0.0);
            for centroid in &self.centroids {
                let start = end;
                end += centroid.weight;
                sum += centroid.mean * ((end.min(to) - start.max(from)).max(0.0) / unit);
            }
            sum
        };
        // The first way rounds less, and the second does not overflow.
        let mean = sum(1.0) / (to - from);
        Some(if mean.is_finite() { mean } else { sum(to - from) }.clamp(min, max))
    }

    fn value_at(&self, rank: f64) -> Option<f64> {
        let (min, max) = self.range()?;
        if rank < 1.0 || rank >= self.observations as f64 - 1.0 {
            return Some(if rank < 1.0 && rank < self.observations as f64 { min } else { max });
        }
        let (left, right) = self.piece(|corner| corner.rank > rank);
        Some(between(left.value, right.value, rank - left.rank, right.rank - left.rank))
    }

    /// Returns the rank at which the line has a value. Of a flat piece, that is the middle.
    fn below(&self, value: f64) -> Option<f64> {
        let (min, max) = self.range()?;
        let total = self.observations as f64;
        let crossing = |(left, right): (Corner, Corner)| {
            left.rank + (right.rank - left.rank) * share(left.value, right.value, value)
        };
        if value < min || value > max {
            return Some(if value < min { 0.0 } else { total });
        }
        let first = if value == min { 0.0 } else { crossing(self.piece(|corner| corner.value >= value)) };
        let last = if value == max { total } else { crossing(self.piece(|corner| corner.value > value)) };
        Some((first + last) / 2.0)
    }

    /// Returns the first corner that is beyond some point, and the corner before it. The point lies between the ends of the line.
    fn piece(&self, is_beyond: impl Fn(Corner) -> bool) -> (Corner, Corner) {
        let total = self.observations as f64;
        let mut left = Corner { rank: 1f64.min(total - 1.0), value: self.min };
        let (mut start, mut lower) = (0.0, None::<Centroid>);
        for run in self.centroids.split_inclusive(|centroid| centroid.weight > 1.0) {
            let upper = run.last().copied().filter(|last| last.weight > 1.0);
            for &Centroid { mean, weight } in run {
                let (first, last) = match lower.zip(upper) {
                    _ if weight > 1.0 => (weight / 2.0, weight / 2.0),
                    None => (0.0, 1.0),
                    Some((lower, upper)) => {
                        let spread = (lower.weight + upper.weight) * share(lower.mean, upper.mean, mean);
                        let shift = (spread - lower.weight) / 2.0;
                        (shift, shift + 1.0)
                    }
                };
                for rank in [start + first, start + last] {
                    // The outermost observations are known, whatever the centroids say.
                    let corner = Corner { rank: rank.max(left.rank).min(total - 1.0), value: mean };
                    if is_beyond(corner) {
                        return (left, corner);
                    }
                    left = corner;
                }
                start += weight;
            }
            lower = upper;
        }
        (left, Corner { rank: total - 1.0, value: self.max })
    }
}

/// Returns how far a value lies on the way from `low` up to `high`, from 0 to 1.
fn share(low: f64, high: f64, value: f64) -> f64 {
    match high - low {
        0.0 => 0.0,
        f64::INFINITY => (value / 2.0 - low / 2.0) / (high / 2.0 - low / 2.0),
        whole => (value - low) / whole,
    }
}

fn round_half_down(number: f64) -> i64 {
    (number - 0.5).ceil() as i64
}
