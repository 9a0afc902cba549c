//! The t-digest (Dunning and Ertl, 2019): quantiles of a stream of numbers, most exact near both ends.
//!
//! A digest is a sorted row of centroids, each the mean of some neighbouring observations. A new observation is a centroid of its
//! own. When the row reaches twice the compression, neighbours are merged.
//!
//! ```text
//!     fields    compression, minimum, maximum, capacity, centroids, 0, compressions, observations, 0.0, the means, the weights
//! ```
//!
//! 1. The row is always sorted. So a read has nothing to merge, and the stored fields are all that later writes depend on.
//! 2. The two zeros are Redis's unmerged centroids and their weight. Redis merges before it stores, and we keep none apart.
//! 3. The weights are whole numbers whose sum a floating-point number holds exactly.
//! 4. RedisBloom 2.8 neither merges nor stores a single observation. When it loads such a digest, it gets a centroid without
//!    weight, and its total stays one above the sum of the weights. Loading drops that centroid and puts the observation back.
//!
//! Not here: the estimates (`t_digest/estimate.rs`).

use crate::{MAX_TOTAL, Refused, Room, math, raise, require};
use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Kind, Loaded, Value};
use datatypes::footprint::{allocated, of_vector};
use datatypes::repack::Repacking;

mod estimate;

/// The type.
pub static KIND: Kind =
    Kind { name: FORMAT.name, read_by: "tdigest.info", formats: &[FORMAT], load, compact: None };

const FORMAT: Format = Format { name: "TDIS-TYPE", version: 0 };

/// The highest compression.
pub const MAX_COMPRESSION: u32 = 10_000;
/// The most observations (rule 3).
const MAX_OBSERVATIONS: u64 = 1 << 53;

#[derive(Clone, Copy, Debug)]
struct Centroid {
    mean: f64,
    weight: f64,
}

/// A t-digest.
#[derive(Clone, Debug)]
pub struct TDigest {
    centroids: Vec<Centroid>,
    observations: u64,
    min: f64,
    max: f64,
    compressions: u64,
    compression: u32,
    unmerged: Unmerged,
}

/// What has come since centroids were last merged or loaded. Only TDIGEST.INFO asks, and it is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unmerged {
    /// The centroids.
    pub centroids: usize,
    /// Their weight.
    pub weight: u64,
}

/// Returns the number that lies `part / whole` of the way from `low` up to `high`.
fn between(low: f64, high: f64, part: f64, whole: f64) -> f64 {
    let near = low + (high - low) * part / whole;
    let share = part / whole;
    if near.is_finite() { near } else { low * (1.0 - share) + high * share }.clamp(low, high)
}

impl TDigest {
    /// Makes an empty digest if there is room for a full one. Its memory is taken as it fills.
    pub fn new(compression: u32, room: Room<'_>) -> Result<TDigest, Refused> {
        let digest = TDigest::empty(compression);
        room(digest.full() * size_of::<Centroid>()).then_some(digest).ok_or(Refused::NoMemory)
    }

    /// Makes an empty digest, with a compression from 1 to [`MAX_COMPRESSION`].
    pub fn empty(compression: u32) -> TDigest {
        assert!((1..=MAX_COMPRESSION).contains(&compression));
        let (centroids, unmerged) = (Vec::new(), Unmerged::default());
        TDigest {
            centroids,
            observations: 0,
            min: f64::MAX,
            max: f64::MIN,
            compressions: 0,
            compression,
            unmerged,
        }
    }

    /// Returns the compression.
    pub fn compression(&self) -> u32 {
        self.compression
    }

    /// Returns the most centroids that Redis keeps at this compression.
    pub fn capacity(&self) -> u64 {
        6 * u64::from(self.compression) + 10
    }

    /// Returns the size that TDIGEST.INFO tells. As in Redis, it counts the whole capacity.
    pub fn nominal_size(&self) -> u64 {
        8 + self.capacity() * size_of::<Centroid>() as u64
    }

    /// Returns the number of centroids.
    pub fn centroids(&self) -> usize {
        self.centroids.len()
    }

    /// Returns the number of observations.
    pub fn observations(&self) -> u64 {
        self.observations
    }

    /// Returns what has come since the last compression.
    pub fn unmerged(&self) -> Unmerged {
        self.unmerged
    }

    /// Returns how often centroids were merged.
    pub fn compressions(&self) -> u64 {
        self.compressions
    }

    /// Returns the smallest and the largest observation, if there is one.
    pub fn range(&self) -> Option<(f64, f64)> {
        (self.observations > 0).then_some((self.min, self.max))
    }

    /// Adds finite numbers. Fails, and adds none, if there would be too many observations.
    pub fn add(&mut self, values: &[f64]) -> Result<(), Refused> {
        self.may_take(values.len() as u64)?;
        for &mean in values {
            assert!(mean.is_finite());
            let len = self.centroids.len();
            if len == self.centroids.capacity() {
                self.centroids.reserve_exact(len.max(4).min(self.full().saturating_sub(len)).max(1));
            }
            let at = self.centroids.partition_point(|centroid| centroid.mean <= mean);
            self.centroids.insert(at, Centroid { mean, weight: 1.0 });
            self.took(1, 1, (mean, mean));
        }
        Ok(())
    }

    /// Adds the observations of another digest. Fails if there would be too many.
    pub fn absorb(&mut self, other: &TDigest) -> Result<(), Refused> {
        self.may_take(other.observations)?;
        if let Some(range) = other.range() {
            self.centroids.extend(&other.centroids);
            self.sort();
            self.took(other.centroids.len(), other.observations, range);
            self.centroids.shrink_to(self.full());
        }
        Ok(())
    }

    /// Returns a copy with another compression, from 1 to [`MAX_COMPRESSION`]. All its centroids count as merged.
    pub fn with_compression(&self, compression: u32) -> TDigest {
        let mut copy = TDigest { compressions: self.compressions, ..TDigest::empty(compression) };
        copy.absorb(self).expect("the copy was empty");
        TDigest { unmerged: Unmerged::default(), ..copy }
    }

    /// Forgets all observations.
    pub fn reset(&mut self) {
        *self = TDigest::empty(self.compression);
    }

    /// Returns the number of centroids at which they are merged.
    fn full(&self) -> usize {
        (2 * self.compression as usize).max(16)
    }

    fn may_take(&self, observations: u64) -> Result<(), Refused> {
        (observations <= MAX_OBSERVATIONS - self.observations).then_some(()).ok_or(Refused::Overflow)
    }

    fn sort(&mut self) {
        self.centroids.sort_by(|a, b| a.mean.partial_cmp(&b.mean).expect("means are finite"));
    }

    /// Counts centroids that were put into the row, and merges if that is full.
    fn took(&mut self, centroids: usize, weight: u64, range: (f64, f64)) {
        self.widen(range);
        self.observations += weight;
        self.unmerged.centroids += centroids;
        self.unmerged.weight += weight;
        if self.centroids.len() >= self.full() {
            self.compress();
        }
    }

    /// Adds the observation that Redis has lost (rule 4): an end of the range that no centroid has, or else one in the middle.
    fn put_back_observation(&mut self) {
        let single = |mean| Centroid { mean, weight: 1.0 };
        match &mut self.centroids[..] {
            // TDIGEST.MERGE widens the range to the centroid without weight, which lies at 0.
            [] => self.centroids.push(single(if self.min == 0.0 { self.max } else { self.min })),
            [first, ..] if first.mean > self.min => self.centroids.insert(0, single(self.min)),
            [.., last] if last.mean < self.max => self.centroids.push(single(self.max)),
            all => all[all.len() / 2].weight += 1.0,
        }
        self.observations += 1;
    }

    fn widen(&mut self, (min, max): (f64, f64)) {
        // `f64::min` may return either of 0 and -0.
        self.min = if min < self.min { min } else { self.min };
        self.max = if max > self.max { max } else { self.max };
    }

    /// Merges neighbours. A centroid may weigh `q (1 - q) / cost` at the quantile `q` of either of its edges.
    fn compress(&mut self) {
        let total = self.observations as f64;
        let mut cost = f64::from(self.compression) / (std::f64::consts::TAU * total * math::ln(total));
        // One pass leaves about a third of a full row. Only the lowest compressions can need another.
        while self.centroids.len() > self.full() * 3 / 4 {
            let mut before = 0.0;
            self.centroids.dedup_by(|next, last| {
                let weight = last.weight + next.weight;
                let allows = |rank: f64| weight * cost <= rank / total * (1.0 - rank / total);
                let merges = allows(before) && allows(before + weight);
                if merges {
                    *last = Centroid { mean: between(last.mean, next.mean, next.weight, weight), weight };
                } else {
                    before += last.weight;
                }
                merges
            });
            cost /= 2.0;
        }
        raise(&mut self.compressions, 1);
        self.unmerged = Unmerged::default();
    }
}

fn load(_: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    let is_count = |number: f64| (1.0..=MAX_OBSERVATIONS as f64).contains(&number) && number.fract() == 0.0;
    let (compression, min, max, capacity) =
        (fields.double()?, fields.double()?, fields.double()?, fields.integer()?);
    let (count, unmerged, compressions) = (fields.integer()?, fields.integer()?, fields.integer()?);
    let (weight, unmerged_weight) = (fields.double()?, fields.double()?);
    require(is_count(compression) && compressions <= MAX_TOTAL, "a t-digest has a wrong compression")?;
    if compression > MAX_COMPRESSION.into() {
        return Err(Invalid::Unconfirmed("a t-digest that has a compression above 10000"));
    }
    let is_single = count == 0 && unmerged > 0 && (unmerged_weight == 0.0 || unmerged_weight == 1.0);
    if !is_single && (unmerged != 0 || unmerged_weight != 0.0) {
        return Err(Invalid::Unconfirmed("a t-digest that has unmerged nodes"));
    }
    let mut digest = TDigest { compressions, ..TDigest::empty(compression as u32) };
    require(capacity == digest.capacity() && count <= capacity, "a t-digest has a wrong capacity")?;
    let means = (0..count).map(|_| fields.double()).collect::<Result<Vec<_>, _>>()?;
    let total = weight + unmerged_weight;
    if total > 0.0 {
        require(
            min.is_finite() && max.is_finite() && min <= max,
            "a t-digest has a wrong minimum or maximum",
        )?;
        digest.widen((min, max));
    }
    digest.centroids.reserve_exact(means.len());
    for mean in means {
        let weight = fields.double()?;
        if weight == 0.0 {
            continue;
        }
        let is_valid = mean.is_finite() && is_count(weight) && digest.may_take(weight as u64).is_ok();
        require(is_valid, "a centroid has a wrong mean or weight")?;
        digest.centroids.push(Centroid { mean, weight });
        digest.observations += weight as u64;
        // Another server's rounding may have put a mean outside the range, or out of order.
        digest.widen((mean, mean));
    }
    digest.sort();
    if is_count(total) && total as u64 == digest.observations + 1 {
        digest.put_back_observation();
    }
    require(digest.observations as f64 == total, "the weights of a t-digest do not have their sum")?;
    Ok(Loaded::Value(Extension::of(digest)))
}

impl Value for TDigest {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn memory(&self) -> usize {
        allocated(size_of::<TDigest>()) + of_vector(&self.centroids)
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        let count = self.centroids.len();
        Some(match index {
            0 => Field::Double(self.compression.into()),
            1 => Field::Double(self.min),
            2 => Field::Double(self.max),
            3 => Field::Integer(self.capacity()),
            4 => Field::Integer(count as u64),
            5 => Field::Integer(0),
            6 => Field::Integer(self.compressions),
            7 => Field::Double(self.observations as f64),
            8 => Field::Double(0.0),
            _ if index - 9 < count => Field::Double(self.centroids[index - 9].mean),
            _ => Field::Double(self.centroids.get(index - 9 - count)?.weight),
        })
    }

    fn size(&self) -> u64 {
        self.observations
    }

    fn preview(&self, _most: usize) -> Vec<u8> {
        let mut text = format!("t-digest\nobservations: {}", self.observations);
        for (name, quantile) in
            [("minimum", 0.0), ("median", 0.5), ("99th percentile", 0.99), ("maximum", 1.0)]
        {
            text.extend(self.quantile(quantile).map(|value| format!("\n{name}: {value:?}")));
        }
        text.into()
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.centroids);
    }

    fn dismantle(&mut self, _steps: usize) -> bool {
        true
    }
}
