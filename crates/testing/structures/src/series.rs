//! A time series and the destinations of its rules, beside a model that keeps all samples, also the expired ones.
//!
//! A second series gets the same changes, and is loaded, copied and rolled back meanwhile. Like a replica, it has to stay equal bit by bit.

use crate::copies;
use crate::draw::Draw;
use datatypes::extension::{Extension, Field, Fields, Loaded, ReadField, Value};
use fastrand::Rng;
use std::collections::BTreeMap;
use timeseries::{
    Added, Aggregator, Buckets, Change, Compacted, IfLost, KIND, LATEST_TIME, Options, Policy, Refused, Rule,
    Sample, Series,
};

const AGGREGATORS: &str =
    "twa sum avg min max range count countnan countall first last std.p std.s var.p var.s twa twa";
const POLICIES: [Policy; 7] =
    [Policy::Last, Policy::Last, Policy::Sum, Policy::Min, Policy::Max, Policy::First, Policy::Block];
const MOST_RULES: usize = 3;
const UNCOMPRESSED: Options = Options {
    retention: 0,
    chunk_size: 4096,
    is_uncompressed: false,
    policy: None,
    ignored_time: 0,
    ignored_value: 0.0,
};

type Values = BTreeMap<u64, f64>;

fn is_number(&(_, value): &(&u64, &f64)) -> bool {
    !value.is_nan()
}

fn all_of(series: &Series) -> Values {
    series.between(0, LATEST_TIME, false).map(|sample| (sample.time, sample.value)).collect()
}

fn is_near(one: Option<f64>, other: Option<f64>) -> bool {
    one.zip(other).map_or(one == other, |(one, other)| (one - other).abs() <= 1e-6 * (1.0 + one.abs()))
}

/// A rule, with all samples that it has to know.
struct Compaction {
    name: Vec<u8>,
    aggregator: Aggregator,
    buckets: Buckets,
    all: Values,
    /// The samples that have come after the rule, and the time of the last sample before it.
    fresh: Values,
    made_at: Option<u64>,
    /// The time that follows the last expired sample.
    expired_until: u64,
    /// Buckets that begin before this time may be stale, because a change was not refused that the rule could not follow.
    stale_until: u64,
    destination: Series,
    /// The time of the latest sample that the destination has ever had.
    latest_written: u64,
}

impl Compaction {
    /// Returns the value of a bucket that has some of these samples.
    fn value(&self, samples: &Values, start: u64) -> Option<f64> {
        let end = self.buckets.of(start).end;
        let values = Vec::from_iter(samples.range(start..end).filter(is_number).map(|(_, value)| *value));
        let (all, count, sum) =
            (samples.range(start..end).count() as f64, values.len() as f64, values.iter().sum::<f64>());
        let extreme = |pick: fn(f64, f64) -> f64| values.iter().copied().fold(f64::NAN, pick);
        let squares = || values.iter().map(|value| (value - sum / count).powi(2)).sum::<f64>();
        Some(match self.aggregator {
            Aggregator::CountAll if all > 0.0 => all,
            Aggregator::CountNan if all > 0.0 => all - count,
            _ if values.is_empty() => return None,
            Aggregator::CountAll | Aggregator::CountNan | Aggregator::Count => count,
            Aggregator::Avg => sum / count,
            Aggregator::Sum => sum,
            Aggregator::Min => extreme(f64::min),
            Aggregator::Max => extreme(f64::max),
            Aggregator::Range => extreme(f64::max) - extreme(f64::min),
            Aggregator::First => values[0],
            Aggregator::Last => values[values.len() - 1],
            Aggregator::VarP => squares() / count,
            Aggregator::StdP => (squares() / count).sqrt(),
            Aggregator::VarS => squares() / (count - 1.0).max(1.0),
            Aggregator::StdS => (squares() / (count - 1.0).max(1.0)).sqrt(),
            Aggregator::Twa => average_over_time(samples, start, end).unwrap_or(values[0]),
        })
    }

    /// Returns a time in the first bucket that a change from this time on may reach.
    fn earliest_changed(&self, from: u64) -> u64 {
        let before = || self.all.range(..from).rfind(is_number).map_or(0, |(time, _)| *time);
        if self.aggregator == Aggregator::Twa { before() } else { from }
    }

    /// Returns whether a bucket may have this value. One that was there before the rule counts all its samples, or the later ones.
    fn allows(&self, start: u64, value: Option<f64>) -> bool {
        let of_fresh = || {
            let end = self.buckets.of(start).end;
            let own = self.fresh.range(start..end).chain(self.all.range(end..).find(is_number));
            self.value(&own.map(|(time, value)| (*time, *value)).collect(), start)
        };
        start < self.stale_until
            || is_near(self.value(&self.all, start), value)
            || self.made_at.is_some_and(|time| start <= time) && is_near(of_fresh(), value)
    }

    fn check(&self, source: &Series) {
        self.destination.check_invariants();
        let (mut shown, latest) = (all_of(&self.destination), source.latest_for(&self.name));
        if let Some(latest) = latest {
            assert!(shown.insert(latest.time, latest.value).is_none() || latest.time < self.stale_until);
        }
        let kept_from = match self.destination.options().retention {
            0 => 0,
            retention => self.latest_written.saturating_sub(retention),
        };
        let mut starts = Vec::from_iter(self.all.keys().map(|&time| self.buckets.of(time).start));
        starts.dedup();
        starts.retain(|start| *start >= kept_from && !shown.contains_key(start));
        for (start, value) in shown
            .iter()
            .map(|(start, value)| (*start, Some(*value)))
            .chain(starts.into_iter().map(|start| (start, None)))
        {
            let (aggregator, buckets) = (self.aggregator, self.buckets);
            assert!(
                self.allows(start, value),
                "{aggregator:?} {buckets:?} at {start}: {value:?}, not {:?}",
                self.value(&self.all, start)
            );
        }
    }
}

/// Returns the mean height of the lines between the numbers from one time to another, unless there is no line.
fn average_over_time(samples: &Values, start: u64, end: u64) -> Option<f64> {
    let (before, after) = (samples.range(..start).rfind(is_number), samples.range(end..).find(is_number));
    let points =
        Vec::from_iter(before.into_iter().chain(samples.range(start..end).filter(is_number)).chain(after));
    let (mut area, mut span) = (0.0, 0.0);
    for ((&left, &low), (&right, &high)) in points.iter().copied().zip(points[1..].iter().copied()) {
        let height = |time: u64| low + (high - low) * ((time - left) as f64 / (right - left) as f64);
        let (from, to) = (left.max(start), right.min(end));
        area += (height(from) + height(to)) / 2.0 * (to - from) as f64;
        span += (to - from) as f64;
    }
    (span > 0.0).then(|| area / span)
}

struct Life {
    series: Series,
    replica: Extension,
    visible: Values,
    compactions: Vec<Compaction>,
    /// The time of the first sample, and the usual distance between two.
    origin: u64,
    step: u64,
    /// Whether the series has only gone forwards, so that its retention tells which samples it has.
    is_steady: bool,
    /// Whether the series was loaded without the notes of its rules, and may refuse more than the model does.
    has_lost_notes: bool,
}

impl Life {
    fn both<T>(&mut self, mut change: impl FnMut(&mut Series) -> T) -> [T; 2] {
        [change(&mut self.series), change(self.replica.downcast_mut().expect("a series"))]
    }

    fn last(&self) -> Option<(u64, f64)> {
        self.visible.last_key_value().map(|(time, value)| (*time, *value))
    }

    fn oldest(&self) -> u64 {
        let retention = self.series.options().retention;
        self.last().filter(|_| retention > 0).map_or(0, |(last, _)| last.saturating_sub(retention))
    }

    /// Returns a time up to a little behind the last sample, which often is near to that.
    fn time(&self, draw: &mut Draw) -> u64 {
        let last = self.last().map_or(self.origin, |(last, _)| last);
        let back = (draw.size(1 << 14) as u64 * self.step + draw.below(3) as u64)
            .min(last.saturating_sub(self.origin) + 9);
        (last + 1).saturating_sub(back).min(LATEST_TIME)
    }

    fn expire(&mut self) {
        let oldest = self.oldest();
        while let Some(first) = self.visible.first_entry().filter(|first| *first.key() < oldest) {
            let until = first.remove_entry().0 + 1;
            self.compactions.iter_mut().for_each(|it| it.expired_until = it.expired_until.max(until));
        }
    }

    /// Changes both series and the destinations. Returns `None` if the change is refused for the sake of a rule, and checks that.
    /// Without `twa`, only the buckets from one time to another may change, and the one that was open.
    fn change<T: PartialEq + std::fmt::Debug>(
        &mut self,
        (from, to): (u64, u64),
        if_lost: IfLost,
        change: impl Fn(&mut Series, &mut Vec<Compacted>) -> Result<T, Refused>,
    ) -> Option<(Result<T, Refused>, bool)> {
        let [(result, changes), of_replica] = self.both(|series| {
            let mut changes = Vec::new();
            (change(series, &mut changes), changes)
        });
        assert_eq!((&result, &changes), (&of_replica.0, &of_replica.1));
        let is_lost = self.compactions.iter().any(|it| from < it.expired_until);
        if result == Err(Refused::BucketLost) {
            assert!(
                if_lost == IfLost::Refuse
                    && (is_lost
                        || self.has_lost_notes
                        || self.compactions.iter().any(|it| it.earliest_changed(from) < it.stale_until))
            );
            return None;
        }
        assert!(result.is_err() || !is_lost || if_lost == IfLost::Skip, "it cannot be computed");
        if result.is_ok() && (is_lost || self.has_lost_notes) && if_lost == IfLost::Skip {
            self.compactions.iter_mut().for_each(|it| it.stale_until = u64::MAX);
        }
        let closed = self.last().map(|(last, _)| last).filter(|last| *last < from);
        for &Compacted(at, change) in &changes {
            let compaction = &mut self.compactions[at];
            let (first, last) = match change {
                Change::Put(Sample { time, .. }) => (time, time),
                Change::Remove(first, last) => (first, last),
            };
            let buckets = compaction.buckets;
            let is_concerned = buckets.of(from).start <= first && last <= to;
            let is_closed =
                closed.map_or(self.visible.is_empty(), |closed| buckets.of(closed).start == first);
            assert!(is_concerned || is_closed || compaction.aggregator == Aggregator::Twa, "{change:?}");
            compaction.destination.follow(change);
            let written = compaction.destination.last().map_or(0, |last| last.time);
            compaction.latest_written = compaction.latest_written.max(written);
        }
        Some((result, !changes.is_empty()))
    }

    fn add(&mut self, sample: Sample, policy: Policy, if_lost: IfLost) {
        let (Sample { time, value }, options) = (sample, self.series.options());
        let may_compact = self.series.may_compact(time, true);
        let done = self
            .change((time, time), if_lost, |series, changes| series.add_or(if_lost, sample, policy, changes));
        assert!(
            may_compact || done.is_some_and(|(_, has_compacted)| !has_compacted),
            "the destinations were not named"
        );
        let Some((result, _)) = done else { return };
        let is_near = |&(last, old): &(u64, f64)| {
            (time > last || time == last && policy == Policy::Last)
                && time - last <= options.ignored_time
                && (value - old).abs() <= options.ignored_value
        };
        if let Some((last, _)) = self.last().filter(is_near).filter(|_| options.policy == Some(Policy::Last))
        {
            return assert_eq!(result, Ok(Added::Ignored(last)));
        }
        let stored = match (self.visible.get(&time).copied(), policy) {
            _ if time < self.oldest() => Err(Refused::TooOld),
            (None, _) | (_, Policy::Last) => Ok(value),
            (_, Policy::Block) => Err(Refused::Duplicate),
            (Some(old), Policy::First) => Ok(old),
            (Some(old), _) if old.is_nan() != value.is_nan() => Err(Refused::Nan),
            (Some(old), Policy::Min) => Ok(old.min(value)),
            (Some(old), Policy::Max) => Ok(old.max(value)),
            (Some(old), Policy::Sum) => Ok(old + value),
        };
        let added = if self.last().is_some_and(|(last, _)| time <= last) { Added::Late } else { Added::Last };
        assert_eq!(result, stored.map(|_| added));
        let Ok(value) = stored else { return };
        let of_rules = self.compactions.iter_mut().flat_map(|it| [&mut it.all, &mut it.fresh]);
        of_rules.chain([&mut self.visible]).for_each(|values| _ = values.insert(time, value));
        self.expire();
    }

    fn delete(&mut self, (from, to): (u64, u64), if_lost: IfLost) {
        let done = self
            .change((from, to), if_lost, |series, changes| series.delete_or(if_lost, (from, to), changes));
        let Some((result, _)) = done else { return };
        if self.compactions.iter().any(|it| it.buckets.of(from).start < self.oldest()) {
            return assert_eq!(result, Err(Refused::BucketTooOld));
        }
        assert_eq!(result, Ok(self.visible.extract_if(from..=to, |_, _| true).count() as u64));
        for values in self.compactions.iter_mut().flat_map(|it| [&mut it.all, &mut it.fresh]) {
            values.extract_if(from..=to, |_, _| true).for_each(drop);
        }
        self.is_steady = false;
    }

    fn append(&mut self, draw: &mut Draw) {
        let (mut value, mut rng, policy) = (values(draw), draw.rng(), draw.pick(&POLICIES));
        let (jitter, gap) =
            (draw.size(self.step as usize) as u64, draw.size(1 << 12) as u64 * draw.below(2) as u64);
        let mut time = self.last().map_or(self.origin, |(last, _)| last).saturating_add(gap * self.step);
        for _ in 0..draw.repeats() {
            self.add(Sample { time: time.min(LATEST_TIME), value: value() }, policy, IfLost::Refuse);
            time += self.step - rng.u64(..=jitter);
        }
    }

    /// Adds samples to a span of time in some order, or deletes single ones. Each writes a chunk anew, and so counts for many repeats.
    fn change_late(&mut self, draw: &mut Draw, deletes: bool) {
        const COST: usize = 30;
        let (from, mut value, policy) = (self.time(draw), values(draw), draw.pick(&POLICIES));
        let (step, pool) = (draw.pick(&[self.step, 1, self.step / 2 + 1]), draw.size(1 << 12));
        let if_lost = if_lost(draw);
        let numbers = draw.numbers(pool);
        for &number in &numbers[..numbers.len().div_ceil(COST)] {
            let time = (from + number as u64 * step).min(LATEST_TIME);
            match deletes {
                true => self.delete((time, (time + step - 1).min(LATEST_TIME)), if_lost),
                false => self.add(Sample { time, value: value() }, policy, if_lost),
            }
        }
    }

    fn add_rule(&mut self, draw: &mut Draw) {
        if self.compactions.len() == MOST_RULES {
            let (at, mut rules) = (draw.below(MOST_RULES), self.series.rules().to_vec());
            self.compactions.remove(at);
            rules.remove(at);
            self.both(|series| series.set_links(None, rules.clone()));
        }
        let aggregator = draw.pick(&Vec::from_iter(AGGREGATORS.split(' ')));
        let aggregator = Aggregator::named(aggregator.as_bytes()).expect("a name");
        let duration = match draw.below(32) {
            31 => LATEST_TIME,
            _ => 1 + draw.size(1 << 13) as u64 * self.step + draw.below(3) as u64,
        };
        let buckets = Buckets { duration, align: draw.size(1 << 20) as u64 };
        let is_free = |name: &u8| self.compactions.iter().all(|it| it.name != [*name]);
        let name = vec![(b'a'..).find(is_free).expect("there are few rules")];
        self.both(|series| series.add_rule(Rule::new(&name, aggregator, buckets)));
        let retention = duration.saturating_mul(draw.pick(&[0, 0, 1, 9])).min(LATEST_TIME);
        let mut destination =
            Series::new(&name, Options { retention, chunk_size: 128, ..UNCOMPRESSED }, Box::default());
        destination.set_links(Some(b"k"[..].into()), Vec::new());
        self.compactions.push(Compaction {
            name,
            aggregator,
            buckets,
            all: self.visible.clone(),
            fresh: Values::new(),
            made_at: self.last().map(|(last, _)| last),
            expired_until: 0,
            stale_until: self
                .last()
                .filter(|_| self.oldest() > 0)
                .map_or(0, |(last, _)| buckets.of(self.oldest() - 1).end.min(buckets.of(last).start)),
            destination,
            latest_written: 0,
        });
    }

    /// Has the replica take samples that a script then undoes.
    fn roll_back(&mut self, draw: &mut Draw) {
        let times = [(); 3].map(|()| {
            (self.time(draw) + draw.size(1 << 12) as u64 * draw.below(2) as u64 * self.step).min(LATEST_TIME)
        });
        let series: &mut Series = self.replica.downcast_mut().expect("a series");
        let undos = times.map(|time| {
            let undo = series.undo_of_add(time);
            _ = series.add(Sample { time, value: 7.0 }, Policy::Sum, &mut Vec::new());
            undo
        });
        assert!(undos.iter().all(|undo| undo.memory() < 32 << 10));
        undos.into_iter().rev().for_each(|undo| undo.apply(series));
    }

    /// Loads the series as it is stored by a node that knows no notes of rules.
    fn lose_notes(&mut self) {
        if !self.is_steady || self.compactions.iter().any(|it| it.made_at.is_some()) {
            return;
        }
        let read = |field| match field {
            Field::Integer(number) => ReadField::Integer(number),
            Field::Double(number) => ReadField::Double(number),
            Field::Bytes(bytes) if bytes.starts_with(b"rule note") => ReadField::Bytes(Vec::new()),
            Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
            Field::Printed(_) => unreachable!("a series has its bytes"),
        };
        let fields = Vec::from_iter((0..).map_while(|index| self.series.field(index)).map(read));
        let Ok(Loaded::Unfinished(mut loader)) = (KIND.load)(self.series.format(), &mut Fields::from(fields))
        else {
            panic!("the fields are refused")
        };
        self.replica = loader.step(1).expect("a series").expect("it is complete");
        self.series = self.replica.downcast::<Series>().expect("a series").clone();
        self.has_lost_notes = true;
        // The line into the first stored number is lost, and so is the bucket that it comes from.
        let first = self.visible.iter().find(is_number).map_or(LATEST_TIME, |(time, _)| *time);
        for compaction in self.compactions.iter_mut().filter(|it| it.aggregator == Aggregator::Twa) {
            compaction.stale_until = compaction.stale_until.max(first + 1);
        }
    }

    fn check(&self, draw: &mut Draw) {
        let replica: &Series = self.replica.downcast().expect("a series");
        self.series.check_invariants();
        replica.check_invariants();
        let bits = |field| match field {
            Field::Double(number) => Field::Integer(number.to_bits()),
            other => other,
        };
        let [own, other] =
            [&self.series, replica].map(|series| (0..).map_while(move |at| series.field(at)).map(bits));
        assert!(own.eq(other) && self.series.means_same_as(replica), "the replica is equal");
        let exact = |sample: Sample| (sample.time, sample.value.to_bits());
        let expected = |from, to| self.visible.range(from..=to).map(|(time, value)| (*time, value.to_bits()));
        assert!(self.series.between(0, LATEST_TIME, false).map(exact).eq(expected(0, LATEST_TIME)));
        assert_eq!(self.series.count(), self.visible.len() as u64);
        assert_eq!(self.series.first().map(exact), expected(0, LATEST_TIME).next());
        let from = self.time(draw);
        let to = (from + draw.size(1 << 12) as u64 * self.step).min(LATEST_TIME);
        assert!(self.series.between(from, to, true).map(exact).eq(expected(from, to).rev()));
        let chunks = Vec::from_iter(self.series.chunks());
        let overlapping = chunks.iter().filter(|chunk| chunk.times.0 <= to && from <= chunk.times.1);
        assert_eq!(
            self.series.stored_between(from, to),
            overlapping.map(|chunk| chunk.samples as usize).sum()
        );
        assert!(chunks.iter().all(|chunk| chunk.times.1 >= self.oldest()), "expired chunks are freed");
        assert!(self.series.memory() > chunks.iter().map(|chunk| chunk.size).sum());
        self.compactions.iter().for_each(|compaction| compaction.check(&self.series));
        draw.spend(
            self.compactions.iter().map(|it| it.all.len()).sum::<usize>() / 16 + self.visible.len() / 8,
        );
    }
}

/// Returns a source of values: one number, a slow gauge, or noise, with no, some or only NaN.
fn values(draw: &mut Draw) -> impl FnMut() -> f64 + use<> {
    let (kind, nans, mut rng): (_, u8, Rng) =
        (draw.below(4), draw.pick(&[0, 0, 0, 0, 1, 50, 99, 100]), draw.rng());
    let mut gauge = f64::from(rng.i8(..));
    move || {
        gauge += f64::from(rng.i8(-9..=9) / 8);
        match kind {
            _ if rng.u8(..100) < nans => f64::NAN,
            0 => 3.0,
            1 => gauge / 10.0,
            2 => rng.i8(..).into(),
            _ => 2000.0 * rng.f64() - 1000.0,
        }
    }
}

/// Returns what a client's change asks for, or seldom what that of a primary does.
fn if_lost(draw: &mut Draw) -> IfLost {
    if draw.below(16) == 15 { IfLost::Skip } else { IfLost::Refuse }
}

fn options(draw: &mut Draw, step: u64, is_uncompressed: bool) -> Options {
    let ignores = draw.below(8) == 7;
    Options {
        retention: draw.size(1 << 13) as u64 * draw.below(3) as u64 * step,
        chunk_size: draw.pick(&[4096, 48, 128, 1024, 1 << 20]),
        is_uncompressed,
        policy: (draw.below(4) < 3).then(|| draw.pick(&POLICIES)),
        ignored_time: if ignores { 2 * step } else { 0 },
        ignored_value: if ignores { 0.5 } else { 0.0 },
    }
}

pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let (step, is_uncompressed) = (draw.pick(&[10, 1, 1000, 1 << 33]), draw.below(8) == 7);
    let origin = draw.pick(&[0, 0, 1_700_000_000_000, 1_700_000_000_000, LATEST_TIME - 3000 * step]);
    let series =
        Series::new(b"k", options(draw, step, is_uncompressed), [(b"a"[..].into(), b"b"[..].into())].into());
    let (replica, visible, compactions) = (Extension::of(series.clone()), Values::new(), Vec::new());
    let mut life =
        Life { series, replica, visible, compactions, origin, step, is_steady: true, has_lost_notes: false };
    (0..draw.below(MOST_RULES + 1)).for_each(|_| life.add_rule(draw));
    if draw.below(4) == 3 {
        life.append(draw);
        life.lose_notes();
    }
    while !draw.is_over() {
        match draw.below(20) {
            0..5 => life.append(draw),
            5..10 => life.change_late(draw, false),
            10 => life.change_late(draw, true),
            11 | 12 => {
                let from = life.time(draw);
                let length = if draw.flag() { LATEST_TIME } else { draw.size(1 << 12) as u64 * step };
                life.delete((from, (from + length).min(LATEST_TIME)), if_lost(draw));
            }
            13 => {
                let options = options(draw, step, is_uncompressed);
                life.both(|series| series.set_options(options));
                life.expire();
                life.is_steady = false;
            }
            14 => life.add_rule(draw),
            15 => life.roll_back(draw),
            16 => life.lose_notes(),
            17 => life.replica = copies::loaded_extension(&life.replica),
            18 => {
                let copy = life.replica.clone();
                let original = copies::stored(std::mem::replace(&mut life.replica, copy), draw);
                copies::dismantle(original, draw);
            }
            _ => life.replica = copies::stored(life.replica, draw),
        }
        life.check(draw);
    }
    copies::dismantle(life.replica, draw);
}
