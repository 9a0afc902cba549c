//! The vectors of a search index: their element type, their number of dimensions, and the metric.
//!
//! A vector is kept as the client gave it. For the cosine, its squared length follows as a 64-bit float.

use crate::distance::{self, BF16, F16, F32};
use crate::graph::Measure;

/// The type of the numbers in a vector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Element {
    /// FLOAT32.
    Float32,
    /// FLOAT64.
    Float64,
    /// FLOAT16: half precision of IEEE 754.
    Float16,
    /// BFLOAT16: the upper half of a FLOAT32.
    BFloat16,
    /// INT8.
    Int8,
    /// UINT8.
    Uint8,
}

impl Element {
    /// Returns the type with this name, in any case.
    pub fn named(name: &[u8]) -> Option<Element> {
        use Element::*;
        let all = [Float32, Float64, Float16, BFloat16, Int8, Uint8];
        all.into_iter().find(|element| name.eq_ignore_ascii_case(element.name().as_bytes()))
    }

    /// Returns the name that FT.CREATE takes.
    pub fn name(self) -> &'static str {
        match self {
            Element::Float32 => "FLOAT32",
            Element::Float64 => "FLOAT64",
            Element::Float16 => "FLOAT16",
            Element::BFloat16 => "BFLOAT16",
            Element::Int8 => "INT8",
            Element::Uint8 => "UINT8",
        }
    }

    /// Returns the bytes of one number.
    pub fn size(self) -> usize {
        match self {
            Element::Float64 => 8,
            Element::Float32 => 4,
            Element::Float16 | Element::BFloat16 => 2,
            Element::Int8 | Element::Uint8 => 1,
        }
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> f64 {
        match self {
            Element::Float64 => f64::from_le_bytes(*bytes.first_chunk().expect("a whole number")),
            Element::Float32 => distance::float::<F32>(bytes).into(),
            Element::Float16 if bytes[1] & 0x7c == 0x7c => f64::NAN,
            Element::Float16 => distance::float::<F16>(bytes).into(),
            Element::BFloat16 => distance::float::<BF16>(bytes).into(),
            Element::Int8 => (bytes[0] as i8).into(),
            Element::Uint8 => bytes[0].into(),
        }
    }

    /// Appends the nearest number of this type. A float that is too large becomes infinite.
    fn write(self, value: f64, into: &mut Vec<u8>) -> Result<(), BadVector> {
        match self {
            _ if !value.is_finite() => return Err(BadVector::NotFinite),
            Element::Float64 => into.extend(value.to_le_bytes()),
            Element::Float32 => into.extend((value as f32).to_le_bytes()),
            Element::Float16 => into.extend(short_float(value, 10).to_le_bytes()),
            Element::BFloat16 => into.extend(short_float(value, 7).to_le_bytes()),
            Element::Int8 if f64::from(value as i8) == value.trunc() => into.push(value as i8 as u8),
            Element::Uint8 if f64::from(value as u8) == value.trunc() => into.push(value as u8),
            Element::Int8 | Element::Uint8 => return Err(BadVector::OutOfRange),
        }
        Ok(())
    }
}

/// Rounds to a float of 16 bits, of which so many are the `fraction`.
fn short_float(value: f64, fraction: i64) -> u16 {
    let (lowest, infinity) = (2 - (1 << (14 - fraction)), 0x7fff >> fraction << fraction);
    let exponent = ((value.abs().to_bits() >> 52) as i64 - 1023).clamp(lowest, 200);
    let unit = f64::from_bits(((exponent - fraction + 1023) as u64) << 52);
    // The leading one of the digits raises the exponent by one, and so does a carry.
    let digits = (value.abs() / unit).round_ties_even().min(65_536.0) as i64;
    (((exponent - lowest) << fraction) + digits).min(infinity) as u16
        | u16::from(value.is_sign_negative()) << 15
}

/// How far two vectors are apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// The square of the Euclidean distance.
    L2,
    /// One minus the inner product.
    Ip,
    /// One minus the cosine of the angle. A vector of zeros has the distance 1 from every vector.
    Cosine,
}

impl Metric {
    /// Returns the metric with this name, in any case.
    pub fn named(name: &[u8]) -> Option<Metric> {
        let all = [Metric::L2, Metric::Ip, Metric::Cosine];
        all.into_iter().find(|metric| name.eq_ignore_ascii_case(metric.name().as_bytes()))
    }

    /// Returns the name that FT.CREATE takes.
    pub fn name(self) -> &'static str {
        match self {
            Metric::L2 => "L2",
            Metric::Ip => "IP",
            Metric::Cosine => "COSINE",
        }
    }
}

/// Why input is no vector of a space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadVector {
    /// The input is too long or too short.
    Length,
    /// A number is NaN or infinite, or too large for its type of float.
    NotFinite,
    /// A number does not fit its type of integer.
    OutOfRange,
}

/// A checked vector, to be stored or searched for. Only the space that made it can use it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vector {
    pub(crate) row: Vec<u8>,
    blob_len: usize,
}

impl Vector {
    /// Returns the numbers as little-endian bytes.
    pub fn blob(&self) -> &[u8] {
        &self.row[..self.blob_len]
    }
}

/// What the vectors of one field have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    element: Element,
    metric: Metric,
    dimensions: usize,
}

impl Space {
    /// The most dimensions.
    pub const DIMENSIONS_MAX: usize = 32_768;

    /// Makes a space. Returns `None` if it has no dimensions or too many.
    pub fn new(element: Element, metric: Metric, dimensions: usize) -> Option<Space> {
        (1..=Space::DIMENSIONS_MAX).contains(&dimensions).then_some(Space { element, metric, dimensions })
    }

    /// Returns the type of the numbers.
    pub fn element(&self) -> Element {
        self.element
    }

    /// Returns the metric.
    pub fn metric(&self) -> Metric {
        self.metric
    }

    /// Returns the number of dimensions.
    pub fn dimensions(&self) -> usize {
        self.dimensions
    }

    /// Returns the bytes that a blob must have.
    pub fn blob_len(&self) -> usize {
        self.dimensions * self.element.size()
    }

    /// Makes a vector from little-endian numbers.
    pub fn from_blob(&self, blob: &[u8]) -> Result<Vector, BadVector> {
        if blob.len() != self.blob_len() {
            return Err(BadVector::Length);
        }
        if !blob.chunks_exact(self.element.size()).all(|number| self.element.read(number).is_finite()) {
            return Err(BadVector::NotFinite);
        }
        let mut row = Vec::with_capacity(self.width());
        row.extend_from_slice(blob);
        if self.metric == Metric::Cosine {
            row.extend(self.sum::<false>(blob, blob).to_le_bytes());
        }
        Ok(Vector { row, blob_len: blob.len() })
    }

    /// Makes a vector from numbers. Floats are rounded to the element type, and integers lose their fraction.
    pub fn from_values(&self, values: &[f64]) -> Result<Vector, BadVector> {
        if values.len() != self.dimensions {
            return Err(BadVector::Length);
        }
        let mut blob = Vec::with_capacity(self.blob_len());
        values.iter().try_for_each(|&value| self.element.write(value, &mut blob))?;
        self.from_blob(&blob)
    }

    /// Returns the distance, which is never NaN. Unless the elements are FLOAT64, it is the value of an `f32`.
    pub fn distance(&self, a: &Vector, b: &Vector) -> f64 {
        self.between(&a.row, &b.row)
    }

    #[inline]
    pub(crate) fn between(&self, a: &[u8], b: &[u8]) -> f64 {
        let ((a, a_square), (b, b_square)) = (a.split_at(self.blob_len()), b.split_at(self.blob_len()));
        let distance = match self.metric {
            Metric::L2 => self.sum::<true>(a, b),
            Metric::Ip => 1.0 - self.sum::<false>(a, b),
            Metric::Cosine => match Element::Float64.read(a_square) * Element::Float64.read(b_square) {
                0.0 => 1.0,
                squares => (1.0 - self.sum::<false>(a, b) / squares.sqrt()).clamp(0.0, 2.0),
            },
        };
        match self.element {
            _ if distance.is_nan() => f64::INFINITY,
            Element::Float64 => distance,
            _ => f64::from(distance as f32),
        }
    }

    #[inline]
    fn sum<const L2: bool>(&self, a: &[u8], b: &[u8]) -> f64 {
        let sum = match self.element {
            Element::Float32 => distance::floats::<F32, L2>(a, b),
            Element::Float16 => distance::floats::<F16, L2>(a, b),
            Element::BFloat16 => distance::floats::<BF16, L2>(a, b),
            Element::Float64 => return distance::doubles::<L2>(a, b),
            Element::Int8 => return distance::bytes::<true, L2>(a, b) as f64,
            Element::Uint8 => return distance::bytes::<false, L2>(a, b) as f64,
        };
        if sum.is_finite() || L2 {
            return sum.into();
        }
        // Products have overflowed, but their sum or the cosine may be small.
        let size = self.element.size();
        let pairs = a.chunks_exact(size).zip(b.chunks_exact(size));
        pairs.map(|(a, b)| self.element.read(a) * self.element.read(b)).sum()
    }
}

impl Measure for Space {
    fn width(&self) -> usize {
        self.blob_len() + if self.metric == Metric::Cosine { 8 } else { 0 }
    }

    #[inline]
    fn measure(&self, a: &[u8], b: &[u8]) -> f32 {
        self.between(a, b) as f32
    }
}

#[cfg(test)]
mod tests {
    use super::{Element::*, *};

    #[test]
    fn every_type_has_the_three_distances() {
        for element in [Float32, Float64, Float16, BFloat16, Int8, Uint8] {
            for (metric, expected) in [(Metric::L2, 2.0), (Metric::Ip, -23.0), (Metric::Cosine, 0.04)] {
                let space = Space::new(element, metric, 2).unwrap();
                let [a, b] = [[3.0, 4.0], [4.0, 3.0]].map(|values| space.from_values(&values).unwrap());
                assert!((space.distance(&a, &b) - expected).abs() < 1e-7, "{element:?} {metric:?}");
            }
        }
    }

    #[test]
    fn short_floats_are_written_as_they_are_read() {
        for (element, fraction) in [(Float16, 10), (BFloat16, 7)] {
            for bits in 0..=u16::MAX {
                let value = element.read(&bits.to_le_bytes());
                assert!(!value.is_finite() || short_float(value, fraction) == bits);
            }
        }
        assert_eq!(short_float(0.1, 10), 0x2e66);
    }

    #[test]
    fn what_is_no_finite_vector_is_refused() {
        let space = |element| Space::new(element, Metric::Cosine, 1).unwrap();
        assert_eq!(space(Float32).from_blob(&f32::NAN.to_le_bytes()), Err(BadVector::NotFinite));
        assert_eq!(space(Float32).from_blob(&[0; 5]), Err(BadVector::Length));
        assert_eq!(space(Float16).from_values(&[65_520.0]), Err(BadVector::NotFinite));
        assert_eq!(space(BFloat16).from_values(&[1e300]), Err(BadVector::NotFinite));
        assert_eq!(space(Uint8).from_values(&[-1.0]), Err(BadVector::OutOfRange));
        let [huge, zero] = [3e38, 0.0].map(|value| space(Float32).from_values(&[value]).unwrap());
        assert_eq!(space(Float32).distance(&huge, &huge), 0.0);
        assert_eq!(space(Float32).distance(&huge, &zero), 1.0);
    }
}
