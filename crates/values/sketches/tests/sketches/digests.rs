//! The t-digest.

use crate::support::{any, check_estimates, fields, reloaded, uniform};
use datatypes::extension::Value;
use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, prop_assert, prop_assert_eq, prop_oneof, proptest};
use sketches::{Refused, TDigest};

pub fn digest(compression: u32, values: &[f64]) -> TDigest {
    let mut digest = TDigest::new(compression, &mut any).unwrap();
    digest.add(values).unwrap();
    digest
}

fn observation() -> impl Strategy<Value = f64> {
    let extreme = prop_oneof![Just(f64::MAX), Just(f64::MIN), Just(-0.0), Just(5e-324), Just(-5e-324)];
    prop_oneof![(-5..5).prop_map(f64::from), -1e6..1e6, extreme]
}

proptest! {
    #[test]
    fn few_observations_are_kept_exactly(mut values in vec((-9..9).prop_map(f64::from), 1..60), asked in -20..20) {
        let (digest, asked) = (digest(100, &values), f64::from(asked) / 2.0);
        values.sort_by(f64::total_cmp);
        for (rank, &value) in values.iter().enumerate() {
            prop_assert_eq!(digest.by_rank(rank as u64), Some(value));
            prop_assert_eq!(digest.by_reverse_rank((values.len() - 1 - rank) as u64), Some(value));
        }
        let halves = values.partition_point(|&value| value < asked) + values.partition_point(|&value| value <= asked);
        prop_assert_eq!(digest.cdf(asked), Some(halves as f64 / 2.0 / values.len() as f64));
        prop_assert_eq!(digest.rank(asked), Some(if halves == 0 { -1 } else { halves as i64 / 2 }));
        prop_assert_eq!(digest.trimmed_mean(0.0, 1.0), Some(values.iter().sum::<f64>() / values.len() as f64));
    }

    #[test]
    fn a_digest_that_was_loaded_continues_alike(
        compression in 1..30u32,
        steps in vec((0..6u8, vec(observation(), 0..30)), 0..30),
    ) {
        let mut both = [digest(compression, &[]), digest(compression, &[])];
        for (step, values) in steps {
            for each in &mut both {
                match step {
                    0 => each.absorb(&digest(50, &values)).unwrap(),
                    1 => *each = each.with_compression(values.len() as u32 + 1),
                    _ => each.add(&values).unwrap(),
                }
            }
            both[1] = reloaded(&both[1]);
            prop_assert_eq!(format!("{:?}", fields(&both[0])), format!("{:?}", fields(&both[1])));
            prop_assert!((both[0].centroids() as u64) < both[0].capacity());
            check_estimates(&both[0]);
        }
    }
}

#[test]
fn quantiles_are_near_and_nearest_at_the_ends() {
    let random: Vec<f64> = uniform().take(200_000).collect();
    let long_tail: Vec<f64> = random.iter().map(|share| -(1.0 - share).ln()).collect();
    let rising: Vec<f64> = (0..200_000).map(f64::from).collect();
    for mut values in [random, long_tail, rising] {
        let (whole, mut merged) = (digest(100, &values), digest(100, &[]));
        values.chunks(5000).for_each(|part| merged.absorb(&digest(100, part)).unwrap());
        assert!(whole.memory() <= datatypes::footprint::allocated(3200) + 128);
        values.sort_by(f64::total_cmp);
        for (share, allowed) in [(0.001, 0.0002), (0.01, 0.0015), (0.5, 0.01), (0.99, 0.001), (0.999, 0.0002)]
        {
            for digest in [&whole, &merged] {
                let estimate = digest.quantile(share).unwrap();
                let found = values.partition_point(|&value| value < estimate) as f64 / 200_000.0;
                assert!((found - share).abs() < allowed, "{share}: {found}");
            }
        }
    }
}

#[test]
fn merging_with_itself_ends_at_the_most_observations() {
    for compression in [1, 100] {
        let mut doubled = digest(compression, &[1.0, 2.0, 3.0, 4.0]);
        let refusal = (0..).find_map(|_| doubled.absorb(&reloaded(&doubled)).err());
        assert_eq!((refusal, doubled.observations()), (Some(Refused::Overflow), 1 << 53));
        assert_eq!(doubled.add(&[1.0]), Err(Refused::Overflow));
        check_estimates(&doubled);
    }
}
