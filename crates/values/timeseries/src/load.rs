//! Makes a series from its fields (`fields.rs`) as they come, and checks each of them.

use crate::aggregate::{Aggregator, Buckets, Summary};
use crate::chunk::Chunk;
use crate::fields::{COMPRESSED, OF_CHUNK, OF_OLD_REDIS, OF_RULE, OWN, UNCOMPRESSED};
use crate::notes::Notes;
use crate::rule::{Figures, Open, Rule, summarize_sealed};
use crate::series::{Options, Policy, Samples, Series};
use crate::{LATEST_TIME, Sample};
use datatypes::extension::{Extension, Fields, Format, Invalid, Label, Loaded, ReadField, Unfinished};

/// No series has nearly so many rules. Each chunk costs some work for each of them.
const MOST_RULES: u64 = 1024;

/// The part whose fields come next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Head,
    Source,
    Ignored,
    Count(List),
    /// An item of a list, and how many follow it.
    Item(List, u64),
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum List {
    Labels,
    Rules,
    Chunks,
}

struct Loader {
    format: Format,
    part: Part,
    /// The fields of that part so far.
    fields: Vec<ReadField>,
    name: Vec<u8>,
    options: Options,
    source: Option<Box<[u8]>>,
    labels: Vec<Label>,
    rules: Vec<Rule>,
    samples: Samples,
    notes: Notes,
}

/// Returns what takes the fields of a series.
pub(crate) fn begin(format: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    let options = Options {
        retention: 0,
        chunk_size: 0,
        is_uncompressed: false,
        policy: None,
        ignored_time: 0,
        ignored_value: 0.0,
    };
    let (taken, name, source, labels, rules, samples, notes) = Default::default();
    let mut loader = Loader {
        format,
        part: Part::Head,
        fields: taken,
        name,
        options,
        source,
        labels,
        rules,
        samples,
        notes,
    };
    std::iter::from_fn(|| fields.any()).try_for_each(|field| loader.take(field))?;
    Ok(Loaded::Unfinished(Box::new(loader)))
}

pub(crate) fn demand(holds: bool, what: &'static str) -> Result<(), Invalid> {
    holds.then_some(()).ok_or(Invalid::Broken(what))
}

/// Takes a time, a duration or a count.
fn number(fields: &mut Fields) -> Result<u64, Invalid> {
    fields
        .integer()
        .and_then(|number| demand(number <= LATEST_TIME, "a number is too large").map(|()| number))
}

fn sample(fields: &mut Fields) -> Result<Sample, Invalid> {
    Ok(Sample { time: number(fields)?, value: fields.double()? })
}

impl Loader {
    /// Refuses something of Redis that no sample shows.
    fn confirm(&self, is_confirmed: bool, what: &'static str) -> Result<(), Invalid> {
        (is_confirmed || self.format == OWN).then_some(()).ok_or(Invalid::Unconfirmed(what))
    }

    /// Reads the fields of a part, and returns the next part.
    fn read(&mut self, fields: &mut Fields) -> Result<Part, Invalid> {
        let behind_source =
            if self.format == OF_OLD_REDIS { Part::Count(List::Labels) } else { Part::Ignored };
        let (list, left) = match self.part {
            Part::Head => return Ok(if self.read_head(fields)? { Part::Source } else { behind_source }),
            Part::Source => {
                self.source = Some(fields.bytes()?.into());
                return Ok(behind_source);
            }
            Part::Ignored => {
                (self.options.ignored_time, self.options.ignored_value) = (number(fields)?, fields.double()?);
                return Ok(Part::Count(List::Labels));
            }
            Part::Count(list) => (list, fields.integer()?),
            Part::Item(list, left) => {
                match list {
                    List::Labels => self.labels.push((fields.bytes()?.into(), fields.bytes()?.into())),
                    List::Rules => self.rules.push(read_rule(fields)?),
                    List::Chunks => self.read_chunk(fields)?,
                }
                (list, left)
            }
            Part::End => return Err(Invalid::Broken("it has too many fields")),
        };
        self.confirm(list != List::Rules || left == 0, "a time series of Redis with a compaction rule")?;
        demand(list != List::Rules || left <= MOST_RULES, "it has too many rules")?;
        Ok(match (left.checked_sub(1), list) {
            (Some(left), _) => Part::Item(list, left),
            (None, List::Labels) => Part::Count(List::Rules),
            (None, List::Rules) => Part::Count(List::Chunks),
            (None, List::Chunks) => Part::End,
        })
    }

    /// Returns whether a source follows.
    fn read_head(&mut self, fields: &mut Fields) -> Result<bool, Invalid> {
        (self.name, self.options.retention) = (fields.bytes()?, number(fields)?);
        let (size, encoding) = (fields.integer()?, fields.integer()?);
        // The chunks tell the last sample and the number of samples again.
        let _ = (fields.integer()?, fields.double()?, fields.integer()?);
        let (policy, has_source) = (fields.integer()?, fields.integer()?);
        self.confirm(encoding == COMPRESSED, "a time series of Redis without compression")?;
        self.confirm(
            policy <= Policy::Block as u64,
            "a time series of Redis with another DUPLICATE_POLICY than BLOCK",
        )?;
        self.confirm(has_source == 0, "a compacted time series of Redis")?;
        demand((1..=1 << 20).contains(&size), "the size of its chunks is out of range")?;
        demand(matches!(encoding, UNCOMPRESSED | COMPRESSED) && has_source <= 1, "it has an unknown option")?;
        demand(policy <= Policy::ALL.len() as u64, "it has an unknown policy")?;
        self.options.policy = policy.checked_sub(1).map(|at| Policy::ALL[at as usize].0);
        (self.options.chunk_size, self.options.is_uncompressed) =
            (size.max(48) as u32, encoding == UNCOMPRESSED);
        Ok(has_source == 1)
    }

    fn read_chunk(&mut self, fields: &mut Fields) -> Result<(), Invalid> {
        let mut numbers = [0; OF_CHUNK - 1];
        for number in &mut numbers {
            *number = fields.integer()?;
        }
        let ([_, len, bits, value, time, last_time, _, last_value, ..], bytes) = (numbers, fields.bytes()?);
        if len == 0 {
            return self.notes.take(numbers, &bytes, &mut self.rules);
        }
        // A sample takes two bits at least.
        demand(bytes.len() <= 2 << 20 && len <= 1 + 4 * bytes.len() as u64, "a chunk has too many samples")?;
        let first = Sample { time, value: f64::from_bits(value) };
        let chunk = Chunk::checked(bytes, first, len as u32, self.options.is_uncompressed)
            .filter(|Chunk { end, .. }| {
                (u64::from(end.bits), end.time, end.value) == (bits, last_time, last_value)
            })
            .ok_or(Invalid::Broken("a chunk does not have the samples that it tells"))?;
        demand(self.samples.last().is_none_or(|last| last.time < time), "its chunks are out of order")?;
        self.samples.push_chunk(chunk);
        summarize_sealed(&self.rules, &mut self.samples);
        Ok(())
    }
}

fn read_rule(fields: &mut Fields) -> Result<Rule, Invalid> {
    let (destination, aggregator) = (fields.bytes()?, fields.integer()?);
    let aggregator = Aggregator::ALL
        .get(aggregator as usize)
        .ok_or(Invalid::Broken("a rule has an unknown aggregator"))?;
    let buckets = Buckets { duration: number(fields)?, align: number(fields)? };
    let (known, before) = (fields.integer()?, sample(fields)?);
    let summary = Summary {
        count: number(fields)?,
        nans: number(fields)?,
        sum: fields.double()?,
        min: fields.double()?,
        max: fields.double()?,
        squares: fields.double()?,
        area: fields.double()?,
        first: sample(fields)?,
        last: sample(fields)?,
    };
    demand(buckets.duration > 0 && known <= 2, "a rule is out of range")?;
    let figures = Figures { summary, before: (known == 2).then_some(before) };
    let open = if known > 0 { Open::Counting(figures) } else { Open::Unseen };
    Ok(Rule { open, ..Rule::new(&destination, aggregator.0, buckets) })
}

impl Unfinished for Loader {
    fn take(&mut self, field: ReadField) -> Result<(), Invalid> {
        self.fields.push(field);
        let wanted = match self.part {
            Part::Head => 9,
            Part::Source | Part::Count(_) | Part::End => 1,
            Part::Ignored | Part::Item(List::Labels, _) => 2,
            Part::Item(List::Rules, _) => OF_RULE,
            Part::Item(List::Chunks, _) => OF_CHUNK,
        };
        if self.fields.len() == wanted {
            let mut fields = Fields::from(std::mem::take(&mut self.fields));
            self.part = self.read(&mut fields)?;
        }
        Ok(())
    }

    fn step(&mut self, _: usize) -> Result<Option<Extension>, Invalid> {
        demand(self.part == Part::End, "fields are missing")?;
        let mut series = Series::new(&self.name, self.options, std::mem::take(&mut self.labels).into());
        series.samples = std::mem::take(&mut self.samples);
        if !self.notes.finish(&self.rules)? {
            let oldest = series.oldest();
            self.rules.iter_mut().for_each(|rule| rule.find_whole_buckets(&series.samples, oldest));
        }
        series.set_links(self.source.take(), std::mem::take(&mut self.rules));
        Ok(Some(Extension::of(series)))
    }
}
