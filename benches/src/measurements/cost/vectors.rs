//! What do inserts and queries of vectors cost at the same recall, beside the vector sets of Redis 8?

use crate::Outcome;
use crate::clients::python;
use crate::options::{decimal, one_of, positive};
use crate::programs::{Choice, Side, setting};
use crate::rounds::medians;
use crate::servers::setup;
use crate::table::{cells, figure, head, thousands};
use std::path::Path;

/// Recall, CPU time and memory of vector sets and of an HNSW index, beside the vector sets of Redis 8
///
/// The vectors have 384 floats. `synthetic` ones have 24 latent dimensions and noise. `text` is sentences of Python's docstrings and
/// comments, embedded by all-MiniLM-L6-v2: the first run downloads that model, and keeps the embeddings below target/.
///
/// Each graph is built with M 16 and EF 200. Queries have the smallest EF, up to 1,280, at which they find --recall of the best ten of an
/// exact scan. An insert includes its background work. The bytes of the index include the hashes, which have the vectors once more. A ratio
/// is the CPU time over that of Redis with the same quantization. The client needs `make bench-python`.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Numbers of vectors
    #[arg(long, value_delimiter = ',', default_value = "10000,100000", value_parser = positive)]
    sizes: Vec<usize>,
    /// Kinds of vectors
    #[arg(long, value_delimiter = ',', default_value = DATA, value_parser = one_of(DATA))]
    data: Vec<String>,
    /// Quantizations of the vector sets. The index is measured with NOQUANT
    #[arg(long, value_delimiter = ',', default_value = QUANTIZATIONS, value_parser = one_of(QUANTIZATIONS))]
    quantizations: Vec<String>,
    /// Different queries, none of which is in the graph
    #[arg(long, default_value_t = 500, value_parser = positive)]
    queries: usize,
    /// The recall at which the servers are compared
    #[arg(long, default_value_t = 0.95, value_parser = decimal)]
    recall: f64,
    /// How often to build each graph
    #[arg(long, default_value_t = 1, value_parser = positive)]
    rounds: usize,
}

const DATA: &str = "synthetic,text";
const QUANTIZATIONS: &str = "NOQUANT,Q8";
const COLUMNS: &str =
    "EF | recall | insert, µs | ratio | query, µs | ratio | used bytes a vector | resident bytes a vector";

/// A server, and the quantization of its vector set, or `HNSW` for an index.
type Graph<'a> = (&'a Side, &'a str);

/// Returns the figures that `vectors.py` prints.
fn measure(interpreter: &Path, graph: &Graph<'_>, data: &str, size: usize, options: &Options) -> [f64; 6] {
    let (side, kind) = *graph;
    let server = setup(&side.program, 1).start();
    let arguments = format!("{data} {kind} {size} {} {}", options.queries, options.recall);
    let lines = python::run(interpreter, "vectors.py", &server, &arguments);
    std::array::from_fn(|at| lines[0].1[at])
}

/// Returns the cells of a row, with the ratios to Redis if that has been measured.
fn row(figures: [f64; 6], redis: Option<[f64; 6]>) -> String {
    let [ef, recall, _, _, used, resident] = figures;
    let time = |at: usize| {
        let ratio = redis.map(|redis| format!("**{:.2}**", figures[at] / redis[at]));
        format!("{} | {}", figure(figures[at]), ratio.unwrap_or_default())
    };
    format!("{ef:.0} | {recall:.3} | {} | {} | {}", time(3), time(2), cells([used, resident], thousands))
}

pub fn run(options: Options) -> Outcome {
    let (interpreter, mut sides) = (python::interpreter()?, options.servers.sides()?);
    sides.retain(|side| side.name == "Ringslot" || side.name.starts_with("Redis 8"));
    println!("{}\n", setting(&sides));
    let redis = sides.get(1);
    if redis.is_none() {
        println!("There is no Redis 8 to compare with: `make peers` installs one.\n");
    }
    println!("{}", head("vectors | server | graph", COLUMNS));
    for data in &options.data {
        for &size in &options.sizes {
            let vectors = format!("{} {data}", thousands(size as f64));
            for quantization in options.quantizations.iter().map(String::as_str) {
                let mut graphs: Vec<Graph<'_>> = redis.map(|side| (side, quantization)).into_iter().collect();
                graphs.push((&sides[0], quantization));
                if quantization == "NOQUANT" {
                    graphs.push((&sides[0], "HNSW"));
                }
                let results = medians(&graphs, options.rounds, |graph| {
                    measure(&interpreter, graph, data, size, &options)
                });
                for (at, &(side, kind)) in graphs.iter().enumerate() {
                    let of_redis = (redis.is_some() && at > 0).then_some(results[0]);
                    let form = if kind == "HNSW" { "index" } else { "vector set" };
                    println!(
                        "| {vectors} | {} | {form}, {kind} | {} |",
                        side.name,
                        row(results[at], of_redis)
                    );
                }
            }
        }
    }
    Ok(())
}
