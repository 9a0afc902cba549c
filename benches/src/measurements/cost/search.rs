//! What does an index add to the cost of a write, and what do queries of tags and text cost?

use crate::clients::python;
use crate::options::positive;
use crate::servers::setup;
use crate::table::{cells, figure, head, thousands};
use crate::{Outcome, machine, programs};

/// CPU time and memory of writes with and without an index, and CPU time of queries
///
/// The documents are new hashes: some have three tags and two numbers, and others thirty of 50,000 words, drawn by Zipf's law. The writes
/// come in pipelines of 160. The queries come one at a time, and each returns its first ten documents. The client needs
/// `make bench-python`.
#[derive(clap::Args)]
pub struct Options {
    /// Numbers of documents
    #[arg(long, value_delimiter = ',', default_value = "100000,1000000", value_parser = positive)]
    sizes: Vec<usize>,
    /// Queries of each kind in a round
    #[arg(long, default_value_t = 200, value_parser = positive)]
    queries: usize,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 1, value_parser = positive)]
    cores: usize,
}

const WRITES: &str =
    "HSET, µs | with an index, µs | ratio | used bytes | with an index | resident bytes | with an index";

pub fn run(options: Options) -> Outcome {
    let (interpreter, program) = (python::interpreter()?, programs::ringslot()?);
    println!("- machine: {}\n\n{}", machine::description(), head("documents", WRITES));
    let mut queries = Vec::new();
    for &size in &options.sizes {
        for kind in ["tags", "text"] {
            let documents = format!("{} with {kind}", thousands(size as f64));
            let [plain, indexed] = ["plain", "indexed"].map(|mode| {
                let server = setup(&program, options.cores).start();
                let arguments = format!("{kind} {mode} {size} {}", options.queries);
                python::run(&interpreter, "search.py", &server, &arguments)
            });
            let (without, with) = (&plain[0].1, &indexed[0].1);
            let times = cells([without[0], with[0]], figure);
            let bytes = cells([without[1], with[1], without[2], with[2]], thousands);
            println!("| {documents} | {times} | **{:.2}** | {bytes} |", with[0] / without[0]);
            for (name, figures) in &indexed[1..] {
                queries.push(format!(
                    "| {documents} | {name} | {} | {} |",
                    thousands(figures[0]),
                    figure(figures[1])
                ));
            }
        }
    }
    println!("\n{}\n{}", head("documents | query", "matches | CPU µs"), queries.join("\n"));
    Ok(())
}
