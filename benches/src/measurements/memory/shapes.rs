//! Is there a shape of data for which Ringslot needs clearly more memory than Valkey?

mod shape;

use crate::footprint::{self, Loaded};
use crate::options::decimal;
use crate::programs::{Choice, Side, setting};
use crate::rounds::geometric_mean;
use crate::servers::setup;
use crate::table::{cells, figure, head, thousands};
use crate::{Outcome, demand};
use shape::Shape;
use std::time::Duration;

/// The shapes. Each line stands for all combinations of its choices, which have commas between them.
const SWEEP: &str = include_str!("shapes/sweep.txt");
/// The summary has at least so many shapes, and all that are above the bound.
const WORST: usize = 20;
/// The bound of the summary, unless the user chooses.
const CLEARLY_MORE: f64 = 1.1;
/// What a server may gain under any load, however little data stays: buffers, and pages that its allocator has begun.
const FIXED_BYTES: f64 = 4e6;
/// How much more data a shape gets if that may have decided.
const REPEAT_TIMES: f64 = 4.0;
/// The first version whose hash fields can expire.
const FIELD_TTLS: (u32, u32) = (7, 4);

/// Resident memory of each type, by the number and the length of its elements, with TTLs and after churn
///
/// A shape is named like hash/10x40/shrunk/ttl: the type, the elements of a key and their bytes, and then optionally what has happened
/// to the keys and what expires. benches/src/measurements/memory/shapes/sweep.txt explains these words. Fresh servers get many keys of
/// one shape. The ratio is the resident memory that Ringslot gains over that of the first other server, which is Valkey if that is
/// installed. A shape that takes many commands gets down to half of --megabytes. One that is less than 4 MB above the bound is
/// measured again with four times the data, and that result counts.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Only the shapes whose names have all parts of one of these, such as hash/ttl or 3x100
    #[arg(long, value_name = "PARTS", value_delimiter = ',')]
    only: Vec<String>,
    /// Shapes to measure in place of the sweep, written like a line of it: zset/3,10x70,200/shrunk
    #[arg(long, value_name = "LINE")]
    shape: Vec<String>,
    /// About how much memory each shape takes
    #[arg(long, default_value_t = 40.0, value_parser = decimal)]
    megabytes: f64,
    /// The least number of seconds between the load and the measurement
    #[arg(long, default_value_t = 10)]
    wait: u64,
    /// Exit with 1 if a shape is above this ratio
    #[arg(long, value_name = "RATIO", value_parser = decimal)]
    max: Option<f64>,
    /// Print the names of the shapes, and measure nothing
    #[arg(long)]
    list: bool,
}

/// Returns the shapes of some lines. Fails at a line that names none.
fn parse<'a>(lines: impl Iterator<Item = &'a str>) -> Result<Vec<Shape>, String> {
    let mut shapes = Vec::new();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let wrong = || format!("{line} is no shape.");
        let (kinds, rest) = line.split_once('/').ok_or_else(wrong)?;
        let (counts, rest) = rest.split_once('x').ok_or_else(wrong)?;
        let mut names = vec![String::new()];
        for (before, choices) in [("", kinds), ("/", counts)]
            .into_iter()
            .chain(["x", "/", "/", "/"].into_iter().zip(rest.splitn(4, '/')))
        {
            let extended = |name| choices.split(',').map(move |choice| format!("{name}{before}{choice}"));
            names = names.iter().flat_map(extended).collect();
        }
        for name in names {
            shapes.push(Shape::named(&name).ok_or_else(wrong)?);
        }
    }
    Ok(shapes)
}

/// Returns whether a name has all parts of a pattern.
fn matches(name: &str, pattern: &str) -> bool {
    pattern.split('/').all(|wanted| name.split('/').any(|part| part == wanted))
}

/// Prints the table of some shapes. `keep` gets each shape, and the bytes that both servers have gained.
fn measure(
    shapes: Vec<Shape>,
    sides: &[Side],
    megabytes: f64,
    wait: Duration,
    mut keep: impl FnMut(Shape, [f64; 2]),
) -> Outcome {
    let names = cells(sides, |side| format!("{}, bytes/key", side.name));
    println!("{}", head("shape", &format!("keys | {names} | {}, MB | ratio", sides[1].name)));
    let setups: Vec<_> = sides.iter().map(|side| setup(&side.program, 0)).collect();
    let load = |shape: Shape| (shape, Loaded::new(setups.iter(), shape.commands(shape.keys(megabytes))));
    footprint::of_each(shapes.into_iter().map(load), megabytes, wait, |shape, gains| {
        let (keys, ratio) = (shape.keys(megabytes) as f64, gains[0] / gains[1]);
        let each = cells(gains, |bytes| figure(bytes / keys));
        println!("| {shape} | {} | {each} | {:.0} | {ratio:.2} |", thousands(keys), gains[1] / 1e6);
        keep(shape, [gains[0], gains[1]]);
    })
}

/// Returns whether Ringslot's bytes are above the bound, but by so little that fixed costs can be the reason.
fn is_narrowly_above(ours: f64, theirs: f64, bound: f64) -> bool {
    (0.0..FIXED_BYTES).contains(&(ours - bound * theirs))
}

/// Prints the worst shapes. Fails if one is above `max`.
fn summarize(mut ratios: Vec<(Shape, f64)>, max: Option<f64>) -> Outcome {
    ratios.sort_by(|a, b| b.1.total_cmp(&a.1));
    let bound = max.unwrap_or(CLEARLY_MORE);
    let above = ratios.iter().filter(|(_, ratio)| (ratio * 100.0).round() / 100.0 > bound).count();
    println!("\n{}", head("worst shapes", "ratio"));
    ratios.iter().take(above.max(WORST)).for_each(|(shape, ratio)| println!("| {shape} | {ratio:.2} |"));
    let mean = geometric_mean(ratios.iter().map(|(_, ratio)| *ratio));
    println!(
        "\n{above} of {} shapes are above {bound:.2}. Geometric mean of the ratios: {mean:.2}",
        ratios.len()
    );
    demand(above == 0 || max.is_none(), "That exceeds --max.")
}

pub fn run(options: Options) -> Outcome {
    let mut shapes = match &options.shape[..] {
        [] => parse(SWEEP.lines())?,
        lines => parse(lines.iter().map(String::as_str))?,
    };
    shapes.retain(|shape| {
        options.only.is_empty() || options.only.iter().any(|only| matches(&shape.to_string(), only))
    });
    demand(!shapes.is_empty(), "No shape has such a name: --list prints them.")?;
    if options.list {
        shapes.iter().for_each(|shape| println!("{shape}"));
        return Ok(());
    }
    let sides = &options.servers.sides()?[..2];
    println!("{}\n", setting(sides));
    if sides[1].program.version < FIELD_TTLS {
        println!("{} has no TTLs of fields, so their shapes are left out.\n", sides[1].name);
        shapes.retain(|shape| !shape.has_field_ttls());
    }
    let (wait, bound) = (Duration::from_secs(options.wait), options.max.unwrap_or(CLEARLY_MORE));
    let (mut ratios, mut narrow) = (Vec::new(), Vec::new());
    let mut outcome = measure(shapes, sides, options.megabytes, wait, |shape, [ours, theirs]| {
        match is_narrowly_above(ours, theirs, bound) {
            true => narrow.push(shape),
            false => ratios.push((shape, ours / theirs)),
        }
    });
    if !narrow.is_empty() {
        println!(
            "\nFixed costs may have put these above {bound:.2}, so they get {REPEAT_TIMES} times the data.\n"
        );
        let keep = |shape, [ours, theirs]: [f64; 2]| ratios.push((shape, ours / theirs));
        outcome = outcome.and(measure(narrow, sides, REPEAT_TIMES * options.megabytes, wait, keep));
    }
    outcome.and(summarize(ratios, options.max))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    fn names(line: &str) -> Result<Vec<String>, String> {
        Ok(parse([line].into_iter())?.iter().map(Shape::to_string).collect())
    }

    #[test]
    fn a_line_stands_for_all_combinations() {
        assert_eq!(names("set,zset/3x8,40").unwrap(), ["set/3x8", "set/3x40", "zset/3x8", "zset/3x40"]);
        assert_eq!(names("hash/1x8/fresh,shrunk/ttl").unwrap(), ["hash/1x8/ttl", "hash/1x8/shrunk/ttl"]);
    }

    #[test]
    fn shapes_that_cannot_be_built_are_refused() {
        let lines = "hash tree/1x8 hash/0x8 hash/1x8/old string/2x8 set/1x8/field-ttls string/1x8/capped \
            integers/1x20 set/9x2 list/1x8/ttl/shrunk";
        for line in lines.split(' ') {
            assert!(names(line).is_err(), "{line}");
        }
    }

    #[test]
    fn the_sweep_has_each_shape_once() {
        let mut seen = HashSet::new();
        for shape in parse(SWEEP.lines()).unwrap() {
            assert!(seen.insert(shape.to_string()), "{shape}");
        }
    }

    #[test]
    fn only_a_small_excess_is_measured_again() {
        assert_eq!([21e6, 24e6, 30e6].map(|ours| is_narrowly_above(ours, 20e6, 1.1)), [false, true, false]);
    }

    #[test]
    fn a_pattern_matches_whole_parts() {
        assert!(matches("set/3x8/ttl", "set/ttl") && matches("set/3x8", "3x8"));
        assert!(!matches("zset/3x8", "set") && !matches("set/3x80", "3x8") && !matches("set/3x8", "set/ttl"));
    }
}
