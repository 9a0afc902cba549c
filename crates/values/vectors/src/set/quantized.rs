//! The rows of a vector set, and the distance between them, which goes from 0 to 2.
//!
//! ```text
//!     row:  data | length of the original vector, f32 | range, f32, only for Q8
//!
//!     NOQUANT   the vector at length 1, as f32                            1 - cosine
//!     Q8        the same as i8, where 127 stands for the range            1 - cosine
//!     BIN       a bit for each positive number, in words of 64 bits       2 * the share of bits that differ
//! ```

use crate::distance::{self, F32};
use crate::graph::Measure;

/// How the vectors of a set are stored. The numbers are those of the stored form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantization {
    /// Four bytes for a dimension.
    None = 0,
    /// One byte.
    Q8 = 1,
    /// One bit.
    Binary = 2,
}

impl Quantization {
    /// Returns the name that VINFO and VEMB show.
    pub fn name(self) -> &'static str {
        match self {
            Quantization::None => "f32",
            Quantization::Q8 => "int8",
            Quantization::Binary => "bin",
        }
    }
}

/// The parts of a row.
#[derive(Clone, Copy)]
pub struct Raw<'a> {
    /// The quantized numbers.
    pub data: &'a [u8],
    /// The length of the original vector.
    pub length: f32,
    /// The greatest magnitude of a number at length 1, for Q8.
    pub range: Option<f32>,
}

#[derive(Clone, Copy)]
pub(super) struct Quantizer {
    pub quantization: Quantization,
    pub dimensions: usize,
}

impl Quantizer {
    #[inline]
    pub fn data_len(&self) -> usize {
        match self.quantization {
            Quantization::None => self.dimensions * 4,
            Quantization::Q8 => self.dimensions,
            Quantization::Binary => self.dimensions.div_ceil(64) * 8,
        }
    }

    /// Returns the row of finite values.
    pub fn row(&self, values: &[f32]) -> Vec<u8> {
        assert_eq!(values.len(), self.dimensions);
        // Summed in fours, the squares give the very bits that Redis 8.8 stores on x86-64.
        let (fours, rest) = values.as_chunks::<4>();
        let fours = fours.iter().map(|four| four.iter().map(|value| value * value).sum::<f32>());
        let mut length = f64::from(fours.chain(rest.iter().map(|value| value * value)).sum::<f32>().sqrt());
        if !(1e-15..1e19).contains(&length) {
            length = values.iter().map(|&value| f64::from(value) * f64::from(value)).sum::<f64>().sqrt();
        }
        let length = if length == 0.0 { 1.0 } else { length };
        let unit = values.iter().map(|&value| (f64::from(value) / length) as f32);
        let mut data = Vec::with_capacity(self.width());
        let mut range = 0.0;
        match self.quantization {
            Quantization::None => unit.for_each(|value| data.extend(value.to_le_bytes())),
            Quantization::Q8 => {
                range = unit.clone().fold(0.0, |most, value| value.abs().max(most));
                let scale = if range > 0.0 { 127.0 / range } else { 0.0 };
                data.extend(unit.map(|value| (value * scale).round() as i8 as u8));
            }
            Quantization::Binary => {
                data.resize(self.data_len(), 0);
                values
                    .iter()
                    .enumerate()
                    .for_each(|(at, &value)| data[at / 8] |= u8::from(value > 0.0) << (at % 8));
            }
        }
        self.complete(&mut data, (length as f32).min(f32::MAX), range);
        data
    }

    /// Makes a row of its data.
    pub fn complete(&self, data: &mut Vec<u8>, length: f32, range: f32) {
        data.extend(length.to_le_bytes());
        if self.quantization == Quantization::Q8 {
            data.extend(range.to_le_bytes());
        }
    }

    #[inline(always)]
    pub fn raw<'a>(&self, row: &'a [u8]) -> Raw<'a> {
        let (data, rest) = row.split_at(self.data_len());
        let range = (self.quantization == Quantization::Q8).then(|| distance::float::<F32>(&rest[4..]));
        Raw { data, length: distance::float::<F32>(rest), range }
    }

    pub fn values(&self, row: &[u8]) -> Vec<f32> {
        let Raw { data, length, range } = self.raw(row);
        let value = |at: usize| match self.quantization {
            Quantization::None => distance::float::<F32>(&data[at * 4..]) * length,
            Quantization::Q8 => f32::from(data[at] as i8) * range.unwrap_or(0.0) / 127.0 * length,
            Quantization::Binary => f32::from(data[at / 8] >> (at % 8) & 1) * 2.0 - 1.0,
        };
        (0..self.dimensions).map(value).collect()
    }
}

impl Measure for Quantizer {
    fn width(&self) -> usize {
        self.data_len() + if self.quantization == Quantization::Q8 { 8 } else { 4 }
    }

    #[inline]
    fn measure(&self, a: &[u8], b: &[u8]) -> f32 {
        let len = self.data_len();
        let cosine = match self.quantization {
            Quantization::None => distance::floats::<F32, false>(&a[..len], &b[..len]),
            Quantization::Q8 => {
                let unit = |row: &[u8]| distance::float::<F32>(&row[len + 4..]) / 127.0;
                distance::bytes::<true, false>(&a[..len], &b[..len]) as f32 * (unit(a) * unit(b))
            }
            Quantization::Binary => {
                return distance::differing_bits(&a[..len], &b[..len]) as f32 * 2.0 / self.dimensions as f32;
            }
        };
        (1.0 - cosine).clamp(0.0, 2.0)
    }
}
