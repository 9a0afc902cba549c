//! Zipf's law, which the popularity of keys and of words follows.

/// Ranks from 0 on, of which the nth has a probability in proportion to 1 / n^exponent.
pub struct Zipf {
    /// For each rank, its weight and that of all ranks before it.
    sums: Vec<f64>,
}

impl Zipf {
    /// Makes the distribution of at least one rank. With the exponent 0, it is uniform.
    pub fn new(exponent: f64, ranks: usize) -> Zipf {
        let add = |sum: &mut f64, rank: usize| {
            *sum += (rank as f64).powf(-exponent);
            Some(*sum)
        };
        Zipf { sums: (1..=ranks).scan(0.0, add).collect() }
    }

    /// Returns the rank that 64 random bits choose.
    pub fn rank(&self, bits: u64) -> usize {
        let at = (bits >> 11) as f64 / (1u64 << 53) as f64 * self.sums[self.sums.len() - 1];
        self.sums.partition_point(|sum| *sum < at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_rank_has_half_the_share_of_the_first() {
        let (zipf, mut counts) = (Zipf::new(1.0, 3), [0; 3]);
        (0..11).for_each(|step| counts[zipf.rank(u64::MAX / 22 * (2 * step + 1))] += 1);
        assert_eq!(counts, [6, 3, 2]);
        assert_eq!([zipf.rank(0), zipf.rank(u64::MAX)], [0, 2]);
    }
}
