//! What do JSON documents and sketches cost, beside the strings and sets that applications would use in their place?

use crate::Outcome;
use crate::memory::settled;
use crate::options::positive;
use crate::programs::{Choice, Side, setting};
use crate::rounds::median;
use crate::servers::{connect, cpu_us_of, send_all, setup};
use crate::table::{cells, figure, head, thousands};
use ringslot_tests::server::Server;

/// CPU time and memory of JSON documents and sketches
///
/// The documents are a user, an order and a text with its embedding. Each server also stores their text as strings. The sketches get
/// distinct items, as a set does beside them. `growth --only JSON` has the cost at N and 10 N.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Commands in each round
    #[arg(long, default_value_t = 50_000, value_parser = positive)]
    requests: usize,
    /// Documents whose memory is measured
    #[arg(long, default_value_t = 40_000, value_parser = positive)]
    keys: usize,
}

const PIPELINE: usize = 160;
const ROUNDS: usize = 3;
/// Keys among which the commands on documents go round.
const IN_USE: usize = 1000;

/// The type, the command that makes a value, the one that adds an item, and the one that asks for it. `#` is a number.
const SKETCHES: [[&str; 4]; 6] = [
    ["set", "SADD k first", "SADD k item:#", "SISMEMBER k item:#"],
    ["Bloom, 1 %", "BF.RESERVE k 0.01 1000000", "BF.ADD k item:#", "BF.EXISTS k item:#"],
    ["Cuckoo", "CF.RESERVE k 1000000", "CF.ADD k item:#", "CF.EXISTS k item:#"],
    ["Count-Min, 2000 × 5", "CMS.INITBYDIM k 2000 5", "CMS.INCRBY k item:# 1", "CMS.QUERY k item:#"],
    ["Top-K, 50", "TOPK.RESERVE k 50 2000 7 0.925", "TOPK.ADD k item:#", "TOPK.QUERY k item:#"],
    ["t-digest", "TDIGEST.CREATE k", "TDIGEST.ADD k #.5", "TDIGEST.QUANTILE k 0.99"],
];

/// Returns the documents with their names. Each ends with the number `visits`.
fn documents() -> [(&'static str, String); 3] {
    let list = |count: usize, one: fn(usize) -> String| (0..count).map(one).collect::<Vec<_>>().join(",");
    let user = r#""id":48213,"name":"Amara Okonkwo","email":"amara.okonkwo@example.com","roles":["editor","billing"],"address":{"city":"Rotterdam","zip":"3011 AD","country":"NL"},"active":true,"balance":1250.75"#;
    let lines = list(17, |at| {
        format!(
            r#"{{"sku":"SKU-{:06}","title":"Article number {at} of the order","quantity":{at},"price":{at}.95,"tags":["new","sale"],"gift":false}}"#,
            at * 7919
        )
    });
    let numbers = list(384, |at| (f64::from((at as f32 + 0.5).sin()) / 20.0).to_string());
    [
        ("user", format!(r#"{{{user},"visits":1}}"#)),
        ("order", format!(r#"{{"customer":{{{user}}},"lines":[{lines}],"visits":1}}"#)),
        ("embedding", format!(r#"{{"text":"How do I reset my password?","vector":[{numbers}],"visits":1}}"#)),
    ]
}

/// Returns the commands of a line, with numbers in the place of `#` and the text in that of `TEXT`.
fn commands(line: &str, text: &str, numbers: impl Iterator<Item = usize>) -> Vec<Vec<String>> {
    let word = |word: &str, number: usize| {
        if word == "TEXT" { text.to_owned() } else { word.replace('#', &number.to_string()) }
    };
    numbers.map(|number| line.split(' ').map(|one| word(one, number)).collect()).collect()
}

/// Returns the median CPU time of a command, in microseconds. `round` makes the commands of a round.
fn cost(server: &Server, round: impl Fn(usize) -> Vec<Vec<String>>) -> f64 {
    let mut client = connect(server);
    median((0..ROUNDS).map(round).map(|commands| {
        let count = commands.len() as f64;
        cpu_us_of(server, || send_all(&mut client, PIPELINE, commands.into_iter())).0 / count
    }))
}

/// Returns the cells of a row: the CPU times of the lines, and the resident bytes of a key that the first one makes.
fn of_documents(side: &Side, text: &str, lines: &[&str], options: &Options) -> String {
    let server = setup(&side.program, 1).start();
    let fill = |keys: std::ops::Range<usize>| {
        send_all(&mut connect(&server), PIPELINE, keys.flat_map(|key| commands(lines[0], text, key..=key)));
        settled(&server) as f64
    };
    let (before, after) = (fill(0..IN_USE), fill(IN_USE..IN_USE + options.keys));
    let round = |line| commands(line, text, (0..options.requests).map(|number| number % IN_USE));
    let mut costs: Vec<String> = lines.iter().map(|line| figure(cost(&server, |_| round(line)))).collect();
    costs.resize(4, String::new());
    format!("{} | {}", costs.join(" | "), thousands((after - before) / options.keys as f64))
}

pub fn run(options: Options) -> Outcome {
    let sides = options.servers.sides()?;
    let columns = "SET, µs | GET, µs | one field, µs | NUMINCRBY, µs | resident bytes a key";
    println!(
        "{}

{}",
        setting(&sides),
        head("document | stored as", columns)
    );
    for (name, text) in documents() {
        let json =
            ["JSON.SET k# $ TEXT", "JSON.GET k#", "JSON.GET k# $.visits", "JSON.NUMINCRBY k# $.visits 1"];
        println!(
            "| {name}, {} bytes | JSON | {} |",
            thousands(text.len() as f64),
            of_documents(&sides[0], &text, &json, &options)
        );
        for side in &sides {
            println!(
                "| | a string in {} | {} |",
                side.name,
                of_documents(side, &text, &["SET k# TEXT", "GET k#"], &options)
            );
        }
    }
    println!(
        "
{}",
        head("type", "add, µs | ask, µs | bytes")
    );
    for [name, make, add, ask] in SKETCHES {
        let server = setup(&sides[0].program, 1).start();
        send_all(&mut connect(&server), 1, commands(make, "", 0..1).into_iter());
        let items = |round: usize| {
            (round * options.requests..(round + 1) * options.requests).map(|at| at * 7919 % 1_000_003)
        };
        let costs = [add, ask].map(|line| cost(&server, |round| commands(line, "", items(round))));
        let bytes = connect(&server).call(&["MEMORY", "USAGE", "k"]).integer();
        println!("| {name} | {} | {} |", cells(costs, figure), thousands(bytes as f64));
    }
    Ok(())
}
