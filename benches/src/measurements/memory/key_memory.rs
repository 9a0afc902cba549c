//! How many resident bytes does a small key take, and how many come back when keys are deleted?

use crate::memory::settled;
use crate::options::positive;
use crate::programs::{setting, Choice};
use crate::servers::{connect, send_all, setup};
use crate::table::{cells, head};
use crate::Outcome;
use ringslot_tests::nodes::own_all_slots;
use ringslot_tests::process::resident_bytes;
use ringslot_tests::server::Server;
use ringslot_tests::values::args;
use std::time::Duration;

const PIPELINE: usize = 500;

/// Resident bytes per key
///
/// Keys and values have 16 bytes each. The overhead is the resident memory that a server gains beyond them. Then two thirds of
/// the keys are deleted.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// The servers are cluster nodes with all slots
    #[arg(long)]
    cluster: bool,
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
    for (title, expiry) in [("strings", ""), ("strings with a TTL", " EX 100000")] {
        for side in &sides {
            let setup = setup(&side.program, 1);
            let server = if options.cluster { setup.cluster() } else { setup }.start();
            if options.cluster {
                own_all_slots(&server);
            }
            let gains = gains(&server, expiry, &options);
            let overhead = gains[0] / options.keys as f64 - 32.0;
            let sizes = cells(gains, |bytes| format!("{:.1}", bytes / f64::from(1 << 20)));
            println!("| {title} | {} | **{overhead:.1}** | {sizes} |", side.name);
        }
    }
    Ok(())
}
