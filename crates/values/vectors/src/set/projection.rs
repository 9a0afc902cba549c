//! REDUCE: a matrix that maps vectors to fewer dimensions.

use crate::distance::{self, F32};

/// A row of `f32` for each dimension of the output. The matrix is stored with the set, and a loaded one may be any.
#[derive(Clone)]
pub(super) struct Projection {
    pub matrix: Vec<u8>,
}

impl Projection {
    /// Makes the matrix that Redis 8.8 makes: the upper left corner of a Hadamard matrix, with rows of length 1.
    pub fn new(input: usize, output: usize) -> Projection {
        let size = 1.0 / (input as f32).sqrt();
        let mut matrix = Vec::with_capacity(input * output * 4);
        for row in 0..output {
            for column in 0..input {
                matrix.extend(if (row & column).count_ones() % 2 == 0 { size } else { -size }.to_le_bytes());
            }
        }
        Projection { matrix }
    }

    /// Returns the projected vector. A sum that overflows counts as zero.
    pub fn apply(&self, values: &[f32]) -> Vec<f32> {
        let input: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        let sums =
            self.matrix.chunks_exact(input.len()).map(|row| distance::floats::<F32, false>(row, &input));
        sums.map(|sum| if sum.is_finite() { sum } else { 0.0 }).collect()
    }
}
