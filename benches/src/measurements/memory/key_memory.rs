//! How many resident bytes does a small key take, and how many come back when keys are deleted?

use crate::Outcome;
use crate::machine::Placement;
use crate::measurements::cost::compare::Single;
use crate::memory::settled;
use crate::options::{Bound, bound, one_of, positive, within};
use crate::programs::{Choice, setting};
use crate::servers::{connect, send_all};
use crate::table::{cells, head};
use ringslot_tests::process::resident_bytes;
use ringslot_tests::server::Server;
use ringslot_tests::values::args;
use std::time::Duration;

const PIPELINE: usize = 500;
const SHAPES: &str = "string,ttl";

/// Resident bytes per key
///
/// Keys and values have 16 bytes each. The overhead is the resident memory that a server gains beyond them. Then two thirds of
/// the keys are deleted.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    #[command(flatten)]
    single: Single,
    /// Strings without a TTL, and with one
    #[arg(long, value_delimiter = ',', default_value = SHAPES, value_parser = one_of(SHAPES))]
    shapes: Vec<String>,
    /// Exit with 1 if Ringslot's overhead is above this
    #[arg(long, value_name = "SHAPE=BYTES", value_parser = bound)]
    max_bytes: Vec<Bound>,
    /// Number of keys
    #[arg(long, default_value_t = 1_000_000, value_parser = positive)]
    keys: usize,
    /// Seconds for defragmentation, after keys are deleted
    #[arg(long, default_value_t = 60)]
    wait: u64,
}

/// Returns the resident bytes that a server has gained: with all keys, when two thirds are deleted, and after the wait.
fn gains(server: &Server, expiry: &str, options: &Options) -> [f64; 3] {
    let key = |number: usize| format!("{:k<16}", format!("{number:x}:"));
    let set = |number: usize| args(&format!("SET {} {:x<16}{expiry}", key(number), format!("v{number:x}:")));
    let mut client = connect(server);
    client.call(&["SET", "warm", "1"]).ok();
    let base = settled(server);
    send_all(&mut client, PIPELINE, (0..options.keys).map(set));
    let full = settled(server);
    let deletes = (0..options.keys).filter(|n| n % 3 != 0).map(|n| vec!["DEL".into(), key(n)]);
    send_all(&mut client, PIPELINE * 2 / 3, deletes);
    let deleted = resident_bytes(server.pid());
    std::thread::sleep(Duration::from_secs(options.wait));
    [full, deleted, resident_bytes(server.pid())].map(|bytes| bytes as f64 - base as f64)
}

pub fn run(options: Options) -> Outcome {
    let (sides, wait) = (options.servers.sides()?, options.wait);
    let columns = format!("overhead, bytes/key | full, MiB | after the delete, MiB | {wait} s later, MiB");
    println!("{}\n\n{}", setting(&sides), head("keys | server", &columns));
    let mut ours = Vec::new();
    for shape in &options.shapes {
        let (title, expiry) =
            if shape == "ttl" { ("strings with a TTL", " EX 100000") } else { ("strings", "") };
        for (at, side) in sides.iter().enumerate() {
            let gains = gains(&options.single.start(side, &Placement::default()).server, expiry, &options);
            let overhead = gains[0] / options.keys as f64 - 32.0;
            ours.extend((at == 0).then_some((shape.as_str(), overhead)));
            let sizes = cells(gains, |bytes| format!("{:.1}", bytes / f64::from(1 << 20)));
            println!("| {title} | {} | **{overhead:.1}** | {sizes} |", side.name);
        }
    }
    within(&options.max_bytes, &ours)
}
