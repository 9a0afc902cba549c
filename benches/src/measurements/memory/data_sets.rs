//! How much memory does data take as applications write it, with compression and without, beside the other servers?

use crate::footprint::{self, Loaded};
use crate::options::{Bound, bound, decimal, within};
use crate::programs::WithCompression;
use crate::rounds::geometric_mean;
use crate::table::{cells, figure, head, thousands};
use crate::{Outcome, demand};
use clap::builder::PossibleValuesParser;
use std::fmt;
use std::time::Duration;
use workloads::realistic::{DATA_SETS, DataSet};

/// Resident bytes per key of sessions, cached replies, objects, jobs and other realistic data
///
/// Each data set is loaded into fresh servers with default settings. When their memory has settled, a cell has the resident bytes that
/// a server has gained for each key, or for each element in the rows with *. "data" counts keys, fields and values. A server without
/// JSON gets the documents as strings. The ratios are over the first other server, which is Valkey if that is installed.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: WithCompression,
    /// The data sets; all by default
    #[arg(long, value_name = "SETS", value_delimiter = ',', value_parser = PossibleValuesParser::new(DATA_SETS.map(|set| set.name)))]
    only: Vec<String>,
    /// The size of each data set
    #[arg(long, default_value_t = 40.0, value_parser = decimal)]
    megabytes: f64,
    /// The least number of seconds between the load and the measurement. Compression needs 30
    #[arg(long, default_value_t = 35)]
    wait: u64,
    /// The seed of the data
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Exit with 1 if the ratio of a data set, or `mean`, is above this without compression
    #[arg(long, value_name = "SET=RATIO", value_parser = bound)]
    max: Vec<Bound>,
    /// The same with compression
    #[arg(long, value_name = "SET=RATIO", value_parser = bound)]
    max_compressed: Vec<Bound>,
}

/// A data set, and how much of it the servers have got.
struct Row {
    set: DataSet,
    items: usize,
    bytes: usize,
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.set.name, if self.set.has_large_keys { "*" } else { "" })
    }
}

pub fn run(options: Options) -> Outcome {
    let is_wanted =
        |set: &DataSet| options.only.is_empty() || options.only.iter().any(|name| name == set.name);
    let sets: Vec<DataSet> = DATA_SETS.into_iter().filter(is_wanted).collect();
    for (name, _) in options.max.iter().chain(&options.max_compressed) {
        let is_known = name == "mean" || sets.iter().any(|set| set.name == name);
        demand(is_known, &format!("There is a bound for {name}, which is not measured."))?;
    }
    let sides = options.servers.announce(usize::MAX)?;
    let names = cells(&sides, |(name, _)| name.clone());
    println!("{}", head("data set", &format!("count | data | {names} | ratio | ratio, compressed")));
    let load = |set: DataSet| {
        let mut row = Row { set, items: 0, bytes: 0 };
        let items =
            set.items_of_size(options.seed, (options.megabytes * 1e6).ceil() as usize).inspect(|item| {
                row.items += 1;
                row.bytes += set.size_of(item);
            });
        let loaded = Loaded::new(sides.iter().map(|(_, setup)| setup), items.flatten());
        (row, loaded)
    };
    let (mut plain, mut compressed, wait) = (Vec::new(), Vec::new(), Duration::from_secs(options.wait));
    footprint::of_each(sets.into_iter().map(load), options.megabytes, wait, |row, gains| {
        let each = cells([row.bytes as f64].iter().chain(gains), |bytes| figure(bytes / row.items as f64));
        let ratios = [gains[0] / gains[2], gains[1] / gains[2]];
        println!(
            "| {row} | {} | {each} | **{:.2}** | **{:.2}** |",
            thousands(row.items as f64),
            ratios[0],
            ratios[1]
        );
        plain.push((row.set.name, ratios[0]));
        compressed.push((row.set.name, ratios[1]));
    })?;
    let means = [&plain, &compressed].map(|ratios| geometric_mean(ratios.iter().map(|(_, ratio)| *ratio)));
    println!(
        "\nGeometric means of the ratios to {}: {:.2}, and {:.2} with compression",
        sides[2].0, means[0], means[1]
    );
    plain.push(("mean", means[0]));
    compressed.push(("mean", means[1]));
    within(&options.max, &plain).and(within(&options.max_compressed, &compressed))
}
